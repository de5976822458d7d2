//! The overview of scenario groups. A group is a directory under `scenarios`.
//!
//! ```text
//!   scenarios/my.ron  ──▶ by its name, with its title
//!   scenarios/wal/*   ──▶ wal   24 scenarios
//! ```
//!
//! Listing hundreds of scenarios would hide the topics from a new user. Local and built-in groups
//! are listed together, since both can be run by name.

use super::{Category, Rows, print_rows, row, show_grouped, titles};
use crate::{
    base::table::Table,
    cli::{
        prelude::*,
        support::{
            embedded::{self, ROOT},
            loading::{retain_scenarios, scenario_files},
            shell::shell_path,
        },
    },
    teaching::manual::search::scenarios_of,
};
use std::path::{Path, PathBuf};

/// The file of a group that a newcomer should run first.
const FIRST_FAILURE: &str = "first_failure.ron";

/// Returns the directory of the local or built-in group called `name`, or else the scenarios of a
/// pattern such as `2pc`.
pub(super) fn find(name: &Path) -> Option<PathBuf> {
    let under_root = Path::new(ROOT).join(name);
    let exists = |folder: &&PathBuf| folder.is_dir() || !embedded::files_under(folder).is_empty();
    let of_pattern = || scenarios_of(name.to_str()?).map(PathBuf::from);
    [name.to_owned(), under_root].iter().find(exists).cloned().or_else(of_pattern)
}

/// Prints the scenarios of one group. Its first failure leads the list, and is named again below it,
/// because a long list scrolls.
pub(super) fn show(environment: &Environment<'_>, mut rows: Rows) {
    let Some(index) = rows.iter().position(|(file, _)| Path::new(file).ends_with(FIRST_FAILURE))
    else {
        return print_rows(environment, Category::Scenarios, rows);
    };
    rows[..=index].rotate_right(1);
    let file = shell_path(Path::new(&rows[0].0));
    print_rows(environment, Category::Scenarios, rows);
    environment
        .print(&format!("\nStart with the simplest failure:\nnext  splitbrain run {file}\n"));
}

/// Prints ungrouped scenarios with their titles, and the number of scenarios in each group.
pub(super) fn overview(environment: &Environment<'_>) -> Code {
    let root = PathBuf::from(ROOT);
    let on_disk = if root.exists() { scenario_files(&[root]) } else { Ok(Vec::new()) };
    let on_disk = match on_disk {
        Ok(files) => files,
        Err(error) => return environment.usage_error(&error),
    };
    let embedded = retain_scenarios(embedded::all());
    let mut groups: Table<String, usize> = Table::new();
    let mut ungrouped = Vec::new();
    let mut with_first_failure = Vec::new();
    for file in on_disk.into_iter().chain(embedded) {
        if file.ends_with(FIRST_FAILURE) {
            with_first_failure.extend(group_of(&file));
        }
        match group_of(&file) {
            Some(name) => *groups.entry_or_default(name) += 1,
            None => ungrouped.push(file),
        }
    }
    let ungrouped = match titles(ungrouped) {
        Ok(rows) => rows,
        Err(error) => return environment.usage_error(&error),
    };
    let names = groups.keys().chain(ungrouped.iter().map(|(name, _)| name));
    let width = names.map(|name| name.chars().count()).max().unwrap_or_default();
    for (name, title) in &ungrouped {
        environment.print(&row(name, title, width));
    }
    let counted = groups.iter().map(|(name, count)| {
        let plural = if *count == 1 { "" } else { "s" };
        let start = match with_first_failure.contains(name) {
            true => format!("; start with `splitbrain run {name}/first_failure`"),
            false => String::new(),
        };
        (name.clone(), format!("{count} scenario{plural}{start}"))
    });
    show_grouped(environment, counted.collect(), width);
    if let Some(group) = groups.keys().next_back() {
        environment.print(&format!(
            "\nnext  splitbrain list {group}\n\n\
             `splitbrain list scenarios` shows all with their titles, `splitbrain list studies` the studies.\n"
        ));
    }
    Code::AsExpected
}

/// Returns a note with the number of built-in scenarios that a listing of `home` omits.
pub(super) fn embedded_note(root: &Path) -> String {
    match retain_scenarios(embedded::all()).len() {
        count if 0 < count && root.exists() => {
            format!(
                "note: the program has {count} more built in; `splitbrain list` shows their \
                 groups\n"
            )
        }
        _ => String::new(),
    }
}

/// Returns a file's directory relative to `scenarios`, or `None` for a top-level file.
fn group_of(file: &Path) -> Option<String> {
    let folder = file.strip_prefix(ROOT).ok()?.parent()?;
    (!folder.as_os_str().is_empty()).then(|| folder.display().to_string())
}
