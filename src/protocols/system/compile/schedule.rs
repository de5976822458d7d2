//! Validates the settings `schedule` and `race`, and outlines the system for the comparison with
//! serial orders.
//!
//! The names are checked against the finished blueprint, which has the tables of a real server too.

use super::unknown;
use crate::{
    base::{
        quantity::Probability,
        text::diagnostic::{Code, Diagnostic},
    },
    protocols::system::{
        model::{
            InstructionKind, Model,
            op::Op,
            values::{Reason, qualified},
        },
        prelude::*,
        settings::{Settings, Trigger, place::Place},
    },
    vocabulary::blueprint::{
        Blueprint,
        architecture::REDIS,
        schedule::{
            ANSWER_SEPARATOR, Actor, ProviderOperation, RaceOutline, Schedule, TOGETHER_MAX,
            row_count, row_deletions,
        },
    },
};
use std::sync::Arc;

pub(super) fn outline(settings: &Settings, model: &Model) -> RaceOutline {
    let operations = model.external_operations().map(|(name, operation)| ProviderOperation {
        name,
        undoes: operation.undoes,
        parameters: operation.parameters.clone(),
        webhook: operation.webhook.as_ref().map(|webhook| webhook.callee.operation),
        may_refuse: !matches!(operation.refuses, Probability::NEVER | Probability::ALWAYS),
    });
    RaceOutline {
        schedule: settings.schedule.clone().map(Arc::new),
        settings: settings.race.clone(),
        operations: operations.collect(),
        unreceived: unreceived(model),
        has_redis: model.redis.is_some(),
        built_in_reasons: Reason::BUILT_IN.map(Reason::as_str).to_vec(),
    }
}

fn unreceived(model: &Model) -> Vec<Symbol> {
    let handlers = || model.services.iter().flat_map(|service| &service.handlers);
    let mut sent = Vec::new();
    for instruction in handlers().flat_map(|it| it.actions.iter().chain(&it.on_failure)) {
        let ops = match &instruction.kind {
            InstructionKind::Publish { topic, name, .. } => {
                sent.push((*topic, *name));
                continue;
            }
            InstructionKind::Transaction { ops, .. } => ops,
            InstructionKind::Statement(statement) => &statement.ops,
            _ => continue,
        };
        for op in ops.iter() {
            if let Op::Outbox { topic, name, .. } = *op {
                sent.push((topic, name));
            }
        }
    }
    let of_programs = model.programs.iter().flat_map(|it| it.publishes.iter().chain(&it.enqueues));
    sent.extend(of_programs.map(|event| (event.topic, event.name)));

    for handler in handlers() {
        if let Trigger::Event(topic, name) | Trigger::Job(topic, name) = handler.trigger {
            sent.retain(|message| *message != (topic, name));
        }
    }
    sent.into_iter().map(|(topic, name)| qualified(topic, name)).collect()
}

/// Returns an error for each name that the system lacks.
pub(super) fn errors(system: &Blueprint, root: Place<'_>) -> Vec<Diagnostic> {
    let mut errors = ignored_errors(system, root.field("race").field("ignore"));
    errors.extend(allowed_errors(system, root.field("race").field("allow")));
    if let Some(check) = system.race.settings.check
        && handlers(system).all(|handler| handler != check)
    {
        let span = root.field("race").field("check").span();
        errors.push(unknown("handler", check, span, handlers(system)));
    }
    for (index, once) in system.race.settings.once.iter().enumerate() {
        if handlers(system).all(|handler| handler != *once) {
            let span = root.field("race").field("once").item(index).span();
            errors.push(unknown("handler", *once, span, handlers(system)));
        }
    }
    if let Some(schedule) = &system.race.schedule {
        errors.extend(schedule_errors(schedule, system, root.field("schedule")));
    }
    errors
}

fn handlers(system: &Blueprint) -> impl Iterator<Item = Symbol> + Clone {
    system.code.handlers.iter().map(|handler| handler.name)
}

fn schedule_errors(schedule: &Schedule, system: &Blueprint, place: Place<'_>) -> Vec<Diagnostic> {
    let mut errors = Vec::new();
    let mut require = |kind: &str, name: Symbol, known: &[Symbol]| {
        if !known.contains(&name) {
            errors.push(unknown(kind, name, place.literal(name), known.iter().copied()));
        }
    };

    let timers = system.timers();
    let mut requests = Vec::new();
    for actor in schedule.before.iter().chain(&schedule.together).chain(&schedule.after) {
        match *actor {
            Actor::Tick(handler) => require("timer handler", handler, &timers),
            Actor::Request(number) => requests.push(number),
        }
    }
    let handlers: Vec<Symbol> = handlers(system).collect();
    for point in schedule.holds.iter().chain(&schedule.late_hold).chain(&schedule.crash) {
        require("handler", point.handler, &handlers);
    }
    if let Some(operation) = schedule.refusing {
        let operations: Vec<Symbol> = system.race.operations.iter().map(|it| it.name).collect();
        require("external operation", operation, &operations);
    }

    let error = |place: Place<'_>, message: String, help: &str| {
        Diagnostic::error(Code::BadSetting, place.span(), message).label("here").help(help)
    };
    if TOGETHER_MAX < schedule.together.len() {
        let count = schedule.together.len();
        let message = format!("`together` has {count} actors, and the limit is {TOGETHER_MAX}");
        errors.push(error(place.field("together"), message, "move the others to `before`"));
    }
    let is_repeated = |(index, number): &(usize, &u32)| requests[..*index].contains(number);
    if let Some((_, number)) = requests.iter().enumerate().find(is_repeated) {
        let message = format!("the schedule has request {number} twice");
        errors.push(error(place, message, "add a copy to the workload, and use its number"));
    }
    errors
}

fn ignored_errors(system: &Blueprint, place: Place<'_>) -> Vec<Diagnostic> {
    let ignored = &system.race.settings.ignore;
    if ignored.is_empty() {
        return Vec::new();
    }

    // The fields of these are known only at run time.
    let operations = system.race.operations.iter().map(|operation| operation.name);
    let keyed = system.tables.iter().flat_map(|database| &database.keyed).map(|table| table.name);
    let emitted = system.user_events.iter().chain(&system.race.unreceived).copied();
    let emitted = emitted.chain(system.race.has_redis.then(|| REDIS.into()));
    let open: Vec<Symbol> =
        operations.chain(keyed.clone()).chain(emitted).chain(handlers(system)).collect();

    let mut known = open.clone();
    known.extend(keyed.flat_map(entries_for_whole_rows));
    let schemas = system.tables.iter().filter_map(|database| database.schema.as_ref());
    for table in schemas.flat_map(|schema| schema.tables()) {
        known.push(table.name);
        known.extend(entries_for_whole_rows(table.name));
        let columns = table.column_names().iter();
        known.extend(columns.map(|column| Symbol::new(&format!("{}.{column}", table.name))));
    }

    // A column's name may continue with the path of a JSON value.
    let is_known = |name: &str| {
        let is_within = |parent: &Symbol| {
            name.strip_prefix(parent.as_str()).is_some_and(|rest| rest.starts_with('.'))
        };
        known.iter().any(|own| own.as_str() == name)
            || open.iter().any(is_within)
            || known.iter().any(|own| own.as_str().contains('.') && is_within(own))
    };
    let unknown_names = ignored.iter().enumerate().filter(|(_, name)| !is_known(name));
    let error = |(index, name): (usize, &String)| {
        let span = place.item(index).span();
        unknown("table, column or effect", Symbol::new(name), span, known.iter().copied())
    };
    unknown_names.map(error).collect()
}

fn entries_for_whole_rows(table: Symbol) -> [Symbol; 2] {
    [row_count(table.as_str()), row_deletions(table.as_str())].map(|entry| Symbol::new(&entry))
}

/// An error's reason can be any text, so only the combinations of answers are checked.
fn allowed_errors(system: &Blueprint, place: Place<'_>) -> Vec<Diagnostic> {
    let answer = |handler: Symbol| {
        ["succeeded", "refused", "failed"].map(|verb| Symbol::new(&format!("{handler}.{verb}")))
    };
    let known = || handlers(system).flat_map(answer);
    let mut errors = Vec::new();
    for (index, allowed) in system.race.settings.allow.iter().enumerate() {
        let answers =
            allowed.split(ANSWER_SEPARATOR).filter(|_| allowed.contains(ANSWER_SEPARATOR));
        for answer in answers.map(Symbol::new).filter(|it| known().all(|own| own != *it)) {
            errors.push(unknown("answer", answer, place.item(index).span(), known()));
        }
    }
    errors
}
