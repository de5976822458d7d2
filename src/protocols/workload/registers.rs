//! Registers: clients read and write single registers.
//!
//! ```text
//!   Registers(clients: 3, rate: "20/s", keys: 2, reads: "50%")     open loop
//!   Registers(clients: 3, think: "5ms", keys: 100, skew: Zipf)     closed loop
//!
//!   value = client · 1,000,000 + the number of its operation + 1
//! ```
//!
//! Values are unique within a run and never zero, so a read identifies the write that it saw, if
//! any. A checker would otherwise need an exponential search. With `Zipf`, the key of rank k is
//! chosen with probability proportional to 1/k, as is typical of cache workloads.
//!
//! Limits: a million operations per client, and a million keys.

use super::pacing::{OPERATIONS_BOUNDS, paced, paced_workload, reject_settings, unique_value};
use crate::{
    base::draws::below, engine::events::request_kinds::RequestKind, protocols::workload::prelude::*,
};
use std::sync::Arc;

const KEYS_MAX: u32 = 1_000_000;

/// The number of its client's earlier operations that a compare-and-set searches for a write to its
/// key. Without one, it expects the initial value.
const CAS_LOOKBACK_MAX: u64 = 32;

/// The workload's registry entry.
pub(super) const ENTRY: WorkloadEntry =
    WorkloadEntry { name: "Registers", summary: "clients read and write registers", build };

paced! {
    /// Settings of the `Registers` workload.
    Registers(operations_max: OPERATIONS_BOUNDS) {
        /// The number of registers.
        keys: u32 = 1 => Bounds::from(1).to(KEYS_MAX as i128),
        /// The distribution from which keys are drawn.
        skew: Skew = Skew::Uniform,
        /// The probability that an operation is a read rather than a write.
        reads: Probability = Probability::from_ratio(1, 2),
        /// The probability that a write is a compare-and-set. It expects the value that its client
        /// last tried to write to that key, so it fails if another client wrote in between.
        cas: Probability = Probability::NEVER,
        /// The number of clients that only write; the remaining clients only read. Overrides
        /// `reads`.
        writers: Option<u16> = None,
        /// The number of operations after which each client only reads.
        reads_only_after: Option<u64> = None,
    }
}

crate::settings! {
    /// The distribution from which keys are drawn.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    enum Skew {
        /// All keys are equally likely.
        Uniform,
        /// The key of rank k, counted from 1, has a probability proportional to 1/k.
        Zipf,
    }
}

fn build(text: &str, named: &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    let settings: Registers = named.settings(text)?;
    if settings.writers.is_some_and(|writers| writers > settings.clients) {
        return reject_settings(named, "there are more `writers` than clients");
    }
    let weights = match settings.skew {
        Skew::Uniform => Vec::new(),
        Skew::Zipf => zipf_weights(settings.keys),
    };
    paced_workload(&settings, RegisterGenerator { settings: settings.clone(), weights }, named)
}

/// Returns the cumulative Zipf weights, scaled by 2^32.
fn zipf_weights(keys: u32) -> Vec<u64> {
    let mut sum = 0;
    let add = |rank: u64| {
        sum += (1 << 32) / rank;
        sum
    };
    (1..=u64::from(keys)).map(add).collect()
}

#[derive(Debug)]
struct RegisterGenerator {
    settings: Registers,
    /// The cumulative weight of each key. Empty for a uniform distribution.
    weights: Vec<u64>,
}

impl OperationGenerator for RegisterGenerator {
    fn kinds(&self) -> Vec<RequestKind> {
        let Registers { reads, cas, writers, clients, reads_only_after, .. } = self.settings;
        let only_reads = match writers {
            Some(writers) => writers == 0,
            None => reads == Probability::ALWAYS,
        };
        let only_writes = match writers {
            Some(writers) => writers == clients,
            None => reads == Probability::NEVER,
        };
        let writes = !only_reads && reads_only_after != Some(0);
        let reads = !only_writes || reads_only_after.is_some();
        let kinds = [
            (reads, RequestKind::Read),
            (writes && cas != Probability::ALWAYS, RequestKind::Write),
            (writes && cas != Probability::NEVER, RequestKind::Cas),
        ];
        kinds.into_iter().filter_map(|(invoked, kind)| invoked.then_some(kind)).collect()
    }

    fn operation(&self, draw: &mut OperationRng<'_>) -> Operation {
        let key = self.key(draw);
        if self.is_read(draw) {
            return Operation::Read { key };
        }
        let value = unique_value(draw) as i64;
        let cas = self.settings.cas;
        if cas != Probability::NEVER && cas.happens(draw.draw_u64("cas")) {
            return Operation::Cas { key, expected: self.last_written(key, draw), value };
        }
        Operation::Write { key, value }
    }
}

impl RegisterGenerator {
    fn is_read(&self, draw: &mut OperationRng<'_>) -> bool {
        let reads = match self.settings.writers {
            Some(writers) => draw.client().0 >= writers,
            None => self.settings.reads.happens(draw.draw_u64("read")),
        };
        reads || self.settings.reads_only_after.is_some_and(|writes| draw.nth() >= writes)
    }

    fn last_written(&self, key: u32, draw: &OperationRng<'_>) -> i64 {
        let earlier = draw.nth().saturating_sub(CAS_LOOKBACK_MAX)..draw.nth();
        let written = earlier.rev().find_map(|nth| {
            let draw = &mut draw.of(nth);
            (self.key(draw) == key && !self.is_read(draw)).then(|| unique_value(draw))
        });
        written.unwrap_or(0) as i64
    }

    fn key(&self, draw: &mut OperationRng<'_>) -> u32 {
        let random = draw.draw_u64("key");
        match self.weights.last() {
            None => below(random, u64::from(self.settings.keys)) as u32,
            Some(&sum) => {
                let weight = below(random, sum);
                self.weights.partition_point(|&cumulative| cumulative <= weight) as u32
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocols::workload::pacing::tests::{operations, workload};

    #[test]
    fn no_value_is_written_twice_and_none_is_zero() {
        let text = r#"Registers(clients: 3, keys: 2, reads: "30%")"#;
        let mut values: Vec<i64> = (0..3)
            .flat_map(|client| operations(&ENTRY, text, client, 1000))
            .filter_map(|operation| match operation {
                Operation::Write { value, .. } => Some(value),
                _ => None,
            })
            .collect();
        let count = values.len();
        assert!((1_900..2_300).contains(&count), "{count} of 3000 are writes");
        values.sort_unstable();
        values.dedup();
        assert_eq!(values.len(), count);
        assert!(values[0] > 0);
    }

    #[test]
    fn every_compare_and_set_of_a_single_client_succeeds() {
        let mut values = [0; 2];
        let mut successes = 0;
        for operation in operations(&ENTRY, r#"Registers(keys: 2, cas: "50%")"#, 0, 400) {
            if let Operation::Cas { key, expected, .. } = operation {
                assert_eq!(expected, values[key as usize]);
                successes += 1;
            }
            if let Operation::Write { key, value } | Operation::Cas { key, value, .. } = operation {
                values[key as usize] = value;
            }
        }
        assert!((60..140).contains(&successes), "{successes} of 400 succeed");
    }

    #[test]
    fn clients_start_at_the_configured_time() {
        use crate::{
            base::{
                draws::Draws,
                ids::{ClientId, Seed},
                time::Duration,
            },
            engine::clients::OperationRng,
        };
        let first = |pace: &str| {
            let built =
                workload(&ENTRY, &format!("Registers({pace})")).expect("the settings are valid");
            built.first(&mut OperationRng::new(&Draws::new(Seed(1)), ClientId(0), 0))
        };
        let second = Duration::from_secs(1);
        assert_eq!(first(r#"think: "1ms", from: "1s""#), second);
        assert_eq!(first(r#"rate: "9/s", from: "1s""#), second + first(r#"rate: "9/s""#));
        assert!(workload(&ENTRY, r#"Registers(from: "2s", until: "1s")"#).is_err());
    }

    #[test]
    fn writers_only_write_and_other_clients_only_read() {
        let text = "Registers(clients: 3, writers: 1)";
        let writes = |client| {
            let invoked = operations(&ENTRY, text, client, 50);
            invoked.iter().all(|o| matches!(o, Operation::Write { .. }))
        };
        let reads = |client| {
            let invoked = operations(&ENTRY, text, client, 50);
            invoked.iter().all(|o| matches!(o, Operation::Read { .. }))
        };
        assert!(writes(0) && reads(1) && reads(2));
    }

    #[test]
    fn a_client_only_reads_after_its_last_write() {
        let text = r#"Registers(reads: "0%", reads_only_after: 3)"#;
        let invoked = operations(&ENTRY, text, 0, 10);
        let is_write = |operation: &Operation| matches!(operation, Operation::Write { .. });
        assert!(invoked[..3].iter().all(is_write) && !invoked[3..].iter().any(is_write));
    }

    #[test]
    fn zipf_key_frequency_is_inverse_to_rank() {
        const SAMPLES: usize = 60_000;
        let text = "Registers(keys: 4, skew: Zipf)";
        let mut counts = [0_usize; 4];
        for operation in operations(&ENTRY, text, 0, SAMPLES as u64) {
            let (Operation::Read { key } | Operation::Write { key, .. }) = operation else {
                unreachable!("registers are read and written")
            };
            counts[key as usize] += 1;
        }
        for (rank, count) in (1..).zip(counts) {
            // 1 + 1/2 + 1/3 + 1/4 = 25/12; five standard deviations are less than 610.
            assert!(count.abs_diff(SAMPLES * 12 / (25 * rank)) < 610, "{counts:?}");
        }
    }

    #[test]
    fn invalid_settings_are_rejected() {
        for text in [
            "Registers(clients: 0)",
            "Registers(keys: 0)",
            "Registers(clients: 1, writers: 2)",
            "Registers(operations_max: 1000001)",
            r#"Registers(rate: "5/s", think: "1ms")"#,
        ] {
            assert!(workload(&ENTRY, text).is_err(), "{text}");
        }
    }
}
