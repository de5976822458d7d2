//! Logs that can be read in two ways: each gets the right verdict, or names the deciding option.
//!
//! ```text
//!   the fields of each call ──▶ records with times ──judge──▶ exit code + expected output
//! ```

use super::{
    files::file,
    recorded::{assert_judged, folder},
};

/// Formats one EDN record per `;`-separated entry of `fields`. The calls start at time `first`,
/// `step` apart, and last one time unit.
fn sequential_calls(fields: &str, first: u64, step: usize) -> String {
    let record =
        |(fields, start): (&str, u64)| format!("{{{fields} :start {start} :end {}}}\n", start + 1);
    fields.split(';').zip((first..).step_by(step)).map(record).collect()
}

const NOON: u64 = 1_772_362_800;

/// One-line calls separated by `;`, the options, the exit code and a substring of the output.
#[rustfmt::skip]
const WHOLE_CALLS: &[(&str, &str, i32, &str)] = &[
    (ABORTED, "", 3, "add --field outcome=state, or --field outcome="),
    (ABORTED, "--field outcome=state", 1, "G1a"),
    (ABORTED, "--field outcome=", 0, "holds"),
    (":client 0 :op :put :bucket :x :value 1; :client 1 :op :get :bucket :y :result 1", "", 3, "--field key=bucket"),
    (REQUESTS, "", 0, "holds"),
    (REQUESTS, "--format jsonl", 0, r#""ignored_fields":["request_id"]"#),
    (":client 0 :op :put :data 1; :client 1 :op :get :data 2", "", 2, "--field value=data"),
    (":client 0 :op :put :value nil; :client 1 :op :get :result nil", "", 0, "holds"),
    (":client 0 :op :add :amount 1; :client 0 :op :get :result 1", "", 2, "--field value=amount"),
    (":client 0 :op :put :path :x :value 1; :client 0 :op :put :path :y :value 2; :client 1 :op :get :path :x :got 1", "", 3, "--field key=path --field result=got"),
    (":client 0 :op :txn :ops [[:w :x 1]] :result false; :client 1 :op :txn :ops [[:r :x 1]]", "", 2, "txn returned false"),
    (":client 0 :op :cas :value [nil 6] :result 0 :status :ok", "", 2, "cas returned 0"),
    (":client 0 :op :acquire :result false :status :ok", "", 2, "acquire returned false"),
    (":client 0 :op :add :value 1 :result false; :client 1 :op :read :result 0", "", 2, "add returned false"),
    (":client 0 :op :add :value 2 :result 2; :client 1 :op :read :result 2", "", 0, "holds"),
    (":client 0 :op :put :value 1; :client 1 :op :get :level :ERROR", "", 2, "`level: ERROR`"),
    (":client 0 :op :put :value 1; :client 1 :op :get :level :ERROR", "--field error=", 1, "VIOLATED"),
    (":client 0 :op :get :status :done :error :timeout", "", 2, "has `error` and no outcome"),
    (":client 0 :op :get :error_message :late", "", 2, "`error_message`"),
    (":client 0 :op :put :value 1 :timed_out false; :client 1 :op :get :timed_out true", "", 2, ":2: the call has"),
    (":client 0 :op :put :value 1 :status :ok; :client 1 :op :get", "", 2, ":2: the call has no outcome"),
    (":client 0 :op :put :value 1 :status :timeout; :client 1 :op :get :result 1", "", 0, "holds"),
    (PAIRS, "", 0, "read as [key, value]"),
    (PAIRS, "--field key=", 1, "VIOLATED"),
    (THREADS, "--level causal", 3, "add --field process=pid, or --field process=thread"),
    (THREADS, "--level causal --field process=thread", 1, "VIOLATED"),
    (":client 0 :op :get :status :ok; :client 0 :op :get :result 9 :status 200", "--skip-invalid", 2, "`status` is 200"),
    (":client 0 :op :transfer; :client 0 :op :read :result {:a 9 :b 1}; :client 0 :op :read :result [[:a 9] [:b 2]]", "", 1, "one of 11"),
];

const ABORTED: &str = ":client 0 :op :txn :ops [[:w :x 1]] :state :aborted; :client 1 :op :txn :ops [[:r :x 1]] :state :committed";
const REQUESTS: &str =
    ":client 0 :op :put :value 1 :request_id 7; :client 1 :op :get :result 1 :request_id 8";
const PAIRS: &str = ":client 0 :op :put :value [:x 1]; :client 0 :op :put :value [:y 2]; :client 1 :op :get :value [:x 1]";
const THREADS: &str = ":pid 10 :thread :main :op :txn :ops [[:w :x 1]]; :pid 11 :thread :main :op :txn :ops [[:r :x nil]]";

#[test]
#[ignore = "slow"]
fn the_judge_command_checks_an_ambiguous_history_correctly_or_names_the_option_that_resolves_it() {
    for (fields, options, code, part) in WHOLE_CALLS {
        assert_judged(
            &file("whole_guess.edn", &sequential_calls(fields, NOON, 2)),
            options,
            *code,
            part,
        );
    }
}

#[test]
fn the_counter_check_keeps_program_order_at_equal_timestamps() {
    for (fields, code, part) in [
        (":client 0 :op :add :value 1; :client 0 :op :read :result 0", 1, "range of 1 to 1"),
        (":client 0 :op :add :value 1; :client 1 :op :read :result 0", 0, "holds"),
        (":client 0 :op :read :result 1; :client 0 :op :add :value 1", 1, "range of 0 to 0"),
        (
            ":client 1 :op :add :value 1 :status :info; :client 0 :op :read :result 1; :client 0 :op :read :result 0",
            1,
            "after T1 had read 1",
        ),
    ] {
        assert_judged(
            &file("counter_ties.edn", &sequential_calls(fields, NOON, 1)),
            "",
            code,
            part,
        );
    }
}

/// Formats two sequential calls by different processes in EDN. `fields` has the extra fields of
/// each invocation and completion.
fn two_calls(functions: [&str; 2], fields: [&str; 4]) -> String {
    let record = |(index, fields): (usize, &str)| {
        let (process, kind) = (index / 2, ["invoke", "ok"][index % 2]);
        format!("{{:process {process} :type :{kind} :f :{} {fields}}}\n", functions[process])
    };
    fields.into_iter().enumerate().map(record).collect()
}

#[test]
fn a_call_result_is_read_from_the_result_field_and_not_from_a_repeated_argument() {
    for (functions, fields, code) in [
        (["generate"; 2], [":value 1", ":value 1 :result 7", ":value 2", ":value 2 :result 7"], 1),
        (["generate"; 2], [":arg :a", ":arg :a :result 1", ":arg :a", ":arg :a :result 2"], 0),
        (["write", "read"], [":value 1", ":value 1", ":arg :x", ":arg :x :result 1"], 0),
        (["write", "read"], [":value 1", ":value 1", ":value 1", ":value 1 :result :ok"], 0),
    ] {
        assert_judged(&file("repeated.edn", &two_calls(functions, fields)), "", code, "by line");
    }
}

#[test]
fn the_judge_command_reports_how_it_interpreted_extra_time_and_key_fields() {
    let objects = [":object :a", ":object :a", ":object :b", ":object :b"];
    let times = [":time 5", ":time 6", ":time 1", ":time 2"];
    for (extra, options, code, part) in [
        ([":start 5", ":status 200", "", ""], "", 0, "times are ignored, because line 2 has none"),
        (["", ":ts :x", "", ""], "", 0, "times are ignored: at line 2"),
        (["", ":timestamp 8", "", ":timestamp 9"], "", 0, "line 1 has none"),
        (["", ":timestamp 8", "", ":timestamp 9"], "--field time=timestamp", 2, "no `time`"),
        (objects, "", 1, "`object` was read as the key; --field key= ignores it"),
        (objects, "--field key=", 0, "holds"),
        (times, "", 1, "the timestamps disagree with the order of the lines"),
        (times, "--order line", 0, "holds"),
    ] {
        let fields = extra.map(|extra| format!(":value 1 {extra}"));
        let text = two_calls(["write", "read"], fields.each_ref().map(String::as_str));
        assert_judged(&file("released.edn", &text), options, code, part);
    }
}

#[test]
fn the_judge_command_asks_for_the_files_option_if_logs_share_thread_ids_and_overlap_in_time() {
    let logs = |name, first| {
        let one =
            sequential_calls(":thread 1 :op :put :value 1; :thread 2 :op :get :result 1", first, 6);
        let two = sequential_calls(
            ":thread 1 :op :put :value 2; :thread 2 :op :get :result 2",
            first + 2,
            2,
        );
        folder(name, &[&one, &two])
    };
    let absolute = logs("wall_clock_files", NOON);
    assert_judged(&absolute, "", 2, "overlap in time");
    assert_judged(&absolute, "--files per-client", 1, "VIOLATED");
    assert_judged(&absolute, "--files separate", 0, "2 histories");
    assert_judged(&logs("relative_files", 0), "", 0, "2 histories");
}

#[test]
fn unusual_csv_rows_are_parsed_skipped_or_rejected_with_a_reason() {
    for (rows, code, part) in [
        ("a,generate,0e123456,1,2\na,generate,0e654321,3,4", 0, "0 duplicates"),
        ("a,put,1,1,2\n  File \"c.py\", line 3, in run\na,get,1,3,4", 0, "1 unrelated line"),
        ("a,txn,\"[['w', 'x', 1]]\",1,2", 2, "a list of steps in JSON"),
    ] {
        let text = format!("client,op,value,start,end\n{rows}");
        assert_judged(&file("odd_rows.csv", &text), "", code, part);
    }
}
