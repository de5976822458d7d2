//! The standard repairs of SQL statements and schemas.
//!
//! ```text
//!   SELECT … FROM t WHERE c; UPDATE t …  ──▶ FOR UPDATE · SKIP LOCKED · UPDATE t … AND c
//!   UPDATE t WHERE k = $a; … k = $b      ──▶ first lock both rows, in the order of k
//!   a rule that forbids duplicates       ──▶ CREATE UNIQUE INDEX
//!   SELECT … FROM t; INSERT INTO t …     ──▶ that index · ON CONFLICT DO NOTHING
//!   Let({"clock": "now()"})              ──▶ now() in the statement
//! ```
//!
//! A repair inserts text at a clause's position, so it applies to every spelling of a statement and
//! changes nothing else in it.

use super::{
    super::{Caveat, Change, Override},
    goal::Goal,
    handlers::{Action, actions_of},
    repair,
};
use crate::{
    base::symbol::Symbol,
    vocabulary::blueprint::{
        Blueprint,
        actions::ActionKind,
        events::EventKind,
        sql_text::{Edit, SqlText, TableName, Verb, WhereClause, quoted, with_statement},
    },
};

/// Returns the override that gives an action another literal as its statement.
pub(super) fn set_statement(action: Action<'_>, literal: String) -> Override {
    let field = if matches!(action.kind, ActionKind::ForEach) { ".rows" } else { "[0]" };
    (format!("{}{field}", action.path()), literal)
}

/// Returns the query of an action and its only table, if it takes no lock.
pub(super) fn plain_query(action: Action<'_>) -> Option<(&SqlText, &TableName)> {
    let query = action.sql().filter(|query| query.clauses.is_plain_query)?;
    Some((query, query.clauses.table.as_ref()?))
}

/// Returns the statement of an action, if it changes existing rows of this table.
pub(super) fn update_of<'a>(action: Action<'a>, table: &TableName) -> Option<&'a SqlText> {
    action.sql().filter(|SqlText { clauses, .. }| {
        matches!(clauses.verb, Some(Verb::Update | Verb::Delete))
            && clauses.table.as_ref() == Some(table)
    })
}

fn key_of(statement: &SqlText) -> Option<&(String, String)> {
    statement.clauses.condition.as_ref()?.key.as_ref()
}

/// Adds a locking clause to a query, and a transaction that holds the lock until the last write.
fn locked(action: Action<'_>, clause: &str) -> Option<Change> {
    let (query, table) = plain_query(action)?;
    let writes = |other: &Action<'_>| other.is_write() || other.within().any(Action::is_write);
    let last = [action].into_iter().chain(action.later()).rfind(writes)?;
    let literal = query.with_insertion(action.text, query.clauses.end, format!(" {clause}"));
    let sets = match action.transaction() {
        Some(_) => vec![set_statement(action, literal)],
        None => {
            let before = action.span.start..query.literal.start;
            let after = query.literal.end..action.span.end;
            action
                .wrap_through(last, [&action.text[before], &literal, &action.text[after]].concat())
        }
    };
    Some(repair(format!("{clause} on {} in {}", table.name, action.handler().name), sets))
}

pub(super) fn for_update(action: Action<'_>) -> Option<Change> {
    locked(action, "FOR UPDATE")
}

/// Applies only to a query that picks work. Skipping a row that was asked for would change the answer.
pub(super) fn skip_locked(action: Action<'_>) -> Option<Change> {
    let picks_work = matches!(action.kind, ActionKind::ForEach) || action.sql()?.clauses.has_limit;
    locked(action, "FOR UPDATE SKIP LOCKED").filter(|_| picks_work && !action.is_by_key)
}

/// Locks the rows that a transaction updates by key before its first update, in a fixed order.
pub(super) fn ordered_locks(action: Action<'_>) -> Option<Change> {
    let first = action.sql().filter(|first| first.clauses.verb == Some(Verb::Update))?;
    let table = first.clauses.table.as_ref()?;
    let (key, value) = key_of(first)?;
    let keys = action.later().filter_map(|next| key_of(update_of(next, table)?));
    let others =
        keys.filter(|(column, other)| column == key && other != value).map(|(_, other)| &**other);
    let values: Vec<&str> = [&**value].into_iter().chain(others).collect();
    let is_first = action.earlier().all(|previous| update_of(previous, table).is_none());
    if values.len() < 2 || !is_first || action.transaction().is_none() {
        return None;
    }
    let values = values.join(", ");
    let TableName { name, sql } = table;
    let query =
        format!("SELECT {key} FROM {sql} WHERE {key} IN ({values}) ORDER BY {key} FOR UPDATE");
    let description =
        format!("the rows of {name} locked in key order in {}", action.handler().name);
    Some(repair(description, vec![action.insert_before(format!("Sql({})", quoted(&query)))]))
}

/// Lets an update check again the condition by which an earlier query selected its row.
pub(super) fn repeated_condition(action: Action<'_>) -> Option<Change> {
    let (query, table) = plain_query(action)?;
    let (write, update) =
        action.following().find_map(|next| Some((next, update_of(next, table)?)))?;
    let condition = query.clauses.condition.as_ref()?;
    let own = update.clauses.condition.as_ref()?;
    let is_repeated = condition.terms.iter().all(|term| own.terms.contains(term));
    if condition.is_disjunction || own.is_disjunction || is_repeated {
        return None;
    }
    let sql = condition.sql_for(&update.clauses.label)?;
    let literal = update.with_insertion(action.text, own.end, format!(" AND {sql}"));
    let description =
        format!("the query's condition repeated in the update of {}", action.handler().name);
    Some(repair(description, vec![set_statement(write, literal)]))
}

/// Replaces the fields that hold a service's own time by their expressions, in later statements.
pub(super) fn database_clock(action: Action<'_>) -> Option<Change> {
    let ActionKind::Let { times } = &action.kind else { return None };
    let expression_of = |field: &Symbol| {
        let (_, sql) = times.iter().find(|(name, _)| name == field)?;
        Some(if sql.contains(' ') { format!("({sql})") } else { sql.clone() })
    };
    let mut sets = Vec::new();
    let mut is_still_needed = times.len() < action.fields_written.len();
    for user in action
        .following()
        .filter(|next| next.fields_read.iter().any(|field| expression_of(field).is_some()))
    {
        let Some(statement) = user.sql() else {
            is_still_needed = true;
            continue;
        };
        let uses = statement.clauses.parameters.iter();
        let edits: Vec<Edit> = uses
            .filter_map(|(field, range)| Some((range.clone(), expression_of(field)?)))
            .collect();
        // The parameters of a statement that only a server can parse are not known.
        is_still_needed |= edits.is_empty();
        let edited = (!edits.is_empty()).then(|| statement.edited(action.text, &edits));
        sets.extend(edited.map(|literal| set_statement(user, literal)));
    }
    sets.first()?;
    if !is_still_needed {
        sets.push(action.remove());
    }
    Some(repair(format!("the database's clock in {}", action.handler().name), sets))
}

/// Returns the unique indexes that would enforce the violated rule, or a check before an insert.
pub(super) fn unique_indexes(goal: &Goal<'_>, system: &Blueprint, text: &str) -> Vec<Change> {
    let rule = goal
        .query()
        .map(|query| query.clauses)
        .filter(|rule| rule.has_having && !rule.group_by.is_empty());
    let of_rule = rule.iter().filter_map(|rule| {
        Some((rule.table.as_ref()?, &rule.group_by[..], rule.condition.as_ref()))
    });
    let index = |(table, columns, condition)| unique_index(table, columns, condition, system, text);
    let mut changes: Vec<Change> = of_rule.filter_map(index).collect();

    let actions =
        system.code.handlers.iter().flat_map(|handler| actions_of(handler, &system.code, text));
    for check in actions {
        let Some((query, table)) = plain_query(check) else { continue };
        let Some(condition) = &query.clauses.condition else { continue };
        let columns = match &condition.key {
            Some((column, _)) => std::slice::from_ref(column),
            None => &condition.fixed_columns,
        };
        if columns.is_empty() || checked_insert(check).is_none() {
            continue;
        }
        let Some(index) = unique_index(table, columns, None, system, text) else { continue };
        // With the index alone, the loser of the race gets an error that no serial run has.
        let handled = handled_conflict(check).and_then(|handling| index.and(&handling));
        changes.push(index);
        changes.extend(handled);
    }
    changes
}

/// Returns the first insert into the table that a query has checked.
fn checked_insert(check: Action<'_>) -> Option<Action<'_>> {
    let (_, table) = plain_query(check)?;
    check.following().find(|next| {
        next.sql().is_some_and(|SqlText { clauses, .. }| {
            clauses.verb == Some(Verb::Insert) && clauses.table.as_ref() == Some(table)
        })
    })
}

/// Lets an insert that meets a duplicate end as if its check had found the row: with the check's
/// refusal, or by doing nothing.
pub(super) fn handled_conflict(check: Action<'_>) -> Option<Change> {
    let insert = checked_insert(check)?;
    let branch = check.later().next().filter(|next| matches!(next.kind, ActionKind::If))?;
    let refusal = branch.body().find(|inner| {
        matches!(inner.kind, ActionKind::Exit) && inner.exit == Some(EventKind::Refused)
    });
    let only_inserts = branch.within().all(|inner| inner.span == insert.span);
    if refusal.is_none() && !only_inserts {
        return None;
    }

    let statement = insert.sql()?;
    let clause = "ON CONFLICT DO NOTHING";
    let literal = statement.with_insertion(check.text, statement.clauses.end, format!(" {clause}"));
    let mut sets = vec![set_statement(insert, literal)];
    sets.extend(refusal.map(|refusal| {
        insert.insert_after(format!("If(when: \"$rows = 0\", then: [{}])", refusal.source()))
    }));
    Some(repair(format!("{clause} in {}", check.handler().name), sets))
}

fn unique_index(
    table: &TableName,
    columns: &[String],
    condition: Option<&WhereClause>,
    system: &Blueprint,
    text: &str,
) -> Option<Change> {
    let database = system.tables.iter().find(|database| {
        database
            .schema
            .iter()
            .flat_map(|schema| schema.tables())
            .any(|own| own.path == table.name.as_str())
    })?;
    let name = format!("{}_{}_unique", table.name, columns.join("_"));
    let name = name.replace(|letter: char| !letter.is_alphanumeric() && letter != '_', "");
    let condition = condition.map(|own| format!(" WHERE {}", own.sql())).unwrap_or_default();
    let subject = format!("{} ({}){condition}", table.sql, columns.join(", "));
    let index = format!("CREATE UNIQUE INDEX {name} ON {subject};");
    let schema = match database.schema_literal {
        Some(literal) => with_statement(text, literal, &index)?,
        None => quoted(&index),
    };
    let path = format!("protocol.databases.{}.schema", database.database);
    let caveat = Some(Caveat::Changes(format!(
        "it forbids a second row of {} with the same {}",
        table.name,
        columns.join(" and ")
    )));
    Some(Change { caveat, ..repair(format!("a unique index on {subject}"), vec![(path, schema)]) })
}
