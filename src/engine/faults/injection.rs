//! Fault injection: matches triggers, draws targets, enforces the budget and counts effects.
//!
//! ```text
//!   run_triggers(phase, site) ────▶ inject(rule) ──▶ crash · pause · partition · slow · jump …
//!   Event::Inject (timed rules) ──▶      │
//!                                        └─▶ refused, if a random rule exceeds the budget
//! ```
//!
//! A node cannot be torn down while its handler runs. The crash is stored as a `PendingCrash`, the
//! handler's later effects are discarded, and the node crashes when it returns. A timed crash can
//! use the same mechanism on the node's next handler: effects share one instant, so no time could
//! select a point between them.
//!
//! All of this is off the hot path. An event that no rule watches costs one load and one test.

use super::{
    CrashPoint, EventFilter, FaultDuration, FaultRule, FaultTarget, SurvivingData,
    pending::{PendingCrash, PendingSyncFailure},
    script::ScriptFallback,
};
use crate::{
    base::draws::{DrawKey, below, name_hash},
    engine::{
        events::{
            custom::{CustomType as _, ValueRole},
            facts::LeftFaulty,
        },
        network::ActivePartition,
        observe::{trace::details::EntryDetails, watch::Progress},
        prelude::*,
        sim::{
            effects::HandlerFlow,
            node::{DOWN, PAUSED},
        },
    },
};
use std::sync::Arc;

/// Whether a fault is triggered before or after the matching event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TriggerPhase {
    Before,
    After,
}

/// A point in the run, such as a send or a log force, against which fault triggers are matched.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FaultTriggerPoint {
    pub(crate) event: TriggerEvent,
    pub(crate) label: u16,
    pub(crate) node: NodeId,
    pub(crate) peer: Option<NodeId>,
    pub(crate) topic: Topic,
}

impl FaultTriggerPoint {
    pub(crate) fn step(node: NodeId, step: u16) -> Self {
        Self { event: TriggerEvent::Step, label: step, node, peer: None, topic: Topic::NONE }
    }
}

/// The faults injected into one message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MessageFaults {
    pub(crate) lost: Option<LossReason>,
    pub(crate) delay: Duration,
    pub(crate) copies: u16,
    /// Whether the message travels over TCP, which repairs the faults of packets.
    pub(crate) is_segment: bool,
    /// Whether the loss is a broken connection, so that TCP sends nothing again.
    pub(crate) breaks_connection: bool,
    /// The number of copies that a proxy has sent again, which TCP does not discard.
    pub(crate) resent_copies: u16,
}

fn matches(filter: &EventFilter, site: FaultTriggerPoint) -> bool {
    let among = |nodes: &[NodeId], node| nodes.is_empty() || nodes.contains(&node);
    filter.watch == site.event
        && filter.label.is_none_or(|label| label == site.label)
        && among(&filter.nodes, site.node)
        && (filter.peers.is_empty() || site.peer.is_some_and(|peer| filter.peers.contains(&peer)))
        && filter.topic.is_none_or(|topic| topic == site.topic.0)
}

impl Core {
    /// Fires every fault rule whose trigger matches this point in the run.
    #[cold]
    pub(crate) fn run_triggers(
        &mut self,
        phase: TriggerPhase,
        site: FaultTriggerPoint,
        faults: &mut MessageFaults,
    ) -> HandlerFlow {
        let setup = Arc::clone(&self.setup);
        let mut flow = HandlerFlow::Continue;
        for index in 0..self.faults.triggered_rules().len() {
            let rule = self.faults.triggered_rules()[index];
            let definition = &setup.rules[usize::from(rule)];
            if let FaultCondition::Inside(filter, nth, effects) = &definition.when {
                let is_match = phase == TriggerPhase::Before && matches(filter, site);
                if is_match && self.faults.count_match(rule, *nth) {
                    self.inject_inside_handler(rule, site.node, *effects);
                }
                continue;
            }
            let fires = match &definition.when {
                FaultCondition::Before(filter, nth) if phase == TriggerPhase::Before => {
                    matches(filter, site) && self.faults.count_match(rule, *nth)
                }
                FaultCondition::After(filter, nth) if phase == TriggerPhase::After => {
                    matches(filter, site) && self.faults.count_match(rule, *nth)
                }
                FaultCondition::EachMessage { chance, pattern: filter }
                    if phase == TriggerPhase::Before =>
                {
                    matches(filter, site) && self.faults.count_opportunity(rule) && {
                        let key = self.message_rule_key(rule, site);
                        self.draw_firing(rule, *chance, key)
                    }
                }
                _ => false,
            };
            if fires && phase == TriggerPhase::Before && self.observer.is_recording() {
                self.log_triggering_send(rule, site, faults);
            }
            if fires && self.inject(rule, Some(site.node), faults) == HandlerFlow::Crash {
                flow = HandlerFlow::Crash;
            }
        }
        flow
    }

    fn message_rule_key(&self, rule: u16, site: FaultTriggerPoint) -> DrawKey {
        let name_hash = |node: NodeId| self.random.name_hash(node);
        let link =
            name_hash(site.node) ^ site.peer.map_or(0, |peer| name_hash(peer).rotate_left(23));
        let label = self.catalog.message_hashes[usize::from(site.label)];
        self.random.key(Purpose::Faults, [self.faults.id_hash(rule), link, label, site.topic.0])
    }

    /// Makes the random draw for a named parameter of the fault that is being injected.
    pub(crate) fn draw_param(&self, rule: u16, param: &str) -> u64 {
        let id_hash = self.faults.id_hash(rule);
        let injection_key = self.faults.injection_key(rule);
        self.random.key(Purpose::Faults, [id_hash, name_hash(param), injection_key, 0]).word(0, 0)
    }

    /// Decides at random whether a fault rule fires at the event identified by `key`. The first rule
    /// of a volley draws for all.
    pub(super) fn draw_firing(&mut self, rule: u16, chance: Probability, key: DrawKey) -> bool {
        let first = self.faults.volley(rule).start;
        let random =
            if rule == first { self.random.draw(key) } else { self.faults.injection_key(first) };
        self.faults.set_injection_key(rule, random);
        chance.happens(random)
    }

    pub(super) fn draw_duration(&self, rule: u16, duration: &FaultDuration) -> Option<Duration> {
        match duration {
            FaultDuration::For(distribution) => {
                Some(distribution.sample(self.draw_param(rule, "span")))
            }
            FaultDuration::Forever => None,
        }
    }

    /// Draws the time at which a fault that starts now ends; `Time::MAX` if it never does.
    fn draw_end(&self, rule: u16, duration: &FaultDuration) -> Time {
        self.draw_duration(rule, duration).map_or(Time::MAX, |duration| self.now() + duration)
    }

    pub(super) fn draw_target(
        &self,
        rule: u16,
        target: &FaultTarget,
        actor: Option<NodeId>,
    ) -> NodeId {
        match target {
            FaultTarget::Actor => actor.expect("only a triggered rule names the actor"),
            FaultTarget::OneOf(nodes) => {
                nodes[below(self.draw_param(rule, "who"), nodes.len() as u64) as usize]
            }
        }
    }

    /// Counts an observable effect of a fault rule, and notifies the checkers of the first one.
    /// They hear of every effect of a chaos rule, since the scenario does not say when those end.
    pub(crate) fn count_fault_effect(&mut self, rule: u16) {
        if self.faults.count_effect(rule) || self.faults.is_chaos(rule) {
            let event = self.observer.trace().latest();
            self.signal(event, SignalKind::Disturbed);
        }
    }

    /// Notifies the checkers that a pause, partition or slowdown lasted until now, so that they can
    /// measure recovery from its end.
    pub(crate) fn signal_outage(&mut self) {
        if self.faults.is_disturbed() {
            self.signal(self.observer.trace().latest(), SignalKind::Disturbed);
        }
    }

    /// Calls [`Self::signal_outage`] if a pause, partition or slowdown is still active.
    pub(crate) fn signal_active_outage(&mut self) {
        let mut nodes = self.runtimes.iter();
        if nodes.any(|node| node.status & PAUSED != 0 || node.is_slow())
            || self.network.has_link_faults()
        {
            self.signal_outage();
        }
    }

    /// Injects the fault that a fault rule specifies. `actor` is the node where the trigger fired.
    /// If the result is a crash, the caller must carry out that node's pending crash.
    pub(crate) fn inject(
        &mut self,
        rule: u16,
        actor: Option<NodeId>,
        faults: &mut MessageFaults,
    ) -> HandlerFlow {
        let setup = Arc::clone(&self.setup);
        let definition = &setup.rules[usize::from(rule)];
        if !self.faults.is_enabled(rule)
            || self.faults.has_expired(rule, &definition.what, self.now())
        {
            return HandlerFlow::Continue;
        }
        if !setup.last_at_steps.is_empty() {
            let Some(aimed) = self.aim_at_last(definition) else { return HandlerFlow::Continue };
            return self.inject_as(rule, &aimed, actor, faults);
        }
        let at_actor = actor.and_then(|actor| self.chaos_partition_at(rule, actor));
        self.inject_as(rule, at_actor.as_ref().unwrap_or(definition), actor, faults)
    }

    /// Like `inject`, for a rule whose definition was completed when it fired.
    pub(super) fn inject_as(
        &mut self,
        rule: u16,
        definition: &FaultRule,
        actor: Option<NodeId>,
        faults: &mut MessageFaults,
    ) -> HandlerFlow {
        if !matches!(
            definition.when,
            FaultCondition::EachMessage { .. } | FaultCondition::EachForce { .. }
        ) {
            self.faults.key_injection_by_ordinal(rule);
        }
        let is_budgeted = definition.when.is_random()
            || self.faults.is_chaos(rule)
            || self.setup.budgeted_rules.contains(&rule);
        if is_budgeted && self.exceeds_budget(rule, &definition.what, actor) {
            self.refuse(rule, &definition.id);
            return HandlerFlow::Continue;
        }
        if self.observer.is_recording() {
            self.log_injection(rule, definition, actor, faults);
        }
        if !self.faults.is_chaos(rule) {
            self.begin_outage(rule, &definition.what, actor);
        }
        let flow = self.apply_fault(rule, &definition.what, actor, faults);
        self.faults.count_fired(rule);
        self.check_faults_ended();
        flow
    }

    /// Counts and traces a fault that the budget does not allow.
    fn refuse(&mut self, rule: u16, id: &str) {
        self.faults.count_refused(rule);
        let no_endpoints = (Endpoint::default(), Endpoint::default());
        self.trace_event(TraceKind::Refuse, no_endpoints, rule, 0, || id.to_owned());
        self.trace_details(|| EntryDetails::Fault(rule));
    }

    /// Starts to record the work that a lasting fault meets.
    fn begin_outage(&mut self, rule: u16, action: &FaultAction, actor: Option<NodeId>) {
        let until = match action {
            // Such a crash waits for a handler.
            FaultAction::Crash { cut: CrashPoint::Effects(_), .. }
            | FaultAction::JumpClock { .. } => Time::MAX,
            FaultAction::Crash { down: span, .. }
            | FaultAction::Pause { span, .. }
            | FaultAction::Slow { span, .. }
            | FaultAction::StallDisk { span, .. }
            | FaultAction::Cut { span, .. }
            | FaultAction::SlowLink { span, .. } => self.draw_end(rule, span),
            FaultAction::BadDisk { .. }
            | FaultAction::FailForce { .. }
            | FaultAction::Lose
            | FaultAction::Delay(_)
            | FaultAction::Duplicate(_) => return,
        };
        self.observer.record.tally.activity.begin_outage(rule, until, actor);
    }

    /// Arranges a crash after `effects_left` effects of the next handler, or at its end.
    fn inject_inside_handler(&mut self, rule: u16, node: NodeId, effects_left: u32) {
        let setup = Arc::clone(&self.setup);
        let definition = &setup.rules[usize::from(rule)];
        let FaultAction::Crash { down, disk, keeps: surviving, .. } = &definition.what else {
            unreachable!("only a crash can interrupt a handler")
        };
        self.faults.key_injection_by_ordinal(rule);
        let is_budgeted = setup.budgeted_rules.contains(&rule);
        if is_budgeted && self.exceeds_budget(rule, &definition.what, Some(node)) {
            return self.refuse(rule, &definition.id);
        }
        if self.observer.is_recording() {
            self.log_injection(rule, definition, Some(node), &MessageFaults::default());
        }
        self.faults.count_fired(rule);
        let crash = PendingCrash { effects_left, ..self.draw_crash(rule, down, *disk, *surviving) };
        self.runtime(node).set_pending_crash(Some(crash));
    }

    /// Builds an immediate crash for a fault rule that is firing, with a randomly drawn downtime.
    fn draw_crash(
        &self,
        rule: u16,
        downtime: &FaultDuration,
        mode: CrashMode,
        surviving: SurvivingData,
    ) -> PendingCrash {
        PendingCrash {
            rule,
            effects_left: 0,
            at_end: true,
            surviving,
            injection_key: self.faults.injection_key(rule),
            handler: None,
            downtime: self.draw_duration(rule, downtime),
            mode,
        }
    }

    fn apply_fault(
        &mut self,
        rule: u16,
        action: &FaultAction,
        actor: Option<NodeId>,
        faults: &mut MessageFaults,
    ) -> HandlerFlow {
        match action {
            FaultAction::Crash { node, down, cut: crash_point, disk, keeps: surviving } => {
                let node = self.draw_target(rule, node, actor);
                let crash = self.draw_crash(rule, down, *disk, *surviving);
                return self.crash_now_or_later(node, actor, crash, *crash_point);
            }
            FaultAction::Pause { node, span: duration } => {
                self.pause(rule, self.draw_target(rule, node, actor), duration);
            }
            FaultAction::Slow { node, span: duration, service } => {
                self.slow_node(rule, self.draw_target(rule, node, actor), duration, *service);
            }
            FaultAction::StallDisk { node, span: duration } => {
                let node = self.draw_target(rule, node, actor);
                let until = self.draw_end(rule, duration);
                self.storage(node).inject_stall(until, rule);
                self.trace_fault(node, rule);
            }
            FaultAction::BadDisk { node, how: fault, span: duration } => {
                let node = self.draw_target(rule, node, actor);
                let until = self.draw_end(rule, duration);
                self.inject_disk_fault(rule, node, fault, until);
                self.note_host_disk_fault(rule, node, fault);
                self.trace_fault(node, rule);
            }
            FaultAction::FailForce { node, down, keeps: surviving } => {
                let node = self.draw_target(rule, node, actor);
                let down = self.draw_duration(rule, down);
                let surviving = *surviving;
                let injection_key = self.faults.injection_key(rule);
                let failure = PendingSyncFailure { rule, injection_key, downtime: down, surviving };
                self.storage(node).inject_sync_failure(failure);
                self.trace_fault(node, rule);
            }
            FaultAction::Cut { groups, span: duration, direction, held: mode } => {
                self.start_partition(rule, duration, |id, until| ActivePartition {
                    id,
                    rule,
                    groups: groups.clone(),
                    direction: *direction,
                    held: *mode,
                    until,
                });
            }
            FaultAction::SlowLink { from, to, factor, span: duration } => {
                self.slow_link(rule, from, to, *factor, duration);
            }
            FaultAction::JumpClock { node, by } => {
                let node = self.draw_target(rule, node, actor);
                self.runtime(node).clock.jump(*by, rule);
                self.notify_hosts(crate::engine::hosts::HostEvent::Changed(node));
                if self.capture.is_some() {
                    self.record_clock_jump(node, rule);
                }
                self.trace_fault(node, rule);
            }
            FaultAction::Lose | FaultAction::Delay(_) | FaultAction::Duplicate(_) => {
                self.add_message_fault(rule, action, faults);
            }
        }
        HandlerFlow::Continue
    }

    fn add_message_fault(&mut self, rule: u16, action: &FaultAction, faults: &mut MessageFaults) {
        let is_above_tcp = self.is_above_tcp(rule, faults);
        match action {
            FaultAction::Lose => {
                faults.lost = Some(LossReason::Dropped);
                faults.breaks_connection |= is_above_tcp;
            }
            FaultAction::Duplicate(copies) if is_above_tcp => {
                faults.copies += copies;
                faults.resent_copies += copies;
            }
            FaultAction::Delay(distribution) => {
                faults.delay += distribution.sample(self.draw_param(rule, "delay"));
            }
            // A scenario is warned of its own fault without an effect, but not of those of chaos.
            FaultAction::Duplicate(_) if faults.is_segment && !self.faults.is_chaos(rule) => {
                return;
            }
            FaultAction::Duplicate(copies) => faults.copies += copies,
            FaultAction::Crash { .. }
            | FaultAction::Pause { .. }
            | FaultAction::Slow { .. }
            | FaultAction::StallDisk { .. }
            | FaultAction::BadDisk { .. }
            | FaultAction::FailForce { .. }
            | FaultAction::Cut { .. }
            | FaultAction::SlowLink { .. }
            | FaultAction::JumpClock { .. } => unreachable!("not a message fault"),
        }
        self.count_fault_effect(rule);
    }

    fn trace_fault(&mut self, node: NodeId, rule: u16) {
        let setup = Arc::clone(&self.setup);
        let endpoint = Endpoint::from(node);
        self.trace_event(TraceKind::Disturb, (endpoint, endpoint), rule, 0, || {
            let rule = &setup.rules[usize::from(rule)];
            format!("{} ({})", rule.what.class(), rule.id)
        });
        self.trace_details(|| EntryDetails::Fault(rule));
    }

    /// Crashes a node now, or leaves the crash pending for its current or next handler.
    fn crash_now_or_later(
        &mut self,
        node: NodeId,
        actor: Option<NodeId>,
        mut crash: PendingCrash,
        crash_point: CrashPoint,
    ) -> HandlerFlow {
        if self.runtime(node).is_down() {
            return HandlerFlow::Continue; // It fired, and had no effect.
        }
        if actor == Some(node) {
            self.runtime(node).set_pending_crash(Some(crash));
            return HandlerFlow::Crash;
        }
        if let Some(effects) = self.draw_crash_point(crash.rule, actor, crash_point) {
            crash.effects_left = effects;
            self.runtime(node).set_pending_crash(Some(crash));
            return HandlerFlow::Continue;
        }
        self.crash(node, crash);
        HandlerFlow::Continue
    }

    /// Returns the number of effects that the next handler performs before the crash; `None` to
    /// crash immediately.
    pub(super) fn draw_crash_point(
        &self,
        rule: u16,
        actor: Option<NodeId>,
        crash_point: CrashPoint,
    ) -> Option<u32> {
        const EFFECTS_MAX: u64 = 6;
        let random = self.draw_param(rule, "cut");
        let scheduled = matches!(self.setup.rules[usize::from(rule)].when, FaultCondition::At(_));
        match crash_point {
            // Hosts have no handlers, and any time falls between two of their calls.
            _ if self.hosts.is_some() => None,
            CrashPoint::Effects(effects) => Some(effects),
            CrashPoint::Anywhere if actor.is_none() && !scheduled && random >> 63 == 1 => {
                Some(below(random << 1, EFFECTS_MAX) as u32)
            }
            CrashPoint::Anywhere | CrashPoint::Boundary => None,
        }
    }

    /// Carries out a node's pending crash in the middle of a handler.
    pub(crate) fn crash_in_handler(&mut self, node: NodeId) {
        let crash = self.runtime(node).take_pending_crash().expect("the node has a pending crash");
        self.observer.counters_mut().nodes.cut_handlers += 1;
        if !crash.at_end {
            self.faults.count_fired(crash.rule);
        }
        if self.observer.is_recording() {
            self.log_handler_crash(&crash, node);
        }
        self.crash(node, crash);
    }

    /// Resolves a crash that is still pending after a handler and its deferred effects: carries it
    /// out if `at_end` is set, and otherwise cancels it.
    #[inline]
    pub(crate) fn end_handler(&mut self, node: NodeId) {
        match self.runtime(node).take_pending_crash() {
            Some(crash) if crash.at_end => self.crash(node, crash),
            _ => {}
        }
    }

    /// Crashes a node. It loses its memory and timers; messages already sent stay in flight.
    pub(crate) fn crash(&mut self, node: NodeId, mut crash: PendingCrash) {
        if self.capture.is_some() {
            crash.mode = self.choose_crash_mode().unwrap_or(crash.mode);
        }
        let forcing = !self.runtime(node).parked.is_empty();
        let unsynced = self.describe_unsynced_records(node);
        self.withdraw_unfinished_replay(node);
        self.drop_volatile_state(node);
        let survived = match crash.mode {
            CrashMode::KeepCache => {
                let now = self.now();
                self.storage(node).crash_process(now);
                self.cut_killed_write(node, forcing);
                SurvivingData::default()
            }
            CrashMode::Keep | CrashMode::Wipe => self.lose_power(node, &crash),
        };
        if crash.mode == CrashMode::Wipe {
            self.storage(node).wipe();
        }
        self.discard_records(node);
        if self.observer.is_recording() {
            let rule = crash.rule;
            let injection_key = crash.injection_key;
            self.observer.log_decision(RandomDecision::Kept {
                rule,
                strike: injection_key,
                keeps: survived,
            });
        }
        self.observer.record.tally.activity.add_crash(node);
        let counts = &mut self.observer.counters_mut().nodes;
        counts.crashes += 1;
        counts.during_force += u64::from(forcing);
        let endpoint = Endpoint::from(node);
        let description = || describe_crash_mode(crash.mode).to_owned();
        self.cause = self.trace_event(
            TraceKind::Crash,
            (endpoint, endpoint),
            0,
            u64::from(crash.rule),
            description,
        );
        self.trace_details(|| EntryDetails::Fault(crash.rule));
        if crash.mode != CrashMode::Wipe {
            self.record_lost_records(node, unsynced);
        }
        if self.records_disks() {
            self.end_exposures(node, TraceKind::Crash);
        }
        self.count_fault_effect(crash.rule);
        self.signal(self.cause, SignalKind::Crashed(node));
        self.watch(Progress::Crashed(node));
        let permanently_down = crash.downtime.is_none()
            && self.setup.rules[usize::from(crash.rule)].what.is_permanent_crash();
        let runtime = self.runtime(node);
        (runtime.last_crash_mode, runtime.permanently_down) = (crash.mode, permanently_down);
        if let Some(down) = crash.downtime {
            let incarnation = runtime.incarnation;
            self.schedule_event(
                self.now() + down,
                EventClass::Fault,
                Event::Boot { node, incarnation },
            );
        }
        self.faults.record_crash(crash.mode, permanently_down);
        self.check_faults_ended();
    }

    /// Applies a power failure. A prefix of the unsynced log and a subset of the unsynced sectors
    /// survive.
    fn lose_power(&mut self, node: NodeId, crash: &PendingCrash) -> SurvivingData {
        let name_hash = self.random.name_hash(node);
        let rule = self.faults.id_hash(crash.rule);
        let key = self.random.key(Purpose::Disk, [name_hash, 1, rule, crash.injection_key]);
        let fault_free = self.setup.script.otherwise == ScriptFallback::Calm;
        let surviving =
            if self.capture.is_some() { self.choose_surviving_records(node) } else { None };
        let log = self.storage(node).log_mut();
        let log_counts = match surviving.or(crash.surviving.records) {
            Some(surviving) => log.crash_keeping(surviving),
            None if fault_free => log.crash_keeping(0),
            None => log.crash(key.word(0, 0)),
        };
        if log_counts.lost_acknowledged > 0 {
            self.count_fake_sync_loss(node);
        }
        let files = self.crash_files(node, crash, key);
        let counts = &mut self.observer.counters_mut().nodes;
        counts.records_lost += u64::from(log_counts.lost);
        counts.records_kept += u64::from(log_counts.kept);
        SurvivingData { records: Some(log_counts.kept), sectors: files.sectors, names: files.names }
    }

    pub(crate) fn drop_volatile_state(&mut self, node: NodeId) {
        let now = self.now();
        let runtime = self.runtime(node);
        runtime.incarnation += 1;
        runtime.pause_generation += 1; // A pause does not outlive the process.
        runtime.status = DOWN;
        runtime.paused_by = None;
        runtime.unslowed_end = None;
        runtime.set_pending_crash(None);
        runtime.finished_while_paused.clear();
        runtime.running_handlers.clear();
        runtime.triggers_ran = false;
        runtime.storage.drop_queued_work(now);
        runtime.parked.clear();
        runtime.deferred_writes = 0;
        while let Some(effect) = self.runtime(node).deferred.pop_front() {
            self.discard_effect(effect);
        }
        let mut timers = std::mem::take(&mut self.runtime(node).timers);
        timers.iter().for_each(|timer| self.unschedule_timer(*timer));
        timers.clear();
        self.runtime(node).timers = timers;
        let serving = self.runtime(node).in_service.take();
        let mut inbox = std::mem::take(&mut self.runtime(node).inbox);
        for queued in serving.into_iter().chain(inbox.drain(..)) {
            match queued.event {
                Event::Timer { timer, .. } => self.payloads.discard(Payload::Timer(timer)),
                _ => self.drop_event(node, &queued, LossReason::Dead),
            }
        }
        self.runtime(node).inbox = inbox;
        self.stop_host(node);
    }

    fn pause(&mut self, rule: u16, node: NodeId, duration: &FaultDuration) {
        if self.runtime(node).status & (DOWN | PAUSED) != 0 {
            return;
        }
        let duration = self.draw_duration(rule, duration);
        let runtime = self.runtime(node);
        runtime.status |= PAUSED;
        runtime.paused_by = Some(rule);
        runtime.pause_generation += 1;
        let generation = runtime.pause_generation;
        self.trace_local(node, TraceKind::Pause, u64::from(rule));
        self.trace_details(|| EntryDetails::Fault(rule));
        if let Some(duration) = duration {
            self.schedule_event(
                self.now() + duration,
                EventClass::Fault,
                Event::Resume { node, generation },
            );
        }
    }

    fn slow_node(&mut self, rule: u16, node: NodeId, duration: &FaultDuration, service: Duration) {
        let duration = self.draw_duration(rule, duration);
        let runtime = self.runtime(node);
        runtime.slowdown = Some((service, rule));
        runtime.slowdown_generation += 1;
        let generation = runtime.slowdown_generation;
        self.trace_fault(node, rule);
        if let Some(duration) = duration {
            self.schedule_event(
                self.now() + duration,
                EventClass::Fault,
                Event::EndSlowdown { node, generation },
            );
        }
    }

    fn start_partition(
        &mut self,
        rule: u16,
        duration: &FaultDuration,
        make: impl FnOnce(u32, Time) -> ActivePartition,
    ) {
        let until = self.draw_end(rule, duration);
        let id = self.network.start_partition(|id| make(id, until));
        let no_endpoints = (Endpoint::default(), Endpoint::default());
        let setup = Arc::clone(&self.setup);
        self.trace_event(TraceKind::Cut, no_endpoints, rule, u64::from(id), || {
            setup.rules[usize::from(rule)].id.clone()
        });
        self.trace_details(|| EntryDetails::Fault(rule));
        if until < Time::MAX {
            self.schedule_event(until, EventClass::Fault, Event::EndPartition(id));
        }
    }

    fn slow_link(
        &mut self,
        rule: u16,
        from: &[NodeId],
        to: &[NodeId],
        factor: u32,
        duration: &FaultDuration,
    ) {
        let duration = self.draw_duration(rule, duration);
        let id = self.network.start_slowdown(rule, from, to, factor);
        if let Some(duration) = duration {
            self.schedule_event(self.now() + duration, EventClass::Fault, Event::EndSlowLink(id));
        }
    }

    /// Ends a partition or a link slowdown.
    pub(crate) fn end_link_fault(&mut self, id: u32) {
        if self.network.end_fault(id) {
            let no_endpoints = (Endpoint::default(), Endpoint::default());
            self.trace_event(TraceKind::Mend, no_endpoints, 0, u64::from(id), String::new);
        }
    }

    /// Returns whether this node stays faulty during the final fault-free period.
    pub(crate) fn is_left_unhealed(&self, node: NodeId) -> bool {
        self.faults.is_healed() && !self.network.is_healed(node)
    }

    /// Disables all fault rules and repairs the given nodes. The others stay faulty, because
    /// repairing every node would hide livelocks. Returns the nodes to boot.
    pub(crate) fn heal(&mut self, mut healed: NodeSet) -> Vec<NodeId> {
        for (node, runtime) in self.runtimes.iter_mut().enumerate() {
            runtime.set_pending_crash(None);
            let node = NodeId(node as u16);
            if runtime.permanently_down && healed.contains(node) {
                healed = healed.minus(NodeSet::of(node));
            }
        }
        self.signal_active_outage();
        self.faults.heal();
        self.network.heal(healed);
        let no_endpoints = (Endpoint::default(), Endpoint::default());
        let catalog = self.catalog.clone();
        let nodes = (0..self.runtimes.len() as u16).map(NodeId);
        let left: Vec<NodeId> =
            nodes.filter(|&node| !healed.contains(node) && self.has_active_fault(node)).collect();
        self.cause = self.trace_event(TraceKind::Heal, no_endpoints, 0, 0, || {
            left.iter().map(|&node| catalog.node(node)).collect::<Vec<_>>().join(", ")
        });
        self.signal(self.cause, SignalKind::Healed);
        let mut unhealed =
            (0..).zip(&self.runtimes).filter(|(node, _)| !healed.contains(NodeId(*node)));
        if unhealed.any(|(_, runtime)| runtime.is_down() && !runtime.permanently_down) {
            // The repetition tells checkers that a node that is down may still have its data.
            self.signal(self.cause, SignalKind::Healed);
        }
        for node in healed.iter() {
            self.repair_slowdown(node);
            self.repair_disk(node);
        }
        for node in (0..self.runtimes.len() as u16).map(NodeId) {
            if !healed.contains(node) && self.is_up_but_faulty(node) {
                for fact in (LeftFaulty {}).say().facts(ValueRole::States) {
                    self.signal(self.cause, SignalKind::Stated(node, fact));
                }
            }
        }
        healed.iter().filter(|&node| self.runtime(node).is_down()).collect()
    }

    fn has_active_fault(&self, node: NodeId) -> bool {
        let runtime = &self.runtimes[usize::from(node.0)];
        runtime.is_down()
            || self.is_up_but_faulty(node)
            || runtime.storage.has_active_fault(self.now())
            || self.network.has_link_fault_at(node)
    }

    pub(crate) fn is_up_but_faulty(&self, node: NodeId) -> bool {
        let runtime = &self.runtimes[usize::from(node.0)];
        let is_blocked = |from, to| self.network.partition_between(from, to).is_some();
        let mut peers = (0..self.runtimes.len() as u16).map(Endpoint);
        !runtime.is_down()
            && (runtime.status & PAUSED != 0
                || runtime.is_slow()
                || runtime.storage.stalled_until(self.now()).is_some()
                || peers.any(|peer| is_blocked(node.into(), peer) || is_blocked(peer, node.into())))
    }
}

/// Describes a crash mode for the trace.
fn describe_crash_mode(mode: CrashMode) -> &'static str {
    match mode {
        CrashMode::Keep => "",
        CrashMode::Wipe => "losing its disk",
        CrashMode::KeepCache => "keeping its page cache",
    }
}
