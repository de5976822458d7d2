//! The edges from the witness of a system's violation, and from the events that it cites.
//!
//! ```text
//!   cited row ───────▶ the writes of the columns that the rule reads
//!   cited event ─────▶ the execution that caused it
//!   exception ───────▶ the handler's last access, and its earlier ones of the same tables
//!   missing effect ──▶ what went wrong in the cited request, and the last writes of its rows
//! ```

use super::{
    SystemGraph,
    activity::{Activity, Event, Field, kind_of, role_of},
    citations::{Anchor, fact_event, fit, is_named},
    inputs::Target,
};
use crate::{
    base::{ids::OpId, symbol::Symbol},
    checkers::{Citation, Finding},
    engine::{
        events::custom::CustomValue,
        observe::work::{ActionEffect, Work, WorkNote},
    },
    report::causality::{prelude::*, protocol::turns::omitted},
    vocabulary::{
        blueprint::{
            architecture::ComponentKind,
            events::{EventKind, is_data},
        },
        system::{Consumed, EventCommitted, Subscribed},
    },
};

/// The number of a handler's last accesses that may explain its exception.
const LAST_ACCESSES_MAX: usize = 4;
/// The number of the last changes of a row or a view's key that may explain a missing effect.
const LAST_CHANGES_MAX: usize = 2;

/// Returns the note of the exception that ended a run of a system, if any.
pub(crate) fn raised(run: &Run) -> Option<&WorkNote> {
    let last = run.record.work.last().filter(|_| run.catalog.is_system())?;
    matches!(last.work, Work::Raised { .. }).then_some(last)
}

/// Returns the execution of the task that raised, or else the node's unfinished one that ran last.
pub(super) fn raiser(activity: &Activity<'_>, note: &WorkNote) -> Option<usize> {
    let mut own = activity.executions.iter().enumerate().filter(|(_, it)| it.node == note.node);
    let found = match note.work {
        Work::Raised { task: Some(task), .. } => own.rfind(|(_, it)| it.task() == task),
        _ => own
            .filter(|(_, execution)| activity.end_of(execution) == Time::MAX)
            .max_by_key(|(_, execution)| execution.last_note()),
    };
    found.map(|(index, _)| index)
}

/// Keeps only the preferred places, unless there are none.
fn prefer(places: &mut Vec<Place>, is_preferred: impl Fn(&Place) -> bool) {
    if places.iter().any(&is_preferred) {
        places.retain(is_preferred);
    }
}

impl SystemGraph<'_> {
    /// Returns the edges along which the cause is searched.
    pub(super) fn roots(&self) -> Vec<Edge> {
        let run = self.activity.run;
        let citations = self.citations.iter().enumerate().rev();
        let cited =
            citations.map(|(index, it)| it.call.map_or(Vertex::Citation(index), Vertex::Call));
        let exception = raised(run).map(|_| Vertex::Note(run.record.work.len() - 1));

        let mut edges: Vec<Edge> =
            cited.chain(exception).map(|it| EdgeKind::Cited.to(it)).collect();
        edges.extend(self.raiser.into_iter().flat_map(|index| self.exception_edges(index)));
        edges.extend(self.awaited().iter().flat_map(|request| self.request_edges(*request)));
        edges
    }

    /// Returns the further edges to steps about the witness's subjects.
    pub(super) fn subject_roots(&self) -> Vec<Edge> {
        let run = self.activity.run;
        let mut edges: Vec<Edge> = self.unhandled().map(|it| EdgeKind::WaitsFor.to(it)).collect();
        for view in self.cited_views() {
            edges.extend(self.view_edges(view));
        }
        for &row in self.cited.iter().filter(|_| self.is_waiting && self.cause.race.is_none()) {
            edges.extend(self.last_writes(row));
        }

        let cited_at = self.citations.last().map_or(self.horizon, |last| last.citation.at);
        let mut steps = Set::new();
        let skips = omitted(run).rev().filter(|it| it.at <= cited_at && steps.insert(it.label));
        edges.extend(skips.map(|skip| EdgeKind::ProgramOrder.to(Vertex::Omitted(skip.event))));
        edges
    }

    /// Returns the requests whose effect is late or missing.
    pub(super) fn awaited(&self) -> &[OpId] {
        if self.is_waiting { &self.requests } else { &[] }
    }

    /// A rollback that an exception itself has caused is no access.
    fn accesses(&self, index: usize) -> impl DoubleEndedIterator<Item = Place> {
        self.activity.places(index).filter(|place| {
            let performed = self.activity.action(*place);
            !performed.action.tables.is_empty()
                || !performed.is_opaque()
                || performed.has_failed()
                || performed.action.kind == ActionEffect::Call
        })
    }

    pub(super) fn last_access(&self, index: usize) -> Option<Place> {
        let failed = self.accesses(index).rfind(|place| self.activity.action(*place).has_failed());
        failed.or_else(|| self.accesses(index).next_back())
    }

    fn exception_edges(&self, raiser: usize) -> Vec<Edge> {
        let last = self.last_access(raiser);
        let (related, others): (Vec<Place>, Vec<Place>) =
            self.accesses(raiser).rev().partition(|place| {
                Some(*place) == last
                    || self.activity.stores_of(*place).iter().any(|it| self.names.contains(it))
            });
        let related = related.into_iter().map(|it| EdgeKind::ProgramOrder.to(Vertex::Action(it)));
        let others = others.into_iter().map(|it| EdgeKind::SharedState.to(Vertex::Action(it)));
        related.chain(others).take(LAST_ACCESSES_MAX).map(|edge| edge.until(self.horizon)).collect()
    }

    /// Returns the steps that caused a cited event.
    pub(super) fn citation_edges(&self, anchor: &Anchor) -> Vec<Edge> {
        let activity = self.activity;
        let event = &anchor.event;
        if let Some(version) = anchor.version() {
            let versions = self.deciding_versions(version).into_iter();
            return versions
                .filter_map(|it| self.writer_edge(it, EdgeKind::ProgramOrder))
                .collect();
        }

        let executions = activity.of_request(event.request()).iter().copied();
        let running = executions.clone().filter(|index| activity.is_running_for(*index, event));
        let mut edges: Vec<Edge> = running.flat_map(|index| self.emitters(index, event)).collect();

        // A relay or a connector forwards what an earlier commit wrote.
        if edges.is_empty() && event.request().is_some() {
            let sender = executions.flat_map(|index| activity.places(index)).rfind(|place| {
                let sent = activity.action(*place);
                sent.start.at <= event.at && !sent.action.starts.is_empty()
            });
            edges.extend(sender.map(|it| EdgeKind::Message.to(Vertex::Action(it)).until(event.at)));
        }
        if event.kind == EventKind::Rejected {
            edges.push(EdgeKind::WaitsFor.to(Vertex::Busy(event.node, event.at)));
        }
        edges
    }

    /// Returns the steps of an execution that led to an event.
    fn emitters(&self, index: usize, event: &Event) -> Vec<Edge> {
        let execution = &self.activity.executions[index];
        let end = self.activity.end_of(execution);
        let is_own = execution.node == event.node && execution.name.as_str() == event.owner;
        match event.kind {
            EventKind::Started if is_own => {
                vec![EdgeKind::ProgramOrder.to(Vertex::Start(index)).until(end)]
            }
            EventKind::Succeeded | EventKind::Refused | EventKind::Failed if is_own => {
                vec![EdgeKind::Effect.to(Vertex::End(index)).until(end)]
            }
            _ if execution.node == event.node => {
                self.input_edges(index, Target::Event(event.name, event.at), end)
            }
            _ => {
                let requests = self.open_requests(index, event).into_iter();
                requests.map(|it| EdgeKind::Message.to(Vertex::Action(it)).until(end)).collect()
            }
        }
    }

    /// Returns the actions of an execution that another component was serving when it emitted an event.
    fn open_requests(&self, index: usize, event: &Event) -> Vec<Place> {
        let activity = self.activity;
        let role = role_of(activity.run, event.node);
        let mut open = Vec::new();
        for place in activity.places(index) {
            let action = activity.action(place).action;
            let commit = activity.action(activity.commit_of(place));
            if action.target.is_some_and(|target| role_of(activity.run, target) == role)
                && action.kind != ActionEffect::Commit
                && (commit.start.at..=commit.end()).contains(&event.at)
            {
                open.push(place);
            }
        }

        // Of the statements of a transaction, those that send something or write a cited row.
        prefer(&mut open, |place| activity.action(*place).is_write());
        prefer(&mut open, |place| {
            let tables = &activity.action(*place).action.tables;
            tables.is_empty() || tables.contains(&event.name)
        });
        open
    }

    /// Returns the versions of a cited row that last changed a column that the rule reads.
    fn deciding_versions(&self, cited: usize) -> Vec<usize> {
        let activity = self.activity;
        let version = self.activity.version(cited);
        let shape =
            activity.run.catalog.blueprint().and_then(|system| system.table_shape(version.store));
        let mut open = shape.map(|shape| shape.columns).unwrap_or_default();
        open.retain(|column| self.names.contains(column) && !version.key.contains(column));
        let mut found = Vec::new();
        for index in activity.history(cited).filter(|_| self.names.contains(&version.store)) {
            let count = open.len();
            open.retain(|column| !activity.has_written(index, &|own| own == *column));
            if open.len() < count {
                found.push(index);
            }
        }
        if found.is_empty() { vec![cited] } else { found }
    }

    /// Returns the last writes of a cited row, which may come long after its citation.
    fn last_writes(&self, cited: usize) -> impl Iterator<Item = Edge> {
        let activity = self.activity;
        let row = activity.version(cited);
        let versions = activity.stores[&row.store].iter().copied().rev().filter(move |version| {
            activity.events[*version].at <= self.horizon
                && activity.version(*version).is_of_item(row)
        });
        let relevant = versions.filter(move |version| {
            cited < *version || activity.has_written(*version, &|it| self.names.contains(&it))
        });
        relevant.take(LAST_CHANGES_MAX).map(|it| EdgeKind::SameSubject.to(Vertex::Event(it)))
    }

    /// Returns what went wrong in the work of a request, and how far its messages came.
    fn request_edges(&self, request: OpId) -> Vec<Edge> {
        let mut steps = Vec::new();
        for &index in self.activity.of_request(Some(request)) {
            if self.has_gone_wrong(Vertex::Start(index)) {
                steps.push(Vertex::Start(index));
            }
            steps.extend(self.troubles(index, self.horizon));
        }
        let is_own = |event: &Event| {
            event.request() == Some(request) && (self.is_transport(event) || event.is_setback())
        };
        steps.extend(self.events(&is_own));

        let edge = |step| match self.has_gone_wrong(step) {
            true => EdgeKind::WaitsFor.to(step),
            false => EdgeKind::SharedState.to(step),
        };
        let mut edges: Vec<Edge> = steps.into_iter().map(edge).collect();

        // The last access of the last redelivery shows why it did not make up for the earlier ones.
        let mut executions = self.activity.of_request(Some(request)).iter().copied();
        let redelivery =
            executions.rfind(|index| self.activity.previous_delivery(*index).is_some());
        let last = redelivery.and_then(|index| self.accesses(index).next_back());
        edges.extend(last.map(|place| EdgeKind::WaitsFor.to(Vertex::Action(place))));
        edges
    }

    /// Returns the cited rows, and then the others that the cited requests wrote.
    pub(super) fn written_versions(&self) -> Vec<usize> {
        let events = &self.activity.events;
        let is_row = |it: &usize| events[*it].kind.is_row_change() && events[*it].version.is_some();
        let is_requested =
            |it: &usize| events[*it].request().is_some_and(|own| self.requests.contains(&own));
        let requested = (0..events.len()).filter(is_requested);
        self.cited.iter().copied().chain(requested).filter(is_row).collect()
    }

    pub(crate) fn cited_views(&self) -> impl Iterator<Item = NodeId> {
        let nodes = self.citations.iter().filter_map(|cited| cited.citation.node);
        nodes.filter(|node| kind_of(self.activity.run, *node) == Some(ComponentKind::View))
    }

    /// Returns the events and decisions at a view that may explain its wrong contents.
    fn view_edges(&self, view: NodeId) -> Vec<Edge> {
        let activity = self.activity;
        let cited: Vec<&Field> = self.cited_data().collect();
        let latest_first = (0..activity.events.len()).rev();
        let at_view = latest_first.filter(|it| activity.events[*it].node == view);
        let has = |index: usize, field: &Field| activity.events[index].fields.contains(field);
        let related: Vec<usize> =
            at_view.clone().filter(|it| cited.iter().any(|field| has(*it, field))).collect();

        let twice = related.iter().find_map(|&again| Some([activity.first_copy(again)?, again]));
        let ignored =
            related.iter().copied().find(|it| activity.events[*it].kind == EventKind::Ignored);
        let unusual = twice.into_iter().flatten().chain(ignored).map(Vertex::Event);
        let steps = unusual.chain(self.last_remarks(view));
        let mut edges: Vec<Edge> = steps.map(|step| EdgeKind::ProgramOrder.to(step)).collect();

        let of_key = at_view.filter(|it| self.key.as_ref().is_some_and(|key| has(*it, key)));
        let last = of_key.take(LAST_CHANGES_MAX).chain(related.first().copied());
        edges.extend(last.map(|index| EdgeKind::SameSubject.to(Vertex::Event(index))));
        edges
    }

    /// Returns the fields of the cited events, without those for bookkeeping.
    fn cited_data(&self) -> impl Iterator<Item = &Field> {
        self.anchors().flat_map(|it| &it.event.fields).filter(|(name, _)| is_data(*name))
    }

    /// Returns a view's last remarks about a cited value, the latest first.
    fn last_remarks(&self, view: NodeId) -> impl Iterator<Item = Vertex> {
        let notes = self.activity.run.record.work.iter().enumerate().rev();
        let remarks = notes.filter(move |(_, note)| match note.work {
            Work::Remark { key: Some(key), .. } if note.node == view => {
                self.cited_data().any(|(_, value)| *value == key.into())
            }
            _ => false,
        });
        remarks.take(LAST_CHANGES_MAX + 1).map(|(index, _)| Vertex::Note(index))
    }

    /// Returns the expiries at a cited node between its citations, if their key is a cited value.
    pub(super) fn expiries(&self) -> impl Iterator<Item = Edge> {
        let notes = self.activity.run.record.work.iter().enumerate();
        notes.filter_map(|(index, note)| {
            let Work::Remark { key, expired: Some(_), .. } = note.work else { return None };
            let citations = self.citations.iter().map(|cited| cited.citation);
            let times = citations.filter(|it| it.node == Some(note.node)).map(|it| it.at);
            let is_between = (times.clone().min()?..=times.max()?).contains(&note.at);
            let is_cited = key.is_none_or(|key| self.cited_data().any(|it| it.1 == key.into()));
            (is_between && is_cited).then(|| EdgeKind::RemovedBy.to(Vertex::Note(index)))
        })
    }

    /// Returns a step for each subscriber that never finished with a cited event.
    pub(super) fn unhandled(&self) -> impl Iterator<Item = Vertex> {
        let facts = || self.activity.values.iter().map(|value| &value.said);
        let events = self.citations.iter().filter_map(|it| self.committed_event(it.citation));
        events.flat_map(move |EventCommitted { id, topic, name, .. }| {
            let has_consumed = move |consumer| {
                let mut all = facts().filter_map(CustomValue::decode::<Consumed>);
                all.any(|consumed| (consumed.id, consumed.consumer) == (id, consumer))
            };
            (facts().filter_map(CustomValue::decode::<Subscribed>))
                .filter(move |it| it.topic == topic && it.name.is_none_or(|own| own == name))
                .filter(move |subscribed| !has_consumed(subscribed.consumer))
                .map(move |it| Vertex::Unhandled { consumer: it.consumer, topic, event: name })
        })
    }

    fn committed_event(&self, citation: &Citation) -> Option<EventCommitted> {
        let cited = self.activity.run.cited_event(citation)?;
        let values = self.activity.values.iter().filter(|it| it.signal.event == citation.event);
        let committed = values.filter_map(|value| {
            Some((fit(&fact_event(value)?, cited), value.said.decode::<EventCommitted>()?))
        });
        let (_, best) = committed.max_by_key(|(fit, _)| *fit)?;
        is_named(cited, best.name).then_some(best)
    }

    /// Returns the first of a rule's `per` fields that an execution received.
    pub(super) fn rule_key(&self, finding: &Finding) -> Option<Field> {
        let mut fields = finding.subjects.iter().map(|(name, it)| (Symbol::new(name), it.clone()));
        fields.find(|key @ (name, _)| {
            is_data(*name) && self.activity.executions.iter().any(|it| it.has(key))
        })
    }

    /// Returns the key of the cited row, or else the first field that the cited events share.
    pub(super) fn shared_key(&self) -> Option<Field> {
        let activity = self.activity;
        let first = &self.anchors().next()?.event;
        let mut tables = activity.run.catalog.tables().iter().flat_map(|database| &database.keyed);
        let table = tables.find(|table| table.name.as_str() == first.owner);
        let of_table = table.and_then(|table| Some((table.key, first.get(table.key)?.clone())));
        let executions =
            self.requests.iter().flat_map(|request| activity.of_request(Some(*request)));
        let of_input = executions.flat_map(|index| activity.executions[*index].fields.iter());
        let all = of_table
            .into_iter()
            .chain(of_input.map(|(name, value)| (name, value.into())))
            .chain(first.fields.iter().cloned());
        all.filter(|(name, _)| is_data(*name)).find(|(name, value)| {
            self.anchors().all(|anchor| anchor.event.get(*name).is_none_or(|own| own == value))
        })
    }
}
