//! The queue presets against the record of real Celery, Sidekiq and RabbitMQ.
//!
//! ```text
//!   tests/conformance ──real products──▶ record.json ◀──the same experiments── the simulator
//! ```
//!
//! Each experiment compares how often each job starts and finishes. The first job is sent at 4.5 s.

use super::audited::outcome::Outcome;
use crate::{amount::amount, pattern::plan};
use serde_json::{Value, json};
use splitbrain::base::ids::Seed;
use std::fmt::Write as _;

/// Returns the simulated queue settings that match a real queue configuration named in `main.py`.
fn queue_settings(setup: &str) -> &'static str {
    match setup {
        "celery" => "preset: Celery",
        "celery_acks_late" => r#"preset: Celery, acknowledge: After, visibility_timeout: "5s""#,
        "celery_rejects" => "preset: Celery, acknowledge: After, pool_crash: Requeue",
        "celery_on_rabbitmq" => {
            r#"preset: Celery, acknowledge: After, pool_crash: Requeue, restore_every: None,
                connection_timeout: "3min", visibility_timeout: "30min", retry: Immediate, dead_letters: (after: 3)"#
        }
        "rabbitmq" => "preset: RabbitMq",
        "rabbitmq_limit_1" => "preset: RabbitMq, dead_letters: (after: 2)",
        "sidekiq" => "preset: Sidekiq, dead_letters: (after: 2)",
        _ => panic!("unknown queue configuration {setup}"),
    }
}

#[derive(Clone, Copy)]
struct Experiment {
    jobs: u64,
    delay: &'static str,
    /// The handler's actions, before and after a deploy.
    work: [&'static str; 2],
    worker: &'static str,
    /// Each has a time and an action.
    faults: &'static [(&'static str, &'static str)],
    length: &'static str,
}

const WORK: &str = r#"Compute(Fixed("3s"))"#;
const KILL: &str = r#"Crash(node: Node("worker1"), down: "1s")"#;
const KILL_PROCESS: &str = r#"Crash(node: Node("worker1"), down: "1s", disk: KeepCache)"#;
const PAUSE: &str = r#"Pause(node: Node("worker1"), for: "200s")"#;
const JOIN_LATE: &str = r#"Crash(node: Node("worker2"), down: "9s")"#;
const DEPLOY: &str = r#"deploy: (at: "5500ms")"#;

/// Returns the simulated equivalent of the real-queue experiment of this name in `experiments.py`.
fn experiment(name: &str) -> Experiment {
    let one = Experiment {
        jobs: 1,
        delay: "0s",
        work: [WORK; 2],
        worker: "",
        faults: &[],
        length: "150s",
    };
    let two = Experiment { jobs: 2, ..one };
    match name {
        "job_raises" => Experiment { work: [r#"Fail("bug")"#; 2], ..one },
        "killed_worker" => Experiment { faults: &[("5500ms", KILL)], ..two },
        "killed_pool_process" => Experiment { faults: &[("5500ms", KILL_PROCESS)], ..two },
        "paused_worker" => {
            let faults = &[("0s", JOIN_LATE), ("5500ms", PAUSE)];
            Experiment { worker: "instances: 2", faults, length: "4min", ..one }
        }
        "paused_then_killed" => Experiment { faults: &[("4490ms", PAUSE), ("6s", KILL)], ..one },
        "graceful_stop" => Experiment { worker: DEPLOY, ..two },
        "two_graceful_stops" => {
            Experiment { jobs: 3, worker: r#"deploy: (at: "5500ms", rollback_at: "9s")"#, ..one }
        }
        "stop_times_out" => {
            Experiment { work: [r#"Compute(Fixed("1h"))"#, WORK], worker: DEPLOY, ..two }
        }
        "delayed_job" => Experiment { delay: "130s", work: [""; 2], ..one },
        "killed_during_delay" => Experiment { delay: "20s", faults: &[("5500ms", KILL)], ..one },
        _ => panic!("no experiment is called {name}"),
    }
}

impl Experiment {
    fn text(self, queue: &str) -> String {
        let Self { jobs, delay, work: [old, new], worker, length, .. } = self;
        let handlers = if worker.contains("deploy") {
            format!(
                r#"(on: Job("jobs", "Run"), version: Old, do: [{old}]), (on: Job("jobs", "Run"), version: New, do: [{new}])"#
            )
        } else {
            format!(r#"(on: Job("jobs", "Run"), do: [{old}])"#)
        };
        // The real worker has just started, which fixes the times of Celery's scans.
        let mut faults =
            r#"(id: "start", when: At("0s"), do: Crash(node: Node("worker1"), down: "1s"))"#
                .to_owned();
        for (index, (at, action)) in self.faults.iter().enumerate() {
            _ = write!(faults, r#", (id: "fault{index}", when: At("{at}"), do: {action})"#);
        }
        format!(
            r#"Scenario(title: "Conformance", protocol: System(queues: {{"jobs": ({queue})}}, services: {{
                "app": (handlers: [(on: Request("send"), do: [Enqueue(queue: "jobs", job: "Run", after: "{delay}")])]),
                "worker": (workers: 1, handlers: [{handlers}], {worker}),
            }}),
            workload: Calls([(to: "app.send", from: "4500ms", think: "10ms", operations_max: {jobs}, fields: {{"n": Sequence}})]),
            faults: [{faults}], checks: [EndToEnd], run: (for: "{length}"))"#
        )
    }
}

#[test]
fn the_queue_presets_start_and_finish_jobs_as_often_as_the_real_products() {
    let record: Value = serde_json::from_str(include_str!("../../conformance/record.json"))
        .expect("the recording is valid JSON");
    let recorded = record["starts_and_ends"].as_object().expect("the record has results");
    assert!(recorded.len() >= 40, "expected at least 40 recorded experiments");
    let mut differences = Vec::new();
    for (name, real) in recorded {
        let (setup, kind) = name.split_once('.').expect("the name has the form `setup.experiment`");
        let experiment = experiment(kind);
        let plan = plan(name, &experiment.text(queue_settings(setup)), &[]);
        for seed in 1..=amount(1, 20) {
            let events = Outcome::of(&plan, Seed(seed)).1.events;
            let count = |name: &str, job: u64| {
                events.iter().filter(|event| event.name == name && event.fields["n"] == job).count()
            };
            let counts =
                |job| json!([count("worker.Run.started", job), count("worker.Run.succeeded", job)]);
            let simulated: Value = (1..=experiment.jobs).map(counts).collect();
            if simulated != *real {
                differences.push(format!("{name}@{seed}: simulated {simulated}, real {real}"));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
