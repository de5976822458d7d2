//! The flow of fields through a `Program` action.
//!
//! The program's code is opaque, so any field that it knows may reach anything that it may use. It
//! knows the handler's fields, those that it declares, its database's columns and its calls' results.

use super::{Flow, Sink};
use crate::{
    protocols::system::{compile::events::FieldSet, model::values::TOKEN},
    sql::Verb,
};

impl Flow<'_> {
    pub(super) fn run_program(&mut self, index: usize, fields: &mut FieldSet) {
        let model = self.model;
        let program = &self.model.programs[index];
        let tables = || model.tables.iter().filter(|(_, it)| program.uses_database(it.database));
        fields.is_open |= model.has_application;
        program.fields.iter().for_each(|&field| fields.add(field));
        tables().for_each(|(&table, _)| _ = fields.absorb(&self.row(table)));
        for callee in &program.calls {
            fields.absorb(&self.get(Sink::Handler(callee.operation)));
        }
        if !model.leases.is_empty() {
            fields.add(*TOKEN);
        }
        let caches = model.caches.iter().map(|cache| (cache.name, cache.settings.key));
        for (store, key) in caches.chain(model.leases.iter().map(|it| (it.name, it.settings.key))) {
            let mut sent = fields.clone();
            sent.add(key);
            self.feed(Sink::Store(store), &sent);
        }
        for (&table, _) in tables().filter(|(_, table)| table.stream_topic.is_none()) {
            self.feed(Sink::Row(table), fields);
            self.access(table, &["inserted", "updated", "deleted"], fields);
        }
        if let Some((database, _)) = program.database
            && let Some(schema) = &model.schemas[database]
        {
            let writes = |table| [Verb::Insert, Verb::Update, Verb::Delete].map(|it| (table, it));
            self.write_schema_tables(
                database,
                (0..schema.tables().len()).flat_map(writes).collect(),
            );
        }
        program.calls.iter().for_each(|&callee| self.call(callee, fields));
        for event in program.publishes.iter().chain(&program.enqueues) {
            self.publish(event.topic, event.name, fields, true);
        }
        for &name in &program.emits {
            self.feed(Sink::Emitted(name, "A handler emits it."), fields);
        }
    }
}
