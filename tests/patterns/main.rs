//! Tests of each pattern's guarantees, and comparisons with published results.
//!
//! ```text
//!   NAME_swarm          seeds with every fault           NAME_explored       every order
//!   NAME_ground_truth   published numbers, closed forms  explorer_counts     published state counts
//! ```
//!
//! Most tests here choose their number of seeds with `amount`.

mod aimed_chaos;
#[path = "../../src/base/amount.rs"]
mod amount;
mod asking_again;
mod backup_restore;
mod calm;
mod cdc;
mod chaos;
mod clocks;
mod cqrs;
mod data_sync;
mod event_sourcing;
mod explorer_counts;
mod ground_truth;
mod guarantees;
mod idempotency_key;
mod lock_waits;
mod locking;
mod locking_ground_truth;
mod migration;
mod multi_master;
mod objectives;
mod outbox;
mod outbox_ground_truth;
mod outbox_takeover;
#[path = "../common/pattern.rs"]
mod pattern;
mod primary_replica;
mod primary_replica_explored;
mod quorum_explored;
mod quorum_ground_truth;
mod quorum_replicas;
mod quorum_swarm;
mod raft;
mod related_calls;
mod replica_verdicts;
#[path = "../common/repository.rs"]
mod repository;
mod retry_storm;
mod saga_choreography;
mod saga_orchestration;
mod saga_swarm;
mod services;
mod soft_delete;
mod swarm;
mod swarm_coverage;
mod system;
mod trace_text;
mod wal_explored;
mod wal_ground_truth;
mod wal_guarantees;
mod wal_seals;
mod wal_swarm;
