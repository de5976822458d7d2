//! The first phase: gives each component its nodes, and collects tables, topics and operations.
//!
//! ```text
//!   "orders_db": (standbys: 2) ──▶ nodes orders_db1 orders_db2 orders_db3, role `orders_db`
//!   "shop": (outbox: Polling(…)) ──▶ nodes shop1 …, and shop_relay1
//! ```
//!
//! Nodes are numbered even if a component has one, so that their names, and with them the random
//! draws, stay the same when a setting adds more.

use super::{Compiler, versions::are_versions};
use crate::{
    base::{
        fields::NameMap,
        text::{
            diagnostic::{Code, Diagnostic},
            source::Span,
        },
    },
    protocols::{
        blocks::rpc,
        system::{
            mechanisms::replicated_log::{self, CommitRule, Group},
            model::{
                Component, Named, OperationKind, OperationModel, Replicated, ServiceModel,
                TableModel, TopicModel,
                values::{VERSION, qualified},
            },
            prelude::*,
            settings::{
                CallPolicy, Failover, OnError, Relay, Replication, Settings, Trigger, place::Place,
            },
        },
    },
    vocabulary::blueprint::architecture::REDIS,
};

/// The capacity of a `NodeSet`.
const NODES_MAX: usize = 64;
/// The maximum number of tables, of topics and of operations.
pub(super) const NAMES_MAX: usize = 500;

/// A component's name, its number of nodes, and the position of its name.
struct Planned(Symbol, u16, Component, Span);

pub(super) fn relay_name(service: Symbol) -> Symbol {
    Symbol::new(&format!("{service}_relay"))
}

/// Refuses a system with far more components than nodes, before the phases that find the position of
/// each. For a smaller excess, `add_nodes` lists the components.
pub(super) fn too_many(settings: &Settings, root: Place<'_>) -> Option<Diagnostic> {
    let counts = [
        ("services", settings.services.0.len()),
        ("caches", settings.caches.0.len()),
        ("leases", settings.leases.0.len()),
        ("databases", settings.databases.0.len()),
        ("connectors", settings.connectors.0.len()),
        ("brokers", settings.brokers.0.len()),
        ("queues", settings.queues.0.len()),
        ("views", settings.views.0.len()),
        ("externals", settings.externals.0.len()),
    ];
    let (field, count) = counts.into_iter().find(|(_, count)| *count > NAMES_MAX)?;
    let message =
        format!("the system has {count} {field}, and at most {NODES_MAX} nodes are supported");
    let error = Diagnostic::error(Code::BadSetting, root.field(field).span(), message);
    Some(error.label("here").help("model only the components that the checks concern"))
}

impl Compiler<'_> {
    pub(super) fn add_components(&mut self) {
        if !self.add_nodes() {
            return;
        }
        self.add_databases();
        self.add_brokers();
        self.add_queues();
        self.add_services();
        self.add_externals();
        let settings = self.settings;
        let root = self.root;
        for (name, cache) in settings.caches.iter() {
            self.check_bounds(cache, root.field("caches").entry(name));
            self.model.caches.push(Named { name, settings: cache.clone() });
        }
        for (name, lease) in settings.leases.iter() {
            self.check_bounds(lease, root.field("leases").entry(name));
            self.model.leases.push(Named { name, settings: lease.clone() });
        }
        self.model.redis = self.nodes_of(REDIS.into()).iter().next().zip(settings.redis);
        if self.errors.is_empty() {
            self.add_feeds();
            self.add_views();
        }
    }

    /// Lists the components in the order of a request's path, which is that of diagrams.
    fn plan_nodes(&self) -> Vec<Planned> {
        fn each<'s, T>(
            map: &'s NameMap<T>,
            place: Place<'s>,
            component: fn(usize) -> Component,
            count: fn(&T) -> u16,
        ) -> impl Iterator<Item = Planned> {
            let entries = map.iter().enumerate();
            entries.map(move |(index, (name, it))| {
                Planned(name, count(it), component(index), place.key(name))
            })
        }
        let settings = self.settings;
        let root = self.root;
        let polled =
            settings.services.iter().filter(|(_, it)| matches!(it.outbox, Some(Relay::Polling(_))));
        let relays = polled.zip(settings.connectors.0.len()..).map(|((name, _), feed)| {
            Planned(relay_name(name), 1, Component::Relay(feed), root.field("services").key(name))
        });
        let mut failovers = settings
            .databases
            .iter()
            .map(|(_, it)| (it.standbys > 0, it.failover))
            .chain(settings.brokers.iter().map(|(_, it)| (it.replicas > 1, it.failover)));
        let needs_monitor =
            failovers.any(|(has_copies, failover)| has_copies && failover != Failover::Never);
        each(&settings.services, root.field("services"), Component::Service, |it| it.instances)
            .chain(each(&settings.caches, root.field("caches"), Component::Cache, |_| 1))
            .chain(each(&settings.leases, root.field("leases"), Component::Lease, |_| 1))
            .chain(each(&settings.databases, root.field("databases"), Component::Database, |it| {
                it.standbys.saturating_add(1)
            }))
            .chain(each(&settings.connectors, root.field("connectors"), Component::Relay, |_| 1))
            .chain(relays)
            .chain(each(&settings.brokers, root.field("brokers"), Component::Broker, |it| {
                it.replicas
            }))
            .chain(each(&settings.queues, root.field("queues"), Component::Queue, |_| 1))
            .chain(each(&settings.views, root.field("views"), Component::View, |_| 1))
            .chain(each(&settings.externals, root.field("externals"), Component::External, |_| 1))
            .chain(
                needs_monitor
                    .then(|| Planned("monitor".into(), 1, Component::Monitor, root.span())),
            )
            .chain(
                settings.redis.map(|_| {
                    Planned(REDIS.into(), 1, Component::Redis, root.field("redis").span())
                }),
            )
            .collect()
    }

    /// Returns false if the system has too many nodes.
    fn add_nodes(&mut self) -> bool {
        let planned = self.plan_nodes();
        let total =
            1 + planned.iter().map(|Planned(_, count, ..)| usize::from(*count)).sum::<usize>();
        if total > NODES_MAX {
            let counts = planned
                .iter()
                .take(NODES_MAX)
                .map(|Planned(name, count, ..)| format!("{name} {count}"));
            let counts = counts.collect::<Vec<_>>().join(", ");
            let message =
                format!("the system has {total} nodes, and at most {NODES_MAX} are supported");
            self.error(
                self.root.span(),
                message,
                format!("use fewer instances or replicas: gateway 1, {counts}"),
            );
            return false;
        }
        for Planned(name, count, component, span) in planned {
            self.check_name(name, span);
            let names: Vec<String> = match component {
                Component::Monitor => vec![name.to_string()],
                _ => (1..=count).map(|number| format!("{name}{number}")).collect(),
            };
            let mut specs = self.model.nodes.iter().map(|(spec, _)| spec);
            if let Some(other) =
                specs.find(|spec| spec.role == name.as_str() || names.contains(&spec.name))
            {
                let message =
                    format!("the component `{name}` clashes with the node `{}`", other.name);
                self.error(span, message, "give each component a name of its own");
            }
            self.model.nodes.extend(
                names.into_iter().map(|node| (NodeSpec::new(node, name.as_str()), component)),
            );
        }
        self.errors.is_empty()
    }

    pub(super) fn nodes_of(&self, component: Symbol) -> NodeSet {
        let nodes = self.model.nodes.iter().zip(0..);
        nodes
            .filter(|((spec, _), _)| spec.role == component.as_str())
            .map(|(_, id)| NodeId(id))
            .collect()
    }

    fn group(
        &mut self,
        name: Symbol,
        failover: Failover,
        rule: CommitRule,
        defers_syncs: bool,
    ) -> Group {
        let members = self.nodes_of(name);
        let monitor = self.nodes_of("monitor".into()).iter().next();
        let failover = match (failover, monitor) {
            (Failover::After(timeout), Some(monitor)) if members.len() > 1 => {
                Some(replicated_log::Failover { monitor, timeout })
            }
            _ => None,
        };
        let id = self.model.monitored.len() as u16;
        let distrusts_losses = defers_syncs
            && failover.is_some()
            && self.model.version.has(Correction::LossyReplicaLeavesSyncSet);
        let group = Group {
            id,
            members,
            failover,
            rule,
            has_follower_reads: false,
            defers_syncs,
            distrusts_losses,
        };
        self.model.monitored.extend(failover.map(|_| group));
        group
    }

    /// Checks a name of a table, stream or topic, given how many there are and whether it is taken.
    pub(super) fn check_unique(
        &mut self,
        kind: &str,
        name: Symbol,
        span: Span,
        count: usize,
        is_taken: bool,
    ) -> bool {
        self.check_name(name, span);
        if is_taken {
            let help = format!(
                "events are named after the {kind}, so choose a name that is unique in the system"
            );
            self.error(span, format!("the name `{name}` is already in use"), help);
        }
        if count >= NAMES_MAX && self.errors.is_empty() {
            self.error(
                span,
                format!("a system has at most {NAMES_MAX} {kind}s"),
                "split the scenario",
            );
        }
        count < NAMES_MAX
    }

    fn add_databases(&mut self) {
        for (database, (name, settings)) in self.settings.databases.iter().enumerate() {
            let place = self.root.field("databases").entry(name);
            self.check_bounds(settings, place);
            if settings.restore.is_some_and(|restore| restore.backup >= restore.at) {
                let message = "the backup must be taken before it is restored";
                self.error(
                    place.field("restore").span(),
                    message,
                    "make `backup` earlier than `at`",
                );
            }
            let count = match settings.replication {
                Replication::Asynchronous => 0,
                Replication::SemiSynchronous => settings.standbys.min(1),
                Replication::Synchronous => settings.standbys,
            };
            let rule = CommitRule::Followers { count, degrade_after: settings.degrade_after };
            let group = self.group(name, settings.failover, rule, false);
            self.model.databases.push(Replicated { name, group, settings: settings.clone() });
            self.add_schema(database, settings, place);
            let table = |key, initial: Option<&NameMap<Scalar>>, stream_topic| TableModel {
                database,
                key,
                initial: initial.map(|columns| Fields::from_iter(columns.0.clone())),
                columns: initial.into_iter().flat_map(NameMap::names).chain([*VERSION]).collect(),
                stream_topic,
                captures: Vec::new(),
            };
            let tables = settings
                .tables
                .iter()
                .map(|(name, it)| ("tables", name, table(it.key, it.initial.as_ref(), None)));
            let streams = settings.streams.iter();
            let streams = streams.map(|(name, it)| {
                ("streams", name, table(it.key, Some(&it.initial), Some(it.topic)))
            });
            for (list, name, table) in tables.chain(streams) {
                let is_taken = self.model.tables.contains_key(&name)
                    || self.settings.views.get(name).is_some();
                if !self.check_unique(
                    "table",
                    name,
                    place.field(list).key(name),
                    self.model.tables.len(),
                    is_taken,
                ) {
                    return;
                }
                self.model.tables.insert(name, table);
            }
        }
    }

    fn add_brokers(&mut self) {
        for (name, settings) in self.settings.brokers.iter() {
            let place = self.root.field("brokers").entry(name);
            self.check_bounds(settings, place);
            let min = settings.min_in_sync.unwrap_or(settings.replicas / 2 + 1);
            if min > settings.replicas {
                let message =
                    format!("`min_in_sync` is {min}, but there are {} replicas", settings.replicas);
                self.error(
                    place.field("min_in_sync").span(),
                    message,
                    "lower it, or raise `replicas`",
                );
            }
            let rule = CommitRule::InSync {
                min,
                lag_max: settings.lag_max,
                unclean: settings.unclean_election,
            };
            let group = self.group(name, settings.failover, rule, settings.sync_after.is_some());
            self.model.brokers.push(Replicated { name, group, settings: settings.clone() });
            for (name, topic) in settings.topics.iter() {
                let topics = place.field("topics");
                let is_taken = self.model.topics.contains_key(&name);
                self.check_bounds(topic, topics.entry(name));
                if !self.check_unique(
                    "topic",
                    name,
                    topics.key(name),
                    self.model.topics.len(),
                    is_taken,
                ) {
                    return;
                }
                self.model.topics.insert(
                    name,
                    TopicModel { nodes: group.members, queue: None, settings: topic.clone() },
                );
            }
        }
    }

    pub(super) fn add_operation(&mut self, name: Symbol, span: Span, operation: OperationModel) {
        if self.model.operations.len() < NAMES_MAX {
            self.model.operations.insert(name, operation);
        } else if self.errors.is_empty() {
            self.error(
                span,
                format!("a system has at most {NAMES_MAX} operations"),
                "split the scenario",
            );
        }
    }

    fn add_services(&mut self) {
        for (name, settings) in self.settings.services.iter() {
            let place = self.root.field("services").entry(name);
            let nodes = self.nodes_of(name);
            self.check_bounds(settings, place);
            self.check_bounds(&settings.consumer, place.field("consumer"));
            if let Some(policy) = &settings.consumer.dead_letters {
                self.check_bounds(policy, place.field("consumer").field("dead_letters"));
            }
            let consumer = place.field("consumer");
            let retries = ["redelivery", "dead_letters"].into_iter().find(|it| consumer.has(it));
            if let Some(field) = retries.filter(|_| settings.consumer.on_error == OnError::Skip) {
                let message = format!("`{field}` has no effect with `on_error: Skip`");
                self.error(consumer.field(field).span(), message, "remove one of them");
            }
            self.check_deploy(settings, place);
            for (index, handler) in settings.handlers.iter().enumerate().take(NAMES_MAX + 1) {
                let trigger = &handler.on;
                let span =
                    place.field("handlers").item(index).field("on").literal(handler.on.name());
                let is_taken = settings.handlers[..index].iter().any(|other| {
                    other.on.name() == trigger.name() && !are_versions(other, handler)
                });
                self.check_unique("handler", trigger.name(), span, index, is_taken);
                if let Trigger::Request(operation) = trigger {
                    let kind = OperationKind::Handler(index);
                    self.add_operation(
                        qualified(name, *operation),
                        span,
                        OperationModel { nodes, kind },
                    );
                }
            }
            let statement_timeout =
                place.has("storage_timeout").then_some(settings.storage_timeout);
            let settings = settings.clone();
            self.model.services.push(ServiceModel {
                name,
                settings,
                handlers: Vec::new(),
                saga_route: None,
                statement_timeout,
                queues: Vec::new(),
            });
        }
    }

    /// Converts and validates a policy of calls.
    pub(super) fn call_policy(&mut self, policy: CallPolicy, place: Place<'_>) -> rpc::Settings {
        self.check_bounds(&policy, place);
        let policy = rpc::Settings::from(policy);
        if matches!(policy.retry, rpc::Retry::Exponential { base, cap, .. } if cap < base) {
            self.error(
                place.field("retry").span(),
                "the backoff's `base` is longer than its `cap`",
                "raise `cap`",
            );
        }
        policy
    }
}
