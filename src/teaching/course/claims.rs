//! Evaluates an exercise's claims: assertions about the results of many seeds.
//!
//! ```text
//!   Claim ──resolve names──▶ ResolvedClaim ──each seed──▶ ClaimTally ──▶ ClaimResult
//!   Holds(property: "no_blocking")                                  met │ broken │ inconclusive
//! ```
//!
//! An exercise lists claims as `demands` or `witnesses`. Demands are requirements: an unmet one is
//! a wrong answer. Witnesses are coverage conditions: an unmet one means that the critical
//! situation never occurred, so the result is inconclusive and does not pass. Measures use the
//! metrics of studies, so students can chart them.

use super::{assess::Frequency, metric_subject::MetricSubject, model::Claim};
use crate::{
    base::{
        quantity::Probability,
        text::{
            decode::decode_named,
            diagnostic::{Code, Diagnostic},
            source::SyntaxNode,
        },
        time::Duration,
    },
    checkers::Verdict,
    engine::faults::WrittenRule,
    scenario::plan::Plan,
    study::{
        estimate::Samples,
        metrics::{self, Metric, Unit, fraction},
        observed::RunObservations,
    },
};

/// An exercise's assertion, with its names resolved against a loaded scenario.
pub(super) struct ResolvedClaim {
    /// The name of the property, fault rule, step or metric.
    pub(super) name: String,
    kind: ClaimKind,
}

enum ClaimKind {
    Holds(usize),
    Violates(usize, f64),
    Exercised(usize, f64),
    Effect(usize, f64),
    Passed(usize, f64),
    Measure(Box<MetricBound>),
}

struct MetricBound {
    metric: Metric,
    unit: Unit,
    bound: f64,
    direction: BoundDirection,
    /// The bound as written in the exercise.
    text: String,
    subject: MetricSubject,
}

#[derive(Clone, Copy, PartialEq)]
enum BoundDirection {
    AtMost,
    AtLeast,
}

/// Statistics for a list of an exercise's assertions, accumulated over seeds.
#[derive(Clone, Debug, Default)]
pub(super) struct ClaimTally {
    pub(super) seeds: u64,
    /// The seed counts of each assertion, in order.
    counts: Vec<ClaimCounts>,
    /// The number of seeds that panicked or hit the event limit; `seeds` excludes them.
    pub(super) errors: u64,
    /// The first seed that panicked or hit the event limit, and its error message.
    pub(super) first_error: Option<(u64, String)>,
}

#[derive(Clone, Debug, Default)]
struct ClaimCounts {
    /// The number of seeds in which the asserted condition occurred; for `Holds`, a violation, and
    /// for a metric, a value beyond the bound in that seed alone.
    occurrences: u64,
    /// The number of seeds in which the asserted condition could have occurred.
    exercised: u64,
    /// The first seed in which the asserted condition occurred, and the first in which it did not.
    first_seeds: [Option<u64>; 2],
    samples: Samples,
}

/// Whether an exercise's assertion is satisfied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimStatus {
    /// The claim is satisfied.
    Met,
    /// The claim is not satisfied.
    Broken,
    /// Nothing was exercised, or a checker could not decide.
    Inconclusive,
}

/// The result of evaluating one claim or question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimResult {
    /// The name of the property, fault rule, step, metric or question.
    pub name: String,
    /// Whether the claim is satisfied.
    pub stands: ClaimStatus,
    /// The explanation shown to the student.
    pub says: String,
    /// A counterexample seed, if there is one.
    pub seed: Option<u64>,
}

/// Resolves a claim's names against `plan`. `node` is the claim's syntax node in `text`.
///
/// # Errors
/// Returns the errors in the exercise's definition of the claim.
pub(super) fn resolve_claim(
    claim: &Claim,
    text: &str,
    node: &SyntaxNode,
    plan: &Plan,
) -> Result<ResolvedClaim, Vec<Diagnostic>> {
    let unknown = |code, category: &str, name: &str| {
        let message = format!("this scenario has no {category} `{name}`");
        vec![Diagnostic::error(code, node.anchor(), message)]
    };
    let property = |name: &String| {
        let properties = plan.checks.iter().flat_map(|check| check.properties);
        let index = properties.map(|property| property.name).position(|known| known == name);
        index.ok_or_else(|| unknown(Code::UnknownProperty, "property", name))
    };
    let (name, kind) = match claim {
        Claim::Holds { property: name } => (name, ClaimKind::Holds(property(name)?)),
        Claim::Violates { property: name, seeds } => {
            (name, ClaimKind::Violates(property(name)?, fraction(*seeds)))
        }
        Claim::Exercised { property: name, seeds } => {
            (name, ClaimKind::Exercised(property(name)?, fraction(*seeds)))
        }
        Claim::Effect { rule, seeds } => {
            let index = WrittenRule::all(&plan.setup.rules).position(|it| it.first().id == *rule);
            let index = index.ok_or_else(|| unknown(Code::BadSetting, "fault rule", rule))?;
            (rule, ClaimKind::Effect(index, fraction(*seeds)))
        }
        Claim::Passed { step, seeds } => {
            let index = plan.catalog.steps.iter().position(|known| known.name == step);
            let index = index.ok_or_else(|| unknown(Code::UnknownStep, "step", step))?;
            (step, ClaimKind::Passed(index, fraction(*seeds)))
        }
        Claim::AtMost { bound, .. } => {
            return resolve_metric_bound(text, node, bound, BoundDirection::AtMost, plan);
        }
        Claim::AtLeast { bound, .. } => {
            return resolve_metric_bound(text, node, bound, BoundDirection::AtLeast, plan);
        }
    };
    Ok(ResolvedClaim { name: name.clone(), kind })
}

fn resolve_metric_bound(
    text: &str,
    node: &SyntaxNode,
    bound: &str,
    direction: BoundDirection,
    plan: &Plan,
) -> Result<ResolvedClaim, Vec<Diagnostic>> {
    let metric_node = node.field(text, "measure").unwrap_or(node);
    let (name, unit, metric) = resolve_metric(text, metric_node, plan)?;
    let Some(bound_value) = parse_value(bound, unit) else {
        let message = format!("`{bound}` is not written in the unit of `{name}`: {}", unit.words());
        return Err(vec![Diagnostic::error(Code::BadQuantity, node.anchor(), message)]);
    };
    let subject = MetricSubject::of(text, metric_node);
    let text = bound.to_owned();
    let measured = MetricBound { metric, unit, bound: bound_value, direction, text, subject };
    Ok(ResolvedClaim { name, kind: ClaimKind::Measure(Box::new(measured)) })
}

/// Resolves a study metric to its name, unit and implementation.
pub(super) fn resolve_metric(
    text: &str,
    metric_node: &SyntaxNode,
    plan: &Plan,
) -> Result<(String, Unit, Metric), Vec<Diagnostic>> {
    let named = decode_named(text, metric_node).map_err(|error| vec![error])?;
    let Some(entry) = metrics::ALL.iter().find(|entry| entry.name == named.name) else {
        let message = format!("unknown metric `{}`", named.name);
        let known = metrics::ALL.iter().map(|entry| entry.name);
        let diagnostic = Diagnostic::error(Code::BadSetting, named.name_span, message);
        return Err(vec![diagnostic.suggest(named.name, "metrics", known)]);
    };
    let metric = entry.build(text, &named, plan)?;
    Ok((named.name.to_owned(), entry.unit, metric))
}

/// Parses a value in `unit`: `"10%"` is 0.1 and `"5ms"` is 5.
pub(super) fn parse_value(text: &str, unit: Unit) -> Option<f64> {
    match unit {
        Unit::Share => text.parse::<Probability>().ok().map(fraction),
        Unit::Milliseconds => {
            let nanos = text.parse::<Duration>().ok()?.as_nanos();
            Some(nanos as f64 * unit.factor())
        }
        Unit::PerOperation | Unit::PerRun => {
            text.parse().ok().filter(|value: &f64| value.is_finite())
        }
    }
}

/// Formats a value with its unit.
pub(super) fn format_value(value: f64, unit: Unit) -> String {
    match unit {
        Unit::Share => format!("{:.2} %", value * 100.0),
        Unit::Milliseconds => format!("{value:.1} ms"),
        Unit::PerOperation | Unit::PerRun => format!("{value:.2} {}", unit.words()),
    }
}

impl ClaimTally {
    pub(super) fn new(claims: usize) -> Self {
        Self { counts: vec![ClaimCounts::default(); claims], ..Self::default() }
    }

    /// Adds one run to the statistics. `effects` counts how often each fault rule took effect.
    pub(super) fn add(
        &mut self,
        seed: u64,
        claims: &[ResolvedClaim],
        run: &RunObservations<'_>,
        effects: &[u64],
    ) {
        self.seeds += 1;
        for (count, claim) in self.counts.iter_mut().zip(claims) {
            let (occurred, exercised) = match &claim.kind {
                ClaimKind::Holds(index) | ClaimKind::Violates(index, _) => {
                    let result = &run.judgements[*index];
                    let violated = matches!(result.verdict, Verdict::Violated(_));
                    let unknown = matches!(result.verdict, Verdict::Unknown(_));
                    (violated, result.exercised > 0 && !unknown)
                }
                ClaimKind::Exercised(index, _) => (run.judgements[*index].exercised > 0, true),
                ClaimKind::Effect(index, _) => (effects[*index] > 0, true),
                ClaimKind::Passed(index, _) => (run.counters.steps[*index] > 0, true),
                ClaimKind::Measure(measured) => {
                    let mut samples = Samples::default();
                    measured.metric.sample(run, &mut samples);
                    let value = measured.value(&samples);
                    count.samples.append(samples);
                    (value.is_some_and(|value| !measured.allows(value)), true)
                }
            };
            count.occurrences += u64::from(occurred);
            count.exercised += u64::from(exercised);
            count.first_seeds[usize::from(!occurred)].get_or_insert(seed);
        }
    }

    /// Merges the tally of later seeds into this one.
    pub(super) fn merge(&mut self, later: Self) {
        self.seeds += later.seeds;
        self.errors += later.errors;
        self.first_error = self.first_error.take().or(later.first_error);
        for (count, later) in self.counts.iter_mut().zip(later.counts) {
            count.occurrences += later.occurrences;
            count.exercised += later.exercised;
            for (first, later) in count.first_seeds.iter_mut().zip(later.first_seeds) {
                *first = first.or(later);
            }
            count.samples.append(later.samples);
        }
    }

    /// Returns a seed that shows an unmet claim, or an error, whose frequency differs from that in
    /// `reference` by more than sampling error.
    pub(super) fn deviating_seed(&self, reference: &Self, claims: &[ResolvedClaim]) -> Option<u64> {
        let errors = |of: &Self| Frequency { count: of.errors, seeds: of.seeds + of.errors };
        if errors(self).differs_from(errors(reference)) {
            return self.first_error.as_ref().map(|(seed, _)| *seed);
        }
        let mut all = claims.iter().zip(self.counts.iter().zip(&reference.counts));
        all.find_map(|(claim, (count, expected))| {
            let result = claim.evaluate(count, self.seeds);
            let observed = Frequency { count: count.occurrences, seeds: self.seeds };
            let expected = Frequency { count: expected.occurrences, seeds: reference.seeds };
            let deviates = result.stands != ClaimStatus::Met && observed.differs_from(expected);
            result.seed.or(count.first_seeds[0]).filter(|_| deviates)
        })
    }

    /// Evaluates each claim.
    pub(super) fn evaluate(&self, claims: &[ResolvedClaim]) -> Vec<ClaimResult> {
        let all = claims.iter().zip(&self.counts);
        all.map(|(claim, count)| claim.evaluate(count, self.seeds)).collect()
    }
}

impl ResolvedClaim {
    fn evaluate(&self, count: &ClaimCounts, seeds: u64) -> ClaimResult {
        let name = &self.name;
        let (status, message, seed) = match &self.kind {
            ClaimKind::Holds(_) => evaluate_holds(name, count, seeds),
            ClaimKind::Violates(_, min) => {
                evaluate_fraction(count, seeds, *min, &format!("{name} is violated"))
            }
            ClaimKind::Exercised(_, min) => {
                evaluate_fraction(count, seeds, *min, &format!("{name} is exercised"))
            }
            ClaimKind::Effect(_, min) => {
                evaluate_fraction(count, seeds, *min, &format!("the fault `{name}` has an effect"))
            }
            ClaimKind::Passed(_, min) => {
                evaluate_fraction(count, seeds, *min, &format!("the step {name} runs"))
            }
            ClaimKind::Measure(measured) => measured.evaluate(name, count),
        };
        ClaimResult { name: name.clone(), stands: status, says: message, seed }
    }
}

fn evaluate_holds(
    name: &str,
    count: &ClaimCounts,
    seeds: u64,
) -> (ClaimStatus, String, Option<u64>) {
    if count.occurrences > 0 {
        let message = format!("{name} is violated in {} of {seeds} seeds", count.occurrences);
        return (ClaimStatus::Broken, message, count.first_seeds[0]);
    }
    if count.exercised == 0 {
        let message = format!("{name} was not exercised in any of {seeds} seeds");
        return (ClaimStatus::Inconclusive, message, None);
    }
    let message = format!("{name} holds in {seeds} seeds, exercised in {}", count.exercised);
    (ClaimStatus::Met, message, None)
}

/// Checks that the event occurred in at least the fraction `min` of the seeds.
fn evaluate_fraction(
    count: &ClaimCounts,
    seeds: u64,
    min: f64,
    description: &str,
) -> (ClaimStatus, String, Option<u64>) {
    let message = format!("{description} in {} of {seeds} seeds", count.occurrences);
    if count.occurrences as f64 >= min * seeds as f64 && seeds > 0 {
        return (ClaimStatus::Met, message, None);
    }
    let required =
        if min >= 1.0 { "all".to_owned() } else { format!("at least {} %", min * 100.0) };
    (ClaimStatus::Broken, format!("{message}; required: {required}"), count.first_seeds[1])
}

impl MetricBound {
    /// Returns the metric's value in its unit, or `None` without samples.
    fn value(&self, samples: &Samples) -> Option<f64> {
        self.metric.statistic.estimate(samples).value.map(|value| value * self.unit.factor())
    }

    fn allows(&self, value: f64) -> bool {
        match self.direction {
            BoundDirection::AtMost => value <= self.bound,
            BoundDirection::AtLeast => value >= self.bound,
        }
    }

    fn evaluate(&self, name: &str, count: &ClaimCounts) -> (ClaimStatus, String, Option<u64>) {
        let Some(value) = self.value(&count.samples) else {
            return (ClaimStatus::Inconclusive, format!("the metric {name} has no samples"), None);
        };
        let comparison = match self.direction {
            BoundDirection::AtMost => "at most",
            BoundDirection::AtLeast => "at least",
        };
        let status = if self.allows(value) { ClaimStatus::Met } else { ClaimStatus::Broken };
        let message = format!(
            "{}; required: {comparison} {}",
            self.subject.sentence(&format_value(value, self.unit)),
            self.text
        );
        (status, message, None)
    }
}
