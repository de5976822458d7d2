//! The stories of a user's protocol whose decisive step lies far back, behind many that do not matter.
//!
//! ```text
//!   n1 ──Store(7)──▶ n2 ◀──Ping, Ping, …, Ask── n3      n2 ──Value(7)──▶ n3, which must not see 7
//! ```

mod milestones;

use super::super::{Length, Story};
use crate::{
    base::{
        ids::{NodeId, Seed},
        text::source::EditedText,
        time::{Duration, Time},
    },
    engine::{
        api::{
            context::Ctx,
            invariants::Invariant,
            protocol::{NodeSpec, Protocol},
            unused::{NoRecords, NoSteps},
        },
        observe::trace::Recording,
        storage::disk::FileName,
    },
    report::causality::protocol::Method,
    scenario::{load::load, registry::Registry, slicing::Unsliced},
};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Deserialize)]
struct Config {
    pings: u32,
    /// Whether the node that stores the value also creates a file, which prevents a replay.
    uses_file: bool,
    /// Whether the node that asks counts its ticks instead of reading its clock.
    #[serde(default)]
    counts: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Message {
    Store(u8),
    Ping,
    Ask,
    Value(u8),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Tick;

#[derive(Clone, Debug, Default, Serialize)]
struct Teller {
    ticks: u32,
    requests: u32,
    value: u8,
    seen: u8,
}

impl Protocol for Teller {
    const NAME: &'static str = "Teller";
    type Config = Config;
    type Message = Message;
    type Record = NoRecords;
    type Timer = Tick;
    type Step = NoSteps;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        NodeSpec::numbered("n", 3, "node")
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        match ctx.me().0 {
            0 => ctx.send(NodeId(1), Message::Store(7)),
            2 => ctx.set_timer(Duration::from_millis(20), Tick),
            _ => {}
        }
    }

    fn on_timer(&mut self, _: Tick, ctx: &mut Ctx<'_, Self>) {
        self.ticks += 1;
        let asks = if ctx.config().counts { self.ticks == ctx.config().pings } else { is_due(ctx) };
        if asks {
            ctx.send(NodeId(1), Message::Ask);
        } else {
            ctx.send(NodeId(1), Message::Ping);
            ctx.set_timer(Duration::from_millis(20), Tick);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_, Self>) {
        match message {
            Message::Store(value) => {
                self.value = value;
                if ctx.config().uses_file {
                    ctx.create_file(FileName::only("value"));
                }
            }
            Message::Ping => self.requests += 1,
            Message::Ask => {
                self.requests += 1;
                if is_due(ctx) {
                    ctx.send(from, Message::Value(self.value));
                }
            }
            Message::Value(value) => self.seen = value,
        }
    }

    fn invariants() -> Vec<Invariant<Self>> {
        vec![Invariant::always("unseen", |cluster| cluster.nodes().all(|node| node.seen != 7))]
    }
}

fn is_due(ctx: &mut Ctx<'_, Teller>) -> bool {
    Time::ZERO + Duration::from_millis(20 * u64::from(ctx.config().pings)) <= ctx.now()
}

fn story(pings: u32, uses_file: bool) -> Story {
    story_with(&format!("pings: {pings}, uses_file: {uses_file}"))
}

fn story_with(settings: &str) -> Story {
    let text = format!(
        r#"Scenario(
            title: "A value is told long after it was stored",
            protocol: Teller({settings}),
            run: (for: "10s"),
        )"#
    );
    let registry = Registry::built_in().with_protocol::<Teller>();
    let plan = load(&registry, "teller", &EditedText::new(text)).expect("the scenario loads");
    Story::of(&plan.runner().run(Seed(1), Recording::Full)).expect("n3 sees 7")
}

fn texts(story: &Story) -> Vec<&str> {
    story.steps.iter().map(|step| step.text.as_str()).collect()
}

#[test]
fn a_slice_has_the_step_whose_field_was_read_and_none_of_those_in_between() {
    let story = story(200, false);
    assert_eq!(story.method, Some(Method::Experiment));
    assert_eq!(
        texts(&story),
        [
            "n1 started: sent Store to n2",
            "n2 received Store(7) from n1: value 0 → 7",
            "n3 handled its timer Tick: ticks 199 → 200",
            "n2 received Ask from n3: requests 199 → 200; depended on its clock",
            "n3 received Value(7) from n2: seen 0 → 7",
        ]
    );
}

#[test]
fn a_series_of_needed_timers_is_told_by_its_ends_and_without_its_messages() {
    let story = story_with("pings: 12, uses_file: false, counts: true");
    let texts = texts(&story);
    let ticks = ["0 → 1", "10 → 11", "11 → 12"];
    assert_eq!(texts[2..5], ticks.map(|it| format!("n3 handled its timer Tick: ticks {it}")));
    assert_eq!(texts.len(), 7, "{texts:#?}");
}

#[test]
fn a_run_with_files_gets_its_causal_past_with_each_series_folded() {
    let story = story(200, true);
    let texts = texts(&story);
    assert_eq!(story.method, Some(Method::CausalPast(Unsliced::Files)));
    assert!(texts.contains(&"n2 received Store(7) from n1: value 0 → 7"), "{texts:#?}");
    let pings = texts.iter().filter(|text| text.starts_with("n2 received Ping"));
    assert_eq!(pings.count(), 3, "{texts:#?}");
}

#[test]
fn a_screen_cuts_a_long_causal_past_but_no_slice() {
    let lengthened = |mut story: Story| {
        story.steps = vec![story.steps[1].clone(); 50];
        [Length::Clipped, Length::Whole].map(|length| story.step_lines(length).collect::<Vec<_>>())
    };
    let [clipped, whole] = lengthened(story(5, true));
    assert_eq!((clipped.len(), whole.len()), (31, 50));
    assert!(clipped[0].1.ends_with("20 earlier steps may matter too; `run --verbose` prints all"));
    assert_eq!(lengthened(story(5, false)).map(|lines| lines.len()), [50, 50]);
}
