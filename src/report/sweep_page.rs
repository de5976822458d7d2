//! Renders sweep results as HTML: seed counts per property, and the smallest seed of each failure.
//!
//! ```text
//!   case            agreement        no_blocking          one row per scenario and variation
//!   partition       1000 of 1000     ✗ 12 of 1000         seed count, with confidence interval
//!   failures        fingerprint · seeds · smallest seed · witness message · command
//! ```
//!
//! The page has no scripts, and its Content Security Policy allows none. Its input is plain data,
//! so reports do not depend on the sweep code. A count of zero failures is always shown with an
//! upper bound on the failure rate.

use super::{page::document, svg::escape};
use crate::{
    base::{assets::REPORT, order::Order as _, text::plural::plural},
    blueprint::coverage::ModelCoverage,
};
use std::fmt::Write as _;

#[doc(hidden)]
#[deprecated]
pub use super::compat::sweep_page::*;

/// The sweep results for one variation of a scenario.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SweepCase {
    /// The scenario's title.
    pub title: String,
    /// The scenario file and the varied settings.
    pub name: String,
    /// A description of the expectation and whether it was met.
    pub expected: String,
    /// Whether the expectation was met.
    pub standing: ExpectationStatus,
    /// The number of seeds run.
    pub seeds: u64,
    /// The results per property, in scenario order.
    pub properties: Vec<PropertyCounts>,
    /// The distinct failures, most important first.
    pub failures: Vec<FailureGroup>,
    /// The id and class of each fault rule, and the number of seeds in which it had an effect.
    pub rules: Vec<(String, String, u64)>,
    /// Additional remarks, such as statistical bounds or early termination.
    pub notes: Vec<String>,
}

/// Whether a sweep met its scenario's expectation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExpectationStatus {
    /// The expectation was met.
    Met,
    /// Too few seeds tested the properties to decide.
    #[default]
    Undecided,
    /// The expectation was not met.
    NotMet,
}

impl ExpectationStatus {
    fn mark(self) -> &'static str {
        match self {
            Self::Met => "✓",
            Self::Undecided => "?",
            Self::NotMet => "✗",
        }
    }
}

/// The results of one property over all seeds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PropertyCounts {
    /// The property's name.
    pub property: String,
    /// The number of seeds that violated the property.
    pub violated: u64,
    /// The number of seeds for which the checker was inconclusive.
    pub unknown: u64,
    /// The number of seeds that exercised the property.
    pub exercised: u64,
    /// The formatted 95 % confidence interval of the violation rate.
    pub share: String,
    /// Whether the scenario expects a violation.
    pub is_expected: bool,
}

/// A group of failures with the same fingerprint.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FailureGroup {
    /// The fingerprint that identifies this kind of failure.
    pub fingerprint: String,
    /// The number of seeds with this failure.
    pub seeds: u64,
    /// The formatted 95 % confidence interval of the failure rate.
    pub share: String,
    /// The smallest seed that reproduces the failure.
    pub smallest: u64,
    /// The witness message.
    pub sentence: String,
    /// The command that writes the report for the smallest seed.
    pub command: String,
    /// Whether the scenario expects this failure.
    pub is_expected: bool,
}

const STYLE: &[&str] = &["page.css", "parts.css", "sweep.css"];

/// Renders sweep results as an HTML document.
pub fn sweep_page(title: &str, command: &str, cases: &[SweepCase]) -> String {
    sweep_page_with_models(title, command, cases, &[])
}

/// Like [`sweep_page`], with the coverage of each case's model.
pub(crate) fn sweep_page_with_models(
    title: &str,
    command: &str,
    cases: &[SweepCase],
    models: &[Option<ModelCoverage>],
) -> String {
    let mut out = document::html_head(title, "", &REPORT.concat(STYLE));
    let seeds: u64 = cases.iter().map(|case| case.seeds).sum();
    let count = |status| cases.iter().filter(|case| case.standing == status).count();
    let rest = match (count(ExpectationStatus::Undecided), count(ExpectationStatus::NotMet)) {
        (0, 0) => String::new(),
        (undecided, 0) => format!(", {undecided} undecided"),
        (0, not) => format!(", {not} not as expected"),
        (undecided, not) => format!(", {undecided} undecided, {not} not as expected"),
    };
    let met = count(ExpectationStatus::Met);
    _ = writeln!(
        out,
        "<header><h1>{}</h1><p class=\"address\">{met} of {} as expected{rest} · {seeds} runs</p></header>\n<main>",
        escape(title),
        cases.len()
    );
    write_verdict_table(&mut out, cases);
    for (index, case) in cases.iter().enumerate() {
        write_case(&mut out, case, models.get(index).and_then(Option::as_ref));
    }
    _ = writeln!(
        out,
        "<p class=\"again\">Again: <code>{}</code></p>\n</main>\n</body>\n</html>",
        escape(command)
    );
    out
}

/// Writes the verdict table, with one row per case and one column per property.
fn write_verdict_table(out: &mut String, cases: &[SweepCase]) {
    let mut properties: Vec<&str> = Vec::new();
    for cell in cases.iter().flat_map(|case| &case.properties) {
        if !properties.contains(&cell.property.as_str()) {
            properties.push(&cell.property);
        }
    }
    *out += "<h2>Verdicts</h2>\n<div class=\"scroll\"><table class=\"grid\"><thead><tr><th scope=\"col\">case</th>";
    for property in &properties {
        // Allow line breaks after dots.
        _ = write!(out, "<th scope=\"col\">{}</th>", escape(property).replace('.', ".<wbr>"));
    }
    *out += "</tr></thead>\n<tbody>\n";
    for case in cases {
        // Allow line breaks after slashes.
        let name = escape(&case.name).replace('/', "/<wbr>");
        let mark = case.standing.mark();
        _ = write!(out, "<tr><th scope=\"row\">{mark} {name}</th>");
        for property in &properties {
            let cell = case.properties.iter().find(|cell| cell.property == *property);
            *out +=
                &cell.map_or_else(|| "<td></td>".to_owned(), |cell| verdict_cell(cell, case.seeds));
        }
        *out += "</tr>\n";
    }
    *out += "</tbody></table></div>\n";
}

fn verdict_cell(cell: &PropertyCounts, seeds: u64) -> String {
    let (class, mark) = match cell {
        PropertyCounts { violated: 1.., is_expected: true, .. } => ("demonstrated", "✗"),
        PropertyCounts { violated: 1.., .. } => ("violated", "✗"),
        PropertyCounts { unknown: 1.., .. } => ("unknown", "?"),
        PropertyCounts { exercised: 0, .. } => ("not_exercised", "–"),
        _ => ("holds", "✓"),
    };
    let counted = if cell.violated > 0 {
        format!("{} of {seeds}", cell.violated)
    } else if cell.exercised == 0 {
        "not exercised".to_owned()
    } else {
        format!("in {} of {seeds}", cell.exercised)
    };
    let interval = escape(&cell.share);
    format!(
        "<td class=\"{class}\" title=\"violated in {} of {seeds} seeds: 95 % interval {interval}; \
         exercised in {}; unknown in {}\"><span aria-hidden=\"true\">{mark}</span> {counted}\
         <span class=\"interval\">{interval}</span></td>",
        cell.violated, cell.exercised, cell.unknown
    )
}

fn write_case(out: &mut String, case: &SweepCase, model: Option<&ModelCoverage>) {
    _ = writeln!(
        out,
        "<section class=\"case\"><h2>{}</h2>\n<p class=\"address\"><code>{}</code> · {}</p>\n<p \
         class=\"expected\">expected: {}</p>",
        escape(&case.title),
        escape(&case.name),
        plural(case.seeds, "seed"),
        escape(&case.expected)
    );
    if !case.failures.is_empty() {
        *out += "<div class=\"scroll\"><table class=\"failures\"><thead><tr><th \
             scope=\"col\">failure</th><th scope=\"col\">seeds</th><th scope=\"col\">smallest \
             seed</th><th scope=\"col\">witness</th></tr></thead>\n<tbody>\n";
        for failure in &case.failures {
            let expected = if failure.is_expected { " (expected)" } else { "" };
            _ = writeln!(
                out,
                "<tr class=\"{}\"><th scope=\"row\">{}{expected}</th><td>{}<span class=\"interval\">{}\
                 </span></td><td>{}</td><td>{}<br><code>{}</code></td></tr>",
                if failure.is_expected { "demonstrated" } else { "violated" },
                escape(&failure.fingerprint),
                failure.seeds,
                escape(&failure.share),
                failure.smallest,
                escape(&failure.sentence),
                escape(&failure.command)
            );
        }
        *out += "</tbody></table></div>\n";
    }
    for (id, class, effective) in &case.rules {
        let bad = if *effective == 0 { " class=\"idle\"" } else { "" };
        _ = writeln!(
            out,
            "<p{bad}>rule <code>{}</code> ({}): had an effect in {effective} of {}</p>",
            escape(id),
            escape(class),
            plural(case.seeds, "seed")
        );
    }
    for note in &case.notes {
        _ = writeln!(out, "<p class=\"note\">{}</p>", escape(note));
    }
    if let Some(model) = model {
        write_model(out, model);
    }
    *out += "</section>\n";
}

/// Writes one table of handlers, statements and branches, in the scenario's order.
fn write_model(out: &mut String, model: &ModelCoverage) {
    let handlers = model
        .handlers
        .iter()
        .map(|own| (&own.subject, "", own.describe(usize::MAX), own.succeeded));
    let statements =
        model.statements.iter().map(|own| (&own.subject, &*own.text, own.describe(), own.matched));
    let branches = model.branches.iter().map(|own| (&own.subject, "", own.describe(), own.taken));
    let mut rows: Vec<_> = handlers.chain(statements).chain(branches).collect();
    rows.order_by_key(|(subject, ..)| subject.offset);
    *out += "<h3>Coverage of the model</h3>\n<div class=\"scroll\"><table class=\"failures\"><thead><tr><th \
             scope=\"col\">handler or action</th><th scope=\"col\">line</th><th \
             scope=\"col\">in all seeds</th></tr></thead>\n<tbody>\n";
    for (subject, text, counts, successes) in rows {
        let class = if successes == 0 { " class=\"idle\"" } else { "" };
        let code = if text.is_empty() {
            String::new()
        } else {
            format!("<br><code>{}</code>", escape(text))
        };
        let (name, counts) = (escape(&subject.name), escape(&counts));
        _ = writeln!(
            out,
            "<tr><th scope=\"row\">{name}{code}</th><td>{}</td><td{class}>{counts}</td></tr>",
            subject.line
        );
    }
    _ = writeln!(
        out,
        "</tbody></table></div>\n<p class=\"note\">{}</p>",
        escape(&model.describe_overlap())
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_shows_every_count_and_has_no_scripts() {
        let evil = "</td><script>x</script>";
        let cell = |property: &str, violated, exercised| PropertyCounts {
            property: property.to_owned(),
            violated,
            exercised,
            share: "0.1 % – 25 %".to_owned(),
            ..PropertyCounts::default()
        };
        let case = SweepCase {
            title: evil.to_owned(),
            name: "partition.ron".to_owned(),
            seeds: 40,
            properties: vec![cell("a.b", 3, 40), cell("c", 0, 39), cell("d", 0, 0)],
            failures: vec![FailureGroup {
                sentence: evil.to_owned(),
                smallest: 17,
                seeds: 3,
                ..FailureGroup::default()
            }],
            rules: vec![("window".to_owned(), "crash".to_owned(), 0)],
            ..SweepCase::default()
        };
        let page = sweep_page("A sweep", "splitbrain sweep x", &[case]);
        for expected in [
            "✗</span> 3 of 40",
            "in 39 of 40",
            "not exercised",
            "0.1 % – 25 %",
            "<td>17</td>",
            "class=\"idle\"",
        ] {
            assert!(page.contains(expected), "{expected} in {page}");
        }
        assert!(!page.contains("<script"), "the page has no scripts");
    }
}
