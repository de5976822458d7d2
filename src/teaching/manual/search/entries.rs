//! The searchable entries: the text of each page and shipped scenario, split into sentences.
//!
//! ```text
//!   registry · schemas · presets · glossary · book · scenarios/ ──▶ Entry { name, sentences, command }
//! ```
//!
//! Entries are built from the sources of the pages. Rendered pages would repeat the settings of a
//! shared block, such as the broker, under every protocol that uses it.

use super::{HelpText, phrase::words};
use crate::{
    base::assets::SCENARIOS,
    base::{sampler::Distribution, settings::Described as _},
    scenario::{catalogue, model::TriggerSpec, presets, registry::Registry},
    study::metrics,
    teaching::manual::{book, choices, fault_choices, glossary, setting_index, studies},
};

/// The kinds of entries, in the order that breaks ties between equal scores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Recipe,
    Protocol,
    Preset,
    Check,
    Step,
    Setting,
    Fault,
    Workload,
    Metric,
    Glossary,
    Section,
    Command,
    Scenario,
    Study,
}

impl Kind {
    pub(super) fn heading(self) -> &'static str {
        match self {
            Self::Recipe => "Recipes",
            Self::Protocol => "Protocols",
            Self::Preset => "Presets",
            Self::Check => "Checks and properties",
            Self::Step => "Protocol steps",
            Self::Setting => "Settings",
            Self::Fault => "Faults, triggers and latency distributions",
            Self::Workload => "Workloads",
            Self::Metric => "Metrics",
            Self::Glossary => "Glossary",
            Self::Section => "Sections of the book",
            Self::Command => "Commands and flags",
            Self::Scenario => "Scenarios",
            Self::Study => "Studies",
        }
    }
}

/// A page or file that a search can find.
pub(super) struct Entry {
    pub(super) kind: Kind,
    pub(super) name: String,
    /// The protocols that it belongs to, by name or by scenario folder.
    pub(super) protocols: Vec<&'static str>,
    /// Its text. The first sentence is its summary.
    pub(super) sentences: Vec<Sentence>,
    /// The arguments of `splitbrain` that show it.
    pub(super) command: String,
}

/// A sentence, with its normalized words.
pub(super) struct Sentence {
    pub(super) text: String,
    pub(super) words: Vec<String>,
}

impl Sentence {
    fn new(text: &str) -> Self {
        let mut words = words(text);
        words.retain(|word| word != "splitbrain"); // Quoted commands are not about split brain.
        Self { text: text.to_owned(), words }
    }
}

impl Entry {
    fn new(kind: Kind, name: &str, paragraphs: &[&str]) -> Self {
        let name = name.to_owned();
        let mut sentences = Vec::new();
        for paragraph in paragraphs {
            let paragraph = paragraph.split_whitespace().collect::<Vec<_>>().join(" ");
            let parts = paragraph.split_inclusive(". ").map(str::trim_end);
            sentences.extend(parts.map(Sentence::new));
        }
        let command = format!("explain {name}");
        Self { kind, name, protocols: Vec::new(), sentences, command }
    }

    fn texts(&self) -> impl Iterator<Item = &str> {
        self.sentences.iter().map(|sentence| sentence.text.as_str())
    }

    fn of(mut self, protocols: &[&'static str]) -> Self {
        self.protocols.extend(protocols);
        self
    }
}

/// Returns all entries. Shipped files are included if `is_available` accepts their path.
pub(super) fn all(registry: &Registry, is_available: &dyn Fn(&str) -> bool) -> Vec<Entry> {
    let mut entries = Vec::new();
    for protocol in registry.nameable_protocols() {
        entries.push(Entry::new(Kind::Protocol, protocol.name(), &[protocol.summary()]));
        for step in protocol.steps() {
            // Steps of different protocols may share a name, but not their text.
            entries.push(Entry::new(Kind::Step, step.name, &[step.doc]).of(&[protocol.name()]));
        }
    }
    for preset in presets::all() {
        let mut text = vec![preset.system];
        text.extend(preset.values.iter().map(|value| value.says));
        text.push(preset.left_out);
        entries.push(Entry::new(Kind::Preset, preset.name, &text).of(preset.protocols));
    }
    add_checks(registry, &mut entries);
    for (path, owner, text) in setting_index::descriptions(registry) {
        let text: Vec<&str> = text.iter().map(String::as_str).collect();
        let entry = Entry::new(Kind::Setting, &path, &text).of(&[owner]);
        merge(&mut entries, entry);
    }
    let faults = [&*fault_choices(), choices(TriggerSpec::form()), choices(Distribution::form())];
    entries
        .extend(faults.concat().iter().map(|it| Entry::new(Kind::Fault, it.name, &[it.meaning])));
    let workloads = registry.workloads().iter();
    entries.extend(workloads.map(|it| Entry::new(Kind::Workload, it.name, &[it.summary])));
    entries.extend(metrics::ALL.iter().map(|it| Entry::new(Kind::Metric, it.name, &[it.summary])));
    for term in glossary::all() {
        let aliases = format!("Covers: {}.", term.names.join(", "));
        entries.push(Entry::new(Kind::Glossary, term.names[0], &[term.text, &aliases]));
    }
    entries.extend(studies::TERMS.map(|(name, text, _)| Entry::new(Kind::Glossary, name, &[text])));
    entries.extend(book::sections().map(|section| section_entry(&section)));
    let files = SCENARIOS.files().iter().filter(|(path, _)| is_available(path));
    entries.extend(files.filter_map(|(path, text)| file_entry(path, text)));
    entries
}

/// Adds `entry`, or merges it into an entry with the same kind and text.
fn merge(entries: &mut Vec<Entry>, entry: Entry) {
    let is_same = |known: &Entry| known.kind == entry.kind && known.texts().eq(entry.texts());
    match entries.iter_mut().find(|known| is_same(known)) {
        Some(known) => known.protocols.extend(entry.protocols),
        None => entries.push(entry),
    }
}

/// Returns the entry of a command or flag.
pub(super) fn help_entry(help: &HelpText) -> Entry {
    let command = format!("{} --help", help.command).trim_start().to_owned();
    Entry { command, ..Entry::new(Kind::Command, &help.name, &[&help.text]) }
}

fn section_entry(section: &book::Section) -> Entry {
    let paragraphs = section.paragraphs();
    let paragraphs: Vec<&str> = paragraphs.iter().map(String::as_str).collect();
    let command = format!("explain {}", section.address());
    if section.is_recipe() {
        let sentence = format!("{}.", section.heading);
        let paragraphs = [&[sentence.as_str()], &paragraphs[..]].concat();
        return Entry { command, ..Entry::new(Kind::Recipe, section.heading, &paragraphs) };
    }
    Entry { command, ..Entry::new(Kind::Section, section.heading, &paragraphs) }
}

/// Adds each check, and each property of the checks that have several.
fn add_checks(registry: &Registry, entries: &mut Vec<Entry>) {
    for check in registry.checks() {
        if let [only] = check.properties {
            entries.push(Entry::new(Kind::Check, check.name, &[only.demands, only.source]));
            continue;
        }
        let names: Vec<&str> = check.properties.iter().map(|property| property.name).collect();
        let summary = format!("Checks {}.", names.join(", "));
        entries.push(Entry::new(Kind::Check, check.name, &[&summary]));
        for property in check.properties {
            let text = [property.demands, property.source];
            entries.push(Entry::new(Kind::Check, property.name, &text));
        }
    }
}

/// Returns the entry of a shipped scenario or study: its title and its opening comment.
fn file_entry(path: &'static str, text: &str) -> Option<Entry> {
    let name = path.strip_suffix(".ron")?;
    let (folder, stem) = name.split_once('/')?;
    let title = catalogue::file_title(text)?;
    let comment: Vec<&str> = text.lines().map_while(|line| line.strip_prefix("//")).collect();
    let (kind, command) = match folder {
        "studies" => (Kind::Study, format!("study {stem}")),
        _ => (Kind::Scenario, format!("run {name}")),
    };
    Some(Entry { command, ..Entry::new(kind, name, &[&title, &comment.join(" ")]).of(&[folder]) })
}
