//! The findings of a search, ranked, each with the run that shows it again.
//!
//! ```text
//!   wrong rows or effects ──▶ wrong keys ──▶ errors ──▶ other answers ──▶ warnings
//! ```
//!
//! The findings of one schedule share its run and its page.

use super::{Arguments, record};
use crate::{
    base::text::sanitize::sanitize,
    checkers::{
        CheckResult, Verdict,
        serial::{Damage, Explanation, Insertion, NO_NEW_ERRORS, Safeguard, Step},
    },
    cli::{
        commands::run::{expectation, write_page},
        prelude::*,
        support::divergence::ensure_repeatable,
    },
    linux::support::waiting::is_interrupted,
    report::{
        page::{PageOptions, page},
        story::{Faults, Length, Story, can_explain},
    },
    scenario::{run::PANIC, schedules},
    search::{
        block::PanicCatcher,
        race::{Bench, Case, Cause, Participant},
    },
};
use serde_json::{Value, json};
use std::rc::Rc;

const NOT_REPEATED: &str = "the violation did not occur when its schedule was run again, so the \
                            system is not deterministic; `splitbrain sweep` finds the first difference";
/// A longer object of a step does not move the places of the other steps.
const ALIGNED_CHARS_MAX: usize = 44;

pub(super) struct Finding {
    pub(super) case: Case,
    pub(super) cause: Cause,
    /// Whether it leaves the exit code unchanged.
    pub(super) is_warning: bool,
    /// A suspicion has none, because it violates no property. An interrupt also leaves none.
    rerun: Option<Rc<Rerun>>,
}

/// The full recording of a case.
struct Rerun {
    run: Run,
    /// The path of its HTML page.
    page: Option<String>,
}

/// Ranks the causes that a search has found, and runs their cases again.
pub(super) fn all(
    environment: &Environment<'_>,
    bench: &Bench<'_>,
    causes: Vec<(Case, Cause)>,
    arguments: &Arguments,
    catch: &PanicCatcher,
) -> Result<Vec<Finding>, Code> {
    let mut findings: Vec<Finding> =
        causes.into_iter().map(|(case, cause)| Finding::new(bench, case, cause)).collect();
    findings.sort_by_key(|it| (it.is_warning, it.cause.follows_crash, it.cause.damage));

    let mut reruns: Vec<(Case, Rc<Rerun>)> = Vec::new();
    for finding in findings.iter_mut().filter(|it| it.cause.damage != Damage::Suspected) {
        let known = reruns.iter().position(|(case, _)| *case == finding.case);
        let index = known.unwrap_or(reruns.len());
        if known.is_none() {
            if is_interrupted() {
                continue;
            }
            let references = Some(&finding.cause.references[..]);
            let (plan, run) = record(environment, bench, &finding.case, references, catch)?;
            if is_interrupted() {
                continue;
            }
            let page = save_page(&plan, &run, &finding.case, index + 1, arguments);
            // The finding is complete without its page.
            let page = page.unwrap_or_else(|error| {
                environment.eprint(&format!("warning: {error}\n"));
                None
            });
            reruns.push((finding.case.clone(), Rc::new(Rerun { run, page })));
        }
        finding.rerun = Some(Rc::clone(&reruns[index].1));
    }
    Ok(findings)
}

/// Writes the page of a test's finding, and returns its path.
fn save_page(
    plan: &Plan,
    run: &Run,
    case: &Case,
    number: usize,
    arguments: &Arguments,
) -> Result<Option<String>, String> {
    // A page runs its schedule again. Random values from native code keep only the verdict equal.
    if arguments.test.is_none() || ensure_repeatable(plan, run).is_err() {
        return Ok(None);
    }
    let options = PageOptions {
        command: arguments.command(case),
        expected: expectation(plan, &plan.expectation_of(run)).text,
        events_max: schedules::EVENTS_MAX as usize,
    };
    let file = arguments.path.with_file_name(format!("finding-{number}.html"));
    write_page(&file, &page(run, plan, &options)).map(Some)
}

impl Finding {
    pub(super) fn new(bench: &Bench<'_>, case: Case, cause: Cause) -> Self {
        Self { is_warning: cause.is_warning(bench.system()), case, cause, rerun: None }
    }

    /// Returns its violation in the second run of its case.
    fn result(&self) -> Option<&CheckResult> {
        let property = self.cause.property;
        self.rerun.as_ref()?.run.judgements.iter().find(|result| {
            let is_exception = result.property == PANIC && property == NO_NEW_ERRORS;
            matches!(result.verdict, Verdict::Violated(_))
                && (result.property == property || is_exception)
        })
    }

    pub(super) fn has_diverged(&self) -> bool {
        self.rerun.is_some() && self.result().is_none()
    }

    pub(super) fn page(&self) -> Option<&str> {
        self.rerun.as_ref()?.page.as_deref()
    }

    pub(super) fn message(&self) -> String {
        if self.has_diverged() {
            return NOT_REPEATED.to_owned();
        }
        let sentence = match (&self.cause.explanation, self.result().map(|it| &it.verdict)) {
            (Some(explanation), _) => return sanitize(&explanation.headline),
            (None, Some(Verdict::Violated(witness))) => &witness.sentence,
            (None, _) => &self.cause.sentence,
        };
        // An exception's traceback follows its first line.
        sentence.lines().next().unwrap_or_default().to_owned()
    }

    /// Returns the message with the name of the property. A pattern says more, so it comes first.
    pub(super) fn headline(&self) -> String {
        match self.cause.explanation {
            Some(_) => format!("{} [{}]", self.message(), self.cause.property),
            None => format!("{}: {}", self.cause.property, self.message()),
        }
    }

    /// Says what it has spoiled. A suspicion has spoiled nothing for certain.
    pub(super) const fn damage(&self) -> Option<&'static str> {
        match self.cause.damage {
            Damage::Data if self.cause.explanation.is_none() => Some("data: a check fails"),
            Damage::Data => Some("data: rows or effects differ"),
            Damage::Keys => Some("data: keys of Redis or of a cache differ, but no row"),
            Damage::Error => Some("an error that no serial order has"),
            Damage::Answer => Some("only an answer differs"),
            Damage::Suspected => None,
        }
    }

    /// Lists its differences after the first.
    pub(super) fn further(&self) -> &[String] {
        self.cause.explanation.as_ref().map_or(&[], |explanation| &explanation.further)
    }

    /// Returns the lines of its story.
    pub(super) fn steps(&self) -> Vec<String> {
        match &self.cause.explanation {
            Some(explanation) if !explanation.steps.is_empty() => aligned(&explanation.steps),
            _ => self.causal_story().map_or(Vec::new(), |story| {
                story.step_lines(Length::Whole).map(|(_, line)| line).collect()
            }),
        }
    }

    /// Describes its actors, with the numbers that its story gives them.
    pub(super) fn actors(&self, bench: &Bench<'_>) -> Vec<String> {
        let mut number = 0;
        let describe = |(position, participant): (usize, Participant)| {
            let text = bench.sample.describe(participant);
            let when = if position < self.case.state.before.len() { " beforehand" } else { "" };
            if let Participant::Request(_) = participant {
                number += 1;
                format!("#{number} {text}{when}")
            } else {
                format!("{text}{when}")
            }
        };
        let mut actors: Vec<String> = self.case.participants().enumerate().map(describe).collect();
        actors.extend(
            self.case.state.refusing.map(|operation| format!("{operation} refuses every call")),
        );
        if self.case.state.is_pending {
            actors.push("the earlier delayed jobs still wait".to_owned());
        }
        actors
    }

    pub(super) fn json(&self, bench: &Bench<'_>, arguments: &Arguments) -> Value {
        let acceptance = self.cause.acceptance.as_ref();
        let explanation = self.cause.explanation.as_ref();
        let target = explanation.map(|it| {
            let target = &it.target;
            json!({
                "is_key": target.is_key,
                "is_recomputed": target.is_recomputed,
                "column": target.column,
                "increment": target.increment,
                "insertion": target.insertion.map(Insertion::name),
                "safeguard": target.safeguard.map(Safeguard::name),
            })
        });
        json!({
            "property": self.cause.property,
            "severity": if self.is_warning { "warning" } else { "error" },
            "message": self.message(),
            "damage": self.cause.damage.name(),
            "damage_text": self.damage(),
            "further": self.further(),
            "pattern": explanation.and_then(|it| Some(it.pattern?.name())),
            "repair": explanation.and_then(Explanation::repair),
            "target": target,
            "subjects": self.cause.subjects,
            "actors": self.actors(bench),
            "story": self.steps(),
            "acceptance": acceptance.map(ToString::to_string),
            "accepted_by": acceptance.map(|it| it.settings().collect::<Value>()),
            "report": self.page(),
            "schedule": self.case.to_string(),
            "command": arguments.command(&self.case),
        })
    }

    fn causal_story(&self) -> Option<Story> {
        let run = self.rerun.as_ref().map(|rerun| &rerun.run).filter(|run| can_explain(run))?;
        Story::about(run, self.result()?, Faults::Nearby)
    }
}

/// Lays steps out in four columns.
fn aligned(steps: &[Step]) -> Vec<String> {
    let width = |part: fn(&Step) -> &String| {
        let lengths = steps.iter().map(|step| part(step).chars().count());
        lengths.filter(|length| *length <= ALIGNED_CHARS_MAX).max().unwrap_or(0)
    };
    let actors = width(|step| &step.actor);
    let verbs = width(|step| &step.verb);
    let objects = width(|step| &step.object);

    let line = |Step { actor, verb, object, place, .. }: &Step| {
        let place = place.as_deref().unwrap_or_default();
        sanitize(format!("{actor:actors$}   {verb:verbs$} {object:objects$}   {place}").trim_end())
    };
    steps.iter().map(line).collect()
}
