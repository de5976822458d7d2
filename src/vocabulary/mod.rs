//! Requests, responses and facts (events reported to the checkers) of the built-in patterns.
//!
//! Workloads, protocols and checkers share these types without importing each other. The engine
//! carries them as opaque custom values.

pub(crate) mod accesses;
pub(crate) mod blueprint;
pub(crate) mod calls;
pub(crate) mod events;
pub(crate) mod list_transactions;
pub mod orders;
pub mod patterns;
pub(crate) mod raft;
pub(crate) mod saga_outline;
pub(crate) mod sentences;
pub(crate) mod servers;
pub(crate) mod system;

use crate::engine::{api::declarations::Declarations, events::derived::DerivedEvent};

/// Returns the declarations of a built-in protocol with these named events.
pub(crate) fn declare(derived: &'static [DerivedEvent]) -> Declarations {
    Declarations { derived, describe: Some(sentences::describe_custom), ..Declarations::default() }
}

/// Like [`declare`], for a protocol whose facts are described in one of the terms of [`sentences`].
pub(crate) fn declare_in(terms: &'static str, derived: &'static [DerivedEvent]) -> Declarations {
    Declarations { terms, ..declare(derived) }
}
