//! Derives the changes to a design that might fix a failure.
//!
//! ```text
//!   omitted steps ──▶ restored                 a choice or flag   ──▶ each other value
//!   the protocol's declared alternatives       a duration         ──▶ × 2, × 10, ÷ 2, ÷ 10
//!   the standard repairs of a system           a count            ──▶ + 1, × 4, − 1, ÷ 4
//! ```
//!
//! Current values come from the `Debug` text of the settings, which includes defaults and presets.
//! Without a schema, numbers and flags are still recognized by their text, and serde lists the variants
//! of an enum. The loader rejects values that are out of bounds.
//!
//! Limits: probabilities, signed amounts, and a component's names, rows and lists are left alone,
//! since they describe the environment, the data and the program. A variant with parameters is tried
//! with two sample values. Of a program's settings only the flags and the listed alternatives are
//! varied: its numbers have no unit, so a longer timeout would pass for a fix.

use super::{
    Change,
    CounterfactualKind::{Restored, Setting},
    FailingRun, Override,
    change::is_tuning,
    relevance::{PROGRAM_SETTINGS, Relevance},
    repairs::repairs,
};
use crate::{
    base::{
        order::Order as _,
        sampler::Distribution,
        settings::{
            Defaults, Described as _, Quantity, SettingsSchema as Schema,
            values::{
                ExampleValues, child_schema, is_content, sample, scenario_syntax, variant_sample,
            },
        },
        text::{
            decode::decode_named,
            source::{SyntaxKind, SyntaxNode},
        },
    },
    engine::{api::protocol::Alternative, sim::runner::ProtocolFactory},
    scenario::{
        load::rewrite,
        model::{Clients, Phases},
        write::line,
    },
    search::{
        prelude::*,
        scale::{Scale, round_down},
    },
};

/// The path of the other values that a scenario of real servers lists for its settings.
const ALTERNATIVES: &str = "protocol.alternatives";

/// A longer old value is left out of the description of a change.
const OLD_VALUE_BYTES_MAX: usize = 20;

/// The values used for parameters that have no current value.
const SAMPLES: [ExampleValues<'_>; 2] = [
    &[(Quantity::Duration, "\"1s\""), (Quantity::Count, "10"), (Quantity::Truth, "true")],
    &[(Quantity::Duration, "\"10ms\""), (Quantity::Count, "1"), (Quantity::Truth, "true")],
];

/// An omitted setting in scenario syntax, and in a description.
const NONE: &str = "None";
const UNSET: &str = "none";

/// No enum has this variant, so its error lists those that it has.
const UNKNOWN_VARIANT: &str = "NoSuchVariant_";
/// The parameters with which a variant is tried if no schema gives their types.
const PARAMETER_GUESSES: [&str; 7] = ["", "()", "(\"1s\")", "(\"10ms\")", "(10)", "(1)", "(true)"];

/// The candidate fixes for a failure.
#[derive(Default)]
pub(super) struct Candidates {
    /// In the order of preference: steps, alternatives and repairs; other choices; other numbers.
    pub(super) tiers: [Vec<Change>; 3],
    /// The settings and variants of a protocol that no candidate tries, without `protocol.`.
    pub(super) unvaried: Vec<String>,
    /// The settings that are durations and outlast the time which the run leaves for recovery.
    long_timers: Vec<String>,
    /// That time: the quiet tail, or without one the whole run.
    recovery: Duration,
    /// The overrides that make the run four times as long.
    longer_run: Vec<Override>,
}

impl Candidates {
    pub(super) fn of(failing: &FailingRun<'_>, relevance: &Relevance) -> Self {
        let scenario = &failing.plan.scenario;
        let mut designs = restored_steps(&scenario.ablate);
        let protocol = failing
            .registry
            .nameable_protocols()
            .find(|known| known.name() == failing.plan.protocol);
        designs.extend(protocol.iter().flat_map(|known| known.alternatives()).map(declared));
        if failing.is_system() {
            designs.extend(repairs(failing, &failing.plan.tree, relevance));
        }
        let settings = failing.plan.configured.settings();
        let roots = [
            ("protocol", settings, protocol.and_then(ProtocolFactory::settings)),
            ("clients", format!("{:?}", scenario.clients), Some(Clients::form())),
            ("patience", format!("{:?}", scenario.patience), None),
        ];
        let mut derived = Vec::new();
        let mut timers = Vec::new();
        let mut unvaried = Vec::new();
        for (path, debug, schema) in roots {
            let printed = Defaults::printed(&debug);
            let Ok(tree) = SyntaxTree::parse(&printed) else {
                unvaried.push(format!("all of {path}, whose `Debug` text is not scenario syntax"));
                continue;
            };
            let text = &scenario_syntax(&printed, &tree.root, schema);
            let Ok(tree) = SyntaxTree::parse(text) else { continue };
            let changes = &mut derived;
            let timers = &mut timers;
            let unvaried = &mut unvaried;
            let written = &failing.plan.tree;
            let mut walk = Walk { failing, relevance, written, text, changes, timers, unvaried };
            let root = SettingNode { path: path.to_owned(), node: &tree.root, parent: None };
            walk.visit(&root, schema);
        }
        derived.order_by_key(|change| {
            (failing.is_system() && change.switches_off(), relevance.distance(&change.sets[0].0))
        });
        let (numbers, choices) = derived.into_iter().partition(|it| it.series.is_some());
        let Phases { r#for, quiet_tail } = scenario.run;
        let recovery = quiet_tail.unwrap_or(r#for);
        timers.retain(|(_, nanos)| *nanos >= recovery.as_nanos());
        let lengthen = |path: &str, current: Duration| {
            let nanos = current.as_nanos().saturating_add(r#for.as_nanos().saturating_mul(3));
            (path.to_owned(), Duration::from_nanos(nanos).to_string())
        };
        let tail = quiet_tail.map(|tail| lengthen("run.quiet_tail", tail));
        Self {
            tiers: [designs, choices, numbers],
            unvaried,
            long_timers: timers.into_iter().map(|(path, _)| path).collect(),
            recovery,
            longer_run: [lengthen("run.for", r#for)].into_iter().chain(tail).collect(),
        }
    }

    /// Combines a change that exposes another violation with each standard repair.
    pub(super) fn pairs(&self, change: &Change) -> Vec<Change> {
        let [repairs, ..] = &self.tiers;
        repairs.iter().filter_map(|repair| change.and(repair)).collect()
    }

    /// Extends a change whose run ends while work still waits, so that it can reach a verdict: by
    /// shorter timers beside the changed setting, or by a longer run.
    pub(super) fn follow_ups(&self, change: &Change) -> Vec<Change> {
        if change.series.is_some() {
            return Vec::new();
        }
        let extend = |what: String, sets: &[Override]| Change {
            description: format!("{}, and {what}", change.description),
            sets: [&change.sets[..], sets].concat(),
            ..change.clone()
        };
        let section = change.sets[0].0.rsplit_once('.').map(|(section, _)| section);
        // A timer must fire well within the time for recovery.
        let shorter = Duration::from_nanos(round_down(self.recovery.as_nanos() / 3, 1)).to_string();
        let timers: Vec<(&str, Override)> = (self.long_timers.iter())
            .filter_map(|path| {
                let (_, name) = path.rsplit_once('.').filter(|(own, _)| Some(*own) == section)?;
                Some((name, (path.clone(), shorter.clone())))
            })
            .collect();
        let shorten = |timers: &[(&str, Override)]| {
            let names: Vec<&str> = timers.iter().map(|(name, _)| *name).collect();
            let sets: Vec<Override> = timers.iter().map(|(_, set)| set.clone()).collect();
            extend(format!("{} = {shorter}", names.join(" = ")), &sets)
        };
        // A wait can be the sum of several timers.
        let together = (timers.len() > 1).then_some(&timers[..]);
        let longer = extend(format!("a run of {}", self.longer_run[0].1), &self.longer_run);
        timers.chunks(1).chain(together).map(shorten).chain([longer]).collect()
    }
}

fn restored_steps(omitted: &[String]) -> Vec<Change> {
    let restore = |step: &String| {
        let others: Vec<&String> = omitted.iter().filter(|other| *other != step).collect();
        Change::new(Restored, format!("with the step {step}"), "ablate", &line(&others))
    };
    let mut changes: Vec<Change> = omitted.iter().map(restore).collect();
    if omitted.len() > 1 {
        changes.push(Change::new(
            Restored,
            "with all omitted steps restored".to_owned(),
            "ablate",
            "[]",
        ));
    }
    changes
}

fn declared(Alternative { settings, called }: &Alternative) -> Change {
    let sets = settings.iter().map(|(path, value)| (format!("protocol.{path}"), (*value).into()));
    Change {
        is_declared: true,
        is_tuning: settings.iter().all(|(path, value)| is_tuning(path, value)),
        ..Change::of(Setting, format!("with {called}"), sets.collect())
    }
}

/// A value within the current settings.
struct SettingNode<'a> {
    path: String,
    node: &'a SyntaxNode,
    parent: Option<&'a SettingNode<'a>>,
}

impl SettingNode<'_> {
    /// Returns whether the value belongs to a named component.
    fn is_in_map(&self) -> bool {
        self.parent.is_some_and(|it| matches!(it.node.kind, SyntaxKind::Map(_)) || it.is_in_map())
    }
}

/// Collects the candidate fixes for the settings under one top-level field of the scenario.
struct Walk<'a> {
    failing: &'a FailingRun<'a>,
    relevance: &'a Relevance,
    /// The syntax tree of the scenario.
    written: &'a SyntaxTree,
    /// The field's current value, including defaults.
    text: &'a str,
    changes: &'a mut Vec<Change>,
    /// The path of each duration, and its value in nanoseconds.
    timers: &'a mut Vec<(String, u64)>,
    unvaried: &'a mut Vec<String>,
}

impl Walk<'_> {
    fn visit(&mut self, place: &SettingNode<'_>, schema: Option<Schema>) {
        let text = self.text;
        let node = place.node;
        if self.relevance.is_program && place.parent.is_some_and(|it| it.path == PROGRAM_SETTINGS) {
            return self.visit_program_setting(place);
        }
        let is_content = place.is_in_map() && schema.is_some_and(is_content);
        if is_content || !self.relevance.includes_setting(&place.path) {
            return;
        }
        if let Some((Scale::Duration, nanos)) = node.string(text).and_then(Scale::parse) {
            self.timers.push((place.path.clone(), nanos));
        }
        let known_changes = self.changes.len();
        self.add(place, other_choices(node.name(text).unwrap_or(node.text(text)), schema));
        if schema.is_none() {
            let mut variants = self.other_variants(place);
            if self.can_be_omitted(place) {
                variants.insert(0, NONE.to_owned());
            }
            self.add(place, variants);
        }
        if schema.and_then(Schema::quantity) != Some(Quantity::Amount) {
            self.add(place, other_numbers(node.string(text).unwrap_or(node.text(text))));
        }
        // An override would have to spell out the whole of a default list.
        let is_default_list =
            matches!(node.kind, SyntaxKind::List(_)) && !self.is_written(&place.path);
        let has_parts = !node.fields().is_empty()
            || !node.items().is_empty()
            || matches!(&node.kind, SyntaxKind::Map(entries) if !entries.is_empty());
        if (is_default_list || !has_parts) && self.changes.len() == known_changes {
            self.add_unvaried(&place.path);
        }
        if is_default_list {
            return;
        }
        let fields = node.fields().iter().map(|field| (field.name(text), 0, &field.value));
        let items = node.items().iter().enumerate().map(|(index, item)| ("", index, item));
        let entries = if let SyntaxKind::Map(entries) = &node.kind { &entries[..] } else { &[] };
        let entries = entries.iter().filter_map(|(key, value)| Some((key.string(text)?, 0, value)));
        for (field, index, child) in fields.chain(items).chain(entries) {
            let path = match field {
                "" => format!("{}[{index}]", place.path),
                _ => format!("{}.{field}", place.path),
            };
            let schema = child_schema(schema, node.name(text), field, index);
            self.visit(&SettingNode { path, node: child, parent: Some(place) }, schema);
        }
    }

    fn visit_program_setting(&mut self, place: &SettingNode<'_>) {
        let current = place.node.text(self.text);
        let mut values = other_choices(current, None);
        let source = &self.failing.plan.text;
        let path = place.path.replacen(PROGRAM_SETTINGS, ALTERNATIVES, 1);
        for listed in self.written.find(source, &path).map_or(&[][..], SyntaxNode::items) {
            let value = listed.text(source).to_owned();
            if value != current && !values.contains(&value) {
                values.push(value);
            }
        }
        if values.is_empty() {
            self.add_unvaried(&place.path);
        }
        self.add(place, values);
    }

    /// Returns the other variants of a protocol's setting that has no schema, if it is an enum.
    fn other_variants(&mut self, place: &SettingNode<'_>) -> Vec<String> {
        let current = place.node.name(self.text);
        if current.is_none() || !place.path.starts_with("protocol.") {
            return Vec::new();
        }
        let mut values = Vec::new();
        for variant in self.variants(place).iter().filter(|variant| Some(**variant) != current) {
            let guesses = PARAMETER_GUESSES.iter().map(|guess| format!("{variant}{guess}"));
            let mut valid: Vec<String> = guesses.filter(|it| self.accepts(place, it)).collect();
            if valid.is_empty() {
                self.add_unvaried(&format!("{} = {variant}", place.path));
            }
            // A variant without parameters may also be written with empty parentheses.
            valid.truncate(if valid.first().is_some_and(|it| it == variant) { 1 } else { 2 });
            values.extend(valid);
        }
        values
    }

    /// Returns whether a protocol's setting that has no schema is an `Option` with a value.
    fn can_be_omitted(&self, place: &SettingNode<'_>) -> bool {
        place.path.starts_with("protocol.")
            && place.node.text(self.text) != NONE
            && self.accepts(place, NONE)
    }

    /// Returns the variants that the protocol's deserializer expects at a place.
    fn variants(&self, place: &SettingNode<'_>) -> &'static [&'static str] {
        let FailingRun { registry, plan, .. } = self.failing;
        let find = || {
            let protocol = registry.protocols().find(|known| known.name() == plan.protocol)?;
            let text = &rewrite(&plan.text, &[self.override_of(place, UNKNOWN_VARIANT)]).ok()?;
            let tree = SyntaxTree::parse(text).ok()?;
            let settings = decode_named(text, tree.root.field(text, "protocol")?).ok()?;
            Some(protocol.expected_variants(text, &settings))
        };
        find().unwrap_or_default()
    }

    fn accepts(&self, place: &SettingNode<'_>, value: &str) -> bool {
        self.failing.plan_with(&[self.override_of(place, value)]).is_some()
    }

    /// Returns the override that gives a setting this value, and keeps the others.
    fn override_of(&self, place: &SettingNode<'_>, value: &str) -> Override {
        let target = self.override_target(place);
        (target.path.clone(), self.replaced(target, place, value))
    }

    /// Returns the text of `outer`, with a value in place of that of `inner`.
    fn replaced(&self, outer: &SettingNode<'_>, inner: &SettingNode<'_>, value: &str) -> String {
        let before = &self.text[outer.node.span.start..inner.node.span.start];
        let after = &self.text[inner.node.span.end..outer.node.span.end];
        unquoted(&[before, value, after].concat()).to_owned()
    }

    /// A system's names, rows and programs are no settings of a design, and the repairs cover them.
    /// Of a program's protocol, only the values that the program reads are worth naming.
    fn add_unvaried(&mut self, path: &str) {
        let within_settings = path.strip_prefix(PROGRAM_SETTINGS);
        if self.relevance.is_program && within_settings.is_none_or(str::is_empty) {
            return;
        }
        if let Some(name) = path.strip_prefix("protocol.").filter(|_| !self.failing.is_system()) {
            self.unvaried.push(name.to_owned());
        }
    }

    fn is_written(&self, path: &str) -> bool {
        self.written.find(&self.failing.plan.text, path).is_ok()
    }

    /// Adds one candidate fix for each of `values`, which sets the setting at `place` to it.
    fn add(&mut self, place: &SettingNode<'_>, values: Vec<String>) {
        if values.is_empty() {
            return;
        }
        let target = self.override_target(place);
        let shown = match place.parent {
            Some(parent) if matches!(parent.node.kind, SyntaxKind::Tuple(_)) => parent,
            _ => place,
        };
        let was = &self.current_value(place, shown);
        for mut value in values.into_iter().filter(|it| self.relevance.allows(&place.path, it)) {
            if value == NONE
                && let Some(default) = self.default_value(place)
            {
                value = default;
            }
            let is_longer = was != UNSET
                && duration_nanos(place.node.text(self.text))
                    .zip(duration_nanos(&value))
                    .is_some_and(|(old, new)| old < new);
            let caveat = self
                .relevance
                .caveat_of_longer(&shown.path, unquoted(&value))
                .filter(|_| is_longer);
            let was = if was.len() <= OLD_VALUE_BYTES_MAX {
                format!(" instead of {was}")
            } else {
                String::new()
            };
            let name = shown.path.strip_prefix("protocol.").unwrap_or(&shown.path);
            let description = match self.replaced(shown, place, &value).as_str() {
                NONE => format!("with no {name}{was}"),
                new => format!("with {name} = {new}{was}"),
            };
            let text = self.replaced(target, place, &value);
            let change = Change::new(Setting, description, &target.path, &text);
            let variant: String = value.chars().take_while(char::is_ascii_alphabetic).collect();
            let has_number = value[variant.len()..].contains(['(', '"']) || variant.is_empty();
            let series = has_number.then(|| format!("{} {variant}", shown.path));
            let duration =
                value.split('"').filter_map(duration_nanos).max().map(Duration::from_nanos);
            let growth = match (place.node.text(self.text).parse::<u64>(), value.parse::<u64>()) {
                (Ok(old @ 1..), Ok(new @ 1..)) if self.failing.is_system() => new.div_ceil(old),
                _ => 1,
            };
            let is_tuning = is_tuning(&place.path, &value);
            self.changes.push(Change { series, caveat, is_tuning, duration, growth, ..change });
        }
    }

    /// Returns the value around a setting as the scenario writes it, or as it is in effect.
    fn current_value(&self, place: &SettingNode<'_>, shown: &SettingNode<'_>) -> String {
        let plan = self.failing.plan;
        let current = shown.node.text(self.text);
        if current == NONE {
            return effective_value(plan, &place.path).unwrap_or_else(|| UNSET.to_owned());
        }
        if self.relevance.is_unset(&place.path) && !self.is_written(&place.path) {
            return UNSET.to_owned();
        }
        // A number can be short for a variant, as `2` is for `Exactly(2)`.
        let written = self.written.find(&plan.text, &shown.path).map(|node| node.text(&plan.text));
        unquoted(written.ok().filter(|it| it.parse::<u64>().is_ok()).unwrap_or(current)).to_owned()
    }

    /// Returns the value that a setting takes if it is `None`, unless that switches it off.
    fn default_value(&self, place: &SettingNode<'_>) -> Option<String> {
        effective_value(&self.failing.plan_with(&[self.override_of(place, NONE)])?, &place.path)
    }

    /// Returns the innermost value around `place` that `--set` can replace without side effects.
    /// Setting one field of an omitted section would reset that section's other fields.
    fn override_target<'p>(&self, place: &'p SettingNode<'p>) -> &'p SettingNode<'p> {
        let Some(parent) = place.parent else { return place };
        let keeps_the_rest = || {
            let same: Override = (place.path.clone(), place.node.text(self.text).to_owned());
            let plan = self.failing.plan_with(&[same]);
            plan.is_some_and(|plan| {
                plan.configured.settings() == self.failing.plan.configured.settings()
            })
        };
        let is_in_tuple = matches!(parent.node.kind, SyntaxKind::Tuple(_));
        let is_top_level = parent.parent.is_none();
        if !is_in_tuple && (is_top_level || self.is_written(&parent.path) || keeps_the_rest()) {
            return place;
        }
        self.override_target(parent)
    }
}

/// Returns the value of a protocol's setting once its defaults are applied, unless it is `None`.
fn effective_value(plan: &Plan, path: &str) -> Option<String> {
    let printed = Defaults::printed(&plan.configured.effective_settings());
    let text = scenario_syntax(&printed, &SyntaxTree::parse(&printed).ok()?.root, None);
    let tree = SyntaxTree::parse(&text).ok()?;
    let value = tree.find(&text, path.strip_prefix("protocol.")?).ok()?.text(&text);
    (value != NONE).then(|| value.to_owned())
}

/// Drops the quotes around a duration, which `--set` does not need.
fn unquoted(value: &str) -> &str {
    let inner = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    inner.filter(|inner| matches!(Scale::parse(inner), Some((Scale::Duration, _)))).unwrap_or(value)
}

fn duration_nanos(value: &str) -> Option<u64> {
    let (scale, nanos) = Scale::parse(unquoted(value))?;
    (scale == Scale::Duration).then_some(nanos)
}

/// Returns the other values of a flag, choice or optional setting.
fn other_choices(current: &str, schema: Option<Schema>) -> Vec<String> {
    let mut values = match schema {
        _ if current == "true" => vec!["false".to_owned()],
        _ if current == "false" => vec!["true".to_owned()],
        Some(Schema::Optional(inner)) if current == "None" => samples(inner()),
        Some(Schema::Optional(inner)) => {
            [vec!["None".to_owned()], other_choices(current, Some(inner()))].concat()
        }
        Some(schema @ Schema::Choices(choices)) if !is_distribution(schema) => {
            let others = choices.iter().filter(|choice| choice.name != current);
            let sampled = |choice| SAMPLES.map(|values| variant_sample(choice, values, 0));
            others.flat_map(sampled).flatten().collect()
        }
        _ => Vec::new(),
    };
    values.dedup();
    values
}

/// Returns whether a setting is a probability distribution, which is not varied to find a fix.
fn is_distribution(schema: Schema) -> bool {
    schema.to_string() == Distribution::form().to_string()
}

/// Returns example values to try for a setting that is currently unset.
fn samples(schema: Schema) -> Vec<String> {
    match schema {
        Schema::Choices(_) => other_choices("", Some(schema)),
        Schema::Fields(_) => vec!["()".to_owned()], // The section's own defaults.
        _ => SAMPLES.into_iter().filter_map(|values| sample(schema, values, 0)).collect(),
    }
}

/// Returns larger and smaller values of a duration or count, the closest in each direction first.
fn other_numbers(current: &str) -> Vec<String> {
    let Some((scale, now)) = Scale::parse(current) else { return Vec::new() };
    let times = |factor| now.saturating_mul(factor);
    // The small step is the least change, and the large one shows whether the direction helps.
    let mut values = match scale {
        Scale::Duration if now == 0 => return samples(Schema::One(Quantity::Duration)),
        Scale::Duration => vec![times(2), times(10), now / 2, now / 10],
        Scale::Count => vec![now.saturating_add(1), times(4), now.saturating_sub(1), now / 4],
        Scale::Probability | Scale::Rate => Vec::new(),
    };
    values.retain(|value| *value != now);
    values.dedup();
    let quote = if scale == Scale::Duration { "\"" } else { "" };
    values.into_iter().map(|value| format!("{quote}{}{quote}", scale.format(value))).collect()
}
