//! Closed forms of atomic commit.
//!
//! ```text
//!   participants, presumption ──▶ messages, records, forced writes, time in doubt
//! ```

use super::{ClosedForm, ParameterType, power};

pub(super) const PRESUMPTION: ParameterType = ParameterType::Word(&["Nothing", "Abort", "Commit"]);
const COMMIT_PROTOCOL: ParameterType =
    ParameterType::Word(&["TwoPhaseCommit", "PaxosCommit", "FasterPaxosCommit"]);
const COORDINATOR_PLACEMENT: ParameterType = ParameterType::Word(&["Apart", "CoLocated"]);
const R_STAR: &str = "Mohan, Lindsay & Obermarck, ACM TODS 11(4), 1986";
const CONSENSUS: &str = "Gray & Lamport, Consensus on Transaction Commit, ACM TODS 31(1), 2006";
const TIMING: &str = "counted from the protocol's message flow";
const COMMIT_PARAMETERS: &[(&str, ParameterType)] = &[
    ("presume", PRESUMPTION),
    ("updaters", ParameterType::Count),
    ("readers", ParameterType::Count),
];
const ABORT_PARAMETERS: &[(&str, ParameterType)] =
    &[("presume", PRESUMPTION), ("of", ParameterType::Count), ("no", ParameterType::Count)];
const GRAY_LAMPORT_PARAMETERS: &[(&str, ParameterType)] = &[
    ("protocol", COMMIT_PROTOCOL),
    ("managers", ParameterType::Count),
    ("faults", ParameterType::Count),
    ("coordinator", COORDINATOR_PLACEMENT),
];

pub(super) const FORMS: &[ClosedForm] = &[
    ClosedForm {
        name: "CommitMessages",
        formula: "u updaters, r readers: basic 4(u+r); presumed abort 4u + 2r; presumed commit 3u + 2r",
        source: R_STAR,
        parameters: COMMIT_PARAMETERS,
        evaluate: |args| {
            let updaters = args.number(1);
            let readers = args.number(2);
            Some(match args.keyword(0) {
                "Nothing" => 4.0 * (updaters + readers),
                "Abort" => 4.0 * updaters + 2.0 * readers,
                _ => 3.0 * updaters + 2.0 * readers,
            })
        },
    },
    ClosedForm {
        name: "CommitForcedWrites",
        formula: "u updaters, r readers: basic 1 + 2(u+r); presumed abort 1 + 2u; presumed commit 2 + u",
        source: R_STAR,
        parameters: COMMIT_PARAMETERS,
        evaluate: |args| {
            let updaters = args.number(1);
            let readers = args.number(2);
            match args.keyword(0) {
                "Nothing" => Some(1.0 + 2.0 * (updaters + readers)),
                _ if updaters < 1.0 => None,
                "Abort" => Some(1.0 + 2.0 * updaters),
                _ => Some(2.0 + updaters),
            }
        },
    },
    ClosedForm {
        name: "CommitRecords",
        formula: "u updaters, r readers: basic 2 + 2(u+r); else 2 + 2u",
        source: R_STAR,
        parameters: COMMIT_PARAMETERS,
        evaluate: |args| {
            let updaters = args.number(1);
            let readers = args.number(2);
            match args.keyword(0) {
                "Nothing" => Some(2.0 + 2.0 * (updaters + readers)),
                _ if updaters < 1.0 => None,
                _ => Some(2.0 + 2.0 * updaters),
            }
        },
    },
    ClosedForm {
        name: "AbortMessages",
        formula: "y Yes of n: basic 2n + 2y; presumed abort 2n + y",
        source: R_STAR,
        parameters: ABORT_PARAMETERS,
        evaluate: |args| {
            let all = args.number(1);
            let yes = args.number(1) - args.number(2);
            match args.keyword(0) {
                _ if yes < 0.0 => None,
                "Nothing" => Some(2.0 * all + 2.0 * yes),
                "Abort" => Some(2.0 * all + yes),
                _ => None,
            }
        },
    },
    ClosedForm {
        name: "AbortForcedWrites",
        formula: "y Yes, z No: basic 1 + 2y + z; presumed abort y",
        source: R_STAR,
        parameters: ABORT_PARAMETERS,
        evaluate: |args| {
            let yes = args.number(1) - args.number(2);
            let no = args.number(2);
            match args.keyword(0) {
                _ if yes < 0.0 => None,
                "Nothing" => Some(1.0 + 2.0 * yes + no),
                "Abort" => Some(yes),
                _ => None,
            }
        },
    },
    ClosedForm {
        name: "AbortRecords",
        formula: "y Yes, z No: basic 2 + 2y + z; presumed abort 1 + 2y + z",
        source: R_STAR,
        parameters: ABORT_PARAMETERS,
        evaluate: |args| {
            let yes = args.number(1) - args.number(2);
            let no = args.number(2);
            match args.keyword(0) {
                _ if yes < 0.0 => None,
                "Nothing" => Some(2.0 + 2.0 * yes + no),
                "Abort" => Some(1.0 + 2.0 * yes + no),
                _ => None,
            }
        },
    },
    ClosedForm {
        name: "GrayLamportMessages",
        formula: "2PC 3N - 1, Paxos Commit (N+1)(F+3) - 2, faster N(2F+3); co-located 3N - 3, N(F+3) - 3, (N-1)(2F+3)",
        source: CONSENSUS,
        parameters: GRAY_LAMPORT_PARAMETERS,
        evaluate: |args| {
            let managers = args.number(1);
            let faults = args.number(2);
            Some(match (args.keyword(0), args.keyword(3)) {
                ("TwoPhaseCommit", "Apart") => 3.0 * managers - 1.0,
                ("TwoPhaseCommit", _) => 3.0 * managers - 3.0,
                ("PaxosCommit", "Apart") => (managers + 1.0) * (faults + 3.0) - 2.0,
                ("PaxosCommit", _) => managers * (faults + 3.0) - 3.0,
                (_, "Apart") => managers * (2.0 * faults + 3.0),
                _ => (managers - 1.0) * (2.0 * faults + 3.0),
            })
        },
    },
    ClosedForm {
        name: "GrayLamportForcedWrites",
        formula: "2PC N + 1, Paxos Commit N + F + 1",
        source: CONSENSUS,
        parameters: GRAY_LAMPORT_PARAMETERS,
        evaluate: |args| {
            let managers = args.number(1);
            let faults = args.number(2);
            let one_log = args.keyword(0) == "TwoPhaseCommit";
            Some(managers + 1.0 + if one_log { 0.0 } else { faults })
        },
    },
    ClosedForm {
        name: "GrayLamportDelays",
        formula: "message delays: 2PC 4, Paxos Commit 5, faster 4; one less co-located",
        source: CONSENSUS,
        parameters: GRAY_LAMPORT_PARAMETERS,
        evaluate: |args| {
            let apart = if args.keyword(0) == "PaxosCommit" { 5.0 } else { 4.0 };
            Some(apart - if args.keyword(3) == "Apart" { 0.0 } else { 1.0 })
        },
    },
    ClosedForm {
        name: "AbortByTimeout",
        formula: "1 - (1 - p)^(2n)",
        source: "no retry: all n Prepare and all n Yes must arrive",
        parameters: &[("loss", ParameterType::Probability), ("participants", ParameterType::Count)],
        evaluate: |args| Some(1.0 - power(1.0 - args.number(0), 2 * args.count(1))),
    },
    ClosedForm {
        name: "InDoubt",
        formula: "2d + f until a participant receives the commit; f more to force it, unless commit \
             is presumed",
        source: TIMING,
        parameters: &[
            ("delay", ParameterType::Span),
            ("force", ParameterType::Span),
            ("presume", PRESUMPTION),
        ],
        evaluate: |args| {
            let forced = if args.keyword(2) == "Commit" { 0.0 } else { args.number(1) };
            Some(2.0 * args.number(0) + args.number(1) + forced)
        },
    },
    ClosedForm {
        name: "InDoubtWhileDown",
        formula: "i ceil(D / i) + 2d: the first inquiry that finds the coordinator up, and its response",
        source: TIMING,
        parameters: &[
            ("down", ParameterType::Span),
            ("inquiry", ParameterType::Span),
            ("delay", ParameterType::Span),
        ],
        evaluate: |args| {
            let down = args.number(0);
            let inquiry = args.number(1);
            Some(libm::ceil(down / inquiry) * inquiry + 2.0 * args.number(2))
        },
    },
];
