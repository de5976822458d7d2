//! The interface for protocol authors.
//!
//! A protocol implements [`protocol::Protocol`]. Its handlers act through [`context::Ctx`], and it
//! declares its [`invariants`] and [`guarantees`]. The [`test_bench`] runs one handler at a time. [`replayable`] and
//! [`random`] connect an existing library.

pub mod card;
pub mod client_history;
pub mod context;
pub mod declarations;
pub mod disk_handle;
pub(crate) mod engine_error;
mod events;
pub(crate) mod fault_hints;
pub mod files;
pub mod guarantees;
pub(crate) mod host_tracer;
pub mod invariants;
pub(crate) mod prepared_folder;
pub(crate) mod private_files;
pub(crate) mod program;
pub mod protocol;
pub mod random;
pub(crate) mod remarks;
pub mod replayable;
pub mod test_bench;
pub(crate) mod tracer;
pub mod unused;
