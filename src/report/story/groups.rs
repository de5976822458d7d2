//! The size of the group of rows that violates a rule, such as one with `count` or `sum`.
//!
//! ```text
//!   cited rows ──their common values──▶ all such rows ──▶ ", leaving 3 written rows with seat 7"
//! ```
//!
//! A story follows only the last cited rows, and a witness cites only a few. The size extends the
//! step of the last one, so it needs no step of its own.
//!
//! Limits: it counts the rows that the run wrote, without the query's other conditions.

use super::and_list;
use crate::{
    base::symbol::Symbol,
    checkers::{Citation, Witness},
    report::{
        causality::system::{
            SystemGraph,
            activity::{Activity, Field, value_of},
            citations::anchor,
        },
        text::sanitize,
    },
    vocabulary::blueprint::events::EventKind,
};
use std::collections::BTreeSet;

/// The values of a larger group are not listed.
const LISTED_MAX: usize = 6;

/// Returns the size for the `nth` followed citation, if it is the last of a table that has more cited
/// rows than the story follows.
pub(super) fn size(graph: &SystemGraph<'_>, witness: &Witness, nth: usize) -> Option<String> {
    let activity = graph.activity;
    let table_of = |row: usize| activity.version(row).store;
    let row_of = |citation: &Citation| {
        let row = anchor(activity, citation)?.index?;
        let event = &activity.events[row];
        let is_read = graph.names.contains(&event.version.as_ref()?.store);
        (is_read && matches!(event.kind, EventKind::Inserted | EventKind::Updated)).then_some(row)
    };
    let cited: Vec<usize> = witness.citations.iter().filter_map(row_of).collect();
    // A race on a cited table explains the violation without the sizes of the others.
    let raced = graph.cause.race.map(|(_, version)| table_of(version));
    let raced = raced.filter(|table| cited.iter().any(|row| table_of(*row) == *table));

    let last = row_of(graph.citations[nth].citation)?;
    let is_own = |row: &usize| table_of(*row) == table_of(last);
    let mut later = graph.citations[nth + 1..].iter().filter_map(|it| row_of(it.citation));
    let own: Vec<usize> = cited.iter().copied().filter(is_own).collect();
    let is_wanted = own.iter().any(|row| !graph.cited.contains(row))
        && raced.is_none_or(|raced| raced == table_of(last))
        && !later.any(|row| is_own(&row));
    is_wanted.then(|| describe(graph, last, &own))?
}

/// Describes the rows that have the common values of the `cited` ones after the commit of `last`.
fn describe(graph: &SystemGraph<'_>, last: usize, cited: &[usize]) -> Option<String> {
    let activity = graph.activity;
    let version = graph.activity.version(last);
    let value = |row: usize, name: Symbol| value_of(&activity.version(row).after, name);
    let has = |row: usize, field: &Field| value(row, field.0) == Some(&field.1);
    let named = version.after.iter().filter(|field| graph.names.contains(&field.0));
    let (common, others): (Vec<&Field>, Vec<&Field>) =
        named.partition(|field| cited.iter().all(|row| has(*row, field)));
    let mut rows = written_rows(activity, last);
    rows.retain(|row| common.iter().all(|field| has(*row, field)));
    // A failover or a restore may have discarded the commits of other terms.
    let term = |row: usize| activity.version(row).commit.as_ref().map(|commit| commit.term);
    let count_max = rows.len();
    rows.retain(|row| term(*row) == term(last));
    if rows.len() < 2 {
        return None;
    }
    let bound = if rows.len() < count_max { "at least " } else { "" };
    let mut text = format!(", leaving {bound}{} written rows", rows.len());
    if !common.is_empty() {
        let common: Vec<String> =
            common.iter().map(|field| format!("{} {}", field.0, field.1)).collect();
        text = format!("{text} with {}", and_list(&common));
    }
    let list = |name: Symbol| {
        let values = rows.iter().map(|row| value(*row, name).map(ToString::to_string));
        Some(format!("{name} {}", values.collect::<Option<Vec<String>>>()?.join(", ")))
    };
    let listed = others.iter().map(|field| field.0).filter(|name| !version.key.contains(name));
    let lists: Vec<String> = listed.filter(|_| rows.len() <= LISTED_MAX).filter_map(list).collect();
    if !lists.is_empty() {
        text = format!("{text} ({})", lists.join("; "));
    }
    Some(sanitize(&text))
}

/// Returns the latest version of each row of a table after the commit of `last`, except deletions.
fn written_rows(activity: &Activity<'_>, last: usize) -> Vec<usize> {
    let all = activity.stores.get(&activity.version(last).store).into_iter().flatten().copied();
    let is_earlier =
        |row: &usize| *row <= last || activity.events[*row].id == activity.events[last].id;
    let mut rows: Vec<usize> = all.filter(is_earlier).collect();
    let mut replaced = BTreeSet::<usize>::new();
    replaced.extend(rows.iter().filter_map(|row| activity.version(*row).previous));
    rows.retain(|row| !replaced.contains(row) && activity.events[*row].kind != EventKind::Deleted);
    rows
}
