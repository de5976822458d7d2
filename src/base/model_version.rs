//! The versions of the simulator's models, and the corrections that each of them added.
//!
//! A scenario that describes a design should follow corrections of the models, but a saved run must
//! keep reproducing what it saved. So a correction that changes runs applies only from a version on.
//! Code asks for it by name, as in `version.has(Correction::CancelEndsWait)`, and only the table
//! below knows the numbers.
//!
//! `scenario::version` finds the version of a file. The Python SDK lists its own corrections in
//! `splitbrain/app/models.py`.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A version of the simulator's models.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(transparent)]
pub struct ModelVersion(u32);

impl ModelVersion {
    /// The version of the files that releases up to 3e164f3c saved, which state none. Version 2
    /// gives the same runs.
    pub(crate) const UNSTATED: Self = Self(1);
    pub(crate) const CURRENT: Self = Self(8);

    /// Returns whether the runs of this version have the correction.
    #[inline]
    pub(crate) fn has(self, correction: Correction) -> bool {
        correction.first_version() <= self
    }
}

impl Default for ModelVersion {
    fn default() -> Self {
        Self::CURRENT
    }
}

impl fmt::Display for ModelVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// Declares each correction once, under the version that added it.
macro_rules! corrections {
    ($(version $version:literal { $($(#[$doc:meta])* $name:ident,)* })*) => {
        /// A change of a model that changes runs. Each is described by the corrected behaviour.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Correction {
            $($($(#[$doc])* $name,)*)*
        }

        impl Correction {
            /// Returns the earliest version that has this correction.
            #[inline]
            const fn first_version(self) -> ModelVersion {
                match self {
                    $($(Self::$name)|* => ModelVersion($version),)*
                }
            }
        }

        $(const _: () = assert!($version <= ModelVersion::CURRENT.0, "raise `CURRENT`");)*
    };
}

corrections! {
    // Release 3c5fa986 writes this version, so it gains no correction.
    version 3 {
        // Faults and calls

        /// Calls travel over TCP, which resends a lost packet and drops a duplicate.
        CallsOverTcp,
        /// Aimed chaos also outlasts the intervals in SQL and conditions, and the delays of jobs.
        ChaosOutlastsIntervals,
        /// An attempt that has timed out ignores its response.
        LateResponseIgnored,
        /// The quiet tail also ends a handler that the fault `Slow` has prolonged.
        QuietTailEndsSlowHandler,

        // The built-in SQL engine

        /// A commit logs only the sequences that it has advanced, if there are many.
        AdvancedSequencesLogged,
        /// A cast to a timestamp accepts an offset such as `+0530`.
        CompactOffsets,
        /// Foreign keys are enforced, and take locks.
        ForeignKeys,
        /// `ON CONFLICT … WHERE` selects a partial index whose predicate the condition implies.
        ImpliedIndexPredicate,
        /// After a lock wait, a subquery that PostgreSQL runs as a join is rechecked as one.
        JoinRecheck,
        /// Above read committed, `FOR UPDATE` waits for the key-share locks of a replaced version.
        KeyShareWaitAboveReadCommitted,
        /// A select whose order and limit an index serves takes its advisory locks in that order.
        LocksInIndexOrder,
        /// `now()` is the start of the transaction, even if its first action is not SQL.
        NowIsTransactionStart,
        /// `ISNULL` and `NOTNULL` are operators.
        NullTestOperators,
        /// A number that is cast to text, or stored in a text column, stays a text as a field.
        NumbersInTextStayText,
        /// A parameter is converted or rejected when it is bound, as on the server.
        ParametersCheckedAtBind,
        /// The seed chooses where PostgreSQL is free to, such as the order of rows.
        RandomChoices,
        /// A statement that resumes after a lock wait does not return to a row that it has skipped.
        SkippedRowsStaySkipped,
        /// A serializable read of a large table depends only on the range of an index.
        SerializableRanges,
        /// The waiters for a row form a queue, and wait for its holders in the order of their ids.
        WaiterOrder,

        // The components of `System`

        /// `PostgreSql` refuses a 101st connection.
        ConnectionLimit,
        /// With many open sessions, those that wait for a lock retransmit less and less often.
        CrowdedSessionsBackOff,
        /// A Kafka consumer commits before a rebalance, and has no static membership.
        KafkaConsumerDefaults,
        /// A replica that has lost unsynced entries is not in sync until it has caught up.
        LossyReplicaLeavesSyncSet,
        /// A compensation that is refused because there is nothing to undo counts as done.
        NothingToUndoIsDone,
        /// Celery, Sidekiq and RabbitMQ schedule, acknowledge and return jobs as the products do.
        QueueProducts,
        /// A restore from a backup loses a connector's local slot.
        RestoreLosesSlots,
        /// A standby of PostgreSQL shows a commit that still waits for another standby.
        StandbyShowsWaitingCommits,
        /// Stripe has the product's keys, conflicts, refunds and duplicate webhooks.
        StripeBehaviour,

        // The broker of the patterns

        /// A consumer whose events expired during its crash receives further events. Runs of every
        /// version have this, so it only explains why an earlier recording differs.
        ConsumerResumesAfterExpiry,
    }

    // Release d3be1a48 writes this version, so it gains no correction.
    version 4 {
        // Faults

        /// Aimed chaos has the focus *claims*, for an application with workers.
        ClaimsFocus,
        /// Aimed chaos has the focus *failover*, for `PrimaryReplica` with monitors.
        FailoverFocus,
        /// The `Lose` and `Duplicate` of a scenario's fault rules take effect despite TCP.
        FaultRulesAboveTcp,

        // The built-in SQL engine, checks, and the broker of the patterns

        /// A broker recognizes a member's connection, so a delayed request to join is no failure.
        DelayedJoinIgnored,
        /// An event is no orphan if another execution has made its idempotent write.
        IdempotentWrites,
        /// `CREATE INDEX IF NOT EXISTS` is skipped if another relation has its name.
        IndexNameTaken,
        /// At read committed, `FOR UPDATE` waits for the key-share locks of a replaced version.
        KeyShareWaitAtReadCommitted,
        /// An upsert remembers its row if a second writer makes it wait again.
        UpsertKeepsAwaitedRow,

        // Applications

        /// The first row of a result is also read in binary format.
        BinaryResults,
        /// A cancel request ends a waiting statement.
        CancelEndsWait,
        /// The position of an error refers to the client's text, not to the rewritten one.
        ErrorPositions,
        /// A driver whose idle transaction times out gets the server's error instead of a reset.
        IdleTimeoutError,
        /// An application that imports `redis` has a node for it.
        RedisNode,
        /// A replication connection stops the command.
        ReplicationRefused,
        /// A request runs to its end although its client has closed the connection.
        RequestOutlivesClient,
        /// A driver's bytes are passed on in steps, so that a write outside a transaction commits
        /// only after the log is forced.
        RequestsInSteps,
        /// The connections of a set-up get unrelated random numbers.
        SetupEntropy,
        /// `boot` states the version, from which the SDK derives its own corrections.
        VersionInBoot,

        // A real server

        /// A timeout that a running routine could catch stops the command.
        CaughtTimeoutRefused,
        /// The cluster knows the cases of all letters, and has the objects of `corrections.sql`.
        ClusterAdditions,
        /// A new connection has no custom setting of an earlier one.
        FreshCustomSettings,
        /// A `LISTEN` inside a routine takes effect.
        ListenInRoutines,
        /// Notifications are read after each commit.
        NotificationsAtCommit,
        /// A run notes a statement that writes several rows beside another transaction.
        SeveralRowsNoted,
        /// Runs share the server's processes, so hashes and errors omit what earlier runs decide.
        SharedBackends,
        /// The setting of a timeout is named, validated and shown as by the server.
        TimeoutSettingsAsOnServer,
        /// A timeout fires although the same request or a routine has set it.
        TimeoutsSetWhileRunning,
        /// Notifications and `pg_backend_pid()` use the connection's id.
        VirtualProcessIds,
        /// A write to a table that the run has created counts as a write.
        WritesToNewTables,
    }

    // Release b89f7f42 writes this version, so it gains no correction.
    version 5 {
        // The disk

        /// A power failure can leave any version of a sector since its last sync, and any subset of
        /// more than 64 sectors.
        AllCrashImages,

        // The patterns

        /// An immediate retry waits a millisecond if it was refused its session or lease.
        BeginRequestsPaced,
        /// A consumer's crash fails one delivery, even if its late polls have drawn further batches.
        CrashFailsOneDelivery,
        /// A broker also ignores a delayed request to join from a member that it cannot reach.
        DelayedJoinIgnoredInOutage,
        /// A primary refuses a session token of its own term beyond its log, instead of deferring it.
        LostTokenRefused,
        /// With `seal: BeforeAcknowledge`, recovery, a takeover and shipping wait for a seal too.
        SealedBeforeExposed,
        /// `Wal` reports a sync of its log before it writes a page or a segment that relies on it.
        SyncReportedAtOnce,
        /// The timeout of an outbox relay doubles with each further takeover of the same rows.
        TakeoverBacksOff,

        // The built-in SQL engine

        /// A shared lock queues behind a waiter while its row still records a lock that has ended.
        EndedLockStillQueues,
        /// A request waits for the savepoint that first wrote a row before one that locked it later.
        WaitsFollowRowVersions,
        /// A constant with times fails when its write is planned, unless the session's settings affect it.
        TimesFolded,
        /// An insert of several rows evaluates a row's values before the defaults of its other columns.
        ValuesBeforeDefaults,

        // A real server

        /// The trace hash omits where an error or a notice arose in the server's source.
        SourceLocationsUnhashed,
    }

    // Release 0a82f008 writes this version, so it gains no correction.
    version 6 {
        // The disk

        /// A crash leaves only a length that a file has had, and only versions that its units have
        /// had. A sync after a failed one writes whole units, and a long gap before a write is a hole.
        PossibleImagesOnly,
    }

    // Release 73b930af writes this version, so it gains no correction.
    version 7 {
        // Traced programs

        /// The seed orders and stalls a program's threads, its timers fire, and no kill falls between
        /// its stores to a map.
        SeededKernel,

        // The disk

        /// A sync of all files is one job of the disk.
        SingleSyncOfAll,
        /// `Ext4` follows the rules that were measured on Linux.
        MeasuredExt4,

        // Storage engines

        /// What a recovery from a power failure has found must survive, like an acknowledged write.
        RecoveredWritesStay,
    }

    version 8 {
        // Traced programs

        /// The kernel follows what was measured on Linux: the seed sizes the buffers of TCP and picks
        /// among listeners, a closed connection holds its port, a waiting call keeps its open file,
        /// calls copy between descriptors, and direct I/O must be aligned. A listener's queue has
        /// a limit, a file has three times, and locks report a deadlock. A preparation's temporary
        /// files stay.
        MeasuredKernel,

        // The patterns

        /// An audit of `TwoPhaseCommit` locks and reads every account, and returns the sum.
        AuditsRead,
        /// A sloppy read repairs a fallback with a hint, which the fallback hands off and drops.
        RepairedFallbackHandsOff,
    }
}
