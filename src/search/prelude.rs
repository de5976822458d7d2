//! The types that many files of `search` use. It is private to this layer.
//!
//! ```text
//!   use crate::search::prelude::*;
//! ```

pub(super) use crate::{
    base::{
        ids::{EventId, NodeId, Seed},
        table::{Set, Table},
        text::source::{EditedText, SyntaxTree},
        time::{Duration, Time},
    },
    checkers::Verdict,
    engine::{
        faults::{
            WrittenRule,
            script::{RandomDecision, TrafficKind},
        },
        observe::trace::{Recording, TraceEntry, TraceKind},
    },
    scenario::{
        model::{DurationSpec, Fault, FaultSpec, TriggerSpec},
        plan::Plan,
        registry::Registry,
        run::Run,
        script::{DeliverySpec, MessageLine, ScriptText},
        selection::{NodeGroup, Occurrences, TargetNode},
        write::Draft,
    },
    search::{fingerprint::Fingerprint, sweep::SweepHeader, sweep_stats::SweepStats},
};
