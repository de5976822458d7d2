//! A story has the steps that explain its violation, and no fault that came after it.
//!
//! ```text
//!   a model with one such failure ──why──▶ its story, up to the first cause
//! ```

use super::commands::stdout;

/// Returns the story of a model's failure on one line.
fn story(run: &str) -> String {
    let screen = stdout(&format!("splitbrain why tests/search/why/models/{run} --budget 40"));
    let story = screen.split("\n\n").nth(1).unwrap_or_default();
    story.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Asserts that a story has these parts in this order.
#[track_caller]
fn assert_tells(story: &str, parts: &[&str]) {
    let mut rest = story;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no `{part}` in: {story}")).1;
    }
}

#[test]
fn a_story_ends_with_its_violation_and_not_with_a_loss_of_another_transaction() {
    let story = story("reused_transaction.ron@95");
    assert_tells(&story, &["c decided commit on t4 setup"]);
}

#[test]
fn the_story_of_a_wrong_sum_says_why_a_participant_lacks_the_transfer() {
    let story = story("reused_transaction.ron@106 --keep conservation");
    assert_tells(
        &story,
        &["received the request (t1) from client1 again", "p2 decided abort on t1"],
    );
    assert!(!story.contains("t3"), "{story}");
}

#[test]
fn a_story_tells_the_checkpoint_between_a_write_and_its_loss() {
    let story = story("failed_page_sync.ron@14");
    assert_tells(&story, &["failed a sync of pages", "p installed a checkpoint", "p crashed"]);
}

#[test]
fn a_story_tells_a_compensation_that_is_blocked_behind_another() {
    let story = story("blocked_compensation.ron@1");
    assert_tells(&story, &["the compensation of `order` is blocked behind that of `ticket`"]);
    assert!(!story.contains("saga 3"), "{story}");
}
