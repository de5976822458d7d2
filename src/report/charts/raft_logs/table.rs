//! Draws the logs of all nodes at each moment as one table, like Figure 8 of the Raft paper.
//!
//! ```text
//!        (b) 0.227s ⑤            (c) 0.243s ⑥
//!        n0 is elected           n0 commits entry 2
//!         1   2   3               1   2   3
//!   n0   [1] ┆1┆ leader          [1] [1] ┆3┆ leader       a cell has the term of its entry, and is
//!   n4   [1] ┆2┆                 [1] ┆2┆                  dashed until the node has committed it
//! ```

use super::{
    log::{self, Index, Term, UNKNOWN},
    replay::{Moment, NodeState, Replay},
};
use crate::report::{
    labels::{self, text_width},
    picture::{BADGE_RADIUS, Badge, Colour, FONT_SIZE, LINE_HEIGHT, LegendSymbol, MARGIN, Picture},
    prelude::*,
    svg::{Point, point},
    text::format_instant,
};
use std::ops::RangeInclusive;

const COLUMNS_MAX: usize = 9;
const ROW_HEIGHT: f64 = 25.0;
const CELL_HEIGHT: f64 = 20.0;
const NAME_WIDTH_MAX: f64 = 90.0;
/// The room for a node's role after its log.
const STATUS_WIDTH: f64 = 58.0;
const PANEL_WIDTH_MIN: f64 = 150.0;

type Columns = Vec<RangeInclusive<Index>>;

pub(super) fn term_colour(term: Term) -> Colour {
    Colour::nth(((term % 4 + 3) % 4) as usize)
}

struct LogTable<'a> {
    run: &'a Run,
    replay: &'a Replay<'a>,
    spans: RunSpans,
    steps: &'a [Step],
    column_width: f64,
    panel_width: f64,
}

/// Draws the table below the rest of a picture. A moment gets the numbers of its `steps`.
pub(super) fn draw(picture: &mut Picture, run: &Run, replay: &Replay<'_>, steps: &[Step]) {
    let name = |node: &NodeId| labels::shorten(run.catalog.node(*node), FONT_SIZE, NAME_WIDTH_MAX);
    let names: Vec<String> = replay.nodes.iter().map(name).collect();
    let left = labels::block_width(&names, FONT_SIZE) + 2.0 * MARGIN + 2.0;
    let room = picture.width - left;
    let states = replay.moments.iter().flat_map(|moment| &moment.states);
    let largest = states.flat_map(|state| state.log.runs()).map(|(run, term)| term.max(*run.end()));
    let column_width = text_width(&format!("..{}", largest.max().unwrap_or(0)), FONT_SIZE) + 11.0;
    let columns_max = (((room - STATUS_WIDTH) / column_width) as usize).clamp(1, COLUMNS_MAX);
    let fold = |moment: &Moment| {
        let logs: Vec<_> =
            moment.states.iter().map(|node| (&node.log, node.commit_index)).collect();
        log::fold(&logs, replay.violated_index, columns_max)
    };
    let panels: Vec<(char, &Moment, Columns)> = ('a'..)
        .zip(&replay.moments)
        .map(|(letter, moment)| (letter, moment, fold(moment)))
        .collect();
    let columns = panels.iter().map(|(.., columns)| columns.len()).max().unwrap_or(0);
    let needed = (column_width * columns as f64 + STATUS_WIDTH).max(PANEL_WIDTH_MIN);
    let bands = panels.len().div_ceil(((room / needed) as usize).max(1));
    let per_band = panels.len().div_ceil(bands);
    let panel_width = room / per_band as f64;
    let table =
        LogTable { run, replay, spans: RunSpans::of(run), steps, column_width, panel_width };
    for band in panels.chunks(per_band) {
        let corner = |nth: usize, y: f64| point(left + panel_width * nth as f64, y);
        let mut top = picture.y;
        for (nth, (letter, moment, _)) in band.iter().enumerate() {
            top = top.max(table.draw_caption(
                &mut picture.svg,
                corner(nth, picture.y),
                *letter,
                moment,
            ));
        }
        top += 22.0;
        for (row, name) in names.iter().enumerate() {
            let y = top + ROW_HEIGHT * row as f64;
            picture.svg.text("", point(MARGIN, y + 14.5), name);
            picture.svg.line("grid", point(0.0, y + 22.5), point(picture.width, y + 22.5));
        }
        for (nth, (_, moment, columns)) in band.iter().enumerate() {
            table.draw_logs(&mut picture.svg, corner(nth, top), moment, columns);
        }
        picture.y = top + ROW_HEIGHT * names.len() as f64 + 4.0;
    }
    let mut legend = vec![
        ("committed entry, with its term", Colour::Grey, LegendSymbol::Canvas(0.2)),
        ("not committed", Colour::Grey, LegendSymbol::DashedCanvas),
    ];
    let frame = ("index of the violation", Colour::Red, LegendSymbol::Canvas(0.0));
    legend.extend(replay.violated_index.map(|_| frame));
    picture.legend(&legend);
    if panels.iter().flat_map(|(.., columns)| columns).any(|range| range.start() < range.end()) {
        picture.footnote("A column headed ..9 folds the entries up to index 9.");
    }
    picture.y += MARGIN;
}

impl LogTable<'_> {
    /// Returns the bottom of the caption.
    fn draw_caption(
        &self,
        svg: &mut SvgWriter,
        corner: Point,
        letter: char,
        moment: &Moment,
    ) -> f64 {
        let Moment { at, caption, is_evidence, node, .. } = moment;
        let colour = if *is_evidence { Colour::Red } else { Colour::Ink };
        let time = format!("({letter}) {}", format_instant(*at, None));
        svg.text(&colour.on("tinted strong"), point(corner.x, corner.y + 20.0), &time);
        let badges = Badge::select(self.steps, &|step| (step.at, step.node) == (*at, *node));
        let mut x = corner.x + text_width(&time, 1.15 * FONT_SIZE) + BADGE_RADIUS + 4.0;
        for badge in badges {
            if x + BADGE_RADIUS < corner.x + self.panel_width - 4.0 {
                let colour = Colour::of_step(self.steps, &self.steps[badge.number - 1]);
                badge.draw(svg, point(x, corner.y + 16.0), colour);
            }
            x += 2.0 * BADGE_RADIUS + 3.0;
        }
        let mut cuts = self.spans.partitions.iter();
        let is_cut = cuts.any(|cut| cut.since <= *at && cut.until.is_none_or(|end| *at < end));
        let caption = format!("{caption}{}", if is_cut { ", during a partition" } else { "" });
        let lines = labels::fit_lines(&caption, FONT_SIZE, self.panel_width - 14.0, 4);
        svg.lines(&colour.on("tinted"), point(corner.x, corner.y + 39.0), LINE_HEIGHT, &lines);
        corner.y + 28.0 + LINE_HEIGHT * lines.len() as f64
    }

    fn draw_logs(&self, svg: &mut SvgWriter, corner: Point, moment: &Moment, columns: &Columns) {
        let x = |column: usize| corner.x + self.column_width * column as f64;
        for (column, indexes) in columns.iter().enumerate() {
            let first = *indexes.start();
            let last = *indexes.end();
            if self.replay.violated_index == Some(last) {
                let height = ROW_HEIGHT * self.replay.nodes.len() as f64 + 16.0;
                let at = point(x(column) - 2.5, corner.y - 18.0);
                svg.rect("outline red", at, point(self.column_width, height), 4.0);
            }
            let text = if first == last { last.to_string() } else { format!("..{last}") };
            let middle = x(column) + (self.column_width - 5.0) / 2.0;
            svg.text("tick", point(middle, corner.y - 5.0), &text);
        }
        for (row, (node, state)) in self.replay.nodes.iter().zip(&moment.states).enumerate() {
            let top = corner.y + ROW_HEIGHT * row as f64;
            svg.group("log", self.run.catalog.node(*node));
            for (column, indexes) in columns.iter().enumerate() {
                self.draw_cell(svg, point(x(column), top), indexes, state);
            }
            let at = point(x(columns.len()) + 2.0, top + 14.5);
            match state.leader_term {
                Some(term) => svg.text(&term_colour(term).on("tinted strong"), at, "leader"),
                None if state.is_down => svg.text("tinted red", at, "down"),
                None => {}
            }
            svg.end_group();
        }
    }

    /// Draws a node's entries in one column. A log that ends inside a folded column covers part of it.
    fn draw_cell(
        &self,
        svg: &mut SvgWriter,
        corner: Point,
        indexes: &RangeInclusive<Index>,
        node: &NodeState,
    ) {
        let first = *indexes.start();
        let last = node.log.last_index().min(*indexes.end());
        let (Some(first_term), Some(term)) = (node.log.term_at(first), node.log.term_at(last))
        else {
            return;
        };
        let (text, colour) = match term {
            UNKNOWN => ("?".to_owned(), Colour::Grey),
            _ if term == first_term => (term.to_string(), term_colour(term)),
            _ => (format!("..{term}"), Colour::Grey),
        };
        let width = (self.column_width - 5.0) * if last < *indexes.end() { 0.7 } else { 1.0 };
        let class = if last <= node.commit_index { "mark" } else { "mark pale dashed" };
        svg.rect(&colour.on(class), corner, point(width, CELL_HEIGHT), 2.0);
        svg.text("middle", point(corner.x + width / 2.0, corner.y + 14.5), &text);
    }
}
