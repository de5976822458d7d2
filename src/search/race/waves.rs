//! Tries the schedules of some groups, breadth first, in waves of runs that threads can share.
//!
//! ```text
//!   the next schedules of each group ──run──▶ judge ──▶ the missing serial runs ──run──▶ judge …
//! ```
//!
//! The size of a wave depends only on the runs so far, so the number of threads changes no result.

use super::{
    Case, Search, Stage, Trial,
    attempt::{Attempt, Missing},
    groups::Group,
    serial_runs::SerialRun,
};
use crate::vocabulary::blueprint::schedule::CrashFindings;
use std::collections::{BTreeSet, VecDeque};

/// Enough to keep many threads busy. Each case of a wave holds its outcome in memory.
const WAVE_SIZE_MAX: u64 = 256;
/// A wave adds at most this share to the schedules so far, so a stop at a failure wastes little.
const GROWTH_DIVISOR: u64 = 2;
/// A wave leaves this many runs for each of its cases. Three actors need up to 12 serial runs.
const RUNS_PER_CASE: u64 = 13;

const UNCONFIRMED: &str = "the budget ended before a likely finding was confirmed";

/// A group, with the schedules that it has left.
struct Turn {
    group: Group,
    tried: usize,
}

/// A case of a wave that has run.
struct Judged {
    attempt: Attempt,
    result: Result<Trial, Missing>,
}

impl Search<'_> {
    /// Removes the groups that the scenario's settings rule out, and notes the actors of the others.
    pub(super) fn admit(&mut self, mut groups: Vec<Group>) -> Vec<Group> {
        groups.retain(|group| group.is_possible(self.bench));
        if self.bench.system().race.settings.crashes == CrashFindings::Off {
            groups.retain(Group::has_holds);
        }
        self.racing.extend(groups.iter().filter(|it| it.has_holds()).flat_map(|it| &it.together));
        groups
    }

    pub(super) fn try_groups(&mut self, stage: Stage, groups: Vec<Group>) {
        let groups = self.admit(groups);
        let mut waiting: VecDeque<Turn> =
            groups.into_iter().map(|group| Turn { group, tried: 0 }).collect();
        while !waiting.is_empty() && 0 < self.runs.remaining() {
            let size = self.wave_size();
            let mut turns: Vec<Turn> = waiting.drain(..size.min(waiting.len())).collect();
            self.try_wave(stage, &mut turns, size);
            waiting.extend(turns.into_iter().filter(|turn| !turn.group.interferences.is_empty()));
        }
        let untried = waiting.iter().map(|turn| turn.group.interferences.len() as u64).sum();
        self.add_untried(stage, untried);
    }

    pub(super) fn wave_size(&self) -> usize {
        let affordable = self.runs.remaining() / RUNS_PER_CASE;
        let grown = 1 + self.result.tried.values().sum::<u64>() / GROWTH_DIVISOR;
        affordable.min(grown).clamp(1, WAVE_SIZE_MAX) as usize
    }

    fn try_wave(&mut self, stage: Stage, turns: &mut [Turn], size: usize) {
        let share = size / turns.len();
        let mut cases = Vec::new();
        let mut turn_of_case = Vec::new();
        for (index, turn) in turns.iter_mut().enumerate() {
            // The first schedules of a group may show that its others are equivalent.
            let taken = turn.group.take(share.min(1 + turn.tried));
            turn.tried += taken.len();
            turn_of_case.extend(taken.iter().map(|_| index));
            cases.extend(taken);
        }

        let mut untried = cases.len() as u64;
        for (judged, index) in self.run_and_judge(&cases).into_iter().zip(turn_of_case) {
            let trial = match judged.result {
                Ok(trial) => trial,
                Err(missing) => {
                    if missing.is_suspect && !self.runs.is_stopped() {
                        self.note_undecided(UNCONFIRMED.to_owned(), true);
                    }
                    continue;
                }
            };
            untried -= 1;
            if self.options.is_reduced {
                self.result.equivalent += turns[index].group.remove_holds(&trial.equivalent_holds);
            }
            self.add(stage, &judged.attempt.case, trial);
        }
        self.add_untried(stage, untried);
    }

    /// Only the end of the budget or an interrupt leaves a case without its trial.
    fn run_and_judge(&mut self, cases: &[Case]) -> Vec<Judged> {
        self.serial_runs.trim();
        let bench = self.bench;
        let known = &self.serial_runs;
        let mut wave = self.runs.execute(cases, &|case| {
            let attempt = Attempt::run(bench, case);
            Judged { result: attempt.judge(bench, known), attempt }
        });

        loop {
            let missing = wave.iter().filter_map(|judged| judged.result.as_ref().err());
            if self.run_serially(missing.map(|it| &*it.run).collect()) == 0 {
                return wave;
            }
            for judged in wave.iter_mut().filter(|judged| judged.result.is_err()) {
                judged.result = judged.attempt.judge(bench, &self.serial_runs);
            }
        }
    }

    /// Makes the first run with each key, since that may serve the others. Returns their number.
    pub(super) fn run_serially(&mut self, mut runs: Vec<&SerialRun>) -> usize {
        let mut keys = BTreeSet::new();
        runs.retain(|run| keys.insert(&run.key));
        let bench = self.bench;
        let results = self.runs.execute(&runs, &|run| run.run(bench));
        let count = results.len();
        for (run, result) in runs.into_iter().zip(results) {
            self.serial_runs.insert(run, result);
        }
        count
    }

    pub(super) fn add_untried(&mut self, stage: Stage, count: u64) {
        if 0 < count {
            *self.result.untried.entry(stage).or_default() += count;
        }
    }
}
