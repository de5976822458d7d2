//! Glossary entries for the output of `judge`.
//!
//! ```text
//!   serializable: G2-item: … (write skew) …        explain G2-item · explain write skew
//!     T1 ─rw▶ T2                                   explain rw
//! ```

use super::{Term, term};

pub(in crate::teaching::manual) const HISTORY_TERMS: &[Term] = &[
    term(
        &["dependency", "ww", "wr", "rw", "so", "rt"],
        "The reason why T1 must come before T2. ww: T2 overwrote a write of T1. wr: T2 read a write \
         of T1. rw: T1 read a version that T2 overwrote. so: T2 followed T1 in one session. \
         rt: T1 ended before T2 began. Transactions with a cycle of dependencies have no serial \
         order.",
        "T1 ─rw▶ T2  T1 read 2 before T2 wrote 4 to it",
    ),
    term(
        &["G0", "dirty write"],
        "A cycle of ww dependencies: the writes of transactions are interleaved. Every level forbids it.",
        "T1 and T2 append to x and y; x ends as [1 2], y as [2 1]",
    ),
    term(
        &["G1", "G1a", "G1b", "G1c", "dirty read"],
        "A transaction read uncommitted data. G1a: the writer aborted. G1b: the writer overwrote the \
         value before it committed. G1c: a cycle of ww and wr dependencies. Forbidden from \
         read-committed on.",
        "T1  append x 1, aborted      T2  r x [1]",
    ),
    term(
        &["fractured-read", "non-repeatable-read", "read-atomic"],
        "read-atomic makes a transaction's writes visible together. fractured-read: a transaction read \
         one write of another and missed a second one. non-repeatable-read: it read one object twice \
         and saw different transactions' writes.",
        "T1  w x 1 · w y 1      T2  r x 1 · r y null",
    ),
    term(
        &["causality-violation", "causal"],
        "A transaction missed a write in its causal past: the earlier transactions of its session, \
         those that it read from, and their causal pasts. The level causal forbids it.",
        "T1  w x 1      T2  r x 1 · w y 2      T3  r y 2 · r x null",
    ),
    term(
        &["G-single", "read skew", "lost-update"],
        "A cycle with one rw dependency: a transaction saw one effect of another and missed a second \
         one. In a lost update, it overwrote the version that it missed. Forbidden from \
         snapshot-isolation on.",
        "T1  append x 1 · append y 1      T2  r x [] · r y [1]",
    ),
    term(
        &["G-nonadjacent", "long fork"],
        "A cycle with several rw dependencies, no two in a row: readers saw writes in different \
         orders. Forbidden from snapshot-isolation on.",
        "T3  r x [1] · r y []      T4  r x [] · r y [2]",
    ),
    term(
        &["G2-item", "write skew"],
        "A cycle with two rw dependencies in a row: each transaction missed a write of the next. \
         Snapshot isolation allows it, and so does PostgreSQL's REPEATABLE READ (RepeatableRead in a \
         scenario), which is snapshot isolation. Serializable forbids it. So does judge's level \
         repeatable-read, which is Adya's stricter definition.",
        "T1  append x 1 · r y []      T2  append y 2 · r x []",
    ),
    term(
        &[
            "session order",
            "strong-session-snapshot-isolation",
            "strong-session-serializable",
            "G0-process",
            "G1c-process",
            "G-single-process",
            "G-nonadjacent-process",
            "G2-item-process",
        ],
        "A session is the transactions of one process. The suffix -process marks a cycle with an so \
         dependency: the reads can be explained only by reordering a session. The strong-session \
         levels forbid this, but allow stale reads of other sessions' writes.",
        "T1  append x 1, committed      the same process, T2  r x []",
    ),
    term(
        &["future-read"],
        "A read returned a value before it was written: by the reader's own transaction, which every \
         isolation level forbids, or by a call that began after the read ended, which violates every \
         staleness bound.",
        "T1  r x [1] · append x 1",
    ),
    term(
        &[
            "realtime",
            "G0-realtime",
            "G1c-realtime",
            "G-single-realtime",
            "G-nonadjacent-realtime",
            "G2-item-realtime",
        ],
        "A cycle with an rt dependency: every serial order contradicts real time, as after a stale \
         read. Only strict-serializable forbids it.",
        "T1  append x 1, committed      later T2  r x []",
    ),
    term(
        &[
            "garbage-read",
            "duplicate-elements",
            "incompatible-order",
            "reordered-appends",
            "internal",
        ],
        "Anomalies that reads show without a cycle. garbage-read: no transaction wrote the value. \
         duplicate-elements: a list has an element twice. incompatible-order: of two reads of a list, \
         neither is a prefix of the other. reordered-appends: a transaction's appends appear in \
         another order. internal: a read contradicts an earlier write of its own transaction.",
        "T1  r x [1 2]      T2  r x [1 3]",
    ),
    term(
        &["list-append", "rw-register"],
        "The models of transactions in a history. list-append appends to lists and reads whole lists, \
         which show the order of writes. rw-register writes and reads single values; `judge` infers \
         the order.",
        "splitbrain judge history.edn --model list-append",
    ),
    term(
        &["wrong-total", "negative-balance", "bank.total", "bank.non_negative"],
        "Anomalies of the model bank. wrong-total: the balances of a read do not sum to the bank's \
         total, as after a lost update or a read of half a transfer. negative-balance: an account is \
         overdrawn.",
        "read -> [100,0]      transfer 30      read -> [70,0]",
    ),
    term(
        &[
            "counter-too-low",
            "counter-too-high",
            "non-monotonic-read",
            "counter.bounds",
            "counter.monotonic",
        ],
        "Anomalies of the model counter. A read is too low or too high if it is outside the range \
         that the acknowledged and the possible adds allow, as after a lost or duplicated add. \
         non-monotonic-read: a counter without negative adds decreased.",
        "add 2, acknowledged      later read -> 0",
    ),
    term(
        &["duplicate-id", "unique-ids", "unique_ids"],
        "The anomaly of the model unique-ids: two acknowledged calls returned the same id.",
        "generate -> 7      generate -> 7",
    ),
    term(
        &["legal instead", "legal"],
        "Responses to the last call that would have kept the history linearizable up to that call.",
        "legal instead: read -> 2",
    ),
];
