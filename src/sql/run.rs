//! Runs a plan: the state of one statement, and the evaluation of expressions.
//!
//! ```text
//!   command ──▶ write ──▶ select ──▶ scan ──▶ store
//!                 └─────────┴─────────┴──▶ evaluate ──subquery──▶ select
//! ```
//!
//! Limits: each visited row and each operation is a step, and a statement has `WORK_MAX` of them.

mod choices;
mod folding;
mod incremental;
mod lock;
mod scan;
mod select;
mod write;

pub(crate) use self::incremental::{IncrementalQuery, RowUpdate};

use self::{choices::Need, scan::Scan};
use super::{
    Chooser, CommitNumber, Error, Interrupt, Outcome, Row, Table, TxnId, Value,
    arithmetic::Operator,
    plan::{LockMode, Plan, WhenLocked},
    strings,
    types::rank,
    value::hash_key,
};
use crate::{
    base::{
        digest::StableHasher, fields::spelling::expand_uuid, run_limit::with_text_steps,
        table::StableHashMap,
    },
    sql::prelude::*,
};
use std::{cell::OnceCell, cmp::Ordering, rc::Rc};

pub(super) const WORK_MAX: u64 = 2_000_000;

type Step<T> = Result<T, Interrupt>;

/// What a run reads besides the store.
pub(super) struct Context<'a> {
    pub(super) tables: &'a [Table],
    /// Unused without tables.
    pub(super) txn: TxnId,
    pub(super) inputs: &'a [&'a [Row]],
    pub(super) parameters: &'a [Value],
    pub(super) now: Value,
    pub(super) entropy: u64,
    pub(super) work_max: u64,
}

impl Context<'_> {
    pub(super) fn new(now: Value) -> Self {
        let txn = TxnId(0);
        let work_max = WORK_MAX;
        Self { tables: &[], txn, inputs: &[], parameters: &[], now, entropy: 0, work_max }
    }
}

/// The row in a slot.
#[derive(Clone)]
struct Bound {
    row: Row,
    /// These are 0 unless it is a table's row.
    id: u64,
    number: CommitNumber,
}

impl From<Row> for Bound {
    fn from(row: Row) -> Self {
        Self { row, id: 0, number: 0 }
    }
}

/// The result of a subquery.
struct Answer {
    rows: Vec<Row>,
    /// For `IN`: the values by their hash, which is `None` for NULL.
    members: OnceCell<StableHashMap<Option<u64>, Vec<Value>>>,
}

pub(super) struct Run<'a> {
    plan: &'a Plan,
    context: Context<'a>,
    store: &'a mut Store,
    /// `None` reads as a row of NULLs.
    slots: Vec<Option<Bound>>,
    /// By slot.
    scans: Vec<Option<Scan>>,
    /// By subquery and the values of its outer columns.
    answers: StableHashMap<(usize, Vec<Value>), Rc<Answer>>,
    /// What the write has returned.
    written: Vec<Row>,
    uuid_count: u64,
    pub(super) work: u64,
    newest_read: CommitNumber,
    pub(super) chooser: Chooser<'a>,
    /// The rows that it has tried to insert.
    insert_count: usize,
    /// The rows that it has locked or inserted, and their number when the host was last asked to yield.
    claimed: usize,
    claimed_when_asked: usize,
}

fn truth(value: Option<bool>) -> Value {
    value.map_or(Value::Null, Value::Bool)
}

impl<'a> Run<'a> {
    pub(super) fn new(plan: &'a Plan, context: Context<'a>, store: &'a mut Store) -> Self {
        let slots = vec![None; plan.last_slot + 1];
        let scans = vec![None; plan.last_slot + 1];
        let answers = StableHashMap::default();
        Self {
            plan,
            context,
            store,
            slots,
            scans,
            answers,
            written: Vec::new(),
            uuid_count: 0,
            work: 0,
            newest_read: 0,
            chooser: None,
            insert_count: 0,
            claimed: 0,
            claimed_when_asked: 0,
        }
    }

    pub(super) fn command(&mut self, command: &Command) -> Step<Outcome> {
        let mut outcome = match command {
            Command::Select(index) => self.result(*index)?,
            Command::Write(write) => self.write(write)?,
            Command::SetIsolation(_) | Command::Savepoint(..) | Command::SetConstraints { .. } => {
                unreachable!("the engine runs a statement that reads no rows")
            }
            Command::OnServer(_) => unreachable!("the host sends such a statement to its server"),
        };
        if let Some(index) = self.plan.result {
            self.written = outcome.rows;
            outcome = Outcome { written_count: Some(outcome.count), ..self.result(index)? };
        }
        Ok(Outcome { newest_read: self.newest_read, ..outcome })
    }

    fn result(&mut self, select: usize) -> Step<Outcome> {
        let rows = self.rows(&self.plan.selects[select], usize::MAX)?;
        Ok(Outcome { count: rows.len() as u64, rows, ..Outcome::default() })
    }

    fn spend(&mut self, steps: usize) -> Step<()> {
        self.work += steps as u64;
        self.store.work += steps as u64;
        if self.work <= self.context.work_max {
            return Ok(());
        }
        let limit = self.context.work_max;
        let message =
            format!("the SQL takes more than {limit} steps; read fewer rows, or join on =");
        Err(Error::new("54000", message).into())
    }

    fn column(&self, (slot, column): (usize, usize)) -> Value {
        self.slots[slot].as_ref().map_or(Value::Null, |bound| bound.row[column].clone())
    }

    pub(super) fn evaluate(&mut self, expr: &Expr) -> Step<Value> {
        match expr {
            Expr::Constant(value) => Ok(value.clone()),
            Expr::Parameter(index) => Ok(self.context.parameters[*index].clone()),
            Expr::Column(place) => Ok(self.column(*place)),
            Expr::Call(function, arguments) => {
                self.spend(arguments.len() / 2 + 1)?;
                self.call(*function, arguments)
            }
        }
    }

    /// Evaluates and converts. A text that the conversion interns is work of the whole run.
    fn converted(
        &mut self,
        expr: &Expr,
        convert: impl FnOnce(Value) -> Result<Value, Error>,
    ) -> Step<Value> {
        let value = self.evaluate(expr)?;
        let (result, steps) = with_text_steps(|| convert(value));
        self.store.work += steps;
        Ok(result?)
    }

    fn evaluate_all(&mut self, exprs: &[Expr]) -> Step<Vec<Value>> {
        let mut values = Vec::with_capacity(exprs.len());
        for expr in exprs {
            values.push(self.evaluate(expr)?);
        }
        Ok(values)
    }

    fn test(&mut self, condition: &Expr) -> Step<Option<bool>> {
        Ok(match Type::Bool.convert(self.evaluate(condition)?)? {
            Value::Bool(truth) => Some(truth),
            _ => None,
        })
    }

    fn all_hold(&mut self, conditions: &[Expr]) -> Step<bool> {
        for condition in conditions {
            if self.test(condition)? != Some(true) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn call(&mut self, function: Function, arguments: &[Expr]) -> Step<Value> {
        match function {
            Function::And | Function::Or => self.connect(function == Function::Or, arguments),
            Function::Not => Ok(truth(self.test(&arguments[0])?.map(|truth| !truth))),
            Function::Case | Function::CaseOf => self.case(function, arguments),
            Function::Coalesce => {
                let mut values = arguments.iter().map(|argument| self.evaluate(argument));
                values.find(|value| value != &Ok(Value::Null)).unwrap_or(Ok(Value::Null))
            }
            Function::Exists(index) => Ok(Value::Bool(!self.answer(index, 1)?.rows.is_empty())),
            Function::Scalar(index) => self.scalar(index),
            Function::InSelect(index) => self.is_in_select(index, &arguments[0]),
            Function::Compare(..) | Function::Arithmetic(..) => self.binary(function, arguments),
            Function::Cast(target) => self.converted(&arguments[0], |value| target.cast(value)),
            Function::Coerce(target) => self.converted(&arguments[0], |value| target.coerce(value)),
            _ => {
                let values = self.evaluate_all(arguments)?;
                self.apply(function, values)
            }
        }
    }

    /// Evaluates the most frequent operators, without a vector for their operands.
    fn binary(&mut self, function: Function, operands: &[Expr]) -> Step<Value> {
        let left = self.evaluate(&operands[0])?;
        let right = self.evaluate(&operands[1])?;
        Ok(match function {
            Function::Compare(wanted, flag) => {
                truth(left.compare(&right)?.map(|order| (order == wanted) == flag))
            }
            Function::Arithmetic(operator, width) => operator.apply(left, right, width)?,
            _ => unreachable!("{function:?} is no binary operator"),
        })
    }

    /// Applies a function that needs all of its arguments.
    fn apply(&mut self, function: Function, mut values: Vec<Value>) -> Step<Value> {
        let mut take = |index: usize| std::mem::replace(&mut values[index], Value::Null);
        Ok(match function {
            Function::IsNull => Value::Bool(values[0].is_null()),
            Function::IsDistinct => Value::Bool(match values[0].compare(&values[1])? {
                Some(order) => order.is_ne(),
                None => values[0].is_null() != values[1].is_null(),
            }),
            Function::Between => {
                let above = values[0].compare(&values[1])?.map(Ordering::is_ge);
                let below = values[0].compare(&values[2])?.map(Ordering::is_le);
                let is_outside = above == Some(false) || below == Some(false);
                truth(if is_outside { Some(false) } else { above.and(below) })
            }
            Function::In => truth(is_among(&values[0], &values[1..])?),
            Function::Negate(width) => Operator::Multiply.apply(take(0), Value::Int(-1), width)?,
            Function::Rank(labels) => match Type::Enum(labels).convert(take(0))? {
                Value::Text(label) => {
                    rank(labels, &label).map_or(Value::Null, |n| Value::Int(n as i64))
                }
                null => null,
            },
            Function::NullIf if values[0].compare(&values[1])? == Some(Ordering::Equal) => {
                Value::Null
            }
            Function::NullIf => values.swap_remove(0),
            Function::Extreme(wanted) => {
                let mut best = Value::Null;
                for value in values {
                    if best.is_null() || value.compare(&best)? == Some(wanted) {
                        best = value;
                    }
                }
                best
            }
            Function::Concatenate | Function::Lower | Function::Upper | Function::Like { .. } => {
                self.spend(strings::cost(function, &values))?;
                strings::apply(function, &values)?
            }
            Function::Now => self.context.now.clone(),
            Function::IsolationLevel { is_default } => {
                let txn = self.store.txn(self.context.txn);
                Value::interned(
                    if is_default { txn.default_isolation } else { txn.isolation }.sql(),
                )
            }
            Function::RandomUuid => {
                self.uuid_count += 1;
                let mut hasher = StableHasher::default();
                hasher.words([self.context.entropy, self.uuid_count]);
                Value::uuid(expand_uuid(hasher.short()))
            }
            Function::NextValue(index) => {
                Value::Int(self.store.next_value(self.context.txn, index))
            }
            Function::AdvisoryLock { waits } => self.lock_advisory(&values, waits)?,
            _ => unreachable!("`call` evaluates {function:?}"),
        })
    }

    /// OR stops at true, and AND at false.
    fn connect(&mut self, decisive: bool, operands: &[Expr]) -> Step<Value> {
        let mut result = Some(!decisive);
        for operand in operands {
            match self.test(operand)? {
                Some(truth) if truth == decisive => return Ok(Value::Bool(decisive)),
                Some(_) => {}
                None => result = None,
            }
        }
        Ok(truth(result))
    }

    fn case(&mut self, function: Function, arguments: &[Expr]) -> Step<Value> {
        let (operand, arms) = match function {
            Function::CaseOf => (Some(self.evaluate(&arguments[0])?), &arguments[1..]),
            _ => (None, arguments),
        };
        for arm in arms.chunks_exact(2) {
            let is_chosen = match &operand {
                Some(operand) => {
                    operand.compare(&self.evaluate(&arm[0])?)? == Some(Ordering::Equal)
                }
                None => self.test(&arm[0])? == Some(true),
            };
            if is_chosen {
                return self.evaluate(&arm[1]);
            }
        }
        self.evaluate(&arms[arms.len() - 1])
    }

    fn lock_advisory(&mut self, keys: &[Value], waits: bool) -> Step<Value> {
        let target = match *keys {
            [Value::Int(key)] => Target::Advisory(key, None),
            [Value::Int(first), Value::Int(second)] => Target::Advisory(first, Some(second)),
            _ => return Ok(Value::Null),
        };
        let when_locked = if waits { WhenLocked::Wait } else { WhenLocked::Skip };
        let how = Locking { when_locked, ..Locking::waiting(LockMode::Update) };
        let is_locked = self.store.lock(self.context.txn, target, how)?;
        Ok(if waits { Value::interned("") } else { Value::Bool(is_locked) })
    }

    /// The first `count_max` rows of a subquery.
    fn answer(&mut self, index: usize, count_max: usize) -> Step<Rc<Answer>> {
        let select = &self.plan.selects[index];
        let key = (index, select.outer.iter().map(|place| self.column(*place)).collect());
        if let Some(answer) = self.answers.get(&key) {
            return Ok(answer.clone());
        }
        let need = if count_max == 1 { Need::Existence } else { Need::Set };
        let rows = self.collect(select, count_max, need)?;
        let answer = Rc::new(Answer { rows, members: OnceCell::new() });
        if select.is_cached {
            self.answers.insert(key, answer.clone());
        }
        Ok(answer)
    }

    fn scalar(&mut self, index: usize) -> Step<Value> {
        match &self.answer(index, 2)?.rows[..] {
            [] => Ok(Value::Null),
            [row] => Ok(row[0].clone()),
            _ => Err(Error::new("21000", "a scalar subquery returned more than one row").into()),
        }
    }

    fn is_in_select(&mut self, index: usize, operand: &Expr) -> Step<Value> {
        let value = self.evaluate(operand)?;
        let answer = self.answer(index, usize::MAX)?;
        if value.is_null() {
            return Ok(truth(answer.rows.is_empty().then_some(false)));
        }
        let members = answer.members.get_or_init(|| {
            let mut members: StableHashMap<_, Vec<Value>> = StableHashMap::default();
            for row in &answer.rows {
                members.entry_or_default(hash_key(&row[..])).push(row[0].clone());
            }
            members
        });
        let candidates = members.get(&hash_key([&value])).map_or(&[][..], Vec::as_slice);
        let is_member = is_among(&value, candidates)? == Some(true);
        Ok(truth((is_member || members.get(&None).is_none()).then_some(is_member)))
    }
}

fn is_among(value: &Value, list: &[Value]) -> Result<Option<bool>, Error> {
    let mut result = Some(false);
    for item in list {
        match value.compare(item)? {
            Some(Ordering::Equal) => return Ok(Some(true)),
            Some(_) => {}
            None => result = None,
        }
    }
    Ok(result)
}
