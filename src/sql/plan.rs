//! The resolved form of a statement, in which every name has become an index.
//!
//! ```text
//!   FROM orders o JOIN stock s ON s.item = o.item WHERE s.free > 0
//!
//!   slot 1: orders, scanned ──▶ slot 2: stock, probed with o.item, then filtered
//! ```
//!
//! Each source of a statement has its own slot, which holds its current row, so a correlated
//! subquery reads an outer row like any other. Sources are joined in the order of the text.

use super::{Isolation, SavepointVerb, Value, arithmetic::Operator};
use crate::sql::prelude::*;
use std::cmp::Ordering;

/// The slot of the row that a constraint tests.
pub(super) const CHECKED_SLOT: usize = 0;

/// A slot and a column of its row.
pub(super) type Place = (usize, usize);

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Expr {
    Constant(Value),
    Parameter(usize),
    Column(Place),
    Call(Function, Vec<Expr>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Function {
    And,
    Or,
    Not,
    IsNull,
    IsDistinct,
    /// True if whether the operands are in this order equals the flag: `<=` is `(Greater, false)`.
    Compare(Ordering, bool),
    Between,
    In,
    Arithmetic(Operator, Type),
    Negate(Type),
    /// Pairs of a condition and a result, then the default.
    Case,
    /// An operand, pairs of a value and a result, then the default.
    CaseOf,
    Coalesce,
    NullIf,
    /// `greatest` or `least`.
    Extreme(Ordering),
    Concatenate,
    Lower,
    Upper,
    Like {
        ignores_case: bool,
    },
    Cast(Declared),
    Coerce(Type),
    /// The position of a label in this enum.
    Rank(Symbol),
    Now,
    RandomUuid,
    /// The transaction's isolation level, or the one with which it began.
    IsolationLevel {
        is_default: bool,
    },
    NextValue(usize),
    AdvisoryLock {
        waits: bool,
    },
    /// These hold the index of a `Select`.
    Exists(usize),
    Scalar(usize),
    InSelect(usize),
}

impl Function {
    pub(super) const EQUAL: Self = Self::Compare(Ordering::Equal, true);

    pub(super) fn subquery(self) -> Option<usize> {
        match self {
            Self::Exists(index) | Self::Scalar(index) | Self::InSelect(index) => Some(index),
            _ => None,
        }
    }

    /// Whether its result depends only on its arguments and the session's settings.
    pub(super) fn is_pure(self) -> bool {
        use Function::{AdvisoryLock, IsolationLevel, NextValue, Now, RandomUuid};
        let reads_state = matches!(
            self,
            AdvisoryLock { .. } | IsolationLevel { .. } | NextValue(_) | Now | RandomUuid
        );
        !reads_state && self.subquery().is_none()
    }
}

impl Expr {
    /// Adds the columns that it reads, also through subqueries.
    pub(super) fn places(&self, selects: &[Select], places: &mut Vec<Place>) {
        match self {
            Self::Column(place) => places.push(*place),
            Self::Call(function, arguments) => {
                places.extend(function.subquery().iter().flat_map(|index| &selects[*index].outer));
                arguments.iter().for_each(|argument| argument.places(selects, places));
            }
            Self::Constant(_) | Self::Parameter(_) => {}
        }
    }

    /// Whether it has one value for all rows and sessions.
    pub(super) fn is_constant(&self) -> bool {
        match self {
            // The text of a time depends on the session's settings.
            Self::Constant(value) => !value.is_time(),
            Self::Parameter(_) => true,
            Self::Column(_) => false,
            Self::Call(function, arguments) => {
                function.is_pure() && arguments.iter().all(Self::is_constant)
            }
        }
    }

    /// Whether it calls such a function outside a subquery.
    pub(super) fn calls(&self, accepts: &dyn Fn(Function) -> bool) -> bool {
        let Self::Call(function, arguments) = self else { return false };
        accepts(*function) || arguments.iter().any(|argument| argument.calls(accepts))
    }

    pub(super) fn reads_clock(&self) -> bool {
        self.calls(&|function| function == Function::Now)
    }

    /// The column of this slot that it is, possibly converted without a change of its hash.
    pub(super) fn column_of(&self, slot: usize) -> Option<usize> {
        match self {
            Self::Column(place) => (place.0 == slot).then_some(place.1),
            Self::Call(Function::Coerce(_), operands) => operands[0].column_of(slot),
            _ => None,
        }
    }

    /// Whether evaluating it again for the same row may have another result or effect.
    pub(super) fn is_volatile(&self, selects: &[Select]) -> bool {
        use Function::{AdvisoryLock, NextValue, RandomUuid};
        let Self::Call(function, arguments) = self else { return false };
        matches!(function, RandomUuid | NextValue(_) | AdvisoryLock { .. })
            || function.subquery().is_some_and(|index| !selects[index].is_cached)
            || arguments.iter().any(|argument| argument.is_volatile(selects))
    }
}

#[derive(Debug)]
pub(super) enum Origin {
    Table(usize),
    /// One of a `Query`'s inputs.
    Input(usize),
    /// The arguments of `generate_series`.
    Series(Vec<Expr>),
    /// The rows of these selects, one after the other.
    Selects(Vec<usize>),
    /// The rows that the statement's write returns.
    Written,
}

/// How a source finds the rows that may match. Its conditions are tested on each of them.
#[derive(Debug)]
pub(super) enum Access {
    Scan,
    /// One of the table's lookups, and a value for each of its columns.
    Index(usize, Vec<Expr>),
    /// A lookup of one column, for each value of a list.
    IndexList(usize, Vec<Expr>),
    /// A lookup of one column, for each row of a subquery.
    IndexSelect(usize, usize),
    /// A hash table over these columns, built for the statement, and a value for each.
    Hash(Vec<usize>, Vec<Expr>),
}

#[derive(Debug)]
pub(super) struct Source {
    pub(super) slot: usize,
    pub(super) origin: Origin,
    pub(super) access: Access,
    /// The conditions of a left join, which yields NULLs if no row meets them.
    pub(super) left_join: Option<Vec<Expr>>,
    /// The conditions that can be tested once this source has its row.
    pub(super) filters: Vec<Expr>,
}

impl Source {
    /// The conditions of its join, and then its filters.
    pub(super) fn conditions(&self) -> impl Iterator<Item = &Expr> {
        self.left_join.iter().flatten().chain(&self.filters)
    }

    pub(super) fn selects(&self) -> &[usize] {
        if let Origin::Selects(indexes) = &self.origin { indexes } else { &[] }
    }

    /// Whether its rows depend on those of an enclosing query.
    pub(super) fn is_correlated(&self, selects: &[Select]) -> bool {
        self.selects().iter().any(|index| !selects[*index].outer.is_empty())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fold {
    Count,
    Sum,
    Min,
    Max,
}

#[derive(Debug, PartialEq)]
pub(super) struct Aggregate {
    pub(super) fold: Fold,
    pub(super) argument: Expr,
    pub(super) is_distinct: bool,
}

#[derive(Debug)]
pub(super) struct Grouping {
    pub(super) keys: Vec<Expr>,
    pub(super) aggregates: Vec<Aggregate>,
    /// Holds the results of the aggregates.
    pub(super) slot: usize,
    pub(super) having: Option<Expr>,
}

#[derive(Debug)]
pub(super) struct SortKey {
    pub(super) value: Expr,
    pub(super) is_descending: bool,
    pub(super) nulls_first: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WhenLocked {
    Wait,
    /// Waits for the holder of a later version. The row's other waiters are not in its way.
    WaitUnqueued,
    Skip,
    Fail,
}

/// Ordered by strength: each conflicts with all that the ones before it conflict with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LockMode {
    KeyShare,
    Share,
    NoKeyUpdate,
    Update,
}

impl LockMode {
    pub(super) fn conflicts_with(self, other: Self) -> bool {
        match self {
            Self::KeyShare => other == Self::Update,
            Self::Share => other >= Self::NoKeyUpdate,
            Self::NoKeyUpdate => other >= Self::Share,
            Self::Update => true,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Locking {
    pub(super) mode: LockMode,
    pub(super) when_locked: WhenLocked,
    /// An `UPDATE` or `DELETE` gets its transaction an xid before it waits, and other locks after.
    pub(super) is_write: bool,
}

impl Locking {
    pub(super) const WRITE: Self = Self::writing(LockMode::Update);

    pub(super) const fn waiting(mode: LockMode) -> Self {
        Self { mode, when_locked: WhenLocked::Wait, is_write: false }
    }

    pub(super) const fn writing(mode: LockMode) -> Self {
        Self { is_write: true, ..Self::waiting(mode) }
    }
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties of the query")]
pub(super) struct Select {
    /// The conditions of a select without sources.
    pub(super) filters: Vec<Expr>,
    pub(super) sources: Vec<Source>,
    pub(super) grouping: Option<Grouping>,
    pub(super) outputs: Vec<Expr>,
    pub(super) is_distinct: bool,
    pub(super) order: Vec<SortKey>,
    pub(super) limit: Option<Expr>,
    pub(super) locking: Option<Locking>,
    /// The only source whose rows it locks, if it does not lock those of all.
    pub(super) locked_slot: Option<usize>,
    /// The conditions that are tested after the sort, and only until the limit is reached.
    pub(super) late_filters: Vec<Expr>,
    /// Whether it is a subquery in `FROM`, which unlike one in `WITH` may run more than once.
    pub(super) is_in_from: bool,
    /// Whether one of its sources is a query that takes locks.
    pub(super) reads_locking_query: bool,
    /// The columns of enclosing queries that it reads.
    pub(super) outer: Vec<Place>,
    /// Whether a statement runs it only once for each value of `outer`.
    pub(super) is_cached: bool,
}

/// Columns and their new values.
pub(super) type Assignments = Vec<(usize, Expr)>;

#[derive(Debug)]
pub(super) enum NewRows {
    Values(Vec<Assignments>),
    /// A select and the column of each output.
    Select(usize, Vec<usize>),
}

#[derive(Debug)]
pub(super) struct OnConflict {
    /// The unique indexes whose conflicts it handles.
    pub(super) arbiters: Vec<usize>,
    pub(super) update: Option<Upsert>,
}

#[derive(Debug)]
pub(super) struct Upsert {
    pub(super) excluded_slot: usize,
    pub(super) assignments: Assignments,
    pub(super) condition: Option<Expr>,
}

#[derive(Debug)]
pub(super) enum Change {
    Insert(NewRows, Option<OnConflict>),
    /// These hold the select that finds and locks the rows.
    Update(Box<Select>, Assignments),
    Delete(Box<Select>),
}

#[derive(Debug)]
pub(super) struct Write {
    pub(super) table: usize,
    pub(super) slot: usize,
    pub(super) change: Change,
    pub(super) returning: Vec<Expr>,
}

#[derive(Debug)]
pub(super) enum Command {
    Select(usize),
    Write(Write),
    SetIsolation(Isolation),
    Savepoint(SavepointVerb, Symbol),
    /// `None` stands for all foreign keys.
    SetConstraints {
        keys: Vec<Option<usize>>,
        is_deferred: bool,
    },
    OnServer(Box<super::server::ServerStatement>),
}

/// What the expressions of a statement refer to.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) selects: Vec<Select>,
    /// The select that follows a write in `WITH`, and gives the statement's rows.
    pub(super) result: Option<usize>,
    /// The highest slot.
    pub(super) last_slot: usize,
}
