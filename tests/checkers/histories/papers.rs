//! Histories from papers: each anomaly by name, with the fewest transactions that show it.
//!
//! ```text
//!   [:append x 1] [:r y []]      a line is a transaction; those above an empty line have ended before
//!   aborted [:append x 1]        it never committed
//! ```
//!
//! The phenomena are those of Adya, Liskov & O'Neil 2000 (Generalized isolation level definitions)
//! and of Berenson and others 1995 (A critique of ANSI SQL isolation levels); anomalies of lists
//! and real time have the names of Kingsbury & Alvaro 2020 (Elle). Histories with predicate reads
//! cannot be expressed here.

use Level::{
    ReadCommitted, ReadUncommitted, RepeatableRead, SnapshotIsolation, StrictSerializable,
};
use ObjectKind::{ListAppend, RwRegister};
use splitbrain::checkers::history::isolation::{
    Anomaly, IsolationVerdict, Level, ObjectKind, check_isolation, parse::read,
};
use std::{collections::BTreeSet, fmt::Write};

/// Converts one transaction per line to an EDN history. Adjacent lines run concurrently, and an
/// empty line completes all the transactions above it.
fn format_history(transactions: &str) -> String {
    let (mut text, mut open) = (String::new(), Vec::new());
    for (process, line) in transactions.lines().map(str::trim).chain([""]).enumerate() {
        if line.is_empty() {
            for (process, word, steps) in open.drain(..) {
                _ = writeln!(text, "{{:process {process} :type :{word} :value [{steps}]}}");
            }
            continue;
        }
        let aborted = line.strip_prefix("aborted ").map(|steps| ("fail", steps));
        let (word, steps) = aborted.unwrap_or(("ok", line));
        _ = writeln!(text, "{{:process {process} :type :invoke :value [{steps}]}}");
        open.push((process, word, steps));
    }
    text
}

pub(super) fn anomaly(kind: ObjectKind, transactions: &str, level: Level) -> Option<Anomaly> {
    let log = read(&format_history(transactions), kind).expect("the history is valid");
    match check_isolation(&log, level).ruling {
        IsolationVerdict::Violated(anomaly) => Some(*anomaly),
        IsolationVerdict::Holds | IsolationVerdict::NotExercised => None,
        IsolationVerdict::Unknown(why) => panic!("{why}"),
    }
}

/// A history: the anomaly and how many transactions show it, and the weakest level that forbids it.
type Example = (&'static str, usize, Level, &'static str);

const LISTS: &[Example] = &[
    // Two reads of one list that no order of appends explains.
    (
        "incompatible-order",
        2,
        ReadUncommitted,
        "[:append x 1]\n[:append x 2]\n[:r x [1 2]]\n[:r x [2 1]]",
    ),
    ("duplicate-elements", 1, ReadUncommitted, "[:append x 1]\n[:r x [1 1]]"),
    ("garbage-read", 1, ReadUncommitted, "[:append x 1]\n[:r x [3]]"),
    ("future-read", 1, ReadUncommitted, "[:r x [1]] [:append x 1]"),
    // H_wcycle: x and y end with the writes of different transactions.
    (
        "G0",
        2,
        ReadUncommitted,
        "[:append x 2] [:append y 8]\n[:append x 5] [:append y 5]\n\n[:r x [2 5]] [:r y [5 8]]",
    ),
    // H_1a, H_1b, H_1c.
    ("G1a", 2, ReadCommitted, "aborted [:append x 2]\n[:r x [2]]"),
    ("G1b", 2, ReadCommitted, "[:append x 1] [:append x 2]\n[:r x [1]]"),
    ("G1c", 2, ReadCommitted, "[:append x 1] [:r y [2]]\n[:append y 2] [:r x [1]]"),
    // A transaction does not see its own append.
    ("internal", 1, ReadCommitted, "[:append x 1] [:r x []]"),
    (
        "reordered-appends",
        2,
        ReadCommitted,
        "[:append x 1] [:append x 2]\n[:append x 3]\n[:r x [2 1 3]]",
    ),
    // P4: both add to what they read, and one does not see the other.
    (
        "lost-update",
        2,
        SnapshotIsolation,
        "[:r x []] [:append x 1]\n[:r x []] [:append x 2]\n[:r x [1 2]]",
    ),
    // A5A.
    ("G-single", 2, SnapshotIsolation, "[:append x 1] [:append y 1]\n[:r x [1]] [:r y []]"),
    // The long fork of Sovran and others 2011.
    (
        "G-nonadjacent",
        4,
        SnapshotIsolation,
        "[:append x 1]\n[:append y 2]\n[:r x [1]] [:r y []]\n[:r x []] [:r y [2]]",
    ),
    // A5B, and the history of Fekete, O'Neil & O'Neil 2004 in which only a reader shows it.
    ("G2-item", 2, RepeatableRead, "[:append x 1] [:r y []]\n[:append y 2] [:r x []]"),
    (
        "G2-item",
        3,
        RepeatableRead,
        "[:r y []] [:append y 20]\n[:r x []] [:r y []] [:append x 11]\n[:r x []] [:r y [20]]",
    ),
    ("G0-realtime", 2, StrictSerializable, "[:append x 1]\n\n[:append x 2]\n\n[:r x [2 1]]"),
    ("G1c-realtime", 2, StrictSerializable, "[:append x 1] [:r y [2]]\n\n[:append y 2]"),
    ("G-single-realtime", 2, StrictSerializable, "[:append x 1]\n\n[:r x []]"),
];

const REGISTERS: &[Example] = &[
    ("garbage-read", 1, ReadUncommitted, "[:w x 1]\n[:r x 3]"),
    ("future-read", 1, ReadUncommitted, "[:r x 1] [:w x 1]"),
    ("G1a", 2, ReadCommitted, "aborted [:w x 2]\n[:r x 2]"),
    ("G1b", 2, ReadCommitted, "[:w x 1] [:w x 2]\n[:r x 1]"),
    ("G1c", 2, ReadCommitted, "[:w x 1] [:r y 2]\n[:w y 2] [:r x 1]"),
    ("internal", 1, ReadCommitted, "[:w x 1] [:r x nil]"),
    (
        "lost-update",
        2,
        SnapshotIsolation,
        "[:w x 100]\n\n[:r x 100] [:w x 130]\n[:r x 100] [:w x 120]",
    ),
    // H1 and H2 of both papers: money in transit from x to y is missed, or counted twice.
    (
        "G-single",
        2,
        SnapshotIsolation,
        "[:w x 50] [:w y 51]\n\n[:r x 50] [:w x 10] [:r y 51] [:w y 90]\n[:r x 10] [:r y 51]",
    ),
    (
        "G-single",
        2,
        SnapshotIsolation,
        "[:w x 50] [:w y 51]\n\n[:r x 50] [:w x 10] [:r y 51] [:w y 90]\n[:r x 50] [:r y 90]",
    ),
    (
        "G-nonadjacent",
        4,
        SnapshotIsolation,
        "[:w x 1]\n[:w y 2]\n[:r x 1] [:r y nil]\n[:r x nil] [:r y 2]",
    ),
    // H5: each withdraws from one account what only their combined balance allows.
    (
        "G2-item",
        2,
        RepeatableRead,
        "[:w x 50] [:w y 51]\n\n[:r x 50] [:r y 51] [:w y -40]\n[:r x 50] [:r y 51] [:w x -41]",
    ),
    ("G-single-realtime", 2, StrictSerializable, "[:w x 1]\n\n[:r x nil]"),
];

#[test]
fn published_anomalies_are_reported_by_name_with_a_minimal_witness() {
    for (kind, printed) in [(ListAppend, LISTS), (RwRegister, REGISTERS)] {
        for &(name, members, weakest, transactions) in printed {
            for level in Level::ALL {
                let found = anomaly(kind, transactions, level);
                let found = found.map(|anomaly| (anomaly.name, anomaly.members.len()));
                let expected = (level >= weakest).then_some((name, members));
                assert_eq!(found, expected, "{kind:?} {level:?}: {transactions}");
            }
        }
        let forbidding: BTreeSet<Level> = printed.iter().map(|printed| printed.2).collect();
        // Without predicate reads, serializable forbids the same as repeatable-read.
        assert_eq!(
            forbidding.len(),
            Level::ALL.len() - 1,
            "{kind:?}: all levels but one must be the weakest to forbid some anomaly"
        );
    }
}

/// The same papers give correct histories that locking would forbid.
#[test]
fn correct_histories_satisfy_every_isolation_level() {
    for transactions in [
        "[:w x 50] [:w y 51]\n\n[:r x 50] [:w x 10] [:r y 51] [:w y 90]\n[:r x 10] [:r y 90]",
        "[:w x 50] [:w y 51]\n\n[:r x 50] [:w x 10] [:r y 51] [:w y 90]\n[:r x 50] [:r y 51]",
    ] {
        for level in Level::ALL {
            assert_eq!(anomaly(RwRegister, transactions, level), None, "{level:?}: {transactions}");
        }
    }
}
