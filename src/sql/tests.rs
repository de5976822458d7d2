//! Tests of results, refusals, limits, values and transactions.
//!
//! ```text
//!   SQL ──▶ "1 a; 2 b"  or  a SQLSTATE  or  "waits"  or  the text under the error
//! ```

mod choices;
mod deviations;
mod dumps;
mod foreign_keys;
mod references;
mod refusals;
mod transactions;

use super::{
    run::{Context, Run},
    store::Store,
    *,
};
use crate::base::{
    fields::{Fields, Scalar},
    model_version::ModelVersion,
    symbol::Symbol,
};
use std::sync::Arc;

const SCHEMA: &str = "
    CREATE TABLE stock (item int PRIMARY KEY, free int NOT NULL CHECK (free >= 0));
    CREATE TABLE orders (id bigserial PRIMARY KEY, item int, status varchar(6) DEFAULT 'new',
        price numeric(6, 2), at timestamptz DEFAULT now(), note jsonb);
    CREATE UNIQUE INDEX one_open ON orders (item) WHERE status = 'new';
    INSERT INTO stock SELECT i, 10 * i FROM generate_series(1, 3) AS i;
    INSERT INTO orders (item, status, price) VALUES (1, 'new', 1.005), (1, 'paid', 2), (2, 'paid', NULL);";

fn show(rows: &[Row]) -> String {
    let show = |row: &Row| row.iter().map(Value::to_string).collect::<Vec<_>>().join(" ");
    rows.iter().map(show).collect::<Vec<_>>().join("; ")
}

struct Server {
    schema: Arc<Schema>,
    engine: Engine,
    log: Vec<WriteSet>,
    /// The answer to each of the engine's questions, if its choices are on.
    answer: Option<u64>,
    asked: Vec<Choice>,
}

impl Server {
    fn new() -> Self {
        Self::with_schema(SCHEMA)
    }

    fn with_schema(text: &str) -> Self {
        Self::of_version(text, ModelVersion::CURRENT)
    }

    fn of_version(text: &str, version: ModelVersion) -> Self {
        let (schema, _, errors) = Schema::read(text, version);
        assert!(errors.is_empty(), "{errors:?}");
        let schema = Arc::new(schema);
        let engine = Engine::new(schema.clone());
        Self { engine, schema, log: Vec::new(), answer: None, asked: Vec::new() }
    }

    /// Calls `call` with the engine and, if `self.answer` is set, a stub for its random choices
    /// that logs each choice and returns that number, capped to the valid range.
    fn choosing<T>(&mut self, call: impl FnOnce(&mut Engine, Chooser<'_>) -> T) -> T {
        let Some(answer) = self.answer else { return call(&mut self.engine, None) };
        let mut choose = |choice, bound: u64| {
            self.asked.push(choice);
            answer.min(bound - 1)
        };
        call(&mut self.engine, Some(&mut choose))
    }

    /// Executes SQL in `txn`, with the parameters `two` and `word` bound, and formats the result.
    fn run(&mut self, txn: TxnId, sql: &str) -> String {
        let statement = Statement::parse(sql, &self.schema).unwrap();
        let fields = [("two", Scalar::Int(2)), ("word", Scalar::Text("it's".into()))];
        let fields = fields.into_iter().map(|(name, value)| (name.into(), value)).collect();
        self.execute(txn, &statement, fields)
    }

    /// Executes a statement, and returns its rows, its row count, its SQLSTATE, `waits` or
    /// `yields`.
    fn execute(&mut self, txn: TxnId, statement: &Statement, fields: Fields) -> String {
        let environment = Environment { fields, now: 0, entropy: 1 };
        match self.choosing(|engine, chooser| engine.execute(txn, statement, &environment, chooser))
        {
            Ok(outcome) if statement.columns().is_empty() => format!("{} rows", outcome.count),
            Ok(outcome) => show(&outcome.rows),
            Err(Interrupt::Waiting(_)) => "waits".to_owned(),
            Err(Interrupt::Yielded) => "yields".to_owned(),
            Err(Interrupt::Failed(error)) => error.code.to_owned(),
        }
    }

    fn commit(&mut self, txn: TxnId) -> Result<(), &'static str> {
        if let Err(interrupt) = self.choosing(|engine, chooser| engine.check_commit(txn, chooser)) {
            self.engine.rollback(txn);
            return Err(statement::failure(interrupt).code);
        }
        self.log.push(self.engine.prepare(txn).map_err(|error| error.code)?);
        self.engine.commit(txn, Some(self.log.len() as CommitNumber));
        Ok(())
    }

    fn autocommit(&mut self, sql: &str) -> String {
        let txn = self.engine.begin(Isolation::ReadCommitted);
        let result = self.run(txn, sql);
        self.commit(txn).err().inspect(|code| assert_eq!(*code, "25P02"));
        result
    }
}

/// Runs each `SQL => RESULT` line of `script` in order on the default schema, and asserts its
/// result.
fn check(script: &str) {
    check_on(SCHEMA, script);
}

/// Runs each `SQL => RESULT` line of `script` in order on `schema`, and asserts its result.
fn check_on(schema: &str, script: &str) {
    let mut server = Server::with_schema(schema);
    for (sql, expected) in script.trim().lines().map(|line| line.split_once(" => ").unwrap()) {
        assert_eq!(server.autocommit(sql), expected, "{sql}");
    }
}

#[test]
fn expressions_follow_postgresql() {
    check(
        "SELECT 7 / 2, -7 % 2, 1.50 * 2.0, 1 / 3.0, 10.0 / 4 => 3 -1 3.000 0.33333333333333333333 2.5000000000000000
        SELECT 2147483647 + 1 => 22003
        SELECT 2147483647::bigint + 1, 2.5::int, (-2.5)::int => 2147483648 3 -3
        SELECT 1 / 0 => 22012
        SELECT generate_series(1, $two) AS i, 'a' ORDER BY i DESC => 2 a; 1 a
        SELECT $word::varchar(2), 1234::varchar(2) => it 12
        SELECT now()::varchar(7) => 0A000
        SELECT 1>-1, 1<>-1, 1<=+1, 1-+1 => t t t 0
        SELECT (1 / 3.0) * (1 / 3.0) => 54000
        SELECT NULL AND false, NULL OR false, 1 IN (2, NULL), 1 NOT IN (2), 2 BETWEEN NULL AND 1 => f NULL NULL t f
        SELECT CASE $two WHEN 1 THEN 'a' WHEN 2 THEN 'b' END, coalesce($missing, :two, 3) => b 2
        SELECT coalesce(NULL::numeric, 1) / 4, $word = 'it''s' => 0.25000000000000000000 t
        SELECT now() - interval '1.5 days', $two * interval '45 min' => 2025-12-30 12:00:00+00 01:30:00
        SELECT now() - '2026-01-02 01:00+02', interval '1 day' = '24:00' => -23:00:00 t
        SELECT gen_random_uuid() = gen_random_uuid() => f
        SELECT item FROM stock WHERE item = $word => 22P02",
    );
}

#[test]
fn a_query_of_with_does_not_hide_the_table_to_change() {
    check(
        "WITH stock AS (SELECT 2 AS n) UPDATE stock SET free = 0 WHERE item IN (SELECT n FROM stock) => 1 rows
        WITH orders AS (SELECT 1 AS n) DELETE FROM orders USING orders o WHERE item = o.n => 2 rows",
    );
}

#[test]
fn queries_join_group_and_sort() {
    check(
        "SELECT s.item, count(o.id), sum(price) FROM stock s LEFT JOIN orders o ON o.item = s.item GROUP BY 1 ORDER BY 3 DESC, 1 => 2 1 NULL; 3 0 NULL; 1 2 3.01
        SELECT free FROM stock s JOIN orders o ON o.item = s.item GROUP BY s.item HAVING count(*) > 1 => 10
        SELECT item FROM stock s WHERE NOT EXISTS (SELECT 1 FROM orders WHERE item = s.item) => 3
        SELECT (SELECT max(id) FROM orders WHERE item = s.item) FROM stock s => 2; 3; NULL
        SELECT item FROM stock WHERE free NOT IN (SELECT price FROM orders) LIMIT 1 => 
        SELECT DISTINCT status FROM orders ORDER BY status DESC LIMIT 1 => paid
        SELECT count(DISTINCT item), min(status) FROM orders WHERE id IN (3, 1, 1) => 2 new
        SELECT count(*), sum(free) FROM stock WHERE false => 0 NULL
        SELECT (SELECT item FROM stock) => 21000",
    );
}

#[test]
fn texts_are_matched_and_joined() {
    check(
        r"SELECT 'abab' LIKE '%ab', 'aba' LIKE '%ab', 'é%' LIKE '_\%', 'ab' LIKE 'a\_', 'Ab' ILIKE 'aB%', '' LIKE '%_' => t f t f t f
        SELECT 'ab' LIKE 'a\' => 22025
        SELECT upper($word) || $two || true, 'a' || NULL, lower('ÉA') => IT'S2true NULL Éa
        SELECT greatest(1, NULL, 2.5), least($two, 3), nullif(2, $two), nullif(1, NULL) => 2.5 2 NULL 1",
    );
}

#[test]
fn unions_and_filters_combine_rows() {
    check(
        "SELECT item FROM orders UNION SELECT 2.0 UNION ALL SELECT '1' ORDER BY item DESC LIMIT 5 => 2; 1; 1
        SELECT (SELECT s.item UNION SELECT 2 ORDER BY 1 LIMIT 1) FROM stock s => 1; 2; 2
        SELECT count(*) FILTER (WHERE status = 'paid'), sum(1 / (item - 1)) FILTER (WHERE item > 1) FROM orders => 2 1",
    );
}

#[test]
fn queries_and_writes_are_sources() {
    check(
        "SELECT b FROM (SELECT item, count(*) FROM orders GROUP BY 1) c (a, b) WHERE a = 1 => 2
        WITH u AS (SELECT gen_random_uuid() AS id) SELECT a.id = b.id FROM u a, u b => t
        WITH stock AS (SELECT free + 1 AS n FROM stock) SELECT max(n) FROM stock => 31
        UPDATE stock s SET free = free + 1 FROM orders o WHERE o.item = s.item RETURNING free => 11; 21
        WITH u AS (UPDATE stock SET free = 0 WHERE item = 1 RETURNING *) SELECT u.free, s.free FROM u JOIN stock s ON s.item = u.item => 0 11
        WITH unread AS (DELETE FROM stock WHERE item = 3) SELECT count(*) FROM stock => 3
        DELETE FROM stock USING (SELECT 2 AS two) j WHERE item >= two RETURNING * => 2 21 2",
    );
}

#[test]
fn a_claim_skips_locked_rows_or_rechecks_after_its_wait() {
    let claim = |policy: &str| {
        format!(
            "WITH j AS (SELECT item FROM stock WHERE free > 0 ORDER BY item FOR UPDATE {policy} LIMIT 1)
             UPDATE stock SET free = 0 FROM j WHERE stock.item = j.item RETURNING j.item"
        )
    };
    let mut server = Server::new();
    let [first, second, third] = [(); 3].map(|()| server.engine.begin(Isolation::ReadCommitted));
    assert_eq!(server.run(first, &claim("")), "1");
    assert_eq!(server.run(second, &claim("SKIP LOCKED")), "2");
    assert_eq!(server.run(third, &claim("")), "waits");
    server.commit(first).and(server.commit(second)).unwrap();
    assert_eq!(server.run(third, &claim("")), "3");
}

#[test]
fn a_joined_write_is_described_by_both_tables() {
    let schema = Server::new().schema;
    let sql = "WITH u AS (UPDATE stock s SET free = 0 FROM orders o WHERE o.item = s.item AND \
               status = 'new' RETURNING id) SELECT 'done' AS result FROM u";
    let statement = Statement::parse(sql, &schema).unwrap();
    assert_eq!((statement.writes(), statement.reads()), (vec![(0, Verb::Update)], vec![1, 0]));
    let footprints = statement.footprints(&schema, &Fields::default());
    let uses: Vec<_> =
        footprints.iter().map(|own| (own.table.as_str(), own.assigned.is_some())).collect();
    assert_eq!(uses, [("orders", false), ("stock", true)]);
    let texts = statement.texts(&schema);
    assert_eq!(texts.tests, [("status".into(), "new".into())]);
    assert_eq!(texts.flows, [("result".into(), TextSource::Literal("done".into()))]);
}

#[test]
fn writes_enforce_constraints() {
    check(
        "UPDATE stock SET free = free - 11 => 23514
        INSERT INTO stock VALUES (4, NULL) => 23502
        INSERT INTO orders (item) VALUES (1) => 23505
        INSERT INTO orders (status) VALUES ('shipped') => 22001
        INSERT INTO orders (item) VALUES (1), (2) ON CONFLICT (item) WHERE status = 'new' DO NOTHING RETURNING id, item => 6 2
        INSERT INTO stock VALUES (1, 5) ON CONFLICT (item) DO UPDATE SET free = stock.free + excluded.free RETURNING * => 1 15
        INSERT INTO stock VALUES (9, 1), (9, 2) ON CONFLICT (item) DO UPDATE SET free = 0 => 21000
        INSERT INTO stock SELECT item + 10, (SELECT count(*) FROM stock) FROM stock RETURNING free => 3; 3; 3
        DELETE FROM stock WHERE item > $two => 4 rows",
    );
}

#[test]
fn values_round_trip_through_fields_facts_and_text() {
    for sql in [
        "-12.50",
        "1 / 3.0",
        "now() + interval '1.25 s'",
        "interval '-1 day 2 hours'",
        "gen_random_uuid()",
        "-7",
    ] {
        let value =
            Expression::parse(sql, ModelVersion::CURRENT).unwrap().evaluate(&[], 5_000, 9).unwrap();
        let scalar = value.to_scalar().unwrap();
        assert_eq!(Value::from_scalar(scalar), value);
        assert_eq!(Scalar::from_spelling(&scalar.to_string()), Some(scalar));
        let text = Value::text(&value.to_string());
        assert_eq!(text.to_scalar(), Some(scalar), "a generated text is not interned");
        let values = [value, text, Value::Null, Value::interned("é")];
        let mut numbers = Vec::new();
        values.iter().for_each(|value| value.encode(&mut numbers));
        let mut rest = &numbers[..];
        assert_eq!(std::iter::from_fn(|| Value::decode(&mut rest)).collect::<Vec<_>>(), values);
    }
    assert_eq!(["007", "1 hour", "paid", ""].map(Scalar::from_spelling), [None; 4]);
}

#[test]
fn a_statement_shows_its_names_and_values() {
    let sql = "SELECT free, 1, item::text AS \"A\" -- why\n  FROM stock WHERE $a = :b OR $a = $c";
    let statement = Statement::parse(sql, &Server::new().schema).unwrap();
    assert_eq!(statement.columns(), ["free", "?column?", "A"].map(Symbol::new));
    let fields = Fields::default().with("a".into(), Scalar::Text("it's".into()));
    assert_eq!(
        statement.with_values(&fields.with("b".into(), Scalar::Int(1))),
        "SELECT free, 1, item::text AS \"A\" FROM stock WHERE 'it''s' = 1 OR 'it''s' = NULL"
    );
}

/// Parses a query against stub relations, each with the single column `at` (events) or `id`.
fn rule(sql: &str) -> Result<Query, Problem> {
    Query::parse(sql, ModelVersion::CURRENT, &mut |name, is_event| {
        let columns = vec![Symbol::new(if is_event { "at" } else { "id" })];
        Ok(Relation { id: name.len(), columns, is_open: is_event, table: None })
    })
}

#[test]
fn a_rule_reads_open_relations_and_converts_texts() {
    let sql = "SELECT c.order FROM psp.charge c WHERE at > 0 AND NOT EXISTS \
               (SELECT 1 FROM orders WHERE id = c.order)";
    let query = rule(sql).unwrap();
    assert_eq!(query.inputs(), [(10, vec!["at".into(), "order".into()]), (6, vec!["id".into()])]);
    let charges = ["1", "2", "3"].map(|order| Row::from([Value::Int(1), Value::text(order)]));
    let orders = [1, 3].map(|id| Row::from([Value::Int(id)]));
    assert_eq!(show(&query.run(&[&charges, &orders], &Value::Null).unwrap()), "2");
}

#[test]
fn equality_joins_and_correlated_subqueries_take_linear_work() {
    let steps = |sql: &str, count: u32| {
        let seed = format!(
            "CREATE TABLE t (id int PRIMARY KEY, v int, w int); CREATE INDEX ON t (w);
             INSERT INTO t SELECT i, i, 0 FROM generate_series(1, {count}) i"
        );
        let schema = Schema::parse(&seed).unwrap().0;
        let statement = Statement::parse(sql, &schema).unwrap();
        let mut store: Store = schema.seed.clone();
        let txn = store.begin(Isolation::Serializable);
        store.begin_statement(txn);
        let context = Context { tables: schema.tables(), txn, ..Context::new(Value::Null) };
        let mut run = Run::new(&statement.plan, context, &mut store);
        run.command(&statement.command).unwrap();
        run.work
    };
    for sql in [
        "SELECT 1 FROM t a LEFT JOIN t b ON a.id = b.v",
        "SELECT 1 FROM t a, t b WHERE b.id = a.v + 1",
        "SELECT 1 FROM t a JOIN t b ON b.v = a.id WHERE b.w = 0 AND b.id IN (SELECT v FROM t)",
        "SELECT (SELECT count(*) FROM t WHERE v = a.id) FROM t a WHERE id IN (SELECT v FROM t)",
    ] {
        assert!(steps(sql, 300) <= 12 * steps(sql, 30), "{sql}");
    }
    let keyed = "UPDATE t SET v = 0 WHERE id = 7";
    assert_eq!(steps(keyed, 300), steps(keyed, 30));
}
