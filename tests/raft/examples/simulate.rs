//! The splitbrain command line, with the `Raft` protocol.
//!
//! It is an example, because `cargo install --git` refuses a repository in which two packages have
//! a binary. Try `cargo run --example simulate -- sweep scenarios/swarm.ron`.

fn main() -> std::process::ExitCode {
    splitbrain::cli::main_with(&raft_example::registry())
}
