//! Counts a service's executions, and the actions that it interprets itself.
//!
//! A query's columns replace the fields of the same names. If that turns a field of the request into
//! NULL, it is counted at once if the query found a row, and otherwise when an action uses the field.

use super::{
    Service,
    actions::{Phase, Task},
};
use crate::{
    protocols::system::{
        components::{
            Ctx,
            counting::{add_work, count, count_handler, reach},
            model,
        },
        model::{
            Instruction, InstructionKind,
            control::Control,
            messages::Response,
            values::{ROWS, Reason, SQLSTATE},
        },
        prelude::*,
    },
    vocabulary::blueprint::coverage::{BAD_FIELD, Observation},
};

/// The longest reason that is counted by its text. A longer one is a value, such as a uuid.
const REASON_BYTES_MAX: usize = 32;

impl Service {
    pub(super) fn count_start(&self, handler: Symbol, ctx: &mut Ctx<'_>) {
        count_handler(handler, Observation::Started, "", ctx);
        add_work(NodeSet::of(ctx.me()), ctx);
        if !self.tasks.is_empty() || ctx.is_other_node_busy() {
            count_handler(handler, Observation::Overlapped, "", ctx);
            self.reach_at_database(Situation::Overlapped, ctx);
        }
    }

    fn reach_at_database(&self, situation: Situation, ctx: &mut Ctx<'_>) {
        if let Some(database) = self.model(ctx).settings.database {
            reach(database, situation, ctx);
        }
    }

    /// Tells the other instances' counts whether this one has a running execution.
    pub(super) fn report_busy(&self, ctx: &mut Ctx<'_>) {
        let me = ctx.me();
        let now = ctx.true_time();
        let Some(tally) = ctx.tally() else { return };
        if self.tasks.is_empty() {
            tally.busy.remove(me);
        } else {
            tally.busy.insert(me);
        }
        tally.activity.set_busy(me, !self.tasks.is_empty() || !self.sagas.is_empty(), now);
    }

    /// Counts the wait of a keyed action for a lock.
    pub(super) fn count_wait(&self, task: u64, ctx: &mut Ctx<'_>) {
        self.reach_at_database(Situation::Waited, ctx);
        let Some(task) = self.tasks.get(&task) else { return };
        let current = task.list(&self.model(ctx).handlers[task.handler]).get(task.next);
        let probe = current.and_then(|instruction| model(ctx).probes.of_step(instruction.step));
        if let Some(probe) = probe.filter(|probe| probe.is_keyed) {
            count(probe.row, Observation::Waited, "", ctx);
        }
    }
}

/// Counts that the `on_failure` of a `Try` runs.
pub(super) fn count_branch(instruction: &Instruction, ctx: &mut Ctx<'_>) {
    if let Some(probe) = model(ctx).probes.of_step(instruction.step) {
        count(probe.row, Observation::Branched, "", ctx);
    }
}

/// Counts an action that has failed for a missing or mistyped field.
pub(super) fn count_bad_field(instruction: &Instruction, ctx: &mut Ctx<'_>) {
    let model = model(ctx);
    let is_counted_elsewhere = match &instruction.kind {
        InstructionKind::Control(control) => !matches!(control, Control::Abort(_)),
        InstructionKind::Call(callee) => model.operation(callee.operation).external().is_none(),
        _ => false,
    };
    if let Some(probe) = model.probes.of_step(instruction.step).filter(|_| !is_counted_elsewhere) {
        count(probe.row, Observation::Error, BAD_FIELD, ctx);
    }
}

impl Task {
    /// A SQL error without a reason of its own is counted by its SQLSTATE.
    pub(super) fn count_outcome(
        &self,
        handler: Symbol,
        outcome: Result<(), Reason>,
        ctx: &mut Ctx<'_>,
    ) {
        let (observation, reason) = match (outcome, self.phase) {
            (Ok(()), Phase::DeadLetter) => (Observation::DeadLettered, ""),
            (Err(_), Phase::DeadLetter) => return,
            (Ok(()), _) => (Observation::Succeeded, ""),
            (Err(Reason::Refused), _) => {
                let sqlstate = self.context.fields.get(*SQLSTATE).and_then(Scalar::as_text);
                (Observation::Refused, sqlstate.map_or(Reason::Refused.as_str(), Symbol::as_str))
            }
            (Err(reason), _) if reason.is_transient() => (Observation::Failed, reason.as_str()),
            (Err(reason), _) => (Observation::Refused, reason.as_str()),
        };
        let reason = if reason.len() <= REASON_BYTES_MAX { reason } else { "other" };
        count_handler(handler, observation, reason, ctx);
    }

    /// Counts the erased fields that an action is about to use.
    pub(super) fn count_uses(&mut self, instruction: &Instruction, ctx: &mut Ctx<'_>) {
        if self.erased.is_empty() {
            return;
        }
        let Some(probe) = model(ctx).probes.of_step(instruction.step) else { return };
        let fields = &self.context.fields;
        self.erased.retain(|&(field, query)| {
            let is_missing = fields.get(field).is_none();
            let is_used = probe.uses.as_ref().is_none_or(|used| used.contains(&field));
            if is_missing && is_used {
                count(query, Observation::Erased, field.as_str(), ctx);
            }
            is_missing && !is_used
        });
    }

    /// Counts the response to an action, before its fields replace the handler's.
    pub(super) fn count_response(
        &mut self,
        instruction: &Instruction,
        response: &Response,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(probe) = model(ctx).probes.of_step(instruction.step) else { return };
        if let (InstructionKind::CacheGet { .. }, Response::Miss(_) | Response::Failed(_)) =
            (&instruction.kind, response)
        {
            return count(probe.row, Observation::Branched, "", ctx);
        }
        let after = match response {
            Response::Done(context) => Some(&context.fields),
            Response::Committed(committed) => Some(&committed.context.fields),
            Response::Refused(_) => None,
            _ => return,
        };
        if probe.is_keyed {
            count(probe.row, Observation::Ran, "", ctx);
        }
        let Some(after) = after else { return };
        if probe.is_keyed || matches!(instruction.kind, InstructionKind::CacheGet { .. }) {
            count(probe.row, Observation::Matched, "", ctx);
        }
        for &field in &probe.replaces {
            if self.context.fields.get(field).is_some() && after.get(field).is_none() {
                match after.get(*ROWS) {
                    Some(Scalar::Int(0)) => self.erased.push((field, probe.row)),
                    _ => count(probe.row, Observation::Erased, field.as_str(), ctx),
                }
            }
        }
    }
}
