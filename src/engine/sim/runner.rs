//! Type-erased protocols, for code that does not know their message types.
//!
//! ```text
//!   ProtocolFactory (name, steps)
//!      └─configure(text)──▶ ConfiguredProtocol (nodes, labels)
//!                              └─simulation(setup)──▶ Simulation (reset, run, inspect)
//! ```
//!
//! Little besides `World<P>` is generic: the command line, sweeps and reports use these three trait
//! objects. Unlike erasing each message (`Box<dyn Any>`), this costs one virtual call per *run* and
//! lets handlers match exhaustively.

pub use super::catalog::Catalog;

use super::{
    catalog::{custom_types, invariants_of},
    limits::EVENTS_MAX,
    progress::Section,
    world::SignalSink,
};
use crate::{
    base::{
        debug_text::marked,
        playground_module::not_in_playground,
        settings::{Defaults, SettingsSchema},
        text::{decode::NamedValue, diagnostic::Diagnostic},
    },
    engine::storage::disk::FileTree,
    engine::{
        api::{
            card::Card,
            declarations::LoadContext,
            guarantees::{Exception, GuaranteeInfo, ScenarioInputs, UnreachableProperty},
            protocol::{Alternative, BadSetting, FaultTolerance, Step, StepInfo, UnusedSetting},
        },
        clients::StoppedClient,
        events::{
            custom::CustomTypeInfo,
            invariants::{InvariantInfo, InvariantStatus},
            operations::HistoryEntry,
            request_kinds::RequestKind,
        },
        faults::RuleCounts,
        observe::{
            changes::{ChangeRecorder, Changes},
            counters::Counters,
            inspect::{InFlightMessage, NodeGauges, NodeView},
            record::RunRecord,
            trace::{Recording, Trace, TraceEntry},
        },
        prelude::*,
        replay::handlers::ReplaySource,
        untimed::{NodeStepper, UntimedOptions},
    },
};
use std::{fmt::Debug, marker::PhantomData, ops::RangeInclusive, sync::Arc};

/// A type-erased protocol that can be described and configured.
pub trait ProtocolFactory: Send + Sync {
    /// Returns the protocol's name in scenario files.
    fn name(&self) -> &'static str;
    /// Returns a one-line description.
    fn summary(&self) -> &'static str;
    /// Returns the named steps that the guarantees depend on.
    fn steps(&self) -> &'static [StepInfo];
    /// Returns the supported requests; empty if undeclared.
    fn requests(&self) -> &'static [RequestKind];
    /// Returns the custom request, response and fact types.
    fn words(&self) -> Vec<&'static CustomTypeInfo>;
    /// Returns alternative settings that may avoid a failure.
    fn alternatives(&self) -> &'static [Alternative];
    /// Returns the guaranteed properties and their exceptions.
    fn promises(&self) -> GuaranteeInfo;
    /// Returns the default settings in scenario syntax.
    fn default_settings(&self) -> String;
    /// Returns the schema of the settings, if declared.
    fn settings(&self) -> Option<SettingsSchema>;
    /// Returns the names and kinds of the protocol's invariants.
    fn invariants(&self) -> Vec<InvariantInfo>;
    /// Returns the variants that the settings accept in place of an unknown one.
    fn expected_variants(&self, text: &str, settings: &NamedValue<'_>) -> &'static [&'static str];
    /// Returns a workload and checks for a starter scenario.
    fn example(&self) -> ExampleScenario;
    /// Parses the protocol's settings from scenario text, such as
    /// `TwoPhaseCommit(participants: 3)`.
    ///
    /// # Errors
    /// Returns every error in the settings, with its position.
    fn configure(
        &self,
        text: &str,
        settings: &NamedValue<'_>,
    ) -> Result<Box<dyn ConfiguredProtocol>, Vec<Diagnostic>>;
}

/// A workload and checks that suit a protocol, in scenario syntax.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExampleScenario {
    /// The value of `workload`.
    pub workload: &'static str,
    /// The contents of the `checks` list, without the brackets.
    pub checks: &'static str,
}

/// A protocol with its settings.
pub trait ConfiguredProtocol: Send + Sync {
    /// Returns the settings that parsed but are invalid.
    fn bad_settings(&self) -> Vec<BadSetting>;
    /// Returns the settings that the other settings make ineffective.
    fn idle_settings(&self) -> Vec<UnusedSetting>;
    /// Returns the properties that the settings never reach.
    fn unreachable_properties(&self, inputs: &ScenarioInputs<'_>) -> Vec<UnreachableProperty>;
    /// Formats the settings that are in effect, including defaults that depend on other settings.
    fn effective_settings(&self) -> String;
    /// Resolves the settings against the rest of the scenario. Returns `None` if they do not depend
    /// on it.
    fn bind(&self, context: &mut LoadContext<'_>) -> Option<Box<dyn ConfiguredProtocol>>;
    /// Formats all settings, including defaults. The text is meant only for comparison.
    fn settings(&self) -> String;
    /// Returns the names of the nodes and of the message, record and timer types.
    fn catalog(&self) -> Arc<Catalog>;
    /// Returns the faults that the protocol claims to tolerate.
    fn tolerance(&self) -> FaultTolerance;
    /// Returns the guaranteed properties, given a predicate on the names of the possible faults.
    fn promised(&self, may_occur: &dyn Fn(&str) -> bool) -> Vec<&'static str>;
    /// Returns the exceptions to the guarantees under these settings. Each lists the faults that it
    /// requires.
    fn exceptions(&self) -> Vec<Exception>;
    /// Creates a simulation, which must be reset before it runs.
    fn simulation(&self, setup: Arc<RunSetup>) -> Box<dyn Simulation>;
    /// Creates the untimed driver for the model checker.
    fn untimed(&self, setup: &RunSetup, options: UntimedOptions) -> NodeStepper;
}

/// A type-erased simulation that can be run with any seed.
pub trait Simulation {
    /// Restarts at time zero with this seed.
    fn reset(&mut self, seed: Seed, recording: Recording);
    /// Runs to the end.
    fn run(&mut self, sink: &mut dyn SignalSink) -> RunSummary;
    /// Lowers the event limit of unrecorded runs.
    fn limit(&mut self, events_max: u64);
    /// Reduces the rest of a recording to what a summary needs: faults, the work that crashes
    /// interrupt, and the latest entries. Other entries have texts only from `text_from` on.
    fn start_outline(&mut self, text_from: EventId);
    /// Handles the next event without checking it. Returns false when the run is over.
    fn step(&mut self) -> bool;
    /// Clones the simulation in its current state.
    fn fork(&self) -> Box<dyn Simulation>;
    /// Returns a snapshot of a node.
    #[doc(alias = "inspect")]
    fn look(&self, node: NodeId) -> NodeView;
    /// Returns a snapshot of a node without its log.
    fn glance(&self, node: NodeId) -> NodeView;
    /// Returns [`Protocol::stored_data`], or null for a node that is down.
    fn stored_data(&self, node: NodeId) -> serde_json::Value;
    /// Returns [`Protocol::queued_requests`], or zero for a node that is down.
    fn queued_requests(&self, node: NodeId) -> usize;
    /// Returns a node's [`Protocol::card`].
    fn card(&self, node: NodeId) -> Option<Card>;
    /// Returns a node's state as `Debug` text with marks, or `None` for a node that is down.
    fn marked_state(&self, node: NodeId) -> Option<String>;
    /// Samples a node's metrics.
    fn gauges(&self, node: NodeId) -> NodeGauges;
    /// Returns the messages in flight, in arrival order.
    #[doc(alias = "in_flight_messages")]
    fn under_way(&self) -> Vec<InFlightMessage>;
    /// Returns the run's trace.
    fn trace(&self) -> &Trace;
    /// Returns the trace entries; empty unless the run is recorded.
    fn entries(&self) -> &[TraceEntry];
    /// Takes the trace entries.
    fn take_entries(&mut self) -> Vec<TraceEntry>;
    /// Returns the run's counters.
    fn counters(&self) -> &Counters;
    /// Returns what the run has recorded for reports.
    fn record(&self) -> &RunRecord;
    /// Counts the messages in flight for a sender role and a message type.
    fn in_flight(&self, role: usize, label: usize) -> u64;
    /// Returns the history of client operations.
    fn history(&self) -> &[HistoryEntry];
    /// Returns the clients that the quiet tail has stopped, in the order in which they stopped.
    fn stopped_clients(&self) -> &[StoppedClient];
    /// Returns the decision log; empty unless the run is recorded.
    fn decisions(&self) -> &[RandomDecision];
    /// Returns the statistics of each fault rule.
    fn rules(&self) -> Vec<RuleCounts>;
    /// Describes each node's unfinished work.
    fn waiting(&self) -> Vec<(NodeId, String)>;
    /// Returns what the run has shown about each of the protocol's invariants.
    fn invariants(&self) -> &[InvariantStatus];
    /// Prepares a repetition of the finished run that finds the origins of its violated invariants,
    /// and records the changes of the handlers among these events.
    fn prepare_explanation(&mut self, events: RangeInclusive<EventId>);
    /// Returns the changes that such a repetition has recorded.
    fn take_changes(&mut self) -> Changes;
    /// Returns what a replay of its runs needs.
    fn replay_source(&self) -> ReplaySource;
    /// Cleans up after a handler that has panicked, and completes the recording.
    fn clear_wreckage(&mut self);
    /// Returns whether a node has taken a disk handle. A fork may then share its storage engine.
    fn has_disk_handle(&self) -> bool;
    /// Returns the files and directories of a node, as a read would find them.
    fn files(&self, node: NodeId) -> FileTree;
    /// Returns the digest of the current state.
    fn digest(&self) -> u128;
}

/// The reason that a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopReason {
    /// The run reached its end time or ran out of events.
    Finished,
    /// The run exceeded an event limit.
    LimitReached,
}

/// A summary of how a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunSummary {
    /// The reason that the run ended.
    pub outcome: StopReason,
    /// The instant of the last event.
    pub quiet_at: Time,
    /// The time of the last event reported to the checkers or answered operation. Retries and
    /// heartbeats do not count.
    pub progress_at: Time,
    /// The scheduled end time.
    pub end: Time,
    /// Whether the run had a final fault-free period.
    pub healed: bool,
}

/// The reason for which a crashed node is listed as waiting.
pub(crate) const DOWN_REASON: &str = "it is down";

/// Formats settings in scenario syntax, prefixed by the protocol's name.
fn settings_text(name: &str, settings: &dyn Debug) -> String {
    let settings = Defaults::printed(&format!("{settings:#?}"));
    format!("{name}{}", settings.find('(').map_or("()", |open| &settings[open..]))
}

/// The [`ProtocolFactory`] for `P`. A registry stores `FactoryOf::<TwoPhaseCommit>::new()`.
pub struct FactoryOf<P>(PhantomData<fn() -> P>);

impl<P> FactoryOf<P> {
    /// Creates the factory.
    pub const fn new() -> Self {
        Self(PhantomData)
    }
}

impl<P> Default for FactoryOf<P> {
    fn default() -> Self {
        Self::new()
    }
}

impl<P: Protocol> ProtocolFactory for FactoryOf<P> {
    fn name(&self) -> &'static str {
        P::NAME
    }
    fn summary(&self) -> &'static str {
        P::SUMMARY
    }
    fn steps(&self) -> &'static [StepInfo] {
        P::Step::ALL
    }
    fn requests(&self) -> &'static [RequestKind] {
        P::UNDERSTANDS
    }
    fn words(&self) -> Vec<&'static CustomTypeInfo> {
        custom_types(P::UNDERSTANDS, P::WORDS)
    }
    fn alternatives(&self) -> &'static [Alternative] {
        P::ALTERNATIVES
    }
    fn promises(&self) -> GuaranteeInfo {
        GuaranteeInfo::from(&P::PROMISES)
    }
    fn default_settings(&self) -> String {
        settings_text(P::NAME, &P::Config::default())
    }
    fn settings(&self) -> Option<SettingsSchema> {
        P::settings()
    }
    fn invariants(&self) -> Vec<InvariantInfo> {
        invariants_of::<P>()
    }
    fn expected_variants(&self, text: &str, settings: &NamedValue<'_>) -> &'static [&'static str] {
        settings.expected_variants::<P::Config>(text)
    }
    fn example(&self) -> ExampleScenario {
        let has_clients = || P::topology(&P::Config::default()).iter().any(|it| it.serves_clients);
        if !self.invariants().is_empty() && !has_clients() {
            return ExampleScenario { workload: "", checks: "" };
        }
        ExampleScenario { workload: P::EXAMPLE_WORKLOAD, checks: P::EXAMPLE_CHECKS }
    }
    fn configure(
        &self,
        text: &str,
        settings: &NamedValue<'_>,
    ) -> Result<Box<dyn ConfiguredProtocol>, Vec<Diagnostic>> {
        let config = settings.decode(text)?;
        // A protocol without invariants may have released scenarios with fields that it ignores.
        if !self.invariants().is_empty() {
            let unknown = settings.unknown_fields::<P::Config>(text);
            if !unknown.is_empty() {
                return Err(unknown);
            }
        }
        Ok(Box::new(TypedProtocol::<P>::new(config)))
    }
}

/// A protocol type with its settings.
pub struct TypedProtocol<P: Protocol> {
    config: Arc<P::Config>,
    catalog: Arc<Catalog>,
}

impl<P: Protocol> TypedProtocol<P> {
    /// Stores the settings and builds their catalog.
    pub fn new(config: P::Config) -> Self {
        // Invalid settings may have no topology.
        let is_valid = P::validate(&config).is_empty();
        let catalog = if is_valid {
            Catalog::of::<P>(&config)
        } else {
            Catalog::of::<P>(&P::Config::default())
        };
        Self { config: Arc::new(config), catalog: Arc::new(catalog) }
    }

    /// Creates a simulation that keeps the concrete protocol type `P`.
    pub fn world(&self, setup: Arc<RunSetup>) -> World<P> {
        World::new(self.config.clone(), setup, self.catalog.clone())
    }
}

impl<P: Protocol> ConfiguredProtocol for TypedProtocol<P> {
    fn bad_settings(&self) -> Vec<BadSetting> {
        P::validate(&self.config)
    }
    fn idle_settings(&self) -> Vec<UnusedSetting> {
        P::idle_settings(&self.config)
    }
    fn unreachable_properties(&self, inputs: &ScenarioInputs<'_>) -> Vec<UnreachableProperty> {
        P::unreachable_properties(&self.config, inputs)
    }
    fn effective_settings(&self) -> String {
        format!("{:?}", P::effective_settings(&self.config).as_ref().unwrap_or(&self.config))
    }
    fn bind(&self, context: &mut LoadContext<'_>) -> Option<Box<dyn ConfiguredProtocol>> {
        Some(Box::new(Self::new(P::bind(&self.config, context)?)))
    }
    fn settings(&self) -> String {
        format!("{:?}", self.config)
    }
    fn catalog(&self) -> Arc<Catalog> {
        self.catalog.clone()
    }
    fn tolerance(&self) -> FaultTolerance {
        P::tolerance(&self.config)
    }
    fn promised(&self, may_occur: &dyn Fn(&str) -> bool) -> Vec<&'static str> {
        P::PROMISES.standing(&self.config, may_occur)
    }
    fn exceptions(&self) -> Vec<Exception> {
        let applicable = P::PROMISES.exceptions.iter().filter(|(applies, _)| applies(&self.config));
        applicable.map(|(_, exception)| *exception).collect()
    }
    fn simulation(&self, setup: Arc<RunSetup>) -> Box<dyn Simulation> {
        if P::NEEDS_PROGRAM {
            not_in_playground();
        }
        Box::new(self.world(setup))
    }
    fn untimed(&self, setup: &RunSetup, options: UntimedOptions) -> NodeStepper {
        not_in_playground();
        NodeStepper::new::<P>(self.config.clone(), setup, self.catalog.clone(), options)
    }
}

impl<P: Protocol> Simulation for World<P> {
    fn reset(&mut self, seed: Seed, recording: Recording) {
        Self::reset(self, seed, recording);
    }
    fn run(&mut self, sink: &mut dyn SignalSink) -> RunSummary {
        Self::run(self, sink)
    }
    fn limit(&mut self, events_max: u64) {
        self.events_max = events_max.min(EVENTS_MAX);
    }
    fn start_outline(&mut self, text_from: EventId) {
        self.core.observer.trace_mut().start_outline(text_from);
    }
    fn step(&mut self) -> bool {
        let _section = Section::of(&self.core.catalog);
        self.core.observer.counters().events < EVENTS_MAX && Self::step(self, &mut ())
    }
    fn fork(&self) -> Box<dyn Simulation> {
        Box::new(self.clone())
    }
    fn look(&self, node: NodeId) -> NodeView {
        Self::look(self, node)
    }
    fn glance(&self, node: NodeId) -> NodeView {
        Self::glance(self, node)
    }
    fn stored_data(&self, node: NodeId) -> serde_json::Value {
        let is_up = !self.core.runtimes[usize::from(node.0)].is_down();
        is_up.then(|| self.state(node).stored_data(&self.config)).into()
    }
    fn queued_requests(&self, node: NodeId) -> usize {
        let is_down = self.core.runtimes[usize::from(node.0)].is_down();
        if is_down { 0 } else { self.state(node).queued_requests() }
    }
    fn card(&self, node: NodeId) -> Option<Card> {
        Self::card(self, node)
    }
    fn marked_state(&self, node: NodeId) -> Option<String> {
        let is_up = !self.core.runtimes[usize::from(node.0)].is_down();
        is_up.then(|| marked(self.state(node)))
    }
    fn gauges(&self, node: NodeId) -> NodeGauges {
        Self::gauges(self, node)
    }
    fn under_way(&self) -> Vec<InFlightMessage> {
        Self::under_way(self)
    }
    fn trace(&self) -> &Trace {
        Self::trace(self)
    }
    fn entries(&self) -> &[TraceEntry] {
        self.core.observer.trace().entries()
    }
    fn take_entries(&mut self) -> Vec<TraceEntry> {
        self.core.observer.trace_mut().take_entries()
    }
    fn record(&self) -> &RunRecord {
        &self.core.observer.record
    }

    fn counters(&self) -> &Counters {
        self.core.observer.counters()
    }
    fn in_flight(&self, role: usize, label: usize) -> u64 {
        Self::in_flight(self, role, label)
    }
    fn history(&self) -> &[HistoryEntry] {
        self.core.clients.history().entries()
    }
    fn stopped_clients(&self) -> &[StoppedClient] {
        self.core.clients.stopped()
    }
    fn decisions(&self) -> &[RandomDecision] {
        self.core.observer.decisions()
    }
    fn rules(&self) -> Vec<RuleCounts> {
        self.core.faults.rule_counts()
    }
    fn waiting(&self) -> Vec<(NodeId, String)> {
        Self::waiting(self)
    }
    fn invariants(&self) -> &[InvariantStatus] {
        self.core.payloads.monitor.as_ref().map_or(&[], |monitor| &monitor.checks.statuses)
    }
    fn prepare_explanation(&mut self, events: RangeInclusive<EventId>) {
        if let Some(monitor) = &mut self.core.payloads.monitor {
            monitor.checks.repeats_run = true;
        }
        let mut recorder = ChangeRecorder::new(self.states.len(), events);
        if recorder.records_start() {
            for node in (0..self.states.len() as u16).map(NodeId) {
                recorder.set_initial(node, &P::new(&self.config, node));
            }
        }
        self.core.changes = Some(Box::new(recorder));
        self.core.start_watching();
    }
    fn take_changes(&mut self) -> Changes {
        self.core.changes.take().map(|recorder| recorder.changes).unwrap_or_default()
    }
    fn replay_source(&self) -> ReplaySource {
        ReplaySource::of(self)
    }
    fn clear_wreckage(&mut self) {
        Self::clear_wreckage(self);
    }
    fn has_disk_handle(&self) -> bool {
        self.core.runtimes.iter().any(|runtime| runtime.storage.disk().has_handle)
    }
    fn files(&self, node: NodeId) -> FileTree {
        self.core.runtimes[usize::from(node.0)].storage.disk().tree()
    }
    fn digest(&self) -> u128 {
        not_in_playground();
        Self::digest(self)
    }
}
