//! What one screen says leads on to the next: a story's words, a failure's chapter, a study's copy.
//!
//! ```text
//!   "saga 1" ──▶ --follow saga=1      why ──▶ explain CHAPTER      new study --from ──▶ study
//! ```

use super::commands::{quoted, shell};

fn steps(screen: &str) -> Vec<&str> {
    screen.lines().filter(|line| line.starts_with("  0.")).collect()
}

#[test]
fn follow_takes_the_words_of_stories() {
    for (scenario, field, words) in [
        ("saga_orchestration/first_failure", "order=1", ["saga=1", "saga 1"]),
        ("two_phase_commit/first_failure", "txn=1", ["t1", "transaction=t1"]),
    ] {
        let follow = |key: &str| shell(&format!("splitbrain run {scenario} --follow '{key}'")).1;
        let expected = follow(field);
        assert!(!steps(&expected).is_empty(), "{expected}");
        for key in words {
            assert_eq!(steps(&follow(key)), steps(&expected), "{key}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn why_says_that_a_failure_is_inherent_and_names_the_chapter() {
    for (run, sentence, heading) in [
        (
            "two_phase_commit/first_failure@1",
            "Blocking is inherent in two-phase",
            "Two-phase commit",
        ),
        ("saga_orchestration/dirty_read@1", "isolation is inherent in sagas", "Orchestrated sagas"),
    ] {
        let (_, screen) = shell(&format!("splitbrain why {run} --budget 20"));
        let (_, rest) = screen.split_once(sentence).unwrap_or_else(|| panic!("{screen}"));
        let (code, chapter) = shell(&quoted(rest)[0]);
        assert!(code == 0 && chapter.contains(heading), "{chapter}");
    }
}

#[test]
fn the_copy_of_a_study_has_no_finding_and_its_charts_name_their_axes() {
    let (code, output) = shell(
        "splitbrain new study s.ron --from fsync_policy && cat s.ron \
         && splitbrain study s.ron -n 1 --out out && cat $(find out -name chart.svg)",
    );
    assert_eq!(code, 0, "{output}");
    assert!(!output.contains("finding") && !output.contains("Group commit costs"), "{output}");
    let title = output.split("<title>").nth(1).unwrap().lines().next().unwrap();
    assert!(
        title.starts_with("runs that lose") && title.contains("against fsync policy"),
        "{title}"
    );
}

#[test]
fn a_row_of_the_step_summary_has_the_result_the_failing_seeds_and_the_property() {
    let (_, summary) = shell(
        "export GITHUB_STEP_SUMMARY=summary.md; \
         splitbrain sweep two_phase_commit/first_failure --set expect=Holds -n 3 -f github; \
         splitbrain run two_phase_commit/first_failure -f github; cat summary.md",
    );
    assert!(summary.contains(" | FAIL | 3 of 3 seeds | no_blocking |"), "{summary}");
    assert!(summary.contains(" | PASS | "), "{summary}");
}
