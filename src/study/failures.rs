//! The smallest failing seeds of a study's cells, and the commands that reproduce them.
//!
//! ```text
//!   policy every 10 ms: seed 2 violates recovery.acknowledged
//!     splitbrain run reports/studies/fsync_policy/scenario.ron@2 --set 'protocol.acknowledge=Interval("10ms")'
//! ```
//!
//! A cell keeps each seed that is the first to violate some property, so that every measured rate of
//! violations has an example. The first of them is its smallest failing seed.

use super::{grid::GridCell, table::StudyResults};
use crate::{
    base::text::{
        plural::join_with_and,
        sanitize::{sanitize, sanitize_lines},
    },
    search::summary::run_command,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A seed, with the properties that it violates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailingSeed {
    /// The seed.
    pub seed: u64,
    /// The names of the properties.
    pub properties: Vec<String>,
}

impl FailingSeed {
    /// Appends this seed to smaller ones, if it violates a property that none of them does.
    pub(super) fn append_if_new(self, smaller: &mut Vec<Self>) {
        let is_known = |property| smaller.iter().any(|it| it.properties.contains(property));
        if !self.properties.iter().all(is_known) {
            smaller.push(self);
        }
    }
}

impl StudyResults<'_> {
    /// Lists the failing seeds of all cells, each with its command. It is empty if there are none.
    pub(super) fn failing_seeds(&self) -> String {
        let mut text = String::new();
        for (cell, measured) in self.cells.iter().zip(self.measured) {
            let axes = self.study.axes.iter().zip(self.labels(cell));
            let point: Vec<String> =
                axes.map(|(axis, label)| format!("{} {label}", sanitize(&axis.name))).collect();
            let point = if point.is_empty() { String::new() } else { point.join(", ") + ": " };
            for FailingSeed { seed, properties } in &measured.failing {
                let names = sanitize(&join_with_and(properties));
                let command = sanitize_lines(&run_command(self.scenario, *seed, &cell.edits));
                text += &format!("{point}seed {seed} violates {names}\n  {command}\n");
            }
        }
        text
    }

    pub(super) fn failing_seeds_json(&self, cell: &GridCell, failing: &[FailingSeed]) -> Value {
        let object = |FailingSeed { seed, properties }: &FailingSeed| {
            let reproduce = run_command(self.scenario, *seed, &cell.edits);
            json!({ "seed": seed.to_string(), "properties": properties, "reproduce": reproduce })
        };
        failing.iter().map(object).collect()
    }
}
