//! The specification of the read models: the rows that checkers expect each event to change.
//!
//! ```text
//!   stored event ──┬── projections.rs ──▶ views ──▶ Shows      ┐ compared by
//!                  └── this file ─────────────────▶ Projects   ┘ `read_models.projection`
//! ```
//!
//! This file must not call the projections: a bug in shared code would change the expected and the
//! actual value alike.

use super::{TimedEvent, projections::ViewKind};
use crate::{
    protocols::{
        blocks::{
            bank_account::{Kind, specification::expected_change},
            event_log::StoredEvent,
        },
        prelude::*,
    },
    vocabulary::patterns::{Adds, Projects},
};

/// The length of a simulated day.
const DAY_NANOS: u64 = 50_000_000;

/// Builds the checker event that states how `stored` should change each kind of view.
pub(super) fn projection_fact(stored: &StoredEvent<TimedEvent>) -> Projects {
    let account = stored.stream;
    let TimedEvent { at, event, .. } = &stored.event;
    let cents = expected_change(event);
    let partner = if account.is_multiple_of(2) { account + 1 } else { account - 1 };
    let weekday = (at.as_nanos() % (7 * DAY_NANOS) / DAY_NANOS) as u32;
    let mut adds = List::new();
    let mut add = |kind: ViewKind, row, by| adds.push(Adds { shape: kind as u16, row, by });
    add(ViewKind::KeyValue, account, cents);
    add(ViewKind::Document, account, cents);
    add(ViewKind::Document, partner, cents);
    add(ViewKind::Search, account, 1);
    add(ViewKind::TimeSeries, weekday, cents);
    if event.kind == Kind::Opened {
        add(ViewKind::Graph, account, 0);
    }
    if let Kind::Sent { to } = event.kind {
        add(ViewKind::Graph, account, 1);
        add(ViewKind::Graph, to, 1);
    }
    Projects { position: stored.position, op: OpId((stored.command >> 1) as u32), adds }
}
