//! Evaluates rules incrementally, in constant time per event.
//!
//! ```text
//!   event ──selectors──▶ groups that it matches ──per──▶ state of its key ──kind──▶ violation?
//! ```
//!
//! The state refers to events by index and reads their fields from the source, so keys are never
//! copied. Events with equal times keep their order. Deadlines and totals are judged at the end, in
//! `results`.

use super::{
    model::{EventIndex, Events, Field, Kind, Rule, RuleSet, Selector},
    value::FixedPoint,
};
use crate::base::{digest::StableHasher, table::HashIndex};
use std::sync::Arc;

/// The state of all rules in one run.
#[derive(Clone, Debug)]
pub(super) struct Monitor {
    rules: Arc<RuleSet>,
    /// For each event name, the rules that mention it.
    readers: Arc<[Vec<usize>]>,
    pub(super) states: Vec<RuleState>,
    /// For each event name, the number of its events in a run.
    pub(super) occurrences: Vec<u64>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct RuleState {
    index: HashIndex,
    /// The state of each key, in the order of first appearance.
    pub(super) keys: Vec<KeyState>,
    /// For each key, the last value of `Increasing`, or the two sums of `TotalsEqual`.
    pub(super) numbers: Vec<[FixedPoint; 2]>,
    pub(super) obligations: Vec<Obligation>,
    /// The events that the query of a `Finally` reads.
    pub(super) selected: Vec<EventIndex>,
    /// The counts of each selector.
    pub(super) coverage: Vec<Coverage>,
    /// The number of events that could have violated the rule.
    pub(super) occasions: u64,
    /// The first violation of a safety rule: the conflicting earlier event, and the offending one.
    pub(super) violation: Option<(Option<EventIndex>, EventIndex)>,
    /// The first event that the rule could not evaluate.
    pub(super) problem: Option<(EventIndex, Field, Problem)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct KeyState {
    /// The first event with this key.
    pub(super) first: EventIndex,
    /// The groups that have occurred, as a mask.
    groups: u64,
    /// The last event of each of the first two groups.
    pub(super) last: [Option<EventIndex>; 2],
    /// The latest open obligation.
    open: Option<u32>,
}

/// A triggering event of `LeadsTo`, and the first response after it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Obligation {
    pub(super) trigger: EventIndex,
    pub(super) response: Option<EventIndex>,
    /// The previous open obligation of the same key.
    previous: Option<u32>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Coverage {
    /// The number of events with the selector's name.
    pub(super) named: u64,
    /// The number of those that have all filtered fields, and whose condition is not NULL.
    pub(super) tested: u64,
    /// The [`Selector::tested_fields`] that some event had, as a mask of [`filter_bit`].
    pub(super) present: u64,
    /// The references whose field, or whose own text, some event had, as such a mask.
    pub(super) resolved: u64,
}

pub(super) fn filter_bit(index: usize) -> u64 {
    1 << (index % 64)
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Problem {
    Missing,
    NotNumeric,
    Overflow,
    /// The condition of the selector at this position failed.
    Condition(usize),
}

/// An event that a rule selects.
#[derive(Clone, Copy, Debug)]
struct Match {
    event: EventIndex,
    groups: u64,
    key_hash: u64,
    number: FixedPoint,
}

impl Monitor {
    pub(super) fn new(rules: Arc<RuleSet>) -> Self {
        let mut readers = vec![Vec::new(); rules.events.len()];
        let mut states = Vec::new();
        for (index, rule) in rules.rules.iter().enumerate() {
            rule.selectors.iter().for_each(|selector| readers[selector.name_index].push(index));
            let coverage = vec![Coverage::default(); rule.selectors.len()];
            states.push(RuleState { coverage, ..RuleState::default() });
        }
        readers.iter_mut().for_each(Vec::dedup);
        Self { occurrences: vec![0; readers.len()], rules, readers: readers.into(), states }
    }

    pub(super) fn rules(&self) -> &RuleSet {
        &self.rules
    }

    pub(super) fn clear(&mut self) {
        self.occurrences.fill(0);
        for state in &mut self.states {
            state.index.clear();
            state.keys.clear();
            state.numbers.clear();
            state.obligations.clear();
            state.selected.clear();
            state.coverage.fill(Coverage::default());
            (state.occasions, state.violation, state.problem) = (0, None, None);
        }
    }

    /// Processes the next event. `name` is an index into [`RuleSet::events`].
    pub(super) fn observe(&mut self, events: &impl Events, event: EventIndex, name: usize) {
        self.occurrences[name] += 1;
        for &index in &self.readers[name] {
            let rule = &self.rules.rules[index];
            let state = &mut self.states[index];
            if let Some(found) = state.select(rule, events, event, name) {
                state.apply(rule, events, found);
            }
        }
    }

    /// Processes events with equal times, each given with its name and its file, sorted by file.
    /// Each file keeps its order, and each rule interleaves the files in the order that suits it.
    pub(super) fn observe_simultaneous(
        &mut self,
        events: &impl Events,
        all: &[(EventIndex, usize, u32)],
    ) {
        for (rule, state) in self.rules.rules.iter().zip(&mut self.states) {
            let select =
                |&(event, name, file)| Some((state.select(rule, events, event, name)?, file));
            let mut matches: Vec<(Match, u32)> = all.iter().filter_map(select).collect();
            matches.sort_by_key(|(found, _)| found.key_hash);
            for of_key in matches.chunk_by(|a, b| a.0.key_hash == b.0.key_hash) {
                let mut queues: Vec<_> = of_key.chunk_by(|a, b| a.1 == b.1).collect();
                while let Some(found) = pop_best_head(&mut queues) {
                    state.apply(rule, events, found);
                }
            }
        }
    }

    pub(super) fn violated_safety_rules(&self) -> Vec<&'static str> {
        let all = self.rules.rules.iter().zip(&self.states);
        let is_certain = |rule: &Rule, state: &RuleState| {
            state.problem.is_none() || !rule.kind.is_violated_by_absence()
        };
        let violated = all.filter(|(rule, state)| {
            state.violation.is_some() && rule.is_safety() && is_certain(rule, state)
        });
        violated.map(|(rule, _)| rule.property).collect()
    }

    pub(super) fn has_undecided_safety_rule(&self) -> bool {
        let mut all = self.rules.rules.iter().zip(&self.states);
        all.any(|(rule, state)| {
            rule.is_safety() && (state.problem.is_some() || rule.null_comparison.is_some())
        })
    }

    /// Hashes the state of the safety rules, independently of the order in which keys appeared.
    pub(super) fn fold(&self, events: &impl Events, hasher: &mut StableHasher) {
        for (rule, state) in self.rules.rules.iter().zip(&self.states) {
            if !rule.is_safety() {
                continue;
            }
            hasher.words([state.violation.is_some().into(), state.problem.is_some().into()]);
            let mut sum = 0_u128;
            for (index, key) in state.keys.iter().enumerate() {
                let mut of_key = hash_key(rule, events, key.first).unwrap_or(StableHasher::NEW);
                of_key.word(if rule.kind == Kind::Exclusive { key.groups } else { 0 });
                state.numbers.get(index).iter().for_each(|[last, _]| last.hash(&mut of_key));
                sum = sum.wrapping_add(of_key.end());
            }
            hasher.words([sum as u64, (sum >> 64) as u64]);
        }
    }
}

/// Removes the head of a queue: the first group before the others, then the lowest number. In a
/// tie, a queue that ends with a trigger goes first, so that another queue can still respond.
fn pop_best_head(queues: &mut [&[(Match, u32)]]) -> Option<Match> {
    let is_later = |(found, _): &(Match, u32)| found.groups & 1 == 0;
    let waiting = queues.iter_mut().filter(|queue| !queue.is_empty());
    let queue = waiting.min_by_key(|queue| {
        (is_later(&queue[0]), queue[0].0.number, queue.last().is_some_and(is_later))
    })?;
    let (head, rest) = queue.split_first()?;
    *queue = rest;
    Some(head.0)
}

/// Hashes an event's key, or returns a field that it lacks.
pub(super) fn hash_key(
    rule: &Rule,
    events: &impl Events,
    event: EventIndex,
) -> Result<StableHasher, Field> {
    let mut hasher = StableHasher::NEW;
    for field in &rule.per {
        events.field(event, field).ok_or(*field)?.hash(&mut hasher);
    }
    Ok(hasher)
}

impl RuleState {
    fn report<T>(&mut self, event: EventIndex, field: Field, problem: Problem) -> Option<T> {
        self.problem.get_or_insert((event, field, problem));
        None
    }

    /// Returns whether an event passes the filters and the condition, or `None` if it lacks a field
    /// that decides this.
    fn passes(
        &mut self,
        selector: &Selector,
        position: usize,
        events: &impl Events,
        event: EventIndex,
    ) -> Option<bool> {
        let mut passes = true;
        let mut is_complete = true;
        let mut not_numeric = None;
        for (index, filter) in selector.filters.iter().enumerate() {
            let Some(value) = events.field(event, &filter.field) else {
                is_complete = false;
                continue;
            };
            self.coverage[position].present |= filter_bit(index);
            match filter.accepts(&value, events, event) {
                Some(accepts) => passes &= accepts,
                None => not_numeric = Some(filter.field),
            }
        }
        for (index, input) in (selector.filters.len()..).zip(&selector.inputs) {
            let present = &mut self.coverage[position].present;
            let bit = filter_bit(index);
            if *present & bit == 0 && events.field(event, &input.field).is_some() {
                *present |= bit;
            }
        }
        is_complete.then_some(())?;
        for (index, ((filter, literal), field)) in selector.references().enumerate() {
            let is_text = || events.field(event, &filter.field).as_ref() == Some(&literal.value);
            if events.field(event, field).is_some() || is_text() {
                self.coverage[position].resolved |= filter_bit(index);
            }
        }
        match not_numeric.filter(|_| passes) {
            Some(field) => self.report(event, field, Problem::NotNumeric).or(Some(false)),
            None if passes && selector.condition.is_some() => {
                selector.evaluate(events, event).unwrap_or_else(|_| {
                    let problem = Problem::Condition(position);
                    self.report(event, Field::named("when"), problem).or(Some(false))
                })
            }
            None => Some(passes),
        }
    }

    fn select(
        &mut self,
        rule: &Rule,
        events: &impl Events,
        event: EventIndex,
        name: usize,
    ) -> Option<Match> {
        let mut groups = 0;
        for (index, selector) in rule.selectors.iter().enumerate() {
            if selector.name_index == name {
                let passes = self.passes(selector, index, events, event);
                self.coverage[index].named += 1;
                self.coverage[index].tested += u64::from(passes.is_some());
                groups |= u64::from(passes == Some(true)) << selector.group;
            }
        }
        if groups == 0 {
            return None;
        }
        let key_hash = match hash_key(rule, events, event) {
            Ok(hasher) => hasher.short(),
            Err(field) => return self.report(event, field, Problem::Missing),
        };
        let number = match rule.field.map(|it| (it, events.field(event, &it).map(|it| it.number())))
        {
            None => FixedPoint::default(),
            Some((_, Some(Some(number)))) => number,
            Some((field, Some(None))) => return self.report(event, field, Problem::NotNumeric),
            Some((field, None)) => return self.report(event, field, Problem::Missing),
        };
        Some(Match { event, groups, key_hash, number })
    }

    fn find_key(&self, rule: &Rule, events: &impl Events, found: Match) -> Option<usize> {
        self.index.find(found.key_hash, |index| {
            let first = self.keys[index].first;
            rule.per.iter().all(|it| events.field(first, it) == events.field(found.event, it))
        })
    }

    fn add_key(&mut self, rule: &Rule, found: Match) -> usize {
        self.index.push(found.key_hash);
        self.keys.push(KeyState { first: found.event, groups: 0, last: [None; 2], open: None });
        self.numbers.extend(rule.field.map(|_| [FixedPoint::default(); 2]));
        self.keys.len() - 1
    }

    fn violate(&mut self, earlier: Option<EventIndex>, event: EventIndex) {
        self.violation.get_or_insert((earlier, event));
    }

    fn apply(&mut self, rule: &Rule, events: &impl Events, found: Match) {
        let Match { event, groups, number, .. } = found;
        let is_first = groups & 1 != 0;
        let is_second = groups & 2 != 0;
        let known = self.find_key(rule, events, found);
        match rule.kind {
            Kind::Never { .. } => self.violate(None, event),
            Kind::Sometimes => self.occasions += 1,
            Kind::Always | Kind::Finally { .. } => self.selected.push(event),
            Kind::AtMostOnce | Kind::Exclusive => {
                self.occasions += 1;
                let index = known.unwrap_or_else(|| self.add_key(rule, found));
                let key = &mut self.keys[index];
                key.groups |= groups;
                let is_repeat = rule.kind == Kind::AtMostOnce && known.is_some();
                if is_repeat || key.groups.count_ones() > 1 {
                    let earlier = Some(key.first).filter(|first| *first != event);
                    self.violate(earlier, event);
                }
            }
            Kind::Precedes => {
                self.occasions += u64::from(is_second);
                if known.is_none() && is_second {
                    self.violate(None, event);
                }
                if known.is_none() && is_first {
                    self.add_key(rule, found);
                }
            }
            Kind::Increasing { strictly } => {
                self.occasions += u64::from(known.is_some());
                let index = known.unwrap_or_else(|| self.add_key(rule, found));
                let earlier = self.keys[index].last[0].replace(event);
                let before = std::mem::replace(&mut self.numbers[index][0], number);
                if earlier.is_some() && (number < before || strictly && number == before) {
                    self.violate(earlier, event);
                }
            }
            Kind::LeadsTo { .. } => {
                let mut open = known.filter(|_| is_second).and_then(|it| self.keys[it].open.take());
                while let Some(obligation) = open.map(|it| &mut self.obligations[it as usize]) {
                    (obligation.response, open) = (Some(event), obligation.previous);
                }
                if is_first {
                    let index = known.unwrap_or_else(|| self.add_key(rule, found));
                    let previous = self.keys[index].open.replace(self.obligations.len() as u32);
                    self.obligations.push(Obligation { trigger: event, response: None, previous });
                }
            }
            Kind::TotalsEqual => {
                let index = known.unwrap_or_else(|| self.add_key(rule, found));
                self.add_to_totals(rule, index, found);
            }
        }
    }

    fn add_to_totals(&mut self, rule: &Rule, key: usize, found: Match) {
        self.occasions += 1;
        for side in (0..2).filter(|side| found.groups >> side & 1 == 1) {
            self.keys[key].last[side] = Some(found.event);
            match (self.numbers[key][side].checked_add(found.number), rule.field) {
                (Some(sum), _) => self.numbers[key][side] = sum,
                (None, Some(field)) => _ = self.report::<()>(found.event, field, Problem::Overflow),
                (None, None) => {}
            }
        }
    }
}
