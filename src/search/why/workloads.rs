//! Derives harder workloads from a scenario's own, as overrides.
//!
//! ```text
//!   more load       an open loop gets a higher rate, and a closed loop more clients
//!   later repeats   each client waits for a long gap between its requests, in a longer run
//! ```
//!
//! The keys stay the same, so more load also means more contention.
//!
//! Limits: a list of `Requests` has no load to multiply, since a copy of a request is a repeat.

use super::Override;
use crate::{
    base::text::source::SyntaxNode,
    search::{prelude::*, scale::Scale},
};

/// The number of requests per client in a run with later repeats.
const SPACED_REQUESTS: u64 = 10;

/// The workload of a scenario, as it is written.
pub(super) struct WrittenWorkload<'a> {
    plan: &'a Plan,
}

/// An entry of `Calls` or `Requests`, or the whole of any other workload.
struct Entry<'a> {
    text: &'a str,
    path: String,
    node: &'a SyntaxNode,
}

impl Entry<'_> {
    fn has(&self, field: &str) -> bool {
        self.node.field(self.text, field).is_some_and(|value| value.text(self.text) != "None")
    }

    fn set(&self, field: &str, value: &dyn ToString) -> Override {
        (format!("{}.{field}", self.path), value.to_string())
    }

    /// Multiplies a number, if it is written.
    fn multiply(&self, field: &str, factor: u64) -> Option<Override> {
        let node = self.node.field(self.text, field)?;
        let (scale, value) = Scale::parse(node.string(self.text).unwrap_or(node.text(self.text)))?;
        Some(self.set(field, &scale.format(value.saturating_mul(factor))))
    }

    /// Replaces its pacing by a few requests per client, with `gap` as the value of `field`.
    fn space_out(&self, field: &str, gap: Duration) -> Vec<Override> {
        let pacing = ["rate", "until"].into_iter().filter(|name| self.has(name));
        let mut sets: Vec<Override> = pacing.map(|name| self.set(name, &"None")).collect();
        sets.push(self.set(field, &gap));
        sets.push(self.set("operations_max", &SPACED_REQUESTS));
        sets
    }
}

impl<'a> WrittenWorkload<'a> {
    pub(super) fn of(plan: &'a Plan) -> Self {
        Self { plan }
    }

    fn name(&self) -> Option<&str> {
        self.plan.tree.root.field(&self.plan.text, "workload")?.name(&self.plan.text)
    }

    fn entries(&self) -> Vec<Entry<'_>> {
        let text = &self.plan.text;
        let Some(node) = self.plan.tree.root.field(text, "workload") else { return Vec::new() };
        let Some(list) = node.items().first() else {
            return vec![Entry { text, path: "workload".to_owned(), node }];
        };
        let entry = |(index, node)| Entry { text, path: format!("workload[0][{index}]"), node };
        list.items().iter().enumerate().map(entry).collect()
    }

    /// Whether its clients repeat calls on purpose.
    pub(super) fn has_repeats(&self) -> bool {
        self.entries().iter().any(|entry| entry.has("repeats"))
    }

    /// Returns the overrides that multiply the load, or none if it cannot be multiplied.
    pub(super) fn with_load(&self, factor: u64) -> Vec<Override> {
        assert!(factor > 1, "a factor of {factor} adds no load");
        let clients_default = match self.name() {
            Some("Requests") => return Vec::new(),
            Some("Calls") => 1,
            _ => u64::from(self.plan.setup.workload.clients()),
        };

        let mut sets = Vec::new();
        // A follower has the load of the entry that it follows.
        for entry in self.entries().iter().filter(|entry| !entry.has("follows")) {
            if let Some(rate) = entry.multiply("rate", factor) {
                sets.push(rate);
                sets.extend(entry.multiply("operations_max", factor));
            } else {
                let unwritten = || entry.set("clients", &(clients_default * factor));
                sets.push(entry.multiply("clients", factor).unwrap_or_else(unwritten));
            }
        }
        sets
    }

    /// Returns the overrides that add idle time to the end of the run, or none if it has that much.
    pub(super) fn with_idle_time(&self, time: Duration) -> Vec<Override> {
        let run = &self.plan.scenario.run;
        let tail = run.quiet_tail.unwrap_or(Duration::ZERO);
        let lengthen = |(path, length): (&str, Duration)| {
            let nanos = length.as_nanos().saturating_add(time.as_nanos());
            (path.to_owned(), Duration::from_nanos(nanos).to_string())
        };
        let lengths = [("run.for", run.r#for), ("run.quiet_tail", tail)];
        lengths.into_iter().filter(|_| tail < time).map(lengthen).collect()
    }

    /// Returns the overrides that put `gap` between a request and its repeat, or none if no request
    /// can repeat. Without `repeats`, any two calls may have the same key.
    pub(super) fn with_gap(&self, gap: Duration) -> Vec<Override> {
        let entries = self.entries();
        let has_repeats = self.has_repeats();
        let gaps = |count: u64| gap.as_nanos().saturating_mul(count);

        let mut sets = Vec::new();
        for (index, entry) in (0..).zip(&entries) {
            match self.name() {
                Some("Requests") if self.plan.catalog.is_system() => {
                    sets.push(entry.set("at", &Duration::from_nanos(gaps(index))));
                }
                Some("Calls") if has_repeats && !entry.has("repeats") => {}
                Some("Calls") if entry.has("follows") => sets.push(entry.set("after", &gap)),
                Some("Calls") => sets.extend(entry.space_out("think", gap)),
                Some("Charges") if entry.has("again") => {
                    sets.extend(entry.space_out("within", gap));
                }
                _ => {}
            }
        }

        if !sets.is_empty() {
            let scenario = &self.plan.scenario;
            let growth = gaps(SPACED_REQUESTS + entries.len() as u64);
            let length = scenario.run.r#for.as_nanos().saturating_add(growth);
            sets.push(("run.for".to_owned(), Duration::from_nanos(length).to_string()));
        }
        sets
    }
}
