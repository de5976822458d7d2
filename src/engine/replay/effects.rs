//! Calls one handler in a replay, and performs its effects at once.
//!
//! ```text
//!   effects ─┬─▶ the node's log and timers
//!            └─▶ Output: messages · responses · signals
//! ```

use super::{
    LoggedRecord, Replay,
    experiment::quietly,
    inputs::Input,
    node::{ArmedTimer, Node},
    signals::Collector,
};
use crate::engine::{
    api::context::Delay,
    clients::retry_policy::ReplyHint,
    events::{
        custom::ValueRole,
        facts::{Fact, Facts},
        operations::OpOutcome,
    },
    prelude::*,
    sim::payloads::{MessageSlot, RecordSlot},
};

#[derive(Clone, Copy, Debug)]
pub(super) struct Sent {
    pub(super) to: NodeId,
    pub(super) label: u16,
    pub(super) digest: u64,
    pub(super) message: MessageSlot,
}

/// What a turn shows to other nodes, to clients and to checkers.
#[derive(Default)]
pub(super) struct Output {
    pub(super) sends: Vec<Sent>,
    pub(super) replies: Vec<(OpId, OpOutcome)>,
    /// Batches of signals. Only the first batch with a key counts.
    pub(super) signals: Vec<(Option<u64>, Vec<SignalKind>)>,
    /// Whether it has reached a step that the scenario omits.
    pub(super) has_skipped: bool,
    pub(super) panic: Option<String>,
}

impl Replay {
    /// Calls the handler of a turn, or of an added message, and performs its effects at once.
    pub(super) fn call_handler(
        &mut self,
        node: &mut Node,
        id: NodeId,
        input: Input,
        turn: Option<usize>,
    ) -> Option<Output> {
        self.work += 1;
        let state = node.state.take()?;
        let result = quietly(|| self.handlers.handle(id, state, input));
        let core = self.handlers.core();
        let runtime = core.runtime(id);
        runtime.deferred_writes = 0;
        let effects = std::mem::take(&mut runtime.deferred);
        let mut annotations = Collector(Vec::new());
        core.observer.flush_signals(&mut annotations);
        match result {
            Ok(state) => node.state = Some(state),
            Err(message) => return Some(Output { panic: Some(message), ..Output::default() }),
        }

        let cut = turn.filter(|turn| self.turns[*turn].is_cut).map(|turn| {
            let mut later = self.turns[turn..].iter();
            let crash = later.find(|it| it.node == id && matches!(it.input, Input::Crash));
            Cut {
                stated: &self.origins[turn].stated,
                first_record: self.turns[turn].first_record,
                kept: crash.map(|crash| &crash.log[..]),
            }
        });
        let turn = turn.unwrap_or(usize::MAX);
        let mut performer =
            Performer { core, node, id, turn, cut, records: 0, output: Output::default() };
        let annotated = annotations.0.iter().filter_map(|signal| match signal.what {
            SignalKind::Stated(_, fact) => Some(fact),
            _ => None,
        });
        performer.state(None, &annotated.collect::<Vec<_>>());
        for effect in effects {
            performer.perform(effect)?;
        }
        Some(performer.output)
    }
}

pub(super) fn armed(core: &Core, slot: TimerSlot, setter: usize) -> ArmedTimer {
    let digest = core.payloads.digest(Payload::Timer(slot));
    let label = core.catalog.timers.index(&digest);
    ArmedTimer { slot, digest: digest.fold.short(), label, setter, due: core.now() }
}

/// Returns the signals of a boot, which reports the facts of the log again.
pub(super) fn recovery_signals(core: &Core, id: NodeId, node: &mut Node) -> Vec<SignalKind> {
    let mut signals = vec![SignalKind::Booted(id)];
    let mut facts = Facts::default();
    for record in &mut node.log {
        core.payloads.facts(record.slot, &mut facts);
        let kind = if record.is_stated { SignalKind::Replayed } else { SignalKind::Stated };
        signals.extend(facts.drain().map(|fact| kind(id, fact)));
        record.is_stated = true;
    }
    signals
}

/// What a turn had done in the run when a crash cut it short.
struct Cut<'a> {
    stated: &'a [Fact],
    first_record: u32,
    /// The log after the crash, unless that comes after the last turn.
    kept: Option<&'a [RecordSlot]>,
}

/// Performs the effects of one handler.
struct Performer<'a> {
    core: &'a Core,
    node: &'a mut Node,
    id: NodeId,
    turn: usize,
    cut: Option<Cut<'a>>,
    /// The number of its records so far.
    records: u32,
    output: Output,
}

impl Performer<'_> {
    /// Returns `None` for an effect on a file.
    fn perform(&mut self, effect: Effect) -> Option<()> {
        match effect {
            Effect::Send(to, message) => {
                let digest = self.core.payloads.digest(Payload::Message(message));
                let label = self.core.catalog.messages.index(&digest);
                self.output.sends.push(Sent { to, label, digest: digest.fold.short(), message });
            }
            Effect::SetTimer(Delay::Exactly(delay) | Delay::Between(_, delay), timer) => {
                let mut timer = armed(self.core, timer, self.turn);
                timer.due += delay;
                self.node.cancel_timer(timer.digest);
                self.node.timers.push(timer);
            }
            Effect::CancelTimer(timer) => {
                self.node.cancel_timer(armed(self.core, timer, self.turn).digest);
            }
            Effect::Write(record) => self.append(record),
            Effect::Force(_, record, _) | Effect::Remember(record) => {
                self.append(record);
                self.node.durable = self.node.log.len();
            }
            Effect::Checkpoint(record) => self.checkpoint(record),
            Effect::EmitFact(fact) => _ = self.state(None, &[fact]),
            Effect::EmitFacts(batch) => _ = self.state(batch.0, &batch.1),
            Effect::Reply(op, answer)
            | Effect::ReplyWithHint(op, ReplyHint::SessionToken(answer, _)) => {
                self.output.replies.push((op, answer.into()));
            }
            Effect::ReplyWithHint(op, ReplyHint::Redirect(_)) => {
                self.output.replies.push((op, OpOutcome::NotDone));
            }
            Effect::ReplyCustom(reply) => {
                let (op, answer, _, value) = *reply;
                self.state(None, &value.facts(ValueRole::Answers(op)).collect::<Vec<_>>());
                self.output.replies.push((op, answer.into()));
            }
            Effect::Mark(step) => self.output.has_skipped |= self.core.setup.is_ablated(step),
            Effect::ReplyWithHint(_, ReplyHint::Unknown) => {}
            Effect::File(_) | Effect::Sync(..) | Effect::ReadFile(..) | Effect::Call(_) => {
                return None;
            }
            Effect::Interrupted(_) => unreachable!("a node in a replay is never paused"),
        }
        Some(())
    }

    /// Reports facts, and returns true, unless the crash that cuts the turn short has prevented that.
    fn state(&mut self, key: Option<u64>, facts: &[Fact]) -> bool {
        if self.cut.as_ref().is_some_and(|cut| !facts.iter().all(|it| cut.stated.contains(it))) {
            return false;
        }
        if !facts.is_empty() {
            let signals = facts.iter().map(|fact| SignalKind::Stated(self.id, *fact));
            self.output.signals.push((key, signals.collect()));
        }
        true
    }

    fn append(&mut self, slot: RecordSlot) {
        let mut facts = Facts::default();
        self.core.payloads.facts(slot, &mut facts);
        let is_stated = self.state(None, facts.as_slice());
        self.push(slot, is_stated);
    }

    fn checkpoint(&mut self, slot: RecordSlot) {
        let is_prevented = self.cut.as_ref().is_some_and(|cut| {
            let original = RecordSlot(cut.first_record + self.records);
            cut.kept.is_some_and(|kept| !kept.contains(&original))
        });
        if !is_prevented {
            self.node.log.clear();
        }
        // The crash removes a prevented one.
        self.push(slot, true);
        self.node.durable = self.node.log.len();
    }

    fn push(&mut self, slot: RecordSlot, is_stated: bool) {
        let position = self.records;
        self.node.log.push(LoggedRecord { slot, turn: self.turn, position, is_stated });
        self.records += 1;
    }
}
