//! Tells the tally which rows and keys each execution uses, so that a sweep knows what was contended.
//!
//! ```text
//!   a statement · a keyed action · a cache · a lease · a provider's objects ──▶ store, use, items
//! ```
//!
//! A use counts when it is sent, so one that waits for a lock overlaps the lock's holder.

use crate::{
    base::items::{ItemUse, Items},
    engine::observe::{
        contention::{Contention, ExecutionId},
        work::Selection,
    },
    protocols::system::{
        components::{Ctx, model},
        model::{
            Component, Model,
            messages::{Request, session::Statement, stores::CacheCommand},
            op::Op,
            route::Route,
        },
        prelude::*,
    },
    sql::{Schema, written_selection},
    vocabulary::blueprint::architecture::REDIS_KEY,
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

    pub(super) fn add_redis_keys(mut self, reads: &[Selection], writes: &[Selection]) {
        for read in reads {
            let is_written = writes.iter().any(|write| write.fixed == read.fixed);
            let kind = if is_written { ItemUse::Write } else { ItemUse::Read };
            self.add_key(read.store, kind, REDIS_KEY.into(), &read.fixed);
        }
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
                        self.add_key(objects, ItemUse::Read, key, &call.context.fields);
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
                        self.contention.add_use(execution, table, kind, items);
                    });
                }
                (Op::Wire(request), Some(schema)) => {
                    let (tables, is_write) = request.content.tables(schema);
                    let (write, items) = written_selection(&request.content.whole_text());
                    let kind = if is_write { write } else { ItemUse::Read };
                    tables.into_iter().for_each(|table| {
                        self.contention.add_use(execution, table, kind, &|| items);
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
