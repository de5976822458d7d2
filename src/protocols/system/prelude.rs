//! The types that many files of `system` use. It is private to this layer.
//!
//! ```text
//!   use crate::protocols::system::prelude::*;
//! ```

pub(super) use crate::{
    base::{
        fields::{Fields, Scalar},
        ids::{NodeId, NodeSet, OpId, Topic},
        list::List,
        model_version::{Correction, ModelVersion},
        settings::{Bounds, SettingsSchema},
        symbol::Symbol,
        table::Table,
        time::{Duration, Time},
    },
    engine::{
        api::{
            declarations::Declarations,
            guarantees::Guarantees,
            protocol::{Logged, NodeSpec},
        },
        events::{
            facts::Facts,
            operations::{Answer, Operation},
            request_kinds::RequestKind,
        },
    },
    protocols::blocks::rpc::CallId,
    vocabulary::blueprint::coverage::situations::Situation,
};
