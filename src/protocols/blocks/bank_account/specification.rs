//! The specification of account events: the balance change that checkers expect of each.
//!
//! ```text
//!   event ──┬── upcast, apply ──▶ balance    ┐ compared by `event_streams.state`
//!           └── this file ──────▶ Happened   ┘ and `read_models.projection`
//! ```
//!
//! This file must not call upcasters or the account: a bug in shared code would change the expected
//! and the actual value alike.

use super::{Event, Kind};

/// Returns the balance change in cents. Schemas 1 and 2 count whole units, and schema 1 has no fee.
/// A withdrawal that lacks a required fee is unreadable and changes nothing.
pub(crate) fn expected_change(event: &Event) -> i64 {
    let units = match (event.kind, event.schema, event.fee) {
        (Kind::Opened | Kind::Closed, ..) | (Kind::Withdrawn, 2.., None) => 0,
        (Kind::Deposited | Kind::Received | Kind::TookBack | Kind::Corrected, ..) => event.amount,
        (Kind::Withdrawn, 2.., Some(fee)) => -(event.amount + fee),
        (Kind::Withdrawn | Kind::Sent { .. }, ..) => -event.amount,
    };
    if event.schema < 3 { units * 100 } else { units }
}
