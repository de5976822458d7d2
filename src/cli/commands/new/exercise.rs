//! `new exercise`: adds an exercise to a teacher's course, and creates the course if necessary.
//!
//! ```text
//!   COURSE/course.ron                    only if it is missing
//!   COURSE/NN_NAME/{exercise.ron, task.md, answers.ron, scenario.ron}
//! ```
//!
//! The exercise passes `exercise audit` unchanged, and its comments explain each field.

use crate::cli::{
    prelude::*,
    support::{file_io, shell::shell_path},
};
use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

/// Arguments of `new exercise`.
#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// The exercise's name, such as `stale_reads`; it gets the next free number.
    #[arg(value_name = "NAME", value_parser = parse_name)]
    name: String,

    /// The folder of your course, which is created if necessary.
    #[arg(long, value_name = "FOLDER", default_value = "exercises")]
    course: PathBuf,
}

const COURSE: &str = "Course(format_version: 1, title: \"Exercises\")\n";

/// `FOLDER` in a text stands for the exercise's folder.
const FILES: [(&str, &str); 4] = [
    ("exercise.ron", include_str!("exercise/exercise.ron.txt")),
    ("task.md", include_str!("exercise/task.md.txt")),
    ("answers.ron", include_str!("exercise/answers.ron.txt")),
    ("scenario.ron", include_str!("exercise/scenario.ron.txt")),
];

fn parse_name(name: &str) -> Result<String, String> {
    let is_word = name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-".contains(letter));
    match is_word {
        true => Ok(name.to_owned()),
        false => Err("start with a letter and use letters, digits, `_` and `-`, as in \
                      `stale_reads`; `--course` names the folder"
            .to_owned()),
    }
}

pub(super) fn write(environment: &Environment<'_>, Arguments { name, course }: &Arguments) -> Code {
    match write_files(course, name) {
        Ok(path) => {
            let path = shell_path(&path);
            let course = shell_path(course);
            environment.print(&format!(
                "wrote {path}\nnext  splitbrain exercise --course {course} audit --verbose {name}\n"
            ));
            Code::AsExpected
        }
        Err(error) => environment.usage_error(&error),
    }
}

/// Returns the path of the new exercise.
fn write_files(course: &Path, name: &str) -> Result<PathBuf, String> {
    let mut last: u16 = 0;
    for entry in fs::read_dir(course).into_iter().flatten().flatten() {
        let folder = entry.file_name().to_string_lossy().into_owned();
        let Some((number, id)) = folder.split_once('_') else { continue };
        let Ok(number) = number.parse() else { continue };
        if id == name {
            return Err(format!("{} already exists and was not changed", entry.path().display()));
        }
        last = last.max(number);
    }
    let folder = format!("{:02}_{name}", last.saturating_add(1));
    let definition = course.join("course.ron");
    let path = course.join(&folder);
    if let Err(error) = file_io::write_new(&definition, COURSE)
        && error.kind() != ErrorKind::AlreadyExists
    {
        return Err(format!("failed to write {}: {error}", definition.display()));
    }
    for (file, text) in FILES {
        file_io::write(&path.join(file), &text.replace("FOLDER", &folder))?;
    }
    Ok(path)
}
