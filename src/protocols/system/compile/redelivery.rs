//! Decides whether a handler that runs again after a crash reaches a send that follows its writes.
//!
//! ```text
//!   UPDATE t ──▶ ✖ ──▶ again: UPDATE t ──▶ Enqueue                  the event is sent
//!   SELECT t ──▶ If ──▶ UPDATE t ──▶ ✖ ──▶ again: SELECT t ──▶ If   the write can end it here
//! ```
//!
//! It follows tables and fields, and not rows or columns, so it errs towards a lost event.

use crate::{
    protocols::system::{
        model::{Model, values::ROWS},
        prelude::*,
    },
    sql::may_conflict_with_itself,
    vocabulary::blueprint::actions::{Action, ActionKind, Code},
};

/// Returns whether the SQL before the action `send` can keep a second execution from reaching it.
pub(super) fn may_stop_before(send: usize, code: &Code, model: &Model) -> bool {
    let own = code.handler_of(send).actions.clone();
    let in_order = code.starts.range(
        code.actions[own.start].span.start.min(code.actions[send].span.start)
            ..code.actions[send].span.start,
    );
    let earlier: Vec<usize> = in_order.map(|(_, index)| *index).collect();
    let is_written =
        |table: &Symbol| earlier.iter().any(|index| code.actions[*index].writes.contains(table));
    let can_skip_send = |guard: usize| {
        let exits = earlier
            .iter()
            .copied()
            .filter(|index| matches!(code.actions[*index].kind, ActionKind::Exit));
        exits
            .chain([send])
            .any(|inner| inner == guard || code.ancestors(inner).any(|outer| outer == guard))
    };

    // The fields that can have other values the second time.
    let mut changed: Vec<Symbol> = Vec::new();
    for &index in &earlier {
        let action = &code.actions[index];
        let is_statement = action.statement.is_some();
        let differs = is_statement && action.reads.iter().chain(&action.writes).any(is_written)
            || action.fields_read.iter().any(|field| changed.contains(field));
        if differs && can_skip_send(index) || may_be_refused(action, model) {
            return true;
        }
        changed.retain(|field| !is_statement || *field != *ROWS);
        if differs {
            changed
                .extend(action.fields_written.iter().copied().chain(is_statement.then_some(*ROWS)));
        }
    }
    false
}

fn may_be_refused(action: &Action, model: &Model) -> bool {
    let (Some(sql), Some(written)) = (&action.statement, action.writes.first()) else {
        return false;
    };
    let mut tables = model.schemas.iter().flatten().flat_map(|schema| schema.tables());
    tables.find(|table| table.name == *written).is_none_or(|table| {
        table.has_checks()
            || may_conflict_with_itself(&sql.line, |columns| {
                table.has_column_of_unique_key(|name| {
                    columns.is_empty() || columns.iter().any(|own| own == name.as_str())
                })
            })
    })
}
