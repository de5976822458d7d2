//! The delayed jobs of a schedule with `skips_delays`. The director starts them instead of their queue.
//!
//! ```text
//!   a queue ──DelayedJob──▶ the board ──due, or nothing else is left to do──▶ clocks jump ──EndDelay──▶ ready
//! ```
//!
//! Only the wall clocks jump. So a delay of a week costs no events, and is no part of the run's length.

use super::{Board, Ctx, board};
use crate::{
    protocols::system::{model::messages::Message, prelude::*},
    vocabulary::accesses::DelayEnded,
};

/// The number of jumps in one run. A job that always schedules itself again would need ever more.
const JUMPS_MAX: u32 = 100;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct DelayedJob {
    queue: NodeId,
    number: u32,
    /// On the wall clock.
    pub(super) due: Time,
}

#[derive(Clone, Default)]
pub(super) struct Delays {
    waiting: Vec<DelayedJob>,
    /// The number of delayed jobs that have started during `together`.
    started: u32,
    jumps: u32,
}

impl Delays {
    pub(super) fn may_jump(&self) -> bool {
        self.jumps < JUMPS_MAX
    }
}

/// Returns whether the director takes over a delayed job of the calling queue.
#[inline]
pub(crate) fn takes_delayed_job(number: u32, due: Time, ctx: &mut Ctx<'_>) -> bool {
    let queue = ctx.me();
    let Some(board) = board(ctx).filter(|board| board.schedule().skips_delays) else {
        return false;
    };
    board.delays.waiting.push(DelayedJob { queue, number, due });
    true
}

/// Moves the clocks to the job's time, unless that has passed, and makes the job ready.
pub(super) fn start(job: DelayedJob, ctx: &mut Ctx<'_>) {
    let skipped = job.due.saturating_since(ctx.now());
    let board = ctx.run_state::<Board>();
    board.delays.waiting.retain(|other| *other != job);
    board.delays.started += u32::from(board.is_racing);
    board.delays.jumps += u32::from(!skipped.is_zero());

    ctx.advance_wall_clocks(skipped);
    ctx.annotate(|facts| facts.emit_custom(&DelayEnded { skipped: skipped.as_nanos() }));
    ctx.send(job.queue, Message::EndDelay(job.number));
}

impl Board {
    /// Returns the job that is due first, unless the schedule puts the next actor before it.
    pub(super) fn next_delayed_job(&self) -> Option<DelayedJob> {
        let job = self.delays.waiting.iter().min_by_key(|job| job.due)?;
        let limit = self.schedule().delayed_jobs_before(self.started);
        limit.is_none_or(|limit| self.delays.started < limit).then_some(*job)
    }
}
