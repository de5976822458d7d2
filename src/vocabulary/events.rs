//! The named events of the built-in protocols, as translations of their facts.
//!
//! ```text
//!   Protocol::declarations ──▶ one of these tables ──▶ `splitbrain events` · rules · exports
//! ```
//!
//! A protocol lists only the events that it can emit, so that a rule about another protocol's event
//! is an error. `op` is always the id of the client operation that caused the event. Users' rules
//! cite these names, so they must not change.
//!
//! Facts that repeat another event or carry only a checker's bookkeeping have no event.

use super::patterns::{
    AddsUp, Arrived, CommitLogged, Composed, Credited, Damaged, Dated, Debited, Guessed, Happened,
    Lags, Leads, LostDisk, Moves, Ordered, RestoreBegins, RestoreEnds, Resumes, RollbackLogged,
    RollsBack, Saw, Shows, StoodAt, Took, UndoLogged, UndoRefused, UpdateLogged, Updated,
};
use crate::engine::events::{
    custom::CustomType as _,
    derived::{
        Decoding::{self, Choice, NodeName, OperationId, Quotient, Remainder, Signed, StepName},
        DerivedEvent, DerivedField, FactKind,
        Origin::{self, Custom, Fact, Response},
    },
    facts::{Purged, RefersTo, Scanned},
};

const fn event(
    name: &'static str,
    origin: Origin,
    doc: &'static str,
    fields: &'static [DerivedField],
) -> DerivedEvent {
    DerivedEvent { name, doc, origin, fields }
}

const VOTE: Decoding = Choice(&["yes", "no"]);
const DECISION: Decoding = Choice(&["commit", "abort"]);
const STEP_KIND: Decoding = Choice(&["compensable", "kept", "pivot", "retriable"]);
const SAGA_OUTCOME: Decoding = Choice(&["done", "compensated", "partial", "parked"]);
const ACCOUNT: Decoding = Choice(&["free", "reserved", "credit", "earned"]);
const VIEW_KIND: Decoding = Choice(&["key_value", "document", "search", "time_series", "graph"]);
const PHASE: Decoding = Choice(super::patterns::MIGRATION_PHASES);

const STORED: DerivedEvent = event(
    "value.stored",
    Fact(FactKind::Holds),
    "A node stores a value. Concurrent values of a key count up `sibling` from 0.",
    &[("key", 0, Signed), ("value", 1, Signed), ("sibling", 2, Signed)],
);
const DELETED: DerivedEvent = event(
    "value.deleted",
    Fact(FactKind::Lacks),
    "A node deleted the value of a key.",
    &[("key", 0, Signed)],
);
const APPENDED: DerivedEvent = event(
    "log.appended",
    Fact(FactKind::Logged),
    "The primary appended a change to its log.",
    &[("position", 0, Signed), ("key", 1, Signed), ("value", 2, Signed)],
);
const SYNCED: DerivedEvent = event(
    "log.synced",
    Fact(FactKind::Synced),
    "A node's log is durable up to a position.",
    &[("position", 0, Signed)],
);
const CORRUPTED: DerivedEvent = event(
    "log.corrupted",
    Fact(FactKind::Refuses),
    "A node found corruption and refuses to serve.",
    &[("position", 0, Signed)],
);
const CHANGE_COMMITTED: DerivedEvent = event(
    "change.committed",
    Fact(FactKind::Commits),
    "The source committed a change.",
    &[("position", 0, Signed), ("key", 1, Signed)],
);
const CHANGE_APPLIED: DerivedEvent = event(
    "change.applied",
    Fact(FactKind::Applied),
    "A copy applied a change.",
    &[("position", 0, Signed)],
);
const ARRIVED: DerivedEvent = event(
    "request.arrived",
    Custom(Arrived::INFO.kind),
    "A request, or a retry of it, reached the server that executes it.",
    &[("op", 0, Signed)],
);
const READ: DerivedEvent = event(
    "txn.read",
    Custom(Saw::INFO.kind),
    "A committing transaction read the version of a key that `writer` wrote, if any.",
    &[("txn", 1, Signed), ("op", 1, Signed), ("key", 0, Signed), ("writer", 3, Signed)],
);

pub(crate) const TWO_PHASE_COMMIT: &[DerivedEvent] = &[
    event(
        "txn.staged",
        Fact(FactKind::Stages),
        "A participant locked a key and staged its new value.",
        &[
            ("txn", 0, Signed),
            ("op", 0, Signed),
            ("key", 1, Signed),
            ("before", 2, Signed),
            ("after", 3, Signed),
            ("change", 4, Signed),
        ],
    ),
    event(
        "txn.voted",
        Fact(FactKind::Voted),
        "A participant's vote is durable.",
        &[("txn", 0, Signed), ("op", 0, Signed), ("vote", 1, VOTE)],
    ),
    event(
        "txn.declined",
        Fact(FactKind::Declined),
        "A participant voted no without a sync.",
        &[("txn", 0, Signed), ("op", 0, Signed)],
    ),
    event(
        "txn.decided",
        Fact(FactKind::Decided),
        "A node decided a transaction or learned the decision.",
        &[("txn", 0, Signed), ("op", 0, Signed), ("decision", 1, DECISION)],
    ),
    event(
        "txn.votes_counted",
        Fact(FactKind::RestsOn),
        "A commit rests on the yes votes of this many participants.",
        &[("txn", 0, Signed), ("op", 0, Signed), ("votes", 1, Signed)],
    ),
    event(
        "txn.timed_out",
        Fact(FactKind::TimedOut),
        "A timeout caused the decision.",
        &[("txn", 0, Signed), ("op", 0, Signed)],
    ),
    event(
        "txn.retained",
        Fact(FactKind::Remembers),
        "The coordinator retains the state of a decided transaction.",
        &[("txn", 0, Signed), ("op", 0, Signed)],
    ),
    event(
        "txn.forgotten",
        Fact(FactKind::Forgot),
        "The coordinator discarded the state of a transaction.",
        &[("txn", 0, Signed), ("op", 0, Signed)],
    ),
    READ,
    event(
        "txn.guessed",
        Custom(Guessed::INFO.kind),
        "A participant in doubt made a heuristic decision.",
        &[("txn", 0, Signed), ("op", 0, Signed)],
    ),
    event(
        "txn.damage_reported",
        Custom(Damaged::INFO.kind),
        "The coordinator reported that a participant may have ended a transaction differently.",
        &[("txn", 0, Signed), ("op", 0, Signed), ("participant", 1, NodeName)],
    ),
];

pub(crate) const LOCKING: &[DerivedEvent] = &[
    READ,
    event(
        "txn.wrote",
        Fact(FactKind::Stages),
        "A committing transaction wrote a key.",
        &[
            ("txn", 0, Signed),
            ("op", 0, Signed),
            ("key", 1, Signed),
            ("before", 2, Signed),
            ("after", 3, Signed),
            ("change", 4, Signed),
        ],
    ),
    event(
        "txn.committed",
        Fact(FactKind::Decided),
        "A transaction committed.",
        &[("txn", 0, Signed), ("op", 0, Signed)],
    ),
];

pub(crate) const RELAY: &[DerivedEvent] = &[
    event(
        "item.accepted",
        Fact(FactKind::Accepted),
        "The sender accepted an item for delivery.",
        &[("op", 0, Signed)],
    ),
    event(
        "item.delivered",
        Fact(FactKind::TookEffect),
        "An item took effect at the receiver.",
        &[("op", 0, Signed)],
    ),
];

pub(crate) const SAGAS: &[DerivedEvent] = &[
    event(
        "step.planned",
        Fact(FactKind::Planned),
        "A saga started with this step in its plan.",
        &[("order", 0, Signed), ("op", 0, Signed), ("step", 1, StepName), ("kind", 3, STEP_KIND)],
    ),
    event(
        "step.completed",
        Fact(FactKind::DidStep),
        "A step took effect at its service.",
        &[("order", 0, Signed), ("op", 0, Signed), ("step", 1, StepName)],
    ),
    event(
        "step.compensated",
        Fact(FactKind::UndidStep),
        "The compensation of a step took effect.",
        &[("order", 0, Signed), ("op", 0, Signed), ("step", 1, StepName)],
    ),
    event(
        "step.blocked",
        Fact(FactKind::Tombstoned),
        "A compensation arrived before its step, which will be rejected.",
        &[("order", 0, Signed), ("op", 0, Signed), ("step", 1, StepName)],
    ),
    event(
        "step.undo_refused",
        Custom(UndoRefused::INFO.kind),
        "A service refused the compensation of a step.",
        &[("order", 0, Signed), ("op", 0, Signed), ("step", 1, StepName)],
    ),
    event(
        "balance.changed",
        Fact(FactKind::Moves),
        "A step or compensation changed the stock of an item or the money of a customer, \
         the `owner`.",
        &[
            ("order", 0, Signed),
            ("op", 0, Signed),
            ("account", 1, ACCOUNT),
            ("owner", 1, Quotient(4)),
            ("change", 2, Signed),
        ],
    ),
    event(
        "saga.ended",
        Fact(FactKind::SagaEnded),
        "A saga ended.",
        &[("order", 0, Signed), ("op", 0, Signed), ("outcome", 1, SAGA_OUTCOME)],
    ),
];

pub(crate) const OUTBOX: &[DerivedEvent] = &[
    event(
        "order.committed",
        Fact(FactKind::Commits),
        "The database committed an order, whose event must be published.",
        &[("op", 2, Signed), ("key", 1, Signed), ("position", 0, Signed)],
    ),
    event(
        "outbox.inserted",
        Fact(FactKind::Remembers),
        "The database committed an outbox row.",
        &[("row", 0, Signed)],
    ),
    event(
        "outbox.deleted",
        Fact(FactKind::Forgot),
        "The database deleted an outbox row.",
        &[("row", 0, Signed)],
    ),
    event(
        "event.published",
        Fact(FactKind::Publishes),
        "The broker appended an event, or a duplicate of it.",
        &[("op", 1, Signed), ("key", 0, Signed)],
    ),
    event(
        "event.consumed",
        Fact(FactKind::TookEffect),
        "An event took effect at a consumer.",
        &[("op", 0, Signed)],
    ),
];

pub(crate) const CDC: &[DerivedEvent] = &[
    CHANGE_COMMITTED,
    CHANGE_APPLIED,
    event(
        "change.retained",
        Fact(FactKind::Remembers),
        "The source retains a change for the connector.",
        &[("position", 0, Signed)],
    ),
    event(
        "change.discarded",
        Fact(FactKind::Forgot),
        "The source discarded a change from its log.",
        &[("position", 0, Signed)],
    ),
    STORED,
    DELETED,
];

pub(crate) const DATA_SYNC: &[DerivedEvent] = &[CHANGE_COMMITTED, CHANGE_APPLIED, STORED, DELETED];

pub(crate) const IDEMPOTENCY_KEY: &[DerivedEvent] = &[
    event(
        "payment.accepted",
        Fact(FactKind::Accepted),
        "The server recorded a payment request.",
        &[("op", 0, Signed)],
    ),
    event(
        "payment.charged",
        Fact(FactKind::Charges),
        "An amount was charged under an idempotency key.",
        &[("key", 0, Signed), ("amount", 1, Signed)],
    ),
];

pub(crate) const REGISTERS: &[DerivedEvent] = &[STORED, DELETED];

pub(crate) const SOFT_DELETE: &[DerivedEvent] = &[
    STORED,
    DELETED,
    event(
        "row.linked",
        Custom(RefersTo::INFO.kind),
        "A row has a foreign key to another row.",
        &[("key", 0, Signed), ("parent", 1, Signed)],
    ),
    event(
        "row.purged",
        Custom(Purged::INFO.kind),
        "A deleted row was removed permanently.",
        &[("key", 0, Signed)],
    ),
    event(
        "table.scanned",
        Response(Scanned::INFO.kind),
        "A node answered a full table scan.",
        &[("op", 0, OperationId), ("rows", 0, Signed), ("live", 1, Signed), ("bytes", 2, Signed)],
    ),
];

pub(crate) const MIGRATION: &[DerivedEvent] = &[
    STORED,
    DELETED,
    event(
        "phase.entered",
        Custom(Moves::INFO.kind),
        "The migration of a table entered a phase.",
        &[("table", 0, Signed), ("phase", 2, PHASE), ("from", 3, NodeName), ("to", 4, NodeName)],
    ),
];

pub(crate) const WAL: &[DerivedEvent] = &[
    APPENDED,
    SYNCED,
    event(
        "log.applied",
        Fact(FactKind::Applied),
        "The standby applied a change. It does so again when it recovers from its files.",
        &[("position", 0, Signed)],
    ),
    event(
        "log.recovered",
        Fact(FactKind::Recovered),
        "A node recovered the log up to a position and starts serving.",
        &[("position", 0, Signed)],
    ),
    CORRUPTED,
    event(
        "value.recovered",
        Fact(FactKind::Holds),
        "A key has this value after recovery.",
        &[("key", 0, Signed), ("value", 1, Signed)],
    ),
];

pub(crate) const WAL_TRANSACTIONS: &[DerivedEvent] = &[
    event(
        "txn.updated",
        Custom(UpdateLogged::INFO.kind),
        "A transaction's update of an account was appended to the log.",
        &[
            ("position", 0, Signed),
            ("op", 1, Signed),
            ("account", 2, Signed),
            ("change", 3, Signed),
        ],
    ),
    event(
        "txn.compensated",
        Custom(UndoLogged::INFO.kind),
        "A compensation record was appended to the log.",
        &[("position", 0, Signed), ("op", 1, Signed), ("undoes", 2, Signed)],
    ),
    event(
        "txn.committed",
        Custom(CommitLogged::INFO.kind),
        "A commit record was appended to the log.",
        &[("position", 0, Signed), ("op", 1, Signed)],
    ),
    event(
        "txn.rolled_back",
        Custom(RollbackLogged::INFO.kind),
        "The record that ends a rollback was appended to the log.",
        &[("position", 0, Signed), ("op", 1, Signed)],
    ),
    SYNCED,
    event(
        "log.recovered",
        Fact(FactKind::Recovered),
        "A node has redone the log up to a position, and starts to undo.",
        &[("position", 0, Signed)],
    ),
    CORRUPTED,
];

pub(crate) const PRIMARY_REPLICA: &[DerivedEvent] = &[
    APPENDED,
    SYNCED,
    event(
        "log.applied",
        Fact(FactKind::Applied),
        "A replica applied a change.",
        &[("position", 0, Signed)],
    ),
    event(
        "log.recovered",
        Fact(FactKind::Recovered),
        "A primary starts serving with the log up to a position.",
        &[("position", 0, Signed)],
    ),
    event(
        "primary.elected",
        Custom(Leads::INFO.kind),
        "A node became the primary of a term.",
        &[("term", 0, Signed)],
    ),
    STORED,
];

pub(crate) const EVENT_SOURCING: &[DerivedEvent] = &[
    event(
        "event.committed",
        Fact(FactKind::Commits),
        "The store committed an event. Each `leg` of a transfer has its own.",
        &[
            ("op", 2, Quotient(4)),
            ("leg", 2, Remainder(4)),
            ("account", 1, Signed),
            ("position", 0, Signed),
        ],
    ),
    event(
        "event.appended",
        Custom(Happened::INFO.kind),
        "A store added an event to a stream, also when it takes the stream over.",
        &[
            ("op", 2, Quotient(4)),
            ("leg", 2, Remainder(4)),
            ("account", 0, Signed),
            ("version", 1, Signed),
            ("change", 3, Signed),
        ],
    ),
    event(
        "event.timestamped",
        Custom(Dated::INFO.kind),
        "The store gave an event its timestamp.",
        &[
            ("account", 0, Signed),
            ("version", 1, Signed),
            ("timestamp_ms", 2, Signed),
            ("change", 3, Signed),
        ],
    ),
    event(
        "event.consumed",
        Fact(FactKind::Publishes),
        "A subscriber received an event.",
        &[("op", 1, Quotient(4)), ("leg", 1, Remainder(4)), ("account", 0, Signed)],
    ),
    event(
        "snapshot.saved",
        Custom(AddsUp::INFO.kind),
        "The store saved a snapshot.",
        &[("account", 0, Signed), ("version", 1, Signed), ("balance", 2, Signed)],
    ),
    event(
        "balance.answered",
        Response(AddsUp::INFO.kind),
        "A handler answered with the balance at a version.",
        &[
            ("op", 0, OperationId),
            ("account", 0, Signed),
            ("version", 1, Signed),
            ("balance", 2, Signed),
            ("replayed", 3, Signed),
        ],
    ),
    event(
        "past_balance.answered",
        Response(StoodAt::INFO.kind),
        "A handler answered with the balance at a time.",
        &[
            ("op", 0, OperationId),
            ("account", 0, Signed),
            ("timestamp_ms", 1, Signed),
            ("balance", 2, Signed),
        ],
    ),
];

pub(crate) const CQRS: &[DerivedEvent] = &[
    event(
        "event.committed",
        Fact(FactKind::Commits),
        "The store committed an event. Each `leg` of a transfer has its own.",
        &[
            ("op", 2, Quotient(2)),
            ("leg", 2, Remainder(2)),
            ("account", 1, Signed),
            ("position", 0, Signed),
        ],
    ),
    event(
        "event.projected",
        Fact(FactKind::TookEffect),
        "A view applied an event.",
        &[("op", 0, Quotient(2)), ("leg", 0, Remainder(2))],
    ),
    event(
        "view.advanced",
        Fact(FactKind::Applied),
        "A view reflects the log up to a position.",
        &[("position", 0, Signed)],
    ),
    event(
        "lag.measured",
        Custom(Lags::INFO.kind),
        "The monitor compared a view's position with the end of the log.",
        &[("view", 0, NodeName), ("position", 1, Signed), ("end", 2, Signed)],
    ),
    event(
        "query.answered",
        Response(Shows::INFO.kind),
        "A node answered a query from the log up to a position.",
        &[
            ("op", 0, OperationId),
            ("kind", 0, VIEW_KIND),
            ("row", 1, Signed),
            ("value", 2, Signed),
            ("position", 3, Signed),
        ],
    ),
];

pub(crate) const BACKUP_RESTORE: &[DerivedEvent] = &[
    event(
        "transfer.debited",
        Custom(Debited::INFO.kind),
        "A service recorded a debit, or restored it from a backup.",
        &[("op", 0, Signed)],
    ),
    event(
        "transfer.credited",
        Custom(Credited::INFO.kind),
        "A service recorded a credit, or restored it from a backup.",
        &[("op", 0, Signed)],
    ),
    event(
        "disk.lost",
        Custom(LostDisk::INFO.kind),
        "A service booted without its database.",
        &[("disks", 0, Signed)],
    ),
    event(
        "restore.started",
        Custom(RestoreBegins::INFO.kind),
        "A restore of all services began.",
        &[("timeline", 0, Signed)],
    ),
    event(
        "service.rolled_back",
        Custom(RollsBack::INFO.kind),
        "A service discarded its ledger for a backup.",
        &[("timeline", 0, Signed)],
    ),
    event(
        "service.resumed",
        Custom(Resumes::INFO.kind),
        "A service restored all its rows.",
        &[("services", 0, Signed)],
    ),
    event(
        "restore.ended",
        Custom(RestoreEnds::INFO.kind),
        "All services resumed.",
        &[("timeline", 0, Signed)],
    ),
];

pub(crate) const SERVICES: &[DerivedEvent] = &[
    ARRIVED,
    event(
        "row.updated",
        Custom(Updated::INFO.kind),
        "The owner of a row committed a new value.",
        &[("row", 0, Signed), ("version", 1, Signed), ("before", 2, Signed), ("after", 3, Signed)],
    ),
    event(
        "stock.taken",
        Custom(Took::INFO.kind),
        "An operation removed units from the stock.",
        &[
            ("op", 0, Signed),
            ("item", 1, Signed),
            ("quantity", 2, Signed),
            ("left", 3, Signed),
            ("initial", 4, Signed),
        ],
    ),
    event(
        "order.confirmed",
        Custom(Ordered::INFO.kind),
        "An order was confirmed.",
        &[("op", 0, Signed), ("item", 1, Signed), ("quantity", 2, Signed)],
    ),
    event(
        "page.composed",
        Response(Composed::INFO.kind),
        "The frontend answered with a page of rows from several services.",
        &[
            ("op", 0, OperationId),
            ("wanted", 0, Signed),
            ("missing", 1, Signed),
            ("shown", 2, Signed),
        ],
    ),
];

pub(crate) const RETRY_STORM: &[DerivedEvent] = &[ARRIVED];
