//! The command line with storage code that uses only the public API, as a user's would.
//!
//! ```text
//!   Record · SmallLog · Lines · Counter ──▶ Registry ──▶ run, sweep, matrix, shrink, explore
//! ```

mod counter;
mod lines;
mod record;
mod small_log;

use splitbrain::{
    cli,
    prelude::{KeyValue, Registry},
};
use std::process::ExitCode;

fn main() -> ExitCode {
    let registry = Registry::built_in()
        .with_protocol::<counter::Counter>()
        .with_protocol::<KeyValue<lines::Lines>>()
        .with_protocol::<record::Record>()
        .with_protocol::<KeyValue<small_log::SmallLog>>();
    cli::main_with(&registry)
}
