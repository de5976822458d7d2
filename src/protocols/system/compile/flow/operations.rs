//! The flow of fields through the operations of a transaction.
//!
//! ```text
//!   fields ──Insert──▶ the table's rows ──Read──▶ fields ──Outbox──▶ the topic's events
//! ```

use super::{Flow, Sink};
use crate::{
    base::symbol::Symbol,
    protocols::system::{
        compile::events::FieldSet,
        model::{
            op::Op,
            values::{REQUEST, TOKEN, VERSION},
        },
        settings::Assignments,
    },
};

impl Flow<'_> {
    fn need_operands(&mut self, values: &Assignments, fields: &FieldSet) {
        for field in values.iter().filter_map(|(_, value)| value.field()) {
            self.need(field, "which a value refers to", fields);
        }
    }

    pub(super) fn run_op(&mut self, op: &Op, fields: &mut FieldSet) {
        match *op {
            Op::Sql(ref statement) | Op::Query(ref statement) => self.run_sql(statement, fields),
            Op::Control(ref control) => self.run_control(control, fields),
            Op::Read(table) | Op::Lock(table) => self.access(table, &[], fields),
            Op::Delete(table) => self.access(table, &["deleted"], fields),
            Op::Insert(table, ref values) | Op::Upsert(table, ref values) => {
                self.need_operands(values, fields);
                self.feed(Sink::Row(table), fields);
                let verbs = ["inserted", "updated"];
                self.access(table, &verbs[..=usize::from(matches!(op, Op::Upsert(..)))], fields);
            }
            Op::Update(table, ref set) | Op::Append { stream: table, ref set, .. } => {
                self.need_operands(set, fields);
                self.access(
                    table,
                    if matches!(op, Op::Update(..)) { &["updated"] } else { &["appended"] },
                    fields,
                );
            }
            Op::Add { table, field, by: operand, .. } => {
                operand
                    .field()
                    .into_iter()
                    .for_each(|field| self.need(field, "which `by` refers to", fields));
                match table {
                    Some(table) => self.access(table, &["updated"], fields),
                    None => self.need(field, "which is added to", fields),
                }
            }
            Op::Require { table, field, is } => {
                is.operand()
                    .field()
                    .into_iter()
                    .for_each(|field| self.need(field, "which the condition refers to", fields));
                let mut tested = if table.is_some() { FieldSet::default() } else { fields.clone() };
                if let Some(table) = table {
                    self.access(table, &[], &mut fields.clone());
                    tested = self.row(table);
                }
                self.need(field, "which is tested", &tested);
            }
            Op::Set(ref values) => {
                self.need_operands(values, fields);
                values.names().for_each(|name| fields.add(name));
            }
            Op::Outbox { topic, name, .. } => self.publish(topic, name, fields, true),
            Op::Fence { lease, key } => {
                self.need(key, &format!("the key of `{lease}`"), fields);
                self.need(*TOKEN, "which `Acquire` sets", fields);
            }
            Op::Once { handler, field, .. } => {
                self.need(field, "the `once_per` key", fields);
                self.emit(handler, "duplicate", "The handler finds its `once_per` key.", fields);
            }
            Op::StartSaga(index) => self.run_saga(index, fields.clone()),
            Op::Owe { .. } | Op::Fields(_) | Op::Row(..) | Op::Wire(_) | Op::Begin => {}
        }
    }

    pub(super) fn row(&self, table: Symbol) -> FieldSet {
        let mut row = self.get(Sink::Row(table));
        let model = self.model.table(table);
        row.absorb(&FieldSet::of(
            [model.key, *VERSION].into_iter().chain(model.columns.iter().copied()),
        ));
        row
    }

    /// Reads a row, and writes it if there are `verbs` for its events.
    pub(super) fn access(&mut self, table: Symbol, verbs: &[&str], fields: &mut FieldSet) {
        let model = self.model.table(table);
        let mut row = self.row(table);
        self.need(model.key, &format!("the key of `{table}`"), fields);
        fields.absorb(&row);
        row.add(*REQUEST);
        for &verb in verbs {
            self.version_of = model.stream_topic.is_none().then_some(table);
            self.emit(table, verb, "A transaction that writes the row commits.", fields);
            let name = match verb {
                "inserted" => "Inserted",
                "deleted" => "Deleted",
                _ => "Updated",
            };
            model
                .captures
                .iter()
                .for_each(|&(_, topic)| self.publish(topic, name.into(), &row, false));
        }
    }
}
