//! The requests of the playground's page.
//!
//! ```text
//!   open ──▶ edit ──▶ run ──▶ the action shows in the run, and the command line has the same hash
//! ```

use super::{Server, string};
use serde_json::{Value, json};
use std::process::Command;

const HAPPY: &str = "two_phase_commit/happy_path";
const SECOND: u64 = 1_000_000_000;

pub(super) fn array(value: &Value) -> &[Value] {
    value.as_array().expect("the value is an array")
}

#[track_caller]
fn find_by_field<'a>(list: &'a Value, field: &str, name: &str) -> &'a Value {
    array(list).iter().find(|item| item[field] == name).expect(name)
}

/// Returns the 1-based numbers of the run's events whose kind starts with `code`.
fn events(run: &Value, code: &str) -> Vec<usize> {
    let events = &run["page"]["events"];
    let code_of = |kind: &Value| string(&events["kinds"][kind.as_u64().unwrap() as usize]["code"]);
    let kinds = array(&events["kind"]).iter().zip(1..);
    kinds.filter(|(kind, _)| code_of(kind).starts_with(code)).map(|(_, event)| event).collect()
}

/// Saves a scenario to a file, and returns the trace hash that `splitbrain run` prints for it.
fn command_line_hash(name: &str, text: &str, seed: &str) -> Value {
    let path = format!("{}/play_{name}.ron", env!("CARGO_TARGET_TMPDIR"));
    std::fs::write(&path, text).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.args(["run", &path, "--seed", seed, "--format", "json"]);
    let output = command.current_dir(env!("CARGO_TARGET_TMPDIR")).output().unwrap();
    serde_json::from_slice::<Value>(&output.stdout).unwrap()[0]["trace_hash"].take()
}

#[test]
#[ignore = "slow"]
fn list_returns_the_scenarios_and_the_run_named_on_the_command_line() {
    let server =
        Server::start(&["two_phase_commit/happy_path@18446744073709551615", "--set", "run.for=3s"]);
    let list = server.call(json!({ "type": "list" }));
    let window = find_by_field(
        &list["scenarios"],
        "name",
        "two_phase_commit/coordinator_dies_in_the_window",
    );
    let title = "2PC: the coordinator crashes after the votes, before logging its decision";
    assert_eq!(window["title"], title);
    assert_eq!(window["expect"], "violates no_blocking");
    assert!(array(&list["scenarios"]).iter().all(|scenario| scenario["group"] != "studies"));
    let (text, seed) = (string(&list["initial"]["text"]), u64::MAX.to_string());
    assert!(text.contains("for: \"3s\""));
    assert_eq!(server.run_initial()["run"]["hash"], command_line_hash("initial", &text, &seed));
}

#[test]
fn diagnostic_offsets_are_in_utf16_code_units() {
    let server = Server::start(&[]);
    let text = format!("// 🦀é\n{}", server.open(HAPPY).replace("participants:", "participant:"));
    let response = server.call(json!({ "type": "run", "text": text }));
    let error = &response["diagnostics"][0];
    let offset = |end: &str| error[end]["offset"].as_u64().unwrap() as usize;
    let units: Vec<u16> = text.encode_utf16().collect();
    assert_eq!(String::from_utf16(&units[offset("start")..offset("end")]).unwrap(), "participant");
    assert_eq!((&error["start"]["line"], &error["start"]["column"]), (&json!(6), &json!(30)));
    assert!(error["help"].to_string().contains("participants") && response["run"].is_null());
}

#[test]
fn a_crashed_coordinator_blocks_the_participants() {
    let server = Server::start(&[]);
    let text = server.open(HAPPY);
    let at = server.run(&text)["page"]["background"]["doubts"][0]["since"].as_u64().unwrap();
    let text =
        server.edit(&text, json!({ "type": "crash", "node": "c", "at": at, "duration": "2s" }));
    let run = server.run(&text);
    let verdict = find_by_field(&run["verdicts"], "property", "no_blocking");
    assert_eq!(verdict["verdict"], "violated");
    assert!(!array(&verdict["citations"]).is_empty());
    assert_eq!(run["expectation"]["met"], "no");
    assert_eq!(run["page"]["background"]["down"][0]["since"], at);
    assert_eq!(run["hash"], command_line_hash("crash", &text, "1"));

    let condition = |event: usize| {
        let request = json!({ "type": "inspect", "text": text, "event": event, "node": "c" });
        string(&server.call(request)["fields"][0][1])
    };
    let crash = events(&run, "Crash")[0];
    assert!(condition(crash).contains("down") && !condition(1).contains("down"));
}

#[test]
#[ignore = "slow"]
fn faults_are_added_and_removed_without_losing_comments() {
    let server = Server::start(&[]);
    let rule = r#"(id: "old", when: At("3s"), do: Pause(node: Node("p3"), for: "1ms"))"#;
    for faults in [
        String::new(),
        "faults: [/* mine */],".to_owned(),
        format!("faults: [{rule} /* mine, */],"),
        format!("faults: [\n        {rule} // mine, too\n    ],"),
        format!("faults: [\n        {rule}, // mine\n        // mine\n    ],"),
    ] {
        let original = server.open(HAPPY).replace("checks:", &format!("{faults}\n    checks:"));
        let original = original.replace("\"50/s\"", "\"5/s\"");
        let mut text = original.clone();
        for action in [
            json!({ "type": "pause", "node": "p1", "at": SECOND }),
            json!({ "type": "pause", "node": "p1", "at": 3 * SECOND }),
            json!({ "type": "cut", "from": "c", "to": "p2", "at": SECOND }),
            json!({ "type": "cut", "from": "client1", "to": "c", "at": SECOND }),
            json!({ "type": "cut", "from": "p3", "at": SECOND }),
        ] {
            text = server.edit(&text, action);
        }
        let run = server.run(&text);
        let links = |id| &find_by_field(&run["faults"], "id", id)["links"];
        assert_eq!(*links("cut_c_p2"), json!([[0, 2], [2, 0]]));
        assert_eq!(*links("cut_client1_c"), json!([[0, 4], [4, 0]]));
        assert_eq!(array(links("isolate_p3")).len(), 6);
        for id in ["pause_p1", "isolate_p3", "cut_c_p2", "pause_p1_2", "cut_client1_c"] {
            assert_eq!(find_by_field(&run["faults"], "id", id)["injected"], 1, "{id}");
            text = server.edit(&text, json!({ "type": "remove_fault", "id": id }));
        }
        assert_eq!(server.run(&text)["hash"], server.run(&original)["hash"]);
        if faults.contains("old") {
            let as_in_why = json!({ "type": "set", "path": "faults.old", "value": "None" });
            text = server.edit(&text, as_in_why);
        }
        assert_eq!(server.run(&text)["faults"], json!([]));
        assert_eq!(text.matches("mine").count(), faults.matches("mine").count(), "{text}");
    }
}

#[test]
fn an_invalid_edit_or_shrink_request_returns_an_error() {
    let server = Server::start(&[]);
    let text = server.open(HAPPY);
    for (action, message) in [
        (json!({ "type": "crash", "node": "c", "at": 4 * SECOND }), "faults end at 4s"),
        (json!({ "type": "drop", "event": 1 }), "does not send or deliver"),
        (json!({ "type": "remove_fault", "id": "x" }), "no fault is called `x`"),
        (json!({ "type": "set", "path": "run.for", "value": "(" }), "is not a value"),
    ] {
        let error = server.error(json!({ "type": "edit", "text": text, "action": action }));
        assert!(error.contains(message), "{error}");
    }
    assert!(server.error(json!({ "type": "shrink", "text": text })).contains("violates nothing"));
}

#[test]
#[ignore = "slow"]
fn exactly_the_chosen_message_is_dropped() {
    let server = Server::start(&[]);
    let text = server.open(HAPPY).replace("\"50/s\"", "\"10/s\"");
    let run = server.run(&text);
    let drop = |event: usize| server.edit(&text, json!({ "type": "drop", "event": event }));
    for code in ["Send", "Invoke", "Reply"] {
        let event = events(&run, code)[3];
        let dropped = drop(event);
        let after = server.run(&dropped);
        assert_eq!(events(&after, "Lose"), [event + 1], "{code}");
        let fault = &after["faults"][0];
        assert_eq!([&fault["injected"], &fault["event"]], [1, event], "{code}");
        let never_sent = dropped.replace("fate: Lost", "nth: 999, fate: Lost");
        assert_eq!(server.run(&never_sent)["faults"][0]["injected"], 0, "{code}");
        let restore = json!({ "type": "remove_fault", "id": after["faults"][0]["id"] });
        assert_eq!(server.run(&server.edit(&dropped, restore))["hash"], run["hash"]);
    }
    for arrival in [events(&run, "Deliver")[0], events(&run, "Deliver")[3], events(&run, "End")[0]]
    {
        let distance = run["page"]["events"]["cause"][arrival - 1].as_u64().unwrap() as usize;
        assert_eq!(drop(arrival), drop(arrival - distance));
    }
}

#[test]
fn settings_include_their_schema_and_setting_one_leaves_the_others_unchanged() {
    let server = Server::start(&[]);
    let text = server.open(HAPPY);
    let settings = &server.run(&text)["settings"];
    let participants = find_by_field(settings, "path", "protocol.participants");
    let fields = ["kind", "value", "written", "min"].map(|field| participants[field].clone());
    assert_eq!(fields, [json!("integer"), json!("3"), json!(true), json!(1)]);
    assert_eq!(find_by_field(settings, "path", "workload.rate")["kind"], "rate");
    let presume = find_by_field(settings, "path", "protocol.presume");
    assert_eq!(find_by_field(&presume["choices"], "name", "Commit")["value"], "Commit");
    assert!(
        find_by_field(settings, "path", "protocol.refuse")["choices"].to_string().contains("10%")
    );

    // `disk` is omitted, and the path leads into a variant of its default.
    let action = json!({ "type": "set", "path": "disk.force[0]", "value": "7ms" });
    let text = server.edit(&text, action);
    assert!(text.contains("\n    disk: (force: Fixed(\"7ms\")),\n"), "{text}");
    let after = &server.run(&text)["settings"];
    let changed =
        array(after).iter().zip(array(settings)).filter(|(a, b)| a["value"] != b["value"]);
    let changed: Vec<_> = changed.map(|(setting, _)| string(&setting["value"])).collect();
    assert_eq!(changed, ["Fixed(\"7ms\")", "\"7ms\""]);
}

/// Sets every setting to the value that its control shows, which must not change any value.
#[test]
#[ignore = "slow"]
fn resubmitting_the_displayed_value_of_every_setting_does_not_change_the_run() {
    let server = Server::start(&[]);
    let list = server.call(json!({ "type": "list" }));
    for group in array(&list["scenarios"]).chunk_by(|a, b| a["group"] == b["group"]) {
        for scenario in group.iter().take(2) {
            let mut text = server.open(&string(&scenario["name"]));
            let before = server.run(&text);
            assert!(array(&before["settings"])[0]["path"].to_string().contains("protocol."));
            for setting in array(&before["settings"]).iter().rev() {
                let (path, value) = (&setting["path"], &setting["value"]);
                text = server.edit(&text, json!({ "type": "set", "path": path, "value": value }));
            }
            assert_eq!(server.run(&text)["hash"], before["hash"], "{text}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_default_that_is_not_in_effect_has_no_control() {
    let server = Server::start(&[]);
    let has_control = |text: &str, name: &str| {
        let path = format!("protocol.services.loyalty.{name}");
        array(&server.run(text)["settings"]).iter().any(|setting| setting["path"] == path)
    };
    let set = |text: &str, name: &str, value: &str| {
        let path = format!("protocol.services.loyalty.{name}");
        server.edit(text, json!({ "type": "set", "path": path, "value": value }))
    };
    let skipping = server.open("system/abandoned_work");
    let redelivering = set(&skipping, "consumer.on_error", "Redeliver");
    let changed = set(&redelivering, "storage_timeout", "\"1s\"");
    for name in ["consumer.redelivery", "consumer.dead_letters", "storage_timeout"] {
        assert!(!has_control(&skipping, name) && has_control(&changed, name), "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn the_violation_from_an_omitted_step_is_found_shrunk_and_explained() {
    let server = Server::start(&[]);
    let step = |text: &str, omitted| {
        server.edit(text, json!({ "type": "step", "name": "ForcePromise", "omitted": omitted }))
    };
    let original = server.open("two_phase_commit/swarm");
    let text = step(&original, true);
    let omitted = |text: &str| {
        find_by_field(&server.run(text)["steps"], "name", "ForcePromise")["omitted"].clone()
    };
    assert!(omitted(&text) == true && omitted(&step(&text, false)) == false);

    let with_progress = |request: Value| {
        let mut lines = server.lines(&request);
        assert!(lines[0]["progress"]["total"].as_u64().unwrap() > 0, "{request}");
        lines.pop().unwrap()
    };
    let find =
        |text| with_progress(json!({ "type": "find", "text": text, "from": "17", "count": 2 }));
    assert_eq!(find(&original), json!({ "tried": 2, "found": null }));
    let found = &find(&text)["found"];
    assert_eq!(found["seed"], "18");

    let shrunk = with_progress(json!({ "type": "shrink", "text": text, "seed": "18" }));
    assert_eq!(shrunk["minimal"], true);
    let text = string(&shrunk["text"]);
    let run = server.run(&text);
    let property = string(&found["properties"][0]);
    assert_eq!(find_by_field(&run["verdicts"], "property", &property)["verdict"], "violated");
    assert_eq!(run["hash"], command_line_hash("shrunk", &text, &string(&shrunk["seed"])));

    let why = with_progress(json!({ "type": "why", "text": text, "budget": 100 }));
    assert!(string(&why["text"]).contains("with the step ForcePromise"), "{}", why["text"]);
    let brief = server.call(json!({ "type": "why", "text": text, "budget": 2 }));
    assert!(brief["untried"].as_u64().unwrap() > 0 && brief["timed_out"] == false);
    assert!(string(&brief["text"]).contains("`splitbrain why scenario.ron@1 --budget 20`"));
}

#[test]
#[ignore = "slow"]
fn chaos_faults_can_be_toggled_listed_edited_shrunk_and_explained() {
    let server = Server::start(&[]);
    let set = |text: &str, path: &Value, value: &str| {
        server.edit(text, json!({ "type": "set", "path": path, "value": value }))
    };
    let (calm, switch) =
        (server.open(HAPPY).replace("\"50/s\"", "\"5/s\""), json!("chaos.enabled"));
    let text = set(&calm, &switch, "true");
    assert!(text.contains("\n    chaos: (mode: Aimed),\n"), "{text}");
    assert_eq!(set(&text, &switch, "false"), calm);
    let crash = json!({ "type": "crash", "node": "c", "at": SECOND });
    let run = server.run(&server.edit(&text, crash));
    assert_eq!(run["faults"][0]["id"], "crash_c");
    assert_eq!(find_by_field(&run["settings"], "path", "chaos.crash")["value"], "None");

    let path = &run["faults"][1]["chaos"]["path"];
    let without = server.run(&set(&text, path, "false"));
    assert_eq!(find_by_field(&without["settings"], "path", &string(path))["value"], "false");
    assert!(array(&without["faults"]).iter().all(|fault| fault["chaos"]["path"] != *path));

    let find = json!({ "type": "find", "text": text, "from": "1", "count": 100 });
    let seed = server.call(find)["found"]["seed"].take();
    let call = |kind, text: &str| {
        server.call(json!({ "type": kind, "text": text, "seed": seed, "budget": 40 }))
    };
    let shrunk = server.run(&string(&call("shrink", &text)["text"]));
    find_by_field(&shrunk["verdicts"], "verdict", "violated");
    let why = call("why", &text);
    let is_passing_cause = |it: &&Value| it["group"] == "cause" && it["text"].is_string();
    let cause = array(&why["offers"]).iter().find(is_passing_cause).expect("a fault is a cause");
    let fixed = string(&cause["text"]);
    assert!(fixed.contains(": false"), "the cause is a kind of chaos fault: {fixed}");
    assert_eq!(call("run", &fixed)["run"]["expectation"]["met"], "yes");
}

#[test]
#[ignore = "slow"]
fn a_run_request_can_select_a_time_window_and_include_charts() {
    let server = Server::start(&[]);
    let text = server.open(HAPPY);
    let request = json!({ "type": "run", "text": text, "from": SECOND, "detailed_events": 100, "charts": true });
    let page = &server.call(request)["run"]["page"];
    let times = array(&page["events"]["at"]);
    assert!(times.len() == 100 && times[0].as_u64().unwrap() >= SECOND);
    assert!(page["charts"][0]["svg"].to_string().contains("<svg"));
    assert_eq!(server.run(&text)["page"]["charts"], json!([]));
}

#[test]
#[ignore = "slow"]
fn terms_are_explained_as_on_the_command_line() {
    let server = Server::start(&[]);
    for term in ["no_blocking", "in doubt"] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        let page = String::from_utf8(command.args(["explain", term]).output().unwrap().stdout);
        assert_eq!(server.call(json!({ "type": "explain", "term": term }))["text"], page.unwrap());
    }
    let error = server.error(json!({ "type": "explain", "term": "no_bloking" }));
    assert!(error.contains("did you mean"), "{error}");
}
