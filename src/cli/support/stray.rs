//! Recognizes a word that stands where a scenario belongs, but was meant for an option.
//!
//! ```text
//!   run a 7 ──▶ --seed 7        sweep a 7 ──▶ -n 7           why a 7 ──▶ a@7
//!   run a --report b.html ──▶ --report=b.html                run a x=1 ──▶ --set x=1
//! ```
//!
//! A word that names a scenario is always a scenario.

use super::{address::resolve_targets, embedded, shell::shell_path};
use crate::{base::text::source::SyntaxTree, search::summary::shell_quote};
use clap::{
    Arg, ArgMatches, Command,
    error::{ContextKind, ContextValue, ErrorKind},
};
use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

/// The value names of the positional arguments that are scenarios, and of those that are runs.
const SCENARIOS: [&str; 2] = ["SCENARIO", "PATH"];
const RUNS: [&str; 3] = ["RUN", "RUN_A", "RUN_B"];

/// Returns the error for a stray word, given the result of parsing `arguments`.
pub(super) fn find(
    root: &Command,
    arguments: &[OsString],
    parsed: Result<&ArgMatches, &clap::Error>,
) -> Option<clap::Error> {
    let words: Vec<&str> = arguments.iter().skip(1).filter_map(|word| word.to_str()).collect();
    let (command, candidates) = match parsed {
        Ok(matches) => {
            let (name, matches) = matches.subcommand()?;
            let command = root.find_subcommand(name)?;
            let targets = command.get_positionals().filter(|target| is_target(target));
            let values = targets.filter_map(|target| matches.get_raw(target.get_id().as_str()));
            (command, values.flatten().filter_map(|word| word.to_str()).collect::<Vec<_>>())
        }
        Err(error) => {
            let command = words.iter().find_map(|word| root.find_subcommand(word))?;
            let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidArg) else {
                return None;
            };
            let is_surplus = error.kind() == ErrorKind::UnknownArgument && !word.starts_with('-');
            (is_surplus && command.get_positionals().any(is_target)).then_some(())?;
            (command, vec![word.as_str()])
        }
    };
    if parsed.is_ok() && candidates.len() < 2 {
        return None;
    }
    candidates.into_iter().find_map(|word| {
        let position = words.iter().rposition(|known| *known == word)?;
        let fix = fix(command, words[..position].last()?, word).filter(|_| !is_scenario(word))?;
        let message = format!("`{word}` is not a scenario: {fix}\n");
        Some(clap::Error::raw(ErrorKind::UnknownArgument, message))
    })
}

fn has_value_name(argument: &Arg, names: &[&str]) -> bool {
    argument.get_value_names().into_iter().flatten().any(|name| names.contains(&name.as_str()))
}

fn is_target(argument: &Arg) -> bool {
    has_value_name(argument, &SCENARIOS) || has_value_name(argument, &RUNS)
}

fn fix(command: &Command, previous: &str, word: &str) -> Option<String> {
    let option = |name: &str| command.get_arguments().find(|flag| flag.get_long() == Some(name));
    let quoted = shell_quote(word);
    let extension = Path::new(word).extension();
    if extension.is_some_and(|extension| extension == "ron") {
        return None;
    }
    if previous.strip_prefix("--").and_then(option).is_some_and(Arg::is_require_equals_set) {
        return Some(format!("the value of {previous} follows `=`, as in `{previous}={quoted}`"));
    }
    if word.parse::<u64>().is_ok() {
        return if option("seed").is_some() {
            Some(format!("write `--seed {word}` to run that seed"))
        } else if option("count").is_some() {
            Some(format!("write `-n {word}` to run that many seeds"))
        } else if command.get_positionals().any(|target| has_value_name(target, &RUNS)) {
            Some(format!("write a run as SCENARIO@{word}"))
        } else {
            None
        };
    }
    if word.contains('=') && option("set").is_some() {
        return Some(format!("write `--set {quoted}` to change a setting"));
    }
    let script = shell_path(Path::new(word));
    let program = format!("{} {script}", super::program::interpreter_of(word)?);
    Some(format!("write `--program {}` to run your code", shell_quote(&program)))
}

/// A file with another extension than `.ron` is a scenario only if it parses as one.
fn is_scenario(word: &str) -> bool {
    let path = PathBuf::from(word);
    match path.is_file() {
        true => embedded::read(&path).is_ok_and(|text| SyntaxTree::parse(&text).is_ok()),
        false => resolve_targets(&[path]).is_ok(),
    }
}
