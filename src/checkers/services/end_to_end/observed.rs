//! The facts of a run, and the commits and events among them that survived.
//!
//! ```text
//!   db1   term 1: 1‥9
//!   db2   term 1: 1‥7   term 2: 8‥12     ◀── survives: commits (1, 8) and (1, 9) are lost
//! ```

use crate::{
    base::{fields::Fields, symbol::Symbol},
    checkers::{prelude::*, support::surviving_logs::SurvivingLogs},
    engine::events::{
        custom::{CustomField, CustomType, DecodedValue, NumberCursor},
        named::skip_map,
    },
    vocabulary::system::{
        AwaitsRetry, CommitId, Consumed, Deferred, EventCommitted, EventIntent, Exposed, GivenUp,
        IntentAbandoned, IntentConfirmed, IntentShared, IntentUndecided, Merged, RowCommitted,
        SagaBegan, SagaFinished, Subscribed, SurvivingEntries, Unpaired, ViewDefined, ViewRow,
        WriteAcknowledged, WriteAnnounced, WriteFollowed,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// A fact with the signal that a witness cites for it.
pub(super) type Reported<T> = (Signal, T);

/// The position of fields in [`Observed::encoded`]. Only witnesses need them decoded.
#[derive(Clone, Copy)]
pub(super) struct EncodedFields(usize);

/// A [`RowCommitted`] whose row is still encoded.
pub(super) struct Write {
    pub(super) commit: CommitId,
    pub(super) table: Symbol,
    pub(super) row: EncodedFields,
}

/// An [`Exposed`] whose fields are still encoded.
pub(super) struct Effect {
    pub(super) name: Symbol,
    pub(super) fields: EncodedFields,
    /// A range of [`Observed::bases`].
    basis: Range<usize>,
}

#[derive(Default)]
pub(super) struct Observed {
    /// The fields of all writes and effects.
    encoded: Vec<i64>,
    /// The commits that caused each effect.
    bases: Vec<CommitId>,
    pub(super) writes: Vec<Reported<Write>>,
    pub(super) events: Vec<Reported<EventCommitted>>,
    /// The intent of each event that a handler publishes directly, by event id.
    pub(super) intents: BTreeMap<u64, u64>,
    pub(super) abandoned_intents: BTreeSet<u64>,
    /// Whether a handler had decided on an intent, when it last reported on that.
    pub(super) decisions: BTreeMap<u64, bool>,
    pub(super) early_successes: Vec<Reported<WriteAcknowledged>>,
    pub(super) announcements: Vec<Reported<WriteAnnounced>>,
    pub(super) announced_writes: Vec<Reported<WriteFollowed>>,
    pub(super) shared_intents: Vec<IntentShared>,
    /// The first time at which a consumer finished with an event, by consumer and event id.
    pub(super) consumed: BTreeMap<(Symbol, u64), Time>,
    pub(super) exposed: Vec<Reported<Effect>>,
    pub(super) saga_starts: Vec<Reported<SagaBegan>>,
    pub(super) saga_ends: Vec<Reported<SagaFinished>>,
    /// The subscriptions of each topic.
    pub(super) subscriptions: BTreeMap<Symbol, BTreeSet<Subscribed>>,
    pub(super) views: Vec<Reported<ViewDefined>>,
    /// The rows of each view.
    pub(super) view_rows: BTreeMap<Symbol, Vec<ViewRow>>,
    /// The time before which a job or webhook is not delivered, by its id.
    pub(super) deferred: BTreeMap<u64, Time>,
    /// The job that stands in for each one that a queue dropped as a duplicate.
    pub(super) merged: BTreeMap<u64, u64>,
    pub(super) given_up: BTreeSet<u64>,
    pub(super) awaiting_retry: BTreeSet<u64>,
    pub(super) unpaired: Option<Unpaired>,
    pub(super) log_segments: Vec<(NodeId, SurvivingEntries)>,
}

impl Observed {
    pub(super) fn is_undecided(&self, intent: u64) -> bool {
        self.decisions.get(&intent) == Some(&false)
    }

    pub(super) fn fields(&self, fields: EncodedFields) -> Fields {
        Fields::take(&mut NumberCursor(&self.encoded[fields.0..])).unwrap_or_default()
    }

    /// Returns the commits that caused an effect.
    pub(super) fn basis(&self, effect: &Effect) -> &[CommitId] {
        &self.bases[effect.basis.clone()]
    }

    fn take_fields(&mut self, numbers: &mut NumberCursor<'_>) -> Option<EncodedFields> {
        let start = self.encoded.len();
        self.encoded.extend_from_slice(skip_map(numbers)?);
        Some(EncodedFields(start))
    }

    fn take_write(&mut self, numbers: &mut NumberCursor<'_>) -> Option<Write> {
        let commit = CustomType::take(numbers)?;
        let table = Symbol::take(numbers)?;
        Some(Write { commit, table, row: self.take_fields(numbers)? })
    }

    fn take_effect(&mut self, numbers: &mut NumberCursor<'_>) -> Option<Effect> {
        let name = Symbol::take(numbers)?;
        let fields = self.take_fields(numbers)?;
        let start = self.bases.len();
        for _ in 0..numbers.number()? {
            self.bases.push(CustomType::take(numbers)?);
        }
        Some(Effect { name, fields, basis: start..self.bases.len() })
    }

    pub(super) fn record(&mut self, decoded: &DecodedValue) {
        let signal = decoded.signal;
        let value = &decoded.said;
        let numbers = &mut NumberCursor(&value.numbers);
        if value.kind == RowCommitted::INFO.kind {
            let Some(write) = self.take_write(numbers) else { return };
            self.writes.push((signal, write));
        } else if value.kind == Exposed::INFO.kind {
            let Some(effect) = self.take_effect(numbers) else { return };
            self.exposed.push((signal, effect));
        } else if let Some(event) = value.decode::<EventCommitted>() {
            self.events.push((signal, event));
        } else if let Some(Consumed { consumer, id }) = value.decode() {
            self.consumed.entry((consumer, id)).or_insert(signal.at);
        } else if let Some(start) = value.decode::<SagaBegan>() {
            self.saga_starts.push((signal, start));
        } else if let Some(end) = value.decode::<SagaFinished>() {
            self.saga_ends.push((signal, end));
        } else if let Some(EventIntent { id, intent }) = value.decode() {
            self.intents.insert(id, intent);
        } else if let Some(IntentAbandoned { intent }) = value.decode() {
            self.abandoned_intents.insert(intent);
        } else if let Some(IntentUndecided { intent }) = value.decode() {
            self.decisions.insert(intent, false);
        } else if let Some(IntentConfirmed { intent }) = value.decode() {
            self.decisions.insert(intent, true);
        } else if let Some(success) = value.decode::<WriteAcknowledged>() {
            self.early_successes.push((signal, success));
        } else if let Some(announcement) = value.decode::<WriteAnnounced>() {
            self.announcements.push((signal, announcement));
        } else if let Some(write) = value.decode::<WriteFollowed>() {
            self.announced_writes.push((signal, write));
        } else if let Some(shared) = value.decode::<IntentShared>() {
            self.shared_intents.push(shared);
        } else if let Some(subscription) = value.decode::<Subscribed>() {
            self.subscriptions.entry(subscription.topic).or_default().insert(subscription);
        } else if let Some(Deferred { id, delay }) = value.decode() {
            self.deferred.entry(id).or_insert(signal.at + Duration::from_nanos(delay));
        } else if let Some(Merged { id, into }) = value.decode() {
            self.merged.insert(id, into);
        } else if let Some(GivenUp { id }) = value.decode() {
            self.given_up.insert(id);
        } else if let Some(AwaitsRetry { id }) = value.decode() {
            self.awaiting_retry.insert(id);
        } else if let Some(unpaired) = value.decode::<Unpaired>() {
            self.unpaired.get_or_insert(unpaired);
        } else if let Some(view) = value.decode::<ViewDefined>() {
            self.views.push((signal, view));
        } else if let Some(row) = value.decode::<ViewRow>() {
            self.view_rows.entry(row.view).or_default().push(row);
        } else if let Some(segment) = value.decode::<SurvivingEntries>() {
            self.log_segments.push((decoded.node, segment));
        }
    }
}

pub(super) struct Survivors<'o> {
    logs: SurvivingLogs,
    /// One report of each event that is owed to subscribers, in the order of the run.
    pub(super) events: Vec<&'o Reported<EventCommitted>>,
    /// The unpublished events that their handlers may or may not have been about to send.
    pub(super) undecided: Vec<&'o Reported<EventCommitted>>,
}

/// Removes the events that were never published, if their handler has abandoned them or has
/// published a later one with the same intent. Returns the undecided ones separately.
fn without_replaced<'o>(
    mut events: Vec<&'o Reported<EventCommitted>>,
    observed: &Observed,
) -> (Vec<&'o Reported<EventCommitted>>, Vec<&'o Reported<EventCommitted>>) {
    let acknowledged = observed.events.iter().filter(|(_, event)| event.commit.is_none());
    let published: BTreeSet<u64> = acknowledged.map(|(_, event)| event.id).collect();
    let mut settled = observed.abandoned_intents.clone();
    events.reverse();
    events.retain(|(_, EventCommitted { id, .. })| match observed.intents.get(id) {
        Some(&intent) if published.contains(id) => {
            settled.insert(intent);
            true
        }
        Some(intent) => !settled.contains(intent),
        None => true,
    });
    events.into_iter().rev().partition(|(_, EventCommitted { id, .. })| {
        let is_undecided = |&intent| observed.is_undecided(intent);
        published.contains(id) || !observed.intents.get(id).is_some_and(is_undecided)
    })
}

impl<'o> Survivors<'o> {
    pub(super) fn of(observed: &'o Observed) -> Self {
        let logs = SurvivingLogs::of(&observed.log_segments);
        let with_commit = observed.events.iter().filter(|(_, event)| event.commit.is_some());
        let with_commit: BTreeSet<u64> = with_commit.map(|(_, event)| event.id).collect();
        let mut seen = BTreeSet::new();
        let events = observed.events.iter().filter(|(_, event)| {
            let survives = match &event.commit {
                Some(commit) => logs.contains(commit),
                None => !with_commit.contains(&event.id),
            };
            survives && seen.insert(event.id)
        });
        let (events, undecided) = without_replaced(events.collect(), observed);
        Self { logs, events, undecided }
    }

    pub(super) fn contains(&self, commit: &CommitId) -> bool {
        self.logs.contains(commit)
    }
}
