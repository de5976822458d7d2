//! Atomic commitment with crashes, and three ways to broadcast the decision.
//!
//! ```text
//!   coordinator: request ──▶ votes, or a crash detected ──▶ decision ──▶ broadcast, one by one
//!   participant: vote ──▶ decide         Simple: as soon as the decision arrives
//!                     └▶ forward ──▶ decide      Reliable: after forwarding it to all participants
//!                     └▶ decide ──▶ forward      LateForward: the reverse order, which is incorrect
//!
//!   row of a participant:  forward 2n │ broadcast │ collected │ request │ sent │ decision │ up │ vote
//! ```
//!
//! Babaoglu & Toueg, *Understanding Non-Blocking Atomic Commitment*, in Mullender (ed.),
//! *Distributed Systems*, 1993; `ACP_SB`, `ACP_NB` and `ACP_NB_WRONG` of the TLA+ examples. Any
//! process may crash and none recovers. Messages are shared variables, and failure detection is
//! perfect.
//!
//! Known counts: `Simple` with three participants has 54,944 states, depth 21; `Reliable` with two
//! has 4,284, depth 19. `Simple` can block, and `LateForward` violates agreement.
//!
//! A state is blocked if a live participant is undecided and only a crash would change the state.
//! This per-state check suffices because the model has no cycles other than self-loops.

use super::{
    packed::{BitField, sort_rows},
    properties::{AGREEMENT, NO_BLOCKING, NONTRIVIALITY, VALIDITY},
};
use crate::search::explore::{model::Model, prelude::*};

/// The maximum number of participants when decisions are forwarded.
pub(super) const FORWARDING_MAX: u32 = 5;
pub(super) const SIMPLE_MAX: u32 = 12;

const VOTE: BitField = BitField::new(0, 1);
const UP: BitField = BitField::new(1, 1);
const DECISION: BitField = BitField::new(2, 2);
const VOTE_SENT: BitField = BitField::new(4, 1);
const REQUEST: BitField = BitField::new(5, 1);
const COLLECTED: BitField = BitField::new(6, 2);
const BROADCAST: BitField = BitField::new(8, 2);
const FORWARD: u32 = 10;

const COORDINATOR_UP: BitField = BitField::new(125, 1);
const COORDINATOR_DECISION: BitField = BitField::new(126, 2);

// Votes. The `COLLECTED` field can also be `WAITING`.
const NO: u32 = 0;
const YES: u32 = 1;
const WAITING: u32 = 2;

// Decisions, as made, broadcast and forwarded.
const NONE: u32 = 0;
const COMMIT: u32 = 1;
const ABORT: u32 = 2;

/// The algorithm that broadcasts the decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Broadcast {
    /// From the coordinator to each participant.
    Simple,
    /// A participant forwards the decision to all others before it decides.
    Reliable,
    /// A participant decides first and forwards afterwards.
    LateForward,
}

/// The atomic commitment model of Babaoglu and Toueg.
#[derive(Clone, Copy, Debug)]
pub struct AtomicCommitment {
    /// The number of participants: 1 to 12 for a simple broadcast, 1 to 5 otherwise.
    pub participants: u32,
    /// The broadcast algorithm.
    pub broadcast: Broadcast,
}

const KINDS: [&str; 15] = [
    "the coordinator decides",
    "the coordinator crashes",
    "asked:",
    "vote collected:",
    "crash noticed:",
    "decision broadcast to",
    "votes:",
    "aborts on its own vote:",
    "aborts without a vote request:",
    "adopts the coordinator's decision:",
    "adopts a forwarded decision:",
    "forwards:",
    "decides:",
    "aborts on a timeout:",
    "crashes:",
];
const COORDINATOR_CRASH: u32 = 1;
const CRASH: u32 = 14;
const COORDINATOR_ONLY_KINDS: u32 = 2;

/// Encodes an action kind, its participant `i` and, for pairwise actions, the peer `j`.
fn ordinal(kind: u32, i: u32, j: u32) -> Ordinal {
    Ordinal(kind << 8 | i << 4 | j)
}

impl AtomicCommitment {
    fn stride(self) -> u32 {
        match self.broadcast {
            Broadcast::Simple => FORWARD,
            Broadcast::Reliable | Broadcast::LateForward => FORWARD + 2 * self.participants,
        }
    }

    fn get(self, state: u128, field: BitField, i: u32) -> u32 {
        field.row(i, self.stride()).get(state)
    }

    fn set(self, state: u128, field: BitField, i: u32, value: u32) -> u128 {
        field.row(i, self.stride()).set(state, value)
    }

    fn participant_ids(self) -> std::ops::Range<u32> {
        0..self.participants
    }

    fn all(self, state: u128, field: BitField, value: u32) -> bool {
        self.participant_ids().all(|i| self.get(state, field, i) == value)
    }

    fn any(self, state: u128, field: BitField, value: u32) -> bool {
        self.participant_ids().any(|i| self.get(state, field, i) == value)
    }

    fn coordinator_steps(self, state: u128, found: &mut impl FnMut(Ordinal, &u128)) {
        let undecided = COORDINATOR_DECISION.get(state) == NONE;
        if undecided && !self.any(state, COLLECTED, WAITING) {
            let commit = self.all(state, COLLECTED, YES);
            let decision = if commit { COMMIT } else { ABORT };
            found(ordinal(0, 0, 0), &COORDINATOR_DECISION.set(state, decision));
        }
        found(ordinal(COORDINATOR_CRASH, 0, 0), &COORDINATOR_UP.set(state, 0));
        let all_requested = self.all(state, REQUEST, 1);
        for kind in 2..6 {
            for i in self.participant_ids() {
                if let Some(next) = self.coordinator_step(state, kind, i, all_requested) {
                    found(ordinal(kind, i, 0), &next);
                }
            }
        }
    }

    fn coordinator_step(self, state: u128, kind: u32, i: u32, all_requested: bool) -> Option<u128> {
        let get = |field| self.get(state, field, i);
        let decision = COORDINATOR_DECISION.get(state);
        let collects = all_requested && decision == NONE && get(COLLECTED) == WAITING;
        let voted = get(VOTE_SENT) == 1;
        match kind {
            2 if get(REQUEST) == 0 => Some(self.set(state, REQUEST, i, 1)),
            3 if collects && voted => Some(self.set(state, COLLECTED, i, get(VOTE))),
            4 if collects && !voted && get(UP) == 0 => Some(COORDINATOR_DECISION.set(state, ABORT)),
            5 if decision != NONE && get(BROADCAST) == NONE => {
                Some(self.set(state, BROADCAST, i, decision))
            }
            _ => None,
        }
    }

    /// Applies a local action of the live participant `i`, if it is enabled.
    fn local_step(self, state: u128, kind: u32, i: u32) -> Option<u128> {
        let get = |field| self.get(state, field, i);
        let decide = |decision| Some(self.set(state, DECISION, i, decision));
        let undecided = get(DECISION) == NONE;
        let coordinator_up = COORDINATOR_UP.get(state) == 1;
        match kind {
            6 if get(REQUEST) == 1 => Some(self.set(state, VOTE_SENT, i, 1)),
            7 if undecided && get(VOTE_SENT) == 1 && get(VOTE) == NO => decide(ABORT),
            8 if undecided && !coordinator_up && get(REQUEST) == 0 => decide(ABORT),
            9 if get(BROADCAST) != NONE => self.receive_decision(state, i, get(BROADCAST)),
            12 if self.broadcast == Broadcast::Reliable && self.forwarded_to_all(state, i) => {
                decide(self.forward(state, i, i))
            }
            13 if undecided && !coordinator_up && self.no_decision_in_flight(state) => {
                decide(ABORT)
            }
            CRASH => Some(self.set(state, UP, i, 0)),
            _ => None,
        }
    }

    /// Delivers a decision to participant `i`, which decides or stores it for forwarding.
    fn receive_decision(self, state: u128, i: u32, decision: u32) -> Option<u128> {
        if self.broadcast == Broadcast::Reliable {
            let undecided = self.forward(state, i, i) == NONE;
            return undecided.then(|| self.set_forward(state, i, i, decision));
        }
        let undecided = self.get(state, DECISION, i) == NONE;
        undecided.then(|| self.set(state, DECISION, i, decision))
    }

    /// Lets participant `i` receive a decision from `j` or forward one to `j`, if enabled.
    fn step_between(self, state: u128, kind: u32, i: u32, j: u32) -> Option<u128> {
        if i == j || self.broadcast == Broadcast::Simple {
            return None;
        }
        let known = match self.broadcast {
            Broadcast::Reliable => self.forward(state, i, i),
            Broadcast::Simple | Broadcast::LateForward => self.get(state, DECISION, i),
        };
        let received = self.forward(state, j, i);
        let sent = self.forward(state, i, j);
        match kind {
            10 if received != NONE => self.receive_decision(state, i, received),
            11 if known != NONE && sent == NONE => Some(self.set_forward(state, i, j, known)),
            _ => None,
        }
    }

    fn participant_steps(self, state: u128, found: &mut impl FnMut(Ordinal, &u128)) {
        for kind in 6..=CRASH {
            for i in self.participant_ids().filter(|&i| self.get(state, UP, i) == 1) {
                if let Some(next) = self.local_step(state, kind, i) {
                    found(ordinal(kind, i, 0), &next);
                }
                for j in self.participant_ids() {
                    if let Some(next) = self.step_between(state, kind, i, j) {
                        found(ordinal(kind, i, j), &next);
                    }
                }
            }
        }
    }

    /// The decision that `i` has forwarded to `j`. For `i == j`, its pending decision.
    fn forward(self, state: u128, i: u32, j: u32) -> u32 {
        self.get(state, BitField::new(FORWARD + 2 * j, 2), i)
    }

    fn set_forward(self, state: u128, i: u32, j: u32, decision: u32) -> u128 {
        self.set(state, BitField::new(FORWARD + 2 * j, 2), i, decision)
    }

    fn forwarded_to_all(self, state: u128, i: u32) -> bool {
        self.participant_ids().all(|j| self.forward(state, i, j) != NONE)
    }

    /// Whether no live participant was sent a decision by the coordinator or by a crashed
    /// participant.
    fn no_decision_in_flight(self, state: u128) -> bool {
        let up = |i: u32| self.get(state, UP, i) == 1;
        let was_sent_decision = |k: u32| {
            let crashed = |&j: &u32| !up(j) && self.forward(state, j, k) != NONE;
            self.get(state, BROADCAST, k) != NONE || self.participant_ids().any(|j| crashed(&j))
        };
        self.broadcast != Broadcast::Simple
            && self.participant_ids().all(|k| !up(k) || !was_sent_decision(k))
    }

    fn disagreement(self, state: u128) -> Option<Violation> {
        let find = |value| self.participant_ids().find(|&i| self.get(state, DECISION, i) == value);
        let (committed, aborted) = find(COMMIT).zip(find(ABORT))?;
        let witness = format!("p{} committed and p{} aborted", committed + 1, aborted + 1);
        Some(Violation::new(AGREEMENT, witness))
    }

    fn wrong_decision(self, state: u128) -> Option<Violation> {
        let no_voter = self.participant_ids().find(|&i| self.get(state, VOTE, i) == NO);
        let failed = COORDINATOR_UP.get(state) == 0 || self.any(state, UP, 0);
        if let Some(no_voter) = no_voter.filter(|_| self.any(state, DECISION, COMMIT)) {
            let witness = format!("committed, though p{} voted no", no_voter + 1);
            return Some(Violation::new(VALIDITY, witness));
        }
        let unjustified = no_voter.is_none() && !failed && self.any(state, DECISION, ABORT);
        unjustified
            .then(|| Violation::new(NONTRIVIALITY, "aborted, though all voted yes and are up"))
    }

    fn blocked(self, state: u128) -> Option<Violation> {
        let waits = |&i: &u32| self.get(state, UP, i) == 1 && self.get(state, DECISION, i) == NONE;
        let waiting = self.participant_ids().find(waits)?;
        let mut moves = false;
        self.successors(&state, &mut |ordinal, &next| {
            let crash = [CRASH, COORDINATOR_CRASH].contains(&(ordinal.0 >> 8));
            moves = moves || (!crash && next != state);
        });
        let witness =
            || format!("p{} is up and waits for a decision that cannot come", waiting + 1);
        (!moves).then(|| Violation::new(NO_BLOCKING, witness()))
    }

    /// Permutes the participants, moving `order[i]` to index `i`.
    fn permute(self, state: u128, order: &[u32]) -> u128 {
        let mut permuted = state;
        for (to, &from) in order.iter().enumerate() {
            for field in [VOTE, UP, DECISION, VOTE_SENT, REQUEST, COLLECTED, BROADCAST] {
                permuted = self.set(permuted, field, to as u32, self.get(state, field, from));
            }
            for (to_other, &other) in order.iter().enumerate() {
                let forwarded = self.forward(state, from, other);
                permuted = self.set_forward(permuted, to as u32, to_other as u32, forwarded);
            }
        }
        permuted
    }
}

impl Model for AtomicCommitment {
    type State = u128;

    fn initial(&self, found: &mut impl FnMut(&u128)) {
        for votes in 0..1_u32 << self.participants {
            let mut state = COORDINATOR_UP.set(0, 1);
            for i in self.participant_ids() {
                state = self.set(state, VOTE, i, votes >> i & 1);
                state = self.set(state, UP, i, 1);
                state = self.set(state, COLLECTED, i, WAITING);
            }
            found(&state);
        }
    }

    fn successors(&self, &state: &u128, found: &mut impl FnMut(Ordinal, &u128)) {
        if COORDINATOR_UP.get(state) == 1 {
            self.coordinator_steps(state, found);
        }
        self.participant_steps(state, found);
    }

    fn key(&self, &state: &u128) -> u128 {
        state
    }

    fn violated(&self, &state: &u128) -> Option<Violation> {
        let wrong = self.disagreement(state).or_else(|| self.wrong_decision(state));
        wrong.or_else(|| self.blocked(state))
    }

    fn canonical(&self, &state: &u128) -> Option<u128> {
        if self.broadcast == Broadcast::Simple {
            return Some(sort_rows(state, self.participants, self.stride()));
        }
        let mut order: Vec<u32> = self.participant_ids().collect();
        let mut least = state;
        for_each_permutation(&mut order, 0, &mut |order| {
            least = least.min(self.permute(state, order));
        });
        Some(least)
    }

    fn kinds(&self) -> Vec<String> {
        KINDS.map(String::from).to_vec()
    }

    fn kind(&self, ordinal: Ordinal) -> usize {
        (ordinal.0 >> 8) as usize
    }

    fn describe(&self, _: &u128, ordinal: Ordinal) -> String {
        let kind = ordinal.0 >> 8;
        let i = ordinal.0 >> 4 & 15;
        let j = ordinal.0 & 15;
        let label = KINDS[kind as usize];
        match kind {
            0..COORDINATOR_ONLY_KINDS => String::from(label),
            10 => format!("{label} p{} from p{}", i + 1, j + 1),
            11 => format!("{label} p{} to p{}", i + 1, j + 1),
            _ => format!("{label} p{}", i + 1),
        }
    }
}

/// Calls `found` for every permutation of `order[fixed..]`.
fn for_each_permutation(order: &mut [u32], fixed: usize, found: &mut impl FnMut(&[u32])) {
    if fixed == order.len() {
        return found(order);
    }
    for other in fixed..order.len() {
        order.swap(fixed, other);
        for_each_permutation(order, fixed + 1, found);
        order.swap(fixed, other);
    }
}
