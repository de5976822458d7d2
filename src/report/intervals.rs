//! Draws the calls of a history as intervals, in text or SVG.
//!
//! ```text
//!   process 0  ├─ write 1 ─┤                                       0s to 10ns
//!   process 0                ├─ write 2 ─┤                         20ns to 30ns
//!   process 1                              ├─ read -> 1 ─┤         31ns to 40ns
//!   process 2      ├─ write 3 ╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌▶       from 5ns on, or never
//! ```
//!
//! If the text would be too wide for a terminal, labels move to the left and each event takes one
//! column. The SVG of a full history shows the proof first, then all calls with one row per
//! process, wrapped into page-wide bands.
//!
//! Only the order of invocations and responses matters for a proof, so events are spaced to fit
//! their labels. On a real time scale, millisecond calls that are seconds apart would be dots.

use super::{
    svg::{SvgWriter, point},
    text::{clip, display_width, pad, sanitize},
};
use crate::base::order::Order as _;
use crate::checkers::history::{
    Proof,
    calls::{Call, EventPosition, History, Timing},
};
use std::ops::Range;

/// Maximum width of a call's label, in columns.
const LABEL_WIDTH_MAX: usize = 44;

/// Maximum diagram width with inline labels. Wider diagrams use the narrow layout.
const WIDTH_MAX: usize = 90;

/// A call's labels and its horizontal extent in columns.
struct CallBar {
    process: String,
    label: String,
    time_range: String,
    from: usize,
    /// The column at which the bar ends, or `None` if the call is pending.
    to: Option<usize>,
    is_context: bool,
}

struct IntervalDiagram {
    bars: Vec<CallBar>,
    width: usize,
}

impl IntervalDiagram {
    fn of(history: &History, proof: &Proof) -> Self {
        let proven = proof.calls.iter().map(|call| (call, false));
        let context = proof.context.iter().map(|call| (call, true));
        let mut calls: Vec<(&Call, bool)> = proven.chain(context).collect();
        calls.order_by_key(|(call, _)| call.invoked.rank);
        let label =
            |call: &Call| clip(&sanitize(&history.format_action(call.action)), LABEL_WIDTH_MAX);
        // (rank, call index, is response)
        let mut events: Vec<(u32, usize, bool)> = Vec::new();
        for (index, (call, _)) in calls.iter().enumerate() {
            events.push((call.invoked.rank, index, false));
            events.extend(call.ended.map(|ended| (ended.rank, index, true)));
        }
        events.order();
        let mut from = vec![0; calls.len()];
        let mut to = vec![None; calls.len()];
        let mut column = 0;
        for (_, index, is_end) in events {
            if is_end {
                column = column.max(from[index] + display_width(&label(calls[index].0)) + 5);
                to[index] = Some(column);
            } else {
                from[index] = column;
            }
            column += 2;
        }
        let response_times = ResponseTimes::of(history, &proof.context);
        let open = calls.iter().enumerate().filter(|(index, _)| to[*index].is_none());
        let ends = open.map(|(index, (call, _))| from[index] + display_width(&label(call)) + 6);
        let width = ends.max().unwrap_or(0).max(column);
        let bars = calls.iter().enumerate().map(|(index, (call, is_context))| CallBar {
            process: history.whose.name(call.process),
            label: label(call),
            time_range: format_time_range(history, &response_times.with_response(call)),
            from: from[index],
            to: to[index],
            is_context: *is_context,
        });
        Self { bars: bars.collect(), width }
    }
}

impl IntervalDiagram {
    /// Renders the narrow layout, with one column per invocation or response.
    fn render_narrow(&self, name_width: usize) -> String {
        let ends = self.bars.iter().flat_map(|bar| [Some(bar.from), bar.to]);
        let mut events: Vec<usize> = ends.flatten().collect();
        events.order();
        let rank_of = |column: usize| events.partition_point(|moment| *moment < column);
        let label_width = self.bars.iter().map(|bar| display_width(&bar.label)).max().unwrap_or(0);
        let mut lines = String::new();
        for bar in &self.bars {
            let from = rank_of(bar.from);
            let (line, to, end) = match bar.to {
                Some(to) => ("─", rank_of(to), "┤"),
                None => ("╌", events.len(), "▶"),
            };
            let drawn = format!("{}├{}{end}", " ".repeat(from), line.repeat(to - from - 1));
            let process = pad(&bar.process, name_width);
            let label = pad(&bar.label, label_width);
            let line = format!(
                "{process}  {label}  {}  {}",
                pad(&drawn, events.len() + 1),
                bar.time_range
            );
            lines += line.trim_end();
            lines.push('\n');
        }
        lines
    }
}

/// The actual response times of the calls that a counterexample treats as pending, keyed by the
/// position of their invocation in the history.
struct ResponseTimes(Vec<(u32, EventPosition)>);

impl ResponseTimes {
    fn of(history: &History, context: &[Call]) -> Self {
        if context.iter().all(|call| call.ended.is_some()) {
            return Self(Vec::new());
        }
        let ends = history.calls.iter().filter_map(|call| Some((call.invoked.rank, call.ended?)));
        let mut ends: Vec<(u32, EventPosition)> = ends.collect();
        ends.order_by_key(|(invoked, _)| *invoked);
        Self(ends)
    }

    /// Returns `call` with its response time restored from the history.
    fn with_response(&self, call: &Call) -> Call {
        let known = self.0.binary_search_by_key(&call.invoked.rank, |(invoked, _)| *invoked);
        Call { ended: call.ended.or(known.ok().map(|index| self.0[index].1)), ..*call }
    }
}

fn format_time_range(history: &History, call: &Call) -> String {
    let invoked = call.invoked;
    match (call.ended, history.clock) {
        (Some(ended), Timing::Events) => format!("#{} to #{}", invoked.event, ended.event),
        (None, Timing::Events) => format!("from #{} on, or never", invoked.event),
        (Some(ended), Timing::Times) => {
            format!("{} to {}  (#{}, #{})", invoked.at, ended.at, invoked.event, ended.event)
        }
        (None, Timing::Times) => format!("from {} on, or never  (#{})", invoked.at, invoked.event),
    }
}

/// Renders the calls of a proof as text, one per line, in invocation order.
pub fn text(history: &History, proof: &Proof) -> String {
    let diagram = IntervalDiagram::of(history, proof);
    let name_width = diagram.bars.iter().map(|bar| display_width(&bar.process)).max().unwrap_or(0);
    if diagram.width > WIDTH_MAX {
        return diagram.render_narrow(name_width);
    }
    let mut lines = String::new();
    for bar in &diagram.bars {
        let before = " ".repeat(bar.from);
        let drawn = if let Some(to) = bar.to {
            let rest = to - bar.from - display_width(&bar.label) - 4;
            format!("{before}├─ {} {}┤", bar.label, "─".repeat(rest))
        } else {
            let rest = diagram.width - bar.from - display_width(&bar.label) - 5;
            format!("{before}├─ {} {}▶", bar.label, "╌".repeat(rest))
        };
        let line = format!(
            "{}  {}  {}",
            pad(&bar.process, name_width),
            pad(&drawn, diagram.width + 1),
            bar.time_range
        );
        lines += line.trim_end();
        lines.push('\n');
    }
    lines
}

const CHAR_WIDTH: f64 = 8.0;
const ROW_HEIGHT: f64 = 34.0;
const LEFT: f64 = 110.0;
const TOP: f64 = 40.0;

const STYLE: &str = "
.intervals{font:12px var(--mono);background:var(--ground)}
.intervals text{fill:var(--ink)}.intervals .title{font-weight:bold}.intervals .when{fill:var(--faint)}
.intervals .call{stroke:var(--danger);stroke-width:3}.intervals .context{stroke:var(--client);stroke-width:2}
.intervals .open{stroke-dasharray:4 3}.intervals .end{stroke:var(--ink);stroke-width:1.5}";

/// Renders the calls of a proof as SVG.
pub fn svg(history: &History, proof: &Proof, title: &str) -> String {
    let diagram = IntervalDiagram::of(history, proof);
    let time_width =
        diagram.bars.iter().map(|bar| display_width(&bar.time_range)).max().unwrap_or(0);
    let right = LEFT + CHAR_WIDTH * (diagram.width as f64 + 2.0);
    let width = (right + CHAR_WIDTH * time_width as f64)
        .max(CHAR_WIDTH * display_width(title) as f64 + 20.0);
    let size = point(width, TOP + ROW_HEIGHT * diagram.bars.len() as f64 + 20.0);
    let mut svg = SvgWriter::open(size, "intervals", title, &proof.sentence);
    svg.style(&super::theme::standalone(STYLE));
    svg.text("title", point(10.0, 20.0), title);
    for (row, bar) in diagram.bars.iter().enumerate() {
        let y = TOP + ROW_HEIGHT * row as f64 + 18.0;
        svg.group("", &bar.tooltip());
        svg.text("who", point(10.0, y + 4.0), &bar.process);
        diagram.draw_bar(&mut svg, bar, y, &(0..diagram.width + 1));
        svg.text("when", point(right, y + 4.0), &bar.time_range);
        svg.end_group();
    }
    svg.close()
}

/// The width, in columns, at which a full history wraps.
const BAND_WIDTH: usize = 170;

/// Renders a proof as SVG, followed by the full history with the proof's calls highlighted.
pub fn whole_svg(history: &History, proof: Option<&Proof>, title: &str) -> String {
    let mut full = proof.cloned().unwrap_or_default();
    let proof_part = IntervalDiagram::of(history, &full);
    let is_in_proof =
        |call: &Call| full.calls.iter().any(|proof_part| proof_part.invoked == call.invoked);
    full.context = history.calls.iter().filter(|call| !is_in_proof(call)).copied().collect();
    let diagram = IntervalDiagram::of(history, &full);
    let bands: Vec<_> = (0..=diagram.width / BAND_WIDTH).map(|band| diagram.band(band)).collect();
    let rows = proof_part.bars.len() + bands.iter().map(|band| band.names.len() + 1).sum::<usize>();
    let columns = proof_part.width.max(BAND_WIDTH + LABEL_WIDTH_MAX).max(display_width(title));
    let size =
        point(LEFT + CHAR_WIDTH * (columns as f64 + 2.0), TOP + ROW_HEIGHT * rows as f64 + 20.0);
    let mut svg = SvgWriter::open(size, "intervals", title, &full.sentence);
    svg.style(&super::theme::standalone(STYLE));
    svg.text("title", point(10.0, 20.0), title);
    let y = |row: usize| TOP + ROW_HEIGHT * row as f64 + 18.0;
    for (row, bar) in proof_part.bars.iter().enumerate() {
        svg.group("", &bar.tooltip());
        svg.text("who", point(10.0, y(row) + 4.0), &bar.process);
        proof_part.draw_bar(&mut svg, bar, y(row), &(0..proof_part.width + 1));
        svg.end_group();
    }
    let mut top = proof_part.bars.len();
    for band in &bands {
        svg.line("end", point(10.0, y(top)), point(LEFT + CHAR_WIDTH * BAND_WIDTH as f64, y(top)));
        top += 1;
        for (row, name) in band.names.iter().enumerate() {
            svg.text("who", point(10.0, y(top + row) + 4.0), name);
        }
        for &(row, bar) in &band.bars {
            svg.group("", &bar.tooltip());
            diagram.draw_bar(&mut svg, bar, y(top + row), &band.columns);
            svg.end_group();
        }
        top += band.names.len();
    }
    svg.close()
}

/// One wrapped, page-wide section of the diagram, with one row per active process.
struct Band<'p> {
    columns: Range<usize>,
    names: Vec<&'p str>,
    bars: Vec<(usize, &'p CallBar)>,
}

impl IntervalDiagram {
    fn band(&self, number: usize) -> Band<'_> {
        let columns = number * BAND_WIDTH..(number + 1) * BAND_WIDTH;
        let (mut names, mut bars): (Vec<&str>, Vec<(usize, &CallBar)>) = Default::default();
        let is_here = |bar: &&CallBar| {
            bar.from < columns.end && bar.to.unwrap_or(bar.from + LABEL_WIDTH_MAX) >= columns.start
        };
        for bar in self.bars.iter().filter(is_here) {
            let row = names.iter().position(|name| *name == bar.process).unwrap_or(names.len());
            if row == names.len() {
                names.push(&bar.process);
            }
            bars.push((row, bar));
        }
        Band { columns, names, bars }
    }

    /// Draws a bar, clipped to the columns in `part`.
    fn draw_bar(&self, svg: &mut SvgWriter, bar: &CallBar, y: f64, part: &Range<usize>) {
        let x = |column: usize| {
            LEFT + CHAR_WIDTH * (column.clamp(part.start, part.end) - part.start) as f64
        };
        let to = x(bar.to.unwrap_or(self.width));
        let kind = if bar.is_context { "context" } else { "call" };
        let class = if bar.to.is_none() { format!("{kind} open") } else { kind.to_owned() };
        svg.line(&class, point(x(bar.from), y), point(to, y));
        let begins = part.contains(&bar.from);
        if begins {
            svg.line("end", point(x(bar.from), y - 5.0), point(x(bar.from), y + 5.0));
        }
        if bar.to.is_some_and(|to| part.contains(&to)) {
            svg.line("end", point(to, y - 5.0), point(to, y + 5.0));
        }
        if begins {
            svg.text("words", point(x(bar.from) + 4.0, y - 6.0), &bar.label);
        }
    }
}

impl CallBar {
    fn tooltip(&self) -> String {
        format!("{}: {}, {}", self.process, self.label, self.time_range)
    }
}

#[cfg(test)]
mod tests {
    use super::{super::svg::assert_valid_svg, *};
    use crate::checkers::history::{
        HistoryVerdict, Model, ModelConfig, linearizable, parse::events,
    };

    /// Parses a non-linearizable register history, and returns it with its counterexample.
    fn counterexample(lines: &str) -> (History, Proof) {
        let history = events::read(lines, Model::Register, events::CasFail::Unknown);
        let history = history.expect("the history is valid");
        match linearizable(&history, &ModelConfig::of(Model::Register)).ruling {
            HistoryVerdict::Violated(witness) => (history, witness),
            other => panic!("expected a violation, got {other:?}"),
        }
    }

    const INVERTED: &str = r#"
{"index":0,"time":0,"process":0,"type":"invoke","f":"write","value":"<b>"}
{"index":1,"time":10,"process":1,"type":"invoke","f":"read"}
{"index":2,"time":20,"process":1,"type":"ok","f":"read","value":"<b>"}
{"index":3,"time":30,"process":2,"type":"invoke","f":"read"}
{"index":4,"time":40,"process":2,"type":"ok","f":"read","value":null}"#;

    #[test]
    fn a_wide_diagram_uses_the_narrow_layout() {
        let line = |(value, kind): (u32, &str)| {
            format!("{{:process 0 :type :{kind} :f :write :value {value}}}\n")
        };
        let events = (1..=7).flat_map(|value| ["invoke", "ok"].map(|kind| (value, kind)));
        let log: String = events.map(line).collect();
        let history = events::read(&log, Model::Register, events::CasFail::Unknown);
        let history = history.expect("the history is valid");
        let proof = Proof { calls: history.calls.clone(), ..Proof::default() };
        let expected = "\
process 0  write 1  ├┤               #1 to #2
process 0  write 2    ├┤             #3 to #4
process 0  write 3      ├┤           #5 to #6
process 0  write 4        ├┤         #7 to #8
process 0  write 5          ├┤       #9 to #10
process 0  write 6            ├┤     #11 to #12
process 0  write 7              ├┤   #13 to #14
";
        assert_eq!(text(&history, &proof), expected, "{}", text(&history, &proof));
    }

    #[test]
    fn calls_are_in_invocation_order_with_inline_labels() {
        let (history, proof) = counterexample(INVERTED);
        let expected = "\
process 0  ├─ write \"<b>\" ╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌▶   from 0s on, or never  (#0)
process 1    ├─ read -> \"<b>\" ─┤                       10ns to 20ns  (#1, #2)
process 2                        ├─ read -> null ─┤    30ns to 40ns  (#3, #4)
";
        assert_eq!(text(&history, &proof), expected, "{}", text(&history, &proof));
    }

    #[test]
    fn the_svg_parses_and_has_a_tooltip_per_call() {
        let (history, proof) = counterexample(INVERTED);
        let svg = svg(&history, &proof, "not linearizable");
        assert_valid_svg(&svg);
        let document = roxmltree::Document::parse(&svg).expect("the SVG is well-formed");
        let titles: Vec<_> = document
            .descendants()
            .filter(|node| node.has_tag_name(("http://www.w3.org/2000/svg", "g")))
            .filter_map(|group| group.first_element_child().and_then(|title| title.text()))
            .collect();
        assert_eq!(titles[1], "process 1: read -> \"<b>\", 10ns to 20ns  (#1, #2)");
        assert_eq!(titles.len(), 3);
    }
}
