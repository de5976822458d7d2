//! Tests of the space-time diagram on the fixture's runs.
//!
//! ```text
//!   fixture run ──space_time──▶ SVG ──parse──▶ visible text, classes, size
//! ```

use super::*;
use crate::report::{
    fixture::{TestScenario, run_with_unsafe_strings, single_event_run, unrecorded_run},
    svg::assert_valid_svg,
};

#[test]
fn every_diagram_is_valid_svg_and_deterministic() {
    for run in [
        TestScenario::coordinator_crash().run(42),
        TestScenario::busy().run(7),
        TestScenario::idle().run(1),
        run_with_unsafe_strings(),
        single_event_run(),
        unrecorded_run(),
    ] {
        for rows_max in [0, 10, 300, usize::MAX] {
            let options = SpaceTimeOptions { rows_max, ..Default::default() };
            let diagram = space_time(&run, options);
            assert_valid_svg(&diagram);
            assert_eq!(diagram, space_time(&run, options));
        }
    }
}

#[test]
fn in_doubt_periods_crashes_losses_and_citations_are_drawn() {
    let run = TestScenario::coordinator_crash().run(42);
    let diagram = space_time(&run, SpaceTimeOptions::default());
    let mut missing = vec!["doubt", "crash", "ring", "operation unknown", "gap"];
    missing.retain(|class| !diagram.contains(&format!("class=\"{class}\"")));
    assert_eq!(missing, [""; 0]);

    // The messages to the crashed coordinator are no cause of the violation, so only a focus has one.
    let mut losses = run.entries.iter().filter(|it| matches!(it.kind, TraceKind::Lose(_)));
    assert!(losses.any(|loss| {
        let options = SpaceTimeOptions { focus: Some(loss.event), ..Default::default() };
        space_time(&run, options).contains("class=\"message m3 lost\"")
    }));
}

#[test]
fn the_focus_is_drawn_even_without_room_and_every_arrival_has_its_send() {
    let run = TestScenario::busy().run(7);
    let formatter = EventFormatter::of(&run);
    let notes = Notes::of(&run, &formatter);
    let story = Story::of(&run);
    for (index, entry) in run.entries.iter().enumerate().step_by(17) {
        for rows_max in [0, 30] {
            let options = SpaceTimeOptions { rows_max, focus: Some(entry.event) };
            let selected = excerpt::select(&notes, story.as_ref(), options);
            assert!(selected.contains(&index), "{entry:?}");
            let mut sends = selected
                .iter()
                .filter_map(|index| crate::report::causality::trace::send_of(&run, *index));
            assert!(sends.all(|send| selected.contains(&send)), "{entry:?}");
        }
    }
}

#[test]
fn a_gap_counts_the_events_between_its_rows() {
    let run = TestScenario::coordinator_crash().run(42);
    let formatter = EventFormatter::of(&run);
    let of_kind = |kind| {
        run.entries
            .iter()
            .rposition(|it| it.kind == kind)
            .expect("the run has an entry of this kind")
    };
    let crash = of_kind(TraceKind::Crash);
    let restart = of_kind(TraceKind::Boot);
    let layout = Layout::of(&Notes::of(&run, &formatter), (0..=crash).chain([restart]).collect());
    let gap = layout.gaps.last().expect("the downtime is folded");
    assert_eq!((gap.span.as_nanos(), gap.omitted as usize), (5_000_000_000, restart - crash - 1));
}
