//! history.jsonl: what parses, what is rejected and on which line, and what `judge` reports.
//!
//! ```text
//!   text ──read──▶ calls, or every error with its line
//!   file ──splitbrain judge──▶ exit code · screen · JSON · picture
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use serde_json::Value as Json;
use splitbrain::checkers::history::{
    HistoryVerdict, Model, ModelConfig, linearizable,
    parse::events::{CasFail, read},
};
use std::{fs, path::PathBuf, process::Command};

/// Formats `(process, type, f, value)` tuples as a JSON Lines history, adding indices and times.
fn lines(events: &[(u32, &str, &str, &str)]) -> String {
    let line = |(index, (process, kind, f, value)): (usize, &(u32, &str, &str, &str))| {
        format!(
            "{{\"index\":{index},\"time\":{},\"process\":{process},\"type\":\"{kind}\",\
             \"f\":\"{f}\",\"key\":\"x\",\"value\":{value}}}\n",
            10 * index
        )
    };
    events.iter().enumerate().map(line).collect()
}

/// Parses the events as a history, and returns each call formatted as text.
#[track_caller]
fn formatted_actions(model: Model, events: &[(u32, &str, &str, &str)]) -> Vec<String> {
    let history = read(&lines(events), model, CasFail::Mismatch).unwrap();
    history.calls.iter().map(|call| history.format_action(call.action)).collect()
}

#[test]
fn every_operation_of_every_model_parses() {
    let pair = |f, asked, answered| [(0, "invoke", f, asked), (0, "ok", f, answered)];
    let cases = [
        (Model::Register, pair("read", "null", "7"), "read -> 7"),
        (Model::Register, pair("read", "null", "\"a\""), "read -> \"a\""),
        (Model::Register, pair("write", "true", "true"), "write true"),
        (Model::Register, pair("write", "7", "null"), "write 7"),
        (Model::CasRegister, pair("cas", "[1,2]", "[1,2]"), "cas 1 -> 2"),
        (Model::KvAppend, pair("append", "1", "1"), "append 1"),
        (Model::KvAppend, pair("read", "null", "[1,2]"), "read -> [1,2]"),
        (Model::KvAppend, pair("read", "null", "\"ab\""), "read -> [\"a\",\"b\"]"),
        (Model::KvAppend, pair("write", "[1]", "null"), "write [1]"),
        (Model::Set, pair("add", "1", "1"), "add 1"),
        (Model::Set, pair("remove", "1", "null"), "remove 1"),
        (Model::Set, pair("contains", "1", "true"), "contains 1 -> true"),
        (Model::Set, pair("read", "null", "[2,1]"), "read -> [2,1]"),
        (Model::Queue, pair("enqueue", "1", "1"), "enqueue 1"),
        (Model::Queue, pair("dequeue", "null", "1"), "dequeue -> 1"),
        (Model::Queue, pair("dequeue", "null", "null"), "dequeue -> null"),
        (Model::Stack, pair("push", "1", "1"), "push 1"),
        (Model::Stack, pair("pop", "null", "1"), "pop -> 1"),
        (Model::Mutex, pair("acquire", "null", "null"), "acquire"),
        (Model::Mutex, pair("release", "null", "null"), "release"),
    ];
    for (model, events, expected) in cases {
        assert_eq!(formatted_actions(model, &events), [expected]);
    }
}

#[test]
fn failed_calls_are_dropped_and_indeterminate_calls_stay_open() {
    let events = [
        (0, "invoke", "write", "1"),
        (1, "invoke", "write", "2"),
        (2, "invoke", "write", "3"),
        (3, "invoke", "cas", "[1,2]"),
        (0, "fail", "write", "1"),
        (1, "info", "write", "2"),
        (3, "fail", "cas", "[1,2]"),
        (0, "invoke", "write", "4"),
    ];
    assert_eq!(
        formatted_actions(Model::CasRegister, &events),
        ["write 2", "write 3", "cas 1: mismatch", "write 4"]
    );
    let history = read(&lines(&events), Model::CasRegister, CasFail::Unknown).unwrap();
    assert_eq!(history.calls.len(), 3);
    assert!(history.calls.iter().all(|call| call.ended.is_none()));
}

#[test]
fn a_parser_option_sets_the_meaning_of_a_failed_cas() {
    let events = [
        (0, "invoke", "write", "1"),
        (0, "ok", "write", "1"),
        (1, "invoke", "cas", "[1,2]"),
        (1, "fail", "cas", "[1,2]"),
    ];
    for (cas_fail, is_legal) in [(CasFail::Unknown, true), (CasFail::Mismatch, false)] {
        let history = read(&lines(&events), Model::CasRegister, cas_fail).unwrap();
        let verdict = linearizable(&history, &ModelConfig::of(Model::CasRegister)).ruling;
        assert_eq!(!matches!(verdict, HistoryVerdict::Violated(_)), is_legal, "{verdict:?}");
    }
}

/// Asserts that parsing fails with exactly these errors, each given as its line and a substring.
#[track_caller]
fn assert_rejected(model: Model, text: &str, expected: &[(usize, &str)]) {
    let errors = read(text, model, CasFail::Unknown).unwrap_err();
    let output: Vec<_> = errors.iter().map(|m| (m.line, m.message.as_str())).collect();
    assert_eq!(output.len(), expected.len(), "{output:#?}");
    for ((line, message), (expected_line, part)) in output.iter().zip(expected) {
        assert!(
            line == expected_line && message.contains(part),
            "line {line}: expected `{part}` in `{message}`"
        );
    }
}

#[test]
fn all_errors_are_reported_at_once_with_their_lines() {
    let text = r#"
{"index":0,"time":0,"process":0,"type":"invoke","f":"write","key":"x","value":1}
{"index":0,"time":1,"process":1,"type":"invoke","f":"read","key":"x","value":null}
{"index":2,"time":2,"process":2,"type":"ok","f":"read","key":"x","value":1}
{"index":3,"time":3,"process":0,"type":"invoke","f":"read","key":"x","value":null}
{"index":4,"time":4,"process":3,"type":"invoke","f":"wriet","key":"x","value":1}
{"index":5,"time":5,"process":4,"type":"bgein","f":"write","key":"x","value":1}
{"index":6,"time":6,"process":1,"type":"ok","f":"read","key":"y","value":[1]}
{not json}
{"time":9,"process":5,"type":"invoke","f":"write","key":"x","value":1}
"#;
    assert_rejected(
        Model::Register,
        text,
        &[
            (4, "process 2 has no pending call for this completion"),
            (5, "process 0 has a call open since line 2"),
            (6, "did you mean `write`?"),
            (7, "`type` is \"bgein\""),
            (8, "`key` differs from that in line 3"),
            (9, "this cannot be read: `not` is not a value"),
        ],
    );
}

#[test]
fn values_of_the_wrong_type_are_rejected() {
    for (model, f, asked, answered, part) in [
        (Model::CasRegister, "cas", "1", "null", "[expected, new]"),
        (Model::Register, "write", "1", "2", "`value` is 2, but its invocation in line 1 has 1"),
        (Model::KvAppend, "read", "null", "7", "read needs a list"),
        (Model::KvAppend, "append", "null", "null", "append needs a non-null `value`"),
        (Model::Set, "contains", "1", "1", "true or false"),
        (Model::Queue, "enqueue", "null", "null", "enqueue needs a non-null `value`"),
    ] {
        let text = lines(&[(0, "invoke", f, asked), (0, "ok", f, answered)]);
        let errors = read(&text, model, CasFail::Unknown).unwrap_err();
        assert!(errors[0].message.contains(part), "{errors:?}");
    }
    let text = r#"{"index":0,"time":0,"process":-1,"type":"invoke","f":"read"}"#;
    assert_rejected(Model::Register, text, &[(1, "`process` must be a nonnegative integer")]);
}

#[test]
fn an_invalid_invocation_line_causes_no_second_error_for_its_completion() {
    let text =
        lines(&[(0, "invoke", "raed", "null"), (0, "ok", "read", "1"), (1, "ok", "read", "1")]);
    assert_rejected(
        Model::Register,
        &text,
        &[(1, "did you mean `read`?"), (3, "process 1 has no pending call")],
    );
}

#[test]
fn timestamps_must_be_on_all_lines_or_none_and_nemesis_lines_are_skipped() {
    let untimed = r#"{"index":0,"process":0,"type":"invoke","f":"write","value":1}
{"index":1,"process":"nemesis","type":"info","f":"start","value":"partition"}
{"index":2,"process":0,"type":"ok","f":"write","value":1}
{"index":5,"process":0,"type":"invoke","f":"read"}"#;
    assert_eq!(read(untimed, Model::Register, CasFail::Unknown).unwrap().calls.len(), 2);
    let mixed = untimed.replace("{\"index\":5,", "{\"index\":5,\"time\":3,");
    assert_rejected(Model::Register, &mixed, &[(4, "earlier lines have no `time`")]);
}

#[test]
fn the_index_field_determines_event_order() {
    let text = r#"{"index":5,"time":7,"process":0,"type":"invoke","f":"write","key":"x","value":1}
{"index":6,"time":7,"process":1,"type":"invoke","f":"write","key":"x","value":2}
"#;
    assert_eq!(read(text, Model::Register, CasFail::Unknown).unwrap().calls.len(), 2);
    let text = text.replace("\"index\":6", "\"index\":4");
    assert_eq!(read(&text, Model::Register, CasFail::Unknown).unwrap().calls[0].process, 1);
}

#[test]
fn a_misspelt_field_is_reported_once() {
    let text = r#"{"index":0,"process":0,"type":"invoke","f":"read","kye":"x"}
{"index":1,"process":0,"type":"ok","f":"read","key":"x","value":1}"#;
    assert_rejected(Model::Register, text, &[(1, "did you mean `key`?")]);
}

#[test]
fn kv_append_values_parse_as_strings_if_any_full_value_is_a_string() {
    let elements = [(0, "invoke", "append", "\"a\""), (0, "ok", "append", "\"a\"")];
    let read_list = [(0, "invoke", "read", "null"), (0, "ok", "read", "[\"a\"]")];
    let output = formatted_actions(Model::KvAppend, &[elements, read_list].concat());
    assert_eq!(output, ["append \"a\"", "read -> [\"a\"]"]);
    let unanswered = [(0, "invoke", "write", "\"ab\"")];
    assert_eq!(formatted_actions(Model::KvAppend, &unanswered), ["write [\"ab\"]"]);
}

#[test]
fn kv_append_values_must_be_all_strings_or_all_lists() {
    let text = [(0, "invoke", "append", "\"bc\""), (0, "ok", "append", "\"bc\"")];
    let read = |seen| [(1, "invoke", "read", "null"), (1, "ok", "read", seen)];
    let output = formatted_actions(Model::KvAppend, &[text, read("\"abc\"")].concat());
    assert_eq!(output, ["append [\"b\",\"c\"]", "read -> [\"a\",\"b\",\"c\"]"]);
    let number = [(0, "invoke", "append", "5"), (0, "ok", "append", "5")];
    let output = formatted_actions(Model::KvAppend, &[number, read("[5]")].concat());
    assert_eq!(output, ["append 5", "read -> [5]"]);
    assert_eq!(formatted_actions(Model::KvAppend, &read("[]")), ["read -> []"]);
    let mixed = [&text[..], &read("\"bc\""), &number, &read("[\"b\"]")].concat();
    let expected = [
        (5, "append needs a string, as in the other calls, not 5"),
        (8, "read needs a string, as in the other calls, not"),
    ];
    assert_rejected(Model::KvAppend, &lines(&mixed), &expected);
    assert_rejected(
        Model::KvAppend,
        &lines(&read("7")),
        &[(2, "read needs a list as its `value`, not 7")],
    );
}

#[test]
fn integers_near_i64_min_parse_exactly() {
    for number in ["-9223372036854775808", "-9223372032559808513", "-9223372032559808512"] {
        let events = [(0, "invoke", "write", number), (0, "ok", "write", number)];
        assert_eq!(formatted_actions(Model::Register, &events), [format!("write {number}")]);
    }
}

// The command.

pub(super) struct CommandOutput {
    pub(super) code: Option<i32>,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

/// Writes a temporary file, and returns its path.
pub(super) fn file(name: &str, text: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("histories");
    let path = folder.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, text).unwrap();
    path
}

/// Runs `splitbrain judge` on the file or folder at `path`, and captures its exit code and output.
pub(super) fn judge(path: &PathBuf, arguments: &[&str]) -> CommandOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.arg("judge").arg(path).args(arguments).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    CommandOutput {
        code: output.status.code(),
        stdout: text(output.stdout),
        stderr: text(output.stderr),
    }
}

fn stale_read_history() -> String {
    lines(&[
        (0, "invoke", "write", "1"),
        (0, "ok", "write", "1"),
        (0, "invoke", "write", "2"),
        (0, "ok", "write", "2"),
        (1, "invoke", "read", "null"),
        (1, "ok", "read", "1"),
    ])
}

#[test]
fn a_linearizability_violation_lists_its_calls_and_the_legal_results() {
    let path = file("stale.jsonl", &stale_read_history());
    let svg = path.with_extension("svg");
    let output = judge(&path, &["--model", "register", "--svg", svg.to_str().unwrap()]);
    assert_eq!(output.code, Some(1), "{}", output.stderr);
    for part in [
        "linearizable  VIOLATED",
        "process 1 read 1 from key \"x\" at 50ns, after process 0 had written 2 at 30ns",
        "├─ write 2",
        "legal instead: read -> 2",
    ] {
        assert!(output.stdout.contains(part), "{part} is not in\n{}", output.stdout);
    }
    let picture = fs::read_to_string(&svg).unwrap();
    let picture = roxmltree::Document::parse(&picture).unwrap();
    assert!(picture.descendants().any(|node| node.text() == Some("read -> 1")));
    let output = judge(&path, &["--model", "register", "--format", "jsonl"]);
    let object: Json = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(object["verdict"], "violated");
    assert_eq!(object["witness"]["legal"][0], "read -> 2");
    assert_eq!(object["witness"]["calls"].as_array().unwrap().len(), 3);
}

#[test]
fn each_consistency_level_gets_a_separate_verdict() {
    let path = file("levels.jsonl", &stale_read_history());
    let sessions = judge(&path, &["--model", "register", "--level", "sessions"]);
    assert_eq!(sessions.code, Some(0), "{}", sessions.stdout);
    let level = ["--model", "register", "--level", "staleness", "--versions"];
    assert_eq!(judge(&path, &[&level[..], &["2"]].concat()).code, Some(0));
    assert_eq!(judge(&path, &[&level[..], &["1"]].concat()).code, Some(1));
    assert_eq!(judge(&path, &[&level[..], &["2", "--lag", "9ns"]].concat()).code, Some(1));
    let output = judge(&path, &["--model", "queue", "--level", "sessions"]);
    assert_eq!((output.code, output.stdout.as_str()), (Some(2), ""));
}

#[test]
fn a_log_without_timestamps_reports_no_time_based_results() {
    let untimed = "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n\
                   {:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value nil}\n";
    let path = file("untimed.edn", untimed);
    let lag = judge(&path, &["--level", "staleness", "--lag", "1s"]);
    assert_eq!(lag.code, Some(3), "{}", lag.stdout);
    assert!(lag.stdout.contains("the log has no times"), "{}", lag.stdout);
    let output = judge(&path, &[]);
    assert!(output.stdout.contains("read null from the object at #4"), "{}", output.stdout);
    assert!(!output.stdout.contains("4ns"), "{}", output.stdout);
}

#[test]
#[ignore = "slow"]
fn a_missing_set_element_is_reported_with_a_two_call_witness() {
    let add = |value| {
        format!(
            "{{:process 0 :type :invoke :f :add :value {value}}}\n\
             {{:process 0 :type :ok :f :add :value {value}}}\n"
        )
    };
    let seen: Vec<String> = (0..299).map(|value: u32| value.to_string()).collect();
    let read = "{:process 1 :type :invoke :f :read}\n{:process 1 :type :ok :f :read :value [";
    let log = (0..300).map(add).collect::<String>() + read + &seen.join(" ") + "]}";
    let output = judge(&file("lost.edn", &log), &[]);
    let rows = output.stdout.lines().filter(|line| line.starts_with("  process")).count();
    assert_eq!((output.code, rows), (Some(1), 2), "{}", output.stdout);
    assert!(output.stdout.len() < 2_000, "{}", output.stdout);
}

#[test]
fn the_judge_command_uses_the_same_exit_codes_as_the_other_commands() {
    let options = ["--model", "register"];
    let nothing = file("nothing.jsonl", "");
    assert_eq!(
        judge(&nothing, &options).code,
        Some(3),
        "a history that tests no property must be inconclusive"
    );
    let legal =
        file("legal.jsonl", &stale_read_history().replace("\"value\":1}\n{\"index\":6", ""));
    assert_eq!(judge(&legal, &["--model", "mutex"]).code, Some(2));
    let output = judge(&legal, &["--model", "mutex"]);
    assert!(output.stderr.contains(":1: `f` is \"write\""), "{}", output.stderr);
    assert!(output.stderr.contains("acquire, release"), "{}", output.stderr);
    let initial = lines(&[
        (0, "invoke", "read", "null"),
        (0, "ok", "read", "7"),
        (0, "invoke", "write", "1"),
        (1, "invoke", "read", "null"),
        (1, "ok", "read", "7"),
    ]);
    let initial = file("initial.jsonl", &initial);
    assert_eq!(judge(&initial, &options).code, Some(1));
    assert_eq!(judge(&initial, &[&options[..], &["--initial", "7"]].concat()).code, Some(0));
    assert_eq!(judge(&initial, &[&options[..], &["--initial", "[7]"]].concat()).code, Some(1));
    assert_eq!(judge(&PathBuf::from("no_such_file.jsonl"), &options).code, Some(2));
    let locks = lines(&[(0, "invoke", "release", "null"), (0, "ok", "release", "null")]);
    let locks = file("locks.jsonl", &locks);
    assert_eq!(judge(&locks, &["--model", "mutex"]).code, Some(1));
    assert_eq!(judge(&locks, &["--model", "mutex", "--initial", "held"]).code, Some(0));
}

#[test]
fn the_judge_command_exits_with_code_3_when_the_search_limit_is_reached() {
    let values: Vec<String> = (0..12).map(|value| value.to_string()).collect();
    let mut events = vec![(50, "invoke", "write", "[]"), (50, "ok", "write", "[]")];
    for kind in ["invoke", "ok"] {
        for (process, value) in (0..12).zip(&values) {
            events.push((process, kind, "append", value.as_str()));
        }
    }
    events.extend([(50, "invoke", "read", "null"), (50, "ok", "read", "[0,1,2,3,4,5,6,7,8,9,0]")]);
    let path = file("blown.jsonl", &lines(&events));
    let output = judge(&path, &["--model", "kv-append", "--states", "50"]);
    assert_eq!(output.code, Some(3), "{}{}", output.stdout, output.stderr);
    assert!(output.stdout.contains("unknown"), "{}", output.stdout);
}

#[test]
#[ignore = "slow"]
fn a_run_exports_histories_and_traces_in_standard_formats() {
    let out = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("histories").join("exports");
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(env!("CARGO_MANIFEST_DIR"));
    command.args(["run", "scenarios/two_phase_commit/happy_path.ron", "--out"]).arg(&out);
    let output = command.args(["--export", "history,shiviz,perfetto"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let folder = out.join("happy_path").join("1");
    let history = fs::read_to_string(folder.join("history.jsonl")).unwrap();
    let fields = ["index", "time", "process", "type", "f", "key", "value"];
    for line in history.lines() {
        let event: Json = serde_json::from_str(line).unwrap();
        assert!(fields.iter().all(|field| event.get(field).is_some()), "{line}");
    }
    assert!(history.lines().count() > 10);
    let log = fs::read_to_string(folder.join("shiviz.log")).unwrap();
    assert!(log.starts_with("(?<host>"), "{log}");
    let trace: Json =
        serde_json::from_str(&fs::read_to_string(folder.join("perfetto.json")).unwrap()).unwrap();
    assert!(trace["traceEvents"].as_array().unwrap().len() > 10);
}
