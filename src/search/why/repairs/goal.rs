//! What a repair must achieve: the violated rule, and the fields that identify one piece of work.
//!
//! Both come from the scenario's checks and workload, which are no part of a system's blueprint.

use crate::{
    base::text::source::{SyntaxKind, SyntaxNode, SyntaxTree},
    vocabulary::blueprint::{Blueprint, architecture::LinkKind, sql_text::SqlText},
};

pub(super) struct Goal<'a> {
    text: &'a str,
    tree: &'a SyntaxTree,
    /// The violated rule, if the property is one.
    rule: Option<&'a SyntaxNode>,
}

impl<'a> Goal<'a> {
    pub(super) fn new(text: &'a str, tree: &'a SyntaxTree, property: &str) -> Self {
        let mut goal = Self { text, tree, rule: None };
        let mut rules = goal.entries_within("checks").into_iter();
        let name = property.strip_prefix("rules.");
        goal.rule = rules.find(|(key, _)| Some(*key) == name).map(|(_, rule)| rule);
        goal
    }

    /// Returns the entries of all maps within a section of the scenario, outermost first.
    fn entries_within(&self, section: &str) -> Vec<(&'a str, &'a SyntaxNode)> {
        let mut nodes = Vec::from_iter(self.tree.root.field(self.text, section));
        let mut visited = 0;
        let mut found = Vec::new();
        while let Some(&node) = nodes.get(visited) {
            nodes.extend(node.children());
            visited += 1;
            if let SyntaxKind::Map(entries) = &node.kind {
                found.extend(
                    entries.iter().filter_map(|(key, value)| Some((key.string(self.text)?, value))),
                );
            }
        }
        found
    }

    /// Returns the query of the violated rule.
    pub(super) fn query(&self) -> Option<SqlText> {
        SqlText::at(self.text, self.rule?.field(self.text, "no_rows")?.span)
    }

    /// Returns the violated rule, if it forbids duplicates.
    pub(super) fn duplicates_rule(&self) -> Option<&'a SyntaxNode> {
        self.rule.filter(|rule| rule.name(self.text) == Some("AtMostOnce"))
    }

    /// Returns the fields that identify one piece of work. Deduplicating by any other field would
    /// drop work that only looks repeated.
    pub(super) fn keys(&self, system: &Blueprint) -> Vec<&'a str> {
        let text = self.text;
        let once = self.duplicates_rule();
        let mut keys = Vec::from_iter(once.and_then(|rule| rule.field(text, "per")?.string(text)));
        let fields = self.entries_within("workload");
        for (name, value) in &fields {
            let is_unique = match value.name(text) {
                Some("Unique") => true,
                Some("Sequence") => fields.iter().filter(|(other, _)| other == name).count() == 1,
                _ => false,
            };
            if is_unique && !keys.contains(name) {
                keys.push(name);
            }
        }
        if keys.is_empty() {
            keys.push("request");
        }
        let has_webhook =
            system.architecture.links.iter().any(|link| link.kind == LinkKind::Webhook);
        if has_webhook {
            keys.push("event_id");
        }
        keys
    }
}
