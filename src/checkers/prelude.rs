//! The types that many files of `checkers` use. It is private to this layer.
//!
//! ```text
//!   use crate::checkers::prelude::*;
//! ```

pub(super) use crate::{
    base::{
        digest::StableHasher,
        ids::{NodeId, OpId},
        list::List,
        table::Table,
        time::{Duration, Time},
    },
    checkers::{
        CheckEntry, CheckResult, Checker, EndOfRun, NoSettings, Premise, PropertyInfo, Witness,
        support::verdicts::FaultStatus,
    },
    engine::{
        events::{
            custom::FactDecoder,
            facts::Fact,
            operations::{OpOutcome, Operation},
            signal::{Signal, SignalKind},
        },
        sim::runner::Catalog,
    },
};
