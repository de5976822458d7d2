//! The lineage: the one log that is served, position by position, and what became of writes in it.
//!
//! ```text
//!   p1  logged 1 2 3 4 5 6 ─╳ boot ── recovered 4 ── logged 5′ 6′ ─╳
//!   p2      applied 1 2 3 4                             applied 5′    recovered 5 ── logged 6″ …
//!
//!   lineage   1 2 3 4 5 6   ──▶   1 2 3 4   ──▶   1 2 3 4 5′ 6′   ──▶   1 2 3 4 5′   ──▶   … 6″
//!                                 own recovery: 5 6 lost               takeover: 6′ lost
//! ```
//!
//! Three judges ask what was lost, and by whom, so they share this fold. The node that logs serves;
//! another one that recovers takes the lineage over, and what the former logs afterwards is astray.
//! A write is known by its key and value, so the lineage tells where it stands; of one that stands
//! nowhere this keeps what took it. Comparing the logs of nodes was rejected: positions that two
//! nodes gave to different changes would look alike.
//!
//! Where nodes lead terms, whoever leads the newest term brings its own log: `branches.rs` knows
//! which that is. An end that one primary had cut can return with the next.
//!
//! Limits: one lineage per run, and values that are written once. A node that follows another
//! states no recovery when it comes back.
//!
//! This file is long because all that changes the lineage is read together.

use crate::base::order::Order as _;

// What stands in the log of each node, and who leads the newest term.
mod branches;

use branches::{Branches, Office, Said, shared};

use super::{
    evidence::place,
    knowledge::{ByNode, order},
};
use crate::{
    base::{
        digest::Fold,
        ids::{NodeId, OpId},
        list::List,
        table::{Hashed, Numbered, Table},
    },
    engine::{
        facts::Fact,
        operations::{Ending, Operation},
        signal::{Signal, What},
    },
};

/// A write, known by its register and its value.
pub(super) type Name = (u32, i64);

/// What a signal came to.
#[derive(Clone, Debug)]
pub(super) enum Turn {
    /// Nothing that a judge asks for.
    Nothing,
    /// A change left a gap, or changed an old position.
    Misfit,
    /// A node serves from a log.
    Recovered(Recovered),
    /// A client was told that a write is done.
    Told(Name),
    /// A client has read what a write wrote.
    Read(Name),
    /// A client was told of a write before, and a node logged it that serves no more.
    Astray(Name),
}

/// A node serves from what it found.
#[derive(Clone, Debug)]
pub(super) struct Recovered {
    /// Who.
    pub(super) node: NodeId,
    /// Up to where.
    pub(super) upto: u64,
    /// Whose log it was.
    pub(super) how: How,
    /// How long the lineage was before.
    pub(super) length: u64,
    /// Up to where what stood there before stands there still.
    pub(super) kept: u64,
    /// Up to where this node had it before, as far as it had said.
    pub(super) reached: u64,
    /// Up to where it had synced it.
    pub(super) synced: u64,
    /// Writes that clients may know of and that stand in the lineage no more.
    pub(super) lost: Vec<Name>,
}

/// What takes a write out of the lineage, or keeps it out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum How {
    /// The node that logged recovered without it.
    Own,
    /// Another node took over without it.
    Takeover,
    /// It was logged by a node that served no more.
    Astray,
}

/// A write as clients and logs know it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Write {
    pub(super) asked: Option<Signal>,
    /// Where it was logged first, as far as that is still in the lineage or was lost last.
    pub(super) logged: Option<(u64, Signal)>,
    pub(super) told: Option<Signal>,
    /// The first end of a read that saw it.
    pub(super) read: Option<Signal>,
    pub(super) lost: Option<(How, Signal)>,
    /// Where any node logged it last: it returns with the log of a node that has it.
    source: Option<Signal>,
}

/// What one node has of the lineage.
#[derive(Clone, Copy, Debug, Default)]
struct Copied {
    synced: u64,
    /// Up to where it ever had it.
    applied: u64,
    /// What it applied last: after a boot that may be again what it had.
    position: u64,
    /// It booted, and has logged and applied nothing since: what it has it has from its disk.
    from_disk: bool,
}

/// The lineage, who serves it, and what clients know.
#[derive(Clone, Debug, Default)]
pub(super) struct Lineage {
    changes: Vec<Signal>,
    /// Where each register was changed, in order: what it holds is asked at every recovery.
    places: Table<u32, List<usize>>,
    serving: Option<NodeId>,
    copies: ByNode<Copied>,
    asked: Numbered<OpId, Operation>,
    /// By register and value. There are many, in no order, so that a table would be slow.
    writes: Hashed<Name, Write>,
    /// Those that clients heard of before anybody logged them, since the last recovery.
    unlogged: Vec<Name>,
    branches: Branches,
}

impl Lineage {
    pub(super) fn reset(&mut self) {
        self.changes.clear();
        self.places.clear();
        self.unlogged.clear();
        self.serving = None;
        self.copies.iter_mut().for_each(|copy| *copy = Copied::default());
        self.asked.clear();
        self.writes.clear();
        self.branches = Branches::default();
    }

    /// Takes one signal. What was replayed from typed records says nothing here.
    pub(super) fn on_signal(&mut self, signal: &Signal) -> Turn {
        let said = std::mem::take(&mut self.branches.said);
        match signal.what {
            What::Stated(node, fact) => return self.on_fact(node, fact, said, signal),
            What::Booted(node) => self.copies.of(node).from_disk = true,
            What::Invoked(op, _, operation) => {
                self.asked.insert(op, operation);
                if let Operation::Write { key, value } = operation {
                    self.writes.entry_or_default((key, value)).asked.get_or_insert(*signal);
                }
            }
            What::Ended(op, ending) => return self.on_end(op, ending, signal),
            _ => {}
        }
        Turn::Nothing
    }

    /// Takes a fact, and what the signal before it said.
    fn on_fact(&mut self, node: NodeId, fact: Fact, said: Said, signal: &Signal) -> Turn {
        match fact {
            Fact::Logged { lsn, key, value } => {
                self.branches.put(node, lsn, (key, value));
                return self.log(node, (lsn, key, value), signal);
            }
            Fact::Synced(upto) => {
                let copy = self.copies.of(node);
                copy.synced = copy.synced.max(upto);
            }
            Fact::Applied(lsn) => {
                self.branches.said = Said::Copied(node, lsn);
                let copy = self.copies.of(node);
                (copy.applied, copy.position) = (copy.applied.max(lsn), lsn);
                copy.from_disk = false;
            }
            Fact::Holds { key, value, .. } => {
                if let Said::Copied(by, lsn) = said
                    && by == node
                {
                    self.branches.put(node, lsn, (key, value));
                }
            }
            Fact::Own { .. } => self.branches.hear(signal),
            Fact::Recovered(upto) => {
                let turn = match self.branches.office(node, said) {
                    Office::Unnamed => Turn::Recovered(self.recover(node, upto, &[], signal)),
                    Office::Newest => Turn::Recovered(self.succeed(node, upto, signal)),
                    Office::Outdated => Turn::Nothing,
                };
                self.branches.cut(node, upto);
                return turn;
            }
            _ => {}
        }
        Turn::Nothing
    }

    fn log(&mut self, node: NodeId, (lsn, key, value): (u64, u32, i64), signal: &Signal) -> Turn {
        let known = self.change(lsn).is_some_and(|(there, _)| there == (key, value));
        self.copies.of(node).from_disk = false;
        let write = self.writes.entry_or_default((key, value));
        write.source = Some(*signal);
        if *self.serving.get_or_insert(node) != node {
            if !known && write.logged.is_none() {
                write.lost = Some((How::Astray, *signal));
                if write.told.is_some() {
                    return Turn::Astray((key, value));
                }
            }
            return Turn::Nothing;
        }
        if lsn != self.changes.len() as u64 + 1 {
            return if known { Turn::Nothing } else { Turn::Misfit };
        }
        self.append(*signal);
        let copy = self.copies.of(node);
        copy.applied = copy.applied.max(lsn);
        copy.position = copy.applied;
        Turn::Nothing
    }

    /// The lineage goes on with this change.
    fn append(&mut self, logged: Signal) {
        let Some(name) = name(&logged) else { return };
        self.places.entry_or_default(name.0).push(self.changes.len());
        self.changes.push(logged);
        let write = self.writes.entry_or_default(name);
        if !write.stands() {
            (write.logged, write.lost) = (Some((self.changes.len() as u64, logged)), None);
        }
    }

    /// A node leads the newest term, and its log is the lineage from now on: all that it shares with the
    /// one before, and then what only this node brings.
    fn succeed(&mut self, node: NodeId, upto: u64, signal: &Signal) -> Recovered {
        let told = self.branches.log(node);
        let reached = self.branches.reached(node, &self.changes) as u64;
        let end = usize::try_from(upto).unwrap_or(usize::MAX);
        let mut log: Vec<Name> = told.iter().take(end).copied().collect();
        let untold = self.changes.iter().take(end).skip(log.len());
        log.extend(untold.filter_map(name));
        let brought = log.split_off(shared(&self.changes, &log));
        let recovered = self.recover(node, log.len() as u64, &brought, signal);
        self.branches.go_on(node, log.len(), upto);
        for write in brought {
            if let Some(logged) = self.writes.get(&write).and_then(|write| write.source) {
                self.append(logged);
            }
        }
        self.serving = Some(node);
        Recovered { upto, reached, ..recovered }
    }

    /// A node serves the lineage up to a position, and brings these writes behind it.
    fn recover(&mut self, node: NodeId, upto: u64, brought: &[Name], signal: &Signal) -> Recovered {
        let length = self.length();
        let how = match self.serving {
            Some(other) if other != node && length > 0 => How::Takeover,
            _ => How::Own,
        };
        self.serving = Some(node).filter(|_| length > 0);
        let Copied { synced, applied, .. } = *self.copies.of(node);
        for copy in self.copies.iter_mut() {
            (copy.synced, copy.applied) = (copy.synced.min(upto), copy.applied.min(upto));
            copy.position = copy.position.min(upto);
        }
        let copy = self.copies.of(node);
        (copy.applied, copy.position) = (upto, upto);
        if copy.from_disk {
            copy.synced = upto;
        }
        let mut lost = self.cut(upto);
        lost.retain(|name| {
            let write = self.writes.get_mut(name).filter(|write| write.lost.is_none());
            let write = write.filter(|_| !brought.contains(name));
            let write = write.filter(|write| write.logged.is_none_or(|(lsn, _)| lsn > upto));
            write.map(|write| write.lost = Some((how, *signal))).is_some()
        });
        let reached = synced.max(applied);
        Recovered { node, upto, how, length, kept: upto, reached, synced, lost }
    }

    /// Cuts the log, and gives the writes that may be lost by that, in order: those behind the cut, and
    /// those that were in no log. The others are not looked at, for there are many.
    fn cut(&mut self, upto: u64) -> Vec<Name> {
        let upto = usize::try_from(upto).unwrap_or(usize::MAX).min(self.changes.len());
        let mut behind = std::mem::take(&mut self.unlogged);
        for name in self.changes.drain(upto..).filter_map(|change| name(&change)) {
            self.places.entry_or_default(name.0).pop();
            behind.push(name);
        }
        behind.order();
        behind.dedup();
        behind
    }

    fn on_end(&mut self, op: OpId, ending: Ending, signal: &Signal) -> Turn {
        let (Some(asked), Ending::Ok(answer)) = (self.asked.remove(&op), ending) else {
            return Turn::Nothing;
        };
        let (name, turn) = match (asked, answer) {
            (Operation::Write { key, value }, _) => ((key, value), Turn::Told((key, value))),
            (Operation::Read { key }, Some(value)) => ((key, value), Turn::Read((key, value))),
            _ => return Turn::Nothing,
        };
        let Some(write) = self.writes.get_mut(&name) else { return Turn::Nothing };
        if write.logged.is_none() {
            self.unlogged.push(name);
        }
        match turn {
            Turn::Told(_) => write.told.get_or_insert(*signal),
            _ => write.read.get_or_insert(*signal),
        };
        turn
    }

    /// How many changes it has.
    pub(super) fn length(&self) -> u64 {
        self.changes.len() as u64
    }

    /// The change at a position.
    pub(super) fn change(&self, lsn: u64) -> Option<(Name, &Signal)> {
        let signal = self.changes.get(usize::try_from(lsn).ok()?.checked_sub(1)?)?;
        Some((name(signal)?, signal))
    }

    /// What each register holds after all changes, and which change put it there.
    pub(super) fn comes_to(&self) -> Table<u32, (i64, Signal)> {
        let last = self.places.iter().filter_map(|(&key, places)| {
            let change = self.changes[*places.last()?];
            Some((key, (name(&change)?.1, change)))
        });
        last.collect()
    }

    /// A write, if a client asked for it.
    pub(super) fn write(&self, name: Name) -> Option<&Write> {
        self.writes.get(&name)
    }

    /// How many writes fit.
    pub(super) fn count(&self, fits: impl Fn(&Write) -> bool) -> u64 {
        self.writes.entries().iter().filter(|(_, write)| fits(write)).count() as u64
    }

    /// Whether there is a write that fits.
    pub(super) fn has(&self, fits: impl Fn(&Write) -> bool) -> bool {
        self.writes.entries().iter().any(|(_, write)| fits(write))
    }

    /// Of these writes the one with the earliest signal of a kind.
    pub(super) fn earliest(
        &self,
        among: &[Name],
        when: impl Fn(&Write) -> Option<Signal>,
    ) -> Option<Name> {
        let timed = among.iter().filter_map(|name| Some((when(self.write(*name)?)?, *name)));
        timed.min_by_key(|(signal, _)| order(signal)).map(|(_, name)| name)
    }

    /// Who serves.
    pub(super) fn serving(&self) -> Option<NodeId> {
        self.serving
    }

    /// Up to where a node has synced it, as far as the node can know.
    pub(super) fn synced(&self, node: NodeId) -> u64 {
        self.copies.get(node).map_or(0, |copy| copy.synced)
    }

    /// What a node applied or logged last.
    pub(super) fn position(&self, node: NodeId) -> u64 {
        self.copies.get(node).map_or(0, |copy| copy.position)
    }

    /// Whether a node that applies this change goes on where it stands. After a boot it stands
    /// anywhere in what it ever had.
    pub(super) fn goes_on(&self, node: NodeId, lsn: u64) -> bool {
        let Copied { applied, position, from_disk, .. } =
            self.copies.get(node).copied().unwrap_or_default();
        lsn == position + 1 || from_disk && (1..=applied + 1).contains(&lsn)
    }

    /// Folds in all that decides what comes of later signals.
    pub(super) fn fold(&self, fold: &mut Fold) {
        fold.word(self.serving.map_or(0, |node| u64::from(node.0) + 1));
        fold.word(self.length());
        for change in &self.changes {
            let node = place(&change.what).map_or(0, |node| u64::from(node.0));
            let (key, value) = name(change).unwrap_or_default();
            fold.words([node, u64::from(key), value.cast_unsigned()]);
        }
        for (node, copy) in self.copies.iter() {
            fold.words([u64::from(node.0), u64::from(copy.from_disk)]);
            fold.words([copy.synced, copy.applied, copy.position]);
        }
        fold.word(self.asked.len() as u64);
        self.asked.keys().for_each(|op| fold.word(u64::from(op.0)));
        let mut writes: Vec<_> = self.writes.entries().iter().collect();
        writes.order_by_key(|(name, _)| *name);
        for ((key, value), write) in writes {
            let lost = write.lost.map_or(0, |(how, _)| how as u64 + 1);
            let lsn = write.logged.map_or(0, |(lsn, _)| lsn);
            fold.words([u64::from(*key), value.cast_unsigned(), lsn, lost]);
            fold.words([write.told.is_some(), write.read.is_some()].map(u64::from));
        }
        self.branches.fold(&self.changes, fold);
    }
}

impl Write {
    /// Whether it is in the lineage.
    fn stands(&self) -> bool {
        self.logged.is_some() && self.lost.is_none()
    }
}

/// Acknowledged writes that are lost, for whoever counts them and judges nothing.
#[derive(Clone, Debug, Default)]
pub struct Losses(Lineage);

impl Losses {
    /// Forgets everything: a new run begins.
    pub fn reset(&mut self) {
        self.0.reset();
    }

    /// Takes one signal.
    pub fn on_signal(&mut self, signal: &Signal) {
        self.0.on_signal(signal);
    }

    /// How many writes clients were told of that stand in no log which is served.
    pub fn acknowledged(&self) -> u64 {
        self.0.count(|write| write.told.is_some() && write.lost.is_some())
    }
}

/// The write that was logged.
pub(super) fn name(logged: &Signal) -> Option<Name> {
    match logged.what {
        What::Stated(_, Fact::Logged { key, value, .. }) => Some((key, value)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::litmus::{log::*, *};
    use super::*;

    #[test]
    fn a_log_that_somebody_serves_folds_unlike_one_that_nobody_serves() {
        let fold_of = |story: &[What]| {
            let mut lineage = Lineage::default();
            for signal in tell(story) {
                lineage.on_signal(&signal);
            }
            let mut fold = Fold::NEW;
            lineage.fold(&mut fold);
            fold.end()
        };
        // An empty log that is recovered is free for anybody.
        let served = [logged(C, 1, 7), crash(C), boot(C), recovered(C, 0)];
        let free = [&served[..], &[crash(C), boot(C), recovered(C, 0)]].concat();
        assert_ne!(fold_of(&served), fold_of(&free));
    }
}
