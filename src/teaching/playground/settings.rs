//! Lists a scenario's settings with their schemas and current values, for generated controls.
//!
//! ```text
//!   schema ─────────────────┐
//!   the text, where written ┼──▶ protocol.retry        choice     Backoff(base: "10ms")
//!   defaults and presets ───┘    protocol.retry.base   duration   "10ms"
//! ```
//!
//! Limits: a list is one setting, edited as text. The names, rows and handlers of a system's
//! components are left to the editor.

use crate::{
    base::{
        settings::{
            Bounds, Defaults, Described as _, Quantity, SettingsSchema as Schema, VariantSchema,
            values::{ExampleValues, is_content, scenario_syntax, unwrapped, variant_sample},
        },
        text::source::{SyntaxKind, SyntaxNode, SyntaxTree},
    },
    engine::sim::runner::ProtocolFactory,
    protocols::workload,
    scenario::{
        chaos::{self, ChaosSettings},
        model::{Clients, Clocks, Disk, Network, Phases},
        plan::Plan,
        registry::Registry,
    },
};
use serde::Serialize;

/// The parameters in the example of a variant that is not chosen.
const EXAMPLE_VALUES: ExampleValues<'_> = &[
    (Quantity::Duration, "\"100ms\""),
    (Quantity::PointInTime, "\"1s\""),
    (Quantity::Count, "3"),
    (Quantity::Amount, "3"),
    (Quantity::Truth, "true"),
    (Quantity::Probability, "\"10%\""),
    (Quantity::Rate, "\"50/s\""),
    (Quantity::Exponent, "\"1.5\""),
];

/// The path of the control that adds or removes the `chaos` section. No scenario has this field.
pub(super) const CHAOS_SWITCH: &str = "chaos.enabled";

#[derive(Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Setting {
    pub(super) path: String,
    description: String,
    kind: &'static str,
    accepts: String,
    /// The value in scenario syntax.
    pub(super) value: String,
    /// Whether the text has this setting.
    pub(super) written: bool,
    optional: bool,
    min: Option<i64>,
    max: Option<i64>,
    choices: Vec<Choice>,
    /// Whether the value consists of other settings only, and so needs no control.
    #[serde(skip)]
    is_section: bool,
    /// Whether `choices` omits a variant, for lack of an example of its parameters.
    #[serde(skip)]
    pub(super) omits_choices: bool,
}

#[derive(Serialize)]
struct Choice {
    name: &'static str,
    description: String,
    value: String,
}

/// Joins the lines of a doc comment.
pub(super) fn paragraph(doc: &str) -> String {
    doc.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the settings that have a control.
pub(super) fn settings(registry: &Registry, plan: &Plan) -> Vec<Setting> {
    let mut all = settings_and_sections(registry, plan);
    let inactive = all.iter().filter(|setting| has_inactive_default(setting, &all));
    let inactive: Vec<String> = inactive.map(|setting| setting.path.clone()).collect();
    all.retain(|setting| !setting.is_section && !inactive.contains(&setting.path));
    all
}

/// Returns whether writing a service's omitted setting changes its behaviour or is an error, even
/// with the default value. A control would show a value that is not in effect.
fn has_inactive_default(setting: &Setting, all: &[Setting]) -> bool {
    let Some((parent, name)) = setting.path.rsplit_once('.') else { return false };
    let has_sibling = |name: &str, value: &str| {
        all.iter().any(|it| it.value == value && it.path.rsplit_once('.') == Some((parent, name)))
    };
    !setting.written
        && parent.starts_with("protocol.services.")
        && match name {
            "storage_timeout" => true,
            "redelivery" | "dead_letters" => has_sibling("on_error", "Skip"),
            "drain_timeout" => has_sibling("graceful", "false"),
            _ => false,
        }
}

/// Returns all settings, each after the section that contains it.
pub(super) fn settings_and_sections(registry: &Registry, plan: &Plan) -> Vec<Setting> {
    let Plan { text, tree, scenario, .. } = plan;
    let protocol = registry.nameable_protocols().find(|known| known.name() == plan.protocol);
    let workload = tree.root.field(text, "workload").and_then(|node| node.name(text));
    let workload = workload::SETTINGS.iter().find(|known| Some(known.name) == workload);
    let sections = [
        ("protocol", protocol.and_then(ProtocolFactory::settings), plan.configured.settings()),
        (
            "workload",
            workload.map(|known| (known.form)()),
            workload.map(|known| (known.defaults)().text).unwrap_or_default(),
        ),
        ("network", Some(Network::form()), format!("{:?}", scenario.network)),
        ("disk", Some(Disk::form()), format!("{:?}", scenario.disk)),
        ("clocks", Some(Clocks::form()), format!("{:?}", scenario.clocks)),
        ("clients", Some(Clients::form()), format!("{:?}", scenario.clients)),
        ("run", Some(Phases::form()), format!("{:?}", scenario.run)),
        (chaos::SECTION, Some(ChaosSettings::form()), format!("{:?}", ChaosSettings::default())),
    ];
    let mut all = Vec::new();
    for (section, schema, debug) in sections {
        let Some(schema @ Schema::Fields(_)) = schema else {
            let written = tree.root.field(text, section).map(|node| (text.as_str(), node));
            all.extend(undescribed(section, written, &Defaults::printed(&debug)));
            continue;
        };
        if section == chaos::SECTION {
            let is_on = chaos::section(text, &tree.root).is_some();
            all.push(chaos_switch(is_on));
            if !is_on {
                continue;
            }
        }
        let printed = Defaults::printed(&debug);
        let effective = SyntaxTree::parse(&printed)
            .map_or_else(|_| String::new(), |it| scenario_syntax(&printed, &it.root, Some(schema)));
        let effective_tree = SyntaxTree::parse(&effective).ok();
        let value = SettingValue {
            written: tree.root.field(text, section).map(|node| (text.as_str(), node)),
            effective: effective_tree.as_ref().map(|tree| (effective.as_str(), &tree.root)),
        };
        add_children(&mut all, section, schema, value, Place::TopLevel);
    }
    all
}

/// Returns a text control for each field of settings that have no schema, as those of a user's
/// protocol may.
fn undescribed(section: &str, written: Option<Syntax<'_>>, effective: &str) -> Vec<Setting> {
    let Ok(tree) = SyntaxTree::parse(effective) else { return Vec::new() };
    let all = SettingValue { written, effective: Some((effective, &tree.root)) };
    let control = |name: &str| {
        let value = all.child(|(text, node)| node.field(text, name));
        let schema = Schema::One(Quantity::Text);
        let text = setting(format!("{section}.{name}"), "", schema, Bounds::NONE, value);
        Setting { kind: "ron", accepts: "a value in scenario syntax".to_owned(), ..text }
    };
    tree.root.fields().iter().map(|field| control(field.name(effective))).collect()
}

fn chaos_switch(is_on: bool) -> Setting {
    let doc = "Each seed draws its own faults, in addition to those in `faults`.";
    let value = SettingValue { written: None, effective: None };
    let schema = Schema::One(Quantity::Truth);
    let switch = setting(CHAOS_SWITCH.to_owned(), doc, schema, Bounds::NONE, value);
    Setting { value: is_on.to_string(), written: is_on, ..switch }
}

/// A syntax node with the text that it points into.
type Syntax<'a> = (&'a str, &'a SyntaxNode);

/// A setting's value as the scenario has it, and with defaults and presets filled in.
#[derive(Clone, Copy)]
struct SettingValue<'a> {
    written: Option<Syntax<'a>>,
    effective: Option<Syntax<'a>>,
}

impl<'a> SettingValue<'a> {
    fn current(self) -> Option<Syntax<'a>> {
        self.written.or(self.effective)
    }

    fn text(self) -> &'a str {
        self.current().map_or("", |(text, node)| node.text(text))
    }

    fn variant(self) -> Option<&'a str> {
        self.current().and_then(|(text, node)| node.name(text))
    }

    fn child(self, select: impl Fn(Syntax<'a>) -> Option<&'a SyntaxNode>) -> Self {
        let child = |parent: Syntax<'a>| {
            let text = parent.0;
            let node = select(parent)?;
            match (node.name(text), node.items()) {
                (Some("Some"), [inner]) => Some((text, inner)),
                _ => Some((text, node)),
            }
        };
        Self { written: self.written.and_then(child), effective: self.effective.and_then(child) }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    TopLevel,
    /// Within a named component of a system.
    Component,
}

fn map_entries((text, node): Syntax<'_>) -> Vec<(&str, &SyntaxNode)> {
    let SyntaxKind::Map(entries) = &node.kind else { return Vec::new() };
    entries.iter().filter_map(|(key, value)| Some((key.string(text)?, value))).collect()
}

/// Adds the settings within the value at `path`.
fn add_children(
    all: &mut Vec<Setting>,
    path: &str,
    schema: Schema,
    value: SettingValue<'_>,
    place: Place,
) {
    let mut add = |path: String, doc, schema, bounds, value: SettingValue<'_>, place| {
        if value.current().is_some() && !(place == Place::Component && is_content(schema)) {
            all.push(setting(path.clone(), doc, schema, bounds, value));
            add_children(all, &path, schema, value, place);
        }
    };
    match unwrapped(schema) {
        Schema::Fields(fields) => {
            for field in fields {
                let value = value.child(|(text, node)| node.field(text, field.name));
                let path = format!("{path}.{}", field.name);
                add(path, field.meaning, (field.form)(), field.bounds, value, place);
            }
        }
        Schema::Map(entry) => {
            let entries = value.effective.or(value.written).map(map_entries).unwrap_or_default();
            // A path cannot address a name that contains its separators.
            for (name, _) in entries.into_iter().filter(|(name, _)| !name.contains(['.', '['])) {
                let value = value.child(|map| {
                    map_entries(map).into_iter().find(|entry| entry.0 == name).map(|entry| entry.1)
                });
                add(format!("{path}.{name}"), "", entry(), Bounds::NONE, value, Place::Component);
            }
        }
        Schema::Choices(choices) => {
            let chosen = choices.iter().find(|choice| Some(choice.name) == value.variant());
            let Some(chosen) = chosen else { return };
            // A workload's default may be another variant than the written one.
            let effective = value.effective.filter(|(text, it)| it.name(text) == Some(chosen.name));
            let value = SettingValue { effective, ..value };
            let Schema::Tuple(items) = chosen.holds else {
                return add_children(all, path, chosen.holds, value, place);
            };
            for (index, item) in items.iter().enumerate() {
                let value = value.child(|(_, node)| node.items().get(index));
                add(format!("{path}[{index}]"), chosen.meaning, item(), Bounds::NONE, value, place);
            }
        }
        _ => {}
    }
}

fn setting(
    path: String,
    doc: &str,
    schema: Schema,
    bounds: Bounds,
    value: SettingValue<'_>,
) -> Setting {
    let bounds = if let Schema::Within(_, own) = schema { own } else { bounds };
    let range = schema.quantity().and_then(|quantity| bounds.words(quantity));
    let choice = |choice: &VariantSchema| {
        let is_chosen = Some(choice.name) == value.variant();
        let example = || variant_sample(choice, EXAMPLE_VALUES, 0);
        let value = is_chosen.then(|| value.text().to_owned()).or_else(example)?;
        Some(Choice { name: choice.name, description: paragraph(choice.meaning), value })
    };
    let optional = matches!(schema, Schema::Optional(_));
    let variants = match unwrapped(schema) {
        Schema::Choices(variants) => variants,
        _ => &[],
    };
    let choices: Vec<Choice> = variants.iter().filter_map(choice).collect();
    Setting {
        path,
        description: paragraph(doc),
        kind: kind(schema),
        accepts: match range {
            Some(range) => format!("{}, {range}", unwrapped(schema)),
            None => schema.to_string(),
        },
        value: value.text().to_owned(),
        written: value.written.is_some(),
        optional,
        min: bounds.least.try_into().ok(),
        max: bounds.most.try_into().ok(),
        omits_choices: choices.len() < variants.len(),
        choices,
        is_section: matches!(unwrapped(schema), Schema::Fields(_) | Schema::Map(_))
            && value.text() != "None",
    }
}

/// Returns the kind of control for a setting.
fn kind(schema: Schema) -> &'static str {
    match unwrapped(schema) {
        Schema::One(Quantity::Truth) => "bool",
        Schema::One(Quantity::Count | Quantity::Amount) => "integer",
        Schema::One(Quantity::Duration) => "duration",
        Schema::One(Quantity::PointInTime) => "time",
        Schema::One(Quantity::Probability) => "probability",
        Schema::One(Quantity::Rate) => "rate",
        Schema::One(Quantity::Text) => "text",
        Schema::Choices(_) => "choice",
        _ => "ron",
    }
}
