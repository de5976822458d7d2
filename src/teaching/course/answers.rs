//! Checks a student's answers to an exercise's questions.
//!
//! ```text
//!   Answers(seed: 17, in_doubt: "5s")
//!           │         └ Measured(InDoubt(at: "100%")) over the seeds of the scenario ± 10 %
//!           └ Seed(violates: "answered.writes"): run that seed and check the verdict
//! ```
//!
//! Where possible, the correct answer is computed by simulation, so it stays valid when the
//! scenario changes. An unanswered question has the value `"?"`.

use super::{
    claims::{ClaimResult, ClaimStatus, format_value, parse_value, resolve_metric},
    handout::hash_choice,
    load::Exercise,
    model::{AnswerRule, AnswersPart, Question},
    trial::RunEnvironment,
};
use crate::{
    base::{
        ids::Seed,
        text::{
            diagnostic::{Code, Diagnostic},
            source::{EditedText, SyntaxNode, SyntaxTree},
        },
    },
    checkers::Verdict,
    scenario::{load::load, plan::Plan},
    study::{
        estimate::Samples,
        metrics::fraction,
        observed::{MetricsCollector, observed},
    },
};

/// The placeholder for an unanswered question.
const UNANSWERED: &str = "?";
/// The number of seeds per measurement.
const SEEDS: u64 = 50;

/// Checks the answer to each question. `part_node` is the part's node in `exercise.ron`.
///
/// # Errors
/// Returns the errors in the exercise definition.
pub(super) fn check_answers(
    env: &RunEnvironment<'_>,
    exercise: &Exercise,
    part: &AnswersPart,
    part_node: &SyntaxNode,
    tree: &SyntaxTree,
    text: &str,
) -> Result<Vec<ClaimResult>, Vec<Diagnostic>> {
    let nodes = part_node.field(&exercise.text, "questions").map_or(&[][..], SyntaxNode::items);
    let mut all = Vec::new();
    for (question, node) in part.questions.iter().zip(nodes) {
        let answer = tree.root.field(text, &question.field);
        let answer = answer.map_or(UNANSWERED, |node| node.string(text).unwrap_or(node.text(text)));
        let checker = AnswerChecker { env, exercise, question, node };
        let (status, message) = match answer.trim() {
            "" | UNANSWERED => {
                (ClaimStatus::Broken, format!("not answered yet: {}", question.asks))
            }
            answer => checker.check(answer)?,
        };
        all.push(ClaimResult {
            name: question.field.clone(),
            stands: status,
            says: message,
            seed: None,
        });
    }
    Ok(all)
}

struct AnswerChecker<'a> {
    env: &'a RunEnvironment<'a>,
    exercise: &'a Exercise,
    question: &'a Question,
    node: &'a SyntaxNode,
}

type AnswerResult = Result<(ClaimStatus, String), Vec<Diagnostic>>;

fn incorrect(message: String) -> (ClaimStatus, String) {
    (ClaimStatus::Broken, message)
}

/// Returns the choice that `answer` names. Case, spaces, `_` and `-` are ignored if only one fits.
fn find_choice<'c>(choices: &'c [String], answer: &str) -> Option<&'c str> {
    let normalize = |text: &str| text.replace(['_', '-', ' '], "").to_lowercase();
    let mut similar = choices.iter().filter(|choice| normalize(choice) == normalize(answer));
    let only_similar = similar.next().filter(|_| similar.next().is_none());
    choices.iter().find(|choice| *choice == answer).or(only_similar).map(String::as_str)
}

impl AnswerChecker<'_> {
    fn check(&self, answer: &str) -> AnswerResult {
        match &self.question.right {
            AnswerRule::Seed { scenario, violates } => self.check_seed(answer, scenario, violates),
            AnswerRule::Word { of, is } => Ok(self.check_choice(answer, of, is)),
            AnswerRule::Measured { scenario, within: tolerance, .. } => {
                self.check_measurement(answer, scenario, fraction(*tolerance))
            }
        }
    }

    fn load_plan(&self, scenario: &str) -> Result<Plan, Vec<Diagnostic>> {
        let text = self.exercise.start(scenario);
        let name = scenario.trim_end_matches(".ron");
        load(self.env.registry, name, &EditedText::new(text)).map_err(|error| {
            let message = format!("{scenario} cannot be loaded: {}", error.mistakes[0].message);
            vec![Diagnostic::error(Code::BadSetting, self.node.anchor(), message)]
        })
    }

    fn check_choice(
        &self,
        answer: &str,
        choices: &[String],
        correct: &str,
    ) -> (ClaimStatus, String) {
        let field = &self.question.field;
        let Some(answer) = find_choice(choices, answer) else {
            return incorrect(format!(
                "{field}: `{answer}` is not a choice; write one of {}",
                choices.join(", ")
            ));
        };
        if answer != correct && hash_choice(&self.question.asks, answer) != correct {
            return incorrect(format!("{field}: {answer} is incorrect: {}", self.question.asks));
        }
        (ClaimStatus::Met, format!("{field}: {answer}"))
    }

    fn check_seed(&self, answer: &str, scenario: &str, violates: &str) -> AnswerResult {
        let field = &self.question.field;
        let Ok(seed) = answer.parse::<u64>() else {
            return Ok(incorrect(format!("{field}: `{answer}` is not a seed; write a number")));
        };
        let plan = self.load_plan(scenario)?;
        let mut results = Vec::new();
        let ran = (self.env.catch)(&mut || (_, results) = plan.runner().judge(Seed(seed)));
        if let Err(panic) = ran {
            return Ok(incorrect(format!("{field}: {scenario}@{seed} panicked: {panic}")));
        }
        let property_result = results.iter().find(|result| result.property == violates);
        match property_result.map(|result| &result.verdict) {
            Some(Verdict::Violated(witness)) => {
                let description = &witness.sentence;
                Ok((
                    ClaimStatus::Met,
                    format!("{field}: seed {seed} violates {violates}: {description}"),
                ))
            }
            Some(_) => {
                Ok(incorrect(format!("{field}: {violates} is not violated in {scenario}@{seed}")))
            }
            None => {
                let message = format!("{scenario} does not check {violates}");
                Err(vec![Diagnostic::error(Code::UnknownProperty, self.node.anchor(), message)])
            }
        }
    }

    fn check_measurement(&self, answer: &str, scenario: &str, tolerance: f64) -> AnswerResult {
        let field = &self.question.field;
        let plan = self.load_plan(scenario)?;
        let right = self.node.field(&self.exercise.text, "right");
        let measure_node = right.and_then(|right| right.field(&self.exercise.text, "measure"));
        let measure_node = measure_node.unwrap_or(self.node);
        let (name, unit, metric) = resolve_metric(&self.exercise.text, measure_node, &plan)?;
        let Some(given) = parse_value(answer, unit) else {
            let unit = unit.words();
            return Ok(incorrect(format!(
                "{field}: `{answer}` is not in the unit of {name}: {unit}"
            )));
        };
        let mut samples = Samples::default();
        let mut measure = || {
            let mut runner = plan.runner();
            let mut watch = MetricsCollector::default();
            for seed in 1..=SEEDS {
                watch.reset();
                let checked = runner.judged_before(Seed(seed), &mut watch);
                let simulation = runner.simulation();
                let run_data = (simulation.counters(), simulation.history());
                let run = observed(&plan.catalog, run_data, &checked, &mut watch);
                metric.sample(&run, &mut samples);
            }
        };
        if let Err(panic) = (self.env.catch)(&mut measure) {
            return Ok(incorrect(format!("{field}: {scenario} panicked: {panic}")));
        }
        let Some(value) = metric.statistic.estimate(&samples).value else {
            let message = format!("the metric {name} has no samples");
            return Err(vec![Diagnostic::error(Code::BadSetting, measure_node.anchor(), message)]);
        };
        let value = value * unit.factor();
        if (given - value).abs() > tolerance * value.abs() {
            return Ok(incorrect(format!(
                "{field}: {} differs by more than {:.0} % from the value measured in {SEEDS} seeds of \
                 {scenario}",
                format_value(given, unit),
                tolerance * 100.0
            )));
        }
        let given = format_value(given, unit);
        let value = format_value(value, unit);
        Ok((
            ClaimStatus::Met,
            format!("{field}: you predicted {given}; the measured value is {value}"),
        ))
    }
}
