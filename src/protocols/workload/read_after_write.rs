//! ReadAfterWrite: each client writes its own register and reads it after a fixed delay.
//!
//! ```text
//!   write k ──▶ done ── gap ──▶ read k ──▶ value ── pause ──▶ write k + 1 …
//! ```
//!
//! This is the *probabilistically bounded staleness* experiment: it measures how often a read
//! misses a write that completed `gap` earlier. Each round uses a fresh register, so that delayed
//! messages cannot affect later rounds. Spacing out rounds on one register would not be enough with
//! heavy-tailed latencies.
//!
//! With `writes: k`, a round writes its register k times, `gap` apart, before reading it. This
//! measures staleness in versions.
//!
//! Source: Bailis, Venkataraman, Franklin, Hellerstein & Stoica (2012). Limits: 60,000 clients with
//! a million operations each.

use super::pacing::InQuietTail;
use crate::{
    engine::{
        clients::{ClientRequest, NextTiming, RequestStream, RequestTarget, Spacing},
        events::request_kinds::RequestKind,
    },
    protocols::workload::prelude::*,
};
use serde::Deserialize;
use std::sync::Arc;

const OPERATIONS_MAX: u64 = 1_000_000;

/// The workload's registry entry.
pub(super) const ENTRY: WorkloadEntry = WorkloadEntry {
    name: "ReadAfterWrite",
    summary: "clients write unused registers and read each after a delay",
    build,
};

crate::settings! {
    /// Settings of the `ReadAfterWrite` workload.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(super) struct ReadAfterWrite {
        /// The number of clients.
        clients: u16 => Bounds::from(1).to(60_000),
        /// The delay between a write's completion and the next operation.
        gap: Duration,
        /// The delay between a read's completion and the next write.
        pause: Duration,
        /// The number of writes to a register before it is read.
        writes: u16 => Bounds::from(1),
        /// How many registers each client writes and reads; no limit if omitted.
        rounds: Option<u64> => Bounds::from(1),
        /// The time at which clients stop issuing requests.
        until: Option<Duration>,
        /// Whether clients continue in the quiet tail.
        in_quiet_tail: InQuietTail,
    }
}

impl Default for ReadAfterWrite {
    fn default() -> Self {
        Self {
            clients: 1,
            gap: Duration::ZERO,
            pause: Duration::ZERO,
            writes: 1,
            rounds: None,
            until: None,
            in_quiet_tail: InQuietTail::Stop,
        }
    }
}

impl ReadAfterWrite {
    /// Returns the number of operations in a round.
    fn round_length(&self) -> u64 {
        u64::from(self.writes) + 1
    }
}

fn build(text: &str, named: &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    let settings: ReadAfterWrite = named.settings(text)?;
    let reject = |reason: &str| {
        Err(vec![Diagnostic::error(Code::BadSetting, named.name_span, reason).label("here")])
    };
    let rounds = settings.rounds.unwrap_or(1);
    if rounds.saturating_mul(settings.round_length()) > OPERATIONS_MAX {
        return reject("a client can issue at most a million operations: lower `rounds`");
    }
    Ok(Arc::new(settings))
}

impl Workload for ReadAfterWrite {
    fn clients(&self) -> u16 {
        self.clients
    }

    fn until(&self) -> Option<Duration> {
        self.until
    }

    fn sends_in_quiet_tail(&self, _: ClientId, tail_start: Duration) -> bool {
        self.in_quiet_tail.sends(Duration::ZERO, tail_start)
    }

    fn streams(&self) -> Vec<RequestStream> {
        let operations = self.rounds.map(|rounds| rounds * self.round_length());
        let from = Duration::ZERO;
        let until = self.until;
        let spacing =
            Spacing::Think { min: self.gap.min(self.pause), max: self.gap.max(self.pause) };
        vec![RequestStream {
            clients: 0..self.clients,
            from,
            until,
            operations,
            open_loop: None,
            spacing,
            repeats_within: None,
        }]
    }

    fn asks(&self) -> Vec<RequestKind> {
        vec![RequestKind::Write, RequestKind::Read]
    }

    fn first(&self, _: &mut OperationRng<'_>) -> Duration {
        Duration::ZERO
    }

    fn next(&self, draw: &mut OperationRng<'_>) -> ClientRequest {
        let client = u64::from(draw.client().0);
        let nth = draw.nth();
        let round = nth / self.round_length();
        let index = nth % self.round_length();
        let reads = index + 1 == self.round_length();
        let rounds = self.rounds.unwrap_or(OPERATIONS_MAX / self.round_length());
        let timing = match reads {
            true if round + 1 >= rounds => NextTiming::Never,
            true => NextTiming::Thinking(self.pause),
            false => NextTiming::Thinking(self.gap),
        };
        // Interleaved by client, so that keys increase roughly in order of use.
        let key = (round * u64::from(self.clients) + client) as u32;
        let value = (client * OPERATIONS_MAX + nth + 1) as i64;
        let operation =
            if reads { Operation::Read { key } } else { Operation::Write { key, value } };
        ClientRequest { operation, target: RequestTarget::Any, again: timing }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{
        draws::Draws,
        ids::{ClientId, Seed},
    };

    #[test]
    fn each_register_is_written_repeatedly_and_then_read_once() {
        let millis = Duration::from_millis;
        let workload = ReadAfterWrite {
            clients: 2,
            gap: millis(5),
            pause: millis(9),
            writes: 2,
            rounds: Some(2),
            ..ReadAfterWrite::default()
        };
        let draws = Draws::new(Seed(1));
        let requests: Vec<_> = (0..6)
            .map(|nth| workload.next(&mut OperationRng::new(&draws, ClientId(1), nth)))
            .map(|request| (request.operation, request.again))
            .collect();
        let write = |key, value| (Operation::Write { key, value }, NextTiming::Thinking(millis(5)));
        let read = |key, timing| (Operation::Read { key }, timing);
        let expected = [
            write(1, 1_000_001),
            write(1, 1_000_002),
            read(1, NextTiming::Thinking(millis(9))),
            write(3, 1_000_004),
            write(3, 1_000_005),
            read(3, NextTiming::Never),
        ];
        assert_eq!(requests, expected);
    }
}
