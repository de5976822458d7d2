//! The webhooks of an external API.
//!
//! ```text
//!   ● effect ──delay──▶ Call(handler) ──success │ refusal──▶ ● ended
//!        └──another delay──▶ a duplicate    └─ failure │ timeout ──▶ retried, and at last given up
//! ```
//!
//! Delays are independent, so webhooks overtake each other and the response to their call. A
//! restart sends those again that had not ended.
//!
//! Stripe's page on webhooks warns that one change can yield two events with different ids. Half of
//! its duplicates are assumed to be of that kind.

use super::{External, operation};
use crate::{
    engine::{api::context::Delay, network::tcp::Connection},
    protocols::system::{
        components::{
            Ctx,
            client::Client,
            counting::{count_input, reach_at},
            director::{self, Backlog},
            model,
        },
        model::{
            Component, Model, WebhookModel,
            messages::{Record, Request, Response, Timer},
            values::{Context, EVENT_ID, id_of, qualified, topic_of},
        },
        prelude::*,
    },
    vocabulary::system::{AwaitsRetry, Deferred, EventCommitted, GivenUp},
};
use serde::Serialize;
use std::collections::BTreeMap;

const NUMBERS_PER_API: u32 = 10_000_000;
/// The number of the copy that has an `event_id` of its own, and the distance to that id.
const SECOND_EVENT: u16 = 3;
const SECOND_EVENT_OFFSET: u32 = NUMBERS_PER_API / 2;

/// Returns the id by which `EndToEnd` knows a call, if it is a webhook.
pub(crate) fn webhook_id(from: NodeId, fields: &Fields, model: &Model) -> Option<u64> {
    let Component::External(api) = model.nodes[usize::from(from.0)].1 else { return None };
    let event = fields.get(*EVENT_ID)?.as_int()? as u32;
    let is_second = event % NUMBERS_PER_API >= SECOND_EVENT_OFFSET;
    Some(id_in(api, if is_second { event - SECOND_EVENT_OFFSET } else { event }))
}

fn id_in(api: usize, number: u32) -> u64 {
    id_of(&("webhook", api, number))
}

#[derive(Clone, Serialize)]
pub(super) struct Webhooks {
    /// The latest number. Durable.
    count: u32,
    /// The operation and the fields of each webhook, by its number. Durable.
    sent: BTreeMap<u32, Webhook>,
    client: Client<u32>,
}

#[derive(Clone, Serialize)]
struct Webhook {
    operation: Symbol,
    context: Context,
    has_ended: bool,
}

impl Webhooks {
    /// Each API numbers its webhooks in a range of its own.
    pub(super) fn new(api: usize) -> Self {
        Self {
            count: api as u32 * NUMBERS_PER_API,
            sent: BTreeMap::new(),
            client: Client::default(),
        }
    }

    pub(super) fn next_number(&self) -> u32 {
        self.count + 1
    }

    pub(super) fn apply(&mut self, record: &Record) {
        match *record {
            Record::Booted(count) => self.client.apply_boot(count),
            Record::WebhookEnded(number) => {
                self.sent.entry(number).and_modify(|webhook| webhook.has_ended = true);
            }
            Record::External(ref record) => {
                let Some(number) = record.webhook else { return };
                let mut context = record.call.context.clone();
                context.fields.set(*EVENT_ID, Scalar::Int(number.into()));
                let operation = record.call.operation;
                self.sent.insert(number, Webhook { operation, context, has_ended: false });
                self.count = number;
            }
            _ => unreachable!("an external API logs nothing else"),
        }
    }
}

impl Webhook {
    fn model<'a>(&self, ctx: &Ctx<'a>) -> &'a WebhookModel {
        operation(self.operation, ctx).webhook.as_ref().expect("the operation has a webhook")
    }

    fn schedule(&self, number: u32, copy: u16, ctx: &mut Ctx<'_>) -> Delay {
        let label = qualified(self.operation, "webhook");
        let topic = topic_of(&self.context.fields);
        let delay = ctx.delay(label.as_str(), topic, &self.model(ctx).delay);
        ctx.set_timer(delay, Timer::SendWebhook(number, copy));
        delay
    }
}

impl External {
    fn webhooks(&mut self) -> &mut Webhooks {
        self.webhooks.as_mut().expect("only an API with webhooks makes calls")
    }

    pub(crate) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        let Some(Webhooks { sent, client, .. }) = &mut self.webhooks else { return };
        client.on_boot(ctx);
        for (&number, webhook) in sent.iter().filter(|(_, webhook)| !webhook.has_ended) {
            webhook.schedule(number, 1, ctx);
        }
    }

    pub(super) fn begin_webhook(&mut self, number: u32, ctx: &mut Ctx<'_>) {
        let id = id_in(self.index, number);
        let at = ctx.now().as_nanos();
        let is_stripe = self.is_stripe(ctx);
        let webhook = &self.webhooks().sent[&number];
        let (Delay::Exactly(delay) | Delay::Between(_, delay)) = webhook.schedule(number, 1, ctx);
        count_input(model(ctx).probes.handlers[&webhook.model(ctx).callee.operation], ctx);
        let topic = webhook.operation;
        let name = "Webhook".into();
        let fields = webhook.context.fields.clone();
        let label = qualified(topic, "duplicated").as_str();
        if director::chance(label, topic_of(&fields), webhook.model(ctx).duplicates, ctx) {
            let label = qualified(topic, "second_event").as_str();
            let is_second = is_stripe && ctx.choose(label, topic_of(&fields), 2) == 1;
            webhook.schedule(number, if is_second { SECOND_EVENT } else { 2 }, ctx);
        }
        ctx.emit_facts(None, |facts| {
            facts.emit_custom(&EventCommitted {
                id,
                topic,
                name,
                fields,
                deleted: 0,
                at,
                commit: None,
            });
            facts.emit_custom(&Deferred { id, delay: delay.as_nanos() });
        });
    }

    pub(super) fn on_webhook_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let Webhooks { sent, client, .. } = self.webhooks();
        let ended = match timer {
            Timer::Call(timer) => client.on_timer(timer, ctx),
            Timer::SendWebhook(number, copy) => {
                let Webhook { operation, mut context, .. } = sent[&number].clone();
                if copy == SECOND_EVENT {
                    let event = number + SECOND_EVENT_OFFSET;
                    context.fields.set(*EVENT_ID, Scalar::Int(event.into()));
                }
                let callee = sent[&number].model(ctx).callee;
                let name = qualified(operation, "webhook");
                ctx.emit_facts(None, |facts| facts.emit_fields(name, &context.fields));
                let request = Request::Call(callee.invocation(&context));
                let call =
                    client.call(number, callee.route, request, topic_of(&context.fields), ctx);
                call.err().map(|reason| (number, Response::Failed(reason)))
            }
            _ => unreachable!("an external API sets no other timer"),
        };
        self.end_webhook(ended, ctx);
    }

    pub(crate) fn is_connected(&self, connection: Connection) -> bool {
        self.webhooks.as_ref().is_some_and(|webhooks| webhooks.client.is_connected(connection))
    }

    pub(crate) fn on_response(
        &mut self,
        from: NodeId,
        id: CallId,
        response: Response,
        ctx: &mut Ctx<'_>,
    ) {
        let ended = self.webhooks().client.on_response(from, id, response, ctx);
        self.end_webhook(ended, ctx);
    }

    fn end_webhook(&mut self, ended: Option<(u32, Response)>, ctx: &mut Ctx<'_>) {
        let Some((number, response)) = ended else { return };
        if let Response::Failed(_) | Response::Refused(_) = response {
            reach_at(ctx.me(), Situation::WebhookFailed, ctx);
        }
        if let Response::Failed(_) = response {
            let id = id_in(self.index, number);
            ctx.emit_facts(None, |facts| facts.emit_custom(&GivenUp { id }));
            let Webhook { operation, context, .. } = &self.webhooks().sent[&number];
            let name = qualified(*operation, "webhook_dropped");
            ctx.emit_facts(None, |facts| facts.emit_fields(name, &context.fields));
        }
        self.apply(&ctx.write(Record::WebhookEnded(number)).into_inner());
    }

    pub(crate) fn backlog(&self) -> Backlog {
        let Some(Webhooks { sent, client, .. }) = &self.webhooks else { return Backlog::None };
        let of_webhook = |(number, webhook): (&u32, &Webhook)| match webhook.has_ended {
            true => Backlog::None,
            false if client.waiters().any(|called| called == number) => Backlog::Unfinished,
            false => Backlog::Undelivered,
        };
        sent.iter().map(of_webhook).max().unwrap_or_default()
    }

    /// Reports the webhooks that a longer run would send again.
    pub(crate) fn final_facts(&self, facts: &mut Facts) {
        let all = self.webhooks.iter().flat_map(|webhooks| &webhooks.sent);
        for (&number, _) in all.filter(|(_, webhook)| !webhook.has_ended) {
            facts.emit_custom(&AwaitsRetry { id: id_in(self.index, number) });
        }
    }
}
