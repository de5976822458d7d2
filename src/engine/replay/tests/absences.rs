//! A missing message or step is a cause only if the run goes on without the violation once it is added.
//!
//! ```text
//!   n1 ──Notice──╳ n2, whose timer then makes it a leader
//! ```

use crate::{
    base::text::source::EditedText,
    engine::observe::trace::Recording,
    prelude::*,
    scenario::{
        load::load,
        slicing::{Absence, Sliced},
    },
};
use serde::{Deserialize, Serialize};

crate::steps! {
    /// The safeguards of the standby.
    enum Step {
        /// A node announces its start, which changes nothing.
        Announce => "passive",
        /// The standby leaves a takeover to its operator.
        AskOperator => "passive",
    }
}

/// What the standby does with a notice.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
enum Reaction {
    #[default]
    StandsDown,
    TakesOver,
    Panics,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Config {
    reaction: Reaction,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Notice;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Takeover;

#[derive(Clone, Debug, Default, Serialize)]
struct Standby {
    is_leader: bool,
}

impl Protocol for Standby {
    const NAME: &'static str = "Standby";
    type Config = Config;
    type Message = Notice;
    type Record = NoRecords;
    type Timer = Takeover;
    type Step = Step;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        NodeSpec::numbered("n", 2, "node")
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        _ = ctx.step(Step::Announce);
        match ctx.me() {
            NodeId(0) => ctx.send(NodeId(1), Notice),
            _ => ctx.set_timer(Duration::from_millis(100), Takeover),
        }
    }

    fn on_message(&mut self, _: NodeId, _: Notice, ctx: &mut Ctx<'_, Self>) {
        ctx.cancel_timer(Takeover);
        match ctx.config().reaction {
            Reaction::StandsDown => {}
            Reaction::TakesOver => self.is_leader = true,
            Reaction::Panics => panic!("the notice is unexpected"),
        }
    }

    fn on_timer(&mut self, _: Takeover, ctx: &mut Ctx<'_, Self>) {
        self.is_leader = !ctx.step(Step::AskOperator);
    }

    fn invariants() -> Vec<Invariant<Self>> {
        vec![Invariant::always("passive", |cluster| cluster.nodes().all(|node| !node.is_leader))]
    }
}

const LOSS: &str = r#"(id: "loss", when: Before(event: Send("Notice"), nth: 1), do: Lose)"#;
const CRASH: &str = r#"(id: "crash", when: At("50ms"), do: Crash(node: "n2", down: "10ms"))"#;

fn sliced(reaction: &str, fault: &str) -> Sliced {
    let text = format!(
        r#"Scenario(title: "t", protocol: Standby(reaction: {reaction}), faults: [{fault}],
            ablate: ["Announce", "AskOperator"], run: (for: "1s"))"#
    );
    let registry = Registry::built_in().with_protocol::<Standby>();
    let plan = load(&registry, "standby", &EditedText::new(text)).expect("the scenario loads");
    let run = plan.runner().run(Seed(1), Recording::Full);
    run.sliced("passive").expect("the violation is sliced").clone()
}

#[test]
fn a_lost_message_that_would_have_cancelled_the_timer_is_a_cause() {
    let absences = sliced("StandsDown", LOSS).absences;
    assert!(matches!(absences[..], [Absence::Undelivered { .. }]), "{absences:?}");
}

#[test]
fn a_message_that_a_crash_has_undone_is_a_cause() {
    let absences = sliced("StandsDown", CRASH).absences;
    assert!(matches!(absences[..], [Absence::Forgotten { .. }]), "{absences:?}");
}

#[test]
fn a_lost_message_is_no_cause_if_it_would_have_done_the_same_harm_or_panicked() {
    assert_eq!(sliced("TakesOver", LOSS).absences, []);
    assert_eq!(sliced("Panics", LOSS).absences, []);
}

#[test]
fn only_the_skip_whose_step_would_have_prevented_the_violation_is_harmful() {
    let Sliced { turns, harmful_skips, .. } = sliced("StandsDown", LOSS);
    assert_eq!(turns.len(), 3, "two boots and the timer");
    assert_eq!(harmful_skips, turns[2..]);
}
