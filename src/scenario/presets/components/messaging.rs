//! The differences of brokers, consumers, queues and external APIs from their products.
//!
//! A row applies to the components with a preset, or with a default that is kinder than the product.

use super::{Component, Difference, Situation, entries};

pub(super) const DIFFERENCES: &[Difference] = &[
    Difference {
        section: "brokers",
        applies: |broker| broker.any_preset(),
        near: &[Situation::Elected],
        product: "Kafka broker",
        text: "One leader serves all partitions; Kafka elects one for each.",
    },
    Difference {
        section: "brokers",
        applies: |broker| broker.any_preset(),
        near: &[],
        product: "Kafka broker",
        text: "Kafka's transactions and compaction are not modelled.",
    },
    Difference {
        section: "brokers",
        applies: |broker| !broker.any_preset(),
        near: &[Situation::Rebalanced],
        product: "Consumers",
        text: "Real consumers can repeat an event in a rebalance (`on_revocation`).",
    },
    Difference {
        section: "brokers",
        applies: |broker| !broker.any_preset(),
        near: &[Situation::Elected],
        product: "Consumers",
        text: "Real consumers can miss a log's truncation (`detects_truncation`).",
    },
    Difference {
        section: "services",
        applies: |service| service.field("consumer").is_some_and(Component::any_preset),
        near: &[Situation::SlowBacklog],
        product: "Kafka consumer",
        text: "Kafka's max.poll.interval.ms covers up to 500 events, here only one.",
    },
    Difference {
        section: "services",
        applies: |service| service.field("consumer").is_some_and(Component::any_preset),
        near: &[Situation::Rebalanced],
        product: "Kafka consumer",
        text: "A rebalance stops only the partitions that move; Kafka's can stop all.",
    },
    Difference {
        section: "services",
        applies: |service| {
            service.field("consumer").is_some_and(|consumer| consumer.has_preset("Kafka"))
        },
        near: &[Situation::Restarted],
        product: "Java client",
        text: "With `preset: Librdkafka`, a crash can lose the event being handled.",
    },
    Difference {
        section: "queues",
        applies: |queue| queue.has_preset("Sqs") || queue.has_preset("SqsFifo"),
        near: &[],
        product: "SQS",
        text: "SQS deletes a message after four days; here it never expires.",
    },
    Difference {
        section: "queues",
        applies: |queue| queue.has_preset("SqsFifo"),
        near: &[Situation::Redelivered],
        product: "SQS",
        text: "A FIFO queue of SQS rejects a late delete; here it can succeed.",
    },
    Difference {
        section: "queues",
        applies: |queue| queue.has_preset("Sqs"),
        near: &[Situation::Redelivered],
        product: "SQS",
        text: "The 1 % of duplicates is assumed; SQS states no rate.",
    },
    Difference {
        section: "queues",
        applies: is_on_rabbitmq,
        near: &[Situation::Restarted],
        product: "RabbitMQ",
        text: "RabbitMQ can lose an unconfirmed send; here every send is confirmed.",
    },
    Difference {
        section: "queues",
        applies: is_on_rabbitmq,
        near: &[],
        product: "RabbitMQ",
        text: "RabbitMQ also confirms a message that it cannot route.",
    },
    Difference {
        section: "queues",
        applies: is_on_rabbitmq,
        near: &[Situation::Redelivered],
        product: "RabbitMQ",
        text: "RabbitMQ's acknowledgement timeout returns all jobs of the channel.",
    },
    Difference {
        section: "queues",
        applies: |queue| is_celery_on_redis(queue) || queue.has_preset("Sidekiq"),
        near: &[Situation::Restarted],
        product: "Jobs in Redis",
        text: "Redis restarts from its last snapshot, and loses later jobs.",
    },
    Difference {
        section: "queues",
        applies: |queue| queue.has_preset("Sidekiq"),
        near: &[Situation::BackedOff],
        product: "Jobs in Redis",
        text: "Sidekiq's backoff is approximated by doubling.",
    },
    Difference {
        section: "externals",
        applies: has_keys_per_operation,
        near: &[Situation::Undone],
        product: "External API",
        text: "Stripe rejects a key that another operation used (`preset: Stripe`).",
    },
    Difference {
        section: "externals",
        applies: |external| external.any_preset(),
        near: &[Situation::KeyReused],
        product: "Stripe",
        text: "Stripe compares all parameters of a reused key, and stores a 500.",
    },
    Difference {
        section: "externals",
        applies: |external| external.any_preset(),
        near: &[Situation::WebhookFailed],
        product: "Stripe",
        text: "Stripe retries a refused webhook too; the intervals here are assumed.",
    },
    Difference {
        section: "queues",
        applies: |queue| queue.has_preset("Sqs") || queue.has_preset("SqsFifo"),
        near: &[Situation::ExceededDelay],
        product: "SQS",
        text: "SQS rejects a job's own delay above 15 min, and any on a FIFO queue.",
    },
    Difference {
        section: "queues",
        applies: loses_killed_task,
        near: &[Situation::WorkerCrashed, Situation::Expired],
        product: "Celery",
        text: "Celery loses a task if only its process is killed (`disk: KeepCache`).",
    },
    Difference {
        section: "queues",
        applies: |queue| is_celery_on_redis(queue) && queue.has_variant("acknowledge", "After"),
        near: &[Situation::WorkerCrashed, Situation::Expired],
        product: "Celery",
        text: "On Redis, Celery loses a task in transit to a worker that dies.",
    },
    Difference {
        section: "queues",
        applies: |queue| queue.has_preset("Sidekiq"),
        near: &[Situation::Delayed, Situation::BackedOff],
        product: "Sidekiq",
        text: "Sidekiq first polls for due jobs 10 to 15 s after a worker starts.",
    },
    Difference {
        section: "externals",
        applies: |external| external.any_preset(),
        near: &[Situation::GeneratedKeyReused],
        product: "Stripe",
        text: "Stripe's SDK made a retry safe; your own retry could charge twice.",
    },
];

fn is_on_rabbitmq(queue: Component<'_>) -> bool {
    queue.has_preset("RabbitMq") || (queue.has_preset("Celery") && !is_celery_on_redis(queue))
}

fn is_celery_on_redis(queue: Component<'_>) -> bool {
    let is_written = queue.settings.field(&queue.plan.text, "restore_every").is_some();
    queue.has_preset("Celery") && (!is_written || queue.is_set("restore_every"))
}

/// Returns whether it has Celery's `acks_late` without `task_reject_on_worker_lost`.
fn loses_killed_task(queue: Component<'_>) -> bool {
    queue.has_preset("Celery")
        && queue.has_variant("acknowledge", "After")
        && !queue.has_variant("pool_crash", "Requeue")
}

fn has_keys_per_operation(external: Component<'_>) -> bool {
    let operations = entries(external.field("operations").map(|operations| operations.settings));
    external.is_set("idempotency_keys")
        && operations.len() > 1
        && !external.any_preset()
        && !external.is_set("key_scope")
}
