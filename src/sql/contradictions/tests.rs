//! Compares the proofs with the results of queries.
//!
//! Each table has the columns `id`, its key, and `a` and `b`, which can be NULL.

use super::{Constraints, Contradiction};
use crate::{
    base::{
        amount::{amount, rng_seed},
        digest::hash_text,
        model_version::ModelVersion,
        symbol::Symbol,
    },
    sql::{Query, Relation, Row, Value},
};

fn prove(text: &str) -> (Query, Option<Contradiction>) {
    let columns = ["id", "a", "b"].map(Symbol::new);
    let query = Query::parse(text, ModelVersion::CURRENT, &mut |name, _| {
        Ok(Relation {
            id: usize::from(name == "u"),
            columns: columns.to_vec(),
            is_open: false,
            table: None,
        })
    })
    .unwrap_or_else(|problem| panic!("{text}: {problem:?}"));
    let constraints = Constraints { required: vec![columns[0]], keys: vec![vec![columns[0]]] };
    let found = query.contradiction(&vec![constraints; query.inputs().len()]);
    (query, found)
}

#[test]
fn each_kind_of_contradiction_is_found_and_its_correction_is_not() {
    use Contradiction::*;
    let [id, a] = ["id", "a"].map(Symbol::new);
    for (rest, wrong, right, expected) in [
        ("# u ON u.a = t.id WHERE u.a IS NULL", "JOIN", "LEFT JOIN", ComparedNull(Some(a))),
        ("LEFT JOIN u ON u.a = t.id WHERE #.id IS NULL", "t", "u", RequiredNull(id)),
        (
            "LEFT JOIN u ON u.a = t.id # u.id IS NULL",
            "WHERE u.b = 1 AND",
            "AND u.b = 1 WHERE",
            RequiredNull(id),
        ),
        ("WHERE a < 0 # a > 10", "AND", "OR", Conditions),
        ("WHERE a = 'paid' AND # IN ('open', 'void')", "a", "b", Conditions),
        ("WHERE a BETWEEN #", "5 AND 1", "1 AND 5", Conditions),
        ("JOIN u ON u.id = t.id WHERE t.a <> #.a", "t", "u", Conditions),
        ("JOIN t s ON s.# = t.# WHERE s.b <> t.b", "id", "a", Key),
        ("GROUP BY # HAVING count(*) > 1", "id, a", "a", Key),
        ("LEFT JOIN u ON u.a = t.id GROUP BY t.id HAVING count(#) = 0", "*", "u.id", EmptyGroup),
        ("WHERE NOT EXISTS (SELECT 1 FROM # s WHERE s.id = t.id)", "t", "u", OwnRow),
    ] {
        let found = [wrong, right]
            .map(|part| prove(&format!("SELECT 1 FROM t {}", rest.replace('#', part))).1);
        assert_eq!(found, [Some(expected), None], "{rest}");
    }
}

struct Generator(u64);

impl Generator {
    fn draw(&mut self, bound: usize) -> usize {
        self.0 += 1;
        hash_text(&self.0.to_string()) as usize % bound
    }

    /// Replaces each `<…>` by one of its productions.
    fn expand(&mut self, text: &str) -> String {
        let word = |word| {
            let productions = match word {
                "<query>" => {
                    "SELECT 1 FROM t x <join> <table> y ON <test> WHERE <test> AND <test> <groups>\
                    |SELECT 1 FROM t x GROUP BY <own> HAVING count( <counted> ) <is> <number>"
                }
                "<join>" => "JOIN|LEFT JOIN",
                "<table>" => "t|u",
                "<groups>" => {
                    "||GROUP BY <column> HAVING count( <counted> ) <is> <number>|HAVING count(*) <is> <number>"
                }
                "<counted>" => "*|<own>|DISTINCT <own>",
                "<test>" => {
                    "<column> <is> <column>|<column> <is> <number>|<column> IS NULL|x.id = y.id\
                    |NOT ( <test> )|( <test> OR <test> )|( <test> AND <test> )|<column> IN ( <number> , <column> )\
                    |<column> BETWEEN <number> AND <column>|NOT EXISTS (SELECT 1 FROM <table> z WHERE z.id = <column> )"
                }
                "<column>" => "x.id|x.a|y.id|y.a",
                "<own>" => "x.id|x.a",
                "<is>" => "=|<>|<|<=|>|>=",
                "<number>" => "0|1|2",
                _ => return str::to_owned(word),
            };
            let productions: Vec<&str> = productions.split('|').collect();
            let chosen = productions[self.draw(productions.len())];
            self.expand(chosen)
        };
        text.split(' ').map(word).collect::<Vec<_>>().join(" ")
    }

    fn rows(&mut self, columns: &[Symbol]) -> Vec<Row> {
        let mut rows = Vec::new();
        for id in 0..3 {
            let row = columns.iter().map(|column| match (column.as_str(), self.draw(4)) {
                ("id", _) => Value::Int(id),
                (_, 3) => Value::Null,
                (_, number) => Value::Int(number as i64),
            });
            let row: Row = row.collect();
            rows.extend((self.draw(4) > 0).then_some(row));
        }
        rows
    }
}

#[test]
fn a_random_query_with_a_contradiction_has_no_rows() {
    let mut generator = Generator(rng_seed(0));
    let mut refuted = 0;
    let queries = amount(500, 1500);
    for _ in 0..queries {
        let text = generator.expand("<query>");
        // The parser limits the nesting.
        if text.matches('(').count() > 6 {
            continue;
        }
        let (query, Some(found)) = prove(&text) else { continue };
        refuted += 1;
        for _ in 0..30 {
            let tables: Vec<Vec<Row>> =
                query.inputs().iter().map(|(_, columns)| generator.rows(columns)).collect();
            let inputs: Vec<&[Row]> = tables.iter().map(Vec::as_slice).collect();
            let rows = query.run(&inputs, &Value::Null).expect("the query runs");
            assert!(rows.is_empty(), "{text}: {found:?}, but it has rows in {tables:?}");
        }
    }
    assert!(refuted > queries / 10, "only {refuted} queries were refuted");
}
