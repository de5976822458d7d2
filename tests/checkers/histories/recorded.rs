//! Logs in real-world formats: each gets its verdict, or an error that names the cause.
//!
//! ```text
//!   recorded/*.jsonl · short logs written here ──judge──▶ exit code + a part of the screen
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use super::files::{file, judge};
use std::path::{Path, PathBuf};

/// Asserts that `splitbrain judge` on `path` exits with `code` and prints `substring`.
#[track_caller]
pub(super) fn assert_judged(path: &PathBuf, options: &str, code: i32, substring: &str) {
    let output = judge(path, &options.split_whitespace().collect::<Vec<_>>());
    let printed = output.stdout + &output.stderr;
    let path = path.display();
    assert!(
        output.code == Some(code) && printed.contains(substring),
        "{path} {options}: {printed}"
    );
}

/// Writes each text to a numbered file in the temporary folder `name`, and returns the folder.
pub(super) fn folder(name: &str, texts: &[&str]) -> PathBuf {
    let write = |(index, text): (usize, &&str)| file(&format!("{name}/{index}.log"), text);
    let paths: Vec<PathBuf> = texts.iter().enumerate().map(write).collect();
    paths[0].parent().unwrap().to_owned()
}

#[test]
#[ignore = "slow"]
fn recorded_log_fixtures_get_their_expected_verdicts() {
    let recorded = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/checkers/histories/recorded");
    for (name, options, code, part) in [
        ("logged-at-end.jsonl", "", 0, "ordered by timestamp"),
        ("logged-at-end.jsonl", "--order line", 1, "ordered by line"),
        ("logged-at-end.jsonl", "--order index", 2, "line 1 has no index"),
        ("per-client", "", 0, "checked as one history; --files separate"),
        ("per-client", "--files separate", 1, "2 histories"),
        ("object.jsonl", "", 0, "on 2 objects"),
        ("object.jsonl", "--field key=", 1, "ignored `object`"),
        ("object.jsonl", "--field key=row", 2, "no record has `row`"),
        ("object.jsonl", "--field object=key", 2, "did you mean `key=object`?"),
        ("floattime.jsonl", "--clock-skew 99ms", 1, "with a clock skew of up to 99ms"),
        ("floattime.jsonl", "--clock-skew 100ms", 3, "within the clock skew of 100ms"),
        ("floattime.jsonl", "--level staleness --lag 50ms --clock-skew 60ms", 3, "clock skew"),
        ("procname.jsonl", "", 1, "process 1 is worker-2"),
        ("procname.jsonl", "--format jsonl", 1, r#""1":"worker-2""#),
        ("rmw-unknown-at-invoke.jsonl", "", 0, "serializable  holds"),
        ("okonly.jsonl", "", 2, "only completions"),
        ("readonly.jsonl", "--initial 0", 3, "not exercised"),
    ] {
        assert_judged(&recorded.join(name), options, code, part);
    }
}

#[test]
#[ignore = "slow"]
fn a_format_assumption_that_affects_the_verdict_is_reported() {
    let keyed =
        "client,op,bucket,value,start,end\na,write,x,1,1,2\na,write,y,2,3,4\nb,read,x,1,5,6";
    let stale = keyed.replace("bucket", "node");
    let answered = "client,op,value,got,start,end\na,write,1,,1,2\nb,read,,1,3,4";
    let failed = "client,op,value,result,start,end\na,write,1,fail,1,2\nb,read,1,ok,3,4";
    let ties = "client,op,value,start,end\na,write,1,1,5\nb,read,,2,5\nb,read,,5,6";
    for (text, options, code, part) in [
        (keyed, "", 3, "add --field key=bucket, or --field key="),
        (keyed, "--field key=bucket", 0, "holds"),
        (keyed, "--field key=", 1, "VIOLATED"),
        (&stale, "", 1, "VIOLATED"),
        (&stale, "--clock-skew 1ms", 2, "add --time-unit"),
        (&stale, "--clock-skew 1ms --time-unit s", 1, "VIOLATED"),
        (&format!("{stale}\nb,read"), "", 2, ":5: the row has 2 cells"),
        (&format!("{stale}\nb,read"), "--skip-invalid", 3, "correct line 5"),
        (&format!("{keyed}\nb,read"), "--field key=bucket --skip-invalid", 3, "holds unless"),
        (keyed, "--field key=bucket --skip-invalid", 0, "holds"),
        (&stale.replace("5,6", "6,5"), "", 2, ":4: the call ends 1ns before it starts"),
        (&stale.replace("b,read", "#2,read"), "", 1, "is #2"),
        (&stale.replace(",end", ",t1"), "", 2, "none has an end"),
        (&stale.replace("start,end", "ts,latency"), "", 2, "`type` is missing"),
        (answered, "", 3, "--field result=got"),
        (failed, "", 2, "add --field outcome=result or --field result=result"),
        (failed, "--field outcome=result", 1, "VIOLATED"),
        (
            &failed.replace("fail", "error"),
            "--field outcome=result",
            2,
            "or info if that is unknown",
        ),
        (&failed.replace("result", "error").replace("ok", ""), "", 2, "has `error` and no outcome"),
        (ties, "", 3, "events with equal times"),
    ] {
        assert_judged(&file("guess.csv", text), options, code, part);
    }
}

#[test]
fn clock_skew_does_not_excuse_a_violation_within_one_client() {
    let text = "client,op,value,start_ms,end_ms\na,write,1,1,2\na,read,,3,4\nb,read,1,50,60";
    assert_judged(&file("alone.csv", text), "--clock-skew 10ms", 1, "VIOLATED");
}

/// Formats the invocation and the completion of a call in EDN, each with its extra fields.
fn call(process: u32, f: &str, extra_fields: [&str; 2]) -> String {
    let line =
        |kind, mark| format!("{{:process {process} :type :{kind} :f :{f} :value 1 {mark}}}\n");
    line("invoke", extra_fields[0]) + &line("ok", extra_fields[1])
}

#[test]
fn unrelated_log_lines_are_not_parsed_as_headers_or_events() {
    let other = "started, client, time\n{\"pid\":3,\"method\":\"GET\",\"status\":200}\n";
    let log = file("chatty.log", &(other.to_owned() + &call(0, "read", [""; 2])));
    assert_judged(&log, "", 1, "skipped 2 unrelated lines");
}

#[test]
fn conflicting_indexes_and_timestamps_are_reported() {
    let log = |name, read, write| file(name, &(call(0, "read", read) + &call(1, "write", write)));
    let late = log(
        "late.edn",
        [":index 0 :time 20", ":index 1 :time 30"],
        [":index 2 :time 10", ":index 3 :time 40"],
    );
    assert_judged(&late, "", 1, "the index contradicts the timestamps by up to 20ns, at line 3");
    assert_judged(&late, "--order time", 0, "ordered by timestamp");
    let twice = log(
        "twice.edn",
        [":index 0 :time 20", ":index 1 :time 30"],
        [":index 0 :time 10", ":index 1 :time 40"],
    );
    assert_judged(&twice, "", 0, "line 1 and line 3 both have index 0");
    let back = log("back.edn", [":time 20", ":time 30"], [":time 50", ":time 40"]);
    assert_judged(&back, "", 2, ":4: the time of process 1 decreases here: add --order line");
}

#[test]
fn the_judge_command_suggests_the_files_option_if_it_is_unclear_whether_files_form_one_history() {
    let (early, late) = ([":time \"1s\"", ":time \"2s\""], [":time \"3s\"", ":time \"4s\""]);
    let apart = [":time \"1000s\"", ":time \"1001s\""];
    let pair = |name, first, process, second| {
        folder(name, &[&call(0, "read", second), &call(process, "write", first)])
    };
    let untimed = pair("untimed_files", [""; 2], 1, [""; 2]);
    assert_judged(&untimed, "", 2, "but no times: add --files one");
    assert_judged(&untimed, "--files one", 3, "order of calls in different files");
    assert_judged(&pair("distant_files", early, 1, apart), "", 2, "998s apart: add --files one");
    let indexed = pair("indexed_files", [":index 0", ":index 1"], 1, [":index 2", ":index 3"]);
    assert_judged(&indexed, "", 0, "ordered by index");
    let same = pair("same_process_files", early, 0, late);
    assert_judged(&same, "", 1, "--files per-client makes them one history");
    assert_judged(&same, "--files per-client", 0, "holds");
    let damaged =
        folder("damaged_files", &[&call(0, "read", late), &(call(1, "write", early) + "{:f")]);
    assert_judged(&damaged, "", 2, "1.log:3: this cannot be read");
}

#[test]
fn an_unlogged_write_that_a_read_may_have_seen_is_no_violation() {
    let text = r#"{"process":0,"type":"invoke","value":[["r","x",null],["w","x",null]]}
{"process":0,"type":"info"}
{"process":1,"type":"invoke","value":[["r","x",null]]}
{"process":1,"type":"ok","value":[["r","x",1]]}"#;
    assert_judged(&file("open.jsonl", text), "", 2, ":1: this transaction may have committed");
    let logged = text.replace(r#""info""#, r#""info","value":[["w","x",1]]"#);
    assert_judged(&file("open.jsonl", &logged), "", 0, "holds");
    assert_judged(&file("open.jsonl", &logged.replace("info", "fail")), "", 1, "G1a");
}
