//! Says how the files of a log were read.
//!
//! ```text
//!   read 5 records of shop.log as logfmt: time in `ts`, name in `msg`, node in `service`
//! ```

use super::Log;
use crate::checkers::{
    logs::{application::survey::Direction, records::find_word},
    support::verdicts::pluralize,
};

/// How one file was read. Each list of fields begins with the file's first choice.
#[derive(Clone, Debug)]
pub(crate) struct FileSummary {
    pub(crate) name: String,
    pub(crate) formats: Vec<&'static str>,
    pub(crate) records: u64,
    pub(crate) time_fields: Vec<String>,
    pub(crate) name_fields: Vec<String>,
    pub(crate) node_fields: Vec<String>,
    pub(super) direction: Direction,
    /// A time field that was used, and another that disagrees with it.
    pub(super) other_time: Option<[String; 2]>,
}

impl FileSummary {
    pub(crate) fn is_newest_first(&self) -> bool {
        self.direction != Direction::OldestFirst
    }

    fn describe(&self) -> String {
        let roles =
            [("time", &self.time_fields), ("name", &self.name_fields), ("node", &self.node_fields)];
        let roles =
            roles.into_iter().filter(|(role, fields)| !fields.is_empty() || *role != "node");
        let role = |(role, fields): (&str, &Vec<String>)| match fields.is_empty() {
            true => format!("no {role}"),
            false => format!("{role} in `{}`", fields.join("` or else `")),
        };
        let order = if self.is_newest_first() { ", newest first" } else { "" };
        format!(
            "{}{order}: {}",
            self.formats.join(" and "),
            roles.map(role).collect::<Vec<_>>().join(", ")
        )
    }
}

impl Log {
    pub(crate) fn files(&self) -> &[FileSummary] {
        &self.files
    }

    /// Returns the number of lines that are no record, or have no name.
    pub(crate) fn unread_lines(&self) -> u64 {
        self.unread.count()
    }

    /// Describes the formats and fields, with one line for files that share both.
    pub(crate) fn describe(&self) -> String {
        let mut groups: Vec<(String, Vec<&FileSummary>)> = Vec::new();
        for file in self.files.iter().filter(|file| !file.formats.is_empty()) {
            let description = file.describe();
            match groups.iter_mut().find(|(known, _)| *known == description) {
                Some((_, files)) => files.push(file),
                None => groups.push((description, vec![file])),
            }
        }
        let line = |(description, files): &(String, Vec<&FileSummary>)| {
            let records = pluralize(files.iter().map(|it| it.records).sum(), "record", "records");
            let more = if files.len() > 1 {
                format!(" and {} more", files.len() - 1)
            } else {
                String::new()
            };
            format!("read {records} of {}{more} as {description}\n", files[0].name)
        };
        groups.iter().map(line).collect()
    }

    /// Returns the remarks on the input, whether or not they change a verdict.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = self.unread.warnings();
        // An export must get the verdicts of its run, whose events may have any fields.
        for file in self.files.iter().filter(|_| self.declared.is_empty()) {
            warnings.extend(file.other_time.iter().map(|[used, other]| {
                let name = &file.name;
                format!("{name}: the time fields `{used}` and `{other}` disagree, and `{used}` was used; --time-field selects the field")
            }));
        }
        for event in self.rules.events.iter().filter(|it| !self.declared.contains(**it)) {
            let word = event.to_lowercase();
            let has_word = |name: &&String| find_word(&name.to_lowercase(), &word).next().is_some();
            if let Some(name) = self.names_seen.iter().find(has_word) {
                warnings.push(format!("events called `{name}` do not count as `{event}`"));
            }
        }
        warnings.extend(self.repeats.warning.clone().filter(|_| !self.store.is_export));
        warnings.extend(self.times.warning());
        warnings
    }
}
