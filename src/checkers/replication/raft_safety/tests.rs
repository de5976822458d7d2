//! Litmus traces, written as the named events that a user's implementation would emit.
//!
//! ```text
//!   elected · appended · committed · applied ──▶ holds, or the message of the violation
//! ```
//!
//! Each violation also passes its recheck, and corrupted copies of its witness fail it.

use super::NAMES;
use crate::{
    checkers::{Verdict, support::litmus::*},
    engine::events::{facts::Facts, named::EventValue, signal::Signal, signal::SignalKind},
};

const ELECTION: &str = NAMES[0];
const APPEND_ONLY: &str = NAMES[1];
const MATCHING: &str = NAMES[2];
const COMPLETENESS: &str = NAMES[3];
const STATE_MACHINE: &str = NAMES[4];

type Event = Vec<SignalKind>;

/// Builds a named trace event with the given fields, as emitted by `node`.
fn event(node: u16, name: &str, fields: &[(&str, EventValue)]) -> Event {
    let mut facts = Facts::default();
    facts.emit_event(name, fields);
    facts.as_slice().iter().map(|part| fact(node, *part)).collect()
}

fn elected(node: u16, term: u32, (last_index, last_term): (u32, u32)) -> Event {
    let fields = [("term", term), ("last_index", last_index), ("last_term", last_term)];
    event(node, "raft.elected", &fields.map(|(name, value)| (name, value.into())))
}

fn appended(node: u16, (index, term): (u32, u32), prev_term: u32, command: &'static str) -> Event {
    let index = ("index", index.into());
    let term = ("term", term.into());
    let fields = [index, term, ("prev_term", prev_term.into()), ("command", command.into())];
    event(node, "raft.appended", &fields)
}

fn committed(node: u16, (index, term): (u32, u32)) -> Event {
    event(node, "raft.committed", &[("index", index.into()), ("term", term.into())])
}

fn applied(node: u16, (index, term): (u32, u32), command: &'static str) -> Event {
    let fields = [("index", index.into()), ("term", term.into()), ("command", command.into())];
    event(node, "raft.applied", &fields)
}

/// Flattens the trace into the checker's input events.
fn signals(trace: &[Event]) -> Vec<Signal> {
    to_signals(&trace.concat())
}

/// Runs the Raft safety checker. Returns the explanation if `property` is violated or undecided,
/// and otherwise the verdict's name.
fn verdict(property: &str, trace: &[Event]) -> String {
    let case = CheckCase::of("RaftSafety");
    match case.result(property, &signals(trace)).verdict {
        Verdict::Violated(witness) => witness.sentence,
        Verdict::Unknown(reason) => {
            assert!(case.may_be_undecided(&signals(trace)), "{reason}");
            reason
        }
        other => other.word().to_owned(),
    }
}

#[test]
fn a_term_has_at_most_one_leader() {
    let with = |term| verdict(ELECTION, &[elected(P1, 2, (0, 0)), elected(P2, term, (0, 0))]);
    assert_eq!(with(3), "holds");
    assert_eq!(with(2), "p1 and p2 were both elected in term 2");
}

#[test]
fn only_a_node_that_no_longer_leads_may_overwrite_entries() {
    let with = |between: Event| {
        let first = appended(P1, (1, 1), 0, "a");
        let again = appended(P1, (1, 1), 0, "b");
        verdict(APPEND_ONLY, &[elected(P1, 1, (0, 0)), first, between, again])
    };
    assert_eq!(with(event(P1, "raft.stepped_down", &[])), "holds");
    assert_eq!(with(vec![crash(P1), boot(P1)]), "holds");
    assert_eq!(
        with(event(P2, "raft.stepped_down", &[])),
        "p1 overwrote its log from index 1 on as leader of term 1"
    );
}

#[test]
fn equal_entries_have_equal_commands_and_predecessors() {
    let with = |second| verdict(MATCHING, &[appended(P1, (5, 3), 2, "a"), second]);
    assert_eq!(with(appended(P2, (5, 3), 2, "a")), "holds");
    assert_eq!(with(appended(P2, (5, 4), 2, "b")), "not_exercised");
    assert_eq!(
        with(appended(P2, (5, 3), 2, "b")),
        "entry 5 (term 3) has one command on p1, and later a different one on p2"
    );
    assert_eq!(
        with(appended(P2, (5, 3), 1, "a")),
        "entry 5 (term 3) follows an entry of term 2 on p1, but one of term 1 on p2"
    );
}

/// Builds a trace in which p1 leads term 1 and the logs diverge after index 1: p1 appends indexes 2
/// and 3 in term 1, and p2 appends them in term 2.
fn fork() -> Event {
    let one = [(1, 1, 0), (2, 1, 1), (3, 1, 1)].map(|(i, t, prev)| appended(P1, (i, t), prev, "a"));
    let other = [(2, 2, 1), (3, 2, 2)].map(|(i, t, prev)| appended(P2, (i, t), prev, "b"));
    [elected(P1, 1, (0, 0)), one.concat(), other.concat()].concat()
}

#[test]
fn a_later_leader_has_every_committed_entry_whichever_comes_first() {
    let lost = "p1 committed entry 2 (term 1) as leader of term 1, but p2 was elected in term 3 without it";
    for (last, expected) in
        [((2, 1), "holds"), ((3, 1), "holds"), ((1, 1), lost), ((2, 2), lost), ((3, 2), lost)]
    {
        let commit = committed(P1, (2, 1));
        let election = elected(P2, 3, last);
        assert_eq!(verdict(COMPLETENESS, &[fork(), commit.clone(), election.clone()]), expected);
        assert_eq!(verdict(COMPLETENESS, &[fork(), election, commit]), expected);
    }
    assert_eq!(
        verdict(COMPLETENESS, &[fork(), committed(P1, (1, 1)), elected(P2, 3, (3, 2))]),
        "holds"
    );
}

#[test]
fn a_leader_of_an_earlier_term_may_lack_a_committed_entry() {
    let commit = [fork(), elected(P2, 4, (3, 2)), committed(P2, (3, 2))].concat();
    let with = |term| verdict(COMPLETENESS, &[commit.clone(), elected(C, term, (3, 1))]);
    assert_eq!(with(3), "not_exercised");
    assert!(with(5).ends_with("c was elected in term 5 without it"));
}

#[test]
fn nodes_apply_the_same_entry_at_an_index() {
    let with = |second| verdict(STATE_MACHINE, &[applied(P1, (4, 2), "a"), second]);
    assert_eq!(with(applied(P2, (4, 2), "a")), "holds");
    assert_eq!(
        with(applied(P2, (4, 2), "b")),
        "at index 4, p1 applied one command and later p2 another"
    );
    assert_eq!(
        with(applied(P2, (4, 3), "a")),
        "at index 4, p1 applied an entry of term 2 and p2 one of term 3"
    );
}

#[test]
fn a_node_applies_the_command_that_was_appended() {
    let with = |command| {
        let applies = [P1, P2].map(|node| applied(node, (1, 1), command)).concat();
        verdict(STATE_MACHINE, &[appended(P1, (1, 1), 0, "a"), applies])
    };
    assert_eq!(with("a"), "holds");
    assert_eq!(with("b"), "p1 appended entry 1 (term 1) with one command, but p1 applied another");
}

#[test]
fn only_a_snapshot_or_a_restart_explains_a_skipped_entry() {
    let with = |between: Event| {
        let first = [P1, P2].map(|node| applied(node, (1, 1), "a")).concat();
        verdict(STATE_MACHINE, &[first, between, applied(P2, (3, 1), "c")])
    };
    let snapshot = [("index", 2.into()), ("term", 1.into())];
    assert_eq!(with(applied(P2, (2, 1), "b")), "holds");
    assert_eq!(with(event(P2, "raft.snapshot_installed", &snapshot)), "holds");
    assert_eq!(with(vec![crash(P2), boot(P2)]), "holds");
    assert!(with(applied(P1, (2, 1), "b")).starts_with("p2 applied index 3 but skipped index 2: "));
    let first_skipped = [appended(P1, (1, 1), 0, "a"), applied(P1, (2, 1), "b")];
    assert!(verdict(STATE_MACHINE, &first_skipped).contains("skipped index 1"));
}

#[test]
fn incomplete_events_give_no_verdict_and_name_the_fix() {
    let unreported = [fork(), committed(P1, (2, 1)), elected(P2, 3, (4, 2))];
    assert!(verdict(COMPLETENESS, &unreported).starts_with("the log of p2 has entry 4 (term 2)"));
    let without_log = [event(P1, "raft.elected", &[("term", 1.into())])];
    assert!(verdict(ELECTION, &without_log).ends_with("needs the field `last_term`"));
    let silent_step_down = [fork(), appended(P1, (2, 2), 1, "b")];
    assert!(verdict(APPEND_ONLY, &silent_step_down).contains("emit `raft.stepped_down`"));
    let from_zero = [appended(P1, (0, 1), 0, "a")];
    assert!(verdict(MATCHING, &from_zero).ends_with("has `index` 0: use an integer from 1 on"));
}
