//! Checks that replicas converge and that they retain acknowledged writes.
//!
//! ```text
//!   r1   holds 7 ────────────────────── 9        agree: ∀ replicas up in the end, faults over:
//!   r2   holds 7 ─────╳ crash   boot ── 7               held(r1, key) = held(r2, key)
//!
//!   k1   ├─write 9─┤ ok                          keep: ok(w) ⇒ at the end some replica stores w, or
//!   k2               ├─write 7─┤                       a write that did not complete before w began
//! ```
//!
//! Sources: agreement is eventual consistency (Vogels 2009), checked on replica state; retention is
//! the D of ACID (Härder & Reuter 1983) for a register that can be overwritten. An acknowledged
//! write may be replaced only by a concurrent or later one. If an earlier value survives instead,
//! the write is lost, whatever the timestamps say.
//!
//! Other checks use client reads, which sample only one replica and key at a time. This check
//! inspects the replicas directly, and allows them to store siblings.
//!
//! A write may disappear if a delete of its register was concurrent or later. An empty register
//! holds 0, so it retains a write of 0.
//!
//! A register's replicas are the nodes on which the protocol places it, and any others that have
//! reported it. Those that are down, or that the quiet tail did not repair, are not compared. A node
//! from which the protocol has moved the register is no replica of it.
//!
//! Without a declared placement, agreement is unknown if a likely replica never reported a register.
//!
//! Limits: without a placement, registers that all lack equally many replicas look like shards.
//! A crashed node retains its values unless it is down for good. A stored value is attributed to
//! its latest write.

use crate::{
    base::table::{DenseMap, PagedMap},
    checkers::{
        Finding, FindingKind, Verdict,
        prelude::*,
        support::{
            deadline::{Deadline, changed_register, with_deadlines},
            evidence::{self, IndexedSignal, ensure, resolve_citations},
            grace_period::{self, GracePeriod},
            verdicts::{ByNode, check_result, liveness_result, pluralize, signal_order},
            wording::{format_siblings, witness},
        },
        trackers::homes::{Home, HomeTracker},
    },
    vocabulary::sentences::describe_key,
};
use std::sync::Arc;

const AGREE: &str = "replicas_agree";
const KEEP: &str = "replicas_keep";

/// The registry entry of the check that replicas converge.
pub(crate) const AGREE_ENTRY: CheckEntry = CheckEntry {
    name: "ReplicasAgree",
    properties: &[PropertyInfo {
        name: AGREE,
        demands: "all replicas of a register store the same value, at most `within` after its \
                  last change and after the end of faults",
        exercised_by: "registers stored by at least two replicas",
        source: "Vogels 2009, Eventually Consistent, checked on replica state",
    }],
    build: |text, named, catalog| {
        with_deadlines(DEADLINES, text, named, || {
            let grace = GracePeriod::new(named.decode(text)?);
            Ok(Box::new(ReplicaStateChecker::new(ReplicaProperty::Agreement, grace, catalog)))
        })
    },
};

const DEADLINES: &[Deadline] = &[Deadline::after(AGREE, changed_register)];

/// The registry entry of the check that acknowledged writes are retained.
pub(crate) const KEEP_ENTRY: CheckEntry = CheckEntry {
    name: "ReplicasKeep",
    properties: &[PropertyInfo {
        name: KEEP,
        demands: "at the end of the run, an acknowledged write is still stored, or was replaced by \
                  a concurrent or later write",
        exercised_by: "acknowledged writes followed by another write to their register, a restart, \
                       or the permanent loss of a node",
        source: "Haerder & Reuter 1983, Principles of Transaction-Oriented Database Recovery",
    }],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        let grace = GracePeriod::new(grace_period::Settings::default());
        Ok(Box::new(ReplicaStateChecker::new(ReplicaProperty::Retention, grace, catalog)))
    },
};

/// The property to check. A protocol may guarantee either one without the other.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReplicaProperty {
    Agreement,
    Retention,
}

struct ReplicaStateChecker {
    checked: ReplicaProperty,
    grace: GracePeriod,
    catalog: Arc<Catalog>,
    faults: FaultStatus,
    nodes: ByNode<Replica>,
    homes: HomeTracker,
    writes: DenseMap<OpId, ClientWrite>,
    /// The key of each delete, and the time of its acknowledgement if any.
    deletes: Table<OpId, (u32, Option<Time>)>,
    last_restart: Option<Signal>,
}

/// The current register values of one node.
#[derive(Default)]
struct Replica {
    down: bool,
    booted: Option<Signal>,
    /// The values of each register; empty if they were deleted or lost.
    registers: Table<u32, List<(i64, Signal)>>,
    /// The checker event at which the node deleted each register that is now empty.
    emptied: PagedMap<u32, Signal>,
}

/// A write as observed by its client.
struct ClientWrite {
    key: u32,
    value: i64,
    invoked: Signal,
    acked: Option<Signal>,
}

impl Checker for ReplicaStateChecker {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        for replica in self.nodes.iter_mut() {
            (replica.down, replica.booted) = (false, None);
            replica.registers.clear();
            replica.emptied.clear();
        }
        self.homes.reset();
        self.writes.clear();
        self.deletes.clear();
        self.last_restart = None;
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        match signal.what {
            SignalKind::Stated(node, Fact::Holds { key, value, beside })
            | SignalKind::Replayed(node, Fact::Holds { key, value, beside }) => {
                let replica = self.nodes.of(node);
                replica.emptied.remove(&key);
                let values = replica.registers.entry_or_default(key);
                if beside == 0 {
                    values.clear();
                }
                values.push((value, *signal));
            }
            SignalKind::Stated(node, Fact::Lacks { key })
            | SignalKind::Replayed(node, Fact::Lacks { key }) => {
                let replica = self.nodes.of(node);
                replica.registers.entry_or_default(key).clear();
                replica.emptied.insert(key, *signal);
            }
            SignalKind::Stated(_, Fact::Own { .. }) => self.homes.on_signal(signal),
            SignalKind::Crashed(node) => self.nodes.of(node).down = true,
            SignalKind::Booted(node) => {
                let replica = self.nodes.of(node);
                (replica.down, replica.booted) = (false, Some(*signal));
                replica.registers.values_mut().for_each(List::clear);
                replica.emptied.clear();
                self.last_restart = Some(*signal);
            }
            SignalKind::Invoked(op, _, Operation::Write { key, value }) => {
                self.writes.insert(op, ClientWrite { key, value, invoked: *signal, acked: None });
            }
            SignalKind::Invoked(op, _, Operation::Delete { key }) => {
                self.deletes.insert(op, (key, None));
            }
            SignalKind::Ended(op, OpOutcome::Ok(_)) => {
                if let Some(write) = self.writes.get_mut(&op) {
                    write.acked = Some(*signal);
                }
                if let Some((_, acked)) = self.deletes.get_mut(&op) {
                    *acked = Some(signal.at);
                }
            }
            _ => {}
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.grace.finish(&self.faults, finish);
        vec![match self.checked {
            ReplicaProperty::Agreement => self.check_agreement(finish),
            ReplicaProperty::Retention => self.check_retention(),
        }]
    }

    fn eventual(&self) -> &'static [&'static str] {
        match self.checked {
            ReplicaProperty::Agreement => &[AGREE],
            ReplicaProperty::Retention => &[],
        }
    }

    fn finding(&self, _: &str, _: &Witness) -> Finding {
        Finding::of_kind(FindingKind::Unfinished)
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let cited = resolve_citations(witness, signals)?;
        match (property, self.checked) {
            (AGREE, ReplicaProperty::Agreement) => {
                verify_disagreement(&cited, signals, &self.grace, &self.catalog)
            }
            (KEEP, ReplicaProperty::Retention) => verify_lost_write(&cited, signals, &self.catalog),
            _ => evidence::no_such_property(property),
        }
    }
}

// Checking.

impl ReplicaStateChecker {
    fn new(checked: ReplicaProperty, grace: GracePeriod, catalog: &Arc<Catalog>) -> Self {
        // A node that a log only lists in its header may still be a replica.
        let mut nodes = ByNode::<Replica>::default();
        nodes.of(NodeId(catalog.nodes.len().saturating_sub(1) as u16));
        Self {
            checked,
            grace,
            catalog: Arc::clone(catalog),
            faults: FaultStatus::default(),
            nodes,
            homes: HomeTracker::default(),
            writes: DenseMap::new(),
            deletes: Table::new(),
            last_restart: None,
        }
    }

    fn healthy(&self) -> impl Iterator<Item = (NodeId, &Replica)> {
        let nodes = self.nodes.iter();
        nodes.filter(|(node, replica)| !replica.down && !self.faults.is_left_faulty(*node))
    }

    fn check_agreement(&self, finish: &EndOfRun<'_>) -> CheckResult {
        // A register that only a faulty node has reported is empty on all others, and proves nothing.
        let mut keys: List<u32> =
            self.healthy().flat_map(|(_, replica)| replica.registers.keys().copied()).collect();
        keys.sort_unstable();
        keys.dedup();
        let mut compared = 0;
        let mut violation = None;
        for &key in &keys {
            let mut replicas = self.healthy().filter(|(node, replica)| {
                is_replica(
                    self.homes.home(&self.catalog, *node, key),
                    replica.registers.contains_key(&key),
                ) && self.grace.is_due(replica.last_changed_at(key))
            });
            let Some(first) = replicas.next() else { continue };
            let mut others = replicas.peekable();
            compared += u64::from(others.peek().is_some());
            if violation.is_none() {
                let other = others.find(|(_, other)| !first.1.agrees_with(other, key));
                violation = other.map(|other| self.disagreement(key, [first, other]));
            }
        }
        let mut note = pluralize(compared, "key", "keys") + " compared across replicas";
        for node in self.faults.left_faulty().iter() {
            note = note + ", without the unrepaired " + self.catalog.node(node);
        }
        let mut result =
            liveness_result(AGREE, (&self.faults, finish), violation, (compared, note));
        if result.verdict == Verdict::Holds
            && self.catalog.placement.is_none()
            && let Some(reason) = self.unreported_register(&keys)
        {
            result.verdict = Verdict::Unknown(reason);
        }
        result
    }

    /// Describes a likely replica that never reported one of `keys`: a node with a holder's role that
    /// reports no register at all, or any such node if another register has more replicas.
    fn unreported_register(&self, keys: &[u32]) -> Option<String> {
        let copies =
            |key: &u32| self.nodes.iter().filter(|(_, it)| it.registers.contains_key(key)).count();
        let copies_max = keys.iter().map(copies).max()?;
        let role = |node: NodeId| self.catalog.role_of.get(usize::from(node.0));
        keys.iter().find_map(|&key| {
            let due =
                || self.healthy().filter(|(_, it)| self.grace.is_due(it.last_changed_at(key)));
            let (holder, _) = due().find(|(_, it)| !it.agrees_with(&Replica::default(), key))?;
            let is_short = copies(&key) < copies_max;
            let (node, _) = due().find(|(node, it)| {
                role(*node) == role(holder)
                    && !it.registers.contains_key(&key)
                    && (is_short || it.registers.is_empty())
            })?;
            let [node, holder] = [node, holder].map(|it| self.catalog.node(it));
            Some(format!(
                "{node} never reported {}, which {holder} holds: violated if {node} is its \
                 replica; declare the nodes' roles or, in a log's header, `ring_nodes`",
                describe_key(&self.catalog, key)
            ))
        })
    }

    fn check_retention(&self) -> CheckResult {
        let acked = self.writes.values().filter_map(|write| Some((write, write.acked?)));
        let mut exercised = 0;
        let mut violation = None;
        let mut latest = Table::new();
        for write in self.writes.values() {
            let known = latest.or_insert_with(write.key, || signal_order(&write.invoked));
            if *known < signal_order(&write.invoked) {
                *known = signal_order(&write.invoked);
            }
        }
        // The time until which a delete of each key may have taken effect.
        let mut deleted_until = PagedMap::new();
        for &(key, acked) in self.deletes.values() {
            let until: &mut Time = deleted_until.or_insert_with(key, || Time::ZERO);
            *until = acked.unwrap_or(Time::MAX).max(*until);
        }
        let mut writers = Table::new();
        let is_any_gone = self.nodes.iter().any(|(_, replica)| self.is_gone(replica));
        for (write, acked) in acked {
            let overwritten = latest[&write.key] > signal_order(&write.invoked);
            let booted = self.last_restart.is_some_and(|boot| boot.at >= acked.at);
            exercised += u64::from(overwritten || booted || is_any_gone);
            let may_be_deleted =
                deleted_until.get(&write.key).is_some_and(|until| *until >= write.invoked.at);
            if violation.is_none() && !may_be_deleted {
                violation = self.loss(write, acked, &mut writers);
            }
        }
        check_result(
            KEEP,
            violation,
            exercised,
            pluralize(exercised, "acknowledged write", "acknowledged writes")
                + " at risk from a later write to the key or from a crash",
        )
    }

    fn is_gone(&self, replica: &Replica) -> bool {
        replica.down && self.faults.are_crashes_final()
    }

    /// Returns the last write of this key and value to end; an unacknowledged write counts as last.
    fn last_write_of(&self, name: (u32, i64)) -> Option<&ClientWrite> {
        let writes = self.writes.values().filter(|write| (write.key, write.value) == name);
        writes.max_by_key(|write| write.acked.map_or(Time::MAX, |acked| acked.at))
    }

    fn loss<'w>(
        &'w self,
        write: &ClientWrite,
        acked: Signal,
        writers: &mut Table<(u32, i64), Option<&'w ClientWrite>>,
    ) -> Option<Witness> {
        let mut older = Vec::new();
        let survives = |(node, replica): &(NodeId, &Replica)| {
            !self.is_gone(replica)
                && self.homes.home(&self.catalog, *node, write.key) != Home::Former
        };
        for (_, replica) in self.nodes.iter().filter(survives) {
            for (value, _) in replica.registers.get(&write.key).into_iter().flatten() {
                let name = (write.key, *value);
                let find = || self.last_write_of(name);
                let other = (*writers.or_insert_with(name, find))?; // Unknown writer: no loss.
                let before = other.acked.filter(|end| end.at < write.invoked.at);
                older.push((*value, before?)); // Otherwise it may be the later write.
            }
        }
        let mut surviving = self.nodes.iter().filter(survives);
        if (older.is_empty()
            || surviving.any(|(_, replica)| replica.emptied.contains_key(&write.key)))
            && let Some(zero) =
                *writers.or_insert_with((write.key, 0), || self.last_write_of((write.key, 0)))
            && zero.acked.is_none_or(|end| end.at >= write.invoked.at)
        {
            return None;
        }
        older.sort_by_key(|(value, _)| *value);
        older.dedup_by_key(|(value, _)| *value);
        let ClientWrite { key, value, .. } = *write;
        let description =
            format!("the write of {value} to key {key} was acknowledged at {}", acked.at);
        let values: Vec<i64> = older.iter().map(|(value, _)| *value).collect();
        let message = match values.as_slice() {
            [] => format!("{description}, but at the end of the run no replica stores a value"),
            values => {
                let values = format_siblings(values);
                format!(
                    "{description}, but at the end of the run the key holds {values}, written \
                     earlier"
                )
            }
        };
        let cited = [write.invoked, acked].into_iter().chain(older.into_iter().map(|(_, end)| end));
        Some(witness(message, &cited.collect::<Vec<_>>()))
    }

    // Witness construction.

    fn disagreement(&self, key: u32, pair: [(NodeId, &Replica); 2]) -> Witness {
        let descriptions = pair.map(|(node, replica)| {
            format!("{} holds {}", self.catalog.node(node), format_siblings(&replica.values(key)))
        });
        let of = |replica: &Replica| {
            let stored: Vec<Signal> = replica
                .registers
                .get(&key)
                .into_iter()
                .flatten()
                .map(|(_, signal)| *signal)
                .collect();
            let emptied = replica.emptied.get(&key).copied().or(replica.booted);
            if stored.is_empty() { emptied.into_iter().collect() } else { stored }
        };
        let cited: Vec<Signal> = pair.iter().flat_map(|(_, replica)| of(replica)).collect();
        let contents = descriptions.join(", but ");
        let key = describe_key(&self.catalog, key);
        witness(format!("{key} differs at the end of the run: {contents}"), &cited)
    }
}

impl Replica {
    /// Returns the time of the register's last change or the node's last restart.
    fn last_changed_at(&self, key: u32) -> Time {
        let stored = self.registers.get(&key).into_iter().flatten();
        let emptied = self.emptied.get(&key).into_iter().chain(self.booted.as_ref());
        let signals = stored.map(|(_, signal)| signal).chain(emptied);
        signals.map(|signal| signal.at).max().unwrap_or(Time::ZERO)
    }

    /// A register that was neither written nor deleted holds 0, like one that was rolled back.
    fn agrees_with(&self, other: &Self, key: u32) -> bool {
        let ours = self.values(key);
        let theirs = other.values(key);
        match (&ours[..], &theirs[..]) {
            ([], [0]) => !self.emptied.contains_key(&key),
            ([0], []) => !other.emptied.contains_key(&key),
            _ => ours == theirs,
        }
    }

    fn values(&self, key: u32) -> List<i64> {
        let stored = self.registers.get(&key).into_iter().flatten();
        let mut values: List<i64> = stored.map(|(value, _)| *value).collect();
        values.sort_unstable();
        values
    }
}

fn is_replica(home: Home, has_reported: bool) -> bool {
    home == Home::Current || (home == Home::Never && has_reported)
}

// Witness recheck.

fn sorted_values(signals: &[Signal], node: NodeId, key: u32) -> Vec<i64> {
    let stored = evidence::final_values(signals, node, key);
    let mut values: Vec<i64> = stored.into_iter().map(|(_, value)| value).collect();
    values.sort_unstable();
    values
}

/// Returns whether the checker event is a new, not replayed, fact about the node's register.
fn reports_register(what: &SignalKind, node: NodeId, key: u32) -> bool {
    match *what {
        SignalKind::Stated(at, Fact::Holds { key: of, .. } | Fact::Lacks { key: of }) => {
            at == node && of == key
        }
        _ => false,
    }
}

fn verify_disagreement(
    cited: &[IndexedSignal],
    signals: &[Signal],
    grace: &GracePeriod,
    catalog: &Catalog,
) -> Result<(), String> {
    ensure(evidence::faults_ended(signals), "faults were never over")?;
    let mut nodes: Vec<NodeId> =
        cited.iter().filter_map(|(_, signal)| evidence::node_of(&signal.what)).collect();
    nodes.sort();
    nodes.dedup();
    let [one, other] = nodes.as_slice() else { return Err("two nodes are needed".to_owned()) };
    let key = cited.iter().find_map(|(_, signal)| match signal.what {
        SignalKind::Stated(_, Fact::Holds { key, .. })
        | SignalKind::Replayed(_, Fact::Holds { key, .. }) => Some(key),
        _ => None, // Two empty registers agree.
    });
    let Some(key) = key else { return Err("no register is cited".to_owned()) };
    for node in [*one, *other] {
        ensure(evidence::is_healthy(signals, node), "a node is down or faulty")?;
        let ever = signals.iter().any(|signal| reports_register(&signal.what, node, key));
        let home = HomeTracker::of(signals).home(catalog, node, key);
        ensure(is_replica(home, ever), "a node is not a replica of the register")?;
        let changes = |what: &SignalKind| match *what {
            SignalKind::Replayed(at, Fact::Holds { key: of, .. } | Fact::Lacks { key: of }) => {
                at == node && of == key
            }
            SignalKind::Booted(at) => at == node,
            _ => reports_register(what, node, key),
        };
        let mut changes = signals.iter().filter(|signal| changes(&signal.what));
        ensure(changes.all(|signal| grace.is_due(signal.at)), "a node has time")?;
    }
    ensure(
        sorted_values(signals, *one, key) != sorted_values(signals, *other, key),
        "they hold the same",
    )
}

fn verify_lost_write(
    cited: &[IndexedSignal],
    signals: &[Signal],
    catalog: &Catalog,
) -> Result<(), String> {
    let write = cited.iter().find_map(|(_, signal)| match signal.what {
        SignalKind::Invoked(op, _, Operation::Write { key, value }) => {
            Some((op, key, value, signal.at))
        }
        _ => None,
    });
    let Some((op, key, value, began)) = write else { return Err("no write is cited".to_owned()) };
    let is_done = |signal: &Signal| matches!(signal.what, SignalKind::Ended(of, OpOutcome::Ok(_)) if of == op);
    ensure(cited.iter().any(|(_, signal)| is_done(signal)), "no end of it is cited")?;
    let ended_before = |op: &OpId| {
        let mut before = signals.iter().filter(|signal| signal.at < began);
        before.any(|one| matches!(one.what, SignalKind::Ended(of, OpOutcome::Ok(_)) if of == *op))
    };
    let is_zero_older = writes_of(signals, key, 0).iter().all(ended_before);
    let homes = HomeTracker::of(signals);
    let mut nodes = evidence::surviving_nodes(signals);
    nodes.retain(|node| homes.home(catalog, *node, key) != Home::Former);
    ensure(
        is_zero_older || !is_empty_somewhere(signals, &nodes, key),
        "0 may have been written after it",
    )?;
    for node in nodes {
        for other in sorted_values(signals, node, key) {
            ensure(other != value, "somebody holds it")?;
            let writes = writes_of(signals, key, other);
            let is_older = !writes.is_empty() && writes.iter().all(ended_before);
            ensure(is_older, "what is held may have come after it")?;
        }
    }
    for signal in signals {
        let SignalKind::Invoked(of, _, Operation::Delete { key: other_key }) = signal.what else {
            continue;
        };
        let is_completion = |signal: &Signal| {
            signal.at < began
                && matches!(signal.what, SignalKind::Ended(by, OpOutcome::Ok(_)) if by == of)
        };
        ensure(
            other_key != key || signals.iter().any(is_completion),
            "somebody may have deleted it",
        )?;
    }
    let older = |signal: &Signal| match signal.what {
        SignalKind::Invoked(of, ..) => of == op,
        SignalKind::Ended(of, _) => of == op || signal.at < began,
        _ => false,
    };
    ensure(cited.iter().all(|(_, signal)| older(signal)), "something else is cited")
}

/// Returns whether one of the nodes has deleted the register, or none holds a value in it.
fn is_empty_somewhere(signals: &[Signal], nodes: &[NodeId], key: u32) -> bool {
    let is_empty = |node: &NodeId| sorted_values(signals, *node, key).is_empty();
    let has_emptied = |node: &NodeId| {
        evidence::facts_since_restart(signals, *node).any(|(_, fact)| fact == Fact::Lacks { key })
    };
    nodes.iter().all(is_empty) || nodes.iter().any(|node| is_empty(node) && has_emptied(node))
}

fn writes_of(signals: &[Signal], key: u32, value: i64) -> Vec<OpId> {
    let writes = signals.iter().filter_map(|signal| match signal.what {
        SignalKind::Invoked(op, _, asked) if asked == (Operation::Write { key, value }) => Some(op),
        _ => None,
    });
    writes.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::ids::ClientId, checkers::support::litmus::*, engine::sim::runner::StopReason,
    };

    fn stores_value(node: u16, value: i64) -> SignalKind {
        fact(node, Fact::Holds { key: 5, value, beside: 0 })
    }

    fn stores_sibling(node: u16, value: i64) -> SignalKind {
        fact(node, Fact::Holds { key: 5, value, beside: 1 })
    }

    fn write(op: u32, value: i64) -> SignalKind {
        SignalKind::Invoked(OpId(op), ClientId(0), Operation::Write { key: 5, value })
    }

    #[test]
    fn replicas_agree_once_faults_are_over() {
        let trace = |last| {
            [stores_value(P1, 7), stores_value(P2, 7), stores_value(P1, 9), DISTURBED, HEALED, last]
        };
        legal(AGREE, &trace(stores_value(P2, 9)));
        let message = illegal(AGREE, &trace(stores_value(P2, 8)));
        assert_eq!(message, "key 5 differs at the end of the run: p1 holds 9, but p2 holds 8");
        untested(AGREE, &[stores_value(P1, 7), stores_value(P2, 8), DISTURBED]);
        untested(AGREE, &[stores_value(P1, 7)]);
    }

    #[test]
    fn recent_change_is_within_the_grace_period() {
        let case = |within| CheckCase { settings: within, ..CheckCase::of("ReplicasAgree") };
        let trace = to_timed_signals(&[
            (0, stores_value(P1, 7)),
            (0, stores_value(P2, 7)),
            (10, stores_value(P1, 9)),
        ]);
        case("()").expect_verdict(AGREE, &trace, "violated");
        case("(within: \"990ms\")").expect_verdict(AGREE, &trace, "violated");
        case("(within: \"991ms\")").expect_verdict(AGREE, &trace, "not_exercised");
        let before = [(0, stores_value(P1, 7)), (0, stores_value(P2, 7)), (9, crash(P2))];
        let healed = to_timed_signals(&[&before[..], &[(10, boot(P2)), (10, HEALED)]].concat());
        case("(within: \"990ms\")").expect_verdict(AGREE, &healed, "violated");
        case("(within: \"991ms\")").expect_verdict(AGREE, &healed, "not_exercised");
    }

    #[test]
    fn siblings_are_compared_as_a_set() {
        legal(
            AGREE,
            &[
                stores_value(P1, 7),
                stores_sibling(P1, 8),
                stores_value(P2, 8),
                stores_sibling(P2, 7),
            ],
        );
        illegal(AGREE, &[stores_value(P1, 7), stores_sibling(P1, 8), stores_value(P2, 8)]);
        legal(
            AGREE,
            &[stores_value(P1, 7), stores_sibling(P1, 8), stores_value(P1, 9), stores_value(P2, 9)],
        );
    }

    #[test]
    fn value_lost_in_a_crash_is_no_longer_stored() {
        let trace =
            |last| [stores_value(P1, 7), stores_value(P2, 7), crash(P2), boot(P2), last, HEALED];
        legal(AGREE, &trace(as_replay(stores_value(P2, 7))));
        let message = illegal(AGREE, &trace(DISTURBED));
        assert_eq!(
            message,
            "key 5 differs at the end of the run: p1 holds 7, but p2 holds no value"
        );
        untested(AGREE, &[stores_value(P1, 7), stores_value(P2, 8), crash(P2), HEALED]);
    }

    #[test]
    fn an_acknowledged_write_is_stored_or_overwritten_by_a_possibly_later_one() {
        let trace = |last| [write(1, 7), ack(1), write(2, 8), ack(2), last];
        legal(KEEP, &trace(stores_value(P1, 8)));
        let message = illegal(KEEP, &trace(stores_value(P1, 7)));
        let expected = "the write of 8 to key 5 was acknowledged at 3ms, but at the end of \
                        the run the key holds 7, written earlier";
        assert_eq!(message, expected);
        let concurrent = [write(1, 7), write(2, 8), ack(1), ack(2)];
        for value in [7, 8] {
            legal(KEEP, &[&concurrent[..], &[stores_value(P1, value)]].concat());
        }
        legal(KEEP, &[&trace(stores_value(P1, 7))[..], &[stores_sibling(P1, 8)]].concat());
    }

    #[test]
    fn a_write_stored_only_on_a_lost_disk_is_lost() {
        let trace =
            |survived| [write(1, 7), stores_value(P1, 7), ack(1), crash(P1), boot(P1), survived];
        legal(KEEP, &trace(as_replay(stores_value(P1, 7))));
        let message = illegal(KEEP, &trace(DISTURBED));
        assert!(message.ends_with("at the end of the run no replica stores a value"), "{message}");
        untested(KEEP, &[write(1, 7), stores_value(P1, 7), ack(1), crash(P1)]);
        illegal(KEEP, &[write(1, 7), stores_value(P1, 7), ack(1), crash(P1), HEALED]);
        legal(
            KEEP,
            &[write(1, 7), stores_value(P1, 7), stores_value(P2, 7), ack(1), crash(P1), HEALED],
        );
    }

    #[test]
    fn an_empty_register_retains_a_write_of_zero() {
        let first = [write(1, 7), stores_value(P1, 7), ack(1), write(2, 0), ack(2)];
        illegal(KEEP, &first);
        let SignalKind::Stated(_, Fact::Holds { key, .. }) = first[1] else { unreachable!() };
        legal(KEEP, &[&first[..], &[fact(P1, Fact::Lacks { key })]].concat());
    }

    #[test]
    fn a_stored_value_belongs_to_its_latest_write() {
        let first =
            [write(1, 7), stores_value(P1, 7), ack(1), write(2, 8), stores_value(P1, 8), ack(2)];
        legal(KEEP, &[&first[..], &[write(3, 7), stores_value(P1, 7), ack(3)]].concat());
        illegal(KEEP, &[&first[..], &[write(3, 7), ack(3)]].concat());
    }

    #[test]
    fn a_deleted_register_has_no_value_on_its_replica() {
        let lacks = |node| fact(node, Fact::Lacks { key: 5 });
        legal(AGREE, &[stores_value(P1, 7), stores_value(P2, 7), lacks(P1), lacks(P2)]);
        let message = illegal(AGREE, &[stores_value(P1, 7), stores_value(P2, 7), lacks(P1)]);
        assert_eq!(
            message,
            "key 5 differs at the end of the run: p1 holds no value, but p2 holds 7"
        );
    }

    #[test]
    fn write_may_be_missing_after_a_later_delete() {
        let deletes = SignalKind::Invoked(OpId(2), ClientId(1), Operation::Delete { key: 5 });
        let lacks = fact(P1, Fact::Lacks { key: 5 });
        let before = [deletes, ack(2), write(1, 7), ack(1), boot(P1), lacks];
        illegal(KEEP, &before);
        legal(KEEP, &[write(1, 7), ack(1), deletes, ack(2), boot(P1), lacks]);
    }

    #[test]
    fn unacknowledged_write_may_be_lost() {
        let ended = |outcome| SignalKind::Ended(OpId(2), outcome);
        for outcome in [OpOutcome::Unknown, OpOutcome::NotDone] {
            let trace = [write(1, 7), ack(1), write(2, 8), ended(outcome), stores_value(P1, 7)];
            legal(KEEP, &trace);
        }
    }

    #[test]
    fn writes_whose_intervals_touch_are_concurrent() {
        let trace = |began| {
            let calls = [(0, write(1, 7)), (1, ack(1)), (began, write(2, 8))];
            to_timed_signals(&[&calls[..], &[(3, ack(2)), (4, stores_value(P1, 7))]].concat())
        };
        CheckCase::of("ReplicasKeep").expect_verdict(KEEP, &trace(1), "holds");
        CheckCase::of("ReplicasKeep").expect_verdict(KEEP, &trace(2), "violated");
    }

    #[test]
    fn only_the_writer_of_the_stored_value_is_compared() {
        let before = [write(1, 7), ack(1)];
        let beside = [write(2, 8), write(3, 9), ack(2), ack(3), stores_value(P1, 9)];
        legal(KEEP, &[&before[..], &beside].concat());
    }

    #[test]
    fn a_witness_that_cites_touching_writes_as_ordered_is_rejected() {
        let calls = [(0, write(1, 7)), (1, ack(1)), (1, write(3, 9)), (2, ack(3))];
        let lost = [(2, write(2, 8)), (3, ack(2)), (4, stores_value(P1, 7))];
        let signals = to_timed_signals(&[&calls[..], &lost].concat());
        let case = CheckCase::of("ReplicasKeep");
        case.expect_verdict(KEEP, &signals, "violated");
        case.assert_rejects(KEEP, &signals, &[3, 4, 5]);
    }

    #[test]
    fn truncated_run_is_unknown_only_if_registers_were_compared() {
        let gives = |trace: &[SignalKind], verdict| {
            let case =
                CheckCase { outcome: StopReason::LimitReached, ..CheckCase::of("ReplicasAgree") };
            case.expect_verdict(AGREE, &to_signals(trace), verdict);
        };
        gives(&[stores_value(P1, 7)], "not_exercised");
        gives(&[stores_value(P1, 7), stores_value(P2, 7)], "unknown");
    }
}
