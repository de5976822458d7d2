//! System: a user's architecture of services, databases, brokers, queues, views and external APIs.
//!
//! ```text
//!   client ──▶ gateway ──▶ service ──Transaction──▶ database ● ──▶ standbys      monitor
//!                           │  ▲                       │ outbox, change stream
//!     external ◀────Call────┤  │ Poll                  ▼
//!     cache, lease ◀────────┤  └──── broker ● ◀─Produce── relay or connector
//!     queue ● ◀─────Fetch───┤           └──Poll──▶ view ●
//!     view ◀───────Query────┘
//! ```
//!
//! | layer | contains | imports |
//! |---|---|---|
//! | `mechanisms` | the replicated log, the decisions of sagas, and the stores of views | |
//! | `settings` | the components and actions as a scenario writes them | `mechanisms` |
//! | `model` | the compiled system, and the messages and records of its nodes | `mechanisms`, `settings` |
//! | `compile` | validation, and the translation into a model and a blueprint | `mechanisms`, `settings`, `model` |
//! | `components` | the behaviour of each kind of node | `mechanisms`, `settings`, `model` |
//! | `dispatch` | the `Protocol`, which hands each event to its node's component | all |
//!
//! One protocol hosts all components, instead of composing the other protocols, because a saga step,
//! an idempotency key and an outbox row must be able to share a transaction. Every request travels
//! over the simulated network, so a commit can succeed while its response is lost.
//!
//! Limits: 64 nodes. Logs are never compacted.

mod compile;
mod components;
mod dispatch;
pub(crate) mod mechanisms;
mod model;
mod prelude;
mod settings;

pub(crate) use dispatch::System;
pub(crate) use settings::{ACTION_ARGUMENTS, Referent};

use model::Model;
use serde::Deserialize;
use settings::Settings;
use std::{fmt, sync::Arc};

crate::steps! {
    /// The steps that the guarantees depend on. Each action of a handler is a further step.
    pub(crate) enum Step {
        /// A component forces a record to disk before it acts on it.
        Force => "end_to_end.writes_kept",
    }
}

/// The settings as written, and the model that they compile to once the workload is known.
#[derive(Clone, Default, Deserialize)]
#[serde(from = "Settings")]
pub(crate) struct Config {
    settings: Settings,
    model: Arc<Model>,
}

impl From<Settings> for Config {
    fn from(settings: Settings) -> Self {
        Self { settings, model: Arc::default() }
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings.fmt(f)
    }
}
