//! The catalogue: the built-in protocols in groups.
//!
//! ```text
//!   GROUPS ──▶ list · list protocols · course overview · gallery · reference
//!          └─▶ a test compares the README and the book's summary
//! ```
//!
//! The groups are listed here because a constant on `Protocol` could not express the order within a
//! group. Protocols of other crates have no group and are listed last.

use crate::base::order::Order as _;
use crate::base::text::source::SyntaxTree;

/// A catalogue section: the protocols that solve related problems.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Group {
    /// The group's letter and name.
    pub title: &'static str,
    /// The names of the group's protocols, as written in scenarios.
    pub protocols: &'static [&'static str],
}

/// Returns the `title` in the text of a scenario or study.
pub(crate) fn file_title(text: &str) -> Option<String> {
    let tree = SyntaxTree::parse(text).ok()?;
    tree.root.field(text, "title")?.string(text).map(str::to_owned)
}

/// All groups, in order.
pub const GROUPS: &[Group] = &[
    Group { title: "A. Atomic commit", protocols: &["TwoPhaseCommit"] },
    Group { title: "B. Sagas", protocols: &["SagaOrchestration", "SagaChoreography"] },
    Group {
        title: "C. Messaging and data synchronisation",
        protocols: &[
            "Relay",
            "Outbox",
            "Cdc",
            "IdempotencyKey",
            "DataSync",
            "Migration",
            "SoftDelete",
        ],
    },
    Group {
        title: "D. State and recovery",
        protocols: &["Wal", "EventSourcing", "Cqrs", "Locking"],
    },
    Group {
        title: "E. Replication",
        protocols: &["PrimaryReplica", "MultiMaster", "Quorum", "Raft"],
    },
    Group { title: "F. Services", protocols: &["Services", "BackupRestore", "RetryStorm"] },
    Group { title: "G. Your own system", protocols: &["System"] },
];

/// The catalogue heading for protocols that are in no group.
pub const OTHERS: &str = "Others";

/// Returns a protocol's position in the catalogue and the title of its group.
fn find(pattern: &str) -> (usize, &'static str) {
    let name = pattern.replace('_', "");
    let all = GROUPS.iter().flat_map(|group| group.protocols.iter().map(|one| (one, group.title)));
    let found = all.enumerate().find(|(_, (one, _))| one.eq_ignore_ascii_case(&name));
    found.map_or((usize::MAX, OTHERS), |(position, (_, title))| (position, title))
}

/// The title of the group of a protocol (`TwoPhaseCommit`) or of its folder (`two_phase_commit`).
pub fn title(pattern: &str) -> &'static str {
    find(pattern).1
}

/// Groups items by the catalogue section of their protocol. Empty groups are omitted.
pub fn grouped<T>(mut items: Vec<T>, pattern: fn(&T) -> &str) -> Vec<(&'static str, Vec<T>)> {
    items.order_by_key(|item| find(pattern(item)).0);
    let mut groups: Vec<(&str, Vec<T>)> = Vec::new();
    for item in items {
        let title = title(pattern(&item));
        match groups.last_mut() {
            Some((last, members)) if *last == title => members.push(item),
            _ => groups.push((title, vec![item])),
        }
    }
    groups
}
