//! The sequence diagram of a story: a lane for each node that took part, with time running down.
//!
//! ```text
//!                  c                 p1
//!   ① 0.011s       │── Prepare(t1) ──▶│
//!   ② 0.013s       │          [■ voted yes on t1]
//!   ③ 0.014s  [✖ crashed]             │
//! ```
//!
//! It draws the marks of the story's steps and nothing else, so the text and the picture agree. Each
//! row has its own height, so labels never overlap, and time is not to scale.

mod arrows;
mod draw;
mod flights;
mod partitions;

use super::{
    Story,
    step::{ArrowStyle, Mark, Shape},
};
use crate::{
    base::order::Order as _,
    engine::network::Endpoint,
    report::{
        causality::faults::node_at,
        charts::{Chart, cell},
        picture::{Badge, Colour, Picture, Width},
        prelude::*,
    },
};
use partitions::Partition;
use std::fmt::Write as _;

/// A restart is drawn at most this much earlier than its time, above a message that it received.
const IN_FLIGHT_MAX: Duration = Duration::from_millis(10);
/// A diagram that would be taller with the steps' causes has none of them, so that it fits on a screen.
const ROWS_WITH_CAUSES_MAX: usize = 26;

pub(in crate::report) struct Sequence<'a> {
    run: &'a Run,
    story: &'a Story,
    lanes: Vec<Lane>,
    rows: Vec<Row<'a>>,
    partitions: Vec<Partition>,
}

/// A node or a client, or one worker of a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Lane {
    endpoint: Endpoint,
    worker: Option<u16>,
}

impl From<Endpoint> for Lane {
    fn from(endpoint: Endpoint) -> Self {
        Self { endpoint, worker: None }
    }
}

impl Lane {
    fn of_note(mark: &Mark) -> Self {
        Self { endpoint: mark.shape.lanes()[0], worker: mark.worker }
    }

    fn name(self, run: &Run) -> String {
        match self.worker {
            Some(worker) => format!("worker {worker}"),
            None => run.catalog.endpoint(self.endpoint),
        }
    }
}

/// Marks with one label.
struct Row<'a> {
    marks: Vec<Mark>,
    /// An input has the time of the row below it.
    at: Time,
    /// Only a step's own row has one, and not those of its input and its ending.
    badge: Option<Badge>,
    /// Whether it is its step's response or restart.
    is_ending: bool,
    step: &'a Step,
    colour: Colour,
}

impl<'a> Row<'a> {
    fn of(mark: &Mark, step: &'a Step, colour: Colour) -> Self {
        let is_ending = step.ending.as_ref() == Some(mark);
        let at = mark.at.max(step.at);
        Self { marks: vec![mark.clone()], at, badge: None, is_ending, step, colour }
    }

    /// Returns whether this is the row of a note or a response, or says the same and more.
    fn tells(&self, ending: &Mark) -> bool {
        let own = &self.marks[0];
        (own.at, own.shape) == (ending.at, ending.shape) && own.label.starts_with(&ending.label)
    }

    /// Returns whether this ends an outage while a step's message is on its way to the node. Arrows are
    /// level, so that message would otherwise seem to reach a node that is down.
    fn ends_outage_during(&self, step: &Step) -> bool {
        let is_received = |mark: &Mark| match mark.shape {
            Shape::Arrow { to, style, .. } => {
                style != ArrowStyle::Lost && self.step.marks[0].shape == Shape::Outage(to)
            }
            _ => false,
        };
        self.at <= step.at + IN_FLIGHT_MAX && step.marks.iter().any(is_received)
    }
}

impl Story {
    pub(in crate::report) fn colour_of(&self, step: &Step) -> Colour {
        Colour::of_step(&self.steps, step)
    }

    /// Returns the CSS class of a step's colour.
    pub(crate) fn colour_name(&self, step: &Step) -> &'static str {
        self.colour_of(step).name()
    }
}

impl<'a> Sequence<'a> {
    /// Returns `None` if no step of the story has a node.
    pub(in crate::report) fn of(run: &'a Run, story: &'a Story) -> Option<Self> {
        let rows = rows(run, story);
        // A fault that precedes the work must not move its node in front of the others.
        let (faults, work): (Vec<_>, Vec<_>) =
            rows.iter().partition(|it| it.step.is_lasting_fault());
        let marks = work.into_iter().chain(faults).flat_map(|row| &row.marks);
        let seen: Vec<Endpoint> = marks.flat_map(|mark| mark.shape.lanes()).collect();

        // Clients come first, and then each role in the order of its first step.
        let role = |lane| node_at(run, lane).map(|node| run.catalog.role_of[usize::from(node.0)]);
        let mut lanes = seen.clone();
        lanes.order_by_key(|lane| {
            (role(*lane).is_some(), seen.iter().position(|it| role(*it) == role(*lane)), *lane)
        });
        lanes.dedup();

        let partitions = Partition::all(run, &rows, &lanes);
        if let Some(last) = partitions.last() {
            last.arrange(&mut lanes);
        }
        let lanes = with_workers(&lanes, &rows);
        (!lanes.is_empty()).then_some(Self { run, story, lanes, rows, partitions })
    }

    fn title(&self) -> String {
        match self.story.name {
            "" => "The steps in sequence".to_owned(),
            property => format!("{property} violated: the steps in sequence"),
        }
    }

    /// Draws the wide and the narrow layout, for a page that has the style sheet.
    pub(in crate::report) fn inline(&self) -> [String; 2] {
        Picture::inline(&self.title(), &self.story.violation, &|picture| self.draw(picture))
    }

    pub(in crate::report) fn chart(&self) -> Chart {
        let title = self.title();
        let heading = if self.run.title.is_empty() { &title } else { &self.run.title };
        let mut picture = Picture::new(Width::Wide);
        picture.heading(heading);
        self.draw(&mut picture);
        let svg = picture.document(heading, &self.story.violation, "");

        let mut csv = "step,time_ns,from,to,what\n".to_owned();
        for row in &self.rows {
            let number = row.badge.map(|badge| badge.number.to_string()).unwrap_or_default();
            for Mark { at, shape, label, .. } in &row.marks {
                let name = |end| shape.lanes().get(end).map(|it| self.run.catalog.endpoint(*it));
                let [from, to] = [0_usize, 1].map(|end| name(end).unwrap_or_default());
                let nanos = at.as_nanos();
                _ = writeln!(csv, "{number},{nanos},{},{},{}", cell(&from), cell(&to), cell(label));
            }
        }
        Chart { title, svg, csv }
    }
}

/// Puts the lanes of a node's workers to the right of its own.
fn with_workers(endpoints: &[Endpoint], rows: &[Row<'_>]) -> Vec<Lane> {
    let marks = rows.iter().flat_map(|row| &row.marks);
    let workers: Set<Lane> = marks.filter(|it| it.worker.is_some()).map(Lane::of_note).collect();
    let mut lanes = Vec::new();
    for &endpoint in endpoints {
        lanes.push(endpoint.into());
        lanes.extend(workers.iter().filter(|lane| lane.endpoint == endpoint).copied());
    }
    lanes
}

fn rows<'a>(run: &Run, story: &'a Story) -> Vec<Row<'a>> {
    let mut drawn: Vec<&Mark> = story.steps.iter().flat_map(|step| &step.marks).collect();
    let mut rows = Vec::<Row<'_>>::new();
    // The rows that come after their step, such as a response or a restart.
    let mut pending = Vec::<Row<'_>>::new();

    for (number, step) in (1..).zip(&story.steps) {
        rows.extend(pending.extract_if(.., |it| it.at <= step.at || it.ends_outage_during(step)));

        let colour = story.colour_of(step);
        let mut marks = step.marks.clone();
        for input in &step.inputs {
            // Several nodes may share the step, and one may have got its message after another had acted.
            let sender = input.shape.lanes()[0];
            let is_senders = |own: &Mark| own.shape.lanes().first() == Some(&sender);
            let follows_step = step.at < input.at
                || 1 < step.marks.len() && step.at == input.at && is_senders(&step.marks[0]);
            if !drawn.iter().any(|mark| (mark.at, mark.shape) == (input.at, input.shape)) {
                drawn.push(input);
                match follows_step {
                    true => pending.push(Row::of(input, step, Colour::Grey)),
                    false => insert_input(&mut rows, input, step),
                }
            }
            if follows_step {
                let receiver = input.shape.lanes()[1];
                let own = marks.extract_if(1.., |it| it.shape.lanes().first() == Some(&receiver));
                pending.extend(own.map(|mark| Row::of(&mark, step, colour)));
            }
        }

        let badge = Some(Badge::of(number, step));
        rows.push(Row { marks, badge, ..Row::of(&step.marks[0], step, colour) });
        pending.extend(step.ending.iter().map(|ending| Row::of(ending, step, colour)));
        pending.order_by_key(|row| row.at);
    }
    rows.extend(pending);
    insert_causes(&mut rows, story);
    arrows::remove_duplicates(run, &mut rows);
    arrows::move_above_effects(run, &mut rows);

    // Equal messages of one step share a row, and so do its equal later parts.
    rows.dedup_by(|row, above| {
        let is_equal = std::ptr::eq(row.step, above.step)
            && (row.badge.is_none() && above.badge.is_none())
            && row.marks[0].label == above.marks[0].label;
        if is_equal {
            above.marks.append(&mut row.marks);
        }
        is_equal
    });

    // A step that begins with "restarted" needs no row above it that says only that.
    rows.dedup_by(|row, above| {
        let is_repeated =
            above.badge.is_none() && row.badge.is_some() && row.tells(&above.marks[0]);
        if is_repeated {
            std::mem::swap(row, above);
        }
        is_repeated
    });
    rows
}

/// Adds each cause at its own time, since it may have led to its step only through other rows.
fn insert_causes<'a>(rows: &mut Vec<Row<'a>>, story: &'a Story) {
    let count: usize = story.steps.iter().map(|step| step.causes.len()).sum();
    if ROWS_WITH_CAUSES_MAX < rows.len() + count {
        return;
    }
    for step in &story.steps {
        for cause in &step.causes {
            let is_earlier =
                |row: &Row<'_>| (row.at, row.marks[0].event) <= (cause.at, cause.event);
            let index = rows.iter().rposition(is_earlier).map_or(0, |above| above + 1);
            rows.insert(index, Row { at: cause.at, ..Row::of(cause, step, Colour::Grey) });
        }
    }
}

/// Adds a message above the step that it led to, above all else that its receiver did after its
/// arrival, and above what happened to its sender after it had left, such as a crash.
fn insert_input<'a>(rows: &mut Vec<Row<'a>>, input: &Mark, step: &'a Step) {
    let [sender, receiver] = [0, 1].map(|end| input.shape.lanes()[end]);
    let mut index = rows.len();
    for (position, row) in rows.iter().enumerate().rev() {
        let marks = row.marks.iter();
        let own = marks.filter(|it| it.shape == Shape::Band || it.shape.lanes().contains(&sender));
        let follows_arrival = row.badge.is_some()
            && row.marks[0].shape.lanes().first() == Some(&receiver)
            && input.event <= row.step.event;
        match own.map(|mark| mark.at).min() {
            _ if follows_arrival => index = position,
            // A copy of the message to another node says nothing about this receiver's rows above it.
            Some(at) if at == input.at && row.badge.is_none() => {}
            Some(at) if at <= input.at => break,
            Some(_) => index = position,
            None => {}
        }
    }
    let at = rows.get(index).map_or(step.at, |row| row.at);
    rows.insert(index, Row { at, ..Row::of(input, step, Colour::Grey) });
}
