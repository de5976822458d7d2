//! The types that many files of `causality` use. It is private to this layer.
//!
//! ```text
//!   use crate::causality::prelude::*;
//! ```

pub(super) use crate::{
    base::{
        ids::{EventId, NodeId},
        table::{Set, Table},
        time::{Duration, Time},
    },
    causality::{
        LONG,
        graph::{Edge, EdgeKind, Place, Slice, Vertex},
    },
    engine::{
        events::signal::SignalKind,
        observe::trace::{TraceEntry, TraceKind},
    },
    scenario::run::Run,
};
