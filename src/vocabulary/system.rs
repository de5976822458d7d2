//! The facts from which `EndToEnd` judges a user's architecture.
//!
//! ```text
//!   during the run   RowCommitted · EventCommitted · Consumed · Exposed · SagaBegan · SagaFinished
//!     query rules    RowChanged · TermBegan · QueryAnswered
//!     dual writes    EventIntent · WriteAnnounced · WriteAcknowledged · WriteFollowed
//!                    IntentUndecided · IntentConfirmed · IntentAbandoned · IntentShared
//!     queues         Deferred · Merged · GivenUp
//!   at its end       AwaitsRetry · SurvivingEntries · Subscribed · ViewDefined · ViewRow
//! ```
//!
//! A commit is named by its position in a database's log, so the logs at the end of the run decide
//! whether it survived. Rules and screens use named events instead of these facts.

use super::accesses::{AccessBegan, AccessEnded, DelayEnded, ExecutionBegan};
use crate::{
    base::{fields::Fields, symbol::Symbol},
    engine::events::{
        custom::{CustomType as _, CustomTypeInfo},
        facts::Facts,
    },
    sql,
};

/// The maximum length of `RowChanged::values`, well within the limit of a custom value.
const PART_NUMBERS_MAX: usize = 60_000;

crate::words! {
    /// The position of a transaction in a database's log. Indexes count from 1.
    pub(crate) struct CommitId { database: Symbol, term: u32, index: u32 }

    /// A database acknowledged a transaction that wrote this row.
    pub(crate) struct RowCommitted { commit: CommitId, table: Symbol, row: Fields }

    /// A commit left these encoded values in the row of a SQL table that has this hidden id, or
    /// (without `values`) deleted it. A long row continues in `parts_left` further facts.
    pub(crate) struct RowChanged {
        commit: CommitId,
        table: Symbol,
        id: u64,
        parts_left: u32,
        values: Option<Vec<i64>>,
    }

    /// A primary began a term after the first. `kept` has the last entry of each earlier term in
    /// its log.
    pub(crate) struct TermBegan { database: Symbol, term: u32, kept: Vec<CommitId> }

    /// An event with a unique id is owed to the subscribers of a topic: a commit wrote it to an
    /// outbox, changed a captured row or precedes its direct publication, or (without `commit`) the
    /// broker acknowledged it. `deleted` is 1 if its row was deleted, and `at` is its event time in
    /// nanoseconds.
    pub(crate) struct EventCommitted {
        id: u64,
        topic: Symbol,
        name: Symbol,
        fields: Fields,
        deleted: u16,
        at: u64,
        commit: Option<CommitId>,
    }

    /// A handler publishes this event directly. Retries and redeliveries of the handler's input
    /// publish events with the same intent, and one of them can stand in for another.
    pub(crate) struct EventIntent { id: u64, intent: u64 }

    /// An event was published although the write with this intent had not committed.
    pub(crate) struct WriteAnnounced { intent: u64, name: Symbol, fields: Fields }

    /// A handler reported success with this named event, although the write with this intent had
    /// not committed. `occasion` completes a sentence that says so. `optional` is 1 if the handler
    /// may be meant to succeed without the write.
    pub(crate) struct WriteAcknowledged {
        intent: u64,
        handler: Symbol,
        event: Symbol,
        fields: Fields,
        occasion: Symbol,
        optional: u16,
    }

    /// A commit made the write with this intent.
    pub(crate) struct WriteFollowed { intent: u64, commit: CommitId }

    /// The write of an intent is idempotent. So a commit that fulfils the intent `write`, from the
    /// time `since` on, also fulfils this one.
    pub(crate) struct IntentShared { intent: u64, write: u64, since: u64 }

    /// From now on it is open whether a handler reaches the second half of a dual write.
    pub(crate) struct IntentUndecided { intent: u64 }

    /// From now on a handler reaches the second half of a dual write, unless something fails.
    pub(crate) struct IntentConfirmed { intent: u64 }

    /// A handler gave up the second half of a dual write: it refused, compensated or took another
    /// branch.
    pub(crate) struct IntentAbandoned { intent: u64 }

    /// A service or view has finished with an event: it handled it, refused it, recognized it as a
    /// duplicate or published it as a dead letter.
    pub(crate) struct Consumed { consumer: Symbol, id: u64 }

    /// An event was published or an external effect took place because of these commits.
    pub(crate) struct Exposed { name: Symbol, fields: Fields, basis: Vec<CommitId> }

    /// A commit started a saga.
    pub(crate) struct SagaBegan { id: u64, name: Symbol, fields: Fields, commit: CommitId }

    /// A commit ended a saga.
    pub(crate) struct SagaFinished { id: u64, commit: CommitId }

    /// At the end of the run, a replica's log has entries of this term from `first` to `last`. The
    /// log with the highest last term, and then the most entries, is the surviving one.
    pub(crate) struct SurvivingEntries { database: Symbol, term: u32, first: u32, last: u32 }

    /// A service or view consumes the events of a topic that have this name, or all of them.
    pub(crate) struct Subscribed { consumer: Symbol, topic: Symbol, name: Option<Symbol> }

    /// The definition of a view, from which its contents can be computed.
    pub(crate) struct ViewDefined { view: Symbol, definition: Fields }

    /// A job or webhook is not delivered before this many nanoseconds have passed.
    pub(crate) struct Deferred { id: u64, delay: u64 }

    /// A queue dropped a job as a duplicate of this earlier one.
    pub(crate) struct Merged { id: u64, into: u64 }

    /// A queue or a provider has given up on a job or webhook.
    pub(crate) struct GivenUp { id: u64 }

    /// At the end of the run, a job or webhook waits for a timeout or a retry.
    pub(crate) struct AwaitsRetry { id: u64 }

    /// Only in the exports of 3e164f3c, which did not follow a branch or loop that sends this event.
    /// `deploys` counts the system's deploys, which can interrupt a handler as a fault does.
    pub(crate) struct Unpaired { topic: Symbol, name: Symbol, deploys: u16 }

    /// A real server ran a rule's query, and got `count` rows, of which the first has these encoded
    /// values. `error` says why it has no verdict. An `Always` has the commit after which it ran last.
    pub(crate) struct QueryAnswered { rule: Symbol, commit: Option<CommitId>, count: u64, values: Vec<i64>, error: Option<Symbol> }

    /// Every actor of the run's schedule has run, and the system is quiet. `cut_holds` counts the
    /// holds that had to end while other work could still run. `idle_ticks` has a bit for each actor
    /// of `together` that is a tick and has written nothing.
    pub(crate) struct ScheduleEnded { cut_holds: u16, idle_ticks: u16 }

    /// At the end of the run, a view answers this query with this result.
    pub(crate) struct ViewRow { view: Symbol, query: Fields, result: Fields }
}

/// All of the facts above, and those of a schedule's accesses.
pub(crate) const FACTS: &[&CustomTypeInfo] = &[
    RowCommitted::INFO,
    EventCommitted::INFO,
    EventIntent::INFO,
    WriteAnnounced::INFO,
    WriteFollowed::INFO,
    IntentAbandoned::INFO,
    Consumed::INFO,
    Exposed::INFO,
    SagaBegan::INFO,
    SagaFinished::INFO,
    SurvivingEntries::INFO,
    Subscribed::INFO,
    ViewDefined::INFO,
    ViewRow::INFO,
    RowChanged::INFO,
    TermBegan::INFO,
    Deferred::INFO,
    Merged::INFO,
    GivenUp::INFO,
    AwaitsRetry::INFO,
    Unpaired::INFO,
    WriteAcknowledged::INFO,
    IntentUndecided::INFO,
    IntentConfirmed::INFO,
    QueryAnswered::INFO,
    ScheduleEnded::INFO,
    IntentShared::INFO,
    ExecutionBegan::INFO,
    AccessBegan::INFO,
    AccessEnded::INFO,
    DelayEnded::INFO,
];

/// Reports a committed change of a row of a SQL table, for query rules.
pub(crate) fn report_row_change(
    commit: CommitId,
    table: Symbol,
    change: &sql::RowChange,
    facts: &mut Facts,
) {
    let deletion = RowChanged { commit, table, id: change.id, parts_left: 0, values: None };
    let Some(row) = &change.after else { return facts.emit_custom(&deletion) };
    let mut numbers = Vec::with_capacity(3 * row.len()); // Most values take two or three.
    row.iter().for_each(|value| value.encode(&mut numbers));
    let parts = numbers.chunks(PART_NUMBERS_MAX);
    for (left, part) in (0..parts.len() as u32).rev().zip(parts) {
        let values = Some(part.to_vec());
        facts.emit_custom(&RowChanged { parts_left: left, values, ..deletion.clone() });
    }
}

/// Reports which entries a new primary keeps, so that query rules can follow a failover or a restore.
/// `terms` lists the term, first index and last index of each part of its log, the new term last.
pub(crate) fn report_term(
    database: Symbol,
    terms: impl IntoIterator<Item = (u32, u32, u32)>,
    facts: &mut Facts,
) {
    let mut kept: Vec<_> =
        terms.into_iter().map(|(term, _, index)| CommitId { database, term, index }).collect();
    if let Some(CommitId { term, .. }) = kept.pop().filter(|last| last.term > 1) {
        facts.emit_custom(&TermBegan { database, term, kept });
    }
}
