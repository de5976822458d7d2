//! A passing sweep says which risks it never took, and which rules could not have failed.
//!
//! Each case is a small system with a mistake, beside the same system without it.

use super::{gaps, save_scenario, sweep};
use crate::why::commands::{json, scratch, shell, stdout};

const BUY: &str = r#"Sql("SELECT id FROM tickets WHERE seat = $seat"),
    If(when: "$rows = 0", then: [Sql("INSERT INTO tickets (seat) VALUES ($seat)")], else: [Refuse("taken")])"#;
const ENQUEUE: &str = r#"Enqueue(queue: "jobs", job: "Print")"#;

#[derive(Clone, Copy)]
struct Case<'a> {
    actions: &'a str,
    job: &'a str,
    seats: &'a str,
    fault: &'a str,
    rule: &'a str,
    intended: &'a str,
}

const CASE: Case<'static> = Case {
    actions: BUY,
    job: "",
    seats: "Between(1, 2)",
    fault: "",
    rule: r#"Sometimes(event: "clock.tick.started")"#,
    intended: "",
};

impl Case<'_> {
    fn text(self) -> String {
        let Self { actions, job, seats, fault, rule, intended } = self;
        let worker = match actions.contains(ENQUEUE) {
            true => format!(
                r#""printer": (database: "db", handlers: [(on: Job("jobs", "Print"), do: [{job}])]),"#
            ),
            false => String::new(),
        };
        format!(
            r#"Scenario(title: "Seats", protocol: System(
            databases: {{"db": (preset: PostgreSql, standbys: 0, tables: {{"halls": (key: "seat", initial: {{"n": 0}})}},
                schema: "CREATE TABLE tickets (id serial PRIMARY KEY, seat int NOT NULL, at timestamptz DEFAULT now());")}},
            queues: {{"jobs": ()}}, caches: {{"redis": (key: "seat")}}, leases: {{"locks": (key: "seat", ttl: "1s")}},
            externals: {{"bank": (operations: {{"charge": (), "refund": (undoes: "charge"), "check": (refuses: "50%")}})}},
            services: {{{worker}
                "box": (database: "db", handlers: [(on: Request("buy"), do: [{actions}])]),
                "clock": (handlers: [(on: Timer(name: "tick", every: "100ms"), do: [])]),
            }}, intended: [{intended}]),
            workload: Calls([(to: "box.buy", clients: 4, think: "1ms", from: "100ms", operations_max: 3, fields: {{"seat": {seats}}})]),
            faults: [{fault}], checks: [Rules({{"it": {rule}}})], run: (for: "4s"))"#
        )
    }

    fn warnings(self) -> String {
        gaps(&sweep(&self.text(), 4), "warning").join("\n")
    }

    /// Asserts that it passes with a warning, which `intended: [name]` and the corrected case lack.
    fn assert_warns(self, warning: &str, name: &str, corrected: Self) {
        let result = sweep(&self.text(), 4);
        assert_eq!(result["verdict"], "as_expected", "{}", self.text());
        let found = gaps(&result, "warning").join("\n");
        assert!(found.contains(warning), "`{warning}` is not in `{found}`: {}", self.text());

        let accepted = Case { intended: &format!("{name:?}"), ..self }.warnings();
        assert!(!accepted.contains(warning) && !accepted.contains("is called"), "{accepted}");
        assert!(!corrected.warnings().contains(warning), "{}", corrected.text());
    }

    /// Returns the end of a sweep's screen, on one line.
    fn not_tried(self, flags: &str) -> String {
        let screen =
            stdout(&format!("splitbrain sweep {} -n 4 {flags}", save_scenario(&self.text())));
        let (_, end) = screen.split_once("\nnot tried ").unwrap_or_else(|| panic!("{screen}"));
        end.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

#[test]
#[ignore = "slow"]
fn keys_that_never_collide_get_a_warning_in_every_store() {
    let by_id = format!(
        r#"{BUY}, Sql("SELECT id FROM tickets WHERE seat = $seat"), Sql("UPDATE tickets SET at = now() WHERE id = $id")"#
    );
    for (actions, store) in [
        (BUY, "tickets"),
        (&by_id, "tickets"),
        (r#"Read("halls"), Update("halls", {"n": 1})"#, "halls"),
        (r#"Add(table: "halls", field: "n", by: 1)"#, "halls"),
        (r#"CacheGet(cache: "redis", on_miss: [CacheFill("redis")])"#, "redis"),
        (r#"Acquire("locks"), Release("locks")"#, "locks"),
    ] {
        let colliding = Case { actions, ..CASE };
        Case { seats: "Unique", ..colliding }.assert_warns(
            &format!("of {store}, so no race"),
            store,
            colliding,
        );
    }
    let one_at_a_time = sweep(&CASE.text().replace("clients: 4", "clients: 1"), 4);
    assert!(gaps(&one_at_a_time, "warning").concat().contains("one row of tickets"));
}

#[test]
#[ignore = "slow"]
fn a_fault_of_an_idle_component_gets_a_warning_although_another_is_busy() {
    for action in [
        r#"Crash(node: Node("box1"), down: "1s")"#,
        r#"Crash(node: Node("db1"), down: "1s")"#,
        r#"Crash(node: Node("printer1"), down: "1s")"#,
        r#"Pause(node: Node("printer1"), for: "1900ms")"#,
        r#"Cut(groups: [Nodes(["printer1"]), Rest], for: "1900ms")"#,
    ] {
        let [late, timely] =
            ["2s", "95ms"].map(|at| format!(r#"(id: "f", when: At("{at}"), do: {action})"#));
        let case = Case { actions: &format!("{BUY}, {ENQUEUE}"), fault: &late, ..CASE };
        case.assert_warns("`f` interrupted no work", "f", Case { fault: &timely, ..case });
    }
}

#[test]
fn a_key_that_no_two_executions_share_gets_a_warning() {
    for (actions, event) in [
        (BUY, "tickets.inserted"),
        (r#"Call(to: "bank.charge")"#, "bank.charge"),
        (r#"Emit("sold")"#, "sold"),
    ] {
        let locked = format!(r#"Acquire("locks"), {actions}"#);
        let [wrong, right] =
            ["request", "seat"].map(|per| format!(r#"AtMostOnce(event: "{event}", per: "{per}")"#));
        let case = Case { actions: &locked, rule: &wrong, ..CASE };
        case.assert_warns("rules.it saw no repetition", "rules.it", Case { rule: &right, ..case });
    }
}

#[test]
#[ignore = "slow"]
fn check_warns_of_a_rule_that_cannot_fail() {
    let old = r#"Finally(no_rows: "SELECT id FROM tickets WHERE at < now() - interval '1 #'")"#;
    let join = r#"Finally(no_rows: "SELECT 1 FROM tickets t # halls h ON h.seat = t.seat WHERE h.seat IS NULL")"#;
    for (rule, wrong, right, warning) in [
        (join, "JOIN", "LEFT JOIN", "`seat IS NULL` contradicts an inner join"),
        (
            r#"Always(no_rows: "SELECT 1 FROM tickets GROUP BY # HAVING count(*) > 1")"#,
            "id",
            "seat",
            "the same unique key",
        ),
        (
            r##"AtMostOnce(event: "tickets.inserted", per: "#")"##,
            "id",
            "seat",
            "the primary key of tickets",
        ),
        (
            r#"Never(event: (name: "tickets.inserted", when: "seat < 1 # seat > 2"))"#,
            "AND",
            "OR",
            "contradict each other",
        ),
        (old, "hour", "second", "never passes in a run of 4s"),
        (r#"Never(event: "bank.#")"#, "refund", "charge", "which nothing calls"),
        (r#"Never(event: "printer.Print.#")"#, "failed", "refused", "only refused"),
    ] {
        let [wrong, right] = [wrong, right].map(|part| rule.replace('#', part));
        let actions =
            &format!(r#"{BUY}, Call(to: "bank.charge"), Update("halls", {{"n": 1}}), {ENQUEUE}"#);
        let case = Case {
            actions,
            job: r#"If(when: "$seat = 1", then: [Refuse("jam")])"#,
            rule: &wrong,
            ..CASE
        };
        case.assert_warns(warning, "rules.it", Case { rule: &right, ..case });
        let checked = shell(&format!("splitbrain check {}", save_scenario(&case.text())));
        assert!(
            checked.status.success() && String::from_utf8_lossy(&checked.stderr).contains(warning),
            "{checked:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn not_tried_names_only_what_never_happened() {
    let cached = r#"CacheGet(cache: "redis", on_miss: [CacheFill("redis")])"#;
    let limited = r#"Add(table: "halls", field: "n", by: 1, max: 2)"#;
    for (actions, entry) in [
        (BUY, "a refusal by box.buy.If"),
        (limited, "a refusal by box.buy.Add"),
        (cached, "a cache hit in box.buy.CacheGet"),
    ] {
        let listed = ["Unique", "Is(1)"]
            .map(|seats| Case { actions, seats, ..CASE }.not_tried("").contains(entry));
        assert_eq!(listed, [true, false], "{entry}");
    }
    let listed = ["charge", "check"].map(|last| {
        let actions = &format!(
            r#"Saga(steps: [(call: "bank.charge", undo: "bank.refund"), (call: "bank.{last}")])"#
        );
        Case { actions, ..CASE }.not_tried("").contains("a compensation in box.buy.saga")
    });
    assert_eq!(listed, [true, false]);

    let standby = r#"--set protocol.databases.db.standbys=1 --set 'protocol.databases.db.failover=After("500ms")'"#;
    let crash = r#"(id: "f", when: At("105ms"), do: Crash(node: Node("db1"), down: "3s"))"#;
    let [calm, crashed] = ["", crash].map(|fault| Case { fault, ..CASE }.not_tried(standby));
    assert!(calm.starts_with("a fault · a failover of db"), "{calm}");
    assert!(crashed.starts_with("a crash of box") && !crashed.contains("a failover"), "{crashed}");
}

#[test]
#[ignore = "slow"]
fn the_next_command_finds_the_bug_that_the_sweep_has_missed() {
    let race = Case {
        seats: "Unique",
        rule: r#"AtMostOnce(event: "tickets.inserted", per: "seat")"#,
        ..CASE
    };
    let dual_write = Case {
        actions: &format!(
            r#"Sql("INSERT INTO tickets (seat) VALUES ($seat)"), Compute(Fixed("50ms")), {ENQUEUE}"#
        ),
        rule: r#"LeadsTo(after: "tickets.inserted", any_of: "jobs.Print", per: "seat")"#,
        ..race
    };
    for (case, search, limit) in
        [(race, "splitbrain race", "--budget 100"), (dual_write, "--chaos=aimed", "-n 40")]
    {
        let end = case.not_tried("");
        let (_, command) = end.split_once(" next ").unwrap();
        assert!(command.contains(search), "{command}");
        assert_eq!(shell(&format!("{command} {limit}")).status.code(), Some(1), "{command}");
    }
}

#[test]
#[ignore = "slow"]
fn merged_shards_have_the_risks_of_the_whole_sweep() {
    let fault = r#"(id: "f", when: At("2s"), do: Crash(node: Node("box1"), down: "1s"))"#;
    let command = format!(
        "splitbrain sweep {} -n 300",
        save_scenario(&Case { seats: "Unique", fault, ..CASE }.text())
    );
    let shards = [1, 2].map(|shard| {
        let file = scratch(&format!("risks_{shard}.jsonl"));
        std::fs::write(
            &file,
            stdout(&format!("{command} -j 1 --partition slice:{shard}/2 -f jsonl")),
        )
        .unwrap();
        format!("'{}'", file.display())
    });
    let whole = json(&format!("{command} -j 3"));
    assert!(gaps(&whole[0], "warning").concat().contains("interrupted no work"));
    assert_eq!(json(&format!("splitbrain merge {}", shards.join(" "))), whole);
}

#[test]
fn a_dual_write_gets_no_warning_if_a_redelivery_sends_its_event() {
    let update = r#"Sql("UPDATE tickets SET at = now() WHERE seat = $seat")"#;
    let read = r#"Sql("SELECT at FROM tickets WHERE seat = $seat")"#;
    for (job, is_lost) in [
        (format!("{update}, SEND"), false),
        (format!(r#"Transaction([{read}, {update}]), If(when: "$seat > 0", then: [SEND])"#), false),
        (r#"Sql("INSERT INTO tickets (seat) VALUES (1)"), SEND"#.to_owned(), false),
        (r#"Sql("INSERT INTO tickets (id, seat) VALUES ($seat, 1) ON CONFLICT DO NOTHING"), SEND"#.to_owned(), false),
        (r#"Sql("INSERT INTO tickets (id, seat) VALUES ($seat, 1)"), SEND"#.to_owned(), true),
        (format!(r#"{update}, If(when: "$rows = 1", then: [SEND])"#), true),
        (format!(r#"{read}, If(when: "$at IS NOT NULL", then: [Refuse("done")]), {update}, SEND"#), true),
    ] {
        let job = &job.replace("SEND", &format!(r#"Call(to: "bank.charge"), {ENQUEUE}"#));
        let text = Case { actions: ENQUEUE, job, ..CASE }.text();
        let loaded = shell(&format!("splitbrain sweep {} --dry-run", save_scenario(&text)));
        assert!(loaded.status.success(), "{loaded:?}");
        assert_eq!(String::from_utf8_lossy(&loaded.stderr).contains("loses the event"), is_lost, "{job}");
    }
}

#[test]
#[ignore = "slow"]
fn an_index_whose_name_is_taken_is_skipped_from_version_4_on() {
    let rule = r#"AtMostOnce(event: "tickets.inserted", per: "seat")"#;
    for (name, is_taken) in
        [("plain", true), ("tickets", true), ("other_pkey", true), ("free", false)]
    {
        let indexes = format!(
            "now()); CREATE TABLE other (id int PRIMARY KEY); CREATE INDEX plain ON tickets (seat);
            CREATE UNIQUE INDEX IF NOT EXISTS {name} ON tickets (seat);"
        );
        let text = Case { rule, ..CASE }.text().replace("now());", &indexes);
        let result = sweep(&text, 4);
        assert_eq!(result["verdict"] == "not_as_expected", is_taken, "{name}");
        assert_eq!(
            gaps(&result, "warning").concat().contains("PostgreSQL skips"),
            is_taken,
            "{name}"
        );
        assert_eq!(
            sweep(&text.replace("title:", "version: 3, title:"), 4)["verdict"],
            "as_expected"
        );
    }
}

#[test]
#[ignore = "slow"]
fn one_primary_says_that_it_counts_per_term_unless_the_writes_are_checked() {
    let is_said = ["OnePrimary", "OnePrimary, Takeover"].map(|checks| {
        stdout(&format!("splitbrain sweep primary_replica/swarm -n 1 --set 'checks=[{checks}]'"))
            .contains("It counts per term")
    });
    assert_eq!(is_said, [true, false]);
}
