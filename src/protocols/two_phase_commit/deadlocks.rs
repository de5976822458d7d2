//! Lock waits, and three ways to deal with the deadlocks that they cause.
//!
//! ```text
//!   p1: t2 waits for t1      Local     each participant searches its own edges, and finds no cycle
//!   p2: t1 waits for t2      WaitDie   t2 is younger than t1, so it aborts instead of waiting
//!                            Global    the coordinator merges the edges, and cancels t2
//! ```
//!
//! The victim is the youngest transaction of a cycle. The coordinator's edges are snapshots, so it
//! can see a cycle that has already ended. That costs at most an abort.
//!
//! Based on Bernstein, Hadzilacos & Goodman (1987), section 3.11.

use super::{branches::Branch, settings::DeadlockPolicy, *};
use crate::{base::cycle::cycle_through, vocabulary::patterns::WaitsFor};

/// An edge of the wait-for graph.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    pub(super) waiter: Xid,
    pub(super) blocker: Xid,
}

/// A participant's waits.
impl TwoPhaseCommit {
    /// Handles a statement that has begun to wait.
    pub(super) fn wait_for_lock(&mut self, key: TxnId, policy: DeadlockPolicy, ctx: &mut Ctx<'_>) {
        if policy == DeadlockPolicy::WaitDie {
            if self.branches.locks.blockers(key).any(|blocker| blocker < key) {
                self.roll_back(key, format_args!("it may not wait for an older transaction"), ctx);
            }
            return;
        }
        while let Some(victim) = self.branches.locks.deadlock(key) {
            self.roll_back(victim, format_args!("it is the youngest in a local deadlock"), ctx);
        }
        if let DeadlockPolicy::Global { every } = policy
            && !self.is_sending_waits
        {
            self.is_sending_waits = true;
            ctx.set_timer(every, Timer::SendWaits);
        }
    }

    /// Tells the checkers of each branch whose blockers have changed.
    pub(super) fn report_waits(&mut self, ctx: &mut Ctx<'_>) {
        let waits = self.waits();
        for branch in self.branches.open.values_mut() {
            let own = waits.iter().filter(|wait| wait.waiter == branch.txn);
            let blockers = own.map(|wait| wait.blocker.request()).collect();
            report_blockers(branch, blockers, ctx);
        }
    }

    pub(super) fn waits(&self) -> List<Wait> {
        let mut waits = List::new();
        for (&key, branch) in &self.branches.open {
            for blocker in self.branches.locks.blockers(key) {
                let open = self.branches.open.get(&blocker).map(|other| other.txn);
                let prepared = || self.in_doubt.keys().copied().find(|txn| txn.key() == blocker);
                // A blocker that is neither has ended, and this handler will release its locks.
                waits.extend(
                    open.or_else(prepared).map(|blocker| Wait { waiter: branch.txn, blocker }),
                );
            }
        }
        waits
    }

    /// Sends the edges to the coordinator, as long as there are any.
    pub(super) fn send_waits(&mut self, ctx: &mut Ctx<'_>) {
        let ConflictPolicy::Wait(DeadlockPolicy::Global { every }) = ctx.config().conflict else {
            unreachable!("only global detection sets this timer");
        };
        let waits = self.waits();
        self.is_sending_waits = !waits.is_empty();
        if self.is_sending_waits {
            ctx.send(COORDINATOR, Message::Waits(waits));
            ctx.set_timer(every, Timer::SendWaits);
        }
    }

    pub(super) fn on_cancel(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        if self.branches.locks.waits(txn.key()) {
            self.roll_back(txn.key(), format_args!("it is the youngest in a global deadlock"), ctx);
        }
    }
}

pub(super) fn report_blockers(branch: &mut Branch, blockers: List<TxnId>, ctx: &mut Ctx<'_>) {
    if blockers == branch.reported_blockers {
        return;
    }
    branch.reported_blockers.clone_from(&blockers);
    let key = branch.next_account().filter(|_| !blockers.is_empty());
    let wait = WaitsFor { txn: branch.txn.request(), key, blockers };
    ctx.emit_facts(None, |facts| facts.emit_custom(&wait));
}

/// The coordinator's global detection.
impl TwoPhaseCommit {
    pub(super) fn on_waits(&mut self, from: NodeId, waits: &[Wait], ctx: &mut Ctx<'_>) {
        let rounds = &self.rounds;
        let edges = &mut self.wait_graph;
        edges.retain(|(node, _)| *node != from);
        edges.extend(waits.iter().map(|wait| (from, *wait)));
        edges.retain(|(node, wait)| {
            rounds.get(&wait.waiter).is_some_and(|round| round.awaited.contains(*node))
        });

        for wait in waits {
            while let Some(cycle) = cycle_through(wait.waiter, &|txn| blockers_of(txn, edges)) {
                let victim = *cycle.iter().max().expect("a cycle has members");
                ctx.note(|| victim.remark(format!("found the deadlock {cycle:?}")));
                let own = edges.iter().filter(|(_, wait)| wait.waiter == victim);
                ctx.broadcast(own.map(|(node, _)| *node).collect(), &Message::Cancel(victim));
                edges.retain(|(_, wait)| wait.waiter != victim);
            }
        }
    }
}

fn blockers_of(txn: Xid, edges: &[(NodeId, Wait)]) -> impl Iterator<Item = Xid> {
    edges.iter().filter(move |(_, wait)| wait.waiter == txn).map(|(_, wait)| wait.blocker)
}
