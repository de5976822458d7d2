//! A story and its pictures tell a fault of the disk when it takes effect, and what each recovery decides.
//!
//! ```text
//!   run --report ──▶ the story · sequence.csv · recovery.csv · at_risk.csv
//! ```

use super::{call, deliveries::assert_in_order, mechanisms::scenario};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// A run with its report.
struct Reported {
    /// The output, with single spaces.
    screen: String,
    folder: PathBuf,
}

impl Reported {
    /// Runs a shipped scenario, which may have options.
    fn shipped(code: i32, name: &str, arguments: &str) -> Self {
        let output = call(code, &format!("run {arguments} --report --out pictures/{name}"));
        let page = output.split_whitespace().find(|word| word.ends_with("report.html"));
        let page = Path::new(env!("CARGO_TARGET_TMPDIR")).join("story").join(page.unwrap());
        let screen = output.split_whitespace().collect::<Vec<_>>().join(" ");
        Self { screen, folder: page.parent().unwrap().to_owned() }
    }

    fn of(code: i32, name: &str, text: &str, options: &str) -> Self {
        let file = format!("picture_{name}.ron");
        fs::write(Path::new(env!("CARGO_TARGET_TMPDIR")).join(&file), text).unwrap();
        Self::shipped(code, name, &format!("../{file}{options}"))
    }

    fn file(&self, name: &str) -> String {
        fs::read_to_string(self.folder.join(name)).unwrap()
    }

    /// Asserts that both the story and the diagram have these steps, in this order.
    #[track_caller]
    fn assert_shows(&self, steps: &[&str]) {
        assert_in_order(&self.screen, steps);
        assert_in_order(&self.file("sequence.csv"), steps);
    }

    /// Returns the number of records that the disk lacks at a time, in milliseconds.
    fn at_risk(&self, at: u64) -> u64 {
        let csv = self.file("at_risk.csv");
        let rows = csv.lines().skip(1).map(|row| row.split(',').filter_map(|it| it.parse().ok()));
        let rows = rows.map(Vec::<u64>::from_iter);
        rows.take_while(|row| row[0] <= at * 1_000_000).last().map_or(0, |row| row[row.len() - 1])
    }
}

/// Returns the scenario of the retried sync with another fault of the disk, and its safeguard.
fn with_disk_fault(fault: &str) -> String {
    let text = scenario("retried_sync").replace(r#"ablate: ["StopAfterFailedSync"],"#, "");
    text.replace(r#"FailForce(node: "p", down: "100ms")"#, fault)
}

#[test]
fn a_failed_sync_is_told_when_it_fails_and_its_record_stays_at_risk() {
    let run = Reported::of(1, "retried", &scenario("retried_sync"), "");
    run.assert_shows(&[
        "as record 2",
        "disk failed a sync of record 2; the retry succeeded without writing it",
        "treated its log as synced up to record 2",
        "crashed",
        "restarted, and replayed record 1",
        "began serving",
    ]);
    assert!(run.screen.contains("0.603s ✖") && !run.screen.contains("0.500s"), "{}", run.screen);
    assert!(run.file("recovery.csv").ends_with("1,1,synced,replayed\n2,2,not on disk,lost\n"));
    assert_eq!([599, 799, 800].map(|at| run.at_risk(at)), [0, 1, 0]);
}

#[test]
fn a_faked_sync_leaves_its_record_at_risk() {
    let text = with_disk_fault(r#"BadDisk(node: "p", how: Lies, for: "200ms")"#);
    let text = text.replace(r#"down: "100ms")"#, r#"down: "100ms", sectors: [])"#);
    let run = Reported::of(1, "faked", &text, "");
    run.assert_shows(&[
        "disk acknowledged a sync of record 2 without persisting it",
        "treated its log as synced up to record 2",
        "disk lost record 2",
    ]);
    assert!(run.file("recovery.csv").ends_with("2,2,not on disk,lost\n"));
    assert_eq!([599, 799].map(|at| run.at_risk(at)), [0, 1]);
}

#[test]
fn a_crash_that_keeps_an_older_version_of_a_faked_sector_loses_the_later_record() {
    let text = with_disk_fault(r#"BadDisk(node: "p", how: Lies, for: "900ms")"#);
    let text = text.replace(r#"At("500ms")"#, r#"At("50ms")"#);
    let text = text.replace(r#"down: "100ms")"#, r#"down: "100ms", sectors: [0])"#);
    let run = Reported::of(1, "version", &text, "");
    run.assert_shows(&["disk kept record 1, and lost record 2", "replayed record 1"]);
}

#[test]
fn a_replicated_log_on_a_lying_disk_is_at_risk_until_a_real_sync() {
    let text = r#"Scenario(
        title: "The primary's disk lies",
        protocol: PrimaryReplica(),
        workload: Requests([
            (at: "100ms", node: "n1", ask: Write(key: 0, value: 1)),
            (at: "300ms", node: "n1", ask: Write(key: 0, value: 2)),
            (at: "500ms", node: "n1", ask: Read(key: 0)),
        ]),
        faults: [(id: "lie", when: At("50ms"), do: BadDisk(node: "n1", how: Lies, for: "100ms"))],
        checks: [Linearizable],
        run: (for: "2s", quiet_tail: "1s"),
    )"#;
    let run = Reported::of(0, "replicated", text, "");
    run.assert_shows(&[
        "disk acknowledged a sync of Logged(@1",
        "treated its log as synced",
        "write 2 to key 0",
    ]);
    assert_eq!([99, 299, 399].map(|at| run.at_risk(at)), [0, 1, 0]);
}

#[test]
fn a_full_disk_is_told_at_the_write_that_it_refuses() {
    let text = with_disk_fault(r#"BadDisk(node: "p", how: Full, for: "200ms")"#);
    let run = Reported::of(0, "full", &text, "");
    run.assert_shows(&[
        "write 2 to key 0",
        "disk was full, and had no space for a write",
        "crashed",
    ]);
}

#[test]
fn a_misdirected_write_names_the_records_that_it_overwrote() {
    let rot = r#"At("900ms"), do: BadDisk(node: "p", how: Rots(file: "log", sector: 2))"#;
    let misdirection = r#"At("900ms"), do: BadDisk(node: "p", how: Misdirects)"#;
    let run =
        Reported::of(0, "misdirected", &scenario("rotten_log").replace(rot, misdirection), "");
    run.assert_shows(&[
        "disk misdirected a write of record ",
        "which overwrote records ",
        "refused",
    ]);
    assert!(run.file("recovery.csv").contains(",damaged,"));
}

#[test]
fn a_failed_sync_of_another_protocol_names_its_record() {
    let fault = r#"faults=[(id:"eio",when:At("1ms"),do:FailForce(node:"c",down:"100ms"))]"#;
    let arguments = format!("two_phase_commit/first_failure --set {fault} --set expect=Holds");
    let run = Reported::shipped(0, "decision", &arguments);
    run.assert_shows(&["voted yes", "disk failed a sync of Decided(t1, Commit", "crashed"]);
}

#[test]
fn a_recovery_tells_that_it_refuses_or_truncates_a_damaged_record() {
    let damage = "disk damaged record 23 through bit rot";
    let refused = Reported::of(0, "refused", &scenario("rotten_log"), "");
    refused.assert_shows(&["as record 23", damage, "crashed", "refused to serve"]);
    assert!(refused.file("recovery.csv").contains("23,23,damaged,not replayed"));

    let unchecked = r#" --set ablate=["Checksum"]"#;
    let truncated = Reported::of(1, "truncated", &scenario("rotten_log"), unchecked);
    let decision = "truncated its log at the unreadable record 23, which discards records 23 to 39";
    truncated.assert_shows(&[damage, "crashed", decision, "began serving"]);
    assert!(
        truncated
            .file("recovery.csv")
            .ends_with("23,23,damaged,truncated\n24,39,synced,truncated\n")
    );
}

#[test]
fn a_torn_tail_is_told_with_its_truncation() {
    let run = Reported::shipped(0, "torn", "wal/a_torn_tail_is_cut@5");
    assert!(
        run.file("recovery.csv").ends_with("73,74,not synced,lost\n75,79,not synced,truncated\n")
    );
    run.assert_shows(&[
        "as record 73",
        "disk kept records 75 to 79, and lost records 73 and 74",
        "truncated its log at the unreadable record 73",
    ]);
}

#[test]
fn each_crash_during_a_recovery_has_its_replay_and_the_chart_their_whole_length() {
    let run = Reported::of(0, "again", &scenario("crashes_in_recovery"), "");
    let crash = "crashed at the end of its recovery";
    let replay = "restarted, and replayed records 1 to 3";
    run.assert_shows(&["crashed and was down", replay, crash, replay, crash, replay, "read key 0"]);
    let chart = run.file("at_risk.svg");
    assert!(chart.contains("down for 150ms (3 crashes)") && !chart.contains("down for 50ms"));
}

#[test]
fn a_replica_catches_up_before_the_last_read() {
    let run = Reported::of(0, "catch_up", &scenario("catch_up"), "");
    run.assert_shows(&["delete key 0", "deleted key 0", "was lost", "deleted key 0", "returned 0"]);
    assert!(run.screen.contains("2.348s r3 deleted key 0"), "{}", run.screen);
}

#[test]
#[ignore = "slow"]
fn a_repair_is_told_with_the_read_that_caused_it() {
    let run = Reported::shipped(0, "repair", "quorum/read_repair_heals@1");
    run.assert_shows(&["was blocked", "read key 5 (o344)", "State(o344, value 18)", "Store(o344"]);
}

#[test]
fn the_repaired_quorum_shows_the_read_that_overlaps_the_write() {
    let arguments = "quorum/first_failure --set protocol.w=3 --set expect=Holds";
    let run = Reported::shipped(0, "overlap", arguments);
    run.assert_shows(&["write 1 to key 0", "read key 0 (o2)", "State(o2, no value)", "stored 1"]);
}

#[test]
fn follow_speaks_in_sentences_and_chooses_the_diagram() {
    let run = Reported::of(0, "follow", &scenario("crashes_in_recovery"), " --follow key=1");
    run.assert_shows(&["write 2 to key 1", "logged the write of 2 to key 1 as record 2"]);
    assert!(!run.file("sequence.csv").contains("key 0"));
    assert!(run.file("report.html").contains("<h2>The work on key=1</h2>"));
}
