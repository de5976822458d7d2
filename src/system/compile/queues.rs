//! Compiles work queues, and connects services to them.
//!
//! ```text
//!   Enqueue │ Outbox ──▶ the queue's entry among the topics ──▶ Job("jobs", "Remind")
//! ```
//!
//! A queue shares the namespace of topics, so outboxes, dual writes and the field flow treat a job
//! as an event.

use super::{BACKGROUND_TIMEOUT, Compiler};
use crate::{
    base::symbol::Symbol,
    system::{
        model::{LONG_POLL, Named, QueueRoutes, TopicModel},
        settings::{JobOrder, TopicSettings, place::Place},
    },
};

impl Compiler<'_> {
    pub(super) fn add_queues(&mut self) {
        for (index, (name, settings)) in self.settings.queues.iter().enumerate() {
            let (queues, is_taken) =
                (self.root.field("queues"), self.model.topics.contains_key(&name));
            let place = queues.entry(name);
            self.check_bounds(settings, place);
            if let Some(policy) = &settings.dead_letters {
                self.check_bounds(policy, place.field("dead_letters"));
            }
            if settings.deduplicate_by.is_some() && settings.deduplication.is_none() {
                let message = "`deduplicate_by` has no effect without `deduplication`";
                let help = "add a time such as `deduplication: \"5min\"`";
                self.error(place.field("deduplicate_by").span(), message, help);
            }
            self.check_unique("queue", name, queues.key(name), self.model.topics.len(), is_taken);
            let key =
                if let JobOrder::PerGroup(field) = settings.order { Some(field) } else { None };
            let (nodes, topic) = (self.nodes_of(name), TopicSettings { partitions: 1, key });
            self.model
                .topics
                .insert(name, TopicModel { nodes, queue: Some(index), settings: topic });
            self.model.queues.push(Named { name, settings: settings.clone() });
        }
    }

    /// Returns the index of a queue, or reports its name.
    pub(super) fn find_queue(&mut self, name: Symbol, place: Place<'_>) -> Option<usize> {
        self.find("queue", name, place, &self.settings.queues.names().collect::<Vec<_>>())
    }

    /// Reports a queue in the place of a topic. Returns false then.
    pub(super) fn check_is_topic(&mut self, name: Symbol, place: Place<'_>) -> bool {
        let is_queue = self.settings.queues.get(name).is_some();
        if is_queue {
            let help = format!(
                "send with `Enqueue(queue: \"{name}\", job: …)`, and receive with `on: Job(\"{name}\", …)`"
            );
            self.error(place.literal(name), format!("`{name}` is a queue, not a topic"), help);
        }
        !is_queue
    }

    /// Makes a service a worker of a queue.
    pub(super) fn add_worker(&mut self, service: usize, name: Symbol, place: Place<'_>) {
        let Some(queue) = self.find_queue(name, place) else { return };
        if self.model.services[service].queues.iter().all(|known| known.queue != queue) {
            let nodes = self.nodes_of(name);
            let fetch = self.storage_route(nodes, LONG_POLL + BACKGROUND_TIMEOUT, u16::MAX);
            let settle = self.storage_route(nodes, BACKGROUND_TIMEOUT, u16::MAX);
            self.model.services[service].queues.push(QueueRoutes { queue, fetch, settle });
        }
    }
}
