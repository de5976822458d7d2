//! The per-run state of all clients, and the history of their operations.
//!
//! ```text
//!   per client      operations invoked · timing of the next · preferred server · session token
//!   per operation   history entry · custom request · retry state, while it is pending
//! ```
//!
//! Invariants: every invocation has one history entry, an operation completes once, and only a
//! pending operation has retry state.

use super::{NextTiming, StoppedClient, retry_policy::RetryState};
use crate::{
    base::table::Table,
    engine::{
        events::operations::{History, HistoryEntry, OpOutcome},
        prelude::*,
    },
};
use std::{collections::VecDeque, fmt::Debug};

/// The state that a client keeps between operations.
#[derive(Clone, Copy, Debug)]
struct Session {
    invocations: u64,
    next_timing: NextTiming,
    preferred_server: Option<NodeId>,
    token: u64,
}

impl Session {
    const NEW: Self =
        Self { invocations: 0, next_timing: NextTiming::Never, preferred_server: None, token: 0 };
}

/// All clients of a run.
#[derive(Clone, Debug)]
pub(crate) struct ClientState {
    sessions: Vec<Session>,
    history: History,
    /// The full value of each custom request.
    custom_requests: Table<OpId, CustomValue>,
    /// The retry state of each pending operation. Empty under the default client policy.
    retries: Table<OpId, RetryState>,
    /// In the order in which they were recorded.
    stopped: Vec<StoppedClient>,
    /// The client of each listed request that waits for a completion; see `RunSetup::closed_loop`.
    pub(super) held_back: VecDeque<ClientId>,
}

impl ClientState {
    pub(crate) fn new(clients: u16) -> Self {
        Self {
            sessions: vec![Session::NEW; usize::from(clients)],
            history: History::default(),
            custom_requests: Table::new(),
            retries: Table::new(),
            stopped: Vec::new(),
            held_back: VecDeque::new(),
        }
    }

    pub(crate) fn reset(&mut self) {
        self.sessions.fill(Session::NEW);
        self.history.clear();
        self.custom_requests.clear();
        self.retries.clear();
        self.stopped.clear();
        self.held_back.clear();
    }

    pub(super) fn stop(&mut self, client: ClientId, at: Time) {
        let invocations = self.session(client).invocations;
        self.stopped.push(StoppedClient { client, at, invocations });
    }

    pub(crate) fn stopped(&self) -> &[StoppedClient] {
        &self.stopped
    }

    #[inline]
    fn session(&self, client: ClientId) -> &Session {
        &self.sessions[usize::from(client.0)]
    }

    #[inline]
    fn session_mut(&mut self, client: ClientId) -> &mut Session {
        &mut self.sessions[usize::from(client.0)]
    }

    pub(super) fn invocations(&self, client: ClientId) -> u64 {
        self.session(client).invocations
    }

    /// Counts an invocation. Returns its index within the client, from 0.
    #[inline]
    pub(super) fn count_invocation(&mut self, client: ClientId) -> u64 {
        let session = self.session_mut(client);
        session.invocations += 1;
        session.invocations - 1
    }

    #[inline]
    pub(super) fn next_timing(&self, client: ClientId) -> NextTiming {
        self.session(client).next_timing
    }

    #[inline]
    pub(super) fn set_next_timing(&mut self, client: ClientId, timing: NextTiming) {
        self.session_mut(client).next_timing = timing;
    }

    pub(super) fn preferred_server(&self, client: ClientId) -> Option<NodeId> {
        self.session(client).preferred_server
    }

    pub(super) fn set_preferred_server(&mut self, client: ClientId, server: NodeId) {
        self.session_mut(client).preferred_server = Some(server);
    }

    /// Returns the session token of an operation's client; 0 on a test bench.
    pub(crate) fn session_token(&self, op: OpId) -> u64 {
        let client = self.history.get(op).map(|entry| usize::from(entry.client.0));
        client.and_then(|client| self.sessions.get(client)).map_or(0, |session| session.token)
    }

    pub(crate) fn session_tokens(&self) -> Vec<u64> {
        self.sessions.iter().map(|session| session.token).collect()
    }

    /// Replaces the session token of each client, for the model checker or a replay.
    pub(crate) fn set_session_tokens(&mut self, tokens: &[u64]) {
        for (session, token) in self.sessions.iter_mut().zip(tokens) {
            session.token = *token;
        }
    }

    /// Raises the session token of an operation's client to at least `token`.
    pub(super) fn advance_session_token(&mut self, op: OpId, token: u64) {
        let session = self.session_mut(self.entry(op).client);
        session.token = session.token.max(token);
    }

    #[inline]
    pub(crate) fn history(&self) -> &History {
        &self.history
    }

    /// Returns the history entry of an invoked operation.
    #[inline]
    pub(crate) fn entry(&self, op: OpId) -> &HistoryEntry {
        self.history.get(op).expect("an operation in flight was invoked")
    }

    #[inline]
    pub(crate) fn is_pending(&self, op: OpId) -> bool {
        self.entry(op).ending.is_none()
    }

    /// Returns the client that invoked an operation; client 0 on a test bench.
    pub(crate) fn invoking_client(&self, op: OpId) -> ClientId {
        self.history.get(op).map_or(ClientId(0), |entry| entry.client)
    }

    #[inline]
    pub(crate) fn add_operation(&mut self, entry: HistoryEntry) {
        self.history.push(entry);
    }

    /// Records an operation's outcome and returns its entry.
    #[inline]
    pub(crate) fn complete(&mut self, op: OpId, at: Time, outcome: OpOutcome) -> HistoryEntry {
        let entry = self.history.get_mut(op).expect("a completed operation was invoked");
        debug_assert!(entry.ending.is_none(), "an operation completes once");
        entry.ending = Some((at, outcome));
        *entry
    }

    pub(crate) fn custom_request(&self, op: OpId) -> Option<&CustomValue> {
        self.custom_requests.get(&op)
    }

    pub(crate) fn add_custom_request(&mut self, op: OpId, request: CustomValue) {
        self.custom_requests.insert(op, request);
    }

    pub(super) fn begin_retries(&mut self, op: OpId, retry: RetryState) {
        self.retries.insert(op, retry);
    }

    pub(super) fn retry_state(&mut self, op: OpId) -> Option<&mut RetryState> {
        self.retries.get_mut(&op)
    }

    pub(super) fn end_retries(&mut self, op: OpId) -> Option<RetryState> {
        self.retries.remove(&op)
    }

    pub(crate) fn assert_invariants(&self) {
        let invocations: u64 = self.sessions.iter().map(|session| session.invocations).sum();
        assert_eq!(self.history.entries().len() as u64, invocations, "one entry per invocation");
        assert!(
            self.retries.keys().all(|&op| self.is_pending(op)),
            "only pending operations retry"
        );
    }
}
