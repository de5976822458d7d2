//! The failures that follow from a protocol's design, so that no search for a fix need go on.
//!
//! ```text
//!   TwoPhaseCommit + no_blocking ──▶ why it cannot hold, and the chapter that discusses it
//!   any other property outside a protocol's guarantees ──▶ that it is not one of them
//! ```
//!
//! An exception to a guarantee depends on a setting or a fault (`exceptions`). These do not.

use super::{plan::Plan, registry::Registry};

/// A weakness of a design, and the properties that show it.
struct Weakness {
    protocol: &'static str,
    properties: &'static [&'static str],
    reason: &'static str,
    chapter: &'static str,
}

const SAGA_ANOMALIES: &[&str] = &["saga.dirty_read", "saga.lost_update"];
const NO_ISOLATION: &str = "The lack of isolation is inherent in sagas: each step commits at once, so \
                            other sagas see its effects before they may be compensated.";

const WEAKNESSES: [Weakness; 3] = [
    Weakness {
        protocol: "TwoPhaseCommit",
        properties: &["no_blocking"],
        reason: "Blocking is inherent in two-phase commit: a participant that has voted yes cannot \
                 decide alone, so it waits until it reaches a node that knows the decision.",
        chapter: "protocols/two_phase_commit.md",
    },
    Weakness {
        protocol: "SagaOrchestration",
        properties: SAGA_ANOMALIES,
        reason: NO_ISOLATION,
        chapter: "protocols/saga_orchestration.md",
    },
    Weakness {
        protocol: "SagaChoreography",
        properties: SAGA_ANOMALIES,
        reason: NO_ISOLATION,
        chapter: "protocols/saga_choreography.md",
    },
];

/// Why a protocol does not keep a property.
pub(crate) struct Inherent {
    pub(crate) reason: String,
    /// The argument of `explain` that says more.
    pub(crate) topic: String,
}

impl Plan {
    /// Returns the known weakness of the design that violates a property.
    pub(crate) fn weakness(&self, registry: &Registry, property: &str) -> Option<Inherent> {
        let is_about =
            |it: &&Weakness| it.protocol == self.protocol && it.properties.contains(&property);
        let weakness = WEAKNESSES.iter().find(is_about)?;
        // With an omitted step, that step is the likelier cause.
        if self.setup.ablated != 0 || !registry.is_built_in(&self.protocol) {
            return None;
        }
        Some(Inherent { reason: weakness.reason.to_owned(), topic: weakness.chapter.to_owned() })
    }

    /// Says so if the protocol declares guarantees, and the property is not among them.
    pub(crate) fn missing_guarantee(
        &self,
        registry: &Registry,
        property: &str,
    ) -> Option<Inherent> {
        let protocol = registry.protocols().find(|known| known.name() == self.protocol)?;
        let guaranteed = protocol.promises().properties;
        // A system's guarantees depend on its design. Rules and panics are no declared properties.
        let mut declared = registry.checks().iter().flat_map(|check| check.properties);
        if guaranteed.is_empty()
            || guaranteed.contains(&property)
            || self.catalog.is_system()
            || !declared.any(|known| known.name == property)
        {
            return None;
        }
        let reason = format!("{property} is not one of the guarantees of {}.", self.protocol);
        Some(Inherent { reason, topic: self.protocol.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::assets::BOOK;

    #[test]
    fn each_weakness_names_checked_properties_outside_the_guarantees_and_a_chapter() {
        let registry = Registry::built_in();
        for Weakness { protocol, properties, chapter, .. } in WEAKNESSES {
            let factory = registry.protocols().find(|known| known.name() == protocol);
            let guaranteed = factory.expect("the protocol is built in").promises().properties;
            for property in properties {
                let mut declared = registry.checks().iter().flat_map(|check| check.properties);
                assert!(declared.any(|known| known.name == *property), "{property}");
                assert!(!guaranteed.contains(property), "{protocol} guarantees {property}");
            }
            assert!(BOOK.files().iter().any(|(page, _)| *page == chapter), "{chapter}");
        }
    }
}
