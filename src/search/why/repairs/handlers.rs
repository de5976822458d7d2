//! The actions of a system's blueprint, with their neighbours and the overrides that edit them.
//!
//! A repair is an override of the scenario's text, so the rest of that text stays as it is written.

use super::super::Override;
use crate::{
    base::{symbol::Symbol, text::source::indentation},
    vocabulary::blueprint::{
        actions::{self, ActionKind, Code, Handler, List, ListRole},
        sql_text::SqlText,
    },
};
use std::ops::Deref;

#[derive(Clone, Copy)]
pub(super) struct Action<'a> {
    /// The scenario.
    pub(super) text: &'a str,
    code: &'a Code,
    id: usize,
}

impl Deref for Action<'_> {
    type Target = actions::Action;

    fn deref(&self) -> &Self::Target {
        &self.code.actions[self.id]
    }
}

/// Returns the actions that a handler runs itself, those of a list before those of the lists in it.
pub(super) fn actions_of<'a>(
    handler: &Handler,
    code: &'a Code,
    text: &'a str,
) -> impl Iterator<Item = Action<'a>> + use<'a> {
    let is_own = |id: &usize| code.enclosing(*id).all(|list| list.role != ListRole::SagaEnd);
    handler.actions.clone().filter(is_own).map(move |id| Action { text, code, id })
}

pub(super) fn service_path(handler: &Handler) -> String {
    format!("protocol.services.{}", handler.service)
}

impl<'a> Action<'a> {
    fn at(self, id: usize) -> Self {
        Self { id, ..self }
    }

    fn list(self) -> &'a List {
        &self.code.lists[self.list]
    }

    fn position(self) -> usize {
        self.id - self.list().actions.start
    }

    pub(super) fn handler(self) -> &'a Handler {
        self.code.handler_of(self.id)
    }

    pub(super) fn sql(self) -> Option<&'a SqlText> {
        self.code.actions[self.id].statement.as_ref()
    }

    pub(super) fn source(self) -> &'a str {
        self.span.of(self.text)
    }

    pub(super) fn path(self) -> String {
        self.code.path_of(self.id)
    }

    pub(super) fn is_transaction(self) -> bool {
        matches!(self.kind, ActionKind::Transaction)
    }

    /// Returns the table of a keyed action.
    pub(super) fn table(self) -> Option<Symbol> {
        if let ActionKind::Row { table, .. } = self.kind { Some(table) } else { None }
    }

    fn ancestors(self) -> impl Iterator<Item = Self> {
        self.code.ancestors(self.id).map(move |id| self.at(id))
    }

    /// Returns the enclosing transaction.
    pub(super) fn transaction(self) -> Option<Self> {
        self.ancestors().find(|outer| outer.is_transaction())
    }

    pub(super) fn shares_transaction_with(self, other: Self) -> bool {
        self.transaction().zip(other.transaction()).is_some_and(|(own, other)| own.id == other.id)
    }

    pub(super) fn is_in_try(self) -> bool {
        self.ancestors().any(|outer| matches!(outer.kind, ActionKind::Try))
    }

    pub(super) fn is_write(self) -> bool {
        !self.writes.is_empty()
    }

    /// Whether it is a write or a transaction with one.
    pub(super) fn commits(self) -> bool {
        self.is_write() || self.is_transaction() && self.within().any(Self::is_write)
    }

    pub(super) fn earlier(self) -> impl DoubleEndedIterator<Item = Self> {
        (self.list().actions.start..self.id).map(move |id| self.at(id))
    }

    pub(super) fn later(self) -> impl DoubleEndedIterator<Item = Self> {
        (self.id + 1..self.list().actions.end).map(move |id| self.at(id))
    }

    /// Returns all actions of its handler.
    pub(super) fn all(self) -> impl Iterator<Item = Self> {
        actions_of(self.handler(), self.code, self.text)
    }

    /// Returns the actions within this one, at any depth.
    pub(super) fn within(self) -> impl Iterator<Item = Self> {
        self.all().filter(move |inner| inner.ancestors().any(|outer| outer.id == self.id))
    }

    /// Returns the actions directly within this one.
    pub(super) fn body(self) -> impl Iterator<Item = Self> {
        self.all().filter(move |inner| inner.list().parent == Some(self.id))
    }

    /// Returns the actions of one of its lists.
    pub(super) fn branch(self, role: ListRole) -> impl Iterator<Item = Self> {
        self.body().filter(move |inner| inner.list().role == role)
    }

    /// Returns the actions within this one and the later ones of its list, at any depth.
    pub(super) fn following(self) -> impl Iterator<Item = Self> {
        self.within().chain(self.later().flat_map(|next| [next].into_iter().chain(next.within())))
    }

    pub(super) fn replace(self, action: String) -> Override {
        (self.path(), action)
    }

    pub(super) fn remove(self) -> Override {
        self.replace("None".to_owned())
    }

    pub(super) fn insert_before(self, action: String) -> Override {
        (self.code.path_before(self.id), action)
    }

    pub(super) fn insert_after(self, action: String) -> Override {
        (format!("{}[+{}]", self.list().path, self.position() + 1), action)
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
        let rest = || (self.id + 1..=last.id).map(|id| self.at(id));
        let mut actions = vec![first];
        for action in rest() {
            // Transactions do not nest, so an inner one becomes part of the new one.
            match action.is_transaction() {
                true => actions.extend(action.body().map(|inner| inner.source().to_owned())),
                false => actions.push(action.source().to_owned()),
            }
        }
        let body = match indentation(self.text, self.span.start) {
            Some(indent) => {
                let rows: String =
                    actions.iter().map(|row| format!("\n{indent}    {row},")).collect();
                format!("{rows}\n{indent}")
            }
            None => actions.join(", "),
        };
        let removals = rest().rev().map(Action::remove);
        removals.chain([self.replace(format!("Transaction([{body}])"))]).collect()
    }
}
