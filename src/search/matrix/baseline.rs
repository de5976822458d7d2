//! The baseline of the fault matrix: a fault-free run of a scenario's first few operations.
//!
//! ```text
//!   scenario ──median latencies, no faults──▶ run ──▶ its first operations
//!            ──only these operations────────▶ run ──▶ the protocol's random choices
//!            ──these choices scripted───────▶ the baseline: events at which to inject faults
//! ```
//!
//! Links, disks and handlers take their median time, clocks are exact, no messages are lost and the
//! scenario's own faults are removed, so a cell differs from the baseline only by its fault. The
//! protocol's random choices are drawn from the seed and then scripted, so a cell needs no seed.
//!
//! Limits: per-link overrides are ignored.

use super::MatrixError;
use crate::{
    base::{
        quantity::Probability,
        sampler::{Distribution, Sampler},
        table::Set,
    },
    engine::{
        events::{custom::FactDecoder, named::EVENT},
        faults::{
            Swarm,
            script::{DeliveryOutcome, MessageKey, ScriptFallback},
        },
        network::Link,
        sim::{
            clock::ClockSkew,
            runner::Catalog,
            setup::{RunSetup, ServiceModel, TieBreak},
        },
    },
    scenario::{candidate::Candidate, load::load},
    search::{
        freeze::{freeze, round_up},
        prelude::*,
    },
};
use std::sync::Arc;

/// The fault-free run of a scenario.
pub(super) struct Baseline {
    /// The scenario that was run.
    pub(super) draft: Draft,
    /// The recorded run.
    pub(super) run: Run,
}

/// A message of the baseline run.
#[derive(Clone, Debug)]
pub(super) struct SentMessage {
    /// The event at which it was sent.
    pub(super) event: EventId,
    /// The key that identifies this message in a fault script.
    pub(super) name: MessageKey,
    pub(super) latency: Duration,
}

impl Baseline {
    /// Builds and runs the fault-free version of a scenario.
    pub(super) fn of(
        registry: &Registry,
        plan: &Plan,
        seed: Seed,
        operations: usize,
    ) -> Result<Self, MatrixError> {
        let mut fault_free = reload(registry, &plan.text)?;
        fault_free.setup = Arc::new(baseline_setup(&plan.setup));
        let mut draft = freeze(&fault_free, &fault_free.runner().run(seed, Recording::Full));
        draft.title = format!("{}: the fault-free run", plan.title);
        draft.service = format_service(&fault_free);
        draft.expect = plan.expect.clone();
        draft.operations.truncate(operations);
        if draft.operations.is_empty() && !has_no_clients(&plan.catalog) {
            return Err(MatrixError::NoOperations);
        }
        draft.script = ScriptText::default();
        let with_random_choices = reload(registry, &draft.text())?;
        let recorded =
            freeze(&with_random_choices, &with_random_choices.runner().run(seed, Recording::Full));
        let choices = recorded.script.choices;
        let otherwise = ScriptFallback::Calm;
        draft.script = ScriptText { otherwise, choices, ..ScriptText::default() };
        if has_no_clients(&plan.catalog) {
            // Only its random timers tell such a protocol's nodes apart.
            draft.script.timers = recorded.script.timers;
        }
        let run = run(registry, &draft, seed, Recording::Full)?;
        Ok(Self::new(draft, run))
    }

    /// A system polls and sends heartbeats until the run ends. Its trace is cut after the last client
    /// or named event, so that faults are injected only while it works. That of a protocol without
    /// clients is cut once it only repeats its handlers. Cells still run to the end.
    pub(super) fn new(draft: Draft, mut run: Run) -> Self {
        if run.catalog.is_system() || has_no_clients(&run.catalog) {
            let end = if run.catalog.is_system() { last_work(&run) } else { last_new_input(&run) };
            run.entries.retain(|entry| entry.at <= end);
            let last = run.entries.last().map(|entry| entry.event);
            run.decisions.retain(
                |it| !matches!(it, RandomDecision::Message(sent, ..) if Some(*sent) > last),
            );
        }
        Self { draft, run }
    }

    /// Iterates over the messages in send order.
    pub(super) fn messages(&self) -> impl Iterator<Item = SentMessage> {
        self.run.decisions.iter().filter_map(|decision| match decision {
            RandomDecision::Message(event, name, DeliveryOutcome::Takes(latencies)) => {
                Some(SentMessage { event: *event, name: *name, latency: *latencies.last()? })
            }
            _ => None,
        })
    }

    /// Returns the time of the last delivery, disk completion or end of an operation.
    pub(super) fn last_activity(&self) -> Time {
        let busy = |entry: &&TraceEntry| {
            matches!(
                entry.kind,
                TraceKind::Deliver | TraceKind::Durable | TraceKind::Synced | TraceKind::End
            )
        };
        self.run.entries.iter().rev().find(busy).map_or(Time::ZERO, |entry| entry.at)
    }
}

fn has_no_clients(catalog: &Catalog) -> bool {
    catalog.is_users && catalog.serving.is_empty()
}

/// Returns the time of the last client or named event.
fn last_work(run: &Run) -> Time {
    let named = FactDecoder::all(&run.signals).filter(|value| value.said.kind == EVENT.kind);
    let ends = run.entries.iter().filter(|entry| entry.kind == TraceKind::End);
    let times = named.map(|value| value.signal.at).chain(ends.map(|entry| entry.at));
    times.max().unwrap_or(Time::ZERO)
}

/// Returns the last time at which a node took a type of message or timer that it had not taken before.
fn last_new_input(run: &Run) -> Time {
    let inputs =
        run.entries.iter().filter(|it| matches!(it.kind, TraceKind::Deliver | TraceKind::Timer));
    let mut seen = Set::new();
    let new = inputs.filter(|it| seen.insert((it.who, it.kind == TraceKind::Timer, it.label)));
    new.map(|entry| entry.at).max().unwrap_or(Time::ZERO)
}

/// Loads and runs a generated scenario, with the same result as running its file.
pub(super) fn run(
    registry: &Registry,
    draft: &Draft,
    seed: Seed,
    recording: Recording,
) -> Result<Run, MatrixError> {
    let plan = plan(registry, draft)?;
    Ok(match recording {
        Recording::Full => plan.runner().run(seed, recording),
        Recording::HashOnly => plan.runner().run_with_signals(seed),
    })
}

pub(super) fn plan(registry: &Registry, draft: &Draft) -> Result<Plan, MatrixError> {
    let plan = Candidate::new(draft).plan(registry, "matrix");
    // Reload to get the error.
    plan.map_or_else(|| reload(registry, &draft.text()), Ok)
}

fn reload(registry: &Registry, text: &str) -> Result<Plan, MatrixError> {
    load(registry, "matrix", &EditedText::new(text)).map_err(|error| {
        let diagnostic =
            error.mistakes.first().map_or("", |diagnostic| diagnostic.message.as_str());
        MatrixError::Draft(diagnostic.to_owned())
    })
}

/// Removes all randomness from a setup, except the workload and the protocol's choices.
fn baseline_setup(setup: &RunSetup) -> RunSetup {
    RunSetup {
        link: baseline_link(&setup.link),
        client_link: baseline_link(&setup.client_link),
        links: Vec::new(),
        force: constant_median(&setup.force),
        clocks: ClockSkew::default(),
        service: setup.service.iter().map(baseline_service).collect(),
        rules: Vec::new(),
        swarm: Swarm::Off,
        ties: TieBreak::Insertion,
        ..setup.without_decisions()
    }
}

fn baseline_link(link: &Link) -> Link {
    Link {
        latency: constant_median(&link.latency),
        loss: Probability::NEVER,
        duplication: Probability::NEVER,
        corruption: Probability::NEVER,
        replay: Probability::NEVER,
        ..link.clone()
    }
}

fn baseline_service(service: &ServiceModel) -> ServiceModel {
    ServiceModel { time: constant_median(&service.time), ..service.clone() }
}

/// Returns a constant sampler at the distribution's median, rounded to one significant digit.
fn constant_median(distribution: &Sampler) -> Sampler {
    let median = round_up(distribution.sample(u64::MAX / 2));
    Distribution::Fixed(median).compile().expect("a fixed duration is a valid distribution")
}

/// Formats the service times in scenario syntax.
fn format_service(plan: &Plan) -> Option<String> {
    let line = |service: &ServiceModel| {
        let node = plan.catalog.node(service.node);
        let time = service.time.min();
        let queue_max = service.queue_max;
        format!("(nodes: Nodes([\"{node}\"]), time: Fixed(\"{time}\"), queue_max: {queue_max})")
    };
    let lines: Vec<String> = plan.setup.service.iter().map(line).collect();
    (!lines.is_empty()).then(|| format!("[{}]", lines.join(", ")))
}

/// Counts the scenario's fault rules, which the matrix ignores: (random, scripted).
pub(super) fn ignored_rule_counts(plan: &Plan) -> (usize, usize) {
    let rules = || WrittenRule::all(&plan.setup.rules);
    let random = rules().filter(|rule| rule.first().when.is_random()).count();
    (random, rules().count() - random)
}
