//! The splitbrain command line, with the protocols `Redb` and `OldRedb`.
//!
//! Try `cargo run --example simulate -- sweep scenarios/swarm.ron`.

fn main() -> std::process::ExitCode {
    splitbrain::cli::main_with(&redb_example::registry())
}
