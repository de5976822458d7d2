//! Judges the outcome of a schedule by its references: the serial runs of its actors.
//!
//! ```text
//!   together: [A, B] ──▶ A B · B A ──if one of them has failed, or was turned away──▶ A · B · none
//! ```
//!
//! References are run only as they are needed, because most outcomes equal the first.

mod candidates;

use super::{
    ALL_OR_NOTHING, CHECK, NO_NEW_ERRORS, SERIAL,
    comparison::{Comparison, Difference},
    outcome::{Answer, Execution, Outcome, Role},
};
use crate::{
    base::order::Order as _,
    blueprint::{
        Blueprint,
        events::EventKind,
        schedule::{ANSWER_SEPARATOR, Actor, Schedule},
    },
    checkers::prelude::*,
};
use std::{collections::BTreeSet, fmt, sync::Arc};

/// The number of differences that a sentence gives.
const DIFFERENCES_MAX: usize = 3;
/// The number of events that a witness cites.
const CITED_MAX: usize = 4;

/// Runs the actors of `together` with these indexes one at a time, perhaps shifted. An error is a
/// clause that says why the run has no outcome.
pub(crate) type RunReference<'a> = dyn FnMut(&[usize], bool) -> Result<Arc<Outcome>, String> + 'a;

/// A violation of one property.
#[derive(Clone, Debug)]
pub(crate) struct Breach {
    pub(crate) property: &'static str,
    pub(crate) sentence: String,
    /// The differing tables, columns and effects, or the error. Breaches that share one have the same
    /// cause.
    pub(crate) subjects: Vec<String>,
    pub(crate) acceptance: Option<Acceptance>,
    /// The tables and effects that it is about.
    pub(super) sources: Vec<&'static str>,
    pub(super) cited: Vec<Signal>,
}

/// The setting of `race` that would accept a violation, and its values.
#[derive(Clone, Debug)]
pub(crate) struct Acceptance {
    pub(crate) setting: &'static str,
    pub(crate) values: Vec<String>,
}

impl Acceptance {
    fn allow(value: &str) -> Self {
        Self { setting: "allow", values: vec![value.to_owned()] }
    }
}

/// Formats it in scenario syntax, such as `allow: ["40001"]`.
impl fmt::Display for Acceptance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {:?}", self.setting, self.values)
    }
}

/// The verdicts on one outcome.
#[derive(Default)]
pub(crate) struct Judgement {
    /// Errors come first.
    pub(crate) breaches: Vec<Breach>,
    /// The values that had to be masked.
    pub(crate) masked: BTreeSet<String>,
    /// The refusals whose requests the matching order omits, such as `shop.buy (busy)`.
    pub(crate) excused: BTreeSet<String>,
}

/// Lists each order of each subset of `0..count`, the longest first, and the given order before all.
pub(crate) fn orders(count: usize) -> Vec<Vec<usize>> {
    let mut all = vec![Vec::new()];
    let mut next = 0;
    while let Some(order) = all.get(next).cloned() {
        let unused = (0..count).filter(|actor| !order.contains(actor));
        all.extend(unused.map(|actor| [&order[..], &[actor]].concat()));
        next += 1;
    }
    all.order_by_key(|order| count - order.len());
    all
}

/// An error is the reason that there is no verdict.
pub(crate) fn judge(
    system: &Blueprint,
    schedule: &Schedule,
    outcome: &Outcome,
    run_reference: &mut RunReference<'_>,
) -> Result<Judgement, String> {
    let comparison = Comparison::new(system);
    let excused = BTreeSet::new();
    let mut judge = Judge { system, schedule, outcome, comparison, excused, run_reference };
    // A crash is itself an error, and may lose a job.
    let error = if schedule.crash.is_none() { judge.new_error()? } else { None };
    let difference = match outcome.is_complete {
        true => judge.difference()?,
        false if error.is_some() => None,
        false => return Err("work remains at the end of the run".to_owned()),
    };
    let breaches: Vec<Breach> =
        error.into_iter().chain(difference).chain(failed_check(outcome)).collect();
    if breaches.is_empty() && 0 < outcome.cut_holds {
        return Err("a hold had to end before the other work had run; lengthen the shortest \
                    timeout or lease, or shorten that work"
            .to_owned());
    }
    Ok(Judgement { breaches, masked: judge.comparison.masked, excused: judge.excused })
}

fn failed_check(outcome: &Outcome) -> Option<Breach> {
    let check = outcome.executions.iter().rfind(|it| it.role == Role::Check)?;
    let end = check.end.as_ref().filter(|end| end.answer.kind != EventKind::Succeeded)?;
    let summary = || format!("{} {}", check.handler, end.answer);
    Some(Breach {
        property: CHECK,
        sentence: end.exception.clone().unwrap_or_else(summary),
        subjects: vec![check.handler.to_owned()],
        acceptance: None,
        sources: Vec::new(),
        cited: vec![end.signal],
    })
}

struct Judge<'a, 'r> {
    system: &'a Blueprint,
    schedule: &'a Schedule,
    outcome: &'a Outcome,
    comparison: Comparison<'a>,
    excused: BTreeSet<String>,
    run_reference: &'a mut RunReference<'r>,
}

/// How an outcome differs from one reference.
struct Mismatch {
    order: Vec<usize>,
    /// The executions whose answer differs, each with a clause that says how.
    answers: Vec<(&'static str, String, Signal)>,
    differences: Vec<Difference>,
}

impl<'a> Judge<'a, '_> {
    fn reference(&mut self, order: &[usize], is_shifted: bool) -> Result<Arc<Outcome>, String> {
        let reference = (self.run_reference)(order, is_shifted);
        let reference = reference.map_err(|reason| format!("one at a time, {reason}"))?;
        match reference.is_complete {
            true => Ok(reference),
            false => Err("one at a time, work remains at the end of the run".to_owned()),
        }
    }

    fn full_orders(&self) -> Vec<Vec<usize>> {
        let count = self.schedule.together.len();
        orders(count).into_iter().filter(|order| order.len() == count).collect()
    }

    fn is_in_a_full_order(&mut self, is_in: &dyn Fn(&Outcome) -> bool) -> Result<bool, String> {
        for order in self.full_orders() {
            if is_in(&*self.reference(&order, false)?) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_allowed(&self, text: &str) -> bool {
        self.system.race.settings.allow.iter().any(|allowed| allowed == text)
    }

    fn new_error(&mut self) -> Result<Option<Breach>, String> {
        for (execution, cause) in errors(self.outcome) {
            if self.is_allowed(cause)
                || execution.answer().is_some_and(|it| it.is_allowed(self.system))
            {
                continue;
            }
            let has_same = |reference: &Outcome| {
                errors(reference)
                    .any(|(own, own_cause)| (own.handler, own_cause) == (execution.handler, cause))
            };
            if self.is_in_a_full_order(&has_same)? {
                continue;
            }
            let predicate = execution.answer().map_or("never ends".to_owned(), Answer::to_string);
            let mut subjects = vec![format!("{}: {cause}", execution.handler)];
            subjects.extend(execution.exception().map(str::to_owned));
            let details = execution.exception().map(|text| format!(": {text}")).unwrap_or_default();
            return Ok(Some(Breach {
                property: NO_NEW_ERRORS,
                sentence: format!(
                    "{} {predicate}, which happens in no serial order{details}",
                    execution.name()
                ),
                subjects,
                acceptance: Some(Acceptance::allow(cause)),
                sources: Vec::new(),
                cited: vec![execution.end.as_ref().map_or(execution.start, |end| end.signal)],
            }));
        }
        Ok(None)
    }

    /// Returns the execution of an actor of `together`, if that is a request.
    fn request(&self, actor: usize) -> Option<&'a Execution> {
        let Actor::Request(number) = self.schedule.together[actor] else { return None };
        self.outcome.request(number)
    }

    fn learn_masks(&mut self, orders: &[Vec<usize>]) -> Result<(), String> {
        for order in orders {
            let run = self.reference(order, false)?;
            let shifted = self.reference(order, true)?;
            self.comparison.learn_masks(&run, &shifted);
        }
        Ok(())
    }

    fn difference(&mut self) -> Result<Option<Breach>, String> {
        if self.combination().is_some_and(|combination| self.is_allowed_combination(&combination)) {
            return Ok(None);
        }

        let mut candidates = Vec::new();
        for order in orders(self.schedule.together.len()) {
            if self.is_candidate(&order)? {
                if self.mismatch(&order)?.is_none() {
                    return Ok(None);
                }
                candidates.push(order);
            }
        }

        self.learn_masks(&candidates)?;
        let mut mismatches = Vec::new();
        for order in &candidates {
            let Some(mismatch) = self.mismatch(order)? else { return Ok(None) };
            mismatches.push(mismatch);
        }
        let distance = |it: &Mismatch| {
            let sources: BTreeSet<&str> = it.differences.iter().map(|it| it.source).collect();
            (it.answers.len(), sources.len(), it.differences.len())
        };
        let closest = mismatches.into_iter().min_by_key(distance);
        Ok(Some(self.breach(&closest.expect("the order of the actors' starts is a candidate"))))
    }

    fn mismatch(&mut self, order: &[usize]) -> Result<Option<Mismatch>, String> {
        let reference = self.reference(order, false)?;
        let mut answers = Vec::new();
        for execution in self.outcome.executions.iter().filter(|it| it.role == Role::Request) {
            let expected = execution.request.and_then(|number| reference.request(number)?.answer());
            if let (Some(end), Some(expected)) = (&execution.end, expected)
                && end.answer != *expected
                && !end.answer.is_error()
            {
                let clause =
                    format!("{} {}, whereas serially it {expected}", execution.name(), end.answer);
                answers.push((execution.handler, clause, end.signal));
            }
        }
        let differences = self.comparison.differences(self.outcome, &reference);
        if answers.is_empty() && differences.is_empty() {
            self.excuse_omitted(order);
            return Ok(None);
        }
        Ok(Some(Mismatch { order: order.to_vec(), answers, differences }))
    }

    fn excuse_omitted(&mut self, order: &[usize]) {
        for actor in (0..self.schedule.together.len()).filter(|actor| !order.contains(actor)) {
            if let Some(request) = self.request(actor)
                && let Some(answer) = request.answer().filter(|answer| !answer.is_error())
            {
                let is_refusal = answer.kind != EventKind::Succeeded;
                let cause = if is_refusal { answer.cause() } else { "another answer" };
                self.excused.insert(format!("{} ({cause})", request.handler));
            }
        }
    }

    /// Returns the answers of `together` as `allow` writes them, if there are several.
    fn combination(&self) -> Option<String> {
        let word = |actor| {
            let request = self.request(actor)?;
            let verb = match request.answer().map(|answer| answer.kind) {
                Some(EventKind::Succeeded) => "succeeded",
                Some(EventKind::Refused) => "refused",
                _ => "failed",
            };
            Some(format!("{}.{verb}", request.handler))
        };
        let mut words: Vec<String> = (0..self.schedule.together.len()).filter_map(word).collect();
        words.order();
        (1 < words.len()).then(|| words.join(ANSWER_SEPARATOR))
    }

    /// An allowed pair covers the triples that contain it, since they have the same race.
    fn is_allowed_combination(&self, combination: &str) -> bool {
        let count = |answers: &str, answer: &str| {
            answers.split(ANSWER_SEPARATOR).filter(|it| *it == answer).count()
        };
        let allowed = self.system.race.settings.allow.iter();
        allowed.filter(|it| it.contains(ANSWER_SEPARATOR)).any(|allowed| {
            allowed.split(ANSWER_SEPARATOR).all(|it| count(allowed, it) <= count(combination, it))
        })
    }

    fn actor_name(&self, actor: usize) -> String {
        match (self.schedule.together[actor], self.request(actor)) {
            (_, Some(request)) => request.name(),
            (Actor::Request(number), None) => format!("request #{number}"),
            (Actor::Tick(handler), None) => format!("a tick of {handler}"),
        }
    }

    fn breach(&self, Mismatch { order, answers, differences }: &Mismatch) -> Breach {
        let all: Vec<String> =
            (0..self.schedule.together.len()).map(|it| self.actor_name(it)).collect();
        let (property, claim) = match (&all[..], self.schedule.crash) {
            (_, Some(point)) => (
                ALL_OR_NOTHING,
                format!(
                    "a crash in {} leaves neither all nor nothing of {}",
                    point.handler,
                    all.join(" and ")
                ),
            ),
            ([only], None) => {
                (SERIAL, format!("the result of {only} depends on the timing of its own work"))
            }
            (_, None) => {
                (SERIAL, format!("this run matches no serial order of {}", all.join(" and ")))
            }
        };
        let ordered: Vec<&str> = order.iter().map(|actor| all[*actor].as_str()).collect();
        let reference = match ordered[..] {
            [] => "no request at all".to_owned(),
            [_] if all.len() == 1 => "an undisturbed run".to_owned(),
            [only] => format!("{only} alone"),
            [first, second] if first == second => "running one after the other".to_owned(),
            _ => format!("running {}", ordered.join(" before ")),
        };
        let clauses = answers
            .iter()
            .map(|(_, clause, _)| clause)
            .chain(differences.iter().map(|it| &it.text));
        let mut shown: Vec<String> = clauses.clone().take(DIFFERENCES_MAX).cloned().collect();
        let more = clauses.count() - shown.len();
        shown.extend((0 < more).then(|| format!("and {more} more")));
        let sentence = format!("{claim}. Compared with {reference}: {}", shown.join("; "));

        let names: BTreeSet<String> = differences.iter().flat_map(Difference::names).collect();
        let acceptance = Some(match self.combination().filter(|_| !answers.is_empty()) {
            Some(combination) => Acceptance::allow(&combination),
            None => Acceptance { setting: "ignore", values: names.iter().cloned().collect() },
        });
        let of_answers = answers.iter().map(|(handler, ..)| format!("the answer of {handler}"));
        let subjects = names.into_iter().chain(of_answers).collect();

        let of_differences = differences.iter().flat_map(|it| it.signals.iter().rev().take(2));
        let ends = self
            .outcome
            .executions
            .iter()
            .rev()
            .map(|it| it.end.as_ref().map_or(it.start, |end| end.signal));
        let mut cited: Vec<Signal> =
            answers.iter().map(|(.., signal)| *signal).chain(of_differences.copied()).collect();
        cited.truncate(CITED_MAX);
        // What is missing has no event.
        cited.extend(ends.take(usize::from(cited.is_empty())));

        let sources = differences.iter().map(|difference| difference.source).collect();
        Breach { property, sentence, subjects, acceptance, sources, cited }
    }
}

/// Lists the executions that have finally failed or never ended, and the refused jobs, with the cause.
fn errors(outcome: &Outcome) -> impl Iterator<Item = (&Execution, &str)> {
    outcome.executions.iter().enumerate().filter_map(|(index, execution)| {
        let is_repetition = |later: &Execution| {
            (later.handler, later.request, &later.input)
                == (execution.handler, execution.request, &execution.input)
        };
        let cause = match (execution.role, execution.answer()) {
            (Role::Callee | Role::Boot | Role::Check, _) => return None,
            (_, None) => (!execution.is_lost).then_some("hang"),
            (Role::Job, Some(answer)) if answer.kind == EventKind::Refused => Some(answer.cause()),
            (Role::Job, _) if outcome.executions[index + 1..].iter().any(is_repetition) => None,
            (_, Some(answer)) => answer.is_error().then(|| answer.cause()),
        };
        Some((execution, cause?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_given_order_comes_first_and_the_empty_one_last() {
        assert_eq!(orders(2), [vec![0, 1], vec![1, 0], vec![0], vec![1], vec![]]);
        assert_eq!(orders(3).len(), 6 + 6 + 3 + 1);
        assert_eq!(orders(3)[0], [0, 1, 2]);
    }
}
