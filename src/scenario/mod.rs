//! Scenario files: their schema, loading, validation and execution.
//!
//! ```text
//!   text ──load──▶ model ──resolve──▶ Plan ──Runner──▶ Run          registry: lookup by name
//! ```
//!
//! A scenario is data: a title, a protocol, a network, a workload, faults, checks and the expected
//! result. It contains no code. Anything else is implemented as a protocol, a workload or a check,
//! each of which takes one file and one line in a registry.

mod prelude;

pub(crate) mod missing_program;
pub mod model;
mod node_limit;
pub(crate) mod partial;

pub(crate) mod faults;

pub mod registry;

pub mod presets;

pub(crate) mod schedules;
pub mod script;

mod limits;
pub mod load;

pub(crate) mod accounting;
mod applicability;
mod assumptions;
pub(crate) mod chaos;
pub(crate) mod guard;
mod request_fields;
mod resolve;
pub(crate) mod rules_file;
pub(crate) mod supported_requests;
mod value_help;
pub(crate) mod version;

pub mod write;

pub(crate) mod candidate;

pub mod plan;

mod choices;
pub(crate) mod exceptions;
mod expectation;
mod explanation;
mod hosts;
mod inherent;
mod invariants;

pub mod run;
pub(crate) mod schema_files;
pub mod selection;
mod server_faults;
pub(crate) mod slicing;

pub(crate) mod crash_images;
pub mod custom_history;
pub(crate) mod file_system;
pub(crate) mod findings;
pub(crate) mod search_bounds;

pub mod catalogue;
