//! Counts what handlers, statements and branches do, for the coverage of the model.
//!
//! A statement is counted where it runs, in the database, so those of sagas and programs count too.

use super::{Ctx, model};
use crate::{
    protocols::system::{
        model::{
            control::{Control, Frames, Moment},
            messages::broker::Produce,
            op::Op,
            values::{Event, Reason},
        },
        prelude::*,
    },
    sql,
    vocabulary::blueprint::coverage::{BAD_FIELD, Observation, findings::needs_example},
};

pub(super) fn count(row: usize, observation: Observation, detail: &'static str, ctx: &mut Ctx<'_>) {
    if let Some(tally) = ctx.tally() {
        tally.count(row, observation as u8, detail);
    }
}

/// Records that a component has been in a situation, for `left out`.
pub(super) fn reach(component: Symbol, situation: Situation, ctx: &mut Ctx<'_>) {
    if let Some(tally) = ctx.tally() {
        tally.reach(component.as_str(), situation.name());
    }
}

/// Like [`reach`], for the component that a node runs.
pub(crate) fn reach_at(node: NodeId, situation: Situation, ctx: &mut Ctx<'_>) {
    let component = model(ctx).nodes[usize::from(node.0)].0.role;
    if let Some(tally) = ctx.tally() {
        tally.reach(component, situation.name());
    }
}

pub(super) fn count_handler(
    handler: Symbol,
    observation: Observation,
    detail: &'static str,
    ctx: &mut Ctx<'_>,
) {
    let row = model(ctx).probes.handlers.get(&handler).expect("every handler has a row");
    count(*row, observation, detail, ctx);
}

/// Counts an event or a job for each of its handlers.
pub(super) fn count_sent(event: &Event, ctx: &mut Ctx<'_>) {
    for row in model(ctx).probes.consumers.get(&(event.topic, event.name)).into_iter().flatten() {
        count_input(*row, ctx);
    }
}

/// Counts an event, job or webhook that is sent for the handler with this row.
pub(super) fn count_input(row: usize, ctx: &mut Ctx<'_>) {
    let instances = model(ctx).probes.instances[&row];
    let now = ctx.true_time();
    if let Some(tally) = ctx.tally() {
        tally.count(row, Observation::Sent as u8, "");
        tally.activity.add_input(instances, now);
    }
}

/// Records that a handler is done with such an input.
pub(super) fn end_input(handler: Symbol, ctx: &mut Ctx<'_>) {
    let probes = &model(ctx).probes;
    if let Some(tally) = ctx.tally() {
        tally.activity.end_input(probes.instances[&probes.handlers[&handler]]);
    }
}

/// Records work for these nodes, which a fault could interrupt.
pub(super) fn add_work(nodes: NodeSet, ctx: &mut Ctx<'_>) {
    let now = ctx.true_time();
    if let Some(tally) = ctx.tally() {
        tally.activity.add_work(nodes, now);
    }
}

/// Counts the events that a handler has sent itself. Those of a feed count when they commit.
pub(super) fn count_direct(batch: &Produce, ctx: &mut Ctx<'_>) {
    batch.events.iter().filter(|_| batch.is_direct).for_each(|event| count_sent(event, ctx));
}

/// Runs an action of control flow, and counts it if it is an `If` or a `Let` that has failed.
pub(super) fn perform_control(
    frames: &mut Frames,
    control: &Control,
    next: &mut usize,
    fields: &mut Fields,
    moment: Moment,
    ctx: &mut Ctx<'_>,
) -> Result<(), Reason> {
    let before = *next;
    let result = ctx.spend_on_texts(|| frames.perform(control, next, fields, moment));
    let row = match control {
        Control::If(condition, _) => condition.tag,
        Control::Let(values) if result.is_err() => values.first().and_then(|(_, value)| value.tag),
        _ => None,
    };
    if let Some(row) = row {
        count(row, Observation::Ran, "", ctx);
        match result {
            Err(_) => count(row, Observation::Error, BAD_FIELD, ctx),
            Ok(()) if *next == before => count(row, Observation::Branched, "", ctx),
            Ok(()) => {}
        }
    }
    result
}

/// Returns the row of a SQL statement.
pub(super) fn row_of(op: &Op) -> Option<usize> {
    if let Op::Sql(statement) | Op::Query(statement) = op { statement.tag } else { None }
}

/// Counts a statement that has returned or written this number of rows, or has failed.
pub(super) fn count_statement(row: usize, result: Result<u64, &sql::Error>, ctx: &mut Ctx<'_>) {
    if !model(ctx).version.has(Correction::ForeignKeys) && matches!(result, Ok(1..)) {
        reach_at(ctx.me(), Situation::Matched, ctx);
    }
    match result {
        Ok(2..) => reach_at(ctx.me(), Situation::SeveralRows, ctx),
        Err(error) if error.code == sql::DEADLOCK => reach_at(ctx.me(), Situation::Deadlocked, ctx),
        _ => {}
    }
    let Some(tally) = ctx.tally() else { return };
    tally.count(row, Observation::Ran as u8, "");
    match result {
        Ok(0) => {}
        Ok(_) => _ = tally.count(row, Observation::Matched as u8, ""),
        Err(error) => {
            let counter = tally.count(row, Observation::Error as u8, error.code);
            if counter.example.is_none() && needs_example(error.code) {
                counter.example = Some(error.message.clone());
            }
        }
    }
}
