//! Assembles the HTML report from markup, data, the viewer and a Content Security Policy (CSP).
//!
//! ```text
//!   <meta> CSP                             allows one script, one style and data: images
//!   header · verdict · story               readable without scripts
//!   charts · folded parts                  the checks, the architecture, and every event
//!   <script type=application/json> data    every < is written as \u003c
//!   <script> viewer                        the only executable script
//! ```
//!
//! Names come from untrusted files. They are escaped in the markup, the data contains no `<` that
//! could close its element, and the viewer inserts them only as text. The CSP is a second line of
//! defence.

use super::{
    super::{
        architecture,
        highlights::highlights,
        merged_log,
        panic::shown_name,
        story::{Followed, Story, waterfall::Waterfall},
        svg::{escape, prose},
        text::plural,
    },
    PageOptions, ViewerData, opening,
};
use crate::{
    base::assets::{ARCHITECTURE, REPORT},
    checkers::CheckResult,
    report::prelude::*,
    scenario::accounting::NotApplicable,
};
use sha2::{Digest, Sha256};
use std::fmt::Write as _;

/// The scripts that draw a run from `data`, in dependency order. They share one scope.
const SHARED_SCRIPTS: &[&str] = &[
    "data.js",
    "words.js",
    "scale.js",
    "view.js",
    "search.js",
    "shapes.js",
    "arrows.js",
    "lifelines.js",
    "diagram.js",
    "charts.js",
];
/// The scripts of the report's own panels and controls.
const REPORT_SCRIPTS: &[&str] = &["minimap.js", "table.js", "state.js", "panels.js", "main.js"];
const STYLE: &[&str] = &["page.css", "parts.css", "opening.css", "waterfall.css"];

/// Concatenates the viewer's sources inside a function scope.
fn viewer_script(has_log: bool) -> String {
    let log: &[&str] = if has_log { &["log.js"] } else { &[] };
    let scripts =
        REPORT.concat(&[&["load.js", "focus.js"], SHARED_SCRIPTS, REPORT_SCRIPTS, log].concat());
    format!("\n\"use strict\";\n(() => {{\n{scripts}}})();\n")
}

/// Returns the drawing scripts as an ES module, for a page that shows one run after another.
pub(crate) fn viewer_module() -> String {
    let scripts = REPORT.concat(&[SHARED_SCRIPTS, &["exports.js"]].concat());
    let focus = REPORT.concat(&["focus.js"]);
    format!(
        "{focus}export {{ keepingFocus }};\nexport function createViewer(data) {{\n{scripts}}}\n"
    )
}

/// Builds the complete HTML document.
pub(super) fn document(
    run: &Run,
    plan: &Plan,
    story: Option<&Story>,
    followed: Option<&Followed>,
    options: &PageOptions,
    data: &ViewerData<'_>,
) -> String {
    let log = run.catalog.has_hosts().then(|| merged_log::section(run, story));
    let script = viewer_script(log.is_some());
    let json = serde_json::to_string(data).expect("the viewer data serializes to JSON");
    let waterfall = Waterfall::of(run, story);
    let slowest = waterfall.as_ref().filter(|_| story.is_none()).map(opening::waterfall_html);
    let slowest = slowest.map_or_else(String::new, |html| {
        format!("<div class=\"request\"><h2>The slowest request</h2>\n{html}</div>\n")
    });
    let architecture = architecture::section(run, waterfall.as_ref(), &slowest);
    let mut style = REPORT.concat(STYLE);
    if architecture.is_some() {
        style += &ARCHITECTURE.concat(&["architecture.css"]);
    }
    if log.is_some() {
        style += &REPORT.concat(&["log.css"]);
    }
    let mut out = html_head(&format!("{} (seed {})", run.title, run.seed), &script, &style);
    out += &header(run);
    if let Some(story) = story {
        out += &opening::section(run, plan, story, waterfall.as_ref());
        out += &other_violations(run, story);
    } else {
        out += &verdicts(run, plan, options);
    }
    out.extend(match followed {
        Some(Followed { heading, story: steps }) => {
            let id = if story.is_some() { "followed" } else { "opening" };
            opening::steps_section(run, plan, id, heading, steps)
        }
        None if story.is_none() => opening::request_section(run, plan),
        None => None,
    });
    out += "<div id=\"lead-charts\"></div>\n";
    if !options.command.is_empty() {
        let command = escape(&options.command);
        _ = writeln!(
            out,
            "<p class=\"again\">Reproduce: <code id=\"command\">{command}</code></p>"
        );
    }
    out.extend(log);
    out += &if story.is_some() { folded_checks(run, plan, options) } else { highlights_html(run) };
    out.extend(architecture);
    out += &REPORT.concat(&["body.html"]);
    _ = writeln!(
        out,
        "<script type=\"application/json\" id=\"data\">{}</script>\n<script>{script}</script>\n\
         </body>\n</html>",
        json.replace('<', "\\u003c")
    );
    out
}

/// Returns the document up to `<body>`, with a CSP that allows only `script` and `style`.
pub(in crate::report) fn html_head(title: &str, script: &str, style: &str) -> String {
    let script = if script.is_empty() { "none".to_owned() } else { csp_hash(script) };
    let policy = format!(
        "default-src 'none'; script-src '{script}'; style-src '{}'; img-src data:; base-uri 'none'; \
         form-action 'none'",
        csp_hash(style)
    );
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"{policy}\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n\
         <link rel=\"icon\" href=\"data:,\">\n\
         <title>{}</title>\n<style>{style}</style>\n</head>\n<body>\n",
        escape(title)
    )
}

/// Returns the CSP hash source for a script or style sheet.
fn csp_hash(text: &str) -> String {
    format!("sha256-{}", base64(&Sha256::digest(text.as_bytes())))
}

fn base64(bytes: &[u8]) -> String {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut out = String::new();
    for chunk in bytes.chunks(3) {
        let byte = |index: usize| u32::from(chunk.get(index).copied().unwrap_or(0));
        let bits = byte(0) << 16 | byte(1) << 8 | byte(2);
        for index in 0..4 {
            let letter = ALPHABET[(bits >> (18 - 6 * index)) as usize & 63];
            out.push(if index <= chunk.len() { char::from(letter) } else { '=' });
        }
    }
    out
}

/// Renders the title and the run's metadata.
fn header(run: &Run) -> String {
    let mut out = String::new();
    let address = format!("{}@{}", run.name, run.seed);
    _ = writeln!(
        out,
        "<a class=\"skip\" href=\"#explorer\">Skip to the events</a>\n<header>\n<h1>{}</h1>\n\
         <p class=\"address\"><code id=\"address\">{}</code> · {} · {} · trace <code>{:.12}</code></p>",
        escape(&run.title),
        escape(&address),
        escape(&run.protocol),
        plural(run.entries.len() as u64, "event"),
        format!("{:032x}", run.hash),
    );
    out + "<div class=\"tools\"><button type=\"button\" id=\"theme\">Theme</button>\
            <button type=\"button\" id=\"help-button\">Help ?</button></div>\n</header>\n"
}

/// Renders the verdict on each property, and whether the scenario expects them.
fn verdicts(run: &Run, plan: &Plan, options: &PageOptions) -> String {
    let exempt = NotApplicable::of_run(plan, run);
    let mut out = "<ul class=\"chips\" aria-label=\"Verdicts\">\n".to_owned();
    for result in &run.judgements {
        _ = writeln!(out, "{}", verdict_chip(result, &exempt));
    }
    out += "</ul>\n";
    if !options.expected.is_empty() {
        _ = writeln!(out, "<p class=\"expected\">{}</p>", prose(&options.expected));
    }
    out
}

/// States the violations that the story is not about.
fn other_violations(run: &Run, story: &Story) -> String {
    let mut out = String::new();
    for result in run.judgements.iter().filter(|result| result.property != story.property) {
        if let Verdict::Violated(witness) = &result.verdict {
            _ = writeln!(
                out,
                "<p class=\"violation other\"><strong>✗ {}</strong> {}</p>",
                escape(shown_name(result)),
                prose(witness.sentence.lines().next().unwrap_or_default()),
            );
        }
    }
    out
}

/// Renders all verdicts of a failure with their evidence. It starts open if it has a traceback.
fn folded_checks(run: &Run, plan: &Plan, options: &PageOptions) -> String {
    let evidence: String = run.judgements.iter().map(|result| evidence_html(run, result)).collect();
    format!(
        "<details id=\"verdicts\"{}><summary>Checks and evidence</summary>\n{}\
         <div class=\"told\">\n{evidence}</div></details>\n",
        if run.has_panicked() { " open" } else { "" },
        verdicts(run, plan, options),
    )
}

fn verdict_chip(result: &CheckResult, exempt: &[NotApplicable]) -> String {
    let (verdict, note) = NotApplicable::verdict_of(result, exempt);
    let mark = match result.verdict {
        Verdict::Holds => "✓",
        Verdict::Violated(_) => "✗",
        Verdict::Unknown(_) => "?",
        Verdict::NotExercised => "–",
    };
    format!(
        "<li class=\"chip {verdict}\" title=\"{}\"><span aria-hidden=\"true\">{mark}</span> {} \
         <span class=\"word\">{}</span></li>",
        escape(&note),
        escape(shown_name(result)),
        verdict.replace('_', " "),
    )
}

/// Renders what follows the first line of a witness, and a button for each cited event.
fn evidence_html(run: &Run, result: &CheckResult) -> String {
    let Verdict::Violated(witness) = &result.verdict else { return String::new() };
    let (_, rest) = witness.sentence.split_once('\n').unwrap_or_default();
    let name = escape(shown_name(result));
    let mut out =
        format!("<div class=\"evidence\"><p>The evidence for <strong>{name}</strong></p>\n");
    if !rest.is_empty() {
        let lines: Vec<String> = rest.lines().map(escape).collect();
        _ = writeln!(out, "<pre>{}</pre>", lines.join("\n"));
    }
    out += "<ol>\n";
    for cited in &witness.citations {
        let node = cited.node.map_or("", |node| run.catalog.node(node));
        _ = writeln!(
            out,
            "<li><button type=\"button\" class=\"event\" data-event=\"{0}\">#{0}</button> \
             <span class=\"time\">{1}s</span> {2} {3}</li>",
            cited.event.0,
            cited.at.as_seconds_text(3).to_string().trim_end_matches('s'),
            escape(node),
            prose(&cited.says),
        );
    }
    out + "</ol></div>\n"
}

fn highlights_html(run: &Run) -> String {
    let lines = highlights(run);
    if lines.is_empty() {
        return String::new();
    }
    let mut out =
        "<details class=\"story\"><summary>Faults and long waits</summary>\n<ul>\n".to_owned();
    for line in lines {
        let until =
            line.until.map_or_else(String::new, |at| format!(" … {}", at.as_seconds_text(3)));
        _ = writeln!(
            out,
            "<li><span class=\"time\">{}{until}</span> <span class=\"symbol\" aria-hidden=\"true\">{}\
             </span> {}</li>",
            line.at.as_seconds_text(3),
            line.symbol,
            prose(&line.text)
        );
    }
    out + "</ul></details>\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_those_that_browsers_compute() {
        // From the specification of content security policies, level 3.
        let known = "sha256-qznLcsROx4GACP2dm0UCKCzCG+HiZ1guq6ZZDob/Tng=";
        assert_eq!(csp_hash("alert('Hello, world.');"), known);
        assert_eq!(base64(b"a"), "YQ==");
        assert_eq!(base64(b"ab"), "YWI=");
    }
}
