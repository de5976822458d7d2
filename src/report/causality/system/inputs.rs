//! Finds the earlier actions of an execution that feed a step, through a field or a condition.
//!
//! ```text
//!   SELECT used … ──$used──▶ If(when: "$used < 4") ──guards──▶ INSERT …        SELECT colour … feeds nothing
//! ```
//!
//! It walks back through the actions that the execution reached, with the fields that are still
//! needed. A program's fields are unknown, so its steps depend on its accesses of the same tables and
//! of the violated rule's, or else on its reads of data that changed while it ran.

use super::{
    activity::Activity,
    executions::{Execution, Performed, Reached},
};
use crate::{
    base::symbol::Symbol,
    engine::observe::work,
    report::causality::prelude::*,
    vocabulary::blueprint::actions::{ActionKind, Code, RowAccess},
};

/// The number of actions before a step of a `Boot` handler that may feed it.
const LOOP_ACTIONS_MAX: usize = 4;
/// The number of accesses of a cache that may guard a step.
const GUARDS_MAX: usize = 2;

/// The step of an execution whose inputs are wanted.
#[derive(Clone, Copy)]
pub(super) enum Target {
    Action(usize),
    /// A named event that it emitted at this time.
    Event(Symbol, Time),
    End,
}

/// `names` are the events, tables and fields that the violated rule reads.
pub(super) fn inputs(
    activity: &Activity<'_>,
    index: usize,
    target: Target,
    names: &[Symbol],
) -> Vec<Place> {
    let execution = &activity.executions[index];
    let code = code_of(activity);
    let position = execution.reached.iter().rposition(|reached| {
        match (target, &code.actions[reached.action].kind) {
            (Target::Action(action), _) => reached.performed == Some(action),
            (Target::Event(name, at), kind) => {
                matches!(kind, ActionKind::Emit(own) if *own == name) && reached.at == at
            }
            (Target::End, kind) => !matches!(kind, ActionKind::Program),
        }
    });
    let is_program =
        |reached: &Reached| matches!(code.actions[reached.action].kind, ActionKind::Program);
    let mut actions = match position {
        Some(position) => {
            let passed = passed_fields(activity, index, target, names);
            written_inputs(execution, code, (position, target), passed)
        }
        None => Vec::new(),
    };
    // A write takes effect only if the rest of its transaction reaches the commit.
    if let (Target::Action(action), Some(_)) = (target, position)
        && let commit = execution.actions[action].commit
        && execution.actions[action].is_write()
        && action < commit
    {
        let until = execution.actions[commit].start.at;
        let last = execution.reached.partition_point(|reached| reached.at <= until) - 1;
        let guards = written_inputs(execution, code, (last, Target::End), Vec::new());
        actions.extend(guards.into_iter().filter(|guard| action < *guard));
    }
    if position.is_none() || execution.reached.iter().any(is_program) {
        actions.extend(opaque_inputs(activity, index, target, names));
    }
    actions.into_iter().map(|action| Place { execution: index, action }).collect()
}

fn code_of<'a>(activity: &Activity<'a>) -> &'a Code {
    &activity.run.catalog.blueprint().expect("the run is of a system").code
}

/// Returns the fields that matter among all those that a step passes on.
fn passed_fields(
    activity: &Activity<'_>,
    index: usize,
    target: Target,
    names: &[Symbol],
) -> Vec<Symbol> {
    let execution = &activity.executions[index];
    let code = code_of(activity);
    let Target::Action(position) = target else { return names.to_vec() };
    let action = execution.actions[position].action;
    let writes_sql = action.kind == work::ActionEffect::Write;
    let is_cached = !writes_sql && action.writes.iter().any(|entry| entry.fixed.iter().len() == 1);
    let mut fields =
        if writes_sql && action.starts.is_empty() { Vec::new() } else { names.to_vec() };
    if is_cached && action.reads.is_empty() {
        fields.extend(entry_fields(execution, code, position, names));
    }
    let receivers = code.handlers.iter().filter(|handler| action.starts.contains(&handler.name));
    for handler in receivers {
        let actions = &code.actions[handler.actions.clone()];
        let is_input = |field: &&Symbol| {
            field.as_str() != "rows"
                && actions.iter().all(|action| !action.fields_written.contains(field))
        };
        fields.extend(actions.iter().flat_map(|action| &action.fields_read).filter(is_input));
    }
    fields
}

/// Returns the fields that matter to a change of a cache's entry, besides the rule's. An invalidation
/// has only a key. A fill stores all fields, but one that no action reads has no effect on others.
fn entry_fields(
    execution: &Execution<'_>,
    code: &Code,
    position: usize,
    names: &[Symbol],
) -> Vec<Symbol> {
    let is_invalidation = execution.reached.iter().any(|reached| {
        reached.performed == Some(position)
            && matches!(code.actions[reached.action].kind, ActionKind::Effect)
    });
    // A check that names none of the loaded fields may compare whole entries.
    let loads_subject = |earlier: &Performed<'_>| names.iter().any(|it| earlier.has_loaded(*it));
    let has_subject = execution.actions[..position].iter().any(loads_subject);
    let may_be_used = |name: &Symbol| !has_subject || is_read_anywhere(code, *name);

    let action = execution.actions[position].action;
    let is_key = |name: Symbol| action.writes.iter().any(|entry| entry.fixed.get(name).is_some());
    let matters = |name: &Symbol| is_key(*name) || !is_invalidation && may_be_used(name);
    action.fields.iter().map(|(name, _)| name).filter(matters).collect()
}

/// A program may read any field.
fn is_read_anywhere(code: &Code, field: Symbol) -> bool {
    let mut actions = code.actions.iter();
    actions.any(|it| it.fields_read.contains(&field) || matches!(it.kind, ActionKind::Program))
}

fn written_inputs(
    execution: &Execution<'_>,
    code: &Code,
    (position, target): (usize, Target),
    mut needed: Vec<Symbol>,
) -> Vec<usize> {
    let own = &execution.reached[position];
    let mut found = Vec::new();
    let mut enclosing: Vec<usize> = code.ancestors(own.action).collect();
    // The end of a handler comes after its last action, unless that is the exit.
    let is_later =
        matches!(target, Target::End) && !matches!(code.actions[own.action].kind, ActionKind::Exit);
    if is_later {
        enclosing.clear();
    } else {
        needed.extend(fields_read(code, own.action));
    }
    for reached in execution.reached[..position + usize::from(is_later)].iter().rev() {
        let action = &code.actions[reached.action];
        let performed = reached.performed.map(|index| &execution.actions[index]);
        let sets = |field: &Symbol| match performed {
            _ if action.statement.is_some() => {
                action.fields_written.contains(field) || field.as_str() == "rows"
            }
            Some(performed) => performed.has_loaded(*field),
            None => action.fields_written.contains(field),
        };
        let is_condition =
            matches!(action.kind, ActionKind::If | ActionKind::ForEach | ActionKind::CacheGet)
                && enclosing.contains(&reached.action);
        if !(is_condition
            || is_guard(code, reached.action)
            || needed.iter().any(sets)
            || performed.is_some_and(Performed::has_failed))
        {
            continue;
        }
        needed.retain(|field| !sets(field));
        enclosing.retain(|outer| *outer != reached.action);
        match reached.performed {
            Some(index) => found.push(index),
            None => {
                needed.extend(&action.fields_read);
                enclosing.extend(code.ancestors(reached.action));
            }
        }
    }
    found
}

/// Returns the actions within an action, at any depth.
fn within(code: &Code, outer: usize) -> impl Iterator<Item = usize> {
    let all = code.handler_of(outer).actions.clone();
    all.filter(move |inner| code.ancestors(*inner).any(|ancestor| ancestor == outer))
}

/// Includes the fields of the actions that a database runs as part of this one.
fn fields_read(code: &Code, action: usize) -> impl Iterator<Item = Symbol> {
    let parts = within(code, action).filter(|inner| code.actions[*inner].step.is_none());
    parts.chain([action]).flat_map(|part| code.actions[part].fields_read.iter().copied())
}

/// Returns whether an action decides if the handler continues.
fn is_guard(code: &Code, action: usize) -> bool {
    let can_exit = |action: usize| {
        use ActionKind::*;
        matches!(
            code.actions[action].kind,
            Exit | Acquire(_) | Fence(_) | Row { access: RowAccess::Check, .. }
        )
    };
    match code.actions[action].kind {
        ActionKind::If => {
            within(code, action).any(|inner| matches!(code.actions[inner].kind, ActionKind::Exit))
        }
        ActionKind::Transaction => {
            within(code, action).any(|inner| code.actions[inner].step.is_none() && can_exit(inner))
        }
        _ => can_exit(action),
    }
}

/// Returns whether an action uses a key of a cache that another execution writes, such as a lock.
pub(super) fn is_contended(activity: &Activity<'_>, place: Place) -> bool {
    let has_other_writer = |selection| {
        let mut versions = activity.split_at_read(place, selection).into_iter().flatten();
        versions.any(|version| {
            activity.writer(version).is_some_and(|other| other.execution != place.execution)
        })
    };
    activity.is_of_cache(place) && activity.action(place).action.reads.iter().any(has_other_writer)
}

fn opaque_inputs(
    activity: &Activity<'_>,
    index: usize,
    target: Target,
    names: &[Symbol],
) -> Vec<usize> {
    let execution = &activity.executions[index];
    let (count, own) = match target {
        Target::Action(action) => (action, &execution.actions[action].action.tables[..]),
        Target::Event(_, at) => {
            (execution.actions.partition_point(|action| action.start.at < at), &[][..])
        }
        Target::End => (execution.actions.len(), &[][..]),
    };
    if matches!(target, Target::Action(action) if execution.actions[action].action.kind == work::ActionEffect::Read)
    {
        return Vec::new();
    }
    let is_named = |table: &Symbol| {
        let is_row_event =
            |name: &Symbol| activity.run.catalog.event_kind(*name).0 == table.as_str();
        own.contains(table) || names.contains(table) || names.iter().any(is_row_event)
    };
    // A worker's loop is one execution, whose earlier rounds feed nothing.
    let reach = if execution.is_loop() { LOOP_ACTIONS_MAX } else { count };
    let earlier =
        || (0..count).rev().take(reach).map(|action| (action, &execution.actions[action]));
    let named = earlier().filter(|(_, performed)| performed.action.tables.iter().any(is_named));
    let mut named: Vec<usize> = named.map(|(action, _)| action).collect();
    let has_read = named.iter().any(|action| !execution.actions[*action].is_write());
    let guards = earlier()
        .map(|(action, _)| action)
        .filter(|it| is_contended(activity, Place { execution: index, action: *it }));
    named.extend(guards.take(GUARDS_MAX));
    if has_read {
        return named;
    }
    let is_stale = |(action, performed): &(usize, &Performed<'_>)| {
        let has_changed = |selection| {
            let [_, missed] =
                activity.split_at_read(Place { execution: index, action: *action }, selection);
            let mut concurrent = missed
                .into_iter()
                .take_while(|event| activity.events[*event].at <= activity.end_of(execution));
            concurrent
                .any(|event| activity.writer(event).is_none_or(|writer| writer.execution != index))
        };
        !performed.is_write() && performed.reads().iter().any(has_changed)
    };
    named.into_iter().chain(earlier().filter(is_stale).map(|(action, _)| action)).collect()
}
