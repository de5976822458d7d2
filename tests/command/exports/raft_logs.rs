//! The chart of Raft's logs, for the paper's Figure 8, healthy runs and a user's own events.
//!
//! ```text
//!   raft.* events ──▶ raft_logs.csv ──▶ each node's log per moment      raft_logs.svg ──▶ its labels
//! ```

use crate::repository::read_file;
use crate::scripted_raft;
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::observe::trace::Recording,
    report::charts::{self, Chart},
    scenario::load::load,
};

/// Runs one seed, and returns its chart of the Raft logs, if it has one.
fn chart(scenario: &str, seed: u64) -> Option<Chart> {
    let text = EditedText::new(scenario.to_owned());
    let plan = load(&scripted_raft::registry(), "run", &text).expect("the scenario is valid");
    let run = plan.runner().run(Seed(seed), Recording::Full);
    let mut all = charts::all(&run, &plan).into_iter();
    all.find(|(name, _)| *name == "raft_logs").map(|(_, chart)| chart)
}

fn rows(chart: &Chart) -> impl Iterator<Item = Vec<&str>> {
    chart.csv.lines().skip(1).map(|line| line.split(',').collect())
}

/// Returns the term of each entry in a node's log, in the chart's snapshot labelled `snapshot`.
fn log(chart: &Chart, snapshot: &str, node: &str) -> Vec<u64> {
    let mut terms = Vec::new();
    for row in rows(chart).filter(|row| row[1] == node && row[5] == snapshot && !row[2].is_empty())
    {
        let [term, first, last] =
            [2, 8, 9].map(|cell| row[cell].parse().expect("the text is a valid number"));
        assert_eq!(first, terms.len() as u64 + 1, "the rows of a log are contiguous");
        terms.resize(last as usize, term);
    }
    terms
}

/// Returns a node's role and commit index, such as `leader 2`, in one snapshot of the chart.
fn status(chart: &Chart, snapshot: &str, node: &str) -> String {
    let row = rows(chart)
        .find(|row| row[1] == node && row[5] == snapshot)
        .expect("the node has a row at this time");
    format!("{} {}", row[6], row[7])
}

/// Returns the SVG's text labels in drawing order, separated by `|`.
fn labels(chart: &Chart) -> String {
    let document = roxmltree::Document::parse(&chart.svg).expect("the SVG is well-formed");
    let texts = document.descendants().filter(|node| node.has_tag_name("text"));
    texts.filter_map(|node| node.text()).map(str::trim).collect::<Vec<_>>().join("|")
}

/// Returns each Raft log drawn in the SVG as a line such as `n0: 1 1 3 leader of term 3`. A
/// leader's term is read from the log entries that have the colour of its label.
fn table_rows(chart: &Chart) -> Vec<String> {
    let document = roxmltree::Document::parse(&chart.svg).expect("the SVG is well-formed");
    let all = || document.descendants().filter(roxmltree::Node::is_element);
    let logs = || all().filter(|node| node.attribute("class") == Some("log"));
    let colour = |node: roxmltree::Node<'_, '_>| {
        node.attribute("class").and_then(|class| class.rsplit(' ').next()).map(str::to_owned)
    };
    let describe = |text: roxmltree::Node<'_, '_>| {
        let content = text.text().expect("a label is not empty");
        if content != "leader" {
            return content.to_owned();
        }
        let cell = logs().flat_map(|row| row.children()).find(|node| {
            node.attribute("class") == Some("middle")
                && node.prev_sibling_element().and_then(colour) == colour(text)
        });
        format!(
            "leader of term {}",
            cell.and_then(|own| own.text()).expect("a log entry has the leader's colour")
        )
    };
    let rows = logs().filter_map(|row| {
        let texts: Vec<_> = row.children().filter(|node| node.has_tag_name("text")).collect();
        let height = texts.first()?.attribute("y");
        let name = all().find(|node| node.has_tag_name("text") && node.attribute("y") == height)?;
        let texts: Vec<String> = texts.into_iter().map(describe).collect();
        Some(format!("{}: {}", name.text()?, texts.join(" ")))
    });
    rows.collect()
}

#[test]
fn the_raft_log_chart_of_figure_8_shows_the_committed_entry_being_overwritten() {
    let chart = chart(&read_file("scenarios/raft/figure_8.ron"), 1).unwrap();
    assert!(chart.title.starts_with("n0 committed entry 2 (term 1) as leader of term 3, but n4"));
    let leaders: Vec<_> =
        rows(&chart).filter(|row| row[0] == "leader").map(|row| row[1..3].join(" ")).collect();
    assert_eq!(leaders, ["n0 1", "n4 2", "n0 3", "n4 4"]);

    let logs = |snapshot| ["n0", "n1", "n2", "n3", "n4"].map(|node| log(&chart, snapshot, node));
    assert_eq!(logs("c"), [&[1, 1, 3][..], &[1, 1, 3], &[1, 1], &[1], &[1, 2]]);
    assert_eq!(logs("e"), [&[1, 1, 3], &[1, 2, 4], &[1, 2, 4], &[1, 2, 4], &[1, 2, 4]]);
    assert_eq!([status(&chart, "c", "n0"), status(&chart, "e", "n0")], ["leader 2", "down 2"]);
    assert_eq!(status(&chart, "e", "n4"), "leader 3");

    let captions = labels(&chart).replace('|', " ");
    for caption in [
        "(a) 0.132s n4 is elected in term 2 (b)",
        "(c) 0.243s n0 commits entry 2 (term 1), during a partition (d)",
    ] {
        assert!(captions.contains(caption), "expected `{caption}` in {captions}");
    }
    let table = table_rows(&chart);
    let at_commit = ["n0: 1 1 3 leader of term 3", "n1: 1 1 3", "n2: 1 1", "n3: 1", "n4: 1 2"];
    assert_eq!(table[10..15], at_commit);
    assert_eq!([&table[15], &table[19]], ["n0: 1 1 3 down", "n4: 1 2 leader of term 4"]);
    assert_eq!(
        chart.svg.matches("class=\"outline red\"").count(),
        5,
        "log index 2 must be outlined in each of the five snapshots"
    );
}

#[test]
fn the_raft_log_chart_supports_custom_protocols_and_collapses_long_prefixes() {
    let chart = chart(scripted_raft::SCENARIO, 1).unwrap();
    assert_eq!(chart.title, "Raft logs: committed up to index 102 by term 2 (n = 2 elections)");
    assert_eq!(log(&chart, "b", "b"), [vec![1; 100], vec![2; 2]].concat());
    assert_eq!([status(&chart, "a", "a"), status(&chart, "a", "b")], ["down 100", "leader 100"]);
    assert_eq!(
        status(&chart, "b", "c"),
        "follower 0",
        "a server that emitted no events must still be shown"
    );
    assert!(!chart.csv.contains("proxy"));
    let labels = labels(&chart);
    assert!(labels.contains("|end of the run|a|b|c|"), "{labels}");
    assert!(labels.contains("|..94|95|96|97|98|99|100|101|102|"), "{labels}");
}

#[test]
#[ignore = "slow"]
fn charted_committed_prefixes_agree_in_runs_with_snapshots_and_crashes() {
    let mut compared = 0;
    for seed in 1..=10 {
        let chart = chart(&read_file("scenarios/raft/swarm.ron"), seed).unwrap();
        let prefixes = rows(&chart).filter(|row| row[0] == "log").map(|row| {
            let mut log = log(&chart, row[5], row[1]);
            log.truncate(row[7].parse().unwrap());
            log
        });
        let prefixes: Vec<_> = prefixes.collect();
        let longest = prefixes.iter().max_by_key(|log| log.len()).unwrap();
        assert!(prefixes.iter().all(|prefix| longest.starts_with(prefix)), "seed {seed}");
        assert!(longest.is_sorted() && !longest.contains(&0), "seed {seed}: {longest:?}");
        compared += longest.len();
    }
    assert!(compared > 100, "expected over 100 committed entries, got {compared}");
}

#[test]
fn a_protocol_other_than_raft_has_no_raft_log_chart() {
    assert_eq!(chart(&read_file("scenarios/quorum/small_register.ron"), 1), None);
}
