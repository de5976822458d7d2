//! Makes all backends agree on which old row versions they may prune, and so on where rows go.
//!
//! A backend learns that a version is no longer needed when it takes a snapshot, as it does for each
//! miss in its cache of the catalogs. A backend from an earlier run has fewer misses. So the proxy
//! holds a snapshot of its own, as a long query would, and renews it only while all are idle. A run
//! that cannot keep the snapshot is repeated with new backends.

use super::Proxy;
use crate::sql::{
    lexer::Lexer,
    server::{Backend, Failure, connection::Connection, wire::Message},
};

/// The requests after which the snapshot is renewed, so that a long run's tables stay small.
const REQUESTS_PER_SNAPSHOT: u32 = 256;
const TAKE_SNAPSHOT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT";
/// A backend looks at the snapshots of others again only after a transaction with an id has ended.
const END_SNAPSHOT: &str = "SELECT pg_current_xact_id(); ROLLBACK";
/// The words of the commands that wait for old snapshots, or that process the rows which those see.
const MAINTENANCE: [&str; 6] =
    ["CLUSTER", "CONCURRENTLY", "FINALIZE", "INDEX", "REINDEX", "VACUUM"];

#[derive(Clone, Copy)]
pub(super) enum Horizon {
    BeforeFirstRequest,
    Held {
        backend: Backend,
        requests: u32,
    },
    /// For the rest of the run, because a prepared command can run at any time.
    Released(Backend),
}

impl Horizon {
    pub(super) fn backend(self) -> Option<Backend> {
        match self {
            Self::BeforeFirstRequest => None,
            Self::Held { backend, .. } | Self::Released(backend) => Some(backend),
        }
    }
}

fn is_maintenance(sql: &str) -> bool {
    Lexer::new(sql).any(|lexeme| lexeme.is_any(&MAINTENANCE))
}

impl Proxy {
    /// Takes, renews or ends the snapshot before a request with these statements.
    pub(super) fn move_horizon(&mut self, statements: &[String]) -> Result<(), Failure> {
        let (backend, requests) = match self.horizon {
            Horizon::BeforeFirstRequest if self.keeps_backends => {
                let backend = self.connect_observer(Vec::new())?;
                self.exchange(backend, &[Message::query(TAKE_SNAPSHOT)])?;
                (backend, 0)
            }
            Horizon::Held { backend, requests } => (backend, requests),
            _ => return Ok(()),
        };

        self.horizon = if statements.iter().any(|sql| is_maintenance(sql)) {
            self.exchange(backend, &[Message::query(END_SNAPSHOT)])?;
            if let Some(policy) = &self.restored_by {
                policy.revoke();
            }
            Horizon::Released(backend)
        } else if REQUESTS_PER_SNAPSHOT <= requests
            && self.connections.values().all(Connection::is_idle)
        {
            self.exchange(backend, &[END_SNAPSHOT, TAKE_SNAPSHOT].map(Message::query))?;
            Horizon::Held { backend, requests: 0 }
        } else {
            Horizon::Held { backend, requests: requests + 1 }
        };
        Ok(())
    }
}
