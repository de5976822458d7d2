//! Settings values in scenario syntax: current ones from `Debug` text, and examples from a schema.
//!
//! ```text
//!   Config( retry: Some(Backoff( base: "1s" )) )  ──scenario_syntax──▶  (retry: (base: "1s"))
//!   the schema of `Uniform(Duration, Duration)`   ──variant_sample───▶  Uniform("1s", "1s")
//! ```

use super::{Quantity, SettingsSchema as Schema, VariantSchema};
use crate::base::text::{
    source::{SyntaxKind, SyntaxNode},
    spellings::{implied_variant, synonym},
};

/// The value to use for each kind of scalar in an example.
pub(crate) type ExampleValues<'a> = &'a [(Quantity, &'a str)];

/// The maximum nesting depth of a generated example value, which bounds recursive schemas.
const SAMPLE_DEPTH_MAX: u32 = 4;

/// Strips the `Optional` and `Within` wrappers from a schema.
pub(crate) fn unwrapped(schema: Schema) -> Schema {
    match schema {
        Schema::Optional(inner) | Schema::Within(inner, _) => unwrapped(inner()),
        other => other,
    }
}

/// Returns the variant that a value names, or that its natural spelling stands for.
pub(crate) fn written_variant(
    choices: &'static [VariantSchema],
    text: &str,
    node: &SyntaxNode,
) -> Option<&'static VariantSchema> {
    let named = |name: &str| choices.iter().find(|choice| choice.name == name);
    if let Some(name) = node.name(text) {
        return named(name).or_else(|| named(synonym(name)?));
    }
    let names: Vec<&str> = choices.iter().map(|choice| choice.name).collect();
    named(implied_variant(text, node, &names)?)
}

/// Returns the schema of a node's field or item.
pub(crate) fn child_schema(
    schema: Option<Schema>,
    variant: Option<&str>,
    field: &str,
    index: usize,
) -> Option<Schema> {
    match unwrapped(schema?) {
        Schema::Choices(choices) => {
            let chosen = choices.iter().find(|choice| Some(choice.name) == variant)?;
            child_schema(Some(chosen.holds), None, field, index)
        }
        Schema::Fields(fields) => fields.iter().find(|one| one.name == field).map(|it| (it.form)()),
        Schema::Tuple(items) => items.get(index).map(|item| item()),
        Schema::List(item) | Schema::Map(item) => Some(item()),
        _ => None,
    }
}

/// Rewrites `Debug` text as a scenario would have it: without `Some` and the names of structs.
pub(crate) fn scenario_syntax(text: &str, node: &SyntaxNode, schema: Option<Schema>) -> String {
    let name = node.name(text);
    if let (Some("Some"), [inner]) = (name, node.items()) {
        return scenario_syntax(text, inner, schema);
    }
    let child = |field: &str, index: usize, child: &SyntaxNode| {
        scenario_syntax(text, child, child_schema(schema, name, field, index))
    };
    let fields = node.fields().iter().map(|field| (field.name(text), &field.value));
    let fields = fields.map(|(field, value)| format!("{field}: {}", child(field, 0, value)));
    let items = node.items().iter().enumerate().map(|(index, item)| child("", index, item));
    let content = fields.chain(items).collect::<Vec<_>>().join(", ");
    let is_struct = matches!(schema.map(unwrapped), Some(Schema::Fields(_) | Schema::Tuple(_)));
    match &node.kind {
        SyntaxKind::Map(entries) => {
            let entry = |(key, value): &(SyntaxNode, _)| {
                format!("{}: {}", key.text(text), child("", 0, value))
            };
            format!("{{{}}}", entries.iter().map(entry).collect::<Vec<_>>().join(", "))
        }
        SyntaxKind::Fields(_) | SyntaxKind::Tuple(_) => {
            format!("{}({content})", name.filter(|_| !is_struct).unwrap_or_default())
        }
        SyntaxKind::List(_) => format!("[{content}]"),
        // Its parentheses may have a comment.
        SyntaxKind::Unit if node.body.is_some() => format!("{}()", name.unwrap_or_default()),
        _ => node.text(text).to_owned(),
    }
}

/// Returns whether a component's setting holds names, rows or a program instead of a parameter.
pub(crate) fn is_content(schema: Schema) -> bool {
    match unwrapped(schema) {
        Schema::One(Quantity::Text | Quantity::Scalar) | Schema::List(_) => true,
        Schema::Map(inner) => is_content(inner()),
        _ => false,
    }
}

/// Returns an example of a variant.
pub(crate) fn variant_sample(
    choice: &VariantSchema,
    values: ExampleValues<'_>,
    depth: u32,
) -> Option<String> {
    match choice.holds {
        Schema::Tuple([]) => Some(choice.name.to_owned()),
        holds => Some(format!("{}{}", choice.name, sample(holds, values, depth)?)),
    }
}

/// Returns an example value, or `None` if it needs a list, a map or a scalar that `values` lacks.
pub(crate) fn sample(schema: Schema, values: ExampleValues<'_>, depth: u32) -> Option<String> {
    let inner = |schema| sample(schema, values, depth + 1);
    let enclose = |parts: Option<Vec<String>>| Some(format!("({})", parts?.join(", ")));
    match schema {
        _ if depth > SAMPLE_DEPTH_MAX => None,
        Schema::One(quantity) => {
            values.iter().find(|(kind, _)| *kind == quantity).map(|(_, value)| (*value).to_owned())
        }
        Schema::Optional(_) => Some("None".to_owned()),
        Schema::Within(bounded, _) => inner(bounded()),
        Schema::Choices(choices) => variant_sample(choices.first()?, values, depth + 1),
        Schema::Tuple(items) => enclose(items.iter().map(|item| inner(item())).collect()),
        Schema::Fields(fields) => enclose(
            fields.iter().map(|it| Some(format!("{}: {}", it.name, inner((it.form)())?))).collect(),
        ),
        Schema::List(_) | Schema::Map(_) => None,
    }
}
