//! The seeds of a sweep, divided into blocks independently of the number of workers.
//!
//! ```text
//!   seeds  1 … 256 │ 257 … 512 │ 513 … 768 │ …      slice 2 of 3 has the blocks 1, 4, 7, …
//!   block     0          1           2
//! ```
//!
//! Seeds can be consecutive integers, because ChaCha8 derives the key of every draw and adjacent
//! seeds are uncorrelated. A block is large enough to amortize dispatch, and small enough that a
//! sweep can stop promptly between blocks.
//!
//! Limits: a list of seeds is held in memory, a range is not.

use crate::{
    base::text::plural::plural,
    base::{ids::Seed, quantity::parse_count},
    checkers::services::cluster,
};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// The number of seeds per batch (block). A sweep's last batch may have fewer.
pub const SEEDS_PER_BLOCK: u64 = 256;

/// The seeds of a sweep.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Seeds {
    /// A range of consecutive seeds.
    Range {
        /// The first seed.
        #[serde(with = "super::lines::as_text")]
        first: u64,
        /// The number of seeds.
        #[serde(with = "super::lines::as_text")]
        count: u64,
    },
    /// An explicit list, in ascending order.
    List(#[serde(with = "super::lines::as_texts")] Vec<u64>),
}

impl Seeds {
    /// Returns the arguments of `sweep` that select these seeds.
    pub(crate) fn arguments(&self) -> String {
        match self {
            Self::Range { first: 1, count } => format!("-n {count}"),
            Self::Range { first, count } => format!("-n {count} --start {first}"),
            Self::List(seeds) => {
                let seeds: Vec<String> = seeds.iter().map(u64::to_string).collect();
                format!("--seeds {}", seeds.join(","))
            }
        }
    }

    /// A range of seeds.
    ///
    /// # Errors
    /// Fails if `count` is zero or the last seed would overflow a `u64`.
    pub fn range(first: u64, count: u64) -> Result<Self, String> {
        if count == 0 {
            return Err("-n must be at least 1".to_owned());
        }
        match first.checked_add(count - 1) {
            Some(_) => Ok(Self::Range { first, count }),
            None => Err(format!(
                "{count} starting at {first} would exceed the largest seed, {}",
                u64::MAX,
                count = plural(count, "seed")
            )),
        }
    }

    /// Returns the number of seeds.
    pub fn count(&self) -> u64 {
        match self {
            Self::Range { count, .. } => *count,
            Self::List(seeds) => seeds.len() as u64,
        }
    }

    /// Returns the seeds in the batch with this index.
    pub fn block(&self, block: u64) -> impl Iterator<Item = Seed> + '_ {
        SeedBlocks { seeds: self, size: SEEDS_PER_BLOCK }.get(block)
    }
}

/// The division of a sweep's seeds into the blocks that shards take in turn.
#[derive(Clone, Copy)]
pub(crate) struct SeedBlocks<'a> {
    seeds: &'a Seeds,
    pub(crate) size: u64,
}

impl<'a> SeedBlocks<'a> {
    /// A sweep of real servers has few seeds, each of which takes seconds, so each is a block. Their
    /// protocol is known by its name and its check, since a user's protocol may have that name too.
    pub(crate) fn of<'p>(
        seeds: &'a Seeds,
        protocol: &str,
        mut properties: impl Iterator<Item = &'p str>,
    ) -> Self {
        let is_of_cluster = |name| cluster::ENTRY.properties.iter().any(|it| it.name == name);
        let has_servers = protocol == "Servers" && properties.any(is_of_cluster);
        Self { seeds, size: if has_servers { 1 } else { SEEDS_PER_BLOCK } }
    }

    pub(crate) fn count(self) -> u64 {
        self.seeds.count().div_ceil(self.size)
    }

    pub(crate) fn get(self, block: u64) -> impl Iterator<Item = Seed> + 'a {
        let from = block * self.size;
        let to = (from + self.size).min(self.seeds.count());
        (from..to).map(move |index| match self.seeds {
            Seeds::Range { first, .. } => Seed(first + index),
            Seeds::List(seeds) => Seed(seeds[index as usize]),
        })
    }
}

/// Formats the seeds for display, such as `1 to 1000`.
impl fmt::Display for Seeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Range { first, count: 1 } => write!(f, "{first}"),
            Self::Range { first, count } => write!(f, "{first} to {}", first + (count - 1)),
            Self::List(seeds) if seeds.len() <= 8 => {
                let seeds: Vec<String> = seeds.iter().map(u64::to_string).collect();
                write!(f, "{}", seeds.join(", "))
            }
            Self::List(seeds) => write!(f, "{} and {} more", seeds[0], seeds.len() - 1),
        }
    }
}

/// The maximum length of a seed list.
const LISTED_MAX: u64 = 1_000_000;

/// Parses a list such as `3,17,100..200`. Ranges are inclusive.
impl FromStr for Seeds {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut seeds = Vec::new();
        for part in text.split(',') {
            let (first, last) = part.split_once("..").unwrap_or((part, part));
            let number = |text: &str| {
                parse_count(text).map_err(|_| {
                    format!(
                        "`{part}` is not a seed: write numbers and ranges, such as 3,17,100..200"
                    )
                })
            };
            let first = number(first)?;
            let last = number(last)?;
            if last < first {
                return Err(format!("`{part}` is an empty range: write the smaller seed first"));
            }
            if last - first >= LISTED_MAX || seeds.len() as u64 >= LISTED_MAX {
                return Err(format!("a list has at most {LISTED_MAX} seeds: use --start and -n"));
            }
            seeds.extend(first..=last);
        }
        seeds.sort_unstable();
        seeds.dedup();
        Ok(Self::List(seeds))
    }
}

/// A shard of a sweep. Batches of seeds are assigned to shards round-robin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Slice {
    /// The shard's number, starting at 1.
    pub index: u64,
    /// The total number of shards.
    pub of: u64,
}

impl Slice {
    /// The only shard of an unsharded sweep, which contains every seed block.
    pub const WHOLE: Self = Self { index: 1, of: 1 };

    /// Returns how many of `all` seed blocks belong to this shard.
    pub fn blocks(self, all: u64) -> u64 {
        all.saturating_sub(self.index - 1).div_ceil(self.of)
    }

    /// Returns the global index of this shard's `nth` seed block, counted from 0.
    pub fn block(self, nth: u64) -> u64 {
        self.index - 1 + nth * self.of
    }
}

/// Parses the command-line form of a shard, such as `slice:2/3`.
impl FromStr for Slice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.strip_prefix("slice:").and_then(|rest| rest.split_once('/'));
        let numbers = parts.map(|(index, of)| (index.parse(), of.parse()));
        let Some((Ok(index), Ok(of))) = numbers else {
            return Err("write it as slice:1/4, the first of four slices".to_owned());
        };
        if !(1..=of).contains(&index) {
            return Err(format!(
                "slices are counted from 1 to {of}, and there is no slice {index}"
            ));
        }
        Ok(Self { index, of })
    }
}

impl fmt::Display for Slice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "slice:{}/{}", self.index, self.of)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seeds in the block with this index, as plain integers.
    fn numbers(seeds: &Seeds, block: u64) -> Vec<u64> {
        seeds.block(block).map(|seed| seed.0).collect()
    }

    #[test]
    fn a_range_is_split_into_blocks_of_consecutive_seeds() {
        let seeds = Seeds::range(7, 600).expect("the range is valid");
        assert_eq!(numbers(&seeds, 0), (7..263).collect::<Vec<_>>());
        assert_eq!(numbers(&seeds, 2), (519..607).collect::<Vec<_>>());
        assert_eq!(seeds.to_string(), "7 to 606");
    }

    #[test]
    fn empty_and_overflowing_ranges_are_rejected() {
        assert!(Seeds::range(1, 0).is_err_and(|reason| reason.contains("at least 1")));
        assert!(Seeds::range(u64::MAX, 2).is_err());
        assert_eq!(
            numbers(&Seeds::range(u64::MAX, 1).expect("a range of one seed fits"), 0),
            [u64::MAX]
        );
    }

    #[test]
    fn a_list_is_sorted_and_deduplicated() {
        assert_eq!("9,3..5,4".parse(), Ok(Seeds::List(vec![3, 4, 5, 9])));
        for (text, reason) in
            [("x", "not a seed"), ("5..3", "empty"), ("", "not a seed"), ("0..9999999", "at most")]
        {
            assert!(text.parse::<Seeds>().is_err_and(|error| error.contains(reason)), "{text}");
        }
    }

    #[test]
    fn slices_partition_the_blocks() {
        for of in 1..=5 {
            let slices = (1..=of).map(|index| Slice { index, of });
            let mut blocks: Vec<u64> =
                slices.flat_map(|s| (0..s.blocks(17)).map(move |nth| s.block(nth))).collect();
            blocks.sort_unstable();
            assert_eq!(
                blocks,
                (0..17).collect::<Vec<_>>(),
                "{of} slices must cover each block once"
            );
        }
        assert_eq!(Slice { index: 3, of: 3 }.blocks(2), 0);
    }

    #[test]
    fn a_slice_that_does_not_exist_is_rejected() {
        assert_eq!("slice:2/3".parse(), Ok(Slice { index: 2, of: 3 }));
        for text in ["slice:3/2", "slice:0/2", "slice:1/0", "1/2", "slice:a/2", "hash:1/2"] {
            assert!(text.parse::<Slice>().is_err(), "{text}");
        }
    }
}
