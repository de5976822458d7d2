//! Tracks which nodes are the homes of a register, while a protocol moves registers.
//!
//! ```text
//!   placement r1 r2 r3 ── MovedKeys r1 → r4 ──▶ current r4 r2 r3, former r1
//! ```
//!
//! No request uses the copy of a former home, so it neither keeps a write nor has to follow one.

use crate::{
    checkers::trackers::prelude::*,
    engine::{
        events::{
            custom::{CustomType as _, FactDecoder},
            facts::MovedKeys,
        },
        sim::runner::Catalog,
    },
};

/// The relation of a node to a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Home {
    Current,
    Former,
    Never,
}

/// The finished moves of a run, in order.
#[derive(Default)]
pub(crate) struct HomeTracker {
    moves: Vec<(NodeId, NodeId)>,
    /// Set while the parts of a move arrive. Other custom facts are not decoded.
    decoder: Option<FactDecoder>,
}

impl HomeTracker {
    pub(crate) fn of(signals: &[Signal]) -> Self {
        let mut tracker = Self::default();
        signals.iter().for_each(|signal| tracker.on_signal(signal));
        tracker
    }

    pub(crate) fn reset(&mut self) {
        self.moves.clear();
        self.decoder = None;
    }

    #[inline]
    pub(crate) fn on_signal(&mut self, signal: &Signal) {
        let SignalKind::Stated(_, Fact::Own { kind, .. }) = signal.what else { return };
        if kind == MovedKeys::INFO.kind {
            self.decoder = Some(FactDecoder::default());
        }
        if let Some(decoded) = self.decoder.as_mut().and_then(|decoder| decoder.feed(signal)) {
            self.decoder = None;
            self.moves.extend(decoded.said.decode().map(|MovedKeys { from, to }| (from, to)));
        }
    }

    pub(crate) fn home(&self, catalog: &Catalog, node: NodeId, key: u32) -> Home {
        let Some(placement) = catalog.placement else { return Home::Never };
        let mut home = if placement.is_home(node, key) { Home::Current } else { Home::Never };
        if self.moves.is_empty() {
            return home;
        }
        let mut homes = placement.homes(key);
        for &(from, to) in &self.moves {
            homes = MovedKeys { from, to }.applied_to(homes);
            if homes.contains(node) {
                home = Home::Current;
            } else if home == Home::Current {
                home = Home::Former;
            }
        }
        home
    }
}
