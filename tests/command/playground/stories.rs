//! Stories, followed keys, the length of a clicked fault, shared links, and the view of a `System`.
//!
//! ```text
//!   run ──▶ failure · architecture ══ the terminal      cards at a step ──▶ rows · locks · backlogs
//! ```

use super::{Server, string};
use serde_json::{Value, json};
use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

const HAPPY: &str = "two_phase_commit/happy_path";
const LOST_DEPOSIT: &str = "system/lost_deposit";
const MILLISECOND: u64 = 1_000_000;

fn array(value: &Value) -> &[Value] {
    value.as_array().expect("the value is an array")
}

fn splitbrain(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.args(arguments).current_dir(env!("CARGO_TARGET_TMPDIR"));
    command
}

fn stdout_of(arguments: &[&str]) -> String {
    String::from_utf8(splitbrain(arguments).output().unwrap().stdout).unwrap()
}

/// Asserts that the output has a line for each step, with its time and the start of its text.
#[track_caller]
fn assert_prints(output: &str, steps: &Value) {
    assert!(2 < array(steps).len(), "{steps}");
    for step in array(steps) {
        let millis = step["at"].as_u64().unwrap() / MILLISECOND;
        let time = format!("{}.{:03}s", millis / 1000, millis % 1000);
        let start: String = string(&step["text"]).chars().take(40).collect();
        let is_step = |line: &str| line.contains(&time) && line.contains(&start);
        assert!(output.lines().any(is_step), "{time} {start}\n{output}");
    }
}

/// Returns the node state that the playground shows at `event`, as one line per value in the form
/// `group | caption | text`.
fn cells(server: &Server, text: &str, event: &Value, node: usize) -> Vec<String> {
    let cards = server.call(json!({ "type": "cards", "text": text, "event": event }));
    let mut lines = Vec::new();
    for strip in array(&cards["cards"][node]["strips"]) {
        for cell in array(&strip["cells"]) {
            lines.push([&strip["label"], &cell["caption"], &cell["text"]].map(string).join(" | "));
        }
    }
    lines
}

/// Returns the index of the first node of the named component.
fn first_node(run: &Value, component: &str) -> usize {
    let mut components = array(&run["architecture"]["components"]).iter();
    components.find(|entry| entry["name"] == component).unwrap()["nodes"][0].as_u64().unwrap()
        as usize
}

#[test]
#[ignore = "slow"]
fn a_failing_run_returns_the_same_failure_summary_as_the_command_line() {
    let server = Server::start(&[]);
    for name in ["two_phase_commit/coordinator_dies_in_the_window", LOST_DEPOSIT] {
        let failure = &server.run(&server.open(name))["failure"];
        assert_prints(&stdout_of(&["run", name]), &failure["steps"]);
        for step in array(&failure["steps"]) {
            assert!(step["event"].is_u64() && !array(&step["nodes"]).is_empty(), "{step}");
        }
    }
    assert_eq!(server.run(&server.open("system/lost_deposit_repaired"))["failure"], Value::Null);
}

#[test]
#[ignore = "slow"]
fn experiments_can_be_turned_off_as_on_the_command_line() {
    let name = "backup_restore/separate_backups_disagree";
    let [sliced, unsliced] = ["1", "0"].map(|value| {
        let server = Server::of(splitbrain(&["play"]).env("SPLITBRAIN_EXPERIMENTS", value));
        let steps = server.run(&server.open(name))["failure"]["steps"].take();
        let output = splitbrain(&["run", name]).env("SPLITBRAIN_EXPERIMENTS", value).output();
        assert_prints(&String::from_utf8(output.unwrap().stdout).unwrap(), &steps);
        steps
    });
    assert_ne!(sliced, unsliced);
}

#[test]
#[ignore = "slow"]
fn follow_returns_the_requests_on_a_key_near_the_given_time() {
    let server = Server::start(&[]);
    let text = server.open(LOST_DEPOSIT);
    assert_eq!(server.run(&text)["failure"]["keys"], json!(["account=1"]));
    let request = |key, at| json!({ "type": "follow", "text": text, "key": key, "at": at });
    let output = stdout_of(&["run", LOST_DEPOSIT, "--follow", "account=1"]);
    for (at, near, far) in [(0, 1, 12), (200 * MILLISECOND, 12, 1)] {
        let followed = server.call(request("account=1", at));
        let steps = array(&followed["steps"]);
        assert_prints(&output, &followed["steps"]);
        assert!(steps.len() < followed["total"].as_u64().unwrap() as usize);
        let has = |number| steps.iter().any(|step| step["request"] == number);
        assert!(has(near) && !has(far), "{steps:?}");
        assert!(string(&followed["waterfall"][0]).contains(&format!("#{near} bank.deposit")));
    }
    assert!(server.error(request("account=2", 0)).contains("its values are 1"));
    assert!(server.error(request("account", 0)).contains("FIELD=VALUE"));
}

#[test]
#[ignore = "slow"]
fn an_added_fault_keeps_its_duration_by_extending_the_run_if_needed() {
    let server = Server::start(&[]);
    let calm = server.open(HAPPY).replace("\"50/s\"", "\"5/s\"");
    let set =
        |path, value| server.edit(&calm, json!({ "type": "set", "path": path, "value": value }));
    let with_tail = set("run", "(for: \"4s\", quiet_tail: \"1s\")");
    let chaotic = set("chaos.enabled", "true");
    let edit = |text: &str, kind: &str, at: u64, duration: &str| {
        let action =
            json!({ "type": kind, "node": "c", "from": "c", "at": at, "duration": duration });
        server.call(json!({ "type": "edit", "text": text, "action": action }))
    };
    for text in [&calm, &with_tail, &chaotic] {
        let at = server.run(text)["faults_until"].as_u64().unwrap() - 120 * MILLISECOND;
        for (kind, spans) in [("cut", "cuts"), ("pause", "paused"), ("crash", "down")] {
            let edited = edit(text, kind, at, "2s");
            assert!(string(&edited["note"]).contains("`run.for` is now"), "{edited}");
            let run = server.run(&string(&edited["text"]));
            let span =
                array(&run["page"]["background"][spans]).iter().find(|entry| entry["since"] == at);
            assert_eq!(span.unwrap()["until"], at + 2000 * MILLISECOND, "{kind}: {edited}");
        }
        assert_eq!(edit(text, "cut", at, "120ms")["note"], Value::Null);
    }
    assert!(
        string(&edit(&chaotic, "cut", 3900 * MILLISECOND, "2s")["text"]).contains("until: \"4s\"")
    );
    assert!(string(&edit(&with_tail, "cut", 1, "forever")["note"]).contains("at 3s"));
    assert_eq!(
        [&calm, &chaotic].map(|scenario| server.run(scenario)["has_random_faults"].take()),
        [false, true]
    );
}

#[test]
fn play_opens_a_shared_link() {
    let fragment = "#v=1&scenario=system/lost_deposit&seed=3";
    for link in [fragment.to_owned(), format!("https://example.org/play/{fragment}")] {
        let mut command = splitbrain(&["play", &link]);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut url = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut url).unwrap();
        _ = child.kill();
        child.wait().unwrap();
        assert!(
            url.starts_with("http://127.0.0.1:") && url.ends_with(&format!("/{fragment}\n")),
            "{url}"
        );
    }
    let refused = splitbrain(&["play", fragment, "--set", "run.for=1s"]).output().unwrap();
    assert_eq!(refused.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("do not apply to a link"));
}

#[test]
#[ignore = "slow"]
fn the_cards_of_a_lost_update_show_the_row_its_lock_and_both_handlers() {
    let server = Server::start(&[]);
    let text = server.open(LOST_DEPOSIT);
    let run = server.run(&text);
    let (bank, db) = (first_node(&run, "bank"), first_node(&run, "db"));
    let steps = array(&run["failure"]["steps"]);
    let stale_write =
        steps.iter().find(|entry| string(&entry["text"]).contains("balance = 322")).unwrap();
    let database = cells(&server, &text, &stale_write["event"], db);
    for cell in [
        "accounts, 1 row | id=1 | balance 302",
        "accounts, 1 row | id=1 | balance 319 (uncommitted, request 10)",
    ] {
        assert!(database.contains(&cell.to_owned()), "{cell}: {database:#?}");
    }
    let holds =
        |entry: &String| entry.contains("| request=10 |") && entry.contains("accounts id=1");
    assert!(database.iter().any(holds), "{database:#?}");
    let handlers = cells(&server, &text, &stale_write["event"], bank).join("\n");
    assert!(handlers.contains("balance 319") && handlers.contains("balance 322"), "{handlers}");

    let waits = |event: u64| {
        let database = cells(&server, &text, &json!(event), db);
        database.iter().any(|entry| entry.contains("| bank1 waits for a lock of request"))
    };
    assert!((1..200).step_by(4).any(waits));
    let end = cells(&server, &text, &run["page"]["about"]["total"], db);
    assert_eq!(end[0], "accounts, 1 row | id=1 | balance 322");
    assert!(end[1..].iter().all(|entry| entry.starts_with("deposits, 12 rows")), "{end:#?}");
}

#[test]
fn the_database_card_shows_an_outbox_backlog_until_it_is_drained() {
    let server = Server::start(&[]);
    let text = server.open("system/dual_write_repaired");
    let run = server.run(&text);
    let components = array(&run["architecture"]["components"]);
    let database = components.iter().find(|entry| entry["kind"] == "database").unwrap();
    let node = first_node(&run, &string(&database["name"]));
    let has_backlog = |event: u64| {
        let cards = server.call(json!({ "type": "cards", "text": text, "event": event }));
        cards["cards"][node]["badges"].to_string().contains("in outbox")
    };
    assert!((10..400).step_by(10).any(has_backlog));
    assert!(!has_backlog(run["page"]["about"]["total"].as_u64().unwrap()));
}

#[test]
#[ignore = "slow"]
fn queue_cache_lease_and_topic_cards_show_their_contents() {
    let server = Server::start(&[]);
    for (name, component, expected) in [
        ("system/visibility_timeout", "jobs", "(held by "),
        ("system/stale_cache", "redis", "entries | "),
        ("system/expired_lease", "locks", " has token 1 until "),
        ("system/dual_write", "orders", ": lag 1"),
    ] {
        let text = server.open(name);
        let node = first_node(&server.run(&text), component);
        let shows =
            |event: u32| cells(&server, &text, &json!(event), node).join("\n").contains(expected);
        assert!(!shows(1) && (10..400).step_by(10).any(shows), "{name}");
    }
}
