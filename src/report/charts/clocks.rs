//! Chart of each node's clock offset from true time.
//!
//! ```text
//!   ms   0 │──────────────── 4 others
//!          │       │
//!     -700 │       └───────── c1          a jump is a step, a drift is a slope
//! ```
//!
//! Nodes cannot observe their offset, so the data comes from simulator probes instead of facts.
//! Nodes with identical offsets share one curve, because overlapping curves and labels would be
//! unreadable.
//!
//! Limits: physical clocks only. Logical clocks belong to the protocol.

use super::{
    Chart,
    frame::{cell, seconds},
    time_series::{self, Curve, Fill, Panel, TickLabels, curve_style},
};
use crate::{
    base::order::Order as _,
    report::{prelude::*, probes::GaugeSeries, text::format_duration},
};
use std::{cmp::Reverse, fmt::Write as _};

type OffsetSeries = [(Time, i64)];

/// Charts clock offsets, or returns `None` if every clock was exact.
pub(super) fn clocks(run: &Run, probes: &GaugeSeries) -> Option<Chart> {
    let lines = &probes.clocks;
    let total = lines.len();
    let max_offset =
        |line: &OffsetSeries| line.iter().map(|now| now.1.unsigned_abs()).max().unwrap_or(0);
    let worst = (0..total).max_by_key(|node| (max_offset(&lines[*node]), usize::MAX - node))?;
    if max_offset(&lines[worst]) == 0 {
        return None;
    }
    let (at, offset) =
        *lines[worst].iter().max_by_key(|now| (now.1.unsigned_abs(), Reverse(now.0)))?;
    let side = if offset < 0 { "behind" } else { "ahead of" };
    let span = format_duration(Duration::from_nanos(offset.unsigned_abs()));
    let node = &run.catalog.nodes[worst];
    let at = at.as_seconds_text(2);
    let exact = lines.iter().filter(|line| max_offset(line) == 0).count();
    let others = match exact {
        0 => String::new(),
        exact => format!(", {exact} had no offset"),
    };
    let title = format!(
        "The clock of {node} was up to {span} {side} true time, first at {at}{others} (n = {total})"
    );
    let description = "A curve per node: the offset of its clock from true time. A negative \
                       offset is behind.";
    let curves = group_identical(lines).into_iter().enumerate().map(|(nth, nodes)| {
        let path = lines[nodes[0]].iter().map(|(at, offset)| (seconds(*at), *offset as f64 / 1e6));
        let (colour, width) = curve_style(nth);
        let name = group_label(run, &nodes);
        Curve { name, colour, width, path: path.collect(), fill: Fill::None }
    });
    let curves = curves.collect();
    let panel = Panel { unit: "clock offset (ms)", tick_labels: TickLabels::All, curves };
    let svg = time_series::draw(run, &title, description, &[panel]);
    let mut csv = "node,at_ns,ahead_ns\n".to_owned();
    for (node, line) in run.catalog.nodes.iter().zip(lines) {
        for (at, offset) in line {
            _ = writeln!(csv, "{},{},{offset}", cell(node), at.as_nanos());
        }
    }
    Some(Chart { title, svg, csv })
}

/// Groups nodes with identical offset series, with the exact clocks last.
fn group_identical(lines: &[Vec<(Time, i64)>]) -> Vec<Vec<usize>> {
    let mut groups: Vec<Vec<usize>> = Vec::new();
    for node in 0..lines.len() {
        match groups.iter_mut().find(|group| lines[group[0]] == lines[node]) {
            Some(group) => group.push(node),
            None => groups.push(vec![node]),
        }
    }
    groups.order_by_key(|group| lines[group[0]].iter().all(|now| now.1 == 0));
    groups
}

fn group_label(run: &Run, nodes: &[usize]) -> String {
    const NAMES_MAX: usize = 3;
    if nodes.len() > NAMES_MAX {
        return format!("{} others", nodes.len());
    }
    let names: Vec<&str> = nodes.iter().map(|node| run.catalog.nodes[*node].as_str()).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::{super::super::fixture::TestScenario, *};

    #[test]
    fn identical_clocks_share_a_curve_and_exact_clocks_have_no_chart() {
        let run = TestScenario::idle().run(1);
        let at = Time::from_millis;
        let right = vec![(at(0), 0), (at(900), 0)];
        let mut probes = GaugeSeries { clocks: vec![right; 4], ..GaugeSeries::default() };
        assert_eq!(clocks(&run, &probes), None);
        probes.clocks[2] = vec![(at(0), 0), (at(400), 0), (at(400), -7_000_000)];
        assert_eq!(group_identical(&probes.clocks), [vec![2], vec![0, 1, 3]]);
        let chart = clocks(&run, &probes).expect("one clock has an offset");
        let expected = "The clock of p2 was up to 7.0ms behind true time, first at 0.40s, 3 had no \
                    offset (n = 4)";
        assert_eq!(chart.title, expected);
        assert_eq!(chart.csv.lines().count(), 1 + 3 * 2 + 3);
    }
}
