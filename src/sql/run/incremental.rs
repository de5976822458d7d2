//! Tells whether a query still has no rows, by looking only at what a commit changed.
//!
//! ```text
//!   changed row ──equalities, backwards──▶ the rows that it joins ──▶ their tuples
//!   before the change: take those tuples out of their groups     after it: put them back
//! ```
//!
//! The executor evaluates every condition, on hash tables that outlive a run. The caller runs the
//! whole query if it may have rows, so results and errors come from one place.
//!
//! Limits: no `now()`, no subquery in `FROM`, and only subqueries that an equality of two columns
//! ties to their outer query. A change costs as much as the tuples that it affects.

mod groups;
#[cfg(test)]
mod tests;

use self::groups::Groups;
use super::{
    Bound, Context, Step,
    scan::{Found, Scan},
};
use crate::{
    base::{fields::Scalar, table::StableHashMap},
    sql::{
        Query, Row, Value,
        plan::{Access, Plan, Source},
        prelude::*,
        value::hash_key,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
    rc::Rc,
};

/// The steps for each stored row that one commit may take before all tuples are counted again.
const WORK_PER_ROW: u64 = 50;

/// The input, the key and the new contents of a row, which are `None` for a deletion.
pub(crate) type RowUpdate = (usize, Scalar, Option<Row>);

/// Slots of the outermost select, each with a row's id. It stands for the tuples that have these
/// rows, or NULLs in place of a row of a left join.
type Pins = Vec<(usize, u64)>;

/// A query, and what is known about its result.
pub(crate) struct IncrementalQuery<'a> {
    query: &'a Query,
    select: &'a Select,
    sources: Vec<InputSource<'a>>,
    /// The executor's rows and hash tables, by slot.
    scans: Vec<Option<Scan>>,
    ids: BTreeMap<(usize, Scalar), u64>,
    /// By id.
    rows: Vec<Option<Row>>,
    /// `None` if all tuples must be counted again.
    groups: Option<Groups>,
    work: u64,
}

struct InputSource<'a> {
    source: &'a Source,
    input: usize,
    is_outermost: bool,
    link: Option<Link>,
}

/// Equalities between columns of a source and of an earlier or outer one, its parent.
struct Link {
    /// An index into the query's sources.
    parent: usize,
    parent_input: usize,
    columns: Vec<usize>,
    parent_columns: Vec<usize>,
    parent_rows: StableHashMap<u64, Found>,
}

impl Link {
    fn of(source: &Source, all: &[&Source]) -> Option<Self> {
        let Access::Hash(columns, values) = &source.access else { return None };
        let pairs = |parent: &Source| -> (Vec<usize>, Vec<usize>) {
            let all = columns.iter().zip(values);
            all.filter_map(|(own, value)| Some((*own, value.column_of(parent.slot)?))).unzip()
        };
        let links = all.iter().map(|parent| pairs(parent)).enumerate();
        let links = links.filter(|(_, (columns, _))| !columns.is_empty());
        let (parent, (columns, parent_columns)) =
            links.max_by_key(|(_, (columns, _))| columns.len())?;
        let Origin::Input(parent_input) = all[parent].origin else { return None };
        let parent_rows = StableHashMap::default();
        Some(Self { parent, parent_input, columns, parent_columns, parent_rows })
    }
}

impl<'a> IncrementalQuery<'a> {
    /// Starts with empty inputs. Returns `None` if a commit can affect rows that it does not join.
    pub(crate) fn new(query: &'a Query) -> Option<Self> {
        let plan = &query.plan;
        let outermost = query.select?;
        let all: Vec<&Source> = plan.selects.iter().flat_map(|select| &select.sources).collect();
        let mut sources = Vec::new();
        let mut scans = vec![None; plan.last_slot + 1];
        for (index, select) in plan.selects.iter().enumerate() {
            let is_outermost = index == outermost;
            let varies = |value: &Expr| value.reads_clock() || value.is_volatile(&plan.selects);
            if deciding_expressions(select, is_outermost).any(varies)
                || select.limit.is_some() && !is_outermost
            {
                return None;
            }
            for source in &select.sources {
                let Origin::Input(input) = source.origin else { return None };
                let link = Link::of(source, &all);
                if link.is_none() && !is_outermost {
                    return None;
                }
                scans[source.slot] = Some(match source.access {
                    Access::Hash(..) => Scan::Hashed(StableHashMap::default()),
                    _ => Scan::Listed(Found::default()),
                });
                sources.push(InputSource { source, input, is_outermost, link });
            }
        }
        let select = &plan.selects[outermost];
        let ids = BTreeMap::new();
        let rows = Vec::new();
        Some(Self { query, select, sources, scans, ids, rows, groups: None, work: 0 })
    }

    /// The executor's steps so far.
    pub(crate) fn work(&self) -> u64 {
        self.work
    }

    /// Applies the changes of a commit. Returns `false` if the query has rows, or may fail.
    pub(crate) fn is_empty_after(&mut self, changes: impl Iterator<Item = RowUpdate>) -> bool {
        let work_max = self.work + WORK_PER_ROW * (self.rows.len() as u64 + 1);
        for (input, key, row) in changes {
            let id = *self.ids.entry((input, key)).or_insert(self.rows.len() as u64);
            if id == self.rows.len() as u64 {
                self.rows.push(None);
            }
            if work_max < self.work {
                self.groups = None;
            }
            let mut affected = Vec::new();
            if self.groups.is_some() {
                for version in [&self.rows[id as usize], &row].into_iter().flatten() {
                    self.collect_affected(input, (id, version), &mut affected);
                }
            }
            self.count_tuples(&affected, false);
            self.store(input, id, row);
            self.count_tuples(&affected, true);
        }
        if self.groups.is_none() {
            self.groups = Some(Groups::new(self.select));
            self.count_tuples(&[Pins::new()], true);
        }
        let select = self.select;
        self.with_run(|run, _, groups| groups.settle(run, select));
        self.groups.as_ref().is_some_and(Groups::yields_no_rows)
    }

    /// Adds pins that cover each tuple whose presence or values can depend on this row.
    fn collect_affected(&self, input: usize, row: (u64, &Row), affected: &mut Vec<Pins>) {
        for source in self.sources.iter().filter(|source| source.input == input) {
            self.follow_link(source, row, Pins::new(), affected);
        }
    }

    fn follow_link(
        &self,
        from: &InputSource<'_>,
        (id, row): (u64, &Row),
        mut pins: Pins,
        affected: &mut Vec<Pins>,
    ) {
        if from.is_outermost {
            pins.push((from.source.slot, id));
        }
        let Some(link) = &from.link else { return affected.push(pins) };
        let parents = hash_of(row, &link.columns).and_then(|hash| link.parent_rows.get(&hash));
        for parent in parents.iter().flat_map(|parents| parents.iter()) {
            let source = &self.sources[link.parent];
            self.follow_link(source, (parent.id, &parent.row), pins.clone(), affected);
        }
    }

    fn store(&mut self, input: usize, id: u64, new: Option<Row>) {
        let old = std::mem::replace(&mut self.rows[id as usize], new.clone());
        let versions = (old.as_ref(), new.as_ref());
        for InputSource { source, input: own, link, .. } in &mut self.sources {
            match (&mut self.scans[source.slot], &source.access) {
                _ if *own != input => {}
                (Some(Scan::Hashed(table)), Access::Hash(columns, _)) => {
                    rehash(table, columns, id, versions);
                }
                (Some(Scan::Listed(rows)), _) => replace(rows, id, versions.1),
                _ => unreachable!("each source keeps the kind of scan that `new` gave it"),
            }
            if let Some(link) = link.as_mut().filter(|link| link.parent_input == input) {
                rehash(&mut link.parent_rows, &link.parent_columns, id, versions);
            }
        }
    }

    /// Adds each of the pinned tuples to its group once, or removes it.
    fn count_tuples(&mut self, affected: &[Pins], is_added: bool) {
        let select = self.select;
        self.with_run(|run, rows, groups| {
            if !run.all_hold(&select.filters)? {
                return Ok(());
            }
            let mut seen = BTreeSet::new();
            for pins in affected {
                run.join_pinned(&select.sources, (pins, rows), &mut |run| {
                    let id = |source: &Source| run.slots[source.slot].as_ref().map(|row| row.id);
                    if affected.len() == 1
                        || seen.insert(select.sources.iter().map(id).collect::<Vec<_>>())
                    {
                        groups.count(run, select, is_added)?;
                    }
                    Ok(())
                })?;
            }
            Ok(())
        });
    }

    /// Lends the hash tables to the executor, if the groups are known. An error discards those.
    fn with_run(
        &mut self,
        step: impl FnOnce(&mut Run<'_>, &[Option<Row>], &mut Groups) -> Step<()>,
    ) {
        let Some(groups) = &mut self.groups else { return };
        let plan: &Plan = &self.query.plan;
        let mut store = Store::default();
        let work_max = Query::work_max(self.rows.len());
        let mut run = Run::new(plan, Context { work_max, ..Context::new(Value::Null) }, &mut store);
        run.scans = take(&mut self.scans);
        if step(&mut run, &self.rows, groups).is_err() {
            self.groups = None;
        }
        self.scans = take(&mut run.scans);
        self.work += run.store.work;
    }
}

impl Run<'_> {
    /// Like `join`, but a pinned source yields only its row, or the NULLs of a left join.
    fn join_pinned(
        &mut self,
        sources: &[Source],
        pinned @ (pins, rows): (&Pins, &[Option<Row>]),
        sink: &mut dyn FnMut(&mut Self) -> Step<()>,
    ) -> Step<()> {
        let Some((source, rest)) = sources.split_first() else { return sink(self) };
        let pin = pins.iter().find(|(slot, _)| *slot == source.slot).map(|(_, id)| *id);
        let candidates = match pin {
            Some(id) => Rc::new(rows[id as usize].iter().map(|row| bound(id, row)).collect()),
            None => self.find(source)?,
        };
        let mut is_matched = false;
        for candidate in candidates.iter() {
            if self.matches(source, candidate)? {
                is_matched = true;
                if self.all_hold(&source.filters)? {
                    self.join_pinned(rest, pinned, sink)?;
                }
            }
        }
        if source.left_join.is_none() || is_matched {
            return Ok(());
        }
        if pin.is_some() {
            for other in self.find(source)?.iter() {
                if self.matches(source, other)? {
                    return Ok(());
                }
            }
        }
        self.slots[source.slot] = None;
        if self.all_hold(&source.filters)? { self.join_pinned(rest, pinned, sink) } else { Ok(()) }
    }

    /// Puts a row into its slot, and tests the conditions of a left join.
    fn matches(&mut self, source: &Source, row: &Bound) -> Step<bool> {
        self.spend(1)?;
        self.slots[source.slot] = Some(row.clone());
        self.all_hold(source.left_join.as_deref().unwrap_or_default())
    }
}

/// Lists the expressions of a select that decide whether the outermost one has rows.
fn deciding_expressions(select: &Select, is_outermost: bool) -> impl Iterator<Item = &Expr> {
    let sources = select.sources.iter();
    let joins = sources.flat_map(Source::conditions);
    let grouping = select.grouping.iter().flat_map(|grouping| {
        let arguments = grouping.aggregates.iter().map(|aggregate| &aggregate.argument);
        grouping.keys.iter().chain(arguments).chain(&grouping.having)
    });
    let outputs = select.outputs.iter().filter(move |_| !is_outermost);
    select.filters.iter().chain(&select.late_filters).chain(joins).chain(grouping).chain(outputs)
}

fn bound(id: u64, row: &Row) -> Bound {
    Bound { id, ..Bound::from(row.clone()) }
}

fn hash_of(row: &Row, columns: &[usize]) -> Option<u64> {
    hash_key(columns.iter().map(|column| &row[*column]))
}

/// Stores or removes a row in a list that is ordered by id.
fn replace(rows: &mut Found, id: u64, row: Option<&Row>) {
    let rows = Rc::make_mut(rows);
    match (rows.binary_search_by_key(&id, |bound| bound.id), row) {
        (Ok(position), Some(row)) => rows[position] = bound(id, row),
        (Ok(position), None) => drop(rows.remove(position)),
        (Err(position), Some(row)) => rows.insert(position, bound(id, row)),
        (Err(_), None) => {}
    }
}

fn rehash(
    table: &mut StableHashMap<u64, Found>,
    columns: &[usize],
    id: u64,
    (old, new): (Option<&Row>, Option<&Row>),
) {
    let [from, to] = [old, new].map(|row| hash_of(row?, columns));
    if let Some(hash) = from.filter(|_| from != to) {
        replace(table.entry_or_default(hash), id, None);
    }
    if let Some(hash) = to {
        replace(table.entry_or_default(hash), id, new);
    }
}
