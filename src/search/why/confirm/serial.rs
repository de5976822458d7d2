//! Runs the failing run's requests one at a time, so that a change can be compared with the original
//! where no race and no fault plays a part. The schedules and the comparison are those of `race`.
//!
//! ```text
//!   the requests, each alone with its jobs and a tick of each timer
//!        ├─ no provider refuses ────────────▶ Outcome
//!        └─ one operation always refuses ───▶ Outcome, for each operation that can
//! ```
//!
//! A repair must change the result of a request that violates the rule even so, and therefore such
//! requests are left out.

use super::{
    super::{Experimenter, Override},
    events::{cited_names, occurs},
};
use crate::{
    base::symbol::Symbol,
    checkers::serial::{Answer, Comparison, Outcome, Role},
    engine::events::format::DynamicValue,
    scenario::{
        custom_history::CustomHistory,
        schedules::{self, EVENTS_MAX},
    },
    search::prelude::*,
    vocabulary::blueprint::{
        Blueprint,
        actions::ActionKind,
        events::EventKind,
        schedule::{Actor, Schedule},
    },
};
use std::collections::BTreeMap;

/// After this many requests, only the first of each further operation is taken.
const REQUESTS_MAX: usize = 24;
/// The number of requests that are left out because they violate the rule.
const DROPPED_MAX: usize = 12;
/// The number of operations that are made to refuse. Each costs a run for every change.
const REFUSING_MAX: usize = 3;
/// The time that passes before the timers' last ticks, and after them.
const TAIL: Duration = Duration::from_secs(5);
/// The number of ticks of each timer after the last request.
const FINAL_ROUNDS: usize = 4;

/// How long providers and computations take.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pace {
    /// No time, so that no timeout plays a part.
    Prompt,
    /// Providers have their own latency.
    Slow,
}

/// The serial runs of the unchanged scenario.
#[derive(Default)]
pub(super) struct SerialRuns {
    runs: Vec<SerialRun>,
    /// Whether there is a whole run without refusals, and one for each operation that can refuse.
    pub(super) is_complete: bool,
}

struct SerialRun {
    variant: Variant,
    outcome: Outcome,
    /// The events that the failure cites and this run lacks. Empty if a request was left out.
    absent: Vec<String>,
}

#[derive(Clone)]
struct Variant {
    /// In the syntax of `Requests`.
    requests: Vec<String>,
    /// The provider's operation that refuses every call.
    refusing: Option<Symbol>,
}

impl SerialRuns {
    /// Has no run if the scenario cannot run serially, or violates the rule with any requests.
    pub(super) fn of(experimenter: &mut Experimenter<'_>) -> Self {
        let plan = experimenter.failing.plan;
        let requests = requests(&experimenter.failing.captured.run, plan);
        let refusing = system_of(plan).race.operations.iter().filter(|it| it.may_refuse);
        let refusing: Vec<_> = [None].into_iter().chain(refusing.map(|it| Some(it.name))).collect();
        let variants =
            refusing.iter().map(|&refusing| Variant { requests: requests.clone(), refusing });
        let runs: Vec<_> =
            variants.take(1 + REFUSING_MAX).filter_map(|it| original(experimenter, it)).collect();
        let is_complete =
            runs.len() == refusing.len() && runs.iter().all(|run| run.outcome.is_complete);
        Self { runs, is_complete }
    }

    pub(super) fn has_reached(&self, handler: &str) -> bool {
        self.runs.iter().flat_map(|run| &run.outcome.executions).any(|it| it.handler == handler)
    }

    pub(super) fn has_succeeded(&self, handler: &str) -> bool {
        let executions = self.runs.iter().flat_map(|run| &run.outcome.executions);
        let mut own = executions.filter(|it| it.handler == handler);
        own.any(|it| it.answer().is_some_and(|answer| answer.kind == EventKind::Succeeded))
    }

    /// Whether an event that the failure cites is known not to occur with one request at a time.
    pub(super) fn lacks(&self, event: &str) -> bool {
        self.is_complete && self.runs.iter().all(|run| run.absent.iter().any(|name| name == event))
    }

    pub(super) fn has_answer(&self, handler: &str, answer: &Answer) -> bool {
        let mut answers = self.runs.iter().flat_map(|run| last_answers(&run.outcome));
        answers.any(|((_, own), given)| (own, given) == (handler, answer))
    }

    /// Returns the overrides for the same requests with providers that are as slow as in the scenario.
    pub(super) fn with_latency(&self, plan: &Plan) -> Option<Vec<Override>> {
        let variant = Variant { refusing: None, ..self.runs.first()?.variant.clone() };
        Some(variant.overrides(plan, Pace::Slow, false))
    }

    /// Returns the first difference of a changed scenario, or `Err` if nothing could be compared.
    pub(super) fn difference(
        &self,
        experimenter: &mut Experimenter<'_>,
        sets: &[Override],
        plan: &Plan,
    ) -> Result<Option<String>, ()> {
        self.runs.first().ok_or(())?;
        let unchanged = experimenter.failing.plan;
        for SerialRun { variant, outcome: before, .. } in &self.runs {
            let after = variant.outcome(experimenter, sets, plan, false).ok_or(())?;
            if let Some(difference) = other_answer(before, &after) {
                return Ok(Some(difference));
            }

            let mut comparison = Comparison::new(system_of(plan));
            comparison.ignore_unshared(before, &after);
            if comparison.differences(&after, before).is_empty() {
                continue;
            }
            comparison.learn_masks(
                before,
                &variant.outcome(experimenter, &[], unchanged, true).ok_or(())?,
            );
            comparison
                .learn_masks(&after, &variant.outcome(experimenter, sets, plan, true).ok_or(())?);
            if let Some(difference) = comparison.differences(&after, before).into_iter().next() {
                return Ok(Some(difference.text));
            }
        }
        Ok(None)
    }

    /// Describes a request that is refused after one with the same key has succeeded. Deduplication
    /// by that key answers it with the success if the two overlap.
    pub(super) fn conflated(&self, handler: &str, key: Symbol) -> Option<String> {
        let outcome = &self.runs.first()?.outcome;
        let mut succeeded = BTreeMap::new();
        outcome.executions.iter().filter(|it| it.handler == handler).find_map(|execution| {
            let own = execution.input.get(key.as_str())?;
            let request = execution.request?;
            let answer = execution.answer()?;
            if answer.kind == EventKind::Succeeded {
                succeeded.entry(own).or_insert(request);
            }
            let first = succeeded.get(own).filter(|_| answer.kind == EventKind::Refused)?;
            Some(format!(
                "{handler} {answer} for request {request}, but it would get the success of \
                 request {first} if they overlap"
            ))
        })
    }
}

fn system_of(plan: &Plan) -> &Blueprint {
    plan.catalog.blueprint().expect("only a system runs serially")
}

/// Returns the last answer of each handler for each request.
pub(super) fn last_answers(outcome: &Outcome) -> BTreeMap<(u32, &'static str), &Answer> {
    let mut answers = BTreeMap::new();
    answers.extend(
        outcome.executions.iter().filter_map(|it| Some(((it.request?, it.handler), it.answer()?))),
    );
    answers
}

fn other_answer(before: &Outcome, after: &Outcome) -> Option<String> {
    let answers = [before, after].map(last_answers);
    answers.iter().flat_map(BTreeMap::keys).find_map(|key @ (request, handler)| {
        let [old, new] = [0, 1].map(|side| {
            answers[side].get(key).map_or("does not run".to_owned(), ToString::to_string)
        });
        (old != new).then(|| {
            format!("{handler} {new} for request {request}, and without the change it {old}")
        })
    })
}

fn original(experimenter: &mut Experimenter<'_>, mut variant: Variant) -> Option<SerialRun> {
    let failing = experimenter.failing;
    for dropped in 0..=DROPPED_MAX {
        let run = variant.run(experimenter, &[], failing.plan, false)?;
        let outcome = Outcome::of(&run.signals, &run.catalog);
        let result =
            run.judgements.iter().find(|result| result.property == failing.target.property);
        let Some(Verdict::Violated(witness)) = result.map(|result| &result.verdict) else {
            let events = run.named_events();
            let absent =
                cited_names(&failing).filter(|name| dropped == 0 && !occurs(&events, name));
            return Some(SerialRun {
                variant,
                outcome,
                absent: absent.map(str::to_owned).collect(),
            });
        };
        let at = witness.citations.last()?.at;
        let culprit =
            outcome.executions.iter().rfind(|it| it.role == Role::Request && it.start.at <= at)?;
        variant.requests.remove(culprit.request? as usize - 1);
        variant.requests.first()?;
    }
    None
}

/// Returns the first requests of a run and the first one of each other operation, without double clicks.
fn requests(run: &Run, Plan { text, tree, .. }: &Plan) -> Vec<String> {
    let streams = tree.find(text, "workload[0]").map_or(&[][..], |list| list.items());
    let has_repeats = streams.iter().any(|stream| stream.field(text, "repeats").is_some());
    let history = CustomHistory::of(run);
    let mut requests = Vec::new();
    let mut operations = Vec::new();
    for call in run.history.iter().filter_map(|call| history.asked(call)) {
        let written = call.written();
        let operation = operation_of(&call);
        let has_room = requests.len() < REQUESTS_MAX || !operations.contains(&operation);
        if has_room && !(has_repeats && requests.contains(&written)) {
            requests.push(written);
            operations.push(operation);
        }
    }
    requests
}

fn operation_of(call: &DynamicValue) -> Option<String> {
    let DynamicValue::Word(_, fields) = call else { return None };
    fields.first().map(|(_, operation)| operation.written())
}

impl Variant {
    /// `plan` is the scenario with the overrides `sets`.
    fn run(
        &self,
        experimenter: &mut Experimenter<'_>,
        sets: &[Override],
        plan: &Plan,
        is_shifted: bool,
    ) -> Option<Run> {
        let serial = self.overrides(plan, Pace::Prompt, is_shifted);
        experimenter.record(&[sets, &serial].concat(), schedules::seed(is_shifted), EVENTS_MAX)
    }

    fn outcome(
        &self,
        experimenter: &mut Experimenter<'_>,
        sets: &[Override],
        plan: &Plan,
        is_shifted: bool,
    ) -> Option<Outcome> {
        self.run(experimenter, sets, plan, is_shifted)
            .map(|run| Outcome::of(&run.signals, &run.catalog))
    }

    /// Returns the overrides that make a scenario serial.
    fn overrides(&self, plan: &Plan, pace: Pace, shifted: bool) -> Vec<Override> {
        let system = system_of(plan);
        let round: Vec<Actor> = system.timers().into_iter().map(Actor::Tick).collect();
        let with_round = |number| std::iter::once(Actor::Request(number)).chain(round.clone());
        let schedule = Schedule {
            before: (1..=self.requests.len() as u32).flat_map(with_round).collect(),
            after: round.repeat(FINAL_ROUNDS),
            refusing: self.refusing,
            pause: if round.is_empty() { Duration::ZERO } else { TAIL },
            tail: TAIL,
            shifted,
            ..Schedule::default()
        };

        let code = &system.code;
        let computations = (0..code.actions.len())
            .filter(|it| matches!(code.actions[*it].kind, ActionKind::Compute));
        let mut instant: Vec<Override> = computations
            .map(|action| (code.path_of(action), "Compute(Fixed(\"1us\"))".to_owned()))
            .collect();
        let tree = &plan.tree;
        for operation in system.race.operations.iter().filter(|_| pace == Pace::Prompt) {
            let path = operation.name.as_str().replacen('.', ".operations.", 1);
            instant.push((format!("protocol.externals.{path}.latency"), "None".to_owned()));
        }
        instant.retain(|(path, _)| tree.find(&plan.text, path).is_ok());

        [schedules::calm(&plan.text), instant, schedules::overrides(&self.requests, &schedule)]
            .concat()
    }
}
