//! The standard repairs of SQL statements and schemas.
//!
//! ```text
//!   SELECT … FROM t WHERE c; UPDATE t …  ──▶ FOR UPDATE · SKIP LOCKED · UPDATE t … AND c
//!   UPDATE t WHERE k = $a; … k = $b      ──▶ first lock both rows, in the order of k
//!   a rule that forbids duplicates       ──▶ CREATE UNIQUE INDEX
//!   Let({"clock": "now()"})              ──▶ now() in the statement
//! ```
//!
//! Statements are split at their top-level keywords instead of being parsed and printed, so that a
//! repair changes nothing else in them.

use super::{
    super::{Change, Override},
    handlers::{Action, System},
    repair,
};
use crate::base::text::source::SyntaxNode;
use std::ops::Range;

/// The keywords that end a clause.
const KEYWORDS: [&str; 10] =
    ["FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "FOR", "RETURNING", "SET", "VALUES"];

/// A string of SQL in the scenario's text. Escape sequences stay as they are written.
#[derive(Clone, Copy)]
pub(super) struct Statement<'a> {
    /// The string with its quotes, and without them.
    literal: &'a str,
    sql: &'a str,
}

impl<'a> Statement<'a> {
    fn new(text: &'a str, node: &SyntaxNode) -> Option<Self> {
        Some(Self { literal: node.text(text), sql: node.string(text)? })
    }

    /// Returns the statement of a `Sql` or a `ForEach`.
    pub(super) fn of(action: Action<'a>) -> Option<Self> {
        let text = action.handler.text;
        match action.name() {
            "Sql" => Self::new(text, action.node.items().first()?),
            "ForEach" => Self::new(text, action.node.field(text, "rows")?),
            _ => None,
        }
    }

    /// Returns the positions of the words outside parentheses and quotes.
    fn words(self) -> Vec<Range<usize>> {
        let (mut words, mut depth, mut is_quoted) = (Vec::<Range<usize>>::new(), 0, false);
        for (at, c) in self.sql.char_indices() {
            let end = at + c.len_utf8();
            match (c, words.last_mut()) {
                ('\'', _) => is_quoted = !is_quoted,
                _ if is_quoted => {}
                ('(', _) => depth += 1,
                (')', _) => depth -= 1,
                _ if depth != 0 || !is_word_part(c) => {}
                (_, Some(last)) if last.end == at => last.end = end,
                _ => words.push(at..end),
            }
        }
        words
    }

    pub(super) fn is(self, verb: &str) -> bool {
        self.words().first().is_some_and(|word| self.sql[word.clone()].eq_ignore_ascii_case(verb))
    }

    /// Returns the offset after the last token.
    fn end(self) -> usize {
        self.sql.trim_end_matches(|c: char| c.is_whitespace() || c == ';').len()
    }

    /// Returns the position of the text between a keyword and the next clause.
    fn clause_range(self, keyword: &str) -> Option<Range<usize>> {
        let is =
            |word: &Range<usize>, name: &str| self.sql[word.clone()].eq_ignore_ascii_case(name);
        let mut words = self.words().into_iter();
        let start = words.find(|word| is(word, keyword))?.end;
        let next = words.find(|word| KEYWORDS.iter().any(|keyword| is(word, keyword)));
        Some(start..self.sql[..next.map_or(self.end(), |word| word.start)].trim_end().len())
    }

    fn clause(self, keyword: &str) -> Option<&'a str> {
        Some(self.sql[self.clause_range(keyword)?].trim())
    }

    /// Returns the table of a statement that has exactly one, without an alias.
    fn table(self) -> Option<&'a str> {
        let clause = self.clause(if self.is("UPDATE") { "UPDATE" } else { "FROM" })?;
        clause.chars().all(is_word_part).then_some(clause)
    }

    /// Returns the table that an `UPDATE`, `INSERT` or `DELETE` changes.
    pub(super) fn target(self) -> Option<&'a str> {
        let clause = if self.is("INSERT") {
            self.clause("INTO")
        } else {
            self.clause("UPDATE").or(self.clause("FROM"))
        };
        clause?.split(|c| !is_word_part(c)).next()
    }

    /// Whether a name occurs anywhere, including joins and subqueries.
    pub(super) fn mentions(self, name: &str) -> bool {
        self.sql.split(|c| !is_word_part(c)).any(|word| word.eq_ignore_ascii_case(name))
    }

    /// Returns the two sides of a condition such as `id = $payer`.
    fn key_condition(self) -> Option<(&'a str, &'a str)> {
        let (key, value) = self.clause("WHERE")?.split_once('=')?;
        let sides = (key.trim(), value.trim());
        sides.0.chars().chain(sides.1.chars()).all(is_word_part).then_some(sides)
    }

    /// Returns the literal with other SQL between its quotes.
    fn with_sql(self, sql: &str) -> String {
        let start = self.literal.find('"').map_or(0, |quote| quote + 1);
        [&self.literal[..start], sql, &self.literal[start + self.sql.len()..]].concat()
    }

    fn with_insertion(self, at: usize, insertion: &str) -> String {
        self.with_sql(&[&self.sql[..at], insertion, &self.sql[at..]].concat())
    }
}

fn is_word_part(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c == '$'
}

/// Returns the override that gives an action another literal as its statement.
fn set_statement(action: Action<'_>, literal: String) -> Override {
    let field = if action.name() == "Sql" { "[0]" } else { ".rows" };
    (format!("{}{field}", action.path()), literal)
}

/// Returns the query of an action, if it takes no lock.
fn plain_query(action: Action<'_>) -> Option<Statement<'_>> {
    Statement::of(action).filter(|query| query.is("SELECT") && query.clause("FOR").is_none())
}

/// Returns the statement of an action, if it changes existing rows of this table.
fn update_of<'a>(action: Action<'a>, table: &str) -> Option<Statement<'a>> {
    Statement::of(action)
        .filter(|it| (it.is("UPDATE") || it.is("DELETE")) && it.table() == Some(table))
}

/// Adds a locking clause to a query, and a transaction that holds the lock until the last write.
fn locked(action: Action<'_>, clause: &str) -> Option<Change> {
    let query = plain_query(action)?;
    let writes = |it: &Action<'_>| it.is_write() || it.within().any(Action::is_write);
    let last = [action].into_iter().chain(action.later()).rfind(writes)?;
    let literal = query.with_insertion(query.end(), &format!(" {clause}"));
    let sets = match action.transaction() {
        Some(_) => vec![set_statement(action, literal)],
        None => action.wrap_through(last, action.source().replacen(query.literal, &literal, 1)),
    };
    Some(repair(format!("{clause} on {} in {}", query.table()?, action.handler.name), sets))
}

pub(super) fn for_update(action: Action<'_>) -> Option<Change> {
    locked(action, "FOR UPDATE")
}

/// Applies only to a query that picks work. Skipping a row that was asked for would change the answer.
pub(super) fn skip_locked(action: Action<'_>) -> Option<Change> {
    let picks_work = action.name() == "ForEach" || plain_query(action)?.clause("LIMIT").is_some();
    locked(action, "FOR UPDATE SKIP LOCKED").filter(|_| picks_work)
}

/// Locks the rows that a transaction updates by key before its first update, in a fixed order.
pub(super) fn ordered_locks(action: Action<'_>) -> Option<Change> {
    let first = Statement::of(action).filter(|it| it.is("UPDATE"))?;
    let (table, (key, value)) = (first.table()?, first.key_condition()?);
    let conditions = action.later().filter_map(|it| update_of(it, table)?.key_condition());
    let others = conditions.filter(|other| other.0 == key && other.1 != value).map(|it| it.1);
    let values: Vec<&str> = [value].into_iter().chain(others).collect();
    let is_first = action.earlier().all(|it| update_of(it, table).is_none());
    if values.len() < 2 || !is_first || action.transaction().is_none() {
        return None;
    }
    let values = values.join(", ");
    let query =
        format!("SELECT {key} FROM {table} WHERE {key} IN ({values}) ORDER BY {key} FOR UPDATE");
    let description = format!("the rows of {table} locked in key order in {}", action.handler.name);
    Some(repair(description, vec![action.insert_before(format!("Sql(\"{query}\")"))]))
}

/// Lets an update check again the condition by which an earlier query selected its row.
pub(super) fn repeated_condition(action: Action<'_>) -> Option<Change> {
    let query = plain_query(action)?;
    let (table, condition) = (query.table()?, query.clause("WHERE")?);
    let (write, update) = action.following().find_map(|it| Some((it, update_of(it, table)?)))?;
    let has_or = |statement: Statement<'_>| statement.clause("OR").is_some();
    if has_or(query) || has_or(update) || update.clause("WHERE")?.contains(condition) {
        return None;
    }
    let literal =
        update.with_insertion(update.clause_range("WHERE")?.end, &format!(" AND {condition}"));
    let description =
        format!("the query's condition repeated in the update of {}", action.handler.name);
    Some(repair(description, vec![set_statement(write, literal)]))
}

/// Replaces the fields that hold a service's own time by their expressions, in later statements.
pub(super) fn database_clock(action: Action<'_>) -> Option<Change> {
    let mut times = if action.name() == "Let" { action.assignments() } else { return None };
    let count = times.len();
    times.retain(|(_, value)| value.to_ascii_lowercase().contains("now()"));
    let inline =
        |text: &str| times.iter().fold(text.to_owned(), |it, time| inline_field(&it, *time));
    let (mut sets, mut is_still_needed) = (Vec::new(), times.len() < count);
    for user in action.following().filter(|it| inline(it.source()) != it.source()) {
        match Statement::of(user).filter(|it| inline(it.sql) != it.sql) {
            Some(it) => sets.push(set_statement(user, it.with_sql(&inline(it.sql)))),
            None => is_still_needed |= user.within().next().is_none(),
        }
    }
    sets.first()?;
    sets.extend((!is_still_needed).then(|| action.remove()));
    Some(repair(format!("the database's clock in {}", action.handler.name), sets))
}

/// Replaces each `$name` by an expression.
fn inline_field(sql: &str, (name, expression): (&str, &str)) -> String {
    let field = format!("${name}");
    let mut parts = sql.split(field.as_str());
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |result, part| match part.starts_with(is_word_part) {
        true => format!("{result}{field}{part}"),
        false if expression.contains(' ') => format!("{result}({expression}){part}"),
        false => format!("{result}{expression}{part}"),
    })
}

/// Returns the unique indexes that would enforce the violated rule, or a check before an insert.
pub(super) fn unique_indexes(system: &System<'_>) -> Vec<Change> {
    let text = system.text;
    let of_rule = || {
        let query = Statement::new(text, system.rule?.field(text, "no_rows")?)?;
        query.clause("HAVING")?;
        Some((query.table()?, query.clause("BY")?, query.clause("WHERE")))
    };
    let handlers = system.handlers();
    let of_checks =
        handlers.iter().flat_map(super::handlers::Handler::actions).filter_map(|action| {
            let query = plain_query(action)?;
            let (table, (column, _)) = (query.table()?, query.key_condition()?);
            let targets = action.following().filter_map(|it| Statement::of(it)?.clause("INTO"));
            let mut tables = targets.filter_map(|it| it.split(|c| !is_word_part(c)).next());
            tables.any(|it| it == table).then_some((table, column, None))
        });
    let mut changes = Vec::new();
    for (table, columns, condition) in of_rule().into_iter().chain(of_checks) {
        let words: Vec<&str> =
            columns.split(|c| !is_word_part(c)).filter(|it| !it.is_empty()).collect();
        let condition = condition.map(|it| format!(" WHERE {it}")).unwrap_or_default();
        let index = format!(
            "CREATE UNIQUE INDEX {table}_{}_unique ON {table} ({columns}){condition};",
            words.join("_")
        );
        for (name, database) in system.components("databases") {
            let schema = database.field(text, "schema").and_then(|it| Statement::new(text, it));
            let Some(schema) = schema.filter(|it| it.sql.contains(table)) else { continue };
            let set = (format!("protocol.databases.{name}.schema"), with_statement(schema, &index));
            changes.push(repair(
                format!("a unique index on {table} ({columns}){condition}"),
                vec![set],
            ));
        }
    }
    changes
}

/// Appends a statement to a schema, on a line of its own if the last one has one.
fn with_statement(schema: Statement<'_>, statement: &str) -> String {
    let written = schema.sql.trim_end();
    let last_line = written.rsplit_once('\n').map(|(_, line)| line);
    let separator = last_line.map_or(" ".to_owned(), |line| {
        format!("\n{}", &line[..line.len() - line.trim_start().len()])
    });
    let end = if written.ends_with(';') { "" } else { ";" };
    schema.with_insertion(written.len(), &format!("{end}{separator}{statement}"))
}
