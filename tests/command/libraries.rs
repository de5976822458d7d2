//! A library without `Clone`, `Serialize` or `Debug` under every command and `splitbrain::testing`.
//!
//! ```text
//!   client ──▶ a ── Item(n) ──▶ b: Replayable<Inbox>      the `bug` setting selects a panic
//! ```
//!
//! The program with this protocol is this test binary, started again.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod habits;
mod settings;

use crate::subprocess;
use rand::RngExt;
use serde::{Deserialize, Serialize};
use splitbrain::{engine::observe::trace::Recording, prelude::*, testing::Sweep};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};

/// The library under test.
struct Inbox(Vec<u32>);

impl Inbox {
    fn push_in_order(&mut self, item: u32) {
        assert!(self.0.last() <= Some(&item), "item {item} is <late>\nsecond line");
        self.0.push(item);
    }
}

splitbrain::steps! {
    enum Step {
        /// Never reached.
        Unused => "nothing",
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
enum Bug {
    #[default]
    Absent,
    AssumesOrder,
    PanicsAtBoot,
    PanicsOnRareDraw,
    UsesGlobalState,
}

static BOOTS: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Config {
    bug: Bug,
    /// Whether every node emits the first value of two generators at boot.
    emits_draws: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Message {
    Item(u32),
    Drawn(u64),
}

#[derive(Clone, Debug, Serialize)]
struct Relay {
    inbox: Replayable<Inbox>,
}

impl Protocol for Relay {
    const NAME: &'static str = "Relay";
    const SUMMARY: &'static str = "planted";
    type Config = Config;
    type Message = Message;
    type Record = ();
    type Timer = ();
    type Step = Step;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        vec![NodeSpec::new("a", "node").serving_clients(), NodeSpec::new("b", "node")]
    }

    fn new(_: &Config, _: NodeId) -> Self {
        let inbox = Replayable::new((), |()| Inbox(Vec::new()));
        Self { inbox: inbox.described_by(|inbox| format!("holds {:?}", inbox.0)) }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        assert!(ctx.config().bug != Bug::PanicsAtBoot, "cannot boot");
        if ctx.config().bug == Bug::UsesGlobalState {
            ctx.send(NodeId(1), Message::Drawn(BOOTS.fetch_add(1, Ordering::Relaxed)));
        }
        for _ in 0..2 * u32::from(ctx.config().emits_draws) {
            let drawn = ctx.rng("id", Topic::NONE).next_u64();
            ctx.send(NodeId(1 - ctx.me().0), Message::Drawn(drawn));
        }
    }

    fn on_request(&mut self, op: OpId, _: Operation, ctx: &mut Ctx<'_, Self>) {
        if ctx.config().bug == Bug::PanicsOnRareDraw {
            assert!(ctx.rng("id", Topic::NONE).random_range(0..200) != 0, "injected panic");
        }
        ctx.send(NodeId(1), Message::Item(op.0));
        ctx.reply(op, Answer::Value(0));
    }

    fn on_message(&mut self, _: NodeId, message: Message, ctx: &mut Ctx<'_, Self>) {
        let Message::Item(item) = message else { return };
        match ctx.config().bug {
            Bug::AssumesOrder => self.inbox.update(item, |inbox, item| inbox.push_in_order(*item)),
            _ => self.inbox.update(item, |inbox, item| inbox.0.push(*item)),
        }
    }

    fn topic(message: &Message) -> Topic {
        if let Message::Item(item) = message { Topic((*item).into()) } else { Topic::NONE }
    }

    fn on_timer(&mut self, (): (), _: &mut Ctx<'_, Self>) {}
    fn apply(&mut self, _: Logged<()>) {}
    fn facts((): &(), _: &mut Facts) {}
}

fn registry() -> Registry {
    Registry::built_in().with_protocol::<Relay>()
}

fn scenario(settings: &str) -> String {
    format!(
        r#"Scenario(title: "x", protocol: Relay({settings}), checks: [Answered],
           network: (latency: Uniform("1ms", "30ms")), run: (for: "2s", quiet_tail: "1s"),
           workload: Registers(clients: 1, rate: "100/s", until: "1s"))"#
    )
}

/// Creates an empty folder with the scenario `x.ron`.
fn folder(name: &str, settings: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("libraries").join(name);
    _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("x.ron"), scenario(settings)).unwrap();
    folder
}

/// Runs a command, checks its exit code and returns its output.
#[track_caller]
fn call(folder: &Path, command: &str, code: i32) -> String {
    let host = "libraries::replay_restores_the_state_of_a_wrapped_library_at_any_event";
    let output = subprocess::command(host, command).current_dir(folder).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{command}: {text}");
    text
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is not in {text:.5000}");
    }
}

#[test]
fn replay_restores_the_state_of_a_wrapped_library_at_any_event() {
    subprocess::serve("relay", &registry());
    let folder = folder("replay", "");
    let items = |time: &str| {
        let text = call(&folder, &format!("replay x.ron@1 --to {time}"), 0);
        let held = text.rsplit_once("(holds [").unwrap().1;
        held.split_once(']').unwrap().0.to_owned()
    };
    let (early, late) = (items("200ms"), items("250ms"));
    assert!(early.split(", ").count() > 10, "{early}");
    assert!(late.starts_with(&early) && late.len() > early.len(), "{early}\n{late}");
}

#[test]
fn the_html_report_of_a_panic_shows_its_message_and_location() {
    let folder = folder("page", "bug: AssumesOrder");
    call(&folder, "report x.ron@1 -o report.html", 0);
    let screen = call(&folder, "run x.ron --report=run.html --export history", 1);
    assert_contains(&screen, &["SB0502", "run.html", "relay shrink x@1"]);
    for page in ["report.html", "run.html"] {
        let page = fs::read_to_string(folder.join(page)).unwrap();
        let parts = ["libraries.rs:", "is &lt;late&gt;\nsecond line</pre>", "the run panicked"];
        assert_contains(&page, &parts);
    }
    assert_contains(&call(&folder, "run x.ron -f json", 1), &["\"panic\"", "second line"]);
}

#[test]
fn a_panic_during_the_first_boot_still_produces_an_html_report() {
    let folder = folder("boot", "bug: PanicsAtBoot");
    call(&folder, "run x.ron --report", 1);
    call(&folder, "report x.ron@1 -o report.html", 0);
    assert_contains(&fs::read_to_string(folder.join("report.html")).unwrap(), &["cannot boot"]);
    assert_contains(&call(&folder, "replay x.ron@1 --to 1", 1), &["cannot boot"]);
}

#[test]
#[ignore = "slow"]
fn a_panic_is_shrunk_explained_and_replayed() {
    let folder = folder("shrink", "bug: AssumesOrder");
    call(&folder, "shrink x.ron@1 -o small.ron", 0);
    let small = fs::read_to_string(folder.join("small.ron")).unwrap();
    assert_eq!(small.matches("ask: ").count(), 2, "{small}");
    assert_contains(&call(&folder, "run small.ron --seed 9", 1), &["is <late>"]);
    assert_contains(&call(&folder, "why small.ron@1", 0), &["panic"]);
    assert_contains(
        &call(&folder, "replay small.ron@1 --to 9s", 1),
        &["before the handler", "(holds ["],
    );
}

#[test]
fn explore_finds_an_order_dependent_bug_in_a_wrapped_library() {
    let command = "explore x.ron --operations 2 --network multiset --firings 0";
    let panicked = call(&folder("explore_bug", "bug: AssumesOrder"), command, 1);
    assert_contains(&panicked, &["item 1 is <late>"]);
    // Inconclusive only because `Answered` cannot be checked without a clock.
    let explored = call(&folder("explore", ""), command, 3);
    assert_contains(&explored, &["exhausted"]);
}

#[test]
fn explore_rejects_a_protocol_that_uses_a_random_number_generator() {
    let refusal = call(&folder("explore_rng", "emits_draws: true"), "explore x.ron", 2);
    assert_contains(&refusal, &["`Ctx::rng`", "`Ctx::choose`"]);
}

#[test]
fn global_state_in_a_library_is_reported_as_nondeterminism() {
    let folder = folder("global", "bug: UsesGlobalState");
    assert_contains(&call(&folder, "report x.ron@1", 5), &["Relay is not deterministic"]);
    let registry = registry();
    let sweep = Sweep::file(&registry, folder.join("x.ron")).seeds(64..=64).shrink(100);
    let error = sweep.artifacts(folder).run().unwrap_err();
    assert_eq!(error.failures()[0].property(), "nondeterminism");
}

/// Runs one seed, and returns the distinct random numbers that the nodes generate at boot.
fn draws(scenario: &str, seed: u64) -> BTreeSet<String> {
    let text = splitbrain::base::text::source::EditedText::new(scenario);
    let plan = splitbrain::scenario::load::load(&registry(), "x", &text).unwrap();
    let entries = plan.runner().run(Seed(seed), Recording::Full).entries;
    entries.into_iter().map(|entry| entry.text).filter(|text| text.starts_with("Drawn")).collect()
}

#[test]
fn random_number_generators_differ_by_seed_node_and_call() {
    let seeded = scenario("emits_draws: true");
    assert_eq!(draws(&seeded, 1), draws(&seeded, 1));
    assert_eq!(draws(&seeded, 1).union(&draws(&seeded, 2)).count(), 8);
    let scripted = seeded.replace("checks:", "script: (otherwise: Calm), checks:");
    assert_eq!(draws(&scripted, 1), draws(&scripted, 2));
    assert_eq!(
        draws(&scripted, 1).len(),
        4,
        "the four random numbers must differ even under an empty fault script"
    );
}

#[test]
fn a_failing_test_sweep_returns_the_seed_and_a_shrunk_regression_scenario() {
    let (registry, folder) = (registry(), folder("testing", ""));
    let sweep = Sweep::file(&registry, folder.join("x.ron")).seeds(1..=20);
    sweep.assert();
    let sweep = sweep.set("protocol.bug", "PanicsOnRareDraw");
    let error = sweep.clone().shrink(1_000).artifacts(&folder).run().unwrap_err();
    let [failure] = error.failures() else { panic!("{error}") };
    let seed = failure.seed();
    assert_eq!(failure.property(), "panic");
    let again = [format!(".seeds({seed}..={seed})"), format!("x.ron@{seed} --set protocol.bug=")];
    assert_contains(&error.to_string(), &["injected panic", "libraries.rs:", &again[0], &again[1]]);
    assert_eq!(sweep.seeds(seed..=seed).run().unwrap_err().failures().len(), 1);
    let regression = Sweep::text(&registry, failure.shrunk().unwrap()).seeds(77..=77);
    assert_eq!(regression.run().unwrap_err().failures()[0].message(), failure.message());
    regression.set("protocol.bug", "Absent").require_exercised(0).assert();
    let saved = fs::read_dir(folder.join("x")).unwrap().next().unwrap().unwrap().path();
    assert_contains(&fs::read_to_string(saved.join("report.html")).unwrap(), &["injected panic"]);
    assert_eq!(fs::read_to_string(saved.join("scenario.ron")).unwrap(), failure.shrunk().unwrap());
}

#[test]
#[ignore = "slow"]
#[should_panic(expected = "seed 1: no_blocking: ")]
fn sweep_assert_panics_with_the_seed_and_the_violation() {
    let (registry, path) =
        (registry(), "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron");
    Sweep::file(&registry, path).set("expect", "Holds").seeds(1..=3).assert();
}

#[test]
fn a_test_sweep_fails_on_invalid_input_low_coverage_or_an_unmet_expectation() {
    let registry = registry();
    let sweep = Sweep::text(&registry, scenario("")).seeds(1..=3);
    for (sweep, reason) in [
        (Sweep::file(&registry, "missing.ron"), "missing.ron"),
        (Sweep::text(&registry, scenario("bgu: Absent")), "scenario:1:"),
        (sweep.clone().seeds(std::ops::RangeInclusive::new(3, 2)), "is empty"),
        (sweep.clone().require_exercised(4), "and the minimum is 4"),
        (sweep.set("expect", r#"Violates("answered.writes")"#), "expected in at least 1"),
    ] {
        let error = sweep.run().unwrap_err();
        assert!(error.failures().is_empty() && error.to_string().contains(reason), "{error}");
    }
}
