//! Builds the requests of the actions that another component performs.
//!
//! `connections.rs` sends the statements of sessions.

use super::Task;
use crate::protocols::system::{
    components::{Ctx, model, service::Service},
    model::{
        Callee, Instruction, InstructionKind,
        messages::{
            Invocation, Request,
            database::{Transaction, TransactionKind},
            stores::{CacheCommand, CacheRequest, LeaseCommand, LeaseRequest},
        },
        remote::HandlerState,
        route::{Pick, Route},
        values::Context,
    },
};

impl Callee {
    pub(crate) fn invocation(&self, context: &Context) -> Invocation {
        let key = self.key.and_then(|field| context.fields.get(field));
        Invocation {
            operation: self.operation,
            context: context.clone(),
            idempotency_key: key,
            pair: key,
        }
    }
}

impl Service {
    pub(super) fn request(
        &mut self,
        task: &mut Task,
        instruction: &Instruction,
        ctx: &mut Ctx<'_>,
    ) -> (Route, Request) {
        let fields = task.context.fields.clone();
        let cache = |command, fields| Request::Cache(CacheRequest { command, fields });
        let lease = |command, fields| Request::Lease(LeaseRequest { command, fields });
        match instruction.kind {
            InstructionKind::Transaction { ref ops, route } => {
                let kind = match route {
                    Route { pick: Pick::Standby, .. } => TransactionKind::StandbyRead,
                    Route { is_repeatable: true, .. } => TransactionKind::Repeatable,
                    _ => TransactionKind::Unrepeatable,
                };
                (
                    route,
                    Request::Transaction(Transaction {
                        ops: ops.clone(),
                        context: task.context.clone(),
                        kind,
                        pairing: task.pairing(self.index, model(ctx)),
                    }),
                )
            }
            InstructionKind::Publish { route, .. } => {
                let handler = &self.model(ctx).handlers[task.handler];
                (route, Request::Produce(task.publish(handler, self.client.next_id(), ctx)))
            }
            InstructionKind::Call(callee) => {
                (callee.route, Request::Call(callee.invocation(&task.context)))
            }
            InstructionKind::CacheGet { route, .. } => (route, cache(CacheCommand::Get, fields)),
            InstructionKind::Remote(_, route, ref action) => {
                let Task { missed_at, ref mut leases, .. } = *task;
                (route, action.request(HandlerState { fields, missed_at, leases }))
            }
            InstructionKind::Acquire(_, route) => (route, lease(LeaseCommand::Acquire, fields)),
            InstructionKind::Query(_, route) => (route, Request::Query(fields)),
            _ => unreachable!("the service performs the other actions itself"),
        }
    }
}
