//! Reports the accesses of a schedule's racing executions, so that `Serial` can compare what they did.
//!
//! ```text
//!   a statement · a command of Redis · a call ──▶ AccessBegan      its answer ──▶ AccessEnded
//! ```
//!
//! The facts are annotations: they are no effects of the handler, and leave the run as it is.

use super::notes;
use crate::{
    base::digest::hash_text,
    engine::observe::work::{Action, ActionEffect, Work},
    protocols::system::{
        components::{Ctx, director::board, model},
        model::{
            StatementModel,
            messages::{
                Response,
                session::{Reply, Statement, Status},
            },
        },
        prelude::*,
    },
    sql::{self, server::wire},
    vocabulary::{
        accesses::{AccessBegan, AccessEnded, AccessKind, ExecutionBegan, Transaction},
        blueprint::architecture::REDIS_KEY,
    },
};

/// The number of a row's columns that are reported. Even long texts then fit into one fact.
const COLUMNS_MAX: usize = 200;

/// Where the answer to an access arrives.
#[derive(Clone, Copy)]
enum Channel {
    Session(u64),
    Slot(usize),
}

impl Channel {
    fn id(self) -> u64 {
        match self {
            Self::Session(session) => session << 1,
            Self::Slot(slot) => (slot as u64) << 1 | 1,
        }
    }
}

/// Returns the number of answers that an execution has had, if it races.
fn answers_of(task: u64, ctx: &mut Ctx<'_>) -> Option<u32> {
    let me = ctx.me();
    let execution = board(ctx)?.execution(me, task)?;
    execution.number.map(|_| execution.answers)
}

pub(super) fn begin_execution(task: u64, ctx: &mut Ctx<'_>) {
    let me = ctx.me();
    if let Some(number) = board(ctx).and_then(|board| board.execution(me, task)?.number) {
        ctx.annotate(|facts| facts.emit_custom(&ExecutionBegan { task, number }));
    }
}

/// Reports any access but a statement of a session or a command of Redis.
#[inline]
pub(super) fn begin_action(
    task: u64,
    slot: usize,
    action: impl FnOnce() -> Action,
    ctx: &mut Ctx<'_>,
) {
    if let Some(after) = answers_of(task, ctx) {
        begin(described(task, Channel::Slot(slot), after, &action()), ctx);
    }
}

/// Reports commands of Redis. Unless they claim a key, as `SET NX` does, a write that changes
/// nothing has met no lock: it is the `DEL` of a missing key, or an `EXEC` that has lost its update.
pub(super) fn begin_commands(
    task: u64,
    slot: usize,
    action: &Action,
    may_claim: bool,
    ctx: &mut Ctx<'_>,
) {
    if let Some(after) = answers_of(task, ctx) {
        let mut access = described(task, Channel::Slot(slot), after, action);
        access.tries_lock &= u16::from(may_claim);
        begin(access, ctx);
    }
}

#[inline]
pub(super) fn begin_statement(statement: &Statement, sent: &StatementModel, ctx: &mut Ctx<'_>) {
    if let Some(after) = answers_of(statement.task, ctx) {
        begin(described_statement(statement, sent, after, ctx), ctx);
    }
}

fn begin(access: AccessBegan, ctx: &mut Ctx<'_>) {
    let me = ctx.me();
    if let Some(execution) = board(ctx).and_then(|board| board.execution(me, access.task)) {
        execution.open_channels.insert(access.channel);
    }
    ctx.annotate(|facts| facts.emit_custom(&access));
}

fn described_statement(
    statement: &Statement,
    sent: &StatementModel,
    after: u32,
    ctx: &Ctx<'_>,
) -> AccessBegan {
    let Work::Began { action, .. } = notes::statement(statement, sent, model(ctx)) else {
        unreachable!("a statement begins an action")
    };
    let mut access = described(statement.task, Channel::Session(statement.session), after, &action);

    // The text of an application's statement is abridged.
    let sql = statement.wire().map_or(action.text, |request| request.content.whole_text());
    access.shape = hash_text(&format!("{} {:?}", sql::shape_of(&sql), access.place));
    access.locks = sql::reads_with_lock(&sql).into();
    access.tries_lock = sql::tries_lock(&sql).into();
    access
}

fn described(task: u64, channel: Channel, after: u32, action: &Action) -> AccessBegan {
    let kind = match action.kind {
        ActionEffect::Read | ActionEffect::Compute => AccessKind::Read,
        ActionEffect::Write => AccessKind::Write,
        ActionEffect::Commit => AccessKind::Commit,
        ActionEffect::Call => AccessKind::Call,
    };
    let selections = if action.writes.is_empty() { &action.reads } else { &action.writes };
    let mut stores: Vec<Symbol> = selections.iter().map(|selection| selection.store).collect();
    stores.dedup();
    if stores.is_empty() {
        stores.clone_from(&action.tables);
    }
    let fixed = selections.first().map_or(&action.fixed, |selection| &selection.fixed).clone();

    // Only Redis and a program's caches are written by key, and belong to no database.
    let is_keyed = action.tables.is_empty();
    let item = fixed.get(REDIS_KEY.into()).and_then(Scalar::as_text).filter(|_| is_keyed);
    let (text, place) = split_place(&action.text);
    AccessBegan {
        task,
        channel: channel.id(),
        after,
        kind,
        shape: hash_text(&format!("{kind:?} {stores:?} {place:?}")),
        stores,
        item,
        fixed,
        locks: 0,
        // A write of a key fails only if it has a condition, as `cache.add` does.
        tries_lock: (item.is_some() && kind == AccessKind::Write).into(),
        text: Symbol::new(text),
        place: place.map(Symbol::new),
    }
}

/// An application ends the text of an access with its line, as in `ran GET n [shop/views.py:9]`.
fn split_place(text: &str) -> (&str, Option<&str>) {
    let split = text.strip_suffix(']').and_then(|rest| rest.rsplit_once(" ["));
    match split {
        Some((text, place)) if place.contains(".py:") || place.starts_with("loading ") => {
            (text, Some(place))
        }
        _ => (text, None),
    }
}

/// Returns the plain end of an access, unless it has not been reported as open.
fn close(task: u64, channel: Channel, ctx: &mut Ctx<'_>) -> Option<AccessEnded> {
    let me = ctx.me();
    let channel = channel.id();
    let was_open = board(ctx)?.execution(me, task)?.open_channels.remove(&channel);
    was_open.then(|| AccessEnded {
        task,
        channel,
        rows: None,
        first: Fields::default(),
        text: None,
        sqlstate: None,
        transaction: Transaction::Committed,
    })
}

#[inline]
pub(super) fn end_action(task: u64, slot: usize, response: &Response, ctx: &mut Ctx<'_>) {
    let Some(mut end) = close(task, Channel::Slot(slot), ctx) else { return };
    match response {
        Response::Refused(reason) | Response::Rejected(reason) | Response::Failed(reason) => {
            end.rows = Some(0);
            end.text = Some(Symbol::new(reason.as_str()));
        }
        Response::Miss(_) => end.rows = Some(0),
        Response::Committed(commit) => end.first = commit.context.fields.clone(),
        Response::Done(context) => end.first = context.fields.clone(),
        _ => {}
    }
    ctx.annotate(|facts| facts.emit_custom(&end));
}

/// Reports the end of a command of Redis, or of an access that a program has performed itself.
pub(super) fn end_command(
    task: u64,
    slot: usize,
    reply: Option<&str>,
    has_written: bool,
    ctx: &mut Ctx<'_>,
) {
    let Some(mut end) = close(task, Channel::Slot(slot), ctx) else { return };
    end.rows = Some(has_written.into());
    end.text = reply.map(Symbol::new);
    ctx.annotate(|facts| facts.emit_custom(&end));
}

#[inline]
pub(super) fn end_statement(reply: &Reply, statement: &Statement, ctx: &mut Ctx<'_>) {
    let Some(mut end) = close(statement.task, Channel::Session(statement.session), ctx) else {
        return;
    };
    if let Some(returned) = &reply.returned {
        end.rows = Some(returned.count);
        end.first = returned.first.iter().take(COLUMNS_MAX).collect();
    }
    if let Some(error) = &reply.error {
        end.text = Some(Symbol::new(&error.to_string()));
        end.sqlstate = Some(Symbol::new(error.code));
    }
    end.transaction = transaction_after(reply, statement);
    ctx.annotate(|facts| facts.emit_custom(&end));
}

/// The session of an application's connection stays open between its transactions.
fn transaction_after(reply: &Reply, statement: &Statement) -> Transaction {
    match (reply.server.as_deref().filter(|_| statement.wire().is_some()), reply.status) {
        (Some(server), _) if server.has_committed => Transaction::Committed,
        (Some(server), _) if wire::ends_idle(&server.bytes) => Transaction::Ended,
        (Some(_), _) | (None, Status::Open) => Transaction::Open,
        (None, Status::Committed) => Transaction::Committed,
        (None, Status::RolledBack) => Transaction::Ended,
    }
}
