//! Judges the outcome of a schedule by its references: the serial runs of its actors.
//!
//! ```text
//!   together: [A, B] ──▶ A B · B A ──if one of them has failed, or was turned away──▶ A · B · none
//! ```
//!
//! References are run only as they are needed, because most outcomes equal the first.

mod breaches;
mod candidates;
mod combinations;
mod detours;
mod excuses;
mod orders;
mod suspicions;
mod texts;

pub(crate) use detours::Detour;
pub(crate) use orders::{orders, placements};

use super::{
    comparison::{Comparison, Contrast, Difference},
    explanation::{Explanation, Symptom, explain},
    outcome::{Access, Answer, Execution, Outcome, Role},
};
use crate::{
    checkers::prelude::*,
    vocabulary::blueprint::{
        Blueprint,
        events::EventKind,
        schedule::{ANSWER_SEPARATOR, Actor, Schedule, SerialOrder},
    },
};
use std::{collections::BTreeSet, fmt, sync::Arc};

/// Runs the actors of `together` one at a time. An error is a clause that says why the run has no
/// outcome.
pub(crate) type RunReference<'a> = dyn FnMut(&SerialOrder) -> Result<Arc<Outcome>, String> + 'a;

/// A violation of one property, or a warning.
#[derive(Clone, Debug)]
pub(crate) struct Breach {
    pub(crate) property: &'static str,
    pub(crate) damage: Damage,
    /// That of its witness.
    pub(crate) sentence: String,
    /// The differing tables, columns and effects, or the error. Breaches that share one have the same
    /// cause.
    pub(crate) subjects: Vec<String>,
    pub(crate) acceptance: Option<Acceptance>,
    /// A failed check has none, because it may fail without any race.
    pub(crate) explanation: Option<Explanation>,
    /// The tables and effects that it is about.
    pub(super) sources: Vec<&'static str>,
    pub(super) cited: Vec<Signal>,
}

/// What a finding has spoiled, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Damage {
    /// Rows or effects.
    Data,
    /// Keys of Redis or of a cache, and no other data.
    Keys,
    Error,
    /// Only an answer.
    Answer,
    /// Nothing that is compared. It is a warning.
    Suspected,
}

impl Damage {
    /// Returns its name in JSON.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Data | Self::Keys => "data",
            Self::Error => "error",
            Self::Answer => "answer",
            Self::Suspected => "suspected",
        }
    }
}

/// The entries of the settings of `race` that together would accept a violation.
#[derive(Clone, Debug)]
pub(crate) struct Acceptance {
    allow: Vec<String>,
    ignore: Vec<String>,
}

impl Acceptance {
    fn of(allow: Vec<String>, ignore: Vec<String>) -> Option<Self> {
        (!allow.is_empty() || !ignore.is_empty()).then_some(Self { allow, ignore })
    }

    fn allow(entry: &str) -> Self {
        Self { allow: vec![entry.to_owned()], ignore: Vec::new() }
    }

    /// Lists the settings that need entries, by their names.
    pub(crate) fn settings(&self) -> impl Iterator<Item = (&'static str, &[String])> {
        let settings = [("allow", &self.allow[..]), ("ignore", &self.ignore[..])];
        settings.into_iter().filter(|(_, entries)| !entries.is_empty())
    }
}

/// Formats it in scenario syntax, such as `allow: ["40001"]`.
impl fmt::Display for Acceptance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let settings = self.settings().map(|(name, entries)| format!("{name}: {entries:?}"));
        f.write_str(&settings.collect::<Vec<_>>().join(", "))
    }
}

/// The verdicts on one outcome.
#[derive(Default)]
pub(crate) struct Judgement {
    /// Errors come first. It has warnings only if it has nothing else.
    pub(crate) breaches: Vec<Breach>,
    pub(crate) caveats: Caveats,
    pub(crate) detours: Vec<Detour>,
}

/// What a comparison has accepted, or could not decide.
#[derive(Default)]
pub(crate) struct Caveats {
    /// The values that had to be masked.
    pub(crate) masked: BTreeSet<String>,
    /// What is not compared although it could hide a race, such as `the values of cards.token`.
    pub(crate) uncompared: BTreeSet<String>,
    /// The requests that the matching order omits, with the evidence, such as `shop.buy (409)`.
    pub(crate) excused: BTreeSet<String>,
    /// The columns that an actor writes, and that a program has read from an object of its set-up.
    pub(crate) stale_reads: BTreeSet<String>,
}

impl Caveats {
    pub(crate) fn add(&mut self, other: Self) {
        self.masked.extend(other.masked);
        self.uncompared.extend(other.uncompared);
        self.excused.extend(other.excused);
        self.stale_reads.extend(other.stale_reads);
    }
}

/// An error is the reason that there is no verdict.
pub(crate) fn judge(
    system: &Blueprint,
    schedule: &Schedule,
    outcome: &Outcome,
    run_reference: &mut RunReference<'_>,
) -> Result<Judgement, String> {
    let mut judge = Judge {
        system,
        schedule,
        outcome,
        comparison: Comparison::new(system),
        excused: BTreeSet::new(),
        turned_away: BTreeSet::new(),
        combinations: Vec::new(),
        needs_combination: false,
        irregular_texts: BTreeSet::new(),
        full_runs: Vec::new(),
        run_reference,
    };
    judge.combinations = judge.allowed_combinations();
    // A crash is itself an error, and may lose a job.
    let has_crash = schedule.crash.is_some();
    let error = if has_crash { None } else { judge.new_error()? };
    let difference = match outcome.is_complete {
        true => judge.difference()?,
        false if error.is_some() => None,
        false => return Err("work remains at the end of the run".to_owned()),
    };

    let found = error.into_iter().chain(difference).chain(breaches::failed_check(outcome));
    let (warnings, mut breaches): (Vec<Breach>, Vec<Breach>) =
        found.partition(|breach| breach.damage == Damage::Suspected);
    let mut detours = Vec::new();
    if breaches.is_empty() && 0 < outcome.cut_holds {
        return Err("a hold had to end before the other work had run; lengthen the shortest \
                    timeout or lease, or shorten that work"
            .to_owned());
    }
    if breaches.is_empty() && !has_crash {
        breaches = judge.suspicions()?;
        breaches.extend(warnings);
        detours = judge.detours()?;
    }
    Ok(Judgement { breaches, caveats: judge.into_caveats(), detours })
}

struct Judge<'a, 'r> {
    system: &'a Blueprint,
    schedule: &'a Schedule,
    outcome: &'a Outcome,
    comparison: Comparison<'a>,
    /// The requests that the matching order omits although they have answered: in words, and by number.
    excused: BTreeSet<String>,
    turned_away: BTreeSet<u32>,
    /// The allowed combinations of answers that the outcome has, and whether it matches only with them.
    combinations: Vec<String>,
    needs_combination: bool,
    /// The handlers whose texts could not be compared.
    irregular_texts: BTreeSet<&'static str>,
    /// The references so far that omit no actor and are not shifted.
    full_runs: Vec<Arc<Outcome>>,
    run_reference: &'a mut RunReference<'r>,
}

/// How an outcome differs from one reference.
struct Mismatch<'a> {
    order: SerialOrder,
    reference: Arc<Outcome>,
    answers: Vec<OtherAnswer<'a>>,
    differences: Vec<Difference>,
    /// Whether further answers differ, which an allowed combination names.
    has_excused_answers: bool,
}

/// A request that succeeds in one run and is refused in the other, or is refused for another reason.
struct OtherAnswer<'a> {
    request: &'a Execution,
    contrast: Contrast,
}

impl Mismatch<'_> {
    fn is_empty(&self) -> bool {
        self.answers.is_empty() && self.differences.is_empty()
    }

    /// Lists the entries of `ignore` that would hide its differences.
    fn ignore_entries(&self) -> Vec<String> {
        let entries: BTreeSet<String> =
            self.differences.iter().flat_map(Difference::ignore_entries).collect();
        entries.into_iter().collect()
    }

    /// Orders the references by how well they explain the outcome. Of two that are equally close, the
    /// one with the answers that the clients got shows the damage to the rows.
    fn distance(&self) -> impl Ord + use<> {
        let sources: BTreeSet<&str> = self.differences.iter().map(|it| it.source).collect();
        let of_answers = self.differences.iter().filter(|it| it.is_of_answer()).count();
        (self.answers.len(), sources.len(), self.differences.len(), of_answers)
    }
}

impl<'a> Judge<'a, '_> {
    fn reference(&mut self, order: &SerialOrder) -> Result<Arc<Outcome>, String> {
        let reference = (self.run_reference)(order);
        let reference = reference.map_err(|reason| format!("one at a time, {reason}"))?;
        if !reference.is_complete {
            return Err("one at a time, work remains at the end of the run".to_owned());
        }
        let is_full = order.actors.len() == self.schedule.together.len() && !order.is_shifted;
        if is_full && !self.full_runs.iter().any(|known| Arc::ptr_eq(known, &reference)) {
            self.full_runs.push(Arc::clone(&reference));
        }
        Ok(reference)
    }

    /// An explanation uses the serial runs that the verdict has needed, and asks for no more.
    fn explain(&self, symptom: &Symptom<'_>) -> Explanation {
        explain(self.outcome, &self.full_runs, &self.comparison, symptom)
    }

    /// Returns the run of all actors in the order of their starts.
    fn first_reference(&mut self) -> Result<Arc<Outcome>, String> {
        let actors: Vec<usize> = (0..self.schedule.together.len()).collect();
        self.reference(&SerialOrder::of(&actors))
    }

    /// Lists the serial runs of these actors, with each place of their delayed jobs.
    fn with_placements(&mut self, actors: &[usize]) -> Result<Vec<SerialOrder>, String> {
        let plain = SerialOrder::of(actors);
        let mut others = placements(self.schedule, actors, &*self.reference(&plain)?);
        // A later actor may wait for the job that is put after it.
        others.retain(|order| self.reference(order).is_ok());
        Ok([plain].into_iter().chain(others).collect())
    }

    fn permutations(&self) -> Vec<Vec<usize>> {
        let count = self.schedule.together.len();
        orders(count).into_iter().filter(|order| order.len() == count).collect()
    }

    /// Lists the serial runs that omit no actor.
    fn full_orders(&mut self) -> Result<Vec<SerialOrder>, String> {
        let mut orders = Vec::new();
        for actors in self.permutations() {
            orders.extend(self.with_placements(&actors)?);
        }
        Ok(orders)
    }

    fn full_references(&mut self) -> Result<Vec<Arc<Outcome>>, String> {
        self.full_orders()?.iter().map(|order| self.reference(order)).collect()
    }

    fn is_in_a_full_order(&mut self, is_in: &dyn Fn(&Outcome) -> bool) -> Result<bool, String> {
        for actors in self.permutations() {
            if is_in(&*self.reference(&SerialOrder::of(&actors))?) {
                return Ok(true);
            }
            for order in &self.with_placements(&actors)?[1..] {
                if is_in(&*self.reference(order)?) {
                    return Ok(true);
                }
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
            if !self.is_in_a_full_order(&has_same)? {
                let reference = self.first_reference()?;
                return Ok(Some(self.error_breach(execution, cause, &reference)));
            }
        }
        Ok(None)
    }

    /// Returns the execution of an actor of `together`, if that is a request.
    fn request(&self, actor: usize) -> Option<&'a Execution> {
        let Actor::Request(number) = self.schedule.together[actor] else { return None };
        self.outcome.request(number)
    }

    fn learn_masks(&mut self, orders: &[SerialOrder]) -> Result<(), String> {
        for order in orders {
            let run = self.reference(order)?;
            let shifted = self.reference(&order.shifted())?;
            self.comparison.learn_masks(&run, &shifted);
        }
        Ok(())
    }

    fn difference(&mut self) -> Result<Option<Breach>, String> {
        let closest = self.closest()?;
        if !closest.is_empty() {
            let acceptance = self.acceptance(&closest)?;
            return Ok(Some(self.difference_breach(&closest, acceptance)));
        }
        self.accept(&closest)?;
        if self.schedule.crash.is_some() { Ok(None) } else { self.text_breach(&closest) }
    }

    /// Returns the mismatch of the order that explains the outcome best. It is empty if that matches.
    fn closest(&mut self) -> Result<Mismatch<'a>, String> {
        let mut candidates = Vec::new();
        for actors in orders(self.schedule.together.len()) {
            if !self.is_candidate(&actors)? {
                continue;
            }
            let mismatch = self.mismatch(&SerialOrder::of(&actors))?;
            if mismatch.is_empty() {
                return Ok(mismatch);
            }
            candidates.extend(self.with_placements(&actors)?);
        }

        self.learn_masks(&candidates)?;
        let mut mismatches = Vec::new();
        for order in &candidates {
            mismatches.push(self.mismatch(order)?);
        }
        let closest = mismatches.into_iter().min_by_key(Mismatch::distance);
        Ok(closest.expect("the order of the actors' starts is a candidate"))
    }

    /// Returns the narrowest entries under which the outcome would match.
    fn acceptance(&mut self, closest: &Mismatch<'a>) -> Result<Option<Acceptance>, String> {
        if self.schedule.crash.is_none()
            && let Some(excuse) = self.missing_excuse()?
        {
            return Ok(Some(excuse));
        }
        let Some(combination) = self.combination().filter(|_| !closest.answers.is_empty()) else {
            return Ok(Acceptance::of(Vec::new(), closest.ignore_entries()));
        };
        // The combination admits further orders, so less data may differ.
        self.combinations.push(combination.clone());
        let remaining = self.closest();
        self.combinations.pop();
        Ok(Acceptance::of(vec![combination], remaining?.ignore_entries()))
    }

    fn mismatch(&mut self, order: &SerialOrder) -> Result<Mismatch<'a>, String> {
        let reference = self.reference(order)?;
        let mut answers = Vec::new();
        for request in self.outcome.executions.iter().filter(|it| it.role == Role::Request) {
            let expected = request.request.and_then(|number| reference.request(number)?.answer());
            if let (Some(found), Some(expected)) = (request.answer(), expected)
                && found != expected
                && !found.is_error()
            {
                let (found, expected) = (found.to_string(), expected.to_string());
                let contrast = Contrast { subject: request.name(), found, expected };
                answers.push(OtherAnswer { request, contrast });
            }
        }
        let differences = self.comparison.differences(self.outcome, &reference);
        let order = order.clone();
        let mut mismatch =
            Mismatch { order, reference, answers, differences, has_excused_answers: false };
        self.excuse_combination(&mut mismatch);
        Ok(mismatch)
    }

    /// Notes the requests that the matching order omits, although they have answered.
    fn accept(&mut self, matching: &Mismatch<'_>) -> Result<(), String> {
        self.needs_combination = matching.has_excused_answers;
        for actor in self.omitted_by(&matching.order.actors) {
            self.needs_combination |=
                self.request(actor).is_some_and(|it| self.is_in_combination(it));
            if let Some(request) = self.request(actor)
                && request.answer().is_some_and(|answer| !answer.is_error())
                && let Some(evidence) = self.excuse(actor, request)?
            {
                self.excused.insert(format!("{} ({evidence})", request.handler));
                self.turned_away.extend(request.request);
            }
        }
        Ok(())
    }

    fn into_caveats(self) -> Caveats {
        Caveats {
            masked: self.comparison.masked().cloned().collect(),
            uncompared: self.uncompared(),
            stale_reads: self.stale_reads(),
            excused: self.excused,
        }
    }

    fn uncompared(&self) -> BTreeSet<String> {
        let mut uncompared = BTreeSet::new();
        for name in self.comparison.overwritten_masks(self.outcome) {
            uncompared.insert(format!("the generated values of {name}"));
        }
        for handler in &self.irregular_texts {
            uncompared.insert(format!("the generated texts that {handler} answers with"));
        }
        let calls = &self.outcome.counted_calls;
        for call in calls.iter().filter(|call| !self.comparison.is_ignored(call.name)) {
            if calls.iter().any(|other| other.name == call.name && other.request != call.request) {
                uncompared.insert(format!("the arguments of {}", call.name));
            }
        }
        uncompared
    }

    /// Every serial order reads the same old value too, so no comparison would show such a race.
    fn stale_reads(&self) -> BTreeSet<String> {
        let mut columns = BTreeSet::new();
        for read in &self.outcome.stale_reads {
            let Some((table, column)) = read.column.rsplit_once('.') else { continue };
            let key_columns = self.comparison.key_columns(table);
            for (_, row) in self.outcome.rows.iter().filter(|((own, _), _)| *own == table) {
                let Some(first) = &row.first else { continue };
                let key = key_columns.iter().filter_map(|it| first.get(it.as_str()).cloned());
                let is_deleted = row.last().is_none();
                if key.collect::<Vec<_>>().join(",") == read.key
                    && !is_deleted
                    && row.changes_of(column).next().is_some()
                    && !self.comparison.is_ignored(&read.column)
                {
                    columns.insert(read.column.clone());
                }
            }
        }
        columns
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
