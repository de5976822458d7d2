//! Random faults: their timing, swarm testing (a random subset of fault kinds per seed), and the
//! fault budget.
//!
//! ```text
//!   reset ──▶ draw the swarm ──▶ schedule timed rules
//!   each force, each handler ──▶ does a rule fire? ──▶ within the budget? ──▶ inject
//! ```
//!
//! A timed rule draws a count and then the times, so that most runs see the fault; a rate per tick
//! would leave most runs unaffected. A per-event rule keys its draw by the event's content. The
//! budget limits only random rules: scheduled and triggered faults always fire.

use super::{
    FaultBudget, Swarm, injection::MessageFaults, pending::PendingCrash, script::ScriptFallback,
};
use crate::{
    base::{
        draws::{DrawKey, below, name_hash},
        list::List,
        sampler::Distribution,
    },
    engine::{
        api::protocol::{FaultTolerance, LivenessQuorum, node_set},
        prelude::*,
        sim::node::{DOWN, PAUSED},
    },
};
use std::sync::Arc;

/// An `EachEffect` fault rule can crash a handler only within this many initial sends, writes and
/// other effects.
pub(super) const EFFECTS_MAX: u32 = 32;

impl Core {
    /// Evaluates the `EachForce` fault rules at an fsync. The hash of the log record or file seeds
    /// the random draw.
    pub(crate) fn run_each_force_rules(
        &mut self,
        node: NodeId,
        target_hash: u64,
        force_event: EventId,
    ) {
        for index in 0..self.faults.each_force_rules().len() {
            let rule = self.faults.each_force_rules()[index];
            let FaultCondition::EachForce { chance, ref nodes } =
                self.setup.rules[usize::from(rule)].when
            else {
                continue;
            };
            if !(nodes.is_empty() || nodes.contains(&node)) || !self.faults.count_opportunity(rule)
            {
                continue;
            }
            let name_hash = self.random.name_hash(node);
            let key = self
                .random
                .key(Purpose::Faults, [self.faults.id_hash(rule), name_hash, target_hash, 0]);
            if !self.draw_firing(rule, chance, key) {
                continue;
            }
            self.faults.set_force_event(rule, force_event);
            if matches!(self.setup.rules[usize::from(rule)].what, FaultAction::Crash { .. }) {
                let injection_key = self.faults.injection_key(rule);
                self.storage(node).inject_crash_in_sync(rule, injection_key);
            } else {
                self.inject(rule, Some(node), &mut MessageFaults::default());
            }
        }
    }

    /// Evaluates the `EachEffect` fault rules: draws the number of effects after which the next
    /// handler crashes, if any. `event_key` identifies the handler's event.
    pub(crate) fn run_each_effect_rules(&mut self, node: NodeId, event_key: [u64; 2]) {
        for index in 0..self.faults.each_effect_rules().len() {
            let rule = self.faults.each_effect_rules()[index];
            let FaultCondition::EachEffect { chance, ref nodes } =
                self.setup.rules[usize::from(rule)].when
            else {
                continue;
            };
            if !(nodes.is_empty() || nodes.contains(&node)) || !self.faults.count_opportunity(rule)
            {
                continue;
            }
            let name_hash = self.random.name_hash(node);
            let rule_hash = self.faults.id_hash(rule);
            let key = self
                .random
                .key(Purpose::Faults, [rule_hash, name_hash, event_key[0], event_key[1]]);
            let first = self.random.next_attempt(key) * (EFFECTS_MAX / 8);
            if let Some((effects_left, random)) = draw_crash_point(chance, key, first) {
                self.plan_handler_crash(rule, node, effects_left, random);
            }
        }
    }

    #[cold]
    #[inline(never)]
    fn plan_handler_crash(&mut self, rule: u16, node: NodeId, effects_left: u32, random: u64) {
        if self.runtime(node).has_pending_crash() || self.runtime(node).is_down() {
            return;
        }
        self.faults.set_injection_key(rule, random);
        let action = &self.setup.rules[usize::from(rule)].what;
        if self.faults.has_expired(rule, action, self.now()) {
            return;
        }
        let FaultAction::Crash { down: downtime, disk, keeps: surviving, .. } = action else {
            return;
        };
        if self.exceeds_budget(rule, action, Some(node)) {
            self.faults.count_refused(rule);
            return;
        }
        let downtime = self.draw_duration(rule, downtime);
        // Counted as fired only when it happens: the handler may have fewer effects.
        let injection_key = self.faults.injection_key(rule);
        let crash = PendingCrash {
            rule,
            effects_left,
            at_end: false,
            surviving: *surviving,
            injection_key,
            handler: Some((self.cause, effects_left)),
            downtime,
            mode: *disk,
        };
        self.runtime(node).set_pending_crash(Some(crash));
    }

    /// Returns whether a random fault would exceed the protocol's declared tolerance.
    pub(super) fn exceeds_budget(
        &self,
        rule: u16,
        action: &FaultAction,
        actor: Option<NodeId>,
    ) -> bool {
        let FaultBudget::Enforce(tolerance) = self.setup.budget else { return false };
        let FaultTolerance { unavailable_max, amnesia_max } = tolerance;
        if let Some(is_refused) = self.faults.is_volley_refused(rule) {
            return is_refused;
        }
        let Some((mut affected, mut wipes)) = self.damage(rule, action, actor) else {
            return false;
        };
        for other in self.faults.volley(rule).filter(|other| *other != rule) {
            let action = &self.setup.rules[usize::from(other)].what;
            let (nodes, more_wipes) = self.damage(other, action, actor).unwrap_or_default();
            affected = affected.union(nodes);
            wipes += more_wipes;
        }
        let broken = self.unavailable_nodes().union(affected).len();
        broken > u32::from(unavailable_max)
            || self.faults.disk_wipes() + wipes > amnesia_max && wipes > 0
    }

    /// Returns the nodes that a fault makes unavailable and the number of disks that it wipes, or
    /// `None` if the budget does not limit it.
    fn damage(
        &self,
        rule: u16,
        action: &FaultAction,
        actor: Option<NodeId>,
    ) -> Option<(NodeSet, u16)> {
        Some(match action {
            FaultAction::Crash { node, disk, .. } => (
                NodeSet::of(self.draw_target(rule, node, actor)),
                u16::from(*disk == CrashMode::Wipe),
            ),
            FaultAction::Pause { node, .. } | FaultAction::FailForce { node, .. } => {
                (NodeSet::of(self.draw_target(rule, node, actor)), 0)
            }
            FaultAction::Cut { groups, .. } => (minority(self.runtimes.len(), groups), 0),
            FaultAction::Slow { .. }
            | FaultAction::StallDisk { .. }
            | FaultAction::BadDisk { .. }
            | FaultAction::SlowLink { .. }
            | FaultAction::JumpClock { .. }
            | FaultAction::Lose
            | FaultAction::Delay(_)
            | FaultAction::Duplicate(_) => return None,
        })
    }

    /// Returns the nodes that are down, about to crash, paused, or in a minority partition.
    fn unavailable_nodes(&self) -> NodeSet {
        let mut set = NodeSet::EMPTY;
        for (node, runtime) in self.runtimes.iter().enumerate() {
            if runtime.status & (DOWN | PAUSED) != 0
                || runtime.has_pending_crash()
                || runtime.storage.has_sync_failure()
            {
                set.insert(NodeId(node as u16));
            }
        }
        for partition in self.network.partitions() {
            set = set.union(minority(self.runtimes.len(), &partition.groups));
        }
        set
    }

    /// Reports the end of faults to the checkers in a run without a final fault-free period
    /// (`quiet_tail`), once a node is permanently down and no other fault is active or pending.
    /// Liveness of the remaining nodes can then be checked.
    #[inline]
    pub(crate) fn check_faults_ended(&mut self) {
        if self.faults.awaits_end() && self.setup.heal_at.is_none() {
            self.signal_if_faults_ended();
        }
    }

    #[cold]
    fn signal_if_faults_ended(&mut self) {
        if self.network.has_link_faults() || !self.faults.all_exhausted(&self.setup.rules) {
            return;
        }
        for runtime in &self.runtimes {
            let stalled = runtime.storage.stalled_until(self.now()).is_some();
            let faulty =
                runtime.status & (DOWN | PAUSED) != 0 || runtime.has_pending_crash() || stalled;
            if !runtime.permanently_down
                && (faulty || runtime.is_slow() || runtime.storage.has_sync_failure())
            {
                return;
            }
        }
        self.faults.mark_ended();
        self.signal(self.observer.trace().latest(), SignalKind::Healed);
    }

    /// Chooses the fault kinds that this seed enables (swarm testing), schedules the timed fault
    /// rules, and chooses a clock origin that leaves room for their clock jumps.
    pub(crate) fn schedule_rules(&mut self) {
        let setup = Arc::clone(&self.setup);
        let draws = self.random.draws();
        let enables = |class| setup.swarm == Swarm::Off || swarm_enables(draws, class);
        self.faults.select_rules(&setup.rules, |rule| {
            !rule.when.is_random() || enables(rule.what.class())
        });
        self.network.select_link_faults(enables("loss"), enables("duplication"));
        let mut jumps = List::new();
        for (rule, definition) in (0..).zip(&setup.rules) {
            if !self.faults.is_enabled(rule) {
                continue;
            }
            let parts = [self.faults.id_hash(rule), name_hash("when"), 0, 0];
            let key = self.random.key(Purpose::Faults, parts);
            let is_jump = matches!(definition.what, FaultAction::JumpClock { .. });
            let is_timed = for_each_firing_time(&definition.when, key, &mut |at| {
                self.faults.count_opportunity(rule);
                self.schedule_event(at, EventClass::Fault, Event::Inject(rule));
                jumps.extend(is_jump.then_some((at, rule)));
            });
            jumps.extend((is_jump && !is_timed).then_some((Time::ZERO, rule)));
        }
        self.choose_clock_origin(&mut jumps);
    }

    /// Randomly chooses the nodes to repair for the final fault-free period.
    pub(crate) fn draw_healed_nodes(&self, sufficient: &dyn Fn() -> LivenessQuorum) -> NodeSet {
        let script = &self.setup.script;
        if let Some(healed) = script.healed_nodes() {
            return healed;
        }
        // Chaos has no permanent faults, so none of its outages may outlast the repair.
        if script.otherwise == ScriptFallback::Calm || self.setup.chaos.is_some() {
            return (0..self.runtimes.len() as u16).map(NodeId).collect();
        }
        let mut available = Vec::new();
        for (node, runtime) in self.runtimes.iter().enumerate() {
            if !runtime.permanently_down {
                available.push(NodeId(node as u16));
            }
        }
        let key = self.random.key(Purpose::Swarm, [name_hash("core"), 0, 0, 0]);
        draw_sufficient_nodes(&sufficient(), available, key)
    }
}

/// Randomly chooses enough available nodes for progress. With probability 1/4, chooses them all.
fn draw_sufficient_nodes(
    sufficient: &LivenessQuorum,
    available: Vec<NodeId>,
    key: DrawKey,
) -> NodeSet {
    let LivenessQuorum { always, others_min } = sufficient;
    let mut healed = node_set(always);
    let mut others = available;
    others.retain(|&node| !healed.contains(node));
    let heal_all = key.word(0, 0) >> 62 == 0;
    let count = if heal_all { others.len() } else { usize::from(*others_min) };
    for pick in 0..count.min(others.len()) {
        let index = below(key.word(1 + pick as u32, 0), others.len() as u64) as usize;
        healed.insert(others.swap_remove(index));
    }
    healed
}

/// Returns the nodes outside the largest group.
fn minority(nodes: usize, groups: &[u8]) -> NodeSet {
    let nodes = &groups[..groups.len().min(nodes)];
    let size = |group: u8| nodes.iter().map(|&member| u32::from(member == group)).sum::<u32>();
    let largest = nodes.iter().copied().max_by_key(|&group| (size(group), u8::MAX - group));
    let outside = nodes.iter().enumerate().filter(|&(_, &g)| Some(g) != largest && g != u8::MAX);
    outside.map(|(node, _)| NodeId(node as u16)).collect()
}

/// Draws the number of effects after which a handler crashes, if it does. Also returns the random
/// value that decided it.
#[inline]
fn draw_crash_point(chance: Probability, key: DrawKey, first: u32) -> Option<(u32, u64)> {
    if !key.any_value_at_most::<{ EFFECTS_MAX / 8 }>(first, chance.as_word()) {
        return None;
    }
    (0..EFFECTS_MAX)
        .map(|effect| (effect, key.word(first + effect / 8, effect % 8)))
        .find(|&(_, random)| chance.happens(random))
}

/// Calls `schedule` with each time at which a timed fault rule fires. Returns false if the rule
/// fires on events instead.
fn for_each_firing_time(
    condition: &FaultCondition,
    key: DrawKey,
    schedule: &mut dyn FnMut(Time),
) -> bool {
    match condition {
        FaultCondition::At(at) => schedule(*at),
        FaultCondition::Times { count, within } => {
            let times = count.0 + below(key.word(0, 0), u64::from(count.1 - count.0) + 1) as u16;
            let width = (within.1 - within.0).as_nanos().saturating_add(1);
            for firing in 1..=u32::from(times) {
                let after = Duration::from_nanos(below(key.word(firing, 0), width));
                schedule(within.0 + after);
            }
        }
        FaultCondition::Poisson { mean, within } => {
            let distribution = Distribution::Exponential { floor: Duration::ZERO, mean: *mean };
            let interval =
                distribution.compile().expect("the scenario loader requires a positive mean");
            let mut at = within.0;
            for firing in 0..10_000 {
                at += interval.sample(key.word(firing, 0));
                if at > within.1 {
                    break;
                }
                schedule(at);
            }
        }
        _ => return false,
    }
    true
}

/// Returns whether swarm testing enables a fault class for this seed.
fn swarm_enables(draws: &Draws, class: &str) -> bool {
    let draw = |name| draws.key(Purpose::Swarm, [name_hash(name), 0, 0, 0]).word(0, 0);
    match below(draw("mode"), 10) {
        0 => false,
        1 => true,
        _ => draw(class) >> 63 == 0,
    }
}
