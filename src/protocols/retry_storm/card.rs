//! The playground's card of a proxy or the server: open calls, retries and the queue.
//!
//! The server's queue shows the copies of one request together, and marks those past their deadline.

use super::{Proxy, RetryStorm, server::Server};
use crate::{
    engine::api::{
        card::{Card, CardCell, CardContext, Tone},
        protocol::CircuitState,
    },
    protocols::prelude::*,
};

type Context<'a> = CardContext<'a, RetryStorm>;

/// The number of requests at which the bar of an unbounded queue is full.
const FULL_BAR: u64 = 100;

pub(super) fn of(node: &RetryStorm, context: &Context<'_>) -> Card {
    match node {
        RetryStorm::Middle(proxy) => proxy_card(proxy),
        RetryStorm::Server(server) => server_card(server, context),
    }
}

fn proxy_card(proxy: &Proxy) -> Card {
    let (open, retried) = (proxy.caller.open(), proxy.caller.retried());
    let mut card = Card::new();
    for (_, circuit) in proxy.caller.circuits() {
        card = match circuit {
            CircuitState::Closed => card,
            CircuitState::HalfOpen => card.badge("breaker half-open", Tone::Warning),
            CircuitState::Open => card.badge("breaker open", Tone::Bad),
        };
    }
    if retried > 0 {
        card = card.badge(format!("retrying {retried} of {open}"), Tone::Warning);
    }
    let tone = if retried > 0 { Tone::Warning } else { Tone::Active };
    card.gauge("open calls", open as u64, FULL_BAR, tone)
}

fn server_card(server: &Server, context: &Context<'_>) -> Card {
    let (now, pending) = (context.wall_clock(), server.pending_count());
    let mut copies: Table<OpId, u32> = Table::new();
    let mut expired = 0;
    for request in server.pending() {
        *copies.entry_or_default(request.op) += 1;
        expired += usize::from(request.until <= now);
    }
    let (role, tone) = match pending {
        0 => ("idle", Tone::Plain),
        _ if expired > 0 => ("overloaded", Tone::Bad),
        _ => ("busy", Tone::Active),
    };
    let capacity = context.config().queue_max.map_or(FULL_BAR, u64::from);
    let mut card = Card::new().role(role, tone).gauge("queue", pending as u64, capacity, tone);
    if pending > copies.len() {
        card = card.badge(format!("{} duplicates", pending - copies.len()), Tone::Warning);
    }
    if expired > 0 {
        card = card.badge(format!("{expired} expired"), Tone::Bad);
    }
    let cell = |(op, count): (&OpId, &u32)| {
        let tone = if *count > 1 { Tone::Warning } else { Tone::Plain };
        CardCell::new(format!("×{count}")).caption(op.to_string()).tone(tone)
    };
    // The page shows the last cells, and the oldest requests have the most copies.
    card.strip("copies of each request", copies.iter().rev().map(cell).collect())
}
