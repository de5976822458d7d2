//! The nodes that a request can go to.
//!
//! The compiler resolves each route, and `components::client` follows it.

use crate::protocols::system::prelude::*;
use serde::Serialize;

/// The nodes that can serve a request, and the policy for trying them.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Route {
    pub(crate) nodes: NodeSet,
    pub(crate) pick: Pick,
    /// An index into the model's policies.
    pub(crate) policy: u16,
    pub(crate) is_repeatable: bool,
}

/// The node that gets the first attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum Pick {
    Leader,
    Standby,
    Any,
}
