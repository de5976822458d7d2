//! Renders settings as RON, with each setting's documentation as a comment.
//!
//! ```text
//!   (
//!       // The number of participants.                      FieldSchema::meaning
//!       participants: 3, // a number, from 1 to 60          defaults · Quantity · Bounds
//!       // The presumption.
//!       //   Nothing: None: the basic protocol.             VariantSchema::meaning
//! ```
//!
//! The output can be pasted into a scenario. RON is used instead of a table because it shows how
//! settings nest. Each type is described only once per page.

use crate::base::text::wrap::paragraph;
use crate::base::{
    settings::{Defaults, FieldSchema, Quantity, SettingsSchema, VariantSchema},
    text::source::{SyntaxNode, SyntaxTree},
};

/// Renders commented default settings after `name`: `TwoPhaseCommit(…)`, `Requests([…])`,
/// `disk: (…)`.
pub(crate) fn render(name: &str, form: SettingsSchema, defaults: &Defaults) -> String {
    let mut page = SettingsWriter { defaults, described: Vec::new(), text: String::new() };
    if !matches!(form, SettingsSchema::Fields(_)) {
        page.describe(form, "// ");
    }
    let Ok(tree) = SyntaxTree::parse(&defaults.text) else { return page.text };
    let is_bare = matches!(form, SettingsSchema::Fields(_)) || name.ends_with(' ');
    page.text.push_str(name);
    page.text.push_str(if is_bare { "" } else { "(" });
    page.write_value(form, &tree.root, 0);
    page.text.push_str(if is_bare { "\n" } else { ")\n" });
    page.text
}

/// Returns the section of a page that has a variant's parameters, or nothing if it has none.
pub(super) fn parameter_section(choice: &VariantSchema) -> String {
    match describe_schema(choice.holds, "  ") {
        parameters if parameters.is_empty() => parameters,
        parameters => format!("\nSettings:\n{parameters}"),
    }
}

/// Describes the variants or fields of a schema, one per line.
pub(super) fn describe_schema(form: SettingsSchema, margin: &str) -> String {
    let defaults = Defaults::default();
    let mut page =
        SettingsWriter { defaults: &defaults, described: Vec::new(), text: String::new() };
    page.describe(form, margin);
    page.text
}

/// Renders one line per setting, with its default and the first sentence of its documentation.
pub(crate) fn summary(form: SettingsSchema, defaults: &str) -> Option<String> {
    let SettingsSchema::Fields(settings) = form else { return None };
    let root = SyntaxTree::parse(defaults).ok()?.root;
    let line = |setting: &FieldSchema| {
        let value = root.field(defaults, setting.name).map(|node| compact(node.text(defaults)));
        let value = value.filter(|value| value.len() < 40).unwrap_or_else(|| "…".to_owned());
        let meaning = setting.meaning.split_whitespace().collect::<Vec<_>>().join(" ");
        let sentence = meaning.split_inclusive(". ").next().unwrap_or_default();
        format!("{}: {value}, // {}\n", setting.name, sentence.trim_end())
    };
    Some(settings.iter().map(line).collect())
}

struct SettingsWriter<'d> {
    defaults: &'d Defaults,
    /// The docs of the types already described, used to avoid repeating them.
    described: Vec<Vec<&'static str>>,
    text: String,
}

impl SettingsWriter<'_> {
    /// Writes a value, with a comment above each field.
    fn write_value(&mut self, form: SettingsSchema, node: &SyntaxNode, depth: usize) {
        let defaults = self.defaults;
        let (SettingsSchema::Fields(settings), [_, ..]) = (form, node.fields()) else {
            let text = node.text(&defaults.text);
            let short = compact(text);
            return self.text.push_str(if short.len() < 60 { &short } else { text });
        };
        let space = "    ".repeat(depth + 1);
        self.text.push_str("(\n");
        for field in node.fields() {
            let name = field.name(&defaults.text);
            let Some(setting) = settings.iter().find(|setting| setting.name == name) else {
                continue;
            };
            let inner = (setting.form)();
            let comment = format!("{space}// ");
            self.write_line(setting.meaning, &comment);
            if !matches!(inner, SettingsSchema::Fields(_)) || field.value.fields().is_empty() {
                self.describe(inner, &format!("{comment}  "));
            }
            self.text.push_str(&format!("{space}{name}: "));
            let is_required = depth == 0 && defaults.needed.contains(&name);
            if is_required && inner.quantity() == Some(Quantity::Text) {
                self.text.push_str("\"…\"");
            } else {
                self.write_value(inner, &field.value, depth + 1);
            }
            let accepted = accepted_values(setting)
                .into_iter()
                .chain(is_required.then(|| "required".to_owned()));
            let remark = accepted.collect::<Vec<_>>().join("; ");
            self.text.push_str(if remark.is_empty() { "," } else { ", // " });
            self.text.push_str(&remark);
            self.text.push('\n');
        }
        self.text.push_str(&"    ".repeat(depth));
        self.text.push(')');
    }

    /// Writes one line per variant or field of a schema, unless it was already described.
    fn describe(&mut self, form: SettingsSchema, margin: &str) {
        match form {
            SettingsSchema::One(_) => {}
            SettingsSchema::List(inner)
            | SettingsSchema::Map(inner)
            | SettingsSchema::Optional(inner)
            | SettingsSchema::Within(inner, _) => {
                self.describe(inner(), margin);
            }
            SettingsSchema::Tuple(values) => {
                for value in values {
                    self.describe(value(), margin);
                }
            }
            SettingsSchema::Fields(settings) => {
                if self.is_new(settings.iter().map(|setting| setting.meaning).collect()) {
                    self.write_fields(settings, margin);
                }
            }
            SettingsSchema::Choices(choices) => {
                if self.is_new(choices.iter().map(|choice| choice.meaning).collect()) {
                    for choice in choices {
                        self.write_line(
                            &format!("{}: {}", signature(choice), choice.meaning),
                            margin,
                        );
                        let margin = format!("{margin}  ");
                        // Do not deduplicate here: two variants may have identical fields.
                        match choice.holds {
                            SettingsSchema::Fields(settings) => {
                                self.write_fields(settings, &margin);
                            }
                            holds => self.describe(holds, &margin),
                        }
                    }
                }
            }
        }
    }

    fn write_fields(&mut self, settings: &[FieldSchema], margin: &str) {
        for setting in settings {
            let accepted = accepted_values(setting).map_or(String::new(), |accepted| {
                if accepted.starts_with('(') {
                    format!(" {accepted}")
                } else {
                    format!(" ({accepted})")
                }
            });
            self.write_line(&format!("{}{accepted}: {}", setting.name, setting.meaning), margin);
            self.describe((setting.form)(), &format!("{margin}  "));
        }
    }

    fn is_new(&mut self, meanings: Vec<&'static str>) -> bool {
        let is_new = !self.described.contains(&meanings);
        self.described.push(meanings);
        is_new
    }

    fn write_line(&mut self, text: &str, margin: &str) {
        self.text.push_str(&paragraph(text, margin));
        self.text.push('\n');
    }
}

/// Formats a variant with its parameter types, such as `Uniform(a duration, a duration)`.
pub(crate) fn signature(choice: &VariantSchema) -> String {
    match choice.holds {
        SettingsSchema::Tuple([]) => choice.name.to_owned(),
        SettingsSchema::Fields(_) => format!("{}(…)", choice.name),
        holds => format!("{}{holds}", choice.name),
    }
}

/// Describes a setting's type and bounds. Returns `None` for enums and structs.
pub(crate) fn accepted_values(setting: &FieldSchema) -> Option<String> {
    let form = (setting.form)();
    let bounds = match (form, form.quantity()) {
        (SettingsSchema::Tuple(_), None) => None,
        (_, quantity) => setting.bounds.words(quantity?),
    };
    let bounds = bounds.map_or(String::new(), |bounds| format!(", {bounds}"));
    Some(format!("{form}{bounds}"))
}

/// Collapses a pretty-printed value onto one line.
pub(super) fn compact(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let opened = line.replace("( ", "(").replace("[ ", "[");
    opened.replace(", )", ")").replace(",)", ")").replace(", ]", "]").replace(",]", "]")
}
