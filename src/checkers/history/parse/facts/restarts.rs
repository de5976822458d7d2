//! Decides which facts a node still knows after `booted`.
//!
//! ```text
//!   Voted · crashed · booted · replays Voted       the replayed ones, as in a simulation
//!   Voted · crashed · booted, "facts":"kept"       all: a replay of each is inserted
//!   Voted · crashed · booted, "facts":"lost"       none
//!   Voted · crashed · booted                       ambiguous: both readings are checked
//! ```
//!
//! Limits: at most [`REPLAYS_MAX`] replays are inserted, since each boot repeats all earlier facts.

use crate::{
    base::ids::EventId,
    checkers::{prelude::*, support::verdicts::ByNode},
    engine::events::custom::{ValueRole, is_custom},
};
use std::collections::BTreeSet;

pub(super) const REPLAYS_MAX: usize = 5_000_000;

/// A set of `booted` lines.
pub(super) type Boots = BTreeSet<(EventId, NodeId)>;

/// Returns the boots that follow facts of their node, if the log does not say what became of those.
///
/// A node that ever replays a fact or reports its recovery is taken to do so after each boot.
pub(super) fn ambiguous_boots(signals: &[Signal], explained: &Boots) -> Vec<(NodeId, Signal)> {
    let mut has_facts = BTreeSet::new();
    let mut reports = BTreeSet::new();
    let mut boots = Vec::new();
    for signal in signals {
        match signal.what {
            SignalKind::Replayed(node, _)
            | SignalKind::Stated(node, Fact::Recovered(_) | Fact::Refuses(_)) => {
                reports.insert(node);
            }
            SignalKind::Stated(node, _) => _ = has_facts.insert(node),
            SignalKind::Booted(node)
                if has_facts.contains(&node) && !explained.contains(&(signal.event, node)) =>
            {
                boots.push((node, *signal));
            }
            _ => {}
        }
    }
    boots.retain(|(node, _)| !reports.contains(node));
    boots
}

/// Inserts a replay of the node's facts after each boot in `kept`. Returns the boot that exceeds
/// [`REPLAYS_MAX`] as an error.
pub(super) fn with_replays(signals: &[Signal], kept: &Boots) -> Result<Vec<Signal>, EventId> {
    let mut known: ByNode<Vec<Fact>> = ByNode::default();
    let mut decoder = FactDecoder::default();
    let mut inserted = 0;
    let mut all = Vec::with_capacity(signals.len());
    for signal in signals {
        all.push(*signal);
        match signal.what {
            SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact) => {
                if !matches!(fact, Fact::Own { kind, .. } if is_custom(kind)) {
                    known.of(node).push(fact);
                } else if let Some(value) = decoder.feed(signal)
                    && value.role == ValueRole::States
                {
                    known.of(node).extend(value.said.facts(ValueRole::States));
                }
            }
            SignalKind::Booted(node) if kept.contains(&(signal.event, node)) => {
                inserted += known.of(node).len();
                if inserted > REPLAYS_MAX {
                    return Err(signal.event);
                }
                let replay = |&fact| Signal { what: SignalKind::Replayed(node, fact), ..*signal };
                all.extend(known.of(node).iter().map(replay));
            }
            SignalKind::Booted(node) => known.of(node).clear(),
            _ => {}
        }
    }
    Ok(all)
}
