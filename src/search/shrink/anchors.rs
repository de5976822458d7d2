//! Anchoring: replaces the time triggers of faults with event triggers.
//!
//! ```text
//!   At("203ms") crash c        ──▶ After(Deliver("Yes"), nth: 2, node: "c")     c's last event
//!   the same, mid-handler      ──▶ Inside(Deliver("Yes"), nth: 2, effects: 1)   the crash point
//!   At("203ms") partition {p1} ──▶ After(Send("Prepare"), …) · Before(…)        nearby events
//! ```
//!
//! "After the second Yes" explains a failure better than a timestamp, and survives code changes.
//! Candidates come from the recorded run, nearest events first. The first one that preserves the
//! failure is kept; otherwise the time stays. An anchor moves a fault to the worst moment, so all times stay
//! if the same faults can also violate the property without the omitted steps.

use super::{
    Shrinker,
    freeze::{self, EventSelector},
};
use crate::{scenario::model::Event, search::prelude::*};

/// How many events before and after a fault's injection are tried as its new trigger.
const NEIGHBOURS_MAX: usize = 3;

impl Shrinker<'_> {
    /// Tries to trigger faults on a specific nearby event instead of on a time or a global event
    /// count, since those shift whenever an operation is removed.
    pub(super) fn anchor(&mut self) {
        if self.checks.may_slide_to_exception() {
            return;
        }
        for index in 0..self.best.faults.len() {
            if self.must_stop() || !needs_anchor(&self.best.faults[index].when) {
                continue;
            }
            let run = self.record(&self.best).run;
            let Some(at) = injected_at(&run, index) else { continue };
            let candidates = candidates(&run, &self.best.faults[index], at);
            for when in candidates {
                let anchored = self.try_change(|draft| {
                    let fault = &mut draft.faults[index];
                    freeze::use_actor_as_target(&mut fault.r#do, &when);
                    fault.when = when;
                });
                if anchored {
                    break; // If no candidate fails, the trigger is unchanged.
                }
            }
        }
    }
}

fn needs_anchor(when: &TriggerSpec) -> bool {
    match when {
        TriggerSpec::At(_) => true,
        TriggerSpec::Before { nth, topic, .. }
        | TriggerSpec::After { nth, topic, .. }
        | TriggerSpec::Inside { nth, topic, .. } => {
            matches!(nth, Occurrences::Exactly(2..)) && topic.is_none()
        }
        _ => false,
    }
}

/// Returns the time of a fault's first injection.
pub(super) fn injected_at(run: &Run, index: usize) -> Option<Time> {
    run.decisions.iter().find_map(|decision| match decision {
        RandomDecision::Strike(strike) if usize::from(strike.rule) == index => Some(strike.at),
        _ => None,
    })
}

/// Returns triggers near a fault's injection, the most promising first.
fn candidates(run: &Run, fault: &Fault, at: Time) -> Vec<TriggerSpec> {
    let victim = fault.target_name();
    let is_victim = |entry: &TraceEntry| {
        victim.as_deref().is_none_or(|name| run.catalog.endpoint(entry.who) == name)
    };
    let crash = run.entries.iter().find(|entry| {
        entry.kind == TraceKind::Crash && victim.is_some() && is_victim(entry) && entry.at >= at
    });
    let mut found = crash.map_or_else(Vec::new, |crash| mid_handler_triggers(run, crash));
    let is_at_victim = |entry: &&TraceEntry| is_victim(entry);
    let before = run.entries.iter().rev().filter(|entry| entry.at <= at).filter(is_at_victim);
    found.extend(before.filter_map(|entry| trigger(run, entry, Side::After)).take(NEIGHBOURS_MAX));
    let later = run.entries.iter().filter(|entry| entry.at >= at).filter(is_at_victim);
    found.extend(later.filter_map(|entry| trigger(run, entry, Side::Before)).take(NEIGHBOURS_MAX));
    found.retain(|when| !needs_anchor(when) || matches!(fault.when, TriggerSpec::At(_)));
    if run.catalog.runs_program {
        found.extend(first_occurrences(&fault.when));
    }
    found
}

/// A program's worker has steps that belong to no request. A fault at its first job needs no other.
fn first_occurrences(when: &TriggerSpec) -> impl Iterator<Item = TriggerSpec> {
    (1..=NEIGHBOURS_MAX as u32).filter_map(move |earlier| {
        let mut when = when.clone();
        let (TriggerSpec::Before { nth: Occurrences::Exactly(nth), .. }
        | TriggerSpec::After { nth: Occurrences::Exactly(nth), .. }) = &mut when
        else {
            return None;
        };
        (earlier < std::mem::replace(nth, earlier)).then_some(when)
    })
}

/// Returns `Inside` triggers for the handler that ran at the time of a crash, one per effect count.
fn mid_handler_triggers(run: &Run, crash: &TraceEntry) -> Vec<TriggerSpec> {
    const EFFECTS_MAX: u32 = 8;
    let handler = run.entries.iter().rev().find(|entry| {
        entry.event < crash.event
            && entry.who == crash.who
            && freeze::handler_event(&run.catalog, entry).is_some()
    });
    let Some(handler) = handler else { return Vec::new() };
    let mut found = vec![];
    if handler.at == crash.at {
        let crash_points = 0..EFFECTS_MAX;
        found.extend(crash_points.map(|effects| freeze::trigger_inside(run, handler, effects)));
    }
    found
}

/// Returns a trigger before or after an entry, if triggers can match that kind of event.
fn trigger(run: &Run, entry: &TraceEntry, side: Side) -> Option<TriggerSpec> {
    let label = usize::from(entry.label);
    let event = match entry.kind {
        TraceKind::Send => Event::Send(run.catalog.messages.names()[label].clone()),
        TraceKind::Force => Event::Force(run.catalog.records.names()[label].clone()),
        _ => freeze::handler_event(&run.catalog, entry)?,
    };
    let EventSelector { node, peer, topic, nth } = EventSelector::of(run, entry);
    Some(match side {
        Side::Before => TriggerSpec::Before { event, nth, node, peer, topic },
        Side::After => TriggerSpec::After { event, nth, node, peer, topic },
    })
}

/// Which side of an event a trigger is on.
#[derive(Clone, Copy)]
enum Side {
    Before,
    After,
}
