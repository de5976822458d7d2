//! What a storage engine promises, and so how it is called and what it must recover.
//!
//! ```text
//!   durability · after_error · closes · atomic_creation      settings of `KeyValue` and of `Engine`
//! ```

use crate::base::quantity::Probability;
use serde::Deserialize;

crate::settings! {
    /// The writes that a recovery must have.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
    pub(super) enum Durability {
        /// Every write that has been acknowledged.
        #[default]
        Acknowledged,
        /// The writes up to some point, in their order. Most engines promise this unless they are told
        /// to sync.
        Prefix,
    }

    /// What the caller does when a fault of the disk has made a call fail.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
    pub(super) enum AfterError {
        /// It ends the process, which then recovers.
        #[default]
        Restart,
        /// It goes on with the next request. The failed write may take effect or not.
        Continue,
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Promises {
    pub(super) after_error: AfterError,
    /// The chance that the engine is closed and opened again after a request.
    pub(super) closes: Probability,
    /// Whether the engine opens after a crash that has interrupted its creation.
    pub(super) has_atomic_creation: bool,
}
