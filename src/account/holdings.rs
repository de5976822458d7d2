//! Holdings: what every node holds in its registers now.
//!
//! ```text
//!   Holds 7 · Holds 8 beside it ──▶ 7, 8        Holds 9 ──▶ 9        Lacks ──▶ nothing
//!   Crashed ──▶ down: its disk keeps it until the boot tells what survived
//! ```
//!
//! A register that a node ever spoke of stays known, though it hold nothing any more.

use super::knowledge::ByNode;
use crate::{
    base::{digest::Fold, ids::NodeId, list::List, table::Table},
    engine::{
        facts::Fact,
        signal::{Signal, What},
    },
};

/// What all nodes hold.
#[derive(Clone, Debug, Default)]
pub struct Holdings(ByNode<Holder>);

#[derive(Clone, Debug, Default)]
struct Holder {
    down: bool,
    held: Table<u32, List<(i64, Signal)>>,
}

impl Holdings {
    /// Nobody holds anything, all are up.
    pub fn reset(&mut self) {
        for holder in self.0.iter_mut() {
            holder.down = false;
            holder.held.clear();
        }
    }

    /// Takes one signal. Gives the register that it speaks of, and its node.
    pub fn on_signal(&mut self, signal: &Signal) -> Option<(NodeId, u32)> {
        match signal.what {
            What::Stated(node, fact) | What::Replayed(node, fact) => {
                let key = self.learn(node, fact, signal)?;
                return Some((node, key));
            }
            What::Crashed(node) => self.0.of(node).down = true,
            What::Booted(node) => {
                let holder = self.0.of(node);
                holder.down = false;
                holder.held.values_mut().for_each(List::clear);
            }
            What::Invoked(..) | What::Ended(..) | What::Disturbed | What::Healed => {}
        }
        None
    }

    fn learn(&mut self, node: NodeId, fact: Fact, signal: &Signal) -> Option<u32> {
        match fact {
            Fact::Holds { key, value, beside } => {
                let values = self.0.of(node).held.entry_or_default(key);
                if beside == 0 {
                    values.clear();
                }
                values.push((value, *signal));
                Some(key)
            }
            Fact::Lacks { key } => {
                self.0.of(node).held.entry_or_default(key).clear();
                Some(key)
            }
            _ => None, // No other word is about a register as a whole.
        }
    }

    /// The values that a node holds in a register, each with the signal that said so.
    pub fn of(&self, node: NodeId, key: u32) -> &[(i64, Signal)] {
        let holder = self.0.get(node);
        holder.and_then(|holder| holder.held.get(&key)).map_or(&[], |list| list)
    }

    /// The registers that a node ever spoke of.
    pub fn known_to(&self, node: NodeId) -> impl Iterator<Item = u32> {
        self.0.get(node).into_iter().flat_map(|holder| holder.held.keys().copied())
    }

    /// The values that anybody holds in a register.
    pub fn anywhere(&self, key: u32) -> impl Iterator<Item = i64> {
        self.0.iter().flat_map(move |(node, _)| self.of(node, key)).map(|(value, _)| *value)
    }

    /// What each node that is up holds, register by register.
    pub fn of_the_living(&self) -> impl Iterator<Item = (NodeId, u32, &[(i64, Signal)])> {
        let living = self.0.iter().filter(|(_, holder)| !holder.down);
        living.flat_map(|(node, holder)| {
            holder.held.iter().map(move |(key, held)| (node, *key, held.as_slice()))
        })
    }

    /// Whether any node holds a value in a register; one that is down counts with what it held.
    pub fn is_held(&self, key: u32, value: i64) -> bool {
        self.anywhere(key).any(|held| held == value)
    }

    /// Folds in who is down, and who holds what.
    pub fn fold(&self, fold: &mut Fold) {
        for (node, holder) in self.0.iter() {
            fold.words([u64::from(node.0), u64::from(holder.down)]);
            for (key, held) in &holder.held {
                fold.words([u64::from(*key), held.len() as u64]);
                held.iter().for_each(|(value, _)| fold.word(*value as u64));
            }
        }
    }
}
