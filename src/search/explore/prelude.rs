//! The types that many files of `explore` use. It is private to this layer.
//!
//! ```text
//!   use crate::search::explore::prelude::*;
//! ```

pub(super) use crate::{
    engine::untimed::TransitionId,
    search::explore::{
        model::{Ordinal, Violation},
        world::{WorldModel, WorldState},
    },
};
