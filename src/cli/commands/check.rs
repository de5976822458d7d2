//! `check`: finds errors in scenario files, including fault rules that never fire.
//!
//! ```text
//!   load ──▶ errors with positions        run the default seed ──▶ rules that tested nothing
//! ```
//!
//! A scheduled or triggered rule that never fires tests nothing. Only a run can detect this, so
//! `check` also runs the default seed, as long as that is cheap. It lists the properties that do
//! not apply.

use crate::{
    base::{
        run_limit::RunLimit,
        text::{plural::plural, wrap::labelled},
    },
    cli::{
        Format,
        prelude::*,
        support::{ci::settings::is_settings, file_io, overrides::Overrides, panics::catch_panic},
    },
    linux::support::waiting::is_interrupted,
    scenario::{
        accounting::{Exemption, NotApplicable, Untested},
        guard::{self, applies_to_minimal_run},
        plan::Runner,
    },
};
use std::path::{Path, PathBuf};

/// About a second of work.
const LIMIT: RunLimit = RunLimit { events: 1_000_000, work: 10_000_000 };

/// Arguments of `check`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Scenario files, or folders of them.
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,

    #[command(flatten)]
    sets: Overrides,
}

pub(crate) fn check(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    LIMIT.apply(|| check_files(environment, arguments))
}

fn check_files(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let (settings, paths): (Vec<PathBuf>, Vec<PathBuf>) =
        arguments.paths.iter().cloned().partition(|path| is_settings_file(path));
    for path in &settings {
        if let Err(code) = environment.load_ci_settings(Some(path)) {
            return code;
        }
    }
    if paths.is_empty() {
        return report_success(environment, settings.len(), "settings file");
    }
    let mut skipped = Vec::new();
    let loaded = match environment.load_files(&paths, &arguments.sets, Some(&mut skipped)) {
        Ok(loaded) => loaded,
        Err(code) => return code,
    };
    for path in &skipped {
        environment.eprint(&format!(
            "note: {}: its steps, labels and events are checked only with `--program`\n",
            path.display()
        ));
    }
    let mut failed = 0;
    for (index, file) in loaded.iter().enumerate() {
        let mut runner = file.plan.runner();
        let result = catch_panic(|| runner.judge(Seed(1)));
        if is_interrupted() {
            let all = loaded.len();
            environment.eprint(&format!(
                "interrupted: checked {index} of {all}, {failed} with errors\n",
                all = plural(all, "scenario")
            ));
            return Code::Interrupted;
        }
        let path = file.path.display().to_string();
        let results = match result {
            Ok(_) if is_cut_off(&runner) => {
                environment.eprint(&format!(
                    "note: {path}: seed 1 is too long to run here; `splitbrain run` reports the \
                     faults, requests and rules that test nothing\n"
                ));
                continue;
            }
            Ok(_) if runner.broken_assumption().is_some() => {
                environment.eprint(&format!("note: {path}: seed 1: {}\n", runner.limit_reason()));
                continue;
            }
            Ok((_, results)) => results,
            Err(panic) => {
                failed += 1;
                environment.eprint(&format!("error[SB0502]: {path}: {panic}\n"));
                continue;
            }
        };
        let Untested { warnings, unfired } = Untested::of(&file.plan, &runner, &results);
        environment.print_warnings(file, &warnings);
        if environment.format == Format::Human && file.plan.expect.violations().is_empty() {
            let exemptions = file.plan.exemptions_of_run(&runner.rules(), &results);
            let missed = file.plan.missed_by_scripted_faults(&results);
            environment.print(&describe_exemptions(&path, &file.plan, &exemptions));
            environment.print(&describe_missing_faults(&path, &file.plan, &exemptions, &missed));
        }
        if file.plan.is_minimal_run() {
            // After a repair, the scripted faults may never fire.
            unfired
                .iter()
                .for_each(|message| environment.eprint(&format!("note: {path}: {message}\n")));
            let shared = arguments.sets.iter().filter(|(path, _)| applies_to_minimal_run(path));
            let sets: Vec<_> = [(guard::FLAG.to_owned(), String::new())]
                .into_iter()
                .chain(shared.cloned())
                .collect();
            if let Err(code) = environment.load_all(std::slice::from_ref(&file.path), &sets) {
                return code;
            }
            continue;
        }
        for message in unfired {
            failed += 1;
            environment.eprint(&format!("error[SB0501]: {path}: {message}\n"));
        }
    }
    if failed > 0 {
        return Code::Usage;
    }
    report_success(environment, loaded.len() + skipped.len(), "scenario")
}

/// Lists the properties that do not apply, and says if that will leave a sweep inconclusive.
fn describe_exemptions(path: &str, plan: &Plan, exemptions: &[Exemption]) -> String {
    let required = plan.wholly_exempt(exemptions).concat();
    let describe = |exemption: &Exemption| {
        let mut entry = NotApplicable::from(exemption);
        if exemption.is_named || required.contains(&exemption.property) {
            entry.reason += ", so a sweep is inconclusive";
        }
        entry
    };
    let entries: Vec<NotApplicable> = exemptions.iter().map(describe).collect();
    let lines = NotApplicable::lines(&entries);
    lines.iter().map(|line| labelled("n/a", &format!("{path}: {line}"))).collect()
}

/// Lists the properties that the scripted faults have `missed`, and names a fault for all that lack one.
fn describe_missing_faults(
    path: &str,
    plan: &Plan,
    exemptions: &[Exemption],
    missed: &[&str],
) -> String {
    let mut text = String::new();
    if !missed.is_empty() {
        let missed = missed.join(", ");
        let note = format!(
            "{path}: the scripted faults do not exercise {missed} in seed 1, so a sweep may be inconclusive"
        );
        text += &labelled("note", &note);
    }
    if !missed.is_empty() || exemptions.iter().any(|it| plan.needs_fault(it.property)) {
        text += &labelled("help", "to test what needs a fault, add this to `faults`:");
        text += &format!("          {}\n", plan.rule_of_restarts());
    }
    text
}

fn is_cut_off(runner: &Runner<'_>) -> bool {
    let simulation = runner.simulation();
    simulation.counters().events >= LIMIT.events || simulation.trace().work > LIMIT.work
}

/// Returns whether `path` is a CI settings file. These are checked only when named explicitly.
fn is_settings_file(path: &Path) -> bool {
    path.is_file() && file_io::read(path).is_ok_and(|text| is_settings(&text))
}

fn report_success(environment: &Environment<'_>, files: usize, noun: &str) -> Code {
    if environment.format == Format::Human {
        environment.print(&format!("{} without errors\n", plural(files, noun)));
    }
    Code::AsExpected
}
