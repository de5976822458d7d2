//! Settings of two-phase commit: participants, presumptions and timeouts.
//!
//! ```text
//!   TwoPhaseCommit(participants: 3, presume: Abort, …) ──▶ topology · cohorts · acknowledgements
//! ```
//!
//! Validation rejects contradictory settings. Choices are enums instead of booleans so that
//! scenarios are self-explanatory.

use super::Presume;
use crate::{
    base::{quantity::Probability, settings::Described as _},
    engine::events::facts::Decision,
    protocols::prelude::*,
};
use serde::Deserialize;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// The number of participants (`p1`, `p2`, …).
        pub participants: u16 = 3 => Bounds::from(1).to(60),
        /// The outcome of a transaction that the coordinator has no record of.
        pub presume: Presumption = Presumption::Abort,
        /// Which nodes take part in a transaction.
        pub enlist: Enlistment = Enlistment::Owners,
        /// Whether a participant that changed nothing skips phase 2. Has no effect with
        /// `presume: Nothing`.
        pub read_only_votes: ReadOnlyVotes = ReadOnlyVotes::On,
        /// The termination protocol: which nodes an in-doubt participant asks for the outcome.
        pub termination: Termination = Termination::Coordinator,
        /// Which node begins a transaction.
        pub begin: Initiator = Initiator::Coordinator,
        /// Injected No votes: random, or always from named participants.
        pub refuse: RefusalRule = RefusalRule::Never,
        /// The initial balance of every account.
        pub opening_balance: i64 = 100 => Bounds::SUMMABLE,
        /// How long the coordinator waits for votes before it aborts.
        pub vote_deadline: Duration = Duration::from_millis(100),
        /// How long the coordinator waits for acknowledgements before resending the decision.
        pub resend_interval: Duration = Duration::from_millis(50) => Bounds::LONGER_THAN_NOTHING,
        /// How often an in-doubt participant asks for the outcome.
        pub inquiry_interval: Duration = Duration::from_millis(50) => Bounds::LONGER_THAN_NOTHING,
    }
}

/// The alternative settings that the `why` command tries on a failed run.
pub(super) const ALTERNATIVES: &[Alternative] = &[
    Alternative {
        settings: &[("termination", "Cooperative"), ("read_only_votes", "Off")],
        called: "cooperative termination",
    },
    Alternative {
        settings: &[("presume", "Nothing")],
        called: "basic two-phase commit (no presumption)",
    },
    Alternative { settings: &[("presume", "Abort")], called: "presumed abort" },
    Alternative { settings: &[("presume", "Commit")], called: "presumed commit" },
    Alternative { settings: &[("read_only_votes", "Off")], called: "no read-only votes" },
];

crate::settings! {
    /// The presumed outcome of a transaction that the coordinator has no record of.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Presumption {
        /// No presumption: basic two-phase commit.
        Nothing,
        /// Presumed abort: no record means aborted, so aborts need no acknowledgements.
        Abort,
        /// Presumed commit: no record means committed, so commits need no acknowledgements.
        Commit,
        /// Each transaction picks `Nothing`, `Abort` or `Commit` at random.
        Mixed,
    }

    /// Which nodes take part in a transaction.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Enlist")]
    pub enum Enlistment {
        /// Only the participants that own the affected accounts.
        Owners,
        /// All participants.
        All,
    }

    /// Whether a participant that changed nothing may leave after phase 1.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum ReadOnlyVotes {
        /// A read-only participant skips phase 2.
        On,
        /// A read-only participant prepares and takes part in phase 2.
        Off,
    }

    /// The termination protocol: which nodes an in-doubt participant asks for the outcome.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Termination {
        /// Asks only the coordinator.
        Coordinator,
        /// Asks the coordinator and the other participants.
        Cooperative,
    }

    /// Which node begins a transaction.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Begin")]
    pub enum Initiator {
        /// A dedicated coordinator receives client requests and starts the commit.
        Coordinator,
        /// The first participant prepares and then starts the commit. Decisions are never
        /// acknowledged or forgotten (Gray & Lamport 2006, section 3).
        ResourceManager {
            /// Where the coordinator runs.
            coordinator: CoordinatorPlacement,
        },
    }

    /// Where the coordinator runs when a resource manager starts the commit.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Seat")]
    pub enum CoordinatorPlacement {
        /// On a dedicated node.
        Apart,
        /// On the first participant's node.
        CoLocated,
    }

    /// Injected No votes.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Refuse")]
    pub enum RefusalRule {
        /// Injects no rejections.
        Never,
        /// Each participant votes No with this probability.
        Chance(Probability),
        /// The named participants always vote No.
        Always(Vec<String>),
    }
}

/// The coordinator's node, which it may share with the first participant.
pub(super) const COORDINATOR: NodeId = NodeId(0);

impl Config {
    fn is_co_located(&self) -> bool {
        self.begin == Initiator::ResourceManager { coordinator: CoordinatorPlacement::CoLocated }
    }

    pub(super) fn participant(&self, index: u16) -> NodeId {
        NodeId(index + u16::from(!self.is_co_located()))
    }

    pub(super) fn owner(&self, account: u32) -> NodeId {
        self.participant((account % u32::from(self.participants)) as u16)
    }

    pub(super) fn cohort(&self, operation: Operation) -> NodeSet {
        match operation {
            Operation::Transfer { from, to, .. } if self.enlist == Enlistment::Owners => {
                NodeSet::of(self.owner(from)).with(self.owner(to))
            }
            _ => (0..self.participants).map(|index| self.participant(index)).collect(),
        }
    }

    /// Whether a decision is acknowledged, and remembered until it is.
    pub(super) fn requires_ack(&self, presume: Presume, decision: Decision) -> bool {
        let presumed = match presume {
            Presume::Nothing => None,
            Presume::Abort => Some(Decision::Abort),
            Presume::Commit => Some(Decision::Commit),
        };
        self.begin == Initiator::Coordinator && presumed != Some(decision)
    }

    /// Returns the coordinator's node, unless it is co-located, followed by the participants.
    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let coordinator_serves_clients = self.begin == Initiator::Coordinator;
        let coordinator = NodeSpec::new("c", "coordinator");
        let coordinator =
            if coordinator_serves_clients { coordinator.serving_clients() } else { coordinator };
        let participants = (1..=self.participants).map(|index| {
            let node = NodeSpec::new(format!("p{index}"), "participant");
            if index == 1 && !coordinator_serves_clients { node.serving_clients() } else { node }
        });
        let coordinator = (!self.is_co_located()).then_some(coordinator);
        coordinator.into_iter().chain(participants).collect()
    }

    /// Returns the invalid settings.
    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut errors = self.refused();
        let mut report = |field, reason: String| errors.push(BadSetting { field, reason });
        if self.begin != Initiator::Coordinator && self.enlist != Enlistment::All {
            let reason = "`begin: ResourceManager` requires `enlist: All`, because the \
                 participant that starts the commit must take part in it";
            report("begin", reason.to_owned());
        }
        if self.termination == Termination::Cooperative && self.read_only_votes == ReadOnlyVotes::On
        {
            let reason = "`termination: Cooperative` requires `read_only_votes: Off`: a read-only \
                 participant logs nothing, so it would tell its peers that it had voted No";
            report("termination", reason.to_owned());
        }
        if let RefusalRule::Always(names) = &self.refuse {
            let known = |name: &String| (1..=self.participants).any(|p| *name == format!("p{p}"));
            for name in names.iter().filter(|name| !known(name)) {
                report("refuse", format!("`refuse` names `{name}`, which is not a participant"));
            }
        }
        errors
    }
}
