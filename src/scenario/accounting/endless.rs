//! Finds nodes that answer each other until the run ends, without a timer or a request.
//!
//! ```text
//!   n1 ──GoAway──▶ n2 ──GoAway──▶ n1 ──GoAway──▶ … ──▶ the end        a warning, and a step of stories
//! ```
//!
//! No property need notice such an exchange, and in production it fills a link. It is a warning and
//! no violation, because a token ring or a poll without a pause does the same by design.
//!
//! Limits: only the protocols of other crates are examined. An outline has only the last entries of
//! its run, so it gives a lower bound on the messages, and misses an exchange among much other traffic.

use crate::{
    base::{ids::EventId, table::Set, text::sanitize::sanitize},
    engine::{
        observe::trace::{TraceEntry, TraceKind},
        sim::runner::StopReason,
    },
    scenario::{plan::Plan, prelude::*, run::Run},
};
use std::collections::BTreeSet;

/// The number of messages in a row, each caused by the one before, from which an exchange is endless.
const HOPS_MIN: usize = 100;
/// The number of a run's last receipts at which an exchange may end.
const LAST_RECEIPTS: usize = 1_000;
/// The number of names that a description lists.
const NAMES_MAX: usize = 5;

pub(crate) struct EndlessExchange {
    nodes: Set<NodeId>,
    /// The types of its messages.
    labels: Set<u16>,
    count: usize,
    /// Whether the recording lacks its start, so that there were more messages than `count`.
    is_truncated: bool,
    pub(crate) since: Time,
}

impl EndlessExchange {
    pub(crate) fn of(run: &Run) -> Option<Self> {
        if !run.catalog.is_users {
            return None;
        }
        let receipts = run.entries.iter().rev().filter(|entry| is_hop(run, entry));
        let mut exchange: Option<Self> = None;
        let mut counted = BTreeSet::<EventId>::new();
        for last in receipts.take(LAST_RECEIPTS) {
            if counted.contains(&last.event) {
                continue;
            }
            let latest: Vec<&TraceEntry> = hops(run, last).take(HOPS_MIN).collect();
            if latest.len() < HOPS_MIN || has_stopped(run, &latest) || serves_clients(run, &latest)
            {
                continue;
            }
            let exchange = exchange.get_or_insert_with(|| Self::starting_at(last.at));
            exchange.add(run, &latest, &mut counted);
        }
        exchange
    }

    fn starting_at(since: Time) -> Self {
        Self { nodes: Set::new(), labels: Set::new(), count: 0, is_truncated: false, since }
    }

    /// Adds the chain that ends with these hops. Chains may branch, so each message counts once.
    fn add(&mut self, run: &Run, latest: &[&TraceEntry], counted: &mut BTreeSet<EventId>) {
        self.nodes.extend(latest.iter().map(|hop| NodeId(hop.who.0)));
        self.labels.extend(latest.iter().map(|hop| hop.label));
        for hop in hops(run, latest[0]).take_while(|hop| counted.insert(hop.event)) {
            if self.labels.contains(&hop.label) {
                self.count += 1;
                self.since = self.since.min(hop.at);
            }
        }
        let first = run.entries.partition_point(|entry| entry.at < self.since);
        self.is_truncated |= run.entries[first].event.0 as usize != first + 1;
    }

    /// Returns `n1 and n2 exchanged GoAway 10000 times, until the end`.
    pub(crate) fn describe(&self, catalog: &Catalog) -> String {
        let nodes = list(self.nodes.iter().map(|node| catalog.node(*node).to_owned()).collect());
        let messages =
            list(self.labels.iter().map(|it| catalog.messages.name(*it).into()).collect());
        let bound = if self.is_truncated { "more than " } else { "" };
        sanitize(&format!(
            "{nodes} exchanged {messages} {bound}{} times, until the end",
            self.count
        ))
    }

    /// Returns a warning at the scenario's protocol.
    pub(crate) fn warning(&self, plan: &Plan) -> Diagnostic {
        let protocol = plan.tree.root.field(&plan.text, "protocol").unwrap_or(&plan.tree.root);
        Diagnostic::warning(Code::PanicInProtocol, protocol.anchor(), self.describe(&plan.catalog))
            .label("never quiet")
            .help("each message answers the one before, without a timer or a request in between")
    }
}

/// Returns whether an entry is the receipt of a message from another node.
fn is_hop(run: &Run, entry: &TraceEntry) -> bool {
    let is_from_node = usize::from(entry.peer.0) < run.catalog.nodes.len();
    entry.kind == TraceKind::Deliver && entry.who != entry.peer && is_from_node
}

/// Returns an entry and its causes, back to a timer, a request or a boot.
fn causes<'r>(run: &'r Run, last: &'r TraceEntry) -> impl Iterator<Item = &'r TraceEntry> {
    std::iter::successors(Some(last), |entry| run.entry(entry.cause)).take_while(|entry| {
        !matches!(entry.kind, TraceKind::Timer | TraceKind::Invoke | TraceKind::Boot)
    })
}

/// Returns a receipt and those that led to it, the latest first.
fn hops<'r>(run: &'r Run, last: &'r TraceEntry) -> impl Iterator<Item = &'r TraceEntry> {
    causes(run, last).filter(|entry| is_hop(run, entry))
}

/// Returns whether the message after these hops would have arrived before the end of the run.
fn has_stopped(run: &Run, latest: &[&TraceEntry]) -> bool {
    let end = if run.end.outcome == StopReason::Finished { run.end.end } else { run.end.quiet_at };
    let pauses = latest.windows(2).map(|pair| pair[0].at.saturating_since(pair[1].at));
    pauses.max().is_none_or(|longest| longest * 2 < end.saturating_since(latest[0].at))
}

/// Returns whether these hops store data or answer clients while requests still arrive. Under load,
/// each acknowledgement of a pipeline releases its next batch.
fn serves_clients(run: &Run, latest: &[&TraceEntry]) -> bool {
    let first = latest[latest.len() - 1];
    if run.history.last().is_none_or(|call| call.invoked_at < first.at) {
        return false;
    }
    let later = &run.entries[run.entries.partition_point(|entry| entry.event < first.event)..];
    later.iter().any(|entry| {
        matches!(entry.kind, TraceKind::Reply | TraceKind::Force | TraceKind::Write)
            && latest.iter().any(|hop| hop.event == entry.cause)
    })
}

fn list(mut names: Vec<String>) -> String {
    if NAMES_MAX + 1 < names.len() {
        let more = names.len() - NAMES_MAX;
        names.truncate(NAMES_MAX);
        names.push(format!("{more} more"));
    }
    match &names[..] {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}
