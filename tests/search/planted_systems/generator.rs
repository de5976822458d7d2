//! Generates a correct system with unrelated work around it, and the same system with one known bug.
//!
//! Every unrelated table, handler, service and field has `noise` in its name.

use splitbrain::base::digest::hash_text;
use std::cell::Cell;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    RemovedLock,
    SplitTransaction,
    SendBeforeCommit,
    DualWrite,
    MissingKey,
    LateFill,
}

const BUGS: [Bug; 6] = [
    Bug::RemovedLock,
    Bug::SplitTransaction,
    Bug::SendBeforeCommit,
    Bug::DualWrite,
    Bug::MissingKey,
    Bug::LateFill,
];

pub(crate) struct Planted {
    pub(crate) bug: Bug,
    /// The table that the bug concerns.
    pub(crate) table: &'static str,
    pub(crate) correct: String,
    pub(crate) broken: String,
    /// The texts that its story must have, each with the least number of occurrences.
    pub(crate) steps: Vec<(String, usize)>,
    /// Parts of the descriptions of its real repairs.
    pub(crate) repairs: &'static [&'static str],
    /// The event that each successful `api.act` causes.
    pub(crate) effect: String,
    /// The fields of `api.act`.
    pub(crate) fields: &'static str,
}

/// The parts of a scenario that depend on its bug.
#[derive(Default)]
struct Core {
    schema: String,
    components: String,
    api_settings: &'static str,
    handlers: String,
    /// The handlers of the service `worker`.
    jobs: String,
    calls: String,
    fault: String,
    check: String,
}

struct Generator {
    number: u64,
    is_broken: bool,
    table: &'static str,
    /// Numbers the gaps for noise, so that both versions of a system get the same.
    gaps: Cell<u64>,
}

/// Generates a system from a seed, in a correct version and a version with a planted bug.
pub(crate) fn plant(number: u64) -> Planted {
    let bug = BUGS[(number % 6) as usize];
    let table = ["stock", "seats", "wallets", "quotas"]
        [(hash_text(&format!("table {number}")) % 4) as usize];
    let [correct, broken] = [false, true]
        .map(|is_broken| Generator { number, is_broken, table, gaps: Cell::new(0) }.scenario(bug));
    let race = vec![("ran SELECT".to_owned(), 2), (format!("UPDATE {table}"), 2)];
    let steps = |texts: &[&str]| {
        texts.iter().map(|text| (text.replace("TABLE", table), 1)).collect::<Vec<_>>()
    };
    let (keyed, unique) = (r#"{"k": Between(1, 2)}"#, r#"{"k": Unique}"#);
    let (steps, repairs, effect, fields): (_, &[&str], _, _) = match bug {
        Bug::RemovedLock => (
            race,
            &["FOR UPDATE", "conditional UPDATE", "RepeatableRead", "Serializable"],
            "TABLE.updated",
            keyed,
        ),
        Bug::SplitTransaction => {
            (race, &["FOR UPDATE", "conditional UPDATE"], "TABLE.updated", keyed)
        }
        Bug::SendBeforeCommit => (
            steps(&["published Work", "→ 0 rows", "committed an insert into TABLE"]),
            &["an outbox", "after the commit"],
            "worked",
            unique,
        ),
        Bug::DualWrite => (
            steps(&["INSERT INTO TABLE", "crashed", "never published Work"]),
            &["an outbox"],
            "worked",
            unique,
        ),
        Bug::MissingKey => (
            vec![("carried out psp.charge".to_owned(), 2), ("no idempotency key".to_owned(), 1)],
            &["the idempotency key k"],
            "psp.charge",
            unique,
        ),
        Bug::LateFill => (
            steps(&["ran SELECT", "UPDATE TABLE", "sent its result to redis"]),
            &["guarded_fills = true"],
            "TABLE.updated",
            keyed,
        ),
    };
    Planted {
        bug,
        table,
        correct,
        broken,
        steps,
        repairs,
        effect: effect.replace("TABLE", table),
        fields,
    }
}

impl Generator {
    /// Returns a pseudorandom number below `bound`, determined by the system's seed and `name`.
    fn draw(&self, name: &str, bound: u64) -> u64 {
        hash_text(&format!("{} {name}", self.number)) % bound
    }

    fn pick<'t>(&self, name: &str, choices: &[&'t str]) -> &'t str {
        choices[self.draw(name, choices.len() as u64) as usize]
    }

    /// Returns `broken` when generating the buggy version of the system, and `correct` otherwise.
    fn either<'t>(&self, correct: &'t str, broken: &'t str) -> &'t str {
        if self.is_broken { broken } else { correct }
    }

    /// Returns up to two handler actions that are irrelevant to the bug and cannot block other
    /// requests.
    fn noise(&self) -> String {
        let gap = self.gaps.replace(self.gaps.get() + 1);
        let actions = [
            r#"Sql("SELECT v AS noise_a FROM noise_settings WHERE id = 1"),"#,
            r#"Sql("SELECT count(*) AS noise_b FROM noise_log"),"#,
            r#"Sql("INSERT INTO noise_log (v) VALUES (1)"),"#,
            r#"Sql("SELECT max(v) AS noise_c FROM noise_settings"), Sql("INSERT INTO noise_log (v) VALUES ($noise_c)"),"#,
            r#"Sql("SELECT v AS noise_d FROM noise_settings WHERE id = 2"), If(when: "$noise_d >= 0", then: [Emit("noise_seen")]),"#,
            r#"Compute(Uniform("1ms", "4ms")),"#,
        ];
        (0..self.draw(&format!("gap {gap}"), 3))
            .map(|nth| self.pick(&format!("noise {gap} {nth}"), &actions))
            .collect()
    }

    fn scenario(&self, bug: Bug) -> String {
        let Core { schema, components, api_settings, handlers, jobs, calls, fault, check } =
            match bug {
                Bug::RemovedLock | Bug::SplitTransaction => self.withdrawal(bug),
                Bug::SendBeforeCommit | Bug::DualWrite => self.job(bug),
                Bug::MissingKey => self.charge(),
                Bug::LateFill => self.cache(),
            };
        let worker = if jobs.is_empty() {
            jobs
        } else {
            format!(r#""worker": (database: "db", handlers: [{jobs}]),"#)
        };
        let (instances, at) = (1 + self.draw("instances", 2), 5 + self.draw("fault at", 300));
        let unrelated = self.pick(
            "fault",
            &[
                r#"Crash(node: Node("noise1"), down: "150ms")"#,
                r#"Pause(node: Node("noise1"), for: "200ms")"#,
                r#"Cut(groups: [Nodes(["noise1"]), Nodes(["db1"])], for: "200ms")"#,
            ],
        );
        let racy = r#"Sql("SELECT v AS noise_e FROM noise_settings WHERE id = 1"), Sql("UPDATE noise_settings SET v = $noise_e + 1 WHERE id = 1")"#;
        let text = format!(
            r#"Scenario(
    title: "A planted bug",
    protocol: System(
        databases: {{"db": (preset: PostgreSql, schema: "{schema}
            CREATE TABLE noise_settings (id int PRIMARY KEY, v int); INSERT INTO noise_settings VALUES (1, 0), (2, 0);
            CREATE TABLE noise_log (id serial PRIMARY KEY, v int);")}},
        {components}
        services: {{
            "api": (instances: {instances}, database: "db", {api_settings} handlers: [{handlers}, (on: Request("noise_tune"), do: [{racy}])]),
            {worker}
            "noise": (database: "db", handlers: [(on: Request("noise_browse"), do: [{racy}])]),
        }},
    ),
    workload: Calls([{calls},
        (to: "api.noise_tune", think: "60ms", operations_max: 3), (to: "noise.noise_browse", rate: "15/s", until: "400ms")]),
    faults: [{fault} (id: "noise", when: At("{at}ms"), do: {unrelated})],
    checks: [{check}],
    run: (for: "8s", quiet_tail: "5s"),
)"#
        );
        text.replace("<T>", self.table)
    }

    /// Generates a system in which each request takes one unit from a small stock, if any is left.
    fn withdrawal(&self, bug: Bug) -> Core {
        let [a, b, c, d] = [(); 4].map(|()| self.noise());
        let query = self.pick(
            "query",
            &["SELECT free FROM <T> WHERE k = $k", "SELECT t.free from <T> t where t.k = :k"],
        );
        let lock =
            if bug == Bug::RemovedLock { self.either(" FOR UPDATE", "") } else { " FOR UPDATE" };
        let split =
            if bug == Bug::SplitTransaction { self.either("", "]), Transaction([") } else { "" };
        let check = self.pick(
            "check",
            &[
                r#"If(when: "$free < 1", then: [Refuse("gone")])"#,
                r#"If(when: "$free > 0", else: [Refuse("gone")])"#,
            ],
        );
        let (value, rule) = match self.draw("write", 2) {
            0 => ("free - 1", r#"Always(no_rows: "SELECT k FROM <T> WHERE free < 0")"#),
            _ => (
                "$free - 1",
                r#"Finally(no_rows: "SELECT k FROM sales GROUP BY k HAVING count(*) > 3")"#,
            ),
        };
        Core {
            schema: "CREATE TABLE <T> (k int PRIMARY KEY, free int); INSERT INTO <T> VALUES (1, 3), (2, 3); CREATE TABLE sales (id serial PRIMARY KEY, k int);".to_owned(),
            handlers: format!(
                r#"(on: Request("act"), do: [{a} Transaction([Sql("{query}{lock}"), {b} {check}, {split} {c}
                Sql("UPDATE <T> SET free = {value} WHERE k = $k"), Sql("INSERT INTO sales (k) VALUES ($k)")]), {d}])"#
            ),
            calls: format!(r#"(to: "api.act", clients: {}, think: "5ms", operations_max: 3, fields: {{"k": Between(1, 2)}})"#, 3 + self.draw("clients", 2)),
            check: format!(r#"Rules({{"planted": {rule}}})"#),
            ..Core::default()
        }
    }

    /// Generates a system in which each request stores a row that a background worker then
    /// processes.
    fn job(&self, bug: Bug) -> Core {
        let [a, b, c, d] = [(); 4].map(|()| self.noise());
        let (components, send, trigger, step) = match self.draw("channel", 2) {
            0 => (
                r#"queues: {"work": (visibility_timeout: "1s")},"#,
                r#"Enqueue(queue: "work", job: "Work")"#,
                "Job",
                "Enqueue",
            ),
            _ => (
                r#"brokers: {"kafka": (topics: {"work": ()})},"#,
                r#"Publish("work", "Work")"#,
                "Event",
                "Publish",
            ),
        };
        let insert = r#"Sql("INSERT INTO <T> VALUES ($k)")"#;
        let crash = |step: &str| {
            format!(
                r#"(id: "kill", when: Before(event: Step("api.act.{step}"), nth: {}), do: Crash(node: Actor, down: "200ms")),"#,
                1 + self.draw("nth", 3)
            )
        };
        let (actions, fault, check) = if bug == Bug::SendBeforeCommit {
            let work = r#"Compute(Uniform("20ms", "60ms"))"#;
            let actions = if self.is_broken {
                format!("Transaction([{insert}, {b} {send}, {work}])")
            } else {
                format!("Transaction([{insert}, {b} {work}]), {send}")
            };
            (actions, String::new(), r#"Rules({"planted": Never(event: "worker.Work.refused")})"#)
        } else {
            let actions = if self.is_broken {
                format!("{insert}, {b} {send}")
            } else {
                format!(r#"Transaction([{insert}, Outbox("work", "Work")]), {b} Reply"#)
            };
            (
                actions,
                crash(self.either("end", step)),
                r#"Rules({"planted": LeadsTo(after: "<T>.inserted", any_of: "worked", per: "k")})"#,
            )
        };
        Core {
            schema: "CREATE TABLE <T> (k int PRIMARY KEY);".to_owned(),
            components: components.to_owned(),
            api_settings: if bug == Bug::DualWrite { self.either(r#"outbox: Polling("50ms"),"#, "") } else { "" },
            handlers: format!(r#"(on: Request("act"), do: [{a} {actions}, {c}])"#),
            jobs: format!(
                r#"(on: {trigger}("work", "Work"), do: [Sql("SELECT 1 FROM <T> WHERE k = $k"), If(when: "$rows = 0", then: [Refuse("absent")]), {d} Emit("worked")])"#
            ),
            calls: r#"(to: "api.act", clients: 2, think: "40ms", operations_max: 3, fields: {"k": Unique})"#.to_owned(),
            fault,
            check: check.to_owned(),
        }
    }

    /// Generates a system that charges a card, and retries the charge after a timeout or a crash.
    fn charge(&self) -> Core {
        let [a, b, c] = [(); 3].map(|()| self.noise());
        let call = self
            .either(r#"Call(to: "psp.charge", idempotency_key: "k")"#, r#"Call(to: "psp.charge")"#);
        let psp = |latency: &str| {
            format!(
                r#"externals: {{"psp": (idempotency_keys: "1h", operations: {{"charge": (latency: {latency})}})}},"#
            )
        };
        let base = Core {
            schema: "CREATE TABLE <T> (k int PRIMARY KEY);".to_owned(),
            calls: r#"(to: "api.act", clients: 2, think: "40ms", operations_max: 2, fields: {"k": Unique})"#.to_owned(),
            check: r#"Rules({"planted": AtMostOnce(event: "psp.charge", per: "k")})"#.to_owned(),
            ..Core::default()
        };
        let insert = r#"Sql("INSERT INTO <T> VALUES ($k)")"#;
        if self.draw("repetition", 2) == 0 {
            let handlers = format!(r#"(on: Request("act"), do: [{a} {insert}, {b} {call}, {c}])"#);
            return Core { components: psp(r#"Uniform("100ms", "1400ms")"#), handlers, ..base };
        }
        Core {
            components: psp(r#"Fixed("20ms")"#) + r#"queues: {"work": (visibility_timeout: "1s")},"#,
            handlers: format!(r#"(on: Request("act"), do: [{a} {insert}, Enqueue(queue: "work", job: "Work")])"#),
            jobs: format!(r#"(on: Job("work", "Work"), do: [{b} {call}, {c}])"#),
            fault: r#"(id: "kill", when: Before(event: Step("worker.Work.end"), nth: 2), do: Crash(node: Actor, down: "200ms")),"#.to_owned(),
            ..base
        }
    }

    /// Generates a system in which readers fill a cache and writers invalidate it. A final read
    /// must return the current value.
    fn cache(&self) -> Core {
        let [a, b, c, d] = [(); 4].map(|()| self.noise());
        let read = format!(
            r#"CacheGet(cache: "redis", on_miss: [Sql("SELECT n FROM <T> WHERE k = $k"), {b} Compute(Uniform("10ms", "80ms")), CacheFill("redis")])"#
        );
        Core {
            schema: "CREATE TABLE <T> (k int PRIMARY KEY, n int); INSERT INTO <T> VALUES (1, 0), (2, 0);".to_owned(),
            components: format!(r#"caches: {{"redis": (key: "k", guarded_fills: {})}},"#, self.either("true", "false")),
            handlers: format!(
                r#"(on: Request("act"), do: [{c} Sql("UPDATE <T> SET n = n + 1 WHERE k = $k"), {d} CacheInvalidate("redis")]),
                (on: Request("get"), do: [{a} {read}]), (on: Request("last"), do: [{read}])"#
            ),
            calls: r#"(to: "api.act", think: "30ms", operations_max: 3, fields: {"k": Between(1, 2)}),
                (to: "api.get", clients: 2, think: "20ms", operations_max: 3, fields: {"k": Between(1, 2)}),
                (to: "api.last", from: "2s", think: "50ms", operations_max: 2, fields: {"k": Sequence})"#.to_owned(),
            check: r#"Rules({"planted": Finally(no_rows: "SELECT r.k FROM api.last.succeeded r JOIN <T> t ON t.k = r.k WHERE t.n <> r.n")})"#.to_owned(),
            ..Core::default()
        }
    }
}
