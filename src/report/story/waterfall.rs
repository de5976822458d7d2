//! The waterfall of a system's story: its requests across the components, as in a tracing tool.
//!
//! ```text
//!   shop1                      ②▒▒▒▒▒▒▒▒▒▒ shop1 crashed
//!   client1           ████████████████████████ #2 shop.checkout (order 2) → succeeded
//!   shop1               ███████ handler shop.checkout → cut off by a crash
//!   shop1 → orders_db     ██① ran INSERT INTO orders …
//!   shop1                      ③ never published OrderPlaced
//! ```
//!
//! The story selects the requests and faults, and each of its steps appears with its number, so the
//! text and the picture agree. Racing requests share the time axis. A run without a violation shows
//! its slowest request.

mod draw;
mod rows;
mod waits;

pub(in crate::report) use waits::lock_cycle;

use super::Story;
use crate::{
    base::{ids::OpId, order::Order as _},
    report::{
        causality::system::activity::Activity,
        charts::{Chart, cell},
        picture::{Badge, Colour},
        prelude::*,
    },
};
use std::{cmp::Reverse, fmt::Write as _};

/// The steps of further requests are drawn without their context.
const REQUESTS_MAX: usize = 4;
/// The rows that fit on a screen. Rows with a step of the story may exceed it.
const ROWS_MAX: usize = 22;
/// The number of repetitions from which they share a row.
const FOLDED_MIN: usize = 3;

/// What a row shows, from the first to be left out to the last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RowKind {
    Event,
    Action,
    /// An execution of a handler or a saga.
    Handler,
    /// A client's request, from its call to its outcome.
    Client,
    Fault,
    Missing,
}

/// The work that a group of rows belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Request(OpId),
    /// The index of an execution that no request caused.
    Execution(usize),
}

/// One occurrence of what a row shows.
struct Mark {
    since: Time,
    /// `None` for an instant, and `Time::MAX` for a period that never ends.
    until: Option<Time>,
    event: Option<EventId>,
    /// The ends of failed attempts.
    failures: Vec<Time>,
}

impl Mark {
    fn new(since: Time, until: Option<Time>, event: Option<EventId>) -> Self {
        Self { since, until: until.filter(|until| since < *until), event, failures: Vec::new() }
    }
}

impl Step {
    /// Returns whether this tells the same part of an action as `told`, or is `told`, or is a fold of
    /// its repetitions that begins with it.
    fn is(&self, told: &Self) -> bool {
        if self.part.is_some() || told.part.is_some() {
            return self.part == told.part;
        }
        (self.at, self.event) == (told.at, told.event) && self.text.starts_with(told.text.as_str())
    }
}

struct Row {
    kind: RowKind,
    node: Option<NodeId>,
    /// A node of the component that performs an action.
    target: Option<NodeId>,
    /// The names of the node or client, and of the target.
    place: String,
    /// The topic that an event of a broker is about.
    topic: Option<&'static str>,
    /// What happened. Repetitions have equal texts.
    text: String,
    is_failure: bool,
    /// In order, and never empty.
    marks: Vec<Mark>,
    /// The steps that a story could tell about it.
    told: Vec<Step>,
    /// The events by which a witness could cite it.
    cited_as: Vec<EventId>,
    badges: Vec<Badge>,
}

impl Row {
    fn new(run: &Run, kind: RowKind, node: Option<NodeId>, text: String, mark: Mark) -> Self {
        let place = node.map_or("", |node| run.catalog.node(node)).to_owned();
        let marks = vec![mark];
        let told = Vec::new();
        let cited_as = Vec::new();
        let badges = Vec::new();
        let target = None;
        let topic = None;
        let is_failure = false;
        Self { kind, node, target, place, topic, text, is_failure, marks, told, cited_as, badges }
    }

    fn shows(&self, step: &Step) -> bool {
        match step.kind {
            StepKind::Action => self.told.iter().any(|told| step.is(told)),
            StepKind::Evidence => {
                (self.kind == RowKind::Client || step.node == self.node)
                    && step.event.is_some_and(|event| self.cited_as.contains(&event))
            }
            StepKind::Fault | StepKind::Missing => false,
        }
    }

    fn label(&self) -> String {
        match self.marks.len() {
            1 => self.text.clone(),
            count => format!("{} ({count} times)", self.text),
        }
    }
}

/// The rows of one request or execution, or rows that belong to none.
#[derive(Default)]
struct Group {
    owner: Option<Owner>,
    rows: Vec<Row>,
}

impl Group {
    fn add_step(&mut self, run: &Run, step: &Step, number: usize) {
        let badge = Badge::of(number, step);
        // An action is a better match than the handler that performs it.
        let best = self.rows.iter_mut().filter(|row| row.shows(step)).min_by_key(|row| row.kind);
        if let Some(row) = best {
            return row.badges.push(badge);
        }
        let kind = match step.kind {
            StepKind::Fault => RowKind::Fault,
            StepKind::Missing => RowKind::Missing,
            StepKind::Action | StepKind::Evidence => RowKind::Event,
        };
        let mark = Mark::new(step.at, step.until, step.event);
        let row = Row::new(run, kind, step.node, step.text.clone(), mark);
        self.rows.push(Row { badges: vec![badge], ..row });
    }

    /// Sorts the rows, and merges each repeated one into its first occurrence.
    fn fold(&mut self) {
        self.rows.order_by_key(|row| row.marks[0].since);
        let mut kinds: Vec<Vec<Row>> = Vec::new();
        let mut order = Vec::new();
        for row in self.rows.drain(..) {
            let is_same = |it: &Vec<Row>| (it[0].node, &it[0].text) == (row.node, &row.text);
            let index = kinds.iter().position(is_same).unwrap_or_else(|| {
                kinds.push(Vec::new());
                kinds.len() - 1
            });
            kinds[index].push(row);
            order.push(index);
        }
        for index in order {
            let rows = &mut kinds[index];
            if rows.len() >= FOLDED_MIN {
                self.rows.extend(rows.drain(..).reduce(|mut first, row| {
                    first.marks.extend(row.marks);
                    first.badges.extend(row.badges);
                    first
                }));
            } else if !rows.is_empty() {
                self.rows.push(rows.remove(0));
            }
        }
    }
}

/// The content of a waterfall, independent of its layout.
pub(in crate::report) struct Waterfall {
    /// None of them is empty.
    groups: Vec<Group>,
    /// The number of rows for which there is no room.
    left_out: usize,
    /// The colour of each step of the story.
    colours: Vec<Colour>,
}

impl Waterfall {
    /// Returns `None` if the run is not of a system, or has nothing to show.
    pub(in crate::report) fn of(run: &Run, story: Option<&Story>) -> Option<Self> {
        run.catalog.architecture()?;
        let activity = Activity::of(run);
        let group = |owner| Group { owner: Some(owner), rows: rows::of(&activity, owner) };
        let mut first = Group::default();
        let mut last = Group::default();
        let mut groups: Vec<Group> = Vec::new();
        if story.is_none() {
            groups.extend(rows::slowest(&activity).map(group));
        }
        let steps = story.map_or(&[][..], |story| &story.steps);
        for (number, step) in (1..).zip(steps) {
            let owner = rows::owner(&activity, step);
            if groups.len() < REQUESTS_MAX && groups.iter().all(|it| it.owner != owner) {
                groups.extend(owner.map(group));
            }
            match groups.iter_mut().find(|it| it.owner == owner) {
                Some(own) => own.add_step(run, step, number),
                None if step.kind == StepKind::Missing => last.add_step(run, step, number),
                None => first.add_step(run, step, number),
            }
        }
        groups.insert(0, first);
        groups.push(last);
        groups.retain(|group| !group.rows.is_empty());
        groups.iter_mut().for_each(Group::fold);
        let happened = steps.iter().filter(|step| step.kind != StepKind::Missing);
        let end = happened.map(|step| step.until.unwrap_or(step.at)).max();
        let colours = steps.iter().map(|step| Colour::of_step(steps, step)).collect();
        let mut waterfall = Self { groups, left_out: 0, colours };
        waterfall.trim(end.unwrap_or(Time::MAX));
        (!waterfall.groups.is_empty()).then_some(waterfall)
    }

    /// Removes the least important rows until the rest fits: first those after the story's `end`,
    /// then those of the requests that have the fewest of its steps.
    fn trim(&mut self, end: Time) {
        let steps = |group: &Group| group.rows.iter().map(|row| row.badges.len()).sum::<usize>();
        let importance = |row: &Row, steps: usize| {
            let since = row.marks[0].since;
            let is_optional = row.badges.is_empty() && row.kind != RowKind::Client;
            is_optional.then_some((since <= end, steps, row.is_failure, row.kind, Reverse(since)))
        };
        let count = self.rows().count();
        let mut optional = Vec::new();
        for group in &self.groups {
            let steps = steps(group);
            optional.extend(group.rows.iter().filter_map(|row| importance(row, steps)));
        }
        optional.order();
        optional.truncate(count.saturating_sub(ROWS_MAX));
        for group in &mut self.groups {
            let steps = steps(group);
            let threshold = optional.last();
            group.rows.retain(|row| importance(row, steps).is_none_or(|it| Some(&it) > threshold));
        }
        self.groups.retain(|group| !group.rows.is_empty());
        self.left_out = count - self.rows().count();
    }

    fn rows(&self) -> impl Iterator<Item = &Row> {
        self.groups.iter().flat_map(|group| &group.rows)
    }

    fn badge_colour(&self, badge: &Badge) -> Colour {
        self.colours[badge.number - 1]
    }

    /// A request has the colour of its steps.
    fn group_colour(&self, group: &Group) -> Colour {
        if self.colours.is_empty() {
            return Colour::Blue;
        }
        let badges = group.rows.iter().flat_map(|row| &row.badges);
        let own = badges.map(|badge| self.badge_colour(badge)).find(|it| *it != Colour::Red);
        group.owner.and(own).unwrap_or(Colour::Grey)
    }

    /// Returns whether executions of the story overlap in time, which a sequence diagram does not show.
    pub(in crate::report) fn has_overlap(&self) -> bool {
        let mut executions = Vec::new();
        for group in &self.groups {
            for row in group.rows.iter().filter(|row| row.kind == RowKind::Handler) {
                executions.extend(row.marks.iter().map(|mark| (group.owner, row, mark)));
            }
        }
        executions.order_by_key(|(_, _, mark)| mark.since);

        // A handler also overlaps those that it calls, which is no race.
        executions.iter().enumerate().any(|(index, (owner, row, mark))| {
            let later = executions[index + 1..].iter();
            later
                .take_while(|(_, _, next)| Some(next.since) < mark.until)
                .any(|(other, its_row, _)| other != owner || its_row.text == row.text)
        })
    }

    /// Returns the numbers of the steps at these nodes, or `None` if no row is at one of them. Of a
    /// broker's rows, only those about `topic` or about no topic count.
    pub(in crate::report) fn steps_at(&self, nodes: &[NodeId], topic: &str) -> Option<Vec<usize>> {
        let is_here = |row: &&Row| {
            [row.node, row.target].iter().flatten().any(|node| nodes.contains(node))
                && row.topic.is_none_or(|name| name == topic)
        };
        self.rows().find(is_here)?;
        let badges = self.rows().filter(is_here).flat_map(|row| &row.badges);
        let mut numbers: Vec<usize> = badges.map(|badge| badge.number).collect();
        numbers.order();
        Some(numbers)
    }

    /// Renders the waterfall as a document of its own, with the story below it.
    pub(in crate::report) fn chart(&self, run: &Run, story: &Story) -> Chart {
        let title = format!("{} violated: the requests across the components", story.property);
        let mut csv = "request,node,what,since_ns,until_ns,steps\n".to_owned();
        for group in &self.groups {
            let request = match group.owner {
                Some(Owner::Request(request)) => request.0.to_string(),
                _ => String::new(),
            };
            for row in &group.rows {
                let place = cell(&row.place);
                let name = cell(&row.text);
                let steps: Vec<String> =
                    row.badges.iter().map(|it| it.number.to_string()).collect();
                for mark in &row.marks {
                    let until = Some(mark.until.unwrap_or(mark.since)).filter(|it| *it < Time::MAX);
                    let until = until.map_or_else(String::new, |it| it.as_nanos().to_string());
                    let since = mark.since.as_nanos();
                    let steps = steps.join(" ");
                    _ = writeln!(csv, "{request},{place},{name},{since},{until},{steps}");
                }
            }
        }
        Chart { svg: self.document(&run.title, story), title, csv }
    }
}
