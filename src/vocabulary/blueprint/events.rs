//! The kinds of a system's named events.
//!
//! A component names an event `OWNER.VERB`. This is the only place that takes such a name apart, so
//! an event that the user calls `payment.failed` is not mistaken for the failure of a handler.

use crate::{base::symbol::Symbol, engine::sim::runner::Catalog};

/// The fields that describe the handling of some data, and not the data.
const BOOKKEEPING: [&str; 10] = [
    "request",
    "tick",
    "rows",
    "version",
    "token",
    "sqlstate",
    "reason",
    "event_id",
    "source.lsn",
    "term",
];

pub(crate) fn is_data(field: Symbol) -> bool {
    !BOOKKEEPING.contains(&field.as_str())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum EventKind {
    Started,
    Succeeded,
    Refused,
    Failed,
    Rejected,
    Duplicate,
    DeadLettered,
    Booted,
    Stopping,
    PollTimeout,
    Webhook,
    Elected,
    Restored,
    Inserted,
    Updated,
    Deleted,
    Gap,
    OffsetReset,
    Assigned,
    Expired,
    Duplicated,
    Deduplicated,
    Ignored,
    /// An event that the user names, or one that no tool tells apart.
    Other,
}

impl EventKind {
    fn of_verb(verb: &str) -> Self {
        match verb {
            "started" => Self::Started,
            "succeeded" => Self::Succeeded,
            "refused" => Self::Refused,
            "failed" => Self::Failed,
            "rejected" => Self::Rejected,
            "duplicate" => Self::Duplicate,
            "dead_lettered" => Self::DeadLettered,
            "booted" => Self::Booted,
            "stopping" => Self::Stopping,
            "poll_timeout" => Self::PollTimeout,
            "webhook" => Self::Webhook,
            "elected" => Self::Elected,
            "restored" => Self::Restored,
            "inserted" => Self::Inserted,
            "updated" => Self::Updated,
            "deleted" => Self::Deleted,
            "gap" => Self::Gap,
            "offset_reset" => Self::OffsetReset,
            "assigned" => Self::Assigned,
            "expired" => Self::Expired,
            "duplicated" => Self::Duplicated,
            "deduplicated" => Self::Deduplicated,
            "ignored" => Self::Ignored,
            _ => Self::Other,
        }
    }

    pub(crate) fn is_row_change(self) -> bool {
        matches!(self, Self::Inserted | Self::Updated | Self::Deleted)
    }
}

impl Catalog {
    /// Returns the handler, table or component that an event's name begins with, and its kind.
    pub(crate) fn event_kind(&self, name: Symbol) -> (&'static str, EventKind) {
        let (owner, verb) = name.as_str().rsplit_once('.').unwrap_or_default();
        let is_users = self.blueprint().is_some_and(|system| system.user_events.contains(&name));
        (owner, if is_users { EventKind::Other } else { EventKind::of_verb(verb) })
    }
}
