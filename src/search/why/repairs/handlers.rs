//! A view of a `System`'s handlers in the scenario's text, with the path of every action.
//!
//! ```text
//!   protocol.services.shop.handlers[0].do[1][0][2]
//!   └─ System ─┘ └──── Handler ─────┘ └ list ┘└ Action: the third one in a Transaction
//! ```
//!
//! It reads syntax instead of settings, because a repair keeps the user's own text.

use super::{super::Override, sql::Statement};
use crate::base::text::source::{SyntaxKind, SyntaxNode, SyntaxTree, indentation};

/// The fields of a handler or an action that hold lists of actions.
const LISTS: [&str; 5] = ["do", "then", "else", "on_miss", "on_failure"];

/// A scenario whose protocol is a `System`.
pub(super) struct System<'a> {
    pub(super) text: &'a str,
    tree: &'a SyntaxTree,
    /// The violated rule, if the property is one.
    pub(super) rule: Option<&'a SyntaxNode>,
}

impl<'a> System<'a> {
    pub(super) fn new(text: &'a str, tree: &'a SyntaxTree, property: &str) -> Self {
        let mut system = Self { text, tree, rule: None };
        let mut rules = system.entries_within("checks").into_iter();
        let name = property.strip_prefix("rules.");
        system.rule = rules.find(|(key, _)| Some(*key) == name).map(|(_, rule)| rule);
        system
    }

    /// Returns the components of one kind, such as `services`, by name.
    pub(super) fn components(&self, kind: &str) -> Vec<(&'a str, &'a SyntaxNode)> {
        let section = self.tree.find(self.text, &format!("protocol.{kind}"));
        section.map_or_else(|_| Vec::new(), |section| entries(self.text, section))
    }

    /// Returns the entries of all maps within a section of the scenario, outermost first.
    fn entries_within(&self, section: &str) -> Vec<(&'a str, &'a SyntaxNode)> {
        let mut nodes = Vec::from_iter(self.tree.root.field(self.text, section));
        let mut visited = 0;
        while let Some(&node) = nodes.get(visited) {
            nodes.extend(node.children());
            visited += 1;
        }
        nodes.into_iter().flat_map(|node| entries(self.text, node)).collect()
    }

    /// Whether an operation such as `psp.charge` belongs to an external API.
    pub(super) fn is_external(&self, operation: &str) -> bool {
        self.components("externals")
            .iter()
            .any(|(name, _)| operation.split('.').next() == Some(*name))
    }

    /// Returns the violated rule, if it forbids duplicates.
    pub(super) fn duplicates_rule(&self) -> Option<&'a SyntaxNode> {
        self.rule.filter(|rule| rule.name(self.text) == Some("AtMostOnce"))
    }

    /// Returns the fields that identify one piece of work. Deduplicating by any other field would
    /// drop work that only looks repeated.
    pub(super) fn keys(&self) -> Vec<&'a str> {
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
        keys.extend(keys.is_empty().then_some("request"));
        let mut externals = self.components("externals").into_iter();
        let has_webhook = externals.any(|(_, api)| api.text(text).contains("webhook"));
        keys.extend(has_webhook.then_some("event_id"));
        keys
    }

    pub(super) fn handlers(&self) -> Vec<Handler<'a>> {
        let (text, mut handlers) = (self.text, Vec::new());
        for (service_name, service) in self.components("services") {
            let service_path = format!("protocol.services.{service_name}");
            let nodes = service.field(text, "handlers").map_or(&[][..], SyntaxNode::items);
            for (index, node) in nodes.iter().enumerate() {
                let trigger = node.field(text, "on");
                let name = trigger.and_then(|it| it.items().last().or(it.field(text, "name")));
                let name = name.and_then(|name| name.string(text)).unwrap_or_default();
                let path = format!("{service_path}.handlers[{index}]");
                let mut lists = Vec::new();
                collect_lists(text, (&path, node), &Scope::default(), &mut lists);
                handlers.push(Handler {
                    text,
                    service_name,
                    service_path: service_path.clone(),
                    service,
                    name: format!("{service_name}.{name}"),
                    path,
                    node,
                    lists,
                });
            }
        }
        handlers
    }
}

fn entries<'a>(text: &'a str, node: &'a SyntaxNode) -> Vec<(&'a str, &'a SyntaxNode)> {
    let SyntaxKind::Map(entries) = &node.kind else { return Vec::new() };
    entries.iter().filter_map(|(key, value)| Some((key.string(text)?, value))).collect()
}

/// Appends the lists within a handler or an action, each before those that it contains.
fn collect_lists<'a>(
    text: &str,
    (path, node): (&str, &'a SyntaxNode),
    scope: &Scope,
    lists: &mut Vec<ActionList<'a>>,
) {
    let body = node.items().first().filter(|_| node.name(text) == Some("Transaction"));
    let body = body.map(|list| (format!("{path}[0]"), list));
    let named = LISTS.iter().filter_map(|it| Some((format!("{path}.{it}"), node.field(text, it)?)));
    for (path, list) in body.into_iter().chain(named) {
        lists.push(ActionList { path: path.clone(), actions: list.items(), scope: scope.clone() });
        for (index, action) in list.items().iter().enumerate() {
            let mut scope = scope.clone();
            match action.name(text) {
                Some("Transaction") => scope.transaction = Some((path.clone(), index)),
                Some("Try") => scope.is_in_try = true,
                _ => {}
            }
            collect_lists(text, (&format!("{path}[{index}]"), action), &scope, lists);
        }
    }
}

pub(super) struct Handler<'a> {
    pub(super) text: &'a str,
    pub(super) service_name: &'a str,
    pub(super) service_path: String,
    pub(super) service: &'a SyntaxNode,
    /// Such as `shop.checkout`.
    pub(super) name: String,
    pub(super) path: String,
    pub(super) node: &'a SyntaxNode,
    lists: Vec<ActionList<'a>>,
}

impl Handler<'_> {
    /// Returns all actions, those of a list before those of the lists within it.
    pub(super) fn actions(&self) -> impl Iterator<Item = Action<'_>> {
        self.lists.iter().flat_map(move |list| {
            let nodes = list.actions.iter().enumerate();
            nodes.map(move |(index, node)| Action { handler: self, list, index, node })
        })
    }
}

struct ActionList<'a> {
    path: String,
    actions: &'a [SyntaxNode],
    scope: Scope,
}

/// The actions around a list.
#[derive(Clone, Default)]
struct Scope {
    /// The list and the index of the enclosing transaction.
    transaction: Option<(String, usize)>,
    is_in_try: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Action<'a> {
    pub(super) handler: &'a Handler<'a>,
    list: &'a ActionList<'a>,
    index: usize,
    pub(super) node: &'a SyntaxNode,
}

impl<'a> Action<'a> {
    pub(super) fn name(self) -> &'a str {
        self.node.name(self.handler.text).unwrap_or_default()
    }

    pub(super) fn source(self) -> &'a str {
        self.node.text(self.handler.text)
    }

    pub(super) fn path(self) -> String {
        format!("{}[{}]", self.list.path, self.index)
    }

    /// Returns a positional argument that is a string.
    pub(super) fn argument(self, index: usize) -> Option<&'a str> {
        self.node.items().get(index)?.string(self.handler.text)
    }

    /// Returns a named argument that is a string.
    pub(super) fn field(self, name: &str) -> Option<&'a str> {
        self.node.field(self.handler.text, name)?.string(self.handler.text)
    }

    /// Returns the entries of the map that is the last argument, if their values are strings.
    pub(super) fn assignments(self) -> Vec<(&'a str, &'a str)> {
        let text = self.handler.text;
        let entries = self.node.items().last().into_iter().flat_map(|map| entries(text, map));
        entries.filter_map(|(name, value)| Some((name, value.string(text)?))).collect()
    }

    /// Returns the column that an update sets to this value.
    pub(super) fn column_set_to(self, value: &str) -> Option<&'a str> {
        let is_update = matches!(self.name(), "Update" | "Upsert");
        self.assignments().into_iter().find(|it| is_update && it.1 == value).map(|it| it.0)
    }

    /// Returns the actions of a `Transaction`.
    pub(super) fn body(self) -> &'a [SyntaxNode] {
        self.node.items().first().map_or(&[][..], SyntaxNode::items)
    }

    /// Returns the table of a keyed action.
    pub(super) fn table(self) -> Option<&'a str> {
        match self.name() {
            "Read" | "Lock" | "ReadStandby" | "Insert" | "Update" | "Upsert" | "Delete" => {
                self.argument(0)
            }
            _ => self.field("table"),
        }
    }

    pub(super) fn written_table(self) -> Option<&'a str> {
        self.table().or_else(|| Statement::of(self)?.target()).filter(|_| self.is_write())
    }

    pub(super) fn reads(self, table: &str) -> bool {
        let is_named =
            self.table() == Some(table) || Statement::of(self).is_some_and(|it| it.mentions(table));
        is_named && !self.is_write()
    }

    /// Returns the list and the index of the enclosing transaction.
    pub(super) fn transaction(self) -> Option<(&'a str, usize)> {
        self.list.scope.transaction.as_ref().map(|(list, index)| (list.as_str(), *index))
    }

    pub(super) fn is_in_try(self) -> bool {
        self.list.scope.is_in_try
    }

    pub(super) fn is_write(self) -> bool {
        match self.name() {
            "Insert" | "Update" | "Upsert" | "Delete" | "Append" => true,
            "Add" => self.table().is_some(),
            _ => Statement::of(self).is_some_and(|statement| !statement.is("SELECT")),
        }
    }

    /// Whether it is a write or a transaction with one.
    pub(super) fn commits(self) -> bool {
        self.is_write() || self.name() == "Transaction" && self.within().any(Action::is_write)
    }

    /// Whether others can see it although its transaction has not committed.
    pub(super) fn is_effect(self) -> bool {
        matches!(self.name(), "Publish" | "Enqueue" | "Call" | "CacheInvalidate" | "Reply")
    }

    fn sibling(self, index: usize) -> Self {
        Self { index, node: &self.list.actions[index], ..self }
    }

    pub(super) fn earlier(self) -> impl DoubleEndedIterator<Item = Self> {
        (0..self.index).map(move |index| self.sibling(index))
    }

    pub(super) fn later(self) -> impl DoubleEndedIterator<Item = Self> {
        (self.index + 1..self.list.actions.len()).map(move |index| self.sibling(index))
    }

    /// Returns the actions within this one, at any depth.
    pub(super) fn within(self) -> impl Iterator<Item = Self> {
        let outer = self.node.span;
        let actions = self.handler.actions();
        actions.filter(move |it| outer.start < it.node.span.start && it.node.span.end <= outer.end)
    }

    /// Returns the actions within this one and the later ones of its list, at any depth.
    pub(super) fn following(self) -> impl Iterator<Item = Self> {
        self.within().chain(self.later().flat_map(|it| [it].into_iter().chain(it.within())))
    }

    pub(super) fn replace(self, action: String) -> Override {
        (self.path(), action)
    }

    pub(super) fn remove(self) -> Override {
        self.replace("None".to_owned())
    }

    pub(super) fn insert_before(self, action: String) -> Override {
        (format!("{}[+{}]", self.list.path, self.index), action)
    }

    /// Puts another action before this one, in the same transaction.
    pub(super) fn guard_with(self, guard: String) -> Override {
        match self.transaction() {
            Some(_) => self.insert_before(guard),
            None => self.replace(format!("Transaction([{guard}, {}])", self.source())),
        }
    }

    /// Wraps the actions from this one to `last` in a transaction, with `first` in place of this one.
    pub(super) fn wrap_through(self, last: Self, first: String) -> Vec<Override> {
        let rest = || (self.index + 1..=last.index).map(|index| self.sibling(index));
        // Transactions do not nest, so an inner one becomes part of the new one.
        let nodes = rest().flat_map(|it| match it.name() {
            "Transaction" => it.body(),
            _ => std::slice::from_ref(it.node),
        });
        let actions =
            [first].into_iter().chain(nodes.map(|it| it.text(self.handler.text).to_owned()));
        let body = match indentation(self.handler.text, self.node.span.start) {
            Some(indent) => {
                let rows: String = actions.map(|it| format!("\n{indent}    {it},")).collect();
                format!("{rows}\n{indent}")
            }
            None => actions.collect::<Vec<_>>().join(", "),
        };
        let removals = rest().rev().map(Action::remove);
        removals.chain([self.replace(format!("Transaction([{body}])"))]).collect()
    }
}
