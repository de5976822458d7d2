//! The waterfall of a system shows each step of its story.
//!
//! ```text
//!   scenario ──run──▶ report.html, waterfall.csv ──▶ numbers in the list = numbers in the picture
//! ```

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

fn record_run(scenario: &str) -> (Run, Plan) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("scenarios/{scenario}.ron"));
    let text = std::fs::read_to_string(path).expect("the file is readable");
    let plan =
        load(&Registry::built_in(), "run", &EditedText::new(text)).expect("the scenario is valid");
    (plan.runner().run(Seed(1), Recording::Full), plan)
}

fn chart(scenario: &str, chart_name: &str) -> Chart {
    let (run, plan) = record_run(scenario);
    let chart = charts::all(&run, &plan).into_iter().find(|(name, _)| *name == chart_name);
    chart.unwrap_or_else(|| panic!("{scenario} has no chart {chart_name}")).1
}

/// Returns the texts between each `start` and the next `end`.
pub(super) fn between<'a>(text: &'a str, start: &str, end: &str) -> Vec<&'a str> {
    text.split(start)
        .skip(1)
        .map(|rest| rest.split(end).next().expect("a split yields at least one part"))
        .collect()
}

/// Returns `(request, start, end)` for each CSV row of a waterfall chart that contains `text`.
fn marks(chart: &Chart, text: &str) -> Vec<(String, u64, u64)> {
    let mark = |line: &str| {
        let cells: Vec<&str> = line.split(',').collect();
        let time = |from_end: usize| cells[cells.len() - from_end].parse().unwrap_or(u64::MAX);
        (cells[0].to_owned(), time(3), time(2))
    };
    chart.csv.lines().filter(|line| line.contains(text)).map(mark).collect()
}

#[test]
#[ignore = "slow"]
fn each_step_of_a_failure_summary_appears_once_in_the_waterfall() {
    for name in ["dual_write", "lost_deposit", "reconciliation_race", "unclean_election"] {
        let (run, plan) = record_run(&format!("system/{name}"));
        let page = page(&run, &plan, &PageOptions::default());
        let steps = between(&page, "<ol class=\"steps\">", "</ol>")[0].matches("<li").count();
        assert!(2 < steps, "{name}");
        // The file repeats the steps in a list below its footnote.
        let file = chart(&format!("system/{name}"), "waterfall").svg;
        let mut pictures = between(&page, "<title>Waterfall</title>\n", "</svg>");
        pictures.extend(file.split("Time is not to scale").next());
        for picture in pictures {
            let badges = between(picture, "<text class=\"number\"", "</text>");
            let number = |text: &&str| text.rsplit('>').next()?.parse().ok();
            let mut numbers: Vec<usize> = badges.iter().filter_map(number).collect();
            numbers.sort_unstable();
            assert_eq!(numbers, (1..=steps).collect::<Vec<_>>(), "{name}");
        }
    }
}

#[test]
fn the_dual_write_waterfall_shows_the_publish_that_the_crash_prevented() {
    let chart = chart("system/dual_write", "waterfall");
    let (handler, missing) =
        (marks(&chart, "cut off by a crash"), marks(&chart, "never published"));
    assert_eq!((handler.len(), missing.len()), (1, 1), "{}", chart.csv);
    assert_eq!((&handler[0].0, handler[0].2), (&missing[0].0, missing[0].1));
    assert!(chart.svg.contains("class=\"row missing in-story\""));
}

#[test]
fn the_waterfall_shows_racing_handlers_overlapping_in_time() {
    let chart = chart("system/write_skew", "waterfall");
    let [one, other] = &marks(&chart, "handler clinic.leave")[..] else { panic!("{}", chart.csv) };
    assert!(one.0 != other.0 && one.1 < other.2 && other.1 < one.2, "{one:?} {other:?}");
}

#[test]
#[ignore = "slow"]
fn the_time_axis_ends_after_the_last_request_not_the_last_heartbeat() {
    let (run, plan) = record_run("system/tutorial_5");
    let answers = charts::all(&run, &plan).into_iter().find(|(name, _)| *name == "answers");
    let csv = answers.expect("clients send requests").1.csv;
    let last_window = csv.lines().last().and_then(|line| line.split(',').next()?.parse().ok());
    let last_window: u64 = last_window.expect("the chart has a last window");
    let last_call = run.history.last().expect("the run has a request").invoked_at.as_nanos();
    assert!(last_call <= last_window && last_window < run.end.quiet_at.as_nanos() / 2, "{csv}");
}

#[test]
fn the_report_of_a_sweep_opens_with_the_story_of_its_failure_and_then_the_coverage() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("sweep_report");
    std::fs::create_dir_all(&folder).expect("the folder can be created");
    let arguments = ["sweep", "system/dual_write", "-n", "2", "--report", "sweep.html"];
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.args(arguments).current_dir(&folder).output().expect("the program starts");
    assert!(output.status.success(), "{output:?}");
    let page = std::fs::read_to_string(folder.join("sweep.html")).expect("the report is readable");
    let parts =
        ["2 of 2 seeds", "<li class=\"missing", "waterfall wide", "<h2>Coverage", "<h2>Verdicts"];
    let positions = parts.map(|part| page.find(part));
    assert!(positions[0].is_some() && positions.is_sorted(), "{positions:?}");
}
