//! `list`: lists scenarios, studies and the components that they can use.
//!
//! ```text
//!   groups, scenarios ◀─ files      protocols · workloads · checks ◀─ registry
//!   metrics · closed-forms ◀─ study tables      profiles ◀─ CI settings
//!   presets ◀─ defaults of real systems         mistakes ◀─ error codes
//! ```
//!
//! The lists are generated from the registry and the files, so they cannot go out of date.

mod groups;

use crate::{
    base::text::{diagnostic::Code as MistakeCode, wrap::paragraph_within},
    cli::{
        Format,
        prelude::*,
        support::{
            ci::settings,
            embedded,
            loading::{scenario_files, study_files},
        },
    },
    scenario::{catalogue, presets},
    study::{
        closed_forms::{self, ClosedForm},
        metrics,
    },
};
use clap::{
    ValueEnum,
    builder::{EnumValueParser, PossibleValue, TypedValueParser},
};
use serde_json::json;
use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
};
use terminal_size::terminal_size;

/// Arguments of `list`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// A category, or a group of scenarios such as `wal`. If omitted, the groups are listed.
    #[arg(value_parser = TopicParser)]
    what: Option<Topic>,

    /// Folder to search for scenarios and studies.
    #[arg(default_value = "scenarios")]
    path: PathBuf,
}

/// The argument of `list`: a category or a scenario group.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Topic {
    Category(Category),
    Group(PathBuf),
}

/// Parses a topic as a category or, failing that, as an existing scenario group.
#[derive(Clone, Copy)]
struct TopicParser;

impl TypedValueParser for TopicParser {
    type Value = Topic;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<Topic, clap::Error> {
        match EnumValueParser::<Category>::new().parse_ref(command, argument, value) {
            Ok(kind) => Ok(Topic::Category(kind)),
            Err(error) => groups::find(Path::new(value)).map(Topic::Group).ok_or(error),
        }
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let kinds = Category::value_variants().iter();
        Some(Box::new(kinds.filter_map(ValueEnum::to_possible_value)))
    }
}

/// A category of items that `list` can print.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Category {
    /// Scenario files with their titles.
    Scenarios,
    /// Studies with their titles.
    Studies,
    /// Protocols.
    Protocols,
    /// Defaults of real systems, for the settings of protocols.
    Presets,
    /// Workloads.
    Workloads,
    /// Checks and their properties.
    Checks,
    /// Error codes.
    Mistakes,
    /// Metrics that a study can measure.
    Metrics,
    /// Formulas a study can compare with.
    ClosedForms,
    /// CI profiles with their effective settings.
    Profiles,
}

pub(crate) fn list(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let (category, path) = match &arguments.what {
        None if environment.format == Format::Human => return groups::overview(environment),
        None => (Category::Scenarios, &arguments.path),
        Some(Topic::Category(kind)) => (*kind, &arguments.path),
        Some(Topic::Group(group)) => (Category::Scenarios, group),
    };
    let rows = match category {
        Category::Scenarios | Category::Studies => {
            let files = match category {
                Category::Studies => study_files(path),
                _ => scenario_files(std::slice::from_ref(path)),
            };
            match files.and_then(titles) {
                Ok(rows) => rows,
                Err(error) => return environment.usage_error(&error),
            }
        }
        Category::Protocols => {
            let protocols = environment.registry.nameable_protocols();
            protocols.map(|p| (p.name().to_owned(), p.summary().to_owned())).collect()
        }
        Category::Presets => {
            let description = |preset: &presets::Preset| {
                format!("{} ({})", preset.system, preset.protocols.join(", "))
            };
            presets::all().map(|preset| (preset.name.to_owned(), description(preset))).collect()
        }
        Category::Workloads => {
            let workloads = environment.registry.workloads().iter();
            workloads.map(|w| (w.name.to_owned(), w.summary.to_owned())).collect()
        }
        Category::Checks => check_rows(environment),
        Category::Metrics => {
            let all = metrics::ALL.iter();
            all.map(|metric| (metric.name.to_owned(), metric.summary.to_owned())).collect()
        }
        Category::ClosedForms => {
            let description = |form: &ClosedForm| format!("{} ({})", form.formula, form.source);
            closed_forms::ALL.iter().map(|form| (form.name.to_owned(), description(form))).collect()
        }
        Category::Profiles => match environment.load_ci_settings(None) {
            Ok(settings) => {
                settings.profiles.iter().map(|p| (p.name.clone(), p.describe())).collect()
            }
            Err(code) => return code,
        },
        Category::Mistakes => {
            let codes = MistakeCode::ALL.iter();
            codes.map(|code| (code.as_str().to_owned(), code.title().to_owned())).collect()
        }
    };
    if rows.is_empty() {
        let missing = match category {
            Category::Profiles => {
                let missing = settings::no_profiles_message(Path::new(settings::PATH), "change");
                format!("there is no profile: {missing}\n")
            }
            Category::Studies => format!("no study (*.ron) in {}\n", path.display()),
            _ => format!("no scenario (*.ron) in {}\n", path.display()),
        };
        environment.eprint(&missing);
        return Code::NothingToRun;
    }
    match arguments.what {
        Some(Topic::Group(_)) if environment.format == Format::Human => {
            groups::show(environment, rows);
        }
        _ => print_rows(environment, category, rows),
    }
    if category == Category::Scenarios && path.as_path() == Path::new(embedded::ROOT) {
        environment.eprint(&groups::embedded_note(path));
    }
    Code::AsExpected
}

type Rows = Vec<(String, String)>;

fn check_rows(environment: &Environment<'_>) -> Rows {
    let entries = environment.registry.checks().iter();
    let properties = entries.flat_map(|entry| entry.properties.iter().map(move |p| (entry, p)));
    properties
        .map(|(entry, property)| {
            (format!("{} ({})", property.name, entry.name), property.demands.to_owned())
        })
        .collect()
}

fn titles(files: Vec<PathBuf>) -> Result<Rows, String> {
    let rows = files.into_iter().map(|file| {
        let text = embedded::read(&file)?;
        Ok((
            file.display().to_string(),
            catalogue::file_title(&text).unwrap_or_else(|| "?".to_owned()),
        ))
    });
    rows.collect()
}

fn print_rows(environment: &Environment<'_>, category: Category, rows: Rows) {
    let width = rows.iter().map(|row| row.0.chars().count()).max().unwrap_or_default();
    let width = width.min(COLUMN_MAX);
    let object = |(name, description): &(String, String)| match category {
        Category::Protocols => {
            json!({"name": name, "about": description, "group": catalogue::title(name)})
        }
        _ => json!({"name": name, "about": description}),
    };
    match environment.format {
        Format::Human if category == Category::Protocols => show_grouped(environment, rows, width),
        Format::Human => {
            for (name, description) in &rows {
                environment.print(&row(name, description, width));
            }
        }
        Format::Json => {
            let all: Vec<_> = rows.iter().map(object).collect();
            environment.print(&format!("{}\n", serde_json::Value::from(all)));
        }
        Format::Jsonl => {
            for row in &rows {
                environment.print(&format!("{}\n", object(row)));
            }
        }
    }
}

/// Prints rows under their catalogue headings. Headings are indented so that only names start a
/// line.
fn show_grouped(environment: &Environment<'_>, rows: Rows, width: usize) {
    for (title, rows) in catalogue::grouped(rows, |(name, _)| name) {
        environment.print(&format!(" ── {title} ──\n"));
        for (name, description) in &rows {
            environment.print(&row(name, description, width));
        }
    }
}

/// The maximum output width, also used if the terminal width is unknown.
const WIDTH: usize = 100;

/// The maximum width of the name column. Longer names overflow it.
const COLUMN_MAX: usize = 50;

/// Formats a name and its description, moving the description below if the line is too wide.
fn row(name: &str, description: &str, width: usize) -> String {
    let columns_max = terminal_size().map_or(WIDTH, |(columns, _)| WIDTH.min(columns.0.into()));
    let line = format!("{name:<width$}  {description}");
    if line.chars().count() <= columns_max {
        return format!("{}\n", line.trim_end());
    }
    format!("{name}\n{}\n", paragraph_within(description, "    ", columns_max))
}
