//! The first picture of a failure is the sequence diagram of its story.
//!
//! ```text
//!   scenario ──run──▶ report.html, sequence.svg, sequence.csv ──▶ the list's numbers and colours
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use super::waterfalls::between;
use roxmltree::{Document, Node};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::observe::trace::Recording,
    report::{
        charts::{self, Chart},
        page::{PageOptions, page},
    },
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
};
use std::path::Path;

pub(super) fn text_of(scenario: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("scenarios/{scenario}.ron"));
    std::fs::read_to_string(path).expect("the file is readable")
}

pub(super) fn record(text: &str, seed: u64) -> (Run, Plan) {
    let plan = load(&Registry::built_in(), "run", &EditedText::new(text.to_owned()))
        .expect("the scenario is valid");
    (plan.runner().run(Seed(seed), Recording::Full), plan)
}

fn diagram(text: &str) -> Chart {
    let (run, plan) = record(text, 1);
    let (name, chart) = charts::all(&run, &plan).swap_remove(0);
    assert_eq!(name, "sequence");
    chart
}

fn report(scenario: &str) -> String {
    let (run, plan) = record(&text_of(scenario), 1);
    page(&run, &plan, &PageOptions::default())
}

/// Returns the markup of the pictures beside a report's story.
fn pictures(report: &str) -> String {
    format!("<div {}</div>", between(report, "<div class=\"drawing\"", "</div>")[0])
}

pub(super) fn with_class<'a>(root: Node<'a, 'a>, class: &str) -> Vec<Node<'a, 'a>> {
    let has_class = |node: &Node<'_, '_>| {
        node.attribute("class").is_some_and(|own| own.split(' ').any(|it| it == class))
    };
    root.descendants().filter(has_class).collect()
}

fn colour(classes: &str) -> &str {
    classes.rsplit(' ').next().unwrap()
}

/// Returns the number and the colour of each step in a picture.
fn badges<'a>(picture: Node<'a, 'a>) -> Vec<(usize, &'a str)> {
    let read = |badge: Node<'a, 'a>| {
        let number = with_class(badge, "number")[0].text().unwrap().parse().unwrap();
        (number, colour(badge.attribute("class").unwrap()))
    };
    with_class(picture, "step").into_iter().map(read).collect()
}

#[test]
#[ignore = "slow"]
fn each_step_appears_once_in_the_diagram_and_has_one_colour_in_all_pictures() {
    for scenario in [
        "two_phase_commit/first_failure",
        "quorum/first_failure",
        "wal/first_failure",
        "saga_orchestration/first_failure",
        "raft/figure_8",
        "system/lost_deposit",
        "system/dual_write",
    ] {
        let report = report(scenario);
        let list = between(&report, "<ol class=\"steps\">", "</ol>")[0];
        let listed: Vec<_> =
            (1..).zip(between(list, "<li class=\"", "\"").into_iter().map(colour)).collect();
        assert!(2 < listed.len(), "{scenario}");

        let markup = pictures(&report);
        let document = Document::parse(&markup).expect("the SVG is well-formed");
        for layout in ["wide", "narrow"] {
            let first = with_class(document.root(), layout)[0];
            assert_eq!(badges(first), listed, "{scenario}");
            assert!(with_class(first, "result").is_empty(), "the page states the violation");
        }
        assert!(badges(document.root()).iter().all(|it| listed.contains(it)), "{scenario}");
        assert!(!markup.contains("NaN"), "{scenario}");
    }
}

#[test]
#[ignore = "slow"]
fn a_view_of_the_state_follows_only_where_it_says_more() {
    for (scenario, views) in [
        ("two_phase_commit/first_failure", &[][..]),
        ("system/dual_write", &[]),
        ("system/lost_deposit", &["<title>Waterfall"]),
        ("wal/first_failure", &["its recovery replayed", "synced at p"]),
        ("raft/figure_8", &["<title>The log of each node"]),
        ("locking/a_paused_holder_writes_late", &["holds the lease"]),
    ] {
        let markup = pictures(&report(scenario));
        let wide = between(&markup, "class=\"waterfall wide\"", "</svg>");
        assert_eq!(wide.len(), 1 + views.len(), "{scenario}");
        assert!(wide[1..].iter().zip(views).all(|(it, text)| it.contains(text)), "{scenario}");
    }
}

#[test]
fn a_partition_is_a_wall_between_its_sides() {
    let chart = diagram(&text_of("quorum/first_failure"));
    let document = Document::parse(&chart.svg).expect("the SVG is well-formed");
    let x = |node: Node<'_, '_>, name: &str| node.attribute(name).unwrap().parse::<f64>().unwrap();
    let wall = x(with_class(document.root(), "wall")[0], "x1");
    let names = with_class(document.root(), "strong").into_iter();
    let beyond: Vec<_> = names.filter(|it| wall < x(*it, "x")).filter_map(|it| it.text()).collect();
    assert_eq!(beyond, ["r3", "c2", "client2"]);
}

#[test]
fn a_name_from_the_scenario_stays_text_in_the_svg_and_the_csv() {
    let text = text_of("saga_orchestration/first_failure").replace("\"charge\"", "\"<b>&,x</b>\"");
    let chart = diagram(&text);
    let document = Document::parse(&chart.svg).expect("the SVG is well-formed");
    assert!(document.descendants().all(|node| node.tag_name().name() != "b"));
    assert!(document.descendants().filter_map(|it| it.text()).any(|it| it.contains("<b>&,x</b>")));

    assert!(chart.csv.contains("<b>&,x</b>"), "{}", chart.csv);
    for line in chart.csv.lines() {
        let unquoted: String = line.split('"').step_by(2).collect();
        assert_eq!(unquoted.split(',').count(), 5, "{line}");
    }
}
