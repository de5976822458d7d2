//! The playground's card of a replica or coordinator: its values, versions, hints and quorums.
//!
//! A cell is coloured by its value, so replicas that disagree about a key look different.

use super::{Quorum, versions::Versions};
use crate::{
    base::debug_text::time_or_count,
    engine::api::card::{Card, CardCell, CardContext, Tone},
};

pub(super) fn of(node: &Quorum, context: &CardContext<'_, Quorum>) -> Card {
    let config = context.config();
    let (r, w) = (config.r(), config.w());
    let mut card = Card::new();
    if context.me().0 >= config.replicas() || config.coordinators == 0 {
        card = card.badge(format!("N={} R={r} W={w}", config.n), Tone::Plain);
    }
    for query in node.queries.values().filter(|query| !query.has_replied) {
        card = card.badge(format!("{}/{r} replies", query.responses.len()), Tone::Active);
    }
    for store in node.stores.values().filter(|store| store.reply.is_some()) {
        let acks = store.acked.union(store.hint_acked).len();
        card = card.badge(format!("{acks}/{w} acks"), Tone::Active);
    }
    if context.me().0 >= config.replicas() {
        return card;
    }
    let mut cells = Vec::new();
    for (key, versions) in &node.data {
        add_versions(&mut cells, *key, versions, None);
    }
    for ((home, key), versions) in &node.hints {
        add_versions(&mut cells, *key, versions, Some(context.name(*home)));
    }
    card.strip("stored values", cells)
}

/// Adds a cell per sibling. `home` names the replica that a hint is meant for.
fn add_versions(cells: &mut Vec<CardCell>, key: u32, versions: &Versions, home: Option<&str>) {
    for version in versions.iter() {
        let caption = match home {
            Some(home) => format!("hint for {home}"),
            None => format!("v{}", time_or_count(version.tag.time)),
        };
        let (text, tone) = match version.value {
            0 => (format!("k{key} deleted"), Tone::Muted),
            value => (format!("k{key}={value}"), Tone::Series(value as u32)),
        };
        cells.push(CardCell::new(text).caption(caption).tone(tone).tentative(home.is_some()));
    }
}
