//! The faults that an exception to a guarantee names, matched against a loaded scenario.
//!
//! ```text
//!   "FailForce with failed_sync: ReadAsNew" ──▶ [Class(FailForce), FailedSync(ReadAsNew)] ──▶ RunSetup
//! ```
//!
//! The released `Exception` names its faults in scenario syntax, and only this module reads those
//! names. A scenario's text is never searched, so a title or a comment cannot add a fault.
//!
//! Limits: a name without any word that this module knows matches no scenario.

use crate::{
    engine::{
        api::guarantees::{
            ADVERSARIAL_LATENCY, CLIENT_LOSS, CLIENT_RETRIES, CRASH_LOOP, LOSS_AT_TWO_NODES,
        },
        faults::{FaultClass, FaultRule},
        network::{Link, latency::LatencyModel},
        sim::clock::ClockSkew,
        storage::device::FailedSync,
    },
    scenario::{prelude::*, run::RuleReport},
};

/// The number of crashes from which a run has a crash loop.
const CRASH_LOOP_MIN: u64 = 3;

/// The classes that `Crash` stands for.
const CRASHES: &[FaultClass] = &[FaultClass::Crash, FaultClass::ProcessCrash, FaultClass::Wipe];

/// One entry of an exception's `faults`. It applies if all of its parts do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExceptionFault {
    pub(crate) parts: Vec<FaultPart>,
}

/// A fault rule or a setting that an exception needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultPart {
    /// A rule of one of these classes, written or drawn by chaos.
    Class(&'static [FaultClass]),
    /// A rule that crashes a node and never restarts it.
    PermanentCrash,
    /// Chaos crashes a node many times in a row.
    CrashLoop,
    /// The rules can make more than one node lose synced data.
    LossAtTwoNodes,
    FailedSync(FailedSync),
    ClientRetries,
    ClientLoss,
    AdversarialLatency,
    LinkLoss,
    LinkDuplication,
    LinkReplay,
    LinkCorruption,
    ClockOffset,
    ClockDeviation,
    ClockDrift,
    ClientClockOffset,
}

impl ExceptionFault {
    pub(crate) fn named(name: &str) -> Self {
        let parts = match name {
            CLIENT_RETRIES => vec![FaultPart::ClientRetries],
            CLIENT_LOSS => vec![FaultPart::ClientLoss],
            ADVERSARIAL_LATENCY => vec![FaultPart::AdversarialLatency],
            CRASH_LOOP => vec![FaultPart::CrashLoop],
            LOSS_AT_TWO_NODES => vec![FaultPart::LossAtTwoNodes],
            _ => super::words(name).filter_map(FaultPart::named).collect(),
        };
        Self { parts }
    }

    /// Returns whether some run of the scenario can have this fault.
    pub(crate) fn may_occur(&self, setup: &RunSetup) -> bool {
        !self.parts.is_empty() && self.parts.iter().all(|part| part.may_occur(setup))
    }

    /// Returns whether a run with these reports and this many crashes has had the fault.
    pub(crate) fn has_occurred(
        &self,
        setup: &RunSetup,
        reports: &[RuleReport],
        crashes: u64,
    ) -> bool {
        let fired = || reports.iter().filter(|report| 0 < report.counts.fired);
        let has_occurred = |part: &FaultPart| match part {
            FaultPart::Class(classes) => {
                fired().filter_map(RuleReport::fault_class).any(|class| classes.contains(&class))
            }
            FaultPart::PermanentCrash => {
                let mut rules = setup.rules.iter().filter(|rule| part.is_injected_by(rule));
                rules.any(|rule| fired().any(|report| report.id == rule.id))
            }
            FaultPart::CrashLoop => CRASH_LOOP_MIN <= crashes,
            setting => setting.may_occur(setup),
        };
        !self.parts.is_empty() && self.parts.iter().all(has_occurred)
    }
}

impl FaultPart {
    /// Returns the part that a word of scenario syntax stands for.
    fn named(word: &str) -> Option<Self> {
        use FaultClass::*;
        Some(match word {
            "Crash" => Self::Class(CRASHES),
            "Wipe" => Self::Class(&[Wipe]),
            "KeepCache" => Self::Class(&[ProcessCrash]),
            "Pause" => Self::Class(&[Pause]),
            "Slow" => Self::Class(&[Slow, SlowDisk]),
            "StallDisk" => Self::Class(&[StallDisk]),
            "FailForce" => Self::Class(&[FailForce]),
            "BadDisk" => Self::Class(&[Lie, FullDisk, SlowDisk, Rot, Misdirect]),
            "Lies" => Self::Class(&[Lie]),
            "Full" => Self::Class(&[FullDisk]),
            "Rots" => Self::Class(&[Rot]),
            "Misdirects" => Self::Class(&[Misdirect]),
            "Cut" | "Partition" => Self::Class(&[Cut]),
            "SlowLink" => Self::Class(&[SlowLink]),
            "JumpClock" => Self::Class(&[JumpClock]),
            "Lose" => Self::Class(&[Lose]),
            "Delay" => Self::Class(&[Delay]),
            "Duplicate" => Self::Class(&[Duplicate]),
            "forever" => Self::PermanentCrash,
            "LostWithTheNode" => Self::FailedSync(FailedSync::LostWithTheNode),
            "ReadAsNew" => Self::FailedSync(FailedSync::ReadAsNew),
            "ReadAsOld" => Self::FailedSync(FailedSync::ReadAsOld),
            "loss" => Self::LinkLoss,
            "duplication" => Self::LinkDuplication,
            "replay" => Self::LinkReplay,
            "corruption" => Self::LinkCorruption,
            "offset_max" => Self::ClockOffset,
            "offset_deviation" => Self::ClockDeviation,
            "drift_max" => Self::ClockDrift,
            "client_offset_max" => Self::ClientClockOffset,
            _ => return None,
        })
    }

    /// Returns whether this is a part that a fault rule injects, and the rule does.
    pub(crate) fn is_injected_by(self, rule: &FaultRule) -> bool {
        match self {
            Self::Class(classes) => classes.contains(&rule.what.fault_class()),
            Self::PermanentCrash => rule.what.is_permanent_crash(),
            _ => false,
        }
    }

    pub(crate) fn may_occur(self, setup: &RunSetup) -> bool {
        let has_on_a_link = |chance: fn(&Link) -> Probability| {
            let mut links = setup.links.iter().map(|(_, link)| link).chain([&setup.link]);
            links.any(|link| chance(link) != Probability::NEVER)
        };
        match self {
            // Chaos has a rule of each class that it draws.
            Self::Class(_) | Self::PermanentCrash => {
                setup.rules.iter().any(|rule| self.is_injected_by(rule))
            }
            Self::CrashLoop => {
                let drawn = &setup.rules[setup.written_rules().len()..];
                setup.ablated == 0 && drawn.iter().any(|it| Self::Class(CRASHES).is_injected_by(it))
            }
            Self::LossAtTwoNodes => may_lose_data_at_two_nodes(setup),
            Self::FailedSync(result) => setup.geometry.failed_sync == result,
            Self::ClientRetries => !setup.manners.pauses.is_empty(),
            Self::ClientLoss => setup.client_link.loss != Probability::NEVER,
            Self::AdversarialLatency => setup.weather != LatencyModel::Measured,
            Self::LinkLoss => has_on_a_link(|link| link.loss),
            Self::LinkDuplication => has_on_a_link(|link| link.duplication),
            Self::LinkReplay => has_on_a_link(|link| link.replay),
            Self::LinkCorruption => has_on_a_link(|link| link.corruption),
            Self::ClockOffset => !setup.clocks.offset_max.is_zero(),
            Self::ClockDeviation => !setup.clocks.offset_deviation.is_zero(),
            Self::ClockDrift => setup.clocks.drift_max != ClockSkew::default().drift_max,
            Self::ClientClockOffset => !setup.client_offset_max.is_zero(),
        }
    }
}

fn may_lose_data_at_two_nodes(setup: &RunSetup) -> bool {
    let loses_data = |rule: &&FaultRule| match rule.what.fault_class() {
        FaultClass::Wipe | FaultClass::Lie => true,
        FaultClass::FailForce => setup.geometry.failed_sync == FailedSync::ReadAsNew,
        _ => false,
    };
    let mut targets = setup.rules.iter().filter(loses_data).map(|rule| rule.what.nodes());
    let Some(first) = targets.next() else { return false };
    first.len() != 1 || targets.any(|other| other != first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_of_a_built_in_exception_is_known() {
        for protocol in Registry::built_in().nameable_protocols() {
            for name in protocol.promises().exceptions.iter().flat_map(|it| it.faults) {
                assert!(!ExceptionFault::named(name).parts.is_empty(), "{name}");
            }
        }
    }
}
