//! The law of stories, for one failing run. A story contains:
//!
//! ```text
//!   causes     one occurrence of each fault, kind of noise and omitted step that `why` confirms
//!   changes    for an invariant or a panic, the last change of each node that the violation needs
//!   recovery   the last changes of each file that a recovery read
//!   requests   the request of every response that it shows
//! ```
//!
//! The checks read only what the commands print, so they share no code with the causal graph.

mod causes;
mod steps;

use crate::{
    amount::has_fixed_seeds,
    guards::law::{Program, words},
};
use serde_json::Value;
use std::{collections::BTreeMap, ops::Range};

/// Nine stories in ten have at most this many steps.
const STEPS_MAX: usize = 16;
/// The number of stories below which the shares of long stories and of excuses are mostly chance.
const SAMPLE_MIN: usize = 40;

pub(crate) struct Case {
    pub(crate) scenario: String,
    pub(crate) flags: Vec<String>,
    /// The first failure among these seeds is checked.
    pub(crate) seeds: Range<u64>,
    /// The files that every recovery of the protocol reads, if they exist.
    pub(crate) recovered_files: &'static [&'static str],
}

/// Why a story may lack a change that `why` has found to remove the failure from its seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Excuse {
    /// It is the jitter of latencies, which only decides the order of events. The story shows that order.
    Jitter,
    /// Other seeds fail about as often without it, so it has only shifted the timing of this one.
    SimilarRate,
    /// `shrink`, which fixes the timing of all else, keeps the failure without it.
    ShrunkAway,
}

/// What the story of one failure has shown.
#[derive(Default)]
pub(crate) struct Outcome {
    steps: usize,
    causes: usize,
    excuses: Vec<Excuse>,
    breaches: Vec<String>,
}

/// A failing run and its story.
struct Failure<'a> {
    program: &'a Program<'a>,
    case: &'a Case,
    seed: u64,
    property: String,
    /// What `run` prints as JSON, and its witness of the property.
    run: Value,
    witness: Value,
    story: Vec<String>,
}

impl Case {
    /// Takes a scenario, followed by its flags.
    pub(crate) fn new(line: &str, seeds: Range<u64>) -> Self {
        let mut flags = words(line);
        Self { scenario: flags.remove(0), flags, seeds, recovered_files: &[] }
    }

    /// Runs a command on the scenario or on one of its seeds, and returns its stdout.
    fn call(&self, program: &Program<'_>, command: &[String], seed: Option<u64>) -> String {
        let suffix = seed.map(|seed| format!("@{seed}")).unwrap_or_default();
        let address = [format!("{}{suffix}", self.scenario)];
        let (name, flags) = command.split_at(1);
        String::from_utf8(program.call(&[name, &address, &self.flags, flags]).stdout).unwrap()
    }

    fn json(&self, program: &Program<'_>, command: &[String], seed: Option<u64>) -> Value {
        let output = self.call(program, &[command, &words("-f json")].concat(), seed);
        match serde_json::from_str(&output).unwrap_or_default() {
            Value::Array(mut one) if one.len() == 1 => one.remove(0),
            other => other,
        }
    }

    /// Sweeps in growing batches, because most cases fail on their first seed.
    fn failing_seed(&self, program: &Program<'_>) -> Option<u64> {
        let mut start = self.seeds.start;
        while start < self.seeds.end {
            let count = (start - self.seeds.start + 1).min(self.seeds.end - start);
            let sweep = words(&format!("sweep -j 1 --start {start} -n {count}"));
            let result = self.json(program, &sweep, None);
            let seeds = list(&result["failures"]).iter().map(|it| text(&it["smallest_seed"]));
            if let Some(seed) = seeds.map(|seed| seed.parse().unwrap()).min() {
                return Some(seed);
            }
            start += count;
        }
        None
    }
}

impl Failure<'_> {
    /// Returns each line of the trace with its time, which has the form that it has in a story.
    fn trace(&self, flags: &[String]) -> Vec<(String, String)> {
        let command = [&words("run --trace")[..], flags].concat();
        let trace = self.case.call(self.program, &command, Some(self.seed));
        let mut lines = Vec::new();
        let mut time = String::new();
        for line in trace.lines().skip(1).take_while(|line| !line.is_empty()) {
            // A line that stands for repetitions ends with the time of the last.
            let folded = line.split_once("above ×").and_then(|(_, rest)| rest.split_once("until "));
            let timed = folded.map_or(line, |(_, until)| until);
            // The trace has more digits where they tell two events apart.
            if timed.starts_with(|letter: char| letter.is_ascii_digit()) {
                time = format!("{}s", &timed[..timed.find('.').unwrap() + 4]);
            }
            lines.push((time.clone(), line.to_owned()));
        }
        lines
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn witness_of(run: &Value, property: &str) -> Value {
    let result = list(&run["checks"]).iter().find(|check| check["name"] == property);
    result.map(|check| check["witness"].clone()).unwrap_or_default()
}

fn story_of(witness: &Value) -> Vec<String> {
    list(&witness["story"]).iter().map(|line| text(line).trim().to_owned()).collect()
}

/// Checks the law for the first failure of a case. Returns `None` if none of its seeds fails.
pub(crate) fn check(program: &Program<'_>, case: &Case) -> Option<Outcome> {
    let seed = case.failing_seed(program)?;
    let why = causes::ask_why(program, case, seed);
    let property = text(&why["fingerprint"]).split('/').next().unwrap().to_owned();
    let run = case.json(program, &words("run"), Some(seed));
    let witness = witness_of(&run, &property);
    let story = story_of(&witness);
    let failure = Failure { program, case, seed, property, run, witness, story };

    let mut outcome = Outcome { steps: failure.story.len(), ..Outcome::default() };
    if failure.story.is_empty() {
        outcome.breaches.push("story: there is none".to_owned());
    } else {
        causes::check(&failure, &why, &mut outcome);
        outcome.breaches.extend(steps::missing_changes(&failure));
        outcome.breaches.extend(steps::missing_file_changes(&failure));
        outcome.breaches.extend(steps::missing_requests(&failure.story));
    }
    for breach in &mut outcome.breaches {
        *breach = format!("{breach} | {}@{seed} {}", case.scenario, case.flags.join(" "));
    }
    Some(outcome)
}

/// Asserts that no story breaks the law, that few are long or excused, and that there are enough.
#[track_caller]
pub(crate) fn assert_law_holds(outcomes: Vec<Option<Outcome>>, failures_min: usize) {
    let outcomes: Vec<Outcome> = outcomes.into_iter().flatten().collect();
    let mut lengths = BTreeMap::<usize, usize>::new();
    let mut excuses = BTreeMap::<Excuse, usize>::new();
    for outcome in &outcomes {
        *lengths.entry(outcome.steps).or_default() += 1;
        for excuse in &outcome.excuses {
            *excuses.entry(*excuse).or_default() += 1;
        }
    }
    let stories = outcomes.len();
    let causes: usize = outcomes.iter().map(|outcome| outcome.causes).sum();
    let broken = outcomes.iter().filter(|outcome| !outcome.breaches.is_empty()).count();
    println!("{stories} stories, {causes} causes, excused: {excuses:?}, lengths: {lengths:?}");

    let breaches: Vec<&str> =
        outcomes.iter().flat_map(|it| &it.breaches).map(String::as_str).collect();
    assert!(broken == 0, "{broken} of {stories} stories break the law:\n{}", breaches.join("\n"));
    assert!(failures_min <= stories, "only {stories} cases fail");

    if !has_fixed_seeds() {
        return;
    }
    let sample = stories.max(SAMPLE_MIN);
    let long = outcomes.iter().filter(|outcome| STEPS_MAX < outcome.steps).count();
    assert!(long * 10 <= sample, "{long} of {stories} stories have more than {STEPS_MAX} steps");
    for (excuse, count) in excuses {
        // Per 100 stories. Most planted bugs of `tests/protocols` are races, which need jitter.
        let percent_max = match excuse {
            Excuse::Jitter => 80,
            Excuse::SimilarRate => 20,
            Excuse::ShrunkAway => 15,
        };
        assert!(count * 100 <= percent_max * sample, "{count} causes are excused as {excuse:?}");
    }
}
