//! The version of the models with which a saved run was made.
//!
//! ```text
//!   `version: N` in the scenario ──────────────────────────────▶ N
//!   a saved script (`otherwise: Calm`) that states no version ─▶ 1
//!   a recording of format 1 ──loaded with `version: 1`─────────▶ 1
//!   any other scenario ────────────────────────────────────────▶ the current version
//! ```
//!
//! The version is part of the text, so that everything derived from a saved run keeps it.
//!
//! The runs of a version that a release has written never change. So the first correction of a run after
//! a release adds a version to the table in `base::model_version`, and makes it the current one.
//! Further corrections join it until the next release.
//! `tests/released` holds files of the released versions, which must keep their hashes and verdicts.

use super::plan::Plan;
use crate::{base::text::decode::decode_parsed, scenario::prelude::*};

pub(crate) use crate::base::model_version::ModelVersion;

/// The name of the scenario's field.
pub(crate) const FIELD: &str = "version";

impl ModelVersion {
    /// Returns the version of the scenario at `root`.
    pub(super) fn parse(text: &str, root: &SyntaxNode) -> Result<Self, Vec<Diagnostic>> {
        let Some(node) = root.field(text, FIELD) else {
            return Ok(if has_saved_script(text, root) { Self::UNSTATED } else { Self::CURRENT });
        };
        let version: Self = decode_parsed(text, node, node.span)?;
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
        let first = Self::UNSTATED;
        let current = Self::CURRENT;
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

/// Returns whether the script replaces all random decisions, as every saved one does. A script that
/// only drops or delays a few messages is an edit of a design.
fn has_saved_script(text: &str, root: &SyntaxNode) -> bool {
    let fallback = root.field(text, "script").and_then(|script| script.field(text, "otherwise"));
    fallback.is_some_and(|node| node.text(text) == "Calm")
}

impl Plan {
    /// Returns the version of the models that the scenario runs with.
    pub(crate) fn version(&self) -> ModelVersion {
        self.setup.version
    }
}
