//! Runs one case and judges it, by its serial orders and by the scenario's own checks.
//!
//! ```text
//!   Case ──▶ requests · Schedule ─┬─ run ──▶ Trial { causes }
//!                                 └─ a scenario that has the same run
//! ```

use super::{
    Case, Participant, Sample,
    case::{Interference, State},
    profile::Profile,
};
use crate::{
    base::{symbol::Symbol, text::source::PathError},
    blueprint::{
        Blueprint,
        architecture::ComponentKind,
        schedule::{Actor, Schedule, SerialOrder, TOGETHER_MAX},
    },
    checkers::{
        FindingKind,
        serial::{
            self, Acceptance, Breach, Caveats, Damage, Detour, Explanation, NO_NEW_ERRORS, Outcome,
            judge,
        },
        support::verdicts::violated_properties,
    },
    engine::sim::setup::RunSetup,
    scenario::{
        load::rewrite,
        schedules::{self, EVENTS_MAX, SEED, describe_exception},
        version,
    },
    search::{block::PanicCatcher, prelude::*},
};
use std::sync::Arc;

/// The longest `pause` and `tail`. Idle components poll meanwhile, which takes time.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// The number of times that each timer ticks at the end, at most.
const FINAL_ROUNDS_MAX: usize = 4;
/// A hold alone can make any design miss a shorter deadline.
const DEADLINE_MIN: Duration = Duration::from_secs(1);

/// What all cases of a scenario share.
pub(crate) struct Bench<'a> {
    /// The scenario without faults.
    pub(crate) plan: &'a Plan,
    pub(crate) sample: Sample,
    /// Whether a test has chosen each request to race, and has no scenario that a user could edit.
    pub(crate) is_test: bool,
    catch: &'a PanicCatcher,
}

/// The result of one case.
#[derive(Default)]
pub(crate) struct Trial {
    pub(crate) causes: Vec<Cause>,
    /// A clause that says why the comparison has no verdict.
    pub(crate) undecided: Option<String>,
    pub(crate) caveats: Caveats,
    pub(super) detours: Vec<Detour>,
    /// Whether no execution has overlapped another, and none was interrupted.
    pub(crate) is_undisturbed: bool,
    /// The scenario's properties whose obligations a serial run of these few requests misses too.
    pub(super) inapplicable: Vec<&'static str>,
    /// The scenario's properties that have missed a deadline which a hold alone can exceed.
    pub(super) rushed: Vec<&'static str>,
    /// Including the serial runs that no earlier case of its job had needed.
    pub(crate) runs: u64,
}

/// A violated property, and what tells it apart from other violations of that property.
#[derive(Clone, Debug)]
pub(crate) struct Cause {
    pub(crate) property: &'static str,
    pub(crate) damage: Damage,
    pub(crate) subjects: Vec<String>,
    pub(crate) acceptance: Option<Acceptance>,
    pub(crate) explanation: Option<Explanation>,
    pub(crate) follows_crash: bool,
    /// Whether it needs neither a hold nor a crash.
    pub(super) is_serial: bool,
}

impl Cause {
    fn new(property: &'static str, subject: String, case: &Case) -> Self {
        let follows_crash = case.interference.crash.is_some();
        Self {
            property,
            damage: if property == NO_NEW_ERRORS { Damage::Error } else { Damage::Data },
            subjects: vec![subject],
            acceptance: None,
            explanation: None,
            follows_crash,
            is_serial: false,
        }
    }

    fn of_breach(breach: Breach, case: &Case) -> Self {
        let Breach { property, damage, subjects, acceptance, explanation, .. } = breach;
        Self {
            damage,
            subjects,
            acceptance,
            explanation,
            ..Self::new(property, String::new(), case)
        }
    }
}

impl<'a> Bench<'a> {
    /// `plan` must be a system without faults.
    pub(crate) fn new(plan: &'a Plan, catch: &'a PanicCatcher) -> Self {
        Self { plan, sample: Sample::of(plan, catch), is_test: false, catch }
    }

    pub(crate) fn system(&self) -> &'a Blueprint {
        self.plan.catalog.blueprint().expect("only a system is raced")
    }

    pub(super) fn has_component(&self, kind: ComponentKind) -> bool {
        self.system().architecture.components.iter().any(|component| component.kind == kind)
    }

    /// A timer overlaps itself only if its service has several instances.
    pub(super) fn can_overlap_itself(&self, participant: Participant) -> bool {
        let Participant::Tick(timer) = participant else { return true };
        let catalog = &self.plan.catalog;
        let service = timer.as_str().split('.').next();
        let roles = catalog.role_of.iter().map(|role| catalog.roles[usize::from(*role)]);
        1 < roles.filter(|role| Some(*role) == service).count()
    }

    /// Returns whether an actor that `once` names would run again.
    pub(super) fn repeats_single_actor(&self, state: &State, together: &[Participant]) -> bool {
        together.iter().enumerate().any(|(index, actor)| {
            self.system().race.settings.once.contains(&self.sample.handler(*actor))
                && (state.before.contains(actor) || together[..index].contains(actor))
        })
    }

    /// Returns the requests of a case in scenario syntax, and its schedule.
    pub(super) fn arrange(&self, case: &Case) -> (Vec<String>, Schedule) {
        let mut requests = Vec::new();
        let mut actors = |participants: &[Participant]| -> Vec<Actor> {
            let actor = |participant: &Participant| match *participant {
                Participant::Tick(handler) => Actor::Tick(handler),
                Participant::Request(index) => {
                    requests.push(self.sample.requests[index].written.clone());
                    Actor::Request(requests.len() as u32)
                }
            };
            participants.iter().map(actor).collect()
        };
        let mut schedule = Schedule {
            before: actors(&case.state.before),
            together: actors(&case.together),
            after: actors(&self.aftermath(case)),
            holds: case.interference.holds.clone(),
            late_hold: case.interference.late_hold,
            crash: case.interference.crash,
            refusing: case.state.refusing,
            pause: self.pause(),
            tail: self.tail(),
            shifted: false,
            clock_ahead: whole_milliseconds(self.system().race.settings.elapsed),
            skips_delays: self.has_component(ComponentKind::Queue),
            delayed_jobs: vec![0; if case.state.is_pending { case.together.len() } else { 0 }],
        };
        if let Some(check) = &self.sample.check {
            requests.push(check.written.clone());
            schedule.after.push(Actor::Request(requests.len() as u32));
        }
        (requests, schedule)
    }

    /// Returns the actors that follow a race. Timers finish what it has left to them, and its readers
    /// ask again, which shows a stale cache.
    fn aftermath(&self, case: &Case) -> Vec<Participant> {
        let rounds = FINAL_ROUNDS_MAX.min(case.participants().count() + 1);
        let round: Vec<Participant> =
            self.system().timers().into_iter().map(Participant::Tick).collect();
        let mut after = round.repeat(rounds);
        if self.has_component(ComponentKind::Cache) {
            let is_reader = |it: &&Participant| {
                matches!(it, Participant::Request(_))
                    && self.system().is_pure_reader(self.sample.handler(**it).as_str())
            };
            after.extend(case.together.iter().filter(is_reader));
        }
        after
    }

    /// A timer often acts only on rows of some age, so each period and interval of the system passes.
    fn pause(&self) -> Duration {
        let system = self.system();
        let periods = system.code.handlers.iter().filter_map(|handler| Some(handler.timer?.0));
        let intervals = system.fault_hints.durations.iter().map(|(length, _)| *length);
        let Some(period) = periods.max() else { return Duration::ZERO };
        whole_milliseconds(
            intervals.filter(|it| *it <= WAIT_MAX).fold(period.min(WAIT_MAX), Duration::max),
        )
    }

    /// The scenario's own checks may have deadlines up to the length of its run.
    fn tail(&self) -> Duration {
        match self.plan.checks.iter().all(|check| check.name == serial::ENTRY.name) {
            true => Duration::ZERO,
            false => {
                whole_milliseconds(self.plan.setup.end.saturating_since(Time::ZERO).min(WAIT_MAX))
            }
        }
    }

    /// Returns the run of a schedule with its signals, or the message of its panic.
    fn run(
        &self,
        setup: &RunSetup,
        schedule: Schedule,
        recording: Recording,
    ) -> Result<Run, String> {
        let setup = setup.following(schedule);
        let mut run = None;
        (self.catch)(&mut || {
            let mut runner = self.plan.runner_of(setup.clone());
            runner.set_event_limit(EVENTS_MAX);
            run = Some(match recording {
                Recording::Full => runner.run(SEED, recording),
                Recording::HashOnly => runner.run_with_signals(SEED),
            });
        })?;
        Ok(run.expect("a run that has not panicked has a result"))
    }

    /// An error is a clause that says why the actor cannot take part.
    pub(super) fn profile(
        &self,
        state: &State,
        participant: Participant,
    ) -> Result<Profile, String> {
        let case = Case { state: state.clone(), together: vec![participant], ..Case::default() };
        let (requests, schedule) = self.arrange(&case);
        let alone = Schedule { after: Vec::new(), tail: Duration::ZERO, ..schedule };
        let run = self.run(&self.plan.setup_with(&requests), alone, Recording::Full);
        let run = run.map_err(|failure| describe_exception(&failure))?;
        let outcome = Outcome::of(&run.signals, &run.catalog);
        match outcome.is_complete {
            true => Ok(Profile::of(&run, &outcome, self.system())),
            false => Err(describe_remaining_work(&run)),
        }
    }

    /// Tries cases that differ only in their holds and crashes.
    pub(crate) fn try_all(&self, cases: &[Case]) -> Vec<Trial> {
        let Some(first) = cases.first() else { return Vec::new() };
        let (requests, schedule) = self.arrange(&first.undisturbed());
        let setup = self.plan.setup_with(&requests);
        let mut trials = Trials {
            bench: self,
            setup,
            schedule,
            references: Table::new(),
            serial_violations: None,
            runs: 0,
        };
        cases.iter().map(|case| trials.run(case)).collect()
    }

    /// Returns a scenario that has the run of a case, and expects these violations.
    pub(crate) fn scenario(&self, case: &Case, violated: &[&str]) -> Result<String, PathError> {
        let (requests, schedule) = self.arrange(case);
        let mut sets = schedules::overrides(&requests, &schedule);
        let checks = &self.plan.checks;
        if checks.iter().all(|check| check.name != serial::ENTRY.name) {
            sets.push(("checks[+0]".to_owned(), serial::ENTRY.name.to_owned()));
        }
        let expect = match violated {
            [] => "Holds".to_owned(),
            [property] => format!("Violates({property:?})"),
            _ => format!("ViolatesAll({violated:?})"),
        };
        sets.push(("expect".to_owned(), expect));
        sets.push((version::FIELD.to_owned(), self.plan.version().to_string()));
        rewrite(&self.plan.text, &sets)
    }

    /// Says what is wrong with a case that a user has written.
    pub(crate) fn validate(&self, case: &Case) -> Result<(), String> {
        let count = self.sample.len();
        for participant in case.participants() {
            match participant {
                Participant::Request(index) if count <= index => {
                    return Err(format!(
                        "it names request {}, but the workload sends {count}",
                        index + 1
                    ));
                }
                Participant::Tick(handler) if !self.system().timers().contains(&handler) => {
                    return Err(format!("no timer is called `{handler}`"));
                }
                _ => {}
            }
        }
        let is_handler =
            |name: Symbol| self.system().code.handlers.iter().any(|it| it.name == name);
        if let Some(point) = case.interference.points().find(|point| !is_handler(point.handler)) {
            return Err(format!("no handler is called `{}`", point.handler));
        }
        match case.state.refusing {
            Some(name) if self.system().race.operation(name).is_none() => {
                Err(format!("no external operation is called `{name}`"))
            }
            _ if TOGETHER_MAX < case.together.len() => {
                Err("at most three actors can overlap".to_owned())
            }
            _ => Ok(()),
        }
    }
}

fn whole_milliseconds(time: Duration) -> Duration {
    Duration::from_millis(time.as_nanos().div_ceil(1_000_000))
}

fn describe_remaining_work(run: &Run) -> String {
    let waiting =
        run.waiting.first().map(|(node, work)| format!(" ({}: {work})", run.catalog.node(*node)));
    format!("work remains at the end of the run{}", waiting.unwrap_or_default())
}

/// The cases of one list of actors.
struct Trials<'a> {
    bench: &'a Bench<'a>,
    setup: RunSetup,
    /// Without holds and without a crash.
    schedule: Schedule,
    references: Table<SerialOrder, Result<Arc<Outcome>, String>>,
    /// The scenario's own properties that this schedule violates, once that is known.
    serial_violations: Option<Vec<&'static str>>,
    runs: u64,
}

impl Trials<'_> {
    fn run(&mut self, case: &Case) -> Trial {
        let Interference { holds, late_hold, crash } = case.interference.clone();
        let schedule = Schedule { holds, late_hold, crash, ..self.schedule.clone() };
        self.runs = 1;
        let mut trial = Trial::default();
        match self.bench.run(&self.setup, schedule.clone(), Recording::HashOnly) {
            Ok(run) => {
                let outcome = Outcome::of(&run.signals, &run.catalog);
                trial.is_undisturbed = outcome.overlap_count() + outcome.lost_count() == 0;
                let system = self.bench.system();
                match judge(system, &schedule, &outcome, &mut |order| self.reference(order)) {
                    Ok(judgement) => {
                        trial.causes.extend(
                            judgement.breaches.into_iter().map(|it| Cause::of_breach(it, case)),
                        );
                        trial.caveats = judgement.caveats;
                        trial.detours = judgement.detours;
                    }
                    Err(reason) => trial.undecided = Some(reason),
                }
                self.add_own_violations(case, &run, &mut trial);
            }
            Err(failure) => self.add_exception(case, describe_exception(&failure), &mut trial),
        }
        Trial { runs: self.runs, ..trial }
    }

    fn reference(&mut self, order: &SerialOrder) -> Result<Arc<Outcome>, String> {
        let run = || {
            self.runs += 1;
            let mut outcome = Err(String::new());
            (self.bench.catch)(&mut || {
                outcome = self.bench.plan.outcome(&self.setup, self.schedule.serial(order));
            })?;
            outcome.map(Arc::new)
        };
        self.references.or_insert_with(order.clone(), run).clone()
    }

    /// An exception ends its run, so one that a serial order raises too leaves nothing to compare.
    fn add_exception(&mut self, case: &Case, exception: String, trial: &mut Trial) {
        let count = case.together.len();
        let mut orders = serial::orders(count).into_iter().filter(|order| order.len() == count);
        match orders.find_map(|order| self.reference(&SerialOrder::of(&order)).err()) {
            Some(reason) => trial.undecided = Some(format!("one at a time, {reason}")),
            None => {
                let kind = exception.split(':').next().unwrap_or_default().to_owned();
                trial.causes.push(Cause::new(NO_NEW_ERRORS, kind, case));
            }
        }
    }

    fn add_own_violations(&mut self, case: &Case, run: &Run, trial: &mut Trial) {
        for property in violated_properties(&run.judgements) {
            let finding = run.finding(property);
            if finding.deadline.is_some_and(|deadline| deadline.limit < DEADLINE_MIN) {
                trial.rushed.push(property);
                continue;
            }
            let serial_violations = self.serial_violations.get_or_insert_with(|| {
                self.runs += 1;
                let serial =
                    self.bench.run(&self.setup, self.schedule.clone(), Recording::HashOnly);
                serial.map_or(Vec::new(), |run| violated_properties(&run.judgements))
            });
            let cause = Cause::new(property, property.to_owned(), case);
            match serial_violations.contains(&property) {
                false => trial.causes.push(cause),
                true if finding.kind == FindingKind::Occurred => {
                    trial.causes.push(Cause { is_serial: true, follows_crash: false, ..cause });
                }
                // The rest of the workload may be what meets the obligation.
                true => trial.inapplicable.push(property),
            }
        }
    }
}
