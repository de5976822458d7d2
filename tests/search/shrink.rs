//! Shrinking, on bugs that are planted by leaving steps out.
//!
//! ```text
//!   swarm, one step ablated ──seeds──▶ failure ──shrink──▶ a few faults, 1-minimal ──run──▶ the same
//! ```

use crate::amount::amount;
use crate::repository::read_file;
use crate::repository::{Shipped, shipped_where};
use splitbrain::{
    base::{
        ids::Seed,
        text::source::EditedText,
        time::{Duration, Time},
    },
    engine::{
        api::protocol::Step as _,
        network::Endpoint,
        observe::trace::{Recording, TraceKind},
    },
    protocols::two_phase_commit::Step,
    report::failure_summary::failure_summary,
    scenario::{
        load::{edit, load},
        model::FaultSpec,
        plan::Plan,
        registry::Registry,
        run::Run,
        script::{ScriptSection, ScriptedDuration},
        write::Draft,
    },
    search::{
        fingerprint::Fingerprint,
        freeze::freeze,
        shrink::{CapturedRun, ShrinkContext, ShrinkError, ShrinkResult, shrink, shrink_draft},
    },
};
use std::ops::Range;

const SWARM: &str = "scenarios/two_phase_commit/swarm.ron";

/// Runs `work` without catching panics, so that a panic fails the test.
#[expect(clippy::unnecessary_wraps, reason = "the callback type requires a `Result`")]
fn run_uncaught(work: &mut dyn FnMut()) -> Result<(), String> {
    work();
    Ok(())
}

fn plan(text: &str) -> Plan {
    load(&Registry::built_in(), "swarm", &EditedText::new(text)).unwrap_or_else(|error| {
        panic!("{:?}\n{text}", error.mistakes);
    })
}

/// Loads the randomized-fault scenario `SWARM` with this protocol step disabled.
fn swarm_without_step(step: &str) -> Plan {
    // Uses measured latencies; under another model a failure may shrink to a larger local minimum.
    let fields = format!("swarm: PerSeed, weather: Measured, ablate: [\"{step}\"],");
    plan(&read_file(SWARM).replace("swarm: PerSeed,", &fields))
}

/// Omits a step in `SWARM`, or in a scenario with the settings or the rare fault that the step needs.
fn plan_that_needs(step: &str) -> Plan {
    let name = match step {
        "KnowWork" => "a_crash_erases_read_locks_repaired",
        "ReportHeuristic" => "a_guess_goes_unreported_repaired",
        "NewEpoch" => "swarm_numbers",
        _ => return swarm_without_step(step),
    };
    let text = read_file(&format!("scenarios/two_phase_commit/{name}.ron"));
    plan(&text.replacen(
        "Scenario(",
        &format!("Scenario(weather: Measured, ablate: [\"{step}\"],"),
        1,
    ))
}

/// Returns the first `count` seeds that violate `property`, each with its failure's fingerprint.
fn failures(plan: &Plan, property: &str, count: usize) -> Vec<(Seed, Fingerprint)> {
    let mut runner = plan.runner();
    let fails = |seed| {
        let (_, results) = runner.judge(Seed(seed));
        let mut found = results.iter().filter_map(|one| Fingerprint::of(one, &plan.catalog));
        found.find(|found| found.property == property).map(|found| (Seed(seed), found))
    };
    (1..3_000).filter_map(fails).take(count).collect()
}

fn shrink_failure(plan: &Plan, seed: Seed, fingerprint: &Fingerprint) -> ShrinkResult {
    let registry = Registry::built_in();
    let context = ShrinkContext { registry: &registry, catch: &run_uncaught, runs_max: 5_000 };
    shrink(context, plan, seed, fingerprint)
        .unwrap_or_else(|error| panic!("{fingerprint}@{seed}: {error}"))
}

/// Serializes a scenario, reloads and runs it, and returns whether it fails with this fingerprint.
fn has_failure(draft: &Draft, fingerprint: &Fingerprint) -> bool {
    let registry = Registry::built_in();
    match load(&registry, "draft", &EditedText::new(draft.text())) {
        Ok(plan) => CapturedRun::of(&plan, Seed(7), &run_uncaught).fails_with(fingerprint),
        Err(_) => false,
    }
}

/// Returns every copy of the scenario with one element removed, to test that it is minimal.
fn smaller_drafts(draft: &Draft) -> Vec<Draft> {
    /// Returns `count` copies of the draft, each with the element at one index removed.
    fn single_removals(
        draft: &Draft,
        count: usize,
        remove: impl Fn(&mut Draft, usize),
    ) -> Vec<Draft> {
        let without = |index| {
            let mut smaller = draft.clone();
            remove(&mut smaller, index);
            smaller
        };
        (0..count).map(without).collect()
    }
    let mut all =
        single_removals(draft, draft.faults.len(), |draft, index| drop(draft.faults.remove(index)));
    all.extend(single_removals(draft, draft.operations.len(), |draft, index| {
        draft.operations.remove(index);
    }));
    for part in ScriptSection::ALL {
        let lines = draft.script.count(part);
        all.extend(single_removals(draft, lines, |draft, index| {
            draft.script.part(part).remove(index..index + 1);
        }));
    }
    all
}

#[test]
#[ignore = "slow"]
fn the_failure_of_every_omitted_step_shrinks_to_a_small_minimal_scenario() {
    for step in Step::ALL {
        let plan = plan_that_needs(step.name);
        let (seed, target) = failures(&plan, step.guards, 1).pop().expect(step.name);
        let shrunk = shrink_failure(&plan, seed, &target);
        let size = shrunk.draft.size();
        println!(
            "{}@{seed} {target}: {:?} → {size:?}, {} runs",
            step.name, shrunk.before, shrunk.runs
        );
        assert!(!shrunk.cut_short, "{}", step.name);
        assert!(size.faults <= 3 && size.oddities() <= 6, "{}\n{}", step.name, shrunk.draft.text());
        assert!(has_failure(&shrunk.draft, &target), "{}", shrunk.draft.text());
        for smaller in smaller_drafts(&shrunk.draft) {
            assert!(
                !has_failure(&smaller, &target),
                "a smaller scenario must not fail:\n{}",
                smaller.text()
            );
        }
    }
}

#[test]
fn a_shrunk_scenario_fails_with_any_seed_and_passes_once_the_bug_is_fixed() {
    let plan_without = swarm_without_step("ForceDecision");
    let (seed, target) = failures(&plan_without, "atomic_commit.agreement", 1)
        .pop()
        .expect("some seed finds the bug");
    let mut draft = shrink_failure(&plan_without, seed, &target).draft;
    let registry = Registry::built_in();
    let kept =
        load(&registry, "kept", &EditedText::new(draft.text())).expect("the scenario is valid");
    let judged = |seed| kept.runner().judge(Seed(seed)).1;
    assert!((2..50).all(|seed| judged(seed) == judged(1)));
    draft.ablate.clear();
    assert!(!has_failure(&draft, &target), "the property holds with the step restored");
}

#[test]
#[ignore = "slow"]
fn shrinking_is_deterministic_and_idempotent() {
    let plan_without = swarm_without_step("ForceDecision");
    let (seed, target) = failures(&plan_without, "atomic_commit.agreement", 1)
        .pop()
        .expect("some seed finds the bug");
    let once = shrink_failure(&plan_without, seed, &target).draft;
    assert_eq!(once.text(), shrink_failure(&plan_without, seed, &target).draft.text());
    let again = shrink_failure(&plan(&once.text()), Seed(3), &target).draft;
    assert_eq!(once.size(), again.size(), "{}", again.text());
}

/// Returns a run's trace in a form for comparison, which ignores fault names and the order of
/// simultaneous events.
fn normalized_events(run: &Run) -> Vec<(Time, TraceKind, Endpoint, Endpoint, &str)> {
    let actual = run.entries.iter().filter(|entry| {
        !matches!(
            entry.kind,
            TraceKind::Cut
                | TraceKind::Disturb
                | TraceKind::Refuse
                | TraceKind::Mend
                | TraceKind::Crash
                | TraceKind::Step
        )
    });
    actual.map(|entry| (entry.at, entry.kind, entry.who, entry.peer, entry.text.as_str())).collect()
}

/// Loads the bundled scenarios of two-phase commit, quorum replication and the write-ahead log.
fn shipped() -> Vec<Plan> {
    let scenarios =
        shipped_where(|it| ["two_phase_commit", "quorum", "wal"].contains(&it.folder()));
    scenarios.iter().map(Shipped::plan).collect()
}

/// Saves each seed's run as a scenario without randomness, and replays it. Returns the first
/// differing event of each replay that diverges.
fn frozen_run_differences(plan: &Plan, seeds: Range<u64>) -> Vec<String> {
    let registry = Registry::built_in();
    let mut found = Vec::new();
    for seed in seeds {
        let run = plan.runner().run(Seed(seed), Recording::Full);
        let frozen = load(&registry, "frozen", &EditedText::new(freeze(plan, &run).text()));
        let frozen = frozen.unwrap_or_else(|error| {
            panic!("{}@{seed}: {}", plan.name, error.mistakes[0].message);
        });
        let again = frozen.runner().run(Seed(1), Recording::Full);
        let (one, other) = (normalized_events(&run), normalized_events(&again));
        let first_difference = one.iter().zip(&other).find(|(one, other)| one != other);
        if one != other {
            found.push(format!("{}@{seed}: {first_difference:?}", plan.name));
        }
    }
    found
}

#[test]
#[ignore = "slow"]
fn a_run_saved_as_a_scripted_scenario_replays_the_same_events() {
    for weather in ["Measured", "Mixed"] {
        let plan = plan(
            &read_file(SWARM)
                .replace("swarm: PerSeed,", &format!("swarm: PerSeed, weather: {weather},")),
        );
        assert_eq!(frozen_run_differences(&plan, 1..40), [""; 0], "{weather}");
    }
    let otherwise: Vec<String> =
        shipped().iter().flat_map(|plan| frozen_run_differences(plan, 1..6)).collect();
    assert_eq!(otherwise, [""; 0]);
}

/// Shrinks a liveness violation caused by a disabled protocol step. Asserts that the result still
/// fails when run for longer, and passes with the step enabled.
fn shrink_liveness_violation(plan: &Plan, property: &str) -> ShrinkResult {
    let (seed, target) = failures(plan, property, 1).pop().expect("some seed finds the bug");
    let whole = freeze(plan, &CapturedRun::of(plan, seed, &run_uncaught).run);
    let shrunk = shrink_failure(plan, seed, &target);
    let mut draft = shrunk.draft.clone();
    assert!(whole.run_for <= draft.run_for, "{}", draft.text());
    (draft.run_for, draft.quiet_tail) =
        (draft.run_for * 2, draft.quiet_tail.map(|tail| tail + draft.run_for));
    assert!(
        has_failure(&draft, &target),
        "the failure must persist in a longer run:\n{}",
        draft.text()
    );
    draft.ablate.clear();
    assert!(
        !has_failure(&draft, &target),
        "the failure must disappear with the step enabled:\n{}",
        draft.text()
    );
    shrunk
}

#[test]
#[ignore = "slow"]
fn a_liveness_violation_is_not_shrunk_to_a_run_that_ends_too_early() {
    for property in ["forgetting", "progress"] {
        shrink_liveness_violation(&swarm_without_step("ResendDecision"), property);
    }
    let copy = &read_file("scenarios/regressions/a_calm_copy_keeps_up.ron");
    let unasked = plan(&copy.replace("    checks:", "    ablate: [\"PollAgain\"],\n    checks:"));
    shrink_liveness_violation(&unasked, "copy.converges");
}

#[test]
#[ignore = "slow"]
fn the_trace_reports_a_message_as_lost_however_large_its_payload() {
    let outbox = &read_file("scenarios/regressions/a_calm_outbox_empties.ron");
    let lossy = outbox
        .replace("    checks:", "    ablate: [\"RetryPublish\"],\n    checks:")
        .replace("Uniform(\"1ms\", \"3ms\")", "Uniform(\"1ms\", \"3ms\"), loss: \"10%\"");
    let shrunk = shrink_liveness_violation(&plan(&lossy), "publication.no_loss");
    let actual = failure_summary(&shrunk.seen.run);
    let lost = "from relay to broker was lost";
    let words: Vec<&str> = actual.iter().flat_map(|line| line.split_whitespace()).collect();
    assert!(words.join(" ").contains(lost), "{actual:#?}");
}

#[test]
#[ignore = "slow"]
fn shrinking_stops_immediately_when_its_run_budget_is_exhausted() {
    let (registry, plan) = (Registry::built_in(), swarm_without_step("ForceDecision"));
    let (seed, target) =
        failures(&plan, "atomic_commit.agreement", 1).pop().expect("some seed finds the bug");
    let took = |work: &mut dyn FnMut()| {
        let start = cpu_time::ThreadTime::now();
        work();
        start.elapsed()
    };
    let run =
        took(&mut || _ = freeze(&plan, &CapturedRun::of(&plan, seed, &run_uncaught).run).text());
    let context = ShrinkContext { registry: &registry, catch: &run_uncaught, runs_max: 1 };
    let search = took(&mut || {
        let shrunk = shrink(context, &plan, seed, &target).expect("the failure can be shrunk");
        assert!(shrunk.cut_short && shrunk.runs == 1);
        assert_eq!(shrunk.draft.size(), shrunk.frozen.size());
    });
    // The search costs a few runs and parses, not one candidate per line of the script.
    assert!(search < run * 40, "shrinking took {search:?}, and one run {run:?}");
}

/// Runs a seed of a bundled scenario, and returns its first failure and the result of shrinking it.
fn shrink_shipped(name: &str, seed: Seed, runs_max: u32) -> (Fingerprint, ShrinkResult) {
    let plan = Shipped::named(name).plan();
    let found = CapturedRun::of(&plan, seed, &run_uncaught).fingerprints();
    let target = found.into_iter().next().expect("the run fails");
    let registry = Registry::built_in();
    let context = ShrinkContext { registry: &registry, catch: &run_uncaught, runs_max };
    let shrunk = shrink(context, &plan, seed, &target);
    (target, shrunk.unwrap_or_else(|error| panic!("{name}@{seed}: {error}")))
}

#[test]
#[ignore = "slow"]
fn a_failure_with_immediate_client_retries_can_be_shrunk() {
    let (target, shrunk) = shrink_shipped("quorum/partial_quorums_are_stale", Seed(1), 5_000);
    assert!(has_failure(&shrunk.draft, &target), "{}", shrunk.draft.text());
    assert!(shrunk.draft.operations.len() <= 6, "{}", shrunk.draft.text());
}

#[test]
#[ignore = "slow"]
fn a_partition_with_an_empty_side_can_be_shrunk() {
    let text = &read_file("scenarios/wal/a_write_that_comes_again.ron");
    let cuts = r#"faults: [
        (id: "deaf", when: At("5ms"), do: CutOneWay(from: Nodes(["p"]), to: Rest, for: "9ms")),
        (id: "islands", when: At("70ms"), do: Cut(groups: [Nodes(["p"]), Rest], for: "9ms")),
    ],
    checks:"#;
    let plan = plan(&text.replacen("checks:", cuts, 1));
    let (seed, target) = failures(&plan, "linearizable", 1).pop().expect("the run fails");
    assert!(has_failure(&shrink_failure(&plan, seed, &target).draft, &target));
}

#[test]
#[ignore = "slow"]
fn shrinking_keeps_a_partition_instead_of_many_individual_message_losses() {
    for name in ["two_phase_commit/partition", "quorum/strict_quorum_waits"] {
        let (target, shrunk) = shrink_shipped(name, Seed(1), 5_000);
        let text = shrunk.draft.text();
        assert!(!shrunk.cut_short && has_failure(&shrunk.draft, &target), "{text}");
        let cuts =
            shrunk.draft.faults.iter().filter(|fault| matches!(fault.r#do, FaultSpec::Cut { .. }));
        assert_eq!((cuts.count(), shrunk.draft.script.messages.len()), (1, 0), "{text}");
        for smaller in smaller_drafts(&shrunk.draft) {
            assert!(
                !has_failure(&smaller, &target),
                "a smaller scenario must not fail:\n{}",
                smaller.text()
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn shrinking_never_increases_the_number_of_faults_and_scripted_deviations() {
    for plan in shipped() {
        let found = CapturedRun::of(&plan, Seed(1), &run_uncaught).fingerprints();
        let Some(target) = found.first() else { continue };
        let registry = Registry::built_in();
        // Also where the budget runs out half-way.
        for runs_max in [20, 60, 400] {
            let context = ShrinkContext { registry: &registry, catch: &run_uncaught, runs_max };
            let shrunk = shrink(context, &plan, Seed(1), target)
                .unwrap_or_else(|error| panic!("{}: {error}", plan.name));
            let (before, after) = (shrunk.before.oddities(), shrunk.draft.size().oddities());
            assert!(after <= before, "{}: {before} → {after}\n{}", plan.name, shrunk.draft.text());
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_run_saved_as_a_scenario_keeps_its_crash_points_if_nodes_message_themselves() {
    let plan = Shipped::named("quorum/siblings_are_kept").plan();
    assert_eq!(frozen_run_differences(&plan, 1..40), [""; 0]);
}

#[test]
fn faults_in_a_run_saved_as_a_scenario_get_unique_ids() {
    let text = &read_file("scenarios/two_phase_commit/happy_path.ron");
    let faults = r#"faults: [
        (id: "a", when: Times(count: (2, 2), within: ("100ms", "1s")), do: Pause(node: Node("c"), for: "1ms")),
        (id: "a_2", when: At("10ms"), do: Pause(node: Node("p1"), for: "1ms")),
    ], checks:"#;
    let plan = plan(&text.replacen("checks:", faults, 1));
    let run = plan.runner().run(Seed(1), Recording::Full);
    let draft = freeze(&plan, &run);
    let mut names: Vec<&str> = draft.faults.iter().map(|fault| fault.id.as_str()).collect();
    assert!(["a", "a_2", "a_3"].iter().all(|name| names.contains(name)), "{names:?}");
    let all = names.len();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), all);
    assert_eq!(frozen_run_differences(&plan, 1..2), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn a_run_saved_as_a_scenario_keeps_every_kind_of_message_triggered_fault() {
    let text = &read_file("scenarios/two_phase_commit/happy_path.ron");
    let actions = [
        r#"Crash(node: Actor, down: "5ms..30ms")"#,
        r#"Crash(node: Any, down: "5ms..30ms")"#,
        r#"Pause(node: Actor, for: "5ms..30ms")"#,
        r#"Slow(node: Any, for: "20ms", service: "2ms")"#,
        r#"StallDisk(node: Actor, for: "20ms")"#,
        r#"FailForce(node: Actor, down: "20ms")"#,
        r#"Cut(groups: [Nodes(["p1"]), Rest], for: "20ms")"#,
        "Lose",
    ];
    let triggers = [r#"chance: "5%""#, r#"chance: "30%", label: "Yes""#];
    for (action, trigger) in actions.iter().flat_map(|action| triggers.map(|it| (action, it))) {
        let fault =
            format!(r#"faults: [(id: "f", when: EachMessage({trigger}), do: {action})], checks:"#);
        let sets = [("workload.until".to_owned(), "200ms".to_owned())];
        let edited =
            edit(&text.replacen("checks:", &fault, 1), &sets).expect("the scenario has a workload");
        let plan = plan(&edited.text);
        let frozen = freeze(&plan, &plan.runner().run(Seed(1), Recording::Full));
        assert_eq!(frozen.faults.is_empty(), *action == "Lose", "{fault}");
        assert_eq!(frozen_run_differences(&plan, 1..amount(2, 20)), [""; 0], "{fault}");
    }
}

#[test]
#[ignore = "slow"]
fn shrinking_reports_an_invalid_scenario_as_a_load_error_and_not_as_nondeterminism() {
    let plan_without = swarm_without_step("ForceDecision");
    let (seed, target) = failures(&plan_without, "atomic_commit.agreement", 1)
        .pop()
        .expect("some seed finds the bug");
    let mut frozen =
        freeze(&plan_without, &CapturedRun::of(&plan_without, seed, &run_uncaught).run);
    let twice = frozen.faults[0].clone();
    frozen.faults.push(twice);
    let registry = Registry::built_in();
    let context = ShrinkContext { registry: &registry, catch: &run_uncaught, runs_max: 10 };
    let refused =
        shrink_draft(context, frozen, &target).expect_err("duplicate fault ids are rejected");
    assert!(matches!(refused, ShrinkError::NotLoaded(_)), "{refused}");
    assert!(refused.to_string().contains("cannot be loaded"), "{refused}");
}

#[test]
#[ignore = "slow"]
fn shrinking_removes_an_irrelevant_scripted_fsync_latency() {
    let plan_without = swarm_without_step("ForceDecision");
    let (seed, target) = failures(&plan_without, "atomic_commit.agreement", 1)
        .pop()
        .expect("some seed finds the bug");
    let mut frozen =
        freeze(&plan_without, &CapturedRun::of(&plan_without, seed, &run_uncaught).run);
    frozen.script.syncs.push(ScriptedDuration {
        node: "c".to_owned(),
        label: "ForceDecision".to_owned(),
        nth: 900,
        takes: Duration::from_millis(3),
    });
    let registry = Registry::built_in();
    let context = ShrinkContext { registry: &registry, catch: &run_uncaught, runs_max: 5_000 };
    let shrunk = shrink_draft(context, frozen, &target).expect("the failure can be shrunk");
    assert_eq!(shrunk.draft.script.syncs, []);
}

#[test]
#[ignore = "slow"]
fn a_failure_that_needs_one_rejected_step_shrinks_to_at_most_ten_orders() {
    let plan = plan(&read_file("scenarios/saga_orchestration/lost_update.ron"));
    let (seed, target) = &failures(&plan, "saga.balance", 1)[0];
    let orders = shrink_failure(&plan, *seed, target).draft.operations.len();
    assert!(orders <= 10, "expected at most 10 orders after shrinking, found {orders}");
}

#[test]
fn freezing_keeps_the_faults_of_connections_apart_from_those_of_packets() {
    let plan = plan(
        r#"Scenario(title: "Calls",
        protocol: System(
            externals: {"psp": (operations: {"charge": ()})},
            services: {"shop": (handlers: [(on: Request("pay"), do: [Call(to: "psp.charge")])])},
        ),
        network: (loss: "10%", duplication: "20%"),
        workload: Calls([(to: "shop.pay", rate: "20/s", until: "500ms", fields: {"order": Unique})]),
        faults: [
            (id: "first", when: Before(event: Send("Response"), node: "psp1"), do: Lose),
            (id: "broken", when: EachMessage(chance: "10%"), do: Lose),
            (id: "proxy", when: EachMessage(chance: "20%"), do: Duplicate(copies: 2)),
        ],
        checks: [Rules({"once": AtMostOnce(event: "psp.charge", per: "order")})],
        run: (for: "10s"))"#,
    );
    assert_eq!(frozen_run_differences(&plan, 1..amount(5, 40)), [""; 0]);
}
