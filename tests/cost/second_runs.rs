//! The work of the second run that judges a seed whose clients happen to send nothing.
//!
//! The protocol counts its handlers in a thread-local variable, because no output shows that run.

use serde::{Deserialize, Serialize};
use splitbrain::{
    base::{
        ids::{NodeId, OpId, Seed},
        text::source::EditedText,
        time::Duration,
    },
    engine::{
        api::{
            context::Ctx,
            protocol::{Logged, NodeSpec, Protocol},
        },
        events::{facts::Facts, operations::Operation},
    },
    scenario::{load::load, registry::Registry},
};
use std::cell::Cell;

/// The numbers of handlers that ran.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Work {
    boots: u64,
    requests: u64,
    timers: u64,
}

thread_local! {
    static WORK: Cell<Work> = Cell::default();
}

fn record_work(change: impl FnOnce(&mut Work)) {
    let mut work = WORK.get();
    change(&mut work);
    WORK.set(work);
}

splitbrain::steps! {
    /// The protocol's steps.
    enum Step {
        /// It is never taken.
        Nothing => "nothing",
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Config {
    /// Whether a request starts a timer that repeats for ever.
    polls: bool,
}

/// The only message, record and timer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Tick {
    Tick,
}

#[derive(Clone, Debug, Serialize)]
struct Counter;

const POLL_INTERVAL: Duration = Duration::from_millis(1);

impl Protocol for Counter {
    const NAME: &'static str = "Counter";
    const SUMMARY: &'static str = "counts its handlers";
    type Config = Config;
    type Message = Tick;
    type Record = Tick;
    type Timer = Tick;
    type Step = Step;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        vec![NodeSpec::new("a", "counter").serving_clients()]
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self
    }

    fn on_boot(&mut self, _: &mut Ctx<'_, Self>) {
        record_work(|work| work.boots += 1);
    }

    fn on_request(&mut self, _: OpId, _: Operation, ctx: &mut Ctx<'_, Self>) {
        record_work(|work| work.requests += 1);
        if ctx.config().polls {
            ctx.set_timer(POLL_INTERVAL, Tick::Tick);
        }
    }

    fn on_message(&mut self, _: NodeId, _: Tick, _: &mut Ctx<'_, Self>) {}

    fn on_timer(&mut self, _: Tick, ctx: &mut Ctx<'_, Self>) {
        record_work(|work| work.timers += 1);
        ctx.set_timer(POLL_INTERVAL, Tick::Tick);
    }

    fn apply(&mut self, _: Logged<Tick>) {}

    fn facts(_: &Tick, _: &mut Facts) {}
}

/// Simulates one hour in which the clients send nothing, and returns how often each protocol
/// handler was called.
fn work_of(polls: bool, checks: &str) -> Work {
    let text = format!(
        r#"Scenario(
            title: "Silent clients",
            protocol: Counter(polls: {polls}),
            workload: Appends(clients: 2, rate: "1/s", until: "1ns"),
            checks: {checks},
            run: (for: "1h"),
        )"#
    );
    let registry = Registry::built_in().with_protocol::<Counter>();
    let plan = load(&registry, "silent", &EditedText::new(text));
    let plan = plan.unwrap_or_else(|error| panic!("{:?}", error.mistakes));
    let mut runner = plan.runner();
    WORK.take();
    runner.judge(Seed(1));
    assert!(runner.simulation().history().is_empty(), "the clients send no request");
    WORK.take()
}

#[test]
fn a_seed_without_a_verdict_to_withdraw_runs_once() {
    assert_eq!(work_of(false, "[]"), Work { boots: 1, requests: 0, timers: 0 });
}

#[test]
fn silent_clients_send_a_bounded_number_of_requests_in_the_second_run() {
    // At their rate, they would send 14,400 in the four hours of that run.
    let work = work_of(false, "[Progress]");
    assert_eq!(work.boots, 2);
    assert!((16..=32).contains(&work.requests), "{work:?}");
}

#[test]
fn the_second_run_is_cut_off_if_a_request_starts_work_without_end() {
    // The timer would fire 14 million times.
    let work = work_of(true, "[Progress]");
    assert!((100_000..250_000).contains(&work.timers), "{work:?}");
}
