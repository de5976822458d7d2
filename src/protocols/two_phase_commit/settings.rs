//! Settings of two-phase commit: participants, presumptions and timeouts.
//!
//! ```text
//!   TwoPhaseCommit(participants: 3, presume: Abort, …) ──▶ topology · cohorts · acknowledgements
//! ```
//!
//! Choices are enums instead of booleans so that scenarios are self-explanatory.

use super::Presume;
use crate::{base::quantity::Probability, engine::events::facts::Decision, protocols::prelude::*};
use serde::Deserialize;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Settings {
        /// The number of participants (`p1`, `p2`, …).
        pub participants: u16 = 3 => Bounds::from(1).to(60),
        /// The outcome of a transaction that the coordinator has no record of.
        pub presume: Presumption = Presumption::Abort,
        /// Which nodes take part in a transaction.
        pub enlist: Enlistment = Enlistment::Owners,
        /// Whether a participant that changed nothing skips phase 2. Has no effect with
        /// `presume: Nothing`.
        pub read_only_votes: ReadOnlyVotes = ReadOnlyVotes::On,
        /// The termination protocol: how an in-doubt participant learns the outcome.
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
        /// When the participants of a transfer lock and execute. An audit always does so first.
        pub work: WorkRound = WorkRound::InPrepare,
        /// How long a participant keeps work that is not prepared, and how long a work round with
        /// lock waits may take. By default, five times `vote_deadline`.
        pub work_limit: Option<Duration> = None,
        /// What a transaction does if an account is locked.
        pub conflict: ConflictPolicy = ConflictPolicy::Refuse,
        /// What a participant does while it is in doubt.
        pub in_doubt: InDoubtPolicy = InDoubtPolicy::Wait,
        /// Whether a participant remembers the transactions that it has prepared and finished.
        pub outcomes: OutcomeRetention = OutcomeRetention::Kept,
        /// What the coordinator does if a participant answers a decision with `Unknown`.
        pub unknown: UnknownReaction = UnknownReaction::Done,
        /// Where the id of a transaction comes from.
        pub ids: IdScheme = IdScheme::Request,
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
    Alternative { settings: &[("conflict", "Wait(WaitDie)")], called: "wait-die" },
    Alternative {
        settings: &[("conflict", r#"Wait(Global(every: "50ms"))"#)],
        called: "global deadlock detection",
    },
    Alternative { settings: &[("in_doubt", "Wait")], called: "no heuristic decisions" },
    Alternative { settings: &[("unknown", "Done")], called: "`Unknown` as an acknowledgement" },
    Alternative { settings: &[("outcomes", "Kept")], called: "participants that keep outcomes" },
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

    /// The termination protocol: how an in-doubt participant learns the outcome.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Termination {
        /// Asks only the coordinator.
        Coordinator,
        /// Asks the coordinator and the other participants.
        Cooperative,
        /// Never asks. The coordinator lists the prepared transactions of all participants, as in XA.
        Scan(ScanSchedule),
    }

    /// When the coordinator scans for prepared transactions.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum ScanSchedule {
        /// Only when it starts.
        AtBoot,
        /// When it starts, and then at this interval.
        Every(Duration => Bounds::LONGER_THAN_NOTHING),
    }

    /// When the participants of a transfer lock and execute.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum WorkRound {
        /// When they receive `Prepare`.
        InPrepare,
        /// In a round before `Prepare`: first the payer's participant, then the payee's.
        First,
    }

    /// What a transaction does if an account is locked.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum ConflictPolicy {
        /// It aborts.
        Refuse,
        /// It waits, which can cause deadlocks. Requires `work: First`.
        Wait(DeadlockPolicy),
    }

    /// How deadlocks are broken or prevented.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum DeadlockPolicy {
        /// Each participant breaks the cycles among its own locks. A cycle across participants
        /// lasts until `work_limit`.
        Local,
        /// A transaction waits only for younger ones, and otherwise aborts, so no cycle forms.
        WaitDie,
        /// As `Local`, and the coordinator merges the participants' waits to find the other cycles.
        Global {
            /// How often a participant with waiting transactions sends its waits.
            every: Duration => Bounds::LONGER_THAN_NOTHING,
        },
    }

    /// What a participant does while it is in doubt.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum InDoubtPolicy {
        /// It waits for the outcome.
        Wait,
        /// It makes a heuristic decision, which releases its locks but may be wrong.
        Guess {
            /// How long it waits first. A crash restarts the wait.
            after: Duration,
            /// What it decides.
            outcome: GuessedOutcome,
        },
    }

    /// The outcome that a participant guesses.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum GuessedOutcome {
        /// It applies its changes.
        Commit,
        /// It discards them.
        Abort,
    }

    /// Whether a participant remembers the transactions that it has prepared and finished.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum OutcomeRetention {
        /// Forever, so it acknowledges a repeated decision and ignores a repeated `Prepare`.
        Kept,
        /// Not at all, as in XA, so it answers a repeated decision with `Unknown`.
        Forgotten,
    }

    /// What the coordinator does if a participant answers a decision with `Unknown`.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum UnknownReaction {
        /// It takes the answer for an acknowledgement.
        Done,
        /// It sends the decision again.
        Resend,
        /// It reports that the outcome may be mixed, which XA calls a hazard.
        Report,
    }

    /// Where the id of a transaction comes from.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum IdScheme {
        /// It is the id of the client's request.
        Request,
        /// The coordinator numbers its transactions. If clients retry, it first syncs which number
        /// a request has got.
        Counter,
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

impl From<GuessedOutcome> for Decision {
    fn from(outcome: GuessedOutcome) -> Self {
        match outcome {
            GuessedOutcome::Commit => Self::Commit,
            GuessedOutcome::Abort => Self::Abort,
        }
    }
}

/// The coordinator's node, which it may share with the first participant.
pub(super) const COORDINATOR: NodeId = NodeId(0);

impl Settings {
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
            Operation::Transfer { .. } if self.enlist == Enlistment::Owners => {
                self.writers(operation)
            }
            _ => self.all_participants(),
        }
    }

    /// Returns the participants whose accounts an operation changes.
    pub(super) fn writers(&self, operation: Operation) -> NodeSet {
        let Operation::Transfer { from, to, .. } = operation else { return NodeSet::EMPTY };
        NodeSet::of(self.owner(from)).with(self.owner(to))
    }

    pub(super) fn all_participants(&self) -> NodeSet {
        (0..self.participants).map(|index| self.participant(index)).collect()
    }

    pub(super) fn work_limit(&self) -> Duration {
        let default = Duration::from_nanos(self.vote_deadline.as_nanos().saturating_mul(5));
        self.work_limit.unwrap_or(default)
    }

    /// Whether an in-doubt participant asks for the outcome.
    pub(super) const fn do_participants_ask(&self) -> bool {
        !matches!(self.termination, Termination::Scan(_))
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
}
