//! The passes that tie the faults of a cluster to what they follow.
//!
//! ```text
//!   At("3.102s") crash ──▶ After(Send("Data"), peer: "bank1", topic: 1, nth: 2)     the request's 2nd segment
//!                      └─▶ After(Step("answer"))
//! ```
//!
//! A window of a millisecond moves with each removed request, and with each rebuild of a server. A trigger
//! follows it, best if it counts only the events of one request.

use super::{ATTEMPTS, ClusterShrinker};
use crate::{
    base::ids::Topic,
    engine::{
        faults::{CrashPoint, chaos::SITE_DELAY},
        observe::trace::host_notes::{HostEffect, HostEffectKind},
    },
    scenario::model::Event,
    search::{prelude::*, shrink::anchors::injected_at},
};

/// A fault is tied to an effect that it follows within this time.
pub(super) const ANCHOR_DISTANCE_MAX: Duration = Duration::from_millis(500);
/// A later occurrence of an effect changes with each request that is removed.
const OCCURRENCES_MAX: u32 = 3;
/// A stall is an accident of the threads' order, which no other build repeats.
const UNSTABLE_STEP: &str = "stall";

/// Returns the request whose events a trigger counts, if it has one.
pub(super) fn request_of(fault: &Fault) -> Option<u32> {
    match fault.when {
        TriggerSpec::Before { topic, .. } | TriggerSpec::After { topic, .. } => topic,
        _ => None,
    }
}

/// Returns the trigger that fires just after the last of some effects.
fn trigger_after(run: &Run, effects: &[HostEffect]) -> TriggerSpec {
    let last = effects.last().expect("there is an effect");
    let is_alike = |other: &&HostEffect| {
        (other.node, other.kind) == (last.node, last.kind)
            && (last.topic == Topic::NONE || other.topic == last.topic)
    };
    let group = |node| Some(NodeGroup::Node(run.catalog.node(node).to_owned()));
    let (event, peer) = match last.kind {
        HostEffectKind::Send { label, to } => {
            (Event::Send(run.catalog.messages.names()[usize::from(label)].clone()), group(to))
        }
        HostEffectKind::Step(step) => {
            (Event::Step(run.catalog.steps[usize::from(step)].name.to_owned()), None)
        }
    };
    TriggerSpec::After {
        event,
        nth: Occurrences::Exactly(effects.iter().filter(is_alike).count() as u32),
        node: group(last.node),
        peer,
        topic: u32::try_from(last.topic.0).ok().filter(|_| last.topic != Topic::NONE),
    }
}

/// Lists the triggers of the selected effects that a time closely follows, the latest first.
fn triggers_before<'a>(
    run: &'a Run,
    at: Time,
    is_selected: impl Fn(&HostEffect) -> bool + 'a,
) -> impl Iterator<Item = TriggerSpec> + 'a {
    let effects = &run.details.host_effects;
    let earlier = (0..effects.partition_point(|effect| effect.at <= at)).rev();
    let recent = earlier.take_while(move |index| at <= effects[*index].at + ANCHOR_DISTANCE_MAX);
    let selected = recent.filter(move |index| is_selected(&effects[*index]));
    selected.map(move |index| trigger_after(run, &effects[..=index]))
}

fn is_of_victim(run: &Run, fault: &Fault, effect: &HostEffect) -> bool {
    fault.target_name().is_some_and(|name| name == run.catalog.node(effect.node))
}

/// Returns the trigger of the effect at which a timed fault was aimed, if that belongs to a request.
fn aimed_trigger(run: &Run, fault: &Fault) -> Option<TriggerSpec> {
    let TriggerSpec::At(at) = fault.when else { return None };
    let is_aim = |effect: &HostEffect| {
        effect.at + SITE_DELAY == at
            && effect.topic != Topic::NONE
            && is_of_victim(run, fault, effect)
    };
    triggers_before(run, at, is_aim).next()
}

/// Lists the triggers to try for a timed fault, the most stable first.
fn candidates(run: &Run, fault: &Fault, at: Time) -> Vec<TriggerSpec> {
    let is_step = |effect: &HostEffect| {
        matches!(effect.kind, HostEffectKind::Step(step)
            if run.catalog.steps[usize::from(step)].name != UNSTABLE_STEP)
    };
    let is_send = |effect: &HostEffect| {
        matches!(effect.kind, HostEffectKind::Send { .. }) && is_of_victim(run, fault, effect)
    };
    let is_early = |when: &TriggerSpec| {
        matches!(when, TriggerSpec::After { nth: Occurrences::Exactly(..=OCCURRENCES_MAX), .. })
    };
    let step = triggers_before(run, at, is_step).next().filter(is_early);
    let of_request = triggers_before(run, at, |it| is_send(it) && it.topic != Topic::NONE).next();
    let aimed = triggers_before(run, at, |it| is_send(it) && it.at + SITE_DELAY == at).next();
    [step, of_request, aimed].into_iter().flatten().collect()
}

fn set_trigger(fault: &mut Fault, when: TriggerSpec) {
    fault.when = when;
    if let FaultSpec::Crash { cut, .. } = &mut fault.r#do {
        *cut = CrashPoint::default();
    }
}

impl ClusterShrinker<'_> {
    /// Gives a time to the faults whose triggers count the events of all requests.
    pub(super) fn replace_counted_triggers(&mut self) {
        let mut timed = self.best.clone();
        for (index, fault) in timed.faults.iter_mut().enumerate() {
            let is_stable = match &fault.when {
                TriggerSpec::Before { event, nth, topic, .. }
                | TriggerSpec::After { event, nth, topic, .. } => {
                    topic.is_some()
                        || *nth == Occurrences::Exactly(1) && !matches!(event, Event::Send(_))
                }
                _ => true,
            };
            let Some(at) = injected_at(&self.seen.run, index).filter(|_| !is_stable) else {
                continue;
            };
            if let (Some(target @ TargetNode::Actor), Some(actor)) =
                (fault.r#do.parts().target, fault.when.node())
            {
                *target = TargetNode::Node(actor.clone());
            }
            fault.when = TriggerSpec::At(at + SITE_DELAY);
        }
        self.try_change(ATTEMPTS, |draft| *draft = timed);
    }

    /// Ties all faults that were aimed at the effect of a request to that effect.
    pub(super) fn tie_to_requests(&mut self) {
        let mut tied = self.best.clone();
        for fault in &mut tied.faults {
            if let Some(when) = aimed_trigger(&self.seen.run, fault) {
                set_trigger(fault, when);
            }
        }
        self.try_change(ATTEMPTS, |draft| *draft = tied);
    }

    /// Tries to let each timed fault follow an effect shortly before it.
    pub(super) fn anchor_faults(&mut self) {
        for index in 0..self.best.faults.len() {
            let fault = &self.best.faults[index];
            let TriggerSpec::At(at) = fault.when else { continue };
            for when in candidates(&self.seen.run, fault, at) {
                if self.try_change(1, |draft| set_trigger(&mut draft.faults[index], when)) {
                    break;
                }
            }
        }
    }
}
