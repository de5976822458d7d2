//! Seeded generators of valid `System` scenarios.
//!
//! ```text
//!   sound       outboxes, `once_per` and safe settings, under faults that lose no data
//!   arbitrary   any action and any setting, under any fault
//! ```
//!
//! Service `sN` owns the database `dbN` and the topic `topicN`. It calls only later services and
//! consumes only earlier topics, so that work cannot multiply for ever.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const SOUND_FAULTS: &str = r#"
    (id: "crash", when: Times(count: (0, 5), within: ("0s", "3s")), do: Crash(node: Any, down: "10ms..2s")),
    (id: "cut_effects", when: EachEffect(chance: "0.1%"), do: Crash(node: Actor, down: "10ms..1s")),
    (id: "pause", when: Times(count: (0, 3), within: ("0s", "3s")), do: Pause(node: Any, for: "10ms..4s")),
    (id: "cut", when: Times(count: (0, 2), within: ("0s", "3s")), do: Cut(groups: [Nodes(["db0-1", "kafka1"]), Rest], for: "50ms..2s")),
    (id: "deaf", when: Times(count: (0, 1), within: ("0s", "3s")), do: CutOneWay(from: Rest, to: Nodes(["s1-1"]), for: "50ms..2s")),
    (id: "stall", when: Times(count: (0, 2), within: ("0s", "3s")), do: StallDisk(node: Any, for: "10ms..1s")),
    (id: "bad_sync", when: EachForce(chance: "0.1%"), do: FailForce(node: Actor, down: "10ms..1s")),"#;

const LOSSY_FAULTS: &str = r#"
    (id: "wipe", when: Times(count: (0, 3), within: ("0s", "3s")), do: Crash(node: Any, down: "10ms..1s", disk: Wipe)),
    (id: "lies", when: Times(count: (0, 2), within: ("0s", "3s")), do: BadDisk(node: Any, how: Lies, for: "100ms..3s")),
    (id: "jump", when: Times(count: (0, 2), within: ("0s", "3s")), do: JumpClock(node: Any, by: "-1500ms")),"#;

const SCHEMA: &str = "CREATE TABLE parents# (id int PRIMARY KEY, n int); \
    CREATE TABLE children# (parent int REFERENCES parents# ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED); \
    INSERT INTO parents# VALUES (1, 0), (2, 0), (3, 0);";

const SQL_ACTIONS: [&str; 6] = [
    r#"Sql("UPDATE parents# SET n = n + 1")"#,
    r#"Sql("DELETE FROM parents# WHERE id = $k"), Sql("INSERT INTO parents# VALUES ($k, 0)")"#,
    r#"Transaction([Sql("INSERT INTO children# VALUES ($k)"), Compute(Uniform("1ms", "200ms")), Sql("SELECT id AS first FROM parents# FOR UPDATE")])"#,
    r#"Transaction([Try(do: [Transaction([Sql("UPDATE parents# SET n = 1"), Outbox("topic#", "Made#"), Insert("rows#", {})])]), Upsert("counts#", {})])"#,
    r#"Try(attempts: 3, retry_on: ["40001", "40P01"], rethrow: true, do: [Transaction([ForEach(rows: "SELECT id AS own FROM parents#", do: [Sql("UPDATE parents# SET n = 2 WHERE id = $own")])])])"#,
    r#"OnStandby([Sql("SELECT count(*) FROM children#"), Transaction([Compute(Fixed("50ms")), Sql("SELECT id AS first FROM parents#")])])"#,
];

struct Generator {
    random: ChaCha8Rng,
    services: usize,
    is_sound: bool,
    has_sql: bool,
}

/// Generates the text of a random scenario that is correct by design, so all its checks must pass.
pub(crate) fn correct_system(seed: u64) -> String {
    Generator::new(seed, true).scenario()
}

/// Generates the text of a random scenario that must load and run, but may fail its checks.
pub(crate) fn arbitrary_system(seed: u64) -> String {
    Generator::new(seed, false).scenario()
}

impl Generator {
    fn new(seed: u64, is_sound: bool) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        Self {
            services: random.random_range(2..=4),
            random,
            is_sound,
            has_sql: !is_sound && seed.is_multiple_of(2),
        }
    }

    fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        choices[self.random.random_range(0..choices.len())]
    }

    /// Picks a random option from `safe`, or also from `risky` if the system need not be correct.
    fn pick_safe<'a>(&mut self, safe: &[&'a str], risky: &[&'a str]) -> &'a str {
        if self.is_sound { self.pick(safe) } else { self.pick(&[safe, risky].concat()) }
    }

    /// Concatenates the text that `render` returns for each service, with `#` replaced by its
    /// index.
    fn concat_per_service(&mut self, render: fn(&mut Self, usize) -> String) -> String {
        (0..self.services)
            .map(|index| render(self, index).replace('#', &index.to_string()))
            .collect()
    }

    fn scenario(&mut self) -> String {
        let (databases, connectors) = (
            self.concat_per_service(Self::database_definition),
            self.concat_per_service(Self::connector_definition),
        );
        let (services, views) = (
            self.concat_per_service(Self::service_definition),
            self.concat_per_service(Self::view_definition),
        );
        let operations = self.concat_per_service(|_, _| r#""pay#": (refuses: "10%", latency: Uniform("1ms", "40ms")), "refund#": (undoes: "pay#"), "ship#": (refuses: "10%"),"#.to_owned());
        let calls = self.concat_per_service(|_, _| {
            r#"(to: "s#-.start", rate: "6/s", repeats: "20%", until: "2s", fields: {"id": Unique, "k": Between(1, 3), "n": Between(1, 9)}),"#.to_owned()
        });
        let rules = self.concat_per_service(|_, _| r#""paid_once#": AtMostOnce(event: "api.pay#", per: "id"), "not_both#": Exclusive(events: ["api.refund#", "api.ship#"], per: "id"),"#.to_owned());
        let api = self.pick_safe(
            &[r#"idempotency_keys: "1h""#],
            &[r#"idempotency_keys: "50ms", rate_limit: "5/s""#],
        );
        let network = self.pick(&[
            r#"loss: "0%""#,
            r#"loss: "3%", duplication: "3%", replay: "1%", latency: LogUniform("100us", "30ms")"#,
        ]);
        let lossy_faults = if self.is_sound { "" } else { LOSSY_FAULTS };
        format!(
            r#"Scenario(title: "Generated", protocol: System(
                databases: {{{databases}}}, connectors: {{{connectors}}}, brokers: {{{}}},
                services: {{{services}}}, views: {{{views}}},
                externals: {{"api": (operations: {{{operations}}}, {api})}},
                caches: {{"cache": (key: "k", ttl: "300ms", guarded_fills: true, loses_invalidations: "10%")}},
                leases: {{"locks": (key: "k", ttl: "100ms", renew: true)}}),
            workload: Calls([{calls}]), network: ({network}), clients: (timeout: "300ms", attempts_max: 3),
            faults: [{SOUND_FAULTS}{lossy_faults}], budget: Unlimited,
            checks: [EndToEnd, Rules({{{rules}}})], run: (for: "34s", quiet_tail: "30s"))"#,
            self.broker_definition(),
        )
    }

    fn failover_setting(&mut self) -> &'static str {
        self.pick(&[r#"After("200ms")"#, r#"After("1s")"#, "Never"])
    }

    fn database_definition(&mut self, _: usize) -> String {
        let (standbys, failover) = (self.pick(&["0", "1", "2", "3"]), self.failover_setting());
        let replication = self.pick_safe(&["SemiSynchronous", "Synchronous"], &["Asynchronous"]);
        let other = self.pick_safe(
            &["", "slots: Local"],
            &[r#"degrade_after: "100ms""#, r#"restore: (backup: "500ms", at: "1500ms")"#],
        );
        let sql = if self.has_sql {
            let level = self.pick(&["ReadCommitted", "RepeatableRead", "Serializable", "Serial"]);
            let limit = self.pick(&["None", "3"]);
            format!(r#"isolation: {level}, max_connections: {limit}, schema: "{SCHEMA}","#)
        } else {
            String::new()
        };
        format!(
            r#""db#-": ({sql} standbys: {standbys}, replication: {replication}, failover: {failover},
                tables: {{"rows#": (key: "id"), "counts#": (key: "k", initial: {{"sum": 0}})}},
                streams: {{"stream#": (key: "k", topic: "topic#")}}, {other}),"#
        )
    }

    fn connector_definition(&mut self, _: usize) -> String {
        let on_gap = self.pick_safe(&["Snapshot"], &["Skip", "Stop"]);
        let tables = self.pick_safe(&[""], &[r#""rows#": "topic#""#]);
        format!(r#""cdc#-": (tables: {{{tables}}}, on_gap: {on_gap}, offset_flush: "300ms"),"#)
    }

    fn broker_definition(&mut self) -> String {
        let topics = self.concat_per_service(|this, _| {
            format!(r#""topic#": (partitions: {}, key: "id"),"#, this.pick(&["1", "2", "5"]))
        });
        let (replicas, failover) = (self.pick(&["1", "2", "3", "3"]), self.failover_setting());
        let risky = [
            "acks: Leader",
            "unclean_election: true, min_in_sync: 1",
            r#"retention: "300ms", offset_retention: "200ms""#,
        ];
        let other = self.pick_safe(&["", "min_in_sync: 1", "idempotent_producers: false"], &risky);
        format!(
            r#""kafka": (replicas: {replicas}, failover: {failover}, lag_max: "150ms", topics: {{{topics}}}, {other})"#
        )
    }

    fn view_definition(&mut self, _: usize) -> String {
        let stores = [
            "KeyValue",
            "Document",
            "WideColumn",
            r#"Search, index: "k""#,
            r#"TimeSeries, sum: "n""#,
            r#"Graph, edge_to: "n""#,
        ];
        let (store, other) =
            (self.pick(&stores), self.pick(&["", r#"rebuild_at: "1s""#, "on_snapshot: Rebuild"]));
        format!(r#""view#-": (store: {store}, from: "topic#", key: "id", {other}),"#)
    }

    fn service_definition(&mut self, index: usize) -> String {
        let (instances, outbox) = (
            self.pick(&["1", "2", "3"]),
            self.pick(&[r#"Polling("30ms")"#, r#"Connector("cdc#-")"#]),
        );
        let workers = self.pick_safe(&["16"], &["1, queue: 1"]);
        let consumer = self.pick_safe(
            &["", r#"session_timeout: "300ms""#],
            &["reset: Latest", r#"dead_letters: (after: 2, topic: "topic#")"#],
        );
        let pool = if self.has_sql {
            self.pick(&["None", r#"(size: 2, timeout: "300ms")"#])
        } else {
            "None"
        };
        let extra = if self.is_sound { String::new() } else { self.random_actions(index) };
        let mut handlers = format!(
            r#"(on: Request("start"), once_per: "id", do: [Transaction([Upsert("rows#", {{"state": "new"}}), Outbox("topic#", "Made#")]), {extra}]),
            (on: Request("take"), once_per: "id", do: [Add(table: "counts#", field: "sum", by: "$n", max: 40)]),
            (on: Request("give"), once_per: "id", undoes: "take", do: [Add(table: "counts#", field: "sum", by: "-$n")]),"#
        );
        // One order may arrive from several sources, so only one of them starts its saga.
        let saga_source = self.random.random_range(0..=index);
        for source in 0..index {
            let body = if source == saga_source {
                self.saga_action(index)
            } else {
                r#"Transaction([Upsert("rows#", {"state": "seen"}), Outbox("topic#", "Made#")])"#
                    .to_owned()
            };
            let (before, on_failure) = if self.is_sound {
                Default::default()
            } else {
                (self.random_actions(index), self.random_actions(index))
            };
            handlers += &format!(
                r#"(on: Event("topic{source}", "Made{source}"), once_per: "id", do: [{before} {body}], on_failure: [{on_failure}]),"#
            );
        }
        if !self.is_sound {
            let actions = self.random_actions(index);
            handlers += &format!(
                r#"(on: Timer(name: "job", every: "400ms", until: "3s", fields: {{"id": 1, "k": 1, "n": 1}}), do: [{actions}]),"#
            );
        }
        format!(
            r#""s#-": (instances: {instances}, workers: {workers}, pool: {pool}, database: "db#-", outbox: {outbox}, resume_sagas_after: "600ms",
                calls: (timeout: "150ms", {}), consumer: ({consumer}), handlers: [{handlers}]),"#,
            self.pick(&[
                "",
                r#"breaker: On(failures: 2, window: "1s", open_for: "300ms", probes: 1)"#,
                "budget: Limited(per_hundred_calls: 10, reserve: 1)"
            ]),
        )
    }

    fn saga_action(&mut self, index: usize) -> String {
        let mut steps =
            String::from(r#"(call: "api.pay#", undo: "api.refund#", idempotency_key: "id"),"#);
        for later in index + 1..self.services {
            let parallel = self.random.random_bool(0.5);
            steps += &format!(
                r#"(call: "s{later}-.take", undo: "s{later}-.give", parallel: {parallel}),"#
            );
        }
        let fallback =
            self.pick_safe(&[""], &[r#"fallback: (call: "api.pay0", after: AnyFailure)"#]);
        format!(
            r#"Saga(steps: [{steps} (call: "api.ship#", idempotency_key: "id", pivot: true, {fallback})],
                done: [Upsert("rows#", {{"state": "done"}}), Outbox("topic#", "Ended")], undone: [Upsert("rows#", {{"state": "undone"}})])"#
        )
    }

    fn random_actions(&mut self, index: usize) -> String {
        let call = format!(r#"Call(to: "s{}-.take")"#, index + 1);
        let mut choices = vec![
            r#"Read("rows#")"#,
            r#"ReadStandby("counts#")"#,
            r#"Insert("rows#", {"state": "$n"})"#,
            r#"Update("rows#", {"state": true})"#,
            r#"Delete("rows#")"#,
            r#"Add(field: "n", by: 9223372036854775800)"#,
            r#"Require(field: "k", is: Below(3))"#,
            r#"Require(table: "counts#", field: "sum", is: AtLeast("$n"))"#,
            r#"Set({"n": "text"})"#,
            r#"Read("stream#"), Append(stream: "stream#", event: "Appended", set: {"last": "$n"})"#,
            r#"Upsert("rows#", {}), Publish("topic#", "Direct")"#,
            r#"Publish("topic#", "Direct")"#,
            r#"Call(to: "api.pay#"), Call(to: "api.refund#", idempotency_key: "k")"#,
            r#"CacheGet(cache: "cache", on_miss: [Read("counts#"), CacheFill("cache")])"#,
            r#"CacheInvalidate("cache")"#,
            r#"Acquire("locks"), Compute(Uniform("1ms", "200ms")), Transaction([Fence("locks"), Upsert("counts#", {})]), Release("locks")"#,
            r#"Query("view#-")"#,
            r#"Emit("seen")"#,
            "Reply",
        ];
        choices.extend((index + 1 < self.services).then_some(call.as_str()));
        choices.extend(SQL_ACTIONS.repeat(if self.has_sql { 3 } else { 0 }));
        (0..self.random.random_range(0..4)).map(|_| format!("{},", self.pick(&choices))).collect()
    }
}
