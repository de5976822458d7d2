//! Makes a shrunk script fair to a correct design, for the minimal run of a guard.
//!
//! ```text
//!   unlisted timers at their minimum, choices at 0 ──list those that the failure needs──▶ the rest is drawn
//! ```
//!
//! A shrunk scenario fixes every decision. After the repair, that can split the votes of an election for
//! ever, or send every retry to the same dead server.

use super::{
    CapturedRun, SEED, ShrinkContext, ShrinkResult, event_limit, freeze, judge, plan_in_mode,
};
use crate::{
    engine::faults::script::{DelaySource, ScriptMode},
    scenario::{
        candidate::Candidate,
        script::{ChoiceLine, ScriptedDuration},
    },
    search::prelude::*,
};

/// A failure that repeats with the draws of this many seeds is taken not to need them.
const SEEDS: u64 = 8;
/// A failure that needs more lines depends on the unfair defaults themselves.
const LINES_MAX: usize = 256;

/// A decision that took its default in the shrunk run.
#[derive(Clone)]
enum Line {
    Timer(ScriptedDuration),
    Choice(ChoiceLine),
}

/// Adds the lines with which the result fails under `ScriptMode::FAIR`, and records that run. Returns
/// `false`, and changes nothing, if there are no such lines.
pub(crate) fn make_fair(
    context: ShrinkContext<'_>,
    shrunk: &mut ShrinkResult,
    target: &Fingerprint,
) -> bool {
    // A real server draws its own timeouts.
    if shrunk.seen.run.catalog.has_hosts() {
        return false;
    }
    let events_max = event_limit(shrunk.seen.run.counters.events);
    let plan_of =
        |draft: &Draft| plan_in_mode(context.registry, &Candidate::new(draft), ScriptMode::FAIR);
    let fails = |lines: &[Line]| {
        plan_of(&with_lines(&shrunk.draft, lines)).is_some_and(|plan| {
            let failures =
                |seed| judge(&plan, plan.runner(), Seed(seed), context.catch, events_max).0;
            (1..=SEEDS).all(|seed| failures(seed).contains(target))
        })
    };
    let Some(lines) = needed_lines(&unlisted(&shrunk.draft, &shrunk.seen.run), fails) else {
        return false;
    };
    let draft = with_lines(&shrunk.draft, &lines);
    let Some(plan) = plan_of(&draft) else { return false };
    shrunk.seen = CapturedRun::complete(&plan, SEED, context.catch).0;
    shrunk.draft = draft;
    true
}

/// Returns the timers and choices of a run that its script does not list, in their order.
fn unlisted(draft: &Draft, run: &Run) -> Vec<Line> {
    let mut lines = Vec::new();
    for decision in &run.decisions {
        match decision {
            RandomDecision::Span(key, duration) if matches!(key.awaited, DelaySource::Timer(_)) => {
                let (_, line) = freeze::span_line(&run.catalog, *key, *duration);
                if !draft.script.timers.contains(&line) {
                    lines.push(Line::Timer(line));
                }
            }
            RandomDecision::Choice(key, label, 0) => {
                lines.push(Line::Choice(freeze::choice_line(&run.catalog, *key, label, 0)));
            }
            _ => {}
        }
        if lines.len() == LINES_MAX {
            break;
        }
    }
    lines
}

/// Finds a short prefix with which the run fails, and removes the lines of it that the failure does not need.
fn needed_lines(all: &[Line], fails: impl Fn(&[Line]) -> bool) -> Option<Vec<Line>> {
    let mut length = 0;
    while !fails(&all[..length]) {
        if length == all.len() {
            return None;
        }
        length = (2 * length).clamp(1, all.len());
    }
    let mut lines = all[..length].to_vec();
    let mut size = length / 2;
    while size > 0 {
        let mut from = 0;
        while from < lines.len() {
            let mut fewer = lines.clone();
            fewer.drain(from..lines.len().min(from + size));
            if fails(&fewer) {
                lines = fewer;
            } else {
                from += size;
            }
        }
        size /= 2;
    }
    Some(lines)
}

fn with_lines(draft: &Draft, lines: &[Line]) -> Draft {
    let mut draft = draft.clone();
    for line in lines.iter().cloned() {
        match line {
            Line::Timer(timer) => draft.script.timers.push(timer),
            Line::Choice(choice) => draft.script.choices.push(choice),
        }
    }
    draft
}
