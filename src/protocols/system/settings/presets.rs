//! The defaults of real products, for the settings that a scenario does not write.
//!
//! ```text
//!   (preset: PostgreSql, standbys: 2, failover: After("5s"))
//!        └─▶ replication: Asynchronous, slots: Local        failover stays as written
//! ```
//!
//! Each value is followed by the product's setting that it stands for. The book's page on
//! components lists the sources and what is not modelled.

use super::{
    Acknowledge, Acks, BrokerPreset, ConnectorPreset, ConsumerPreset, ConsumerSettings,
    DatabasePreset, ExternalPreset, ExternalSettings, Failover, Isolation, JobOrder, KeyScope,
    OffsetCommit, OffsetReset, OnError, OnGap, OnRevocation, PoolCrash, QueueDeadLetters,
    QueuePreset, QueueSettings, Replication, Scheduler, Settings, Slots, place::Place,
};
use crate::{
    base::{
        model_version::{Correction, ModelVersion},
        quantity::Probability,
        time::Duration,
    },
    protocols::blocks::rpc::{Jitter, Retry},
};

const SEVEN_DAYS: Duration = Duration::from_secs(7 * 24 * 3600);

/// Sets each field that the scenario does not write at `$place`.
macro_rules! unless_written {
    ($settings:expr, $place:expr, $($field:ident = $value:expr),+ $(,)?) => {$(
        if !$place.has(stringify!($field)) {
            $settings.$field = $value;
        }
    )+};
}

/// Applies the presets that the components select.
pub(crate) fn apply(settings: &mut Settings, root: Place<'_>, version: ModelVersion) {
    for (name, settings) in &mut settings.databases.0 {
        database(settings, root.field("databases").entry(*name), version);
    }
    for (name, broker) in &mut settings.brokers.0 {
        if broker.preset == Some(BrokerPreset::Kafka) {
            unless_written!(
                broker,
                root.field("brokers").entry(*name),
                acks = Acks::All,                                   // acks
                min_in_sync = Some(1),                              // min.insync.replicas
                lag_max = Duration::from_secs(9), // A silent broker is fenced before replica.lag.time.max.ms.
                unclean_election = false,         // unclean.leader.election.enable
                failover = Failover::After(Duration::from_secs(9)), // broker.session.timeout.ms
                sync_after = Some(Duration::from_secs(30)), // No flush.ms; Linux's dirty_expire_centisecs.
                idempotent_producers = true,                // enable.idempotence
                offset_retention = Some(SEVEN_DAYS),        // offsets.retention.minutes
                retention = Some(SEVEN_DAYS),               // retention.ms
            );
        }
    }
    for (name, connector) in &mut settings.connectors.0 {
        if connector.preset == Some(ConnectorPreset::Debezium) {
            unless_written!(
                connector,
                root.field("connectors").entry(*name),
                offset_flush = Duration::from_secs(60), // offset.flush.interval.ms
                on_gap = OnGap::Skip,                   // snapshot.mode = initial
            );
        }
    }
    for (name, service) in &mut settings.services.0 {
        let place = root.field("services").entry(*name);
        consumer(&mut service.consumer, place.field("consumer"), version);
        let sources = service.handlers.iter().filter_map(|handler| handler.on.source());
        let mut queues = sources.filter_map(|(source, _)| settings.queues.get(source));
        if let Some(deploy) = &mut service.deploy
            && queues.any(|queue| queue.product(version) == Some(QueuePreset::Sidekiq))
        {
            let timeout = Duration::from_secs(25); // `timeout` in Sidekiq's default options
            unless_written!(deploy, place.field("deploy"), drain_timeout = timeout);
        }
    }
    for (name, settings) in &mut settings.queues.0 {
        let place = root.field("queues").entry(*name);
        queue(settings, place);
        correct_queue(settings, place, version);
    }
    for (name, settings) in &mut settings.externals.0 {
        external(settings, root.field("externals").entry(*name), version);
    }
}

fn database(database: &mut super::DatabaseSettings, place: Place<'_>, version: ModelVersion) {
    // default_transaction_isolation
    let is_concurrent = database.preset.is_some() || database.has_schema();
    let level = if is_concurrent { Isolation::ReadCommitted } else { Isolation::Serial };
    database.isolation.get_or_insert(level);
    if database.preset == Some(DatabasePreset::PostgreSql) {
        unless_written!(
            database,
            place,
            replication = Replication::Asynchronous, // synchronous_standby_names = ''
            failover = Failover::Never,              // The server has no failure detector.
            slots = Slots::Local,                    // sync_replication_slots = off
        );
    }
    if database.is_postgresql() {
        unless_written!(
            database,
            place,
            decoding_waits = false, // synchronized_standby_slots = ''
            recovery_waits = false, // Recovery makes every flushed commit visible.
            standby_waits = false,  // hot_standby = on
        );
    }
    if database.is_postgresql() && version.has(Correction::ConnectionLimit) {
        unless_written!(database, place, max_connections = Some(100));
    }
}

fn consumer(consumer: &mut ConsumerSettings, place: Place<'_>, version: ModelVersion) {
    let Some(preset) = consumer.preset else { return };
    unless_written!(
        consumer,
        place,
        commit_interval = Duration::from_secs(5), // auto.commit.interval.ms
        session_timeout = Duration::from_secs(45), // session.timeout.ms
        reset = OffsetReset::Latest,              // auto.offset.reset
        max_poll_interval = Some(Duration::from_secs(300)), // max.poll.interval.ms
    );
    // A client gives up partitions inside `poll`, after the handler, and commits first: see
    // `ConsumerCoordinator.onJoinPrepare`. That is our default, which earlier versions replaced.
    if version.has(Correction::KafkaConsumerDefaults) {
        unless_written!(consumer, place, static_membership = false); // No group.instance.id.
    } else {
        unless_written!(consumer, place, on_revocation = OnRevocation::Abandon);
    }
    // The client never delivers an event again; either setting means that the application does.
    if !place.has("redelivery") && !place.has("dead_letters") {
        unless_written!(consumer, place, on_error = OnError::Skip);
    }
    if preset == ConsumerPreset::Librdkafka {
        unless_written!(consumer, place, commit = OffsetCommit::Background); // enable.auto.offset.store
    }
}

fn queue(queue: &mut QueueSettings, place: Place<'_>) {
    let minutes = |count: u64| Duration::from_secs(60 * count);
    match queue.preset {
        None => {}
        Some(QueuePreset::Sqs) => {
            unless_written!(
                queue,
                place,
                order = JobOrder::Any,
                duplicates = Probability::from_ratio(1, 100), // Assumed; no rate is published.
                retry = None, // A failed handler does not delete the message.
            );
        }
        Some(QueuePreset::SqsFifo) => {
            unless_written!(
                queue,
                place,
                order = JobOrder::Strict,         // One MessageGroupId.
                deduplication = Some(minutes(5)), // ContentBasedDeduplication
                retry = None,
            );
        }
        Some(QueuePreset::RabbitMq) => {
            unless_written!(
                queue,
                place,
                visibility_timeout = minutes(30), // consumer_timeout
                connection_timeout = Some(minutes(1)), // heartbeat
                prefetch = u16::MAX,              // No basic.qos.
                retry = Some(Retry::Immediate),   // basic.reject with requeue
                dead_letters = Some(QueueDeadLetters { after: 21 }), // delivery-limit = 20
            );
        }
        Some(QueuePreset::Celery) => {
            unless_written!(
                queue,
                place,
                acknowledge = Acknowledge::Before, // task_acks_late = False
                visibility_timeout = minutes(60),  // visibility_timeout of the Redis transport
                prefetch = 4,                      // worker_prefetch_multiplier
                retry = Some(Retry::Never),        // No autoretry_for.
            );
        }
        Some(QueuePreset::Sidekiq) => {
            let base = Duration::from_secs(15);
            let cap = minutes(2400);
            unless_written!(
                queue,
                place,
                acknowledge = Acknowledge::Before, // BRPOP
                requeue_on_shutdown = true,        // bulk_requeue
                retry = Some(Retry::Exponential { base, cap, jitter: Jitter::None }), // For n⁴ + 15 s.
                dead_letters = Some(QueueDeadLetters { after: 26 }),                  // 25 retries
            );
        }
    }
}

/// Applies `Correction::QueueProducts`. `tests/conformance` compares its values with the products.
fn correct_queue(queue: &mut QueueSettings, place: Place<'_>, version: ModelVersion) {
    let seconds = Duration::from_secs;
    match queue.product(version) {
        Some(QueuePreset::RabbitMq) => {
            // heartbeat = 60. The server closes a silent connection at its third check.
            unless_written!(queue, place, connection_timeout = Some(seconds(180)));
        }
        Some(QueuePreset::Celery) => {
            unless_written!(
                queue,
                place,
                // Kombu's transport/redis.py: `restore_visible` scans on every tenth tick of 10 s.
                restore_every = Some(seconds(100)),
                // worker/request.py, `on_failure`, with task_reject_on_worker_lost = False
                pool_crash = Some(PoolCrash::Acknowledge),
                // worker/strategy.py keeps a task with an ETA in the worker's timer.
                scheduler = Scheduler::Worker,
            );
        }
        Some(QueuePreset::Sidekiq) => {
            // scheduled.rb, with average_scheduled_poll_interval = 5
            unless_written!(queue, place, scheduler = Scheduler::Poller(seconds(5)));
        }
        Some(QueuePreset::Sqs | QueuePreset::SqsFifo) | None => {}
    }
}

fn external(api: &mut ExternalSettings, place: Place<'_>, version: ModelVersion) {
    let hours = |count: u64| Duration::from_secs(3600 * count);
    let is_stripe = api.preset == Some(ExternalPreset::Stripe);
    if is_stripe {
        unless_written!(
            api,
            place,
            idempotency_keys = Some(hours(24)),
            key_scope = KeyScope::Account,
            undo_blocks_late_call = false,
        );
    }
    // Stripe publishes only the total of three days, so its intervals are assumed.
    let (attempts_max, base, cap) = match is_stripe {
        true => (16, Duration::from_secs(60), hours(12)),
        false => (10, Duration::from_secs(1), hours(1)),
    };
    let retry = match api.is_stripe(version) {
        // The 15 intervals add up to 71.6 hours.
        true => {
            Retry::Exponential { base, cap: Duration::from_secs(655 * 60), jitter: Jitter::None }
        }
        false => Retry::Exponential { base, cap, jitter: Jitter::Equal },
    };
    let timeout = Duration::from_secs(10);
    for (name, operation) in &mut api.operations.0 {
        let Some(webhook) = &mut operation.webhook else { continue };
        let calls = webhook.calls.get_or_insert_default();
        let place = place.field("operations").entry(*name);
        let place = place.field("webhook").field("calls");
        unless_written!(
            calls,
            place,
            timeout = timeout,
            attempts_max = attempts_max,
            retry = retry
        );
    }
}
