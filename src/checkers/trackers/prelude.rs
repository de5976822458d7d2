//! The types that many files of `trackers` use. It is private to this layer.
//!
//! ```text
//!   use crate::checkers::trackers::prelude::*;
//! ```

pub(super) use crate::{
    base::{
        ids::NodeId,
        table::Table,
        time::{Duration, Time},
    },
    engine::events::{
        facts::Fact,
        signal::{Signal, SignalKind},
    },
};
