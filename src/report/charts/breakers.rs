//! Chart of circuit breaker states over time, with one row per caller and callee.
//!
//! ```text
//!   payment   ▁▁▁▁███▄██▄▁▁▁      closed: low, half open: middle, open: high
//!   shipping  ▁▁▁▁▁▁▁▁▁▁▁▁▁▁
//! ```
//!
//! An open breaker fails requests immediately without calling the callee. Without this chart, that
//! looks like a callee that rejects requests. Both height and colour encode the state.
//!
//! Limits: the remaining retry budget is not drawn.

use super::{
    Chart,
    frame::{DANGER, LegendEntry, LegendSymbol, PRIMARY, WARNING, cell, seconds},
    strips::{self, StateBar, Strip},
};
use crate::{
    base::order::Order as _,
    engine::api::protocol::CircuitState,
    report::{
        prelude::*,
        probes::GaugeSeries,
        text::{format_duration, plural},
    },
};
use std::fmt::Write as _;

/// A period that a breaker spent in one state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct StatePeriod {
    circuit: CircuitState,
    since: Time,
    until: Time,
}

/// The state history of one circuit breaker.
struct BreakerHistory {
    caller: NodeId,
    callee: NodeId,
    periods: Vec<StatePeriod>,
}

impl BreakerHistory {
    fn times_opened(&self) -> u64 {
        self.periods.iter().filter(|period| period.circuit == CircuitState::Open).count() as u64
    }

    fn time_open(&self) -> Duration {
        let open = self.periods.iter().filter(|period| period.circuit == CircuitState::Open);
        open.fold(Duration::ZERO, |sum, period| sum + period.until.saturating_since(period.since))
    }
}

/// Charts breaker states, or returns `None` if the run has no breakers.
pub(super) fn breakers(run: &Run, probes: &GaugeSeries) -> Option<Chart> {
    let end = run.end.quiet_at;
    let histories: Vec<BreakerHistory> = probes
        .breakers
        .iter()
        .map(|((caller, callee), samples)| BreakerHistory {
            caller: *caller,
            callee: *callee,
            periods: state_periods(samples, end),
        })
        .collect();
    let worst = histories.iter().max_by_key(|breaker| breaker.time_open())?;
    let total = histories.len();
    let title = match worst.times_opened() {
        0 => format!("No breaker opened (n = {total})"),
        1 => format!(
            "The breaker of {} for {} opened once, for {} (n = {total})",
            run.catalog.node(worst.caller),
            run.catalog.node(worst.callee),
            format_duration(worst.time_open())
        ),
        opened => format!(
            "The breaker of {} for {} opened {}, {} in all (n = {total})",
            run.catalog.node(worst.caller),
            run.catalog.node(worst.callee),
            plural(opened, "time"),
            format_duration(worst.time_open())
        ),
    };
    let description = "A row per circuit breaker: a low bar while it is closed, a medium bar \
                       while it is half open, and a high bar while it is open.";
    let callers: Set<NodeId> = histories.iter().map(|breaker| breaker.caller).collect();
    let rows: Vec<Strip> =
        histories.iter().map(|breaker| row(run, breaker, callers.len())).collect();
    let legend = [
        LegendEntry { name: "closed", colour: PRIMARY, shape: LegendSymbol::Canvas(CLOSED.1) },
        LegendEntry {
            name: "half open",
            colour: WARNING,
            shape: LegendSymbol::Canvas(HALF_OPEN.1),
        },
        LegendEntry { name: "open", colour: DANGER, shape: LegendSymbol::Canvas(OPEN.1) },
    ];
    let svg = strips::draw(run, &title, description, &legend, &rows);
    Some(Chart { title, svg, csv: to_csv(run, &histories) })
}

/// Bar height and opacity for each state.
const CLOSED: (f64, f64) = (0.2, 0.35);
const HALF_OPEN: (f64, f64) = (0.55, 0.85);
const OPEN: (f64, f64) = (0.86, 0.75);

fn row(run: &Run, breaker: &BreakerHistory, callers: usize) -> Strip {
    let callee = run.catalog.node(breaker.callee);
    let name = match callers {
        1 => callee.to_owned(),
        _ => format!("{} for {callee}", run.catalog.node(breaker.caller)),
    };
    // Half-open periods are short, so draw them last to keep them visible.
    let mut periods = breaker.periods.clone();
    periods.order_by_key(|period| period.circuit == CircuitState::HalfOpen);
    let bars = periods.iter().map(|period| {
        let (colour, (height, opacity)) = match period.circuit {
            CircuitState::Closed => (PRIMARY, CLOSED),
            CircuitState::HalfOpen => (WARNING, HALF_OPEN),
            CircuitState::Open => (DANGER, OPEN),
        };
        StateBar { span: (seconds(period.since), seconds(period.until)), height, colour, opacity }
    });
    Strip { name, bars: bars.collect(), markers: Vec::new() }
}

fn state_periods(samples: &[(Time, Option<CircuitState>)], end: Time) -> Vec<StatePeriod> {
    let ends = samples.iter().skip(1).map(|next| next.0).chain([end]);
    let periods = samples.iter().zip(ends).filter_map(|((since, circuit), until)| {
        Some(StatePeriod { circuit: (*circuit)?, since: *since, until })
    });
    periods.collect()
}

fn to_csv(run: &Run, histories: &[BreakerHistory]) -> String {
    let mut csv = "caller,callee,state,since_ns,until_ns\n".to_owned();
    for breaker in histories {
        let [caller, callee] =
            [breaker.caller, breaker.callee].map(|node| cell(run.catalog.node(node)));
        for StatePeriod { circuit, since, until } in &breaker.periods {
            let state = match circuit {
                CircuitState::Closed => "closed",
                CircuitState::HalfOpen => "half_open",
                CircuitState::Open => "open",
            };
            let since = since.as_nanos();
            let until = until.as_nanos();
            _ = writeln!(csv, "{caller},{callee},{state},{since},{until}");
        }
    }
    csv
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_end_at_the_next_transition_and_skip_caller_downtime() {
        let at = Time::from_millis;
        let samples = [
            (at(10), Some(CircuitState::Closed)),
            (at(20), Some(CircuitState::Open)),
            (at(50), None),
            (at(70), Some(CircuitState::Closed)),
        ];
        let spells = state_periods(&samples, at(100));
        let actual: Vec<_> = spells.iter().map(|one| (one.circuit, one.since, one.until)).collect();
        let expected = [
            (CircuitState::Closed, at(10), at(20)),
            (CircuitState::Open, at(20), at(50)),
            (CircuitState::Closed, at(70), at(100)),
        ];
        assert_eq!(actual, expected);
        let breaker = BreakerHistory { caller: NodeId(0), callee: NodeId(1), periods: spells };
        assert_eq!((breaker.times_opened(), breaker.time_open()), (1, Duration::from_millis(30)));
    }
}
