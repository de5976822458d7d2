//! The durable contents of a queue, and the order of its deliveries.
//!
//! ```text
//!   group 7: [job 1 Held, job 4 Ready]     only the first job of a group can be delivered
//!   group 9: [job 2 Ready]            ──▶  ready: {2}
//! ```
//!
//! Jobs are numbered in the order of their arrival. One that was acknowledged early leaves its group.

use crate::protocols::system::{
    components::broker::report_produced,
    model::{
        messages::queue::{Addition, QueueRecord, State},
        values::{Event, Shared},
    },
    prelude::*,
};
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

impl QueueRecord {
    pub(crate) fn facts(&self, facts: &mut Facts) {
        if let Self::Added(addition) = self {
            report_produced(&addition.sent, facts);
        }
    }
}

#[derive(Clone, Serialize)]
pub(super) struct Job {
    pub(super) event: Shared<Event>,
    pub(super) state: State,
    pub(super) deliveries: u16,
    /// The deliveries that were not returned.
    pub(super) attempts: u16,
    group: Option<Scalar>,
    /// The time until which a worker holds it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) due: Option<Time>,
}

#[derive(Clone, Default, Serialize)]
pub(super) struct Jobs {
    added: u32,
    all: BTreeMap<u32, Job>,
    /// The jobs that are `Ready` and first in their group.
    ready: BTreeSet<u32>,
    /// No set is empty.
    groups: BTreeMap<Scalar, BTreeSet<u32>>,
    /// The jobs that are `Held`, by worker and boot. No set is empty.
    held: Table<(NodeId, u16), BTreeSet<u32>>,
    /// The event and the expiry of each deduplication key.
    keys: BTreeMap<u64, (Shared<Event>, Time)>,
}

impl fmt::Debug for Jobs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} jobs, {} ready", self.all.len(), self.ready.len())
    }
}

impl Jobs {
    pub(super) fn next_number(&self) -> u32 {
        self.added + 1
    }

    pub(super) fn get(&self, number: u32) -> Option<&Job> {
        self.all.get(&number)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u32, &Job)> {
        self.all.iter().map(|(number, job)| (*number, job))
    }

    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    pub(super) fn ready(&self) -> impl Iterator<Item = u32> {
        self.ready.iter().copied()
    }

    pub(super) fn holders(&self) -> impl Iterator<Item = (NodeId, u16)> {
        self.held.keys().copied()
    }

    pub(super) fn held_by(&self, worker: NodeId, boot: u16) -> Vec<u32> {
        self.held.get(&(worker, boot)).into_iter().flatten().copied().collect()
    }

    /// Returns the event that was sent with a deduplication key that has not expired.
    pub(super) fn sent_with(&self, key: u64, now: Time) -> Option<&Event> {
        self.keys.get(&key).filter(|(_, until)| now < *until).map(|(event, _)| &**event)
    }

    /// Returns whether a timer must fire before the job, or the first of its group, is delivered.
    pub(super) fn awaits_timer(&self, job: &Job) -> bool {
        let is_hidden = |job: &Job| matches!(job.state, State::Held { .. } | State::Delayed(_));
        let first = job.group.and_then(|group| self.groups.get(&group)?.first());
        match job.state {
            State::Ready => first.is_some_and(|first| is_hidden(&self.all[first])),
            _ => job.deliveries > 0 && is_hidden(job),
        }
    }

    pub(super) fn apply(&mut self, record: QueueRecord) {
        match record {
            QueueRecord::Added(addition) => {
                let Addition { sent, state, group, key } = *addition;
                assert_eq!(sent.events.len(), 1, "a record adds one job");
                let event = sent.events[0].clone();
                self.keys.extend(key.map(|(key, until)| (key, (event.clone(), until))));
                self.added += 1;
                let job = Job { event, state, deliveries: 0, attempts: 0, group, due: None };
                self.attach(self.added, job);
            }
            QueueRecord::Delivered(number, state) | QueueRecord::Moved(number, state) => {
                let Some(job) = self.detach(number) else { return };
                let delivery = u16::from(matches!(record, QueueRecord::Delivered(..)));
                let deliveries = job.deliveries.wrapping_add(delivery);
                let attempts = job.attempts.saturating_add(delivery);
                self.reattach(number, Job { state, deliveries, attempts, ..job });
            }
            QueueRecord::Returned(number) => {
                let Some(job) = self.detach(number) else { return };
                let attempts = job.attempts.saturating_sub(1);
                self.reattach(number, Job { state: State::Ready, attempts, ..job });
            }
            QueueRecord::Removed(number) => {
                let group = self.detach(number).and_then(|job| job.group);
                self.promote(group);
            }
        }
    }

    /// Makes a job ready for a worker, which holds it until it is due.
    pub(super) fn schedule(&mut self, number: u32, due: Time) {
        let Some(job) = self.detach(number) else { return };
        self.reattach(number, Job { state: State::Ready, due: Some(due), ..job });
    }

    /// Removes a job from all indexes.
    fn detach(&mut self, number: u32) -> Option<Job> {
        let job = self.all.remove(&number)?;
        self.ready.remove(&number);
        if let State::Held { worker, boot, .. } = job.state {
            let held = self.held.get_mut(&(worker, boot)).expect("a held job is indexed");
            let was_held = held.remove(&number);
            assert!(was_held, "a held job is indexed under its worker");
            if held.is_empty() {
                self.held.remove(&(worker, boot));
            }
        }
        if let Some(group) = job.group
            && let Some(members) = self.groups.get_mut(&group)
            && members.remove(&number)
            && members.is_empty()
        {
            self.groups.remove(&group);
        }
        Some(job)
    }

    fn attach(&mut self, number: u32, job: Job) {
        if let State::Held { worker, boot, .. } = job.state {
            self.held.entry_or_default((worker, boot)).insert(number);
        }
        let mut is_first = true;
        if let Some(group) = job.group.filter(|_| job.state != State::Taken) {
            let members = self.groups.entry(group).or_default();
            match members.first() {
                Some(&first) if first < number => is_first = false,
                Some(overtaken) => _ = self.ready.remove(overtaken),
                None => {}
            }
            members.insert(number);
        }
        if is_first && job.state == State::Ready {
            self.ready.insert(number);
        }
        let earlier = self.all.insert(number, job);
        assert!(earlier.is_none(), "each job has a number of its own");
        assert!(self.ready.len() <= self.all.len(), "a ready job is in the queue");
    }

    fn reattach(&mut self, number: u32, job: Job) {
        let group = job.group;
        self.attach(number, job);
        self.promote(group);
    }

    /// Lets the first job of a group be delivered.
    fn promote(&mut self, group: Option<Scalar>) {
        let first = group.and_then(|group| self.groups.get(&group)?.first());
        self.ready.extend(first.filter(|first| self.all[first].state == State::Ready));
        debug_assert!(
            group
                .and_then(|group| self.groups.get(&group)?.iter().nth(1))
                .is_none_or(|second| !self.ready.contains(second)),
            "a job waits for the one before it in its group"
        );
    }
}
