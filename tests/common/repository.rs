//! Reads the repository's files when a test runs, and lists the shipped scenarios.
//!
//! `include_str!` would compile the test again after each edit of a scenario or of the book.

#![allow(dead_code, reason = "each test program uses only some of these functions")]

use splitbrain::scenario::{
    load::{edit, load},
    plan::Plan,
    registry::Registry,
};
use std::{fs, path::Path};

/// Returns the text of a file, by its path from the repository's root.
pub(crate) fn read_file(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path))
        .unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// A shipped scenario.
pub(crate) struct Shipped {
    /// Its path below `scenarios`, without the extension, such as `wal/swarm`.
    pub(crate) name: String,
    pub(crate) text: String,
}

/// Returns every shipped scenario, sorted by name. A study is no scenario.
pub(crate) fn shipped() -> Vec<Shipped> {
    let folders =
        entries("scenarios").into_iter().filter(|it| !it.contains('.') && it != "studies");
    let mut all = Vec::new();
    for folder in folders {
        for file in entries(&format!("scenarios/{folder}")) {
            if let Some(stem) = file.strip_suffix(".ron") {
                all.push(Shipped::named(&format!("{folder}/{stem}")));
            }
        }
    }
    all.sort_by(|one, other| one.name.cmp(&other.name));
    assert!(all.len() > 600, "only {} scenarios were found", all.len());
    all
}

/// Returns the shipped scenarios that meet a condition.
pub(crate) fn shipped_where(is_wanted: impl Fn(&Shipped) -> bool) -> Vec<Shipped> {
    shipped().into_iter().filter(is_wanted).collect()
}

fn entries(folder: &str) -> Vec<String> {
    let entries = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder));
    let entries = entries.unwrap_or_else(|error| panic!("{folder}: {error}"));
    entries.map(|it| it.expect("the entry is readable").file_name().display().to_string()).collect()
}

impl Shipped {
    pub(crate) fn named(name: &str) -> Self {
        Self { name: name.to_owned(), text: read_file(&format!("scenarios/{name}.ron")) }
    }

    /// Returns its path from the repository's root.
    pub(crate) fn path(&self) -> String {
        format!("scenarios/{}.ron", self.name)
    }

    pub(crate) fn folder(&self) -> &str {
        self.name.split_once('/').expect("a scenario is in a folder").0
    }

    pub(crate) fn stem(&self) -> &str {
        self.name.split_once('/').expect("a scenario is in a folder").1
    }

    /// Returns whether it is one of a protocol's scenarios with random faults.
    pub(crate) fn is_swarm(&self) -> bool {
        self.stem().starts_with("swarm")
    }

    pub(crate) fn expects_violation(&self) -> bool {
        self.text.contains("\n    expect: Violates")
    }

    /// Returns `NAME_repaired`, if that is shipped too.
    pub(crate) fn repaired(&self) -> Option<Self> {
        let name = format!("{}_repaired", self.name);
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("scenarios/{name}.ron"));
        path.exists().then(|| Self::named(&name))
    }

    pub(crate) fn plan(&self) -> Plan {
        self.plan_with(&[])
    }

    /// Loads it with these overrides of `--set`.
    pub(crate) fn plan_with(&self, sets: &[(String, String)]) -> Plan {
        let edited = edit(&self.text, sets).expect("the paths exist");
        load(&Registry::built_in(), &self.name, &edited)
            .unwrap_or_else(|error| panic!("{}: {:?}", self.name, error.mistakes))
    }
}
