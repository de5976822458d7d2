//! An outline of a trace: the entries that a summary of the run needs.
//!
//! ```text
//!   kept   faults and boots · each node's last step and disk operation before a crash
//!          each node's last handler · the latest `TAIL_ENTRIES` entries
//!   text   faults, steps, disk operations, and every entry from `text_from` on
//! ```
//!
//! Its size depends on the number of faults, not on the length of the run. Other details come from
//! a rerun. Pruning starts whenever the entries have doubled, which costs constant time per entry.

use super::trace::TraceEntry;
use crate::engine::prelude::*;

/// The number of latest entries that are always kept.
pub(crate) const TAIL_ENTRIES: usize = 10_000;

/// The value of `text_from` for an outline without optional texts.
pub(crate) const NO_TEXT: EventId = EventId(u32::MAX);

/// The state of a recording that keeps only an outline.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outline {
    /// The first event from which all entries have their text.
    text_from: EventId,
    /// The number of entries at which to prune next.
    prune_at: usize,
}

/// The reason to keep an entry.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Relevance {
    Fault,
    Step,
    Disk,
    Handler,
}

fn relevance(kind: TraceKind) -> Option<Relevance> {
    use TraceKind::*;
    match kind {
        Crash | Boot | Pause | Resume | Cut | Mend | Disturb | Heal => Some(Relevance::Fault),
        Step => Some(Relevance::Step),
        Force | Durable | Sync | Synced => Some(Relevance::Disk),
        Deliver | Timer => Some(Relevance::Handler),
        _ => None,
    }
}

impl Outline {
    pub(super) fn new(text_from: EventId) -> Self {
        Self { text_from, prune_at: 2 * TAIL_ENTRIES }
    }

    pub(super) fn keeps_text(&self, event: EventId, kind: TraceKind) -> bool {
        self.text_from <= event
            || relevance(kind).is_some_and(|reason| reason != Relevance::Handler)
    }

    /// Drops the entries that are no part of the outline, if enough have accumulated. Returns
    /// whether it did.
    pub(super) fn prune(&mut self, entries: &mut Vec<TraceEntry>) -> bool {
        if entries.len() < self.prune_at {
            return false;
        }
        let old = &entries[..entries.len() - TAIL_ENTRIES];
        // For each endpoint and relevance: whether a later entry, before the next crash, has it.
        let mut is_superseded: Vec<[bool; 4]> = Vec::new();
        let is_kept = |entry: &TraceEntry| {
            let Some(reason) = relevance(entry.kind) else { return false };
            let who = usize::from(entry.who.0);
            if is_superseded.len() <= who {
                is_superseded.resize(who + 1, [false; 4]);
            }
            if entry.kind == TraceKind::Crash {
                is_superseded[who] = [false; 4];
            }
            reason == Relevance::Fault
                || !std::mem::replace(&mut is_superseded[who][reason as usize], true)
        };
        let mut kept: Vec<bool> = old.iter().rev().map(is_kept).collect();
        entries.retain(|_| kept.pop().unwrap_or(true));
        self.prune_at = 2 * entries.len();
        true
    }
}
