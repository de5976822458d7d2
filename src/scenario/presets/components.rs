//! What the components of a `System` leave out of the products that they stand for.
//!
//! ```text
//!   caches: {"redis": (…)} ──a run restarts it──▶ left out  line 7  redis: Redis restarts from …
//! ```
//!
//! A model that is kinder than its product can pass a broken design. So a difference is printed with
//! the verdict if a run came near it, and otherwise only with `--verbose`. A component without presets
//! is listed if its usual product differs in that way. The book's page on components has the sources.

mod messaging;
mod storage;

use crate::{
    base::{
        model_version::Correction,
        order::Order as _,
        text::{diagnostic::position, source::SyntaxKind},
    },
    scenario::{plan::Plan, prelude::*},
    vocabulary::blueprint::{
        architecture::{Architecture, ComponentKind, Link},
        coverage::situations::{Situation, Situations},
    },
};
use serde::Serialize;
use std::fmt;

/// The behaviour of a real product that a scenario's model lacks.
#[derive(Debug, Serialize)]
pub(crate) struct Omission {
    product: String,
    /// The names of the components that it concerns. Empty for the preset of a fixed protocol.
    components: Vec<String>,
    text: &'static str,
    /// The line of the first component.
    line: Option<usize>,
    /// Whether a run came near the difference. The preset of a fixed protocol always does.
    pub(crate) near: bool,
}

impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            None => write!(f, "{}: {}", self.product, self.text),
            Some(line) => write!(f, "line {line}  {}: {}", self.components.join(", "), self.text),
        }
    }
}

impl Omission {
    /// Returns whether its text is a single sentence, which is printed without wrapping.
    pub(crate) fn is_one_line(&self) -> bool {
        self.line.is_some()
    }
}

struct Difference {
    /// The setting of `System` that lists the components.
    section: &'static str,
    applies: fn(Component<'_>) -> bool,
    /// A run comes near the difference by reaching any of these.
    near: &'static [Situation],
    product: &'static str,
    /// One sentence of at most 70 characters.
    text: &'static str,
}

/// A component as the scenario writes it.
#[derive(Clone, Copy)]
struct Component<'a> {
    plan: &'a Plan,
    system: &'a SyntaxNode,
    name: &'a str,
    settings: &'a SyntaxNode,
}

impl Component<'_> {
    /// Returns the settings under one of its fields.
    fn field(self, field: &str) -> Option<Self> {
        let settings = self.settings.field(&self.plan.text, field)?;
        (settings.text(&self.plan.text) != "None").then_some(Self { settings, ..self })
    }

    fn is_set(self, field: &str) -> bool {
        self.field(field).is_some()
    }

    fn has_variant(self, field: &str, variant: &str) -> bool {
        self.field(field).is_some_and(|value| value.settings.mentions(&self.plan.text, variant))
    }

    fn any_preset(self) -> bool {
        self.is_set(super::FIELD)
    }

    fn has_preset(self, preset: &str) -> bool {
        self.has_variant(super::FIELD, preset)
    }

    /// Returns the database that it reads, if it is a connector.
    fn database(self) -> Option<Self> {
        let text: &str = &self.plan.text;
        let Architecture { components, links, .. } = self.plan.catalog.architecture()?;
        let is_own = |link: &&Link| {
            let reader = components[link.to];
            (reader.name, reader.kind) == (self.name, ComponentKind::Connector)
        };
        let name = components[links.iter().find(is_own)?.from].name;
        let databases = entries(self.system.field(text, "databases"));
        let (_, settings) = databases.iter().find(|(key, _)| key.string(text) == Some(name))?;
        Some(Self { name, settings, ..self })
    }

    /// Returns whether a run was in one of these situations at the component, or for a connector at
    /// its database.
    fn came_near(self, difference: &Difference, reached: &Situations) -> bool {
        let is_reached =
            |name: &str| difference.near.iter().any(|near| reached.contains(name, *near));
        is_reached(self.name) || self.database().is_some_and(|database| is_reached(database.name))
    }
}

fn entries(map: Option<&SyntaxNode>) -> &[(SyntaxNode, SyntaxNode)] {
    match map.map(|map| &map.kind) {
        Some(SyntaxKind::Map(entries)) => entries,
        _ => &[],
    }
}

fn differences() -> impl Iterator<Item = &'static Difference> {
    storage::DIFFERENCES.iter().chain(messaging::DIFFERENCES)
}

/// Returns what a scenario's model and checks leave out.
pub(crate) fn omissions(plan: &Plan, reached: &Situations) -> Vec<Omission> {
    let mut all = omissions_of_model(plan, reached);
    let has_check = |name: &str| plan.checks.iter().any(|check| check.name == name);
    let product = "OnePrimary".to_owned();
    if has_check(&product) && !has_check("Takeover") && !has_check("Linearizable") {
        let text = "It counts per term, so it holds while primaries of different terms both accept \
                    writes. `Takeover` and `Linearizable` check what becomes of those writes.";
        all.push(Omission { product, components: Vec::new(), text, line: None, near: true });
    }
    all
}

/// Returns what a scenario's preset, or the components of its `System`, leave out. Those that its
/// runs came near are first.
fn omissions_of_model(plan: &Plan, reached: &Situations) -> Vec<Omission> {
    let scenario: &str = &plan.text;
    if let Some(preset) = super::of(plan) {
        let product = preset.system.to_owned();
        let text = preset.left_out;
        return vec![Omission { product, components: Vec::new(), text, line: None, near: true }];
    }
    let protocol = plan.tree.root.field(scenario, "protocol");
    let Some(system) = protocol.filter(|protocol| protocol.name(scenario) == Some("System")) else {
        return Vec::new();
    };
    let mut all = Vec::from_iter(omission_of_version(plan));
    for difference @ &Difference { section, applies, product, text, .. } in differences() {
        let mut groups = [false, true].map(|near| Omission {
            product: product.to_owned(),
            components: Vec::new(),
            text,
            line: None,
            near,
        });
        for (key, settings) in entries(system.field(scenario, section)) {
            let name = key.string(scenario).unwrap_or(key.text(scenario));
            let component = Component { plan, system, name, settings };
            if applies(component) {
                let group = &mut groups[usize::from(component.came_near(difference, reached))];
                group.components.push(name.to_owned());
                group.line.get_or_insert(position(scenario, key.span.start).0);
            }
        }
        all.extend(groups.into_iter().filter(|group| group.line.is_some()));
    }
    all.order_by_key(|omission| (!omission.near, omission.line));
    all
}

/// Returns the note for a saved run whose components differ from their products in further ways.
fn omission_of_version(plan: &Plan) -> Option<Omission> {
    // No later version has removed such a difference.
    (!plan.version().has(Correction::FaultRulesAboveTcp)).then(|| Omission {
        product: format!("Version {}", plan.version()),
        components: Vec::new(),
        text: "This saved run keeps the models of an earlier release, which lack later corrections.",
        line: None,
        near: true,
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_difference_is_one_short_sentence() {
        for super::Difference { text, .. } in super::differences() {
            assert!(text.chars().count() <= 70, "{text}");
            assert!(text.ends_with('.') && !text.contains(". "), "{text}");
        }
    }
}
