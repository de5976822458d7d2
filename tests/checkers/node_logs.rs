//! Node logs as real systems write them: truncated, with skewed clocks and restarts, in many
//! formats.
//!
//! ```text
//!   node_logs/*.jsonl ──splitbrain judge──▶ a verdict, or the reason that the log has none
//!   node_logs/format_1/                     exports written by release 26ce5e7, and its verdicts
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::repository::read_file;
use serde_json::{Value as Json, json};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const CUT: &str = include_str!("node_logs/cut.jsonl");
const SKEW: &str = include_str!("node_logs/skew.jsonl");
const OUTBOX_RESTART: &str = include_str!("node_logs/outbox-once-restart.jsonl");
const VOTER_RESTART: &str = include_str!("node_logs/restart-noreplay.jsonl");
const HAPPENED: &str = include_str!("node_logs/happened.jsonl");
const ENDED: &str = "{\"time\":9000000000,\"event\":\"ended\"}\n";

const AGREEMENT: &str = "atomic_commit.agreement";
const VALIDITY: &str = "atomic_commit.validity";
const TERMINATION: &str = "atomic_commit.termination";

#[derive(Debug)]
struct JudgeOutput {
    code: i32,
    verdicts: BTreeMap<String, String>,
    /// Standard output, then standard error.
    text: String,
}

impl JudgeOutput {
    /// Asserts the verdict on `property`, and that the output contains all of `parts`.
    #[track_caller]
    fn assert(&self, property: &str, verdict: &str, parts: &[&str]) {
        assert_eq!(self.verdicts.get(property).map(String::as_str), Some(verdict), "{}", self.text);
        self.assert_prints(parts);
    }

    #[track_caller]
    fn assert_prints(&self, parts: &[&str]) {
        for part in parts {
            assert!(self.text.contains(part), "no `{part}` in:\n{}", self.text);
        }
    }
}

/// Returns an empty folder for the current test.
fn folder() -> PathBuf {
    let test = std::thread::current().name().unwrap().replace("::", "-");
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(test);
    if folder.exists() {
        fs::remove_dir_all(&folder).unwrap();
    }
    fs::create_dir_all(&folder).unwrap();
    folder
}

/// Writes each text to a log file, runs `splitbrain judge` on them, and parses its output.
fn judge_files(files: &[&str], options: &[&str]) -> JudgeOutput {
    let (folder, mut command) = (folder(), Command::new(env!("CARGO_BIN_EXE_splitbrain")));
    command.current_dir(&folder).arg("judge").args(options);
    for (index, text) in files.iter().enumerate() {
        let name = format!("{index}.log");
        fs::write(folder.join(&name), text).unwrap();
        command.arg(name);
    }
    let output = command.output().unwrap();
    let [stdout, stderr] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    let rows = stdout.lines().take_while(|line| !line.is_empty()).filter_map(|row| {
        let mut cells = row.split("  ").map(str::trim).filter(|cell| !cell.is_empty());
        Some((cells.next()?.to_owned(), cells.next()?.to_owned()))
    });
    JudgeOutput {
        code: output.status.code().unwrap(),
        verdicts: rows.collect(),
        text: stdout + &stderr,
    }
}

/// Runs `splitbrain judge` on a single log.
fn judge(log: &str, options: &[&str]) -> JudgeOutput {
    judge_files(&[log], options)
}

/// Formats a JSON log line in which `node` reports the event `fact` at time `millis`.
fn fact_line(millis: u64, node: &str, fact: &Json) -> String {
    format!("{}\n", json!({"time": millis * 1_000_000, "node": node, "states": fact}))
}

#[test]
fn work_in_progress_at_the_end_of_a_truncated_log_is_not_a_violation() {
    let cut = judge(CUT, &[]);
    cut.assert(TERMINATION, "not exercised", &["ends too early", "bank voted yes on t7"]);
    assert_eq!(cut.code, 0);
    judge(&format!("{CUT}{ENDED}"), &[]).assert(TERMINATION, "VIOLATED", &[]);

    let saga = read_file("book/samples/nodes/saga.jsonl");
    let saga: Vec<&str> = saga.lines().collect();
    judge(&saga[..5].join("\n"), &[]).assert("saga.termination", "not exercised", &["never ended"]);
    let delivery = fact_line(1, "a", &json!({"Accepted": 7}));
    judge(&delivery, &[]).assert("delivery.at_least_once", "not exercised", &[]);
}

#[test]
fn a_truncated_log_still_reports_missed_deadlines_and_wrong_outcomes() {
    let later = CUT.to_owned() + &fact_line(5000, "shop", &json!({"Voted": [8, "No"]}));
    let within = |limit| judge(&later, &["--check", &format!("AtomicCommit(within: \"{limit}\")")]);
    within("1s").assert(TERMINATION, "VIOLATED", &[]);
    assert_ne!(within("6s").verdicts[TERMINATION], "VIOLATED");

    let saga = read_file("book/samples/nodes/saga.jsonl").replace(ENDED, "");
    assert!(!saga.contains("\"ended\""));
    let wrong = saga.replace("\"Compensated\"", "\"Done\"");
    judge(&wrong, &[]).assert("saga.termination", "VIOLATED", &["was compensated"]);
}

#[test]
fn a_violation_within_the_clock_skew_is_inconclusive() {
    judge(SKEW, &[]).assert(VALIDITY, "VIOLATED", &["clock of shop is 1ms behind", "--clock-skew"]);
    for (bound, verdict, code) in
        [("999us", "VIOLATED", 1), ("1ms", "unknown", 3), ("1h", "unknown", 3)]
    {
        let output = judge(SKEW, &["--clock-skew", bound]);
        output.assert(VALIDITY, verdict, &[]);
        assert_eq!(output.code, code);
    }
}

#[test]
fn clock_skew_does_not_excuse_an_order_independent_violation() {
    // Skew reorders the two disagreements, and so changes which one the checker reports.
    let decided = |millis, node, txn: u32, decision: &str| {
        fact_line(millis, node, &json!({"Decided": [txn, decision]}))
    };
    let log = [
        decided(1, "a", 1, "Commit"),
        decided(2, "b", 1, "Abort"),
        decided(3, "c", 2, "Commit"),
        decided(4, "d", 2, "Abort"),
    ];
    judge(&log.concat(), &["--clock-skew", "1h"]).assert(AGREEMENT, "VIOLATED", &[]);
    assert!(!judge(&log.concat(), &[]).text.contains("--clock-skew"));

    let no_vote = SKEW.lines().filter(|line| !line.contains("4000000")).collect::<Vec<_>>();
    judge(&no_vote.join("\n"), &["--clock-skew", "1h"]).assert(VALIDITY, "VIOLATED", &[]);
}

#[test]
fn clock_skew_applies_between_clients_but_not_within_one() {
    let stale_read = |reader: &str| {
        let lines = [
            json!({"time": "1ms", "client": "ann", "op": "w", "asks": {"Write": {"key": 1, "value": 5}}}),
            json!({"time": "2ms", "op": "w", "hears": {"Ok": null}}),
            json!({"time": "4ms", "client": reader, "op": "r", "asks": {"Read": {"key": 1}}}),
            json!({"time": "5ms", "op": "r", "hears": {"Ok": 0}}),
        ];
        let log = lines.map(|line| line.to_string()).join("\n");
        judge(&log, &["--check", "Linearizable(initial: 0)", "--clock-skew", "3ms"])
    };
    stale_read("bob").assert("linearizable", "unknown", &["the clock of ann"]);
    stale_read("ann").assert("linearizable", "VIOLATED", &[]);
}

#[test]
fn the_verdict_is_unknown_if_a_node_restarts_without_logging_what_it_recovered() {
    for (log, property, if_kept, if_lost) in [
        (OUTBOX_RESTART, "publication.no_loss", "holds", "VIOLATED"),
        (VOTER_RESTART, TERMINATION, "VIOLATED", "holds"),
    ] {
        let output = judge(log, &[]);
        output.assert(property, "unknown", &["without replaying", r#""facts":"kept""#]);
        assert_eq!(output.code, 3);
        for (facts, verdict) in [("kept", if_kept), ("lost", if_lost)] {
            let log = log.replace(r#""booted""#, &format!(r#""booted","facts":"{facts}""#));
            let output = judge(&log, &[]);
            output.assert(property, verdict, &[]);
            assert!(!output.text.contains("warning"), "{}", output.text);
        }
    }
    let replay = r#"{"time":10000000,"node":"mail","replays":{"TookEffect":"e"}}"#;
    judge(&format!("{OUTBOX_RESTART}{replay}"), &[]).assert("publication.no_loss", "holds", &[]);
    let never = OUTBOX_RESTART.replace(r#"{"TookEffect":"e"}"#, r#"{"Accepted":"x"}"#);
    judge(&never, &[]).assert("publication.no_loss", "VIOLATED", &[]);
}

#[test]
fn protocol_specific_facts_are_parsed_by_name() {
    judge(HAPPENED, &["--check", "EventStreams"]).assert("event_streams.unchanged", "holds", &[]);
    let event = |version: u64| {
        let fields = json!({
            "stream": "acct-7", "version": version, "command": format!("c{version}"),
            "adds": 5, "transfer": 0,
        });
        fact_line(version, "store", &json!({"Happened": fields}))
    };
    judge(&(event(1) + &event(2)), &[]).assert("event_streams.gapless", "holds", &[]);
    let gap = judge(&(event(1) + &event(3)), &[]);
    gap.assert(
        "event_streams.gapless",
        "VIOLATED",
        &["store appended version 3 to account acct-7: credited 0.05"],
    );
}

#[test]
fn an_invalid_fact_in_a_node_log_is_reported_with_its_position_and_a_fix() {
    for (right, wrong, message) in [
        ("Happened", "Happend", "did you mean `Happened`?"),
        ("version", "verson", "`Happened` has no `verson`, did you mean `version`?"),
        (r#""adds":5,"#, "", "`adds` is missing: `Happened` has the fields stream, version"),
        (r#""adds":5"#, r#""adds":5.5"#, "`adds`: expected an integer, found 5.5"),
        (r#""version":1"#, r#""version":-1"#, "`version`: expected a nonnegative integer"),
        (r#""stream":1"#, r#""stream":-1"#, "`stream`: expected a nonnegative id"),
        ("states", "state", "did you mean `states`?"),
    ] {
        let output = judge(&(HAPPENED.to_owned() + &HAPPENED.replace(right, wrong)), &[]);
        output.assert_prints(&["0.log:2: ", message]);
        assert_eq!(output.code, 2);
    }
    let future = judge(&format!("{{\"format\":3,\"nodes\":[]}}\n{HAPPENED}"), &[]);
    future.assert_prints(&["0.log:1: this log has format 3"]);
}

/// Reformats each line of the sample log [`SKEW`] with `line`, which receives the time in
/// milliseconds and the other fields.
fn rewritten(line: impl Fn(u64, Json) -> String) -> Vec<String> {
    let rewrite = |text| {
        let mut fields: Json = serde_json::from_str(text).unwrap();
        let time = fields.as_object_mut().unwrap().remove("time").unwrap();
        line(time.as_u64().unwrap() / 1_000_000, fields)
    };
    SKEW.lines().map(rewrite).collect()
}

/// Returns the sample log [`SKEW`] with each timestamp formatted by `time` in the field `name`.
fn with_time(name: &str, time: impl Fn(u64) -> String) -> String {
    let line = |millis, fields: Json| {
        format!("{{\"{name}\":{},{}", time(millis), &fields.to_string()[1..])
    };
    rewritten(line).join("\n")
}

/// Returns the sample log [`SKEW`] as CSV rows.
fn csv_rows() -> Vec<String> {
    rewritten(|millis, fields| {
        let text = |name: &str| fields[name].as_str().unwrap_or_default().to_owned();
        let fact = fields.get("states").map(Json::to_string).unwrap_or_default();
        format!("{millis},{},{},\"{}\"", text("node"), text("event"), fact.replace('"', "\"\""))
    })
}

#[test]
#[ignore = "slow"]
fn a_node_log_gets_the_same_verdicts_in_every_format() {
    let lines: Vec<&str> = SKEW.lines().collect();
    let array: Vec<Json> = lines.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
    let noise =
        "\nlistening on :80\n{\"time\":\"now\",\"event\":\"gc\",\"nodes\":3,\"state\":\"up\"}\n";
    let (header, rows) = ("time_ms,node,event,states\n", csv_rows());
    let csv_start = header.to_owned() + &rows[..2].join("\n");
    let json_rest =
        |time| with_time(time, |ms| ms.to_string()).lines().skip(2).collect::<Vec<_>>().join(",");
    let forms: [(Vec<String>, &[&str]); 13] = [
        (vec![json!(array).to_string()], &[]),
        (vec![serde_json::to_string_pretty(&array).unwrap()], &[]),
        (vec![format!("starting\n{}", lines.join(noise))], &[]),
        (
            vec![with_time("ts", |ms| format!("{}.{:03}", 1_772_366_400 + ms / 1000, ms % 1000))],
            &[],
        ),
        (
            vec![with_time("@timestamp", |ms| {
                format!("\"2026-03-01T12:00:{:02}.{:03}Z\"", ms / 1000, ms % 1000)
            })],
            &[],
        ),
        (vec![with_time("time", |ms| ms.to_string())], &["--time-unit", "ms"]),
        (vec![with_time("at", |ms| format!("\"{ms}ms\""))], &["--field", "time=at"]),
        (vec![SKEW.replace("\"node\"", "\"service\"")], &[]),
        (vec![SKEW.replace("\"states\"", "\"fact\"")], &["--field", "states=fact"]),
        (vec![header.to_owned() + &rows.join("\n")], &[]),
        (vec![csv_start.clone(), format!("[{}]", json_rest("time_ms"))], &[]),
        (vec![SKEW.replacen("[7,", "[\"7\",", 2)], &[]),
        (
            [&lines[..2], &lines[2..]]
                .map(|lines| lines.join("\n").replace("\"states\"", "\"fact\""))
                .into(),
            &["--field", "states=fact"],
        ),
    ];
    for (bound, verdict) in [("900us", "VIOLATED"), ("1100us", "unknown")] {
        let expected = judge(SKEW, &["--clock-skew", bound]);
        expected.assert(VALIDITY, verdict, &[]);
        for (files, options) in &forms {
            let files: Vec<&str> = files.iter().map(String::as_str).collect();
            let output = judge_files(&files, &[options, &["--clock-skew", bound][..]].concat());
            assert_eq!(output.verdicts, expected.verdicts, "{files:?}: {}", output.text);
        }
    }
    judge(&forms[2].0[0], &[]).assert_prints(&["skipped 11 unrelated lines; the first is 0.log:1"]);
    judge(&forms[4].0[0], &[])
        .assert_prints(&["at 2ms", "times are relative to 2026-03-01T12:00:00.001Z"]);
    judge(&forms[6].0[0], &[]).assert_prints(&["no line has a time", "--field time=FIELD"]);
    let files = [&forms[10].0[0][..], &forms[10].0[1]];
    judge_files(&files, &[]).assert_prints(&["(1.log:1)"]);
    let mixed_units = judge_files(&[&csv_start, &format!("[{}]", json_rest("time"))], &[]);
    assert_eq!(mixed_units.code, 2);
    mixed_units.assert_prints(&["--time-unit"]);
    judge(&SKEW.replacen("bank", "Bank ", 1), &[]).assert_prints(&["count as two nodes"]);
}

#[test]
fn a_malformed_line_is_an_error_unless_skip_invalid_is_set() {
    let log = format!("{CUT}{{\"time\":9000000,\"node\":\"bank\",\"sta");
    assert_eq!(judge(&log, &[]).code, 2);
    judge(&log, &["--skip-invalid"]).assert(VALIDITY, "holds", &["skipped 1 invalid line"]);
}

#[test]
fn logs_exported_in_format_version_1_still_get_their_original_verdicts() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/checkers/node_logs/format_1");
    for name in ["event_sourcing", "primary_replica", "saga"] {
        let read = |extension| fs::read_to_string(folder.join(name).with_extension(extension));
        let (log, verdicts) = (read("jsonl").unwrap(), read("txt").unwrap());
        assert!(log.contains("\"Own\""));
        let output = judge(&log, &[]);
        let rows =
            output.verdicts.iter().map(|(property, verdict)| format!("{property} {verdict}\n"));
        assert_eq!(rows.collect::<String>(), verdicts, "{}", output.text);
        assert!(!output.text.contains("warning"), "{}", output.text);
    }
}

/// Formats one line per event, from its time in seconds, its node and its other fields.
fn lines(events: &[(u64, &str, &str)]) -> String {
    let line = |(seconds, node, rest): &(u64, &str, &str)| {
        format!("{{\"time\":{},\"node\":\"{node}\",{rest}}}\n", seconds * 1_000_000_000)
    };
    events.iter().map(line).collect()
}

const CRASHED: &str = r#""event":"crashed""#;
const BOOTED: &str = r#""event":"booted","facts":"kept""#;
const HEALED: &str = r#""event":"healed""#;
const VOTED: &str = r#""states":{"Voted":[7,"Yes"]}"#;

#[test]
fn the_termination_verdict_is_unknown_if_no_healed_event_follows_the_last_crash() {
    let termination = |healed_at| {
        let mut events = vec![(1, "bank", VOTED), (2, "bank", CRASHED), (3, "bank", BOOTED)];
        events.extend([
            (5, "bank", CRASHED),
            (6, "bank", BOOTED),
            (900, "bank", r#""event":"ended""#),
        ]);
        events.push((healed_at, "bank", HEALED));
        events.sort_unstable();
        judge_files(&[&lines(&events)], &["--check", "AtomicCommit"])
    };
    let unhealed = termination(4);
    unhealed.assert(TERMINATION, "unknown", &["violated if the faults ended at 6s", "healed"]);
    assert_eq!(unhealed.code, 3);
    termination(7).assert(TERMINATION, "VIOLATED", &[]);
}

#[test]
fn files_that_repeat_one_header_are_merged() {
    let file = |node: &str, decision: &str| {
        let decided = format!(r#""states":{{"Decided":[7,"{decision}"]}}"#);
        format!("{{\"nodes\":[\"shop\",\"bank\"]}}\n{}", lines(&[(1, node, &decided)]))
    };
    let output = judge_files(&[&file("shop", "Commit"), &file("bank", "Abort")], &[]);
    output.assert(AGREEMENT, "VIOLATED", &[]);
}

#[test]
fn a_large_backward_jump_in_timestamps_gets_a_warning() {
    let with = |time| {
        let decided = r#""states":{"Decided":[7,"Abort"]}"#;
        judge_files(&[&lines(&[(60, "bank", VOTED), (time, "bank", decided)])], &[]).text
    };
    assert!(with(10).contains("the times of bank go back by 50s"));
    assert!(!with(59).contains("go back"));
}

#[test]
fn only_order_independent_violations_are_reported_if_timestamps_jump_far_back() {
    let log = |decision: &str| {
        [
            fact_line(1, "shop", &json!({"Voted": [7, "Yes"]})),
            fact_line(60_000, "shop", &json!({"RestsOn": [7, ["shop", "bank"]]})),
            fact_line(2, "bank", &json!({"Voted": [7, "Yes"]})),
            fact_line(3, "shop", &json!({"Decided": [7, "Commit"]})),
            fact_line(4, "bank", &json!({"Decided": [7, decision]})),
        ]
        .concat()
    };
    let output = judge(&log("Commit"), &[]);
    output.assert(VALIDITY, "unknown", &["the times of shop go back"]);
    assert_eq!(output.code, 3);
    judge(&log("Abort"), &[]).assert(AGREEMENT, "VIOLATED", &[]);
}

#[test]
fn a_skipped_line_that_may_be_a_protocol_event_makes_verdicts_unknown() {
    for line in [
        r#"{"time":9000000,"node":"bank","states":{"Decided":[7,"Abo"#,
        r#"{"time":9000000,"node":"bank","states":{"Decided":[7,"Abord"]}}"#,
        "time=9000000 node=bank states=Decided",
    ] {
        let output = judge(&format!("{CUT}{line}"), &["--skip-invalid"]);
        output.assert(VALIDITY, "unknown", &["may be an event"]);
        assert_eq!(output.code, 3);
    }
    judge(&format!("{CUT}all states: fine"), &[]).assert(
        VALIDITY,
        "holds",
        &["warning: skipped 1"],
    );
}

#[test]
fn concurrent_writes_are_not_exercised_unless_a_node_reports_a_value() {
    let writes = r#"{"time":1,"asks":{"Write":{"key":0,"value":1}},"client":0,"operation":1}
{"time":2,"asks":{"Write":{"key":0,"value":2}},"client":1,"operation":2}
{"time":5,"hears":{"Ok":null},"operation":1}
{"time":6,"hears":{"Ok":null},"operation":2}
"#;
    let check = |log: &str| judge(&format!("{log}{ENDED}"), &["--check", "ConcurrentWrites"]);
    check(writes).assert("concurrent_writes", "not exercised", &[]);
    let stores = |value: u64| {
        fact_line(7, "r1", &json!({"Holds": {"key": 0, "value": value, "beside": value - 1}}))
    };
    check(&format!("{writes}{}{}", stores(1), stores(2))).assert("concurrent_writes", "holds", &[]);
}

#[test]
fn client_events_alone_do_not_exercise_the_progress_check() {
    let clients = r#"{"time":1,"asks":{"Write":{"key":0,"value":1}},"client":0,"operation":1}
{"time":2,"hears":{"Ok":null},"operation":1}
"#;
    let check = |line: &str| judge(&format!("{clients}{line}{ENDED}"), &["--check", "Progress"]);
    check("").assert("progress", "not exercised", &["no node logs a fact"]);
    assert_eq!(check("").code, 3);
    check(&holds_line("r1", 0)).assert("progress", "holds", &[]);
    check("{\"time\":3,\"node\":\"r1\",\"waits\":\"a lock\"}\n").assert(
        "progress",
        "VIOLATED",
        &[],
    );
}

/// Formats a log line in which `node` reports that it stores the value 1 for `key`.
fn holds_line(node: &str, key: u32) -> String {
    fact_line(7, node, &json!({"Holds": {"key": key, "value": 1, "beside": 0}}))
}

#[test]
fn replica_agreement_is_unknown_if_a_node_that_may_be_a_replica_never_logs_a_key() {
    let check = |header: &str, reports: &[(&str, u32)], verdict, parts: &[&str]| {
        let lines: String = reports.iter().map(|(node, key)| holds_line(node, *key)).collect();
        let log = format!("{{\"nodes\":[\"a\",\"b\",\"c\"]{header}}}\n{lines}{ENDED}");
        judge(&log, &["--check", "ReplicasAgree"]).assert("replicas_agree", verdict, parts);
    };
    let silent = [("a", 0), ("b", 0)];
    check("", &silent, "unknown", &["c never reported key 0", "ring_nodes"]);
    check(r#","ring_nodes":3"#, &silent, "VIOLATED", &["c holds no value"]);
    check(r#","ring_nodes":2"#, &silent, "holds", &[]);
    check(r#","roles":["store","store","proxy"]"#, &silent, "holds", &[]);
    let missed = [("a", 0), ("b", 0), ("c", 0), ("a", 1), ("b", 1)];
    check("", &missed, "unknown", &["c never reported key 1"]);
    let sharded = [("a", 0), ("b", 0), ("b", 1), ("c", 1)];
    check("", &sharded, "holds", &[]);
}
