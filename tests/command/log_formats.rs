//! `judge --rules` reads the usual formats of application logs, and accounts for every line.
//!
//! ```text
//!   events ──written by each logger──▶ one verdict, and the fields that were used
//!   a line that is not read ──contains an event of a rule?──▶ unknown │ a warning
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::{
    ci_reports::failures,
    system::{assert_contains, call, folder},
};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const RULES: &str = r#"Rules({
    "once": AtMostOnce(event: "charged", per: "order_id"),
    "ship": LeadsTo(after: "charged", any_of: "shipped", per: "order_id", within: "1min"),
    "paid": Precedes(first: "charged", then: "shipped", per: "order_id"),
    "card": Never(event: (name: "charged", where: {"note": IsNot("a \"b\" c=é")})),
})"#;
const NOTE: &str = "a \"b\" c=é";
/// The Unix time of 2026-03-01T12:00:00Z.
const START: u64 = 1_772_366_400;

/// The seconds since `START`, the name and the order.
type Event = (u64, &'static str, u64);

/// Order 8 is shipped late.
const EVENTS: [Event; 5] = [
    (0, "started", 0),
    (1, "charged", 7),
    (2, "charged", 8),
    (3, "shipped", 7),
    (302, "shipped", 8),
];

const CORRECT: [Event; 4] = [EVENTS[0], EVENTS[1], EVENTS[3], (4, "stopped", 0)];

fn timestamp(seconds: u64) -> String {
    format!("2026-03-01T12:{:02}:{:02}.250Z", seconds / 60, seconds % 60)
}

fn format_log(events: &[Event], format_line: fn(Event) -> String) -> String {
    events.iter().map(|event| format_line(*event) + "\n").collect()
}

fn json_line((at, name, order): Event) -> String {
    json!({"ts": timestamp(at), "event": name, "order_id": order, "note": NOTE}).to_string()
}

fn logfmt((at, name, order): Event) -> String {
    format!("time={} level=INFO msg={name} empty= order_id={order} note={NOTE:?}", timestamp(at))
}

fn serilog((at, name, order): Event) -> String {
    json!({"@t": timestamp(at), "@mt": name, "@l": "Warning", "order_id": order, "note": NOTE})
        .to_string()
}

/// Formats an event as a console line of Go's zap logger. The optional columns vary by event, and a
/// decoy `timestamp` field is included.
fn zap((at, name, order): Event) -> String {
    let columns = [
        "INFO",
        "\u{1b}[34mINFO\u{1b}[0m\tpay/card.go:41",
        "info\tshop",
        "WARN\tshop\ta.go:1\tmain.pay",
    ];
    let (time, columns) = (timestamp(at).replace('Z', "+0000"), columns[at as usize % 4]);
    let fields = format!(r#"{{"order_id": {order}, "note": {NOTE:?}, "timestamp": {START}}}"#);
    format!(
        "{time}\t{columns}\t{name}{}",
        if order == 0 { String::new() } else { format!("\t{fields}") }
    )
}

fn docker(at: u64, stream: &str, text: &str) -> String {
    json!({"log": text, "stream": stream, "time": timestamp(at)}).to_string()
}

/// Formats an event as a long line that Docker splits into two stdout records, with a stderr record
/// between them.
fn docker_split(event @ (at, ..): Event) -> String {
    let text =
        json_line(event).replacen('{', &format!("{{\"pad\":\"{}\",", "x".repeat(17_000)), 1) + "\n";
    let (first, last) = text.split_at(16_384);
    let other = json_line((at, "polled", 0)) + "\n";
    [docker(at, "stdout", first), docker(at, "stderr", &other), docker(at, "stdout", last)]
        .join("\n")
}

/// Formats the events as an OpenTelemetry (OTLP) JSON log export.
fn otlp(events: &[Event]) -> Value {
    let pair = |key: &str, kind: &str, value: &str| json!({"key": key, "value": {kind: value}});
    let record = |&(at, name, order): &Event| {
        let nanos = format!("{}250000000", START + at);
        json!({
            "timeUnixNano": if order == 8 { "0" } else { &nanos },
            "observedTimeUnixNano": if order == 8 { &nanos } else { "1" },
            "body": {"stringValue": name, "unknown": 1},
            "attributes": [pair("order_id", "intValue", &order.to_string()), pair("note", "stringValue", NOTE)],
        })
    };
    json!({"resourceLogs": [{
        "resource": {"attributes": [pair("service.name", "stringValue", "shop"), pair("note", "stringValue", "")]},
        "scopeLogs": [{"scope": {"name": "shop"}, "logRecords": events.iter().map(record).collect::<Vec<_>>()}],
    }]})
}

/// Returns the events in each supported log format, paired with the description that
/// `splitbrain judge` prints for that format.
fn formats(events: &[Event]) -> Vec<(String, &'static str)> {
    let lines = |line| format_log(events, line);
    vec![
        (lines(json_line), "JSON: time in `ts`, name in `event`"),
        (lines(logfmt), "logfmt: time in `time`, name in `msg`"),
        (
            lines(|event| format!("web-1  | {}\r", logfmt(event))),
            "logfmt: time in `time`, name in `msg`",
        ),
        (lines(serilog), "JSON: time in `@t`, name in `@mt`"),
        (lines(serilog).replace("@mt", "@m"), "JSON: time in `@t`, name in `@m`"),
        (lines(zap), "zap console: time in `ts`, name in `msg`"),
        (
            lines(|event| {
                zap(event).replace(
                    &timestamp(event.0).replace('Z', "+0000"),
                    &format!("1.{}25e+09", START + event.0 - 1_000_000_000),
                )
            }),
            "zap console: time in `ts`, name in `msg`",
        ),
        (
            lines(|event| docker(999, "stdout", &(json_line(event) + "\n"))),
            "Docker json-file and JSON: time in `ts`, name in `event`",
        ),
        (lines(docker_split), "Docker json-file and JSON: time in `ts`, name in `event`"),
        (
            lines(|event| {
                docker(
                    event.0,
                    "stderr",
                    &format!("msg={} order_id={} note={NOTE:?}", event.1, event.2),
                )
            }),
            "Docker json-file and logfmt: time in `time`, name in `msg`",
        ),
        (
            events.chunks(2).map(|batch| format!("{}\n", otlp(batch))).collect(),
            "OTLP JSON: time in `timeUnixNano`, name in `body`, node in `service.name`",
        ),
        (format!("{:#}", otlp(events)), "OTLP JSON: time in `timeUnixNano`, name in `body`"),
    ]
}

fn folder_with_rules(name: &str) -> PathBuf {
    let home = folder(name);
    fs::write(home.join("rules.ron"), RULES).unwrap();
    home
}

/// Checks a log against `rules.ron` with `splitbrain judge`. Returns the JSON results, and their
/// verdicts separated by spaces.
fn judge(home: &Path, log: &str, options: &[&str]) -> (Vec<Value>, String) {
    fs::write(home.join("app.log"), log).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(home).args("judge app.log --rules rules.ron -f json".split(' '));
    let results: Vec<Value> =
        serde_json::from_slice(&command.args(options).output().unwrap().stdout).unwrap();
    let verdicts: Vec<&str> =
        results.iter().map(|result| result["verdict"].as_str().unwrap_or("error")).collect();
    let verdicts = verdicts.join(" ");
    (results, verdicts)
}

#[test]
fn a_log_gets_the_same_verdicts_in_every_log_format() {
    let home = folder_with_rules("log_formats");
    for (log, description) in formats(&EVENTS) {
        let (results, verdicts) = judge(&home, &log, &[]);
        assert_eq!(verdicts, "holds violated holds holds", "{log}\n{results:?}");
        let sentence = results[1]["witness"]["sentence"].as_str().unwrap();
        assert_contains(
            sentence,
            &["order_id 8: charged at 2026-03-01T12:00:02.250Z", "300s later"],
        );
        assert_eq!(results[0]["warnings"], json!([]), "{description}");
        let time = results[0]["files"][0]["time_fields"][0].as_str().unwrap();
        assert_contains(description, &[&format!("time in `{time}`")]);
        assert_contains(
            &call(&home, 1, "judge app.log --rules rules.ron"),
            &[&format!("app.log as {description}")],
        );
    }
    let twice = [(1, "charged", 7), (2, "charged", 7), (3, "shipped", 7), (4, "shipped", 9)];
    for (log, _) in formats(&twice) {
        assert_eq!(judge(&home, &log, &[]).1, "violated holds violated holds", "{log}");
    }
}

#[test]
fn an_unmet_leads_to_rule_is_unknown_if_the_log_ends_before_every_deadline() {
    let home = folder_with_rules("short_log");
    let short = [(1, "charged", 7), (3, "shipped", 7), (50, "charged", 8)];
    assert_eq!(judge(&home, &format_log(&short, json_line), &[]).1, "holds unknown holds holds");
    let longer = [&short[..], &[(70, "polled", 0)]].concat();
    assert_eq!(judge(&home, &format_log(&longer, json_line), &[]).1, "holds holds holds holds");
}

#[test]
fn a_witness_cites_the_line_of_the_record_in_pretty_printed_otlp() {
    let log = format!("{:#}", otlp(&EVENTS));
    let (results, _) = judge(&folder_with_rules("log_batch"), &log, &[]);
    let cited = results[1]["witness"]["events"][1].as_u64().unwrap() as usize;
    let rest: String = log.lines().skip(cited - 1).map(str::trim).collect();
    assert!(rest.starts_with('{') && rest.matches("\"body\"").count() == 1, "{rest}");
}

#[test]
#[ignore = "slow"]
fn an_unparsed_line_that_mentions_an_event_makes_the_rules_on_it_unknown() {
    let (home, good) = (folder_with_rules("log_unread"), format_log(&CORRECT, json_line));
    for unread in [
        "12:00:04 order 7 was charged again",
        "12:00:04 INFO \u{1b}[1mcharged\u{1b}[0m {\"order_id\":7}",
        "ts=1772366404 msg=charged order 7",
        "ts=yesterday msg=charged order_id=7",
        "msg=charged order_id=7",
        "2026-03-01T12:00:04Z\tINFO\tcharged\t{\"order_id\": 7} and more",
        r#"{"ts":1772366404,"action":"charged","order_id":7}"#,
        r#"{"ts":1772366404,"name":"bob","action":"charged"}"#,
        r#"{"ts":1772366404,"batch":[{"event":"charged"}]}"#,
        r#"{"ts":1772366404,"message":"{\"event\":\"charged\"}"}"#,
        r#"{"ts":1772366404,"event":"payment","msg":"charged","order_id":7}"#,
        &docker(4, "stdout", "order 7:\ncharged\n"),
    ] {
        let (results, verdicts) = judge(&home, &format!("{good}{unread}\n"), &[]);
        assert_eq!(verdicts, ["unknown"; 4].join(" "), "{unread}");
        let reason = results[0]["note"].as_str().unwrap();
        assert_contains(reason, &["app.log:5", "`charged`"]);
        assert_contains(
            &call(&home, 3, "judge app.log --rules rules.ron --junit report.xml"),
            &[reason],
        );
        assert_eq!(failures(&home), [reason; 4]);
    }
    let only_some = judge(&home, &format!("{good}order 9 was shipped\n"), &[]).1;
    assert_eq!(only_some, "holds unknown unknown holds");
    let damaged = format!("[\n{{\n\"event\": \"charged\",\n\"ts\": ?\n}},\n{good}]");
    assert_eq!(judge(&home, &damaged, &["--skip-invalid"]).1, ["unknown"; 4].join(" "));
}

#[test]
fn an_unparsed_line_without_a_relevant_event_is_a_warning_in_every_format() {
    let home = folder_with_rules("log_warning");
    let log = format_log(&CORRECT, json_line) + "the battery is discharged\n{\"charged\":true}\n";
    let (results, verdicts) = judge(&home, &log, &[]);
    assert_eq!(
        (verdicts.as_str(), &results[0]["skipped_lines"]),
        ("holds holds holds holds", &json!(2))
    );
    let warnings =
        ["skipped 1 line; the first is app.log:5", "no event name; the first is app.log:6"];
    assert_contains(&results[0]["warnings"].to_string(), &warnings);
    let output = call(&home, 0, "judge app.log --rules rules.ron --junit report.xml -f github");
    assert_contains(&output, &[warnings[0], warnings[1], "::warning file="]);
    assert_contains(&fs::read_to_string(home.join("report.xml")).unwrap(), &warnings);
    assert_eq!(failures(&home), [""; 0]);
}

#[test]
fn an_event_name_that_nearly_matches_a_rule_gives_a_warning() {
    let home = folder_with_rules("log_similar");
    for name in ["CHARGED", "charged.", "order 7 charged"] {
        let (results, _) = judge(&home, &format_log(&[EVENTS[1], (2, name, 7)], json_line), &[]);
        let warning = format!("events called `{name}` do not count as `charged`");
        assert_eq!(results[0]["warnings"], json!([warning]));
    }
}

#[test]
fn the_event_name_field_is_detected_from_the_whole_log_file() {
    let home = folder_with_rules("log_names");
    let first = r#"{"time":1772366400000,"msg":"charged","order_id":7}"#;
    let hidden = r#"{"time":1772366401000,"msg":"charged","event":"payment","order_id":7}"#;
    let filler = format_log(&vec![(0, "polled", 0); 1000], json_line);
    for (log, fields) in [
        (format!("{first}\n{hidden}"), json!(["msg"])),
        (format!("{filler}{hidden}\n{first}"), json!(["msg", "event"])),
        (
            format!("{}\nts=1772366401 msg=charged order_id=7", json_line(EVENTS[1])),
            json!(["event", "msg"]),
        ),
    ] {
        let (results, _) = judge(&home, &log, &[]);
        assert_eq!(results[0]["verdict"], "violated", "{results:?}");
        assert_eq!(results[0]["files"][0]["name_fields"], fields);
    }
    let log = format!("{}\n{hidden}", json_line(EVENTS[1]));
    assert_eq!(judge(&home, &log, &["--name-field", "event"]).0[0]["verdict"], "holds");
}

#[test]
fn the_timestamp_field_is_detected_from_the_whole_log_file() {
    let home = folder_with_rules("log_times");
    let log = |other: [Value; 2]| {
        let line = |at: u64, name: &str, other: &Value| json!({"ts": START + at, "msg": name, "order_id": 7, "date": "2026-03-01", "timestamp": other});
        format!("{}\n{}", line(0, "charged", &other[0]), line(300, "shipped", &other[1]))
    };
    // A field that never changes, or that some lines lack, is not the time of the lines.
    for other in [[json!(START - 400), json!(START - 400)], [Value::Null, json!(START + 1)]] {
        let (results, _) = judge(&home, &log(other), &[]);
        assert_eq!(results[1]["verdict"], "violated", "{results:?}");
        assert_contains(&results[1]["warnings"].to_string(), &["`ts` and `timestamp` disagree"]);
    }
    let ambiguous = log([json!(START), json!(START + 5)]);
    let (results, _) = judge(&home, &ambiguous, &[]);
    assert_contains(&results[1].to_string(), &["\"unknown\"", "violated only if `ts` is the time"]);
    assert_eq!(results[2]["verdict"], "holds");
    assert_eq!(judge(&home, &ambiguous, &["--time-field", "ts"]).0[1]["verdict"], "violated");
    assert_eq!(judge(&home, &ambiguous, &["--time-field", "timestamp"]).0[1]["verdict"], "holds");
    // A field that is a valid time on every line is preferred, and fields are never mixed.
    let damaged = ambiguous.replace(&(START + 5).to_string(), "\"soon\"");
    let (results, _) = judge(&home, &damaged, &[]);
    assert_eq!(results[1]["verdict"], "violated", "{results:?}");
    assert_eq!(judge(&home, &log([json!("1/3/26"), json!("1/3/26")]), &[]).1, "error");
}

#[test]
fn a_newest_first_log_is_read_in_reverse_including_events_with_equal_timestamps() {
    let home = folder_with_rules("log_newest_first");
    let paid = |events: &[Event]| {
        let rows =
            format_log(events, |(at, name, order)| format!("{},{name},{order}", timestamp(at)));
        let (results, _) = judge(&home, &format!("timestamp,event,order_id\n{rows}"), &[]);
        assert_eq!(results[2]["files"][0]["newest_first"], true);
        results[2]["verdict"].as_str().unwrap().to_owned()
    };
    let mut events = [
        (9, "shipped", 9),
        (7, "charged", 9),
        (5, "shipped", 8),
        (5, "charged", 8),
        (0, "charged", 7),
    ];
    assert_eq!(paid(&events), "holds");
    assert_eq!(
        paid(&events[2..]),
        "unknown",
        "one out-of-order timestamp must not make the log count as newest-first"
    );
    events.swap(2, 3);
    assert_eq!(
        paid(&events),
        "unknown",
        "the order of equal timestamps must be ambiguous in a newest-first log"
    );
    events[2].0 = 6;
    assert_eq!(paid(&events), "violated");
}

/// Serializes rows of key-value pairs as logfmt, JSON, EDN and CSV. All rows have the same keys.
fn in_each_syntax(rows: &[Vec<(&str, String)>]) -> [String; 4] {
    let write = |pair: fn(&str, &str) -> String, separator: &str, [open, close]: [&str; 2]| {
        let line = |row: &Vec<(&str, String)>| {
            let pairs: Vec<_> = row.iter().map(|(key, value)| pair(key, value)).collect();
            format!("{open}{}{close}\n", pairs.join(separator))
        };
        rows.iter().map(line).collect::<String>()
    };
    let header: Vec<_> = rows[0].iter().map(|(key, _)| *key).collect();
    [
        write(|key, value| format!("{key}={value:?}"), " ", ["", ""]),
        write(|key, value| format!("{key:?}:{value:?}"), ",", ["{", "}"]),
        write(|key, value| format!(":{key} {value:?}"), " ", ["{", "}"]),
        header.join(",") + "\n" + &write(|_, value| value.to_owned(), ",", ["", ""]),
    ]
}

#[test]
#[ignore = "slow"]
fn a_repeated_key_never_hides_a_violation() {
    let home = folder_with_rules("log_repeats");
    let (once, paid) = (0, 2);
    let twice = [(1, "charged", 7), (2, "charged", 7)];
    let early = [(1, "shipped", 7), (2, "charged", 7)];
    let (late, soon) = (timestamp(9), timestamp(8));
    for (events, key, values, is_first, rule, verdict) in [
        (twice, "msg", ["retry accepted", "retry accepted"], false, once, "violated"),
        (twice, "msg", ["charged", "retry accepted"], true, once, "unknown"),
        (early, "time", ["900ms", "200ms"], false, paid, "violated"),
        (early, "time", ["900ms", "200ms"], true, paid, "violated"),
        (early, "time", ["late", "soon"], true, paid, "violated"),
        (early, "time", [&late, &soon], false, paid, "unknown"),
        (early, "time", [&late, &soon], true, paid, "unknown"),
        (twice, "order_id", ["7", "8"], false, once, "unknown"),
        (twice, "order_id", ["7", "8"], true, once, "unknown"),
        (twice, "order_id", ["8", "8"], false, once, "violated"),
        ([twice[0], (2, "charged", 9)], "order_id", ["5", "6"], false, once, "holds"),
    ] {
        let row = |((at, name, order), value): (Event, &str)| {
            let mut row = vec![
                ("time", timestamp(at)),
                ("msg", name.to_owned()),
                ("order_id", order.to_string()),
            ];
            row.insert(if is_first { 0 } else { row.len() }, (key, value.to_owned()));
            row
        };
        let rows: Vec<_> = events.into_iter().zip(values).map(row).collect();
        for log in in_each_syntax(&rows) {
            let (results, _) = judge(&home, &log, &[]);
            assert_eq!(results[rule]["verdict"], verdict, "{log}\n{results:?}");
            assert_contains(&results[rule]["warnings"].to_string(), &[&format!("`{key}` twice")]);
        }
    }
}

#[test]
fn a_field_cannot_replace_what_zap_or_otlp_defines() {
    let home = folder_with_rules("log_own_fields");
    let twice = [(1, "charged", 7), (2, "charged", 7)];
    let console = format_log(&twice, zap).replace("\"timestamp\"", "\"msg\": \"shipped\", \"ts\"");
    let batch = otlp(&twice).to_string();
    let with_body = batch.replace("\"key\":\"note\"", "\"key\":\"body\"");
    for log in [console, with_body] {
        assert_eq!(judge(&home, &log, &[]).0[0]["verdict"], "violated", "{log}");
    }
    let pair = r#"{"key":"order_id","value":{"intValue":"8"}},"#;
    let repeated = batch.replacen(
        "\"attributes\":[{\"key\":\"order_id\"",
        &format!("\"attributes\":[{pair}{{\"key\":\"order_id\""),
        1,
    );
    assert_eq!(judge(&home, &repeated, &[]).0[0]["verdict"], "unknown", "{repeated}");
}

#[test]
fn a_history_that_gives_a_field_two_values_is_rejected() {
    let home = folder_with_rules("history_repeats");
    let write = r#"{"process":0,"f":"write","value":1,"start":1,"end":2}"#;
    for (read, options, code) in [
        (r#""value":1,"value":2"#, "", 2),
        (r#""value":1,"process":2"#, "", 2),
        (r#""value":{"a":1,"a":2}"#, "", 2),
        (r#""value":1,"row":{"id":1,"id":2}"#, " --field key=row.id", 2),
        (r#""value":1,"value":1,"note":1,"note":2"#, "", 0),
    ] {
        let read = format!(r#"{{"process":1,"f":"read",{read},"start":3,"end":4}}"#);
        fs::write(home.join("h.jsonl"), format!("{write}\n{read}\n")).unwrap();
        let output = call(&home, code, &format!("judge h.jsonl{options}"));
        assert_eq!(output.contains("occurs twice"), code == 2, "{output}");
    }
}

#[test]
fn logfmt_has_flags_and_quoted_keys_and_a_flag_may_be_the_rest_of_a_value() {
    let home = folder_with_rules("log_flags");
    let rules = r#"Rules({
        "once": AtMostOnce(event: (name: "charged", where: {"retry": Is(true)}), per: "user id"),
        "reason": Never(event: (name: "charged", where: {"note": Is("card declined")}), trust_names: true),
    })"#;
    fs::write(home.join("rules.ron"), rules).unwrap();
    let line = |at: u64, rest: &str| format!("{rest} \"user id\"=7 ts={}\n", timestamp(at));
    let first = line(1, "retry event=charged note=plain");
    for (second, verdicts) in [
        (r"note=C:\dir retry event=charged", "violated holds"),
        ("event=shipped after=charged retry", "holds holds"),
        ("event=card charged retry", "unknown unknown"),
        ("INFO charged retry", "unknown unknown"),
        ("event=charged note=card declined", "unknown unknown"),
    ] {
        assert_eq!(judge(&home, &(first.clone() + &line(2, second)), &[]).1, verdicts, "{second}");
    }
}
