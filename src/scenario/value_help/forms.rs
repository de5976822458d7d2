//! Offers a valid value in place of one of the wrong kind, and the fields that a value lacks.
//!
//! ```text
//!   down: 7            what the user wrote, converted     write "7ms" or "7s"
//!   when: [At("1s")]   the same in other brackets         write At("1s")
//!   node: 7            examples                           write one of Node("c"), Any
//! ```
//!
//! Each text has passed a [`Trial`], so the examples have the scenario's own names. Only a template,
//! which has `…` for its values, has not.

use super::{
    TypedValue,
    examples::{EXAMPLE_TEXT, examples, variant_example},
    trial::{OFFERS_MAX, Trial, replaced},
};
use crate::{
    base::{
        settings::{
            FieldSchema, SettingsSchema as Schema,
            values::{unwrapped, written_variant},
        },
        text::source::SyntaxKind,
    },
    engine::sim::runner::ProtocolFactory,
    scenario::prelude::*,
};

/// A value of each kind, for a place whose schema is unknown.
const ANY_KIND: [&str; 5] = ["1", EXAMPLE_TEXT, "\"50ms\"", "true", "[\"name\"]"];

/// The words before the text in the decoder's own help.
const DECODER_LEADS: [&str; 2] = ["write it without quotes: ", "write "];

/// The words before the example in the message about a quantity.
const MESSAGE_LEADS: [&str; 2] = [" such as ", "; write it like "];

/// Returns a value without its quotes or its list.
pub(super) fn rewrapped(text: &str, node: &SyntaxNode) -> Vec<String> {
    let inner = match (&node.kind, node.items()) {
        (SyntaxKind::List(_), [only]) => Some(only.text(text)),
        _ => node.string(text).filter(|content| content.starts_with(char::is_uppercase)),
    };
    inner.filter(|it| !it.contains('\n')).map(str::to_owned).into_iter().collect()
}

/// Completes the error about `node`, which is of the wrong kind. `value` has its schema, if known.
pub(super) fn help_with_wrong_kind(
    error: &mut Diagnostic,
    (text, node): (&str, &SyntaxNode),
    value: Option<TypedValue<'_>>,
    trial: &Trial<'_>,
) {
    if let Some(value) = value {
        value.replace_example_in_message(error, trial);
    }
    let converted = trial.all(node.span, &value.map_or_else(Vec::new, |it| it.converted()));
    if !converted.is_empty() && (error.code == Code::WrongType || error.help.is_empty()) {
        error.help = vec![format!("write {}", converted.join(" or "))];
        return;
    }

    error.help = error.help.iter().filter_map(|help| tested(help, node.span, trial)).collect();
    if !error.help.is_empty() {
        return;
    }
    let guess = trial.first(node.span, &rewrapped(text, node));
    error.help.extend(match (guess, value) {
        (Some(guess), _) => Some(format!("write {guess}")),
        (None, Some(value)) if error.code == Code::BadQuantity => value.quantity_help(trial),
        (None, Some(value)) => value.replacement(trial),
        (None, None) => {
            let example = trial.first(node.span, &ANY_KIND.map(str::to_owned));
            example.map(|example| format!("write it like {example}"))
        }
    });
}

/// Tests a help of the form `write TEXT`, and returns any other as it is. A text with brackets that
/// does not fit becomes a template, which still shows the form of the value.
pub(super) fn tested(help: &str, span: Span, trial: &Trial<'_>) -> Option<String> {
    for lead in DECODER_LEADS {
        let Some(rest) = help.strip_prefix(lead) else { continue };
        let candidate = rest.trim_matches('`');
        let Ok(tree) = SyntaxTree::parse(candidate) else { continue };
        return match trial.fit(span, candidate) {
            Some(fitted) => Some(help.replacen(candidate, &fitted, 1)),
            None => template(candidate, &tree.root).map(|form| format!("the form is `{form}`")),
        };
    }
    Some(help.to_owned())
}

/// Returns a value with `…` in place of each number and text within its brackets, if it has any.
fn template(text: &str, value: &SyntaxNode) -> Option<String> {
    let mut form = text.to_owned();
    let mut nodes = value.children();
    // The last node comes first, so that the positions of the others stay valid.
    while let Some(node) = nodes.pop() {
        if node.kind == SyntaxKind::Scalar {
            let blank = if node.string(text).is_some() { "\"…\"" } else { "…" };
            form = replaced(&form, node.span, blank);
        }
        nodes.extend(node.children());
    }
    (form != text).then_some(form)
}

impl TypedValue<'_> {
    /// Returns the schema of a quantity, also if a variant holds it.
    fn quantity_schema(&self) -> Schema {
        match self.layout() {
            Schema::Tuple([only]) => only(),
            layout => layout,
        }
    }

    /// A message such as "expects a duration such as "5s"" has the same example everywhere. This
    /// replaces one that does not fit here.
    fn replace_example_in_message(&self, error: &mut Diagnostic, trial: &Trial<'_>) {
        for lead in MESSAGE_LEADS {
            let Some((before, rest)) = error.message.split_once(&format!("{lead}\"")) else {
                continue;
            };
            let Some((example, after)) = rest.split_once('"') else { continue };
            if trial.accepts(self.node.span, &format!("\"{example}\"")) {
                continue;
            }
            error.message = match trial.first(self.node.span, &examples(self.schema)) {
                Some(fitting) if fitting.starts_with('"') => {
                    format!("{before}{lead}{fitting}{after}")
                }
                _ => format!("{before}{after}"),
            };
        }
    }

    /// Gives an example for a text that is no quantity.
    fn quantity_help(&self, trial: &Trial<'_>) -> Option<String> {
        let schema = self.quantity_schema();
        let fitting = trial.first(self.node.span, &examples(schema));
        match schema.quantity().zip(fitting) {
            Some((quantity, example)) => {
                Some(format!("write {}, such as {example}", quantity.words().0))
            }
            None => self.replacement(trial),
        }
    }

    /// Gives examples for a value whose meaning cannot be guessed.
    fn replacement(&self, trial: &Trial<'_>) -> Option<String> {
        let span = self.node.span;
        let mut candidates = examples(self.schema);
        let Schema::Choices(choices) = unwrapped(self.schema) else {
            return Some(format!("write it like {}", trial.first(span, &candidates)?));
        };
        if let Some(variant) = written_variant(choices, self.text, self.node) {
            let example = variant_example(variant, 0);
            let own_name = self.node.items().iter().find(|item| item.string(self.text).is_some());
            let own_name = own_name.map_or(EXAMPLE_TEXT, |item| item.text(self.text));
            let own = [example.replacen(EXAMPLE_TEXT, own_name, 1), example];
            if let Some(example) = trial.first(span, &own) {
                return Some(format!("write it like {example}"));
            }
        }
        candidates = choices.iter().map(|choice| variant_example(choice, 0)).collect();
        match &trial.all(span, &candidates)[..] {
            [] => None,
            [only] => Some(format!("write it like {only}")),
            fitting if fitting.len() == OFFERS_MAX && OFFERS_MAX < choices.len() => {
                Some(format!("for example, write one of {}", fitting.join(", ")))
            }
            fitting => Some(format!("write one of {}", fitting.join(", "))),
        }
    }

    pub(super) fn help_with_missing_fields(
        &self,
        error: &mut Diagnostic,
        protocol: Option<&dyn ProtocolFactory>,
        trial: &Trial<'_>,
    ) {
        let Schema::Fields(fields) = self.layout() else { return };
        let missing = fields.iter().filter(|field| self.lacks(field, error));
        let missing: Vec<Vec<String>> =
            missing.map(|it| self.field_examples(it, protocol)).collect();

        // The nth candidate has the nth example of each field that has so many.
        let mut candidates = Vec::new();
        for nth in 0..missing.iter().map(Vec::len).max().unwrap_or_default() {
            let parts = missing.iter().filter_map(|all| all.get(nth).or(all.first()));
            candidates.push(parts.map(String::as_str).collect::<Vec<_>>().join(", "));
        }
        let help = if let Some(body) = self.node.body {
            let inside = Span { start: body.start + 1, end: body.start + 1 };
            trial.first(inside, &candidates).map(|it| format!("add `{it}` between its parentheses"))
        } else {
            let wholes: Vec<String> =
                candidates.iter().map(|it| format!("{}({it})", self.written())).collect();
            error.help.clear();
            trial.first(self.node.span, &wholes).map(|whole| format!("write it like {whole}"))
        };
        if let Some(help) = help {
            error.help = vec![help];
        }
    }

    /// Returns examples of a field of this value, each as `name: value`.
    fn field_examples(
        &self,
        field: &FieldSchema,
        protocol: Option<&dyn ProtocolFactory>,
    ) -> Vec<String> {
        let is_root = self.field.is_empty();
        let usual = protocol.filter(|_| is_root).map(ProtocolFactory::example);
        let preferred = match (field.name, usual) {
            ("workload", Some(usual)) => Some(usual.workload.to_owned()),
            ("checks", Some(usual)) => Some(format!("[{}]", usual.checks)),
            ("protocol", None) if is_root => Some("TwoPhaseCommit()".to_owned()),
            ("run", _) if is_root => Some(r#"(for: "5s", quiet_tail: "2s")"#.to_owned()),
            ("when", _) if self.acts_on_a_message() => {
                Some(r#"EachMessage(chance: "10%")"#.to_owned())
            }
            ("id" | "title" | "name", _) => Some(format!("\"my_{}\"", field.name)),
            _ => None,
        };
        let values = preferred.into_iter().chain(examples((field.form)()));
        values.map(|value| format!("{}: {value}", field.name)).collect()
    }

    /// Returns whether this is a fault that a time cannot trigger.
    fn acts_on_a_message(&self) -> bool {
        let action = self.node.field(self.text, "do").and_then(|it| it.name(self.text));
        matches!(action, Some("Lose" | "Delay" | "Duplicate"))
    }
}
