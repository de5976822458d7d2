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
//!
//! This file is long because it holds the three traits together with their implementations.

use super::{limits::EVENTS_MAX, world::SignalSink};
use crate::{
    base::{
        debug_text::marked,
        draws::name_hash,
        labels::Labels,
        order::Order as _,
        settings::{Defaults, SettingsSchema},
        symbol::intern_list,
        text::{decode::NamedValue, diagnostic::Diagnostic},
    },
    engine::{
        api::{
            card::Card,
            declarations::{Attachment, Declarations, Describer, LoadContext},
            guarantees::{Exception, GuaranteeInfo, ScenarioInputs, UnreachableProperty},
            protocol::{
                Alternative, BadSetting, FaultTolerance, NodeSpec, Step, StepInfo, UnusedSetting,
            },
        },
        clients::StoppedClient,
        events::{
            custom::{CALL_KIND, CustomTypeInfo},
            derived::DerivedEvent,
            facts::Placement,
            format::DynamicValue,
            invariants::{InvariantInfo, InvariantStatus},
            named::{EVENT, EventSchema},
            operations::HistoryEntry,
            request_kinds::RequestKind,
        },
        faults::RuleCounts,
        observe::{
            changes::{ChangeRecorder, Changes},
            counters::Counters,
            inspect::{InFlightMessage, NodeGauges, NodeView},
            trace::{Recording, Trace, TraceEntry},
        },
        prelude::*,
        untimed::{NodeStepper, UntimedDriver, UntimedOptions},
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
    fn requests(&self) -> &'static [RequestKind] {
        &[]
    }
    /// Returns the custom request, response and fact types.
    fn words(&self) -> Vec<&'static CustomTypeInfo> {
        Vec::new()
    }
    /// Returns alternative settings that may avoid a failure.
    fn alternatives(&self) -> &'static [Alternative];
    /// Returns the guaranteed properties and their exceptions.
    fn promises(&self) -> GuaranteeInfo {
        GuaranteeInfo::default()
    }
    /// Returns the default settings in scenario syntax.
    fn default_settings(&self) -> String;
    /// Returns the schema of the settings, if declared.
    fn settings(&self) -> Option<SettingsSchema> {
        None
    }
    /// Returns the names and kinds of the protocol's invariants.
    #[doc(hidden)]
    fn invariants(&self) -> Vec<InvariantInfo> {
        Vec::new()
    }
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
    fn idle_settings(&self) -> Vec<UnusedSetting> {
        Vec::new()
    }
    /// Returns the properties that the settings never reach.
    fn unreachable_properties(&self, _inputs: &ScenarioInputs<'_>) -> Vec<UnreachableProperty> {
        Vec::new()
    }
    /// Formats the settings that are in effect, including defaults that depend on other settings.
    #[doc(hidden)]
    fn effective_settings(&self) -> String {
        self.settings()
    }
    /// Resolves the settings against the rest of the scenario. Returns `None` if they do not depend
    /// on it.
    #[doc(hidden)]
    fn bind(&self, _context: &mut LoadContext<'_>) -> Option<Box<dyn ConfiguredProtocol>> {
        None
    }
    /// Formats all settings, including defaults. The text is meant only for comparison.
    fn settings(&self) -> String;
    /// Returns the names of the nodes and of the message, record and timer types.
    fn catalog(&self) -> Arc<Catalog>;
    /// Returns the faults that the protocol claims to tolerate.
    fn tolerance(&self) -> FaultTolerance;
    /// Returns the guaranteed properties, given a predicate on the names of the possible faults.
    fn promised(&self, _may_occur: &dyn Fn(&str) -> bool) -> Vec<&'static str> {
        Vec::new()
    }
    /// Returns the exceptions to the guarantees under these settings. Each lists the faults that it
    /// requires.
    fn exceptions(&self) -> Vec<Exception> {
        Vec::new()
    }
    /// Creates a simulation, which must be reset before it runs.
    fn simulation(&self, setup: Arc<RunSetup>) -> Box<dyn Simulation>;
    /// Creates the untimed driver for the model checker.
    fn untimed(&self, setup: &RunSetup, options: UntimedOptions) -> Box<dyn UntimedDriver>;
}

/// A type-erased simulation that can be run with any seed.
pub trait Simulation {
    /// Restarts at time zero with this seed.
    fn reset(&mut self, seed: Seed, recording: Recording);
    /// Runs to the end.
    fn run(&mut self, sink: &mut dyn SignalSink) -> RunSummary;
    /// Lowers the event limit of unrecorded runs.
    fn limit(&mut self, _events_max: u64) {}
    /// Reduces the rest of a recording to what a summary needs: faults, the work that crashes
    /// interrupt, and the latest entries. Other entries have texts only from `text_from` on.
    #[doc(hidden)]
    fn start_outline(&mut self, _text_from: EventId) {}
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
    #[doc(hidden)]
    fn stored_data(&self, _node: NodeId) -> serde_json::Value {
        serde_json::Value::Null
    }
    /// Returns [`Protocol::queued_requests`], or zero for a node that is down.
    #[doc(hidden)]
    fn queued_requests(&self, _node: NodeId) -> usize {
        0
    }
    /// Returns a node's [`Protocol::card`].
    fn card(&self, _node: NodeId) -> Option<Card> {
        None
    }
    /// Returns a node's state as `Debug` text with marks, or `None` for a node that is down.
    #[doc(hidden)]
    fn marked_state(&self, _node: NodeId) -> Option<String> {
        None
    }
    /// Samples a node's metrics.
    fn gauges(&self, node: NodeId) -> NodeGauges;
    /// Returns the messages in flight, in arrival order.
    #[doc(alias = "in_flight_messages")]
    fn under_way(&self) -> Vec<InFlightMessage>;
    /// Returns the run's trace.
    fn trace(&self) -> &Trace;
    /// Returns the trace entries; empty unless the run is recorded.
    fn entries(&self) -> &[TraceEntry];
    /// Takes the trace entries, avoiding a copy where possible.
    fn take_entries(&mut self) -> Vec<TraceEntry> {
        self.entries().to_vec()
    }
    /// Returns the run's counters.
    fn counters(&self) -> &Counters;
    /// Counts the messages in flight for a sender role and a message type.
    fn in_flight(&self, role: usize, label: usize) -> u64;
    /// Returns the history of client operations.
    fn history(&self) -> &[HistoryEntry];
    /// Returns the clients that the quiet tail has stopped, in the order in which they stopped.
    #[doc(hidden)]
    fn stopped_clients(&self) -> &[StoppedClient] {
        &[]
    }
    /// Returns the decision log; empty unless the run is recorded.
    fn decisions(&self) -> &[RandomDecision];
    /// Returns the statistics of each fault rule.
    fn rules(&self) -> Vec<RuleCounts>;
    /// Describes each node's unfinished work.
    fn waiting(&self) -> Vec<(NodeId, String)>;
    /// Returns what the run has shown about each of the protocol's invariants.
    #[doc(hidden)]
    fn invariants(&self) -> &[InvariantStatus] {
        &[]
    }
    /// Prepares a repetition of the finished run that finds the origins of its violated invariants,
    /// and records the changes of the handlers among these events.
    #[doc(hidden)]
    fn prepare_explanation(&mut self, _events: RangeInclusive<EventId>) {}
    /// Returns the changes that such a repetition has recorded.
    #[doc(hidden)]
    fn take_changes(&mut self) -> Changes {
        Changes::default()
    }
    /// Returns the digest of the current state.
    fn digest(&self) -> u128;
}

/// The reason that a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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

/// The names of a configured protocol's nodes, roles, steps, and message, record and timer types,
/// by index.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the protocol")]
pub struct Catalog {
    /// Node names.
    pub nodes: Vec<String>,
    /// Role names, in the order of first appearance.
    pub roles: Vec<&'static str>,
    /// The role of each node.
    pub role_of: Vec<u8>,
    /// The nodes that serve clients.
    pub serving: Vec<NodeId>,
    /// The names of the message types.
    pub messages: Labels,
    /// The names of the log record types.
    pub records: Labels,
    /// The names of the timer types.
    pub timers: Labels,
    /// The named steps that the guarantees depend on.
    pub steps: &'static [StepInfo],
    /// The supported requests; empty if undeclared.
    pub requests: &'static [RequestKind],
    /// The custom request, response and fact types.
    pub words: Vec<&'static CustomTypeInfo>,
    pub(crate) invariants: Vec<InvariantInfo>,
    /// Whether the protocol is written in another crate.
    pub(crate) is_users: bool,
    /// The named events that the protocol declares.
    pub(crate) events: Vec<EventSchema>,
    /// Whether any node runs in the user's program.
    pub(crate) runs_program: bool,
    /// Whether all messages and state are the JSON of a user's program, which is shown as is.
    pub(crate) is_all_users_text: bool,
    /// Whether calls travel over TCP.
    pub(crate) uses_tcp: bool,
    pub(crate) attachment: Attachment,
    /// The nodes that must store each register, if that is known.
    pub(crate) placement: Option<Placement>,
    /// The events that are computed from the protocol's facts.
    pub(crate) derived: &'static [DerivedEvent],
    /// The names of saga steps in those events, by index.
    pub(crate) saga_steps: Vec<String>,
    /// Selects the wording of shared facts, such as `outbox`; empty for the general wording.
    pub(crate) terms: &'static str,
    describe: Option<Describer>,
    /// A bit for each step that the run omits. Only the catalog of a `Run` has any.
    omitted: u64,
    /// The number of trailing steps that only mark a place for faults.
    marker_steps: usize,
    pub(crate) message_hashes: Vec<u64>,
    pub(crate) request_hash: u64,
    pub(crate) reply_hash: u64,
}

impl Catalog {
    /// Creates a catalog with only node names and a single role, for traces built in tests.
    #[doc(hidden)]
    pub fn named(nodes: &[&str]) -> Self {
        Self {
            nodes: nodes.iter().map(|&name| name.to_owned()).collect(),
            roles: vec!["node"],
            role_of: vec![0; nodes.len()],
            serving: Vec::new(),
            messages: Labels::default(),
            records: Labels::default(),
            timers: Labels::default(),
            steps: &[],
            requests: &[],
            words: Vec::new(),
            invariants: Vec::new(),
            is_users: false,
            events: Vec::new(),
            runs_program: false,
            is_all_users_text: false,
            uses_tcp: false,
            attachment: Attachment::default(),
            placement: None,
            derived: &[],
            saga_steps: Vec::new(),
            terms: "",
            describe: None,
            omitted: 0,
            marker_steps: 0,
            message_hashes: Vec::new(),
            request_hash: name_hash("request"),
            reply_hash: name_hash("reply"),
        }
    }

    fn of<P: Protocol>(config: &P::Config) -> Self {
        let labels =
            [Labels::of::<P::Message>(), Labels::of::<P::Record>(), Labels::of::<P::Timer>()];
        let declared = P::declarations(config);
        let mut words = custom_types(P::UNDERSTANDS, P::WORDS);
        words.retain(|info| !declared.unused_types.contains(info));
        let catalog = Self::new(P::topology(config), labels, P::Step::ALL, declared);
        let is_users =
            !std::any::type_name::<P>().starts_with(concat!(env!("CARGO_CRATE_NAME"), "::"));
        Self {
            requests: P::UNDERSTANDS,
            words,
            invariants: invariants_of::<P>(),
            is_users,
            ..catalog
        }
    }

    fn new(
        specs: Vec<NodeSpec>,
        mut labels: [Labels; 3],
        mut steps: &'static [StepInfo],
        declared: Declarations,
    ) -> Self {
        for (labels, names) in labels.iter_mut().zip(declared.labels) {
            if let Some(names) = names {
                *labels = Labels::from_names(names);
            }
        }
        if !declared.steps.is_empty() {
            steps = intern_list([steps, &declared.steps].concat());
        }
        let [messages, records, timers] = labels;
        let mut roles = Vec::new();
        let mut role_of = Vec::new();
        for spec in &specs {
            let known = roles.iter().position(|role| *role == spec.role);
            role_of.push(known.unwrap_or_else(|| {
                roles.push(spec.role);
                roles.len() - 1
            }) as u8);
        }
        let serving = specs.iter().enumerate().filter(|(_, node)| node.serves_clients);
        Self {
            serving: serving.map(|(node, _)| NodeId(node as u16)).collect(),
            nodes: specs.into_iter().map(|spec| spec.name).collect(),
            roles,
            role_of,
            message_hashes: messages.names().iter().map(|name| name_hash(name)).collect(),
            messages,
            records,
            timers,
            steps,
            requests: &[],
            words: Vec::new(),
            invariants: Vec::new(),
            is_users: false,
            events: declared.events,
            runs_program: declared.runs_program,
            is_all_users_text: declared.is_all_users_text,
            uses_tcp: declared.uses_tcp,
            attachment: declared.attachment,
            placement: declared.placement,
            derived: declared.derived,
            saga_steps: declared.saga_steps,
            terms: declared.terms,
            describe: declared.describe,
            omitted: 0,
            marker_steps: declared
                .steps
                .iter()
                .rev()
                .take_while(|step| step.guards.is_empty())
                .count(),
            request_hash: name_hash("request"),
            reply_hash: name_hash("reply"),
        }
    }

    /// Decodes a custom value into named fields. Returns `None` if the protocol does not declare
    /// its type.
    pub fn value(&self, custom: &CustomValue) -> Option<DynamicValue> {
        let info = self.words.iter().chain([&EVENT]).find(|info| info.kind == custom.kind)?;
        DynamicValue::of(info, custom)
    }

    /// Formats a custom value for display: `Appended stream 7 by n2`.
    pub fn format_custom(&self, custom: &CustomValue) -> String {
        let described = self.describe.and_then(|describe| describe(self, custom));
        let name = |node| self.name(node);
        described.unwrap_or_else(|| match self.value(custom) {
            Some(value) if [EVENT.kind, CALL_KIND].contains(&custom.kind) => value.as_call(&name),
            Some(value) => value.words(&name),
            None => format!("{custom:?}"),
        })
    }

    /// Returns a node's name, or its id if it is unknown.
    pub fn name(&self, node: NodeId) -> String {
        self.nodes.get(usize::from(node.0)).map_or_else(|| node.to_string(), String::clone)
    }

    /// Returns a step's name, or `?` if it is unknown.
    pub(crate) fn step(&self, step: u16) -> &'static str {
        self.steps.get(usize::from(step)).map_or("?", |step| step.name)
    }

    /// Returns whether the run omits a step.
    pub(crate) fn is_omitted(&self, step: u16) -> bool {
        self.omitted.checked_shr(step.into()).is_some_and(|rest| rest & 1 == 1)
    }

    /// Returns a copy for a run that omits these steps.
    pub(crate) fn omitting(&self, omitted: u64) -> Self {
        Self { omitted, ..self.clone() }
    }

    /// Returns the steps that a scenario can omit.
    pub(crate) fn ablatable_steps(&self) -> &'static [StepInfo] {
        &self.steps[..self.steps.len().saturating_sub(self.marker_steps).min(64)]
    }

    /// Returns a client's endpoint.
    pub fn client_end(&self, client: ClientId) -> Endpoint {
        Endpoint(self.nodes.len() as u16 + client.0)
    }

    /// Returns an endpoint's name: the node's name, or `client1`, `client2`, …
    pub fn endpoint(&self, endpoint: Endpoint) -> String {
        let index = usize::from(endpoint.0);
        match self.nodes.get(index) {
            Some(name) => name.clone(),
            None => format!("client{}", index - self.nodes.len() + 1),
        }
    }

    /// Returns a node's name.
    pub fn node(&self, node: NodeId) -> &str {
        &self.nodes[usize::from(node.0)]
    }

    /// Looks up a node by name.
    pub fn find_node(&self, name: &str) -> Option<NodeId> {
        self.nodes.iter().position(|known| known == name).map(|node| NodeId(node as u16))
    }

    /// Returns the nodes of a role in id order, or `None` if the role is unknown.
    pub fn nodes_of(&self, role: &str) -> Option<Vec<NodeId>> {
        let role = self.roles.iter().position(|known| *known == role)? as u8;
        let members = self.role_of.iter().enumerate().filter(|&(_, &of)| of == role);
        Some(members.map(|(node, _)| NodeId(node as u16)).collect())
    }
}

fn invariants_of<P: Protocol>() -> Vec<InvariantInfo> {
    let mut infos = Vec::new();
    for invariant in &P::invariants() {
        infos.push(invariant.info);
    }
    infos
}

/// Collects a protocol's custom types. Panics on a reserved name or a tag collision.
fn custom_types(
    requests: &'static [RequestKind],
    declared: &'static [&'static CustomTypeInfo],
) -> Vec<&'static CustomTypeInfo> {
    let requested = requests.iter().filter_map(|kind| match kind {
        RequestKind::Word(info) => Some(*info),
        _ => None,
    });
    let mut types: Vec<_> = requested.chain(declared.iter().copied()).collect();
    types.order();
    types.dedup();
    if let Some(CustomTypeInfo { name, .. }) =
        types.iter().find(|info| RequestKind::is_shared(info.name))
    {
        panic!("{name} is an operation of all protocols: call the word otherwise");
    }
    for pair in types.windows(2) {
        let one = pair[0].name;
        let other = pair[1].name;
        assert!(pair[0].kind != pair[1].kind, "the words {one} and {other} collide: rename one");
    }
    types
}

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
        Box::new(self.world(setup))
    }
    fn untimed(&self, setup: &RunSetup, options: UntimedOptions) -> Box<dyn UntimedDriver> {
        Box::new(NodeStepper::new::<P>(self.config.clone(), setup, self.catalog.clone(), options))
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
        self.core.changes = Some(Box::new(ChangeRecorder::new(self.states.len(), events)));
        self.core.start_watching();
    }
    fn take_changes(&mut self) -> Changes {
        self.core.changes.take().map(|recorder| recorder.changes).unwrap_or_default()
    }
    fn digest(&self) -> u128 {
        Self::digest(self)
    }
}
