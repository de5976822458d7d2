//! History checkers, compared with naive reference implementations of their definitions.
//!
//! ```text
//!   histories/naive.rs        the definitions, by trying every order          shares no line with src
//!   histories/small.rs        all histories up to a small size: judge = definition, proof = proof
//!   histories/litmus.rs       the shortest legal and illegal history of each clause, and known ones
//!   histories/metamorphic.rs  changes of a history that must not change a verdict, or only one way
//!   histories/isolation.rs    transactions: every level against its definition
//!   histories/enumerated.rs   transactions: all histories up to a small size, and what they break
//!   histories/levels.rs       transactions: read atomic, causal and the session levels
//!   histories/papers.rs       transactions: histories that papers print, each anomaly by its name
//!   histories/product.rs      transactions: pictures of whole logs, and runs by the same levels
//!   histories/workloads.rs    the bank, the counter and unique ids against their definitions
//!   histories/files.rs        files: what is read, what is refused and where
//!   histories/forms.rs        input formats of histories, all with the same verdict
//!   histories/spellings.rs    random histories in every accepted form, and with wrong clocks
//!   histories/recorded.rs     logs as people record them, and the guesses that they force
//!   histories/guesses.rs      logs that can be read in two ways, and the options that decide
//!   histories/generated.rs    large histories
//!   histories/long.rs         long logs: verdicts, and proofs that stay short
//!   histories/scale.rs        how much work large histories take, counted
//! ```
//!
//! A fast checker takes shortcuts, and shortcuts can have bugs. So every checker is compared with
//! its definition on every small history, including indeterminate calls, failed calls, equal values
//! and all overlaps.

#![expect(
    clippy::option_option,
    reason = "distinguishes an unknown result, an absent value and a number"
)]
#![expect(clippy::disallowed_types, reason = "wall-clock times are printed, never asserted")]

mod batch;
mod enumerated;
mod files;
mod forms;
mod generated;
mod guesses;
mod isolation;
mod levels;
mod litmus;
mod long;
mod metamorphic;
mod naive;
mod papers;
mod product;
mod recorded;
mod scale;
mod small;
mod spellings;
mod workloads;
