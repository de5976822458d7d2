//! Puts the replay of a write-ahead log into words.
//!
//! ```text
//!   p restarted, and replayed records 41 to 64 after its checkpoint
//! ```

use crate::{engine::observe::work::WorkNote, report::prelude::*};
use std::ops::RangeInclusive;

/// Returns the step of a node that has replayed the records after `checkpoint`, up to `last`.
pub(super) fn step(run: &Run, note: &WorkNote, checkpoint: u64, last: u64) -> Step {
    let start = if checkpoint == 0 { "" } else { " after its checkpoint" };
    let records = describe_records(checkpoint + 1..=last);
    let predicate = format!("restarted, and replayed {records}{start}");
    Step::of_node(run, note.node, note.at, &predicate).in_event(note.event)
}

/// Names consecutive records of a log: `record 7`, `records 7 and 8` or `records 7 to 9`.
pub(in crate::report) fn describe_records(records: RangeInclusive<u64>) -> String {
    let (first, last) = records.into_inner();
    match last.checked_sub(first) {
        None => "no record".to_owned(),
        Some(0) => format!("record {first}"),
        Some(1) => format!("records {first} and {last}"),
        Some(_) => format!("records {first} to {last}"),
    }
}
