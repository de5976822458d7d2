//! An instance's connection pools: a session waits here before it sends its first statement.
//!
//! ```text
//!   a new session ──all connections in use──▶ queued ──another session ends──▶ its first statement
//!                                               └──the pool's timeout──▶ overloaded
//! ```
//!
//! Pools are volatile, so a crash frees every connection.

use super::{super::Service, Connections};
use crate::{
    engine::observe::work::{Answer, Work},
    protocols::system::{
        components::Ctx,
        model::{messages::Timer, values::Reason},
        prelude::*,
        settings::Pool,
    },
};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Default, Serialize)]
pub(super) struct PoolState {
    /// The sessions that have a connection.
    holders: BTreeSet<u64>,
    /// Oldest first, each with whether its statement is repeatable.
    queued: BTreeMap<u64, bool>,
}

impl Connections {
    pub(super) fn is_queued(&self, id: u64) -> bool {
        self.pools.values().any(|pool| pool.queued.contains_key(&id))
    }

    /// Gives a new session a connection, or queues it and returns false.
    pub(super) fn take_connection(
        &mut self,
        id: u64,
        settings: Pool,
        is_repeatable: bool,
        ctx: &mut Ctx<'_>,
    ) -> bool {
        let session = &self.sessions[&id];
        let pool = self.pools.entry_or_default((session.database, session.on_standby));
        if pool.holders.len() < settings.size.into() {
            assert!(pool.queued.is_empty(), "no session waits while a connection is free");
            pool.holders.insert(id);
            return true;
        }
        let holder = *pool.holders.first().expect("a pool has a connection");
        ctx.note(|| Work::Queued { call: id, holder });
        pool.queued.insert(id, is_repeatable);
        ctx.set_timer(settings.timeout, Timer::ResendStatement(id));
        false
    }

    /// Takes a session out of its pool. Its connection goes to the session that has waited longest.
    pub(super) fn free_connection(
        &mut self,
        id: u64,
        timeout: Option<Duration>,
        ctx: &mut Ctx<'_>,
    ) {
        if self.pools.is_empty() {
            return;
        }
        let session = &self.sessions[&id];
        let Some(pool) = self.pools.get_mut(&(session.database, session.on_standby)) else {
            return;
        };
        pool.queued.remove(&id);
        if pool.holders.remove(&id)
            && let Some((next, is_repeatable)) = pool.queued.pop_first()
        {
            pool.holders.insert(next);
            self.route(next, ctx);
            self.send(next, is_repeatable, timeout, ctx);
        }
    }
}

impl Service {
    pub(super) fn time_out_in_pool(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        let task = self.connections.remove(id, None, ctx).statement.task;
        let answer = || Answer { text: "got no connection in time".to_owned(), is_failure: true };
        ctx.note(|| Work::Answered { task, slot: 0, answer: answer() });
        self.fail_statement(id, task, Reason::Overloaded, ctx);
    }
}
