//! The program: splitbrain's command line, extended with a protocol, a check and a workload.
//!
//! ```text
//!   Registry::built_in() + BoxOffice + Seats + Visitors ──▶ run, sweep, ablate, explore, shrink, …
//! ```
//!
//! `README.md` has the commands to begin with.

pub mod checker;
pub mod protocol;
pub mod workload;

use splitbrain::{cli, prelude::*};
use std::process::ExitCode;

fn main() -> ExitCode {
    let registry = Registry::built_in()
        .with_protocol::<protocol::BoxOffice>()
        .with_check(checker::ENTRY)
        .with_workload(workload::ENTRY);
    cli::main_with(&registry)
}
