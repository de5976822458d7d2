//! What a run records for splitbrain's own reports, besides its trace and its counters.
//!
//! None of it enters the trace hash.

use super::{tally::Tally, work::WorkNote};
use crate::{
    base::{
        ids::{EventId, NodeId},
        time::Duration,
    },
    engine::api::{declarations::Attachment, private_files::PrivateFiles},
};
use std::sync::Arc;

/// A further boot of a traced program.
#[derive(Clone, Debug)]
pub(crate) struct Restart {
    pub(crate) node: NodeId,
    /// The latest event before it.
    pub(crate) after: EventId,
    /// What it has found outside its folder.
    pub(crate) files: Arc<PrivateFiles>,
}

/// The notes that the engine and the protocol make during a run.
#[derive(Clone, Debug, Default)]
pub struct RunRecord {
    /// Empty unless the run is recorded in full.
    pub(crate) work: Vec<WorkNote>,
    /// The lifetimes of a program's leases.
    pub(crate) expiries: Vec<Duration>,
    pub(crate) tally: Tally,
    /// What a traced program has done, so that any rerun can replay it.
    pub(crate) tape: Attachment,
    pub(crate) restarts: Vec<Restart>,
}

impl RunRecord {
    /// Prepares for the next run, and keeps the allocations.
    pub(super) fn clear(&mut self) {
        self.work.clear();
        self.expiries.clear();
        self.tally.clear();
        self.restarts.clear();
        self.tape = Attachment::default();
    }
}
