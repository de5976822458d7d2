//! The types that many files of `causality` use. It is private to this layer.
//!
//! ```text
//!   use crate::report::causality::prelude::*;
//! ```

pub(super) use crate::{
    base::{
        ids::{EventId, NodeId},
        table::{Set, Table},
        time::{Duration, Time},
    },
    engine::{
        events::signal::SignalKind,
        observe::trace::{TraceEntry, TraceKind},
    },
    report::causality::{
        LONG,
        graph::{Edge, EdgeKind, Place, Slice, Vertex},
    },
    scenario::run::Run,
};
