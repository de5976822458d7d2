//! The registry of metrics that a study can measure.
//!
//! ```text
//!   name        per seed               over seeds
//!   Messages    sent / operations      mean
//!   Refused     not done / operations  proportion
//!   Violations  violated / 1           proportion
//!   Latency     every latency          quantile
//! ```
//!
//! A metric extracts integers from data that a run already produces: counters, history, verdicts
//! and in-doubt times. Statistics are computed once at the end, so a new metric needs only a table
//! entry. Studies select metrics by name instead of writing expressions, so each one can be
//! documented.
//!
//! Limits: latency covers only successful operations, so also measure `Unanswered`. `Reads` selects
//! reads and audits; `Writes` selects the other built-in operations.

mod operations;
mod staleness;

use super::{
    estimate::{Samples, SeedSample, Statistic},
    observed::RunObservations,
};
use crate::{
    base::{
        quantity::Probability,
        settings::ArgumentSchema,
        text::{
            decode::NamedValue,
            diagnostic::{Code, Diagnostic},
        },
    },
    checkers::Verdict,
    engine::events::{facts::Scanned, operations::OpOutcome},
    scenario::plan::Plan,
};
use operations::{done, latency, latency_mean, outcome_metric};
use serde::Deserialize;

/// The definition of a metric in the registry.
pub struct MetricEntry {
    /// The name used in study files.
    pub name: &'static str,
    /// The unit of the results.
    pub unit: Unit,
    /// A one-line description.
    pub summary: &'static str,
    build: BuildMetric,
}

type BuildMetric = fn(&str, &NamedValue<'_>, &Plan) -> Result<Metric, Vec<Diagnostic>>;

/// The unit of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A count per operation.
    PerOperation,
    /// A count per run.
    PerRun,
    /// A fraction between 0 and 1.
    Share,
    /// Milliseconds of virtual time.
    Milliseconds,
}

impl Unit {
    /// Returns the unit's text for axis labels.
    pub const fn words(self) -> &'static str {
        match self {
            Self::PerOperation => "per operation",
            Self::PerRun => "per run",
            Self::Share => "%",
            Self::Milliseconds => "ms",
        }
    }

    /// Returns the factor that converts raw samples to this unit.
    pub const fn factor(self) -> f64 {
        match self {
            Self::PerOperation | Self::PerRun | Self::Share => 1.0,
            Self::Milliseconds => 1e-6,
        }
    }
}

/// Extracts a sample from one run, appending individual values for quantiles.
type SampleFn = dyn Fn(&RunObservations<'_>, &mut Vec<u64>) -> SeedSample + Send + Sync;

/// A metric with its options, for one scenario.
pub struct Metric {
    /// The statistic that aggregates the samples.
    pub statistic: Statistic,
    sample: Box<SampleFn>,
}

impl Metric {
    /// Appends the sample of one run to `samples`.
    pub fn sample(&self, run: &RunObservations<'_>, samples: &mut Samples) {
        samples.pairs.push((self.sample)(run, &mut samples.values));
    }
}

impl MetricEntry {
    /// Builds the metric for a scenario from the options in `named`.
    ///
    /// # Errors
    /// Returns the errors in the options.
    pub fn build(
        &self,
        text: &str,
        named: &NamedValue<'_>,
        plan: &Plan,
    ) -> Result<Metric, Vec<Diagnostic>> {
        (self.build)(text, named, plan)
    }
}

/// All built-in metrics.
pub const ALL: &[MetricEntry] = &[
    MetricEntry {
        name: "Messages",
        unit: Unit::PerOperation,
        summary: "messages sent between nodes, optionally only those of a `role` or `label`",
        build: |text, named, plan| counter_metric(text, named, plan, CounterKind::Messages),
    },
    MetricEntry {
        name: "Records",
        unit: Unit::PerOperation,
        summary: "log records written, synced or not, optionally only those of a `role` or `label`",
        build: |text, named, plan| counter_metric(text, named, plan, CounterKind::Records),
    },
    MetricEntry {
        name: "ForcedWrites",
        unit: Unit::PerOperation,
        summary: "synced log writes, optionally only those of a `role` or `label`",
        build: |text, named, plan| counter_metric(text, named, plan, CounterKind::Forced),
    },
    MetricEntry {
        name: "Flushes",
        unit: Unit::PerOperation,
        summary: "disk syncs; with group commit, several records share one",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(per_operation(|run| run.counters.flushes))
        },
    },
    MetricEntry {
        name: "Steps",
        unit: Unit::PerOperation,
        summary: "how often the protocol reached a `step`",
        build: step_metric,
    },
    MetricEntry {
        name: "Recoveries",
        unit: Unit::PerRun,
        summary: "restarts after a crash",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Mean, |run| SeedSample {
                sum: run.counters.nodes.recoveries,
                of: 1,
            }))
        },
    },
    MetricEntry {
        name: "Availability",
        unit: Unit::Share,
        summary: "operations that succeeded, optionally only `Reads` or `Writes`",
        build: |text, named, _| {
            outcome_metric(text, named, |end| matches!(end, Some(OpOutcome::Ok(_))))
        },
    },
    MetricEntry {
        name: "Refused",
        unit: Unit::Share,
        summary: "operations that failed without effect, such as aborted transactions",
        build: |text, named, _| outcome_metric(text, named, |end| end == Some(OpOutcome::NotDone)),
    },
    MetricEntry {
        name: "Unanswered",
        unit: Unit::Share,
        summary: "operations that timed out, or were pending when the run ended",
        build: |text, named, _| {
            outcome_metric(text, named, |end| matches!(end, None | Some(OpOutcome::Unknown)))
        },
    },
    MetricEntry {
        name: "Done",
        unit: Unit::PerRun,
        summary: "successful operations, optionally only `Reads` or `Writes`: throughput, if runs are \
             equally long",
        build: done,
    },
    MetricEntry {
        name: "Latency",
        unit: Unit::Milliseconds,
        summary: "the quantile `at` of the latency of successful operations",
        build: latency,
    },
    MetricEntry {
        name: "LatencyMean",
        unit: Unit::Milliseconds,
        summary: "the mean latency of successful operations",
        build: latency_mean,
    },
    MetricEntry {
        name: "Slower",
        unit: Unit::Share,
        summary: "successful operations that took longer `than` a limit",
        build: operations::slower,
    },
    MetricEntry {
        name: "InDoubt",
        unit: Unit::Milliseconds,
        summary: "the quantile `at` of the time that a participant was in doubt",
        build: |text, named, _| {
            let QuantileArgs { at } = named.decode(text)?;
            Ok(quantile_metric(at, |run, values| {
                values.extend(run.doubts.iter().map(|d| d.as_nanos()));
            }))
        },
    },
    MetricEntry {
        name: "InDoubtMean",
        unit: Unit::Milliseconds,
        summary: "the mean time that a participant was in doubt",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Mean, |run| {
                let sum = run.doubts.iter().map(|doubt| doubt.as_nanos()).sum();
                SeedSample { sum, of: run.doubts.len() as u64 }
            }))
        },
    },
    MetricEntry {
        name: "Lag",
        unit: Unit::Milliseconds,
        summary: "the quantile `at` of the lag from a change's commit until it first takes effect or \
             appears in a copy",
        build: |text, named, _| {
            let QuantileArgs { at } = named.decode(text)?;
            Ok(quantile_metric(at, |run, values| values.extend(lags(run))))
        },
    },
    MetricEntry {
        name: "LagMean",
        unit: Unit::Milliseconds,
        summary: "the mean lag from a change's commit until it first takes effect or appears in a copy",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Mean, |run| SeedSample {
                sum: lags(run).sum(),
                of: lags(run).count() as u64,
            }))
        },
    },
    MetricEntry {
        name: "ChangesMissed",
        unit: Unit::Share,
        summary: "source changes that never reached a copy and were not superseded there by a later \
             change",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Share, |run| {
                let of = run.missed + run.copy_lags.len() as u64;
                SeedSample { sum: run.missed, of }
            }))
        },
    },
    MetricEntry {
        name: "WritesLost",
        unit: Unit::PerRun,
        summary: "acknowledged writes lost in a crash or failover",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Mean, |run| SeedSample { sum: run.lost, of: 1 }))
        },
    },
    MetricEntry {
        name: "TransfersLost",
        unit: Unit::PerRun,
        summary: "committed transfers rolled back by restores from backup",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Mean, |run| SeedSample {
                sum: run.restores.iter().map(|restore| restore.lost).sum(),
                of: 1,
            }))
        },
    },
    MetricEntry {
        name: "RecoveryPoint",
        unit: Unit::Milliseconds,
        summary: "the mean recovery point (RPO): the time from the oldest lost transfer to the disaster",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Mean, |run| SeedSample {
                sum: run.restores.iter().map(|restore| restore.point().as_nanos()).sum(),
                of: run.restores.len() as u64,
            }))
        },
    },
    MetricEntry {
        name: "RecoveryTime",
        unit: Unit::Milliseconds,
        summary: "the mean recovery time (RTO): from a disaster until all services have resumed from \
             backups",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Mean, |run| SeedSample {
                sum: run.restores.iter().map(|restore| restore.time().as_nanos()).sum(),
                of: run.restores.len() as u64,
            }))
        },
    },
    MetricEntry {
        name: "LeaderDowntime",
        unit: Unit::Milliseconds,
        summary: "the quantile `at` of the time from a Raft leader's crash until the next election \
                  or the end of the run",
        build: |text, named, _| {
            let QuantileArgs { at } = named.decode(text)?;
            Ok(quantile_metric(at, |run, values| values.extend(leader_downtimes(run))))
        },
    },
    MetricEntry {
        name: "LeaderDowntimeMean",
        unit: Unit::Milliseconds,
        summary: "the mean time from a Raft leader's crash until the next election or the end of the run",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Mean, |run| SeedSample {
                sum: leader_downtimes(run).sum(),
                of: run.leader_downtimes.len() as u64,
            }))
        },
    },
    MetricEntry {
        name: "Siblings",
        unit: Unit::PerRun,
        summary: "the maximum number of concurrent values (siblings) that a node held in one register",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Mean, |run| SeedSample { sum: run.siblings, of: 1 }))
        },
    },
    MetricEntry {
        name: "RowsScanned",
        unit: Unit::PerOperation,
        summary: "rows examined by table scans, per live row returned",
        build: |text, named, _| scan_metric(text, named, |scan| scan.rows.into()),
    },
    MetricEntry {
        name: "BytesKept",
        unit: Unit::PerOperation,
        summary: "table size in bytes, per live row returned by scans",
        build: |text, named, _| scan_metric(text, named, |scan| scan.bytes),
    },
    MetricEntry {
        name: "EventsReplayed",
        unit: Unit::PerOperation,
        summary: "events replayed to compute the state for a response",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Mean, |run| SeedSample {
                sum: run.replays.iter().map(|events| u64::from(*events)).sum(),
                of: run.replays.len() as u64,
            }))
        },
    },
    MetricEntry {
        name: "EventsStored",
        unit: Unit::PerRun,
        summary: "committed events: the size of an event store that keeps them all",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Mean, |run| SeedSample { sum: run.events, of: 1 }))
        },
    },
    MetricEntry {
        name: "RowsDiverged",
        unit: Unit::PerRun,
        summary: "rows that differ between two stores when reads switch from one to the other",
        build: |text, named, _| {
            named.decode::<NoOptions>(text)?;
            Ok(ratio_metric(Statistic::Mean, |run| SeedSample { sum: run.diverged, of: 1 }))
        },
    },
    MetricEntry {
        name: "Violations",
        unit: Unit::Share,
        summary: "seeds that violate a `property` of a listed check, among those that exercise it",
        build: violation_metric,
    },
    MetricEntry {
        name: "Stale",
        unit: Unit::Share,
        summary: "successful reads that miss at least this many `versions` written before they began",
        build: staleness::stale,
    },
];

/// The option descriptions of the metrics that take options.
pub const SETTINGS: &[ArgumentSchema] = &[
    ArgumentSchema::of::<LabelSelector>("Messages"),
    ArgumentSchema::of::<LabelSelector>("Records"),
    ArgumentSchema::of::<LabelSelector>("ForcedWrites"),
    ArgumentSchema::of::<StepSelector>("Steps"),
    ArgumentSchema::of::<operations::KindSelector>("Availability"),
    ArgumentSchema::of::<operations::KindSelector>("Refused"),
    ArgumentSchema::of::<operations::KindSelector>("Done"),
    ArgumentSchema::of::<operations::KindSelector>("Unanswered"),
    ArgumentSchema::of::<operations::LatencyQuantileArgs>("Latency"),
    ArgumentSchema::of::<operations::KindSelector>("LatencyMean"),
    ArgumentSchema::of::<operations::ThresholdArgs>("Slower"),
    ArgumentSchema::of::<QuantileArgs>("InDoubt"),
    ArgumentSchema::of::<QuantileArgs>("Lag"),
    ArgumentSchema::of::<QuantileArgs>("LeaderDowntime"),
    ArgumentSchema::of::<PropertySelector>("Violations"),
    ArgumentSchema::of::<staleness::StalenessArgs>("Stale"),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NoOptions {}

crate::settings! {
    /// Options of a quantile metric.
    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "At")]
    struct QuantileArgs {
        /// The quantile to report, such as 99%.
        at: Probability,
    }

    /// Selects the protocol step to count.
    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "OneStep")]
    struct StepSelector {
        /// The name of the protocol step to count.
        step: String,
    }

    /// Selects a property of one of the scenario's checks.
    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "OneProperty")]
    struct PropertySelector {
        /// The name of the property whose violations are counted.
        property: String,
    }

    /// Selects the messages or log records to count.
    #[derive(Debug, Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    #[serde(rename = "Which")]
    struct LabelSelector {
        /// Counts only the messages or records of nodes with this role.
        role: Option<String>,
        /// Counts only the messages or log records of this type.
        label: Option<String>,
    }
}

#[derive(Clone, Copy)]
enum CounterKind {
    Messages,
    Records,
    Forced,
}

fn ratio_metric(
    statistic: Statistic,
    sample: impl Fn(&RunObservations<'_>) -> SeedSample + Send + Sync + 'static,
) -> Metric {
    Metric { statistic, sample: Box::new(move |run, _| sample(run)) }
}

fn per_operation(count: impl Fn(&RunObservations<'_>) -> u64 + Send + Sync + 'static) -> Metric {
    ratio_metric(Statistic::Mean, move |run| SeedSample {
        sum: count(run),
        of: run.counters.operations.invoked,
    })
}

/// Builds a metric of scan cost per live row found.
fn scan_metric(
    text: &str,
    named: &NamedValue<'_>,
    cost: fn(&Scanned) -> u64,
) -> Result<Metric, Vec<Diagnostic>> {
    named.decode::<NoOptions>(text)?;
    Ok(ratio_metric(Statistic::Mean, move |run| SeedSample {
        sum: run.scans.iter().map(cost).sum(),
        of: run.scans.iter().map(|scan| u64::from(scan.live)).sum(),
    }))
}

/// Returns all event delivery delays and replication lags, in nanoseconds.
fn lags(run: &RunObservations<'_>) -> impl Iterator<Item = u64> {
    run.effect_lags.iter().chain(run.copy_lags).map(|lag| lag.as_nanos())
}

fn leader_downtimes(run: &RunObservations<'_>) -> impl Iterator<Item = u64> {
    run.leader_downtimes.iter().map(|downtime| downtime.as_nanos())
}

/// Builds a metric that reports the quantile `at` of the sampled values.
fn quantile_metric(
    at: Probability,
    sample: impl Fn(&RunObservations<'_>, &mut Vec<u64>) + Send + Sync + 'static,
) -> Metric {
    let sample = move |run: &RunObservations<'_>, values: &mut Vec<u64>| {
        let before = values.len();
        sample(run, values);
        SeedSample { sum: 0, of: (values.len() - before) as u64 }
    };
    Metric { statistic: Statistic::Quantile(fraction(at)), sample: Box::new(sample) }
}

/// Converts a probability to a float between 0 and 1.
pub fn fraction(probability: Probability) -> f64 {
    if probability == Probability::ALWAYS {
        return 1.0;
    }
    probability.as_word() as f64 / 18_446_744_073_709_551_616.0
}

/// Returns the index of the requested name in `known`, or all indices if no name is given.
fn resolve_indices(
    text: &str,
    named: &NamedValue<'_>,
    field: &str,
    (requested, code, noun): (Option<&String>, Code, &str),
    known: &[&str],
) -> Result<Vec<usize>, Vec<Diagnostic>> {
    let Some(requested) = requested else { return Ok((0..known.len()).collect()) };
    if let Some(index) = known.iter().position(|name| name == requested) {
        return Ok(vec![index]);
    }
    let given = requested.as_str();
    let list = format!("{noun}s");
    let span = super::file::option_span(text, named, field);
    let diagnostic = Diagnostic::error(code, span, format!("there is no {noun} `{given}`"));
    Err(vec![diagnostic.suggest(given, &list, known.iter().copied())])
}

fn counter_metric(
    text: &str,
    named: &NamedValue<'_>,
    plan: &Plan,
    kind: CounterKind,
) -> Result<Metric, Vec<Diagnostic>> {
    let LabelSelector { role, label } = named.decode(text)?;
    let catalog = &plan.catalog;
    let labels = match kind {
        CounterKind::Messages => &catalog.messages,
        CounterKind::Records | CounterKind::Forced => &catalog.records,
    };
    let labels: Vec<&str> = labels.names().iter().map(|name| &**name).collect();
    let roles = (role.as_ref(), Code::UnknownRole, "role");
    let roles = resolve_indices(text, named, "role", roles, &catalog.roles)?;
    let label = (label.as_ref(), Code::UnknownLabel, "label");
    let labels = resolve_indices(text, named, "label", label, &labels)?;
    let all = roles.iter().flat_map(|role| labels.iter().map(move |label| (*role, *label)));
    let all: Vec<(usize, usize)> = all.collect();
    Ok(per_operation(move |run| {
        let one = |&(role, label): &(usize, usize)| match kind {
            CounterKind::Messages => run.counters.messages_of(role, label).sent,
            CounterKind::Records => {
                let counts = run.counters.records_of(role, label);
                counts.forced + counts.unforced
            }
            CounterKind::Forced => run.counters.records_of(role, label).forced,
        };
        all.iter().map(one).sum()
    }))
}

fn step_metric(text: &str, named: &NamedValue<'_>, plan: &Plan) -> Result<Metric, Vec<Diagnostic>> {
    let StepSelector { step } = named.decode(text)?;
    let known: Vec<&str> = plan.catalog.steps.iter().map(|step| step.name).collect();
    let requested = (Some(&step), Code::UnknownStep, "step");
    let step = resolve_indices(text, named, "step", requested, &known)?[0];
    Ok(per_operation(move |run| run.counters.steps[step]))
}

fn violation_metric(
    text: &str,
    named: &NamedValue<'_>,
    plan: &Plan,
) -> Result<Metric, Vec<Diagnostic>> {
    let PropertySelector { property } = named.decode(text)?;
    let checked = plan.checks.iter().flat_map(|check| check.properties);
    let known: Vec<&str> = checked.map(|property| property.name).collect();
    let requested = (Some(&property), Code::UnknownProperty, "property of a listed check");
    resolve_indices(text, named, "property", requested, &known)?;
    Ok(ratio_metric(Statistic::Share, move |run| {
        let results = run.judgements.iter().filter(|result| result.property == property);
        let mut trial = SeedSample::default();
        for result in results {
            match result.verdict {
                Verdict::Violated(_) => trial = SeedSample { sum: 1, of: 1 },
                Verdict::Holds => trial.of = 1,
                // Inconclusive seeds do not count as trials.
                Verdict::NotExercised | Verdict::Unknown(_) => {}
            }
        }
        trial
    }))
}
