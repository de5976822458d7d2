//! Setups for the tests of blocks: fault-free, lossy and crashing, with a workload of appends.
//!
//! ```text
//!   fault_free(Appends) ──▶ lossy ──▶ crashing   half a second of work, healed at 1 s, over at 4 s
//! ```

use splitbrain::{
    base::{
        ids::NodeId,
        quantity::Probability,
        sampler::{Distribution, Sampler},
        time::{Duration, Time},
    },
    engine::{
        clients::{ClientRequest, NextTiming, OperationRng, RequestTarget, Workload},
        events::operations::Operation,
        faults::{
            CrashMode, CrashPoint, EventFilter, FaultAction, FaultCondition, FaultDuration,
            FaultRule, FaultTarget, SurvivingData, TriggerEvent,
        },
        sim::setup::RunSetup,
    },
};
use std::sync::Arc;

/// Each client appends at a fixed interval; keys rotate and values count up.
#[derive(Debug)]
pub(crate) struct Appends {
    pub(crate) clients: u16,
    pub(crate) every: Duration,
    pub(crate) keys: u64,
    /// Every nth item of client 0 is special; 0 for none.
    pub(crate) special_every: u64,
    /// The value of the special items.
    pub(crate) special: i64,
}

impl Default for Appends {
    fn default() -> Self {
        Self { clients: 2, every: Duration::from_millis(20), keys: 6, special_every: 0, special: 0 }
    }
}

impl Workload for Appends {
    fn clients(&self) -> u16 {
        self.clients
    }

    fn first(&self, draw: &mut OperationRng<'_>) -> Duration {
        Duration::from_micros(draw.below("first", 20_000))
    }

    fn next(&self, draw: &mut OperationRng<'_>) -> ClientRequest {
        let nth = draw.nth();
        let may = draw.client().0 == 0 && self.special_every > 0;
        let special = may && nth % self.special_every == self.special_every - 1;
        let value = if special { self.special } else { nth as i64 };
        let operation = Operation::Append { key: (nth % self.keys) as u32, value };
        ClientRequest {
            operation,
            target: RequestTarget::Any,
            again: NextTiming::After(self.every),
        }
    }
}

/// Returns a fault-free setup in which clients append for 500 ms and the run ends at 4 s.
pub(crate) fn fault_free(workload: Appends) -> RunSetup {
    let (until, end) = (Time::from_millis(500), Time::from_secs(4));
    let heal_at = Some(Time::from_secs(1));
    RunSetup { until, heal_at, end, ..RunSetup::fault_free(Arc::new(workload)) }
}

/// Makes the network drop 20 % of the messages, duplicate 20 %, and reorder them.
pub(crate) fn lossy(mut setup: RunSetup) -> RunSetup {
    let one_in_five = Probability::from_ratio(1, 5);
    (setup.link.loss, setup.link.duplication) = (one_in_five, one_in_five);
    let (least, most) = (Duration::from_micros(500), Duration::from_millis(30));
    setup.link.latency = sampler(Distribution::Uniform(least, most));
    setup
}

/// Adds a fault that crashes one of `nodes` (any node, if empty) for 50 ms, with a chance of one in
/// `one_in` at each side effect of a handler, such as a send or a disk write.
pub(crate) fn crashing(mut setup: RunSetup, one_in: u64, nodes: &[u16]) -> RunSetup {
    let nodes = nodes.iter().map(|&node| NodeId(node)).collect();
    let when = FaultCondition::EachEffect { chance: Probability::from_ratio(1, one_in), nodes };
    setup.rules.push(FaultRule { id: "crash".to_owned(), when, what: crash(50) });
    setup
}

/// Returns a fault action that crashes the node that triggered it, for `millis` milliseconds.
pub(crate) fn crash(millis: u64) -> FaultAction {
    FaultAction::Crash {
        node: FaultTarget::Actor,
        down: FaultDuration::For(sampler(Distribution::Fixed(Duration::from_millis(millis)))),
        cut: CrashPoint::Anywhere,
        disk: CrashMode::Keep,
        keeps: SurvivingData::default(),
    }
}

/// Returns a filter that matches every event of a kind.
pub(crate) fn any(watch: TriggerEvent) -> EventFilter {
    EventFilter { watch, label: None, nodes: vec![], peers: vec![], topic: None }
}

pub(crate) fn sampler(distribution: Distribution) -> Sampler {
    distribution.compile().expect("the distribution is valid")
}
