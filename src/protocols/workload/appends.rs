//! Appends: clients append items to streams or queues.
//!
//! ```text
//!   Appends(clients: 1, rate: "20/s", keys: 4)       item = client · 1,000,000 + its number
//! ```
//!
//! Values are unique over the run, so that a checker can tell a lost item from a repeated one.
//! Limits: a million items per client.

use super::pacing::{InQuietTail, OPERATIONS_MAX, PacingSettings, paced_workload, unique_value};
use crate::{
    base::quantity::Rate, engine::events::request_kinds::RequestKind,
    protocols::workload::prelude::*,
};
use serde::Deserialize;
use std::sync::Arc;

/// The workload's registry entry.
pub(super) const ENTRY: WorkloadEntry =
    WorkloadEntry { name: "Appends", summary: "clients append items to streams", build };

crate::settings! {
    /// Settings of the `Appends` workload.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(super) struct Appends {
        /// The number of clients.
        #[serde(default = "one")]
        clients: u16 => Bounds::from(1),
        /// The request rate of each client.
        rate: Rate,
        /// The number of streams.
        #[serde(default = "one_key")]
        keys: u32 => Bounds::from(1),
        /// The time at which clients start, which lets nodes warm up first.
        #[serde(default)]
        from: Duration,
        /// The time at which clients stop issuing requests.
        #[serde(default)]
        until: Option<Duration>,
        /// Whether clients that start before the quiet tail continue in it.
        #[serde(default)]
        in_quiet_tail: InQuietTail,
    }
}

fn one() -> u16 {
    1
}

fn one_key() -> u32 {
    1
}

fn build(text: &str, named: &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    let settings: Appends = named.settings(text)?;
    paced_workload(&settings, settings.clone(), named)
}

impl From<&Appends> for PacingSettings {
    fn from(settings: &Appends) -> Self {
        let Appends { clients, rate, from, until, in_quiet_tail, .. } = *settings;
        let operations_max = OPERATIONS_MAX;
        Self {
            clients,
            rate: Some(rate),
            think: None,
            operations_max,
            is_counted: false,
            from,
            until,
            in_quiet_tail,
        }
    }
}

impl OperationGenerator for Appends {
    fn kinds(&self) -> Vec<RequestKind> {
        vec![RequestKind::Append]
    }

    fn operation(&self, draw: &mut OperationRng<'_>) -> Operation {
        let key = draw.below("key", u64::from(self.keys)) as u32;
        Operation::Append { key, value: unique_value(draw) as i64 - 1 }
    }
}
