//! A look-aside cache: expiry, invalidation, and optionally guarded fills.
//!
//! ```text
//!   Get ──▶ Miss(time) ──▶ the handler reads the database ──▶ Fill(time)
//!                 Invalidate in between ──▶ a guarded fill is rejected
//! ```
//!
//! The guard is the lease of Nishtala et al. (2013), *Scaling Memcache at Facebook*. It does not help
//! against a fill from a lagging standby. The cache logs nothing, so a restart empties it.

use super::{
    Ctx,
    card::{LISTED_MAX, counted, keyed_cell},
    model,
};
use crate::{
    base::order::Order as _,
    engine::api::card::{Card, Tone},
    protocols::system::{
        model::{
            Model, Named,
            messages::{
                ReplyTo, Response,
                stores::{CacheCommand, CacheRequest},
            },
            values::{Reason, qualified},
        },
        prelude::*,
    },
};
use serde::Serialize;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Serialize)]
enum Slot {
    /// The entry has been missing since this time.
    Missed(Time),
    /// The entry, and the time of its fill.
    Filled(Fields, Time),
}

/// The state of a cache.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Cache {
    index: usize,
    slots: BTreeMap<Scalar, Slot>,
}

impl Cache {
    pub(crate) fn new(index: usize) -> Self {
        Self { index, slots: BTreeMap::new() }
    }

    /// Lists the entries that were filled last.
    pub(crate) fn card(&self, model: &Model) -> Card {
        let settings = &model.caches[self.index].settings;
        let mut filled = Vec::new();
        for slot in self.slots.values() {
            if let Slot::Filled(fields, at) = slot {
                filled.push((*at, fields));
            }
        }
        filled.order_by_key(|(at, _)| *at);
        let cells = filled[filled.len().saturating_sub(LISTED_MAX)..].iter().map(|(at, fields)| {
            let expiry =
                settings.ttl.map(|ttl| format!("(until {})", (*at + ttl).as_seconds_text(3)));
            keyed_cell(settings.key, fields, ["", &expiry.unwrap_or_default()])
        });
        counted(Card::new(), filled.len(), "cached", Tone::Plain).strip("entries", cells.collect())
    }

    pub(crate) fn on_request(&mut self, to: ReplyTo, request: CacheRequest, ctx: &mut Ctx<'_>) {
        let Named { name, settings, .. } = &model(ctx).caches[self.index];
        let now = ctx.now();
        let CacheRequest { command, mut fields } = request;
        let Some(key) = fields.get(settings.key) else {
            return to.send(Response::Refused(Reason::BadField), ctx);
        };
        let is_fresh =
            |filled_at: Time| settings.ttl.is_none_or(|ttl| now.saturating_since(filled_at) < ttl);
        let (verb, response) = match (command, self.slots.get(&key)) {
            (CacheCommand::Get, Some(Slot::Filled(entry, at))) if is_fresh(*at) => {
                fields = with_entry(fields, entry, ctx);
                ("hit", Response::Done(fields.clone().into()))
            }
            (CacheCommand::Get, Some(Slot::Missed(since))) => ("miss", Response::Miss(*since)),
            (CacheCommand::Get, _) => {
                self.slots.insert(key, Slot::Missed(now));
                ("miss", Response::Miss(now))
            }
            (CacheCommand::Fill(miss), slot) => {
                if settings.guarded_fills
                    && !matches!(slot, Some(Slot::Missed(since)) if miss == Some(*since))
                {
                    return to.send(Response::Ok, ctx);
                }
                self.slots.insert(key, Slot::Filled(fields.clone(), now));
                ("filled", Response::Ok)
            }
            (CacheCommand::Invalidate, _) => {
                if !settings
                    .loses_invalidations
                    .is_some_and(|chance| super::director::chance("lost", to.topic, chance, ctx))
                {
                    self.slots.remove(&key);
                }
                ("invalidated", Response::Ok)
            }
        };
        ctx.emit_facts(None, |facts| facts.emit_fields(qualified(*name, verb), &fields));
        to.send(response, ctx);
    }
}

/// Copies an entry into a handler's fields, as a read of its row would.
fn with_entry(mut fields: Fields, entry: &Fields, ctx: &Ctx<'_>) -> Fields {
    let tables = &model(ctx).tables;
    for (name, value) in entry.iter() {
        if fields.get(name).is_none() || tables.values().any(|table| table.columns.contains(&name))
        {
            fields.set(name, value);
        }
    }
    fields
}
