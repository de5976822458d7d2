//! Requests: an explicit list of timed operations, for scripts and exact counts.
//!
//! ```text
//!   Requests([
//!       (at: "0ms", ask: Transfer(from: 0, to: 1, amount: 5)),
//!       (at: "10ms", client: 2, op: 7, node: "c", ask: Audit),
//!   ])
//! ```
//!
//! Only the target node is random, if none is named. The client defaults to the first, and the
//! operation id to that client's next. Scripts give explicit ids, so that removing an operation
//! does not renumber the others. Times must not decrease, and simultaneous requests are issued in
//! list order. An empty list sends nothing, for a protocol that only timers drive.
//!
//! Custom requests such as `ask: Buy(seat: 3)` are parsed in `requests/custom.rs` once the protocol
//! is known.

mod custom;

use crate::{
    base::{ids::OpId, table::Set, time::serialize_as_text},
    engine::{
        api::declarations::CallSignature,
        clients::{ClientRequest, NextTiming, RequestTarget},
        events::{
            custom::{CustomTypeInfo, CustomValue},
            request_kinds::RequestKind,
        },
    },
    protocols::workload::prelude::*,
};
use custom::CustomRequest;
use serde::{Deserialize, Serialize};
use std::{ops::RangeInclusive, sync::Arc};

/// The workload's registry entry.
pub(super) const ENTRY: WorkloadEntry =
    WorkloadEntry { name: "Requests", summary: "a list of requests at given times", build };

crate::settings! {
    /// A request listed in a scenario or script.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Asked")]
    pub struct ScriptedRequest {
        /// The time of the request, from the start of the run.
        #[serde(serialize_with = "serialize_as_text")]
        pub at: Duration,
        /// The issuing client, counted from 1.
        #[serde(default = "one", skip_serializing_if = "is_one")]
        pub client: u16,
        /// The operation's id. Assigned automatically by default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub op: Option<u32>,
        /// The target node. By default, any node that serves clients.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub node: Option<String>,
        /// The operation to request.
        pub ask: Operation,
    }
}

fn one() -> u16 {
    1
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_one(client: &u16) -> bool {
    *client == 1
}

/// The scripted requests, grouped by client.
#[derive(Debug)]
struct Requests {
    clients: Vec<Vec<RequestEntry>>,
    listed: Vec<(Duration, ClientId)>,
    named: Vec<String>,
}

/// An entry of the request list.
#[derive(Clone, Debug)]
struct RequestEntry {
    request: ScriptedRequest,
    /// The protocol-specific request, if this is not a built-in operation.
    custom: Option<Box<CustomRequest>>,
}

fn build(text: &str, named: &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    /// The workload's settings: the list of requests.
    #[derive(Deserialize)]
    struct List(Vec<ScriptedRequest>);

    let (text, mut customs) = custom::extract(text, named);
    let List(list) = named.decode(&text)?;
    let entries = list.into_iter().enumerate();
    let entries = entries.map(|(index, request)| RequestEntry {
        request,
        custom: customs.remove(&index).map(Box::new),
    });
    validate(entries.collect()).map_err(|reason| {
        vec![Diagnostic::error(Code::BadSetting, named.name_span, reason).label("here")]
    })
}

/// Builds the workload from in-memory requests, each with its source text if it is a custom
/// request. Returns `None` if the list is invalid.
pub(crate) fn from_list<'a>(
    list: impl Iterator<Item = (&'a ScriptedRequest, Option<&'a str>)>,
) -> Option<Arc<dyn Workload>> {
    let entries = list.map(|(request, custom)| RequestEntry {
        request: request.clone(),
        custom: custom.map(CustomRequest::from_text).map(Box::new),
    });
    validate(entries.collect()).ok()
}

fn validate(entries: Vec<RequestEntry>) -> Result<Arc<dyn Workload>, &'static str> {
    if !entries.is_sorted_by_key(|entry| entry.request.at) {
        return Err("requests must be listed in the order of their `at` times");
    }
    if entries
        .iter()
        .any(|RequestEntry { request, .. }| request.client == 0 || request.op == Some(0))
    {
        return Err("clients and operations are counted from 1");
    }
    let requests = Requests::of(entries);
    if !requests.has_distinct_ids() {
        return Err("two requests have the same id: give each a different `op`");
    }
    Ok(Arc::new(requests))
}

impl Requests {
    fn of(entries: Vec<RequestEntry>) -> Self {
        let list = || entries.iter().map(|entry| &entry.request);
        let named: Set<&String> = list().filter_map(|request| request.node.as_ref()).collect();
        let named = named.iter().copied().cloned().collect();
        let clients = list().map(|request| request.client).max().unwrap_or(1);
        let listed = list().map(|request| (request.at, ClientId(request.client - 1))).collect();
        let mut by_client = vec![Vec::new(); usize::from(clients)];
        for entry in entries {
            by_client[usize::from(entry.request.client) - 1].push(entry);
        }
        Self { clients: by_client, listed, named }
    }

    fn has_distinct_ids(&self) -> bool {
        let of = |(client, list): (usize, &Vec<RequestEntry>)| {
            let client = ClientId(client as u16);
            (0..list.len() as u64).map(move |nth| self.number(client, nth))
        };
        let mut numbers: Vec<OpId> = self.clients.iter().enumerate().flat_map(of).collect();
        numbers.sort_unstable();
        numbers.windows(2).all(|pair| pair[0] != pair[1])
    }

    fn entry(&self, client: ClientId, nth: u64) -> Option<&RequestEntry> {
        self.clients[usize::from(client.0)].get(usize::try_from(nth).ok()?)
    }

    fn request(&self, client: ClientId, nth: u64) -> Option<&ScriptedRequest> {
        self.entry(client, nth).map(|entry| &entry.request)
    }
}

impl Workload for Requests {
    fn clients(&self) -> u16 {
        self.clients.len() as u16
    }

    fn number(&self, client: ClientId, nth: u64) -> OpId {
        let explicit = self.request(client, nth).and_then(|request| request.op);
        let next = nth * u64::from(self.clients()) + u64::from(client.0) + 1;
        OpId(explicit.unwrap_or(next as u32))
    }

    fn named(&self) -> Vec<String> {
        self.named.clone()
    }

    fn listed(&self) -> &[(Duration, ClientId)] {
        &self.listed
    }

    fn asks(&self) -> Vec<RequestKind> {
        let kind = |entry: &RequestEntry| match &entry.custom {
            Some(custom) => custom.kind(), // Unknown requests have already been reported.
            None => Some(RequestKind::of(entry.request.ask)),
        };
        let kinds: Set<_> = self.clients.iter().flatten().filter_map(kind).collect();
        kinds.iter().copied().collect()
    }

    fn accounts(&self) -> Vec<RangeInclusive<u32>> {
        let mut accounts = Set::new();
        for entry in self.clients.iter().flatten() {
            if let Operation::Transfer { from, to, .. } = entry.request.ask {
                accounts.insert(from);
                accounts.insert(to);
            }
        }
        accounts.iter().map(|&account| account..=account).collect()
    }

    fn calls(&self) -> Vec<CallSignature> {
        self.clients.iter().flatten().filter_map(|entry| entry.custom.as_ref()?.call()).collect()
    }

    fn learn(&mut self, types: &[&'static CustomTypeInfo]) -> Vec<Diagnostic> {
        let mut errors = Vec::new();
        for entry in self.clients.iter_mut().flatten() {
            let Some(custom) = &mut entry.custom else { continue };
            match custom.resolve(types) {
                Ok(operation) => entry.request.ask = operation,
                Err(error) => errors.push(*error),
            }
        }
        errors
    }

    fn word(&self, draw: &mut OperationRng<'_>) -> Option<CustomValue> {
        self.entry(draw.client(), draw.nth())?.custom.as_ref()?.value()
    }

    fn first(&self, draw: &mut OperationRng<'_>) -> Duration {
        // A client without requests never starts.
        self.request(draw.client(), 0).map_or(Duration::from_nanos(u64::MAX), |request| request.at)
    }

    fn next(&self, draw: &mut OperationRng<'_>) -> ClientRequest {
        let client = draw.client();
        let nth = draw.nth();
        let request = self.request(client, nth).expect("the client has another listed request");
        let timing = match self.request(client, nth + 1) {
            Some(next) => NextTiming::After(next.at - request.at),
            None => NextTiming::Never,
        };
        let index = |name: &String| self.named.binary_search(name);
        let target = match request.node.as_ref().map(index) {
            Some(Ok(index)) => RequestTarget::Named(index),
            _ => RequestTarget::Any,
        };
        ClientRequest { operation: request.ask, target, again: timing }
    }
}
