//! The guarantees of RPC, checked against durable state and client history at the end of a run.
//!
//! ```text
//!   accepted at callers ──▶ effects at servers, each at most once ──▶ the same answer ──▶ clients
//!      └── every one is answered in the end, or was never sent and has no effect
//! ```

use super::{
    rpc_host::{Config, HedgeTo, LoggedOutcome, RpcHost, Step},
    weather::{Appends, crashing, fault_free, lossy},
};
use splitbrain::{
    base::{
        ids::{NodeId, Seed},
        quantity::Probability,
        time::{Duration, Time},
    },
    engine::{
        api::protocol::Step as _,
        events::operations::OpOutcome,
        network::Endpoint,
        observe::trace::Recording,
        sim::{
            runner::{ConfiguredProtocol, Simulation, TypedProtocol},
            setup::RunSetup,
            world::World,
        },
    },
    protocols::blocks::{
        dedup_cache::DedupWindow,
        rpc::{BreakerPolicy, CallId, Hedge, Jitter, Retry, Settings},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub(crate) fn config(change: impl FnOnce(&mut Config)) -> Config {
    let mut config = Config::default();
    change(&mut config);
    config
}

/// Builds a simulation of RPC callers and servers, which the test protocol `RpcHost` implements.
pub(crate) fn world(config: Config, setup: RunSetup) -> World<RpcHost> {
    TypedProtocol::new(config).world(Arc::new(setup))
}

pub(crate) fn run(world: &mut World<RpcHost>, seed: u64) {
    world.reset(Seed(seed), Recording::HashOnly);
    world.run(&mut ());
}

/// The index of the message label `name` in the catalog.
pub(crate) fn label(name: &str) -> usize {
    let catalog = TypedProtocol::<RpcHost>::new(Config::default()).catalog();
    usize::from(catalog.messages.find(name).expect("the message label exists"))
}

/// The durable state of all nodes at the end of a run.
#[derive(Default)]
pub(crate) struct FinalState {
    pub(crate) accepted: BTreeSet<CallId>,
    pub(crate) ended: BTreeMap<CallId, LoggedOutcome>,
    pub(crate) letters: usize,
    /// Across all servers.
    pub(crate) effects: BTreeMap<CallId, Vec<i64>>,
    clients: Vec<(CallId, OpOutcome)>,
}

/// Collects the accepted calls, their outcomes and their server-side effects after a run.
pub(crate) fn final_state(world: &World<RpcHost>, config: &Config) -> FinalState {
    let mut state = FinalState::default();
    for node in 0..config.callers + config.servers {
        match world.state(NodeId(node)) {
            RpcHost::Caller(calling) => {
                state.accepted.extend(calling.accepted.keys().copied());
                state
                    .ended
                    .extend(calling.ended.iter().map(|(id, call_outcome)| (*id, *call_outcome)));
                state.letters += calling.letters.len();
            }
            RpcHost::Server(serving) => {
                for (id, answer) in &serving.effects {
                    state.effects.entry(*id).or_default().push(*answer);
                }
            }
        }
    }
    let ended = world.history().iter().filter_map(|e| Some((e.op, e.ending?.1)));
    state.clients.extend(ended.map(|(op, ending)| (CallId(op.0.into()), ending)));
    state
}

impl FinalState {
    /// Returns the name of the first RPC guarantee that the final state violates, if any.
    pub(crate) fn violated_property(&self) -> Option<&'static str> {
        let effect = |id: &CallId| self.effects.get(id).map_or(0, Vec::len);
        if self.effects.keys().any(|id| !self.accepted.contains(id)) {
            return Some("no_stranger");
        }
        let answered = |id: &CallId| matches!(self.ended.get(id), Some(LoggedOutcome::Answered(_)));
        let refused = |(id, call_outcome): (&CallId, &LoggedOutcome)| {
            *call_outcome == LoggedOutcome::NeverSent && effect(id) > 0
        };
        let not_done =
            |(id, ending): &(CallId, OpOutcome)| *ending == OpOutcome::NotDone && effect(id) > 0;
        if self.ended.iter().any(refused) || self.clients.iter().any(not_done) {
            return Some("never_sent");
        }
        if self.effects.values().any(|answers| answers.len() > 1) {
            return Some("at_most_once");
        }
        let agree = |id: &CallId, answer: i64| self.effects.get(id).is_some_and(|a| *a == [answer]);
        let agrees = |(id, call_outcome): (&CallId, &LoggedOutcome)| match call_outcome {
            LoggedOutcome::Answered(answer) => agree(id, *answer),
            LoggedOutcome::NeverSent => true,
        };
        let client_agrees = |(id, ending): &(CallId, OpOutcome)| match ending {
            OpOutcome::Ok(answer) => agree(id, answer.expect("a response carries the sum")),
            OpOutcome::NotDone | OpOutcome::Unknown => true,
        };
        if !self.ended.iter().all(agrees) || !self.clients.iter().all(client_agrees) {
            return Some("durable");
        }
        let is_over = |id: &CallId| answered(id) || self.ended.contains_key(id);
        (!self.accepted.iter().all(is_over)).then_some("answered")
    }
}

/// Returns a configuration with a circuit breaker, in which a call is dead-lettered after three
/// attempts and resubmitted later.
fn redriving_config() -> Config {
    config(|config| {
        (config.callers, config.servers) = (2, 2);
        config.redrive = Duration::from_millis(150);
        let (base, cap) = (Duration::from_millis(5), Duration::from_millis(40));
        config.calls = Settings {
            timeout: Duration::from_millis(70),
            attempts_max: 3,
            retry: Retry::Exponential { base, cap, jitter: Jitter::Full },
            breaker: BreakerPolicy::On {
                failures: 3,
                window: Duration::from_millis(200),
                open_for: Duration::from_millis(40),
                probes: 1,
            },
            ..Settings::default()
        };
    })
}

fn faulty_setup() -> RunSetup {
    crashing(lossy(fault_free(Appends::default())), 40, &[])
}

#[test]
fn every_rpc_takes_effect_once_and_gets_one_response_without_faults() {
    let config = redriving_config();
    let mut world = world(config.clone(), fault_free(Appends::default()));
    run(&mut world, 1);
    let state = final_state(&world, &config);
    assert_eq!(
        (state.violated_property(), state.accepted.len(), state.effects.len()),
        (None, 50, 50)
    );
    let requests = world.counters().messages_of(0, label("Call.Request"));
    let responses = world.counters().messages_of(1, label("Call.Response"));
    assert_eq!((requests.sent, responses.sent), (50, 50));
}

#[test]
#[ignore = "slow"]
fn no_call_has_two_effects_or_two_responses_under_loss_duplication_and_crashes() {
    let config = redriving_config();
    let mut world = world(config.clone(), faulty_setup());
    let [mut accepted, mut refused, mut crashes, mut requests] = [0; 4];
    for seed in 0..400 {
        run(&mut world, seed);
        let state = final_state(&world, &config);
        assert_eq!((state.violated_property(), state.letters), (None, 0), "seed {seed}");
        accepted += state.accepted.len() as u64;
        refused += state
            .ended
            .values()
            .filter(|call_outcome| **call_outcome == LoggedOutcome::NeverSent)
            .count() as u64;
        crashes += world.counters().nodes.crashes;
        requests += world.counters().messages_of(0, label("Call.Request")).sent;
    }
    assert!(
        accepted > 10_000 && refused > 300 && crashes > 3_000,
        "{accepted} {refused} {crashes}"
    );
    assert!(
        requests > accepted * 3 / 2,
        "expected over 1.5 requests per call, got {requests} for {accepted} calls"
    );
}

#[test]
#[ignore = "slow"]
fn hedged_requests_to_the_same_server_take_effect_once() {
    let config = config(|config| {
        config.calls.hedge = Hedge::After(Duration::from_millis(5));
        (config.calls.attempts_max, config.hedge) = (u16::MAX, HedgeTo::Same);
    });
    let mut world = world(config.clone(), faulty_setup());
    for seed in 0..200 {
        run(&mut world, seed);
        assert_eq!(final_state(&world, &config).violated_property(), None, "seed {seed}");
    }
}

/// Returns a configuration in which disabling the protocol step `step` causes a violation. For
/// `Retry` it turns off the resubmission of dead letters, which would mask the missing retries.
fn ablation_config(step: &str) -> Config {
    let mut config = redriving_config();
    if step == "Retry" {
        (config.calls.attempts_max, config.redrive) = (u16::MAX, Duration::ZERO);
        config.calls.breaker = BreakerPolicy::Off;
    }
    config
}

#[test]
#[ignore = "slow"]
fn omitting_any_rpc_step_violates_the_property_it_guards() {
    for step in ["ForceAccept", "Retry"] {
        let config = ablation_config(step);
        let mut sound = world(config.clone(), faulty_setup());
        for seed in 0..400 {
            run(&mut sound, seed);
            assert_eq!(final_state(&sound, &config).violated_property(), None, "seed {seed}");
        }
    }
    for (step, info) in Step::ALL.iter().enumerate() {
        let config = ablation_config(info.name);
        let mut world = world(config.clone(), RunSetup { ablated: 1 << step, ..faulty_setup() });
        let violated = (0..400).filter_map(|seed| {
            run(&mut world, seed);
            final_state(&world, &config).violated_property()
        });
        let violated: Vec<_> = violated.collect();
        assert!(
            violated.contains(&info.guards),
            "omitting {} must violate the property it protects: {violated:?}",
            info.name
        );
    }
}

/// All responses are lost and retries arrive every D. A retry takes effect again iff the last
/// effect is older than the deduplication window w, so the first retry does iff D > w.
#[test]
fn a_duplicate_takes_effect_again_only_after_the_deduplication_window() {
    let every = Duration::from_millis(50);
    let spans = [1, every.as_nanos() - 1, every.as_nanos(), every.as_nanos() + 1, 99_999_999];
    for window in spans.map(Duration::from_nanos) {
        for attempts_max in 1..=4 {
            let config = config(|config| {
                config.window = DedupWindow::For(window);
                config.calls.timeout = Duration::from_millis(30);
                config.calls.retry = Retry::Fixed(Duration::from_millis(20));
                config.calls.attempts_max = attempts_max;
            });
            let mut setup = fault_free(Appends { clients: 1, ..Appends::default() });
            (setup.until, setup.heal_at) = (Time::from_millis(21), None);
            set_loss(&mut setup, 0, 100);
            let mut world = world(config.clone(), setup);
            run(&mut world, 3);
            let period = window.as_nanos() / every.as_nanos() + 1; // Measured in retries.
            let expected = u64::from(attempts_max).div_ceil(period) as usize;
            let effects = final_state(&world, &config).effects;
            assert!(!effects.is_empty());
            let as_expected = effects.values().all(|answers| answers.len() == expected);
            assert!(
                as_expected,
                "{window:?}, {attempts_max} attempts: expected {expected} executions: {effects:?}"
            );
            assert!(attempts_max != 2 || (expected == 2) == (every > window));
        }
    }
}

/// Sets the percentages of requests and of responses that are lost between caller 1 and server 1.
pub(crate) fn set_loss(setup: &mut RunSetup, requests: u64, responses: u64) {
    let (caller, server) = (Endpoint(0), Endpoint(1));
    for (ends, percent) in [((caller, server), requests), ((server, caller), responses)] {
        let mut link = setup.link.clone();
        link.loss = Probability::from_ratio(percent, 100);
        setup.links.push((ends, link));
    }
}

/// Sends 1/((1−a)(1−b)) and deliveries 1/(1−b) where calls are never given up; (1−(1−s)^k)/s sends
/// and a share of (1−s)^k unknown, with s = (1−a)(1−b), where they have k attempts.
#[test]
#[ignore = "slow"]
fn rpc_send_delivery_and_timeout_counts_under_message_loss_match_their_expected_values() {
    for (a, b, attempts_max) in [(10, 10, u16::MAX), (30, 5, u16::MAX), (25, 0, 3), (20, 40, 2)] {
        let config = config(|config| {
            config.calls.retry = Retry::Immediate;
            config.calls.attempts_max = attempts_max;
        });
        let mut setup = fault_free(Appends { clients: 1, ..Appends::default() });
        (setup.until, setup.end, setup.heal_at) = (Time::from_secs(20), Time::from_secs(60), None);
        set_loss(&mut setup, a, b);
        let mut world = world(config.clone(), setup);
        let [mut calls, mut sends, mut deliveries, mut unknown] = [0.0; 4];
        for seed in 0..8 {
            run(&mut world, seed);
            let state = final_state(&world, &config);
            let requests = world.counters().messages_of(0, label("Call.Request"));
            calls += state.accepted.len() as f64;
            sends += requests.sent as f64;
            deliveries += requests.delivered as f64;
            unknown += state.letters as f64;
        }
        let [a, b] = [a, b].map(|percent| percent as f64 / 100.0);
        let success = (1.0 - a) * (1.0 - b);
        let fails = (1.0 - success).powi(i32::from(attempts_max.min(1_000)));
        let mean = (1.0 - fails) / success;
        // Unlimited attempts have a larger variance than any limit.
        let error = ((1.0 - success) / (success * success) / calls).sqrt();
        assert!(
            (sends / calls - mean).abs() <= 4.0 * error,
            "{} sends per call, expected {mean}",
            sends / calls
        );
        let arrive = mean * (1.0 - a);
        assert!(
            (deliveries / calls - arrive).abs() <= 4.0 * error,
            "{deliveries} of {calls} calls were delivered, expected a share of {arrive}"
        );
        let error = (fails * (1.0 - fails) / calls).sqrt();
        assert!(
            (unknown / calls - fails).abs() <= 4.0 * error,
            "{unknown} of {calls} outcomes are unknown, expected a share of {fails}"
        );
    }
}

#[test]
fn rpc_runs_are_deterministic() {
    let mut first = world(redriving_config(), faulty_setup());
    let mut second = world(redriving_config(), faulty_setup());
    run(&mut second, 1); // What ran before does not matter.
    for seed in 0..10 {
        run(&mut first, seed);
        run(&mut second, seed);
        assert_eq!(first.trace().hash(), second.trace().hash());
        assert_eq!(first.digest(), second.digest());
    }
}

#[test]
fn call_settings_parse_from_scenario_syntax_and_invalid_ones_are_rejected() {
    let text = r#"(timeout: "50ms", attempts_max: 5, hedge: After("10ms"), budget: Unlimited,
        retry: Exponential(base: "10ms", cap: "2s", jitter: Full),
        breaker: On(failures: 5, window: "1s", open_for: "500ms", probes: 1))"#;
    let settings: Settings = ron::from_str(text).expect("the settings parse");
    assert_eq!(settings.validate("calls"), []);
    assert!(ron::from_str::<Settings>("(attempts: 3)").is_err());
    let breaker = BreakerPolicy::On {
        failures: 0,
        window: Duration::ZERO,
        open_for: Duration::ZERO,
        probes: 1,
    };
    let bad = Settings { timeout: Duration::ZERO, attempts_max: 0, breaker, ..settings };
    let reasons = bad.validate("calls").into_iter().map(|bad| bad.reason).collect::<Vec<_>>();
    for part in ["`timeout`", "`attempts_max`", "`failures`", "`window`", "`open_for`", "`hedge`"] {
        assert!(reasons.iter().any(|reason| reason.starts_with(part)), "{part}: {reasons:?}");
    }
    assert_eq!(reasons.len(), 6, "{reasons:?}");
}
