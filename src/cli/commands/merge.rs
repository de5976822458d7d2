//! `merge`: combines the separately run shards of a sweep into one result.
//!
//! ```text
//!   part1.jsonl part2.jsonl part3.jsonl ──▶ the output of the complete sweep
//! ```
//!
//! Shards with different scenario texts, seeds or minor versions are rejected. So are duplicate
//! blocks, and a mix of shards with and without `--postgres`.
//!
//! With the sweep's `--program` and `--postgres`, the output is byte-identical to that of a single
//! sweep, in every format. Missing or stopped shards are reported: a failure still counts, but
//! without one the result is inconclusive.

use super::sweep::{add_coverage, guards::warn_of_skipped_runs, screen::Screens, verdict_code};
use crate::{
    cli::{
        Format,
        prelude::*,
        support::{
            ci::{
                ArtifactFolders, CiCase, CiOutcome, CiSuite, line_of, reload_plan,
                render_failing_seed,
            },
            file_io,
            panics::catch_panic,
            summary::{Summary, variant_name},
        },
    },
    scenario::accounting::Account,
    search::{
        lines::{block_lines, end_line, header_line},
        merge::{self, MergedFiles, MergedSweep},
        sweep_account::{self, UnknownBlocks},
        sweep_stats::SweepStats,
    },
};
use std::path::PathBuf;

const UNREACHED: &str = "no shard reached this scenario";

/// Arguments of `merge`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Output of `sweep --partition … --format jsonl`, one file per shard.
    #[arg(required = true, value_name = "FILE")]
    paths: Vec<PathBuf>,

    /// Write a JUnit report.
    #[arg(long, value_name = "FILE", help_heading = "Pipelines")]
    pub(crate) junit: Option<PathBuf>,

    /// Print each scenario in full: every property's counts, the checksum and a system's coverage.
    #[arg(long, short)]
    verbose: bool,
}

pub(crate) fn merge(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let mut files = Vec::new();
    for path in &arguments.paths {
        match file_io::read(path) {
            Ok(text) => files.push((path.display().to_string(), text)),
            Err(error) => return environment.usage_error(&error),
        }
    }
    let MergedFiles { sweeps: merged, unreached, uses_server, versions } =
        match merge::merge(&files) {
            Ok(merged) => merged,
            Err(error) => return environment.usage_error(&error),
        };
    if versions.len() > 1 {
        let versions: Vec<&str> = versions.iter().map(String::as_str).collect();
        environment.eprint(&format!(
            "note: the shards come from splitbrain {}, whose models may differ; run every shard with \
             the same version\n",
            versions.join(" and ")
        ));
    }
    // On the built-in database, a seed of such a sweep could give another run.
    let lacks_server = uses_server && environment.registry.server().is_none();
    if lacks_server {
        environment.eprint("note: the shards ran with --postgres; add it here to get stories and complete commands\n");
    }

    let mut code = Code::AsExpected;
    let mut screens = Screens::new(environment, merged.len() + unreached.len(), arguments.verbose);
    let mut suites = Vec::new();
    let mut summary = Summary::default();
    let later = merged.iter().skip(1).map(|sweep| variant_name(&sweep.head));
    let later: Vec<String> = later.chain(unreached.iter().cloned()).collect();
    for (index, sweep) in merged.iter().enumerate() {
        if environment.format == Format::Jsonl {
            let followed_by = if index == 0 { &later[..] } else { &[] };
            environment.print(&header_line(&sweep.head, followed_by, uses_server));
            print_results(environment, sweep);
        }
        for missing in &sweep.missing {
            environment.eprint(&format!("note: {}: {missing}\n", sweep.head.scenario));
        }
        warn_of_skipped_runs(environment, &sweep.head, sweep.swept.coverage.guard.as_ref());
        // With the scenario, the reports would run the failing seed again.
        let can_rerun = !lacks_server && !sweep.swept.tally.has_hang();
        let plan = if can_rerun { reload_plan(environment, &sweep.head) } else { None };
        let mut account = account(plan.as_ref(), sweep);
        add_coverage(&mut account, (&sweep.head, &sweep.swept), plan.as_ref());
        screens.add(plan.as_ref(), (&sweep.head, &sweep.swept), &account);
        let sweep_code = verdict_code(&sweep.head, &sweep.swept);
        summary.add_sweep(&sweep.head, &sweep.swept, sweep_code);
        code = code.most_severe(sweep_code);
        if arguments.junit.is_some() || environment.annotates {
            suites.push(ci_suite(plan.as_ref(), sweep).with_account(&account));
        }
    }
    for name in unreached {
        environment.eprint(&format!("note: {name}: {UNREACHED}\n"));
        suites.push(unreached_suite(&name));
        summary.add(name, Code::Inconclusive, UNREACHED.to_owned());
        code = code.most_severe(Code::Inconclusive);
    }
    screens.finish(&summary);
    environment.ci.add(suites);
    code
}

/// Accounts for a merged sweep. Without its scenario, only the statistics are available.
fn account(plan: Option<&Plan>, MergedSweep { head, swept, blocks, .. }: &MergedSweep) -> Account {
    let Some(plan) = plan else { return sweep_account::of_statistics(head, &swept.tally) };
    let mut unknown = UnknownBlocks::default();
    blocks.iter().for_each(|(block, tally)| unknown.add(*block, tally));
    sweep_account::of_sweep(plan, (head, swept), &unknown, &|work| catch_panic(work))
}

/// Builds the CI test suite of a merged sweep. Includes traces if the local scenario file is
/// unchanged.
fn ci_suite(plan: Option<&Plan>, MergedSweep { head, swept, .. }: &MergedSweep) -> CiSuite {
    let lines = |property: &str| plan.map_or(1, |plan| line_of(plan, property));
    let render_seed = |seed, property: &str| {
        plan.map_or_else(String::new, |plan| render_failing_seed(plan, head, seed, property))
    };
    CiSuite::from_sweep(head, swept, &lines, &render_seed, &ArtifactFolders::new())
}

/// Builds the CI test suite of a sweep that never started.
fn unreached_suite(name: &str) -> CiSuite {
    let outcome = CiOutcome::Undecided(UNREACHED.to_owned());
    CiSuite::without_seeds(name, vec![CiCase { name: "expectation".to_owned(), line: 1, outcome }])
}

fn print_results(environment: &Environment<'_>, MergedSweep { blocks, swept, .. }: &MergedSweep) {
    let mut sum = SweepStats::default();
    for (block, tally) in blocks {
        environment.print(&block_lines(*block, tally));
        sum.add(tally.clone());
    }
    environment.print(&end_line(swept.ending, blocks.len() as u64, sum, &swept.coverage));
}
