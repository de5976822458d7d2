//! `judge --rules`: applies a rules file to application logs.
//!
//! ```text
//!   rules file + files · folders · stdin ──▶ one log ──▶ a verdict per rule
//! ```
//!
//! A rule that is not exercised makes the result inconclusive, even if others hold: a log declares
//! no names, so the rule may be misspelt.

use super::{
    node_logs::{result_json, result_row},
    output::HistoryReport,
};
use crate::base::order::Order as _;
use crate::{
    checkers::{
        CheckResult, Verdict,
        logs::{
            LineError,
            application::layout::{END_FIELDS, RUN_ENDED},
            records::ReadOptions,
        },
        rules::{
            RuleSet,
            log::{FileSummary, Log},
        },
    },
    cli::exit::Code,
};
use serde_json::json;
use std::{
    fs::File,
    io::{self, BufReader, Read as _, Seek as _, SeekFrom},
    path::{Path, PathBuf},
};

const HEADING: &str = "Application logs";
/// The file that `run --export events` writes.
const EXPORT_FILE: &str = "events.jsonl";
const EXTENSIONS: [&str; 6] = ["jsonl", "ndjson", "json", "log", "clef", "logfmt"];
/// The maximum number of skipped files that a warning names.
const SKIPPED_MAX: usize = 5;
const BUFFER_BYTES: usize = 1 << 16;

/// The options of `judge` for application logs.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct RuleArguments {
    /// Apply the rules in this file to application logs; all inputs form one log.
    #[arg(long, value_name = "FILE", help_heading = HEADING, conflicts_with_all = [
        "model", "level", "initial", "cas_fail", "versions", "lag", "states", "svg", "check",
        "order", "files", "clock_skew",
    ])]
    pub(super) rules: Option<PathBuf>,
}

/// The files to read, and the entries of folders that are not read.
#[derive(Debug, Default)]
pub(super) struct LogFiles {
    pub(super) files: Vec<PathBuf>,
    skipped: Vec<PathBuf>,
}

impl LogFiles {
    pub(super) fn warning(&self) -> Option<String> {
        let named: Vec<_> =
            self.skipped.iter().take(SKIPPED_MAX).map(|it| display_name(it)).collect();
        let more = match self.skipped.len() - named.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let advice = "name a file or folder to read it, and decompress archives first";
        (!named.is_empty()).then(|| format!("skipped {}{more}; {advice}", named.join(", ")))
    }
}

/// Returns whether a file has the name of a log, which may be rotated: `app.log.1`.
fn has_log_name(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let name = name.trim_end_matches(|it: char| it.is_ascii_digit() || ".-_".contains(it));
    name.rsplit_once('.').is_some_and(|(_, extension)| EXTENSIONS.contains(&extension))
}

/// Returns whether a file ends with the summary line of `run --export events`.
fn is_export(path: &Path) -> io::Result<bool> {
    let mut file = File::open(path)?;
    let mut tail = Vec::new();
    let start = file.metadata()?.len().saturating_sub(BUFFER_BYTES as u64);
    file.seek(SeekFrom::Start(start))?;
    file.read_to_end(&mut tail)?;
    let summary = format!("\"{RUN_ENDED}\",\"{}\":", END_FIELDS[0]);
    Ok(String::from_utf8_lossy(&tail).lines().next_back().is_some_and(|it| it.contains(&summary)))
}

/// Expands each folder to its export or, without one, to the logs directly in it.
pub(super) fn find_logs(paths: &[PathBuf]) -> Result<LogFiles, String> {
    let is_unrelated = |path: &Path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with('.')
            || name == "files.txt"
            || path.extension().is_some_and(|it| it == "ron")
    };
    let mut logs = LogFiles::default();
    for path in paths {
        if !path.is_dir() {
            logs.files.push(path.clone());
            continue;
        }
        let entries =
            std::fs::read_dir(path).and_then(|all| all.map(|it| Ok(it?.path())).collect());
        let mut entries: Vec<PathBuf> = entries.map_err(|error| failed_to_read(path, &error))?;
        entries.order();
        let export = path.join(EXPORT_FILE);
        let has_export = export.is_file() && is_export(&export).unwrap_or(false);
        for entry in entries {
            let is_log = if has_export { entry == export } else { has_log_name(&entry) };
            if is_log && entry.is_file() {
                logs.files.push(entry);
            } else if !is_unrelated(&entry) {
                logs.skipped.push(entry);
            }
        }
    }
    // Reading a file twice would repeat all its events.
    let identity = |path: &PathBuf| path.canonicalize().unwrap_or_else(|_| path.clone());
    let mut seen = std::collections::BTreeSet::new();
    logs.files.retain(|file| seen.insert(identity(file)));
    seen.extend(paths.iter().map(identity));
    logs.skipped.retain(|path| seen.insert(identity(path)));
    Ok(logs)
}

fn failed_to_read(path: &Path, error: &io::Error) -> String {
    format!("failed to read {}: {error}", path.display())
}

fn display_name(path: &Path) -> String {
    if path.as_os_str() == "-" { "standard input".to_owned() } else { path.display().to_string() }
}

fn read_file(log: &mut Log, path: &Path) -> io::Result<Vec<LineError>> {
    if path.as_os_str() == "-" {
        return log.read(&display_name(path), io::stdin().lock());
    }
    log.read(&display_name(path), BufReader::with_capacity(BUFFER_BYTES, File::open(path)?))
}

/// Checks one or more files as a single log.
pub(super) fn check_logs(rules: RuleSet, options: &ReadOptions, logs: &LogFiles) -> HistoryReport {
    let files = &logs.files;
    let mut log = Log::new(rules, options);
    for path in files {
        match read_file(&mut log, path) {
            Ok(errors) if errors.is_empty() => {}
            Ok(errors) => return HistoryReport::line_errors(&display_name(path), &errors),
            Err(error) => return HistoryReport::usage_error("", &failed_to_read(path, &error)),
        }
    }
    let name = match files.len() {
        1 => display_name(&files[0]),
        all => format!("{} and {} more", display_name(&files[0]), all - 1),
    };
    let results = log.results();
    let warnings: Vec<String> = logs.warning().into_iter().chain(log.warnings()).collect();
    let object = |result: &CheckResult| {
        let mut object = result_json(&name, result);
        object["files"] = log.files().iter().map(file_json).collect();
        if let Verdict::Violated(witness) = &result.verdict {
            object["witness"]["lines"] =
                witness.citations.iter().map(|it| json!(it.says)).collect();
        }
        object
    };
    let rows = results.iter().map(result_row).collect();
    let objects = results.iter().map(object).collect();
    let witnesses = results.iter().filter_map(format_witness).collect();
    let code = results.iter().map(exit_code).fold(Code::AsExpected, Code::most_severe);
    HistoryReport::from_check_results(&name, code, rows, witnesses, objects)
        .with_sources(log.describe())
        .with_warnings(&warnings)
        .with_input_json(log.unread_lines())
}

fn file_json(file: &FileSummary) -> serde_json::Value {
    json!({
        "file": file.name,
        "formats": file.formats,
        "records": file.records,
        "time_fields": file.time_fields,
        "name_fields": file.name_fields,
        "node_fields": file.node_fields,
        "newest_first": file.is_newest_first(),
    })
}

fn exit_code(result: &CheckResult) -> Code {
    match result.verdict {
        Verdict::Holds => Code::AsExpected,
        Verdict::Violated(_) => Code::NotAsExpected,
        Verdict::Unknown(_) | Verdict::NotExercised => Code::Inconclusive,
    }
}

/// Formats a violation with its cited lines. Also returns their number.
fn format_witness(result: &CheckResult) -> Option<(usize, String)> {
    let Verdict::Violated(witness) = &result.verdict else { return None };
    let lines: String =
        witness.citations.iter().map(|cited| format!("  {}\n", cited.says)).collect();
    Some((witness.citations.len(), format!("{}: {}\n\n{lines}", result.property, witness.sentence)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn only_a_real_export_hides_the_other_logs_of_its_folder() {
        let folder = std::env::temp_dir().join(format!("splitbrain-logs-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        for name in ["app.log.1", "app.log.2.gz", EXPORT_FILE, "rules.ron"] {
            fs::write(folder.join(name), "{}\n").unwrap();
        }
        let logs = find_logs(std::slice::from_ref(&folder)).unwrap();
        assert_eq!(logs.files, ["app.log.1", EXPORT_FILE].map(|it| folder.join(it)));
        assert_eq!(logs.skipped, [folder.join("app.log.2.gz")]);

        let summary = r#"{"time_ns":0,"event":"run.ended","declared_events":"a"}"#;
        fs::write(folder.join(EXPORT_FILE), summary).unwrap();
        let logs = find_logs(std::slice::from_ref(&folder)).unwrap();
        assert_eq!(logs.files, [folder.join(EXPORT_FILE)]);
        assert!(logs.warning().unwrap().contains("app.log.1"));
        fs::remove_dir_all(folder).unwrap();
    }
}
