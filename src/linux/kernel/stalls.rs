//! What one draw decides about a boot: how often threads switch, and where they stall.
//!
//! ```text
//!   the boot's draw ──▶ a mode ──(thread, call, count)──▶ a stall before or after that call, or none
//! ```
//!
//! Computation takes no time, so without stalls a thread would hardly ever be overtaken. The draw 0, which
//! a calm script gives, has no stalls.

use super::{Id, scheduler::CallClass};
use crate::base::{
    draws::{DrawKey, Draws, Purpose, below},
    ids::Seed,
};
use std::time::Duration;

/// A stall lasts this long, doubled fewer than `DOUBLINGS_BOUND` times.
const STALL_MIN: Duration = Duration::from_micros(4);
const DOUBLINGS_BOUND: u64 = 11;
const BOOTS_PER_EXACT_BOOT: u64 = 8;

/// Returns a draw with the same order of threads, but without stalls.
pub(crate) fn without_stalls(draw: u64) -> u64 {
    draw - draw % STALLS.len() as u64
}

/// Returns whether the short sleeps of a host's boot keep their lengths.
pub(super) fn has_exact_sleeps(draw: u64) -> bool {
    let modes = (STALLS.len() * TURN_LENGTHS.len()) as u64;
    draw / modes % BOOTS_PER_EXACT_BOOT == BOOTS_PER_EXACT_BOOT - 1
}

/// The calls at which threads stall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stalls {
    Never,
    /// At one call in so many.
    OneIn(u64),
    AtFileChanges,
}

const STALLS: [Stalls; 4] =
    [Stalls::Never, Stalls::OneIn(100), Stalls::OneIn(10), Stalls::AtFileChanges];
/// The mean number of calls after which the next thread is drawn.
const TURN_LENGTHS: [u64; 3] = [64, 8, 1];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stall {
    Before(Duration),
    After(Duration),
}

pub(super) struct Mode {
    draws: Draws,
    stalls: Stalls,
    turn_length: u64,
}

impl Mode {
    pub(super) fn of(draw: u64) -> Self {
        let kinds = STALLS.len() as u64;
        Self {
            draws: Draws::new(Seed(draw)),
            stalls: STALLS[(draw % kinds) as usize],
            turn_length: TURN_LENGTHS[(draw / kinds) as usize % TURN_LENGTHS.len()],
        }
    }

    fn key(&self, purpose: Purpose, thread: Id, subject: u64, count: u64) -> DrawKey {
        self.draws.key(purpose, [thread.0 as u64, count, subject << 48, 0])
    }

    /// Draws the stall of a thread at its `count`th call with this number.
    pub(super) fn stall(
        &self,
        thread: Id,
        (number, class): (u16, CallClass),
        count: u64,
    ) -> Option<Stall> {
        let key = self.key(Purpose::Faults, thread, number.into(), count);
        let is_stalled = match self.stalls {
            Stalls::Never => false,
            Stalls::OneIn(calls) => below(key.word(0, 0), calls) == 0,
            Stalls::AtFileChanges => class == CallClass::FileChange,
        };
        if !is_stalled {
            return None;
        }
        let length = STALL_MIN * (1 << below(key.word(0, 1), DOUBLINGS_BOUND));
        let is_before = below(key.word(0, 2), 2) == 0;
        Some(if is_before { Stall::Before(length) } else { Stall::After(length) })
    }

    /// Returns whether a thread that can run also gets the turn after its `count`th.
    pub(super) fn keeps_turn(&self, thread: Id, count: u64) -> bool {
        below(self.key(Purpose::Tie, thread, 0, count).word(0, 0), self.turn_length) != 0
    }

    /// Draws the position of the thread that follows the `count`th turn of `thread`.
    pub(super) fn successor(&self, thread: Id, count: u64, candidates: usize) -> usize {
        below(self.key(Purpose::Tie, thread, 0, count).word(0, 1), candidates as u64) as usize
    }
}
