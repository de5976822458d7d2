//! What a run records for splitbrain's own reports, and its released result, `Run`, has no field for.
//!
//! A new output of a run is a field here. The engine writes it through `Counters::record_mut`, and
//! reports read it through `Run::record`. None of it enters the trace hash.

use super::{tally::Tally, trace::details::RunDetails, work::WorkNote};
use crate::{base::time::Duration, engine::api::declarations::Attachment};
use std::sync::Arc;

/// The private part of a run's result.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunRecord {
    /// The typed content of the trace and of the violations. It is set when the run has finished.
    pub(crate) details: Option<Arc<RunDetails>>,
    /// Empty unless the run is recorded in full.
    pub(crate) work: Vec<WorkNote>,
    /// The lifetimes of a program's leases.
    pub(crate) expiries: Vec<Duration>,
    pub(crate) tally: Tally,
    /// What a traced program has done, so that any rerun can replay it.
    pub(crate) tape: Attachment,
}

impl RunRecord {
    /// Prepares for the next run, and keeps the allocations.
    pub(super) fn clear(&mut self) {
        self.work.clear();
        self.expiries.clear();
        self.tally.clear();
        self.tape = Attachment::default();
    }
}
