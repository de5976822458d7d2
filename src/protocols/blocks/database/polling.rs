//! Notes about polling a table for changed rows, for the story of a change that a poll missed.
//!
//! A story pairs the stamp of the cited change with the first poll after its commit.

use crate::{
    base::time::Time,
    engine::{
        api::{context::Ctx, protocol::Protocol},
        observe::work::Work,
    },
};

/// Returns the `updated_at` of a row that is written or deleted now.
pub(crate) fn stamp<P: Protocol>(key: u32, is_deleted: bool, ctx: &mut Ctx<'_, P>) -> Time {
    let now = ctx.now();
    let text = || match is_deleted {
        true => format!("began to delete key {key}, which leaves no row with a new updated_at"),
        false => format!("began a write of key {key} with updated_at {}", now.as_seconds_text(3)),
    };
    ctx.note(|| Work::remark_on(key, text()));
    now
}

/// Describes a poll for the rows after the cursor `since`, which is a version or a time in nanoseconds.
pub(crate) fn poll_note(is_by_time: bool, since: u64, keys: impl Iterator<Item = u32>) -> Work {
    let cursor = match is_by_time {
        true => format!("updated_at after {}", Time::from_nanos(since).as_seconds_text(3)),
        false => format!("a version after {since}"),
    };
    Work::Polled {
        text: format!("answered a poll for the rows with {cursor}"),
        keys: keys.collect(),
    }
}
