//! The story of a failure: the violation, and the few steps that led to it.
//!
//! ```text
//!   witness ──▶ system │ facts   the steps that the cited events depend on ─┐
//!   trace ────▶ faults           those that hit these steps ────────────────┼─▶ fold ─▶ Story
//!   settings ─▶ setup            those that permit what these steps show ───┘
//! ```
//!
//! Each step has a distance: the number of dependencies between it and the witness. The nearest steps
//! that fit are told in the order of time. All screens and reports tell this one story.
//!
//! Limits: a fault that hit these steps need not have caused the failure. Only a run that `shrink`
//! has reduced has exactly the faults that the failure needs.

mod activity;
mod deliveries;
mod exception;
mod executions;
mod exposure;
mod facts;
mod faults;
mod follow;
mod groups;
mod inputs;
mod key;
mod races;
mod schedule;
mod setup;
mod slice;
mod system;
mod system_effects;
mod system_steps;
#[cfg(test)]
mod tests;
mod triggers;
mod versions;
pub(super) mod waterfall;

pub(crate) use follow::follow;
pub(crate) use key::Key;
pub(super) use setup::safeguard;

#[doc(hidden)]
#[deprecated]
pub use super::failure_summary::{
    failure_summary, failure_summary as story, how_decision_was_learned,
    how_decision_was_learned as learned,
};

use super::text::{display_width, sanitize, wrap_clipped};
use crate::{
    base::{
        ids::{OpId, Seed},
        order::Order as _,
        symbol::Symbol,
    },
    blueprint::architecture::{Harm, Occasion},
    checkers::{CheckResult, Witness, serial},
    engine::observe::trace::Recording,
    report::prelude::*,
};

/// The maximum number of lines of a story, including those of its violation.
pub(crate) const LINES_MAX: usize = 12;
/// A longer run is not recorded again for its story, which then has only faults and cited events.
const STORY_EVENTS_MAX: u64 = 200_000;
/// The number of steps that the setup cannot displace.
const STEPS_MIN: usize = 5;
const STEP_LINES_MAX: usize = 3;
/// The setup gets more lines only if the steps leave them.
const SETUP_LINES_MAX: usize = 3;
const STEPS_MAX: usize = 9;
const VIOLATION_LINES_MAX: usize = 5;
/// The width of a story's lines, in columns.
const WIDTH: usize = 98;
/// The width of a step's mark, with the spaces around it.
const MARK_WIDTH: usize = 3;

/// The distance of an event that the witness cites.
const CITED: u32 = 0;
/// A step up to this distance displaces the setup, and the second line of a long step.
const NEAR: u32 = 2;

#[derive(Clone, Debug)]
pub(crate) struct Story {
    pub(crate) property: &'static str,
    pub(crate) violation: String,
    /// In the order of time.
    pub(crate) steps: Vec<Step>,
    /// The keys of a system that the story is about.
    pub(crate) keys: Vec<Key>,
    /// Whole sentences about the settings and disabled safeguards that permit the violation.
    pub(crate) setup: Vec<String>,
    /// The number of lines that they may fill on a terminal.
    pub(crate) setup_room: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) at: Time,
    /// The end of a fault, of a wait, or of the last repetition.
    pub(crate) until: Option<Time>,
    pub(crate) event: Option<EventId>,
    pub(crate) node: Option<NodeId>,
    /// The client request that the step belongs to.
    pub(crate) operation: Option<OpId>,
    pub(crate) kind: StepKind,
    /// A sentence that names its actor.
    pub(crate) text: String,
    part: Option<ActionPart>,
}

/// What a step tells about an action of a system. One event can end an action and begin the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ActionPart {
    Wait(activity::Place),
    Outcome(activity::Place),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StepKind {
    Action,
    Fault,
    /// An event that the witness cites.
    Evidence,
    /// A step that never happened.
    Missing,
}

/// How a story prints the steps that exceed its lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Length {
    Clipped,
    Whole,
}

/// Which faults a story tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Faults<'a> {
    /// Those that are close to the failure in time and place.
    Nearby,
    /// All but those of the rules with these indexes, which the failure is known not to need.
    Except(&'a [usize]),
}

#[derive(Clone, Debug)]
struct Candidate {
    step: Step,
    distance: u32,
    /// The index of the system's execution that took it.
    execution: Option<usize>,
}

/// A period in which a fault of a node affects the work of a story.
#[derive(Clone, Copy, Debug)]
struct Exposure {
    node: NodeId,
    from: Time,
    to: Time,
    /// Whether the work also depended on the node's links.
    includes_links: bool,
    /// The distance of a fault that hits it.
    distance: u32,
}

impl Exposure {
    const fn new(node: NodeId, from: Time, to: Time) -> Self {
        Self { node, from, to, includes_links: true, distance: 1 }
    }
}

/// The work that a story is about.
#[derive(Debug, Default)]
struct Subject {
    candidates: Vec<Candidate>,
    keys: Vec<Key>,
    /// The indexes of a system's executions in the slice, and their handlers.
    executions: Vec<usize>,
    handlers: Vec<Symbol>,
    exposures: Vec<Exposure>,
    /// Whether the violation was complete with its last cited event, so that later faults are no cause.
    is_complete: bool,
    /// The attempts that got no response: the caller, a node of the callee, and the period.
    attempts: Vec<(NodeId, NodeId, Time, Time)>,
    /// Sentences about the choices that the seed has made for a database.
    choices: Vec<String>,
    /// What happened at the components of a system, by role.
    occasions: Vec<(&'static str, Occasion)>,
    harms: Vec<Harm>,
}

/// Runs a seed with the full recording that a story needs. Returns `None` if the run is too long for
/// that; `events` is its length, if known.
pub(crate) fn record(plan: &Plan, seed: Seed, events: Option<u64>) -> Option<Run> {
    if events.is_some_and(|events| STORY_EVENTS_MAX <= events) {
        return None;
    }
    let mut runner = plan.runner();
    runner.set_event_limit(STORY_EVENTS_MAX);
    Some(runner.run(seed, Recording::Full)).filter(|run| run.counters.events < STORY_EVENTS_MAX)
}

/// Returns whether the steps of a run can explain its failure. Those of a panic cannot, unless a
/// program's handler has raised an exception.
pub(crate) fn can_explain(run: &Run) -> bool {
    !run.has_panicked() || exception::raised(run).is_some()
}

/// Returns the handlers of the slice of a system's violation, and the roles of its nodes.
pub(crate) fn involved(run: &Run, property: &str) -> (Vec<Symbol>, Vec<&'static str>) {
    let result = run.judgements.iter().find(|result| result.property == property);
    let (Some(Verdict::Violated(witness)), true) =
        (result.map(|result| &result.verdict), run.catalog.is_system())
    else {
        return Default::default();
    };
    let Subject { handlers, exposures, occasions, .. } = system_subject(run, property, witness);
    let exposed = exposures.iter().map(|exposure| activity::role_of(run, exposure.node));
    (handlers, exposed.chain(occasions.iter().map(|(role, _)| *role)).collect())
}

fn system_subject(run: &Run, property: &str, witness: &Witness) -> Subject {
    match serial::is_property(property) {
        true => schedule::subject(run, property),
        false => system::subject(run, property, witness),
    }
}

impl Step {
    fn new(kind: StepKind, at: Time, node: Option<NodeId>, text: &str) -> Self {
        let text = sanitize(text);
        Self { at, until: None, event: None, node, operation: None, kind, text, part: None }
    }

    fn at_distance(self, distance: u32) -> Candidate {
        Candidate { step: self, distance, execution: None }
    }

    fn is_same_call(&self, other: &Self) -> bool {
        self.until.is_some()
            && (self.event, self.operation, self.kind) == (other.event, other.operation, other.kind)
    }

    /// Returns whether it names a line of an application. A story with such a step is never clipped.
    fn has_source(&self) -> bool {
        self.text.contains(".py:")
    }

    fn needs_wrapping(&self, time_width: usize) -> bool {
        WIDTH < time_width + MARK_WIDTH + display_width(&self.text)
    }

    fn line(&self, time_width: usize, text: &str) -> String {
        format!("{:>time_width$} {} {text}", self.at.as_seconds_text(3).to_string(), self.mark())
    }

    /// Returns the mark that sets a fault or a missing step apart without colour.
    const fn mark(&self) -> char {
        match self.kind {
            StepKind::Action | StepKind::Evidence => ' ',
            StepKind::Fault => '✖',
            StepKind::Missing => '∅',
        }
    }
}

impl Story {
    /// Returns the story of the violation that the run's reports lead with.
    pub(crate) fn of(run: &Run) -> Option<Self> {
        run.results_by_prominence().find_map(|result| Self::about(run, result, Faults::Nearby))
    }

    /// Returns `None` unless the result is a violation.
    pub(crate) fn about(run: &Run, result: &CheckResult, faults: Faults<'_>) -> Option<Self> {
        let Verdict::Violated(witness) = &result.verdict else { return None };
        let raised = exception::raised(run);
        let mut subject = match raised {
            Some(note) => exception::subject(run, note),
            None if run.catalog.is_system() => system_subject(run, result.property, witness),
            None => facts::subject(run, result.property, witness),
        };
        subject.candidates.extend(faults::candidates(run, &subject, faults));
        // An exception's traceback follows its first line.
        let summary = witness.sentence.lines().next().filter(|_| raised.is_some());
        let violation = sanitize(&summary.unwrap_or(&witness.sentence).replace('\n', " "));
        let sentences = setup::of(run, result.property, &subject);
        let property = result.property;
        let keys = subject.keys;
        let steps = Vec::new();
        let setup = Vec::new();
        let mut story = Self { property, violation, steps, keys, setup, setup_room: 0 };
        let candidates = fold(subject.candidates);
        let lines = story.room();
        let needed = candidates.iter().filter(|step| step.distance <= NEAR).count().min(STEPS_MAX);
        let told = candidates.len();
        let spare = lines.saturating_sub(needed.max(told.min(STEPS_MIN)));
        story.setup_room = spare.min(SETUP_LINES_MAX.max(lines.saturating_sub(told)));
        story.setup = setup::fit(sentences, story.setup_room);
        story.steps = select(candidates, story.room());
        Some(story)
    }

    /// Returns the number of lines that the steps may fill.
    fn room(&self) -> usize {
        LINES_MAX - self.violation_lines().len() - self.setup_lines().len()
    }

    /// Returns the sentences about the setup, wrapped.
    pub(crate) fn setup_lines(&self) -> Vec<String> {
        setup::lines(&self.setup, self.setup_room)
    }

    /// Returns the property and the witness's sentence, wrapped.
    pub(crate) fn violation_lines(&self) -> Vec<String> {
        let text = format!("{}: {}", self.property, self.violation);
        let mut lines = wrap_clipped(&text, WIDTH - 8);
        if VIOLATION_LINES_MAX < lines.len() {
            lines.truncate(VIOLATION_LINES_MAX);
            lines[VIOLATION_LINES_MAX - 1].push_str(" …");
        }
        lines
    }

    /// Returns the lines of each step.
    pub(crate) fn step_lines(&self, length: Length) -> impl Iterator<Item = (StepKind, String)> {
        let width = time_width(&self.steps);
        let room = WIDTH - width - MARK_WIDTH;
        let indent = width + MARK_WIDTH + 2;
        let mut spare = self.room() - self.steps.len();
        let mut counts = vec![1; self.steps.len()];
        let is_unclipped = length == Length::Whole || self.steps.iter().any(Step::has_source);
        // Every long step gets a second line before any gets a third.
        for count in 2..=STEP_LINES_MAX {
            for (own, step) in counts.iter_mut().zip(&self.steps) {
                let is_long =
                    step.needs_wrapping(width) && count <= wrap_clipped(&step.text, room - 2).len();
                if is_long && 0 < spare {
                    (*own, spare) = (count, spare - 1);
                }
            }
        }
        self.steps.iter().zip(counts).flat_map(move |(step, count)| {
            let count = if is_unclipped { wrap_clipped(&step.text, room - 2).len() } else { count };
            if count == 1 {
                return vec![(step.kind, step.line(width, &clip_middle(&step.text, room)))];
            }
            let mut lines = wrap_clipped(&step.text, room - 2);
            let rest = lines.split_off(count - 1).join(" ");
            lines.push(rest);
            let format = |(nth, line): (usize, &String)| match nth {
                0 => step.line(width, &clip_middle(line, room)),
                _ => " ".repeat(indent) + &clip_middle(line, room - 2),
            };
            lines.iter().enumerate().map(format).map(|line| (step.kind, line)).collect()
        })
    }

    /// Returns the violation, the steps and the setup, in at most [`LINES_MAX`] lines apart from the
    /// continuations of an application's statements.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = self.violation_lines();
        lines.extend(self.step_lines(Length::Clipped).map(|(_, line)| line));
        let headings = std::iter::once("setup").chain(std::iter::repeat(""));
        lines.extend(headings.zip(self.setup_lines()).map(|(it, line)| format!("{it:8}{line}")));
        assert!(
            lines.len() <= LINES_MAX || self.steps.iter().any(Step::has_source),
            "the steps fill only the lines that are left"
        );
        lines
    }
}

/// Orders the candidates by time, and merges equal steps of one execution or node, unless a fault
/// lies between them.
fn fold(candidates: Vec<Candidate>) -> Vec<Candidate> {
    let mut numbered: Vec<_> = candidates.into_iter().enumerate().collect();
    numbered.order_by_key(|(index, Candidate { step, .. })| {
        (step.at, step.kind == StepKind::Missing, step.event.unwrap_or(EventId(u32::MAX)), *index)
    });
    let mut folded = Vec::<(Candidate, usize)>::new();
    let mut known = Table::new();
    for (_, candidate) in numbered {
        let Candidate { step, execution, .. } = &candidate;
        let is_fault = step.kind == StepKind::Fault;
        let is_told = |(told, _): &(Candidate, usize)| match step.kind {
            // A call and its outcome are two citations of one step.
            StepKind::Evidence => told.step.is_same_call(step),
            _ => {
                step.event.is_some()
                    && (told.step.event, &told.step.text) == (step.event, &step.text)
                    && is_fault
            }
        };
        if matches!(step.kind, StepKind::Evidence | StepKind::Fault) && folded.iter().any(is_told) {
            continue;
        }
        let first = match step.kind {
            StepKind::Evidence => folded.len(),
            _ => *known.or_insert_with((is_fault, *execution, step.text.clone()), || folded.len()),
        };
        let Some((first, count)) = folded.get_mut(first) else {
            known.retain(|(of_fault, ..), _| *of_fault || !is_fault);
            folded.push((candidate, 1));
            continue;
        };
        first.step.until = step.until.or(Some(step.at));
        first.distance = first.distance.min(candidate.distance);
        *count += 1;
    }
    let counted = |(mut candidate, count): (Candidate, usize)| {
        if let Some(until) = candidate.step.until.filter(|_| 1 < count) {
            let text = &candidate.step.text;
            candidate.step.text =
                format!("{text} ({count} times, to {})", until.as_seconds_text(3));
        }
        candidate
    };
    folded.into_iter().map(counted).collect()
}

/// Keeps the nearest candidates that fit into this many lines, in their order.
fn select(candidates: Vec<Candidate>, mut lines: usize) -> Vec<Step> {
    let mut ranked: Vec<_> = candidates.into_iter().enumerate().collect();
    // At equal distances, the later steps are closer to the violation.
    ranked.order_by_key(|(index, candidate)| (candidate.distance, std::cmp::Reverse(*index)));
    ranked.truncate(STEPS_MAX.min(lines));
    let width = time_width(ranked.iter().map(|(_, candidate)| &candidate.step));
    ranked.retain(|(_, candidate)| {
        let is_kept = 0 < lines || candidate.distance <= NEAR;
        let is_long = candidate.step.needs_wrapping(width) && !candidate.step.has_source();
        lines = lines.saturating_sub(1 + usize::from(is_long));
        is_kept
    });
    ranked.order_by_key(|(index, _)| *index);
    ranked.into_iter().map(|(_, candidate)| candidate.step).collect()
}

fn time_width<'a>(steps: impl IntoIterator<Item = &'a Step>) -> usize {
    let last = steps.into_iter().map(|step| step.at).max().unwrap_or(Time::ZERO);
    last.as_seconds_text(3).to_string().len()
}

/// Formats each step with its time and mark.
pub(crate) fn step_lines(steps: &[Step]) -> Vec<String> {
    let width = time_width(steps);
    steps.iter().map(|step| step.line(width, &step.text)).collect()
}

/// Shortens a line in its middle, because it begins with the actor and ends with the result.
/// It cuts a word only if that side has no other.
fn clip_middle(line: &str, width: usize) -> String {
    if display_width(line) <= width {
        return line.to_owned();
    }
    let mut starts = line.char_indices().map(|(index, _)| index);
    let tail = starts.find(|&index| display_width(&line[index..]) <= width * 2 / 5);
    let (before, tail) = line.split_at(tail.unwrap_or(line.len()));
    let room = width - display_width(tail);
    let ends = line.char_indices().map(|(index, _)| index);
    let end = ends.take_while(|&index| display_width(&line[..index]) < room).last();
    let (head, rest) = line.split_at(end.unwrap_or(0));
    let is_whole = rest.starts_with(' ');
    let head = head.rfind(' ').filter(|_| !is_whole).map_or(head, |space| &head[..=space]);
    let tail =
        tail.find(' ').filter(|_| !before.ends_with(' ')).map_or(tail, |space| &tail[space..]);
    format!("{head}…{tail}")
}

/// Joins names as `a, b and c`, and counts those after the fifth.
fn and_list(names: &[String]) -> String {
    match names {
        [] => String::new(),
        [only] => only.clone(),
        _ if 6 < names.len() => format!("{} and {} more", names[..5].join(", "), names.len() - 5),
        [others @ .., last] => format!("{} and {last}", others.join(", ")),
    }
}
