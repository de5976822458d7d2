//! `exercise`: sets up, verifies and grades the course's exercises.
//!
//! ```text
//!   student   init ──▶ list ──▶ verify · watch ◀──▶ hint · reset
//!   teacher   grade ──▶ points, JSON, CSV, JUnit, Gradescope      audit ──▶ are the exercises sound?
//! ```
//!
//! The exercises are built in, or a teacher's own; `source` decides which. Students work in the
//! directory created by `init`, where a progress file records solved exercises and hints read.
//! Grading ignores that file.

mod grading;
mod labs;
mod minimum;
mod output;
mod source;
mod submissions;
mod watch;
mod workspace;

use self::{
    source::Source,
    workspace::{Progress, Workspace},
};
use crate::{
    base::text::plural::plural,
    base::text::{diagnostic::suggest, wrap::paragraph},
    cli::{
        Format,
        prelude::*,
        support::{
            panics::catch_panic,
            program::ProgramLauncher,
            shell::shell_path,
            threads::{ThreadPool, thread_count},
        },
    },
    linux::support::waiting::INTERRUPTED,
    search::block::PanicCatcher,
    teaching::course::{
        assess::assess,
        handout::HANDOUT_FILE,
        load::{Course, DEFINITION_FILE, Exercise},
        trial::RunEnvironment,
        verify::{PartOutcome, PartReport, RejectionReason, VerifyError, counterexample_trace},
    },
};
use clap::Subcommand;
use std::path::{Path, PathBuf};

/// Arguments of `exercise`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    what: Action,

    /// Load the exercises from this folder or `handout.json` instead of using the built-in ones.
    #[arg(long, global = true, value_name = "FOLDER")]
    course: Option<PathBuf>,

    /// Folder with the student's files; defaults to the current folder or `course`.
    #[arg(long = "in", global = true, value_name = "FOLDER")]
    desk: Option<PathBuf>,

    /// Number of threads; defaults to one per core.
    #[arg(short, long, global = true, value_name = "THREADS", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
}

impl Arguments {
    /// Returns whether the command accepts `--program`.
    pub(crate) fn runs_program(&self) -> bool {
        matches!(&self.what, Action::Grade(grade) if grade.lab.is_some())
    }
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Write the files of all exercises into a folder.
    Init {
        /// The folder to write.
        #[arg(default_value = "course")]
        folder: PathBuf,
    },
    /// List the exercises and your progress.
    List,
    /// Check an exercise; by default the next unsolved one.
    Verify(ExerciseSelector),
    /// Show the next hint.
    Hint(ExerciseSelector),
    /// Check an exercise again whenever one of its files is saved.
    Watch(ExerciseSelector),
    /// Restore the original files of an exercise; yours are kept as `.bak`.
    Reset(ExerciseSelector),
    /// Grade a submission, or a folder with one subfolder per submission.
    Grade(grading::GradeArguments),
    /// Test the exercises: starter files fail, solutions pass, typical wrong answers fail.
    Audit(grading::AuditArguments),
}

#[derive(Clone, Debug, clap::Args)]
struct ExerciseSelector {
    /// The exercise's number or name.
    exercise: Option<String>,
}

pub(crate) fn exercise(
    environment: &Environment<'_>,
    arguments: &Arguments,
    launcher: Option<&ProgramLauncher>,
) -> Code {
    let (course, source) = match source::load(environment, arguments) {
        Ok(loaded) => loaded,
        Err(code) => return code,
    };
    let context = ExerciseContext { environment, arguments, course: &course, source, launcher };
    match &arguments.what {
        Action::Init { folder } => context.init(folder),
        Action::List => context.list(),
        Action::Verify(selector) => context.with_exercise(selector, ExerciseContext::verify),
        Action::Hint(selector) => context.with_exercise(selector, ExerciseContext::hint),
        Action::Watch(selector) => context.with_exercise(selector, ExerciseContext::watch),
        Action::Reset(selector) => context.with_exercise(selector, ExerciseContext::reset),
        Action::Grade(grade) => context.grade(grade),
        Action::Audit(audit) => context.audit(audit),
    }
}

/// The context shared by the `exercise` subcommands.
struct ExerciseContext<'a> {
    environment: &'a Environment<'a>,
    arguments: &'a Arguments,
    course: &'a Course,
    source: Source,
    launcher: Option<&'a ProgramLauncher>,
}

impl<'a> ExerciseContext<'a> {
    fn threads(&self) -> ThreadPool<'static> {
        let count = thread_count(self.arguments.jobs);
        let interrupted = &INTERRUPTED;
        ThreadPool { count, deadline: None, jobs_min: 0, interrupted }
    }

    fn bench<'b>(&'b self, threads: &'b ThreadPool<'b>) -> RunEnvironment<'b> {
        let catch: &PanicCatcher = &|function| catch_panic(function);
        RunEnvironment { registry: self.environment.registry, workers: threads, catch }
    }

    fn workspace(&self) -> Result<Workspace, Code> {
        Workspace::find(self.arguments.desk.as_deref(), self.course)
            .map_err(|error| self.environment.usage_error(&error))
    }

    /// Returns the named exercise, or by default the first unsolved one.
    fn select_exercise(
        &self,
        selector: &ExerciseSelector,
        progress: &Progress,
    ) -> Result<&'a Exercise, Code> {
        let exercises = &self.course.exercises;
        if let Some(name) = &selector.exercise {
            return self
                .course
                .find(name.trim_end_matches('/'))
                .ok_or_else(|| self.report_unknown(name));
        }
        let unsolved = exercises.iter().find(|exercise| !progress.is_solved(&exercise.id));
        unsolved.or(exercises.last()).ok_or(Code::NothingToRun)
    }

    fn report_unknown(&self, name: &str) -> Code {
        let planned = self.course.to_come.iter();
        let mut planned = planned.filter(|one| one.id == name || one.number.to_string() == name);
        if let Some(one) = planned.next() {
            let message =
                format!("{} is planned but not available yet; it requires {}", one.id, one.needs);
            return self.environment.usage_error(&message);
        }
        let names: Vec<&str> = self.course.exercises.iter().map(|one| one.id.as_str()).collect();
        let near = suggest(name, names.iter().copied())
            .map_or_else(String::new, |near| format!(", did you mean `{near}`?"));
        let names = names.join(", ");
        self.environment
            .usage_error(&format!("unknown exercise `{name}`{near}\nexercises: {names}"))
    }

    fn with_exercise(
        &self,
        selector: &ExerciseSelector,
        act: fn(&Self, &Workspace, &Exercise) -> Code,
    ) -> Code {
        let workspace = match self.workspace() {
            Ok(workspace) => workspace,
            Err(code) => return code,
        };
        match self.select_exercise(selector, &workspace.progress()) {
            Ok(exercise) => act(self, &workspace, exercise),
            Err(code) => code,
        }
    }

    /// Names the files that a teacher may not mean to hand out: extra ones, and outdated copies.
    fn review_handed_files(&self, folder: &Path) {
        for exercise in &self.course.exercises {
            for (name, text) in &exercise.files {
                let path = folder.join(exercise.path(name));
                let shown = shell_path(&path);
                if name != "task.md" && exercise.file.parts().all(|part| part.file() != name) {
                    self.environment.eprint(&format!("note: students also get {shown}\n"));
                }
                if std::fs::read(&path).is_ok_and(|copy| copy != text.as_bytes()) {
                    self.environment.eprint(&format!(
                        "warning: {shown} differs from your course; delete it and run `init` again\n"
                    ));
                }
            }
        }
    }

    fn init(&self, folder: &Path) -> Code {
        match self.source.write_handout(self.course, folder) {
            Ok(true) => self.environment.print(&format!(
                "wrote {}, which checks answers and has no solutions\n",
                shell_path(&folder.join(HANDOUT_FILE))
            )),
            Ok(false) => {}
            Err(error) => return self.environment.usage_error(&error),
        }

        if matches!(self.source, Source::Folder(_)) {
            self.review_handed_files(folder);
        }
        let definitions = self.course.exercises.iter().map(|one| one.path(DEFINITION_FILE));
        if let Some(path) = definitions.map(|name| folder.join(name)).find(|path| path.exists()) {
            self.environment.eprint(&format!(
                "warning: {} has the solution; give `init` a new folder to hand out\n",
                path.display()
            ));
        }

        match workspace::write_new(folder, &self.course.starter_files()) {
            Ok(0) => self.environment.print("all exercise files already exist; none was changed\n"),
            Ok(written) => {
                let path = shell_path(folder);
                let first = self.course.exercises.first().map_or("", |one| one.folder.as_str());
                self.environment.print(&format!(
                    "wrote {written} files of {} to {path}\n\
                     next  cd {path} && splitbrain exercise watch\n      \
                     then open {first}/task.md in your editor\n",
                    plural(self.course.exercises.len(), "exercise")
                ));
            }
            Err(error) => return self.environment.usage_error(&error),
        }
        Code::AsExpected
    }

    fn list(&self) -> Code {
        let workspace = Workspace::find(self.arguments.desk.as_deref(), self.course).ok();
        let progress = workspace.map(|workspace| workspace.progress()).unwrap_or_default();
        self.environment.print(&match self.environment.format {
            Format::Human => output::list(self.course, &progress),
            Format::Json | Format::Jsonl => {
                format!("{}\n", output::list_json(self.course, &progress))
            }
        });
        Code::AsExpected
    }

    fn hint(&self, workspace: &Workspace, exercise: &Exercise) -> Code {
        let hints = &exercise.file.hints;
        let progress = workspace.progress();
        let seen = progress.hints_read(&exercise.id);
        let revealed = (seen + 1).min(hints.len());
        for (index, hint) in hints.iter().take(revealed).enumerate() {
            let text = paragraph(hint, "  ");
            let number = index + 1;
            self.environment.print(&format!("hint {number} of {}\n{text}\n", hints.len()));
        }
        if seen >= hints.len() {
            self.environment.print("there are no more hints\n");
        }
        self.update_progress(workspace, |progress| progress.set_hints_read(&exercise.id, revealed))
            .1
    }

    fn reset(&self, workspace: &Workspace, exercise: &Exercise) -> Code {
        match workspace.reset(exercise) {
            Ok(lines) => {
                for line in lines {
                    self.environment.print(&format!("{line}\n"));
                }
                self.update_progress(workspace, |progress| progress.reopen(&exercise.id)).1
            }
            Err(error) => self.environment.usage_error(&error),
        }
    }

    /// Updates the progress file. A write failure only prints a warning.
    fn update_progress(
        &self,
        workspace: &Workspace,
        change: impl Fn(&mut Progress),
    ) -> (Progress, Code) {
        match workspace.update_progress(&change) {
            Ok(progress) => (progress, Code::AsExpected),
            Err(error) => {
                let mut progress = workspace.progress();
                change(&mut progress);
                self.environment.eprint(&format!("note: your progress was not saved: {error}\n"));
                (progress, Code::AsExpected)
            }
        }
    }

    fn verify(&self, workspace: &Workspace, exercise: &Exercise) -> Code {
        let (reports, texts) = match self.verify_parts(workspace, exercise) {
            Ok(results) => results,
            Err(code) => return code,
        };
        let is_solved = reports.iter().all(|report| report.outcome == PartOutcome::Passed);
        let (progress, code) = if is_solved {
            self.update_progress(workspace, |progress| progress.mark_solved(&exercise.id))
        } else {
            (workspace.progress(), Code::AsExpected)
        };
        match self.environment.format {
            Format::Human => self.print_results(workspace, exercise, &reports, &texts, &progress),
            Format::Json | Format::Jsonl => {
                let object = output::verify_json(exercise, &reports);
                self.environment.print(&format!("{object}\n"));
            }
        }
        reports.iter().map(exit_code).fold(code, Code::most_severe)
    }

    fn print_results(
        &self,
        workspace: &Workspace,
        exercise: &Exercise,
        reports: &[PartReport],
        texts: &[String],
        progress: &Progress,
    ) {
        self.environment.print(&output::title(exercise));
        for (index, (report, text)) in reports.iter().zip(texts).enumerate() {
            let path = workspace.path(exercise, &report.file);
            self.environment.print(&output::report(report, &path));
            if let Some(RejectionReason::Mistakes(error)) = &report.refusal {
                self.environment.report_load_error(&path.display().to_string(), error);
            }
            if report.outcome != PartOutcome::Passed {
                let trace = self.failing_trace(text, report);
                self.environment.print(&output::indent_trace(&trace));
                self.environment.print(&output::remaining_parts(&reports[index + 1..]));
                let hints_read = progress.hints_read(&exercise.id);
                return self.environment.print(&output::next_hint(exercise, hints_read));
            }
        }
        let next_unsolved = self.course.exercises.iter().find(|one| !progress.is_solved(&one.id));
        self.environment.print(&output::solved(exercise, next_unsolved));
    }

    /// Returns the formatted trace of the first failing seed.
    fn failing_trace(&self, text: &str, report: &PartReport) -> Vec<String> {
        let threads = self.threads();
        counterexample_trace(&self.bench(&threads), text, report)
    }

    /// Verifies each part of an exercise. Returns the reports and the student's file contents.
    fn verify_parts(
        &self,
        workspace: &Workspace,
        exercise: &Exercise,
    ) -> Result<(Vec<PartReport>, Vec<String>), Code> {
        let threads = self.threads();
        let mut reports = Vec::new();
        let mut texts = Vec::new();
        for part in exercise.file.parts() {
            let text = workspace.read_file(exercise, part.file());
            let text = text.map_err(|error| self.environment.usage_error(&error))?;
            let report = assess(&self.bench(&threads), exercise, part, &text, None);
            reports.push(report.map_err(|error| self.report_error(exercise, error))?);
            texts.push(text);
        }
        Ok((reports, texts))
    }

    fn report_error(&self, exercise: &Exercise, trouble: VerifyError) -> Code {
        match trouble {
            VerifyError::Interrupted => {
                let id = &exercise.id;
                self.environment.eprint(&format!("interrupted before {id} was checked\n"));
                Code::Interrupted
            }
            VerifyError::Exercise(error) => {
                let name = format!("{}/exercise.ron", exercise.folder);
                self.environment.eprint("the definition of the exercise is invalid:\n");
                self.environment.report_load_error(&name, &error)
            }
        }
    }
}

/// Maps the outcome of an exercise part to an exit code.
fn exit_code(report: &PartReport) -> Code {
    match report.outcome {
        PartOutcome::Passed => Code::AsExpected,
        PartOutcome::Failed => Code::NotAsExpected,
        PartOutcome::Inconclusive => Code::Inconclusive,
        PartOutcome::Refused => Code::Usage,
    }
}
