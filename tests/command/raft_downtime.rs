//! The metric `LeaderDowntime`, and the effects of the Raft paper's Figure 16.
//!
//! ```text
//!   no randomness: no leader ──more randomness──▶ one round ──shorter timeouts──▶ faster, up to a limit
//! ```

use crate::repository::read_file;
use crate::scripted_raft;
use splitbrain::{
    search::sweep::SequentialExecutor,
    study::{
        file::load,
        grid::cells,
        run::{StudyRequest, run},
    },
};
use std::collections::BTreeMap;

/// Runs a parameter study, and returns the measured values for each combination of parameters,
/// keyed by their comma-separated labels.
fn measure(text: &str, seeds: u64) -> BTreeMap<String, Vec<f64>> {
    let study = load(text).expect("the study is valid");
    let cells = cells(&scripted_raft::registry(), &study, "study", None)
        .unwrap_or_else(|errors| panic!("{:?}", errors.mistakes));
    let wanted: Vec<usize> = (0..cells.len()).collect();
    let run_uncaught = |function: &mut dyn FnMut()| {
        function();
        Ok(())
    };
    let request = StudyRequest {
        study: &study,
        cells: &cells,
        wanted: &wanted,
        first: 1,
        seeds,
        catch: &run_uncaught,
    };
    let mut results = BTreeMap::new();
    run(
        &request,
        &SequentialExecutor,
        &mut |cell, result| {
            let points = study.axes.iter().zip(&cells[cell].points);
            let labels: Vec<_> = points.map(|(axis, nth)| &*axis.points[*nth].label).collect();
            let values = result
                .estimates
                .iter()
                .map(|estimate| estimate.value.expect("the downtime was measured"));
            results.insert(labels.join(", "), values.collect());
        },
        &mut || {},
    )
    .expect("no run fails");
    results
}

#[test]
fn leader_downtime_lasts_from_a_crash_to_the_next_election_or_the_run_end() {
    let study = format!(
        r#"Study(title: "t", finding: "f", scenario: {}, seeds: 2, measure: [
            (name: "shorter", metric: LeaderDowntime(at: "25%")),
            (name: "longer", metric: LeaderDowntime(at: "100%")),
            (name: "mean", metric: LeaderDowntimeMean),
        ])"#,
        scripted_raft::SCENARIO
    );
    let millis: Vec<_> = measure(&study, 2)[""].iter().map(|value| value.round() as u64).collect();
    assert_eq!(millis, [60, 200, 130]);
}

#[test]
#[ignore = "slow"]
fn the_downtime_study_reproduces_figure_16_of_the_raft_paper() {
    let results = measure(&read_file("scenarios/studies/raft_downtime.ron"), 40);
    for disk in ["15 ms per sync", "15 ms per election", "fitted"] {
        let median = |timeout: &str| results[&format!("{disk}, {timeout}")][0];
        let longest = |timeout: &str| results[&format!("{disk}, {timeout}")][2];
        assert!(
            median("150-150") >= 10_000.0,
            "{disk}: split votes must persist without randomized timeouts"
        );
        assert!(
            median("150-155") < median("150-150") / 2.0,
            "{disk}: 5 ms of timeout jitter must halve the median downtime"
        );
        assert!(
            longest("150-200") < longest("150-155"),
            "{disk}: more timeout jitter must shorten the longest downtime"
        );
        assert!(
            (75.0..300.0).contains(&median("150-300")),
            "{disk}: the median downtime must be about one election timeout"
        );
        assert!(median("50-100") < median("100-200") && median("100-200") < median("150-300"));
    }
    // A candidate cannot win if an election takes longer than its timeout.
    assert!(results["15 ms per sync, 12-24"][0] >= 10_000.0);
    assert!(results["15 ms per election, 12-24"][0] < results["15 ms per election, 50-100"][0]);
}
