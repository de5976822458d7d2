//! Finds the time, the name and the wanted fields in each record of an application log.
//!
//! ```text
//!   record ──layout──▶ found: candidates, repeats ──survey of the file──▶ time · name · fields
//!   other lines ──traceback──▶ unread
//! ```
//!
//! `checkers::rules::log` says which fields are wanted, and stores the events.

pub(crate) mod found;
pub(crate) mod layout;
pub(crate) mod repeats;
pub(crate) mod survey;
pub(crate) mod traceback;
pub(crate) mod unread;
