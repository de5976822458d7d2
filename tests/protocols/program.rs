//! The command line with four protocols that use only the public API, as a user's would.
//!
//! ```text
//!   Paxos · ChainReplication · ThreePhaseCommit · Lease ──▶ Registry ──▶ run, sweep, explore, …
//! ```
//!
//! Each is correct by default, and its setting `bug` plants one mistake. None of them emits a fact,
//! an event or a subject, so their stories come from what the engine knows.

mod chain_replication;
mod lease;
mod paxos;
mod three_phase_commit;

use splitbrain::{cli, prelude::Registry};
use std::process::ExitCode;

fn main() -> ExitCode {
    let registry = Registry::built_in()
        .with_protocol::<chain_replication::ChainReplication>()
        .with_protocol::<lease::Lease>()
        .with_protocol::<paxos::Paxos>()
        .with_protocol::<three_phase_commit::ThreePhaseCommit>();
    cli::main_with(&registry)
}
