//! The playground's card of a primary, replica or monitor: its role, term and log.
//!
//! Entries are coloured by term, and dashed until this node knows that they are committed.

use super::{PrimaryReplica, Role};
use crate::{
    base::ids::Lsn,
    engine::api::card::{Card, CardCell, CardContext, Tone},
};

pub(super) fn of(node: &PrimaryReplica, context: &CardContext<'_, PrimaryReplica>) -> Card {
    if context.config().monitors().contains(context.me()) {
        let (term, holder) = node.granted;
        let mut card = Card::new().role("monitor", Tone::Plain);
        if node.suspects_primary {
            card = card.badge("suspects the primary", Tone::Warning);
        }
        return match term.0 {
            0 => card,
            term => card.field(&format!("term {term} granted to"), context.name(holder)),
        };
    }
    let (role, tone) = match node.role {
        Role::Follower => ("replica", Tone::Plain),
        Role::Candidate => ("candidate", Tone::Warning),
        Role::Leader => ("primary", Tone::Active),
    };
    let term = node.term.0;
    let mut card = Card::new().role(role, tone).badge(format!("term {term}"), Tone::Series(term));
    if let Some(primary) = node.primary.filter(|_| node.role == Role::Follower) {
        card = card.badge(format!("follows {}", context.name(primary)), Tone::Plain);
    }
    // The commit index is volatile, but a crash does not undo a commit.
    let committed = context.crashed_state().unwrap_or(node).commit_index;
    let mut cells = Vec::new();
    for (lsn, entry) in (1..).zip(node.log.entries_after(Lsn(0), usize::MAX).0.iter()) {
        let term = node.log.entry_position(Lsn(lsn)).0.0;
        let cell = CardCell::new(format!("k{}={}", entry.key, entry.value));
        let cell = cell.caption(format!("{lsn} T{term}")).tone(Tone::Series(term));
        cells.push(cell.tentative(Lsn(lsn) > committed));
    }
    card.strip("log (dashed: uncommitted)", cells)
}
