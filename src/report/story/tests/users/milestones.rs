//! The story of a user's protocol whose final state is wrong because of a step long before the end.
//!
//! ```text
//!   n1 ──Add × 20, Save, Add × 16──▶ n2 ✖ restarts with the saved sum ──Again──▶ n1 ──Add × 40──▶ n2
//! ```

use crate::{
    base::{
        ids::{NodeId, Seed},
        text::source::EditedText,
        time::Duration,
    },
    engine::{
        api::{
            context::Ctx,
            invariants::Invariant,
            protocol::{Logged, NodeSpec, Protocol},
            unused::NoSteps,
        },
        observe::trace::Recording,
    },
    report::{causality::protocol::Method, story::Story},
    scenario::{load::load, registry::Registry, slicing::Unsliced},
};
use serde::{Deserialize, Serialize};

const ADDITIONS: u32 = 40;
const SOURCE: NodeId = NodeId(0);
const ADDER: NodeId = NodeId(1);

#[derive(Clone, Debug, Default, Deserialize)]
struct Config {
    /// The number of additions between two saves.
    interval: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Message {
    Add,
    Save,
    Again,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Saved(u32);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Tick;

/// Its bug is that the source starts from zero after a restart of the adder, and not from the saved sum.
#[derive(Clone, Debug, Default, Serialize)]
struct Summing {
    sent: u32,
    sum: u32,
    saved: u32,
}

impl Protocol for Summing {
    const NAME: &'static str = "Summing";
    type Config = Config;
    type Message = Message;
    type Record = Saved;
    type Timer = Tick;
    type Step = NoSteps;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        NodeSpec::numbered("n", 2, "node")
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn apply(&mut self, record: Logged<Saved>) {
        self.saved = record.into_inner().0;
        self.sum = self.saved;
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        if ctx.me() == ADDER {
            ctx.send(SOURCE, Message::Again);
        }
    }

    fn on_timer(&mut self, _: Tick, ctx: &mut Ctx<'_, Self>) {
        self.sent += 1;
        ctx.send(ADDER, Message::Add);
        if self.sent < ADDITIONS {
            if self.sent.is_multiple_of(ctx.config().interval) {
                ctx.send(ADDER, Message::Save);
            }
            ctx.set_timer(Duration::from_millis(10), Tick);
        }
    }

    fn on_message(&mut self, _: NodeId, message: Message, ctx: &mut Ctx<'_, Self>) {
        match message {
            Message::Add => self.sum += 1,
            Message::Save => self.apply(ctx.write_synced(Saved(self.sum))),
            Message::Again => {
                self.sent = 0;
                ctx.set_timer(Duration::from_millis(10), Tick);
            }
        }
    }

    fn invariants() -> Vec<Invariant<Self>> {
        vec![Invariant::eventually("exact", |cluster| {
            cluster.node(ADDER).is_some_and(|adder| adder.sum == ADDITIONS)
        })]
    }
}

fn story(interval: u32) -> String {
    let text = format!(
        r#"Scenario(
            title: "A sum is recovered, and its additions are repeated",
            protocol: Summing(interval: {interval}),
            network: (latency: "1ms"),
            faults: [(id: "crash", when: At("365ms"), do: Crash(node: "n2", down: "100ms"))],
            run: (for: "3s", quiet_tail: "2s"),
        )"#
    );
    let registry = Registry::built_in().with_protocol::<Summing>();
    let plan = load(&registry, "summing", &EditedText::new(text)).expect("the scenario loads");
    let run = plan.runner().run(Seed(1), Recording::Full);
    let story = Story::of(&run).expect("the sum is too large");
    assert_eq!(story.method, Some(Method::Nearest(Unsliced::End)));
    story.steps.iter().map(|step| step.text.as_str()).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_wrong_final_state_is_told_with_the_rare_steps_of_its_past_but_not_the_routine() {
    let story = story(20);
    for step in ["saved 0 → 20; synced Saved(20)", "n1 received Again from n2: sent 40 → 0"] {
        assert!(story.contains(step), "{story}");
    }
    assert!(!story.contains("sum 9 → 10"), "{story}");
}

#[test]
fn of_routine_records_the_one_that_a_restart_recovers_is_told() {
    let story = story(3);
    assert!(story.contains("synced Saved(36)") && !story.contains("Saved(9)"), "{story}");
}
