//! The request `admin NAME`, with which a driver makes its program compact, checkpoint or rotate.
//!
//! ```text
//!   admin: [(name: "compact", chance: "5%")]      a client's request ends ──5 %──▶ admin compact ──▶ ok
//! ```
//!
//! A short run seldom reaches the thresholds at which an engine does such work by itself. The request is
//! no part of the history. Its draw is a choice, so `shrink` keeps only those that a failure needs.

use crate::{
    base::{ids::OpId, quantity::Probability, settings::BadSetting},
    engine::api::{context::Ctx, protocol::Protocol},
};
use serde::Deserialize;

crate::settings! {
    /// A request for maintenance, which the driver gets as the line `admin NAME` and answers with `ok`.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct AdminRequest {
        /// A word that the driver knows, such as `"compact"`.
        name: String,
        /// The chance that it follows a request of a client.
        chance: Probability,
    }
}

impl AdminRequest {
    /// Checks the setting `admin`.
    pub(crate) fn validate(requests: &[Self]) -> Vec<BadSetting> {
        let mut reasons = Vec::new();
        for (index, Self { name, .. }) in requests.iter().enumerate() {
            if let Some(problem) = Self::problem_of_name(name) {
                reasons.push(problem);
            } else if requests[..index].iter().any(|earlier| earlier.name == *name) {
                reasons.push(format!("`admin` has the name {name:?} twice: remove one"));
            }
        }
        reasons.into_iter().map(|reason| BadSetting { field: "admin", reason }).collect()
    }

    pub(crate) fn problem_of_name(name: &str) -> Option<String> {
        let is_in_word = |letter: char| letter.is_ascii_alphanumeric() || "_-".contains(letter);
        (name.is_empty() || !name.chars().all(is_in_word)).then(|| {
            format!("the name {name:?} in `admin` must be one word of letters, digits, `_` and `-`")
        })
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns what the driver gets.
    pub(crate) fn line(&self) -> String {
        format!("admin {}", self.name)
    }

    /// Draws whether it follows an operation.
    pub(crate) fn follows<P: Protocol>(&self, operation: OpId, ctx: &mut Ctx<'_, P>) -> bool {
        ctx.chance(&self.line(), operation, self.chance)
    }

    /// Adds its event, for the trace and the story. Call it when the driver gets the line.
    pub(crate) fn announce<P: Protocol>(&self, ctx: &mut Ctx<'_, P>) {
        ctx.announce_admin(&self.name);
    }
}
