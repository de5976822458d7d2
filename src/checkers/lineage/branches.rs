//! Branches: what stands in the log of each node, where primaries lead terms.
//!
//! ```text
//!   lineage   1 2 3 4 5 6″        n2 leads term 3
//!   n1        1 2 3 4 5 6′ 7′     agrees up to 5: these are in no log that is served
//!                                 n1 leads term 4 with all up to 7: 6′ 7′ are the lineage, 6″ is lost
//! ```
//!
//! A node says what it logs, and of each change that it copies the position and then what it holds.
//! That is its log, whoever it follows. Without that a takeover could only cut the lineage, and
//! everything that a new primary brings back, and all that it logs behind it, would count as lost.
//!
//! A term can be led late: the record is durable after that of a newer one. Nobody follows that node any
//! more, so it takes nothing over.
//!
//! Limits: a node that cuts its log says so with the next change that it copies. What it never told of
//! is taken for the lineage.

use super::{Name, name};
use crate::{
    base::{digest::Fold, ids::NodeId, list::List},
    checkers::knowledge::ByNode,
    engine::{
        signal::Signal,
        words::{Hearing, patterns::Leads},
    },
};

/// In which office a node serves what it recovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Office {
    /// No node of this run leads terms.
    Unnamed,
    /// It is the primary of the newest term.
    Newest,
    /// It leads a term that is over, or has said before which one it leads.
    Outdated,
}

/// What the last signal said, if the next one may complete it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Said {
    #[default]
    Nothing,
    /// A node copied this position: what it holds there follows.
    Copied(NodeId, u64),
    /// A node leads this term: up to where its log goes follows.
    Leads(NodeId, u32),
}

/// The logs of all nodes as they told of them, and the newest term.
#[derive(Clone, Debug, Default)]
pub(super) struct Branches {
    pub(super) said: Said,
    hearing: Hearing,
    term: Option<u32>,
    logs: ByNode<List<Name>>,
    /// Up to where a node has told of its log since the lineage was cut there. What stands behind that is
    /// from before, also where a client asked once more and the same write is at the same position again.
    fresh: ByNode<usize>,
}

impl Branches {
    /// Takes a fact that may be the word of a primary.
    pub(super) fn hear(&mut self, signal: &Signal) {
        let Some(heard) = self.hearing.hear(signal) else { return };
        if let Some(Leads { term }) = heard.said.hear() {
            self.said = Said::Leads(heard.node, term);
        }
    }

    /// In which office a node recovers that has just said this.
    pub(super) fn office(&mut self, node: NodeId, said: Said) -> Office {
        let term = match said {
            Said::Leads(by, term) if by == node => Some(term),
            _ => None,
        };
        self.term = self.term.max(term);
        match self.term {
            None => Office::Unnamed,
            newest if newest == term => Office::Newest,
            _ => Office::Outdated,
        }
    }

    /// A node has this at a position, and nothing behind it.
    pub(super) fn put(&mut self, node: NodeId, lsn: u64, name: Name) {
        let log = self.logs.of(node);
        let before = usize::try_from(lsn.saturating_sub(1)).unwrap_or(usize::MAX);
        if before <= log.len() {
            log.truncate(before);
            log.push(name);
            let fresh = self.fresh.of(node);
            *fresh = if before <= *fresh { before + 1 } else { *fresh };
        }
    }

    /// What a node has told of.
    pub(super) fn log(&self, node: NodeId) -> &[Name] {
        self.logs.get(node).map_or(&[], |log| log)
    }

    /// Up to where a node has what the lineage has.
    pub(super) fn reached(&self, node: NodeId, lineage: &[Signal]) -> usize {
        let fresh = self.fresh.get(node).copied().unwrap_or(0);
        shared(lineage, self.log(node)).min(fresh)
    }

    /// The lineage ends here, and goes on with what a node brings: it has all of that up to its own end.
    pub(super) fn go_on(&mut self, node: NodeId, cut: usize, upto: u64) {
        self.fresh.iter_mut().for_each(|fresh| *fresh = cut.min(*fresh));
        *self.fresh.of(node) = usize::try_from(upto).unwrap_or(usize::MAX);
    }

    /// A node serves from what it has up to here.
    pub(super) fn cut(&mut self, node: NodeId, upto: u64) {
        self.logs.of(node).truncate(usize::try_from(upto).unwrap_or(usize::MAX));
    }

    /// Folds in what a node has of the lineage, and all that it has beside it.
    pub(super) fn fold(&self, lineage: &[Signal], fold: &mut Fold) {
        let said = match self.said {
            Said::Nothing => [0; 3],
            Said::Copied(node, lsn) => [1, u64::from(node.0), lsn],
            Said::Leads(node, term) => [2, u64::from(node.0), u64::from(term)],
        };
        fold.words(said);
        fold.word(self.term.map_or(0, |term| u64::from(term) + 1));
        for (node, log) in self.logs.iter().filter(|(_, log)| !log.is_empty()) {
            let shared = shared(lineage, log);
            fold.words([u64::from(node.0), shared as u64, log.len() as u64]);
            let fresh = self.fresh.get(node).copied().unwrap_or(0);
            if fresh < shared {
                fold.word(fresh as u64);
            }
            for (key, value) in &log[shared..] {
                fold.words([u64::from(*key), value.cast_unsigned()]);
            }
        }
    }
}

/// Up to where a log is the lineage.
pub(super) fn shared(lineage: &[Signal], log: &[Name]) -> usize {
    let both = lineage.iter().zip(log);
    both.take_while(|(change, own)| name(change) == Some(**own)).count()
}
