//! Tries the other holds and crashes of one schedule's actors, to tell whether a change has removed
//! its race or only moved it.
//!
//! ```text
//!   Schedule ──its actors, each alone──▶ groups ──▶ the first case that violates the property
//! ```

use super::{
    Bench, Case, Participant,
    case::State,
    groups::{self, Group, Profiles},
    serial_runs::SerialRuns,
};
use crate::{
    checkers::serial::Detour,
    scenario::{load::Override, schedules},
    vocabulary::blueprint::schedule::{Actor, Schedule},
};

struct Variations<'a> {
    bench: &'a Bench<'a>,
    property: &'a str,
    may_run: &'a mut dyn FnMut() -> bool,
    serial_runs: SerialRuns,
    /// Those of the cases that have been tried.
    detours: Vec<(Case, Detour)>,
}

impl Variations<'_> {
    fn first_violating(&mut self, groups: Vec<Group>) -> Option<Case> {
        for case in groups.into_iter().flat_map(|mut group| group.take(usize::MAX)) {
            if !(self.may_run)() {
                return None;
            }
            let (trial, _) = self.bench.try_case(&case, &mut self.serial_runs);
            if trial.causes.iter().any(|cause| cause.property == self.property) {
                return Some(case);
            }
            self.detours.extend(trial.detours.into_iter().map(|detour| (case.clone(), detour)));
        }
        None
    }
}

impl Bench<'_> {
    /// Returns the overrides for the first variation of a schedule that violates the property. The
    /// requests of the schedule are those of the sample. It asks `may_run` before each variation.
    pub(crate) fn find_variation(
        &self,
        schedule: &Schedule,
        property: &str,
        may_run: &mut dyn FnMut() -> bool,
    ) -> Option<Vec<Override>> {
        let state = State {
            before: self.participants_of(&schedule.before)?,
            refusing: schedule.refusing,
            is_pending: !schedule.delayed_jobs.is_empty(),
        };
        let together = self.participants_of(&schedule.together)?;
        let mut profiles = Profiles::new();
        for actor in &together {
            if let Ok(alone) = self.run_alone(&state, *actor) {
                profiles.insert(*actor, alone.profile);
            }
        }

        let groups = if schedule.crash.is_some() {
            groups::crashes(&state, &profiles, &|_| true)
        } else {
            let mut groups = groups::holds(self, &state, &profiles, &|_| true);
            groups.extend(groups::triples(&profiles).filter(|group| group.together == together));
            groups
        };
        let serial_runs = SerialRuns::default();
        let mut variations =
            Variations { bench: self, property, may_run, serial_runs, detours: Vec::new() };
        let mut case = variations.first_violating(groups);
        if case.is_none() && schedule.late_hold.is_some() {
            case = variations.first_violating(groups::retries(&variations.detours, &profiles));
        }
        let (requests, schedule) = self.arrange(&case?);
        Some(schedules::overrides(&requests, &schedule))
    }

    fn participants_of(&self, actors: &[Actor]) -> Option<Vec<Participant>> {
        actors.iter().map(|actor| self.sample.participant(*actor)).collect()
    }
}
