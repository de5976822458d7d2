//! The documentation of a setting or a variant, as an editor shows it.
//!
//! ```text
//!   workers: a number, 1 or more                            title
//!   The number of handlers that an instance runs at once.   paragraphs
//!   Default: `64`
//! ```

use super::{
    context::{Choice, Context},
    defaults::{self, Omitted},
};
use crate::{
    base::settings::{FieldSchema, SettingsSchema as Schema, VariantSchema, values::unwrapped},
    teaching::manual::settings::{accepted_values, signature},
};
use serde::Serialize;

/// A longer default is a section, whose own settings have their defaults.
const DEFAULT_BYTES_MAX: usize = 80;
/// A longer description of the accepted values lists variants, which a paragraph repeats.
const TITLE_BYTES_MAX: usize = 80;

/// A line of code and its description. Backticks in a paragraph enclose code.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Doc {
    pub(crate) title: String,
    pub(crate) paragraphs: Vec<String>,
}

impl Doc {
    /// Creates a description from a doc comment, in which an empty line separates paragraphs.
    pub(super) fn new(title: &str, comment: &str) -> Self {
        let lines =
            comment.split("\n\n").map(|it| it.split_whitespace().collect::<Vec<_>>().join(" "));
        Self { title: title.to_owned(), paragraphs: lines.filter(|it| !it.is_empty()).collect() }
    }

    /// Adds a paragraph with the fields or variants of a schema, if it has any.
    fn list_members(&mut self, schema: Schema) {
        let (heading, names): (_, Vec<&str>) = match unwrapped(schema) {
            Schema::Fields(all) => ("Settings", all.iter().map(|it| it.name).collect()),
            Schema::Choices(all) => ("Values", all.iter().map(|it| it.name).collect()),
            Schema::List(item) | Schema::Map(item) => return self.list_members(item()),
            _ => return,
        };
        if !names.is_empty() {
            self.paragraphs.push(format!("{heading}: `{}`", names.join("`, `")));
        }
    }
}

/// Describes a field of the struct at the cursor.
pub(super) fn field(context: &Context<'_>, field: &FieldSchema) -> Doc {
    let accepted = accepted_values(field).filter(|it| it.len() <= TITLE_BYTES_MAX);
    let title =
        accepted.map_or_else(|| field.name.to_owned(), |it| format!("{}: {it}", field.name));
    let mut doc = Doc::new(&title, field.meaning);
    doc.paragraphs.extend(match defaults::of(context, field) {
        Some(Omitted::Error) => Some("Required.".to_owned()),
        Some(Omitted::Value(value)) if value.len() <= DEFAULT_BYTES_MAX => {
            Some(format!("Default: `{value}`"))
        }
        _ => None,
    });
    doc.list_members((field.form)());
    doc
}

pub(super) fn choice(choice: &Choice) -> Doc {
    let name = choice.name;
    let holds = choice.holds;
    let title = Some(signature(&VariantSchema { name, meaning: "", holds }))
        .filter(|it| it.len() <= TITLE_BYTES_MAX && matches!(holds, Schema::Tuple(_)));
    let mut doc = Doc::new(&title.unwrap_or_else(|| format!("{name}(…)")), &choice.meaning);
    doc.list_members(holds);
    doc
}
