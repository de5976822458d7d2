//! The handler API. Each call is an effect, and effects are performed in call order.
//!
//! ```text
//!   Live ──force──▶ Parked     effects are deferred until the force completes
//!     └──crash────▶ Crashed    the remaining effects are discarded
//!   BehindForce                an earlier handler's grouped force is in progress: records are
//!                              appended at once and other effects are deferred; records are also
//!                              deferred if an earlier one is, to preserve log order
//!     └──overtake──▶ Overtaking   the handler declares that its effects expose only durable state
//! ```
//!
//! Think of a handler as returning a list of effects that are performed one by one, with a crash
//! possible between any two. Since handlers never interleave, the engine performs effects
//! immediately and builds a list only after a force (a log write with fsync). Listing every effect
//! would cost a third of the engine's speed.
//!
//! By default a force blocks the node, like a thread in fsync. With [`Ctx::force_grouped`] the node
//! keeps handling events. Its memory then holds state that is not yet durable, so all its later
//! effects queue behind the force.
//!
//! The logging methods return the record with the type that was passed in, so a building block can
//! apply its own records without knowing its host's record type.

pub(crate) mod disk_session;
mod ending;
pub(crate) mod environment;
mod schedule;

use super::protocol::{Logged, Step as _};
use crate::{
    base::{
        digest::digest,
        draws::{below, name_hash},
        run_limit::{RunLimit, with_text_steps},
        sampler::Sampler,
    },
    engine::{
        clients::retry_policy::ReplyHint,
        events::custom::CustomType,
        faults::script::{ChoiceKey, ChoiceKind},
        observe::{tally::Tally, work::Work},
        prelude::*,
        sim::{
            deferred_effect::{CustomReply, WaitScope},
            effects::{HandlerFlow, UNNAMED_STEP},
            limits::MemoryLimit,
            payloads::{MessageSlot, PayloadStore, RecordSlot},
        },
        storage::{
            device::{FileEffect, SyncTarget},
            disk::FileName,
        },
    },
};
use serde::{Deserialize, Serialize};

/// The delay before a timer fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Delay {
    /// Exactly this long on the node's clock.
    Exactly(Duration),
    /// Uniformly distributed between the two bounds.
    Between(Duration, Duration),
}

impl From<Duration> for Delay {
    fn from(duration: Duration) -> Self {
        Self::Exactly(duration)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum EffectMode {
    Live,
    BehindForce,
    Overtaking,
    Parked,
    Crashed,
}

/// A handler's interface to the network, log, timers and clients. The module documentation explains
/// effect order and crashes.
pub struct Ctx<'a, P: Protocol> {
    me: NodeId,
    config: &'a P::Config,
    core: &'a mut Core<PayloadStore<P>>,
    mode: EffectMode,
    effects_left: u32,
    /// The number of effects (sends, writes, replies) that this handler has queued for later.
    deferred_count: u32,
    force: Option<AwaitedJob>,
    wait_scope: WaitScope,
    /// Whether the node's disk is lent to the session of its handles.
    has_session: bool,
}

/// The disk job, usually an fsync, that a handler's later effects wait for.
#[derive(Clone, Copy)]
struct AwaitedJob {
    job: AsyncJob,
    step: u16,
    label: u16,
}

impl<'a, P: Protocol> Ctx<'a, P> {
    #[inline]
    pub(crate) fn new(
        me: NodeId,
        config: &'a P::Config,
        core: &'a mut Core<PayloadStore<P>>,
    ) -> Self {
        let runtime = core.runtime(me);
        let mode = match runtime.deferred_writes {
            0 if runtime.parked.is_empty() => EffectMode::Live,
            0 => EffectMode::BehindForce,
            _ => EffectMode::Parked, // Preserves the order of records in the log.
        };
        let effects_left = runtime.pending_crash().map_or(u32::MAX, |crash| crash.effects_left);
        Self {
            me,
            config,
            core,
            mode,
            effects_left,
            deferred_count: 0,
            force: None,
            wait_scope: WaitScope::Handler,
            has_session: false,
        }
    }

    /// Creates a context that only collects effects, for the test bench.
    pub(crate) fn for_bench(
        me: NodeId,
        config: &'a P::Config,
        core: &'a mut Core<PayloadStore<P>>,
    ) -> Self {
        Self { mode: EffectMode::Parked, ..Self::new(me, config, core) }
    }

    /// Creates a context for handling a failed sync. Its effects run immediately, ahead of those
    /// still waiting for the disk.
    pub(crate) fn bypassing_deferred(
        me: NodeId,
        config: &'a P::Config,
        core: &'a mut Core<PayloadStore<P>>,
    ) -> Self {
        Self { mode: EffectMode::Live, effects_left: u32::MAX, ..Self::new(me, config, core) }
    }

    /// Returns this node's id.
    pub fn me(&self) -> NodeId {
        self.me
    }

    /// Returns all nodes, including this one. A set holds at most 64.
    pub fn nodes(&self) -> NodeSet {
        (0..self.core.runtimes.len() as u16).map(NodeId).collect()
    }

    /// Returns all other nodes.
    pub fn peers(&self) -> NodeSet {
        self.nodes().minus(NodeSet::of(self.me))
    }

    /// Returns the protocol's settings.
    pub fn config(&self) -> &'a P::Config {
        self.config
    }

    /// Reads the node's wall clock, which may be skewed, drift or jump backwards. It starts near
    /// zero, or later if it could otherwise be set back below zero.
    pub fn now(&mut self) -> Time {
        if self.core.capture.is_some() {
            return self.core.read_bounded_clock(self.me);
        }
        self.core.read_clock(self.me)
    }

    /// Reads the node's monotonic clock, for a library that takes an `Instant`. It drifts as the node's
    /// timers do, never goes back, and is not moved by a jump of the wall clock.
    ///
    /// Each node counts from another origin, so only the difference of two readings of one node means
    /// anything. It keeps counting while the node is down, as after the restart of a process.
    pub fn monotonic_now(&mut self) -> Duration {
        self.core.read_monotonic_clock(self.me)
    }

    /// Returns the reading of an exact wall clock at the start of the run. A time that a scenario
    /// states must be added to it before it is compared with [`Ctx::now`].
    pub(crate) fn clock_origin(&self) -> Time {
        if self.core.capture.is_some() { Time::ZERO } else { self.core.clock_origin }
    }

    /// Returns a number that identifies the node's current boot, as a random boot id would. It is
    /// zero at the first boot. Model checking merges states across boots, so there it is always zero.
    pub(crate) fn boot_nonce(&mut self) -> u16 {
        if self.core.capture.is_some() { 0 } else { self.core.runtime(self.me).incarnation }
    }

    /// Returns the generation of the node's disk: 0 at first, incremented by each wipe. All durable
    /// state of earlier generations is lost.
    pub fn disk_number(&mut self) -> u16 {
        self.core.storage(self.me).wipes()
    }

    /// Returns how often the node has lost records on which it had acted: by a wipe, or by a crash
    /// after a false or omitted sync. It stands for a source of ids that never repeats itself.
    pub(crate) fn log_losses(&mut self) -> u16 {
        self.core.storage(self.me).log().losses()
    }

    /// Returns the client that invoked an operation.
    pub fn asked_by(&self, op: OpId) -> ClientId {
        self.core.clients.invoking_client(op)
    }

    /// Returns the invocation time of an operation, on the client's clock.
    pub fn asked_at(&self, op: OpId) -> Time {
        self.core.invocation_time(op)
    }

    /// Returns whether clients retry after a timeout, in which case a request may be a duplicate.
    pub fn clients_may_retry(&self) -> bool {
        self.core.clients_retry()
    }

    /// Sends a message. A message to the node itself arrives immediately, cannot be lost, and is
    /// counted separately.
    #[inline]
    pub fn send(&mut self, to: NodeId, message: impl Into<P::Message>) {
        let slot = MessageSlot(self.core.payloads.messages.put(message.into()));
        self.send_stored(to, slot);
    }

    fn send_stored(&mut self, to: NodeId, slot: MessageSlot) {
        if !self.begin_effect() {
            return self.defer(Effect::Send(to, slot));
        }
        let message = self.core.payloads.messages.get(slot.0);
        let envelope = self.core.envelope(self.me, to, slot, &digest(message));
        let topic = P::topic(message);
        let flow = self.core.transmit(envelope, topic);
        self.proceed(flow);
    }

    /// Sends a message to each node of a set, in id order.
    pub fn broadcast(&mut self, to: NodeSet, message: &P::Message) {
        let mut cached = None;
        for node in to.iter() {
            let slot = MessageSlot(self.core.payloads.messages.put(message.clone()));
            if !self.begin_effect() {
                self.defer(Effect::Send(node, slot));
                continue;
            }
            let (digest, topic) =
                cached.get_or_insert_with(|| (digest(message), P::topic(message)));
            let envelope = self.core.envelope(self.me, node, slot, digest);
            let flow = self.core.transmit(envelope, *topic);
            self.proceed(flow);
        }
    }

    /// Appends a record and forces it to disk. Later effects wait until it is durable, and the node
    /// handles no events meanwhile. If the step is ablated, the record is written without a force.
    #[must_use = "pass the record to `apply` to update the state"]
    pub fn force<R: Clone + Into<P::Record>>(&mut self, step: P::Step, record: R) -> Logged<R> {
        self.force_with_scope(step, record, WaitScope::Node)
    }

    /// Like [`Ctx::force`], for a sync that is no named step, so that a scenario cannot omit it.
    #[must_use = "pass the record to `apply` to update the state"]
    pub fn write_synced<R: Clone + Into<P::Record>>(&mut self, record: R) -> Logged<R> {
        let slot = self.store(record.clone().into());
        self.force_stored(UNNAMED_STEP, slot, WaitScope::Node);
        Logged::new(record)
    }

    /// Like [`Ctx::force`], but with group commit: the node keeps handling events, and waiting
    /// forces share the next flush.
    #[must_use = "pass the record to `apply` to update the state"]
    pub fn force_grouped<R: Clone + Into<P::Record>>(
        &mut self,
        step: P::Step,
        record: R,
    ) -> Logged<R> {
        self.force_with_scope(step, record, WaitScope::Handler)
    }

    fn force_with_scope<R: Clone + Into<P::Record>>(
        &mut self,
        step: P::Step,
        record: R,
        scope: WaitScope,
    ) -> Logged<R> {
        let slot = self.store(record.clone().into());
        self.force_stored(step.index() as u16, slot, scope);
        Logged::new(record)
    }

    fn store(&mut self, record: P::Record) -> RecordSlot {
        RecordSlot(self.core.payloads.records.put(record))
    }

    fn force_stored(&mut self, index: u16, record: RecordSlot, scope: WaitScope) {
        if self.core.setup.is_ablated(index) {
            self.step_at(index);
            return self.write_stored(record);
        }
        if self.mode == EffectMode::BehindForce || self.begin_effect() {
            match self.core.force(self.me, index, record, scope) {
                HandlerFlow::Wait(job, label) => {
                    self.wait_for(AwaitedJob { job, step: index, label }, scope);
                }
                HandlerFlow::Continue | HandlerFlow::Crash => self.mode = EffectMode::Crashed,
            }
        } else {
            let scope = self.narrow_scope(scope);
            self.defer(Effect::Force(index, record, scope));
        }
    }

    /// Writes a record that becomes durable with the next force, if no crash comes first.
    #[must_use = "pass the record to `apply` to update the state"]
    pub fn write<R: Clone + Into<P::Record>>(&mut self, record: R) -> Logged<R> {
        let slot = self.store(record.clone().into());
        self.write_stored(slot);
        Logged::new(record)
    }

    fn write_stored(&mut self, record: RecordSlot) {
        if self.mode == EffectMode::BehindForce
            || self.follows_grouped_force()
            || self.begin_effect()
        {
            self.core.write(self.me, record);
        } else {
            self.defer(Effect::Write(record));
        }
    }

    /// Atomically and durably replaces the whole log with one equivalent record.
    #[must_use = "pass the record to `apply` to update the state"]
    pub fn checkpoint<R: Clone + Into<P::Record>>(&mut self, record: R) -> Logged<R> {
        let stored = self.store(record.clone().into());
        let logged = Logged::new(record);
        if self.begin_effect() {
            self.core.checkpoint(self.me, stored);
        } else {
            self.defer(Effect::Checkpoint(stored));
        }
        logged
    }

    /// Marks that the handler has reached a named protocol step, ordered among its sends and
    /// writes. Returns false if the scenario has disabled (ablated) the step.
    pub fn step(&mut self, step: P::Step) -> bool {
        self.step_at(step.index() as u16)
    }

    /// Like [`Ctx::step`], for an index into the catalog's steps.
    pub(crate) fn step_at(&mut self, index: u16) -> bool {
        if self.mode == EffectMode::BehindForce || self.begin_effect() {
            let flow = self.core.mark_step(self.me, index);
            self.proceed(flow);
        } else {
            self.defer(Effect::Mark(index));
        }
        !self.core.setup.is_ablated(index)
    }

    /// Sets a timer on the node's own clock, replacing any equal timer.
    #[inline]
    pub fn set_timer(&mut self, delay: impl Into<Delay>, timer: impl Into<P::Timer>) {
        self.set_timer_value(delay.into(), timer.into());
    }

    fn set_timer_value(&mut self, delay: Delay, timer: P::Timer) {
        if self.begin_effect() {
            let content = self.cancel_now(&timer);
            let slot = TimerSlot(self.core.payloads.timers.put(timer));
            self.core.set_timer(self.me, delay, slot, content);
        } else {
            let slot = TimerSlot(self.core.payloads.timers.put(timer));
            self.defer(Effect::SetTimer(delay, slot));
        }
    }

    /// Cancels a timer, if it is set.
    pub fn cancel_timer(&mut self, timer: impl Into<P::Timer>) {
        let timer = timer.into();
        if self.begin_effect() {
            self.cancel_now(&timer);
        } else {
            let slot = TimerSlot(self.core.payloads.timers.put(timer));
            self.defer(Effect::CancelTimer(slot));
        }
    }

    /// Cancels a timer immediately. Returns its digest if the lookup computed one.
    fn cancel_now(&mut self, timer: &P::Timer) -> Option<u64> {
        let timers = &self.core.runtimes[usize::from(self.me.0)].timers;
        let store = &self.core.payloads;
        let content = timers.is_indexed().then(|| digest(timer).fold.short());
        let index = match content {
            Some(content) => timers.find_by(content, |slot| store.timers.get(slot.0) == timer),
            None => store.position(timer, timers),
        };
        if let Some(index) = index {
            self.core.cancel_timer(self.me, index);
        }
        content
    }

    /// Responds to a client.
    pub fn reply(&mut self, op: OpId, answer: Answer) {
        if self.begin_effect() {
            self.core.reply(self.me, op, answer);
        } else {
            self.defer(Effect::Reply(op, answer));
        }
    }

    /// Responds with a generic `answer` and a custom value that carries protocol-specific details.
    /// Checkers receive the value when the response is sent.
    pub fn reply_with(&mut self, op: OpId, answer: Answer, value: &impl CustomType) {
        self.send_custom_reply((op, answer, None, value.say()));
    }

    /// Like [`Ctx::reply_with`], but also advances the client's [`Ctx::session_token`].
    pub fn reply_seen_with(
        &mut self,
        op: OpId,
        answer: Answer,
        seen: u64,
        value: &impl CustomType,
    ) {
        self.send_custom_reply((
            op,
            answer,
            Some(ReplyHint::SessionToken(answer, seen)),
            value.say(),
        ));
    }

    fn send_custom_reply(&mut self, reply: CustomReply) {
        if self.begin_effect() {
            self.core.reply_custom(self.me, &reply);
        } else {
            self.defer(Effect::ReplyCustom(Box::new(reply)));
        }
    }

    /// Decodes the custom request of an operation. Returns `None` if it is not a `W`.
    pub fn custom_request<W: CustomType>(&self, op: OpId) -> Option<W> {
        self.core.clients.custom_request(op)?.decode()
    }

    /// Redirects a client to the leader without executing the request. A client that does not
    /// follow redirects receives `NotDone`.
    pub fn redirect(&mut self, op: OpId, to: NodeId) {
        self.send_hint(op, ReplyHint::Redirect(to));
    }

    /// Tells a client that the outcome of its operation is unknown: it may have taken effect, or may
    /// yet. The operation ends as after a timeout, and the client does not retry it.
    pub fn reply_unknown(&mut self, op: OpId) {
        self.send_hint(op, ReplyHint::Unknown);
    }

    /// Responds to a client and advances its [`Ctx::session_token`] to at least `seen`.
    pub fn reply_seen(&mut self, op: OpId, answer: Answer, seen: u64) {
        self.send_hint(op, ReplyHint::SessionToken(answer, seen));
    }

    /// Returns the session token of an operation's client: the highest version that any server has
    /// reported to it, or 0.
    pub fn session_token(&self, op: OpId) -> u64 {
        self.core.clients.session_token(op)
    }

    fn send_hint(&mut self, op: OpId, hint: ReplyHint) {
        if self.begin_effect() {
            self.core.send_hint(self.me, op, hint);
        } else {
            self.defer(Effect::ReplyWithHint(op, hint));
        }
    }

    /// Returns true with the given probability. The result is a function of the seed, the node,
    /// `label` and the topic (a correlation key).
    pub fn chance(&mut self, label: &str, topic: impl Into<Topic>, chance: Probability) -> bool {
        let certain = matches!(chance, Probability::NEVER | Probability::ALWAYS);
        match self.branch(if certain { 1 } else { 2 }) {
            Some(_) if certain => chance == Probability::ALWAYS,
            Some(branch) => branch == 1,
            None => {
                let kind = if certain { ChoiceKind::Certain } else { ChoiceKind::Free };
                let toss = |random| u64::from(chance.happens(random));
                self.draw_choice(label, topic.into(), kind, toss) != 0
            }
        }
    }

    /// Lets this handler's later effects bypass the group commits of earlier handlers. Use it for
    /// effects that expose only durable state, such as a read of old data. It has no effect if a
    /// log or file write is already deferred.
    pub fn overtake(&mut self) {
        if self.mode == EffectMode::BehindForce {
            self.mode = EffectMode::Overtaking;
        }
    }

    /// Ends this node's process, which starts again after `downtime`. It must be the handler's only
    /// effect. The model checker ignores it.
    pub(crate) fn exit(&mut self, downtime: Duration, reason: &str) {
        if self.core.capture.is_none() {
            self.core.exit_process(self.me, downtime, reason);
            self.mode = EffectMode::Overtaking; // Nothing is left to park or to crash.
        }
    }

    /// Ends the run after this event, without a verdict.
    ///
    /// # Panics
    /// In the model checker, which cannot give up on one path.
    pub(crate) fn stop_at(&mut self, limit: MemoryLimit) {
        assert!(self.core.capture.is_none(), "a handler exceeds a limit: {limit:?}");
        self.core.observer.trace_mut().stop_at(limit);
    }

    /// Counts steps of work. Returns `false` if the run ends after this handler, which must return.
    #[inline]
    pub(crate) fn spend(&mut self, steps: u64) -> bool {
        let trace = self.core.observer.trace_mut();
        let work_max = RunLimit::current().work;
        trace.work += steps;
        let is_within = trace.work <= work_max;
        if !is_within {
            self.stop_at(MemoryLimit::Work(work_max));
        }
        is_within
    }

    /// Calls `work`, and counts the texts that it interns. The next `spend` reports the limit.
    #[inline]
    pub(crate) fn spend_on_texts<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let (result, steps) = with_text_steps(work);
        self.spend(steps);
        result
    }

    /// Returns whether the node has crashed within this handler.
    pub(crate) fn has_crashed_in_handler(&self) -> bool {
        self.mode == EffectMode::Crashed
    }

    /// Takes a note for the story of a failure, if the run is recorded in full.
    #[inline]
    pub(crate) fn note(&mut self, describe: impl FnOnce() -> Work) {
        if self.is_noting() {
            self.core.note(self.me, describe());
        }
    }

    /// Returns the protocol's own counters, unless the node has crashed within the handler.
    #[inline]
    pub(crate) fn tally(&mut self) -> Option<&mut Tally> {
        (self.mode != EffectMode::Crashed).then_some(&mut self.core.observer.record.tally)
    }

    /// Returns whether another node that is up has reported unfinished work in [`Tally::busy`].
    pub(crate) fn is_other_node_busy(&mut self) -> bool {
        let me = self.me;
        let busy = self.core.observer.record.tally.busy;
        busy.iter().any(|node| node != me && !self.core.runtime(node).is_down())
    }

    /// Returns whether [`Ctx::note`] has an effect. It has none after a crash within the handler.
    #[inline]
    pub(crate) fn is_noting(&self) -> bool {
        self.core.observer.trace().is_recording_all() && self.mode != EffectMode::Crashed
    }

    /// Returns a random number in `0..bound`, derived from `label` and `topic` (a correlation key).
    /// The bound is at most 16, so that the model checker can try every value.
    ///
    /// # Panics
    /// When `bound` is 0 or above 16.
    #[track_caller]
    pub fn choose(&mut self, label: &str, topic: impl Into<Topic>, bound: u64) -> u64 {
        assert!((1..=16).contains(&bound), "a choice has 1 to 16 alternatives");
        match self.branch(bound) {
            Some(chosen) => chosen,
            None => {
                let choose = |random| below(random, bound);
                self.draw_choice(label, topic.into(), ChoiceKind::Free, choose).min(bound - 1)
            }
        }
    }

    /// Samples a random timer delay, derived from `label` and `topic` (a correlation key). During
    /// model checking, returns the distribution's whole range.
    pub fn delay(&mut self, label: &str, topic: impl Into<Topic>, distribution: &Sampler) -> Delay {
        let min = distribution.min();
        let max = distribution.max();
        if self.core.capture.is_some() || min == max {
            return Delay::Between(min, max);
        }
        let sample = |random| distribution.sample(random).as_nanos();
        let drawn = self.draw_choice(label, topic.into(), ChoiceKind::Delay, sample);
        Delay::Exactly(Duration::from_nanos(drawn).clamp(min, max))
    }

    /// Returns the model checker's choice at this nondeterministic branch, or `None` in a timed
    /// run.
    fn branch(&mut self, bound: u64) -> Option<u64> {
        if self.core.capture.is_some() { self.core.choose_branch(bound) } else { None }
    }

    pub(super) fn draw_choice(
        &mut self,
        label: &str,
        topic: Topic,
        kind: ChoiceKind,
        choose: impl Fn(u64) -> u64,
    ) -> u64 {
        self.core.draw_choice(self.me, label, topic, kind, choose)
    }

    /// Returns whether the next effect (such as a send or write) runs immediately, and decrements
    /// the number of effects left before an injected crash.
    #[inline]
    fn begin_effect(&mut self) -> bool {
        if self.mode != EffectMode::Live {
            return self.mode == EffectMode::Overtaking;
        }
        if self.effects_left == 0 {
            self.mode = EffectMode::Crashed;
            return false;
        }
        self.effects_left -= 1;
        true
    }

    /// Returns whether nothing has been deferred since this handler's group commit. A record can
    /// then be appended immediately, so that later handlers can still share flushes.
    fn follows_grouped_force(&self) -> bool {
        self.force.is_some_and(|force| force.job.uses_disk())
            && self.wait_scope == WaitScope::Handler
            && self.deferred_count == 0
    }

    /// Returns `scope`, or `WaitScope::Handler` if this handler runs concurrently with others: its
    /// disk waits must not block the whole node.
    fn narrow_scope(&self, scope: WaitScope) -> WaitScope {
        let is_concurrent = |force: AwaitedJob| matches!(force.job, AsyncJob::Handler(_));
        if self.force.is_some_and(is_concurrent) { WaitScope::Handler } else { scope }
    }

    /// Defers this handler's effects until a job completes. Other handlers run meanwhile.
    pub(crate) fn defer_until(&mut self, job: AsyncJob) {
        self.wait_for(AwaitedJob { job, step: 0, label: u16::MAX }, WaitScope::Handler);
    }

    #[inline]
    fn proceed(&mut self, flow: HandlerFlow) {
        if flow != HandlerFlow::Continue {
            self.suspend_or_crash(flow);
        }
    }

    #[cold]
    fn suspend_or_crash(&mut self, flow: HandlerFlow) {
        match flow {
            HandlerFlow::Continue => {}
            HandlerFlow::Crash => self.mode = EffectMode::Crashed,
            HandlerFlow::Wait(job, label) => {
                self.wait_for(AwaitedJob { job, step: 0, label }, WaitScope::Node);
            }
        }
    }

    pub(crate) fn core(&mut self) -> &mut Core {
        self.core
    }

    #[inline]
    pub(crate) fn payloads(&mut self) -> &mut PayloadStore<P> {
        &mut self.core.payloads
    }

    /// Returns whether the next non-blocking effect is performed immediately.
    pub(super) fn begin_nonblocking_effect(&mut self) -> bool {
        self.begin_effect()
    }

    /// Returns whether a log or file write is deferred, and no session previews it.
    pub(super) fn has_deferred_writes(&mut self) -> bool {
        self.core.runtime(self.me).deferred_writes > 0 && !self.has_session
    }

    /// Performs or defers a file operation, ordered like a log write that needs no fsync.
    pub(crate) fn apply_file_effect(&mut self, effect: impl FnOnce() -> FileEffect) {
        if self.begin_file_effect() {
            let flow = self.core.apply_file_effect(self.me, effect());
            self.proceed(flow);
        } else {
            let effect = effect();
            if self.has_session {
                disk_session::current(|session| session.show(&effect));
            }
            self.defer(Effect::File(Box::new(effect)));
        }
    }

    /// Returns whether the next file operation is performed immediately.
    pub(super) fn begin_file_effect(&mut self) -> bool {
        self.mode == EffectMode::BehindForce || self.follows_grouped_force() || self.begin_effect()
    }

    pub(super) fn sync_with_scope(&mut self, step: P::Step, target: SyncTarget, scope: WaitScope) {
        let index = step.index() as u16;
        if self.core.setup.is_ablated(index) {
            self.step(step);
        } else if self.mode == EffectMode::BehindForce || self.begin_effect() {
            match self.core.sync(self.me, index, target, scope) {
                HandlerFlow::Wait(job, label) => {
                    self.wait_for(AwaitedJob { job, step: index, label }, scope);
                }
                HandlerFlow::Continue => {}
                HandlerFlow::Crash => self.mode = EffectMode::Crashed,
            }
        } else {
            let scope = self.narrow_scope(scope);
            self.defer(Effect::Sync(index, target, scope));
        }
    }

    pub(super) fn wait_for_read(&mut self, name: FileName, first: u32, sectors: u32) {
        if self.begin_effect() {
            if let HandlerFlow::Wait(job, label) =
                self.core.start_read(self.me, name, first, sectors)
            {
                self.wait_for(AwaitedJob { job, step: 0, label }, WaitScope::Node);
            }
        } else {
            self.defer(Effect::ReadFile(name, first, sectors));
        }
    }

    /// Defers an effect, or discards it if the handler has crashed.
    #[inline]
    pub(super) fn defer(&mut self, effect: Effect) {
        if self.has_session {
            self.defer_calls();
        }
        self.push_deferred(effect);
    }

    #[inline]
    fn push_deferred(&mut self, effect: Effect) {
        if self.mode == EffectMode::Crashed {
            return self.core.discard_effect(effect);
        }
        self.mode = EffectMode::Parked;
        self.deferred_count += 1;
        self.core.defer_effect(self.me, effect);
    }

    fn wait_for(&mut self, force: AwaitedJob, scope: WaitScope) {
        self.mode = EffectMode::Parked;
        self.force = Some(force);
        if scope == WaitScope::Node {
            self.wait_scope = WaitScope::Node;
        }
        if force.job == AsyncJob::Resume
            && let Some(interrupted) = self.core.interruption.take()
        {
            self.defer(interrupted);
        }
    }
}

#[cfg(test)]
mod tests;

impl Core {
    /// Draws one of a node's random choices, or takes it from the script.
    pub(crate) fn draw_choice(
        &mut self,
        node: NodeId,
        label: &str,
        topic: Topic,
        kind: ChoiceKind,
        choose: impl Fn(u64) -> u64,
    ) -> u64 {
        let name = self.random.name_hash(node);
        let key = self.random.key(Purpose::Node, [name, name_hash(label), topic.0, 0]);
        let attempt = self.next_attempt_of_handler(key);
        let drawn = choose(key.word(attempt, 0));
        let name = ChoiceKey::new(node, label, topic, attempt + 1);
        let chosen = self.setup.script.choice(name, kind).unwrap_or(drawn);
        if self.observer.is_recording() {
            self.observer.log_decision(RandomDecision::Choice(name, label.to_owned(), chosen));
        }
        chosen
    }
}
