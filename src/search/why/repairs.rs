//! The standard repairs of a `System`, as overrides of its handlers and schemas.
//!
//! ```text
//!   duplicates   an idempotency key · once_per · a fallback only after a refusal
//!   dual writes  an outbox · an effect after the commit · a write before the effect
//!   races        a row lock · a conditional update · a version check · a fencing token
//!                a read from the primary · `sql`
//!   overload     a retry budget with a circuit breaker
//! ```
//!
//! Each repair is proposed wherever its pattern occurs near the failure, and at all such places
//! together. None is trusted: the loader rejects those that do not apply, and runs decide the rest.
//!
//! Limits: a repair adds no table, column or handler, and does not look into a `Program`.

mod conditional_update;
mod faults;
mod goal;
mod handlers;
mod sql;

use self::{
    goal::Goal,
    handlers::{Action, actions_of, service_path},
};
use super::{Caveat, Change, CounterfactualKind, FailingRun, Override, relevance::Relevance};
use crate::{
    base::{order::Order as _, symbol::Symbol, text::source::SyntaxTree},
    vocabulary::blueprint::actions::{ActionKind, Callee, Handler, RowAccess},
};

/// Proposes a repair at one action.
type Recipe = fn(Action<'_>) -> Option<Change>;

/// The repairs of single actions, each with the description of applying it everywhere.
const RECIPES: [(Recipe, &str); 16] = [
    (outbox, "an outbox in place of every direct publish"),
    (fencing_token, "a fencing token in every transaction under a lease"),
    (version_check, "a version check before every copy of a version"),
    (fallback_after_refusal, "every fallback only after a refusal"),
    (read_from_primary, "all reads from the primary"),
    (sql::repeated_condition, "every query's condition repeated in its update"),
    (sql::database_clock, "the database's clock in every statement"),
    (sql::skip_locked, "FOR UPDATE SKIP LOCKED in every query that claims rows"),
    (conditional_update::across_transactions, "every check repeated in its later update"),
    (sql::for_update, "FOR UPDATE in every query that precedes a write"),
    (conditional_update::within_transaction, "every check repeated in its transaction's update"),
    (sql::handled_conflict, "ON CONFLICT DO NOTHING in every insert after a check"),
    (sql::ordered_locks, "rows locked in key order in every transaction"),
    (row_lock, "a row lock on every read that precedes a write"),
    (after_commit, "every effect after its transaction"),
    (retried_transaction, "up to three attempts of every transaction"),
];

/// Returns the repairs that may apply to a failure, the most specific first.
pub(super) fn repairs(
    failing: &FailingRun<'_>,
    tree: &SyntaxTree,
    relevance: &Relevance,
) -> Vec<Change> {
    let Some(system) = failing.plan.catalog.blueprint() else { return Vec::new() };
    let text = &failing.plan.text;
    let goal = Goal::new(text, tree, &failing.target.property);
    let is_relevant = |handler: &&Handler| relevance.includes_setting(&service_path(handler));
    let mut handlers: Vec<&Handler> = system.code.handlers.iter().filter(is_relevant).collect();
    handlers.order_by_key(|handler| !relevance.handlers.contains(&handler.name));
    let actions = || handlers.iter().flat_map(|handler| actions_of(handler, &system.code, text));
    let mut changes = sql::unique_indexes(&goal, system, text);
    for key in goal.keys(system) {
        let calls = actions().flat_map(|action| idempotency_keys(action, key)).collect();
        changes
            .extend(alone_and_together(calls, &format!("the idempotency key {key} on every call")));
        changes.extend(handlers.iter().filter_map(|handler| once_per(handler, key)));
    }
    for (recipe, everywhere) in RECIPES {
        changes.extend(alone_and_together(actions().filter_map(recipe).collect(), everywhere));
    }
    // Recording an effect before it happens would avoid its duplicate by risking its loss.
    if goal.duplicates_rule().is_none() {
        let moves = actions().filter_map(write_first).collect();
        changes.extend(alone_and_together(moves, "every write before its effects"));
    }
    let mut limits: Vec<Change> = actions().filter_map(limited_retries).collect();
    limits.dedup_by(|one, other| one.sets == other.sets);
    changes.extend(limits);
    // A change that leaves the slice's handlers alone can at best disturb the timing.
    let outside: Vec<_> =
        handlers.iter().filter(|handler| !relevance.handlers.contains(&handler.name)).collect();
    changes.order_by_key(|change| {
        change
            .sets
            .iter()
            .all(|(path, _)| outside.iter().any(|handler| path.starts_with(&handler.path)))
    });

    let rules = &failing.plan.scenario.faults;
    changes
        .into_iter()
        .map(|change| faults::follow_steps(failing, &system.code, rules, change))
        .collect()
}

/// A write of a table that its handler has read, but only outside the transaction of that write.
pub(super) struct SplitAccess {
    pub(super) handler: Symbol,
    pub(super) table: Symbol,
    /// Whether the handler catches a failure of the write.
    pub(super) is_in_try: bool,
}

pub(super) fn split_accesses(failing: &FailingRun<'_>) -> Vec<SplitAccess> {
    let Some(system) = failing.plan.catalog.blueprint() else { return Vec::new() };
    let code = &system.code;
    let text = &failing.plan.text;
    let actions = code.handlers.iter().flat_map(|handler| actions_of(handler, code, text));
    actions.filter_map(split_access).collect()
}

fn split_access(write: Action<'_>) -> Option<SplitAccess> {
    let table = *write.writes.first()?;
    let earlier = write.all().filter(|other| other.span.start < write.span.start);
    let reads: Vec<Action<'_>> =
        earlier.filter(|other| other.reads.contains(&table) && !other.is_write()).collect();
    if reads.is_empty() || reads.iter().any(|read| read.shares_transaction_with(write)) {
        return None;
    }
    Some(SplitAccess { handler: write.handler().name, table, is_in_try: write.is_in_try() })
}

fn repair(description: String, sets: Vec<Override>) -> Change {
    let change = Change::of(CounterfactualKind::Setting, format!("with {description}"), sets);
    Change { is_repair: true, ..change }
}

/// Adds the combination of all changes, if there are several.
fn alone_and_together(mut changes: Vec<Change>, description: &str) -> Vec<Change> {
    if changes.len() > 1 {
        // Editing from the last action to the first keeps the indexes in the paths valid.
        let sets = changes.iter().rev().flat_map(|change| change.sets.clone()).collect();
        changes.push(repair(description.to_owned(), sets));
    }
    changes
}

/// Gives a key to a call of an external API, or to each such step of a saga.
fn idempotency_keys(action: Action<'_>, key: &str) -> Vec<Change> {
    let calls: Vec<(String, &Callee)> = match &action.kind {
        ActionKind::Call(callee) => vec![(action.path(), callee)],
        ActionKind::Saga(steps) => {
            let path = |index| format!("{}.steps[{index}]", action.path());
            steps.iter().enumerate().map(|(index, step)| (path(index), step)).collect()
        }
        _ => Vec::new(),
    };
    let open =
        calls.into_iter().filter(|(_, callee)| callee.is_external && !callee.has_idempotency_key);
    let changes = open.map(|(path, callee)| {
        let set = (format!("{path}.idempotency_key"), format!("\"{key}\""));
        repair(format!("the idempotency key {key} on {}", callee.operation), vec![set])
    });
    changes.collect()
}

fn once_per(handler: &Handler, key: &str) -> Option<Change> {
    let set = (format!("{}.once_per", handler.path), format!("\"{key}\""));
    let caveat = Some(Caveat::Changes(format!(
        "a later input with the same {key} gets the first one's result, and does not run"
    )));
    let change = repair(format!("{} run once per {key}", handler.name), vec![set]);
    handler.once_per.is_none().then_some(Change { caveat, ..change })
}

/// Replaces a direct publish by an outbox row that commits with the nearest write.
fn outbox(action: Action<'_>) -> Option<Change> {
    let ActionKind::Send { channel, name } = action.kind else { return None };
    let row = format!("Outbox(\"{channel}\", \"{name}\")");
    let mut sets = Vec::new();
    if action.transaction().is_some() {
        sets.push(action.replace(row));
    } else {
        let write = action.earlier().rev().chain(action.later()).find(|other| other.commits())?;
        sets.push(match write.is_transaction() {
            true => write.body().last()?.insert_after(row),
            false => write.replace(format!("Transaction([{}, {row}])", write.source())),
        });
        sets.push(action.remove());
    }
    let handler = action.handler();
    if !handler.has_outbox {
        sets.push((format!("{}.outbox", service_path(handler)), "Polling(\"50ms\")".to_owned()));
    }
    Some(repair(format!("an outbox for {name} in {}", handler.name), sets))
}

/// Checks the token in each commit that follows the acquisition of a lease.
fn fencing_token(action: Action<'_>) -> Option<Change> {
    let ActionKind::Acquire(lease) = action.kind else { return None };
    let fence = format!("Fence(\"{lease}\")");
    let is_fence = |inner: Action<'_>| matches!(inner.kind, ActionKind::Fence(own) if own == lease);
    // A fenced read tells the database about the new holder before that holder writes.
    let sets = action.later().filter_map(|access| match access.kind {
        ActionKind::Row { access: RowAccess::StandbyRead, .. } => None,
        ActionKind::Transaction if access.within().any(is_fence) => None,
        ActionKind::Transaction => Some((format!("{}[0][+0]", access.path()), fence.clone())),
        ActionKind::Row { .. } | ActionKind::Sql => {
            Some(access.replace(format!("Transaction([{fence}, {}])", access.source())))
        }
        _ => None,
    });
    let sets: Vec<Override> = sets.collect();
    (!sets.is_empty())
        .then(|| repair(format!("a fencing token in {}", action.handler().name), sets))
}

/// Lets a write that stores its event's version succeed only if that version is newer.
fn version_check(action: Action<'_>) -> Option<Change> {
    let ActionKind::Row { table, access: RowAccess::Write(Some(column)) } = action.kind else {
        return None;
    };
    let check =
        format!("Require(table: \"{table}\", field: \"{column}\", is: Below(\"$version\"))");
    let description = format!("a check of {table}.{column} in {}", action.handler().name);
    Some(repair(description, vec![action.guard_with(check)]))
}

/// Repeats a saga step until it is answered, since a call that timed out may have taken effect.
fn fallback_after_refusal(action: Action<'_>) -> Option<Change> {
    let ActionKind::Saga(steps) = &action.kind else { return None };
    let index = steps.iter().position(|step| step.has_fallback)?;
    let set = |field: &str, value: &str| {
        (format!("{}.steps[{index}].{field}", action.path()), value.to_owned())
    };
    let sets = vec![set("pivot", "true"), set("fallback.after", "Refusal")];
    Some(repair(format!("the fallback of {} only after a refusal", action.handler().name), sets))
}

fn read_from_primary(action: Action<'_>) -> Option<Change> {
    if matches!(action.kind, ActionKind::OnStandby) {
        let body: Vec<_> = action.body().map(Action::source).collect();
        let unwrapped = match body[..] {
            [only] => only.to_owned(),
            _ => format!("If(when: \"true\", then: [{}])", body.join(", ")),
        };
        let description = format!("a read from the primary in {}", action.handler().name);
        return Some(repair(description, vec![action.replace(unwrapped)]));
    }
    let ActionKind::Row { table, access: RowAccess::StandbyRead } = action.kind else {
        return None;
    };
    let description = format!("{table} read from the primary in {}", action.handler().name);
    Some(repair(description, vec![action.replace(format!("Read(\"{table}\")"))]))
}

/// Locks a row that a handler reads or checks, until it has written that row.
fn row_lock(action: Action<'_>) -> Option<Change> {
    let ActionKind::Row { table, access: access @ (RowAccess::Read | RowAccess::Check) } =
        action.kind
    else {
        return None;
    };
    let write = action.later().rfind(|next| next.is_write() && next.table() == Some(table))?;
    let lock = format!("Lock(\"{table}\")");
    let sets = match (access, action.transaction()) {
        (RowAccess::Read, Some(_)) => vec![action.replace(lock)],
        (RowAccess::Read, None) => action.wrap_through(write, lock),
        (_, Some(_)) => vec![action.insert_before(lock)],
        (_, None) => action.wrap_through(write, format!("{lock}, {}", action.source())),
    };
    Some(repair(format!("a row lock on {table} in {}", action.handler().name), sets))
}

/// Moves an effect out of its transaction, so that it happens only if and after that commits.
fn after_commit(action: Action<'_>) -> Option<Change> {
    let transaction = action.transaction().filter(|_| action.is_effect())?;
    let description = format!("{} after the commit in {}", action.name, action.handler().name);
    Some(repair(
        description,
        vec![action.remove(), transaction.insert_after(action.source().to_owned())],
    ))
}

/// Moves a write before an effect, whose consequences may look for that write.
fn write_first(action: Action<'_>) -> Option<Change> {
    let is_exposed = action.is_effect() && action.transaction().is_none();
    let write = action.later().find(|next| next.commits()).filter(|_| is_exposed)?;
    let sets = vec![write.remove(), action.insert_before(write.source().to_owned())];
    Some(repair(format!("the write before {} in {}", action.name, action.handler().name), sets))
}

/// Repeats a transaction that a deadlock or a serialization failure aborts.
fn retried_transaction(action: Action<'_>) -> Option<Change> {
    if !action.is_transaction() || action.is_in_try() {
        return None;
    }
    // The last abort keeps its reason and its SQLSTATE, so a rule about either still sees it.
    let retried = format!("Try(attempts: 3, do: [{}], rethrow: true)", action.source());
    let description =
        format!("up to three attempts of the transaction in {}", action.handler().name);
    Some(Change { is_tuning: true, ..repair(description, vec![action.replace(retried)]) })
}

fn limited_retries(action: Action<'_>) -> Option<Change> {
    let handler = action.handler();
    let limits = [
        ("budget", "Limited(per_hundred_calls: 10, reserve: 3)"),
        ("breaker", "On(failures: 3, window: \"1s\", open_for: \"1s\", probes: 1)"),
    ];
    let sets = limits
        .map(|(name, value)| (format!("{}.calls.{name}", service_path(handler)), value.to_owned()));
    let description = format!("a retry budget and a circuit breaker in {}", handler.service);
    matches!(action.kind, ActionKind::Call(_)).then(|| repair(description, sets.into()))
}
