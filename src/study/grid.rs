//! Expands a study into a grid with one scenario per combination of axis values.
//!
//! ```text
//!   axes a(1,2) × b(x,y) ──▶ (1,x) (1,y) (2,x) (2,y)      the last axis changes fastest
//!   one cell = text + edits ──load──▶ Plan · metrics with their options · closed forms
//! ```
//!
//! All cells are loaded before any runs, so that an invalid cell cannot leave partial results. An
//! error in a varied value is reported in the study, and any other error in the scenario. An inline
//! scenario is loaded with the rest of the file blanked out, which preserves source positions.

use super::{
    closed_forms::ParameterValue,
    file::{ArgumentSource, Axis, BaseScenario, ClosedFormCall, Measure, Study},
    metrics::Metric,
};
use crate::{
    base::{
        digest::digest,
        text::{
            decode::decode_named,
            diagnostic::{Code, Diagnostic},
            source::{EditedText, Span, SyntaxTree},
        },
    },
    engine::observe::trace::ENGINE_EPOCH,
    scenario::{load::load, plan::Plan, registry::Registry},
};

/// Increment when a metric or estimator changes meaning, to invalidate cached results.
const STUDY_EPOCH: u32 = 2;

/// One combination of axis values, with its loaded scenario and metrics.
pub struct GridCell {
    /// The index of the cell's point on each axis.
    pub points: Vec<usize>,
    /// The `(path, value)` overrides applied to the base scenario.
    pub edits: Vec<(String, String)>,
    /// The loaded scenario.
    pub plan: Plan,
    /// One metric per measure, in study order.
    pub metrics: Vec<Metric>,
    /// The predicted value of each measure, if any.
    pub closed_forms: Vec<Option<f64>>,
}

/// The errors from loading the scenario of one combination of settings, all in one source text.
pub struct CellErrors {
    /// The scenario text that the errors refer to, or `None` if they refer to the study.
    pub scenario: Option<String>,
    /// The diagnostics to report.
    pub mistakes: Vec<Diagnostic>,
}

impl CellErrors {
    fn in_study(errors: Vec<Diagnostic>) -> Self {
        Self { scenario: None, mistakes: errors }
    }
}

/// Loads all cells of a study. `base` is the text of its scenario file, or `None` for an inline
/// scenario.
///
/// # Errors
/// Returns all errors of the first invalid cell.
pub fn cells(
    registry: &Registry,
    study: &Study,
    name: &str,
    base: Option<&str>,
) -> Result<Vec<GridCell>, CellErrors> {
    let text = match (&study.base, base) {
        (BaseScenario::Inline(span), _) => blank_outside(&study.text, *span),
        (BaseScenario::File { .. }, Some(text)) => text.to_owned(),
        (BaseScenario::File { span, path }, None) => {
            let message = format!("`{path}` was not read");
            return Err(CellErrors::in_study(vec![Diagnostic::error(
                Code::Unreadable,
                *span,
                message,
            )]));
        }
    };
    let combinations = combinations(&study.axes).into_iter();
    combinations.map(|points| load_cell(registry, study, name, &text, points)).collect()
}

/// Returns the Cartesian product of point indices, with the last axis varying fastest.
pub fn combinations(axes: &[Axis]) -> Vec<Vec<usize>> {
    let mut all = vec![Vec::new()];
    for axis in axes {
        let with = |points: &Vec<usize>, point| [&points[..], &[point]].concat();
        let each = |points: &Vec<usize>| {
            (0..axis.points.len()).map(|point| with(points, point)).collect::<Vec<_>>()
        };
        all = all.iter().flat_map(each).collect();
    }
    all
}

/// Replaces everything outside `span` with spaces, preserving line breaks and byte offsets.
fn blank_outside(text: &str, span: Span) -> String {
    let blank = |part: &str| {
        part.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }).collect::<String>()
    };
    blank(&text[..span.start]) + span.of(text) + &blank(&text[span.end..])
}

fn load_cell(
    registry: &Registry,
    study: &Study,
    name: &str,
    text: &str,
    points: Vec<usize>,
) -> Result<GridCell, CellErrors> {
    let edited = apply_edits(study, text, &points)?;
    let plan = load(registry, name, &edited.text).map_err(|error| {
        let (in_edits, other): (Vec<_>, Vec<_>) = error
            .mistakes
            .into_iter()
            .partition(|diagnostic| edited.source_edit(diagnostic).is_some());
        if in_edits.is_empty() {
            let inline = matches!(study.base, BaseScenario::Inline(_)) && points.is_empty();
            let text = (!inline).then_some(error.text);
            return CellErrors { scenario: text, mistakes: other };
        }
        CellErrors::in_study(
            in_edits.into_iter().filter_map(|diagnostic| edited.relocate(diagnostic)).collect(),
        )
    })?;
    let metrics = build_metrics(study, &plan).map_err(CellErrors::in_study)?;
    let forms =
        study.measures.iter().map(|measure| evaluate_closed_form(study, measure, &points, &plan));
    let closed_forms =
        forms.collect::<Result<_, _>>().map_err(|one| CellErrors::in_study(vec![one]))?;
    let edits = edited.edits.into_iter().map(|(path, value, _)| (path, value)).collect();
    Ok(GridCell { points, edits, plan, metrics, closed_forms })
}

/// A scenario text with a cell's edits applied, and the span of each edit in the study.
struct EditedScenario {
    text: EditedText,
    edits: Vec<(String, String, Span)>,
}

fn apply_edits(study: &Study, text: &str, points: &[usize]) -> Result<EditedScenario, CellErrors> {
    let mut changed = EditedScenario { text: EditedText::new(text), edits: Vec::new() };
    for (axis, point) in study.axes.iter().zip(points) {
        for edit in &axis.points[*point].edits {
            let flag = changed.edits.len().to_string();
            changed.text.set(&edit.path, &edit.value, &flag).map_err(|error| {
                let diagnostic = Diagnostic::error(Code::UnknownRule, edit.span, error.to_string());
                CellErrors::in_study(vec![diagnostic.label(format!("for `{}`", edit.path))])
            })?;
            changed.edits.push((edit.path.clone(), edit.value.clone(), edit.span));
        }
    }
    Ok(changed)
}

impl EditedScenario {
    /// Returns the edit that produced the text a diagnostic points at.
    fn source_edit(&self, diagnostic: &Diagnostic) -> Option<&(String, String, Span)> {
        let flag = self.text.flag_at(diagnostic.span)?;
        self.edits.get(flag.parse::<usize>().ok()?)
    }

    /// Moves a diagnostic to the position of its edit in the study.
    fn relocate(&self, diagnostic: Diagnostic) -> Option<Diagnostic> {
        let (path, _, span) = self.source_edit(&diagnostic)?.clone();
        let origin = EditedText::origin_help(self.text.flag_at(diagnostic.span)?);
        let mut help = diagnostic.help;
        help.retain(|line| *line != origin);
        help.push(format!("it is inserted at `{path}` in the scenario"));
        let secondary = Vec::new();
        Some(Diagnostic { span, secondary, help, ..diagnostic })
    }
}

fn build_metrics(study: &Study, plan: &Plan) -> Result<Vec<Metric>, Vec<Diagnostic>> {
    let mut metrics = Vec::new();
    let mut errors = Vec::new();
    for measure in &study.measures {
        let named = decode_named(&study.text, &measure.node);
        let named = named.expect("the metric parsed when the study was loaded");
        match measure.metric.build(&study.text, &named, plan) {
            Ok(metric) => metrics.push(metric),
            Err(diagnostics) => errors.extend(diagnostics),
        }
    }
    if errors.is_empty() { Ok(metrics) } else { Err(errors) }
}

fn evaluate_closed_form(
    study: &Study,
    measure: &Measure,
    points: &[usize],
    plan: &Plan,
) -> Result<Option<f64>, Diagnostic> {
    let Some(ClosedFormCall { form, arguments }) = &measure.closed_form else { return Ok(None) };
    let bad_setting =
        |span, reason| Diagnostic::error(Code::BadSetting, span, reason).label("here");
    let tree = SyntaxTree::parse(&plan.text).expect("a loaded scenario parses");
    let mut values: Vec<ParameterValue> = Vec::new();
    for (argument, (_, kind)) in arguments.iter().zip(form.parameters) {
        let text = match &argument.from {
            ArgumentSource::Given(text) => text,
            ArgumentSource::Axis(axis) => &study.axes[*axis].points[points[*axis]].label,
            ArgumentSource::Path(path) => {
                let node = tree.find(&plan.text, path);
                let node = node.map_err(|error| bad_setting(argument.span, error.to_string()))?;
                node.string(&plan.text).unwrap_or(node.text(&plan.text))
            }
        };
        values.push(kind.read(text).map_err(|reason| bad_setting(argument.span, reason))?);
    }
    Ok(form.evaluate(&values))
}

impl GridCell {
    /// Returns the cache key: a hash of the scenario, metrics, seeds, engine and study versions,
    /// and crate version.
    pub fn key(&self, study: &Study, first: u64, seeds: u64) -> String {
        let metrics: Vec<&str> =
            study.measures.iter().map(|measure| measure.node.text(&study.text)).collect();
        let version = env!("CARGO_PKG_VERSION");
        let all =
            (self.plan.text.trim(), metrics, first, seeds, ENGINE_EPOCH, STUDY_EPOCH, version);
        format!("{:032x}", digest(&all).fold.end())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::study::file::AxisValue;

    #[test]
    fn a_grid_has_every_combination_once_and_one_cell_without_axes() {
        let axis = |points: usize| Axis {
            label: None,
            name: String::new(),
            points: (0..points)
                .map(|_| AxisValue { label: String::new(), edits: vec![] })
                .collect(),
        };
        let grid = combinations(&[axis(2), axis(3)]);
        assert_eq!(grid, [[0, 0], [0, 1], [0, 2], [1, 0], [1, 1], [1, 2]]);
        assert_eq!(combinations(&[]), [Vec::<usize>::new()]);
    }

    #[test]
    fn blanking_preserves_lines_and_offsets() {
        let text = "é(\n a: X(1),\n)";
        let start = text.find('X').expect("the text has the placeholder");
        let blanked = blank_outside(text, Span { start, end: start + 4 });
        assert_eq!(blanked.len(), text.len());
        assert_eq!(blanked.find("X(1)"), Some(start));
        assert_eq!(blanked.lines().count(), text.lines().count());
    }
}
