//! The attempts of a call, each of which has a connection of its own.
//!
//! The number of an attempt stands for its socket and is no part of the payload. So it is neither
//! printed nor serialized, and has no effect on trace hashes.

use super::{Message, ReplyTo, Request, Response};
use crate::{
    engine::network::tcp::{Connection, Segment},
    protocols::system::{model::values::Reason, prelude::*},
};
use serde::{Deserialize, Serialize, Serializer};
use std::fmt;

/// The first node of every system.
const GATEWAY: NodeId = NodeId(0);

/// One attempt of a call.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(from = "CallId")]
pub(crate) struct Attempt {
    pub(crate) call: CallId,
    /// Counts from 0.
    pub(crate) number: u16,
}

impl Serialize for Attempt {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.call.serialize(serializer)
    }
}

impl From<CallId> for Attempt {
    fn from(call: CallId) -> Self {
        Self { call, number: 0 }
    }
}

impl fmt::Debug for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.call.fmt(f)
    }
}

impl From<Attempt> for Connection {
    fn from(Attempt { call, number }: Attempt) -> Self {
        Self { call: call.0, attempt: number }
    }
}

/// A request, and the number of the attempt that is under way or next.
#[derive(Clone)]
pub(crate) struct NumberedRequest {
    pub(crate) request: Request,
    pub(crate) attempt: u16,
}

impl Serialize for NumberedRequest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.request.serialize(serializer)
    }
}

impl fmt::Debug for NumberedRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.request.fmt(f)
    }
}

impl Request {
    /// Returns whether its sender asks again whatever the outcome, so that repeating it is harmless.
    pub(crate) fn is_poll(&self) -> bool {
        matches!(self, Self::Poll(_) | Self::Fetch(_) | Self::ReadChanges(_))
    }
}

impl ReplyTo {
    pub(crate) fn message(self, response: Response) -> Message {
        Message::Response(Attempt { call: self.id, number: self.attempt }, self.topic, response)
    }
}

impl Message {
    /// Returns `None` for the messages of replication, and for those of sessions, which a service and
    /// its database number and retransmit themselves.
    pub(crate) fn segment(&self, from: NodeId) -> Option<Segment> {
        let is_request = !matches!(self, Self::Response(..));
        // A reset would not change what the gateway or a poller does.
        let is_poll = matches!(self, Self::Poll(..) | Self::Fetch(..) | Self::ReadChanges(..));
        let expects_reset = is_request && !is_poll && from != GATEWAY;
        Some(Segment { connection: self.attempt()?.into(), is_request, expects_reset })
    }

    /// Returns the failure with which a reset ends the attempt of a request.
    pub(crate) fn reset(&self) -> Option<Self> {
        let failure = Response::Failed(Reason::Unavailable);
        Some(Self::Response(self.attempt()?, self.topic(), failure))
    }
}
