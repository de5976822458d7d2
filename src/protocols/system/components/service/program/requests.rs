//! Validates a program's requests against the model, and converts them into those of a handler.
//!
//! ```text
//!   {"do":"commit","ops":[{"op":"expect",…},{"op":"update",…}]} ──▶ Transaction, and its route
//! ```
//!
//! Calls, events and row events carry the handler's fields, overlaid with those of the request. Rows
//! and cache entries hold only their key and the fields of the request.

use super::{
    DELAY_MAX,
    values::{find, intern, parameter, scalar, undeclared},
};
use crate::{
    base::{
        fields::{Fields, Scalar},
        list::List,
        symbol::Symbol,
        time::{Duration, Time},
    },
    engine::events::named::FIELDS_MAX,
    protocols::{
        blocks::program::json::{self, Object, unknown},
        system::{
            components::Ctx,
            model::{
                Model, OperationKind, ProgramModel, PublishedEvent,
                messages::{
                    Invocation, Request,
                    broker::Produce,
                    database::{Transaction, TransactionKind},
                    stores::{CacheCommand, CacheRequest, LeaseCommand, LeaseRequest},
                },
                op::{Op, RowOp},
                route::{Pick, Route},
                values::{Context, Event, EventKind, REQUEST, Shared, TOKEN, VERSION, id_of},
            },
        },
    },
};
use serde::Serialize;

/// The maximum number of operations in a commit.
const OPS_MAX: usize = 256;
const OPS: [&str; 7] = ["expect", "insert", "update", "upsert", "delete", "outbox", "fence"];

/// The kind of a request in flight. Lease services are indexes into the model.
#[derive(Clone, Copy, Serialize)]
pub(super) enum RequestKind {
    Read,
    Commit,
    Publish,
    Call,
    Cache,
    Acquire(usize, Route),
    /// With the lease's key.
    Release(usize, Scalar),
    Query,
    /// A SQL statement that leaves its transaction open, or a rollback.
    Statement,
    /// A SQL statement that commits by itself.
    Autocommit,
}

impl RequestKind {
    pub(super) fn may_write(self) -> bool {
        matches!(self, Self::Commit | Self::Autocommit | Self::Publish | Self::Call)
    }

    pub(super) fn description(self) -> &'static str {
        match self {
            Self::Read => "a read",
            Self::Commit => "a commit",
            Self::Publish => "a publication",
            Self::Call => "a call",
            Self::Cache => "a cache request",
            Self::Acquire(..) | Self::Release(..) => "a lease request",
            Self::Query => "a query",
            Self::Statement | Self::Autocommit => "a SQL statement",
        }
    }
}

type Decoded = Result<(RequestKind, Route, Request), String>;

/// Reads the effects of one running handler.
pub(super) struct Decoder<'a> {
    pub(super) model: &'a Model,
    pub(super) program: &'a ProgramModel,
    pub(super) context: Context,
}

fn key(effect: &mut Object<'_>) -> Result<Scalar, String> {
    scalar("key", effect.raw("key").ok_or("`key` is missing")?)
}

impl Decoder<'_> {
    /// Converts the effect `name`. `serial` is unique on this node.
    pub(super) fn request(
        &self,
        name: &str,
        effect: &mut Object<'_>,
        serial: u64,
        ctx: &mut Ctx<'_>,
    ) -> Decoded {
        match name {
            "read" => self.read(effect),
            "commit" => self.commit(effect),
            "publish" | "enqueue" => {
                let (event, delay) = if name == "publish" {
                    (self.direct_event(effect)?, None)
                } else {
                    self.job(effect)?
                };
                Ok(self.produce(event, delay, id_of(&(ctx.me(), serial)), ctx.now()))
            }
            "call" => self.call(effect),
            "cache" => self.cache(effect),
            "lease" => self.lease(effect),
            _ => self.query(effect),
        }
    }

    /// Takes the member `fields`. It may name the handler's possible fields, and `also`.
    fn fields(&self, effect: &mut Object<'_>, also: &[Symbol]) -> Result<Fields, String> {
        let mut fields = Fields::default();
        match self.overlay(&mut fields, effect, also)? {
            None => Ok(fields),
            Some(null) => Err(format!("`{null}` is null, which only a SQL table can store")),
        }
    }

    /// Takes the member `fields` into `fields`. A null removes its field; returns the last such one.
    fn overlay(
        &self,
        fields: &mut Fields,
        effect: &mut Object<'_>,
        also: &[Symbol],
    ) -> Result<Option<Symbol>, String> {
        let known = self.program.fields.iter().chain(also);
        let mut null = None;
        let members = Object::parse(effect.raw("fields").unwrap_or("{}"))?;
        if members.members().count() > FIELDS_MAX {
            return Err(format!("`fields` exceeds the limit of {FIELDS_MAX}"));
        }
        for (name, text) in members.members() {
            let name: String = json::decode("fields", &format!("\"{name}\""))?;
            let field = match known.clone().find(|field| field.as_str() == name) {
                Some(&field) => field,
                None if self.program.has_other_fields => intern(&name)?,
                None => {
                    let known = known.map(|field| field.as_str()).collect();
                    return Err(undeclared("field", &name, known, "the `fields` of `Program`"));
                }
            };
            if text == "null" {
                fields.remove(field);
                null = Some(field);
            } else if self.model.has_application {
                // The arguments of a task are as long as a parameter can be.
                parameter(&name, text)?.into_iter().for_each(|value| fields.set(field, value));
            } else {
                fields.set(field, scalar(&name, text)?);
            }
        }
        Ok(null)
    }

    /// Returns the handler's fields, overlaid with the member `fields`.
    pub(super) fn handler_fields(&self, effect: &mut Object<'_>) -> Result<Fields, String> {
        let mut fields = self.context.fields.clone();
        self.overlay(&mut fields, effect, &[])?;
        Ok(fields)
    }

    fn context_with(&self, fields: Fields) -> Context {
        self.context.with_fields(fields)
    }

    fn database_route(&self) -> Result<Route, String> {
        let route = self.program.database.map(|(_, route)| route);
        route.ok_or_else(|| "the service has no `database`".to_owned())
    }

    /// Takes `table` and `key`. Returns the table, and the operation that selects the row.
    fn row(&self, effect: &mut Object<'_>) -> Result<(Symbol, Op), String> {
        let own =
            self.model.tables.iter().filter(|(_, it)| self.program.uses_database(it.database));
        let own = own.map(|(&name, _)| (name, name));
        let table = find(effect, "table", "table", own, "the service's database")?;
        let fields = self.context.fields.clone().with(self.model.table(table).key, key(effect)?);
        Ok((table, Op::Fields(fields)))
    }

    fn transaction(&self, ops: Vec<Op>, kind: TransactionKind) -> Request {
        let ops = Shared::new(ops);
        let context = self.context.clone();
        Request::Transaction(Transaction { ops, context, kind, pairing: None })
    }

    fn read(&self, effect: &mut Object<'_>) -> Decoded {
        let route = self.database_route()?;
        let (table, select) = self.row(effect)?;
        let (pick, kind) = match effect.optional("standby")? {
            Some(true) => (Pick::Standby, TransactionKind::StandbyRead),
            _ => (Pick::Leader, TransactionKind::Repeatable),
        };
        let request = self.transaction(vec![select, Op::Row(table, RowOp::Get)], kind);
        Ok((RequestKind::Read, Route { pick, ..route }, request))
    }

    fn commit(&self, effect: &mut Object<'_>) -> Decoded {
        let route = Route { is_repeatable: false, ..self.database_route()? };
        let ops = self.operations(effect.raw("ops").ok_or("`ops` is missing")?)?;
        Ok((RequestKind::Commit, route, self.transaction(ops, TransactionKind::Unrepeatable)))
    }

    /// Converts the array `ops` of a commit.
    pub(super) fn operations(&self, array: &str) -> Result<Vec<Op>, String> {
        let items = json::items(array)?;
        let mut ops = Vec::new();
        if items.len() > OPS_MAX {
            return Err(format!("{} operations exceed the limit of {OPS_MAX}", items.len()));
        }
        for text in items {
            let mut item = Object::parse(text)?;
            ops.extend(self.operation(&mut item)?);
            item.finish()?;
        }
        Ok(ops)
    }

    /// Converts one operation of a commit, preceded by the fields that it works on.
    fn operation(&self, item: &mut Object<'_>) -> Result<[Op; 2], String> {
        let verb: String = item.required("op")?;
        match verb.as_str() {
            "outbox" => {
                let feed = self.program.feed.ok_or("the service has no `outbox`")?;
                let (PublishedEvent { topic, name, .. }, fields) = self.event(item)?;
                return Ok([Op::Fields(fields), Op::Outbox { feed, topic, name }]);
            }
            "fence" => {
                let (index, fields) = self.lease_fields(item)?;
                let fields = fields.with(*TOKEN, Scalar::Int(item.required("token")?));
                let lease = &self.model.leases[index];
                let fence = Op::Fence { lease: lease.name, key: lease.settings.key };
                return Ok([Op::Fields(fields), fence]);
            }
            verb if !OPS.contains(&verb) => return Err(unknown("op", verb, OPS.into_iter())),
            _ => {}
        }
        let (table, select) = self.row(item)?;
        let op = match verb.as_str() {
            "expect" => RowOp::Expect(item.optional("version")?),
            _ if self.model.table(table).stream_topic.is_some() => {
                return Err(format!("`{table}` is a stream; change it with the action `Append`"));
            }
            "insert" => RowOp::Insert(self.columns(table, item)?),
            "update" => RowOp::Update(self.columns(table, item)?),
            "upsert" => RowOp::Upsert(self.columns(table, item)?),
            _ => RowOp::Delete,
        };
        Ok([select, Op::Row(table, op)])
    }

    fn columns(&self, table: Symbol, item: &mut Object<'_>) -> Result<Fields, String> {
        let columns = self.fields(item, &[])?;
        match [self.model.table(table).key, *VERSION].iter().find(|&&it| columns.get(it).is_some())
        {
            Some(column) => {
                Err(format!("`{column}` is the key or the version of `{table}`, and cannot be set"))
            }
            None => Ok(columns),
        }
    }

    /// Takes `topic`, `name` and `fields`.
    fn event(&self, effect: &mut Object<'_>) -> Result<(PublishedEvent, Fields), String> {
        let declared = self.program.publishes.iter();
        let list = "the `publishes` of `Program`";
        let topics = declared.clone().map(|event| (event.topic, event.topic));
        let topic = find(effect, "topic", "topic", topics, list)?;
        let events = declared.filter(|event| event.topic == topic).map(|it| (it.name, *it));
        let event = find(effect, "name", "event", events, list)?;
        Ok((event, self.event_fields(topic, effect)?))
    }

    fn direct_event(&self, effect: &mut Object<'_>) -> Result<(PublishedEvent, Fields), String> {
        let (event, fields) = self.event(effect)?;
        if self.model.topic(event.topic).queue.is_some() {
            return Err(format!("`{}` is a queue; send its jobs with `enqueue`", event.topic));
        }
        Ok((event, fields))
    }

    /// Takes `queue`, `job`, `fields` and `after`.
    fn job(
        &self,
        effect: &mut Object<'_>,
    ) -> Result<((PublishedEvent, Fields), Option<Duration>), String> {
        let declared = self.program.enqueues.iter();
        let list = "the `enqueues` of `Program`";
        let queue =
            find(effect, "queue", "queue", declared.clone().map(|it| (it.topic, it.topic)), list)?;
        let jobs = declared.filter(|job| job.topic == queue).map(|it| (it.name, *it));
        let job = find(effect, "job", "job", jobs, list)?;
        let delay =
            effect.optional("after")?.map(|nanos| Duration::from_nanos(nanos).min(DELAY_MAX));
        Ok(((job, self.event_fields(queue, effect)?), delay))
    }

    /// Takes the `fields` of an event or a job. The version of the handler's trigger is left out.
    fn event_fields(&self, topic: Symbol, effect: &mut Object<'_>) -> Result<Fields, String> {
        let mut fields = self.context.fields.clone();
        fields.remove(*VERSION);
        self.overlay(&mut fields, effect, &[])?;
        let model = self.model.topic(topic);
        let queue = model.queue.map(|index| &self.model.queues[index].settings);
        let mut keys = model.settings.key.into_iter().chain(queue.and_then(|it| it.deduplicate_by));
        match keys.find(|&key| fields.get(key).is_none()) {
            None => Ok(fields),
            Some(key) if queue.is_some() => {
                Err(format!("the job lacks `{key}`, a key of the queue `{topic}`"))
            }
            Some(key) => Err(format!("the event lacks `{key}`, the key of the topic `{topic}`")),
        }
    }

    fn produce(
        &self,
        (PublishedEvent { topic, name, route }, fields): (PublishedEvent, Fields),
        delay: Option<Duration>,
        id: u64,
        at: Time,
    ) -> (RequestKind, Route, Request) {
        let mut context = self.context_with(fields);
        context.intent = id;
        let event = Event { id, topic, name, context, at, kind: EventKind::Change };
        let events = List::from([Shared::new(event)]);
        let produce = Produce { events, is_direct: true, announces: None, delay };
        (RequestKind::Publish, route, Request::Produce(produce))
    }

    fn call(&self, effect: &mut Object<'_>) -> Decoded {
        let calls = self.program.calls.iter().map(|callee| (callee.operation, callee));
        let callee = find(effect, "to", "operation", calls, "the `calls` of `Program`")?;
        let key = effect.raw("idempotency_key").map(|text| scalar("idempotency_key", text));
        let key = key.transpose()?;
        let operation = callee.operation;
        match (&self.model.operation(operation).kind, key) {
            (OperationKind::Handler(..), Some(_)) => {
                return Err(format!("`{operation}` is a service, and takes no idempotency key"));
            }
            (OperationKind::External(external), None) => {
                if let Some(undone) = external.undoes.filter(|_| external.paired_by.is_none()) {
                    return Err(format!(
                        "`{operation}` needs the `idempotency_key` of its `{undone}`"
                    ));
                }
            }
            _ => {}
        }
        let context = self.context_with(self.handler_fields(effect)?);
        let call = Invocation { operation, context, idempotency_key: key, pair: key };
        Ok((RequestKind::Call, callee.route, Request::Call(call)))
    }

    /// Returns the route to a cache, lease service or view.
    fn route(&self, component: Symbol, is_retried: bool) -> Route {
        self.program.routes.get(component).expect("each store has routes")[usize::from(is_retried)]
    }

    fn cache(&self, effect: &mut Object<'_>) -> Decoded {
        let caches = self.model.caches.iter().map(|cache| (cache.name, cache));
        let cache = find(effect, "cache", "cache", caches, "the system's `caches`")?;
        let request = self.context.fields.iter().filter(|(name, _)| *name == *REQUEST).collect();
        let (command, mut fields) = match effect.required::<String>("op")?.as_str() {
            "get" => (CacheCommand::Get, request),
            "fill" => {
                let missed_at = effect.optional("missed_at")?.map(Duration::from_nanos);
                (CacheCommand::Fill(missed_at.map(|at| Time::ZERO + at)), request)
            }
            "invalidate" => (CacheCommand::Invalidate, self.context.fields.clone()),
            other => return Err(unknown("op", other, ["get", "fill", "invalidate"].into_iter())),
        };
        fields.overlay(&self.fields(effect, &[cache.settings.key])?);
        fields.set(cache.settings.key, key(effect)?);
        let route = self.route(cache.name, command == CacheCommand::Invalidate);
        Ok((RequestKind::Cache, route, Request::Cache(CacheRequest { command, fields })))
    }

    /// Takes `lease` and `key`. Returns the lease service, and the handler's fields with the key.
    fn lease_fields(&self, effect: &mut Object<'_>) -> Result<(usize, Fields), String> {
        let leases = self.model.leases.iter().map(|lease| lease.name).zip(0..);
        let index: usize = find(effect, "lease", "lease service", leases, "the system's `leases`")?;
        let field = self.model.leases[index].settings.key;
        Ok((index, self.context.fields.clone().with(field, key(effect)?)))
    }

    fn lease(&self, effect: &mut Object<'_>) -> Decoded {
        let (index, mut fields) = self.lease_fields(effect)?;
        let lease = &self.model.leases[index];
        let route = self.route(lease.name, true);
        let (kind, command) = match effect.required::<String>("op")?.as_str() {
            "acquire" => (RequestKind::Acquire(index, route), LeaseCommand::Acquire),
            "release" => {
                fields.set(*TOKEN, Scalar::Int(effect.required("token")?));
                let key = fields.get(lease.settings.key).expect("the key was set");
                (RequestKind::Release(index, key), LeaseCommand::Release)
            }
            other => return Err(unknown("op", other, ["acquire", "release"].into_iter())),
        };
        Ok((kind, route, Request::Lease(LeaseRequest { command, fields })))
    }

    fn query(&self, effect: &mut Object<'_>) -> Decoded {
        let views = self.model.views.iter().map(|view| (view.name, view));
        let view = find(effect, "view", "view", views, "the system's `views`")?;
        let needed = view.settings.query_fields();
        let mut fields = self.context.fields.clone();
        self.overlay(&mut fields, effect, &needed)?;
        if let Some(field) = needed.iter().find(|&&field| fields.get(field).is_none()) {
            return Err(format!("a query of `{}` needs the field `{field}`", view.name));
        }
        Ok((RequestKind::Query, self.route(view.name, true), Request::Query(fields)))
    }
}
