//! Foundation types: time, ids, named random draws, distributions and the event queue.
//!
//! ```text
//!   ids    time ◀── quantity ◀── sampler      identifiers, units and distributions
//!   digest ◀── draws · labels                 stable hashing, randomness, variant names
//!   queue · table · list                      the event queue and collections
//!   settings · text                           setting schemas and RON parsing
//!   assets                                    the files that are built into the program
//! ```
//!
//! This layer does not depend on protocols or the engine. All arithmetic uses integers, so a value
//! read from a scenario is identical on every platform. Floating-point `ln` and `exp` may differ
//! between platforms, compilers and even calls.

pub(crate) mod decimal;
mod logarithm;

#[cfg(test)]
pub(crate) mod amount;
#[cfg(test)]
pub(crate) mod property_tests;

pub mod time;

pub mod quantity;

pub mod ids;

pub mod digest;

pub mod draws;

pub mod sampler;

pub mod labels;

pub mod queue;

pub mod table;

pub mod list;

pub mod order;

pub(crate) mod cycle;

pub mod settings;

pub mod text;

pub(crate) mod assets;

pub(crate) mod intern_index;
pub(crate) mod text_interner;

pub(crate) mod items;
pub(crate) mod model_version;
pub(crate) mod playground_module;
pub(crate) mod run_limit;
pub(crate) mod symbol;

pub(crate) mod fields;

pub(crate) mod debug_text;

pub(crate) mod payload_fields;
