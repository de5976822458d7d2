//! Draws a scene in the style of the waterfall: a lane per node or key, and step curves below.
//!
//! ```text
//!   client1   ▐█▌ write 7: ok   ▐ read: returns 7 ②▌     a bar's label is in it, beside it or below it
//!   n1          ① logs key 6                             an event and its label take the first free
//!                 ● applies it                           line of their lane
//! ```
//!
//! Lanes grow with their labels. Those without a number are left out, and counted, if the picture
//! would become too tall. Without curves, the time axis is the waterfall's.

mod layout;

use super::{
    frame::format_number,
    scene::{EVENT, Group, Lane, Plot, Scene},
    xy_plot::round_step,
};
use crate::report::{
    labels::{self, text_width},
    picture::{Colour, FONT_SIZE, LINE_HEIGHT, LegendSymbol, MARGIN, Picture, TimeScale, Width},
    prelude::*,
    svg::{PathKind, Point, point},
    text::plural,
};
use layout::{Axis, LaneLayout, MARKER};

const PLOT_HEIGHT: f64 = 130.0;
const NAME_WIDTH_MAX: f64 = 180.0;
const LANE_PADDING: f64 = 3.0;
/// The number of lines of a lane that labels without a number may use.
const LINES_MAX: usize = 6;
/// The height of the lanes and plots that fits on a screen beside a story.
pub(super) const SCREEN_HEIGHT: f64 = 480.0;

/// Draws a scene below the rest of a picture, in about `height_max` pixels.
pub(super) fn draw(picture: &mut Picture, scene: &Scene, height_max: f64) {
    let axis = axis(picture, scene);
    let plots_height = (PLOT_HEIGHT + 30.0) * scene.plots.len() as f64;
    let mut lines_max = LINES_MAX;
    let layouts = loop {
        let lay_out = |lane| LaneLayout::of(lane, &axis, lines_max);
        let layouts: Vec<LaneLayout<'_>> = scene.lanes.iter().map(lay_out).collect();
        let height: f64 = layouts.iter().map(|lane| lane.height + 2.0 * LANE_PADDING).sum();
        if lines_max == 2 || height + plots_height <= height_max {
            break layouts;
        }
        lines_max -= 1;
    };
    let marker = scene.marker.as_ref().map(|(at, text)| (axis.x(*at), text));
    // The grid lies behind the lanes, but its height is known only after them.
    let mut front =
        Picture { width: picture.width, y: picture.y + 26.0, ..Picture::new(picture.form) };
    let top = front.y;
    for (nth, (lane, layout)) in scene.lanes.iter().zip(&layouts).enumerate() {
        let is_continued = nth > 0 && scene.lanes[nth - 1].name == lane.name;
        draw_lane(&mut front, scene, &axis, (lane, layout), is_continued);
    }
    scene.plots.iter().for_each(|plot| draw_plot(&mut front, scene, &axis, plot));
    picture.time_axis(&ticks(scene, &axis), front.y - top);
    picture.svg.embed(&front.svg);
    picture.y = front.y;
    picture.svg.line("rule", point(0.0, picture.y), point(picture.width, picture.y));
    if let Some((x, text)) = marker {
        let left = (x - text_width(text, FONT_SIZE) / 2.0)
            .min(picture.width - MARGIN - text_width(text, FONT_SIZE) - 1.0);
        picture.svg.line(MARKER, point(x, picture.y - 4.0), point(x, picture.y + 6.0));
        picture.y += 6.0;
        picture.text_block(left.max(MARGIN), text, Colour::Red);
    }
    draw_notes(picture, scene, layouts.iter().map(|layout| layout.left_out).sum());
}

fn is_linear(scene: &Scene) -> bool {
    scene.is_linear || !scene.plots.is_empty()
}

fn axis(picture: &Picture, scene: &Scene) -> Axis {
    let (start, end) = scene.window();
    let first = scene.lead_in.unwrap_or(start);
    let names = scene.lanes.iter().map(|lane| text_width(&lane.name, FONT_SIZE));
    let left = match picture.form {
        Width::Wide => names.fold(40.0, f64::max).min(NAME_WIDTH_MAX) + 2.0 * MARGIN + 4.0,
        Width::Narrow if scene.plots.is_empty() => MARGIN,
        Width::Narrow => 46.0,
    };
    let right = picture.width - MARGIN;
    if is_linear(scene) {
        let scale = TimeScale::linear(first, start, end);
        return Axis { scale, first, last: end, left, right, inset: (10.0, 14.0) };
    }
    let mut instants: Vec<Time> = scene.marker.iter().map(|(at, _)| *at).collect();
    for item in scene.lanes.iter().flat_map(|lane| &lane.items) {
        instants.extend([item.since].into_iter().chain(item.until));
        instants.extend(item.badges.iter().map(|badge| badge.at));
    }
    instants.retain(|at| (first..=end).contains(at));
    let (first, last) =
        instants.iter().fold((end, first), |(min, max), at| (min.min(*at), max.max(*at)));
    // The last state needs room for its bar.
    let inset = (24.0, picture.width / 7.0);
    Axis { scale: TimeScale::of(instants), first, last, left, right, inset }
}

fn ticks(scene: &Scene, axis: &Axis) -> Vec<(f64, Time)> {
    let mut instants = axis.scale.instants();
    if is_linear(scene) {
        let (start, end) = scene.window();
        let step = round_step(end.saturating_since(start).as_nanos() as f64 / 8.0).max(1e6) as u64;
        let multiples = start.as_nanos().div_ceil(step)..=end.as_nanos() / step;
        let multiples = multiples.map(|nth| Time::from_nanos(nth * step));
        instants = scene.lead_in.into_iter().chain(multiples).collect();
    }
    instants.into_iter().map(|at| (axis.x(at), at)).collect()
}

fn draw_lane(
    picture: &mut Picture,
    scene: &Scene,
    axis: &Axis,
    (lane, layout): (&Lane, &LaneLayout<'_>),
    is_continued: bool,
) {
    if !is_continued {
        picture.svg.line("rule", point(0.0, picture.y), point(picture.width, picture.y));
        let is_wide = picture.form == Width::Wide;
        let room = if is_wide { NAME_WIDTH_MAX } else { picture.width - 2.0 * MARGIN };
        let name = labels::shorten(&lane.name, FONT_SIZE, room);
        let baseline = picture.y + if is_wide { LANE_PADDING + 14.5 } else { 14.0 };
        picture.svg.text(
            if is_wide { "halo" } else { "place halo" },
            point(MARGIN, baseline),
            &name,
        );
        picture.y += if is_wide { 0.0 } else { LINE_HEIGHT };
    }
    let height = layout.height + 2.0 * LANE_PADDING;
    shade_faults(picture, scene, axis, Some(lane), height);
    if let Some((at, _)) = scene.marker {
        layout.draw_marker(&mut picture.svg, axis.x(at), picture.y + LANE_PADDING);
    }
    layout.draw(&mut picture.svg, picture.y + LANE_PADDING);
    picture.y += height;
}

/// Shades the periods in which the node of a lane is down or paused, or all faults in a plot.
fn shade_faults(
    picture: &mut Picture,
    scene: &Scene,
    axis: &Axis,
    lane: Option<&Lane>,
    height: f64,
) {
    let faults = scene.lanes.iter().filter(|lane| lane.group == Group::Faults);
    for fault in faults.flat_map(|lane| &lane.items) {
        if lane.is_none_or(|lane| fault.node.as_ref().is_some_and(|node| lane.is_at(node))) {
            let (from, to) = axis.extent(fault);
            let size = point((to - from).max(2.0), height);
            picture.svg.rect("shade", point(from, picture.y), size, 0.0);
        }
    }
}

/// Draws step curves below their unit and legend.
fn draw_plot(picture: &mut Picture, scene: &Scene, axis: &Axis, plot: &Plot) {
    let (start, end) = scene.window();
    picture.svg.line("rule", point(0.0, picture.y), point(picture.width, picture.y));
    picture.paragraph(plot.unit, Colour::Ink);
    let colour = |nth: usize| if nth < 4 { Colour::nth(nth) } else { Colour::Grey };
    // The first curve is wider, so that it stays visible where later ones coincide.
    let line = |nth: usize| LegendSymbol::Line(if nth == 0 { 4 } else { 2 });
    let series = || plot.series.iter().enumerate();
    let legend = series().map(|(nth, series)| (&*series.name, colour(nth), line(nth)));
    picture.legend(&legend.collect::<Vec<_>>());
    picture.y += 4.0;
    shade_faults(picture, scene, axis, None, PLOT_HEIGHT);
    if let Some((at, _)) = scene.marker {
        let x = axis.x(at);
        let top = picture.y;
        picture.svg.line(MARKER, point(x, top), point(x, top + PLOT_HEIGHT));
    }

    let points = || plot.series.iter().flat_map(|series| series.within((start, end)));
    let values = || points().map(|(_, value)| *value);
    let max = values().reduce(f64::max).filter(|max| *max != 0.0).unwrap_or(1.0);
    let min = values().fold(max - 1.0, f64::min);
    let step = round_step(((max - min) / 4.0).max(1.0));
    let lowest = (min / step).floor();
    let highest = (max / step).ceil();
    let bottom = picture.y + PLOT_HEIGHT - 10.0;
    let y =
        |value: f64| bottom - (value / step - lowest) / (highest - lowest) * (PLOT_HEIGHT - 18.0);
    for tick in (lowest as i64..=highest as i64).map(|nth| nth as f64 * step) {
        picture.svg.line("grid", point(axis.left, y(tick)), point(axis.right, y(tick)));
        let text = format_number(tick);
        let x = (axis.left - 2.0).max(text_width(&text, FONT_SIZE));
        picture.svg.text("footnote before", point(x, y(tick) + 4.0), &text);
    }
    for (nth, series) in series() {
        let mut path: Vec<Point> = Vec::new();
        for &(at, value) in series.within((start, end)) {
            let x = axis.x(at.max(start)).round();
            path.extend(path.last().map(|last| point(x, last.y)));
            path.push(point(x, y(value).round()));
        }
        path.extend(path.last().map(|last| point(axis.x(end), last.y)));
        path.dedup();
        let class = colour(nth).on(if nth == 0 { "curve thick" } else { "curve" });
        picture.svg.path(&class, &path, PathKind::Open);
    }
    picture.y += PLOT_HEIGHT;
}

/// Draws the legend of the styles that the scene uses, and says what the picture leaves out.
fn draw_notes(picture: &mut Picture, scene: &Scene, labels_left_out: usize) {
    let mut legend: Vec<(&str, Colour, LegendSymbol)> = Vec::new();
    for item in scene.lanes.iter().flat_map(|lane| &lane.items) {
        let (name, colour) = item.style;
        if item.style != EVENT && legend.iter().all(|entry| entry.0 != name) {
            let symbol = item.until.map_or(LegendSymbol::Circle, |_| LegendSymbol::Canvas(0.2));
            legend.push((name, colour, symbol));
        }
    }
    picture.legend(&legend);
    let mut left_out = scene.left_out.clone();
    left_out.extend((labels_left_out > 0).then(|| plural(labels_left_out as u64, "label")));
    let mut notes = Vec::new();
    if !is_linear(scene) {
        notes.push("Time is not to scale.".to_owned());
    } else if scene.lead_in.is_some() {
        notes.push(format!("Time before {} is not to scale.", scene.window().0.as_seconds_text(3)));
    }
    notes.extend((!left_out.is_empty()).then(|| format!("Left out: {}.", left_out.join(", "))));
    if !notes.is_empty() {
        picture.footnote(&notes.join(" "));
    }
}
