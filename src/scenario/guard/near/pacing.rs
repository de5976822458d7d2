//! Keeps the requests of a near run to the pace of the original's clients.
//!
//! ```text
//!   an open loop          any gap; with many requests, none gets shorter
//!   `after`, `within`     a follow-up or a repeat stays in its range
//!   a closed loop         a request waits for a free client; with a think time, the gaps stay
//! ```
//!
//! Shrinking merges clients and renumbers requests, so the client that first sent a request is not
//! known. One closed loop with a think time therefore fixes all gaps.

use crate::{
    base::draws::Draws,
    engine::{
        clients::{
            OperationRng, Spacing, Workload,
            gaps::{GapLimits, SentRequest},
        },
        sim::setup::ClosedLoop,
    },
    scenario::prelude::*,
};

/// With more requests, shorter gaps would raise the load, which can violate a property by itself.
const REQUESTS_FEW: usize = 16;

/// Chooses the times of the listed requests, in their order.
pub(super) struct RequestPacer {
    written: Vec<Duration>,
    moved: Vec<Duration>,
    limits: GapLimits,
    /// The time at which the first client starts.
    start: Duration,
    keeps_gaps: bool,
}

impl RequestPacer {
    pub(super) fn new(original: &dyn Workload, minimal: &dyn Workload) -> Self {
        let requests = sent_requests(minimal);
        let streams = original.streams();
        let schedules = streams.iter().filter(|it| !matches!(it.spacing, Spacing::FollowUp { .. }));
        Self {
            written: requests.iter().map(|request| request.at).collect(),
            moved: Vec::new(),
            limits: GapLimits::of(original, &requests),
            start: schedules.map(|stream| stream.from).min().unwrap_or_default(),
            keeps_gaps: streams
                .iter()
                .any(|it| matches!(it.spacing, Spacing::Think { max, .. } if max > Duration::ZERO)),
        }
    }

    /// Returns whether no request may come sooner after the previous request or fault.
    pub(super) fn keeps_load(&self) -> bool {
        self.written.len() > REQUESTS_FEW
    }

    /// Gives the next request the allowed time that is closest to `wanted`, and returns it.
    pub(super) fn place_next(&mut self, wanted: Duration) -> Duration {
        let index = self.moved.len();
        let at = match self.moved.last() {
            None => wanted.max(self.start.min(self.written[0])),
            Some(&previous) => {
                let gap = self.written[index] - self.written[index - 1];
                let wanted_gap = match self.keeps_gaps {
                    true => gap,
                    false => wanted.checked_sub(previous).unwrap_or_default(),
                };
                previous + self.limits.change(index, gap, wanted_gap)
            }
        };
        self.moved.push(at);
        at
    }

    /// Returns the time of each request, or no times if none was placed.
    pub(super) fn into_times(self) -> Vec<Duration> {
        assert!(self.moved.is_empty() || self.moved.len() == self.written.len());
        self.moved
    }
}

/// Returns the original's closed loop, if every request waits for its client's previous one.
pub(super) fn closed_loop(original: &dyn Workload) -> Option<ClosedLoop> {
    let mut think_times = Vec::new();
    for stream in original.streams() {
        match (stream.spacing, stream.repeats_within) {
            (Spacing::Think { min, .. }, None) => think_times.push(min),
            _ => return None,
        }
    }
    Some(ClosedLoop { clients: original.clients(), think: think_times.into_iter().min()? })
}

fn sent_requests(listed: &dyn Workload) -> Vec<SentRequest> {
    // A list draws nothing.
    let draws = Draws::new(Seed(0));
    let mut counts = vec![0; usize::from(listed.clients())];
    let mut requests = Vec::new();
    for &(at, client) in listed.listed() {
        let nth = &mut counts[usize::from(client.0)];
        let operation = listed.next(&mut OperationRng::new(&draws, client, *nth)).operation;
        requests.push(SentRequest { at, op: Some(listed.number(client, *nth)), operation });
        *nth += 1;
    }
    requests
}
