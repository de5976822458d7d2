//! Tracks the intervals during which a participant is in doubt or holds a lock.
//!
//! ```text
//!   p1   ──yes────────────── in doubt ──────────────╳ ──── decided──▶
//!   p1   ──stages key 7───── locked ────────────────╳ ──── decided──▶
//!                              both continue while the node is down: the prepared state is durable
//! ```
//!
//! An in-doubt interval starts when a node has voted Yes and knows no decision; a lock interval
//! starts when it stages a change. Both end when the node learns the decision, when a restart does
//! not replay the prepared state, or when the run ends. A restart that replays the prepared state
//! without its decision opens a new interval; replaying both at the same instant opens none.
//!
//! Limits: if a crash loses the prepared state, the interval ends at the restart, not at the crash.

use super::transactions::TxnTracker;
use crate::{base::ids::TxnId, checkers::trackers::prelude::*, engine::events::facts::Vote};
use std::ops::RangeInclusive;

/// State that a participant must hold until it learns the transaction's decision.
pub trait PreparedState: Copy + Ord {
    /// Returns the prepared state that `fact` creates, if any.
    fn of(fact: Fact) -> Option<Self>;

    /// Returns the range of states that a decision on `txn` releases.
    fn of_txn(txn: TxnId) -> RangeInclusive<Self>;

    /// Returns the owning transaction.
    fn txn(self) -> TxnId;
}

/// A Yes vote: the participant is in doubt until it learns the decision.
impl PreparedState for TxnId {
    fn of(fact: Fact) -> Option<Self> {
        if let Fact::Voted(txn, Vote::Yes) = fact { Some(txn) } else { None }
    }

    fn of_txn(txn: TxnId) -> RangeInclusive<Self> {
        txn..=txn
    }

    fn txn(self) -> TxnId {
        self
    }
}

/// A transaction's exclusive lock on a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lock {
    /// The transaction that holds the lock.
    pub txn: TxnId,
    /// The locked key.
    pub key: u32,
}

impl PreparedState for Lock {
    fn of(fact: Fact) -> Option<Self> {
        if let Fact::Stages { txn, key, .. } = fact { Some(Self { txn, key }) } else { None }
    }

    fn of_txn(txn: TxnId) -> RangeInclusive<Self> {
        Self { txn, key: 0 }..=Self { txn, key: u32::MAX }
    }

    fn txn(self) -> TxnId {
        self.txn
    }
}

/// An interval during which a node was in doubt or held a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PreparedInterval<P> {
    /// The participant.
    pub node: NodeId,
    /// The in-doubt transaction or the lock.
    pub to: P,
    /// The event that opened the interval, either newly reported or replayed from the log.
    #[doc(alias = "start")]
    pub made: Signal,
    /// The end of the interval; `None` if it was still open when the run ended.
    pub until: Option<Time>,
    /// The decision that closed the interval, unless a crash lost the prepared state first.
    pub decision: Option<Signal>,
    /// Whether a fault was injected or a node was down during the interval.
    #[doc(alias = "overlaps_fault")]
    pub is_tested: bool,
}

impl<P> PreparedInterval<P> {
    /// Returns the length of the interval. An open interval is measured up to `simulated`.
    pub fn lasted(&self, simulated: Time) -> Duration {
        self.until.unwrap_or(simulated).saturating_since(self.made.at)
    }
}

/// A prepared interval that has not ended yet.
#[derive(Clone, Copy, Debug)]
struct OpenInterval {
    start: Signal,
    overlaps_fault: bool,
    /// The time of a restart that has not replayed the prepared state.
    lost_at: Option<Time>,
}

/// Tracks one kind of prepared state: [`TxnId`] for in-doubt periods, [`Lock`] for locks.
#[derive(Clone, Debug)]
pub struct PreparedTracker<P> {
    txn_views: TxnTracker,
    open: Table<(NodeId, P), OpenInterval>,
}

impl<P> Default for PreparedTracker<P> {
    fn default() -> Self {
        Self { txn_views: TxnTracker::default(), open: Table::new() }
    }
}

impl<P: PreparedState> PreparedTracker<P> {
    /// Clears all state for a new run.
    pub fn reset(&mut self) {
        self.txn_views.reset();
        self.open.clear();
    }

    /// Processes a checker event and calls `on_close` for each interval that it ends.
    pub fn on_signal(&mut self, signal: &Signal, mut on_close: impl FnMut(PreparedInterval<P>)) {
        self.txn_views.on_signal(signal);
        match signal.what {
            SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact) => {
                if let Fact::Decided(txn, _) = fact {
                    self.on_decision(node, txn, signal, &mut on_close);
                } else if let Some(prepared) = P::of(fact) {
                    self.on_prepared((node, prepared), signal, &mut on_close);
                }
            }
            SignalKind::Booted(node) => self.on_boot(node, signal.at, &mut on_close),
            SignalKind::Disturbed | SignalKind::Crashed(_) => {
                self.open.values_mut().for_each(|open| open.overlaps_fault = true);
            }
            SignalKind::Invoked(..) | SignalKind::Ended(..) | SignalKind::Healed => {}
        }
    }

    /// Calls `on_close` for each interval that is still open at the end of the run.
    pub fn finish(&mut self, mut on_close: impl FnMut(PreparedInterval<P>)) {
        while let Some((key, open)) = self.open.pop_first() {
            on_close(close_interval(key, open, None, None));
        }
    }

    fn on_prepared(
        &mut self,
        key: (NodeId, P),
        signal: &Signal,
        on_close: &mut impl FnMut(PreparedInterval<P>),
    ) {
        if self.txn_views.get(key.0, key.1.txn()).decided.is_some() {
            return;
        }
        if let Some(open) = self.open.get_mut(&key) {
            if open.lost_at.is_none_or(|lost_at| lost_at == signal.at) {
                open.lost_at = None;
                return;
            }
            on_close(close_interval(key, *open, Some(signal.at), None));
        }
        let is_tested = self.txn_views.is_any_down();
        self.open
            .insert(key, OpenInterval { start: *signal, overlaps_fault: is_tested, lost_at: None });
    }

    fn on_decision(
        &mut self,
        node: NodeId,
        txn: TxnId,
        signal: &Signal,
        on_close: &mut impl FnMut(PreparedInterval<P>),
    ) {
        let (first, last) = P::of_txn(txn).into_inner();
        while let Some((&key, &open)) = self.open.range((node, first)..=(node, last)).next() {
            self.open.remove(&key);
            let is_replayed = matches!(open.start.what, SignalKind::Replayed(..));
            if !(is_replayed && open.start.at == signal.at) {
                on_close(close_interval(key, open, Some(signal.at), Some(*signal)));
            }
        }
    }

    fn on_boot(&mut self, node: NodeId, at: Time, on_close: &mut impl FnMut(PreparedInterval<P>)) {
        self.open.retain(|&(of, prepared), open| {
            let was_lost = of == node && open.lost_at.is_some();
            if was_lost {
                on_close(close_interval((of, prepared), *open, Some(at), None));
            } else if of == node {
                open.lost_at = Some(at);
            }
            !was_lost
        });
    }
}

/// Closes an interval at `until`, or at the earlier restart that lost the prepared state.
fn close_interval<P>(
    (node, to): (NodeId, P),
    open: OpenInterval,
    until: Option<Time>,
    decision: Option<Signal>,
) -> PreparedInterval<P> {
    let OpenInterval { start: made, overlaps_fault: is_tested, lost_at } = open;
    let decision = decision.filter(|_| lost_at.is_none());
    PreparedInterval { node, to, made, until: lost_at.or(until), decision, is_tested }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{base::ids::EventId, engine::events::facts::Decision};

    const NODE: NodeId = NodeId(1);
    const YES: Fact = Fact::Voted(TxnId(1), Vote::Yes);
    const STAGES: Fact = Fact::Stages { txn: TxnId(1), key: 7, before: 0, after: 1 };
    const COMMIT: Fact = Fact::Decided(TxnId(1), Decision::Commit);

    /// Feeds timestamped events to a tracker, and returns the length of each in-doubt or locked
    /// period in nanoseconds.
    fn durations<P: PreparedState>(signals: &[(u64, SignalKind)]) -> Vec<u64> {
        let mut tracker = PreparedTracker::<P>::default();
        let mut durations = Vec::new();
        let mut on_close =
            |interval: PreparedInterval<P>| durations.push(interval.lasted(Time::from_nanos(100)));
        for &(at, what) in signals {
            let signal = Signal { at: Time::from_nanos(at), event: EventId(at as u32), what };
            tracker.on_signal(&signal, &mut on_close);
        }
        tracker.finish(&mut on_close);
        durations.into_iter().map(Duration::as_nanos).collect()
    }

    /// Asserts that `trace` yields the `expected` durations both for a yes vote (time in doubt) and
    /// for a staged write (time locked).
    fn assert_durations(trace: impl Fn(Fact) -> Vec<(u64, SignalKind)>, expected: &[u64]) {
        assert_eq!(durations::<TxnId>(&trace(YES)), expected, "durations of the in-doubt periods");
        assert_eq!(
            durations::<Lock>(&trace(STAGES)),
            expected,
            "durations for which locks are held"
        );
    }

    #[test]
    fn interval_lasts_until_the_decision_or_the_end_of_the_run() {
        let stated = |fact| SignalKind::Stated(NODE, fact);
        assert_durations(|prepared| vec![(3, stated(prepared)), (9, stated(COMMIT))], &[6]);
        assert_durations(|prepared| vec![(3, stated(prepared))], &[97]);
        assert_durations(|prepared| vec![(3, stated(COMMIT)), (9, stated(prepared))], &[]);
    }

    #[test]
    fn crash_ends_an_interval_only_if_the_prepared_state_is_lost() {
        let trace = |prepared, survives| {
            let mut trace =
                vec![(3, SignalKind::Stated(NODE, prepared)), (5, SignalKind::Crashed(NODE))];
            trace.push((8, SignalKind::Booted(NODE)));
            trace.extend(Some((8, SignalKind::Replayed(NODE, prepared))).filter(|_| survives));
            trace.push((20, SignalKind::Stated(NODE, COMMIT)));
            trace
        };
        assert_durations(|prepared| trace(prepared, true), &[17]);
        assert_durations(|prepared| trace(prepared, false), &[5]);
    }

    #[test]
    fn replay_opens_a_new_interval_only_without_the_decision() {
        let trace = |prepared, decided| {
            let before =
                [(3, SignalKind::Stated(NODE, prepared)), (5, SignalKind::Stated(NODE, COMMIT))];
            let boot = [(8, SignalKind::Booted(NODE)), (8, SignalKind::Replayed(NODE, prepared))];
            [&before[..], &boot, &[decided]].concat()
        };
        assert_durations(|prepared| trace(prepared, (8, SignalKind::Replayed(NODE, COMMIT))), &[2]);
        assert_durations(
            |prepared| trace(prepared, (30, SignalKind::Stated(NODE, COMMIT))),
            &[2, 22],
        );
    }
}
