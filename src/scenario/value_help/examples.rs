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

/// The smallest partition.
const GROUPS: &str = "[[\"name\"], Rest]";

/// The variants that make the best example, because they are valid in most places.
const PREFERRED_VARIANTS: [&str; 2] = ["Any", "Rest"];

/// Returns values of a schema, the best example first. The others serve where a rule excludes it.
pub(super) fn examples(schema: Schema) -> Vec<String> {
    let mut all = vec![example(schema, 0)];
    let others: &[&str] = match unwrapped(schema) {
        Schema::One(Quantity::Count | Quantity::Amount) => &["1", "0", "100"],
        Schema::One(Quantity::Duration | Quantity::PointInTime) => {
            &["\"1s\"", "\"200ms\"", "\"10ms\"", "\"1ms\"", "\"100us\"", "\"5s\"", "\"0s\""]
        }
        Schema::One(Quantity::Probability) => &["\"0%\"", "\"100%\""],
        Schema::One(Quantity::Truth) => &["false"],
        Schema::Choices(choices) => {
            all.extend(choices.iter().map(|choice| variant_example(choice, 0)));
            &[]
        }
        Schema::List(item) => {
            all.extend(examples(item()).iter().skip(1).map(|item| format!("[{item}]")));
            &[GROUPS, "[]"]
        }
        _ => &[],
    };
    all.extend(others.iter().copied().map(str::to_owned));
    all
}

/// Returns a valid value of a schema.
fn example(schema: Schema, depth: usize) -> String {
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
            let fields = fields.iter().map(|field| match field.name {
                "groups" => format!("groups: {GROUPS}"),
                // A distribution's floor lies below its other values.
                "floor" => "floor: \"1ms\"".to_owned(),
                name => format!("{name}: {}", inner((field.form)())),
            });
            format!("({})", fields.collect::<Vec<_>>().join(", "))
        }
        Schema::List(item) => match inner(item()) {
            // The items of a recursive schema have no short example.
            endless if endless.contains('…') && depth <= 1 => "[]".to_owned(),
            item => format!("[{item}]"),
        },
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
