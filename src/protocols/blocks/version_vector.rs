//! Version vectors, and the tags that identify and order writes.
//!
//! ```text
//!   {a: 3, b: 1}    covers a.1, a.2, a.3 and b.1        not a.4, not c.1
//! ```
//!
//! A vector stores one counter per writer and covers all writes up to it. It cannot represent gaps,
//! so [`VersionVector::add_own`] ignores a write whose predecessor is not covered. A set of
//! individual writes could, but would grow with every write. Based on Parker et al. (1983).
//!
//! Limits: vectors never shrink.

use crate::{
    base::{
        debug_text::{debug_text, time_or_count},
        ids::OpId,
    },
    protocols::blocks::prelude::*,
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// Returns this node's writer id. It changes after disk loss, because the node's counter restarts
/// and new writes would otherwise be mistaken for old ones.
pub fn writer<P: Protocol>(ctx: &mut Ctx<'_, P>) -> u32 {
    u32::from(ctx.disk_number()) << 16 | u32::from(ctx.me().0)
}

/// Marks a writer id that has an epoch. The node is below this bit, and the disk and epoch above.
const HAS_EPOCH: u32 = 1 << 6;

/// Like [`writer`], for a node that has also discarded counters `epoch` times on its current disk.
pub(crate) fn writer_in_epoch<P: Protocol>(epoch: u16, ctx: &mut Ctx<'_, P>) -> u32 {
    let node = u32::from(ctx.me().0);
    assert!(node < HAS_EPOCH, "a set of nodes has at most 64");
    u32::from(epoch) << 16 | u32::from(ctx.disk_number() << 7) | HAS_EPOCH | node
}

/// Identifies a version. Tags are ordered by time, then by writer.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tag {
    /// A timestamp in nanoseconds, or a counter.
    pub time: u64,
    /// The writer id, which only breaks ties.
    pub writer: u32,
}

impl fmt::Debug for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} by {}", time_or_count(self.time), writer_text(self.writer))
    }
}

/// Formats a [`writer`] id as its node. A larger id than 16 lost disks can produce is an operation
/// id with its bits reversed, which quorum writes use to break ties.
fn writer_text(writer: u32) -> String {
    if writer & HAS_EPOCH != 0 {
        let disk = u32::from(writer as u16 >> 7);
        return format!(
            "{} epoch {}",
            writer_text(disk << 16 | (writer % HAS_EPOCH)),
            writer >> 16
        );
    }
    match (NodeId(writer as u16), writer >> 16) {
        (node, 0) => node.to_string(),
        (node, disk @ ..16) => format!("{node} disk {disk}"),
        _ => OpId(writer.reverse_bits()).to_string(),
    }
}

/// A version vector: the highest counter seen from each writer, sorted by writer.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Seen")]
pub struct VersionVector(List<(u32, u64)>);

debug_text!(VersionVector {
    Self(counters) =>
        "{}", listed(counters, |(writer, count)| format!("{}: {count}", writer_text(*writer)));
});

impl VersionVector {
    /// Returns whether the vector includes the write with this tag.
    pub fn covers(&self, tag: Tag) -> bool {
        let found = self.0.binary_search_by_key(&tag.writer, |(writer, _)| *writer);
        found.is_ok_and(|index| tag.time <= self.0[index].1)
    }

    /// Adds a write, and implicitly all earlier writes of the same writer.
    pub fn add(&mut self, Tag { time, writer }: Tag) {
        match self.0.binary_search_by_key(&writer, |(writer, _)| *writer) {
            Ok(index) => self.0[index].1 = time.max(self.0[index].1),
            Err(index) => self.0.insert(index, (writer, time)),
        }
    }

    /// Adds a client's own write, but only if the vector includes the same writer's previous one.
    /// Otherwise it would imply that the client had seen another client's write, and the client's
    /// next write would overwrite that one.
    pub fn add_own(&mut self, tag: Tag) {
        let before = Tag { time: tag.time - 1, ..tag };
        if before.time == 0 || self.covers(before) {
            self.add(tag);
        }
    }

    /// Returns whether this vector dominates or equals `other`.
    pub fn covers_all(&self, other: &Self) -> bool {
        other.0.iter().all(|&(writer, time)| self.covers(Tag { time, writer }))
    }

    /// Returns a writer's counter, or 0 if the writer is unknown.
    pub fn counter(&self, writer: u32) -> u64 {
        let entry = self.0.iter().find(|(known, _)| *known == writer);
        entry.map_or(0, |(_, counter)| *counter)
    }

    /// Merges `other` by taking the element-wise maximum.
    pub fn join(&mut self, other: &Self) {
        other.0.iter().for_each(|&(writer, time)| self.add(Tag { time, writer }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blind_write_does_not_cover_earlier_writes_of_its_coordinator() {
        let mut seen = VersionVector::default();
        seen.add_own(Tag { time: 2, writer: 1 });
        assert_eq!(seen, VersionVector::default());
        seen.add_own(Tag { time: 1, writer: 1 });
        seen.add_own(Tag { time: 2, writer: 1 });
        assert!(seen.covers(Tag { time: 2, writer: 1 }));
    }

    #[test]
    fn a_vector_covers_another_only_if_it_dominates_or_equals_it() {
        let seen = |tags: &[(u32, u64)]| {
            let mut seen = VersionVector::default();
            tags.iter().for_each(|&(writer, time)| seen.add(Tag { time, writer }));
            seen
        };
        let one = seen(&[(1, 3), (2, 1)]);
        assert!(one.covers_all(&seen(&[(1, 2)])) && one.covers_all(&one));
        assert!(!one.covers_all(&seen(&[(1, 2), (3, 1)])));
        assert!(!one.covers_all(&seen(&[(1, 4)])));
        assert_eq!((one.counter(1), one.counter(3)), (3, 0));
    }
}
