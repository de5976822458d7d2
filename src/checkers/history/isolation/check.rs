//! The isolation checker: a level holds if some version order makes its dependency graph acyclic.
//!
//! ```text
//!   direct anomalies? ──▶ edges ──▶ cycles? ──none──▶ holds
//!                           ▲         │ lists: the order is known ─────────────────▶ violated
//!                           │         │ otherwise: search for an order, in windows for a long log
//!                           └─ found ─┘         └──none exists──▶ minimize the set ──▶ violated
//! ```
//!
//! The reported anomaly is that of the weakest violated level.

use super::{
    Isolation, IsolationVerdict, Level,
    dependency_graph::{DependencyGraph, VersionOrders, marked, uses_version_orders},
    log::{Access, NONE, ObjectKind, TransactionLog, TransactionOutcome},
    polygraph::CommitOrderPrefix,
    proof::{Anomaly, cycle_proof, read_anomaly_proof},
    read_anomalies,
    search::{Budget, OrderOutcome, RealTimeMode, STEPS_PER_STATE, find_order},
    visibility,
    windows::{PassOutcome, WindowedSearch},
};
use crate::base::order::Order as _;
use crate::{checkers::history::STATES_MAX, checkers::support::verdicts::pluralize};

/// Checks a transaction log against an isolation level.
pub fn check_isolation(log: &TransactionLog, level: Level) -> IsolationResult {
    check_level(log, level.into(), STATES_MAX)
}

/// The result of checking one isolation level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsolationResult {
    pub ruling: IsolationVerdict,
    /// The number of reads that could have violated the level.
    pub exercised: u64,
    /// A short summary of the check's coverage.
    pub note: String,
    /// The weakest level that is known to be violated. The reported anomaly belongs to it.
    pub(crate) weakest_violated: Option<Isolation>,
}

/// Checks a transaction log against a level. Each search visits at most `states_max` states.
pub(crate) fn check_level(
    log: &TransactionLog,
    level: Isolation,
    states_max: u64,
) -> IsolationResult {
    let included = known_committed(log);
    let exercised = count_exercised(log, &included);
    let committed = marked(&included).count();
    let mut note = format!(
        "{}, {} checked",
        pluralize(committed as u64, "transaction", "transactions"),
        pluralize(exercised, "read", "reads")
    );
    let steps_max = states_max.saturating_mul(STEPS_PER_STATE);
    let checker = IsolationChecker { log, included, steps_max };
    let mut ruling = checker.verdict(level);
    let mut weakest_violated = None;
    if matches!(ruling, IsolationVerdict::Violated(_)) {
        let mut strongest_held = None;
        weakest_violated = Some(level);
        for weaker in level.weaker() {
            match checker.verdict(weaker) {
                IsolationVerdict::Holds => strongest_held = Some(weaker),
                violated @ IsolationVerdict::Violated(_) => {
                    (ruling, weakest_violated) = (violated, Some(weaker));
                    break;
                }
                IsolationVerdict::Unknown(_) | IsolationVerdict::NotExercised => {}
            }
        }
        if let Some(strongest_held) = strongest_held {
            note = format!("{note}; {} holds", strongest_held.name());
        }
    } else if exercised == 0 && ruling == IsolationVerdict::Holds {
        ruling = IsolationVerdict::NotExercised;
    }
    IsolationResult { ruling, exercised, note, weakest_violated }
}

/// Marks the transactions known to have committed: acknowledged ones, and indeterminate ones whose
/// writes an acknowledged transaction read.
fn known_committed(log: &TransactionLog) -> Vec<bool> {
    let committed = |transaction: &super::log::Transaction| {
        transaction.outcome == TransactionOutcome::Committed
    };
    let mut included: Vec<bool> = log.transactions.iter().map(committed).collect();
    for version in read_versions(log) {
        let writer = log.versions[version as usize].writer;
        if writer != NONE
            && log.transactions[writer as usize].outcome == TransactionOutcome::Unknown
        {
            included[writer as usize] = true;
        }
    }
    included
}

fn read_versions(log: &TransactionLog) -> impl Iterator<Item = u32> {
    let of_lists = log.objects.iter().flat_map(|object| object.longest.iter().copied());
    let of_registers = log.accesses.iter().filter_map(|access| match *access {
        Access::Read { version, .. } if version != NONE => Some(version),
        _ => None,
    });
    of_lists.chain(of_registers)
}

/// Counts the reads of objects that are written at least once.
fn count_exercised(log: &TransactionLog, included: &[bool]) -> u64 {
    let mut is_written = vec![false; log.objects.len()];
    for version in &log.versions {
        is_written[version.object as usize] |= version.writer != NONE;
    }
    let reads = |txn: u32| {
        let is_read = |access: &&Access| match **access {
            Access::List { object, .. } | Access::Read { object, .. } => {
                is_written[object as usize]
            }
            Access::Write(_) => false,
        };
        log.accesses_of(txn).iter().filter(is_read).count() as u64
    };
    marked(included).map(reads).sum()
}

/// Window sizes, in transactions. The larger is tried if the smaller is inconclusive.
const WINDOW_SIZES: [usize; 2] = [512, 4_096];

/// Maximum number of strongly connected components searched for a violation that spans windows.
const COMPONENTS_MAX: usize = 64;

/// The steps after which an attempt to minimize a counterexample stops guessing.
const SHRINK_STEPS_MAX: u64 = 20_000_000;

/// Returns the isolation level to search for, and how strictly the order must respect real time.
fn search_mode(level: Isolation) -> (Isolation, RealTimeMode) {
    let is_strict = level == Isolation::StrictSerializable;
    (level, if is_strict { RealTimeMode::Enforced } else { RealTimeMode::Ignored })
}

/// Explains an unknown verdict and how to record a more informative history.
fn undecided_message(log: &TransactionLog, count: usize) -> String {
    let advice = match log.kind {
        ObjectKind::RwRegister => {
            "make each transaction read a key before overwriting it, or use lists (list-append), \
             which reveal the order"
        }
        ObjectKind::ListAppend => "read each list once more at the end",
    };
    let transactions = pluralize(count as u64, "transaction", "transactions");
    format!("the log leaves the order of versions open for {transactions}: {advice}")
}

struct IsolationChecker<'l> {
    log: &'l TransactionLog,
    included: Vec<bool>,
    /// The limit of each search, and of all attempts to minimize one counterexample.
    steps_max: u64,
}

impl IsolationChecker<'_> {
    fn budget(&self, guessing: u64) -> Budget {
        Budget { remaining: self.steps_max, guessing }
    }

    fn verdict(&self, level: Isolation) -> IsolationVerdict {
        let log = self.log;
        if let Some(version) = read_versions(log).find(|v| log.versions[*v as usize].is_ambiguous) {
            let version = log.versions[version as usize];
            let key = log.names.text(log.objects[version.object as usize].key);
            let value = log.names.text(version.value);
            let reason = "which of them a read has seen is not known. Let every write have a value of its own: \
                       a balance with the number of its transfer, such as \"100 after 7\"";
            return IsolationVerdict::Unknown(format!(
                "{key} held {value} more than once, and {reason}"
            ));
        }
        if let Some(anomaly) = read_anomalies::find_first(log, &self.included, level) {
            return IsolationVerdict::Violated(Box::new(read_anomaly_proof(log, anomaly)));
        }
        let mut orders =
            if uses_version_orders(log, level) { self.guess_version_orders() } else { Vec::new() };
        let is_known = match log.kind {
            ObjectKind::ListAppend => !level.has_two_points(),
            ObjectKind::RwRegister => log.is_ordered || !level.has_anti_dependencies(),
        };
        let graph = DependencyGraph::new(log, &self.included, &orders, level);
        let components = graph.cyclic_components();
        if components.is_empty() {
            return match level {
                Isolation::ReadAtomic => visibility::read_atomic(log, &self.included, graph),
                Isolation::Causal => visibility::causal(log, &self.included, graph, self.steps_max),
                _ => IsolationVerdict::Holds,
            };
        }
        if is_known {
            return IsolationVerdict::Violated(Box::new(cycle_proof(log, &graph, &components)));
        }
        drop(graph);
        let all: Vec<u32> = marked(&self.included).collect();
        let undecided = undecided_message(log, all.len());
        if all.len() > WINDOW_SIZES[0]
            && let Some(ruling) = self.check_in_windows(&mut orders, level)
        {
            return ruling;
        }
        let mut budget = self.budget(self.steps_max);
        match self.find_commit_order(&all, level, &mut budget) {
            OrderOutcome::Order(found) => apply_commit_order(log, &mut orders, &found),
            OrderOutcome::NoOrder => {
                return IsolationVerdict::Violated(Box::new(self.minimize(all, &orders, level)));
            }
            OrderOutcome::GaveUp if budget.remaining == 0 => {
                let states = self.steps_max / STEPS_PER_STATE;
                return IsolationVerdict::Unknown(format!(
                    "the search reached its limit (--states {states}); {undecided}"
                ));
            }
            OrderOutcome::GaveUp => return IsolationVerdict::Unknown(undecided),
        }
        if self.cyclic_components(&orders, level).is_empty() {
            IsolationVerdict::Holds
        } else {
            IsolationVerdict::Unknown(undecided)
        }
    }

    /// Checks a long history in sliding windows, then searches the remaining dependency cycles.
    /// Returns `None` if inconclusive.
    fn check_in_windows(
        &self,
        orders: &mut VersionOrders,
        level: Isolation,
    ) -> Option<IsolationVerdict> {
        let windows = WindowedSearch::new(self.log, &self.included);
        let has_no_order = |set: &Vec<u32>| {
            matches!(
                find_order(self.log, set, search_mode(level), &mut self.budget(SHRINK_STEPS_MAX)),
                OrderOutcome::NoOrder
            )
        };
        for size in WINDOW_SIZES {
            let violating = match windows.pass(search_mode(level), size, self.steps_max) {
                PassOutcome::Violated(set) => Some(set),
                PassOutcome::Order(found) => {
                    apply_commit_order(self.log, orders, &found);
                    let components = self.cyclic_components(orders, level);
                    if components.is_empty() {
                        return Some(IsolationVerdict::Holds);
                    }
                    let smallest = components.iter().take(COMPONENTS_MAX);
                    smallest
                        .map(|component| {
                            windows.with_neighbours(component, CommitOrderPrefix::EMPTY)
                        })
                        .find(has_no_order)
                }
            };
            if let Some(set) = violating {
                return Some(IsolationVerdict::Violated(Box::new(
                    self.minimize(set, orders, level),
                )));
            }
        }
        None
    }

    /// Searches for a commit order. Orders that respect real time or sessions are tried first: they
    /// are faster to find, and satisfy the levels that do not require it.
    fn find_commit_order(
        &self,
        set: &[u32],
        level: Isolation,
        budget: &mut Budget,
    ) -> OrderOutcome {
        let serial = Isolation::StrongSessionSerializable;
        let snapshot = level.has_two_points().then_some(Isolation::StrongSessionSnapshotIsolation);
        let stricter = [
            Some((serial, RealTimeMode::Enforced)),
            snapshot.map(|snapshot| (snapshot, RealTimeMode::Enforced)),
            Some((snapshot.unwrap_or(serial), RealTimeMode::Ignored))
                .filter(|mode| mode.0 != level),
        ];
        for mode in
            stricter.into_iter().flatten().filter(|_| level != Isolation::StrictSerializable)
        {
            let found = find_order(self.log, set, mode, &mut self.budget(self.steps_max / 4));
            if matches!(found, OrderOutcome::Order(_)) {
                return found;
            }
        }
        find_order(self.log, set, search_mode(level), budget)
    }

    /// Returns the transactions of each cyclic component under `orders`, smallest first.
    fn cyclic_components(&self, orders: &VersionOrders, level: Isolation) -> Vec<Vec<u32>> {
        let graph = DependencyGraph::new(self.log, &self.included, orders, level);
        let transactions_of = |component: &Vec<u32>| {
            component.iter().filter_map(|node| graph.transaction(*node)).collect()
        };
        let mut components: Vec<Vec<u32>> =
            graph.cyclic_components().iter().map(transactions_of).collect();
        components.order_by_key(Vec::len);
        components
    }

    /// Guesses version orders: observed list prefixes first, then by transaction completion.
    fn guess_version_orders(&self) -> VersionOrders {
        let log = self.log;
        let mut orders: VersionOrders =
            log.objects.iter().map(|object| object.longest[..].into()).collect();
        let mut is_known = vec![false; log.versions.len()];
        orders.iter().flatten().for_each(|version| is_known[*version as usize] = true);
        let end = |txn: &u32| {
            let writer = &log.transactions[*txn as usize];
            (writer.ended.unwrap_or(writer.invoked).rank, *txn)
        };
        let mut writers: Vec<u32> = marked(&self.included).collect();
        writers.order_by_key(end);
        for access in writers.iter().flat_map(|txn| log.accesses_of(*txn)) {
            let Access::Write(version) = *access else { continue };
            if !std::mem::replace(&mut is_known[version as usize], true) {
                orders[log.versions[version as usize].object as usize].push(version);
            }
        }
        orders
    }

    /// Minimizes a violating set of transactions by removing ever smaller chunks, and builds its
    /// proof.
    fn minimize(&self, mut set: Vec<u32>, orders: &VersionOrders, level: Isolation) -> Anomaly {
        let mut chunk = set.len().div_ceil(2);
        let mut budget = self.budget(SHRINK_STEPS_MAX);
        while budget.remaining > 0 {
            let mut from = 0;
            let before = set.len();
            while from < set.len() && budget.remaining > 0 {
                let to = (from + chunk).min(set.len());
                let smaller = [&set[..from], &set[to..]].concat();
                if matches!(
                    find_order(self.log, &smaller, search_mode(level), &mut budget),
                    OrderOutcome::NoOrder
                ) {
                    set = smaller;
                } else {
                    from = to;
                }
            }
            if chunk == 1 && set.len() == before {
                break;
            }
            chunk = chunk.div_ceil(2);
        }
        let mut included = vec![false; self.included.len()];
        set.iter().for_each(|txn| included[*txn as usize] = true);
        let orders = self.best_version_orders(&set, &included, orders, level);
        let graph = DependencyGraph::new(self.log, &included, &orders, level);
        let mut anomaly = cycle_proof(self.log, &graph, &graph.cyclic_components());
        anomaly.sentence += ", and every other version order also violates the level";
        anomaly
    }

    /// Picks version orders that satisfy the strongest possible weaker level, so that the reported
    /// anomaly is specific to `level`.
    fn best_version_orders(
        &self,
        set: &[u32],
        included: &[bool],
        orders: &VersionOrders,
        level: Isolation,
    ) -> VersionOrders {
        let weaker = [Isolation::Serializable, Isolation::SnapshotIsolation].into_iter();
        let found = weaker.filter(|weaker| *weaker < level).find_map(|weaker| {
            find_order(self.log, set, search_mode(weaker), &mut self.budget(SHRINK_STEPS_MAX))
                .into_order()
        });
        let mut orders = orders.clone();
        let found = found.unwrap_or_else(|| {
            DependencyGraph::new(self.log, included, &orders, Isolation::ReadCommitted)
                .topological_order(set)
        });
        apply_commit_order(self.log, &mut orders, &found);
        orders
    }
}

/// Reorders each object's versions, beyond its known prefix, to match a commit order.
fn apply_commit_order(log: &TransactionLog, orders: &mut VersionOrders, found: &[u32]) {
    let mut positions: Vec<(u32, u32)> = found.iter().copied().zip(0..).collect();
    positions.sort_unstable();
    let position = |version: u32| {
        let writer = log.versions[version as usize].writer;
        positions.binary_search_by_key(&writer, |(txn, _)| *txn).ok().map(|at| positions[at].1)
    };
    for (object, order) in log.objects.iter().zip(orders) {
        let rest = &mut order[object.longest.len()..];
        let at: Vec<usize> = (0..rest.len()).filter(|at| position(rest[*at]).is_some()).collect();
        let mut moved: Vec<u32> = at.iter().map(|at| rest[*at]).collect();
        moved.order_by_key(|version| position(*version));
        at.iter().zip(moved).for_each(|(at, version)| rest[*at] = version);
    }
}
