//! Checkers, compared with naive reference implementations of their definitions.
//!
//! ```text
//!   every history up to a size ──▶ the judge ═══ the definition      they share no line
//!   every shipped scenario     ──▶ its charts, check results and exports ═══ the trace
//! ```

mod account;
#[path = "../../src/base/amount.rs"]
mod amount;
mod damage;
mod histories;
mod logs;
mod node_logs;
#[path = "../../src/base/property_tests.rs"]
mod property_tests;
mod query_rules;
#[path = "../common/repository.rs"]
mod repository;
mod rules;
mod saga_histories;
mod sagas;
mod verdicts;
