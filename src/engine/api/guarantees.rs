//! A protocol's guarantees: its properties, and the settings and faults that void them.
//!
//! ```text
//!   Guarantees ── properties ──────────────────────┐
//!              └─ exceptions: (predicate, details) ┴─(settings, faults)──▶ properties in force
//! ```
//!
//! Each protocol declares its guarantees once. `explain`, the book and the randomized-settings
//! tests all read that declaration, so they cannot disagree. An exception pairs a predicate on the
//! typed settings with a description; parsing conditions from text would require a second language.
//!
//! Each exception cites seeds that demonstrate it, or explains why none can exist. This keeps
//! protocols from disclaiming properties that actually hold.
//!
//! Limits: faults are identified by their names in scenario files, such as `Pause`, `Lies` or
//! `drift_max`. `A with B` needs both. `scenario/exceptions/fault.rs` has the names.

use crate::{base::ids::NodeId, engine::events::request_kinds::RequestKind};

/// The name for client retries in the list of faults that void a guarantee.
pub const CLIENT_RETRIES: &str = "clients: (retry: …)";

/// A node that crashes and never restarts.
pub(crate) const DOWN_FOREVER: &str = r#"down: "forever""#;

/// Message loss between clients and nodes.
pub(crate) const CLIENT_LOSS: &str = "client: (loss: …)";

/// A failed fsync whose data stays readable. It leaves a gap in the log, so a later power failure
/// loses all log records after the gap, although they were acknowledged as durable.
pub(crate) const FAILED_SYNC_READ_AS_NEW: &str = "FailForce with failed_sync: ReadAsNew";

/// Latencies that are sampled adversarially, as they are by default with `swarm: PerSeed`.
pub(crate) const ADVERSARIAL_LATENCY: &str = "weather: any but Measured";

/// A node that crashes many times in a row, as it can with chaos.
pub(crate) const CRASH_LOOP: &str = "a crash loop";

/// Faults that can lose synced data on more than one node.
pub(crate) const LOSS_AT_TWO_NODES: &str = "Wipe, Lies or ReadAsNew at two nodes";

/// Bit rot on a disk that is also full at some time.
pub(crate) const ROT_WITH_FULL_DISK: &str = "Rots with Full";

/// The guarantees of a protocol whose settings have type `Config`.
pub struct Guarantees<Config: 'static> {
    /// The guaranteed properties, as their checkers name them.
    pub properties: &'static [&'static str],
    /// The conditions under which a property may be violated.
    pub exceptions: &'static [ConditionalException<Config>],
}

/// An exception to a guarantee, with a predicate for the settings to which it applies.
pub type ConditionalException<Config> = (fn(&Config) -> bool, Exception);

/// Settings and faults under which some properties are not guaranteed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exception {
    /// The properties that need not hold.
    pub breaks: &'static [&'static str],
    /// The settings in scenario syntax; empty if the exception applies to all.
    pub settings: &'static str,
    /// The faults in scenario syntax, any one of which suffices; empty if none is needed.
    pub faults: &'static [&'static str],
    /// A one-sentence explanation.
    pub why: &'static str,
    /// The evidence that these properties can be violated.
    #[doc(alias = "evidence")]
    pub shown: ViolationEvidence,
}

/// Evidence that a property can be violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViolationEvidence {
    /// Runs, such as `outbox/id_gap@1`, that together violate all the listed properties.
    By(&'static [&'static str]),
    /// The reason that no run can demonstrate a violation.
    Never(&'static str),
}

impl Exception {
    /// Creates an exception that applies under any settings, given one of these faults.
    pub const fn with(
        faults: &'static [&'static str],
        breaks: &'static [&'static str],
        why: &'static str,
        evidence: &'static [&'static str],
    ) -> Self {
        Self { breaks, settings: "", faults, why, shown: ViolationEvidence::By(evidence) }
    }

    /// Formats the explanation and its evidence.
    pub fn reason(&self) -> String {
        match self.shown {
            ViolationEvidence::By(addresses) => {
                format!("{} See {}.", self.why, addresses.join(", "))
            }
            ViolationEvidence::Never(why) => format!("{} {why}", self.why),
        }
    }

    /// Formats the settings and faults under which the exception applies.
    pub fn condition(&self) -> String {
        let faults = self.faults.join(" or ");
        match (self.settings, faults.as_str()) {
            ("", faults) => faults.to_owned(),
            (settings, "") => settings.to_owned(),
            (settings, faults) => format!("{settings}, and {faults}"),
        }
    }
}

impl<Config> Guarantees<Config> {
    /// No declared guarantees.
    pub const NONE: Self = Self { properties: &[], exceptions: &[] };

    /// Returns the properties that must hold under these settings and possible faults.
    pub fn standing(&self, config: &Config, may_occur: &dyn Fn(&str) -> bool) -> Vec<&'static str> {
        let mut in_force = self.properties.to_vec();
        for (applies, exception) in self.exceptions {
            if applies(config) {
                exception.remove_voided(&mut in_force, may_occur);
            }
        }
        in_force
    }
}

impl Exception {
    /// Removes the properties that this exception voids, given the possible faults.
    fn remove_voided(&self, properties: &mut Vec<&'static str>, may_occur: &dyn Fn(&str) -> bool) {
        if self.has_its_fault(may_occur) {
            properties.retain(|property| !self.breaks.contains(property));
        }
    }

    /// Whether one of this exception's faults may occur, or it needs none.
    pub(crate) fn has_its_fault(&self, may_occur: &dyn Fn(&str) -> bool) -> bool {
        self.faults.is_empty() || self.faults.iter().any(|fault| may_occur(fault))
    }
}

/// What a scenario does to a protocol, apart from choosing its settings.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ScenarioInputs<'a> {
    /// Whether the scenario has a fault rule, or chaos.
    pub has_faults: bool,
    /// The kinds of request that the workload may send; empty if they are unknown.
    pub requests: &'a [RequestKind],
    /// The nodes that the faults can restart.
    pub(crate) restarted: &'a [NodeId],
}

/// A property that a protocol does not exercise under some settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnreachableProperty {
    pub(crate) property: &'static str,
    pub(crate) reason: &'static str,
    pub(crate) is_certain: bool,
}

impl UnreachableProperty {
    /// No run can exercise the property. `reason` is a clause: `no step changes a balance`.
    pub const fn certain(property: &'static str, reason: &'static str) -> Self {
        Self { property, reason, is_certain: true }
    }

    /// Nothing in the scenario aims at the property, but a run might still reach it. It is reported
    /// as not applicable only by a sweep in which no seed did.
    pub const fn likely(property: &'static str, reason: &'static str) -> Self {
        Self { property, reason, is_certain: false }
    }
}

/// A protocol's guarantees, independent of its settings type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GuaranteeInfo {
    /// The guaranteed properties, as their checkers name them.
    pub properties: Vec<&'static str>,
    /// The conditions under which a property may be violated.
    pub exceptions: Vec<Exception>,
}

impl<Config> From<&Guarantees<Config>> for GuaranteeInfo {
    fn from(guarantees: &Guarantees<Config>) -> Self {
        Self {
            properties: guarantees.properties.to_vec(),
            exceptions: guarantees.exceptions.iter().map(|(_, exception)| *exception).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO: Exception = Exception {
        breaks: &["b"],
        settings: "copies: 1",
        faults: &["Wipe", "Lies"],
        why: "",
        shown: ViolationEvidence::By(&[]),
    };
    const GUARANTEES: Guarantees<u8> =
        Guarantees { properties: &["a", "b"], exceptions: &[(|copies| *copies == 1, TWO)] };

    #[test]
    fn an_exception_needs_its_settings_and_one_of_its_faults() {
        assert_eq!(GUARANTEES.standing(&1, &|fault| fault == "Lies"), ["a"]);
        assert_eq!(GUARANTEES.standing(&1, &|fault| fault == "Crash"), ["a", "b"]);
        assert_eq!(GUARANTEES.standing(&2, &|_| true), ["a", "b"]);
    }
}
