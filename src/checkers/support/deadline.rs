//! Enforces a written `within` as a deadline for liveness properties.
//!
//! ```text
//!   work starts ──────── within ───────▶│ deadline
//!   faults end ───── within ────▶│      │       done too late        the end
//!   ────────────── checked prefix ──────┘
//! ```
//!
//! Work is due `within` after it starts and after faults have ended. A liveness checker already
//! reports the work that is overdue when a run ends (`grace_period.rs`), so a deadline is missed
//! exactly if the run, cut off at that deadline, violates the property. This wrapper checks those
//! prefixes, and rechecks the witness against the same prefix. Timers in each checker would repeat
//! its definition of completion.
//!
//! Limits: each deadline costs one `finish`. Work that is seen to end in time is skipped, but
//! properties that compare states take time quadratic in the length of the run.

use super::evidence::{ensure, is_fault_free};
use crate::{
    base::{
        order::Order as _,
        text::{decode::NamedValue, diagnostic::Diagnostic},
    },
    checkers::{
        Finding, Verdict, prelude::*, support::wording::round_times, trackers::simulated_until,
    },
    engine::sim::runner::{RunSummary, StopReason},
};
use std::collections::BTreeMap;

type Built = Result<Box<dyn Checker>, Vec<Diagnostic>>;

/// Identifies a task with a deadline, such as one node's part in a transaction.
pub(crate) type WorkId = (u16, u64);

/// A property with a deadline, and the functions that detect when its tasks start and end.
pub(crate) struct Deadline {
    pub(crate) property: &'static str,
    /// Returns the task that a checker event starts. May include tasks that the property ignores.
    pub(crate) starts: fn(&Signal) -> Option<WorkId>,
    /// Returns the task that a checker event definitely completes, if any.
    pub(crate) ends: fn(&Signal) -> Option<WorkId>,
}

impl Deadline {
    /// Creates a deadline whose tasks have no completion event, for a property that compares
    /// states.
    pub(crate) const fn after(
        property: &'static str,
        starts: fn(&Signal) -> Option<WorkId>,
    ) -> Self {
        Self { property, starts, ends: |_| None }
    }
}

/// Returns a checker event's node number and fact, whether emitted or replayed.
pub(crate) fn node_fact(signal: &Signal) -> Option<(u16, Fact)> {
    match signal.what {
        SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact) => Some((node.0, fact)),
        _ => None,
    }
}

/// If `signal` reports the commit of an event, returns the id of the task of delivering it.
pub(crate) fn committed_event(signal: &Signal) -> Option<WorkId> {
    let (_, Fact::Commits { event, .. }) = node_fact(signal)? else { return None };
    Some((0, event))
}

/// If `signal` reports that a consumer processed an event, returns the id of that delivery task.
pub(crate) fn applied_event(signal: &Signal) -> Option<WorkId> {
    let (_, Fact::TookEffect(event)) = node_fact(signal)? else { return None };
    Some((0, event))
}

/// If `signal` reports a register's state, returns the id of the task of replicating it.
pub(crate) fn changed_register(signal: &Signal) -> Option<WorkId> {
    let (node, Fact::Holds { key, .. } | Fact::Lacks { key }) = node_fact(signal)? else {
        return None;
    };
    Some((node, key.into()))
}

/// Builds a checker, and adds `deadlines` to it if the check's settings give a nonzero `within`.
pub(crate) fn with_deadlines(
    deadlines: &'static [Deadline],
    text: &str,
    named: &NamedValue<'_>,
    build: impl Fn() -> Built,
) -> Built {
    #[derive(Default, serde::Deserialize)]
    #[serde(default)]
    struct Written {
        within: Duration,
    }
    let checker = build()?;
    let Written { within } = named.decode(text)?;
    if within.is_zero() {
        return Ok(checker);
    }
    let mut timed = Vec::new();
    for deadline in deadlines {
        timed.push(TimedProperty { deadline, checker: build()?, missed_at: None });
    }
    Ok(Box::new(WithDeadlines { within, checker, timed, signals: Vec::new() }))
}

struct WithDeadlines {
    within: Duration,
    /// The checker of the whole run.
    checker: Box<dyn Checker>,
    timed: Vec<TimedProperty>,
    signals: Vec<Signal>,
}

struct TimedProperty {
    deadline: &'static Deadline,
    /// A second checker, run on the events up to each deadline. After a missed deadline it keeps
    /// its state, to validate the witness.
    checker: Box<dyn Checker>,
    missed_at: Option<Time>,
}

impl Checker for WithDeadlines {
    fn reset(&mut self) {
        self.checker.reset();
        self.signals.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.checker.on_signal(signal);
        self.signals.push(*signal);
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        let mut results = self.checker.finish(finish);
        for timed in &mut self.timed {
            timed.missed_at = None;
            let property = timed.deadline.property;
            let result = results.iter_mut().find(|result| result.property == property);
            let result = result.expect("a deadline belongs to a property of its check");
            if !matches!(result.verdict, Verdict::Violated(_))
                && let Some(witness) = timed.first_miss(&self.signals, self.within, finish)
            {
                result.verdict = Verdict::Violated(witness);
                result.exercised = result.exercised.max(1);
            }
        }
        results
    }

    fn finding(&self, property: &str, witness: &Witness) -> Finding {
        let timed = self.timed.iter().find(|timed| timed.deadline.property == property);
        match timed.and_then(|timed| timed.missed_at) {
            Some(due_at) => Finding::late(due_at.saturating_sub(self.within), self.within),
            None => self.checker.finding(property, witness),
        }
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let timed = self.timed.iter().find(|timed| timed.deadline.property == property);
        let Some((timed, missed_at)) = timed.and_then(|timed| Some((timed, timed.missed_at?)))
        else {
            return self.checker.recheck(property, witness, signals);
        };
        let signals: Vec<Signal> = without_idle_healing(signals).copied().collect();
        let (prefix, rest) = signals.split_at(signals.partition_point(|one| one.at <= missed_at));
        let is_fault =
            |signal: &Signal| matches!(signal.what, SignalKind::Disturbed | SignalKind::Crashed(_));
        let has_healed = prefix.iter().any(|signal| signal.what == SignalKind::Healed);
        ensure(has_healed || !rest.iter().any(is_fault), "faults ended after the deadline")?;
        timed.checker.recheck(property, witness, prefix)
    }

    fn explorable(&self) -> &'static [&'static str] {
        self.checker.explorable()
    }

    fn premises(&self, property: &str) -> &'static [Premise] {
        self.checker.premises(property)
    }

    fn eventual(&self) -> &'static [&'static str] {
        self.checker.eventual()
    }

    /// Clones the checker without its deadlines, since model checking does not simulate time.
    fn fork(&self) -> Option<Box<dyn Checker>> {
        self.checker.fork()
    }

    fn fold(&self, fold: &mut StableHasher) {
        self.checker.fold(fold);
    }

    fn fold_per_node(&self, hasher: &mut StableHasher) {
        self.checker.fold_per_node(hasher);
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.checker.broken()
    }

    fn may_be_undecided(&self) -> bool {
        self.checker.may_be_undecided()
    }
}

/// Omits `Healed` from a fault-free run, where it must not start a grace period.
fn without_idle_healing(signals: &[Signal]) -> impl Iterator<Item = &Signal> {
    let has_faults = !is_fault_free(signals);
    signals.iter().filter(move |signal| has_faults || signal.what != SignalKind::Healed)
}

impl TimedProperty {
    /// Returns a witness for the first missed deadline before the end of the run.
    fn first_miss(
        &mut self,
        signals: &[Signal],
        within: Duration,
        finish: &EndOfRun<'_>,
    ) -> Option<Witness> {
        self.checker.reset();
        let mut unread = without_idle_healing(signals).peekable();
        let deadlines = self.deadline.at_risk(signals, within).into_iter();
        for at in deadlines.take_while(|at| *at < simulated_until(finish.end)) {
            while let Some(signal) = unread.next_if(|signal| signal.at <= at) {
                self.checker.on_signal(signal);
            }
            let end = RunSummary { outcome: StopReason::Finished, end: at, ..*finish.end };
            let results = self.checker.finish(&EndOfRun { end: &end, waiting: &[], history: &[] });
            let result = results.into_iter().find(|one| one.property == self.deadline.property)?;
            if let Verdict::Violated(Witness { sentence, citations }) = result.verdict {
                self.missed_at = Some(at);
                let sentence = round_times(format!(
                    "missed the deadline of {within}; in the run up to {at}, {sentence}"
                ));
                return Some(Witness { sentence, citations });
            }
        }
        None
    }
}

impl Deadline {
    /// Returns the deadlines of the tasks with no observed completion in time, in ascending order.
    fn at_risk(&self, signals: &[Signal], within: Duration) -> Vec<Time> {
        let mut faults = FaultStatus::default();
        signals.iter().for_each(|signal| faults.on_signal(signal));
        let healed_at = faults.healed().map(|healed| healed.at);
        let faults_end = if faults.is_disturbed() { healed_at } else { Some(Time::ZERO) };
        let Some(faults_end) = faults_end else { return Vec::new() };
        // A crash may undo an earlier completion, so only those after the faults count.
        let mut ended = BTreeMap::new();
        for signal in signals.iter().filter(|signal| signal.at > faults_end) {
            if let Some(work) = (self.ends)(signal) {
                ended.entry(work).or_insert(signal.at);
            }
        }
        let at_risk = signals.iter().filter_map(|signal| {
            let work = (self.starts)(signal)?;
            let deadline = signal.at.max(faults_end).checked_add(within)?;
            ended.get(&work).is_none_or(|at| *at > deadline).then_some(deadline)
        });
        let mut deadlines: Vec<Time> = at_risk.collect();
        deadlines.order();
        deadlines.dedup();
        deadlines
    }
}
