//! Finds the other side of a system's failure: the executions that interfered with the cited work.
//!
//! ```text
//!   a later event that overtook it ▸ a stale read of its row ▸ the holder of a lock ▸ a race
//!        ▸ an earlier race on its key ▸ its neighbours on that key
//! ```
//!
//! Two executions race if their accesses to one database overlap in time, and one of them writes. A
//! crash, a retry or a second cited request explains a failure without any of these.

use super::{
    executions::{Execution, Performed},
    system::{Focus, kind_of},
    system_steps::{Event, is_data},
};
use crate::{
    base::symbol::Symbol,
    blueprint::architecture::ComponentKind,
    engine::{
        events::named::EventValue,
        observe::work::{ActionKind, Input},
    },
};

/// The number of earlier executions that are searched for a race.
const SEARCHED_MAX: usize = 100;

type Field = (Symbol, EventValue);

fn has(execution: &Execution<'_>, (name, value): &Field) -> bool {
    execution.all_fields().any(|it| it.get(*name).is_some_and(|own| *value == own.into()))
}

/// Returns the first field of an execution's data, which is usually its key.
fn first_field(execution: &Execution<'_>) -> Option<Field> {
    let (name, value) = execution.fields.iter().find(|(name, _)| is_data(*name))?;
    Some((name, value.into()))
}

fn writes(execution: &Execution<'_>) -> bool {
    execution.actions.iter().any(Performed::is_write)
}

impl Focus<'_> {
    pub(super) fn select_others(&mut self, key: Option<&Field>) {
        let actions = || self.own().flat_map(|it| &it.actions);
        let holders = actions().filter_map(|it| it.blocked).map(|(_, holder)| holder);
        let holder = holders.rev().find(|holder| !self.executions.contains(holder));
        let mut requests: Vec<_> = self.own().map(|it| (it.request(), it.node)).collect();
        requests.dedup_by(|a, b| a.0.is_some() && a.0 == b.0 || a == b);
        let is_explained = 1 < requests.len()
            || self.own().any(|it| self.activity.crash_of(it).is_some())
            || actions().any(|it| !it.retries.is_empty());
        let is_repeated = self.executions.iter().any(|&index| self.activity.is_repeated(index));
        let table = self.anchors.last().and_then(Event::table);
        let row_key = self.anchors.last().and_then(|it| self.row_key(it));
        let row = table.zip(row_key.as_ref().or(key));
        let stale = row.and_then(|(table, key)| self.stale_read(table, key));
        let row = row.filter(|_| !is_explained);
        // Retries and redeliveries do not explain a write that is based on the work's own stale read.
        let is_own_race = |[reader, writer]: &[usize; 2]| {
            (is_explained || is_repeated)
                && requests.len() == 1
                && self.executions.contains(reader)
                && !self.executions.contains(writer)
        };
        if let Some([reader, writer]) = stale.filter(is_own_race) {
            (self.executions, self.others, self.table) = (vec![reader], vec![(writer, 0)], table);
            self.has_stale_read = true;
        } else if let Some(other) = row.and_then(|(table, key)| self.overtaker(table, key)) {
            (self.others, self.table) = (vec![(other, 0)], table);
        } else if let Some(pair) = stale.filter(|_| !is_explained) {
            let others = pair.into_iter().filter(|index| !self.executions.contains(index));
            (self.others, self.table) = (others.map(|index| (index, 0)).collect(), table);
            self.has_stale_read = true;
        } else if let Some(holder) = holder {
            self.others.push((holder, 1));
        } else if !is_explained && !is_repeated {
            self.select_race_or_neighbours(table, key);
        }
    }

    fn select_race_or_neighbours(&mut self, table: Option<Symbol>, key: Option<&Field>) {
        let all = &self.activity.executions;
        let racer = self.executions.iter().rev().find_map(|&index| self.racer(index, key));
        if let Some(racer) = racer {
            self.table = self.contested_table(&all[racer]);
            return self.others.push((racer, 0));
        }
        let (Some(key), Some(&first), Some(&last)) =
            (key, self.executions.first(), self.executions.last())
        else {
            return;
        };
        let is_neighbour =
            |index: &usize| !self.executions.contains(index) && has(&all[*index], key);
        let earlier = || (0..last).rev().filter(is_neighbour);
        // The last writer of a wrong row may only have inherited the result of an earlier race.
        let same_handler = earlier().filter(|&index| all[index].name == all[first].name);
        let race =
            same_handler.take(SEARCHED_MAX).find_map(|it| Some((it, self.racer(it, Some(key))?)));
        if let Some((one, other)) = race {
            return self.others.extend([(one, 0), (other, 0)]);
        }
        let accesses = |index: usize, kind: ActionKind| {
            let is_wanted = |it: &Performed<'_>| {
                it.action.kind == kind && table.is_some_and(|own| it.touches(own))
            };
            all[index].actions.iter().any(is_wanted)
        };
        // Another handler checked the row for this work, and the row has changed since.
        let subject = first_field(&all[last]);
        let is_check = |&index: &usize| {
            accesses(index, ActionKind::Read)
                && subject.as_ref().is_some_and(|it| has(&all[index], it))
        };
        let check = earlier().find(is_check);
        let change = check.and_then(|check| {
            (check + 1..last).rev().filter(is_neighbour).find(|&it| accesses(it, ActionKind::Write))
        });
        if let (Some(check), Some(change)) = (check, change) {
            (self.others, self.table) = (vec![(check, 0), (change, 0)], table);
            return;
        }
        let end = self.activity.end_of(&all[last]);
        let next =
            (first..all.len()).filter(is_neighbour).find(|&index| end <= all[index].start.at);
        let previous = earlier().find(|&index| writes(&all[index]));
        self.others = previous.into_iter().chain(next).map(|index| (index, 6)).collect();
    }

    /// Returns a table that the cited work has read, and that it and `racer` both write.
    fn contested_table(&self, racer: &Execution<'_>) -> Option<Symbol> {
        let own: Vec<&Performed<'_>> = self.own().flat_map(|it| &it.actions).collect();
        let reads = own.iter().filter(|it| !it.is_write());
        reads.flat_map(|it| it.action.tables.iter().copied()).find(|&table| {
            own.iter().any(|it| it.is_write() && it.touches(table))
                && racer.actions.iter().any(|it| it.is_write() && it.touches(table))
        })
    }

    /// Returns the execution that handled a later request's event for the same key first.
    fn overtaker(&self, table: Symbol, key: &Field) -> Option<usize> {
        let all = &self.activity.executions;
        let is_consumer = |index: &&usize| {
            matches!(all[**index].input, Input::Event | Input::Job | Input::Webhook)
                && all[**index].actions.iter().any(|it| it.is_write() && it.touches(table))
        };
        let &index = self.executions.iter().rfind(is_consumer)?;
        let (own, request) = (&all[index], all[index].request()?);
        // The key of the row may have another name in the event.
        let key = first_field(own).filter(|_| !has(own, key)).unwrap_or_else(|| key.clone());
        let is_later = |it: &Execution<'_>| {
            it.name == own.name && it.request().is_some_and(|it| request < it) && has(it, &key)
        };
        (0..index).filter(|&other| is_later(&all[other])).max_by_key(|&it| all[it].request())
    }

    /// Returns an execution that read the row and then wrote it, and one that changed it in between.
    /// The cited work may be a much later consequence of that.
    fn stale_read(&self, table: Symbol, key: &Field) -> Option<[usize; 2]> {
        let (all, until) = (&self.activity.executions, self.anchors.last()?.at);
        let is_change = |it: &&Event| it.table() == Some(table) && it.get(key.0) == Some(&key.1);
        let changes: Vec<&Event> = self.activity.events.iter().filter(is_change).collect();
        let pair = |(index, reader): (usize, &Execution<'_>)| {
            let is_of_row = |it: &&Performed<'_>| {
                it.touches(table)
                    && !it.answer.is_some_and(|(_, answer)| answer.is_failure)
                    && it.action.fields.get(key.0).is_some_and(|own| key.1 == own.into())
            };
            let mut accesses = reader.actions.iter().filter(is_of_row);
            let read = accesses.next().filter(|it| it.action.kind == ActionKind::Read)?;
            let write = accesses.rfind(|it| it.is_write())?;
            let change = changes.iter().find(|it| {
                (read.end()..=write.end()).contains(&it.at) && it.request() != reader.request()
            })?;
            let is_writer = |it: &Execution<'_>| {
                it.request() == change.request()
                    && (it.start.at..=self.activity.end_of(it)).contains(&change.at)
                    && it.actions.iter().any(|it| it.is_write() && it.touches(table))
            };
            Some([index, all.iter().position(is_writer)?])
        };
        // The cited work has committed, even if a fault kept it from succeeding.
        let has_committed = |index: &usize| {
            matches!(all[*index].end, Some((_, None))) || self.executions.contains(index)
        };
        let readers = all.iter().enumerate().rev();
        let readers = readers
            .filter(|(index, it)| it.start.at <= until && has_committed(index) && has(it, key));
        readers.take(SEARCHED_MAX).find_map(pair)
    }

    /// Returns the execution that most probably interfered with this one.
    fn racer(&self, index: usize, key: Option<&Field>) -> Option<usize> {
        let (all, run) = (&self.activity.executions, self.activity.run);
        let (own, (from, to)) = (&all[index], all[index].accesses()?);
        let is_database = |node| kind_of(run, node) == Some(ComponentKind::Database);
        let conflicts = |theirs: &Performed<'_>| {
            let is_shared = |ours: &Performed<'_>| {
                ours.action.target == theirs.action.target && (ours.is_write() || theirs.is_write())
            };
            theirs.is_access()
                && (from..=to).contains(&theirs.end())
                && theirs.action.target.is_some_and(is_database)
                && own.actions.iter().any(is_shared)
        };
        let score = |(other, execution): (usize, &Execution<'_>)| {
            let is_other = other != index && !self.executions.contains(&other);
            let last = execution.actions.iter().rfind(|it| is_other && conflicts(it))?;
            let data = own.fields.iter().filter(|(name, _)| is_data(*name));
            let shared =
                data.filter(|(name, value)| has(execution, &(*name, (*value).into()))).count();
            // A periodic job scans a table, so it has no key of its own.
            let is_related = 0 < shared || execution.request().is_none() || own.request().is_none();
            let has_key = key.is_some_and(|key| has(execution, key));
            is_related.then_some(((has_key, shared, last.is_write(), last.end()), other))
        };
        let begun = all.partition_point(|it| it.start.at <= to);
        all[..begun].iter().enumerate().filter_map(score).max().map(|(_, other)| other)
    }
}
