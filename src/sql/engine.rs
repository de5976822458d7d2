//! The transactions of one server, as its host drives them.
//!
//! ```text
//!   begin ──▶ execute ──▶ check_commit ──▶ prepare ──host logs the WriteSet──▶ commit
//!              │   ▲
//!      Waiting ▼   │ next_ready          Failed ──▶ rollback
//! ```
//!
//! A statement that waits or yields keeps its writes, so they still block others. When it resumes, they are
//! undone and it runs again from its start, with the same snapshot, locks and sequence values.

use super::{
    Choice, Chooser, DEADLOCK, Error, Row, SavepointVerb, Schema, Statement, Value,
    choice::ALTERNATIVES_MAX,
    run::Context,
    store::{concurrent_update, dependency_failure},
};
use crate::{
    base::fields::{Fields, Scalar},
    sql::prelude::*,
};
use serde::Serialize;
use std::{fmt, sync::Arc};

/// Up to this number of sequences, a commit logs them all.
const LOGGED_SEQUENCES_MAX: usize = 32;

/// What a statement may read besides tables.
#[derive(Clone, Debug)]
pub(crate) struct Environment {
    /// The parameters. A missing field is NULL. A value is coerced to the type that its place needs.
    pub(crate) fields: Fields,
    /// Nanoseconds since the start of the run. In a transaction, `now()` is that of its first
    /// statement.
    pub(crate) now: i64,
    /// Different for each statement; `gen_random_uuid` derives its values from it.
    pub(crate) entropy: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) enum Isolation {
    #[default]
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

impl Isolation {
    pub(crate) fn sql(self) -> &'static str {
        match self {
            Self::ReadCommitted => "read committed",
            Self::RepeatableRead => "repeatable read",
            Self::Serializable => "serializable",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct TxnId(pub(crate) u32);

/// The host's number of a commit. They increase; 0 is the seed rows.
pub(crate) type CommitNumber = u32;

/// A row whose contents the host stores. The engine tracks only its versions, lock and readers.
pub(crate) type Key = (Symbol, Scalar);

/// Why an operation has no result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Interrupt {
    /// It waits for a lock of this transaction. `next_ready` tells when to try again.
    Waiting(TxnId),
    /// The transaction has lost its writes and locks since its innermost savepoint. Until it is rolled
    /// back, wholly or to a savepoint, everything gets 25P02.
    Failed(Error),
    /// It lets other statements run, and waits for none. The host tries again after a moment.
    Yielded,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) rows: Vec<Row>,
    /// The number of rows that were returned or written.
    pub(crate) count: u64,
    /// The number of rows that a write in `WITH` has written.
    pub(crate) written_count: Option<u64>,
    /// The newest commit that wrote a row version that the statement matched, or 0.
    pub(crate) newest_read: CommitNumber,
    /// The statement's changes, then those of its cascades, in order.
    pub(crate) changes: Vec<RowChange>,
    /// The names of the columns, if a server has returned them.
    pub(crate) columns: Option<Arc<[Symbol]>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RowChange {
    pub(crate) table: usize,
    /// The hidden id, which stays the same across updates.
    pub(crate) id: u64,
    pub(crate) before: Option<Row>,
    pub(crate) after: Option<Row>,
}

/// Everything that a commit changes, sequences and host keys included. It is the log record.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct WriteSet {
    /// In the order of the writes.
    pub(crate) rows: Vec<RowChange>,
    keys: Vec<Key>,
    /// The last value of every sequence, or else of those that have advanced, by their index.
    sequences: Vec<i64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    advanced: Vec<(usize, i64)>,
}

/// The tables, open transactions and locks of one server. A table's seed rows are shared until its
/// first write. `Debug` prints only sizes.
#[derive(Clone)]
pub(crate) struct Engine {
    schema: Arc<Schema>,
    pub(super) store: Store,
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows: usize = self.store.tables.iter().map(|rows| rows.len()).sum();
        let transactions = self.store.txn_count();
        f.debug_struct("Engine")
            .field("rows", &rows)
            .field("transactions", &transactions)
            .finish_non_exhaustive()
    }
}

fn aborted() -> Error {
    Error::new("25P02", "the transaction is aborted, so its statements are ignored until it ends")
}

fn check_on_standby(statement: &Statement, isolation: Isolation) -> Result<(), Error> {
    let locks_rows = statement.plan.selects.iter().any(|select| select.locking.is_some());
    if isolation == Isolation::Serializable {
        Err(Error::new("0A000", "cannot use serializable mode in a hot standby"))
    } else if locks_rows || matches!(statement.command, Command::Write(_)) {
        Err(Error::new("25006", "cannot write or lock rows in a read-only transaction"))
    } else {
        Ok(())
    }
}

impl Engine {
    pub(crate) fn new(schema: Arc<Schema>) -> Self {
        let mut store = schema.seed.clone();
        (store.version, store.work) = (schema.version, 0);
        Self { schema, store }
    }

    /// Skips this many values of each sequence.
    pub(crate) fn advance_sequences(&mut self, count: u32) {
        for sequence in 0..self.store.sequences.len() {
            self.store.sequences[sequence] += i64::from(count);
        }
    }

    /// Returns the steps of all statements and writes since the last call.
    pub(crate) fn take_work(&mut self) -> u64 {
        std::mem::take(&mut self.store.work)
    }

    /// Replays a commit from the log. Only transactions of a standby may be open.
    pub(crate) fn apply(&mut self, number: CommitNumber, writes: &WriteSet) {
        let txn = self.store.begin(Isolation::ReadCommitted);
        let work = self.store.work;
        writes.rows.iter().for_each(|change| self.store.write_row(txn, change.clone()));
        writes.keys.iter().for_each(|key| self.store.write_key(txn, *key));
        self.store.work = work; // The primary has counted these writes.
        let all = writes.sequences.iter().copied().enumerate();
        for (sequence, last) in all.chain(writes.advanced.iter().copied()) {
            if self.store.sequences[sequence] < last {
                self.store.sequences[sequence] = last;
            }
        }
        self.store.commit(txn, number);
    }

    pub(crate) fn begin(&mut self, isolation: Isolation) -> TxnId {
        self.store.begin(isolation)
    }

    /// Begins a transaction that can neither write nor lock rows. `rollback` ends it.
    pub(crate) fn begin_on_standby(&mut self, isolation: Isolation) -> TxnId {
        let txn = self.store.begin(isolation);
        self.store.txn_mut(txn).is_on_standby = true;
        txn
    }

    /// Fixes `now()`, in nanoseconds since the start of the run. Otherwise the first statement does.
    pub(crate) fn set_start(&mut self, txn: TxnId, now: i64) {
        self.store.txn_mut(txn).now = Some(Value::run_time(now));
    }

    /// Runs an operation of an open transaction, and records its failure or the end of its wait.
    fn attempt<T>(
        &mut self,
        txn: TxnId,
        operation: impl FnOnce(&mut Store, &Schema) -> Result<T, Interrupt>,
    ) -> Result<T, Interrupt> {
        let result = self.attempt_part(txn, operation);
        if matches!(result, Ok(_) | Err(Interrupt::Yielded)) {
            self.end_wait(txn);
        }
        result
    }

    /// Ends a statement on host keys. Until then it keeps its place in a queue, also while it
    /// repeats the reads and locks that preceded its wait.
    pub(crate) fn end_wait(&mut self, txn: TxnId) {
        self.store.waits.stop(txn);
    }

    /// Like `attempt`, for a part of a statement that may yet wait.
    fn attempt_part<T>(
        &mut self,
        txn: TxnId,
        operation: impl FnOnce(&mut Store, &Schema) -> Result<T, Interrupt>,
    ) -> Result<T, Interrupt> {
        assert!(self.store.txn(txn).prepared.is_none(), "a prepared transaction can only commit");
        if self.store.txn(txn).has_failed {
            return Err(aborted().into());
        }
        let result = operation(&mut self.store, &self.schema);
        if let Err(Interrupt::Failed(_)) = result {
            self.store.fail(txn);
        }
        result
    }

    /// Runs a statement. After `Waiting` or `Yielded`, the host calls it again with the same
    /// arguments, and the statement continues with its snapshot and its locks.
    pub(crate) fn execute(
        &mut self,
        txn: TxnId,
        statement: &Statement,
        environment: &Environment,
        mut chooser: Chooser<'_>,
    ) -> Result<Outcome, Interrupt> {
        let now = &mut self.store.txn_mut(txn).now;
        let now = now.get_or_insert_with(|| Value::run_time(environment.now)).clone();
        if let Command::Savepoint(verb, name) = statement.command {
            return self.savepoint(txn, verb, name).map(|()| Outcome::default());
        }
        self.attempt(txn, |store, schema| {
            let state = store.txn_mut(txn);
            match &statement.command {
                _ if state.checks.is_some() => return store.run_checks(txn, schema, &mut chooser),
                Command::SetConstraints { keys, is_deferred } => {
                    state.set_constraints(keys, *is_deferred, schema);
                    return store.run_checks(txn, schema, &mut chooser);
                }
                &Command::SetIsolation(level) => {
                    let is_late = state.snapshot.is_some() || !state.savepoints.is_empty();
                    if is_late && state.isolation != level {
                        let message = "SET TRANSACTION ISOLATION LEVEL must come before any query";
                        return Err(Error::new("25001", message).into());
                    }
                    state.isolation = level;
                    return Ok(Outcome::default());
                }
                _ if state.is_on_standby => check_on_standby(statement, state.isolation)?,
                _ => {}
            }
            let start = store.enter_statement(txn);
            let field = |name| environment.fields.get(name).map_or(Value::Null, Value::from_scalar);
            let mut values: Vec<Value> =
                statement.parameters().iter().map(|p| field(p.0)).collect();
            statement.bind(&mut values)?;
            let tables = schema.tables();
            let entropy = environment.entropy;
            let context =
                Context { tables, txn, parameters: &values, entropy, ..Context::new(now) };
            let mut run = Run::new(&statement.plan, context, store);
            run.chooser = super::choice::reborrow(&mut chooser);
            let mut outcome = run.command(&statement.command)?;
            store.txn_mut(txn).suspended = None;
            outcome.changes = store.txn(txn).changes[start..].to_vec();
            store.check_references(txn, schema, outcome, &mut chooser)
        })
    }

    /// Acts on the innermost savepoint with this name. Only `RollBackTo` works after an error.
    pub(crate) fn savepoint(
        &mut self,
        txn: TxnId,
        verb: SavepointVerb,
        name: Symbol,
    ) -> Result<(), Interrupt> {
        if verb == SavepointVerb::RollBackTo {
            self.store.txn_mut(txn).has_failed = false;
        }
        self.attempt(txn, |store, _| Ok(store.savepoint(txn, verb, name)?))
    }

    pub(crate) fn savepoint_count(&self, txn: TxnId) -> usize {
        self.store.txn(txn).savepoints.len()
    }

    /// Fails the transaction after an error of the host's, as an error of a statement does.
    pub(crate) fn abort(&mut self, txn: TxnId) {
        self.store.fail(txn);
    }

    /// Begins a statement on host keys: takes the snapshot that the level asks for. Not repeated
    /// after a wait.
    pub(crate) fn begin_statement(&mut self, txn: TxnId) -> Result<(), Interrupt> {
        self.attempt(txn, |store, _| {
            store.begin_statement(txn);
            Ok(())
        })
    }

    /// Returns the commit that wrote the key's version in the snapshot, and leaves a read mark.
    pub(crate) fn read_key(
        &mut self,
        txn: TxnId,
        key: Key,
    ) -> Result<Option<CommitNumber>, Interrupt> {
        self.attempt_part(txn, |store, _| Ok(store.read_key(txn, key)?))
    }

    /// Locks a key exclusively, whether or not it has a version, and returns the commit of its newest
    /// version. With `is_checked`, a version after the snapshot is 40001 above read committed.
    /// The call is repeated after a wait, and succeeds at once if the transaction has the lock.
    pub(crate) fn lock_key(
        &mut self,
        txn: TxnId,
        key: Key,
        is_checked: bool,
    ) -> Result<Option<CommitNumber>, Interrupt> {
        self.attempt_part(txn, |store, _| {
            let target = Target::Key(key);
            let is_strict = is_checked && store.txn(txn).isolation != Isolation::ReadCommitted;
            if is_strict && store.newer_version(txn, target).is_some() {
                return Err(concurrent_update().into());
            }
            let held = store.txn(txn).locks.len();
            store.lock(txn, target, Locking::WRITE)?;
            if held < store.txn(txn).locks.len() {
                store.waits.stop(txn);
            }
            let newest = store.chain(target).iter().rfind(|version| version.committed.is_some());
            Ok(newest.map(|version| version.number))
        })
    }

    /// Records a write of a key that the transaction has locked.
    pub(crate) fn write_key(&mut self, txn: TxnId, key: Key) -> Result<(), Interrupt> {
        self.attempt(txn, |store, _| {
            store.check_write(txn, Target::Key(key))?;
            store.write_key(txn, key);
            Ok(())
        })
    }

    /// Names what an open transaction has locked, such as `accounts id=1`.
    pub(crate) fn describe_locks(&self, txn: TxnId) -> Vec<String> {
        let describe = |target: &Target| match *target {
            Target::Row(table, _) => {
                let table = &self.schema.tables()[table];
                let chain = self.store.chain(*target);
                let name = table.name;
                let column = table.key_column();
                match chain.iter().rev().find_map(|version| version.row.as_ref()) {
                    Some(row) => format!("{name} {}={}", table.column_names()[column], row[column]),
                    None => format!("a deleted row of {name}"),
                }
            }
            Target::Key((name, key)) => format!("{name} {key}"),
            Target::Advisory(key, None) => format!("advisory key {key}"),
            Target::Advisory(first, Some(second)) => format!("advisory key ({first}, {second})"),
        };
        let grants = self.store.txn(txn).locks.iter().filter(|(_, is_repeated)| !is_repeated);
        grants.map(|(target, _)| describe(target)).collect()
    }

    /// Returns a transaction whose wait has ended, in the order in which the waits began.
    pub(crate) fn next_ready(&mut self) -> Option<TxnId> {
        self.store.waits.next_ready()
    }

    /// The transaction for which this one waits now.
    pub(crate) fn blocker(&self, txn: TxnId) -> Option<TxnId> {
        self.store.waits.blocker(txn)
    }

    /// If the waiting transaction is in a cycle, fails a victim and returns it with 40P01. If that is
    /// another transaction, the cycle may remain.
    pub(crate) fn detect_deadlock(
        &mut self,
        txn: TxnId,
        chooser: Chooser<'_>,
    ) -> Option<(TxnId, Error)> {
        let members = self.store.waits.deadlock(txn)?;
        let bound = members.len().min(ALTERNATIVES_MAX) as u64;
        let victim = members[chooser.map_or(0, |choose| choose(Choice::Victim, bound)) as usize];
        self.store.fail(victim);
        Some((victim, Error::new(DEADLOCK, "deadlock detected")))
    }

    /// Runs the deferred checks before `prepare`. It is repeated after a wait. After a failure, the
    /// host rolls back.
    pub(crate) fn check_commit(
        &mut self,
        txn: TxnId,
        mut chooser: Chooser<'_>,
    ) -> Result<(), Interrupt> {
        self.attempt(txn, |store, schema| {
            let state = store.txn_mut(txn);
            state.savepoints.clear();
            if !state.deferred.is_empty() {
                state.set_constraints(&[None], false, schema);
            }
            if state.checks.is_some() {
                // Only cascades yield, and those are never deferred.
                store.run_checks(txn, schema, &mut chooser)?;
            }
            let Some(choose) = chooser else { return Ok(()) };
            let table = store.page_conflict(txn).map(|table| schema.tables()[table].name);
            match table {
                Some(table) if choose(Choice::PageConflict(table), 2) > 0 => {
                    Err(dependency_failure().into())
                }
                _ => Ok(()),
            }
        })
    }

    /// The first half of COMMIT. After `Ok` nothing aborts the transaction, but its writes are still
    /// invisible and locked. After `Err` it has ended.
    pub(crate) fn prepare(&mut self, txn: TxnId) -> Result<WriteSet, Error> {
        let has_failed = self.store.txn(txn).has_failed;
        let result = if has_failed { Err(aborted()) } else { self.store.prepare(txn) };
        result.inspect_err(|_| self.rollback(txn))?;
        let state = self.store.txn(txn);
        let all = &self.store.sequences;
        assert!(state.deferred.is_empty(), "`check_commit` has run the deferred checks");
        assert!(state.suspended.is_none(), "the last statement has finished");
        let (sequences, advanced) = if all.len() > LOGGED_SEQUENCES_MAX
            && self.store.version.has(Correction::AdvancedSequencesLogged)
        {
            (Vec::new(), all.changed().map(|(index, last)| (index, *last)).collect())
        } else {
            (all.iter().copied().collect(), Vec::new())
        };
        Ok(WriteSet { rows: state.changes.clone(), keys: state.keys.clone(), sequences, advanced })
    }

    /// Makes a prepared transaction visible and frees its locks. Writers commit in the order of
    /// `prepare`. One that wrote nothing may commit at once, with `None`.
    pub(crate) fn commit(&mut self, txn: TxnId, number: Option<CommitNumber>) {
        let state = self.store.txn(txn);
        assert!(state.prepared.is_some(), "a commit follows its prepare");
        assert!(number.is_some() || state.changes.is_empty() && state.keys.is_empty());
        self.store.commit(txn, number.unwrap_or_default());
    }

    /// Ends a transaction that is not prepared, also a waiting or failed one.
    pub(crate) fn rollback(&mut self, txn: TxnId) {
        assert!(self.store.txn(txn).prepared.is_none(), "a prepared transaction can only commit");
        self.store.txn_mut(txn).savepoints.clear();
        self.store.fail(txn);
        self.store.forget(txn);
    }
}
