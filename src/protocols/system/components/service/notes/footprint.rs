//! Notes which items an action reads and writes, and which handlers it starts.
//!
//! ```text
//!   Read("seats") ──▶ reads seats: seat 5      Publish("orders", "Placed") ──▶ starts billing.Placed
//! ```

use crate::{
    base::{
        fields::{Fields, Scalar},
        symbol::Symbol,
    },
    engine::observe::work::{Action, Selection},
    protocols::system::model::{
        Model,
        messages::Invocation,
        op::{Op, RowOp},
    },
    sql::{Schema, Statement, server},
};

/// The feeds that capture a table, each with its topic.
type Captures = Vec<(u16, Symbol)>;

/// Selects the item of a store whose key is the field `key`.
pub(super) fn by_key(store: Symbol, key: Symbol, fields: &Fields) -> Selection {
    let fixed = fields.get(key).map(|value: Scalar| (key, value)).into_iter().collect();
    Selection { fixed, ..Selection::all(store) }
}

/// Adds the tables of a request to a database.
pub(super) fn add_ops(action: &mut Action, ops: &[Op], model: &Model) {
    let mut fields = action.fields.clone();
    for op in ops {
        let (table, read, is_write) = match *op {
            Op::Read(table) | Op::Lock(table) | Op::Row(table, RowOp::Get) => {
                (table, Some(model.table(table).columns.clone()), false)
            }
            Op::Require { table: Some(table), field, .. } => (table, Some(vec![field]), false),
            Op::Add { table: Some(table), field, .. } => (table, Some(vec![field]), true),
            Op::Row(_, RowOp::Expect(_)) => continue,
            Op::Insert(table, _)
            | Op::Update(table, _)
            | Op::Upsert(table, _)
            | Op::Delete(table)
            | Op::Append { stream: table, .. }
            | Op::Row(table, _) => (table, Some(Vec::new()), true),
            _ => {
                match op {
                    Op::Fields(next) => fields = next.clone(),
                    Op::Sql(sql) | Op::Query(sql) => add_statement(action, sql, model),
                    Op::Outbox { topic, name, .. } => {
                        add_consumers(action, *topic, Some(*name), model);
                    }
                    Op::StartSaga(saga) => action.starts.push(model.sagas[*saga].name),
                    _ => {}
                }
                continue;
            }
        };
        let assigned = match op {
            Op::Update(_, values) | Op::Upsert(_, values) | Op::Append { set: values, .. } => {
                values.names().collect()
            }
            Op::Row(_, RowOp::Update(values) | RowOp::Upsert(values)) => {
                values.iter().map(|(name, _)| name).collect()
            }
            _ => read.clone().unwrap_or_default(),
        };
        let selection =
            Selection { columns: read, ..by_key(table, model.table(table).key, &fields) };
        add_table(
            action,
            selection,
            is_write.then_some((assigned, &model.table(table).captures)),
            model,
        );
    }
}

fn add_statement(action: &mut Action, statement: &Statement, model: &Model) {
    let mut databases = model.databases.iter().zip(&model.schemas);
    let own = databases.find(|(database, _)| database.group.members.iter().next() == action.target);
    let Some((_, Some(schema))) = own else { return };
    if statement.for_server().is_some() {
        return add_opaque_statement(action, statement, schema, model);
    }
    for footprint in statement.footprints(schema, &action.fields) {
        let captures = &model.schema_tables[&footprint.table].captures;
        let selection = Selection {
            store: footprint.table,
            fixed: footprint.fixed,
            columns: Some(footprint.columns),
            counts_items: footprint.counts_rows,
        };
        add_table(action, selection, footprint.assigned.map(|columns| (columns, captures)), model);
    }
}

/// Only the tables of a statement for a server are known.
fn add_opaque_statement(
    action: &mut Action,
    statement: &Statement,
    schema: &Schema,
    model: &Model,
) {
    let name = |table: usize| schema.tables()[table].name;
    let written: Vec<Symbol> = statement.writes().iter().map(|(table, _)| name(*table)).collect();
    for &(_, topic) in written.iter().flat_map(|table| &model.schema_tables[table].captures) {
        add_consumers(action, topic, None, model);
    }
    action.tables.extend(statement.reads().into_iter().map(name).chain(written));
    action.fixed = server::equalities(&statement.with_values(&action.fields), schema);
}

/// A write has its assigned columns, and the feeds that capture its table.
/// It reads too, because it depends on its rows.
fn add_table(
    action: &mut Action,
    selection: Selection,
    write: Option<(Vec<Symbol>, &Captures)>,
    model: &Model,
) {
    if !action.tables.contains(&selection.store) {
        action.tables.push(selection.store);
    }
    if let Some((columns, captures)) = write {
        captures.iter().for_each(|&(_, topic)| add_consumers(action, topic, None, model));
        action.writes.push(Selection { columns: Some(columns), ..selection.clone() });
    }
    action.reads.push(selection);
}

/// Adds the handlers of a topic's or queue's messages with this name, or with any name.
pub(super) fn add_consumers(
    action: &mut Action,
    topic: Symbol,
    name: Option<Symbol>,
    model: &Model,
) {
    let handlers = model.services.iter().flat_map(|service| &service.handlers);
    let consumers = handlers.filter(|handler| {
        let source = handler.trigger.source();
        source.is_some_and(|source| source.0 == topic && name.is_none_or(|name| name == source.1))
    });
    action.starts.extend(consumers.map(|handler| handler.name));
}

/// Adds the handler of a call, or the provider's objects and its webhook.
pub(super) fn add_call(action: &mut Action, call: &Invocation, model: &Model) {
    let Some(external) = model.operation(call.operation).external() else {
        return action.starts.push(call.operation);
    };
    action.starts.extend(external.webhook.as_ref().map(|webhook| webhook.callee.operation));
    match external.reads {
        Some((operation, per)) => action.reads.push(by_key(operation, per, &call.context.fields)),
        None => action.writes.push(Selection::all(call.operation)),
    }
}
