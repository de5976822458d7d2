//! The first screen of a report: the violation, its story and its pictures, or one request of a pass.
//!
//! ```text
//!   ✗ property  the violation
//!   ① 0.124s step     the sequence diagram, with the same numbers and colours
//!   ② 0.126s fault    a view of the state, if it says more
//! ```
//!
//! It is plain markup, so it is readable without scripts. A step selects its event in the diagram.

use crate::{
    checkers::CheckResult,
    report::{
        charts::{self, crash_image::CrashImage, deadlock::Deadlock, recovery::Recovery},
        picture::Colour,
        prelude::*,
        story::{Faults, RequestStory, Story, sequence::Sequence, waterfall::Waterfall},
        svg::{escape, prose},
    },
};

/// Returns the wide and the narrow waterfall of a system as SVG, for a page with their style sheet.
pub(crate) fn waterfall_drawings(run: &Run, story: Option<&Story>) -> Option<[String; 2]> {
    Some(Waterfall::of(run, story)?.inline())
}

/// Like [`waterfall_drawings`], for the sequence diagram of a story.
pub(crate) fn sequence_drawings(run: &Run, story: &Story) -> Option<[String; 2]> {
    Some(Sequence::of(run, story)?.inline())
}

pub(super) fn section(
    run: &Run,
    plan: &Plan,
    story: &Story,
    waterfall: Option<&Waterfall>,
) -> String {
    format!(
        "<section id=\"opening\" aria-label=\"Story\">\n<p class=\"violation\"><strong>✗ {}</strong> {}</p>\n\
         <div class=\"explained\">{}{}</div>\n</section>\n",
        escape(story.name),
        prose(&story.violation),
        steps_html(run, plan, story),
        pictures(run, plan, story, waterfall),
    )
}

/// Renders one request of a run without a violation, if it has any.
pub(super) fn request_section(run: &Run, plan: &Plan) -> Option<String> {
    let request = RequestStory::of(run)?;
    steps_section(run, plan, "opening", request.heading, &request.story)
}

/// Renders steps that lead to no violation.
pub(super) fn steps_section(
    run: &Run,
    plan: &Plan,
    id: &str,
    heading: &str,
    story: &Story,
) -> Option<String> {
    let recovery = Recovery::of(run, story).map(|recovery| recovery.inline().concat());
    Some(format!(
        "<section id=\"{id}\">\n<h2>{}</h2>\n<div class=\"explained\">{}{}</div>\n</section>\n",
        escape(heading),
        steps_html(run, plan, story),
        drawing(&(sequence_drawings(run, story)?.concat() + &recovery.unwrap_or_default())),
    ))
}

/// Renders the story of a violated property for a page without scripts.
pub(crate) fn story_html(
    run: &Run,
    plan: &Plan,
    result: &CheckResult,
    has_picture: bool,
) -> Option<String> {
    let mut story = Story::about(run, result, Faults::Nearby)?;
    let pictures =
        has_picture.then(|| pictures(run, plan, &story, Waterfall::of(run, Some(&story)).as_ref()));
    // A step with an event would be a button.
    story.steps.iter_mut().for_each(|step| step.event = None);
    let steps = steps_html(run, plan, &story);
    Some(match pictures {
        Some(pictures) => format!("<div class=\"explained\">{steps}{pictures}</div>\n"),
        None => steps,
    })
}

fn steps_html(run: &Run, plan: &Plan, story: &Story) -> String {
    let step = |(number, step)| step_html(number, step, story.colour_of(step));
    let steps: String = (1..).zip(&story.steps).map(step).collect();
    let safeguards = charts::omitted_safeguards(run, plan);
    let settings = story.setup.iter().filter(|sentence| !safeguards.contains(sentence));
    let paragraph = |text: &String| format!("<p class=\"omitted\">{}</p>\n", prose(text));
    let setup: String = safeguards.iter().chain(settings).map(paragraph).collect();
    format!("<div><ol class=\"steps\">\n{steps}</ol>\n{setup}</div>\n")
}

/// The page states the violation above these pictures, so they leave it out.
fn pictures(run: &Run, plan: &Plan, story: &Story, waterfall: Option<&Waterfall>) -> String {
    let story = &Story { name: "", violation: String::new(), ..story.clone() };
    let deadlock = Deadlock::of(run, &story.steps).filter(|deadlock| deadlock.is_told);
    let state = match (deadlock, waterfall) {
        (Some(deadlock), _) => Some(deadlock.inline()),
        (None, Some(waterfall)) => waterfall.has_overlap().then(|| waterfall.inline()),
        (None, None) => charts::state_figure(run, plan, story),
    };
    // Lost records say more than the writes that they consist of.
    let recovery = Recovery::of(run, story);
    let image = CrashImage::of(run, story).filter(|_| !recovery.iter().any(Recovery::has_loss));
    let layouts = [
        sequence_drawings(run, story),
        recovery.map(|recovery| recovery.inline()),
        image.map(|image| image.inline()),
        state,
    ];
    drawing(&layouts.into_iter().flatten().flatten().collect::<String>())
}

pub(super) fn waterfall_html(waterfall: &Waterfall) -> String {
    drawing(&waterfall.inline().concat())
}

/// Embeds both layouts of some pictures, of which the style sheet shows one.
fn drawing(markup: &str) -> String {
    format!("<div class=\"drawing\" role=\"group\" aria-label=\"Picture\">{markup}</div>\n")
}

fn step_html(number: usize, step: &Step, colour: Colour) -> String {
    let class = colour.on(match step.kind {
        StepKind::Action => "action",
        StepKind::Fault => "fault",
        StepKind::Evidence => "cited",
        StepKind::Missing => "missing",
    });
    let content = format!(
        "<span class=\"number\">{number}</span><span><span class=\"time\">{}</span> {}</span>",
        step.at.as_seconds_text(3),
        prose(&step.text),
    );
    let item = match step.event {
        Some(event) => {
            format!("<button type=\"button\" data-event=\"{}\">{content}</button>", event.0)
        }
        None => format!("<div>{content}</div>"),
    };
    format!("<li class=\"{class}\">{item}</li>\n")
}
