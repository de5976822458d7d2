//! The engine and the building blocks, each tested against its documented behaviour.
//!
//! ```text
//!   draws · samplers ──▶ network, disks, clocks, faults ──▶ blocks ──▶ the same run, to the last bit
//! ```

#[path = "../../src/base/amount.rs"]
mod amount;
mod blocks;
mod blocks_database;
mod clients;
mod conservation_of_messages;
mod cuts;
mod determinism;
mod draws;
#[path = "../common/echo.rs"]
mod echo;
mod faults;
mod holding;
mod idle;
#[path = "../common/probe.rs"]
mod probe;
mod process_crashes;
#[path = "../../src/base/property_tests.rs"]
mod property_tests;
mod raw_files;
#[path = "../common/repository.rs"]
mod repository;
mod samplers;
#[path = "../common/scribe.rs"]
mod scribe;
mod weather;
