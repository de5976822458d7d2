//! Named random draws: each random decision is keyed by its subject instead of by call order.
//!
//! ```text
//!  seed ──ChaCha8──▶ 8 root keys, one per purpose
//!  (purpose, four u64s naming the decision) ──hash──▶ DrawKey ──(attempt, i)──▶ random u64
//! ```
//!
//! The second attempt to send `Prepare` for t3 from c to p2 gets the same random value regardless
//! of other events. Adding a heartbeat, a node or a fault changes no other draw. Protocol variants
//! therefore see the same network conditions, and removing a fault leaves other draws intact.
//!
//! With a sequential generator, every new call would shift all later values. A separate ChaCha
//! stream per name would cost fifty times as much as a multiplication. ChaCha8 therefore generates
//! only the root keys, and names are mixed in with a 128-bit multiply.
//!
//! Limits: a draw is only as stable as its name; shuffled ties are keyed by event number. The
//! values are not cryptographically secure. Names whose 64-bit keys collide share their draws,
//! which becomes likely only with billions of names.

mod large_counts;

use self::large_counts::LargeCounts;
use super::{digest::hash_text, ids::Seed};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};

const GOLDEN_RATIO: u64 = 0x9E37_79B9_7F4A_7C15;
const MIX_CONSTANT: u64 = 0xE703_7ED1_A0B4_28DB;

/// The subsystem that a random draw belongs to. Each purpose has its own root key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Message loss, duplication and latency.
    Network,
    /// Latency of forced log writes, and how much unsynced data survives a crash.
    Disk,
    /// Offset and drift of each node's clock.
    Clock,
    /// Timing, target and duration of injected faults.
    Faults,
    /// Content and timing of client requests.
    Workload,
    /// The fault classes that a seed enables (swarm testing), and the nodes that are repaired for
    /// the final fault-free period.
    Swarm,
    /// Random choices made by a protocol.
    Node,
    /// The order of simultaneous events, if the scenario shuffles them.
    Tie,
}

/// The source of all randomness in a run.
#[derive(Clone, Debug)]
pub struct Draws {
    roots: [u64; 8],
}

/// The key of a named random decision, from which the values for every attempt are derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DrawKey(u64);

/// Returns the XOR of the high and low halves of the 128-bit product.
#[inline]
pub(crate) fn fold_product(x: u64, y: u64) -> u64 {
    let product = u128::from(x) * u128::from(y);
    (product as u64) ^ ((product >> 64) as u64)
}

impl Draws {
    /// Derives the eight root keys from `seed` with one ChaCha8 block.
    pub fn new(seed: Seed) -> Self {
        let mut key = [0; 32];
        key[..8].copy_from_slice(&seed.0.to_le_bytes());
        let mut chacha = ChaCha8Rng::from_seed(key);
        Self { roots: std::array::from_fn(|_| chacha.next_u64()) }
    }

    /// Derives the key of a random decision from up to four values, such as transaction ids,
    /// positions or names hashed by [`name_hash`].
    #[inline]
    pub fn key(&self, purpose: Purpose, [a, b, c, d]: [u64; 4]) -> DrawKey {
        let root = self.roots[purpose as usize];
        let other = self.roots[(purpose as usize + 1) % 8];
        let left = root ^ a.rotate_left(17) ^ c;
        let right = other ^ b ^ d.wrapping_mul(GOLDEN_RATIO);
        DrawKey(fold_product(left, right))
    }
}

impl DrawKey {
    /// Returns random value number `index` (0 to 7) for the given attempt, which counts earlier
    /// draws with the same key.
    #[inline]
    pub fn word(self, attempt: u32, index: u32) -> u64 {
        debug_assert!(index < 8, "an attempt has eight random values");
        let counter = (u64::from(attempt) << 3) + u64::from(index);
        let x = self.0.wrapping_add(counter).wrapping_mul(GOLDEN_RATIO) ^ self.0;
        fold_product(x, x ^ MIX_CONSTANT)
    }

    /// Returns whether any random value of the `COUNT` attempts starting at `attempt` is at most
    /// `bound`.
    #[inline]
    pub(crate) fn any_value_at_most<const COUNT: u32>(self, attempt: u32, bound: u64) -> bool {
        let mut product = self.0.wrapping_add(u64::from(attempt) << 3).wrapping_mul(GOLDEN_RATIO);
        // Use one register instead of a separate constant per value.
        let step = std::hint::black_box(GOLDEN_RATIO);
        for _ in 0..COUNT {
            for _ in 0..8 {
                let x = product ^ self.0;
                if fold_product(x, x ^ MIX_CONSTANT) <= bound {
                    return true;
                }
                product = product.wrapping_add(step);
            }
        }
        false
    }
}

/// Counts how often each key has been drawn in a run.
///
/// Counts must be exact: if a heartbeat shared a counter with another message, it would shift that
/// message's draws. The table therefore grows with the number of keys and keeps its capacity. Most
/// lookups insert a new key, touching four bytes of the index and the end of `counts`. A
/// repeated key costs two dependent reads, so a table that outgrows the cache moves to `large`,
/// where it costs one.
#[derive(Clone, Debug)]
pub struct AttemptCounts {
    /// Open-addressing index. A cell is 0 if empty. Otherwise its high bits come from the key and
    /// its low bits are a 1-based index into `counts`.
    index: Vec<u32>,
    counts: Vec<(DrawKey, u32)>,
    /// Replaces `index` and `counts` if present.
    large: Option<LargeCounts>,
}

const CELLS_MIN: usize = 64;
/// The number of keys at which `index` and `counts` fill a typical second-level cache.
const LARGE_KEYS_MIN: usize = 1 << 15;

impl Default for AttemptCounts {
    fn default() -> Self {
        Self { index: vec![0; CELLS_MIN], counts: Vec::new(), large: None }
    }
}

impl AttemptCounts {
    /// Resets all counts, keeping the allocated memory.
    pub fn clear(&mut self) {
        self.index.fill(0);
        self.counts.clear();
        if let Some(large) = &mut self.large {
            match large.len() < LARGE_KEYS_MIN {
                true => self.large = None,
                false => large.clear(),
            }
        }
    }

    /// Counts an attempt for `key` and returns its zero-based number.
    #[inline(always)]
    pub fn next(&mut self, key: DrawKey) -> u32 {
        if let Some(large) = &mut self.large {
            return large.next(key);
        }
        let mask = self.index.len() - 1;
        let mut cell = key.0 as usize & mask;
        let tag = tag_bits(key, mask);
        while self.index[cell] != 0 {
            // Out of range if the tag bits differ.
            let nth = ((self.index[cell] ^ tag) as usize).wrapping_sub(1);
            if let Some((known, count)) = self.counts.get_mut(nth)
                && *known == key
            {
                *count += 1;
                return *count;
            }
            cell = (cell + 1) & mask;
        }
        self.counts.push((key, 0));
        self.index[cell] = tag | self.counts.len() as u32;
        if self.counts.len() > mask / 2 {
            self.grow();
        }
        0
    }

    #[cold]
    fn grow(&mut self) {
        if self.counts.len() >= LARGE_KEYS_MIN {
            self.large = Some(LargeCounts::of(&self.counts));
            return;
        }
        let mask = self.index.len() * if self.index.len() < 1 << 14 { 4 } else { 2 } - 1;
        self.index = vec![0; mask + 1];
        for (nth, &(key, _)) in (1..).zip(&self.counts) {
            let mut cell = key.0 as usize & mask;
            while self.index[cell] != 0 {
                cell = (cell + 1) & mask;
            }
            self.index[cell] = tag_bits(key, mask) | nth;
        }
    }
}

/// Returns the key bits that are stored in an index cell.
#[inline]
fn tag_bits(key: DrawKey, mask: usize) -> u32 {
    (key.0 >> 32) as u32 & !(mask as u32)
}

/// Hashes a name, such as a node's or a fault rule's, for use in the key of a random draw.
#[inline]
pub fn name_hash(text: &str) -> u64 {
    hash_text(text)
}

/// Maps a random `u64` monotonically to the range `0..bound`.
///
/// # Panics
/// Panics if `bound` is zero.
#[inline]
pub fn below(random: u64, bound: u64) -> u64 {
    assert!(bound > 0, "a choice needs at least one possibility");
    ((u128::from(random) * u128::from(bound)) >> 64) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the key that identifies the network's random draw for a message from `c` to `p2`.
    fn key(draws: &Draws, label: &str, topic: u64) -> DrawKey {
        draws.key(Purpose::Network, [name_hash("c"), name_hash("p2"), name_hash(label), topic])
    }

    #[test]
    fn a_draw_depends_only_on_its_key() {
        let draws = Draws::new(Seed(7));
        let before = key(&draws, "Prepare", 3).word(1, 0);
        _ = key(&draws, "Heartbeat", 9).word(5, 2);
        assert_eq!(key(&draws, "Prepare", 3).word(1, 0), before);
        assert_ne!(key(&draws, "Prepare", 4).word(1, 0), before);
        assert_ne!(key(&draws, "Prepare", 3).word(2, 0), before);
        assert_ne!(key(&Draws::new(Seed(8)), "Prepare", 3).word(1, 0), before);
    }

    #[test]
    fn every_decision_counts_its_own_attempts() {
        let draws = Draws::new(Seed(1));
        let mut attempts = AttemptCounts::default();
        for run in 0..3 {
            for attempt in 0..3 {
                for topic in 0..1_000 * (run + 1) {
                    assert_eq!(attempts.next(key(&draws, "Prepare", topic)), attempt);
                }
            }
            attempts.clear();
        }
    }

    #[test]
    fn attempt_counts_survive_switching_table_representations() {
        let draws = Draws::new(Seed(1));
        let mut attempts = AttemptCounts::default();
        for keys in [200_000, 40_000, 10, 10, 40_000] {
            for topic in 0..keys {
                assert_eq!(attempts.next(key(&draws, "Prepare", topic)), 0);
                assert_eq!(attempts.next(key(&draws, "Prepare", topic)), 1);
            }
            assert!((0..keys).all(|topic| attempts.next(key(&draws, "Prepare", topic)) == 2));
            attempts.clear();
        }
    }

    #[test]
    fn random_values_of_a_seed_never_change() {
        let key = key(&Draws::new(Seed(1)), "Prepare", 1);
        let words: Vec<String> = (0..2).map(|i| format!("{:016x}", key.word(0, i))).collect();
        assert_eq!(words, ["ad49664a60f3115f", "d52bd05af93d70d2"]);
    }

    #[test]
    fn below_covers_its_range_evenly() {
        let key = key(&Draws::new(Seed(1)), "Prepare", 1);
        let mut counts = [0; 6];
        for attempt in 0..60_000 {
            counts[below(key.word(attempt, 0), 6) as usize] += 1;
        }
        // Five standard deviations of a binomial of 60,000 at 1/6 are 456.
        assert!(counts.iter().all(|count: &i32| (count - 10_000).abs() < 456), "{counts:?}");
    }

    #[test]
    fn any_value_at_most_checks_exactly_the_given_attempts() {
        for attempt in 0..500 {
            let key = Draws::new(Seed(attempt.into())).key(Purpose::Faults, [0; 4]);
            let min = (0..32)
                .map(|nth| key.word(attempt + nth / 8, nth % 8))
                .min()
                .expect("the range is not empty");
            assert!(
                key.any_value_at_most::<4>(attempt, min)
                    && !key.any_value_at_most::<4>(attempt, min - 1)
            );
        }
    }
}
