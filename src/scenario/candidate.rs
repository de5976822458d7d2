//! Fast loading of the many generated scenarios (drafts) that a search runs.
//!
//! ```text
//!   draft ──▶ text without requests and script ──load──▶ plan ◀── requests and script, from memory
//! ```
//!
//! A fully scripted run has a line for each request and message, and parsing those costs more than
//! the run. The final result of a search is loaded from its full text, so the saved file is known
//! to run.

use super::{
    load::load_with_draft,
    plan::Plan,
    registry::Registry,
    script::{DeliverySpec, ScriptText},
    write::Draft,
};
use crate::{
    base::digest::{digest, digest_after},
    protocols::workload::requests::ScriptedRequest,
};

/// A scenario variant generated during a search. Its text omits the client requests and the script.
pub(crate) struct Candidate<'d> {
    text: String,
    draft: &'d Draft,
}

impl<'d> Candidate<'d> {
    pub(crate) fn new(draft: &'d Draft) -> Self {
        Self { text: draft.text_with(&[], "()"), draft }
    }

    /// Returns a hash of the entire draft.
    pub(crate) fn digest(&self) -> u64 {
        let ScriptText { otherwise, messages, forces, syncs, timers, choices, clocks, core } =
            &self.draft.script;
        let mut fold = digest(&(&self.text, *otherwise as u8, choices, clocks, core)).fold;
        for request in &self.draft.operations {
            let ScriptedRequest { at, client, op, node, ask: operation } = request;
            fold = digest_after(
                fold,
                &(at.as_nanos(), client, op, node, operation, self.draft.custom_request(request)),
            )
            .fold;
        }
        for line in messages {
            let (kind, latencies) = match &line.fate {
                DeliverySpec::Lost => (0, &[][..]),
                DeliverySpec::Takes(latency) => (1, std::slice::from_ref(latency)),
                DeliverySpec::Copies(latencies) => (2, &latencies[..]),
            };
            fold = digest_after(fold, &(&line.from, &line.to, &line.label)).fold;
            fold.words([line.topic, line.nth.into(), kind, latencies.len() as u64]);
            latencies.iter().for_each(|latency| fold.word(latency.as_nanos()));
        }
        for (part, lines) in [forces, syncs, timers].into_iter().enumerate() {
            for line in lines {
                fold = digest_after(fold, &(part, &line.node, &line.label)).fold;
                fold.words([line.nth.into(), line.takes.as_nanos()]);
            }
        }
        fold.end() as u64
    }

    /// Loads the plan, whose text omits requests and script. Returns `None` if the draft is
    /// invalid.
    pub(crate) fn plan(&self, registry: &Registry, name: &str) -> Option<Plan> {
        load_with_draft(registry, name, &self.text, self.draft)
    }
}
