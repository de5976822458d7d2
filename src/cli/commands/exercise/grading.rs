//! `exercise grade` and `exercise audit`: the subcommands for teachers.
//!
//! ```text
//!   grade  submissions × exercises ──assess──▶ points, files
//!   audit  the exercises ──▶ starter files fail, solutions pass, typical wrong answers fail
//! ```
//!
//! `grade` exits with 0 if every part is graded, and `--min-score` is met. A missing file is
//! graded as the unchanged starter file. An unreadable file scores zero, with the reason. In a folder
//! of submissions, an error in one submission does not stop the others. `labs` grades programs.
//!
//! If requested, the Gradescope file is written even when grading fails, since it is the student's
//! only feedback. It is written before the first exercise and after each one, because an autograder
//! may be killed on timeout. Remaining parts are marked as ungraded.

use super::{
    ExerciseContext,
    minimum::MinimumScore,
    source::{self, Source},
    submissions::{self, Submission},
    workspace::Workspace,
};
use crate::{
    base::text::sanitize::sanitize,
    cli::{Format, commands::new::Lab, exit::Code, support::file_io},
    linux::support::waiting::is_interrupted,
    teaching::course::{
        assess::{REFERENCE_SEED_COUNT, assess},
        audit::{audit, audit_course},
        grade::{
            ExerciseGrade, as_gradescope, as_json, as_junit, part_grade, reproduce_command, total,
            without_grade,
        },
        load::{Course, Exercise},
        model::Part,
        roster::{self, SubmissionGrade},
        verify::{PartReport, Seeds, VerifyError, unreadable},
    },
};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

#[derive(Debug, clap::Args)]
pub(super) struct GradeArguments {
    /// Exercises to grade; defaults to all.
    exercises: Vec<String>,

    /// Grade a programming lab instead, by running `--program` in the folder of each submission.
    #[arg(long, value_name = "LAB", conflicts_with_all = ["exercises", "salt"])]
    pub(super) lab: Option<Lab>,

    /// Grade each subfolder of `--in` as a submission; automatic if two or more have exercise files.
    #[arg(long)]
    pub(super) each: bool,

    /// Text that selects the salted seeds, which detect answers tuned to the seeds of `verify`.
    #[arg(long, default_value = "splitbrain")]
    salt: String,

    /// Number of salted seeds, by default 200; with `--lab`, of seeds per scenario, by default
    /// those in its `grading.json`.
    #[arg(long, value_name = "N", value_parser = crate::cli::support::shell::count_within::<u64>(1..=u64::MAX))]
    pub(super) seeds: Option<u64>,

    /// Exit with 1 if a submission scores less than this: `15` points, or `80%`.
    #[arg(long, value_name = "SCORE")]
    min_score: Option<MinimumScore>,

    /// Write the grade to this file as JSON.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,

    /// Write the grades to this file as CSV, with one row per submission.
    #[arg(long, value_name = "FILE")]
    csv: Option<PathBuf>,

    /// Write the grade to this file as a JUnit report.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,

    /// Write the grade to this file in the format of Gradescope's `results.json`.
    #[arg(long, value_name = "FILE")]
    gradescope: Option<PathBuf>,
}

impl GradeArguments {
    /// Fails if `--min-score` exceeds full marks.
    pub(super) fn check_minimum(&self, points_max: u32) -> Result<(), String> {
        self.min_score.map_or(Ok(()), |minimum| minimum.check_reachable(points_max))
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct AuditArguments {
    /// Exercises to audit; defaults to all.
    exercises: Vec<String>,

    /// Number of salted seeds that a solution must pass.
    #[arg(long, value_name = "N", default_value = "1000", value_parser = crate::cli::support::shell::count_within::<u64>(1..=u64::MAX))]
    seeds: u64,

    /// Text that selects the salted seeds.
    #[arg(long, default_value = "audit")]
    salt: String,

    /// Also list passed tests.
    #[arg(long, short)]
    verbose: bool,
}

/// The state of one `grade` command.
pub(super) struct Gradebook<'a> {
    course: &'a Course,
    /// One row per submission; exactly one unless `is_class`.
    pub(super) rows: Vec<SubmissionGrade<'a>>,
    is_class: bool,
    /// Reports by exercise folder, file name and contents, because many students submit equal files.
    reports: BTreeMap<[String; 3], PartReport>,
}

impl<'a> Gradebook<'a> {
    pub(super) fn new(course: &'a Course, rows: Vec<SubmissionGrade<'a>>, is_class: bool) -> Self {
        Self { course, rows, is_class, reports: BTreeMap::new() }
    }

    /// Names each part that is not graded, with the reason.
    fn ungraded_parts(&self) -> String {
        let mut text = String::new();
        for row in &self.rows {
            let parts = row.exercises.iter().flat_map(|graded| &graded.parts);
            for [report, _] in parts.filter(|[report, _]| report.is_open()) {
                text += &sanitize(&format!("{}: {}: {}", row.name, report.file, report.reason()));
                text.push('\n');
            }
        }
        text
    }

    /// Returns the grades of the only submission, unless this is a class.
    fn single(&self) -> Option<&[ExerciseGrade<'_>]> {
        self.rows.first().filter(|_| !self.is_class).map(|row| &row.exercises[..])
    }

    fn screen(&self, format: Format) -> String {
        match format {
            Format::Human => self.single().map_or_else(|| roster::table(&self.rows), format_grades),
            Format::Jsonl if self.is_class => {
                self.rows.iter().map(|row| row.json(self.course).to_string() + "\n").collect()
            }
            Format::Json | Format::Jsonl => format!("{}\n", self.json()),
        }
    }

    fn json(&self) -> Value {
        let class = || roster::json(self.course, &self.rows);
        self.single().map_or_else(class, |graded| as_json(self.course, graded))
    }

    fn junit(&self) -> String {
        let class = || roster::junit(self.course, &self.rows);
        self.single().map_or_else(class, |graded| as_junit(self.course, graded))
    }

    fn gradescope(&self) -> String {
        let results = self.single().map_or_else(|| roster::gradescope(&self.rows), as_gradescope);
        format!("{results:#}\n")
    }
}

impl ExerciseContext<'_> {
    fn select_exercises(&self, names: &[String]) -> Result<Vec<&Exercise>, Code> {
        if names.is_empty() {
            return Ok(self.course.exercises.iter().collect());
        }
        let find = |name: &String| self.course.find(name).ok_or_else(|| self.report_unknown(name));
        names.iter().map(find).collect()
    }

    pub(super) fn grade(&self, arguments: &GradeArguments) -> Code {
        let lab = arguments.lab.map(Lab::exercise);
        let book = match &lab {
            Some(lab) => self.grade_lab(arguments, lab),
            None => self.grade_submissions(arguments),
        };
        let book = match book {
            Ok(book) => book,
            Err(code) => return self.write_grading_failure(arguments, code),
        };
        let graded = book.rows.iter().flat_map(|row| &row.exercises);
        let ungraded: usize = graded.clone().map(ExerciseGrade::open_parts).sum();
        let all: usize = graded.map(|one| one.parts.len()).sum();
        let mut code = Code::AsExpected;
        self.environment.print(&book.screen(self.environment.format));
        if ungraded > 0 && is_interrupted() {
            code = Code::Interrupted;
            let done = all - ungraded;
            self.environment.eprint(&format!("interrupted: {done} of {all} parts are graded\n"));
        } else if ungraded > 0 {
            code = Code::Inconclusive;
            self.environment.eprint(&format!(
                "{}{ungraded} of {all} parts are not graded and earn no points: grade again with a \
                 longer --program-timeout or -j 1; a timeout that repeats is probably an endless loop\n",
                book.ungraded_parts()
            ));
        } else if let Some(minimum) = arguments.min_score {
            for line in book.rows.iter().filter_map(|row| minimum.shortfall(row)) {
                code = Code::NotAsExpected;
                self.environment.eprint(&line);
            }
        }
        let files = [
            (&arguments.gradescope, book.gradescope()),
            (&arguments.json, format!("{:#}\n", book.json())),
            (&arguments.junit, book.junit()),
            (&arguments.csv, roster::csv(&book.rows)),
        ];
        for (path, text) in files {
            if let Some(path) = path
                && let Err(error) = file_io::write(path, &text)
            {
                code = code.or_secondary(self.environment.usage_error(&error));
            }
        }
        code
    }

    /// Writes a Gradescope file that reports that grading failed.
    fn write_grading_failure(&self, arguments: &GradeArguments, code: Code) -> Code {
        let Some(path) = &arguments.gradescope else { return code };
        let why = "grading failed; see the autograder's log for the cause";
        match file_io::write(path, &format!("{:#}\n", without_grade(why))) {
            Ok(()) => code,
            Err(error) => code.or_secondary(self.environment.usage_error(&error)),
        }
    }

    /// Returns the submissions to grade, and whether they are a class.
    fn find_submissions(
        &self,
        arguments: &GradeArguments,
    ) -> Result<(Vec<Submission>, bool), Code> {
        let usage_error = |error: &str| self.environment.usage_error(error);
        if matches!(self.source, Source::BuiltIn) {
            source::require_built_in(self.arguments.desk.as_deref(), self.course)
                .map_err(|error| usage_error(&error))?;
        }

        let workspace = match &self.arguments.desk {
            Some(root) => {
                let workspace =
                    Workspace::open_submission(root).map_err(|error| usage_error(&error))?;
                let found = submissions::list(root, self.course);
                if arguments.each && found.is_empty() {
                    return Err(usage_error(&format!("{} has no subfolders", root.display())));
                }
                if arguments.each || submissions::is_class(root, self.course, &found) {
                    return Ok((found, true));
                }
                workspace
            }
            None if arguments.each => return Err(usage_error("--each requires --in FOLDER")),
            None => self.workspace()?,
        };
        Ok((vec![Submission { name: workspace.name(), workspace: Ok(workspace) }], false))
    }

    /// Grades the selected exercises. After an interrupt, returns the partial results.
    fn grade_submissions(&self, arguments: &GradeArguments) -> Result<Gradebook<'_>, Code> {
        let (submissions, is_class) = self.find_submissions(arguments)?;
        let selected = self.select_exercises(&arguments.exercises)?;
        let points_max = selected.iter().map(|exercise| exercise.points()).sum();
        arguments
            .check_minimum(points_max)
            .map_err(|error| self.environment.usage_error(&error))?;

        let rows = submissions.iter().map(|submission| SubmissionGrade {
            name: submission.name.clone(),
            folder_error: submission.workspace.as_ref().err().cloned(),
            exercises: selected.iter().copied().map(ExerciseGrade::open).collect(),
        });
        let mut book = Gradebook::new(self.course, rows.collect(), is_class);
        for (row, submission) in submissions.iter().enumerate() {
            for (index, exercise) in selected.iter().enumerate() {
                write_partial_grades(arguments, &book);
                for (nth, part) in exercise.file.parts().enumerate() {
                    let uses_same_file =
                        |one: &&&Exercise| one.file.parts().any(|p| p.file() == part.file());
                    let is_unambiguous = selected.iter().filter(uses_same_file).count() == 1;
                    let report = match &submission.workspace {
                        Ok(workspace) => {
                            let path = workspace.find_file(exercise, part.file(), is_unambiguous);
                            self.grade_part(arguments, &mut book, exercise, part, &path)
                        }
                        Err(error) => Ok(unreadable(part, error)),
                    };
                    match report {
                        Ok(one) => book.rows[row].exercises[index].parts[nth] = [one.clone(), one],
                        Err(Code::Interrupted) => return Ok(book),
                        Err(code) => return Err(code),
                    }
                }
            }
        }
        Ok(book)
    }

    fn grade_part(
        &self,
        arguments: &GradeArguments,
        book: &mut Gradebook<'_>,
        exercise: &Exercise,
        part: Part<'_>,
        path: &Path,
    ) -> Result<PartReport, Code> {
        let submitted = match file_io::read_if_exists(path) {
            Ok(submitted) => submitted,
            Err(why) => return Ok(unreadable(part, &why)),
        };
        let text = submitted.as_deref().unwrap_or(exercise.start(part.file()));
        let key = [&exercise.folder, part.file(), text].map(str::to_owned);
        let assessed = book.reports.get(&key).cloned().map_or_else(
            || {
                let count = arguments.seeds.unwrap_or(REFERENCE_SEED_COUNT);
                let salted = Seeds::HeldOut { salt: &arguments.salt, count };
                assess(&self.bench(&self.threads()), exercise, part, text, Some(salted))
            },
            Ok,
        );
        let mut report = match assessed {
            Ok(report) => report,
            // An edit can remove a setting that a variation of the exercise overrides.
            Err(VerifyError::Exercise(error)) if book.is_class => {
                let cause = error.mistakes.first().map_or("", |first| &first.message);
                unreadable(part, &format!("the exercise cannot be run on this file: {cause}"))
            }
            Err(error) => return Err(self.report_error(exercise, error)),
        };
        book.reports.insert(key, report.clone());
        if submitted.is_none() {
            for found in &mut report.found {
                found.says = format!("not submitted; in the starter file, {}", found.says);
            }
        }
        Ok(report)
    }

    pub(super) fn audit(&self, arguments: &AuditArguments) -> Code {
        if matches!(self.source, Source::Handout(_)) {
            return self.environment.usage_error(
                "a handout has no solutions to audit; name the teacher's folder with `--course`",
            );
        }

        let selected = match self.select_exercises(&arguments.exercises) {
            Ok(selected) => selected,
            Err(code) => return code,
        };
        let mut failures = 0;
        for line in audit_course(self.course) {
            failures += 1;
            self.environment.print(&format!("✘ {line}\n"));
        }
        let threads = self.threads();
        let bench = self.bench(&threads);
        for exercise in selected {
            let held_out = (arguments.salt.as_str(), arguments.seeds);
            let found = match audit(&bench, exercise, held_out) {
                Ok(found) => found,
                Err(error) => return self.report_error(exercise, error),
            };
            failures += found.bad.len();
            let label = if found.bad.is_empty() { "sound" } else { "UNSOUND" };
            let passed = found.good.len();
            self.environment
                .print(&format!("{}: {label}, {passed} tests passed\n", exercise.folder));
            let good = found.good.iter().filter(|_| arguments.verbose);
            good.for_each(|line| self.environment.print(&format!("  ✔ {line}\n")));
            found.bad.iter().for_each(|line| self.environment.print(&format!("  ✘ {line}\n")));
        }
        if failures > 0 { Code::NotAsExpected } else { Code::AsExpected }
    }
}

/// Writes partial results to the Gradescope file. Errors are ignored because the final write
/// reports them. Skips pipes and devices, which cannot be overwritten.
pub(super) fn write_partial_grades(arguments: &GradeArguments, book: &Gradebook<'_>) {
    let path = arguments.gradescope.as_ref();
    if let Some(path) = path.filter(|path| path.is_file() || !path.exists()) {
        _ = file_io::write(path, &book.gradescope());
    }
}

fn format_grades(graded: &[ExerciseGrade<'_>]) -> String {
    let mut text = String::new();
    for ExerciseGrade { exercise, parts } in graded {
        text += &format!("{}  {}\n", exercise.number, exercise.file.title);
        for part in parts {
            let (score, outcome, message) = part_grade(part);
            let PartReport { file, points, .. } = &part[0];
            // The message of an ungraded part starts with `not graded`.
            let label =
                if part[0].is_open() { String::new() } else { format!("{}: ", outcome.word()) };
            text += &format!("  {score:>2} of {points:>2}  {file}: {label}{message}\n");
            if let Some(command) = reproduce_command(exercise, part) {
                text += &format!("            reproduce: {command}\n");
            }
        }
    }
    let (score, all) = total(graded);
    text + &format!("\n{score} of {all} points\n")
}
