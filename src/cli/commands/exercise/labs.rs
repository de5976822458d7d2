//! `exercise grade --lab`: runs each submission's program in each scenario of a lab.
//!
//! ```text
//!   submissions × scenarios ──threads──▶ one child each, in the submission's folder
//!       a violation, an exception or an invalid reply ──▶ failed
//!       a timeout, or a child that cannot be started ───▶ not graded, with the reason
//! ```
//!
//! An endless loop and an overloaded machine look alike, so a timeout is never a verdict. It earns
//! no points, appears in every format, and changes the exit code.

use super::{
    ExerciseContext,
    grading::{GradeArguments, Gradebook, write_partial_grades},
    submissions,
};
use crate::{
    cli::{
        exit::Code,
        support::{panics::catch_panic, program::ProgramLauncher},
    },
    linux::support::waiting::is_interrupted,
    protocols::blocks::program::with_fresh_child,
    scenario::registry::Registry,
    search::{
        block::PanicCatcher,
        sweep::{JobExecutor as _, JobFn},
    },
    teaching::course::{
        grade::ExerciseGrade,
        lab,
        load::Exercise,
        model::Part,
        roster::SubmissionGrade,
        verify::{PartOutcome, PartReport, not_graded, unreadable},
    },
};
use std::{
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::Arc,
};

/// A student's name and the folder of the program, or the reason why it cannot be graded.
type Submission = (String, Result<PathBuf, String>);

impl ExerciseContext<'_> {
    /// Grades a lab. After an interrupt, returns the partial results.
    pub(super) fn grade_lab<'l>(
        &'l self,
        arguments: &GradeArguments,
        lab: &'l Exercise,
    ) -> Result<Gradebook<'l>, Code> {
        let usage_error = |error: &str| self.environment.usage_error(error);
        let launcher = self.launcher.ok_or_else(|| {
            usage_error("--lab needs the command of a submission: add --program 'python3 node.py'")
        })?;
        arguments.check_minimum(lab.points()).map_err(|error| usage_error(&error))?;
        let root = self.arguments.desk.as_deref().unwrap_or(Path::new("."));
        let (submissions, is_class) = find_submissions(root, launcher, arguments.each)
            .map_err(|error| usage_error(&error))?;
        let rows = submissions.iter().map(|(name, folder)| SubmissionGrade {
            name: name.clone(),
            folder_error: folder.as_ref().err().cloned(),
            exercises: vec![ExerciseGrade::open(lab)],
        });
        let mut book = Gradebook::new(self.course, rows.collect(), is_class);
        write_partial_grades(arguments, &book);
        let parts: Vec<Part<'_>> = lab.file.parts().collect();
        let grader = Grader { registry: self.environment.registry, launcher, lab };
        let seeds = arguments.seeds;
        let make_worker = || -> JobFn<'_, PartReport> {
            Box::new(|job| {
                let part = parts[job as usize % parts.len()];
                match &submissions[job as usize / parts.len()].1 {
                    Ok(folder) => grader.grade(folder, part, seeds),
                    Err(error) => unreadable(part, error),
                }
            })
        };
        let mut record = |job: u64, report: PartReport| {
            if is_interrupted() {
                return ControlFlow::Break(());
            }
            let row = job as usize / parts.len();
            let nth = job as usize % parts.len();
            book.rows[row].exercises[0].parts[nth] = [report.clone(), report];
            write_partial_grades(arguments, &book);
            ControlFlow::Continue(())
        };
        self.threads().run((submissions.len() * parts.len()) as u64, &make_worker, &mut record);
        Ok(book)
    }
}

struct Grader<'a> {
    registry: &'a Registry,
    launcher: &'a ProgramLauncher,
    lab: &'a Exercise,
}

impl Grader<'_> {
    /// Runs the program in `folder` in one scenario. Its child has ended when this returns.
    fn grade(&self, folder: &Path, part: Part<'_>, seeds: Option<u64>) -> PartReport {
        let launcher = Arc::new(self.launcher.isolated_in(folder));
        let registry = self.registry.with_launcher(launcher.clone());
        let catch: &PanicCatcher = &|function| catch_panic(function);
        let check = || with_fresh_child(|| lab::check(&registry, catch, self.lab, part, seeds));
        // Loading is outside any run, and unwinds on Ctrl-C.
        let mut report = match catch_panic(check) {
            Ok(report) => report,
            Err(panic) => return not_graded(part, &panic, None),
        };
        let is_aborted = launcher.is_aborted();
        let error = launcher.finish().map(lab::summary);
        match (error, report.found.first_mut()) {
            (Some(error), Some(result)) if is_aborted => result.says = error,
            // Output after the last reply is found only when the child ends.
            (Some(error), None) if report.outcome == PartOutcome::Passed => {
                report = unreadable(part, &error);
            }
            _ => {}
        }
        if launcher.host_failure().is_none() {
            return report;
        }
        let seed = report.first_broken().and_then(|(result, _)| result.seed);
        not_graded(part, &report.reason(), seed)
    }
}

/// Returns the submissions in `root`, and whether they are a class. A submission is recognized by a
/// file that the program's command names.
fn find_submissions(
    root: &Path,
    launcher: &ProgramLauncher,
    each: bool,
) -> Result<(Vec<Submission>, bool), String> {
    let name = super::Workspace::open_submission(root)?.name();
    let has_program = |folder: &Path| launcher.names_file_in(folder);
    let entries = submissions::entries(root);
    if each && entries.is_empty() {
        return Err(format!("{} has no subfolders", root.display()));
    }
    let with_program =
        || entries.iter().filter(|(_, path)| !programs_in(path, launcher).is_empty());
    let is_class = each || 2 <= with_program().count();
    // Guessing would drop students from the grades unnoticed.
    let doubt = match with_program().next() {
        Some(_) if is_class && has_program(root) => Some("it and its subfolders have".to_owned()),
        Some((only, _)) if !is_class && !has_program(root) && 1 < entries.len() => {
            Some(format!("of its {} subfolders, only `{only}` has", entries.len()))
        }
        _ => None,
    };
    if let Some(doubt) = doubt.filter(|_| !each) {
        return Err(format!(
            "{} can be one submission or a class, because {doubt} the program: add --each to grade \
             every subfolder, or name the program's folder with --in",
            root.display()
        ));
    }
    let locate = |folder: &Path| match &programs_in(folder, launcher)[..] {
        _ if folder.is_file() => Err(submissions::ARCHIVE_MESSAGE.to_owned()),
        [] => Ok(folder.to_owned()),
        [only] => Ok(only.clone()),
        [one, other, ..] => Err(format!(
            "both {} and {} have the program: remove one",
            one.display(),
            other.display()
        )),
    };
    if !is_class {
        let folder = with_program().next().filter(|_| !has_program(root));
        return Ok((vec![(name, locate(folder.map_or(root, |(_, path)| path)))], false));
    }
    Ok((entries.iter().map(|(name, path)| (name.clone(), locate(path))).collect(), true))
}

/// Returns the folder if it has the program, or else those of its subfolders that have it, as after
/// unpacking an archive.
fn programs_in(folder: &Path, launcher: &ProgramLauncher) -> Vec<PathBuf> {
    if launcher.names_file_in(folder) {
        return vec![folder.to_owned()];
    }
    let nested = submissions::entries(folder).into_iter().map(|(_, path)| path);
    nested.filter(|path| launcher.names_file_in(path)).collect()
}
