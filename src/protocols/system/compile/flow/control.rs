//! The flow of fields through branches, loops and SQL.
//!
//! ```text
//!   fields ──If──┬─ then ─┬──▶ the fields of the branches that reach their end
//!                └─ else ─┘
//! ```
//!
//! A branch does not get the fields that only the other one sets.

use super::Flow;
use crate::{
    base::{
        symbol::Symbol,
        text::diagnostic::{Diagnostic, Severity},
    },
    protocols::system::{
        compile::events::FieldSet,
        model::{
            control::{Control, is_field},
            values::{REASON, REQUEST, ROWS, Reason, SQLSTATE},
        },
    },
    sql::{Statement, Verb},
};
use std::ops::Range;

/// An item of a list with control flow.
pub(super) trait Item {
    fn control(&self) -> Option<&Control>;

    fn run(&self, flow: &mut Flow<'_>, fields: &mut FieldSet);
}

impl Flow<'_> {
    /// Follows a list. Returns false if it always ends in `Refuse` or `Fail`.
    pub(super) fn run_list<T: Item>(&mut self, mut list: &[T], fields: &mut FieldSet) -> bool {
        let mut reaches_end = true;
        while let [first, rest @ ..] = list {
            first.run(self, fields);
            list = rest;
            match first.control() {
                Some(Control::Abort(_)) => {
                    self.unwound.absorb(fields);
                    reaches_end = false;
                }
                Some(&Control::If(_, length)) => {
                    let Some(&Control::Skip(skip)) = rest[length - 1].control() else {
                        unreachable!("a branch ends with a jump")
                    };
                    let mut otherwise = fields.clone();
                    let then_ends = self.run_list(&rest[..length - 1], fields);
                    let else_ends = self.run_list(&rest[length..length + skip], &mut otherwise);
                    match (then_ends, else_ends) {
                        (true, false) => {}
                        (false, true) => *fields = otherwise,
                        _ => _ = fields.absorb(&otherwise),
                    }
                    reaches_end &= then_ends || else_ends;
                    list = &rest[length + skip..];
                }
                Some(&Control::Try { length, .. }) => {
                    self.run_list(&rest[..length], fields);
                    fields.absorb(&self.unwound);
                    fields.add(*REASON);
                    let Some(&Control::EndTry(skip)) = rest[length].control() else {
                        unreachable!("a body ends with `EndTry`")
                    };
                    let outer = std::mem::replace(&mut self.is_on_failure, true);
                    self.run_list(&rest[length + 1..=length + skip], fields);
                    self.is_on_failure = outer;
                    list = &rest[length + 1 + skip..];
                }
                Some(&Control::Loop(_, length)) => {
                    self.run_list(&rest[..length], fields);
                    list = &rest[length..];
                }
                _ => {}
            }
        }
        reaches_end
    }

    fn need_parameters(&mut self, parameters: &[(Symbol, Range<usize>)], fields: &FieldSet) {
        for (name, _) in parameters {
            self.need(*name, "which the SQL refers to", fields);
        }
    }

    pub(super) fn run_control(&mut self, control: &Control, fields: &mut FieldSet) {
        match control {
            Control::If(condition, _) => self.need_parameters(condition.parameters(), fields),
            Control::Abort(reason) => self.check_reason(*reason, fields),
            Control::Let(values) => {
                for (name, expression) in values {
                    self.need_parameters(expression.parameters(), fields);
                    fields.add(*name);
                }
            }
            _ => {}
        }
    }

    /// Warns of an unknown field in `Refuse` or `Fail`. Released scenarios with one must still load.
    fn check_reason(&mut self, reason: Reason, fields: &FieldSet) {
        let Some(field) = reason.field() else { return };
        let errors = self.analysis.errors.len();
        self.need(field, "which gives the reason", fields);
        let unknown = self.analysis.errors.drain(errors..);
        self.analysis
            .warnings
            .extend(unknown.map(|error| Diagnostic { severity: Severity::Warning, ..error }));
    }

    pub(super) fn run_sql(&mut self, statement: &Statement, fields: &mut FieldSet) {
        self.need_parameters(statement.parameters(), fields);
        let columns = statement.columns().iter().copied().filter(|&column| is_field(column));
        columns.chain([*ROWS, *SQLSTATE]).for_each(|name| fields.add(name));
        self.write_schema_tables(self.database, statement.writes());
    }

    /// Declares the events of writes to the tables of a database's schema.
    pub(super) fn write_schema_tables(&mut self, database: usize, writes: Vec<(usize, Verb)>) {
        let model = self.model;
        let schema = model.schemas[database].as_ref().expect("SQL runs on a schema");
        // The triggers and cascades of a real server can write any table.
        let all = |table| [Verb::Insert, Verb::Update, Verb::Delete].map(|verb| (table, verb));
        let writes = if schema.server().is_some() {
            (0..schema.tables().len()).flat_map(all).collect()
        } else {
            writes
        };
        for (table, verb) in writes {
            let table = &schema.tables()[table];
            let row = FieldSet::of(table.known_columns().chain([*REQUEST]));
            let (verb, name) = match verb {
                Verb::Insert => ("inserted", "Inserted"),
                Verb::Update => ("updated", "Updated"),
                Verb::Delete => ("deleted", "Deleted"),
            };
            self.version_of = None;
            self.emit(table.name, verb, "A transaction that writes the row commits.", &row);
            for &(_, topic) in &model.schema_tables[&table.name].captures {
                self.publish(topic, name.into(), &row, false);
            }
        }
    }
}
