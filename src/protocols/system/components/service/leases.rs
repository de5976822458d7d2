//! Renews the leases that a running handler holds.
//!
//! A renewal is sent after a third of the shortest lease, and its response is ignored.

use super::{Service, Waiter, actions::Task};
use crate::protocols::system::{
    components::{Ctx, model},
    model::{
        messages::{
            Request, Timer,
            stores::{LeaseCommand, LeaseRequest},
        },
        values::topic_of,
    },
};

impl Service {
    pub(super) fn renew_leases(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        let background = || self.program.as_ref()?.background_task(id);
        let Some(task) = self.tasks.get(&id).or_else(background) else { return };
        for (_, route, fields) in &task.leases {
            let request = Request::Lease(LeaseRequest {
                command: LeaseCommand::Renew,
                fields: fields.clone(),
            });
            _ = self.client.call(Waiter::Ignored, *route, request, topic_of(fields), ctx);
        }
        schedule_renewal(id, task, ctx);
    }
}

pub(super) fn schedule_renewal(id: u64, task: &Task, ctx: &mut Ctx<'_>) {
    let leases = &model(ctx).leases;
    if let Some(ttl) = task.leases.iter().map(|(service, ..)| leases[*service].settings.ttl).min() {
        ctx.set_timer(ttl / 3, Timer::RenewLease(id));
    }
}
