//! Chooses what a story says about the scenario's settings.
//!
//! ```text
//!   disabled safeguards of the property ──none──▶ the exceptions to its guarantee, or the settings
//!   a system's caveats whose occasion is in the story
//! ```
//!
//! The steps show what happened, and the setup why the design allowed it.
//!
//! Limits: a sentence states a setting that permits the violation, and no rerun confirms it.

use super::{
    super::text::{clip, sanitize},
    Candidate, Subject, WIDTH,
};
use crate::{
    base::order::Order as _,
    blueprint::architecture::Occasion,
    engine::api::protocol::StepInfo,
    report::{prelude::*, text::wrap_clipped},
};

/// The width of a line, without its heading.
const TEXT_WIDTH: usize = WIDTH - 8;

/// Returns the sentences, the likeliest cause first.
pub(super) fn of(run: &Run, property: &str, subject: &Subject) -> Vec<String> {
    let steps = (0..).zip(run.catalog.steps).filter(|(index, _)| run.catalog.is_omitted(*index));
    let (guards, others): (Vec<&StepInfo>, Vec<_>) =
        steps.map(|(_, step)| step).partition(|step| step.guards == property);
    let mut sentences: Vec<String> = guards.into_iter().map(safeguard).collect();
    if sentences.is_empty() {
        sentences.extend(others.into_iter().map(safeguard));
        sentences.extend(run.finding(property).setup.iter().cloned());
    }
    sentences.extend(subject.choices.iter().cloned());
    sentences.extend(caveats(run, subject));
    sentences.iter().map(|sentence| sanitize(sentence)).collect()
}

/// Describes an omitted step by the first sentence of its documentation.
pub(in crate::report) fn safeguard(step: &StepInfo) -> String {
    let doc = step.doc.split_whitespace().collect::<Vec<_>>().join(" ");
    let sentence = doc.split_inclusive(". ").next().unwrap_or(step.name);
    format!("Safeguard disabled in this run: {}", sentence.trim_end())
}

fn caveats(run: &Run, subject: &Subject) -> Vec<String> {
    let Some(architecture) = run.catalog.architecture() else { return Vec::new() };
    let spans = RunSpans::of(run);
    let fault = |Candidate { step, .. }: &Candidate| {
        let node = step.node.filter(|_| step.kind == StepKind::Fault)?;
        let is_down = spans.down.iter().any(|it| (it.subject.node, it.since) == (node, step.at));
        let is_paused = spans.paused.iter().any(|it| (it.subject, it.since) == (node, step.at));
        let occasion = if is_down || is_paused {
            Occasion::Outage
        } else {
            super::faults::is_clock_jump(run, step).then_some(Occasion::ClockJump)?
        };
        Some((super::activity::role_of(run, node), occasion))
    };
    let faults: Vec<_> = subject.candidates.iter().filter_map(fault).collect();
    let mut caveats: Vec<_> = architecture.caveats.iter().collect();
    caveats.retain(|caveat| {
        subject.occasions.iter().chain(&faults).any(|it| *it == (caveat.role, caveat.occasion))
            && caveat.harm.is_none_or(|harm| subject.harms.contains(&harm))
    });
    // Handlers that a wrong clock let overlap are not a matter of isolation.
    if caveats.iter().any(|caveat| caveat.occasion == Occasion::ClockJump) {
        caveats.retain(|caveat| caveat.occasion != Occasion::Race);
    }
    caveats.order_by_key(|caveat| caveat.occasion);
    let mut known = Set::new();
    caveats.into_iter().filter(|it| known.insert(&it.text)).map(|it| it.text.clone()).collect()
}

/// Wraps the sentences that [`fit`] has kept for this many lines, and clips the last line.
pub(super) fn lines(sentences: &[String], room: usize) -> Vec<String> {
    let mut lines: Vec<String> =
        sentences.iter().flat_map(|sentence| wrap_clipped(sentence, TEXT_WIDTH)).collect();
    if room < lines.len() {
        let rest = lines.split_off(room - 1).join(" ");
        lines.push(clip(&rest, TEXT_WIDTH));
    }
    lines
}

/// Keeps the sentences that fit into this many lines. Only the first may exceed them.
pub(super) fn fit(sentences: Vec<String>, mut room: usize) -> Vec<String> {
    let mut kept = Vec::new();
    for sentence in sentences {
        let needed = wrap_clipped(&sentence, TEXT_WIDTH).len();
        if needed <= room {
            room -= needed;
            kept.push(sentence);
        } else if kept.is_empty() && 0 < room {
            return vec![sentence];
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_sentence_stays_whole_and_only_its_lines_are_clipped() {
        let long = "word ".repeat(TEXT_WIDTH) + "end";
        let kept = fit(vec![long.clone(), "short".to_owned()], 2);
        assert_eq!(kept, [long]);
        let lines = lines(&kept, 2);
        assert!(lines.len() == 2 && lines[1].ends_with('…'), "{lines:?}");
        assert!(fit(kept, 0).is_empty());
    }
}
