//! The laws of sequence diagrams. `corpus` also applies them to generated failures.
//!
//! ```text
//!   sequence.csv ──▶ each arrow has a delivery of its own, and no row is above one of its causes
//!   sequence.svg ──▶ no box covers a label
//! ```
//!
//! The checks read the written files and the trace, so they share no code with the diagram.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::{
    amount::amount,
    parallel::map_in_parallel,
    repository::{Shipped, read_file, shipped},
};
use splitbrain::{
    base::{ids::Seed, time::Time},
    engine::observe::trace::{Recording, TraceEntry, TraceKind},
    report::charts::{self, Chart},
    scenario::{plan::Plan, run::Run},
};

/// A longer run has no story unless it fails.
const EVENTS_MAX: u64 = 20_000;

/// A line of a sequence diagram's table: an arrow, a note on one lane, or a band without a lane.
struct Mark<'a> {
    /// Empty for a response, a restart, or the message that led to the next step.
    step: &'a str,
    at: Time,
    from: &'a str,
    to: &'a str,
    label: &'a str,
}

impl<'a> Mark<'a> {
    fn parse(line: &'a str) -> Self {
        let [step, nanos, from, to, label] = line.splitn(5, ',').collect::<Vec<_>>()[..] else {
            panic!("a line has five cells: {line}")
        };
        Self { step, at: Time::from_nanos(nanos.parse().unwrap()), from, to, label }
    }

    /// Returns whether its sender sent something, or its receiver got its message, at its time.
    fn is_in(&self, run: &Run) -> bool {
        use TraceKind::{Deliver, End, Invoke, Lose, Reply, Send};
        let name = |end| run.catalog.endpoint(end);
        run.entries.iter().filter(|entry| entry.at == self.at).any(|entry| match entry.kind {
            Send | Invoke | Reply | Lose(_) => name(entry.who) == self.from,
            Deliver | End => name(entry.who) == self.to,
            _ => false,
        })
    }

    /// Returns when the last message arrived that its sender sent to its receiver at its time.
    fn arrival(&self, run: &Run) -> Option<Time> {
        let name = |end| run.catalog.endpoint(end);
        let receipt = run.entries.iter().rfind(|entry| {
            entry.kind == TraceKind::Deliver
                && run.entries.get(entry.cause.0 as usize - 1).is_some_and(|it| it.at == self.at)
                && [name(entry.peer), name(entry.who)] == [self.from, self.to]
        });
        receipt.map(|entry| entry.at)
    }

    fn ends_sync(&self, run: &Run) -> bool {
        run.entries.iter().any(|entry| {
            (entry.kind, entry.at) == (TraceKind::Durable, self.at)
                && run.catalog.endpoint(entry.who) == self.from
        })
    }

    /// Returns whether it is an earlier step that reaches the node of `other`, or happens there.
    fn may_cause(&self, other: &Self) -> bool {
        let is_other_step = !self.step.is_empty() && self.step != other.step;
        is_other_step
            && self.at < other.at
            && !other.from.is_empty()
            && [self.from, self.to].contains(&other.from)
    }
}

/// Returns the arrows of a diagram that are drawn at another time than their message's, and the
/// marks that are drawn above a possible cause.
fn out_of_order(run: &Run, plan: &Plan, table: &str) -> Vec<String> {
    let marks: Vec<Mark<'_>> = table.lines().skip(1).map(Mark::parse).collect();
    // A statement that waits for a connection of its pool has sent nothing yet.
    let may_be_queued = plan.text.contains("pool:");
    let mut problems = Vec::new();
    for (index, mark) in marks.iter().enumerate() {
        let mut later = marks[index + 1..].iter();
        if !mark.to.is_empty() && !mark.is_in(run) && !may_be_queued {
            problems.push(format!("no message at {}: {}", mark.at, mark.label));
        }
        // A message that a restarted node receives is drawn below the restart, although sent before.
        let is_recovery = ["restarted", "resumed"].contains(&mark.label);
        if let Some(cause) = later.find(|it| !is_recovery && it.may_cause(mark)) {
            problems.push(format!("`{}` is above `{}`", mark.label, cause.label));
        }
        let arrival = mark.step.is_empty().then(|| mark.arrival(run)).flatten();
        // A note at the end of a sync belongs to the handler of an earlier message.
        let is_effect =
            |it: &&Mark<'_>| it.from == mark.to && arrival == Some(it.at) && !it.ends_sync(run);
        if let Some(effect) = marks[..index].iter().filter(|it| it.to.is_empty()).find(is_effect) {
            problems.push(format!("`{}` is above the message `{}`", effect.label, mark.label));
        }
        let mut later = marks[index + 1..].iter().filter(|_| mark.label.starts_with("crashed"));
        if let Some(sent) = later.find(|it| it.from == mark.from && it.at < mark.at) {
            problems.push(format!("`{}` is below the crash of its sender", sent.label));
        }
    }
    problems
}

/// A message that has arrived or was lost.
struct Delivery {
    from: String,
    to: String,
    sent_at: Time,
    ended_at: Time,
    is_lost: bool,
}

impl Delivery {
    fn of(run: &Run, end: &TraceEntry) -> Option<Self> {
        use TraceKind::{Deliver, End, Invoke, Lose, Reply, Send};
        let cause = run.entries.binary_search_by_key(&end.cause, |entry| entry.event);
        let send = cause.ok().map(|index| &run.entries[index]);
        let send = send.filter(|it| matches!(it.kind, Send | Invoke | Reply));
        let (from, to) = match end.kind {
            Deliver => (end.peer, end.who),
            End => (send.filter(|it| it.kind == Reply)?.who, end.who),
            Lose(_) => (end.who, end.peer),
            _ => return None,
        };
        Some(Self {
            from: run.catalog.endpoint(from),
            to: run.catalog.endpoint(to),
            sent_at: send.unwrap_or(end).at,
            ended_at: end.at,
            is_lost: matches!(end.kind, Lose(_)),
        })
    }

    /// Returns whether an arrow may stand for it. An arrow has the time of either end.
    fn fits(&self, arrow: &Mark<'_>) -> bool {
        (arrow.from, arrow.to) == (&self.from, &self.to)
            && [self.sent_at, self.ended_at].contains(&arrow.at)
    }
}

/// Each line of a diagram's table, with the indexes of the deliveries that it may stand for.
struct Table<'a> {
    marks: Vec<(Mark<'a>, Vec<usize>)>,
    deliveries: Vec<Delivery>,
}

impl<'a> Table<'a> {
    fn of(run: &Run, csv: &'a str) -> Self {
        let deliveries: Vec<_> =
            run.entries.iter().filter_map(|it| Delivery::of(run, it)).collect();
        let mut marks = Vec::new();
        for mark in csv.lines().skip(1).map(Mark::parse) {
            let fitting = (0..deliveries.len()).filter(|it| deliveries[*it].fits(&mark)).collect();
            marks.push((mark, fitting));
        }
        Self { marks, deliveries }
    }

    /// Returns the arrows that are left over when each has taken a delivery of its own.
    fn drawn_twice(&self) -> Vec<String> {
        let mut owners = vec![None; self.deliveries.len()];
        let mut problems = Vec::new();
        for (index, (mark, fitting)) in self.marks.iter().enumerate() {
            if !fitting.is_empty() && !self.assign(index, &mut owners, &mut Vec::new()) {
                problems.push(format!("`{}` at {} is drawn twice", mark.label, mark.at));
            }
        }
        problems
    }

    /// Finds a delivery for an arrow, and moves other arrows if it must (bipartite matching).
    fn assign(&self, arrow: usize, owners: &mut [Option<usize>], tried: &mut Vec<usize>) -> bool {
        for &delivery in &self.marks[arrow].1 {
            if tried.contains(&delivery) {
                continue;
            }
            tried.push(delivery);
            if owners[delivery].is_none_or(|owner| self.assign(owner, owners, tried)) {
                owners[delivery] = Some(arrow);
                return true;
            }
        }
        false
    }

    /// Returns the acts of a node that are drawn above a message which it had received before.
    fn above_their_causes(&self) -> Vec<String> {
        let mut problems = Vec::new();
        for (index, (act, own)) in self.marks.iter().enumerate() {
            let sends = own.iter().map(|it| self.deliveries[*it].sent_at);
            let acted_at = sends.min().unwrap_or(act.at);
            let is_earlier = |it: &usize| {
                !self.deliveries[*it].is_lost && self.deliveries[*it].ended_at < acted_at
            };
            for (message, fitting) in &self.marks[index + 1..] {
                if message.to == act.from && !fitting.is_empty() && fitting.iter().all(is_earlier) {
                    problems
                        .push(format!("`{}` is above its cause `{}`", act.label, message.label));
                }
            }
        }
        problems
    }
}

/// Returns the left, top, right and bottom edge of an SVG rectangle.
fn edges(element: &str) -> [f64; 4] {
    let [x, y, width, height] = ["x", "y", "width", "height"].map(|name| {
        let (_, rest) = element.split_once(&format!(" {name}=\"")).unwrap();
        rest.split('"').next().unwrap().parse::<f64>().unwrap()
    });
    [x, y, x + width, y + height]
}

/// Returns the boxes that hide part of an earlier one. Each label and note has an opaque `ground`.
fn covered_labels(svg: &str) -> Vec<String> {
    let rows = svg.split_once("<g class=\"lanes\"").unwrap().1;
    let boxes: Vec<_> = rows.split("<rect class=\"ground\"").skip(1).map(edges).collect();
    let mut problems = Vec::new();
    for (index, [left, top, right, bottom]) in boxes.iter().enumerate() {
        for other in &boxes[index + 1..] {
            if *left < other[2] && other[0] < *right && *top < other[3] && other[1] < *bottom {
                problems.push(format!("the box {other:?} covers the label at {left}, {top}"));
            }
        }
    }
    problems
}

pub(crate) fn diagram(run: &Run, plan: &Plan) -> Option<Chart> {
    let sequence = charts::all(run, plan).into_iter().find(|(name, _)| *name == "sequence");
    sequence.map(|(_, chart)| chart)
}

/// Returns what a run's sequence diagram draws in a wrong place.
pub(crate) fn misplaced_marks(run: &Run, plan: &Plan) -> Vec<String> {
    let Some(Chart { csv, svg, .. }) = diagram(run, plan) else { return Vec::new() };
    let table = Table::of(run, &csv);
    let out_of_order = out_of_order(run, plan, &csv);
    [out_of_order, table.drawn_twice(), table.above_their_causes(), covered_labels(&svg)].concat()
}

#[test]
#[ignore = "slow"]
fn the_diagrams_of_shipped_failures_and_passes_obey_the_laws() {
    let scenarios: Vec<_> = shipped().into_iter().step_by(amount(40, 1)).collect();
    let breaches = map_in_parallel(&scenarios, |scenario| {
        let plan = scenario.plan();
        if EVENTS_MAX < plan.runner().run(Seed(1), Recording::HashOnly).counters.events {
            return Vec::new();
        }
        let run = plan.runner().run(Seed(1), Recording::Full);
        let problems = misplaced_marks(&run, &plan);
        problems.iter().map(|it| format!("{}: {it}", scenario.name)).collect()
    });
    let breaches = breaches.concat();
    assert!(breaches.is_empty(), "{}", breaches.join("\n"));
}

#[test]
fn a_request_to_a_paused_node_has_one_arrow_and_a_late_steps_request_is_above_its_effects() {
    for (name, seed) in [("relay/swarm", 8), ("data_sync/swarm", 6)] {
        let plan = Shipped::named(name).plan();
        let run = plan.runner().run(Seed(seed), Recording::Full);
        assert_eq!(misplaced_marks(&run, &plan), [""; 0], "{name}");
    }
}

#[test]
fn a_second_arrow_a_message_below_its_effect_and_a_covered_label_are_noticed() {
    let plan = Shipped::named("saga_orchestration/first_failure").plan();
    let run = plan.runner().run(Seed(1), Recording::Full);
    assert_eq!(misplaced_marks(&run, &plan), [""; 0]);
    let Chart { csv, svg, .. } = diagram(&run, &plan).unwrap();

    let call = csv.lines().find(|line| line.contains("Do charge")).unwrap();
    assert_eq!(Table::of(&run, &format!("{csv}{call}")).drawn_twice().len(), 1);

    let moved = csv.replace(&format!("{call}\n"), "") + call;
    assert!(Table::of(&run, &moved).above_their_causes()[0].contains("Do charge"));

    let cover = r#"<rect class="ground" x="0" y="70" width="900" height="20"/>"#;
    assert!(!covered_labels(&format!("{svg}{cover}")).is_empty());
}

#[test]
fn a_response_above_its_cause_and_a_request_at_its_timeout_are_noticed() {
    let text = read_file("tests/command/story/scenarios/swallowed_timeout.ron");
    let plan = Shipped { name: "swallowed".to_owned(), text }.plan();
    let run = plan.runner().run(Seed(1), Recording::Full);
    let table = diagram(&run, &plan).unwrap().csv;
    assert_eq!(out_of_order(&run, &plan, &table), [""; 0]);

    let mut lines: Vec<&str> = table.lines().collect();
    let position = |part: &str| lines.iter().position(|line| line.contains(part)).unwrap();
    let [call, timeout, query, response] =
        ["called people.add", "timed out", "ran SELECT", "rows 1"].map(position);
    let [sent_at, timed_out_at] = [call, timeout].map(|it| Mark::parse(lines[it]).at.as_nanos());
    let late_call = table.replace(&sent_at.to_string(), &(timed_out_at + 1).to_string());
    assert!(out_of_order(&run, &plan, &late_call)[0].starts_with("no message"));

    lines[query..=response].rotate_right(1);
    assert!(out_of_order(&run, &plan, &lines.join("\n"))[0].contains("is above"));
}
