//! Finds the full path of a setting that `--set` names without its section.
//!
//! ```text
//!   participants ──▶ protocol.participants        isolation ──▶ protocol.databases.db.isolation
//! ```
//!
//! The scenario's syntax and its schemas are walked together: the syntax has the user's names, and the
//! schemas have the settings that the file omits.

use crate::{
    base::{
        order::Order as _,
        settings::{ArgumentSchema, SettingsSchema},
        text::source::{SyntaxKind, SyntaxNode, SyntaxTree},
    },
    checkers,
    engine::sim::runner::ProtocolFactory,
    protocols::workload,
    scenario::{model::SECTIONS, registry::Registry},
};

/// The maximum depth of the settings below a value that the file has.
const OMITTED_DEPTH_MAX: usize = 3;

/// Returns the paths in a scenario that `wrong` may stand for, the shortest first.
pub(crate) fn full_paths(registry: &Registry, text: &str, wrong: &str) -> Vec<String> {
    let Ok(SyntaxTree { root, .. }) = SyntaxTree::parse(text) else { return Vec::new() };
    let mut walker = Walker { text, paths: Vec::new() };
    let schema_in = |all: &[ArgumentSchema], name: &str| {
        all.iter().find(|known| known.name == name).map(|known| (known.form)())
    };
    // Only `explore` adds the bounds of a search, whose names resemble those of settings.
    let addable = SECTIONS.iter().filter(|it| it.name != crate::scenario::search_bounds::SECTION);
    for section in addable.filter(|section| root.field(text, section.name).is_none()) {
        walker.visit(section.name, Some((section.form)()), None, 0);
    }
    for field in root.fields() {
        let name = field.name(text);
        let kind = field.value.name(text).unwrap_or_default();
        let schema = match name {
            "protocol" => {
                let protocol = registry.nameable_protocols().find(|known| known.name() == kind);
                protocol.and_then(ProtocolFactory::settings)
            }
            "workload" => schema_in(workload::SETTINGS, kind),
            "checks" => {
                for check in field.value.items() {
                    let kind = check.name(text).unwrap_or_default();
                    let schema = schema_in(checkers::SETTINGS, kind);
                    walker.visit(&format!("checks.{kind}"), schema, Some(check), 0);
                }
                continue;
            }
            _ => schema_in(SECTIONS, name),
        };
        walker.visit(name, schema, Some(&field.value), 0);
    }
    walker.matches(wrong)
}

struct Walker<'t> {
    text: &'t str,
    paths: Vec<String>,
}

impl Walker<'_> {
    /// `omitted` is the number of the last segments of `path` that the file lacks.
    fn visit(
        &mut self,
        path: &str,
        schema: Option<SettingsSchema>,
        node: Option<&SyntaxNode>,
        omitted: usize,
    ) {
        let text = self.text;
        let inner = match schema {
            Some(SettingsSchema::Optional(inner) | SettingsSchema::Within(inner, _)) => {
                return self.visit(path, Some(inner()), node, omitted);
            }
            Some(SettingsSchema::Choices(choices)) => {
                let name = node.and_then(|node| node.name(text));
                let choice = choices.iter().find(|choice| Some(choice.name) == name);
                return self.visit(path, choice.map(|choice| choice.holds), node, omitted);
            }
            Some(SettingsSchema::Fields(settings)) if omitted < OMITTED_DEPTH_MAX => {
                for setting in settings {
                    let value = node.and_then(|node| node.field(text, setting.name));
                    let omitted = omitted + usize::from(value.is_none());
                    let path = format!("{path}.{}", setting.name);
                    self.visit(&path, Some((setting.form)()), value, omitted);
                }
                return self.paths.push(path.to_owned());
            }
            // `Calls([…])` has the schema of its only argument.
            Some(SettingsSchema::List(_) | SettingsSchema::Map(_))
                if node.is_some_and(|node| matches!(node.kind, SyntaxKind::Tuple(_))) =>
            {
                schema
            }
            Some(SettingsSchema::List(inner) | SettingsSchema::Map(inner)) => Some(inner()),
            _ => None,
        };
        self.paths.push(path.to_owned());
        let Some(node) = node else { return };
        for field in node.fields() {
            self.visit(&format!("{path}.{}", field.name(text)), None, Some(&field.value), 0);
        }
        for (index, item) in node.items().iter().enumerate() {
            self.visit(&format!("{path}[{index}]"), inner, Some(item), 0);
        }
        if let SyntaxKind::Map(entries) = &node.kind {
            for (key, value) in entries {
                let key = key.string(text).unwrap_or(key.text(text));
                self.visit(&format!("{path}.{key}"), inner, Some(value), 0);
            }
        }
    }

    /// Returns the paths that share the most last segments with `wrong`.
    fn matches(mut self, wrong: &str) -> Vec<String> {
        let shared = |path: &str| {
            path.rsplit('.').zip(wrong.rsplit('.')).take_while(|(own, other)| own == other).count()
        };
        let most = self.paths.iter().map(|path| shared(path)).max().unwrap_or(0).max(1);
        self.paths.retain(|path| shared(path) == most && path != wrong);
        self.paths.order_by_key(|path| path.matches(['.', '[']).count());
        self.paths
    }
}
