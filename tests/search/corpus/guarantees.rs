//! What the protocols' guarantees say about the changes that `why` tries.
//!
//! ```text
//!   no exception applies ──▶ a design for the law of near runs
//!   one does, and the story names it ──▶ the change is no fix, unless it restores a step
//! ```
//!
//! Which exceptions apply is decided here from the words of the scenario, and not as the product does.

use super::entries::Entry;
use crate::laws::Failure;
use serde_json::Value;
use splitbrain::{
    base::ids::Seed,
    checkers::support::verdicts::violated_properties,
    engine::api::guarantees::Exception,
    scenario::{
        load::{edit, load},
        plan::Plan,
        registry::Registry,
    },
};

const DESIGNS_MAX: usize = 2;
/// In runs. The corpus's own `why` stops before it confirms most fixes.
const WHY_BUDGET: u64 = 600;

/// A change of the design that `why` has tried.
struct Candidate<'a> {
    json: &'a Value,
    sets: Vec<(String, String)>,
    plan: Plan,
}

fn candidates<'a>(text: &'a str, why: &'a Value) -> impl Iterator<Item = Candidate<'a>> {
    let tested = why["causes"].as_array().into_iter().flatten().filter(|it| !it["fix"].is_null());
    tested.map(|json| {
        let sets: Vec<(String, String)> = serde_json::from_value(json["sets"].clone()).unwrap();
        let plan = load(&Registry::built_in(), "changed", &edit(text, &sets).unwrap());
        Candidate { json, sets, plan: plan.unwrap_or_else(|_| panic!("{json} does not load")) }
    })
}

fn words(text: &str) -> Vec<&str> {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with("title:"));
    let code = lines.filter_map(|line| line.split("//").next());
    let words = code.flat_map(|line| line.split(|it: char| !it.is_alphanumeric() && it != '_'));
    words.filter(|word| !word.is_empty() && *word != "with").collect()
}

/// Returns the exceptions for a property whose settings the plan has, and one of whose faults it names.
fn exceptions(plan: &Plan, property: &str) -> Vec<Exception> {
    // This setting switches the fault off.
    let text = plan.text.replace("retry: Never", "");
    let written = words(&text);
    let losses = written.iter().filter(|it| ["Wipe", "Lies", "ReadAsNew"].contains(it)).count();
    let has_choice = written.iter().any(|it| ["Any", "Role"].contains(it));
    let is_named = |fault: &&str| match fault.ends_with("at two nodes") {
        true => losses > 1 || losses == 1 && has_choice,
        false => words(fault).iter().all(|word| written.contains(word)),
    };
    let mut exceptions = plan.configured.exceptions();
    exceptions.retain(|it| it.breaks.contains(&property));
    exceptions.retain(|it| it.faults.is_empty() || it.faults.iter().any(is_named));
    exceptions
}

/// Returns the overrides of some changes under which the protocol guarantees the failure's property.
pub(super) fn covered_designs(entry: &Entry, failure: &Failure<'_>) -> Vec<Vec<String>> {
    let registry = Registry::built_in();
    let property = failure.property.as_str();
    let is_covered = |Candidate { plan, sets, .. }: &Candidate<'_>| {
        let protocol = registry.protocols().find(|it| it.name() == plan.protocol);
        protocol.is_some_and(|it| it.promises().properties.contains(&property))
            && plan.setup.ablated == 0
            && exceptions(plan, property).is_empty()
            && sets.iter().all(|(path, _)| path.starts_with("protocol"))
    };
    let covered = candidates(&entry.text, &failure.why).filter(is_covered).take(DESIGNS_MAX);
    covered
        .map(|it| it.sets.iter().map(|(path, value)| format!("{path}={value}")).collect())
        .collect()
}

/// Returns the breaches of the law of fixes.
pub(super) fn fixes_under_exceptions(entry: &Entry, failure: &Failure<'_>) -> Vec<String> {
    let mut changes = candidates(&entry.text, &failure.why);
    if changes.all(|candidate| exceptions(&candidate.plan, &failure.property).is_empty()) {
        return Vec::new();
    }
    let setup = failure.setup();
    fixes_in(&entry.text, (&failure.property, &setup), &failure.why_with_budget(WHY_BUDGET))
}

fn explaining(plan: &Plan, property: &str, setup: &str) -> Option<Exception> {
    exceptions(plan, property).into_iter().find(|exception| setup.contains(exception.why))
}

/// The same for the output of `why` about the scenario with this text.
pub(super) fn fixes_in(text: &str, (property, setup): (&str, &str), why: &Value) -> Vec<String> {
    let mut breaches = Vec::new();
    for Candidate { json, plan, .. } in candidates(text, why) {
        let is_repair = json["fix"]["status"] == "fixes" || json["fix"]["status"] == "limit";
        if is_repair
            && json["kind"] != "restored"
            && let Some(exception) = explaining(&plan, property, setup)
        {
            breaches.push(format!("the fix {} keeps `{}`", json["change"], exception.condition()));
        }
    }
    breaches
}

/// Returns a breach if the omitted steps repair a run, but not its shrunk form.
pub(super) fn outlasts_repair((text, seed): (&str, u64), shrunk: &str) -> Option<String> {
    let violation = |text: &str, seed| {
        let repaired = edit(text, &[("ablate".to_owned(), "[]".to_owned())]).unwrap();
        let plan = load(&Registry::built_in(), "repaired", &repaired).ok()?;
        violated_properties(&plan.runner().judge(Seed(seed)).1).pop()
    };
    let property = violation(shrunk, 1).filter(|_| violation(text, seed).is_none())?;
    Some(format!("with all steps, only the shrunk run violates {property}"))
}
