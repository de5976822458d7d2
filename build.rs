//! Embeds exercises, scenarios, studies and the playground, so that an installed program has them.
//!
//! ```text
//!   book/course/**  ──▶  OUT_DIR/course.rs: [("00_hello_drop/task.md", include_str!("…")), …]
//!   scenarios/**    ──▶  OUT_DIR/scenarios.rs, likewise
//!   src/playground/page/**  ──▶  OUT_DIR/playground.rs, likewise
//! ```
//!
//! A table of every file below each folder, in order. A new exercise is a new folder and no code: a
//! macro that lists a folder was rejected, because cargo does not see it when a file is added.

use std::{
    fmt::Write,
    fs, io,
    path::{Path, PathBuf},
};

/// Each folder, and the table that it becomes.
const FOLDERS: [(&str, &str); 3] = [
    ("book/course", "course.rs"),
    ("scenarios", "scenarios.rs"),
    ("src/playground/page", "playground.rs"),
];

fn main() -> io::Result<()> {
    let out = std::env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?;
    for (folder, table) in FOLDERS {
        println!("cargo::rerun-if-changed={folder}");
        fs::write(Path::new(&out).join(table), table_of(folder)?)?;
    }
    Ok(())
}

/// An array of the names of all files below a folder, each with its text.
fn table_of(folder: &str) -> io::Result<String> {
    let mut paths = Vec::new();
    gather(Path::new(folder), &mut paths)?;
    paths.sort();
    let mut table = String::from("&[\n");
    for path in paths {
        let path = path.to_string_lossy().replace('\\', "/");
        let name = path.trim_start_matches(folder).trim_start_matches('/');
        let file = format!("concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/{path}\")");
        _ = writeln!(table, "    ({name:?}, include_str!({file})),");
    }
    table.push_str("]\n");
    Ok(table)
}

fn gather(folder: &Path, paths: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let is_hidden =
            path.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
        if path.is_dir() {
            gather(&path, paths)?;
        } else if !is_hidden {
            paths.push(path);
        }
    }
    Ok(())
}
