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
    base::{
        symbol::Symbol,
        text::{
            diagnostic::{Code, Diagnostic},
            source::Span,
        },
        time::Duration,
    },
    protocols::system::{
        model::{InstructionKind, LONG_POLL, Named, QueueRoutes, TopicModel},
        settings::{JobOrder, QueuePreset, SQS_DELAY_MAX, TopicSettings, place::Place},
    },
};

/// The limit of `VisibilityTimeout` in the SQS API reference.
const SQS_VISIBILITY_MAX: Duration = Duration::from_secs(43_200);
const SQS_DELAY_HELP: &str = "store the job with its due time, and enqueue it from a timer";

impl Compiler<'_> {
    /// Warns of the settings and the `Enqueue` actions that exceed a limit of SQS.
    pub(super) fn check_sqs_limits(&mut self) {
        let model = &self.model;
        let warnings = &mut self.warnings;
        let mut warn = |span: Span, what: &str, help: &str| {
            let warning =
                Diagnostic::warning(Code::BadSetting, span, format!("SQS rejects {what}"));
            warnings.push(warning.label("accepted only here").help(help));
        };
        for Named { name, settings } in &model.queues {
            if !matches!(settings.preset, Some(QueuePreset::Sqs | QueuePreset::SqsFifo)) {
                continue;
            }
            let place = self.root.field("queues").entry(*name);
            if settings.delay > SQS_DELAY_MAX {
                warn(place.field("delay").span(), "a `delay` above 15 minutes", SQS_DELAY_HELP);
            }
            if settings.visibility_timeout > SQS_VISIBILITY_MAX {
                let what = "a `visibility_timeout` above 12 hours";
                warn(place.field("visibility_timeout").span(), what, "split a longer job");
            }
        }
        let handlers = model.services.iter().flat_map(|service| &service.handlers);
        for action in handlers.flat_map(|handler| handler.actions.iter().chain(&handler.on_failure))
        {
            let InstructionKind::Publish { topic, delay: Some(delay), .. } = action.kind else {
                continue;
            };
            let queue = model.topic(topic).queue.map(|queue| &model.queues[queue].settings);
            let Some(queue) = queue.filter(|queue| queue.rejects_delay(delay)) else { continue };
            if delay > SQS_DELAY_MAX {
                warn(action.span, "an `after` above 15 minutes", SQS_DELAY_HELP);
            }
            if queue.preset == Some(QueuePreset::SqsFifo) {
                let help = "set the queue's `delay`, or use `preset: Sqs`";
                warn(action.span, "`after` on a FIFO queue", help);
            }
        }
    }

    pub(super) fn add_queues(&mut self) {
        for (index, (name, settings)) in self.settings.queues.iter().enumerate() {
            let queues = self.root.field("queues");
            let is_taken = self.model.topics.contains_key(&name);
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
            let nodes = self.nodes_of(name);
            let topic = TopicSettings { partitions: 1, key };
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
