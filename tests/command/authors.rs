//! The diagnostics for a protocol that panics, never quiesces, or waits for a lost message.
//!
//! ```text
//!   client ──▶ a ── Ask(o1) ──▶ b      sent once, and without a topic
//!          ◀── a ◀── Here(o1) ─┘
//! ```
//!
//! The program with that protocol is this test binary, started again.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::subprocess;
use serde::{Deserialize, Serialize};
use splitbrain::{
    base::{
        ids::{NodeId, OpId},
        time::Duration,
    },
    engine::{
        api::{
            context::Ctx,
            protocol::{Logged, NodeSpec, Protocol},
        },
        events::{
            facts::Facts,
            operations::{Answer, Operation},
        },
    },
    scenario::registry::Registry,
};
use std::{fs, path::Path, process::Output};

splitbrain::steps! {
    enum Step {
        /// Never taken.
        Nothing => "nothing",
    }
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Config {
    /// The timer interval; `None` sets no timer.
    interval: Option<Duration>,
    /// Whether b panics.
    panics: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Message {
    Ask(OpId),
    Here(OpId),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Timer {
    Poll,
}

#[derive(Clone, Debug, Serialize)]
struct Unfinished {
    #[serde(skip)]
    config: Config,
}

impl Protocol for Unfinished {
    const NAME: &'static str = "Unfinished";
    const SUMMARY: &'static str = "planted";
    type Config = Config;
    type Message = Message;
    type Record = ();
    type Timer = Timer;
    type Step = Step;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        vec![NodeSpec::new("a", "node").serving_clients(), NodeSpec::new("b", "node")]
    }

    fn new(config: &Config, _: NodeId) -> Self {
        Self { config: *config }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        if let Some(interval) = self.config.interval {
            ctx.set_timer(interval, Timer::Poll);
        }
    }

    fn on_request(&mut self, op: OpId, _: Operation, ctx: &mut Ctx<'_, Self>) {
        ctx.send(NodeId(1), Message::Ask(op));
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_, Self>) {
        match message {
            Message::Ask(op) => {
                assert!(!self.config.panics, "injected panic for {op}");
                ctx.send(from, Message::Here(op));
            }
            Message::Here(op) => ctx.reply(op, Answer::Done),
        }
    }

    fn on_timer(&mut self, Timer::Poll: Timer, ctx: &mut Ctx<'_, Self>) {
        self.on_boot(ctx);
    }

    fn apply(&mut self, _: Logged<()>) {}
    fn facts((): &(), _: &mut Facts) {}
}

/// Runs a CLI command in a subprocess, on a scenario that uses the `Unfinished` test protocol with
/// `settings`. `FILE` in the command stands for the scenario's path.
fn run_command(name: &str, settings: &str, command: &str) -> Output {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let text = format!(
        "Scenario(title: \"x\", protocol: Unfinished({settings}), checks: [Answered], \
         network: (loss: \"5%\"), run: (for: \"4s\", quiet_tail: \"2s\"), \
         workload: Appends(rate: \"20/s\", until: \"3s\"))"
    );
    fs::write(&path, text).unwrap();
    let line = command.replace("FILE", path.to_str().unwrap());
    let host = "authors::a_panic_names_the_protocol_and_its_handler";
    subprocess::command(host, &line).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn a_panic_names_the_protocol_and_its_handler() {
    subprocess::serve("shop", &Registry::built_in().with_protocol::<Unfinished>());
    let output = run_command("panics.ron", "panics: true", "run FILE");
    let printed = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    for words in ["Unfinished panicked in `b", "Ask(o1)", "panic for o1", "authors.rs", "shop run"]
    {
        assert!(printed.contains(words), "{words} is not in {printed}");
    }
    assert!(!printed.contains("bug in splitbrain"), "{printed}");
}

#[test]
#[ignore = "slow"]
fn a_zero_length_timer_is_reported_with_its_handler() {
    let output = run_command("restless.ron", r#"interval: Some("0s")"#, "run FILE");
    let printed = text(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{printed}");
    for words in ["time does not advance", "Unfinished sets zero-length timers", "timer Poll"] {
        assert!(printed.contains(words), "{words} is not in {printed}");
    }
}

#[test]
#[ignore = "slow"]
fn a_custom_protocol_failure_shrinks_to_one_lost_message_without_message_topics() {
    let output = run_command("waits.ron", "", "shrink FILE@1 -o -");
    let (printed, scenario) = (text(&output.stderr), text(&output.stdout));
    assert_eq!(output.status.code(), Some(0), "{printed}");
    assert!(scenario.contains("fate: Lost"), "{scenario}{printed}");
    assert_eq!(
        scenario.matches("(from: ").count(),
        1,
        "the shrunk scenario must script exactly one message: {scenario}"
    );
}
