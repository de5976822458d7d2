//! Stories agree with the trace. `corpus` applies these checks to every failure.
//!
//! ```text
//!   a failing run ──▶ story ──▶ the trace
//!   its shrunk run ──▶ story ──▶ all that was kept
//! ```
//!
//! The checks read the printed lines, so they share no code with the causal graph.

use crate::repository::Shipped;
use splitbrain::{
    base::{ids::Seed, time::Time},
    engine::{
        events::signal::SignalKind,
        network::LossReason,
        observe::trace::{Recording, TraceEntry, TraceKind},
    },
    report::failure_summary::failure_summary,
    scenario::run::Run,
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
        Some(subject) if line.text.contains(" never sent ") => {
            line.at == millis(run.end.end) && !was_sent(run, line, subject)
        }
        // The trace calls a request `o3` even if it begins the transaction `t3`.
        Some(subject) if line.text.contains("received the request") => {
            texts.contains(&subject.replace('t', "o"))
        }
        Some(subject) => texts.iter().any(|text| text.contains(subject)),
        // A step that never came stands at the end, and a lasting delay at the start.
        None => !texts.is_empty() || [0, millis(run.end.end)].contains(&line.at),
    }
}

/// Returns whether the trace has the message of a line such as `n3 never sent Ship to n2 for o95`.
fn was_sent(run: &Run, line: &Line, subject: &str) -> bool {
    run.entries.iter().filter(|entry| entry.kind == TraceKind::Send).any(|send| {
        let [from, to] = [send.who, send.peer].map(|end| run.catalog.endpoint(end));
        let mut words = send.text.split(|symbol: char| !symbol.is_alphanumeric());
        let message = words.next().unwrap_or_default();
        line.text.contains(&format!("{from} never sent {message} to {to} "))
            && words.any(|word| word == subject)
    })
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
                || line.text.contains("the clients sent");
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
        // A fault of a disk is told when it takes effect.
        let disk = format!("{}'s disk", run.catalog.endpoint(entry.who));
        let is_effect = |line: &Line| {
            entry.kind == TraceKind::Disturb
                && line.text.contains(&disk)
                && entry.at.as_nanos() / 1_000_000 <= line.at
        };
        !story.iter().any(|it| it.text.contains(word) && (it.covers(entry.at) || is_effect(it)))
    });
    calls.map(|call| format!("{call:?}")).chain(faults.map(|entry| format!("{entry:?}"))).collect()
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

#[test]
fn a_dropped_step_and_a_step_of_another_time_or_transaction_are_noticed() {
    let plan = Shipped::named("two_phase_commit/first_failure").plan();
    let run = plan.runner().run(Seed(1), Recording::Full);
    assert_eq!(untold(&run, &[]).len(), 2, "the run has one request and one crash");

    let vote = |at, txn| Line { at, text: format!("p1 voted yes on {txn}") };
    assert!(is_in_trace(&run, &vote(13, "t1")));
    assert!(!is_in_trace(&run, &vote(30, "t1")) && !is_in_trace(&run, &vote(13, "t2")));
}
