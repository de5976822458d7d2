//! The law of short scripts. A run with at most five scripted requests and three injected faults shows
//! all that precede its violation, or its end:
//!
//! ```text
//!   each request · each fault · each restart, with the decision of a log · what a node catches up on
//! ```
//!
//! The law compares the story and the diagram with the run's exported events and its JSON result, so it
//! shares no code with them.

use crate::{amount::amount, parallel::map_in_parallel, repository::shipped_where};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;
use std::{fs, path::Path, process::Command};

/// For each class of faults, the words of which a step about it has one.
const FAULT_WORDS: [(&str, &[&str]); 9] = [
    ("crash", &["crashed"]),
    ("wipe", &["crashed"]),
    ("pause", &["paused"]),
    ("cut", &["a partition"]),
    ("lose", &["was lost"]),
    ("delay", &["took", "had sent at", "delay"]),
    ("duplicate", &["again"]),
    ("clock", &["clock"]),
    ("slow", &["slow"]),
];
const DISK_WORDS: &[&str] = &["disk", "sync", "bit rot"];

/// A row of `sequence.csv`.
#[derive(Clone)]
struct Row {
    /// The number of its step, if it has one.
    step: Option<usize>,
    at: u64,
    from: String,
    label: String,
}

/// What the commands print about one run.
#[derive(Clone)]
struct Printed {
    result: Value,
    events: Vec<Value>,
    screen: String,
    /// The steps of the report.
    story: Vec<String>,
    diagram: Vec<Row>,
}

fn time(event: &Value) -> u64 {
    event["time_ns"].as_u64().unwrap()
}

/// Formats nanoseconds as a story does.
fn seconds(at: u64) -> String {
    format!("{}.{:03}s", at / 1_000_000_000, at / 1_000_000 % 1_000)
}

impl Printed {
    /// Returns `None` unless the run has at most five requests and three injected faults.
    fn of(name: &str, text: &str) -> Option<Self> {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("scripts").join(name);
        _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("script.ron"), text).unwrap();
        let call = |options: &str| {
            let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
            command.current_dir(&folder).args(["run", "script.ron@1"]).args(options.split(' '));
            let output = command.output().unwrap();
            let errors = String::from_utf8_lossy(&output.stderr);
            assert!(!output.stdout.is_empty() && !errors.contains("panicked"), "{name}: {errors}");
            String::from_utf8(output.stdout).unwrap()
        };

        let result = serde_json::from_str::<Value>(&call("--format json")).unwrap()[0].take();
        let faults = result["counters"]["faults"].as_object().unwrap().values();
        let injections: u64 = faults.map(|fault| fault["fired"].as_u64().unwrap()).sum();
        if 3 < injections || 5 < result["counters"]["operations"]["invoked"].as_u64().unwrap() {
            return None;
        }

        let screen = call("--report --export events");
        let read = |file| fs::read_to_string(folder.join("reports/script/1").join(file));
        let events = read("events.jsonl").unwrap();
        let page = read("report.html").unwrap();
        let list = page.split_once("<ol class=\"steps\">\n").map_or("", |(_, list)| list);
        let items = list.lines().take_while(|line| line.starts_with("<li"));
        let rows = read("sequence.csv").unwrap_or_default();
        let row = |line: &str| {
            let cells: Vec<&str> = line.splitn(5, ',').collect();
            let from = cells[2].to_owned();
            let label = cells[4].to_owned();
            Row { step: cells[0].parse().ok(), at: cells[1].parse().unwrap(), from, label }
        };
        Some(Self {
            result,
            events: events.lines().map(|line| serde_json::from_str(line).unwrap()).collect(),
            screen,
            story: items.map(str::to_owned).collect(),
            diagram: rows.lines().skip(1).map(row).collect(),
        })
    }

    /// Returns the time of the last event that the earliest violation cites.
    fn horizon(&self) -> u64 {
        let witnesses = self.result["checks"].as_array().unwrap().iter().map(|it| &it["witness"]);
        let last = |witness: &Value| {
            witness["citations"].as_array()?.iter().filter_map(|it| it["at_ns"].as_u64()).max()
        };
        witnesses.filter_map(last).min().unwrap_or(u64::MAX)
    }

    fn named(&self, name: &str) -> impl Iterator<Item = &Value> {
        let horizon = self.horizon();
        self.events.iter().filter(move |event| event["event"] == name && time(event) <= horizon)
    }

    /// Returns whether the diagram has such a row at an event, and the story the step of that row.
    fn shows(&self, event: &Value, words: &[&str]) -> bool {
        self.diagram.iter().any(|row| {
            (row.at == time(event) && event["node"] == row.from.as_str())
                && words.iter().any(|word| row.label.contains(word))
                && row.step.is_none_or(|step| step <= self.story.len())
        })
    }

    fn mentions(&self, words: &[&str]) -> bool {
        let has_word = |text: &String| words.iter().any(|word| text.contains(word));
        self.story.iter().any(has_word) && self.diagram.iter().any(|row| has_word(&row.label))
    }

    fn breaches(&self) -> Vec<String> {
        let mut breaches = Vec::new();
        let mut require = |is_shown: bool, what: &str, event: &Value| {
            breaches.extend((!is_shown).then(|| format!("{what}: {event}")));
        };
        for request in self.named("request") {
            // The failure of a system names a request by the work on it.
            let is_named = self.story.iter().any(|it| it.contains(&format!("#{})", request["op"])));
            require(self.shows(request, &[""]) || is_named, "request", request);
        }
        for crash in self.named("node.crashed") {
            require(self.shows(crash, &["crashed", "was "]), "crash", crash);
        }
        for boot in self.named("node.booted").filter(|boot| 0 < time(boot)) {
            require(self.shows(boot, &["restarted"]), "restart", boot);
            let is_log = self.result["counters"]["steps"].get("ChainChecksums").is_some();
            let has_read = self.named("node.crashed").all(|crash| time(crash) != time(boot));
            let is_decided = self.shows(boot, &["replayed", "found that"]);
            require(!is_log || !has_read || is_decided, "decision", boot);
            if let Some(change) = self.catch_up(boot) {
                require(self.shows(change, &[""]), "catch-up", change);
            }
        }
        // The events do not say when the other faults come, so only a pass must have them all.
        let faults = self.result["counters"]["faults"].as_object().unwrap().values();
        for fault in faults.filter(|it| it["effects"] != 0 && self.horizon() == u64::MAX) {
            let class = fault["class"].as_str().unwrap();
            let known = FAULT_WORDS.iter().find(|(name, _)| class.contains(name));
            require(self.mentions(known.map_or(DISK_WORDS, |(_, words)| words)), "fault", fault);
        }

        // With a fault, the terminal has the story too.
        let has_fault = self.story.iter().any(|step| step.contains("class=\"fault"));
        for request in self.named("request").filter(|it| has_fault && self.shows(it, &[""])) {
            let start = format!("{} ", seconds(time(request)));
            let is_printed = self.screen.lines().any(|line| line.trim_start().starts_with(&start));
            require(is_printed, "terminal", request);
        }
        breaches
    }

    /// Returns the first change that a restarted node has taken over from the time before its restart.
    fn catch_up(&self, boot: &Value) -> Option<&Value> {
        let is_same = |one: &Value, other: &Value| {
            ["event", "key", "value", "txn", "decision"]
                .iter()
                .all(|field| one[field] == other[field])
        };
        let changes = ["value.stored", "value.deleted", "txn.decided"];
        let changes: Vec<&Value> = changes.iter().flat_map(|name| self.named(name)).collect();
        let is_overdue = |change: &&Value| {
            let mut earlier =
                changes.iter().filter(|it| time(it) <= time(boot) && is_same(it, change));
            (change["node"] == boot["node"] && time(boot) < time(change))
                && earlier.clone().next().is_some()
                && earlier.all(|it| it["node"] != boot["node"])
        };
        changes.iter().copied().filter(is_overdue).min_by_key(|change| time(change))
    }
}

/// A protocol and its checks, its nodes, and its requests, in which `#` is a number.
type Template = (&'static str, &'static [&'static str], &'static [&'static str]);

const REGISTER: &[&str] = &["Write(key: 0, value: #)", "Write(key: 1, value: #)", "Read(key: 0)"];
const TEMPLATES: [Template; 6] = [
    ("Wal(), checks: [Recovery, Linearizable]", &["p"], REGISTER),
    ("Raft(), clients: (server: Leader), checks: [Linearizable]", &["n0", "n1", "n2"], REGISTER),
    ("PrimaryReplica(), clients: (server: Leader), checks: [Takeover]", &["n1", "n2"], REGISTER),
    (
        r#"Quorum(n: 3, w: 2, r: 1, anti_entropy: Every("200ms")), checks: [Linearizable]"#,
        &["r1", "r2", "r3"],
        &["Write(key: 0, value: #)", "Delete(key: 0)", "Read(key: 0)"],
    ),
    (
        "TwoPhaseCommit(participants: 2), checks: [AtomicCommit, Durability]",
        &["c", "p1", "p2"],
        &["Transfer(from: 0, to: 1, amount: #)"],
    ),
    (
        r#"System(
            databases: {"db": (tables: {"orders": (key: "order")})},
            services: {"app": (database: "db", handlers: [(on: Request("buy"), do: [
                Compute(Fixed("30ms")), Insert("orders", {"status": "placed"}), Emit("bought"),
            ])])},
        ), checks: [Rules({"once": AtMostOnce(event: "bought", per: "order")})]"#,
        &["app1", "db1"],
        &[r#"Call(to: "app.buy", fields: {"order": #})"#],
    ),
];

fn generate(seed: u64) -> String {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut below = |bound: usize| random.random_range(0..bound);
    let (protocol, nodes, asks) = TEMPLATES[seed as usize % TEMPLATES.len()];

    let mut requests = Vec::new();
    for index in 1..=1 + below(5) {
        let ask = asks[below(asks.len())].replace('#', &index.to_string());
        requests.push(format!(r#"(at: "{}ms", client: {index}, ask: {ask})"#, 200 * index + 200));
    }
    let mut faults = Vec::new();
    for index in 0..below(4) {
        let node = nodes[below(nodes.len())];
        let span = 20 + below(300);
        let action = match below(7) {
            0 => format!(r#"Pause(node: "{node}", for: "{span}ms")"#),
            1 if 1 < nodes.len() => {
                format!(r#"Cut(groups: [Nodes(["{node}"]), Rest], for: "{span}ms")"#)
            }
            2 => format!(r#"FailForce(node: "{node}", down: "{span}ms")"#),
            3 => format!(r#"BadDisk(node: "{node}", how: Lies, for: "{span}ms")"#),
            _ => format!(r#"Crash(node: "{node}", down: "{span}ms")"#),
        };
        // Just before a request, or during it.
        let at = 390 + 200 * below(requests.len()) + below(20);
        faults.push(format!(r#"(id: "f{index}", when: At("{at}ms"), do: {action})"#));
    }
    format!(
        r#"Scenario(title: "Script {seed}", protocol: {protocol}, workload: Requests([{}]), faults: [{}],
            budget: Unlimited, run: (for: "4s", quiet_tail: "2s"))"#,
        requests.join(", "),
        faults.join(", "),
    )
}

/// Asserts the law for these named scenarios, of which at least half must be short scripts.
fn assert_law(scenarios: &[(String, String)]) {
    let outcomes = map_in_parallel(scenarios, |(name, text)| {
        let breaches = Printed::of(name, text)?.breaches();
        Some(breaches.iter().map(|breach| format!("{name}: {breach}\n")).collect::<String>())
    });
    let checked: Vec<String> = outcomes.into_iter().flatten().collect();
    assert!(scenarios.len() <= 2 * checked.len(), "only {} runs qualify", checked.len());
    let broken = checked.iter().filter(|breaches| !breaches.is_empty()).count();
    assert_eq!(broken, 0, "of {} runs:\n{}", checked.len(), checked.concat());
}

#[test]
#[ignore = "slow"]
fn a_generated_script_shows_each_request_fault_and_recovery() {
    let seeds = 0..amount(6, 120);
    assert_law(
        &seeds.map(|seed| (format!("generated_{seed}"), generate(seed))).collect::<Vec<_>>(),
    );
}

#[test]
#[ignore = "slow"]
fn a_shipped_script_shows_each_request_fault_and_recovery() {
    let scripts = shipped_where(|it| {
        it.text.contains("workload: Requests(") && it.text.matches("ask:").count() <= 5
    });
    assert_law(&scripts.into_iter().map(|it| (it.name, it.text)).collect::<Vec<_>>());
}

#[test]
fn a_picture_without_a_request_a_fault_or_a_recovery_breaks_the_law() {
    for (name, mutants) in [
        (
            "catch_up",
            &[("read key 0", "request"), ("crashed", "crash"), ("deleted", "catch-up")][..],
        ),
        ("crashes_in_recovery", &[("restarted", "restart"), ("replayed", "decision")]),
    ] {
        let printed = Printed::of(name, &super::mechanisms::scenario(name)).unwrap();
        assert_eq!(printed.breaches(), [""; 0]);
        for (word, breach) in mutants {
            let mut mutant = printed.clone();
            mutant.diagram.retain(|row| !row.label.contains(word));
            assert!(mutant.breaches().iter().any(|it| it.starts_with(breach)), "{name}: {word}");
        }
    }
}
