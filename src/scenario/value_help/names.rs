//! Guesses what an unknown name means, where no known name is spelt like it.
//!
//! ```text
//!   Quorum(replicas: 3)       a word of a field's description     `n: 3`
//!   Pause(down: "1s")         the one field that is missing       `for: "1s"`
//!   WriteAheadLog(), Saga()   initials, or the start of a name    `Wal`, `SagaOrchestration`
//!   TwoPC()                   the start of each word of a name    `TwoPhaseCommit`
//! ```
//!
//! Limits: words match by their first letters, so a synonym is found only if a description has it.

use super::{TypedValue, example, variant_example};
use crate::{
    base::{
        settings::{FieldSchema, SettingsSchema as Schema, VariantSchema, values::unwrapped},
        text::{diagnostic::suggest, spellings::implied_variant},
    },
    engine::sim::runner::ProtocolFactory,
    scenario::prelude::*,
};

/// Two words are taken to be the same if this many letters at their start are.
const STEM_LENGTH: usize = 5;

/// The number of guesses that the help of one error shows.
const GUESSES_MAX: usize = 3;

/// Words that people use in names, each with the one that descriptions use.
const SYNONYMS: [(&str, &str); 7] = [
    ("count", "number"),
    ("delay", "latency"),
    ("drop", "loss"),
    ("flush", "sync"),
    ("fsync", "sync"),
    ("nodes", "replicas"),
    ("databases", "participants"),
];

/// Returns the protocol called `name`, or else those that it could stand for.
pub(super) fn protocols_like<'r>(
    registry: &'r Registry,
    name: &str,
) -> Vec<&'r dyn ProtocolFactory> {
    let names = || registry.nameable_protocols().map(ProtocolFactory::name);
    let nearest = suggest(name, names());
    let initials: String = name.chars().filter(char::is_ascii_uppercase).collect();
    let is_like = |known: &str| match nearest {
        Some(nearest) => known == nearest,
        None => abbreviates(name, known) || known.eq_ignore_ascii_case(&initials),
    };
    registry.nameable_protocols().filter(|known| is_like(known.name())).collect()
}

/// Returns whether each word of `short` starts the word of `long` that has the same position.
fn abbreviates(short: &str, long: &str) -> bool {
    let mut long_words = words_of(long).into_iter();
    words_of(short).iter().all(|word| long_words.next().is_some_and(|it| it.starts_with(word)))
}

/// Splits a name before each capital letter.
fn words_of(name: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    for letter in name.chars() {
        match words.last_mut() {
            Some(word) if !letter.is_uppercase() => word.push(letter),
            _ => words.push(letter.to_string()),
        }
    }
    words
}

/// Returns the variants whose descriptions have a word of `name`, as they are written.
pub(super) fn variants_like(choices: &[VariantSchema], name: &str) -> Vec<String> {
    let described = choices.iter().filter(|choice| mentions(choice.meaning, name));
    described.take(GUESSES_MAX).map(|choice| variant_example(choice, 0)).collect()
}

/// Lists each variant, as it is written and with its meaning.
pub(super) fn explain_variants(choices: &[VariantSchema]) -> String {
    let explain = |choice: &VariantSchema| {
        format!("`{}` ({})", variant_example(choice, 0), first_sentence(choice.meaning))
    };
    choices.iter().map(explain).collect::<Vec<_>>().join("; ")
}

/// Returns whether a description has one of the words of a name such as `failure_rate`.
fn mentions(description: &str, name: &str) -> bool {
    let stem = |word: &str| word.chars().take(STEM_LENGTH).collect::<String>().to_lowercase();
    name.split('_').filter(|word| word.len() > 2).any(|word| {
        let synonym = SYNONYMS.iter().find(|(known, _)| *known == word);
        let wanted = stem(synonym.map_or(word, |(_, synonym)| synonym));
        let mut words = description.split(|letter: char| !letter.is_alphanumeric());
        words.any(|described| stem(described).starts_with(&wanted))
    })
}

/// Returns whether the description of a field, or of one of its variants, has a word of `name`.
fn is_described_by(field: &FieldSchema, name: &str) -> bool {
    let variants = match unwrapped((field.form)()) {
        Schema::Choices(choices) => choices,
        _ => &[],
    };
    mentions(field.meaning, name) || variants.iter().any(|it| mentions(it.meaning, name))
}

/// Returns the variant of a field that a name such as `group_commit` has in it, as it is written.
fn variant_named(field: &FieldSchema, name: &str) -> Option<String> {
    let Schema::Choices(choices) = unwrapped((field.form)()) else { return None };
    let named = choices.iter().find(|choice| mentions(choice.name, name));
    named.map(|choice| variant_example(choice, 0))
}

fn first_sentence(description: &str) -> String {
    let text = description.split_whitespace().collect::<Vec<_>>().join(" ");
    text.split(". ").next().unwrap_or_default().trim_end_matches('.').to_owned()
}

impl TypedValue<'_> {
    /// Returns the known field that was meant, if the struct has one unknown field and lacks only
    /// one, as the error `missing` says.
    pub(super) fn renamed_field(&self, missing: &Diagnostic) -> Option<(Span, String)> {
        let Schema::Fields(known) = self.layout() else { return None };
        let is_known = |name: &str| known.iter().any(|field| field.name == name);
        let unknown: Vec<_> =
            self.node.fields().iter().filter(|it| !is_known(it.name(self.text))).collect();
        let lacking: Vec<_> = known.iter().filter(|it| self.lacks(it, missing)).collect();
        let ([written], [field]) = (&unknown[..], &lacking[..]) else { return None };
        let value = self.fitted(&written.value, field)?;
        Some((written.name, format!("write `{}: {value}` in its place", field.name)))
    }

    /// Returns a line of help for each field that the unknown one at `span` could mean.
    pub(super) fn help_with_unknown_field(&self, span: Span) -> Vec<String> {
        let Schema::Fields(known) = self.layout() else { return Vec::new() };
        let Some(written) = self.node.fields().iter().find(|field| field.name == span) else {
            return Vec::new();
        };
        let name = written.name(self.text);
        let nearest = suggest(name, known.iter().map(|field| field.name));
        let is_unset = |field: &&FieldSchema| self.node.field(self.text, field.name).is_none();
        let is_meant = |field: &&FieldSchema| is_described_by(field, name);
        let mut guesses: Vec<&FieldSchema> =
            known.iter().filter(is_unset).filter(is_meant).collect();
        // A slip of the pen needs no more help than the right spelling.
        let is_nearest = |field: &&FieldSchema| Some(field.name) == nearest;
        if nearest.is_some() && guesses.is_empty() || guesses.iter().any(is_nearest) {
            return Vec::new();
        }
        let fits = |field: &&FieldSchema| self.fitted(&written.value, field).is_some();
        let is_named = |field: &&FieldSchema| mentions(field.name, name);
        if let Some(field) = known.iter().filter(is_unset).filter(fits).find(is_named) {
            guesses = vec![field];
        }
        if guesses.iter().any(fits) {
            guesses.retain(fits);
        }
        if guesses.is_empty() {
            return vec![format!("if none of these is meant, remove `{name}` and its value")];
        }

        let describe = |field: &&FieldSchema| {
            let value = variant_named(field, name).or_else(|| self.fitted(&written.value, field));
            let value = value.unwrap_or_else(|| example((field.form)(), 0));
            format!("perhaps `{}: {value}` ({})", field.name, first_sentence(field.meaning))
        };
        guesses.iter().take(GUESSES_MAX).map(describe).collect()
    }

    /// Returns what the user wrote in `node` as a value of `field`, if it can be one.
    fn fitted(&self, node: &SyntaxNode, field: &FieldSchema) -> Option<String> {
        let schema = (field.form)();
        let value = TypedValue { text: self.text, field: field.name, node, schema };
        let has_names = node.items().first().is_some_and(|item| item.string(self.text).is_some());
        if field.name == "groups" && has_names {
            return Some(format!("[{}, Rest]", value.written()));
        }
        let is_short_form = match unwrapped(schema) {
            Schema::Choices(choices) => {
                let names: Vec<&str> = choices.iter().map(|choice| choice.name).collect();
                implied_variant(self.text, node, &names).is_some()
            }
            // Any value converts to a list of itself.
            Schema::List(_) => return value.matches(schema).then(|| value.written().to_owned()),
            _ => false,
        };
        if is_short_form || value.matches(schema) {
            return Some(value.written().to_owned());
        }
        // A bare number could be in any unit.
        let converted = value.converted();
        converted.first().filter(|_| converted.len() == 1).cloned()
    }
}
