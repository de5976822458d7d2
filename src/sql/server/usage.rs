//! Estimates which tables a statement reads and writes, through the views and routines that it names.
//!
//! ```text
//!   SELECT claim_job() ──▶ the source of claim_job ──▶ UPDATE jobs … ──▶ reads and writes jobs
//! ```
//!
//! Any mention of a table counts as a read, and dynamic SQL may use every table. The writes of triggers
//! and cascades are not included; row events come from the server, and do not depend on this.

use crate::{
    base::{
        fields::{Fields, Scalar},
        playground_module::not_in_playground,
    },
    sql::{
        Verb,
        lexer::{Kind, Lexeme, Lexer},
    },
};
use std::collections::{BTreeMap, BTreeSet};

const ALL_VERBS: [Verb; 3] = [Verb::Insert, Verb::Update, Verb::Delete];
const INTEGER_TYPES: [&str; 3] = ["SMALLINT", "INTEGER", "BIGINT"];

/// What each unqualified name of a schema can stand for.
#[derive(Debug, Default)]
pub(super) struct Names {
    /// Indexes of tables. A partition stands for its root.
    pub(super) tables: BTreeMap<String, Vec<usize>>,
    /// The source of views and routines.
    pub(super) definitions: BTreeMap<String, String>,
    pub(super) table_count: usize,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Usage {
    pub(in crate::sql) reads: Vec<usize>,
    pub(in crate::sql) writes: Vec<(usize, Verb)>,
    /// Whether it may take a lock or have any other effect, apart from those writes.
    pub(in crate::sql) has_effects: bool,
}

impl Names {
    pub(super) fn usage(&self, text: &str) -> Usage {
        let first = Lexer::new(text).next();
        let has_effects =
            !first.is_some_and(|first| first.is_any(&["SELECT", "WITH", "VALUES", "TABLE"]));
        let mut usage = Usage { has_effects, ..Usage::default() };
        // Each text has the way in which it is written to, if it is a view.
        let mut texts = vec![(text, None)];
        let mut seen = BTreeSet::new();
        while let Some((text, view_verb)) = texts.pop() {
            let lexemes: Vec<Lexeme<'_>> = Lexer::new(text).collect();
            for (index, lexeme) in lexemes.iter().enumerate() {
                let Some(name) = lexeme.name() else { continue };
                let before = &lexemes[..index];
                let next = lexemes.get(index + 1);
                let verb = verb_before(before).or(view_verb);
                for &table in self.tables.get(&name).into_iter().flatten() {
                    usage.add(table, verb);
                }
                if let Some(source) =
                    self.definitions.get(&name).filter(|_| seen.insert(name.clone()))
                {
                    texts.push((source, verb));
                }
                if lexeme.is("EXECUTE") {
                    let all =
                        (0..self.table_count).flat_map(|table| ALL_VERBS.map(|verb| (table, verb)));
                    all.for_each(|(table, verb)| usage.add(table, Some(verb)));
                }
                let locks = lexeme.is("FOR")
                    && next.is_some_and(|next| next.is_any(&["UPDATE", "SHARE", "NO", "KEY"]));
                usage.has_effects |= locks
                    || name.contains("advisory")
                    || lexeme.is_any(&["nextval", "setval", "pg_notify", "set_config"]);
            }
        }
        usage
    }

    /// Returns the columns that a plain statement on one table equates with an integer.
    /// Other values can be spelled in several ways.
    pub(super) fn equalities(&self, text: &str) -> Fields {
        not_in_playground();
        let lexemes = Lexer::new(text).collect::<Vec<_>>();
        let mut fixed = Fields::default();
        let count = |words: &[&str]| lexemes.iter().filter(|lexeme| lexeme.is_any(words)).count();
        let names: BTreeSet<String> = lexemes.iter().filter_map(Lexeme::name).collect();
        let is_plain = count(&["WHERE"]) == 1
            && count(&["SELECT", "DELETE"]) + usize::from(lexemes[0].is("UPDATE")) == 1
            && count(&["OR", "CASE", "JOIN", "BETWEEN", "FILTER", "WITH", "INSERT", ";"]) == 0
            && !lexemes.windows(2).any(|pair| pair[0].is("NOT") && !pair[1].is("NULL"))
            && names.iter().filter(|name| self.tables.contains_key(*name)).count() == 1
            && !names.iter().any(|name| self.definitions.contains_key(name));
        let start = lexemes.iter().position(|lexeme| is_plain && lexeme.is("WHERE"));
        let is_syntax = |lexeme: &&Lexeme<'_>| !lexeme.is_any(&["(", ")"]);
        let condition: Vec<_> =
            lexemes[start.map_or(lexemes.len(), |at| at + 1)..].iter().filter(is_syntax).collect();
        for term in condition
            .split(|lexeme| lexeme.is_any(&["AND", "ORDER", "LIMIT", "FOR", "RETURNING", "GROUP"]))
        {
            let term = if term.get(1).is_some_and(|dot| dot.is(".")) { &term[2..] } else { term };
            // SQLAlchemy casts each parameter.
            let term = match term {
                [rest @ .., cast, kind] if cast.is("::") && kind.is_any(&INTEGER_TYPES) => rest,
                _ => term,
            };
            let [column, equals, value] = term else { continue };
            let text = if value.kind == Kind::String { value.inside().1 } else { value.text };
            if let (Some(column), true, Ok(value)) = (column.name(), equals.is("="), text.parse()) {
                fixed.set(column.as_str().into(), Scalar::Int(value));
            }
        }
        fixed
    }
}

impl Usage {
    fn add(&mut self, table: usize, verb: Option<Verb>) {
        if verb != Some(Verb::Insert) && !self.reads.contains(&table) {
            self.reads.push(table);
        }
        self.writes
            .extend(verb.map(|verb| (table, verb)).filter(|write| !self.writes.contains(write)));
    }
}

/// Returns the way in which a statement writes the table whose name follows these lexemes.
fn verb_before(mut before: &[Lexeme<'_>]) -> Option<Verb> {
    if let [rest @ .., _, dot] = before
        && dot.is(".")
    {
        before = rest;
    }
    if let [rest @ .., only] = before
        && only.is("ONLY")
    {
        before = rest;
    }
    match before {
        [.., verb, into] if into.is("INTO") && verb.is_any(&["INSERT", "MERGE"]) => {
            Some(Verb::Insert)
        }
        [.., verb, _] if verb.is_any(&["DELETE", "TRUNCATE"]) => Some(Verb::Delete),
        [.., verb] if verb.is("UPDATE") => Some(Verb::Update),
        [.., verb] if verb.is("TRUNCATE") => Some(Verb::Delete),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_equalities_narrow_the_rows() {
        let mut names = Names::default();
        names.tables.extend([("t".to_owned(), vec![0]), ("u".to_owned(), vec![1])]);
        let fixed = |sql: &str| names.equalities(sql).to_string();
        assert_eq!(
            fixed(r#"SELECT a FROM t WHERE ("t"."id" = '3' AND n = 1 + 1) FOR UPDATE"#),
            "id 3"
        );
        assert_eq!(fixed("UPDATE t SET n = 5 WHERE id = 3 AND a IS NOT NULL"), "id 3");
        assert_eq!(fixed("SELECT a FROM t WHERE t.id = 3::INTEGER AND n = 1::money"), "id 3");
        for condition in ["id = 3 OR n = 1", "NOT (id = 3)", "id IN (SELECT n FROM t) AND n = 1"] {
            assert_eq!(fixed(&format!("SELECT a FROM t WHERE {condition}")), "");
        }
        assert_eq!(fixed("SELECT a FROM t, u WHERE u.id = 3"), "");
    }

    #[test]
    fn a_call_uses_the_tables_of_its_routine() {
        let mut names = Names { table_count: 2, ..Names::default() };
        names.tables.extend([("jobs".to_owned(), vec![0]), ("queues".to_owned(), vec![1])]);
        let source = "UPDATE work.jobs SET owner = 1 FROM queues WHERE claim()";
        names.definitions.insert("claim".to_owned(), source.to_owned());
        let usage = names.usage("SELECT work.claim()");
        assert_eq!((usage.reads, usage.writes), (vec![0, 1], vec![(0, Verb::Update)]));
        let plain = names.usage("SELECT 'claim()' FROM jobs");
        assert!(plain.writes.is_empty() && !plain.has_effects);
    }
}
