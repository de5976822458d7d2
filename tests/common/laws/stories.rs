//! The law of stories, for one failing run. A story contains:
//!
//! ```text
//!   causes     one occurrence of each fault, kind of noise and omitted step that `why` confirms
//!   changes    for an invariant or a panic, the last change of each node that the violation needs
//!   recovery   the last changes of each file that a recovery read
//!   requests   the request of every response that it shows
//! ```
//!
//! The checks read only what the commands print, so they share no code with the causal graph.

mod causes;
mod steps;

use super::Failure;
use crate::amount::allowance;
use std::collections::BTreeMap;

/// The median story has at most this many steps. A story that needs more has them all.
const MEDIAN_STEPS_MAX: usize = 14;
/// Nineteen in twenty stories have at most this many.
const LONG_STEPS_MAX: usize = 40;
/// The number of stories below which the shares of long stories and of excuses are mostly chance.
const SAMPLE_MIN: usize = 40;

/// Why a story may lack a change that `why` has found to remove the failure from its seed. No excuse
/// depends on what a story says.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Excuse {
    /// It is the jitter of latencies, which only decides the order of events. The story shows that order.
    Jitter,
    /// It is a scripted choice of the protocol, which is no event. The story shows its effects.
    Choice,
    /// Other seeds fail about as often without it, so it has only shifted the timing of this one.
    SimilarRate,
    /// The shrunk scenario, which fixes the timing of all else, fails without it.
    ShrunkAway,
}

/// What the story of one failure has shown.
#[derive(Clone, Default)]
pub(crate) struct Outcome {
    pub(crate) steps: usize,
    causes: usize,
    pub(crate) excuses: Vec<Excuse>,
    pub(crate) breaches: Vec<String>,
}

pub(crate) fn check(failure: &Failure<'_>) -> Outcome {
    let mut outcome = Outcome { steps: failure.story.len(), ..Outcome::default() };
    if failure.story.is_empty() {
        outcome.breaches.push("story: there is none".to_owned());
    } else {
        causes::check(failure, &mut outcome);
        outcome.breaches.extend(steps::missing_changes(failure));
        outcome.breaches.extend(steps::missing_file_changes(failure));
        outcome.breaches.extend(steps::missing_requests(&failure.story));
    }
    for breach in &mut outcome.breaches {
        *breach = format!("{breach} | {}", failure.address());
    }
    outcome
}

/// Returns the breaches of these stories, and objects if too many are long or excused.
pub(crate) fn objections(outcomes: &[Outcome]) -> Vec<String> {
    let mut lengths = BTreeMap::<usize, usize>::new();
    let mut excuses = BTreeMap::<Excuse, usize>::new();
    for outcome in outcomes {
        *lengths.entry(outcome.steps).or_default() += 1;
        for excuse in &outcome.excuses {
            *excuses.entry(*excuse).or_default() += 1;
        }
    }
    let stories = outcomes.len();
    let causes: usize = outcomes.iter().map(|outcome| outcome.causes).sum();
    println!("{stories} stories, {causes} causes, excused: {excuses:?}, lengths: {lengths:?}");

    let mut objections: Vec<String> = outcomes.iter().flat_map(|it| it.breaches.clone()).collect();
    let sample = stories.max(SAMPLE_MIN);
    for (steps_max, percent_max) in [(MEDIAN_STEPS_MAX, 50), (LONG_STEPS_MAX, 5)] {
        let long = outcomes.iter().filter(|outcome| steps_max < outcome.steps).count();
        if long > allowance(percent_max, sample) {
            objections
                .push(format!("{long} of {stories} stories have more than {steps_max} steps"));
        }
    }
    for (excuse, count) in excuses {
        // Per 100 stories. Most planted bugs of `tests/protocols` are races, which need jitter.
        let percent_max = match excuse {
            Excuse::Jitter => 80,
            Excuse::Choice => 10,
            Excuse::SimilarRate => 20,
            Excuse::ShrunkAway => 15,
        };
        if count > allowance(percent_max, sample) {
            objections
                .push(format!("{count} causes of {stories} stories are excused as {excuse:?}"));
        }
    }
    objections
}
