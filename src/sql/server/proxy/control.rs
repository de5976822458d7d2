//! The proxy's own connection, on which it reads changed rows and locks, and runs the rules.
//!
//! It is opened at its first use, and its random numbers are the same in every run.

use super::{Proxy, QueryResult, refused};
use crate::sql::server::{
    Answer, Backend, Failure, FailureKind, Parameters, Role,
    rewrite::has_lasting_setting,
    wire::{Message, response},
};

/// Nothing else runs beside our own queries, so any wait would last for ever. A policy that still
/// applies to them, as through a view, is an error instead of a filter.
const CONTROL_PARAMETERS: [(&str, &str); 2] = [("lock_timeout", "1ms"), ("row_security", "off")];

impl Proxy {
    pub(super) fn connect_observer(&mut self, parameters: Parameters) -> Result<Backend, Failure> {
        let (backend, greeting) = self.database.connect(Role::Observer, &parameters)?;
        backend.ok_or_else(|| refused(&greeting))
    }

    /// Sends messages on the control connection.
    pub(in crate::sql::server) fn control(
        &mut self,
        messages: &[Message],
    ) -> Result<Answer, Failure> {
        if self.control.is_none() {
            let parameters =
                CONTROL_PARAMETERS.map(|(name, value)| (name.to_owned(), value.to_owned()));
            let backend = self.connect_observer(parameters.into())?;
            self.exchange(backend, &[Message::query("SELECT setseed(0)")])?;
            self.control = Some(backend);
        }
        self.exchange(self.control.expect("the control connection is open"), messages)
    }

    /// Runs SQL of our own, which must succeed.
    pub(in crate::sql::server) fn own_query(
        &mut self,
        sql: &str,
    ) -> Result<Vec<Vec<Option<String>>>, Failure> {
        let answer = self.control(&[Message::query(sql)])?;
        let Some(error) = answer.error() else { return Ok(answer.texts()) };
        let message = format!("PostgreSQL rejected a query of the simulator with {error}");
        let help =
            "check that the scenario leaves the schema `splitbrain` and its own rights alone";
        Err(Failure::new(FailureKind::Server, message, help).during(sql))
    }

    /// Runs a rule's query on the committed rows, at the time `now`.
    pub(in crate::sql::server) fn read_only(
        &mut self,
        sql: &str,
        now: i64,
    ) -> Result<QueryResult, Failure> {
        self.keeps_backends &= !has_lasting_setting(sql);
        self.database.set_clock(now, now)?;
        let mut messages = vec![Message::query("BEGIN READ ONLY")];
        messages.extend(Message::execute(sql, &[]));
        messages.push(Message::query("ROLLBACK"));

        let mut answer = self.control(&messages).map_err(|failure| failure.during(sql))?;
        let rollback = answer.messages.iter().rposition(|it| it.kind == response::COMPLETE);
        answer.messages.truncate(rollback.unwrap_or(usize::MAX));
        Ok(answer.outcome(1))
    }
}
