//! The cards of a system's nodes, and the cells that they share.
//!
//! ```text
//!   service   running   [request=10  deposit: account 1, amount 17, balance 319]
//!   database  accounts  [id=1  balance 302] ╎id=1  balance 319 (uncommitted, request 10)╎
//!   broker    orders    [12 events] [shop: lag 3]
//! ```
//!
//! A cell's caption is a key, written as `--follow` takes it, so that the playground can follow it.

use crate::{
    engine::api::card::{Card, CardCell, CardContext, Tone},
    protocols::system::{
        System,
        mechanisms::replicated_log::Replica,
        model::values::{REQUEST, ROWS},
        prelude::*,
    },
};

/// The number of rows, jobs or entries that a strip lists.
pub(super) const LISTED_MAX: usize = 8;

pub(crate) type Context<'a> = CardContext<'a, System>;

/// Starts the card of a replica with its role.
pub(super) fn replica_card<E: Clone + PartialEq + 'static>(
    replica: &Replica<E>,
    [leader, follower]: [&str; 2],
) -> Card {
    match replica.is_leader() {
        true => Card::new().role(leader, Tone::Active),
        false => Card::new().role(follower, Tone::Plain),
    }
}

/// Returns a cell with the field `key` as its caption, and the other fields between two texts.
pub(super) fn keyed_cell(key: Symbol, fields: &Fields, [before, after]: [&str; 2]) -> CardCell {
    let hidden = [key, *REQUEST, *ROWS];
    let others: Fields = fields.iter().filter(|(name, _)| !hidden.contains(name)).collect();
    let cell = CardCell::new(format!("{before} {others} {after}").trim());
    match fields.get(key) {
        Some(value) => cell.caption(format!("{key}={value}")),
        None => cell,
    }
}

/// Returns the cell of a handler, a saga, a job or a call, with its client request as the key.
pub(super) fn work_cell(name: Symbol, fields: &Fields) -> CardCell {
    let name = name.as_str().split_once('.').map_or(name.as_str(), |(_, member)| member);
    keyed_cell(*REQUEST, fields, [&format!("{name}:"), ""])
}

/// Adds a badge such as `3 queued`, unless the count is zero.
pub(super) fn counted(card: Card, count: usize, what: &str, tone: Tone) -> Card {
    if count == 0 { card } else { card.badge(format!("{count} {what}"), tone) }
}
