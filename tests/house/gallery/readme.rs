//! `reports/README.md`: the core protocols in pictures, for the page of a repository.
//!
//! ```text
//!   each protocol: a failure's diagram · a pass's diagram · a chart · the failure's complete report
//! ```
//!
//! Such a page shows Markdown and SVG, but not the gallery's HTML. All pictures are the gallery's.

use super::{Extent, GalleryRun, RUNS, folder, is_blessing, root};
use std::fs;

/// A protocol's section, with the scenarios of its pictures.
struct Section {
    title: &'static str,
    chapter: &'static str,
    /// Its report is in the gallery.
    failure: &'static str,
    pass: &'static str,
    /// The run whose card has the chart.
    chart: &'static str,
}

const SECTIONS: [Section; 5] = [
    Section {
        title: "Two-phase commit",
        chapter: "two_phase_commit",
        failure: "first_failure",
        pass: "unlogged_decision_repaired",
        chart: "coordinator_dies_in_the_window",
    },
    Section {
        title: "Orchestrated saga",
        chapter: "saga_orchestration",
        failure: "first_failure",
        pass: "service_dies_mid_step",
        chart: "breaker_opens",
    },
    Section {
        title: "Choreographed saga",
        chapter: "saga_choreography",
        failure: "textbook_subscription_table",
        pass: "consumer_dies_mid_event",
        chart: "broker_down",
    },
    Section {
        title: "Quorum replication",
        chapter: "quorum",
        failure: "first_failure",
        pass: "read_repair_heals",
        chart: "partial_quorums_are_stale",
    },
    Section {
        title: "Write-ahead log",
        chapter: "wal",
        failure: "first_failure",
        pass: "a_torn_tail_is_cut",
        chart: "a_torn_tail_is_cut",
    },
];

const INTRODUCTION: &str = "\
# Reports

`splitbrain run SCENARIO --report` writes a page, a sequence diagram and charts to this folder. These are examples for
the core protocols: a failure, a fault that the protocol survives, and a chart. Time runs down in a diagram, and faults
are red. [Stories, traces and reports](../book/src/stories.md) explains the rest.

A complete report is one HTML file that needs no network. A repository's page shows only its source, so open it from a
clone, or download it. The same holds for the [gallery](gallery/index.html), which has every built-in protocol.
";

impl Section {
    fn run(&self, name: &str) -> &'static GalleryRun {
        let scenario = format!("scenarios/{}/{name}.ron", self.chapter);
        let mut runs = RUNS.iter().flat_map(|(_, runs)| *runs);
        runs.find(|run| run.scenario == scenario).expect("the gallery has the run")
    }

    fn markdown(&self) -> String {
        let Self { title, chapter, .. } = self;
        let [failure, pass, chart] = [self.failure, self.pass, self.chart].map(|it| self.run(it));
        assert!(failure.extent == Extent::ReportAndChart, "the gallery has the report of {title}");
        assert_ne!(chart.face, "sequence", "the chart of {title} is no diagram");

        let mut text = format!("\n## {title}\n");
        text += &paragraph("A failure", failure, "sequence");
        text += &paragraph("A pass", pass, "sequence");
        text += &match chart.scenario == pass.scenario {
            true => picture("A chart of the same run", chart, chart.face),
            false => paragraph("A chart", chart, chart.face),
        };
        text + &format!(
            "\n[The complete report of the failure](gallery/{}/report.html) · \
             [The protocol's chapter](../book/src/protocols/{chapter}.md)\n",
            folder(failure.scenario)
        )
    }
}

fn paragraph(label: &str, run: &GalleryRun, chart: &str) -> String {
    let GalleryRun { scenario, seed, what, .. } = run;
    let name = scenario.trim_start_matches("scenarios/").trim_end_matches(".ron");
    let command = format!("splitbrain run {name}@{seed} --report");
    format!("\n**{label}.** {what}\n\n```sh\n{command}\n```\n") + &picture(what, run, chart)
}

fn picture(description: &str, run: &GalleryRun, chart: &str) -> String {
    format!("\n![{description}](gallery/{}/{chart}.svg)\n", folder(run.scenario))
}

#[test]
fn the_readme_of_the_reports_is_up_to_date_and_its_links_lead_to_files() {
    let path = root().join("reports/README.md");
    let made = INTRODUCTION.to_owned() + &SECTIONS.map(|section| section.markdown()).concat();
    if is_blessing() {
        return fs::write(path, made).expect("the file is writable");
    }
    let kept = fs::read_to_string(path).unwrap_or_default();
    assert!(kept == made, "reports/README.md is out of date; SPLITBRAIN_BLESS=1 regenerates it");
    for link in made.split("](").skip(1) {
        let (target, _) = link.split_once(')').expect("the link is closed");
        assert!(root().join("reports").join(target).is_file(), "{target} is no file");
    }
}
