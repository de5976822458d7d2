//! A compiled system: its nodes, routes and handler programs, with every name resolved.
//!
//! ```text
//!   Settings ──compile──▶ Model ──▶ each node looks up its own component by index
//!                           └─ Handler { actions: [Instruction { step, kind }] }
//! ```
//!
//! A model is immutable and shared by all runs. A handler's nested actions are flattened, so that a
//! running handler is only an index into its list.

pub(crate) mod control;
pub(crate) mod forecast;
mod instruction;
pub(crate) mod messages;
pub(crate) mod op;
pub(crate) mod probes;
pub(crate) mod remote;
pub(crate) mod route;
pub(crate) mod values;

use crate::{
    base::{fields::NameMap, quantity::Probability, sampler::Sampler, text::source::Span},
    protocols::{
        blocks::{program::Program, rpc},
        system::{
            mechanisms::{replicated_log::Group, saga_plan::SagaPlan, view_store::ViewSettings},
            prelude::*,
            settings::{
                BrokerSettings, CacheSettings, ConsumerSettings, DatabaseSettings,
                ExternalSettings, LeaseSettings, OffsetReset, OnGap, QueueSettings, RedisSettings,
                ServiceSettings, TopicSettings, Trigger, Version,
            },
        },
    },
    sql::{Schema, Statement, server::ServerSchema},
    vocabulary::blueprint::server::ServerRule,
};
use op::Op;
use probes::Probes;
use route::Route;
use std::{collections::BTreeMap, sync::Arc};
use values::Shared;

pub(crate) use instruction::{
    DualWrite, Instruction, InstructionKind, StatementModel, StatementRole,
};

/// The longest time for which a server holds a poll that it has no data for.
pub(crate) const LONG_POLL: Duration = Duration::from_secs(1);

/// The component that a node runs, as an index into the model's list of its kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Component {
    Gateway,
    Monitor,
    Database(usize),
    Broker(usize),
    Relay(usize),
    Service(usize),
    External(usize),
    Cache(usize),
    Lease(usize),
    View(usize),
    Queue(usize),
    Redis,
}

/// A compiled system.
pub(crate) struct Model {
    pub(crate) version: ModelVersion,
    pub(crate) nodes: Vec<(NodeSpec, Component)>,
    /// The groups with automatic failover, by id.
    pub(crate) monitored: Vec<Group>,
    pub(crate) databases: Vec<Replicated<DatabaseSettings>>,
    /// The schema of each database that has sessions.
    pub(crate) schemas: Vec<Option<Arc<Schema>>>,
    /// The query rules that were offered to a real server.
    pub(crate) server_rules: Vec<ServerRule>,
    pub(crate) schema_tables: Table<Symbol, SchemaTable>,
    pub(crate) brokers: Vec<Replicated<BrokerSettings>>,
    pub(crate) queues: Vec<Named<QueueSettings>>,
    pub(crate) feeds: Vec<Feed>,
    pub(crate) services: Vec<ServiceModel>,
    pub(crate) externals: Vec<Named<ExternalSettings>>,
    pub(crate) caches: Vec<Named<CacheSettings>>,
    pub(crate) leases: Vec<Named<LeaseSettings>>,
    pub(crate) views: Vec<Named<Shared<ViewSettings>>>,
    pub(crate) redis: Option<(NodeId, RedisSettings)>,
    /// Tables and streams.
    pub(crate) tables: Table<Symbol, TableModel>,
    /// Topics and queues.
    pub(crate) topics: Table<Symbol, TopicModel>,
    /// Request handlers and external operations, by qualified name.
    pub(crate) operations: Table<Symbol, OperationModel>,
    pub(crate) sagas: Vec<SagaModel>,
    pub(crate) subscriptions: Vec<Subscription>,
    /// The timeouts and retries that routes refer to.
    pub(crate) policies: Vec<rpc::Settings>,
    pub(crate) declarations: Declarations,
    pub(crate) probes: Probes,
    /// The `Program` actions, and the user's program if there are any.
    pub(crate) programs: Vec<ProgramModel>,
    pub(crate) program: Option<Program>,
    /// Whether that program is an application, whose drivers connect to a real server.
    pub(crate) has_application: bool,
    /// Whether anything outside an `on_failure` may read the field `reason`.
    pub(crate) reads_reason: bool,
}

/// The empty system, which has only its gateway.
impl Default for Model {
    fn default() -> Self {
        Self {
            version: ModelVersion::CURRENT,
            nodes: vec![(
                NodeSpec::new("gateway", "gateway").serving_clients(),
                Component::Gateway,
            )],
            monitored: Vec::new(),
            databases: Vec::new(),
            schemas: Vec::new(),
            server_rules: Vec::new(),
            schema_tables: Table::new(),
            brokers: Vec::new(),
            queues: Vec::new(),
            feeds: Vec::new(),
            services: Vec::new(),
            externals: Vec::new(),
            caches: Vec::new(),
            leases: Vec::new(),
            views: Vec::new(),
            redis: None,
            tables: Table::new(),
            topics: Table::new(),
            operations: Table::new(),
            sagas: Vec::new(),
            subscriptions: Vec::new(),
            policies: Vec::new(),
            declarations: Declarations::default(),
            probes: Probes::default(),
            programs: Vec::new(),
            program: None,
            has_application: false,
            reads_reason: false,
        }
    }
}

impl Model {
    /// Returns a database's schema, if a real server holds it.
    pub(crate) fn server(&self, database: usize) -> Option<&ServerSchema> {
        self.schemas[database].as_deref()?.server()
    }

    pub(crate) fn table(&self, name: Symbol) -> &TableModel {
        self.tables.get(&name).expect("table names are resolved at load time")
    }

    pub(crate) fn topic(&self, name: Symbol) -> &TopicModel {
        self.topics.get(&name).expect("topic names are resolved at load time")
    }

    /// Lists the operations of external APIs.
    pub(crate) fn external_operations(&self) -> impl Iterator<Item = (Symbol, &ExternalModel)> {
        self.operations.iter().filter_map(|(name, it)| Some((*name, it.external()?)))
    }

    pub(crate) fn operation(&self, name: Symbol) -> &OperationModel {
        self.operations.get(&name).expect("operation names are resolved at load time")
    }
}

/// A component of one node.
pub(crate) struct Named<S> {
    pub(crate) name: Symbol,
    pub(crate) settings: S,
}

/// A component on a replicated log.
pub(crate) struct Replicated<S> {
    pub(crate) name: Symbol,
    pub(crate) group: Group,
    pub(crate) settings: S,
}

/// A table or a stream.
pub(crate) struct TableModel {
    pub(crate) database: usize,
    pub(crate) key: Symbol,
    /// The columns of a row that was never written, if it exists.
    pub(crate) initial: Option<Fields>,
    /// The fields that actions set by name, and `version`. A read replaces the handler's fields of
    /// these names; the row's other fields only fill in missing ones.
    pub(crate) columns: Vec<Symbol>,
    /// The topic of a stream's events; `None` for a table.
    pub(crate) stream_topic: Option<Symbol>,
    /// The feeds that capture the table, each with its topic.
    pub(crate) captures: Vec<(u16, Symbol)>,
}

/// A table that SQL uses.
pub(crate) struct SchemaTable {
    pub(crate) database: usize,
    /// The feeds that capture the table, each with its topic.
    pub(crate) captures: Vec<(u16, Symbol)>,
}

/// A topic or a queue.
pub(crate) struct TopicModel {
    /// The nodes of its broker, or the queue's own.
    pub(crate) nodes: NodeSet,
    /// For a queue, its index.
    pub(crate) queue: Option<usize>,
    pub(crate) settings: TopicSettings,
}

/// The events of one database that one relay or connector publishes, in commit order.
pub(crate) struct Feed {
    pub(crate) name: Symbol,
    pub(crate) mode: FeedMode,
    pub(crate) database: Option<usize>,
    pub(crate) topics: Vec<Symbol>,
    /// The routes to the database and the broker; `None` if nothing writes to the feed.
    pub(crate) routes: Option<(Route, Route)>,
}

#[derive(Clone, Copy)]
pub(crate) enum FeedMode {
    Polling(Duration),
    Connector { offset_flush: Duration, on_gap: OnGap },
}

/// A service's consumer group or a view, reading one topic.
pub(crate) struct Subscription {
    pub(crate) consumer: Symbol,
    pub(crate) topic: Symbol,
    /// `None` for a view, which stores its own offsets.
    pub(crate) group: Option<ConsumerSettings>,
    /// The time for which the broker holds a poll.
    pub(crate) wait: Duration,
    pub(crate) route: Route,
}

impl Subscription {
    pub(crate) fn resets_to_latest(&self) -> bool {
        self.group.as_ref().is_some_and(|group| group.reset == OffsetReset::Latest)
    }
}

pub(crate) struct OperationModel {
    pub(crate) nodes: NodeSet,
    pub(crate) kind: OperationKind,
}

impl OperationModel {
    pub(crate) fn external(&self) -> Option<&ExternalModel> {
        if let OperationKind::External(external) = &self.kind { Some(external) } else { None }
    }
}

pub(crate) enum OperationKind {
    /// An index into the handlers of its service.
    Handler(usize),
    External(Box<ExternalModel>),
}

/// An operation of an external API. The names of operations are qualified.
pub(crate) struct ExternalModel {
    pub(crate) refuses: Probability,
    pub(crate) latency: Option<Sampler>,
    pub(crate) undoes: Option<Symbol>,
    /// The operation that it reads, and the field that identifies the effect.
    pub(crate) reads: Option<(Symbol, Symbol)>,
    /// The field that pairs an undo with its call, instead of the idempotency key.
    pub(crate) paired_by: Option<Symbol>,
    pub(crate) parameters: Vec<Symbol>,
    pub(crate) webhook: Option<WebhookModel>,
}

pub(crate) struct WebhookModel {
    pub(crate) callee: Callee,
    pub(crate) delay: Sampler,
    pub(crate) duplicates: Probability,
}

pub(crate) struct ServiceModel {
    pub(crate) name: Symbol,
    pub(crate) settings: ServiceSettings,
    pub(crate) handlers: Vec<Handler>,
    /// The route to the service's database, if the service has sagas.
    pub(crate) saga_route: Option<Route>,
    /// `storage_timeout`, if the scenario writes it.
    pub(crate) statement_timeout: Option<Duration>,
    /// The queues that it takes jobs from.
    pub(crate) queues: Vec<QueueRoutes>,
}

impl ServiceModel {
    /// Returns the first handler of a version whose trigger is wanted.
    pub(crate) fn find_handler(
        &self,
        version: Version,
        is_wanted: impl Fn(&Trigger) -> bool,
    ) -> Option<usize> {
        self.handlers.iter().position(|it| it.is_in(version) && is_wanted(&it.trigger))
    }
}

/// A worker's routes to a queue.
#[derive(Clone, Copy)]
pub(crate) struct QueueRoutes {
    pub(crate) queue: usize,
    pub(crate) fetch: Route,
    pub(crate) settle: Route,
}

pub(crate) struct Handler {
    /// The qualified name, such as `shop.checkout`.
    pub(crate) name: Symbol,
    pub(crate) trigger: Trigger,
    /// `None` if both versions have it.
    pub(crate) version: Option<Version>,
    pub(crate) actions: Vec<Instruction>,
    pub(crate) on_failure: Vec<Instruction>,
    /// The actions that replace the handler for an event that it keeps failing on.
    pub(crate) dead_letter: Vec<Instruction>,
    /// The step that marks the handler's end.
    pub(crate) end_step: u16,
}

impl Handler {
    pub(crate) fn is_in(&self, version: Version) -> bool {
        self.version.is_none_or(|own| own == version)
    }
}

/// The names and routes that a handler's code in the user's program may use.
pub(crate) struct ProgramModel {
    pub(crate) handler: Symbol,
    pub(crate) span: Span,
    /// The tag of its statements.
    pub(crate) tag: Option<usize>,
    /// The fields that it declares; after the field flow, all that the handler can have.
    pub(crate) fields: Vec<Symbol>,
    pub(crate) has_other_fields: bool,
    /// The service's database, and the route to its primary.
    pub(crate) database: Option<(usize, Route)>,
    /// The feed of the service's outbox.
    pub(crate) feed: Option<u16>,
    /// The routes to each cache, lease service and view: without retries, and with them.
    pub(crate) routes: NameMap<[Route; 2]>,
    pub(crate) calls: Vec<Callee>,
    pub(crate) publishes: Vec<PublishedEvent>,
    pub(crate) enqueues: Vec<PublishedEvent>,
    pub(crate) emits: Vec<Symbol>,
    pub(crate) steps: NameMap<u16>,
    /// The SQL that it has sent in any run, by its text. Parsing is pure, so runs stay independent.
    pub(crate) prepared: StatementCache,
}

#[expect(clippy::disallowed_types, reason = "the threads of a sweep share one model")]
pub(crate) type StatementCache = std::sync::Mutex<BTreeMap<String, Shared<Statement>>>;

impl ProgramModel {
    pub(crate) fn uses_database(&self, index: usize) -> bool {
        self.database.is_some_and(|(own, _)| own == index)
    }
}

/// An event that a program may publish, and the route to its broker.
#[derive(Clone, Copy)]
pub(crate) struct PublishedEvent {
    pub(crate) topic: Symbol,
    pub(crate) name: Symbol,
    pub(crate) route: Route,
}

/// The target of a call.
#[derive(Clone, Copy)]
pub(crate) struct Callee {
    pub(crate) operation: Symbol,
    /// The field that holds the idempotency key.
    pub(crate) key: Option<Symbol>,
    pub(crate) route: Route,
}

pub(crate) struct SagaModel {
    /// The qualified name, such as `shop.OrderPlaced.saga`.
    pub(crate) name: Symbol,
    pub(crate) service: usize,
    pub(crate) span: Span,
    pub(crate) plan: SagaPlan,
    /// The plan's calls, by index.
    pub(crate) calls: Vec<SagaCallModel>,
    pub(crate) done: Shared<Vec<Op>>,
    pub(crate) undone: Shared<Vec<Op>>,
    /// The empty list, for the commits that only record progress.
    pub(crate) no_ops: Shared<Vec<Op>>,
}

/// A call of a saga and its compensation, each with the step that marks it.
pub(crate) struct SagaCallModel {
    pub(crate) forward: (Callee, u16),
    pub(crate) undo: Option<(Callee, u16)>,
}
