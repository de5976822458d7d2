//! The shipped scenarios, by names such as `two_phase_commit/happy_path`.
//!
//! Only the embedded copies are used, so that a request cannot read a file.

use crate::base::order::Order as _;
use crate::{
    base::assets::SCENARIOS,
    base::text::{
        decode::decode,
        diagnostic::suggest,
        source::{SyntaxNode, SyntaxTree},
    },
    scenario::{catalogue::GROUPS, model::Expect},
};
use serde::Serialize;

#[derive(Serialize)]
pub(super) struct Listing {
    name: &'static str,
    group: &'static str,
    title: String,
    protocol: &'static str,
    expect: String,
}

fn files() -> impl Iterator<Item = (&'static str, &'static str)> {
    SCENARIOS.files().iter().filter_map(|(path, text)| Some((path.strip_suffix(".ron")?, *text)))
}

/// Lists the scenarios in the order of the protocol catalogue.
pub(super) fn list() -> Vec<Listing> {
    let protocols: Vec<&str> = GROUPS.iter().flat_map(|group| group.protocols).copied().collect();
    let rank = |protocol| protocols.iter().position(|known| *known == protocol);
    let mut all: Vec<Listing> = files().filter_map(|(name, text)| listing(name, text)).collect();
    all.order_by_key(|listing| rank(listing.protocol).unwrap_or(usize::MAX));
    all
}

/// Describes a file, or returns `None` if it is not a scenario.
fn listing(name: &'static str, text: &'static str) -> Option<Listing> {
    let root = SyntaxTree::parse(text).ok()?.root;
    root.name(text).filter(|kind| *kind == "Scenario")?;
    let expect = |node: &SyntaxNode| decode::<Expect>(text, node.span).ok();
    Some(Listing {
        name,
        group: name.split_once('/')?.0,
        title: decode(text, root.field(text, "title")?.span).ok()?,
        protocol: root.field(text, "protocol")?.name(text)?,
        expect: root.field(text, "expect").and_then(expect).unwrap_or_default().describe(),
    })
}

pub(super) fn text(name: &str) -> Result<&'static str, String> {
    files().find(|(known, _)| *known == name).map(|(_, text)| text).ok_or_else(|| {
        let near = suggest(name, files().map(|(known, _)| known));
        let hint = near.map_or_else(String::new, |near| format!(", did you mean `{near}`?"));
        format!("there is no scenario `{name}`{hint}")
    })
}
