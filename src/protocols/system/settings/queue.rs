//! The settings of work queues.
//!
//! ```text
//!   queues: {"jobs": (preset: Sqs, visibility_timeout: "30s", dead_letters: (after: 5))}
//! ```
//!
//! The defaults deliver each job at least once. The presets' values are in `presets.rs`.

use super::service::ONE_MILLISECOND_OR_MORE;
use crate::{
    base::quantity::Probability,
    protocols::{
        blocks::rpc::{Jitter, Retry},
        system::prelude::*,
    },
};
use serde::Deserialize;

/// The limit of `DelaySeconds` in the SQS API reference.
pub(crate) const SQS_DELAY_MAX: Duration = Duration::from_secs(900);

crate::settings! {
    /// A work queue on one durable node. Any free worker takes any job.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct QueueSettings {
        /// A product whose defaults replace ours for the settings that are not written.
        pub(crate) preset: Option<QueuePreset> = None,
        /// The moment at which a worker acknowledges a job.
        pub(crate) acknowledge: Acknowledge = Acknowledge::After,
        /// An unacknowledged job is delivered again after this long, while its handler runs on.
        pub(crate) visibility_timeout: Duration = Duration::from_secs(30) => ONE_MILLISECOND_OR_MORE,
        /// Whether a worker extends that timeout, three times per period, while it holds the job.
        pub(crate) extend: bool = false,
        /// The workers track deliveries instead of the queue, as Celery does on Redis. Each looks for
        /// overdue jobs at this interval, and one that crashes in a pause loses a job sent to it.
        pub(crate) restore_every: Option<Duration> = None => ONE_MILLISECOND_OR_MORE,
        /// Jobs run in pool processes, which `Crash(disk: KeepCache)` kills. The main process then
        /// does this with the running jobs. By default that crash kills the whole worker.
        pub(crate) pool_crash: Option<PoolCrash> = None,
        /// Unacknowledged jobs return when their worker restarts, or has been unreachable for this
        /// long; with a preset, also paused. By default they wait for the visibility timeout.
        pub(crate) connection_timeout: Option<Duration> = None,
        /// Whether a worker returns its running jobs when a deploy's `drain_timeout` ends them.
        pub(crate) requeue_on_shutdown: bool = false,
        /// The number of jobs that an instance reserves beyond those that it has workers for.
        pub(crate) prefetch: u16 = 0,
        /// The order of deliveries.
        pub(crate) order: JobOrder = JobOrder::Arrival,
        /// Drops a job that was already sent within this time.
        pub(crate) deduplication: Option<Duration> = None => Bounds::LONGER_THAN_NOTHING,
        /// The field by which `deduplication` compares jobs. By default, all fields.
        pub(crate) deduplicate_by: Option<Symbol> = None,
        /// The probability that a job is delivered again although it was acknowledged.
        pub(crate) duplicates: Probability = Probability::NEVER,
        /// The time before a job's first delivery, unless its `Enqueue` has `after`.
        pub(crate) delay: Duration = Duration::ZERO,
        /// The place where a job waits for its delay or backoff.
        pub(crate) scheduler: Scheduler = Scheduler::Queue,
        /// The backoff after a failed handler. `Never` drops the job. With `None` it returns when its
        /// visibility timeout passes.
        pub(crate) retry: Option<Retry> = Some(Retry::Exponential {
            base: Duration::from_millis(100),
            cap: Duration::from_secs(10),
            jitter: Jitter::Equal,
        }),
        /// Gives up on a job that keeps returning. By default it is delivered for ever.
        pub(crate) dead_letters: Option<QueueDeadLetters> = None,
    }

    /// A queue product.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum QueuePreset {
        /// An Amazon SQS standard queue: unordered, with duplicates and a 30 s visibility timeout.
        Sqs,
        /// An Amazon SQS FIFO queue: ordered, and drops a repeated send for 5 min.
        SqsFifo,
        /// A RabbitMQ 4 quorum queue: unlimited prefetch, and jobs return when a connection closes.
        RabbitMq,
        /// Celery 5 on Redis: acknowledges before the task, and does not retry it.
        Celery,
        /// Sidekiq, open source: the fetch removes the job, and a failed one has 25 retries.
        Sidekiq,
    }

    /// The moment at which a job is acknowledged.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum Acknowledge {
        /// When its handler starts. A killed worker loses it.
        Before,
        /// When its handler has succeeded or refused. A killed worker's job runs again.
        After,
    }

    /// The fate of an unacknowledged job whose pool process is killed.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum PoolCrash {
        /// It is acknowledged, and so lost.
        Acknowledge,
        /// It returns to the queue, as with Celery's `task_reject_on_worker_lost`.
        Requeue,
    }

    /// The place where a delayed job waits.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum Scheduler {
        /// In the queue, which delivers it on time.
        Queue,
        /// In the queue, until a poll finds it due. Polls have this mean interval.
        Poller(Duration => ONE_MILLISECOND_OR_MORE),
        /// Unacknowledged in a worker. It can outlast its visibility timeout there, and run twice.
        Worker,
    }

    /// The order in which a queue delivers jobs.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum JobOrder {
        /// A random one of the 16 oldest.
        Any,
        /// The oldest first. Jobs still overlap, and a retry falls behind.
        Arrival,
        /// One at a time: a job waits until all earlier ones are acknowledged or given up.
        Strict,
        /// Like `Strict`, among the jobs with the same value of this field.
        PerGroup(Symbol),
    }

    /// The treatment of a job that keeps returning.
    #[derive(Clone, Copy, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct QueueDeadLetters {
        /// The number of deliveries after which the job is given up.
        pub(crate) after: u16 => Bounds::from(1),
    }
}

impl QueueSettings {
    /// Returns the product whose behaviour the queue has beyond its settings.
    pub(crate) fn product(&self, version: ModelVersion) -> Option<QueuePreset> {
        self.preset.filter(|_| version.has(Correction::QueueProducts))
    }

    /// Returns whether the product would reject a job that has this delay of its own.
    pub(crate) fn rejects_delay(&self, delay: Duration) -> bool {
        match self.preset {
            Some(QueuePreset::Sqs) => delay > SQS_DELAY_MAX,
            Some(QueuePreset::SqsFifo) => !delay.is_zero(),
            _ => false,
        }
    }

    /// Returns whether a job whose handler does not finish is certain to be delivered again.
    pub(crate) fn redelivers(&self) -> bool {
        self.acknowledge == Acknowledge::After && self.retry != Some(Retry::Never)
    }

    /// Returns whether the delivery itself acknowledges a job, because its handler starts at once.
    pub(crate) fn acknowledges_on_delivery(&self) -> bool {
        self.acknowledge == Acknowledge::Before && self.prefetch == 0
    }
}
