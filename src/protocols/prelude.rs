//! The types that many files of `protocols` use. It is private to this layer.
//!
//! ```text
//!   use crate::protocols::prelude::*;
//! ```

pub(super) use crate::{
    base::{
        fields::Scalar,
        ids::{NodeId, NodeSet, OpId, Topic},
        list::List,
        settings::{Bounds, SettingsSchema},
        symbol::Symbol,
        table::Table,
        time::{Duration, Time},
    },
    engine::{
        api::{
            declarations::Declarations,
            guarantees::{Exception, Guarantees, ScenarioInputs, UnreachableProperty},
            protocol::{Alternative, BadSetting, Logged, NodeSpec, UnusedSetting},
        },
        events::{
            facts::{Fact, Facts},
            operations::{Answer, Operation},
            request_kinds::RequestKind,
        },
        observe::work::{Expired, Work},
    },
    protocols::blocks::rpc::CallId,
};
