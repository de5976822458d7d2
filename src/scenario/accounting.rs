//! Compares what a scenario asks for with what happened, so that a pass covers the whole file.
//!
//! ```text
//!   after loading   settings · requests · checks ──▶ Plan::warnings, and the CheckGaps of each check
//!                   heartbeat ─────────────────────▶ Plan::warnings
//!   after a run     requests · deadlines · checks ─▶ a verdict that a gap could change is unknown
//!   for output      those, with faults and seeds ──▶ Account ──▶ text · JSON · JUnit
//! ```
//!
//! A gap that could change a verdict makes that property inconclusive, with the reason. Any other
//! gap is a warning, and `premises` tells which properties do not apply at all. Verdicts are
//! corrected inside the runner, so every command sees the same ones.
//!
//! A scenario that expects a violation claims no pass. There, a property that would otherwise hold
//! is reported as not exercised, which keeps a shrunk run conclusive although it ends early.
//!
//! Limits: `judge` accounts for the lines of a log where it reads them.

mod checks;
mod deadlines;
mod endless;
mod faults;
mod follow_ups;
mod heartbeat;
mod interruptions;
mod longer_run;
mod model;
mod not_tried;
mod omitted_steps;
mod overload;
mod premises;
mod requests;
pub(crate) mod risks;
mod settings;

pub(super) use self::{
    deadlines::strict_checkers, overload::check_overload, settings::ineffective_settings,
};
pub(crate) use self::{
    endless::EndlessExchange,
    faults::never_fired,
    longer_run::LongerRun,
    not_tried::{NextSearch, NotTried},
    omitted_steps::{OmittedStep, reached_omissions, reached_steps},
    premises::{Exemption, NotApplicable, Proof},
};
use super::{
    plan::{Plan, Runner},
    presets::components::{Omission, omissions},
};
use crate::{
    base::{
        ids::ClientId,
        text::{line_index::LineIndex, plural::plural},
    },
    engine::{
        clients::{RequestStream, StoppedClient},
        events::request_kinds::RequestKind,
        observe::outline::NO_TEXT,
        sim::runner::{RunSummary, Simulation, StopReason},
    },
    protocols::blocks::traced::TracedProgram,
    scenario::prelude::*,
    vocabulary::blueprint::coverage::{
        ModelCoverage, findings::ModelFinding, situations::Situations,
    },
    vocabulary::servers::Traffic,
};
use serde::{Serialize, Serializer};

/// A sweep warns about a property that less than this percentage of its seeds exercised.
const EXERCISED_PERCENT_MIN: u64 = 90;

/// A seed is starved if it completes less than this fraction of the fault-free operations.
const STARVED_DIVISOR: u64 = 4;

/// The gaps of one check that are known after loading.
#[derive(Default)]
pub(super) struct CheckGaps {
    /// The reason that none of its verdicts means anything for this protocol.
    inapplicable: Option<String>,
    /// The reason that some requests of the workload are never sent.
    unsent: Option<String>,
    /// The properties that no run can exercise and that the scenario did not configure, with the
    /// reasons.
    unrequested: Vec<(&'static str, String)>,
    /// Whether the check is one of splitbrain's own.
    is_built_in: bool,
    /// Set if the run can end before the check's deadline.
    late_deadline: Option<deadlines::LateDeadline>,
}

/// Adds the warnings of a loaded plan, and records the gaps of its checks. `root` is its syntax.
pub(super) fn after_loading(registry: &Registry, plan: &mut Plan, root: &SyntaxNode) {
    requests::after_loading(plan, root);
    checks::after_loading(registry, plan);
    checks::warn_of_unchecked_omissions(registry, plan, root);
    deadlines::after_loading(registry, plan);
    heartbeat::after_loading(plan, root);
    model::after_loading(plan);
    let deploys = plan.catalog.architecture().into_iter().flat_map(|system| &system.deploys);
    for &(due, span) in deploys.filter(|(due, _)| Time::ZERO + *due >= plan.setup.end) {
        let message =
            format!("the run ends before a restart of this deploy, which is due at {due}");
        let warning = Diagnostic::warning(Code::NeverFired, span, message).label("not completed");
        plan.warnings.push(warning.help("deploy earlier, or lengthen `run.for`"));
    }
}

/// A run whose checkers have finished.
pub(super) struct FinishedRun<'a> {
    pub(super) plan: &'a Plan,
    pub(super) setup: &'a RunSetup,
    pub(super) seed: Seed,
    pub(super) end: &'a RunSummary,
    pub(super) events: u64,
    /// One for each check of the plan.
    pub(super) checkers: &'a [Box<dyn Checker>],
    /// The results of the [`strict_checkers`].
    pub(super) strict_results: &'a [CheckResult],
    pub(super) streams: &'a [RequestStream],
    pub(super) history: &'a [HistoryEntry],
    pub(super) stopped: &'a [StoppedClient],
    pub(super) simulation: &'a dyn Simulation,
}

/// Withdraws each verdict that a gap could change. A run without gaps allocates nothing here.
pub(super) fn after_run(run: &FinishedRun<'_>, results: &mut [CheckResult]) {
    checks::after_run(run.plan, results);
    if run.end.outcome == StopReason::Finished {
        deadlines::after_run(run, results);
        requests::after_run(run, results);
        follow_ups::after_run(run, results);
        model::after_run(run, results);
    } else {
        run.plan.withhold_passes_of_stopped_run(results);
    }
}

/// Returns whether a stream's calls follow those of other streams.
fn is_follower(setup: &RunSetup, stream: &RequestStream) -> bool {
    !stream.clients.is_empty() && setup.workload.is_follower(ClientId(stream.clients.start))
}

fn is_violated(result: &CheckResult) -> bool {
    matches!(result.verdict, Verdict::Violated(_))
}

/// Returns whether a result would let the run pass.
fn is_passing(result: &CheckResult) -> bool {
    matches!(result.verdict, Verdict::Holds | Verdict::NotExercised)
}

/// Replaces a passing verdict that a gap could change.
fn withhold_pass(plan: &Plan, result: &mut CheckResult, reason: String) {
    match plan.expect.violations().is_empty() {
        true => result.verdict = Verdict::Unknown(reason),
        false => mark_unexercised(result, reason),
    }
}

fn mark_unexercised(result: &mut CheckResult, reason: String) {
    (result.verdict, result.exercised, result.note) = (Verdict::NotExercised, 0, reason);
}

/// The faults and requests that one run did not reach.
#[derive(Default)]
pub(crate) struct Untested {
    pub(crate) warnings: Vec<Diagnostic>,
    /// An error message for each scheduled or triggered fault that was never injected.
    pub(crate) unfired: Vec<String>,
}

impl Untested {
    /// Examines the latest run of `runner`, which gave `results`.
    pub(crate) fn of(plan: &Plan, runner: &Runner<'_>, results: &[CheckResult]) -> Self {
        let rules = runner.rules();
        let simulation = runner.simulation();
        let mut warnings = faults::untested(plan, &rules, simulation.history(), results);
        warnings.extend(requests::cut_short(plan, simulation));
        warnings.extend(follow_ups::unsent(plan, simulation));
        warnings.extend(model::of_run(plan, simulation, results));
        Self { warnings, unfired: never_fired(plan, &rules) }
    }
}

/// The gaps of a run or a sweep, and the behaviour of real products that its model lacks.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Account {
    pub(crate) gaps: Vec<Gap>,
    pub(crate) left_out: Vec<Omission>,
    /// The properties that the scenario rules out.
    pub(crate) not_applicable: Vec<NotApplicable>,
    /// The steps that a passing scenario omits.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) omitted_steps: Vec<OmittedStep>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) longer_run: Option<LongerRun>,
    /// For each property that no seed exercised, the edit of its check that leaves it out.
    #[serde(skip_serializing)]
    pub(crate) selections: Vec<(&'static str, String)>,
    /// The properties that the scenario rules out although they must be exercised, which leaves a
    /// sweep inconclusive.
    #[serde(skip_serializing)]
    pub(crate) impossible: Vec<NotApplicable>,
    /// The coverage of a system's model in a sweep.
    #[serde(skip_serializing)]
    pub(crate) model: Option<ModelCoverage>,
    /// What no seed of a passing sweep has tried.
    #[serde(skip_serializing)]
    pub(crate) not_tried: NotTried,
    /// What a guard's pinned runs have shown, or how to make the scenario a guard.
    #[serde(skip_serializing)]
    pub(crate) guard: Option<String>,
    /// The property of a guard that no run has exercised, and the line with which the guard passes.
    #[serde(skip_serializing)]
    pub(crate) unexercised_guard: Option<(String, String)>,
    /// The number of near runs in which a sweep of a guard has found no failure.
    #[serde(skip_serializing)]
    pub(crate) near_runs: Option<u64>,
    /// The advice that offers the `expect` which a failed run meets.
    #[serde(skip_serializing)]
    pub(crate) expect_offer: Option<String>,
}

/// A difference between what a scenario asks for and what happened.
#[derive(Debug, Serialize)]
pub(crate) struct Gap {
    pub(crate) severity: Severity,
    pub(crate) kind: GapKind,
    pub(crate) property: Option<String>,
    /// In a sweep, a seed that shows the gap.
    #[serde(serialize_with = "seed_as_text")]
    pub(crate) seed: Option<u64>,
    code: Option<&'static str>,
    line: Option<usize>,
    pub(crate) message: String,
    pub(crate) help: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Severity {
    Warning,
    Inconclusive,
    Error,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum GapKind {
    /// A diagnostic at a position in the file.
    Scenario,
    /// A property that is unknown or was not exercised.
    Property,
    /// A fault that was not injected, or had no effect in a whole sweep.
    Fault,
    /// A property that many seeds of a sweep did not exercise, or work that they did not do.
    Seeds,
    /// A part of a system's model that never worked in a sweep.
    Model,
    /// An omitted step that no run reached.
    Step,
    /// What the runs of a traced program do not cover, such as a call that it was refused.
    Program,
}

#[expect(clippy::ref_option, reason = "serde passes a reference")]
fn seed_as_text<S: Serializer>(seed: &Option<u64>, serializer: S) -> Result<S::Ok, S::Error> {
    seed.map(|seed| seed.to_string()).serialize(serializer)
}

impl Gap {
    fn new(severity: Severity, kind: GapKind, property: Option<&str>, message: String) -> Self {
        let property = property.map(str::to_owned);
        let help = Vec::new();
        Self { severity, kind, property, seed: None, code: None, line: None, message, help }
    }

    fn of_warnings(plan: &Plan, warnings: &[Diagnostic]) -> impl Iterator<Item = Self> {
        let lines = LineIndex::new(&plan.text);
        warnings.iter().map(move |warning| Self {
            code: Some(warning.code.as_str()),
            line: Some(lines.line(warning.span.start)),
            help: warning.help.clone(),
            ..Self::new(Severity::Warning, GapKind::Scenario, None, warning.message.clone())
        })
    }

    /// Returns the message with its property and its help, as one line.
    pub(crate) fn describe(&self) -> String {
        let text = match &self.property {
            Some(property) if self.kind == GapKind::Property => {
                format!("{property}: {}", self.message)
            }
            _ if self.kind == GapKind::Model => {
                format!("line {}: {}", self.line.unwrap_or(1), self.message)
            }
            _ => self.message.clone(),
        };
        self.help.iter().fold(text, |text, help| format!("{text}; {help}"))
    }
}

impl Account {
    /// Returns the warnings of the file, and those of a traced program's runs so far.
    pub(crate) fn of(plan: &Plan) -> Self {
        let mut gaps: Vec<_> = Gap::of_warnings(plan, &plan.warnings).collect();
        if let Some(program) = TracedProgram::of(&plan.catalog) {
            let warnings = program.warnings_of_verdict().into_iter();
            gaps.extend(
                warnings.map(|text| Gap::new(Severity::Warning, GapKind::Program, None, text)),
            );
        }
        Self { gaps, left_out: omissions(plan, &Situations::default()), ..Self::default() }
    }

    /// Says that a pass of real servers does not cover the order of their reads or transactions, if no
    /// check does.
    pub(crate) fn add_unordered_reads(&mut self, plan: &Plan) {
        let kinds = plan.setup.workload.asks();
        let lacks = |name| plan.checks.iter().all(|check| check.name != name);
        let message = if kinds.contains(&RequestKind::Read) && lacks("Linearizable") {
            "the order of reads was not checked, so a stale read passes: add `checks: [Linearizable]` \
             if the servers promise that"
        } else if Traffic::of(&kinds) == Traffic::Transactions && lacks("Isolation") {
            "the isolation of transactions was not checked: add `checks: [Isolation(level: \
             Serializable)]`, with the level that the servers promise"
        } else {
            return;
        };
        if let Some(program) = TracedProgram::of(&plan.catalog).filter(|_| plan.catalog.has_hosts())
        {
            program.warn(message.to_owned());
            self.gaps.push(Gap::new(Severity::Warning, GapKind::Program, None, message.to_owned()));
        }
    }

    /// Marks the differences from real products that the runs came near.
    pub(crate) fn add_situations(&mut self, plan: &Plan, reached: &Situations) {
        self.left_out = omissions(plan, reached);
    }

    /// Returns the differences to print for people.
    pub(crate) fn shown_omissions(&self, is_verbose: bool) -> impl Iterator<Item = &Omission> {
        self.left_out.iter().filter(move |omission| is_verbose || omission.near)
    }

    pub(crate) fn is_not_applicable(&self, property: &str) -> bool {
        self.not_applicable.iter().any(|it| it.property == property)
    }

    /// Adds the properties that a run left unknown or did not exercise, although they apply.
    pub(crate) fn add_results(&mut self, results: &[CheckResult]) {
        for CheckResult { property, verdict, note, .. } in results {
            let (severity, message) = match verdict {
                Verdict::Unknown(reason) => (Severity::Inconclusive, reason.clone()),
                Verdict::NotExercised if self.is_not_applicable(property) => continue,
                Verdict::NotExercised => (Severity::Warning, format!("not exercised: {note}")),
                Verdict::Holds | Verdict::Violated(_) => continue,
            };
            self.gaps.push(Gap::new(severity, GapKind::Property, Some(property), message));
        }
    }

    pub(crate) fn add_untested(&mut self, plan: &Plan, untested: &Untested) {
        self.gaps.extend(Gap::of_warnings(plan, &untested.warnings));
        self.gaps.extend(untested.unfired.iter().map(|message| Gap {
            code: Some(Code::NeverFired.as_str()),
            ..Gap::new(Severity::Error, GapKind::Fault, None, message.clone())
        }));
    }

    /// Runs one seed of a sweep, if it has counted requests or follow-ups, and adds the unsent ones.
    pub(crate) fn add_stopped_requests(&mut self, plan: &Plan, seed: Seed) {
        let is_counted =
            |it: &RequestStream| it.operations.is_some() || is_follower(&plan.setup, it);
        if plan.setup.workload.streams().iter().any(is_counted) {
            let mut runner = plan.runner();
            runner.judge(seed);
            let mut warnings = requests::cut_short(plan, runner.simulation());
            warnings.extend(follow_ups::unsent(plan, runner.simulation()));
            let with_seed = |gap| Gap { seed: Some(seed.0), ..gap };
            self.gaps.extend(Gap::of_warnings(plan, &warnings).map(with_seed));
        }
    }

    /// Runs one seed of a sweep of a user's protocol, and adds a warning if its nodes never get quiet.
    pub(crate) fn add_endless_exchange(&mut self, plan: &Plan, seed: Seed) {
        if !plan.catalog.is_users {
            return;
        }
        let run = plan.runner().run_outlined(seed, NO_TEXT);
        let warnings = Vec::from_iter(EndlessExchange::of(&run).map(|it| it.warning(plan)));
        let with_seed = |gap| Gap { seed: Some(seed.0), ..gap };
        self.gaps.extend(Gap::of_warnings(plan, &warnings).map(with_seed));
    }

    /// Runs these seeds under broad chaos, and adds a warning if most complete little of their work.
    pub(crate) fn add_starvation(&mut self, plan: &Plan, seeds: &[Seed]) {
        let Some(chaos) = plan.setup.chaos.as_ref().filter(|it| !it.is_aimed()) else {
            return;
        };
        let all = chaos.fault_free_successes();
        let mut runner = plan.runner();
        let is_starved = |seed: &&Seed| {
            runner.judge(**seed);
            runner.simulation().counters().operations.ok * STARVED_DIVISOR < all
        };
        let starved = seeds.iter().filter(is_starved).count();
        if seeds.len() < 2 * starved {
            let message = format!(
                "the faults starve the workload, which can hide bugs: {starved} of the first {} seeds \
                 completed less than a quarter of the {} of a fault-free run",
                seeds.len(),
                plural(all, "operation")
            );
            let help = vec![format!("use `{}`", super::chaos::AIMED_FLAG)];
            self.gaps
                .push(Gap { help, ..Gap::new(Severity::Warning, GapKind::Seeds, None, message) });
        }
    }

    /// Adds a property that is unknown in `seeds` seeds, with one of them and its reason if known.
    pub(crate) fn add_unknown(
        &mut self,
        property: &str,
        seeds: u64,
        example: Option<(u64, String)>,
    ) {
        let (seed, reason) = example.unzip();
        let message = reason.unwrap_or_else(|| format!("unknown in {}", plural(seeds, "seed")));
        let gap = Gap::new(Severity::Inconclusive, GapKind::Property, Some(property), message);
        self.gaps.push(Gap { seed, ..gap });
    }

    /// Adds a seed of a sweep whose run stopped at a limit.
    pub(crate) fn add_cut_off(&mut self, seed: Seed, reason: &str) {
        let message = format!("the run stopped early: {reason}");
        let gap = Gap::new(Severity::Inconclusive, GapKind::Seeds, None, message);
        self.gaps.push(Gap { seed: Some(seed.0), ..gap });
    }

    /// Adds a warning if too few of a sweep's seeds exercised a property that is to hold.
    pub(crate) fn add_coverage(&mut self, property: &str, exercised: u64, seeds: u64) {
        if u128::from(exercised) * 100 < u128::from(seeds) * u128::from(EXERCISED_PERCENT_MIN) {
            let missed = seeds - exercised;
            let all = plural(seeds, "seed");
            let message = format!("{missed} of {all} did not exercise {property}");
            self.gaps.push(Gap::new(Severity::Warning, GapKind::Seeds, Some(property), message));
        }
    }

    pub(crate) fn add_finding(&mut self, severity: Severity, finding: &ModelFinding<'_>) {
        let gap = Gap::new(severity, GapKind::Model, None, finding.message.clone());
        self.gaps.push(Gap { line: Some(finding.subject.line), help: vec![finding.help()], ..gap });
    }

    /// Adds the warnings that loading leaves out of a scenario that expects a violation.
    pub(crate) fn add_model_warnings(&mut self, plan: &Plan) {
        let of_model = |gap| Gap { kind: GapKind::Model, ..gap };
        self.gaps.extend(Gap::of_warnings(plan, &model::warnings(plan)).map(of_model));
    }

    /// Adds the warning that runs of a guard do not load, although its original does.
    pub(crate) fn add_skipped_runs(&mut self, message: String) {
        self.gaps.push(Gap::new(Severity::Warning, GapKind::Scenario, None, message));
    }

    /// Adds a fault that a sweep had to inject and did not, in place of the warning about it.
    pub(crate) fn add_uninjected_fault(&mut self, id: &str, help: Option<String>) {
        let message = uninjected_message(id);
        self.gaps.retain(|gap| gap.message != message);
        let gap = Gap::new(Severity::Inconclusive, GapKind::Fault, None, message);
        self.gaps.push(Gap { help: Vec::from_iter(help), ..gap });
    }

    /// Adds help to the warning about a fault that no seed has injected.
    pub(crate) fn advise_on_uninjected_fault(&mut self, id: &str, help: Option<String>) {
        let message = uninjected_message(id);
        if let Some(gap) = self.gaps.iter_mut().find(|gap| gap.message == message) {
            gap.help.extend(help);
        }
    }

    /// Adds a fault that missed one of its occurrences or nodes in every seed of a sweep.
    pub(crate) fn add_partly_injected_fault(&mut self, id: &str) {
        let message = format!("the fault `{id}` was injected only in part in every seed");
        let help = "select fewer occurrences or nodes; a single run names one that is missing";
        let gap = Gap::new(Severity::Inconclusive, GapKind::Fault, None, message);
        self.gaps.push(Gap { help: vec![help.to_owned()], ..gap });
    }

    /// Adds a fault that had no effect in any seed of a sweep.
    pub(crate) fn add_idle_fault(&mut self, id: &str, injections: u64) {
        let message = match injections {
            0 => uninjected_message(id),
            _ => format!("the fault `{id}` had an effect in no seed"),
        };
        self.gaps.push(Gap::new(Severity::Warning, GapKind::Fault, None, message));
    }
}

fn uninjected_message(id: &str) -> String {
    format!("the fault `{id}` was injected in no seed")
}
