//! Finds a deadlock among the lock waits of a system's executions.
//!
//! ```text
//!   wait ──its holder, in the same transaction──▶ wait ──▶ … ──▶ the first wait
//! ```
//!
//! A wait names only the holder that it found first. It counts as long as that holder stays in the
//! transaction in which it had the lock.

use super::super::step::ActionPart;
use crate::{
    engine::observe::work::{Work, WorkNote},
    report::{
        causality::{
            graph::Place,
            system::executions::{self, Execution, Performed},
        },
        charts::deadlock::{MEMBERS_MAX, Waiter},
        picture::Badge,
        prelude::*,
    },
};

/// How many of a transaction's earlier statements are shown.
const ACTIONS_MAX: usize = 2;

#[derive(Clone, Copy)]
struct Wait<'a> {
    place: Place,
    execution: &'a Execution<'a>,
    action: &'a Performed<'a>,
    note: &'a WorkNote,
    /// The index of the execution that has the lock.
    holder: usize,
}

/// Returns a cycle of waits and whether the story tells one of them, preferring a cycle that it does.
pub(in crate::report) fn lock_cycle(run: &Run, steps: &[Step]) -> Option<(Vec<Waiter>, bool)> {
    run.record.work.iter().find(|note| matches!(note.work, Work::Blocked { .. }))?;
    let executions = executions::of(run);
    let all = (0..executions.len()).flat_map(|index| waits(&executions, index));
    let cycles = all.filter_map(|wait| cycle_closed_by(&executions, wait));
    let is_told = |cycle: &[Wait<'_>]| cycle.iter().any(|wait| wait.badge(steps).is_some());
    let mut cycle = cycles.min_by_key(|cycle| !is_told(cycle))?;
    let first = (0..cycle.len()).min_by_key(|nth| cycle[*nth].execution.start.event)?;
    cycle.rotate_left(first);
    Some((
        cycle.iter().map(|wait| wait.describe(run, &executions, steps)).collect(),
        is_told(&cycle),
    ))
}

fn waits<'a>(all: &'a [Execution<'a>], index: usize) -> impl Iterator<Item = Wait<'a>> {
    let execution = &all[index];
    execution.actions.iter().enumerate().filter_map(move |(nth, action)| {
        let (note, holder) = action.blocked?;
        // A wait for a connection ends when any holder returns one, so it is no edge of a cycle.
        let is_for_lock = matches!(note.work, Work::Blocked { .. });
        is_for_lock.then_some(Wait {
            place: Place { execution: index, action: nth },
            execution,
            action,
            note,
            holder,
        })
    })
}

/// Follows the waits that are open when `last` begins.
fn cycle_closed_by<'a>(all: &'a [Execution<'a>], last: Wait<'a>) -> Option<Vec<Wait<'a>>> {
    let now = last.note.at;
    let mut cycle = vec![last];
    while cycle.len() <= MEMBERS_MAX {
        let Wait { holder, note, .. } = *cycle.last()?;
        let locking = all[holder].actions.iter().rfind(|action| action.start.at <= note.at)?;
        let next = waits(all, holder).find(|wait| {
            (wait.note.at..wait.action.end()).contains(&now) && wait.action.commit == locking.commit
        })?;
        if next.place == last.place {
            // Only a failure ends a deadlock.
            let is_stuck =
                |wait: &Wait<'_>| wait.action.answer.is_none() || wait.action.has_failed();
            return (1 < cycle.len() && cycle.iter().any(is_stuck)).then_some(cycle);
        }
        cycle.push(next);
    }
    None
}

fn title(run: &Run, execution: &Execution<'_>) -> String {
    let request = execution.request().map_or(String::new(), |request| format!("#{} ", request.0));
    format!("{request}{} on {}", execution.name, run.catalog.node(execution.node))
}

fn name(run: &Run, execution: &Execution<'_>) -> String {
    let node = || run.catalog.node(execution.node).to_owned();
    execution.request().map_or_else(node, |request| format!("#{}", request.0))
}

impl Wait<'_> {
    fn badge(&self, steps: &[Step]) -> Option<Badge> {
        Badge::select(steps, &|step| step.part == Some(ActionPart::Wait(self.place))).pop()
    }

    fn describe(&self, run: &Run, all: &[Execution<'_>], steps: &[Step]) -> Waiter {
        let Self { place, execution, action: waiting, holder, .. } = *self;
        let badge = |nth: usize| {
            let part = Some(ActionPart::Outcome(Place { action: nth, ..place }));
            Badge::select(steps, &|step| step.part == part).pop()
        };
        let earlier = execution.actions.iter().enumerate().filter(|(_, action)| {
            action.commit == waiting.commit && action.start.event < waiting.start.event
        });
        let mut actions: Vec<_> =
            earlier.map(|(nth, action)| (badge(nth), action.action.text.clone())).collect();
        actions.drain(..actions.len().saturating_sub(ACTIONS_MAX));
        let failure = waiting.answer.filter(|(_, answer)| answer.is_failure);
        let wait = format!(
            "{}, and waited for a lock of {}",
            waiting.action.text,
            name(run, &all[holder])
        );
        Waiter {
            name: name(run, execution),
            title: title(run, execution),
            since: self.note.at,
            actions,
            wait: (self.badge(steps), wait),
            failure: failure
                .map(|(_, answer)| (badge(place.action), format!("failed: {}", answer.text))),
        }
    }
}
