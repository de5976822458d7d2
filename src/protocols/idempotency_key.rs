//! Idempotency keys: a client retries until it gets a response, and is charged once.
//!
//! ```text
//!  client  front        server         database      provider
//!    ├────▶│              │               │             │
//!    │     ● force        │               │             │
//!    │     ├─ Request ───▶│               │             │   retried at another server
//!    │     │              ├─ Find ───────▶│             │   until it is answered
//!    │     │              │◀─ Found(None) ┤             │
//!    │     │   Local:     ├─ Execute ────▶● force       │   ChargeAndRemember: one transaction
//!    │     │              │◀──────── Done ┤             │
//!    │     │   External:  ├─ Execute ────▶● force       │   Reserve: a lease on the key
//!    │     │              │◀──────── Done ┤             │
//!    │     │              ├─ Request, derived key ─────▶● force   a repeat: the same receipt
//!    │     │              │◀────────────────── Response ┤
//!    │     │              ├─ Execute ────▶● force       │   Remember
//!    │     │              │◀──────── Done ┤             │
//!    │     │◀─── Response ┤               │             │
//!    │◀────┤              │               │             │
//!
//!   found: completed ─▶ the stored response     reserved ─▶ "in progress", retry later
//!          different body ─▶ rejected           lease expired ─▶ take it over and continue
//! ```
//!
//! Each charge costs two extra round trips, one extra force, and a row that must be retained for as
//! long as a retry can arrive. A key that expires earlier gives no protection.
//!
//! Servers are stateless: a request's context travels in each message, so any server can handle a
//! retry and a crash is no worse than a lost message. Per-server key stores would not work, because
//! a retry goes to another server exactly when the first one fails. A row is written only if it
//! still has the version that was read, which acts as both a unique key and a compare-and-set. A
//! lock around lookup and charge would not be released if its owner crashed.
//!
//! No transaction spans the database and an external provider, so the provider gets a key derived
//! from the client's. A reservation alone suffices only while nothing fails: a server that takes
//! one over cannot know whether the previous owner called the provider. If the provider ignores
//! keys, a crash between call and response unavoidably risks a double or a missing charge.
//!
//! After Helland (2012), Idempotence Is Not a Medical Condition; Leach (2017), Implementing
//! Stripe-like Idempotency Keys in Postgres.
//!
//! Limits: a charge that no client retries is never resumed; keys expire by the database's wall
//! clock; a packet delayed beyond that expiry counts as a new request.
//!
//! The frontend, the database and the provider have their own modules.

use crate::{
    base::{debug_text::debug_text, settings::Described as _},
    embed,
    engine::api::{context, protocol::Protocol},
    protocols::{
        blocks::{
            database::{self, Version},
            rpc::{self, Caller, CompletedCall, Steps},
        },
        prelude::*,
    },
    steps,
    vocabulary::events,
};
use frontend::Frontend;
use provider::{Provider, ProviderRecord, ProviderRequest};
use serde::{Deserialize, Serialize};
use settings::{ChargeLocation, KeyStorage};
use store::Store;

pub use settings::Config;

pub mod settings;

mod captions;
mod guarantees;

mod frontend;

mod store;

mod provider;

/// A charge request: an idempotency key, and an amount as its body.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Charge {
    key: u64,
    amount: i64,
}

debug_text!(Charge {
    Self { key, amount } => "key {key:?}, amount {amount:?}";
});

/// The final result of a charge.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The charge succeeded, with this receipt number.
    Charged(u64),
    /// The charge was permanently declined.
    Declined,
}

debug_text!(Outcome {
    Self::Charged(receipt) => "Charged(receipt {receipt:?})";
    Self::Declined => "Declined";
});

/// The response to a charge request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The charge finished with this outcome.
    Ended(Outcome),
    /// The key was already used with a different request body.
    AnotherBody,
    /// Another attempt is in progress, or the outcome is still unknown. The caller should retry.
    InProgress,
}

/// The context of a request at a server. Every message carries it, so that servers can be
/// stateless.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Job")]
pub struct RequestContext {
    front: NodeId,
    call: CallId,
    charge: Charge,
}

debug_text!(RequestContext {
    Self { front, call, charge } => "{call:?} from {front:?}, {charge:?}";
});

/// A database transaction that a server submits. Variants that carry a version are conditional:
/// they run only if the idempotency key's row still has that version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Statement {
    /// Charges without checking or storing the key.
    Charge,
    /// Atomically charges and stores the result under a new key.
    ChargeAndRemember,
    /// Takes a lease on the key.
    Reserve(Version),
    /// Stores the request's outcome under its key.
    Remember(Version, Outcome),
}

/// The result of a committed [`Statement`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Committed")]
pub enum StatementResult {
    /// The charge was made, with this receipt number.
    Charged(u64),
    /// The key is reserved, at this version.
    Reserved(Version),
    /// This outcome is stored under the key.
    Remembered(Outcome),
}

/// The result of looking up a key: its row, version and lease status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Known")]
pub struct KeyLookup {
    version: Version,
    row: KeyRow,
    reservation: LeaseStatus,
}

/// Whether the lease on a key has expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Reservation")]
pub enum LeaseStatus {
    /// The lease has not expired, so its owner may still be working.
    Fresh,
    /// The lease has expired, and any server may take it over.
    Lapsed,
}

/// Messages between frontends, servers, the database and the provider.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// An RPC between a frontend and a server.
    Front(rpc::Message<Charge, Reply>),
    /// Looks up the request's key in the database.
    Find(RequestContext),
    /// The key's current state. Sent in response to `Find`, or to an `Execute` whose version check
    /// failed.
    Found(RequestContext, Option<KeyLookup>),
    /// Submits a transaction to the database.
    Execute(RequestContext, Statement),
    /// Confirms that the transaction has committed.
    Done(RequestContext, StatementResult),
    /// An RPC between a server and the provider.
    Provider(rpc::Message<ProviderRequest, Reply>),
}

debug_text!(Message {
    Self::Front(inner) => "{inner:?}";
    Self::Find(context) => "Find({context:?})";
    Self::Found(request, found) => "Found({found:?}, {request:?})";
    Self::Execute(request, statement) => "Execute({statement:?}, {request:?})";
    Self::Done(request, result) => "Done({result:?}, {request:?})";
    Self::Provider(inner) => "{inner:?}";
});

/// Log records of all roles.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A frontend accepted a client's request.
    Asked(OpId, Charge),
    /// A frontend finished or abandoned a request. Losing this record only causes a retry.
    Closed(OpId),
    /// A record of the shared database.
    Database(database::Record<Row>),
    /// The provider processed a charge request.
    Booked(ProviderRecord),
}

debug_text!(Record {
    Self::Asked(op, charge) => "Asked({op:?}, {charge:?})";
    Self::Closed(op) => "Closed({op:?})";
    Self::Database(inner) => "{inner:?}";
    Self::Booked(record) => "Booked({record:?})";
});

/// Timers of all roles.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// An RPC timer of a frontend or a server.
    Call(rpc::Timer),
    /// Retries a frontend's request after a pause.
    AskAgain(OpId),
    /// Ends a frontend's retry window.
    GiveUp(OpId),
    /// Expires the lease on this key at the database.
    Lapse(u64),
    /// Deletes expired keys from the database.
    Sweep,
}

debug_text!(Timer {
    Self::Call(inner) => "{inner:?}";
    Self::AskAgain(op) => "AskAgain({op:?})";
    Self::GiveUp(op) => "GiveUp({op:?})";
    Self::Lapse(key) => "Lapse(key {key:?})";
    Self::Sweep => "Sweep";
});

embed!(rpc::Message<Charge, Reply> as Message::Front);
embed!(rpc::Message<ProviderRequest, Reply> as Message::Provider);
embed!(database::Record<Row> as Record::Database);
embed!(rpc::Timer as Timer::Call);

crate::tables! {
    /// The tables of the shared database.
    pub enum Row by Name {
        /// The state of each idempotency key.
        Keys(KeyRow),
        /// Local charges, by receipt number.
        Charges(Charge),
    }
}

/// The stored state of an idempotency key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRow {
    /// The body of the key's request. A real system would store a hash.
    amount: i64,
    /// The request's outcome, or `None` while the key is reserved.
    outcome: Option<Outcome>,
    /// The time of the last write. Set only if keys expire.
    at: Option<Time>,
}

steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// A frontend persists a request before sending it, so that retries continue after a crash.
        ForceRequest => "idempotency.answered",
        /// Unanswered requests are retried.
        RetryRequest => "idempotency.answered",
        /// A key's row is written only if it still has the version that was read. If two servers
        /// both find no row, only one charges.
        CompareVersion => "idempotency.one_charge",
        /// The charge and its key are stored in one transaction, so a crash cannot separate them.
        ChargeWithKey => "idempotency.one_charge",
        /// A transaction is durable before the database acknowledges it.
        ForceCommit => "idempotency.answered_charged",
        /// A request that reuses a key with a different body is rejected.
        CompareBody => "idempotency.refuses_another_body",
        /// A declined charge is stored under its key like any other result.
        RememberDecline => "idempotency.same_answer",
        /// A server reserves the key before calling the provider. Without faults, only one server
        /// calls at a time.
        ReserveFirst => "idempotency.one_charge",
        /// All calls to the provider for one request carry the same derived key.
        DeriveKey => "idempotency.one_charge",
        /// A reservation expires, because its owner may have crashed.
        ExpireReservation => "idempotency.answered",
        /// A server that finds the key reserved responds "in progress", not with a final result.
        SayInProgress => "idempotency.refused_uncharged",
        /// Provider timeouts are not stored as results.
        RememberOnlyAnswers => "idempotency.refused_uncharged",
        /// A charge is durable at the provider before the provider responds.
        ForceBooking => "idempotency.answered_charged",
    }
}

type Ctx<'a> = context::Ctx<'a, IdempotencyKey>;

/// The state of a node, by role.
#[derive(Clone, Debug, Serialize)]
pub enum IdempotencyKey {
    /// A frontend, which sends and retries requests for clients.
    Front(Frontend),
    /// A server, which charges locally or through the provider.
    Server(Server),
    /// The database that the servers share.
    Store(Store),
    /// The external payment provider.
    Provider(Provider),
}

/// The state of a server.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Server {
    // Replayed from the log: nothing.
    // Lost in a crash.
    caller: Caller<ProviderRequest>,
    /// The request and the reservation version of each pending provider call.
    provider_calls: Table<CallId, (RequestContext, Version)>,
    /// The amount and outcome of each key. Used only with `keys: Memory`.
    local_keys: Table<u64, (i64, Outcome)>,
}

impl Protocol for IdempotencyKey {
    const NAME: &'static str = "IdempotencyKey";
    const SUMMARY: &'static str = "a key per request, so that a retried payment is charged once";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Charge];
    const EXAMPLE_WORKLOAD: &'static str = r#"Charges(clients: 2, rate: "20/s", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Idempotency, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    const ALTERNATIVES: &'static [Alternative] = settings::ALTERNATIVES;

    const TIMERS_SCANNED_MAX: usize = 4;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match self {
            Self::Front(frontend) => frontend.on_request(op, operation, ctx),
            Self::Server(_) | Self::Store(_) | Self::Provider(_) => {
                unreachable!("only frontends serve clients")
            }
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        use crate::protocols::blocks::rpc::Message::{Request, Response};
        match (self, message) {
            (Self::Server(server), Message::Front(Request { id, body })) => {
                server.on_request(RequestContext { front: from, call: id, charge: body }, ctx);
            }
            (Self::Front(frontend), Message::Front(Response { id, answer })) => {
                frontend.on_reply(from, (id, answer), ctx);
            }
            (Self::Store(store), Message::Find(request)) => {
                ctx.send(from, Message::Found(request, store.lookup(request.charge.key)));
            }
            (Self::Server(server), Message::Found(request, lookup)) => {
                server.on_found(request, lookup, ctx);
            }
            (Self::Store(store), Message::Execute(request, statement)) => {
                store.on_statement(from, request, statement, ctx);
            }
            (Self::Server(server), Message::Done(request, committed)) => {
                server.on_done(request, committed, ctx);
            }
            (Self::Provider(provider), Message::Provider(Request { id, body })) => {
                provider.on_order(from, id, body, ctx);
            }
            (Self::Server(server), Message::Provider(Response { id, answer })) => {
                server.on_provider_reply(from, (id, answer), ctx);
            }
            (
                Self::Front(_) | Self::Server(_) | Self::Store(_) | Self::Provider(_),
                Message::Front(_)
                | Message::Find(_)
                | Message::Found(..)
                | Message::Execute(..)
                | Message::Done(..)
                | Message::Provider(_),
            ) => unreachable!("{from} sent a message to the wrong role"),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match (self, timer) {
            (Self::Front(frontend), Timer::Call(timer)) => frontend.on_call_timer(timer, ctx),
            (Self::Front(frontend), Timer::AskAgain(op)) => frontend.call_next_server(op, ctx),
            (Self::Front(frontend), Timer::GiveUp(op)) => frontend.give_up(op, ctx),
            (Self::Server(server), Timer::Call(timer)) => server.on_call_timer(timer, ctx),
            (Self::Store(store), Timer::Lapse(key)) => store.expire_lease(key, ctx),
            (Self::Store(store), Timer::Sweep) => store.sweep(ctx),
            (
                Self::Front(_) | Self::Server(_) | Self::Store(_) | Self::Provider(_),
                Timer::Call(_)
                | Timer::AskAgain(_)
                | Timer::GiveUp(_)
                | Timer::Lapse(_)
                | Timer::Sweep,
            ) => unreachable!("a node sets only the timers of its role"),
        }
    }

    /// Applies a log record. Recovery and normal operation share this path.
    fn apply(&mut self, record: Logged<Record>) {
        match self {
            Self::Front(frontend) => frontend.apply(record),
            Self::Server(_) => unreachable!("a server logs nothing"),
            Self::Store(store) => {
                if let Some(record) = record.narrow() {
                    store.apply(record);
                }
            }
            Self::Provider(provider) => provider.apply(record),
        }
    }

    /// Resumes pending requests, and restarts the lease and expiry timers.
    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        match self {
            Self::Front(frontend) => frontend.on_boot(ctx),
            Self::Store(store) => store.on_boot(ctx),
            Self::Server(_) | Self::Provider(_) => {} // These roles only respond to requests.
        }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        if me.0 < config.fronts {
            Self::Front(Frontend::default())
        } else if me == config.database() {
            Self::Store(Store::default())
        } else if me == config.provider() {
            Self::Provider(Provider::new(config.provider_keys))
        } else {
            Self::Server(Server::default())
        }
    }

    fn declarations(_: &Config) -> Declarations {
        Declarations {
            caption: Some(captions::caption),
            ..crate::vocabulary::declare_in(
                crate::vocabulary::sentences::PAYMENTS,
                events::IDEMPOTENCY_KEY,
            )
        }
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.topology()
    }

    fn settings() -> Option<SettingsSchema> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.validate()
    }

    fn idle_settings(config: &Config) -> Vec<UnusedSetting> {
        config.unused_settings()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        let charged = |&Charge { key, amount }: &Charge| Fact::Charges { key, amount };
        match record {
            Record::Database(database::Record::Committed(commit)) => {
                for change in commit.changes.iter() {
                    if let Some(Row::Charges(charge)) = &change.row {
                        facts.emit(charged(charge));
                    }
                }
            }
            Record::Booked(booked) => booked.charge().iter().for_each(|c| facts.emit(charged(c))),
            Record::Asked(op, _) => facts.emit(Fact::Accepted(op.0.into())),
            Record::Closed(_)
            | Record::Database(database::Record::Truncated(_) | database::Record::Checkpoint(_)) => {
            }
        }
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Front(message) => message.topic(),
            Message::Find(request)
            | Message::Found(request, _)
            | Message::Execute(request, _)
            | Message::Done(request, _) => Topic(request.call.0 + 1),
            Message::Provider(message) => message.topic(),
        }
    }

    fn waiting(&self) -> Option<String> {
        let Self::Front(frontend) = self else { return None };
        let pending = frontend.pending_count();
        (pending > 0).then(|| format!("a server to answer {pending} of its requests"))
    }
}

/// Key lookup and result storage.
impl Server {
    fn on_request(&mut self, request: RequestContext, ctx: &mut Ctx<'_>) {
        match ctx.config().keys {
            KeyStorage::Database => ctx.send(ctx.config().database(), Message::Find(request)),
            KeyStorage::Memory => match self.local_keys.get(&request.charge.key) {
                Some((amount, _)) if *amount != request.charge.amount => {
                    reply(request, Reply::AnotherBody, ctx);
                }
                Some((_, outcome)) => reply(request, Reply::Ended(*outcome), ctx),
                None => self.charge(request, ctx),
            },
            KeyStorage::Nothing => self.charge(request, ctx),
        }
    }

    fn on_found(&mut self, request: RequestContext, lookup: Option<KeyLookup>, ctx: &mut Ctx<'_>) {
        let Some(KeyLookup { version, row, reservation }) = lookup else {
            return self.charge(request, ctx);
        };
        if row.amount != request.charge.amount && ctx.step(Step::CompareBody) {
            reply(request, Reply::AnotherBody, ctx);
        } else if let Some(outcome) = row.outcome {
            reply(request, Reply::Ended(outcome), ctx);
        } else if reservation == LeaseStatus::Lapsed && ctx.step(Step::ExpireReservation) {
            execute(request, Statement::Reserve(version), ctx);
        } else if ctx.step(Step::SayInProgress) {
            reply(request, Reply::InProgress, ctx);
        } else {
            reply(request, Reply::Ended(Outcome::Declined), ctx); // Misreports a conflict as a failure.
        }
    }

    fn on_done(&mut self, request: RequestContext, committed: StatementResult, ctx: &mut Ctx<'_>) {
        match committed {
            StatementResult::Charged(receipt) => {
                self.store_outcome(request, Version::NONE, Outcome::Charged(receipt), ctx);
            }
            StatementResult::Reserved(version) => self.call_provider(request, version, ctx),
            StatementResult::Remembered(outcome) => reply(request, Reply::Ended(outcome), ctx),
        }
    }

    fn store_outcome(
        &mut self,
        request: RequestContext,
        expected: Version,
        outcome: Outcome,
        ctx: &mut Ctx<'_>,
    ) {
        match ctx.config().keys {
            KeyStorage::Database => execute(request, Statement::Remember(expected, outcome), ctx),
            KeyStorage::Memory => {
                self.local_keys.insert(request.charge.key, (request.charge.amount, outcome));
                reply(request, Reply::Ended(outcome), ctx);
            }
            KeyStorage::Nothing => reply(request, Reply::Ended(outcome), ctx),
        }
    }

    fn decline(&mut self, request: RequestContext, expected: Version, ctx: &mut Ctx<'_>) {
        if ctx.step(Step::RememberDecline) {
            self.store_outcome(request, expected, Outcome::Declined, ctx);
        } else {
            reply(request, Reply::Ended(Outcome::Declined), ctx);
        }
    }
}

/// Charging under a new key, locally or at the provider.
impl Server {
    fn charge(&mut self, request: RequestContext, ctx: &mut Ctx<'_>) {
        let stores_keys = ctx.config().keys == KeyStorage::Database;
        match ctx.config().charge {
            ChargeLocation::Local => {
                if ctx.chance("decline", Topic(request.charge.key), ctx.config().decline) {
                    self.decline(request, Version::NONE, ctx);
                } else if stores_keys && ctx.step(Step::ChargeWithKey) {
                    execute(request, Statement::ChargeAndRemember, ctx);
                } else {
                    execute(request, Statement::Charge, ctx);
                }
            }
            ChargeLocation::External if stores_keys && ctx.step(Step::ReserveFirst) => {
                execute(request, Statement::Reserve(Version::NONE), ctx);
            }
            ChargeLocation::External => self.call_provider(request, Version::NONE, ctx),
        }
    }

    /// Calls the provider. `reserved` is the reservation's version, or `Version::NONE` without one.
    fn call_provider(&mut self, request: RequestContext, reserved: Version, ctx: &mut Ctx<'_>) {
        let id = match reserved {
            Version::NONE => CallId(UNRESERVED_CALL_FLAG | request.call.0),
            Version(number) => CallId(number),
        };
        let Charge { key, amount } = request.charge;
        let derived = ctx.config().keys != KeyStorage::Nothing && ctx.step(Step::DeriveKey);
        let order = ProviderRequest { key: derived.then_some(key), charge: Charge { key, amount } };
        self.provider_calls.insert(id, (request, reserved));
        let provider = ctx.config().provider();
        let settings = &ctx.config().provider_call;
        let completed = self.caller.call(id, (provider, order), settings, ctx);
        self.on_call_completed(completed, ctx);
    }

    fn on_provider_reply(&mut self, from: NodeId, reply: (CallId, Reply), ctx: &mut Ctx<'_>) {
        let completed = self.caller.on_response(from, reply, &ctx.config().provider_call, ctx);
        self.on_call_completed(completed, ctx);
    }

    fn on_call_timer(&mut self, timer: rpc::Timer, ctx: &mut Ctx<'_>) {
        let policy = (&ctx.config().provider_call, Steps { retry: None });
        let completed = self.caller.on_timer(timer, policy, ctx);
        self.on_call_completed(completed, ctx);
    }

    fn on_call_completed(
        &mut self,
        completed: Option<CompletedCall<ProviderRequest, Reply>>,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(CompletedCall { id, outcome }) = completed else { return };
        let Some((request, expected)) = self.provider_calls.remove(&id) else { return };
        match outcome {
            rpc::CallOutcome::Answered(Reply::Ended(Outcome::Declined)) => {
                self.decline(request, expected, ctx);
            }
            rpc::CallOutcome::Answered(Reply::Ended(outcome @ Outcome::Charged(_))) => {
                self.store_outcome(request, expected, outcome, ctx);
            }
            rpc::CallOutcome::Answered(other) => reply(request, other, ctx),
            rpc::CallOutcome::Unknown(_) | rpc::CallOutcome::NeverSent(_) => {
                if ctx.step(Step::RememberOnlyAnswers) {
                    reply(request, Reply::InProgress, ctx); // The reservation will expire.
                } else {
                    self.store_outcome(request, expected, Outcome::Declined, ctx);
                }
            }
        }
    }
}

/// The bit set in a provider call's id when the idempotency key was not reserved first. The rest of
/// that id is the frontend's call id.
const UNRESERVED_CALL_FLAG: u64 = 1 << 32;

fn execute(request: RequestContext, statement: Statement, ctx: &mut Ctx<'_>) {
    ctx.send(ctx.config().database(), Message::Execute(request, statement));
}

fn reply(request: RequestContext, reply: Reply, ctx: &mut Ctx<'_>) {
    let message: rpc::Message<Charge, Reply> =
        rpc::Message::Response { id: request.call, answer: reply };
    ctx.send(request.front, message);
}

#[cfg(test)]
mod tests;
