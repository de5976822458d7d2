//! The formats of users' histories: equivalent histories get the same verdict in each.
//!
//! ```text
//!   JSON lines · a JSON array · EDN · an EDN vector · Jepsen's console · [key value]  ──▶ one verdict
//! ```

use super::files::{file, judge};
use splitbrain::checkers::history::{
    HistoryVerdict, Model, ModelConfig, linearizable,
    parse::events::{CasFail, read},
};

/// Parses a history, and returns each call formatted as text.
#[track_caller]
fn formatted_actions(model: Model, text: &str) -> Vec<String> {
    let history = read(text, model, CasFail::Unknown).expect("the history is valid");
    history.calls.iter().map(|call| history.format_action(call.action)).collect()
}

fn is_legal(model: Model, text: &str) -> bool {
    let history = read(text, model, CasFail::Unknown).expect("the history is valid");
    !matches!(linearizable(&history, &ModelConfig::of(model)).ruling, HistoryVerdict::Violated(_))
}

const EDN: &str = "{:process 0, :type :invoke, :f :write, :value 1}
{:process 0, :type :ok, :f :write, :value 1}
{:process :nemesis, :type :info, :f :kill, :value nil}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 1, :type :ok, :f :read, :value 1}";

#[test]
fn every_format_of_a_history_parses_to_the_same_calls() {
    let forms = [
        EDN.to_owned(),
        format!("[{EDN}]"),
        format!("; a comment\n({})", EDN.replace(", ", "\n   ")),
        EDN.replace('{', "#jepsen.history.Op{"),
        "[{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":1},{\"process\":0,\"type\":\"ok\",\
          \"f\":\"write\",\"value\":1.0},\n{\"process\":1,\"type\":\"invoke\",\"f\":\"read\",\"value\":null},\
          {\"process\":1,\"type\":\"ok\",\"f\":\"read\",\"value\":1}]"
            .to_owned(),
        "Test begins\nINFO  jepsen.util - 0\t:invoke\t:write\t1\nINFO  jepsen.util - 0\t:ok\t:write\t1\n\
         INFO  jepsen.util - 1\t:invoke\t:read\tnil\nINFO  jepsen.util - 1\t:ok\t:read\t1\n"
            .to_owned(),
        "{:process 0, :type :invoke, :f :write, :value [x 1]}
         {:process 0, :type :ok, :f :write, :value [x 1]}
         {:process 1, :type :invoke, :f :read, :value [x nil]}
         {:process 1, :type :ok, :f :read, :value [x 1]}"
            .to_owned(),
    ];
    for form in forms {
        assert_eq!(formatted_actions(Model::Register, &form), ["write 1", "read -> 1"], "{form}");
    }
}

fn write_then_read(written: &str, seen: &str) -> String {
    format!(
        "{{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":{written}}}
         {{\"process\":0,\"type\":\"ok\",\"f\":\"write\",\"value\":{written}}}
         {{\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"value\":null}}
         {{\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"value\":{seen}}}"
    )
}

#[test]
fn numbers_are_compared_exactly_by_value_and_differ_from_strings() {
    for (written, seen, legal) in [
        ("18446744073709551617", "18446744073709551617", true),
        ("18446744073709551617", "18446744073709551618", false),
        ("1", "1.0", true),
        ("1", "\"1\"", false),
    ] {
        assert_eq!(
            is_legal(Model::Register, &write_then_read(written, seen)),
            legal,
            "{written} {seen}"
        );
    }
}

#[test]
fn timestamps_determine_order_and_calls_with_equal_endpoints_are_concurrent() {
    let text = "{:time 20 :process 0 :type :invoke :f :write :value 1}
                {:time 30 :process 0 :type :ok :f :write :value 1}
                {:time 31 :process 1 :type :invoke :f :read}
                {:time 40 :process 1 :type :ok :f :read :value nil}";
    assert!(!is_legal(Model::Register, text), "the write completed before the read");
    for start in ["29", "30"] {
        assert!(is_legal(Model::Register, &text.replace("31", start)), "{start}");
    }
}

#[test]
fn a_set_read_with_a_duplicate_element_is_illegal() {
    let text =
        "{:process 0 :type :invoke :f :add :value 1}\n{:process 0 :type :ok :f :add :value 1}
                {:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value [1 1]}";
    assert!(!is_legal(Model::Set, text));
    assert!(is_legal(Model::Set, &text.replace("[1 1]", "#{1}")));
}

#[test]
fn a_string_read_is_parsed_as_the_sequence_of_values_appended_to_it() {
    let text = |second: &str, seen: &str| {
        format!(
            "{{:process 0 :type :invoke :f :append :value \"ab\"}}\n{{:process 0 :type :ok :f :append}}
             {{:process 0 :type :invoke :f :append :value \"{second}\"}}\n{{:process 0 :type :ok :f :append}}
             {{:process 0 :type :invoke :f :get}}\n{{:process 0 :type :ok :f :get :value \"{seen}\"}}"
        )
    };
    assert_eq!(formatted_actions(Model::KvAppend, &text("c", "abc"))[2], "read -> [\"ab\",\"c\"]");
    assert_eq!(
        formatted_actions(Model::KvAppend, &text("a", "aba"))[2],
        "read -> [\"a\",\"b\",\"a\"]"
    );
    assert!(
        is_legal(Model::KvAppend, &text("c", "abc"))
            && is_legal(Model::KvAppend, &text("a", "aba"))
    );
    assert!(!is_legal(Model::KvAppend, &text("c", "cab")));
}

#[test]
fn a_mutex_violation_after_1000_rounds_has_a_two_call_witness() {
    let mut text = String::new();
    let mut call = |process: u32, f: &str| {
        for kind in ["invoke", "ok"] {
            text += &format!("{{:process {process} :type :{kind} :f :{f}}}\n");
        }
    };
    for _ in 0..1_000 {
        call(0, "acquire");
        call(0, "release");
    }
    call(1, "acquire");
    call(2, "acquire");
    let history = read(&text, Model::Mutex, CasFail::Unknown).expect("the history is valid");
    let HistoryVerdict::Violated(witness) =
        linearizable(&history, &ModelConfig::of(Model::Mutex)).ruling
    else {
        panic!("expected a violation: two processes hold the lock")
    };
    let processes: Vec<u32> = witness.calls.iter().map(|call| call.process).collect();
    assert_eq!((processes, witness.context.len()), (vec![1, 2], 0));
}

#[test]
fn the_judge_command_accepts_a_folder_and_reports_a_bank_without_reads_as_not_exercised() {
    let run = file("store/run/history.edn", EDN);
    file("store/run/results.edn", "{:valid? true}");
    let store = run
        .parent()
        .and_then(std::path::Path::parent)
        .expect("the path has a grandparent")
        .to_owned();
    let output = judge(&store, &[]);
    assert_eq!(output.code, Some(0), "{}{}", output.stdout, output.stderr);
    let bank = file("bank.edn", "{:process 0 :type :invoke :f :transfer :value {:from 0 :to 1}}");
    let output = judge(&bank, &[]);
    assert_eq!(output.code, Some(3));
    assert!(output.stdout.contains("bank.total"), "{}", output.stdout);
}

#[test]
fn the_judge_command_applies_the_atomic_commit_check_to_a_node_log() {
    let line =
        |node: &str, fact: &str| format!("{{\"time\":1,\"node\":\"{node}\",\"states\":{fact}}}\n");
    let votes = line("a", "{\"Voted\":[7,\"Yes\"]}") + &line("b", "{\"Voted\":[7,\"Yes\"]}");
    let decided = |word| {
        line("a", "{\"Decided\":[7,\"Commit\"]}")
            + &line("b", &format!("{{\"Decided\":[7,\"{word}\"]}}"))
    };
    for (word, code) in [("Commit", 0), ("Abort", 1)] {
        let log = file(&format!("decided_{word}.jsonl"), &(votes.clone() + &decided(word)));
        let output = judge(&log, &["--check", "AtomicCommit"]);
        assert_eq!(output.code, Some(code), "{}{}", output.stdout, output.stderr);
    }
    let log = file("no_facts.jsonl", "{\"node\":\"a\"}");
    assert!(judge(&log, &["--check", "AtomicCommit"]).stderr.contains(":1: a line needs one of"));
}

#[test]
fn unrelated_text_pasted_around_a_history_is_reported() {
    let curly = "{“process”:0,“type”:“invoke”,“f”:“read”}";
    for (first, code, output) in [
        ("```edn", 0, "skipped 1 unrelated line; the first is line 1"),
        ("// run 7", 0, "skipped 1 unrelated line; the first is line 1"),
        (curly, 2, ":1: this record cannot be read and has curly quotes"),
    ] {
        let judged = judge(&file("pasted.edn", &format!("{first}\n{EDN}")), &[]);
        assert_eq!(judged.code, Some(code));
        assert!(judged.stderr.contains(output), "{}", judged.stderr);
    }
}
