//! What a power failure did to each unsynced change of a node's files, for traces, stories and charts.
//!
//! ```text
//!   kept data.db[0..320], and lost the growth of data.db to 2109440 bytes
//! ```

use super::{
    disk::FileName,
    file_system::Hazards,
    images::{KeptWrite, WriteShape},
};
use crate::base::{
    ids::{EventId, NodeId},
    order::Order as _,
};
use std::ops::Range;

/// The number of changes that a sentence names as kept, and as lost.
const NAMED_MAX: usize = 3;

/// Names a write in a protocol's own terms, from its file, offset and bytes: `page 3`.
pub(crate) type WriteNamer = fn(FileName, u32, &[u8]) -> Option<WriteName>;

/// What a write is in a protocol's own terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteName {
    /// `the checkpoint`
    Single(&'static str),
    /// `record 7`, or with others `records 7 to 9`
    Numbered { noun: &'static str, plural: &'static str, number: u32 },
}

impl WriteName {
    /// The noun of the entries of a write-ahead log.
    pub(crate) const RECORD: &str = "record";

    /// Returns its log sequence number, if it is such an entry.
    pub(crate) fn record(self) -> Option<u32> {
        match self {
            Self::Numbered { noun: Self::RECORD, number, .. } => Some(number),
            _ => None,
        }
    }
}

impl std::fmt::Display for WriteName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Single(name) => f.write_str(name),
            Self::Numbered { noun, number, .. } => write!(f, "{noun} {number}"),
        }
    }
}

/// A set of offsets, as sorted ranges that do not touch each other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ByteRanges(Vec<Range<u32>>);

impl ByteRanges {
    pub(crate) fn of(range: Range<u32>) -> Self {
        let mut ranges = Self::default();
        ranges.insert(range);
        ranges
    }

    pub(crate) fn insert(&mut self, mut range: Range<u32>) {
        if range.is_empty() {
            return;
        }
        let first = self.0.partition_point(|known| known.end < range.start);
        let end = self.0.partition_point(|known| known.start <= range.end);
        if first < end {
            range = range.start.min(self.0[first].start)..range.end.max(self.0[end - 1].end);
        }
        self.0.splice(first..end, [range]);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Range<u32>> {
        self.0.iter()
    }

    pub(crate) fn total(&self) -> u32 {
        self.iter().map(|range| range.end - range.start).sum()
    }

    pub(super) fn within(&self, bounds: &Range<u32>) -> Self {
        let first = self.0.partition_point(|known| known.end <= bounds.start);
        let overlapping = self.0[first..].iter().take_while(|known| known.start < bounds.end);
        let clipped = overlapping.map(|it| it.start.max(bounds.start)..it.end.min(bounds.end));
        Self(clipped.filter(|range| !range.is_empty()).collect())
    }

    /// Returns the rest of `bounds`, which must include all ranges.
    pub(super) fn gaps(&self, bounds: &Range<u32>) -> Self {
        let mut gaps = Self::default();
        let mut start = bounds.start;
        for range in self.iter() {
            gaps.insert(start..range.start);
            start = range.end;
        }
        gaps.insert(start..bounds.end);
        gaps
    }
}

/// A change to a node's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FileChange {
    Write {
        file: FileName,
        range: Range<u32>,
        name: Option<WriteName>,
    },
    Length {
        file: FileName,
        from: u32,
        to: u32,
    },
    /// What a truncation has written to the rest of its block.
    Zeros {
        file: FileName,
        range: Range<u32>,
    },
    Create(FileName),
    Rename(FileName, FileName),
    Link(FileName, FileName),
    Remove(FileName),
}

impl FileChange {
    /// Returns the name that it changes, or that it gives a file.
    pub(crate) fn file(&self) -> FileName {
        match *self {
            Self::Write { file, .. }
            | Self::Length { file, .. }
            | Self::Zeros { file, .. }
            | Self::Create(file)
            | Self::Rename(_, file)
            | Self::Link(_, file)
            | Self::Remove(file) => file,
        }
    }

    /// Returns whether the change can discard data: a rename, a removal or a truncation.
    pub(crate) fn discards(&self) -> bool {
        match self {
            Self::Rename(..) | Self::Remove(_) => true,
            Self::Length { from, to, .. } => to < from,
            Self::Write { .. } | Self::Zeros { .. } | Self::Create(_) | Self::Link(..) => false,
        }
    }

    /// Returns a noun phrase: `log[0..48]`, or `the removal of log.1`.
    pub(crate) fn noun(&self) -> String {
        match self {
            Self::Write { file, range, name: None } => format!("{file}[{range:?}]"),
            Self::Write { file, range, name: Some(name) } => format!("{name} ({file}[{range:?}])"),
            Self::Length { file, from, to } if from < to => {
                format!("the growth of {file} to {to} bytes")
            }
            Self::Length { file, to, .. } => format!("the truncation of {file} to {to} bytes"),
            Self::Zeros { file, range } => format!("the zeros in {file}[{range:?}]"),
            Self::Create(file) => format!("the creation of {file}"),
            Self::Rename(from, to) => format!("the rename of {from} to {to}"),
            Self::Link(from, to) => format!("the link {to} to {from}"),
            Self::Remove(file) => format!("the removal of {file}"),
        }
    }

    /// Returns a predicate in the past tense: `wrote log[0..48]`.
    pub(crate) fn predicate(&self) -> String {
        match self {
            Self::Write { .. } => format!("wrote {}", self.noun()),
            Self::Length { file, from, to } => {
                let verb = if from < to { "extended" } else { "truncated" };
                format!("{verb} {file} from {from} to {to} bytes")
            }
            Self::Zeros { file, range } => format!("zeroed {file}[{range:?}], to truncate it"),
            Self::Create(file) => format!("created {file}"),
            Self::Rename(from, to) => format!("renamed {from} to {to}"),
            Self::Link(from, to) => format!("linked {from} as {to}"),
            Self::Remove(file) => format!("removed {file}"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Kept,
    Lost,
    /// With `grown_to`, the file has that length, and zeros or noise in place of the rest.
    Torn {
        kept: ByteRanges,
        grown_to: Option<u32>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnsyncedChange {
    pub(crate) event: EventId,
    pub(crate) change: FileChange,
    pub(crate) fate: Fate,
}

/// A write that has stopped before its end.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) struct ShortWrite {
    pub(crate) file: FileName,
    /// The range that it was to write.
    pub(crate) range: Range<u32>,
    /// The end of the part that it has written.
    pub(crate) end: u32,
    /// Whether a kill has stopped it, instead of a full disk.
    pub(crate) is_killed: bool,
}

impl ShortWrite {
    /// Returns a noun phrase: `only 96 of the 230 bytes of log[4000..4230]`.
    pub(crate) fn noun(&self) -> String {
        let Self { file, range, end, .. } = self;
        format!("only {} of the {} bytes of {file}[{range:?}]", end - range.start, range.len())
    }
}

/// A power failure of a node that had unsynced changes to its files.
#[derive(Clone, Debug)]
pub(crate) struct FileCrash {
    pub(crate) crash: EventId,
    pub(crate) node: NodeId,
    /// The fault rule and its injection key.
    pub(crate) injection: (u16, u64),
    /// The writes that an image refers to.
    pub(crate) writes: Vec<WriteShape>,
    /// Empty if a mask of sectors has decided the crash.
    pub(crate) image: Vec<KeptWrite>,
    /// In the order of their events.
    pub(crate) changes: Vec<UnsyncedChange>,
    /// The number of directory changes of which it keeps a prefix.
    pub(crate) ordered_names: u32,
    pub(crate) hazards: Hazards,
}

impl FileCrash {
    pub(crate) fn has_loss(&self) -> bool {
        self.changes.iter().any(|change| change.fate != Fate::Kept)
    }

    /// Returns a predicate of the crash: `kept log[0..512], and lost log[512..600]`.
    pub(crate) fn describe(&self) -> String {
        match self.list_kept_and_lost() {
            (None, lost) => format!("lost {}", lost.unwrap_or_else(|| list(Vec::new()))),
            (Some(kept), None) => format!("kept {kept}"),
            (Some(kept), Some(lost)) if kept == lost => {
                format!("kept {kept}, and lost its later version")
            }
            (Some(kept), Some(lost)) => format!("kept {kept}, and lost {lost}"),
        }
    }

    /// Like `describe`, for a crash with so many changes that the end of its line may be clipped.
    pub(crate) fn describe_loss_first(&self) -> String {
        match self.list_kept_and_lost() {
            (Some(kept), Some(lost)) if kept != lost => format!("lost {lost}, and kept {kept}"),
            _ => self.describe(),
        }
    }

    fn list_kept_and_lost(&self) -> (Option<String>, Option<String>) {
        let mut kept = Vec::new();
        let mut lost = Vec::new();
        for UnsyncedChange { change, fate, .. } in &self.changes {
            match (fate, change) {
                (
                    Fate::Torn { kept: ranges, grown_to },
                    FileChange::Write { file, range, name },
                ) => {
                    let part = |range: &Range<u32>| FileChange::Write {
                        file: *file,
                        range: range.clone(),
                        name: *name,
                    };
                    kept.extend(ranges.iter().map(|range| (true, part(range))));
                    lost.extend(ranges.gaps(range).iter().map(|range| (true, part(range))));
                    if let Some(to) = *grown_to {
                        let from = range.start.min(to - 1);
                        kept.push((true, FileChange::Length { file: *file, from, to }));
                    }
                }
                (Fate::Kept, _) => kept.push((false, change.clone())),
                _ => lost.push((false, change.clone())),
            }
        }
        ((!kept.is_empty()).then(|| list(kept)), (!lost.is_empty()).then(|| list(lost)))
    }
}

/// Lists changes, each with whether it is a part of a torn write. Adjacent writes are joined. Whole
/// writes come last, because they are many and seldom the cause.
fn list(mut changes: Vec<(bool, FileChange)>) -> String {
    changes.order_by_key(|(is_part, change)| match change {
        FileChange::Write { file, range, .. } => {
            (1 + u8::from(!is_part), Some((*file, range.start)))
        }
        _ => (0, None),
    });
    let mut joined: Vec<(bool, FileChange)> = Vec::new();
    for (is_part, change) in changes {
        if let FileChange::Write { file, range, name: None } = &change
            && let Some((_, FileChange::Write { file: last_file, range: last, name: None })) =
                joined.last_mut()
            && last_file == file
            && (last.start..=last.end).contains(&range.start)
        {
            last.end = last.end.max(range.end);
        } else {
            joined.push((is_part, change));
        }
    }

    let count = joined.len();
    let named = if count <= NAMED_MAX + 1 { count } else { NAMED_MAX };
    let mut nouns = Vec::new();
    for (is_part, change) in &joined[..named] {
        let is_named_part = *is_part && matches!(change, FileChange::Write { name: Some(_), .. });
        nouns.push(if is_named_part {
            format!("a part of {}", change.noun())
        } else {
            change.noun()
        });
    }
    if named < count {
        nouns.push(format!("{} more", count - named));
    }
    match &nouns[..] {
        [] => "nothing that a file's name leads to".to_owned(),
        [only] => only.clone(),
        [others @ .., last] => format!("{} and {last}", others.join(", ")),
    }
}
