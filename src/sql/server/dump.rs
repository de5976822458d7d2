//! Runs a schema or a dump on the database that becomes the template.
//!
//! ```text
//!   statement ──a role is missing──▶ create the role, and run it again
//!             ├─in a file, it drops what does not exist──▶ go on, as psql does
//!             └─in a file, it needs a superuser──▶ skip it with a warning, and what builds on it
//! ```
//!
//! A dump comes from a superuser, and a scenario's SQL must not get those rights. A table, an index, a
//! trigger or a policy is never skipped, because a run would differ without an error.

use super::{
    Answer, DATABASE, Failure, START, TemplateBuilder,
    catalog::{problem_of, rejection},
    proxy::ConnectionId,
    rewrite::{Edit, Rewritten},
    wire::{Message, request, response},
};
use crate::sql::{
    Error, Problem,
    script::{Script, ScriptStatement},
};
use std::ops::Range;

const PERMISSION_DENIED: &str = "42501";
const UNDEFINED_OBJECT: &str = "42704";
const UNDEFINED_TABLE: &str = "42P01";
const UNDEFINED_SCHEMA: &str = "3F000";
/// The SQLSTATEs of a missing object, table, function and schema.
const UNDEFINED: [&str; 4] = [UNDEFINED_OBJECT, UNDEFINED_TABLE, "42883", UNDEFINED_SCHEMA];
/// The objects that a run can do without, since any use of them is an error.
const DISPENSABLE: [&str; 20] = [
    "ACCESS",
    "AGGREGATE",
    "CAST",
    "DATABASE",
    "EVENT",
    "EXTENSION",
    "FOREIGN",
    "FUNCTION",
    "LANGUAGE",
    "MATERIALIZED",
    "OPERATOR",
    "PROCEDURE",
    "PUBLICATION",
    "SERVER",
    "SUBSCRIPTION",
    "SYSTEM",
    "TABLESPACE",
    "TEXT",
    "TRANSFORM",
    "VIEW",
];
/// The most roles that one statement can name.
const ROLES_MAX: usize = 64;

/// Where a script comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScriptSource {
    Scenario,
    File,
}

/// One script, and its session.
struct Loader<'a> {
    builder: &'a mut TemplateBuilder,
    id: ConnectionId,
    text: &'a str,
    source: ScriptSource,
    warnings: Vec<Problem>,
}

impl TemplateBuilder {
    /// Runs a part of a text in a session of its own, up to its first error.
    pub(crate) fn run_script(
        &mut self,
        text: &str,
        part: Range<usize>,
        source: ScriptSource,
    ) -> Result<(), Problem> {
        let moved = |problem: Problem| Problem {
            range: problem.range.start + part.start..problem.range.end + part.start,
            ..problem
        };
        let whole = |failure| moved(problem_of(failure, 0..0));
        let text = &text[part.clone()];
        let id = self.proxy.open(part.start as u64).map_err(whole)?;

        let mut script = Script::new(text);
        let mut loader = Loader { builder: self, id, text, source, warnings: Vec::new() };
        for statement in script.by_ref() {
            loader.run_statement(&statement).map_err(moved)?;
        }
        let warnings = loader.warnings;
        self.warnings.extend(script.warnings.into_iter().chain(warnings).map(moved));

        if self.proxy.is_in_transaction(id) {
            let end = text.trim_end().len();
            let problem =
                Problem::new(end..end, "the script leaves a transaction open", "add COMMIT");
            return Err(moved(problem));
        }
        self.proxy.close(id).and_then(|()| self.proxy.close_spare()).map_err(whole)
    }
}

impl Loader<'_> {
    fn run_statement(&mut self, statement: &ScriptStatement<'_>) -> Result<(), Problem> {
        let sql = &self.text[statement.range.clone()];
        let start = statement.range.start;
        let rewritten = Rewritten::new(sql, edits(statement), self.builder.proxy.version);
        if let Some(Range { start: from, end }) = rewritten.clock_literal.clone() {
            let failure = Failure::real_clock(&sql[from..end]);
            self.warnings.push(problem_of(failure, start + from..start + end));
        }

        let mut answer = self.attempt(statement, &rewritten.text)?;
        for _ in 0..ROLES_MAX {
            let Some(role) = answer.error().as_ref().and_then(missing_role) else { break };
            self.add_role(&role, statement)?;
            answer = self.attempt(statement, &rewritten.text)?;
        }

        let Some(mut problem) = rejection(&answer, sql, &rewritten) else { return Ok(()) };
        if answer.error().is_some_and(|error| self.drops_missing_object(statement, &error)) {
            return Ok(());
        }
        problem.range = start + problem.range.start..start + problem.range.end;
        let Some(error) = answer.error().filter(|error| self.can_skip(statement, error)) else {
            return Err(problem);
        };
        self.builder.has_skipped = true;
        let message = format!("this statement is skipped: {}", error.message);
        let help =
            "a scenario's SQL is no superuser; nothing changes unless a run uses this object";
        self.warnings.push(Problem::new(problem.range, message, help));
        Ok(())
    }

    /// Runs a statement. If it fails and may be skipped or repeated, its transaction stays usable.
    fn attempt(&mut self, statement: &ScriptStatement<'_>, sql: &str) -> Result<Answer, Problem> {
        let is_guarded = self.builder.proxy.is_in_transaction(self.id)
            && (statement.lexemes[0].is_any(&["CREATE", "ALTER", "DROP"])
                || is_superusers_setting(statement));
        if is_guarded {
            self.request(statement, &[Message::query("SAVEPOINT splitbrain")])?;
        }
        let mut answer = self.request(statement, &[Message::query(sql)])?;
        if answer.find(response::COPY_IN).is_some() {
            let rows = statement.rows.clone().map_or("", |rows| &self.text[rows]);
            let data = Message::new(request::COPY_DATA).bytes(rows.as_bytes());
            answer = self.request(statement, &[data, Message::new(request::COPY_DONE)])?;
        }
        if is_guarded {
            let undo = if answer.error().is_some() { "ROLLBACK TO splitbrain;" } else { "" };
            self.request(statement, &[Message::query(&format!("{undo} RELEASE splitbrain"))])?;
        }
        Ok(answer)
    }

    fn request(
        &mut self,
        statement: &ScriptStatement<'_>,
        messages: &[Message],
    ) -> Result<Answer, Problem> {
        let first = statement.lexemes[0].range();
        let answer = self.builder.proxy.request(self.id, messages, START);
        answer.map_err(|failure| problem_of(failure, first.clone()))?.ok_or_else(|| {
            Problem::new(first, "the statement waits for a lock", "end the other transaction")
        })
    }

    fn add_role(&mut self, role: &str, statement: &ScriptStatement<'_>) -> Result<(), Problem> {
        let first = statement.lexemes[0].range();
        let is_forced = self.text.to_ascii_uppercase().contains("FORCE ROW LEVEL SECURITY");
        if is_forced && statement.lexemes.get(1).is_some_and(|object| object.is("POLICY")) {
            let message = format!("the policies of the role `{role}` apply to every session");
            let help = "remove the policies of roles that the application does not use";
            self.warnings.push(Problem::new(first.clone(), message, help));
        }
        self.builder.proxy.database.add_role(role).map_err(|failure| problem_of(failure, first))
    }

    /// `pg_dump --clean` begins by dropping each object, constraint and default that it then creates.
    fn drops_missing_object(&self, statement: &ScriptStatement<'_>, error: &Error) -> bool {
        let lexemes = &statement.lexemes;
        // With a list, the error of one item would also keep the others from taking effect.
        let has_one_action = !lexemes.iter().any(|lexeme| lexeme.is(","));
        let is_routine = lexemes.last().is_some_and(|lexeme| lexeme.is(")"));
        let drops_object = lexemes[0].is("DROP") && (has_one_action || is_routine);
        let drops_part = lexemes[0].is("ALTER")
            && has_one_action
            && lexemes.iter().any(|lexeme| lexeme.is("DROP"));
        let is_table_missing = [UNDEFINED_TABLE, UNDEFINED_SCHEMA].contains(&error.code);
        self.source == ScriptSource::File
            && (drops_object && UNDEFINED.contains(&error.code) || drops_part && is_table_missing)
    }

    fn can_skip(&self, statement: &ScriptStatement<'_>, error: &Error) -> bool {
        let modifiers = ["OR", "REPLACE", "TRUSTED", "PROCEDURAL"];
        let object = statement.lexemes.iter().skip(1).find(|word| !word.is_any(&modifiers));
        let is_dispensable = statement.lexemes[0].is_any(&["CREATE", "ALTER", "DROP", "REFRESH"])
            && object.is_some_and(|object| object.is_any(&DISPENSABLE));
        let is_unavailable = statement.starts_with(&["CREATE", "EXTENSION"])
            || error.code == PERMISSION_DENIED
            || self.builder.has_skipped && UNDEFINED.contains(&error.code);
        self.source == ScriptSource::File
            && (is_dispensable && is_unavailable || is_superusers_setting(statement))
    }
}

/// Returns the edits that fit a statement of a dump to this database and its owner.
fn edits(statement: &ScriptStatement<'_>) -> Vec<Edit> {
    let renamed = statement.owner_of_setting("DATABASE").map(|name| (name, DATABASE));
    let mut edits: Vec<_> = renamed.into_iter().collect();
    let lexemes = &statement.lexemes;
    // The triggers of foreign keys belong to the superuser.
    if let [.., action, trigger, all] = &lexemes[..]
        && action.is_any(&["DISABLE", "ENABLE"])
        && trigger.is("TRIGGER")
        && all.is("ALL")
    {
        edits.push((all.range(), "USER"));
    }
    // Only a superuser may give the planner this hint.
    let is_routine = lexemes[0].is("CREATE") && lexemes.iter().take(4).any(|it| it.is("FUNCTION"));
    for pair in lexemes.windows(2).filter(|_| is_routine) {
        if pair[1].is("LEAKPROOF") && !pair[0].is("NOT") {
            edits.push((pair[1].range(), ""));
        }
    }

    let start = statement.range.start;
    let relative = |(range, text): (Range<usize>, &str)| {
        (range.start - start..range.end - start, text.to_owned())
    };
    edits.into_iter().map(relative).collect()
}

fn is_superusers_setting(statement: &ScriptStatement<'_>) -> bool {
    let names = ["default_tablespace", "session_replication_role"];
    statement.lexemes[0].is("SET") && statement.lexemes.iter().take(3).any(|it| it.is_any(&names))
}

fn missing_role(error: &Error) -> Option<String> {
    let name = error.message.strip_prefix("role \"")?.strip_suffix("\" does not exist")?;
    (error.code == UNDEFINED_OBJECT).then(|| name.to_owned())
}
