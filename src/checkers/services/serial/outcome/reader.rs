//! Builds the outcome of a run from its signals.
//!
//! ```text
//!   named events ──▶ executions · effects      facts of rows ──▶ versions      facts of accesses ──▶ accesses
//! ```

use super::{
    Answer, Effect, End, Entry, Execution, Jump, Outcome, Role, RowWrite, StaleRead, Values,
    WrittenRow,
};
use crate::{
    base::symbol::Symbol,
    checkers::prelude::*,
    engine::events::{
        custom::DecodedValue,
        named::{EventValue, NamedEvent},
    },
    sql,
    vocabulary::{
        accesses::{AccessBegan, AccessEnded, DelayEnded, ExecutionBegan},
        blueprint::{
            Blueprint,
            actions::TriggerKind,
            architecture::ComponentKind,
            events::{EventKind, is_data},
            schedule::{
                COOKIE, COUNTED, EXCEPTION, FILLED, ITEM, MARKUP, ORIGINAL, REMOVED, STALE, STORED,
                TEXT, UNCHANGED,
            },
        },
        system::{RowChanged, RowCommitted, ScheduleEnded},
    },
};
use std::collections::BTreeMap;

impl Outcome {
    /// `catalog` must be that of a system.
    pub(crate) fn of(signals: &[Signal], catalog: &Catalog) -> Self {
        let mut reader = Reader {
            catalog,
            system: catalog.blueprint().expect("only a system has an outcome"),
            outcome: Self::default(),
            row_event: None,
            parts: Vec::new(),
            first_rows: BTreeMap::new(),
        };
        let mut decoder = FactDecoder::default();
        for signal in signals {
            if let SignalKind::Booted(node) = signal.what {
                reader.outcome.lose_executions(node);
            }
            if let Some(value) = decoder.feed(signal).filter(|value| !value.replayed) {
                reader.read(&value);
            }
        }
        reader.outcome
    }
}

/// The event of a written row.
#[derive(Clone, Copy)]
struct RowEvent {
    kind: EventKind,
    request: Option<u32>,
    signal: Signal,
}

struct Reader<'a> {
    catalog: &'a Catalog,
    system: &'a Blueprint,
    outcome: Outcome,
    /// The latest event of a row, which directly precedes its facts.
    row_event: Option<RowEvent>,
    /// The earlier parts of a long row.
    parts: Vec<i64>,
    /// The first rows of each written SQL table, by their hidden ids.
    first_rows: BTreeMap<&'static str, Table<u64, sql::Row>>,
}

fn data(fields: impl IntoIterator<Item = (Symbol, impl ToString)>) -> Values {
    let data = fields.into_iter().filter(|(name, _)| is_data(*name));
    data.map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

fn field(event: &NamedEvent, name: &str) -> Option<EventValue> {
    event.fields.iter().find(|(own, _)| own.as_str() == name).map(|(_, value)| value.clone())
}

fn request_of(event: &NamedEvent) -> Option<u32> {
    let EventValue::Int(number) = field(event, "request")? else { return None };
    number.try_into().ok()
}

/// Removes the fields `name.0`, `name.1` and so on, and returns their values.
fn take_numbered(fields: &mut Values, name: &str) -> Vec<String> {
    (0..).map_while(|index: usize| fields.remove(&format!("{name}.{index}"))).collect()
}

/// Removes the parts of a text answer from the other fields, and joins them.
fn take_text(fields: &mut Values) -> Option<String> {
    let parts = take_numbered(fields, TEXT);
    let markup = fields.remove(MARKUP).map(|digest| format!("\n{digest}")).unwrap_or_default();
    (!parts.is_empty()).then(|| parts.concat() + &markup)
}

impl Reader<'_> {
    fn read(&mut self, value: &DecodedValue) {
        if let Some(event) = NamedEvent::decode(&value.said) {
            self.read_event(&event, value.node, value.signal);
        } else if let Some(change) = value.said.decode::<RowChanged>() {
            self.read_sql_row(&change);
        } else if let Some(write) = value.said.decode::<RowCommitted>() {
            self.read_keyed_row(&write);
        } else if let Some(began) = value.said.decode::<ExecutionBegan>() {
            self.outcome.begin_execution(value.node, &began);
        } else if let Some(began) = value.said.decode::<AccessBegan>() {
            self.outcome.begin_access(value.node, began, value.signal);
        } else if let Some(ended) = value.said.decode::<AccessEnded>() {
            self.outcome.end_access(value.node, ended, value.signal);
        } else if let Some(DelayEnded { skipped }) = value.said.decode() {
            let skipped = Duration::from_nanos(skipped);
            self.outcome.jumps.push(Jump { skipped, node: value.node, signal: value.signal });
        } else if let Some(ended) = value.said.decode::<ScheduleEnded>() {
            self.outcome.is_complete = true;
            self.outcome.cut_holds = ended.cut_holds;
            self.outcome.idle_ticks = ended.idle_ticks;
        }
    }

    fn read_event(&mut self, event: &NamedEvent, node: NodeId, signal: Signal) {
        use {ComponentKind::*, EventKind::*};
        let role = self.catalog.roles[usize::from(self.catalog.role_of[usize::from(node.0)])];
        let component = self.system.architecture.components.iter().find(|it| it.role == role);
        let (owner, kind) = self.catalog.event_kind(event.name);
        let is_emitted = self.system.user_events.contains(&event.name);
        match (component.map(|component| component.kind), kind) {
            (_, Inserted | Updated | Deleted) => {
                self.row_event = Some(RowEvent { kind, request: request_of(event), signal });
            }
            (Some(Service), Started) => self.start(owner, event, node, signal),
            (Some(Service), Succeeded | Refused | Failed) => {
                self.end(owner, kind, event, node, signal);
            }
            (Some(Service), Rejected) => {
                self.start(owner, event, node, signal);
                self.end(owner, kind, event, node, signal);
            }
            (Some(Service), Other) if is_emitted => self.add_effect(event, signal),
            (Some(Cache), _) if field(event, STORED).is_some() => self.add_effect(event, signal),
            (Some(External), _) if self.system.race.operation(event.name).is_some() => {
                self.add_effect(event, signal);
            }
            _ if self.system.race.unreceived.contains(&event.name) => {
                self.add_effect(event, signal);
            }
            _ => {}
        }
    }

    fn start(&mut self, handler: &'static str, event: &NamedEvent, node: NodeId, start: Signal) {
        let mut handlers = self.system.code.handlers.iter();
        let Some(declared) = handlers.find(|it| it.name.as_str() == handler) else { return };
        let request = request_of(event);
        let is_webhook =
            self.system.race.operations.iter().any(|it| it.webhook == Some(declared.name))
                && field(event, "event_id").is_some();
        let role = match declared.trigger {
            _ if self.system.race.settings.check == Some(declared.name) => Role::Check,
            TriggerKind::Event | TriggerKind::Job => Role::Job,
            TriggerKind::Timer => Role::Tick,
            TriggerKind::Boot => Role::Boot,
            TriggerKind::Request if is_webhook => Role::Job,
            TriggerKind::Request => match request.map(|number| self.outcome.request(number)) {
                Some(None) => Role::Request,
                // A client has tried again.
                Some(Some(first)) if first.handler == handler => Role::Request,
                _ => Role::Callee,
            },
        };
        if let (Role::Request, Some(number)) = (role, request) {
            self.outcome.requests.entry(number).or_insert(self.outcome.executions.len());
        }
        let input = data(event.fields.iter().cloned());
        self.outcome.executions.push(Execution {
            handler,
            role,
            request,
            input,
            node,
            racer: None,
            start,
            end: None,
            is_lost: false,
        });
    }

    fn end(
        &mut self,
        handler: &str,
        kind: EventKind,
        event: &NamedEvent,
        node: NodeId,
        signal: Signal,
    ) {
        let text = |name| field(event, name).map(|value| value.to_string());
        let reason = text("reason").filter(|_| kind != EventKind::Succeeded);
        let built_in = &self.system.race.built_in_reasons;
        let is_built_in = reason.as_deref().is_some_and(|reason| built_in.contains(&reason));
        let exception = text(EXCEPTION);
        let sqlstate = text("sqlstate").filter(|_| is_built_in || exception.is_some());
        let answer = Answer { kind, reason, sqlstate };

        let mut fields = data(event.fields.iter().cloned());
        fields.extend(text("rows").map(|count| ("rows".to_owned(), count)));
        let text = take_text(&mut fields);
        let cookies = take_numbered(&mut fields, COOKIE);

        let request = request_of(event);
        let is_own = |it: &&mut Execution| {
            (it.handler, it.node, it.request) == (handler, node, request)
                && it.end.is_none()
                && !it.is_lost
        };
        if let Some(execution) = self.outcome.executions.iter_mut().rfind(is_own) {
            execution.end = Some(End { answer, exception, fields, text, cookies, signal });
        }
    }

    fn add_effect(&mut self, event: &NamedEvent, signal: Signal) {
        let operation = self.system.race.operation(event.name);
        let request = request_of(event);
        let mut values = data(event.fields.iter().cloned());
        let item_name = values.remove(ITEM);
        let item = item_name.as_ref().map(|item| Symbol::new(&format!("{}.{item}", event.name)));
        let name = item.unwrap_or(event.name).as_str();
        if let Some(key) = values.remove(STALE) {
            let column = item_name.unwrap_or_default();
            return self.outcome.stale_reads.push(StaleRead { column, key });
        }
        if let Some(place) = values.remove(COUNTED) {
            let values = Values::from([(COUNTED.to_owned(), place)]);
            return self.outcome.counted_calls.push(Effect { name, request, values, signal });
        }
        if let Some(is_stored) = values.remove(STORED).map(|truth| truth == "true") {
            let entry = Entry {
                is_original: values.remove(ORIGINAL).is_some(),
                is_filled: values.remove(FILLED).is_some(),
                is_removed: values.remove(REMOVED).is_some(),
                is_unchanged: values.remove(UNCHANGED).is_some(),
                write: Effect { name, request, values, signal },
            };
            self.outcome.entries.insert(name, is_stored.then_some(entry));
            return;
        }
        self.outcome.effect_senders.extend(request.map(|request| (request, name)));

        let effect = Effect { name, request, values, signal };
        let effects = &mut self.outcome.effects;
        let undone = operation.and_then(|operation| operation.undoes).map(Symbol::as_str);
        let is_undone =
            |it: &Effect| Some(it.name) == undone && request.is_some() && it.request == request;
        match effects.iter().rposition(is_undone) {
            Some(index) => _ = effects.remove(index),
            None => effects.push(effect),
        }
    }

    fn read_keyed_row(&mut self, write: &RowCommitted) {
        let mut keyed = self.system.tables.iter().flat_map(|database| &database.keyed);
        let Some(table) = keyed.find(|table| table.name == write.table) else { return };
        let key = write.row.get(table.key).expect("a stored row has its key");
        let is_deleted = self.row_event.is_some_and(|event| event.kind == EventKind::Deleted);
        let last = (!is_deleted).then(|| data(write.row.iter()));
        let first = || table.initial.clone().map(|row| data(row.with(table.key, key).iter()));
        self.write(write.table, key.to_string(), first, last);
    }

    fn read_sql_row(&mut self, change: &RowChanged) {
        self.parts.extend(change.values.iter().flatten());
        if 0 < change.parts_left {
            return;
        }
        let parts = std::mem::take(&mut self.parts);
        let mut schemas = self.system.tables.iter().filter_map(|it| it.schema.as_deref());
        let found = schemas.find_map(|schema| {
            Some((schema, schema.tables().iter().position(|it| it.name == change.table)?))
        });
        let (schema, index) = found.expect("a changed table is in a schema");
        let columns = schema.tables()[index].column_names();

        let mut numbers = parts.as_slice();
        let row: Vec<sql::Value> =
            std::iter::from_fn(|| sql::Value::decode(&mut numbers)).collect();
        let last = change.values.is_some().then(|| row_values(columns, &row));
        let first_rows = self.first_rows.entry(change.table.as_str());
        let first_rows =
            first_rows.or_insert_with(|| schema.seed_rows(index).into_iter().collect());
        let first = first_rows.get(&change.id).cloned();
        let first = || first.map(|row| row_values(columns, &row));
        self.write(change.table, change.id.to_string(), first, last);
    }

    fn write(
        &mut self,
        table: Symbol,
        id: String,
        first: impl FnOnce() -> Option<Values>,
        last: Option<Values>,
    ) {
        let RowEvent { request, signal, .. } =
            self.row_event.expect("a row's event precedes its facts");
        let unwritten = || WrittenRow { first: first(), writes: Vec::new() };
        let row = self.outcome.rows.entry((table.as_str(), id)).or_insert_with(unwritten);
        row.writes.push(RowWrite { values: last, request, signal });
    }
}

fn row_values(columns: &[Symbol], row: &[sql::Value]) -> Values {
    let mut values = Values::new();
    for (column, value) in columns.iter().zip(row) {
        match value {
            sql::Value::Null => {}
            sql::Value::Bool(truth) => _ = values.insert(column.to_string(), truth.to_string()),
            sql::Value::Json(text) => {
                let json = serde_json::from_str(text).unwrap_or_else(|_| value.to_string().into());
                add_leaves(column.to_string(), &json, &mut values);
            }
            _ => _ = values.insert(column.to_string(), value.to_string()),
        }
    }
    values
}

fn add_leaves(path: String, json: &serde_json::Value, values: &mut Values) {
    use serde_json::Value::{Array, Object};
    match json {
        Object(members) if !members.is_empty() => {
            members.iter().for_each(|(name, it)| add_leaves(format!("{path}.{name}"), it, values));
        }
        Array(items) if !items.is_empty() => {
            let items = items.iter().enumerate();
            items.for_each(|(index, it)| add_leaves(format!("{path}.{index}"), it, values));
        }
        leaf => _ = values.insert(path, leaf.to_string()),
    }
}
