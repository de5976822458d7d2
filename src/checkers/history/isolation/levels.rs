//! All isolation levels: those that a scenario can name, in [`Level`], and four more for `judge` and real
//! servers.
//!
//! ```text
//!   read-uncommitted ◀ read-committed ◀ read-atomic ◀ snapshot-isolation ◀ serializable
//!                                            ▲                ▲                 ▲
//!   with session order:                    causal   ◀   strong-session  ◀ strong-session
//!                                                                               ▲
//!   with real-time order:                                              strict-serializable
//! ```
//!
//! An arrow points to the weaker level. Without predicate reads, repeatable read is serializability.

use super::Level;

/// An isolation level. Every level is declared after those that it implies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize)]
#[expect(clippy::enum_variant_names, reason = "the standard names of the levels")]
pub(crate) enum Isolation {
    ReadUncommitted,
    ReadCommitted,
    ReadAtomic,
    Causal,
    SnapshotIsolation,
    StrongSessionSnapshotIsolation,
    RepeatableRead,
    Serializable,
    StrongSessionSerializable,
    StrictSerializable,
}

impl From<Level> for Isolation {
    fn from(level: Level) -> Self {
        match level {
            Level::ReadUncommitted => Self::ReadUncommitted,
            Level::ReadCommitted => Self::ReadCommitted,
            Level::SnapshotIsolation => Self::SnapshotIsolation,
            Level::RepeatableRead => Self::RepeatableRead,
            Level::Serializable => Self::Serializable,
            Level::StrictSerializable => Self::StrictSerializable,
        }
    }
}

impl Isolation {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => Level::ReadUncommitted.name(),
            Self::ReadCommitted => Level::ReadCommitted.name(),
            Self::ReadAtomic => "read-atomic",
            Self::Causal => "causal",
            Self::SnapshotIsolation => Level::SnapshotIsolation.name(),
            Self::StrongSessionSnapshotIsolation => "strong-session-snapshot-isolation",
            Self::RepeatableRead => Level::RepeatableRead.name(),
            Self::Serializable => Level::Serializable.name(),
            Self::StrongSessionSerializable => "strong-session-serializable",
            Self::StrictSerializable => Level::StrictSerializable.name(),
        }
    }

    /// Returns whether a transaction has separate start and commit points.
    pub(super) fn has_two_points(self) -> bool {
        matches!(self, Self::SnapshotIsolation | Self::StrongSessionSnapshotIsolation)
    }

    pub(super) fn has_session_order(self) -> bool {
        matches!(
            self,
            Self::Causal | Self::StrongSessionSnapshotIsolation | Self::StrongSessionSerializable
        )
    }

    /// Returns whether the level is defined by cycles with rw edges, which need version orders.
    pub(super) fn has_anti_dependencies(self) -> bool {
        self >= Self::SnapshotIsolation
    }

    /// Returns the weaker levels that are checked to classify a violation, weakest first.
    pub(super) fn weaker(self) -> impl Iterator<Item = Self> {
        let middle: &[Self] = match self {
            Self::Causal => &[Self::ReadAtomic],
            _ => &[Self::SnapshotIsolation, Self::Serializable],
        };
        let all = [Self::ReadUncommitted, Self::ReadCommitted].iter().chain(middle);
        all.copied().filter(move |weaker| *weaker < self)
    }
}
