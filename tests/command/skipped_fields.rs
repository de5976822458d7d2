//! `explore` on a protocol without invariants whose nodes have fields that `Serialize` skips.
//!
//! ```text
//!   write 1, then read ──▶ a register that counts its ticks, and may forget its value at one of them
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::{programs::assert_contains, subprocess};
use serde::{Deserialize, Serialize};
use splitbrain::prelude::*;
use std::{fs, path::Path};

const TICK: Duration = Duration::from_millis(1);
const ASSUMPTION: &str = "no handler depends on a field that `Serialize` skips";

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Config {
    forgets_at_tick: u32,
    reads_copy: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Tick;

#[derive(Clone, Debug, Default, Serialize)]
struct Register {
    value: i64,
    #[serde(skip)]
    copy: i64,
    #[serde(skip)]
    ticks: u32,
}

impl Protocol for Register {
    const NAME: &'static str = "Register";
    type Config = Config;
    type Message = ();
    type Record = NoRecords;
    type Timer = Tick;
    type Step = NoSteps;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        vec![NodeSpec::new("r", "register").serving_clients()]
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        ctx.set_timer(TICK, Tick);
    }

    fn on_timer(&mut self, _: Tick, ctx: &mut Ctx<'_, Self>) {
        self.ticks += 1;
        if self.ticks == ctx.config().forgets_at_tick {
            self.value = 0;
        }
        ctx.set_timer(TICK, Tick);
    }

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_, Self>) {
        let stored = if ctx.config().reads_copy { &mut self.copy } else { &mut self.value };
        match operation {
            Operation::Write { value, .. } => {
                *stored = value;
                ctx.reply(op, Answer::Done);
            }
            _ => ctx.reply(op, Answer::Value(*stored)),
        }
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Ctx<'_, Self>) {}
}

/// Explores the register with these settings, asserts the exit code, and returns the screen.
#[track_caller]
fn explore(name: &str, settings: &str, flags: &str, code: i32) -> String {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("skipped_{name}.ron"));
    let text = format!(
        r#"Scenario(
            title: "a register",
            protocol: Register({settings}),
            workload: Requests([
                (at: "0ms", node: "r", ask: Write(key: 0, value: 1)),
                (at: "20ms", node: "r", ask: Read(key: 0)),
            ]),
            patience: "10s",
            checks: [Linearizable],
            run: (for: "1s"),
        )"#
    );
    fs::write(&path, text).unwrap();

    let line = format!("explore {} --operations 2 {flags}", path.display());
    let host = "skipped_fields::a_violation_that_needs_a_skipped_field_is_found";
    let output = subprocess::command(host, &line).output().unwrap();
    let screen = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{screen}");
    screen
}

#[test]
fn a_violation_that_needs_a_skipped_field_is_found() {
    subprocess::serve("register", &Registry::built_in().with_protocol::<Register>());
    for flags in ["-j 1", "-j 2", "--depth 100"] {
        let screen = explore("forgets", "forgets_at_tick: 3", flags, 1);
        assert_contains(&screen, &["violated linearizable"]);
    }
}

#[test]
fn a_value_that_is_kept_in_a_skipped_field_raises_no_alarm() {
    let screen = explore("copy", "reads_copy: true", "--firings 2", 0);
    assert!(screen.contains("exhausted") && !screen.contains("assumes"), "{screen}");
}

#[test]
fn a_harmless_skipped_counter_with_endless_values_passes_with_a_note() {
    let screen = explore("counts", "", "--max-states 300", 0);
    assert_contains(&screen, &["exhausted", ASSUMPTION, "no violation in 300 states"]);
    assert_contains(&explore("counts", "", "--max-states 300 -f json", 0), &[ASSUMPTION]);
}
