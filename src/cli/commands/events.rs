//! `events`: lists the events that a scenario's rules can refer to, with fields and examples.
//!
//! ```text
//!   declared event types + the events of one run ──▶ name · count · fields · example
//! ```
//!
//! The scenario's checks are left out, so the list is available while a rule has an error.

use super::run::parse_override;
use crate::{
    base::{
        order::CollectTree as _,
        text::{plural::plural, sanitize::sanitize_lines, wrap::paragraph},
    },
    checkers::rules::{EventType, Events as _, Recorder},
    cli::{Format, prelude::*, support::panics::catch_panic},
    linux::support::waiting::is_interrupted,
    report::{events::event_line, json::SCHEMA},
};
use serde_json::{Map, Value as Json, json};
use std::{collections::BTreeMap, path::PathBuf};

/// Arguments of `events`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// A scenario file or name.
    #[arg(value_name = "SCENARIO")]
    path: PathBuf,

    /// The seed of the run that supplies counts and examples.
    #[arg(long, short, default_value_t = 1)]
    seed: u64,

    /// Override a setting in the scenario: `network.loss=5%`.
    #[arg(long = "set", value_name = "PATH=VALUE", value_parser = parse_override)]
    sets: Vec<(String, String)>,
}

/// An event name, as declared and as seen in the run.
#[derive(Default)]
struct Row<'a> {
    name: &'a str,
    declared: Option<&'a EventType>,
    fields: Vec<&'a str>,
    count: u64,
    example: Option<u32>,
}

pub(crate) fn events(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let unchecked =
        [("checks", "[]"), ("expect", "Holds")].map(|(path, value)| (path.into(), value.into()));
    let sets = [&arguments.sets[..], &unchecked].concat();
    let loaded = match environment.load_all(std::slice::from_ref(&arguments.path), &sets) {
        Ok(loaded) => loaded,
        Err(code) => return code,
    };
    let [file] = loaded.as_slice() else {
        return environment.usage_error("`events` takes one scenario: name a file, not a folder");
    };
    let mut runner = file.plan.runner();
    let seed = Seed(arguments.seed);
    let mut code = Code::AsExpected;
    let run = match catch_panic(|| runner.run_with_signals(seed)) {
        Ok(run) => run,
        Err(_) if is_interrupted() => return Code::Interrupted,
        Err(panic) => {
            environment.eprint(&format!("error[SB0502]: {}@{seed}: {panic}\n", file.plan.name));
            code = Code::NotAsExpected;
            runner.so_far(seed)
        }
    };
    let events = run.named_events();
    let rows = rows(&events);
    let objects = rows.iter().map(|row| row.to_json(&events));
    environment.print(&match environment.format {
        Format::Human => {
            let blocks: Vec<_> = rows.iter().map(|row| row.to_text(&events, seed)).collect();
            sanitize_lines(&blocks.join("\n"))
        }
        Format::Json => format!("{}\n", objects.collect::<Json>()),
        Format::Jsonl => objects.map(|object| format!("{object}\n")).collect(),
    });
    code
}

/// Lists the declared events in their order, and then the undeclared ones that occurred.
fn rows(events: &Recorder) -> Vec<Row<'_>> {
    let declared = events.types().all.iter().map(|event| Row {
        name: &event.name,
        declared: Some(event),
        fields: event.fields.iter().map(String::as_str).collect(),
        ..Row::default()
    });
    let mut rows: Vec<Row<'_>> = declared.collect();
    let mut positions: BTreeMap<&str, usize> =
        rows.iter().map(|row| row.name).zip(0..).collect_tree();
    for event in events.indices() {
        let name = events.name(event);
        let position = *positions.entry(name).or_insert_with(|| {
            rows.push(Row { name, ..Row::default() });
            rows.len() - 1
        });
        let row = &mut rows[position];
        row.count += 1;
        row.example.get_or_insert(event);
        if row.declared.is_none_or(|declared| declared.has_other_fields) {
            for (field, _) in events.fields(event) {
                if !row.fields.contains(&field) {
                    row.fields.push(field);
                }
            }
        }
    }
    rows
}

impl Row<'_> {
    fn doc(&self) -> &str {
        self.declared.map_or("", |declared| &declared.doc)
    }

    fn choices(&self, field: &str) -> Option<&[String]> {
        self.declared?.choices_of(field)
    }

    fn to_text(&self, events: &Recorder, seed: Seed) -> String {
        let field = |field: &&str| match self.choices(field).filter(|_| *field != "node") {
            Some(choices) => format!("{field} ({})", choices.join(" | ")),
            None => (*field).to_owned(),
        };
        let fields = self.fields.iter().map(field).collect::<Vec<_>>().join(", ");
        let example = self.example.iter().flat_map(|event| events.fields(*event));
        let example: Vec<_> = example.map(|(name, value)| format!("{name} {value}")).collect();
        let example = example.join(", ");
        let mut text =
            format!("{}  ({} in seed {seed})\n", self.name, plural(self.count, "occurrence"));
        for (label, content) in [("", self.doc()), ("fields: ", &fields), ("example: ", &example)] {
            if !content.is_empty() {
                text += &format!("{}\n", paragraph(&format!("{label}{content}"), "  "));
            }
        }
        text
    }

    fn to_json(&self, events: &Recorder) -> Json {
        let choices = |field: &&str| Some(((*field).to_owned(), json!(self.choices(field)?)));
        let example = self.example.map(|event| event_line(events, event));
        json!({
            "schema": SCHEMA,
            "type": "event_type",
            "name": self.name,
            "doc": self.doc(),
            "declared": self.declared.is_some(),
            "fields": self.fields,
            "values": self.fields.iter().filter_map(choices).collect_tree::<Map<_, _>>(),
            "count": self.count,
            "example": example.and_then(|line| serde_json::from_str::<Json>(&line).ok()),
        })
    }
}
