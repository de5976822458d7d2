//! Describes the work of a service's handlers and sagas, for the story of a failure.
//!
//! ```text
//!   Instruction, Request, Statement ──▶ Action { "called psp.charge" }
//!   Response, Reply ──────────────────▶ Answer { "timed out" }
//! ```
//!
//! Nothing here runs unless the run is recorded in full, or follows a schedule.

mod footprint;

use super::{Origin, access_log, actions::Task, connections::NO_TASK};
use crate::{
    base::{
        fields::Fields,
        symbol::{LOG_POSITION, Symbol},
        text::plural::plural,
    },
    engine::observe::work::{Action, ActionEffect, Answer, Input, Selection, Work},
    protocols::system::{
        components::Ctx,
        model::{
            Callee, Handler, Instruction, InstructionKind as Kind, Model, StatementModel,
            control::is_field,
            messages::{
                Invocation, Request, Response,
                session::{Reply, Statement, Status},
                stores::{CacheCommand, LeaseCommand},
            },
            op::{Op, RowOp},
            route::{Pick, Route},
            values::{REQUEST, Reason, TOKEN, VERSION},
        },
    },
    sql::{self, server::wire},
};

pub(super) fn started(id: u64, task: &Task, handler: &Handler) -> Work {
    let input = match task.origin {
        Some(Origin::Event(..)) => Input::Event,
        Some(Origin::Job(..)) => Input::Job,
        Some(Origin::Webhook(..)) => Input::Webhook,
        Some(Origin::Timer) => Input::Tick,
        Some(Origin::Request(_)) | None => Input::Request,
    };
    Work::Started { task: id, name: handler.name, input, fields: task.context.fields.clone() }
}

/// Notes the first of these instructions that has an effect outside the handler.
pub(super) fn plan(task: u64, rest: &[Instruction], ctx: &mut Ctx<'_>) {
    if !ctx.is_noting() {
        return;
    }
    for instruction in rest {
        let action = match &instruction.kind {
            Kind::Control(control) if control.is_written() => return,
            Kind::Publish { topic, name, .. } => format!("published {name} to {topic}"),
            Kind::Call(callee) => format!("called {}", callee.operation),
            Kind::Transaction { ops, .. } => format!("ran {}", keyed_text(ops)),
            Kind::Statement(statement) if statement.ops.iter().any(is_bookkeeping) => continue,
            Kind::Statement(statement) if is_commit(&statement.ops) => "committed".to_owned(),
            Kind::Statement(statement) => match sql_of(&statement.ops) {
                Some(sql) => format!("ran {} …", beginning(sql)),
                None => format!("ran {}", keyed_text(&statement.ops)),
            },
            Kind::Remote(store, ..) => format!("updated {store}"),
            _ => continue,
        };
        return ctx.note(|| Work::Plans { task, action });
    }
}

/// A commit has no operation, except for its note of the events that the handler still has to publish.
fn is_commit(ops: &[Op]) -> bool {
    ops.iter().all(|op| matches!(op, Op::Owe { .. }))
}

fn is_bookkeeping(op: &Op) -> bool {
    matches!(op, Op::Begin) || op.savepoint_verb().is_some()
}

/// A program's statement can follow one that sets the isolation level.
fn sql_of(ops: &[Op]) -> Option<&sql::Statement> {
    ops.iter().rev().find_map(|op| match op {
        Op::Sql(sql) | Op::Query(sql) => Some(&**sql),
        _ => None,
    })
}

/// Returns the verb of a statement, the table of a write, and the first assignment of an update.
fn beginning(statement: &sql::Statement) -> String {
    let text = statement.with_values(&Fields::default());
    let words: Vec<&str> = text.split([' ', '(']).take(6).collect();
    let count = match words[0].to_ascii_uppercase().as_str() {
        "INSERT" | "DELETE" => 3,
        // An unknown value reads as NULL.
        "UPDATE" => {
            let is_known =
                |word: &&&str| !word.contains("NULL") && !word.eq_ignore_ascii_case("WHERE");
            words.iter().take_while(is_known).count()
        }
        _ => 1,
    };
    words[..count.min(words.len())].join(" ")
}

fn keyed_text(ops: &[Op]) -> String {
    let is_shown =
        |op: &&Op| !matches!(op, Op::Owe { .. } | Op::Set(_) | Op::Fields(_) | Op::Control(_));
    let name = |op: &Op| match op {
        Op::Require { is, .. } => format!("{op:?} {is:?}"),
        _ => format!("{op:?}"),
    };
    let names: Vec<String> = ops.iter().filter(is_shown).map(name).collect();
    format!("[{}]", names.join(", "))
}

/// Notes the start of an action that the scenario writes, or of the insert of a `once_per` key.
pub(super) fn reach(task: u64, instruction: &Instruction, ctx: &mut Ctx<'_>) {
    if ctx.is_noting()
        && !matches!(&instruction.kind, Kind::Control(control) if !control.is_written())
    {
        ctx.note(|| Work::Reached { task, offset: instruction.span.start });
    }
}

fn is_write(op: &Op) -> bool {
    op.is_write() || matches!(op, Op::Row(_, row) if !matches!(row, RowOp::Get | RowOp::Expect(_)))
}

/// Describes an action that is one request to another component. A program's request has no `kind`.
pub(super) fn request(
    kind: Option<&Kind>,
    (route, request): (Route, &Request),
    fields: &Fields,
    model: &Model,
) -> Action {
    let target = route.nodes.iter().next().expect("a component has a node");
    let store = Symbol::new(model.nodes[usize::from(target.0)].0.role);
    let mut action = Action::new(ActionEffect::Call, String::new(), Some(target), fields);
    action.text = match request {
        Request::Transaction(transaction) => {
            let ops = &transaction.ops;
            footprint::add_ops(&mut action, ops, model);
            action.kind =
                if ops.iter().any(is_write) { ActionEffect::Write } else { ActionEffect::Read };
            let place = if route.pick == Pick::Standby { " on a standby" } else { "" };
            format!("ran {}{place}", keyed_text(ops))
        }
        Request::Produce(produce) => {
            let event = &produce.events[0];
            footprint::add_consumers(&mut action, event.topic, Some(event.name), model);
            format!("published {} to {}", event.name, event.topic)
        }
        Request::Call(call) => {
            let key = if let Some(Kind::Call(callee)) = kind { callee.key } else { None };
            return call_action(call, key, action, model);
        }
        Request::Cache(request) => {
            let cache = model.caches.iter().find(|cache| cache.name == store);
            let key = cache.expect("a cache's role is its name").settings.key;
            let entry = footprint::by_key(store, key, &request.fields);
            if request.command == CacheCommand::Get {
                (action.kind, action.reads) = (ActionEffect::Read, vec![entry]);
            } else {
                action.writes.push(entry);
            }
            match request.command {
                CacheCommand::Get => format!("read {store}"),
                CacheCommand::Fill(_) => format!("sent its result to {store}"),
                CacheCommand::Invalidate => format!("invalidated its entry in {store}"),
            }
        }
        Request::Lease(request) => {
            let leases = model.leases.iter().find(|leases| leases.name == store);
            let key = leases.expect("a lease service's role is its name").settings.key;
            let lease = footprint::by_key(store, key, &request.fields);
            action.writes.push(lease.clone());
            if request.command == LeaseCommand::Acquire {
                action.reads.push(Selection { columns: Some(vec![*TOKEN]), ..lease });
                format!("acquired {store}")
            } else {
                format!("released its lease of {store}")
            }
        }
        Request::Query(_) => {
            action.kind = ActionEffect::Read;
            format!("queried {store}")
        }
        _ => unreachable!("no handler sends the other requests"),
    };
    action
}

/// Completes the action of a call. `key` is the field that holds its idempotency key, if known.
fn call_action(
    call: &Invocation,
    key: Option<Symbol>,
    mut action: Action,
    model: &Model,
) -> Action {
    footprint::add_call(&mut action, call, model);
    let key =
        key.map(|field| field.to_string()).or(call.idempotency_key.map(|key| key.to_string()));
    let text = match &key {
        Some(key) => format!("called {} [idempotency key: {key}]", call.operation),
        None => format!("called {}", call.operation),
    };
    Action { text, has_idempotency_key: key.is_some(), ..action }
}

pub(super) fn saga_call(callee: Callee, is_undo: bool, call: &Invocation, model: &Model) -> Action {
    let target = callee.route.nodes.iter().next();
    let action = Action::new(ActionEffect::Call, String::new(), target, &call.context.fields);
    let mut action = call_action(call, callee.key, action, model);
    action.text += if is_undo { " to compensate" } else { "" };
    action
}

pub(super) fn compute(fields: &Fields) -> Action {
    Action::new(ActionEffect::Compute, "computed".to_owned(), None, fields)
}

/// Returns whether a statement is a step of its task's story.
pub(super) fn is_noted(statement: &Statement) -> bool {
    statement.task != NO_TASK
        && statement.wire().is_none_or(|request| !request.content.is_bookkeeping())
}

pub(super) fn statement(statement: &Statement, sent: &StatementModel, model: &Model) -> Work {
    let database = sent.database;
    if let (Some(request), Some(schema)) = (statement.wire(), &model.schemas[database]) {
        let (tables, is_write) = request.content.tables(schema);
        let kind = match is_write {
            _ if request.content.is_commit() => ActionEffect::Commit,
            true => ActionEffect::Write,
            false => ActionEffect::Read,
        };
        let target = model.databases[database].group.members.iter().next();
        let action = Action::new(kind, format!("ran {request}"), target, &statement.context.fields);
        return Work::Began {
            task: statement.task,
            slot: 0,
            call: statement.session,
            action: Action { tables, fixed: request.content.equalities(schema), ..action },
        };
    }
    let (kind, text) = match &statement.ops[..] {
        ops if is_commit(ops) => (ActionEffect::Commit, "COMMIT".to_owned()),
        [Op::Begin] => (ActionEffect::Read, "BEGIN".to_owned()),
        [Op::Sql(sql), ..] if statement.ops[0].savepoint_verb().is_some() => {
            (ActionEffect::Read, sql.with_values(&statement.context.fields))
        }
        ops => {
            let is_write = ops.iter().any(is_write);
            let text = match sql_of(ops) {
                Some(sql) => sql.with_values(&statement.context.fields),
                None => keyed_text(ops),
            };
            (if is_write { ActionEffect::Write } else { ActionEffect::Read }, text)
        }
    };
    let target = model.databases[database].group.members.iter().next();
    let place = if sent.on_standby { " on a standby" } else { "" };
    let mut action =
        Action::new(kind, format!("ran {text}{place}"), target, &statement.context.fields);
    footprint::add_ops(&mut action, &statement.ops, model);
    Work::Began { task: statement.task, slot: 0, call: statement.session, action }
}

pub(super) fn failure(reason: Reason) -> Answer {
    let text = match reason {
        Reason::Timeout => "timed out".to_owned(),
        Reason::Refused => "refused".to_owned(),
        _ if reason.is_transient() => format!("failed: {}", reason.as_str()),
        _ => format!("refused: {}", reason.as_str()),
    };
    Answer { text, is_failure: true }
}

/// Notes the answer to a task's open action, and its values.
pub(super) fn respond(
    task: u64,
    slot: usize,
    response: &Response,
    before: &Fields,
    ctx: &mut Ctx<'_>,
) {
    access_log::end_action(task, slot, response, ctx);
    if !ctx.is_noting() {
        return;
    }
    ctx.note(|| Work::Answered { task, slot, answer: answer(response, before) });
    let context = match response {
        Response::Committed(committed) => &committed.context,
        Response::Done(context) => context,
        _ => return,
    };
    ctx.note(|| Work::Returned { task, slot, fields: context.fields.clone() });
}

/// Notes the reply to a statement, and the values that it has returned.
pub(super) fn reply(reply: &Reply, statement: &Statement, ctx: &mut Ctx<'_>) {
    ctx.note(|| Work::Replied {
        call: statement.session,
        answer: statement_answer(reply, statement),
        returned: reply.returned.as_ref().map(|returned| (returned.first.clone(), returned.count)),
        ends_transaction: reply
            .server
            .as_ref()
            .is_some_and(|server| wire::ends_idle(&server.bytes)),
    });
}

/// Describes a response by the fields that it adds to `before` or changes.
fn answer(response: &Response, before: &Fields) -> Answer {
    let changes = |after: &Fields| {
        let is_new = |(name, value): &(_, _)| {
            before.get(*name) != Some(*value) && ![*REQUEST, *VERSION, *LOG_POSITION].contains(name)
        };
        let changed = after.iter().filter(is_new).map(|(name, value)| format!("{name} {value}"));
        changed.collect::<Vec<_>>().join(", ")
    };
    let text = match response {
        Response::Refused(reason) | Response::Rejected(reason) | Response::Failed(reason) => {
            return failure(*reason);
        }
        Response::Duplicate(_) => "its `once_per` key was known".to_owned(),
        Response::Miss(_) => "miss".to_owned(),
        Response::Committed(committed) => changes(&committed.context.fields),
        Response::Done(context) => changes(&context.fields),
        _ => String::new(),
    };
    Answer { text, is_failure: false }
}

fn statement_answer(reply: &Reply, statement: &Statement) -> Answer {
    match (&reply.error, &reply.returned) {
        (Some(error), _) => Answer { text: error.to_string(), is_failure: true },
        (None, _) if statement.ops.iter().any(is_bookkeeping) => {
            Answer { text: String::new(), is_failure: false }
        }
        (None, Some(returned)) => {
            let text = match (returned.count, returned.first.iter().len()) {
                _ if statement.wire().is_some_and(|request| request.content.is_ending()) => {
                    String::new()
                }
                (1, 0) if statement.ops.iter().any(Op::is_write) => String::new(),
                (1, 0)
                    if sql_of(&statement.ops)
                        .is_some_and(|sql| matches!(sql.columns(), [only] if is_field(*only))) =>
                {
                    "NULL".to_owned()
                }
                (count, 0) => plural(count, "row"),
                (1, _) => returned.first.to_string(),
                (count, _) => format!("{count} rows, first {}", returned.first),
            };
            Answer { text, is_failure: false }
        }
        _ if reply.status == Status::RolledBack && statement.ops.is_empty() => {
            Answer { text: "rolled back".to_owned(), is_failure: true }
        }
        _ if reply.status == Status::Committed && statement.ops.is_empty() => {
            Answer { text: String::new(), is_failure: false }
        }
        _ => match (answer(&reply.response, &statement.context.fields), &statement.ops[..]) {
            (answer, [Op::Require { .. }]) if answer.text.is_empty() => {
                Answer { text: "passed".to_owned(), is_failure: false }
            }
            (answer, _) => answer,
        },
    }
}
