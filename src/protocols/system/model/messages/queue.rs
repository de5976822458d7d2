//! The requests, responses and log records of a job queue.
//!
//! Jobs are added with the broker's `Produce`.

use super::broker::Produce;
use crate::{
    base::debug_text::debug_text,
    engine::observe::work::Delivery,
    protocols::system::{
        model::values::{Event, Shared},
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};

/// A worker asks for up to `count` jobs.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fetch {
    pub(crate) count: u32,
    pub(crate) boot: u16,
}

debug_text!(Fetch {
    Self { count, .. } => "up to {count:?} jobs";
});

/// Identifies one delivery of a job.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Receipt {
    pub(crate) job: u32,
    pub(crate) delivery: u16,
}

impl Receipt {
    /// Names the delivery in work notes. `event` is the id of the job's event.
    pub(crate) const fn noted(self, event: u64) -> Delivery {
        Delivery { event, job: self.job, number: self.delivery }
    }
}

debug_text!(Receipt {
    Self { job, delivery } => "job {job:?}, delivery {delivery:?}";
});

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DeliveredJob {
    pub(crate) receipt: Receipt,
    pub(crate) event: Shared<Event>,
    /// The time for which the worker holds the job before it runs it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) wait: Option<Duration>,
    /// Whether the queue has no trace of the job until the worker reports it as `Received`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_unrecorded: bool,
}

debug_text!(DeliveredJob {
    Self { receipt, event, wait: Some(wait), .. } => "{event:?} as {receipt:?}, due in {wait}";
    Self { receipt, event, .. } => "{event:?} as {receipt:?}";
});

/// A worker reports on a delivery.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Settle(pub(crate) Receipt, pub(crate) Progress);

debug_text!(Settle {
    Self(receipt, progress) => "{progress:?}, {receipt:?}";
});

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Progress {
    /// The worker acknowledges the job before its handler has ended.
    Started,
    /// It needs another visibility timeout.
    Extended,
    Done,
    Failed,
    /// It returns the job because it stops, or has no room for it.
    Returned,
    /// It returns the job, and the delivery counts as an attempt.
    Requeued,
    /// It records a delivery that reached it during a pause.
    Received,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum State {
    Delayed(Time),
    Ready,
    /// Delivered and not acknowledged.
    Held {
        worker: NodeId,
        boot: u16,
        until: Time,
    },
    /// Acknowledged before its handler has ended. It returns only if its worker says so.
    Taken,
}

debug_text!(State {
    Self::Delayed(_) => "delayed";
    Self::Ready => "ready";
    Self::Held { worker, until, .. } => "held by {worker:?} until {until:?}";
    Self::Taken => "acknowledged";
});

/// A new job.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Addition {
    /// With this job as its only event.
    pub(crate) sent: Produce,
    pub(crate) state: State,
    pub(crate) group: Option<Scalar>,
    /// Its deduplication key, and the time at which that expires.
    pub(crate) key: Option<(u64, Time)>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum QueueRecord {
    Added(Box<Addition>),
    Delivered(u32, State),
    Moved(u32, State),
    Removed(u32),
    /// Its worker gave it back, so the delivery is no attempt.
    Returned(u32),
}

impl QueueRecord {
    /// Returns the number of the job that it changes.
    pub(crate) fn job(&self) -> Option<u32> {
        match *self {
            Self::Added(_) => None,
            Self::Delivered(job, _)
            | Self::Moved(job, _)
            | Self::Removed(job)
            | Self::Returned(job) => Some(job),
        }
    }
}

debug_text!(QueueRecord {
    Self::Added(addition) => "Added({:?}, {:?})", addition.sent, addition.state;
    Self::Delivered(job, state) => "Delivered(job {job:?}, {state:?})";
    Self::Moved(job, state) => "Moved(job {job:?}, {state:?})";
    Self::Removed(job) => "Removed(job {job:?})";
    Self::Returned(job) => "Returned(job {job:?})";
});
