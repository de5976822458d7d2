//! The law of guards on the built-in protocols and the shipped scenarios.
//!
//! ```text
//!   a swarm scenario without one step · a scenario that omits steps · NAME and NAME_repaired
//! ```

use super::law::{Case, Outcome, Program, assert_law_holds, set_flags, words};
use crate::{
    amount::{amount, seed_range},
    parallel::map_in_parallel,
    programs::Folder,
};
use serde_json::{Value, json};
use splitbrain::{
    base::{text::source::SyntaxTree, time::Duration},
    playground::respond,
    scenario::registry::Registry,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

const NO_OMISSION: &str = "ablate=[]";

pub(crate) struct Shipped {
    /// Its path below `scenarios`, without the extension.
    pub(crate) name: String,
    pub(crate) text: String,
}

impl Shipped {
    pub(crate) fn all() -> Vec<Self> {
        let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
        let mut all = Vec::new();
        for file in entries(&root).flat_map(|group| entries(&group.path())) {
            let path = file.path();
            let name = path.strip_prefix(&root).unwrap().with_extension("");
            let text = fs::read_to_string(&path).unwrap_or_default();
            if text.lines().any(|line| line.starts_with("Scenario(")) {
                all.push(Self { name: name.to_str().unwrap().to_owned(), text });
            }
        }
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    fn sections(&self) -> BTreeMap<&str, &str> {
        let root = SyntaxTree::parse(&self.text).unwrap().root;
        root.fields().iter().map(|it| (it.name(&self.text), it.value.text(&self.text))).collect()
    }

    /// Returns its steps and settings, as the playground lists them.
    pub(crate) fn outline(&self) -> Value {
        let request = json!({ "type": "run", "text": self.text, "detailed_events": 1 });
        let response = respond(&Registry::built_in(), &request.to_string(), |_, _| {});
        serde_json::from_str::<Value>(&response).unwrap()["run"].take()
    }

    fn case(&self, bug: &[String], repairs: Vec<Vec<String>>, seeds: u64) -> Case {
        let name = format!("{}{}", self.name, bug.concat());
        let seeds = seed_range(seeds);
        Case {
            name: name.replace(|c: char| !c.is_alphanumeric(), "_"),
            scenario: self.name.clone(),
            bug: set_flags(bug),
            repairs,
            variants: scalings(&self.outline()),
            seeds: words(&format!("--start {} -n {}", seeds.start, seeds.end - seeds.start)),
        }
    }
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

fn check_all(name: &str, cases: &[Case]) -> Vec<Outcome> {
    let folder = Folder::new(name);
    let program = Program { path: Path::new(env!("CARGO_BIN_EXE_splitbrain")), home: &folder.0 };
    let sample: Vec<&Case> = cases.iter().step_by(amount(12, 1)).collect();
    map_in_parallel(&sample, |case| program.check(case))
}

#[test]
#[ignore = "slow"]
fn the_law_holds_for_each_step_that_a_swarm_scenario_catches() {
    let mut cases = Vec::new();
    let mut protocols = BTreeSet::new();
    for shipped in Shipped::all().iter().filter(|it| it.name.ends_with("/swarm")) {
        let outline = shipped.outline();
        protocols.insert(outline["protocol"].to_string());
        for step in outline["steps"].as_array().into_iter().flatten() {
            let repairs = with_scalings(&[NO_OMISSION.to_owned()], &outline);
            cases.push(shipped.case(&[format!("ablate=[{}]", step["name"])], repairs, 20));
        }
    }
    assert!(protocols.len() > 15, "{protocols:?}");
    assert_law_holds(&check_all("guards_of_steps", &cases), amount(2, 40));
}

#[test]
#[ignore = "slow"]
fn the_law_holds_for_each_scenario_that_omits_a_step() {
    let mut cases = Vec::new();
    for shipped in Shipped::all().iter().filter(|it| it.sections().contains_key("ablate")) {
        let repairs = with_scalings(&[NO_OMISSION.to_owned()], &shipped.outline());
        cases.push(shipped.case(&[], repairs, 5));
    }
    assert_law_holds(&check_all("guards_of_omissions", &cases), amount(4, 60));
}

#[test]
#[ignore = "slow"]
fn the_law_holds_for_each_repair_that_changes_only_the_design() {
    let all = Shipped::all();
    let mut cases = Vec::new();
    for repaired in &all {
        let Some(name) = repaired.name.strip_suffix("_repaired") else { continue };
        let Some(broken) = all.iter().find(|it| it.name == name) else { continue };
        let [mut before, mut after] = [broken.sections(), repaired.sections()];
        let repair = [
            format!("protocol={}", after["protocol"]),
            format!("ablate={}", after.get("ablate").unwrap_or(&"[]")),
        ];
        for section in ["title", "protocol", "ablate", "expect", "sweep"] {
            before.remove(section);
            after.remove(section);
        }
        if before == after {
            cases.push(broken.case(&[], with_scalings(&repair, &repaired.outline()), 5));
        }
    }
    assert_law_holds(&check_all("guards_of_pairs", &cases), amount(1, 20));
}
