//! The messages, records and timers of all components.
//!
//! ```text
//!   caller ── Call │ Transaction │ ReadChanges │ Produce │ Poll │ … (id, body) ──▶ server
//!          ◀──────────────────────── Response(id, response) ──────────────────────┘
//! ```
//!
//! Each kind of request is a message of its own, so that faults and latencies can select it by
//! label. The bodies are defined next to their servers.

pub(crate) mod attempt;
pub(crate) mod broker;
pub(crate) mod database;
pub(crate) mod database_log;
pub(crate) mod external;
pub(crate) mod queue;
pub(crate) mod redis;
pub(crate) mod session;
pub(crate) mod stores;
pub(crate) mod view;

use super::values::{Context, Event, Reason, Shared, topic_of};
use crate::{
    base::debug_text::debug_text,
    embed,
    protocols::{
        blocks::rpc,
        system::{
            mechanisms::replicated_log::{
                self, MonitorMessage, MonitorRecord, MonitorTimer, Position,
            },
            prelude::*,
        },
    },
};
use attempt::{Attempt, NumberedRequest};
use broker::{Batch, Poll, Produce};
use database::{ChangeRequest, Committed, SagaClaim, Transaction};
use database_log::SagaRow;
use external::ExternalRecord;
use queue::{DeliveredJob, Fetch, QueueRecord, Settle};
use serde::{Deserialize, Serialize};
use session::{Reply, Statement};
use stores::{CacheRequest, LeaseRecord, LeaseRequest};
use view::ViewRecord;

/// Declares the requests, and `Message` with one variant for each. Trace hashes contain the
/// index of a variant, so new ones go last.
macro_rules! messages {
    (
        requests { $($request:ident($body:ty),)+ }
        others { $($other:tt)+ }
        later_requests { $($later:ident($later_body:ty),)+ }
        later_others { $($last:tt)+ }
    ) => {
        /// The body of a request.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
        pub(crate) enum Request {
            $($request($body),)+
            $($later($later_body),)+
        }

        /// A message between nodes.
        #[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
        pub(crate) enum Message {
            $($request(Attempt, $body),)+
            $($other)+
            $($later(Attempt, $later_body),)+
            $($last)+
        }

        impl From<rpc::Message<NumberedRequest, Response>> for Message {
            fn from(message: rpc::Message<NumberedRequest, Response>) -> Self {
                let rpc::Message::Request { id, body } = message else {
                    unreachable!("a server responds through `ReplyTo`")
                };
                let attempt = Attempt { call: id, number: body.attempt };
                match body.request {
                    $(Request::$request(body) => Self::$request(attempt, body),)+
                    $(Request::$later(body) => Self::$later(attempt, body),)+
                }
            }
        }

        impl Message {
            pub(crate) fn into_request(self, node: NodeId) -> Option<(ReplyTo, Request)> {
                let topic = self.topic();
                let (Attempt { call: id, number: attempt }, request) = match self {
                    $(Self::$request(attempt, body) => (attempt, Request::$request(body)),)+
                    $(Self::$later(attempt, body) => (attempt, Request::$later(body)),)+
                    _ => return None,
                };
                Some((ReplyTo { node, id, topic, attempt }, request))
            }

            /// Returns the attempt that a request or a response belongs to.
            fn attempt(&self) -> Option<Attempt> {
                match *self {
                    $(Self::$request(attempt, _))|+
                    | $(Self::$later(attempt, _))|+
                    | Self::Response(attempt, ..) => Some(attempt),
                    _ => None,
                }
            }
        }
    };
}

messages! {
    requests {
        Call(Invocation),
        Transaction(Transaction),
        ReadChanges(ChangeRequest),
        ClaimSagas(SagaClaim),
        Produce(Produce),
        Poll(Poll),
        Cache(CacheRequest),
        Lease(LeaseRequest),
        Query(Fields),
    }
    others {
        Response(Attempt, Topic, Response),
        Database(replicated_log::Message<Shared<database_log::Entry>>),
        Broker(replicated_log::Message<Shared<broker::Entry>>),
        Monitor(MonitorMessage),
        Statement(Shared<Statement>),
        Rows(Topic, Shared<Reply>),
        SqlError(Topic, Shared<Reply>),
        /// The statement waits for a lock of this client's session, or else for replication.
        Waiting { session: u64, holder: Option<(NodeId, u64)> },
        Connect,
        /// The sender is the primary of this database in this term.
        Connected(u16, u32),
        /// The session is gone: with the term that it belonged to, if that has ended.
        Reset { session: u64, old_term: Option<u32> },
    }
    later_requests {
        Fetch(Fetch),
        Settle(Settle),
    }
    later_others {
        /// The idle connection of this session has notifications, which its next request gets.
        Notified(u64),
        Cue(Cue),
        Redis(Shared<redis::Packet<redis::Batch>>),
        RedisReply(Shared<redis::Packet<redis::Output>>),
        /// From a schedule's director: the queue's delayed job with this number becomes ready.
        EndDelay(u32),
    }
}

debug_text!(Message {
    Self::Call(id, body) => "Call({body:?}, {id:?})";
    Self::Transaction(id, body) => "Transaction({body:?}, {id:?})";
    Self::ReadChanges(id, body) => "ReadChanges({body:?}, {id:?})";
    Self::ClaimSagas(id, body) => "ClaimSagas({body:?}, {id:?})";
    Self::Produce(id, body) => "Produce({body:?}, {id:?})";
    Self::Poll(id, body) => "Poll({body:?}, {id:?})";
    Self::Cache(id, body) => "Cache({body:?}, {id:?})";
    Self::Lease(id, body) => "Lease({body:?}, {id:?})";
    Self::Query(id, body) => "Query({body:?}, {id:?})";
    Self::Fetch(id, body) => "Fetch({body:?}, {id:?})";
    Self::Settle(id, body) => "Settle({body:?}, {id:?})";
    // The topic only keys random draws, and follows from the call.
    Self::Response(id, _, response) => "Response({response:?}, {id:?})";
    Self::Database(inner) => "{inner:?}";
    Self::Broker(inner) => "{inner:?}";
    Self::Monitor(inner) => "{inner:?}";
    Self::Statement(statement) => "Statement({statement:?})";
    Self::Rows(_, reply) => "Rows({reply:?})";
    Self::SqlError(_, reply) => "SqlError({reply:?})";
    Self::Waiting { session, holder: Some((node, other)) } =>
        "Waiting(for a lock of {node:?} session {}, session {})",
        rpc::id_text(*other), rpc::id_text(*session);
    Self::Waiting { session, holder: None } =>
        "Waiting(for replication, session {})", rpc::id_text(*session);
    Self::Notified(session) => "Notified(session {})", rpc::id_text(*session);
    Self::Cue(Cue::Resume(task)) => "Cue(resume task {})", rpc::id_text(*task);
    Self::Cue(Cue::Tick { handler, tick }) => "Cue(tick {tick:?} of {handler:?})";
    Self::EndDelay(job) => "EndDelay(job {job:?})";
    Self::Redis(packet) => "Redis({packet:?})";
    Self::RedisReply(packet) => "RedisReply({packet:?})";
    Self::Connect => "Connect";
    Self::Connected(_, term) => "Connected(term {term:?})";
    Self::Reset { session, .. } => "Reset(session {})", rpc::id_text(*session);
});

impl Message {
    /// Returns whether a database sends it to the client of a session.
    pub(crate) fn is_of_session(&self) -> bool {
        use Message::*;
        matches!(
            self,
            Rows(..) | SqlError(..) | Waiting { .. } | Connected(..) | Reset { .. } | Notified(_)
        )
    }

    /// Returns the client request that caused the message, as far as it tells.
    pub(crate) fn topic(&self) -> Topic {
        match self {
            Self::Call(_, Invocation { context, .. })
            | Self::Transaction(_, Transaction { context, .. }) => topic_of(&context.fields),
            Self::Cache(_, CacheRequest { fields, .. })
            | Self::Lease(_, LeaseRequest { fields, .. })
            | Self::Query(_, fields) => topic_of(fields),
            Self::Statement(statement) => topic_of(&statement.context.fields),
            Self::Response(_, topic, _) | Self::Rows(topic, _) | Self::SqlError(topic, _) => *topic,
            _ => Topic::NONE,
        }
    }
}

/// An instruction of a schedule's director to a service instance. It must gain no variant, because
/// that would renumber the labels of the later messages, which trace hashes contain.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Cue {
    /// The execution with this id begins or continues.
    Resume(u64),
    Tick {
        handler: Symbol,
        tick: u32,
    },
}

/// A call of a service's handler or of an external API.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Invocation {
    pub(crate) operation: Symbol,
    pub(crate) context: Context,
    pub(crate) idempotency_key: Option<Scalar>,
    /// Equal in a call and in its undo.
    pub(crate) pair: Option<Scalar>,
}

impl std::fmt::Debug for Invocation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {:?}", self.operation, self.context)
    }
}

/// The body of a response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Response {
    Ok,
    /// The fields that result from a call, a read, a cache hit, a query or a lease grant.
    Done(Context),
    Committed(Shared<Committed>),
    /// The `once_per` key was known: the stored result.
    Duplicate(Result<Context, Reason>),
    /// The server's answer is no. The request is not repeated.
    Refused(Reason),
    /// The request had no effect, and may be repeated.
    Rejected(Reason),
    /// The request may have had an effect, and may be repeated.
    Failed(Reason),
    /// The receiver cannot serve the request; this node may.
    NotLeader(Option<NodeId>),
    /// The events of a change stream, up to this position.
    Changes(List<Shared<Event>>, Position),
    /// The change stream has a gap, and the connector must stop.
    Gap,
    Sagas(List<SagaRow>),
    /// The consumer's partitions, and the end of the log that they were read from.
    Batches(List<Batch>, Position),
    /// The broker has lost events that the consumer has seen.
    Truncated,
    /// The cache has no entry. The time of the first miss guards the fill.
    Miss(Time),
    Jobs(List<DeliveredJob>),
}

/// The destination of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ReplyTo {
    pub(crate) node: NodeId,
    pub(crate) id: CallId,
    pub(crate) topic: Topic,
    #[serde(skip_serializing)]
    pub(crate) attempt: u16,
}

impl ReplyTo {
    /// Identifies the request across its attempts.
    pub(crate) fn request(self) -> (NodeId, CallId) {
        (self.node, self.id)
    }
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Record {
    Database(replicated_log::Record<Shared<database_log::Entry>>),
    Broker(replicated_log::Record<Shared<broker::Entry>>),
    Monitor(MonitorRecord),
    /// The number of boots, which keeps the node's call ids unique.
    Booted(u32),
    /// A connector has published the change stream up to here.
    Offset(Position),
    External(Box<ExternalRecord>),
    Lease(Box<LeaseRecord>),
    View(Box<ViewRecord>),
    /// A view reads this topic from the start again.
    Rewound(Symbol),
    /// A view has dropped its contents for a rebuild.
    Cleared,
    Queue(QueueRecord),
    /// A provider has delivered or given up this webhook.
    WebhookEnded(u32),
    /// This job of a queue is ready for a worker, which runs it at this time.
    Scheduled(u32, Time),
}

debug_text!(Record {
    Self::Database(inner) => "{inner:?}";
    Self::Broker(inner) => "{inner:?}";
    Self::Monitor(record) => "Monitor({record:?})";
    Self::Booted(count) => "Booted(boot {count:?})";
    Self::Offset(position) => "Offset({position:?})";
    Self::External(record) => "External({record:?})";
    Self::Lease(record) => "Lease({record:?})";
    Self::View(record) => "View({record:?})";
    Self::Rewound(symbol) => "Rewound({symbol:?})";
    Self::Cleared => "Cleared";
    Self::Queue(record) => "{record:?}";
    Self::WebhookEnded(number) => "WebhookEnded(event {number:?})";
    Self::Scheduled(job, at) => "Scheduled(job {job:?}, for {at:?})";
});

/// A timer. Its numbers are indexes into the model, or ids of the node's own work.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Timer {
    Call(rpc::Timer),
    Log(replicated_log::Timer),
    Monitor(MonitorTimer),
    /// A database answers this feed's parked request.
    AnswerFeed(u16),
    Restore,
    /// A broker answers the parked poll of this subscription and node.
    AnswerPoll(u16, NodeId),
    SessionTimeout(u16, NodeId),
    ExpireOffsets(u16),
    /// A consumer or relay polls again after a failure.
    Poll(u16),
    /// A consumer or connector stores its offsets.
    CommitOffsets(u16),
    /// The subscription and the partition.
    Redeliver(u16, u16),
    /// A handler's `Compute`, or the latency of an external call, ends.
    Compute(u64),
    RenewLease(u64),
    /// The period of this timer handler has elapsed.
    Tick(u16),
    ClaimSagas,
    /// The saga and the index of its call.
    RepeatSagaCall(u64, u16),
    Refresh,
    Rebuild,
    /// A timer of the user's program.
    Sleep(u64),
    /// A service sends this session's statement again.
    ResendStatement(u64),
    /// This transaction has waited long enough to look for a deadlock.
    DeadlockCheck(u32),
    IdleTimeout(u32),
    /// A database checks that the clients of its sessions are still there.
    ProbeClients,
    /// A database has read the statements that arrived while it forced the entry at this index.
    Flushed(u32),
    /// The delay, backoff or visibility timeout of this job ends.
    JobDue(u32),
    /// A worker extends the visibility timeout of its jobs from this queue.
    ExtendJobs(u16),
    /// The handler of this consumer and partition has run for `max_poll_interval`.
    PollLimit(u16, u16),
    /// The webhook and the number of its copy.
    SendWebhook(u32, u16),
    /// A deploy tells the instance to stop.
    Terminate,
    DrainTimeout,
    Exit,
    /// A broker syncs the entries that it has acknowledged.
    SyncLog,
    /// The wait of this transaction on a real server exceeds one of its timeouts.
    LockTimeout(u32),
    /// The log is forced for this transaction, so a real server may commit it.
    CommitOnServer(u32),
    /// The statement of this transaction continues after a pause between two of its locks.
    ResumeStatement(u32),
    /// This worker looks for jobs whose visibility timeout has passed.
    RestoreJobs(NodeId),
    PollDelayedJobs,
    /// The delay of a job that a worker holds from this queue ends.
    StartJob(u16, queue::Receipt),
    /// The director of a schedule looks for its next step.
    Direct,
    /// An instance crashes, as its schedule says.
    Crash,
    /// A service sends the packet of this connection again.
    ResendRedis(u64),
}

debug_text!(Timer {
    Self::Call(inner) => "{inner:?}";
    Self::Log(inner) => "{inner:?}";
    Self::Monitor(inner) => "{inner:?}";
    Self::AnswerFeed(feed) => "AnswerFeed(feed {feed:?})";
    Self::Restore => "Restore";
    Self::AnswerPoll(subscription, node) => "AnswerPoll(subscription {subscription:?}, {node:?})";
    Self::SessionTimeout(subscription, node) =>
        "SessionTimeout(subscription {subscription:?}, {node:?})";
    Self::ExpireOffsets(subscription) => "ExpireOffsets(subscription {subscription:?})";
    Self::Poll(consumer) => "Poll(consumer {consumer:?})";
    Self::CommitOffsets(consumer) => "CommitOffsets(consumer {consumer:?})";
    Self::Redeliver(subscription, partition) =>
        "Redeliver(subscription {subscription:?}, partition {partition:?})";
    Self::Compute(task) => "Compute(task {})", rpc::id_text(*task);
    Self::RenewLease(task) => "RenewLease(task {})", rpc::id_text(*task);
    Self::Tick(handler) => "Tick(handler {handler:?})";
    Self::ClaimSagas => "ClaimSagas";
    Self::RepeatSagaCall(saga, call) => "RepeatSagaCall(saga {saga:?}, call {call:?})";
    Self::Refresh => "Refresh";
    Self::Rebuild => "Rebuild";
    Self::Sleep(timer) => "Sleep(timer {timer:?})";
    Self::ResendStatement(session) => "ResendStatement(session {})", rpc::id_text(*session);
    Self::DeadlockCheck(txn) => "DeadlockCheck(transaction {txn:?})";
    Self::IdleTimeout(txn) => "IdleTimeout(transaction {txn:?})";
    Self::ProbeClients => "ProbeClients";
    Self::Flushed(index) => "Flushed(index {index:?})";
    Self::JobDue(job) => "JobDue(job {job:?})";
    Self::ExtendJobs(queue) => "ExtendJobs(queue {queue:?})";
    Self::PollLimit(consumer, partition) =>
        "PollLimit(consumer {consumer:?}, partition {partition:?})";
    Self::SendWebhook(number, copy) => "SendWebhook(event {number:?}, copy {copy:?})";
    Self::Terminate => "Terminate";
    Self::DrainTimeout => "DrainTimeout";
    Self::Exit => "Exit";
    Self::Direct => "Direct";
    Self::Crash => "Crash";
    Self::ResendRedis(id) => "ResendRedis(connection {})", rpc::id_text(*id);
    Self::SyncLog => "SyncLog";
    Self::LockTimeout(txn) => "LockTimeout(transaction {txn:?})";
    Self::ResumeStatement(txn) => "ResumeStatement(transaction {txn:?})";
    Self::CommitOnServer(txn) => "CommitOnServer(transaction {txn:?})";
    Self::RestoreJobs(worker) => "RestoreJobs({worker:?})";
    Self::PollDelayedJobs => "PollDelayedJobs";
    Self::StartJob(queue, receipt) => "StartJob(queue {queue:?}, {receipt:?})";
});

embed!(replicated_log::Message<Shared<database_log::Entry>> as Message::Database);
embed!(replicated_log::Message<Shared<broker::Entry>> as Message::Broker);
embed!(MonitorMessage as Message::Monitor);
embed!(replicated_log::Record<Shared<database_log::Entry>> as Record::Database);
embed!(replicated_log::Record<Shared<broker::Entry>> as Record::Broker);
embed!(MonitorRecord as Record::Monitor);
embed!(Box<ExternalRecord> as Record::External);
embed!(Box<LeaseRecord> as Record::Lease);
embed!(QueueRecord as Record::Queue);
embed!(rpc::Timer as Timer::Call);
embed!(replicated_log::Timer as Timer::Log);
embed!(MonitorTimer as Timer::Monitor);
