//! A generator of ids: no two acknowledged calls of `generate` return the same value.
//!
//! An id is any value except null. Calls with different keys use different generators.

use super::{Call, InvariantResult, Workload, WorkloadError, anomaly, canonical_text};
use crate::checkers::{
    logs::{history::EventLog, records::RawValue},
    support::verdicts::pluralize,
};
use std::collections::BTreeMap;

pub(super) fn check(log: &EventLog) -> Result<Vec<InvariantResult>, WorkloadError> {
    let calls = Workload::UniqueIds.read_calls(log, |invoke, result| match result {
        None => Ok(None),
        Some(RawValue::Null) => Err("a successful `generate` needs its id as `value`".to_owned()),
        Some(id) => Ok(Some((canonical_text(invoke.key.parse()?), canonical_text(id)))),
    })?;
    let mut first_calls = BTreeMap::new();
    let mut first_duplicate = None;
    for call in &calls {
        let first: &Call<_> = first_calls.entry(&call.operation).or_insert(call);
        if !std::ptr::eq(first, call) {
            first_duplicate.get_or_insert([first, call]);
        }
    }
    let duplicate = first_duplicate.map(|pair| {
        let id = &pair[0].operation.1;
        let members = pair.map(|call| call.summary(format!("generate -> {id}")));
        anomaly("duplicate-id", format!("T1 and T2 both received the id {id}"), members.into())
    });
    let note = format!(
        "{}, {}",
        pluralize(calls.len() as u64, "id", "ids"),
        pluralize((calls.len() - first_calls.len()) as u64, "duplicate", "duplicates")
    );
    let exercised = calls.len().saturating_sub(1);
    Ok(vec![InvariantResult::new("unique_ids", duplicate, exercised, note)])
}
