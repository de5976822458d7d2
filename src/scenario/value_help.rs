//! Adds text that can be pasted to the errors about a scenario's values.
//!
//! ```text
//!   the error's position ──▶ the value, and its schema ──▶ help
//!   within: "0s..2s"         a pair of times               write ("0s", "2s")
//!   Crash(node: Any)         `down` is a duration          add `down: "100ms..2s"` between …
//! ```
//!
//! The decoder knows only the names that serde gives it, so it cannot tell which variant takes a
//! number, or what a missing field holds. The schema can. The help reuses what the user wrote
//! wherever that fits, and otherwise gives an example.
//!
//! Limits: a schema does not say which fields have defaults, so an example may set more than needed.

mod examples;
mod names;
mod steps;

use super::{chaos, model::Scenario};
use crate::{
    base::{
        settings::{
            ArgumentSchema, Described as _, FieldSchema, Quantity, SettingsSchema as Schema,
            VariantSchema,
            values::{unwrapped, written_variant},
        },
        text::{diagnostic::suggest, source::SyntaxKind, spellings::implied_variant},
    },
    checkers,
    engine::sim::runner::ProtocolFactory,
    scenario::prelude::*,
    workload,
};
use examples::{EXAMPLE_TEXT, example, variant_example};

/// The number of variants that the help for an unknown one spells out.
const VARIANT_EXAMPLES_MAX: usize = 3;

/// The largest number of variants that an error lists with their meanings.
const EXPLAINED_VARIANTS_MAX: usize = 4;

const OWN_SERVICES: &str = "this protocol has a fixed set of services; for a saga over your own, \
                            use `protocol: System`: `splitbrain new system FILE` writes one";

/// A value in a scenario, with the schema that it should match.
#[derive(Clone, Copy)]
struct TypedValue<'a> {
    text: &'a str,
    /// The name of the innermost field that holds the value.
    field: &'a str,
    node: &'a SyntaxNode,
    schema: Schema,
}

/// Completes the help of each error about a value.
pub(super) fn add(
    registry: &Registry,
    text: &str,
    root: &SyntaxNode,
    errors: &mut Vec<Diagnostic>,
) {
    let name = root.field(text, "protocol").and_then(|node| node.name(text));
    let protocol = registry.nameable_protocols().find(|known| Some(known.name()) == name);
    let meant = name.map_or_else(Vec::new, |name| names::protocols_like(registry, name));

    // A field with a wrong name is one mistake, although the right one is then missing too.
    let mut renamed = Vec::new();
    errors.retain(|error| {
        let value = value_at(text, root, protocol, error.span.start);
        let value = value.filter(|_| error.code == Code::MissingField);
        let found = value.and_then(|value| value.renamed_field(error));
        let is_kept = found.is_none();
        renamed.extend(found);
        is_kept
    });

    if let Some(protocol) = protocol {
        steps::check_ablate(protocol, text, root, errors);
    }

    for error in errors {
        // A name that is only misspelt already has its correction, unless it is a workload: the
        // nearest one may not suit the protocol.
        let is_corrected = error.help.iter().any(|help| help.starts_with("did you mean"));
        if !is_corrected || error.code == Code::UnknownWorkload {
            let likeliest = protocol.or(meant.first().copied());
            error.help.extend(help_with_unknown_section(error.code, likeliest, &meant));
        }
        let Some(value) = value_at(text, root, protocol, error.span.start) else { continue };
        let is_choice = matches!(error.code, Code::WrongType | Code::UnknownVariant);
        match error.code {
            Code::MissingField => value.help_with_missing_fields(error, protocol),
            Code::UnknownField => match renamed.iter().find(|(span, _)| *span == error.span) {
                Some((_, help)) => error.help.push(help.clone()),
                None => {
                    add_guesses(error, value.help_with_unknown_field(error.span));
                    let protocol = protocol.filter(|_| value.field == "protocol");
                    error.help.extend(
                        protocol.and_then(|it| steps::help_with_setting(it, value, error.span)),
                    );
                }
            },
            Code::UnknownVariant => add_guesses(error, value.help_with_unknown_variant()),
            Code::WrongType if error.help.is_empty() || !value.converted().is_empty() => {
                error.help = vec![value.replacement()];
            }
            Code::BadQuantity if error.help.is_empty() => error.help.extend(value.quantity_help()),
            _ => {}
        }
        if is_choice && value.field == "service" && name == Some("SagaOrchestration") {
            error.help.push(OWN_SERVICES.to_owned());
        }
    }
}

/// Adds the guesses that follow from a name's meaning. They replace one from its spelling alone.
fn add_guesses(error: &mut Diagnostic, guesses: impl IntoIterator<Item = String>) {
    for guess in guesses {
        for help in error.help.iter_mut().filter(|help| help.starts_with("did you mean")) {
            let list = help.split_once("? ").map(|(_, list)| list.to_owned());
            *help = list.expect("the list of names follows the question");
        }
        error.help.push(guess);
    }
}

/// Returns the help for an unknown protocol, workload or check. `meant` are the protocols that the
/// scenario may name, and `protocol` is the likeliest.
fn help_with_unknown_section(
    code: Code,
    protocol: Option<&dyn ProtocolFactory>,
    meant: &[&dyn ProtocolFactory],
) -> Option<String> {
    let protocol = protocol?;
    let usual = |text: &str| format!("with {}, write for example `{text}`", protocol.name());
    match code {
        Code::UnknownProtocol => {
            let names: Vec<&str> = meant.iter().map(|protocol| protocol.name()).collect();
            Some(format!("write {}", names.join(" or ")))
        }
        Code::UnknownWorkload => Some(usual(protocol.example().workload)),
        Code::UnknownCheck => Some(usual(protocol.example().checks)),
        _ => None,
    }
}

/// Returns the innermost value at `offset` whose schema is known.
fn value_at<'a>(
    text: &'a str,
    root: &'a SyntaxNode,
    protocol: Option<&dyn ProtocolFactory>,
    offset: usize,
) -> Option<TypedValue<'a>> {
    let contains = |node: &SyntaxNode| (node.span.start..node.span.end).contains(&offset);
    let schema_of = |all: &[ArgumentSchema], node: &SyntaxNode| {
        all.iter().find(|it| Some(it.name) == node.name(text)).map(|it| (it.form)())
    };

    let mut value = TypedValue { text, field: "", node: root, schema: Scenario::form() };
    if let Some(section) = root.fields().iter().find(|field| contains(&field.value)) {
        let field = section.name(text);
        let node = &section.value;
        match (field, node.items().iter().find(|item| contains(item))) {
            ("protocol", _) => {
                value = TypedValue { text, field, node, schema: protocol?.settings()? };
            }
            ("workload", _) => {
                let schema = schema_of(workload::SETTINGS, node)?;
                // The list of `Calls([…])` is the only value in its parentheses.
                let is_list = matches!(schema, Schema::List(_));
                let node = node.items().first().filter(|_| is_list).unwrap_or(node);
                value = TypedValue { text, field, node, schema };
            }
            ("checks", Some(node)) => {
                let schema = schema_of(checkers::SETTINGS, node)?;
                value = TypedValue { text, field, node, schema };
            }
            (chaos::SECTION, _) => {
                value = TypedValue { text, field, node, schema: chaos::ChaosSettings::form() };
            }
            ("script", _) => return None,
            _ => {}
        }
    }
    while let Some(inner) = value.children().into_iter().find(|child| contains(child.node)) {
        value = inner;
    }
    Some(value)
}

impl<'a> TypedValue<'a> {
    fn written(&self) -> &'a str {
        self.node.text(self.text)
    }

    /// Returns the schema of what the value's brackets hold.
    fn layout(&self) -> Schema {
        match unwrapped(self.schema) {
            Schema::Choices(choices) => match written_variant(choices, self.text, self.node) {
                Some(variant) => variant.holds,
                None => Schema::Tuple(&[]),
            },
            other => other,
        }
    }

    /// Returns the values inside this one that its schema describes.
    fn children(&self) -> Vec<Self> {
        let child = |node, schema| Self { node, schema, ..*self };
        match (&self.node.kind, self.layout()) {
            (SyntaxKind::Tuple(items), _) if self.node.name(self.text) == Some("Some") => {
                items.iter().map(|item| child(item, self.schema)).collect()
            }
            (SyntaxKind::Fields(fields), Schema::Fields(known)) => {
                let typed = fields.iter().filter_map(|field| {
                    let schema = known.iter().find(|it| it.name == field.name(self.text))?;
                    Some(Self { field: schema.name, ..child(&field.value, (schema.form)()) })
                });
                typed.collect()
            }
            (SyntaxKind::Tuple(items), Schema::Tuple(known)) => {
                items.iter().zip(known).map(|(item, schema)| child(item, schema())).collect()
            }
            (SyntaxKind::List(items), Schema::List(schema)) => {
                items.iter().map(|item| child(item, schema())).collect()
            }
            // The short form of `Nodes([…])`.
            (SyntaxKind::List(_), Schema::Tuple([list]))
                if matches!(unwrapped(self.schema), Schema::Choices(_)) =>
            {
                child(self.node, list()).children()
            }
            (SyntaxKind::Map(entries), Schema::Map(schema)) => {
                entries.iter().map(|(_, value)| child(value, schema())).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns whether `error` reports this field of the value as missing.
    fn lacks(&self, field: &FieldSchema, error: &Diagnostic) -> bool {
        self.node.field(self.text, field.name).is_none()
            && error.message.contains(&format!("`{}`", field.name))
    }

    fn help_with_missing_fields(
        &self,
        error: &mut Diagnostic,
        protocol: Option<&dyn ProtocolFactory>,
    ) {
        let Schema::Fields(fields) = self.layout() else { return };
        let is_missing = |field: &&FieldSchema| self.lacks(field, error);
        let examples = protocol.filter(|_| self.field.is_empty()).map(ProtocolFactory::example);
        let with_value = |field: &FieldSchema| {
            let value = match (field.name, &examples) {
                ("workload", Some(examples)) => examples.workload.to_owned(),
                ("checks", Some(examples)) => format!("[{}]", examples.checks),
                ("protocol", None) if self.field.is_empty() => "TwoPhaseCommit()".to_owned(),
                ("run", _) if self.field.is_empty() => {
                    r#"(for: "5s", quiet_tail: "2s")"#.to_owned()
                }
                ("when", _) if self.acts_on_a_message() => {
                    r#"EachMessage(chance: "10%")"#.to_owned()
                }
                ("id" | "title" | "name", _) => format!("\"my_{}\"", field.name),
                _ => example((field.form)(), 0),
            };
            format!("{}: {value}", field.name)
        };
        let missing: Vec<String> = fields.iter().filter(is_missing).map(with_value).collect();
        if !missing.is_empty() {
            error.help = vec![format!("add `{}` between its parentheses", missing.join(", "))];
        }
    }

    /// Returns whether this is a fault that a time cannot trigger.
    fn acts_on_a_message(&self) -> bool {
        let action = self.node.field(self.text, "do").and_then(|it| it.name(self.text));
        matches!(action, Some("Lose" | "Delay" | "Duplicate"))
    }

    /// Shows how to write the variants that hold values, which a list of names does not tell.
    fn help_with_unknown_variant(&self) -> Option<String> {
        let Schema::Choices(choices) = unwrapped(self.schema) else { return None };
        let name = self.node.name(self.text)?;
        let nearest = suggest(name, choices.iter().map(|choice| choice.name));
        if nearest.is_some_and(|near| strsim::damerau_levenshtein(name, near) <= 1) {
            return None;
        }
        let refitted = self.in_other_variants(choices);
        if !refitted.is_empty()
            && !refitted.iter().any(|it| nearest.is_some_and(|near| it.starts_with(near)))
        {
            return Some(format!("perhaps {}", refitted.join(" or ")));
        }
        if nearest.is_some() && !names::has_synonym_among(choices, name) {
            return None;
        }
        if self.node.body.is_none() && choices.iter().any(|choice| choice.name == "Node") {
            return Some(format!("for a node, write \"{name}\""));
        }
        let described = names::variants_like(choices, name);
        // A description also has the words of its opposite, so a few choices are all explained.
        if !described.is_empty() && choices.len() <= EXPLAINED_VARIANTS_MAX {
            return Some(names::explain_variants(choices));
        }
        if !described.is_empty() {
            return Some(format!("perhaps {}", described.join(" or ")));
        }
        let with_values = choices.iter().filter(|it| !matches!(it.holds, Schema::Tuple([])));
        let examples = with_values.take(VARIANT_EXAMPLES_MAX).map(|it| variant_example(it, 0));
        let examples: Vec<String> = examples.collect();
        (!examples.is_empty()).then(|| format!("for example, write {}", examples.join(" or ")))
    }

    /// Offers the right form for a range, and an example for any other text that is no quantity.
    fn quantity_help(&self) -> Option<String> {
        let converted = self.converted();
        if !converted.is_empty() {
            return Some(format!("write {}", converted.join(" or ")));
        }
        let quantity = match self.layout() {
            Schema::Tuple([only]) => only().quantity(),
            layout => layout.quantity(),
        };
        Some(format!("write {}, such as {}", quantity?.words().0, quantity?.words().1))
    }

    /// Returns the help for a value of the wrong type.
    fn replacement(&self) -> String {
        let converted = self.converted();
        if !converted.is_empty() {
            return format!("write {}", converted.join(" or "));
        }
        let Schema::Choices(choices) = unwrapped(self.schema) else {
            return format!("write it like {}", example(self.schema, 0));
        };
        if let Some(variant) = written_variant(choices, self.text, self.node) {
            let example = variant_example(variant, 0);
            let own_name = self.node.items().iter().find(|item| item.string(self.text).is_some());
            let own_name = own_name.map_or(EXAMPLE_TEXT, |item| item.text(self.text));
            return format!("write it like {}", example.replacen(EXAMPLE_TEXT, own_name, 1));
        }
        let examples: Vec<String> = choices.iter().map(|it| variant_example(it, 0)).collect();
        format!("write one of {}", examples.join(", "))
    }

    /// Returns the valid forms of what the user wrote, if its meaning can be guessed.
    fn converted(&self) -> Vec<String> {
        let items = self.node.items().iter().map(|item| item.text(self.text));
        let items = items.collect::<Vec<_>>().join(", ");
        match (unwrapped(self.schema), &self.node.kind) {
            (Schema::One(quantity), _) => self.as_quantity(quantity),
            (Schema::Choices(choices), _) => self.as_variant(choices),
            (Schema::Tuple(known), SyntaxKind::List(all)) if known.len() == all.len() => {
                vec![format!("({items})")]
            }
            (Schema::Tuple([first, _]), _) => self.as_pair(first()).into_iter().collect(),
            (Schema::List(_), SyntaxKind::Tuple(_)) if self.node.name.is_none() => {
                vec![format!("[{items}]")]
            }
            (Schema::List(item), _) if !self.written().contains('\n') && self.could_be(item()) => {
                vec![format!("[{}]", self.written())]
            }
            _ => Vec::new(),
        }
    }

    /// Returns whether the value has the outward form that a schema needs.
    fn could_be(&self, schema: Schema) -> bool {
        match unwrapped(schema) {
            Schema::Choices(choices) => written_variant(choices, self.text, self.node).is_some(),
            Schema::Fields(_) | Schema::Tuple(_) => self.node.body.is_some(),
            _ => true,
        }
    }

    fn as_quantity(&self, quantity: Quantity) -> Vec<String> {
        let content = self.node.string(self.text);
        let number = content.unwrap_or(self.written());
        if let Ok(value) = number.parse::<f64>() {
            // People write a probability both as a fraction and as a percentage.
            if quantity == Quantity::Probability && 0.0 < value && value < 1.0 {
                let percent = format!("{:.9}", value * 100.0);
                let percent = percent.trim_end_matches('0').trim_end_matches('.');
                return vec![format!("\"{percent}%\"")];
            }
            let units: &[&str] = match quantity {
                Quantity::Duration | Quantity::PointInTime | Quantity::Span => &["ms", "s"],
                Quantity::Rate => &["/s"],
                Quantity::Probability => &["%"],
                Quantity::Count | Quantity::Amount if number.parse::<i64>().is_ok() => {
                    return content.into_iter().map(str::to_owned).collect();
                }
                _ => &[],
            };
            return units.iter().map(|unit| format!("\"{number}{unit}\"")).collect();
        }
        match (self.node.items(), quantity) {
            ([only], _) if only.kind == SyntaxKind::Scalar => vec![only.text(self.text).to_owned()],
            ([low, high], Quantity::Span) => {
                let range = low.string(self.text).zip(high.string(self.text));
                range.map(|(low, high)| format!("\"{low}..{high}\"")).into_iter().collect()
            }
            (_, Quantity::Truth) => match number.to_lowercase().as_str() {
                "true" | "on" | "yes" => vec!["true".to_owned()],
                "false" | "off" | "no" => vec!["false".to_owned()],
                _ => Vec::new(),
            },
            _ => Vec::new(),
        }
    }

    /// Converts `"1s..2s"` to a pair, and a single time to the window that ends then.
    fn as_pair(&self, item: Schema) -> Option<String> {
        let content = self.node.string(self.text)?;
        let quantity = item.quantity()?;
        match content.split_once("..") {
            Some((low, high)) if quantity == Quantity::Count => Some(format!("({low}, {high})")),
            Some((low, high)) => Some(format!("(\"{low}\", \"{high}\")")),
            None if quantity == Quantity::PointInTime => Some(format!("(\"0s\", \"{content}\")")),
            None => None,
        }
    }

    fn as_variant(&self, choices: &'static [VariantSchema]) -> Vec<String> {
        if self.node.name.is_some() {
            let is_known = written_variant(choices, self.text, self.node).is_some();
            return if is_known { Vec::new() } else { self.in_other_variants(choices) };
        }
        let names: Vec<&str> = choices.iter().map(|choice| choice.name).collect();
        let word = match self.written() {
            "true" => "On",
            "false" => "Off",
            other => self.node.string(self.text).unwrap_or(other),
        };
        if let Some(near) = suggest(word, names.iter().copied()) {
            let named = choices.iter().filter(|choice| choice.name == near);
            return named.map(|choice| variant_example(choice, 0)).collect();
        }

        let is_short_form = implied_variant(self.text, self.node, &names).is_some();
        let mut forms = Vec::new();
        for VariantSchema { name, holds, .. } in choices {
            match holds {
                Schema::Tuple([first, _]) if word.contains("..") => {
                    forms.extend(self.as_pair(first()).map(|pair| format!("{name}{pair}")));
                }
                Schema::Tuple([only]) if self.matches(only()) && !is_short_form => {
                    forms.push(format!("{name}({})", self.written()));
                }
                Schema::Tuple([only]) => {
                    let payloads = only().quantity().map(|quantity| self.as_quantity(quantity));
                    let payloads = payloads.into_iter().flatten();
                    forms.extend(payloads.map(|payload| format!("{name}({payload})")));
                }
                _ => {}
            }
        }
        // A single name in place of a group.
        let takes_names = names.contains(&"Nodes") && self.node.string(self.text).is_some();
        if takes_names {
            forms.insert(0, format!("[{}]", self.written()));
        }
        forms
    }

    /// Returns the variants that can hold the quantity of an unknown one, such as `Every("1s")`.
    fn in_other_variants(&self, choices: &[VariantSchema]) -> Vec<String> {
        let [node] = self.node.items() else { return Vec::new() };
        let payload = Self { node, ..*self };
        let holds_it = |choice: &&VariantSchema| {
            let Schema::Tuple([only]) = choice.holds else { return false };
            only().quantity() != Some(Quantity::Text) && payload.matches(only())
        };
        let fitting = choices.iter().filter(holds_it);
        fitting.map(|choice| format!("{}({})", choice.name, payload.written())).collect()
    }

    /// Returns whether the value as it is written is valid for a scalar or a list of scalars.
    fn matches(&self, schema: Schema) -> bool {
        if let Schema::List(item) = unwrapped(schema) {
            let is_list = matches!(self.node.kind, SyntaxKind::List(_));
            let mut items = self.node.items().iter();
            return is_list && items.all(|node| Self { node, ..*self }.matches(item()));
        }
        match (schema.quantity(), self.node.string(self.text)) {
            (Some(Quantity::Count), None) => self.written().parse::<u64>().is_ok(),
            (Some(Quantity::Amount), None) => self.written().parse::<i64>().is_ok(),
            (Some(Quantity::Text), Some(_)) => true,
            (Some(Quantity::Duration | Quantity::PointInTime | Quantity::Span), Some(content)) => {
                content.parse::<Duration>().is_ok()
            }
            (Some(Quantity::Probability), Some(content)) => content.parse::<Probability>().is_ok(),
            _ => false,
        }
    }
}
