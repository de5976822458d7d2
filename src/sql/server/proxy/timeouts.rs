//! Simulates the timeouts that a connection sets.
//!
//! The server holds them in variables that have no effect. A statement takes virtual time only while
//! it waits for a lock, so only a waiting one can time out.

use super::{ConnectionId, Proxy};
use crate::{
    base::time::Duration,
    sql::server::{
        Failure, FailureKind,
        connection::Timeouts,
        rewrite::{PREFIX, TIMEOUTS},
        wire::Message,
    },
};

/// The units of PostgreSQL's durations, in nanoseconds.
const UNITS: [(&str, u64); 7] = [
    ("", 1_000_000),
    ("us", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("min", 60_000_000_000),
    ("h", 3_600_000_000_000),
    ("d", 86_400_000_000_000),
];

impl Proxy {
    /// Reads a connection's timeouts, if it may have set any. `SHOW` takes no snapshot.
    pub(super) fn read_timeouts(&mut self, id: ConnectionId) -> Result<(), Failure> {
        let connection = &self.connections[&id];
        if !connection.may_have_timeouts {
            return Ok(());
        }
        let backend = connection.backend;
        let statement = connection.statement().to_owned();
        let sql = TIMEOUTS.map(|name| format!("SHOW {PREFIX}{name};")).concat();
        let rows = self.exchange(backend, &[Message::query(&sql)])?.texts();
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
            let message = format!("the setting `{name}` is not simulated");
            return Err(
                Failure::new(FailureKind::Unsupported, message, "set it to 0").during(&statement)
            );
        }
        let connection = self.connection(id);
        // Until a statement has run, only its defaults can have any.
        connection.may_have_timeouts = !statement.is_empty() || values.iter().any(Option::is_some);
        connection.timeouts = Timeouts { lock, statement: statement_timeout, idle_in_transaction };
        Ok(())
    }

    /// Returns the time after which the wait that begins at `now` times out.
    pub(crate) fn wait_limit(&self, id: ConnectionId, now: i64) -> Option<Duration> {
        let connection = &self.connections[&id];
        let elapsed = Duration::from_micros((now - connection.sent_at).max(0) as u64);
        let left = connection
            .timeouts
            .statement
            .map(|limit| limit.checked_sub(elapsed).unwrap_or(Duration::ZERO));
        left.into_iter().chain(connection.timeouts.lock).min()
    }

    pub(crate) fn idle_limit(&self, id: ConnectionId) -> Option<Duration> {
        self.connections[&id].timeouts.idle_in_transaction
    }

    /// Makes a wait end in its timeout when the connection is resumed.
    pub(crate) fn time_out(&mut self, id: ConnectionId, now: i64) {
        let left = self.wait_limit(id, now);
        self.end_deadlock(id);
        let connection = self.connection(id);
        if connection.is_answered() {
            return;
        }
        connection.timed_out = Some(match left == connection.timeouts.lock {
            true => Message::error("55P03", "canceling statement due to lock timeout"),
            false => Message::error("57014", "canceling statement due to statement timeout"),
        });
        let backend = connection.backend;
        self.database.cancel(backend);
    }
}

fn parse_duration(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let (_, nanos) = UNITS.into_iter().find(|(name, _)| *name == unit.trim())?;
    let (whole, fraction) = number.trim().split_once('.').unwrap_or((number.trim(), ""));
    let digits: u64 = format!("0{whole}{fraction}").parse().ok()?;
    let nanos =
        u128::from(digits) * u128::from(nanos) / 10_u128.checked_pow(fraction.len() as u32)?;
    // The server's own limit is 2^31 milliseconds.
    (nanos < (1 << 31) * 1_000_000).then(|| Duration::from_nanos(nanos as u64))
}
