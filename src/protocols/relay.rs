//! Relay: exactly-once processing from a producer through a broker to a consumer.
//!
//! ```text
//!  client     producer                   broker                   consumer
//!    ├─ Append ──▶│                         │                         │
//!    │            ● force Accepted          │                         │
//!    │◀─── Done ──┤                         │                         │
//!    │            ├── Publish ─────────────▶│                         │  retried until
//!    │            │                         ● force Appended          │  acknowledged
//!    │            │◀─────────── Published ──┤                         │
//!    │            │                         │◀──────────────── Fetch ─┤  periodically
//!    │            │                         ├── Batch ───────────────▶│
//!    │            │                         │                         ● force Took, per item
//!    │            │                         │                         ● write Moved
//! ```
//!
//! Delivery on each hop is at least once, so the consumer must remember every item that it has
//! processed. `Done` means that the item will take effect, not that it already has.
//!
//! One record holds both the effect and the item's id, which makes them atomic. The consumer's
//! offset is not forced: after a crash it may be too low, and refetched items are deduplicated.
//! Forcing the offset with the effect would make the id set unnecessary, provided that no item
//! enters the broker's log twice.
//!
//! Limits: one broker and one consumer. Links may drop, duplicate, delay and reorder messages;
//! nodes may crash and restart with their disks intact. Based on *Guaranteed Delivery* and
//! *Idempotent Receiver* (Hohpe & Woolf, 2003) and the end-to-end argument (Saltzer, Reed & Clark,
//! 1984).

mod guarantees;

use crate::{
    base::{debug_text::debug_text, settings::Described as _, table::Set},
    embed,
    engine::api::{context, protocol::Protocol},
    protocols::{
        blocks::toy_broker::{self, Broker},
        prelude::*,
    },
    steps,
    vocabulary::events,
};
use serde::{Deserialize, Serialize};

crate::settings! {
    /// Settings of the relay.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// The number of producer nodes.
        pub producers: u16 => Bounds::from(1),
        /// How often the consumer polls the broker.
        pub poll_interval: Duration => Bounds::LONGER_THAN_NOTHING,
        /// How long a producer waits before it publishes an item again.
        pub retry_interval: Duration => Bounds::LONGER_THAN_NOTHING,
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            producers: 1,
            poll_interval: Duration::from_millis(20),
            retry_interval: Duration::from_millis(50),
        }
    }
}

impl Config {
    /// Returns the broker's node, which follows the producers and precedes the consumer.
    fn broker(&self) -> NodeId {
        NodeId(self.producers)
    }
}

/// An item that a client submits for delivery.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// The id of the submitting operation.
    pub id: u64,
    /// The key to append to.
    pub key: u32,
    /// The value to append.
    pub value: i64,
}

debug_text!(Item {
    Self { id, key, value } => "(item {id:?}, key {key:?}, value {value:?})";
});

/// The relay's messages, all of which are to or from the broker.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A message of the embedded broker.
    Broker(toy_broker::Message<Item>),
}

debug_text!(Message {
    Self::Broker(inner) => "{inner:?}";
});

/// The log records of all three roles.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A producer accepted an item for delivery.
    Accepted(Item),
    /// A record of the embedded broker.
    Broker(toy_broker::Record<Item>),
    /// The consumer processed an item. The record also serves for deduplication.
    Took(Item),
    /// The consumer advanced its offset.
    Moved(u64),
}

debug_text!(Record {
    Self::Accepted(item) => "Accepted({item:?})";
    Self::Broker(inner) => "{inner:?}";
    Self::Took(item) => "Took({item:?})";
    Self::Moved(offset) => "Moved(offset {offset:?})";
});

embed!(toy_broker::Message<Item> as Message::Broker);
embed!(toy_broker::Record<Item> as Record::Broker);

/// The timers of the producers and the consumer.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// A producer's retransmission timeout for an item.
    Retry(u64),
    /// The consumer's poll interval.
    Poll,
}

debug_text!(Timer {
    Self::Retry(item) => "Retry(item {item:?})";
    Self::Poll => "Poll";
});

steps! {
    /// The steps that the guarantees depend on.
    pub enum Step {
        /// The producer syncs an item before acknowledging it to the client.
        ForceAccept => "delivery.at_least_once",
        /// The producer republishes an item until the broker acknowledges it.
        RetryPublish => "delivery.at_least_once",
        /// The broker syncs an item before acknowledging it to the producer.
        ForceAppend => "delivery.at_least_once",
        /// The consumer skips items that it has already processed.
        Deduplicate => "delivery.at_most_once",
        /// The consumer syncs an effect before exposing it, so that a crash cannot undo it.
        ForceEffect => "delivery.at_most_once",
    }
}

type Ctx<'a> = context::Ctx<'a, Relay>;

/// The state of a node, by role.
#[derive(Clone, Debug, Serialize)]
pub enum Relay {
    /// Accepts items and publishes them.
    Producer(Producer),
    /// Stores items in an ordered log.
    Broker(Broker<Item>),
    /// Processes each item once.
    Consumer(Consumer),
}

/// The state of a producer.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Producer {
    // Replayed from the log.
    accepted: Table<u64, Item>,
    // Volatile. After a crash, all items are republished and the broker deduplicates them.
    published: Set<u64>,
}

/// The state of a consumer.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Consumer {
    // Replayed from the log.
    processed: Set<u64>,
    offset: u64,
}

impl Protocol for Relay {
    const NAME: &'static str = "Relay";
    const SUMMARY: &'static str = "at-least-once delivery through a broker, with deduplication";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Append];
    const EXAMPLE_WORKLOAD: &'static str = r#"Appends(clients: 1, rate: "20/s", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Delivery, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;

    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match self {
            Self::Producer(producer) => producer.on_request(op, operation, ctx),
            Self::Broker(_) | Self::Consumer(_) => ctx.reply(op, Answer::NotDone),
        }
    }

    fn on_message(&mut self, from: NodeId, Message::Broker(message): Message, ctx: &mut Ctx<'_>) {
        use crate::protocols::blocks::toy_broker::Message::{Batch, Fetch, Publish, Published};
        match (self, message) {
            (Self::Producer(producer), Published(id)) => producer.on_published(id, ctx),
            (Self::Broker(broker), message) => {
                broker.on_message(from, message, Step::ForceAppend, ctx);
            }
            (Self::Consumer(consumer), Batch { offset, events }) => {
                consumer.on_batch(offset, &events, ctx);
            }
            (Self::Producer(_), Publish { .. } | Fetch { .. } | Batch { .. })
            | (Self::Consumer(_), Publish { .. } | Fetch { .. } | Published(_)) => {
                unreachable!("{from} sent a message to the wrong role")
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match (self, timer) {
            (Self::Producer(producer), Timer::Retry(id)) => producer.retry(id, ctx),
            (Self::Consumer(consumer), Timer::Poll) => consumer.poll(ctx),
            (Self::Producer(_), Timer::Poll)
            | (Self::Consumer(_), Timer::Retry(_))
            | (Self::Broker(_), Timer::Retry(_) | Timer::Poll) => {
                unreachable!("the timer belongs to another role")
            }
        }
    }

    /// Applies a record, both in normal operation and during recovery.
    fn apply(&mut self, record: Logged<Record>) {
        match self {
            Self::Producer(producer) => producer.apply(record),
            Self::Broker(broker) => {
                if let Some(record) = record.narrow() {
                    broker.apply(record);
                }
            }
            Self::Consumer(consumer) => consumer.apply(record),
        }
    }

    /// Resumes publishing or polling.
    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        match self {
            Self::Producer(producer) => producer.publish_all(ctx),
            Self::Broker(_) => {}
            Self::Consumer(consumer) => consumer.poll(ctx),
        }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        match me.0.cmp(&config.broker().0) {
            std::cmp::Ordering::Less => Self::Producer(Producer::default()),
            std::cmp::Ordering::Equal => Self::Broker(Broker::default()),
            std::cmp::Ordering::Greater => Self::Consumer(Consumer::default()),
        }
    }

    fn declarations(_: &Config) -> Declarations {
        crate::vocabulary::declare(events::RELAY)
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        let name = |nth: u16| if nth == 1 { "producer".into() } else { format!("producer{nth}") };
        let producers = (1..=config.producers)
            .map(|nth| NodeSpec::new(name(nth), "producer").serving_clients());
        let others = [NodeSpec::new("broker", "broker"), NodeSpec::new("consumer", "consumer")];
        producers.chain(others).collect()
    }

    fn settings() -> Option<SettingsSchema> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.refused()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Accepted(item) => facts.emit(Fact::Accepted(item.id)),
            Record::Took(item) => facts.emit(Fact::TookEffect(item.id)),
            Record::Broker(_) | Record::Moved(_) => {}
        }
    }

    fn topic(Message::Broker(message): &Message) -> Topic {
        message.topic()
    }

    fn waiting(&self) -> Option<String> {
        let Self::Producer(Producer { accepted, published }) = self else { return None };
        let unpublished = accepted.keys().filter(|id| !published.contains(id)).count();
        (unpublished > 0).then(|| format!("the broker to acknowledge {unpublished} of its items"))
    }
}

/// Accepting items from clients.
impl Producer {
    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let Operation::Append { key, value } = operation else {
            return ctx.reply(op, Answer::NotDone);
        };
        let item = Item { id: u64::from(op.0), key, value };
        self.apply(ctx.force(Step::ForceAccept, Record::Accepted(item)));
        ctx.reply(op, Answer::Done);
        publish(item, ctx);
    }

    fn apply(&mut self, record: Logged<Record>) {
        if let Record::Accepted(item) = record.into_inner() {
            self.accepted.insert(item.id, item);
        }
    }
}

/// Publishing with retries.
impl Producer {
    fn publish_all(&mut self, ctx: &mut Ctx<'_>) {
        self.accepted.values().for_each(|&item| publish(item, ctx));
    }

    fn retry(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        if let Some(&item) = self.accepted.get(&id)
            && ctx.step(Step::RetryPublish)
        {
            publish(item, ctx);
        }
    }

    fn on_published(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        self.published.insert(id);
        ctx.cancel_timer(Timer::Retry(id));
    }
}

fn publish(item: Item, ctx: &mut Ctx<'_>) {
    let broker = ctx.config().broker();
    let retry_interval = ctx.config().retry_interval;
    ctx.send(broker, toy_broker::Message::Publish { id: item.id, event: item });
    ctx.set_timer(retry_interval, Timer::Retry(item.id));
}

/// Polling and idempotent processing.
impl Consumer {
    fn poll(&mut self, ctx: &mut Ctx<'_>) {
        let broker = ctx.config().broker();
        let poll_interval = ctx.config().poll_interval;
        ctx.send(broker, toy_broker::Message::Fetch { offset: self.offset });
        ctx.set_timer(poll_interval, Timer::Poll);
    }

    fn on_batch(&mut self, offset: u64, items: &[Item], ctx: &mut Ctx<'_>) {
        if offset != self.offset || items.is_empty() {
            return; // A stale, duplicate or empty batch.
        }
        for &item in items {
            self.process(item, ctx);
        }
        self.apply(ctx.write(Record::Moved(offset + items.len() as u64)));
    }

    fn process(&mut self, item: Item, ctx: &mut Ctx<'_>) {
        if ctx.step(Step::Deduplicate) && self.processed.contains(&item.id) {
            return;
        }
        self.apply(ctx.force(Step::ForceEffect, Record::Took(item)));
    }

    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Took(item) => _ = self.processed.insert(item.id),
            Record::Moved(offset) => self.offset = offset,
            Record::Accepted(_) | Record::Broker(_) => {} // Of other roles.
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::{
            amount::amount,
            ids::Seed,
            quantity::Probability,
            sampler::{Distribution, Sampler},
            time::Time,
        },
        engine::{
            api::{
                protocol::Step as _,
                test_bench::{self, Bench},
            },
            clients::{ClientRequest, NextTiming, OperationRng, RequestTarget, Workload},
            events::{
                operations::{HistoryEntry, OpOutcome},
                signal::{self, Signal},
            },
            faults::{
                CrashMode, CrashPoint, FaultAction, FaultCondition, FaultDuration, FaultRule,
                FaultTarget,
            },
            observe::trace::Recording,
            sim::{
                runner::{Simulation, TypedProtocol},
                setup::RunSetup,
                world::{SignalSink, World},
            },
        },
    };
    use std::sync::Arc;

    type Effect = test_bench::EffectOf<Relay>;

    const ITEM: Item = Item { id: 7, key: 1, value: 10 };
    const OP: OpId = OpId(7);

    fn bench() -> Bench<Relay> {
        Bench::new(Config::default())
    }

    fn to_broker(message: toy_broker::Message<Item>) -> Effect {
        Effect::Send("broker".to_owned(), message.into())
    }

    /// Returns the effects of publishing `ITEM`: a send to the broker and a retry timer.
    fn publish_item() -> [Effect; 2] {
        let publish = toy_broker::Message::Publish { id: 7, event: ITEM };
        let retry = Duration::from_millis(50).into();
        [to_broker(publish), Effect::SetTimer(retry, Timer::Retry(7))]
    }

    fn batch(offset: u64) -> toy_broker::Message<Item> {
        toy_broker::Message::Batch { offset, events: vec![ITEM] }
    }

    #[test]
    fn the_producer_replies_only_after_its_force() {
        let append = Operation::Append { key: 1, value: 10 };
        let effects = bench().request("producer", OP, append);
        let force = Effect::Force("ForceAccept", Record::Accepted(ITEM));
        assert_eq!(effects[..2], [force, Effect::Reply(OP, Answer::Done)]);
        assert_eq!(effects[2..], publish_item());
    }

    #[test]
    fn an_ablated_force_is_a_mark_and_a_write() {
        let append = Operation::Append { key: 1, value: 10 };
        let effects = bench().ablate(Step::ForceAccept).request("producer", OP, append);
        assert_eq!(
            effects[..2],
            [Effect::Mark("ForceAccept"), Effect::Write(Record::Accepted(ITEM))]
        );
    }

    #[test]
    fn the_producer_publishes_until_acknowledged_and_again_after_a_crash() {
        let mut bench = bench();
        bench.apply("producer", [Record::Accepted(ITEM)]);
        assert_eq!(bench.boot("producer"), publish_item());
        let effects = bench.timer("producer", Timer::Retry(7));
        assert_eq!(effects[0], Effect::Mark("RetryPublish"));
        assert_eq!(effects[1..], publish_item());
        let effects = bench.message("producer", "broker", toy_broker::Message::Published(7));
        assert_eq!(effects, [Effect::CancelTimer(Timer::Retry(7))]);
        assert_eq!(bench.state("producer").waiting(), None);
    }

    #[test]
    fn the_broker_acknowledges_a_duplicate_without_appending_it() {
        let mut bench = bench();
        let publish = toy_broker::Message::Publish { id: 7, event: ITEM };
        let effects = bench.message("broker", "producer", publish.clone());
        let appended = toy_broker::Record::Appended { id: 7, event: ITEM };
        let answer = Effect::Send("producer".to_owned(), toy_broker::Message::Published(7).into());
        assert_eq!(effects, [Effect::Force("ForceAppend", appended.into()), answer.clone()]);
        assert_eq!(bench.message("broker", "producer", publish), [answer]);
    }

    #[test]
    fn the_consumer_applies_an_event_once() {
        let mut bench = bench();
        let dedupe = Effect::Mark("Deduplicate");
        let effects = bench.message("consumer", "broker", batch(0));
        let force = Effect::Force("ForceEffect", Record::Took(ITEM));
        assert_eq!(effects, [dedupe.clone(), force, Effect::Write(Record::Moved(1))]);
        assert_eq!(bench.message("consumer", "broker", batch(0)), []);
        let effects = bench.message("consumer", "broker", batch(1));
        assert_eq!(effects, [dedupe, Effect::Write(Record::Moved(2))]);
    }

    #[derive(Debug)]
    struct Appends;

    impl Workload for Appends {
        fn clients(&self) -> u16 {
            2
        }

        fn first(&self, draw: &mut OperationRng<'_>) -> Duration {
            Duration::from_micros(draw.below("first", 20_000))
        }

        fn next(&self, draw: &mut OperationRng<'_>) -> ClientRequest {
            let operation = Operation::Append { key: 0, value: draw.nth() as i64 };
            let again = NextTiming::After(Duration::from_millis(20));
            ClientRequest { operation, target: RequestTarget::Any, again }
        }
    }

    /// How often each item was accepted and took effect.
    #[derive(Debug, Default, PartialEq)]
    struct Tally(Table<u64, (u32, u32)>);

    impl SignalSink for Tally {
        fn on_signal(&mut self, signal: &Signal) {
            match signal.what {
                signal::SignalKind::Stated(_, Fact::Accepted(id)) => {
                    self.0.entry_or_default(id).0 += 1;
                }
                signal::SignalKind::Stated(_, Fact::TookEffect(id)) => {
                    self.0.entry_or_default(id).1 += 1;
                }
                _ => {}
            }
        }
    }

    impl Tally {
        /// Returns the violated property, if any.
        fn violated_property(&self) -> Option<&'static str> {
            if self.0.values().any(|&(_, effect_count)| effect_count > 1) {
                return Some("delivery.at_most_once");
            }
            self.0
                .values()
                .any(|&(_, effect_count)| effect_count == 0)
                .then_some("delivery.at_least_once")
        }
    }

    fn fault_free() -> RunSetup {
        let until = Time::from_millis(500);
        let end = Time::from_secs(3);
        let heal_at = Some(Time::from_secs(1));
        RunSetup { until, heal_at, end, ..RunSetup::fault_free(Arc::new(Appends)) }
    }

    /// Returns a setup whose network reorders messages, loses 20% and duplicates 20%.
    fn lossy() -> RunSetup {
        let mut setup = fault_free();
        let one_in_five = Probability::from_ratio(1, 5);
        (setup.link.loss, setup.link.duplication) = (one_in_five, one_in_five);
        let min = Duration::from_micros(500);
        let max = Duration::from_millis(30);
        setup.link.latency = sampler(Distribution::Uniform(min, max));
        setup
    }

    /// Adds a fault that crashes a node for 50 ms, with a 2% chance at each of its effects.
    fn crashing(mut setup: RunSetup) -> RunSetup {
        let what = FaultAction::Crash {
            node: FaultTarget::Actor,
            down: FaultDuration::For(sampler(Distribution::Fixed(Duration::from_millis(50)))),
            cut: CrashPoint::Anywhere,
            disk: CrashMode::Keep,
            keeps: crate::engine::faults::SurvivingData::default(),
        };
        let when =
            FaultCondition::EachEffect { chance: Probability::from_ratio(1, 50), nodes: vec![] };
        setup.rules.push(FaultRule { id: "crash".to_owned(), when, what });
        setup
    }

    fn sampler(distribution: Distribution) -> Sampler {
        distribution.compile().expect("the distribution is valid")
    }

    fn world(setup: RunSetup) -> World<Relay> {
        TypedProtocol::new(Config { producers: 2, ..Config::default() }).world(Arc::new(setup))
    }

    /// Simulates one seed, and counts how often each item was accepted and applied.
    fn run(world: &mut World<Relay>, seed: u64) -> Tally {
        world.reset(Seed(seed), Recording::HashOnly);
        let mut tally = Tally::default();
        world.run(&mut tally);
        tally
    }

    /// Asserts exactly-once delivery for each seed. Returns the total numbers of items and crashes.
    fn assert_guarantees_hold(setup: RunSetup, seeds: u64) -> (usize, u64) {
        let mut world = world(setup);
        let mut items = 0;
        let mut crashes = 0;
        for seed in 0..seeds {
            let tally = run(&mut world, seed);
            assert_eq!(tally.violated_property(), None, "seed {seed}: {tally:?}");
            assert!(
                tally.0.values().all(|&(accepted, _)| accepted == 1),
                "seed {seed}: each item must be accepted once"
            );
            assert_eq!(world.waiting(), [], "seed {seed}: no node may be left waiting");
            let done = world.history().iter().filter(|entry| is_done(entry));
            assert!(done.into_iter().all(|entry| tally.0.contains_key(&u64::from(entry.op.0))));
            items += tally.0.len();
            crashes += world.counters().nodes.crashes;
        }
        (items, crashes)
    }

    fn is_done(entry: &HistoryEntry) -> bool {
        matches!(entry.ending, Some((_, OpOutcome::Ok(_))))
    }

    #[test]
    fn every_item_takes_effect_once_when_nothing_goes_wrong() {
        assert_eq!(assert_guarantees_hold(fault_free(), 3), (150, 0));
    }

    #[test]
    fn every_item_takes_effect_once_over_lossy_links() {
        assert_eq!(assert_guarantees_hold(lossy(), 100), (5000, 0));
    }

    #[test]
    fn every_item_takes_effect_once_through_crashes() {
        let seeds = amount(40, 200);
        for setup in [crashing(fault_free()), crashing(lossy())] {
            let (items, crashes) = assert_guarantees_hold(setup, seeds);
            assert!(
                items as u64 > 10 * seeds && crashes > 10 * seeds,
                "expected over 10 of each per seed, got {items} items and {crashes} crashes"
            );
        }
    }

    #[test]
    fn a_seed_is_deterministic() {
        let mut first = world(crashing(lossy()));
        let mut second = world(crashing(lossy()));
        run(&mut second, 1); // Earlier runs must not matter.
        for seed in 0..20 {
            assert_eq!(run(&mut first, seed), run(&mut second, seed));
            assert_eq!(first.trace().hash(), second.trace().hash());
            assert_eq!(first.digest(), second.digest());
        }
    }

    #[test]
    fn overlapping_pause_and_slowdown_on_one_node_both_end() {
        let broker = || FaultTarget::OneOf(vec![NodeId(2)]);
        let span = |millis| {
            FaultDuration::For(sampler(Distribution::Fixed(Duration::from_millis(millis))))
        };
        let service = Duration::from_millis(2);
        let slow = |id: &str, at, length| FaultRule {
            id: id.to_owned(),
            when: FaultCondition::At(Time::from_millis(at)),
            what: FaultAction::Slow { node: broker(), span: span(length), service },
        };
        let what = FaultAction::Pause { node: broker(), span: span(100) };
        let pause = FaultRule {
            id: "pause".to_owned(),
            when: FaultCondition::At(Time::from_millis(50)),
            what,
        };
        let rules = vec![slow("before", 10, 80), pause, slow("within", 70, 10)];
        assert_guarantees_hold(RunSetup { rules, heal_at: None, ..fault_free() }, 3);
    }

    #[test]
    fn ablating_any_step_violates_the_property_it_guards() {
        for (step, info) in Step::ALL.iter().enumerate() {
            let ablated = RunSetup { ablated: 1 << step, ..crashing(lossy()) };
            let mut world = world(ablated);
            let violated =
                (0..amount(60, 300)).filter_map(|seed| run(&mut world, seed).violated_property());
            let violated: Vec<_> = violated.collect();
            assert!(!violated.is_empty(), "disabling step {} must cause a violation", info.name);
            assert!(violated.iter().all(|property| *property == info.guards), "{}", info.name);
        }
    }
}
