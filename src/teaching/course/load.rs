//! Loads a course and its exercises from file contents.
//!
//! ```text
//!   course.ron                                title, planned exercises
//!   01_two_phase_blocking/exercise.ron        the definition              hidden from students
//!                        /task.md             the instructions            written by `init`
//!                        /scenario.ron        the starter file            written by `init`
//! ```
//!
//! Files are passed as a map, so built-in and on-disk courses load the same way. Exercises are
//! ordered by directory name.

use super::model::{CourseFile, ExerciseFile, FORMAT_VERSION, Part, PlannedExercise};
use crate::base::order::CollectTree as _;
use crate::{
    base::assets::COURSE,
    base::text::{
        decode::decode_all,
        diagnostic::{Code, Diagnostic},
        source::Span,
    },
    scenario::load::LoadError,
};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

/// File contents, keyed by slash-separated relative path.
pub type Files = BTreeMap<String, String>;

/// An ordered collection of exercises.
pub struct Course {
    /// The course title.
    pub title: String,
    /// The available exercises, in order.
    pub exercises: Vec<Exercise>,
    /// The planned exercises, in order.
    pub to_come: Vec<PlannedExercise>,
}

/// An exercise's definition and starter files.
pub struct Exercise {
    /// The exercise's number in the course.
    pub number: u16,
    /// The directory name without the number prefix.
    pub id: String,
    /// The directory name, such as `01_two_phase_blocking`.
    pub folder: String,
    /// The parsed `exercise.ron`.
    pub file: ExerciseFile,
    /// The source of `exercise.ron`, which diagnostic spans refer to.
    pub text: String,
    /// The files given to students, by name.
    pub files: Files,
}

/// An error in one of a course's files.
#[derive(Debug)]
pub struct CourseError {
    /// The path of the invalid file.
    pub file: String,
    /// The file's diagnostics.
    pub error: LoadError,
}

/// The name of the file that describes a whole course.
pub(crate) const COURSE_FILE: &str = "course.ron";

/// The name of the definition file, which is not given to students.
pub(crate) const DEFINITION_FILE: &str = "exercise.ron";

/// Returns the files of the built-in course.
pub fn built_in() -> Files {
    COURSE.files().iter().map(|&(path, text)| (path.to_owned(), text.to_owned())).collect_tree()
}

impl Course {
    /// Parses and validates a course.
    ///
    /// # Errors
    /// Returns all errors of the first invalid file.
    pub fn read(files: &Files) -> Result<Self, CourseError> {
        let text = files.get(COURSE_FILE).map_or("", String::as_str);
        let course: CourseFile = decode_file(COURSE_FILE, text)?;
        if course.format_version != FORMAT_VERSION {
            return Err(version_error(COURSE_FILE, text, course.format_version));
        }
        let mut folders: BTreeMap<&str, Files> = BTreeMap::new();
        for (path, text) in files {
            if let Some((folder, name)) = path.split_once('/') {
                folders.entry(folder).or_default().insert(name.to_owned(), text.clone());
            }
        }
        let exercises = folders.into_iter().map(|(folder, files)| exercise(folder, files));
        let exercises: Vec<Exercise> = exercises.collect::<Result<_, _>>()?;
        Ok(Self { title: course.title, exercises, to_come: course.to_come })
    }

    /// Returns the tasks and starter files, by their paths in the student's folder.
    pub(crate) fn starter_files(&self) -> Files {
        let files = self.exercises.iter().flat_map(|exercise| {
            exercise.files.iter().map(|(name, text)| (exercise.path(name), text.clone()))
        });
        files.collect_tree()
    }

    /// Finds an exercise by number, id or directory name.
    pub fn find(&self, query: &str) -> Option<&Exercise> {
        let number = query.parse::<u16>().ok();
        self.exercises.iter().find(|exercise| {
            number == Some(exercise.number) || query == exercise.id || query == exercise.folder
        })
    }
}

impl Exercise {
    /// Returns the contents of a starter file, or an empty string if it does not exist.
    pub fn start(&self, file: &str) -> &str {
        self.files.get(file).map_or("", String::as_str)
    }

    /// Returns whether this is a programming lab, whose submission is a program.
    pub(crate) fn is_lab(&self) -> bool {
        self.folder.is_empty()
    }

    /// Returns the path of a file within the student's folder.
    pub(crate) fn path(&self, file: &str) -> String {
        if self.is_lab() { file.to_owned() } else { format!("{}/{file}", self.folder) }
    }

    /// Returns the total points of all parts.
    pub fn points(&self) -> u32 {
        self.file.parts().map(Part::points).sum()
    }
}

fn exercise(folder: &str, mut files: Files) -> Result<Exercise, CourseError> {
    let name = format!("{folder}/{DEFINITION_FILE}");
    let text = files.remove(DEFINITION_FILE).unwrap_or_default();
    let file: ExerciseFile = decode_file(&name, &text)?;
    if file.format_version != FORMAT_VERSION {
        return Err(version_error(&name, &text, file.format_version));
    }
    let named = folder.split_once('_').and_then(|(number, id)| Some((number.parse().ok()?, id)));
    let Some((number, id)) = named else {
        let message =
            format!("the folder `{folder}` needs a number and a name, such as `07_outbox`");
        return Err(course_error(&name, &text, message));
    };
    if let Some(part) = file.parts().find(|part| !files.contains_key(part.file())) {
        return Err(course_error(&name, &text, format!("there is no file `{}`", part.file())));
    }
    if !files.contains_key("task.md") {
        return Err(course_error(&name, &text, "there is no file `task.md`".to_owned()));
    }
    Ok(Exercise { number, id: id.to_owned(), folder: folder.to_owned(), file, text, files })
}

fn decode_file<T: DeserializeOwned>(file: &str, text: &str) -> Result<T, CourseError> {
    let file_span = Span { start: 0, end: text.len() };
    decode_all(text, file_span).map_err(|errors| CourseError {
        file: file.to_owned(),
        error: LoadError { text: text.to_owned(), mistakes: errors },
    })
}

fn version_error(file: &str, text: &str, version: u32) -> CourseError {
    let message = format!("format_version is {version}, but only {FORMAT_VERSION} is supported");
    course_error(file, text, message)
}

fn course_error(file: &str, text: &str, message: String) -> CourseError {
    let span = Span { start: 0, end: text.len().min(1) };
    let errors = vec![Diagnostic::error(Code::BadSetting, span, message)];
    CourseError {
        file: file.to_owned(),
        error: LoadError { text: text.to_owned(), mistakes: errors },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TASK: &str = "01_a/task.md";

    /// Returns the files of a course with one exercise, whose `exercise.ron` has the given text.
    fn files(exercise: &str) -> Files {
        let course = "Course(format_version: 1, title: \"t\")";
        let all = [("course.ron", course), ("01_a/exercise.ron", exercise), (TASK, "# A")];
        all.map(|(path, text)| (path.to_owned(), text.to_owned())).into()
    }

    /// Returns the text of an `exercise.ron` with the given format version and answer list.
    fn exercise(version: u32, parts: &str) -> String {
        format!(
            "Exercise(format_version: {version}, title: \"t\", level: A, minutes: 5, \
             answers: [{parts}], hints: [], aha: \"a\")"
        )
    }

    /// Loads an invalid course, and returns the faulty file's name and its error messages.
    fn message(files: &Files) -> String {
        let error = Course::read(files).err().expect("the course is invalid");
        let all: Vec<_> = error.error.mistakes.iter().map(|one| &*one.message).collect();
        format!("{}: {}", error.file, all.join("; "))
    }

    #[test]
    fn an_exercise_is_found_by_number_name_and_folder() {
        let course = Course::read(&files(&exercise(1, ""))).expect("the course is valid");
        for name in ["1", "01", "a", "01_a"] {
            assert_eq!(course.find(name).map(|exercise| &*exercise.id), Some("a"), "{name}");
        }
        assert!(course.find("2").is_none() && course.find("b").is_none());
    }

    #[test]
    fn errors_name_their_file() {
        let newer = message(&files(&exercise(2, "")));
        assert_eq!(newer, "01_a/exercise.ron: format_version is 2, but only 1 is supported");
        let part =
            "(file: \"b.ron\", goal: \"g\", points: 1, questions: [], solution: [], wrong: [])";
        assert!(message(&files(&exercise(1, part))).ends_with("there is no file `b.ron`"));
        let misspelt = message(&files(&exercise(1, "").replace("minutes", "minuets")));
        let both = "missing field `minutes` in `Exercise`; unknown field `minuets` in `Exercise`";
        assert_eq!(misspelt, format!("01_a/exercise.ron: {both}"));
        let mut without = files(&exercise(1, ""));
        without.remove(TASK);
        assert!(message(&without).ends_with("there is no file `task.md`"));
    }
}
