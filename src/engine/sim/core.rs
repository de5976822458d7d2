//! The simulation state outside the protocol's nodes, as a set of parts that own their data.
//!
//! ```text
//!   World<P> { states: Vec<P>, core: Core }     a handler borrows its node and the core separately
//!
//!   Core   scheduler   time, pending events       faults     rule state, the healing phase
//!          random      keyed draws                clients    sessions, history, retries
//!          network     links, partitions          observer   trace, counters, signals
//!          runtimes    per node: inbox, timers, deferred effects and storage
//! ```
//!
//! Each part has private fields, resets itself and asserts its own invariants. The methods of
//! `Core` coordinate several parts, and are grouped by subject: sending is in `network`, crashes
//! are in `faults`, and so on. This file has the ones that all subjects use.
//!
//! Separating the nodes from the core lets a handler's effects apply immediately, without an
//! intermediate list. In steady state no event allocates: buffers are cleared and reused.

use super::{
    clock::{Clock, ClockSkew},
    interruption::Interruption,
    limits::{MESSAGES_IN_FLIGHT_MAX, MemoryLimit},
    node::NodeRuntime,
    payloads::{PayloadStore, Payloads, SlotPolicy},
    random_source::RandomSource,
    scheduler::Scheduler,
    setup::{HandlerConcurrency, ServiceModel},
};
use crate::engine::api::declarations::Attachment;
use crate::{
    base::{debug_text::take_position_names, draws::name_hash},
    engine::{
        clients::state::ClientState,
        events::facts::Fact,
        faults::{
            script::{DelayKey, DelaySource},
            state::FaultState,
        },
        hosts::HostState,
        network::Network,
        observe::{
            changes::ChangeRecorder,
            observer::Observer,
            trace::{Recording, TraceEntry, details::EntryDetails},
            watch::Progress,
            work::{Work, WorkNote},
        },
        prelude::*,
        replay::inputs::InputLog,
        storage::node_storage::NodeStorage,
        untimed::capture::EffectCapture,
    },
};
use std::{
    ops::{Deref, DerefMut},
    sync::Arc,
};

/// All simulation state except the protocol's node states.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags for the hot path")]
pub(crate) struct Core<S: ?Sized = dyn Payloads> {
    pub(crate) setup: Arc<RunSetup>,
    /// `setup` before a seed has varied a copy of it, or has drawn the rules of chaos into one.
    pub(crate) original_setup: Arc<RunSetup>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) scheduler: Scheduler,
    pub(crate) random: RandomSource,
    pub(crate) runtimes: Vec<NodeRuntime>,
    pub(crate) network: Network,
    pub(crate) faults: FaultState,
    pub(crate) clients: ClientState,
    pub(crate) observer: Observer,
    pub(crate) interruption: Interruption,
    /// `None` unless the protocol's nodes have kernels.
    pub(crate) hosts: Option<Box<HostState>>,
    /// The captured sends, timers and disk jobs, during model checking or a cross-check against it.
    pub(crate) capture: Option<Box<EffectCapture>>,
    /// The event being handled, which is the cause of any event scheduled or traced now.
    pub(crate) cause: EventId,
    /// The reading of an exact wall clock at the start of the run; see `clock.rs`.
    pub(crate) clock_origin: Time,
    /// The end of the run, which a protocol may bring forward.
    pub(crate) end: Time,
    /// See [`Ctx::run_state`](crate::engine::api::context::Ctx::run_state).
    pub(crate) run_state: Attachment,
    /// Whether sends may take the fast path: no script, recording, capture or invariant inspects them.
    is_unobserved: bool,
    /// Whether invariants or `changes` observe the nodes' states; see `observe/watch.rs`.
    pub(crate) is_watched: bool,
    /// Whether a message or response has left since those were last told. Valid only if watched.
    pub(crate) has_sent: bool,
    pub(crate) changes: Option<Box<ChangeRecorder>>,
    /// Present only in a world whose turns are replayed.
    pub(crate) inputs: Option<Box<InputLog>>,
    /// Whether any node runs handlers concurrently, or has ever taken a disk handle.
    pub(crate) has_sessions: bool,
    /// Whether each handler is named to a watchdog; see `progress.rs`.
    pub(crate) announces_handlers: bool,
    /// Whether either of those two needs work before a handler.
    pub(crate) has_prologue: bool,
    /// See [`Protocol::TIMERS_SCANNED_MAX`].
    pub(crate) timers_scanned_max: usize,
    /// The protocol's messages, records and timers. `World` knows their types; the methods of
    /// `Core` see `dyn Payloads`, and so are compiled once for all protocols.
    pub(crate) payloads: S,
}

impl<P: Protocol> Deref for Core<PayloadStore<P>> {
    type Target = Core;

    #[inline]
    fn deref(&self) -> &Core {
        self
    }
}

impl<P: Protocol> DerefMut for Core<PayloadStore<P>> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Core {
        self
    }
}

impl<P: Protocol> Core<PayloadStore<P>> {
    pub(crate) fn new(setup: Arc<RunSetup>, catalog: Arc<Catalog>, slots: SlotPolicy) -> Self {
        let nodes = catalog.nodes.len();
        let clients = setup.workload.clients();
        let has_sessions = setup.service.iter().any(|it| it.others == HandlerConcurrency::Run);
        let announces_handlers = catalog.is_users && super::progress::is_detailed();
        Self {
            scheduler: Scheduler::new(setup.ties),
            end: setup.end,
            run_state: Attachment::default(),
            random: RandomSource::new(&catalog, clients),
            runtimes: std::iter::repeat_with(NodeRuntime::new).take(nodes).collect(),
            network: Network::new(nodes as u16, &setup),
            faults: FaultState::new(&setup.rules),
            clients: ClientState::new(clients),
            observer: Observer::new(&catalog),
            interruption: Interruption::default(),
            hosts: None,
            capture: None,
            cause: EventId(0),
            clock_origin: Time::ZERO,
            is_unobserved: false,
            is_watched: false,
            has_sent: false,
            changes: None,
            inputs: None,
            has_sessions,
            announces_handlers,
            has_prologue: has_sessions || announces_handlers,
            timers_scanned_max: P::TIMERS_SCANNED_MAX,
            original_setup: Arc::clone(&setup),
            setup,
            catalog,
            payloads: PayloadStore::new(slots),
        }
    }

    /// Pops the next event and advances time to it. Returns its slot, or `None` if no event is due by
    /// `end`.
    #[inline(always)]
    pub(crate) fn pop_event(&mut self, end: Time) -> Option<u32> {
        let prefetch = |queued: &QueuedEvent| {
            if let Event::Deliver(envelope) = &queued.event {
                std::hint::black_box(self.runtimes[usize::from(envelope.to.0)].status);
                self.payloads.messages.prefetch(envelope.message.0);
            }
        };
        self.scheduler.pop(end, prefetch)
    }
}

impl Core {
    /// Returns whether disk and timer delays are scripted or recorded.
    #[inline]
    pub(crate) fn delays_are_observed(&self) -> bool {
        self.setup.script.has_delays() || self.observer.is_recording()
    }

    /// Returns whether sends may take the fast path.
    #[inline]
    pub(crate) fn is_unobserved(&self) -> bool {
        self.is_unobserved
    }

    /// Captures all later effects.
    pub(crate) fn start_capture(&mut self, capture: EffectCapture) {
        (self.capture, self.is_unobserved) = (Some(Box::new(capture)), false);
    }

    /// Resets the state for a new seed, keeping allocations.
    pub(crate) fn reset(&mut self, seed: Seed, recording: Recording) {
        self.vary_setup(seed);
        self.scheduler.reset();
        self.random.reset(seed);
        self.borrow_latencies();
        self.network.reset(&self.setup, &self.random);
        self.faults.reset();
        self.draw_chaos_rules();
        self.clients.reset();
        self.observer.reset(seed, recording);
        self.interruption.reset();
        self.cause = EventId(0);
        self.is_unobserved = !self.observer.is_recording()
            && !self.setup.script.has_messages()
            && self.capture.is_none()
            && !self.is_watched;
        self.has_sent = false;
        for node in (0..self.runtimes.len() as u16).map(NodeId) {
            let clock = self.initial_clock(node.into(), self.setup.clocks);
            self.runtime(node).reset(clock);
        }
        if recording == Recording::Full {
            self.log_clocks();
        }
        self.watch(Progress::Reset);
    }

    /// Returns an endpoint's initial clock, taken from the replay script or chosen at random.
    pub(crate) fn initial_clock(&self, endpoint: Endpoint, skew: ClockSkew) -> Clock {
        match self.setup.script.clock(endpoint) {
            Some((offset, drift)) => Clock::fixed(offset, drift),
            None => Clock::draw(skew, self.random.draws(), self.random.name_hash(endpoint)),
        }
    }

    /// Checks the invariants of all parts. They hold between any two events of a timed run.
    pub(crate) fn assert_invariants(&self) {
        self.scheduler.assert_invariants();
        self.runtimes.iter().for_each(NodeRuntime::assert_invariants);
        self.network.assert_invariants();
        self.faults.assert_invariants();
        self.clients.assert_invariants();
        self.observer.assert_invariants();
        self.interruption.assert_invariants();
    }

    #[inline]
    pub(crate) fn now(&self) -> Time {
        self.scheduler.now()
    }

    #[inline]
    pub(crate) fn storage(&mut self, node: NodeId) -> &mut NodeStorage {
        &mut self.runtime(node).storage
    }

    #[inline]
    pub(crate) fn runtime(&mut self, node: NodeId) -> &mut NodeRuntime {
        &mut self.runtimes[usize::from(node.0)]
    }

    /// Schedules an event caused by the current one.
    #[inline]
    pub(crate) fn schedule_event(&mut self, at: Time, class: EventClass, event: Event) -> u32 {
        self.schedule_with_cause(at, class, event, self.cause)
    }

    #[inline(never)]
    pub(crate) fn schedule_with_cause(
        &mut self,
        at: Time,
        class: EventClass,
        event: Event,
        cause: EventId,
    ) -> u32 {
        self.enqueue(at, class, QueuedEvent { cause, event })
    }

    /// Schedules an event. Inlined for the hot paths of messages and timers.
    #[inline(always)]
    pub(crate) fn enqueue(&mut self, at: Time, class: EventClass, queued: QueuedEvent) -> u32 {
        self.scheduler.schedule(at, class, queued, self.random.draws())
    }

    /// Ends the run after the current event if too many messages have been in flight at once.
    #[cold]
    pub(crate) fn limit_messages_in_flight(&mut self) {
        let [messages, ..] = self.payloads.slot_counts();
        if messages > MESSAGES_IN_FLIGHT_MAX {
            self.observer.trace_mut().stop_at(MemoryLimit::MessagesInFlight);
        }
    }

    /// Returns the scripted delay, or else the random value `drawn`, and logs the decision in a
    /// recorded run.
    #[cold]
    pub(crate) fn resolve_delay(
        &mut self,
        node: NodeId,
        source: DelaySource,
        drawn: Duration,
    ) -> Duration {
        self.resolve_delay_within(node, source, drawn, Duration::ZERO..=Duration::MAX)
    }

    /// Like `resolve_delay`, for a delay that was drawn from `range`.
    #[cold]
    pub(crate) fn resolve_delay_within(
        &mut self,
        node: NodeId,
        source: DelaySource,
        drawn: Duration,
        range: std::ops::RangeInclusive<Duration>,
    ) -> Duration {
        let source_code = match source {
            DelaySource::Force(label) => u64::from(label) << 1,
            DelaySource::Timer(label) => u64::from(label) << 1 | 1,
            DelaySource::Sync(step) => u64::from(step) << 1 | 1 << 32,
        };
        let node_hash = self.random.name_hash(node);
        let key = self.random.key(Purpose::Node, [node_hash, name_hash("awaited"), source_code, 1]);
        let delay_key = DelayKey { node, awaited: source, nth: self.random.next_attempt(key) + 1 };
        let mut delay = self.setup.script.delay(delay_key).unwrap_or(drawn);
        if self.setup.script.mode.keeps_bounds {
            delay = delay.clamp(*range.start(), *range.end());
        }
        if self.observer.is_recording() {
            self.observer.log_decision(RandomDecision::Span(delay_key, delay));
        }
        delay
    }

    /// Traces an event. Calls `text` only in a recorded run.
    #[inline(always)]
    pub(crate) fn trace_event(
        &mut self,
        kind: TraceKind,
        endpoints: (Endpoint, Endpoint),
        label: u16,
        content: u64,
        text: impl FnOnce() -> String,
    ) -> EventId {
        let now = self.now();
        let event = self.observer.trace_mut().hash_event(
            now,
            kind,
            endpoints.0,
            endpoints.1,
            label,
            content,
        );
        if self.observer.is_recording() {
            let text = if self.observer.trace().keeps_text(kind) { text() } else { String::new() };
            self.record_entry(kind, endpoints, label, content, text);
        }
        event
    }

    /// Traces an event whose text is the formatted payload.
    #[inline(always)]
    pub(crate) fn trace_payload(
        &mut self,
        kind: TraceKind,
        endpoints: (Endpoint, Endpoint),
        label: u16,
        content: u64,
        payload: Payload,
    ) -> EventId {
        let now = self.now();
        let event = self.observer.trace_mut().hash_event(
            now,
            kind,
            endpoints.0,
            endpoints.1,
            label,
            content,
        );
        if self.observer.is_recording() {
            self.record_payload(kind, endpoints, label, content, payload);
        }
        event
    }

    #[cold]
    #[inline(never)]
    fn record_payload(
        &mut self,
        kind: TraceKind,
        endpoints: (Endpoint, Endpoint),
        label: u16,
        content: u64,
        payload: Payload,
    ) {
        let keeps_text = self.observer.trace().keeps_text(kind);
        let text = if keeps_text { self.format_payload(payload) } else { String::new() };
        self.record_entry(kind, endpoints, label, content, text);
        if keeps_text {
            self.record_fields(payload);
        }
    }

    /// Adds the fields of the latest entry's payload, which must be the value formatted last.
    #[cold]
    pub(crate) fn record_fields(&mut self, payload: Payload) {
        let positions = take_position_names();
        let shared = self.observer.trace().details_of_send();
        let own = || EntryDetails::Payload(self.payloads.fields(payload, &positions));
        let details = shared.unwrap_or_else(own);
        self.observer.trace_mut().add_details(details);

        if let Some(caption) = self.catalog.caption
            && let Some(text) = caption(self.payloads.as_any(payload), &self.catalog.saga_steps)
        {
            let trace = self.observer.trace_mut();
            let event = trace.latest();
            trace.details_mut().captions.push((event, text));
        }
    }

    /// Adds the details of the event that was just traced. Calls `details` only in a recorded run.
    #[inline(always)]
    pub(crate) fn trace_details(&mut self, details: impl FnOnce() -> EntryDetails) {
        if self.observer.is_recording() {
            self.observer.trace_mut().add_details(details());
        }
    }

    /// Records the entry of the latest event.
    #[cold]
    fn record_entry(
        &mut self,
        kind: TraceKind,
        endpoints: (Endpoint, Endpoint),
        label: u16,
        content: u64,
        text: String,
    ) {
        let at = self.now();
        let cause = self.cause;
        let (who, peer) = endpoints;
        let trace = self.observer.trace_mut();
        let event = trace.latest();
        trace.record(
            TraceEntry { event, cause, at, kind, who, peer, label, word: 0, text },
            content,
        );
    }

    /// Formats a message, record or timer for people.
    #[cold]
    pub(crate) fn format_payload(&self, payload: Payload) -> String {
        self.format_value(self.payloads.as_debug(payload))
    }

    /// Frees the records that the log of a node has dropped.
    pub(crate) fn discard_records(&mut self, node: NodeId) {
        for record in self.runtimes[usize::from(node.0)].storage.log_mut().dropped() {
            self.payloads.discard(Payload::Record(record));
        }
    }

    /// Traces an event that is local to one node.
    #[inline]
    pub(crate) fn trace_local(&mut self, node: NodeId, kind: TraceKind, content: u64) -> EventId {
        let endpoint = Endpoint::from(node);
        self.trace_event(kind, (endpoint, endpoint), 0, content, String::new)
    }

    #[inline]
    pub(crate) fn signal(&mut self, event: EventId, kind: SignalKind) {
        self.observer.signal(self.scheduler.now(), event, kind);
    }

    /// Reports an event that does not come from a log record to the checkers.
    pub(crate) fn emit_fact(&mut self, node: NodeId, fact: Fact) {
        self.observer.emit_fact(self.scheduler.now(), self.cause, node, fact);
    }

    /// Reports facts to the checkers, unless facts with this key were reported before.
    pub(crate) fn emit_facts(&mut self, node: NodeId, key: Option<u64>, facts: &[Fact]) {
        if !facts.is_empty() && key.is_none_or(|key| self.observer.claim_emission(key)) {
            self.observer.emit_facts(self.scheduler.now(), self.cause, node, facts);
        }
    }

    #[cold]
    pub(crate) fn note(&mut self, node: NodeId, work: Work) {
        let note = WorkNote { at: self.scheduler.now(), event: self.cause, node, work };
        self.observer.record.work.push(note);
    }

    /// Withdraws the note of a replay if the node crashes before it has read its files. A handler runs
    /// ahead of its reads, so it has taken the note already.
    pub(crate) fn withdraw_unfinished_replay(&mut self, node: NodeId) {
        let runtime = &mut self.runtimes[usize::from(node.0)];
        let notes = &mut self.observer.record.work;
        let is_reading = runtime.parked.iter().any(|it| matches!(it.waits_for, AsyncJob::Read(_)))
            || runtime.deferred.iter().any(|effect| matches!(effect, Effect::ReadFile(..)));
        let is_replay =
            |note: &WorkNote| note.node == node && matches!(note.work, Work::Replayed(_));
        if is_reading
            && let Some(index) = notes.iter().rposition(is_replay)
            && runtime.notes_at_last_crash <= index
        {
            notes.remove(index);
        }
        runtime.notes_at_last_crash = notes.len();
    }

    /// Reports to the checkers the node's log records that have taken effect since the last call.
    pub(crate) fn emit_log_facts(&mut self, node: NodeId) {
        let log = self.runtimes[usize::from(node.0)].storage.log_mut();
        self.observer.emit_log_facts(self.scheduler.now(), node, log, &self.payloads);
    }

    /// Returns a node's service-time model, if it has one.
    pub(super) fn service_model(&self, node: NodeId) -> Option<&ServiceModel> {
        self.setup.service.iter().find(|service| service.node == node)
    }

    #[inline]
    pub(crate) fn role(&self, node: NodeId) -> u8 {
        self.catalog.role_of[usize::from(node.0)]
    }
}
