//! Assembles the blueprint of a compiled system, and the probes that count its coverage.
//!
//! The outline has the handlers and their actions. This adds what only the finished model knows.

use super::{architecture, fault_hints, outline::Outline, schedule};
use crate::{
    base::table::Set,
    engine::api::{declarations::CallSignature, protocol::Step as _},
    protocols::system::{
        Step,
        model::{
            Instruction, InstructionKind, Model,
            op::Op,
            probes::{ActionProbe, Probes},
            values::{IDEMPOTENCY_ERROR, NO_HANDLER, NOTHING_TO_UNDO, REASON, Reason, qualified},
        },
        prelude::*,
        settings::{Settings, place::Place},
    },
    sql::TextSource,
    vocabulary::blueprint::{
        Blueprint, Restore,
        actions::{Action, ActionKind, Code},
        tables::DeclaredTables,
    },
};

/// The fields to which components and clients give texts of their own.
const BUILT_IN_FIELDS: [&str; 9] = [
    "node",
    "client",
    "operation",
    "outcome",
    "instance",
    "member",
    "topic",
    "version",
    "sqlstate",
];

pub(super) fn assemble(
    mut outline: Outline,
    (settings, model): (&Settings, &Model),
    (tables, user_events): (Vec<DeclaredTables>, Set<Symbol>),
    calls: &[CallSignature],
    root: Place<'_>,
) -> Blueprint {
    for instruction in instructions(model) {
        if let Some(action) = action_of(&outline.code, instruction) {
            let step = model.declarations.steps[usize::from(instruction.step) - Step::ALL.len()];
            outline.code.actions[action].step.get_or_insert(step.name);
        }
    }
    add_outside_texts(&mut outline, model, calls);
    let restores = model.databases.iter().filter_map(|database| {
        let span = root.field("databases").entry(database.name).field("restore").field("at").span();
        Some(Restore {
            name: qualified(database.name, "restore"),
            at: database.settings.restore?.at,
            span,
        })
    });
    let intended = settings.intended.iter().enumerate();
    Blueprint {
        version: model.version,
        architecture: architecture::describe(model, calls, root),
        tables,
        code: outline.code,
        texts: outline.texts,
        fault_hints: fault_hints::derive(model, outline.durations, root),
        calls: calls.to_vec(),
        user_events,
        restores: restores.collect(),
        race: schedule::outline(settings, model),
        server_rules: model.server_rules.clone(),
        intended: intended
            .map(|(index, name)| (*name, root.field("intended").item(index).span()))
            .collect(),
    }
}

fn instructions(model: &Model) -> impl Iterator<Item = &Instruction> {
    let handlers = model.services.iter().flat_map(|service| &service.handlers);
    handlers.flat_map(|handler| handler.actions.iter().chain(&handler.on_failure))
}

fn action_of(code: &Code, instruction: &Instruction) -> Option<usize> {
    code.starts.get(&instruction.span.start).copied()
}

/// Adds the texts that come from the workload, from initial rows, and from components.
fn add_outside_texts(outline: &mut Outline, model: &Model, calls: &[CallSignature]) {
    for (name, value) in
        model.tables.values().flat_map(|table| &table.initial).flat_map(Fields::iter)
    {
        outline.add_value(name, value);
    }
    let flows = &mut outline.texts.flows;
    let sent = calls
        .iter()
        .flat_map(|call| &call.values)
        .filter_map(|(name, value)| Some((*name, value.as_text()?)));
    let reasons =
        Reason::BUILT_IN.map(Reason::as_str).into_iter().chain([NO_HANDLER, IDEMPOTENCY_ERROR]);
    let has_stripe = model.externals.iter().any(|api| api.settings.is_stripe(model.version));
    let reasons = reasons.chain(NOTHING_TO_UNDO.into_iter().filter(|_| has_stripe));
    let literals = sent.chain(reasons.map(|reason| (*REASON, reason.into())));
    flows.extend(literals.map(|(name, text)| (name, TextSource::Literal(text))));
    let seeds = || model.schemas.iter().flatten().flat_map(|schema| schema.flows.iter().copied());
    flows.extend(seeds());
    outline.texts.stored.extend(seeds());
    let computed = model.views.iter().flat_map(|view| view.settings.result_fields(&|_| Vec::new()));
    let unknown = BUILT_IN_FIELDS.into_iter().map(Symbol::new).chain(computed);
    flows.extend(unknown.map(|name| (name, TextSource::Unknown)));
}

pub(super) fn probes(code: &Code, model: &Model, calls: &[CallSignature]) -> Probes {
    let steps = vec![None; Step::ALL.len() + model.declarations.steps.len()];
    let mut probes = Probes { steps, ..Probes::default() };
    let is_sent = |field: &&Symbol| calls.iter().any(|call| call.fields.contains(field));
    for instruction in instructions(model) {
        let Some(row) = action_of(code, instruction) else { continue };
        let action = &code.actions[row];
        let replaced = action.fields_written.iter().filter(|_| action.statement.is_some());
        probes.steps[usize::from(instruction.step)].get_or_insert_with(|| ActionProbe {
            row,
            is_keyed: matches!(action.kind, ActionKind::Row { .. }),
            replaces: replaced.filter(is_sent).copied().collect(),
            uses: used_fields(action, &instruction.kind),
        });
    }
    for handler in model.services.iter().flat_map(|service| &service.handlers) {
        let row = code.row_of_handler(handler.name).expect("the outline has every handler");
        probes.handlers.insert(handler.name, row);
        let service = code.handlers[row - code.actions.len()].service.as_str();
        let instances = (0..).zip(&model.nodes).filter(|(_, (node, _))| node.role == service);
        probes.instances.insert(row, instances.map(|(index, _)| NodeId(index)).collect());
        if let Some(source) = handler.trigger.source() {
            let rows = probes.consumers.entry_or_default(source);
            rows.extend((!rows.contains(&row)).then_some(row));
        }
    }
    probes
}

/// Returns `None` if the action passes all fields on. A condition uses none: testing a column for
/// NULL is the usual way to see that a query has found no row.
fn used_fields(action: &Action, kind: &InstructionKind) -> Option<Vec<Symbol>> {
    match kind {
        InstructionKind::Control(_) => Some(Vec::new()),
        InstructionKind::Publish { .. } | InstructionKind::Call(_) | InstructionKind::Emit(_) => {
            None
        }
        InstructionKind::Statement(statement)
            if statement.ops.iter().any(|op| matches!(op, Op::Outbox { .. })) =>
        {
            None
        }
        _ => Some(action.fields_read.clone()),
    }
}
