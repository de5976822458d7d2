//! The scenarios of the corpus, each with the designs that repair it.
//!
//! ```text
//!   a scenario that omits steps ──▶ ablate=[]      NAME ──▶ the protocol of NAME_repaired
//! ```
//!
//! Each repair is also tried with other timeouts and numbers of attempts, and so is the bug.

use crate::{
    amount::{amount, seed_range},
    laws::{Case, set_flags},
    planted_systems::generator::{Planted, plant},
    repository::{Shipped, shipped_where},
};
use serde_json::{Value, json};
use splitbrain::{
    base::{digest::hash_text, text::source::SyntaxTree, time::Duration},
    playground::respond,
    scenario::{load::edit, registry::Registry},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

const NO_OMISSION: &str = "ablate=[]";
/// The number of seeds that are tried for a generated failure.
const SEEDS_MAX: u64 = 31;

pub(super) struct Entry {
    pub(super) case: Case,
    /// The scenario, with the flags of the case applied.
    pub(super) text: String,
    pub(super) origin: Origin,
}

pub(super) enum Origin {
    Shipped,
    Generated,
    /// A shipped system, with the text of its repaired version.
    RepairedSystem(String),
    /// A generated system whose real repairs are compared with those of `why`.
    Planted(Box<Planted>),
}

/// Returns the shipped failures that are not among `repaired_systems`.
pub(super) fn shipped_failures() -> Vec<Shipped> {
    shipped_where(|it| it.expects_violation() && !is_repaired_system(it))
}

pub(super) fn repaired_systems() -> Vec<Shipped> {
    shipped_where(is_repaired_system)
}

fn is_repaired_system(scenario: &Shipped) -> bool {
    scenario.folder() == "system" && scenario.repaired().is_some()
}

/// Returns each protocol's swarm without one step, for each of its steps.
pub(super) fn omitted_steps() -> Vec<Entry> {
    let mut entries = Vec::new();
    let mut protocols = BTreeSet::new();
    for swarm in shipped_where(|it| it.stem() == "swarm") {
        let outline = outline(&swarm.text);
        protocols.insert(outline["protocol"].to_string());
        for step in outline["steps"].as_array().into_iter().flatten() {
            let omitted = format!("[{}]", step["name"]);
            let case = Case {
                flags: set_flags(&[format!("ablate={omitted}")]),
                repairs: with_scalings(&[NO_OMISSION.to_owned()], &outline),
                variants: scalings(&outline),
                ..Case::new(&swarm.name, seed_range(SEEDS_MAX))
            };
            let text = edit(&swarm.text, &[("ablate".to_owned(), omitted)]).unwrap().text;
            entries.push(Entry { case, text, origin: Origin::Generated });
        }
    }
    assert!(protocols.len() > 15, "{protocols:?}");
    entries
}

impl Entry {
    pub(super) fn shipped(scenario: &Shipped) -> Self {
        let mut case = Case { guard_seeds: 5, ..Case::new(&scenario.name, 1..1_001) };
        if sections(&scenario.text).contains_key("ablate") {
            case.repairs = with_scalings(&[NO_OMISSION.to_owned()], &outline(&scenario.text));
        }
        if let Some(repaired) = scenario.repaired()
            && let Some(repair) = change_of_design(&scenario.text, &repaired.text)
        {
            case.repairs.extend(with_scalings(&repair, &outline(&repaired.text)));
        }
        if !case.repairs.is_empty() {
            case.variants = scalings(&outline(&scenario.text));
        }
        Self { case, text: scenario.text.clone(), origin: Origin::Shipped }
    }

    /// Copies the scenario, so that neither its name nor its repaired version hints at the fix.
    pub(super) fn repaired_system(home: &Path, scenario: &Shipped) -> Self {
        let mut entry = Self::shipped(scenario);
        entry.case.scenario = format!("{:x}.ron", hash_text(&scenario.text));
        entry.case.why_budget = None;
        fs::write(home.join(&entry.case.scenario), &scenario.text).unwrap();
        Self { origin: Origin::RepairedSystem(scenario.repaired().unwrap().text), ..entry }
    }

    pub(super) fn planted(home: &Path, number: u64) -> Self {
        let file = format!("planted_{number}.ron");
        let text = plant(number).broken;
        fs::write(home.join(&file), &text).unwrap();
        let case = Case { guard_seeds: 5, ..Case::new(&file, seed_range(SEEDS_MAX)) };
        Self { case, text, origin: Origin::Generated }
    }

    pub(super) fn planted_with_repairs(home: &Path, number: u64) -> Self {
        let mut entry = Self::planted(home, number);
        entry.case.seeds = 1..200;
        entry.case.why_budget = amount(Some(600), None);
        Self { origin: Origin::Planted(Box::new(plant(number))), ..entry }
    }
}

fn sections(text: &str) -> BTreeMap<&str, &str> {
    let root = SyntaxTree::parse(text).unwrap().root;
    root.fields().iter().map(|it| (it.name(text), it.value.text(text))).collect()
}

/// Returns the overrides that turn a scenario into its repaired version, if that has the same
/// workload, faults and checks.
fn change_of_design(broken: &str, repaired: &str) -> Option<[String; 2]> {
    let mut before = sections(broken);
    let mut after = sections(repaired);
    let repair = [
        format!("protocol={}", after["protocol"]),
        format!("ablate={}", after.get("ablate").unwrap_or(&"[]")),
    ];
    for section in ["title", "protocol", "ablate", "expect", "sweep"] {
        before.remove(section);
        after.remove(section);
    }
    (before == after).then_some(repair)
}

/// Returns a scenario's steps and settings, as the playground lists them.
fn outline(text: &str) -> Value {
    let request = json!({ "type": "run", "text": text, "detailed_events": 1 });
    let response = respond(&Registry::built_in(), &request.to_string(), |_, _| {});
    serde_json::from_str::<Value>(&response).unwrap()["run"].take()
}

/// Returns the overrides that halve and that double a protocol's durations, and its numbers of attempts.
fn scalings(outline: &Value) -> Vec<Vec<String>> {
    let mut scalings = vec![Vec::new(); 4];
    for setting in outline["settings"].as_array().into_iter().flatten() {
        let [path, value] = ["path", "value"].map(|field| setting[field].as_str().unwrap());
        if !path.starts_with("protocol.") {
            continue;
        }
        if let ("duration", Ok(duration)) =
            (setting["kind"].as_str().unwrap(), value.trim_matches('"').parse::<Duration>())
        {
            scalings[0].push(format!("{path}=\"{}ns\"", duration.as_nanos() / 2));
            scalings[1].push(format!("{path}=\"{}ns\"", duration.as_nanos() * 2));
        } else if let Ok(count) = value.parse::<u32>()
            && (path.contains("attempts") || path.contains("retries"))
        {
            scalings[2].push(format!("{path}={}", count.div_ceil(2)));
            scalings[3].push(format!("{path}={}", count * 2));
        }
    }
    scalings.retain(|sets| !sets.is_empty());
    scalings
}

/// Returns a repair alone, and with each scaling of the repaired protocol.
fn with_scalings(repair: &[String], repaired: &Value) -> Vec<Vec<String>> {
    let scaled = scalings(repaired).into_iter().map(|sets| [repair, &sets].concat());
    [repair.to_vec()].into_iter().chain(scaled).collect()
}
