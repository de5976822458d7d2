//! Describes a compiled system as a graph, for reports.
//!
//! ```text
//!   gateway ─call─▶ service ─transaction─▶ database ─feed─▶ relay ─feed─▶ topic ─subscription─▶ view
//! ```
//!
//! The links are those that the handlers can use, whether or not a run does.

use crate::{
    base::text::source::Span,
    engine::api::declarations::CallSignature,
    protocols::system::{
        model::{Component, FeedMode, Handler, InstructionKind, Model, ProgramModel},
        prelude::*,
        settings::place::Place,
    },
    vocabulary::blueprint::architecture::{self, Architecture, ComponentKind, Link, LinkKind},
};

/// The index of the gateway, which is the first node.
const GATEWAY: usize = 0;

pub(super) fn describe(model: &Model, calls: &[CallSignature], root: Place<'_>) -> Architecture {
    let components = components(model);
    let deploys = deploys(model, root);
    let caveats = super::caveats::of(model);
    let architecture = Architecture { components, links: Vec::new(), deploys, caveats };
    let mut graph = Graph { model, architecture };
    for call in calls {
        graph.call(GATEWAY, call.to);
    }
    for service in &model.services {
        let from = graph.component(service.name.as_str());
        service.handlers.iter().for_each(|handler| graph.add_handler(from, handler));
        if let Some(route) = service.saga_route {
            graph.link(from, graph.host(route.nodes), LinkKind::Transaction, None);
        }
    }
    for saga in &model.sagas {
        let from = graph.component(model.services[saga.service].name.as_str());
        let callees = saga.calls.iter().flat_map(|call| [Some(call.forward), call.undo]);
        callees.flatten().for_each(|(callee, _)| graph.call(from, callee.operation));
    }
    for (name, operation) in model.external_operations() {
        if let Some(webhook) = &operation.webhook {
            let callee = webhook.callee.operation;
            let [from, to] = [name, callee].map(|it| graph.host(model.operation(it).nodes));
            graph.link(from, to, LinkKind::Webhook, Some(callee));
        }
    }
    for feed in &model.feeds {
        let relay = graph.component(feed.name.as_str());
        if let Some(database) = feed.database {
            let database = graph.component(model.databases[database].name.as_str());
            graph.link(database, relay, LinkKind::Feed, None);
        }
        for &topic in &feed.topics {
            graph.link(relay, graph.topic(topic), LinkKind::Feed, None);
        }
    }
    for subscription in &model.subscriptions {
        let consumer = graph.component(subscription.consumer.as_str());
        graph.link(graph.topic(subscription.topic), consumer, LinkKind::Subscription, None);
    }
    graph.architecture
}

fn deploys(model: &Model, root: Place<'_>) -> Vec<(Duration, Span)> {
    let deploys = model.services.iter().filter_map(|service| {
        let deploy = service.settings.deploy?;
        let last_turn = deploy.every * u64::from(service.settings.instances - 1);
        let span = root.field("services").entry(service.name).field("deploy").span();
        Some((deploy.rollback_at.unwrap_or(deploy.at + last_turn) + deploy.stop_delay, span))
    });
    deploys.collect()
}

/// Lists the components in the order of their nodes, with each broker replaced by its topics.
fn components(model: &Model) -> Vec<architecture::Component> {
    let mut components = Vec::new();
    for replicas in model.nodes.chunk_by(|one, other| one.0.role == other.0.role) {
        let role = replicas[0].0.role;
        let component = replicas[0].1;
        let kind = match component {
            Component::Gateway => ComponentKind::Gateway,
            Component::Monitor => ComponentKind::Monitor,
            Component::Service(_) => ComponentKind::Service,
            Component::Database(_) => ComponentKind::Database,
            Component::Cache(_) | Component::Redis => ComponentKind::Cache,
            Component::Lease(_) => ComponentKind::Lease,
            Component::External(_) => ComponentKind::External,
            Component::View(_) => ComponentKind::View,
            Component::Queue(_) => ComponentKind::Queue,
            Component::Relay(feed) => match model.feeds[feed].mode {
                FeedMode::Polling(_) => ComponentKind::Relay,
                FeedMode::Connector { .. } => ComponentKind::Connector,
            },
            Component::Broker(broker) => {
                let topics = model.brokers[broker].settings.topics.names();
                if topics.len() > 0 {
                    let kind = ComponentKind::Topic;
                    let topic =
                        |name: Symbol| architecture::Component { name: name.as_str(), kind, role };
                    components.extend(topics.map(topic));
                    continue;
                }
                ComponentKind::Broker
            }
        };
        components.push(architecture::Component { name: role, kind, role });
    }
    components
}

struct Graph<'a> {
    model: &'a Model,
    architecture: Architecture,
}

impl Graph<'_> {
    /// Topics have a namespace of their own.
    fn find(&self, name: &str, is_topic: bool) -> usize {
        let mut components = self.architecture.components.iter();
        components
            .position(|one| one.name == name && (one.kind == ComponentKind::Topic) == is_topic)
            .expect("names are resolved at load time")
    }

    fn component(&self, name: &str) -> usize {
        self.find(name, false)
    }

    fn topic(&self, name: Symbol) -> usize {
        self.find(name.as_str(), self.model.topic(name).queue.is_none())
    }

    /// Returns the component that runs on these nodes.
    fn host(&self, nodes: NodeSet) -> usize {
        let node = nodes.iter().next().expect("a component has a node");
        self.component(self.model.nodes[usize::from(node.0)].0.role)
    }

    fn link(&mut self, from: usize, to: usize, kind: LinkKind, name: Option<Symbol>) {
        let links = &mut self.architecture.links;
        let known = links.iter().position(|link| (link.from, link.to) == (from, to));
        let index = known.unwrap_or_else(|| {
            links.push(Link { from, to, kind, names: Vec::new() });
            links.len() - 1
        });
        let names = &mut links[index].names;
        names.extend(name.map(Symbol::as_str).filter(|name| !names.contains(name)));
    }

    fn call(&mut self, from: usize, operation: Symbol) {
        let to = self.host(self.model.operation(operation).nodes);
        self.link(from, to, LinkKind::Call, Some(operation));
    }

    /// A program does not declare the caches, leases and views that it uses.
    fn add_program(&mut self, service: usize, program: &ProgramModel) {
        if let Some((_, route)) = program.database {
            self.link(service, self.host(route.nodes), LinkKind::Transaction, None);
        }
        if let Some((node, _)) = self.model.redis {
            self.link(service, self.host(NodeSet::of(node)), LinkKind::Call, None);
        }
        program.calls.iter().for_each(|callee| self.call(service, callee.operation));
        let published = program.publishes.iter().filter(|_| program.feed.is_none());
        for event in published.chain(&program.enqueues) {
            self.link(service, self.topic(event.topic), LinkKind::Feed, Some(event.name));
        }
    }

    fn add_handler(&mut self, service: usize, handler: &Handler) {
        if let Some((topic, name)) = handler.trigger.source() {
            self.link(self.topic(topic), service, LinkKind::Subscription, Some(name));
        }
        for action in handler.actions.iter().chain(&handler.on_failure).chain(&handler.dead_letter)
        {
            match &action.kind {
                InstructionKind::Transaction { route, .. } => {
                    self.link(service, self.host(route.nodes), LinkKind::Transaction, None);
                }
                InstructionKind::Statement(statement) => {
                    let database =
                        self.component(self.model.databases[statement.database].name.as_str());
                    self.link(service, database, LinkKind::Transaction, None);
                }
                InstructionKind::Publish { topic, name, .. } => {
                    self.link(service, self.topic(*topic), LinkKind::Feed, Some(*name));
                }
                InstructionKind::Call(callee) => self.call(service, callee.operation),
                InstructionKind::CacheGet { route, .. }
                | InstructionKind::Remote(_, route, _)
                | InstructionKind::Acquire(_, route)
                | InstructionKind::Query(_, route) => {
                    self.link(service, self.host(route.nodes), LinkKind::Call, None);
                }
                InstructionKind::Program(index) => {
                    self.add_program(service, &self.model.programs[*index]);
                }
                InstructionKind::Local(_)
                | InstructionKind::Control(_)
                | InstructionKind::Compute(_)
                | InstructionKind::Emit(_)
                | InstructionKind::Reply => {}
            }
        }
    }
}
