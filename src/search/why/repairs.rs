//! The standard repairs of a `System`, as overrides of its handlers and schemas.
//!
//! ```text
//!   duplicates   an idempotency key · once_per · a fallback only after a refusal
//!   dual writes  an outbox · an effect after the commit · a write before the effect
//!   races        a row lock · a version check · a fencing token · a read from the primary · `sql`
//!   overload     a retry budget with a circuit breaker
//! ```
//!
//! Each repair is proposed wherever its pattern occurs near the failure, and at all such places
//! together. None is trusted: the loader rejects those that do not apply, and runs decide the rest.
//!
//! Limits: a repair adds no table, column or handler, and does not look into a `Program`.

mod handlers;
mod sql;

use self::handlers::{Action, Handler, System};
use super::{Change, CounterfactualKind, FailingRun, Override, relevance::Relevance};
use crate::base::text::source::SyntaxTree;

/// Proposes a repair at one action.
type Recipe = fn(Action<'_>) -> Option<Change>;

/// The repairs of single actions, each with the description of applying it everywhere.
const RECIPES: [(Recipe, &str); 13] = [
    (outbox, "an outbox in place of every direct publish"),
    (fencing_token, "a fencing token in every transaction under a lease"),
    (version_check, "a version check before every copy of a version"),
    (fallback_after_refusal, "every fallback only after a refusal"),
    (read_from_primary, "all reads from the primary"),
    (sql::repeated_condition, "every query's condition repeated in its update"),
    (sql::database_clock, "the database's clock in every statement"),
    (sql::skip_locked, "FOR UPDATE SKIP LOCKED in every query that claims rows"),
    (sql::for_update, "FOR UPDATE in every query that precedes a write"),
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
    let system = System::new(&failing.plan.text, tree, &failing.target.property);
    let mut handlers = system.handlers();
    handlers.retain(|handler| relevance.includes_setting(&handler.service_path));
    let actions = || handlers.iter().flat_map(Handler::actions);
    let mut changes = sql::unique_indexes(&system);
    for key in system.keys() {
        let calls = actions().flat_map(|action| idempotency_keys(&system, action, key)).collect();
        changes
            .extend(alone_and_together(calls, &format!("the idempotency key {key} on every call")));
        changes.extend(handlers.iter().filter_map(|handler| once_per(handler, key)));
    }
    for (recipe, everywhere) in RECIPES {
        changes.extend(alone_and_together(actions().filter_map(recipe).collect(), everywhere));
    }
    // Recording an effect before it happens would avoid its duplicate by risking its loss.
    if system.duplicates_rule().is_none() {
        let moves = actions().filter_map(write_first).collect();
        changes.extend(alone_and_together(moves, "every write before its effects"));
    }
    let mut limits: Vec<Change> = actions().filter_map(limited_retries).collect();
    limits.dedup_by(|one, other| one.sets == other.sets);
    changes.extend(limits);
    changes
}

/// A write of a table that its handler has read, but only outside the transaction of that write.
pub(super) struct SplitAccess {
    pub(super) handler: String,
    pub(super) table: String,
    /// Whether the handler catches a failure of the write.
    pub(super) is_in_try: bool,
}

pub(super) fn split_accesses(failing: &FailingRun<'_>) -> Vec<SplitAccess> {
    let text = &failing.plan.text;
    let Ok(tree) = SyntaxTree::parse(text) else { return Vec::new() };
    let handlers = System::new(text, &tree, &failing.target.property).handlers();
    let accesses = handlers.iter().flat_map(Handler::actions).filter_map(|write| {
        let table = write.written_table()?;
        let is_earlier = |it: &Action<'_>| it.node.span.start < write.node.span.start;
        let reads = || write.handler.actions().filter(is_earlier).filter(|it| it.reads(table));
        let is_protected = write.transaction().is_some()
            && reads().any(|read| read.transaction() == write.transaction());
        reads().next().filter(|_| !is_protected)?;
        let (handler, table) = (write.handler.name.clone(), table.to_owned());
        Some(SplitAccess { handler, table, is_in_try: write.is_in_try() })
    });
    accesses.collect()
}

fn repair(description: String, sets: Vec<Override>) -> Change {
    let description = format!("with {description}");
    Change { description, kind: CounterfactualKind::Setting, sets, series: None }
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
fn idempotency_keys(system: &System<'_>, action: Action<'_>, key: &str) -> Vec<Change> {
    let text = action.handler.text;
    let calls = match (action.name(), action.node.field(text, "steps")) {
        ("Call", _) => vec![(action.path(), action.node, "to")],
        ("Saga", Some(steps)) => {
            let path = |index| format!("{}.steps[{index}]", action.path());
            let steps = steps.items().iter().enumerate();
            steps.map(|(index, step)| (path(index), step, "call")).collect()
        }
        _ => Vec::new(),
    };
    let changes = calls.into_iter().filter_map(|(path, call, callee)| {
        let callee = call.field(text, callee)?.string(text)?;
        let is_open = call.field(text, "idempotency_key").is_none() && system.is_external(callee);
        let set = (format!("{path}.idempotency_key"), format!("\"{key}\""));
        is_open.then(|| repair(format!("the idempotency key {key} on {callee}"), vec![set]))
    });
    changes.collect()
}

fn once_per(handler: &Handler<'_>, key: &str) -> Option<Change> {
    let is_open = handler.node.field(handler.text, "once_per").is_none();
    let set = (format!("{}.once_per", handler.path), format!("\"{key}\""));
    is_open.then(|| repair(format!("{} run once per {key}", handler.name), vec![set]))
}

/// Replaces a direct publish by an outbox row that commits with the nearest write.
fn outbox(action: Action<'_>) -> Option<Change> {
    let (channel, name) = match action.name() {
        "Publish" => (action.argument(0)?, action.argument(1)?),
        "Enqueue" => (action.field("queue")?, action.field("job")?),
        _ => return None,
    };
    let row = format!("Outbox(\"{channel}\", \"{name}\")");
    let mut sets = Vec::new();
    if action.transaction().is_some() {
        sets.push(action.replace(row));
    } else {
        let write = action.earlier().rev().chain(action.later()).find(|it| it.commits())?;
        sets.push(match write.name() {
            "Transaction" => (format!("{}[0][+{}]", write.path(), write.body().len()), row),
            _ => write.replace(format!("Transaction([{}, {row}])", write.source())),
        });
        sets.push(action.remove());
    }
    let handler = action.handler;
    if handler.service.field(handler.text, "outbox").is_none() {
        sets.push((format!("{}.outbox", handler.service_path), "Polling(\"50ms\")".to_owned()));
    }
    Some(repair(format!("an outbox for {name} in {}", handler.name), sets))
}

/// Checks the token in each commit that follows the acquisition of a lease.
fn fencing_token(action: Action<'_>) -> Option<Change> {
    let lease = action.argument(0).filter(|_| action.name() == "Acquire")?;
    let fence = format!("Fence(\"{lease}\")");
    // A fenced read tells the database about the new holder before that holder writes.
    let is_access =
        |it: &Action<'_>| matches!(it.name(), "Transaction" | "Sql") || it.table().is_some();
    let accesses = action.later().filter(is_access);
    let sets = accesses.filter_map(|access| match access.name() {
        "ReadStandby" => None,
        "Transaction" if access.source().contains(&fence) => None,
        "Transaction" => Some((format!("{}[0][+0]", access.path()), fence.clone())),
        _ => Some(access.replace(format!("Transaction([{fence}, {}])", access.source()))),
    });
    let sets: Vec<Override> = sets.collect();
    (!sets.is_empty()).then(|| repair(format!("a fencing token in {}", action.handler.name), sets))
}

/// Lets a write that stores its event's version succeed only if that version is newer.
fn version_check(action: Action<'_>) -> Option<Change> {
    let (table, column) = (action.table()?, action.column_set_to("$version")?);
    let check =
        format!("Require(table: \"{table}\", field: \"{column}\", is: Below(\"$version\"))");
    let description = format!("a check of {table}.{column} in {}", action.handler.name);
    Some(repair(description, vec![action.guard_with(check)]))
}

/// Repeats a saga step until it is answered, since a call that timed out may have taken effect.
fn fallback_after_refusal(action: Action<'_>) -> Option<Change> {
    let text = action.handler.text;
    let mut steps = action.node.field(text, "steps")?.items().iter();
    let index = steps.position(|step| step.field(text, "fallback").is_some())?;
    let set = |field: &str, value: &str| {
        (format!("{}.steps[{index}].{field}", action.path()), value.to_owned())
    };
    let sets = vec![set("pivot", "true"), set("fallback.after", "Refusal")];
    Some(repair(format!("the fallback of {} only after a refusal", action.handler.name), sets))
}

fn read_from_primary(action: Action<'_>) -> Option<Change> {
    let table = action.table().filter(|_| action.name() == "ReadStandby")?;
    let description = format!("{table} read from the primary in {}", action.handler.name);
    Some(repair(description, vec![action.replace(format!("Read(\"{table}\")"))]))
}

/// Locks a row that a handler reads or checks, until it has written that row.
fn row_lock(action: Action<'_>) -> Option<Change> {
    let table = action.table().filter(|_| matches!(action.name(), "Read" | "Require"))?;
    let write = action.later().rfind(|it| it.is_write() && it.table() == Some(table))?;
    let lock = format!("Lock(\"{table}\")");
    let sets = match (action.name(), action.transaction()) {
        ("Read", Some(_)) => vec![action.replace(lock)],
        ("Read", None) => action.wrap_through(write, lock),
        (_, Some(_)) => vec![action.insert_before(lock)],
        (_, None) => action.wrap_through(write, format!("{lock}, {}", action.source())),
    };
    Some(repair(format!("a row lock on {table} in {}", action.handler.name), sets))
}

/// Moves an effect out of its transaction, so that it happens only if and after that commits.
fn after_commit(action: Action<'_>) -> Option<Change> {
    let (list, index) = action.transaction().filter(|_| action.is_effect())?;
    let insertion = (format!("{list}[+{}]", index + 1), action.source().to_owned());
    let description = format!("{} after the commit in {}", action.name(), action.handler.name);
    Some(repair(description, vec![action.remove(), insertion]))
}

/// Moves a write before an effect, whose consequences may look for that write.
fn write_first(action: Action<'_>) -> Option<Change> {
    let is_exposed = action.is_effect() && action.transaction().is_none();
    let write = action.later().find(|it| it.commits()).filter(|_| is_exposed)?;
    let sets = vec![write.remove(), action.insert_before(write.source().to_owned())];
    Some(repair(format!("the write before {} in {}", action.name(), action.handler.name), sets))
}

/// Repeats a transaction that a deadlock or a serialization failure aborts.
fn retried_transaction(action: Action<'_>) -> Option<Change> {
    if action.name() != "Transaction" || action.is_in_try() {
        return None;
    }
    let retried =
        format!("Try(attempts: 3, do: [{}], on_failure: [Fail(\"aborted\")])", action.source());
    let description = format!("up to three attempts of the transaction in {}", action.handler.name);
    Some(repair(description, vec![action.replace(retried)]))
}

fn limited_retries(action: Action<'_>) -> Option<Change> {
    let Handler { service_path, service_name, .. } = action.handler;
    let limits = [
        ("budget", "Limited(per_hundred_calls: 10, reserve: 3)"),
        ("breaker", "On(failures: 3, window: \"1s\", open_for: \"1s\", probes: 1)"),
    ];
    let sets =
        limits.map(|(name, value)| (format!("{service_path}.calls.{name}"), value.to_owned()));
    let description = format!("a retry budget and a circuit breaker in {service_name}");
    (action.name() == "Call").then(|| repair(description, sets.into()))
}
