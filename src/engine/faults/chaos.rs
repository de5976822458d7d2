//! Chaos: fault rules that each seed draws for itself.
//!
//! ```text
//!   Chaos { fault kinds, profile of a fault-free run } ──seed──▶ one ordinary rule per slot
//! ```
//!
//! A scenario with chaos has one rule for each [`Slot`], after its own. At a reset, the engine
//! replaces each with the rule that the seed draws, so injection, the budget, statistics and
//! shrinking treat them like written rules. Draws are keyed by the slot's id: switching a fault
//! kind off leaves the other rules of a seed unchanged.
//!
//! Broad chaos (`draw`) and aimed chaos (`aimed`) fill the same slots from different distributions.
//! Real servers have a mix of their own (`clusters`).
//!
//! A scheduler that picks faults during the run was rejected, because its decisions would depend
//! on all earlier events, and removing one fault would then change the others.
//!
//! Limits: clients are never partitioned, and no node stays down forever.

mod aimed;
mod clusters;
mod draw;
mod isolations;
mod outages;
mod sites;
mod slots;

pub(crate) use aimed::{Aim, Site};
pub(crate) use clusters::{ClusterChaos, ClusterScope, OUTAGE_LENGTHS};
pub(crate) use sites::{HostSite, SITE_DELAY};
pub(crate) use slots::FaultKind;

use super::{FaultRule, state::FaultState};
use crate::engine::prelude::*;
use aimed::AimedDraw;
use draw::RuleDraw;
use slots::{Focus, SLOTS, Slot};
use std::sync::Arc;

/// The most injections of one rule, except into messages. Recovery repeats the events that trigger
/// crashes, so without a limit a node could crash until the run ends.
const INJECTIONS_MAX: u64 = 64;

/// The faults that a scenario's seeds may draw, and their scale.
#[derive(Clone, Debug)]
pub struct Chaos {
    /// The index of the first chaos rule among the scenario's rules.
    pub(crate) first_rule: usize,
    slots: Vec<&'static Slot>,
    profile: Profile,
    /// `None` for broad chaos.
    aim: Option<Aim>,
    /// `None` unless the nodes are real servers.
    cluster: Option<ClusterScope>,
}

/// The scale of a fault-free run. Counts are rounded to powers of two, so that a small change of
/// the scenario usually leaves a seed's faults unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Profile {
    /// The time until which the system is busy. Timed faults start before it.
    pub(crate) busy_until: Time,
    /// No fault starts after this time.
    pub(crate) until: Time,
    /// The shortest and the longest outage.
    pub(crate) outages: (Duration, Duration),
    /// The longest delay of a message or a disk job. Unlike an outage, it can reach into the quiet
    /// tail.
    pub(crate) delay_max: Duration,
    pub(crate) handlers: u64,
    pub(crate) forces: u64,
    /// The exact number of operations that succeed. No draw depends on it.
    pub(crate) succeeded: u64,
    /// The types of events that can trigger a fault.
    pub(crate) triggers: Vec<TriggerType>,
    /// The nodes of each role.
    pub(crate) roles: Vec<Vec<NodeId>>,
    pub(crate) nodes: u16,
    /// The number of nodes and clients.
    pub(crate) endpoints: usize,
}

/// A type of event, and how often it occurs without faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TriggerType {
    pub(crate) event: TriggerEvent,
    pub(crate) label: u16,
    pub(crate) count: u64,
}

impl Chaos {
    /// Appends one rule for each slot of these fault kinds. Until a seed replaces it, a rule never
    /// fires, and has the widest range of durations.
    pub(crate) fn install(
        rules: &mut Vec<FaultRule>,
        kinds: &[FaultKind],
        profile: Profile,
        aim: Option<Aim>,
    ) -> Self {
        let slots: Vec<_> = SLOTS.iter().filter(|slot| kinds.contains(&slot.kind)).collect();
        Self { aim, ..Self::with_slots(rules, slots, profile) }
    }

    /// Like `install`, for real servers. Their profile needs only its times and its numbers of hosts.
    pub(crate) fn for_hosts(
        rules: &mut Vec<FaultRule>,
        kinds: &[FaultKind],
        profile: Profile,
        scope: ClusterScope,
    ) -> Self {
        assert!(!scope.targets.is_empty(), "chaos has a server to hit");
        Self { cluster: Some(scope), ..Self::with_slots(rules, clusters::slots(kinds), profile) }
    }

    fn with_slots(rules: &mut Vec<FaultRule>, slots: Vec<&'static Slot>, profile: Profile) -> Self {
        let first_rule = rules.len();
        rules.extend(slots.iter().map(|slot| draw::placeholder(slot, &profile)));
        Self { first_rule, slots, profile, aim: None, cluster: None }
    }

    /// Returns the fault kind of a rule, or `None` if the scenario wrote the rule itself.
    pub(crate) fn kind_of(&self, rule: usize) -> Option<FaultKind> {
        self.slots.get(rule.checked_sub(self.first_rule)?).map(|slot| slot.kind)
    }

    pub(crate) fn is_aimed(&self) -> bool {
        self.aim.is_some()
    }

    /// Returns the number of operations that succeed without faults.
    pub(crate) fn fault_free_successes(&self) -> u64 {
        self.profile.succeeded
    }

    /// Returns whether a seed has the configured latencies instead of adversarial ones.
    pub(crate) fn keeps_latencies(&self, draws: &Draws) -> bool {
        self.aim
            .as_ref()
            .is_some_and(|aim| aim.selects_latencies && aim.focus(draws) != Focus::Storm)
    }

    /// Replaces the chaos rules with those of a seed. Returns the most injections of each.
    pub(crate) fn draw_rules(&self, rules: &mut [FaultRule], draws: &Draws) -> Vec<u64> {
        let draw = |(rule, slot): (&mut FaultRule, &&Slot)| {
            if let Some(scope) = &self.cluster {
                rule.when = clusters::condition(slot, scope, draws);
                return u64::MAX;
            }
            let aimed = |aim| AimedDraw::new(aim, &self.profile, slot, draws).rule();
            let injections_max;
            (rule.when, rule.what, injections_max) =
                self.aim.as_ref().and_then(aimed).unwrap_or_else(|| {
                    let (when, what) = RuleDraw::new(&self.profile, slot, draws).rule();
                    (when, what, INJECTIONS_MAX)
                });
            injections_max
        };
        rules.iter_mut().skip(self.first_rule).zip(&self.slots).map(draw).collect()
    }

    /// Returns whether this is the id of a chaos rule.
    pub(crate) fn is_rule_id(id: &str) -> bool {
        SLOTS.iter().any(|slot| slot.id == id)
    }
}

impl Core {
    /// Draws the chaos rules of the current seed, if the scenario has any.
    pub(crate) fn draw_chaos_rules(&mut self) {
        let Some(chaos) = self.setup.chaos.clone() else { return };
        // Only the first seed copies the setup.
        let rules = &mut Arc::make_mut(&mut self.setup).rules;
        let injections_max = chaos.draw_rules(rules, self.random.draws());
        self.faults = FaultState::new(rules);
        self.faults.set_chaos(chaos.first_rule, chaos.profile.until, &injections_max);
    }

    /// Completes a triggered chaos partition, whose nodes are all on one side, by moving the node
    /// at which it fires to the other. Returns `None` for any other rule.
    pub(super) fn chaos_partition_at(&self, rule: u16, actor: NodeId) -> Option<FaultRule> {
        let definition = &self.setup.rules[usize::from(rule)];
        if !self.faults.is_chaos(rule) || !matches!(definition.what, FaultAction::Cut { .. }) {
            return None;
        }
        let mut definition = definition.clone();
        if let FaultAction::Cut { groups, .. } = &mut definition.what {
            groups[usize::from(actor.0)] ^= 1;
        }
        Some(definition)
    }
}
