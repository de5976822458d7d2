//! The report's section on a user's system: its components, and where the waterfall's rows happen.
//!
//! ```text
//!   Catalog::architecture ──layout──▶ diagram ◀── marks of the faults that hit each component
//!   waterfall ──▶ the numbers of the story's steps on the diagram's boxes
//! ```
//!
//! The section is plain markup, so it is readable without scripts.

mod diagram;
mod layout;
mod outline;

pub(crate) use self::{diagram::partitioned_nodes, outline::outline};

use super::story::waterfall::Waterfall;
use crate::report::prelude::*;

/// Renders the section, or returns `None` if the protocol has no architecture. `beside` is markup
/// that stands next to the diagram.
pub(super) fn section(run: &Run, waterfall: Option<&Waterfall>, beside: &str) -> Option<String> {
    let architecture = run.catalog.architecture()?;
    Some(format!(
        "<details id=\"architecture\"><summary>Architecture</summary>\n<div class=\"parts\">\n\
         <div class=\"graph\"><div tabindex=\"0\" role=\"group\" aria-label=\"Diagram\">{}</div>\n{}</div>\n\
         {beside}</div></details>\n",
        diagram::draw(run, architecture, &RunSpans::of(run), waterfall),
        diagram::LEGEND,
    ))
}
