//! The repair of a check and a later write: the write checks again, under its row's lock.
//!
//! ```text
//!   SELECT used …; If($used >= 4, Refuse); UPDATE … SET used = $used + 1 WHERE id = 1
//!     ──▶ UPDATE … SET used = used + 1 WHERE id = 1 AND NOT coalesce(used >= 4, false);
//!         If($rows = 0, Refuse)
//! ```

use super::{
    super::{Caveat, Change},
    handlers::Action,
    repair,
    sql::{plain_query, set_statement, update_of},
};
use crate::{
    base::symbol::Symbol,
    vocabulary::blueprint::{
        actions::{ActionKind, ListRole},
        sql_text::{Clauses, Edit, Verb},
    },
};

/// The reason of a request that loses the race, if its check has no refusal of its own.
const CHANGED: &str = "Refuse(\"changed\")";

/// For a query that no transaction keeps together with its update, even if it takes a lock.
pub(super) fn across_transactions(read: Action<'_>) -> Option<Change> {
    conditional_update(read, false)
}

pub(super) fn within_transaction(read: Action<'_>) -> Option<Change> {
    plain_query(read).and_then(|_| conditional_update(read, true))
}

fn conditional_update(read: Action<'_>, shares_transaction: bool) -> Option<Change> {
    let is_query = matches!(read.kind, ActionKind::Sql) && !read.is_write();
    let query = read.sql().filter(|_| is_query)?;
    let table = query.clauses.table.as_ref()?;
    let later = read.all().filter(|other| read.span.start < other.span.start);
    let updates = later.filter_map(|other| Some((other, update_of(other, table)?)));
    let (write, update) = updates.min_by_key(|(other, _)| other.span.start)?;
    let check = between(read, write).find(|other| checks_result(*other, read))?;
    let own = update.clauses.condition.as_ref().filter(|own| !own.is_disjunction)?;
    if read.shares_transaction_with(write) != shares_transaction
        || check.fields_read.contains(&"rows".into())
        || between(read, write)
            .any(|other| check.span.end <= other.span.start && outlasts_refusal(other, write))
    {
        return None;
    }

    let column = |field: &Symbol| {
        let alias = query.clauses.aliases.iter().find(|(name, _)| name == field);
        let is_checked = read.fields_written.contains(field) && check.fields_read.contains(field);
        is_checked.then(|| alias.map_or(field.to_string(), |(_, sql)| sql.clone()))
    };
    let (must_hold, refusal) = guard(check, write)?;
    let condition = with_columns(check.condition.as_ref()?, &column)?;
    let condition = if must_hold {
        format!(" AND ({condition})")
    } else {
        format!(" AND NOT coalesce({condition}, false)")
    };

    let is_compared = |field: &Symbol| {
        Clauses::parse(&format!("SELECT {}", own.sql()))
            .is_ok_and(|terms| terms.parameters.iter().any(|(name, _)| name == field))
    };
    let assigned = update
        .clauses
        .parameters
        .iter()
        .filter(|(field, range)| range.end <= own.end && !is_compared(field));
    let mut edits: Vec<Edit> =
        assigned.filter_map(|(field, range)| Some((range.clone(), column(field)?))).collect();
    edits.push((own.end..own.end, condition));

    let sets = vec![
        set_statement(write, update.edited(read.text, &edits)),
        write.insert_after(format!("If(when: \"$rows = 0\", then: [{refusal}])")),
    ];
    let verb = if update.clauses.verb == Some(Verb::Update) { "UPDATE" } else { "DELETE" };
    let change =
        repair(format!("a conditional {verb} of {} in {}", table.name, read.handler().name), sets);
    let caveat = (refusal == CHANGED)
        .then(|| Caveat::Changes("a request that loses the race is now refused".to_owned()));
    Some(Change { caveat, ..change })
}

fn between<'a>(first: Action<'a>, last: Action<'a>) -> impl Iterator<Item = Action<'a>> {
    first
        .all()
        .filter(move |it| first.span.start < it.span.start && it.span.start < last.span.start)
}

fn checks_result(check: Action<'_>, read: Action<'_>) -> bool {
    check.condition.is_some()
        && check.fields_read.iter().any(|field| read.fields_written.contains(field))
}

/// A refusal after the update must undo whatever follows the check.
fn outlasts_refusal(action: Action<'_>, update: Action<'_>) -> bool {
    action.is_effect() || action.is_write() && !action.shares_transaction_with(update)
}

/// Returns whether a write runs if its check is true, and the actions that end the handler otherwise.
fn guard(check: Action<'_>, write: Action<'_>) -> Option<(bool, String)> {
    let exits =
        |role| check.branch(role).last().is_some_and(|last| matches!(last.kind, ActionKind::Exit));
    let contains = |role| {
        check
            .branch(role)
            .any(|outer| outer.span.start <= write.span.start && write.span.end <= outer.span.end)
    };
    let must_hold = match (contains(ListRole::Then), contains(ListRole::Else)) {
        (false, false) if exits(ListRole::Then) => false,
        (false, false) => exits(ListRole::Else).then_some(true)?,
        (is_then, _) => is_then,
    };
    let other = if must_hold { ListRole::Else } else { ListRole::Then };
    let actions: Vec<&str> = check.branch(other).map(Action::source).collect();
    Some((must_hold, if exits(other) { actions.join(", ") } else { CHANGED.to_owned() }))
}

/// Replaces the fields of a condition by the columns that they were read from.
fn with_columns(condition: &str, column: &dyn Fn(&Symbol) -> Option<String>) -> Option<String> {
    const PREFIX: &str = "SELECT ";
    let mut sql = format!("{PREFIX}{condition}");
    for (field, range) in Clauses::parse(&sql).ok()?.parameters.into_iter().rev() {
        if let Some(column) = column(&field) {
            sql.replace_range(range, &column);
        }
    }
    Some(sql.split_off(PREFIX.len()))
}
