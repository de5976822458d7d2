//! A plan: a scenario that has been loaded and can be run with any seed.
//!
//! ```text
//!   Plan ──runner()──▶ Runner { simulation, checkers } ──run(seed)──▶ Run ──▶ expectation met?
//! ```
//!
//! A runner owns one simulation and resets it for every seed. Only this module decides whether a
//! run meets the scenario's expectation, so all commands agree.

use super::{
    accounting::{self, CheckGaps, FinishedRun},
    explanation, findings,
    model::{Expect, Scenario, Sweep},
    run::{PANIC, RuleReport, Run, is_program_failure},
    slicing::{self, NewChecker},
};
use crate::{
    base::{ids::EventId, text::decode::decode_named},
    checkers::{
        CheckEntry, EndOfRun, PropertyInfo, UnmetObligations, selection, serial,
        services::cluster,
        support::{invariants, verdicts::assert_valid_witness},
    },
    engine::{
        api::engine_error::is_engine_error,
        clients::RequestStream,
        events::{decoder::split_first_value, signal::Signal},
        faults::Swarm,
        faults::script::ScriptFallback,
        observe::tally::Tally,
        observe::trace::{Recording, details::RunDetails},
        sim::{
            progress::{self, Place, Section, is_hang},
            runner::{ConfiguredProtocol, RunSummary, Simulation, StopReason},
            world::SignalSink,
        },
    },
    protocols::blocks::traced::TracedProgram,
    scenario::prelude::*,
    vocabulary::blueprint::server::independently,
};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, OnceLock},
};

/// A scenario that can be run.
pub struct Plan {
    /// The scenario's file stem.
    pub name: String,
    /// The scenario's title.
    pub title: String,
    /// The protocol's name.
    pub protocol: String,
    /// The source text, after edits.
    pub text: String,
    /// The syntax of that text.
    pub(crate) tree: Arc<SyntaxTree>,
    /// Its settings as written, before names are resolved.
    pub(crate) scenario: Scenario,
    /// The protocol with its settings.
    #[doc(hidden)]
    pub configured: Box<dyn ConfiguredProtocol>,
    /// The names of the protocol's nodes, message, record and timer types, and steps.
    pub catalog: Arc<Catalog>,
    /// The resolved engine configuration.
    #[doc(hidden)]
    pub setup: Arc<RunSetup>,
    /// The checks to run.
    #[doc(hidden)]
    pub checks: Vec<ConfiguredCheck>,
    /// The expected result of the checks.
    #[doc(hidden)]
    pub expect: Expect,
    /// The number of seeds in a sweep that must show the expected result.
    #[doc(hidden)]
    pub sweep: Sweep,
    /// Warnings about settings that have no effect.
    pub warnings: Vec<Diagnostic>,
}

/// A check listed in a scenario, with its settings.
pub struct ConfiguredCheck {
    /// The check's registered name.
    pub name: &'static str,
    /// The properties that it checks.
    pub properties: &'static [PropertyInfo],
    pub(super) entry: CheckEntry,
    pub(super) node: SyntaxNode,
    pub(super) gaps: CheckGaps,
    /// Whether the check is written in another crate.
    pub(super) is_users: bool,
    /// The serial runs that `Serial` compares with, once a runner has needed them.
    pub(super) references: OnceLock<Option<Arc<serial::References>>>,
}

impl ConfiguredCheck {
    pub(crate) fn has_settings(&self) -> bool {
        !self.node.fields().is_empty()
    }

    /// Returns the check's span in [`Plan::text`].
    pub fn span(&self) -> Span {
        self.node.span
    }

    pub(super) fn covers(&self, property: &str) -> bool {
        self.properties.iter().any(|known| known.name == property)
    }
}

impl Plan {
    pub(crate) fn checks_property(&self, property: &str) -> bool {
        self.checks.iter().any(|check| check.covers(property))
    }

    /// Returns the source text of each listed check, such as `NoBlocking(limit: "1s")`.
    #[doc(hidden)]
    pub fn written_checks(&self) -> Vec<&str> {
        let listed = self.checks.iter().filter(|check| check.is_listed());
        listed.map(|check| check.span().of(&self.text)).collect()
    }

    /// Creates a runner for this plan.
    pub fn runner(&self) -> Runner<'_> {
        self.runner_of(self.setup.clone())
    }

    /// Creates a runner with a different engine configuration, such as one that skips a protocol
    /// step.
    #[doc(hidden)]
    pub fn runner_of(&self, setup: Arc<RunSetup>) -> Runner<'_> {
        progress::name_scenario(&self.name);
        let mut checkers = self.checkers();
        // The cached references are valid only for the scenario's own schedule.
        let has_own_schedule = setup.schedule().zip(self.setup.schedule());
        if has_own_schedule.is_some_and(|(one, own)| Arc::ptr_eq(one, own))
            && let Some(index) = self.checks.iter().position(|it| it.name == serial::ENTRY.name)
        {
            let references = self.checks[index].references.get_or_init(|| self.references());
            let checker = serial::checker(&self.catalog, references.clone());
            checkers[index] = selection::restrict(checker, self.checks[index].properties);
        }
        let simulation = self.configured.simulation(setup.clone());
        checkers.extend(accounting::strict_checkers(self));
        let checks = CheckerSet { checkers, signals: None, signals_max: usize::MAX };
        let streams = setup.workload.streams();
        let has_users_check = self.checks.iter().any(|check| check.is_users);
        Runner { plan: self, setup, simulation, checks, streams, seed: Seed(0), has_users_check }
    }

    /// Returns a simulation that repeats a run, without recording it. A traced program is replayed.
    pub(crate) fn start_rerun(&self, run: &Run) -> Box<dyn Simulation> {
        if let Some(program) = TracedProgram::of(&self.catalog) {
            program.adopt(run.seed, &self.setup, &run.record);
        }
        let mut simulation = self.configured.simulation(self.setup.clone());
        simulation.reset(run.seed, Recording::HashOnly);
        simulation
    }

    /// Creates fresh checkers, in scenario order.
    #[doc(hidden)]
    pub fn checkers(&self) -> Vec<Box<dyn Checker>> {
        self.checks.iter().map(|check| self.checker(check)).collect()
    }

    fn checker(&self, check: &ConfiguredCheck) -> Box<dyn Checker> {
        if !check.is_listed() && check.name == cluster::ENTRY.name {
            return cluster::checker(&self.catalog);
        }
        if !check.is_listed() {
            return selection::restrict(invariants::checker(&self.catalog), check.properties);
        }
        listed_checker(&check.entry, &self.text, &check.node, &self.catalog)
    }

    /// Returns a function that creates the checker of a property later. An invariant has none.
    fn new_checker(&self, property: &str) -> Option<NewChecker> {
        let check = self.checks.iter().find(|check| check.covers(property) && check.is_listed());
        let check = check.filter(|check| check.name != invariants::ENTRY.name)?;
        let entry = CheckEntry { ..check.entry };
        let text = self.text.clone();
        let node = check.node.clone();
        let catalog = self.catalog.clone();
        Some(Arc::new(move || listed_checker(&entry, &text, &node, &catalog)))
    }

    /// Compares the check results of a run with the scenario's expectation.
    pub fn expectation(&self, results: &[CheckResult]) -> ExpectationResult {
        let violated = |result: &&CheckResult| matches!(result.verdict, Verdict::Violated(_));
        if let Some(end) = results.iter().find(|result| result.property == PANIC) {
            let reason = match &end.verdict {
                _ if is_program_failure(end) => "the program failed",
                Verdict::Violated(witness) if is_hang(&witness.sentence) => "the run hangs",
                Verdict::Violated(witness) if is_engine_error(&witness.sentence) => {
                    "the storage engine returned an error"
                }
                _ => "the run panicked",
            };
            return ExpectationResult::No(reason.to_owned());
        }
        let violated: Vec<&str> = results.iter().filter(violated).map(|it| it.property).collect();
        if let Some(reason) = self.expect.mismatch(&violated) {
            return ExpectationResult::No(reason);
        }
        if self.is_minimal_run() {
            return ExpectationResult::Yes;
        }
        match results.iter().find(|j| matches!(j.verdict, Verdict::Unknown(_))) {
            Some(result) => ExpectationResult::Undecided(format!("{} is unknown", result.property)),
            None if is_unexercised(results) => {
                ExpectationResult::Undecided("nothing was exercised".into())
            }
            None => ExpectationResult::Yes,
        }
    }

    /// Returns the first violation that the scenario does not expect, or else the first that it lists.
    fn leading_violation(&self, results: &[CheckResult]) -> Option<&'static str> {
        let is_met = self.expectation(results) == ExpectationResult::Yes;
        let listed = self.expect.violations();
        let violated =
            results.iter().filter(|result| matches!(result.verdict, Verdict::Violated(_)));
        violated
            .map(|result| result.property)
            .min_by_key(|property| listed.contains(property) != is_met)
    }
}

fn listed_checker(
    entry: &CheckEntry,
    text: &str,
    node: &SyntaxNode,
    catalog: &Arc<Catalog>,
) -> Box<dyn Checker> {
    let named = decode_named(text, node).expect("the loader parsed this check");
    entry.checker(text, &named, catalog).expect("the loader built this check")
}

/// Passes signals to one checker, as a run does.
pub(crate) fn feed(checker: &mut dyn Checker, mut signals: &[Signal]) {
    while let Some((first, rest, others)) = split_first_value(signals) {
        match rest {
            [] => checker.on_signal(first),
            _ => checker.on_value_parts(first, rest),
        }
        signals = others;
    }
}

/// The text shown as the expectation of a scenario without checks.
pub const NO_CHECKS_TEXT: &str = "nothing, because the scenario lists no checks";

/// Returns whether the run passed only vacuously: there is at least one property, and none had an
/// occasion to be violated.
pub fn is_unexercised(results: &[CheckResult]) -> bool {
    let is_not_exercised = |result: &CheckResult| result.verdict == Verdict::NotExercised;
    !results.is_empty() && results.iter().all(is_not_exercised)
}

/// Counts the messages of a fault-free run, to calibrate the delay probability of probabilistic
/// concurrency testing (PCT).
pub(super) fn count_fault_free_messages(
    protocol: &dyn ConfiguredProtocol,
    setup: &RunSetup,
) -> u64 {
    let fault_free = RunSetup { rules: Vec::new(), swarm: Swarm::Off, ..setup.clone() };
    let count = || {
        let mut simulation = protocol.simulation(Arc::new(fault_free));
        simulation.reset(Seed(0), Recording::HashOnly);
        simulation.run(&mut ());
        simulation.counters().messages_sent()
    };
    // A panic in the protocol should be reported by the real run, not during loading.
    catch_unwind(AssertUnwindSafe(count)).unwrap_or(1_000)
}

/// Whether an expectation is met.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExpectationResult {
    /// The expectation is met.
    Yes,
    /// The expectation is not met, for the given reason.
    No(String),
    /// The run is inconclusive: a verdict is unknown or nothing was exercised.
    Undecided(String),
}

/// A simulation and its checkers, reusable across seeds.
pub struct Runner<'p> {
    plan: &'p Plan,
    setup: Arc<RunSetup>,
    simulation: Box<dyn Simulation>,
    checks: CheckerSet,
    streams: Vec<RequestStream>,
    /// The seed of the latest run.
    seed: Seed,
    has_users_check: bool,
}

/// The result of a run without a recorded trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedRun {
    /// How the run ended.
    pub end: RunSummary,
    /// The trace hash.
    pub hash: u128,
    /// The verdict on every listed property.
    pub judgements: Vec<CheckResult>,
}

/// How a run ended, the nodes that are still waiting, and the check results.
type RunOutput = (RunSummary, Vec<(NodeId, String)>, Vec<CheckResult>);

struct CheckerSet {
    /// One for each check of the plan, followed by those of [`accounting::strict_checkers`].
    checkers: Vec<Box<dyn Checker>>,
    /// All checker events, if they are being recorded.
    signals: Option<Vec<Signal>>,
    /// The number of checker events beyond which all are dropped; zero once that has happened.
    signals_max: usize,
}

/// A user's checker may have a destructor that blocks.
impl Drop for CheckerSet {
    fn drop(&mut self) {
        Section::of_users_code().drop_each(self.checkers.drain(..));
    }
}

/// The maximum number of checker events that an outlined run keeps.
pub(crate) const OUTLINE_SIGNALS_MAX: usize = 4_000_000;

impl SignalSink for CheckerSet {
    fn on_signal(&mut self, signal: &Signal) {
        self.on_signals(std::slice::from_ref(signal));
    }

    fn on_signals(&mut self, mut signals: &[Signal]) {
        while let Some((first, rest, others)) = split_first_value(signals) {
            if rest.is_empty() {
                self.checkers.iter_mut().for_each(|checker| checker.on_signal(first));
            } else {
                self.checkers.iter_mut().for_each(|checker| checker.on_value_parts(first, rest));
            }
            if let Some(recorded) = &mut self.signals {
                recorded.extend_from_slice(&signals[..=rest.len()]);
                if recorded.len() > self.signals_max {
                    (self.signals, self.signals_max) = (None, 0);
                }
            }
            signals = others;
        }
    }
}

/// Forwards each `Signal` to the checkers and then to an additional listener.
struct Tee<'a>(&'a mut CheckerSet, &'a mut dyn SignalSink);

impl SignalSink for Tee<'_> {
    fn on_signal(&mut self, signal: &Signal) {
        self.0.on_signal(signal);
        self.1.on_signal(signal);
    }

    fn on_signals(&mut self, signals: &[Signal]) {
        self.0.on_signals(signals);
        self.1.on_signals(signals);
    }
}

/// Tells the watchdog when the checkers run, so that it does not blame the handler before them.
struct Announced<'a>(&'a mut CheckerSet);

impl SignalSink for Announced<'_> {
    fn on_signal(&mut self, signal: &Signal) {
        self.on_signals(std::slice::from_ref(signal));
    }

    fn on_signals(&mut self, signals: &[Signal]) {
        progress::announce(Place::Checker, "");
        self.0.on_signals(signals);
    }
}

impl Runner<'_> {
    /// Runs a seed.
    ///
    /// # Panics
    /// If a witness fails its recheck, which is a bug in a checker.
    pub fn run(&mut self, seed: Seed, recording: Recording) -> Run {
        let output = self.execute(seed, recording);
        self.recheck_and_build(seed, output)
    }

    /// Runs a seed and records its checker events but no trace. Witnesses are still rechecked.
    pub(crate) fn run_with_signals(&mut self, seed: Seed) -> Run {
        let output = self.execute_with_signals(seed);
        self.recheck_and_build(seed, output)
    }

    /// Runs a seed and records only what its summary needs, with all texts from `text_from` on. A
    /// run with more than [`OUTLINE_SIGNALS_MAX`] checker events keeps none of them.
    pub(crate) fn run_outlined(&mut self, seed: Seed, text_from: EventId) -> Run {
        let output = self.execute_after(|runner| {
            runner.reset(seed, Recording::Full);
            runner.simulation.start_outline(text_from);
            runner.checks.signals_max = OUTLINE_SIGNALS_MAX;
        });
        self.recheck_and_build(seed, output)
    }

    /// Returns whether the latest run had too many checker events to keep.
    pub(crate) fn has_dropped_signals(&self) -> bool {
        self.checks.signals_max == 0
    }

    /// Checks a run that was interrupted, as if it had reached the event limit.
    #[doc(hidden)]
    pub fn stopped(&mut self, seed: Seed) -> Run {
        let at = self.simulation.entries().last().map_or(Time::ZERO, |entry| entry.at);
        let outcome = StopReason::LimitReached;
        let end = self.plan.setup.end;
        let end = RunSummary { outcome, quiet_at: at, progress_at: at, end, healed: false };
        let output = self.finish(end);
        self.recheck_and_build(seed, output)
    }

    fn recheck_and_build(&mut self, seed: Seed, (end, waiting, mut results): RunOutput) -> Run {
        let signals = self.checks.signals.take();
        let mut details = self.simulation.trace().details().clone();
        details.leading = self.plan.leading_violation(&results);
        details.broken_assumption = self.broken_assumption().map(|broken| broken.name);
        if self.plan.catalog.is_users && self.simulation.trace().is_recording_all() {
            let simulation = self.simulation.as_ref();
            details.changes = explanation::explain(simulation, seed, details.leading, &mut results);
        }
        if let Some(signals) = &signals {
            self.recheck(&results, signals);
            for result in &mut results {
                if let Verdict::Violated(witness) = &mut result.verdict {
                    let stated = self.checker_of(result.property).finding(result.property, witness);
                    let mut finding =
                        findings::complete(stated, &self.plan.catalog, witness, signals);
                    if !self.simulation.entries().is_empty() {
                        let crashes = self.simulation.counters().nodes.crashes;
                        finding.setup = self.plan.setup_of(result.property, &self.rules(), crashes);
                    }
                    let events = self.simulation.counters().events;
                    let violation = (result.property, &*witness);
                    if !finding.setup.is_empty()
                        && self.plan.is_explained_by_steps((&self.setup, seed), violation, events)
                    {
                        finding.setup.clear();
                    }
                    details.findings.push((result.property, finding));
                }
            }
        }
        if !details.findings.is_empty() && self.simulation.trace().is_recording_all() {
            let violated = details.findings.iter().map(|(it, _)| (*it, self.plan.new_checker(it)));
            details.slicer = slicing::prepare(self.simulation.replay_source(), violated.collect());
        }
        if !details.findings.is_empty() {
            details.violated_without_choices =
                self.plan.violated_without_choices(&self.setup, seed, self.simulation.as_ref());
        }
        self.build_run(seed, (end, waiting, results), signals.unwrap_or_default(), details)
    }

    /// Returns the partial run after a handler panicked: everything recorded so far, without
    /// verdicts.
    #[doc(hidden)]
    pub fn so_far(&mut self, seed: Seed) -> Run {
        self.simulation.clear_wreckage();
        let at = self.simulation.entries().last().map_or(Time::ZERO, |entry| entry.at);
        let outcome = StopReason::Finished;
        let end = self.plan.setup.end;
        let end = RunSummary { outcome, quiet_at: at, progress_at: at, end, healed: false };
        let signals = self.checks.signals.take().unwrap_or_default();
        let mut details = self.simulation.trace().details().clone();
        if self.plan.catalog.is_users && self.simulation.trace().is_recording_all() {
            details.changes = explanation::explain_panic(self.simulation.as_ref(), seed);
        }
        if self.simulation.trace().is_recording_all() {
            details.slicer = slicing::prepare(self.simulation.replay_source(), vec![(PANIC, None)]);
        }
        self.build_run(seed, (end, Vec::new(), Vec::new()), signals, details)
    }

    fn build_run(
        &mut self,
        seed: Seed,
        (end, waiting, results): RunOutput,
        signals: Vec<Signal>,
        mut details: RunDetails,
    ) -> Run {
        let plan = self.plan;
        details.is_scripted = plan.setup.script.otherwise == ScriptFallback::Calm;
        details.has_scripted_messages = details.is_scripted || plan.setup.script.has_messages();
        details.listed_requests = self.setup.workload.listed().len();
        let setup = plan.setup.of_seed(seed);
        details.scripted_latencies = setup.script.latencies().collect();
        details.scripted_timers = setup.script.timers().collect();
        Run {
            title: plan.title.clone(),
            name: plan.name.clone(),
            protocol: plan.protocol.clone(),
            seed,
            catalog: match self.setup.ablated {
                0 => plan.catalog.clone(),
                omitted => Arc::new(plan.catalog.omitting(omitted)),
            },
            clients: self.setup.workload.clients(),
            end,
            hash: self.simulation.trace().hash(),
            judgements: results,
            counters: self.simulation.counters().clone(),
            history: self.simulation.history().to_vec(),
            entries: self.simulation.take_entries(),
            decisions: self.simulation.decisions().to_vec(),
            signals,
            rules: self.rules(),
            waiting,
            record: self.simulation.record().clone(),
            details: Arc::new(details),
        }
    }

    /// Runs a seed without recording, and returns the trace hash and the check results.
    #[doc(hidden)]
    pub fn judge(&mut self, seed: Seed) -> (u128, Vec<CheckResult>) {
        let CheckedRun { hash, judgements: results, .. } = self.judged(seed);
        (hash, results)
    }

    /// Like [`Self::judge`], but also returns how the run ended.
    #[doc(hidden)]
    pub fn judged(&mut self, seed: Seed) -> CheckedRun {
        let (end, _, results) = self.execute(seed, Recording::HashOnly);
        CheckedRun { end, hash: self.simulation.trace().hash(), judgements: results }
    }

    /// Like [`Self::judged_before`], but rechecks the witnesses as [`Self::run`] does.
    pub(crate) fn judged_and_rechecked(
        &mut self,
        seed: Seed,
        listener: &mut dyn SignalSink,
    ) -> CheckedRun {
        let (end, _, results) = self.execute_with_signals(seed);
        let signals = self.checks.signals.take().unwrap_or_default();
        listener.on_signals(&signals);
        self.recheck(&results, &signals);
        CheckedRun { end, hash: self.simulation.trace().hash(), judgements: results }
    }

    /// Like [`Self::judged`], but passes every checker event to `listener` after the checkers.
    #[doc(hidden)]
    pub fn judged_before(&mut self, seed: Seed, listener: &mut dyn SignalSink) -> CheckedRun {
        // A run on a real server may be repeated, and the listener must get only the final one.
        if self.plan.catalog.server().is_some() {
            return self.judged_and_rechecked(seed, listener);
        }
        self.reset(seed, Recording::HashOnly);
        let end = self.simulation.run(&mut Tee(&mut self.checks, listener));
        let (end, _, results) = self.finish(end);
        CheckedRun { end, hash: self.simulation.trace().hash(), judgements: results }
    }

    /// Runs a seed to completion and collects the check results.
    fn execute(&mut self, seed: Seed, recording: Recording) -> RunOutput {
        self.execute_after(|runner| runner.reset(seed, recording))
    }

    fn execute_with_signals(&mut self, seed: Seed) -> RunOutput {
        self.execute_after(|runner| {
            runner.reset(seed, Recording::HashOnly);
            runner.checks.signals = Some(Vec::new());
        })
    }

    fn execute_after(&mut self, prepare: impl Fn(&mut Self)) -> RunOutput {
        let end = independently(|| {
            prepare(self);
            if !self.has_users_check {
                return self.simulation.run(&mut self.checks);
            }
            let _section = Section::of_users_code();
            match progress::is_detailed() {
                true => self.simulation.run(&mut Announced(&mut self.checks)),
                false => self.simulation.run(&mut self.checks),
            }
        });
        self.finish(end)
    }

    fn reset(&mut self, seed: Seed, recording: Recording) {
        let checks = &mut self.checks;
        checks.checkers.iter_mut().for_each(|checker| checker.reset());
        checks.signals = (recording == Recording::Full).then(Vec::new);
        checks.signals_max = usize::MAX;
        self.seed = seed;
        progress::name_seed(seed);
        self.simulation.reset(seed, recording);
    }

    fn finish(&mut self, mut end: RunSummary) -> RunOutput {
        let (checkers, strict) = self.checks.checkers.split_at_mut(self.plan.checks.len());
        if let statuses @ [_, ..] = self.simulation.invariants() {
            checkers.iter_mut().for_each(|checker| checker.on_invariants(statuses));
        }
        let waiting = self.simulation.waiting();
        let finish = EndOfRun { end: &end, waiting: &waiting, history: self.simulation.history() };
        let mut results = Vec::new();
        for (checker, check) in checkers.iter_mut().zip(&self.plan.checks) {
            // A built-in checker may search for long, but it has a limit of its own.
            let _section = check.is_users.then(Section::of_users_code);
            if check.is_users && progress::is_detailed() {
                progress::announce(Place::Checker, "");
            }
            results.extend(checker.finish(&finish));
        }
        let strict_results: Vec<CheckResult> =
            strict.iter_mut().flat_map(|checker| checker.finish(&finish)).collect();
        let run = FinishedRun {
            plan: self.plan,
            setup: &self.setup,
            seed: self.seed,
            end: &end,
            events: self.simulation.counters().events,
            checkers,
            strict_results: &strict_results,
            streams: &self.streams,
            history: self.simulation.history(),
            stopped: self.simulation.stopped_clients(),
            simulation: self.simulation.as_ref(),
        };
        accounting::after_run(&run, &mut results);
        self.apply_assumptions(&mut end, &mut results);
        if let Some(guard) = self.plan.guard() {
            let liveness = self.checks.checkers.iter().flat_map(|checker| checker.eventual());
            guard.drop_ignored(self.plan, &mut results, &liveness.copied().collect::<Vec<_>>());
        }
        (end, waiting, results)
    }

    /// Returns the obligations of a property that the latest run did not meet.
    pub(super) fn unmet_obligations(&self, property: &str) -> Option<UnmetObligations> {
        self.checks.checkers.iter().find_map(|checker| checker.unmet_obligations(property))
    }

    /// Adds what the protocol and the rules have counted in the latest run.
    pub(crate) fn add_counts_to(&self, tally: &mut Tally) {
        tally.add(&self.simulation.record().tally);
        accounting::risks::add_shared_keys(&self.checks.checkers, tally);
        if self.setup.ablated != 0 {
            tally.reached_steps |= accounting::reached_steps(&self.simulation.counters().steps);
        }
    }

    /// Stops runs after `events_max` events.
    pub(crate) fn set_event_limit(&mut self, events_max: u64) {
        self.simulation.limit(events_max);
    }

    /// Returns the simulation, for inspection after a run.
    #[doc(hidden)]
    pub fn simulation(&self) -> &dyn Simulation {
        self.simulation.as_ref()
    }

    fn recheck(&self, results: &[CheckResult], signals: &[Signal]) {
        for CheckResult { property, verdict, .. } in results {
            let Verdict::Violated(witness) = verdict else { continue };
            assert_valid_witness(self.checker_of(property), property, witness, signals);
        }
    }

    fn checker_of(&self, property: &str) -> &dyn Checker {
        let index = self.plan.checks.iter().position(|check| check.covers(property));
        self.checks.checkers[index.expect("a checker reports only its own properties")].as_ref()
    }

    /// Returns the injection counts of each fault rule.
    #[doc(hidden)]
    pub fn rules(&self) -> Vec<RuleReport> {
        let rules = self.setup.rules.iter().zip(self.simulation.rules());
        rules
            .map(|(rule, counts)| RuleReport {
                id: rule.id.clone(),
                class: rule.what.class(),
                random: rule.when.is_random(),
                counts,
            })
            .collect()
    }
}
