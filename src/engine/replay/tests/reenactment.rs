//! Replays chosen turns from boot, without the code that experiments use.
//!
//! ```text
//!   logged inputs ──▶ the handlers ──▶ mail · timers · logs ──▶ the plan's own checkers ──▶ fingerprint
//! ```
//!
//! It shares only the log of the run and the calls of the handlers. It has no snapshots and no goal.

use crate::{
    checkers::{CheckResult, EndOfRun, Verdict, Witness},
    engine::{
        api::client_history::ClientStep,
        clients::retry_policy::ReplyHint,
        events::{
            custom::ValueRole,
            facts::{Fact, Facts},
            operations::{HistoryEntry, OpOutcome},
            signal::Signal,
        },
        prelude::*,
        replay::{
            Extent, LoggedRecord, Replay, handlers::State, inputs::Input, quietly,
            signals::Collector,
        },
        sim::{
            payloads::MessageSlot,
            runner::{RunSummary, StopReason},
        },
    },
    scenario::{
        plan::{ConfiguredCheck, Plan, feed},
        run::{PANIC, Run},
    },
    search::fingerprint::Fingerprint,
};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Failure {
    fingerprint: Fingerprint,
    requests: BTreeSet<OpId>,
}

impl Failure {
    pub(super) fn of(run: &Run, result: &CheckResult) -> Self {
        let witness = witness_of(result);
        if result.property == PANIC {
            let fingerprint = Fingerprint::of_panic(&witness.sentence, &run.catalog);
            return Self { fingerprint, requests: BTreeSet::new() };
        }
        let entries = witness.citations.iter().filter_map(|citation| run.entry(citation.event));
        let of_clients = entries.filter(|it| matches!(it.kind, TraceKind::Invoke | TraceKind::End));
        let mut requests: BTreeSet<OpId> = of_clients.filter_map(|it| run.operation(it)).collect();
        // An invariant over the history names its requests in its message.
        if run.catalog.invariants.iter().any(|it| it.name == result.property) {
            let words: Vec<&str> = witness.sentence.split([' ', ',']).collect();
            let all = run.history.iter().map(|call| call.op);
            requests = all.filter(|op| words.contains(&op.to_string().as_str())).collect();
        }
        let fingerprint = Fingerprint::of(result, &run.catalog).expect("the property is violated");
        Self { fingerprint, requests }
    }
}

fn witness_of(result: &CheckResult) -> &Witness {
    let Verdict::Violated(witness) = &result.verdict else { panic!("{result:?} is no violation") };
    witness
}

#[derive(Default)]
struct Actor {
    state: Option<State>,
    log: Vec<LoggedRecord>,
    synced: usize,
    /// Each with its digest and the turn that has set it.
    timers: Vec<(TimerSlot, u64, usize)>,
}

struct Stage {
    replay: Replay,
    actors: Vec<Actor>,
    /// The messages of each turn, with their receivers.
    mail: BTreeMap<usize, Vec<(NodeId, MessageSlot)>>,
    received: BTreeSet<OpId>,
    answers: BTreeMap<(usize, OpId), OpOutcome>,
    signals: Vec<Signal>,
    keys: BTreeSet<u64>,
}

/// Returns the failure of a property that the turns with these inputs give, if any.
pub(super) fn reenact(
    plan: &Plan,
    run: &Run,
    result: &CheckResult,
    inputs: &[EventId],
) -> Option<Failure> {
    let citations = &witness_of(result).citations;
    let last = citations.iter().map(|it| (it.at, it.event)).max()?;
    let until = (last.0, citations.iter().map(|it| it.event).max()?);
    let source = plan.runner().simulation().replay_source();
    let extent = Extent { seed: run.seed, until, turns_max: usize::MAX, invariant: None };
    let replay = Replay::of(&source, extent).expect("a sliced run can be replayed");
    let mut invariant = replay.handlers.invariant(result.property);
    let mut stage = Stage {
        replay,
        actors: run.catalog.nodes.iter().map(|_| Actor::default()).collect(),
        mail: BTreeMap::new(),
        received: BTreeSet::new(),
        answers: BTreeMap::new(),
        signals: Vec::new(),
        keys: BTreeSet::new(),
    };

    let mut message = None;
    for index in 0..stage.replay.turns.len() {
        if !inputs.contains(&stage.replay.turns[index].event) {
            continue;
        }
        match quietly(|| stage.take(index)) {
            Ok(taken) => taken?,
            Err(panic) => return Some(failure_with(run, result, panic)),
        }
        let node = stage.replay.turns[index].node;
        let Actor { state, log, synced, .. } = &stage.actors[usize::from(node.0)];
        if let Some(invariant) =
            invariant.as_mut().filter(|_| !stage.replay.origins[index].is_hidden)
        {
            let core = stage.replay.handlers.core();
            invariant.show(node, state.as_ref(), &log[..*synced], core);
            if stage.replay.started <= index + 1 && !invariant.reads_history() {
                message = message.or_else(|| invariant.violation(&[], core));
            }
        }
    }

    let signals = stage.with_clients();
    if let Some(mut invariant) = invariant {
        if invariant.reads_history() {
            let mut history = Vec::new();
            signals.iter().filter_map(client_step).for_each(|step| step.apply(&mut history));
            message = invariant.violation(&history, stage.replay.handlers.core());
        }
        return Some(failure_with(run, result, message?));
    }
    let results = judge(plan, run, &signals, result.property)?;
    let own = results.iter().find(|own| own.property == result.property)?;
    matches!(own.verdict, Verdict::Violated(_)).then(|| Failure::of(run, own))
}

fn failure_with(run: &Run, result: &CheckResult, sentence: String) -> Failure {
    let verdict = Verdict::Violated(Witness { sentence, citations: Vec::new() });
    Failure::of(run, &CheckResult { verdict, ..result.clone() })
}

const fn client_step(signal: &Signal) -> Option<ClientStep> {
    match signal.what {
        SignalKind::Invoked(op, client, request) => Some(ClientStep::Invoked(op, client, request)),
        SignalKind::Ended(op, outcome) => Some(ClientStep::Completed(op, outcome)),
        _ => None,
    }
}

fn judge(plan: &Plan, run: &Run, signals: &[Signal], property: &str) -> Option<Vec<CheckResult>> {
    let mut history: Vec<HistoryEntry> = Vec::new();
    for signal in signals {
        match client_step(signal) {
            Some(ClientStep::Invoked(..)) => {
                history.push(HistoryEntry { ending: None, ..run.history[history.len()] });
            }
            Some(ClientStep::Completed(op, outcome)) => {
                history.iter_mut().find(|call| call.op == op)?.ending = Some((signal.at, outcome));
            }
            None => {}
        }
    }
    let has_property =
        |it: &ConfiguredCheck| it.properties.iter().any(|known| known.name == property);
    let mut checker = plan.checkers().swap_remove(plan.checks.iter().position(has_property)?);
    checker.reset();
    feed(checker.as_mut(), signals);
    let now = signals.last()?.at;
    let outcome = StopReason::LimitReached;
    let end = RunSummary { outcome, quiet_at: now, progress_at: now, ..run.end };
    Some(checker.finish(&EndOfRun { end: &end, waiting: &[], history: &history }))
}

impl Stage {
    fn content(&mut self, payload: Payload) -> u64 {
        self.replay.handlers.core().payloads.digest(payload).fold.short()
    }

    fn label(&mut self, payload: Payload) -> u16 {
        let core = self.replay.handlers.core();
        let is_timer = matches!(payload, Payload::Timer(_));
        let labels = if is_timer { &core.catalog.timers } else { &core.catalog.messages };
        labels.index(&core.payloads.digest(payload))
    }

    fn signal(&mut self, index: usize, what: SignalKind) {
        let turn = &self.replay.turns[index];
        self.signals.push(Signal { at: turn.at, event: turn.event, what });
    }

    /// Returns `None` if the turn has no input.
    fn take(&mut self, index: usize) -> Option<()> {
        let turn = self.replay.turns[index].clone();
        let own = usize::from(turn.node.0);
        self.replay.handlers.core().restore_surroundings(&turn);
        let input = match turn.input {
            Input::Crash => {
                self.lose_memory(index);
                self.signal(index, SignalKind::Crashed(turn.node));
                return Some(());
            }
            Input::Boot if self.actors[own].state.is_some() => return None,
            Input::Boot => {
                self.lose_memory(index);
                self.recover(index);
                Input::Boot
            }
            Input::Message { from, message, sent } => {
                Input::Message { from, message: self.message_for(index, message)?, sent }
            }
            Input::Timer(timer) => Input::Timer(self.timer_for(index, timer)?),
            Input::Request(op) => {
                self.received.insert(op);
                turn.input
            }
        };

        let state = self.actors[own].state.take()?;
        self.actors[own].state = Some(self.replay.handlers.handle(turn.node, state, input));
        let core = self.replay.handlers.core();
        core.runtime(turn.node).deferred_writes = 0;
        let effects = std::mem::take(&mut core.runtime(turn.node).deferred);
        let mut annotations = Collector(Vec::new());
        core.observer.flush_signals(&mut annotations);
        let annotated = annotations.0.iter().filter_map(|signal| match signal.what {
            SignalKind::Stated(_, fact) => Some(fact),
            _ => None,
        });
        self.state(index, None, &annotated.collect::<Vec<_>>());
        let mut records = 0;
        effects.into_iter().for_each(|effect| self.perform(index, effect, &mut records));
        Some(())
    }

    fn lose_memory(&mut self, index: usize) {
        let losses = &self.replay.origins[index].losses;
        let actor = &mut self.actors[usize::from(self.replay.turns[index].node.0)];
        let mut log = std::mem::take(&mut actor.log);
        log.retain(|record| losses.get(&record.turn).is_none_or(|first| record.position < *first));
        *actor = Actor { synced: log.len(), log, ..Actor::default() };
    }

    fn recover(&mut self, index: usize) {
        let node = self.replay.turns[index].node;
        let own = usize::from(node.0);
        self.signal(index, SignalKind::Booted(node));
        for record in self.actors[own].log.clone() {
            let kind = if record.is_stated { SignalKind::Replayed } else { SignalKind::Stated };
            self.facts_of(record).into_iter().for_each(|it| self.signal(index, kind(node, it)));
        }
        let actor = &mut self.actors[own];
        actor.log.iter_mut().for_each(|record| record.is_stated = true);
        actor.state = Some(self.replay.handlers.recover(node, &actor.log));
    }

    fn facts_of(&mut self, record: LoggedRecord) -> Vec<Fact> {
        let mut facts = Facts::default();
        self.replay.handlers.core().payloads.facts(record.slot, &mut facts);
        facts.as_slice().to_vec()
    }

    fn message_for(&mut self, index: usize, recorded: MessageSlot) -> Option<MessageSlot> {
        let link = self.replay.message_of(index)?;
        let to = self.replay.turns[index].node;
        let label = self.label(Payload::Message(recorded));
        let content = self.content(Payload::Message(recorded));
        let earlier = self.replay.messages_from(link.turn).take(link.position);
        let nth = earlier.filter(|(_, other, kind)| (*other, *kind) == (to, label)).count();

        let mut candidates = self.mail.get(&link.turn)?.clone();
        candidates
            .retain(|(other, slot)| *other == to && self.label(Payload::Message(*slot)) == label);
        let equal =
            candidates.iter().find(|(_, slot)| self.content(Payload::Message(*slot)) == content);
        equal.or(candidates.get(nth)).map(|(_, slot)| *slot)
    }

    fn timer_for(&mut self, index: usize, recorded: TimerSlot) -> Option<TimerSlot> {
        let own = usize::from(self.replay.turns[index].node.0);
        let label = self.label(Payload::Timer(recorded));
        let content = self.content(Payload::Timer(recorded));
        let setter = self.replay.origins[index].setter?;
        let timers = self.actors[own].timers.clone();
        let position = timers.iter().position(|timer| timer.1 == content).or_else(|| {
            timers.iter().position(|it| it.2 == setter && self.label(Payload::Timer(it.0)) == label)
        })?;
        Some(self.actors[own].timers.remove(position).0)
    }

    fn perform(&mut self, index: usize, effect: Effect, records: &mut u32) {
        let own = usize::from(self.replay.turns[index].node.0);
        match effect {
            Effect::Send(to, message) => self.mail.entry(index).or_default().push((to, message)),
            Effect::SetTimer(_, timer) | Effect::CancelTimer(timer) => {
                let content = self.content(Payload::Timer(timer));
                let timers = &mut self.actors[own].timers;
                timers.retain(|armed| armed.1 != content);
                if matches!(effect, Effect::SetTimer(..)) {
                    timers.push((timer, content, index));
                }
            }
            Effect::Write(slot)
            | Effect::Force(_, slot, _)
            | Effect::Remember(slot)
            | Effect::Checkpoint(slot) => {
                let mut record =
                    LoggedRecord { slot, turn: index, position: *records, is_stated: true };
                *records += 1;
                if !matches!(effect, Effect::Checkpoint(_)) {
                    let facts = self.facts_of(record);
                    record.is_stated = self.state(index, None, &facts);
                } else if !self.is_lost(record) {
                    self.actors[own].log.clear();
                }
                let actor = &mut self.actors[own];
                actor.log.push(record);
                if !matches!(effect, Effect::Write(_)) {
                    actor.synced = actor.log.len();
                }
            }
            Effect::EmitFact(fact) => _ = self.state(index, None, &[fact]),
            Effect::EmitFacts(batch) => _ = self.state(index, batch.0, &batch.1),
            Effect::Reply(op, answer)
            | Effect::ReplyWithHint(op, ReplyHint::SessionToken(answer, _)) => {
                self.answers.entry((index, op)).or_insert(answer.into());
            }
            Effect::ReplyWithHint(op, ReplyHint::Redirect(_)) => {
                self.answers.entry((index, op)).or_insert(OpOutcome::NotDone);
            }
            Effect::ReplyCustom(reply) => {
                let facts: Vec<Fact> = reply.3.facts(ValueRole::Answers(reply.0)).collect();
                self.state(index, None, &facts);
                self.answers.entry((index, reply.0)).or_insert(reply.1.into());
            }
            _ => {}
        }
    }

    /// Returns whether the crash that has cut a turn short has lost one of its records.
    fn is_lost(&self, record: LoggedRecord) -> bool {
        let mut losses = self.replay.origins.iter().filter_map(|it| it.losses.get(&record.turn));
        self.replay.turns[record.turn].is_cut && losses.any(|first| *first <= record.position)
    }

    /// Returns false if a crash has prevented these facts in the run.
    fn state(&mut self, index: usize, key: Option<u64>, facts: &[Fact]) -> bool {
        let stated = &self.replay.origins[index].stated;
        if self.replay.turns[index].is_cut && facts.iter().any(|fact| !stated.contains(fact)) {
            return false;
        }
        if !facts.is_empty() && key.is_none_or(|key| self.keys.insert(key)) {
            let node = self.replay.turns[index].node;
            facts.iter().for_each(|fact| self.signal(index, SignalKind::Stated(node, *fact)));
        }
        true
    }

    /// Merges the signals of the nodes with those of the clients, who get only the answers given here.
    fn with_clients(&self) -> Vec<Signal> {
        let turns = &self.replay.turns;
        let mut merged = Vec::new();
        let mut own = self.signals.iter().copied().peekable();
        for outer in &self.replay.outer_signals {
            let next = turns.get(outer.position).map(|turn| (turn.at, turn.event));
            let is_earlier = |it: &Signal| next.is_none_or(|next| (it.at, it.event) < next);
            merged.extend(std::iter::from_fn(|| own.next_if(is_earlier)));
            let mut signal = outer.signal;
            if let SignalKind::Ended(op, outcome) = &mut signal.what {
                if !outer.receipts.is_empty() && !self.received.contains(op) {
                    *outcome = OpOutcome::NotDone;
                } else if let Some(turn) = outer.answer {
                    *outcome = *self.answers.get(&(turn, *op)).unwrap_or(&OpOutcome::Unknown);
                }
            }
            merged.push(signal);
        }
        merged.into_iter().chain(own).collect()
    }
}
