//! `shrink`: minimizes a failing run and writes it as a scenario.
//!
//! ```text
//!   scenario@seed ──▶ script ──▶ remove decisions ──▶ a minimal scenario with the same failure
//! ```
//!
//! The result depends on no seed and has its trace in a comment, so it can be committed. By default
//! it expects the failure, and `run` reports when a fix removes it. With `--guard` it fails until
//! the bug is fixed. No scenario can expect a panic, so that is always saved as a guard.
//!
//! The failure is identified by its fingerprint. Other failures found while shrinking are ignored.

mod guard;

use crate::{
    base::{digest::hash_text, text::plural::plural},
    checkers::Verdict,
    cli::{
        Format,
        prelude::*,
        support::{
            address::{ResolvedRun, RunArguments},
            file_io,
            panics::catch_panic,
            paths::canonical_path,
            shell::shell_path,
        },
    },
    linux::support::waiting::is_interrupted,
    report::diagnosis::{
        SelectionError, choose_fingerprint,
        regression::{self, Origin, Strength},
        shrunk::{self, format_reduced_counts, format_remaining, format_sizes, not_minimal_note},
    },
    scenario::registry::Registry,
    search::{
        fingerprint::{Fingerprint, PANIC},
        shrink::{CapturedRun, Nodes, ShrinkContext, ShrinkResult},
        summary::program_flags,
    },
};
use std::path::{Component, Path, PathBuf};

/// The default budget of shrinking and of `why`, in runs.
pub(crate) const RUNS_DEFAULT: u32 = 5_000;
/// That of shrinking for real servers, whose runs take seconds.
const SERVER_RUNS_DEFAULT: u32 = 200;

pub(crate) fn default_runs(plan: &Plan) -> u32 {
    if plan.catalog.has_hosts() { SERVER_RUNS_DEFAULT } else { RUNS_DEFAULT }
}

/// Arguments that identify a failure, flattened into a subcommand's arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct FailureArguments {
    #[command(flatten)]
    pub(crate) run: RunArguments,

    /// The failure to preserve: a property, or a fingerprint as printed by `sweep`.
    #[arg(long, value_name = "FAILURE")]
    keep: Option<String>,

    /// Maximum number of runs to spend on shrinking; by default 5000, and 200 for real servers.
    #[arg(long, value_name = "RUNS", value_parser = crate::cli::support::shell::count_within::<u32>(1..=u64::from(u32::MAX)))]
    pub(crate) budget: Option<u32>,
}

/// Arguments of `shrink`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    failure: FailureArguments,

    /// Where to write the scenario; `-` for stdout. An existing file is kept as `.bak`.
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,

    /// Write a regression test: a scenario that fails until the bug is fixed. By default, the
    /// scenario expects the failure and passes while the bug exists.
    #[arg(long)]
    guard: bool,

    /// Also print the original run, the sizes before and after, and the number of runs.
    #[arg(long, short)]
    verbose: bool,
}

pub(crate) fn shrink(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let selected = match select_failure(environment, &arguments.failure) {
        Ok(selected) => selected,
        Err(code) => return code,
    };
    let SelectedFailure { resolved, fingerprint, .. } = &selected;
    let run = (&resolved.file.plan, resolved.seed, resolved.address());
    let is_guard = arguments.guard || fingerprint.property == PANIC;
    let nodes = if is_guard { Nodes::Kept } else { Nodes::Fewest };
    let runs_max = arguments.failure.budget.unwrap_or_else(|| default_runs(&resolved.file.plan));
    match shrink_run(environment.registry, run, fingerprint, (runs_max, nodes)) {
        Ok(mut shrunk) => {
            let saved = match is_guard {
                true => guard::strongest(environment.registry, runs_max, &selected, &mut shrunk),
                false => Saved::DocumentedFailure(regression::scenario_text(
                    &shrunk.draft,
                    &fingerprint.property,
                )),
            };
            write_result(environment, arguments, &selected, &shrunk, &saved)
        }
        Err(why) => {
            environment.eprint(&format!("error: {why}\n"));
            Code::Inconclusive
        }
    }
}

/// The text of the file that `shrink` writes.
enum Saved {
    DocumentedFailure(String),
    Guard {
        text: String,
        /// Why a sweep of it may miss the bug.
        weakness: Option<String>,
        strength: Option<Strength>,
        /// The seed that was shrunk instead of the given one, because its guard is stronger.
        other_seed: Option<Seed>,
    },
}

impl Saved {
    fn text(&self) -> &str {
        let (Self::DocumentedFailure(text) | Self::Guard { text, .. }) = self;
        text
    }

    fn strength(&self) -> Option<Strength> {
        let Self::Guard { strength, .. } = self else { return None };
        *strength
    }

    fn weakness(&self) -> Option<&str> {
        let Self::Guard { weakness, .. } = self else { return None };
        weakness.as_deref()
    }
}

/// A failing run and the one failure selected from it.
pub(crate) struct SelectedFailure {
    pub(crate) resolved: ResolvedRun,
    pub(crate) fingerprint: Fingerprint,
    pub(crate) observed: CapturedRun,
}

/// Executes the given run and selects one of its failures. Prints an error if there is none.
pub(crate) fn select_failure(
    environment: &Environment<'_>,
    FailureArguments { run, keep, .. }: &FailureArguments,
) -> Result<SelectedFailure, Code> {
    let resolved = environment.resolve_run(run)?;
    let (observed, limit) = CapturedRun::with_limit(&resolved.file.plan, resolved.seed, &catch);
    if is_interrupted() {
        environment.eprint("interrupted before the original run finished: nothing was shrunk\n");
        return Err(Code::Interrupted);
    }
    if let Some(reason) = &limit {
        let at = observed.run.end.quiet_at;
        environment.eprint(&format!("note: this run stops early, at {at}: {reason}\n"));
    }
    environment.verify_hash(run, &resolved, &observed.run)?;
    if let Some(warning) = keep.as_deref().and_then(Fingerprint::fallback_warning) {
        environment.eprint(&warning);
    }
    match choose_fingerprint(&resolved.file.plan, &observed, keep.as_deref()) {
        Ok(fingerprint) => Ok(SelectedFailure { resolved, fingerprint, observed }),
        Err(SelectionError::NothingFails) if limit.is_some() => {
            environment.eprint(match observed.run.details.broken_assumption {
                Some(_) => "error: it has no failure by then\n",
                None => "error: it has no failure by then, but one may come later\n",
            });
            Err(Code::Inconclusive)
        }
        Err(SelectionError::NothingFails) => {
            environment.eprint(&format!(
                "nothing to do: this run violates nothing\nhelp: it has the seed {}; search for a \
                 failing seed with `splitbrain sweep`, and pass that as SCENARIO@SEED\n",
                resolved.seed.0
            ));
            Err(Code::NothingToRun)
        }
        Err(SelectionError::Usage(why)) => Err(environment.usage_error(&why)),
    }
}

/// Runs `work` and converts a panic to its message.
pub(crate) fn catch(work: &mut dyn FnMut()) -> Result<(), String> {
    catch_panic(work)
}

/// Shrinks a run until its budget is used up or the user interrupts.
pub(crate) fn shrink_run(
    registry: &Registry,
    run: (&Plan, Seed, String),
    fingerprint: &Fingerprint,
    (runs_max, nodes): (u32, Nodes),
) -> Result<ShrinkResult, String> {
    let context = ShrinkContext { registry, catch: &catch, runs_max };
    shrunk::shrink_and_describe(context, run, fingerprint, nodes, is_interrupted)
}

/// Turns the result of [`shrink_run`] into a guard, and returns its text. A result with fewer nodes is
/// shrunk again.
pub(crate) fn guard_text(
    registry: &Registry,
    (plan, seed, address): (&Plan, Seed, String),
    fingerprint: &Fingerprint,
    mut shrunk: ShrinkResult,
) -> Result<String, String> {
    if !format_reduced_counts(&shrunk).is_empty() {
        let limits = (default_runs(plan), Nodes::Kept);
        shrunk = shrink_run(registry, (plan, seed, address.clone()), fingerprint, limits)?;
    }
    let context = ShrinkContext { registry, catch: &catch, runs_max: 0 };
    Ok(Origin::new(context, plan, seed).guard_text(context, &mut shrunk, (&address, fingerprint)))
}

/// Writes the scenario and prints the result. If writing fails, prints the scenario too, since
/// shrinking may have taken minutes.
fn write_result(
    environment: &Environment<'_>,
    arguments: &Arguments,
    selected: &SelectedFailure,
    shrunk: &ShrinkResult,
    saved: &Saved,
) -> Code {
    let SelectedFailure { resolved, fingerprint, .. } = selected;
    let text = saved.text();
    let to_stdout = arguments.output.as_deref() == Some(Path::new("-"));
    if to_stdout {
        environment.print(text);
        if let Some(weakness) = saved.weakness() {
            environment.eprint(&format!("note: {weakness}\n"));
        }
        if shrunk.cut_short {
            environment.eprint(&format!("note: {}\n", not_minimal_note(is_interrupted())));
        }
        return Code::AsExpected;
    }
    let file = format!("{}-{}.ron", resolved.seed, fingerprint_file_name(fingerprint));
    let default_path = || {
        let folder = Path::new("reports").join("shrunk");
        folder
            .join(scenario_folder(&canonical_path(&resolved.file.path), &resolved.sets))
            .join(file)
    };
    let path = arguments.output.clone().unwrap_or_else(default_path);
    let written = match arguments.output {
        Some(_) => environment.write_scenario(&path, text),
        None => file_io::write(&path, text),
    };
    let after = shrunk.draft.size();
    match environment.format {
        Format::Human => {
            let path = written.is_ok().then_some(&*path);
            environment.print(&format_result(selected, shrunk, (saved, path), arguments));
        }
        Format::Json | Format::Jsonl => {
            let mut object = serde_json::json!({
                "schema": "splitbrain.event/1",
                "type": "shrunk",
                "fingerprint": fingerprint.to_string(),
                "seed": resolved.seed.to_string(),
                "file": path.display().to_string(),
                "runs": shrunk.runs,
                "minimal": !shrunk.cut_short,
                "faults": after.faults,
                "faults_replaced": shrunk::replaced_faults_note(shrunk).is_some(),
                "operations": after.operations,
                "messages": after.messages,
                "others": after.others,
                "reduced": format_reduced_counts(shrunk),
                "violated": violated(shrunk),
            });
            if let Some(weakness) = saved.weakness() {
                object["weakness"] = weakness.into();
            }
            if let Some(Strength { runs, failing }) = saved.strength() {
                object["near_runs"] = runs.into();
                object["near_runs_failing"] = failing.into();
            }
            if written.is_err() {
                object["text"] = text.into();
            }
            environment.print(&format!("{object}\n"));
        }
    }
    match written {
        Ok(()) => Code::AsExpected,
        Err(error) => environment.usage_error(&error),
    }
}

/// Formats the result with the scenario's path, or with its text if it could not be written.
fn format_result(
    selected: &SelectedFailure,
    shrunk: &ShrinkResult,
    (saved, written): (&Saved, Option<&Path>),
    arguments: &Arguments,
) -> String {
    let mut lines: String = shrunk::story(shrunk, &selected.fingerprint)
        .iter()
        .map(|line| format!("  {line}\n"))
        .collect();
    let minimal = if shrunk.cut_short { not_minimal_note(is_interrupted()) } else { "1-minimal" };
    lines += &format!("\nshrunk    to {}; {minimal}\n", format_remaining(shrunk.draft.size()));
    let counts = format_reduced_counts(shrunk);
    if !counts.is_empty() {
        lines += &format!("          fewer nodes: {}\n", counts.join(", "));
    }
    for note in shrunk::replaced_faults_note(shrunk).into_iter().chain(shrunk::topics_note(shrunk))
    {
        lines += &format!("          {note}\n");
    }
    if arguments.verbose {
        lines += &format_details(selected, shrunk);
    }
    let Some(path) = written else { return lines + "\n" + saved.text() };
    lines += &format!("written   {}\n", path.display());
    lines += match saved {
        Saved::Guard { .. } => {
            "guard     the file fails until the bug is fixed, and again if the bug returns\n"
        }
        Saved::DocumentedFailure(_) => {
            "guard     none: the file expects the violation; add --guard to write a regression test\n"
        }
    };
    if let Some(Strength { runs, failing }) = saved.strength() {
        lines += &format!("near      the bug shows in {failing} of {}\n", plural(runs, "near run"));
    }
    if let Saved::Guard { other_seed: Some(seed), .. } = saved {
        lines += &format!(
            "          the minimal run is from seed {seed}, which gives a stronger guard\n"
        );
    }
    if let Some(weakness) = saved.weakness() {
        lines += &format!("note      {weakness}\n");
    }
    lines + &format!("next      splitbrain why {}@1{}\n", shell_path(path), program_flags())
}

/// Formats the lines that `--verbose` adds.
fn format_details(selected: &SelectedFailure, shrunk: &ShrinkResult) -> String {
    let SelectedFailure { resolved, fingerprint, observed } = selected;
    let address = resolved.full_address(observed.run.hash);
    let runs = plural(shrunk.runs, "run");
    let sizes = format_sizes(shrunk.before, shrunk.draft.size());
    format!(
        "from      {address}\n          {fingerprint}, kept through {runs}\nsize      {sizes}\n"
    )
}

fn violated(shrunk: &ShrinkResult) -> Vec<&'static str> {
    let results = shrunk.seen.run.judgements.iter();
    let violated = results.filter(|one| matches!(one.verdict, Verdict::Violated(_)));
    violated.map(|one| one.property).collect()
}

/// Converts a fingerprint to a file name.
pub(crate) fn fingerprint_file_name(fingerprint: &Fingerprint) -> String {
    fingerprint.to_string().replace(['/', '.'], "-")
}

/// The maximum length of a path component, excluding the digest suffix.
const NAME_MAX: usize = 80;

/// Returns a relative directory unique to a scenario and its overrides: `scenarios/swarm/loss=5%`.
pub(crate) fn scenario_folder(scenario: &Path, edits: &[(String, String)]) -> PathBuf {
    let mut folder = PathBuf::new();
    for part in scenario.with_extension("").components() {
        match part {
            Component::Normal(name) => folder.push(name),
            Component::ParentDir => folder.push("up"),
            Component::RootDir | Component::Prefix(_) => folder.push("root"),
            Component::CurDir => {}
        }
    }
    folder.extend(edits.iter().map(|(path, value)| {
        match crate::scenario::rules_file::file_of(path) {
            Some(file) => {
                let stem = Path::new(file).file_stem().unwrap_or_default().to_string_lossy();
                file_name(&format!("rules={stem}-{:08x}", hash_text(value) >> 32))
            }
            None if crate::scenario::load::is_flag(path) => file_name(path.trim_start_matches('-')),
            None => file_name(&format!("{path}={value}")),
        }
    }));
    folder
}

/// Converts `text` to a safe file name. If characters are dropped, a digest keeps the name unique.
fn file_name(text: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "_-.=,%".contains(c);
    if text.len() <= NAME_MAX && text.chars().all(is_safe) {
        return text.to_owned();
    }
    let safe: String = text.chars().filter(|c| is_safe(*c)).take(NAME_MAX).collect();
    format!("{safe}-{:08x}", hash_text(text) >> 32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinct_inputs_get_distinct_folders() {
        let folder = |path: &str, edits: &[(&str, &str)]| {
            let edits = edits.iter().map(|(path, value)| ((*path).to_owned(), (*value).to_owned()));
            scenario_folder(Path::new(path), &edits.collect::<Vec<_>>()).display().to_string()
        };
        assert_eq!(folder("a/b.ron", &[]), "a/b");
        assert_eq!(folder("a/b.ron", &[("network.loss", "5%")]), "a/b/network.loss=5%");
        let with_rules = |text| folder("a/b.ron", &[("--rules ci/shop.ron", text)]);
        assert!(with_rules("Never").starts_with("a/b/rules=shop-"));
        assert!(!with_rules("Never").contains("Never") && with_rules("A") != with_rules("B"));
        let mut all =
            vec![folder("a/b.ron", &[]), folder("/a/b.ron", &[]), folder("../a/b.ron", &[])];
        let long = "x".repeat(300);
        for value in ["[A]", "(A)", "A", "a b", "ab", &long, &long[1..]] {
            all.push(folder("a/b.ron", &[("c", value)]));
        }
        assert!(all.iter().all(|name| name.split('/').all(|part| part.len() <= NAME_MAX + 9)));
        let count = all.len();
        all.sort();
        all.dedup();
        assert_eq!(all.len(), count, "{all:?}");
    }
}
