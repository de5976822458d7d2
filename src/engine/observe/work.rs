//! Notes about the work of a system's handlers, like the spans of a tracing tool.
//!
//! ```text
//!   Started ──▶ Reached ──▶ Began ──▶ Retried │ Blocked ──▶ Answered │ Replied ──▶ … ──▶ Ended
//!   Fetched ──▶ Runs ──▶ Requeued      one delivery of a job
//!   Remark, Polled      a decision of any protocol's node that no fact reports
//! ```
//!
//! Notes are taken only in full recordings. They are not events: they have no number, no effect on
//! the hash and no place in the checkers' input. A crash leaves a task without further notes.

use crate::base::{
    fields::{Fields, Scalar},
    ids::{EventId, NodeId, NodeSet, OpId},
    symbol::Symbol,
    time::Time,
};

/// The label of the draw that decides whether a database makes any [`Work::Chose`].
pub(crate) const RANDOM_CHOICES: &str = "random choices";

#[derive(Clone, Debug)]
pub(crate) struct WorkNote {
    pub(crate) at: Time,
    /// The event whose handler took the note.
    pub(crate) event: EventId,
    pub(crate) node: NodeId,
    pub(crate) work: Work,
}

/// Tasks and calls have ids that are unique on their node. A task has one open action per `slot`.
#[derive(Clone, Debug)]
pub(crate) enum Work {
    Started {
        task: u64,
        name: Symbol,
        input: Input,
        fields: Fields,
    },
    /// The task's job was acknowledged before its handler ran.
    Acknowledged {
        task: u64,
    },
    /// A worker has received a job for one of its handlers, perhaps before the end of the job's delay.
    Fetched {
        delivery: Delivery,
        is_delayed: bool,
    },
    /// The task handles this delivery of a job.
    Runs {
        task: u64,
        delivery: Delivery,
    },
    /// A queue has ended a delivery without removing its job.
    Requeued {
        delivery: Delivery,
        cause: RequeueCause,
    },
    /// Announces the task's next action, if no branch can skip it. It holds until the next `Began`.
    Plans {
        task: u64,
        action: String,
    },
    /// The task has reached the action that begins at this offset of the scenario.
    Reached {
        task: u64,
        offset: usize,
    },
    Began {
        task: u64,
        slot: usize,
        call: u64,
        action: Action,
    },
    /// An attempt failed, and the call continues.
    Retried {
        call: u64,
        reason: &'static str,
    },
    /// A further attempt of the call has been sent.
    Resent {
        call: u64,
    },
    /// The connection of a session has been reset.
    Reset {
        call: u64,
    },
    /// The call waits for a lock of another node's call.
    Blocked {
        call: u64,
        holder: (NodeId, u64),
    },
    /// A deadlock that a store leaves unbroken. Each transaction waits for the next one.
    Deadlocked(Vec<LockWait>),
    /// The call waits for a connection of the pool. `holder` has had one for the longest time.
    Queued {
        call: u64,
        holder: u64,
    },
    /// A database has made a choice for another node's call, where the product is free.
    Chose {
        call: (NodeId, u64),
        choice: ServerChoice,
    },
    /// Another node's call has rolled back to a savepoint that it defined at this time.
    Undone {
        call: (NodeId, u64),
        since: Time,
    },
    /// Another node's call has written the entry with this term and index to a database's log.
    Committed {
        call: (NodeId, u64),
        position: (u32, u32),
    },
    Answered {
        task: u64,
        slot: usize,
        answer: Answer,
    },
    /// The values of an answer.
    Returned {
        task: u64,
        slot: usize,
        fields: Fields,
    },
    /// The answer to the latest statement of a session, of which a task can have several.
    Replied {
        call: u64,
        answer: Answer,
        /// Its first row and its number of rows.
        returned: Option<(Fields, u64)>,
        /// Whether it has ended a transaction, and its session continues.
        ends_transaction: bool,
    },
    /// A program has failed the run. `place` is the line of the user's own code.
    Raised {
        task: Option<u64>,
        message: String,
        place: Option<String>,
    },
    /// The task has reached a place at which a schedule can hold it.
    Passed(HoldPoint),
    /// The task is about to end with the reason of a `Refuse`, which is an answer and no failure.
    Refused {
        task: u64,
    },
    Ended {
        task: u64,
        failure: Option<&'static str>,
    },
    /// Another process has served a request. The digests are those of the request and of its answer.
    Executed {
        sql: String,
        /// The same, without abbreviations.
        whole: String,
        digests: [u64; 2],
    },
    /// A predicate in the past tense, and the key that it concerns. Stories fold equal texts.
    Remark {
        text: String,
        key: Option<Scalar>,
        /// Set if the node has dropped or ignored state because of its age or a size limit.
        expired: Option<Expired>,
        /// The worker within the node, which a sequence diagram gives a lane of its own.
        worker: Option<u16>,
    },
    /// A change of a replica that pictures mark. A remark tells it in stories.
    Replica(ReplicaChange),
    /// A step of a saga has ended with an event that its node must publish.
    Announced(Box<Announcement>),
    /// A recovery has read a write-ahead log.
    Replayed(Box<Replay>),
    /// A poll for changed rows: a predicate in the past tense, and the keys that it found.
    Polled {
        text: String,
        keys: Vec<u32>,
    },
}

/// What a recovery has made of a write-ahead log. Positions count from 1.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replay {
    /// The position of the checkpoint that it has loaded.
    pub(crate) checkpoint: u64,
    /// The last record that it has kept.
    pub(crate) last: u64,
    /// If it has ignored the rest of the log: the last intact record there, or else `last`.
    pub(crate) truncated: Option<u64>,
    /// The records before `last` that it has not replayed, although a page may lack them.
    pub(crate) skipped: Vec<std::ops::RangeInclusive<u64>>,
    /// The damage in spite of which it has continued.
    pub(crate) damage: Option<String>,
    /// If the log has transactions, those without an end.
    pub(crate) losers: Option<Vec<crate::base::ids::TxnId>>,
}

impl Work {
    pub(crate) fn remark(text: impl Into<String>) -> Self {
        Self::Remark { text: text.into(), key: None, expired: None, worker: None }
    }

    pub(crate) fn remark_on(key: u32, text: String) -> Self {
        Self::Remark { text, key: Some(Scalar::Int(key.into())), expired: None, worker: None }
    }

    pub(crate) fn remark_of_worker(worker: u16, key: u32, text: String) -> Self {
        Self::Remark {
            text,
            key: Some(Scalar::Int(key.into())),
            expired: None,
            worker: Some(worker),
        }
    }

    pub(crate) fn expiry(expired: Expired, text: impl Into<String>) -> Self {
        Self::Remark { text: text.into(), key: None, expired: Some(expired), worker: None }
    }
}

/// A change of what a replica can answer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ReplicaChange {
    RefillBegan,
    Refilled { sources: NodeSet },
    Purged { key: u32 },
}

/// The owner of the state that an expiry, an eviction or a garbage collection has removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expired {
    /// A request, or the transaction that has its number.
    Request(OpId),
    Event(u64),
    IdempotencyKey(u64),
    /// A key or a row of a store.
    Key(u32),
    /// State of no single subject, whose loss changes what the node does next.
    Shared,
}

/// An event of a saga, and the nodes that should react to it.
#[derive(Clone, Debug)]
pub(crate) struct Announcement {
    pub(crate) saga: u64,
    pub(crate) name: String,
    /// The caption of the message that publishes it.
    pub(crate) caption: String,
    pub(crate) subscribers: Vec<NodeId>,
    /// The nodes whose steps depend on it, but that do not subscribe to it.
    pub(crate) unsubscribed: Vec<NodeId>,
}

/// What a database has chosen where its product is free.
#[derive(Clone, Debug)]
pub(crate) struct ServerChoice {
    pub(crate) text: String,
    /// How an application stops depending on it.
    pub(crate) remedy: &'static str,
    /// Whether the remedy helps only against an aborted transaction.
    pub(crate) avoids_abort: bool,
}

/// The start of an execution, or its state after an answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HoldPoint {
    pub(crate) task: u64,
    /// The number of the execution among those of its handler, and that of its answers so far.
    pub(crate) execution: u32,
    pub(crate) after: u32,
    /// Whether the answer reports a committed write.
    pub(crate) follows_commit: bool,
    pub(crate) is_held: bool,
}

/// The transaction of an operation waits for the lock of a key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LockWait {
    pub(crate) op: OpId,
    pub(crate) key: u32,
    /// Whether the transaction that it waits for holds the lock, and is not just ahead in its queue.
    pub(crate) is_held: bool,
}

/// One delivery of a job. Those of one job are adjacent in the order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Delivery {
    /// The id of the job's event, which tells the jobs of different queues apart.
    pub(crate) event: u64,
    /// The job's number in its queue. An event that is stored twice has two.
    pub(crate) job: u32,
    /// Counts from 1.
    pub(crate) number: u16,
}

/// The reason for which a queue delivers a job again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequeueCause {
    VisibilityTimeout,
    ConnectionClosed,
    ConnectionTimeout,
    QueueRestart,
    Failure,
    /// The worker stops, has no room, or has lost its pool process.
    GivenBack,
    /// The job was acknowledged, and the setting `duplicates` applies.
    Duplicate,
}

/// What started a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    Request,
    Event,
    Job,
    Webhook,
    Tick,
    Saga,
}

#[derive(Clone, Debug)]
pub(crate) struct Action {
    pub(crate) kind: ActionEffect,
    /// A predicate in the past tense, such as `called psp.charge`.
    pub(crate) text: String,
    /// A node of the component that performs the action.
    pub(crate) target: Option<NodeId>,
    /// The task's fields before the action.
    pub(crate) fields: Fields,
    /// The tables that it reads or writes.
    pub(crate) tables: Vec<Symbol>,
    pub(crate) has_idempotency_key: bool,
    /// The items that it reads and writes. If both are empty, it may use any row of `tables`
    /// that has the values of `fixed`.
    pub(crate) reads: Vec<Selection>,
    pub(crate) writes: Vec<Selection>,
    pub(crate) fixed: Fields,
    /// The handlers and sagas that get its call, event, job or webhook.
    pub(crate) starts: Vec<Symbol>,
}

/// Some items of a store: rows of a table, an entry of a cache, a lease, or a provider's effects.
#[derive(Clone, Debug)]
pub(crate) struct Selection {
    pub(crate) store: Symbol,
    /// The values that each of the items has.
    pub(crate) fixed: Fields,
    /// The columns that are read or assigned, or `None` if they are not known.
    pub(crate) columns: Option<Vec<Symbol>>,
    /// Whether a further item can change the result although the action has found some.
    pub(crate) counts_items: bool,
}

impl Selection {
    pub(crate) fn all(store: Symbol) -> Self {
        Self { store, fixed: Fields::default(), columns: None, counts_items: true }
    }

    pub(crate) fn has_column(&self, column: Symbol) -> bool {
        self.columns.as_ref().is_none_or(|columns| columns.contains(&column))
    }
}

impl Action {
    pub(crate) fn new(
        kind: ActionEffect,
        text: String,
        target: Option<NodeId>,
        fields: &Fields,
    ) -> Self {
        let fields = fields.clone();
        let tables = Vec::new();
        let reads = Vec::new();
        let writes = Vec::new();
        let starts = Vec::new();
        Self {
            kind,
            text,
            target,
            fields,
            tables,
            has_idempotency_key: false,
            reads,
            writes,
            fixed: Fields::default(),
            starts,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ActionEffect {
    Read,
    Write,
    /// The end of a transaction, without a statement.
    Commit,
    /// A request to a service, a broker, a cache or a lease service.
    Call,
    Compute,
}

#[derive(Clone, Debug)]
pub(crate) struct Answer {
    /// Empty for a plain success.
    pub(crate) text: String,
    pub(crate) is_failure: bool,
}
