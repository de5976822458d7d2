//! The first screen of a failure's report: the violation, its story and one picture.
//!
//! ```text
//!   ✗ property  the violation
//!   ① 0.124s step     ┌ the waterfall of a system, or else the violation chart, ┐
//!   ② 0.126s fault    └ with the same numbers                                   ┘
//! ```
//!
//! It is plain markup, so it is readable without scripts. A step selects its event in the diagram.

use super::document::base64;
use crate::report::{
    charts,
    prelude::*,
    story::{
        Story,
        waterfall::{Waterfall, Width},
    },
    svg::escape,
};

/// Returns the run's story, in which each fault has the event with which it begins.
pub(super) fn story(run: &Run) -> Option<Story> {
    let mut story = Story::of(run)?;
    locate_faults(run, &mut story.steps);
    Some(story)
}

/// Gives each fault the event with which it begins.
pub(crate) fn locate_faults(run: &Run, steps: &mut [Step]) {
    for step in steps.iter_mut().filter(|step| step.kind == StepKind::Fault) {
        let later = &run.entries[run.entries.partition_point(|entry| entry.at < step.at)..];
        let is_fault = |entry: &&TraceEntry| match step.node {
            Some(node) => {
                matches!(entry.kind, TraceKind::Crash | TraceKind::Pause)
                    && entry.who == node.into()
            }
            None => entry.kind == TraceKind::Cut,
        };
        let entry = later.iter().take_while(|entry| entry.at == step.at).find(is_fault);
        step.event = step.event.or(entry.map(|entry| entry.event));
    }
}

/// Returns the wide and the narrow waterfall of a system as SVG, for a page with their style sheet.
pub(crate) fn waterfall_drawings(run: &Run, story: Option<&Story>) -> Option<[String; 2]> {
    let waterfall = Waterfall::of(run, story)?;
    Some([Width::Wide, Width::Narrow].map(|width| waterfall.inline(width)))
}

pub(super) fn section(
    run: &Run,
    plan: &Plan,
    story: &Story,
    waterfall: Option<&Waterfall>,
) -> String {
    let steps: String = (1..).zip(&story.steps).map(|(nth, step)| step_html(nth, step)).collect();
    let safeguards = charts::omitted_safeguards(run, plan);
    let setup = safeguards.iter().chain(story.setup.iter().filter(|it| !safeguards.contains(it)));
    let omitted: String =
        setup.map(|text| format!("<p class=\"omitted\">{}</p>\n", escape(text))).collect();
    let chart = || {
        let charts::Chart { title, svg, .. } = charts::story_figure(run, plan, story)?;
        let (title, data) = (escape(&title), base64(svg.as_bytes()));
        Some(drawing(&format!("<img alt=\"{title}\" src=\"data:image/svg+xml;base64,{data}\">")))
    };
    format!(
        "<section id=\"opening\" aria-label=\"Story\">\n<p><strong>✗ {}</strong> {}</p>\n\
         <div class=\"explained\"><div><ol class=\"steps\">\n{steps}</ol>\n{omitted}</div>\n{}</div>\n\
         </section>\n",
        escape(story.property),
        escape(&story.violation),
        waterfall.map(waterfall_html).or_else(chart).unwrap_or_default(),
    )
}

/// Embeds both layouts of a waterfall, of which the style sheet shows one.
pub(super) fn waterfall_html(waterfall: &Waterfall) -> String {
    drawing(&[Width::Wide, Width::Narrow].map(|width| waterfall.inline(width)).concat())
}

fn drawing(markup: &str) -> String {
    format!(
        "<div class=\"drawing\" tabindex=\"0\" role=\"group\" aria-label=\"Picture\">{markup}</div>\n"
    )
}

fn step_html(number: usize, step: &Step) -> String {
    let class = match step.kind {
        StepKind::Action => "action",
        StepKind::Fault => "fault",
        StepKind::Evidence => "cited",
        StepKind::Missing => "missing",
    };
    let content = format!(
        "<span class=\"number\">{number}</span><span><span class=\"time\">{}</span> {}</span>",
        step.at.as_seconds_text(3),
        escape(&step.text),
    );
    let item = match step.event {
        Some(event) => {
            format!("<button type=\"button\" data-event=\"{}\">{content}</button>", event.0)
        }
        None => format!("<div>{content}</div>"),
    };
    format!("<li class=\"{class}\">{item}</li>\n")
}
