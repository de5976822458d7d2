//! Prepares a handler's statement or a rule's query for the server, and has the server check it.
//!
//! ```text
//!   WHERE id = $order ──▶ WHERE id = $1 ──Describe──▶ its columns, or an error at its position
//! ```
//!
//! A field is bound with the type of its value, as drivers do. Those types are not known at load time,
//! so a statement is accepted if some types fit.

use super::{
    Answer, Failure, Proxy, QueryResult, ServerSchema,
    catalog::{problem_of, rejection},
    rewrite::{Edit, Rewritten, is_clock_literal},
    usage::Usage,
    values::{self, INT4, INTERVAL, TEXT, TIMESTAMPTZ, UNSPECIFIED},
    wire::{Message, request, response},
};
use crate::{
    base::{fields::Fields, playground_module::not_in_playground},
    sql::{
        Isolation, Problem, SavepointVerb, Statement,
        lexer::{Kind, Lexeme, Lexer},
        prelude::*,
        script::starts_with,
        tokens::Tokens,
    },
};
use std::{collections::BTreeMap, ops::Range, sync::PoisonError};

/// The SQLSTATEs of errors that other types of the parameters may avoid.
const TYPE_ERRORS: [&str; 5] = ["42725", "42P18", "42P08", "42883", "42804"];
const INVALID_TIME: &str = "22007";
const UNDEFINED_TABLE: &str = "42P01";

/// What the server needs to run a statement.
#[derive(Clone, Debug)]
pub(crate) struct ServerStatement {
    sql: String,
    /// The text as it is written.
    source: String,
    /// Each parameter's field, and the type that its place needs to be stated.
    parameters: Vec<(Symbol, u32)>,
    clock_literal: Option<String>,
    pub(in crate::sql) usage: Usage,
    pub(in crate::sql) sets_isolation: bool,
    pub(in crate::sql) sets_serializable: bool,
    pub(crate) savepoint: Option<(SavepointVerb, Symbol)>,
}

impl ServerStatement {
    /// Returns the messages that run it, after a `BEGIN` at this level.
    pub(crate) fn messages(
        &self,
        fields: &Fields,
        begins: Option<Isolation>,
    ) -> Result<Vec<Message>, Failure> {
        self.check_clock()?;
        let bind = |&(name, needed): &(Symbol, u32)| values::bind(fields.get(name), needed);
        let parameters: Vec<_> = self.parameters.iter().map(bind).collect();
        let begin = begins.map(|level| match level {
            // The schema may have set another default.
            Isolation::ReadCommitted => Message::query("BEGIN"),
            _ => Message::query(&format!("BEGIN ISOLATION LEVEL {}", level.sql())),
        });
        Ok(begin.into_iter().chain(Message::execute(&self.sql, &parameters)).collect())
    }

    fn check_clock(&self) -> Result<(), Failure> {
        self.clock_literal
            .as_ref()
            .map_or(Ok(()), |literal| Err(Failure::real_clock(literal).during(&self.source)))
    }
}

/// A rule's query that the server has accepted.
#[derive(Clone, Debug)]
pub(crate) struct ServerQuery {
    statement: ServerStatement,
    pub(crate) columns: Vec<Symbol>,
    pub(crate) compares_with_null: bool,
    pub(crate) reads_clock: bool,
}

impl ServerQuery {
    /// Returns the tables that it may read.
    pub(crate) fn reads(&self) -> &[usize] {
        &self.statement.usage.reads
    }

    /// Runs it on the committed rows. The result has its count and its first row.
    pub(crate) fn run(&self, proxy: &mut Proxy, now: i64) -> Result<QueryResult, Failure> {
        self.statement.check_clock()?;
        proxy.read_only(&self.statement.sql, now)
    }
}

/// What the server has said about a statement.
#[derive(Clone, Debug)]
pub(super) struct Description {
    columns: Vec<Symbol>,
    types: Vec<u32>,
    clock_literal: Option<Range<usize>>,
}

/// An error, and whether it is about a missing table.
type Rejection = (Problem, bool);

/// The server's answer for each text.
#[expect(clippy::disallowed_types, reason = "the threads of a search share a schema")]
pub(super) type Descriptions = std::sync::Mutex<BTreeMap<String, Result<Description, Rejection>>>;

/// A statement's text, divided at its parameters.
struct Draft<'a> {
    text: &'a str,
    lexemes: Vec<Lexeme<'a>>,
    /// Each parameter once, with its first use.
    parameters: Vec<(Symbol, Range<usize>)>,
    edits: Vec<Edit>,
    pieces: Vec<(String, Option<Symbol>)>,
}

impl<'a> Draft<'a> {
    fn new(text: &'a str) -> Result<Self, Problem> {
        let lexemes: Vec<Lexeme<'a>> = Lexer::new(text).collect();
        check_command(&lexemes)?;
        let mut parameters = Vec::<(Symbol, Range<usize>)>::new();
        let mut edits = Vec::new();
        let mut pieces = Vec::new();
        let mut piece = String::new();
        let mut end = lexemes[0].start;
        let mut brackets = 0_usize;
        for (index, lexeme) in lexemes.iter().enumerate() {
            if lexeme.start < end {
                continue;
            }
            piece += if end < lexeme.start { " " } else { "" };
            brackets =
                (brackets + usize::from(lexeme.is("["))).saturating_sub(lexeme.is("]").into());
            let range = parameter_at(&lexemes, index, brackets > 0);
            end = range.as_ref().map_or(lexeme.range().end, |range| range.end);
            let Some(range) = range else {
                piece += &lexeme.text.replace(['\n', '\r'], " ");
                continue;
            };
            let name = Symbol::new(&text[range.start + 1..range.end]);
            let known = parameters.iter().position(|(known, _)| *known == name);
            parameters.extend(known.is_none().then(|| (name, range.clone())));
            edits.push((range, format!(" ${}", known.map_or(parameters.len(), |index| index + 1))));
            pieces.push((std::mem::take(&mut piece), Some(name)));
        }
        pieces.push((piece, None));
        Ok(Self { text, lexemes, parameters, edits, pieces })
    }

    fn into_statement(self, description: Option<Description>, schema: &ServerSchema) -> Statement {
        let remote = self.remote(description.as_ref(), schema);
        let columns = description.map(|description| description.columns).unwrap_or_default();
        Statement::on_server(remote, self.parameters, columns, self.pieces)
    }

    fn remote(&self, description: Option<&Description>, schema: &ServerSchema) -> ServerStatement {
        let rewritten = Rewritten::new(self.text, self.edits.clone(), schema.version);
        let literal = rewritten.clock_literal.or_else(|| description?.clock_literal.clone());
        let needed =
            |index: usize| description.map_or(UNSPECIFIED, |description| description.types[index]);
        let sets_isolation = starts_with(&self.lexemes, &["SET", "TRANSACTION"]);
        ServerStatement {
            sql: rewritten.text,
            source: self.text.to_owned(),
            parameters: self
                .parameters
                .iter()
                .enumerate()
                .map(|(index, (name, _))| (*name, needed(index)))
                .collect(),
            clock_literal: literal.map(|range| self.text[range].to_owned()),
            usage: schema.names.usage(self.text),
            sets_isolation,
            sets_serializable: sets_isolation
                && self.lexemes.iter().any(|lexeme| lexeme.is("SERIALIZABLE")),
            // The server reports what these tokens cannot express.
            savepoint: Tokens::read(self.text, |tokens| tokens.savepoint()).ok().flatten(),
        }
    }
}

/// Returns the range of `$name` or `:name`. Within brackets, a colon after an operand makes a slice.
fn parameter_at(
    lexemes: &[Lexeme<'_>],
    index: usize,
    is_in_brackets: bool,
) -> Option<Range<usize>> {
    let lexeme = &lexemes[index];
    if lexeme.kind == Kind::Parameter {
        return Some(lexeme.range());
    }
    let name = lexemes
        .get(index + 1)
        .filter(|name| name.kind == Kind::Word && name.start == lexeme.start + 1)?;
    let follows_operand =
        lexemes[..index].last().is_some_and(|last| last.kind != Kind::Symbol || last.is(")"));
    (lexeme.is(":") && !(is_in_brackets && follows_operand)).then(|| lexeme.start..name.range().end)
}

/// Refuses the commands that a session of a handler cannot run.
fn check_command(lexemes: &[Lexeme<'_>]) -> Result<(), Problem> {
    let Some(first) = lexemes.first() else {
        return Err(Problem::new(0..0, "the SQL is empty", "write exactly one statement here"));
    };
    let ends_transaction = first.is_any(&["BEGIN", "START", "COMMIT", "END", "ABORT"])
        || first.is("ROLLBACK") && !lexemes.iter().any(|lexeme| lexeme.is("TO"))
        || starts_with(lexemes, &["PREPARE", "TRANSACTION"]);
    let help = match first {
        _ if ends_transaction => "put the statements into a `Transaction`",
        _ if first.is("COPY") => "use INSERT or SELECT",
        _ if first.is("LISTEN") => "poll with a `Timer`; only an application can listen",
        _ => return Ok(()),
    };
    Err(Problem::unsupported(
        first.range(),
        &format!("{} in a handler", first.text.to_uppercase()),
        help,
    ))
}

impl ServerSchema {
    /// Prepares a program's statement. Its columns and its errors are known when it runs.
    pub(in crate::sql) fn prepare(&self, text: &str) -> Result<Statement, Problem> {
        not_in_playground();
        Ok(Draft::new(text)?.into_statement(None, self))
    }
}

/// Has the server check the SQL of a scenario. It opens a database only for texts that are new.
#[derive(Default)]
pub(crate) struct Describer(Option<Proxy>);

impl Describer {
    pub(crate) fn statement(
        &mut self,
        text: &str,
        schema: &ServerSchema,
    ) -> Result<Statement, Problem> {
        not_in_playground();
        let draft = Draft::new(text)?;
        let description = self.describe(&draft, schema).map_err(|(problem, _)| problem)?;
        Ok(draft.into_statement(Some(description), schema))
    }

    /// The error says whether the query names a relation that the database lacks, such as an event.
    pub(crate) fn query(
        &mut self,
        text: &str,
        schema: &ServerSchema,
    ) -> Result<ServerQuery, (Problem, bool)> {
        let draft = Draft::new(text).map_err(|problem| (problem, false))?;
        let description = self.describe(&draft, schema)?;
        let statement = draft.remote(Some(&description), schema);
        let refuse = |range, message: &str, help| Err((Problem::new(range, message, help), false));
        if let Some((_, range)) = draft.parameters.first() {
            return refuse(range.clone(), "a rule has no parameters", "write the value");
        }
        if description.columns.is_empty()
            || !draft.lexemes[0].is_any(&["SELECT", "WITH", "TABLE", "("])
        {
            return refuse(draft.lexemes[0].range(), "a rule can only read", "write a SELECT");
        }
        if statement.usage.reads.is_empty() {
            return refuse(
                0..text.len(),
                "the query reads no table and no event",
                "name one after FROM",
            );
        }
        let lexemes = &draft.lexemes;
        let compares_with_null = lexemes.windows(3).any(|three| match three {
            // `=>` names an argument.
            [before, sign, null] if null.is("NULL") && sign.is_any(&["=", "<", ">"]) => {
                !(before.is_any(&["=", "-", ":"]) && before.range().end == sign.start)
            }
            [_, null, sign] => null.is("NULL") && sign.is_any(&["=", "<", ">", "!"]),
            _ => false,
        });
        let clocks =
            ["now", "current_timestamp", "current_date", "localtimestamp", "clock_timestamp"];
        let reads_clock = lexemes.iter().any(|lexeme| lexeme.is_any(&clocks));
        Ok(ServerQuery { statement, columns: description.columns, compares_with_null, reads_clock })
    }

    fn describe(
        &mut self,
        draft: &Draft<'_>,
        schema: &ServerSchema,
    ) -> Result<Description, Rejection> {
        let cache = || schema.descriptions.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = cache().get(draft.text) {
            return known.clone();
        }
        let described = self.ask(draft, schema);
        let described =
            described.map_err(|failure| (problem_of(failure, draft.lexemes[0].range()), false))?;
        cache().insert(draft.text.to_owned(), described.clone());
        described
    }

    fn ask(
        &mut self,
        draft: &Draft<'_>,
        schema: &ServerSchema,
    ) -> Result<Result<Description, Rejection>, Failure> {
        let proxy = match &mut self.0 {
            Some(proxy) => proxy,
            None => self.0.insert(schema.open()?),
        };
        let mut parse = |sql: &str, types: &[u32]| {
            proxy.control(&[
                Message::parse(sql, types),
                Message::new(request::DESCRIBE).text("S"),
                Message::new(request::SYNC),
            ])
        };
        let rewritten = Rewritten::new(draft.text, draft.edits.clone(), schema.version);
        let (types, answer) =
            find_types(draft.parameters.len(), &mut |types| parse(&rewritten.text, types))?;
        if let Some(problem) = rejection(&answer, draft.text, &rewritten) {
            // The name of an event can have more parts than that of a table.
            let has_long_name = ["cross-database", "improper qualified"]
                .iter()
                .any(|it| problem.message.contains(it));
            return Ok(Err((problem, has_long_name || has_code(&answer, &[UNDEFINED_TABLE]))));
        }
        // A literal such as 'now' is a time if a misspelling of it is an invalid time.
        let mut clock_literal = None;
        for lexeme in draft.lexemes.iter().filter(|lexeme| is_clock_literal(lexeme)) {
            let edits = [&draft.edits[..], &[(lexeme.range(), "'not a time'".to_owned())]].concat();
            if has_code(
                &parse(&Rewritten::new(draft.text, edits, schema.version).text, &types)?,
                &[INVALID_TIME],
            ) {
                clock_literal = Some(lexeme.range());
            }
        }
        let columns =
            answer.find(response::ROW_DESCRIPTION).map(Message::columns).unwrap_or_default();
        let columns = columns.iter().map(|column| Symbol::new(&column.name)).collect();
        Ok(Ok(Description { columns, types, clock_literal }))
    }
}

fn has_code(answer: &Answer, codes: &[&str]) -> bool {
    answer.error().is_some_and(|error| codes.contains(&error.code))
}

/// Gives types to as few parameters as possible, one at a time, while that gets the server further.
/// Returns the types and the answer to them.
fn find_types(
    count: usize,
    parse: &mut dyn FnMut(&[u32]) -> Result<Answer, Failure>,
) -> Result<(Vec<u32>, Answer), Failure> {
    // An error about a parameter without a type has no position, and comes after all others.
    let progress = |answer: &Answer| match answer.find(response::ERROR) {
        None => (usize::MAX, usize::MAX),
        Some(error) => match error.field(b'P').and_then(|position| position.parse().ok()) {
            Some(position) => (position, 0),
            None => {
                let number =
                    error.field(b'M').and_then(|text| text.rsplit_once('$')?.1.parse().ok());
                (usize::MAX, number.unwrap_or(0))
            }
        },
    };
    let mut types = vec![UNSPECIFIED; count];
    let mut answer = parse(&types)?;
    'search: while has_code(&answer, &TYPE_ERRORS) {
        for oid in [INT4, TEXT, TIMESTAMPTZ, INTERVAL] {
            for index in (0..count).filter(|index| types[*index] == UNSPECIFIED) {
                let mut tried = types.clone();
                tried[index] = oid;
                let better = parse(&tried)?;
                if progress(&answer) < progress(&better) {
                    (types, answer) = (tried, better);
                    continue 'search;
                }
            }
        }
        break;
    }
    Ok((types, answer))
}

/// Replaces the name of a database before a table with spaces, which keeps all positions.
pub(crate) fn without_qualifier(sql: &str, database: &str) -> String {
    let lexemes: Vec<_> = Lexer::new(sql).collect();
    let mut text = sql.to_owned();
    for three in lexemes.windows(3) {
        let [before, name, dot] = three else { unreachable!("a window has three lexemes") };
        if before.is_any(&["FROM", "JOIN", "TABLE", ","])
            && name.name().as_deref() == Some(database)
            && dot.is(".")
        {
            let range = name.start..dot.range().end;
            text.replace_range(range.clone(), &" ".repeat(range.len()));
        }
    }
    text
}
