//! The properties about work that must complete: deliveries of events, and sagas.
//!
//! ```text
//!   starts ──▶ not due: skipped · completes in time · completes after its deadline · never completes
//! ```

use super::{
    Outcome, Violation,
    observed::{Effect, Observed, Survivors},
    timing::Timing,
};
use crate::{
    base::{fields::Fields, symbol::Symbol},
    checkers::{Finding, prelude::*, support::wording::witness},
    vocabulary::system::{EventCommitted, SagaBegan},
};
use std::collections::{BTreeMap, BTreeSet};

impl Outcome {
    /// Judges one task. It could begin at `ready`. `describe` receives the time at which it completed,
    /// if it did.
    fn judge(
        &mut self,
        timing: &Timing,
        (start, fields, ready): (&Signal, &Fields, Time),
        completed: Option<Time>,
        describe: impl FnOnce(Option<Time>) -> String,
    ) {
        if !timing.is_due(ready) {
            self.in_progress += u64::from(completed.is_none());
            return;
        }
        self.checked += 1;
        if self.violation.is_some() || completed.is_some_and(|at| at <= timing.deadline(ready)) {
            return;
        }
        let message = describe(completed);
        self.violation = Some(if completed.is_some() {
            let message = format!("missed the deadline of {}; {message}", timing.within);
            let mut late = Violation::new("completed late", witness(message, &[*start]), &[fields]);
            let since = timing.deadline(ready).saturating_sub(timing.within);
            late.finding =
                Finding { subjects: late.finding.subjects, ..Finding::late(since, timing.within) };
            late
        } else {
            Violation::new("never completed", witness(message, &[*start]), &[fields]).unfinished()
        });
    }
}

pub(super) fn deliveries(
    observed: &Observed,
    survivors: &Survivors<'_>,
    timing: &Timing,
) -> Outcome {
    let mut result = Outcome::default();
    // The first time at which a consumer finished with any event of an intent.
    let mut by_intent = BTreeMap::new();
    for (&(consumer, id), &at) in &observed.consumed {
        if let Some(&intent) = observed.intents.get(&id) {
            let first = by_intent.entry((consumer, intent)).or_insert(at);
            *first = at.min(*first);
        }
    }
    result.doubt = undecided_event(observed, survivors, timing, &by_intent);
    let mut retried: BTreeSet<&u64> = BTreeSet::new();
    retried.extend(observed.awaiting_retry.iter().map(|id| observed.intents.get(id).unwrap_or(id)));
    for (signal, event @ EventCommitted { id, topic, name, fields, .. }) in &survivors.events {
        let subscriptions = observed.subscriptions.get(topic).into_iter().flatten();
        let matching = subscriptions.filter(|it| it.name.is_none_or(|wanted| wanted == *name));
        // The subscriptions are ordered by consumer, and a consumer may have several.
        let mut previous = None;
        let consumers = matching.map(|subscription| subscription.consumer);
        for consumer in consumers.filter(|consumer| previous.replace(*consumer) != Some(*consumer))
        {
            let consumed_at = |id: &u64| match observed.intents.get(id) {
                Some(&intent) => by_intent.get(&(consumer, intent)).copied(),
                None => observed.consumed.get(&(consumer, *id)).copied(),
            };
            let stored = observed.merged.get(id).unwrap_or(id);
            let consumed = consumed_at(id).or_else(|| consumed_at(stored));
            let ready = observed.deferred.get(stored).map_or(signal.at, |at| signal.at.max(*at));
            let is_retried = retried.contains(observed.intents.get(stored).unwrap_or(stored));
            // Without a deadline, a longer run could still deliver it.
            if consumed.is_none() && timing.within.is_zero() && timing.is_due(ready) && is_retried {
                result.doubt.get_or_insert_with(|| {
                    format!(
                        "{name} ({fields}) of {topic} still waits for a timeout or a retry at the end; \
                         lengthen the run, or set `within` to give it a deadline"
                    )
                });
                continue;
            }
            // More time does not help a delivery that was given up.
            let is_lost = consumed.is_none() && !is_retried && observed.given_up.contains(id);
            let ready = if is_lost { Time::ZERO } else { ready };
            result.judge(timing, (signal, fields, ready), consumed, |consumed| {
                let outcome = consumed.map_or_else(
                    || {
                        format!(
                            "had not consumed it by {}{}",
                            timing.end,
                            cause(observed, event, consumer)
                        )
                    },
                    |at| format!("consumed it only at {at}"),
                );
                let consumer = if consumer == *topic { "its workers" } else { consumer.as_str() };
                format!("{}, but {consumer} {outcome}", obligation(observed, signal.at, event))
            });
        }
    }
    result
}

/// Says since when an event is owed. One in a branch or loop can be decided after its commit.
fn obligation(observed: &Observed, at: Time, event: &EventCommitted) -> String {
    let EventCommitted { id, topic, name, fields, commit, .. } = event;
    let decision = observed.intents.get(id).and_then(|intent| observed.decisions.get(intent));
    if commit.is_some() && decision.is_some() {
        format!(
            "by {at}, a handler had committed a write and had to send {name} ({fields}) to {topic}"
        )
    } else {
        format!("{name} ({fields}) was committed for {topic} at {at}")
    }
}

/// Describes an event that a subscriber lacks, and that its handler may or may not have owed.
fn undecided_event(
    observed: &Observed,
    survivors: &Survivors<'_>,
    timing: &Timing,
    consumed: &BTreeMap<(Symbol, u64), Time>,
) -> Option<String> {
    let is_missed = |event: &EventCommitted| {
        observed.subscriptions.get(&event.topic).into_iter().flatten().any(|subscription| {
            subscription.name.is_none_or(|name| name == event.name)
                && !consumed.contains_key(&(subscription.consumer, observed.intents[&event.id]))
        })
    };
    let mut undecided = survivors.undecided.iter();
    let (signal, EventCommitted { topic, name, fields, .. }) =
        undecided.find(|(signal, event)| timing.is_due(signal.at) && is_missed(event))?;
    Some(format!(
        "a handler committed a write ({fields}) by {} and did not get to {topic}.{name}, which it \
         may have had to send in a branch or loop; use `Outbox`, or state the obligation as a rule",
        signal.at
    ))
}

/// Says where an event that was never consumed got lost, if the facts tell.
fn cause(observed: &Observed, event: &EventCommitted, consumer: Symbol) -> &'static str {
    let name = format!("{}.{}", event.topic, event.name);
    let is_published = |(_, effect): &(_, Effect)| {
        effect.name.as_str() == name && observed.fields(effect.fields) == event.fields
    };
    // A broker or queue reports every event that stems from a commit.
    let is_unpublished = event.commit.is_some() && !observed.exposed.iter().any(is_published);
    match (observed.given_up.contains(&event.id), is_unpublished, consumer == event.topic) {
        (true, ..) => "; it was given up after its last attempt",
        (_, true, true) => "; it never reached the queue",
        (_, true, false) => "; it never reached the broker",
        (_, false, _) => "",
    }
}

pub(super) fn sagas(observed: &Observed, survivors: &Survivors<'_>, timing: &Timing) -> Outcome {
    let mut ended = BTreeMap::new();
    for (signal, end) in
        observed.saga_ends.iter().filter(|(_, end)| survivors.contains(&end.commit))
    {
        ended.entry(end.id).or_insert(signal.at);
    }
    let mut result = Outcome::default();
    let mut started = BTreeSet::new();
    for (signal, SagaBegan { id, name, fields, commit }) in &observed.saga_starts {
        if survivors.contains(commit) && started.insert(*id) {
            result.judge(timing, (signal, fields, signal.at), ended.get(id).copied(), |ended| {
                let outcome = ended.map_or_else(
                    || format!("{} had no record of its end by {}", commit.database, timing.end),
                    |at| format!("it ended only at {at}"),
                );
                format!("the saga {name} ({fields}) began at {}, but {outcome}", signal.at)
            });
        }
    }
    result
}
