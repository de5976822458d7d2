//! Formats the result of a sweep as JSON.
//!
//! ```text
//!   header · statistics · account ──▶ { verdict, counts, failures, bounds, gaps, left_out }
//! ```

use super::{failure_groups, next::search_command, reproduce_command};
use crate::{
    scenario::accounting::Account,
    search::{
        confidence::{Interval, upper_bound, wilson},
        sweep::{SweepHeader, SweepResult},
        sweep_account::{self, Bound},
        verdict::verdict,
    },
};
use serde_json::{Value, json};

/// Returns the summary of a sweep as a JSON object.
pub fn to_json(header: &SweepHeader, result: &SweepResult) -> Value {
    accounted_json(header, result, &sweep_account::of_statistics(header, &result.tally))
}

/// Like [`to_json`], with the gaps and omissions that the scenario itself reveals.
pub(crate) fn accounted_json(
    header: &SweepHeader,
    result: &SweepResult,
    account: &Account,
) -> Value {
    let stats = &result.tally;
    let verdict = verdict(header, result);
    let failures: Vec<Value> = failure_groups(header, result)
        .into_iter()
        .map(|(fingerprint, failure)| {
            let Interval { low, high } = wilson(failure.seeds, stats.seeds);
            json!({
                "fingerprint": fingerprint,
                "expected": header.expects(fingerprint),
                "quarantined_until": header.quarantined(fingerprint).map(|known| known.until),
                "seeds": failure.seeds,
                "share": [low, high],
                "smallest_seed": failure.smallest.to_string(),
                "hash": format!("{:032x}", failure.hash),
                "sentence": failure.sentence,
                "reproduce": reproduce_command(header, failure.smallest),
            })
        })
        .collect();
    let bound = (stats.failing == 0).then(|| Bound::of(header, stats));
    let bounds = sweep_account::decided_seeds(header, stats).filter(|_| bound.is_some());
    let bounds = bounds.map(|(name, seeds)| (name.to_owned(), json!(upper_bound(seeds))));
    let mut object = json!({
        "schema": "splitbrain.event/1",
        "type": "sweep",
        "head": header,
        "ending": result.ending,
        "verdict": verdict.word(),
        "why": verdict.why(),
        "counts": stats,
        "discarded": stats.discarded,
        "failures": failures,
        "failing_share_max": bound.map(Bound::share),
        "failing_share_max_by_property": Value::Object(bounds.collect()),
        "gaps": account.gaps,
        "left_out": account.left_out,
        "not_applicable": account.not_applicable,
        "omitted_steps": account.omitted_steps,
        "longer_run": account.longer_run,
        "not_tried": account.not_tried.entries,
        "next_search": account.not_tried.next.map(|search| search_command(header, search)),
        "model": account.model,
        "note": bound.map(|_| "95 % upper bound; this is not a proof"),
    });
    if let Some(near_runs) = account.near_runs {
        object["guard"] = json!({ "note": account.guard, "near_runs": near_runs });
    }
    if let Some(count) = stats.successful_requests() {
        object["successful_requests"] = json!(count);
        object["log_events"] = json!(stats.event_counts());
        object["seed_kinds"] = json!(stats.seed_kinds);
    }
    object
}
