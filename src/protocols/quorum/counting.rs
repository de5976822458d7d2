//! Which replies count towards a quorum: one for each replica, and none after the deadline.
//!
//! ```text
//!   Stored from r1, Stored from r1 ──▶ 1 of 2        without CountDistinct: 2 of 2
//! ```
//!
//! A replica answers each copy of a request, so resending repeats replies too. The deadline matters
//! to [`refill`](super::refill): a reply from a disk that is lost must stop counting at a known time.

use super::{Ctx, Step, is_omitted, settings::Refill};
use crate::protocols::prelude::*;

/// Returns whether a replica's repeated reply counts again, which it does only by mistake.
pub(super) fn counts_again(from: NodeId, op: OpId, key: u32, ctx: &mut Ctx<'_>) -> bool {
    let counts = is_omitted(Step::CountDistinct, ctx);
    if counts {
        let from = ctx.config().name(from);
        ctx.note(|| Work::remark_on(key, format!("counted the reply of {from} to {op} twice")));
    }
    counts
}

/// Returns the reading of the monotonic clock at which a phase that starts now stops counting
/// replies. Without refills, the timer of the deadline suffices, although it may fire late.
#[inline]
pub(super) fn expiry(ctx: &mut Ctx<'_>) -> Option<Duration> {
    let config = ctx.config();
    (config.refill != Refill::Never).then(|| ctx.monotonic_now() + config.deadline)
}

#[inline]
pub(super) fn has_passed(expiry: Option<Duration>, ctx: &mut Ctx<'_>) -> bool {
    expiry.is_some_and(|expiry| expiry <= ctx.monotonic_now())
}
