//! The events of a protocol whose nodes have kernels of their own, as real servers do.
//!
//! ```text
//!   a boot, crash or resume ──▶ Changed      a client's request ──▶ Request, without delay or loss
//!   send ──▶ Arrived │ Lost                  a sync ──▶ Synced            set_alarm ──▶ Alarm
//! ```
//!
//! Handlers do not fit such nodes. A kernel still answers segments while its process is paused or dead,
//! a sync blocks only one thread, and a client's driver needs a kernel too. So one object handles the
//! events of all *hosts*, which are the nodes and the clients, and each of its calls acts at once.
//!
//! Segments and alarms enter the trace hash, but are no trace entries: a run has tens of thousands.

mod clients;
mod disk;
mod lifecycle;
mod segments;

pub(crate) use segments::Parcel;

use crate::{
    base::{draws::below, table::Table},
    engine::{
        api::{context::Ctx, host_tracer::HostClocks},
        events::facts::Facts,
        faults::{
            chaos::{ClusterChaos, HostSite},
            injection::{FaultTriggerPoint, MessageFaults, TriggerPhase},
            script::{ChoiceKey, ChoiceKind, ScriptFallback},
        },
        observe::trace::host_notes::{HostActivity, HostEffect, HostEffectKind, HostNote},
        prelude::*,
        sim::{
            effects::{HandlerFlow, UNNAMED_STEP},
            payloads::PayloadStore,
        },
    },
};
use clients::ClientGate;
use disk::HostDisk;

/// The name of a scripted choice of the first node: the seed whose latencies the run takes. A script
/// cannot list those of tens of thousands of segments.
pub(crate) const LATENCIES_CHOICE: &str = "latencies of seed";
/// The label of the number of file calls that a stall lets pass. A node draws it once for each stall.
pub(crate) const STALL_CHOICE: &str = "calls before the stall";
/// The name of a choice of the first node: whether all files are synced when `setup` ends.
pub(crate) const WRITEBACK_CHOICE: &str = "writeback after setup";
/// The share of the seeds of chaos that make that choice. The others find the bugs that it hides.
const WRITEBACK_PERCENT: u64 = 75;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostEvent {
    /// The run begins.
    Started,
    /// A node has booted, crashed, resumed or been repaired, or its clock has jumped.
    Changed(NodeId),
    Request(OpId, NodeId),
    Arrived(Parcel),
    /// It is back at its sender.
    Lost(Parcel),
    /// The node's oldest sync call is over.
    Synced(NodeId),
    /// With the protocol's number for it.
    Alarm(u32),
    /// An event of chaos is due. Only the engine handles it.
    Chaos(u16),
}

/// An alarm that is set.
#[derive(Clone, Copy, Debug)]
struct Alarm {
    at: Time,
    slot: u32,
}

/// What the engine keeps for hosts during a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostState {
    alarms: Table<u32, Alarm>,
    clients: Vec<ClientGate>,
    disks: Vec<HostDisk>,
    pub(super) chaos: ClusterChaos,
    /// For each step, the node that has reached it last.
    pub(super) last_at_step: Table<u16, NodeId>,
    /// The servers that are meant to be down: spares, stopped ones and finished jobs.
    retired: NodeSet,
}

/// One event of the hosts, and the interface through which a protocol handles it.
#[doc(hidden)]
pub struct Hosts<'a, P: Protocol> {
    pub(crate) event: HostEvent,
    pub(crate) config: &'a P::Config,
    core: &'a mut Core<PayloadStore<P>>,
}

/// The state of a node, as far as faults decide it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeState {
    /// It changes with each crash.
    pub(crate) incarnation: u16,
    pub(crate) is_down: bool,
    /// Whether its latest crash was a power failure.
    pub(crate) has_lost_power: bool,
}

impl RunSetup {
    pub(crate) fn seed_of_latencies(&self) -> Option<Seed> {
        let key = ChoiceKey::new(NodeId(0), LATENCIES_CHOICE, Topic::NONE, 1);
        self.script.listed_choice(key).map(Seed)
    }
}

impl Core {
    pub(super) fn host_state(&mut self) -> &mut HostState {
        self.hosts.as_mut().expect("the protocol has hosts")
    }

    /// Prepares the hosts of a new run, if the protocol has any.
    pub(super) fn reset_hosts(&mut self) {
        if self.catalog.has_hosts() {
            self.hosts = Some(Box::new(HostState {
                clients: vec![ClientGate::default(); self.setup.workload.clients().into()],
                disks: vec![HostDisk::default(); self.runtimes.len()],
                ..HostState::default()
            }));
            self.notify_hosts(HostEvent::Started);
        }
    }

    /// Takes the draws of another seed, if the script of a cluster names one.
    pub(super) fn borrow_latencies(&mut self) {
        if self.catalog.has_hosts()
            && let Some(seed) = self.setup.seed_of_latencies()
        {
            self.random.borrow_draws(seed);
        }
    }

    /// Lets the hosts handle an event at once, if the protocol has any.
    #[inline]
    pub(super) fn notify_hosts(&mut self, event: HostEvent) {
        if self.hosts.is_some() {
            self.schedule_event(self.now(), EventClass::Fault, Event::Host(event));
        }
    }

    /// Keeps an effect that a trigger can follow, for `shrink` and for stories.
    fn record_host_effect(&mut self, node: NodeId, kind: HostEffectKind, topic: Topic) {
        if self.observer.trace().is_recording_all() {
            let effect = HostEffect { at: self.now(), node, kind, topic };
            self.observer.trace_mut().details_mut().host_effects.push(effect);
        }
    }

    /// Runs the triggers on both sides of a moment. Returns whether its node is still up.
    fn run_host_triggers(&mut self, site: FaultTriggerPoint, phases: &[TriggerPhase]) -> bool {
        for phase in phases {
            if self.faults.may_trigger(site.event, site.label)
                && self.run_triggers(*phase, site, &mut MessageFaults::default())
                    == HandlerFlow::Crash
            {
                self.crash_in_handler(site.node);
            }
        }
        !self.runtime(site.node).is_down()
    }
}

impl<P: Protocol> World<P> {
    #[cold]
    #[inline(never)]
    pub(super) fn dispatch_to_hosts(&mut self, event: HostEvent) {
        let event = match event {
            HostEvent::Chaos(number) => return self.core.handle_chaos_event(number),
            HostEvent::Arrived(parcel) => match self.core.admit_parcel(parcel) {
                Some(event) => event,
                None => return,
            },
            HostEvent::Request(op, node) => {
                self.core.announce_request(op, node);
                event
            }
            HostEvent::Alarm(number) => {
                self.core.host_state().alarms.remove(&number);
                let now = self.core.now();
                self.core.observer.trace_mut().hash_unrecorded([now.as_nanos(), number.into()]);
                event
            }
            _ => event,
        };
        let hosts = &mut Hosts { event, config: self.config.as_ref(), core: &mut self.core };
        self.states[0].on_host_event(hosts);
    }
}

impl<P: Protocol> Hosts<'_, P> {
    /// Returns the context of a node, for calls that are no effects.
    pub(crate) fn node(&mut self, node: NodeId) -> Ctx<'_, P> {
        Ctx::new(node, self.config, self.core)
    }

    pub(crate) fn now(&self) -> Time {
        self.core.now()
    }

    pub(crate) fn setup(&self) -> &RunSetup {
        &self.core.setup
    }

    pub(crate) fn catalog(&self) -> &Catalog {
        &self.core.catalog
    }

    pub(crate) fn node_state(&mut self, node: NodeId) -> NodeState {
        let runtime = self.core.runtime(node);
        NodeState {
            incarnation: runtime.incarnation,
            is_down: runtime.is_down(),
            has_lost_power: runtime.last_crash_mode != CrashMode::KeepCache,
        }
    }

    /// Returns whether a pause keeps a node's threads from running, and counts that as its effect.
    pub(crate) fn is_held_by_pause(&mut self, node: NodeId) -> bool {
        let rule = self.core.runtime(node).paused_by;
        rule.inspect(|rule| self.core.count_fault_effect(*rule)).is_some()
    }

    /// Returns the time that a slow node loses after each step.
    pub(crate) fn slowdown(&mut self, node: NodeId) -> Duration {
        let Some((delay, rule)) = self.core.runtime(node).slowdown else { return Duration::ZERO };
        self.core.count_fault_effect(rule);
        delay
    }

    /// Returns whether any fault rule has fired.
    pub(crate) fn has_injected_fault(&self) -> bool {
        self.core.faults.rule_counts().iter().any(|counts| 0 < counts.fired)
    }

    /// Reads the clocks of a host.
    pub(crate) fn clocks(&mut self, host: Endpoint) -> HostClocks {
        let now = self.now();
        let clock = self.core.host_clock(host);
        if let Some(runtime) = self.core.runtimes.get_mut(usize::from(host.0))
            && let Some(rule) = runtime.clock.jumped_by.take()
        {
            self.core.count_fault_effect(rule);
        }
        let (offset, drift) = clock.offset_and_drift();
        HostClocks {
            elapsed: drift.scale(now.saturating_since(Time::ZERO)),
            offset: offset.as_nanos(),
        }
    }

    /// Returns the first time at which a host's monotonic clock has reached a reading.
    pub(crate) fn time_of(&self, host: Endpoint, elapsed: Duration) -> Time {
        let clock = self.core.host_clock(host);
        let (_, drift) = clock.offset_and_drift();
        let horizon = self.core.end.saturating_since(Time::ZERO);
        let mut time = clock.true_duration(elapsed);
        // The two conversions round independently.
        while time < horizon && drift.scale(time) < elapsed {
            time += Duration::from_nanos(1);
        }
        Time::ZERO.checked_add(time).unwrap_or(Time::MAX)
    }

    /// Replaces the alarm with this number. `None` cancels it.
    pub(crate) fn set_alarm(&mut self, number: u32, at: Option<Time>) {
        let now = self.now();
        let at = at.map(|at| at.max(now)).filter(|at| *at < Time::MAX);
        let old = self.core.host_state().alarms.get(&number).copied();
        if old.map(|alarm| alarm.at) == at {
            return;
        }
        if let Some(alarm) = old {
            self.core.scheduler.cancel(alarm.slot);
            self.core.host_state().alarms.remove(&number);
        }
        if let Some(at) = at {
            let event = Event::Host(HostEvent::Alarm(number));
            let slot = self.core.schedule_event(at, EventClass::Timer, event);
            self.core.host_state().alarms.insert(number, Alarm { at, slot });
        }
    }

    /// Draws a number below `bound`, which a script can list.
    pub(crate) fn draw(&mut self, label: &str, topic: Topic, bound: u64) -> u64 {
        let draw = |random| below(random, bound);
        self.core.draw_choice(NodeId(0), label, topic, ChoiceKind::Free, draw)
    }

    /// Counts a step that triggers no fault, because a driver has reached it.
    pub(crate) fn count_step(&mut self, step: u16) {
        self.core.observer.counters_mut().steps[usize::from(step)] += 1;
    }

    /// Notes that a program has an assertion that is to be reached, and counts if it has been.
    pub(crate) fn count_assertion(&mut self, message: &'static str, is_reached: bool) {
        let counts = &mut self.core.observer.counters_mut().assertions;
        *counts.entry_or_default(message) += u64::from(is_reached);
    }

    /// Marks that a node has reached a step, which may trigger faults.
    pub(crate) fn reach_step(&mut self, node: NodeId, step: u16, topic: Topic) {
        self.reach_step_with(node, step, topic, |_| {});
    }

    /// Like `reach_step`, and reports facts as part of that event.
    pub(crate) fn reach_step_with(
        &mut self,
        node: NodeId,
        step: u16,
        topic: Topic,
        describe: impl FnOnce(&mut Facts),
    ) {
        self.core.observer.counters_mut().steps[usize::from(step)] += 1;
        self.core.host_state().last_at_step.insert(step, node);
        let ends = (node.into(), node.into());
        self.core.cause = self.core.trace_event(TraceKind::Step, ends, step, 0, String::new);
        self.node(node).annotate(describe);
        self.core.record_host_effect(node, HostEffectKind::Step(step), topic);
        let site = FaultTriggerPoint { topic, ..FaultTriggerPoint::step(node, step) };
        self.core.run_host_triggers(site, &[TriggerPhase::Before, TriggerPhase::After]);
    }

    /// Reports facts about a node to the checkers.
    pub(crate) fn emit(&mut self, node: NodeId, describe: impl FnOnce(&mut Facts)) {
        self.core.cause = self.core.observer.trace().latest();
        self.node(node).annotate(describe);
    }

    /// Like `emit`, in an event of their own. `text` completes "the node …".
    pub(crate) fn note(&mut self, node: NodeId, text: &str, describe: impl FnOnce(&mut Facts)) {
        self.trace_note(node.into(), || text.to_owned());
        self.emit(node, describe);
    }

    /// Adds an event that only a trace shows. Its text completes "the host …".
    pub(crate) fn trace_note(&mut self, host: Endpoint, text: impl FnOnce() -> String) {
        self.core.trace_event(TraceKind::Step, (host, host), UNNAMED_STEP, 0, text);
    }

    /// Returns whether the run keeps the notes of `record`.
    pub(crate) fn is_recording(&self) -> bool {
        self.core.observer.trace().is_recording_all()
    }

    /// Adds a note for stories and the merged log.
    pub(crate) fn record(&mut self, host: Endpoint, activity: impl FnOnce() -> HostActivity) {
        if self.is_recording() {
            let at = self.now();
            let trace = self.core.observer.trace_mut();
            let note = HostNote { at, after: trace.latest(), host, activity: activity() };
            trace.details_mut().host_notes.push(note);
        }
    }

    /// Returns whether this is a near run or a calm script, whose length a search has usually chosen.
    pub(crate) fn is_shrunk_run(&self) -> bool {
        let setup = self.setup();
        setup.script.otherwise == ScriptFallback::Calm || setup.variation.is_some()
    }

    /// Tells stories that a node's program has opened these files for reading.
    pub(crate) fn note_opened_files(&mut self, node: NodeId, paths: &[String]) {
        if !paths.is_empty() {
            self.core.cause = self.core.observer.trace().latest();
            self.node(node).note_opened_files(paths);
        }
    }

    /// Starts the faults of chaos, if the scenario has it. Fails with their end if that has passed.
    pub(crate) fn begin_chaos(&mut self) -> Result<(), Time> {
        self.core.begin_cluster_chaos()
    }

    /// Tells chaos about an effect of a server, at which it may aim a crash.
    pub(crate) fn reach_site(&mut self, node: NodeId, site: impl FnOnce() -> HostSite) {
        if !self.core.runtime(node).is_down() {
            self.core.reach_site(node, site);
        }
    }

    /// Returns whether the servers sync all files when `setup` ends, as in most seeds of chaos.
    pub(crate) fn draws_writeback(&mut self) -> bool {
        let has_chaos = self.setup().chaos.is_some();
        let draw = |random| u64::from(has_chaos && below(random, 100) < WRITEBACK_PERCENT);
        self.core.draw_choice(NodeId(0), WRITEBACK_CHOICE, Topic::NONE, ChoiceKind::Free, draw) != 0
    }

    /// Lets the run last at least until this time.
    pub(crate) fn extend_run(&mut self, until: Time) {
        self.core.end = self.core.end.max(until);
    }

    /// Ends the run after the current instant.
    pub(crate) fn end_run(&mut self) {
        self.core.end = self.core.end.min(self.now());
    }
}

impl Core {
    fn host_clock(&self, host: Endpoint) -> super::sim::clock::Clock {
        match self.runtimes.get(usize::from(host.0)) {
            Some(runtime) => runtime.clock,
            None => self.client_clock(host),
        }
    }
}
