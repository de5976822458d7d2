//! Adds fixes to the errors about a scenario's values.
//!
//! ```text
//!   the error's position ──▶ the value, and its schema ──▶ help
//!   within: "0s..2s"         a pair of times               write ("0s", "2s")
//!   Crash(node: Any)         `down` is a duration          add `down: "100ms..2s"` between …
//! ```
//!
//! The decoder knows only the names that serde gives it, so it cannot tell which variant takes a
//! number, or what a missing field holds. The schema can. The help reuses what the user wrote
//! wherever that fits, and otherwise gives an example, which is never a quick fix in place of a value. Each fix is first applied and loaded (`trial`),
//! and is offered only if that removes the error. `tests/command/advice/law.rs` checks this.
//!
//! Limits: a schema does not say which fields have defaults, so an example may set more than needed.

mod elsewhere;
mod examples;
mod forms;
mod names;
mod quantities;
mod sections;
mod steps;
mod trial;

use super::model::Scenario;
use crate::{
    base::{
        order::Order as _,
        settings::{
            ArgumentSchema, Described as _, FieldSchema, Quantity, SettingsSchema as Schema,
            VariantSchema,
            values::{unwrapped, written_variant},
        },
        text::{
            diagnostic::suggest,
            source::SyntaxKind,
            spellings::implied_variant,
            suggestion::{Names, Suggestion},
        },
    },
    checkers,
    engine::sim::runner::ProtocolFactory,
    protocols::workload,
    scenario::prelude::*,
};
use elsewhere::{Match, UnknownField};
use examples::variant_example;
use sections::Sections;
use trial::{Trial, Trials};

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
    let sections = Sections::new(registry, text, root);
    errors.order_by_key(|error| error.span);
    errors.dedup();
    let trials = Trials::new(registry, text, errors);

    // A field with a wrong name is one mistake, although the right one is then missing too.
    let mut renamed = Vec::new();
    let unknown_fields = errors.iter().filter(|error| error.code == Code::UnknownField);
    let unknown_fields: Vec<Span> = unknown_fields.map(|error| error.span).collect();
    errors.retain(|error| {
        let value = value_at(text, root, protocol, error.span.start);
        let value = value.filter(|_| error.code == Code::MissingField);
        let found = value.and_then(|value| value.renamed_field(error, &trials.of(error)));
        // Not every type reports the fields that it does not know.
        let found = found.filter(|(name, _)| unknown_fields.contains(name));
        let is_kept = found.is_none();
        renamed.extend(found);
        is_kept
    });

    if let Some(protocol) = protocol {
        steps::check_ablate(protocol, text, root, errors);
    }

    for error in errors {
        let trial = &trials.of(error);
        if sections.help(error, trial) {
            continue;
        }
        point_at_misspelt_name(error, text, root);
        let node = node_at(root, error.span.start);
        let is_whole_value = error.span == node.span || error.span == node.anchor();
        // The schema may end at a value around the one with the error.
        let value = value_at(text, root, protocol, error.span.start);
        let value = value.filter(|value| value.node.span == node.span);
        if let Some((protocol, "ask")) = protocol.zip(value.map(|value| value.field)) {
            list_supported_requests(error, protocol, error.span.of(text));
        }
        keep_tested_spelling(error, text, trial);

        match (error.code, value) {
            (Code::MissingField, Some(value)) => {
                value.help_with_missing_fields(error, protocol, trial);
            }
            (Code::UnknownField, Some(owner)) => {
                let field = node.fields().iter().find(|field| field.name == error.span);
                if let Some((_, offer)) = renamed.iter().find(|(span, _)| *span == error.span) {
                    if !repeats_nearest_name(error, offer) {
                        error.add_offers([offer.clone()]);
                    }
                } else if let Some(field) = field {
                    let unknown = UnknownField { root, protocol, owner, field };
                    help_with_unknown_field(error, &unknown, trial);
                }
            }
            (Code::UnknownVariant, Some(value)) => {
                let guess = value.help_with_unknown_variant(error, trial);
                add_guesses(error, guess.map(|guess| value.keeping_contents(guess)));
            }
            (Code::WrongType | Code::BadQuantity, _) if is_whole_value => {
                forms::help_with_wrong_kind(error, (text, node), value, trial);
            }
            _ => {}
        }
        let is_choice = matches!(error.code, Code::WrongType | Code::UnknownVariant);
        let is_service = value.is_some_and(|value| value.field == "service");
        if is_choice && is_service && name == Some("SagaOrchestration") {
            error.help.push(OWN_SERVICES.to_owned());
        }
    }
}

/// Narrows an error that marks a whole value to the name in it which "did you mean" would replace.
fn point_at_misspelt_name(error: &mut Diagnostic, text: &str, root: &SyntaxNode) {
    let node = node_at(root, error.span.start);
    let Some(Names { unknown, nearest: Some(_), .. }) = error.names() else { return };
    let name = node.children().into_iter().find(|it| it.string(text) == Some(&unknown));
    if let Some(name) = name.filter(|_| error.span == node.span) {
        error.span = name.span;
    }
}

/// Removes "did you mean" if that name would be an error too, and returns whether the question stays.
fn keep_tested_spelling(error: &mut Diagnostic, text: &str, trial: &Trial<'_>) -> bool {
    if error.spelling_fix(text).is_some_and(|fix| !trial.accepts(&fix)) {
        error.remove_nearest_name();
    }
    nearest_name(error).is_some()
}

fn nearest_name(error: &Diagnostic) -> Option<String> {
    error.names()?.nearest
}

/// Returns whether an offer writes the field that "did you mean" already proposes.
fn repeats_nearest_name(error: &Diagnostic, offer: &Offer) -> bool {
    let Some(nearest) = nearest_name(error) else { return false };
    offer.fixes.iter().all(|fix| fix.label.starts_with(&format!("`{nearest}:")))
}

/// Returns whether `error` reports this field as missing.
fn lacks(error: &Diagnostic, field: &FieldSchema) -> bool {
    error.suggestions().any(|suggestion| match suggestion {
        Suggestion::MissingFields(names) => names.iter().any(|name| name == field.name),
        _ => false,
    })
}

/// Replaces the list of all requests with those that the protocol supports.
fn list_supported_requests(error: &mut Diagnostic, protocol: &dyn ProtocolFactory, written: &str) {
    if error.code == Code::UnknownVariant && !protocol.requests().is_empty() {
        let known = format!("requests for {}", protocol.name());
        let names = protocol.requests().iter().map(|kind| kind.name());
        error.help.clear();
        *error = error.clone().suggest(written, &known, names);
    }
}

/// Adds the settings that an unknown field may mean: those beside it, or else those of other sections.
fn help_with_unknown_field(error: &mut Diagnostic, unknown: &UnknownField<'_>, trial: &Trial<'_>) {
    let UnknownField { owner, field, protocol, .. } = *unknown;
    let protocol = protocol.filter(|_| owner.field == "protocol");
    let step = protocol.and_then(|it| steps::help_with_setting(it, owner, error.span));
    if let Some(mut guesses) = owner.fields_like(field, trial) {
        // A field of a fault is no attempt to add another.
        let is_in_fault = ["do", "when", "faults"].contains(&owner.field);
        let fault = unknown.fault().filter(|_| !is_in_fault);
        let least = if !guesses.is_empty() || step.is_some() {
            Match::Name
        } else if fault.is_some() {
            Match::WordOfName
        } else {
            Match::Variants
        };
        let is_explained = is_in_fault && !guesses.is_empty();
        let pointers = if is_explained { Vec::new() } else { unknown.pointers(least, trial) };
        let is_flag = field.value.text(owner.text) == "true";
        if pointers.is_empty() && (guesses.is_empty() && step.is_none() || is_flag) {
            guesses.extend(fault);
        }
        guesses.extend(pointers);
        if guesses.is_empty() {
            let removal = Fix::remove(owner.text, field);
            guesses.push(
                Offer::new("if none of these is meant, remove ", [removal]).tail(" and its value"),
            );
        }
        add_guesses(error, guesses);
    }
    error.add_offers(step.map(Offer::prose));
}

/// Returns the innermost value at `offset`.
fn node_at(root: &SyntaxNode, offset: usize) -> &SyntaxNode {
    let contains = |node: &&SyntaxNode| (node.span.start..node.span.end).contains(&offset);
    let mut node = root;
    while let Some(inner) = node.children().into_iter().find(contains) {
        node = inner;
    }
    node
}

/// Adds the guesses that follow from a name's meaning. They replace one from its spelling alone.
fn add_guesses(error: &mut Diagnostic, guesses: impl IntoIterator<Item = Offer>) {
    for guess in guesses {
        error.remove_nearest_name();
        error.add_offers([guess]);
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
            ("script" | "original" | "version", _) => return None,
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

    /// Shows how to write the variants that hold values, which a list of names does not tell.
    fn help_with_unknown_variant(&self, error: &Diagnostic, trial: &Trial<'_>) -> Option<Offer> {
        let Schema::Choices(choices) = unwrapped(self.schema) else { return None };
        let name = self.node.name(self.text)?;
        let span = self.node.span;
        let nearest = nearest_name(error);
        let nearest = nearest.as_deref();
        if nearest.is_some_and(|near| strsim::damerau_levenshtein(name, near) <= 1) {
            return None;
        }
        // The closest spelling may have failed its trial only for its values.
        let closest_spelling = suggest(name, choices.iter().map(|choice| choice.name));
        let corrected =
            choices.iter().filter(|it| nearest.is_none() && Some(it.name) == closest_spelling);
        let mut candidates: Vec<String> = corrected.map(|it| variant_example(it, 0)).collect();
        candidates.extend(self.in_other_variants(choices));
        let refitted = trial.all(span, &candidates);
        if !refitted.is_empty()
            && !refitted.iter().any(|it| nearest.is_some_and(|near| it.label.starts_with(near)))
        {
            return Some(Offer::new("perhaps ", refitted));
        }
        if nearest.is_some() && !names::has_synonym_among(choices, name) {
            return None;
        }
        if self.node.body.is_none()
            && choices.iter().any(|choice| choice.name == "Node")
            && let Some(quoted) = trial.fit(span, &format!("\"{name}\""))
        {
            return Some(Offer::new("for a node, write ", [quoted]));
        }
        let similar = names::variants_like(choices, name);
        let described = trial.all(span, &similar);
        // The meaning is clear, and another setting has to change too.
        if let ([], [only]) = (&described[..], &similar[..]) {
            let reason = trial.objection(&Fix::write(span, only))?.message;
            let variant = only.split('(').next().unwrap_or_default();
            return Some(Offer::prose(format!(
                "that is called `{variant}`, which does not fit yet: {reason}"
            )));
        }
        // A description also has the words of its opposite, so a few choices are all explained.
        if !described.is_empty() && choices.len() <= EXPLAINED_VARIANTS_MAX {
            return Some(names::explain_variants(choices, span, trial));
        }
        if !described.is_empty() {
            return Some(Offer::new("perhaps ", described));
        }
        let with_values = choices.iter().filter(|it| !matches!(it.holds, Schema::Tuple([])));
        let examples = with_values.filter_map(|it| trial.fit(span, &variant_example(it, 0)));
        let examples: Vec<Fix> = examples.take(VARIANT_EXAMPLES_MAX).collect();
        (!examples.is_empty()).then(|| Offer::new("for example, write ", examples).into_examples())
    }

    /// Turns the fixes into examples that would discard something between this value's brackets.
    fn keeping_contents(&self, offer: Offer) -> Offer {
        let contents = self.node.children();
        let keep = |fix: Fix| {
            let has_all = contents.iter().all(|node| fix.label.contains(node.text(self.text)));
            if has_all { fix } else { fix.into_example() }
        };
        Offer { fixes: offer.fixes.into_iter().map(keep).collect(), ..offer }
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

    /// Returns the ends of a text such as `"1s..2s"` or `"1-2s"`.
    fn range(&self) -> Option<(String, String)> {
        quantities::range(self.node.string(self.text)?)
    }

    /// Converts `"1s..2s"` to a pair, and a single time to the window that ends then.
    fn as_pair(&self, item: Schema) -> Option<String> {
        let content = self.node.string(self.text)?;
        let quantity = item.quantity()?;
        match self.range() {
            Some((low, high)) if quantity == Quantity::Count => Some(format!("({low}, {high})")),
            Some((low, high)) => Some(format!("(\"{low}\", \"{high}\")")),
            None if quantity == Quantity::PointInTime => {
                Some(format!("(\"0s\", \"{}\")", quantities::respelled(content)?))
            }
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
                Schema::Tuple([first, _]) if self.range().is_some() => {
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
