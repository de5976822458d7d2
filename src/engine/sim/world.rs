//! The world: nodes, network, disks and clients, run in virtual time.
//!
//! ```text
//!   reset(seed) ──▶ boot all ──▶ next event ──▶ handler ──▶ effects ──▶ … ──▶ end
//!                                  │ faults │ repair │ final fault-free period │
//! ```
//!
//! The timed driver pops events in order and dispatches them to nodes. While a node is busy
//! (forcing, paused or serving), messages, timers and requests wait in its FIFO inbox. Every boot
//! creates an empty state, replays the log and runs the boot handler; the first boot has an empty
//! log.
//!
//! A world is plain data that can be cloned and hashed, so the explorer can run the same protocol
//! code in every order. Only code that needs the protocol's types is generic.
//!
//! Limits: a run stops at its end time, when no event is pending, or at a limit in
//! `limits.rs`, which is reported.

use super::{
    cancel,
    event::Envelope,
    limits::{EVENTS_MAX, EVENTS_PER_INSTANT_MAX, MemoryLimit, RECORDED_EVENTS_MAX},
    node::{FORCING, PAUSED, SERVING},
    payloads::{PayloadStore, Payloads as _, SlotPolicy},
    progress::{Place, Section},
    runner::{DOWN_REASON, RunSummary, StopReason},
    wreckage::{PanicGuard, Wreckage},
};
use crate::base::run_limit::RunLimit;
use crate::engine::api::declarations::Attachment;
use crate::engine::{
    api::{context::Ctx, files::SyncFailureAction},
    events::signal::Signal,
    faults::{injection::MessageFaults, pending::PendingSyncFailure},
    hosts::HostEvent,
    invariants::monitor::Monitor,
    observe::{
        counters::Counters,
        trace::{Recording, Trace},
        watch::{HandlerEnd, Progress},
    },
    prelude::*,
    replay::inputs::Input,
};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

/// A consumer of a run's checker events, such as a set of checkers.
pub trait SignalSink {
    /// Consumes the next checker event.
    fn on_signal(&mut self, signal: &Signal);

    /// Consumes the checker events that one simulation event produced.
    fn on_signals(&mut self, signals: &[Signal]) {
        signals.iter().for_each(|signal| self.on_signal(signal));
    }
}

/// Discards all checker events.
impl SignalSink for () {
    fn on_signal(&mut self, _: &Signal) {}
}

/// A simulated distributed system: its nodes, network, disks and clients.
#[derive(Clone, Debug)]
pub struct World<P: Protocol> {
    pub(crate) config: Arc<P::Config>,
    pub(crate) states: Vec<P>,
    pub(crate) core: Core<PayloadStore<P>>,
    pub(crate) wreckage: Option<Box<Wreckage>>,
    /// The event limit of a run that is not fully recorded.
    pub(crate) events_max: u64,
}

impl<P: Protocol> World<P> {
    /// Creates a world. Call [`World::reset`] before running it.
    pub fn new(config: Arc<P::Config>, setup: Arc<RunSetup>, catalog: Arc<Catalog>) -> Self {
        Self::with_slots(config, setup, catalog, SlotPolicy::Reused)
    }

    pub(crate) fn with_slots(
        config: Arc<P::Config>,
        setup: Arc<RunSetup>,
        catalog: Arc<Catalog>,
        policy: SlotPolicy,
    ) -> Self {
        let _section = Section::of(&catalog);
        let mut states = Vec::new();
        for node in 0..catalog.nodes.len() as u16 {
            states.push(P::new(&config, NodeId(node)));
        }
        let mut core = Core::new(setup, catalog, policy);
        if let Some(monitor) = Monitor::new(&config, P::invariants()) {
            core.payloads.monitor = Some(Box::new(monitor));
            core.start_watching();
        }
        Self { config, states, core, wreckage: None, events_max: EVENTS_MAX }
    }

    /// Restarts at time zero with this seed, keeping allocations.
    pub fn reset(&mut self, seed: Seed, recording: Recording) {
        let _section = Section::of(&self.core.catalog);
        self.clear_wreckage();
        self.core.payloads.truncate([0; 3]);
        self.core.reset(seed, recording);
        self.core.end = self.core.setup.end;
        self.core.run_state = Attachment::default();
        self.states.iter_mut().for_each(Protocol::on_reset);
        let nodes = self.states.len() as u16;
        self.core.reset_hosts();
        self.core.schedule_rules();
        self.core.schedule_clients();
        if let Some(at) = self.core.setup.heal_at {
            self.core.schedule_event(at, EventClass::Fault, Event::Heal);
        }
        for node in 0..nodes {
            self.boot(NodeId(node));
        }
        self.core.watch(Progress::Started);
    }

    /// Runs to the end, passing every checker event to `sink`.
    pub fn run(&mut self, sink: &mut dyn SignalSink) -> RunSummary {
        self.run_until(Time::MAX, sink)
    }

    /// Handles all events up to `until`. Can be called again to continue.
    pub fn run_until(&mut self, until: Time, sink: &mut dyn SignalSink) -> RunSummary {
        let mut instant = self.core.now();
        let mut events_at_instant = 0;
        let is_recording_all = self.trace().is_recording_all();
        let limit = if is_recording_all { RECORDED_EVENTS_MAX } else { u64::MAX };
        let events_max = self.events_max.min(limit).min(RunLimit::current().events);
        let section = Section::of(&self.core.catalog);
        let unwatched = AtomicU64::new(0);
        let poll_at = section.poll_at().unwrap_or(&unwatched);
        poll_at.store(cancel::next_poll(self.counters().events), Relaxed);
        let mut outcome = loop {
            if !self.core.observer.signals().is_empty() {
                self.core.observer.flush_signals(sink);
            }
            let events = self.core.observer.counters().events;
            if events >= events_max
                || events_at_instant == EVENTS_PER_INSTANT_MAX
                || self.trace().exceeded_limit().is_some()
            {
                break StopReason::LimitReached;
            }
            if events >= poll_at.load(Relaxed) {
                poll_at.store(cancel::next_poll(events + 1), Relaxed);
                self.poll(&section, events);
            }
            let horizon = self.core.end.min(until);
            let next = self.core.pop_event(horizon);
            let Some(slot) = next else { break StopReason::Finished };
            self.core.observer.counters_mut().events += 1;
            events_at_instant = if self.core.now() == instant { events_at_instant + 1 } else { 0 };
            instant = self.core.now();
            self.dispatch(slot);
        };
        if is_recording_all
            && outcome == StopReason::LimitReached
            && self.counters().events >= events_max
        {
            self.core.observer.trace_mut().stop_at(MemoryLimit::RecordedEvents);
        }
        let end = self.core.end;
        if until >= end
            && outcome == StopReason::Finished
            && let Some(reason) = self.states.iter_mut().find_map(P::end_traced_process)
        {
            self.core.observer.trace_mut().stop_at(MemoryLimit::Unmodelled(reason.as_str().into()));
            outcome = StopReason::LimitReached;
        }
        if until >= end {
            self.core.signal_active_outage();
            self.core.watch(Progress::Ended);
            if P::HAS_FINAL_FACTS {
                self.report_final_facts();
            }
            self.core.observer.flush_signals(sink);
        }
        if cfg!(debug_assertions) && until >= end {
            self.core.assert_invariants();
        }
        let quiet_at = self.core.now();
        let progress_at = self.core.observer.progress_at();
        RunSummary { outcome, quiet_at, progress_at, end, healed: self.core.faults.is_healed() }
    }

    /// Polls at fixed counts of events, and whenever a watchdog asks. Only the former affect the run.
    #[cold]
    fn poll(&mut self, section: &Section, events: u64) {
        section.step();
        cancel::unwind_if_cancelled();
        if cancel::is_poll_due(events) {
            self.core.limit_messages_in_flight();
        }
    }

    /// Describes each node that is down or has unfinished work.
    pub fn waiting(&self) -> Vec<(NodeId, String)> {
        let _section = Section::of(&self.core.catalog);
        self.core.announce(Place::End, None);
        let mut waiting = Vec::new();
        for (node, (state, runtime)) in self.states.iter().zip(&self.core.runtimes).enumerate() {
            let node = NodeId(node as u16);
            let description =
                if runtime.is_down() { Some(DOWN_REASON.to_owned()) } else { state.waiting() };
            if let Some(description) = description.filter(|_| !self.core.is_retired(node)) {
                waiting.push((node, description));
            }
        }
        waiting
    }

    /// Returns the run's counters.
    pub fn counters(&self) -> &Counters {
        self.core.observer.counters()
    }

    /// Returns the run's trace.
    pub fn trace(&self) -> &Trace {
        self.core.observer.trace()
    }

    /// Counts the messages in flight for a sender role and a message type: on the wire, held by a
    /// partition, or in an inbox.
    pub fn in_flight(&self, role: usize, label: usize) -> u64 {
        self.core.in_flight(role, label)
    }

    /// Returns a node's protocol state.
    pub fn state(&self, node: NodeId) -> &P {
        &self.states[usize::from(node.0)]
    }

    /// Handles the event that was just popped from a slot. It is read in place, because a copy of the
    /// whole event would wait for the stores that have just written its fields.
    #[inline(always)]
    pub(crate) fn dispatch(&mut self, slot: u32) {
        let queued = self.core.scheduler.popped(slot);
        match *queued {
            // The fast path, which most events take.
            QueuedEvent { cause, event: Event::Deliver(envelope) }
                if self.core.can_deliver_immediately(envelope) =>
            {
                self.core.cause = cause;
                self.deliver(envelope);
            }
            _ => self.dispatch_other(*queued),
        }
    }

    #[inline(never)]
    fn dispatch_other(&mut self, queued: QueuedEvent) {
        self.core.cause = queued.cause;
        match queued.event {
            Event::Deliver(envelope) => {
                if self.core.admit_message(envelope, &queued) {
                    self.handle(envelope.to, queued);
                }
            }
            Event::Request { op, node } => {
                if self.core.admit_request(&queued, op, node) {
                    self.handle_request(node, op);
                }
            }
            Event::Timer { node, timer } => {
                if let Some(content) = self.core.begin_timer_immediately(node, timer) {
                    self.run_timer_handler(node, timer, content);
                } else if self.core.admit_timer(&queued, node, timer) {
                    self.fire_timer(node, timer);
                }
            }
            Event::DiskDone { node, incarnation, job } => {
                if self.is_current_incarnation(node, incarnation) {
                    self.complete_disk_job(node, job);
                }
            }
            Event::ServiceDone { node, incarnation } => {
                if self.is_current_incarnation(node, incarnation) {
                    self.core.runtime(node).status &= !SERVING;
                    self.core.end_slowed_handler(node);
                    if !self.core.is_paused(node) {
                        self.end_service(node);
                    }
                }
            }
            Event::HandlerDone { node, incarnation, handler_id } => {
                if self.is_current_incarnation(node, incarnation) {
                    self.end_concurrent_handler(node, handler_id);
                }
            }
            Event::Boot { .. }
            | Event::Resume { .. }
            | Event::EndSlowdown { .. }
            | Event::EndPartition(_)
            | Event::EndSlowLink(_) => self.end_fault(&queued.event),
            Event::Inject(rule) => {
                _ = self.core.inject(rule, None, &mut MessageFaults::default());
            }
            Event::Invoke(client) => self.core.invoke(client),
            Event::FollowUp(client, nth) => self.core.follow_up(client, nth),
            Event::Response { op, node, answer } => {
                let endpoints = (node.into(), self.core.client_endpoint_of(op));
                if !self.core.block_client_traffic(endpoints, &queued) {
                    self.core.deliver_answer(op, node, answer);
                }
            }
            Event::ResponseWithHint { op, node, hint } => {
                let endpoints = (node.into(), self.core.client_endpoint_of(op));
                if !self.core.block_client_traffic(endpoints, &queued) {
                    self.core.deliver_hint(op, node, hint);
                }
            }
            Event::Retry { op, requests } => self.core.retry(op, requests),
            Event::ClientTimeout(op) => self.core.time_out_operation(op),
            Event::Heal => self.heal(),
            Event::Host(event) => self.dispatch_to_hosts(event),
            Event::Retransmit(envelope, ends) => self.retransmit(envelope, ends),
            Event::RetransmitForClient { op, node, answer, attempt, incarnation } => {
                self.core.retransmit_for_client((op, attempt), (node, incarnation), answer);
            }
            Event::Vacant => unreachable!("a vacant slot is never pending"),
        }
    }

    /// Ends a fault, unless it persists through the final fault-free period.
    #[cold]
    fn end_fault(&mut self, event: &Event) {
        match *event {
            Event::Boot { node, incarnation } => {
                let is_down = self.core.runtime(node).is_down();
                if self.is_current_incarnation(node, incarnation)
                    && is_down
                    && !self.core.is_left_unhealed(node)
                {
                    self.boot(node);
                }
            }
            Event::Resume { node, generation } => {
                let current = self.core.runtime(node).pause_generation == generation;
                if current && self.core.is_paused(node) && !self.core.is_left_unhealed(node) {
                    self.core.signal_outage();
                    self.resume(node);
                }
            }
            Event::EndSlowdown { node, generation } => {
                if self.core.runtime(node).slowdown_generation == generation
                    && !self.core.is_left_unhealed(node)
                {
                    self.core.runtime(node).slowdown = None;
                    self.core.signal_outage();
                }
            }
            Event::EndPartition(id) | Event::EndSlowLink(id) => {
                if !self.core.faults.is_healed() {
                    self.core.end_link_fault(id); // After healing, remaining link faults are permanent.
                    self.core.signal_outage();
                }
            }
            _ => unreachable!("not the end of a fault"),
        }
        self.core.check_faults_ended();
    }

    fn is_current_incarnation(&mut self, node: NodeId, incarnation: u16) -> bool {
        self.core.runtime(node).incarnation == incarnation
    }

    /// Handles the completion of a disk job. The disk keeps working during a pause, but deferred
    /// effects wait for the resume.
    pub(crate) fn complete_disk_job(&mut self, node: NodeId, job: AsyncJob) {
        let cause = self.core.cause;
        let now = self.core.now();
        let runtime = self.core.runtime(node);
        if let Some((until, rule)) = runtime.storage.stalled_until(now) {
            let incarnation = runtime.incarnation;
            self.core.schedule_event(
                until,
                EventClass::Disk,
                Event::DiskDone { node, incarnation, job },
            );
            return self.core.count_fault_effect(rule);
        }
        if let Some(injection) = runtime.storage.take_crash_in_sync(job)
            && self.core.crash_in_sync(node, injection)
        {
            return;
        }
        if self.core.hosts.is_some() {
            return self.core.complete_host_sync(node, job);
        }
        let runtime = self.core.runtime(node);
        let is_sync = matches!(job, AsyncJob::File(..) | AsyncJob::Directory(_));
        if is_sync && runtime.status & PAUSED != 0 && runtime.storage.may_fail_sync() {
            // The node sees the failure on resume.
            return runtime.finished_while_paused.push_back((job, cause));
        }
        match runtime.storage.calls.is_sync_failing.take_if(|_| is_sync) {
            Some(true) => {
                self.core.fail_called_sync(node, job);
                return self.drain_inbox(node);
            }
            Some(false) => {}
            None => match runtime.storage.take_sync_failure(job) {
                Some(failure) if is_sync => return self.handle_failed_sync(node, job, failure),
                Some(failure) => return self.core.fail_force(node, job, failure),
                None => {}
            },
        }
        if runtime.status & PAUSED != 0 {
            runtime.finished_while_paused.push_back((job, cause));
            if let Some(rule) = runtime.paused_by {
                self.core.count_fault_effect(rule);
            }
            return self.core.apply_disk_job(node, job);
        }
        self.core.complete_disk_job(node, job);
        self.drain_inbox(node);
    }

    /// Lets the protocol react to a failed file or directory sync.
    fn handle_failed_sync(&mut self, node: NodeId, job: AsyncJob, failure: PendingSyncFailure) {
        self.core.fail_sync(node, job);
        let step =
            self.core.runtime(node).parked.iter().find(|parked| match (parked.waits_for, job) {
                (AsyncJob::File(awaited, _), AsyncJob::File(failed, _)) => awaited == failed,
                (AsyncJob::Directory(_), AsyncJob::Directory(_)) => true,
                _ => false,
            });
        let step = step.map_or(0, |parked| parked.step);
        self.core.announce(Place::Handler("on_failed_sync"), Some(node));
        let mut ctx = Ctx::bypassing_deferred(node, self.config.as_ref(), &mut self.core);
        let state = &mut self.states[usize::from(node.0)];
        let action = state.on_failed_sync(&mut ctx);
        assert!(!ctx.has_disk_session(), "`on_failed_sync` cannot use a disk handle");
        if self.core.is_watched {
            self.core.watch_handler(node, state, HandlerEnd::default());
        }
        match action {
            SyncFailureAction::Stop => return self.core.fail_force(node, job, failure),
            SyncFailureAction::Retry => self.core.start_sync(node, job, step),
            SyncFailureAction::Ignore => {
                self.core.storage(node).ignore_failed_sync(job);
                self.core.resume_parked(node, job);
            }
        }
        self.core.count_fault_effect(failure.rule);
        self.drain_inbox(node);
    }

    /// Runs a handler, with the fault triggers around it.
    #[inline(never)]
    pub(crate) fn handle(&mut self, node: NodeId, queued: QueuedEvent) {
        self.core.cause = queued.cause;
        match queued.event {
            Event::Deliver(envelope) => self.deliver_watched(envelope),
            Event::Timer { timer, .. } => self.fire_timer(node, timer),
            Event::Request { op, .. } => self.handle_request(node, op),
            Event::Boot { .. } => self.run_boot_handler(node),
            _ => unreachable!("only deliveries, timers, requests and boots wait for a node"),
        }
    }

    fn handle_request(&mut self, node: NodeId, op: OpId) {
        let Some(after_triggers) = self.core.begin_request(node, op) else { return };
        let operation = self.core.clients.entry(op).operation;
        self.run_handler(node, Input::Request(op), [u64::from(op.0), 1], |state, ctx| {
            state.on_request(op, operation, ctx);
        });
        self.core.end_event(after_triggers);
    }

    /// Delivers a message, with the fault triggers around it.
    fn deliver_watched(&mut self, envelope: Envelope) {
        let Some(after_triggers) = self.core.begin_delivery(envelope) else { return };
        self.deliver(envelope);
        self.core.end_event(after_triggers);
    }

    #[inline(always)]
    fn deliver(&mut self, envelope: Envelope) {
        let Envelope { from, to, label, digest, message, .. } = envelope;
        let endpoints = (to.into(), from.into());
        let payload = Payload::Message(message);
        let input = Input::Message { from, message, sent: self.core.cause };
        self.core.cause =
            self.core.trace_payload(TraceKind::Deliver, endpoints, label, digest, payload);
        let role = self.core.role(from);
        self.core.observer.counters_mut().message(role, label).delivered += 1;
        self.run_handler(to, input, [digest, 2], |state, ctx| {
            state.on_message(from, ctx.payloads().messages.take(message.0), ctx);
        });
    }

    fn fire_timer(&mut self, node: NodeId, timer: TimerSlot) {
        let Some((after_triggers, content)) = self.core.begin_timer(node, timer) else { return };
        self.run_timer_handler(node, timer, content);
        self.core.end_event(after_triggers);
    }

    fn run_timer_handler(&mut self, node: NodeId, timer: TimerSlot, content: u64) {
        self.run_handler(node, Input::Timer(timer), [content, 3], |state, ctx| {
            state.on_timer(ctx.payloads().timers.take(timer.0), ctx);
        });
    }

    /// Boots a node: creates an empty state, replays the log and runs the boot handler.
    #[inline(never)]
    pub(crate) fn boot(&mut self, node: NodeId) {
        if self.core.is_retired(node) {
            return;
        }
        self.core.power_on(node);
        self.recover(node);
        self.core.notify_hosts(HostEvent::Changed(node));
        self.run_boot_handler(node);
    }

    /// Runs the boot handler, with the fault triggers around it.
    fn run_boot_handler(&mut self, node: NodeId) {
        let Some(after_triggers) = self.core.begin_boot(node) else { return };
        self.run_handler(node, Input::Boot, [0, 4], Protocol::on_boot);
        self.core.end_event(after_triggers);
    }

    /// Calls a handler with a new context. `event_key` identifies its event in random draws.
    #[inline(always)]
    fn run_handler(
        &mut self,
        node: NodeId,
        input: Input,
        event_key: [u64; 2],
        handler: impl FnOnce(&mut P, &mut Ctx<'_, P>),
    ) {
        if !self.core.faults.each_effect_rules().is_empty() {
            self.core.run_each_effect_rules(node, event_key);
        }
        let has_prologue = self.core.has_prologue;
        let mut ctx = Ctx::new(node, self.config.as_ref(), &mut self.core);
        if has_prologue {
            ctx.core().log_input(node, input);
            ctx.run_prologue(input.handler(), event_key[0]);
        }
        let guard = PanicGuard { node, wreckage: &mut self.wreckage };
        handler(&mut self.states[usize::from(node.0)], &mut ctx);
        std::mem::forget(guard);
        if ctx.has_epilogue() {
            ctx.end_session();
            ctx.show_state(&self.states);
            ctx.park_or_crash();
        }
    }

    /// Starts the final fault-free period: repairs a random set of nodes that suffices for
    /// progress.
    fn heal(&mut self) {
        let healed = self.core.draw_healed_nodes(&|| P::sufficient_core(&self.config));
        if self.core.observer.is_recording() {
            self.core.observer.log_decision(RandomDecision::Core(healed));
        }
        for node in self.core.heal(healed) {
            self.boot(node);
        }
        for node in healed.iter() {
            self.core.notify_hosts(HostEvent::Changed(node));
            if self.core.runtime(node).status & PAUSED != 0 {
                self.resume(node);
            }
            if self.core.runtime(node).status & FORCING == 0 {
                self.drain_inbox(node);
            }
        }
    }
}
