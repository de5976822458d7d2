//! Single-server membership changes (thesis §4.1, §4.2).
//!
//! ```text
//!   {n0 n1 n2} ──add n3──▶ {n0 n1 n2 n3} ──remove n0──▶ {n1 n2 n3}
//! ```
//!
//! Any majorities of two consecutive configurations overlap. That is enough only if no two
//! uncommitted changes compete, in one term or across terms. The thesis misses the second case;
//! Ongaro published the correction on the raft-dev mailing list in 2015.
//!
//! The leader also replicates to the nodes that do not vote. They catch up before they are added,
//! and a removed node does not time out and disrupt the cluster.

use super::{
    Ctx, Raft, Role, Step, Timer,
    log::{Command, Index},
    settings::Membership,
};
use crate::{engine::api::context::Delay, protocols::prelude::*};

impl Raft {
    pub(super) fn schedule_reconfiguration(ctx: &mut Ctx<'_>) {
        let delay = match ctx.config().membership {
            Membership::Fixed => return,
            Membership::Replace { interval, .. } => Delay::Exactly(interval),
            Membership::Random { interval_max, .. } => Delay::Between(Duration::ZERO, interval_max),
        };
        ctx.set_timer(delay, Timer::Reconfigure);
    }

    /// Starts the change that the operator wants next.
    pub(super) fn reconfigure(&mut self, ctx: &mut Ctx<'_>) {
        Self::schedule_reconfiguration(ctx);
        let Some(node) = self.next_change(ctx) else { return };
        let voters = self.log.voters();
        if voters.contains(node) {
            self.change_voters(voters.minus(NodeSet::of(node)), ctx);
        } else if let Role::Leader(leader) = &mut self.role
            && leader.joining.is_none_or(|(joining, _)| joining != node)
        {
            leader.joining = Some((node, self.log.last().index));
        }
    }

    /// Adds a voter only once it has caught up, because the new majority may need it (thesis §4.2.1).
    pub(super) fn promote_if_caught_up(
        &mut self,
        node: NodeId,
        match_index: Index,
        ctx: &mut Ctx<'_>,
    ) {
        if let Role::Leader(leader) = &mut self.role
            && leader.joining.take_if(|it| it.0 == node && match_index >= it.1).is_some()
        {
            self.change_voters(self.log.voters().with(node), ctx);
        }
    }

    /// Proposes a configuration if that is safe now. Otherwise the operator tries again later.
    fn change_voters(&mut self, voters: NodeSet, ctx: &mut Ctx<'_>) {
        if !self.has_committed_in_term() && ctx.step(Step::CommitBeforeChange) {
            return;
        }
        let is_changing = !self.log.is_configuration_committed(self.commit_index);
        if is_changing && ctx.step(Step::OneChangeAtATime) {
            return;
        }
        self.propose(Command::Configure(voters), ctx);
    }

    /// Returns the node that the operator wants to add or remove next.
    fn next_change(&self, ctx: &mut Ctx<'_>) -> Option<NodeId> {
        let config = ctx.config();
        let voters = self.log.voters();
        match config.membership {
            Membership::Fixed => None,
            Membership::Replace { .. } => {
                let target = config.final_voters();
                target.minus(voters).iter().chain(voters.minus(target).iter()).next()
            }
            Membership::Random { voters_min, .. } => {
                let node = NodeId(ctx.choose("member", Topic::NONE, config.nodes.into()) as u16);
                (!voters.contains(node) || voters.len() > voters_min.into()).then_some(node)
            }
        }
    }

    /// A removed node campaigns until it knows that its removal has committed, because it may have
    /// the only up-to-date log (thesis §4.2.2). Its own vote does not count.
    pub(super) fn may_campaign(&self, me: NodeId) -> bool {
        self.log.voters().contains(me) || self.log.voters_at(self.commit_index).contains(me)
    }

    /// A leader that removes itself leads until the change has committed.
    pub(super) fn step_down_if_removed(&mut self, ctx: &mut Ctx<'_>) {
        if !self.may_campaign(ctx.me()) {
            self.become_follower(self.current_term, ctx);
        }
    }
}
