//! Published numbers that two-phase commit must reproduce, read from the engine's counters.
//!
//! ```text
//!   scenario text ──▶ run ──▶ counters at the network and the disk ──▶ the tables of the papers
//! ```
//!
//! Messages, records and forced writes per transaction: Mohan, Lindsay & Obermarck (1986) for
//! basic, presumed abort and presumed commit; Gray & Lamport (2006) for a resource manager that
//! begins. Timing is in units of a one-way delay and a forced write. The tests count the messages
//! on the network, and do not rely on what a protocol reports about itself.

use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::observe::trace::{Recording, TraceKind},
    scenario::{load::load, registry::Registry, run::Run},
};

/// Runs two-phase commit for a single client request, with fixed latencies and no faults.
fn run_transaction(settings: &str, request: &str) -> Run {
    let text = format!(
        r#"Scenario(
            title: "one transaction",
            protocol: TwoPhaseCommit({settings}),
            network: (latency: Fixed("10ms")),
            disk: (force: Fixed("3ms")),
            workload: Requests([(at: "0ms", ask: {request})]),
            checks: [],
            run: (for: "5s"),
        )"#
    );
    let plan = load(&Registry::built_in(), "one", &EditedText::new(text)).unwrap_or_else(|error| {
        panic!("{:?}", error.mistakes.iter().map(|m| &m.message).collect::<Vec<_>>())
    });
    plan.runner().run(Seed(1), Recording::Full)
}

/// What one role logged: all records, and those of them that were forced.
#[derive(Debug, PartialEq, Eq)]
struct Logged {
    records: u64,
    forced: u64,
}

fn logged(records: u64, forced: u64) -> Logged {
    Logged { records, forced }
}

fn messages_sent(run: &Run) -> u64 {
    let catalog = &run.catalog;
    let labels = 0..catalog.messages.names().len();
    (0..catalog.roles.len())
        .flat_map(|role| labels.clone().map(move |label| (role, label)))
        .map(|(role, label)| run.counters.messages_of(role, label).sent)
        .sum()
}

/// Counts the log records that the nodes with this role wrote, and how many of them were fsynced.
fn records_logged_by(run: &Run, role: &str) -> Logged {
    let role = run.catalog.roles.iter().position(|known| *known == role);
    let mut sum = logged(0, 0);
    let Some(role) = role else { return sum };
    for label in 0..run.catalog.records.names().len() {
        let counts = run.counters.records_of(role, label);
        sum.records += counts.forced + counts.unforced;
        sum.forced += counts.forced;
    }
    sum
}

fn scale_counts(n: u64, counts: Logged) -> Logged {
    logged(n * counts.records, n * counts.forced)
}

fn add_counts(left: Logged, right: Logged) -> Logged {
    logged(left.records + right.records, left.forced + right.forced)
}

const TRANSFER: &str = "Transfer(from: 0, to: 1, amount: 5)";

fn protocol_settings(participants: u64, presume: &str, extra_settings: &str) -> String {
    format!("participants: {participants}, presume: {presume}, enlist: All, {extra_settings}")
}

#[test]
fn commit_message_and_log_counts_match_mohan_lindsay_and_obermarck() {
    for n in 1..=5 {
        for (presume, sent, coordinator, participant) in [
            ("Nothing", 4 * n, logged(2, 1), logged(2, 2)),
            ("Abort", 4 * n, logged(2, 1), logged(2, 2)),
            ("Commit", 3 * n, logged(2, 2), logged(2, 1)),
        ] {
            let run =
                run_transaction(&protocol_settings(n, presume, "read_only_votes: Off"), TRANSFER);
            assert_eq!(run.counters.operations.ok, 1, "{presume} {n}");
            assert_eq!(
                messages_sent(&run),
                sent,
                "wrong message count for presumed {presume} with {n} participants"
            );
            assert_eq!(records_logged_by(&run, "coordinator"), coordinator, "{presume} {n}");
            assert_eq!(
                records_logged_by(&run, "participant"),
                scale_counts(n, participant),
                "{presume} {n}"
            );
        }
    }
}

#[test]
fn read_only_participants_skip_phase_two() {
    for n in 1..=5 {
        // Accounts 0 and 1 belong to the first two participants; the others change nothing.
        let updaters = n.min(2);
        let readers = n - updaters;
        for (presume, per_updater, coordinator, participant) in
            [("Abort", 4, logged(2, 1), logged(2, 2)), ("Commit", 3, logged(2, 2), logged(2, 1))]
        {
            let run = run_transaction(&protocol_settings(n, presume, ""), TRANSFER);
            assert_eq!(run.counters.operations.ok, 1, "{presume} {n}");
            assert_eq!(messages_sent(&run), per_updater * updaters + 2 * readers, "{presume} {n}");
            assert_eq!(records_logged_by(&run, "coordinator"), coordinator, "{presume} {n}");
            assert_eq!(
                records_logged_by(&run, "participant"),
                scale_counts(updaters, participant),
                "{presume}"
            );
        }
        let audit = run_transaction(&protocol_settings(n, "Abort", ""), "Audit");
        // The paper does not count the work round, in which the audit reads.
        let work_round = 2 * n;
        assert_eq!(
            messages_sent(&audit) - work_round,
            2 * n,
            "a read-only transaction must send two messages for each of {n} participants"
        );
        assert_eq!(records_logged_by(&audit, "coordinator"), logged(0, 0));
        assert_eq!(records_logged_by(&audit, "participant"), logged(0, 0));
    }
}

#[test]
fn read_only_participants_take_part_in_phase_two_under_presumed_nothing() {
    for n in 1..=5 {
        let run = run_transaction(&protocol_settings(n, "Nothing", ""), TRANSFER);
        assert_eq!(messages_sent(&run), 4 * n);
        assert_eq!(records_logged_by(&run, "participant"), scale_counts(n, logged(2, 2)));
    }
}

#[test]
fn abort_message_and_log_counts_match_mohan_lindsay_and_obermarck() {
    for n in 1..=5_u64 {
        for no in 1..=n {
            let yes = n - no;
            let names: Vec<String> = (1..=no).map(|p| format!("\"p{p}\"")).collect();
            let refuse = format!("read_only_votes: Off, refuse: Always([{}])", names.join(", "));
            for (presume, sent, coordinator, of_yes, of_no) in [
                ("Nothing", 2 * n + 2 * yes, logged(2, 1), logged(2, 2), logged(1, 1)),
                ("Abort", 2 * n + yes, logged(1, 0), logged(2, 1), logged(1, 0)),
            ] {
                let run = run_transaction(&protocol_settings(n, presume, &refuse), TRANSFER);
                assert_eq!(run.counters.operations.not_done, 1, "{presume} {n} {no}");
                assert_eq!(
                    messages_sent(&run),
                    sent,
                    "wrong message count for presumed {presume} with {yes} yes and {no} no votes"
                );
                assert_eq!(
                    records_logged_by(&run, "coordinator"),
                    coordinator,
                    "{presume} {yes} {no}"
                );
                let participants = add_counts(scale_counts(yes, of_yes), scale_counts(no, of_no));
                assert_eq!(
                    records_logged_by(&run, "participant"),
                    participants,
                    "{presume} {yes} {no}"
                );
            }
        }
    }
}

#[test]
fn message_and_log_counts_of_a_participant_initiated_commit_match_gray_and_lamport() {
    for n in 1..=5 {
        for (placement, sent) in [("Apart", 3 * n - 1), ("CoLocated", 3 * n - 3)] {
            let begin =
                format!("read_only_votes: Off, begin: ResourceManager(coordinator: {placement})");
            let run = run_transaction(&protocol_settings(n, "Abort", &begin), TRANSFER);
            assert_eq!(run.counters.operations.ok, 1, "{placement} {n}");
            assert_eq!(
                messages_sent(&run),
                sent,
                "wrong message count with coordinator {placement} and {n} resource managers"
            );
            let logs = add_counts(
                records_logged_by(&run, "coordinator"),
                records_logged_by(&run, "participant"),
            );
            assert_eq!(
                logs.forced,
                n + 1,
                "expected n + 1 fsyncs with coordinator {placement} and n = {n}"
            );
        }
    }
}

/// Returns the time of the first matching trace event, in milliseconds after the first Prepare was
/// sent.
fn first_event_millis(run: &Run, kind: TraceKind, label: &str, node: &str) -> u64 {
    let catalog = &run.catalog;
    let labels = match kind {
        TraceKind::Force | TraceKind::Write => &catalog.records,
        _ => &catalog.messages,
    };
    let at = |kind: TraceKind, label: u16, who: Option<&str>| {
        let entry = run.entries.iter().find(|entry| {
            entry.kind == kind
                && entry.label == label
                && who.is_none_or(|who| catalog.endpoint(entry.who) == who)
        });
        entry.expect("every commit has this event").at
    };
    let prepare = catalog.messages.find("Prepare").expect("the message label exists");
    let label = labels.find(label).expect("the message label exists");
    (at(kind, label, Some(node)) - at(TraceKind::Send, prepare, None)).as_nanos() / 1_000_000
}

#[test]
fn commit_latency_is_the_sum_of_delays_and_forced_writes() {
    let (delay, force) = (10, 3);
    let run = run_transaction(&protocol_settings(3, "Abort", "read_only_votes: Off"), TRANSFER);
    for participant in ["p1", "p2", "p3"] {
        assert_eq!(first_event_millis(&run, TraceKind::Force, "Prepared", participant), delay);
        assert_eq!(first_event_millis(&run, TraceKind::Send, "Yes", participant), delay + force);
        assert_eq!(
            first_event_millis(&run, TraceKind::Deliver, "Decide", participant),
            3 * delay + 2 * force
        );
        assert_eq!(
            first_event_millis(&run, TraceKind::Force, "Outcome", participant),
            3 * delay + 2 * force
        );
    }
    assert_eq!(first_event_millis(&run, TraceKind::Deliver, "Yes", "c"), 2 * delay + force);
    assert_eq!(first_event_millis(&run, TraceKind::Send, "Decide", "c"), 2 * delay + 2 * force);
}

#[test]
fn a_participant_is_in_doubt_from_prepare_until_it_receives_the_decision() {
    let (delay, force) = (10, 3);
    let run = run_transaction(&protocol_settings(3, "Abort", "read_only_votes: Off"), TRANSFER);
    let promised = delay + force;
    let received_at = first_event_millis(&run, TraceKind::Deliver, "Decide", "p1");
    assert_eq!(received_at - promised, 2 * delay + force);
}
