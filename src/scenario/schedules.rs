//! Runs a system on a schedule, and in the serial orders that judge it.
//!
//! ```text
//!   Plan ──calm──▶ no faults, fixed latencies ──with requests and a Schedule──▶ RunSetup ──▶ Outcome
//! ```
//!
//! A set-up carries its schedule, so a search loads the scenario once for all of them.

use super::{load::Override, plan::Plan};
use crate::{
    base::{table::Table, text::source::SyntaxKind},
    checkers::serial::{Outcome, References, orders, placements},
    engine::{
        api::{
            declarations::Attachment,
            program::{FAILURE_PREFIX, ProgramFailure},
        },
        clients::Workload,
        events::{operations::Operation, signal::Signal},
        observe::trace::Recording,
        sim::world::SignalSink,
    },
    protocols::workload::requests::{self, ScriptedRequest},
    scenario::prelude::*,
    vocabulary::blueprint::{
        schedule::{Schedule, SerialOrder},
        server::independently,
    },
};
use std::{
    any::Any,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::Arc,
};

pub(crate) const SEED: Seed = Seed(1);
/// The time after which a schedule's work counts as never ending. No client gives up before.
const LENGTH_MAX: Duration = Duration::from_secs(15 * 60);
pub(crate) const EVENTS_MAX: u64 = 100_000;

/// The sections of a scenario that disturb a run, each with its neutral value.
const CALM: [(&str, &str); 9] = [
    ("faults", "[]"),
    ("chaos", "None"),
    ("script", "()"),
    ("clocks", "()"),
    ("service", "[]"),
    ("weather", "None"),
    ("clients", "()"),
    ("swarm", "Off"),
    ("protocol.schedule", "None"),
];
/// With fixed times, statements that are released together reach the database together.
const FIXED: [(&str, &str); 2] =
    [("network", r#"(latency: Fixed("1ms"))"#), ("disk", r#"(force: Fixed("2ms"))"#)];
/// A deploy that ends before a schedule starts.
const FINISHED_DEPLOY: &str = r#"(at: "0s", every: "10ms", stop_delay: "0s", downtime: "1ms")"#;

/// The further latency of a shifted run, which changes the durations that a system measures.
const SHIFTED_LATENCY: Duration = Duration::from_nanos(257_000);

/// A shifted run has another seed, from which a program draws other random values.
pub(crate) fn seed(is_shifted: bool) -> Seed {
    Seed(SEED.0 + u64::from(is_shifted))
}

/// Returns the overrides that remove all faults and random delays from a system's scenario.
pub(crate) fn calm(text: &str) -> Vec<Override> {
    let tree = SyntaxTree::parse(text).expect("a loaded scenario parses");
    let entries = |path: &str| -> Vec<String> {
        let Ok(SyntaxKind::Map(entries)) = tree.find(text, path).map(|map| &map.kind) else {
            return Vec::new();
        };
        let names = entries.iter().filter_map(|(name, _)| name.string(text));
        names.map(|name| format!("{path}.{name}")).collect()
    };

    let mut neutral: Vec<(String, &str)> =
        CALM.map(|(path, value)| (path.to_owned(), value)).into();
    neutral.extend(
        entries("protocol.services").iter().map(|it| (format!("{it}.deploy"), FINISHED_DEPLOY)),
    );
    neutral
        .extend(entries("protocol.databases").iter().map(|it| (format!("{it}.restore"), "None")));
    neutral.extend(entries("protocol.views").iter().map(|it| (format!("{it}.rebuild_at"), "None")));
    neutral.retain(|(path, _)| tree.find(text, path).is_ok_and(|node| node.text(text) != "None"));
    neutral.extend(FIXED.map(|(path, value)| (path.to_owned(), value)));
    neutral.into_iter().map(|(path, value)| (path, value.to_owned())).collect()
}

/// Returns the overrides that give a calm scenario the runs of [`Plan::setup_with`].
pub(crate) fn overrides(requests: &[String], schedule: &Schedule) -> Vec<Override> {
    let listed = requests
        .iter()
        .zip(1..)
        .map(|(call, client)| format!("\n        (at: \"0s\", client: {client}, ask: {call}),"));
    let length = format!("\"{}s\"", LENGTH_MAX.as_nanos() / 1_000_000_000);
    let sets = [
        ("protocol.schedule", schedule.to_string()),
        ("workload", format!("Requests([{}\n    ])", listed.collect::<String>())),
        ("patience", length.clone()),
        ("run", format!("(for: {length})")),
    ];
    sets.map(|(path, value)| (path.to_owned(), value)).into()
}

impl Plan {
    /// Returns the set-up of a calm system with these requests, which are in scenario syntax and
    /// numbered from 1.
    pub(crate) fn setup_with(&self, requests: &[String]) -> RunSetup {
        let scripted = |client| ScriptedRequest {
            at: Duration::ZERO,
            client,
            op: None,
            node: None,
            ask: Operation::Audit,
        };
        let scripted: Vec<ScriptedRequest> = (1..=requests.len() as u16).map(scripted).collect();
        let list = scripted.iter().zip(requests).map(|(entry, call)| (entry, Some(call.as_str())));
        let mut workload: Arc<dyn Workload> =
            requests::from_list(list).expect("each has its own client");
        let errors = Arc::get_mut(&mut workload).expect("it is new").learn(&self.catalog.words);
        assert!(errors.is_empty(), "a request that a run has sent can be written: {errors:?}");

        let end = Time::ZERO + LENGTH_MAX;
        let targets = Vec::new();
        let patience = LENGTH_MAX;
        RunSetup {
            workload,
            targets,
            patience,
            until: end,
            heal_at: None,
            end,
            ..(*self.setup).clone()
        }
    }

    /// Runs a schedule without checks. An error is a clause about the exception of a program.
    pub(crate) fn outcome(&self, setup: &RunSetup, schedule: Schedule) -> Result<Outcome, String> {
        let seed = seed(schedule.shifted);
        let setup = setup.following(schedule);
        let run = || {
            let mut signals = SignalList(Vec::new());
            let mut simulation = self.configured.simulation(setup.clone());
            simulation.limit(EVENTS_MAX);
            simulation.reset(seed, Recording::HashOnly);
            simulation.run(&mut signals);
            signals
        };
        match catch_unwind(AssertUnwindSafe(|| independently(run)))
            .map_err(Box::<dyn Any + Send>::downcast::<ProgramFailure>)
        {
            Ok(signals) => Ok(Outcome::of(&signals.0, &self.catalog)),
            Err(Ok(failure)) => Err(describe_exception(&failure.0)),
            Err(Err(other)) => resume_unwind(other),
        }
    }

    /// Makes its runs use only these serial orders, which a search has found to be enough.
    pub(crate) fn restrict_references(&self, orders: &[SerialOrder]) {
        let schedule = self.setup.schedule().expect("the scenario has a schedule").clone();
        let mut outcomes = Table::new();
        for order in orders {
            let outcome = self.outcome(&self.setup, schedule.serial(order));
            outcomes.insert(order.clone(), outcome.map(Arc::new));
        }
        let references = Arc::new(References { schedule, outcomes });
        for check in &self.checks {
            _ = check.references.set(Some(Arc::clone(&references)));
        }
    }

    /// Runs every serial order of the scenario's own schedule, if it has one.
    pub(super) fn references(&self) -> Option<Arc<References>> {
        let schedule = self.setup.schedule()?.clone();
        let fault_free = RunSetup { rules: Vec::new(), ..(*self.setup).clone() };
        let mut outcomes = Table::new();
        let run = |order: &SerialOrder| self.outcome(&fault_free, schedule.serial(order));
        for actors in orders(schedule.together.len()) {
            let plain = SerialOrder::of(&actors);
            let outcome = run(&plain).map(Arc::new);
            let others = outcome.as_ref().map(|it| placements(&schedule, &actors, it));
            for order in others.unwrap_or_default() {
                outcomes.insert(order.shifted(), run(&order.shifted()).map(Arc::new));
                outcomes.insert(order.clone(), run(&order).map(Arc::new));
            }
            outcomes.insert(plain.shifted(), run(&plain.shifted()).map(Arc::new));
            outcomes.insert(plain, outcome);
        }
        Some(Arc::new(References { schedule, outcomes }))
    }
}

/// Returns the first line of a program's failure, as a clause.
pub(crate) fn describe_exception(failure: &str) -> String {
    let summary = failure.trim_start_matches(FAILURE_PREFIX).lines().next().unwrap_or_default();
    format!("the program fails with {summary}")
}

impl RunSetup {
    pub(crate) fn following(&self, schedule: Schedule) -> Arc<Self> {
        let mut setup = self.clone();
        if schedule.shifted {
            setup.link.distance += SHIFTED_LATENCY;
        }
        setup.schedule = Attachment::new(Arc::new(schedule));
        Arc::new(setup)
    }
}

struct SignalList(Vec<Signal>);

impl SignalSink for SignalList {
    fn on_signal(&mut self, signal: &Signal) {
        self.0.push(*signal);
    }
}
