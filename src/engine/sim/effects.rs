//! Performs a handler's effects: forces, writes, steps, timers and replies.
//!
//! ```text
//!   force ──▶ append ──▶ flush … DiskDone ──▶ facts ──▶ the deferred effects, in order
//! ```
//!
//! Immediate and deferred effects use the same functions, so a crash can precede either in the same
//! way. Waiting forces share one flush.

use super::{
    deferred_effect::{CustomReply, ParkedHandler, WaitScope},
    node::FORCING,
    payloads::{RecordSlot, TimerEntry},
};
use crate::{
    base::draws::{below, name_hash},
    engine::{
        api::context::Delay,
        clients::retry_policy::ReplyHint,
        events::custom::ValueRole,
        faults::{
            injection::{FaultTriggerPoint, MessageFaults, TriggerPhase},
            script::{DelaySource, TrafficKind},
        },
        observe::{trace::details::EntryDetails, watch::Progress},
        prelude::*,
        storage::{log::WriteMode, node_storage::ForcedRecord},
    },
};

/// The step of a force or sync that the protocol has not named.
pub(crate) const UNNAMED_STEP: u16 = u16::MAX;
/// The label of such a sync in a script.
pub(crate) const UNNAMED_SYNC: &str = "unnamed sync";

/// The way a handler proceeds after an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HandlerFlow {
    /// The next effect runs.
    Continue,
    /// Later effects wait for this job. The number is the type of the log record being synced.
    Wait(AsyncJob, u16),
    /// A fault crashes the node.
    Crash,
}

impl Core {
    /// Appends a record and requests a flush.
    pub(crate) fn force(
        &mut self,
        node: NodeId,
        step: u16,
        record: RecordSlot,
        scope: WaitScope,
    ) -> HandlerFlow {
        match self.reach_step(node, step) {
            HandlerFlow::Continue => {}
            HandlerFlow::Crash => return self.crash_before(Payload::Record(record)),
            HandlerFlow::Wait(..) => {
                let effect = Effect::Force(step, record, scope);
                return self.interrupt_effect(node, effect, 1, MessageFaults::default());
            }
        }
        let digest = self.payloads.digest(Payload::Record(record));
        let label = self.catalog.records.index(&digest);
        let site = FaultTriggerPoint {
            event: TriggerEvent::Force,
            label,
            node,
            peer: None,
            topic: Topic::NONE,
        };
        if self.faults.may_trigger(TriggerEvent::Force, label) && !self.interruption.skip_triggers()
        {
            if self.run_triggers(TriggerPhase::Before, site, &mut MessageFaults::default())
                == HandlerFlow::Crash
            {
                return self.crash_before(Payload::Record(record));
            }
            if self.is_paused(node) {
                let effect = Effect::Force(step, record, scope);
                return self.interrupt_effect(node, effect, 2, MessageFaults::default());
            }
        }
        let role = self.role(node);
        self.observer.counters_mut().log_writes(role, label).forced += 1;
        let endpoint = Endpoint::from(node);
        let event = self.trace_payload(
            TraceKind::Force,
            (endpoint, endpoint),
            label,
            digest.fold.short(),
            Payload::Record(record),
        );
        let forced = ForcedRecord { digest: digest.fold.short(), label, event };
        let lsn = self.storage(node).append_forced(record, forced);
        self.flush(node);
        HandlerFlow::Wait(AsyncJob::Log(lsn), label)
    }

    /// Appends a record without forcing it.
    pub(crate) fn write(&mut self, node: NodeId, record: RecordSlot) {
        let digest = self.payloads.digest(Payload::Record(record));
        let label = self.catalog.records.index(&digest);
        let role = self.role(node);
        self.observer.counters_mut().log_writes(role, label).unforced += 1;
        let endpoint = Endpoint::from(node);
        let event = self.trace_payload(
            TraceKind::Write,
            (endpoint, endpoint),
            label,
            digest.fold.short(),
            Payload::Record(record),
        );
        self.storage(node).log_mut().append(record, WriteMode::Unforced, event);
        self.emit_log_facts(node);
    }

    /// Appends a record that is durable at once, without an event.
    pub(crate) fn remember(&mut self, node: NodeId, record: RecordSlot) {
        let event = self.cause;
        self.storage(node).append_durable(record, event);
        self.emit_log_facts(node);
    }

    /// Replaces the log by one record.
    pub(crate) fn checkpoint(&mut self, node: NodeId, record: RecordSlot) {
        let digest = self.payloads.digest(Payload::Record(record));
        let label = self.catalog.records.index(&digest);
        let endpoint = Endpoint::from(node);
        let keeps_text = self.observer.trace().is_recording_all();
        let text = keeps_text.then(|| self.format_payload(Payload::Record(record)));
        let event = self.trace_event(
            TraceKind::Write,
            (endpoint, endpoint),
            label,
            digest.fold.short(),
            || format!("checkpoint {}", text.unwrap_or_default()),
        );
        if keeps_text {
            self.record_fields(Payload::Record(record));
        }
        self.observer.trace_mut().mark_checkpoint();
        self.storage(node).log_mut().checkpoint(record, event);
        self.discard_records(node);
    }

    /// Reaches a named protocol step that is not a log force.
    pub(crate) fn mark_step(&mut self, node: NodeId, step: u16) -> HandlerFlow {
        if self.pass_step_unwatched(step) {
            HandlerFlow::Continue
        } else {
            self.mark_step_watched(node, step)
        }
    }

    /// Fast path: counts a protocol step as reached and returns true, unless it may trigger a fault
    /// or the run is recorded.
    #[inline]
    fn pass_step_unwatched(&mut self, step: u16) -> bool {
        let passes = !self.interruption.has_triggers_to_skip()
            && !self.faults.may_trigger(TriggerEvent::Step, step)
            && !self.observer.is_recording();
        // `UNNAMED_STEP` has no counter.
        if passes && let Some(count) = self.observer.counters_mut().steps.get_mut(usize::from(step))
        {
            *count += 1;
            self.observer.trace_mut().count();
        }
        passes
    }

    #[inline(never)]
    fn mark_step_watched(&mut self, node: NodeId, step: u16) -> HandlerFlow {
        match self.reach_step_watched(node, step) {
            HandlerFlow::Continue => {}
            HandlerFlow::Crash => return HandlerFlow::Crash,
            HandlerFlow::Wait(..) => {
                return self.interrupt_effect(
                    node,
                    Effect::Mark(step),
                    1,
                    MessageFaults::default(),
                );
            }
        }
        if !self.faults.may_trigger(TriggerEvent::Step, step) {
            return HandlerFlow::Continue;
        }
        match self.run_triggers(
            TriggerPhase::After,
            FaultTriggerPoint::step(node, step),
            &mut MessageFaults::default(),
        ) {
            HandlerFlow::Continue => self.continue_unless_paused(node),
            flow => flow,
        }
    }

    /// Reaches a named step and runs the fault triggers that precede it. Those that follow a force
    /// run once it is durable. If a trigger pauses the node, the caller must defer the effect.
    #[inline]
    pub(crate) fn reach_step(&mut self, node: NodeId, step: u16) -> HandlerFlow {
        if self.pass_step_unwatched(step) {
            HandlerFlow::Continue
        } else {
            self.reach_step_watched(node, step)
        }
    }

    #[inline(never)]
    fn reach_step_watched(&mut self, node: NodeId, step: u16) -> HandlerFlow {
        if step == UNNAMED_STEP || self.interruption.skip_triggers() {
            return HandlerFlow::Continue;
        }
        self.observer.counters_mut().steps[usize::from(step)] += 1;
        let endpoint = Endpoint::from(node);
        let event = self.trace_event(TraceKind::Step, (endpoint, endpoint), step, 0, String::new);
        if !self.faults.may_trigger(TriggerEvent::Step, step) {
            return HandlerFlow::Continue;
        }
        match self.run_triggers(
            TriggerPhase::Before,
            FaultTriggerPoint::step(node, step),
            &mut MessageFaults::default(),
        ) {
            HandlerFlow::Continue if self.is_paused(node) => {
                HandlerFlow::Wait(AsyncJob::Resume, u16::MAX)
            }
            HandlerFlow::Crash => {
                self.observer.trace_mut().mark_untaken(event);
                HandlerFlow::Crash
            }
            flow => flow,
        }
    }

    /// Starts a log flush unless one is in progress. The log record being synced seeds the random
    /// draws, so adding or removing one fsync does not affect the others.
    fn flush(&mut self, node: NodeId) {
        let Some((job, record)) = self.storage(node).start_flush() else {
            return; // The next flush covers all waiting records.
        };
        self.observer.counters_mut().flushes += 1;
        self.run_each_force_rules(node, record.digest, record.event);
        if self.capture.is_some() && self.capture_job(job) {
            return;
        }
        let name_hash = self.random.name_hash(node);
        let key = self.random.key(Purpose::Disk, [name_hash, 0, record.digest, 0]);
        let mut duration = self.setup.force.sample(self.random.draw(key));
        if self.delays_are_observed() {
            duration = self.resolve_delay(node, DelaySource::Force(record.label), duration);
        }

        self.queue_disk_job(node, job, duration);
    }

    /// Completes a disk job and resumes the effects that waited for it.
    pub(crate) fn complete_disk_job(&mut self, node: NodeId, job: AsyncJob) {
        self.apply_disk_job(node, job);
        self.resume_parked(node, job);
    }

    /// Performs the deferred effects of the suspended handlers whose jobs are complete.
    pub(crate) fn resume_parked(&mut self, node: NodeId, job: AsyncJob) {
        match job {
            AsyncJob::Log(lsn) => {
                self.cause = self.trace_local(node, TraceKind::Durable, u64::from(lsn.0));
                self.emit_log_facts(node);
            }
            AsyncJob::File(..) | AsyncJob::Directory(_) => {
                self.trace_synced(node, job);
            }
            AsyncJob::Read(_) | AsyncJob::Resume | AsyncJob::Handler(_) => {}
        }
        while let Some(&parked) = self.runtime(node).parked.front() {
            if !self.is_job_done(node, parked.waits_for) {
                break;
            }
            match self.run_sync_triggers(node, parked) {
                HandlerFlow::Continue => {}
                HandlerFlow::Crash => return self.crash_in_handler(node),
                HandlerFlow::Wait(waits_for, _) => {
                    let front = self.runtime(node).parked.front_mut();
                    front.expect("the resumed handler is first in the queue").waits_for = waits_for;
                    break;
                }
            }
            let flow = match self.is_watched {
                true => self.perform_watched(node, parked.effect_count),
                false => self.perform_deferred::<false>(node, parked.effect_count),
            };
            match flow {
                HandlerFlow::Continue => _ = self.runtime(node).parked.pop_front(),
                HandlerFlow::Wait(..) => break,
                HandlerFlow::Crash => return self.crash_in_handler(node),
            }
        }
        self.end_flush(node);
    }

    /// Runs the fault triggers that follow a completed force or sync.
    fn run_sync_triggers(&mut self, node: NodeId, parked: ParkedHandler) -> HandlerFlow {
        let faults = &mut MessageFaults::default();
        if matches!(parked.waits_for, AsyncJob::Read(_) | AsyncJob::Resume | AsyncJob::Handler(_)) {
            return HandlerFlow::Continue; // These jobs have no step.
        }
        let by_step =
            self.faults.may_trigger(TriggerEvent::Step, parked.step) && parked.step != UNNAMED_STEP;
        if by_step
            && self.run_triggers(
                TriggerPhase::After,
                FaultTriggerPoint::step(node, parked.step),
                faults,
            ) == HandlerFlow::Crash
        {
            return HandlerFlow::Crash;
        }
        let label = parked.label;
        let site = FaultTriggerPoint {
            event: TriggerEvent::Force,
            label,
            node,
            peer: None,
            topic: Topic::NONE,
        };
        let by_record = matches!(parked.waits_for, AsyncJob::Log(_))
            && self.faults.may_trigger(TriggerEvent::Force, label);
        if by_record && self.run_triggers(TriggerPhase::After, site, faults) == HandlerFlow::Crash {
            return HandlerFlow::Crash;
        }
        if by_step || by_record { self.continue_unless_paused(node) } else { HandlerFlow::Continue }
    }

    /// Appends an effect to the node's deferred effects.
    #[inline]
    pub(crate) fn defer_effect(&mut self, node: NodeId, effect: Effect) {
        let runtime = self.runtime(node);
        runtime.deferred_writes += u32::from(effect.modifies_storage());
        runtime.deferred.push_back(effect);
    }

    /// Frees the message or log record that an injected crash prevents from being sent or written.
    #[cold]
    pub(crate) fn crash_before(&mut self, payload: Payload) -> HandlerFlow {
        self.payloads.discard(payload);
        HandlerFlow::Crash
    }

    /// Frees the payload of an effect that a crash prevents.
    #[cold]
    pub(crate) fn discard_effect(&mut self, effect: Effect) {
        if let Some(payload) = effect.payload() {
            self.payloads.discard(payload);
        }
    }

    #[cold]
    #[inline(never)]
    fn perform_watched(&mut self, node: NodeId, effects: u32) -> HandlerFlow {
        self.watch(Progress::Resumed(node));
        self.perform_deferred::<true>(node, effects)
    }

    /// Performs deferred effects until one of them blocks.
    fn perform_deferred<const IS_WATCHED: bool>(
        &mut self,
        node: NodeId,
        effects: u32,
    ) -> HandlerFlow {
        for performed in 1..=effects {
            if self.count_down_to_crash(node) {
                return HandlerFlow::Crash;
            }
            let runtime = self.runtime(node);
            let effect = runtime.deferred.pop_front();
            let effect = effect.expect("parked handlers count their deferred effects");
            runtime.deferred_writes -= u32::from(effect.modifies_storage());
            let (flow, step) = self.perform(node, effect);
            if IS_WATCHED {
                self.watch_effect(node, flow);
            }
            match flow {
                HandlerFlow::Continue => {}
                HandlerFlow::Crash => return HandlerFlow::Crash,
                HandlerFlow::Wait(waits_for, label) => {
                    let interrupted = self.interruption.take();
                    let left = effects - performed + u32::from(interrupted.is_some());
                    let runtime = self.runtime(node);
                    if let Some(interrupted) = interrupted {
                        runtime.deferred_writes += u32::from(interrupted.modifies_storage());
                        runtime.deferred.push_front(interrupted);
                    }
                    *runtime
                        .parked
                        .front_mut()
                        .expect("the resumed handler is first in the queue") =
                        ParkedHandler { waits_for, effect_count: left, step, label };
                    return flow;
                }
            }
        }
        HandlerFlow::Continue
    }

    /// Decrements the number of deferred effects left before an injected crash. Returns true when
    /// the crash is due.
    fn count_down_to_crash(&mut self, node: NodeId) -> bool {
        let runtime = self.runtime(node);
        if runtime.pending_crash().is_some()
            && runtime.deferred.front().is_some_and(Effect::is_inseparable)
        {
            return false;
        }
        match runtime.pending_crash() {
            Some(crash) if crash.effects_left == 0 => true,
            Some(crash) => {
                crash.effects_left -= 1;
                false
            }
            None => false,
        }
    }

    pub(super) fn perform(&mut self, node: NodeId, effect: Effect) -> (HandlerFlow, u16) {
        if self.has_sessions && !matches!(&effect, Effect::Call(call) if call.may_interrupt_write())
        {
            self.storage(node).disk_mut().finish_write();
        }
        let flow = match effect {
            Effect::Send(to, message) => {
                let digest = self.payloads.digest(Payload::Message(message));
                let topic = self.payloads.topic(message);
                self.transmit(self.envelope(node, to, message, &digest), topic)
            }
            Effect::Force(step, record, scope) => {
                if scope == WaitScope::Node {
                    self.runtime(node).status |= FORCING;
                }
                return (self.force(node, step, record, scope), step);
            }
            Effect::Sync(step, target, scope) => {
                if scope == WaitScope::Node {
                    self.runtime(node).status |= FORCING;
                }
                return (self.sync(node, step, target, scope), step);
            }
            Effect::ReadFile(name, first, sectors) => {
                self.runtime(node).status |= FORCING;
                self.start_read(node, name, first, sectors)
            }
            Effect::File(effect) => self.apply_file_effect(node, *effect),
            Effect::Call(call) => return (self.perform_call(node, *call), UNNAMED_STEP),
            Effect::Remember(record) => {
                self.remember(node, record);
                HandlerFlow::Continue
            }
            Effect::ReplyWithHint(op, hint) => {
                self.send_hint(node, op, hint);
                HandlerFlow::Continue
            }
            Effect::Interrupted(interrupted) => {
                return self.perform_interrupted(node, *interrupted);
            }
            Effect::EmitFact(fact) => {
                self.emit_fact(node, fact);
                HandlerFlow::Continue
            }
            Effect::EmitFacts(batch) => {
                self.emit_facts(node, batch.0, &batch.1);
                HandlerFlow::Continue
            }
            Effect::Mark(step) => self.mark_step(node, step),
            Effect::Write(record) => {
                self.write(node, record);
                HandlerFlow::Continue
            }
            Effect::Checkpoint(record) => {
                self.checkpoint(node, record);
                HandlerFlow::Continue
            }
            Effect::SetTimer(delay, timer) => {
                self.cancel_equal_timer(node, timer);
                self.set_timer(node, delay, timer, None);
                HandlerFlow::Continue
            }
            Effect::CancelTimer(timer) => {
                self.cancel_equal_timer(node, timer);
                self.payloads.discard(Payload::Timer(timer));
                HandlerFlow::Continue
            }
            Effect::Reply(op, answer) => {
                self.reply(node, op, answer);
                HandlerFlow::Continue
            }
            Effect::ReplyCustom(custom) => {
                self.reply_custom(node, &custom);
                HandlerFlow::Continue
            }
        };
        (flow, 0)
    }

    fn end_flush(&mut self, node: NodeId) {
        let runtime = self.runtime(node);
        if runtime.parked.is_empty() {
            runtime.status &= !FORCING;
            return self.end_handler(node);
        }
        let durable = runtime.storage.log().durable();
        let first_parked = runtime.parked.front();
        if first_parked
            .is_some_and(|parked| matches!(parked.waits_for, AsyncJob::Log(lsn) if lsn > durable))
        {
            self.flush(node);
        }
        self.start_waiting_syncs(node);
    }

    /// Sets a timer on the node's own clock. The caller has cancelled any equal timer.
    pub(crate) fn set_timer(
        &mut self,
        node: NodeId,
        delay: Delay,
        timer: TimerSlot,
        content: Option<u64>,
    ) {
        if self.capture.is_some() && self.capture_timer(node, delay, timer) {
            return;
        }
        let local_delay = match delay {
            Delay::Exactly(duration) => duration,
            Delay::Between(min, max) => self.jitter(node, min, max, timer),
        };
        if self.is_watched {
            self.record_timer(timer, local_delay);
        }
        let at = self.now() + self.runtime(node).clock.true_duration(local_delay);
        let queued = QueuedEvent { cause: self.cause, event: Event::Timer { node, timer } };
        let slot = self.enqueue(at, EventClass::Timer, queued);
        let timers = &mut self.runtimes[usize::from(node.0)].timers;
        timers.push((timer, Some(slot)), content, &self.payloads);
        timers.build_index_above(self.timers_scanned_max, &self.payloads);
    }

    #[cold]
    fn jitter(&mut self, node: NodeId, min: Duration, max: Duration, timer: TimerSlot) -> Duration {
        let name = self.random.name_hash(node);
        let digest = self.payloads.digest(Payload::Timer(timer));
        let key =
            self.random.key(Purpose::Node, [name, name_hash("timer"), digest.fold.short(), 0]);
        let random = self.random.draw(key);
        let width = (max - min).as_nanos().saturating_add(1);
        let extra = if self.setup.script.draws_delays() { below(random, width) } else { 0 };
        let drawn = min + Duration::from_nanos(extra);
        if !self.delays_are_observed() {
            return drawn;
        }
        let label = self.catalog.timers.index(&digest);
        self.resolve_delay_within(node, DelaySource::Timer(label), drawn, min..=max)
    }

    fn cancel_equal_timer(&mut self, node: NodeId, timer: TimerSlot) {
        if let Some(index) = self.runtimes[usize::from(node.0)].timers.find(timer, &self.payloads) {
            self.cancel_timer(node, index);
        }
    }

    /// Cancels the timer at this index in the node's timer set.
    pub(crate) fn cancel_timer(&mut self, node: NodeId, index: usize) {
        let removed = self.runtimes[usize::from(node.0)].timers.remove(index);
        if self.capture.is_some() {
            self.remove_captured_timer(removed.0);
        }
        self.unschedule_timer(removed);
    }

    /// Removes a timer's event from the queue. An event already in the inbox is dropped when it is
    /// served.
    pub(crate) fn unschedule_timer(&mut self, (timer, event): TimerEntry) {
        if let Some(event) = event {
            self.scheduler.cancel(event);
            self.payloads.discard(Payload::Timer(timer));
        }
    }

    /// Sends a response over the client's link.
    pub(crate) fn reply(&mut self, node: NodeId, op: OpId, answer: Answer) {
        self.send_answer(node, op, answer, None, || None);
    }

    /// Sends a response and emits its custom value to the checkers.
    pub(crate) fn reply_custom(&mut self, node: NodeId, reply: &CustomReply) {
        let (op, answer, hint, custom) = reply;
        let custom_text = self.observer.is_recording().then(|| self.catalog.format_custom(custom));
        if let Some(sent) = self.send_answer(node, *op, *answer, *hint, || custom_text) {
            self.emit_custom(sent, node, ValueRole::Answers(*op), custom);
        }
    }

    /// Sends a response with an optional hint. `remark` adds to its text. Returns the send event.
    pub(crate) fn send_answer(
        &mut self,
        node: NodeId,
        op: OpId,
        answer: Answer,
        hint: Option<ReplyHint>,
        remark: impl FnOnce() -> Option<String>,
    ) -> Option<EventId> {
        // A response to an operation that was never invoked is ignored.
        let entry = self.clients.history().get(op)?;
        let client = self.catalog.client_end(entry.client);
        self.has_sent = true;
        let endpoints = (Endpoint::from(node), client);
        let text = || match hint {
            Some(ReplyHint::Unknown) => format!("{op} has an unknown outcome"),
            _ => describe_answer(op, answer, remark()),
        };
        let sent = self.trace_event(TraceKind::Reply, endpoints, 0, u64::from(op.0), text);
        self.trace_details(|| EntryDetails::Reply(op, answer));
        if self.capture.is_some() && self.capture_answer(op, answer, hint) {
            return Some(sent);
        }
        match self.client_latency(endpoints, TrafficKind::Reply, op, sent) {
            Some(latency) => {
                let at = self.now() + latency;
                let event = match hint {
                    Some(hint) => Event::ResponseWithHint { op, node, hint },
                    None => Event::Response { op, node, answer },
                };
                self.schedule_with_cause(at, EventClass::End, event, sent);
            }
            None => {
                self.trace_client_loss(op, endpoints, LossReason::Dropped);
                // A retransmission has no hint, and would turn an unknown outcome into a failure.
                if hint != Some(ReplyHint::Unknown) {
                    self.schedule_client_retransmission(Event::Response { op, node, answer });
                }
            }
        }
        Some(sent)
    }

    pub(crate) fn read_clock(&mut self, node: NodeId) -> Time {
        let now = self.now();
        let origin = self.clock_origin;
        let runtime = self.runtime(node);
        let reading = runtime.clock.read(now, origin);
        if let Some(rule) = runtime.clock.jumped_by.take() {
            self.count_fault_effect(rule);
        }
        reading
    }
}

/// Describes a response for the trace, such as `o3 returns 7`.
#[cold]
fn describe_answer(op: OpId, answer: Answer, remark: Option<String>) -> String {
    match (answer, remark) {
        (Answer::NotDone, None) => format!("{op} fails"),
        (Answer::NotDone, Some(remark)) => format!("{op} fails: {remark}"),
        (_, Some(remark)) => format!("{op} returns {remark}"),
        (Answer::Done, None) => format!("{op} succeeds"),
        (Answer::Value(value), None) => format!("{op} returns {value}"),
    }
}
