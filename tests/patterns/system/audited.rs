//! Compares each verdict of `EndToEnd` with an independent audit, on systems that lose data.
//!
//! ```text
//!   number ──design──▶ Design ──scenario──▶ text ──run─┬─▶ facts ──────────────▶ EndToEnd
//!                         │                            └─▶ named events, ──┐        ‖
//!                         └──────────────────────────────  stored data  ───┴──▶ audit
//! ```
//!
//! To add a component, give `design` a variant for it, write its text in `scenario`, and state in
//! `audit` what it owes. A component with state also needs `Protocol::stored_data`.

mod audit;
mod design;
pub(super) mod outcome;
mod scenario;

use crate::{
    amount::{amount, has_fixed_seeds, seed_range},
    pattern::{plan, violates},
};
use design::{Design, Stage};
use outcome::Outcome;
use splitbrain::{base::ids::Seed, checkers::Verdict};
use std::collections::BTreeMap;

/// The reasons that a loss may be unknown: a queue still has the job, the handler still runs, it had
/// not decided to send, or it had other work than the write.
const UNKNOWN_REASONS: [&str; 4] =
    ["a retry", "still running", "branch or loop", "meant to succeed"];

/// Systems with a rare case.
const RARE: [u64; 4] = [
    1856,          // A success after a write has failed for a missing field.
    1_003_905,     // A retry is refused after a loop has sent its first event.
    1_009_828,     // A captured write is lost and made again.
    2_225_603_877, // An event of a branch is never consumed, and its write is lost.
];

#[test]
#[ignore = "slow"]
fn the_end_to_end_check_agrees_with_an_independent_audit_of_the_final_state() {
    let systems: u64 = amount(40, 400);
    let (mut lossy, mut unknown, mut disagreements) = (0, 0, Vec::new());
    // For each property, the number of systems in which it holds, and in which it is violated.
    let mut verdicts = BTreeMap::<&str, [u64; 2]>::new();
    for number in seed_range(systems).chain(RARE) {
        let design = Design::random(number);
        let text = scenario::text(&design);
        let (results, outcome) = Outcome::of(&plan("audited", &text, &[]), Seed(number));
        let losses = audit::first_violations(&design, &outcome);
        lossy += u64::from(losses.iter().any(|(_, loss)| loss.is_some()));
        for (property, loss) in losses {
            let result = results.iter().find(|result| result.property == property);
            let verdict = result.map(|result| &result.verdict);
            let agrees = match verdict {
                Some(Verdict::Unknown(reason)) if loss.is_some() => {
                    unknown += 1;
                    UNKNOWN_REASONS.iter().any(|doubt| reason.contains(doubt))
                }
                Some(Verdict::Unknown(reason)) => {
                    reason.contains("branch or loop")
                        && design.stages.iter().any(Stage::can_be_undecided)
                }
                Some(Verdict::Violated(_))
                    if loss.is_none() && property == "end_to_end.no_orphans" =>
                {
                    audit::has_ambiguous_event(&design, &outcome)
                }
                _ => violates(property, &results) == loss.is_some(),
            };
            if !agrees {
                disagreements.push(format!(
                    "system and seed {number}: {property}\nchecker: {verdict:?}\naudit: {loss:?}\n{text}"
                ));
            }
            let counts = verdicts.entry(property).or_default();
            counts[0] += u64::from(verdict == Some(&Verdict::Holds));
            counts[1] += u64::from(loss.is_some());
        }
    }
    println!(
        "{lossy} of {systems} systems lose data, {unknown} losses are unknown; [holds, violated]: {verdicts:?}"
    );
    assert!(disagreements.is_empty(), "{}", disagreements.join("\n\n"));
    if !has_fixed_seeds() {
        return;
    }
    assert!((systems / 10..=systems * 9 / 10).contains(&lossy), "{lossy} of {systems} lose data");
    assert!(unknown <= systems / 5, "{unknown} losses are unknown");
    let has_both = |counts: &[u64; 2]| counts.iter().all(|count| *count >= systems / 400);
    assert!(verdicts.values().all(has_both), "{verdicts:?}");
}
