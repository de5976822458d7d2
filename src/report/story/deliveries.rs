//! Puts the arrivals and requeues of a job into words.
//!
//! ```text
//!   Requeued ──▶ the visibility timeout expired, so jobs1 requeued Work (id 1)
//! ```

use super::step::Shape;
use crate::{
    engine::observe::work::{Delivery, RequeueCause},
    report::{
        causality::system::{activity::Activity, deliveries::of_job, executions::Execution},
        prelude::*,
    },
    vocabulary::{blueprint::events::is_data, sentences::describe_event},
};

const fn describe(cause: RequeueCause) -> &'static str {
    match cause {
        RequeueCause::VisibilityTimeout => "the visibility timeout expired",
        RequeueCause::ConnectionClosed => "the worker's connection closed",
        RequeueCause::ConnectionTimeout => "the worker's connection timed out",
        RequeueCause::QueueRestart => "the queue's restart closed all connections",
        RequeueCause::Failure => "the attempt failed",
        RequeueCause::GivenBack => "the worker gave the job back",
        RequeueCause::Duplicate => "the queue duplicates some acknowledged jobs",
    }
}

/// Appends the first field of an execution's job, which is usually its key.
fn with_key(text: &str, execution: &Execution<'_>) -> String {
    describe_event(text, execution.fields.iter().filter(|(name, _)| is_data(*name)).take(1))
}

impl Activity<'_> {
    pub(super) fn arrival_step(&self, delivery: Delivery) -> Option<Step> {
        let &(note, is_delayed) = self.deliveries.fetched.get(&delivery)?;
        let execution = self.runs_of(delivery).next()?;
        let mut earlier = self.deliveries.fetched.range(*of_job(delivery).start()..delivery);

        let kind = if is_delayed { "the delayed job" } else { "the job" };
        let again = if earlier.next().is_some() { " again" } else { "" };
        let mut text =
            with_key(&format!("received {kind} {}{again}", execution.handler()), execution);
        if self.runs_of(delivery).any(|run| self.held_delivery(run) == Some(delivery)) {
            text += " and held it";
        }
        let step = Step::of_node(self.run, note.node, note.at, &text).in_event(note.event);
        Some(Step { operation: execution.request(), ..step })
    }

    pub(super) fn requeue_step(&self, delivery: Delivery) -> Option<Step> {
        let &(note, cause) = self.deliveries.requeued.get(&delivery)?;
        let execution = self.runs_of(delivery).next()?;
        let cause = describe(cause);
        let job = with_key(execution.handler(), execution);

        let text = format!("{cause}, so {} requeued {job}", self.run.catalog.node(note.node));
        let mark = Shape::Note(note.node.into()).mark(note.at, &format!("requeued {job}: {cause}"));
        let step = Step::new(Some(note.node), &text, mark).in_event(note.event);
        Some(Step { operation: execution.request(), ..step })
    }
}
