//! The report's section on a user's system: its architecture, and one request's path through it.
//!
//! ```text
//!   Catalog::architecture ──layout──▶ diagram ◀── marks of the faults that hit each component
//!   named events ──request──▶ numbered list ──▶ the same numbers on the diagram's boxes
//! ```
//!
//! The section is plain markup, so it is readable without scripts. Its buttons select an event in
//! the space-time diagram.

mod diagram;
mod layout;
mod request;

pub(super) use diagram::partitioned_nodes;

use super::{
    spans::RunSpans,
    svg::escape,
    text::{format_duration, plural},
};
use crate::{base::ids::NodeId, engine::api::architecture::Architecture, scenario::run::Run};
use request::{FollowedRequest, Selection};
use std::fmt::Write as _;

/// The maximum number of listed events of the request.
const STEPS_MAX: usize = 200;

/// Renders the section, or returns `None` if the protocol has no architecture.
pub(super) fn section(run: &Run) -> Option<String> {
    let architecture = run.catalog.architecture.as_deref()?;
    let request = FollowedRequest::of(run, architecture);
    let steps = request.as_ref().map_or(&[][..], |it| &it.steps[..it.steps.len().min(STEPS_MAX)]);
    let mut out = format!(
        "<details id=\"architecture\" open><summary>Architecture</summary>\n<div class=\"parts\">\n\
         <div class=\"graph\"><div tabindex=\"0\" role=\"group\" aria-label=\"Diagram\">{}</div>\n{}</div>\n",
        diagram::draw(run, architecture, &RunSpans::of(run), steps),
        diagram::LEGEND,
    );
    if let Some(request) = &request {
        out += &request_html(run, architecture, request);
    }
    Some(out + "</div></details>\n")
}

fn request_html(run: &Run, architecture: &Architecture, request: &FollowedRequest) -> String {
    let reason = match request.selection {
        Selection::Witness(property) => format!("cited by the violation of {}", escape(property)),
        Selection::Slowest => "the slowest of the run".to_owned(),
    };
    let mut out = format!(
        "<div class=\"request\"><h2>Request {}, {reason}</h2>\n\
         <p class=\"quiet\">{} from its first to its last event. Unchanged fields are left out.</p>\n\
         <ol tabindex=\"0\">\n",
        request.number,
        format_duration(request.duration()),
    );
    for step in request.steps.iter().take(STEPS_MAX) {
        let name = |node: NodeId| run.catalog.node(node);
        let place = step.node.map_or(architecture.components[step.component].name, name);
        _ = writeln!(
            out,
            "<li><button type=\"button\" class=\"event\" data-event=\"{0}\">#{0}</button> \
             <span class=\"time\">{1}</span> <span class=\"quiet\">{2}</span> <b>{3}</b> {4}</li>",
            step.event.0,
            step.at.as_seconds_text(3),
            escape(place),
            escape(&step.name),
            escape(&step.detail),
        );
    }
    out += "</ol>\n";
    if request.steps.len() > STEPS_MAX {
        let omitted = plural((request.steps.len() - STEPS_MAX) as u64, "more event");
        _ = writeln!(out, "<p class=\"quiet\">and {omitted}</p>");
    }
    out + "</div>\n"
}
