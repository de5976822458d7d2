//! A handler's effects as data, for the time that they wait behind a force or a pause.
//!
//! ```text
//!   parked     [ handler 1: 2 effects │ handler 2: 1 effect ]     each waits for one job
//!   deferred   [ Send · Reply         │ Reply               ]     one queue per node
//! ```
//!
//! An effect that is performed immediately is never stored.

use super::{
    interruption::InterruptedEffect,
    payloads::{MessageSlot, RecordSlot},
};
use crate::{
    base::list::List,
    engine::{
        api::context::Delay,
        clients::retry_policy::ReplyHint,
        events::facts::Fact,
        prelude::*,
        storage::{
            calls::HandleEffect,
            device::{FileEffect, SyncTarget},
            disk::FileName,
        },
    },
};
use serde::Serialize;
use std::fmt::Debug;

/// A response with a custom value and an optional redirect or session token. The model checker
/// includes this tuple in state hashes.
pub(crate) type CustomReply = (OpId, Answer, Option<ReplyHint>, CustomValue);

/// A handler action, such as a send or write, that is queued for later. It is plain data, so it can
/// be cloned and hashed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum Effect {
    Send(NodeId, MessageSlot),
    SetTimer(Delay, TimerSlot),
    CancelTimer(TimerSlot),
    Force(u16, RecordSlot, WaitScope),
    Write(RecordSlot),
    Checkpoint(RecordSlot),
    Mark(u16),
    Reply(OpId, Answer),
    File(Box<FileEffect>),
    Sync(u16, SyncTarget, WaitScope),
    ReadFile(FileName, u32, u32),
    EmitFact(Fact),
    ReplyCustom(Box<CustomReply>),
    Interrupted(Box<InterruptedEffect>),
    ReplyWithHint(OpId, ReplyHint),
    /// Facts, and the key under which they are emitted at most once.
    EmitFacts(Box<(Option<u64>, List<Fact>)>),
    Call(Box<HandleEffect>),
    Remember(RecordSlot),
}

impl Effect {
    /// Returns the payload that the effect owns.
    pub(crate) fn payload(&self) -> Option<Payload> {
        match *self {
            Self::Send(_, message) => Some(Payload::Message(message)),
            Self::SetTimer(_, timer) | Self::CancelTimer(timer) => Some(Payload::Timer(timer)),
            Self::Force(_, record, _)
            | Self::Write(record)
            | Self::Checkpoint(record)
            | Self::Remember(record) => Some(Payload::Record(record)),
            Self::Interrupted(ref interrupted) => interrupted.effect().payload(),
            _ => None,
        }
    }

    /// Returns the effect's change to a file or to the directory, if it has one.
    pub(crate) fn file_change(&self) -> Option<&FileEffect> {
        match self {
            Self::File(change) => Some(change),
            Self::Call(call) => match &**call {
                HandleEffect::Change(change) | HandleEffect::FurtherStore(change) => Some(change),
                _ => None,
            },
            _ => None,
        }
    }

    /// Returns whether no crash can separate the effect from the one before it.
    pub(crate) fn is_inseparable(&self) -> bool {
        matches!(self, Self::Call(call) if matches!(**call, HandleEffect::FurtherStore(_)))
    }

    /// Returns whether the effect writes or syncs storage. Such effects must keep the order in
    /// which they were applied in memory.
    #[inline]
    pub(super) fn modifies_storage(&self) -> bool {
        match self {
            Self::Force(..)
            | Self::Write(_)
            | Self::Checkpoint(_)
            | Self::File(_)
            | Self::Call(_)
            | Self::Remember(_)
            | Self::Sync(..) => true,
            Self::Interrupted(interrupted) => interrupted.modifies_storage(),
            _ => false,
        }
    }
}

/// The part of a node that a force or sync blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum WaitScope {
    /// The whole node, like a thread blocked on fsync.
    Node,
    /// Only subsequent effects; the node keeps handling events (group commit).
    Handler,
}

/// A handler whose remaining effects wait for a job to complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ParkedHandler {
    pub(crate) waits_for: AsyncJob,
    pub(crate) effect_count: u32,
    pub(crate) step: u16,
    pub(crate) label: u16,
}
