//! The program as a user meets it: arguments and files in; texts, files and exit codes out.
//!
//! ```text
//!   run · sweep · replay · check · course ──▶ what is said, what is written, how it ends
//!   forms · signals · recipes · generated ──▶ the same as people have them
//!   advice                                ──▶ what is printed as right is right
//!   outside                               ──▶ the same from a crate that only uses the library
//! ```

mod accounting;
mod advice;
#[path = "../common/amount.rs"]
mod amount;
mod authors;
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
mod javascript;
mod kept;
mod latency;
mod libraries;
mod log_formats;
mod lsp;
mod malformed;
mod outside;
mod pipelines;
mod playground;
mod presets;
mod programs;
mod python;
mod raft_downtime;
mod recipes;
mod replay;
mod rules;
mod scripted_raft;
mod signals;
mod story;
mod sweep;
mod system;
mod warnings;
mod words;
