//! Runs the requests of many connections on one database, so that only one backend runs at a time.
//!
//! ```text
//!   request ──▶ the answer
//!           └─▶ waits: the backend is stopped ──its lock is granted──▶ next_ready ──▶ resume
//! ```
//!
//! Statements really block, so the server's own rechecks and deadlock detection apply. The server
//! finds a deadlock at once; the proxy holds its outcome back until the host's timer has passed.

mod clients;
mod timeouts;

pub(crate) use clients::Client;

use super::{
    Backend, Database, Failure, FailureKind, Parameters, Role,
    connection::{Answer, Connection, scrub_sender},
    wire::{self, Message, request, response},
};
use crate::sql::{Error, Outcome};
use std::collections::BTreeMap;

/// Nothing else runs beside our own queries, so any wait would last for ever. A policy that still
/// applies to them, as through a view, is an error instead of a filter.
const CONTROL_PARAMETERS: [(&str, &str); 2] = [("lock_timeout", "1ms"), ("row_security", "off")];

/// Counts the connections of a run from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId(u32);

/// The result of a query, or the server's error.
pub(crate) type QueryResult = Result<Outcome, Error>;

struct Waiter {
    id: ConnectionId,
    /// Empty once its lock is granted.
    blockers: Vec<ConnectionId>,
    /// The victim of the deadlock that it seems to be waiting in.
    held_by: Option<ConnectionId>,
}

pub(crate) struct Proxy {
    database: Box<dyn Database>,
    /// The connection for our own queries.
    control: Option<Backend>,
    connections: BTreeMap<ConnectionId, Connection>,
    /// Backends that clients have left. Starting one costs more than a short run.
    spare: Vec<Connection>,
    /// In the order in which they began to wait.
    waiters: Vec<Waiter>,
    connections_opened: u32,
    /// Whether a transaction with writes has ended since the changes were last read.
    pub(super) may_have_changes: bool,
}

impl Proxy {
    pub(crate) fn new(database: Box<dyn Database>) -> Self {
        Self {
            database,
            control: None,
            connections: BTreeMap::new(),
            spare: Vec::new(),
            waiters: Vec::new(),
            connections_opened: 0,
            may_have_changes: false,
        }
    }

    pub(super) fn into_database(self) -> Box<dyn Database> {
        self.database
    }

    fn connection(&mut self, id: ConnectionId) -> &mut Connection {
        self.connections.get_mut(&id).expect("the connection is open")
    }

    /// Opens a connection whose `random()` derives from `entropy`. Returns it, unless the server
    /// rejects the parameters, and the server's greeting.
    fn open_with(
        &mut self,
        parameters: Parameters,
        entropy: u64,
    ) -> Result<(Option<ConnectionId>, Vec<Message>), Failure> {
        let (backend, greeting) =
            match self.spare.iter().rposition(|spare| spare.parameters == parameters) {
                Some(index) => {
                    let spare = self.spare.remove(index);
                    (spare.backend, spare.greeting)
                }
                None => match self.database.connect(Role::Owner, &parameters)? {
                    (Some(backend), greeting) => (backend, greeting),
                    (None, refusal) => return Ok((None, refusal)),
                },
            };
        self.exchange(backend, &[Message::query(&format!("SELECT setseed(0.{entropy})"))])?;
        self.connections_opened += 1;
        let id = ConnectionId(self.connections_opened);
        let mut shown = greeting.clone();
        for key in shown.iter_mut().filter(|message| message.kind == response::BACKEND_KEY) {
            *key = Message::new(response::BACKEND_KEY).int(id.0.cast_signed()).int(0);
        }
        self.connections.insert(id, Connection::new(backend, parameters, greeting));
        self.read_timeouts(id)?;
        Ok((Some(id), shown))
    }

    pub(crate) fn open(&mut self, entropy: u64) -> Result<ConnectionId, Failure> {
        let (id, refusal) = self.open_with(Vec::new(), entropy)?;
        id.ok_or_else(|| refused(&refusal))
    }

    /// Ends a connection, and rolls its transaction back.
    pub(crate) fn close(&mut self, id: ConnectionId) -> Result<(), Failure> {
        let connection = self.connections.remove(&id).expect("the connection is open");
        self.waiters.retain(|waiter| waiter.id != id);
        self.end_deadlock(id);
        if connection.is_idle() {
            self.exchange(connection.backend, &[Message::query("DISCARD ALL")])?;
            self.spare.push(connection);
        } else {
            self.database.close(connection.backend)?;
        }
        self.find_blockers(None)
    }

    /// Ends the backends that clients have left, so that later ones get the database's new settings.
    pub(super) fn close_spare(&mut self) -> Result<(), Failure> {
        self.spare.drain(..).try_for_each(|spare| self.database.close(spare.backend))
    }

    /// Ends every transaction that is still open. Waiters go first, or they would get their locks.
    pub(crate) fn close_all(&mut self) -> Result<(), Failure> {
        let waiting = self.waiters.drain(..).map(|waiter| waiter.id);
        let busy = self.connections.iter().filter(|(_, connection)| !connection.is_idle());
        for id in waiting.chain(busy.map(|(id, _)| *id)).collect::<Vec<_>>() {
            if let Some(connection) = self.connections.remove(&id) {
                self.database.close(connection.backend)?;
            }
        }
        Ok(())
    }

    /// Sends messages at the time `now`. Returns `None` if the backend waits for a lock.
    pub(crate) fn request(
        &mut self,
        id: ConnectionId,
        messages: &[Message],
        now: i64,
    ) -> Result<Option<Answer>, Failure> {
        assert!(!self.is_waiting(id), "a waiting connection sends nothing");
        let connection = self.connection(id);
        let bytes = connection.submit(messages, now);
        let backend = connection.backend;
        self.database.send(backend, &bytes);
        self.resume(id)
    }

    /// Continues a request that `next_ready` has named, or that has timed out.
    pub(crate) fn resume(&mut self, id: ConnectionId) -> Result<Option<Answer>, Failure> {
        self.waiters.retain(|waiter| waiter.id != id);
        let is_answered =
            self.run(id).map_err(|failure| failure.during(self.connections[&id].statement()))?;
        let connection = self.connection(id);
        let has_ended_writes = std::mem::take(&mut connection.has_ended_writes);
        let opponent = connection.deadlocked_with.take();
        self.may_have_changes |= has_ended_writes;
        if !is_answered || opponent.is_some() {
            let blockers = opponent.and_then(|backend| self.id_of(backend)).into_iter().collect();
            let victim = opponent.map(|_| id);
            self.waiters.push(Waiter { id, blockers, held_by: victim });
            self.find_blockers(victim)?;
            return Ok(None);
        }
        if self.connection(id).is_ready() {
            self.read_timeouts(id)?;
        }
        if self.connection(id).is_idle() {
            self.read_notifications()?;
        }
        self.find_blockers(None)?;
        Ok(Some(self.connection(id).take_answer()))
    }

    /// Lets a backend run. Returns false if it waits for a lock.
    fn run(&mut self, id: ConnectionId) -> Result<bool, Failure> {
        let connection = self.connections.get_mut(&id).expect("the connection is open");
        let Connection { backend, sent_at, began_at, .. } = *connection;
        self.database.set_clock(sent_at, began_at.unwrap_or(sent_at))?;
        while !connection.is_answered() {
            let Some(message) = self.database.receive(backend)? else { return Ok(false) };
            if connection.receive(message) {
                self.database.send(backend, &wire::encode(&[Message::new(request::SYNC)]));
            }
        }
        Ok(true)
    }

    fn id_of(&self, backend: Backend) -> Option<ConnectionId> {
        self.connections
            .iter()
            .find(|(_, connection)| connection.backend == backend)
            .map(|(id, _)| *id)
    }

    /// Asks the server what each waiter waits for. Those that the `victim` of a deadlock has just
    /// freed keep waiting with it.
    fn find_blockers(&mut self, victim: Option<ConnectionId>) -> Result<(), Failure> {
        let is_blocked = |waiter: &&Waiter| waiter.held_by.is_none();
        let pid = |waiter: &Waiter| self.connections[&waiter.id].backend.0.to_string();
        let pids: Vec<String> = self.waiters.iter().filter(is_blocked).map(pid).collect();
        if pids.is_empty() {
            return Ok(());
        }
        let sql = format!(
            "SELECT w, unnest(pg_blocking_pids(w)) FROM unnest('{{{}}}'::int[]) w",
            pids.join(",")
        );
        let rows = self.own_query(&sql)?;
        let id = |pid: &Option<String>| self.id_of(Backend(pid.as_deref()?.parse().ok()?));
        let mut edges: Vec<_> =
            rows.iter().filter_map(|row| id(&row[0]).zip(id(&row[1]))).collect();
        edges.sort_unstable();
        for waiter in self.waiters.iter_mut().filter(|waiter| waiter.held_by.is_none()) {
            let own = edges.iter().filter(|(blocked, _)| *blocked == waiter.id);
            let blockers: Vec<_> = own.map(|(_, blocker)| *blocker).collect();
            match victim {
                Some(_) if blockers.is_empty() && !waiter.blockers.is_empty() => {
                    waiter.held_by = victim;
                }
                _ => waiter.blockers = blockers,
            }
        }
        Ok(())
    }

    pub(crate) fn is_waiting(&self, id: ConnectionId) -> bool {
        self.waiters.iter().any(|waiter| waiter.id == id)
    }

    /// Returns the first connection that another one waits for.
    pub(crate) fn blocker(&self, id: ConnectionId) -> Option<ConnectionId> {
        self.waiters.iter().find(|waiter| waiter.id == id)?.blockers.first().copied()
    }

    /// Returns the longest-waiting connection whose lock has been granted.
    pub(crate) fn next_ready(&self) -> Option<ConnectionId> {
        self.waiters
            .iter()
            .find(|waiter| waiter.blockers.is_empty() && waiter.held_by.is_none())
            .map(|waiter| waiter.id)
    }

    /// Lets the victim of a deadlock see its error, and the others their locks.
    pub(crate) fn end_deadlock(&mut self, victim: ConnectionId) {
        for waiter in self.waiters.iter_mut().filter(|waiter| waiter.held_by == Some(victim)) {
            (waiter.held_by, waiter.blockers) = (None, Vec::new());
        }
    }

    pub(crate) fn has_written(&self, id: ConnectionId) -> bool {
        self.connections[&id].has_written
    }

    pub(crate) fn is_in_transaction(&self, id: ConnectionId) -> bool {
        self.connections[&id].status != b'I'
    }

    pub(crate) fn has_notifications(&self, id: ConnectionId) -> bool {
        !self.connections[&id].notifications.is_empty()
    }

    /// Makes each idle listener hand over its notifications now, instead of in real time.
    fn read_notifications(&mut self) -> Result<(), Failure> {
        let listeners = self
            .connections
            .iter()
            .filter(|(_, connection)| connection.listens && connection.is_idle());
        for (id, backend) in
            listeners.map(|(id, connection)| (*id, connection.backend)).collect::<Vec<_>>()
        {
            let mut messages = self.exchange(backend, &[Message::new(request::SYNC)])?.messages;
            messages.retain(|message| message.kind == response::NOTIFICATION);
            messages.iter_mut().for_each(scrub_sender);
            self.connection(id).notifications.append(&mut messages);
        }
        Ok(())
    }

    /// Sends messages of our own, which end with a query or a `Sync`, and reads all their answers.
    fn exchange(&mut self, backend: Backend, messages: &[Message]) -> Result<Answer, Failure> {
        let ends = messages
            .iter()
            .filter(|message| matches!(message.kind, request::QUERY | request::SYNC));
        let mut ends = ends.count();
        let mut answer = Answer::default();
        self.database.send(backend, &wire::encode(messages));
        while ends > 0 {
            // Only the control connection can wait, and its `lock_timeout` ends that.
            let Some(message) = self.database.receive(backend)? else { continue };
            ends -= usize::from(message.kind == response::READY);
            answer.messages.push(message);
        }
        Ok(answer)
    }

    /// Sends messages on the control connection.
    pub(super) fn control(&mut self, messages: &[Message]) -> Result<Answer, Failure> {
        if self.control.is_none() {
            let parameters =
                CONTROL_PARAMETERS.map(|(name, value)| (name.to_owned(), value.to_owned()));
            let (backend, greeting) = self.database.connect(Role::Observer, &parameters.into())?;
            let backend = backend.ok_or_else(|| refused(&greeting))?;
            self.exchange(backend, &[Message::query("SELECT setseed(0)")])?;
            self.control = Some(backend);
        }
        self.exchange(self.control.expect("the control connection is open"), messages)
    }

    /// Runs SQL of our own, which must succeed.
    pub(super) fn own_query(&mut self, sql: &str) -> Result<Vec<Vec<Option<String>>>, Failure> {
        let answer = self.control(&[Message::query(sql)])?;
        let Some(error) = answer.error() else { return Ok(answer.texts()) };
        let message = format!("PostgreSQL rejected a query of the simulator with {error}");
        let help =
            "check that the scenario leaves the schema `splitbrain` and its own rights alone";
        Err(Failure::new(FailureKind::Server, message, help).during(sql))
    }

    /// Runs a rule's query on the committed rows, at the time `now`.
    pub(super) fn read_only(&mut self, sql: &str, now: i64) -> Result<QueryResult, Failure> {
        self.database.set_clock(now, now)?;
        let mut messages = vec![Message::query("BEGIN READ ONLY")];
        messages.extend(Message::execute(sql, &[]));
        let answer = self.control(&messages).map_err(|failure| failure.during(sql))?;
        self.own_query("ROLLBACK")?;
        Ok(answer.outcome(1))
    }
}

fn refused(greeting: &[Message]) -> Failure {
    let reason = greeting
        .iter()
        .find_map(|message| message.field(b'M').filter(|_| message.kind == response::ERROR));
    let message = format!("PostgreSQL refused a connection: {}", reason.unwrap_or_default());
    Failure::new(
        FailureKind::Server,
        message,
        "use fewer workers, so that fewer transactions are open at once",
    )
}
