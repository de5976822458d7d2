//! The types that many files of `report` use. It is private to this layer.
//!
//! ```text
//!   use crate::report::prelude::*;
//! ```

pub(super) use crate::{
    base::{
        ids::{EventId, NodeId},
        table::{Set, Table},
        time::{Duration, Time},
    },
    checkers::Verdict,
    engine::{
        events::{operations::HistoryEntry, signal::SignalKind},
        observe::trace::{TraceEntry, TraceKind},
    },
    report::{
        causality::spans::RunSpans,
        event_format::EventFormatter,
        story::{Step, StepKind},
        svg::SvgWriter,
    },
    scenario::{plan::Plan, run::Run},
};
