//! The broker's guarantees, checked against the durable state of all nodes at the end of a run.
//!
//! ```text
//!   accepted at producers ── published in order ──▶ log ── taken in order ──▶ effects, once each
//!                                                    └── dead letters: poison, and nothing else
//! ```

use super::{
    bus::{Bus, CRASHING, Config, GROUP, Item, POISON, Step, TOPIC},
    weather::{Appends, any, crash, crashing, fault_free, lossy, sampler},
};
use splitbrain::{
    base::{
        ids::{NodeId, Seed},
        quantity::Probability,
        sampler::Distribution,
        time::{Duration, Time},
    },
    engine::{
        api::protocol::Step as _,
        events::operations::OpOutcome,
        faults::{
            CrashMode, CrashPoint, EventFilter, FaultAction, FaultCondition, FaultDuration,
            FaultRule, FaultTarget, SurvivingData, TriggerEvent,
        },
        network::Endpoint,
        observe::trace::Recording,
        sim::{
            runner::{ConfiguredProtocol, Simulation, TypedProtocol},
            setup::RunSetup,
            world::World,
        },
    },
    protocols::blocks::broker::{
        Broker, Checkpoints, DeadLetters, Offset, Partition, Position, Producers, Retention,
        Settings, TopicId, UnreadPolicy,
    },
};
use std::{collections::BTreeMap, sync::Arc};

const DEAD_LETTERS: Partition = Partition { topic: TopicId::DEAD_LETTERS, number: 0 };

fn config(change: impl FnOnce(&mut Config)) -> Config {
    let mut config = Config::default();
    change(&mut config);
    config
}

fn world(config: Config, setup: RunSetup) -> World<Bus> {
    TypedProtocol::new(config).world(Arc::new(setup))
}

fn run(world: &mut World<Bus>, seed: u64) {
    world.reset(Seed(seed), Recording::HashOnly);
    world.run(&mut ());
}

fn message_label_index(name: &str) -> usize {
    let catalog = TypedProtocol::<Bus>::new(Config::default()).catalog();
    usize::from(catalog.messages.find(name).expect("the message label exists"))
}

/// The durable state of all nodes at the end of a run.
struct FinalState {
    accepted: Vec<Vec<Item>>,
    log: BTreeMap<Partition, Vec<(Offset, Item)>>,
    dead: Vec<(Position, Item)>,
    effects: Vec<Vec<(Position, Item)>>,
    answered: Vec<u32>,
    redelivered: u64,
    repeated: u64,
    missed: u64,
}

fn broker(world: &World<Bus>, config: &Config) -> Broker<Item> {
    let Bus::Broker(broker) = world.state(config.broker()) else { panic!("expected the broker") };
    broker.clone()
}

fn final_state(world: &World<Bus>, config: &Config) -> FinalState {
    let broker = broker(world, config);
    let partitions = (0..config.broker.partitions).map(|number| Partition { topic: TOPIC, number });
    let log = partitions.map(|partition| {
        let events = broker.durable_state().events(partition);
        (partition, events.map(|(offset, entry)| (offset, entry.event)).collect())
    });
    let dead = broker.durable_state().events(DEAD_LETTERS).map(|(_, entry)| {
        let origin = entry.origin.expect("a dead letter has an origin");
        assert_eq!(origin.group, GROUP);
        (origin.at, entry.event)
    });
    let mut state = FinalState {
        accepted: Vec::new(),
        log: log.collect(),
        dead: dead.collect(),
        effects: Vec::new(),
        answered: Vec::new(),
        redelivered: broker.redelivered(),
        repeated: 0,
        missed: 0,
    };
    for node in 0..=config.producers + config.consumers {
        match world.state(NodeId(node)) {
            Bus::Producer { accepted, .. } => state.accepted.push(accepted.clone()),
            Bus::Broker(_) => {}
            Bus::Consumer { effects, consumer } => {
                state.effects.push(effects.clone());
                state.repeated += consumer.repeated();
                state.missed += consumer.missed();
            }
        }
    }
    let done = world.history().iter().filter(|e| matches!(e.ending, Some((_, OpOutcome::Ok(_)))));
    state.answered.extend(done.map(|entry| entry.op.0));
    state
}

impl FinalState {
    /// Returns the name of the first delivery guarantee that the final state violates, if any.
    fn violated_property(&self) -> Option<&'static str> {
        let mut times_handled: BTreeMap<u32, u32> = BTreeMap::new();
        let dead = self.dead.iter().map(|(_, item)| item);
        let items = self.effects.iter().flatten().map(|(_, item)| item).chain(dead);
        items.for_each(|item| *times_handled.entry(item.id).or_default() += 1);
        let accepted = || self.accepted.iter().flatten();
        let missing = accepted().any(|item| !times_handled.contains_key(&item.id));
        let lost = self.answered.iter().any(|id| accepted().all(|item| item.id != *id));
        if missing || lost {
            return Some("at_least_once");
        }
        // Each consumer in a group deduplicates only against its own effects.
        let several = self.effects.len() > 1;
        let twice = |effects: &Vec<(Position, Item)>| {
            let mut ids: Vec<u32> = effects.iter().map(|(_, item)| item.id).collect();
            ids.sort_unstable();
            ids.windows(2).any(|pair| pair[0] == pair[1])
        };
        if self.effects.iter().any(twice)
            || (!several && times_handled.values().any(|&times| times > 1))
        {
            return Some("at_most_once");
        }
        let special = |item: &Item| [POISON, CRASHING].contains(&item.value);
        if !self.dead.iter().all(|(_, item)| special(item)) {
            return Some("only_poison_dies");
        }
        (!self.in_order()).then_some("order")
    }

    /// Each log preserves each producer's order, and each consumer preserves each log's order.
    fn in_order(&self) -> bool {
        let by_producer = |partition: &Partition, accepted: &Vec<Item>| {
            let in_partition = accepted
                .iter()
                .filter(|item| item.key % self.log.len() as u32 == u32::from(partition.number));
            let ids: Vec<u32> = in_partition.map(|item| item.id).collect();
            let logged = self.log[partition].iter().map(|(_, item)| item.id);
            let logged: Vec<u32> = logged.filter(|id| ids.contains(id)).collect();
            logged == ids
        };
        let logs = self.log.keys();
        let mut orders = logs.flat_map(|p| self.accepted.iter().map(move |a| by_producer(p, a)));
        let offsets_increase = |effects: &Vec<(Position, Item)>| {
            let of = |partition: &Partition| {
                let here = effects.iter().filter(|(at, _)| at.partition == *partition);
                let places: Vec<Offset> = here.map(|(at, _)| at.offset).collect();
                places.is_sorted()
            };
            self.log.keys().all(of)
        };
        orders.all(|kept| kept) && self.effects.iter().all(offsets_increase)
    }
}

/// Asserts all guarantees for each seed. Returns totals: items, crashes, redeliveries, duplicates.
fn assert_guarantees_hold(config: &Config, setup: RunSetup, seeds: u64) -> [u64; 4] {
    let mut world = world(config.clone(), setup);
    let mut sums = [0; 4];
    for seed in 0..seeds {
        run(&mut world, seed);
        let state = final_state(&world, config);
        assert_eq!(state.violated_property(), None, "seed {seed}");
        let poison = state.accepted.iter().flatten().filter(|item| item.value == POISON).count();
        assert_eq!(state.dead.len(), poison, "seed {seed}: only poison items are dead-lettered");
        assert_eq!(state.missed, 0, "seed {seed}");
        let items = state.accepted.iter().map(Vec::len).sum::<usize>() as u64;
        let crashes = world.counters().nodes.crashes;
        let more = [items, crashes, state.redelivered, state.repeated];
        sums.iter_mut().zip(more).for_each(|(sum, more)| *sum += more);
    }
    sums
}

#[test]
fn the_broker_applies_every_event_once_and_in_order_without_faults() {
    let [items, _, redelivered, repeated] =
        assert_guarantees_hold(&Config::default(), fault_free(Appends::default()), 3);
    assert_eq!([items, redelivered, repeated], [150, 0, 0]);
}

#[test]
#[ignore = "slow"]
fn the_broker_applies_every_event_once_and_in_order_over_lossy_links() {
    let setup = lossy(fault_free(Appends::default()));
    let [items, _, redelivered, repeated] = assert_guarantees_hold(&Config::default(), setup, 200);
    assert_eq!(items, 10_000);
    assert!(redelivered > 1_000 && repeated > 1_000, "{redelivered} {repeated}");
}

#[test]
#[ignore = "slow"]
fn the_broker_applies_every_event_once_and_in_order_despite_crashes() {
    for setup in [fault_free(Appends::default()), lossy(fault_free(Appends::default()))] {
        let setup = crashing(setup, 80, &[]);
        let [items, crashes, ..] = assert_guarantees_hold(&Config::default(), setup, 200);
        assert!(
            items > 4_000 && crashes > 1_000,
            "expected over 4,000 items and 1,000 crashes, got {items} and {crashes}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn the_broker_applies_every_event_once_despite_crashes_and_checkpoints() {
    let config = config(|config| config.broker.checkpoints = Checkpoints::Every(9));
    let setup = crashing(lossy(fault_free(Appends::default())), 80, &[]);
    assert_guarantees_hold(&config, setup, 200);
}

/// Crashes at every crash point of every handler of a small run, one at a time.
#[test]
#[ignore = "slow"]
fn the_broker_neither_loses_nor_duplicates_events_at_any_crash_point() {
    let config = config(|config| config.broker.checkpoints = Checkpoints::Every(7));
    let mut cut = 0;
    for (watch, events) in
        [(TriggerEvent::Deliver, 60), (TriggerEvent::Request, 8), (TriggerEvent::Timer, 12)]
    {
        for (nth, effects) in (1..=events).flat_map(|nth| (0..6).map(move |n| (nth, n))) {
            let when = FaultCondition::Inside(any(watch), nth, effects);
            let rule = FaultRule { id: "crash".to_owned(), when, what: crash(30) };
            let mut setup = fault_free(Appends::default());
            (setup.until, setup.end) = (Time::from_millis(80), Time::from_millis(800));
            (setup.heal_at, setup.rules) = (None, vec![rule]);
            let [items, crashes, ..] = assert_guarantees_hold(&config, setup, 1);
            assert!(items >= 3, "{watch:?} {nth} {effects}");
            cut += crashes;
        }
    }
    assert!(cut > 400, "only {cut} of 480 crash points were reached");
}

#[test]
#[ignore = "slow"]
fn a_poison_event_is_dead_lettered_and_its_partition_continues() {
    let poison = || Appends { special_every: 5, special: POISON, ..Appends::default() };
    for setup in [fault_free(poison()), lossy(fault_free(poison()))] {
        assert_guarantees_hold(&Config::default(), setup, 100);
    }
    assert_guarantees_hold(&Config::default(), crashing(lossy(fault_free(poison())), 80, &[]), 200);
}

/// Each failure report counts as one attempt, however often the network duplicates it.
#[test]
fn a_poison_event_is_attempted_exactly_as_often_as_the_policy_allows() {
    let mut setup =
        fault_free(Appends { clients: 1, special_every: 3, special: POISON, ..Appends::default() });
    setup.link.duplication = Probability::from_ratio(1, 1);
    setup.until = Time::from_millis(70);
    let config = config(|config| config.broker.dead_letters = DeadLetters::After(4));
    let mut world = world(config.clone(), setup);
    world.reset(Seed(1), Recording::HashOnly);
    let mut seen = Vec::new();
    let poison = Position { partition: Partition { topic: TOPIC, number: 2 }, offset: Offset(0) };
    for millis in 0..1_000 {
        world.run_until(Time::from_millis(millis), &mut ());
        let broker = broker(&world, &config);
        seen.push((
            broker.durable_state().attempts(GROUP, poison),
            broker.durable_state().end(DEAD_LETTERS).0,
        ));
    }
    seen.dedup();
    assert_eq!(seen, [(0, 0), (1, 0), (2, 0), (3, 0), (0, 1)]);
}

#[test]
#[ignore = "slow"]
fn partitions_are_rebalanced_when_a_consumer_leaves_and_when_it_returns() {
    let config = config(|config| config.consumers = 3);
    let mut setup = fault_free(Appends::default());
    let what = FaultAction::Crash {
        node: FaultTarget::OneOf(vec![NodeId(3)]),
        down: FaultDuration::For(sampler(Distribution::Fixed(Duration::from_millis(600)))),
        cut: CrashPoint::Boundary,
        disk: CrashMode::Keep,
        keeps: SurvivingData::default(),
    };
    let when = FaultCondition::At(Time::from_millis(100));
    setup.rules.push(FaultRule { id: "gone".to_owned(), when, what });
    (setup.until, setup.heal_at) = (Time::from_secs(1), None);
    let mut world = world(config.clone(), setup);
    world.reset(Seed(3), Recording::HashOnly);
    let shares = |world: &World<Bus>, nodes: &[u16]| {
        let share = |node: &u16| match world.state(NodeId(*node)) {
            Bus::Consumer { consumer, .. } => consumer.assigned().len(),
            _ => panic!("expected a consumer"),
        };
        nodes.iter().map(share).collect::<Vec<_>>()
    };
    world.run_until(Time::from_millis(90), &mut ());
    assert_eq!(shares(&world, &[3, 4, 5]), [1, 1, 1]);
    world.run_until(Time::from_millis(400), &mut ());
    assert_eq!(shares(&world, &[4, 5]), [2, 1]);
    world.run_until(Time::from_millis(800), &mut ());
    assert_eq!(shares(&world, &[3, 4, 5]), [1, 1, 1]);
    world.run(&mut ());
    assert_eq!(final_state(&world, &config).violated_property(), None);
    // The same under all faults; an event may then take effect at two consumers.
    let setup = crashing(lossy(fault_free(Appends::default())), 80, &[]);
    assert_guarantees_hold(&config, setup, 200);
}

#[test]
#[ignore = "slow"]
fn retention_bounds_the_log_size_but_keeps_unread_events() {
    let config = config(|config| {
        config.broker.retention = Retention::Events(10);
        config.broker.checkpoints = Checkpoints::Every(40);
    });
    let mut setup = fault_free(Appends { every: Duration::from_millis(4), ..Appends::default() });
    (setup.until, setup.heal_at) = (Time::from_secs(2), None);
    let mut world = world(config.clone(), setup);
    world.reset(Seed(1), Recording::HashOnly);
    let mut longest = (0, 0);
    for millis in (0..4_000).step_by(10) {
        world.run_until(Time::from_millis(millis), &mut ());
        let broker = broker(&world, &config);
        let partitions = (0..3).map(|number| Partition { topic: TOPIC, number });
        let events = partitions.map(|p| broker.durable_state().events(p).count()).max();
        let records = world.look(config.broker()).log.len();
        longest = (longest.0.max(events.unwrap_or(0)), longest.1.max(records));
    }
    let FinalState { accepted, effects, missed, .. } = final_state(&world, &config);
    let accepted: usize = accepted.iter().map(Vec::len).sum();
    assert!(accepted > 900);
    assert_eq!((effects[0].len(), missed), (accepted, 0));
    assert!(longest.0 <= 10 + 40 && longest.1 <= 41, "{longest:?}");
}

#[test]
fn a_returning_consumer_reads_everything_or_is_notified_of_the_gap() {
    for (unread, misses) in [(UnreadPolicy::Keep, false), (UnreadPolicy::Drop, true)] {
        for retention in [Retention::Events(5), Retention::Age(Duration::from_millis(30))] {
            let config = config(|config| {
                (config.broker.retention, config.broker.unread) = (retention, unread);
                config.broker.checkpoints = Checkpoints::Every(10);
            });
            let setup = with_consumer_down(fault_free(Appends::default()));
            let mut world = world(config.clone(), setup);
            run(&mut world, 2);
            let state = final_state(&world, &config);
            let missing = 50 - state.effects[0].len() as u64;
            assert_eq!((missing > 0, state.missed), (misses, missing), "{unread:?} {retention:?}");
        }
    }
}

/// Adds a fault that crashes the consumer at 100 ms and restarts it at 400 ms.
fn with_consumer_down(mut setup: RunSetup) -> RunSetup {
    let what = FaultAction::Crash {
        node: FaultTarget::OneOf(vec![NodeId(3)]),
        down: FaultDuration::For(sampler(Distribution::Fixed(Duration::from_millis(300)))),
        cut: CrashPoint::Boundary,
        disk: CrashMode::Keep,
        keeps: SurvivingData::default(),
    };
    let when = FaultCondition::At(Time::from_millis(100));
    setup.rules.push(FaultRule { id: "away".to_owned(), when, what });
    setup
}

/// Sends 1/((1−a)(1−b)) and deliveries 1/(1−b), within four standard errors.
#[test]
#[ignore = "slow"]
fn broker_send_and_delivery_counts_under_message_loss_match_their_expected_values() {
    let config = config(|config| {
        config.producers = 1;
        config.broker.producers = Producers::Plain;
        config.broker.in_flight_max = 1;
    });
    for (a, b) in [(10, 10), (30, 5), (0, 40), (25, 0)] {
        let mut setup = fault_free(Appends { clients: 1, ..Appends::default() });
        (setup.until, setup.end, setup.heal_at) = (Time::from_secs(20), Time::from_secs(60), None);
        let (producer, broker) = (Endpoint(0), Endpoint(1));
        for (ends, percent) in [((producer, broker), a), ((broker, producer), b)] {
            let mut link = setup.link.clone();
            link.loss = Probability::from_ratio(percent, 100);
            setup.links.push((ends, link));
        }
        let mut world = world(config.clone(), setup);
        let [mut events, mut sends, mut deliveries] = [0.0; 3];
        for seed in 0..8 {
            run(&mut world, seed);
            let state = final_state(&world, &config);
            let label = message_label_index("Broker.Publish");
            let published = world.counters().messages_of(0, label);
            let logged: usize = state.log.values().map(Vec::len).sum();
            assert_eq!(
                logged as u64, published.delivered,
                "without deduplication, every delivery is logged"
            );
            events += state.accepted[0].len() as f64;
            sends += published.sent as f64;
            deliveries += published.delivered as f64;
        }
        let (a, b) = (f64::from(a as u32) / 100.0, f64::from(b as u32) / 100.0);
        let (arrives, acked) = ((1.0 - a) * (1.0 - b), 1.0 - b);
        for (what, mean, success) in
            [("sends", sends / events, arrives), ("deliveries", deliveries / events, acked)]
        {
            let error = ((1.0 - success) / (success * success) / events).sqrt();
            let off = (mean - 1.0 / success).abs();
            assert!(
                off <= 4.0 * error,
                "{what}: mean {mean}, expected {}, standard error {error}",
                1.0 / success
            );
        }
    }
}

#[test]
fn a_non_idempotent_producer_appends_an_event_twice() {
    let config = config(|config| config.broker.producers = Producers::Plain);
    let mut world = world(config.clone(), lossy(fault_free(Appends::default())));
    run(&mut world, 0);
    assert_eq!(final_state(&world, &config).violated_property(), Some("at_most_once"));
}

#[test]
fn broker_runs_are_deterministic() {
    let setup = || crashing(lossy(fault_free(Appends::default())), 80, &[]);
    let mut first = world(Config::default(), setup());
    let mut second = world(Config::default(), setup());
    run(&mut second, 1); // What ran before does not matter.
    for seed in 0..10 {
        run(&mut first, seed);
        run(&mut second, seed);
        assert_eq!(first.trace().hash(), second.trace().hash());
        assert_eq!(first.digest(), second.digest());
    }
}

/// Returns a setup in which some items crash the consumer on every attempt to handle them.
fn with_crashing_items(special_every: u64) -> RunSetup {
    let label = Some(message_label_index("Struck") as u16);
    let mut setup = fault_free(Appends { special_every, special: CRASHING, ..Appends::default() });
    setup.rules.extend((1..=60).map(|nth| {
        let when = FaultCondition::Before(EventFilter { label, ..any(TriggerEvent::Send) }, nth);
        FaultRule { id: format!("kill{nth}"), when, what: crash(30) }
    }));
    setup.heal_at = None;
    setup
}

/// A crash interrupts all of a consumer's partitions, but only its cause is dead-lettered.
#[test]
#[ignore = "slow"]
fn only_the_event_that_crashes_its_consumer_becomes_a_dead_letter() {
    for consumers in [1, 2] {
        let config = config(|config| {
            config.consumers = consumers;
            config.broker.dead_letters = DeadLetters::After(2);
        });
        let mut world = world(config.clone(), with_crashing_items(8));
        for seed in 0..100 {
            run(&mut world, seed);
            let state = final_state(&world, &config);
            assert_eq!(state.violated_property(), None, "seed {seed}");
            let killers = state.accepted.iter().flatten().filter(|item| item.value == CRASHING);
            assert_eq!(state.dead.len(), killers.count(), "seed {seed}");
            let crashes = world.counters().nodes.crashes;
            // Two attempts per crashing item, and at most one crash in a batch with other events.
            assert!(
                (6..=9).contains(&crashes),
                "seed {seed}: expected 6 to 9 crashes, got {crashes}"
            );
        }
    }
}

/// Returns a configuration and faults under which disabling the protocol step `step` causes a
/// violation. `SingleOut` needs items that crash the consumer, and no other crashes.
fn ablation_setup(step: &str) -> (Config, RunSetup) {
    let config = config(|config| {
        config.broker.retention = Retention::Events(3);
        config.broker.checkpoints = Checkpoints::Every(12);
        config.broker.dead_letters = DeadLetters::After(6);
    });
    if step == "SingleOut" {
        return (config, with_crashing_items(8));
    }
    let workload = Appends { special_every: 7, special: POISON, ..Appends::default() };
    let setup = with_consumer_down(crashing(lossy(fault_free(workload)), 60, &[]));
    (config, RunSetup { end: Time::from_secs(8), ..setup })
}

#[test]
#[ignore = "slow"]
fn omitting_any_broker_step_violates_the_property_it_guards() {
    for step in ["ForceAppend", "SingleOut"] {
        let (config, setup) = ablation_setup(step);
        let mut sound = world(config.clone(), setup);
        for seed in 0..200 {
            run(&mut sound, seed);
            assert_eq!(final_state(&sound, &config).violation_except_order(), None, "seed {seed}");
        }
    }
    for (step, info) in Step::ALL.iter().enumerate() {
        let (config, setup) = ablation_setup(info.name);
        let mut world = world(config.clone(), RunSetup { ablated: 1 << step, ..setup });
        let violated = (0..200).filter_map(|seed| {
            run(&mut world, seed);
            final_state(&world, &config).violation_except_order()
        });
        let violated: Vec<_> = violated.collect();
        assert!(
            violated.contains(&info.guards),
            "omitting {} must violate the property it protects: {violated:?}",
            info.name
        );
    }
}

impl FinalState {
    /// Like `violated_property`, but ignores ordering, which cannot be checked once retention has
    /// deleted events.
    fn violation_except_order(&self) -> Option<&'static str> {
        self.violated_property().filter(|property| *property != "order")
    }
}

#[test]
fn broker_settings_parse_from_scenario_syntax_and_invalid_ones_are_rejected() {
    let text = r#"(partitions: 3, retention: EventsAndAge(10, "5s"), dead_letters: After(3),
        unread: Drop, producers: Plain, checkpoints: ByHost, poll_interval: "5ms")"#;
    let settings: Settings = ron::from_str(text).expect("the settings parse");
    assert_eq!(settings.retention, Retention::EventsAndAge(10, Duration::from_secs(5)));
    assert_eq!(settings.validate("broker"), []);
    assert!(ron::from_str::<Settings>("(partition: 3)").is_err());
    let bad = Settings { partitions: 0, session_timeout: Duration::ZERO, ..Settings::default() };
    assert_eq!(bad.validate("broker").len(), 2);
}
