//! Chooses the requests that race, from one fault-free run of the workload.
//!
//! ```text
//!   all requests ──▶ for each handler: the first ones, and those that share the most values with others
//! ```
//!
//! No request is invented or changed, so each could come from the scenario's own clients.

use super::Participant;
use crate::{
    base::{fields::Fields, symbol::Symbol},
    checkers::serial::{Answer, Outcome},
    engine::events::custom::{FactDecoder, ValueRole},
    scenario::schedules::{EVENTS_MAX, SEED},
    search::{block::PanicCatcher, prelude::*},
    vocabulary::{
        blueprint::{Blueprint, events::EventKind, schedule::Actor},
        calls::Call,
        sentences::describe_event,
    },
};
use std::collections::BTreeSet;

/// The number of the workload's requests that are looked at, besides the first few of each handler.
const SAMPLE_MAX: usize = 2_000;
/// All distinct requests of a handler take part if it has no more than this.
const FEW: usize = 4;
/// The number of earlier requests that prepare one that fails by itself.
const PREPARATIONS_MAX: usize = 4;
/// The number of the workload's first requests in which a limit is looked for. A schedule repeats them.
const LIMIT_DEPTH_MAX: usize = 100;

/// The requests of the workload, in the order in which they were sent.
pub(crate) struct Sample {
    pub(super) requests: Vec<Request>,
    /// The first request of the handler `race.check`. None of its requests is in `requests`.
    pub(super) check: Option<Request>,
    /// The handlers that have started.
    handlers: Set<&'static str>,
}

pub(super) struct Request {
    handler: Symbol,
    fields: Fields,
    /// In scenario syntax.
    pub(super) written: String,
    /// The number of its operation.
    number: u32,
    /// The index of its entry in the workload.
    stream: Option<usize>,
    answer: Option<Answer>,
}

impl Request {
    /// Counts the equal values, and twice those that have the same name too.
    fn affinity(&self, other: &Self) -> usize {
        let mut affinity = 0;
        for (name, value) in self.fields.iter() {
            for (other_name, other_value) in other.fields.iter() {
                if value == other_value {
                    affinity += if name == other_name { 2 } else { 1 };
                }
            }
        }
        affinity
    }

    fn has_succeeded(&self) -> bool {
        self.answer.as_ref().is_some_and(|answer| answer.kind == EventKind::Succeeded)
    }

    fn shares_a_field(&self, other: &Self) -> bool {
        self.fields.iter().any(|(name, value)| other.fields.get(name) == Some(value))
    }
}

impl Sample {
    /// An exception of a program ends the run, and leaves the requests up to it.
    pub(crate) fn of(plan: &Plan, catch: &PanicCatcher) -> Self {
        let mut runner = plan.runner();
        runner.set_event_limit(EVENTS_MAX);
        let mut run = None;
        _ = catch(&mut || run = Some(runner.run_with_signals(SEED)));
        let run = run.unwrap_or_else(|| runner.so_far(SEED));

        let streams = plan.setup.workload.streams();
        let outcome = Outcome::of(&run.signals, &plan.catalog);
        let mut total = 0;
        let mut counts = Table::<&str, usize>::new();
        let requests = FactDecoder::all(&run.signals).filter_map(|value| {
            let ValueRole::Asks(op) = value.role else { return None };
            let Call { to, fields } = value.said.decode()?;
            let count = counts.entry_or_default(to.as_str());
            total += 1;
            *count += 1;
            if SAMPLE_MAX < total && FEW < *count {
                return None;
            }
            let answer = outcome.request(op.0).and_then(|it| it.answer().cloned());
            let client = run.history.iter().find(|entry| entry.op == op)?.client;
            let stream = streams.iter().position(|stream| stream.clients.contains(&client.0));
            let written = plan.catalog.value(&value.said)?.written();
            Some(Request { handler: to, fields, written, number: op.0, stream, answer })
        });
        let checker = plan.catalog.blueprint().and_then(|system| system.race.settings.check);
        let (checks, requests): (Vec<_>, _) = requests.partition(|it| Some(it.handler) == checker);
        let check = checks.into_iter().next();
        Self { requests, check, handlers: outcome.executions.iter().map(|it| it.handler).collect() }
    }

    pub(crate) fn len(&self) -> usize {
        self.requests.len()
    }

    pub(super) fn participant(&self, actor: Actor) -> Option<Participant> {
        match actor {
            Actor::Request(number) => {
                self.requests.iter().position(|it| it.number == number).map(Participant::Request)
            }
            Actor::Tick(handler) => Some(Participant::Tick(handler)),
        }
    }

    pub(super) fn has_run(&self, handler: Symbol) -> bool {
        self.handlers.contains(handler.as_str())
    }

    pub(super) fn handler(&self, participant: Participant) -> Symbol {
        match participant {
            Participant::Request(index) => self.requests[index].handler,
            Participant::Tick(handler) => handler,
        }
    }

    pub(super) fn describe_handlers(&self, participants: &[Participant]) -> String {
        let names = participants.iter().map(|it| self.handler(*it).as_str());
        names.collect::<Vec<_>>().join(" with ")
    }

    /// Describes a request with its fields, or a tick.
    pub(crate) fn describe(&self, participant: Participant) -> String {
        match participant {
            Participant::Request(index) => {
                let Request { handler, fields, .. } = &self.requests[index];
                describe_event(handler.as_str(), fields.iter())
            }
            Participant::Tick(handler) => format!("a tick of {handler}"),
        }
    }

    /// Returns the index of the first request that equals this one.
    pub(super) fn first_like(&self, index: usize) -> usize {
        let is_equal = |other: &Request| other.written == self.requests[index].written;
        self.requests.iter().position(is_equal).expect("it equals itself")
    }

    /// Returns the chosen requests, and a tick of each timer.
    pub(super) fn participants(&self, system: &Blueprint) -> Vec<Participant> {
        let mut seen = Set::new();
        let mut by_handler = Table::<&str, Vec<usize>>::new();
        for (index, request) in self.requests.iter().enumerate() {
            if seen.insert(&request.written) {
                by_handler.entry_or_default(request.handler.as_str()).push(index);
            }
        }
        let firsts: Vec<usize> = by_handler.values().map(|own| own[0]).collect();
        let chosen: Set<usize> =
            by_handler.values().flat_map(|own| self.choose(own, &firsts)).collect();

        let requests = chosen.into_iter().map(Participant::Request);
        requests.chain(system.timers().into_iter().map(Participant::Tick)).collect()
    }

    /// Chooses among the distinct requests of one handler. `firsts` has the first of each handler.
    fn choose(&self, own: &[usize], firsts: &[usize]) -> Vec<usize> {
        if own.len() <= FEW {
            return own.to_vec();
        }
        let mut chosen: Vec<usize> = own[..2].to_vec();

        // The first request of each entry of the workload.
        let mut streams = BTreeSet::new();
        chosen.extend(own.iter().filter(|it| streams.insert(self.requests[**it].stream)).take(FEW));

        let of_other_handlers: Vec<usize> =
            firsts.iter().copied().filter(|it| *it != own[0]).collect();
        chosen.extend(self.closest(&own[1..], &own[..1]));
        chosen.extend(self.closest(&own[1..], &of_other_handlers));
        chosen
    }

    /// Returns the earliest of the candidates that share the most values with `others`.
    fn closest(&self, candidates: &[usize], others: &[usize]) -> Option<usize> {
        // Of equally good ones, `max_by_key` would take the last.
        candidates.iter().copied().min_by_key(|index| {
            let request = &self.requests[*index];
            let affinities = others.iter().map(|other| request.affinity(&self.requests[*other]));
            std::cmp::Reverse(affinities.sum::<usize>())
        })
    }

    /// Lists the last requests to succeed before their handler's first refusal for each reason. The
    /// system is then one step from a limit, such as an empty account.
    pub(super) fn last_before_limits(&self) -> Vec<usize> {
        let mut seen = BTreeSet::new();
        let mut lasts = Vec::new();
        for (index, request) in self.requests.iter().enumerate().take(LIMIT_DEPTH_MAX) {
            let Some(answer) = &request.answer else { continue };
            if answer.kind == EventKind::Refused && seen.insert((request.handler, answer)) {
                let earlier = &self.requests[..index];
                let is_success = |it: &Request| it.handler == request.handler && it.has_succeeded();
                let equal =
                    earlier.iter().rposition(|it| is_success(it) && it.written == request.written);
                lasts.extend(equal.or_else(|| earlier.iter().rposition(is_success)));
            }
        }
        lasts
    }

    /// Returns the earlier requests that a request probably needs: for each other handler that shares
    /// a field with it, the one that shares the most.
    pub(super) fn preparation(&self, index: usize) -> Vec<Participant> {
        let request = &self.requests[index];
        let mut best = Table::<&str, (usize, usize)>::new();
        for (position, earlier) in self.requests[..index].iter().enumerate() {
            if earlier.handler != request.handler && earlier.shares_a_field(request) {
                let candidate = (earlier.affinity(request), position);
                let known = best.entry_or_default(earlier.handler.as_str());
                *known = candidate.max(*known);
            }
        }
        let positions: Set<usize> = best.values().map(|(_, position)| *position).collect();
        positions.into_iter().take(PREPARATIONS_MAX).map(Participant::Request).collect()
    }
}
