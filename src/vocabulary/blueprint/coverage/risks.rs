//! The situations in which a design could fail, and whether any seed of a sweep reached them.
//!
//! ```text
//!   Risk { kind, subject, signs } ──never happened──┬─ the scenario seems written for it ──▶ a warning
//!                                                   └─ otherwise ──────────────────────────▶ `not tried`
//! ```
//!
//! A sign holds if it holds in any seed, so the risks of shards add up to those of the whole sweep.

use super::{
    Subject,
    findings::{FindingKind, ModelFinding},
};
use crate::base::order::Order as _;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// In the order of `not tried`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RiskKind {
    /// Any injected fault, restore or deploy.
    Fault,
    Crash,
    Failover,
    FailedCall,
    Redelivery,
    /// Two executions use one item of a store at the same time.
    Overlap,
    Refusal,
    Branch,
    Compensation,
    CacheHit,
    Execution,
    /// A fault meets work.
    Interruption,
    /// Two executions have the same key of a rule.
    SharedKey,
    /// A handler can end in the way that a rule forbids.
    WatchedOutcome,
}

impl RiskKind {
    /// Returns whether it usually takes a fault.
    pub(crate) fn needs_fault(self) -> bool {
        self < Self::Overlap
    }

    /// Returns the words before its subjects under `not tried`, or `None` if it is always a warning.
    pub(crate) fn phrase(self) -> Option<&'static str> {
        Some(match self {
            Self::Fault => "a fault",
            Self::Crash => "a crash of",
            Self::Failover => "a failover of",
            Self::FailedCall => "a failed call to",
            Self::Redelivery => "a redelivery by",
            Self::Overlap => "an overlap on",
            Self::Refusal => "a refusal by",
            Self::Branch => "the other branch of",
            Self::Compensation => "a compensation in",
            Self::CacheHit => "a cache hit in",
            Self::Execution => "an execution of",
            Self::SharedKey => "a repeated key of",
            Self::Interruption | Self::WatchedOutcome => return None,
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Sign {
    /// The subject was in use, so the risk applies.
    Used,
    Happened,
    /// The store was written.
    Written,
    /// An execution read the store, and then wrote it.
    CheckThenAct,
    /// Something else may keep it from happening: a contended lock, or an idempotency key.
    Guarded,
    /// The faulty component keeps state, and had work before the fault.
    WorkBefore,
    WorkAfter,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Risk {
    pub(crate) kind: RiskKind,
    #[serde(flatten)]
    pub(crate) subject: Subject,
    /// The part of its warning that only the scenario knows.
    pub(crate) detail: String,
    signs: BTreeSet<Sign>,
}

impl Risk {
    pub(crate) fn new(kind: RiskKind, subject: Subject) -> Self {
        Self { kind, subject, detail: String::new(), signs: BTreeSet::new() }
    }

    pub(crate) fn mark(&mut self, sign: Sign, holds: bool) -> &mut Self {
        self.signs.extend(holds.then_some(sign));
        self
    }

    fn has(&self, sign: Sign) -> bool {
        self.signs.contains(&sign)
    }

    /// A fault between two pieces of work tests what a component remembers.
    fn is_untried(&self) -> bool {
        let applies =
            self.has(Sign::Used) && (self.kind != RiskKind::Overlap || self.has(Sign::Written));
        let has_happened =
            self.has(Sign::Happened) || self.has(Sign::WorkBefore) && self.has(Sign::WorkAfter);
        applies && !has_happened && !self.subject.intended
    }

    fn key(&self) -> (RiskKind, usize, &str, &str) {
        (self.kind, self.subject.offset, &self.subject.name, &self.detail)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Risks(Vec<Risk>);

impl Risks {
    /// Sorts the risks, and joins the signs of equal ones.
    pub(crate) fn new(mut all: Vec<Risk>) -> Self {
        all.order_by(|one, other| one.key().cmp(&other.key()));
        all.dedup_by(|later, first| {
            let is_same = later.key() == first.key();
            first.signs.extend(later.signs.iter().filter(|_| is_same));
            is_same
        });
        Self(all)
    }

    /// If some seeds lack their risks, nothing is known of all seeds.
    pub(super) fn add(&mut self, other: Self) {
        let own = std::mem::take(&mut self.0);
        if !own.is_empty() && !other.0.is_empty() {
            *self = Self::new([own, other.0].concat());
        }
    }

    pub(crate) fn untried(&self) -> impl Iterator<Item = &Risk> {
        self.0.iter().filter(|risk| risk.is_untried())
    }

    /// Returns whether a fault rule has met no work.
    pub(crate) fn is_idle_fault(&self, id: &str) -> bool {
        self.untried().any(|risk| risk.kind == RiskKind::Interruption && risk.subject.name == id)
    }

    /// Returns whether the runs had neither an overlap nor a fault.
    fn is_uneventful(&self) -> bool {
        let is_event = |risk: &&Risk| risk.kind <= RiskKind::Overlap;
        !self.0.iter().filter(is_event).any(|risk| risk.has(Sign::Happened))
    }

    pub(crate) fn warning<'a>(&self, risk: &'a Risk) -> Option<ModelFinding<'a>> {
        let Risk { subject, detail, .. } = risk;
        let name = &subject.name;
        let (message, fix) = match risk.kind {
            _ if risk.has(Sign::Guarded) => return None,
            RiskKind::Overlap if risk.has(Sign::CheckThenAct) || self.is_uneventful() => (
                format!(
                    "no two executions overlapped on one {detail} of {name}, so no race on it was tested"
                ),
                "send concurrent requests with fewer distinct values",
            ),
            RiskKind::Interruption => (
                format!("the fault `{name}` interrupted no work: {detail} had none at that time"),
                "inject it while requests run, as with `Before(event: Step(…))`",
            ),
            RiskKind::SharedKey => (
                format!(
                    "{name} saw no repetition: no two executions that cause its events had the same {detail}"
                ),
                "choose a `per` that requests share, repeat its values, provoke a retry",
            ),
            RiskKind::WatchedOutcome => {
                (format!("{name} watches {detail}"), "name that outcome too")
            }
            _ => return None,
        };
        Some(ModelFinding { kind: FindingKind::Warning, subject, message, fix })
    }

    pub(super) fn findings(&self) -> Vec<ModelFinding<'_>> {
        let mut all: Vec<_> = self.untried().filter_map(|risk| self.warning(risk)).collect();
        // Each side of a partition is a risk.
        all.dedup_by(|later, first| later.subject == first.subject);
        all
    }
}
