//! Reference models with known state counts, and their registry.
//!
//! ```text
//!   name, size, network ──ModelEntry::explore──▶ validation ──▶ breadth_first ──▶ ExploreResult
//! ```
//!
//! These models validate the explorer: every count in a file's header is published or derived
//! analytically, and a test asserts it. They also show a protocol's guarantees at the abstraction
//! level of its paper, without disks, timers and retries. The implementations in `protocols/` are
//! explored directly and do not need such a model.
//!
//! [`all`] lists the models.

pub mod alternating_bit;
pub mod atomic_commitment;
pub mod backup_coordinator;
pub mod deliveries;
pub mod paxos_commit;
pub mod simple_allocator;
pub mod transaction_commit;
pub mod two_phase;

mod packed;
mod properties;

use super::breadth_first::{ExploreResult, Progress, SearchOptions, Symmetry, breadth_first};
use alternating_bit::AlternatingBit;
use atomic_commitment::{AtomicCommitment, Broadcast};
use backup_coordinator::BackupCoordinator;
use deliveries::{Deliveries, DeliveryPattern};
use paxos_commit::PaxosCommit;
use simple_allocator::SimpleAllocator;
use std::ops::{ControlFlow, RangeInclusive};
use transaction_commit::TransactionCommit;
use two_phase::TwoPhase;

/// The message delivery semantics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Network {
    /// A sent message may arrive any number of times, or never.
    #[default]
    Set,
    /// Each message arrives once.
    Multiset,
    /// Each message arrives once or is lost.
    Lossy,
}

/// Whether the coordinator may crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Crashes {
    /// No crashes, except those built into the model's own actions.
    #[default]
    None,
    /// The coordinator may crash once, and stays down.
    Coordinator,
}

/// The parameters that select an instance of a model.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ModelParams {
    /// The instance size, or `None` for the model's default.
    pub size: Option<u32>,
    /// The network semantics, if the model supports several.
    pub network: Option<Network>,
    /// Whether the coordinator may crash, if the model supports that option.
    pub crashes: Crashes,
}

/// The unit, range and default of a model's size parameter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SizeParam {
    /// The unit, such as `resource managers` or `messages`.
    pub of: &'static str,
    /// The sizes that fit into a packed state.
    pub range: RangeInclusive<u32>,
    /// The default size, to which the published state count applies.
    pub usual: u32,
}

/// The optional features that a model supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ModelFeatures {
    /// Whether the network semantics and crashes are configurable.
    pub network: bool,
    /// Whether the model supports symmetry reduction.
    pub symmetry: bool,
}

/// An entry in the model registry.
pub struct ModelEntry {
    /// The name used on the command line.
    pub name: &'static str,
    /// A short description.
    pub summary: &'static str,
    /// The publication that the model is taken from.
    pub source: &'static str,
    /// The size parameter.
    pub size: SizeParam,
    /// The optional features that the model supports.
    pub freedom: ModelFeatures,
    run: ExploreFn,
}

/// Explores an instance with validated parameters.
type ExploreFn = fn(Instance, &SearchOptions, &mut ProgressCallback<'_>) -> ExploreResult;

/// A callback that receives the progress of a search and may interrupt it.
pub type ProgressCallback<'a> = dyn FnMut(&Progress) -> ControlFlow<()> + 'a;

/// Model parameters with the defaults filled in.
#[derive(Clone, Copy)]
struct Instance {
    size: u32,
    network: Network,
    crashes: Crashes,
}

/// An error for parameters that a model does not support.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ModelParamsError {
    /// The size is out of range.
    #[error("{model} takes {least} to {most} {of}, not {given}")]
    Size {
        /// The model.
        model: &'static str,
        /// The unit of the size.
        of: &'static str,
        /// The minimum size.
        least: u32,
        /// The maximum size.
        most: u32,
        /// The requested size.
        given: u32,
    },
    /// The model's network semantics and crashes are not configurable.
    #[error("{model} has no options for the network or for crashes")]
    Network {
        /// The model.
        model: &'static str,
    },
    /// The model does not support symmetry reduction.
    #[error("{model} has no symmetry: its processes are not interchangeable")]
    Symmetry {
        /// The model.
        model: &'static str,
    },
}

impl ModelEntry {
    /// Explores an instance.
    ///
    /// # Errors
    /// Fails before exploring if the model does not support the parameters.
    pub fn explore(
        &self,
        params: &ModelParams,
        options: &SearchOptions,
        progress: &mut ProgressCallback<'_>,
    ) -> Result<ExploreResult, ModelParamsError> {
        let size = params.size.unwrap_or(self.size.usual);
        let model = self.name;
        let unit = self.size.of;
        let &min = self.size.range.start();
        let &max = self.size.range.end();
        if !self.size.range.contains(&size) {
            return Err(ModelParamsError::Size {
                model,
                of: unit,
                least: min,
                most: max,
                given: size,
            });
        }
        let chosen = params.network.is_some() || params.crashes != Crashes::None;
        if chosen && !self.freedom.network {
            return Err(ModelParamsError::Network { model });
        }
        if options.symmetry == Symmetry::Reduce && !self.freedom.symmetry {
            return Err(ModelParamsError::Symmetry { model });
        }
        let network = params.network.unwrap_or_default();
        Ok((self.run)(Instance { size, network, crashes: params.crashes }, options, progress))
    }
}

/// Defines an `ExploreFn` that builds a model from its parameters and explores it.
macro_rules! run {
    ($instance:ident => $model:expr) => {{
        fn run(
            $instance: Instance,
            options: &SearchOptions,
            watch: &mut ProgressCallback<'_>,
        ) -> ExploreResult {
            breadth_first(&$model, options, watch)
        }
        run
    }};
}

const SYMMETRIC: ModelFeatures = ModelFeatures { network: false, symmetry: true };
const NO_FEATURES: ModelFeatures = ModelFeatures { network: false, symmetry: false };
const GRAY_LAMPORT: &str = "Gray & Lamport, Consensus on Transaction Commit, ACM TODS 31(1), 2006";
const BABAOGLU_TOUEG: &str = "Babaoglu & Toueg, Understanding Non-Blocking Atomic Commitment, 1993";
const BY_HAND: &str = "counted by hand";

/// Returns all reference models.
pub fn all() -> Vec<ModelEntry> {
    [commit_protocols(), other_models()].into_iter().flatten().collect()
}

fn size(unit: &'static str, range: RangeInclusive<u32>, default_size: u32) -> SizeParam {
    SizeParam { of: unit, range, usual: default_size }
}

fn commit_protocols() -> Vec<ModelEntry> {
    let managers = |max, default_size| size("resource managers", 1..=max, default_size);
    let participants = |max, default_size| size("participants", 1..=max, default_size);
    vec![
        ModelEntry {
            name: "transaction_commit",
            summary: "the specification of atomic commit, without messages or failures",
            source: GRAY_LAMPORT,
            size: managers(transaction_commit::NODES_MAX, 3),
            freedom: SYMMETRIC,
            run: run!(it => TransactionCommit { managers: it.size }),
        },
        ModelEntry {
            name: "two_phase",
            summary: "two-phase commit, with a choice of networks and a crash",
            source: GRAY_LAMPORT,
            size: managers(two_phase::NODES_MAX, 3),
            freedom: ModelFeatures { network: true, symmetry: true },
            run: run!(it => TwoPhase::new(it.size, it.network, it.crashes)),
        },
        ModelEntry {
            name: "backup_coordinator",
            summary: "two-phase commit with a second coordinator that takes over",
            source: "Demirbas, 2PCwithBTM, TLA+ examples, 2017",
            size: managers(backup_coordinator::NODES_MAX, 3),
            freedom: SYMMETRIC,
            run: run!(it => BackupCoordinator { managers: it.size }),
        },
        ModelEntry {
            name: "paxos_commit",
            summary: "Paxos Commit with three acceptors and ballots 0 and 1",
            source: GRAY_LAMPORT,
            size: managers(paxos_commit::NODES_MAX, 2),
            freedom: SYMMETRIC,
            run: run!(it => PaxosCommit { managers: it.size }),
        },
        ModelEntry {
            name: "blocking_commitment",
            summary: "atomic commitment by simple broadcast: a crash can block",
            source: BABAOGLU_TOUEG,
            size: participants(atomic_commitment::SIMPLE_MAX, 3),
            freedom: SYMMETRIC,
            run: run!(it => AtomicCommitment { participants: it.size, broadcast: Broadcast::Simple }),
        },
        ModelEntry {
            name: "non_blocking_commitment",
            summary: "atomic commitment by reliable broadcast: forward, then decide",
            source: BABAOGLU_TOUEG,
            size: participants(atomic_commitment::FORWARDING_MAX, 2),
            freedom: SYMMETRIC,
            run: run!(it => AtomicCommitment { participants: it.size, broadcast: Broadcast::Reliable }),
        },
        ModelEntry {
            name: "late_forward_commitment",
            summary: "atomic commitment that decides before it forwards, which is incorrect",
            source: BABAOGLU_TOUEG,
            size: participants(atomic_commitment::FORWARDING_MAX, 3),
            freedom: SYMMETRIC,
            run: run!(it => AtomicCommitment { participants: it.size, broadcast: Broadcast::LateForward }),
        },
    ]
}

fn other_models() -> Vec<ModelEntry> {
    vec![
        ModelEntry {
            name: "simple_allocator",
            summary: "two resources handed out to clients",
            source: "Merz, SimpleAllocator, TLA+ examples",
            size: size("clients", 1..=simple_allocator::NODES_MAX, 3),
            freedom: SYMMETRIC,
            run: run!(it => SimpleAllocator { clients: it.size }),
        },
        ModelEntry {
            name: "alternating_bit",
            summary: "reliable transfer of two values over queues that lose messages",
            source: "Lamport, Specifying Systems, 2002, chapter 14",
            size: size("messages in a queue", 1..=alternating_bit::QUEUE_MAX, 2),
            freedom: NO_FEATURES,
            run: run!(it => AlternatingBit { queue_max: it.size }),
        },
        ModelEntry {
            name: "independent_deliveries",
            summary: "one message to each node: all delivery orders reach the same state",
            source: BY_HAND,
            size: size("messages", 1..=deliveries::INDEPENDENT_MAX, 10),
            freedom: NO_FEATURES,
            run: run!(it => Deliveries { messages: it.size, destination: DeliveryPattern::Independent }),
        },
        ModelEntry {
            name: "deliveries_to_a_log",
            summary: "messages to one node that records their order: each order is a distinct state",
            source: BY_HAND,
            size: size("messages", 1..=deliveries::LOG_MAX, 6),
            freedom: NO_FEATURES,
            run: run!(it => Deliveries { messages: it.size, destination: DeliveryPattern::OneLog }),
        },
        ModelEntry {
            name: "two_fifo_senders",
            summary: "two FIFO streams into one node that records their order",
            source: BY_HAND,
            size: size("messages of each sender", 1..=deliveries::SENDERS_MAX, 5),
            freedom: NO_FEATURES,
            run: run!(it => Deliveries { messages: it.size, destination: DeliveryPattern::TwoSenders }),
        },
    ]
}
