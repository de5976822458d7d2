//! The version of the models with which a saved run was made.
//!
//! ```text
//!   `version: N` in the scenario ──────────────────────────────▶ N
//!   a saved script (`otherwise: Calm`) that states no version ─▶ 1
//!   a recording of format 1 ──loaded with `version: 1`─────────▶ 1
//!   any other scenario ────────────────────────────────────────▶ the current version
//! ```
//!
//! A scenario that describes a design should follow corrections of the models, but a saved run must
//! keep reproducing what it saved. So a correction that changes runs applies only from a version on,
//! and earlier versions get the settings that restore their runs. The version is part of the text,
//! so that everything derived from a saved run keeps it.
//!
//! Limits: versions 1 and 2 give the same runs.

use super::plan::Plan;
use crate::{base::text::decode::decode_parsed, scenario::prelude::*};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The name of the scenario's field.
pub(crate) const FIELD: &str = "version";

/// A version of the simulator's models.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(transparent)]
pub(crate) struct ModelVersion(u32);

impl ModelVersion {
    /// The version of the files that releases up to 3e164f3c saved, which state none.
    pub(crate) const UNSTATED: Self = Self(1);
    pub(crate) const CURRENT: Self = Self(2);

    /// Returns the version of the scenario at `root`.
    pub(super) fn parse(text: &str, root: &SyntaxNode) -> Result<Self, Vec<Diagnostic>> {
        let Some(node) = root.field(text, FIELD) else {
            return Ok(if has_saved_script(text, root) { Self::UNSTATED } else { Self::CURRENT });
        };
        let version = Self(decode_parsed(text, node, node.span)?);
        version.check_supported().map(|()| version).map_err(|(message, help)| {
            let error = Diagnostic::error(Code::BadSetting, node.span, message);
            vec![error.label("not supported").help(help)]
        })
    }

    /// Returns the version of a scenario's text, or `None` if that is invalid.
    pub(crate) fn of(text: &str) -> Option<Self> {
        Self::parse(text, &SyntaxTree::parse(text).ok()?.root).ok()
    }

    /// Fails with a message and its fix if this build has no such version.
    pub(crate) fn check_supported(self) -> Result<(), (String, String)> {
        let (first, current) = (Self::UNSTATED, Self::CURRENT);
        if self < first {
            let message = format!("`version` is {self}, but versions start at {first}");
            return Err((message, format!("the current version is {current}")));
        }
        if current < self {
            let message =
                format!("`version` is {self}, but this splitbrain reads versions up to {current}");
            return Err((message, "open the file with a newer splitbrain".to_owned()));
        }
        Ok(())
    }
}

impl fmt::Display for ModelVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// Returns whether the script replaces all random decisions, as every saved one does. A script that
/// only drops or delays a few messages is an edit of a design.
fn has_saved_script(text: &str, root: &SyntaxNode) -> bool {
    let fallback = root.field(text, "script").and_then(|script| script.field(text, "otherwise"));
    fallback.is_some_and(|node| node.text(text) == "Calm")
}

impl Plan {
    /// Returns the version of the models that the scenario runs with.
    pub(crate) fn version(&self) -> ModelVersion {
        // A program can replace the text of a plan.
        ModelVersion::of(&self.text).unwrap_or(ModelVersion::CURRENT)
    }
}
