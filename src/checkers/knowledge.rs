//! From what is known to a verdict: what all judges share when they say it.
//!
//! ```text
//!   broken? exercised? ──judge──▶ Violated, Holds, NotExercised
//!     and what must happen in the end, once faults are over ──judge_at_rest──▶ or Unknown
//! ```
//!
//! What nodes know is folded in [`crate::account`], for reports as well as for judges.

use super::{Finish, Judgement, PropertyInfo, Verdict, Witness, evidence::witness};
use crate::{
    base::{ids::OpId, table::Table},
    engine::{
        runner::Outcome,
        signal::Signal,
        words::{Hearing, Role, patterns::RefusedAfterSilence},
    },
};
use std::fmt::Write as _;

pub use crate::account::knowledge::{ByNode, Knowledge, Known, Weather};

/// Before which signal does a story begin: the earlier one, and of one instant the lower event.
pub fn order(signal: &Signal) -> impl Ord + use<> {
    (signal.at, signal.event)
}

/// The judgement that follows from a witness, if there is one, and from what was exercised.
pub fn judge(
    property: &'static str,
    broken: Option<Witness>,
    exercised: u64,
    note: String,
) -> Judgement {
    // What is broken was exercised.
    let exercised = exercised.max(u64::from(broken.is_some()));
    let verdict = match broken {
        Some(witness) => Verdict::Violated(witness),
        None if exercised == 0 => Verdict::NotExercised,
        None => Verdict::Holds,
    };
    Judgement { property, verdict, exercised, note }
}

/// Properties that single events violate: how often each was exercised, and its first witness.
#[derive(Clone, Default)]
pub(super) struct Clauses(Table<&'static str, (u64, Option<Witness>)>);

impl Clauses {
    /// Counts an event that exercises a property.
    pub(super) fn check(
        &mut self,
        property: &'static str,
        holds: bool,
        event: &Signal,
        sentence: &dyn Fn() -> String,
    ) {
        let (exercised, broken) = self.0.entry_or_default(property);
        *exercised += 1;
        if !holds && broken.is_none() {
            *broken = Some(witness(sentence(), &[*event]));
        }
    }

    pub(super) fn is_broken(&self, property: &str) -> bool {
        self.0.get(property).is_some_and(|(_, broken)| broken.is_some())
    }

    /// One judgement for each property; the nouns name the events that were counted.
    pub(super) fn judgements(
        &self,
        properties: &[PropertyInfo],
        (one, many): (&str, &str),
    ) -> Vec<Judgement> {
        let judged = properties.iter().map(|property| {
            let (exercised, broken) = self.0.get(property.name).cloned().unwrap_or_default();
            judge(property.name, broken, exercised, count(exercised, one, many))
        });
        judged.collect()
    }
}

/// The operation that a client was refused after a silence: it ends as unknown, and was answered.
pub fn refused_after_silence(signal: &Signal) -> Option<OpId> {
    let heard = Hearing::default().hear(signal)?;
    let RefusedAfterSilence {} = heard.said.hear()?;
    match heard.role {
        Role::Answers(op) => Some(op),
        Role::Asks(_) | Role::States => None,
    }
}

/// The properties that are violated.
pub fn violated(judgements: &[Judgement]) -> Vec<&'static str> {
    let broken = judgements.iter().filter(|one| matches!(one.verdict, Verdict::Violated(_)));
    broken.map(|judgement| judgement.property).collect()
}

/// As [`judge`], for what must happen *in the end*: not exercised while faults may still act,
/// unknown when the run was cut off.
pub fn judge_at_rest(
    property: &'static str,
    (weather, finish): (&Weather, &Finish<'_>),
    broken: Option<Witness>,
    (exercised, note): (u64, String),
) -> Judgement {
    if !weather.is_settled() {
        return judge(property, None, 0, "faults were never over".to_owned());
    }
    if finish.end.outcome == Outcome::LimitReached && exercised > 0 {
        let why = "the run was cut off before its end".to_owned();
        return Judgement { property, verdict: Verdict::Unknown(why), exercised, note };
    }
    judge(property, broken, exercised, note)
}

/// `1 vote`, `2 votes`.
pub fn count(number: u64, one: &str, many: &str) -> String {
    let mut text = String::with_capacity(64); // Room for what most notes add.
    _ = write!(text, "{number} {}", if number == 1 { one } else { many });
    text
}
