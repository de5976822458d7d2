//! Reads the files of `schema_files`, and only those inside the scenario's project.
//!
//! The project is the Git repository that has the scenario. Outside one, it is the current folder if
//! that has the scenario, and otherwise the scenario's own folder.

use crate::{
    base::text::{diagnostic::Diagnostic, encoding::decode_bytes, source::EditedText},
    cli::prelude::*,
    scenario::schema_files::{self, EmbeddedFile},
    sql::has_rows,
};
use std::path::{Path, PathBuf};

const FILE_BYTES_MAX: u64 = 16 << 20;

fn project_of(folder: &Path) -> PathBuf {
    let repository = folder.ancestors().find(|parent| parent.join(".git").exists());
    let current = std::env::current_dir().and_then(|current| current.canonicalize()).ok();
    let current =
        current.filter(|current| folder.starts_with(current) && current.parent().is_some());
    repository.map(Path::to_owned).or(current).unwrap_or_else(|| folder.to_owned())
}

/// Reads a file by its path from a scenario. The error may have its fix on a second line.
pub(crate) fn read(scenario: &Path, name: &str) -> Result<String, String> {
    let failed = |error| format!("failed to read `{name}`: {error}");
    let folder = scenario.with_file_name(".").canonicalize().map_err(failed)?;
    let path = folder.join(name).canonicalize().map_err(failed)?;
    let project = project_of(&folder);
    if !path.starts_with(&project) {
        return Err(format!("`{name}` is outside the project\ncopy it into {}", project.display()));
    }
    let found = path.metadata().map_err(failed)?;
    if !found.is_file() {
        return Err(format!("`{name}` is not a regular file\nlist each file of SQL by its name"));
    }
    if FILE_BYTES_MAX < found.len() {
        let limit = FILE_BYTES_MAX >> 20;
        return Err(format!(
            "`{name}` is larger than {limit} MB\ndump it with `--schema-only`, and list a few rows beside it"
        ));
    }
    let bytes = std::fs::read(path).map_err(failed)?;
    let is_text = |text: &String| !text.contains('\0');
    // UTF-8 keeps its line ends, which can be part of a value.
    let text = String::from_utf8(bytes.clone()).ok().filter(is_text);
    let text = text.or_else(|| decode_bytes(bytes).ok().filter(is_text)).ok_or_else(|| {
        format!("`{name}` is not text in UTF-8\ndump it with `--format=plain --encoding=UTF8`")
    })?;
    let text = text.strip_prefix('\u{feff}').unwrap_or(&text);
    // Some editors end each line with only a carriage return.
    Ok(if text.contains('\n') { text.to_owned() } else { text.replace('\r', "\n") })
}

/// Adds the files that the scenario at this path lists to its text.
pub(crate) fn embed(edited: &mut EditedText, scenario: &Path) -> Result<(), Diagnostic> {
    schema_files::embed(edited, &|name| read(scenario, name)).map(drop)
}

/// Like [`embed`], for callers that leave the error to the loader.
pub(crate) fn embedded_in(mut edited: EditedText, scenario: &Path) -> EditedText {
    _ = embed(&mut edited, scenario);
    edited
}

impl Environment<'_> {
    /// Warns if a file that is written with this scenario in it has dumped rows.
    pub(crate) fn warn_of_embedded_rows(&self, scenario: &str, written: &Path) {
        for EmbeddedFile { name, .. } in
            EmbeddedFile::all(scenario).iter().filter(|file| has_rows(&file.text))
        {
            let written = written.display();
            self.eprint(&format!("warning: {written} contains the rows of {name}; share it only if they may be seen\n"));
        }
    }
}
