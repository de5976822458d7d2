//! Terms of the field, with the names and phrases under which the manual covers them.
//!
//! ```text
//!   "zombie, stale leader" ──▶ "CheckToken, Fence, Pause, fencing"
//!    what a reader types        names of entries, and lowercase phrases; most relevant first
//! ```
//!
//! A term needs a row only if searching for its own words misses the best entries. A test checks that
//! every related name and phrase still matches an entry.

use super::phrase::Phrase;

/// Equivalent search terms, and their related names and phrases.
pub(super) const TABLE: &[(&str, &str)] = &[
    ("2PC, XA, distributed transaction", "TwoPhaseCommit, AtomicCommit, NoBlocking, in doubt"),
    ("write-ahead log, redo log, crash recovery", "Wal, Recovery, LogBeforePage"),
    ("fsync, fdatasync, fsyncgate", "FailForce, Wal, StopAfterFailedSync, Durability, failed sync"),
    ("torn write, bit rot, corruption", "BadDisk, Checksum, Wal, torn"),
    ("fencing, fencing token, STONITH", "CheckToken, Fence, Locking, fencing"),
    ("zombie, stale leader, GC pause", "CheckToken, Fence, Pause, Locking, OnePrimary, fencing"),
    ("distributed lock, Redlock, ZooKeeper", "Locking, CheckToken, lease"),
    (
        "split brain, dual primary, two leaders",
        "OnePrimary, raft.election_safety, Fence, HoldLease, PrimaryReplica, Cut, two leaders",
    ),
    ("leader election, consensus, Paxos, etcd", "Raft, RaftSafety, raft.election_safety, election"),
    ("failover, leader-follower, master-slave", "PrimaryReplica, Takeover, OnePrimary, standby"),
    ("network partition, netsplit, CAP, PACELC", "Cut, CutOneWay, Quorum, Linearizable"),
    (
        "CRDT, conflict resolution, multi-leader, active-active",
        "MultiMaster, StrongConvergence, AdditionsKept, CountsAddUp, or-set",
    ),
    ("vector clock, version vector", "Quorum, KeepSiblings, ConcurrentWrites, version vector"),
    ("LWW, last write wins", "ConcurrentWrites, MultiMaster, Quorum, JumpClock"),
    ("clock skew, clock drift, NTP", "JumpClock, clocks.offset_max, clocks.drift_max, skewed"),
    ("leaderless, Dynamo", "Quorum, ReadRepair, cassandra, riak"),
    ("eventual consistency, gossip", "Convergence, ReplicasAgree, MultiMaster, anti-entropy"),
    ("strong consistency, linearizability", "Linearizable, Raft, Quorum, linearizable"),
    ("stale read, replication lag, read after write", "Staleness, Sessions, PrimaryReplica"),
    ("invariant, assertion, safety", "Rules, Conservation, EndToEnd"),
    ("liveness, livelock, starvation", "Progress, NoBlocking, Goodput"),
    ("RPO, recovery point objective", "RecoveryPoint, DataLoss, BackupRestore, WritesLost"),
    ("RTO, recovery time objective, MTTR", "RecoveryTime, BackupRestore, LeaderDowntime"),
    ("disaster recovery, PITR", "BackupRestore, DataLoss, RecoveryPoint, RecoveryTime"),
    ("idempotence, double charge, dedup", "IdempotencyKey, Idempotency, Deduplicate"),
    ("exactly once, effectively once", "publication.exactly_once, Delivery, Deduplicate, Relay"),
    ("dual write, transactional outbox", "Outbox, Publication, dual write"),
    ("change data capture, binlog", "Cdc, debezium_outbox, Copy"),
    (
        "DLQ, dead letter queue, dead letter topic, poison pill, poison message",
        "DeadLetter, SagaChoreography.broker.dead_letters, dead letter, poison",
    ),
    ("message queue, pub sub, RabbitMQ", "Relay, Outbox, Delivery, kafka_3, sqs_fifo"),
    ("write skew, serializability, ACID", "ValidateReads, Isolation, Locking, write skew"),
    ("OCC, optimistic concurrency, MVCC, 2PL", "Locking, ValidateWrites, Isolation, optimistic"),
    ("thundering herd, cache stampede, dogpile", "SpreadExpiry, RetryStorm, stampede, jitter"),
    ("metastable, metastable failure, cascading failure", "RetryStorm, Goodput, SpendBudget"),
    ("backpressure, load shedding, overload", "RetryStorm, DropExpired, service.queue_max"),
    ("cache invalidation, stale cache", "Services, CheckFillLease, Staleness"),
    ("materialized view, projection", "Cqrs, ReadModels, read model"),
    ("microservices", "System, Services, SagaOrchestration, SagaChoreography"),
    ("tail latency, p99, percentile", "Latency, Pareto, hedge"),
    (
        "3PC, three-phase commit, non-blocking commit",
        "TwoPhaseCommit, NoBlocking, cooperative termination",
    ),
    (
        "packet loss, message loss, dropped packet, lossy network, unreliable network",
        "Lose, network.loss, chaos.loss",
    ),
    ("duplicate message, message duplication, redelivery", "Duplicate, Deduplicate, Delivery"),
    ("message reordering, out of order", "network.order, Delay, DeliverInOrder"),
    ("network delay, network latency, slow network", "network.latency, Delay, SlowLink"),
    ("node crash, node failure, crash stop, power loss, power outage", "Crash, chaos.crash"),
    ("gray failure, fail slow, straggler, slow node", "Slow, SlowLink, CutOneWay, gray"),
    ("slow disk, disk failure", "StallDisk, BadDisk, FailForce"),
    ("chaos engineering, fault injection, nemesis", "chaos, Crash, Cut, Pause, swarm"),
    ("failure detector, failure detection", "Raft.election_timeout, heartbeat"),
    ("two generals", "Relay, Delivery, Lose"),
    ("exponential backoff", "RetryStorm, backoff, jitter"),
    (
        "compensating transaction, long-running transaction",
        "Compensate, SagaOrchestration, SagaChoreography, Saga",
    ),
    (
        "schema evolution, schema change, schema migration",
        "Migration, DefaultOfField, EventSourcing.conversion",
    ),
    ("causal consistency, happens before, causality", "Sessions, causality-violation, causal"),
    ("logical clock, Lamport clock, Lamport timestamp", "Quorum.order, Quorum, version vector"),
    ("phantom read, non-repeatable read, read skew", "Isolation, G-single, G2-item, Locking"),
    ("race condition, concurrency control, mutual exclusion", "Locking, Isolation, lost update"),
    ("load balancer, load balancing", "clients.server"),
    ("reconfiguration, membership change, joint consensus", "OneChangeAtATime, Raft, membership"),
    ("reference data", "Services.reference, Services, reference data"),
    ("postgres", "postgresql"),
    ("model checking, TLA", "explored"),
    ("Jepsen, Elle, Knossos", "Linearizable, list-append, dependency"),
];

/// Returns the names and phrases related to `query`, without the query itself.
pub(super) fn related(query: &str) -> Vec<&'static str> {
    let query = Phrase::new(query);
    let is_query = |term: &str| Phrase::new(term) == query;
    let rows = TABLE.iter().filter(|(terms, _)| terms.split(", ").any(is_query));
    let related = rows.flat_map(|(_, related)| related.split(", "));
    related.filter(|it| it.starts_with(char::is_uppercase) || !is_query(it)).collect()
}

/// Returns all search terms of the table, as candidates for spelling suggestions.
pub(super) fn terms() -> impl Iterator<Item = &'static str> {
    TABLE.iter().flat_map(|(terms, _)| terms.split(", "))
}
