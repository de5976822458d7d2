//! Chart of each saga's steps and compensations, with one row per saga.
//!
//! ```text
//!   saga 4   ▬●▬●▬▬▬●▬▬▌          ● a step took effect
//!   saga 5     ▬●▬●▬░▲░▲░▌        ▲ a compensation took effect; shaded: compensating
//!   saga 6       ▬✕▬●▬            ✕ a compensation arrived first, so the step will be rejected
//!   saga 7        ▬●▬●░▲▲▲ ●      in red: refused compensations, and a step that they block
//! ```
//!
//! Unlike the chart of saga counts, this shows which sagas compensated and from which step. Markers
//! use the time of the effect at the resource; the orchestrator learns of it later.
//!
//! Limits: only the longest sagas are drawn. The CSV lists all of them.

use super::{
    Chart,
    frame::{ACCENT, DANGER, LegendEntry, LegendSymbol, MUTED, PRIMARY, WARNING, seconds},
    strips::{self, EventMarker, ROWS_MAX, StateBar, Strip},
};
use crate::{
    base::order::Order as _,
    checkers::trackers::sagas::{SagaTimeline, StepEffect, sagas},
    engine::events::facts::SagaOutcome,
    report::{
        prelude::*,
        text::{format_duration, plural},
    },
};
use std::{cmp::Reverse, fmt::Write as _};

impl StepEffect {
    const fn csv_name(self) -> &'static str {
        match self {
            Self::Did => "did",
            Self::Undid => "undid",
            Self::Barred => "barred",
            Self::UndoRefused => "undo_refused",
        }
    }
}

impl SagaTimeline {
    fn length(&self, end: Time) -> Duration {
        self.ended.map_or(end, |(at, _)| at).saturating_since(self.began)
    }

    fn count_of(&self, action: StepEffect) -> u64 {
        self.deeds.iter().filter(|(.., known)| *known == action).count() as u64
    }
}

/// Charts each saga's steps and compensations in its own row, or returns `None` without sagas.
pub(super) fn saga_strips(run: &Run) -> Option<Chart> {
    let sagas = sagas(&run.signals);
    let end = run.end.quiet_at;
    let (id, longest) = sagas.iter().max_by_key(|(id, saga)| (saga.length(end), Reverse(**id)))?;
    let mut title = chart_title(*id, longest, &sagas, end);
    let mut drawn: Vec<(&u64, &SagaTimeline)> = sagas.iter().collect();
    if drawn.len() > ROWS_MAX {
        drawn.order_by_key(|(id, saga)| (Reverse(saga.length(end)), **id));
        drawn.truncate(ROWS_MAX);
        _ = write!(title, ", the longest {ROWS_MAX} drawn");
    }
    drawn.order_by_key(|(id, saga)| (saga.began, **id));
    let rows: Vec<Strip> = drawn.iter().map(|(id, saga)| row(**id, saga, end)).collect();
    let description = "A row per saga, from its start to its end. A circle is a completed step, \
                       a triangle its compensation, and a cross a compensation that arrived \
                       before its step.";
    let mut legend = vec![
        LegendEntry {
            name: "running",
            colour: MUTED,
            shape: LegendSymbol::Canvas(RUNNING_OPACITY),
        },
        LegendEntry {
            name: "compensating",
            colour: WARNING,
            shape: LegendSymbol::Canvas(COMPENSATING_OPACITY),
        },
        LegendEntry { name: "stuck", colour: DANGER, shape: LegendSymbol::Canvas(STUCK_OPACITY) },
        LegendEntry { name: "step", colour: PRIMARY, shape: LegendSymbol::Circle },
        LegendEntry { name: "compensation", colour: WARNING, shape: LegendSymbol::Triangle },
        LegendEntry {
            name: "compensation before its step",
            colour: DANGER,
            shape: LegendSymbol::Cross,
        },
    ];
    let is_drawn = |entry: &LegendEntry<'_>| {
        let mut markers = rows.iter().flat_map(|row| &row.markers);
        markers.any(|marker| (marker.colour, marker.shape) == (entry.colour, entry.shape))
    };
    legend.extend([ALTERNATIVE, REFUSED, BLOCKED].into_iter().filter(is_drawn));
    let svg = strips::draw(run, &title, description, &legend, &rows);
    Some(Chart { title, svg, csv: to_csv(&sagas) })
}

fn chart_title(
    id: u64,
    longest: &SagaTimeline,
    sagas: &Table<u64, SagaTimeline>,
    end: Time,
) -> String {
    let mut lengths: Vec<Duration> = sagas.values().map(|saga| saga.length(end)).collect();
    lengths.order();
    let median = format_duration(lengths[(lengths.len() - 1) / 2]);
    let span = format_duration(longest.length(end));
    let steps = plural(longest.count_of(StepEffect::Did), "step");
    let compensations = match longest.count_of(StepEffect::Undid) {
        0 => String::new(),
        undone => format!(" and {}", plural(undone, "compensation")),
    };
    let is_stuck =
        |saga: &&SagaTimeline| matches!(saga.ended, None | Some((_, SagaOutcome::Parked)));
    let stuck = match sagas.values().filter(is_stuck).count() {
        0 => String::new(),
        stuck => format!(", {stuck} stuck"),
    };
    let took = if longest.ended.is_some() { "took" } else { "is open after" };
    let total = sagas.len();
    format!("Saga {id} {took} {span}, {steps}{compensations}; median {median}{stuck} (n = {total})")
}

const ALTERNATIVE: LegendEntry<'static> =
    LegendEntry { name: "alternative step", colour: ACCENT, shape: LegendSymbol::Circle };
const REFUSED: LegendEntry<'static> =
    LegendEntry { name: "refused compensation", colour: DANGER, shape: LegendSymbol::Triangle };
const BLOCKED: LegendEntry<'static> = LegendEntry {
    name: "step whose compensation is blocked",
    colour: DANGER,
    shape: LegendSymbol::Circle,
};

/// Bar opacity for each saga state.
const RUNNING_OPACITY: f64 = 0.3;
const COMPENSATING_OPACITY: f64 = 0.4;
const STUCK_OPACITY: f64 = 0.3;

fn row(id: u64, saga: &SagaTimeline, end: Time) -> Strip {
    let until = saga.ended.map_or(end, |(at, _)| at);
    let first_compensation = saga.undoing.filter(|at| *at < until);
    let bar = |since: Time, until: Time, height, colour, opacity| StateBar {
        span: (seconds(since), seconds(until)),
        height,
        colour,
        opacity,
    };
    let mut bars = vec![bar(saga.began, until, 0.3, MUTED, RUNNING_OPACITY)];
    bars.extend(
        first_compensation.map(|since| bar(since, until, 0.6, WARNING, COMPENSATING_OPACITY)),
    );
    match saga.ended {
        Some((at, SagaOutcome::Parked)) => bars.push(bar(at, end, 0.6, DANGER, STUCK_OPACITY)),
        None => bars.push(bar(saga.began, end, 0.6, DANGER, STUCK_OPACITY)),
        Some((_, SagaOutcome::Done | SagaOutcome::Compensated | SagaOutcome::Partial)) => {}
    }
    let blocked = saga.blocked();
    let marks = saga.deeds.iter().map(|(at, step, action)| {
        let (colour, shape) = match action {
            StepEffect::Did if blocked.contains(step) => (BLOCKED.colour, BLOCKED.shape),
            StepEffect::Did if saga.alternatives.contains(*step) => {
                (ALTERNATIVE.colour, ALTERNATIVE.shape)
            }
            StepEffect::UndoRefused => (REFUSED.colour, REFUSED.shape),
            StepEffect::Did => (PRIMARY, LegendSymbol::Circle),
            StepEffect::Undid => (WARNING, LegendSymbol::Triangle),
            StepEffect::Barred => (DANGER, LegendSymbol::Cross),
        };
        EventMarker { at: seconds(*at), colour, shape }
    });
    Strip { name: format!("saga {id}"), bars, markers: marks.collect() }
}

fn to_csv(sagas: &Table<u64, SagaTimeline>) -> String {
    let mut csv = "saga,at_ns,what,step\n".to_owned();
    for (id, saga) in sagas {
        _ = writeln!(csv, "{id},{},began,", saga.began.as_nanos());
        for (at, step, action) in &saga.deeds {
            _ = writeln!(csv, "{id},{},{},{step}", at.as_nanos(), action.csv_name());
        }
        if let Some((at, end)) = saga.ended {
            _ = writeln!(csv, "{id},{},{end:?},", at.as_nanos());
        }
    }
    csv
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compensating_bar_starts_at_the_first_compensation_and_parked_sagas_stay_stuck() {
        let at = Time::from_millis;
        let deeds = vec![
            (at(10), 0, StepEffect::Did),
            (at(30), 1, StepEffect::Barred),
            (at(40), 0, StepEffect::Undid),
        ];
        let mut saga = SagaTimeline {
            began: at(0),
            undoing: Some(at(30)),
            deeds,
            ended: Some((at(50), SagaOutcome::Compensated)),
            ..SagaTimeline::default()
        };
        let spans = |saga: &SagaTimeline| -> Vec<(f64, f64)> {
            row(4, saga, at(100)).bars.iter().map(|bar| bar.span).collect()
        };
        assert_eq!(spans(&saga), [(0.0, 0.05), (0.03, 0.05)]);
        saga.ended = Some((at(50), SagaOutcome::Parked));
        assert_eq!(spans(&saga)[2], (0.05, 0.1));
        saga.ended = None;
        assert_eq!(spans(&saga), [(0.0, 0.1), (0.03, 0.1), (0.0, 0.1)]);
        assert_eq!(row(4, &saga, at(100)).markers.len(), 3);
    }
}
