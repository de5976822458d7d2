//! A failure that is found, explained and shrunk once, for all laws that need only a command line.
//!
//! ```text
//!   Case ──sweep──▶ seed ──why, run──▶ Failure ──▶ stories · guards · near ──▶ Outcome
//!                                         └──shrink --guard, when first needed──▶ the minimal run
//! ```
//!
//! The program is splitbrain, or an example with protocols of its own. Each law reports its breaches
//! as data, so that a test can show that a mutant of the output breaks it.

#![allow(dead_code, reason = "each test program uses only some of these functions")]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

pub(crate) mod guards;
pub(crate) mod near;
pub(crate) mod stories;

use serde_json::Value;
use splitbrain::base::digest::hash_text;
use std::{
    cell::OnceCell,
    fs,
    ops::Range,
    path::Path,
    process::{Command, Output},
};

/// In runs. A quarter of them goes to the causes, and the omitted steps are the first fixes to be tried.
const WHY_BUDGET: u64 = 100;
/// In runs.
const SHRINK_BUDGET: u64 = 1_000;

/// A command line, and the folder in which it runs.
pub(crate) struct Program<'a> {
    pub(crate) path: &'a Path,
    pub(crate) home: &'a Path,
}

/// A scenario with a bug.
#[derive(Clone)]
pub(crate) struct Case {
    pub(crate) scenario: String,
    /// The flags with which the scenario has the bug.
    pub(crate) flags: Vec<String>,
    /// The first failure among these seeds is checked.
    pub(crate) seeds: Range<u64>,
    /// The `--set` overrides of each design without the bug.
    pub(crate) repairs: Vec<Vec<String>>,
    /// Those of other designs with the bug. Its minimal run may show it although the scenario does not.
    pub(crate) variants: Vec<Vec<String>>,
    /// The number of seeds, from the failing one, on which a guard is compared with its scenario.
    pub(crate) guard_seeds: u64,
    /// In runs, or `None` for the default, within which `why` also confirms its fixes.
    pub(crate) why_budget: Option<u64>,
    /// The files that every recovery of the protocol reads, if they exist.
    pub(crate) recovered_files: &'static [&'static str],
}

/// A failing run, and what the commands say about it.
pub(crate) struct Failure<'a> {
    program: &'a Program<'a>,
    case: &'a Case,
    pub(crate) seed: u64,
    pub(crate) property: String,
    /// What `why` and `run` print as JSON, and the witness of the property.
    pub(crate) why: Value,
    pub(crate) run: Value,
    witness: Value,
    pub(crate) story: Vec<String>,
    guard: OnceCell<Guard>,
}

/// The name of a guard's file, or the reason why `shrink` has written none.
type Guard = Result<String, String>;

pub(crate) fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

pub(crate) fn set_flags(sets: &[String]) -> Vec<String> {
    sets.iter().flat_map(|set| ["--set".to_owned(), set.clone()]).collect()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the property of a result with a fingerprint.
fn property_of(result: &Value) -> &str {
    text(&result["fingerprint"]).split('/').next().unwrap()
}

impl Program<'_> {
    pub(crate) fn call(&self, arguments: &[&[String]]) -> Output {
        Command::new(self.path).current_dir(self.home).args(arguments.concat()).output().unwrap()
    }
}

impl Case {
    /// Takes a scenario, followed by its flags.
    pub(crate) fn new(line: &str, seeds: Range<u64>) -> Self {
        let mut flags = words(line);
        Self {
            scenario: flags.remove(0),
            flags,
            seeds,
            repairs: Vec::new(),
            variants: Vec::new(),
            guard_seeds: 20,
            why_budget: Some(WHY_BUDGET),
            recovered_files: &[],
        }
    }

    /// Adds a repair of one override.
    pub(crate) fn repaired_by(mut self, set: &str) -> Self {
        self.repairs.push(vec![set.to_owned()]);
        self
    }

    /// Runs a command on the scenario or on one of its seeds.
    fn call(&self, program: &Program<'_>, command: &[String], seed: Option<u64>) -> Output {
        let suffix = seed.map(|seed| format!("@{seed}")).unwrap_or_default();
        let address = [format!("{}{suffix}", self.scenario)];
        let (name, flags) = command.split_at(1);
        program.call(&[name, &address, &self.flags, flags])
    }

    fn json(&self, program: &Program<'_>, command: &[String], seed: Option<u64>) -> Value {
        let output = self.call(program, &[command, &words("-f json")].concat(), seed);
        match serde_json::from_slice(&output.stdout).unwrap_or_default() {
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

    /// Returns the first failure among the seeds, if there is one.
    pub(crate) fn find<'a>(&'a self, program: &'a Program<'a>) -> Option<Failure<'a>> {
        let seed = self.failing_seed(program)?;
        let budget = self.why_budget.map(|runs| format!("--budget {runs}")).unwrap_or_default();
        let why = self.json(program, &words(&format!("why -j 1 {budget}")), Some(seed));
        let property = property_of(&why).to_owned();
        let run = self.json(program, &words("run"), Some(seed));
        let check = list(&run["checks"]).iter().find(|check| check["name"] == *property);
        let witness = check.map(|check| check["witness"].clone()).unwrap_or_default();
        let story = list(&witness["story"]).iter().map(|it| text(it).trim().to_owned()).collect();
        let guard = OnceCell::new();
        Some(Failure { program, case: self, seed, property, why, run, witness, story, guard })
    }

    /// Shrinks the failure of a seed that has the fingerprint of `result`.
    fn save_guard(&self, program: &Program<'_>, seed: u64, result: &Value) -> Guard {
        let fingerprint = text(&result["fingerprint"]);
        let key = format!("{} {:?} {seed} {fingerprint}", self.scenario, self.flags);
        let file = format!("guard_{:x}.ron", hash_text(&key));
        let shrink =
            format!("shrink --keep {fingerprint} --budget {SHRINK_BUDGET} --guard -o {file}");
        let output = self.call(program, &words(&shrink), Some(seed));
        match output.status.success() {
            true => Ok(file),
            false => Err(String::from_utf8(output.stderr).unwrap()),
        }
    }
}

impl Failure<'_> {
    /// Returns the run as the arguments of a command.
    pub(crate) fn address(&self) -> String {
        format!("{}@{} {}", self.case.scenario, self.seed, self.case.flags.join(" "))
    }

    /// Returns what the story says about the scenario's settings.
    pub(crate) fn setup(&self) -> String {
        let why = self.case.call(self.program, &words("why --budget 1"), Some(self.seed));
        let screen = String::from_utf8(why.stdout).unwrap();
        let setup = screen.split("\n  setup ").nth(1).and_then(|rest| rest.split("\n\n").next());
        words(setup.unwrap_or_default()).join(" ")
    }

    /// Runs `why` again, with a budget within which it can confirm fixes.
    pub(crate) fn why_with_budget(&self, runs: u64) -> Value {
        let command = words(&format!("why -j 1 --budget {runs}"));
        self.case.json(self.program, &command, Some(self.seed))
    }

    pub(crate) fn guard(&self) -> &Guard {
        self.guard.get_or_init(|| self.case.save_guard(self.program, self.seed, &self.why))
    }

    /// Returns the text of the guard, whose own run is the shrunk one.
    pub(crate) fn shrunk_text(&self) -> Option<String> {
        let file = self.guard().as_ref().ok()?;
        Some(fs::read_to_string(self.program.home.join(file)).unwrap())
    }

    /// Returns each line of the trace with its time, which has the form that it has in a story.
    fn trace(&self, flags: &[String]) -> Vec<(String, String)> {
        let command = [&words("run --trace")[..], flags].concat();
        let output = self.case.call(self.program, &command, Some(self.seed));
        let trace = String::from_utf8(output.stdout).unwrap();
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
