//! The first point of the law: a story shows each cause that `why` confirms.
//!
//! ```text
//!   why: holds without it ──▶ the words of such a step ──absent──▶ a sweep without it, and `shrink` ──▶ excuse │ breach
//! ```

use super::{Case, Excuse, Failure, Outcome, list, story_of, text, witness_of};
use crate::guards::law::{Program, set_flags, words};
use serde_json::Value;
use std::cell::OnceCell;

/// In runs. A quarter of them goes to the causes, and the omitted steps are the first fixes to be tried.
const WHY_BUDGET: u64 = 100;
/// The comparison of two failure rates ends after this many failures, or else this many seeds.
const FAILURES_MIN: u64 = 10;
const SEEDS_MAX: u64 = 500;
const SHRINK_BUDGET: u64 = 1_000;

const CRASH: &[&str] = &["crashed", "crashes", "was restored", "was wiped"];
const LOSS: &[&str] = &["was lost", "message faults"];
const DUPLICATE: &[&str] = &["arrived again", "received… again", "message faults"];
const DELAY: &[&str] =
    &[" took ", "sent at", "had not yet received", "during the run", "message faults", "slow link"];
const CLOCK: &[&str] = &["clock"];
const DISK: &[&str] = &["disk", "sync failure", "failed a sync"];

/// A part of the name of a fault class or of a setting, and the words of a step that shows it.
/// `…` stands for any text.
const WORDS: [(&str, &[&str]); 22] = [
    ("crash", CRASH),
    ("wipe", CRASH),
    ("pause", &["pause"]),
    ("cut", &["partition"]),
    ("partition", &["partition"]),
    ("lose", LOSS),
    ("loss", LOSS),
    ("corruption", LOSS),
    ("duplica", DUPLICATE),
    ("replay", DUPLICATE),
    ("delay", DELAY),
    ("latency", DELAY),
    ("slow_link", DELAY),
    ("slow", &["slow", "speed"]),
    ("clock", CLOCK),
    ("disk", DISK),
    ("sync", DISK),
    ("force", DISK),
    ("rot", DISK),
    ("misdirection", DISK),
    ("timer", &["timer"]),
    ("choice", &[""]),
];

pub(super) fn ask_why(program: &Program<'_>, case: &Case, seed: u64) -> Value {
    case.json(program, &words(&format!("why -j 1 --budget {WHY_BUDGET}")), Some(seed))
}

pub(super) fn check(failure: &Failure<'_>, why: &Value, outcome: &mut Outcome) {
    let shrunk = OnceCell::new();
    for cause in list(&why["causes"]).iter().filter(|cause| is_confirmed(cause)) {
        outcome.causes += 1;
        if is_shown(failure, &failure.story, cause) && is_shown_at_its_time(failure, cause) {
            continue;
        }
        match excuse(failure, cause, &shrunk) {
            Some(excuse) => outcome.excuses.push(excuse),
            None => outcome.breaches.push(format!("cause: {}", text(&cause["change"]))),
        }
    }
}

/// A single message only narrows down the kind of noise before it.
fn is_confirmed(cause: &Value) -> bool {
    cause["outcome"] == "holds"
        && ["without", "restored"].contains(&text(&cause["kind"]))
        && cause["sets"][0][0] != "script.messages"
}

fn is_shown(failure: &Failure<'_>, story: &[String], cause: &Value) -> bool {
    let change = text(&cause["change"]);
    if cause["kind"] == "restored" {
        let mut skips = story.iter().filter_map(|it| it.split_once("skipped the step "));
        return skips.any(|(_, rest)| change.contains(rest.split([' ', ',']).next().unwrap()));
    }
    // Several rules are removed together if any one of them suffices for the failure.
    list(&cause["sets"]).iter().any(|set| {
        let words = words_of(failure, text(&set[0]), change);
        let node = node_of(change).filter(|_| list(&cause["sets"]).len() == 1);
        story.iter().any(|step| {
            words.iter().any(|word| matches(step, word)) && node.is_none_or(|it| step.contains(it))
        })
    })
}

fn matches(step: &str, pattern: &str) -> bool {
    let (start, end) = pattern.split_once('…').unwrap_or((pattern, ""));
    step.split_once(start).is_some_and(|(_, rest)| rest.contains(end))
}

/// Returns whether the story has a fault at the time of a rule's only crash, pause or partition. That is
/// the first such line of the trace that a run without the rule lacks. Other causes have no known time.
fn is_shown_at_its_time(failure: &Failure<'_>, cause: &Value) -> bool {
    let [set] = list(&cause["sets"]) else { return true };
    let id = text(&set[0]).strip_prefix("faults.").unwrap_or_default();
    let rule = &failure.run["counters"]["faults"][id];
    let symbol = match text(&rule["class"]) {
        _ if rule["fired"] != 1 => return true,
        "crash" => '✖',
        "pause" => '‖',
        "cut" => '≠',
        _ => return true,
    };
    let times = |flags: &[String]| -> Vec<String> {
        let lines = failure.trace(flags).into_iter().filter(|(_, line)| line.contains(symbol));
        lines.map(|(time, _)| time).collect()
    };
    let others = times(&removal(cause));
    let Some(time) = times(&[]).into_iter().find(|time| !others.contains(time)) else {
        return true;
    };
    let mut faults = failure.story.iter().filter(|step| step.contains('✖'));
    faults.any(|step| {
        let is_series = step.contains(" times, until ") || step.contains(", the last at ");
        step.starts_with(&time) || is_series
    })
}

/// Returns the flags that remove a cause.
fn removal(cause: &Value) -> Vec<String> {
    let sets =
        list(&cause["sets"]).iter().map(|set| format!("{}={}", text(&set[0]), text(&set[1])));
    set_flags(&sets.collect::<Vec<_>>())
}

/// Returns the node of a change such as `without the crash of p1 (fault …)`.
fn node_of(change: &str) -> Option<&str> {
    let (description, _) = change.split_once(" (fault `")?;
    let (_, node) = description.split_once(" of ")?;
    (!node.contains(' ')).then_some(node)
}

fn words_of(failure: &Failure<'_>, path: &str, change: &str) -> &'static [&'static str] {
    let rule = path.strip_prefix("faults.").and_then(|rest| rest.split('.').next());
    let class = rule.map(|id| text(&failure.run["counters"]["faults"][id]["class"]));
    for name in class.into_iter().chain([path, change]) {
        if let Some((_, words)) = WORDS.iter().find(|(part, _)| name.contains(part)) {
            return words;
        }
    }
    panic!("the test has no words for the change `{change}` of `{path}`")
}

fn excuse(failure: &Failure<'_>, cause: &Value, shrunk: &OnceCell<Vec<String>>) -> Option<Excuse> {
    if cause["kind"] == "restored" {
        return None;
    }
    if text(&cause["change"]).starts_with("without latency jitter") {
        return Some(Excuse::Jitter);
    }
    if has_similar_rate(failure, cause) {
        return Some(Excuse::SimilarRate);
    }
    let shrunk = shrunk.get_or_init(|| shrunk_story(failure));
    (!shrunk.is_empty() && !is_shown(failure, shrunk, cause)).then_some(Excuse::ShrunkAway)
}

/// Returns the story of the shrunk run, which has every fault that remains.
fn shrunk_story(failure: &Failure<'_>) -> Vec<String> {
    let Failure { program, case, seed, property, .. } = failure;
    let name = format!("{}{seed}{}", case.scenario, case.flags.concat());
    let file = format!("{}.ron", name.replace(|it: char| !it.is_alphanumeric(), "_"));
    _ = std::fs::remove_file(program.home.join(&file));
    let shrink = format!("shrink --budget {SHRINK_BUDGET} --keep {property} -o {file}");
    case.call(program, &words(&shrink), Some(*seed));
    let run = Case::new(&file, 0..0).json(program, &words("run"), None);
    story_of(&witness_of(&run, property))
}

fn has_similar_rate(failure: &Failure<'_>, cause: &Value) -> bool {
    let mut seeds = FAILURES_MIN * 2;
    let mut unchanged = count_failures(failure, seeds, &[]);
    while unchanged < FAILURES_MIN && seeds < SEEDS_MAX {
        seeds *= 3;
        unchanged = count_failures(failure, seeds, &[]);
    }
    // A cause of most failures leaves far fewer. Half allows for chance in samples of this size.
    let remaining = count_failures(failure, seeds, &removal(cause));
    FAILURES_MIN <= unchanged && unchanged <= remaining * 2
}

fn count_failures(failure: &Failure<'_>, seeds: u64, flags: &[String]) -> u64 {
    let sweep = words(&format!("sweep -j 1 -n {seeds} --max-failures {seeds}"));
    let result = failure.case.json(failure.program, &[&sweep[..], flags].concat(), None);
    let prefix = format!("{}/", failure.property);
    let own =
        list(&result["failures"]).iter().filter(|it| text(&it["fingerprint"]).starts_with(&prefix));
    own.map(|it| it["seeds"].as_u64().unwrap()).sum()
}
