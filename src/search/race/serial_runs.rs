//! The serial runs that a search has made, which all of its schedules share.
//!
//! ```text
//!   A #1 then B #2  ══  A #2 then B #1        one run, with its requests renumbered
//! ```

use super::Bench;
use crate::{
    checkers::{serial::Outcome, support::verdicts::violated_properties},
    search::prelude::*,
    vocabulary::blueprint::schedule::{Actor, Schedule},
};
use std::{collections::BTreeMap, sync::Arc};

/// The number of kept runs beyond which all are dropped, which bounds the memory of a long search.
const KEPT_MAX: usize = 4096;

/// An error is a clause that says why the run has no outcome.
pub(super) type Reference = Result<Arc<Outcome>, String>;

/// What a serial run is made for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    Outcome,
    /// The verdicts of the scenario's own checks.
    Violations,
}

/// All that a serial run depends on, apart from the numbers of its requests.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    purpose: Purpose,
    /// In the order in which they are sent, as the schedule numbers them.
    requests: Vec<String>,
    schedule: String,
}

/// The description of a run in which no actor overlaps another.
#[derive(Clone)]
pub(super) struct SerialRun {
    pub(super) key: Key,
    /// The number of each request of the key.
    numbers: Vec<u32>,
    /// All requests of the case, of which the schedule may omit some.
    requests: Vec<String>,
    schedule: Schedule,
}

pub(super) enum SerialResult {
    Outcome(Reference),
    Violations(Vec<&'static str>),
}

impl SerialRun {
    pub(super) fn new(purpose: Purpose, requests: &[String], schedule: Schedule) -> Self {
        assert!(schedule.is_serial(), "it has no hold and no crash");
        let mut numbers = Vec::new();
        let mut renumbered = schedule.clone();
        let Schedule { before, together, after, .. } = &mut renumbered;
        for actor in before.iter_mut().chain(together).chain(after) {
            if let Actor::Request(number) = actor {
                numbers.push(*number);
                *number = numbers.len() as u32;
            }
        }
        let sent = numbers.iter().map(|number| requests[*number as usize - 1].clone());
        let key = Key { purpose, requests: sent.collect(), schedule: renumbered.to_string() };
        Self { key, numbers, requests: requests.to_vec(), schedule }
    }

    pub(super) fn run(&self, bench: &Bench<'_>) -> SerialResult {
        let setup = bench.plan.setup_with(&self.requests);
        let schedule = self.schedule.clone();
        match self.key.purpose {
            Purpose::Outcome => SerialResult::Outcome(bench.outcome(&setup, &schedule)),
            Purpose::Violations => {
                let run = bench.run(&setup, schedule, Recording::HashOnly);
                // After an exception, the schedule's own violations count as its findings.
                let violated = run.map(|run| violated_properties(&run.judgements));
                SerialResult::Violations(violated.unwrap_or_default())
            }
        }
    }
}

struct KeptRun {
    numbers: Vec<u32>,
    result: SerialResult,
}

#[derive(Default)]
pub(super) struct SerialRuns(BTreeMap<Key, Vec<KeptRun>>);

impl SerialRuns {
    pub(super) fn insert(&mut self, run: &SerialRun, result: SerialResult) {
        let kept = KeptRun { numbers: run.numbers.clone(), result };
        self.0.entry(run.key.clone()).or_default().push(kept);
    }

    /// Call it only while no schedule waits for a run.
    pub(super) fn trim(&mut self) {
        if KEPT_MAX < self.0.len() {
            self.0.clear();
        }
    }

    fn exact(&self, run: &SerialRun) -> Option<&SerialResult> {
        let kept = self.0.get(&run.key)?.iter().find(|kept| kept.numbers == run.numbers)?;
        Some(&kept.result)
    }

    pub(super) fn outcome(&self, run: &SerialRun) -> Option<Reference> {
        let SerialResult::Outcome(reference) = self.exact(run)? else { return None };
        Some(reference.clone())
    }

    /// Returns the outcome of a run that differs only in the numbers of its requests.
    pub(super) fn renumbered_outcome(&self, run: &SerialRun) -> Option<Reference> {
        let kept = self.0.get(&run.key)?.first()?;
        let SerialResult::Outcome(reference) = &kept.result else { return None };
        let renumber = |outcome: Arc<Outcome>| outcome.renumbered(&kept.numbers, &run.numbers);
        Some(reference.clone().map(|outcome| Arc::new(renumber(outcome))))
    }

    pub(super) fn violations(&self, run: &SerialRun) -> Option<&[&'static str]> {
        let SerialResult::Violations(properties) = self.exact(run)? else { return None };
        Some(properties)
    }
}
