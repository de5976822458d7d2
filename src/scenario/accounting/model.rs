//! Accounts for the parts of a system's model that cannot work, or that did not work in a run.
//!
//! ```text
//!   after loading   a late timer or restore · a text that nothing writes · rules ──▶ warnings
//!   after a run     a late restore, or an error that is always a mistake ──▶ unknown
//!                   a statement or handler that never worked ──▶ not exercised
//! ```
//!
//! One seed cannot show that something never works, so `search::model` decides that for a sweep. A
//! scenario that expects a violation claims no pass, and a run with one has tested its design.

use super::{FinishedRun, is_passing, is_violated, mark_unexercised};
use crate::{
    base::{
        symbol::Symbol,
        text::diagnostic::{position, suggest},
    },
    checkers::rules::{Rules, is_rule},
    engine::{
        faults::{FaultAction, FaultRule, chaos::Chaos},
        sim::runner::Simulation,
    },
    scenario::{plan::Plan, prelude::*},
    vocabulary::blueprint::{
        Blueprint, Restore,
        coverage::{
            ModelCoverage,
            findings::{FindingKind, ModelFinding, may_be_inconclusive},
        },
        or_intended,
        tables::DeclaredTables,
    },
};

const RESTORE_FIX: &str = "restore earlier or lengthen `run.for`";

pub(super) fn after_loading(plan: &mut Plan) {
    if claims_a_pass(plan) {
        let found = warnings(plan);
        plan.warnings.extend(found);
    }
}

fn claims_a_pass(plan: &Plan) -> bool {
    plan.expect.violations().is_empty()
}

/// Returns the warnings that need no run.
pub(super) fn warnings(plan: &Plan) -> Vec<Diagnostic> {
    let Some(system) = plan.catalog.blueprint() else { return Vec::new() };
    let late = |span, message: String, fix: &str, name: &str| {
        Diagnostic::warning(Code::AfterTheEnd, span, message)
            .label("never happens")
            .help(or_intended(fix, name))
    };
    let mut warnings = unknown_names(plan, system);
    for restore in late_restores(plan, system) {
        warnings.push(late(
            restore.span,
            describe_restore(restore),
            RESTORE_FIX,
            restore.name.as_str(),
        ));
    }
    for handler in &system.code.handlers {
        let name = handler.name.as_str();
        let Some((every, until)) = handler.timer.filter(|_| !system.is_intended(name)) else {
            continue;
        };
        let (end, fix) = match until {
            Some(until) if until < every => {
                ("after its `until`", "shorten `every` or lengthen `until`")
            }
            _ if plan.setup.end <= Time::ZERO + every => {
                ("when the run has ended", "shorten `every` or lengthen `run.for`")
            }
            _ => continue,
        };
        let message =
            format!("the timer {name} never ticks: its first tick is due at {every}, {end}");
        warnings.push(late(handler.span, message, fix, name));
    }
    warnings.extend(system.check_conditions(&plan.text));
    warnings.extend(system.check_inputs());
    let checkers = plan.checkers();
    warnings.extend(checkers.iter().flat_map(|checker| checker.warnings(&plan.text)));
    let jumps = |rule: &FaultRule| {
        matches!(rule.what, FaultAction::JumpClock { .. }) && !Chaos::is_rule_id(&rule.id)
    };
    let length =
        (!plan.setup.rules.iter().any(jumps)).then(|| plan.setup.end.saturating_since(Time::ZERO));
    warnings.extend(
        Rules::among(&checkers).flat_map(|rules| rules.vacuity_warnings(&plan.text, length)),
    );
    warnings.dedup();
    warnings
}

fn late_restores<'a>(plan: &Plan, system: &'a Blueprint) -> impl Iterator<Item = &'a Restore> {
    let end = plan.setup.end;
    let is_late = move |restore: &&Restore| end <= Time::ZERO + restore.at;
    system
        .restores
        .iter()
        .filter(is_late)
        .filter(|restore| !system.is_intended(restore.name.as_str()))
}

fn describe_restore(restore: &Restore) -> String {
    format!("the run ends before {}, which is due at {}", restore.name, restore.at)
}

/// Warns of the names under `intended` that nothing has.
fn unknown_names(plan: &Plan, system: &Blueprint) -> Vec<Diagnostic> {
    let Blueprint { code, restores, intended, tables, .. } = system;
    let names = || {
        let handlers = code.handlers.iter().map(|handler| handler.name.as_str());
        let properties = plan.checks.iter().flat_map(|check| check.properties);
        (handlers.chain(code.actions.iter().filter_map(|action| action.step)))
            .chain(system.architecture.components.iter().map(|component| component.name))
            .chain(system.architecture.links.iter().flat_map(|link| link.names.iter().copied()))
            .chain(tables.iter().flat_map(DeclaredTables::names).map(Symbol::as_str))
            .map(|name| -> &str { name })
            .chain(plan.setup.rules.iter().map(|rule| rule.id.as_str()))
            .chain(restores.iter().map(|restore| restore.name.as_str()))
            .chain(tables.iter().map(|tables| tables.schema_name().as_str()))
            .chain(properties.map(|property| property.name).filter(|name| is_rule(name)))
    };
    let unknown = intended.iter().filter(|(name, _)| names().all(|known| known != name.as_str()));
    let warning = |&(name, span): &(Symbol, Span)| {
        let message = format!("no part of the scenario is called `{name}`");
        let help = suggest(name.as_str(), names())
            .map_or("remove it".to_owned(), |near| format!("did you mean `{near}`?"));
        Diagnostic::warning(Code::UnknownLabel, span, message).label("it has no effect").help(help)
    };
    unknown.map(warning).collect()
}

fn has_faults(simulation: &dyn Simulation) -> bool {
    simulation.rules().into_iter().any(|rule| rule.fired > 0)
}

pub(super) fn after_run(run: &FinishedRun<'_>, results: &mut [CheckResult]) {
    let plan = run.plan;
    let tally = &run.simulation.record().tally;
    let Some(system) = plan.catalog.blueprint() else { return };
    if !claims_a_pass(plan) || results.iter().any(is_violated) {
        return;
    }
    let found = match late_restores(plan, system).next() {
        Some(restore) => {
            let line = position(&plan.text, restore.span.start).0;
            let help = or_intended(RESTORE_FIX, restore.name.as_str());
            Some((
                FindingKind::Defect,
                format!("line {line}: {}; {help}", describe_restore(restore)),
            ))
        }
        None if may_be_inconclusive(&system.code, tally) => {
            let coverage = ModelCoverage::new(system, &plan.text, tally);
            coverage.findings().first().map(|finding| (finding.kind, finding.reason()))
        }
        None => None,
    };
    let Some((kind, reason)) = found else { return };
    for result in results.iter_mut().filter(|result| is_passing(result)) {
        match kind {
            FindingKind::Defect => result.verdict = Verdict::Unknown(reason.clone()),
            FindingKind::NeverDelivered if has_faults(run.simulation) => {}
            FindingKind::NeverWorked | FindingKind::NeverDelivered => {
                mark_unexercised(result, reason.clone());
            }
            FindingKind::NeverEnded | FindingKind::Warning => {}
        }
    }
}

/// Returns the warnings about a run that passed without faults, which could explain them.
pub(super) fn of_run(
    plan: &Plan,
    simulation: &dyn Simulation,
    results: &[CheckResult],
) -> Vec<Diagnostic> {
    let Some(system) = plan.catalog.blueprint() else { return Vec::new() };
    if results.iter().any(is_violated) || has_faults(simulation) {
        return Vec::new();
    }
    let tally = &simulation.record().tally;
    let mut coverage = ModelCoverage::new(system, &plan.text, tally);
    coverage.risks = super::risks::of_run(plan, tally, &coverage);
    let warning = |finding: &ModelFinding<'_>| {
        let start = finding.subject.offset;
        let word = plan.text[start..].find(|letter: char| !letter.is_alphanumeric()).unwrap_or(0);
        let warning = Diagnostic::warning(
            Code::NeverFired,
            Span { start, end: start + word },
            finding.message.clone(),
        );
        warning.label("in this run").help(finding.help())
    };
    let findings = coverage.findings();
    findings.iter().filter(|finding| FindingKind::NeverEnded <= finding.kind).map(warning).collect()
}
