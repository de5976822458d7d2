//! The playground's card of a proxy or the server: open calls, retries and the queue.
//!
//! ```text
//!   proxy   retrying 76 of 116        server   queue 360 · 166 duplicates · 320 expired
//! ```
//!
//! A request has expired if its deadline has passed on the server's clock.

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
    let open = proxy.caller.open();
    let retried = proxy.caller.retried();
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
    let now = context.wall_clock();
    let pending = server.pending_count();
    let mut operations: Table<OpId, ()> = Table::new();
    let mut expired = 0;
    let mut cells = Vec::new();
    for request in server.pending() {
        operations.insert(request.op, ());
        let is_expired = request.until <= now;
        expired += usize::from(is_expired);
        let (text, tone) =
            if is_expired { ("expired", Tone::Bad) } else { ("in time", Tone::Good) };
        cells.push(CardCell::new(text).caption(request.op.to_string()).tone(tone));
    }
    let (role, tone) = match pending {
        0 => ("idle", Tone::Plain),
        _ if expired > 0 => ("overloaded", Tone::Bad),
        _ => ("busy", Tone::Active),
    };
    let capacity = context.config().queue_max.map_or(FULL_BAR, u64::from);
    let mut card = Card::new().role(role, tone).gauge("queue", pending as u64, capacity, tone);
    if pending > operations.len() {
        card = card.badge(format!("{} duplicates", pending - operations.len()), Tone::Warning);
    }
    if expired > 0 {
        card = card.badge(format!("{expired} expired"), Tone::Bad);
    }
    cells.reverse();
    card.strip("oldest requests", cells)
}
