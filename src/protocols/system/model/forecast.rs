//! Predicts the sends and writes that a handler will reach if nothing interrupts it.
//!
//! ```text
//!   UPDATE ● ──▶ If($rows = 1) ──▶ Publish            certain, or absent: the commit has set `rows`
//!   UPDATE ● ──▶ Call ──▶ If($paid) ──▶ Publish       undecided until the call has returned
//! ```
//!
//! A crash leaves no record of the branch that a handler would have taken. `EndToEnd` therefore
//! learns beforehand what each half of a dual write commits the handler to. A forecast evaluates
//! conditions and loops on the fields that are known, assumes that requests succeed, and has no
//! effect on the run.

use super::{
    DualWrite, Instruction, InstructionKind, Model, StatementRole,
    control::{Control, Frames, Moment, assign, evaluate, load_row},
    messages::Response,
    op::Op,
    values::{Commit, Context, Event, EventKind, REASON, ROWS, TOKEN, VERSION, id_of},
};
use crate::{
    base::symbol::LOG_POSITION,
    protocols::system::prelude::*,
    sql::{Expression, Row, Value},
    vocabulary::system::{IntentAbandoned, IntentConfirmed, IntentUndecided, WriteFollowed},
};
use std::{ops::Range, sync::Arc};

/// The number of actions that one forecast looks ahead.
const HORIZON: u32 = 1000;
/// The number of preceding rows among which rows with an equal first column are told apart.
const LOOKBACK_ROWS: usize = 64;

/// Returns the intent of a loop's iteration. The first column identifies a row, because a
/// repetition may find other values in the rest.
fn iteration_intent(outer: u64, rows: &[Row], current: usize) -> u64 {
    let key = rows[current].first();
    let earlier = rows[..current].iter().rev().take(LOOKBACK_ROWS);
    id_of(&(outer, key, earlier.filter(|row| row.first() == key).count()))
}

/// Returns whether the loop that starts at `start` has the action at `index` in its body.
pub(crate) fn loop_contains(list: &[Instruction], start: usize, index: usize) -> bool {
    matches!(list[start].kind, InstructionKind::Control(Control::Loop(_, length))
        if (start + 1..=start + length).contains(&index))
}

/// Returns the intent under which the action at `index` runs: that of the handler's input, and of
/// the current row of each loop around the action.
pub(crate) fn intent_of(list: &[Instruction], frames: &Frames, input: u64, index: usize) -> u64 {
    let around = frames.loops().filter(|(start, ..)| loop_contains(list, *start, index));
    around.fold(input, |outer, (_, rows, current)| iteration_intent(outer, rows, current))
}

/// The state of an execution, apart from its fields.
#[derive(Clone, Copy)]
pub(crate) struct Cursor<'a> {
    pub(crate) list: &'a [Instruction],
    pub(crate) next: usize,
    pub(crate) frames: &'a Frames,
    /// The intent of the handler's input.
    pub(crate) input: u64,
}

/// A send or a write that lies ahead.
#[derive(Clone, Copy)]
pub(crate) struct Upcoming {
    pub(crate) index: usize,
    pub(crate) is_certain: bool,
}

/// An iterator over the sends and writes that lie ahead.
pub(crate) struct Forecast<'a> {
    list: &'a [Instruction],
    next: usize,
    input: u64,
    /// The first half of the dual write. Later iterations of the loops around it are other pairs.
    origin: usize,
    fields: Fields,
    /// The fields that depend on a response that has not arrived; `None` if all do.
    unknown: Option<Vec<Symbol>>,
    /// The start, the rows and the current row of each open loop.
    loops: Vec<(usize, Arc<[Row]>, usize)>,
    /// The result of the query before a loop.
    rows: Option<Arc<[Row]>>,
    /// The actions before this index are in a branch or loop that may not run.
    undecided_until: usize,
    /// The ends of those branches and loops. They do not jump, so that every path is visited.
    ignored_jumps: Vec<usize>,
    /// Whether the open transaction begins within the forecast, which thus sees all its statements.
    has_begun: bool,
    /// The actions that a certain refusal skips.
    refused: Range<usize>,
    actions_left: u32,
}

impl<'a> Forecast<'a> {
    pub(crate) fn new(cursor: Cursor<'a>, origin: usize, fields: &Fields) -> Self {
        let loops = cursor.frames.loops();
        Self {
            list: cursor.list,
            next: cursor.next,
            input: cursor.input,
            origin,
            fields: fields.clone(),
            unknown: Some(Vec::new()),
            loops: loops.map(|(start, rows, current)| (start, rows.clone(), current)).collect(),
            rows: cursor.frames.rows.clone(),
            undecided_until: 0,
            ignored_jumps: Vec::new(),
            has_begun: false,
            refused: 0..0,
            actions_left: HORIZON,
        }
    }

    /// Keeps only the writes.
    pub(crate) fn writes(self) -> impl Iterator<Item = Upcoming> {
        let list = self.list;
        self.filter(move |upcoming| {
            !matches!(list[upcoming.index].kind, InstructionKind::Publish { .. })
        })
    }

    /// Returns the sends that belong to the write at the origin, which are those before the next
    /// write, and the index at which the forecast has stopped. It omits those that `Op::Owe` records.
    pub(crate) fn owed_sends(&mut self) -> (Vec<OwedSend>, usize) {
        let mut sends = Vec::new();
        while let Some(Upcoming { index, is_certain }) = self.next() {
            let Instruction { step, ref kind, .. } = self.list[index];
            let InstructionKind::Publish { topic, name, dual_write, .. } = *kind else {
                return (sends, index);
            };
            if dual_write == Some(DualWrite::After(self.list[self.origin].step)) {
                continue;
            }
            let mut context = Context::from(self.fields.clone());
            context.intent = self.loops.iter().fold(self.input, |outer, (_, rows, current)| {
                iteration_intent(outer, rows, *current)
            });
            context.intent = context.intent_at(step);
            context.fields.remove(*VERSION);
            context.fields.remove(*LOG_POSITION);
            // A send that announces a later write may have nothing to do with this one.
            let is_certain = is_certain && dual_write != Some(DualWrite::Before);
            sends.push(OwedSend { index, is_certain, topic, name, context });
        }
        (sends, self.next)
    }

    /// Returns the steps of the sends that `Op::Owe` records, but that a refusal has skipped.
    fn refused_sends(&self) -> impl Iterator<Item = u16> {
        let own = Some(DualWrite::After(self.list[self.origin].step));
        let is_recorded = move |action: &&Instruction| matches!(action.kind, InstructionKind::Publish { dual_write, .. } if dual_write == own);
        self.list[self.refused.clone()].iter().filter(is_recorded).map(|action| action.step)
    }

    fn forget(&mut self, names: impl IntoIterator<Item = Symbol>) {
        let Some(unknown) = &mut self.unknown else { return };
        for name in names {
            if !unknown.contains(&name) {
                unknown.push(name);
            }
        }
    }

    fn learn(&mut self, name: Symbol) {
        self.unknown.iter_mut().for_each(|unknown| unknown.retain(|other| *other != name));
    }

    fn value(&self, expression: &Expression) -> Option<Value> {
        let is_known = |(name, _): &(Symbol, _)| {
            self.unknown.as_ref().is_some_and(|unknown| !unknown.contains(name))
        };
        let is_fixed = !expression.is_volatile() && expression.parameters().iter().all(is_known);
        let moment = Moment { now: 0, entropy: 0 };
        is_fixed.then(|| evaluate(expression, &self.fields, moment).ok())?
    }

    fn leave_undecided(&mut self, jump: usize, end: usize) {
        self.ignored_jumps.push(jump);
        self.undecided_until = self.undecided_until.max(end);
    }

    /// Follows the action at `index`, after which `next` already points.
    fn follow(&mut self, index: usize, control: &Control) {
        let is_certain = index >= self.undecided_until;
        match *control {
            Control::Let(ref values) => {
                for (name, expression) in values {
                    match self.value(expression).filter(|_| is_certain) {
                        Some(value) => {
                            assign(&mut self.fields, *name, &value);
                            self.learn(*name);
                        }
                        None => self.forget([*name]),
                    }
                }
            }
            Control::If(ref condition, skip) => match self.value(condition) {
                Some(Value::Bool(true)) => {}
                Some(Value::Bool(false) | Value::Null) => self.next += skip,
                _ => {
                    let jump = index + skip;
                    let InstructionKind::Control(Control::Skip(otherwise)) = self.list[jump].kind
                    else {
                        unreachable!("a jump separates the two branches")
                    };
                    self.leave_undecided(jump, jump + otherwise + 1);
                }
            },
            Control::Skip(_) | Control::Repeat if self.ignored_jumps.last() == Some(&index) => {
                self.ignored_jumps.pop();
            }
            Control::Skip(skip) | Control::EndTry(skip) => self.next += skip,
            Control::Loop(_, length) => match self.rows.take() {
                None => self.leave_undecided(index + length, index + length),
                Some(rows) if rows.is_empty() => self.next += length,
                Some(rows) => self.enter_iteration(index, rows, 0),
            },
            Control::Repeat => {
                let (start, rows, current) = self.loops.pop().expect("constructs nest");
                if current + 1 < rows.len() && loop_contains(self.list, start, self.origin) {
                    self.unknown = None;
                } else if current + 1 < rows.len() {
                    self.enter_iteration(start, rows, current + 1);
                }
            }
            Control::Begin(_) => self.has_begun = true,
            Control::Abort(reason) if is_certain => {
                self.unwind(index);
                if !reason.is_transient() {
                    self.refused = index..self.next;
                }
            }
            Control::Rethrow if is_certain => self.unwind(index),
            Control::Try { .. }
            | Control::Abort(..)
            | Control::Rethrow
            | Control::Savepoint(_)
            | Control::EndSavepoint => {}
        }
    }

    fn enter_iteration(&mut self, start: usize, rows: Arc<[Row]>, current: usize) {
        let InstructionKind::Control(Control::Loop(query, _)) = &self.list[start].kind else {
            unreachable!("`start` is the index of a loop")
        };
        load_row(&mut self.fields, query.columns(), rows.get(current));
        query.columns().iter().for_each(|column| self.learn(*column));
        self.loops.push((start, rows, current));
        self.next = start + 1;
    }

    /// Continues in the `on_failure` of the innermost `Try` around a failed action, or else ends.
    fn unwind(&mut self, failed: usize) {
        let around = (0..failed).rev().find_map(|start| match self.list[start].kind {
            InstructionKind::Control(Control::Try { length, .. }) if failed <= start + length => {
                Some((start, start + length + 2))
            }
            _ => None,
        });
        let (start, on_failure) = around.unwrap_or((0, self.list.len()));
        self.loops.retain(|(loop_start, ..)| *loop_start < start);
        self.next = on_failure;
        self.forget([*REASON]);
    }

    /// Forgets the fields that an operation may set.
    fn forget_results(&mut self, op: &Op) {
        match op {
            _ if op.savepoint_verb().is_some() => {}
            Op::Sql(statement) | Op::Query(statement) => {
                self.forget(statement.columns().iter().copied().chain([*ROWS]));
            }
            Op::Set(values) => self.forget(values.names()),
            Op::Add { table: None, field, .. } => self.forget([*field]),
            Op::Require { .. }
            | Op::Outbox { .. }
            | Op::Owe { .. }
            | Op::Once { .. }
            | Op::Fence { .. }
            | Op::Begin
            | Op::StartSaga(_) => {}
            _ => self.unknown = None,
        }
    }

    /// Passes an action. Returns whether it is a send or a write.
    fn pass(&mut self, index: usize) -> bool {
        use InstructionKind as Kind;
        let kind = &self.list[index].kind;
        match kind {
            Kind::Control(control) => self.follow(index, control),
            Kind::Publish { .. } => return true,
            Kind::Local(op) => self.forget_results(op),
            Kind::Transaction { ops, .. } => ops.iter().for_each(|op| self.forget_results(op)),
            Kind::Statement(statement) => {
                self.rows = None;
                statement.ops.iter().for_each(|op| self.forget_results(op));
                if let StatementRole::Commit(_) = statement.role {
                    return !std::mem::take(&mut self.has_begun) && kind.is_write();
                }
                let is_counted =
                    self.has_begun || matches!(statement.role, StatementRole::Autocommit);
                return is_counted && statement.ops.iter().any(Op::is_write);
            }
            Kind::CacheGet { on_miss, .. } => {
                self.unknown = None;
                self.undecided_until = self.undecided_until.max(self.next + on_miss);
            }
            Kind::Acquire(..) => self.forget([*TOKEN]),
            Kind::Call(_) | Kind::Query(..) | Kind::Program(_) => self.unknown = None,
            Kind::Remote(..) | Kind::Compute(_) | Kind::Emit(_) | Kind::Reply => {}
        }
        kind.is_write()
    }
}

impl Iterator for Forecast<'_> {
    type Item = Upcoming;

    fn next(&mut self) -> Option<Upcoming> {
        while self.next < self.list.len() && self.actions_left > 0 {
            let index = self.next;
            (self.next, self.actions_left) = (index + 1, self.actions_left - 1);
            let is_certain = index >= self.undecided_until;
            // A loop can return to an action before the end of an undecided branch.
            self.undecided_until = if is_certain { 0 } else { self.undecided_until };
            if self.pass(index) {
                return Some(Upcoming { index, is_certain });
            }
        }
        None
    }
}

/// A `Publish` that a commit makes its handler owe.
pub(crate) struct OwedSend {
    pub(crate) index: usize,
    pub(crate) is_certain: bool,
    topic: Symbol,
    name: Symbol,
    /// Its intent, and its fields as far as they are known.
    pub(crate) context: Context,
}

impl OwedSend {
    pub(crate) fn report(&self, commit: Commit, at: Time, facts: &mut Facts) {
        let Self { topic, name, ref context, .. } = *self;
        let intent = context.intent;
        let context = context.clone();
        let id = id_of(&(commit, intent));
        let event = Event { id, topic, name, context, at, kind: EventKind::Change };
        event.report_committed(Some(commit), facts);
        if self.is_certain {
            facts.emit_custom(&IntentConfirmed { intent });
        } else {
            facts.emit_custom(&IntentUndecided { intent });
        }
    }
}

/// The place of a write in its handler.
pub(crate) struct WriteSite {
    pub(crate) service: usize,
    pub(crate) handler: usize,
    pub(crate) is_in_on_failure: bool,
    pub(crate) index: usize,
    pub(crate) frames: Frames,
    pub(crate) input: u64,
}

/// What a transaction's request tells about the handler's dual writes.
pub(crate) struct Pairing {
    /// The intents that its write fulfils.
    pub(crate) announced: Vec<u64>,
    /// `None` if the sends that it owes do not depend on its result.
    pub(crate) site: Option<WriteSite>,
}

/// The part that a commit has in its handler's dual writes.
pub(crate) struct Paired {
    fulfilled: Vec<u64>,
    owed: Vec<OwedSend>,
    /// The intents of the sends that the commit's result makes the handler refuse.
    abandoned: Vec<u64>,
}

impl Pairing {
    /// Evaluates the pairing for a transaction that ends with this response and returns these rows.
    pub(crate) fn commit(
        &self,
        response: &Response,
        rows: Option<Arc<[Row]>>,
        model: &Model,
    ) -> Option<Arc<Paired>> {
        let (context, fulfilled) = match response {
            Response::Committed(committed) => (&committed.context, self.announced.clone()),
            // It stores at most a `once_per` key.
            Response::Done(context) => (context, Vec::new()),
            _ => return None,
        };
        let mut paired = Paired { fulfilled, owed: Vec::new(), abandoned: Vec::new() };
        if let Some(site) = &self.site {
            let handler = &model.services[site.service].handlers[site.handler];
            let list = if site.is_in_on_failure { &handler.on_failure } else { &handler.actions };
            let cursor =
                Cursor { list, next: site.index + 1, frames: &site.frames, input: site.input };
            let mut forecast =
                Forecast { rows, ..Forecast::new(cursor, site.index, &context.fields) };
            paired.owed = forecast.owed_sends().0;
            // A repetition that has changed nothing does not cancel what an earlier run owes.
            if matches!(response, Response::Committed(_)) {
                paired
                    .abandoned
                    .extend(forecast.refused_sends().map(|step| context.intent_at(step)));
            }
        }
        Some(Arc::new(paired))
    }
}

impl Paired {
    pub(crate) fn report(&self, commit: Commit, at: Time, facts: &mut Facts) {
        for &intent in &self.fulfilled {
            facts.emit_custom(&WriteFollowed { intent, commit: commit.into() });
        }
        self.owed.iter().for_each(|send| send.report(commit, at, facts));
        for &intent in &self.abandoned {
            facts.emit_custom(&IntentAbandoned { intent });
        }
    }
}
