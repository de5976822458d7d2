//! Two-phase commit as a specification: resource managers vote, a transaction manager decides.
//!
//! ```text
//!   rm: working ──Prepare──▶ prepared ──Commit──▶ committed
//!          │                    └──────Abort────▶ aborted
//!          └──ChooseToAbort──▶ aborted
//!   tm: init ──all votes in──▶ committed      init ──any time──▶ aborted      any ──▶ crashed
//!
//!   row of an rm, six bits:  decision in flight 2 │ vote recorded │ vote in flight │ state 2
//! ```
//!
//! `TwoPhase` of Gray & Lamport, *Consensus on Transaction Commit*, ACM TODS 31(1), 2006, as in the
//! TLA+ examples, with configurable network semantics. Votes are spontaneous, and so is the
//! transaction manager's abort, which models a timeout. In a set network, a sent message stays
//! receivable forever. In the others, each message has one envelope per destination, which is
//! consumed on receipt. A transaction manager that has decided drops late votes.
//!
//! Known counts with n resource managers: set 2ⁿ + 4ⁿ + 6ⁿ and depth 3n + 2; envelopes
//! 2ⁿ + 4ⁿ + 8ⁿ; envelopes that may be lost 3ⁿ + 5ⁿ + 12ⁿ; one crash that wipes the transaction
//! manager's memory adds 2ⁿ + 3ⁿ + 4ⁿ to the set and 2ⁿ + 4ⁿ + 6ⁿ − 1 to the envelopes; set, modulo
//! symmetry, C(n+1,1) + C(n+3,3) + C(n+5,5).

use super::{
    Crashes, Network,
    packed::sort_rows,
    properties::{AGREEMENT, NO_BLOCKING, disagreement},
};
use crate::search::explore::{model::Model, prelude::*};

/// The maximum number of resource managers.
pub(super) const NODES_MAX: u32 = 10;

const STRIDE: u32 = 6;
/// A mask with the lowest bit of every resource manager's bit group.
const COLUMN: u64 = {
    let mut column = 0;
    let mut rm = 0;
    while rm < NODES_MAX {
        column |= 1 << (rm * STRIDE);
        rm += 1;
    }
    column
};

// The state of a resource manager: the low bit is set in `prepared` and `committed`, the high bit
// once it has decided.
const STATE: u64 = 0b11;
const PREPARED: u64 = 0b01;
const ABORTED: u64 = 0b10;
const COMMITTED: u64 = 0b11;

// Bit offsets of the other fields of a row.
const VOTE_SENT: u32 = 2;
const RECORDED: u32 = 3;
const COMMIT_SENT: u32 = 4;
const ABORT_SENT: u32 = 5;

// The transaction manager, above all rows.
const TM: u32 = NODES_MAX * STRIDE;
const TM_INIT: u64 = 0;
const TM_COMMITTED: u64 = 1;
const TM_ABORTED: u64 = 2;
const TM_CRASHED: u64 = 3;

const KINDS: [&str; 10] = [
    "the tm commits",
    "the tm aborts",
    "the tm crashes",
    "the tm receives the vote of",
    "prepares:",
    "chooses to abort:",
    "learns commit:",
    "learns abort:",
    "lost: the vote of",
    "lost: the decision to",
];
const TM_ONLY_KINDS: usize = 3;

/// The two-phase commit model of Gray and Lamport.
#[derive(Clone, Copy, Debug)]
pub struct TwoPhase {
    /// The number of resource managers, from 1 to 10.
    pub managers: u32,
    /// The message delivery semantics.
    pub network: Network,
    /// Whether the transaction manager may crash permanently.
    pub crashes: Crashes,
    /// The number of votes required to commit. Fewer than `managers` makes the protocol unsafe.
    pub votes_needed: u32,
}

impl TwoPhase {
    /// Creates the protocol as published, in which a commit needs every vote.
    pub fn new(managers: u32, network: Network, crashes: Crashes) -> Self {
        Self { managers, network, crashes, votes_needed: managers }
    }

    /// Returns a mask with the lowest bit of each resource manager's bit group in this instance.
    #[inline]
    fn column(self) -> u64 {
        COLUMN & ((1 << (self.managers * STRIDE)) - 1)
    }

    /// Removes a received message from the state, unless the network may redeliver messages
    /// (`Network::Set`).
    #[inline]
    fn consume(self, state: u64, bits: u64) -> u64 {
        match self.network {
            Network::Set => state,
            Network::Multiset | Network::Lossy => state & !bits,
        }
    }

    #[inline]
    fn tm_steps(self, state: u64, found: &mut impl FnMut(Ordinal, &u64)) {
        let tm = state >> TM;
        let column = self.column();
        if tm == TM_INIT {
            let recorded = (state >> RECORDED & column).count_ones();
            if recorded >= self.votes_needed {
                found(ordinal(0, 0), &(state | column << COMMIT_SENT | TM_COMMITTED << TM));
            }
            found(ordinal(1, 0), &(state | column << ABORT_SENT | TM_ABORTED << TM));
        }
        if self.crashes == Crashes::Coordinator && tm != TM_CRASHED {
            found(ordinal(2, 0), &(state & !(column << RECORDED) | TM_CRASHED << TM));
        }
        let listens = match self.network {
            Network::Set => tm == TM_INIT,
            Network::Multiset | Network::Lossy => tm != TM_CRASHED,
        };
        if listens {
            for row in rows(state >> VOTE_SENT & column) {
                let recorded = u64::from(tm == TM_INIT) << RECORDED << row;
                let next = self.consume(state, 1 << VOTE_SENT << row) | recorded;
                found(ordinal(3, row), &next);
            }
        }
    }

    #[inline]
    fn rm_steps(self, state: u64, found: &mut impl FnMut(Ordinal, &u64)) {
        let column = self.column();
        let working = !(state | state >> 1) & column;
        for row in rows(working) {
            found(ordinal(4, row), &(state | (PREPARED | 1 << VOTE_SENT) << row));
        }
        for row in rows(working) {
            found(ordinal(5, row), &(state | ABORTED << row));
        }
        for row in rows(state >> COMMIT_SENT & column) {
            let next = state & !(STATE << row) | COMMITTED << row;
            found(ordinal(6, row), &self.consume(next, 1 << COMMIT_SENT << row));
        }
        for row in rows(state >> ABORT_SENT & column) {
            let next = state & !(STATE << row) | ABORTED << row;
            found(ordinal(7, row), &self.consume(next, 1 << ABORT_SENT << row));
        }
    }

    fn losses(self, state: u64, found: &mut impl FnMut(Ordinal, &u64)) {
        let column = self.column();
        for row in rows(state >> VOTE_SENT & column) {
            found(ordinal(8, row), &(state & !(1 << VOTE_SENT << row)));
        }
        for row in rows((state >> COMMIT_SENT | state >> ABORT_SENT) & column) {
            let envelope = (1 << COMMIT_SENT | 1 << ABORT_SENT) << row;
            found(ordinal(9, row), &(state & !envelope));
        }
    }

    fn first_rm(mask: u64) -> Option<u32> {
        (mask != 0).then(|| mask.trailing_zeros() / STRIDE)
    }
}

/// Iterates over the positions of the set bits, in ascending order.
#[inline]
fn rows(mut mask: u64) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let row = mask.trailing_zeros();
        mask &= mask.wrapping_sub(1);
        (row < 64).then_some(row)
    })
}

#[inline]
fn ordinal(kind: u32, row: u32) -> Ordinal {
    Ordinal(kind << 8 | row)
}

impl Model for TwoPhase {
    type State = u64;

    fn initial(&self, found: &mut impl FnMut(&u64)) {
        found(&0);
    }

    #[inline]
    fn successors(&self, &state: &u64, found: &mut impl FnMut(Ordinal, &u64)) {
        self.tm_steps(state, found);
        self.rm_steps(state, found);
        if self.network == Network::Lossy {
            self.losses(state, found);
        }
    }

    #[inline]
    fn key(&self, &state: &u64) -> u128 {
        u128::from(state)
    }

    #[inline]
    fn violated(&self, &state: &u64) -> Option<Violation> {
        let decided = state >> 1 & self.column();
        let low = state & self.column();
        let both = Self::first_rm(decided & low).zip(Self::first_rm(decided & !low));
        both.map(|(committed, aborted)| disagreement(AGREEMENT, committed, aborted))
    }

    fn stuck(&self, &state: &u64) -> Option<Violation> {
        let in_doubt = Self::first_rm(state & !(state >> 1) & self.column());
        in_doubt.map(|rm| Violation::new(NO_BLOCKING, format!("rm{} stays in doubt", rm + 1)))
    }

    fn canonical(&self, &state: &u64) -> Option<u64> {
        Some(sort_rows(u128::from(state), self.managers, STRIDE) as u64)
    }

    fn kinds(&self) -> Vec<String> {
        KINDS.map(String::from).to_vec()
    }

    #[inline]
    fn kind(&self, ordinal: Ordinal) -> usize {
        (ordinal.0 >> 8) as usize
    }

    fn describe(&self, _: &u64, ordinal: Ordinal) -> String {
        let kind = self.kind(ordinal);
        let rm = (ordinal.0 & 0xFF) / STRIDE + 1;
        if kind < TM_ONLY_KINDS {
            return String::from(KINDS[kind]);
        }
        format!("{} rm{rm}", KINDS[kind])
    }
}
