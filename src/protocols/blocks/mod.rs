//! Building blocks: reusable components that protocols embed.
//!
//! ```text
//!   host's Message { Broker(toy_broker::Message<E>), … } ──▶ block.on_message(from, message, …, ctx)
//!   host's Record  { Broker(toy_broker::Record<E>),  … } ──▶ block.apply(record.narrow())
//! ```
//!
//! A block holds the state of one role and defines its own messages, records and timers. The host
//! protocol stores it in a field and wraps its enums in newtype variants with `From`; replay passes
//! records back through `TryFrom`. One trait bound (`P: Host<E>`) captures what the block requires.
//! The host defines the steps and passes them in, because only it knows which property each step
//! protects. Unlike trait objects or message wrappers, this needs no boxing or allocation.

mod prelude;

use crate::base::settings::{ArgumentSchema, Defaults, Described as _};

/// The schemas and defaults of the blocks' scenario settings.
pub const SETTINGS: &[ArgumentSchema] = &[
    ArgumentSchema::of::<broker::Settings>("broker"),
    ArgumentSchema::of::<rpc::Settings>("rpc"),
    ArgumentSchema {
        name: "journal",
        form: journal::Verify::form,
        defaults: || Defaults { text: "Chained".to_owned(), needed: Vec::new() },
    },
    ArgumentSchema::of::<database::Retention>("database"),
    ArgumentSchema::of::<dedup_cache::DedupWindow>("remembered"),
];

pub mod toy_broker;

pub mod broker;

pub mod dedup_cache;

pub mod channel;

pub mod version_vector;

pub mod rpc;

pub mod saga_policies;

pub mod journal;

pub mod database;

pub mod event_log;

pub mod bank_account;

pub(crate) mod program;

pub(crate) mod traced;
