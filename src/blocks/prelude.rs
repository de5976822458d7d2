//! The types that many files of `blocks` use. It is private to this layer.
//!
//! ```text
//!   use crate::blocks::prelude::*;
//! ```

pub(super) use crate::{
    base::{
        fields::{Fields, Scalar},
        ids::NodeId,
        list::List,
        symbol::Symbol,
        table::Table,
        time::{Duration, Time},
    },
    engine::{
        api::{context::Ctx, protocol::Protocol},
        observe::work::Work,
    },
};
