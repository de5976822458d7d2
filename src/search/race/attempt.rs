//! The run of one case, and its judgement by serial runs and by the scenario's own checks.
//!
//! ```text
//!   Case ──one run──▶ Attempt ──judge──┬─▶ Trial
//!                        ▲             └─▶ a serial run that is missing
//!                        └──── once that has been made ────┘
//! ```
//!
//! Judging makes no run, so the search decides on each one and can stop at any.

use super::{
    Bench, Case, Cause, Trial,
    serial_runs::{Purpose, Reference, SerialRun, SerialRuns},
};
use crate::{
    checkers::{
        FindingKind,
        serial::{self, Judgement, NO_NEW_ERRORS, NOT_RUN, Outcome, Variation, judge},
    },
    scenario::schedules::describe_exception,
    search::prelude::*,
    vocabulary::blueprint::schedule::{CrashFindings, Schedule, SerialOrder},
};

/// A hold alone can make any design miss a shorter deadline.
const DEADLINE_MIN: Duration = Duration::from_secs(1);

/// What a judgement still lacks.
pub(super) struct Missing {
    pub(super) run: Box<SerialRun>,
    /// Whether the runs so far already point to a failure.
    pub(super) is_suspect: bool,
}

pub(super) struct Attempt {
    pub(super) case: Case,
    requests: Vec<String>,
    schedule: Schedule,
    /// An error is a clause about the exception of a program.
    outcome: Result<Outcome, String>,
    violations: Vec<OwnViolation>,
}

/// A violation of one of the scenario's own checks.
struct OwnViolation {
    property: &'static str,
    sentence: String,
    has_short_deadline: bool,
    kind: FindingKind,
}

/// The serial runs that one judgement has asked for.
struct Lookups<'a> {
    attempt: &'a Attempt,
    known: &'a SerialRuns,
    may_renumber: bool,
    has_renumbered: bool,
    found: Table<SerialOrder, Reference>,
    missing: Option<SerialRun>,
}

impl<'a> Lookups<'a> {
    fn new(attempt: &'a Attempt, known: &'a SerialRuns, may_renumber: bool) -> Self {
        let found = Table::new();
        Self { attempt, known, may_renumber, has_renumbered: false, found, missing: None }
    }

    /// After a missing run, the judgement is void and every lookup fails.
    fn reference(&mut self, order: &SerialOrder) -> Reference {
        if self.missing.is_some() {
            return Err(NOT_RUN.to_owned());
        }
        if let Some(reference) = self.found.get(order) {
            return reference.clone();
        }

        let Attempt { requests, schedule, .. } = self.attempt;
        let run = SerialRun::new(Purpose::Outcome, requests, schedule.serial(order));
        let mut reference = self.known.outcome(&run);
        if reference.is_none() && self.may_renumber {
            reference = self.known.renumbered_outcome(&run);
            self.has_renumbered |= reference.is_some();
        }
        let Some(reference) = reference else {
            self.missing = Some(run);
            return Err(NOT_RUN.to_owned());
        };
        self.found.insert(order.clone(), reference.clone());
        reference
    }
}

/// Returns the clause about an exception without its message, which differs between schedules.
fn kind_of_exception(clause: &str) -> &str {
    clause.split(':').next().unwrap_or_default()
}

fn own_violations(run: &Run) -> Vec<OwnViolation> {
    let mut violations = Vec::new();
    for result in &run.judgements {
        let Verdict::Violated(witness) = &result.verdict else { continue };
        let finding = run.finding(result.property);
        violations.push(OwnViolation {
            property: result.property,
            sentence: witness.sentence.clone(),
            has_short_deadline: finding.deadline.is_some_and(|it| it.limit < DEADLINE_MIN),
            kind: finding.kind,
        });
    }
    violations
}

impl Attempt {
    pub(super) fn run(bench: &Bench<'_>, case: &Case) -> Self {
        let (requests, schedule) = bench.arrange(case);
        let setup = bench.plan.setup_with(&requests);
        let (outcome, violations) = match bench.run(&setup, schedule.clone(), Recording::HashOnly) {
            Ok(run) => (Ok(Outcome::of(&run.signals, &run.catalog)), own_violations(&run)),
            Err(failure) => (Err(describe_exception(&failure)), Vec::new()),
        };
        Self { case: case.clone(), requests, schedule, outcome, violations }
    }

    /// A renumbered run may accept an outcome, but a finding needs the case's own serial runs.
    pub(super) fn judge(&self, bench: &Bench<'_>, known: &SerialRuns) -> Result<Trial, Missing> {
        let mut lookups = Lookups::new(self, known, bench.may_renumber());
        let mut trial =
            self.compare(bench, &mut lookups).map_err(|run| Missing { run, is_suspect: false })?;
        if lookups.has_renumbered && !trial.is_clean() {
            let is_suspect = trial.causes.iter().any(|cause| !cause.is_warning(bench.system()));
            lookups = Lookups::new(self, known, false);
            trial = self.compare(bench, &mut lookups).map_err(|run| Missing { run, is_suspect })?;
        }
        let is_suspect = self.schedule.crash.is_none()
            || bench.system().race.settings.crashes == CrashFindings::Fail;
        self.add_own_violations(known, &mut trial).map_err(|run| Missing { run, is_suspect })?;

        for cause in &mut trial.causes {
            cause.references = lookups.found.keys().cloned().collect();
        }
        if let Ok(outcome) = &self.outcome
            && !self.schedule.holds.is_empty()
        {
            trial.reads = Variation::of_reads(outcome);
        }
        if let (Ok(outcome), [hold]) = (&self.outcome, &self.schedule.holds[..])
            && trial.is_clean()
            && self.schedule.late_hold.is_none()
        {
            trial.equivalent_holds = outcome.equivalent_holds(*hold);
        }
        Ok(trial)
    }

    fn compare(
        &self,
        bench: &Bench<'_>,
        lookups: &mut Lookups<'_>,
    ) -> Result<Trial, Box<SerialRun>> {
        let trial = match &self.outcome {
            Ok(outcome) => {
                let mut reference = |order: &SerialOrder| lookups.reference(order);
                let judgement = judge(bench.system(), &self.schedule, outcome, &mut reference);
                self.trial_of(outcome, judgement)
            }
            Err(exception) => self.judge_exception(exception, lookups),
        };
        lookups.missing.take().map_or(Ok(trial), |run| Err(Box::new(run)))
    }

    fn trial_of(&self, outcome: &Outcome, judgement: Result<Judgement, String>) -> Trial {
        let is_undisturbed = outcome.overlap_count() + outcome.lost_count() == 0;
        let trial = Trial { is_undisturbed, ..Trial::default() };
        match judgement {
            Ok(Judgement { breaches, caveats, detours }) => {
                let causes = breaches.into_iter().map(|it| Cause::of_breach(it, &self.case));
                Trial { causes: causes.collect(), caveats, detours, ..trial }
            }
            Err(reason) => Trial { undecided: Some(reason), ..trial },
        }
    }

    /// An exception ends its run, so one that a serial order raises too leaves nothing to compare.
    fn judge_exception(&self, exception: &str, lookups: &mut Lookups<'_>) -> Trial {
        let count = self.case.together.len();
        for order in serial::orders(count).iter().filter(|order| order.len() == count) {
            if let Err(reason) = lookups.reference(&SerialOrder::of(order)) {
                let undecided = Some(format!("one at a time, {reason}"));
                return Trial { undecided, ..Trial::default() };
            }
        }
        let kind = kind_of_exception(exception);
        let cause = Cause::new(NO_NEW_ERRORS, kind, exception, &self.case);
        Trial { causes: vec![cause], ..Trial::default() }
    }

    fn add_own_violations(
        &self,
        known: &SerialRuns,
        trial: &mut Trial,
    ) -> Result<(), Box<SerialRun>> {
        for OwnViolation { property, sentence, has_short_deadline, kind } in &self.violations {
            if *has_short_deadline {
                trial.rushed.push(property);
                continue;
            }
            let cause = Cause::new(property, property, sentence, &self.case);
            if !self.serial_violations(known)?.contains(property) {
                trial.causes.push(cause);
            } else if *kind == FindingKind::Occurred {
                trial.causes.push(Cause { is_serial: true, follows_crash: false, ..cause });
            } else {
                // The rest of the workload may be what meets the obligation.
                trial.inapplicable.push(property);
            }
        }
        Ok(())
    }

    /// Returns the scenario's own properties that its actors violate without a hold or a crash.
    fn serial_violations<'k>(
        &self,
        known: &'k SerialRuns,
    ) -> Result<&'k [&'static str], Box<SerialRun>> {
        let undisturbed =
            Schedule { holds: Vec::new(), late_hold: None, crash: None, ..self.schedule.clone() };
        let run = SerialRun::new(Purpose::Violations, &self.requests, undisturbed);
        known.violations(&run).ok_or_else(|| Box::new(run))
    }
}

impl Bench<'_> {
    /// Tries one case on this thread, with all the serial runs that it needs. Also returns the
    /// number of runs.
    pub(super) fn try_case(&self, case: &Case, known: &mut SerialRuns) -> (Trial, u64) {
        let attempt = Attempt::run(self, case);
        let mut runs = 1;
        loop {
            match attempt.judge(self, known) {
                Ok(trial) => return (trial, runs),
                Err(Missing { run, .. }) => known.insert(&run, run.run(self)),
            }
            runs += 1;
        }
    }
}
