//! The requests to caches and lease services, and the record of a lease.
//!
//! The handler's fields identify the entry or the lease.

use crate::protocols::system::prelude::*;
use serde::{Deserialize, Serialize};

/// A request about the entry that the fields identify.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CacheRequest {
    pub(crate) command: CacheCommand,
    pub(crate) fields: Fields,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CacheCommand {
    Get,
    /// Stores the fields. The time is that of the handler's miss.
    Fill(Option<Time>),
    Invalidate,
}

/// A request about the lease that the fields identify. Only `Acquire` needs no `token` among them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaseRequest {
    pub(crate) command: LeaseCommand,
    pub(crate) fields: Fields,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LeaseCommand {
    Acquire,
    Renew,
    Release,
}

/// The state of one lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaseRecord {
    pub(crate) key: Scalar,
    pub(crate) token: i64,
    /// The request that acquired it. Its retries get the same token.
    pub(crate) request: (NodeId, CallId),
    pub(crate) until: Time,
}
