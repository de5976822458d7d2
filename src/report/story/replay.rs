//! Puts the recovery of a write-ahead log into words.
//!
//! ```text
//!   p restarted, and replayed records 41 to 64 after its checkpoint
//!   p restarted, replayed records 1 to 22, and truncated its log at the unreadable record 23
//! ```

use std::ops::RangeInclusive;

/// Returns the predicate of a node that has replayed the records after `checkpoint`, up to `last`.
/// If it has ignored the rest of its log, `truncated` is the last intact record of that.
pub(super) fn describe(checkpoint: u64, last: u64, truncated: Option<u64>) -> String {
    let start = if checkpoint == 0 { "" } else { " after its checkpoint" };
    let replay = format!("replayed {}{start}", describe_records(checkpoint + 1..=last));
    let Some(intact) = truncated else { return format!("restarted, and {replay}") };
    let next = last + 1;
    let mut text =
        format!("restarted, {replay}, and truncated its log at the unreadable record {next}");
    if next < intact {
        text += &format!(", which discards {}", describe_records(next..=intact));
    }
    text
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
