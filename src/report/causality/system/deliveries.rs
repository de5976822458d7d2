//! The edges from the execution of a job to its earlier deliveries and requeues.
//!
//! ```text
//!   Fetched ──held──▶ Execution          delivery 1
//!      Requeued(cause) ──▶ Fetched ──▶ Execution          delivery 2
//! ```
//!
//! A worker can hold a delayed or prefetched job for long, so a job may be requeued before any handler
//! has started. The receipts of the queue link these steps; their times do not.

use super::{activity::Activity, executions::Execution};
use crate::{
    engine::observe::work::{Delivery, RequeueCause, Work, WorkNote},
    report::causality::prelude::*,
};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// What the workers and the queues noted about each delivery.
#[derive(Default)]
pub(crate) struct Deliveries<'a> {
    /// Its arrival at a worker, and whether the job's delay was still running.
    pub(crate) fetched: BTreeMap<Delivery, (&'a WorkNote, bool)>,
    /// Only the last note counts, because a crash of the queue has undone any earlier one.
    pub(crate) requeued: BTreeMap<Delivery, (&'a WorkNote, RequeueCause)>,
}

impl<'a> Deliveries<'a> {
    pub(super) fn of(run: &'a Run) -> Self {
        let mut deliveries = Self::default();
        for note in &run.record.work {
            match note.work {
                Work::Fetched { delivery, is_delayed } => {
                    deliveries.fetched.insert(delivery, (note, is_delayed));
                }
                Work::Requeued { delivery, cause } => {
                    deliveries.requeued.insert(delivery, (note, cause));
                }
                _ => {}
            }
        }
        deliveries
    }
}

/// Returns all deliveries of the job of this one.
pub(crate) fn of_job(delivery: Delivery) -> RangeInclusive<Delivery> {
    Delivery { number: 0, ..delivery }..=Delivery { number: u16::MAX, ..delivery }
}

impl<'a> Activity<'a> {
    /// Returns the executions of the job of a delivery.
    pub(crate) fn runs_of(&self, delivery: Delivery) -> impl Iterator<Item = &Execution<'a>> {
        let job = of_job(delivery);
        self.executions.iter().filter(move |it| it.delivery.is_some_and(|own| job.contains(&own)))
    }

    /// Returns the delivery of an execution, if its job has ever been requeued.
    pub(crate) fn requeued_delivery(&self, execution: &Execution<'_>) -> Option<Delivery> {
        execution.delivery.filter(|it| self.deliveries.requeued.range(of_job(*it)).next().is_some())
    }

    /// Returns the delivery of a job that has been requeued, if its handler started much later.
    pub(crate) fn held_delivery(&self, execution: &Execution<'_>) -> Option<Delivery> {
        let delivery = self.requeued_delivery(execution)?;
        let (arrival, _) = self.deliveries.fetched.get(&delivery)?;
        (arrival.at + LONG <= execution.start.at).then_some(delivery)
    }

    /// Returns whether an execution repeats earlier ones only because its job was stored again.
    pub(crate) fn is_enqueued_again(&self, index: usize) -> bool {
        let Some(job) = self.executions[index].delivery.map(of_job) else { return false };
        let previous = self.previous_delivery(index);
        let is_other_job = |other: usize| {
            self.executions[other].delivery.is_some_and(|delivery| !job.contains(&delivery))
        };
        previous.is_some()
            && std::iter::successors(previous, |later| self.previous_delivery(*later))
                .all(is_other_job)
    }

    /// Returns the arrivals and requeues of an execution's job since the delivery that ran before it.
    pub(super) fn delivery_edges(&self, index: usize) -> Vec<Edge> {
        let execution = &self.executions[index];
        let Some(own) = self.requeued_delivery(execution) else { return Vec::new() };
        let previous = self.runs_of(own).filter_map(|it| it.delivery).filter(|it| *it < own).max();
        let since = previous.unwrap_or(*of_job(own).start());

        let held = self.held_delivery(execution).map(|it| EdgeKind::Effect.to(Vertex::Fetched(it)));
        let mut edges = Vec::from_iter(held);
        for (&delivery, &(_, cause)) in self.deliveries.requeued.range(since..own) {
            if Some(delivery) != previous {
                edges.push(EdgeKind::Message.to(Vertex::Fetched(delivery)));
            }
            // The end of a failed attempt is the interruption.
            let kind = match cause {
                RequeueCause::Failure => EdgeKind::Message,
                _ => EdgeKind::InterruptedBy,
            };
            edges.push(kind.to(Vertex::Requeued(delivery)));
        }
        edges
    }
}
