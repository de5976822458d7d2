//! A scenario as a `Model`: node states, messages in flight, client operations and fault budgets.
//!
//! ```text
//!   WorldState { local state of each node, messages, operations, remaining budgets, checker states }
//!      ├─ deliver m · fire a timer · disk done · boot · request arrives     with or without a crash
//!      ├─ crash · lose m · duplicate m                                      while budgets last
//!      └─ a client invokes · receives a response · retries · times out
//! ```
//!
//! The model is untimed: every enabled event happens next on some path. Handlers and effects run
//! the same code as in timed runs ([`crate::engine::untimed`]), and this module composes their
//! outcomes. By default the network is a *set*: a sent message may arrive any number of times or
//! never, so loss and duplication need no budget and protocols that retransmit stay finite. In a
//! *multiset*, losses and duplicates are budgeted steps. So are timer firings, since each may send
//! another message.
//!
//! A state's key hashes the sum of the node keys, the sum of the message keys and the other fields,
//! including the remaining budgets. It is independent of the order of past events.
//!
//! [`WorldModel::reduced`] merges and omits steps that no checker can tell apart; `compound.rs`,
//! `postponement.rs` and `successors/reduced.rs` give the reasons.
//!
//! Limits: `scope.rs` lists the parts of a scenario that the model lacks.

use super::{
    invariants::{Invariants, InvariantsId},
    model::{Model, Ordinal, Violation},
    monitors::{MonitorId, Monitors},
    scope::{NodeCrashes, Omissions, ScenarioScope},
};
use crate::{
    base::{
        ids::{NodeId, OpId, Seed},
        table::Table,
        time::Time,
    },
    checkers::PropertyInfo,
    engine::{
        events::{
            custom::{CustomValue, ValueRole},
            invariants::InvariantKind,
            operations::HistoryEntry,
            signal::SignalKind,
        },
        sim::runner::Catalog,
        untimed::{
            Coverage, LocalStateId, MessageId, NodeInput, NodeStepper, TimerOrder, TransitionId,
            UntimedOptions,
            planned::{PlannedOperation, custom_requests, first_operations},
        },
    },
    scenario::plan::Plan,
    vocabulary::sentences::{describe_request, describe_value},
};
use clients::{ClientRules, ClientTables, InFlightRequest, OperationState, SessionsId};
use compound::{Compounds, NodeStep};
use postponement::{Postponement, Unobserved};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    sync::Arc,
};
use successors::SuccessorGenerator;

pub mod actions;
pub(crate) mod clients;
mod compound;
mod describe;
mod exercised;
mod key;
mod limits;
pub(crate) mod panics;
mod path;
mod postponement;
mod skipped_faults;
mod successors;
pub mod witness;

pub(super) use exercised::ExplorationCoverage;
pub(super) use skipped_faults::SeenCrash;

/// The message delivery semantics of an exploration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Network {
    /// A message once sent may arrive any number of times, or never.
    #[default]
    Set,
    /// A message arrives once for each time it was sent or duplicated, unless it is lost.
    Multiset,
}

/// The maximum number of faults and timer firings on a path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Budgets {
    /// The maximum number of crashes on a path.
    pub crashes: u16,
    /// The maximum number of lost messages on a path. Not needed with `Network::Set`, which allows
    /// any loss.
    pub losses: u16,
    /// The maximum number of duplicated messages on a path. Not needed with `Network::Set`, which
    /// allows any duplication.
    pub duplicates: u16,
    /// The maximum number of timer firings on a path, or `None` for no limit.
    pub firings: Option<u32>,
}

/// Whether clients can time out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientTimeouts {
    /// A client can time out at any point after its request.
    Ends,
    /// Clients never time out, because the timeout is longer than the scenario.
    OutlastsTheRun,
}

/// Whether the scenario's checkers run during the exploration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Checks {
    /// Run the checkers that support exploration.
    #[default]
    Explorable,
    /// Run no checkers.
    Off,
}

/// The options for exploring a scenario. They are part of a checkpoint's identity.
#[derive(Clone, Debug)]
pub struct WorldOptions {
    /// The message delivery semantics.
    pub network: Network,
    /// Which timers may fire first.
    pub timers: TimerOrder,
    /// The fault budgets of each path.
    pub budgets: Budgets,
    /// The number of client operations.
    pub operations: usize,
    /// The seed that generates the workload.
    pub seed: Seed,
    /// Whether checkers run.
    pub checks: Checks,
}

impl Default for WorldOptions {
    fn default() -> Self {
        Self {
            network: Network::default(),
            timers: TimerOrder::default(),
            budgets: Budgets::default(),
            operations: 1,
            seed: Seed(1),
            checks: Checks::default(),
        }
    }
}

/// The reason why a scenario cannot be explored with the given options.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExploreError {
    /// The options set no limit on timer firings, which `Network::Multiset` requires because each
    /// firing may add a message.
    #[error(
        "the protocol sets timers, and with a multiset network every firing may add a message: \
         limit the firings"
    )]
    UnboundedFirings,
    /// An operation has more than the supported 32 distinct responses.
    #[error("clients can get more than 32 distinct responses, which is too many to explore")]
    TooManyAnswers,
}

/// A message in flight. Sorts by endpoints and content hash, independently of discovery order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct InFlightMessage {
    to: NodeId,
    from: NodeId,
    key_low: u64,
    message: MessageId,
}

/// A global state of the explored system.
#[derive(Debug)]
pub struct WorldState {
    key: u128,
    nodes: Vec<LocalStateId>,
    /// The messages in flight, sorted. Duplicates occur only with `Network::Multiset`.
    messages: Vec<InFlightMessage>,
    operations: Vec<OperationState>,
    /// The requests in flight, sorted.
    requests: Vec<InFlightRequest>,
    sessions: SessionsId,
    budgets_left: Budgets,
    /// The crashes that may still wipe a disk. The keys of the nodes imply it.
    wipes_left: u16,
    monitor: MonitorId,
    /// `None` without invariants, and until every node has booted.
    invariants: Option<InvariantsId>,
    /// A lower bound on the current time. Zero until a node reads a clock.
    time_lower_bound: Time,
    /// The sum of the nodes' state hashes; the next field sums those of the messages.
    nodes_sum: u128,
    messages_sum: u128,
}

impl Clone for WorldState {
    fn clone(&self) -> Self {
        let nodes = self.nodes.clone();
        let messages = self.messages.clone();
        let requests = self.requests.clone();
        Self { nodes, messages, requests, operations: self.operations.clone(), ..*self }
    }

    /// Reuses the allocations, unlike the derived implementation.
    fn clone_from(&mut self, other: &Self) {
        let Self {
            key,
            nodes,
            messages,
            operations,
            requests,
            sessions,
            budgets_left,
            wipes_left,
            monitor,
            invariants,
            time_lower_bound,
            nodes_sum,
            messages_sum,
        } = other;
        self.nodes.clone_from(nodes);
        self.messages.clone_from(messages);
        self.operations.clone_from(operations);
        (self.key, self.budgets_left, self.monitor, self.time_lower_bound) =
            (*key, *budgets_left, *monitor, *time_lower_bound);
        (self.nodes_sum, self.messages_sum) = (*nodes_sum, *messages_sum);
        self.invariants = *invariants;
        self.requests.clone_from(requests);
        self.sessions = *sessions;
        self.wipes_left = *wipes_left;
    }
}

/// A transition between two global states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WorldTransition {
    Node {
        node: NodeId,
        stimulus: NodeInput,
        outcome_id: TransitionId,
    },
    /// Several steps of one node, in a reduced search.
    Compound {
        node: NodeId,
        compound: u32,
        restart: Option<NodeStep>,
    },
    /// The receiver is `None` if it is decided when the request arrives.
    Invoke(OpId, Option<NodeId>),
    Respond(OpId, u8),
    Retry(OpId, NodeId),
    TimeOut(OpId),
    /// A message is dropped because its destination is down.
    DropAtDownNode(MessageId),
    Lose(MessageId),
    Duplicate(MessageId),
}

/// Decides which states a model has. All models of one search must agree on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct ModelMode {
    pub(crate) is_reduced: bool,
    /// Whether the fields that `Serialize` skips also tell the states of a node apart.
    pub(crate) compares_skipped_fields: bool,
    /// Whether keys lack the state of `Checker::fold_per_node`, as those of a released checkpoint do.
    pub(crate) omits_per_node_state: bool,
    /// The parts of the scenario that the model leaves out, although it could have them.
    pub(crate) omitted: Omissions,
    /// Whether the planned receivers are the servers in turn, and not those that the seed draws.
    pub(crate) spreads_receivers: bool,
    /// The most retries of one operation, if that is fewer than the scenario allows.
    pub(crate) retries_max: Option<u16>,
    /// Whether only the nodes that the scenario's faults select crash, and only as those specify.
    pub(crate) has_scenario_crashes: bool,
}

impl ModelMode {
    pub(crate) const REDUCED: Self = Self {
        is_reduced: true,
        compares_skipped_fields: false,
        omits_per_node_state: false,
        omitted: Omissions::NONE,
        spreads_receivers: false,
        retries_max: None,
        has_scenario_crashes: false,
    };
}

/// A [`Model`] that runs the real protocol code of a scenario.
pub struct WorldModel {
    catalog: Arc<Catalog>,
    options: WorldOptions,
    scope: ScenarioScope,
    /// How each node can crash.
    crashes: Vec<NodeCrashes>,
    client_rules: ClientRules,
    patience: ClientTimeouts,
    /// The client operations, in invocation order.
    asked: Vec<PlannedOperation>,
    /// The payloads of the operations that are custom requests.
    payloads: Table<OpId, CustomValue>,
    /// The properties expected to be violated. They take priority if a state violates several.
    expected: Vec<String>,
    /// The properties that the exploration checks.
    judged: Vec<PropertyInfo>,
    not_judged: Vec<PropertyInfo>,
    mode: ModelMode,
    /// Whether the search is reduced, nothing sees the clients' steps, and they have no policy.
    ignores_clients: bool,
    /// Whether a node's message to itself precedes every other step; see [`Self::complete`].
    delivers_local_first: Cell<bool>,
    /// The step that an unreduced search has tried last.
    latest_input: Cell<Option<(NodeId, NodeInput)>>,
    cache: RefCell<ModelCache>,
}

struct ModelCache {
    untimed: NodeStepper,
    monitors: Monitors,
    invariants: Option<Invariants>,
    compounds: Compounds,
    postponement: Postponement,
    clients: ClientTables,
    /// Whether a node has answered that a request has succeeded.
    has_success: bool,
    seen_crashes: BTreeSet<SeenCrash>,
    imported_coverage: ExplorationCoverage,
    error: Option<ExploreError>,
}

impl ModelCache {
    /// Tells the driver what the next handlers can read outside their nodes.
    fn begin_at(&mut self, state: &WorldState) {
        self.untimed.begin_at(state.time_lower_bound);
        let id = self.clients.tokens_id(state.sessions);
        self.untimed.set_session_tokens(id.0, &self.clients.sessions(id).tokens);
    }
}

impl WorldModel {
    /// Creates the model of a scenario. The budgets replace the times and counts of its faults, which
    /// only decide whether a crash can also wipe a disk or keep its cache.
    pub fn new(plan: &Plan, options: WorldOptions) -> Self {
        Self::build(plan, options, ModelMode::default())
    }

    /// Creates a model that has the same violations in fewer states. Its paths have other lengths,
    /// so the first that a search finds need not be the shortest. Pass it to [`Self::complete`].
    #[allow(dead_code, reason = "for the integration tests")]
    pub fn reduced(plan: &Plan, options: WorldOptions) -> Self {
        Self::build(plan, options, ModelMode::REDUCED)
    }

    pub(crate) fn build(plan: &Plan, options: WorldOptions, mode: ModelMode) -> Self {
        let ModelMode { is_reduced, compares_skipped_fields, .. } = mode;
        let catalog = plan.catalog.clone();
        let mut asked = first_operations(&plan.setup, &catalog, options.seed, options.operations);
        if mode.spreads_receivers {
            clients::spread_receivers(plan, options.seed, &mut asked);
        }
        let operations = asked.iter().map(|asked| asked.entry).collect();
        let outlasts = plan.setup.end < Time::ZERO + plan.setup.patience;
        let timeouts = if outlasts { ClientTimeouts::OutlastsTheRun } else { ClientTimeouts::Ends };
        let untimed_options = UntimedOptions { timers: options.timers, operations };
        let mut untimed = plan.configured.untimed(&plan.setup, untimed_options);
        let payloads = custom_requests(&plan.setup, options.seed, &asked);
        untimed.learn(&payloads);
        let scope = ScenarioScope::of(plan);
        let crashes = limits::allowed_crashes(&scope, mode);
        untimed.set_crash_modes(crashes.iter().map(|node| node.modes.clone()).collect());
        if is_reduced {
            untimed.ignore_silent_records();
        }
        if compares_skipped_fields {
            untimed.compare_skipped_fields();
        }
        let checkers = match options.checks {
            Checks::Explorable => plan.applicable_checkers(),
            Checks::Off => Vec::new(),
        };
        let mut explorable = untimed_invariants(plan, options.checks);
        let invariants = Invariants::select(&mut untimed, &explorable);
        explorable.extend(checkers.iter().flat_map(|one| one.explorable()));
        let properties = plan.checks.iter().flat_map(|check| check.properties);
        let (checked, unchecked) =
            properties.copied().partition(|property| explorable.contains(&property.name));
        let monitors = Monitors::new(checkers, mode);
        // The facts of a custom request name its receiver.
        let shows_receiver = |op| monitors.has_checkers() && payloads.iter().any(|it| it.0 == op);
        let client_rules = ClientRules::new(plan, &options, mode, &asked, &shows_receiver);
        let sees_clients =
            monitors.has_checkers() || invariants.as_ref().is_some_and(|it| it.reads_history);
        let ignores_clients = is_reduced && !sees_clients && !client_rules.has_policy;
        let compounds = Compounds::new(invariants.as_ref().is_some_and(|it| it.depends_on_path));
        let is_awaited = asked.iter().any(|operation| operation.waits_for.is_some());
        let postponement = Postponement::new(Unobserved {
            signals: ignores_clients,
            answers: ignores_clients && !(is_awaited && timeouts == ClientTimeouts::OutlastsTheRun),
            tokens: !client_rules.operations.iter().any(|rules| rules.keeps_token),
            deliveries: options.network == Network::Set,
        });
        let cache = ModelCache {
            untimed,
            monitors,
            invariants,
            compounds,
            postponement,
            clients: ClientTables::new(&client_rules, plan.setup.workload.clients()),
            has_success: false,
            seen_crashes: BTreeSet::new(),
            imported_coverage: ExplorationCoverage::default(),
            error: None,
        };
        let expected = plan.expect.violations().into_iter().map(str::to_owned).collect();
        let cache = RefCell::new(cache);
        let payloads = payloads.into_iter().collect();
        Self {
            catalog,
            options,
            scope,
            crashes,
            client_rules,
            patience: timeouts,
            asked,
            payloads,
            expected,
            judged: checked,
            not_judged: unchecked,
            mode,
            ignores_clients,
            delivers_local_first: Cell::new(false),
            latest_input: Cell::new(None),
            cache,
        }
    }

    /// Returns the error that aborted the exploration, if any. An error invalidates the results.
    pub fn refused(&self) -> Option<ExploreError> {
        self.cache.borrow().error
    }

    /// Returns the properties that the exploration checks.
    pub fn judged(&self) -> &[PropertyInfo] {
        &self.judged
    }

    /// Returns whether any path explored so far exercised the property.
    pub fn is_tested(&self, property: &str) -> bool {
        let coverage = self.exploration_coverage();
        coverage.exercised.contains(property) && !coverage.reading_clocks.contains(property)
    }

    /// Returns why the property's verdict is unknown on some path explored so far, if it is.
    pub fn undecided_reason(&self, property: &str) -> Option<String> {
        self.exploration_coverage().undecided.remove(property)
    }

    /// Returns whether the property is an invariant that has read a clock, which withholds its verdict.
    pub(crate) fn reads_clock(&self, property: &str) -> bool {
        self.exploration_coverage().reading_clocks.contains(property)
    }

    /// Returns whether a crash had too many images to try all, so that no search is exhaustive.
    pub(crate) fn has_omitted_images(&self) -> bool {
        self.exploration_coverage().has_omitted_images
    }

    /// Returns whether a request has succeeded on some path so far.
    pub(crate) fn has_success(&self) -> bool {
        self.exploration_coverage().has_success
    }

    /// Returns the most retries of one operation.
    pub(crate) fn retries_max(&self) -> u16 {
        self.client_rules.retries_max
    }

    /// Returns whether the search tries several receivers for the operation with this index.
    pub(crate) fn tries_receivers(&self, index: usize) -> bool {
        self.client_rules.operations[index].receiver != clients::Receiver::Planned
    }

    pub(crate) fn is_reduced(&self) -> bool {
        self.mode.is_reduced
    }

    pub(crate) fn mode(&self) -> ModelMode {
        self.mode
    }

    /// Returns whether a client must receive the responses to an operation, or anything sees them.
    fn tracks_responses(&self, op: OpId) -> bool {
        !self.ignores_clients
            || self.patience == ClientTimeouts::OutlastsTheRun
                && self.asked.iter().any(|later| later.waits_for == Some(op))
    }

    /// Returns the properties that are not checked, because they need time or a completed run.
    pub fn not_judged(&self) -> &[PropertyInfo] {
        &self.not_judged
    }

    /// Whether clients can time out.
    pub fn patience(&self) -> ClientTimeouts {
        self.patience
    }

    /// Returns the client operations.
    pub fn asked(&self) -> &[PlannedOperation] {
        &self.asked
    }

    /// Formats a client request.
    pub fn request(&self, entry: &HistoryEntry) -> String {
        let payload = self.payloads.get(&entry.op);
        payload.map_or_else(
            || describe_request(&self.catalog, entry.operation),
            |payload| describe_value(&self.catalog, payload),
        )
    }

    /// Returns the custom requests in scenario syntax, keyed by operation id.
    pub fn written(&self) -> Table<u32, String> {
        let payloads = self.payloads.iter();
        payloads
            .filter_map(|(op, payload)| Some((op.0, self.catalog.value(payload)?.written())))
            .collect()
    }

    /// Returns the checker events emitted when a client invokes an operation.
    fn invocation_signals(&self, entry: &HistoryEntry) -> Vec<SignalKind> {
        let payload = self.payloads.get(&entry.op);
        let facts =
            payload.map(|payload| payload.facts(ValueRole::Asks(entry.op))).into_iter().flatten();
        let facts = facts.map(|fact| SignalKind::Stated(entry.node, fact));
        let invoked = SignalKind::Invoked(entry.op, entry.client, entry.operation);
        std::iter::once(invoked).chain(facts).collect()
    }

    /// Returns the handlers, crash points and named steps covered so far.
    pub fn coverage(&self) -> Coverage {
        self.exploration_coverage().coverage
    }

    /// Estimates the size of the model's caches, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let cache = self.cache.borrow();
        let invariants = cache.invariants.as_ref().map_or(0, Invariants::bytes);
        let reductions = cache.compounds.bytes() + cache.postponement.bytes();
        cache.untimed.bytes() + cache.monitors.bytes() + reductions + invariants
    }

    /// Calls `found` for every step from a state, with its successor.
    fn for_each_transition(
        &self,
        state: &WorldState,
        found: &mut dyn FnMut(Ordinal, WorldTransition, &WorldState),
    ) {
        SuccessorGenerator::new(self, state, &mut state.clone(), found).all();
    }

    /// Calls `found` for every successor of a state, building each in `scratch`.
    pub(super) fn successors_in(
        &self,
        state: &WorldState,
        scratch: &mut WorldState,
        mut found: impl FnMut(Ordinal, &WorldState),
    ) {
        SuccessorGenerator::new(self, state, scratch, &mut |ordinal, _, next| found(ordinal, next))
            .all();
    }

    /// Builds one successor in `next`. Sets its key to 0 if there is no such successor.
    pub(super) fn step_into(&self, state: &WorldState, ordinal: Ordinal, next: &mut WorldState) {
        next.key = 0;
        SuccessorGenerator::new(self, state, next, &mut |_, _, _| {}).only(ordinal);
    }
}

/// Returns the protocol's assumptions, and the scenario's invariants that need no end of the run.
fn untimed_invariants(plan: &Plan, checks: Checks) -> Vec<&'static str> {
    let of_invariants = plan.checks.iter().filter(|check| check.is_of_invariants(&plan.catalog));
    let listed: Vec<_> = of_invariants.flat_map(|it| it.properties).map(|it| it.name).collect();
    let untimed = plan.catalog.invariants.iter().filter(|invariant| match invariant.kind {
        InvariantKind::Always | InvariantKind::Sometimes => listed.contains(&invariant.name),
        InvariantKind::Eventually => false,
        InvariantKind::Assumption => true,
    });
    untimed.map(|invariant| invariant.name).filter(|_| checks == Checks::Explorable).collect()
}

/// Returns the index of an operation in the workload.
fn operation_index(requests: &[PlannedOperation], op: OpId) -> usize {
    let index = requests.iter().position(|requests| requests.entry.op == op);
    index.expect("the operation is in the workload")
}

impl Model for WorldModel {
    type State = WorldState;

    /// Generates the states in which every node has booted, or crashed while booting.
    fn initial(&self, found: &mut impl FnMut(&WorldState)) {
        let blank = {
            let cache = &mut *self.cache.borrow_mut();
            let nodes = 0..self.catalog.nodes.len() as u16;
            let nodes: Vec<_> = nodes.map(|node| cache.untimed.blank(NodeId(node))).collect();
            let keys = nodes.iter().map(|&at| cache.untimed.situation(at).key);
            WorldState {
                key: 0,
                nodes_sum: keys.fold(0, u128::wrapping_add),
                nodes,
                messages: Vec::new(),
                messages_sum: 0,
                operations: vec![OperationState::NOT_INVOKED; self.asked.len()],
                requests: Vec::new(),
                sessions: SessionsId::default(),
                wipes_left: self.scope.wipes_max,
                budgets_left: self.options.budgets,
                monitor: MonitorId::default(),
                invariants: None,
                time_lower_bound: Time::ZERO,
            }
        };
        let mut states = vec![blank];
        for node in 0..self.catalog.nodes.len() as u16 {
            let mut booted = Vec::new();
            for state in &states {
                let keep = &mut |_, _, next: &WorldState| booted.push(next.clone());
                SuccessorGenerator::new(self, state, &mut state.clone(), keep)
                    .stimulate(NodeId(node), NodeInput::Boot);
            }
            states = booted;
        }
        for state in &mut states {
            let cache = &mut *self.cache.borrow_mut();
            if let Some(invariants) = &mut cache.invariants {
                state.invariants = Some(invariants.start(&mut cache.untimed, &state.nodes));
                state.update_key(cache);
            }
        }
        states.retain(|state| !state.is_discarded(&self.cache.borrow()));
        states.iter().for_each(found);
    }

    fn successors(&self, state: &WorldState, found: &mut impl FnMut(Ordinal, &WorldState)) {
        self.for_each_transition(state, &mut |ordinal, _, next| found(ordinal, next));
    }

    fn key(&self, state: &WorldState) -> u128 {
        state.key
    }

    fn violated(&self, state: &WorldState) -> Option<Violation> {
        let cache = self.cache.borrow();
        let invariants = cache.invariants.as_ref().zip(state.invariants);
        let of_invariants = invariants.map_or(&[][..], |(all, id)| all.violations(id));
        let of_checkers = cache.monitors.violated(state.monitor).iter().copied();
        let mut violated = of_checkers.chain(of_invariants.iter().map(|(name, _)| *name));
        let expected = violated.clone().find(|one| self.expected.iter().any(|name| name == one));
        let violated = expected.or_else(|| violated.next())?;

        let witness = match of_invariants.iter().find(|(name, _)| *name == violated) {
            Some((_, message)) if message.is_empty() => "the invariant is false".to_owned(),
            Some((_, message)) => message.clone(),
            None => {
                let property = self.judged.iter().find(|property| property.name == violated);
                format!("the property requires: {}", property.map_or("", |it| it.demands))
            }
        };
        Some(Violation::new(violated, witness))
    }

    fn describe(&self, state: &WorldState, ordinal: Ordinal) -> String {
        self.describe_transition(state, self.transition_at(state, ordinal))
    }
}
