//! Connects databases to topics and topics to their consumers.
//!
//! ```text
//!   outbox, captured table ──▶ Feed (a relay or a connector) ──▶ topic ──▶ Subscription (a group or a view)
//! ```
//!
//! A feed learns its database and its topics from the actions and tables that write to it.

use super::{BACKGROUND_TIMEOUT, Compiler, components::relay_name};
use crate::{
    base::text::diagnostic::{Code, Diagnostic},
    protocols::system::{
        model::{Feed, FeedMode, LONG_POLL, Named, Subscription, values::Shared},
        prelude::*,
        settings::{ConsumerSettings, Relay, place::Place},
    },
};

impl Compiler<'_> {
    /// Adds the connectors and then the polling relays, in the order of their nodes.
    pub(super) fn add_feeds(&mut self) {
        let feed =
            |name, mode| Feed { name, mode, database: None, topics: Vec::new(), routes: None };
        for (index, (name, settings)) in self.settings.connectors.iter().enumerate() {
            let mode = FeedMode::Connector {
                offset_flush: settings.offset_flush,
                on_gap: settings.on_gap,
            };
            self.model.feeds.push(feed(name, mode));
            let place = self.root.field("connectors").entry(name).field("tables");
            for (table, &topic) in settings.tables.iter() {
                let of_schema = self.model.schema_tables.get(&table).map(|it| it.database);
                let Some(database) = of_schema.or_else(|| self.database_of(table, place)) else {
                    continue;
                };
                if self.add_to_feed(index as u16, database, topic, place.entry(table)) {
                    let keyed = self.model.tables.get_mut(&table).map(|it| &mut it.captures);
                    let captures = keyed.or(self
                        .model
                        .schema_tables
                        .get_mut(&table)
                        .map(|it| &mut it.captures));
                    captures.expect("the table was found").push((index as u16, topic));
                }
            }
        }
        for (service, settings) in self.settings.services.iter() {
            if let Some(Relay::Polling(interval)) = settings.outbox {
                self.model.feeds.push(feed(relay_name(service), FeedMode::Polling(interval)));
            }
        }
    }

    /// Returns the feed of a service's outbox.
    pub(super) fn outbox_feed(
        &mut self,
        service: Symbol,
        relay: Relay,
        place: Place<'_>,
    ) -> Option<u16> {
        let index = match relay {
            Relay::Polling(_) => {
                self.model.feeds.iter().position(|feed| feed.name == relay_name(service))
            }
            Relay::Connector(name) => self.find(
                "connector",
                name,
                place,
                &self.settings.connectors.names().collect::<Vec<_>>(),
            ),
        };
        index.map(|index| index as u16)
    }

    pub(super) fn database_of(&mut self, table: Symbol, place: Place<'_>) -> Option<usize> {
        self.find("table", table, place, &self.model.tables.keys().copied().collect::<Vec<_>>())?;
        Some(self.model.table(table).database)
    }

    /// Returns the nodes of a topic's broker, or of a queue.
    pub(super) fn broker_of(&mut self, topic: Symbol, place: Place<'_>) -> Option<NodeSet> {
        self.find("topic", topic, place, &self.model.topics.keys().copied().collect::<Vec<_>>())?;
        Some(self.model.topic(topic).nodes)
    }

    /// Lets a feed carry events from a database to a topic. Returns false after an error.
    pub(super) fn add_to_feed(
        &mut self,
        index: u16,
        database: usize,
        topic: Symbol,
        place: Place<'_>,
    ) -> bool {
        if self.broker_of(topic, place).is_none() {
            return false;
        }
        let broker = self.model.topic(topic).nodes;
        let feed = &self.model.feeds[usize::from(index)];
        let has_other_broker =
            feed.topics.iter().any(|&other| self.model.topic(other).nodes != broker);
        if has_other_broker || feed.database.is_some_and(|other| other != database) {
            let message =
                format!("`{}` would serve two databases, or two brokers or queues", feed.name);
            self.error(place.literal(topic), message, "use one relay or connector for each pair");
            return false;
        }
        let feed = &mut self.model.feeds[usize::from(index)];
        feed.database = Some(database);
        if !feed.topics.contains(&topic) {
            feed.topics.push(topic);
        }
        true
    }

    pub(super) fn route_feeds(&mut self) {
        for index in 0..self.model.feeds.len() {
            let feed = &self.model.feeds[index];
            let (Some(database), Some(&topic)) = (feed.database, feed.topics.first()) else {
                continue;
            };
            let wait = if let FeedMode::Polling(interval) = feed.mode {
                LONG_POLL + interval
            } else {
                LONG_POLL
            };
            let source = self.model.databases[database].group.members;
            let sink = self.model.topic(topic).nodes;
            let source = self.storage_route(source, wait + BACKGROUND_TIMEOUT, 1);
            self.model.feeds[index].routes =
                Some((source, self.storage_route(sink, BACKGROUND_TIMEOUT, u16::MAX)));
        }
    }

    /// Subscribes a service's consumer group, or a view, to a topic.
    pub(super) fn subscribe(
        &mut self,
        consumer: Symbol,
        topic: Symbol,
        group: Option<&ConsumerSettings>,
        place: Place<'_>,
    ) {
        let Some(broker) = self.broker_of(topic, place) else { return };
        if !self.check_is_topic(topic, place)
            || self
                .model
                .subscriptions
                .iter()
                .any(|known| (known.consumer, known.topic) == (consumer, topic))
        {
            return;
        }
        // A poll is also the heartbeat, so one that times out must leave time for another.
        let wait = group
            .map_or(LONG_POLL, |group| (group.session_timeout / 3).min(Duration::from_secs(3)));
        let route = self.storage_route(broker, wait + BACKGROUND_TIMEOUT.min(wait), 1);
        self.model.subscriptions.push(Subscription {
            consumer,
            topic,
            group: group.cloned(),
            wait,
            route,
        });
    }

    /// Warns of a consumer that is kinder than the clients of its broker's product.
    pub(super) fn check_consumer_preset(&mut self, service: Symbol, topic: Symbol) {
        let services = self.root.field("services");
        let mut brokers = self.settings.brokers.iter();
        let has_preset =
            brokers.any(|(_, it)| it.preset.is_some() && it.topics.get(topic).is_some());
        let span = services.key(service);
        if has_preset && !services.entry(service).has("consumer") {
            let message =
                format!("`{service}` reads from Kafka without the defaults of a Kafka client");
            let help = "add `consumer: (preset: Kafka)` or `consumer: (preset: Librdkafka)`, or \
                        `consumer: ()` to keep ours";
            let warning = Diagnostic::warning(Code::BadSetting, span, message)
                .label("loses no event")
                .help(help);
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }
    }

    pub(super) fn add_views(&mut self) {
        for (name, settings) in self.settings.views.iter() {
            let place = self.root.field("views").entry(name);
            self.check_bounds(settings, place);
            for (field, problem) in settings.problems() {
                self.error(
                    place.field(field).span(),
                    problem,
                    "`splitbrain explain System` lists the settings",
                );
            }
            settings
                .topics()
                .into_iter()
                .for_each(|topic| self.subscribe(name, topic, None, place));
            let settings = Shared::constant(settings.clone());
            self.model.views.push(Named { name, settings });
        }
    }
}
