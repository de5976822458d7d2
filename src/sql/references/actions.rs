//! Runs one check of a foreign key, as a plan over one table that its schema has prepared.
//!
//! ```text
//!   new reference         SELECT FROM parent WHERE key = new FOR KEY SHARE    must find a row
//!   NO ACTION, RESTRICT   SELECT FROM child WHERE key = old FOR KEY SHARE     must find none
//!   CASCADE, SET …        DELETE or UPDATE child WHERE key = old
//! ```
//!
//! Referencing rows are found with a new snapshot at every level, so that none is left behind.
//! The host chooses the row order and the pauses of a cascade, as it does for any other write.
//! It also chooses which referencing row a check meets first, if one of them is locked.

use super::Check;
use crate::sql::{
    Choice, Chooser, Error, ForeignKey, Interrupt, ReferentialAction, Row, Schema, Table, TxnId,
    Value,
    choice::reborrow,
    plan::{Access, Change, LockMode, Plan, Source, Write},
    prelude::*,
    run::Context,
};

const SLOT: usize = 1;

/// The queries and writes of one foreign key. Their parameters are the key's values, followed in
/// `on_update` by its new values.
#[derive(Debug)]
pub(in crate::sql) struct ReferencePlans {
    parents: Select,
    children: Select,
    /// These are `None` for an action that only checks.
    on_delete: Option<Write>,
    on_update: Option<Write>,
}

/// Selects and locks the rows whose columns equal the first parameters.
fn matching((table, columns, lookup): (usize, &[usize], Option<usize>), mode: LockMode) -> Select {
    let values: Vec<Expr> = (0..columns.len()).map(Expr::Parameter).collect();
    let equal = |(column, value): (&usize, &Expr)| {
        Expr::Call(Function::EQUAL, vec![Expr::Column((SLOT, *column)), value.clone()])
    };
    let filters = columns.iter().zip(&values).map(equal).collect();
    let access = lookup.map_or(Access::Scan, |lookup| Access::Index(lookup, values));
    let source =
        Source { slot: SLOT, origin: Origin::Table(table), access, left_join: None, filters };
    Select { sources: vec![source], locking: Some(Locking::waiting(mode)), ..Select::default() }
}

impl ReferencePlans {
    /// `table` is the referencing one.
    pub(in crate::sql) fn new(key: &ForeignKey, table: &Table) -> Self {
        use ReferentialAction::{Cascade, NoAction, Restrict, SetDefault, SetNull};
        let children = |mode| matching((key.table, &key.columns, key.lookup), mode);
        let write = |action: ReferentialAction, is_update: bool| {
            let select = Box::new(children(LockMode::Update));
            let targets = if is_update { &key.columns } else { &key.cleared_columns };
            let assignment = |(position, &column): (usize, &usize)| match action {
                Cascade => (column, Expr::Parameter(targets.len() + position)),
                SetDefault => (column, table.columns[column].default.clone()),
                _ => (column, Expr::Constant(Value::Null)),
            };
            let change = match action {
                NoAction | Restrict => return None,
                Cascade if !is_update => Change::Delete(select),
                Cascade | SetNull | SetDefault => {
                    Change::Update(select, targets.iter().enumerate().map(assignment).collect())
                }
            };
            Some(Write { table: key.table, slot: SLOT, change, returning: Vec::new() })
        };
        let parent = (key.parent, &key.parent_columns[..], Some(key.parent_lookup));
        Self {
            parents: matching(parent, LockMode::KeyShare),
            children: children(LockMode::KeyShare),
            on_delete: write(key.on_delete, false),
            on_update: write(key.on_update, true),
        }
    }
}

fn values_of(row: &Row, columns: &[usize]) -> Vec<Value> {
    columns.iter().map(|column| row[*column].clone()).collect()
}

fn violation(verbs: &str, table: Symbol, key: &ForeignKey) -> Interrupt {
    let message =
        format!("{verbs} on table \"{table}\" violates foreign key constraint \"{}\"", key.name);
    Error::new("23503", message).into()
}

impl Store {
    pub(super) fn run_check(
        &mut self,
        id: TxnId,
        schema: &Schema,
        Check { key, change, action }: &Check,
        chooser: &mut Chooser<'_>,
    ) -> Result<(), Interrupt> {
        use ReferentialAction::{NoAction, Restrict};
        let plans = &schema.reference_plans[*key];
        let key = &schema.foreign_keys()[*key];
        let name = schema.tables()[change.table].name;
        let Some(action) = *action else {
            let newest = self.chain(Target::Row(change.table, change.id)).last();
            let newest = newest.and_then(|version| version.row.as_ref());
            let row = change.after.as_ref().expect("a deleted row references nothing");
            let values = values_of(row, &key.columns);
            // A snapshot may show two parents: the transaction's own, and an older one whose key has
            // since changed. PostgreSQL meets the older one first, and fails on it.
            let is_met = !newest.is_some_and(|newest| Row::ptr_eq(newest, row))
                || self.finds(id, schema, &plans.parents, &values, 2, &mut None)?;
            return if is_met { Ok(()) } else { Err(violation("insert or update", name, key)) };
        };
        self.use_latest_snapshot(id);
        let before = change.before.as_ref().expect("a new row is not referenced");
        let mut values = values_of(before, &key.parent_columns);
        if action == NoAction && self.finds(id, schema, &plans.parents, &values, 1, &mut None)? {
            return Ok(());
        }
        if matches!(action, NoAction | Restrict) {
            let can_wait = chooser.is_some() && self.can_wait_for_child(id, key, &values);
            let chooser = if can_wait { chooser } else { &mut None };
            let is_referenced = self.finds(id, schema, &plans.children, &values, 1, chooser)?;
            return if is_referenced {
                Err(violation("update or delete", name, key))
            } else {
                Ok(())
            };
        }
        values.extend(change.after.iter().flat_map(|after| values_of(after, &key.parent_columns)));
        let write = if change.after.is_some() { &plans.on_update } else { &plans.on_delete };
        let write = write.as_ref().expect("the other actions write");
        self.with_run(id, schema, &values, chooser, &|run| Ok(run.write(write)?.count)).map(drop)
    }

    /// Whether the order of referencing rows matters to a check. It keeps its order after a wait.
    fn can_wait_for_child(&self, id: TxnId, key: &ForeignKey, values: &[Value]) -> bool {
        let references = |row: &Row| {
            let mut pairs = key.columns.iter().zip(values);
            pairs.all(|(column, value)| row[*column].normalized() == value.normalized())
        };
        self.txn(id).replay.row_order.is_some() || self.is_any_row_taken(id, key.table, &references)
    }

    /// Locks at most `limit` rows, without a pause.
    fn finds(
        &mut self,
        id: TxnId,
        schema: &Schema,
        select: &Select,
        values: &[Value],
        limit: usize,
        chooser: &mut Chooser<'_>,
    ) -> Result<bool, Interrupt> {
        let mut choose_order = chooser.as_mut().map(|choose| {
            move |choice, bound| if choice == Choice::RowOrder { choose(choice, bound) } else { 0 }
        });
        let mut chooser: Chooser<'_> = choose_order.as_mut().map(|choose| choose as _);
        let count = self.with_run(id, schema, values, &mut chooser, &|run| {
            Ok(run.rows(select, limit)?.len() as u64)
        })?;
        Ok(count > 0)
    }

    /// `count` returns the number of rows that it has found or written.
    fn with_run(
        &mut self,
        id: TxnId,
        schema: &Schema,
        parameters: &[Value],
        chooser: &mut Chooser<'_>,
        count: &dyn Fn(&mut Run<'_>) -> Result<u64, Interrupt>,
    ) -> Result<u64, Interrupt> {
        let txn = self.txn_mut(id);
        let now = txn.now.clone().unwrap_or(Value::Null);
        let work = txn.checks_mut().work;
        let entropy = u64::from(id.0) << 32 | work;
        let context =
            Context { tables: schema.tables(), txn: id, parameters, entropy, ..Context::new(now) };
        let plan = Plan { last_slot: SLOT, ..Plan::default() };
        let mut run = Run::new(&plan, context, self);
        (run.work, run.chooser) = (work, reborrow(chooser));
        let count = count(&mut run)?;
        let work = run.work;
        self.txn_mut(id).checks_mut().work = work;
        Ok(count)
    }
}
