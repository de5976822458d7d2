//! The students' copy of a teacher's course: enough to check an answer, without the solution.
//!
//! ```text
//!   exercise.ron ──▶ kept      editable paths, requirements, variations, two hints
//!                ├─▶ hashed    the correct choice of a question
//!                └─▶ emptied   solutions, wrong answers, the last hint, the debrief, comments
//! ```
//!
//! A handout holds the files of an ordinary course, so students and teachers run the same checks.
//!
//! Limits: a hash only keeps a choice from being read. Trying each choice reveals it, as with any
//! check that runs on the student's machine.

use super::load::{COURSE_FILE, Course, DEFINITION_FILE, Files};
use crate::base::{
    digest::hash_text,
    text::{
        decode::decode_all,
        source::{SyntaxKind, SyntaxNode, SyntaxTree},
    },
};
use serde::{Deserialize, Serialize};

/// The name of a handout in the student's course folder.
pub(crate) const HANDOUT_FILE: &str = "handout.json";

const SCHEMA: &str = "splitbrain.handout/1";

/// The number of hints that students get. The third gives the solution.
const HINTS_KEPT: usize = 2;

#[derive(Serialize, Deserialize)]
struct Handout {
    schema: String,
    #[serde(default)]
    files: Files,
}

/// Returns the handout of a course, whose `course.ron` is `course_file`.
pub(crate) fn write(course: &Course, course_file: &str) -> String {
    let mut files = course.starter_files();
    files.insert(COURSE_FILE.to_owned(), redact_file(course_file));
    for exercise in &course.exercises {
        files.insert(exercise.path(DEFINITION_FILE), redact_file(&exercise.text));
    }

    let handout = Handout { schema: SCHEMA.to_owned(), files };
    serde_json::to_string_pretty(&handout).expect("strings are serializable") + "\n"
}

/// Returns the files of the course in a handout.
pub(crate) fn read(text: &str) -> Result<Files, String> {
    let Handout { schema, files } = serde_json::from_str(text)
        .map_err(|error| format!("{error}; replace the file with the teacher's copy"))?;
    if schema != SCHEMA {
        return Err(format!(
            "the schema is {schema:?}, but only {SCHEMA:?} is supported; use the teacher's \
             release of splitbrain"
        ));
    }
    Ok(files)
}

/// Returns what a handout has in place of a correct choice. It depends on the question, so that
/// equal choices do not look equal.
pub(super) fn hash_choice(asks: &str, choice: &str) -> String {
    format!("#{:016x}", hash_text(&format!("{asks}\n{choice}")))
}

fn redact_file(text: &str) -> String {
    let tree = SyntaxTree::parse(text).expect("the files of a loaded course parse");
    Redactor { text, asks: "" }.value(&tree.root)
}

/// Prints a definition from its syntax tree, which has no comments.
#[derive(Clone, Copy)]
struct Redactor<'a> {
    text: &'a str,
    /// The text of the enclosing question, if any.
    asks: &'a str,
}

impl Redactor<'_> {
    fn value(self, node: &SyntaxNode) -> String {
        let name = node.name(self.text).unwrap_or_default();
        match &node.kind {
            SyntaxKind::Unit if node.body.is_some() => format!("{name}()"),
            SyntaxKind::Scalar | SyntaxKind::Unit => node.text(self.text).to_owned(),
            SyntaxKind::Tuple(items) => format!("{name}({})", self.values(items)),
            SyntaxKind::List(items) => format!("[{}]", self.values(items)),
            SyntaxKind::Map(entries) => {
                let entry =
                    |(key, value): &_| format!("{}: {}", self.value(key), self.value(value));
                format!("{{{}}}", join(entries.iter().map(entry)))
            }
            SyntaxKind::Fields(fields) => {
                let asks = node.field(self.text, "asks").map(|asks| self.string(asks));
                let inner =
                    Redactor { text: self.text, asks: asks.as_deref().unwrap_or(self.asks) };
                let fields = fields.iter().map(|one| inner.field(one.name(self.text), &one.value));
                format!("{name}({})", join(fields))
            }
        }
    }

    fn field(self, name: &str, value: &SyntaxNode) -> String {
        let value = match name {
            "solution" | "wrong" => "[]".to_owned(),
            "start_fails" | "aha" => "\"\"".to_owned(),
            "hints" => {
                let kept = value.items().len().saturating_sub(1).min(HINTS_KEPT);
                format!("[{}]", self.values(&value.items()[..kept]))
            }
            "is" => format!("\"{}\"", hash_choice(self.asks, &self.string(value))),
            _ => self.value(value),
        };
        format!("{name}: {value}")
    }

    fn values(self, nodes: &[SyntaxNode]) -> String {
        join(nodes.iter().map(|node| self.value(node)))
    }

    fn string(self, node: &SyntaxNode) -> String {
        decode_all(self.text, node.span).unwrap_or_default()
    }
}

fn join(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}
