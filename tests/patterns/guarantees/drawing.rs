//! Draws settings from their schemas.
//!
//! ```text
//!   fields ── a fifth of them ──▶ name: value        the others keep their defaults
//!   number, duration ──▶ near its default            choice ──▶ any variant
//! ```
//!
//! A new setting is drawn as soon as it has a [`SettingsSchema`]. Strings have no range, so a stage
//! supplies examples for them. Each draw is keyed by the setting's path, so a new setting changes
//! no other draw.

use splitbrain::base::{
    draws::{Draws, Purpose, below, name_hash},
    ids::Seed,
    settings::{Bounds, Quantity, SettingsSchema, VariantSchema},
    time::Duration,
};
use std::collections::BTreeMap;

/// Candidate values by path. Each draw picks one; an empty value keeps the default.
pub(super) type Examples = &'static [(&'static str, &'static [&'static str])];

/// The draws of one combination.
pub(super) struct Sampler {
    draws: Draws,
    examples: Examples,
    /// The default of each setting, by path.
    defaults: BTreeMap<String, String>,
}

impl Sampler {
    /// Creates a seeded generator. `defaults` has the protocol's default settings, one per line.
    pub(super) fn new(seed: u64, defaults: &str, examples: Examples) -> Self {
        Self { draws: Draws::new(Seed(seed)), examples, defaults: parse_settings(defaults) }
    }

    /// Draws an index below `count`. The same seed and `name` always give the same index.
    pub(super) fn one_of(&self, name: &str, count: usize) -> usize {
        let key = self.draws.key(Purpose::Node, [name_hash(name), 0, 0, 0]);
        below(key.word(0, 0), count as u64) as usize
    }

    /// Returns true with a probability of one in `odds`, determined by the seed and `name`.
    pub(super) fn chance(&self, name: &str, odds: usize) -> bool {
        self.one_of(name, odds) == 0
    }

    /// Picks one of `values`, determined by the seed and `name`.
    pub(super) fn pick<'a, T>(&self, name: &str, values: &'a [T]) -> &'a T {
        &values[self.one_of(name, values.len())]
    }

    /// Returns random values for a random subset of a protocol's settings, as RON fields such as
    /// `participants: 5`.
    pub(super) fn settings(&self, schema: SettingsSchema) -> String {
        self.draw_fields("", schema)
    }

    fn draw_fields(&self, path_prefix: &str, schema: SettingsSchema) -> String {
        let SettingsSchema::Fields(settings) = schema else { return String::new() };
        let mut written = Vec::new();
        for setting in settings {
            let path = format!("{path_prefix}{}", setting.name);
            let value = match (setting.form)() {
                inner @ SettingsSchema::Fields(_) if !self.has_examples(&path) => {
                    let fields = self.draw_fields(&format!("{path}."), inner);
                    (!fields.is_empty()).then(|| format!("({fields})"))
                }
                _ if !self.has_examples(&path) && self.one_of(&format!("{path}?"), 5) > 0 => None,
                inner => self.draw_value(&path, inner, setting.bounds),
            };
            let value = value.filter(|value| !value.is_empty());
            written.extend(value.map(|value| format!("{}: {value}", setting.name)));
        }
        written.join(", ")
    }

    fn has_examples(&self, path: &str) -> bool {
        self.examples.iter().any(|(known, _)| *known == path)
    }

    /// Returns a random RON value for the setting at `path`, or `None` if its type cannot be
    /// generated.
    fn draw_value(&self, path: &str, schema: SettingsSchema, bounds: Bounds) -> Option<String> {
        if let Some((_, values)) = self.examples.iter().find(|(known, _)| *known == path) {
            return Some(values[self.one_of(path, values.len())].to_owned());
        }
        match schema {
            SettingsSchema::One(quantity) => self.draw_quantity(path, quantity, bounds),
            SettingsSchema::Optional(inner) => self.draw_value(path, inner(), bounds),
            SettingsSchema::Choices(choices) => {
                let drawn = choices.iter().filter_map(|choice| self.draw_variant(path, choice));
                let drawn: Vec<String> = drawn.collect();
                (!drawn.is_empty()).then(|| drawn[self.one_of(path, drawn.len())].clone())
            }
            SettingsSchema::Tuple(values) => Some(format!("({})", self.draw_tuple(path, values)?)),
            SettingsSchema::Within(inner, bounds) => self.draw_value(path, inner(), bounds),
            SettingsSchema::Fields(_) => {
                Some(format!("({})", self.draw_fields(&format!("{path}."), schema)))
            }
            SettingsSchema::List(_) | _ => None,
        }
    }

    fn draw_variant(&self, path: &str, variant: &VariantSchema) -> Option<String> {
        let name = variant.name;
        let path = format!("{path}.{name}");
        match variant.holds {
            SettingsSchema::Tuple([]) => Some(name.to_owned()),
            SettingsSchema::Tuple(values) => {
                Some(format!("{name}({})", self.draw_tuple(&path, values)?))
            }
            SettingsSchema::Fields(fields) => {
                let value = |field: &splitbrain::base::settings::FieldSchema| {
                    let path = format!("{path}.{}", field.name);
                    let value = self.draw_value(&path, (field.form)(), field.bounds)?;
                    Some(format!("{}: {value}", field.name))
                };
                let fields: Option<Vec<String>> = fields.iter().map(value).collect();
                Some(format!("{name}({})", fields?.join(", ")))
            }
            _ => None,
        }
    }

    fn draw_tuple(&self, path: &str, values: &[fn() -> SettingsSchema]) -> Option<String> {
        let value = |(index, schema): (usize, &fn() -> SettingsSchema)| {
            self.draw_value(&format!("{path}.{index}"), schema(), Bounds::NONE)
        };
        let values: Option<Vec<String>> = values.iter().enumerate().map(value).collect();
        Some(values?.join(", "))
    }

    fn draw_quantity(&self, path: &str, quantity: Quantity, bounds: Bounds) -> Option<String> {
        let one_of = |values: &[i128]| {
            let accepted =
                values.iter().filter(|value| (bounds.least..=bounds.most).contains(value));
            let accepted: Vec<&i128> = accepted.collect();
            (!accepted.is_empty()).then(|| *accepted[self.one_of(path, accepted.len())])
        };
        let default = self.defaults.get(path);
        match quantity {
            Quantity::Count | Quantity::Amount => {
                let near = default.and_then(|default| default.parse::<i128>().ok());
                let near = near.filter(|near| (1..10_000).contains(near));
                let value =
                    one_of(&near.map_or([2, 3, 5, 20], |near| [1, near / 2, near + 1, 2 * near]));
                value.map(|value| value.to_string())
            }
            Quantity::Duration => {
                let near = default.and_then(|default| default.trim_matches('"').parse().ok());
                let near = near.unwrap_or(Duration::ZERO).as_nanos();
                let near = i128::from(if near == 0 { 40_000_000 } else { near });
                let nanos = one_of(&[near / 4, near / 2, near * 2, near * 4])?;
                Some(format!("\"{}\"", Duration::from_nanos(nanos as u64)))
            }
            Quantity::Probability => {
                Some(["\"3%\"", "\"10%\"", "\"30%\""][self.one_of(path, 3)].into())
            }
            Quantity::Truth => Some(self.chance(path, 2).to_string()),
            _ => None,
        }
    }
}

/// Parses pretty-printed RON settings into a map from dotted path to value.
fn parse_settings(text: &str) -> BTreeMap<String, String> {
    let (mut parents, mut values) = (Vec::new(), BTreeMap::new());
    for line in text.lines().skip(1).map(str::trim) {
        match line.trim_end_matches(',').split_once(": ") {
            Some((name, value)) if value.ends_with(['(', '[']) => {
                parents.push(name.to_owned());
                // The fields of a variant are nested under its name.
                let choice = value.trim_end_matches(['(', '[']);
                if let (false, Some(last)) =
                    (choice.is_empty() || choice == "Settings", parents.last_mut())
                {
                    *last = format!("{last}.{choice}");
                }
            }
            Some((name, value)) => {
                let path = parents.iter().map(String::as_str).chain([name]).collect::<Vec<_>>();
                values.insert(path.join("."), value.to_owned());
            }
            None if line.starts_with([')', ']']) => drop(parents.pop()),
            None if line.ends_with(['(', '[']) => parents.push(String::new()),
            None => {}
        }
    }
    values
}

#[test]
fn printed_default_settings_are_parsed_into_a_map_from_path_to_value() {
    let printed = "Outbox(\n    publish: Polling(\n        interval: \"20ms\",\n    ),\n    relays: 1,\n    \
                   broker: Settings(\n        batch_max: 16,\n    ),\n)";
    let values = parse_settings(printed);
    assert_eq!(values["publish.Polling.interval"], "\"20ms\"");
    assert_eq!((values["relays"].as_str(), values["broker.batch_max"].as_str()), ("1", "16"));
}
