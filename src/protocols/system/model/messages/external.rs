//! The log record of an external API.
//!
//! It holds the outcome of a call, which is the provider's evidence for `EndToEnd`.

use super::Invocation;
use crate::{
    base::debug_text::debug_text,
    protocols::system::{
        model::values::{Reason, qualified},
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    Effect,
    Refusal(Reason),
    /// An undo found nothing to reverse.
    Skipped,
}

/// An executed call.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExternalRecord {
    pub(crate) call: Invocation,
    pub(crate) outcome: Outcome,
    pub(crate) undoes: Option<Symbol>,
    pub(crate) at: Time,
    /// The digest of the operation and its `parameters`, if a reused key must have the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) signature: Option<u64>,
    /// The number of its webhook.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) webhook: Option<u32>,
    /// The caller and the call, if they stand for a key that its client library has generated.
    #[serde(skip_serializing)]
    pub(crate) generated_key: Option<(NodeId, CallId)>,
}

debug_text!(ExternalRecord {
    Self { call, outcome, undoes, at, .. } => "({call:?}, {outcome:?}, undoes {undoes:?}, at {at:?})";
});

impl ExternalRecord {
    pub(crate) fn facts(&self, facts: &mut Facts) {
        let Invocation { operation, context, .. } = &self.call;
        match self.outcome {
            Outcome::Effect => context.expose(*operation, facts),
            Outcome::Refusal(reason) => {
                facts.emit_fields(
                    qualified(*operation, "refused"),
                    &reason.added_to(context.fields.clone()),
                );
            }
            Outcome::Skipped => {}
        }
    }
}
