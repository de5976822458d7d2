//! Runs schedules on the engine, and searches for a serial order of what it committed.
//!
//! ```text
//!   step ──▶ execute ──▶ an answer, or a wait and a check for a deadlock
//!            next_ready ──▶ execute again          commits ──▶ has_serial_order
//! ```

use super::schedule::{Database, Effect, SESSIONS, Scan, Schedule, Step, unquoted};
use crate::{
    base::{fields::Fields, fields::Scalar, symbol::Symbol},
    sql::{
        Choice, CommitNumber, Engine, Environment, Error, Interrupt, Isolation, Outcome, Row,
        RowChange, SavepointVerb, Schema, Statement, TxnId, Value,
    },
};
use std::{rc::Rc, sync::Arc};

const NANOS_PER_STEP: i64 = 1_000_000;

/// A statement with its arguments.
struct Call {
    step: Step,
    /// `None` for `COMMIT`.
    statement: Option<Statement>,
    environment: Environment,
}

impl Call {
    /// Formats the statement's result as text, for comparison with PostgreSQL's.
    fn answer(&self, outcome: &Outcome) -> String {
        let columns = self
            .statement
            .iter()
            .flat_map(Statement::columns)
            .map(|name| name.as_str().to_string());
        let text = |row: &Row| row.iter().map(ToString::to_string).collect();
        let rows: Vec<_> = outcome.rows.iter().map(text).collect();
        self.step.answer(&columns.collect::<Vec<_>>(), &rows, outcome.count)
    }
}

/// The statements of a transaction with their answers.
type History = Vec<(Rc<Call>, String)>;

#[derive(Default)]
struct Session {
    txn: Option<TxnId>,
    is_autocommit: bool,
    waiting: Option<Rc<Call>>,
    /// Without what a rollback to a savepoint has undone.
    history: History,
    /// The length of `history` at each savepoint.
    savepoints: Vec<usize>,
    /// What other sessions have committed since its transaction began.
    concurrent: Vec<RowChange>,
}

pub(super) struct Model {
    schema: Arc<Schema>,
    level: Isolation,
    engine: Engine,
    sessions: [Session; SESSIONS],
    committed: Vec<History>,
    /// Row versions that updates created. The server stores them after all earlier rows.
    moved: Vec<Row>,
    now: i64,
    pub(super) decisions: Decisions,
    /// A committed row has a unique key that a concurrent transaction freed.
    pub(super) has_reused_key: bool,
    /// A statement has written such a row, whether or not it committed.
    pub(super) has_written_freed_key: bool,
    /// A commit has removed a key whose reference a concurrent transaction removed.
    pub(super) has_removed_freed_parent: bool,
}

/// One bit for each decision that the server is free to make, such as which of two waiters goes first.
pub(super) struct Decisions {
    bits: u32,
    pub(super) used: u32,
    /// How many of those were between two sessions.
    pub(super) races: usize,
}

impl Decisions {
    fn next(&mut self) -> bool {
        self.used += 1;
        self.bits >> (self.used - 1) & 1 == 1
    }

    /// Whether the second of two racing sessions goes first.
    fn is_overtaken(&mut self) -> bool {
        self.races += 1;
        self.next()
    }

    /// Answers the engine where the server's plan decides the order of referencing rows.
    fn choose(&mut self, choice: Choice, bound: u64) -> u64 {
        let bit_count = if choice == Choice::RowOrder { bound.ilog2() } else { 0 };
        (0..bit_count).fold(0, |answer, _| answer << 1 | u64::from(self.next()))
    }
}

impl Model {
    /// Creates an engine with the schedule's tables. Bit n of `bits` is the nth decision.
    pub(super) fn new(schedule: &Schedule, bits: u32) -> Self {
        let text = format!("{} {}", schedule.definitions, schedule.seed_rows);
        let parsed =
            Schema::parse(&text).unwrap_or_else(|error| panic!("{}: {text}", error.message));
        let schema = Arc::new(parsed.0);
        Self {
            engine: Engine::new(Arc::clone(&schema)),
            schema,
            level: schedule.level,
            sessions: Default::default(),
            committed: Vec::new(),
            moved: Vec::new(),
            now: 0,
            decisions: Decisions { bits, used: 0, races: 0 },
            has_reused_key: false,
            has_written_freed_key: false,
            has_removed_freed_parent: false,
        }
    }

    /// Whether some serial order of the committed transactions reproduces their results. The last
    /// `fixed` transactions read the final table contents and are not reordered.
    pub(super) fn has_serial_order(&self, fixed: usize) -> bool {
        let histories: Vec<_> = self.committed.iter().collect();
        search(&Engine::new(Arc::clone(&self.schema)), &histories, fixed, 1)
    }

    fn parse(&self, sql: &str) -> Statement {
        Statement::parse(sql, &self.schema)
            .unwrap_or_else(|error| panic!("{}: {sql}", error.message))
    }

    /// Whether the server may visit the rows of a scan in another order than the engine.
    fn may_reorder(&self, txn: TxnId, scan: &Scan, environment: &Environment) -> bool {
        let probe = self.engine.clone().execute(txn, &self.parse(&scan.query), environment, None);
        let rows = probe.map(|outcome| outcome.rows).unwrap_or_default();
        rows.iter().rev().skip(1).any(|row| scan.is_planned || self.moved.contains(row))
    }

    /// Parses and executes a statement, and records in `effect` whether its result depends on the
    /// order in which rows are scanned.
    fn start(&mut self, step: &Step, txn: TxnId, effect: &mut Effect) {
        let environment =
            Environment { fields: fields(step), now: self.now, entropy: self.now as u64 };
        let scan = step.scan.as_ref().filter(|scan| self.may_reorder(txn, scan, &environment));
        let statement = (step.sql != "COMMIT").then(|| self.parse(&step.sql));
        self.execute(Rc::new(Call { step: step.clone(), statement, environment }), effect);
        let answer = effect.answers[step.session].as_ref();
        let is_complete = answer.is_some_and(|answer| !is_error(answer));
        effect.depends_on_row_order = scan.is_some_and(|scan| scan.changes_keys || !is_complete);
    }

    /// Executes a statement or `COMMIT`. Stores the result in `effect`, or marks the session as
    /// blocked on a lock.
    fn execute(&mut self, call: Rc<Call>, effect: &mut Effect) {
        let index = call.step.session;
        let txn = self.sessions[index].txn.unwrap();
        let commits = self.sessions[index].is_autocommit || call.statement.is_none();
        let releases = call.statement.is_none() && self.engine.savepoint_count(txn) > 0;
        let mut result = self.run_statement(&call, txn);
        if commits && result.is_ok() {
            let choose = &mut |choice, bound| {
                assert_ne!(choice, Choice::Yield, "a commit cannot pause");
                self.decisions.choose(choice, bound)
            };
            result = self.engine.check_commit(txn, Some(choose)).and(result);
        }
        match result {
            Ok(answer) => self.finish(&call, Ok(answer), effect),
            Err(Interrupt::Failed(error)) => self.finish(&call, Err(error), effect),
            Err(Interrupt::Yielded) => unreachable!("no statement is told to pause"),
            Err(Interrupt::Waiting(_)) => {
                self.sessions[index].waiting = Some(call);
                self.check_deadlock(txn, releases, effect);
            }
        }
    }

    /// Fails a transaction that has begun to wait, if it is in a deadlock. A `COMMIT` that `releases`
    /// savepoints restarts the waits for them, so such a waiter may find the deadlock first.
    fn check_deadlock(&mut self, txn: TxnId, releases: bool, effect: &mut Effect) {
        let is_rival = |other: &TxnId| {
            releases
                && self.engine.blocker(*other) == Some(txn)
                && self.engine.clone().detect_deadlock(*other, None).is_some()
        };
        let rival = self.sessions.iter().filter_map(|session| session.txn).find(is_rival);
        let first = rival.filter(|_| self.decisions.is_overtaken()).unwrap_or(txn);
        if let Some((victim, error)) = self.engine.detect_deadlock(first, None) {
            let call = self.take_waiting(victim);
            self.finish(&call, Err(error), effect);
        }
    }

    fn take_waiting(&mut self, txn: TxnId) -> Rc<Call> {
        let session = self.sessions.iter_mut().find(|own| own.txn == Some(txn)).unwrap();
        session.waiting.take().expect("the session has a blocked statement")
    }

    /// Stores a statement's result in `effect`, and ends its transaction if it is the last one.
    fn finish(&mut self, call: &Call, mut result: Result<String, Error>, effect: &mut Effect) {
        let index = call.step.session;
        if self.sessions[index].is_autocommit || call.statement.is_none() {
            result = self.end(index, result.is_ok()).and(result);
        }
        effect.answers[index] = Some(result.unwrap_or_else(|error| format!("!{}", error.code)));
    }

    /// Runs a statement and returns its formatted result. A statement that already ran and then
    /// blocked in its commit is not run again.
    fn run_statement(&mut self, call: &Rc<Call>, txn: TxnId) -> Result<String, Interrupt> {
        let session = &self.sessions[call.step.session];
        let Some(statement) = &call.statement else { return Ok("0".into()) };
        if let Some((_, answer)) = session.history.last().filter(|(own, _)| Rc::ptr_eq(own, call)) {
            return Ok(answer.clone());
        }
        let choose = &mut |choice, bound| self.decisions.choose(choice, bound);
        let chooser = call.step.visits_children.then_some(choose as _);
        let outcome = self.engine.execute(txn, statement, &call.environment, chooser)?;
        let answer = call.answer(&outcome);
        self.has_written_freed_key |= self.reuses_any_key(session, &outcome.changes);
        let updates = outcome.changes.into_iter().filter(|change| change.before.is_some());
        self.moved.extend(updates.filter_map(|change| change.after));
        let session = &mut self.sessions[call.step.session];
        session.savepoints.resize(self.engine.savepoint_count(txn), session.history.len());
        match statement.savepoint_verb() {
            None => session.history.push((Rc::clone(call), answer.clone())),
            Some(SavepointVerb::RollBackTo) => {
                session.history.truncate(*session.savepoints.last().unwrap());
            }
            Some(_) => {}
        }
        Ok(answer)
    }

    /// Commits or rolls back the transaction of a session.
    fn end(&mut self, session: usize, commits: bool) -> Result<(), Error> {
        let session = std::mem::take(&mut self.sessions[session]);
        let txn = session.txn.unwrap();
        if commits {
            let changes = self.engine.prepare(txn)?.rows;
            self.has_reused_key |= self.reuses_any_key(&session, &changes);
            self.has_removed_freed_parent |= self.removes_freed_parent(&session, &changes);
            for other in self.sessions.iter_mut().filter(|other| other.txn.is_some()) {
                other.concurrent.extend_from_slice(&changes);
            }
            self.committed.push(session.history);
            self.engine.commit(txn, Some(self.committed.len() as CommitNumber));
        } else {
            self.engine.rollback(txn);
        }
        Ok(())
    }

    fn reuses_any_key(&self, session: &Session, changes: &[RowChange]) -> bool {
        changes.iter().any(|own| session.concurrent.iter().any(|old| self.reuses_key(own, old)))
    }

    /// Whether `new` gives a row a unique key that another row had before `old`.
    fn reuses_key(&self, new: &RowChange, old: &RowChange) -> bool {
        let (Some(after), Some(before)) = (&new.after, &old.before) else { return false };
        let table = &self.schema.tables()[new.table];
        let is_equal = |column: &usize| {
            !after[*column].is_null() && after[*column].normalized() == before[*column].normalized()
        };
        new.table == old.table
            && new.id != old.id
            && table.unique.iter().any(|index| table.lookups[index.lookup].iter().all(is_equal))
    }

    fn removes_freed_parent(&self, session: &Session, changes: &[RowChange]) -> bool {
        self.schema.foreign_keys().iter().any(|key| {
            let freed = removed_values(&session.concurrent, key.table, &key.columns);
            let removed = removed_values(changes, key.parent, &key.parent_columns);
            removed.iter().any(|values| freed.contains(values))
        })
    }

    /// Resumes the statements that are no longer blocked on a lock.
    fn resume(&mut self, effect: &mut Effect) {
        let mut ready: Vec<Rc<Call>> = Vec::new();
        loop {
            while let Some(txn) = self.engine.next_ready() {
                ready.push(self.take_waiting(txn));
            }
            if ready.len() > 1 {
                effect.is_race |= ready.iter().any(|call| !call.step.takes_one_lock);
                ready.rotate_left(usize::from(self.decisions.is_overtaken()));
            }
            if ready.is_empty() {
                return;
            }
            self.execute(ready.remove(0), effect);
        }
    }
}

impl Database for Model {
    fn step(&mut self, step: &Step) -> Effect {
        self.now += NANOS_PER_STEP;
        let mut effect = Effect::default();
        let session = &mut self.sessions[step.session];
        let txn = *session.txn.get_or_insert_with(|| {
            session.is_autocommit = step.begins.is_none();
            self.engine.begin(step.begins.unwrap_or(self.level))
        });
        if step.sql == "ROLLBACK" {
            self.end(step.session, false).unwrap();
            effect.answers[step.session] = Some("0".into());
        } else {
            self.start(step, txn, &mut effect);
        }
        self.resume(&mut effect);
        effect
    }
}

/// Returns the keys in some columns that changes have taken from a table's rows. None has a NULL.
fn removed_values(changes: &[RowChange], table: usize, columns: &[usize]) -> Vec<Vec<Value>> {
    let values =
        |row: &Row| columns.iter().map(|column| row[*column].normalized()).collect::<Vec<_>>();
    let mut removed = Vec::new();
    for change in changes.iter().filter(|change| change.table == table) {
        let after = change.after.as_ref().map(values);
        let before = change.before.as_ref().map(values);
        removed.extend(before.filter(|before| after.as_ref() != Some(before)));
    }
    removed.retain(|key| !key.iter().any(Value::is_null));
    removed
}

fn is_error(answer: &str) -> bool {
    answer.starts_with('!')
}

/// Converts a statement's parameters from SQL literals to the engine's named values.
fn fields(step: &Step) -> Fields {
    let mut fields = Fields::default();
    for (index, literal) in step.parameters.iter().enumerate() {
        let value = match literal.as_str() {
            "NULL" => continue,
            "true" | "false" => Scalar::Bool(literal == "true"),
            _ => match unquoted(literal) {
                Some(text) => Scalar::Text(Symbol::new(&text)),
                None => Scalar::Int(literal.parse().unwrap()),
            },
        };
        fields.set(Symbol::new(&format!("p{index}")), value);
    }
    fields
}

/// Whether the transactions in `left` reproduce their recorded results in some serial order. The
/// last `fixed` of them are not reordered.
fn search(engine: &Engine, left: &[&History], fixed: usize, number: CommitNumber) -> bool {
    let tries = |index: usize| {
        let mut engine = engine.clone();
        let mut rest = left.to_vec();
        let txn = engine.begin(Isolation::Serializable);
        let repeats = |(call, answer): &(Rc<Call>, String)| {
            let statement = call.statement.as_ref().expect("a history has only statements");
            let outcome = engine.execute(txn, statement, &call.environment, None);
            outcome.is_ok_and(|outcome| call.answer(&outcome) == *answer)
        };
        rest.remove(index).iter().all(repeats) && engine.check_commit(txn, None).is_ok() && {
            engine.prepare(txn).expect("a transaction that runs alone commits");
            engine.commit(txn, Some(number));
            search(&engine, &rest, fixed, number + 1)
        }
    };
    left.is_empty() || (0..left.len().saturating_sub(fixed).max(1)).any(tries)
}
