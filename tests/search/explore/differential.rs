//! The two drivers, compared: every state of a timed run is on some path of the untimed explorer.
//!
//! ```text
//!   timed seeds ──state between any two events──▶ keys ──▶ all of them in the explored set?
//!                                                            └ without crashes explored: no
//! ```
//!
//! This detects a bug in either driver: an effect that only one performs, a crash point that only
//! one has, or anything positional in a state key. The same keys are also looked up in an
//! exploration without crashes, where some must be missing, or the test is vacuous.

use super::{
    explore, plan,
    toy::{self, Toy},
};
use splitbrain::{
    base::{
        ids::Seed,
        text::source::EditedText,
        time::{Duration, Time},
    },
    checkers::Checker,
    engine::{
        api::protocol::Protocol,
        events::signal::Signal,
        observe::trace::Recording,
        sim::{
            runner::TypedProtocol,
            world::{SignalSink, World},
        },
    },
    protocols::{
        idempotency_key::{self, IdempotencyKey},
        quorum::{self, Quorum},
        two_phase_commit::{
            Config, TwoPhaseCommit,
            settings::{Presumption, Settings},
        },
        wal::{self, Wal},
    },
    scenario::{load::load, plan::Plan, registry::Registry},
    search::explore::world::{Budgets, Checks, WorldModel, WorldOptions},
};
use std::collections::BTreeSet;

struct Checkers(Vec<Box<dyn Checker>>);

impl SignalSink for Checkers {
    fn on_signal(&mut self, signal: &Signal) {
        self.0.iter_mut().for_each(|checker| checker.on_signal(signal));
    }
}

fn one_crash() -> WorldOptions {
    WorldOptions {
        budgets: Budgets { crashes: 1, ..Budgets::default() },
        ..WorldOptions::default()
    }
}

/// Injects every fault that a budget of one crash and a set of messages allow.
const ALL_FAULTS: &str = r#"
    run: (for: "1s"),
    network: (
        latency: LogUniform("100us", "400ms"),
        loss: "10%",
        duplication: "20%",
        replay: "10%",
        replay_after: LogUniform("1ms", "1s"),
        client: Some((latency: LogUniform("100us", "400ms"), loss: "5%")),
    ),
    disk: (force: LogUniform("100us", "100ms")),
    patience: "300ms",
    budget: Unlimited,
    faults: [
        (id: "cut", when: EachEffect(chance: "2%"), do: Crash(node: Actor, down: "1ms..300ms")),
        (id: "crash", when: Times(count: (0, 1), within: ("0ms", "500ms")),
            do: Crash(node: Any, down: "1ms..300ms")),
    ],
"#;

/// Simulates random seeds, and returns the hash of each state that they visit before exceeding the
/// model checker's fault limits.
fn visited_states<P: Protocol>(
    plan: &Plan,
    model: &WorldModel,
    config: P::Config,
    seeds: u64,
) -> BTreeSet<u128> {
    visited_states_and_clock::<P>(plan, model, config, seeds).0
}

/// Like `visited_states`, but also returns the latest simulated time reached.
fn visited_states_and_clock<P: Protocol>(
    plan: &Plan,
    model: &WorldModel,
    config: P::Config,
    seeds: u64,
) -> (BTreeSet<u128>, Time) {
    let mut world: World<P> = TypedProtocol::new(config).world(plan.setup.clone());
    let (mut keys, mut latest) = (BTreeSet::new(), Time::ZERO);
    for seed in 1..=seeds {
        let mut checkers = Checkers(plan.checkers());
        world.compare();
        world.reset(Seed(seed), Recording::HashOnly);
        world.tell(&mut checkers);
        let mut goes_on = true;
        while goes_on {
            let observed = world.observe();
            let Some(key) = model.observed_key(&observed, &checkers.0) else { break };
            latest = latest.max(observed.earliest);
            keys.insert(key);
            goes_on = world.step(&mut checkers);
        }
    }
    (keys, latest)
}

/// Asserts that exhaustive exploration reaches every state that 1,000 random simulations visit, for
/// a protocol that reads the clock.
fn assert_covers_clock_states<P: Protocol>(
    scenario: &str,
    config: P::Config,
    (operations, firings): (usize, Option<u32>),
) {
    let seeds = 1_000;
    let environment = r#"
        network: (
            latency: LogUniform("100us", "400ms"),
            loss: "5%",
            duplication: "20%",
            client: Some((latency: LogUniform("100us", "400ms"))),
        ),
        disk: (force: LogUniform("100us", "100ms")),
        patience: "300ms","#;
    let text = format!("Scenario(title: \"clocks\", {scenario} {environment})");
    let plan = load(&Registry::built_in(), "clocks", &EditedText::new(text));
    let plan = plan.unwrap_or_else(|error| panic!("{:?}", error.mistakes));
    let budgets = Budgets { firings, ..Budgets::default() };
    let checks = Checks::Off;
    let options = WorldOptions { operations, budgets, checks, ..WorldOptions::default() };
    let (model, explored) = explore(&plan, options);
    assert!(explored.report.is_exhausted(), "{:?}", explored.report);
    let (keys, latest) = visited_states_and_clock::<P>(&plan, &model, config, seeds);
    let missing = keys.iter().filter(|key| !explored.seen.contains(**key)).count();
    let (name, all) = (P::NAME, explored.report.distinct);
    println!("{name}: {seeds} seeds visited {} of {all} states, {latest} read", keys.len());
    assert_eq!(missing, 0, "{name}: the explorer must reach every simulated state");
    assert!(latest > Time::from_millis(100), "{name}: clocks must pass 100 ms: {latest}");
}

#[test]
#[ignore = "slow"]
fn the_explorer_reaches_every_simulated_state_of_a_last_write_wins_register() {
    let scenario = r#"
        protocol: Quorum(n: 1, coordinators: 2, resend: Never),
        clocks: (offset_max: "5ms"),
        workload: Requests([
            (at: "0ms", node: "c1", ask: Write(key: 0, value: 1)),
            (at: "500ms", node: "c2", ask: Write(key: 0, value: 2)),
        ]),
        faults: [(id: "back", when: At("250ms"), do: JumpClock(node: Node("c2"), by: "-700ms"))],
        checks: [Linearizable],
        run: (for: "1s"),"#;
    let config = quorum::Config {
        n: 1,
        coordinators: 2,
        resend: quorum::settings::Interval::Never,
        ..quorum::Config::default()
    };
    assert_covers_clock_states::<Quorum>(scenario, config, (2, None));
}

#[test]
#[ignore = "slow"]
fn the_explorer_reaches_every_simulated_state_of_expiring_idempotency_keys() {
    let scenario = r#"
        protocol: IdempotencyKey(fronts: 1, key_life: "200ms", sweep_interval: "150ms"),
        workload: Requests([
            (at: "0ms", ask: Charge(key: 7, amount: 10)),
        ]),
        checks: [Idempotency],
        run: (for: "600ms"),"#;
    let config = idempotency_key::Config {
        fronts: 1,
        key_life: Some(Duration::from_millis(200)),
        sweep_interval: Duration::from_millis(150),
        ..idempotency_key::Config::default()
    };
    assert_covers_clock_states::<IdempotencyKey>(scenario, config, (1, Some(3)));
}

#[test]
#[ignore = "slow"]
fn the_explorer_reaches_every_simulated_state_of_a_standby_takeover() {
    let scenario = r#"
        protocol: Wal(
            acknowledge: Never,
            seal: Never,
            checkpoint: Never,
            standby: Asynchronous,
            ship_interval: "150ms",
            takeover: After(silence: "250ms", lease: "160ms"),
        ),
        workload: Requests([
            (at: "100ms", node: "p", ask: Write(key: 0, value: 1)),
        ]),
        checks: [Takeover(mode: Asynchronous)],
        run: (for: "500ms"),"#;
    let config = wal::Config {
        acknowledge: wal::settings::Acknowledge::Never,
        seal: wal::settings::SealPolicy::Never,
        checkpoint: wal::settings::Interval::Never,
        standby: wal::settings::Standby::Asynchronous,
        ship_interval: Duration::from_millis(150),
        takeover: wal::settings::FailoverMode::After {
            silence: Duration::from_millis(250),
            lease: Duration::from_millis(160),
        },
        ..wal::Config::default()
    };
    assert_covers_clock_states::<Wal>(scenario, config, (1, Some(3)));
}

/// Asserts that the explorer reaches every state that seeded runs of two-phase commit visit.
fn assert_covers_simulated_states(presume: &str, presumption: Presumption) {
    let seeds = 10_000;
    let plan = plan(&format!("participants: 2, presume: {presume}"), ALL_FAULTS);
    let (model, explored) = explore(&plan, one_crash());
    assert!(explored.report.is_exhausted(), "{:?}", explored.report);
    let config =
        Config::from(Settings { participants: 2, presume: presumption, ..Settings::default() });
    let keys = visited_states::<TwoPhaseCommit>(&plan, &model, config, seeds);
    let missing = keys.iter().filter(|key| !explored.seen.contains(**key)).count();
    let share = keys.len() * 100 / explored.report.distinct as usize;
    println!(
        "{presume}: {seeds} seeds visited {} of {} states ({share} %)",
        keys.len(),
        explored.report.distinct
    );
    assert_eq!(missing, 0, "{presume}: the explorer must reach every simulated state");
    assert!(share >= 10, "the seeds cover only {share} % of the states");

    let (_, calm) = explore(&plan, WorldOptions::default());
    let outside = keys.iter().filter(|key| !calm.seen.contains(**key)).count();
    assert!(outside > keys.len() / 10, "an exploration without crashes must miss states");
}

#[test]
#[ignore = "slow"]
fn the_explorer_reaches_every_simulated_state_after_a_process_crash() {
    let faults =
        ALL_FAULTS.replace(r#"down: "1ms..300ms""#, r#"down: "1ms..300ms", disk: KeepCache"#);
    assert_ne!(faults, ALL_FAULTS);
    let plan = plan("participants: 2, presume: Abort", &faults);
    let (model, explored) = explore(&plan, one_crash());
    assert!(explored.report.is_exhausted(), "{:?}", explored.report);
    let config = Config::from(Settings {
        participants: 2,
        presume: Presumption::Abort,
        ..Settings::default()
    });
    let keys = visited_states::<TwoPhaseCommit>(&plan, &model, config, 1_000);
    assert_eq!(keys.iter().filter(|key| !explored.seen.contains(**key)).count(), 0);
}

#[test]
fn the_explorer_reaches_every_simulated_clock_reading() {
    let settings = r#"clock: CLOCK, timers: [("1ms", "2900ms"), ("1ms", "2900ms")]"#;
    let explored = |clock: &str| {
        let plan = toy::plan(&settings.replace("CLOCK", clock), "");
        let (model, explored) = explore(&plan, WorldOptions::default());
        assert!(explored.report.is_exhausted(), "{:?}", explored.report);
        (plan, model, explored.seen)
    };
    let (plan, model, seen) = explored("true");
    let span = (Duration::from_millis(1), Duration::from_millis(2900));
    let config = toy::Config { clock: true, timers: vec![span; 2], ..toy::Config::default() };
    let keys = visited_states::<Toy>(&plan, &model, config, 300);
    assert!(
        keys.iter().all(|key| seen.contains(*key)),
        "the explorer must reach every simulated state"
    );
    let (_, _, timeless) = explored("false");
    assert!(keys.iter().any(|key| !timeless.contains(*key)), "reading a clock must add states");
}

#[test]
#[ignore = "slow"]
fn the_explorer_reaches_every_simulated_state_under_presumed_abort() {
    assert_covers_simulated_states("Abort", Presumption::Abort);
}

#[test]
#[ignore = "slow"]
fn the_explorer_reaches_every_simulated_state_under_presumed_commit() {
    assert_covers_simulated_states("Commit", Presumption::Commit);
}

#[test]
#[ignore = "slow"]
fn the_explorer_reaches_every_simulated_state_under_presumed_nothing() {
    assert_covers_simulated_states("Nothing", Presumption::Nothing);
}
