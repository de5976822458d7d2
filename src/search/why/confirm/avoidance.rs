//! Rejects a change that avoids the test instead of passing it.
//!
//! ```text
//!   a fault whose trigger has vanished ──▶ injected at its former time
//!   a fault that the failure needs ─┬─ has no effect in any seed ─▶ rejected
//!                                   └─ hits only idle nodes ──────▶ rejected
//!   without faults ── under half the former share of requests succeeds ──▶ rejected
//! ```
//!
//! The share of requests counts, and not their number: clients that wait for each response send fewer
//! requests to a design that is only slower.

use super::{
    super::{Change, Evidence, Experiment, Experimenter, Observation, Override, Scope, fault_path},
    Confirmer, FixStatus, FixValidation,
    near::sets_of_design,
    totals::Totals,
};
use crate::{
    scenario::{chaos, write::line},
    search::prelude::*,
};
use std::ops::ControlFlow;

/// Returns the overrides that inject the triggered faults at these positions when a run has them.
pub(super) fn faults_at_their_times(
    plan: &Plan,
    run: &Run,
    is_wanted: &dyn Fn(usize) -> bool,
) -> Vec<Override> {
    let faults = &plan.scenario.faults;
    let mut sets = Vec::new();
    for decision in &run.decisions {
        let RandomDecision::Strike(injection) = decision else { continue };
        let id = &plan.setup.rules[usize::from(injection.rule)].id;
        let Some(position) = faults.iter().position(|fault| fault.id == *id) else { continue };
        let fault = &faults[position];
        let is_triggered = !matches!(fault.when, TriggerSpec::At(_));
        if !is_triggered || injection.what.is_about_a_message() || !is_wanted(position) {
            continue;
        }
        let path = fault_path(position, id);
        sets.push((format!("{path}.when"), line(&TriggerSpec::At(injection.at))));
        if let [node] = injection.what.nodes() {
            let target = TargetNode::Node(plan.catalog.name(*node));
            sets.push((format!("{path}.do.node"), line(&target)));
        }
    }
    sets
}

/// Returns the overrides that remove all faults from a scenario.
fn without_faults(plan: &Plan) -> Vec<Override> {
    let chaos = plan.setup.chaos.as_ref().map(|_| (chaos::SECTION.to_owned(), "None".to_owned()));
    [("faults".to_owned(), "[]".to_owned())].into_iter().chain(chaos).collect()
}

/// Runs the failing seed with a change and without faults. A guard's original has the real workload.
fn observe_without_faults(
    experimenter: &mut Experimenter<'_>,
    change: &Change,
    events_max: u64,
) -> Option<(Observation, Evidence)> {
    let failing = experimenter.failing;
    let (plan, removals, scope) = match failing.original_with(&[]) {
        Some(original) => {
            let removals = without_faults(&original);
            let sets = [sets_of_design(&change.sets), removals.clone()].concat();
            (failing.original_with(&sets)?, removals, Scope::Original)
        }
        None => {
            let removals = without_faults(failing.plan);
            (failing.plan_with(&[&change.sets[..], &removals].concat())?, removals, Scope::Given)
        }
    };
    let seed = failing.captured.run.seed;
    let mut observed = None;
    experimenter.sweep(&plan, seed.0..=seed.0, events_max, &mut |_, seen| {
        observed = Some(seen);
        ControlFlow::Continue(())
    });
    let observed = observed.filter(|it| !it.is_cut_off)?;
    let evidence = Evidence { scope, ..observed.evidence(seed, &removals) };
    Some((observed, evidence))
}

/// Returns the names of the nodes that receive a message or a request, with a change and no faults.
fn working_nodes(experimenter: &mut Experimenter<'_>, change: &Change) -> Option<Set<String>> {
    let failing = experimenter.failing;
    let plan = failing.plan_with(&[change.sets.clone(), without_faults(failing.plan)].concat())?;
    let run = experimenter.capture(&plan)?;
    let receipts = run.entries.iter().filter(|entry| entry.kind == TraceKind::Deliver);
    let receivers: Set<_> = receipts.map(|receipt| receipt.who).collect();
    Some(receivers.iter().map(|receiver| run.catalog.endpoint(*receiver)).collect())
}

/// Replaces each change that removes the trigger of a fault by one that keeps the fault. Near
/// runs do the same for a guard.
pub(in crate::search::why) fn keep_triggered_faults(
    experimenter: &mut Experimenter<'_>,
    candidates: &mut [Experiment],
) {
    let failing = experimenter.failing;
    if failing.plan.is_minimal_run() || failing.has_hosts() {
        return;
    }
    for candidate in candidates {
        let Experiment { change, observation, .. } = &*candidate;
        if !experimenter.helps(candidate) || change.restores_step() {
            continue;
        }
        let has_vanished = |position| observation.unfired.iter().any(|it| it.0 == position);
        let sets = faults_at_their_times(failing.plan, &failing.captured.run, &has_vanished);
        if sets.is_empty() {
            continue;
        }
        let timed = Change {
            description: format!("{}, and the faults at their former times", change.description),
            sets: [change.sets.clone(), sets].concat(),
            ..change.clone()
        };
        if let Some(experiment) = experimenter.try_all(vec![timed]).pop() {
            *candidate = experiment;
        }
    }
}

impl Confirmer<'_> {
    /// Says which needed fault no longer hits any work. `changed` has the swept seeds of the change.
    pub(super) fn idle_fault(
        &self,
        experimenter: &mut Experimenter<'_>,
        (change, plan): (&Change, &Plan),
        changed: &Totals,
    ) -> Option<String> {
        let failing = experimenter.failing;
        let original_rules = WrittenRule::all(failing.plan.setup.written_rules());
        let needed = original_rules.filter(|rule| self.needed_faults.contains(&rule.position));
        for id in needed.map(|rule| &rule.first().id) {
            let mut rules = WrittenRule::all(plan.setup.written_rules());
            let Some(rule) = rules.find(|rule| rule.first().id == *id) else { continue };
            // A correct design may avoid the worst moment, at which a minimal run has its faults.
            if changed.is_always_idle(id)
                && !experimenter.original.idle_faults.contains(id)
                && !failing.plan.is_minimal_run()
            {
                return Some(format!("the fault `{id}` no longer hits anything"));
            }

            let targets = rule.parts.iter().flat_map(|part| part.what.nodes());
            let targets: Vec<String> = targets.map(|node| plan.catalog.name(*node)).collect();
            if targets.is_empty() || failing.has_hosts() {
                continue;
            }
            let is_hit = |nodes: Set<String>| targets.iter().any(|it| nodes.contains(it));
            if !is_hit(working_nodes(experimenter, change)?)
                && is_hit(working_nodes(experimenter, &Change::NONE)?)
            {
                return Some(format!("the fault `{id}` now hits a node that does no work"));
            }
        }
        None
    }

    /// Rejects a change under which most requests fail even without faults.
    pub(super) fn refused_work(
        &mut self,
        experimenter: &mut Experimenter<'_>,
        change: &Change,
    ) -> Option<FixValidation> {
        if self.fault_free.is_none() {
            let (unchanged, _) = observe_without_faults(experimenter, &Change::NONE, u64::MAX)?;
            self.fault_free = Some(unchanged);
        }
        let before = self.fault_free.as_ref()?;
        let events_max = super::event_limit(before.events);
        let (after, evidence) = observe_without_faults(experimenter, change, events_max)?;
        let has_halved = 2 * after.completed * before.requests < before.completed * after.requests;
        let reason = format!(
            "it makes most operations fail; without faults, {} of {} succeed, instead of {} of {}",
            after.completed, after.requests, before.completed, before.requests
        );
        has_halved.then(|| FixValidation::new(FixStatus::Rejected, reason, evidence))
    }
}
