//! Tells the tally which rows and keys each execution uses, so that a sweep knows what was contended.
//!
//! ```text
//!   a statement · a keyed action · a cache · a lease · a provider's objects ──▶ store, use, items
//! ```
//!
//! A use counts when it is sent, so one that waits for a lock overlaps the lock's holder.

use super::{Service, Waiter};
use crate::{
    base::items::{ItemUse, Items},
    engine::observe::contention::{Contention, ExecutionId},
    sql::{Schema, written_selection},
    system::{
        components::{Ctx, model},
        model::{
            Component, Model,
            messages::{Request, session::Statement, stores::CacheCommand},
            op::Op,
            route::Route,
            values::topic_of,
        },
        prelude::*,
    },
};

pub(super) struct ItemUses<'a> {
    contention: &'a mut Contention,
    execution: ExecutionId,
    model: &'a Model,
}

impl<'a> ItemUses<'a> {
    /// Returns `None` if the node has crashed within the handler.
    pub(super) fn of(task: u64, ctx: &'a mut Ctx<'_>) -> Option<Self> {
        let execution = (ctx.me(), task);
        let model = model(ctx);
        Some(Self { contention: &mut ctx.tally()?.contention, execution, model })
    }

    pub(super) fn end(self) {
        self.contention.end_execution(self.execution);
    }

    fn add_key(&mut self, store: Symbol, kind: ItemUse, key: Symbol, fields: &Fields) {
        self.contention
            .add_use(self.execution, store, kind, &|| Items::with_key(key, fields.get(key)));
    }

    pub(super) fn add_statement(mut self, statement: &Statement, database: usize) {
        let schema = self.model.schemas[database].as_deref();
        self.add_ops(&statement.ops, &statement.context.fields, schema, |_| true);
    }

    pub(super) fn add_request(mut self, route: Route, request: &Request) {
        let model = self.model;
        let node = route.nodes.iter().next().expect("a component has a node");
        match (request, model.nodes[usize::from(node.0)].1) {
            (Request::Transaction(transaction), Component::Database(index)) => {
                // Nothing comes between the operations of one request, so its reads precede no write.
                let schema = model.schemas[index].as_deref();
                let fields = &transaction.context.fields;
                self.add_ops(&transaction.ops, fields, schema, |kind| kind != ItemUse::Read);
                self.add_ops(&transaction.ops, fields, None, |kind| kind == ItemUse::Read);
            }
            (Request::Cache(request), Component::Cache(index)) => {
                let cache = &model.caches[index];
                let kind = if request.command == CacheCommand::Get {
                    ItemUse::Read
                } else {
                    ItemUse::Write
                };
                self.add_key(cache.name, kind, cache.settings.key, &request.fields);
            }
            (Request::Lease(request), Component::Lease(index)) => {
                let leases = &model.leases[index];
                for kind in [ItemUse::Read, ItemUse::Write] {
                    self.add_key(leases.name, kind, leases.settings.key, &request.fields);
                }
            }
            (Request::Call(call), Component::External(_)) => {
                match model.operation(call.operation).external().and_then(|external| external.reads)
                {
                    Some((objects, key)) => {
                        self.add_key(objects, ItemUse::Read, key, &call.context.fields)
                    }
                    None => self.contention.add_use(
                        self.execution,
                        call.operation,
                        ItemUse::Insert,
                        &Items::default,
                    ),
                }
            }
            _ => {}
        }
    }

    /// Adds the keyed operations that `is_wanted` accepts and, with a schema, all SQL.
    fn add_ops<'o>(
        &mut self,
        ops: &'o [Op],
        mut fields: &'o Fields,
        schema: Option<&Schema>,
        is_wanted: impl Fn(ItemUse) -> bool,
    ) {
        let Self { execution, model, .. } = *self;
        for op in ops {
            match (op, schema) {
                (Op::Fields(next), _) => fields = next,
                (Op::Sql(sql) | Op::Query(sql), Some(schema)) => {
                    sql.visit_selections(schema, fields, &mut |table, kind, items| {
                        self.contention.add_use(execution, table, kind, items)
                    });
                }
                (Op::Wire(request), Some(schema)) => {
                    let (tables, is_write) = request.content.tables(schema);
                    let (write, items) = written_selection(&request.content.whole_text());
                    let kind = if is_write { write } else { ItemUse::Read };
                    tables.into_iter().for_each(|table| {
                        self.contention.add_use(execution, table, kind, &|| items)
                    });
                }
                _ => {
                    if let Some((table, kind)) = op.keyed_use().filter(|(_, kind)| is_wanted(*kind))
                    {
                        let items = || {
                            let key = model.table(table).key;
                            Items::with_key(key, fields.get(key))
                        };
                        self.contention.add_use(execution, table, kind, &items);
                    }
                }
            }
        }
    }
}

impl Service {
    /// Adds the requests that the program has sent, from the call with the id `first` on.
    pub(super) fn add_uses_of_program(&self, first: u64, ctx: &mut Ctx<'_>) {
        for (call, waiter, route, request) in self.client.calls_from(first) {
            let fields = match (waiter, request) {
                (Waiter::Program(_), Request::Transaction(it)) => &it.context.fields,
                (Waiter::Program(_), Request::Call(it)) => &it.context.fields,
                (Waiter::Program(_), Request::Cache(it)) => &it.fields,
                (Waiter::Program(_), Request::Lease(it)) => &it.fields,
                _ => continue,
            };
            // A call whose task is in doubt counts as an execution of its own, which hides no overlap.
            let mut senders = self
                .tasks
                .iter()
                .filter(|(_, task)| topic_of(&task.context.fields) == topic_of(fields));
            let task = if let (Some((task, _)), None) = (senders.next(), senders.next()) {
                *task
            } else {
                call.0
            };
            if let Some(uses) = ItemUses::of(task, ctx) {
                uses.add_request(route, request);
            }
        }
    }
}
