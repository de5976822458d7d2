//! Decodes the lines of a node log into the engine's facts, requests and responses.
//!
//! ```text
//!   record ──lines──▶ Content ──payload, with ids and the header's schema──▶ Fact · Operation · Answer
//! ```
//!
//! `checkers::history::parse::facts` documents the format, and turns the lines into signals.

pub(crate) mod hints;
pub(crate) mod ids;
pub(crate) mod lines;
pub(crate) mod payload;
pub(crate) mod schema;

/// The format of exports. Format 1 has no number, and packs a protocol's own facts into `Own`.
pub(crate) const FORMAT: i64 = 2;
