//! Finds by experiment the turns that a safety violation or a panic needs.
//!
//! ```text
//!   run ──replay──▶ `goal`: the same violation ──`search`──▶ the turns that it needs
//!                                               ──`absences`──▶ the messages that would have prevented it
//! ```
//!
//! Which fields a handler reads is unknown, but a rerun without an earlier turn shows whether it needs that
//! one. Each experiment is judged by the real invariant or checker. A run is sliced when its story is
//! first told, so a search pays nothing for the failures that it does not print.
//!
//! Limits: the slice is minimal only for the omissions that were tried. A property of the run's end is
//! not sliced, because a repair that an experiment leaves out looks like one that never comes.

mod absences;
mod goal;
mod isolation;
mod search;

pub(crate) use absences::Absence;
pub(crate) use isolation::{Job, set_isolator};

use super::run::{PANIC, Run};
use crate::{
    base::ids::EventId,
    checkers::{FindingKind, Witness},
    engine::{
        api::declarations::Attachment,
        events::operations::OpOutcome,
        observe::trace::TraceKind,
        replay::{Extent, Obstacle, Replay, handlers::ReplaySource},
        sim::progress::{as_experiments, is_hang},
    },
    scenario::prelude::*,
};
use goal::{Goal, Target};
use isolation::isolated;
use search::{Needed, Search};
use serde::{Deserialize, Serialize};
use std::{
    panic::AssertUnwindSafe,
    sync::{Arc, OnceLock},
};

/// The number of turns before a violation beyond which the first replay alone would take too long.
const TURNS_MAX: usize = 50_000;

/// Is set if the user has turned the experiments off, for the whole process.
static IS_DISABLED: OnceLock<()> = OnceLock::new();

pub(crate) fn disable_experiments() {
    _ = IS_DISABLED.set(());
}

/// What experiments have shown about a violation. A turn is identified by the event of its input.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sliced {
    /// The handlers and crashes that suffice for the violation, in order, with the first boots.
    pub(crate) turns: Vec<EventId>,
    pub(crate) absences: Vec<Absence>,
    /// The turns that would have prevented the violation if their clocks had shown an earlier time.
    pub(crate) timed: Vec<EventId>,
    /// The turns that would have prevented it if they had taken a step that the scenario omits.
    pub(crate) harmful_skips: Vec<EventId>,
    /// Whether the search has given up, so that only the latest of the turns are known.
    is_partial: bool,
}

impl Sliced {
    /// Returns whether the violation needs a turn, or needs a crash to undo it.
    pub(crate) fn needs(&self, turn: EventId) -> bool {
        let is_undone =
            |it: &Absence| matches!(*it, Absence::Forgotten { receipt, .. } if receipt == turn);
        self.turns.contains(&turn) || self.absences.iter().any(is_undone)
    }
}

/// Why a violation is not sliced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Unsliced {
    /// A `System` has edges for its reads, and needs no experiments.
    System,
    Program,
    Files,
    /// The property is about the run's end, a deadline or a response that never came.
    End,
    TooLong,
    /// The replay of all turns does not give the violation.
    ReplayDiffers,
    /// The run is not recorded in full, or its simulation offers no replay.
    NoReplay,
    /// A handler has not returned from an experiment, for this violation or an earlier one.
    Hangs,
    /// Likewise, an experiment has ended its process.
    Aborts,
    Disabled,
}

impl Unsliced {
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::System => "system",
            Self::Program => "program",
            Self::Files => "files",
            Self::End => "end_of_run",
            Self::TooLong => "too_long",
            Self::ReplayDiffers => "replay_differs",
            Self::NoReplay => "no_replay",
            Self::Hangs => "hangs",
            Self::Aborts => "aborts",
            Self::Disabled => "disabled",
        }
    }
}

impl From<Obstacle> for Unsliced {
    fn from(obstacle: Obstacle) -> Self {
        match obstacle {
            Obstacle::Files => Self::Files,
            Obstacle::TooLong => Self::TooLong,
            Obstacle::Differs => Self::ReplayDiffers,
        }
    }
}

pub(super) type NewChecker = Arc<dyn Fn() -> Box<dyn Checker> + Send + Sync>;

/// What a finished run keeps in order to slice its violations later.
struct Slicer {
    source: ReplaySource,
    violations: Vec<Violation>,
}

struct Violation {
    property: &'static str,
    /// `None` for an invariant or a panic.
    checker: Option<NewChecker>,
    sliced: OnceLock<Result<Sliced, Unsliced>>,
}

/// Returns the value of `RunDetails::slicer` for a run that violates these properties.
pub(super) fn prepare(
    source: ReplaySource,
    violated: Vec<(&'static str, Option<NewChecker>)>,
) -> Attachment {
    if source.is_empty() {
        return Attachment::default();
    }
    let violations = violated
        .into_iter()
        .map(|(property, checker)| Violation { property, checker, sliced: OnceLock::new() })
        .collect();
    // It has only immutable settings, and results that are set once.
    Attachment::new(AssertUnwindSafe(Slicer { source, violations }))
}

impl Run {
    /// Returns the slice of a violated property. The first call makes the experiments.
    pub(crate) fn sliced(&self, property: &str) -> Result<&Sliced, Unsliced> {
        let sliced = self.experiment_on(property)?;
        if sliced.is_partial { Err(Unsliced::TooLong) } else { Ok(sliced) }
    }

    /// Returns the end of the slice of a violation for which the search was too long.
    pub(crate) fn partial_slice(&self, property: &str) -> Option<&Sliced> {
        self.experiment_on(property).ok().filter(|sliced| sliced.is_partial)
    }

    fn experiment_on(&self, property: &str) -> Result<&Sliced, Unsliced> {
        if self.catalog.is_system() {
            return Err(Unsliced::System);
        }
        if self.finding(property).kind != FindingKind::Occurred {
            return Err(Unsliced::End);
        }
        if self.catalog.runs_program {
            return Err(Unsliced::Program);
        }
        if self.entries.iter().any(|entry| entry.kind == TraceKind::FileWrite) {
            return Err(Unsliced::Files);
        }
        if IS_DISABLED.get().is_some() {
            return Err(Unsliced::Disabled);
        }
        let slicer = self.details.slicer.get::<AssertUnwindSafe<Slicer>>();
        let slicer = slicer.filter(|_| !cfg!(playground_module)).ok_or(Unsliced::NoReplay)?;
        let violation = slicer.violations.iter().find(|it| it.property == property);
        let violation = violation.ok_or(Unsliced::NoReplay)?;
        let sliced = violation.sliced.get_or_init(|| slice(self, &slicer.source, violation));
        sliced.as_ref().map_err(|reason| *reason)
    }
}

fn slice(run: &Run, source: &ReplaySource, violation: &Violation) -> Result<Sliced, Unsliced> {
    let property = violation.property;
    let result = run.judgements.iter().find(|result| result.property == property);
    let Some(result @ CheckResult { verdict: Verdict::Violated(witness), .. }) = result else {
        return Err(Unsliced::NoReplay);
    };
    if property == PANIC && (is_hang(&witness.sentence) || !run.details.has_wrecked_node) {
        return Err(Unsliced::NoReplay);
    }

    if is_proven_by_timeout(run, witness) {
        return Err(Unsliced::End);
    }

    let is_invariant = property != PANIC && violation.checker.is_none();
    let extent = Extent {
        seed: run.seed,
        until: last_evidence(witness).ok_or(Unsliced::End)?,
        turns_max: TURNS_MAX,
        invariant: is_invariant.then_some(property),
    };
    let source = source.clone();
    let target = Target::of(run, result, violation.checker.clone());
    isolated(move || as_experiments(extent.seed, || make_experiments(&source, extent, &target)))
}

fn make_experiments(
    source: &ReplaySource,
    extent: Extent,
    target: &Target,
) -> Result<Sliced, Unsliced> {
    let mut replay = Replay::of(source, extent)?;
    let goal = Goal::of(target, &mut replay)?;
    let mut search = Search::new(replay, goal);
    let kept = match search.needed_turns()? {
        Needed::All(kept) => kept,
        Needed::Latest(kept) => {
            let turns = events_of(&search.replay, kept.iter());
            return Ok(Sliced { turns, is_partial: true, ..Sliced::default() });
        }
    };

    let absences = [search.missing_messages(&kept), search.postponed_timeouts(&kept)].concat();
    let timed = search.timed_turns(&kept);
    let harmful_skips = search.harmful_skips(&kept);
    Ok(Sliced {
        turns: events_of(&search.replay, kept.iter()),
        absences,
        timed: events_of(&search.replay, timed.iter()),
        harmful_skips: events_of(&search.replay, harmful_skips.iter()),
        is_partial: false,
    })
}

/// Returns whether a witness ends with a request that got no response. Any omission would give that too.
fn is_proven_by_timeout(run: &Run, witness: &Witness) -> bool {
    let last = witness.citations.iter().max_by_key(|citation| citation.event);
    let end = last.and_then(|it| run.entry(it.event)).filter(|it| it.kind == TraceKind::End);
    let op = end.and_then(|end| run.operation(end));
    let call = run.history.iter().find(|call| Some(call.op) == op);
    call.is_some_and(|call| matches!(call.ending, Some((_, OpOutcome::Unknown))))
}

fn events_of<'a>(replay: &Replay, turns: impl Iterator<Item = &'a usize>) -> Vec<EventId> {
    turns.map(|turn| replay.turns()[*turn].event).collect()
}

/// Returns the time and the id of the last event that a witness cites.
fn last_evidence(witness: &Witness) -> Option<(Time, EventId)> {
    let citations = witness.citations.iter();
    Some((citations.clone().map(|it| it.at).max()?, citations.map(|it| it.event).max()?))
}
