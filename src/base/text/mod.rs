//! RON parsing with source positions and diagnostics.
//!
//! ```text
//!   bytes ──encoding──▶ text ──source──▶ syntax tree ──decode──▶ values
//!                        ▲ `--set` edits      └──▶ diagnostic: errors with their spans
//! ```
//!
//! The `ron` crate defines the accepted grammar, but its values drop enum names and positions, so
//! this module builds its own syntax tree. It is in `base` because every protocol, checker and
//! workload, built-in or external, parses its own settings.

pub mod decode;

pub mod encode;

pub mod diagnostic;

pub mod encoding;

pub(crate) mod line_index;

pub(crate) mod plural;

pub mod sanitize;

pub mod source;

pub(crate) mod spellings;

pub(crate) mod suggestion;

pub(crate) mod wrap;

pub(crate) mod xml;
