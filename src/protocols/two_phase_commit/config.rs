//! The settings of two-phase commit together with what the workload adds, and their validation.
//!
//! ```text
//!   Settings ── bind(the workload's accounts) ──▶ Config ──▶ errors · idle settings
//! ```

use super::settings::*;
use crate::{
    base::{model_version::Correction, settings::Described as _},
    engine::api::declarations::LoadContext,
    protocols::prelude::*,
};
use serde::{Deserialize, Deserializer};
use std::{
    fmt,
    ops::{Deref, RangeInclusive},
};

/// The configuration of the protocol.
#[derive(Clone, Default)]
pub struct Config {
    settings: Settings,
    /// The accounts that the workload names, if it may send audits.
    pub(super) audited: Option<Vec<RangeInclusive<u32>>>,
}

impl From<Settings> for Config {
    fn from(settings: Settings) -> Self {
        Self { settings, audited: None }
    }
}

impl Deref for Config {
    type Target = Settings;

    fn deref(&self) -> &Settings {
        &self.settings
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings.fmt(f)
    }
}

impl<'de> Deserialize<'de> for Config {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Settings::deserialize(deserializer).map(Self::from)
    }
}

impl Config {
    pub(super) fn bind(&self, context: &LoadContext<'_>) -> Option<Self> {
        // A workload that does not list its requests may send any.
        let may_audit =
            context.requests.is_empty() || context.requests.contains(&RequestKind::Audit);
        (may_audit && context.version.has(Correction::AuditsRead))
            .then(|| Self { audited: Some(context.accounts.to_vec()), ..self.clone() })
    }

    #[inline]
    pub(super) fn has_work_rounds(&self) -> bool {
        self.work == WorkRound::First || self.audited.is_some()
    }

    /// Whether participants can know a transaction number that is not in the coordinator's log.
    /// Presumed commit logs each one before `Prepare`.
    pub(super) fn needs_epochs(&self) -> bool {
        self.ids == IdScheme::Counter
            && (self.presume != Presumption::Commit || self.has_work_rounds())
    }

    /// Returns the invalid settings.
    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut errors = self.refused();
        let mut report = |field, reason: String| errors.push(BadSetting { field, reason });
        for (field, reason) in self.contradictions() {
            report(field, reason.to_owned());
        }
        if let RefusalRule::Always(names) = &self.refuse {
            let known = |name: &String| (1..=self.participants).any(|p| *name == format!("p{p}"));
            for name in names.iter().filter(|name| !known(name)) {
                report("refuse", format!("`refuse` names `{name}`, which is not a participant"));
            }
        }
        errors
    }

    /// Returns each setting that makes no sense with the others, and the reason.
    fn contradictions(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let is_variant = self.begin != Initiator::Coordinator;
        let is_cooperative = self.termination == Termination::Cooperative;
        let guesses = self.in_doubt != InDoubtPolicy::Wait;
        let forgets = self.outcomes == OutcomeRetention::Forgotten;
        let rules = [
            (
                is_variant && self.enlist != Enlistment::All,
                "begin",
                "`begin: ResourceManager` requires `enlist: All`, because the participant that \
                 starts the commit must take part in it",
            ),
            (
                is_variant && (self.work == WorkRound::First || self.ids == IdScheme::Counter),
                "begin",
                "`begin: ResourceManager` requires `work: InPrepare` and `ids: Request`, because a \
                 participant prepares before the coordinator knows of the transaction",
            ),
            (
                is_variant && (guesses || forgets),
                "begin",
                "`begin: ResourceManager` requires `in_doubt: Wait` and `outcomes: Kept`, because \
                 the first participant answers the client from its own outcome",
            ),
            (
                is_cooperative && self.read_only_votes == ReadOnlyVotes::On,
                "termination",
                "`termination: Cooperative` requires `read_only_votes: Off`: a read-only \
                 participant logs nothing, so it would tell its peers that it had voted No",
            ),
            (
                is_cooperative && (guesses || forgets),
                "termination",
                "`termination: Cooperative` requires `in_doubt: Wait` and `outcomes: Kept`: a \
                 participant that has guessed or forgotten the outcome cannot tell it to its peers",
            ),
            (
                self.conflict != ConflictPolicy::Refuse && self.work != WorkRound::First,
                "conflict",
                "`conflict: Wait` requires `work: First`, because a participant does not wait \
                 while it votes",
            ),
            (
                forgets && matches!(self.presume, Presumption::Commit | Presumption::Mixed),
                "outcomes",
                "`outcomes: Forgotten` requires `presume: Abort` or `Nothing`: under presumed \
                 commit, a participant must remember an abort that overtakes its `Prepare`",
            ),
        ];
        rules.into_iter().filter(|(applies, ..)| *applies).map(|(_, field, reason)| (field, reason))
    }

    /// Returns the settings that have no effect given the other values.
    pub(super) fn ineffective_settings(&self) -> Vec<UnusedSetting> {
        let is_passive = !self.do_participants_ask() && self.in_doubt == InDoubtPolicy::Wait;
        UnusedSetting::among(&[
            (
                !self.has_work_rounds(),
                "work_limit",
                "only audits have a work round with `work: InPrepare`, and the workload sends none",
            ),
            (
                self.outcomes == OutcomeRetention::Kept,
                "unknown",
                "no participant answers `Unknown` with `outcomes: Kept`",
            ),
            (is_passive, "inquiry_interval", "no participant asks with `termination: Scan`"),
        ])
    }

    /// Returns the properties that no run with these settings exercises.
    pub(super) fn unreachable_properties(&self) -> Vec<UnreachableProperty> {
        let mut unreachable = Vec::new();
        if self.conflict == ConflictPolicy::Refuse {
            let reason = "no transaction waits for a lock with `conflict: Refuse`";
            unreachable.push(UnreachableProperty::certain("no_deadlock", reason));
        }
        if self.in_doubt == InDoubtPolicy::Wait && self.outcomes == OutcomeRetention::Kept {
            let reason = "no participant guesses or forgets an outcome";
            unreachable.push(UnreachableProperty::certain("heuristics.reported", reason));
        }
        unreachable
    }
}
