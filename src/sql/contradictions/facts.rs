//! Decides whether comparisons and tests for NULL can hold together.
//!
//! ```text
//!   a <= b · b < 3 · 5 <= a   ──transitive closure──▶   a < a
//! ```
//!
//! Two rows of one table that agree in a key are one row, so all their columns are equal.

use super::{Constraints, Contradiction};
use crate::sql::{Value, prelude::*};
use std::cmp::Ordering;

/// The closure takes cubic time.
const TERMS_MAX: usize = 40;

/// A source of a select that reads an input of the query.
#[derive(Clone, Copy)]
pub(super) struct RowSource<'a> {
    pub(super) slot: usize,
    pub(super) input: usize,
    pub(super) columns: &'a [Symbol],
    pub(super) constraints: &'a Constraints,
    /// Whether a left join can leave all its columns NULL.
    pub(super) is_optional: bool,
}

impl RowSource<'_> {
    pub(super) fn column(&self, name: Symbol) -> Option<Expr> {
        Some(Expr::Column((self.slot, self.columns.iter().position(|own| *own == name)?)))
    }

    pub(super) fn name_of(&self, term: &Expr) -> Option<Symbol> {
        term.column_of(self.slot).map(|column| self.columns[column])
    }
}

/// Removes the conversions that keep a value.
pub(super) fn plain(term: &Expr) -> &Expr {
    if let Expr::Call(Function::Coerce(_), operands) = term { plain(&operands[0]) } else { term }
}

/// What is known of one term relative to another, from the weakest to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Bound {
    Unknown,
    AtMost,
    Below,
}

#[derive(Clone, Default)]
pub(super) struct Facts<'a> {
    sources: Vec<RowSource<'a>>,
    nulls: Vec<Expr>,
    /// The terms that are not NULL. The other lists hold indexes into it.
    terms: Vec<Expr>,
    bounds: Vec<(usize, Bound, usize)>,
    unequal: Vec<(usize, usize)>,
}

impl<'a> Facts<'a> {
    pub(super) fn about(sources: Vec<RowSource<'a>>) -> Self {
        Self { sources, ..Self::default() }
    }

    pub(super) fn sources(&self) -> &[RowSource<'a>] {
        &self.sources
    }

    fn position(&self, term: &Expr) -> Option<usize> {
        self.terms.iter().position(|known| known == plain(term))
    }

    fn add_term(&mut self, term: &Expr) -> usize {
        self.position(term).unwrap_or_else(|| {
            self.terms.push(plain(term).clone());
            self.terms.len() - 1
        })
    }

    pub(super) fn add_null_test(&mut self, term: &Expr, is_null: bool) {
        if is_null {
            self.nulls.push(plain(term).clone());
        } else {
            self.add_term(term);
        }
    }

    /// Adds that two terms are in this order or, unless `holds`, in one of the other two.
    pub(super) fn add_comparison(
        &mut self,
        left: &Expr,
        order: Ordering,
        holds: bool,
        right: &Expr,
    ) {
        let left = self.add_term(left);
        let right = self.add_term(right);
        self.relate(left, order, holds, right);
    }

    fn relate(&mut self, left: usize, order: Ordering, holds: bool, right: usize) {
        match (order, holds) {
            (Ordering::Equal, true) => {
                self.bounds.extend([(left, Bound::AtMost, right), (right, Bound::AtMost, left)]);
            }
            (Ordering::Equal, false) => self.unequal.push((left, right)),
            (Ordering::Less, true) => self.bounds.push((left, Bound::Below, right)),
            (Ordering::Less, false) => self.bounds.push((right, Bound::AtMost, left)),
            (Ordering::Greater, _) => self.relate(right, Ordering::Less, holds, left),
        }
    }

    pub(super) fn contradiction(mut self) -> Option<Contradiction> {
        let of_nulls = self.nulls.iter().find_map(|term| self.refute_null(term));
        if of_nulls.is_some() || TERMS_MAX < self.terms.len() {
            return of_nulls;
        }
        self.relate_constants();
        let Some(closure) = self.closure() else { return Some(Contradiction::Conditions) };
        self.relate_rows(&closure);
        self.closure().is_none().then_some(Contradiction::Key)
    }

    fn refute_null(&self, term: &Expr) -> Option<Contradiction> {
        let column = self.sources.iter().find_map(|source| Some((source, source.name_of(term)?)));
        if self.position(term).is_some() {
            return Some(Contradiction::ComparedNull(column.map(|(_, name)| name)));
        }
        let (source, name) = column?;
        let has_row =
            !source.is_optional || self.terms.iter().any(|other| source.name_of(other).is_some());
        (has_row && source.constraints.required.contains(&name))
            .then_some(Contradiction::RequiredNull(name))
    }

    fn relate_constants(&mut self) {
        for right in 0..self.terms.len() {
            for left in 0..right {
                let (Expr::Constant(one), Expr::Constant(other)) =
                    (&self.terms[left], &self.terms[right])
                else {
                    continue;
                };
                match (one, other, one.compare(other)) {
                    // The order of texts depends on the column, and other values have several spellings.
                    (Value::Text(one), Value::Text(other), _)
                        if Value::guess(one).or(Value::guess(other)).is_none() =>
                    {
                        self.unequal.push((left, right));
                    }
                    (Value::Text(_), ..) | (_, Value::Text(_), _) | (.., Ok(None) | Err(_)) => {}
                    (.., Ok(Some(order))) => self.relate(left, order, true, right),
                }
            }
        }
    }

    /// Equates the columns of each two sources that have the same row.
    fn relate_rows(&mut self, closure: &[Vec<Bound>]) {
        let mut equal = Vec::new();
        for (index, one) in self.sources.iter().enumerate() {
            for other in self.sources[..index].iter().filter(|other| other.input == one.input) {
                let pair = |name: &Symbol| {
                    self.position(&one.column(*name)?).zip(self.position(&other.column(*name)?))
                };
                let agrees = |name| pair(name).is_some_and(|pair| are_equal(closure, pair));
                if one.constraints.keys.iter().any(|key| key.iter().all(agrees)) {
                    equal.extend(one.columns.iter().filter_map(pair));
                }
            }
        }
        equal.into_iter().for_each(|(left, right)| self.relate(left, Ordering::Equal, true, right));
    }

    /// Returns the bound between each two terms, or `None` if the facts contradict each other.
    fn closure(&self) -> Option<Vec<Vec<Bound>>> {
        let all = || 0..self.terms.len();
        let mut closure = vec![vec![Bound::Unknown; all().len()]; all().len()];
        for (left, bound, right) in
            all().map(|own| (own, Bound::AtMost, own)).chain(self.bounds.iter().copied())
        {
            closure[left][right] = closure[left][right].max(bound);
        }
        for middle in all() {
            for (left, right) in all().flat_map(|left| all().map(move |right| (left, right))) {
                let [first, second] = [closure[left][middle], closure[middle][right]];
                if first.min(second) != Bound::Unknown {
                    closure[left][right] = closure[left][right].max(first).max(second);
                }
            }
        }
        let is_consistent = all().all(|own| closure[own][own] != Bound::Below)
            && !self.unequal.iter().any(|pair| are_equal(&closure, *pair));
        is_consistent.then_some(closure)
    }
}

fn are_equal(closure: &[Vec<Bound>], (left, right): (usize, usize)) -> bool {
    closure[left][right].min(closure[right][left]) != Bound::Unknown
}
