//! Runs splitbrain's command line with a test's own protocols, in a process of its own.
//!
//! ```text
//!   test ──command(host, line)──▶ this test program, with only the test `host` ──serve──▶ cli::call
//! ```
//!
//! The host is an ordinary test that begins with `serve`, so no test ends the harness when ignored
//! tests are included.

#![expect(clippy::disallowed_methods, reason = "the parent process passes the arguments")]

use splitbrain::scenario::registry::Registry;
use std::{env, process::Command};

const ARGUMENTS: &str = "SPLITBRAIN_TEST_ARGUMENTS";

/// Returns a command that makes the test `host` serve these arguments, which spaces separate.
pub(crate) fn command(host: &str, arguments: &str) -> Command {
    let mut command = Command::new(env::current_exe().expect("the test program has a path"));
    command.args(["--exact", host, "--nocapture"]).env(ARGUMENTS, arguments);
    command
}

/// In a process that `command` started, runs the command line as `program` and exits.
pub(crate) fn serve(program: &str, registry: &Registry) {
    if let Ok(arguments) = env::var(ARGUMENTS) {
        let arguments = [program].into_iter().chain(arguments.split(' ')).map(Into::into);
        std::process::exit(i32::from(splitbrain::cli::call(registry, arguments) as u8));
    }
}
