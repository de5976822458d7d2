//! The gateway: a stateless load balancer between the clients and the services.
//!
//! ```text
//!   client ──Call──▶ gateway ──▶ a random instance          adds the field `request`
//!          ◀── done │ not done ──┘                          an unknown outcome gets no response
//! ```
//!
//! It neither retries nor checks health. Clients retry as the scenario's `clients` section says.

use super::{Ctx, client::any_of, deploy, model};
use crate::{
    engine::network::tcp::Connection,
    protocols::system::{
        model::{
            Model, ServiceModel,
            messages::{Invocation, Message, Response, attempt::Attempt},
            values::REQUEST,
        },
        prelude::*,
        settings::Trigger,
    },
    vocabulary::{calls::Call, system::Subscribed},
};

/// Sends a request to the instance with this index, counted cyclically, or else to a random one.
pub(crate) fn forward_to(op: OpId, index: Option<usize>, ctx: &mut Ctx<'_>) {
    let Some(Call { to, fields }) = ctx.custom_request(op) else {
        return ctx.reply(op, Answer::NotDone);
    };
    let context = fields.with(*REQUEST, Scalar::Int(op.0.into())).into();
    let instances = deploy::routable(model(ctx).operation(to).nodes, ctx);
    let chosen = index.and_then(|index| instances.iter().nth(index % instances.len() as usize));
    let instance = chosen.unwrap_or_else(|| any_of(instances, op.into(), ctx));
    super::counting::add_work(NodeSet::of(instance), ctx);
    let call = Invocation { operation: to, context, idempotency_key: None, pair: None };
    // The request of a client that has already timed out belongs to no attempt.
    let number = ctx.awaited_attempt(op).unwrap_or(u16::MAX);
    ctx.send(instance, Message::Call(Attempt { call: CallId(op.0.into()), number }, call));
}

/// Returns whether the client still waits for the request that the gateway has forwarded.
pub(crate) fn is_connected(connection: Connection, ctx: &mut Ctx<'_>) -> bool {
    ctx.awaited_attempt(OpId(connection.call as u32)) == Some(connection.attempt)
}

/// Returns whether the client of a call will ignore any further response.
pub(crate) fn has_ended(id: CallId, ctx: &mut Ctx<'_>) -> bool {
    !ctx.is_pending(OpId(id.0 as u32))
}

pub(crate) fn respond(id: CallId, response: &Response, ctx: &mut Ctx<'_>) {
    match response {
        Response::Done(_) => ctx.reply(OpId(id.0 as u32), Answer::Done),
        Response::Refused(_) | Response::Rejected(_) => {
            ctx.reply(OpId(id.0 as u32), Answer::NotDone);
        }
        _ => {}
    }
}

/// Reports every subscription of the system, once per run.
pub(crate) fn report_subscriptions(model: &Model, facts: &mut Facts) {
    for ServiceModel { name: consumer, handlers, .. } in &model.services {
        for handler in handlers {
            // The workers of a queue are one consumer, whichever service they belong to.
            let (consumer, topic, name) = match handler.trigger {
                Trigger::Event(topic, name) => (*consumer, topic, name),
                Trigger::Job(queue, name) => (queue, queue, name),
                _ => continue,
            };
            facts.emit_custom(&Subscribed { consumer, topic, name: Some(name) });
        }
    }
    for (topic, operation) in model.external_operations() {
        let webhook = operation.webhook.as_ref();
        if let Some(instance) = webhook.and_then(|it| it.callee.route.nodes.iter().next()) {
            let consumer = model.nodes[usize::from(instance.0)].0.role.into();
            facts.emit_custom(&Subscribed { consumer, topic, name: None });
        }
    }
    for view in model.subscriptions.iter().filter(|subscription| subscription.group.is_none()) {
        facts.emit_custom(&Subscribed { consumer: view.consumer, topic: view.topic, name: None });
    }
}
