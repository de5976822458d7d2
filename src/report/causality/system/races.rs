//! Finds the races of a system.
//!
//! ```text
//!   read ─────── another execution's write ─────── the read's effect        it missed that write
//!   request 1 ── request 2 ── its write ── the write of request 1           it replaced a newer value
//! ```
//!
//! Every read misses later writes. One counts if it is concurrent, and could have changed the result.

use super::{
    SystemGraph,
    inputs::{Target, inputs},
};
use crate::{
    base::{order::Order as _, symbol::Symbol},
    engine::observe::work::Selection,
    report::causality::prelude::*,
};

/// The number of versions after a read, and of reads around a version, that are examined.
const NEIGHBOURS_MAX: usize = 20;

impl SystemGraph<'_> {
    /// Returns the version that a read missed, among those after its snapshot. It prefers one that the
    /// witness is about, then one whose writer has read the same store, and then the first.
    pub(super) fn missed(
        &self,
        (place, selection): (Place, &Selection),
        later: &[usize],
        until: Time,
    ) -> Option<usize> {
        let activity = self.activity;
        let rows = self.activity.action(place).rows();
        let mut own = Vec::new();
        let mut found = Vec::new();
        for &index in later.iter().take(NEIGHBOURS_MAX) {
            let version = activity.version(index);
            let writer = activity.writer(index);
            if writer.is_some_and(|writer| writer.execution == place.execution) {
                // What follows the execution's own write of an item is ordered after it.
                if writer != Some(place) {
                    own.push(version);
                }
                continue;
            }
            if own.iter().any(|own| own.is_of_item(version))
                || !self.is_concurrent(place, index, until)
            {
                continue;
            }
            let execution = writer.map(|writer| writer.execution);
            let is_cited =
                self.cited.iter().any(|&cited| activity.version(cited).is_of_item(version));
            let has_cited_writer = self.cited.iter().any(|&cited| {
                execution.is_some() && activity.writer(cited).map(|own| own.execution) == execution
            });
            let is_mutual = execution.is_some_and(|execution| self.reads(execution, version.store));
            let changes_result = selection.counts_items
                || rows == Some(0)
                || rows == Some(1) && version.was_in(selection);
            if is_cited || is_mutual || changes_result {
                found.push(((!is_cited, !has_cited_writer, !is_mutual), index));
            }
        }
        found.into_iter().min().map(|(_, index)| index)
    }

    fn reads(&self, execution: usize, store: Symbol) -> bool {
        let mut reads =
            self.activity.executions[execution].actions.iter().filter(|action| !action.is_write());
        reads.any(|read| read.reads().iter().any(|selection| selection.store == store))
    }

    /// Returns whether a later version was committed before a read had its effect, was being written
    /// during the read, or belongs to the same request. One that the reader has caused is not.
    fn is_concurrent(&self, place: Place, version: usize, until: Time) -> bool {
        let activity = self.activity;
        let event = &self.activity.events[version];
        let Some(writer) = activity.writer(version) else { return event.at <= until };
        let mut senders =
            std::iter::successors(Some(writer), |place| activity.sender(place.execution));
        let write = activity.action(writer);
        let request = activity.executions[place.execution].request();
        let was_open = write.blocked.is_none() && write.end() <= activity.action(place).end();
        (event.at <= until || was_open || request.is_some() && event.request() == request)
            && senders.all(|sender| sender.execution != place.execution)
    }

    /// Returns the version that a write replaced without reading it, if a later request wrote that.
    pub(super) fn replaced(&self, place: Place) -> Option<usize> {
        let writes = self.activity.action(place).action.writes.iter();
        let mut unread = writes.filter(|selection| !self.reads(place.execution, selection.store));
        unread.find_map(|selection| self.replaced_in(place, selection.store))
    }

    fn replaced_in(&self, place: Place, store: Symbol) -> Option<usize> {
        let activity = self.activity;
        let commit = activity.action(activity.commit_of(place));
        let own = *activity.stores.get(&store)?.iter().find(|version| {
            (commit.start.at..=commit.end()).contains(&activity.events[**version].at)
                && activity.writer(**version) == Some(place)
        })?;

        // The columns of the witness that it has written blindly.
        let reads = &activity.action(place).action.reads;
        let mut blind: Vec<Symbol> = activity.version(own).changed().collect();
        blind.retain(|column| {
            self.names.contains(column)
                && !reads.iter().any(|read| read.store == store && read.has_column(*column))
        });

        let began = self.request_start(place.execution);
        let recent = activity.history(own).take_while(|it| began <= activity.events[*it].at);
        let rivals = recent
            .filter(|it| activity.version(*it).changed().any(|column| blind.contains(&column)));
        let (rival_began, newest) = rivals
            .filter_map(|it| Some((self.request_start(activity.writer(it)?.execution), it)))
            .max()?;
        (began < rival_began).then_some(newest)
    }

    /// Returns when an execution's request began, or when it began itself if it has no request.
    fn request_start(&self, index: usize) -> Time {
        let activity = self.activity;
        let request = activity.executions[index].request();
        activity.executions[request.map_or(index, |_| activity.of_request(request)[0])].start.at
    }

    /// Returns the action that waited long for a lock between the write of a version and its commit,
    /// if the racing action of another execution ran during or after that wait.
    pub(super) fn delayed_commit(&self, racing: Place, version: usize) -> Option<Place> {
        let activity = self.activity;
        let write = activity.writer(version).filter(|write| write.execution != racing.execution)?;
        let mut later = (write.action + 1..activity.commit_of(write).action)
            .map(|action| Place { action, ..write });
        later.find(|place| {
            let waiting = activity.action(*place);
            activity.waited_long(*place)
                && !waiting.has_failed()
                && waiting.start.at <= activity.action(racing).end()
        })
    }

    /// Returns the writes that a read feeds.
    pub(super) fn fed_writes(&self, read: Place) -> impl DoubleEndedIterator<Item = Place> {
        self.activity.places(read.execution).filter(move |write| {
            !self.activity.action(*write).writes().is_empty()
                && inputs(self.activity, read.execution, Target::Action(write.action), &self.names)
                    .contains(&read)
        })
    }

    /// Returns the read of the same item that fed the write of a version.
    pub(super) fn rival_read(&self, version: usize) -> Option<Place> {
        let activity = self.activity;
        let Place { execution: index, action: write } = self.activity.writer(version)?;
        inputs(activity, index, Target::Action(write), &self.names).into_iter().find(|place| {
            let read = activity.action(*place);
            !read.is_write() && read.reads().iter().any(|own| activity.version(version).is_in(own))
        })
    }

    /// Returns a read that missed one of these versions, the version, and the write that the read feeds.
    pub(super) fn uninformed_reader(
        &self,
        versions: &[usize],
    ) -> Option<(Place, usize, Option<Place>)> {
        let activity = self.activity;
        versions.iter().find_map(|&version| {
            let is_reader = |place: &Place| {
                let read = activity.action(*place);
                (!read.is_write() || read.rows() == Some(0))
                    && read
                        .reads()
                        .iter()
                        .any(|selection| activity.version(version).is_in(selection))
            };
            let places = (0..activity.executions.len()).flat_map(|index| activity.places(index));
            let mut readers: Vec<Place> = places.filter(is_reader).collect();
            let event = &activity.events[version];
            readers.order_by_key(|place| {
                activity.served_at(*place).as_nanos().abs_diff(event.at.as_nanos())
            });
            readers.into_iter().take(NEIGHBOURS_MAX).find_map(|place| {
                let execution = &activity.executions[place.execution];
                let is_missed = |selection: &Selection| {
                    let [_, missed] = activity.split_at_read(place, selection);
                    missed.contains(&version)
                };
                let is_race = activity.action(place).reads().iter().any(is_missed)
                    && self.is_concurrent(place, version, activity.end_of(execution));
                let effect = is_race.then(|| self.fed_writes(place).next_back())?;
                let is_own =
                    execution.request().is_some() && execution.request() == event.request();
                (effect.is_some() || is_own).then_some((place, version, effect))
            })
        })
    }
}
