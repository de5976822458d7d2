//! The resolved configuration of a run, apart from the protocol and the seed.
//!
//! ```text
//!   scenario file ──resolve names──▶ RunSetup ──▶ World<P>::new(config, setup) ──reset(seed)──▶ run
//! ```
//!
//! The loader has already converted names to ids, parsed distributions and times, and rejected
//! invalid input. The engine only asserts, and knows nothing about files or source positions.

use super::{clock::ClockSkew, variation::SetupVariation};
use crate::{
    base::{
        model_version::ModelVersion,
        sampler::{Distribution, Sampler},
    },
    engine::{
        api::declarations::Attachment,
        clients::{Workload, retry_policy::ClientPolicy},
        faults::{FaultBudget, FaultRule, Swarm, chaos::Chaos, last::LastAtStep, script::Script},
        network::{Link, LinkOrder, latency::LatencyModel},
        prelude::*,
        storage::{device::DiskModel, images::CrashModel},
    },
};
use std::sync::Arc;

/// The configuration of a run, apart from the protocol and the seed.
#[derive(Clone, Debug)]
pub struct RunSetup {
    /// The default link between nodes.
    pub link: Link,
    /// The link between clients and nodes.
    pub client_link: Link,
    /// Overrides for individual directed links.
    pub links: Vec<((Endpoint, Endpoint), Link)>,
    /// Latencies between nodes, indexed by message type. They take precedence over link latencies.
    pub by_label: Vec<Option<Sampler>>,
    /// The latency of a log fsync.
    pub force: Sampler,
    /// The disk model for raw files.
    pub geometry: DiskModel,
    /// The skew of node clocks.
    pub clocks: ClockSkew,
    /// The maximum offset of client clocks from true time.
    pub client_offset_max: Duration,
    /// Per-node service times; empty if handlers take no time.
    pub service: Vec<ServiceModel>,
    /// The generator of client operations.
    pub workload: Arc<dyn Workload>,
    /// The client timeout for a whole operation.
    #[doc(alias = "client_timeout")]
    pub patience: Duration,
    /// The clients' retry and routing policy.
    #[doc(alias = "client_policy")]
    pub manners: ClientPolicy,
    /// The time at which clients stop invoking operations.
    pub until: Time,
    /// The nodes that the workload names, in its order.
    pub targets: Vec<NodeId>,
    /// Decisions that override random values, for replay.
    pub script: Script,
    /// The fault rules.
    pub rules: Vec<FaultRule>,
    /// The limit on simultaneous random faults.
    pub budget: FaultBudget,
    /// Whether each seed enables all fault classes or a random subset.
    pub swarm: Swarm,
    /// The latency model: as configured, or adversarial.
    #[doc(alias = "latency_model")]
    pub weather: LatencyModel,
    /// The approximate message count of a fault-free run, from which `Pct` derives its delay
    /// probability.
    pub messages_expected: u64,
    /// A bit mask of the protocol steps that the scenario disables (ablates).
    pub ablated: u64,
    /// The order of simultaneous events of the same class.
    pub ties: TieBreak,
    /// The start of the final fault-free period, if there is one.
    pub heal_at: Option<Time>,
    /// The end time of the run.
    pub end: Time,
    /// The fault rules that each seed draws.
    pub chaos: Option<Arc<Chaos>>,
    /// The version of the engine's models.
    pub version: ModelVersion,
    /// The disk's atomic unit and the scripted crash images.
    pub crash_model: CrashModel,
    /// Lets every client continue in the quiet tail, to find out what stopping them has changed.
    pub continues_clients: bool,
    /// The clients that continue after their own `until` or, if they are followers, in the quiet
    /// tail, for the same purpose.
    pub ignoring_until: Vec<ClientId>,
    /// Bounds the requests of the clients in `ignoring_until`.
    pub throttle: Option<Throttle>,
    /// The order of work that the protocol itself enforces, if any.
    pub schedule: Attachment,
    /// The targets and sides that fault rules name with `Last`.
    pub last_at_steps: Vec<LastAtStep>,
    /// The time at which the final check of hosts begins. The run ends with that check.
    pub final_check_at: Option<Time>,
    /// What the scenario guards, if it is a regression test. The engine does not read it.
    pub guard: Attachment,
    /// The edits that each seed makes to this configuration.
    pub variation: Option<Arc<dyn SetupVariation>>,
    /// Unless it is empty, the time of each listed request, in place of the workload's own.
    pub request_times: Vec<Duration>,
    /// Holds a listed request back until one of these clients could send it.
    pub closed_loop: Option<ClosedLoop>,
    /// The scripted fault rules that the budget limits as if they were random.
    pub budgeted_rules: Vec<u16>,
}

/// Clients that each wait for the completion of their request, and then for `think`.
#[derive(Clone, Copy, Debug)]
pub struct ClosedLoop {
    pub(crate) clients: u16,
    pub(crate) think: Duration,
}

/// Lets a client send `burst` requests at its own pace, and then one per `interval` at most.
#[derive(Clone, Copy, Debug)]
pub struct Throttle {
    pub(crate) burst: u64,
    pub(crate) interval: Duration,
}

impl RunSetup {
    /// Returns the setup for a search of its own: without a script, chaos or what else ties it to
    /// particular runs, and with the current models.
    pub(crate) fn without_decisions(&self) -> Self {
        Self {
            script: Script::default(),
            chaos: None,
            version: ModelVersion::CURRENT,
            crash_model: self.crash_model.without_script(),
            continues_clients: false,
            ignoring_until: Vec::new(),
            throttle: None,
            schedule: Attachment::default(),
            last_at_steps: Vec::new(),
            final_check_at: None,
            guard: Attachment::default(),
            variation: None,
            request_times: Vec::new(),
            closed_loop: None,
            budgeted_rules: Vec::new(),
            ..self.clone()
        }
    }

    /// Returns whether a step is omitted. Only the first 64 can be.
    #[inline]
    pub(crate) fn is_ablated(&self, step: u16) -> bool {
        self.ablated.checked_shr(step.into()).is_some_and(|rest| rest & 1 == 1)
    }

    /// Returns the fault rules that the scenario lists, without those of chaos.
    pub(crate) fn written_rules(&self) -> &[FaultRule] {
        let first_drawn = self.chaos.as_ref().map_or(usize::MAX, |chaos| chaos.first_rule);
        &self.rules[..first_drawn.min(self.rules.len())]
    }

    /// Returns the rule that has injected the fault `id` of a saved run. Later injections of a rule have
    /// its id with a numeric suffix.
    pub(crate) fn rule_of_injection(&self, id: &str) -> Option<&FaultRule> {
        let rule = |id: &str| self.rules.iter().find(|rule| rule.id == id);
        rule(id).or_else(|| rule(id.rsplit_once('_')?.0))
    }

    /// Creates a fault-free setup: messages and forces take 1 ms, clients time out after 1 s, and
    /// the run lasts 10 s.
    pub fn fault_free(workload: Arc<dyn Workload>) -> Self {
        let end = Time::from_secs(10);
        Self {
            link: Link::calm(),
            client_link: Link::calm(),
            links: Vec::new(),
            by_label: Vec::new(),
            force: fixed_millisecond(),
            geometry: DiskModel::default(),
            clocks: ClockSkew::default(),
            client_offset_max: Duration::ZERO,
            service: Vec::new(),
            workload,
            patience: Duration::from_secs(1),
            manners: ClientPolicy::default(),
            until: end,
            targets: Vec::new(),
            script: Script::default(),
            rules: Vec::new(),
            budget: FaultBudget::Unlimited,
            swarm: Swarm::Off,
            weather: LatencyModel::Measured,
            messages_expected: 1_000,
            ablated: 0,
            ties: TieBreak::Insertion,
            heal_at: None,
            end,
            chaos: None,
            version: ModelVersion::CURRENT,
            crash_model: CrashModel::default(),
            continues_clients: false,
            ignoring_until: Vec::new(),
            throttle: None,
            schedule: Attachment::default(),
            last_at_steps: Vec::new(),
            final_check_at: None,
            guard: Attachment::default(),
            variation: None,
            request_times: Vec::new(),
            closed_loop: None,
            budgeted_rules: Vec::new(),
        }
    }
}

impl Link {
    /// Creates a lossless link with a fixed latency of 1 ms.
    pub fn calm() -> Self {
        Self {
            latency: fixed_millisecond(),
            distance: Duration::ZERO,
            loss: Probability::NEVER,
            duplication: Probability::NEVER,
            corruption: Probability::NEVER,
            replay: Probability::NEVER,
            replay_after: fixed_millisecond(),
            order: LinkOrder::Independent,
        }
    }
}

fn fixed_millisecond() -> Sampler {
    let distribution = Distribution::Fixed(Duration::from_millis(1));
    distribution.compile().expect("a fixed distribution is valid")
}

/// A node's service time and inbox limit.
#[derive(Clone, Debug)]
pub struct ServiceModel {
    /// The node that this model applies to.
    pub node: NodeId,
    /// The service time of one handler.
    pub time: Sampler,
    /// The inbox capacity. Further messages and requests are dropped.
    pub queue_max: u32,
    /// Whether other events are handled during the service time.
    pub others: HandlerConcurrency,
}

crate::settings! {
    /// Whether a node handles other events during a handler's service time.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Default, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Others")]
    pub enum HandlerConcurrency {
        /// service: [(…, others: Wait)]: other events wait, as on a single-threaded node. The
        /// handler runs at the end of its service time.
        #[default]
        Wait,
        /// service: [(…, others: Run)]: other events are handled concurrently. A handler reads its
        /// state and clock at the start of its service time, and its effects happen at the end; a
        /// pause or crash can occur in between. Effects keep the order in which their handlers
        /// started.
        Run,
    }
}

crate::settings! {
    /// The order of simultaneous events of the same class.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Default, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Ties")]
    pub enum TieBreak {
        /// In the order they were scheduled.
        #[default]
        Insertion,
        /// In random order, to expose races that insertion order hides. The draw is keyed by the
        /// event's sequence number, so adding or removing an event changes all later ties.
        Shuffled,
    }
}
