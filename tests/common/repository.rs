//! Reads the repository's files when a test runs.
//!
//! `include_str!` would compile the test again after each edit of a scenario or of the book.

use std::{fs, path::Path};

/// Returns the text of a file, by its path from the repository's root.
pub(crate) fn read_file(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path))
        .unwrap_or_else(|error| panic!("{path}: {error}"))
}
