//! Writes an example of a value, from its schema alone.
//!
//! ```text
//!   a pair of times ──▶ ("0s", "1s")        a choice ──▶ its first variant that fits most places
//! ```

use crate::base::settings::{
    FieldSchema, Quantity, SettingsSchema as Schema, VariantSchema, values::unwrapped,
};

/// The nesting depth of an example, which bounds recursive schemas.
const EXAMPLE_DEPTH_MAX: usize = 4;
/// An example of a struct with more fields than this sets only the first.
const EXAMPLE_FIELDS_MAX: usize = 4;

/// Stands for a text in an example.
pub(super) const EXAMPLE_TEXT: &str = "\"name\"";

/// The variants that make the best example, because they are valid in most places.
const PREFERRED_VARIANTS: [&str; 2] = ["Any", "Rest"];

/// Returns a valid value of a schema.
pub(super) fn example(schema: Schema, depth: usize) -> String {
    let inner = |schema| example(schema, depth + 1);
    match unwrapped(schema) {
        Schema::One(Quantity::Text) => EXAMPLE_TEXT.to_owned(),
        Schema::One(quantity) => quantity.words().1.to_owned(),
        _ if EXAMPLE_DEPTH_MAX < depth => "…".to_owned(),
        Schema::Choices(choices) => {
            let preferred = choices.iter().find(|it| PREFERRED_VARIANTS.contains(&it.name));
            let choice = preferred.or(choices.first());
            choice.map(|choice| variant_example(choice, depth + 1)).unwrap_or_default()
        }
        Schema::Tuple([first, _]) if first().quantity() == Some(Quantity::PointInTime) => {
            r#"("0s", "1s")"#.to_owned()
        }
        Schema::Tuple(items) => {
            let items: Vec<String> = items.iter().map(|item| inner(item())).collect();
            format!("({})", items.join(", "))
        }
        Schema::Fields(fields) => {
            let is_optional = |field: &&FieldSchema| matches!((field.form)(), Schema::Optional(_));
            let mut fields: Vec<_> = fields.iter().filter(|it| !is_optional(it)).collect();
            if EXAMPLE_FIELDS_MAX < fields.len() {
                fields.truncate(1);
            }
            // The first occurrence of an event is the only one that every run has.
            fields.retain(|field| field.name != "nth");
            let fields = fields.iter().map(|it| format!("{}: {}", it.name, inner((it.form)())));
            format!("({})", fields.collect::<Vec<_>>().join(", "))
        }
        Schema::List(item) => format!("[{}]", inner(item())),
        Schema::Map(item) => format!("{{\"name\": {}}}", inner(item())),
        Schema::Optional(_) | Schema::Within(..) => unreachable!("the schema is unwrapped"),
    }
}

pub(super) fn variant_example(variant: &VariantSchema, depth: usize) -> String {
    match variant.holds {
        Schema::Tuple([]) => variant.name.to_owned(),
        holds => format!("{}{}", variant.name, example(holds, depth)),
    }
}
