//! Protocols: one file per pattern, and the registry.
//!
//! ```text
//!   protocols::all() ──▶ name, steps ──configure(text)──▶ simulation        in teaching order
//! ```
//!
//! Each file follows the order of a textbook: the sequence diagram, messages, log records, the
//! steps that the guarantees depend on, then one `impl` block per phase.
//!
//! A new pattern needs a file, an entry in [`all`], scenarios and a chapter of the book.

mod prelude;

use crate::engine::sim::runner::{FactoryOf, ProtocolFactory};

// The core protocols.
pub mod quorum;
pub mod saga_choreography;
pub mod saga_orchestration;
pub mod two_phase_commit;
pub mod wal;

// Further patterns.
pub mod backup_restore;
pub mod cdc;
pub mod cqrs;
pub mod data_sync;
pub mod event_sourcing;
pub mod idempotency_key;
pub mod locking;
pub mod migration;
pub mod multi_master;
pub mod outbox;
pub mod primary_replica;
mod raft;
pub mod relay;
pub mod retry_storm;
pub mod services;
pub mod soft_delete;

// Hosts of a user's code or architecture.
pub mod key_value;
mod process;
mod servers;
pub(crate) mod system;

// Components that protocols embed, and the generators of requests.
pub mod blocks;
pub mod workload;

/// The protocol that runs a user's program. It is not in [`all`], whose protocols run by themselves.
pub(crate) const PROCESS: &dyn ProtocolFactory = &FactoryOf::<process::Process>::new();

/// The protocol that traces a user's storage engine. It is not in [`all`] either.
pub(crate) const ENGINE: &dyn ProtocolFactory = &FactoryOf::<key_value::traced::Engine>::new();

/// The protocol that traces a user's servers. It is not in [`all`] either.
pub(crate) const SERVERS: &dyn ProtocolFactory = &FactoryOf::<servers::Servers>::new();

/// Returns all built-in protocols.
pub fn all() -> Vec<Box<dyn ProtocolFactory>> {
    vec![
        Box::new(FactoryOf::<two_phase_commit::TwoPhaseCommit>::new()),
        Box::new(FactoryOf::<relay::Relay>::new()),
        Box::new(FactoryOf::<saga_orchestration::SagaOrchestration>::new()),
        Box::new(FactoryOf::<saga_choreography::SagaChoreography>::new()),
        Box::new(FactoryOf::<outbox::Outbox>::new()),
        Box::new(FactoryOf::<cdc::Cdc>::new()),
        Box::new(FactoryOf::<data_sync::DataSync>::new()),
        Box::new(FactoryOf::<idempotency_key::IdempotencyKey>::new()),
        Box::new(FactoryOf::<quorum::Quorum>::new()),
        Box::new(FactoryOf::<multi_master::MultiMaster>::new()),
        Box::new(FactoryOf::<soft_delete::SoftDelete>::new()),
        Box::new(FactoryOf::<migration::Migration>::new()),
        Box::new(FactoryOf::<wal::Wal>::new()),
        Box::new(FactoryOf::<primary_replica::PrimaryReplica>::new()),
        Box::new(FactoryOf::<locking::Locking>::new()),
        Box::new(FactoryOf::<event_sourcing::EventSourcing>::new()),
        Box::new(FactoryOf::<backup_restore::BackupRestore>::new()),
        Box::new(FactoryOf::<services::Services>::new()),
        Box::new(FactoryOf::<retry_storm::RetryStorm>::new()),
        Box::new(FactoryOf::<cqrs::Cqrs>::new()),
        Box::new(FactoryOf::<raft::Raft>::new()),
        Box::new(FactoryOf::<system::System>::new()),
    ]
}
