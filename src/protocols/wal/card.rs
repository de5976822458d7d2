//! The playground's card of a primary or standby: its log, as its files hold it.
//!
//! ```text
//!   up        4 · 5 ╎ 6 ╎ 7 ╎               6 and 7 are only in the page cache
//!   crashed   4 · 5 · lost · intact          the sector of 7 survived, so the log is torn at 6
//! ```
//!
//! Durability is read from the disk, not from the node, which a lying sync can mislead.

use super::{Role, Wal, pages::Change, records::TxnRecord};
use crate::{
    base::ids::Lsn,
    engine::api::card::{Card, CardCell, CardContext, Tone},
    protocols::blocks::journal::{Entry, Survey},
};

pub(super) fn of(node: &Wal, context: &CardContext<'_, Wal>) -> Card {
    let log = Survey::of(context.disk().cached_files());
    let durable = Survey::of(context.disk().stable_files()).last.min(log.last);
    let mut cells: Vec<CardCell> = Vec::new();
    for entry in &log.entries {
        let tone = if entry.lsn > durable { Tone::Active } else { Tone::Good };
        cells.push(
            cell(entry, context.config().transactions.is_some())
                .tone(tone)
                .tentative(entry.lsn > durable),
        );
    }
    let mut card = Card::new();
    if context.is_down() || matches!(node.role, Role::RecoveryFailed(_)) {
        let written = context.crashed_state().map_or(Lsn(0), |crashed| crashed.journal.last());
        card = add_damage(card, &mut cells, &log, written);
    }
    card = card.field("durable up to", format!("record {}", durable.0));
    if !context.is_down() {
        let (role, tone) = role(&node.role);
        let held = node.pending_responses.len();
        card = card.role(role, tone).field("responses held back", held.to_string());
        if let Some(table) = &node.transactions {
            let open: Vec<String> = table.open.keys().map(ToString::to_string).collect();
            let dirty = node.pages.values().filter(|page| page.is_dirty()).count();
            let name = if node.role == Role::Undoing { "losers" } else { "open" };
            card =
                card.field(name, if open.is_empty() { "none".to_owned() } else { open.join(", ") });
            card = card.field("changed pages in memory", dirty.to_string());
        }
    }
    card.strip("log (dashed: not synced)", cells)
}

/// Adds the records after the end of the readable log, up to the last one that was written. A cell
/// stands for a run of records that are all lost or all intact.
fn add_damage(card: Card, cells: &mut Vec<CardCell>, log: &Survey, written: Lsn) -> Card {
    let gap = log.last.0 + 1;
    let end = log.detached.iter().copied().fold(written, Lsn::max).0;
    let is_intact = |lsn| log.detached.contains(&Lsn(lsn));
    let mut first = gap;
    for last in gap..=end {
        if last < end && is_intact(last + 1) == is_intact(last) {
            continue;
        }
        let (text, tone) =
            if is_intact(last) { ("intact", Tone::Warning) } else { ("lost", Tone::Bad) };
        let range = if first == last { last.to_string() } else { format!("{first}–{last}") };
        cells.push(CardCell::new(text).caption(range).tone(tone));
        first = last + 1;
    }
    if log.is_corrupt {
        card.badge(format!("synced record {gap} is corrupt"), Tone::Bad)
    } else if !log.detached.is_empty() {
        let card = card.badge(format!("torn write: gap at record {gap}"), Tone::Bad);
        card.field("recovery discards", format!("{gap}–{end}"))
    } else if gap <= end {
        card.badge(format!("lost from record {gap} on"), Tone::Bad)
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
        Role::Undoing => ("undoing", Tone::Warning),
        Role::Deposed => ("deposed", Tone::Muted),
        Role::RecoveryFailed(_) => ("recovery failed", Tone::Bad),
    }
}

fn cell(entry: &Entry, has_transactions: bool) -> CardCell {
    let text = if has_transactions {
        match TxnRecord::decode(&entry.payload) {
            TxnRecord::Update { txn, account, delta } => format!("{txn} a{account}{delta:+}"),
            TxnRecord::Compensation { txn, undoes, .. } => format!("{txn} undo {}", undoes.0),
            TxnRecord::Commit(txn) => format!("{txn} commit"),
            TxnRecord::Rollback(txn) => format!("{txn} abort"),
        }
    } else {
        let Change { key, value } = Change::decode(&entry.payload);
        format!("k{key}={value}")
    };
    CardCell::new(text).caption(entry.lsn.0.to_string())
}
