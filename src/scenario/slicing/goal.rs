//! Decides whether an experiment shows the same violation as the run.
//!
//! ```text
//!   panic       the last turn panics with the same words
//!   invariant   it is false and names the same requests, the cited turns are taken, and each turn
//!               answers the same requests
//!   checker     it reports the same kind of failure, and cites the same requests and turns
//! ```
//!
//! Numbers may differ, because a turn that is left out may have raised a counter.

use super::{NewChecker, Unsliced};
use crate::{
    base::{ids::EventId, table::Set},
    checkers::{EndOfRun, is_built_in},
    engine::{
        events::signal::Signal,
        observe::trace::TraceKind,
        replay::{Experiment, Outcome, Replay, quietly},
        sim::{
            progress::Section,
            runner::{RunSummary, StopReason},
        },
    },
    scenario::{
        plan::feed,
        prelude::*,
        run::{PANIC, Run},
    },
};

/// A violation, with all that experiments need to know of its run.
pub(super) struct Target {
    result: CheckResult,
    /// `None` for an invariant or a panic.
    checker: Option<NewChecker>,
    end: RunSummary,
    /// The events that invoke or end a request, in order.
    request_events: Vec<EventId>,
}

impl Target {
    pub(super) fn of(run: &Run, result: &CheckResult, checker: Option<NewChecker>) -> Self {
        let of_clients =
            run.entries.iter().filter(|it| matches!(it.kind, TraceKind::Invoke | TraceKind::End));
        let request_events = of_clients.map(|entry| entry.event).collect();
        Self { result: result.clone(), checker, end: run.end, request_events }
    }

    fn cited_requests(&self, evidence: &Evidence) -> Vec<EventId> {
        let cited = evidence.events.iter().copied();
        cited.filter(|event| self.request_events.binary_search(event).is_ok()).collect()
    }
}

pub(super) struct Goal {
    judge: Judge,
    /// The turns that every slice has.
    pub(super) roots: Set<usize>,
}

enum Judge {
    /// With the words of its message.
    Panic(String),
    /// With the words of its message, if its fingerprint depends on them, and the requests that it names.
    Invariant(Option<String>, Vec<u32>),
    Checker(CheckerJudge, Evidence),
}

struct CheckerJudge {
    checker: Box<dyn Checker>,
    property: &'static str,
    end: RunSummary,
    /// Whether the fingerprint of a violation without a kind depends on its words.
    is_users: bool,
}

/// What identifies a checker's violation.
#[derive(PartialEq, Eq)]
struct Evidence {
    kind: String,
    events: Set<EventId>,
}

impl Goal {
    /// Fails unless the replay of all turns shows the run's violation.
    pub(super) fn of(target: &Target, replay: &mut Replay) -> Result<Self, Unsliced> {
        let result = &target.result;
        let Verdict::Violated(witness) = &result.verdict else {
            unreachable!("only a violation is sliced")
        };
        let last = replay.turns().len() - 1;
        let only_last = Set::from_iter([last]);
        let whole = Experiment { start: last, kept: &only_last, change: None, lists_fields: false };
        let outcome = replay.run(&whole).ok_or(Unsliced::ReplayDiffers)?;

        let judge = if result.property == PANIC {
            Judge::Panic(words(outcome.panic.as_ref().ok_or(Unsliced::ReplayDiffers)?))
        } else if let Some(new_checker) = &target.checker {
            let checker = new_checker();
            let now = replay.turns()[last].at;
            let outcome_of_run = StopReason::LimitReached;
            let end = RunSummary {
                outcome: outcome_of_run,
                quiet_at: now,
                progress_at: now,
                ..target.end
            };
            let is_users = !is_built_in(result.property);
            let mut judge = CheckerJudge { checker, property: result.property, end, is_users };
            let signals = replay.signals(&whole, &outcome);
            let Some(evidence) = judge.evidence(replay, &signals) else {
                // A checker of the final state finds nothing in the recorded signals up to here either.
                let recorded = replay.recorded_signals().to_vec();
                let needs_end = judge.evidence(replay, &recorded).is_none();
                return Err(if needs_end { Unsliced::End } else { Unsliced::ReplayDiffers });
            };
            let recorded = judge.evidence_of(result).expect("the property is violated");
            if evidence.kind != recorded.kind
                || target.cited_requests(&evidence) != target.cited_requests(&recorded)
            {
                return Err(Unsliced::ReplayDiffers);
            }
            Judge::Checker(judge, evidence)
        } else {
            let (_, message) = outcome.violation.ok_or(Unsliced::ReplayDiffers)?;
            let wanted = result.failure_kind().is_none().then(|| words(&message));
            Judge::Invariant(wanted, named_requests(&message))
        };

        let cited: Vec<EventId> = match &judge {
            Judge::Checker(_, evidence) => evidence.events.iter().copied().collect(),
            _ => witness.citations.iter().map(|citation| citation.event).collect(),
        };
        let roots = cited.into_iter().filter_map(|event| turn_of(replay, event)).collect();
        Ok(Self { judge, roots })
    }

    pub(super) fn is_reached(
        &mut self,
        replay: &mut Replay,
        experiment: &Experiment<'_>,
        outcome: &Outcome,
    ) -> bool {
        match &mut self.judge {
            Judge::Panic(wanted) => outcome.panic.as_ref().is_some_and(|it| words(it) == *wanted),
            // An invariant need not cite requests, and another one could take the place of the run's.
            Judge::Invariant(wanted, requests) => {
                let Some((_, message)) = &outcome.violation else { return false };
                wanted.as_ref().is_none_or(|wanted| words(message) == *wanted)
                    && (experiment.change.is_some()
                        || named_requests(message) == *requests
                            && replay.has_same_responses(outcome))
            }
            Judge::Checker(judge, wanted) => {
                let signals = replay.signals(experiment, outcome);
                // An added message may do the work of a cited turn, and that prevents nothing.
                judge.evidence(replay, &signals).is_some_and(|found| {
                    found.kind == wanted.kind
                        && (experiment.change.is_some() || found.events == wanted.events)
                })
            }
        }
    }
}

impl CheckerJudge {
    fn evidence(&mut self, replay: &mut Replay, signals: &[Signal]) -> Option<Evidence> {
        let _section = self.is_users.then(Section::of_users_code);
        let history = replay.history(signals);
        let end = EndOfRun { end: &self.end, waiting: &[], history: &history };
        let results = quietly(|| {
            self.checker.reset();
            feed(self.checker.as_mut(), signals);
            self.checker.finish(&end)
        });
        self.evidence_of(results.ok()?.iter().find(|result| result.property == self.property)?)
    }

    fn evidence_of(&self, result: &CheckResult) -> Option<Evidence> {
        let Verdict::Violated(witness) = &result.verdict else { return None };
        let kind = match result.failure_kind() {
            Some(kind) => kind.to_owned(),
            None if self.is_users => words(&witness.sentence),
            None => String::new(),
        };
        Some(Evidence { kind, events: witness.citations.iter().map(|it| it.event).collect() })
    }
}

/// Returns the turn that begins with an event, or whose response ends a request with it.
fn turn_of(replay: &Replay, event: EventId) -> Option<usize> {
    let own = replay.turns().iter().position(|turn| turn.event == event);
    own.or_else(|| replay.answer_at(event))
}

/// Returns the letters of a message, which stay the same when its numbers change.
fn words(message: &str) -> String {
    message.chars().filter(|letter| letter.is_alphabetic()).collect()
}

/// Returns the numbers of the requests that a message names, as in `o11`.
fn named_requests(message: &str) -> Vec<u32> {
    let words = message.split(|symbol: char| !symbol.is_alphanumeric());
    words.filter_map(|word| word.strip_prefix('o')?.parse().ok()).collect()
}
