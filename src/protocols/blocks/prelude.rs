//! The types that many files of `blocks` use. It is private to this layer.
//!
//! ```text
//!   use crate::protocols::blocks::prelude::*;
//! ```

pub(super) use crate::{
    base::{
        ids::NodeId,
        list::List,
        table::Table,
        time::{Duration, Time},
    },
    engine::{
        api::{context::Ctx, protocol::Protocol},
        observe::work::{Expired, Work},
    },
};
