//! Finds and reads histories in files, directories and standard input.
//!
//! ```text
//!   store/etcd/20261218T101500/   history.edn · jepsen.log · results.edn · …  ──▶ history.edn
//!   logs/                         etcd_000.log · etcd_001.log · …             ──▶ all of them
//! ```
//!
//! Per-node logs that are given together are joined into one log. A log exported by splitbrain is
//! already complete, and its `facts.jsonl` is checked in addition to its history.
//!
//! A Jepsen run stores its history in several formats, among other files. For such a directory,
//! only the most detailed format is used. Symlinks are followed only when given as arguments, since
//! `store/latest` duplicates a sibling run.

use crate::base::order::CollectTree as _;
use crate::base::order::Order as _;
use crate::{
    base::text::encoding::{decode_bytes, normalize_spaces},
    checkers::{
        history::parse::facts,
        logs::{
            history::{EventLog, LogFile},
            records::ReadOptions,
        },
    },
    cli::support::file_io,
};
use std::{
    collections::BTreeSet,
    fs::File,
    io::{Error, Read},
    path::{Path, PathBuf},
};

/// One input to `judge`: a file, a group of node logs, or standard input.
#[derive(Debug)]
pub(super) struct HistorySource {
    pub(super) path: PathBuf,
    /// Logs of other nodes or clients of the same system.
    pub(super) other_logs: Vec<PathBuf>,
    /// Whether a sibling `facts.jsonl` is also being checked.
    pub(super) has_facts: bool,
}

/// The name and line count of each file in a concatenated log.
#[derive(Debug, Default)]
pub(super) struct SourceMap(Vec<(String, usize)>);

impl SourceMap {
    pub(super) fn of(files: &[LogFile<'_>]) -> Self {
        Self(files.iter().map(|file| (file.name.clone(), file.text.lines().count())).collect())
    }

    pub(super) fn is_single_file(&self) -> bool {
        self.0.len() < 2
    }

    /// Converts a line number in the concatenated log to `file:line`.
    pub(super) fn locate(&self, line: usize, name: &str) -> String {
        let mut left = line;
        for (part, lines) in self.0.iter().filter(|_| !self.is_single_file()) {
            if left <= *lines {
                return format!("{part}:{left}");
            }
            left -= lines;
        }
        format!("{name}:{line}")
    }
}

/// File names of a run's history, most detailed format first.
const HISTORY_FILES: [&str; 6] =
    ["history.edn", "history.jsonl", "history.json", "history.txt", "history.log", "jepsen.log"];

/// The file name of the node log that splitbrain exports.
const FACTS_FILE: &str = "facts.jsonl";

/// File extensions of histories.
const EXTENSIONS: [&str; 5] = ["edn", "json", "jsonl", "txt", "log"];
/// Extensions that other data has too. In a folder, such a file counts only if it has a log's form.
const SHARED_EXTENSIONS: [&str; 3] = ["csv", "tsv", "ndjson"];

/// Expands `paths` to history sources, preserving their order.
pub(super) fn find_sources(paths: &[PathBuf]) -> Result<Vec<HistorySource>, String> {
    let mut found = Vec::new();
    for path in paths {
        let failed = |error| format!("failed to read {}: {error}", path.display());
        if path.as_os_str() != "-" && std::fs::metadata(path).map_err(failed)?.is_dir() {
            collect_histories(path, &mut found).map_err(failed)?;
        } else {
            found.push(path.clone());
        }
    }
    let fact_logs: BTreeSet<&PathBuf> =
        found.iter().filter(|it| it.ends_with(FACTS_FILE)).collect_tree();
    let has_facts = |path: &PathBuf| {
        let facts = path.with_file_name(FACTS_FILE);
        *path != facts && fact_logs.contains(&facts)
    };
    let source = |path: &PathBuf| HistorySource {
        path: path.clone(),
        other_logs: Vec::new(),
        has_facts: has_facts(path),
    };
    Ok(found.iter().map(source).collect())
}

/// Combines all per-node logs into one source.
pub(super) fn join_node_logs(
    sources: Vec<HistorySource>,
    options: &ReadOptions,
) -> Vec<HistorySource> {
    let mut joined: Vec<HistorySource> = Vec::new();
    let mut first = None;
    for source in sources {
        match first {
            _ if !is_node_log(&source.path, options) => joined.push(source),
            None => {
                first = Some(joined.len());
                joined.push(source);
            }
            Some(first) => joined[first].other_logs.push(source.path),
        }
    }
    joined
}

/// The number of bytes read to detect a file's format.
const HEAD_BYTES_MAX: usize = 1 << 16;

/// Reads the beginning of a regular file. A pipe can be read only once.
pub(super) fn read_head(path: &Path) -> Option<String> {
    if path.as_os_str() == "-" || !path.is_file() {
        return None;
    }
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(HEAD_BYTES_MAX as u64).read_to_end(&mut bytes))
        .ok()?;
    // The limit may have cut a character in two.
    let text = decode_bytes(bytes.clone())
        .unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
    Some(normalize_spaces(&text).into_owned())
}

/// Returns whether `text` is a log of nodes. A history may also have a field `event`.
pub(super) fn is_fact_log(text: &str, options: &ReadOptions) -> bool {
    let head = (0..=HEAD_BYTES_MAX).rev().find_map(|end| text.get(..end.min(text.len())));
    facts::sniff(text, options).is_some()
        && EventLog::of(head.unwrap_or(text)).calls().next().is_none()
}

fn is_node_log(path: &Path, options: &ReadOptions) -> bool {
    // Each node's file may begin with a header that lists all nodes.
    let is_partial = |head: &str| {
        facts::sniff(head, options)
            .is_some_and(|nodes| nodes < 2 || facts::has_one_author(head, options))
    };
    read_head(path).is_some_and(|head| is_partial(&head) && is_fact_log(&head, options))
}

fn collect_histories(folder: &Path, found: &mut Vec<PathBuf>) -> std::io::Result<()> {
    if let Some(history) =
        HISTORY_FILES.iter().map(|name| folder.join(name)).find(|path| path.is_file())
    {
        found.push(history);
        found.extend(Some(folder.join(FACTS_FILE)).filter(|facts| facts.is_file()));
        return Ok(());
    }
    // An export without a history, whose other files are no logs for `judge`.
    if [FACTS_FILE, "files.txt"].iter().all(|name| folder.join(name).is_file()) {
        found.push(folder.join(FACTS_FILE));
        return Ok(());
    }
    let mut entries = std::fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()?;
    entries.order_by_key(std::fs::DirEntry::file_name);
    for entry in entries {
        let path = entry.path();
        let kind = entry.file_type()?;
        let extension =
            path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
        let is_hidden = entry.file_name().to_string_lossy().starts_with('.');
        if kind.is_dir() && !is_hidden {
            collect_histories(&path, found)?;
        } else if kind.is_file() && !is_hidden && is_log(&path, &extension.to_lowercase()) {
            found.push(path);
        }
    }
    Ok(())
}

fn is_log(path: &Path, extension: &str) -> bool {
    let has_events = |head: String| EventLog::of(&head).has_events() || facts::is_fact_log(&head);
    EXTENSIONS.contains(&extension)
        || SHARED_EXTENSIONS.contains(&extension) && read_head(path).is_some_and(has_events)
}

impl HistorySource {
    /// Returns the name shown in output.
    pub(super) fn name(&self) -> String {
        if self.path.as_os_str() == "-" {
            "standard input".to_owned()
        } else {
            let others = match self.other_logs.len() {
                0 => String::new(),
                count => format!(" and {count} more"),
            };
            format!("{}{others}", self.path.display())
        }
    }

    /// Reads all files of the source.
    pub(super) fn read(&self) -> Result<Vec<LogFile<'static>>, String> {
        let read = |path: &PathBuf| {
            let (name, text) = match path.as_os_str() == "-" {
                true => ("standard input".to_owned(), Self::read_stdin()?),
                false => (path.display().to_string(), file_io::read(path)?),
            };
            Ok(LogFile { name, text: text.into() })
        };
        std::iter::once(&self.path).chain(&self.other_logs).map(read).collect()
    }

    fn read_stdin() -> Result<String, String> {
        let mut bytes = Vec::new();
        let read = std::io::stdin().read_to_end(&mut bytes);
        let text =
            read.and_then(|_| decode_bytes(bytes).map_err(|error| Error::other(error.to_string())));
        let text = text.map(|text| normalize_spaces(&text).into_owned());
        text.map_err(|error| format!("failed to read standard input: {error}"))
    }
}
