//! Validates a witness by searching the run's facts, without the checker's indexes.
//!
//! ```text
//!   citations ──▶ the facts that begin with a cited signal ──▶ does one violate the property?
//! ```
//!
//! Limits: the recheck of a view selects the surviving events itself, but shares the projection
//! and its comparison. A property test compares the projection with the stores.

use super::{
    EVENTS_DELIVERED, NO_ORPHANS, SAGAS_END, VIEWS_MATCH, WRITES_KEPT, observed::Reported,
    projection::Definition, timing::Timing, views,
};
use crate::{
    checkers::{
        prelude::*,
        support::evidence::{ensure, no_such_property, resolve_citations},
    },
    engine::events::custom::{CustomType, DecodedValue},
    vocabulary::system::{
        CommitId, Consumed, EventCommitted, EventIntent, Exposed, GivenUp, IntentAbandoned,
        IntentConfirmed, IntentUndecided, RowCommitted, SagaBegan, SagaFinished, Subscribed,
        SurvivingEntries, ViewDefined, ViewRow, WriteAcknowledged, WriteAnnounced, WriteFollowed,
    },
};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn recheck(
    property: &str,
    witness: &Witness,
    signals: &[Signal],
    timing: &Timing,
) -> Result<(), String> {
    let cited =
        resolve_citations(witness, signals)?.into_iter().map(|(_, signal)| signal).collect();
    let facts: Vec<_> = FactDecoder::all(signals).filter(|fact| !fact.replayed).collect();
    let segments = facts.iter().filter_map(|it| Some((it.node, it.said.decode()?))).collect();
    let run = Run { facts, segments, cited, timing };
    match property {
        WRITES_KEPT => {
            let rows = run.cited().map(|(_, write): (_, RowCommitted)| write.commit);
            let sagas = run.cited().map(|(_, start): (_, SagaBegan)| start.commit);
            let events = run.cited().filter_map(|(_, event): (_, EventCommitted)| event.commit);
            let is_lost = rows.chain(sagas).chain(events).any(|commit| !run.has(&commit));
            let is_missing = run.cited().any(|(signal, success): (_, WriteAcknowledged)| {
                success.optional == 0 && run.is_unwritten(success.intent, signal.at)
            });
            ensure(is_lost || is_missing, "no cited write is lost")
        }
        NO_ORPHANS => {
            let mut causes = run.cited().flat_map(|(_, exposed): (_, Exposed)| exposed.basis);
            let is_orphan = causes.any(|commit| !run.has(&commit))
                || run.cited().any(|(signal, WriteAnnounced { intent, .. })| {
                    run.is_unwritten(intent, signal.at)
                });
            ensure(is_orphan, "no cited effect has a lost cause")
        }
        EVENTS_DELIVERED => {
            ensure(run.cited().any(|it| run.is_undelivered(&it)), "no cited event is overdue")
        }
        SAGAS_END => {
            ensure(run.cited().any(|it| run.is_unfinished(&it)), "no cited saga is overdue")
        }
        VIEWS_MATCH => ensure(run.cited().any(|(_, it)| run.differs(&it)), "no cited view differs"),
        _ => no_such_property(property),
    }
}

/// The report of an event, with its place among all such reports.
type NumberedReport = (usize, Reported<EventCommitted>);

struct Run<'t> {
    facts: Vec<DecodedValue>,
    segments: Vec<(NodeId, SurvivingEntries)>,
    cited: Vec<Signal>,
    timing: &'t Timing,
}

impl Run<'_> {
    fn all<T: CustomType>(&self) -> impl Iterator<Item = Reported<T>> {
        self.facts.iter().filter_map(|fact| Some((fact.signal, fact.said.decode()?)))
    }

    /// Several facts of one event can begin with identical signals; all of them count as cited.
    fn cited<T: CustomType>(&self) -> impl Iterator<Item = Reported<T>> {
        self.all().filter(|(signal, _)| self.cited.contains(signal))
    }

    /// Returns whether the surviving log has a commit.
    fn has(&self, commit: &CommitId) -> bool {
        let mut segments = self.segments.iter().filter(|(_, it)| it.database == commit.database);
        let survivor = segments.clone().map(|(node, it)| (it.term, it.last, *node)).max();
        segments.any(|(node, it)| {
            survivor.is_some_and(|(.., survivor)| survivor == *node)
                && it.term == commit.term
                && (it.first..=it.last).contains(&commit.index)
        })
    }

    /// Returns the report that makes an event owed to its subscribers, among all reports of its id.
    fn deciding(&self, reports: Vec<NumberedReport>) -> Option<NumberedReport> {
        let has_commit = reports.iter().any(|(_, (_, event))| event.commit.is_some());
        let mut reports = reports.into_iter();
        reports
            .find(|(_, (_, it))| it.commit.as_ref().map_or(!has_commit, |commit| self.has(commit)))
    }

    /// Returns one report of each event that is owed to its subscribers.
    fn owed(&self) -> Vec<Reported<EventCommitted>> {
        let mut reports: BTreeMap<u64, Vec<_>> = BTreeMap::new();
        for (order, report) in self.all::<EventCommitted>().enumerate() {
            reports.entry(report.1.id).or_default().push((order, report));
        }
        let intents: BTreeMap<u64, u64> =
            self.all().map(|(_, EventIntent { id, intent })| (id, intent)).collect();
        // By intent, the place in the run before which no unpublished event is owed.
        let mut replaced: BTreeMap<u64, usize> =
            self.all().map(|(_, IntentAbandoned { intent })| (intent, usize::MAX)).collect();
        let mut candidates = Vec::new();
        let undecided = self.undecided();
        for (id, reports) in reports {
            let is_published = reports.iter().any(|(_, (_, event))| event.commit.is_none());
            let Some((order, report)) = self.deciding(reports) else { continue };
            let intent = intents.get(&id).copied();
            if !is_published && intent.is_some_and(|intent| undecided.contains(&intent)) {
                continue;
            }
            if let Some(intent) = intent.filter(|_| is_published) {
                let before = replaced.entry(intent).or_default();
                *before = order.max(*before);
            }
            candidates.push((order, intent.filter(|_| !is_published), report));
        }
        candidates.retain(|(order, unpublished, _)| {
            unpublished.and_then(|intent| replaced.get(&intent)).is_none_or(|before| order > before)
        });
        candidates.into_iter().map(|(.., report)| report).collect()
    }

    /// Returns the intents whose last report says that they are undecided.
    fn undecided(&self) -> BTreeSet<u64> {
        let mut undecided = BTreeSet::new();
        let mut seen = BTreeSet::new();
        for fact in self.facts.iter().rev() {
            if let Some(IntentConfirmed { intent }) = fact.said.decode() {
                seen.insert(intent);
            } else if let Some(IntentUndecided { intent }) = fact.said.decode() {
                undecided.extend(seen.insert(intent).then_some(intent));
            }
        }
        undecided
    }

    /// Returns whether a write that was promised at this time is overdue.
    fn is_unwritten(&self, intent: u64, promised: Time) -> bool {
        self.timing.is_due(promised)
            && !self.undecided().contains(&intent)
            && self.all::<IntentAbandoned>().all(|(_, abandoned)| abandoned.intent != intent)
            && self
                .all::<WriteFollowed>()
                .all(|(_, write)| write.intent != intent || !self.has(&write.commit))
    }

    fn is_overdue(&self, started: Time, mut completions: impl Iterator<Item = Time>) -> bool {
        self.timing.is_due(started) && completions.all(|at| at > self.timing.deadline(started))
    }

    fn is_undelivered(&self, cited: &Reported<EventCommitted>) -> bool {
        let (signal, event) = cited;
        let direct = self.all::<EventIntent>().map(|(_, it)| it).collect::<Vec<_>>();
        let intent = direct.iter().find(|it| it.id == event.id).map(|it| it.intent);
        let repetitions = direct.iter().filter(|it| Some(it.intent) == intent).map(|it| it.id);
        let ids: BTreeSet<u64> = repetitions.chain([event.id]).collect();
        let is_given_up = self.all().any(|(_, GivenUp { id })| id == event.id);
        self.owed().contains(cited)
            && self.all().any(|(_, Subscribed { consumer, topic, name })| {
                let times = self.all::<Consumed>();
                let times = times.filter(|(_, it)| it.consumer == consumer && ids.contains(&it.id));
                let times: Vec<Time> = times.map(|(signal, _)| signal.at).collect();
                let start = if is_given_up && times.is_empty() { Time::ZERO } else { signal.at };
                topic == event.topic
                    && name.is_none_or(|name| name == event.name)
                    && self.is_overdue(start, times.into_iter())
            })
    }

    fn is_unfinished(&self, (signal, start): &Reported<SagaBegan>) -> bool {
        let ends = self.all::<SagaFinished>();
        let ends = ends.filter(|(_, end)| end.id == start.id && self.has(&end.commit));
        self.has(&start.commit) && self.is_overdue(signal.at, ends.map(|(signal, _)| signal.at))
    }

    fn differs(&self, ViewDefined { view, definition }: &ViewDefined) -> bool {
        let Some(definition) = Definition::decode(definition) else { return false };
        let consumed = self.all::<Consumed>().filter(|(_, it)| it.consumer == *view);
        let consumed: BTreeSet<u64> = consumed.map(|(_, it)| it.id).collect();
        let surviving = self.owed();
        let in_flight = surviving
            .iter()
            .filter(|(signal, it)| !self.timing.is_due(signal.at) && !consumed.contains(&it.id));
        let in_flight: Vec<_> = in_flight.map(|(_, event)| event).collect();
        let events: Vec<_> = surviving.iter().map(|(_, event)| event).collect();
        let rows = self.all::<ViewRow>().map(|(_, row)| row).filter(|row| row.view == *view);
        let comparison =
            views::compare(&definition, &events, &in_flight, &rows.collect::<Vec<_>>());
        views::has_had_time(&definition, self.timing) && !comparison.mismatches.is_empty()
    }
}
