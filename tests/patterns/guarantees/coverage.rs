//! Checks that the drawn combinations cover the schemas of faults and settings.
//!
//! ```text
//!   schema ──▶ every choice ──▶ occurs in a combination that loads, at the full size
//! ```
//!
//! The choices are listed from the schemas, independently of the code that draws them.

use super::{STAGES, TRIALS_FULL, faults::words, trial::Trial};
use splitbrain::{
    base::settings::{Described as _, SettingsSchema},
    scenario::{
        model::{FaultSpec, SECTIONS},
        registry::Registry,
    },
};
use std::collections::BTreeSet;

/// Fields that select nodes or messages by name. They add no behaviour.
const SELECTORS: [&str; 6] = ["node", "from", "to", "groups", "links", "labels"];

/// Collects each enum variant of a schema, with the name of the field that holds it.
fn collect_variants(
    field: &'static str,
    schema: SettingsSchema,
    found: &mut BTreeSet<[&'static str; 2]>,
) {
    match schema {
        SettingsSchema::Fields(fields) => {
            for field in fields.iter().filter(|field| !SELECTORS.contains(&field.name)) {
                collect_variants(field.name, (field.form)(), found);
            }
        }
        // A distribution is a quantity: its shape selects no behaviour.
        SettingsSchema::Choices(variants)
            if variants.iter().any(|kind| kind.name == "LogUniform") => {}
        SettingsSchema::Choices(variants) => {
            for variant in variants {
                found.insert([field, variant.name]);
                collect_variants(variant.name, variant.holds, found);
            }
        }
        SettingsSchema::Tuple(items) => {
            items.iter().for_each(|item| collect_variants(field, item(), found));
        }
        // Saga steps nest, so their schema is recursive.
        SettingsSchema::List(_) if field == "steps" => {}
        SettingsSchema::List(inner)
        | SettingsSchema::Optional(inner)
        | SettingsSchema::Within(inner, _) => collect_variants(field, inner(), found),
        _ => {}
    }
}

/// Collects each pair of adjacent identifiers in `text`, and pairs each item of a list with the
/// list's field name.
fn collect_identifier_pairs(text: &str, pairs: &mut BTreeSet<[String; 2]>) {
    let all: Vec<&str> = words(text).collect();
    pairs.extend(all.windows(2).map(|pair| [pair[0].to_owned(), pair[1].to_owned()]));
    for (start, _) in text.match_indices(": [") {
        let name = words(&text[..start]).last().unwrap_or_default();
        let items = text[start..].split(']').next().unwrap_or_default();
        pairs.extend(words(items).map(|item| [name.to_owned(), item.to_owned()]));
    }
}

/// Returns the `[field, variant]` pairs that the random scenarios of every protocol must cover, for
/// faults and for the network, disk, clock and client settings.
fn common_choices() -> BTreeSet<[&'static str; 2]> {
    let mut wanted = BTreeSet::from([["down", "forever"]]);
    collect_variants("do", FaultSpec::form(), &mut wanted);
    for section in SECTIONS {
        if ["network", "disk", "clocks", "clients", "ties"].contains(&section.name) {
            collect_variants(section.name, (section.form)(), &mut wanted);
        }
    }
    // The defaults: they apply to each combination that omits the setting.
    wanted.retain(|choice| ![["retry", "Never"], ["ties", "Insertion"]].contains(choice));
    wanted
}

/// Returns the names of the network, disk, clock and client settings.
fn environment_fields() -> Vec<&'static str> {
    let names = ["network", "disk", "clocks", "clients"];
    let sections = SECTIONS.iter().filter(|section| names.contains(&section.name));
    let fields = sections.flat_map(|section| match (section.form)() {
        SettingsSchema::Fields(fields) => fields,
        _ => panic!("{} is not a struct", section.name),
    });
    fields.map(|field| field.name).filter(|name| !SELECTORS.contains(name)).collect()
}

#[test]
#[ignore = "slow"]
fn random_configurations_cover_every_fault_and_setting_of_every_protocol() {
    let mut missing = Vec::new();
    // `System` declares no guarantees, because they depend on the architecture.
    for protocol in Registry::built_in().protocols().filter(|protocol| protocol.name() != "System")
    {
        let (name, mut drawn, mut sizes) = (protocol.name(), BTreeSet::new(), BTreeSet::new());
        collect_identifier_pairs(&protocol.default_settings(), &mut drawn);
        for stage in STAGES.iter().filter(|stage| stage.protocol == name) {
            for Trial { plan } in Trial::all(stage).take(TRIALS_FULL) {
                collect_identifier_pairs(&plan.text, &mut drawn);
                sizes.insert(plan.catalog.nodes.len());
            }
        }
        let mut wanted = common_choices();
        collect_variants(
            name,
            protocol.settings().expect("the settings have a schema"),
            &mut wanted,
        );
        wanted.retain(|choice| !drawn.contains(&choice.map(str::to_owned)));
        missing.extend(wanted.iter().map(|[field, choice]| format!("{name} {field}: {choice}")));
        let is_absent = |field: &&str| drawn.iter().all(|[word, _]| word != field);
        let absent = environment_fields().into_iter().filter(is_absent);
        missing.extend(absent.map(|field| format!("{name} {field}")));
        // An orchestrated saga always has the same six nodes.
        if sizes.len() < 2 && name != "SagaOrchestration" {
            missing.push(format!("{name} with more or fewer nodes than {sizes:?}"));
        }
    }
    assert!(missing.is_empty(), "no random scenario uses these choices:\n{}", missing.join("\n"));
}
