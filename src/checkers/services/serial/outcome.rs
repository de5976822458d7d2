//! What a run of a system did, as far as its users can tell.
//!
//! ```text
//!   signals ──▶ executions, with their answers · the rows that differ from the first ones · effects
//! ```

use crate::{
    base::symbol::Symbol,
    blueprint::{
        Blueprint,
        actions::TriggerKind,
        architecture::ComponentKind,
        events::{EventKind, is_data},
        schedule::{EXCEPTION, ITEM, ORIGINAL, STORED},
    },
    checkers::prelude::*,
    engine::events::{
        custom::DecodedValue,
        named::{EventValue, NamedEvent},
    },
    sql,
    vocabulary::system::{RowChanged, RowCommitted, ScheduleEnded},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// Values by their field or column. A JSON value has an entry for each leaf, and NULL has none.
pub(crate) type Values = BTreeMap<String, String>;

/// The result of one run.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// In the order of their start.
    pub(crate) executions: Vec<Execution>,
    /// The index of each client request's first execution.
    requests: BTreeMap<u32, usize>,
    /// The rows that were written, by their table and their hidden id or key.
    pub(super) rows: BTreeMap<(&'static str, String), WrittenRow>,
    /// The calls of providers that have not been undone, the messages that no handler receives, and
    /// the events of `Emit`.
    pub(super) effects: Vec<Effect>,
    /// The latest write of each entry of a program's cache or of Redis, unless that has removed it.
    pub(super) entries: BTreeMap<&'static str, Option<Effect>>,
    /// Each client request, with each table that it has changed and each effect that it has had.
    pub(super) changes: BTreeSet<(u32, &'static str)>,
    /// Whether its schedule has ended with a quiet system.
    pub(crate) is_complete: bool,
    /// See [`ScheduleEnded`].
    pub(super) cut_holds: u16,
    pub(super) idle_ticks: u16,
}

#[derive(Debug)]
pub(crate) struct Execution {
    pub(crate) handler: &'static str,
    pub(crate) role: Role,
    /// The number of the client request that caused it.
    pub(crate) request: Option<u32>,
    pub(crate) input: Values,
    node: NodeId,
    pub(crate) start: Signal,
    pub(crate) end: Option<End>,
    /// Whether its process crashed before its end.
    pub(super) is_lost: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It answers a client.
    Request,
    /// It answers another handler, which decides what a failure means.
    Callee,
    /// It handles a job, an event or a webhook.
    Job,
    Tick,
    Boot,
    /// It is the `check` of `race`.
    Check,
}

#[derive(Debug)]
pub(crate) struct End {
    pub(crate) answer: Answer,
    /// The message and the place of a program's exception.
    pub(crate) exception: Option<String>,
    pub(super) fields: Values,
    pub(super) signal: Signal,
}

/// How an execution ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Answer {
    pub(crate) kind: EventKind,
    pub(super) reason: Option<String>,
    /// Set if an error of SQL has ended it, which it did not turn into a reason of its own.
    pub(super) sqlstate: Option<String>,
}

#[derive(Debug)]
pub(super) struct WrittenRow {
    /// `None` if the run has inserted it.
    pub(super) first: Option<Values>,
    /// `None` if the run has deleted it.
    pub(super) last: Option<Values>,
    pub(super) writes: Vec<Signal>,
}

#[derive(Debug)]
pub(super) struct Effect {
    pub(super) name: &'static str,
    request: Option<u32>,
    pub(super) values: Values,
    pub(super) signal: Signal,
    /// See [`ORIGINAL`].
    pub(super) is_original: bool,
}

impl Answer {
    /// Returns whether it is a failure, as opposed to a success or a deliberate refusal. A lease
    /// that is held says "busy", as a refusal would.
    pub(crate) fn is_error(&self) -> bool {
        match self.kind {
            EventKind::Succeeded => false,
            EventKind::Refused => self.sqlstate.is_some(),
            _ => self.reason.as_deref() != Some("lease_held"),
        }
    }

    /// Returns whether `allow` has its SQLSTATE or its reason.
    pub(crate) fn is_allowed(&self, system: &Blueprint) -> bool {
        let mut allowed = system.race.settings.allow.iter();
        allowed.any(|it| it == self.cause() || Some(it) == self.reason.as_ref())
    }

    /// Returns its SQLSTATE, or else its reason.
    pub(crate) fn cause(&self) -> &str {
        self.sqlstate.as_deref().or(self.reason.as_deref()).unwrap_or("overloaded")
    }
}

/// Formats it as a predicate, such as `is refused (sold_out)`.
impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause: Vec<&str> =
            self.reason.iter().chain(&self.sqlstate).map(String::as_str).collect();
        match self.kind {
            EventKind::Succeeded => f.write_str("succeeds"),
            EventKind::Refused => write!(f, "is refused ({})", cause.join(", ")),
            EventKind::Rejected => f.write_str("is rejected"),
            _ => write!(f, "fails ({})", cause.join(", ")),
        }
    }
}

impl Execution {
    pub(crate) fn answer(&self) -> Option<&Answer> {
        self.end.as_ref().map(|end| &end.answer)
    }

    pub(crate) fn exception(&self) -> Option<&str> {
        self.end.as_ref()?.exception.as_deref()
    }

    /// Names it as stories do: `withdraw #2`.
    pub(crate) fn name(&self) -> String {
        let handler = self.handler.split_once('.').map_or(self.handler, |(_, name)| name);
        self.request.map_or_else(|| handler.to_owned(), |number| format!("{handler} #{number}"))
    }
}

impl Outcome {
    /// `catalog` must be that of a system.
    pub(crate) fn of(signals: &[Signal], catalog: &Catalog) -> Self {
        let system = catalog.blueprint().expect("only a system has an outcome");
        let outcome = Self::default();
        let mut reader = Reader {
            catalog,
            system,
            outcome,
            row_event: None,
            row_request: None,
            edits: BTreeMap::new(),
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

        // A request that has undone its own write has changed nothing.
        let changed = reader.edits.iter().filter(|(_, [before, after])| before != after);
        reader.outcome.changes.extend(changed.map(|((request, table, _), _)| (*request, *table)));
        reader.outcome
    }

    /// Returns the execution that answers a client's request.
    pub(crate) fn request(&self, number: u32) -> Option<&Execution> {
        self.requests.get(&number).map(|index| &self.executions[*index])
    }

    /// Returns the tables that it has written since this time.
    pub(crate) fn tables_written(&self, since: Time) -> impl Iterator<Item = &'static str> {
        let is_written = move |row: &WrittenRow| row.writes.iter().any(|write| since <= write.at);
        self.rows.iter().filter(move |(_, row)| is_written(row)).map(|((table, _), _)| *table)
    }

    /// Counts the executions that started before an earlier one had ended.
    pub(crate) fn overlap_count(&self) -> u64 {
        let executions: Vec<&Execution> =
            self.executions.iter().filter(|it| it.role != Role::Boot).collect();
        let overlaps = |(index, later): &(usize, &&Execution)| {
            let is_open =
                |it: &&Execution| it.end.as_ref().is_none_or(|end| later.start.at < end.signal.at);
            later.role != Role::Callee && executions[..*index].iter().any(is_open)
        };
        executions.iter().enumerate().filter(overlaps).count() as u64
    }

    /// Returns whether an entry is the only place of its data.
    pub(super) fn is_original(&self, entry: &str) -> bool {
        self.entries.get(entry).and_then(Option::as_ref).is_some_and(|it| it.is_original)
    }

    pub(crate) fn lost_count(&self) -> u64 {
        self.executions.iter().filter(|it| it.is_lost && it.role != Role::Boot).count() as u64
    }

    fn lose_executions(&mut self, node: NodeId) {
        let open = self.executions.iter_mut().filter(|it| it.node == node && it.end.is_none());
        open.for_each(|execution| execution.is_lost = true);
    }
}

struct Reader<'a> {
    catalog: &'a Catalog,
    system: &'a Blueprint,
    outcome: Outcome,
    /// The latest event of a row, which directly precedes its facts.
    row_event: Option<(EventKind, Signal)>,
    row_request: Option<u32>,
    /// Each row before the first and after the latest write of a request, by request, table and id.
    edits: BTreeMap<(u32, &'static str, String), [Option<Values>; 2]>,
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

impl Reader<'_> {
    fn read(&mut self, value: &DecodedValue) {
        if let Some(event) = NamedEvent::decode(&value.said) {
            self.read_event(&event, value.node, value.signal);
        } else if let Some(change) = value.said.decode::<RowChanged>() {
            self.read_sql_row(&change);
        } else if let Some(write) = value.said.decode::<RowCommitted>() {
            self.read_keyed_row(&write);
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
                self.row_event = Some((kind, signal));
                self.row_request = request_of(event);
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
        let execution =
            Execution { handler, role, request, input, node, start, end: None, is_lost: false };
        self.outcome.executions.push(execution);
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

        let request = request_of(event);
        let is_own = |it: &&mut Execution| {
            (it.handler, it.node, it.request) == (handler, node, request)
                && it.end.is_none()
                && !it.is_lost
        };
        if let Some(execution) = self.outcome.executions.iter_mut().rfind(is_own) {
            execution.end = Some(End { answer, exception, fields, signal });
        }
    }

    fn add_effect(&mut self, event: &NamedEvent, signal: Signal) {
        let operation = self.system.race.operation(event.name);
        let request = request_of(event);
        let mut values = data(event.fields.iter().cloned());
        let item = values.remove(ITEM).map(|item| Symbol::new(&format!("{}.{item}", event.name)));
        let name = item.unwrap_or(event.name).as_str();
        let is_stored = values.remove(STORED).map(|truth| truth == "true");
        let is_original = values.remove(ORIGINAL).is_some();
        let effect = Effect { name, request, values, signal, is_original };
        if let Some(is_stored) = is_stored {
            self.outcome.entries.insert(name, is_stored.then_some(effect));
            return;
        }
        self.outcome.changes.extend(request.map(|request| (request, name)));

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
        let is_deleted = self.row_event.is_some_and(|(kind, _)| kind == EventKind::Deleted);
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
        let (_, signal) = self.row_event.expect("a row's event precedes its facts");
        let unwritten = || WrittenRow { first: first(), last: None, writes: Vec::new() };
        let row = self.outcome.rows.entry((table.as_str(), id.clone())).or_insert_with(unwritten);
        if let Some(request) = self.row_request {
            let before = if row.writes.is_empty() { &row.first } else { &row.last };
            let edit = self.edits.entry((request, table.as_str(), id));
            let [_, after] = edit.or_insert_with(|| [before.clone(), None]);
            after.clone_from(&last);
        }
        row.last = last;
        row.writes.push(signal);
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
