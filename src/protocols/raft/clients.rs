//! Client requests (thesis §6.2) and the three ways to read (§6.4).
//!
//! ```text
//!   write, compare-and-set, Log read ──propose──▶ commit ──▶ apply ──▶ reply
//!   ReadIndex read ──start a round──▶ a majority answers that round ──▶ reply
//!   Lease read ──▶ reply at once if a majority has answered a recent round, else as ReadIndex
//! ```
//!
//! Entries are applied as soon as they commit, so a read never waits for the state machine to reach
//! its read index.

use super::{Ctx, Raft, Role, Step, Timer, log::Command, replication::Round, settings::Reads};
use crate::protocols::prelude::*;
use serde::Serialize;

/// The requests that a node has not answered yet.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct PendingRequests {
    /// Waiting for a leader to be known.
    deferred: List<(OpId, Operation)>,
    /// Waiting for their entries to be applied.
    proposed: List<OpId>,
    reads: List<PendingRead>,
    /// With leases: the latest confirmed round and all later ones, each with the end of the lease
    /// that it grants, on the leader's clock.
    leases: List<(Round, Time)>,
}

#[derive(Clone, Copy, Debug, Serialize)]
struct PendingRead {
    op: OpId,
    key: u32,
    /// The round that a majority must answer first.
    round: Round,
}

impl PendingRequests {
    fn contains(&self, op: OpId) -> bool {
        self.proposed.contains(&op)
            || self.reads.iter().any(|read| read.op == op)
            || self.deferred.iter().any(|(deferred, _)| *deferred == op)
    }

    /// Returns whether there is a proposal, a read or a lease, which only a leader can have.
    pub(super) fn needs_leadership(&self) -> bool {
        !(self.proposed.is_empty() && self.reads.is_empty() && self.leases.is_empty())
    }

    pub(super) fn waiting(&self) -> Option<String> {
        if let Some((op, _)) = self.deferred.first() {
            return Some(format!("a leader that can serve {op}"));
        }
        let op = self.proposed.first().or(self.reads.first().map(|read| &read.op))?;
        Some(format!("replies from a majority to complete {op}"))
    }

    /// A lease counts from before the round is sent, so it ends before any follower's timeout.
    pub(super) fn on_round_started(&mut self, round: Round, ctx: &mut Ctx<'_>) {
        if let Reads::Lease(duration) = ctx.config().reads {
            self.leases.push((round, ctx.now() + duration));
            ctx.set_timer(duration, Timer::LeaseExpiry(round));
        }
    }

    pub(super) fn expire_lease(&mut self, expired: Round) {
        self.leases.retain(|&(round, _)| round != expired);
    }

    /// Reads go to the next leader. A proposed command may still commit, so it gets no reply.
    pub(super) fn on_step_down(&mut self) {
        let reads = self.reads.drain(..);
        self.deferred.extend(reads.map(|read| (read.op, Operation::Read { key: read.key })));
        self.proposed.clear();
        self.leases.clear();
    }
}

impl Raft {
    pub(super) fn on_client_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match (self.leader_id, operation) {
            // The first attempt will be answered. Repeating its work would amplify an overload.
            _ if self.requests.contains(op) => {}
            (None, _) => self.requests.deferred.push((op, operation)),
            (Some(leader), _) if !self.is_leader() => ctx.redirect(op, leader),
            (_, Operation::Read { key }) if ctx.config().reads != Reads::Log => {
                self.read(op, key, ctx);
            }
            _ => {
                self.requests.proposed.push(op);
                self.propose(Command::Client(ctx.asked_by(op), op, operation), ctx);
            }
        }
    }

    pub(super) fn dispatch_deferred_requests(&mut self, ctx: &mut Ctx<'_>) {
        for (op, operation) in std::mem::take(&mut self.requests.deferred) {
            self.on_client_request(op, operation, ctx);
        }
    }

    /// Executes a committed command, and replies if this node proposed it.
    pub(super) fn apply_command(&mut self, command: Command, ctx: &mut Ctx<'_>) {
        let Command::Client(client, op, operation) = command else { return };
        let is_retry = self.state_machine.has_seen(client, op);
        if !is_retry || !ctx.step(Step::DeduplicateRetries) {
            self.state_machine.execute(client, op, operation);
        }
        if let Some(position) = self.requests.proposed.iter().position(|waiting| *waiting == op) {
            self.requests.proposed.remove(position);
            if let Some(response) = self.state_machine.response(client, op) {
                ctx.reply(op, response);
            } else {
                ctx.note(|| {
                    Work::remark("ignored a command that was older than its client's session")
                });
            }
        }
    }

    fn read(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let Role::Leader(leader) = &self.role else { unreachable!("only a leader reads") };
        let confirmed = leader.confirmed_round(self.log.voters());
        let has_lease = (self.requests.leases.first())
            .is_some_and(|&(round, end)| round <= confirmed && ctx.now() < end);
        if has_lease {
            ctx.note(|| {
                Work::remark_on(
                    key,
                    "read locally, under a lease that was valid by its own clock".to_owned(),
                )
            });
        }
        // Only replies to a round that starts after the request prove that no newer leader exists.
        if !has_lease && ctx.step(Step::ConfirmLeadership) {
            self.requests.reads.push(PendingRead { op, key, round: leader.round + 1 });
            self.broadcast_append_entries(ctx);
        } else {
            self.requests.reads.push(PendingRead { op, key, round: 0 });
        }
        self.serve_reads(ctx);
    }

    /// Renews the lease, and answers the reads whose round a majority has confirmed.
    pub(super) fn serve_reads(&mut self, ctx: &mut Ctx<'_>) {
        let Role::Leader(leader) = &self.role else { return };
        if self.requests.reads.is_empty() && self.requests.leases.is_empty() {
            return;
        }
        let confirmed = leader.confirmed_round(self.log.voters());
        self.requests.leases.retain(|&(round, _)| round >= confirmed);
        // A new leader has every committed entry, but does not know yet which ones they are.
        let is_ready = self.requests.reads.iter().any(|read| read.round <= confirmed);
        if !is_ready || !self.has_committed_in_term() && ctx.step(Step::CommitBeforeRead) {
            return;
        }
        for read in self.requests.reads.extract_if(.., |read| read.round <= confirmed) {
            ctx.reply(read.op, Answer::Value(self.state_machine.get(read.key)));
        }
    }
}
