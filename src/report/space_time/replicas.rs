//! Draws the refills and purges of replicas on their lifelines.
//!
//! ```text
//!   ▒ refill from r2, r3        ⊘ purge key 0
//! ```

use super::{
    labels::{LabelLayer, centred},
    layout::Layout,
    notes::Notes,
};
use crate::{
    base::ids::NodeSet,
    engine::observe::work::{ReplicaChange, Work},
    report::{prelude::*, svg::point},
};

/// The refills and purges that lie between the first and the last row, on nodes that have a column.
#[derive(Default)]
pub(super) struct ReplicaMarks {
    pub(super) refills: Vec<Refill>,
    pub(super) purges: Vec<(NodeId, Time, u32)>,
}

pub(super) struct Refill {
    node: NodeId,
    since: Time,
    /// The time of its last copy or of a crash, if there is one.
    until: Option<Time>,
    /// `None` if it is unfinished.
    sources: Option<NodeSet>,
}

impl ReplicaMarks {
    pub(super) fn of(run: &Run, layout: &Layout<'_>, spans: &RunSpans) -> Self {
        let mut marks = Self::default();
        let Some((first, last)) = layout.rows.first().zip(layout.rows.last()) else { return marks };
        let (first, last) = (first.entry.at, last.entry.at);
        for note in run.record.work.iter().filter(|note| layout.x(note.node.into()).is_some()) {
            let Work::Replica(change) = note.work else { continue };
            let node = note.node;
            match change {
                ReplicaChange::RefillBegan => {
                    let crashes = spans.down.iter().filter(|span| span.subject.node == node);
                    let until = crashes.map(|span| span.since).find(|at| note.at < *at);
                    marks.refills.push(Refill { node, since: note.at, until, sources: None });
                }
                ReplicaChange::Refilled { sources } => {
                    if let Some(refill) = marks.refills.iter_mut().rfind(|it| it.node == node) {
                        (refill.until, refill.sources) = (Some(note.at), Some(sources));
                    }
                }
                ReplicaChange::Purged { key } => marks.purges.push((node, note.at, key)),
            }
        }
        marks.refills.retain(|it| it.since <= last && it.until.is_none_or(|until| first <= until));
        marks.purges.retain(|(_, at, _)| (first..=last).contains(at));
        marks
    }

    pub(super) fn draw(
        &self,
        svg: &mut SvgWriter,
        notes: &Notes<'_>,
        layout: &Layout<'_>,
        labels: &mut LabelLayer,
    ) {
        let place = |node: NodeId, at: Time| {
            let x = layout.x(node.into()).expect("a marked node has a column");
            point(x, layout.y_at(at, node.into()))
        };
        for refill in &self.refills {
            let top = place(refill.node, refill.since);
            let bottom = refill.until.map_or(layout.bottom, |at| place(refill.node, at).y);
            let height = (bottom - top.y).max(8.0);
            let text = match refill.sources {
                Some(sources) if sources.is_empty() => "refill".to_owned(),
                Some(sources) => {
                    let names = sources.iter().map(|node| notes.formatter.name(node.into()));
                    format!("refill from {}", names.collect::<Vec<_>>().join(", "))
                }
                None => "unfinished refill".to_owned(),
            };
            svg.group("", &text);
            svg.rect("refill", point(top.x - 8.0, top.y), point(16.0, height), 3.0);
            svg.end_group();
            labels.place("status", centred(point(top.x, top.y + height / 2.0 + 4.0), &text), &text);
        }
        for &(node, at, key) in &self.purges {
            let at = place(node, at);
            svg.group("", &format!("purge of the tombstone of key {key}"));
            svg.circle("purge", at, 8.0);
            svg.line("purge", point(at.x - 9.0, at.y + 9.0), point(at.x + 9.0, at.y - 9.0));
            svg.end_group();
        }
    }
}
