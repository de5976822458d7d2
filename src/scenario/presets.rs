//! Presets: the defaults of real systems, as settings of the protocol that stands for them.
//!
//! ```text
//!   Outbox(preset: "kafka_3", broker: (in_flight_max: 1))       the file: what it says wins
//!                      │
//!   Outbox(broker: (in_flight_max: 1, producers: Idempotent, retention: Age("168h"), …))
//! ```
//!
//! A preset is text that is put where a file is silent, and is then read like the file itself, so it
//! can say all that a file can and nothing else. The text that others see (scripts, exports, `--set`)
//! keeps the name of the preset. Complete scenarios were rejected: a network, a load and faults
//! belong to a question, not to a system.
//!
//! Every value has the document that it was read from. What the documents say of things that the
//! protocol does not model stands in `left_out`, in sentences.

mod brokers;
mod databases;
mod services;
mod stores;

use crate::{
    base::{
        settings::{Form, Setting},
        text::{
            decode::{Named, decode_named},
            diagnostic::{Code, Diagnostic},
            source::{Edited, Node, Span, Tree},
        },
    },
    engine::runner::{Configured, Runnable},
};

/// A system as its documentation has it where nobody has configured anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preset {
    /// What scenarios call it: `kafka_3`.
    pub name: &'static str,
    /// The system, its version, and what of it is meant.
    pub system: &'static str,
    /// The protocols that it fits.
    pub protocols: &'static [&'static str],
    /// What it sets.
    pub values: &'static [Value],
    /// What the model leaves out, in sentences.
    pub left_out: &'static str,
}

/// A setting with the value that a document gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Value {
    /// The path of the setting in the protocol: `broker.in_flight_max`.
    pub setting: &'static str,
    /// Its value, as a scenario writes it.
    pub value: &'static str,
    /// What the document says, in the words of the system.
    pub says: &'static str,
    /// The document, its version and the place in it.
    pub source: &'static str,
}

const fn value(
    setting: &'static str,
    value: &'static str,
    says: &'static str,
    source: &'static str,
) -> Value {
    Value { setting, value, says, source }
}

/// The field of a protocol's settings that names a preset.
const FIELD: &str = "preset";

/// All presets.
pub fn all() -> impl Iterator<Item = &'static Preset> {
    [brokers::ALL, databases::ALL, stores::ALL, services::ALL].into_iter().flatten()
}

/// The preset that the protocol of a scenario names.
pub fn of(text: &str) -> Option<&'static Preset> {
    let root = Tree::parse(text).ok()?.root;
    let protocol = root.field(text, "protocol")?;
    let name = name(text, named_in(text, protocol)?)?;
    let fits = |preset: &&Preset| preset.protocols.contains(&protocol.name(text).unwrap_or(""));
    all().filter(fits).find(|preset| preset.name == name)
}

/// Where the settings of a protocol name a preset.
pub(super) fn named_in<'n>(text: &str, protocol: &'n Node) -> Option<&'n Node> {
    protocol.field(text, FIELD)
}

/// Reads the settings of a protocol, with those of the preset that they may name.
pub(super) fn configure(
    protocol: &dyn Runnable,
    text: &str,
    node: &Node,
    named: &Named<'_>,
) -> Result<Box<dyn Configured>, Vec<Diagnostic>> {
    let Some(field) = named_in(text, node).filter(|_| !has_its_own(protocol)) else {
        return protocol.configure(text, named);
    };
    let written = without(text, node);
    let preset = match find(protocol.name(), text, node, field) {
        Ok(preset) => preset,
        Err(wrong) => {
            let others = read(protocol, &written).err().unwrap_or_default();
            return Err([vec![wrong], others].concat());
        }
    };
    let alone = format!("(protocol: {})", node.text(&written));
    read(protocol, &preset.fill(protocol, &alone)).or_else(|with_preset| {
        read(protocol, &written)?; // Mistakes of the file are reported where the file has them.
        let moved = with_preset.into_iter().map(|wrong| Diagnostic { span: field.span, ..wrong });
        Err(moved.collect())
    })
}

/// Whether a protocol of somebody's own has a setting of that name, which means something else.
fn has_its_own(protocol: &dyn Runnable) -> bool {
    let settings = protocol.default_settings();
    Tree::parse(&settings).is_ok_and(|tree| tree.root.field(&settings, FIELD).is_some())
}

/// A name in quotes, or without: `--set protocol.preset=kafka_3` writes none.
fn name<'t>(text: &'t str, field: &Node) -> Option<&'t str> {
    field.string(text).or_else(|| field.name(text))
}

/// The preset that a field names.
fn find(
    protocol: &str,
    text: &str,
    node: &Node,
    field: &Node,
) -> Result<&'static Preset, Diagnostic> {
    if let Some(second) = node.fields().iter().filter(|field| field.name(text) == FIELD).nth(1) {
        let message = "two presets: write out what the second one says otherwise";
        return Err(Diagnostic::error(Code::DuplicateField, second.name, message));
    }
    let Some(name) = name(text, field) else {
        let message = "expected the name of a preset, such as \"kafka_3\"";
        return Err(Diagnostic::error(Code::WrongType, field.anchor(), message));
    };
    let fitting = || all().filter(|preset| preset.protocols.contains(&protocol));
    fitting().find(|preset| preset.name == name).ok_or_else(|| {
        let message = match all().find(|preset| preset.name == name) {
            Some(other) => format!("`{name}` is a preset of {}", other.protocols.join(", ")),
            None => format!("no preset is called `{name}`"),
        };
        Diagnostic::error(Code::UnknownVariant, field.span, message)
            .label(format!("not a preset of {protocol}"))
            .suggest(name, "presets", fitting().map(|preset| preset.name))
    })
}

/// The text with blanks where the preset is named, so that all else stays where it is.
fn without(text: &str, node: &Node) -> String {
    let fields = node.fields();
    let mut rest = text.to_owned();
    for (place, field) in fields.iter().enumerate() {
        if field.name(text) != FIELD {
            continue;
        }
        let closing = node.body.map_or(node.span.end, |body| body.end - 1);
        let end = fields.get(place + 1).map_or(closing, |next| next.name.start);
        let Span { start, .. } = field.name;
        rest.replace_range(start..end, &" ".repeat(end - start));
    }
    rest
}

/// The settings that the scenario in this text gives a protocol.
fn read(protocol: &dyn Runnable, text: &str) -> Result<Box<dyn Configured>, Vec<Diagnostic>> {
    let root = Tree::parse(text).map_err(|wrong| vec![wrong])?.root;
    let node = root.field(text, "protocol").expect("a scenario with a preset has a protocol");
    let named = decode_named(text, node).map_err(|wrong| vec![wrong])?;
    protocol.configure(text, &named)
}

/// Whether a scenario says something of a setting of its protocol.
fn says(text: &str, setting: &str) -> bool {
    let path = format!("protocol.{setting}");
    Tree::parse(text).is_ok_and(|tree| tree.find(text, &path).is_ok())
}

/// The settings of a protocol that have settings themselves, each with one of these.
fn parts(protocol: &dyn Runnable) -> Vec<(&'static str, &'static str)> {
    let fields = |form: Form| if let Form::Fields(fields) = form { fields } else { &[] };
    let of_part =
        |part: &'static Setting| fields((part.form)()).iter().map(|field| (part.name, field.name));
    protocol.settings().map_or(&[][..], fields).iter().flat_map(of_part).collect()
}

impl Preset {
    /// The text with every value of the preset that it leaves open. A part that it writes in part, such
    /// as `broker`, has the other values that it would have if the file left it out.
    fn fill(&self, protocol: &dyn Runnable, text: &str) -> String {
        let mut filled = Edited::new(text);
        for Value { setting, value, .. } in self.values {
            self.fill_in(&mut filled, setting, value);
        }
        let defaults = protocol.default_settings();
        let Ok(usual) = Tree::parse(&defaults) else { return filled.text };
        let before = filled.text.clone();
        let Ok(written) = Tree::parse(&before) else { return before };
        let at = |path: [&str; 2]| {
            path.iter().try_fold(&written.root, |node, name| node.field(&before, name))
        };
        for (part, field) in parts(protocol) {
            if at(["protocol", part]).is_some_and(|part| part.field(&before, field).is_none()) {
                let path = format!("{part}.{field}");
                if let Ok(value) = usual.find(&defaults, &path) {
                    self.fill_in(&mut filled, &path, value.text(&defaults));
                }
            }
        }
        filled.text
    }

    fn fill_in(&self, filled: &mut Edited, setting: &str, value: &str) {
        if !says(&filled.text, setting) {
            // Where something else stands in the way, the reader of the settings says so.
            _ = filled.set(&format!("protocol.{setting}"), value, self.name);
        }
    }
}

#[cfg(test)]
mod tests;
