//! Words the violations: the sentence of each witness, its subjects, and the setting that accepts it.
//!
//! ```text
//!   a mismatch · a new error · a failed check ──▶ Breach
//! ```

use super::{
    Acceptance, Actor, Answer, Breach, Contrast, Damage, Difference, Execution, Judge, Mismatch,
};
use crate::{
    checkers::{
        prelude::*,
        serial::{
            ALL_OR_NOTHING, CHECK, NO_NEW_ERRORS, SERIAL,
            explanation::Symptom,
            outcome::{Outcome, Role},
        },
    },
    vocabulary::blueprint::events::EventKind,
};
use std::collections::BTreeSet;

/// The number of differences that a witness gives. More would make its one sentence unreadable.
const DIFFERENCES_MAX: usize = 3;
/// The number that a finding gives, in a line each. More would push its story off the screen.
const CONTRASTS_MAX: usize = 5;
/// The number of events that a witness cites.
const CITED_MAX: usize = 4;
/// The number of a row's writes that it cites: one that was lost, and the one that replaced it.
const WRITES_CITED_MAX: usize = 2;

pub(super) fn failed_check(outcome: &Outcome) -> Option<Breach> {
    let check = outcome.executions.iter().rfind(|it| it.role == Role::Check)?;
    let end = check.end.as_ref().filter(|end| end.answer.kind != EventKind::Succeeded)?;
    let summary = || format!("{} {}", check.handler, end.answer);
    Some(Breach {
        property: CHECK,
        damage: Damage::Data,
        sentence: end.exception.clone().unwrap_or_else(summary),
        subjects: vec![check.handler.to_owned()],
        acceptance: None,
        explanation: None,
        sources: Vec::new(),
        cited: vec![end.signal],
    })
}

/// Keeps the first few clauses, and counts the others.
fn abridged(mut clauses: Vec<String>, count_max: usize) -> Vec<String> {
    if count_max < clauses.len() {
        let more = clauses.split_off(count_max).len();
        clauses.push(format!("and {more} more"));
    }
    clauses
}

impl Judge<'_, '_> {
    pub(super) fn error_breach(
        &self,
        execution: &Execution,
        cause: &str,
        reference: &Outcome,
    ) -> Breach {
        let predicate = execution.answer().map_or("never ends".to_owned(), Answer::to_string);
        let details = execution.exception().map(|text| format!(": {text}")).unwrap_or_default();
        let sentence =
            format!("{} {predicate}, which happens in no serial order{details}", execution.name());
        let mut subjects = vec![format!("{}: {cause}", execution.handler)];
        subjects.extend(execution.exception().map(str::to_owned));

        let symptom = Symptom::Error { sentence: sentence.clone(), execution, reference };
        Breach {
            property: NO_NEW_ERRORS,
            damage: Damage::Error,
            sentence,
            subjects,
            acceptance: Some(Acceptance::allow(cause)),
            explanation: Some(self.explain(&symptom)),
            sources: Vec::new(),
            cited: vec![execution.last_signal()],
        }
    }

    pub(super) fn difference_breach(
        &self,
        mismatch: &Mismatch<'_>,
        acceptance: Option<Acceptance>,
    ) -> Breach {
        let Mismatch { answers, differences, .. } = mismatch;
        let names: BTreeSet<String> = differences.iter().flat_map(Difference::names).collect();
        let of_answers = answers.iter().map(|it| format!("the answer of {}", it.request.handler));

        Breach {
            property: if self.schedule.crash.is_some() { ALL_OR_NOTHING } else { SERIAL },
            damage: differences.first().map_or(Damage::Answer, Difference::damage),
            sentence: self.witness_sentence(mismatch),
            subjects: names.into_iter().chain(of_answers).collect(),
            acceptance,
            explanation: Some(self.explain(&self.symptom(mismatch))),
            sources: differences.iter().map(|difference| difference.source).collect(),
            cited: self.cited(mismatch),
        }
    }

    fn symptom<'m>(&self, mismatch: &'m Mismatch<'_>) -> Symptom<'m> {
        let Mismatch { order, reference, answers, differences, .. } = mismatch;
        let baseline = match self.schedule.crash {
            Some(_) if order.actors.is_empty() => "without the request",
            Some(_) => "without the crash",
            None => "one at a time",
        };
        let (of_answers, of_data): (Vec<&Difference>, Vec<&Difference>) =
            differences.iter().partition(|difference| difference.is_of_answer());
        // Each row and answer is named once, before any further column of one.
        let firsts = (of_data.iter().map(|it| &it.contrasts[0]))
            .chain(answers.iter().map(|it| &it.contrast))
            .chain(of_answers.iter().map(|it| &it.contrasts[0]));
        let contrasts = firsts.chain(differences.iter().flat_map(|it| &it.contrasts[1..]));
        let sentences = contrasts.map(|contrast| contrast.sentence(baseline)).collect();

        let mut answered: Vec<u32> = answers.iter().filter_map(|it| it.request.request).collect();
        answered.extend(of_answers.iter().filter_map(|difference| difference.request()));
        Symptom::Difference {
            sentences: abridged(sentences, CONTRASTS_MAX),
            lead: of_data.first().copied(),
            answered,
            reference,
        }
    }

    fn actor_name(&self, actor: usize) -> String {
        match (self.schedule.together[actor], self.request(actor)) {
            (_, Some(request)) => request.name(),
            (Actor::Request(number), None) => format!("request #{number}"),
            (Actor::Tick(handler), None) => format!("a tick of {handler}"),
        }
    }

    fn witness_sentence(&self, mismatch: &Mismatch<'_>) -> String {
        let all: Vec<String> =
            (0..self.schedule.together.len()).map(|it| self.actor_name(it)).collect();
        let claim = match (&all[..], self.schedule.crash) {
            (_, Some(point)) => format!(
                "a crash in {} leaves neither all nor nothing of {}",
                point.handler,
                all.join(" and ")
            ),
            ([only], None) => format!("the result of {only} depends on the timing of its own work"),
            (_, None) => format!("this run matches no serial order of {}", all.join(" and ")),
        };

        let ordered: Vec<&str> = mismatch.order.actors.iter().map(|it| all[*it].as_str()).collect();
        let reference = match ordered[..] {
            [] => "no request at all".to_owned(),
            [_] if all.len() == 1 => "an undisturbed run".to_owned(),
            [only] => format!("{only} alone"),
            [first, second] if first == second => "running one after the other".to_owned(),
            _ => format!("running {}", ordered.join(" before ")),
        };

        let mut clauses = Vec::new();
        for Contrast { subject, found, expected } in mismatch.answers.iter().map(|it| &it.contrast)
        {
            clauses.push(format!("{subject} {found}, whereas serially it {expected}"));
        }
        clauses.extend(mismatch.differences.iter().map(|difference| difference.text.clone()));
        format!(
            "{claim}. Compared with {reference}: {}",
            abridged(clauses, DIFFERENCES_MAX).join("; ")
        )
    }

    fn cited(&self, mismatch: &Mismatch<'_>) -> Vec<Signal> {
        let of_answers = mismatch.answers.iter().map(|it| it.request.last_signal());
        let of_differences = mismatch.differences.iter();
        let of_differences =
            of_differences.flat_map(|it| it.signals.iter().rev().take(WRITES_CITED_MAX));

        // Equal rows are part of each other's differences, and a witness cites an event only once.
        let mut cited = Vec::new();
        for signal in of_answers.chain(of_differences.copied()) {
            if cited.len() < CITED_MAX && !cited.contains(&signal) {
                cited.push(signal);
            }
        }
        // What is missing has no event.
        if cited.is_empty() {
            cited.extend(self.outcome.executions.last().map(Execution::last_signal));
        }
        cited
    }
}
