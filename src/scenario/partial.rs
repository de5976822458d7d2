//! Loads only the protocol of a scenario, for an editor whose other sections are unfinished.
//!
//! ```text
//!   (protocol: …, workload: …) ──configure──▶ settings ──bind──▶ nodes · steps · events
//! ```
//!
//! It never starts a program, even if the registry has a launcher.

use super::presets;
use crate::{
    base::text::decode::decode_named,
    engine::{
        api::declarations::{Attachment, LoadContext},
        sim::runner::ConfiguredProtocol,
    },
    scenario::prelude::*,
};

/// Decodes the field `protocol` of a text.
///
/// # Errors
/// Returns the errors in its settings, and no error if it names no known protocol.
pub(crate) fn configure(
    registry: &Registry,
    text: &str,
) -> Result<Box<dyn ConfiguredProtocol>, Vec<Diagnostic>> {
    let root = SyntaxTree::parse(text).map_err(|error| vec![error])?.root;
    let node = root.field(text, "protocol").ok_or_else(Vec::new)?;
    let named = decode_named(text, node).map_err(|error| vec![error])?;
    let protocol = registry.nameable_protocols().find(|known| known.name() == named.name);
    presets::configure(protocol.ok_or_else(Vec::new)?, text, node, &named)
}

/// Resolves a protocol's names as far as its errors allow. `text` is the one that configured it.
pub(crate) fn bind(
    registry: &Registry,
    text: &str,
    protocol: &dyn ConfiguredProtocol,
) -> Option<Box<dyn ConfiguredProtocol>> {
    if !protocol.bad_settings().is_empty() {
        return None;
    }
    let root = SyntaxTree::parse(text).ok()?.root;
    let calls = root.field(text, "workload").and_then(|node| {
        let named = decode_named(text, node).ok()?;
        let entry = registry.workloads().iter().find(|known| known.name == named.name)?;
        Some((entry.build)(text, &named).ok()?.calls())
    });
    protocol.bind(&mut LoadContext {
        text,
        node: root.field(text, "protocol")?,
        version: super::version::ModelVersion::parse(text, &root).unwrap_or_default(),
        calls: &calls.unwrap_or_default(),
        requests: &[],
        accounts: &[],
        workload: None,
        launcher: None,
        missing_program: None,
        request: registry.server_request(text, &root),
        salvaged: Attachment::default(),
        errors: Vec::new(),
        warnings: Vec::new(),
    })
}
