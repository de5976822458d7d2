//! What an execution of a handler has promised or owes, so that `EndToEnd` can hold it to that.
//!
//! ```text
//!   write ●──owes──▶ Publish                lost, unless this run or a repetition publishes it
//!   Publish, Reply ──promises──▶ write ●    broken, unless this run or a repetition writes
//!   a branch not taken, a refusal between the two, or a compensation ──▶ the pair is abandoned
//! ```
//!
//! A repetition is a run of the handler for the same input. Its event has another id, but the same
//! intent. A [`Forecast`] finds the second half of a pair when the first takes place, and is made
//! again before each action while a branch is undecided. None of this affects the run.
//!
//! Each row of a loop, identified by its first column, is a pair of its own. A failed `Publish`
//! always leaves its event owed. A condition on the result of the write itself, such as `$rows =
//! 1`, is decided at the commit. A timer's later tick repairs a pair if it sends the same event and
//! then writes.
//!
//! A handler may succeed without its write on purpose: after the write was refused for another
//! reason than `bad_field`, after an `on_failure` that sets a field or has an effect, or if the
//! failed write follows an earlier commit.
//!
//! The verdict on a missing half is unknown if the handler stopped before it had the data for a
//! condition or a loop, or still ran at the end. It is also unknown if a handler that succeeds
//! without its write has made another commit or answers with the result of a read or a call, or if
//! the failure that it ignores came before the write or was a refusal that rolled back earlier
//! writes.

mod failures;
mod idempotent;

use super::actions::{Phase, Task};
use crate::{
    base::list::List,
    protocols::system::{
        components::{Ctx, model},
        model::{
            DualWrite, Handler, Instruction, InstructionKind, Model, StatementRole,
            control::Control,
            forecast::{Cursor, Forecast, Pairing, Upcoming, WriteSite, intent_of, loop_contains},
            messages::{Response, broker::Produce},
            op::Op,
            values::{Commit, Event, EventKind, ROWS, Shared, VERSION, id_of},
        },
        prelude::*,
        settings::Trigger,
    },
    vocabulary::system::{IntentAbandoned, IntentConfirmed, IntentUndecided},
};
pub(super) use failures::Failure;
use failures::{Cause, MissingWrite};
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;

#[derive(Clone, Copy, PartialEq, Eq)]
enum PromiseKind {
    /// An event whose write is in the same list or transaction.
    PairedEvent,
    Event,
    /// It stands for every write that follows it.
    Reply,
}

/// An event or a reply that has preceded its write.
#[derive(Clone, Copy)]
struct Promise {
    kind: PromiseKind,
    intent: u64,
    index: usize,
    is_certain: bool,
}

/// The sends that the latest commit owes.
#[derive(Clone)]
struct Debt {
    /// `None` if the commit has stored only a `once_per` key, so that its position is unknown.
    commit: Option<Commit>,
    origin: usize,
    /// Actions before this index do not follow the commit, or are in a later iteration.
    resume_at: usize,
    /// The index of each send and whether it is certain, by intent.
    sends: BTreeMap<u64, (usize, bool)>,
    is_new: bool,
    /// Whether only a failure can change the forecast.
    is_final: bool,
}

/// The open dual writes of an execution.
#[derive(Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the actions so far")]
pub(super) struct Obligations {
    /// The intent of the handler's input.
    input: u64,
    pub(super) started_at: Time,
    promises: Vec<Promise>,
    debt: Option<Box<Debt>>,
    /// The write that a success would lack, if it were reported now.
    missing: Option<MissingWrite>,
    has_committed: bool,
    /// Whether a read or a call has returned.
    has_result: bool,
    /// Whether the open transaction has written.
    has_uncommitted: bool,
    /// The start of each savepoint that the open transaction has entered before its first write.
    clean_savepoints: Vec<usize>,
    /// Whether a savepoint has undone a write that an event had announced.
    has_undone_promise: bool,
    /// Whether the latest statement has ended its transaction with a rollback.
    pub(super) is_rolled_back: bool,
}

/// A state's digest has only the paired events, as in the released versions.
impl Serialize for Obligations {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let paired = self.promises.iter().filter(|promise| promise.is_paired());
        let intents: Vec<u64> = paired.map(|promise| promise.intent).collect();
        Some(intents).filter(|intents| !intents.is_empty()).serialize(serializer)
    }
}

impl Obligations {
    pub(super) fn new(input: u64) -> Self {
        Self { input, ..Self::default() }
    }

    /// Abandons the sends that the list has ended without.
    fn abandon_debt(&mut self, ctx: &mut Ctx<'_>) {
        let unreached = self.debt.take().map(|debt| debt.sends).unwrap_or_default();
        unreached.into_keys().for_each(|intent| abandon(intent, ctx));
    }

    /// Reports that an execution which still runs at the end may yet do what it has forecast.
    pub(super) fn final_facts(&self, facts: &mut Facts) {
        let promises = self.promises.iter().filter(|promise| !promise.is_paired());
        let sends = self.debt.iter().flat_map(|debt| debt.sends.keys().copied());
        for intent in promises.map(|promise| promise.intent).chain(sends) {
            facts.emit_custom(&IntentUndecided { intent });
        }
    }
}

impl Promise {
    fn is_paired(&self) -> bool {
        self.kind == PromiseKind::PairedEvent
    }

    fn abandon(&self, ctx: &mut Ctx<'_>) {
        let abandoned = IntentAbandoned { intent: self.intent };
        // Released hashes depend on this crash point.
        if self.is_paired() {
            ctx.emit_facts(None, |facts| facts.emit_custom(&abandoned));
        } else {
            ctx.annotate(|facts| facts.emit_custom(&abandoned));
        }
    }
}

fn abandon(intent: u64, ctx: &mut Ctx<'_>) {
    ctx.annotate(|facts| facts.emit_custom(&IntentAbandoned { intent }));
}

/// Returns the action that commits the one at `index`: the end of its transaction, or itself.
fn committing_action(list: &[Instruction], index: usize) -> usize {
    let boundary = (index..list.len()).find_map(|later| match &list[later].kind {
        InstructionKind::Control(Control::Begin(_)) => Some(index),
        InstructionKind::Statement(statement) => {
            matches!(statement.role, StatementRole::Commit(_)).then_some(later)
        }
        _ => None,
    });
    boundary.unwrap_or(index)
}

/// Returns the first write that is certain, or else the first one.
fn likeliest(mut writes: impl Iterator<Item = Upcoming>) -> Option<Upcoming> {
    let first = writes.next()?;
    if first.is_certain {
        Some(first)
    } else {
        writes.find(|write| write.is_certain).or(Some(first))
    }
}

impl Task {
    /// Forecasts from the current action on, for a pair whose first half is at `origin`.
    fn forecast<'a>(&'a self, list: &'a [Instruction], origin: usize) -> Forecast<'a> {
        let cursor =
            Cursor { list, next: self.next, frames: &self.frames, input: self.obligations.input };
        Forecast::new(cursor, origin, &self.context.fields)
    }

    /// Identifies the write at `index` if it commits once per value of a field: by the table or
    /// handler that ensures this, and the value.
    fn unique_write(
        &self,
        list: &[Instruction],
        index: usize,
        model: &Model,
    ) -> Option<(Symbol, Scalar)> {
        let (scope, field) = match *list[committing_action(list, index)].kind.committed_ops() {
            [Op::Insert(table, _), ..] | [Op::Once { .. }, Op::Insert(table, _), ..] => {
                (table, model.table(table).key)
            }
            [Op::Once { handler, field, .. }, ..] => (handler, field),
            _ => return None,
        };
        Some((scope, self.context.fields.get(field)?))
    }

    fn promise(&mut self, kind: PromiseKind, intent: u64, is_certain: bool, ctx: &mut Ctx<'_>) {
        if !is_certain {
            ctx.annotate(|facts| facts.emit_custom(&IntentUndecided { intent }));
        }
        self.obligations.promises.push(Promise { kind, intent, index: self.next, is_certain });
    }

    /// Brings the open pairs up to date, before an action or the end of the list.
    pub(super) fn review_dual_writes(&mut self, handler: &Handler, ctx: &mut Ctx<'_>) {
        let list = self.list(handler);
        self.review_promises(list, ctx);
        self.review_debt(handler, ctx);
        let obligations = &mut self.obligations;
        match list.get(self.next).map(|instruction| &instruction.kind) {
            Some(InstructionKind::Control(Control::Begin(_))) => {
                (obligations.has_uncommitted, obligations.has_undone_promise) = (false, false);
            }
            Some(InstructionKind::Control(Control::Savepoint(_))) => {
                obligations.clean_savepoints.retain(|start| *start != self.next);
                obligations
                    .clean_savepoints
                    .extend((!obligations.has_uncommitted).then_some(self.next));
            }
            Some(InstructionKind::Control(Control::Repeat)) => {
                if let (Some(debt), Some((start, ..))) =
                    (&mut obligations.debt, self.frames.loops().last())
                    && loop_contains(list, start, debt.origin)
                {
                    debt.resume_at = debt.resume_at.max(self.next + 1);
                }
            }
            Some(InstructionKind::Control(_)) => {}
            Some(_) => {
                self.context.intent = intent_of(list, &self.frames, obligations.input, self.next);
            }
            None => {
                // An `on_failure` can steer the handler away from a write that seemed certain.
                let unpaired =
                    obligations.promises.drain(..).filter(|promise| !promise.is_paired());
                unpaired.for_each(|promise| promise.abandon(ctx));
                obligations.abandon_debt(ctx);
            }
        }
    }

    fn review_promises(&mut self, list: &[Instruction], ctx: &mut Ctx<'_>) {
        let promises = &self.obligations.promises;
        let Some(latest) = promises.last().filter(|promise| !promise.is_certain) else { return };
        let write = likeliest(self.forecast(list, latest.index).writes());
        self.obligations.promises.retain_mut(|promise| {
            match write {
                _ if promise.is_certain => {}
                None => promise.abandon(ctx),
                Some(Upcoming { is_certain: true, .. }) => {
                    promise.is_certain = true;
                    let confirmed = IntentConfirmed { intent: promise.intent };
                    ctx.annotate(|facts| facts.emit_custom(&confirmed));
                }
                Some(_) => {}
            }
            promise.is_certain || write.is_some()
        });
    }

    fn review_debt(&mut self, handler: &Handler, ctx: &mut Ctx<'_>) {
        let list = self.list(handler);
        let next = self.next;
        let now = ctx.now();
        let is_due = |debt: &mut Box<Debt>| !debt.is_final && debt.resume_at <= next;
        let Some(mut debt) = self.obligations.debt.take_if(is_due) else { return };
        let (mut sends, end) = self.forecast(list, debt.origin).owed_sends();
        // What a timer reads after its commit, its next tick may read and send again.
        let may_confirm = debt.is_new || !matches!(handler.trigger, Trigger::Timer { .. });
        let mut earlier = std::mem::take(&mut debt.sends);
        for send in &mut sends {
            let was_certain = earlier.remove(&send.context.intent).map(|(_, certain)| certain);
            send.is_certain = send.is_certain && may_confirm || was_certain == Some(true);
            debt.sends.insert(send.context.intent, (send.index, send.is_certain));
            if let Some(commit) = debt.commit.filter(|_| was_certain != Some(send.is_certain)) {
                ctx.annotate(|facts| send.report(commit, now, facts));
            }
        }
        for (intent, (index, is_certain)) in earlier {
            if index < end && debt.commit.is_some() {
                abandon(intent, ctx);
            } else {
                debt.sends.insert(intent, (index, is_certain));
            }
        }
        debt.is_new = false;
        debt.is_final = end == list.len() && sends.iter().all(|send| send.is_certain);
        self.obligations.debt = Some(debt);
    }

    /// Builds the request of the current action, a `Publish`. `serial` is unique on this node.
    pub(super) fn publish(&mut self, handler: &Handler, serial: u64, ctx: &mut Ctx<'_>) -> Produce {
        let list = self.list(handler);
        let Instruction { step, ref kind, .. } = list[self.next];
        let InstructionKind::Publish { topic, name, follows_commit, dual_write, delay, .. } = *kind
        else {
            unreachable!("the action is a `Publish`")
        };
        let mut event = match self.committed.as_ref().filter(|_| follows_commit) {
            Some(committed) => committed.owed_event(topic, name, step),
            None => {
                let mut context = self.context.clone();
                context.intent = self.context.intent_at(step);
                if self.phase != Phase::DeadLetter {
                    context.fields.remove(*VERSION);
                }
                let id = id_of(&(ctx.me(), serial));
                let at = ctx.now();
                Event { id, topic, name, context, at, kind: EventKind::Change }
            }
        };
        let debt = self.obligations.debt.as_mut();
        let is_owed = debt.is_some_and(|debt| debt.sends.remove(&event.context.intent).is_some());
        let mut announces = self.obligations.missing_write_of_event(dual_write);
        let is_paired = dual_write == Some(DualWrite::Before);
        if is_paired || dual_write.is_none() && !self.obligations.has_committed {
            let write = likeliest(self.forecast(list, self.next).writes());
            if is_paired || write.is_some() {
                let key = write.and_then(|write| self.unique_write(list, write.index, model(ctx)));
                let repeated = self.announcing_intent(&event, key, handler);
                // Whichever run makes a unique write, it is the one that all of them announce.
                let intent = key.map_or(repeated, |key| id_of(&key));
                let kind = if is_paired { PromiseKind::PairedEvent } else { PromiseKind::Event };
                let is_certain = is_paired || write.is_some_and(|write| write.is_certain);
                self.promise(kind, intent, is_certain, ctx);
                if let Some(write) = write {
                    self.share_intent(intent, list, write.index, ctx);
                }
                announces = Some(intent);
                if !is_owed {
                    event.context.intent = repeated;
                }
            }
        }
        Produce { events: List::from([Shared::new(event)]), is_direct: true, announces, delay }
    }

    /// Returns the intent that is equal for the events of the current action that announce one
    /// write. `key` identifies that write, if it is unique.
    fn announcing_intent(
        &self,
        event: &Event,
        key: Option<(Symbol, Scalar)>,
        handler: &Handler,
    ) -> u64 {
        let list = self.list(handler);
        let step = list[self.next].step;
        let iteration = intent_of(list, &self.frames, 0, self.next);
        if let Some((scope, value)) = key {
            return id_of(&(scope, value, event.topic, event.name)) ^ iteration;
        }
        if !matches!(handler.trigger, Trigger::Timer { .. }) || !self.obligations.has_result {
            return event.context.intent;
        }
        // A tick that finds the same work as an interrupted one repeats it.
        if self.frames.loops().next().is_some() {
            return id_of(&(iteration, step));
        }
        let mut found = self.context.fields.clone();
        found.remove("tick".into());
        found.remove(*ROWS);
        id_of(&(found, step))
    }

    /// Makes the current action, a `Reply`, a promise of the writes that follow it.
    pub(super) fn promise_reply(&mut self, handler: &Handler, ctx: &mut Ctx<'_>) {
        let list = self.list(handler);
        let has_promised =
            self.origin.is_none() || matches!(handler.trigger, Trigger::Timer { .. });
        if has_promised || self.obligations.missing.is_some() || self.next + 1 == list.len() {
            return;
        }
        let Some(write) = likeliest(self.forecast(list, self.next).writes()) else { return };
        let step = list[self.next].step;
        let intent = match self.unique_write(list, write.index, model(ctx)) {
            Some(key) => id_of(&(key, step)),
            None => self.context.intent_at(step),
        };
        self.promise(PromiseKind::Reply, intent, write.is_certain, ctx);
        self.obligations.missing = Some(MissingWrite { intent, step, cause: Cause::EarlyReply });
    }

    /// Returns whether another write is certain to follow the current action.
    fn has_later_write(&self, list: &[Instruction], origin: usize) -> bool {
        let own = usize::from(list[self.next].kind.is_write());
        self.forecast(list, origin).writes().skip(own).any(|write| write.is_certain)
    }

    /// Returns what the database must know to pair the current action, should that commit.
    pub(super) fn pairing(&self, service: usize, model: &Model) -> Option<Shared<Pairing>> {
        let handler = &model.services[service].handlers[self.handler];
        let list = self.list(handler);
        let Instruction { step, ref kind, .. } = list[self.next];
        if kind.committed_ops().is_empty() {
            return None;
        }
        let is_fulfilled = |promise: &&Promise| {
            promise.kind != PromiseKind::Reply || !self.has_later_write(list, promise.index)
        };
        let promises = self.obligations.promises.iter().filter(is_fulfilled);
        let mut announced: Vec<u64> = promises.map(|promise| promise.intent).collect();
        if kind.is_write() && failures::may_ignore_failure(list, handler) {
            announced.push(self.context.intent_at(step));
        }
        // Another run may announce this write in a branch that this one has not taken.
        let is_send = |action: &Instruction| matches!(action.kind, InstructionKind::Publish { .. });
        if list[..self.next].iter().any(is_send) && !self.obligations.has_undone_promise {
            let unique = self.unique_write(list, self.next, model).map(|key| id_of(&key));
            announced.extend(unique.filter(|intent| !announced.contains(intent)));
            announced.extend(self.idempotent_write(list, self.next, model));
        }
        let depends_on_result = may_owe_sends(list, self.next) || may_refuse_sends(list, self.next);
        let site = depends_on_result.then(|| WriteSite {
            service,
            handler: self.handler,
            is_in_on_failure: self.phase != Phase::Actions,
            index: self.next,
            frames: self.frames.clone(),
            input: self.obligations.input,
        });
        (!announced.is_empty() || site.is_some())
            .then(|| Shared::constant(Pairing { announced, site }))
    }

    /// Takes the response to the current action, before that changes the fields.
    pub(super) fn settle_dual_writes(
        &mut self,
        list: &[Instruction],
        response: &Response,
        ctx: &mut Ctx<'_>,
    ) {
        let kind = &list[self.next].kind;
        let (context, commit) = match response {
            Response::Committed(committed) => (&committed.context, Some(committed.commit)),
            Response::Done(context) => (context, None),
            _ => return,
        };
        let stores_key = kind.committed_ops().iter().any(|op| matches!(op, Op::Once { .. }));
        match kind {
            InstructionKind::Statement(_) if self.obligations.is_rolled_back => {
                return self.lose_transaction(list);
            }
            InstructionKind::Statement(statement)
                if matches!(statement.role, StatementRole::InTransaction) =>
            {
                let has_rows = context.fields.get(*ROWS) != Some(Scalar::Int(0));
                self.obligations.has_uncommitted |= statement.ops.iter().any(|op| {
                    let counts_writes =
                        matches!(op, Op::Sql(sql) | Op::Query(sql) if sql.counts_written_rows());
                    op.is_write() && (has_rows || !counts_writes)
                });
                return;
            }
            _ if commit.is_some() || kind.is_write() => self.end_promises(list, commit, ctx),
            InstructionKind::Acquire(..) => {}
            _ => self.obligations.has_result |= !stores_key,
        }
        self.obligations.has_committed |= commit.is_some();
        if (commit.is_some() || stores_key) && may_owe_sends(list, self.next) {
            let sends = self.obligations.debt.take().map(|debt| debt.sends).unwrap_or_default();
            let origin = self.next;
            let resume_at = self.next + 1;
            let debt = Debt { commit, origin, resume_at, sends, is_new: true, is_final: false };
            self.obligations.debt = Some(Box::new(debt));
        } else if let Some(debt) = self.obligations.debt.as_mut().filter(|_| commit.is_some()) {
            debt.resume_at = usize::MAX;
        }
    }

    /// Ends the promises of a write that has committed, or has found nothing to write.
    fn end_promises(&mut self, list: &[Instruction], commit: Option<Commit>, ctx: &mut Ctx<'_>) {
        let mut promises = std::mem::take(&mut self.obligations.promises);
        promises.retain(|promise| {
            let stays =
                promise.kind == PromiseKind::Reply && self.has_later_write(list, promise.index);
            if !stays && commit.is_none() {
                promise.abandon(ctx);
            }
            stays
        });
        self.obligations.promises = promises;
    }
}

/// Returns whether a send can follow the action at `index` that `Op::Owe` does not record there.
fn may_owe_sends(list: &[Instruction], index: usize) -> bool {
    let own = Some(DualWrite::After(list[index].step));
    list[index + 1..].iter().any(
        |later| matches!(later.kind, InstructionKind::Publish { dual_write, .. } if dual_write != own),
    )
}

/// Returns whether a refusal can skip a send that `Op::Owe` records at the action at `index`.
fn may_refuse_sends(list: &[Instruction], index: usize) -> bool {
    let own = Some(DualWrite::After(list[index].step));
    let mut later = list[index + 1..].iter().map(|action| &action.kind);
    later.any(|kind| matches!(kind, InstructionKind::Control(Control::Abort(_))))
        && later.any(|kind| matches!(*kind, InstructionKind::Publish { dual_write, .. } if dual_write == own))
}
