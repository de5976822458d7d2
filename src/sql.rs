//! A subset of PostgreSQL: its language, its executor and its concurrency control.
//!
//! ```text
//!   text ──tokens──▶ syntax tree ──resolve──▶ plan ──run──▶ rows
//!                                                     │
//!   Engine: transactions ──▶ store: row versions, locks and read marks
//! ```
//!
//! A `Schema` defines tables, a `Statement` runs in an `Engine`, an `Expression` reads only fields,
//! and a `Query` reads rows that its caller supplies. Whatever is outside the subset is refused when
//! it is parsed. The engine has no clock and no I/O: its host schedules waits and logs commits.
//!
//! `server` runs the same schemas and statements on a real PostgreSQL instead.

mod prelude;

mod arithmetic;
mod cascades;
mod choice;
mod clauses;
mod contradictions;
mod control;
mod deviations;
mod engine;
mod footprint;
mod hazards;
mod intervals;
mod lexer;
mod plan;
#[cfg(test)]
mod postgres_tests;
mod problem;
mod references;
mod repetition;
mod resolve;
mod run;
mod schema;
mod script;
mod selection;
pub(crate) mod server;
mod shape;
mod statement;
mod store;
mod strings;
mod texts;
mod tokens;
mod types;
mod value;

#[cfg(test)]
mod tests;

pub(crate) use self::{
    choice::{Choice, Chooser},
    clauses::*,
    contradictions::{Constraints, Contradiction},
    control::SavepointVerb,
    engine::*,
    intervals::intervals,
    problem::*,
    repetition::may_conflict_with_itself,
    run::{IncrementalQuery, RowUpdate},
    schema::ColumnReference,
    schema::*,
    script::has_rows,
    selection::written_selection,
    shape::{reads_with_lock, shape_of, tries_lock},
    statement::*,
    texts::*,
    value::*,
};
