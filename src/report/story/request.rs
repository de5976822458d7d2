//! The steps of one client request, which the report of a run without a violation shows.
//!
//! ```text
//!   the first change that succeeded ──▶ its slice, or a system's work on it ──▶ steps
//! ```

use super::{
    Key, Story,
    events::Wording,
    follow,
    protocol::ProtocolSlice,
    selection::{ROOM, merge, select},
};
use crate::{
    causality::{faults::Faults, protocol::ProtocolGraph, system::executions::REQUEST},
    engine::events::operations::{OpOutcome, Operation},
    report::prelude::*,
};

/// The number of a system's steps that are shown: about as many as the story of a failure has.
const STEPS_MAX: usize = 16;

impl Story {
    /// Returns the steps of the first request that succeeded, or else of the first. A read comes
    /// last, since it shows less of a protocol than a change does.
    pub(in crate::report) fn of_request(run: &Run) -> Option<Self> {
        let (index, call) = run.history.iter().enumerate().min_by_key(|(_, call)| {
            let has_succeeded = matches!(call.ending, Some((_, OpOutcome::Ok(_))));
            (!has_succeeded, matches!(call.operation, Operation::Read { .. }))
        })?;
        let faults = Faults::of(run);
        let wording = Wording::of(run, &faults);

        if run.catalog.is_system() {
            let work = follow(run, &Key::new(REQUEST, &call.op.0.to_string()));
            let steps = [wording.call_step(call)].into_iter().chain(work);
            return Some(Self::of_steps(steps.take(STEPS_MAX).collect()));
        }
        let (graph, slice) = ProtocolGraph::of_request(run, &faults, index);
        let candidates = ProtocolSlice::new(&graph, &slice, &wording, "").candidates();
        Some(Self::of_steps(merge(run, &select(run, candidates, &ROOM).told)))
    }
}
