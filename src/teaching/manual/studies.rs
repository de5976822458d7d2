//! The `explain` texts for the fields of study files and for closed-form formulas.
//!
//! ```text
//!   Study(title, finding, scenario, variants, vary, seeds, measure: [closed_form], charts)
//!                                   └────────── explain variants ──────────┘
//! ```
//!
//! Metrics, and fields shared with scenarios, have their own pages.

use super::names_match;
use crate::{
    base::text::wrap::paragraph,
    study::closed_forms::{self, ParameterType},
};

/// The name, definition and example of each study term.
pub(super) const TERMS: [(&str, &str, &str); 8] = [
    (
        "study",
        "A file that runs one scenario over a grid of settings and measures each combination. \
         `splitbrain study FILE` prints the table and draws the charts; `splitbrain new study \
         FILE` writes an example.",
        "Study(title: \"…\", finding: \"…\", scenario: …, vary: […], seeds: 1000, measure: […])",
    ),
    (
        "finding",
        "One sentence that states the result of a study or of one chart. It becomes the chart's \
         heading.",
        "finding: \"5 % loss aborts 40 % of transactions\"",
    ),
    (
        "vary",
        "A setting and the values to try for it. Each combination with the values of the other \
         settings is a cell of the table. `path` names the setting as `--set` does.",
        "vary: [(name: \"loss\", path: \"network.loss\", values: [\"0%\", \"5%\"])]",
    ),
    (
        "variants",
        "Named groups of settings that change together.",
        "variants: [(name: \"reads\", of: [(name: \"one\", set: [(\"protocol.r[0]\", 1)])])]",
    ),
    (
        "seeds",
        "The number of runs for each cell of a study. Four times as many halve the confidence \
         interval.",
        "seeds: 1000",
    ),
    (
        "measure",
        "The quantities to measure in each cell. Each has a name, a metric, and optionally a \
         closed-form formula to compare with. `splitbrain list metrics` and `splitbrain list \
         closed-forms` list them.",
        "measure: [(name: \"aborted\", metric: Refused)]",
    ),
    (
        "closed_form",
        "The formula that a measured value must agree with, or a value that you supply: \
         `Expected(is: \"5%\")`. `At(PATH)` reads a parameter from the scenario, and `Axis(NAME)` \
         from the name of a variant. The study fails if the two differ by more than the sampling \
         error.",
        "closed_form: AbortByTimeout(loss: At(\"network.loss\"), participants: 3)",
    ),
    (
        "charts",
        "The charts to draw, each of one measure against one setting. Axes are linear unless \
         `x_scale` or `y_scale` is `Log`; `only` selects the cells to draw. A chart shows the \
         `label` of a setting or a measure instead of its `name`, if it has one.",
        "charts: [(x: \"loss\", y: \"aborted\", only: [(\"participants\", \"3\")])]",
    ),
];

/// Returns the `explain` text for a term of study files or a closed-form formula.
pub(super) fn page(topic: &str) -> Option<String> {
    let term = TERMS.iter().find(|(name, ..)| names_match(name, topic));
    let term = term.map(|(name, text, example)| {
        format!(
            "{name} (a term of study files)\n\n{}\n\nExample:\n  {example}\n",
            paragraph(text, "")
        )
    });
    term.or_else(|| closed_form(topic))
}

fn closed_form(topic: &str) -> Option<String> {
    let form = closed_forms::ALL.iter().find(|form| names_match(form.name, topic))?;
    let parameters = form.parameters.iter().map(|(name, kind)| {
        let kind = match kind {
            ParameterType::Count => "a whole number".to_owned(),
            ParameterType::Probability => "a probability, such as 5%".to_owned(),
            ParameterType::Span => "a time, such as 10ms".to_owned(),
            ParameterType::Rate => "a rate, such as 20/s".to_owned(),
            ParameterType::Any => {
                "a number, a percentage or a time, such as 3.5, 5% or 10ms".to_owned()
            }
            ParameterType::Word(words) => words.join(" or "),
        };
        format!("  {name}: {kind}\n")
    });
    let parameters: String = parameters.collect();
    let name = form.name;
    let formula = paragraph(form.formula, "");
    let source = paragraph(&format!("Source: {}", form.source), "");
    Some(format!("{name} (a closed form)\n\n{formula}\n\nParameters:\n{parameters}\n{source}\n"))
}
