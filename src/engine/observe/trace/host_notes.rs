//! What the hosts of a cluster have done, for stories and the merged log.
//!
//! ```text
//!   a line of output · a driver's line · a value in a file or a segment · calls that had not returned
//! ```
//!
//! No hash includes these notes, and only a full recording has them.

use crate::engine::prelude::*;

#[derive(Clone, Debug)]
pub(crate) struct HostNote {
    pub(crate) at: Time,
    /// The latest event before it. For a write, a log event and a line of output, that is their own.
    pub(crate) after: EventId,
    pub(crate) host: Endpoint,
    pub(crate) activity: HostActivity,
}

/// An effect of a server that a fault's trigger can follow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HostEffect {
    pub(crate) at: Time,
    pub(crate) node: NodeId,
    pub(crate) kind: HostEffectKind,
    /// The request that it belongs to, if that is known.
    pub(crate) topic: Topic,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostEffectKind {
    /// A segment with data for another server.
    Send {
        label: u16,
        to: NodeId,
    },
    Step(u16),
}

#[derive(Clone, Debug)]
pub(crate) enum HostActivity {
    Printed(String),
    /// A line was one of the scenario's log events. `fields` is empty or like `term 2`.
    Logged {
        name: &'static str,
        fields: String,
        /// The clients' values that the line has.
        values: Vec<i64>,
    },
    /// A driver has got this line.
    Asked(String),
    /// It completes "the driver …".
    Answered(String),
    /// A step of the operator. It completes "the server …".
    Operated(String),
    /// `setup` has succeeded on every serving server.
    SetUp,
    /// The first write of a client's value to this file.
    Wrote {
        value: i64,
        file: String,
    },
    /// The first segment with a client's value that a server has got from this host, or that was lost.
    Sent {
        value: i64,
        to: NodeId,
        is_lost: bool,
    },
    /// A client has got an `ok` while these calls of this server had not returned.
    Acknowledged {
        op: OpId,
        unfinished: Vec<UnfinishedCall>,
    },
    /// Its process has exited, or the final check has given up on it.
    Failed {
        /// A few of its lines that may say why.
        output: Vec<(Time, String)>,
    },
    /// A crash has ended its processes.
    Crashed {
        unfinished: Vec<UnfinishedCall>,
    },
}

/// A file call for which a thread waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnfinishedCall {
    /// A noun phrase, such as `a write to wal/0.log`.
    pub(crate) description: String,
    /// Whether it is a sync in progress. Any other call is stalled, and has had no effect.
    pub(crate) has_begun: bool,
    /// The clients' values among its bytes.
    pub(crate) values: Vec<i64>,
}

/// Returns the path of a server's file as a story names it: a long one without its folders.
pub(crate) fn short_path(path: &str) -> &str {
    const BYTES_MAX: usize = 24;
    path.rsplit_once('/').filter(|_| BYTES_MAX < path.len()).map_or(path, |(_, name)| name)
}
