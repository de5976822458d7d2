//! The law of advice for commands: each one that `check`, `run` or `sweep` prints can be run.
//!
//! ```text
//!   next      splitbrain why a@1 --set 'x=y' ──a shell──▶ any exit code but those of a refusal
//! ```
//!
//! Limits: a search gets a small budget, so only its arguments and its start are tested.

use super::mutations::shipped;
use crate::{
    amount::{amount, rng_seed},
    parallel::map_in_parallel,
    system::folder,
};
use std::{
    collections::BTreeSet,
    fs,
    process::Command,
    sync::atomic::{AtomicUsize, Ordering},
};

/// The flags that keep a search short.
const BUDGETS: [(&str, &str); 3] =
    [("sweep", "-n 2"), ("why", "--budget 2"), ("shrink", "--budget 2")];

/// Overrides that change which advice a scenario gets.
const OVERRIDES: [&str; 4] = ["", "--set expect=Holds", "--set 'faults=[]'", "--set 'checks=[]'"];

/// Runs a command line in a shell, and returns its exit code and all that it printed.
pub(super) fn shell(line: &str) -> (i32, String) {
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    let call = CALLS.fetch_add(1, Ordering::Relaxed);
    let folder = folder(&format!("advice-{}-{call}", std::process::id()));
    let scenarios = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    let program = env!("CARGO_BIN_EXE_splitbrain");
    let script =
        format!("ln -s '{scenarios}' .; splitbrain() {{ '{program}' \"$@\"; }}; {line} 2>&1");
    let output = Command::new("sh").args(["-c", &script]).current_dir(&folder).output().unwrap();
    fs::remove_dir_all(folder).unwrap();
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

/// Returns the commands in backticks. One with a placeholder such as FILE is a description.
pub(super) fn quoted(prose: &str) -> Vec<String> {
    let is_placeholder = |word: &str| 3 < word.len() && word.chars().all(char::is_uppercase);
    let texts = prose.split('`').skip(1).step_by(2);
    let commands = texts.map(|text| text.split_whitespace().collect::<Vec<_>>().join(" "));
    commands
        .filter(|it| it.starts_with("splitbrain ") && !it.split(' ').any(is_placeholder))
        .collect()
}

/// Returns the commands in backticks, and those that follow a label such as `next`.
fn printed(screen: &str) -> Vec<String> {
    let mut commands = quoted(screen);
    for line in screen.lines() {
        let Some((_, rest)) = line.split_once("  ") else { continue };
        if rest.trim_start().starts_with("splitbrain ") {
            commands.push(rest.trim().to_owned());
        }
    }
    commands
}

/// Runs a command, and describes it if it is refused.
pub(super) fn refusal(command: &str) -> Option<String> {
    let verb = command.split(' ').nth(1);
    let has_size = command.contains(" -n ") || command.contains(" --seeds ");
    let budget = BUDGETS.iter().find(|(known, _)| Some(*known) == verb && !has_size);
    let (code, output) = shell(&format!("{command} {}", budget.map_or("", |(_, flags)| flags)));
    // A fault that never fires has the exit code of a refusal, although the run took place.
    let is_refused = code == 2 && !output.contains("SB0501") || 4 < code;
    is_refused.then(|| format!("{command} ¦ exit code {code} ¦ {output}"))
}

#[test]
fn every_command_that_a_screen_prints_can_be_run() {
    let mut scenarios = shipped(rng_seed(1));
    scenarios.truncate(amount(1, 120));
    let mut lines = Vec::new();
    for (scenario, flags) in scenarios.iter().zip(OVERRIDES.iter().cycle()) {
        for verb in ["check", "run", "sweep -n 2"] {
            lines.push(format!("splitbrain {verb} {} {flags}", scenario.path()));
        }
    }

    let found = map_in_parallel(&lines, |line| printed(&shell(line).1));
    let commands: BTreeSet<String> = found.into_iter().flatten().collect();
    let commands: Vec<String> = commands.into_iter().collect();
    println!("{} commands", commands.len());
    assert!(scenarios.len() <= commands.len(), "too few commands were found: {commands:?}");
    let refusals = map_in_parallel(&commands, |command| refusal(command));
    let refusals: Vec<String> = refusals.into_iter().flatten().collect();
    assert!(refusals.is_empty(), "{} refusals:\n{}", refusals.len(), refusals.join("\n"));
}

#[test]
fn a_printed_command_with_an_unknown_flag_breaks_the_law() {
    let commands = printed(&shell("splitbrain run two_phase_commit/first_failure").1);
    assert_eq!(refusal(&commands[0]), None);
    assert!(refusal(&format!("{} --nonsense", commands[0])).is_some());
}
