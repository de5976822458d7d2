//! A database node's link to its real server: the connections, the changed rows and the query rules.
//!
//! ```text
//!   a handler's transaction ──▶ a connection from its instance's pool ──▶ back to the pool
//!   an application's socket ──▶ a connection of its own
//!   a commit ──▶ its changed rows ──▶ each `Always` that reads them
//! ```
//!
//! The link outlives a crash of its node, as the committed rows do. A failure of the server stops
//! the command.

use super::SessionId;
use crate::{
    base::playground_module::not_in_playground,
    engine::sim::cancel::RunCancelled,
    protocols::system::{
        components::Ctx,
        model::{Model, values::Commit},
        prelude::{Duration, Facts, NodeId, Symbol, Table, Time},
    },
    sql::{
        self, RowChange, Schema, TxnId, Value,
        server::{
            Answer, Client, Commits, ConnectionId, Failure, FailureKind, Proxy, RowIds,
            SchemaChange, ServerQuery, ServerSchema, wire::Message,
        },
    },
    vocabulary::{blueprint::server::ServerAnswer, system::QueryAnswered},
};
use std::sync::Arc;

/// The SQLSTATE of a rule's query that meets an exclusive lock.
const LOCK_NOT_AVAILABLE: &str = "55P03";
const MISSED_COMMIT: &str = "one request committed several times, and the query ran only after the last of \
                             them; use `Finally`, or send each transaction separately";
const ALTERED_TABLE: &str = "the run altered or dropped a table, which can change rows without a row event; \
                             let the rule read only the tables of one database";
/// The length beyond which a value of a rule's result is reported as a shortened text.
const VALUE_CHARS_MAX: usize = 200;
const COLUMNS_MAX: usize = 32;

/// The process that a connection belongs to, and the handler that used it last.
#[derive(Clone, Copy)]
pub(super) struct Owner {
    pub(super) node: NodeId,
    pub(super) incarnation: u16,
    pub(super) task: u64,
}

/// A connection between two transactions. It keeps its settings and its advisory locks.
struct Pooled {
    id: ConnectionId,
    owner: Owner,
    /// Its latest transaction.
    ended: (TxnId, SessionId),
    unreachable_since: Option<Time>,
}

enum User {
    Handler(ConnectionId, Owner),
    Driver(Client),
}

impl User {
    fn connection(&self) -> Option<ConnectionId> {
        match self {
            Self::Handler(id, _) => Some(*id),
            Self::Driver(client) => client.connection,
        }
    }
}

struct Rule {
    query: Box<ServerQuery>,
    is_final: bool,
    /// Whether it has yet to run on the latest rows.
    is_due: bool,
    /// Whether one request has committed several times, so that it could not run after each commit.
    has_missed_commit: bool,
    answer: QueryAnswered,
}

pub(super) struct ServerLink {
    schema: Arc<Schema>,
    /// `None` before its first use, and after the end of the run.
    proxy: Option<Proxy>,
    users: Table<TxnId, User>,
    pool: Vec<Pooled>,
    row_ids: RowIds,
    rules: Vec<Rule>,
    /// The rules that run on the row events instead.
    other_rules: Vec<Symbol>,
    /// After a crash, the index after which the entries of the log are only in memory.
    pub(super) unlogged_after: Option<u32>,
}

impl Clone for ServerLink {
    fn clone(&self) -> Self {
        unreachable!("only `explore` copies nodes, and it takes no server")
    }
}

fn on_server(schema: &Schema) -> &ServerSchema {
    schema.server().expect("a link has a server")
}

fn no_rows(rule: Symbol) -> QueryAnswered {
    QueryAnswered { rule, commit: None, count: 0, values: Vec::new(), error: None }
}

/// Stops the command after a failure.
fn or_abort<T>(schema: &Schema, result: Result<T, Failure>) -> T {
    result.unwrap_or_else(|failure| {
        on_server(schema).server().abort(failure);
        std::panic::resume_unwind(Box::new(RunCancelled))
    })
}

impl ServerLink {
    pub(super) fn new(database: usize, model: &Model) -> Self {
        not_in_playground();
        let rules = model.server_rules.iter().filter_map(|rule| match &rule.answer {
            ServerAnswer::Accepted(own, query) if *own == database => Some(Rule {
                query: query.clone(),
                is_final: rule.text.is_final,
                is_due: rule.text.is_final,
                has_missed_commit: false,
                answer: no_rows(rule.text.property),
            }),
            _ => None,
        });
        let others =
            model.server_rules.iter().filter(|it| matches!(it.answer, ServerAnswer::Elsewhere));
        Self {
            schema: model.schemas[database].clone().expect("the database has a schema"),
            proxy: None,
            users: Table::new(),
            pool: Vec::new(),
            row_ids: RowIds::default(),
            rules: rules.collect(),
            other_rules: others.map(|rule| rule.text.property).collect(),
            unlogged_after: None,
        }
    }

    /// Works on the run's database, which it creates at first.
    pub(super) fn with<T>(&mut self, work: impl FnOnce(&mut Proxy) -> Result<T, Failure>) -> T {
        not_in_playground();
        let proxy = self
            .proxy
            .get_or_insert_with(|| or_abort(&self.schema, on_server(&self.schema).open()));
        or_abort(&self.schema, work(proxy))
    }

    fn connection(&self, txn: TxnId) -> Option<(&Proxy, ConnectionId)> {
        self.proxy.as_ref().zip(self.users.get(&txn)?.connection())
    }

    pub(super) fn is_connected(&self, txn: TxnId) -> bool {
        self.connection(txn).is_some()
    }

    pub(super) fn is_waiting(&self, txn: TxnId) -> bool {
        self.connection(txn).is_some_and(|(proxy, id)| proxy.is_waiting(id))
    }

    pub(super) fn is_commit_held(&self, txn: TxnId) -> bool {
        self.connection(txn).is_some_and(|(proxy, id)| proxy.is_commit_held(id))
    }

    pub(super) fn has_written(&self, txn: TxnId) -> bool {
        self.connection(txn).is_some_and(|(proxy, id)| proxy.has_written(id))
    }

    /// Returns whether a driver has notifications or a last error to fetch.
    pub(super) fn has_notifications(&self, txn: TxnId) -> bool {
        let Some(User::Driver(client)) = self.users.get(&txn) else { return false };
        client.has_timed_out && !client.is_closed
            || self.connection(txn).is_some_and(|(proxy, id)| proxy.has_notifications(id))
    }

    /// Ends the idle transaction of a driver. Returns false for that of a handler.
    pub(super) fn time_out_driver(&mut self, txn: TxnId) -> bool {
        let (Some(User::Driver(client)), Some(proxy)) = (self.users.get_mut(&txn), &mut self.proxy)
        else {
            return false;
        };
        or_abort(&self.schema, client.time_out(proxy));
        true
    }

    /// Returns the latest transaction of a connection.
    fn txn_of(&self, id: ConnectionId) -> Option<TxnId> {
        let open =
            self.users.iter().find(|(_, user)| user.connection() == Some(id)).map(|(txn, _)| *txn);
        open.or_else(|| {
            self.pool.iter().find(|pooled| pooled.id == id).map(|pooled| pooled.ended.0)
        })
    }

    /// Returns the session of an ended transaction, whose connection may still hold advisory locks.
    pub(super) fn ended_session(&self, txn: TxnId) -> Option<SessionId> {
        self.pool.iter().find(|pooled| pooled.ended.0 == txn).map(|pooled| pooled.ended.1)
    }

    pub(super) fn blocker(&self, txn: TxnId) -> Option<TxnId> {
        self.connection(txn).and_then(|(proxy, id)| self.txn_of(proxy.blocker(id)?))
    }

    pub(super) fn next_ready(&self) -> Option<TxnId> {
        self.txn_of(self.proxy.as_ref()?.next_ready()?)
    }

    pub(super) fn wait_limit(&self, txn: TxnId, now: i64) -> Option<Duration> {
        self.connection(txn)
            .filter(|_| self.is_waiting(txn))
            .and_then(|(proxy, id)| proxy.wait_limit(id, now))
    }

    /// Returns the time for which a session may stay idle. `default` is the database's setting.
    pub(super) fn idle_limit(&self, txn: TxnId, default: Option<Duration>) -> Option<Duration> {
        match self.connection(txn) {
            Some((proxy, id)) if proxy.is_in_transaction(id) => proxy.idle_limit(id).or(default),
            _ => default.filter(|_| !matches!(self.users.get(&txn), Some(User::Driver(_)))),
        }
    }

    /// Works on the connection of a transaction, if it has one.
    pub(super) fn with_connection<T>(
        &mut self,
        txn: TxnId,
        work: impl FnOnce(&mut Proxy, ConnectionId) -> Result<T, Failure>,
    ) -> Option<T> {
        let (_, id) = self.connection(txn)?;
        Some(self.with(|proxy| work(proxy, id)))
    }

    /// Gives a handler's transaction a connection: the handler's last one, if that is free.
    pub(super) fn connect(&mut self, txn: TxnId, owner: Owner, entropy: u64) {
        if self.is_connected(txn) {
            return;
        }
        let of_node = |pooled: &Pooled| pooled.owner.node == owner.node;
        let own =
            self.pool.iter().rposition(|pooled| of_node(pooled) && pooled.owner.task == owner.task);
        let id = match own.or_else(|| self.pool.iter().position(of_node)) {
            Some(index) => self.pool.remove(index).id,
            None => self.with(|proxy| proxy.open(entropy)),
        };
        self.users.insert(txn, User::Handler(id, owner));
    }

    /// Sends a handler's request, or continues it. Returns `None` while it waits.
    pub(super) fn request(
        &mut self,
        txn: TxnId,
        now: i64,
        messages: impl FnOnce(bool) -> Result<Vec<Message>, Failure>,
    ) -> Option<Answer> {
        let send = |proxy: &mut Proxy, id| match proxy.is_waiting(id) {
            true => proxy.resume(id, now),
            false => proxy.request(id, &messages(proxy.is_in_transaction(id))?, now),
        };
        self.with_connection(txn, send).expect("the transaction has a connection")
    }

    /// Passes a driver's bytes on, or continues its request. Returns the answer with its bytes and
    /// whether the connection has closed, or `None` while it waits.
    pub(super) fn relay(
        &mut self,
        txn: TxnId,
        bytes: &[u8],
        level: sql::Isolation,
        (now, entropy): (i64, u64),
    ) -> Option<(Answer, Vec<u8>, bool)> {
        let mut client = match self.users.remove(&txn) {
            Some(User::Driver(client)) => client,
            _ => Client::new(Some(level.sql()).filter(|_| level != sql::Isolation::ReadCommitted)),
        };
        client.receive(bytes);
        let answer = self.with(|proxy| client.run(proxy, now, entropy));
        let answer = answer.map(|(bytes, answer)| (answer, bytes, client.is_closed));
        self.users.insert(txn, User::Driver(client));
        answer
    }

    /// Commits a handler's transaction, and returns its changes.
    pub(super) fn commit(
        &mut self,
        txn: TxnId,
        commit: Commit,
        now: i64,
    ) -> Result<Vec<RowChange>, sql::Error> {
        let answer = self.with_connection(txn, |proxy, id| {
            let waits = || {
                Failure::new(
                    FailureKind::Unsupported,
                    "a COMMIT waits for a lock",
                    "make its deferred triggers immediate",
                )
            };
            proxy.request(id, &[Message::query("COMMIT")], now)?.ok_or_else(waits)
        });
        answer.and_then(|answer| answer.error()).map_or(Ok(()), Err)?;
        Ok(self.take_changes(commit, now))
    }

    /// Returns the rows that have committed since the last call, and checks the rules on them.
    pub(super) fn take_changes(&mut self, commit: Commit, now: i64) -> Vec<RowChange> {
        let Some(proxy) = &mut self.proxy else { return Vec::new() };
        let Commits { changes, changed_earlier, may_have_more } =
            or_abort(&self.schema, self.row_ids.take_changes(proxy, on_server(&self.schema)));
        for rule in self
            .rules
            .iter_mut()
            .filter(|rule| !rule.is_final && rule.answer.count == 0 && rule.answer.error.is_none())
        {
            rule.has_missed_commit |=
                changed_earlier.iter().any(|table| rule.query.reads().contains(table));
            // The tables that a query reads are only estimated.
            if !changes.is_empty() || may_have_more {
                (rule.is_due, rule.answer.commit) = (true, Some(commit.into()));
            }
            or_abort(&self.schema, rule.check(proxy, now));
        }
        changes
    }

    /// Ends a transaction. A handler's connection returns to the pool.
    pub(super) fn release(&mut self, txn: TxnId, session: SessionId) {
        let (Some(&User::Handler(id, owner)), false) = (self.users.get(&txn), self.is_waiting(txn))
        else {
            return self.disconnect(txn);
        };
        if self.with(|proxy| Ok(proxy.is_in_transaction(id))) {
            self.request(txn, 0, |_| Ok(vec![Message::query("ROLLBACK")]));
        }
        self.users.remove(&txn);
        self.pool.push(Pooled { id, owner, ended: (txn, session), unreachable_since: None });
    }

    pub(super) fn disconnect(&mut self, txn: TxnId) {
        self.with_connection(txn, Proxy::close);
        self.users.remove(&txn);
    }

    pub(super) fn disconnect_all(&mut self) {
        let open = std::mem::take(&mut self.users);
        let ids: Vec<_> = open
            .values()
            .filter_map(User::connection)
            .chain(self.pool.drain(..).map(|it| it.id))
            .collect();
        ids.into_iter().for_each(|id| self.with(|proxy| proxy.close(id)));
    }

    /// Closes the pooled connections whose clients have rebooted, or have been unreachable too long.
    /// Returns whether any remain.
    pub(super) fn prune_pool(&mut self, keepalive: Duration, ctx: &mut Ctx<'_>) -> bool {
        let now = ctx.now();
        let is_lost = |pooled: &mut Pooled| {
            let boot = ctx.probe(pooled.owner.node);
            pooled.unreachable_since =
                pooled.unreachable_since.or(Some(now)).filter(|_| boot.is_none());
            boot.is_some_and(|boot| boot != pooled.owner.incarnation)
                || pooled
                    .unreachable_since
                    .is_some_and(|since| keepalive <= now.saturating_since(since))
        };
        let lost: Vec<Pooled> = self.pool.extract_if(.., is_lost).collect();
        lost.into_iter().for_each(|pooled| self.with(|proxy| proxy.close(pooled.id)));
        !self.pool.is_empty()
    }

    /// Rolls back what is open, reports each rule's answer, and frees the server for another run.
    pub(super) fn end(&mut self, now: i64, facts: &mut Facts) {
        let mut rules = std::mem::take(&mut self.rules);
        if rules.iter().any(|rule| rule.is_due) {
            self.with(|proxy| {
                proxy.close_all()?;
                rules.iter_mut().try_for_each(|rule| rule.check(proxy, now))
            });
        }
        for Rule { answer, has_missed_commit, .. } in &mut rules {
            if *has_missed_commit && answer.count == 0 {
                answer.error.get_or_insert(MISSED_COMMIT.into());
            }
            facts.emit_custom(answer);
        }
        if self.proxy.take().is_some_and(|proxy| proxy.schema_change() == SchemaChange::Altered) {
            for &rule in &self.other_rules {
                facts.emit_custom(&QueryAnswered {
                    error: Some(ALTERED_TABLE.into()),
                    ..no_rows(rule)
                });
            }
        }
        self.rules = rules;
        self.users = Table::new();
        self.pool.clear();
    }
}

impl Rule {
    /// Runs the query if it is due. It stays due while a transaction locks one of its tables.
    fn check(&mut self, proxy: &mut Proxy, now: i64) -> Result<(), Failure> {
        if !self.is_due {
            return Ok(());
        }
        match self.query.run(proxy, now)? {
            Err(error) if error.code == LOCK_NOT_AVAILABLE => return Ok(()),
            Err(error) => {
                self.answer.error = Some(Symbol::new(&format!("the query failed with {error}")));
            }
            Ok(outcome) => {
                self.answer.count = outcome.count;
                for value in outcome.rows.iter().flat_map(|row| row.iter().take(COLUMNS_MAX)) {
                    let text = value.to_string();
                    let shortened = (VALUE_CHARS_MAX < text.len())
                        .then(|| Value::text(&format!("{text:.VALUE_CHARS_MAX$}")));
                    shortened.as_ref().unwrap_or(value).encode(&mut self.answer.values);
                }
            }
        }
        self.is_due = false;
        Ok(())
    }
}
