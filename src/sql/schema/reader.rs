//! Reads a schema's statements, and goes on after an error so that all errors are reported at once.
//!
//! ```text
//!   an error in a column or constraint ──▶ the table without it      any other ──▶ the next statement
//! ```
//!
//! The names in the skipped text are remembered, because an error about one of them may only be a
//! consequence. In a dump, an error only makes the tables that depend on its statement unusable.

use super::{
    ERRORS_MAX, Problem, Table,
    cursor::Cursor,
    objects::{Kind, Objects},
    references::Reference,
    rows::{Insert, Restart},
};
use crate::{
    base::model_version::ModelVersion,
    sql::{
        lexer,
        prelude::*,
        script::{Script, ScriptStatement},
        store::ROW_IDS,
        tokens::Tokens,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// The most columns and constraints that are removed from one table.
const REMOVED_MAX: usize = 20;

const TABLE_STATEMENTS: [&[&str]; 6] = [
    &["CREATE", "TABLE"],
    &["CREATE", "INDEX"],
    &["CREATE", "UNIQUE", "INDEX"],
    &["ALTER", "TABLE"],
    &["INSERT"],
    &["COPY"],
];

/// What the invalid parts of a schema may define.
#[derive(Debug, Default)]
pub(super) struct Skipped {
    /// The words of those parts.
    names: BTreeSet<String>,
    /// The words of their statements, which include the tables that they change.
    tables: BTreeSet<String>,
    /// Whether a part of the text was not read at all.
    is_everything: bool,
}

impl Skipped {
    pub(super) fn is_empty(&self) -> bool {
        self.tables.is_empty() && !self.is_everything
    }

    /// Returns whether the error of a statement may be a consequence.
    pub(super) fn explains(&self, statement: &Tokens, problem: &Problem) -> bool {
        let mut words = statement.words();
        !problem.is_syntax_error()
            && (self.is_everything
                || words.any(|(word, range)| {
                    problem.range.contains(&range.start) && self.names.contains(&word)
                })
                || statement.table_needed_in_full().is_some_and(|own| self.tables.contains(&own)))
    }

    /// Adds the words of a skipped part. Another use of the offending word is an error of its own.
    fn add(&mut self, part: &Tokens, problem: &Problem) {
        let names = part.words().filter(|(_, range)| !problem.range.contains(&range.start));
        self.names.extend(names.map(|(word, _)| word));
    }
}

#[derive(Default)]
pub(super) struct Reader {
    pub(super) version: ModelVersion,
    pub(super) tables: Vec<Table>,
    pub(super) inserts: Vec<Insert>,
    /// The tables that `inserts` write.
    pub(super) filled: BTreeSet<usize>,
    pub(super) dumped_row_count: usize,
    pub(super) last_sequence: usize,
    pub(super) restarts: Vec<Restart>,
    pub(super) objects: Objects,
    pub(super) references: Vec<Reference>,
    /// By its path, why a type or a domain of a dump is left out.
    pub(super) unloaded_types: BTreeMap<String, String>,
    /// By table, the `DISABLE TRIGGER ALL` that is still in force.
    pub(super) disabled_triggers: BTreeMap<usize, Range<usize>>,
    /// Whether `pg_dump` wrote the current statement, which is therefore valid.
    pub(super) is_dump: bool,
    pub(super) warnings: Vec<Problem>,
    pub(super) errors: Vec<Problem>,
    pub(super) skipped: Skipped,
}

impl Reader {
    pub(super) fn new(version: ModelVersion) -> Self {
        Self { version, last_sequence: ROW_IDS, ..Self::default() }
    }

    /// Reports an error after which nothing more is read.
    pub(super) fn stop(&mut self, problem: Option<Problem>) {
        self.errors.extend(problem);
        self.skipped.is_everything = true;
    }

    pub(super) fn read_script(&mut self, text: &str) {
        let mut script = Script::new(text);
        let mut end = 0;
        for statement in script.by_ref() {
            let comments = &text[end..statement.range.start];
            if let Some((_, rest)) = comments.rsplit_once("-- PostgreSQL database dump") {
                self.is_dump = !rest.starts_with(" complete");
            }
            end = statement.rows.as_ref().unwrap_or(&statement.range).end;
            // `pg_dump` qualifies every table, so this statement follows a dump without an end.
            let names_table = TABLE_STATEMENTS.iter().any(|words| statement.starts_with(words));
            self.is_dump &= !names_table || statement.lexemes.iter().any(|own| own.is("."));
            match self.read_statement(text, &statement) {
                Ok(()) if self.errors.len() < ERRORS_MAX => {}
                result => return self.stop(result.err()),
            }
        }
        self.warnings.append(&mut script.warnings);
    }

    /// Fails only if the statement cannot be divided into tokens.
    fn read_statement(&mut self, text: &str, statement: &ScriptStatement<'_>) -> Resolved<()> {
        let lexemes = &statement.lexemes;
        let mut tokens = match Tokens::part(text, statement.range.clone()) {
            Err(problem) if self.is_dump => {
                let end = lexemes.iter().find(|own| own.is("(") || own.kind == lexer::Kind::String);
                let end = end.map_or(statement.range.end, |own| own.start);
                let heading = Tokens::part(text, statement.range.start..end)?;
                return self.leave_out(&heading, &problem).then_some(()).ok_or(problem);
            }
            tokens => tokens?,
        };
        if self.is_dump {
            tokens.unquote_built_in_names();
        }
        let count = |symbol| lexemes.iter().filter(|own| own.is(symbol)).count();
        if let Some(rows) = statement.rows.clone() {
            if let Err(problem) = self.copy(&tokens, text, rows)
                && !self.leave_out(&tokens, &problem)
                && !self.skipped.explains(&tokens, &problem)
            {
                self.errors.push(problem);
            }
        } else if count("(") == count(")") && !tokens.0.is_empty() {
            self.read(tokens);
        } else {
            // An unclosed parenthesis has joined several statements.
            tokens.split().for_each(|part| self.read(part));
        }
        Ok(())
    }

    pub(super) fn resolver<'a>(
        &'a self,
        tokens: &'a Tokens,
        start: Range<usize>,
    ) -> Resolver<'a, 'a> {
        let mut resolver = Resolver::new(tokens, Catalog::Tables(&self.tables), start);
        (resolver.objects, resolver.is_dump) = (&self.objects, self.is_dump);
        resolver.version = self.version;
        resolver
    }

    fn read(&mut self, mut statement: Tokens) {
        for removed in 0.. {
            let reference_count = self.references.len();
            let warning_count = self.warnings.len();
            let pasted = statement.pasted();
            let Err(problem) = self.add(&statement) else {
                return self.warnings.extend(pasted);
            };
            self.references.truncate(reference_count);
            self.warnings.truncate(warning_count);
            let problem = pasted.unwrap_or(problem);
            if self.leave_out(&statement, &problem) {
                return;
            }
            let is_consequence = self.skipped.explains(&statement, &problem);
            let mut element = None;
            if !statement.is_insert() {
                self.skipped.tables.extend(statement.words().map(|(word, _)| word));
                element = (removed < REMOVED_MAX)
                    .then(|| statement.remove_element(problem.range.start))
                    .flatten();
                self.skipped.add(element.as_ref().unwrap_or(&statement), &problem);
                self.skipped
                    .names
                    .extend(element.iter().filter_map(|part| Some(part.words().next()?.0)));
            }
            self.errors.extend((!is_consequence).then_some(problem));
            if element.is_none() {
                return;
            }
        }
    }

    fn add(&mut self, statement: &Tokens) -> Resolved<()> {
        if statement.is_insert() {
            return self.insert(statement);
        }
        let mut cursor = Cursor::new(statement);
        if self.define(cursor)? {
            return Ok(());
        }
        let help = "a schema has CREATE, ALTER TABLE, INSERT and COPY statements";
        Err(statement.refuse_command(help).unwrap_or_else(|| {
            let is_definition = cursor.eat("CREATE OR REPLACE|CREATE");
            cursor.expected(if is_definition { "TABLE or INDEX" } else { "a statement" })
        }))
    }

    /// Leaves out a statement of a dump that has a problem, and makes its table unusable. Returns
    /// `false` if `pg_dump` cannot have written the statement.
    fn leave_out(&mut self, statement: &Tokens, problem: &Problem) -> bool {
        let mut cursor = Cursor::new(statement);
        if !self.is_dump || !cursor.starts_with("CREATE|ALTER|INSERT|COPY|SELECT pg_catalog") {
            return false;
        }
        self.remember_references(cursor);
        let is_new = cursor.eat("CREATE TABLE|CREATE UNLOGGED TABLE");
        let target = if is_new || cursor.eat("ALTER TABLE|INSERT INTO|COPY") {
            Some(cursor)
        } else if cursor.starts_with("CREATE UNIQUE|CREATE TRIGGER|CREATE CONSTRAINT|CREATE POLICY")
        {
            cursor.find("ON")
        } else {
            cursor.find("TO").filter(|_| cursor.starts_with("CREATE RULE|CREATE OR REPLACE RULE"))
        };
        let Some(mut target) = target else {
            self.leave_out_object(cursor, problem);
            return true;
        };
        while target.eat("ON|TO|IF NOT EXISTS|IF EXISTS|ONLY") {}
        let Ok((path, _)) = target.path() else { return false };
        match self.objects.table(&path) {
            Some(_) if is_new => return false,
            Some(index) => self.warnings.extend(self.tables[index].abandon(problem)),
            None if is_new => {
                self.warnings.push(problem.leaving_out(&path));
                self.objects.add(path, Kind::Relation("unloaded table"));
            }
            None => {}
        }
        true
    }

    /// Makes sure that nothing depends unnoticed on a statement that is left out and has no table.
    /// An index changes no result, and the uses of an unknown function or sequence are refused.
    fn leave_out_object(&mut self, mut cursor: Cursor<'_>, problem: &Problem) {
        let views = "CREATE VIEW|CREATE OR REPLACE VIEW|CREATE MATERIALIZED VIEW";
        let harmless =
            "CREATE INDEX|CREATE SEQUENCE|CREATE FUNCTION|CREATE PROCEDURE|CREATE AGGREGATE";
        let is_handled = if cursor.eat("CREATE TYPE|CREATE DOMAIN") {
            let reason = problem.message.clone();
            cursor.path().map(|(path, _)| self.unloaded_types.insert(path, reason)).is_ok()
        } else if cursor.eat(views) {
            cursor.path().map(|(path, _)| self.objects.add(path, Kind::Relation("view"))).is_ok()
        } else if cursor.eat("SELECT pg_catalog . setval (") {
            cursor.quoted_path().map(|path| self.abandon_users(&path, problem)).is_ok()
        } else {
            cursor.starts_with(harmless)
        };
        if !is_handled {
            let message = format!("this statement is skipped: {}", problem.message);
            self.warnings.push(Problem::new(
                problem.range.clone(),
                message,
                "`--postgres` runs it",
            ));
        }
    }

    /// Makes the tables unusable whose defaults draw from a sequence with an unknown value.
    fn abandon_users(&mut self, path: &str, problem: &Problem) {
        let Ok(Some(sequence)) = self.sequence(path, problem.range.clone()) else { return };
        for table in self.tables.iter_mut().filter(|table| table.draws_from(sequence)) {
            self.warnings.extend(table.abandon(problem));
        }
    }
}
