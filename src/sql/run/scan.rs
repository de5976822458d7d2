//! Finds the rows of each source, and joins them.
//!
//! ```text
//!   for each row of source 1 ──▶ for each matching row of source 2 ──▶ … ──▶ sink
//!                                 through an index, a hash table or a scan
//! ```
//!
//! A source without an index is read once for each statement, and hashed when it is probed again.

use super::{Bound, Step};
use crate::{
    base::table::StableHashMap,
    sql::{
        Error, Row, Value,
        plan::{Access, Source},
        prelude::*,
        store::{KeyRange, Probe},
        value::hash_key,
    },
};
use std::{cmp::Ordering, collections::BTreeMap, rc::Rc};

/// The most rows of `generate_series`.
const SERIES_MAX: i128 = 100_000;

pub(super) type Found = Rc<Vec<Bound>>;

/// Takes the rows in the slots, and returns whether it wants more.
pub(super) type Sink<'s, 'a> = dyn FnMut(&mut Run<'a>) -> Step<bool> + 's;

#[derive(Clone)]
pub(super) enum Scan {
    Listed(Found),
    Hashed(StableHashMap<u64, Found>),
}

impl<'a> Run<'a> {
    /// Puts each combination of rows that meets the conditions into the slots.
    pub(super) fn join(&mut self, sources: &[Source], sink: &mut Sink<'_, 'a>) -> Step<bool> {
        let Some((source, rest)) = sources.split_first() else { return sink(self) };
        let mut is_matched = false;
        for bound in self.find(source)?.iter() {
            self.spend(1)?;
            self.slots[source.slot] = Some(bound.clone());
            if !self.all_hold(source.left_join.as_deref().unwrap_or_default())? {
                continue;
            }
            is_matched = true;
            if self.all_hold(&source.filters)? {
                self.newest_read = self.newest_read.max(bound.number);
                if !self.join(rest, sink)? {
                    return Ok(false);
                }
            }
        }
        if source.left_join.is_none() || is_matched {
            return Ok(true);
        }
        self.slots[source.slot] = None;
        Ok(!self.all_hold(&source.filters)? || self.join(rest, sink)?)
    }

    pub(super) fn find(&mut self, source: &Source) -> Step<Found> {
        let (lookup, keys, width) = match &source.access {
            Access::Scan => return self.scan(source),
            Access::Hash(columns, key) => return self.probe(source, columns, key),
            Access::Index(lookup, key) => (*lookup, self.evaluate_all(key)?, key.len()),
            Access::IndexList(lookup, list) => (*lookup, self.evaluate_all(list)?, 1),
            Access::IndexSelect(lookup, select) => {
                let answer = self.answer(*select, usize::MAX)?;
                (*lookup, answer.rows.iter().map(|row| row[0].clone()).collect(), 1)
            }
        };
        let Origin::Table(table) = source.origin else { unreachable!("only tables have indexes") };
        let mut found = BTreeMap::new();
        for key in keys.chunks(width) {
            let Some(hash) = hash_key(key) else { continue };
            if self.tracks_pages() {
                let column = self.context.tables[table].lookups[lookup][0];
                let range = KeyRange { table, column, low: key[0].clone(), high: key[0].clone() };
                self.store.note_page_read(self.context.txn, range);
            }
            let rows = self.read(table, Probe::Lookup(lookup, hash))?;
            if keys.len() == width {
                return Ok(Rc::new(rows)); // One lookup yields each row once, in the order of ids.
            }
            found.extend(rows.into_iter().map(|bound| (bound.id, bound)));
        }
        Ok(Rc::new(found.into_values().collect()))
    }

    fn tracks_pages(&self) -> bool {
        self.chooser.is_some() && self.store.is_serializable(self.context.txn)
    }

    fn read(&mut self, table: usize, probe: Probe<'_>) -> Step<Vec<Bound>> {
        let rows = self.store.read_rows(self.context.txn, table, probe)?;
        self.spend(rows.len() + 1)?;
        Ok(rows.into_iter().map(|(id, row, number)| Bound { row, id, number }).collect())
    }

    /// A serializable read of a large table depends only on the range of an index that it needs.
    fn read_table(&mut self, table: usize, source: &Source) -> Step<Vec<Bound>> {
        let is_narrowed = self.store.version.has(Correction::SerializableRanges)
            && self.store.is_large(table)
            && self.store.is_serializable(self.context.txn);
        let range = if is_narrowed { self.index_range(table, source)? } else { None };
        if self.tracks_pages() {
            let read = range.clone().unwrap_or(KeyRange::whole(table));
            self.store.note_page_read(self.context.txn, read);
        }
        self.read(table, range.as_ref().map_or(Probe::All, Probe::Range))
    }

    /// The bounds that a source's conditions put on the first column of an index.
    fn index_range(&mut self, table: usize, source: &Source) -> Step<Option<KeyRange>> {
        let mut bounds = Vec::new();
        for condition in source.left_join.as_ref().unwrap_or(&source.filters) {
            let Expr::Call(function, operands) = condition else { continue };
            match (*function, &operands[..]) {
                (Function::Between, [own, low, high]) => {
                    bounds.extend([(own, low, true), (own, high, false)]);
                }
                (Function::Compare(order, flag), [a, b]) if order.is_ne() => {
                    let is_above = (order == Ordering::Greater) == flag;
                    bounds.extend([(a, b, is_above), (b, a, !is_above)]);
                }
                _ => {}
            }
        }
        let mut range: Option<KeyRange> = None;
        for (own, bound, is_low) in bounds {
            let lookups = &self.context.tables[table].lookups;
            let mut places = Vec::new();
            bound.places(&self.plan.selects, &mut places);
            let is_fixed = places.is_empty() && !bound.is_volatile(&self.plan.selects);
            let is_indexed = |column: &usize| lookups.iter().any(|lookup| lookup[0] == *column);
            let Some(column) = own.column_of(source.slot).filter(|own| is_fixed && is_indexed(own))
            else {
                continue;
            };
            let range = range.get_or_insert(KeyRange { column, ..KeyRange::whole(table) });
            if range.column == column {
                *(if is_low { &mut range.low } else { &mut range.high }) = self.evaluate(bound)?;
            }
        }
        Ok(range)
    }

    fn scan(&mut self, source: &Source) -> Step<Found> {
        if let Some(Scan::Listed(rows)) = &self.scans[source.slot] {
            return Ok(rows.clone());
        }
        let rows = Rc::new(match &source.origin {
            Origin::Series(arguments) => return self.series(arguments),
            Origin::Selects(indexes) => {
                let mut rows = Vec::new();
                for index in indexes {
                    rows.extend(
                        self.answer(*index, usize::MAX)?.rows.iter().cloned().map(Bound::from),
                    );
                }
                if source.is_correlated(&self.plan.selects) {
                    self.spend(rows.len())?;
                    return Ok(Rc::new(rows));
                }
                rows
            }
            Origin::Written => self.written.iter().cloned().map(Bound::from).collect(),
            Origin::Table(table) => self.read_table(*table, source)?,
            Origin::Input(input) => {
                self.context.inputs[*input].iter().cloned().map(Bound::from).collect()
            }
        });
        self.scans[source.slot] = Some(Scan::Listed(Rc::clone(&rows)));
        Ok(rows)
    }

    fn probe(&mut self, source: &Source, columns: &[usize], key: &[Expr]) -> Step<Found> {
        if let Some(Scan::Listed(rows)) = &self.scans[source.slot] {
            let mut table: StableHashMap<u64, Found> = StableHashMap::default();
            for bound in rows.iter() {
                if let Some(hash) = hash_key(columns.iter().map(|column| &bound.row[*column])) {
                    let rows = Rc::make_mut(table.entry_or_default(hash));
                    rows.reserve_exact(usize::from(rows.is_empty())); // Most keys have one row.
                    rows.push(bound.clone());
                }
            }
            self.scans[source.slot] = Some(Scan::Hashed(table));
        }
        if self.scans[source.slot].is_none() {
            return self.scan(source);
        }
        let hash = hash_key(&self.evaluate_all(key)?);
        Ok(match (&self.scans[source.slot], hash) {
            (Some(Scan::Hashed(table)), Some(hash)) => {
                table.get(&hash).cloned().unwrap_or_default()
            }
            _ => Found::default(),
        })
    }

    fn series(&mut self, arguments: &[Expr]) -> Step<Found> {
        let (first, last, step) = match self.evaluate_all(arguments)?[..] {
            [Value::Int(first), Value::Int(last)] => (i128::from(first), i128::from(last), 1),
            [Value::Int(a), Value::Int(b), Value::Int(step)] => (a.into(), b.into(), step.into()),
            _ => return Ok(Found::default()),
        };
        if step == 0 {
            return Err(Error::new("22023", "the step of generate_series cannot be zero").into());
        }
        let count = ((last - first + step) / step).max(0);
        if count > SERIES_MAX {
            let message = format!("generate_series has {count} rows; the limit is {SERIES_MAX}");
            return Err(Error::new("54000", message).into());
        }
        self.spend(count as usize)?;
        let row = |index| Row::from([Value::Int((first + index * step) as i64)]).into();
        Ok(Rc::new((0..count).map(row).collect()))
    }
}
