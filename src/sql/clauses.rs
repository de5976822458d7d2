//! The clauses of a statement, for tools that edit its text.
//!
//! ```text
//!   select B."room" from Bookings B /* x */ where B.day = :day
//!   table: bookings        condition: day = $day, which ends at byte 58
//! ```
//!
//! Positions refer to the text as written. Names and expressions are in a canonical spelling, without
//! aliases, comments and needless quotes, so that they can be compared and copied to other statements.

use super::{
    Problem, Verb,
    lexer::Lexer,
    resolve::folded,
    schema::objects::path,
    script::Script,
    tokens::{STATEMENT_LENGTH_MAX, Tokens, range_of},
};
use crate::base::symbol::Symbol;
use sqlparser::{
    ast::{self, BinaryOperator, Expr},
    tokenizer::{Token, TokenWithSpan},
};
use std::ops::Range;

/// The keywords that can follow a `WHERE` clause.
const AFTER_WHERE: [&str; 6] = ["GROUP", "HAVING", "ORDER", "LIMIT", "FOR", "RETURNING"];

/// The words that PostgreSQL accepts as the name of a column only in quotes.
const RESERVED: &str = "all analyse analyze and any array as asc asymmetric authorization binary both \
    case cast check collate collation column concurrently constraint create cross current_catalog \
    current_date current_role current_schema current_time current_timestamp current_user default \
    deferrable desc distinct do else end except false fetch for foreign freeze from full grant group \
    having ilike in initially inner intersect into is isnull join lateral leading left like limit \
    localtime localtimestamp natural not notnull null offset on only or order outer overlaps placing \
    primary references returning right select session_user similar some symmetric table tablesample \
    then to trailing true union unique user using variadic verbose when where window with";

/// The top-level clauses of one statement. With `WITH`, `UNION` or a joined write, no single condition
/// selects the rows, so it has only its parameters, its end, and the verb and table of its write.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clauses {
    /// `None` for a statement that is no write.
    pub(crate) verb: Option<Verb>,
    /// The target of a write, or the only table of a query.
    pub(crate) table: Option<TableName>,
    /// The alias of that table as SQL, or else its name.
    pub(crate) label: String,
    pub(crate) condition: Option<WhereClause>,
    /// The outputs of a query that have another name, each with its expression.
    pub(crate) aliases: Vec<(Symbol, String)>,
    pub(crate) group_by: Vec<String>,
    pub(crate) has_having: bool,
    pub(crate) has_limit: bool,
    /// Whether it is a `SELECT` without a locking clause.
    pub(crate) is_plain_query: bool,
    /// Every occurrence of a parameter.
    pub(crate) parameters: Vec<(Symbol, Range<usize>)>,
    /// The offset after the last token, not counting semicolons.
    pub(crate) end: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TableName {
    /// With its schema, unless that is `public`.
    pub(crate) name: Symbol,
    /// The name as SQL.
    pub(crate) sql: String,
}

impl TableName {
    fn new(name: &ast::ObjectName) -> Option<Self> {
        let parts: Vec<&ast::Ident> =
            name.0.iter().map(ast::ObjectNamePart::as_ident).collect::<Option<_>>()?;
        let path = path(&parts.iter().map(|part| folded(part)).collect::<Vec<_>>());
        let last = parts.last()?;
        let sql = if path == folded(last) { last.to_string() } else { name.to_string() };
        Some(Self { name: Symbol::new(&path), sql })
    }
}

#[derive(Clone, Debug)]
pub(crate) struct WhereClause {
    /// The operands of its outermost `AND`, or the whole condition.
    pub(crate) terms: Vec<String>,
    /// Whether its outermost operator is `OR`, so that no term can be appended.
    pub(crate) is_disjunction: bool,
    /// The column and the value, if it only compares a column with a parameter or a literal.
    pub(crate) key: Option<(String, String)>,
    /// The columns that its terms compare for equality with a parameter or a literal.
    pub(crate) fixed_columns: Vec<String>,
    /// The name by which its terms refer to the table. Only beside a subquery do they keep one.
    qualifier: Option<ast::Ident>,
    /// The offset after its last token.
    pub(crate) end: usize,
}

impl WhereClause {
    pub(crate) fn sql(&self) -> String {
        self.terms.join(" AND ")
    }

    /// Returns the condition for a statement whose table has this label, unless a subquery would
    /// take a column for one of its own.
    pub(crate) fn sql_for(&self, label: &str) -> Option<String> {
        let Some(own) = self.qualifier.as_ref().filter(|own| own.to_string() != label) else {
            return Some(self.sql());
        };
        let Expr::Identifier(label) =
            Tokens::new(label, STATEMENT_LENGTH_MAX).ok()?.expression().ok()?
        else {
            return None;
        };
        let mut tokens = Tokens::new(&self.sql(), STATEMENT_LENGTH_MAX).ok()?;
        (tokens.bindings(own) + tokens.bindings(&label) == 0).then_some(())?;
        tokens.replace_qualifier(own, Some(&label));
        Some(tokens.expression().ok()?.to_string())
    }

    fn new(condition: &Expr, qualifier: Option<ast::Ident>, end: usize) -> Self {
        let mut terms = Vec::new();
        collect_terms(condition, &mut terms);
        let keys = || terms.iter().filter_map(|term| key_of(term));
        Self {
            terms: terms.iter().map(ToString::to_string).collect(),
            is_disjunction: matches!(condition, Expr::BinaryOp { op: BinaryOperator::Or, .. }),
            key: keys().next().filter(|_| terms.len() == 1),
            fixed_columns: keys().map(|(column, _)| column).collect(),
            qualifier,
            end,
        }
    }
}

impl Clauses {
    pub(crate) fn parse(text: &str) -> Result<Self, Problem> {
        let mut tokens = Tokens::new(text, STATEMENT_LENGTH_MAX)?;
        let parameter = |token: &TokenWithSpan| match &token.token {
            Token::Placeholder(name) => Some((Symbol::new(&name[1..]), range_of(token.span))),
            _ => None,
        };
        let parameters = tokens.0.iter().filter_map(parameter).collect();
        let end = tokens.end();
        let where_end = tokens.end_of_where();
        tokens.normalize_names();
        let mut label = String::new();
        let mut qualifier = None;
        let (tree, _) = tokens.statement()?;
        let has_with = |index| tokens.is_word(index, "WITH") && !tokens.is_word(index + 1, "TIME");
        if (0..tokens.0.len()).any(has_with) || is_compound(&tree) {
            let mut clauses = Self { parameters, end, ..Self::default() };
            if let Some(write) = write_of(&tree) {
                clauses.read(write);
                clauses.table = only_table(write).and_then(|(name, _)| TableName::new(name));
            }
            return Ok(clauses);
        }
        let table = only_table(&tree).and_then(|(name, _)| TableName::new(name));
        if let Some((name, alias)) = only_table(&tree)
            && let Some(name) = name.0.last().and_then(ast::ObjectNamePart::as_ident)
        {
            label = alias.unwrap_or(name).to_string();
            qualifier = tokens.remove_qualifiers(name, alias.unwrap_or(name));
        }
        let (tree, _) = tokens.statement()?;
        let mut clauses = Self { table, label, parameters, end, ..Self::default() };
        let condition = clauses.read(&tree);
        clauses.condition =
            condition.map(|condition| WhereClause::new(condition, qualifier, where_end));
        Ok(clauses)
    }

    /// Reads the clauses that depend on the kind of statement, and returns its condition.
    fn read<'t>(&mut self, tree: &'t ast::Statement) -> Option<&'t Expr> {
        let (verb, condition) = match tree {
            ast::Statement::Query(query) => {
                let ast::SetExpr::Select(select) = &*query.body else { return None };
                if let ast::GroupByExpr::Expressions(keys, _) = &select.group_by {
                    self.group_by = keys
                        .iter()
                        .map(|key| grouped(key, &select.projection).to_string())
                        .collect();
                }
                self.aliases = select.projection.iter().filter_map(alias_of).collect();
                self.has_having = select.having.is_some();
                self.has_limit = query.limit_clause.is_some();
                self.is_plain_query = query.locks.is_empty();
                return select.selection.as_ref();
            }
            ast::Statement::Insert(_) => (Verb::Insert, None),
            ast::Statement::Update(update) => (Verb::Update, update.selection.as_ref()),
            ast::Statement::Delete(delete) => (Verb::Delete, delete.selection.as_ref()),
            _ => return None,
        };
        self.verb = Some(verb);
        condition
    }
}

/// Returns an expression in the canonical spelling.
pub(crate) fn canonical_expression(text: &str) -> Result<String, Problem> {
    let mut tokens = Tokens::new(text, STATEMENT_LENGTH_MAX)?;
    tokens.normalize_names();
    Ok(tokens.expression()?.to_string())
}

/// Returns the offset after the last token of a schema, and whether that token is a semicolon.
pub(crate) fn end_of_schema(text: &str) -> Option<(usize, bool)> {
    // Nothing can follow the rows of a COPY on their last line.
    Script::new(text).all(|statement| statement.rows.is_none()).then_some(())?;
    let last = Lexer::new(text).last()?;
    let line = text[..last.start].rsplit('\n').next()?;
    (!line.trim_start().starts_with('\\')).then(|| (last.range().end, last.is(";")))
}

impl Tokens {
    fn end(&self) -> usize {
        let last = self.0.iter().rfind(|token| token.token != Token::SemiColon);
        last.map_or(0, |token| range_of(token.span).end)
    }

    /// Returns the end of the last token before the clause that follows the outermost `WHERE`.
    fn end_of_where(&self) -> usize {
        let mut depth = 0;
        let mut has_begun = false;
        for (index, token) in self.0.iter().enumerate() {
            depth +=
                i32::from(token.token == Token::LParen) - i32::from(token.token == Token::RParen);
            let is = |keyword: &str| depth == 0 && self.is_word(index, keyword);
            if has_begun && AFTER_WHERE.into_iter().any(is) {
                return range_of(self.0[index - 1].span).end;
            }
            has_begun |= is("WHERE");
        }
        self.end()
    }

    /// Folds unquoted words to lower case, and removes the quotes that have no effect.
    fn normalize_names(&mut self) {
        for token in &mut self.0 {
            let Token::Word(word) = &mut token.token else { continue };
            match word.quote_style {
                None => word.value.make_ascii_lowercase(),
                Some(_) if !needs_quotes(&word.value) => word.quote_style = None,
                Some(_) => {}
            }
        }
    }

    /// Removes the qualifier `label` from the columns of the only table. Beside a subquery, where a
    /// column may need one, it prefers the table's name, and returns the qualifier that remains.
    fn remove_qualifiers(&mut self, table: &ast::Ident, label: &ast::Ident) -> Option<ast::Ident> {
        let has_subquery = (1..self.0.len()).any(|index| self.is_word(index, "SELECT"));
        let is_unambiguous = self.bindings(table) == 0 && self.bindings(label) == 1;
        let qualifier = has_subquery.then_some(if is_unambiguous { table } else { label });
        self.replace_qualifier(label, qualifier);
        qualifier.cloned()
    }

    /// Counts the places where a name may become the label of a table: those at which neither a
    /// column nor an alias follows it.
    fn bindings(&self, name: &ast::Ident) -> usize {
        let binds = |index: &usize| match self.0.get(index + 1).map(|next| &next.token) {
            Some(Token::Word(next)) if next.quote_style.is_none() => {
                let next = next.value.to_ascii_lowercase();
                next == "set" || next != "as" && needs_quotes(&next)
            }
            Some(Token::Period | Token::Word(_)) => false,
            _ => true,
        };
        let is_name = |index: &usize| matches!(&self.0[*index].token, Token::Word(word) if word.value == name.value);
        (0..self.0.len()).filter(is_name).filter(binds).count()
    }

    fn replace_qualifier(&mut self, old: &ast::Ident, new: Option<&ast::Ident>) {
        for index in 1..self.0.len() {
            let [qualifier, dot] = &mut self.0[index - 1..=index] else { continue };
            let Token::Word(word) = &mut qualifier.token else { continue };
            match new {
                _ if word.value != old.value || dot.token != Token::Period => {}
                Some(new) => (word.value, word.quote_style) = (new.value.clone(), new.quote_style),
                None => (qualifier.token, dot.token) = (Token::EOF, Token::EOF),
            }
        }
        self.0.retain(|token| token.token != Token::EOF);
    }
}

/// Returns the expression that a key of `GROUP BY` stands for, by its position or its alias.
fn grouped<'t>(key: &'t Expr, outputs: &'t [ast::SelectItem]) -> &'t Expr {
    let is_position = |index: usize| key.to_string() == (index + 1).to_string();
    let named = outputs.iter().enumerate().find_map(|(index, output)| match output {
        ast::SelectItem::UnnamedExpr(expr) => is_position(index).then_some(expr),
        ast::SelectItem::ExprWithAlias { expr, alias } => {
            let is_alias = matches!(key, Expr::Identifier(name) if name.value == alias.value);
            (is_alias || is_position(index)).then_some(expr)
        }
        _ => None,
    });
    named.unwrap_or(key)
}

fn alias_of(output: &ast::SelectItem) -> Option<(Symbol, String)> {
    let ast::SelectItem::ExprWithAlias { expr, alias } = output else { return None };
    let sql =
        if let Expr::Identifier(name) = expr { name.to_string() } else { format!("({expr})") };
    Some((Symbol::new(&folded(alias)), sql))
}

fn needs_quotes(name: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter == '_';
    !name.starts_with(is_plain)
        || !name.chars().all(|letter| is_plain(letter) || letter.is_ascii_digit())
        || is_reserved(name)
}

pub(super) fn is_reserved(name: &str) -> bool {
    RESERVED.split(' ').any(|word| word == name)
}

/// Returns whether it is a `UNION`, or a write whose condition joins other tables.
fn is_compound(tree: &ast::Statement) -> bool {
    match tree {
        ast::Statement::Query(query) => matches!(*query.body, ast::SetExpr::SetOperation { .. }),
        ast::Statement::Update(update) => update.from.is_some(),
        ast::Statement::Delete(delete) => delete.using.is_some(),
        _ => false,
    }
}

/// Returns the write of a statement, which may follow a `WITH` or be part of it.
fn write_of(tree: &ast::Statement) -> Option<&ast::Statement> {
    use ast::SetExpr::{Delete, Insert, Update};
    let ast::Statement::Query(query) = tree else { return Some(tree) };
    let named = query.with.iter().flat_map(|with| &with.cte_tables).map(|named| &named.query);
    [query].into_iter().chain(named).find_map(|query| match &*query.body {
        Insert(write) | Update(write) | Delete(write) => Some(write),
        _ => None,
    })
}

/// Returns the name and the alias of a write's target, or of the only table of a query.
fn only_table(tree: &ast::Statement) -> Option<(&ast::ObjectName, Option<&ast::Ident>)> {
    let from = match tree {
        ast::Statement::Query(query) => match &*query.body {
            ast::SetExpr::Select(select) => &select.from[..],
            _ => return None,
        },
        ast::Statement::Insert(insert) => {
            let ast::TableObject::TableName(name) = &insert.table else { return None };
            return Some((name, None));
        }
        ast::Statement::Update(update) => std::slice::from_ref(&update.table),
        ast::Statement::Delete(delete) => match &delete.from {
            ast::FromTable::WithFromKeyword(from) | ast::FromTable::WithoutKeyword(from) => from,
        },
        _ => return None,
    };
    match from {
        [
            ast::TableWithJoins {
                relation: ast::TableFactor::Table { name, alias, args: None, .. },
                joins,
            },
        ] if joins.is_empty() => Some((name, alias.as_ref().map(|alias| &alias.name))),
        _ => None,
    }
}

fn without_parentheses(mut tree: &Expr) -> &Expr {
    while let Expr::Nested(inner) = tree {
        tree = inner;
    }
    tree
}

/// Appends the operands of a chain of `AND`. A disjunction keeps its parentheses.
fn collect_terms<'t>(tree: &'t Expr, terms: &mut Vec<&'t Expr>) {
    match without_parentheses(tree) {
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            collect_terms(left, terms);
            collect_terms(right, terms);
        }
        Expr::BinaryOp { op: BinaryOperator::Or, .. } => terms.push(tree),
        term => terms.push(term),
    }
}

fn key_of(term: &Expr) -> Option<(String, String)> {
    let Expr::BinaryOp { left, op: BinaryOperator::Eq, right } = term else { return None };
    match (&**left, &**right) {
        (Expr::Identifier(column), Expr::Value(value))
        | (Expr::Value(value), Expr::Identifier(column)) => {
            Some((column.to_string(), value.to_string()))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Clauses {
        Clauses::parse(text).expect("the statement parses")
    }

    #[test]
    fn every_spelling_of_a_query_has_the_same_table_and_condition() {
        for text in [
            "SELECT id FROM seats WHERE status = 'free' AND \"order\" = $id",
            "SELECT id FROM public.seats WHERE seats.status = 'free' AND \"order\" = $id",
            "select S.id from SEATS s where (S.Status='free') and s.\"order\" = :id;",
            "/* FROM x */ SELECT \"id\" FROM \"seats\" AS \"T\" -- WHERE y\n\
             WHERE \"T\".\"status\" = 'free' AND \"order\" = $id -- FOR UPDATE",
        ] {
            let clauses = parsed(text);
            assert_eq!(clauses.table.expect("the statement has one table").sql, "seats", "{text}");
            let condition = clauses.condition.expect("the statement has a condition");
            assert_eq!(condition.sql(), "status = 'free' AND \"order\" = $id", "{text}");
            assert!(clauses.is_plain_query && text[..clauses.end].ends_with("id"), "{text}");
        }
    }

    #[test]
    fn a_condition_ends_before_the_next_outermost_clause() {
        let text = "UPDATE t a SET n = 1 WHERE a.id IN (SELECT id FROM u WHERE u.x = a.x LIMIT 1) \
                    /* last */ RETURNING n";
        let condition = parsed(text).condition.expect("the statement has a condition");
        assert!(text[..condition.end].ends_with("LIMIT 1)"));
        assert_eq!(condition.sql(), "t.id IN (SELECT id FROM u WHERE u.x = t.x LIMIT 1)");
    }

    #[test]
    fn a_condition_is_realiased_only_if_no_subquery_captures_a_column() {
        let moved = |inner: &str, label: &str| {
            let text = format!("SELECT 1 FROM t a WHERE EXISTS (SELECT 1 FROM {inner} = a.id)");
            parsed(&text).condition.expect("the statement has a condition").sql_for(label)
        };
        let expected = "EXISTS (SELECT 1 FROM t b WHERE b.id = u.id)";
        assert_eq!(moved("t b WHERE b.id", "u").as_deref(), Some(expected));
        assert_eq!((moved("t b WHERE b.id", "b"), moved("t WHERE t.id", "t")), (None, None));
    }

    #[test]
    fn a_compound_statement_has_its_write_and_parameters_but_no_condition() {
        for (text, verb) in [
            ("WITH t AS (SELECT 1 AS id) SELECT id FROM t WHERE id = $a", None),
            ("SELECT id FROM t WHERE id = $a UNION SELECT 2", None),
            ("UPDATE t SET n = 1 FROM u WHERE id = $a", Some(Verb::Update)),
            ("DELETE FROM t USING u WHERE id = $a", Some(Verb::Delete)),
            ("WITH u AS (SELECT $a) INSERT INTO t SELECT * FROM u", Some(Verb::Insert)),
            ("WITH u AS (DELETE FROM public.t WHERE id = $a) SELECT 1 FROM v", Some(Verb::Delete)),
        ] {
            let clauses = parsed(text);
            assert!(clauses.condition.is_none() && !clauses.is_plain_query, "{text}");
            assert_eq!((clauses.verb, clauses.parameters.len()), (verb, 1), "{text}");
            assert_eq!(
                clauses.table.map(|table| table.sql),
                verb.map(|_| "t".to_owned()),
                "{text}"
            );
        }
    }

    #[test]
    fn a_group_may_be_named_by_position_or_by_alias() {
        let clauses = parsed("SELECT u.a, b AS other, c FROM t u GROUP BY 1, other, c");
        assert_eq!(clauses.group_by, ["a", "b", "c"]);
    }

    #[test]
    fn only_a_single_equality_is_a_key() {
        let key = |condition: &str| {
            parsed(&format!("DELETE FROM t WHERE {condition}")).condition.and_then(|own| own.key)
        };
        assert_eq!(key("($a = t.id)"), Some(("id".to_owned(), "$a".to_owned())));
        assert_eq!((key("id = $a AND n = 1"), key("id >= $a"), key("id = n")), (None, None, None));
    }
}
