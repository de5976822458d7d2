//! Clock readings during untimed model checking, derived from a lower bound on the current time.
//!
//! ```text
//!   a node boots or takes a request     the bound advances one tick, so later reads are greater
//!   a timer fires                       the bound advances to its deadline: never early, maybe late
//!   a clock is read                     branches: the bound · half of the run · the end of the run
//! ```
//!
//! Messages and disks may take any time, so only a lower bound is known. That suffices for the ways
//! protocols use clocks: the later of two sequential writes gets a greater timestamp, a lease ends
//! before a longer timer fires, and expiry is reachable. Only a fault moves a clock backwards.
//! Arbitrary readings would report violations in correct lease and last-write-wins protocols.
//!
//! The bound stays zero until a clock is read, so protocols without clocks get no extra states. A
//! timed run that is compared with the explorer derives its readings by the same rules.
//!
//! Limits: a clock's offset is zero or the scenario's maximum, in either direction. Clocks do not
//! drift, and each jump rule applies once. Client clocks reflect only the order of invocations.

use super::capture::{EffectCapture, UntimedCapture};
use crate::{
    base::quantity::Offset,
    engine::{faults::FaultTarget, prelude::*, sim::clock::ObservedSkew},
};
use std::cell::Cell;

/// The minimum time between two events that are not simultaneous.
const TICK: Duration = Duration::from_nanos(1);

std::thread_local! {
    /// The released `Ctx::asked_at` takes `&self`, so it cannot note its reading in the capture.
    static HAS_READ_CLIENT_CLOCK: Cell<bool> = const { Cell::new(false) };
}

/// Returns whether an explored handler has read a client's clock since the last call.
pub(super) fn take_client_clock_reading() -> bool {
    HAS_READ_CLIENT_CLOCK.take()
}

/// A lower bound on the current time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TimeBound {
    /// Zero until a clock is first read.
    pub(crate) at: Time,
    /// Whether the current transition read or advanced this lower bound on the time.
    pub(crate) was_used: bool,
    /// Whether the current transition has set a timer.
    pub(crate) has_deadline: bool,
}

impl TimeBound {
    pub(crate) fn from(at: Time) -> Self {
        Self { at, was_used: false, has_deadline: false }
    }

    /// Advances by at least one tick, so that causally ordered reads differ.
    fn advance(&mut self, not_before: Time) {
        if self.at > Time::ZERO {
            *self = Self { at: (self.at + TICK).max(not_before), was_used: true, ..*self };
        }
    }

    /// Returns the earliest deadline of a timer that is set now.
    fn deadline(&mut self, delay_min: Duration) -> Time {
        self.has_deadline = true;
        if self.at == Time::ZERO {
            return Time::ZERO;
        }
        self.was_used = true;
        self.at + delay_min
    }
}

impl Core {
    fn time_bound(&mut self) -> &mut TimeBound {
        match self.capture.as_deref_mut().expect("effects are being captured") {
            EffectCapture::Untimed(untimed) => &mut untimed.time_bound,
            EffectCapture::Timed(timed) => &mut timed.time_bound,
        }
    }

    /// Advances the lower bound on the time when a node boots, receives a request or fires a timer.
    #[cold]
    pub(crate) fn advance_time_bound(&mut self, not_before: Time) {
        self.time_bound().advance(not_before);
    }

    /// Returns the earliest deadline of a timer that is set now.
    #[cold]
    pub(super) fn earliest_deadline(&mut self, delay_min: Duration) -> Time {
        self.time_bound().deadline(delay_min)
    }

    /// Reads a node's wall clock.
    #[cold]
    pub(crate) fn read_bounded_clock(&mut self, node: NodeId) -> Time {
        let at = self.read_bounded_time();
        let (offset, margin) = self.choose_clock_offset(node);
        offset.shift(at + margin)
    }

    /// Returns the time that a clock reads, which never goes back. The model checker tries the
    /// earliest possible time, and the run's midpoint and end if they are later.
    #[cold]
    pub(crate) fn read_bounded_time(&mut self) -> Time {
        let end = self.setup.end;
        let lower_bound = self.time_bound().at.max(Time::ZERO + TICK);
        let half = Time::ZERO + end.saturating_since(Time::ZERO) / 2;
        let later = [half, end].into_iter().filter(|later| *later > lower_bound);
        let candidates: Vec<Time> = std::iter::once(lower_bound).chain(later).collect();
        let now = self.now();
        let index = self.choose_reading(candidates.len() as u64, |_| {
            candidates[1..].iter().filter(|later| **later <= now).count() as u64
        });
        let at = candidates[index as usize];
        if let Some(untimed) = self.untimed_capture().filter(|_| index > 0) {
            untimed.waits_until = Some(at);
        }
        let bound = self.time_bound();
        *bound = TimeBound { at, was_used: true, ..*bound };
        at
    }

    /// Returns a clock's offset, and a margin that keeps every clock's reading non-negative.
    fn choose_clock_offset(&mut self, node: NodeId) -> (Offset, Duration) {
        let offset_max = self.setup.clocks.offset_max.as_nanos() as i64;
        let jumps = clock_jumps(&self.setup);
        let offsets = [0, -offset_max, offset_max];
        if offset_max > 0 && self.runtime(node).observed_skew.offset.is_none() {
            let chosen = self.choose_reading(3, |core| {
                let drawn = core.runtime(node).clock.offset_and_drift().0.as_nanos();
                let drawn = drawn.saturating_sub(sum_jumps(
                    &jumps,
                    core.runtime(node).observed_skew.jumps_injected,
                ));
                1 + u64::from(drawn > 0) - u64::from(drawn == 0)
            });
            self.runtime(node).observed_skew.offset = Some(offsets[chosen as usize]);
        }
        for (index, (target, _)) in jumps.iter().enumerate() {
            let is_new = self.runtime(node).observed_skew.jumps_observed >> index & 1 == 0;
            if is_new && may_target(target, node) {
                let chosen = self.choose_reading(2, |core| {
                    core.runtime(node).observed_skew.jumps_injected >> index & 1
                });
                self.runtime(node).observed_skew.jumps_observed |= chosen << index;
            }
        }
        let ObservedSkew { offset, jumps_observed: observed, .. } =
            self.runtime(node).observed_skew;
        let offset = offset.unwrap_or(0).saturating_add(sum_jumps(&jumps, observed));
        let margin = jumps.iter().fold(offset_max, |sum, (_, by)| sum.saturating_sub((*by).min(0)));
        (Offset::from_nanos(offset), Duration::from_nanos(margin.unsigned_abs()))
    }

    /// Records a clock jump, for later reads to observe.
    #[cold]
    pub(crate) fn record_clock_jump(&mut self, node: NodeId, rule: u16) {
        let before = &self.setup.rules[..usize::from(rule)];
        let index =
            before.iter().filter(|rule| matches!(rule.what, FaultAction::JumpClock { .. })).count();
        self.runtime(node).observed_skew.jumps_injected |=
            1_u64.checked_shl(index as u32).unwrap_or(0);
    }

    /// Chooses one of `bound` possible clock readings. The model checker tries each; in a timed
    /// run, `timed` selects one.
    fn choose_reading(&mut self, bound: u64, timed: impl FnOnce(&mut Self) -> u64) -> u64 {
        match self.untimed_capture() {
            Some(untimed) => untimed.choose_reading(bound),
            None => timed(self),
        }
    }

    /// Returns a client timestamp that reflects only the order of invocations.
    #[cold]
    pub(crate) fn invocation_order_time(&self, op: OpId) -> Time {
        if matches!(self.capture.as_deref(), Some(EffectCapture::Untimed(_))) {
            HAS_READ_CLIENT_CLOCK.set(true);
        }
        let index = self.clients.history().entries().iter().position(|entry| entry.op == op);
        Time::ZERO + TICK * (1 + index.unwrap_or_default() as u64)
    }
}

impl UntimedCapture {
    /// Returns the alternative to take at the next nondeterministic choice, and records that it
    /// determines a clock reading.
    fn choose_reading(&mut self, bound: u64) -> u64 {
        if bound > 1 {
            self.clock_branches.push(self.branches as u32);
        }
        self.choose(bound)
    }
}

/// Returns the target and offset of each clock-jump fault rule.
fn clock_jumps(setup: &RunSetup) -> Vec<(FaultTarget, i64)> {
    let jumps = setup.rules.iter().filter_map(|rule| {
        let FaultAction::JumpClock { node, by } = &rule.what else { return None };
        Some((node.clone(), by.as_nanos()))
    });
    jumps.take(64).collect()
}

fn may_target(target: &FaultTarget, node: NodeId) -> bool {
    match target {
        FaultTarget::Actor => true,
        FaultTarget::OneOf(nodes) => nodes.contains(&node),
    }
}

/// Sums the offsets of the jumps selected by `mask`.
fn sum_jumps(jumps: &[(FaultTarget, i64)], mask: u64) -> i64 {
    let set = jumps.iter().enumerate().filter(|(index, _)| mask >> index & 1 == 1);
    set.fold(0, |sum, (_, (_, by))| sum.saturating_add(*by))
}
