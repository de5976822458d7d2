//! The story of a job that runs twice tells each delivery, and the reason for each redelivery.
//!
//! The network has a fixed latency, so the order of the steps follows from the scenario.

use super::{run_scenario_text, story_of};

const WORK: &str = r#"Emit("done"), Compute(Fixed("2s"))"#;
const ENQUEUE: &str = r#"Enqueue(queue: "jobs", job: "Work")"#;

/// Runs a scenario in which a queued job executes more than once, and returns the printed
/// explanation of that violation on one line.
fn story(name: &str, queue: &str, [enqueue, work]: [&str; 2], fault: &str) -> String {
    let text = format!(
        r#"Scenario(
            title: "A job runs twice",
            protocol: System(queues: {{"jobs": ({queue})}}, services: {{
                "web": (handlers: [(on: Request("go"), do: [{enqueue}])]),
                "worker": (handlers: [(on: Job("jobs", "Work"), do: [{work}])]),
            }}),
            network: (latency: Fixed("1ms"), client: (latency: Fixed("1ms"))),
            workload: Requests([(at: "10ms", ask: Call(to: "web.go", fields: {{"id": 1}}))]),
            faults: [{fault}],
            checks: [Rules({{"once": AtMostOnce(event: "done", per: "id")}})],
            run: (for: "9s"),
        )"#
    );
    let story = story_of(&run_scenario_text(1, &format!("delivery_{name}"), &text));
    story.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
pub(super) fn assert_in_order(story: &str, texts: &[&str]) {
    let mut rest = story;
    for text in texts {
        let Some((_, after)) = rest.split_once(text) else { panic!("no `{text}` in:\n{story}") };
        rest = after;
    }
}

#[test]
fn a_delayed_job_outlasts_its_visibility_timeout_in_the_worker() {
    let queue = r#"preset: Celery, visibility_timeout: "3s", restore_every: "1s""#;
    let enqueue = r#"Enqueue(queue: "jobs", job: "Work", after: "5s")"#;
    assert_in_order(
        &story("delayed", queue, [enqueue, WORK], ""),
        &[
            "worker1 received the delayed job Work (id 1) and held it",
            "the visibility timeout expired, so jobs1 requeued Work (id 1)",
            "worker1 received the delayed job Work again (id 1) and held it",
            "started the job (id 1)",
            "started the job again (id 1)",
            "`visibility_timeout: 3s`",
        ],
    );
}

#[test]
#[ignore = "slow"]
fn each_redelivery_has_its_own_cause() {
    let crash = |node: &str, down: &str, disk: &str| {
        format!(
            r#"(id: "crash", when: At("1s"), do: Crash(node: Node("{node}"), down: "{down}"{disk}))"#
        )
    };
    let (connected, pooled) = (r#"connection_timeout: "1s""#, "pool_crash: Requeue");
    let failing = r#"Emit("done"), Fail("broken")"#;
    let cases = [
        (r#"visibility_timeout: "1500ms""#, WORK, String::new(), "visibility timeout expired"),
        (connected, WORK, crash("worker1", "200ms", ""), "connection closed"),
        (connected, WORK, crash("worker1", "3s", ""), "connection timed out"),
        (connected, WORK, crash("jobs1", "200ms", ""), "restart closed all connections"),
        (pooled, WORK, crash("worker1", "200ms", ", disk: KeepCache"), "gave the job back"),
        ("dead_letters: (after: 2)", failing, String::new(), "attempt failed"),
        (r#"duplicates: "100%""#, WORK, String::new(), "duplicates some acknowledged jobs"),
    ];
    for (queue, work, fault, cause) in cases {
        let story = story(&cause.replace(' ', "_"), queue, [ENQUEUE, work], &fault);
        let requeue = format!("{cause}, so jobs1 requeued Work (id 1)");
        assert_in_order(&story, &["received the job (id 1)", &requeue, "received the job again"]);
        assert!(
            !story.contains("returned the"),
            "the explanation must not also list the queue's own event:\n{story}"
        );
        assert_eq!(story.contains("visibility"), cause.contains("visibility"), "{story}");
    }
}

#[test]
fn a_job_that_is_enqueued_twice_is_not_redelivered() {
    let story = story("twice", "", [&format!("{ENQUEUE}, {ENQUEUE}"), WORK], "");
    assert_in_order(&story, &["received the job again (id 1), because it was enqueued again"]);
    assert!(!story.contains("requeued"), "{story}");
}
