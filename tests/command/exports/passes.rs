//! The story of a run without a violation shows what a request has survived.
//!
//! ```text
//!   the trace: a fault hit a request ──▶ sequence.svg: that fault, and then the recovery
//! ```
//!
//! The test decides from the trace alone whether a fault hit a request, without the story's own rules.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use super::sequences::{record, text_of, with_class};
use crate::programs::{Folder, assert_contains};
use crate::repository::shipped_where;
use roxmltree::{Document, Node};
use splitbrain::{
    engine::observe::trace::{TraceEntry, TraceKind},
    report::charts::{self, Chart},
    scenario::{model::Expect, run::Run},
};

const CORE_PROTOCOLS: [&str; 5] =
    ["two_phase_commit", "saga_orchestration", "saga_choreography", "quorum", "wal"];

const LOST_COMMIT: &str = r#"Scenario(
    title: "The commit to p2 is lost three times",
    protocol: TwoPhaseCommit(participants: 3),
    workload: Transfers(rate: "10/s", until: "1s"),
    faults: [
        (id: "drop1", when: Before(event: Send("Decide"), peer: "p2", nth: 1), do: Lose),
        (id: "drop2", when: Before(event: Send("Decide"), peer: "p2", nth: 2), do: Lose),
        (id: "drop3", when: Before(event: Send("Decide"), peer: "p2", nth: 3), do: Lose),
    ],
    checks: [AtomicCommit, Progress],
    run: (for: "4s", quiet_tail: "2s"),
)"#;

const REFUSED_PAYMENT: &str = r#"Scenario(
    title: "The payment fails",
    protocol: SagaOrchestration(
        steps: [
            (name: "create_order", service: Order),
            (name: "reserve_inventory", service: Inventory, after: ["create_order"]),
            (name: "process_payment", service: Payment, after: ["reserve_inventory"]),
        ],
        refuse: Always(["process_payment"]),
    ),
    workload: Orders(operations_max: 1),
    checks: [Saga],
    run: (for: "2s", quiet_tail: "1s"),
)"#;

const REPLAYED_LOG: &str = r#"Scenario(
    title: "Two writes, a crash and a read",
    protocol: Wal(),
    workload: Requests([
        (at: "10ms", ask: Write(key: 1, value: 1)),
        (at: "20ms", ask: Write(key: 2, value: 2)),
        (at: "200ms", ask: Read(key: 2)),
    ]),
    faults: [(id: "power", when: At("30ms"), do: Crash(node: "p", down: "100ms"))],
    checks: [Recovery],
    run: (for: "1s"),
)"#;

const LATE_SYNC: &str = r#"Scenario(
    title: "A sync once a second",
    protocol: Wal(acknowledge: Interval("1s")),
    workload: Registers(rate: "100/s", until: "2s"),
    faults: [(id: "power", when: At("1.7s"), do: Crash(node: "p", down: "100ms"))],
    checks: [Recovery],
    expect: ViolatesAll(["recovery.acknowledged", ".."]),
    run: (for: "3s", quiet_tail: "1s"),
)"#;

/// The decision leaves just before its sender crashes, and arrives after the restart.
const OUTLIVED_CRASH: &str = r#"Scenario(
    title: "A decision outlives the coordinator's crash",
    protocol: TwoPhaseCommit(participants: 2),
    network: (latency: Fixed("5ms")),
    workload: Requests([(at: "10ms", ask: Transfer(from: 0, to: 1, amount: 1))]),
    faults: [(id: "crash", when: After(event: Send("Decide"), nth: 2), do: Crash(node: Actor, down: "1ms"))],
    checks: [AtomicCommit],
    run: (for: "1s"),
)"#;

fn chart(text: &str, wanted: &str) -> Chart {
    let (run, plan) = record(text, 1);
    charts::all(&run, &plan).into_iter().find(|(name, _)| *name == wanted).unwrap().1
}

/// Asserts that a text has these parts in this order.
#[track_caller]
pub(super) fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else { panic!("`{part}` is missing: {text}") };
        rest = after;
    }
}

/// Returns whether a text has the name of a request, such as `o3`, `t3` or `saga 3`.
fn names_request(text: &str) -> bool {
    let is_name = |word: &str| {
        word.strip_prefix(['o', 't']).is_some_and(|number| number.parse::<u32>().is_ok())
    };
    text.contains("saga ") || text.split(|it: char| !it.is_alphanumeric()).any(is_name)
}

/// Returns whether an entry loses a request's message, or stops a node that a client waits for.
fn hits_request(run: &Run, entry: &TraceEntry) -> bool {
    let is_client = usize::from(entry.who.0.max(entry.peer.0)) >= run.catalog.nodes.len();
    match entry.kind {
        TraceKind::Lose(_) => is_client || names_request(&entry.text),
        TraceKind::Crash | TraceKind::Pause => run.history.iter().any(|call| {
            let is_open = call.ending.is_none_or(|(ended_at, _)| entry.at < ended_at);
            call.node.0 == entry.who.0 && call.invoked_at <= entry.at && is_open
        }),
        _ => false,
    }
}

/// Returns what the first diagram of a pass lacks.
fn check_diagram(run: &Run, name: &str, diagram: &Chart) -> Result<(), &'static str> {
    if name != "sequence" {
        return Err("a diagram");
    }
    let document = Document::parse(&diagram.svg).unwrap();
    let rows = with_class(document.root(), "row");
    let entry_of = |row: &Node<'_, '_>| {
        let event: usize = row.attribute("data-event")?.parse().unwrap();
        Some(&run.entries[event - 1])
    };
    let is_red = |row: &Node<'_, '_>| row.attribute("class").unwrap().ends_with("red");
    let first_fault = rows.iter().position(is_red).ok_or("a fault")?;
    let faults: Vec<&TraceEntry> =
        rows.iter().filter(|it| is_red(it)).filter_map(entry_of).collect();

    // A lossy network must not displace the crash, the pause or the partition of the scenario.
    let is_lasting = |entry: &TraceEntry| {
        matches!(
            entry.kind,
            TraceKind::Crash | TraceKind::Pause | TraceKind::Cut | TraceKind::Disturb
        )
    };
    let has_lasting_hit = run.entries.iter().any(|it| is_lasting(it) && hits_request(run, it));
    if has_lasting_hit && !faults.iter().any(|fault| is_lasting(fault)) {
        return Err("the fault of a node");
    }

    let has_restarted = |crash: &&TraceEntry| {
        let mut later = run.entries[crash.event.0 as usize..].iter();
        crash.kind == TraceKind::Crash
            && later.any(|entry| (entry.kind, entry.who) == (TraceKind::Boot, crash.who))
    };
    if faults.iter().any(has_restarted) && !diagram.csv.contains("restarted") {
        return Err("the restart");
    }
    rows[first_fault..].iter().any(|row| !is_red(row)).then_some(()).ok_or("a step after the fault")
}

#[test]
#[ignore = "slow"]
fn the_first_diagram_of_every_shipped_pass_shows_its_fault_and_the_recovery() {
    let mut hit = 0;
    let mut failures = Vec::new();
    for scenario in shipped_where(|it| CORE_PROTOCOLS.contains(&it.folder())) {
        let (run, plan) = record(&scenario.text, 1);
        if plan.expect != Expect::Holds || !run.entries.iter().any(|it| hits_request(&run, it)) {
            continue;
        }
        hit += 1;
        let (name, diagram) = &charts::all(&run, &plan)[0];
        if let Err(missing) = check_diagram(&run, name, diagram) {
            failures.push(format!("{} lacks {missing}", scenario.name));
        }
    }
    println!("a fault hit a request in {hit} scenarios");
    assert!(40 <= hit, "only {hit} scenarios were checked");
    assert!(failures.is_empty(), "{} of {hit}:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn run_tells_the_request_whose_messages_were_lost_and_a_sweep_does_not() {
    let folder = Folder::new("pass_story");
    folder.write("s.ron", LOST_COMMIT);
    let screen = folder.expect(0, &["run", "s.ron"]);
    assert_in_order(
        &screen,
        &["(t4)", "from c to p2 was lost (3 times", "p2 decided commit", "PASS"],
    );
    assert!(!folder.expect(0, &["sweep", "s.ron", "-n", "1"]).contains("was lost"));

    let files = folder.expect(0, &["run", "s.ron", "--report", "--verbose"]);
    assert_contains(&files, &["was lost (3 times"]);
    let diagram = folder.read("reports/s/1/sequence.csv");
    assert_in_order(&diagram, &["(t4)", "was lost (3 times", "p2,,decided commit"]);
    assert_contains(&folder.read("reports/s/1/report.html"), &["A request that a fault hit"]);
}

#[test]
fn a_pass_without_a_fault_or_a_refusal_has_a_diagram_but_no_story_on_the_screen() {
    let folder = Folder::new("pass_plain");
    folder.write(
        "s.ron",
        &REPLAYED_LOG.replace("faults:", "// faults:").replace("Recovery", "Progress"),
    );
    assert!(!folder.expect(0, &["run", "s.ron", "--report"]).contains("client1 asked"));
    assert_in_order(&folder.read("reports/s/1/sequence.csv"), &["logged", "synced", "succeeded"]);
}

#[test]
fn a_compensated_saga_shows_the_call_that_was_refused() {
    let rows = chart(REFUSED_PAYMENT, "sequence").csv;
    assert_in_order(
        &rows,
        &["orchestrator,payment,Do", "payment,orchestrator,Refused", "compensated"],
    );
}

#[test]
fn the_diagram_of_a_log_shows_the_sync_the_crash_and_the_replay() {
    let rows = chart(REPLAYED_LOG, "sequence").csv;
    let steps =
        ["logged", "synced", "succeeded", "crashed", "restarted, and replayed records 1 and 2"];
    assert_in_order(&rows, &[&steps[..], &["read key 2", "returned 2"]].concat());
    assert_eq!(rows.matches("restarted").count(), 1, "{rows}");
}

#[test]
fn the_picture_of_a_recovery_shows_the_checkpoint_and_the_replayed_and_lost_records() {
    let recovery = chart(LATE_SYNC, "recovery");
    let rows: Vec<&str> = recovery.csv.lines().skip(1).collect();
    let expected =
        ["1,61,synced,in the checkpoint", "62,64,not synced,replayed", "65,68,not synced,lost"];
    assert_eq!(rows, expected);
    assert_contains(&recovery.svg, &["checkpoint at record 61", ">replayed<", ">lost<"]);
    assert_eq!(chart(REPLAYED_LOG, "recovery").csv.lines().nth(1), Some("1,2,synced,replayed"));
}

#[test]
fn a_recovery_that_fails_is_not_pictured_by_an_earlier_one() {
    let recovery = chart(&text_of("wal/a_restart_after_a_failed_sync_leaves_a_hole"), "recovery");
    assert_eq!(recovery.title, "After the crash of p at 0.200s, its recovery refused to serve");
    assert!(recovery.csv.contains("\n362,"), "{}", recovery.csv);
}

#[test]
fn a_recovery_that_reads_unsynced_data_is_not_said_to_sync_it() {
    let steps = chart(&text_of("wal/recovery_reads_what_a_failed_sync_lost"), "sequence").csv;
    assert!(steps.contains("treated its log as synced up to record 1"), "{steps}");
    assert!(!steps.contains("synced its log"), "{steps}");
}

#[test]
fn a_request_to_a_node_that_is_down_is_drawn_as_lost() {
    let lost_arrows = |crash_at: &str| {
        let text = REPLAYED_LOG.replace("30ms", crash_at);
        let svg = chart(&text, "sequence").svg;
        with_class(Document::parse(&svg).unwrap().root(), "untravelled").len()
    };
    assert_eq!(lost_arrows("30ms"), 0);
    // One for each write.
    assert_eq!(lost_arrows("5ms"), 2);
}

/// Returns the number of arrows that start above the crash of a diagram, and end below its restart.
fn arrows_across_crash(svg: &str) -> usize {
    let document = Document::parse(svg).unwrap();
    let number = |node: &Node<'_, '_>, name| node.attribute(name).unwrap().parse::<f64>().unwrap();
    let y_of = |start: &str| {
        let mut texts = document.descendants().filter(|node| node.tag_name().name() == "text");
        number(&texts.find(|it| it.text().unwrap().starts_with(start)).unwrap(), "y")
    };
    let crosses = |arrow: &&Node<'_, '_>| {
        number(arrow, "y1") < y_of("✖ crashed") && y_of("restarted") < number(arrow, "y2")
    };
    with_class(document.root(), "flight").iter().filter(crosses).count()
}

#[test]
fn a_message_that_outlives_the_crash_of_its_sender_crosses_it() {
    // These are the decision for each participant, and the response to the client.
    assert_eq!(arrows_across_crash(&chart(OUTLIVED_CRASH, "sequence").svg), 3);
    let late = OUTLIVED_CRASH.replace(
        "faults: [",
        r#"faults: [(id: "late", when: Before(event: Send("Decide"), peer: "p2"), do: Delay(by: "30ms")), "#,
    );
    assert!(2 <= arrows_across_crash(&chart(&late, "sequence").svg));
    assert!(!chart(&text_of("two_phase_commit/gray_lamport"), "sequence").svg.contains("flight"));
}
