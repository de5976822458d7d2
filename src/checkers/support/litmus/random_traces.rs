//! Property tests: each checker and its recheck must agree on short random traces.
//!
//! ```text
//!   random script ──keep feasible steps──▶ trace ──▶ checker ≡ recheck, for every witness
//! ```
//!
//! Fixed traces and their mutations cover only anticipated cases. Random traces cover the rest,
//! especially for logs, where several nodes log, recover, take over and apply in any order.
//!
//! Limits: a dozen signals, so that every witness of up to two events can be tried.

use super::{
    feasibility::is_feasible,
    mutations::{disagreements, format_trace},
    *,
};

/// Asserts that each checker and its recheck agree on a trace.
fn assert_agreement(checks: &[&str], trace: &[Signal]) {
    for check in checks {
        let case = CheckCase { end: Time::from_secs(5), ..CheckCase::of(check) };
        let mismatches = disagreements(&case, case.build().as_mut(), trace);
        assert!(mismatches.is_empty(), "{mismatches:?} in {}", format_trace(trace));
    }
}

/// The random inputs of one trace step: the action, the node and a number for its parameters.
type RandomStep = (u8, u16, u64);

/// Builds a trace of log operations from random steps.
#[derive(Default)]
struct LogTraceBuilder {
    trace: Vec<SignalKind>,
    /// The last LSN of each node's log.
    ends: [u64; 3],
    /// The number of changes logged so far; each has a value of its own.
    values: i64,
    invoked: u32,
}

impl LogTraceBuilder {
    fn apply_step(&mut self, (action, node, draw): RandomStep) {
        let end = self.ends[usize::from(node)];
        let furthest = self.ends.into_iter().max().unwrap_or(0);
        match action {
            0..=2 => {
                self.values += 1;
                self.ends[usize::from(node)] = end + 1;
                self.trace.push(log::logged(node, end + 1, self.values));
            }
            3 => self.trace.push(log::synced(node, draw % (furthest + 1))),
            4 | 5 => self.trace.push(log::applied(node, 1 + draw % (furthest + 1))),
            6 => {
                let upto = draw % (end + 1);
                self.ends[usize::from(node)] = upto;
                self.trace.extend([crash(node), boot(node), log::recovered(node, upto)]);
            }
            7 => {
                let upto = draw % (furthest + 1);
                self.ends = self.ends.map(|end| end.min(upto));
                self.ends[usize::from(node)] = upto;
                self.trace.push(log::recovered(node, upto));
            }
            8 => {
                self.invoked += 1;
                self.trace.push(log::write(self.invoked, self.values + 1));
            }
            9 if self.invoked > 0 => {
                let op = 1 + draw as u32 % self.invoked;
                self.trace.push(registers::respond(op, None));
            }
            10 if self.values > 0 => {
                let read = 100 + self.trace.len() as u32;
                let value = 1 + (draw as i64).rem_euclid(self.values);
                let invocation = registers::invoke(read, 1, Operation::Read { key: 5 });
                self.trace.extend([invocation, registers::respond(read, Some(value))]);
            }
            11 => self.trace.push(log::holds(node, (draw as i64).rem_euclid(self.values + 1))),
            _ => self.trace.push(log::refuses(node, 1 + draw % (furthest + 1))),
        }
    }
}

fn log_trace(script: Vec<RandomStep>) -> Vec<Signal> {
    let mut builder = LogTraceBuilder::default();
    for step in script {
        let length = builder.trace.len();
        builder.apply_step(step);
        if !is_feasible(&to_signals(&builder.trace), &[]) {
            builder.trace.truncate(length);
        }
    }
    to_signals(&builder.trace)
}

proptest! {
    #![proptest_config(crate::base::property_tests::seeded(2_000))]

    #[test]
    fn log_checkers_and_rechecks_agree_on_random_traces(
        script in prop::collection::vec((0..13_u8, 0..3_u16, any::<u64>()), 1..10),
    ) {
        let trace = log_trace(script);
        assert_agreement(&["Recovery", "Shipping", "Takeover"], &trace);
    }
}

proptest! {
    #![proptest_config(crate::base::property_tests::seeded(300))]

    #[test]
    fn checkers_and_rechecks_agree_on_random_traces(signals in any_history(1..7)) {
        let mut trace = Vec::new();
        for signal in signals {
            trace.push(signal);
            if !is_feasible(&trace, &[]) {
                trace.pop();
            }
        }
        let checks: Vec<&str> = built_in_definitions().iter().map(|entry| entry.name).collect();
        assert_agreement(&checks, &trace);
    }
}

/// A saved case, written out because its seed gives another trace when `any_history` changes.
#[test]
fn checkers_and_rechecks_agree_on_a_refusal_of_an_empty_log() {
    let checks: Vec<&str> = built_in_definitions().iter().map(|entry| entry.name).collect();
    assert_agreement(&checks, &to_timed_signals(&[(0, fact(C, Fact::Refuses(0)))]));
}
