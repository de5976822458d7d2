//! Finds the schema at a cursor, by following the outline from the root.
//!
//! ```text
//!   Scenario(protocol: System(services: {"shop": (handlers: [(do: [Read("|")])])}))
//!   Scenario protocol  System services            handlers     do   Read 0           the trail
//! ```
//!
//! Protocols, workloads and checks are entries of the registry, and are treated as variants.

use super::outline::{Kind, Node, Outline, Token};
use crate::{
    base::{
        settings::{
            ArgumentSchema, Bounds, Described as _, FieldSchema, SettingsSchema as Schema,
            values::unwrapped,
        },
        text::{source::Span, spellings::synonym},
    },
    checkers,
    protocols::workload,
    scenario::{model::Scenario, presets, registry::Registry},
};

pub(super) const SCENARIO: &str = "Scenario";
pub(super) const RULES: &str = "Rules";
/// The trail's entry for the key of a map.
pub(super) const KEY: &str = "{}";
/// The trail's entries for the values of a tuple.
pub(super) const POSITIONS: [&str; 4] = ["0", "1", "2", "3"];
const NOTHING: Schema = Schema::Tuple(&[]);

/// The fields that the loader reads before it decodes their struct.
const PRESET: FieldSchema = FieldSchema {
    name: "preset",
    meaning: "A real product whose defaults replace those of the protocol.",
    form: String::form,
    bounds: Bounds::NONE,
};
const ONLY: FieldSchema = FieldSchema {
    name: checkers::selection::ONLY,
    meaning: "The properties to check. Defaults to all.",
    form: Vec::<String>::form,
    bounds: Bounds::NONE,
};

/// A variant, or an entry of the registry.
pub(super) struct Choice {
    pub(super) name: &'static str,
    pub(super) meaning: String,
    pub(super) holds: Schema,
    /// Whether it is mostly written without its settings, as a check is.
    pub(super) is_usually_bare: bool,
}

impl Choice {
    fn new(name: &'static str, meaning: &str, holds: Schema) -> Self {
        Self { name, meaning: meaning.to_owned(), holds, is_usually_bare: false }
    }
}

/// A pair of brackets around the cursor.
pub(super) struct Step<'a> {
    pub(super) node: &'a Node<'a>,
    /// The variant that the brackets belong to, or an empty text.
    pub(super) variant: &'static str,
    /// The schema of their contents.
    pub(super) layout: Schema,
    /// The field name or map key of the entry with the cursor.
    pub(super) key: &'a str,
    /// The position of that entry.
    pub(super) index: usize,
}

/// A cursor in a scenario or a rules file.
pub(super) struct Context<'a> {
    pub(super) registry: &'a Registry,
    pub(super) text: &'a str,
    pub(super) offset: usize,
    /// All nodes of the file.
    pub(super) all: Vec<&'a Node<'a>>,
    /// The brackets around the cursor, outermost first.
    pub(super) steps: Vec<Step<'a>>,
    /// The variants, field names and tuple positions that lead to the cursor.
    pub(super) trail: Vec<&'a str>,
    /// The fields of the innermost brackets, if they hold a struct.
    pub(super) fields: Vec<FieldSchema>,
    /// The schema of a value at the cursor.
    pub(super) schema: Option<Schema>,
    /// The entry with the cursor. There is none between two entries.
    pub(super) node: Option<&'a Node<'a>>,
}

/// Returns whether a file's root is a scenario, even if its name is omitted or misspelt.
pub(super) fn is_scenario(root: &Node<'_>) -> bool {
    root.name() == SCENARIO || ["protocol", "workload"].iter().all(|it| root.field(it).is_some())
}

impl<'a> Context<'a> {
    /// Returns `None` in a comment, in another kind of file, and within an unknown setting.
    pub(super) fn at(
        registry: &'a Registry,
        outline: &'a Outline<'a>,
        offset: usize,
    ) -> Option<Self> {
        if outline.is_cursor_in_comment {
            return None;
        }
        let mut context = Self {
            registry,
            text: outline.text,
            offset,
            all: outline.root.descendants(),
            steps: Vec::new(),
            trail: Vec::new(),
            fields: Vec::new(),
            schema: None,
            node: entry_at(&outline.root, offset),
        };
        let first = outline.root.children.first();
        if first.is_some_and(|first| first.span.end < offset) {
            return None;
        }
        if let Some(study) = context.node.filter(|root| root.name() == "Study") {
            let inline = entry_at(study, offset).filter(|it| it.key() == "scenario");
            context.node = Some(inline?);
        }
        let is_around = |node: &&Node<'_>| node.inside.is_some_and(|it| contains(it, offset));
        while let Some(node) = context.node.filter(is_around) {
            context.enter(node)?;
        }
        Some(context)
    }

    fn enter(&mut self, node: &'a Node<'a>) -> Option<()> {
        self.node = entry_at(node, self.offset);
        self.fields.clear();
        if node.name() == "Some" {
            return self.schema.map(drop);
        }
        let name = if self.steps.is_empty() && is_scenario(node) { SCENARIO } else { node.name() };
        let is_meant = |choice: &&Choice| choice.name == name || synonym(name) == Some(choice.name);
        let (variant, layout) = match self.choices().iter().find(is_meant) {
            Some(choice) => (choice.name, choice.holds),
            None => ("", unwrapped(self.schema?)),
        };
        self.trail.extend(Some(variant).filter(|name| !name.is_empty()));
        let key = self.node.map_or("", Node::key);
        let is_own = |child: &Node<'_>| self.node.is_some_and(|own| own.span == child.span);
        let is_before = |child: &&Node<'_>| child.span.end < self.offset && !is_own(child);
        let index = node.children.iter().take_while(is_before).count();
        self.schema = match (node.kind, layout) {
            (Kind::Parentheses, Schema::Fields(fields)) => {
                self.fields = fields.iter().copied().chain(self.extra_fields(fields)).collect();
                self.trail.push(key);
                self.fields.iter().find(|field| field.name == key).map(|field| (field.form)())
            }
            (Kind::Parentheses, Schema::Tuple(items)) => {
                self.trail.push(POSITIONS.get(index)?);
                items.get(index).map(|item| item())
            }
            (Kind::Parentheses, only) if !variant.is_empty() => {
                self.trail.push(POSITIONS[0]);
                (index == 0).then_some(only)
            }
            (Kind::Map, Schema::Map(_)) if self.is_on_key() || key.is_empty() => {
                self.trail.push(KEY);
                Some(String::form())
            }
            (Kind::List, Schema::List(item)) | (Kind::Map, Schema::Map(item)) => Some(item()),
            // The short form of `Nodes([…])`.
            (Kind::List, Schema::Choices(all)) if all.iter().any(|it| it.name == "Nodes") => {
                self.trail.extend(["Nodes", POSITIONS[0]]);
                Some(String::form())
            }
            // A rule takes a list of alternatives wherever it takes an event or a field.
            (Kind::List, item) if self.trail.contains(&RULES) => Some(item),
            _ => return None,
        };
        self.steps.push(Step { node, variant, layout, key, index });
        Some(())
    }

    fn extra_fields(&self, own: &[FieldSchema]) -> Vec<FieldSchema> {
        let has_preset = |name| presets::all().any(|preset| preset.protocols.contains(&name));
        match self.trail[..] {
            [SCENARIO, "checks", _] if own.iter().all(|it| it.name != ONLY.name) => vec![ONLY],
            [SCENARIO, "protocol", name] if has_preset(name) => vec![PRESET],
            _ => Vec::new(),
        }
    }

    /// Returns the variants that may be written at the cursor.
    pub(super) fn choices(&self) -> Vec<Choice> {
        let registry = self.registry;
        let holds = |all: &[ArgumentSchema], name: &str| {
            all.iter().find(|one| one.name == name).map_or(NOTHING, |one| (one.form)())
        };
        match (&self.trail[..], self.schema.map(unwrapped)) {
            (_, Some(Schema::Choices(all))) => {
                all.iter().map(|one| Choice::new(one.name, one.meaning, one.holds)).collect()
            }
            (_, Some(Schema::List(_))) => Vec::new(),
            ([], _) => vec![
                Choice::new(SCENARIO, "A scenario file.", Scenario::form()),
                Choice::new(
                    RULES,
                    "A file of rules, for `--rules`.",
                    holds(checkers::SETTINGS, RULES),
                ),
            ],
            ([SCENARIO, "protocol"], _) => registry
                .nameable_protocols()
                .map(|one| {
                    Choice::new(one.name(), one.summary(), one.settings().unwrap_or(NOTHING))
                })
                .collect(),
            ([SCENARIO, "workload"], _) => registry
                .workloads()
                .iter()
                .map(|one| Choice::new(one.name, one.summary, holds(workload::SETTINGS, one.name)))
                .collect(),
            ([SCENARIO, "checks"], _) => {
                let choice = |check: &checkers::CheckEntry| {
                    let properties = check.properties.iter();
                    let meaning = properties.map(|it| format!("`{}`: {}\n\n", it.name, it.demands));
                    let holds = match holds(checkers::SETTINGS, check.name) {
                        Schema::Tuple([]) => Schema::Fields(&[]),
                        settings => settings,
                    };
                    Choice {
                        name: check.name,
                        meaning: meaning.collect(),
                        holds,
                        is_usually_bare: true,
                    }
                };
                registry.checks().iter().map(choice).collect()
            }
            _ => Vec::new(),
        }
    }

    pub(super) fn is_on_key(&self) -> bool {
        self.node.and_then(|node| node.key).is_some_and(|key| contains(key.span, self.offset))
    }

    /// Returns whether the name of a field belongs at the cursor.
    pub(super) fn expects_field(&self) -> bool {
        let has_key = self.node.is_some_and(|node| node.key.is_some());
        !self.fields.is_empty() && (self.is_on_key() || !has_key)
    }

    /// Returns the word or string that the cursor is in or touches.
    pub(super) fn token(&self) -> Option<Token<'a>> {
        let node = self.node?;
        [node.key, node.head].into_iter().flatten().find(|token| contains(token.span, self.offset))
    }

    /// Returns the first value of a field of this name, at any depth.
    pub(super) fn find(&self, field: &str) -> Option<&'a Node<'a>> {
        let is_field =
            |node: &&Node<'_>| node.key.is_some_and(|it| !it.is_string && it.text == field);
        self.all.iter().copied().find(is_field)
    }
}

/// Returns whether a cursor is in a span or at one of its ends.
pub(super) fn contains(span: Span, cursor: usize) -> bool {
    (span.start..=span.end).contains(&cursor)
}

fn entry_at<'a>(parent: &'a Node<'a>, cursor: usize) -> Option<&'a Node<'a>> {
    parent.children.iter().find(|child| {
        let start = child.key.map_or(child.span.start, |key| key.span.start);
        contains(Span { start, end: child.span.end }, cursor)
    })
}
