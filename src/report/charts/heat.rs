//! Renders a heat map as SVG, with one square per cell and a letter in those that did not pass.
//!
//! ```text
//!   lost   c   ▢ ▢ ▢ ▣ ▢
//!   crash  p1  ▢ ▢ ▢ ▢ ▤        columns: the events of the fault-free run, in order
//! ```
//!
//! Squares have a minimum size and the image grows with the rows, because a one-pixel cell is
//! unreadable. The shared chart palette provides dark mode. Letters repeat the colours for
//! colour-blind readers.

use super::frame::{
    self, ChartFrame, DANGER, LegendEntry, LegendSymbol, MUTED, PRIMARY, TEXT, WARNING, WIDTH,
    label_style,
};
use crate::report::{
    heat_map::{CellOutcome, HeatMap, HeatMapRow},
    labels,
    picture::FONT_SIZE,
    text::sanitize,
};
use plotters::{
    element::{Rectangle, Text},
    prelude::*,
};

/// Maximum width of a square in pixels.
const SIDE_MAX: i32 = 16;
/// Row height in pixels.
const ROW_HEIGHT: i32 = 16;
/// Maximum width of each of the two columns of names, in pixels.
const NAME_WIDTH_MAX: f64 = 150.0;
const TOP: i32 = 92;

/// Renders `map` as an SVG document.
pub(super) fn render(map: &HeatMap) -> String {
    let height = TOP + ROW_HEIGHT * map.rows.len() as i32 + 20;
    let outcomes = CellOutcome::ALL.map(|outcome| match outcome {
        CellOutcome::Untested | CellOutcome::Well => (outcome, outcome.words().to_owned()),
        _ => (outcome, format!("{}: {}", outcome.letter(), outcome.words())),
    });
    let legend = outcomes.iter().rev().map(|(outcome, name)| {
        let (colour, opacity) = fill(*outcome);
        LegendEntry { name, colour, shape: LegendSymbol::Canvas(opacity) }
    });
    let names = |name: fn(&HeatMapRow) -> &String| -> Vec<String> {
        map.rows.iter().map(|row| labels::shorten(name(row), FONT_SIZE, NAME_WIDTH_MAX)).collect()
    };
    let kinds = names(|row| &row.kind);
    let targets = names(|row| &row.of);
    let second = 28 + labels::block_width(&kinds, FONT_SIZE) as i32;
    let left = second + 14 + labels::block_width(&targets, FONT_SIZE) as i32;
    let title = &map.title;
    let description = &map.description;
    let legend = &legend.collect::<Vec<_>>();
    ChartFrame { title, description, legend, height: height as u32 }.draw(|root| {
        let draw_name = |name: &str, at: (i32, i32)| {
            root.draw(&Text::new(name, at, label_style(TEXT))).expect(frame::INFALLIBLE);
        };
        let side =
            ((WIDTH as i32 - left - 14) / map.columns.len().max(1) as i32).clamp(2, SIDE_MAX);
        let x = |column: usize| left + side * column as i32;
        for (index, column) in map.columns.iter().enumerate() {
            draw_letter(root, column.what, (x(index), TOP - 32), side, MUTED);
            draw_letter(root, column.place, (x(index), TOP - 18), side, MUTED);
        }
        for (index, row) in map.rows.iter().enumerate() {
            let y = TOP + ROW_HEIGHT * index as i32;
            if index == 0 || row.kind != map.rows[index - 1].kind {
                draw_name(&kinds[index], (14, y + 2));
            }
            draw_name(&targets[index], (second, y + 2));
            for (column, outcome) in map.shades(row).into_iter().enumerate() {
                if let Some(outcome) = outcome {
                    draw_square(root, x(column), y, side, outcome);
                }
            }
        }
    })
}

/// Returns the colour and the opacity of an outcome.
const fn fill(outcome: CellOutcome) -> (RGBColor, f64) {
    match outcome {
        CellOutcome::Untested => (MUTED, 0.14),
        CellOutcome::Well => (PRIMARY, 0.25),
        CellOutcome::Allowed => (WARNING, 0.8),
        CellOutcome::Unknown => (MUTED, 0.9),
        CellOutcome::Broken => (DANGER, 1.0),
    }
}

fn draw_square(root: &frame::Canvas<'_>, x: i32, y: i32, side: i32, outcome: CellOutcome) {
    let corners = [(x, y), (x + side - 1, y + ROW_HEIGHT - 2)];
    let (colour, opacity) = fill(outcome);
    root.draw(&Rectangle::new(corners, colour.mix(opacity).filled())).expect(frame::INFALLIBLE);
    if outcome >= CellOutcome::Allowed {
        draw_letter(root, outcome.letter(), (x, y + 2), side, WHITE);
    }
}

/// Draws a letter in a column of the grid, if the column is wide enough.
fn draw_letter(
    root: &frame::Canvas<'_>,
    letter: char,
    (x, y): (i32, i32),
    side: i32,
    colour: RGBColor,
) {
    if side >= 8 {
        let style = ("monospace", 15).into_font().color(&colour);
        let text = Text::new(sanitize(&letter.to_string()), (x + (side - 8) / 2, y), style);
        root.draw(&text).expect(frame::INFALLIBLE);
    }
}
