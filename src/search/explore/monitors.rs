//! Monitors: a scenario's checkers, run as automata alongside an exploration.
//!
//! ```text
//!   monitor 0 ──signals of a step──▶ monitor 3 ──▶ …      fork · fold ─▶ key · violated?
//! ```
//!
//! Checker state is part of the explored state: equal systems with different histories are distinct
//! if a verdict depends on the history. Each combination of checker states is interned, and steps
//! without signals keep its id. Checking complete paths instead would not scale, since there are
//! far more paths than states.
//!
//! A checker need not hash client progress, which is already in the world's key, so a completed
//! read may hash like one not yet invoked. Equal checker states therefore share a monitor only if
//! client progress is equal too. Otherwise the checker would see an operation twice and ignore it.
//!
//! Whether a property was exercised or is undecided is evaluated on every new transition rather than
//! per monitor, because that need not be part of the key.
//!
//! Limits: only safety properties, which a prefix of a run can violate.

use super::world::ModelMode;
use crate::{
    base::{
        digest::{StableHasher, digest},
        ids::{EventId, NodeId, OpId},
        table::Table,
        time::Time,
    },
    checkers::{CheckResult, Checker, EndOfRun, Verdict},
    engine::{
        events::signal::{Signal, SignalKind},
        sim::runner::{RunSummary, StopReason},
        untimed::TransitionId,
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// The `RunSummary` passed to checkers at the end of an untimed path.
pub(super) const PATH_END: RunSummary = RunSummary {
    outcome: StopReason::Finished,
    quiet_at: Time::ZERO,
    progress_at: Time::ZERO,
    end: Time::ZERO,
    healed: false,
};

/// The index of a combination of checker states, in order of discovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MonitorId(pub(super) u32);

/// The transition that emitted a list of checker events. The same source always emits the same
/// events, so it can be a cache key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SignalSource {
    /// A transition of a node.
    Transition(TransitionId),
    /// A client invoked an operation at this node.
    Invoked(OpId, NodeId),
    /// A client received the response with this index.
    Responded(OpId, u8),
    /// This node refused an operation, after an earlier attempt had timed out.
    RefusedAfterSilence(OpId, NodeId),
    /// A client timed out.
    TimedOut(OpId),
}

impl SignalSource {
    /// Returns the hash of a client step, or 0 for a node's transition.
    fn client_hash(self) -> u64 {
        let step = match self {
            Self::Transition(_) => return 0,
            Self::Invoked(op, _) => (op, -1),
            Self::RefusedAfterSilence(op, _) => (op, -3),
            Self::TimedOut(op) => (op, -2),
            Self::Responded(op, number) => (op, i32::from(number)),
        };
        digest(&step).fold.end() as u64
    }
}

/// Digests of a combination of checker states.
#[derive(Clone, Copy)]
pub(super) struct CheckerKeys {
    pub(super) whole: u128,
    /// Without the state of [`Checker::fold_per_node`]. Equal to `whole` if no checker has any.
    pub(super) shared: u128,
}

impl CheckerKeys {
    /// Hashes the states of the checkers that support exploration.
    pub(super) fn of(checkers: &[Box<dyn Checker>]) -> Self {
        let explorable = || checkers.iter().filter(|checker| !checker.explorable().is_empty());
        let mut hasher = StableHasher::NEW;
        for checker in explorable() {
            hasher.word(u64::MAX);
            checker.fold(&mut hasher);
        }
        let shared = hasher.end();
        for checker in explorable() {
            checker.fold_per_node(&mut hasher);
        }
        Self { whole: hasher.end(), shared }
    }
}

struct Monitor {
    keys: CheckerKeys,
    /// The sum of the hashes of all client steps so far.
    client_hash: u64,
    checkers: Vec<Box<dyn Checker>>,
    violated: Vec<&'static str>,
    next: Table<SignalSource, MonitorId>,
}

/// All combinations of checker states discovered so far.
pub(super) struct Monitors {
    all: Vec<Monitor>,
    /// By the whole key, and by the hash of the client progress.
    ids: BTreeMap<(u128, u64), u32>,
    /// The properties that were exercised on some path.
    exercised: BTreeSet<&'static str>,
    /// The properties whose verdict is unknown on some path, with the first reason.
    undecided: BTreeMap<&'static str, String>,
    omits_per_node_state: bool,
}

impl Monitors {
    /// Keeps the checkers that support model checking. Id 0 is their initial state.
    pub(super) fn new(checkers: Vec<Box<dyn Checker>>, mode: ModelMode) -> Self {
        let mut monitors = Self {
            all: Vec::new(),
            ids: BTreeMap::new(),
            exercised: BTreeSet::new(),
            undecided: BTreeMap::new(),
            omits_per_node_state: mode.omits_per_node_state,
        };
        let explorable = checkers.into_iter().filter(|checker| checker.fork().is_some());
        monitors.intern(explorable.collect(), 0);
        monitors
    }

    /// Applies a transition's checker events to the checker states `current`, and returns the id of
    /// the resulting states.
    pub(super) fn advance(
        &mut self,
        current: MonitorId,
        source: SignalSource,
        signals: &[SignalKind],
    ) -> MonitorId {
        let monitor = &self.all[current.0 as usize];
        if signals.is_empty() || monitor.checkers.is_empty() {
            return current;
        }
        if let Some(&known) = monitor.next.get(&source) {
            return known;
        }
        let client_progress = monitor.client_hash.wrapping_add(source.client_hash());
        let mut checkers: Vec<_> = monitor.checkers.iter().map(|one| fork(one.as_ref())).collect();
        for &what in signals {
            let signal = Signal { at: Time::ZERO, event: EventId(0), what };
            for checker in &mut checkers {
                checker.on_signal(&signal);
            }
        }
        for checker in &checkers {
            self.record_results(checker.as_ref());
        }
        let next = self.intern(checkers, client_progress);
        self.all[current.0 as usize].next.insert(source, next);
        next
    }

    /// Records the properties that are exercised, or unknown, on a path that ends here.
    fn record_results(&mut self, checker: &dyn Checker) {
        let explorable = checker.explorable();
        let are_exercised = explorable.iter().all(|property| self.exercised.contains(property));
        let may_be_undecided = checker.may_be_undecided();
        if are_exercised && !may_be_undecided {
            return;
        }
        for CheckResult { property, verdict, exercised, .. } in results_so_far(checker) {
            if !explorable.contains(&property) {
                continue;
            }
            if exercised > 0 || matches!(verdict, Verdict::Violated(_)) {
                self.exercised.insert(property);
            }
            if may_be_undecided && let Verdict::Unknown(reason) = verdict {
                self.undecided.entry(property).or_insert(reason);
            }
        }
    }

    fn intern(&mut self, mut checkers: Vec<Box<dyn Checker>>, client_progress: u64) -> MonitorId {
        let keys = CheckerKeys::of(&checkers);
        let identity = (keys.whole, client_progress);
        if let Some(&known) = self.ids.get(&identity) {
            return MonitorId(known);
        }
        let id = MonitorId(self.all.len() as u32);
        let violated = checkers.iter_mut().flat_map(|checker| checker.broken()).collect();
        self.all.push(Monitor {
            keys,
            client_hash: client_progress,
            checkers,
            violated,
            next: Table::new(),
        });
        self.ids.insert(identity, id.0);
        id
    }

    pub(super) fn has_checkers(&self) -> bool {
        !self.all[0].checkers.is_empty()
    }

    /// Returns the digest of the checker states that is part of a world's key.
    pub(super) fn key(&self, id: MonitorId) -> u128 {
        let keys = self.all[id.0 as usize].keys;
        if self.omits_per_node_state { keys.shared } else { keys.whole }
    }

    /// Returns the digest of the checker states that the steps of several nodes can depend on.
    pub(super) fn shared_key(&self, id: MonitorId) -> u128 {
        self.all[id.0 as usize].keys.shared
    }

    /// Returns the properties violated so far, in scenario order.
    pub(super) fn violated(&self, id: MonitorId) -> &[&'static str] {
        &self.all[id.0 as usize].violated
    }

    /// The properties that were exercised on some path.
    pub(super) fn exercised(&self) -> &BTreeSet<&'static str> {
        &self.exercised
    }

    pub(super) fn undecided(&self) -> &BTreeMap<&'static str, String> {
        &self.undecided
    }

    /// Estimates the memory use, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        const CHECKER_BYTES: usize = 768;
        (self.all.len() * self.all[0].checkers.len() * CHECKER_BYTES) as u64
    }
}

/// Clones a checker with its state.
fn fork(checker: &dyn Checker) -> Box<dyn Checker> {
    checker.fork().expect("monitors keep only forkable checkers")
}

/// Returns a checker's results for a path that ends in its current state.
fn results_so_far(checker: &dyn Checker) -> Vec<CheckResult> {
    fork(checker).finish(&EndOfRun { end: &PATH_END, waiting: &[], history: &[] })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::{assets::SCENARIOS, ids::ClientId, text::source::EditedText},
        engine::events::operations::{OpOutcome, Operation},
        scenario::{load::load, registry::Registry},
    };

    #[test]
    fn read_completed_on_one_path_is_still_checked_on_another() {
        let text = EditedText::new(SCENARIOS.get("quorum/small_register.ron").unwrap());
        let plan = load(&Registry::built_in(), "small", &text).expect("the scenario is valid");
        let mut monitors = Monitors::new(plan.checkers(), ModelMode::default());
        let write = OpId(1);
        let read = OpId(2);
        let invoke = |op, what| {
            (
                SignalSource::Invoked(op, NodeId(0)),
                SignalKind::Invoked(op, ClientId(op.0 as u16), what),
            )
        };
        let end = |op, value| {
            (SignalSource::Responded(op, 0), SignalKind::Ended(op, OpOutcome::Ok(value)))
        };
        let writes = invoke(write, Operation::Write { key: 0, value: 1 });
        let reads = invoke(read, Operation::Read { key: 0 });
        let mut walk = |path: [(SignalSource, SignalKind); 4]| {
            let step = |at, (source, what)| monitors.advance(at, source, &[what]);
            let last = path.into_iter().fold(MonitorId::default(), step);
            monitors.violated(last).to_vec()
        };
        assert!(walk([reads, end(read, Some(0)), writes, end(write, None)]).is_empty());
        assert_eq!(walk([writes, end(write, None), reads, end(read, Some(0))]), ["linearizable"]);
    }
}
