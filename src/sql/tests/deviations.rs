//! Tests that SQL on which PostgreSQL disagrees gets its result, or a warning.
//!
//! ```text
//!   a statement and its parameters ──▶ the current result, and the released one
//! ```

use super::{refusals::check_refusals, *};
use crate::base::model_version::ModelVersion;

const TABLES: &str = r#"
    CREATE TABLE t (id int PRIMARY KEY, n int, s text, v varchar, at timestamptz, live boolean,
        "user" text, "order" int);
    CREATE UNIQUE INDEX one_live ON t (n) WHERE live;
    INSERT INTO t VALUES (1, 5, '10', 'a', '2020-01-01', true, 'bob', 7);"#;

/// Executes a statement with positional parameters, and returns its result, or `refused` if it does
/// not parse. `values` is comma-separated; a leading `'` marks a string.
fn result(version: ModelVersion, sql: &str, values: &str) -> String {
    let schema = Arc::new(Schema::read(TABLES, version).0);
    let Ok(statement) = Statement::parse_positional(sql, &schema) else {
        return "refused".to_owned();
    };
    let field = |(index, value): (usize, &str)| {
        let text = value.strip_prefix('\'').map(|text| Scalar::Text(Symbol::new(text)));
        (Symbol::new(&(index + 1).to_string()), text.or(Scalar::from_spelling(value)).unwrap())
    };
    let fields = values.split_terminator(',').enumerate().map(field).collect();
    let mut server = Server { engine: Engine::new(schema.clone()), schema, ..Server::new() };
    let txn = server.engine.begin(Isolation::ReadCommitted);
    server.execute(txn, &statement, fields)
}

#[test]
fn programs_get_the_result_of_postgresql_from_version_3() {
    // The statement, its parameters, the result of PostgreSQL 15, and that of the releases.
    let cases = "SELECT CASE WHEN live THEN $1 ELSE $2 END / 2 FROM t|1,2.5|0.50000000000000000000|0
        SELECT n ISNULL FROM t||f|5
        SELECT timestamptz '2020-01-01 12:00+0015'||2020-01-01 11:45:00+00|2019-12-31 21:00:00+00
        UPDATE t SET at = $1 RETURNING at|'2020-01-01 12:00+0530|2020-01-01 06:30:00+00|22007
        SELECT id FROM t WHERE $1 IS NULL OR s = $1|'10|42P08|1
        SELECT id FROM t WHERE $1 IS NULL OR n = $1|5|1|1
        SELECT id FROM t WHERE s = $1 OR $1 IS NULL|'10|1|1
        INSERT INTO t (id, v) SELECT 2, $1 WHERE NOT EXISTS (SELECT 1 FROM t WHERE v = $1)|'b|42P08|1 rows
        SELECT id FROM t WHERE at < now() - $1|'5 minutes|42883|1
        SELECT id FROM t WHERE at < now() - $1|00:05:00|1|1
        SELECT id FROM t WHERE s = $1|10|42883|1
        UPDATE t SET n = n + $1 RETURNING n|'0.6|22P02|6
        UPDATE t SET n = n + $1 RETURNING n|0.6|6|6
        INSERT INTO t (id, n, live) VALUES (2, 5, true) ON CONFLICT ON CONSTRAINT one_live DO NOTHING||42704|0 rows
        INSERT INTO t (id, n, live) VALUES (2, 5, true) ON CONFLICT (n) WHERE live = true DO NOTHING||0 rows|refused
        INSERT INTO t (id, n) VALUES (2, 5) ON CONFLICT (n) WHERE live = false DO NOTHING||refused|refused
        SELECT 1 < 2 = true||42601|t
        UPDATE t SET order = 8||42601|1 rows
        SELECT t.order AS order FROM t||7|7";
    for case in cases.lines() {
        let [sql, values, current, released] = case.split('|').collect::<Vec<_>>()[..] else {
            panic!("{case}")
        };
        let results =
            [ModelVersion::CURRENT, ModelVersion::UNSTATED].map(|own| result(own, sql, values));
        assert_eq!(results, [current, released], "{sql}");
    }
}

#[test]
fn a_scenario_gets_a_warning_where_postgresql_disagrees() {
    let schema = Schema::parse(TABLES).unwrap().0;
    let warning = |sql: &str| Statement::parse(sql, &schema).unwrap().warnings().first().cloned();
    check_refusals(
        "SELECT 1 FROM t WHERE «user» = 'bob' => the name of the role
        UPDATE t SET «order» = 8 => double quotes
        SELECT «1 < 2» = true => parentheses
        SELECT 1 FROM t WHERE «$a» IS NULL OR s = $a => cast it
        SELECT 1 FROM t WHERE at < «now() - $age» => $age::interval
        SELECT 1 FROM t WHERE at < «'2020-01-01 12:00+0015'» => +00:15
        SELECT 1 AS a«–»b => a typographic dash",
        warning,
    );
    for sql in [
        r#"SELECT "user", t.order, n NOTNULL FROM t WHERE at < '2020-01-01 12:00+0530'"#,
        "SELECT now() - $a, current_date",
    ] {
        assert!(warning(sql).is_none(), "{sql}");
    }
    check_refusals(
        "CREATE TABLE t (a int, «end» int, b int) => reserved word `end`
        CREATE TABLE «user» (a int) => double quotes
        CREATE TABLE t (a«–»b int) => a typographic dash",
        |sql| Schema::parse(sql).unwrap().1.pop(),
    );
}

#[test]
fn a_number_in_a_text_column_stays_a_text_as_a_field() {
    for value in ["g", "g::text"] {
        let text = format!(
            "CREATE TABLE t (code text); INSERT INTO t SELECT {value} FROM generate_series(10, 10) g"
        );
        let field = |version| Schema::read(&text, version).0.seed_rows(0)[0].1[0].to_scalar();
        assert_eq!(field(ModelVersion::CURRENT), Some(Scalar::Text("10".into())), "{value}");
        assert_eq!(field(ModelVersion::UNSTATED), Some(Scalar::Int(10)), "{value}");
    }
    let warning_count = |version| Expression::parse("$code < '9'", version).unwrap().warnings.len();
    assert_eq!([ModelVersion::CURRENT, ModelVersion::UNSTATED].map(warning_count), [0, 1]);
}

#[test]
fn a_rule_reads_isnull_as_a_test_from_version_3() {
    let outcome = |version| {
        let query = Query::parse("SELECT n ISNULL FROM t", version, &mut |_, _| {
            Ok(Relation { id: 0, columns: vec!["n".into()], is_open: false, table: None })
        });
        let query = query.unwrap();
        let rows = [Row::from([Value::Int(5)])];
        (show(&query.run(&[&rows], &Value::Null).unwrap()), query.warnings.len())
    };
    assert_eq!(outcome(ModelVersion::CURRENT), ("f".to_owned(), 0));
    assert_eq!(outcome(ModelVersion::UNSTATED), ("5".to_owned(), 1));
}

#[test]
fn a_stored_text_counts_as_work_of_its_run_even_if_an_earlier_run_has_stored_it() {
    let work = |length: usize| {
        let mut server = Server::with_schema(TABLES);
        let sql = format!("UPDATE t SET s = 'x' || '{}'", "x".repeat(length - 1));
        assert_eq!(server.autocommit(&sql), "1 rows");
        server.engine.take_work()
    };
    assert_eq!(work(4_000) - work(4), 999);
    assert_eq!(Symbol::new(&"x".repeat(4_000)).as_str().len(), 4_000);
    assert_eq!(work(4_000) - work(4), 999);
}

#[test]
fn an_insert_of_several_rows_evaluates_defaults_first_only_in_earlier_versions() {
    let table = "CREATE TABLE a (id serial PRIMARY KEY, s varchar(3))";
    for (version, next_id) in [(ModelVersion::CURRENT, "1"), (ModelVersion::UNSTATED, "2")] {
        let mut server = Server::of_version(table, version);
        assert_eq!(server.autocommit("INSERT INTO a (s) VALUES (now()::text), ('b')"), "22001");
        assert_eq!(server.autocommit("INSERT INTO a (s) VALUES ('c') RETURNING id"), next_id);
    }
}
