//! The law of guards, for one bug and its repair.
//!
//! ```text
//!   the bug            the guard fails
//!   any other design   the guard fails if the same seeds of the scenario violate its property
//!   a repair           the guard passes if they exercise that property and violate nothing
//! ```

use serde_json::Value;
use std::{
    path::Path,
    process::{Command, Output},
};

/// A bug can violate many properties, and each guard costs a sweep of every design.
const PROPERTIES_MAX: usize = 2;

pub(crate) struct Case {
    /// Unique within the program's folder.
    pub(crate) name: String,
    pub(crate) scenario: String,
    /// The flags with which the scenario has the bug.
    pub(crate) bug: Vec<String>,
    /// The `--set` overrides of each design without the bug.
    pub(crate) repairs: Vec<Vec<String>>,
    /// Those of other designs with the bug. Its minimal run may show it although the scenario does not.
    pub(crate) variants: Vec<Vec<String>>,
    /// The flags that select the seeds.
    pub(crate) seeds: Vec<String>,
}

/// What a case has shown.
#[derive(Default)]
pub(crate) struct Outcome {
    guards: usize,
    repairs: usize,
    returns: usize,
    breaches: Vec<String>,
}

/// A command line, and the folder in which it runs.
pub(crate) struct Program<'a> {
    pub(crate) path: &'a Path,
    pub(crate) home: &'a Path,
}

pub(crate) fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

pub(crate) fn set_flags(sets: &[String]) -> Vec<String> {
    sets.iter().flat_map(|set| ["--set".to_owned(), set.clone()]).collect()
}

impl Program<'_> {
    pub(crate) fn call(&self, arguments: &[&[String]]) -> Output {
        Command::new(self.path).current_dir(self.home).args(arguments.concat()).output().unwrap()
    }

    /// Returns the exit code and the result of a sweep, which is null if the scenario does not load.
    fn sweep(&self, file: &str, case: &Case, flags: &[String]) -> (i32, Value) {
        let command = words("sweep -j 1 -f json --max-failures 20");
        let output = self.call(&[&command, &[file.to_owned()], &case.seeds, flags]);
        let results: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        (output.status.code().unwrap(), results[0].clone())
    }

    /// Checks the law for the first failure of the properties that the bug violates.
    pub(crate) fn check(&self, case: &Case) -> Outcome {
        let mut outcome = Outcome::default();
        let holds = words("--set expect=Holds");
        let (_, found) = self.sweep(&case.scenario, case, &[&case.bug[..], &holds].concat());
        let mut failures: Vec<&Value> =
            found["failures"].as_array().into_iter().flatten().collect();
        failures.dedup_by_key(|failure| property_of(failure));
        failures.truncate(PROPERTIES_MAX);
        if failures.is_empty() {
            return outcome;
        }

        let sweep_design = |design: &Vec<String>| {
            self.sweep(&case.scenario, case, &[&case.bug[..], &set_flags(design), &holds].concat())
                .1
        };
        let originals: Vec<Value> =
            case.repairs.iter().chain(&case.variants).map(sweep_design).collect();
        for failure in failures {
            let property = property_of(failure);
            let file = format!("{}-{property}.ron", case.name);
            match self.save_guard(case, failure, &file) {
                Ok(()) => self.check_guard(case, &originals, (&file, &property), &mut outcome),
                Err(error) => outcome.breaches.push(format!("{file} was not written: {error}")),
            }
        }
        outcome
    }

    fn save_guard(&self, case: &Case, failure: &Value, file: &str) -> Result<(), String> {
        let address = format!("{}@{}", case.scenario, failure["smallest_seed"].as_str().unwrap());
        let fingerprint = failure["fingerprint"].as_str().unwrap();
        let flags = words(&format!("--keep {fingerprint} --budget 400 --guard -o {file}"));
        let output = self.call(&[&["shrink".to_owned(), address], &case.bug, &flags]);
        output.status.success().then_some(()).ok_or(String::from_utf8(output.stderr).unwrap())
    }

    fn check_guard(
        &self,
        case: &Case,
        originals: &[Value],
        (file, property): (&str, &str),
        outcome: &mut Outcome,
    ) {
        let mut breaches = Vec::new();
        let mut expect = |expected: i32, design: &[String]| {
            let (code, result) = self.sweep(file, case, &set_flags(design));
            if code != expected {
                let why = &result["why"];
                breaches
                    .push(format!("{file} exits with {code}, not {expected}: {why} {design:?}"));
            }
        };
        outcome.guards += 1;
        expect(1, &[]);
        for (design, original) in case.repairs.iter().chain(&case.variants).zip(originals) {
            let Some(failures) = original["failures"].as_array() else { continue };
            if failures.iter().any(|failure| property_of(failure) == property) {
                outcome.returns += 1;
                expect(1, design);
            } else if case.repairs.contains(design)
                && failures.is_empty()
                && decides(original, property)
            {
                outcome.repairs += 1;
                expect(0, design);
            }
        }
        outcome.breaches.extend(breaches);
    }
}

fn property_of(failure: &Value) -> String {
    failure["fingerprint"].as_str().unwrap().split('/').next().unwrap().to_owned()
}

/// Returns whether a sweep has exercised the property, and has judged it in every seed.
fn decides(sweep: &Value, property: &str) -> bool {
    let counts = &sweep["counts"]["properties"][property];
    let is_exercised = counts["exercised"].as_u64() > Some(0) && counts["unknown"] == 0;
    sweep["counts"]["cut_off"] == 0 && (is_exercised || property == "panic")
}

/// Asserts that no case breaks the law, and that at least this many guards and repairs have tested it.
#[track_caller]
pub(crate) fn assert_law_holds(outcomes: &[Outcome], guards_min: usize) {
    let sum = |count: fn(&Outcome) -> usize| outcomes.iter().map(count).sum::<usize>();
    let (guards, repairs) = (sum(|it| it.guards), sum(|it| it.repairs));
    let counts = format!("{guards} guards, {repairs} repairs, {} returns", sum(|it| it.returns));
    let breaches: Vec<&str> =
        outcomes.iter().flat_map(|it| &it.breaches).map(String::as_str).collect();
    println!("{counts}");
    assert!(breaches.is_empty(), "{} of {counts}:\n{}", breaches.len(), breaches.join("\n"));
    assert!(guards >= guards_min && repairs >= guards_min, "only {counts}");
}
