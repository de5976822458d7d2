//! Leaves turns out for as long as the violation remains.
//!
//! ```text
//!   backwards   ████████████ ◀── ─ ─ █ ─ █     the recorded turns up to a point, then the kept ones
//!   trimming    █ █ ─ ─ ─ █ █ ─ █              whole windows of kept turns, from boot
//! ```
//!
//! Trimming removes a prelude that only raises a counter, such as a failed election: each of its turns is
//! needed as long as the others are there. A kept turn may change only fields that it changed in the run.
//! Otherwise a later timer would do the work of an omitted one, and the story would not be the run's.

use super::{Unsliced, goal::Goal};
use crate::{
    base::table::{Set, Table},
    engine::replay::{Change, Experiment, Outcome, Replay},
};

/// The work after which a search gives up, and that after which it stops trimming. A unit takes about a
/// microsecond.
const WORK_MAX: u64 = 600_000;
const TRIMMING_WORK_MAX: u64 = 200_000;

/// The turns that a violation needs.
pub(super) enum Needed {
    All(Set<usize>),
    /// Those that the search had found when it gave up. They suffice only after the run's earlier turns.
    Latest(Set<usize>),
}

pub(super) struct Search {
    pub(super) replay: Replay,
    goal: Goal,
    /// The fields that each kept turn has changed in the run.
    recorded_fields: Table<usize, Vec<u64>>,
}

impl Search {
    pub(super) const fn new(replay: Replay, goal: Goal) -> Self {
        Self { replay, goal, recorded_fields: Table::new() }
    }

    pub(super) fn needed_turns(&mut self) -> Result<Needed, Unsliced> {
        let kept = match self.go_backwards() {
            Needed::All(kept) => kept,
            latest @ Needed::Latest(_) => return Ok(latest),
        };
        if !self.is_violated(0, &kept) {
            return Err(Unsliced::ReplayDiffers);
        }
        Ok(Needed::All(self.trim(kept)))
    }

    /// Tries ever larger windows of omissions, so that a long stretch of heartbeats costs few experiments.
    fn go_backwards(&mut self) -> Needed {
        let mut kept = Set::new();
        for turn in (0..self.replay.started()).chain(self.goal.roots.clone()) {
            self.keep(&mut kept, turn);
        }

        let mut start = self.replay.turns().len();
        let mut width = 1;
        while 0 < start {
            if WORK_MAX < self.replay.work {
                return Needed::Latest(kept);
            }
            let last_kept = kept.iter().rfind(|turn| **turn < start);
            let window = width.min(start - last_kept.map_or(0, |turn| turn + 1));
            if window == 0 {
                start -= 1;
            } else if self.is_faithful_violation(start - window, &kept) {
                start -= window;
                width = window * 2;
            } else if window == 1 {
                self.keep(&mut kept, start - 1);
                width = 1;
            } else {
                width = window / 2;
            }
        }
        Needed::All(kept)
    }

    /// Keeps a turn, and those without which it has no input.
    fn keep(&self, kept: &mut Set<usize>, turn: usize) {
        let mut next = Some(turn);
        while let Some(turn) = next.filter(|turn| kept.insert(*turn)) {
            next = self.replay.source_of(turn);
        }
    }

    /// Tries each window that begins and ends before a turn without a source, the longest first, and each
    /// single turn.
    fn trim(&mut self, mut kept: Set<usize>) -> Set<usize> {
        let work_max = self.replay.work + TRIMMING_WORK_MAX;
        let mut first = self.replay.started();
        while first < kept.len() && self.replay.work < work_max {
            let turns: Vec<usize> = kept.iter().copied().collect();
            let is_spontaneous = |index: &usize| self.replay.source_of(turns[*index]).is_none();
            let mut ends = vec![first + 1];
            if is_spontaneous(&first) {
                ends.extend((first + 2..turns.len()).filter(is_spontaneous));
            }

            let trimmed = ends.into_iter().rev().find_map(|end| {
                let rest = self.without(&kept, &turns[first..end])?;
                (self.replay.work < work_max && self.is_faithful_violation(0, &rest))
                    .then_some(rest)
            });
            match trimmed {
                Some(rest) => kept = rest,
                None => first += 1,
            }
        }
        kept
    }

    /// Removes a window of turns, and those that it has caused. Returns `None` if that removes a root.
    fn without(&self, kept: &Set<usize>, window: &[usize]) -> Option<Set<usize>> {
        let mut rest = Set::new();
        for &turn in kept {
            let has_input = self.replay.source_of(turn).is_none_or(|source| rest.contains(&source));
            if has_input && window.binary_search(&turn).is_err() {
                rest.insert(turn);
            } else if self.goal.roots.contains(&turn) {
                return None;
            }
        }
        Some(rest)
    }

    /// Returns whether the recorded turns before `start`, and then the kept ones, give the violation.
    pub(super) fn is_violated(&mut self, start: usize, kept: &Set<usize>) -> bool {
        self.judge(&Experiment { start, kept, change: None, lists_fields: false }) == Some(true)
    }

    /// Returns whether the kept turns run to their end without the violation after a change. An experiment
    /// that panics elsewhere shows nothing.
    pub(super) fn is_prevented_by(&mut self, change: Change, kept: &Set<usize>) -> bool {
        let experiment = Experiment { start: 0, kept, change: Some(change), lists_fields: false };
        self.judge(&experiment) == Some(false)
    }

    /// Returns whether an experiment gives the violation, or `None` if it cannot be carried out.
    fn judge(&mut self, experiment: &Experiment<'_>) -> Option<bool> {
        let outcome = self.replay.run(experiment)?;
        Some(self.goal.is_reached(&mut self.replay, experiment, &outcome))
    }

    /// Also requires that no kept turn changes another field than in the run.
    fn is_faithful_violation(&mut self, start: usize, kept: &Set<usize>) -> bool {
        if !self.is_violated(start, kept) {
            return false;
        }
        let Some(outcome) = self.run_listing_fields(start, kept) else { return false };
        outcome.fields.iter().all(|(turn, changed)| {
            let recorded = self.fields_in_run(*turn);
            changed.iter().all(|field| recorded.contains(field))
        })
    }

    fn run_listing_fields(&mut self, start: usize, kept: &Set<usize>) -> Option<Outcome> {
        self.replay.run(&Experiment { start, kept, change: None, lists_fields: true })
    }

    fn fields_in_run(&mut self, turn: usize) -> &[u64] {
        if !self.recorded_fields.contains_key(&turn) {
            let outcome = self.run_listing_fields(turn, &Set::from_iter([turn]));
            let fields = outcome.and_then(|mut outcome| outcome.fields.remove(&turn));
            self.recorded_fields.insert(turn, fields.unwrap_or_default());
        }
        self.recorded_fields.get(&turn).expect("the fields were just listed")
    }
}
