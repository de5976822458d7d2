//! Infers the checks that apply to a node log from the facts in it.
//!
//! A log whose header lists its checks needs no inference.

use crate::{
    checkers::prelude::*,
    engine::events::{
        custom::CustomType as _,
        facts::{Purged, RefersTo},
    },
    vocabulary::{
        patterns::{Credited, Dated, Debited, Happened, Leads, Projects, Saw, Took},
        system::{EventCommitted, RowCommitted},
    },
};

/// The check that each of a protocol's own facts implies.
const CUSTOM_CHECKS: [(u32, &str); 12] = [
    (Happened::INFO.kind, "EventStreams"),
    (Dated::INFO.kind, "TimeTravel"),
    (Projects::INFO.kind, "ReadModels"),
    (Leads::INFO.kind, "OnePrimary"),
    (Saw::INFO.kind, "Isolation()"),
    (Debited::INFO.kind, "Ledgers"),
    (Credited::INFO.kind, "Ledgers"),
    (Took::INFO.kind, "Ownership"),
    (RefersTo::INFO.kind, "SoftDeletes"),
    (Purged::INFO.kind, "SoftDeletes"),
    (RowCommitted::INFO.kind, "EndToEnd"),
    (EventCommitted::INFO.kind, "EndToEnd"),
];

/// Infers the applicable checks from the kinds of facts in the log. A protocol's own facts count
/// only `with_custom`.
pub(super) fn infer_checks(signals: &[Signal], with_custom: bool) -> Vec<String> {
    let mut found: Vec<&str> = Vec::new();
    let mut has_deliveries = false;
    for signal in signals {
        let SignalKind::Stated(_, fact) = signal.what else { continue };
        let check = match fact {
            Fact::Voted(..) | Fact::Decided(..) => "AtomicCommit",
            Fact::Planned { .. } | Fact::SagaEnded(..) => "Saga",
            Fact::Charges { .. } => "Idempotency",
            Fact::Commits { .. } | Fact::Publishes { .. } => "Publication",
            Fact::Logged { .. } | Fact::Recovered(_) => "Recovery",
            Fact::Accepted(_) | Fact::TookEffect(_) => {
                has_deliveries = true;
                continue;
            }
            Fact::Own { kind, .. } if with_custom => {
                let Some((_, check)) = CUSTOM_CHECKS.iter().find(|(of, _)| *of == kind) else {
                    continue;
                };
                check
            }
            _ => continue,
        };
        if !found.contains(&check) {
            found.push(check);
        }
    }
    if found.is_empty() && has_deliveries {
        found.push("Delivery");
    }
    found.into_iter().map(str::to_owned).collect()
}
