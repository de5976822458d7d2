//! Aimed chaos lets a system make progress, finds its bugs, and reports no false positives.
//!
//! ```text
//!   a small system ──aimed chaos──▶ work done · outage lengths · deadlines · the same run when frozen
//!   each repaired scenario ───────▶ holds, except for failures with a cause in EXEMPTIONS
//! ```

use crate::amount::{amount, seed_range};
use crate::pattern::{is_violated, plan, scenario, text, violates};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::{CheckResult, Verdict},
    engine::observe::trace::{Recording, TraceKind},
    scenario::{
        load::{edit, load},
        plan::Plan,
        registry::Registry,
        run::Run,
    },
    search::freeze::freeze,
};

const AIMED: [(&str, &str); 2] = [("faults", "[]"), ("chaos", "(mode: Aimed)")];

const LEASE: &str = r#"Scenario(
    title: "A lock with a 2 s lease",
    protocol: System(
        databases: {"db": (tables: {"counters": (key: "account", initial: {"n": 0})})},
        leases: {"redis": (key: "account", ttl: "2s")},
        services: {"app": (instances: 2, database: "db", handlers: [
            (on: Request("next"), do: [
                Acquire("redis"), Read("counters"), Compute(Uniform("20ms", "100ms")), Add(field: "n", by: 1),
                Update("counters", {"n": "$n"}), Emit("issued"), Release("redis"),
            ]),
        ])},
    ),
    workload: Calls([(to: "app.next", rate: "5/s", until: "10s", fields: {"account": Is(1)})]),
    checks: [Rules({"unique": AtMostOnce(event: "issued", per: ["account", "n"])})],
    run: (for: "20s", quiet_tail: "8s"),
)"#;

const CLAIM: &str = r#"Scenario(
    title: "A claim for 30 s",
    protocol: System(
        databases: {"db": (schema: "CREATE TABLE tasks (owner bigint, claimed_at timestamptz);
            INSERT INTO tasks VALUES (NULL, NULL);")},
        queues: {"jobs": ()},
        services: {"app": (instances: 2, database: "db", handlers: [(on: Request("work"), do: [
            Sql("UPDATE tasks SET owner = $id, claimed_at = now()
                 WHERE owner IS NULL OR claimed_at < now() - interval '30 seconds'"),
            If(when: "$rows = 1", then: [
                Compute(Fixed("200ms")),
                Sql("UPDATE tasks SET owner = NULL WHERE owner = $id"),
                If(when: "$rows = 0", then: [Emit("overtaken")]),
            ]),
        ])])},
    ),
    workload: Calls([(to: "app.work", rate: "3/s", until: "8s", fields: {"id": Unique})]),
    checks: [Rules({"kept": Never(event: "overtaken")})],
    run: (for: "70s", quiet_tail: "10s"),
)"#;

const SHOP: &str = r#"Scenario(
    title: "One client, one service, one database",
    protocol: System(
        databases: {"db": (tables: {"orders": (key: "order")})},
        services: {"shop": (database: "db", handlers: [(on: Request("place"), do: [Insert("orders", {})])])},
    ),
    workload: Calls([(to: "shop.place", think: "90ms", until: "3s", fields: {"order": Unique})]),
    checks: [Rules({"once": AtMostOnce(event: "orders.inserted", per: "order")})],
    run: (for: "6s", quiet_tail: "3s"),
)"#;

/// Loads a scenario with its own faults replaced by automatic, targeted fault injection (`chaos:
/// (mode: Aimed)`), then applies `overrides`.
fn load_with_aimed_chaos(text: &str, overrides: &[(&str, &str)]) -> Plan {
    let overrides =
        AIMED.iter().chain(overrides).map(|&(path, value)| (path.to_owned(), value.to_owned()));
    let edited = edit(text, &overrides.collect::<Vec<_>>()).expect("the paths exist");
    load(&Registry::built_in(), "aimed", &edited).expect("the scenario is valid")
}

fn count_violating_seeds(plan: &Plan, property: &str, seeds: u64) -> u64 {
    let mut runner = plan.runner();
    (1..=seeds).filter(|seed| violates(property, &runner.judge(Seed(*seed)).1)).count() as u64
}

fn has_fault_class(plan: &Plan, class: &str) -> bool {
    plan.setup.rules.iter().any(|rule| rule.what.class() == class)
}

#[test]
#[ignore = "slow"]
fn aimed_chaos_finds_a_pause_longer_than_a_lease_in_5_percent_of_seeds() {
    let seeds = amount(60, 1_000);
    let failures = count_violating_seeds(&load_with_aimed_chaos(LEASE, &[]), "rules.unique", seeds);
    assert!(failures * 20 >= seeds, "only {failures} of {seeds} seeds fail");
}

#[test]
#[ignore = "slow"]
fn aimed_chaos_outlasts_an_interval_in_sql() {
    let [before, now] = ["2", "3"].map(|version| {
        count_violating_seeds(
            &load_with_aimed_chaos(CLAIM, &[("version", version)]),
            "rules.kept",
            60,
        )
    });
    assert!(
        before < now,
        "version 3 must find more failures than version 2, got {now} and {before}"
    );
}

#[test]
fn the_quiet_tail_waits_for_an_interval_in_sql_or_a_condition_and_for_a_delayed_job() {
    let end = |actions: &str| {
        let handlers = format!(
            r#"[(on: Request("work"), do: [{actions}, Enqueue(queue: "jobs", job: "run")]),
                (on: Job("jobs", "run"), do: [Emit("overtaken")])]"#
        );
        load_with_aimed_chaos(CLAIM, &[("protocol.services.app.handlers", &handlers)]).setup.end
    };
    for action in [
        r#"Sql("SELECT now() + interval 'LENGTH' AS due")"#,
        r#"If(when: "now() + interval 'LENGTH' < now()", then: [Emit("late")])"#,
        r#"Enqueue(queue: "jobs", job: "run", after: "LENGTH")"#,
    ] {
        let [short, long] = ["1s", "58s"].map(|length| end(&action.replace("LENGTH", length)));
        assert!(short < long, "{action}");
    }
}

#[test]
#[ignore = "slow"]
fn at_least_half_of_the_operations_complete_under_aimed_chaos_in_the_median_run() {
    let median = |plan: Plan| {
        let mut runner = plan.runner();
        let completed = (1..=amount(101, 1_001)).map(|seed| {
            runner.judge(Seed(seed));
            runner.simulation().counters().operations.ok
        });
        let mut completed: Vec<u64> = completed.collect();
        completed.sort_unstable();
        completed[completed.len() / 2]
    };
    let (all, done) = (
        median(load_with_aimed_chaos(SHOP, &[("chaos", "None")])),
        median(load_with_aimed_chaos(SHOP, &[])),
    );
    assert!(
        all <= done * 2 && done < all,
        "with faults, at least half but not all requests must succeed: {done} of {all}"
    );
}

#[test]
fn aimed_chaos_shortens_only_the_default_client_timeout() {
    let default = load_with_aimed_chaos(SHOP, &[("chaos", "None")]).setup.patience;
    assert!(load_with_aimed_chaos(SHOP, &[]).setup.patience < default);
    assert_eq!(load_with_aimed_chaos(SHOP, &[("patience", "2s")]).setup.patience.to_string(), "2s");
}

#[test]
#[ignore = "slow"]
fn aimed_chaos_does_not_duplicate_a_call_without_retries_by_default() {
    let text = SHOP
        .replace("services:", r#"externals: {"psp": (operations: {"charge": ()})}, services:"#)
        .replace("handlers:", "calls: (attempts_max: 1), handlers:")
        .replace(r#"Insert("orders", {})"#, r#"Call(to: "psp.charge")"#)
        .replace("orders.inserted", "psp.charge");
    let seeds = amount(40, 1_000);
    assert_eq!(count_violating_seeds(&load_with_aimed_chaos(&text, &[]), "rules.once", seeds), 0);
    let duplicates = |version| {
        let overrides = [("chaos.duplication", "true"), ("version", version)];
        count_violating_seeds(&load_with_aimed_chaos(&text, &overrides), "rules.once", seeds)
    };
    assert!(duplicates("2") > 0);
    assert_eq!(duplicates("3"), 0, "TCP discards duplicates");
}

#[test]
#[ignore = "slow"]
fn aimed_chaos_injects_clock_jumps_only_if_a_handler_reads_a_clock() {
    let skewed = scenario("system/skewed_lock", &AIMED);
    let only_jumps = "(mode: Aimed, crash: false, process_crash: false, pause: false, \
        partition: false, loss: false, delay: false, disk_stall: false, failed_sync: false)";
    let jumps = scenario("system/skewed_lock", &[AIMED[0], ("chaos", only_jumps)]);
    assert!(
        has_fault_class(&skewed, "jump_clock")
            && count_violating_seeds(&jumps, "rules.paid_once", 40) > 0
    );
    assert!(!has_fault_class(&scenario("system/skewed_lock_repaired", &AIMED), "jump_clock"));
}

#[test]
fn delays_between_handler_actions_expose_a_race_without_an_outage() {
    let text = LEASE
        .replace(r#"Acquire("redis"), "#, "")
        .replace(r#", Release("redis")"#, "")
        .replace(r#"Compute(Uniform("20ms", "100ms")), "#, "");
    let requests = r#"Requests([
        (at: "100ms", ask: Call(to: "app.next", fields: {"account": 1})),
        (at: "112ms", ask: Call(to: "app.next", fields: {"account": 1})),
    ])"#;
    let only_delays = "(mode: Aimed, crash: false, process_crash: false, pause: false, \
        partition: false, loss: false, disk_stall: false, failed_sync: false)";
    let plan = |chaos| {
        load_with_aimed_chaos(
            &text,
            &[("workload", requests), ("weather", "Measured"), ("chaos", chaos)],
        )
    };
    assert_eq!(count_violating_seeds(&plan("None"), "rules.unique", 100), 0);
    assert!(count_violating_seeds(&plan(only_delays), "rules.unique", 100) > 0);
}

#[test]
#[ignore = "slow"]
fn a_leads_to_deadline_counts_from_the_end_of_faults_and_is_still_enforced() {
    let with_rule = |response: &str, options: &str| {
        let rule = format!(
            r#"[Rules({{"prompt": LeadsTo(after: "shop.place.started", any_of: "{response}",
                within: "5s"{options})}})]"#
        );
        let workload = r#"Calls([(to: "shop.place", think: "200ms", in_quiet_tail: Continue,
            fields: {"order": Unique})])"#;
        let run = r#"(for: "22s", quiet_tail: "2s")"#;
        load_with_aimed_chaos(SHOP, &[("checks", &rule), ("workload", workload), ("run", run)])
    };
    let seeds = amount(30, 300);
    assert_eq!(count_violating_seeds(&with_rule("orders.inserted", ""), "rules.prompt", seeds), 0);
    let strict = with_rule("orders.inserted", ", after_faults: false");
    assert!(count_violating_seeds(&strict, "rules.prompt", seeds) > 0);
    let never = with_rule("shop.place.rejected", "");
    let mut runner = never.runner();
    for seed in 1..=5 {
        let verdict = runner.judge(Seed(seed)).1.remove(0).verdict;
        assert!(matches!(verdict, Verdict::Violated(_)), "seed {seed}: {verdict:?}");
    }
}

#[test]
#[ignore = "slow"]
fn an_aimed_chaos_run_saved_as_a_scenario_replays_every_delivery_and_outage() {
    let events = |run: &Run| -> Vec<_> {
        let kept = [TraceKind::Deliver, TraceKind::Crash, TraceKind::Pause, TraceKind::Cut];
        let entries = run.entries.iter().filter(|entry| kept.contains(&entry.kind));
        entries.map(|entry| (entry.at, entry.kind, entry.who)).collect()
    };
    for path in ["system/expired_lease", "system/lost_slot", "two_phase_commit/swarm"] {
        let plan = scenario(path, &AIMED);
        let mut reused = plan.runner();
        for seed in seed_range(amount(2, 15)) {
            let run = plan.runner().run(Seed(seed), Recording::Full);
            assert_eq!(reused.judge(Seed(seed)).0, run.hash, "{path}@{seed}");
            let text = EditedText::new(freeze(&plan, &run).text());
            let frozen =
                load(&Registry::built_in(), "frozen", &text).expect("the scenario is valid");
            let repeated = frozen.runner().run(Seed(1), Recording::Full);
            assert!(events(&repeated) == events(&run), "{path}@{seed}");
        }
    }
}

/// The failures of a repaired system that no design can prevent.
struct Exemption {
    scenario: &'static str,
    property: &'static str,
    cause: Cause,
    reason: &'static str,
}

#[derive(Clone, Copy)]
enum Cause {
    /// The instance that ran this handler crashed, or the handler's last attempt lost its session.
    InterruptedRequest { handler: &'static str, deadline: &'static str },
    /// Like `InterruptedRequest`, or no purchase finished for 500 ms after the faults, as when the
    /// holder of the row lock waits to retransmit a lost statement.
    InterruptedOrStalledPurchase,
    /// Half of the pool began in the last 250 ms or waits for the database, so slow calls of the
    /// recommender did not fill it.
    BurstOrStalledDatabase,
    /// Each request to create a project came before the deletion, or did not get an answer.
    NoCreationAfterDeletion,
}

const NO_RETRY: &str = "a request can end before anything is stored, and its client does not retry";

const EXEMPTIONS: [Exemption; 5] = [
    Exemption {
        scenario: "contended_row",
        property: "rules.purchases_succeed",
        cause: Cause::InterruptedOrStalledPurchase,
        reason: "the client does not retry, and a retransmission can take most of the deadline",
    },
    Exemption {
        scenario: "idle_transaction",
        property: "rules.purchases_are_prompt",
        cause: Cause::InterruptedRequest { handler: "shop.buy", deadline: "1 second" },
        reason: NO_RETRY,
    },
    Exemption {
        scenario: "opposite_transfers",
        property: "rules.transfers_succeed",
        cause: Cause::InterruptedRequest { handler: "bank.transfer", deadline: "2 seconds" },
        reason: NO_RETRY,
    },
    Exemption {
        scenario: "exhausted_workers",
        property: "rules.checkout_is_available",
        cause: Cause::BurstOrStalledDatabase,
        reason: "a long pause or partition releases more requests than any bounded queue holds",
    },
    Exemption {
        scenario: "soft_deleted_name",
        property: "rules.deleted_name_is_reused",
        cause: Cause::NoCreationAfterDeletion,
        reason: "only a client can reuse a name, and the clients neither wait nor retry",
    },
];

impl Cause {
    /// Returns a SQL query that selects every failure of a run as `f`, and a SQL condition that is
    /// true if `f` has this cause.
    fn sql(self) -> (String, String) {
        match self {
            Self::InterruptedRequest { handler, deadline } => (
                format!(
                    "SELECT f.request FROM {handler}.started f WHERE NOT EXISTS (
                        SELECT 1 FROM {handler}.succeeded s, faults.ended e
                        WHERE s.request = f.request
                            AND s.at <= greatest(f.at, e.at) + interval '{deadline}')"
                ),
                format!(
                    "NOT EXISTS (SELECT 1 FROM {handler}.succeeded s WHERE s.request = f.request)
                    AND coalesce(
                        (SELECT e.reason IN ('unavailable', 'timeout') FROM {handler}.failed e
                            WHERE e.request = f.request),
                        EXISTS (SELECT 1 FROM node.crashed c WHERE c.node = f.node AND c.at >= f.at))"
                ),
            ),
            Self::InterruptedOrStalledPurchase => {
                let purchase = Self::InterruptedRequest { handler: "shop.buy", deadline: "1 second" };
                let (failures, is_interrupted) = purchase.sql();
                let is_stalled = "f.request IN (SELECT request FROM shop.buy.succeeded)
                    AND NOT EXISTS (SELECT 1 FROM shop.buy.succeeded s, faults.ended e
                        WHERE s.at BETWEEN e.at AND e.at + interval '500 milliseconds')";
                (failures, format!("({is_interrupted}) OR ({is_stalled})"))
            }
            Self::BurstOrStalledDatabase => (
                "SELECT f.request FROM shop.checkout.rejected f WHERE true".to_owned(),
                "8 <= (SELECT count(*) FROM shop.page.started s
                    WHERE s.at BETWEEN f.at - interval '250 milliseconds' AND f.at)
                OR 8 <= (SELECT count(*) FROM shop.checkout.started s WHERE s.at <= f.at
                    AND s.at > f.at - interval '2 seconds'
                    AND s.request NOT IN (SELECT request FROM shop.checkout.succeeded WHERE at <= f.at))"
                    .to_owned(),
            ),
            Self::NoCreationAfterDeletion => (
                "SELECT f.name FROM projects.updated f
                    WHERE NOT EXISTS (SELECT 1 FROM projects.inserted i WHERE i.at >= f.at)"
                    .to_owned(),
                "NOT EXISTS (SELECT 1 FROM app.create.started s WHERE s.at > f.at AND (
                    s.request IN (SELECT request FROM app.create.refused)
                    OR s.request IN (SELECT request FROM app.create.succeeded)))"
                    .to_owned(),
            ),
        }
    }

    /// Returns a `Rules` check with two SQL invariants: failures with this cause violate
    /// `with_cause`, and all others violate `without_cause`.
    fn rules(self) -> String {
        let (failures, has_cause) = self.sql();
        format!(
            r#"Rules({{
                "with_cause": Finally(no_rows: "{failures} AND ({has_cause})"),
                "without_cause": Finally(no_rows: "{failures} AND NOT ({has_cause})"),
            }})"#
        )
    }
}

/// What one run shows, given the exemption of its scenario.
enum Outcome {
    Holds,
    Exempt,
    Fails(String),
}

/// Returns whether a property passed or was never exercised.
fn holds(result: &CheckResult) -> bool {
    matches!(result.verdict, Verdict::Holds | Verdict::NotExercised)
}

/// Runs this many seeds of `system/{name}{suffix}.ron`, and yields for each whether it passed,
/// failed, or failed in a way that `EXEMPTIONS` allows.
fn seed_outcomes(
    (name, suffix): (&str, &str),
    overrides: &[(&str, &str)],
    seeds: u64,
) -> impl Iterator<Item = Outcome> + use<> {
    let exemption = EXEMPTIONS.iter().find(|exemption| exemption.scenario == name);
    let rules = exemption.map(|exemption| exemption.cause.rules());
    let mut overrides = overrides.to_vec();
    overrides.extend(rules.as_deref().map(|rules| ("--rules cause.ron", rules)));
    let plan = plan(name, &text(&format!("system/{name}{suffix}")), &overrides);
    seed_range(seeds).map(move |seed| {
        let mut results = plan.runner().judge(Seed(seed)).1;
        let has_cause = violates("rules.with_cause", &results);
        results.retain(|result| !holds(result) && result.property != "rules.with_cause");
        let is_exempt = |result: &CheckResult| {
            let is_same_property = exemption.is_some_and(|own| own.property == result.property);
            is_same_property && has_cause && is_violated(result)
        };
        // A failure without the cause counts only if it breaks one of the scenario's own rules.
        match &results[..] {
            [] => Outcome::Holds,
            [result] if result.property == "rules.without_cause" => Outcome::Holds,
            [result] if is_exempt(result) => Outcome::Exempt,
            _ => Outcome::Fails(format!("seed {seed}: {results:?}")),
        }
    })
}

/// Returns the first failure that `EXEMPTIONS` does not allow. Runs the scenario with its own
/// faults, with automatically injected faults added, and with only the injected ones. `file` is the
/// scenario's name and suffix.
fn first_failure(file: (&str, &str), seeds: u64) -> Option<String> {
    let has_faults = text(&format!("system/{}", file.0)).contains("faults:");
    let replaced_seeds = if has_faults { seeds / 4 } else { 0 };
    let modes = [(&AIMED[..0], 1), (&AIMED[1..], seeds), (&AIMED[..], replaced_seeds)];
    modes.into_iter().filter(|(_, seeds)| *seeds > 0).find_map(|(overrides, seeds)| {
        seed_outcomes(file, overrides, seeds).find_map(|outcome| match outcome {
            Outcome::Fails(failure) => {
                Some(format!("{}{} {overrides:?} {failure}", file.0, file.1))
            }
            Outcome::Holds | Outcome::Exempt => None,
        })
    })
}

#[test]
#[ignore = "slow"]
fn repaired_systems_fail_under_aimed_chaos_only_with_an_exempt_cause() {
    let systems = crate::repository::shipped_where(|it| it.folder() == "system");
    let names: Vec<&str> =
        systems.iter().filter_map(|it| it.stem().strip_suffix("_repaired")).collect();
    assert!(names.len() > 30);
    let seeds = amount(1, 20);
    let failures: Vec<String> =
        names.iter().filter_map(|name| first_failure((name, "_repaired"), seeds)).collect();
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
#[ignore = "slow"]
fn each_exemption_is_needed_and_does_not_excuse_the_original_bug() {
    for Exemption { scenario, reason, .. } in EXEMPTIONS {
        let mut runs = seed_outcomes((scenario, "_repaired"), &AIMED[1..], 1_000);
        let is_needed = runs.any(|outcome| matches!(outcome, Outcome::Exempt));
        assert!(is_needed, "no seed of {scenario} shows that {reason}");
        assert!(
            first_failure((scenario, ""), 5).is_some(),
            "the exemption must not hide the original bug of {scenario}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_primary_with_monitors_is_replaced_in_a_quarter_of_the_seeds() {
    let text = r#"Scenario(
        title: "Failover",
        protocol: PrimaryReplica(replicas: 2, failover: Monitors(count: 3, silence: "300ms", lease: "200ms")),
        workload: Registers(clients: 2, think: "50ms", keys: 2, until: "2s"),
        clients: (server: Leader),
        checks: [Takeover],
        chaos: (mode: Aimed),
        run: (for: "5s", quiet_tail: "2s"),
    )"#;
    let text = EditedText::new(text.to_owned());
    let plan = load(&Registry::built_in(), "failover", &text).expect("the scenario loads");
    let has_failed_over = |seed: &u64| {
        let results = plan.runner().judge(Seed(*seed)).1;
        results.iter().any(|it| it.property == "takeover.acknowledged" && 0 < it.exercised)
    };
    let count = (1..=60).filter(has_failed_over).count();
    assert!(15 <= count, "{count} of 60 seeds");
}
