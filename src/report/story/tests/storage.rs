//! What a story says about a record that its node did not replay after a crash.
//!
//! The protocol is made for this test, so that one setting decides whether a checkpoint follows a record.

use super::super::Story;
use crate::{
    base::{
        ids::{NodeId, OpId, Seed, TxnId},
        text::source::EditedText,
    },
    engine::{
        api::{
            context::Ctx,
            protocol::{Logged, NodeSpec, Protocol},
        },
        events::{
            facts::{Decision, Fact, Facts},
            operations::{Answer, Operation},
        },
        observe::trace::Recording,
    },
    scenario::{load::load, registry::Registry},
};
use serde::{Deserialize, Serialize};

crate::steps! {
    /// The protocol's steps.
    enum Step {
        /// The node replaces its log by a snapshot.
        Checkpoint => "nothing",
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Config {
    checkpoints: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Record {
    Commit,
    Abort,
    Snapshot,
}

/// Commits a transaction on the first request, and aborts it on the second.
#[derive(Clone, Debug, Serialize)]
struct Decider;

impl Protocol for Decider {
    const NAME: &'static str = "Decider";
    const SUMMARY: &'static str = "reverses its decision";
    type Config = Config;
    type Message = Record;
    type Record = Record;
    type Timer = Record;
    type Step = Step;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        vec![NodeSpec::new("a", "decider").serving_clients()]
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self
    }

    fn on_boot(&mut self, _: &mut Ctx<'_, Self>) {}

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_, Self>) {
        let is_first = matches!(operation, Operation::Read { key: 1 });
        self.apply(ctx.write(if is_first { Record::Commit } else { Record::Abort }));
        if ctx.config().checkpoints && ctx.step(Step::Checkpoint) {
            self.apply(ctx.checkpoint(Record::Snapshot));
        }
        ctx.reply(op, Answer::Done);
    }

    fn on_message(&mut self, _: NodeId, _: Record, _: &mut Ctx<'_, Self>) {}

    fn on_timer(&mut self, _: Record, _: &mut Ctx<'_, Self>) {}

    fn apply(&mut self, _: Logged<Record>) {}

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Commit => facts.emit(Fact::Decided(TxnId(1), Decision::Commit)),
            Record::Abort => facts.emit(Fact::Decided(TxnId(1), Decision::Abort)),
            Record::Snapshot => {}
        }
    }
}

fn story(checkpoints: bool, disk: &str) -> String {
    let text = format!(
        r#"Scenario(
            title: "A reversed decision",
            protocol: Decider(checkpoints: {checkpoints}),
            workload: Requests([(at: "10ms", ask: Read(key: 1)), (at: "100ms", ask: Read(key: 2))]),
            faults: [(id: "crash", when: At("50ms"), do: Crash(node: Node("a"), down: "10ms", disk: {disk}))],
            checks: [AtomicCommit(only: ["atomic_commit.stability"])],
            run: (for: "1s"),
        )"#
    );
    let registry = Registry::built_in().with_protocol::<Decider>();
    let plan = load(&registry, "reversed", &EditedText::new(text)).expect("the scenario loads");
    let run = plan.runner().run(Seed(1), Recording::Full);
    Story::of(&run).expect("the decision is reversed").lines().join("\n")
}

#[test]
fn a_record_that_a_checkpoint_replaced_is_lost_only_with_the_disk() {
    let unsynced = story(false, "Wipe");
    assert!(unsynced.contains("restarted without its unsynced record"), "{unsynced}");

    let kept = story(true, "Keep");
    assert!(kept.contains("a crashed") && !kept.contains("restarted without"), "{kept}");

    let wiped = story(true, "Wipe");
    assert!(wiped.contains("restarted without its record"), "{wiped}");
}
