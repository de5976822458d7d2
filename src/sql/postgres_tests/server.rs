//! Runs schedules on a real server, over connections and tables that it reuses.
//!
//! ```text
//!   step ──▶ its session ──▶ an answer or a wait
//!            monitor ──pg_blocking_pids──▶ until each session is idle or blocked
//! ```

use super::{
    client::{Client, Reply},
    schedule::{Database, Effect, SESSIONS, Schedule, Step, level_name, unquoted},
};
use crate::sql::Isolation;

/// Sequential scans of a new table visit row versions in the order of their creation. A hash
/// join runs a locking subquery once, while a nested loop may run it again for each row.
const SETTINGS: &str = "SET TimeZone = 'UTC'; SET deadlock_timeout = '1ms'; SET jit = off;
    SET log_lock_waits = on; SET client_min_messages = log; SET log_min_messages = fatal;
    SET enable_indexscan = off; SET enable_bitmapscan = off; SET enable_hashjoin = on;
    SET enable_nestloop = off; SET enable_mergejoin = off; SET synchronous_commit = off";
pub(super) const INDEX_SCANS: &str = "SET enable_indexscan = on";
pub(super) const NESTED_LOOPS: &str = "SET enable_nestloop = on; SET enable_hashjoin = off";

/// `TRUNCATE` is slow, but it must come before a page is full and its free slots are reused.
const REUSES_PER_TRUNCATE: usize = 5;
/// Without `VACUUM`, the catalog rows of dropped tables slow every later schedule.
const SCHEDULES_PER_VACUUM: usize = 500;

struct Session {
    client: Client,
    pid: String,
    /// The statement in progress.
    step: Option<Step>,
}

pub(super) struct Server {
    monitor: Client,
    sessions: [Session; SESSIONS],
    /// The definitions of the tables that exist.
    definitions: String,
    tables: Vec<String>,
    level: Isolation,
    /// How many schedules have reused the tables.
    reuses: usize,
    schedules: usize,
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
            Session { client, pid, step: None }
        });
        Self {
            monitor,
            sessions,
            definitions: String::new(),
            tables: Vec::new(),
            level: Isolation::ReadCommitted,
            reuses: 0,
            schedules: 0,
        }
    }

    /// Runs a schedule on PostgreSQL from its initial rows, and returns one result line per step.
    pub(super) fn run(&mut self, schedule: &Schedule) -> Vec<String> {
        self.schedules += 1;
        if self.schedules.is_multiple_of(SCHEDULES_PER_VACUUM) {
            self.drop_tables();
            self.monitor.query("VACUUM");
        }
        self.reset(schedule);
        let lines = schedule.run(self).lines;
        self.roll_back();
        lines
    }

    /// Like `run`, with other settings of the planner.
    pub(super) fn run_with(&mut self, settings: &str, schedule: &Schedule) -> Vec<String> {
        self.configure(settings);
        let lines = self.run(schedule);
        self.configure(SETTINGS);
        lines
    }

    fn configure(&mut self, settings: &str) {
        for session in &mut self.sessions {
            session.client.query(settings);
        }
    }

    fn drop_tables(&mut self) {
        if !self.tables.is_empty() {
            self.monitor.query(&format!("DROP TABLE {}", self.tables.join(", ")));
        }
        self.tables.clear();
        self.definitions.clear();
    }

    /// Restores the schedule's initial rows, recreating the tables if the schema or level changed.
    fn reset(&mut self, schedule: &Schedule) {
        let tables = self.tables.join(", ");
        let empty = if self.definitions == schedule.definitions && self.level == schedule.level {
            self.reuses += 1;
            let empty = if self.reuses.is_multiple_of(REUSES_PER_TRUNCATE) {
                format!("TRUNCATE {tables};")
            } else {
                self.tables.iter().rev().map(|name| ["DELETE FROM ", name, ";"].concat()).collect()
            };
            empty + "SELECT setval(seqrelid, 1, false) FROM pg_sequence;"
        } else {
            self.reuses = 0;
            self.drop_tables();
            schedule.definitions.clone()
        };
        self.definitions.clone_from(&schedule.definitions);
        self.tables.clone_from(&schedule.tables);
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
            if session.step.take().is_some() {
                session.client.finish();
            }
            session.client.finish();
        }
    }

    /// Returns a session whose statement is in progress and not known to be blocked on a lock.
    fn running(&mut self) -> Option<usize> {
        let busy: Vec<usize> = (0..SESSIONS).filter(|n| self.sessions[*n].step.is_some()).collect();
        let unreported = busy.iter().find(|index| !self.sessions[**index].client.is_waiting);
        let mut is_free = |index: &&usize| {
            let pid = &self.sessions[**index].pid;
            self.monitor.query(&format!("SELECT unnest(pg_blocking_pids({pid}))")).is_empty()
        };
        let running = unreported.or_else(|| busy.iter().find(&mut is_free)).copied();
        // A session that waits again has reported the end of its earlier wait.
        running.or_else(|| busy.into_iter().find(|index| self.sessions[*index].client.has_input()))
    }
}

impl Database for Server {
    fn step(&mut self, step: &Step) -> Effect {
        let session = &mut self.sessions[step.session];
        if let Some(level) = step.begins {
            session.client.query(&format!("BEGIN ISOLATION LEVEL {}", level_name(level)));
        }
        let (sql, parameters) = bound(step);
        session.client.bind(&sql, &parameters);
        session.step = Some(step.clone());
        let mut effect = Effect::default();
        while let Some(index) = self.running() {
            let session = &mut self.sessions[index];
            if let Some(reply) = session.client.receive() {
                effect.answers[index] = Some(answer(&session.step.take().unwrap(), reply));
            }
        }
        effect
    }
}

/// Rewrites a statement's placeholders as `$1`, `$2` and so on, and returns it with each
/// parameter's type OID and value. Strings and NULL have no type.
fn bound(step: &Step) -> (String, Vec<(u32, Option<String>)>) {
    const BOOL: u32 = 16;
    const INT4: u32 = 23;
    let mut sql = step.sql.replace(":p", "$p");
    let mut parameters = Vec::new();
    for (index, literal) in step.parameters.iter().enumerate().rev() {
        let name = format!("$p{index}");
        if sql.contains(&name) {
            parameters.push(match literal.as_str() {
                "NULL" => (0, None),
                "true" | "false" => (BOOL, Some(literal.clone())),
                _ => {
                    unquoted(literal).map_or((INT4, Some(literal.clone())), |text| (0, Some(text)))
                }
            });
            sql = sql.replace(&name, &format!("${}", parameters.len()));
        }
    }
    (sql, parameters)
}

/// Formats PostgreSQL's reply as text; an error becomes `!` and its SQLSTATE.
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
