//! End-to-end tests of the command line: arguments and files in; output, files and exit codes out.
//!
//! ```text
//!   run · sweep · replay · check · course ──▶ output, written files, exit codes
//!   forms · signals · recipes · generated ──▶ encodings, signals, CI files, fuzzed input
//!   advice                                ──▶ suggested corrections are valid
//!   outside                               ──▶ the same commands in an external crate
//! ```

mod accounting;
mod advice;
#[path = "../../src/base/amount.rs"]
mod amount;
mod applicability;
mod authors;
mod bounded_runs;
mod chaos;
mod ci_reports;
mod cli;
mod course;
mod empty_folder;
mod explained;
mod exports;
#[path = "../common/faulty.rs"]
mod faulty;
mod forms;
mod generated;
mod guards;
mod hangs;
mod invariants;
mod javascript;
mod kept;
mod kernel;
mod latency;
#[path = "../common/laws/mod.rs"]
mod laws;
mod libraries;
mod log_formats;
mod lsp;
mod malformed;
mod messages;
mod outside;
#[path = "../common/parallel.rs"]
mod parallel;
mod pipelines;
mod playground;
mod presets;
mod programs;
mod proofs;
mod python;
mod raft_downtime;
mod recipes;
#[path = "../released/73b930af/front_page.rs"]
mod released_example;
mod released_files;
mod released_runs;
mod replay;
#[path = "../common/repository.rs"]
mod repository;
mod rules;
mod schema_files;
mod screens;
mod scripted_raft;
mod selections;
mod servers;
mod signals;
mod skipped_fields;
mod spellings;
mod story;
mod subprocess;
mod sweep;
mod system;
mod traced;
mod verdicts;
mod warnings;
mod words;
