//! Runs a transaction's operations against the database's contents.
//!
//! ```text
//!   once_per key known? ──yes──▶ the stored result
//!        │ no
//!   operations, in order ──refusal──▶ only the key and the refusal are stored
//!        └──▶ changes: rows · captured changes · outbox events · a saga · the key
//! ```
//!
//! Execution changes nothing: it returns the changes for the log. Later operations see the rows that
//! earlier ones wrote. The diagram shows a serial transaction; a session runs the same operations one
//! by one, and stores no refusal.

mod captures;
mod local;
mod rows;

pub(crate) use local::run_local;

use super::state::Data;
use crate::{
    base::symbol::LOG_POSITION,
    protocols::system::{
        components::{Ctx, counting::perform_control, model},
        model::{
            Model,
            control::{Caught, Frames, Moment},
            messages::{
                ReplyTo, Response,
                database::{Committed, SagaUpdate, Transaction, TransactionKind},
                database_log::{Change, FeedItem, Key, Row, SagaRow, StoredResult},
            },
            op::Op,
            values::{
                Commit, Context, EventKind, Reason, Shared, TOKEN, VERSION, id_of, qualified,
            },
        },
        prelude::*,
    },
};
use local::{assigned, require, sum};

/// Returns the changes to log as `commit`, and the response.
pub(super) fn execute(
    data: &Data,
    Transaction { ops, context, kind, .. }: Transaction,
    by: ReplyTo,
    commit: Commit,
    ctx: &mut Ctx<'_>,
) -> (Vec<Change>, Response) {
    let mut execution = Execution::new(data, context, commit, ctx);
    if ops.iter().any(|op| matches!(op, Op::Control(_))) {
        execution.moment = Moment::new(id_of(&by), ctx);
    }
    if let TransactionKind::Saga(update) = kind {
        return match execution.advance_saga(*update) {
            Ok(()) => execution.run(&ops, ctx),
            Err(response) => (Vec::new(), response),
        };
    }
    let Some((&Op::Once { handler, field, undoes }, rest)) = ops.split_first() else {
        return execution.run(&ops, ctx);
    };
    let Some(value) = execution.result.context.fields.get(field) else {
        return (Vec::new(), Response::Refused(Reason::BadField));
    };
    if let Some(decided) = execution.decide((handler, value), undoes, by.request()) {
        return decided;
    }
    let (mut changes, response) = execution.run(rest, ctx);
    if !matches!(response, Response::Refused(reason) if reason.is_transient()) {
        let stored = StoredResult { by: Some(by.request()), response: response.clone() };
        changes.push(Change::OnceKey((handler, value), stored.into()));
    }
    (changes, response)
}

/// Converts a stored response into the response to a duplicate.
fn duplicate(stored: &Response) -> Response {
    match stored {
        Response::Committed(result) => Response::Duplicate(Ok(result.context.clone())),
        Response::Done(context) => Response::Duplicate(Ok(context.clone())),
        Response::Refused(reason) => Response::Duplicate(Err(*reason)),
        other => other.clone(),
    }
}

pub(super) struct Execution<'a> {
    data: &'a Data,
    model: &'a Model,
    pub(super) result: Committed,
    pub(super) changes: Vec<Change>,
    /// The version of its row that a session's operation sees, instead of the latest.
    #[expect(clippy::option_option, reason = "the row may have no visible version")]
    pub(super) visible: Option<Option<Row>>,
    /// The id that a session's `Outbox` took when it ran.
    pub(super) outbox_id: u64,
    moment: Moment,
}

impl<'a> Execution<'a> {
    /// A commit with the index 0 stands for one whose position is not yet known.
    pub(super) fn new<'c: 'a>(
        data: &'a Data,
        context: Context,
        commit: Commit,
        ctx: &mut Ctx<'c>,
    ) -> Self {
        let at = ctx.now();
        let sagas = Vec::new();
        Self {
            data,
            model: model(ctx),
            result: Committed {
                context,
                commit,
                at,
                row_change: None,
                sagas,
                is_ordered_by_commit: false,
            },
            changes: Vec::new(),
            visible: None,
            outbox_id: 0,
            moment: Moment { now: 0, entropy: 0 },
        }
    }

    fn run(mut self, ops: &[Op], ctx: &mut Ctx<'_>) -> (Vec<Change>, Response) {
        let mut frames = Frames::default();
        let mut next = 0;
        while let Some(op) = ops.get(next) {
            let result = if let Op::Control(control) = op {
                self.moment = self.moment.advanced();
                let fields = &mut self.result.context.fields;
                perform_control(&mut frames, control, &mut next, fields, self.moment, ctx)
            } else {
                self.perform(op)
            };
            match result {
                Ok(()) => next += 1,
                Err(reason) => {
                    if frames.catch(reason, &mut next, &mut self.result.context) == Caught::No {
                        return (Vec::new(), Response::Refused(reason));
                    }
                }
            }
        }
        self.finish()
    }

    pub(super) fn finish(mut self) -> (Vec<Change>, Response) {
        if self.changes.is_empty() {
            return (Vec::new(), Response::Done(self.result.context));
        }
        self.result.context.depend_on(self.result.commit);
        (self.changes, Response::Committed(Shared::new(self.result)))
    }

    /// Returns the result of a transaction that must not run: a duplicate, or an undo whose action
    /// has not taken effect. Such an undo blocks the action.
    pub(super) fn decide(
        &self,
        key: Key,
        undoes: Option<Symbol>,
        by: (NodeId, CallId),
    ) -> Option<(Vec<Change>, Response)> {
        if let Some(stored) = self.data.once_keys.get(&key) {
            let is_own_retry = stored.by == Some(by);
            let response =
                if is_own_retry { stored.response.clone() } else { duplicate(&stored.response) };
            return Some((Vec::new(), response));
        }
        let action = (undoes?, key.1);
        let mut changes = match self.data.once_keys.get(&action).map(|stored| &stored.response) {
            Some(Response::Refused(_)) => Vec::new(),
            Some(_) => return None,
            None => {
                let blocked =
                    StoredResult { by: None, response: Response::Refused(Reason::Undone) };
                vec![Change::OnceKey(action, blocked.into())]
            }
        };
        let response = Response::Duplicate(Ok(self.result.context.clone()));
        let stored = StoredResult { by: Some(by), response: response.clone() };
        changes.push(Change::OnceKey(key, stored.into()));
        Some((changes, response))
    }

    /// Stores a saga's progress, or returns the response to a fenced or repeated update.
    pub(super) fn advance_saga(
        &mut self,
        SagaUpdate { saga, is_completed }: SagaUpdate,
    ) -> Result<(), Response> {
        match self.data.sagas.get(&saga.id).filter(|stored| stored.epoch == saga.epoch) {
            None => return Err(Response::Refused(Reason::Fenced)),
            Some(stored) if stored.sequence >= saga.sequence => return Err(Response::Ok),
            Some(_) => {}
        }
        let saga = Box::new(SagaRow { updated_at: self.result.at, ..saga });
        self.changes.push(match is_completed {
            Some(is_completed) => Change::SagaEnded { saga, is_completed },
            None => Change::SagaUpdated(saga),
        });
        Ok(())
    }

    pub(super) fn perform(&mut self, op: &Op) -> Result<(), Reason> {
        let fields = &self.result.context.fields.clone();
        match *op {
            Op::Read(table) | Op::Lock(table) => {
                let row = self.existing(table)?;
                self.load(table, &row);
                self.inherit_basis(table)?;
            }
            Op::Insert(table, ref values) => match self.find(table)? {
                Some(_) => return Err(Reason::AlreadyExists),
                None => self.write(table, assigned(fields.clone(), values, fields)?, "inserted")?,
            },
            Op::Update(table, ref values) => {
                let row = assigned(self.existing(table)?, values, fields)?;
                self.write(table, row, "updated")?;
            }
            Op::Upsert(table, ref values) => {
                let row = self.find(table)?;
                let verb = if row.is_some() { "updated" } else { "inserted" };
                let row = assigned(row.unwrap_or_else(|| fields.clone()), values, fields)?;
                self.write(table, row, verb)?;
            }
            Op::Delete(table) => {
                let row = self.existing(table)?;
                self.write(table, row, "deleted")?;
            }
            Op::Add { table: Some(table), field, by, min, max } => {
                let row = self.existing(table)?;
                let value =
                    sum(row.get(field).or(Some(Scalar::Int(0))), by.evaluate(fields), min, max)?;
                self.write(table, row.with(field, value), "updated")?;
            }
            Op::Require { table: Some(table), field, is } => {
                require(self.existing(table)?.get(field), is, fields)?;
            }
            Op::Set(_) | Op::Add { .. } | Op::Require { .. } => {
                run_local(op, &mut self.result.context.fields)?;
            }
            Op::Append { stream, ref set, expected_version } => {
                let row = self.existing(stream)?;
                if expected_version && row.get(*VERSION) != fields.get(*VERSION) {
                    return Err(Reason::Conflict);
                }
                self.write(stream, assigned(row, set, fields)?, "appended")?;
            }
            Op::Outbox { feed, topic, name } => {
                let event = Shared::new(self.result.event(topic, name, self.changes.len()));
                self.changes.push(Change::Feed(
                    feed,
                    FeedItem { event, row: None, outbox_id: self.outbox_id },
                ));
            }
            Op::Owe { topic, name, step, is_exact } => self.owe(topic, name, step, is_exact),
            Op::Fence { lease, key } => self.fence(lease, key)?,
            Op::Fields(ref fields) => self.replace_fields(fields),
            Op::Row(table, ref op) => self.perform_on_row(table, op)?,
            Op::StartSaga(definition) => self.start_saga(definition),
            Op::Once { .. }
            | Op::Sql(_)
            | Op::Query(_)
            | Op::Control(_)
            | Op::Wire(_)
            | Op::Begin => {
                unreachable!("the caller handles these operations")
            }
        }
        Ok(())
    }

    fn owe(&mut self, topic: Symbol, name: Symbol, step: u16, is_exact: bool) {
        let mut event = self.result.owed_event(topic, name, step);
        if !is_exact {
            event.context.fields.remove(*VERSION);
            event.context.fields.remove(*LOG_POSITION);
            event.kind = EventKind::Change;
        }
        self.changes.push(Change::Owed(Shared::new(event)));
    }

    fn key(&self, table: Symbol) -> Result<Key, Reason> {
        let value = self.result.context.fields.get(self.model.table(table).key);
        Ok((table, value.ok_or(Reason::BadField)?))
    }

    /// Returns the row as this transaction sees it, including a deleted one.
    fn latest(&self, wanted: Key) -> Option<&Row> {
        let written = self.changes.iter().rev().find_map(|change| match change {
            Change::Row { key, row, .. } if *key == wanted => Some(row),
            _ => None,
        });
        written.or_else(|| {
            self.visible.as_ref().map_or_else(|| self.data.rows.get(&wanted), Option::as_ref)
        })
    }

    fn find(&mut self, table: Symbol) -> Result<Option<Fields>, Reason> {
        let key = self.key(table)?;
        let model = self.model.table(table);
        let Some(Row { fields, is_deleted, position, .. }) = self.latest(key).cloned() else {
            let initial = |columns: &Fields| {
                [(model.key, key.1)]
                    .into_iter()
                    .chain(columns.iter())
                    .chain([(*VERSION, Scalar::Int(0))])
                    .collect()
            };
            return Ok(model.initial.as_ref().map(initial));
        };
        if position.index > 0 {
            self.result.context.depend_on(Commit { position, ..self.result.commit });
        }
        Ok((!is_deleted).then_some(fields))
    }

    /// Makes a reader depend on the commits that led to a row's last write.
    fn inherit_basis(&mut self, table: Symbol) -> Result<(), Reason> {
        let basis = self.latest(self.key(table)?).map(|row| row.basis.clone());
        self.result.context.depend_on_all(&basis.unwrap_or_default());
        Ok(())
    }

    fn existing(&mut self, table: Symbol) -> Result<Fields, Reason> {
        self.find(table)?.ok_or(Reason::NotFound)
    }

    /// Copies a row into the handler's fields.
    fn load(&mut self, table: Symbol, row: &Fields) {
        let columns = &self.model.table(table).columns;
        let fields = &mut self.result.context.fields;
        for (name, value) in row.iter() {
            if columns.contains(&name) || fields.get(name).is_none() {
                fields.set(name, value);
            }
        }
        if fields == row {
            *fields = row.clone(); // Shares the memory, since the log keeps both.
        }
    }

    fn write(&mut self, table: Symbol, fields: Fields, verb: &str) -> Result<(), Reason> {
        let key = self.key(table)?;
        let model = self.model.table(table);
        let is_postgresql = self.model.databases[model.database].settings.is_postgresql();
        let latest = self.latest(key).filter(|row| !(row.is_deleted && is_postgresql));
        let version = latest.map_or(0, Row::version);
        let fields = fields.with(*VERSION, Scalar::Int(version + 1));
        self.load(table, &fields);
        let is_deleted = verb == "deleted";
        self.result.row_change =
            Some(if is_deleted { EventKind::Deletion } else { EventKind::Change });
        self.result.is_ordered_by_commit = is_postgresql;
        if is_deleted && is_postgresql {
            self.capture(&model.captures, key, &Fields::default().with(model.key, key.1), verb);
        } else {
            self.capture(&model.captures, key, &fields, verb);
        }
        // An application's own events carry the version, even if it has started again.
        self.result.is_ordered_by_commit = false;
        let position = self.result.commit.position;
        let basis = self.result.context.basis.clone();
        let row = Row { fields, is_deleted, position, basis };
        let event = qualified(table, verb);
        let fields = self.result.context.fields.clone();
        self.changes.push(Change::Row { key, row, event, fields });
        Ok(())
    }

    fn fence(&mut self, lease: Symbol, key: Symbol) -> Result<(), Reason> {
        let fields = &self.result.context.fields;
        let key = (lease, fields.get(key).ok_or(Reason::BadField)?);
        let token = fields.get(*TOKEN).and_then(Scalar::as_int).ok_or(Reason::BadField)?;
        match self.data.fencing_tokens.get(&key) {
            Some(&highest) if highest > token => return Err(Reason::Fenced),
            Some(&highest) if highest == token => {}
            _ => self.changes.push(Change::FencingToken(key, token)),
        }
        Ok(())
    }

    fn start_saga(&mut self, definition: usize) {
        let Committed { commit, at, .. } = self.result;
        let mut context = self.result.context.clone();
        context.depend_on(commit);
        let id = id_of(&(commit, self.changes.len()));
        let progress = self.model.sagas[definition].plan.start();
        let saga =
            SagaRow { id, definition, context, progress, epoch: 0, sequence: 0, updated_at: at };
        self.result.sagas.push(saga.clone());
        self.changes.push(Change::SagaStarted(saga.into()));
    }
}
