//! The lines of transactions on lists, and the pauses of the drivers that run them.
//!
//! ```text
//!   SERVER txn [["append","key1","v0000005"],["read","key2"]]
//!           ok [["append","key1","v0000005"],["read","key2",["v0000003"]]]
//! ```

use super::lines::{item_text, key_text};
use crate::{
    base::digest::digest, protocols::prelude::*, vocabulary::list_transactions::Transaction,
};
use serde_json::{Value, json};

pub(super) const VERB: &str = "txn";
/// The longest pause of a driver after each answer of a server. A seed draws one of these.
const PAUSES_MAX: [Duration; 4] = [
    Duration::ZERO,
    Duration::from_millis(3),
    Duration::from_millis(10),
    Duration::from_millis(40),
];

pub(super) fn append_step(key: &str, item: &str) -> Value {
    json!(["append", key, item])
}

pub(super) fn read_step(key: &str) -> Value {
    json!(["read", key])
}

/// Returns a line, without the name of its server.
pub(super) fn line(steps: impl IntoIterator<Item = Value>) -> String {
    format!("{VERB} {}", Value::from_iter(steps))
}

pub(super) fn request(transaction: &Transaction) -> String {
    line(transaction.steps.iter().map(|step| match step.append {
        Some(item) => append_step(&key_text(step.key), &item_text(item)),
        None => read_step(&key_text(step.key)),
    }))
}

/// Returns the items of each read in the answer to these `steps`, or else the rule that it breaks.
pub(super) fn parse_answer(steps: &str, answer: &str) -> Result<Vec<Vec<String>>, String> {
    let rule =
        r#"repeat the list of steps, and add its items to each read: ["read","key2",["v0000003"]]"#;
    let asked: Vec<Vec<Value>> = serde_json::from_str(steps).expect("splitbrain has written it");
    let answered: Vec<Vec<Value>> =
        serde_json::from_str(answer).map_err(|error| format!("{rule} ({error})"))?;
    if asked.len() != answered.len() {
        return Err(rule.to_owned());
    }
    let mut lists = Vec::new();
    for (asked, answered) in asked.iter().zip(&answered) {
        match (asked.len(), answered.strip_prefix(&asked[..])) {
            (3, Some([])) => {}
            (2, Some([Value::Null])) => lists.push(Vec::new()),
            (2, Some([items])) => lists.push(serde_json::from_value(items.clone()).or(Err(rule))?),
            _ => return Err(rule.to_owned()),
        }
    }
    Ok(lists)
}

/// Like `parse_answer`, for a whole line and an answer that has been validated.
pub(super) fn lists_of(line: &str, answer: &str) -> Vec<Vec<String>> {
    let steps = line.splitn(3, ' ').last().expect("a line has a server, a verb and its steps");
    parse_answer(steps, answer).expect("the answer was validated")
}

/// Returns the time for which a driver waits before it handles a segment. A transaction is otherwise over
/// within a few round trips, and seldom overlaps another.
pub(super) fn pause_of_driver(draw: u64, segment: u32) -> Duration {
    let max = PAUSES_MAX[(draw % PAUSES_MAX.len() as u64) as usize];
    Duration::from_nanos(digest(&(draw, segment)).fold.short() % (max.as_nanos() + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_must_repeat_each_step_and_add_the_items_of_reads() {
        let steps = r#"[["append","key1","v1"],["read","key2"]]"#;
        let read = |step: &str| parse_answer(steps, &format!(r#"[["append","key1","v1"]{step}]"#));
        assert_eq!(read(r#",["read","key2",["a","b"]]"#), Ok(vec![vec!["a".into(), "b".into()]]));
        assert_eq!(read(r#",["read","key2",null]"#), Ok(vec![Vec::new()]));
        for step in ["", r#",["read","key2"]"#, r#",["read","key3",[]]"#, r#",["read","key2",[1]]"#]
        {
            assert!(read(step).is_err(), "{step}");
        }
    }
}
