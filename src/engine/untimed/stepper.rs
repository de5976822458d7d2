//! Computes one node's transitions: loads its state into a world, runs the handler and captures the
//! result.
//!
//! ```text
//!   state ──load──▶ World<P> ──input, crash point, script──▶ capture ──▶ intern ──▶ NodeTransition
//! ```
//!
//! Branches are enumerated by rerunning the handler. Each run records the number of alternatives
//! per branch, and the script advances like an odometer. A crash is tried after i effects, for i =
//! 0, 1, … until the handler finishes first.

use super::{
    CheckScope, Coverage, DiskActivity, HandlerCrashPoint, HandlerKey, InvariantCheck, LocalState,
    LocalStateId, MessageId, MessageInfo, NodeInput, NodeTransition, TimerOrder, TransitionId,
    UntimedOptions, ViewId,
    capture::{ActiveTimer, EffectCapture, UntimedCapture, hash_u128},
    clock_bounds::TimeBound,
    erased_world::{ErasedWorld, TypedWorld},
    state_key::{StateKeyInputs, always_fires_first, timers_key},
};
use crate::{
    base::{digest::StableHasher, order::Order as _, table::Table},
    engine::{
        api::client_history::ClientOperation,
        clients::retry_policy::ClientPolicy,
        events::facts::Facts,
        faults::{
            CrashPoint, FaultDuration, FaultRule, FaultTarget, SurvivingData, pending::PendingCrash,
        },
        observe::trace::{Recording, TraceEntry},
        prelude::*,
        sim::{
            effects::UNNAMED_STEP,
            event::Envelope,
            node::{DOWN, FORCING, NodeRuntime},
            payloads::SlotPolicy,
            progress::Section,
        },
    },
};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::Arc,
};

/// The model checker's back end, which runs handlers and caches node states and transitions.
pub struct NodeStepper {
    world: Box<dyn ErasedWorld>,
    options: UntimedOptions,
    states: Vec<StateEntry>,
    state_ids: BTreeMap<u128, LocalStateId>,
    envelopes: Vec<Envelope>,
    messages: Vec<MessageInfo>,
    message_ids: BTreeMap<u128, MessageId>,
    transitions: Vec<NodeTransition>,
    /// For each node, the kinds of crashes to try.
    crash_modes: Vec<Vec<CrashMode>>,
    has_files: bool,
    has_omitted_images: bool,
    /// For each view, the first with the same records.
    records_views: Vec<ViewId>,
    ignores_silent_records: bool,
    coverage: Coverage,
    custom_requests: Vec<(OpId, CustomValue)>,
    time_bound: Time,
    /// The id of the clients' session tokens, and the token of each.
    tokens_id: u32,
    tokens: Vec<u64>,
    /// The estimated memory used by the states.
    state_bytes: usize,
}

/// The estimated growth of node state and payloads per record.
const RECORD_BYTES: usize = 128;

/// The lower bound on the current time that a cached transition depends on, if any.
type TimeBoundDependency = Option<Time>;

/// An input, the id of the session tokens, and the time under which transitions are cached.
type InputKey = (NodeInput, u32, TimeBoundDependency);

/// A local state and its memoized transitions.
struct StateEntry {
    summary: LocalState,
    view: ViewId,
    /// Boxed, because a vector of aligned items is copied when it grows.
    runtime: Box<NodeRuntime>,
    jobs: VecDeque<AsyncJob>,
    timers: Vec<ActiveTimer>,
    uninterrupted: Table<InputKey, Range<u32>>,
    interrupted: Table<InputKey, Range<u32>>,
}

/// The result of one handler run, before it is assigned an id.
struct HandlerRun {
    crashed: bool,
    transition: NodeTransition,
}

impl NodeStepper {
    /// Creates the driver. The setup's faults (except clock jumps), service times and script are
    /// ignored.
    pub(crate) fn new<P: Protocol>(
        config: Arc<P::Config>,
        setup: &RunSetup,
        catalog: Arc<Catalog>,
        options: UntimedOptions,
    ) -> Self {
        let world =
            World::<P>::with_slots(config, without_time(setup), catalog, SlotPolicy::Retained);
        let hooks = world.core.payloads.monitor.as_ref().map(|monitor| monitor.hooks);
        let typed = TypedWorld {
            world,
            snapshots: Vec::new(),
            has_panicked: false,
            compares_skipped_fields: false,
        };
        let erased = match hooks {
            Some(hooks) => (hooks.explore)(typed),
            None => Box::new(typed),
        };
        Self::from_world(erased, options)
    }

    fn from_world(mut world: Box<dyn ErasedWorld>, options: UntimedOptions) -> Self {
        let core = world.core_mut();
        core.start_capture(EffectCapture::Untimed(Box::default()));
        core.reset(Seed(0), Recording::HashOnly);
        options.operations.iter().for_each(|entry| core.clients.add_operation(*entry));
        Self {
            world,
            options,
            states: Vec::new(),
            state_ids: BTreeMap::new(),
            envelopes: Vec::new(),
            messages: Vec::new(),
            message_ids: BTreeMap::new(),
            transitions: Vec::new(),
            crash_modes: Vec::new(),
            has_files: false,
            has_omitted_images: false,
            records_views: Vec::new(),
            ignores_silent_records: false,
            coverage: Coverage::default(),
            custom_requests: Vec::new(),
            time_bound: Time::ZERO,
            tokens_id: 0,
            tokens: Vec::new(),
            state_bytes: 0,
        }
    }

    fn untimed_capture(&mut self) -> &mut UntimedCapture {
        self.world.core_mut().untimed_capture().expect("the world is untimed")
    }

    /// Restores a saved node state into the simulation.
    fn load(&mut self, at: LocalStateId, crash_point: HandlerCrashPoint, script: Vec<(u64, u64)>) {
        let state = &self.states[at.0 as usize];
        let node = usize::from(state.summary.node.0);
        self.world.load(state.summary.node, at);
        self.world.core_mut().runtimes[node].clone_from(&state.runtime);
        if let HandlerCrashPoint::After(effects) = crash_point {
            self.world.core_mut().runtimes[node]
                .set_pending_crash(Some(pending_crash(u32::from(effects))));
        }
        let local = state.summary.local.iter();
        let local = local.map(|message| self.envelopes[message.0 as usize]).collect();
        let jobs = state.jobs.clone();
        let active = state.timers.clone();
        let earliest = TimeBound::from(self.time_bound);
        // A handler that has panicked on this thread may have left its reading behind.
        super::clock_bounds::take_client_clock_reading();
        *self.untimed_capture() = UntimedCapture {
            local,
            jobs,
            timers: active,
            script,
            time_bound: earliest,
            crash_modes: self.crash_modes.get(node).cloned().unwrap_or_default(),
            ..UntimedCapture::default()
        };
        let core = self.world.core_mut();
        core.clients.set_session_tokens(&self.tokens);
        core.observer.clear_counters_and_signals();
        core.observer.trace_mut().work = 0;
        // Suppresses the signal that faults have ended: here any node may restart.
        core.faults.reset();
        core.faults.mark_ended();
        core.cause = EventId(0);
    }

    /// Applies an input to the loaded node.
    fn apply_input(&mut self, at: LocalStateId, input: NodeInput) {
        let node = self.states[at.0 as usize].summary.node;
        let queued = |event| QueuedEvent { cause: EventId(0), event };
        match input {
            NodeInput::Boot => self.world.boot(node),
            NodeInput::Deliver(message) => {
                let envelope = self.envelopes[message.0 as usize];
                self.world.handle(node, queued(Event::Deliver(envelope)));
            }
            NodeInput::Local(message) => {
                let envelope = self.envelopes[message.0 as usize];
                let local = &mut self.untimed_capture().local;
                let index = local.iter().position(|queued| queued.message == envelope.message);
                local.remove(index.expect("the local message is pending"));
                self.world.handle(node, queued(Event::Deliver(envelope)));
            }
            NodeInput::Request(op) => self.world.handle(node, queued(Event::Request { op, node })),
            NodeInput::Timer(index) => {
                let ActiveTimer { timer, not_before, .. } =
                    self.untimed_capture().timers.remove(usize::from(index));
                self.world.core_mut().advance_time_bound(not_before);
                self.world.handle(node, queued(Event::Timer { node, timer }));
            }
            NodeInput::Durable => {
                let job = self.untimed_capture().jobs.pop_front().expect("a disk job is pending");
                self.world.complete_disk_job(node, job);
            }
            NodeInput::Crash => self.world.core_mut().crash(node, pending_crash(0)),
        }
    }

    /// Runs one transition, given its crash point and the results of its nondeterministic choices.
    /// Returns `None` if the handler finishes or blocks before that crash point.
    fn run(
        &mut self,
        at: LocalStateId,
        input: NodeInput,
        crash_point: HandlerCrashPoint,
        script: Vec<(u64, u64)>,
    ) -> Option<HandlerRun> {
        let _section = Section::of(self.catalog());
        let slot_counts = self.world.core().payloads.slot_counts();
        let interned = self.interned_count();
        self.load(at, crash_point, script);
        self.apply_input(at, input);
        let node = self.states[at.0 as usize].summary.node;
        let runtime = self.world.core_mut().runtime(node);
        runtime.set_pending_crash(None);
        let crashed = runtime.is_down();
        if !crashed && crash_point != HandlerCrashPoint::Nowhere {
            self.world.core_mut().payloads.truncate(slot_counts);
            return None;
        }

        let sent = std::mem::take(&mut self.untimed_capture().sent);
        let sent = sent.into_iter().map(|envelope| self.intern_message(envelope)).collect();
        let answers = std::mem::take(&mut self.untimed_capture().answers);
        let signals =
            self.world.core().observer.signals().iter().map(|signal| signal.what).collect();
        let branches = self.untimed_capture().script.iter().map(|&(chosen, _)| chosen).collect();
        let counts = &self.world.core().observer.counters().nodes;
        let kept = counts.records_kept as u32;
        let lost = counts.records_lost as u32;
        let files = self.untimed_capture().surviving_files.take();
        let crash = std::mem::take(&mut self.untimed_capture().crash);
        let hints = std::mem::take(&mut self.untimed_capture().hints);
        let waits_until = self.untimed_capture().waits_until;
        self.has_omitted_images |= self.untimed_capture().has_omitted_images;
        self.coverage.reads_clocks |= super::clock_bounds::take_client_clock_reading();
        let readings = std::mem::take(&mut self.untimed_capture().clock_branches);
        let TimeBound { at: earliest, was_used, has_deadline } = self.untimed_capture().time_bound;
        let earliest = was_used.then_some(earliest);
        if crashed && self.ignores_silent_records {
            self.skip_silent_records(node);
        }
        let next = self.intern_state(node);
        let views = self.world.invariants().map_or_else(Vec::new, |it| it.take_views(at, next));
        if interned == self.interned_count() {
            self.world.core_mut().payloads.truncate(slot_counts); // The new payloads are unreferenced.
        }
        Some(HandlerRun {
            crashed,
            transition: NodeTransition {
                next,
                sent,
                answers,
                signals,
                cut: crash_point,
                kept,
                lost,
                files,
                branches,
                readings,
                earliest,
                waits_until,
                hints,
                views,
                sets_timer: has_deadline,
                crash,
            },
        })
    }

    fn skip_silent_records(&mut self, node: NodeId) {
        let core = self.world.core_mut();
        core.runtimes[usize::from(node.0)].storage.log_mut().skip_silent(|record| {
            let mut facts = Facts::default();
            core.payloads.facts(*record, &mut facts);
            facts.as_slice().is_empty()
        });
    }

    fn interned_count(&self) -> usize {
        self.states.len() + self.messages.len()
    }

    /// Runs every combination of nondeterministic choices for one input and crash point.
    fn run_all(
        &mut self,
        at: LocalStateId,
        input: NodeInput,
        crash_point: HandlerCrashPoint,
    ) -> Vec<HandlerRun> {
        let mut all = Vec::new();
        let mut script = Vec::new();
        loop {
            if let Some(run) = self.run(at, input, crash_point, script) {
                self.record_coverage(at, input, &run);
                all.push(run);
            }
            if !self.untimed_capture().next_combination() {
                return all;
            }
            script = std::mem::take(&mut self.untimed_capture().script);
        }
    }

    /// Interns the node's current state.
    fn intern_state(&mut self, node: NodeId) -> LocalStateId {
        let runtime = &self.world.core().runtimes[usize::from(node.0)];
        let down = runtime.is_down();
        let untimed = self.untimed_capture();
        let local = std::mem::take(&mut untimed.local);
        let jobs = std::mem::take(&mut untimed.jobs);
        let active = std::mem::take(&mut untimed.timers);
        let (local, jobs, active) =
            if down { (Vec::new(), VecDeque::new(), Vec::new()) } else { (local, jobs, active) };
        // Local messages are part of the node's state, not of the network.
        let mut local: Vec<MessageId> =
            local.into_iter().map(|envelope| self.intern_message(envelope)).collect();
        local.order_by_key(|message| self.messages[message.0 as usize].key);
        let keys = local.iter().map(|message| self.messages[message.0 as usize].key);
        let local_key = keys.fold(0, u128::wrapping_add);
        let runtime = &self.world.core().runtimes[usize::from(node.0)];
        let core = self.world.core();
        // The key of a node that is down does not include its memory.
        let state = if down { 0 } else { self.world.state_key(node) };
        let timers = timers_key(core, &active, self.options.timers);
        let mut key =
            StateKeyInputs { node, state, core, jobs: &jobs, timers, local: local_key }.key();
        if let Some(visibility) = self.world.visibility_key(node) {
            let mut fold = StableHasher::NEW;
            hash_u128(&mut fold, key);
            hash_u128(&mut fold, visibility);
            key = fold.end();
        }
        if let Some(&known) = self.state_ids.get(&key) {
            return known;
        }
        let id = LocalStateId(self.states.len() as u32);
        let summary = LocalState {
            node,
            key,
            is_up: !down,
            takes_input: !down && runtime.status & FORCING == 0,
            disk: match jobs.front() {
                None => DiskActivity::Idle,
                Some(AsyncJob::Read(_)) => DiskActivity::Reading,
                Some(_) => DiskActivity::Forcing,
            },
            timers: self.enabled_timers(&active),
            local,
        };
        let runtime = Box::new(runtime.clone());
        self.has_files |= !runtime.storage.disk().is_unused();
        let records = runtime.storage.log().entries().count() + runtime.deferred.len();
        self.state_bytes += size_of::<(StateEntry, NodeRuntime)>()
            + 2 * self.world.save(node)
            + 2 * runtime.storage.disk().total_bytes() as usize
            + records * RECORD_BYTES;
        let view = self.world.invariants().map_or_else(ViewId::default, |it| it.view_of(id));
        let uninterrupted = Table::new();
        let interrupted = Table::new();
        self.states.push(StateEntry {
            summary,
            view,
            runtime,
            jobs,
            timers: active,
            uninterrupted,
            interrupted,
        });
        self.state_ids.insert(key, id);
        id
    }

    fn enabled_timers(&self, active: &[ActiveTimer]) -> Vec<u16> {
        let is_enabled = |index: &usize| match self.options.timers {
            TimerOrder::Async => true,
            TimerOrder::Ordered => {
                !active[..*index].iter().any(|earlier| always_fires_first(earlier, &active[*index]))
            }
        };
        let mut indices: Vec<_> =
            (0..active.len()).filter(is_enabled).map(|index| index as u16).collect();
        indices
            .order_by_key(|index| self.world.core().timer_key(active[usize::from(*index)].timer));
        indices
    }

    fn intern_message(&mut self, envelope: Envelope) -> MessageId {
        let key = self.world.core().message_key(&envelope);
        if let Some(&known) = self.message_ids.get(&key) {
            return known;
        }
        let id = MessageId(self.messages.len() as u32);
        let from = envelope.from;
        let to = envelope.to;
        let text = self.world.core().format_payload(Payload::Message(envelope.message));
        self.messages.push(MessageInfo { from, to, key, text });
        self.envelopes.push(envelope);
        self.message_ids.insert(key, id);
        id
    }

    /// Looks up cached transitions that are valid for the current lower bound on the time, or that
    /// do not depend on it.
    fn memoized(
        &self,
        transitions: &Table<InputKey, Range<u32>>,
        input: NodeInput,
    ) -> Option<Range<u32>> {
        let now = Some(self.time_bound);
        let unconditional = || transitions.get(&(input, self.tokens_id, None));
        transitions.get(&(input, self.tokens_id, now)).or_else(unconditional).cloned()
    }

    /// Returns the lower bound on the current time, if any of these transitions may depend on it.
    fn bound_dependency<'a>(
        &self,
        mut transitions: impl Iterator<Item = &'a NodeTransition>,
    ) -> TimeBoundDependency {
        let is_initial = self.time_bound == Time::ZERO;
        (is_initial || transitions.any(|transition| transition.earliest.is_some()))
            .then_some(self.time_bound)
    }

    /// Returns whether the input is a timer that is due after the run ends.
    fn is_due_after_end(&self, at: LocalStateId, input: NodeInput) -> bool {
        let NodeInput::Timer(index) = input else { return false };
        let timer = &self.states[at.0 as usize].timers[usize::from(index)];
        timer.not_before > self.world.core().setup.end
    }

    fn store_transitions(&mut self, runs: Vec<HandlerRun>) -> Range<u32> {
        let start = self.transitions.len() as u32;
        self.transitions.extend(runs.into_iter().map(|run| run.transition));
        if let Some(invariants) = self.world.invariants() {
            let known = self.records_views.len();
            self.records_views.extend(&invariants.records_views()[known..]);
        }
        start..self.transitions.len() as u32
    }

    /// Records the handler, its crash point and the steps that it passed.
    fn record_coverage(&mut self, at: LocalStateId, input: NodeInput, run: &HandlerRun) {
        let counters = self.world.core().observer.counters();
        let passed = counters.steps.iter().enumerate().filter(|(_, passed)| **passed > 0);
        self.coverage.steps.extend(passed.map(|(step, _)| step));
        self.coverage.reads_clocks |= run.transition.earliest.is_some();
        if input == NodeInput::Crash {
            return;
        }
        let sent: u64 = counters.messages.iter().map(|counts| counts.sent + counts.local).sum();
        let logged: u64 =
            counters.records.iter().map(|counts| counts.forced + counts.unforced).sum();
        let effects = (sent + logged) as u32 + run.transition.answers.len() as u32;
        let handler = self.handler(at, input);
        let coverage = self.coverage.handlers.entry(handler).or_default();
        if run.crashed {
            coverage.cuts.insert(effects);
        } else {
            coverage.effects_max = coverage.effects_max.max(effects);
        }
    }

    fn handler(&self, at: LocalStateId, input: NodeInput) -> HandlerKey {
        let catalog = &self.world.core().catalog;
        let state = &self.states[at.0 as usize];
        let role = catalog.roles[usize::from(catalog.role_of[usize::from(state.summary.node.0)])];
        let event = match input {
            NodeInput::Boot => "boot".to_owned(),
            NodeInput::Deliver(message) | NodeInput::Local(message) => {
                let label = self.envelopes[message.0 as usize].label;
                catalog.messages.name(label).to_owned()
            }
            NodeInput::Request(_) => "request".to_owned(),
            NodeInput::Timer(timer) => {
                let timer = Payload::Timer(state.timers[usize::from(timer)].timer);
                let label = catalog.timers.index(&self.world.core().payloads.digest(timer));
                catalog.timers.name(label).to_owned()
            }
            NodeInput::Durable => match state.runtime.parked.front() {
                Some(parked) if parked.step == UNNAMED_STEP => "after a sync".to_owned(),
                Some(parked) => format!("after {}", catalog.step(parked.step)),
                None => "durable".to_owned(),
            },
            NodeInput::Crash => "crash".to_owned(),
        };
        HandlerKey { role, event }
    }
}

/// Strips the time-dependent parts from a setup.
fn without_time(setup: &RunSetup) -> Arc<RunSetup> {
    let sets_clocks = |rule: &&FaultRule| matches!(rule.what, FaultAction::JumpClock { .. });
    let jumps = setup.written_rules().iter().filter(sets_clocks).cloned();
    let jumps = jumps.map(|rule| FaultRule { when: FaultCondition::At(Time::MAX), ..rule });
    let setup = RunSetup {
        rules: std::iter::once(explored_crash_rule()).chain(jumps).collect(),
        service: Vec::new(),
        heal_at: None,
        manners: ClientPolicy::default(),
        ..setup.without_decisions()
    };
    Arc::new(setup)
}

/// Creates a crash that happens after `effects_left` effects, if the handler has more.
fn pending_crash(effects_left: u32) -> PendingCrash {
    let rule = 0;
    let at_end = false;
    let surviving = SurvivingData::default();
    let injection_key = 0;
    let handler = None;
    let down = None;
    PendingCrash {
        rule,
        effects_left,
        at_end,
        surviving,
        injection_key,
        handler,
        downtime: down,
        mode: CrashMode::Keep,
    }
}

/// Returns the placeholder fault rule to which explored crashes are attributed.
fn explored_crash_rule() -> FaultRule {
    let action = FaultAction::Crash {
        node: FaultTarget::Actor,
        down: FaultDuration::Forever,
        cut: CrashPoint::Boundary,
        disk: CrashMode::Keep,
        keeps: SurvivingData::default(),
    };
    FaultRule { id: "explored".to_owned(), when: FaultCondition::At(Time::MAX), what: action }
}

impl NodeStepper {
    /// Returns the names of the nodes and of the message, record and timer types.
    pub(crate) fn catalog(&self) -> &Arc<Catalog> {
        &self.world.core().catalog
    }

    /// Returns a node's initial state: never booted, with an empty log.
    pub fn blank(&mut self, node: NodeId) -> LocalStateId {
        let core = self.world.core_mut();
        core.reset(Seed(0), Recording::HashOnly);
        self.options.operations.iter().for_each(|entry| core.clients.add_operation(*entry));
        for (op, request) in &self.custom_requests {
            core.clients.add_custom_request(*op, request.clone());
        }
        core.runtime(node).status = DOWN;
        *self.untimed_capture() = UntimedCapture::default();
        self.intern_state(node)
    }

    /// Sets the lower bound on the time of the next input. Zero means that no clock has been read.
    pub(crate) fn begin_at(&mut self, earliest: Time) {
        self.time_bound = earliest;
    }

    /// Registers the clients' custom requests, as returned by `planned::custom_requests`.
    pub fn learn(&mut self, requests: &[(OpId, CustomValue)]) {
        self.custom_requests = requests.to_vec();
    }

    /// Returns the ids of all uninterrupted transitions for an input. For [`NodeInput::Crash`]
    /// there is one per surviving log prefix.
    pub fn outcomes(&mut self, at: LocalStateId, input: NodeInput) -> Range<u32> {
        if let Some(known) = self.memoized(&self.states[at.0 as usize].uninterrupted, input) {
            return known;
        }
        if self.is_due_after_end(at, input) {
            return 0..0;
        }
        let transitions = self.run_all(at, input, HandlerCrashPoint::Nowhere);
        let when = self.bound_dependency(transitions.iter().map(|run| &run.transition));
        let range = self.store_transitions(transitions);
        self.states[at.0 as usize]
            .uninterrupted
            .insert((input, self.tokens_id, when), range.clone());
        range
    }

    /// Returns the ids of all distinct transitions in which a crash interrupts the handler between
    /// two effects.
    pub fn cuts(&mut self, at: LocalStateId, input: NodeInput) -> Range<u32> {
        if let Some(known) = self.memoized(&self.states[at.0 as usize].interrupted, input) {
            return known;
        }
        if self.is_due_after_end(at, input) {
            return 0..0;
        }
        let mut found: Vec<HandlerRun> = Vec::new();
        for effects in 0.. {
            let crashed_runs = self.run_all(at, input, HandlerCrashPoint::After(effects));
            if crashed_runs.is_empty() {
                break;
            }
            for run in crashed_runs {
                if !found.iter().any(|known| known.transition.is_equivalent(&run.transition)) {
                    found.push(run);
                }
            }
        }
        let when = self.bound_dependency(found.iter().map(|run| &run.transition));
        let range = self.store_transitions(found);
        self.states[at.0 as usize].interrupted.insert((input, self.tokens_id, when), range.clone());
        range
    }

    /// Looks up a transition.
    pub fn outcome(&self, outcome: TransitionId) -> &NodeTransition {
        &self.transitions[outcome.0 as usize]
    }

    /// Looks up a local state.
    pub fn situation(&self, at: LocalStateId) -> &LocalState {
        &self.states[at.0 as usize].summary
    }

    /// Looks up a message.
    pub(crate) fn message(&self, message: MessageId) -> &MessageInfo {
        &self.messages[message.0 as usize]
    }

    /// Formats a timer of a local state.
    pub(crate) fn timer_text(&self, at: LocalStateId, index: u16) -> String {
        let active = &self.states[at.0 as usize].timers[usize::from(index)];
        self.world.core().format_payload(Payload::Timer(active.timer))
    }

    /// Returns a transition's trace entries, as the timed driver would record them.
    pub(crate) fn entries(
        &mut self,
        at: LocalStateId,
        input: NodeInput,
        transition: TransitionId,
    ) -> Vec<TraceEntry> {
        let NodeTransition { cut: crash_point, branches, .. } = self.outcome(transition).clone();
        self.world.core_mut().observer.trace_mut().reset(Seed(0), Recording::Full);
        let mut script = Vec::new();
        // The number of alternatives at a branch is known only once the handler reaches it.
        loop {
            self.load(at, crash_point, script.clone());
            self.apply_input(at, input);
            let reached = self.untimed_capture().script.clone();
            if reached.len() == script.len() {
                break;
            }
            let chosen = branches[script.len()];
            script.push((chosen, reached[script.len()].1));
            self.world.core_mut().observer.trace_mut().reset(Seed(0), Recording::Full);
        }
        let trace = self.world.core_mut().observer.trace_mut();
        let mut entries = trace.take_entries();
        for entry in &mut entries {
            if let Some(crash) = trace.details().file_crash(entry.event) {
                entry.text = crash.describe();
            }
        }
        self.world.core_mut().observer.trace_mut().reset(Seed(0), Recording::HashOnly);
        entries
    }

    /// Chooses the invariants that transitions list their views for. It precedes all other calls.
    pub(crate) fn select_invariants(&mut self, names: &[&str]) {
        self.world.invariants().expect("the protocol has invariants").select(names);
    }

    /// Returns what invariants see of a local state.
    pub(crate) fn view(&self, at: LocalStateId) -> ViewId {
        self.states[at.0 as usize].view
    }

    /// Returns the first view that has the same node and the same records.
    pub(crate) fn records_view(&self, view: ViewId) -> ViewId {
        self.records_views.get(view.0 as usize).copied().unwrap_or(view)
    }

    /// Checks the selected invariants on one view of each node. Their first memories have the id 0.
    pub(crate) fn check_invariants(
        &mut self,
        memory: u32,
        views: &[ViewId],
        history: &[ClientOperation],
        scope: CheckScope,
    ) -> InvariantCheck {
        let _section = Section::of(self.catalog());
        self.world
            .invariants()
            .expect("the protocol has invariants")
            .check(memory, views, history, scope)
    }

    /// Merges crashed states that differ only in whether records without facts were reported. This
    /// changes their keys, so it precedes the first state.
    pub(crate) fn ignore_silent_records(&mut self) {
        assert!(self.states.is_empty(), "all keys are computed in one way");
        self.ignores_silent_records = true;
    }

    /// Sets the kinds of crashes that each node tries, instead of only a power failure. It precedes
    /// the first state.
    pub(crate) fn set_crash_modes(&mut self, by_node: Vec<Vec<CrashMode>>) {
        assert!(self.states.is_empty(), "all transitions are computed in one way");
        self.crash_modes = by_node;
    }

    /// Sets each client's session token for the next inputs. Equal tokens have equal ids.
    pub(crate) fn set_session_tokens(&mut self, id: u32, by_client: &[u64]) {
        if id != self.tokens_id {
            self.tokens_id = id;
            self.tokens = by_client.to_vec();
        }
    }

    /// Returns whether any state so far has a file.
    pub(crate) fn has_files(&self) -> bool {
        self.has_files
    }

    /// Returns whether a crash has had too many images to try all.
    pub(crate) fn has_omitted_images(&self) -> bool {
        self.has_omitted_images
    }

    /// Also tells states apart by their `Debug` text, which has the fields that `Serialize` skips.
    /// This changes their keys, so it precedes the first state.
    pub(crate) fn compare_skipped_fields(&mut self) {
        assert!(self.states.is_empty(), "all keys are computed in one way");
        self.world.compare_skipped_fields();
    }

    /// Returns the coverage so far.
    pub(crate) fn coverage(&self) -> &Coverage {
        &self.coverage
    }

    /// Estimates the memory used by states and transitions, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        (self.state_bytes + 2 * size_of_val(&self.transitions[..])) as u64
    }
}
