//! Tables and columns, and their completion inside SQL.
//!
//! ```text
//!   SELECT | FROM users     the columns of the statement's tables, and then all tables
//!   SELECT id FROM |        tables
//!   WHERE id = $|           the handler's fields
//! ```
//!
//! An unfinished statement does not parse, so only its words are examined.
//!
//! Limits: aliases are not resolved, and a schema with an error has no tables.

use super::{
    Completion, CompletionKind, Doc,
    context::Context,
    names::{self, NameKind},
    outline::{Node, Token},
};
use crate::{
    base::text::{decode::decode, source::Span},
    sql::Schema,
};

/// The keywords that a table's name follows.
const BEFORE_TABLE: [&str; 5] = ["FROM", "JOIN", "INTO", "UPDATE", "REFERENCES"];

/// A table or a stream of the file.
pub(super) struct Table<'a> {
    pub(super) name: &'a str,
    pub(super) columns: Vec<&'a str>,
}

impl Table<'_> {
    pub(super) fn completion(&self) -> Completion {
        let title = format!("{}({})", self.name, self.columns.join(", "));
        Completion::plain(self.name, CompletionKind::Name, Doc::new(&title, "A table."))
    }

    pub(super) fn column_completions(&self) -> Vec<Completion> {
        let completion = |column: &&str| {
            let doc = Doc::new(&format!("{}.{column}", self.name), "A column.");
            Completion::plain(column, CompletionKind::Name, doc)
        };
        self.columns.iter().map(completion).collect()
    }
}

/// Returns the tables of all schemas, and then the keyed tables and the streams.
pub(super) fn tables<'a>(context: &Context<'a>) -> Vec<Table<'a>> {
    let mut tables = Vec::new();
    for node in context.all.iter().filter(|node| node.key() == "schema") {
        let string = node.children.first().unwrap_or(node);
        let Ok(text) = decode::<String>(context.text, string.span) else { continue };
        let Ok((schema, _)) = Schema::parse(&text) else { continue };
        tables.extend(schema.tables().iter().map(|table| Table {
            name: table.name.as_str(),
            columns: table.column_names().iter().map(|name| name.as_str()).collect(),
        }));
    }
    for node in names::entries(context, &["tables", "streams"]) {
        // The tables of a connector map to topics instead.
        if node.inside.is_some() {
            tables.push(Table { name: node.key(), columns: keyed_columns(context, node) });
        }
    }
    tables
}

/// Returns a keyed table's key, its initial columns and those that actions assign.
fn keyed_columns<'a>(context: &Context<'a>, table: &'a Node<'a>) -> Vec<&'a str> {
    let assignments = context.all.iter().filter_map(|action| match &action.children[..] {
        [name, values] if name.string() == Some(table.key()) => Some(values),
        _ => None,
    });
    let mut columns: Vec<&str> = table.field("key").and_then(Node::string).into_iter().collect();
    for column in table.field("initial").into_iter().chain(assignments).flat_map(|it| &it.children)
    {
        if column.key.is_some() && !columns.contains(&column.key()) {
            columns.push(column.key());
        }
    }
    columns
}

fn is_word_part(character: char) -> bool {
    character.is_alphanumeric() || matches!(character, '_' | '$')
}

/// Returns the identifier or parameter around a cursor that is inside a string.
pub(super) fn word_at(string: Token<'_>, cursor: usize) -> Span {
    let (before, after) = string.text.split_at(cursor - string.content.start);
    Span {
        start: string.content.start + before.trim_end_matches(is_word_part).len(),
        end: string.content.end - after.trim_start_matches(is_word_part).len(),
    }
}

pub(super) fn in_statement(context: &Context<'_>, string: Token<'_>) -> (Span, Vec<Completion>) {
    let span = word_at(string, context.offset);
    let before = &string.text[..span.start - string.content.start];
    if before.matches('\'').count() % 2 == 1 {
        return (span, Vec::new());
    }
    if span.of(context.text).starts_with('$') {
        return (span, names::of(context, NameKind::Parameter));
    }
    let tables = tables(context);
    let previous = before.split_whitespace().next_back().unwrap_or_default();
    let mut items = Vec::new();
    if !BEFORE_TABLE.iter().any(|keyword| keyword.eq_ignore_ascii_case(previous)) {
        let words: Vec<&str> = string.text.split(|it| !is_word_part(it)).collect();
        let is_used =
            |table: &Table<'_>| words.iter().any(|it| it.eq_ignore_ascii_case(table.name));
        let uses_none = !tables.iter().any(is_used);
        for table in tables.iter().filter(|table| uses_none || is_used(table)) {
            items.extend(table.column_completions());
        }
    }
    if !before.ends_with('.') {
        items.extend(tables.iter().map(Table::completion));
    }
    (span, names::distinct(items))
}
