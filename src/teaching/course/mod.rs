//! A course of automatically checked exercises.
//!
//! ```text
//!   book/course/01_…/{exercise.ron, task.md, scenario.ron}
//!        └ Course ──▶ Exercise ──▶ parts
//!   submission ──fence──▶ permitted edits only ──claims──▶ seeds × variations ──▶ PartReport
//!                                                                        └ grade · audit
//! ```
//!
//! An exercise is data: starter files, the editable paths, the required results, the faults that
//! must occur, and wrong answers that must fail. Adding one takes a directory and no code.
//! Submissions are run instead of compared with a solution, because there are several correct
//! answers.
//!
//! This module does no I/O and starts no threads; the CLI supplies file contents and workers.

pub mod model;

pub mod load;

pub mod fence;

pub mod claims;

pub mod trial;

mod answers;

mod metric_subject;

mod unread_rules;
pub mod verify;

pub mod assess;

pub(crate) mod feedback;

pub(crate) mod handout;

pub(crate) mod lab;

pub mod audit;

pub mod grade;

pub(crate) mod roster;
