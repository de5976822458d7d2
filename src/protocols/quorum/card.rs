//! The playground's card of a replica or coordinator: its values, hints, quorums and background work.
//!
//! ```text
//!   coordinator   N=3 R=1 W=2 · 1/2 acks        replica   k0=5 version 2 · k1=7 hint for r3
//! ```
//!
//! A cell is coloured by its value, so replicas that disagree about a key look different. The key that
//! a replica stored last comes last.

use super::{Quorum, Record, moves::Ring, purge::Round, settings::Order, versions::Versions};
use crate::{
    base::{table::Table, time::Time},
    engine::api::card::{Card, CardCell, CardContext, Tone},
};

pub(super) fn of(node: &Quorum, context: &CardContext<'_, Quorum>) -> Card {
    let config = context.config();
    let r = config.r();
    let w = config.w();
    let order = config.order();
    let mut card = Card::new();
    if context.me().0 >= config.replicas() || config.coordinators == 0 {
        card = card.badge(format!("N={} R={r} W={w}", config.n), Tone::Plain);
    }
    for query in node.queries.values().filter(|query| !query.has_replied) {
        card = card.badge(format!("{}/{r} replies", query.responses.len()), Tone::Active);
    }
    for store in node.stores.values().filter(|store| store.reply.is_some()) {
        let acks = store.acked.union(store.hint_acked).len() + store.repeated_acks;
        card = card.badge(format!("{acks}/{} acks", w + store.pending.len()), Tone::Active);
    }
    if node.ring != Ring::default() {
        let tone = if node.is_moving() { Tone::Warning } else { Tone::Muted };
        card = card.badge(format!("{:?}", node.ring), tone);
    }
    if let Some(refill) = &node.refill {
        card = card.badge(format!("refilling, {} copied", refill.sources.len()), Tone::Warning);
    }
    if let Some((key, purging)) = node.purges.first() {
        let asked = match purging.round {
            Round::Homes => "homes",
            Round::Coordinators => "coordinators",
            Round::Fallbacks => "fallbacks",
        };
        card = card.badge(format!("purge k{key}: {asked}"), Tone::Active);
    }
    if context.me().0 >= config.replicas() {
        let mut cells = Vec::new();
        if let Some(query) = node.queries.values().last() {
            for (replica, versions) in &query.responses {
                cells.extend(
                    siblings(query.key, versions, order)
                        .map(|cell| cell.caption(context.name(*replica))),
                );
            }
        }
        return if cells.is_empty() { card } else { card.strip("replies", cells) };
    }
    let mut cells = Vec::new();
    let mut positions: Table<u32, usize> = Table::new();
    let mut keys: Vec<(u32, bool)> = Vec::new();
    for (record, is_durable) in context.records() {
        if let Record::Kept(key, _) = record {
            positions.insert(*key, keys.len());
            keys.push((*key, is_durable));
        }
    }
    for (position, (key, is_durable)) in keys.into_iter().enumerate() {
        if let Some(versions) =
            node.data.get(&key).filter(|_| positions.get(&key) == Some(&position))
        {
            cells.extend(siblings(key, versions, order).map(|cell| cell.tentative(!is_durable)));
        }
    }
    for ((home, key), versions) in &node.hints {
        let caption = format!("hint for {}", context.name(*home));
        cells.extend(siblings(*key, versions, order).map(|cell| cell.caption(&caption)));
    }
    card.strip("stored values", cells)
}

/// Returns a cell per version of a key.
fn siblings(key: u32, versions: &Versions, order: Order) -> impl Iterator<Item = CardCell> {
    versions.iter().map(move |version| {
        let (text, tone) = match version.value {
            0 => (format!("k{key} deleted"), Tone::Muted),
            value => (format!("k{key}={value}"), Tone::Series(value as u32)),
        };
        let caption = match order {
            Order::Query | Order::VersionVectors => format!("version {}", version.tag.time),
            Order::CoordinatorClock | Order::ClientClock => {
                format!("at {}", Time::from_nanos(version.tag.time).as_seconds_text(4))
            }
        };
        CardCell::new(text).caption(caption).tone(tone)
    })
}
