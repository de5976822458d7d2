//! Runs the requests of many connections on one database, so that only one backend runs at a time.
//!
//! ```text
//!   request ──▶ the answer
//!           ├─▶ waits: the backend is stopped ──its lock is granted──▶ next_ready ──▶ resume
//!           └─▶ a driver's write outside a transaction: its commit is held ─────────▶ resume
//! ```
//!
//! Statements really block, so the server's own rechecks and deadlock detection apply. The server
//! finds a deadlock at once; the proxy holds its outcome back until the host's timer has passed.

mod clients;
mod control;
mod horizon;
mod notifications;
mod timeouts;

pub(crate) use clients::Client;
pub(super) use notifications::mentions_listen;

use super::{
    Answer, Backend, Database, Failure, FailureKind, Parameters, Role, SchemaChange, Wait,
    connection::{Connection, Step},
    reuse::ReusePolicy,
    rewrite::has_lasting_setting,
    timeouts::Timeouts,
    wire::{self, Message, request, response},
};
use crate::{
    base::{
        model_version::{Correction, ModelVersion},
        playground_module::not_in_playground,
    },
    sql::{Error, Outcome},
};
use horizon::Horizon;
use std::collections::BTreeMap;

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
    /// Those that apply to this wait.
    timeouts: Timeouts,
    is_cancelled: bool,
}

/// How far a backend has got with its request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Answered,
    Waiting,
    /// Its commit is held.
    Held,
}

#[expect(clippy::struct_excessive_bools, reason = "independent facts about the run")]
pub(crate) struct Proxy {
    pub(super) database: Box<dyn Database>,
    pub(super) version: ModelVersion,
    /// False for a set-up, beside which nothing runs.
    pub(super) holds_commits: bool,
    /// The connection for our own queries.
    control: Option<Backend>,
    horizon: Horizon,
    connections: BTreeMap<ConnectionId, Connection>,
    /// Backends that clients have left. Starting one costs more than a short run.
    spare: Vec<Connection>,
    /// False once SQL may have changed a setting in a way that `DISCARD ALL` does not undo.
    pub(super) reuses_backends: bool,
    /// Whether later runs may have its backends, unless it stops reusing them itself.
    pub(super) keeps_backends: bool,
    /// `None` on a fresh copy.
    pub(super) restored_by: Option<ReusePolicy>,
    /// The parameters with which a connection has started without any timeout.
    without_timeouts: Option<Parameters>,
    /// In the order in which they began to wait.
    waiters: Vec<Waiter>,
    connections_opened: u32,
    /// The latest connection of each backend.
    latest_users: BTreeMap<Backend, ConnectionId>,
    /// Whether a connection may listen although none of its statements was a `LISTEN`.
    pub(super) may_listen_in_routines: bool,
    /// Whether a procedure of the template may end its transaction.
    pub(super) may_procedures_commit: bool,
    schema_change: SchemaChange,
    /// Whether a transaction with writes has ended since the changes were last read.
    pub(super) may_have_changes: bool,
}

impl Proxy {
    pub(crate) fn new(database: Box<dyn Database>, version: ModelVersion) -> Self {
        Self {
            database,
            version,
            holds_commits: false,
            control: None,
            horizon: Horizon::BeforeFirstRequest,
            connections: BTreeMap::new(),
            spare: Vec::new(),
            reuses_backends: true,
            keeps_backends: false,
            restored_by: None,
            without_timeouts: None,
            waiters: Vec::new(),
            connections_opened: 0,
            latest_users: BTreeMap::new(),
            may_listen_in_routines: false,
            may_procedures_commit: true,
            schema_change: SchemaChange::None,
            may_have_changes: false,
        }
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
        self.connections.insert(id, Connection::new(backend, parameters, greeting, self.version));
        self.latest_users.insert(backend, id);
        self.publish_process_ids()?;
        self.read_default_timeouts(id)?;
        Ok((Some(id), shown))
    }

    fn publish_process_ids(&mut self) -> Result<(), Failure> {
        let ids: Vec<_> = self.connections.iter().map(|(id, it)| (id.0, it.backend)).collect();
        self.database.set_process_ids(&ids)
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
        self.publish_process_ids()?;
        if connection.is_idle() && self.reuses_backends {
            self.exchange(connection.backend, &[Message::query("DISCARD ALL")])?;
            self.spare.push(connection);
        } else {
            self.database.close(connection.backend)?;
        }
        self.find_blockers(None)
    }

    /// Ends the backends that clients have left, so that later ones get the database's new settings.
    pub(super) fn close_spare(&mut self) -> Result<(), Failure> {
        self.database.close_idle()?;
        self.spare.drain(..).try_for_each(|spare| self.database.close(spare.backend))
    }

    /// Ends all connections to a database that is being filled. What follows is then the same as on
    /// a database from the cache.
    pub(crate) fn disconnect(&mut self) -> Result<(), Failure> {
        assert!(self.waiters.is_empty(), "a wait ends the filling with an error");
        self.control = None;
        self.connections.clear();
        self.spare.clear();
        self.latest_users.clear();
        self.connections_opened = 0;
        self.reuses_backends = true;
        self.may_listen_in_routines = false;
        self.database.disconnect()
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

    /// Sends messages at the time `now`. Returns `None` if the backend waits, or if its commit is held.
    pub(crate) fn request(
        &mut self,
        id: ConnectionId,
        messages: &[Message],
        now: i64,
    ) -> Result<Option<Answer>, Failure> {
        assert!(!self.is_waiting(id), "a waiting connection sends nothing");
        let statements: Vec<String> = messages.iter().filter_map(Message::sql).collect();
        self.move_horizon(&statements)?;
        if self.version.has(Correction::FreshCustomSettings)
            && statements.iter().any(|sql| has_lasting_setting(sql))
        {
            self.reuses_backends = false;
            self.close_spare()?;
        }
        self.connection(id).submit(messages);
        self.resume(id, now)
    }

    /// Continues a request that `next_ready` has named, that has timed out, or whose commit is held.
    pub(crate) fn resume(&mut self, id: ConnectionId, now: i64) -> Result<Option<Answer>, Failure> {
        self.connection(id).resumed_at = now;
        self.waiters.retain(|waiter| waiter.id != id);
        let progress =
            self.run(id).map_err(|failure| failure.during(self.connections[&id].statement()))?;
        let connection = self.connection(id);
        let has_ended_writes = std::mem::take(&mut connection.has_ended_writes);
        let opponent = connection.deadlocked_with.take();
        let has_committed = std::mem::take(&mut connection.has_committed);
        let schema_change = connection.schema_change;
        let is_in_transaction = connection.is_in_transaction();
        self.schema_change = self.schema_change.max(schema_change);
        self.may_have_changes |=
            has_ended_writes || self.schema_change != SchemaChange::None && !is_in_transaction;
        if has_committed && self.version.has(Correction::NotificationsAtCommit) {
            self.read_notifications(Some(id))?;
        }
        if progress == Progress::Waiting || opponent.is_some() {
            let blockers = opponent.and_then(|backend| self.id_of(backend)).into_iter().collect();
            let victim = opponent.map(|_| id);
            let timeouts = self.timeouts_of_wait(id)?;
            self.waiters.push(Waiter {
                id,
                blockers,
                held_by: victim,
                timeouts,
                is_cancelled: false,
            });
            self.find_blockers(victim)?;
            return Ok(None);
        }
        if progress == Progress::Held {
            return self.find_blockers(None).map(|()| None);
        }
        if self.connection(id).is_ready() {
            self.read_timeouts(id)?;
        }
        if self.connection(id).is_idle() {
            self.read_notifications(None)?;
        }
        self.find_blockers(None)?;
        Ok(Some(self.connection(id).take_answer()))
    }

    /// Lets a backend run, up to the end of its request at most.
    fn run(&mut self, id: ConnectionId) -> Result<Progress, Failure> {
        let backend = self.connection(id).backend;
        loop {
            if !self.connection(id).is_answered() && !self.read_answers(id)? {
                return Ok(Progress::Waiting);
            }
            // The victim of a deadlock continues only once the host has let it see its error.
            if self.connection(id).deadlocked_with.is_some() {
                return Ok(Progress::Answered);
            }
            // The run may have created a procedure.
            let may_commit = self.may_procedures_commit || self.schema_change != SchemaChange::None;
            match self.connection(id).next_step(may_commit) {
                Step::Send(bytes) => self.database.send(backend, &bytes),
                Step::Hold => return Ok(Progress::Held),
                Step::Done => return Ok(Progress::Answered),
            }
        }
    }

    /// Reads the answers to a step. Returns false if the backend waits.
    fn read_answers(&mut self, id: ConnectionId) -> Result<bool, Failure> {
        let Connection { backend, sent_at, began_at, .. } = *self.connection(id);
        self.database.set_clock(sent_at, began_at.unwrap_or(sent_at))?;
        while !self.connection(id).is_answered() {
            let Some(mut message) = self.database.receive(backend)? else { return Ok(false) };
            if message.kind == response::NOTIFICATION {
                self.name_sender(&mut message);
            }
            if self.connection(id).receive(message) {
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
        not_in_playground();
        let is_blocked = |waiter: &&Waiter| waiter.held_by.is_none();
        let blocked: Vec<_> = self.waiters.iter().filter(is_blocked).map(|it| it.id).collect();
        if blocked.is_empty() {
            return Ok(());
        }

        // This follows every statement, and a query without `FROM` is the cheapest to plan.
        let prefix = if self.version.has(Correction::VirtualProcessIds) { "real_" } else { "" };
        let call = |id: &ConnectionId| {
            let backend = self.connections[id].backend;
            let function = match self.database.wait_of(backend) {
                Some(Wait::Snapshot) => "pg_safe_snapshot_blocking_pids",
                _ => "pg_blocking_pids",
            };
            format!("{prefix}{function}({})", backend.0)
        };
        let calls: Vec<String> = blocked.iter().map(call).collect();
        let arrays = self.own_query(&format!("SELECT {}", calls.join(",")))?.concat();

        let mut edges = Vec::new();
        for (id, array) in blocked.into_iter().zip(arrays) {
            let pids = array.iter().flat_map(|array| array.split(['{', ',', '}']));
            let blockers = pids.filter_map(|pid| self.id_of(Backend(pid.parse().ok()?)));
            edges.extend(blockers.map(|blocker| (id, blocker)));
        }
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

    /// Returns the longest-waiting connection whose lock has been granted, or that is cancelled.
    pub(crate) fn next_ready(&self) -> Option<ConnectionId> {
        self.waiters
            .iter()
            .find(|waiter| {
                waiter.is_cancelled || waiter.blockers.is_empty() && waiter.held_by.is_none()
            })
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
        self.connections[&id].is_in_transaction()
    }

    pub(crate) fn is_commit_held(&self, id: ConnectionId) -> bool {
        self.connections[&id].is_held
    }

    pub(crate) fn schema_change(&self) -> SchemaChange {
        self.schema_change
    }

    /// Ends a connection's wait or its `COPY` with 57014. Any other statement has ended before a request to cancel
    /// it can arrive, because it takes no time.
    fn cancel(&mut self, id: ConnectionId) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.cancel_copy();
        }
        let Some(waiter) = self.waiters.iter_mut().find(|waiter| waiter.id == id) else { return };
        waiter.is_cancelled = true;
        self.interrupt(id);
    }

    /// Makes a waiting statement fail when it is resumed. Returns false if it has failed already.
    fn interrupt(&mut self, id: ConnectionId) -> bool {
        self.end_deadlock(id);
        let connection = &self.connections[&id];
        let is_running = !connection.is_answered();
        if is_running {
            self.database.cancel(connection.backend);
        }
        is_running
    }

    /// Sends messages of our own, which end with a query or a `Sync`, and reads all their answers.
    fn exchange(&mut self, backend: Backend, messages: &[Message]) -> Result<Answer, Failure> {
        not_in_playground();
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
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let idle = self.connections.values().chain(&self.spare).filter(|it| it.is_idle());
        let own = self.control.into_iter().chain(self.horizon.backend());
        let backends: Vec<Backend> = idle.map(|it| it.backend).chain(own).collect();
        let are_reusable = self.keeps_backends && self.reuses_backends;
        self.database.release(if are_reusable { &backends } else { &[] });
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
