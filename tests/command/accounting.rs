//! A run passes only if it covered everything that the scenario specifies.
//!
//! ```text
//!   requests · deadlines · rules · checks · faults · seeds ──▶ unknown with a reason, or a warning
//!   presets and components of System ────────────────────────▶ left out
//! ```
//!
//! Each gap has a counterpart without it, which gets a definite verdict.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use serde_json::Value;
use splitbrain::{
    base::text::source::EditedText,
    scenario::{load::load, registry::Registry},
};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// `place` stores nothing, which an audit reveals.
const AUDIT: &str = r#"Scenario(
    title: "An audit after the faults",
    protocol: System(
        databases: {"db": (tables: {"orders": (key: "order")})},
        services: {"shop": (database: "db", handlers: [
            (on: Request("place"), do: [Reply]),
            (on: Request("audit"), do: [Read("orders")]),
        ])},
    ),
    workload: Calls([
        (to: "shop.place", think: "10ms", operations_max: 3, fields: {"order": Between(3, 3)}),
        (to: "shop.audit", think: "100ms", operations_max: 3, from: "4s", fields: {"order": Sequence}),
    ]),
    checks: [Rules({"kept": Exclusive(events: ["shop.place.succeeded", "shop.audit.refused"], per: "order")})],
    run: (for: "6s", quiet_tail: "3s"),
)"#;

/// The cached price expires at 4 s, after the quiet tail has stopped the reader.
const READER: &str = r#"Scenario(
    title: "A reader stops at the quiet tail",
    protocol: System(
        databases: {"db": (tables: {"prices": (key: "item", initial: {"price": 100})})},
        caches: {"redis": (key: "item", ttl: "4s")},
        services: {"app": (database: "db", handlers: [
            (on: Request("set"), do: [Update("prices", {"price": 80})]),
            (on: Request("get"), do: [CacheGet(cache: "redis", on_miss: [Read("prices"), CacheFill("redis")])]),
        ])},
    ),
    workload: Calls([
        (to: "app.get", think: "100ms", until: "9s", fields: {"item": Is(1)}),
        (to: "app.set", think: "100ms", from: "1s", operations_max: 1, fields: {"item": Is(1)}),
    ]),
    checks: [Rules({"served": LeadsTo(after: "prices.updated", any_of: "app.get.succeeded", per: ["item", "price"], within: "5s")})],
    run: (for: "10s", quiet_tail: "7s"),
)"#;

/// A quarter of the paid orders never ship.
const SHIPPING: &str = r#"Scenario(
    title: "A deadline after the end of the run",
    protocol: System(
        externals: {"psp": (operations: {"charge": ()}), "carrier": (operations: {"ship": (refuses: "25%")})},
        services: {"shop": (handlers: [(on: Request("buy"), do: [Call(to: "psp.charge"), Call(to: "carrier.ship")])])},
    ),
    workload: Calls([(to: "shop.buy", rate: "20/s", until: "2s", fields: {"order": Unique})]),
    checks: [Rules({"shipped": LeadsTo(after: "psp.charge", any_of: "carrier.ship", per: "order", within: "1min")})],
    run: (for: "5s"),
)"#;

/// Every event `copied` has `copy` equal to `amount`, and `minus` equal to its negation.
const COPIES: &str = r#"Scenario(
    title: "Fields in filters",
    protocol: System(services: {"app": (handlers: [
        (on: Request("go"), do: [Set({"copy": "$amount", "minus": "-$amount"}), Emit("copied")]),
    ])}),
    workload: Calls([(to: "app.go", think: "100ms", until: "1s", fields: {"amount": Between(1, 50), "other": Is(99)})]),
    checks: [Rules({"x": Never(event: (name: "copied", where: {FILTER}))})],
    run: (for: "2s"),
)"#;

/// A scenario file in a folder of its own.
struct Scenario(PathBuf);

impl Scenario {
    fn new(name: &str, text: &str) -> Self {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("accounting").join(name);
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("s.ron"), text).unwrap();
        Self(folder)
    }

    /// Copies the shipped scenario at `path` into the test folder `name`.
    fn shipped(name: &str, path: &str) -> Self {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("scenarios/{path}.ron"));
        Self::new(name, &fs::read_to_string(path).unwrap())
    }

    /// Returns a copy in which `from` is replaced.
    fn with(&self, from: &str, to: &str) -> Self {
        let text = fs::read_to_string(self.0.join("s.ron")).unwrap();
        assert!(text.contains(from), "{from}");
        let name = format!("{}_", self.0.file_name().unwrap().to_str().unwrap());
        Self::new(&name, &text.replace(from, to))
    }

    /// Runs a command that must exit with `code`, and returns its stdout and stderr.
    fn call(&self, code: i32, line: &str) -> (String, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        let output = command.current_dir(&self.0).args(line.split(' ')).output().unwrap();
        let [stdout, stderr] =
            [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
        assert_eq!(output.status.code(), Some(code), "{line}: {stdout}{stderr}");
        (stdout, stderr)
    }

    fn json(&self, code: i32, line: &str) -> Value {
        let (stdout, _) = self.call(code, &format!("{line} --format json"));
        serde_json::from_str::<Value>(&stdout).unwrap()[0].take()
    }

    /// Asserts that a command reports each text on its screen, in JSON and in JUnit.
    fn assert_reports(&self, code: i32, line: &str, texts: &[&str]) {
        let (stdout, stderr) = self.call(code, &format!("{line} --junit junit.xml"));
        let screen = (stdout + &stderr).split_whitespace().collect::<Vec<_>>().join(" ");
        let junit = fs::read_to_string(self.0.join("junit.xml")).unwrap();
        let json = self.json(code, line);
        let json = format!("{}{}", json["gaps"], json["left_out"]);
        for (text, output) in
            texts.iter().flat_map(|text| [&screen, &json, &junit].map(|it| (text, it)))
        {
            assert!(output.contains(text), "{line}: `{text}` is not in {output}");
        }
    }

    fn assert_run_and_sweep_report(&self, code: i32, texts: &[&str]) {
        self.assert_reports(code, "run s.ron", texts);
        self.assert_reports(code, "sweep s.ron -n 2", texts);
    }

    fn assert_no_gaps(&self, code: i32) {
        assert_eq!(self.json(code, "run s.ron")["gaps"], Value::Array(Vec::new()));
    }
}

#[test]
fn clients_that_start_in_the_quiet_tail_send_their_calls() {
    let audit = Scenario::new("audit", AUDIT);
    assert_eq!(audit.json(1, "run s.ron")["counters"]["operations"]["invoked"], 6);
    audit.with(r#"from: "4s""#, r#"from: "3s""#).assert_no_gaps(1);
}

#[test]
#[ignore = "slow"]
fn every_workload_can_send_requests_in_the_quiet_tail() {
    let invoked = |protocol: &str, workload: &str| {
        let text = format!(
            r#"Scenario(title: "t", protocol: {protocol}(), workload: {workload}, checks: [],
                run: (for: "400ms", quiet_tail: "300ms"))"#
        );
        let json = Scenario::new("workloads", &text).json(0, "run s.ron");
        json["counters"]["operations"]["invoked"].as_u64().unwrap()
    };
    let listed = r#"Requests([(at: "0s", ask: Read(key: 1)), (at: "200ms", ask: Read(key: 1))])"#;
    assert_eq!(invoked("Quorum", listed), 2);
    assert_eq!(invoked("Quorum", r#"Registers(from: "200ms", operations_max: 3)"#), 3);
    for (protocol, workload) in [
        ("Quorum", r#"Registers(think: "20ms""#),
        ("Quorum", r#"ReadAfterWrite(gap: "20ms""#),
        ("Outbox", r#"Appends(rate: "100/s""#),
    ] {
        let stopped = invoked(protocol, &format!("{workload})"));
        let continued = invoked(protocol, &format!("{workload}, in_quiet_tail: Continue)"));
        assert!(0 < stopped && 2 * stopped < continued, "{workload}: {stopped}, {continued}");
    }
}

#[test]
#[ignore = "slow"]
fn requests_scheduled_after_the_run_ends_make_a_pass_inconclusive() {
    let late = Scenario::new("late", &AUDIT.replace(r#"from: "4s""#, r#"from: "7s""#));
    late.assert_run_and_sweep_report(3, &["the workload ends at 6s, before clients start at 7s"]);
    let listed = r#"Scenario(title: "t", protocol: Quorum(), checks: [Linearizable], run: (for: "1s"),
        workload: Requests([(at: "0s", ask: Write(key: 1, value: 1)), (at: "100ms", ask: Read(key: 1)),
                            (at: "2s", ask: Read(key: 1))]))"#;
    let listed = Scenario::new("listed", listed);
    listed.assert_run_and_sweep_report(3, &["before its last 1 request from 2s on"]);
    listed.with(r#"for: "1s""#, r#"for: "3s""#).assert_no_gaps(0);
}

#[test]
#[ignore = "slow"]
fn requests_unsent_at_the_quiet_tail_are_inconclusive_only_if_they_hide_a_violation() {
    let cut = Scenario::new("cut", &AUDIT.replace(r#"from: "4s""#, r#"from: "2850ms""#));
    let warning = "the quiet tail stops these clients after 2 of their 3 requests";
    cut.assert_run_and_sweep_report(3, &[warning, "it is violated if clients continue"]);
    let stored = cut.with("[Reply]", r#"[Insert("orders", {})]"#);
    stored.assert_run_and_sweep_report(0, &[warning]);
}

#[test]
#[ignore = "slow"]
fn requests_unsent_at_the_run_end_are_inconclusive_only_if_they_hide_a_violation() {
    let cut = Scenario::new("outlasts", &AUDIT.replace(r#"from: "4s""#, r#"from: "5850ms""#));
    let warning = "the run ends after 2 of these clients";
    cut.assert_run_and_sweep_report(3, &[warning, "if clients send all their requests"]);
    let stored = cut.with("[Reply]", r#"[Insert("orders", {})]"#);
    stored.assert_run_and_sweep_report(0, &[warning]);
}

#[test]
#[ignore = "slow"]
fn requests_unsent_at_the_until_time_are_inconclusive_only_if_they_hide_a_violation() {
    let text = AUDIT.replace(r#"from: "4s""#, r#"from: "4s", until: "4150ms""#);
    let cut = Scenario::new("until", &text);
    let warning = "`until` is reached after 2 of these clients";
    cut.assert_run_and_sweep_report(3, &[warning, "all their requests: raise or remove"]);
    cut.with("[Reply]", r#"[Insert("orders", {})]"#).assert_reports(0, "run s.ron", &[warning]);
    cut.with("4150ms", "5s").assert_no_gaps(1);
    // Without `operations_max`, stopping at `until` leaves no request unsent.
    let refusing = cut.with("services:", r#"intended: ["shop.audit"], services:"#);
    refusing.with("operations_max: 3, from", "from").assert_no_gaps(0);
    // The workload as a whole ends with the last `until`.
    let all = cut.with(r#"think: "10ms""#, r#"think: "10ms", until: "1s""#);
    all.assert_reports(3, "run s.ron", &[warning]);
}

#[test]
#[ignore = "slow"]
fn a_run_is_inconclusive_if_idle_clients_would_have_caused_a_violation() {
    let audit = r#"think: "100ms", operations_max: 3, from: "4s""#;
    let silent = AUDIT.replace(audit, r#"rate: "10/s", from: "1s", until: "1000001us""#);
    let (silent, warning) = (Scenario::new("silent", &silent), "happen to send no request");
    silent.assert_run_and_sweep_report(3, &["it is violated if the clients that sent nothing"]);
    silent.with("[Reply]", r#"[Insert("orders", {})]"#).assert_reports(0, "run s.ron", &[warning]);
    let place = r#"think: "10ms", operations_max: 3"#;
    let idle = silent.with(place, r#"rate: "10/s", until: "1us""#);
    let idle = idle.with(r#"{"kept""#, r#"{"never": Never(event: "shop.audit.refused"), "kept""#);
    assert!(!idle.call(3, "run s.ron").0.contains(" holds "));
}

#[test]
#[ignore = "slow"]
fn a_run_is_inconclusive_if_only_late_requests_of_idle_clients_cause_a_violation() {
    // The first row appears after 1,800 requests at the clients' rate.
    let text = r#"Scenario(
        title: "Idle clients",
        protocol: System(
            databases: {"db": (schema: "CREATE TABLE jobs (id serial PRIMARY KEY, lost boolean DEFAULT false);")},
            services: {"app": (database: "db", handlers: [
                (on: Request("purge"), do: [Sql("UPDATE jobs SET lost = true")]),
                (on: Timer(name: "enqueue", every: "30min"), do: [Sql("INSERT INTO jobs DEFAULT VALUES")]),
            ])},
        ),
        workload: Calls([(to: "app.purge", rate: "1/s", until: "1us")]),
        checks: [Rules({"kept": Always(no_rows: "SELECT id FROM jobs WHERE lost")})],
        run: (for: "1h"),
    )"#;
    let late = Scenario::new("silent_until_late", text);
    late.assert_reports(
        3,
        "run s.ron",
        &["the clients that sent nothing do send, after their `until`"],
    );
    let harmless = late.with("lost = true", "lost = false");
    harmless.assert_reports(0, "run s.ron", &["happen to send no request"]);
}

#[test]
#[ignore = "slow"]
fn a_leads_to_rule_unmet_only_because_clients_stopped_is_inconclusive() {
    let reader = Scenario::new("reader", READER);
    let texts = ["`until` is 9s, but clients stop at 3s", "is met only if clients continue"];
    reader.assert_run_and_sweep_report(3, &texts);
    reader.with(r#"until: "9s""#, r#"until: "9s", in_quiet_tail: Continue"#).assert_no_gaps(0);
    reader.with(r#"until: "9s", "#, "").assert_reports(3, "run s.ron", &texts[1..]);
    // The violation counts if the reads would not have helped, or if the scenario ends them itself.
    reader.with(r#"ttl: "4s""#, r#"ttl: "1min""#).assert_reports(1, "run s.ron", &texts[..1]);
    reader.with(r#"until: "9s""#, r#"until: "3s""#).assert_no_gaps(1);
}

#[test]
#[ignore = "slow"]
fn an_unmet_leads_to_rule_with_a_deadline_after_the_run_is_inconclusive() {
    let shipping = Scenario::new("shipping", SHIPPING);
    shipping.assert_run_and_sweep_report(3, &["unmet and not yet due"]);
    shipping.call(3, "sweep s.ron -n 2 --require-exercised 100%");
    shipping.with(r#""1min""#, r#""1s""#).assert_no_gaps(1);
    shipping.with(r#""25%""#, r#""0%""#).assert_no_gaps(0);
}

#[test]
#[ignore = "slow"]
fn an_unmet_leads_to_rule_passes_only_if_it_was_triggered_just_before_the_run_ended() {
    let text = SHIPPING.replace(r#"refuses: "25%""#, r#"latency: Fixed("300ms")"#);
    let busy = Scenario::new("busy", &text.replace(r#"until: "2s", "#, "").replace("1min", "2s"));
    let note = busy.json(0, "run s.ron")["checks"][0]["note"].take();
    assert!(note.as_str().unwrap().contains("not yet due"), "{note}");
    busy.with("300ms", "900ms").assert_reports(3, "run s.ron", &["unmet and not yet due"]);
    busy.with(r#""2s""#, r#""1min""#).assert_reports(3, "run s.ron", &["unmet and not yet due"]);
}

#[test]
fn a_run_with_its_expected_violation_passes_even_if_another_rule_is_not_yet_due() {
    let rules =
        r#"expect: Violates("rules.free"), checks: [Rules({"free": Never(event: "psp.charge"), "#;
    let expected = Scenario::new("expected", &SHIPPING.replace("checks: [Rules({", rules));
    assert_eq!(expected.json(0, "run s.ron")["checks"][1]["verdict"], "not_exercised");
}

#[test]
#[ignore = "slow"]
fn unfinished_work_is_inconclusive_if_the_check_deadline_is_after_the_run() {
    let text = r#"Scenario(title: "t", protocol: TwoPhaseCommit(), budget: Unlimited,
        workload: Transfers(rate: "50/s", until: "500ms"),
        faults: [(id: "x", when: After(event: Deliver("Yes"), node: "c", nth: 5), do: Crash(node: Node("c"), down: "forever"))],
        checks: [Conservation, CHECK], run: (for: "3s", quiet_tail: "2s"))"#;
    for check in [r#"Progress(within: "1min")"#, r#"NoBlocking(limit: "1min")"#] {
        let blocked = Scenario::new("blocked", &text.replace("CHECK", check));
        blocked.assert_reports(3, "run s.ron", &["some work is slow or unfinished"]);
        blocked.with("1min", "1s").call(1, "run s.ron");
        blocked.with("forever", "20ms").call(0, "run s.ron");
    }
}

#[test]
#[ignore = "slow"]
fn a_rule_filter_can_compare_two_fields_of_an_event() {
    for (filter, code, verdict) in [
        (r#""copy": Is("$amount")"#, 1, "violated"),
        (r#""copy": IsNot("$amount")"#, 0, "holds"),
        (r#""copy": Is("$other")"#, 0, "holds"),
        (r#""copy": OneOf(["$other", "$amount"])"#, 1, "violated"),
        (r#""minus": Is("-$amount")"#, 1, "violated"),
        (r#""minus": Is("$amount")"#, 0, "holds"),
        (r#""copy": Is("$amont")"#, 3, "not_exercised"),
    ] {
        let copies = Scenario::new("copies", &COPIES.replace("FILTER", filter));
        assert_eq!(copies.json(code, "run s.ron")["checks"][0]["verdict"], verdict, "{filter}");
    }
}

#[test]
fn a_dollar_name_in_a_log_filter_matches_the_field_or_the_literal_text() {
    let rules = r#"Rules({"x": Never(event: (name: "paid", where: {"sum": Is("$limit")}))})"#;
    let folder = Scenario::new("log", rules);
    for (fields, code) in [
        (r#""sum": 7, "limit": 7"#, 1),
        (r#""sum": 7, "limit": 8"#, 0),
        (r#""sum": "$limit""#, 1),
        (r#""sum": 7"#, 3),
    ] {
        let line =
            format!("{{\"time\": \"2024-01-01T00:00:00Z\", \"event\": \"paid\", {fields}}}\n");
        fs::write(folder.0.join("log.jsonl"), line).unwrap();
        folder.call(code, "judge log.jsonl --rules s.ron");
    }
}

#[test]
#[ignore = "slow"]
fn a_check_that_does_not_apply_has_no_verdict() {
    let cdc = Scenario::shipped("cdc", "cdc/swarm");
    let (explored, _) = cdc.call(3, "explore s.ron --set checks=[Publication] --max-states 20");
    assert!(
        explored.contains("not judged: publication.no_loss, publication.no_phantom"),
        "{explored}"
    );
    let line = "run s.ron --set checks=[Publication]";
    cdc.assert_reports(3, line, &["the check `Publication` does not apply to Cdc"]);
    for check in cdc.json(3, line)["checks"].as_array().unwrap() {
        assert!(check["verdict"] == "unknown" || check["verdict"] == "not_exercised", "{check}");
    }
}

#[test]
fn the_goodput_check_on_a_system_is_inconclusive_only_if_it_limits_attempts() {
    let text = r#"Scenario(title: "t", checks: [Goodput(within: "200ms")], run: (for: "2s"),
        protocol: System(services: {"api": (handlers: [(on: Request("get"), do: [Reply])])}),
        workload: Calls([(to: "api.get", rate: "50/s", until: "1s")]),
        faults: [(id: "stall", when: At("100ms"), do: Pause(node: Node("api1"), for: "200ms"))])"#;
    let goodput = Scenario::new("goodput", text);
    assert!(goodput.json(0, "sweep s.ron -n 3")["failing_share_max"].as_f64().unwrap() < 0.7);
    goodput.json(0, "sweep s.ron -n 3 --require-exercised goodput.attempts=0");
    let asked = goodput.with("Goodput(", "Goodput(attempts: 3, ");
    asked.assert_reports(3, "sweep s.ron -n 3", &["`attempts` cannot be checked"]);
}

#[test]
fn a_sweep_does_not_claim_a_staleness_property_that_has_no_bound() {
    let text = r#"Scenario(title: "t", checks: [Staleness(k: 1)], run: (for: "1s"),
        protocol: Quorum(r: All),
        workload: ReadAfterWrite(clients: 1, gap: "0ms", writes: 1, rounds: 5))"#;
    let by_versions = Scenario::new("staleness", text);
    let counts = &by_versions.json(0, "sweep s.ron -n 3")["counts"]["properties"];
    assert_eq!(counts["staleness.versions"]["exercised"], 3);
    assert_eq!(counts["staleness.time"]["exercised"], 0);
    by_versions.with("k: 1", "").call(3, "sweep s.ron -n 3");
    by_versions.with("k: 1)", "), Progress").call(0, "sweep s.ron -n 3");
}

#[test]
fn a_fault_that_no_seed_injects_makes_a_sweep_inconclusive() {
    let fault = r#"faults: [(id: "x", when: After(event: Send("Response"), node: "psp1", nth: 999),
        do: Crash(node: Node("shop1"), down: "1ms"))], checks:"#;
    let text = SHIPPING.replace("checks:", fault).replace("25%", "0%");
    let unfired = Scenario::new("unfired", &text);
    unfired.assert_reports(2, "run s.ron", &["the rule `x` never fired"]);
    unfired.assert_reports(3, "sweep s.ron -n 2", &["the fault `x` was injected in no"]);
    unfired.call(0, "sweep s.ron -n 2 --require-exercised x=0");
    let fired = unfired.with("nth: 999", "nth: 1").with(r#"Node("shop1")"#, r#"Node("psp1")"#);
    fired.call(0, "sweep s.ron -n 2");
}

#[test]
#[ignore = "slow"]
fn the_failure_rate_bound_counts_only_seeds_that_exercised_the_property() {
    let text = r#"Scenario(title: "t", run: (for: "1s"),
        protocol: System(services: {"api": (handlers: [(on: Request("get"), do: [Emit("got")])])}),
        workload: Calls([(to: "api.get", rate: "1/s", fields: {"id": Unique})]),
        checks: [Rules({
            "once": AtMostOnce(event: "got", per: "id"),
            "up": AtMostOnce(event: "node.booted", per: "node"),
            "twice": Sometimes(event: (name: "got", where: {"id": Is(2)})),
        })])"#;
    let rare = Scenario::new("rare", text);
    let json = rare.json(0, "sweep s.ron -n 40");
    let exercised = json["counts"]["properties"]["rules.once"]["exercised"].as_u64().unwrap();
    assert!((10..35).contains(&exercised), "{exercised}");
    // The failure rate at which all of these seeds pass with a probability of 5 %.
    for (bound, seeds) in [
        (&json["failing_share_max"], exercised),
        (&json["failing_share_max_by_property"]["rules.once"], exercised),
        (&json["failing_share_max_by_property"]["rules.up"], 40),
    ] {
        let passing = (0..seeds).fold(1.0, |all, _| all * (1.0 - bound.as_f64().unwrap()));
        assert!((passing - 0.05).abs() < 1e-9, "{bound} for {seeds} seeds");
    }
    let warning = format!("{} of 40 seeds did not exercise rules.once", 40 - exercised);
    rare.assert_reports(0, "sweep s.ron -n 40", &[&warning]);
    let (screen, _) = rare.call(0, "sweep s.ron -n 40");
    assert!(screen.contains("of the seeds that exercise rules.once fail"), "{screen}");
    let required = rare.json(0, "sweep s.ron -n 40 --require-exercised rules.once=1");
    let bounds = &required["failing_share_max_by_property"];
    assert_eq!(*bounds, json["failing_share_max_by_property"]);
    assert!(bounds.get("rules.twice").is_none(), "{bounds}");
}

#[test]
#[ignore = "slow"]
fn merge_reports_the_same_coverage_gaps_and_model_limits_as_the_sweep() {
    let reader = Scenario::new("merged", READER);
    let (part, _) = reader.call(3, "sweep s.ron -n 2 --format jsonl");
    fs::write(reader.0.join("part.jsonl"), part).unwrap();
    assert_eq!(reader.call(3, "merge part.jsonl").0, reader.call(3, "sweep s.ron -n 2").0);
    assert_eq!(reader.json(3, "merge part.jsonl"), reader.json(3, "sweep s.ron -n 2"));
}

#[test]
#[ignore = "slow"]
fn run_and_sweep_list_the_differences_from_products_that_they_came_near() {
    let text = r#"Scenario(title: "t", checks: [], run: (for: "100ms"), workload: Calls([]),
        protocol: System(
            databases: {"db": (preset: PostgreSql, tables: {"orders": (key: "order")})},
            brokers: {"kafka": (preset: Kafka, topics: {"changes": ()})},
            connectors: {"cdc": (preset: Debezium, tables: {"orders": "changes"})},
            queues: {"a": (preset: SqsFifo), "b": (preset: RabbitMq), "c": (preset: Sidekiq)},
            caches: {"redis": (key: "order", ttl: "1s")},
            leases: {"locks": (key: "order", ttl: "1s")},
            externals: {"psp": (operations: {"charge": (), "refund": (undoes: "charge")}, idempotency_keys: "24h")},
            services: {"shop": (database: "db", consumer: (preset: Kafka), handlers: [
                (on: Request("place"), do: [Insert("orders", {})]),
            ])},
        ))"#;
    let differences = [
        "can publish a commit that no standby has",
        "max.poll.interval.ms",
        "One leader serves all partitions",
        "after four days",
        "loses later jobs",
        "an invalidated entry can return",
        "grant a lock twice",
        "Stripe rejects a key",
    ];
    let serial = Scenario::new("presets", text)
        .with("preset: PostgreSql,", "preset: PostgreSql, isolation: Serial,");
    let old = serial.with("checks: [],", "checks: [], version: 2,");
    old.assert_run_and_sweep_report(0, &["This saved run keeps the models"]);
    for command in ["run s.ron", "sweep s.ron -n 2"] {
        assert!(!serial.call(0, command).0.contains("left out"));
        let all = serial.call(0, &format!("{command} --verbose")).0;
        let json = serial.json(0, command)["left_out"].to_string();
        assert!(differences.iter().all(|text| all.contains(text) && json.contains(text)), "{all}");
    }
    // The cache restarts, and the lease service does not.
    let crash = r#"faults: [(id: "crash", when: At("10ms"), do: Crash(node: Node("redis1"), down: "10ms"))], checks:"#;
    let crashed = serial.with("checks:", crash);
    crashed.assert_run_and_sweep_report(0, &["an invalidated entry can return"]);
    for command in ["run s.ron", "sweep s.ron -n 2"] {
        let screen = crashed.call(0, command).0;
        let lines: Vec<_> = screen
            .lines()
            .filter(|line| line.contains("line ") && !line.starts_with("warning"))
            .collect();
        let expected = "left out  line 7  redis: Redis restarts from a snapshot, so an invalidated entry can return.";
        assert_eq!(lines, [expected], "{screen}");
    }
    assert!(!Scenario::new("plain", AUDIT).call(1, "run s.ron").0.contains("left out"));
    let redis = Scenario::shipped("redis", "presets/redis_aof");
    redis.assert_reports(0, "sweep s.ron -n 1", &["By default Redis has appendonly no"]);
}

#[test]
#[ignore = "slow"]
fn a_serial_database_is_named_if_its_transactions_share_rows() {
    let text = r#"Scenario(title: "t", checks: [], run: (for: "1s"),
        workload: Calls([(to: "shop.sell", rate: "20/s", until: "500ms", fields: {"seat": Is(1)})]),
        protocol: System(
            databases: {"db": (tables: {"seats": (key: "seat", initial: {"sold": 0})})},
            services: {"shop": (database: "db", handlers: [(on: Request("sell"), do: [Transaction([
                Require(table: "seats", field: "sold", is: Is(0)), Update("seats", {"sold": 1}),
            ])])])},
        ))"#;
    let shared = Scenario::new("serial", text);
    shared.assert_run_and_sweep_report(0, &["`isolation: Serial`"]);
    assert!(!shared.with("Is(1)", "Unique").call(0, "sweep s.ron -n 2").0.contains("Serial"));
    let concurrent = shared.with("(tables:", "(isolation: ReadCommitted, tables:");
    assert!(!concurrent.call(0, "run s.ron --verbose").0.contains("Serial"));
}

#[test]
fn an_excessive_request_rate_is_a_warning_or_error_at_load_time() {
    let diagnostics = |pace: &str| {
        let text = AUDIT.replace(r#"think: "10ms", operations_max: 3"#, pace);
        let loaded = load(&Registry::built_in(), "s", &EditedText::new(&text));
        let is_loaded = loaded.is_ok();
        let found = loaded.map_or_else(|error| error.mistakes, |plan| plan.warnings);
        assert!(found.iter().all(|it| it.span.of(&text) == r#""1000000/s""#), "{found:?}");
        (is_loaded, found.into_iter().map(|it| it.message).collect::<String>())
    };
    let (is_loaded, warning) = diagnostics(r#"rate: "1000000/s""#);
    assert!(is_loaded && warning.contains("about 3000000 requests per client in 3s"), "{warning}");
    let (is_loaded, error) = diagnostics(r#"rate: "1000000/s", clients: 11"#);
    assert!(!is_loaded && error.contains("sends about 11000000 requests"), "{error}");
    assert_eq!(
        diagnostics(r#"rate: "1000000/s", clients: 11, until: "1ms""#),
        (true, String::new())
    );
}

#[test]
fn a_counted_fault_that_the_budget_always_skips_makes_a_sweep_inconclusive() {
    let text = r#"Scenario(title: "A quorum store loses a disk",
        protocol: Quorum(n: 3, r: 2, w: 2),
        workload: Registers(clients: 3, think: "5ms", until: "200ms"),
        faults: [(id: "lost", when: Times(count: 1, within: ("50ms", "150ms")), do: Crash(node: Any, down: "20ms", disk: Wipe))],
        checks: [Linearizable], run: (for: "500ms", quiet_tail: "200ms"))"#;
    let skipped = Scenario::new("skipped", text);
    let budget = "budget: AtMost(unavailable: 1, amnesia: 1)";
    skipped.assert_reports(3, "sweep s.ron -n 2", &["`lost` was injected in no seed", budget]);
    skipped.call(0, "sweep s.ron -n 2 --require-exercised lost=0");
    skipped.with("count: 1", "count: (0, 1)").call(0, "sweep s.ron -n 2");
    let repaired = skipped.with("checks:", &format!("{budget}, checks:"));
    assert_eq!(repaired.json(0, "sweep s.ron -n 2")["gaps"], Value::Array(Vec::new()));
}

#[test]
#[ignore = "slow"]
fn a_pass_names_its_omitted_step_and_says_if_no_run_reached_it() {
    let text = r#"Scenario(title: "Duplicate events without idempotency",
        protocol: SagaChoreography(), ablate: ["IdempotentStep"], network: (duplication: "10%"),
        workload: Orders(rate: "20/s", until: "500ms"),
        checks: [Saga(only: ["at_most_once"])], run: (for: "2s", quiet_tail: "1s"))"#;
    let unreached = Scenario::new("unreached", text);
    unreached.assert_run_and_sweep_report(0, &["the step IdempotentStep, but no run reached it"]);
    unreached
        .with("Choreography()", "Choreography(broker: (producers: Plain))")
        .call(1, "run s.ron");

    let reached = unreached.with("IdempotentStep", "ForceAppend");
    for line in ["run s.ron", "sweep s.ron -n 2"] {
        assert!(reached.call(0, line).0.contains("omitted   the step ForceAppend, which guards"));
        assert_eq!(reached.json(0, line)["omitted_steps"][0]["reached"], true);
    }
}

#[test]
fn the_advice_for_an_unexercised_property_makes_the_sweep_pass() {
    let text = r#"Scenario(title: "The first leader stays", protocol: Raft(),
        workload: Registers(clients: 1, think: "10ms", operations_max: 3),
        checks: [RaftSafety], run: (for: "2s", quiet_tail: "1s"))"#;
    let idle = Scenario::new("advised", text);
    let screen =
        idle.call(3, "sweep s.ron -n 2").0.split_whitespace().collect::<Vec<_>>().join(" ");
    let advised = screen.split('`').find(|part| part.starts_with("RaftSafety(only: ["));
    idle.with("[RaftSafety]", &format!("[{}]", advised.expect(&screen)))
        .call(0, "sweep s.ron -n 2");
}

#[test]
#[ignore = "slow"]
fn a_liveness_violation_says_how_long_a_slow_recovery_takes() {
    let slow = Scenario::shipped("slow", "data_sync/retries_outlast_the_run");
    for line in ["run s.ron", "sweep s.ron -n 1"] {
        assert!(
            slow.call(1, &format!("{line} --set expect=Holds")).0.contains("still catching up")
        );
    }
    let seconds = slow.json(1, "run s.ron --set expect=Holds")["longer_run"]["seconds"].take();
    let seconds = seconds.as_u64().unwrap();
    for (seconds, code) in [(seconds, 0), (seconds - 2, 1)] {
        let length = format!("--set run.for={seconds}s --set run.quiet_tail={}s", seconds - 1);
        slow.call(code, &format!("run s.ron --set expect=Holds {length}"));
    }
}

#[test]
#[ignore = "slow"]
fn relays_with_a_fixed_takeover_timeout_make_no_progress() {
    let text = r#"Scenario(title: "Two outbox relays with a short takeover timeout",
        protocol: Outbox(relays: 2, takeover_after: "10ms", broker: (in_flight_max: 1)),
        network: (latency: Uniform("1ms", "15ms")),
        workload: Appends(clients: 3, rate: "20/s", keys: 3, until: "500ms"),
        checks: [Forgetting], run: (for: "6s", quiet_tail: "5s"))"#;
    let backing_off = Scenario::new("takeover", text);
    backing_off.call(0, "run s.ron");
    let fixed = backing_off.with("checks:", r#"ablate: ["BackOffTakeover"], checks:"#);
    let (screen, _) = fixed.call(1, "sweep s.ron -n 1");
    assert!(screen.contains("no progress after") && screen.contains("safeguard"), "{screen}");
}
