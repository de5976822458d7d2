//! Sweeps a scenario from a `#[test]`, or runs one of its seeds.
//!
//! ```text
//!   Sweep::file · Sweep::text ──▶ seeds · set · shrink · artifacts ──▶ assert · run
//!   EditedText ──load──▶ Plan ──▶ Runner ──seed──▶ Run
//! ```
//!
//! A sweep passes under the same conditions as `splitbrain sweep`. A failing test shows each
//! distinct failure with its witness, its smallest seed and how to reproduce it. Nothing is printed
//! outside the test's captured output, and no file is written unless [`Sweep::artifacts`] is set.
//!
//! ```
//! use splitbrain::{prelude::Registry, testing::Sweep};
//!
//! let scenario = r#"Scenario(
//!     title: "one transfer",
//!     protocol: TwoPhaseCommit(participants: 2),
//!     workload: Requests([(at: "1ms", ask: Transfer(from: 1, to: 2, amount: 5))]),
//!     checks: [Conservation],
//!     run: (for: "1s"),
//! )"#;
//! let registry = Registry::built_in(); // .with_protocol::<Mine>()
//! Sweep::text(&registry, scenario).seeds(1..=50).assert();
//! ```

pub use crate::{
    base::text::source::EditedText,
    cli::test_sweep::{Failure, Sweep, SweepError},
    engine::observe::trace::Recording,
    scenario::{
        load::{LoadError, load},
        plan::{ExpectationResult, Plan, Runner},
        run::Run,
    },
};
