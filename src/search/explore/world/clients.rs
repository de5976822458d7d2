//! The clients of the model: where their requests can go, and what they keep of the responses.
//!
//! ```text
//!   invoke ──request──▶ any node that the client could choose ──response──▶ completed
//!      └─ retry at another node · follow a redirect · time out       a session token outlives it
//! ```
//!
//! This is the untimed counterpart of `engine::clients::retry_policy`, and `successors/clients.rs`
//! has its steps. A state holds only what can still matter. So a client without a policy chooses its
//! receiver when the request arrives, and one without a further request keeps no session.

use super::{ModelMode, WorldOptions};
use crate::{
    base::{
        digest::digest,
        ids::{ClientId, NodeId, OpId, Seed},
        time::Duration,
    },
    engine::{
        clients::retry_policy::{ClientPolicy, ReplyHint, ServerSelection},
        events::operations::{Answer, OpOutcome},
        untimed::planned::{PlannedOperation, leaves_receiver_open},
    },
    scenario::plan::Plan,
    search::explore::scope::Omission,
};
use serde::Serialize;

/// The most distinct responses to one operation, which is the width of their bit set.
const RESPONSES_MAX: usize = u32::BITS as usize;

/// The progress of a client operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperationStage {
    NotInvoked,
    Pending,
    Completed(OpOutcome),
}

/// The state of one client operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OperationState {
    pub(super) stage: OperationStage,
    /// The responses in flight, as a bit set of indices into its [`ClientTables::responses`].
    pub(super) responses: u32,
    /// `None` unless it is pending, and its client has a policy.
    pub(super) attempts: Option<Attempts>,
}

impl OperationState {
    pub(super) const NOT_INVOKED: Self =
        Self { stage: OperationStage::NotInvoked, responses: 0, attempts: None };

    /// Iterates over the indices of the responses in flight.
    pub(super) fn responses_in_flight(self) -> impl Iterator<Item = u8> + Clone {
        let rest =
            std::iter::successors(Some(self.responses), |bits| Some(bits & bits.wrapping_sub(1)));
        rest.take_while(|bits| *bits != 0).map(|bits| bits.trailing_zeros() as u8)
    }
}

/// The requests that a client has sent for one operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Attempts {
    pub(super) count: u16,
    /// How many of them followed a timeout, and not a redirect.
    pub(super) retries: u16,
    pub(super) latest_receiver: NodeId,
}

/// A request that no node has handled yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct InFlightRequest {
    /// The index of its operation.
    pub(super) index: u16,
    /// `None` if it may arrive at any node that serves clients.
    pub(super) to: Option<NodeId>,
}

/// A response, without the parts that its client ignores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Response {
    pub(super) answer: Answer,
    pub(super) hint: Option<ReplyHint>,
    pub(super) from: Option<NodeId>,
}

impl Response {
    /// Returns its session token, or 0.
    pub(super) fn token(self) -> u64 {
        match self.hint {
            Some(ReplyHint::SessionToken(_, token)) => token,
            _ => 0,
        }
    }

    fn key(self) -> u128 {
        match self {
            Self { answer, hint: None, from: None } => digest(&answer).fold.end(),
            _ => digest(&self).fold.end(),
        }
    }
}

/// What the clients keep between their operations, by client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Sessions {
    pub(super) preferred_servers: Vec<Option<NodeId>>,
    pub(super) tokens: Vec<u64>,
}

/// The index of a value of [`Sessions`], in order of discovery. The first has no server and no token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SessionsId(pub(super) u32);

/// The responses and sessions found so far, each with its digest.
pub(super) struct ClientTables {
    /// By the index of the operation.
    responses: Vec<Vec<(Response, u128)>>,
    sessions: Vec<(Sessions, u128)>,
    /// For each of the sessions, the first that have the same tokens.
    same_tokens: Vec<SessionsId>,
    /// Whether receivers and attempts can differ between states that are otherwise equal.
    pub(super) has_attempts: bool,
}

impl ClientTables {
    pub(super) fn new(rules: &ClientRules, clients: u16) -> Self {
        let clients = usize::from(clients);
        let first = Sessions { preferred_servers: vec![None; clients], tokens: vec![0; clients] };
        Self {
            responses: vec![Vec::new(); rules.operations.len()],
            sessions: vec![(first, 0)],
            same_tokens: vec![SessionsId::default()],
            has_attempts: rules.has_policy
                || rules.operations.iter().any(|it| it.receiver == Receiver::ChosenWhenSent),
        }
    }

    pub(super) fn response(&self, index: usize, number: u8) -> Response {
        self.responses[index][usize::from(number)].0
    }

    pub(super) fn response_key(&self, index: usize, number: u8) -> u128 {
        self.responses[index][usize::from(number)].1
    }

    /// Returns the number of a response, or `None` if its operation has too many.
    pub(super) fn intern_response(&mut self, index: usize, response: Response) -> Option<u8> {
        let known = &mut self.responses[index];
        let number = known.iter().position(|it| it.0 == response).unwrap_or_else(|| {
            known.push((response, response.key()));
            known.len() - 1
        });
        (number < RESPONSES_MAX).then_some(number as u8)
    }

    pub(super) fn sessions(&self, id: SessionsId) -> &Sessions {
        &self.sessions[id.0 as usize].0
    }

    pub(super) fn sessions_key(&self, id: SessionsId) -> u128 {
        self.sessions[id.0 as usize].1
    }

    /// Returns the id under which handlers are cached, which see only the tokens.
    pub(super) fn tokens_id(&self, id: SessionsId) -> SessionsId {
        self.same_tokens[id.0 as usize]
    }

    pub(super) fn token(&self, id: SessionsId, client: ClientId) -> u64 {
        self.sessions(id).tokens[usize::from(client.0)]
    }

    /// Returns the id of the sessions after a change.
    pub(super) fn change(
        &mut self,
        id: SessionsId,
        change: impl FnOnce(&mut Sessions),
    ) -> SessionsId {
        let mut changed = self.sessions(id).clone();
        change(&mut changed);
        if let Some(known) = self.sessions.iter().position(|it| it.0 == changed) {
            return SessionsId(known as u32);
        }
        let index = self.sessions.len();
        let same_tokens = self.sessions.iter().position(|it| it.0.tokens == changed.tokens);
        self.same_tokens.push(SessionsId(same_tokens.unwrap_or(index) as u32));
        let key = digest(&changed).fold.end();
        self.sessions.push((changed, key));
        SessionsId(index as u32)
    }
}

/// How the first receiver of an operation is decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Receiver {
    Planned,
    /// The choice has no effect before the request arrives.
    ChosenOnArrival,
    ChosenWhenSent,
}

/// What the client of one operation may do.
#[derive(Clone, Copy, Debug)]
pub(super) struct OperationRules {
    pub(super) receiver: Receiver,
    /// Whether the workload leaves the receiver to the client, and there are several nodes.
    pub(super) may_switch_server: bool,
    /// Whether it goes to its client's preferred server, and so can also change that.
    pub(super) is_sticky: bool,
    pub(super) keeps_token: bool,
}

/// What the clients of a model may do.
pub(super) struct ClientRules {
    pub(super) operations: Vec<OperationRules>,
    /// Whether a client can send a second request for an operation, or prefers a server.
    pub(super) has_policy: bool,
    /// The most retries of one operation.
    pub(super) retries_max: u16,
    /// A timeout leads to a retry only after at most this many requests.
    pub(super) retried_requests_max: usize,
    /// The same for a redirect. It is 0 if clients do not follow them.
    pub(super) redirected_requests_max: usize,
    /// The parts of the scenario's clients that the model leaves out.
    pub(super) left_out: Vec<Omission>,
}

impl ClientRules {
    /// `shows_receiver` tells whether a checker sees the receiver when an operation is invoked.
    pub(super) fn new(
        plan: &Plan,
        options: &WorldOptions,
        mode: ModelMode,
        planned: &[PlannedOperation],
        shows_receiver: &dyn Fn(OpId) -> bool,
    ) -> Self {
        let policy = &plan.setup.manners;
        let server_count = plan.catalog.serving.len();
        // Even with one server, a client follows a response or a redirect to any other node.
        let may_switch_server = |it: &PlannedOperation| {
            plan.catalog.nodes.len() > 1 && leaves_receiver_open(&plan.setup, options.seed, it)
        };
        let has_choice = |it: &PlannedOperation| server_count > 1 && may_switch_server(it);
        let has_session = |it: &PlannedOperation| {
            planned.iter().filter(|other| other.entry.client == it.entry.client).count() > 1
        };

        let mut left_out = Vec::new();
        let mut includes = |part: Omission, is_in_scenario: bool| {
            if is_in_scenario && mode.omitted.contains(part) {
                left_out.push(part);
                return false;
            }
            is_in_scenario
        };
        let chooses = includes(Omission::Receivers, planned.iter().any(has_choice));
        let may_resend = retries_of(plan) > 0 || policy.server.follows_redirects();
        let resends = includes(Omission::Retries, may_resend && !planned.is_empty());
        let has_sessions = includes(Omission::Sessions, resends || planned.iter().any(has_session));

        let retries_max = if resends { retries_of(plan) } else { 0 };
        let retries_max = retries_max.min(mode.retries_max.unwrap_or(u16::MAX));
        let follows_redirects = resends && policy.server.follows_redirects();
        let prefers_servers = has_sessions
            && policy.server != ServerSelection::Any
            && planned.iter().any(|it| may_switch_server(it) && has_session(it));
        let has_policy = retries_max > 0 || follows_redirects || prefers_servers;

        let rules_of = |it: &PlannedOperation| OperationRules {
            receiver: if !chooses || !has_choice(it) {
                Receiver::Planned
            } else if has_policy || shows_receiver(it.entry.op) {
                Receiver::ChosenWhenSent
            } else {
                Receiver::ChosenOnArrival
            },
            may_switch_server: may_switch_server(it),
            is_sticky: prefers_servers
                && has_session(it)
                && policy.server.is_sticky(it.entry.operation),
            keeps_token: has_sessions && (has_session(it) || has_policy),
        };
        Self {
            operations: planned.iter().map(rules_of).collect(),
            has_policy,
            retries_max,
            retried_requests_max: policy.pauses.len(),
            redirected_requests_max: match follows_redirects {
                true => policy.pauses.len() + server_count,
                false => 0,
            },
            left_out,
        }
    }

    /// Returns what the client of an operation uses of a reply, given its current token.
    pub(super) fn response(
        &self,
        index: usize,
        from: NodeId,
        (answer, hint): (Answer, Option<ReplyHint>),
        token: u64,
    ) -> Response {
        let rules = self.operations[index];
        let hint = hint.filter(|hint| match *hint {
            ReplyHint::Redirect(_) => self.redirected_requests_max > 0,
            ReplyHint::SessionToken(_, seen) => rules.keeps_token && seen > token,
            ReplyHint::Unknown => true,
        });
        Response { answer, hint, from: rules.is_sticky.then_some(from) }
    }
}

/// Returns how often a client of the scenario can retry one operation before it gives up.
pub(crate) fn retries_of(plan: &Plan) -> u16 {
    let ClientPolicy { timeout, pauses, .. } = &plan.setup.manners;
    let mut elapsed = Duration::ZERO;
    let in_time = pauses.iter().take_while(|(pause_min, _)| {
        elapsed = elapsed + *timeout + *pause_min;
        elapsed <= plan.setup.patience
    });
    in_time.count() as u16
}

/// Sends the requests whose receiver is open to the servers in turn.
pub(super) fn spread_receivers(plan: &Plan, seed: Seed, planned: &mut [PlannedOperation]) {
    let open = planned.iter_mut().filter(|it| leaves_receiver_open(&plan.setup, seed, it));
    for (operation, server) in open.zip(plan.catalog.serving.iter().cycle()) {
        operation.entry.node = *server;
    }
}
