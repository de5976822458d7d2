//! Checkers verify properties of a run from its signals, independently of any protocol.
//!
//! ```text
//!   Signal ──on_signal──▶ checker ──finish──▶ CheckResult { property, verdict, exercised }
//!                                                 └─ Violated(Witness) ──recheck──▶ signals
//! ```
//!
//! There are four verdicts: a property holds, is violated (with a witness), is unknown (with a
//! reason), or was not exercised. The last is not a pass: a durability check without a crash proves
//! nothing. A boolean verdict would force a checker that reaches a limit to guess. A witness cites
//! events of the run. Each built-in checker has an independently written recheck, which validates its
//! witness against the signals alone.
//!
//! During exhaustive exploration a checker acts as an automaton: it is forked at each branch,
//! hashed into the state key, and polled for violations. Liveness and time-dependent properties
//! cannot be checked there.
//!
//! To add a checker, add one file and one line in [`all`].

mod prelude;

mod consistency;
mod derived_data;
mod liveness;
mod messaging;
mod replication;
pub(crate) mod rules;
mod sagas;
pub(crate) mod services;
mod storage;
pub mod support;
mod transactions;

pub mod history;
pub(crate) mod logs;
pub mod trackers;

use messaging::idempotency::CLIENT_VISIBLE_PROPERTIES;
pub(crate) use replication::raft_safety::STATE_MACHINE_SAFETY;
pub(crate) use services::serial;
pub(crate) use support::selection;

// Helpers for checkers defined in other crates.
pub use support::evidence::{
    IndexedSignal, ensure, no_such_property, node_of, resolve_citations, witness,
};
pub use support::verdicts::check_result;

#[doc(hidden)]
#[allow(unused_imports, reason = "for the integration tests")]
pub use rules::log::check_log;

#[doc(hidden)]
pub use crate::engine::observe::trace::finding::Finding;
pub(crate) use crate::engine::observe::trace::finding::{CitedEvent, FindingKind};

// Statistics that do not affect a verdict.
pub use support::lineage::LostWriteCounter;

use crate::{
    base::{
        digest::StableHasher,
        ids::{EventId, NodeId},
        settings::ArgumentSchema,
        text::{decode::NamedValue, diagnostic::Diagnostic},
        time::Time,
    },
    engine::{
        events::{invariants::InvariantStatus, operations::HistoryEntry, signal::Signal},
        sim::runner::{Catalog, RunSummary},
    },
};
use std::sync::{Arc, LazyLock};

/// Consumes the checker events of a run and produces a verdict for each of its properties.
pub trait Checker: Send {
    /// Clears all state for a new run.
    fn reset(&mut self);

    /// Processes the next checker event. A checker that reads only the [`EndOfRun`] needs none.
    fn on_signal(&mut self, _signal: &Signal) {}

    /// Takes what the run has shown about the protocol's invariants, before [`Self::finish`].
    #[doc(hidden)]
    fn on_invariants(&mut self, _statuses: &[InvariantStatus]) {}

    /// Processes a stated custom value: its first checker event and its continuations. An override
    /// must have the effect of passing each to [`Self::on_signal`].
    #[doc(hidden)]
    fn on_value_parts(&mut self, first: &Signal, rest: &[Signal]) {
        std::iter::once(first).chain(rest).for_each(|signal| self.on_signal(signal));
    }

    /// Returns one result per property, in the order of the [`CheckEntry`]. Called when the run
    /// ends.
    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult>;

    /// Validates a witness for `property` against all signals of the run, independently of the main
    /// checking logic. The default accepts every witness; a sweep still repeats each failing seed.
    ///
    /// # Errors
    /// Describes the part of the witness that the signals do not support.
    fn recheck(&self, _property: &str, _: &Witness, _signals: &[Signal]) -> Result<(), String> {
        Ok(())
    }

    /// Returns the properties, if the check's settings define them. They replace those of its
    /// [`CheckEntry`].
    fn configured_properties(&self) -> Option<&'static [PropertyInfo]> {
        None
    }

    /// Returns the untimed safety properties: those that a prefix of a run can violate, regardless
    /// of timing and of later events. Exhaustive exploration checks only these. Defaults to none.
    fn explorable(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns what a run needs in order to exercise a property. If a scenario rules one of these
    /// out, a sweep reports the property as not applicable, instead of being inconclusive.
    fn premises(&self, _property: &str) -> &'static [Premise] {
        &[]
    }

    /// Returns the time by which this check's settings assume that faults have ended. Chaos starts
    /// no fault after it.
    fn faults_end(&self) -> Option<Time> {
        None
    }

    /// Returns the unmet obligations of a property with deadlines. Called after [`Self::finish`].
    #[doc(hidden)]
    fn unmet_obligations(&self, _property: &str) -> Option<UnmetObligations> {
        None
    }

    /// Returns warnings about its settings in the scenario's text.
    #[doc(hidden)]
    fn warnings(&self, _text: &str) -> Vec<Diagnostic> {
        Vec::new()
    }

    /// Returns the checker, if the accounting needs its type.
    #[doc(hidden)]
    fn as_any(&self) -> Option<&dyn std::any::Any> {
        None
    }

    /// Returns the kind, deadline and subjects of a violation, for reports. Called after
    /// [`Self::finish`]. By default the subjects come from the cited events.
    #[doc(hidden)]
    fn finding(&self, property: &str, _witness: &Witness) -> Finding {
        Finding::of_kind(match self.eventual().contains(&property) {
            true => FindingKind::Unfinished,
            false => FindingKind::Occurred,
        })
    }

    /// Returns the liveness properties. Ending a run too early can violate them, so the shrinker
    /// must leave such a run enough time. Defaults to none.
    #[doc(alias = "liveness")]
    fn eventual(&self) -> &'static [&'static str] {
        &[]
    }

    /// Clones the checker for another branch of model checking; `None` if it has no untimed safety
    /// property.
    fn fork(&self) -> Option<Box<dyn Checker>> {
        None
    }

    /// Hashes the state that determines future verdicts on the untimed safety properties, excluding
    /// event ids, times and statistics. Two checkers with equal hashes must give equal verdicts on
    /// every continuation.
    #[doc(alias = "hash")]
    fn fold(&self, _: &mut StableHasher) {}

    /// Hashes state that `fold` omits, because the keys of released checkpoints lack it. Only a
    /// node's own events may read or change that node's part.
    #[doc(hidden)]
    fn fold_per_node(&self, _: &mut StableHasher) {}

    /// Returns the untimed safety properties (see `explorable`) that would be violated if the run
    /// ended here.
    #[doc(alias = "violated")]
    fn broken(&mut self) -> Vec<&'static str> {
        Vec::new()
    }

    /// Returns whether the model checker must ask `finish` for unknown verdicts after the events so
    /// far. One such verdict makes the search inconclusive. Return `false` only if no verdict is
    /// unknown now, or if later events always settle it.
    fn may_be_undecided(&self) -> bool {
        true
    }
}

/// Something that a run needs in order to exercise a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Premise {
    /// A node crashes and starts again.
    Restart,
    /// A fault of any kind takes effect.
    Fault,
    /// No fault takes effect.
    NoFault,
    /// A node restarts twice.
    SecondRestart,
}

/// The obligations of one property that a run did not meet in time.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct UnmetObligations {
    /// The first and the last obligation that missed its deadline.
    pub(crate) missed: Option<[MissedDeadline; 2]>,
    /// The number of obligations that were open at the end of the run, and not yet due.
    pub(crate) open: u64,
    /// The time at which the oldest of those arose.
    pub(crate) open_since: Option<Time>,
    /// Whether the deadline of any obligation, met or not, lay within the run.
    pub(crate) could_fail: bool,
    /// Whether deadlines count from the end of faults, and the faults never end.
    pub(crate) awaits_end_of_faults: bool,
    /// The counts of a rule that requires only a share of its obligations.
    pub(crate) objective: Option<rules::Objective>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct MissedDeadline {
    pub(crate) arose_at: Time,
    pub(crate) due_at: Time,
}

/// The end-of-run information passed to [`Checker::finish`].
#[derive(Clone, Copy, Debug)]
pub struct EndOfRun<'a> {
    /// The outcome and end time of the run.
    pub end: &'a RunSummary,
    /// A description of each node's pending work.
    pub waiting: &'a [(NodeId, String)],
    /// The history of client operations.
    pub history: &'a [HistoryEntry],
}

/// The result of checking one property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckResult {
    /// The property name, `checker` or `checker.clause`, as used in scenarios and reports.
    pub property: &'static str,
    /// The verdict.
    pub verdict: Verdict,
    /// The number of occasions on which the property could have been violated.
    pub exercised: u64,
    /// A short summary of the observations, such as the number of transactions checked.
    pub note: String,
    pub(crate) failure_kind: Option<String>,
}

impl CheckResult {
    /// Creates a result with any verdict. [`check_result`] derives the usual ones.
    pub fn new(property: &'static str, verdict: Verdict, exercised: u64, note: String) -> Self {
        Self { property, verdict, exercised, note, failure_kind: None }
    }

    /// Records which of the property's kinds of violation occurred.
    ///
    /// The kind decides the fingerprint, so it must not vary between seeds or be renamed later.
    #[must_use]
    pub fn with_failure_kind(mut self, kind: &str) -> Self {
        if matches!(self.verdict, Verdict::Violated(_)) {
            self.failure_kind = Some(kind.to_owned());
        }
        self
    }

    /// Returns the kind of a violation, if [`Self::with_failure_kind`] has recorded one.
    pub fn failure_kind(&self) -> Option<&str> {
        self.failure_kind.as_deref().filter(|_| matches!(self.verdict, Verdict::Violated(_)))
    }

    /// Returns what reports print beside the verdict: the reason for an unknown one, and otherwise
    /// the note with any failure kind.
    pub(crate) fn remark(&self) -> String {
        match (&self.verdict, self.failure_kind()) {
            (Verdict::Unknown(reason), _) => reason.clone(),
            (_, Some(kind)) => format!("{}; failure kind: {kind}", self.note),
            (_, None) => self.note.clone(),
        }
    }
}

/// The verdict on a property in one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The property held, and the run had at least one occasion to violate it.
    Holds,
    /// The property was violated.
    Violated(Witness),
    /// The check was inconclusive, for the given reason.
    Unknown(String),
    /// Nothing happened that could have violated the property.
    NotExercised,
}

impl Verdict {
    /// Returns the verdict's name in reports.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Holds => "holds",
            Self::Violated(_) => "violated",
            Self::Unknown(_) => "unknown",
            Self::NotExercised => "not_exercised",
        }
    }
}

/// The evidence for a violation: a message and the events that demonstrate it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Witness {
    /// A one-sentence description of the violation, with node names and times.
    #[doc(alias = "message")]
    pub sentence: String,
    /// The cited events, in order.
    pub citations: Vec<Citation>,
}

/// An event cited by a witness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Citation {
    /// The id of the event.
    pub event: EventId,
    /// The time at which the event took effect.
    pub at: Time,
    /// The node at which the event occurred, if any.
    pub node: Option<NodeId>,
    /// A description of the event, such as `decided commit on t7`.
    #[doc(alias = "description")]
    pub says: String,
}

/// An entry in the registry of checks.
pub struct CheckEntry {
    /// The check's name in scenarios, such as `NoBlocking`.
    pub name: &'static str,
    /// The properties that the check verifies.
    pub properties: &'static [PropertyInfo],
    /// Builds the checker from its declaration in a scenario, such as `NoBlocking(limit: "1s")`.
    pub build: BuildCheck,
}

/// Builds a checker from a scenario's text and the location of the check's settings in it.
pub type BuildCheck =
    fn(&str, &NamedValue<'_>, &Arc<Catalog>) -> Result<Box<dyn Checker>, Vec<Diagnostic>>;

/// The documentation of a property, printed by `explain`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PropertyInfo {
    /// The property name.
    pub name: &'static str,
    /// The property's definition, in one sentence.
    #[doc(alias = "definition")]
    pub demands: &'static str,
    /// The conditions under which a run tests the property, so that it does not hold vacuously.
    pub exercised_by: &'static str,
    /// The publication that defines the property.
    pub source: &'static str,
}

/// The settings schemas of the built-in checks that have settings.
pub const SETTINGS: &[ArgumentSchema] = &[
    ArgumentSchema::of::<support::grace_period::Settings>("AtomicCommit"),
    ArgumentSchema::of::<support::grace_period::Settings>("Forgetting"),
    ArgumentSchema::of::<support::grace_period::Settings>("Saga"),
    ArgumentSchema::of::<support::grace_period::Settings>("Progress"),
    ArgumentSchema::of::<support::grace_period::Settings>("Delivery"),
    ArgumentSchema::of::<support::grace_period::Settings>("ReplicasAgree"),
    ArgumentSchema::of::<support::grace_period::Settings>("StaysDeleted"),
    ArgumentSchema::of::<support::grace_period::Settings>("CountsAddUp"),
    ArgumentSchema::of::<support::grace_period::Settings>("SoftDeletes"),
    ArgumentSchema::of::<replication::failover::Settings>("Takeover"),
    ArgumentSchema::of::<consistency::sessions::Settings>("Sessions"),
    ArgumentSchema::of::<consistency::convergence::Settings>("Convergence"),
    ArgumentSchema::of::<transactions::no_blocking::Settings>("NoBlocking"),
    ArgumentSchema::of::<transactions::no_deadlock::Settings>("NoDeadlock"),
    ArgumentSchema::of::<support::grace_period::Settings>("Heuristics"),
    ArgumentSchema::of::<transactions::isolation::Settings>("Isolation"),
    ArgumentSchema::of::<derived_data::copy_lag::Settings>("CopyLag"),
    ArgumentSchema::of::<consistency::linearizable::Settings>("Linearizable"),
    ArgumentSchema::of::<messaging::publication::Settings>("Publication"),
    ArgumentSchema::of::<consistency::staleness::Settings>("Staleness"),
    ArgumentSchema::of::<derived_data::copy::Settings>("Copy"),
    ArgumentSchema::of::<storage::data_loss::Settings>("DataLoss"),
    ArgumentSchema::of::<support::grace_period::Settings>("EventStreams"),
    ArgumentSchema::of::<liveness::goodput::Settings>("Goodput"),
    ArgumentSchema::of::<support::grace_period::Settings>("ReadModels"),
    ArgumentSchema::of::<services::end_to_end::Settings>("EndToEnd"),
    rules::SETTINGS,
];

/// Returns whether a built-in check has a property.
pub(crate) fn is_built_in(property: &str) -> bool {
    static PROPERTIES: LazyLock<Vec<&str>> = LazyLock::new(|| {
        all().iter().flat_map(|check| check.properties).map(|one| one.name).collect()
    });
    PROPERTIES.contains(&property)
}

/// Returns the built-in checks.
pub fn all() -> Vec<CheckEntry> {
    vec![
        transactions::atomic_commit::ENTRY,
        transactions::no_blocking::ENTRY,
        transactions::durability::ENTRY,
        transactions::conservation::ENTRY,
        transactions::isolation::ENTRY,
        transactions::garbage_collection::ENTRY,
        transactions::no_deadlock::ENTRY,
        transactions::heuristics::ENTRY,
        sagas::saga::ENTRY,
        sagas::saga_isolation::ENTRY,
        sagas::manual_intervention::ENTRY,
        liveness::progress::ENTRY,
        messaging::delivery::ENTRY,
        messaging::publication::ENTRY,
        messaging::idempotency::ENTRY,
        messaging::refusals::ENTRY,
        liveness::availability::ENTRY,
        replication::replicas::AGREE_ENTRY,
        replication::replicas::KEEP_ENTRY,
        replication::strong_convergence::ENTRY,
        replication::lost_additions::KEPT_ENTRY,
        replication::lost_additions::COUNTS_ENTRY,
        replication::resurrection::ENTRY,
        storage::soft_deletes::ENTRY,
        derived_data::stores_agree::ENTRY,
        derived_data::copy::ENTRY,
        derived_data::copy_lag::ENTRY,
        derived_data::atomic_visibility::ENTRY,
        consistency::linearizable::ENTRY,
        consistency::sessions::ENTRY,
        consistency::staleness::ENTRY,
        consistency::convergence::ENTRY,
        replication::concurrent_writes::ENTRY,
        storage::recovery::ENTRY,
        replication::log_shipping::ENTRY,
        replication::failover::ENTRY,
        replication::one_primary::ENTRY,
        replication::raft_safety::ENTRY,
        services::ledgers::ENTRY,
        storage::data_loss::ENTRY,
        derived_data::event_streams::ENTRY,
        derived_data::time_travel::ENTRY,
        services::ownership::ENTRY,
        services::composition::ENTRY,
        services::composition::SNAPSHOT_ENTRY,
        liveness::goodput::ENTRY,
        derived_data::read_models::ENTRY,
        services::end_to_end::ENTRY,
        services::serial::ENTRY,
        services::cluster::ENTRY,
        rules::ENTRY,
    ]
}

/// The settings of a check that takes none. Any argument is an error.
#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct NoSettings {}
