//! Puts the recovery of a write-ahead log into words.
//!
//! ```text
//!   p restarted, and replayed records 41 to 64 after its checkpoint
//!   p restarted, replayed records 1 to 22, and truncated its log at the unreadable record 23
//! ```

use crate::engine::observe::work::Replay;
use std::ops::RangeInclusive;

/// Returns the predicate of a node that has recovered.
pub(super) fn describe(replay: &Replay) -> String {
    let Replay { checkpoint, last, .. } = *replay;
    let mut clauses = vec!["restarted".to_owned()];
    clauses.extend(replay.damage.iter().map(|damage| format!("found that {damage}")));

    let start = if checkpoint == 0 { "" } else { " after its checkpoint" };
    if replay.skipped.is_empty() {
        clauses.push(format!("replayed {}{start}", describe_records(checkpoint + 1..=last)));
    }
    clauses.extend(
        replay.skipped.iter().map(|it| format!("skipped {}", describe_records(it.clone()))),
    );
    if let Some(skipped) = replay.skipped.last() {
        clauses.push(format!("replayed {}", describe_records(skipped.end() + 1..=last)));
    }

    if let Some(losers) = replay.losers.as_ref().filter(|losers| !losers.is_empty()) {
        let names: Vec<String> = losers.iter().map(ToString::to_string).collect();
        clauses.push(format!("found no commit of {}", names.join(" or ")));
    }
    if let Some(intact) = replay.truncated {
        let next = last + 1;
        let mut clause = format!("truncated its log at the unreadable record {next}");
        if next < intact {
            clause += &format!(", which discards {}", describe_records(next..=intact));
        }
        clauses.push(clause);
    }
    let final_clause = clauses.pop().expect("a recovery has replayed something");
    format!("{}, and {final_clause}", clauses.join(", "))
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
