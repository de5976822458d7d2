//! The per-run state of fault injection: each rule's progress, and the phase of the run.
//!
//! ```text
//!   a rule:    armed ──▶ refused │ fired ──▶ effective
//!   the run:   injecting ──▶ healed (the healing phase) │ ended (no fault is left to inject)
//! ```
//!
//! Rules are identified by their index in the setup. Invariants: a rule fires or is refused at most
//! once per opportunity, and no rule is enabled after healing.

use super::{
    FaultRule, RuleCounts,
    parts::{Volley, volleys},
};
use crate::{base::draws::name_hash, engine::prelude::*};
use std::{fmt::Debug, ops::Range};

/// The per-run state of a fault rule.
#[derive(Clone, Debug, Default)]
struct RuleState {
    id_hash: u64,
    counts: RuleCounts,
    /// The number of events that have matched the trigger.
    match_count: u32,
    /// The key that seeds the current injection's random draws: its sequence number, or for a
    /// per-event fault rule the random value that made it fire, so that unrelated events do not
    /// affect it.
    injection_key: u64,
    /// The log fsync event at which the fault rule last fired.
    force_event: EventId,
    /// Whether the fault rule is disabled, by swarm testing or for the final fault-free period.
    disabled: bool,
    /// The most injections of a chaos rule, except into messages.
    injections_max: u64,
}

/// The state of all fault rules in a run.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the run")]
pub(crate) struct FaultState {
    trigger_mask: TriggerMask,
    rules: Vec<RuleState>,
    volleys: Vec<Volley>,
    /// The `EachEffect` and `EachForce` fault rules that are enabled.
    each_effect_rules: Vec<u16>,
    each_force_rules: Vec<u16>,
    /// The fault rules that an event can trigger.
    triggered_rules: Vec<u16>,
    /// The index of the first chaos rule, and the time after which chaos rules do not fire.
    chaos: Option<(usize, Time)>,
    disk_wipes: u16,
    /// Whether the final fault-free period has begun.
    healed: bool,
    /// Whether any rule has had an effect.
    has_effect: bool,
    /// Whether any node is down permanently.
    has_permanent_crash: bool,
    /// Whether the checkers were told that faults ended, in a run without a final fault-free
    /// period.
    ended: bool,
}

impl FaultState {
    pub(crate) fn new(rules: &[FaultRule]) -> Self {
        let state =
            |rule: &FaultRule| RuleState { id_hash: name_hash(&rule.id), ..RuleState::default() };
        let is_triggered = |(_, rule): &(u16, &FaultRule)| {
            use FaultCondition::{After, Before, EachMessage, Inside};
            matches!(rule.when, Before(..) | After(..) | Inside(..) | EachMessage { .. })
        };
        Self {
            trigger_mask: TriggerMask::from_rules(rules),
            rules: rules.iter().map(state).collect(),
            volleys: volleys(rules),
            each_effect_rules: Vec::new(),
            each_force_rules: Vec::new(),
            triggered_rules: (0..).zip(rules).filter(is_triggered).map(|(rule, _)| rule).collect(),
            chaos: None,
            disk_wipes: 0,
            healed: false,
            has_effect: false,
            has_permanent_crash: false,
            ended: false,
        }
    }

    pub(crate) fn reset(&mut self) {
        for rule in &mut self.rules {
            *rule = RuleState { id_hash: rule.id_hash, ..RuleState::default() };
        }
        self.each_effect_rules.clear();
        self.each_force_rules.clear();
        self.disk_wipes = 0;
        self.has_effect = false;
        (self.healed, self.has_permanent_crash, self.ended) = (false, false, false);
    }

    pub(super) fn set_chaos(&mut self, first_rule: usize, until: Time, injections_max: &[u64]) {
        self.chaos = Some((first_rule, until));
        for (rule, max) in self.rules.iter_mut().skip(first_rule).zip(injections_max) {
            rule.injections_max = *max;
        }
    }

    pub(crate) fn is_chaos(&self, rule: u16) -> bool {
        self.chaos.is_some_and(|(first, _)| first <= usize::from(rule))
    }

    /// Returns whether this is a chaos rule that has used up its time or its injections.
    pub(super) fn has_expired(&self, rule: u16, action: &FaultAction, now: Time) -> bool {
        let state = self.rule(rule);
        let is_spent =
            || !action.is_about_a_message() && state.injections_max <= state.counts.fired;
        self.is_chaos(rule) && (self.chaos.is_some_and(|(_, until)| until < now) || is_spent())
    }

    #[inline]
    pub(super) fn triggered_rules(&self) -> &[u16] {
        &self.triggered_rules
    }

    /// Selects the fault rules that may fire in this run. Called once after a reset.
    pub(super) fn select_rules(
        &mut self,
        rules: &[FaultRule],
        is_enabled: impl Fn(&FaultRule) -> bool,
    ) {
        let written = self.chaos.map_or(rules.len(), |(first, _)| first);
        for (index, (rule, state)) in rules.iter().zip(&mut self.rules).enumerate() {
            state.disabled = index < written && !is_enabled(rule);
            match rule.when {
                _ if state.disabled => {}
                FaultCondition::EachEffect { .. } => self.each_effect_rules.push(index as u16),
                FaultCondition::EachForce { .. } => self.each_force_rules.push(index as u16),
                _ => {}
            }
        }
    }

    /// Returns false if no fault rule can be triggered by this event.
    #[inline]
    pub(crate) fn may_trigger(&self, event: TriggerEvent, label: u16) -> bool {
        self.trigger_mask.may_match(event, label)
    }

    #[inline]
    pub(crate) fn each_effect_rules(&self) -> &[u16] {
        &self.each_effect_rules
    }

    #[inline]
    pub(super) fn each_force_rules(&self) -> &[u16] {
        &self.each_force_rules
    }

    #[inline]
    fn rule(&self, rule: u16) -> &RuleState {
        &self.rules[usize::from(rule)]
    }

    #[inline]
    fn rule_mut(&mut self, rule: u16) -> &mut RuleState {
        &mut self.rules[usize::from(rule)]
    }

    pub(crate) fn is_enabled(&self, rule: u16) -> bool {
        !self.rule(rule).disabled
    }

    /// Returns the hash of the fault rule's id, which seeds all its random draws.
    #[inline]
    pub(crate) fn id_hash(&self, rule: u16) -> u64 {
        self.rule(rule).id_hash
    }

    pub(crate) fn injection_key(&self, rule: u16) -> u64 {
        self.rule(rule).injection_key
    }

    pub(super) fn set_injection_key(&mut self, rule: u16, key: u64) {
        self.rule_mut(rule).injection_key = key;
    }

    /// Seeds the current injection's random draws with the number of earlier injection attempts.
    /// Used for fault rules that are not evaluated per event.
    pub(super) fn key_injection_by_ordinal(&mut self, rule: u16) {
        let earlier_volleys = self.volleys[usize::from(rule)].ordinal;
        let state = self.rule_mut(rule);
        state.injection_key = earlier_volleys + state.counts.fired + state.counts.refused;
    }

    /// Returns the rules that strike together with this one, including itself.
    pub(super) fn volley(&self, rule: u16) -> Range<u16> {
        self.volleys[usize::from(rule)].rules.clone()
    }

    /// Returns whether the budget has refused the current injection, if another rule of the volley has
    /// already had its turn. Between injections, all rules of a volley have the same counts, so a
    /// rule with one more is ahead, and the count that it has gained is the decision.
    pub(super) fn is_volley_refused(&self, rule: u16) -> Option<bool> {
        let own = self.rule(rule).counts;
        let mut others = self.volley(rule).map(|other| self.rule(other).counts);
        let ahead = others.find(|other| own.fired + own.refused < other.fired + other.refused)?;
        Some(own.refused < ahead.refused)
    }

    pub(super) fn force_event(&self, rule: u16) -> EventId {
        self.rule(rule).force_event
    }

    pub(super) fn set_force_event(&mut self, rule: u16, event: EventId) {
        self.rule_mut(rule).force_event = event;
    }

    /// Counts an opportunity to fire. Returns false if the fault rule is disabled.
    #[inline]
    pub(super) fn count_opportunity(&mut self, rule: u16) -> bool {
        let state = self.rule_mut(rule);
        state.counts.armed += u64::from(!state.disabled);
        !state.disabled
    }

    /// Counts an event that matches the fault rule's trigger. Returns whether the rule fires at it:
    /// at the `nth` match, and a chaos rule at every `nth`.
    pub(super) fn count_match(&mut self, rule: u16, nth: u32) -> bool {
        let is_enabled = self.count_opportunity(rule);
        let repeats = self.is_chaos(rule);
        let state = self.rule_mut(rule);
        state.match_count += 1;
        is_enabled && (state.match_count == nth || repeats && state.match_count.is_multiple_of(nth))
    }

    pub(super) fn count_fired(&mut self, rule: u16) {
        self.rule_mut(rule).counts.fired += 1;
    }

    pub(super) fn count_refused(&mut self, rule: u16) {
        self.rule_mut(rule).counts.refused += 1;
    }

    /// Counts an observable effect. Returns whether it is the fault rule's first.
    pub(super) fn count_effect(&mut self, rule: u16) -> bool {
        self.has_effect = true;
        let counts = &mut self.rule_mut(rule).counts;
        counts.effects += 1;
        counts.effects == 1
    }

    pub(crate) fn rule_counts(&self) -> Vec<RuleCounts> {
        self.rules.iter().map(|rule| rule.counts).collect()
    }

    /// Records the lasting consequences of a crash.
    pub(super) fn record_crash(&mut self, mode: CrashMode, is_permanent: bool) {
        self.disk_wipes += u16::from(mode == CrashMode::Wipe);
        self.has_permanent_crash |= is_permanent;
    }

    pub(super) fn disk_wipes(&self) -> u16 {
        self.disk_wipes
    }

    /// Begins the final fault-free period, which disables all fault rules.
    pub(crate) fn heal(&mut self) {
        self.healed = true;
        self.rules.iter_mut().for_each(|rule| rule.disabled = true);
        self.each_effect_rules.clear();
        self.each_force_rules.clear();
    }

    #[inline]
    pub(crate) fn is_healed(&self) -> bool {
        self.healed
    }

    /// Returns whether a node is down permanently and the checkers have not yet been told that
    /// faults have ended.
    #[inline]
    pub(super) fn awaits_end(&self) -> bool {
        self.has_permanent_crash && !self.ended
    }

    /// Returns whether a fault rule has had an effect and faults have not ended since.
    pub(super) fn is_disturbed(&self) -> bool {
        !self.is_healed() && !self.ended && self.has_effect
    }

    pub(crate) fn mark_ended(&mut self) {
        self.ended = true;
    }

    /// Returns whether none of the fault rules can fire again.
    pub(super) fn all_exhausted(&self, rules: &[FaultRule]) -> bool {
        let is_exhausted = |(state, rule): (&RuleState, &FaultRule)| match &rule.when {
            _ if state.disabled => true,
            FaultCondition::At(_)
            | FaultCondition::Times { .. }
            | FaultCondition::Poisson { .. } => {
                state.counts.armed <= state.counts.fired + state.counts.refused
            }
            FaultCondition::Before(_, nth)
            | FaultCondition::After(_, nth)
            | FaultCondition::Inside(_, nth, _) => *nth <= state.match_count,
            FaultCondition::EachMessage { .. }
            | FaultCondition::EachForce { .. }
            | FaultCondition::EachEffect { .. } => false,
        };
        self.rules.iter().zip(rules).all(is_exhausted)
    }

    pub(crate) fn assert_invariants(&self) {
        for RuleState { counts, disabled, .. } in &self.rules {
            assert!(counts.fired + counts.refused <= counts.armed, "a rule fires only when armed");
            assert!(*disabled || !self.healed, "healing disables every rule");
        }
        assert!(self.has_permanent_crash || !self.ended, "faults end after a permanent crash");
    }
}

/// The number of `TriggerEvent` variants.
const TRIGGER_EVENTS: usize = 7;

/// For each kind of event, a bit mask of the message, record or timer types or steps that can
/// trigger a fault. A miss costs one load and one test. Indices share bits modulo 64.
#[derive(Clone, Debug, Default)]
struct TriggerMask([u64; TRIGGER_EVENTS]);

impl TriggerMask {
    fn from_rules(rules: &[FaultRule]) -> Self {
        let mut masks = [0; TRIGGER_EVENTS];
        for rule in rules {
            match &rule.when {
                FaultCondition::Before(filter, _)
                | FaultCondition::After(filter, _)
                | FaultCondition::Inside(filter, ..) => {
                    masks[filter.watch as usize] |= filter.label.map_or(u64::MAX, bit);
                }
                FaultCondition::EachMessage { pattern: filter, .. } => {
                    masks[TriggerEvent::Send as usize] |= filter.label.map_or(u64::MAX, bit);
                }
                _ => {}
            }
        }
        Self(masks)
    }

    #[inline]
    fn may_match(&self, event: TriggerEvent, label: u16) -> bool {
        self.0[event as usize] & bit(label) != 0
    }
}

#[inline]
fn bit(label: u16) -> u64 {
    1 << (label & 63)
}
