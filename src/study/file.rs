//! Parses and validates study files.
//!
//! ```text
//!   Study( title, finding, scenario: "file.ron" or Scenario(…),
//!          variants: [(name, of: [(name, set: [(path, value)])])],     axes of named edits
//!          vary:     [(name, path, values)],                           axes of values
//!          seeds, measure: [(name, metric, closed_form)], charts: [(x, y, …)] )
//! ```
//!
//! Values use scenario syntax and are substituted like `--set`, so each cell is an ordinary
//! scenario. Errors in a value are reported at its position in the study. The `finding` becomes the
//! chart title. A chart plots one axis on x, and the other axes not fixed by `only` form its
//! series. An axis or a measure may have a `label`, which charts show instead of its name.
//!
//! Limits: 1,000 cells per study and eight series per chart.

mod model;

use super::{
    closed_forms::{self, ClosedForm},
    metrics::{self, MetricEntry},
};
use crate::base::order::Order as _;
use crate::base::text::{
    decode::{NamedValue, decode_all, decode_named},
    diagnostic::{Code, Diagnostic},
    source::{Span, SyntaxNode, SyntaxTree},
};
use serde::Deserialize;

/// A parsed and validated study.
pub struct Study {
    /// The source text, to which all spans refer.
    pub text: String,
    /// A one-line title.
    pub title: String,
    /// The conclusion, in one sentence.
    pub finding: String,
    /// The base scenario, to which each combination of settings is applied.
    pub base: BaseScenario,
    /// The axes of the grid.
    pub axes: Vec<Axis>,
    /// The number of seeds per combination of settings.
    pub seeds: u64,
    /// The quantities to measure.
    pub measures: Vec<Measure>,
    /// The charts to draw.
    pub charts: Vec<ChartSpec>,
}

/// The location of a study's base scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BaseScenario {
    /// A separate scenario file.
    File {
        /// The path, relative to the study's directory.
        path: String,
        /// The position of the path in the study.
        span: Span,
    },
    /// A scenario written inline at this span.
    Inline(Span),
}

/// One dimension of the parameter grid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Axis {
    /// The name used in tables, and in charts if there is no label.
    pub name: String,
    pub label: Option<String>,
    /// The values along the axis. Never empty.
    pub points: Vec<AxisValue>,
}

/// One value of a grid axis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AxisValue {
    /// The label used in tables and charts.
    pub label: String,
    /// The edits that this value applies to the scenario.
    pub edits: Vec<Edit>,
}

/// An override of one scenario setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edit {
    /// The path of the setting, such as `network.loss`.
    pub path: String,
    /// The new value, in scenario syntax.
    pub value: String,
    /// The position of the value in the study.
    pub span: Span,
}

/// A named metric to measure for every combination of settings.
pub struct Measure {
    /// The name used in tables, and in charts if there is no label.
    pub name: String,
    pub label: Option<String>,
    /// The definition of the metric.
    pub metric: &'static MetricEntry,
    /// The syntax node of the metric and its options.
    pub node: SyntaxNode,
    /// The formula to compare the measurement with.
    pub closed_form: Option<ClosedFormCall>,
}

/// A closed form with its arguments.
pub struct ClosedFormCall {
    /// The formula to evaluate.
    pub form: &'static ClosedForm,
    /// The arguments, in parameter order.
    pub arguments: Vec<Argument>,
}

/// An argument of a closed form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Argument {
    /// The source of the value.
    pub from: ArgumentSource,
    /// The position of the argument in the study.
    pub span: Span,
}

/// The source of a closed-form argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ArgumentSource {
    /// The value of the scenario setting at this path, for the current combination of settings.
    Path(String),
    /// The current value of the grid axis with this index.
    Axis(usize),
    /// A literal value.
    Given(String),
}

/// The specification of one chart in a study.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChartSpec {
    /// The chart title. Defaults to the study's finding.
    pub finding: Option<String>,
    /// The index of the grid axis plotted on x.
    pub x: usize,
    /// The index of the measure plotted on y.
    pub y: usize,
    /// The scale of x.
    pub x_scale: AxisScale,
    /// The scale of y.
    pub y_scale: AxisScale,
    /// The axes held fixed, as `(axis index, point index)` pairs.
    pub only: Vec<(usize, usize)>,
}

/// The scale of a chart axis.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum AxisScale {
    /// A linear scale.
    #[default]
    Linear,
    /// A logarithmic scale.
    Log,
}

/// Maximum number of combinations of settings (grid cells) in a study.
pub const CELLS_MAX: usize = 1_000;
/// Maximum number of series in a chart.
const SERIES_MAX: usize = 8;

/// Returns the span of an option of `named`, or the span of its name if the option is omitted.
pub fn option_span(text: &str, named: &NamedValue<'_>, field: &str) -> Span {
    named.span_of(text, field)
}

/// Parses and validates a study.
///
/// # Errors
/// Returns all errors found, in source order.
pub fn load(text: &str) -> Result<Study, Vec<Diagnostic>> {
    let full_span = Span { start: 0, end: text.len() };
    let root = SyntaxTree::parse(text).map_err(|error| vec![error])?.root;
    let model: model::Study = decode_all(text, full_span)?;
    let mut parser = StudyParser { text, root: &root, errors: Vec::new() };
    let study = parser.study(model);
    match study {
        Some(study) if parser.errors.is_empty() => Ok(study),
        _ => {
            parser.errors.order_by_key(|error| error.span);
            Err(parser.errors)
        }
    }
}

struct StudyParser<'a> {
    text: &'a str,
    root: &'a SyntaxNode,
    errors: Vec<Diagnostic>,
}

impl StudyParser<'_> {
    fn study(&mut self, model: model::Study) -> Option<Study> {
        let base = self.base();
        let mut axes = self.variant_axes(&model.variants);
        axes.extend(self.value_axes(&model.vary));
        self.validate_axes(&axes);
        if model.seeds == 0 {
            self.error_at_field("seeds", Code::ZeroNotAllowed, "a study needs at least one seed");
        }
        let measures: Vec<Measure> = self.measures(&model.measure, &axes);
        let complete = measures.len() == model.measure.len();
        let charts =
            if complete { self.charts(model.charts, &axes, &measures) } else { Vec::new() };
        let title = model.title;
        let finding = model.finding;
        let seeds = model.seeds;
        let text = self.text.to_owned();
        Some(Study { text, title, finding, base: base?, axes, seeds, measures, charts })
    }

    fn error(&mut self, code: Code, span: Span, message: impl Into<String>) {
        self.errors.push(Diagnostic::error(code, span, message).label("here"));
    }

    fn error_at_field(&mut self, field: &str, code: Code, message: &str) {
        let node = self.root.field(self.text, field).unwrap_or(self.root);
        self.error(code, node.anchor(), message);
    }

    fn items(&self, field: &str) -> Vec<SyntaxNode> {
        self.root.field(self.text, field).map_or_else(Vec::new, |list| list.items().to_vec())
    }

    fn base(&mut self) -> Option<BaseScenario> {
        let node = self.root.field(self.text, "scenario")?;
        if let Some(path) = node.string(self.text) {
            return Some(BaseScenario::File { path: path.to_owned(), span: node.span });
        }
        if node.name(self.text) == Some("Scenario") {
            return Some(BaseScenario::Inline(node.span));
        }
        let message = "expected the path of a scenario file in quotes, or `Scenario(…)`";
        self.error(Code::WrongType, node.anchor(), message);
        None
    }

    fn variant_axes(&mut self, all: &[model::Variants]) -> Vec<Axis> {
        let mut axes = Vec::new();
        for (axis, node) in all.iter().zip(self.items("variants")) {
            let nodes = node.field(self.text, "of").map_or(&[][..], |list| list.items());
            let points = axis.of.iter().zip(nodes).map(|(variant, node)| {
                let edits = node.field(self.text, "set").map_or(&[][..], |list| list.items());
                let edits = variant
                    .set
                    .iter()
                    .zip(edits)
                    .map(|((path, _), pair)| self.edit(path, &pair.items()[1]));
                AxisValue { label: variant.name.clone(), edits: edits.collect() }
            });
            axes.push(Axis {
                name: axis.name.clone(),
                label: axis.label.clone(),
                points: points.collect(),
            });
        }
        axes
    }

    fn value_axes(&mut self, all: &[model::Vary]) -> Vec<Axis> {
        let mut axes = Vec::new();
        for (axis, node) in all.iter().zip(self.items("vary")) {
            let values = node.field(self.text, "values").map_or(&[][..], |list| list.items());
            let points = values.iter().map(|value| {
                let label = value.string(self.text).unwrap_or(value.text(self.text));
                AxisValue { label: label.to_owned(), edits: vec![self.edit(&axis.path, value)] }
            });
            axes.push(Axis {
                name: axis.name.clone(),
                label: axis.label.clone(),
                points: points.collect(),
            });
        }
        axes
    }

    fn edit(&self, path: &str, value: &SyntaxNode) -> Edit {
        Edit { path: path.to_owned(), value: value.text(self.text).to_owned(), span: value.span }
    }

    /// Checks that names are unique, no axis is empty and the grid is within the cell limit.
    fn validate_axes(&mut self, axes: &[Axis]) {
        let nodes = [self.items("variants"), self.items("vary")].concat();
        for (index, (axis, node)) in axes.iter().zip(&nodes).enumerate() {
            let span = node.field(self.text, "name").map_or(node.anchor(), |name| name.span);
            if axes[..index].iter().any(|other| other.name == axis.name) {
                let message = format!("two axes are called `{}`", axis.name);
                self.error(Code::DuplicateField, span, message);
            }
            if axis.points.is_empty() {
                self.error(Code::ZeroNotAllowed, span, "an axis needs at least one value");
            }
            for (index, point) in axis.points.iter().enumerate() {
                if axis.points[..index].iter().any(|other| other.label == point.label) {
                    let message = format!("`{}` is listed twice", point.label);
                    let span = point.edits.first().map_or(span, |edit| edit.span);
                    self.error(Code::DuplicateField, span, message);
                }
            }
        }
        let cells = axes.iter().try_fold(1_usize, |all, axis| all.checked_mul(axis.points.len()));
        if cells.is_none_or(|cells| CELLS_MAX < cells) {
            let message = format!("the grid has more than {CELLS_MAX} cells");
            self.error(Code::OutOfRange, self.root.anchor(), message);
        }
    }

    fn measures(&mut self, all: &[model::Measure], axes: &[Axis]) -> Vec<Measure> {
        if all.is_empty() {
            self.error_at_field(
                "measure",
                Code::ZeroNotAllowed,
                "a study needs at least one measure",
            );
        }
        let mut measures: Vec<Measure> = Vec::new();
        for (measure, node) in all.iter().zip(self.items("measure")) {
            if measures.iter().any(|other| other.name == measure.name) {
                let span = node.field(self.text, "name").map_or(node.anchor(), |name| name.span);
                self.error(
                    Code::DuplicateField,
                    span,
                    format!("`{}` is measured twice", measure.name),
                );
            }
            let metric = node.field(self.text, "metric").and_then(|node| self.metric(node));
            let form =
                node.field(self.text, "closed_form").map(|node| self.closed_form(node, axes));
            let (Some((metric, metric_node)), false) = (metric, matches!(form, Some(None))) else {
                continue;
            };
            let name = measure.name.clone();
            let closed_form = form.flatten();
            measures.push(Measure {
                name,
                label: measure.label.clone(),
                metric,
                node: metric_node,
                closed_form,
            });
        }
        measures
    }

    fn named<'n>(&mut self, node: &'n SyntaxNode) -> Option<(&str, &'n SyntaxNode)> {
        match decode_named(self.text, node) {
            Ok(named) => Some((named.name, node)),
            Err(error) => {
                self.errors.push(error);
                None
            }
        }
    }

    fn metric(&mut self, node: &SyntaxNode) -> Option<(&'static MetricEntry, SyntaxNode)> {
        let text = self.text;
        let (name, node) = self.named(node).map(|(name, node)| (name.to_owned(), node))?;
        let known = metrics::ALL.iter().find(|entry| entry.name == name);
        if known.is_none() {
            let names = metrics::ALL.iter().map(|entry| entry.name);
            let message = format!("no metric is called `{name}`");
            let diagnostic = Diagnostic::error(Code::UnknownMetric, node.anchor(), message);
            self.errors.push(diagnostic.label("not a metric").suggest(&name, "metrics", names));
        }
        debug_assert!(node.span.end <= text.len(), "a syntax node lies within the source");
        known.map(|entry| (entry, node.clone()))
    }

    fn closed_form(&mut self, node: &SyntaxNode, axes: &[Axis]) -> Option<ClosedFormCall> {
        let name = self.named(node)?.0.to_owned();
        let Some(form) = closed_forms::find(&name) else {
            let names = closed_forms::ALL.iter().map(|form| form.name);
            let message = format!("no closed form is called `{name}`");
            let diagnostic = Diagnostic::error(Code::UnknownClosedForm, node.anchor(), message);
            self.errors.push(diagnostic.suggest(&name, "closed forms", names));
            return None;
        };
        let before = self.errors.len();
        let known = || form.parameters.iter().map(|(name, _)| *name);
        for field in node.fields() {
            let name = field.name(self.text);
            if !known().any(|known| known == name) {
                let message = format!("`{}` has no parameter `{name}`", form.name);
                let diagnostic = Diagnostic::error(Code::UnknownField, field.name, message);
                self.errors.push(diagnostic.suggest(name, "parameters", known()));
            }
        }
        let mut arguments = Vec::new();
        for (name, kind) in form.parameters {
            let Some(value) = node.field(self.text, name) else {
                let message = format!("`{}` needs the parameter `{name}`", form.name);
                self.error(Code::MissingField, node.anchor(), message);
                continue;
            };
            arguments.extend(self.argument(value, *kind, axes));
        }
        (self.errors.len() == before).then_some(ClosedFormCall { form, arguments })
    }

    fn argument(
        &mut self,
        node: &SyntaxNode,
        kind: closed_forms::ParameterType,
        axes: &[Axis],
    ) -> Option<Argument> {
        let span = node.span;
        if let (Some(from), [value]) = (node.name(self.text), node.items()) {
            let value = value.string(self.text);
            match (from, value) {
                ("At", Some(path)) => {
                    return Some(Argument { from: ArgumentSource::Path(path.to_owned()), span });
                }
                ("Axis", Some(name)) => {
                    let names = axes.iter().map(|axis| axis.name.as_str());
                    let axis = self.resolve_name("axis", "axes", name, span, names)?;
                    return Some(Argument { from: ArgumentSource::Axis(axis), span });
                }
                _ => {}
            }
        }
        let literal = node.string(self.text).unwrap_or(node.text(self.text));
        if let Err(reason) = kind.read(literal) {
            let help = "or write `At(\"a.path\")` to read it from the scenario of each cell, or \
                 `Axis(\"its name\")` for the cell's value on that axis";
            let diagnostic = Diagnostic::error(Code::BadSetting, span, reason).label("here");
            self.errors.push(diagnostic.help(help));
            return None;
        }
        Some(Argument { from: ArgumentSource::Given(literal.to_owned()), span })
    }

    fn charts(
        &mut self,
        all: Vec<model::Chart>,
        axes: &[Axis],
        measures: &[Measure],
    ) -> Vec<ChartSpec> {
        let nodes = self.items("charts");
        let charts = all.into_iter().zip(&nodes);
        charts.filter_map(|(chart, node)| self.chart(chart, node, axes, measures)).collect()
    }

    fn chart(
        &mut self,
        chart: model::Chart,
        node: &SyntaxNode,
        axes: &[Axis],
        measures: &[Measure],
    ) -> Option<ChartSpec> {
        let span = |field| node.field(self.text, field).map_or(node.anchor(), |node| node.span);
        let at_x = span("x");
        let at_y = span("y");
        let at_only = span("only");
        let axis_names = || axes.iter().map(|axis| axis.name.as_str());
        let measure_names = || measures.iter().map(|measure| measure.name.as_str());
        let x = self.resolve_name("axis", "axes", &chart.x, at_x, axis_names());
        let y = self.resolve_name("measure", "measures", &chart.y, at_y, measure_names());
        let mut only = Vec::new();
        for (name, label) in &chart.only {
            let axis = self.resolve_name("axis", "axes", name, at_only, axis_names())?;
            let labels = axes[axis].points.iter().map(|point| point.label.as_str());
            only.push((axis, self.resolve_name("point", "points", label, at_only, labels)?));
        }
        let x = x?;
        let y = y?;
        let free = |index: &usize| *index != x && only.iter().all(|(fixed, _)| fixed != index);
        let series: usize =
            (0..axes.len()).filter(free).map(|index| axes[index].points.len()).product();
        if SERIES_MAX < series {
            let message =
                format!("{series} lines are too many for one chart: select fewer with `only`");
            self.error(Code::OutOfRange, node.anchor(), message);
        }
        let x_scale = chart.x_scale;
        let y_scale = chart.y_scale;
        Some(ChartSpec { finding: chart.finding, x, y, x_scale, y_scale, only })
    }

    fn resolve_name<'n>(
        &mut self,
        noun: &str,
        plural: &str,
        name: &str,
        span: Span,
        known: impl Iterator<Item = &'n str> + Clone,
    ) -> Option<usize> {
        let index = known.clone().position(|known| known == name);
        if index.is_none() {
            let message = format!("no {noun} of this study is called `{name}`");
            let diagnostic = Diagnostic::error(Code::UnknownAxis, span, message).label("here");
            self.errors.push(diagnostic.suggest(name, plural, known));
        }
        index
    }
}
