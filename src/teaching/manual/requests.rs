//! The `explain` texts for the requests and custom types of protocols.
//!
//! ```text
//!   explain quorum   Supported requests: Read, Write
//!   explain sold     Sold (an event or request type of BoxOffice): seat, to
//!   explain charge   supported by IdempotencyKey; sent by Charges
//! ```

use super::names_match;
use crate::{
    base::text::wrap::paragraph,
    engine::sim::runner::ProtocolFactory,
    scenario::{registry::Registry, supported_requests::workloads_issuing},
};

/// Formats the list of requests that a protocol supports. Empty if it declares none.
pub(super) fn supported_requests(protocol: &dyn ProtocolFactory) -> String {
    let names: Vec<&str> = protocol.requests().iter().map(|kind| kind.name()).collect();
    if names.is_empty() {
        String::new()
    } else {
        format!("Supported requests: {}\n\n", names.join(", "))
    }
}

/// Returns the `explain` text for a protocol-defined type (declared with `words!`), with a section
/// for each protocol that declares it.
pub(super) fn custom_type_page(registry: &Registry, topic: &str) -> Option<String> {
    let pages_of = |protocol: &dyn ProtocolFactory| {
        let types = protocol.words().into_iter().filter(|info| names_match(info.name, topic));
        let page = |info: &crate::engine::events::custom::CustomTypeInfo| {
            let fields: Vec<&str> = info.fields.iter().map(|(name, _)| *name).collect();
            let text = paragraph(info.doc.trim(), "");
            let name = info.name;
            let protocol = protocol.name();
            let fields = fields.join(", ");
            format!("{name} (an event or request type of {protocol}): {fields}\n\n{text}\n")
        };
        types.map(page).collect::<Vec<_>>()
    };
    let pages: Vec<String> = registry.protocols().flat_map(pages_of).collect();
    (!pages.is_empty()).then(|| pages.join("\n"))
}

/// Returns the `explain` text for a request kind, listing the protocols and workloads that use it.
pub(super) fn request_page(registry: &Registry, topic: &str) -> Option<String> {
    let find_request = |protocol: &dyn ProtocolFactory| {
        let kinds = protocol.requests().iter().map(|kind| kind.name());
        kinds.into_iter().find(|name| names_match(name, topic))
    };
    let name = registry.protocols().find_map(find_request)?;
    let known: Vec<&str> = registry
        .protocols()
        .filter(|one| find_request(*one).is_some())
        .map(ProtocolFactory::name)
        .collect();
    let workloads = workloads_issuing(registry, name).join(", ");
    let issuers = if workloads.is_empty() { "`Requests`".to_owned() } else { workloads };
    Some(format!("{name} (a request)\n\nSupported by {}; sent by {issuers}.\n", known.join(", ")))
}
