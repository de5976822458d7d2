//! Runs schedules on a real server, over connections and tables that it reuses.
//!
//! ```text
//!   step ──▶ its session ──▶ an answer or a wait
//!            monitor ──pg_blocking_pids──▶ the waits that ended ──▶ their answers or new waits
//! ```

use super::{
    client::{Client, Reply},
    schedule::{Cut, Database, Effect, SESSIONS, Schedule, Step, Transcript, level_name},
    statements::TABLES,
};
use crate::sql::Isolation;

/// Sequential scans of a new table visit row versions in the order of their creation. A hash
/// join runs a locking subquery once, while a nested loop may run it again for each row.
const SETTINGS: &str = "SET TimeZone = 'UTC'; SET deadlock_timeout = '1ms'; SET jit = off;
    SET log_lock_waits = on; SET client_min_messages = log; SET log_min_messages = fatal;
    SET enable_indexscan = off; SET enable_bitmapscan = off;
    SET enable_nestloop = off; SET enable_mergejoin = off; SET synchronous_commit = off";

/// `TRUNCATE` is slow, but it must come before a page is full and its free slots are reused.
const REUSES_PER_TRUNCATE: usize = 5;

struct Session {
    client: Client,
    pid: String,
    /// The statement in progress, and what blocks it.
    waiting: Option<(Step, Vec<String>)>,
}

pub(super) struct Server {
    monitor: Client,
    sessions: [Session; SESSIONS],
    /// The definitions of the tables that exist.
    definitions: String,
    level: Isolation,
    /// How many schedules have reused the tables.
    reuses: usize,
}

impl Server {
    pub(super) fn connect(url: &str) -> Self {
        let connect = || {
            let mut client = Client::connect(url);
            client.query(SETTINGS);
            client
        };
        let mut monitor = connect();
        // Autovacuum locks a catalog to truncate it, and a session would report that as a wait.
        monitor.query("ALTER SYSTEM SET autovacuum = off");
        monitor.query("SELECT pg_reload_conf()");
        let sessions = std::array::from_fn(|_| {
            let mut client = connect();
            let pid = client.query("SELECT pg_backend_pid()").concat().concat();
            Session { client, pid, waiting: None }
        });
        Self {
            monitor,
            sessions,
            definitions: String::new(),
            level: Isolation::ReadCommitted,
            reuses: 0,
        }
    }

    /// Runs at most `limit` steps, up to the first cut.
    pub(super) fn run(&mut self, schedule: &Schedule, limit: usize) -> Transcript {
        self.reset(schedule);
        let transcript = schedule.run(self, &|run| run.cut.is_some() || run.lines.len() >= limit);
        self.roll_back();
        transcript
    }

    fn reset(&mut self, schedule: &Schedule) {
        let tables =
            TABLES.iter().filter(|name| self.definitions.contains(&format!("TABLE {name}")));
        let empty = if self.definitions == schedule.definitions && self.level == schedule.level {
            self.reuses += 1;
            let verb = if self.reuses.is_multiple_of(REUSES_PER_TRUNCATE) {
                "TRUNCATE"
            } else {
                "DELETE FROM"
            };
            let empty: String = tables.map(|name| format!("{verb} {name};")).collect();
            empty + "SELECT setval(seqrelid, 1, false) FROM pg_sequence;"
        } else {
            self.reuses = 0;
            let drop: String = tables.map(|name| format!("DROP TABLE {name};")).collect();
            drop + &schedule.definitions
        };
        self.definitions.clone_from(&schedule.definitions);
        self.level = schedule.level;
        self.monitor.query(&(empty + &schedule.seed_rows));
        let level = format!("SET default_transaction_isolation = '{}'", level_name(schedule.level));
        for session in self.sessions.iter_mut().filter(|_| self.reuses == 0) {
            session.client.query(&level);
        }
    }

    fn roll_back(&mut self) {
        // A waiting session reads this once its statement has ended.
        self.sessions.iter_mut().for_each(|session| session.client.send("ROLLBACK"));
        for session in &mut self.sessions {
            if session.waiting.take().is_some() {
                session.client.finish();
            }
            session.client.finish();
        }
    }

    fn blockers(&mut self, session: usize) -> Vec<String> {
        let pid = &self.sessions[session].pid;
        self.monitor.query(&format!("SELECT unnest(pg_blocking_pids({pid}))")).concat()
    }

    /// Reads the answer to `step`, or notes that it waits.
    fn receive(&mut self, step: Step) -> Option<String> {
        let session = step.session;
        let reply = self.sessions[session].client.receive();
        let answer = reply.map(|reply| answer(&step, reply));
        self.sessions[session].waiting = answer.is_none().then(|| (step, self.blockers(session)));
        answer
    }

    /// Returns a statement whose wait has ended.
    fn next_ready(&mut self) -> Option<Step> {
        (0..SESSIONS).find_map(|session| {
            let (step, before) = self.sessions[session].waiting.clone()?;
            let now = self.blockers(session);
            (!now.iter().any(|pid| before.contains(pid))).then_some(step)
        })
    }

    /// The second waiter for a row queues behind the first, on a lock of the type `tuple`.
    fn has_two_waiters_for_one_lock(&mut self) -> bool {
        let waits: Vec<_> = self.sessions.iter().filter_map(|it| it.waiting.as_ref()).collect();
        let [(_, first), (_, second)] = waits[..] else { return false };
        let queued = "SELECT 1 FROM pg_locks WHERE locktype = 'tuple' AND NOT granted";
        first.iter().any(|pid| second.contains(pid)) || !self.monitor.query(queued).is_empty()
    }
}

impl Database for Server {
    fn step(&mut self, step: &Step) -> Effect {
        let begin =
            step.begins.map(|level| format!("BEGIN ISOLATION LEVEL {};", level_name(level)));
        self.sessions[step.session].client.send(&(begin.unwrap_or_default() + &step.with_values()));
        let (mut effect, mut next) = (Effect::default(), Some(step.clone()));
        while let Some(step) = next {
            let session = step.session;
            effect.answers[session] = self.receive(step);
            next = self.next_ready();
        }
        effect.cut = self.has_two_waiters_for_one_lock().then_some(Cut::TwoWaiters);
        effect
    }
}

fn answer(step: &Step, reply: Reply) -> String {
    if let Some((code, message)) = reply.error {
        assert!(!code.starts_with("42"), "invalid SQL: {message}: {}", step.with_values());
        return format!("!{code}");
    }
    if step.sql == "COMMIT" && reply.tag == "ROLLBACK" {
        return "!25P02".into();
    }
    let count = reply.tag.rsplit(' ').next().and_then(|count| count.parse().ok());
    step.answer(&reply.columns, &reply.rows, count.unwrap_or(0))
}
