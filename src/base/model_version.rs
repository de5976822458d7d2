//! The version of the simulator's models, which decides the corrections that a run gets.
//!
//! A scenario that describes a design should follow corrections of the models, but a saved run must
//! keep reproducing what it saved. So a correction that changes runs applies only from a version on.
//! `scenario::version` finds the version of a file.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A version of the simulator's models.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(transparent)]
pub(crate) struct ModelVersion(u32);

impl ModelVersion {
    /// The version of the files that releases up to 3e164f3c saved, which state none. Version 2
    /// gives the same runs.
    pub(crate) const UNSTATED: Self = Self(1);
    /// Corrects where the databases, calls and presets of `System` differed from the products.
    pub(crate) const V3: Self = Self(3);
    /// Corrects where applications and a real server behaved differently than outside the simulator,
    /// and lets the `Lose` and `Duplicate` of a scenario take effect despite TCP.
    pub(crate) const V4: Self = Self(4);
    pub(crate) const CURRENT: Self = Self::V4;
}

impl Default for ModelVersion {
    fn default() -> Self {
        Self::CURRENT
    }
}

impl fmt::Display for ModelVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}
