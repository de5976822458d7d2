//! The points of the law that need no rerun with a change: states, files and requests.
//!
//! ```text
//!   the witness ──▶ the changes of nodes      the trace ──▶ those of files      the story ──▶ its requests
//! ```

use crate::laws::{Failure, list, text};

/// The responses of the core protocols and of those in `tests/protocols`, each with its requests.
const RESPONSES: [(&str, &[&str]); 12] = [
    ("Yes", &["Prepare", "CanCommit"]),
    ("No", &["Prepare", "CanCommit"]),
    ("State", &["Query"]),
    ("Stored", &["Store"]),
    ("Did", &["Do"]),
    ("Refused", &["Do", "Commit", "Begin"]),
    ("Undid", &["Undo"]),
    ("Promise", &["Prepare"]),
    ("Accepted", &["Accept"]),
    ("Fetched", &["Fetch"]),
    ("End", &["AskEnd"]),
    ("PrepareOk", &["Prepare"]),
];

fn has_word(line: &str, word: &str) -> bool {
    line.split(|letter: char| !letter.is_alphanumeric() && letter != '_').any(|it| it == word)
}

/// Returns the time of a step, as in `0.125s`, and its text without the mark.
fn parts(step: &str) -> (&str, &str) {
    let (time, rest) = step.split_once(' ').unwrap();
    (time, rest.trim_start_matches([' ', '✖', '∅']))
}

/// Returns whether a step shows a change of a field, and not only the outcome of a client's request.
fn shows_change(step: &str) -> bool {
    let changes = step.split_once(": ").map_or("", |(_, changes)| changes);
    [" → ", " lost ", " gained "].iter().any(|sign| changes.contains(sign))
}

/// Returns the changes that an invariant's witness cites, or whose nodes it names, and the story lacks.
pub(super) fn missing_changes(failure: &Failure<'_>) -> Vec<String> {
    let mut missing = Vec::new();
    if failure.property == "panic" {
        let last = failure.story.last().unwrap();
        if !last.contains("panicked") && !last.contains("an error") {
            missing.push("change: the handler that panicked".to_owned());
        }
    }

    let citations = list(&failure.witness["citations"]).iter();
    let changes: Vec<_> =
        citations.filter(|it| text(&it["says"]).starts_with("changed its state")).collect();
    if changes.is_empty() {
        return missing;
    }
    for citation in changes {
        let millis = citation["at_ns"].as_u64().unwrap() / 1_000_000;
        let node = text(&citation["node"]);
        let fields = text(&citation["says"]).split_once(": ").map_or("", |(_, fields)| fields);
        // A change becomes visible when the sync of its handler ends.
        let is_told = failure.story.iter().any(|step| {
            let (time, sentence) = parts(step);
            let at: u64 = time.replace(['.', 's'], "").parse().unwrap();
            at <= millis
                && sentence.starts_with(node)
                && shows_change(sentence)
                && fields.split(", ").all(|field| sentence.contains(field))
        });
        if !is_told {
            missing.push(format!("change: {node} {}", text(&citation["says"])));
        }
    }
    for node in text(&failure.witness["sentence"]).split([' ', ',', ':']).filter(|it| is_node(it)) {
        let mut own = failure.story.iter().filter(|step| parts(step).1.starts_with(node));
        if !own.any(|step| shows_change(step) || step.contains("crashed")) {
            missing.push(format!("change: any of {node}, which the violation names"));
        }
    }
    missing
}

/// The nodes of the protocols in `tests/protocols` are a letter and a digit. So are requests, with `o`.
fn is_node(word: &str) -> bool {
    matches!(word.as_bytes(), [b'a'..=b'n' | b'p'..=b'z', b'1'..=b'9'])
}

/// Returns the last write or truncation, and the last rename, of each file that the last recovery
/// before the violation read, unless the story has them.
pub(super) fn missing_file_changes(failure: &Failure<'_>) -> Vec<String> {
    let mut missing = Vec::new();
    if failure.case.recovered_files.is_empty() {
        return missing;
    }
    let changes = changes_before_recovery(failure);
    // A recovery that fails does so on its first file.
    let count = if failure.property == "panic" { 1 } else { usize::MAX };
    for file in failure.case.recovered_files.iter().take(count) {
        let creation = format!("lost the creation of {file},");
        if failure
            .story
            .iter()
            .any(|step| format!("{step},").replace(" and ", ", ").contains(&creation))
        {
            continue;
        }
        let written = format!(" bytes to {file} at ");
        let replaced = format!(" to {file}");
        let resized = format!("sets the length of {file} ");
        let last_rename =
            changes.iter().rfind(|(_, line)| line.contains("renames") && line.ends_with(&replaced));
        let last_change = changes.iter().rfind(|(_, line)| {
            line.contains(&written) || line.contains(&resized) && line.ends_with(" 0 bytes")
        });
        for (time, line) in [last_rename, last_change].into_iter().flatten() {
            let is_rename = line.contains("renames");
            let steps = failure.story.iter().filter(|it| it.contains(" renamed ") == is_rename);
            if !has_file_step(steps, time, file) && !is_without_effect(line, &changes) {
                missing.push(format!("recovery: {time} {line}"));
            }
        }
    }
    missing.dedup();
    missing
}

/// Returns whether a line empties a file to which nothing was written before.
fn is_without_effect(line: &str, changes: &[(String, String)]) -> bool {
    line.ends_with(" 0 bytes") && !changes.iter().any(|(_, it)| it.contains("writes"))
}

/// A series of writes has the time of its first.
fn has_file_step<'a>(steps: impl Iterator<Item = &'a String>, time: &str, file: &str) -> bool {
    steps.map(|step| parts(step)).any(|(at, sentence)| {
        let is_series = sentence.contains(" writes, from ") || sentence.contains("] and ");
        (at == time || is_series && at <= time)
            && has_word(sentence, file)
            && !sentence.contains("disk ")
    })
}

/// Returns the time and the text of each line of a trace up to the last crash that the story tells.
fn changes_before_recovery(failure: &Failure<'_>) -> Vec<(String, String)> {
    let mut crashes = failure.story.iter().filter(|step| step.contains(" crashed"));
    let last_crash = crashes.next_back().map_or("", |step| parts(step).0);
    let mut lines = Vec::new();
    let mut length = 0;
    for (time, line) in failure.trace(&[]) {
        let Some((_, event)) = line.split_once(" db  ") else { continue };
        let event = event.split("  ◄").next().unwrap();
        lines.push((time.clone(), event.to_owned()));
        if time == last_crash && event.starts_with("crashes") {
            length = lines.len();
        }
    }
    lines.truncate(length);
    lines
}

/// Returns the responses whose requests are neither in their own step nor in an earlier one.
pub(super) fn missing_requests(story: &[String]) -> Vec<String> {
    let mut missing = Vec::new();
    for (index, step) in story.iter().enumerate() {
        let so_far = &story[..=index];
        let sentence = parts(step).1;
        let mut words = sentence.split([' ', '(']);
        let message = match sentence.contains(" was lost") {
            true => words.next(),
            false => words.skip_while(|word| !["sent", "received"].contains(word)).nth(1),
        };
        // In `Locking`, `End` releases a lock, and answers nothing.
        if !sentence.ends_with(" to locks")
            && let Some((response, requests)) =
                RESPONSES.iter().find(|(it, _)| Some(*it) == message)
            && !so_far.iter().any(|step| requests.iter().any(|request| has_word(step, request)))
        {
            missing.push(format!("request: that of {response}"));
        }

        for answer in sentence.split("answered that ").skip(1) {
            let name = format!("({})", answer.split(' ').next().unwrap());
            let has_request = answer.split(';').next().unwrap().ends_with(')');
            if !has_request && !so_far.iter().any(|step| step.contains(&name)) {
                missing.push(format!("request: {name}"));
            }
        }
    }
    missing
}
