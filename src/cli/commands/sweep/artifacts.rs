//! Sweep artifacts: a shrunk scenario, its output and its report for each distinct failure.
//!
//! ```text
//!   fingerprint ──smallest seed──▶ shrink ──▶ DIR/path/of/scenario/[variant/]property-shape/
//!                                              scenario.ron · guard.ron · run.txt · report.html · diagrams · files/
//! ```
//!
//! There is one directory per fingerprint, since many seeds may hit the same bug. Its path includes
//! the scenario path, the `--set` and `--vary` values and the fingerprint, so failures never
//! collide. Expected failures are skipped. If shrinking fails, the reason is printed and the sweep
//! continues.

use super::{ScenarioVariant, SweepSession, screen::Screens};
use crate::{
    base::{
        ids::Seed,
        text::{plural::plural, source::EditedText},
    },
    cli::{
        commands::{
            run::{files, report_files},
            shrink::{
                default_runs, fingerprint_file_name, guard_text, scenario_folder, shrink_run,
            },
        },
        support::{
            address::short_address,
            ci::ArtifactFolders,
            file_io,
            lookup::ScenarioIndex,
            panics::{catch_panic, displayed},
            paths::canonical_path,
            shell::shell_path,
        },
    },
    report::{
        diagnosis::{regression, shrunk::format_sizes},
        page::{PageOptions, page},
        screen::{SummaryContext, plain_screen},
    },
    scenario::{load::load, plan::Plan, run::Run},
    search::{
        fingerprint::Fingerprint,
        shrink::{CapturedRun, Nodes, ShrinkResult},
        summary::{program_flags, shell_quote},
        sweep::{SweepResult, WorkerStopReason},
        sweep_stats::FailureSummary,
    },
};
use std::path::{Path, PathBuf};

impl SweepSession<'_> {
    /// Shrinks each distinct unexpected failure, and saves it if `--artifacts` is set. Checks for
    /// an interrupt or the time limit between failures.
    pub(super) fn shrink_all(
        &self,
        case: &ScenarioVariant,
        swept: &SweepResult,
        artifacts: &mut ArtifactFolders,
        screens: &mut Screens<'_>,
    ) -> Result<(), String> {
        let failures = case.head.unexpected(&swept.tally);
        for (index, (fingerprint, failure)) in failures.iter().enumerate() {
            if self.threads.halt_reason() != WorkerStopReason::Done {
                let left = failures.len() - index;
                screens.add_text(&format!(
                    "\nstopped   {left} of {} not shrunk\n",
                    plural(failures.len(), "failure")
                ));
                return Ok(());
            }
            let text = self.shrink_one(case, fingerprint, failure, artifacts)?;
            screens.add_text(&text);
        }
        Ok(())
    }

    fn shrink_one(
        &self,
        case: &ScenarioVariant,
        fingerprint: &Fingerprint,
        failure: &FailureSummary,
        artifacts: &mut ArtifactFolders,
    ) -> Result<String, String> {
        let plan = &case.file.plan;
        let seed = Seed(failure.smallest);
        let edits = [&case.head.sets[..], &case.head.variation].concat();
        let address = short_address(&ScenarioIndex::scan(), &case.file.path, seed, &edits);
        let registry = self.environment.registry;
        match shrink_run(
            registry,
            (plan, seed, address.clone()),
            fingerprint,
            (default_runs(plan), Nodes::Fewest),
        ) {
            Err(why) => {
                let mut text = format!("\nshrunk    {fingerprint}@{seed}: {why}\n");
                // The program may never repeat the failure, but the sweep's tape has it.
                if let Some(folder) = self.artifact_folder(case, fingerprint)
                    && !plan.catalog.traced_program.is_empty()
                {
                    let run = CapturedRun::of(plan, seed, &|function| catch_panic(function));
                    self.save_run(&displayed(run), plan, &address, &folder)?;
                    text += &format!("kept      {}\n", folder.display());
                    artifacts.insert(fingerprint.to_string(), folder);
                }
                Ok(text)
            }
            Ok(shrunk) => {
                let after = format_sizes(shrunk.before, shrunk.draft.size());
                let mut text = format!("\nshrunk    {fingerprint}@{seed}: {after}\n");
                // Without `--shrink`, the sweep's screen has told the story.
                if self.arguments.shrink {
                    text.extend(shrunk.draft.story.iter().skip(3).map(|it| format!("  {it}\n")));
                }
                if let Some(folder) = self.artifact_folder(case, fingerprint) {
                    self.save_shrunk(case, fingerprint, &shrunk, &folder)?;
                    text += &format!("kept      {}\n", folder.display());
                    let guard = guard_text(registry, (plan, seed, address), fingerprint, shrunk)?;
                    let path = folder.join("guard.ron");
                    file_io::write(&path, &guard)?;
                    text += &format!("guard     {}\n", path.display());
                    artifacts.insert(fingerprint.to_string(), folder);
                } else {
                    let keep = shell_quote(&fingerprint.to_string());
                    let flags = program_flags();
                    text += &format!(
                        "guard     splitbrain shrink {address} --keep {keep} --guard{flags}\n"
                    );
                }
                Ok(text)
            }
        }
    }

    /// Returns the directory of a failure, if `--artifacts` is set.
    fn artifact_folder(
        &self,
        case: &ScenarioVariant,
        fingerprint: &Fingerprint,
    ) -> Option<PathBuf> {
        let edits = [&case.head.sets[..], &case.head.variation].concat();
        let scenario = scenario_folder(&canonical_path(&case.file.path), &edits);
        Some(
            self.arguments
                .artifacts
                .as_ref()?
                .join(scenario)
                .join(fingerprint_file_name(fingerprint)),
        )
    }

    fn save_shrunk(
        &self,
        case: &ScenarioVariant,
        fingerprint: &Fingerprint,
        shrunk: &ShrinkResult,
        folder: &Path,
    ) -> Result<(), String> {
        let run = &displayed(shrunk.seen.clone());
        let scenario = regression::scenario_text(&shrunk.draft, &fingerprint.property);
        let address = shell_path(&folder.join(format!("scenario.ron@{}", run.seed)));
        // A user's program can fail to start again, and the original settings are the next best.
        let plan = load(self.environment.registry, &run.name, &EditedText::new(&scenario)).ok();
        self.save_run(run, plan.as_ref().unwrap_or(&case.file.plan), &address, folder)?;
        file_io::write(&folder.join("scenario.ron"), &scenario)
    }

    /// Writes the output and the report of a run, and the files that a traced program's crash has left.
    fn save_run(&self, run: &Run, plan: &Plan, address: &str, folder: &Path) -> Result<(), String> {
        let command = format!("{} run {address}{}", self.environment.program, program_flags());
        let footer =
            SummaryContext { expected: None, reproduce: command.clone(), reports: Vec::new() };
        let page = page(run, plan, &PageOptions { command, ..PageOptions::default() });
        let mut texts = report_files(run, plan, page);
        texts.push(("run.txt".to_owned(), plain_screen(run, &footer)));
        for (file, text) in texts {
            file_io::write(&folder.join(file), &text)?;
        }
        if !plan.catalog.traced_program.is_empty() {
            files::write(files::after_crashes(run, plan), run, folder)?;
        }
        Ok(())
    }
}
