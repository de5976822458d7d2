//! Tracks the current register values of every node.
//!
//! ```text
//!   Holds 7 · Holds 8 as a sibling ──▶ 7, 8        Holds 9 ──▶ 9        Lacks ──▶ empty
//!   Crashed ──▶ down: the values are retained until the restart replays those that survived
//! ```
//!
//! Once a node has reported a register, the register stays known even when it is empty.

use super::transactions::{ByNode, FaultStatus};
use crate::{
    base::{digest::StableHasher, list::List},
    checkers::trackers::prelude::*,
};

/// The current register values of all nodes.
#[derive(Clone, Debug, Default)]
pub struct RegisterTracker(ByNode<NodeRegisters>);

#[derive(Clone, Debug, Default)]
struct NodeRegisters {
    down: bool,
    values: Table<u32, List<(i64, Signal)>>,
}

impl RegisterTracker {
    /// Clears all registers and marks every node as up.
    pub fn reset(&mut self) {
        for registers in self.0.iter_mut() {
            registers.down = false;
            registers.values.clear();
        }
    }

    /// Processes a checker event. Returns the node and key of the register it updates, if any.
    pub fn on_signal(&mut self, signal: &Signal) -> Option<(NodeId, u32)> {
        match signal.what {
            SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact) => {
                let key = self.apply_fact(node, fact, signal)?;
                return Some((node, key));
            }
            SignalKind::Crashed(node) => self.0.of(node).down = true,
            SignalKind::Booted(node) => {
                let registers = self.0.of(node);
                registers.down = false;
                registers.values.values_mut().for_each(List::clear);
            }
            SignalKind::Invoked(..)
            | SignalKind::Ended(..)
            | SignalKind::Disturbed
            | SignalKind::Healed => {}
        }
        None
    }

    fn apply_fact(&mut self, node: NodeId, fact: Fact, signal: &Signal) -> Option<u32> {
        match fact {
            Fact::Holds { key, value, beside } => {
                let values = self.0.of(node).values.entry_or_default(key);
                if beside == 0 {
                    values.clear();
                }
                values.push((value, *signal));
                Some(key)
            }
            Fact::Lacks { key } => {
                self.0.of(node).values.entry_or_default(key).clear();
                Some(key)
            }
            _ => None, // No other fact describes a whole register.
        }
    }

    /// Returns a node's values for a register, each with the checker event that reported it.
    pub fn of(&self, node: NodeId, key: u32) -> &[(i64, Signal)] {
        let registers = self.0.get(node);
        registers.and_then(|registers| registers.values.get(&key)).map_or(&[], |list| list)
    }

    /// Returns the keys of all registers that the node has ever reported.
    pub fn known_to(&self, node: NodeId) -> impl Iterator<Item = u32> {
        self.0.get(node).into_iter().flat_map(|registers| registers.values.keys().copied())
    }

    /// Returns a register's values on all nodes.
    pub fn anywhere(&self, key: u32) -> impl Iterator<Item = i64> {
        self.0.iter().flat_map(move |(node, _)| self.of(node, key)).map(|(value, _)| *value)
    }

    /// Iterates over the registers of the nodes that are up.
    pub fn live_registers(&self) -> impl Iterator<Item = (NodeId, u32, &[(i64, Signal)])> {
        let live = self.0.iter().filter(|(_, registers)| !registers.down);
        live.flat_map(|(node, registers)| {
            registers.values.iter().map(move |(key, stored)| (node, *key, stored.as_slice()))
        })
    }

    /// Returns whether a node stores `value` under `key`, excluding nodes that are down for good.
    pub(crate) fn survives(&self, key: u32, value: i64, faults: &FaultStatus) -> bool {
        let mut surviving =
            self.0.iter().filter(|(_, at)| !(at.down && faults.are_crashes_final()));
        surviving.any(|(node, _)| self.of(node, key).iter().any(|(stored, _)| *stored == value))
    }

    /// Hashes every node's up/down status and register values.
    pub fn fold(&self, fold: &mut StableHasher) {
        for (node, registers) in self.0.iter() {
            fold.words([u64::from(node.0), u64::from(registers.down)]);
            for (key, stored) in &registers.values {
                fold.words([u64::from(*key), stored.len() as u64]);
                stored.iter().for_each(|(value, _)| fold.word(*value as u64));
            }
        }
    }
}
