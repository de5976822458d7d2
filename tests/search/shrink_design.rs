//! Shrinking preserves the configuration: the result is a run that the original system can produce.
//!
//! ```text
//!   shipped failures · drawn settings · known traps ──shrink──▶ text ──load──▶ audit
//! ```

mod audit;
mod backoff;

pub(crate) use audit::Audit;

use crate::amount::{amount, has_fixed_seeds};
use crate::property_tests::seeded;
use crate::repository::{Shipped, shipped_where};
use audit::FAULTS_REPLACED;
use proptest::{collection::vec, num, test_runner::TestRunner};
use splitbrain::{
    base::{
        ids::Seed,
        settings::{FieldSchema, Quantity, SettingsSchema},
        text::source::EditedText,
        time::Duration,
    },
    engine::{
        faults::script::{RandomDecision, ScriptFallback},
        sim::runner::StopReason,
    },
    scenario::{
        load::{edit, load},
        model::FaultSpec,
        plan::Plan,
        registry::Registry,
        write::Draft,
    },
    search::{
        fingerprint::Fingerprint,
        shrink::{CapturedRun, ShrinkContext, ShrinkResult, shrink},
    },
};
use std::{
    cell::Cell,
    panic::{AssertUnwindSafe, catch_unwind},
};

/// Runs `work`, and returns the panic message as an error if it panics.
pub(crate) fn catch(work: &mut dyn FnMut()) -> Result<(), String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| {
        let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
    })
}

fn load_text(registry: &Registry, text: &str) -> Plan {
    load(registry, "scenario", &EditedText::new(text))
        .unwrap_or_else(|error| panic!("{:?}\n{text}", error.mistakes))
}

/// Returns the first seed up to `seed_max` that fails.
fn failing_seed(plan: &Plan, seed_max: u64) -> Option<Seed> {
    let mut runner = plan.runner();
    (1..=seed_max).map(Seed).find(|&seed| {
        let mut is_violated = false;
        let ended = catch(&mut || {
            let (_, results) = runner.judge(seed);
            is_violated = results.iter().any(|one| Fingerprint::of(one, &plan.catalog).is_some());
        });
        is_violated || ended.is_err()
    })
}

/// Shrinks the first failure of a run. Returns the result, and each way in which shrinking changed
/// the system under test, such as its settings or latency ranges.
fn shrink_and_audit(
    registry: &Registry,
    original: &Plan,
    seed: Seed,
    runs_max: u32,
) -> Result<(ShrinkResult, Vec<String>), String> {
    let captured = CapturedRun::of(original, seed, &catch);
    let target = captured.fingerprints().into_iter().next().ok_or("the run passes")?;
    let context = ShrinkContext { registry, catch: &catch, runs_max };
    let result = shrink(context, original, seed, &target).map_err(|error| error.to_string())?;
    let shrunk = &load_text(registry, &result.draft.text());
    let replayed = CapturedRun::of(shrunk, Seed(1), &catch);
    assert!(replayed.fails_with(&target), "{}", result.draft.text());
    let property = target.property.as_str();
    let (original_run, shrunk_run) = (&captured.run, &replayed.run);
    let audit = Audit { registry, property, original, original_run, shrunk, shrunk_run };
    let problems = audit.problems();
    Ok((result, problems))
}

/// Shrinks a failing run, and asserts that shrinking did not change the system under test.
fn shrink_audited(text: &str, seed: Seed) -> Draft {
    let registry = Registry::built_in();
    let shrunk = shrink_and_audit(&registry, &load_text(&registry, text), seed, 5_000);
    let (result, problems) = shrunk.expect("the failure can be shrunk");
    assert_eq!(problems, [""; 0], "{}", result.draft.text());
    result.draft
}

/// Returns a random RON value for a count, boolean, duration or enum setting, and `None` otherwise.
fn draw_value(field: &FieldSchema, random: u64) -> Option<String> {
    match (field.form)() {
        SettingsSchema::One(Quantity::Count) => Some((1 + random % 5).to_string()),
        SettingsSchema::One(Quantity::Truth) => Some(random.is_multiple_of(2).to_string()),
        SettingsSchema::One(Quantity::Duration) => Some(format!("\"{}ms\"", 15 + random % 300)),
        SettingsSchema::Choices(choices) => {
            Some(choices[random as usize % choices.len()].name.to_owned())
        }
        _ => None,
    }
}

/// Returns the scenario with one protocol setting randomized, or `None` if that is not possible.
fn with_random_setting(
    registry: &Registry,
    plan: &Plan,
    field_index: u64,
    random: u64,
) -> Option<Plan> {
    let protocol = registry.protocols().find(|protocol| protocol.name() == plan.protocol)?;
    let SettingsSchema::Fields(fields) = protocol.settings()? else { return None };
    let field = &fields[field_index as usize % fields.len()];
    let set = (format!("protocol.{}", field.name), draw_value(field, random)?);
    load(registry, "drawn", &edit(&plan.text, &[set]).ok()?).ok()
}

/// Returns whether the recording of a failing run ends before its failure. Shrinking must then say so.
fn is_refused_for_its_length(registry: &Registry, plan: &Plan, seed: Seed) -> bool {
    let captured = CapturedRun::of(plan, seed, &catch);
    if captured.run.end.outcome != StopReason::LimitReached || !captured.fingerprints().is_empty() {
        return false;
    }
    let (_, results) = plan.runner().judge(seed);
    let target = results.iter().find_map(|result| Fingerprint::of(result, &plan.catalog));
    let context = ShrinkContext { registry, catch: &catch, runs_max: 1 };
    let shrunk = shrink(context, plan, seed, &target.expect("the whole run has a violation"));
    let error = shrunk.expect_err("the recording lacks the failure").to_string();
    assert!(error.contains("because a recording holds at most"), "{error}");
    true
}

#[test]
#[ignore = "slow"]
fn failures_under_random_settings_shrink_to_runs_that_those_settings_allow() {
    let registry = Registry::built_in();
    let shipped = shipped_where(Shipped::expects_violation);
    let cases = amount(3, 20);
    let audited = Cell::new(0);
    let draws = (0..shipped.len(), vec((num::u64::ANY, num::u64::ANY), 4));
    let config = proptest::test_runner::Config { max_shrink_iters: 0, ..seeded(cases) };
    let outcome = TestRunner::new(config).run(&draws, |(index, settings)| {
        let original = &shipped[index].plan();
        let plan = settings.into_iter().fold(None, |plan: Option<Plan>, (which, random)| {
            with_random_setting(&registry, plan.as_ref().unwrap_or(original), which, random)
                .or(plan)
        });
        let plan = plan.filter(|plan| plan.configured.settings() != original.configured.settings());
        let Some(plan) = plan else { return Ok(()) };
        let Some(seed) = failing_seed(&plan, 10) else { return Ok(()) };
        if is_refused_for_its_length(&registry, &plan, seed) {
            return Ok(());
        }
        audited.set(audited.get() + 1);
        let mut problems = match shrink_and_audit(&registry, &plan, seed, 1_000) {
            Ok((_, problems)) => problems,
            Err(error) => vec![error],
        };
        problems.retain(|problem| problem != FAULTS_REPLACED);
        proptest::prop_assert!(problems.is_empty(), "seed {seed}: {problems:?}\n{}", plan.text);
        Ok(())
    });
    outcome.unwrap_or_else(|error| panic!("{error}"));
    let has_enough = audited.get() >= cases / 3;
    assert!(has_enough || !has_fixed_seeds(), "only {} of {cases} cases fail", audited.get());
}

#[test]
#[ignore = "slow"]
fn shrinking_leaves_protocol_settings_unchanged() {
    let lease =
        shrink_audited(&Shipped::named("locking/a_paused_holder_writes_late").text, Seed(1));
    assert_eq!(
        lease.protocol,
        r#"Locking(workers: 2, scheme: Leases, lease: "100ms", think: "20ms")"#
    );
    let view = shrink_audited(&Shipped::named("cqrs/a_view_is_behind_its_reader").text, Seed(1));
    assert_eq!(load_text(&Registry::built_in(), &view.text()).catalog.nodes.len(), 2);
}

#[test]
#[ignore = "slow"]
fn shrinking_does_not_replace_an_outage_with_a_burst_of_requests() {
    let text = Shipped::named("retry_storm/the_outage_ends_and_the_storm_stays").text;
    let registry = Registry::built_in();
    let shrunk = shrink_and_audit(&registry, &load_text(&registry, &text), Seed(1), 300);
    let (ShrinkResult { draft, before, .. }, problems) = shrunk.expect("the failure can be shrunk");
    assert_eq!(problems, [""; 0], "{}", draft.text());
    assert!(matches!(draft.faults[0].r#do, FaultSpec::Crash { .. }));
    assert!(draft.protocol.contains("attempts_max: 4, retry: Immediate"), "{}", draft.protocol);
    assert!(draft.operations.len() < before.operations);
}

#[test]
#[ignore = "slow"]
fn shrinking_does_not_replace_a_partition_with_a_timer_that_outlasts_the_lease() {
    let text = r#"Scenario(
        title: "A lock holder is cut off",
        protocol: Locking(scheme: Leases, lease: "100ms", think: "20ms"),
        network: (latency: Uniform("1ms", "3ms")),
        workload: Transfers(clients: 3, think: "5ms", accounts: 3, until: "1s"),
        faults: [(
            id: "apart",
            when: At("300ms"),
            do: Cut(groups: [Nodes(["w1"]), Nodes(["locks"])], for: "400ms"),
        )],
        ablate: ["CheckToken"],
        checks: [Isolation, Conservation, Progress],
        run: (for: "3s", quiet_tail: "1s"),
    )"#;
    let draft = shrink_audited(text, Seed(29));
    let [fault] = &draft.faults[..] else { panic!("{}", draft.text()) };
    assert!(matches!(fault.r#do, FaultSpec::Cut { .. }));
}

#[test]
fn shrinking_does_not_replace_random_backoffs_with_synchronized_ones() {
    let registry = Registry::built_in().with_protocol::<backoff::BackoffNode>();
    let text = r#"Scenario(
        title: "collisions",
        protocol: Stations(),
        network: (latency: Fixed("1ms")),
        workload: Requests([(at: "0s", node: "a", ask: Audit)]),
        checks: [],
        run: (for: "1s"),
    )"#;
    let plan = load_text(&registry, text);
    let seed = failing_seed(&plan, 2_000).expect("some seed has three collisions");
    let target = CapturedRun::of(&plan, seed, &catch).fingerprints().remove(0);
    let context = ShrinkContext { registry: &registry, catch: &catch, runs_max: 1_000 };
    let mut draft = shrink(context, &plan, seed, &target).expect("the failure can be shrunk").draft;
    let failing_seeds = |draft: &Draft| {
        let plan = load_text(&registry, &draft.text());
        (1..=20)
            .filter(|&seed| CapturedRun::of(&plan, Seed(seed), &catch).fails_with(&target))
            .count()
    };
    let mut without_timers = draft.clone();
    without_timers.script.timers.clear();
    assert_eq!(failing_seeds(&without_timers), 20, "timers at their minimum always collide");
    draft.script.otherwise = ScriptFallback::Drawn;
    assert!(failing_seeds(&draft) >= 10, "{}", draft.text());
}

#[test]
#[ignore = "slow"]
fn shrinking_keeps_the_timer_of_an_operation_when_earlier_operations_are_removed() {
    let text = r#"Scenario(
        title: "A sync passes an open transaction",
        protocol: DataSync(way: Polling(by: UpdatedAt, every: "100ms"), think_max: "40ms"),
        network: (latency: Uniform("1ms", "3ms")),
        workload: Rows(clients: 3, rate: "40/s", keys: 40, deletes: "0%", renames: "0%", until: "1s"),
        checks: [Copy],
        run: (for: "3s", quiet_tail: "1s"),
    )"#;
    let draft = shrink_audited(text, Seed(1));
    assert!(draft.operations.len() <= 4, "{}", draft.text());
}

#[test]
fn shrinking_preserves_per_link_per_message_and_disk_latencies() {
    let text = r#"Scenario(
        title: "a distant participant",
        protocol: TwoPhaseCommit(participants: 3),
        network: (
            latency: Fixed("1500us"),
            links: [(from: "c", to: "p1", distance: "40ms"), (from: "c", to: "p3", distance: "5ms")],
            labels: [(label: "Yes", latency: Uniform("7ms", "8ms"))],
        ),
        disk: (force: Uniform("1100us", "1300us")),
        workload: Transfers(clients: 2, think: "5ms", until: "500ms"),
        faults: [(id: "crash", when: Before(event: Step("ForceDecision"), nth: 3), do: Crash(node: Actor, down: "2s"))],
        checks: [NoBlocking(limit: "1s")],
        run: (for: "4s"),
    )"#;
    let draft = shrink_audited(text, Seed(1));
    assert_eq!(draft.script.messages, [], "{}", draft.text());
    assert_eq!(draft.latency, Duration::from_micros(1_500));
    assert!(draft.text().contains(r#"distance: "40ms""#), "{}", draft.text());
}

#[test]
#[ignore = "slow"]
fn shrinking_preserves_retries_to_another_server() {
    let text = r#"Scenario(
        title: "every request is retried",
        protocol: Quorum(n: 3, r: One, w: One),
        workload: Registers(clients: 2, think: "10ms", keys: 1, until: "300ms"),
        network: (latency: LogUniform("1ms", "200ms"), client: (latency: Uniform("20ms", "30ms"))),
        clients: (timeout: "30ms", attempts_max: 2, retry: Immediate),
        checks: [Linearizable],
        run: (for: "1s"),
    )"#;
    let registry = Registry::built_in();
    let seed = failing_seed(&load_text(&registry, text), 200).expect("a read is stale");
    let shrunk = load_text(&registry, &shrink_audited(text, seed).text());
    let run = CapturedRun::of(&shrunk, Seed(1), &catch).run;
    let servers = run.decisions.iter().filter_map(|decision| match decision {
        RandomDecision::Choice(_, label, server) if label == "client asks another" => Some(*server),
        _ => None,
    });
    assert!(servers.min() > Some(0), "{}", shrunk.text);
}

#[test]
#[ignore = "slow"]
fn a_shrunk_scenario_lists_its_reduced_node_counts() {
    let run = "two_phase_commit/coordinator_dies_in_the_window@1";
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.args(["shrink", run, "-o", "-"]).output().expect("the program starts");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("// Fewer nodes: participants 3 → 1."), "{text}");
    assert!(text.contains("participants: 1"), "{text}");
}
