//! Seeded random number generators for handlers and the libraries that they call.
//!
//! ```text
//!   ctx.rng(label, topic) ──one named draw──▶ NodeRng ──▶ next_u64 · below · rand::RngExt
//! ```
//!
//! A generator costs one named draw, however many values it yields, so a script needs one line to
//! reproduce it and drawing more values moves no other draw. Its stream also depends on the draw's
//! name. When a shrunk script omits the lines, nodes therefore still get different election timeouts
//! and unique ids instead of a stream of zeros.
//!
//! Limits: the model checker cannot try every stream, so it refuses a handler that creates one. The
//! values are not cryptographically secure.

use super::context::Ctx;
use crate::{
    base::{
        digest::StableHasher,
        draws::{below, name_hash},
    },
    engine::{faults::script::ChoiceKind, prelude::*},
};
use serde::Serialize;
use std::convert::Infallible;

/// The message of the panic with which [`Ctx::rng`] stops the model checker.
pub(crate) const RNG_NOT_EXPLORABLE: &str = "a handler calls `Ctx::rng`, which has too many outcomes \
    to explore; use `Ctx::choose`, `Ctx::chance` or `Ctx::delay` there, or use `sweep`";

/// A deterministic random number generator. It implements [`rand::Rng`], and can be kept in a
/// node's state or given to a library.
///
/// ```
/// use rand::RngExt;
/// use splitbrain::prelude::NodeRng;
///
/// let mut rng = NodeRng::new(7); // In a handler: `ctx.rng("backoff", Topic::NONE)`.
/// assert!((10..20).contains(&rng.random_range(10..20)));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeRng {
    seed: u64,
    /// The number of values drawn so far.
    position: u64,
}

impl NodeRng {
    /// Creates a generator that yields the same values in every run.
    pub fn new(seed: u64) -> Self {
        Self { seed, position: 0 }
    }

    /// Returns 64 random bits, for example to seed another generator.
    pub fn next_u64(&mut self) -> u64 {
        let mut hasher = StableHasher::NEW;
        hasher.word(self.seed);
        hasher.word(self.position);
        self.position += 1;
        hasher.end() as u64
    }

    /// Returns a random number in `0..bound`.
    ///
    /// # Panics
    /// When `bound` is 0.
    #[track_caller]
    pub fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "the bound of a random number must be at least 1");
        below(self.next_u64(), bound)
    }
}

impl rand::TryRng for NodeRng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok((Self::next_u64(self) >> 32) as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(Self::next_u64(self))
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&Self::next_u64(self).to_le_bytes()[..chunk.len()]);
        }
        Ok(())
    }
}

impl<P: Protocol> Ctx<'_, P> {
    /// Creates a random number generator from the seed, the node, `label` and the topic (a
    /// correlation key). Every call returns a different one, also after a crash.
    ///
    /// # Panics
    /// In the model checker, which cannot try every outcome. `explore` reports this as a usage
    /// error.
    #[track_caller]
    pub fn rng(&mut self, label: &str, topic: impl Into<Topic>) -> NodeRng {
        assert!(self.core().choose_branch(1).is_none(), "{RNG_NOT_EXPLORABLE}");
        let me = self.me();
        let topic = topic.into();
        let drawn = self.draw_choice(label, topic, ChoiceKind::Free, |random| random);
        let core = self.core();
        let name = [core.random.name_hash(me), name_hash(label), topic.0, 1];
        let occurrence = core.next_attempt_of_handler(core.random.key(Purpose::Node, name));
        let mut hasher = StableHasher::NEW;
        for word in name.into_iter().chain([u64::from(occurrence), drawn]) {
            hasher.word(word);
        }
        NodeRng::new(hasher.end() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::Rng as _;

    #[test]
    fn every_bit_is_balanced_and_independent_of_the_previous_value() {
        for seed in [0, 1, u64::MAX] {
            let mut rng = NodeRng::new(seed);
            let values: Vec<u64> = (0..=10_000).map(|_| rng.next_u64()).collect();
            for bit in 0..64 {
                let ones = values[1..].iter().filter(|value| *value >> bit & 1 == 1).count();
                let flips =
                    values.windows(2).filter(|two| (two[0] ^ two[1]) >> bit & 1 == 1).count();
                // Five standard deviations.
                assert!(ones.abs_diff(5_000) < 250, "seed {seed}, bit {bit}: {ones} ones");
                assert!(flips.abs_diff(5_000) < 250, "seed {seed}, bit {bit}: {flips} flips");
            }
        }
    }

    #[test]
    fn bytes_are_the_u64_values_in_little_endian_order() {
        let mut rng = NodeRng::new(3);
        let mut bytes = [0; 11];
        rng.clone().fill_bytes(&mut bytes);
        let words = [rng.next_u64().to_le_bytes(), rng.next_u64().to_le_bytes()].concat();
        assert_eq!(bytes, words[..11]);
    }
}
