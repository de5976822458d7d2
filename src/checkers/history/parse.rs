//! Converts log files to the inputs of checkers.
//!
//! The private module `logs` reads the file formats. Here the kind of a log is detected, and its
//! records become a history of client operations ([`events`]) or the facts of nodes ([`facts`]).

pub(crate) mod detect;
pub mod events;
pub mod facts;
