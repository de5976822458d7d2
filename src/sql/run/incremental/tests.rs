//! Compares the incremental evaluation with the full one, on random queries and commits.
//!
//! The tables `a`, `b` and `c` have the columns `x`, `y` and `z`, with few values and some NULLs.

use super::*;
use crate::{
    base::{model_version::ModelVersion, property_tests},
    sql::Relation,
};
use proptest::prelude::*;

fn parse(text: &str) -> Query {
    let mut find = |name: &str, _| {
        let id = ["a", "b", "c"].iter().position(|table| *table == name).expect("a known table");
        let columns = ["x", "y", "z"].map(Symbol::from).to_vec();
        Ok(Relation { id, columns, is_open: false, table: None })
    };
    Query::parse(text, ModelVersion::CURRENT, &mut find)
        .unwrap_or_else(|problem| panic!("{text}: {problem:?}"))
}

fn query() -> impl Strategy<Value = String> {
    let from = prop::sample::select(vec![
        "a p",
        "a p JOIN b q ON q.x = p.y",
        "a p JOIN a q ON q.x = p.y AND q.z > p.z",
        "a p JOIN b q ON q.x = p.x AND q.y = p.y JOIN c r ON r.z = q.z",
        "a p JOIN b q ON q.x = p.x + 1",
        "a p, b q",
        "a p LEFT JOIN b q ON q.x = p.x AND q.z > 0",
        "a p LEFT JOIN a q ON q.x = p.y LEFT JOIN a r ON r.x = q.y",
        "a p LEFT JOIN b q ON q.x = p.x JOIN c r ON r.x = coalesce(q.y, 0)",
        "a p LEFT JOIN b q ON q.x < p.x",
    ]);
    let filter = prop::sample::select(vec![
        "true",
        "p.x = 1",
        "p.z > 1 AND #.y = 2",
        "#.x IS NULL",
        "NOT EXISTS (SELECT 1 FROM c s WHERE s.x = #.y)",
        "EXISTS (SELECT 1 FROM a s JOIN b t ON t.x = s.y WHERE s.x = p.z)",
        "p.z < (SELECT sum(s.z) FROM b s WHERE s.y = p.y)",
    ]);
    let keys = prop::sample::select(vec!["", "GROUP BY p.x", "GROUP BY #.y % 2, p.z"]);
    let aggregate = prop::sample::select(vec![
        "count(*)",
        "count(#.z)",
        "count(DISTINCT #.z)",
        "sum(#.z)",
        "sum(DISTINCT p.y)",
        "min(#.z) + max(p.y)",
        "count(*) FILTER (WHERE #.z = 1)",
    ]);
    let grouping = prop::option::weighted(0.7, (keys, aggregate, 0..5));
    (from, filter, grouping).prop_map(|(from, filter, grouping)| {
        let having = |(keys, aggregate, value)| format!("{keys} HAVING {aggregate} = {value}");
        let text = format!(
            "SELECT 1 FROM {from} WHERE {filter} {}",
            grouping.map(having).unwrap_or_default()
        );
        text.replace('#', if from == "a p" { "p" } else { "q" })
    })
}

/// A table, a key, and the values of a row unless it is deleted.
type Write = (usize, i64, Option<[Option<i64>; 3]>);

fn commits() -> impl Strategy<Value = Vec<Vec<Write>>> {
    let row = prop::array::uniform3(prop::option::weighted(0.9, 0..3_i64));
    let change = (0..3_usize, 0..4_i64, prop::option::weighted(0.7, row));
    prop::collection::vec(prop::collection::vec(change, 1..3), 1..40)
}

proptest! {
    #![proptest_config(property_tests::seeded(400))]

    #[test]
    fn it_agrees_with_the_full_evaluation(text in query(), commits in commits()) {
        let query = parse(&text);
        let mut incremental = IncrementalQuery::new(&query).expect("the query is supported");
        let mut tables = vec![BTreeMap::<i64, Row>::new(); query.inputs().len()];
        for commit in commits {
            let mut changes = Vec::new();
            for (input, key, values) in commit {
                let input = input % tables.len();
                let width = query.inputs()[input].1.len();
                let value = |number: &Option<i64>| {
                    number.map_or(Value::Null, Value::Int)
                };
                let row = values.map(|values| values[..width].iter().map(value).collect::<Row>());
                match &row {
                    Some(row) => tables[input].insert(key, row.clone()),
                    None => tables[input].remove(&key),
                };
                changes.push((input, Scalar::Int(key), row));
            }
            let rows: Vec<Vec<Row>> =
                tables.iter().map(|table| table.values().cloned().collect()).collect();
            let inputs: Vec<&[Row]> = rows.iter().map(Vec::as_slice).collect();
            let expected = query.run(&inputs, &Value::Null).expect("the query runs").is_empty();
            prop_assert_eq!(incremental.is_empty_after(changes.into_iter()), expected);
        }
    }
}

#[test]
fn the_work_is_proportional_to_the_commits() {
    for text in [
        "SELECT 1 FROM a WHERE x < 0",
        "SELECT 1 FROM a GROUP BY y HAVING sum(x) < 0 OR min(x) < 0",
        "SELECT 1 FROM b JOIN a ON a.y = b.y WHERE a.x + b.x < 0",
        "SELECT 1 FROM b LEFT JOIN a ON a.y = b.y GROUP BY b.x HAVING max(a.x) < 0",
        "SELECT 1 FROM a WHERE NOT EXISTS (SELECT 1 FROM b WHERE b.y = a.y) AND x > 0",
    ] {
        let query = parse(text);
        let work = |commit_count: i64| {
            let mut incremental = IncrementalQuery::new(&query).expect("the query is supported");
            for key in 0..commit_count {
                // `b` has one row, which all rows of `a` join.
                let inputs = query.inputs().iter().enumerate();
                let inputs = inputs.filter(|(_, (table, _))| *table == 0 || key == 0);
                let changes = inputs.map(|(input, (_, columns))| {
                    let value = |name: &Symbol| Value::Int(key * i64::from(name.as_str() == "x"));
                    (input, Scalar::Int(key), Some(columns.iter().map(value).collect()))
                });
                assert!(incremental.is_empty_after(changes), "{text}");
            }
            incremental.work
        };
        let short = work(50);
        let long = work(500);
        assert!(0 < short && long <= 12 * short, "{text}: {short} steps, then {long}");
    }
}

#[test]
fn a_query_whose_rows_depend_on_more_than_its_joins_is_not_supported() {
    for text in [
        "SELECT 1 FROM a WHERE x < now()",
        "SELECT 1 FROM a WHERE x NOT IN (SELECT x FROM b)",
        "SELECT 1 FROM a WHERE y = (SELECT b.y FROM b WHERE b.x = a.x LIMIT 1)",
        "SELECT 1 FROM (SELECT x FROM a) AS derived",
    ] {
        assert!(IncrementalQuery::new(&parse(text)).is_none(), "{text}");
    }
}
