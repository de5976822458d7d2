//! Stories and diagrams agree with the trace. `corpus` applies these checks to every failure.
//!
//! ```text
//!   a failing run ──▶ story ──▶ the trace            its diagram ──▶ the order of causes
//!   its shrunk run ──▶ story ──▶ all that was kept
//! ```
//!
//! The checks read the printed lines, so they share no code with the causal graph.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::repository::{Shipped, read_file};
use splitbrain::{
    base::{ids::Seed, time::Time},
    engine::{
        events::signal::SignalKind,
        network::LossReason,
        observe::trace::{Recording, TraceEntry, TraceKind},
    },
    report::{charts, failure_summary::failure_summary},
    scenario::{plan::Plan, run::Run},
};

/// A printed step, with its time in milliseconds.
struct Line {
    at: u64,
    text: String,
}

impl Line {
    fn words(&self) -> impl Iterator<Item = &str> {
        self.text.split(|it: char| !it.is_alphanumeric() && it != '_' && it != '#')
    }

    /// Returns whether it is at this time, or stands for repetitions that include this time.
    fn covers(&self, at: Time) -> bool {
        let rest =
            [" times, until ", ", the last at "].iter().find_map(|it| self.text.split_once(it));
        let until = rest.and_then(|(_, rest)| parse_time(rest.trim_end_matches(')')));
        (self.at..=until.unwrap_or(self.at)).contains(&millis(at))
    }
}

fn millis(at: Time) -> u64 {
    at.as_nanos() / 1_000_000
}

fn parse_time(text: &str) -> Option<u64> {
    text.strip_suffix('s')?.replace('.', "").parse().ok()
}

fn story(run: &Run) -> Vec<Line> {
    let mut lines = Vec::<Line>::new();
    for line in failure_summary(run).iter().take_while(|line| !line.starts_with("setup")) {
        let (first, rest) = line.trim_start().split_once(' ').unwrap_or_default();
        match (parse_time(first).filter(|_| rest.starts_with([' ', '✖', '∅'])), lines.last_mut())
        {
            (Some(at), _) => lines.push(Line { at, text: rest.trim().to_owned() }),
            (None, Some(last)) => last.text = format!("{} {}", last.text, line.trim()),
            (None, None) => {}
        }
    }
    lines
}

/// Returns whether a node that the step names did something at its time, about its transaction.
fn is_in_trace(run: &Run, line: &Line) -> bool {
    let is_named = |name: &str| line.words().any(|word| word == name);
    let is_own = |entry: &&TraceEntry| {
        millis(entry.at) == line.at
            && (entry.kind == TraceKind::Cut
                || !run.catalog.nodes.iter().any(|node| is_named(node))
                || [entry.who, entry.peer].iter().any(|end| is_named(&run.catalog.endpoint(*end))))
    };
    let entries = run.entries.iter().filter(is_own).map(|entry| entry.text.clone());
    let facts =
        run.signals.iter().filter(|signal| millis(signal.at) == line.at).filter_map(|it| match it
            .what
        {
            SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact) => {
                is_named(&run.catalog.name(node)).then(|| format!("{fact:?}"))
            }
            _ => None,
        });
    let texts: Vec<String> = entries.chain(facts).collect();

    // A restart and a call have no text that names a transaction.
    let names_subject =
        [" sent ", " voted ", " decided ", " no decision "].iter().any(|it| line.text.contains(it));
    let is_id =
        |word: &&str| word.strip_prefix(['t', 'o']).is_some_and(|it| it.parse::<u32>().is_ok());
    match line.words().find(is_id).filter(|_| names_subject && !line.text.contains("restarted")) {
        Some(subject) => texts.iter().any(|text| text.contains(subject)),
        // A step that never came stands at the end, and a lasting delay at the start.
        None => !texts.is_empty() || [0, millis(run.end.end)].contains(&line.at),
    }
}

/// Returns the requests and faults of a run that its story lacks.
fn untold(run: &Run, story: &[Line]) -> Vec<String> {
    let calls = run.history.iter().filter(|call| {
        let number = call.op.0;
        let names = [format!("#{number})"), format!("request {number})")];
        let starts_with_number =
            |text: &str| text.split([' ', ',']).next() == Some(&number.to_string());
        !story.iter().any(|line| {
            let is_call = line.text.starts_with(&format!("{} asked", call.client))
                || line.text.contains("other requests");
            let is_named = names.iter().any(|it| line.text.contains(it))
                || line.text.split("for request #").skip(1).any(starts_with_number);
            is_call && line.covers(call.invoked_at) || is_named
        })
    });
    let faults = run.entries.iter().filter(|entry| {
        let word = match entry.kind {
            TraceKind::Crash | TraceKind::Disturb | TraceKind::Lose(LossReason::Dropped) => "✖",
            TraceKind::Pause => "pause",
            TraceKind::Cut => "partition",
            _ => return false,
        };
        !story.iter().any(|line| line.text.contains(word) && line.covers(entry.at))
    });
    calls.map(|call| format!("{call:?}")).chain(faults.map(|entry| format!("{entry:?}"))).collect()
}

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

fn sequence_table(run: &Run, plan: &Plan) -> String {
    let sequence = charts::all(run, plan).into_iter().find(|(name, _)| *name == "sequence");
    sequence.map(|(_, chart)| chart.csv).unwrap_or_default()
}

/// Returns the steps of a run's story that its trace lacks.
pub(crate) fn invented_steps(run: &Run) -> Vec<String> {
    let invented = story(run).into_iter().filter(|line| !is_in_trace(run, line));
    invented.map(|line| format!("not at {} ms: {}", line.at, line.text)).collect()
}

/// Returns the requests and faults that the story of a shrunk run lacks.
pub(crate) fn untold_events(shrunk: &Run) -> Vec<String> {
    untold(shrunk, &story(shrunk))
}

/// Returns what a run's sequence diagram draws in a wrong place.
pub(crate) fn misplaced_marks(run: &Run, plan: &Plan) -> Vec<String> {
    out_of_order(run, plan, &sequence_table(run, plan))
}

#[test]
fn a_dropped_step_and_a_step_of_another_time_or_transaction_are_noticed() {
    let plan = Shipped::named("two_phase_commit/first_failure").plan();
    let run = plan.runner().run(Seed(1), Recording::Full);
    assert_eq!(untold(&run, &[]).len(), 2, "the run has one request and one crash");

    let vote = |at, txn| Line { at, text: format!("p1 voted yes on {txn}") };
    assert!(is_in_trace(&run, &vote(13, "t1")));
    assert!(!is_in_trace(&run, &vote(30, "t1")) && !is_in_trace(&run, &vote(13, "t2")));
}

#[test]
fn a_response_above_its_cause_and_a_request_at_its_timeout_are_noticed() {
    let text = read_file("tests/command/story/scenarios/swallowed_timeout.ron");
    let plan = Shipped { name: "swallowed".to_owned(), text }.plan();
    let run = plan.runner().run(Seed(1), Recording::Full);
    let table = sequence_table(&run, &plan);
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
