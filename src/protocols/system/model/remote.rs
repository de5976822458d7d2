//! Actions that are one request to a store, and whose response only tells success from failure.
//!
//! A new one needs its variant in `settings/actions.rs`, arms in `compile/handlers.rs` and
//! `compile/outline.rs`, and an implementation of [`RemoteAction`] here. The field flow, the
//! architecture picture and the interpreter use this trait.

use super::{
    messages::{
        Request,
        stores::{CacheCommand, CacheRequest, LeaseCommand, LeaseRequest},
    },
    route::Route,
    values::TOKEN,
};
use crate::protocols::system::prelude::*;

/// The part of a running handler that an action may use.
pub(crate) struct HandlerState<'a> {
    pub(crate) fields: Fields,
    /// The time of the last cache miss.
    pub(crate) missed_at: Option<Time>,
    /// The leases to renew.
    pub(crate) leases: &'a mut List<(usize, Route, Fields)>,
}

pub(crate) trait RemoteAction: Send + Sync {
    fn request(&self, handler: HandlerState<'_>) -> Request;

    /// Returns the fields that it needs beyond the store's key, each with its purpose.
    fn needs(&self) -> Vec<(Symbol, &'static str)> {
        Vec::new()
    }

    /// Returns whether the handler continues after a timeout.
    fn is_best_effort(&self) -> bool;
}

/// The action `CacheFill`.
pub(crate) struct Fill;

impl RemoteAction for Fill {
    fn request(&self, HandlerState { fields, missed_at, .. }: HandlerState<'_>) -> Request {
        Request::Cache(CacheRequest { command: CacheCommand::Fill(missed_at), fields })
    }

    fn is_best_effort(&self) -> bool {
        true
    }
}

/// The action `CacheInvalidate`.
pub(crate) struct Invalidate;

impl RemoteAction for Invalidate {
    fn request(&self, HandlerState { fields, .. }: HandlerState<'_>) -> Request {
        Request::Cache(CacheRequest { command: CacheCommand::Invalidate, fields })
    }

    fn is_best_effort(&self) -> bool {
        false
    }
}

/// The action `Release`, with the index of its lease service.
pub(crate) struct Release(pub(crate) usize);

impl RemoteAction for Release {
    fn request(&self, HandlerState { fields, leases, .. }: HandlerState<'_>) -> Request {
        leases.retain(|(held, ..)| *held != self.0);
        Request::Lease(LeaseRequest { command: LeaseCommand::Release, fields })
    }

    fn needs(&self) -> Vec<(Symbol, &'static str)> {
        vec![(*TOKEN, "which `Acquire` sets")]
    }

    fn is_best_effort(&self) -> bool {
        true
    }
}
