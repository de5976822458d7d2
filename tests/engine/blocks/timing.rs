//! The timing of backoff, retry budgets, breakers and hedges, exact where nothing is random.
//!
//! ```text
//!   client ─1 ms─▶ caller ─1 ms─▶ server ─1 ms─▶ caller      no force takes time
//!   request at t    attempt at t+1   arrival at t+2   answer at t+3, or timeout at t+1+timeout
//! ```

use super::{
    rpc::{config, final_state, label, run, set_loss, world},
    rpc_host::{Config, HedgeTo, LoggedOutcome, RpcHost},
    weather::sampler,
};
use splitbrain::{
    base::{
        ids::{NodeId, Seed},
        sampler::Distribution,
        time::{Duration, Time},
    },
    engine::{
        clients::{ClientRequest, NextTiming, OperationRng, RequestTarget, Workload},
        events::operations::{OpOutcome, Operation},
        faults::{FaultAction, FaultCondition, FaultDuration, FaultRule},
        network::{PartitionDirection, PartitionMode},
        observe::trace::Recording,
        sim::{runner::Simulation, setup::RunSetup, world::World},
    },
    protocols::blocks::rpc::{
        AbandonReason, BreakerPolicy, Budget, CallId, Hedge, Jitter, Retry, Settings,
        breaker::State,
    },
};
use std::sync::Arc;

const CALLER: NodeId = NodeId(0);
const SERVER: NodeId = NodeId(1);

/// One client sends requests at these milliseconds; its nth call has the id n.
#[derive(Debug)]
struct ScheduledRequests(Vec<u64>);

impl Workload for ScheduledRequests {
    fn clients(&self) -> u16 {
        1
    }

    fn first(&self, _: &mut OperationRng<'_>) -> Duration {
        Duration::from_millis(self.0[0])
    }

    fn next(&self, draw: &mut OperationRng<'_>) -> ClientRequest {
        let nth = draw.nth() as usize;
        let again = self.0.get(nth + 1).map_or(NextTiming::Never, |next| {
            NextTiming::After(Duration::from_millis(next - self.0[nth]))
        });
        let operation = Operation::Append { key: 0, value: 1 };
        ClientRequest { operation, target: RequestTarget::Node(CALLER), again }
    }
}

fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns a fault-free setup in which one client sends a request at each of these times, in
/// milliseconds.
fn requests_at(at: impl IntoIterator<Item = u64>) -> RunSetup {
    let requests = ScheduledRequests(at.into_iter().collect());
    let end = Time::from_millis(requests.0.last().expect("there is at least one request") + 20_000);
    let force = sampler(Distribution::Fixed(Duration::ZERO));
    let setup = RunSetup::fault_free(Arc::new(requests));
    RunSetup { until: end, end, force, patience: Duration::from_secs(30), ..setup }
}

/// Makes the network deliver every request to the server and drop every response.
fn lose_all_responses(mut setup: RunSetup) -> RunSetup {
    set_loss(&mut setup, 0, 100);
    setup
}

/// Returns the arrival time and call id of each request that the server `node` received.
fn arrivals(world: &World<RpcHost>, node: NodeId) -> Vec<(Time, CallId)> {
    let RpcHost::Server(serving) = world.state(node) else { panic!("expected a server") };
    serving.arrivals.clone()
}

/// Returns each RPC that the caller gave up on, with the reason and the number of attempts.
fn abandoned_calls(world: &World<RpcHost>) -> Vec<(CallId, AbandonReason, u16)> {
    let RpcHost::Caller(calling) = world.state(CALLER) else { panic!("expected a caller") };
    calling.given_up.clone()
}

/// Makes `calls` RPCs to a server whose responses are lost. Returns, for each RPC, the backoff
/// before each retry in nanoseconds.
fn backoffs(retry: Retry, calls: u64, attempts_max: u16) -> Vec<Vec<u64>> {
    let timeout = millis(10);
    let config = config(|config| {
        config.calls = Settings { timeout, attempts_max, retry, ..Settings::default() };
    });
    let mut world = world(config, lose_all_responses(requests_at((0..calls).map(|nth| nth * 7))));
    run(&mut world, 5);
    let unknown: Vec<_> =
        (1..=calls).map(|id| (CallId(id), AbandonReason::Attempts, attempts_max)).collect();
    let mut ended = abandoned_calls(&world);
    ended.sort_unstable_by_key(|(id, ..)| *id);
    assert_eq!(ended, unknown, "exactly the configured attempts are made");
    let arrivals = arrivals(&world, SERVER);
    let of = |id| {
        let times = arrivals.iter().filter(|(_, known)| *known == CallId(id));
        let times: Vec<_> = times.map(|(at, _)| at.as_nanos()).collect();
        times.windows(2).map(|pair| pair[1] - pair[0] - timeout.as_nanos()).collect()
    };
    (1..=calls).map(of).collect()
}

#[test]
fn a_timeout_has_an_unknown_outcome() {
    for (requests, responses, effects) in [(100, 0, 0), (0, 100, 1)] {
        let config = Config::default();
        let mut setup = requests_at([0]);
        set_loss(&mut setup, requests, responses);
        let mut world = world(config.clone(), setup);
        run(&mut world, 1);
        assert_eq!(abandoned_calls(&world), [(CallId(1), AbandonReason::Attempts, 5)]);
        let state = final_state(&world, &config);
        assert_eq!((state.effects.len(), state.ended.len(), state.letters), (effects, 0, 1));
        assert_eq!(
            world.history()[0].ending.map(|(_, ending)| ending),
            None,
            "the client gets no response"
        );
    }
}

#[test]
fn backoff_without_jitter_waits_exactly_the_configured_delays() {
    let base = millis(4);
    let cap = millis(50);
    let doubling = Retry::Exponential { base, cap, jitter: Jitter::None };
    for (retry, expected) in [
        (Retry::Immediate, [0, 0, 0, 0, 0, 0]),
        (Retry::Fixed(millis(3)), [3, 3, 3, 3, 3, 3]),
        (doubling, [4, 8, 16, 32, 50, 50]),
    ] {
        let expected = expected.map(|pause: u64| millis(pause).as_nanos());
        assert!(backoffs(retry, 3, 7).iter().all(|pauses| *pauses == expected), "{retry:?}");
    }
    let never = backoffs(Retry::Immediate, 2, 1);
    assert!(never.iter().all(Vec::is_empty), "calls must not be retried: {never:?}");
}

/// Full jitter is uniform from zero to the backoff, equal jitter from half of it to all of it.
#[test]
#[ignore = "slow"]
fn jittered_backoff_is_uniform_within_its_bounds() {
    let (base, cap) = (millis(4), millis(50));
    for (jitter, least) in [(Jitter::Full, 0.0), (Jitter::Equal, 0.5)] {
        let calls = 2_000;
        let drawn = backoffs(Retry::Exponential { base, cap, jitter }, calls, 7);
        for (nth, whole) in [4.0, 8.0, 16.0, 32.0, 50.0, 50.0].into_iter().enumerate() {
            let parts = drawn.iter().map(|pauses| pauses[nth] as f64 / 1e6 / whole);
            assert!(parts.clone().all(|part| (least..=1.0).contains(&part)), "{jitter:?} {nth}");
            let width = 1.0 - least;
            let mean = parts.clone().sum::<f64>() / calls as f64;
            let error = width / (12.0 * calls as f64).sqrt();
            assert!(
                (mean - f64::midpoint(1.0, least)).abs() <= 4.0 * error,
                "{jitter:?} {nth}: {mean}"
            );
            let low = parts.filter(|part| *part < least + width / 10.0).count() as f64;
            let error = (0.09 * calls as f64).sqrt();
            assert!((low - calls as f64 / 10.0).abs() <= 4.0 * error, "{jitter:?} {nth}: {low}");
        }
    }
}

#[test]
fn a_call_without_retries_makes_one_attempt() {
    let config = config(|config| config.calls.retry = Retry::Never);
    let mut world = world(config, lose_all_responses(requests_at([0])));
    run(&mut world, 1);
    assert_eq!(abandoned_calls(&world), [(CallId(1), AbandonReason::Attempts, 1)]);
}

/// The reserve is spent first, then the retries that later calls add to the budget.
#[test]
fn retries_stop_when_the_retry_budget_is_exhausted() {
    for (calls, per_hundred_calls, reserve) in [(41, 10, 3), (41, 50, 2), (30, 0, 7), (9, 10, 0)] {
        let config = config(|config| {
            config.calls.retry = Retry::Immediate;
            config.calls.budget = Budget::Limited { per_hundred_calls, reserve };
        });
        let mut world =
            world(config, lose_all_responses(requests_at((0..calls).map(|nth| nth * 1_000))));
        run(&mut world, 1);
        let requests = world.counters().messages_of(0, label("Call.Request")).sent;
        let earned = match reserve {
            0 => 0, // No budget accumulates.
            _ => (calls - 1) * u64::from(per_hundred_calls) / 100,
        };
        assert_eq!(requests, calls + u64::from(reserve) + earned, "{per_hundred_calls} {reserve}");
        let ends = abandoned_calls(&world);
        assert_eq!(ends.len() as u64, calls);
        assert!(ends.iter().any(|(_, why, _)| *why == AbandonReason::Budget));
    }
}

/// Returns RPC settings with no retries, a 10 ms timeout and a circuit breaker that stays open for
/// 50 ms.
fn breaker_config(failures: u16, window_millis: u64, probes: u16) -> Config {
    config(|config| {
        config.calls = Settings {
            timeout: millis(10),
            attempts_max: 1,
            breaker: BreakerPolicy::On {
                failures,
                window: millis(window_millis),
                open_for: millis(50),
                probes,
            },
            ..Settings::default()
        };
    })
}

/// Partitions the caller from server 1 for this many milliseconds from the start.
fn partitioned(mut setup: RunSetup, until_millis: u64) -> RunSetup {
    let span = FaultDuration::For(sampler(Distribution::Fixed(millis(until_millis))));
    let groups = vec![0, 1, u8::MAX, u8::MAX];
    let what = FaultAction::Cut {
        groups,
        span,
        direction: PartitionDirection::Both,
        held: PartitionMode::Drop,
    };
    setup.rules.push(FaultRule {
        id: "cut".to_owned(),
        when: FaultCondition::At(Time::from_millis(0)),
        what,
    });
    setup
}

/// Runs one second, and returns each state of the caller's circuit breaker with the time in
/// milliseconds at which it was entered.
fn breaker_transitions(world: &mut World<RpcHost>) -> Vec<(u64, State)> {
    world.reset(Seed(1), Recording::HashOnly);
    let mut changes = vec![(0, State::Closed)];
    for at in 0..1_000 {
        world.run_until(Time::from_millis(at), &mut ());
        let RpcHost::Caller(calling) = world.state(CALLER) else { panic!("expected a caller") };
        let state = calling.caller.breaker(SERVER).state;
        if changes.last().is_some_and(|(_, last)| *last != state) {
            changes.push((at, state));
        }
    }
    changes
}

/// Timeouts at 11, 21, 31: open at 31, half open at 81. The probe of 91 times out at 101: open until
/// 151. The probe of 161 is answered at 163.
#[test]
fn a_breaker_opens_at_its_failure_threshold_and_closes_after_a_probe() {
    let config = breaker_config(3, 100, 1);
    // Refused: 40 (open), 95 (probe in flight), 145 (open), 161 (probe in flight).
    let setup = partitioned(requests_at([0, 10, 20, 40, 90, 95, 145, 160, 161, 170]), 120);
    let mut world = world(config.clone(), setup);
    let expected = [
        (0, State::Closed),
        (31, State::Open),
        (81, State::HalfOpen),
        (101, State::Open),
        (151, State::HalfOpen),
        (163, State::Closed),
    ];
    assert_eq!(breaker_transitions(&mut world), expected);
    let state = final_state(&world, &config);
    let refused: Vec<_> = state
        .ended
        .iter()
        .filter(|(_, call_outcome)| **call_outcome == LoggedOutcome::NeverSent)
        .map(|(id, _)| id.0)
        .collect();
    assert_eq!(refused, [4, 6, 7, 9]);
    let ends: Vec<_> = world.history().iter().map(|entry| entry.ending.map(|end| end.1)).collect();
    let not_done = ends.iter().filter(|ending| **ending == Some(OpOutcome::NotDone)).count();
    assert_eq!((not_done, state.effects.len()), (4, 2));
    assert_eq!(abandoned_calls(&world).len(), 4, "the calls that timed out are abandoned");
}

#[test]
fn failures_further_apart_than_the_window_do_not_open_the_breaker() {
    // Timeouts at 11 and 36: a window of 24 that began at 11 is over by then, one of 26 is not.
    for (window, opens) in [(24, false), (26, true)] {
        let mut world = world(breaker_config(2, window, 1), partitioned(requests_at([0, 25]), 900));
        let opened = breaker_transitions(&mut world).contains(&(36, State::Open));
        assert_eq!(opened, opens, "{window}");
    }
}

#[test]
fn a_breaker_with_two_probes_closes_after_both_and_opens_after_one_that_fails() {
    // Open at 21, half open at 71.
    let mut healed =
        world(breaker_config(2, 100, 2), partitioned(requests_at([0, 10, 80, 90]), 75));
    let closes = breaker_transitions(&mut healed);
    assert_eq!(closes[2..], [(71, State::HalfOpen), (93, State::Closed)]);
    // The first probe is lost in the partition and times out at 91. The second is sent at 90, and
    // its response arrives at 92, too late to close the breaker.
    let mut torn = world(breaker_config(2, 100, 2), partitioned(requests_at([0, 10, 80, 89]), 85));
    let opens = breaker_transitions(&mut torn);
    assert_eq!(opens[2..4], [(71, State::HalfOpen), (91, State::Open)]);
    assert_eq!(opens[4..], [(141, State::HalfOpen)]);
}

/// Server 1 is partitioned permanently. Hedges to server 2 complete every call, but a response from
/// server 2 is no evidence that server 1 is back.
#[test]
fn a_hedged_response_from_another_server_does_not_close_the_circuit_breaker() {
    let config = config(|config| {
        *config = breaker_config(2, 100, 1);
        (config.servers, config.hedge) = (2, HedgeTo::Next);
        config.calls.hedge = Hedge::After(millis(5));
    });
    // Without a hedge two calls fail at first: server 2 is cut off as well, until 30.
    let mut setup = partitioned(requests_at([0, 10, 80, 100]), 900);
    let span = FaultDuration::For(sampler(Distribution::Fixed(millis(30))));
    let groups = vec![0, u8::MAX, 1, u8::MAX];
    let what = FaultAction::Cut {
        groups,
        span,
        direction: PartitionDirection::Both,
        held: PartitionMode::Drop,
    };
    setup.rules.push(FaultRule {
        id: "second".to_owned(),
        when: FaultCondition::At(Time::from_millis(0)),
        what,
    });
    let mut world = world(config.clone(), setup);
    let expected = [(0, State::Closed), (21, State::Open), (71, State::HalfOpen)];
    assert_eq!(breaker_transitions(&mut world), expected);
    // Both probes were answered by the hedge, and the second was still allowed.
    assert_eq!(arrivals(&world, NodeId(2)).len(), 2);
    assert_eq!(final_state(&world, &config).ended.len(), 2);
}

/// With legs Exp(mean m) and a hedge after d: P(L > t) = e^(−t/m) up to d and e^(−(2t−d)/m) beyond;
/// mean m(1 − e^(−d/m)/2).
#[test]
#[ignore = "slow"]
fn the_first_hedged_response_wins_and_tail_latency_matches_the_analytical_formula() {
    let (mean, delay, calls) = (20_u64, 30_u64, 20_000_u64);
    let config = config(|config| {
        config.calls.timeout = Duration::from_secs(10);
        config.calls.hedge = Hedge::After(millis(delay));
    });
    let mut setup = requests_at((0..calls).map(|nth| nth * 3));
    setup.by_label = vec![None; label("Call.Response").max(label("Call.Request")) + 1];
    let distribution = Distribution::Exponential { floor: Duration::ZERO, mean: millis(mean) };
    setup.by_label[label("Call.Request")] = Some(sampler(distribution));
    setup.by_label[label("Call.Response")] = Some(sampler(Distribution::Fixed(Duration::ZERO)));
    let mut world = world(config.clone(), setup);
    run(&mut world, 9);
    let state = final_state(&world, &config);
    assert_eq!(
        (state.ended.len() as u64, state.violated_property()),
        (calls, None),
        "each call takes effect once"
    );
    // A millisecond from the client and one back to it.
    let ends = world.history().iter().map(|entry| {
        let (at, _) = entry.ending.expect("every call is answered");
        at.saturating_since(entry.invoked_at).as_nanos() as f64 / 1e6 - 2.0
    });
    let latencies: Vec<f64> = ends.collect();
    let (m, d, n) = (mean as f64, delay as f64, calls as f64);
    let tail = |t: f64| libm::exp(if t <= d { -t / m } else { -(2.0 * t - d) / m });
    for t in [5.0, 20.0, 29.0, 31.0, 40.0, 60.0, 80.0] {
        let share = latencies.iter().filter(|latency| **latency > t).count() as f64 / n;
        let error = (tail(t) * (1.0 - tail(t)) / n).sqrt();
        assert!(
            (share - tail(t)).abs() <= 4.0 * error,
            "the share of calls slower than {t} is {share}, expected {}",
            tail(t)
        );
    }
    let average = latencies.iter().sum::<f64>() / n;
    let squares: f64 = latencies.iter().map(|latency| (latency - average).powi(2)).sum();
    let expected = m * (1.0 - libm::exp(-d / m) / 2.0);
    assert!((average - expected).abs() <= 4.0 * (squares / n / n).sqrt(), "{average} {expected}");
    let hedged = world.counters().messages_of(0, label("Call.Request")).sent as f64 / n - 1.0;
    let error = (tail(d) * (1.0 - tail(d)) / n).sqrt();
    assert!(
        (hedged - tail(d)).abs() <= 4.0 * error,
        "only calls slower than the hedge delay must be hedged, but the share is {hedged}"
    );
}

/// A call that gives up is stored on disk, and redriven once the server is back.
#[test]
fn dead_letters_are_retained_until_they_get_a_response() {
    let config = config(|config| {
        (config.calls.attempts_max, config.redrive) = (2, millis(200));
    });
    let mut world = world(config.clone(), partitioned(requests_at([0, 10, 20]), 500));
    world.reset(Seed(1), Recording::HashOnly);
    world.run_until(Time::from_millis(190), &mut ());
    let state = final_state(&world, &config);
    assert_eq!((state.letters, state.ended.len(), state.effects.len()), (3, 0, 0));
    assert!(
        abandoned_calls(&world)
            .iter()
            .all(|(_, why, tries)| (*why, *tries) == (AbandonReason::Attempts, 2))
    );
    world.run(&mut ());
    let state = final_state(&world, &config);
    assert_eq!((state.letters, state.effects.len(), state.violated_property()), (0, 3, None));
}
