//! Finds the default of a setting by decoding a minimal value that omits it.
//!
//! ```text
//!   System(services: {"x": ()}) ──decode──▶ Debug text ──the same path──▶ workers: 64
//! ```
//!
//! Schemas do not store defaults, so this reports what the loader does. The minimal value keeps only
//! the variants and presets around the cursor, so errors elsewhere in the file do not matter.

use super::context::{Context, SCENARIO, Step};
use crate::{
    base::{
        settings::{
            Defaults, FieldSchema, SettingsSchema as Schema,
            values::{scenario_syntax, unwrapped},
        },
        text::{
            decode::decode_all,
            diagnostic::{Code, Diagnostic},
            source::{Span, SyntaxNode, SyntaxTree},
        },
    },
    checkers,
    protocols::workload,
    scenario::{
        model::{SECTIONS, Scenario},
        partial,
        registry::Registry,
    },
};

const PRESET: &str = "preset";
/// The maximum nesting of an example value, which bounds recursive schemas.
const EXAMPLE_DEPTH_MAX: usize = 8;

/// The effect of omitting a setting.
pub(super) enum Omitted {
    Error,
    /// The default, in scenario syntax.
    Value(String),
}

/// Returns the effect of omitting a field of the innermost struct, if it is known.
pub(super) fn of(context: &Context<'_>, field: &FieldSchema) -> Option<Omitted> {
    let registry = context.registry;
    let steps = &context.steps[..];
    match (&context.trail[..], steps) {
        ([SCENARIO, "protocol", ..], [_, inner @ ..]) if !inner.is_empty() => {
            let has_preset = field.name != PRESET && inner.iter().any(|it| preset(it).is_some());
            let decode = |value: &str| decode_protocol(registry, value, has_preset);
            probe(context.text, inner, field, &decode)
        }
        ([SCENARIO, "workload", name, "0", ..], [_, _, _, inner @ ..]) if !inner.is_empty() => {
            let item = workload::ITEM_SETTINGS.iter().find(|one| one.name == *name)?;
            listed(&(item.defaults)(), inner, field)
        }
        ([SCENARIO, "workload", name, ..] | [SCENARIO, name @ "chaos", _, ..], [_, inner @ ..])
        | ([SCENARIO, "checks", name, ..], [_, _, inner @ ..]) => {
            let all = [workload::SETTINGS, checkers::SETTINGS, SECTIONS];
            let entry = all.into_iter().flatten().find(|one| one.name == *name)?;
            listed(&(entry.defaults)(), inner, field)
        }
        ([SCENARIO, ..], _) => probe(context.text, steps, field, &decode_scenario),
        _ => None,
    }
}

/// Looks a field up in the defaults of the struct that `steps` start with.
fn listed(defaults: &Defaults, steps: &[Step<'_>], field: &FieldSchema) -> Option<Omitted> {
    let (first, nested) = steps.split_first()?;
    let outermost = if nested.is_empty() { field.name } else { first.key };
    if defaults.needed.contains(&outermost) {
        return nested.is_empty().then_some(Omitted::Error);
    }
    // The fields of a variant have values here, which need not be their defaults.
    let is_plain = nested.iter().all(|step| step.variant.is_empty());
    is_plain.then(|| look_up(&defaults.text, steps, field))?
}

/// Decodes a text, and returns the value's `Debug` text.
type Decode<'a> = dyn Fn(&str) -> Result<String, Vec<Diagnostic>> + 'a;

fn decode_scenario(text: &str) -> Result<String, Vec<Diagnostic>> {
    let scenario: Scenario = decode_all(text, Span { start: 0, end: text.len() })?;
    Ok(format!("{scenario:?}"))
}

fn decode_protocol(
    registry: &Registry,
    value: &str,
    has_preset: bool,
) -> Result<String, Vec<Diagnostic>> {
    let text = format!("(protocol: {value})");
    let protocol = partial::configure(registry, &text)?;
    // The presets of a system's components are applied when its names are resolved.
    let bound = has_preset.then(|| partial::bind(registry, &text, protocol.as_ref())).flatten();
    Ok(bound.unwrap_or(protocol).settings())
}

fn probe(
    text: &str,
    steps: &[Step<'_>],
    field: &FieldSchema,
    decode: &Decode<'_>,
) -> Option<Omitted> {
    let attempt = |siblings| decode(&minimal_value(text, steps, field.name, siblings));
    match attempt(Siblings::Omitted).or_else(|_| attempt(Siblings::Examples)) {
        Ok(printed) => look_up(&Defaults::printed(&printed), steps, field),
        Err(errors) => {
            errors.iter().any(|it| it.code == Code::MissingField).then_some(Omitted::Error)
        }
    }
}

/// The treatment of the fields beside the path, some of which may be required.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Siblings {
    Omitted,
    Examples,
}

fn preset(step: &Step<'_>) -> Option<Span> {
    let is_struct = matches!(step.layout, Schema::Fields(_));
    Some(step.node.field(PRESET).filter(|_| is_struct)?.head?.span)
}

/// Writes a value that contains the innermost struct of `steps`, without the field `omitted`.
fn minimal_value(text: &str, steps: &[Step<'_>], omitted: &str, siblings: Siblings) -> String {
    let Some((step, inner_steps)) = steps.split_first() else { return String::new() };
    let inner = minimal_value(text, inner_steps, omitted, siblings);
    let parts = match step.layout {
        Schema::Fields(fields) => {
            let key = if inner_steps.is_empty() { omitted } else { step.key };
            let preset = preset(step).filter(|_| key != PRESET);
            let mut parts = Vec::new();
            parts.extend(preset.map(|span| format!("{PRESET}: {}", span.of(text))));
            parts.extend((!inner_steps.is_empty()).then(|| format!("{key}: {inner}")));
            for field in fields.iter().filter(|it| it.name != key && it.name != PRESET) {
                if siblings == Siblings::Examples {
                    parts.push(format!("{}: {}", field.name, example((field.form)(), 0)));
                }
            }
            parts
        }
        Schema::Tuple(items) => {
            let mut parts: Vec<String> = items.iter().map(|item| example(item(), 0)).collect();
            if let Some(part) = parts.get_mut(step.index) {
                *part = inner;
            }
            parts
        }
        Schema::Map(_) => return format!("{{\"x\": {inner}}}"),
        _ => return format!("[{inner}]"),
    };
    format!("{}({})", step.variant, parts.join(", "))
}

/// Returns a value of a schema, with empty lists and maps.
fn example(schema: Schema, depth: usize) -> String {
    let inner = |schema| example(schema, depth + 1);
    let parts: Vec<String> = match schema {
        _ if depth > EXAMPLE_DEPTH_MAX => Vec::new(),
        Schema::One(quantity) => return quantity.words().1.to_owned(),
        Schema::Optional(_) => return "None".to_owned(),
        Schema::List(_) => return "[]".to_owned(),
        Schema::Map(_) => return "{}".to_owned(),
        Schema::Within(..) => return inner(unwrapped(schema)),
        Schema::Choices([]) => Vec::new(),
        Schema::Choices([first, ..]) => {
            return format!("{}{}", first.name, inner(first.holds).trim_end_matches("()"));
        }
        Schema::Tuple(items) => items.iter().map(|item| inner(item())).collect(),
        Schema::Fields(fields) => {
            fields.iter().map(|it| format!("{}: {}", it.name, inner((it.form)()))).collect()
        }
    };
    format!("({})", parts.join(", "))
}

/// Follows `steps` through the text of a decoded value.
fn look_up(text: &str, steps: &[Step<'_>], field: &FieldSchema) -> Option<Omitted> {
    let root = SyntaxTree::parse(text).ok()?.root;
    let mut node = &root;
    for step in &steps[..steps.len() - 1] {
        let child = match step.layout {
            Schema::Fields(_) => node.field(text, step.key),
            Schema::Tuple(_) => node.items().get(step.index),
            _ => node.children().pop(),
        };
        node = without_some(text, child?);
    }
    let value = node.field(text, field.name)?;
    Some(Omitted::Value(scenario_syntax(text, value, Some((field.form)()))))
}

fn without_some<'n>(text: &str, node: &'n SyntaxNode) -> &'n SyntaxNode {
    match node.items() {
        [inner] if node.name(text) == Some("Some") => inner,
        _ => node,
    }
}
