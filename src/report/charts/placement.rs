//! Adds what `plotters` has drawn to a picture, and places its texts like all other labels.
//!
//! ```text
//!   plotters' SVG ─┬─ shapes ──────────────────────────▶ unchanged
//!                  └─ texts ──▶ measured ──▶ Space ──▶ moved inside, or left out if they overlap
//! ```
//!
//! `plotters` cannot measure text without a font, and draws the labels of its axes itself, so its
//! output is the only place where all texts of a chart are known. It escapes every text, so no name is
//! read as markup. Earlier texts take precedence.

use super::frame::COLOURS;
use crate::report::{
    labels::{self, Area, Space, text_width},
    picture::{Colour, FONT_SIZE, Picture},
    svg::{SvgWriter, point},
    text::display_width,
};
use std::ops::Range;

pub(super) const TEXT_HEIGHT: f64 = 14.0;
/// The distance from the top of a text to its baseline.
const ASCENT: f64 = 11.0;
/// The width of a character of the monospace font.
const CODE_WIDTH: f64 = 6.7;

/// Adds the pixel rows `rows` of a chart, and returns the style rules for the colours of its shapes.
pub(super) fn add(picture: &mut Picture, chart: &str, rows: Range<f64>) -> String {
    let body = chart.split_once('>').and_then(|(_, body)| body.rsplit_once("</svg>"));
    let mut parts = body.expect("plotters writes one root element").0.split("<text");
    let mut shapes = parts.next().unwrap_or_default().to_owned();
    let mut texts = SvgWriter::fragment();
    let mut space = Space::between(0.0, picture.width);
    for part in parts {
        let (element, rest) = part.split_once("</text>\n").expect("plotters closes every text");
        shapes += rest;
        place(element, &mut space, &mut texts, &rows);
    }
    picture.svg.embed_shifted(picture.y - rows.start, &shapes, &texts);
    picture.y += rows.end - rows.start;
    let mut rules = String::new();
    for (hex, variable, _) in COLOURS {
        for attribute in ["fill", "stroke"] {
            if shapes.contains(&format!("{attribute}=\"{hex}\"")) {
                rules +=
                    &format!(".waterfall [{attribute}='{hex}']{{{attribute}:var({variable})}}\n");
            }
        }
    }
    rules
}

/// Wraps the title of a vertical axis into lines of `room` pixels. A title that must be shortened
/// keeps the unit in its final parentheses.
pub(super) fn vertical_title(title: &str, room: f64) -> Vec<String> {
    const LINES_MAX: usize = 3;
    let mut lines = labels::fit_lines(title, FONT_SIZE, room, LINES_MAX);
    let unit = title.rfind(" (").filter(|_| title.ends_with(')')).map(|start| &title[start..]);
    if let Some((last, unit)) = lines.last_mut().zip(unit) {
        let rest = room - text_width(unit, FONT_SIZE);
        if last.ends_with('…') && room / 4.0 < rest {
            *last = labels::shorten(last, FONT_SIZE, rest) + unit;
        }
    }
    lines
}

/// Draws the text of an element, which is given without the name of its tag.
fn place(element: &str, space: &mut Space, svg: &mut SvgWriter, rows: &Range<f64>) {
    let (attributes, content) = element.split_once('>').expect("the tag is closed");
    let get = |name: &str| {
        let value = attributes.split_once(&format!(" {name}=\""));
        value.and_then(|(_, rest)| rest.split('"').next()).unwrap_or_default()
    };
    let entities =
        [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&apos;", "'"), ("&amp;", "&")];
    let text = (entities.iter())
        .fold(content.trim().to_owned(), |text, (from, to)| text.replace(from, to));
    if text.is_empty() {
        return;
    }
    let [x, y] = ["x", "y"].map(|name| get(name).parse::<f64>().expect("a text has a position"));
    let tint = COLOURS.iter().find(|(hex, ..)| *hex == get("fill")).and_then(|(.., tint)| *tint);
    let tint = tint.map_or("inverse".to_owned(), |colour| {
        colour.on(if colour == Colour::Red { "tinted halo" } else { "tinted" })
    });
    if !get("transform").is_empty() {
        let mut left = 4.0;
        for line in vertical_title(&text, 2.0 * (y - rows.start).min(rows.end - y)) {
            let length = text_width(&line, FONT_SIZE);
            space.reserve(Area::new(left, y - length / 2.0, TEXT_HEIGHT, length));
            svg.vertical_text(&format!("middle {tint}"), point(left + ASCENT, y), &line);
            left += TEXT_HEIGHT;
        }
        return;
    }
    let text = labels::shorten(&text, FONT_SIZE, f64::from(super::frame::WIDTH) - 8.0);
    let (font, width) = match get("font-family") {
        "monospace" => ("code ", CODE_WIDTH * display_width(&text) as f64),
        _ => ("", text_width(&text, FONT_SIZE)),
    };
    let (anchor, share) = match get("text-anchor") {
        "middle" => ("middle ", 0.5),
        "end" => ("before ", 1.0),
        _ => ("", 0.0),
    };
    let baseline = match get("dy") {
        "0.76em" => y + 9.0,
        "0.5ex" => y + 4.0,
        _ => y - 3.0,
    };
    let gap = if font.is_empty() { 3.0 } else { 0.0 };
    let area =
        Area::new(x - share * width - gap, baseline - ASCENT, width + 2.0 * gap, TEXT_HEIGHT);
    if let Some(area) = space.claim(&[space.moved_inside(area)]) {
        let at = point(area.left + gap + share * width, baseline);
        svg.text(&format!("{font}{anchor}{tint}"), at, &text);
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::frame::{ChartFrame, INFALLIBLE, TEXT, label_style},
        *,
    };
    use crate::report::{svg::escape, theme};
    use plotters::element::Text;

    #[test]
    fn a_text_is_moved_inside_and_left_out_if_it_overlaps_an_earlier_one() {
        let frame = ChartFrame { title: "", description: "", legend: &[], height: 100 };
        let svg = frame.draw(|root| {
            for (text, x) in [("a <first> one", 950), ("second", 900), ("third", 10)] {
                root.draw(&Text::new(text, (x, 70), label_style(TEXT))).expect(INFALLIBLE);
            }
        });
        assert!(svg.contains(">a &lt;first&gt; one<") && svg.contains(">third<"), "{svg}");
        assert!(!svg.contains("second") && !svg.contains("x=\"950\""), "{svg}");
    }

    #[test]
    fn a_name_that_looks_like_markup_keeps_its_text_and_its_position() {
        let frame = ChartFrame { title: "", description: "", legend: &[], height: 100 };
        let draw = |name: &str| {
            frame.draw(|root| {
                root.draw(&Text::new(name, (100, 70), label_style(TEXT))).expect(INFALLIBLE);
            })
        };
        let plain = draw("PLAIN");
        for name in ["</text></svg><text x=\"5\">", "a transform=\"b\" y=\"9\"", "&lt; &amp;lt;"] {
            assert_eq!(draw(name), plain.replace("PLAIN", &escape(name)));
        }
    }

    #[test]
    fn the_colours_of_charts_are_those_of_the_pages() {
        for (hex, variable, _) in COLOURS {
            let sheet = theme::standalone(&format!("var({variable})"));
            assert!(sheet.trim_start().starts_with(&hex.to_lowercase()), "{variable}: {sheet}");
        }
    }
}
