//! Looks up a setting or setting value by name or path.
//!
//! ```text
//!   explain loss   ──▶ network.loss: "0%"          a section of a scenario
//!   explain slow   ──▶ protocol.slow  (Outbox)     settings of a protocol or workload
//!   explain limit  ──▶ NoBlocking.limit: "1s"      arguments of a check, fault or metric
//!   explain Drop   ──▶ protocol.broker.unread      a value of a setting
//! ```
//!
//! The schemas used for validation are searched by path suffix, so every setting has a page.
//! Settings with identical documentation are shown once, with all their paths.

use super::{choices, fault_choices, names_match, settings};
use crate::{
    base::{
        settings::{ArgumentSchema, Described as _, FieldSchema, SettingsSchema, VariantSchema},
        text::{
            source::{SyntaxNode, SyntaxTree},
            wrap::paragraph,
        },
    },
    checkers,
    protocols::workload,
    scenario::{
        model::{SECTIONS, TriggerSpec},
        registry::Registry,
    },
    study::metrics,
};

/// A setting and the path at which it occurs.
struct IndexedSetting {
    setting: FieldSchema,
    /// The path segments, such as `protocol`, `broker`, `retention`.
    path: Vec<&'static str>,
    /// The protocol or workload that defines the setting; empty if the path is unambiguous.
    owner: &'static str,
    default: Option<String>,
}

/// A variant of an enum setting, with the setting's path.
struct IndexedVariant {
    choice: VariantSchema,
    path: Vec<&'static str>,
    owner: &'static str,
}

/// All settings and enum variants that a scenario or study can contain.
#[derive(Default)]
struct SettingIndex {
    settings: Vec<IndexedSetting>,
    values: Vec<IndexedVariant>,
}

/// The maximum nesting depth, which bounds the traversal of recursive types.
const DEPTH_MAX: usize = 5;

/// The maximum number of paths listed per description.
const PATHS_MAX: usize = 6;

/// Returns the `explain` text for a setting's name or path, such as `loss`, `network.loss` or
/// `Outbox.slow`.
pub(super) fn page(registry: &Registry, topic: &str) -> Option<String> {
    let found = find_settings(registry, topic);
    let mut pages: Vec<(&str, Vec<&IndexedSetting>)> = Vec::new();
    for entry in &found {
        let meaning = entry.setting.meaning;
        match pages.iter_mut().find(|(known, _)| *known == meaning) {
            Some((_, entries)) => entries.push(entry),
            None => pages.push((meaning, vec![entry])),
        }
    }
    let pages: Vec<String> = pages.iter().map(|(_, entries)| setting_page(entries)).collect();
    if pages.is_empty() { variant_page(registry, topic) } else { Some(pages.join("\n")) }
}

/// Returns the `explain` text for a variant such as `Drop`, with its meaning in each setting that
/// accepts it.
pub(super) fn variant_page(registry: &Registry, topic: &str) -> Option<String> {
    let mut values = build_index(registry).values;
    values.retain(|value| names_match(value.choice.name, topic));
    let name = values.first()?.choice.name;
    let mut meanings: Vec<(&VariantSchema, Vec<String>)> = Vec::new();
    for IndexedVariant { choice, path, owner } in &values {
        let owner = if owner.is_empty() { String::new() } else { format!("  ({owner})") };
        let line = format!("  {}: {}{owner}\n", path.join("."), settings::signature(choice));
        match meanings.iter_mut().find(|(known, _)| known.meaning == choice.meaning) {
            Some((_, lines)) if lines.contains(&line) => {}
            Some((_, lines)) => lines.push(line),
            None => meanings.push((choice, vec![line])),
        }
    }
    let one = |(choice, lines): &(&VariantSchema, Vec<String>)| {
        let shown: String = lines.iter().take(PATHS_MAX).map(String::as_str).collect();
        format!(
            "\n{}\n{shown}{}",
            paragraph(choice.meaning, ""),
            settings::parameter_section(choice)
        )
    };
    let pages: String = meanings.iter().take(PATHS_MAX).map(one).collect();
    Some(format!("{name} (a value of a setting)\n{pages}"))
}

/// Returns the paths of the settings named exactly `topic`, for cross-references.
pub(super) fn paths(registry: &Registry, topic: &str) -> Vec<String> {
    let mut paths: Vec<String> = Vec::new();
    for entry in find_settings(registry, topic) {
        let path = entry.path.join(".");
        if entry.setting.name == topic && !paths.contains(&path) {
            paths.push(path);
        }
    }
    paths.truncate(PATHS_MAX);
    paths
}

fn setting_page(entries: &[&IndexedSetting]) -> String {
    let FieldSchema { name, meaning, form, .. } = entries[0].setting;
    let mut page = format!("{name} (a setting)\n\n{}\n", paragraph(meaning, ""));
    page += &settings::describe_schema(form(), "  ");
    page.push('\n');
    // Variants of one setting may each have a field of this name.
    let mut lines: Vec<String> = Vec::new();
    for line in entries.iter().map(|entry| entry.line()) {
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    page.extend(lines.iter().take(PATHS_MAX).map(String::as_str));
    if let Some(more) = lines.len().checked_sub(PATHS_MAX).filter(|more| *more > 0) {
        page += &format!("  and {more} more\n");
    }
    page
}

impl IndexedSetting {
    /// Formats a line such as `protocol.group_commit: "0s"  (TwoPhaseCommit; a duration)`.
    fn line(&self) -> String {
        let path = self.path.join(".");
        let accepted =
            settings::accepted_values(&self.setting).filter(|accepted| accepted.len() < 50);
        let owner = Some(self.owner.to_owned()).filter(|owner| !owner.is_empty());
        let remark: Vec<String> = owner.into_iter().chain(accepted).collect();
        let default = self.default.as_deref().filter(|value| value.len() < 40);
        let default = default.map_or(String::new(), |value| format!(": {value}"));
        let remark = remark.join("; ");
        let remark = if remark.is_empty() { remark } else { format!("  ({remark})") };
        format!("  {path}{default}{remark}\n")
    }

    /// Returns whether the path ends with `suffix`. The owner's name may replace the first segment.
    fn ends_with(&self, suffix: &[&str]) -> bool {
        let owned = [&[self.owner], &self.path[1..]].concat();
        let has_suffix = |path: &[&str]| {
            let skipped = path.len().checked_sub(suffix.len());
            skipped
                .is_some_and(|from| path[from..].iter().zip(suffix).all(|(a, b)| names_match(a, b)))
        };
        has_suffix(&self.path) || has_suffix(&owned)
    }
}

/// Returns the names of all settings.
pub(super) fn names(registry: &Registry) -> Vec<&'static str> {
    build_index(registry).settings.iter().map(|entry| entry.setting.name).collect()
}

/// Returns each setting's path, its protocol or workload, and the documentation of the setting and
/// of its values. `page` accepts the path.
pub(super) fn descriptions(registry: &Registry) -> Vec<(String, &'static str, Vec<String>)> {
    let SettingIndex { settings, values } = build_index(registry);
    let describe = |IndexedSetting { setting, path, owner, .. }: &IndexedSetting| {
        let own = values.iter().filter(|value| value.owner == *owner && value.path == *path);
        let own = own.map(|value| format!("{}: {}", value.choice.name, value.choice.meaning));
        let text = std::iter::once(setting.meaning.to_owned()).chain(own).collect();
        let root = if owner.is_empty() { path[0] } else { owner };
        (format!("{root}.{}", path[1..].join(".")), *owner, text)
    };
    settings.iter().map(describe).collect()
}

/// Returns the settings whose path ends with `topic`.
fn find_settings(registry: &Registry, topic: &str) -> Vec<IndexedSetting> {
    let suffix: Vec<&str> = topic.split('.').collect();
    let mut found = build_index(registry).settings;
    found.retain(|entry| entry.ends_with(&suffix));
    found
}

fn build_index(registry: &Registry) -> SettingIndex {
    let mut index = SettingIndex::default();
    for section in SECTIONS {
        index_arguments(&mut index, section.name, "", section);
    }
    for one in workload::SETTINGS {
        index_arguments(&mut index, "workload", one.name, one);
    }
    for one in checkers::SETTINGS.iter().chain(metrics::SETTINGS) {
        index_arguments(&mut index, one.name, "", one);
    }
    for protocol in
        registry.protocols().chain([crate::protocols::ENGINE, crate::protocols::SERVERS])
    {
        if let Some(form) = protocol.settings() {
            let defaults = protocol.default_settings();
            let root = SyntaxTree::parse(&defaults).ok().map(|tree| tree.root);
            let walk = SchemaWalker { defaults: &defaults, owner: protocol.name() };
            walk.visit(&mut index, &["protocol"], form, root.as_ref());
        }
    }
    for choice in fault_choices().iter().chain(choices(TriggerSpec::form())) {
        SchemaWalker { defaults: "", owner: "" }.visit(
            &mut index,
            &[choice.name],
            choice.holds,
            None,
        );
    }
    index
}

fn index_arguments(
    index: &mut SettingIndex,
    root: &'static str,
    owner: &'static str,
    one: &ArgumentSchema,
) {
    let defaults = (one.defaults)().text;
    let tree = SyntaxTree::parse(&defaults).ok().map(|tree| tree.root);
    SchemaWalker { defaults: &defaults, owner }.visit(index, &[root], (one.form)(), tree.as_ref());
}

/// Traverses the settings schema of one protocol, workload or section.
#[derive(Clone, Copy)]
struct SchemaWalker<'a> {
    /// The text that default values are read from.
    defaults: &'a str,
    owner: &'static str,
}

impl SchemaWalker<'_> {
    /// Recursively adds the settings and variants of a schema to the index.
    fn visit(
        self,
        index: &mut SettingIndex,
        path: &[&'static str],
        form: SettingsSchema,
        node: Option<&SyntaxNode>,
    ) {
        if path.len() > DEPTH_MAX {
            return;
        }
        match form {
            SettingsSchema::Fields(settings) => {
                for &setting in settings {
                    let value = node.and_then(|node| node.field(self.defaults, setting.name));
                    let path = [path, &[setting.name]].concat();
                    self.visit(index, &path, (setting.form)(), value);
                    let default = value.map(|value| settings::compact(value.text(self.defaults)));
                    index.settings.push(IndexedSetting {
                        setting,
                        path,
                        owner: self.owner,
                        default,
                    });
                }
            }
            SettingsSchema::Choices(choices) => {
                for &choice in choices {
                    let owner = self.owner;
                    index.values.push(IndexedVariant { choice, path: path.to_vec(), owner });
                    self.visit(index, path, choice.holds, None);
                }
            }
            SettingsSchema::List(inner)
            | SettingsSchema::Map(inner)
            | SettingsSchema::Optional(inner)
            | SettingsSchema::Within(inner, _) => {
                self.visit(index, path, inner(), node);
            }
            SettingsSchema::Tuple(_) | SettingsSchema::One(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_of_several_variants_is_listed_once() {
        let text = page(&Registry::built_in(), "sentence").expect("rules have a sentence");
        assert_eq!(text.matches("Rules.sentence").count(), 1, "{text}");
    }
}
