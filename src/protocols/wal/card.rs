//! The playground's card of a primary or standby: its log, as its files hold it.
//!
//! ```text
//!   up        4 · 5 ╎ 6 ╎ 7 ╎               6 and 7 are only in the page cache
//!   crashed   4 · 5 · lost · 7              the sector of 7 survived, so the log is torn at 6
//! ```
//!
//! Durability is read from the disk, not from the node, which a lying sync can mislead.

use super::{Role, Wal, pages::Change};
use crate::{
    base::ids::Lsn,
    blocks::journal::{Entry, Survey},
    engine::api::card::{Card, CardCell, CardContext, Tone},
};

/// The longest run of missing records that is shown.
const MISSING_MAX: u32 = 64;

pub(super) fn of(node: &Wal, context: &CardContext<'_, Wal>) -> Card {
    let log = Survey::of(&context.disk().cached_files());
    let durable = Survey::of(&context.disk().stable_files()).last.min(log.last);
    let mut cells: Vec<CardCell> = Vec::new();
    for entry in &log.entries {
        let tone = if entry.lsn > durable { Tone::Active } else { Tone::Good };
        cells.push(cell(entry).tone(tone).tentative(entry.lsn > durable));
    }
    let mut card = Card::new();
    if context.is_down() || matches!(node.role, Role::RecoveryFailed(_)) {
        let written = context.crashed_state().map_or(Lsn(0), |crashed| crashed.journal.last());
        card = add_damage(card, &mut cells, &log, written);
    }
    if !context.is_down() {
        let (role, tone) = role(&node.role);
        card = card.role(role, tone);
    }
    card = card.field("log durable up to", format!("record {}", durable.0));
    card = card.field("responses held back", node.pending_responses.len().to_string());
    card.strip("log (dashed: not synced)", cells)
}

/// Adds the records after the end of the readable log, up to the last one that was written.
fn add_damage(card: Card, cells: &mut Vec<CardCell>, log: &Survey, written: Lsn) -> Card {
    let first = log.last.0 + 1;
    let end = log.detached.iter().map(|entry| entry.lsn).fold(written, Lsn::max).0;
    for lsn in first..=end.min(first + MISSING_MAX) {
        cells.push(match log.detached.iter().find(|entry| entry.lsn.0 == lsn) {
            Some(entry) => cell(entry).tone(Tone::Warning),
            None => CardCell::new("lost").caption(lsn.to_string()).tone(Tone::Bad),
        });
    }
    if log.is_corrupt {
        card.badge(format!("synced record {first} is corrupt"), Tone::Bad)
    } else if !log.detached.is_empty() {
        card.badge(format!("torn write: gap at record {first}"), Tone::Bad)
    } else if first <= end {
        card.badge(format!("lost from record {first} on"), Tone::Bad)
    } else {
        card
    }
}

fn role(role: &Role) -> (&'static str, Tone) {
    match role {
        Role::Primary => ("primary", Tone::Active),
        Role::AwaitingLease => ("awaiting lease", Tone::Warning),
        Role::Standby => ("standby", Tone::Plain),
        Role::Promoted => ("promoted", Tone::Active),
        Role::Deposed => ("deposed", Tone::Muted),
        Role::RecoveryFailed(_) => ("recovery failed", Tone::Bad),
    }
}

fn cell(entry: &Entry) -> CardCell {
    let Change { key, value } = Change::decode(&entry.payload);
    CardCell::new(format!("k{key}={value}")).caption(entry.lsn.0.to_string())
}
