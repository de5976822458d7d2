//! Runs a program's SQL in sessions with the service's database.
//!
//! ```text
//!   sql ───────────────────────────────────────────────▶ a session that commits at once
//!   sql(transaction) … sql_commit │ sql_rollback ───────▶ one session for the transaction
//!   result: count, columns, rows │ sqlstate, message ◀── its reply, or its reset
//! ```
//!
//! The parameters travel as the fields `1`, `2` and so on, and never enter the text. SQL that the
//! database cannot simulate fails the seed here, so the program cannot catch that.

use super::{
    OpenRequest,
    requests::{Decoder, RequestKind},
    values::{parameter, value_json},
};
use crate::{
    base::run_limit::{count_text, text_steps, without_text_steps},
    protocols::{
        blocks::program::{
            fail_seed,
            json::{self, Object, quote, unknown},
        },
        system::{
            components::{Ctx, service::Service},
            model::{
                StatementModel, StatementRole,
                messages::{
                    Response,
                    session::{Reply, Returned},
                },
                op::{Op, SERIALIZABLE_ON_STANDBY, WRITE_ON_STANDBY},
                values::{REQUEST, Reason, Shared},
            },
            prelude::*,
            settings::Isolation,
        },
    },
    sql::{Problem, Row, Statement},
};
use serde::Serialize;
use std::{collections::BTreeMap, sync::PoisonError};

/// The maximum number of cached statements of a handler. Code that pastes values into its SQL
/// exceeds it, and the cache then starts again.
const PREPARED_MAX: usize = 1_024;
const ISOLATION_LEVELS: [&str; 3] = ["read committed", "repeatable read", "serializable"];
/// The SQLSTATE of a value that the engine cannot represent.
const NOT_SUPPORTED: &str = "0A000";
/// The class of the errors of a real server that the built-in database finds when it parses.
const INVALID_SQL: &str = "42";

/// The sessions of one instance of a program.
#[derive(Clone, Default, Serialize)]
pub(super) struct Sessions {
    /// By the program's number for the transaction.
    transactions: BTreeMap<u64, OpenTransaction>,
    /// The request that each session is working on.
    awaited: BTreeMap<u64, Awaited>,
}

#[derive(Clone, Copy, Serialize)]
struct OpenTransaction {
    task: u64,
    session: u64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    on_standby: bool,
}

#[derive(Clone, Serialize)]
struct Awaited {
    /// The id that the program gave its request.
    id: u64,
    handler: Symbol,
    step: Step,
}

/// What a request asks of its session.
#[derive(Clone, Serialize)]
enum Step {
    Autocommit(Shared<Statement>),
    InTransaction(Shared<Statement>),
    Commit,
    Rollback,
}

impl Sessions {
    pub(super) fn is_empty(&self) -> bool {
        self.transactions.is_empty() && self.awaited.is_empty()
    }

    /// Returns whether the task has an open transaction.
    pub(super) fn is_used_by(&self, task: u64) -> bool {
        self.transactions.values().any(|transaction| transaction.task == task)
    }
}

impl Decoder<'_> {
    fn reject(&self, text: &str, message: &str, help: &str) -> ! {
        let handler = self.program.handler;
        fail_seed(&format!(
            "its SQL cannot run: {message}\nin `{handler}`: {}\n{help}",
            text.trim()
        ))
    }

    fn reject_serializable(&self, text: &str) -> ! {
        self.reject(text, SERIALIZABLE_ON_STANDBY, r#"pass `isolation="repeatable read"`"#)
    }

    fn sql_database(&self, text: &str) -> usize {
        match self.program.database {
            Some((index, _)) if self.model.schemas[index].is_some() => index,
            _ => self.reject(
                text,
                "the service has no database with a `schema`",
                "set the service's `database`, and give that `schema: \"CREATE TABLE …\"`",
            ),
        }
    }

    fn prepare(&self, text: &str) -> Shared<Statement> {
        let cache = || self.program.prepared.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(statement) = cache().get(text) {
            return statement.clone();
        }
        let schema = self.model.schemas[self.sql_database(text)].as_ref();
        let parse = || Statement::parse_positional(text, schema.expect("it has a schema"));
        let statement = match without_text_steps(parse) {
            Ok(mut statement) => {
                statement.tag = self.program.tag;
                Shared::parsed(text, statement)
            }
            Err(Problem { message, help, .. }) => self.reject(text, &message, &help),
        };
        let mut cache = cache();
        if cache.len() == PREPARED_MAX {
            cache.clear();
        }
        cache.insert(text.to_owned(), statement.clone());
        statement
    }

    /// Takes `text` and `parameters`. Returns the statement, and adds its parameters to `fields`.
    fn statement(
        &self,
        effect: &mut Object<'_>,
        is_in_transaction: bool,
        fields: &mut Fields,
    ) -> Result<Shared<Statement>, String> {
        let text: String = effect.required("text")?;
        // Preparing interns the literals, unless an earlier run has.
        count_text(text_steps(text.len()));
        let statement = self.prepare(&text);
        if statement.sets_isolation() && !is_in_transaction {
            let message = "SET TRANSACTION has no effect outside a transaction";
            self.reject(&text, message, "give the level to the transaction");
        }
        if statement.savepoint_verb().is_some() && !is_in_transaction {
            self.reject(
                &text,
                "a savepoint needs a transaction",
                "use `async with ctx.transaction()`",
            );
        }
        let values = json::items(effect.raw("parameters").unwrap_or("[]"))?;
        for (name, _) in statement.parameters() {
            let index = name.as_str().parse::<usize>().ok().and_then(|it| it.checked_sub(1));
            let Some(value) = index.and_then(|index| values.get(index)) else {
                let message = format!("the parameter `${name}` has no value");
                self.reject(&text, &message, "pass one value for each parameter");
            };
            if let Some(value) = parameter(&format!("${name}"), value)? {
                fields.set(*name, value);
            }
        }
        if values.len() > statement.parameters().len() {
            let message = "it has more values than parameters";
            self.reject(&text, message, "number the parameters from `$1`, without gaps");
        }
        Ok(statement)
    }

    /// Takes `standby`, and checks that a standby can run these operations.
    fn standby(
        &self,
        effect: &mut Object<'_>,
        database: usize,
        ops: &[Op],
        was_on_standby: bool,
    ) -> Result<bool, String> {
        let on_standby = effect.optional("standby")?.unwrap_or(false) || was_on_standby;
        let settings = &self.model.databases[database].settings;
        let sets_level =
            |op: &Op| matches!(op, Op::Sql(sql) | Op::Query(sql) if sql.sets_isolation());
        let begins_at_default = on_standby && !was_on_standby && !ops.iter().any(sets_level);
        if begins_at_default
            && 0 < settings.standbys
            && settings.isolation == Some(Isolation::Serializable)
        {
            self.reject_serializable("BEGIN, at the database's level `Serializable`");
        }
        for op in ops.iter().filter(|_| on_standby) {
            let text = match op {
                Op::Sql(sql) | Op::Query(sql) if sql.sets_serializable() => {
                    self.reject_serializable(&sql.with_values(&Fields::default()))
                }
                Op::Sql(sql) | Op::Query(sql) if sql.is_plain_read() || sql.sets_isolation() => {
                    continue;
                }
                Op::Sql(sql) | Op::Query(sql) => sql.with_values(&Fields::default()),
                _ => "COMMIT".to_owned(),
            };
            self.reject(&text, WRITE_ON_STANDBY, "remove `standby=True`");
        }
        Ok(on_standby)
    }

    /// Takes `isolation`, and returns the operation that sets it.
    fn isolation(&self, effect: &mut Object<'_>) -> Result<Option<Op>, String> {
        let Some(level) = effect.optional::<String>("isolation")? else { return Ok(None) };
        if !ISOLATION_LEVELS.contains(&level.as_str()) {
            return Err(unknown("isolation level", &level, ISOLATION_LEVELS.into_iter()));
        }
        let text = format!("SET TRANSACTION ISOLATION LEVEL {}", level.to_uppercase());
        Ok(Some(Op::Sql(self.prepare(&text))))
    }
}

impl Service {
    /// Performs the effect `sql`, `sql_commit` or `sql_rollback`.
    pub(super) fn send_sql(
        &mut self,
        task: u64,
        name: &str,
        decoder: &Decoder<'_>,
        effect: &mut Object<'_>,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), String> {
        let id = effect.required("id")?;
        let handler = decoder.program.handler;
        let number: Option<u64> = match name {
            "sql" => effect.optional("transaction")?,
            _ => Some(effect.required("transaction")?),
        };
        let sessions = &mut self.host().sessions;
        let open = number.and_then(|number| sessions.transactions.remove(&number));
        let mut session = open.map(|open| open.session);
        if name == "sql_rollback" {
            self.open_request(id, OpenRequest { task, handler, kind: RequestKind::Statement })?;
            self.roll_back_for_program(session, Awaited { id, handler, step: Step::Rollback }, ctx);
            return Ok(());
        }
        if session.is_some_and(|session| sessions.awaited.contains_key(&session)) {
            return Err("the transaction has a request in flight".to_owned());
        }
        let mut ops: Vec<Op> = decoder.isolation(effect)?.into_iter().collect();
        let request = decoder.context.fields.iter().filter(|(name, _)| *name == *REQUEST);
        let mut fields: Fields = request.collect();
        let (step, kind, role, is_repeatable) = if name == "sql_commit" {
            let array = effect.raw("ops").unwrap_or("[]");
            ops.extend(ctx.spend_on_texts(|| decoder.operations(array))?);
            (Step::Commit, RequestKind::Commit, StatementRole::Commit(Vec::new()), false)
        } else {
            let statement =
                ctx.spend_on_texts(|| decoder.statement(effect, number.is_some(), &mut fields))?;
            let is_read = statement.is_plain_read();
            ops.push(Op::Query(statement.clone()));
            if number.is_some() {
                let step = Step::InTransaction(statement);
                (step, RequestKind::Statement, StatementRole::InTransaction, is_read)
            } else {
                let step = Step::Autocommit(statement);
                (step, RequestKind::Autocommit, StatementRole::Autocommit, is_read)
            }
        };
        self.open_request(id, OpenRequest { task, handler, kind })?;
        let database = decoder.sql_database("COMMIT");
        let ops = Shared::new(ops);
        let is_read_only =
            decoder.standby(effect, database, &ops, open.is_some_and(|open| open.on_standby))?;
        let on_standby = is_read_only && 0 < decoder.model.databases[database].settings.standbys;
        let model = StatementModel { database, ops, role, is_repeatable, on_standby };
        let context = decoder.context.with_fields(fields);
        let sent = self.send_in_session(task, &mut session, context, None, &model, ctx);
        let session = session.expect("the session is open");
        let sessions = &mut self.host().sessions;
        if let (Some(number), Step::InTransaction(_)) = (number, &step) {
            sessions
                .transactions
                .insert(number, OpenTransaction { task, session, on_standby: is_read_only });
        }
        sessions.awaited.insert(session, Awaited { id, handler, step });
        if let Err(reason) = sent {
            self.answer_program(session, Err(reason), ctx);
        }
        Ok(())
    }

    /// Rolls a transaction back, and fails the statement that it has in flight.
    fn roll_back_for_program(&mut self, session: Option<u64>, awaited: Awaited, ctx: &mut Ctx<'_>) {
        if let Some(session) = session {
            self.answer_program(session, Err(Reason::Unavailable), ctx);
            if self.roll_back_session(session, ctx) {
                self.host().sessions.awaited.insert(session, awaited);
                return;
            }
        }
        self.queue_result(awaited.id, &Response::Ok, "", ctx);
    }

    /// Passes a session's reply or failure to the program. Returns false unless it waits for one.
    pub(in super::super) fn answer_program(
        &mut self,
        session: u64,
        outcome: Result<&Reply, Reason>,
        ctx: &mut Ctx<'_>,
    ) -> bool {
        if self.answer_socket(session, outcome.ok(), ctx) {
            return true;
        }
        let awaited = self.program.as_mut().and_then(|host| host.sessions.awaited.remove(&session));
        let Some(Awaited { id, handler, step }) = awaited else { return false };
        let (response, members) = match (outcome, &step) {
            // A reset rolls back too.
            (_, Step::Rollback) => (Response::Ok, String::new()),
            (Err(Reason::Timeout), Step::Autocommit(_) | Step::Commit) => (
                Response::Failed(Reason::Timeout),
                error_members("08007", "the connection was lost, and the commit may have happened"),
            ),
            (Err(Reason::Timeout), _) => (
                Response::Refused(Reason::Timeout),
                error_members("57014", "the statement exceeded `storage_timeout`"),
            ),
            (Err(Reason::Overloaded), _) => (
                Response::Refused(Reason::Overloaded),
                error_members("08001", "no connection of the pool became free in time"),
            ),
            (Err(reason), _) => (
                Response::Refused(reason),
                error_members("08006", "the connection was lost, and nothing was committed"),
            ),
            (Ok(Reply { error: Some(error), server, .. }), _)
                if error.code == NOT_SUPPORTED
                    || server.is_some() && error.code.starts_with(INVALID_SQL) =>
            {
                fail_seed(&format!("its SQL cannot run: {}\nin `{handler}`", error.message))
            }
            (Ok(Reply { error: Some(error), response, .. }), _) => {
                (response.clone(), error_members(error.code, &error.message))
            }
            (
                Ok(Reply { returned: Some(returned), response, .. }),
                Step::Autocommit(statement) | Step::InTransaction(statement),
            ) => (response.clone(), row_members(statement, returned)),
            (Ok(reply), _) => (reply.response.clone(), String::new()),
        };
        self.queue_result(id, &response, &members, ctx);
        true
    }
}

fn error_members(sqlstate: &str, message: &str) -> String {
    format!(r#","sqlstate":"{sqlstate}","message":{}"#, quote(message))
}

fn row_members(statement: &Statement, Returned { count, rows, columns, .. }: &Returned) -> String {
    let array = |items: Vec<String>| format!("[{}]", items.join(","));
    let row = |row: &Row| array(row.iter().map(value_json).collect());
    let columns = array(
        columns
            .as_deref()
            .unwrap_or(statement.columns())
            .iter()
            .map(|name| quote(name.as_str()))
            .collect(),
    );
    let rows = array(rows.as_deref().unwrap_or_default().iter().map(row).collect());
    format!(r#","count":{count},"columns":{columns},"rows":{rows}"#)
}
