//! The schema of `course.ron` and `exercise.ron`.
//!
//! ```text
//!   Exercise( title, level, minutes,
//!             answers:   [(file, questions, solution, wrong)],
//!             scenarios: [(file, fence, demands, witnesses, perturb, solution, wrong)],
//!             hints, aha )
//! ```
//!
//! Solutions and wrong answers are `--set`-style edits of the starter file. Unlike full copies,
//! they show exactly what changes and stay in sync with it. Questions come before scenarios, so
//! that students make a prediction first.

use crate::{base::quantity::Probability, scenario::model::DeferredValue};
use serde::Deserialize;
use std::num::NonZeroUsize;

/// The version of this format.
pub const FORMAT_VERSION: u32 = 1;

/// The contents of `course.ron`: course-wide metadata.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename = "Course", deny_unknown_fields)]
pub struct CourseFile {
    /// The version of the file format.
    pub format_version: u32,
    /// The course title.
    pub title: String,
    /// Exercises that are planned but not available yet.
    #[serde(default)]
    pub to_come: Vec<PlannedExercise>,
}

/// An exercise that is listed but not available yet.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "ToCome")]
pub struct PlannedExercise {
    /// The exercise's number in the course.
    pub number: u16,
    /// The exercise's name.
    pub id: String,
    /// A one-line title.
    pub title: String,
    /// The missing prerequisite.
    pub needs: String,
}

/// The contents of `exercise.ron`: the definition of an exercise.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename = "Exercise", deny_unknown_fields)]
pub struct ExerciseFile {
    /// The version of the file format.
    pub format_version: u32,
    /// A one-line title.
    pub title: String,
    /// The difficulty level.
    pub level: Level,
    /// The estimated time to solve the exercise, in minutes.
    pub minutes: u16,
    /// The question parts, which come first.
    #[serde(default)]
    pub answers: Vec<AnswersPart>,
    /// The parts in which the student edits a scenario.
    #[serde(default)]
    pub scenarios: Vec<ScenarioPart>,
    /// Three increasingly specific hints: where to look, the idea, and the edit to make.
    pub hints: Vec<String>,
    /// The takeaway shown once the exercise is solved.
    pub aha: String,
}

/// The difficulty of an exercise, by the kind of change that it requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Level {
    /// The solution changes one value.
    A,
    /// The solution changes several values.
    B,
    /// The solution requires Rust code.
    C,
}

impl Level {
    /// Returns the level's letter with its meaning.
    pub fn description(self) -> &'static str {
        match self {
            Self::A => "A (change one setting)",
            Self::B => "B (change several settings)",
            Self::C => "C (write Rust)",
        }
    }
}

/// An exercise part in which the student edits a scenario.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScenarioPart {
    /// The name of the scenario file.
    pub file: String,
    /// A one-line description of the goal.
    pub goal: String,
    /// The points awarded for passing.
    pub points: u32,
    /// The paths that the student may edit.
    pub fence: Vec<String>,
    /// The assertions that a correct solution satisfies.
    pub demands: Vec<Claim>,
    /// Assertions that the situation under test occurred. If one is unmet, the result is
    /// inconclusive.
    pub witnesses: Vec<Claim>,
    /// The number of visible seeds, which start at 1 and are checked first.
    #[serde(default = "seeds")]
    pub seeds: u64,
    /// Variations of the scenario in which the assertions must also hold.
    #[serde(default)]
    pub perturb: Vec<Perturbation>,
    /// The name of an assertion that the unedited starter file fails.
    pub start_fails: String,
    /// The edits of the starter file that solve this part.
    pub solution: Vec<(String, String)>,
    /// Typical wrong answers, which must not pass.
    pub wrong: Vec<WrongAnswer>,
}

/// An exercise part in which the student answers questions.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AnswersPart {
    /// The name of the answers file.
    pub file: String,
    /// A one-line description of the goal.
    pub goal: String,
    /// The points awarded for passing.
    pub points: u32,
    /// The questions.
    pub questions: Vec<Question>,
    /// The edits of the starter file that answer all questions correctly.
    pub solution: Vec<(String, String)>,
    /// Typical wrong answers, which must not pass.
    pub wrong: Vec<WrongAnswer>,
}

fn seeds() -> u64 {
    100
}

/// A named set of overrides under which a solution must also pass.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Perturbation {
    /// A short description, such as `a slow network`.
    pub name: String,
    /// The overrides, as pairs of path and value.
    pub set: Vec<(String, String)>,
    /// Makes the variation a stress test, which runs only this many seeds of each set. Only a
    /// violated `Holds` fails it, because shares and metrics are stated for the normal load.
    #[serde(default)]
    pub(super) stress_seeds: Option<NonZeroUsize>,
}

/// A typical wrong answer.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "Wrong")]
pub struct WrongAnswer {
    /// A short description.
    pub name: String,
    /// The edits of the starter file that produce this answer.
    pub set: Vec<(String, String)>,
    /// The name of an assertion that this answer fails.
    pub fails: String,
    /// The misconception behind this answer.
    #[allow(dead_code, reason = "for readers of the exercise's file")]
    pub because: String,
}

/// An assertion about the results of many seeds.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Claim {
    /// No seed violates the property, and at least one exercises it.
    Holds {
        /// The property.
        property: String,
    },
    /// At least the given fraction of seeds violates the property.
    Violates {
        /// The property.
        property: String,
        /// The minimum fraction of seeds.
        seeds: Probability,
    },
    /// At least the given fraction of seeds exercises the property.
    Exercised {
        /// The property.
        property: String,
        /// The minimum fraction of seeds.
        seeds: Probability,
    },
    /// The fault rule has an effect in at least the given fraction of seeds.
    Effect {
        /// The rule's id.
        rule: String,
        /// The minimum fraction of seeds.
        seeds: Probability,
    },
    /// The step is executed in at least the given fraction of seeds.
    Passed {
        /// The step.
        step: String,
        /// The minimum fraction of seeds.
        seeds: Probability,
    },
    /// A metric, measured over all seeds, is at most `bound`.
    AtMost {
        /// The study metric to measure.
        #[allow(dead_code, reason = "resolved from the syntax tree")]
        measure: DeferredValue,
        /// The upper bound in the metric's unit: `"10%"`, `"5ms"`, `"7.5"`.
        bound: String,
    },
    /// A metric, measured over all seeds, is at least `bound`.
    AtLeast {
        /// The study metric to measure.
        #[allow(dead_code, reason = "resolved from the syntax tree")]
        measure: DeferredValue,
        /// The lower bound in the metric's unit.
        bound: String,
    },
}

/// A question and the rule for checking its answer.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Question {
    /// The field of the answers file that holds the answer.
    pub field: String,
    /// The text of the question.
    pub asks: String,
    /// The rule for checking the answer.
    pub right: AnswerRule,
}

/// The rule that decides whether an answer is correct.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "Right")]
pub enum AnswerRule {
    /// A seed in which a property is violated.
    Seed {
        /// The scenario.
        scenario: String,
        /// The property.
        violates: String,
    },
    /// A multiple-choice answer.
    Word {
        /// The available choices.
        of: Vec<String>,
        /// The correct choice.
        is: String,
    },
    /// A number close to a measured value.
    Measured {
        /// The scenario.
        scenario: String,
        /// The study metric to measure.
        #[allow(dead_code, reason = "resolved from the syntax tree")]
        measure: DeferredValue,
        /// The tolerance, relative to the measured value.
        within: Probability,
    },
}

/// A separately graded part of an exercise, with one file to edit.
#[derive(Clone, Copy, Debug)]
pub enum Part<'a> {
    /// Questions to answer.
    Answers(&'a AnswersPart),
    /// A scenario to edit.
    Scenario(&'a ScenarioPart),
}

impl ExerciseFile {
    /// Returns all parts in order: questions, then scenarios.
    pub fn parts(&self) -> impl Iterator<Item = Part<'_>> {
        let answers = self.answers.iter().map(Part::Answers);
        answers.chain(self.scenarios.iter().map(Part::Scenario))
    }
}

impl<'a> Part<'a> {
    /// Returns the name of the file that the student edits.
    pub fn file(self) -> &'a str {
        match self {
            Self::Scenario(part) => &part.file,
            Self::Answers(part) => &part.file,
        }
    }

    /// Returns a one-line description of the goal.
    pub fn goal(self) -> &'a str {
        match self {
            Self::Scenario(part) => &part.goal,
            Self::Answers(part) => &part.goal,
        }
    }

    /// Returns the points awarded for passing.
    pub fn points(self) -> u32 {
        match self {
            Self::Scenario(part) => part.points,
            Self::Answers(part) => part.points,
        }
    }

    /// Returns the edits of the starter file that solve this part.
    pub fn solution(self) -> &'a [(String, String)] {
        match self {
            Self::Scenario(part) => &part.solution,
            Self::Answers(part) => &part.solution,
        }
    }

    /// Returns the typical wrong answers.
    pub fn wrong(self) -> &'a [WrongAnswer] {
        match self {
            Self::Scenario(part) => &part.wrong,
            Self::Answers(part) => &part.wrong,
        }
    }

    /// Returns the name of an assertion that the unedited starter file fails. For questions, this
    /// is the first question.
    pub fn start_fails(self) -> &'a str {
        match self {
            Self::Scenario(part) => &part.start_fails,
            Self::Answers(part) => part.questions.first().map_or("", |question| &question.field),
        }
    }
}
