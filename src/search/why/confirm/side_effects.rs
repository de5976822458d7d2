//! Tests that a change to a system removes the failure, and not the work or the failure's name.
//!
//! ```text
//!   one request at a time ──other outcomes, effects or rows──▶ rejected
//!   a rule about failures ──another kind of failure grows────▶ rejected
//!   a few seeds ──a handler no longer succeeds───────────────▶ rejected
//!   each step 50 ms slower in turn ──a run fails─────────────▶ makes the failure rarer
//!   a schedule, with other holds ────a run fails─────────────▶ the same
//! ```
//!
//! What these tests cannot decide is added to the fix's reason.

use super::{
    super::{Change, CommandResult, Evidence, Experimenter, Override, Scope, Seeds},
    Confirmer, FixStatus, FixValidation,
    events::{cited_names, is_failure},
    serial::{SerialRuns, last_answers},
    successes::Successes,
};
use crate::{
    base::table::Table,
    checkers::serial::{Answer, Outcome},
    scenario::schedules::{self, EVENTS_MAX, SEED},
    search::{prelude::*, race::Bench},
    vocabulary::blueprint::{actions::ActionKind, events::EventKind},
};
use std::ops::ControlFlow;

/// The seeds whose failures are grouped, besides the failing one.
const GROUPED_SEEDS: u64 = 7;
const STALL: &str = r#"Compute(Mixture([("25%", Fixed("50ms")), ("75%", Fixed("1us"))]))"#;
/// Stalls alone can make any design miss a shorter deadline.
const DEADLINE_MIN: Duration = Duration::from_secs(1);
/// The percentage of the budget for one change's runs with stalls, and their seeds per step.
const STALL_SHARE: u64 = 5;
const STALL_SEEDS: (u64, u64) = (2, 12);

/// A step, and the override that sometimes delays it.
type Stall = (&'static str, [Override; 1]);
/// A handler, and an answer of it that is no success.
type Failure = (&'static str, Answer);
/// The number of requests by their handler's last answer.
type Failures = Table<Failure, u64>;

/// How the handlers end in a few seeds.
#[derive(Default)]
pub(super) struct Answers {
    failures: Failures,
    successes: Successes,
}

impl FixValidation {
    pub(super) fn add_remark(&mut self, remark: &str) {
        self.reason += if self.reason.is_empty() { "" } else { "; " };
        self.reason += remark;
    }
}

impl Confirmer<'_> {
    /// Records what the unchanged system does, unless that is known or the budget does not suffice.
    pub(super) fn observe_unchanged(&mut self, experimenter: &mut Experimenter<'_>) -> Option<()> {
        if self.serial.is_none() {
            let serial = SerialRuns::of(experimenter);
            self.answers = answers(experimenter, &[], self.events_max());
            self.serial = (experimenter.remaining() > 0).then_some(serial);
        }
        self.serial.is_some().then_some(())
    }

    /// Rejects a change that alters what the system does, and returns the remarks on any other.
    /// Returns `None` if the budget ends first, since missing runs would look like a difference.
    pub(super) fn compare_behaviour(
        &mut self,
        experimenter: &mut Experimenter<'_>,
        changed: (&Change, &Plan),
    ) -> Option<Result<Vec<String>, String>> {
        self.observe_unchanged(experimenter)?;
        let result = self.find_side_effects(experimenter, changed);
        (experimenter.remaining() > 0).then_some(result)
    }

    fn find_side_effects(
        &self,
        experimenter: &mut Experimenter<'_>,
        (change, plan): (&Change, &Plan),
    ) -> Result<Vec<String>, String> {
        let events_max = self.events_max();
        let serial = self.serial.as_ref().expect("the unchanged system was observed");
        let mut remarks = Vec::new();
        match serial.difference(experimenter, &change.sets, plan) {
            Ok(Some(difference)) => {
                return Err(format!("with one request at a time, {difference}"));
            }
            Ok(None) => {
                remarks.extend(
                    (!serial.is_complete)
                        .then(|| "its serial behaviour was compared only in part".to_owned()),
                );
                let is_changed =
                    |path: &str| change.sets.iter().any(|(set, _)| set.starts_with(path));
                let handlers =
                    plan.catalog.blueprint().into_iter().flat_map(|system| &system.code.handlers);
                let changed = handlers
                    .filter(|handler| is_changed(&handler.path))
                    .map(|handler| handler.name.as_str());
                remarks.extend(
                    changed
                        .filter(|name| !serial.has_reached(name))
                        .map(|name| format!("the serial run did not reach {name}")),
                );
            }
            Err(()) => remarks.push("its serial behaviour could not be compared".to_owned()),
        }
        if let Some(clause) = conflated_request(serial, experimenter.failing.plan, plan) {
            return Err(format!("with one request at a time, {clause}"));
        }

        let before = &self.answers.failures;
        let Answers { failures: after, successes } =
            answers(experimenter, &change.sets, events_max);
        if let Some(loss) = self.answers.successes.lost_in(&successes, serial)
            && loses_handler_without_faults(experimenter, serial, change, events_max)
        {
            return Err(loss);
        }

        let removed: u64 =
            before.iter().map(|(outcome, old)| old.saturating_sub(count(&after, outcome))).sum();
        let has_grown = |(outcome, new): &(&Failure, &u64)| {
            let (handler, answer) = outcome;
            exceeds_noise(count(before, outcome), **new, removed)
                && !serial.has_answer(handler, answer)
        };
        if let Some((outcome, new)) = after.iter().filter(has_grown).max_by_key(|(_, new)| **new) {
            let old = count(before, outcome);
            let (handler, answer) = outcome;
            let growth = format!("{handler} now {answer} for {new} requests instead of {old}");
            let failing = experimenter.failing;
            if cited_names(&failing).any(|name| is_failure(&failing, name)) {
                return Err(growth);
            }
            if fails_alone(experimenter, serial, (change, plan), outcome, events_max) {
                return Err(format!("{growth}, and also with one request at a time"));
            }
            remarks.push(growth);
        }
        Ok(remarks)
    }

    /// Returns a stall before each step of the slice's handlers, and the number of seeds for each.
    pub(super) fn stalls(&self, experimenter: &Experimenter<'_>, plan: &Plan) -> (Vec<Stall>, u64) {
        let failing = experimenter.failing;
        let property = &failing.target.property;
        let deadline = failing.captured.run.finding(property).deadline;
        let has_time = deadline.is_none_or(|deadline| DEADLINE_MIN <= deadline.limit);
        let Some(system) = plan.catalog.blueprint().filter(|_| has_time) else {
            return (Vec::new(), 0);
        };
        let code = &system.code;
        let is_step = |action: &usize| {
            use ActionKind::*;
            let is_local = matches!(
                code.actions[*action].kind,
                If | Try | Let { .. } | Compute | Emit(_) | Exit
            );
            code.actions[*action].step.is_some()
                && !is_local
                && self.handlers.contains(&code.handler_of(*action).name)
        };
        let steps: Vec<usize> = (0..code.actions.len()).filter(is_step).collect();
        // The stalls of one fix must leave most of the budget to the other fixes.
        let affordable =
            experimenter.percent_of_budget(STALL_SHARE).min(experimenter.remaining() / 4)
                / experimenter.original.cost
                / steps.len().max(1) as u64;
        let seeds = affordable.clamp(STALL_SEEDS.0, STALL_SEEDS.1);
        let stall = |action| (code.step_of(action), [(code.path_before(action), STALL.to_owned())]);
        (steps.into_iter().map(stall).collect(), seeds)
    }

    /// Lowers the status of a fix that fails once a step of the slice's handlers is slower.
    pub(super) fn try_stalls(
        &self,
        experimenter: &mut Experimenter<'_>,
        (change, plan): (&Change, &Plan),
        fix: &mut FixValidation,
    ) {
        let failing = experimenter.failing;
        let property = &failing.target.property;
        let (stalls, seeds) = self.stalls(experimenter, plan);
        for (step, stall) in stalls {
            let Some(stalled) = failing.plan_with(&[&change.sets[..], &stall].concat()) else {
                fix.add_remark(&format!("no stall was tried before {step}"));
                continue;
            };
            let mut failure = None;
            experimenter.sweep(&stalled, 1..=seeds, self.events_max(), &mut |seed, seen| {
                failure = (seen.violates(property) && !seen.is_cut_off)
                    .then(|| seen.evidence(seed, &stall));
                if failure.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            });
            if let Some(evidence) = failure {
                let reason = format!("it still fails if a handler stalls for 50ms before {step}");
                *fix = FixValidation::new(FixStatus::Rarer, reason, evidence);
                return;
            }
        }
    }
}

/// Lowers the status of a fix that only moves the race away from the place that the schedule names.
pub(super) fn try_other_holds(
    experimenter: &mut Experimenter<'_>,
    (change, plan): (&Change, &Plan),
    fix: &mut FixValidation,
) {
    let failing = experimenter.failing;
    let schedule = plan.setup.schedule().expect("the scenario has a schedule");
    let calm = failing.plan_with(&[change.sets.clone(), schedules::calm(&plan.text)].concat());
    let Some(calm) = calm else { return fix.add_remark("no other holds were tried") };
    let cost = experimenter.original.cost;
    let mut may_run = || experimenter.remaining() > 0 && experimenter.charge(cost).is_continue();
    if let Some(sets) = Bench::new(&calm, failing.catch).find_variation(
        schedule,
        &failing.target.property,
        &mut may_run,
    ) {
        let evidence = Evidence {
            scope: Scope::Given,
            seeds: Seeds::One(SEED),
            sets,
            result: CommandResult::Violated,
        };
        *fix = FixValidation::new(
            FixStatus::Rarer,
            "it still fails with another schedule of these requests",
            evidence,
        );
    }
}

/// Repeats the count of successes without the faults, if there are any. A fault may hit a handler's
/// only execution, and a fix may rightly abort that one.
fn loses_handler_without_faults(
    experimenter: &mut Experimenter<'_>,
    serial: &SerialRuns,
    change: &Change,
    events_max: u64,
) -> bool {
    if experimenter.failing.plan.setup.written_rules().is_empty() {
        return true;
    }
    let no_faults = [("faults".to_owned(), "[]".to_owned())];
    let before = answers(experimenter, &no_faults, events_max);
    let after = answers(experimenter, &[&change.sets[..], &no_faults].concat(), events_max);
    before.successes.lost_in(&after.successes, serial).is_some()
}

fn count(groups: &Failures, outcome: &Failure) -> u64 {
    groups.get(outcome).copied().unwrap_or(0)
}

/// Returns whether a change makes requests fail that meet no race and no fault, only a slow provider.
fn fails_alone(
    experimenter: &mut Experimenter<'_>,
    serial: &SerialRuns,
    (change, plan): (&Change, &Plan),
    outcome: &Failure,
    events_max: u64,
) -> bool {
    let sets = serial.with_latency(experimenter.failing.plan).zip(serial.with_latency(plan));
    let Some((original, changed)) = sets else { return false };
    let [old, new] = [original, [&change.sets[..], &changed].concat()].map(|sets| {
        count(&answers(experimenter, &sets, events_max.max(EVENTS_MAX)).failures, outcome)
    });
    // The count must more than double, and a single new failure never suffices.
    2 * old + 1 < new
}

/// Whether a count of failed requests has grown by more than half, plus a tenth of the `removed`
/// failures. Other timing alone changes the counts a little.
const fn exceeds_noise(old: u64, new: u64, removed: u64) -> bool {
    old + old / 2 + removed / 10 < new
}

/// Describes a request whose answer an added `once_per` changes, although only in a race.
fn conflated_request(serial: &SerialRuns, original: &Plan, changed: &Plan) -> Option<String> {
    let before = &original.catalog.blueprint()?.code.handlers;
    let handlers = before.iter().zip(&changed.catalog.blueprint()?.code.handlers);
    let mut added = handlers.filter(|(old, new)| old.once_per != new.once_per);
    added.find_map(|(_, handler)| serial.conflated(handler.name.as_str(), handler.once_per?))
}

fn answers(experimenter: &mut Experimenter<'_>, sets: &[Override], events_max: u64) -> Answers {
    let mut answers = Answers::default();
    let own = experimenter.failing.captured.run.seed;
    let Some(plan) = experimenter.failing.plan_with(sets) else { return answers };
    for seed in (1..=GROUPED_SEEDS).map(Seed).filter(|seed| *seed != own).chain([own]) {
        let Some(run) = experimenter.record_plan(&plan, seed, events_max) else { continue };
        let outcome = Outcome::of(&run.signals, &run.catalog);
        answers.successes.add(&outcome);
        for ((_, handler), answer) in last_answers(&outcome) {
            if answer.kind != EventKind::Succeeded {
                *answers.failures.entry_or_default((handler, answer.clone())) += 1;
            }
        }
    }
    answers
}
