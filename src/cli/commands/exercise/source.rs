//! Finds the course that an `exercise` command works on.
//!
//! ```text
//!   --course PATH                         a teacher's folder, or a handout
//!   handout.json in the student's folder  for list, verify, hint, watch and reset
//!   otherwise                             the built-in course
//! ```
//!
//! A student can edit a handout, so `grade` reads one only if `--course` names it.

use super::{
    Action, Arguments, submissions,
    workspace::{self, has_exercise},
};
use crate::{
    cli::{
        prelude::*,
        support::{file_io, shell::shell_path},
    },
    teaching::course::{
        handout::{self, HANDOUT_FILE},
        load::{COURSE_FILE, Course, Files, built_in},
    },
};
use std::path::{Path, PathBuf};

/// Where a course comes from.
pub(super) enum Source {
    BuiltIn,
    /// A teacher's folder, with the text of its `course.ron`.
    Folder(String),
    /// A handout, with its text.
    Handout(String),
}

impl Source {
    /// Writes the course's handout into a student's folder, unless it needs none or is up to date.
    /// Returns whether it wrote the file.
    pub(super) fn write_handout(&self, course: &Course, folder: &Path) -> Result<bool, String> {
        let text = match self {
            Self::BuiltIn => return Ok(false),
            Self::Folder(course_file) => handout::write(course, course_file),
            Self::Handout(text) => text.clone(),
        };

        let path = folder.join(HANDOUT_FILE);
        match file_io::read_if_exists(&path)? {
            Some(current) if current == text => Ok(false),
            Some(current) if handout::read(&current).is_err() => Err(format!(
                "{} is not a handout of this release and was not changed; move it away",
                path.display()
            )),
            _ => file_io::write(&path, &text).map(|()| true),
        }
    }
}

/// Loads the course of a command, and reports any error.
pub(super) fn load(
    environment: &Environment<'_>,
    arguments: &Arguments,
) -> Result<(Course, Source), Code> {
    if let Some(path) = &arguments.course {
        return load_named(environment, path);
    }

    let mut course = read_course(environment, &built_in(), "")?;
    let is_for_students =
        !matches!(arguments.what, Action::Init { .. } | Action::Grade(_) | Action::Audit(_));
    let root = find_handout(arguments.desk.as_deref(), &course);
    let Some(root) = root.filter(|_| is_for_students) else { return Ok((course, Source::BuiltIn)) };

    // The folder can also hold built-in exercises, from another `init`.
    let (mut own, source) = load_handout(environment, &root.join(HANDOUT_FILE))?;
    course.exercises.retain(|one| has_exercise(&root, one) && own.find(&one.folder).is_none());
    course.exercises.append(&mut own.exercises);
    Ok((Course { exercises: course.exercises, ..own }, source))
}

/// Fails if a folder to grade as the built-in `course` has only a teacher's own exercises.
pub(super) fn require_built_in(given: Option<&Path>, course: &Course) -> Result<(), String> {
    let is_own = |root: &Path| {
        root.join(HANDOUT_FILE).is_file()
            && !course.exercises.iter().any(|one| root.join(&one.folder).exists())
    };
    let error = "these exercises are not built in, and students can edit their handout: add \
                 `--course FOLDER` with the teacher's course";
    if let Some(root) = find_handout(given, course).filter(|root| is_own(root)) {
        let handout = shell_path(&root.join(HANDOUT_FILE));
        return Err(format!("{error}, or `--course {handout}` for your own work"));
    }

    // One student's stray handout must not stop the grading of a class.
    let class = given.map(submissions::entries).unwrap_or_default();
    let own = class.iter().filter(|(_, path)| is_own(path)).count();
    if 2 * own > class.len() { Err(error.to_owned()) } else { Ok(()) }
}

/// Returns the student's folder, if it has a handout.
fn find_handout(given: Option<&Path>, built_in: &Course) -> Option<PathBuf> {
    let has_handout = |root: &PathBuf| root.join(HANDOUT_FILE).is_file();
    let has_built_in = |root: &Path| built_in.exercises.iter().any(|one| has_exercise(root, one));
    let mut roots = workspace::candidates(given).into_iter();
    roots.find(|root| has_handout(root) || has_built_in(root)).filter(has_handout)
}

fn load_named(environment: &Environment<'_>, path: &Path) -> Result<(Course, Source), Code> {
    if path.is_file() && path.extension().is_some_and(|end| end.eq_ignore_ascii_case("json")) {
        return load_handout(environment, path);
    }
    if !path.join(COURSE_FILE).exists() && path.join(HANDOUT_FILE).is_file() {
        return load_handout(environment, &path.join(HANDOUT_FILE));
    }

    let mut files = workspace::read_all(path).map_err(|error| environment.usage_error(&error))?;
    let course = read_course(environment, &files, "")?;
    Ok((course, Source::Folder(files.remove(COURSE_FILE).unwrap_or_default())))
}

fn load_handout(environment: &Environment<'_>, path: &Path) -> Result<(Course, Source), Code> {
    let place = format!("{}: ", path.display());
    let invalid = |error: &str| environment.usage_error(&format!("{place}{error}"));
    let text = file_io::read(path).map_err(|error| environment.usage_error(&error))?;
    let files = handout::read(&text).map_err(|error| invalid(&error))?;

    // `init` and `reset` write to these paths.
    let is_outside = |name: &&String| {
        name.split(['/', '\\']).any(|part| part.is_empty() || part == ".." || part.contains(':'))
    };
    if let Some(name) = files.keys().find(is_outside) {
        return Err(invalid(&format!(
            "{name:?} is not a portable path within the course folder; ask the teacher to rename it"
        )));
    }
    Ok((read_course(environment, &files, &place)?, Source::Handout(text)))
}

/// `place` precedes the name of an invalid file.
fn read_course(environment: &Environment<'_>, files: &Files, place: &str) -> Result<Course, Code> {
    Course::read(files).map_err(|wrong| {
        environment.report_load_error(&format!("{place}{}", wrong.file), &wrong.error)
    })
}
