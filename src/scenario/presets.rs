//! Presets: the default configurations of real systems, as settings of the protocols that model
//! them.
//!
//! ```text
//!   Outbox(preset: "kafka_3", broker: (in_flight_max: 1))       the file overrides the preset
//!                      │
//!   Outbox(broker: (in_flight_max: 1, producers: Idempotent, retention: Age("168h"), …))
//! ```
//!
//! A preset's values are inserted as text for the settings that the file omits, and then parsed
//! with the file, so a preset can express exactly what a file can. Scripts, exports and `--set` see
//! the unexpanded text. Presets are not complete scenarios, because network, load and faults depend
//! on the experiment. The one exception is `network.order`, for systems with ordered connections.
//!
//! Every value cites its source document. `left_out` describes documented behaviour that the
//! protocol does not model.

mod brokers;
pub(crate) mod components;
mod databases;
mod services;
mod stores;

use super::plan::Plan;
use crate::{
    base::{
        settings::{FieldSchema, SettingsSchema},
        text::decode::{NamedValue, decode_named},
    },
    engine::sim::runner::{ConfiguredProtocol, ProtocolFactory},
    scenario::prelude::*,
};

/// The documented default configuration of a real system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preset {
    /// The name used in scenarios, such as `kafka_3`.
    pub name: &'static str,
    /// The system, its version and the modelled components.
    pub system: &'static str,
    /// The protocols that the preset applies to.
    pub protocols: &'static [&'static str],
    /// The settings that the preset provides.
    pub values: &'static [PresetValue],
    /// A description of the behaviour that is not modelled.
    pub left_out: &'static str,
}

/// One setting of a preset, with its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PresetValue {
    /// The path of the setting in the protocol: `broker.in_flight_max`.
    pub setting: &'static str,
    /// The value, in scenario syntax.
    pub value: &'static str,
    /// The documented default, in the system's own terms.
    pub says: &'static str,
    /// The source document, with its version and section.
    pub source: &'static str,
}

const fn value(
    setting: &'static str,
    value: &'static str,
    documented: &'static str,
    source: &'static str,
) -> PresetValue {
    PresetValue { setting, value, says: documented, source }
}

/// The field of a protocol's settings that names a preset.
const FIELD: &str = "preset";

/// All presets.
pub fn all() -> impl Iterator<Item = &'static Preset> {
    [brokers::ALL, databases::ALL, stores::ALL, services::ALL].into_iter().flatten()
}

/// Returns the preset that a scenario selects, if any.
pub fn of(plan: &Plan) -> Option<&'static Preset> {
    selected(&plan.text, &plan.tree.root)
}

fn selected(text: &str, root: &SyntaxNode) -> Option<&'static Preset> {
    let protocol = root.field(text, "protocol")?;
    let name = preset_name(text, preset_field(text, protocol)?)?;
    let applies = |preset: &&Preset| preset.protocols.contains(&protocol.name(text).unwrap_or(""));
    all().filter(applies).find(|preset| preset.name == name)
}

/// Returns whether a scenario's preset makes FIFO the default order of its links.
pub(super) fn defaults_to_fifo(text: &str) -> bool {
    let preset = || selected(text, &SyntaxTree::parse(text).ok()?.root);
    text.contains(FIELD) && preset().is_some_and(|preset| preset.network_order().is_some())
}

/// Returns the `preset` field of a protocol's settings.
pub(super) fn preset_field<'n>(text: &str, protocol: &'n SyntaxNode) -> Option<&'n SyntaxNode> {
    protocol.field(text, FIELD)
}

/// Parses a protocol's settings, applying the preset if they select one.
pub(super) fn configure(
    protocol: &dyn ProtocolFactory,
    text: &str,
    node: &SyntaxNode,
    named: &NamedValue<'_>,
) -> Result<Box<dyn ConfiguredProtocol>, Vec<Diagnostic>> {
    let Some(field) = preset_field(text, node).filter(|_| !has_own_preset_setting(protocol)) else {
        return protocol.configure(text, named);
    };
    let written = blank_preset_field(text, node);
    let preset = match find(protocol.name(), text, node, field) {
        Ok(preset) => preset,
        Err(error) => {
            let others = parse_settings(protocol, &written).err().unwrap_or_default();
            return Err([vec![error], others].concat());
        }
    };
    let protocol_only = format!("(protocol: {})", node.text(&written));
    parse_settings(protocol, &preset.fill(protocol, &protocol_only)).or_else(|with_preset| {
        parse_settings(protocol, &written)?; // Report the file's own errors at their original positions.
        let moved = with_preset.into_iter().map(|error| Diagnostic { span: field.span, ..error });
        Err(moved.collect())
    })
}

/// Whether an external protocol has its own, unrelated setting called `preset`.
fn has_own_preset_setting(protocol: &dyn ProtocolFactory) -> bool {
    let settings = protocol.default_settings();
    SyntaxTree::parse(&settings).is_ok_and(|tree| tree.root.field(&settings, FIELD).is_some())
}

/// Reads a quoted or bare name. `--set protocol.preset=kafka_3` produces a bare one.
fn preset_name<'t>(text: &'t str, field: &SyntaxNode) -> Option<&'t str> {
    field.string(text).or_else(|| field.name(text))
}

/// Looks up the preset that a `preset` field names.
fn find(
    protocol: &str,
    text: &str,
    node: &SyntaxNode,
    field: &SyntaxNode,
) -> Result<&'static Preset, Diagnostic> {
    if let Some(second) = node.fields().iter().filter(|field| field.name(text) == FIELD).nth(1) {
        let message = "only one preset is allowed: write the settings of the second one explicitly";
        return Err(Diagnostic::error(Code::DuplicateField, second.name, message));
    }
    let applicable = || all().filter(|preset| preset.protocols.contains(&protocol));
    let Some(name) = preset_name(text, field) else {
        let example = applicable().next().map(|preset| format!(", such as \"{}\"", preset.name));
        let message = format!("expected the name of a preset{}", example.unwrap_or_default());
        return Err(Diagnostic::error(Code::WrongType, field.anchor(), message));
    };
    applicable().find(|preset| preset.name == name).ok_or_else(|| {
        let message = match all().find(|preset| preset.name == name) {
            Some(other) => format!("`{name}` is a preset of {}", other.protocols.join(", ")),
            None => format!("no preset is called `{name}`"),
        };
        Diagnostic::error(Code::UnknownVariant, field.span, message)
            .label(format!("not a preset of {protocol}"))
            .suggest(name, "presets", applicable().map(|preset| preset.name))
    })
}

/// Replaces the `preset` field with spaces, preserving all other positions.
fn blank_preset_field(text: &str, node: &SyntaxNode) -> String {
    let fields = node.fields();
    let mut rest = text.to_owned();
    for (index, field) in fields.iter().enumerate() {
        if field.name(text) != FIELD {
            continue;
        }
        let closing = node.body.map_or(node.span.end, |body| body.end - 1);
        let end = fields.get(index + 1).map_or(closing, |next| next.name.start);
        let Span { start, .. } = field.name;
        rest.replace_range(start..end, &" ".repeat(end - start));
    }
    rest
}

/// Parses the protocol settings in a scenario's text.
fn parse_settings(
    protocol: &dyn ProtocolFactory,
    text: &str,
) -> Result<Box<dyn ConfiguredProtocol>, Vec<Diagnostic>> {
    let root = SyntaxTree::parse(text).map_err(|error| vec![error])?.root;
    let node = root.field(text, "protocol").expect("a scenario with a preset has a protocol");
    let named = decode_named(text, node).map_err(|error| vec![error])?;
    protocol.configure(text, &named)
}

/// Whether a scenario sets this protocol setting explicitly.
fn is_set(text: &str, setting: &str) -> bool {
    let path = format!("protocol.{setting}");
    SyntaxTree::parse(text).is_ok_and(|tree| tree.find(text, &path).is_ok())
}

/// Returns the protocol's nested settings as (section, field) pairs.
fn nested_settings(protocol: &dyn ProtocolFactory) -> Vec<(&'static str, &'static str)> {
    let fields =
        |form: SettingsSchema| if let SettingsSchema::Fields(fields) = form { fields } else { &[] };
    let section_fields = |section: &'static FieldSchema| {
        fields((section.form)()).iter().map(|field| (section.name, field.name))
    };
    protocol.settings().map_or(&[][..], fields).iter().flat_map(section_fields).collect()
}

impl Preset {
    /// Returns the preset's value for the scenario's `network.order`, if the system relies on
    /// ordered connections.
    pub(crate) fn network_order(&self) -> Option<&'static PresetValue> {
        brokers::WITH_ORDERED_CONNECTIONS.contains(&self.name).then_some(&brokers::FIFO)
    }

    /// Inserts the preset's values for all settings that the text omits. A partly written section,
    /// such as `broker`, gets the same remaining defaults as an omitted one.
    fn fill(&self, protocol: &dyn ProtocolFactory, text: &str) -> String {
        let mut filled = EditedText::new(text);
        for PresetValue { setting, value, .. } in self.values {
            self.fill_in(&mut filled, setting, value);
        }
        let defaults = protocol.default_settings();
        let Ok(default_tree) = SyntaxTree::parse(&defaults) else { return filled.text };
        let before = filled.text.clone();
        let Ok(written) = SyntaxTree::parse(&before) else { return before };
        let at = |path: [&str; 2]| {
            path.iter().try_fold(&written.root, |node, name| node.field(&before, name))
        };
        for (section, field) in nested_settings(protocol) {
            if at(["protocol", section])
                .is_some_and(|section| section.field(&before, field).is_none())
            {
                let path = format!("{section}.{field}");
                if let Ok(value) = default_tree.find(&defaults, &path) {
                    self.fill_in(&mut filled, &path, value.text(&defaults));
                }
            }
        }
        filled.text
    }

    fn fill_in(&self, filled: &mut EditedText, setting: &str, value: &str) {
        if !is_set(&filled.text, setting) {
            // If the path is blocked by an invalid value, parsing the settings reports it.
            _ = filled.set(&format!("protocol.{setting}"), value, self.name);
        }
    }
}

#[cfg(test)]
mod tests;
