//! Renders sweep results as HTML: what failed, the coverage of the model, and every verdict.
//!
//! ```text
//!   failures   property · witness · how often · story of the smallest seed · command
//!   coverage   per case: how often each handler, statement and branch ran
//!   verdicts   per case: the seeds that violated and exercised each property, and the faults
//! ```
//!
//! The page has no scripts, and its Content Security Policy allows none. Its input is plain data,
//! so reports do not depend on the sweep code. A count of zero failures is always shown with an
//! upper bound on the failure rate.

use super::{
    page::document,
    svg::{escape, prose},
};
use crate::{
    base::{assets::REPORT, order::Order as _, text::plural::plural},
    vocabulary::blueprint::coverage::ModelCoverage,
};
use std::fmt::Write as _;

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
    /// The formatted 95 % confidence interval of the violation rate, or its upper bound.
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

/// What a page shows about a case besides its counts.
#[derive(Default)]
pub(crate) struct CaseDetails {
    pub(crate) model: Option<ModelCoverage>,
    /// For each failure, the markup of its story, or the reason why it has none.
    pub(crate) stories: Vec<Result<String, String>>,
}

const STYLE: &[&str] = &["page.css", "parts.css", "opening.css", "waterfall.css", "sweep.css"];

/// Renders sweep results as an HTML document, with the stories and the coverage of each case.
pub(crate) fn sweep_page(
    title: &str,
    command: &str,
    cases: &[SweepCase],
    details: &[CaseDetails],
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
        "<header><h1>{}</h1><p class=\"address\">{met} of {} as expected{rest} · {}</p></header>\n<main>",
        escape(title),
        cases.len(),
        plural(seeds, "run")
    );
    write_failures(&mut out, cases, details);
    let models =
        cases.iter().zip(details).filter_map(|(case, own)| Some((case, own.model.as_ref()?)));
    for (nth, (case, model)) in models.enumerate() {
        out += if nth == 0 { "<h2>Coverage of the model</h2>\n" } else { "" };
        write_model(&mut out, case, model);
    }
    out += "<h2>Verdicts</h2>\n<div class=\"cases\">\n";
    cases.iter().for_each(|case| write_case(&mut out, case));
    _ = writeln!(
        out,
        "</div>\n<p class=\"again\">Repeat the sweep: {}</p>\n</main>\n</body>\n</html>",
        code(command)
    );
    out
}

/// Escapes a path or a name, and lets lines break between its words.
fn breakable(text: &str) -> String {
    escape(text).replace('/', "/<wbr>").replace('_', "_<wbr>").replace('.', "<wbr>.")
}

/// Renders a command or a path, whose flags stay on one line.
fn code(text: &str) -> String {
    let words = text.split_whitespace().map(|word| match word.starts_with('-') {
        true => format!("<span class=\"flag\">{}</span>", breakable(word)),
        false => breakable(word),
    });
    format!("<code>{}</code>", words.collect::<Vec<_>>().join(" "))
}

/// Writes the failures of all cases, the unexpected ones first, and the cases that lack an expected one.
fn write_failures(out: &mut String, cases: &[SweepCase], details: &[CaseDetails]) {
    let mut items: Vec<(bool, String)> = Vec::new();
    for (index, case) in cases.iter().enumerate() {
        let is_explained = case.failures.iter().any(|failure| !failure.is_expected);
        if case.standing == ExpectationStatus::NotMet && !is_explained {
            let title = escape(&case.title);
            let expected = prose(&case.expected);
            let name = code(&case.name);
            let html = format!(
                "<article class=\"failure\"><h3>{title} {name}</h3>\n<p class=\"violation\">\
                 <strong>✗ not as expected</strong> {expected}</p></article>\n"
            );
            items.push((false, html));
        }
        for (nth, failure) in case.failures.iter().enumerate() {
            let story = details.get(index).and_then(|details| details.stories.get(nth));
            let story = match story {
                Some(Ok(html)) => html.clone(),
                Some(Err(reason)) => {
                    format!("<p class=\"omitted\">No story: {}.</p>\n", prose(reason))
                }
                None => String::new(),
            };
            items.push((failure.is_expected, failure_html(case, failure, &story)));
        }
    }
    if items.is_empty() {
        let all_met = cases.iter().all(|case| case.standing == ExpectationStatus::Met);
        *out += match all_met {
            true => {
                "<p class=\"outcome holds\"><strong>✓ No seed failed.</strong> This is not a proof.</p>\n"
            }
            false => {
                "<p class=\"outcome\"><strong>? No seed failed,</strong> but the sweep is undecided. \
                      The verdicts say why.</p>\n"
            }
        };
    }
    for (is_expected, heading) in [(false, "Failures"), (true, "Expected failures")] {
        let mut selected = items.iter().filter(|(own, _)| *own == is_expected).peekable();
        out.extend(selected.peek().map(|_| format!("<h2>{heading}</h2>\n")));
        out.extend(selected.map(|(_, html)| html.as_str()));
    }
}

fn failure_html(case: &SweepCase, failure: &FailureGroup, story: &str) -> String {
    format!(
        "<article class=\"failure{}\"><h3>{} {}</h3>\n\
         <p class=\"violation\"><strong>✗ {}</strong> {}</p>\n\
         <p class=\"rate\"><meter value=\"{failed}\" max=\"{}\"></meter> <strong>{failed} of {}</strong> \
         <span>95 % confidence interval of the failure rate: <span class=\"interval\">{}</span></span></p>\n\
         {story}<p class=\"again\">Seed {} is the smallest: {}</p></article>\n",
        if failure.is_expected { " demonstrated" } else { "" },
        escape(&case.title),
        code(&case.name),
        breakable(&failure.fingerprint),
        prose(&failure.sentence),
        case.seeds,
        plural(case.seeds, "seed"),
        escape(&failure.share),
        failure.smallest,
        code(&failure.command),
        failed = failure.seeds,
    )
}

fn verdict_row(cell: &PropertyCounts, seeds: u64) -> String {
    let (class, verdict) = match *cell {
        PropertyCounts { violated: violated @ 1.., is_expected, .. } => (
            if is_expected { "demonstrated" } else { "violated" },
            format!("✗ violated in {violated}"),
        ),
        PropertyCounts { unknown: unknown @ 1.., .. } => {
            ("unknown", format!("? unknown in {unknown}"))
        }
        PropertyCounts { exercised: 0, .. } => ("not_exercised", "– not exercised".to_owned()),
        PropertyCounts { exercised, .. } => ("holds", format!("✓ holds in {exercised}")),
    };
    // Seeds that never tested a property give no bound.
    let interval = if class == "not_exercised" { String::new() } else { escape(&cell.share) };
    format!(
        "<tr class=\"{class}\" title=\"of {seeds} seeds, violated in {}, exercised in {}, unknown in {}\">\
         <th scope=\"row\">{}</th><td>{verdict}</td><td class=\"interval\">{interval}</td></tr>\n",
        cell.violated,
        cell.exercised,
        cell.unknown,
        breakable(&cell.property),
    )
}

fn write_case(out: &mut String, case: &SweepCase) {
    let seeds = plural(case.seeds, "seed");
    _ = writeln!(
        out,
        "<section class=\"case\"><h3>{} {} {}</h3>\n<p class=\"expected\">{}</p>",
        case.standing.mark(),
        escape(&case.title),
        code(&case.name),
        prose(&case.expected)
    );
    if !case.properties.is_empty() {
        let rows: String =
            case.properties.iter().map(|cell| verdict_row(cell, case.seeds)).collect();
        _ = writeln!(
            out,
            "<table><thead><tr><th scope=\"col\">property</th><th scope=\"col\">of {seeds}</th>\
             <th scope=\"col\">violation rate, 95&nbsp;% confidence</th></tr></thead>\n<tbody>\n{rows}\
             </tbody></table>"
        );
    }
    for (id, class, effective) in &case.rules {
        _ = writeln!(
            out,
            "<p class=\"{}\">Fault {} ({}) had an effect in {effective} of {seeds}.</p>",
            if *effective == 0 { "idle" } else { "quiet" },
            code(id),
            escape(class),
        );
    }
    for note in &case.notes {
        _ = writeln!(out, "<p class=\"quiet\">{}</p>", prose(note));
    }
    *out += "</section>\n";
}

/// Writes one table of handlers, statements and branches, in the scenario's order.
fn write_model(out: &mut String, case: &SweepCase, model: &ModelCoverage) {
    let handlers = model
        .handlers
        .iter()
        .map(|own| (&own.subject, "", own.describe(usize::MAX), own.succeeded));
    let statements =
        model.statements.iter().map(|own| (&own.subject, &*own.text, own.describe(), own.matched));
    let branches = model.branches.iter().map(|own| (&own.subject, "", own.describe(), own.taken));
    let mut rows: Vec<_> = handlers.chain(statements).chain(branches).collect();
    rows.order_by_key(|(subject, ..)| subject.offset);
    _ = writeln!(
        out,
        "<section class=\"case\"><h3>{} {}</h3>\n<table><thead><tr><th scope=\"col\">handler or \
         action</th><th scope=\"col\">line</th><th scope=\"col\">in all seeds</th></tr></thead>\n<tbody>",
        escape(&case.title),
        code(&case.name)
    );
    for (subject, text, counts, successes) in rows {
        let class = if successes == 0 { " class=\"idle\"" } else { "" };
        let statement = if text.is_empty() { String::new() } else { format!("<br>{}", code(text)) };
        let name = breakable(&subject.name);
        let counts = prose(&counts);
        _ = writeln!(
            out,
            "<tr><th scope=\"row\">{name}{statement}</th><td>{}</td><td{class}>{counts}</td></tr>",
            subject.line
        );
    }
    _ = writeln!(
        out,
        "</tbody></table>\n<p class=\"quiet\">{}</p></section>",
        prose(&model.describe_overlap())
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
        let page = sweep_page("A sweep", "splitbrain sweep x", &[case], &[]);
        for expected in [
            "<strong>3 of 40 seeds</strong>",
            "✗ violated in 3",
            "✓ holds in 39",
            "not exercised",
            "0.1 % – 25 %",
            "Seed 17 is the smallest",
            "class=\"idle\"",
        ] {
            assert!(page.contains(expected), "the page must contain {expected}: {page}");
        }
        assert!(!page.contains("<script"), "the page has no scripts");
    }

    #[test]
    fn a_failure_without_a_story_shows_the_reason_as_text() {
        let failures = vec![FailureGroup::default(); 2];
        let cases = [SweepCase { failures, ..SweepCase::default() }];
        let stories = vec![Ok("<ol></ol>".to_owned()), Err("seed 3 panicked: <b>".to_owned())];
        let details = [CaseDetails { model: None, stories }];
        let page = sweep_page("A sweep", "", &cases, &details);
        assert!(page.contains("<ol></ol>") && page.matches("No story").count() == 1, "{page}");
        assert!(page.contains(">No story: seed 3 panicked: &lt;b&gt;.<"), "{page}");
    }

    #[test]
    fn unexpected_failures_and_missing_ones_come_before_expected_ones() {
        let case = |title: &str, standing, is_expected: Option<bool>| {
            let failure =
                is_expected.map(|is_expected| FailureGroup { is_expected, ..Default::default() });
            let failures = failure.into_iter().collect();
            SweepCase { title: title.to_owned(), standing, failures, ..SweepCase::default() }
        };
        let cases = [
            case("Third", ExpectationStatus::Met, Some(true)),
            case("First", ExpectationStatus::NotMet, Some(false)),
            case("Second", ExpectationStatus::NotMet, None),
        ];
        let page = sweep_page("A sweep", "", &cases, &[]);
        let order = ["First", "Second", "Third", "<h2>Verdicts"].map(|text| page.find(text));
        assert!(order[0].is_some() && order.is_sorted(), "{order:?}");
    }
}
