//! Names the changes to files in a story: by their records and pages, and otherwise by their bytes.
//!
//! ```text
//!   kept records 62 to 64, and lost records 65 to 68        a protocol that names its writes
//!   made 3 writes, from data.db[0..320] to data.db[640..960]    any other
//! ```
//!
//! The trace has the byte ranges of all writes.

use super::and_list;
use crate::{
    base::table::Set,
    engine::storage::outcome::{Fate, FileChange, FileCrash, UnsyncedChange, WriteName},
};

/// Returns the protocol's name for a change, if it is a write that has one.
pub(super) const fn name_of(change: &FileChange) -> Option<WriteName> {
    match change {
        FileChange::Write { name, .. } => *name,
        _ => None,
    }
}

/// Returns what a crash kept and lost, as a predicate of the disk.
pub(super) fn describe_crash(crash: &FileCrash) -> String {
    if crash.changes.iter().all(|it| name_of(&it.change).is_none()) {
        return crash.describe();
    }
    // A page that was written twice is lost if its last write is.
    let is_last = |(index, own): &(usize, &UnsyncedChange)| {
        crash.changes[index + 1..].iter().all(|later| later.change != own.change)
    };
    let last = crash.changes.iter().enumerate().filter(is_last).map(|(_, change)| change);
    let kept = last.filter(|it| it.fate == Fate::Kept);
    let torn = crash.changes.iter().filter(|it| matches!(it.fate, Fate::Torn { .. }));
    let lost = crash.changes.iter().filter(|it| it.fate == Fate::Lost);
    let groups: [(&str, Vec<&FileChange>); 3] = [
        ("kept", kept.map(|it| &it.change).collect()),
        ("kept only a part of", torn.map(|it| &it.change).collect()),
        ("lost", lost.map(|it| &it.change).collect()),
    ];
    let groups = groups.iter().filter(|(_, changes)| !changes.is_empty());
    let clauses: Vec<String> =
        groups.map(|(verb, changes)| format!("{verb} {}", nouns(changes))).collect();
    clauses.join(", and ")
}

/// Lists changes. The numbered writes of one kind share a phrase.
pub(super) fn nouns(changes: &[&FileChange]) -> String {
    let mut phrases = Vec::new();
    for change in changes {
        let phrase = match name_of(change) {
            None => change.noun(),
            Some(WriteName::Single(name)) => name.to_owned(),
            Some(WriteName::Numbered { noun, plural, .. }) => {
                match &numbers_of(changes, noun)[..] {
                    [only] => format!("{noun} {only}"),
                    numbers => format!("{plural} {}", ranges(numbers)),
                }
            }
        };
        if !phrases.contains(&phrase) {
            phrases.push(phrase);
        }
    }
    and_list(&phrases)
}

/// Returns the different numbers of the writes with this noun, in order.
fn numbers_of(changes: &[&FileChange], wanted: &str) -> Vec<u32> {
    let mut numbers = Set::new();
    for name in changes.iter().filter_map(|change| name_of(change)) {
        if let WriteName::Numbered { noun, number, .. } = name
            && noun == wanted
        {
            numbers.insert(number);
        }
    }
    numbers.iter().copied().collect()
}

/// Formats sorted numbers as `1, 2 and 5 to 9`.
fn ranges(numbers: &[u32]) -> String {
    let mut parts = Vec::new();
    for run in numbers.chunk_by(|one, next| one + 1 == *next) {
        match run {
            [first, _, .., last] => parts.push(format!("{first} to {last}")),
            _ => parts.extend(run.iter().map(u32::to_string)),
        }
    }
    and_list(&parts)
}

/// Returns whether two consecutive changes share a line.
pub(in crate::report) fn is_same_series(one: &UnsyncedChange, next: &UnsyncedChange) -> bool {
    let is_alike = match (&one.change, &next.change) {
        (FileChange::Write { file, .. }, FileChange::Write { file: other, .. }) => file == other,
        (FileChange::Remove(_), FileChange::Remove(_)) => true,
        _ => false,
    };
    is_alike && one.fate == next.fate && !matches!(one.fate, Fate::Torn { .. })
}

/// Returns the predicate for a series of changes.
pub(in crate::report) fn describe_series(changes: Vec<&FileChange>) -> String {
    match changes[..] {
        [first, ..] if name_of(first).is_some() => format!("wrote {}", nouns(&changes)),
        [only] => only.predicate(),
        [FileChange::Remove(_), ..] => {
            let name = |change: &&FileChange| match change {
                FileChange::Remove(file) => Some(file.to_string()),
                _ => None,
            };
            format!("removed {}", and_list(&changes.iter().filter_map(name).collect::<Vec<_>>()))
        }
        [first, last] => format!("{} and {}", first.predicate(), last.noun()),
        [first, .., last] => {
            format!("made {} writes, from {} to {}", changes.len(), first.noun(), last.noun())
        }
        [] => unreachable!("a series has a change"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_consecutive_numbers_are_a_range() {
        assert_eq!(ranges(&[62, 63, 64]), "62 to 64");
        assert_eq!(ranges(&[1, 2, 5, 6, 7]), "1, 2 and 5 to 7");
    }
}
