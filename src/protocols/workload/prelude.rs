//! The types that many files of `workload` use. It is private to this layer.
//!
//! ```text
//!   use crate::protocols::workload::prelude::*;
//! ```

pub(super) use crate::{
    base::{
        ids::ClientId,
        quantity::Probability,
        settings::Bounds,
        text::{
            decode::NamedValue,
            diagnostic::{Code, Diagnostic},
        },
        time::Duration,
    },
    engine::{
        clients::{OperationRng, Workload},
        events::operations::Operation,
    },
    protocols::workload::{WorkloadEntry, pacing::OperationGenerator},
};
