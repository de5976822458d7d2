//! Checks the invariants that a user states in a scenario, each as a property `rules.NAME`.
//!
//! ```text
//!   text ──parse──▶ RuleSet ──validate──▶ against the protocol's event types
//!                      │
//!   signals ──recorder─┴▶ events ──monitor──▶ results ──recheck──▶ signals
//!   JSON lines ──log────▶                   ▲
//!   signals ──commits──▶ tables ──query─────┘
//! ```
//!
//! A rule over named events applies both to a simulation and to the log of a real system. Most
//! kinds follow the property specification patterns of Dwyer, Avrunin and Corbett (1999), which have
//! precise witnesses. `Always` and `Finally` are SQL queries, which can also read a system's tables.
//!
//! Limits: the events and row changes that the rules mention are kept until the run ends.

mod commits;
mod condition;
mod deadlines;
mod event_types;
mod lints;
pub(crate) mod log;

mod model;
mod monitor;
mod names;
mod objective;
mod parse;
mod provenance;
mod query;
mod recheck;
mod recorder;
mod requests;
mod results;
mod risks;
mod server;
mod subjects;
mod syntax;
mod vacuity;
mod validate;
mod value;

pub(crate) use self::{
    deadlines::{LENGTHEN, RECENT_DIVISOR},
    event_types::{EventType, EventTypes},
    model::{EventIndex, Events, Field, RuleSet},
    objective::Objective,
    parse::{check_alone, check_file, parse_file},
    recorder::Recorder,
    risks::{KeyedRule, WatchedOutcome},
    server::queries,
    syntax::SETTINGS,
    value::Value,
};

use self::{
    commits::Commits,
    deadlines::Deadlines,
    model::{Kind, Rule},
    monitor::Monitor,
    query::QueryRun,
    results::Ending,
};
use crate::{
    base::{
        symbol::intern_list,
        text::{decode::NamedValue, diagnostic::Diagnostic},
    },
    checkers::{
        Finding, FindingKind, UnmetObligations, prelude::*, support::evidence::no_such_property,
    },
    engine::sim::runner::StopReason,
};
use std::sync::Arc;

const PREFIX: &str = "rules.";
/// The property that stands for all rules where no scenario defines them.
const PLACEHOLDER: &str = "rules.NAME";
const SOURCE: &str = "Dwyer, Avrunin & Corbett 1999, Patterns in Property Specifications";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Rules",
    properties: &[PropertyInfo {
        name: PLACEHOLDER,
        demands: "the scenario's own rule of this name holds for the events of the run",
        exercised_by: "events that the rule selects; `splitbrain events SCENARIO` counts them",
        source: SOURCE,
    }],
    build,
};

/// Returns whether the name of a registered property stands for `property`.
pub(crate) fn stands_for(registered: &str, property: &str) -> bool {
    registered == property || registered == PLACEHOLDER && property.starts_with(PREFIX)
}

/// Returns whether a property is one of a scenario's rules.
pub(crate) fn is_rule(property: &str) -> bool {
    property.starts_with(PREFIX)
}

/// Returns whether a property is a `Sometimes` rule or invariant, which one seed must reach.
pub(crate) fn is_reachability(property: &PropertyInfo) -> bool {
    is_rule(property.name) && property.exercised_by == Kind::Sometimes.exercised_by()
        || property.exercised_by == super::support::invariants::REACHED
}

/// Returns the time from which a run is free of faults, or `None` if they never ended.
pub(crate) fn faults_end(faults: &FaultStatus) -> Option<Time> {
    match faults.is_disturbed() {
        true => faults.healed().map(|healed| healed.at),
        false => Some(Time::ZERO),
    }
}

fn build(
    text: &str,
    named: &NamedValue<'_>,
    catalog: &Arc<Catalog>,
) -> Result<Box<dyn Checker>, Vec<Diagnostic>> {
    let types = Arc::new(EventTypes::of(catalog));
    let (rules, mut errors) = parse::parse_check(text, named, &types);
    errors.extend(validate::validate(&rules, &types));
    if !errors.is_empty() {
        return Err(errors);
    }
    let names = |keep: fn(&Rule) -> bool| {
        let kept = rules.rules.iter().filter(|rule| keep(rule));
        intern_list(kept.map(|rule| rule.property).collect())
    };
    Ok(Box::new(Rules {
        properties: intern_list(rules.rules.iter().map(Rule::info).collect()),
        explorable: names(Rule::is_safety),
        eventual: names(|rule| rule.kind.is_eventual()),
        events: Recorder::selecting(types, &rules.events),
        commits: Commits::new(&rules.tables),
        monitor: Monitor::new(Arc::new(rules)),
        faults: FaultStatus::default(),
        ended_at: Time::ZERO,
    }))
}

#[derive(Clone)]
pub(crate) struct Rules {
    properties: &'static [PropertyInfo],
    explorable: &'static [&'static str],
    eventual: &'static [&'static str],
    events: Recorder,
    commits: Commits,
    monitor: Monitor,
    faults: FaultStatus,
    ended_at: Time,
}

impl Rules {
    /// Returns the checkers of rules among these.
    pub(crate) fn among(checkers: &[Box<dyn Checker>]) -> impl Iterator<Item = &Self> {
        checkers.iter().filter_map(|checker| checker.as_any()?.downcast_ref())
    }
}

impl Checker for Rules {
    fn reset(&mut self) {
        self.events.clear();
        self.commits.clear();
        self.monitor.clear();
        self.faults = FaultStatus::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.on_value_parts(signal, &[]);
    }

    fn on_value_parts(&mut self, first: &Signal, rest: &[Signal]) {
        self.faults.on_signal(first);
        self.commits.feed_parts(first, rest);
        if let Some((id, name)) = self.events.feed_parts(first, rest) {
            self.monitor.observe(&self.events, id, name);
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        let is_cut_off = finish.end.outcome == StopReason::LimitReached;
        self.ended_at = if is_cut_off { finish.end.quiet_at } else { finish.end.end };
        let ending = Ending {
            at: self.ended_at,
            faults_end: faults_end(&self.faults),
            is_cut_off,
            is_idle: self.events.is_idle(),
            is_declared: &|name| self.events.types().find(name).is_some(),
            names_seen: &|| self.events.names_seen(),
            commits: &self.commits,
        };
        // Each rule has one failure kind, so a late response and a missing one shrink in the same way.
        let results = self.monitor.results(&self.events, &ending).into_iter();
        let results = results.zip(&self.monitor.rules().rules);
        results.map(|(result, rule)| result.with_failure_kind(rule.kind.name())).collect()
    }

    fn finding(&self, property: &str, witness: &Witness) -> Finding {
        let Self { events, commits, .. } = self;
        let mut rules = self.monitor.rules().rules.iter();
        let Some(rule) = rules.find(|rule| rule.property == property) else {
            return Finding::default();
        };
        let cited = witness.citations.iter().map(|citation| {
            let event = events.find_cited(citation, |event| events.cite(event));
            let event = event.map(|event| events.cited_event(event));
            event.or_else(|| commits.cited_event(citation)).unwrap_or_default()
        });
        let cited: Vec<_> = cited.collect();
        let key =
            rule.per.iter().filter_map(|it| Some((it.name, cited.first()?.get(it.name)?.clone())));
        let subjects = key.collect();
        let missed = self.unmet_obligations(property).and_then(|unmet| unmet.missed);
        let mut finding = match (rule.kind, missed) {
            (Kind::LeadsTo { within: Some(within), .. }, Some([first, _])) => {
                Finding::late(first.due_at.saturating_sub(within), within)
            }
            _ => Finding::default(),
        };
        // A `LeadsTo` cites its trigger, and the response if that came late.
        if matches!(rule.kind, Kind::LeadsTo { .. }) && cited.len() == 1
            || matches!(rule.kind, Kind::TotalsEqual | Kind::Finally { .. })
        {
            finding.kind = FindingKind::Unfinished;
        }
        Finding { subjects, cited, names: rule.names(&self.monitor.rules().tables), ..finding }
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let rules = self.monitor.rules();
        let Some(rule) = rules.rules.iter().find(|rule| rule.property == property) else {
            return no_such_property(property);
        };
        let mut events = self.events.clone();
        let mut faults = FaultStatus::default();
        events.clear();
        signals.iter().for_each(|signal| faults.on_signal(signal));
        let ids: Vec<_> =
            signals.iter().filter_map(|signal| Some(events.feed(signal)?.0)).collect();
        if let Some(query) = &rule.query {
            let mut commits = Commits::new(&rules.tables);
            signals.iter().for_each(|signal| commits.feed_parts(signal, &[]));
            let is_read =
                |id: &EventIndex| rule.selectors.iter().any(|it| it.name == events.name(*id));
            let selected: Vec<_> = ids.into_iter().filter(is_read).collect();
            let run =
                QueryRun { rule, query, commits: &commits, events: &events, selected: &selected };
            return run.recheck(witness, self.ended_at);
        }
        recheck::recheck(rule, witness, &events, &ids, faults_end(&faults), self.ended_at)
    }

    fn unmet_obligations(&self, property: &str) -> Option<UnmetObligations> {
        let mut rules = self.monitor.rules().rules.iter().zip(&self.monitor.states);
        let (rule, state) = rules.find(|(rule, _)| rule.property == property)?;
        let deadlines = Deadlines::of(rule.kind, self.ended_at, faults_end(&self.faults))?;
        Some(deadlines.unmet(&state.obligations, &self.events))
    }

    fn warnings(&self, text: &str) -> Vec<Diagnostic> {
        let system = self.events.types().catalog.blueprint();
        system.map_or_else(Vec::new, |system| self.monitor.rules().warnings(system, text))
    }

    fn as_any(&self) -> Option<&dyn std::any::Any> {
        Some(self)
    }

    fn configured_properties(&self) -> Option<&'static [PropertyInfo]> {
        Some(self.properties)
    }

    fn explorable(&self) -> &'static [&'static str] {
        self.explorable
    }

    fn eventual(&self) -> &'static [&'static str] {
        self.eventual
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        (!self.explorable.is_empty()).then(|| Box::new(self.clone()) as _)
    }

    fn fold(&self, hasher: &mut StableHasher) {
        self.monitor.fold(&self.events, hasher);
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.monitor.violated_safety_rules()
    }

    fn may_be_undecided(&self) -> bool {
        self.monitor.has_undecided_safety_rule()
    }
}

#[cfg(test)]
mod tests;
