//! Compiles database actions into transactions.
//!
//! ```text
//!   Transaction([Insert("orders", …), Outbox(…)]) ──▶ [Once, Insert, Outbox] on the database of `orders`
//! ```
//!
//! The tables decide a transaction's database. The outbox, sagas and `once_per` keys are in the
//! service's own, so a transaction that uses them can write no other.

use super::{
    Compiler, STORAGE_ATTEMPTS,
    control::{Code, Runs, is_control},
    handlers::Scope,
};
use crate::{
    base::{symbol::Symbol, text::source::Span},
    protocols::system::{
        model::{
            InstructionKind, StatementRole,
            control::Control,
            op::Op,
            route::{Pick, Route},
            values::{Shared, VERSION},
        },
        settings::{Action, Assignments, place::Place},
    },
    sql::Statement,
};

/// The maximum number of operations in a transaction.
const OPS_MAX: usize = 64;

/// A transaction that is being compiled.
#[derive(Default)]
pub(super) struct Draft {
    pub(super) ops: Vec<Op>,
    /// Its database, and a description of what decided that.
    pub(super) database: Option<(usize, String)>,
}

impl Draft {
    /// Starts the operations of one request, which may be part of an open transaction.
    pub(super) fn within(scope: &Scope<'_>) -> Self {
        let database =
            scope.transaction.as_ref().map(|open| (open.database, "the transaction".to_owned()));
        Self { ops: Vec::new(), database }
    }
}

impl Code for Draft {
    fn len(&self) -> usize {
        self.ops.len()
    }

    fn push(&mut self, control: Control) -> usize {
        self.ops.push(Op::Control(control));
        self.ops.len() - 1
    }

    fn replace(&mut self, index: usize, control: Control) {
        self.ops[index] = Op::Control(control);
    }

    fn add_query<'a>(
        &mut self,
        compiler: &mut Compiler<'a>,
        text: &str,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<Shared<Statement>> {
        compiler.add_query(text, self, scope, place)
    }

    fn add_list<'a>(
        &mut self,
        compiler: &mut Compiler<'a>,
        actions: &[Action],
        _: Runs,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) {
        compiler.add_ops(actions, self, scope, place);
    }
}

pub(super) fn is_database_action(action: &Action) -> bool {
    use Action::*;
    is_keyed_write(action)
        || matches!(
            action,
            Sql(_) | Lock(_) | Read(_) | ReadStandby(_) | Require { table: Some(_), .. } | Fence(_)
        )
}

fn is_keyed_write(action: &Action) -> bool {
    use Action::*;
    matches!(
        action,
        Transaction(_)
            | Insert(..)
            | Update(..)
            | Upsert(..)
            | Delete(_)
            | Add { table: Some(_), .. }
            | Append { .. }
            | Outbox(..)
            | Saga { .. }
    )
}

impl<'a> Compiler<'a> {
    /// Compiles a `Transaction`, or a single database action as a transaction of its own.
    pub(super) fn transaction(
        &mut self,
        action: &Action,
        scope: &mut Scope<'a>,
        place: Place<'_>,
        is_certain: bool,
    ) -> Option<InstructionKind> {
        let is_standby_read = matches!(action, Action::ReadStandby(_));
        let mut draft = if is_standby_read { Draft::default() } else { Draft::within(scope) };
        let errors = self.errors.len();
        let may_write = self.may_write(action, scope);
        self.add_once(is_certain && may_write, &mut draft, scope, place);
        match *action {
            Action::Transaction(ref actions) => {
                self.add_ops(actions, &mut draft, scope, place.item(0));
            }
            Action::ReadStandby(table) => {
                _ = self.add_op(&Action::Read(table), &mut draft, scope, place);
            }
            _ => _ = self.add_op(action, &mut draft, scope, place),
        }
        if draft.database.is_none() && self.errors.len() == errors {
            self.use_own_database("a transaction without a table", &mut draft, scope, place.span());
        }
        if scope.transaction.is_none() && draft.ops.iter().any(Op::sets_isolation) {
            let message = "`SET TRANSACTION` has no effect outside a `Transaction`";
            self.error(place.span(), message, "make it the first action of the `Transaction`");
        }
        let is_savepoint = |op: &Op| matches!(op, Op::Sql(sql) if sql.savepoint_verb().is_some());
        if scope.transaction.is_none() && draft.ops.iter().any(is_savepoint) {
            let help = "put it into a `Transaction`, or nest one `Transaction` in another";
            self.error(place.span(), "a savepoint needs a transaction", help);
        }
        self.finish_transaction(draft, is_standby_read, scope)
    }

    pub(super) fn may_write(&self, action: &Action, scope: &Scope<'_>) -> bool {
        match action {
            Action::Sql(text) => {
                self.resolve(text, scope).is_ok_and(|(_, it)| !it.writes().is_empty())
            }
            _ => is_keyed_write(action),
        }
    }

    pub(super) fn add_once(
        &mut self,
        is_eligible: bool,
        draft: &mut Draft,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) {
        if let Some(once) = self.take_once(is_eligible, scope, place) {
            self.use_own_database("`once_per`", draft, scope, place.span());
            draft.ops.push(once);
        }
    }

    /// Returns the insertion of the handler's `once_per` key, if this transaction is to make it.
    pub(super) fn take_once(
        &mut self,
        is_eligible: bool,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<Op> {
        let (field, undoes) = scope.once.take_if(|_| is_eligible && scope.transaction.is_none())?;
        if scope.is_once_partial {
            let message = "the `once_per` key may already have committed in a branch";
            let help =
                "put the `If` inside one `Transaction`, or write `Transaction([])` before it";
            self.error(place.span(), message, help);
        }
        Some(Op::Once { handler: scope.handler, field, undoes })
    }

    /// Returns the request that runs a draft's operations.
    pub(super) fn finish_transaction(
        &mut self,
        draft: Draft,
        is_standby_read: bool,
        scope: &mut Scope<'a>,
    ) -> Option<InstructionKind> {
        let database = draft.database?.0;
        let is_read = |op: &Op| match op {
            Op::Sql(statement) | Op::Query(statement) => statement.is_plain_read(),
            _ => matches!(
                op,
                Op::Read(_)
                    | Op::Lock(_)
                    | Op::Require { .. }
                    | Op::Set(_)
                    | Op::Add { table: None, .. }
                    | Op::Control(_)
            ),
        };
        let is_repeatable =
            matches!(draft.ops[..], [Op::Once { .. }, ..]) || draft.ops.iter().all(is_read);
        if self.model.schemas[database].is_some() && !is_standby_read {
            let role = if let Some(open) = &mut scope.transaction {
                open.ops.extend(draft.ops.iter().cloned());
                StatementRole::InTransaction
            } else {
                StatementRole::Autocommit
            };
            return Some(self.round_trip(database, draft.ops, role, is_repeatable, scope));
        }
        let group = &mut self.model.databases[database].group;
        group.has_follower_reads |= is_standby_read;
        let members = group.members;
        let route = Route {
            pick: if is_standby_read { Pick::Standby } else { Pick::Leader },
            is_repeatable,
            ..self.storage_route(members, scope.settings.storage_timeout, STORAGE_ATTEMPTS)
        };
        Some(InstructionKind::Transaction { ops: Shared::new(draft.ops), route })
    }

    fn sql_in(
        &mut self,
        text: &str,
        draft: &mut Draft,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<Shared<Statement>> {
        let (database, statement) = self.statement(text, scope, place)?;
        self.use_database(database, "this statement", draft, place.span())?;
        if scope.reads_from == Pick::Standby {
            self.check_standby_read(database, &statement, scope, place);
        }
        scope.last_row = None;
        Some(statement)
    }

    /// Adds the query of a `ForEach`.
    pub(super) fn add_query(
        &mut self,
        text: &str,
        draft: &mut Draft,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<Shared<Statement>> {
        let query = self.sql_in(text, draft, scope, place)?;
        if query.columns().is_empty() {
            let help = "use a `SELECT`, or add `RETURNING`";
            self.error(place.span(), "this statement returns no rows", help);
        }
        draft.ops.push(Op::Query(query.clone()));
        Some(query)
    }

    pub(super) fn add_ops(
        &mut self,
        actions: &[Action],
        draft: &mut Draft,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) {
        if actions.len() > OPS_MAX {
            return self.error(
                place.span(),
                format!("a transaction has at most {OPS_MAX} actions"),
                "split it",
            );
        }
        for (index, action) in actions.iter().enumerate() {
            self.add_op(action, draft, scope, place.item(index));
        }
    }

    /// Converts an action on the handler's own fields. Returns `None` for any other action.
    pub(super) fn local_op(action: &Action) -> Option<Op> {
        match *action {
            Action::Add { table, field, by, min, max } => {
                Some(Op::Add { table, field, by, min, max })
            }
            Action::Require { table, field, is } => Some(Op::Require { table, field, is }),
            Action::Set(ref values) => Some(Op::Set(values.clone())),
            _ => None,
        }
    }

    fn add_op(
        &mut self,
        action: &Action,
        draft: &mut Draft,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<()> {
        let columns = |values: &Assignments| Some(values.names().collect());
        let (table, written, op) = match *action {
            Action::Read(table) => (table, None, Op::Read(table)),
            Action::Lock(table) => (table, None, Op::Lock(table)),
            _ if is_control(action) => return self.control(action, draft, scope, place),
            Action::Insert(table, ref values) => {
                (table, columns(values), Op::Insert(table, values.clone()))
            }
            Action::Update(table, ref values) => {
                (table, columns(values), Op::Update(table, values.clone()))
            }
            Action::Upsert(table, ref values) => {
                (table, columns(values), Op::Upsert(table, values.clone()))
            }
            Action::Delete(table) => (table, Some(Vec::new()), Op::Delete(table)),
            Action::Add { table: Some(table), field, .. } => {
                (table, Some(vec![field]), Self::local_op(action)?)
            }
            Action::Require { table: Some(table), .. } => {
                draft.ops.push(Self::local_op(action)?);
                return self.use_table(table, draft, place);
            }
            _ => return self.add_other_op(action, draft, scope, place),
        };
        self.use_table(table, draft, place)?;
        if let Some(columns) = written {
            if self.model.table(table).stream_topic.is_some() {
                self.error(
                    place.literal(table),
                    format!("`{table}` is a stream"),
                    "change it with `Append`",
                );
            }
            self.add_columns(table, columns, place);
        }
        scope.last_row = Some(table);
        draft.ops.push(op);
        Some(())
    }

    fn add_other_op(
        &mut self,
        action: &Action,
        draft: &mut Draft,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<()> {
        let op = match *action {
            Action::Append { stream, event, ref set, expected_version } => {
                let streams =
                    self.model.tables.iter().filter(|(_, table)| table.stream_topic.is_some());
                self.find(
                    "stream",
                    stream,
                    place,
                    &streams.map(|(name, _)| *name).collect::<Vec<_>>(),
                )?;
                self.use_table(stream, draft, place)?;
                self.add_columns(stream, set.names().collect(), place);
                if expected_version && scope.last_row != Some(stream) {
                    let message = format!("the handler has no version of `{stream}` to expect");
                    let help = format!(
                        "make `Read(\"{stream}\")` the last read before this, or write `expected_version: false`"
                    );
                    self.error(place.span(), message, help);
                }
                scope.last_row = Some(stream);
                draft.ops.push(Op::Append { stream, set: set.clone(), expected_version });
                self.outbox_op(self.model.table(stream).stream_topic?, event, draft, scope, place)?
            }
            Action::Sql(ref text) => Op::Sql(self.sql_in(text, draft, scope, place.item(0))?),
            Action::Outbox(topic, name) => self.outbox_op(topic, name, draft, scope, place)?,
            Action::Fence(lease) => {
                let index = self.find(
                    "lease service",
                    lease,
                    place,
                    &self.settings.leases.names().collect::<Vec<_>>(),
                )?;
                Op::Fence { lease, key: self.model.leases[index].settings.key }
            }
            Action::Saga { ref steps, ref done, ref undone } => {
                self.use_own_database("a saga", draft, scope, place.span())?;
                Op::StartSaga(self.saga(steps, [done, undone], scope, place)?)
            }
            _ => {
                let local = Self::local_op(action);
                if local.is_none() {
                    let message = format!("`{}` cannot be part of a transaction", place.name());
                    self.error(
                        place.span(),
                        message,
                        "only actions on the primary's data commit together; move it outside",
                    );
                }
                local?
            }
        };
        draft.ops.push(op);
        Some(())
    }

    fn outbox_op(
        &mut self,
        topic: Symbol,
        name: Symbol,
        draft: &mut Draft,
        scope: &Scope<'_>,
        place: Place<'_>,
    ) -> Option<Op> {
        self.check_name(name, place.literal(name));
        let database = self.use_own_database("the outbox", draft, scope, place.span())?;
        let Some(feed) = scope.feed else {
            let help =
                "give the service `outbox: Polling(\"50ms\")` or `outbox: Connector(\"name\")`";
            self.error(place.span(), "nothing publishes this service's outbox", help);
            return None;
        };
        self.add_to_feed(feed, database, topic, place).then_some(Op::Outbox { feed, topic, name })
    }

    fn add_columns(&mut self, table: Symbol, columns: Vec<Symbol>, place: Place<'_>) {
        let key = self.model.table(table).key;
        for column in columns {
            if column == *VERSION || column == key {
                let message =
                    format!("`{column}` is the key or the version of `{table}`, and cannot be set");
                self.error(place.literal(column), message, "use another name for this column");
            }
            let known =
                &mut self.model.tables.get_mut(&table).expect("the table was found").columns;
            if !known.contains(&column) {
                known.push(column);
            }
        }
    }

    fn use_table(&mut self, table: Symbol, draft: &mut Draft, place: Place<'_>) -> Option<()> {
        if self.rejects_schema_table(table, place) {
            return None;
        }
        let database = self.database_of(table, place)?;
        self.use_database(database, &format!("`{table}`"), draft, place.literal(table))
    }

    pub(super) fn use_own_database(
        &mut self,
        user: &str,
        draft: &mut Draft,
        scope: &Scope<'_>,
        span: Span,
    ) -> Option<usize> {
        let Some(database) = scope.database else {
            self.error(
                span,
                format!("{user} needs the service's database"),
                "give the service a `database`",
            );
            return None;
        };
        self.use_database(database, user, draft, span).map(|()| database)
    }

    fn use_database(
        &mut self,
        database: usize,
        user: &str,
        draft: &mut Draft,
        span: Span,
    ) -> Option<()> {
        let (first, first_user) = draft.database.get_or_insert_with(|| (database, user.to_owned()));
        if *first == database {
            return Some(());
        }
        let [first, second] = [*first, database].map(|index| self.model.databases[index].name);
        let message = format!(
            "a transaction cannot span two databases: {first_user} is in `{first}`, and {user} in `{second}`"
        );
        self.error(span, message, "use two transactions, an outbox event or a saga");
        None
    }
}
