//! Rules on the command line: `events`, `--rules`, `--export events` and `judge --rules`.
//!
//! ```text
//!   scenario ──run --export events──▶ events.jsonl ──judge --rules──▶ the verdicts of the run
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::repository::read_file;
use crate::repository::{Shipped, shipped_where};
use serde_json::Value;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
fn shop_rules() -> String {
    read_file("book/samples/rules/shop.ron")
}

fn shop_log() -> String {
    read_file("book/samples/rules/shop.jsonl")
}

/// A new folder in which commands run.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("rules").join(name);
        _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        fs::write(self.0.join(name), contents).unwrap();
    }

    /// Runs a command whose arguments contain no spaces. Returns its exit code, stdout and stderr.
    fn call(&self, line: &str) -> (i32, String, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        let arguments = line.split_whitespace().map(|word| word.trim_matches('\''));
        let output = command.current_dir(&self.0).args(arguments).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
    }

    fn expect(&self, code: i32, line: &str) -> String {
        let (actual, stdout, stderr) = self.call(line);
        assert_eq!(actual, code, "{line}: {stdout}{stderr}");
        stdout + &stderr
    }

    fn json(&self, line: &str) -> Vec<Value> {
        let (_, stdout, stderr) = self.call(&format!("{line} -f json"));
        serde_json::from_str(&stdout).unwrap_or_else(|_| panic!("{line}: {stdout}{stderr}"))
    }

    /// Applies rules to a log, and returns the verdicts separated by spaces.
    fn verdicts(&self, rules: &str, log: impl AsRef<[u8]>, options: &str) -> String {
        self.write("rules.ron", rules);
        self.write("log.jsonl", log);
        let results = self.json(&format!("judge log.jsonl --rules rules.ron {options}"));
        results
            .iter()
            .map(|result| result["verdict"].as_str().unwrap())
            .collect::<Vec<_>>()
            .join(" ")
    }
}

/// Returns the arguments of the command that the output suggests on its `next` line.
fn next_command(output: &str) -> &str {
    let line = output.lines().find(|line| line.trim_start().starts_with("next")).unwrap();
    line.split_once("splitbrain ").unwrap().1
}

#[test]
#[ignore = "slow"]
fn every_listed_event_occurs_in_a_shipped_scenario_of_its_protocol() {
    let folder = Folder::new("listed");
    let general = ["request", "response", "node.crashed", "node.booted", "faults.ended"];
    // `Relay` has no swarm, and the events of `System` depend on the scenario.
    let swarms = shipped_where(|it| it.stem() == "swarm" && it.folder() != "system");
    let mut missing = Vec::new();
    for group in swarms.iter().map(Shipped::folder) {
        let mut scenarios = shipped_where(|it| it.folder() == group);
        scenarios.sort_by_key(|it| it.stem() != "swarm");
        let mut unseen: Option<BTreeSet<String>> = None;
        for scenario in scenarios {
            folder.write("scenario.ron", &scenario.text);
            let scans =
                (scenario.name == "soft_delete/swarm").then_some("--set workload.audits=5%");
            let events = folder.json(&format!("events scenario.ron {}", scans.unwrap_or_default()));
            let absent = events.iter().filter(|event| event["count"] == 0);
            let absent = absent.map(|event| event["name"].as_str().unwrap().to_owned());
            let absent: BTreeSet<_> =
                absent.filter(|name| !general.contains(&name.as_str())).collect();
            let unseen = unseen.get_or_insert_with(|| absent.clone());
            unseen.retain(|name| absent.contains(name));
            if unseen.is_empty() {
                break;
            }
        }
        missing.extend(unseen.unwrap().into_iter().map(|name| format!("{group}: {name}")));
    }
    assert_eq!(missing, [""; 0]);
}

#[test]
#[ignore = "slow"]
fn the_judge_command_gives_exported_events_the_same_verdicts_as_the_run() {
    let folder = Folder::new("export");
    let scenario =
        fs::read_to_string(format!("{ROOT}/scenarios/rules/every_kind_of_rule.ron")).unwrap();
    let rules = &scenario[scenario.find("Rules({").unwrap()..scenario.rfind("})").unwrap() + 2];
    folder.write("rules.ron", rules);
    let mut seen = BTreeSet::new();
    let sets = [
        "protocol.refuse=Never",
        r#"ablate=["IdempotentStep"]"#,
        r#"ablate=["Retry"]"#,
        "run=(for:\"300ms\")",
    ];
    for (seed, set) in (1..=8).zip(sets.iter().cycle()) {
        let run =
            format!("run every_kind_of_rule -s {seed} --set {set} --export events --out {seed}");
        let (run, mut path) = (folder.json(&run).remove(0), folder.0.join(seed.to_string()));
        while let Some(inner) = fs::read_dir(&path)
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .find(|entry| entry.is_dir())
        {
            path = inner;
        }
        fs::copy(path.join("events.jsonl"), folder.0.join("events.jsonl")).unwrap();
        let summary = |results: &[Value]| -> Vec<[String; 3]> {
            let row = |check: &Value| {
                [&check["verdict"], &check["exercised"], &check["witness"]["sentence"]]
                    .map(Value::to_string)
            };
            results.iter().map(row).collect()
        };
        let from_log = summary(&folder.json("judge . --rules rules.ron"));
        assert_eq!(summary(run["checks"].as_array().unwrap()), from_log, "seed {seed}");
        seen.extend(from_log.into_iter().map(|[verdict, ..]| verdict));
    }
    assert!(seen.len() >= 3, "{seen:?}");
}

#[test]
#[ignore = "slow"]
fn suggested_commands_keep_the_rules_flag_from_sweep_to_shrink() {
    let folder = Folder::new("commands");
    folder.write("ci.ron", r#"Rules({"one_each": AtMostOnce(event: "txn.voted", per: "node")})"#);
    let swept =
        folder.expect(1, "sweep two_phase_commit/happy_path --rules ci.ron -n 4 --junit j.xml");
    assert!(fs::read_to_string(folder.0.join("j.xml")).unwrap().contains("rules.one_each"));
    let run = folder.expect(1, next_command(&swept));
    assert!(next_command(&run).ends_with("--rules ci.ron"), "{run}");
    folder.expect(0, &format!("{} -o small.ron", next_command(&run)));
    assert!(folder.expect(0, "run small.ron").contains("VIOLATED  rules.one_each"));
    assert!(folder.expect(0, "why small.ron@1").contains("rules.one_each"));
    assert!(folder.expect(0, "explain rules.one_each").contains("Rules"));
}

#[test]
fn an_error_in_a_rules_file_is_reported_with_its_position_in_that_file() {
    let folder = Folder::new("errors");
    for (rule, position) in
        [("Never(event: \"txn.votd\")", "ci.ron:3:19"), ("Nevr()", "ci.ron:3:6")]
    {
        folder.write("ci.ron", format!("// Ours.\nRules({{\n\"r\": {rule},\n}})"));
        let error = folder.expect(2, "run two_phase_commit/happy_path --rules ci.ron");
        assert!(error.contains(position) && error.contains("did you mean"), "{error}");
    }
}

#[test]
#[ignore = "slow"]
fn a_sweep_is_inconclusive_unless_some_seed_reaches_a_sometimes_rule() {
    let folder = Folder::new("sometimes");
    let sweep = "sweep an_event_is_consumed_twice -n 4 --rules ci.ron";
    folder.write(
        "ci.ron",
        r#"{"r": Sometimes(event: (name: "node.crashed", where: {"node": Is("broker")}))}"#,
    );
    let output = folder.expect(3, sweep).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.contains("rules.r was exercised in 0 of 4"), "{output}");
    folder.write("ci.ron", r#"{"r": Sometimes(event: "node.crashed")}"#);
    folder.expect(0, sweep);
}

#[test]
fn explore_checks_safety_rules_and_lists_the_rules_it_cannot_check() {
    let folder = Folder::new("explore");
    folder.write(
        "ci.ron",
        r#"{"once": AtMostOnce(event: "event.consumed", per: "op"),
            "soon": LeadsTo(after: "request", any_of: "response", per: "op", within: "1s")}"#,
    );
    let explore = "explore small_outbox --set checks=[] --rules ci.ron --operations 1 --crashes 1 --firings 0 --network multiset";
    let holds = folder.expect(0, explore);
    assert!(holds.contains("rules.once") && holds.contains("rules.soon"), "{holds}");
    let violated = folder.expect(1, &format!(r#"{explore} --set ablate=["Deduplicate"]"#));
    assert!(violated.contains("event.consumed (op 1)"), "{violated}");
}

#[test]
#[ignore = "slow"]
fn explore_does_not_pass_a_rule_that_is_unknown_on_some_path() {
    let folder = Folder::new("explore_unknown");
    folder
        .write("ci.ron", r#"{"odd": Never(event: (name: "request", when: "10 / (op - 2) = 1"))}"#);
    let explore =
        "explore small_outbox --set checks=[] --rules ci.ron --firings 0 --network multiset";
    let holds = folder.expect(0, &format!("{explore} --operations 1"));
    assert!(holds.contains("holds      rules.odd"), "{holds}");
    let unknown = folder.expect(3, &format!("{explore} --operations 2"));
    assert!(unknown.contains("unknown    rules.odd"), "{unknown}");
    assert!(unknown.contains("22012"), "{unknown}");

    folder.expect(3, &format!("{explore} --operations 2 --checkpoint saved --max-states 300"));
    let saved = fs::read(folder.0.join("saved")).unwrap();
    assert!(String::from_utf8_lossy(&saved).contains("22012"));
    let resumed = folder.expect(3, &format!("{explore} --operations 2 --checkpoint saved"));
    assert!(resumed.contains("unknown    rules.odd"), "{resumed}");

    let deepen = "explore small_outbox --set checks=[] --rules ci.ron --deepen --max-states 5000";
    let rounds = folder.expect(3, deepen);
    assert!(rounds.contains("passed     1 operation,"), "{rounds}");
    assert!(rounds.contains("unknown    2 operations,"), "{rounds}");
}

#[test]
#[ignore = "slow"]
fn a_log_gives_the_same_verdicts_in_every_encoding_and_layout() {
    let shop_rules = &shop_rules();
    let shop_log: &str = &shop_log();
    let folder = Folder::new("forms");
    let reversed: String = shop_log.lines().rev().map(|line| format!("{line}\r\n\r\n")).collect();
    let utf_16: Vec<u8> =
        format!("\u{feff}{shop_log}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let renamed =
        shop_log.replace(r#""ts":"#, r#""m":{"at":"#).replace(r#","service""#, r#"},"who""#);
    for (log, options) in [
        (shop_log.into(), ""),
        (format!("\u{feff}{reversed}").into_bytes(), ""),
        (utf_16, ""),
        (format!("[{}]", shop_log.trim().replace('\n', ",\n")).into_bytes(), ""),
        (format!("Starting\n{}", shop_log.replace("{\"ts", "app | {\"ts")).into_bytes(), ""),
        (shop_log.replace("12:05:00.620Z", "13:05:00.620+01:00").into_bytes(), ""),
        (
            renamed.replace("event", "k").into_bytes(),
            "--time-field m.at --name-field k --node-field who",
        ),
        (format!("Starting\n{shop_log}{{\"ts\":").into_bytes(), "--skip-invalid"),
    ] {
        assert_eq!(folder.verdicts(shop_rules, log, options), "holds violated holds", "{options}");
    }
    let table =
        "TS;Event;order.id;amount\n2026-03-01 12:00;charged;7;1,50\n2026-03-01 12:05;shipped;7;1,5";
    assert_eq!(folder.verdicts(shop_rules, table, ""), "holds violated holds");
    let one_cent_more = shop_log.replace("0.20", "0.21").replace("12:05", "12:00");
    assert_eq!(folder.verdicts(shop_rules, one_cent_more, ""), "holds holds violated");
}

#[test]
fn source_code_in_a_python_traceback_is_not_a_malformed_record() {
    let shop_rules = &shop_rules();
    let shop_log: &str = &shop_log();
    let folder = Folder::new("traceback");
    let log = |source: &str, after: &str| {
        format!(
            "{shop_log}Traceback (most recent call last):\n  File \"x.py\", line 3, in f\n    \
             {source}\nValueError: not {{\"id\": None}}\n{after}"
        )
    };
    for source in [r#"post(url, json={"id": it.id})"#, r#"{"id": it.id}"#, r#"it = {"id": 1}"#] {
        assert_eq!(folder.verdicts(shop_rules, log(source, ""), ""), "holds violated holds");
    }
    let event = log(r#"log({"event": "charged", "id": it.id})"#, "");
    assert!(folder.verdicts(shop_rules, event, "").starts_with("unknown"));
    folder.write("rules.ron", shop_rules);
    folder.write("log.jsonl", log("f()", r#"{"event":"charged","#));
    assert!(folder.expect(2, "judge log.jsonl --rules rules.ron").contains("log.jsonl:10: "));
}

#[test]
fn a_malformed_log_line_is_an_error_with_its_line_number_and_a_fix() {
    let shop_rules = &shop_rules();
    let shop_log: &str = &shop_log();
    let folder = Folder::new("unreadable");
    folder.write("rules.ron", shop_rules);
    for (line, fix) in [
        (r#"{"event":"charged","#, "--skip-invalid"),
        (r#"{"event":"charged"}"#, "--time-field"),
        (r#"{"event":"charged","ts":1500}"#, "--time-unit"),
        (r#"{"event":"charged","ts":"01/03/2026"}"#, "2026-03-01T"),
        (r#"rged","ts":1500}"#, "`{` is missing"),
    ] {
        folder.write("log.jsonl", format!("{shop_log}{line}\n"));
        let error = folder.expect(2, "judge log.jsonl --rules rules.ron");
        assert!(error.contains("log.jsonl:6: ") && error.contains(fix), "{error}");
    }
}

#[test]
fn a_rule_with_a_misspelt_event_or_field_is_inconclusive_on_a_log() {
    let shop_log: &str = &shop_log();
    let folder = Folder::new("misspelt");
    for (rule, note) in [
        (
            r#"Never(event: "refundd")"#,
            "did you mean `refunded`?); names seen: charged, refunded, shipped",
        ),
        (r#"Never(event: (name: "charged", where: {"amont": Below(0)}))"#, "has `amont`"),
        (r#"Exclusive(events: ["shipped", "refundd"], per: "order.id")"#, "`refundd`"),
        (r#"AtMostOnce(event: "charged", per: "order")"#, "has no field `order`"),
    ] {
        let rules = format!(r#"{{"fine": Sometimes(event: "charged"), "r": {rule}}}"#);
        folder.verdicts(&rules, shop_log, "");
        let output = folder.expect(3, "judge log.jsonl --rules rules.ron");
        assert!(output.contains(note), "{output}");
    }
    let trusting = r#"{"r": Never(event: "panic", trust_names: true)}"#;
    assert_eq!(folder.verdicts(trusting, shop_log, ""), "holds");
}

#[test]
fn events_with_equal_timestamps_are_ordered_only_within_one_file() {
    let folder = Folder::new("ties");
    let rules = r#"{"r": Precedes(first: "a", then: "b")}"#;
    let [a, b] = ["a", "b"].map(|name| format!("{{\"time_ms\":5,\"event\":\"{name}\"}}\n"));
    assert_eq!(folder.verdicts(rules, format!("{b}{a}"), ""), "violated");
    folder.write("other.jsonl", &a);
    assert_eq!(folder.verdicts(rules, &b, "other.jsonl"), "holds");
}

#[test]
fn the_ten_example_rules_in_the_book_hold_on_a_correct_log() {
    let page = &read_file("book/src/rules.md");
    let recipes = page.split("```ron\n").nth(2).unwrap().split("```").next().unwrap();
    let line = |(time, event, order): (u32, &str, u32)| {
        let fields = r#""amount":5,"free":0,"term":1,"node":"n""#;
        format!(
            r#"{{"time_ms":{time},"event":"{event}","order":{order},"version":{time},{fields}}}"#
        )
    };
    let log = [
        (0, "elected", 0),
        (1, "charged", 1),
        (2, "view.updated", 1),
        (3, "stock.updated", 1),
        (4, "shipped", 1),
        (5, "view.updated", 1),
        (6, "charged", 2),
        (7, "refunded", 2),
        (8, "view.updated", 2),
    ];
    let verdicts = Folder::new("recipes").verdicts(recipes, log.map(line).join("\n"), "");
    assert_eq!(verdicts, ["holds"; 10].join(" "));
}
