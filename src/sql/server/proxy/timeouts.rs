//! Simulates the timeouts that a connection sets.
//!
//! The server holds them in variables that have no effect. A statement takes virtual time only while
//! it waits for a lock, so only a waiting one can time out.

use super::{ConnectionId, Proxy};
use crate::{
    base::{model_version::Correction, time::Duration},
    sql::server::{
        Failure, FailureKind, Wait,
        rewrite::{PREFIX, TIMEOUTS},
        timeouts::{Timeouts, parse_duration},
        wire::{Message, request},
    },
};

/// The conditions of PL/pgSQL that match either a lock timeout or a cancellation.
const CONDITIONS: [&str; 6] = [
    "others",
    "lock_not_available",
    "55p03",
    "object_not_in_prerequisite_state",
    "query_canceled",
    "57014",
];

impl Proxy {
    /// Reads the timeouts of a new connection, unless an equal one has shown that it has none.
    pub(super) fn read_default_timeouts(&mut self, id: ConnectionId) -> Result<(), Failure> {
        let parameters = Some(self.connections[&id].parameters.clone());
        let are_defaults_fixed = self.keeps_backends && self.reuses_backends;
        if are_defaults_fixed && self.without_timeouts == parameters {
            let connection = self.connection(id);
            connection.may_have_timeouts = false;
            connection.timeouts.set(Timeouts::default(), false);
            return Ok(());
        }

        self.read_timeouts(id)?;
        if !self.connections[&id].may_have_timeouts {
            self.without_timeouts = parameters;
        }
        Ok(())
    }

    /// Reads a connection's timeouts, if it may have set any. `SHOW` takes no snapshot.
    pub(super) fn read_timeouts(&mut self, id: ConnectionId) -> Result<(), Failure> {
        let connection = &self.connections[&id];
        if !connection.may_have_timeouts {
            return Ok(());
        }
        let backend = connection.backend;
        let statement = connection.statement().to_owned();
        let mut messages =
            TIMEOUTS.map(|name| Message::execute_aside(&format!("SHOW {PREFIX}{name}"))).concat();
        messages.push(Message::new(request::SYNC));
        let rows = self.exchange(backend, &messages)?.texts();
        let mut values = [None; TIMEOUTS.len()];
        for ((value, name), row) in values.iter_mut().zip(TIMEOUTS).zip(rows) {
            let text = row.into_iter().flatten().next().unwrap_or_default();
            let invalid = || {
                let message = format!("`{name}` is `{text}`, which is no duration");
                Failure::new(FailureKind::Unsupported, message, "write it like '5s'")
                    .during(&statement)
            };
            *value =
                Some(parse_duration(&text).ok_or_else(invalid)?).filter(|length| !length.is_zero());
        }
        let [lock, statement_timeout, idle_in_transaction, others @ ..] = values;
        if let Some((name, _)) = TIMEOUTS[3..].iter().zip(others).find(|(_, value)| value.is_some())
        {
            let setting = format!("the setting `{name}`");
            return Err(Failure::unsupported(&setting, "set it to 0").during(&statement));
        }
        let connection = self.connection(id);
        // Until a statement has run, only its defaults can have any.
        connection.may_have_timeouts = !statement.is_empty() || values.iter().any(Option::is_some);
        let timeouts = Timeouts { lock, statement: statement_timeout, idle_in_transaction };
        connection.timeouts.set(timeouts, connection.is_in_transaction());
        Ok(())
    }

    /// Returns the timeouts of a connection that has begun to wait.
    pub(super) fn timeouts_of_wait(&mut self, id: ConnectionId) -> Result<Timeouts, Failure> {
        let connection = &self.connections[&id];
        if connection.is_answered() {
            return Ok(connection.timeouts.between_requests());
        }
        let ambiguous = || {
            let what = "a wait in a query whose statements have different timeouts";
            Failure::unsupported(what, "send them as separate queries")
                .during(connection.statement())
        };
        let timeouts = connection.timeouts.of_waiter().ok_or_else(ambiguous)?;
        Ok(Timeouts { lock: self.lock_timeout(id, timeouts.lock)?, ..timeouts })
    }

    /// The `SET` clause of the innermost routine that has one replaces the connection's `own` value.
    fn lock_timeout(
        &mut self,
        id: ConnectionId,
        own: Option<Duration>,
    ) -> Result<Option<Duration>, Failure> {
        let connection = &self.connections[&id];
        let has_notice = connection.timeouts.has_notice;
        let Some(Wait::Lock { context }) = self.database.wait_of(connection.backend).cloned()
        else {
            return Ok(None);
        };
        if !self.version.has(Correction::TimeoutsSetWhileRunning)
            || !has_notice && !context.contains("function ")
        {
            return Ok(own);
        }

        let clauses = self.own_query(&format!(
            "SELECT proname, split_part(setting, '=', 2), prosrc ~* 'report_lock_timeout|set_config',
                prorettype = 'trigger'::regtype OR EXISTS (SELECT FROM pg_proc WHERE strpos(prosrc, p.proname) > 0)
             FROM pg_proc p, unnest(proconfig) setting
             WHERE setting ILIKE '{PREFIX}lock_timeout=%' ORDER BY oid"
        ))?;
        let clause_of = |routine: &str| {
            let row = clauses.iter().find(|row| row[0].as_deref() == Some(routine))?;
            parse_duration(row[1].as_deref()?)
        };
        let clause = context.lines().filter_map(routine_in).find_map(clause_of);
        // The end of a routine with a clause undoes what its body has set, and sends no notice.
        let statement = self.connections[&id].statement().to_ascii_lowercase();
        let may_have_undone = |row: &Vec<Option<String>>| {
            let [name, _, sets_in_body, has_callers] =
                [0, 1, 2, 3].map(|index| row[index].as_deref().unwrap_or_default());
            sets_in_body == "t" && (has_callers == "t" || statement.contains(name))
        };
        if has_notice && clause.is_none() && clauses.iter().any(may_have_undone) {
            let what = "a wait after a routine with a `SET` clause may have changed `lock_timeout`";
            let failure = Failure::unsupported(
                what,
                "set the timeout in the clause or in the body, but not in both",
            );
            return Err(failure.during(self.connections[&id].statement()));
        }
        Ok(clause.map_or(own, |length| Some(length).filter(|length| !length.is_zero())))
    }

    fn waiters_timeouts(&self, id: ConnectionId) -> Timeouts {
        let waiter = self.waiters.iter().find(|waiter| waiter.id == id);
        waiter.expect("the connection waits").timeouts
    }

    /// Returns the time after which the wait that begins at `now` times out.
    pub(crate) fn wait_limit(&self, id: ConnectionId, now: i64) -> Option<Duration> {
        let Timeouts { lock, statement, .. } = self.waiters_timeouts(id);
        let elapsed =
            Duration::from_micros((now - self.connections[&id].statement_began_at).max(0) as u64);
        let left = statement.map(|limit| limit.checked_sub(elapsed).unwrap_or(Duration::ZERO));
        left.into_iter().chain(lock).min()
    }

    pub(crate) fn idle_limit(&self, id: ConnectionId) -> Option<Duration> {
        self.connections[&id].timeouts.between_requests().idle_in_transaction
    }

    /// Makes a wait end in its timeout when the connection is resumed.
    pub(crate) fn time_out(&mut self, id: ConnectionId, now: i64) -> Result<(), Failure> {
        let error = if self.wait_limit(id, now) == self.waiters_timeouts(id).lock {
            self.check_not_caught(id, &CONDITIONS)?;
            Message::error("55P03", "canceling statement due to lock timeout")
        } else {
            self.check_not_caught(id, &["sqlerrm", "message_text"])?;
            Message::error("57014", "canceling statement due to statement timeout")
        };
        if self.interrupt(id) {
            self.connection(id).timed_out = Some(error);
        }
        Ok(())
    }

    /// The backend gets a cancellation in place of a timeout. Fails if a running routine could tell
    /// them apart, because it has a handler and one of these words.
    fn check_not_caught(&mut self, id: ConnectionId, words: &[&str]) -> Result<(), Failure> {
        let connection = &self.connections[&id];
        let context = match self.database.wait_of(connection.backend) {
            Some(Wait::Lock { context })
                if self.version.has(Correction::CaughtTimeoutRefused)
                    && context.contains("PL/pgSQL") =>
            {
                context.clone()
            }
            _ => return Ok(()),
        };
        let statement = connection.statement().to_owned();
        let routines =
            self.own_query("SELECT proname, prosrc FROM pg_proc WHERE prosrc ILIKE '%exception%'")?;
        let is_running = |row: &&Vec<Option<String>>| {
            context.lines().any(|line| routine_in(line) == row[0].as_deref())
        };
        let sources = routines.iter().filter(is_running).filter_map(|row| row[1].as_deref());
        let block = context.contains("inline_code_block").then_some(statement.as_str());
        let catches = |source: &str| {
            let source = source.to_ascii_lowercase();
            source.contains("exception") && words.iter().any(|word| source.contains(word))
        };
        if !sources.chain(block).any(catches) {
            return Ok(());
        }
        let what = "a timeout inside a routine that can catch it";
        Err(Failure::unsupported(what, "use NOWAIT there, or catch the error in the client")
            .during(&statement))
    }
}

/// Returns the unqualified name in a line of a context, such as `PL/pgSQL function shop.sell(integer)
/// line 3` or `SQL function "sell" statement 1`.
fn routine_in(line: &str) -> Option<&str> {
    let line = line.trim_start();
    if let Some(rest) = line.strip_prefix("SQL function \"") {
        return Some(rest.split_once('"')?.0);
    }
    let (name, _) = line.strip_prefix("PL/pgSQL function ")?.split_once('(')?;
    Some(name.rsplit('.').next()?.trim_matches('"'))
}
