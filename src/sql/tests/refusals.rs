//! Tests that SQL outside the subset or past a limit is refused at its position.
//!
//! ```text
//!   SELECT «nope» FROM stock => no column      the marked text is the problem's range
//! ```

use super::*;
use crate::base::text::source::Span;

/// Asserts that each `SQL => MESSAGE` line of `script` is rejected with that message, at the span
/// marked by `«` and `»`.
pub(super) fn check_refusals(script: &str, parse: impl Fn(&str) -> Option<Problem>) {
    let mut wrong = Vec::new();
    for line in script.trim().lines() {
        let (marked, expected) = line.trim().split_once(" => ").unwrap();
        let sql = marked.replace(['«', '»'], "");
        let found = parse(&sql).map(|Problem { range, message, help, .. }| {
            let before = &sql[..range.start];
            let after = &sql[range.end..];
            (format!("{before}«{}»{after}", &sql[range]), format!("{message}; {help}"))
        });
        if !found.as_ref().is_some_and(|(at, text)| at == marked && text.contains(expected)) {
            wrong.push(format!("{marked}: {found:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn names_and_types_are_checked() {
    let schema = Server::new().schema;
    check_refusals(
        "SELECT 'é', «fre» FROM stock => did you mean `free`?
        SELECT 1 FROM «stok» => did you mean `stock`?
        SELECT «item» FROM stock, orders => ambiguous
        SELECT «free» FROM stock GROUP BY free + 1 => neither grouped
        SELECT 1 FROM stock WHERE «count»(*) > 1 => not allowed here
        SELECT 1 FROM stock WHERE «free» => boolean is needed
        SELECT 1 FROM orders WHERE id = «status» => do not match
        SELECT 1 FROM orders WHERE id = «'x'» => invalid input
        SELECT «at + 1» FROM orders => timestamp + integer
        SELECT 1 FROM orders ORDER BY «note» => jsonb
        SELECT 1 FROM orders ORDER BY «2» => no output
        SELECT 1 FROM stock a, stock b JOIN orders o ON o.item = «a».item => no table `a`
        UPDATE stock SET free = «now»() => integer is needed
        UPDATE stock SET free = 1, «free» = 2 => twice
        INSERT INTO stock (item) VALUES «(»1, 2) => 2 values for 1
        INSERT INTO stock VALUES (1, 2) ON «CONFLICT» (free) DO NOTHING => no unique key
        INSERT INTO stock VALUES (1, 2) ON CONFLICT (item) DO UPDATE SET free = «free» => ambiguous",
        |sql| Statement::parse(sql, &schema).err(),
    );
}

#[test]
fn constructs_outside_the_subset_are_named() {
    let schema = Server::new().schema;
    check_refusals(
        "WITH «RECURSIVE» a AS (SELECT 1) SELECT 1 => RECURSIVE is not
        WITH «d» AS (DELETE FROM stock RETURNING item) INSERT INTO orders (item) SELECT item FROM d => second write
        WITH d AS (DELETE FROM stock) SELECT 1 FROM «d» => add RETURNING
        «WITH» d AS (DELETE FROM stock) SELECT 1 FROM orders FOR UPDATE => before a lock
        WITH j AS (SELECT item FROM stock FOR UPDATE) SELECT 1 FROM j «LIMIT» 1 => that locks
        WITH j AS (SELECT item FROM stock FOR UPDATE) SELECT «EXISTS» (SELECT 1 FROM j) => that locks
        SELECT 1 «FROM» (SELECT item FROM stock FOR UPDATE) j WHERE item = 1 => that locks
        SELECT 1 FROM (SELECT 1) j «FOR» UPDATE => of a subquery
        SELECT 1 FROM stock FOR UPDATE OF «orders» => no table
        SELECT 1 FROM stock, (SELECT «free») j => no column
        SELECT «a» FROM (SELECT 1 AS a, 2 AS a) j => ambiguous
        SELECT 1 «EXCEPT» SELECT 2 => EXCEPT is not
        SELECT 1 UNION SELECT «1», 2 => number of columns
        SELECT 1 AS a UNION SELECT 2 ORDER BY «a + 1» => only by its columns
        SELECT 1 «UNION» SELECT free FROM stock FOR UPDATE => with a lock
        SELECT «avg»(free) FROM stock => `avg` is not
        SELECT sum(free) «OVER» () FROM stock => OVER is not
        SELECT lower('a') «FILTER» (WHERE true) => FILTER outside
        SELECT 'a' «~» 'b' => operator ~
        SELECT 1 || «2» => text is needed
        SELECT «note» || 'a' FROM orders => jsonb
        SELECT «DISTINCT» ON (item) item FROM stock => DISTINCT ON
        SELECT 1 «INTO» x => INTO is not
        SELECT 1 «FROM» (SELECT 1) => without an alias
        SELECT 1 FROM stock JOIN orders «USING» (item) => USING is not
        SELECT count(*) FROM stock «FOR» UPDATE => aggregate
        SELECT 1::«real» => `real`
        SELECT interval «'1 month'» => months
        SELECT «$1» => `$1`
        SELECT 1 FROM stock WHERE «offset» > 1 => double quotes
        SELECT 1 «==» 1 => write =
        SELECT ((((((((((«(»1))))))))))) => 10 parentheses
        SELECT «extract»(epoch FROM now()) => EXTRACT
        SELECT 1; «SELECT» 2 => second statement
        SELECT 1 FROM stock WHERE «)» => syntax error
        SELECT «'a» => syntax error
        DELETE FROM stock «LIMIT» 1 => LIMIT in DELETE
        «DO» $$ BEGIN END $$ => DO is not supported
        «BEGIN» => Transaction
        «DROP» TABLE stock => DROP TABLE is not
        «SET» lock_timeout = 1 => SET",
        |sql| Statement::parse(sql, &schema).err(),
    );
    check_refusals("SELECT 1 FROM a «FOR» SHARE => lock\nSELECT «$a» => no field", |s| {
        rule(s).err()
    });
    check_refusals(
        "1 + («SELECT» 1) => SELECT in\n«sum»(a) => not allowed\na «b» => the end",
        |sql| Expression::parse(sql, ModelVersion::CURRENT).err(),
    );
}

#[test]
fn schemas_are_checked() {
    check_refusals(
        "CREATE TABLE t (a «flaot») => `flaot`
        CREATE TABLE t (a int, «a» int) => twice
        CREATE TABLE t (a int DEFAULT «b», b int) => no column
        CREATE TABLE t (a int CHECK (a > («SELECT» 1))) => SELECT in CHECK
        CREATE TABLE t (a int REFERENCES «u») => no table
        CREATE TABLE t (a int, PRIMARY KEY (a, «a»)) => twice
        CREATE TABLE t (a int) «TABLESPAC» x => expected the end
        CREATE TABLE t (a text); CREATE INDEX ON t (lower(«b»)) => no column
        CREATE TABLE t (a int UNIQUE); «INSERT» INTO t VALUES (1), (1) => 23505
        CREATE TABLE t (a int); «INSERT» INTO t SELECT i FROM generate_series(1, 100001) i => limit
        ALTER TABLE «t» ADD a int => no table",
        |sql| Schema::parse(sql).err(),
    );
    let (_, warnings) = Schema::parse("CREATE TABLE t (a int REFERENCES t (a))").unwrap();
    assert!(warnings[0].message.contains("not enforced"));
}

#[test]
fn long_and_deep_sql_is_rejected_without_exhausting_the_stack() {
    let schema = Server::new().schema;
    let nested = |open: &str, close: &str, depth| {
        format!("SELECT {}1{}", open.repeat(depth), close.repeat(depth))
    };
    for (open, close) in [
        ("(", ")"),
        ("(SELECT ", ")"),
        ("- ", ""),
        ("coalesce(", ")"),
        ("CAST(", " AS int)"),
        ("CASE WHEN true THEN ", " END"),
        ("", "+1"),
        ("", "::int"),
    ] {
        assert_eq!(Server::new().autocommit(&nested(open, close, 8)).len(), 1, "{open}{close}");
        for depth in [70, 450, 20_000] {
            assert!(
                Statement::parse(&nested(open, close, depth), &schema).is_err(),
                "{open}{close}"
            );
        }
    }
    assert!(
        Statement::parse(&format!("SELECT 1 FROM a{}", " JOIN b".repeat(400)), &schema).is_err()
    );
    assert_eq!(Server::new().autocommit(&format!("SELECT true{}", " AND true".repeat(400))), "t");
}

#[test]
fn long_unions_and_patterns_are_limited() {
    let unions = " UNION SELECT 1, 2".repeat(14_000);
    let schema = format!("CREATE TABLE t (a int, b int); INSERT INTO t SELECT 1, 2{unions}");
    assert!(Schema::parse(&schema).unwrap_err().message.contains("32 UNIONs"));
    let text = "a".repeat(4_000);
    let like = format!("SELECT '{text}' LIKE 'b{text}' FROM generate_series(1, 200) i");
    assert_eq!(Server::new().autocommit(&like), "54000");
    assert_eq!(Server::new().autocommit(&format!("SELECT '{text}' || '{text}'")), "54000");
}

#[test]
fn work_is_limited() {
    let statement = "SELECT 1 FROM generate_series(1, 30) a, generate_series(1, 30) b";
    let statement = Statement::parse(statement, &Schema::default()).unwrap();
    let context = Context { work_max: 900, ..Context::new(Value::Null) };
    let mut store = Store::default();
    let result = Run::new(&statement.plan, context, &mut store).command(&statement.command);
    assert!(matches!(result, Err(Interrupt::Failed(Error { code: "54000", .. }))));
}

#[test]
fn error_positions_account_for_string_escapes() {
    let problem = Expression::parse("\"é\"\n+ abs(1)", ModelVersion::CURRENT).unwrap_err();
    for file in [r#"x: "\"\u{e9}\"\n+ abs(1)""#, "x: r#\"\"é\"\n+ abs(1)\"#"] {
        let span = problem.to_error(file, Span { start: 3, end: file.len() }).span;
        assert_eq!(span.of(file), "abs");
    }
}

#[test]
fn the_kind_of_a_problem_does_not_depend_on_the_words_that_it_quotes() {
    let schema = Server::new().schema;
    let kind = |sql| Statement::parse(sql, &schema).unwrap_err().kind;
    assert_eq!(kind(r#"SELECT "not supported" FROM stock"#), ProblemKind::Other);
    assert_eq!(kind("SELECT 1 FROM orders WHERE note = note"), ProblemKind::Unsupported);
    assert_eq!(kind("SELECT 1 FROM stock WHERE"), ProblemKind::Unparsed);
    assert_eq!(kind("SAVEPOINT a b"), ProblemKind::Syntax);
}
