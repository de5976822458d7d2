//! Turns a case into runs, and holds what their judgement has found.
//!
//! ```text
//!   Case ──▶ requests · Schedule ─┬─ run ──▶ Trial { causes }
//!                                 └─ a scenario that has the same run
//! ```

use super::{
    Case, Participant, Sample,
    case::State,
    profile::Profile,
    serial_runs::{Purpose, Reference, SerialRun},
};
use crate::{
    base::{symbol::Symbol, text::source::PathError},
    checkers::serial::{
        self, Acceptance, Breach, Caveats, Damage, Detour, Explanation, NO_NEW_ERRORS, Outcome,
        Variation,
    },
    engine::sim::setup::RunSetup,
    scenario::{
        load::rewrite,
        schedules::{self, EVENTS_MAX, SEED, describe_exception},
        version,
    },
    search::{block::PanicCatcher, prelude::*},
    vocabulary::blueprint::{
        Blueprint,
        architecture::ComponentKind,
        schedule::{Actor, CrashFindings, Point, Schedule, SerialOrder, TOGETHER_MAX},
    },
};
use std::sync::Arc;

/// The longest `pause` and `tail`. Idle components poll meanwhile, which takes time.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// The number of times that each timer ticks at the end, at most.
const FINAL_ROUNDS_MAX: usize = 4;

/// What all cases of a scenario share.
pub(crate) struct Bench<'a> {
    /// The scenario without faults.
    pub(crate) plan: &'a Plan,
    pub(crate) sample: Sample,
    /// Whether a test has chosen each request to race, and has no scenario that a user could edit.
    pub(crate) is_test: bool,
    catch: &'a PanicCatcher,
}

/// The run of one actor from some state.
pub(super) struct LoneRun {
    pub(super) profile: Profile,
    pub(super) run: SerialRun,
    pub(super) outcome: Arc<Outcome>,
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
    /// The holds of the same actors that give the same outcome.
    pub(super) equivalent_holds: Vec<Point>,
    /// What its run has read, if that has a hold.
    pub(super) reads: Variation,
}

impl Trial {
    pub(super) const fn is_clean(&self) -> bool {
        self.causes.is_empty() && self.undecided.is_none()
    }
}

/// A violated property, and what tells it apart from other violations of that property.
#[derive(Clone, Debug)]
pub(crate) struct Cause {
    pub(crate) property: &'static str,
    pub(crate) damage: Damage,
    pub(crate) sentence: String,
    pub(crate) subjects: Vec<String>,
    pub(crate) acceptance: Option<Acceptance>,
    pub(crate) explanation: Option<Explanation>,
    pub(crate) follows_crash: bool,
    /// Whether it needs neither a hold nor a crash.
    pub(super) is_serial: bool,
    /// The serial runs that its judgement has used.
    pub(crate) references: Vec<SerialOrder>,
}

impl Cause {
    pub(super) fn new(property: &'static str, subject: &str, sentence: &str, case: &Case) -> Self {
        let follows_crash = case.interference.crash.is_some();
        Self {
            property,
            damage: if property == NO_NEW_ERRORS { Damage::Error } else { Damage::Data },
            sentence: sentence.to_owned(),
            subjects: vec![subject.to_owned()],
            acceptance: None,
            explanation: None,
            follows_crash,
            is_serial: false,
            references: Vec::new(),
        }
    }

    pub(super) fn of_breach(breach: Breach, case: &Case) -> Self {
        let Breach { property, damage, sentence, subjects, acceptance, explanation, .. } = breach;
        let plain = Self::new(property, "", &sentence, case);
        Self { damage, subjects, acceptance, explanation, ..plain }
    }

    /// Returns whether it leaves the exit code unchanged.
    pub(crate) fn is_warning(&self, system: &Blueprint) -> bool {
        self.damage == Damage::Suspected
            || self.follows_crash && system.race.settings.crashes != CrashFindings::Fail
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

    /// Returns whether no code can see the number of its request. A test's actors have no fields.
    pub(super) fn may_renumber(&self) -> bool {
        let code = &self.system().code;
        let mut fields = code.actions.iter().flat_map(|action| &action.fields_read);
        self.is_test || !code.has_program() && fields.all(|field| field.as_str() != "request")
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
    pub(super) fn run(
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

    /// Runs a serial schedule without checks.
    pub(super) fn outcome(&self, setup: &RunSetup, schedule: &Schedule) -> Reference {
        let mut outcome = Err(String::new());
        (self.catch)(&mut || outcome = self.plan.outcome(setup, schedule.clone()))?;
        outcome.map(Arc::new)
    }

    /// An error is a clause that says why the actor cannot take part.
    pub(super) fn run_alone(&self, state: &State, actor: Participant) -> Result<LoneRun, String> {
        let case = Case { state: state.clone(), together: vec![actor], ..Case::default() };
        let (requests, schedule) = self.arrange(&case);
        let alone = Schedule { after: Vec::new(), tail: Duration::ZERO, ..schedule };
        let run = self.run(&self.plan.setup_with(&requests), alone.clone(), Recording::Full);
        let run = run.map_err(|failure| describe_exception(&failure))?;
        let outcome = Outcome::of(&run.signals, &run.catalog);
        if !outcome.is_complete {
            return Err(describe_remaining_work(&run));
        }
        Ok(LoneRun {
            profile: Profile::of(&run, &outcome, self.system()),
            run: SerialRun::new(Purpose::Outcome, &requests, alone),
            outcome: Arc::new(outcome),
        })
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
