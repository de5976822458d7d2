//! The first point of the law: a story shows each cause that `why` confirms.
//!
//! ```text
//!   why: holds without it ──▶ the words of such a step ──absent──▶ a sweep without it, the shrunk file ──▶ excuse │ breach
//! ```

use super::{Excuse, Outcome};
use crate::laws::{Failure, list, set_flags, text, words};
use serde_json::Value;
use splitbrain::base::text::source::SyntaxTree;

/// The comparison of two failure rates ends after this many failures, or else this many seeds.
const FAILURES_MIN: u64 = 10;
const SEEDS_MAX: u64 = 500;

/// A kind of cause.
struct Kind {
    /// Parts of the names of its fault classes and settings.
    names: &'static [&'static str],
    /// The words of a step that shows it. `…` stands for any text.
    told: &'static [&'static str],
    /// Its spellings in the `faults` and the `script` of a shrunk scenario.
    written: &'static [&'static str],
}

/// A cause has the first kind whose name fits.
const KINDS: [Kind; 11] = [
    Kind {
        names: &["crash", "wipe"],
        told: &["crashed", "crashes", "was restored", "was wiped"],
        written: &["Crash("],
    },
    Kind { names: &["pause"], told: &["pause"], written: &["Pause("] },
    Kind { names: &["cut", "partition"], told: &["partition"], written: &["Cut(", "CutOneWay("] },
    Kind {
        names: &["lose", "loss", "corruption"],
        told: &["was lost", "message faults"],
        written: &["fate: Lost"],
    },
    Kind {
        names: &["duplica", "replay"],
        told: &["arrived again", "received… again", "message faults"],
        written: &["fate: Copies"],
    },
    Kind {
        names: &["delay", "latency", "slow_link"],
        told: &[
            " took ",
            "a delay of…from",
            "sent at",
            "had not yet received",
            "during the run",
            "message faults",
            "slow link",
        ],
        written: &["fate: Takes"],
    },
    Kind { names: &["slow"], told: &["slow", "speed"], written: &["Slow("] },
    Kind { names: &["clock"], told: &["clock"], written: &["JumpClock(", "clocks:"] },
    Kind {
        names: &["disk", "sync", "force", "rot", "misdirection"],
        told: &["disk", "sync failure", "failed a sync", "bit rot"],
        written: &["Disk(", "FailForce(", "forces:", "syncs:"],
    },
    Kind { names: &["timer"], told: &["timer"], written: &["timers:"] },
    Kind { names: &["choice"], told: &[], written: &["choices:"] },
];

pub(super) fn check(failure: &Failure<'_>, outcome: &mut Outcome) {
    for cause in list(&failure.why["causes"]).iter().filter(|cause| is_confirmed(cause)) {
        outcome.causes += 1;
        if is_shown(failure, cause) && is_shown_at_its_time(failure, cause) {
            continue;
        }
        match excuse(failure, cause) {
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

fn is_shown(failure: &Failure<'_>, cause: &Value) -> bool {
    let story = &failure.story;
    let change = text(&cause["change"]);
    if cause["kind"] == "restored" {
        let mut skips = story.iter().filter_map(|it| it.split_once("skipped the step "));
        let still_omitted: Vec<&str> = text(&cause["sets"][0][1]).split('"').collect();
        let is_restored = |step| !still_omitted.contains(&step);
        return skips.any(|(_, rest)| is_restored(rest.split([' ', ',']).next().unwrap()));
    }
    // Several rules are removed together if any one of them suffices for the failure.
    list(&cause["sets"]).iter().any(|set| {
        let words = kind_of(failure, text(&set[0]), change).told;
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

/// Returns the id of the rule in a path such as `faults.crash.do.disk`.
fn rule_of(path: &str) -> Option<&str> {
    path.strip_prefix("faults.")?.split('.').next()
}

fn kind_of(failure: &Failure<'_>, path: &str, change: &str) -> &'static Kind {
    let class = rule_of(path).map(|id| text(&failure.run["counters"]["faults"][id]["class"]));
    for name in class.into_iter().chain([path, change]) {
        if let Some(kind) = KINDS.iter().find(|it| it.names.iter().any(|part| name.contains(part)))
        {
            return kind;
        }
    }
    panic!("the test has no words for the change `{change}` of `{path}`")
}

fn excuse(failure: &Failure<'_>, cause: &Value) -> Option<Excuse> {
    if cause["kind"] == "restored" {
        return None;
    }
    if text(&cause["change"]).starts_with("without latency jitter") {
        return Some(Excuse::Jitter);
    }
    if text(&cause["sets"][0][0]).starts_with("script.choices") {
        return Some(Excuse::Choice);
    }
    if has_similar_rate(failure, cause) {
        return Some(Excuse::SimilarRate);
    }
    (!has_cause(&failure.shrunk_text()?, failure, cause)).then_some(Excuse::ShrunkAway)
}

/// Returns whether the faults or the script of a shrunk scenario still have a cause.
fn has_cause(shrunk: &str, failure: &Failure<'_>, cause: &Value) -> bool {
    let root = SyntaxTree::parse(shrunk).unwrap().root;
    let sections = ["faults", "script"].iter().filter_map(|name| root.field(shrunk, name));
    let kept: String = sections.map(|section| section.text(shrunk)).collect();
    list(&cause["sets"]).iter().any(|set| {
        let path = text(&set[0]);
        let written = kind_of(failure, path, text(&cause["change"])).written;
        let is_written = written.iter().any(|spelling| kept.contains(spelling));
        let Some(id) = rule_of(path) else { return is_written };
        // The occurrences of a rule become `id`, `id_2` and so on, or lines for single messages.
        kept.contains(&format!("id: \"{id}")) || written[0].starts_with("fate") && is_written
    })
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
