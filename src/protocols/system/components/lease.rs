//! A lease service: one holder per key, expiry, renewal and fencing tokens.
//!
//! ```text
//!   Acquire ──free or expired──▶ ● token + 1 ──▶ Renew … ──▶ Release │ expiry
//! ```
//!
//! A holder is not told that its lease has expired. Only a `Fence` in its transaction stops it from
//! writing afterwards (Kleppmann, 2016, *How to do distributed locking*).

use super::{
    Ctx,
    card::{Context, LISTED_MAX},
    model,
};
use crate::{
    base::order::Order as _,
    engine::api::card::{Card, CardCell},
    protocols::system::{
        Step,
        model::{
            Model, Named,
            messages::{
                ReplyTo, Response,
                stores::{LeaseCommand, LeaseRecord, LeaseRequest},
            },
            values::{Reason, TOKEN, qualified},
        },
        prelude::*,
    },
};
use serde::Serialize;
use std::collections::BTreeMap;

/// The state of a lease service. All of it is durable.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct LeaseService {
    index: usize,
    leases: BTreeMap<Scalar, LeaseRecord>,
}

impl LeaseService {
    pub(crate) fn new(index: usize) -> Self {
        Self { index, leases: BTreeMap::new() }
    }

    pub(crate) fn apply(&mut self, record: LeaseRecord) {
        self.leases.insert(record.key, record);
    }

    /// Lists the grants that end last.
    pub(crate) fn card(&self, model: &Model, context: &Context<'_>) -> Card {
        let name = model.leases[self.index].settings.key;
        let mut leases: Vec<&LeaseRecord> = self.leases.values().collect();
        leases.order_by_key(|lease| lease.until);
        let cells = leases[leases.len().saturating_sub(LISTED_MAX)..].iter().map(|lease| {
            let holder = context.name(lease.request.0);
            let until = lease.until.as_seconds_text(3);
            let text = format!("{holder} has token {} until {until}", lease.token);
            CardCell::new(text).caption(format!("{name}={}", lease.key))
        });
        Card::new().strip("leases", cells.collect())
    }

    pub(crate) fn on_request(&mut self, to: ReplyTo, request: LeaseRequest, ctx: &mut Ctx<'_>) {
        let Named { name, settings, .. } = &model(ctx).leases[self.index];
        let now = ctx.now();
        let LeaseRequest { command, fields } = request;
        let Some(key) = fields.get(settings.key) else {
            return to.send(Response::Refused(Reason::BadField), ctx);
        };
        let last = self.leases.get(&key).copied();
        let is_holder = |lease: &LeaseRecord| fields.get(*TOKEN) == Some(Scalar::Int(lease.token));
        let granted =
            |token| Response::Done(fields.clone().with(*TOKEN, Scalar::Int(token)).into());
        let (lease, verb) = match (command, last.filter(|lease| now < lease.until)) {
            (LeaseCommand::Acquire, Some(lease)) if lease.request == to.request() => {
                return to.send(granted(lease.token), ctx);
            }
            (LeaseCommand::Acquire, Some(_)) => {
                return to.send(Response::Refused(Reason::LeaseHeld), ctx);
            }
            (LeaseCommand::Acquire, None) => {
                let token = last.map_or(0, |lease| lease.token) + 1;
                (
                    LeaseRecord { key, token, request: to.request(), until: now + settings.ttl },
                    "acquired",
                )
            }
            (LeaseCommand::Renew, Some(lease)) if is_holder(&lease) => {
                (LeaseRecord { until: now + settings.ttl, ..lease }, "renewed")
            }
            (LeaseCommand::Release, Some(lease)) if is_holder(&lease) => {
                (LeaseRecord { until: now, ..lease }, "released")
            }
            _ => return to.send(Response::Ok, ctx),
        };
        self.apply(*ctx.force_grouped(Step::Force, Box::new(lease)).into_inner());
        let event = fields.clone().with(*TOKEN, Scalar::Int(lease.token));
        ctx.emit_facts(None, |facts| facts.emit_fields(qualified(*name, verb), &event));
        to.send(
            if command == LeaseCommand::Acquire { granted(lease.token) } else { Response::Ok },
            ctx,
        );
    }
}
