//! The cost of `System`: `cargo bench --bench system`.
//!
//! ```text
//!   per event      system/checkout against saga_choreography/swarm
//!   idle time      the checkout without requests
//!   growth         a pipeline of services, with ten times the requests or the services
//!   queues         jobs that store a row, charge and get a webhook; a day with an hourly job
//!   SQL            system/checkout_sql against system/checkout; ten times the rows of a table
//!   schemas        loading a dump of 500 and of 5,000 tables; a seed with 5 and with 500 tables
//! ```
//!
//! Times are the CPU time of this thread. The cases take turns within each round, and the median of
//! the rounds is printed. `cargo bench --bench system -- --print` writes the largest pipeline as a
//! scenario, and `--print-jobs` 100,000 jobs, for measuring its memory with `time -f %M splitbrain sweep FILE --seeds 1`.

#![expect(clippy::disallowed_methods, reason = "it measures wall-clock time")]

use cpu_time::ThreadTime;
use scenario_cost::{Cost, measure, plan, shipped_text};

mod scenario_cost;

const ROUNDS: usize = 5;

/// Returns a scenario with a chain of services, each of which stores a row and publishes an event
/// to the next through its outbox.
fn pipeline_scenario(services: usize, requests: u64) -> String {
    let each = |part: &dyn Fn(usize) -> String| (0..services).map(part).collect::<String>();
    let databases = each(&|n| format!(r#""db{n}_": (tables: {{"rows{n}": (key: "id")}}),"#));
    let topics = each(&|n| format!(r#""topic{n}": (partitions: 4, key: "id"),"#));
    let handlers = each(&|n| {
        let trigger = n.checked_sub(1).map_or(r#"Request("start")"#.to_owned(), |previous| {
            format!(r#"Event("topic{previous}", "Stored")"#)
        });
        format!(
            r#""service{n}_": (database: "db{n}_", outbox: Polling("20ms"), handlers: [(on: {trigger}, once_per: "id",
                do: [Transaction([Insert("rows{n}", {{}}), Outbox("topic{n}", "Stored")])])]),"#
        )
    });
    format!(
        r#"Scenario(title: "Pipeline", protocol: System(databases: {{{databases}}}, brokers: {{"broker": (topics: {{{topics}}})}},
            services: {{{handlers}}}, views: {{"stored": (store: KeyValue, from: "topic{}", key: "id")}}),
        workload: Calls([(to: "service0_.start", rate: "100/s", operations_max: {requests}, fields: {{"id": Unique}})]),
        checks: [EndToEnd], run: (for: "{}s"))"#,
        services - 1,
        requests / 80,
    )
}

/// Returns a scenario with `rows` rows and as many requests, each of which updates one row by key.
fn keyed_statements(rows: u64) -> String {
    sql_system(rows, rows, "")
}

/// Returns a scenario with one request and an end-of-run check that joins two tables of `rows`
/// rows.
fn final_join(rows: u64) -> String {
    let join = "SELECT s.item FROM stock s JOIN prices p ON p.item = s.item WHERE p.price < s.sold";
    sql_system(rows, 1, &format!(r#"Rules({{"join": Finally(no_rows: "{join}")}})"#))
}

fn sql_system(rows: u64, requests: u64, checks: &str) -> String {
    format!(
        r#"Scenario(title: "Rows", protocol: System(databases: {{"db": (schema: "
                CREATE TABLE stock (item int PRIMARY KEY, sold int DEFAULT 0);
                CREATE TABLE prices (item int PRIMARY KEY, price int DEFAULT 100);
                INSERT INTO stock (item) SELECT i FROM generate_series(1, {rows}) AS i;
                INSERT INTO prices (item) SELECT i FROM generate_series(1, {rows}) AS i;")}},
            services: {{"shop": (database: "db", handlers: [(on: Request("buy"),
                do: [Sql("UPDATE stock SET sold = sold + 1 WHERE item = $item")])])}}),
        workload: Calls([(to: "shop.buy", rate: "100/s", operations_max: {requests}, fields: {{"item": Between(1, {rows})}})]),
        checks: [EndToEnd, {checks}], run: (for: "{}s"))"#,
        1 + requests / 80,
    )
}

/// Returns a `pg_dump`-style schema. Each table has a sequence, a row, two indexes and a foreign
/// key.
fn schema_dump(tables: usize) -> String {
    let parts: [&dyn Fn(usize) -> String; 4] = [
        &|n| {
            format!(
                "CREATE TABLE public.t{n} (id bigint NOT NULL, parent bigint, name character varying(80) NOT NULL,
                    n integer DEFAULT 0 NOT NULL, price numeric(12,2), tags text[], note jsonb,
                    created timestamp(6) without time zone DEFAULT now(), CONSTRAINT t{n}_n CHECK ((n >= 0)));
                ALTER TABLE public.t{n} OWNER TO app;
                CREATE SEQUENCE public.t{n}_id_seq START WITH 1 INCREMENT BY 1 NO MINVALUE NO MAXVALUE CACHE 1;
                ALTER SEQUENCE public.t{n}_id_seq OWNED BY public.t{n}.id;
                ALTER TABLE ONLY public.t{n} ALTER COLUMN id SET DEFAULT nextval('public.t{n}_id_seq'::regclass);\n"
            )
        },
        &|n| {
            format!(
                "COPY public.t{n} (id, parent, name) FROM stdin;\n1\t1\tfirst\n\\.
                SELECT pg_catalog.setval('public.t{n}_id_seq', 1, true);\n"
            )
        },
        &|n| {
            format!(
                "ALTER TABLE ONLY public.t{n} ADD CONSTRAINT t{n}_pkey PRIMARY KEY (id);
                CREATE UNIQUE INDEX t{n}_name ON public.t{n} USING btree (name, parent);\n"
            )
        },
        &|n| {
            format!(
                "ALTER TABLE ONLY public.t{n} ADD CONSTRAINT t{n}_parent FOREIGN KEY (parent) REFERENCES public.t{}(id);\n",
                n / 2
            )
        },
    ];
    parts.iter().flat_map(|part| (0..tables).map(part)).collect()
}

/// Returns a scenario in which ten requests update one table of a schema with `tables` tables.
fn system_from_dump(tables: usize) -> String {
    format!(
        r#"Scenario(title: "Dump", protocol: System(databases: {{"db": (schema: r"-- PostgreSQL database dump
            {}")}},
            services: {{"shop": (database: "db", handlers: [(on: Request("buy"), do: [Sql("UPDATE t1 SET n = n + 1 WHERE id = 1")])])}}),
        workload: Calls([(to: "shop.buy", rate: "100/s", operations_max: 10)]),
        checks: [EndToEnd, Rules({{"few": Always(no_rows: "SELECT id FROM t1 WHERE n > 10")}})], run: (for: "1s"))"#,
        schema_dump(tables),
    )
}

fn print_schema_costs() {
    let costs = [5, 500, 5_000].map(|tables| {
        let (text, start) = (system_from_dump(tables), ThreadTime::now());
        let plan = plan(&text, &[]);
        let load = start.elapsed().as_secs_f64() * 1e3;
        let seed = measure(&plan, 1_000).micros;
        println!(
            "{:30} {load:10.1} ms to load {seed:10.0} µs/run",
            format!("a dump of {tables} tables")
        );
        seed
    });
    println!("{:30} × {:.2}", "a seed, 500 tables against 5", costs[1] / costs[0]);
}

/// Returns a scenario with `count` queued jobs that each store a row. If `pays` is set, each job
/// also calls a payment provider, which sends a webhook.
fn jobs_scenario(count: u64, pays: bool) -> String {
    let charge = if pays { r#"Call(to: "psp.charge", idempotency_key: "id")"# } else { "" };
    format!(
        r#"Scenario(title: "Jobs", protocol: System(databases: {{"db": (tables: {{"rows": (key: "id")}})}},
            queues: {{"jobs": (preset: Sqs)}},
            externals: {{"psp": (preset: Stripe, operations: {{"charge": (webhook: (to: "app.paid"))}})}},
            services: {{
                "app": (handlers: [(on: Request("send"), do: [Enqueue(queue: "jobs", job: "Run")]), (on: Request("paid"), do: [])]),
                "worker": (instances: 2, database: "db", handlers: [(on: Job("jobs", "Run"), do: [Upsert("rows", {{}}), {charge}])]),
            }}),
        workload: Calls([(to: "app.send", rate: "100/s", operations_max: {count}, fields: {{"id": Unique}})]),
        checks: [EndToEnd], run: (for: "{}s"))"#,
        count / 80,
    )
}

const HOURLY: &str = r#"Scenario(title: "A day", protocol: System(queues: {"jobs": (preset: Sqs)}, services: {
        "cron": (handlers: [(on: Timer(name: "hourly", every: "1h"), do: [Enqueue(queue: "jobs", job: "Run")])]),
        "worker": (handlers: [(on: Job("jobs", "Run"), do: [Compute(Fixed("1s"))])]),
    }), workload: Calls([]), checks: [EndToEnd], run: (for: "24h"))"#;

fn main() {
    if std::env::args().any(|argument| argument == "--print-jobs") {
        return println!("{}", jobs_scenario(100_000, false));
    }
    if std::env::args().any(|argument| argument == "--print") {
        return println!("{}", pipeline_scenario(20, 10_000));
    }
    print_schema_costs();
    let checkout = shipped_text("system/checkout");
    let idle = [
        (
            "workload",
            r#"Calls([(to: "shop.checkout", from: "89s", fields: {"order": Unique, "item": Is(1), "amount": Is(1)})])"#,
        ),
        ("faults", "[]"),
    ];
    let cases = vec![
        ("saga_choreography/swarm", plan(&shipped_text("saga_choreography/swarm"), &[]), 200),
        ("system/checkout", plan(&checkout, &[]), 40),
        ("system/checkout, idle", plan(&checkout, &idle), 40),
        ("2 services, 1,000 requests", plan(&pipeline_scenario(2, 1_000), &[]), 10),
        ("2 services, 10,000 requests", plan(&pipeline_scenario(2, 10_000), &[]), 1),
        ("20 services, 1,000 requests", plan(&pipeline_scenario(20, 1_000), &[]), 1),
        ("system/checkout_sql", plan(&shipped_text("system/checkout_sql"), &[]), 40),
        ("keyed SQL, 1,000 rows", plan(&keyed_statements(1_000), &[]), 10),
        ("keyed SQL, 10,000 rows", plan(&keyed_statements(10_000), &[]), 1),
        ("Finally, 1,000 rows", plan(&final_join(1_000), &[]), 100),
        ("Finally, 10,000 rows", plan(&final_join(10_000), &[]), 10),
        ("1,000 jobs", plan(&jobs_scenario(1_000, false), &[]), 10),
        ("10,000 jobs", plan(&jobs_scenario(10_000, false), &[]), 1),
        ("1,000 jobs with webhooks", plan(&jobs_scenario(1_000, true), &[]), 10),
        ("a day with an hourly job", plan(HOURLY, &[]), 1),
    ];
    let rounds: Vec<Vec<Cost>> = (0..ROUNDS)
        .map(|_| cases.iter().map(|(_, plan, seeds)| measure(plan, *seeds)).collect())
        .collect();
    let median = |value: &dyn Fn(&[Cost]) -> f64| {
        let mut values: Vec<f64> = rounds.iter().map(|round| value(round)).collect();
        values.sort_by(f64::total_cmp);
        values[ROUNDS / 2]
    };
    println!("{:30} {:>10} {:>10} {:>10} {:>12}", "", "ms/run", "events", "ns/event", "µs/request");
    for (index, (name, ..)) in cases.iter().enumerate() {
        let (micros, Cost { events, completed, .. }) =
            (median(&|round| round[index].micros), rounds[0][index]);
        let per_request =
            if completed > 0.0 { format!("{:.1}", micros / completed) } else { "-".to_owned() };
        println!(
            "{name:30} {:10.2} {events:10.0} {:10.0} {per_request:>12}",
            micros / 1e3,
            micros * 1e3 / events
        );
    }
    let per_event = |cost: &Cost| cost.micros / cost.events;
    println!(
        "per event, against the saga    × {:.2}",
        median(&|round| per_event(&round[1]) / per_event(&round[0]))
    );
    for (name, case) in [("jobs, per event", 11), ("with webhooks, per event", 13)] {
        println!(
            "{name:30} × {:.2}",
            median(&|round| per_event(&round[case]) / per_event(&round[1]))
        );
    }
    let per_request = |cost: &Cost| cost.micros / cost.completed;
    println!(
        "SQL checkout, per request      × {:.2}",
        median(&|round| per_request(&round[6]) / per_request(&round[1]))
    );
    for (name, large, small) in [
        ("ten times the requests", 4, 3),
        ("ten times the services", 5, 3),
        ("ten times the rows, keyed", 8, 7),
        ("ten times the rows, Finally", 10, 9),
        ("ten times the jobs", 12, 11),
    ] {
        println!("{name:30} × {:.1}", median(&|round| round[large].micros / round[small].micros));
    }
}
