//! The command handler: loads an account, validates a command and appends its event at the expected
//! version.
//!
//! ```text
//!   command ──▶ Load ──▶ Loaded ──validate──▶ Append ──▶ Appended ──▶ done, and periodic snapshots
//!                 ▲                  └─▶ rejected │
//!                 └────────── Outdated ◀──────────┘
//! ```
//!
//! A handler has no durable state: the store deduplicates commands by id, so they can be retried
//! after a crash. If a cached account rejects a command, the handler reloads the account first,
//! because a rejection is final and the cache may be stale.
//!
//! Limits: a command is retried until the store responds.

use super::{
    Ctx, EventSourcing, LoadedAccount, Message, Step, Timer, process_manager::Transfer,
    settings::Aggregates, store::AppendRequest, time_travel::Millis,
};
use crate::{
    engine::{api::context::Delay, events::custom::CustomType},
    protocols::{
        blocks::{
            bank_account::{Command, Event, State},
            event_log::StoredEvent,
        },
        prelude::*,
    },
    vocabulary::patterns::{AddsUp, BalanceAsOf, BalanceAt, StoodAt},
};
use serde::Serialize;

/// Builds a command id from the operation id and the transfer's step (debit, credit or refund).
pub(super) fn command_id(operation: u64, leg: u64) -> u64 {
    operation << 2 | leg
}

/// Returns the id shared by a transfer's debit, credit and refund commands.
pub(super) fn transfer_id(command: u64) -> u64 {
    command >> 2
}

/// Returns the id of a command's `nth` additional event.
pub(super) fn line_item_id(command: u64, nth: u64) -> u64 {
    nth << 40 | command
}

/// A command or query in progress at a handler.
#[derive(Clone, Debug, Serialize)]
pub(super) struct PendingRequest {
    pub(super) account: u32,
    pub(super) kind: AccountRequest,
    pub(super) reply_to: ReplyTo,
    /// The last message sent to the store, kept for retries.
    last_sent: Option<Message>,
    /// The account state that the command was validated against.
    validated_against: Option<State>,
}

/// The command or query to execute.
#[derive(Clone, Debug, Serialize)]
pub(super) enum AccountRequest {
    /// A command to validate and append.
    Command(Command),
    /// A query for the current balance, or for the balance at a version.
    Balance(Option<u64>),
    /// A query for the balance at a point in time.
    BalanceAsOf(Millis),
}

/// The recipient of a request's result.
#[derive(Clone, Debug, Serialize)]
pub(super) enum ReplyTo {
    Client(OpId),
    Transfer(u64, Transfer),
}

impl PendingRequest {
    pub(super) fn new(account: u32, kind: AccountRequest, reply_to: ReplyTo) -> Self {
        Self { account, kind, reply_to, last_sent: None, validated_against: None }
    }
}

/// The command handler's requests to the event store.
impl EventSourcing {
    pub(super) fn on_client_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let parsed = if let Operation::Read { key } = operation {
            Some((key, AccountRequest::Balance(None)))
        } else if let Some(BalanceAt { account, version }) = ctx.custom_request(op) {
            Some((account, AccountRequest::Balance(Some(version.unsigned_abs()))))
        } else if let Some(BalanceAsOf { account, millis }) = ctx.custom_request(op) {
            let origin = ctx.clock_origin().as_nanos() / 1_000_000;
            Some((account, AccountRequest::BalanceAsOf(Millis(millis.saturating_add(origin)))))
        } else {
            Command::from_request(op, operation, ctx)
                .map(|(account, it)| (account, AccountRequest::Command(it)))
        };
        match parsed {
            Some((account, kind)) => {
                let request = PendingRequest::new(account, kind, ReplyTo::Client(op));
                self.start_request(command_id(op.0.into(), 0), request, ctx);
            }
            None => ctx.reply(op, Answer::NotDone),
        }
    }

    /// Starts a request unless it is already in progress.
    pub(super) fn start_request(
        &mut self,
        command: u64,
        request: PendingRequest,
        ctx: &mut Ctx<'_>,
    ) {
        if self.pending.contains_key(&command) {
            return;
        }
        let cached = self.cached.get(&request.account).cloned();
        let decision = match &request.kind {
            AccountRequest::Command(requested) => {
                cached.and_then(|state| Some((state.decide(requested)?, state)))
            }
            AccountRequest::Balance(_) | AccountRequest::BalanceAsOf(_) => None,
        };
        self.pending.insert(command, request);
        match decision {
            Some((event, state)) => self.append(command, event, state, ctx),
            None => self.load(command, ctx),
        }
    }

    fn load(&mut self, command: u64, ctx: &mut Ctx<'_>) {
        let Some(request) = self.pending.get(&command) else { return };
        let message = match request.kind {
            AccountRequest::Command(_) => Message::Load(command, request.account, None),
            AccountRequest::Balance(upto) => Message::Load(command, request.account, upto),
            AccountRequest::BalanceAsOf(time) => Message::LoadAsOf(command, request.account, time),
        };
        self.send(command, message, ctx);
    }

    fn append(&mut self, command: u64, event: Event, state: State, ctx: &mut Ctx<'_>) {
        let Some(request) = self.pending.get_mut(&command) else { return };
        let (event, further) = event.split(ctx.config().granularity);
        let append = AppendRequest {
            command,
            account: request.account,
            expected: state.version,
            event,
            further,
        };
        request.validated_against = Some(state);
        self.send(command, Message::Append(append), ctx);
    }

    fn send(&mut self, command: u64, message: Message, ctx: &mut Ctx<'_>) {
        if let Some(request) = self.pending.get_mut(&command) {
            request.last_sent = Some(message.clone());
            let account = request.account;
            ctx.send(self.route(account), message);
            let timeout = ctx.config().retry;
            ctx.set_timer(Delay::Between(timeout / 2, timeout), Timer::Retry(command));
        }
    }

    pub(super) fn retry(&mut self, command: u64, ctx: &mut Ctx<'_>) {
        let last_sent = self.pending.get(&command).and_then(|request| request.last_sent.clone());
        if let Some(message) = last_sent {
            self.send(command, message, ctx);
        }
    }
}

/// The command handler's processing of responses from the event store.
impl EventSourcing {
    pub(super) fn on_loaded(&mut self, command: u64, loaded: &LoadedAccount, ctx: &mut Ctx<'_>) {
        let Some(request) = self.pending.get(&command) else { return };
        if !matches!(request.last_sent, Some(Message::Load(..) | Message::LoadAsOf(..))) {
            return; // A late duplicate: the command has already been validated.
        }
        let account = request.account;
        let kind = request.kind.clone();
        let state = replay(loaded, ctx);
        self.set_snapshot_base(account, loaded.snapshot.as_ref(), ctx);
        match kind {
            AccountRequest::Balance(_) => {
                let to = state.cents();
                let replayed = loaded.events.len() as u32;
                let fact = AddsUp { stream: account, version: state.version, to, replayed };
                self.reply_balance(command, to, &fact, ctx);
            }
            AccountRequest::BalanceAsOf(Millis(millis)) => {
                let balance = state.cents();
                self.reply_balance(
                    command,
                    balance,
                    &StoodAt { stream: account, millis, balance },
                    ctx,
                );
            }
            AccountRequest::Command(_) if loaded.is_done => {
                self.complete(command, Answer::Done, ctx);
            }
            AccountRequest::Command(requested) => match state.decide(&requested) {
                Some(event) => self.append(command, event, state, ctx),
                None => self.complete(command, Answer::NotDone, ctx),
            },
        }
    }

    /// Handles a version conflict with a concurrent append.
    pub(super) fn on_version_conflict(&mut self, command: u64, version: u64, ctx: &mut Ctx<'_>) {
        let Some(request) = self.pending.get(&command) else { return };
        let Some(Message::Append(append)) = &request.last_sent else { return };
        if append.expected == version {
            return; // The response to an earlier attempt.
        }
        let append = append.clone();
        let account = request.account;
        self.cached.remove(&account);
        if ctx.step(Step::JudgeAgain) {
            self.load(command, ctx);
        } else {
            self.send(command, Message::Append(AppendRequest { expected: version, ..append }), ctx);
        }
    }

    /// Completes a command. The stored event may come from an earlier attempt or another handler,
    /// possibly under a different schema version.
    pub(super) fn on_appended(&mut self, stored: &StoredEvent<Event>, ctx: &mut Ctx<'_>) {
        let StoredEvent { command, stream, version, event, .. } = stored;
        let Some(request) = self.pending.get_mut(command) else { return };
        let is_next = |state: &State| (state.version + 1, state.schema) == (*version, event.schema);
        self.cached.remove(stream);
        if let Some(mut state) = request.validated_against.take().filter(is_next) {
            // The same version and schema give the same decision, whichever attempt was appended.
            let unsplit = match &request.kind {
                AccountRequest::Command(requested) => state.decide(requested),
                AccountRequest::Balance(_) | AccountRequest::BalanceAsOf(_) => None,
            };
            let further = unsplit.map(|unsplit| unsplit.split(ctx.config().granularity).1);
            state.apply(event);
            further.iter().flatten().for_each(|event| state.apply(event));
            self.save_snapshot_if_due(*stream, version - 1, &state, ctx);
            if ctx.config().aggregates == Aggregates::Cached {
                self.cached.insert(*stream, state);
            }
        }
        self.complete(*command, Answer::Done, ctx);
    }

    /// Removes a pending request and returns its requester.
    fn remove_pending(&mut self, command: u64, ctx: &mut Ctx<'_>) -> Option<ReplyTo> {
        ctx.cancel_timer(Timer::Retry(command));
        self.pending.remove(&command).map(|request| request.reply_to)
    }

    fn reply_balance(
        &mut self,
        command: u64,
        balance: i64,
        fact: &impl CustomType,
        ctx: &mut Ctx<'_>,
    ) {
        if let Some(ReplyTo::Client(op)) = self.remove_pending(command, ctx) {
            ctx.reply_with(op, Answer::Value(balance), fact);
        }
    }

    pub(super) fn complete(&mut self, command: u64, answer: Answer, ctx: &mut Ctx<'_>) {
        match self.remove_pending(command, ctx) {
            Some(ReplyTo::Client(op)) => ctx.reply(op, answer),
            Some(ReplyTo::Transfer(transfer_id, transfer)) if answer == Answer::NotDone => {
                self.refund(transfer_id, transfer, ctx);
            }
            Some(ReplyTo::Transfer(..)) | None => {}
        }
    }
}

/// Rebuilds an account from its snapshot and later events, upcast to the current schema.
fn replay(loaded: &LoadedAccount, ctx: &mut Ctx<'_>) -> State {
    let LoadedAccount { schema, snapshot, events, .. } = loaded;
    let schema = *schema;
    let new = State::new(schema);
    let mut state = snapshot.as_ref().map_or(new, |saved| State { schema, ..saved.clone() });
    let is_field_missing = events.iter().any(|event| event.lacks_fee(schema));
    let default = (!is_field_missing || ctx.step(Step::DefaultOfField)).then_some(0);
    events.iter().for_each(|event| state.apply(&event.upcast(schema, default)));
    State { version: loaded.version, ..state }
}
