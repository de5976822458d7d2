//! A run prints a difference from a product if, and only if, it came near it.
//!
//! Each test runs the command on one scenario that does, and on a similar one that does not.

use std::{fs, path::Path, process::Command};

/// Runs `splitbrain run` on a system that receives three requests, and returns what it prints.
fn run_output(name: &str, system: &str, faults: &str) -> String {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("omissions").join(name);
    fs::create_dir_all(&directory).expect("the directory is writable");
    let text = format!(
        r#"Scenario(title: "Left out", protocol: System({system}), faults: [{faults}], checks: [],
            workload: Calls([(to: "app.run", think: "10ms", operations_max: 3)]), run: (for: "10s"))"#
    );
    fs::write(directory.join("s.ron"), text).expect("the directory is writable");
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output =
        command.args(["run", "s.ron"]).current_dir(directory).output().expect("the program starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn a_slow_consumer_with_a_backlog_is_near_the_poll_limit_of_a_batch() {
    for (time, is_near) in [("1s", true), ("100ms", false)] {
        let system = format!(
            r#"brokers: {{"kafka": (topics: {{"t": ()}})}}, services: {{
                "app": (handlers: [(on: Request("run"), do: [Publish("t", "E")])]),
                "reader": (consumer: (preset: Kafka, reset: Earliest), handlers: [(on: Event("t", "E"), do: [Compute(Fixed("{time}"))])])}}"#
        );
        assert_eq!(
            run_output("backlog", &system, "").contains("max.poll.interval"),
            is_near,
            "{time}"
        );
    }
}

#[test]
fn a_generated_key_is_named_when_it_hides_a_retry() {
    let system = r#"externals: {"psp": (preset: Stripe, operations: {"charge": ()})},
        services: {"app": (calls: (timeout: "1s", attempts_max: 3), handlers: [(on: Request("run"), do: [Call(to: "psp.charge")])])}"#;
    for action in [r#"Delay(by: "2s")"#, "Lose"] {
        let fault = format!(
            r#"(id: "f", when: Before(event: Send("Response"), node: "psp1", nth: 1), do: {action})"#
        );
        let stdout = run_output("retry", system, &fault);
        let shown = ["Stripe's SDK", "TCP resends"].map(|text| stdout.contains(text));
        assert_eq!(shown, [true, false], "{stdout}");
    }
}

#[test]
fn celery_has_the_differences_of_its_broker() {
    let fault = r#"(id: "f", when: At("1s"), do: Crash(node: Node("jobs1"), down: "1s"))"#;
    let on_rabbitmq = r#"restore_every: None, connection_timeout: "3min""#;
    for (broker, expected) in [("", [true, false]), (on_rabbitmq, [false, true])] {
        let system = format!(
            r#"queues: {{"jobs": (preset: Celery, {broker})}}, services: {{"app": (handlers: [
                (on: Request("run"), do: [Enqueue(queue: "jobs", job: "J")]), (on: Job("jobs", "J"), do: [Emit("done")])])}}"#
        );
        let stdout = run_output("celery", &system, fault);
        let shown = ["Redis restarts", "RabbitMQ can lose"].map(|text| stdout.contains(text));
        assert_eq!(shown, expected, "{stdout}");
    }
}
