//! Tests of the published material: the book, its figures and tables, and the scenarios.
//!
//! ```text
//!   page ──▶ regenerate its transcripts, figures and tables ──▶ the same bytes
//! ```

#[path = "../../src/base/amount.rs"]
mod amount;
mod book;
mod catalogue;
mod chapters;
mod diagrams;
mod documents;
mod explanations;
mod gallery;
mod lessons;
#[path = "../common/parallel.rs"]
mod parallel;
mod recipes;
mod repeats;
#[path = "../common/repository.rs"]
mod repository;
mod scenarios;
