//! The settings of `System`: a user's architecture, as a scenario writes it.
//!
//! ```text
//!   System(databases: {…}, brokers: {…}, queues: {…}, connectors: {…}, services: {…},
//!          externals: {…}, caches: {…}, leases: {…}, views: {…})
//! ```
//!
//! Each map goes from the user's name for a component to its settings. Names are resolved in
//! `compile`. Defaults favour durability; a preset applies the defaults of a real product.

mod actions;
mod components;
mod consumer;
pub(crate) mod place;
pub(crate) mod presets;
mod queue;
mod referents;
mod service;
mod storage;

pub(crate) use actions::ACTION_ARGUMENTS;
pub(super) use actions::{Action, Assignments, Condition, Operand, SagaStep};
pub(super) use components::{
    CacheSettings, ExternalOperation, ExternalPreset, ExternalSettings, KeyScope, LeaseSettings,
    Persistence, RedisSettings,
};
pub(super) use consumer::{
    ConsumerPreset, ConsumerSettings, OffsetCommit, OffsetReset, OnError, OnRevocation,
};
pub(super) use queue::{
    Acknowledge, JobOrder, PoolCrash, QueueDeadLetters, QueuePreset, QueueSettings, SQS_DELAY_MAX,
    Scheduler,
};
pub(crate) use referents::Referent;
pub(super) use service::{
    CallPolicy, Deploy, HandlerSettings, Pool, Relay, ServiceSettings, Trigger, Version,
};
pub(super) use storage::{
    Acks, BrokerPreset, BrokerSettings, ConnectorPreset, ConnectorSettings, DatabasePreset,
    DatabaseSettings, Failover, Isolation, OnGap, Replication, Slots, TopicSettings,
};

use crate::{
    base::{fields::NameMap, symbol::Symbol},
    protocols::system::mechanisms::view_store::ViewSettings,
    vocabulary::blueprint::schedule::{RaceSettings, Schedule},
};
use serde::Deserialize;

crate::settings! {
    /// The components of a system, each under a name of the user's choice.
    #[derive(Clone, Debug, Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(super) struct Settings {
        /// Transactional databases, with optional standbys.
        pub(super) databases: NameMap<DatabaseSettings>,
        /// Message brokers with partitioned topics.
        pub(super) brokers: NameMap<BrokerSettings>,
        /// Work queues, from which any free worker takes any job.
        pub(super) queues: NameMap<QueueSettings>,
        /// Change data capture: each connector publishes a database's changes to topics.
        pub(super) connectors: NameMap<ConnectorSettings>,
        /// Stateless services that run the handlers.
        pub(super) services: NameMap<ServiceSettings>,
        /// Other parties' APIs, whose effects cannot be rolled back.
        pub(super) externals: NameMap<ExternalSettings>,
        /// Look-aside caches.
        pub(super) caches: NameMap<CacheSettings>,
        /// Lease services.
        pub(super) leases: NameMap<LeaseSettings>,
        /// The Redis server of an application. One that imports `redis` has it without this setting.
        pub(super) redis: Option<RedisSettings>,
        /// Read models that are projected from topics.
        pub(super) views: NameMap<ViewSettings>,
        /// The parts of the scenario whose findings are no mistakes, such as a handler that is meant
        /// to refuse every request. Each finding gives the name to write.
        pub(super) intended: Vec<Symbol>,
        /// What the command `race` ignores and allows.
        pub(super) race: RaceSettings,
        /// Makes the run follow one order of its requests. `race --output` writes it.
        pub(super) schedule: Option<Schedule>,
        /// The text of each file of `schema_files`. splitbrain fills this in, so that shrunk
        /// scenarios and recordings need no other file.
        pub(super) files: NameMap<String>,
    }
}
