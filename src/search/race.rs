//! Finds the races of a system without a rule, by comparing schedules with their serial orders.
//!
//! ```text
//!   workload ──▶ a few requests per handler ──each alone──▶ its accesses and hold points
//!            ──▶ pairs that conflict ──▶ one schedule per hold ──judge──▶ one finding per cause
//! ```
//!
//! The stages run in the order of [`Stage`] until the budget is spent. Results are taken in a fixed
//! order and those beyond the budget are discarded, so the number of threads changes nothing.
//!
//! Limits: at most three actors overlap, and at most two executions are held, or one twice.

mod case;
mod doubts;
mod findings;
mod groups;
mod profile;
mod requests;
mod trial;

pub(crate) use case::{Case, Participant};
pub(crate) use requests::Sample;
pub(crate) use trial::{Bench, Cause, Trial};

use crate::{
    base::symbol::Symbol,
    blueprint::{
        actions::TriggerKind,
        schedule::{Actor, CrashFindings, Schedule},
    },
    checkers::serial::{Caveats, Detour},
    engine::sim::cancel::has_stopped,
    scenario::{load::Override, schedules},
    search::sweep::{JobExecutor, JobFn},
};
use case::State;
use findings::Findings;
use groups::{Group, Profiles};
use profile::{Ending, Profile};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
};

/// The share of the remaining budget that may go into running single actors from later states.
const PROFILING_DIVISOR: u64 = 4;

/// A kind of schedule, in the order of the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// One or two actors, from the initial state.
    Holds,
    Crashes,
    /// Both of these, after other requests or with a provider that refuses.
    LaterStates,
    Triples,
}

/// The result of a search.
#[derive(Default)]
pub(crate) struct RaceResult {
    /// One for each cause, with its shortest schedule.
    pub(crate) findings: Vec<(Case, Cause)>,
    /// The number of requests and timers that have taken part.
    pub(crate) participants: usize,
    /// The numbers of schedules that were judged, and that the budget left untried.
    pub(crate) tried: BTreeMap<Stage, u64>,
    pub(crate) untried: BTreeMap<Stage, u64>,
    /// The number of later states that the budget left unexamined.
    pub(crate) unexamined_states: usize,
    /// All runs, including the serial ones.
    pub(crate) runs: u64,
    pub(crate) caveats: Caveats,
    /// The scenario's properties that need more than a few requests to hold.
    pub(crate) inapplicable: BTreeSet<&'static str>,
    /// The scenario's properties that have missed a deadline which a hold alone can exceed.
    pub(crate) rushed: BTreeSet<&'static str>,
    /// The exceptions that a program raises one request at a time, each after its handler.
    pub(crate) raised: BTreeSet<String>,
    /// The reasons for which a pass would mean little.
    pub(crate) doubts: Vec<String>,
    /// Sentences about the schedules that have no verdict, although the search has one.
    pub(crate) remarks: Vec<String>,
}

/// The result of one job.
pub(crate) enum JobResult {
    Profile(Result<Profile, String>),
    Trials(Vec<Trial>),
}

/// `on_progress` receives the number of runs so far.
pub(crate) fn race(
    bench: &Bench<'_>,
    budget: u64,
    workers: &dyn JobExecutor<JobResult>,
    on_progress: &dyn Fn(u64),
) -> RaceResult {
    let result = RaceResult::default();
    let mut search = Search {
        bench,
        budget,
        workers,
        on_progress,
        result,
        findings: Findings::default(),
        working: BTreeSet::new(),
        racing: BTreeSet::new(),
        endings: BTreeMap::new(),
        detours: Vec::new(),
    };
    let participants = bench.sample.participants(bench.system());
    search.result.participants = participants.len();

    let initial = State::default();
    let alone: Vec<_> = participants.iter().map(|it| (initial.clone(), *it)).collect();
    let profiles = search.profile(&alone, budget).remove(&initial).unwrap_or_default();
    if search.result.runs < alone.len() as u64 {
        search.result.doubts.push("the budget does not even run each request alone".to_owned());
    }
    let holds = groups::holds(bench, &initial, &profiles, &|_| true);
    let has_conflicts = !holds.is_empty();
    search.judge(Stage::Holds, holds);
    search.judge(Stage::Crashes, groups::crashes(&initial, &profiles, &|_| true));

    let working_at_first = search.working.len();
    let [changed, unchanged] = search.later_groups(&participants, &profiles);
    let needs_later_states = !has_conflicts || working_at_first < search.working.len();
    let has_conflicts = has_conflicts || changed.iter().chain(&unchanged).any(Group::has_holds);
    search.judge(Stage::LaterStates, changed);
    let lacks_paths = needs_later_states && search.has_left_later_states();
    search.judge(Stage::LaterStates, unchanged);
    let has_tried_none = !search.result.tried.contains_key(&Stage::LaterStates);
    let lacks_later_states = lacks_paths || has_tried_none && search.has_left_later_states();
    search.judge(Stage::Triples, groups::retries(&search.detours, &profiles));
    search.judge_triples(&profiles);

    if lacks_later_states {
        search.result.doubts.push("the budget ended too early for the later states".to_owned());
    }
    search.add_doubts(&participants, has_conflicts);
    RaceResult { findings: search.findings.into_list(), ..search.result }
}

struct Search<'a> {
    bench: &'a Bench<'a>,
    budget: u64,
    workers: &'a dyn JobExecutor<JobResult>,
    on_progress: &'a dyn Fn(u64),
    result: RaceResult,
    findings: Findings,
    /// The handlers of the participants that have succeeded or written in some state.
    working: BTreeSet<Symbol>,
    /// The participants of the schedules with a hold.
    racing: BTreeSet<Participant>,
    /// The distinct endings of each handler in serial runs.
    endings: BTreeMap<Symbol, Vec<Ending>>,
    /// The accesses that only schedules have had, each with the case that led to it.
    detours: Vec<(Case, Detour)>,
}

impl Search<'_> {
    fn remaining(&self) -> u64 {
        if has_stopped() { 0 } else { self.budget - self.result.runs }
    }

    fn has_left_later_states(&self) -> bool {
        self.result.untried.contains_key(&Stage::LaterStates) || 0 < self.result.unexamined_states
    }

    fn do_crashes_fail(&self) -> bool {
        self.bench.system().race.settings.crashes == CrashFindings::Fail
    }

    /// Runs each participant alone from its state, in at most `runs_max` runs.
    fn profile(
        &mut self,
        jobs: &[(State, Participant)],
        runs_max: u64,
    ) -> BTreeMap<State, Profiles> {
        let bench = self.bench;
        let make_worker = || -> JobFn<'_, JobResult> {
            Box::new(|job| {
                let (state, participant) = &jobs[job as usize];
                JobResult::Profile(bench.profile(state, *participant))
            })
        };
        let mut profiles = BTreeMap::<State, Profiles>::new();
        let count = runs_max.min(self.remaining()).min(jobs.len() as u64);
        self.workers.run(count, &make_worker, &mut |job, found| {
            let (state, participant) = &jobs[job as usize];
            let handler = bench.sample.handler(*participant);
            self.result.runs += 1;
            (self.on_progress)(self.result.runs);
            match found {
                _ if has_stopped() => return ControlFlow::Break(()),
                JobResult::Profile(Ok(profile)) => {
                    if profile.has_worked {
                        self.working.insert(handler);
                    }
                    self.add_endings(&profile.endings);
                    profiles.entry(state.clone()).or_default().insert(*participant, profile);
                }
                JobResult::Profile(Err(reason)) => {
                    let is_doubt = *state == State::default();
                    self.note_undecided(format!("when {handler} runs alone, {reason}"), is_doubt);
                }
                JobResult::Trials(_) => unreachable!("the job is a profile"),
            }
            ControlFlow::Continue(())
        });
        profiles
    }

    /// Returns the groups of the later states: those with an actor that takes another path than it
    /// did from the initial state, and the others.
    fn later_groups(
        &mut self,
        participants: &[Participant],
        initial: &Profiles,
    ) -> [Vec<Group>; 2] {
        let jobs = groups::later_states(self.bench, participants, initial);
        let affordable = self.remaining() / PROFILING_DIVISOR;
        let unexamined: BTreeSet<&State> =
            jobs.iter().skip(affordable as usize).map(|(state, _)| state).collect();
        self.result.unexamined_states = unexamined.len();

        let mut changed = Vec::new();
        let mut unchanged = Vec::new();
        for (state, affected) in self.profile(&jobs, affordable) {
            let has_new_path = |participant: &Participant| {
                let Some(profile) = affected.get(participant) else { return false };
                initial.get(participant).is_none_or(|before| before.path != profile.path)
            };
            let mut profiles = initial.clone();
            profiles.extend(affected.clone());
            let is_new = |together: &[Participant]| together.iter().any(has_new_path);
            changed.extend(groups::holds(self.bench, &state, &profiles, &is_new));
            changed.extend(groups::crashes(&state, &profiles, &is_new));
            let is_affected = |together: &[Participant]| {
                !is_new(together) && together.iter().any(|it| affected.contains_key(it))
            };
            if state.refusing.is_none() {
                unchanged.extend(groups::holds(self.bench, &state, &profiles, &is_affected));
            }
        }
        [changed, unchanged]
    }

    fn judge_triples(&mut self, profiles: &Profiles) {
        // A schedule takes at least one run, and there can be millions.
        let bench = self.bench;
        let mut triples = groups::triples(profiles).filter(|group| group.is_possible(bench));
        let affordable: Vec<Group> = triples.by_ref().take(self.remaining() as usize).collect();
        let beyond: u64 = triples.map(|group| group.interferences.len() as u64).sum();
        self.judge(Stage::Triples, affordable);
        if 0 < beyond {
            *self.result.untried.entry(Stage::Triples).or_default() += beyond;
        }
    }

    fn judge(&mut self, stage: Stage, mut groups: Vec<Group>) {
        groups.retain(|group| group.is_possible(self.bench));
        if self.bench.system().race.settings.crashes == CrashFindings::Off {
            groups.retain(Group::has_holds);
        }
        self.racing.extend(groups.iter().filter(|it| it.has_holds()).flat_map(|it| &it.together));
        let groups: Vec<Group> = groups.into_iter().flat_map(Group::into_jobs).collect();
        let bench = self.bench;
        let make_worker = || -> JobFn<'_, JobResult> {
            Box::new(|job| JobResult::Trials(bench.try_all(&groups[job as usize].cases())))
        };
        let mut untried: u64 = groups.iter().map(|group| group.interferences.len() as u64).sum();
        let count = if self.remaining() == 0 { 0 } else { groups.len() as u64 };
        self.workers.run(count, &make_worker, &mut |job, found| {
            let JobResult::Trials(trials) = found else { unreachable!("the job is a group") };
            for (case, trial) in groups[job as usize].cases().into_iter().zip(trials) {
                if self.remaining() < trial.runs {
                    return ControlFlow::Break(());
                }
                untried -= 1;
                self.add(stage, &case, trial);
            }
            ControlFlow::Continue(())
        });
        if 0 < untried {
            *self.result.untried.entry(stage).or_default() += untried;
        }
    }

    fn add(&mut self, stage: Stage, case: &Case, trial: Trial) {
        self.result.runs += trial.runs;
        (self.on_progress)(self.result.runs);
        *self.result.tried.entry(stage).or_default() += 1;
        self.result.caveats.add(trial.caveats);
        self.detours.extend(trial.detours.into_iter().map(|detour| (case.clone(), detour)));
        self.result.inapplicable.extend(trial.inapplicable);
        self.result.rushed.extend(trial.rushed);
        if let Some(reason) = trial.undecided {
            let actors = self.bench.sample.describe_handlers(&case.together);
            let is_doubt =
                stage == Stage::Holds || stage == Stage::Crashes && self.do_crashes_fail();
            self.note_undecided(format!("for {actors}, {reason}"), is_doubt);
        }

        for cause in trial.causes {
            let case = if cause.is_serial { case.undisturbed() } else { case.clone() };
            self.findings.add(case, cause, &self.bench.sample);
        }
    }
}

impl Bench<'_> {
    /// Tries every hold or crash for the actors of a schedule, whose requests are those of the sample.
    /// Returns the overrides for the first that violates the property.
    /// It asks `may_run` before each schedule.
    pub(crate) fn find_variation(
        &self,
        schedule: &Schedule,
        property: &str,
        may_run: &mut dyn FnMut() -> bool,
    ) -> Option<Vec<Override>> {
        let participants = |actors: &[Actor]| -> Option<Vec<Participant>> {
            actors.iter().map(|actor| self.sample.participant(*actor)).collect()
        };
        let state = State {
            before: participants(&schedule.before)?,
            refusing: schedule.refusing,
            is_pending: !schedule.delayed_jobs.is_empty(),
        };
        let together = participants(&schedule.together)?;
        let profile = |actor: &Participant| Some((*actor, self.profile(&state, *actor).ok()?));
        let profiles: Profiles = together.iter().filter_map(profile).collect();

        let groups = match schedule.crash {
            Some(_) => groups::crashes(&state, &profiles, &|_| true),
            None => {
                let mut groups = groups::holds(self, &state, &profiles, &|_| true);
                groups
                    .extend(groups::triples(&profiles).filter(|group| group.together == together));
                groups
            }
        };
        let mut detours = Vec::new();
        let mut case = self.first_violating(&groups, property, may_run, &mut detours);
        if case.is_none() && schedule.late_hold.is_some() {
            let retries = groups::retries(&detours, &profiles);
            case = self.first_violating(&retries, property, may_run, &mut Vec::new());
        }
        let (requests, schedule) = self.arrange(&case?);
        Some(schedules::overrides(&requests, &schedule))
    }

    /// Returns the first case that violates a property. It adds the detours of the earlier ones.
    fn first_violating(
        &self,
        groups: &[Group],
        property: &str,
        may_run: &mut dyn FnMut() -> bool,
        detours: &mut Vec<(Case, Detour)>,
    ) -> Option<Case> {
        for mut cases in groups.iter().map(Group::cases) {
            cases.retain(|_| may_run());
            let trials = self.try_all(&cases);
            for (case, trial) in cases.into_iter().zip(trials) {
                if trial.causes.iter().any(|cause| cause.property == property) {
                    return Some(case);
                }
                detours.extend(trial.detours.into_iter().map(|detour| (case.clone(), detour)));
            }
        }
        None
    }

    /// Lists the request handlers that neither a client nor any other code calls in the sample run.
    pub(crate) fn uncalled_handlers(&self) -> Vec<Symbol> {
        let handlers =
            self.system().code.handlers.iter().filter(|it| it.trigger == TriggerKind::Request);
        let mut uncalled: Vec<Symbol> =
            handlers.map(|it| it.name).filter(|it| !self.sample.has_run(*it)).collect();
        uncalled.dedup();
        uncalled
    }
}
