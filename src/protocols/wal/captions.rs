//! The short texts of the messages of the write-ahead log, for stories and their diagrams.
//!
//! ```text
//!   Ship(after @3, [(key 0, value 4), (key 1, value 5)], sent at 0.120s) ──▶ Ship(records 4 to 5)
//! ```

use super::{LogBatch, Message};
use std::any::Any;

pub(super) fn caption(payload: &dyn Any, _: &[String]) -> Option<String> {
    match payload.downcast_ref()? {
        Message::Ship(LogBatch { after, changes, .. }) => Some(match changes.len() as u32 {
            0 => "Ship(no records)".to_owned(),
            1 => format!("Ship(record {})", after.0 + 1),
            count => format!("Ship(records {} to {})", after.0 + 1, after.0 + count),
        }),
        Message::Shipped(lsn, _) => Some(format!("Shipped(up to record {})", lsn.0)),
        Message::Forced(lsns) => Some(format!("Forced(up to record {})", lsns.upto.0)),
        Message::PagesSynced | Message::Succeeded => None,
    }
}
