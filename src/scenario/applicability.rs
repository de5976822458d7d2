//! Which checks and faults apply to which built-in protocols.
//!
//! ```text
//!   checks: [Idempotency], protocol: Outbox ───────────▶ the check is never exercised
//!   checks: [Copy],        protocol: PrimaryReplica ───▶ the check raises false alarms
//!   BadDisk(how: Full),    protocol: PrimaryReplica ───▶ the fault has no effect
//! ```
//!
//! A protocol does not declare the facts that it emits, so the tables list protocols by name. They
//! err towards silence: a protocol is listed if any of its settings could exercise the check. A
//! single run cannot tell this, because its seed may just miss the occasion.
//!
//! Limits: protocols and checks of other crates are not covered.

use super::{faults::FaultSpec, registry::Registry};
use crate::engine::faults::DiskFault;

type Protocols = &'static [&'static str];

const SAGAS: Protocols = &["SagaOrchestration", "SagaChoreography"];
/// The protocols with a numbered sequence of source commits.
const COMMITS: Protocols = &["Outbox", "Cdc", "DataSync", "EventSourcing", "Cqrs"];
/// The protocols that ship a log and recover from it.
const LOGS: Protocols = &["Wal", "PrimaryReplica"];
/// The protocols that store or serve registers.
const REGISTERS: Protocols = &[
    "Quorum",
    "MultiMaster",
    "PrimaryReplica",
    "Wal",
    "SoftDelete",
    "Migration",
    "Cdc",
    "DataSync",
    "EventSourcing",
    "Services",
];

/// Groups of checks, each with the protocols that can exercise them. Any protocol can exercise a
/// check that is not listed.
const EXERCISED_BY: &[(&[&str], &[Protocols])] = &[
    (&["Durability", "Conservation"], &[&["TwoPhaseCommit", "Locking"]]),
    (&["Isolation"], &[&["TwoPhaseCommit", "Locking", "Servers"]]),
    (&["AtomicCommit", "NoBlocking", "NoDeadlock", "Heuristics"], &[&["TwoPhaseCommit"]]),
    (&["Forgetting"], &[&["TwoPhaseCommit", "Outbox", "Cdc"]]),
    (&["Saga", "SagaIsolation", "Unattended"], &[SAGAS]),
    (&["Delivery"], &[&["Relay", "Outbox", "IdempotencyKey", "EventSourcing", "Cqrs"]]),
    (&["Publication"], &[COMMITS, &["Relay"]]),
    (&["Idempotency", "Refusals"], &[&["IdempotencyKey"]]),
    (&["ReplicasAgree", "ReplicasKeep", "ConcurrentWrites", "CountsAddUp"], &[REGISTERS]),
    (&["StaysDeleted", "SoftDeletes"], &[REGISTERS]),
    (&["AdditionsKept"], &[REGISTERS, &["Outbox"]]),
    (&["StrongConvergence"], &[&["MultiMaster"]]),
    (
        &["Linearizable", "Sessions", "Staleness", "Convergence"],
        &[
            REGISTERS,
            &["BackupRestore", "Cqrs", "RetryStorm", "Raft", "Process", "Engine", "Servers"],
        ],
    ),
    (&["Cluster"], &[&["Servers"]]),
    (&["StoresAgree"], &[&["Migration"]]),
    (&["CopyLag", "WholeCommits"], &[COMMITS]),
    (&["Copy", "Shipping"], &[COMMITS, LOGS]),
    (&["Recovery"], &[&["Wal"]]),
    (&["Takeover"], &[LOGS]),
    (&["OnePrimary"], &[&["PrimaryReplica"]]),
    (&["RaftSafety"], &[&["Raft", "Process"]]),
    (&["Ledgers", "DataLoss"], &[&["BackupRestore"]]),
    (&["EventStreams", "TimeTravel"], &[&["EventSourcing"]]),
    (&["Ownership", "Composition", "PageSnapshot"], &[&["Services"]]),
    (&["ReadModels"], &[&["Cqrs"]]),
    (&["EndToEnd", "Serial"], &[&["System"]]),
];

/// Exceptions to the groups above. The protocol emits only some of the facts that the check needs,
/// so the check reports violations in correct runs.
const EXCEPTIONS: &[(&[&str], Protocols)] = &[
    (&["ReplicasKeep", "AdditionsKept"], &["Wal", "Services"]),
    (&["Publication", "Shipping"], &["Cdc", "DataSync"]),
    (&["Copy"], &["PrimaryReplica"]),
    // A program does not report its unfinished work, so this check could not fail.
    (&["Progress"], &["Process", "Engine", "Servers"]),
    // A server does not report what it stores.
    (&["Convergence"], &["Servers"]),
];

const WITH_RAW_FILES: Protocols = &["Wal"];
const WITHOUT_DISK: Protocols = &["RetryStorm"];
const WITHOUT_WALL_CLOCK: Protocols =
    &["TwoPhaseCommit", "Relay", "SagaOrchestration", "Migration", "Services", "Cqrs"];

/// Returns whether a built-in check applies to a built-in protocol.
pub(super) fn applies_to(protocol: &str, check: &str) -> bool {
    if EXCEPTIONS.iter().any(|(checks, group)| checks.contains(&check) && group.contains(&protocol))
    {
        return false;
    }
    let row = EXERCISED_BY.iter().find(|(checks, _)| checks.contains(&check));
    row.is_none_or(|(_, groups)| groups.iter().any(|group| group.contains(&protocol)))
}

/// Returns whether a check is worth offering for a protocol. Either may be unknown, or a user's.
pub(super) fn fits(registry: &Registry, protocol: &str, check: &str) -> bool {
    let is_known = registry.nameable_protocols().any(|known| known.name() == protocol);
    let are_built_in = is_known && registry.is_built_in(protocol) && registry.is_built_in(check);
    !are_built_in || applies_to(protocol, check)
}

/// Returns whether a built-in protocol stores data in raw files.
pub(super) fn has_raw_files(protocol: &str) -> bool {
    WITH_RAW_FILES.contains(&protocol)
}

/// Like [`has_raw_files`], but also true if the user's program decides whether it uses files.
pub(super) fn may_have_raw_files(protocol: &str) -> bool {
    has_raw_files(protocol) || ["Process", "Engine", "Servers"].contains(&protocol)
}

/// Returns whether a built-in protocol writes to disk.
pub(super) fn has_disk(protocol: &str) -> bool {
    !WITHOUT_DISK.contains(&protocol)
}

/// Returns whether a built-in protocol reads the wall clock.
pub(super) fn reads_wall_clock(protocol: &str) -> bool {
    !WITHOUT_WALL_CLOCK.contains(&protocol)
}

/// Explains why a fault cannot affect a built-in protocol, and names a fault that does. Returns
/// `None` if it can.
pub(super) fn immunity(protocol: &str, fault: &FaultSpec) -> Option<(&'static str, &'static str)> {
    match fault {
        FaultSpec::StallDisk { .. } | FaultSpec::BadDisk { .. } | FaultSpec::FailForce { .. }
            if WITHOUT_DISK.contains(&protocol) =>
        {
            Some(("writes nothing to disk", "use `Slow`, `Pause` or `Crash` instead"))
        }
        FaultSpec::BadDisk {
            how: DiskFault::Full | DiskFault::Rots { .. } | DiskFault::Misdirects,
            ..
        } if !may_have_raw_files(protocol) => Some((
            "keeps a record log, and this fault affects only raw files",
            "`FailForce`, `StallDisk`, `how: Lies` and `how: Slow(…)` affect record logs",
        )),
        FaultSpec::JumpClock { .. } if WITHOUT_WALL_CLOCK.contains(&protocol) => {
            Some(("never reads the wall clock", "use `Pause` to make a node's timers fire late"))
        }
        FaultSpec::Crash { .. }
        | FaultSpec::Pause { .. }
        | FaultSpec::Slow { .. }
        | FaultSpec::StallDisk { .. }
        | FaultSpec::BadDisk { .. }
        | FaultSpec::FailForce { .. }
        | FaultSpec::Cut { .. }
        | FaultSpec::SlowLink { .. }
        | FaultSpec::JumpClock { .. }
        | FaultSpec::Lose
        | FaultSpec::Delay { .. }
        | FaultSpec::Duplicate { .. }
        | FaultSpec::CutOneWay { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers;

    #[test]
    fn the_tables_name_only_built_in_entries_and_classify_every_check() {
        let registry = Registry::built_in();
        let groups = EXERCISED_BY.iter().flat_map(|(_, groups)| groups.iter().copied());
        for name in groups.chain([WITH_RAW_FILES, WITHOUT_DISK, WITHOUT_WALL_CLOCK]).flatten() {
            assert!(registry.nameable_protocols().any(|known| known.name() == *name), "{name}");
        }
        let listed = EXERCISED_BY.iter().flat_map(|(checks, _)| checks.iter().copied());
        let mut classified: Vec<&str> =
            listed.chain(["Progress", "Answered", "Goodput", "Rules"]).collect();
        let mut built_in: Vec<&str> = checkers::all().iter().map(|check| check.name).collect();
        classified.sort_unstable();
        built_in.sort_unstable();
        assert_eq!(classified, built_in);
    }
}
