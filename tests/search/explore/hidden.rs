//! Searches that must not pass, although no node's state shows why.
//!
//! ```text
//!   two histories, one state of the nodes ──▶ the checker keeps them apart ──▶ violated
//!   an outside checker cannot decide ──▶ inconclusive, unless it expects later events to settle it
//! ```

use serde::{Deserialize, Serialize};
use splitbrain::{
    base::text::source::EditedText,
    prelude::*,
    scenario::load::load,
    search::explore::{
        breadth_first::{SearchEnd, SearchOptions, SearchReport, breadth_first},
        world::{Network, WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

const LEADER: NodeId = NodeId(0);
const FOLLOWER: NodeId = NodeId(1);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Message {
    Apply(i64),
    /// The bug: at the second delivery, the follower advances to index 1 but applies nothing.
    Advance,
}

/// A log of two entries. The follower's state is the same after `Apply(1)` and after the bug. The bug
/// takes two steps, so that a breadth-first search reaches that state without it first.
#[derive(Clone, Debug, Default, Serialize)]
struct Skipper {
    applied: i64,
    is_advancing: bool,
}

impl Skipper {
    fn apply_next(&mut self, ctx: &mut Ctx<'_, Self>) {
        self.applied += 1;
        let index = self.applied;
        let fields = [("index", index.into()), ("term", 1.into()), ("command", index.into())];
        ctx.emit_event("raft.applied", &fields);
    }
}

impl Protocol for Skipper {
    const NAME: &'static str = "Skipper";
    type Config = NoSettings;
    type Message = Message;
    type Record = NoRecords;
    type Timer = NoTimers;
    type Step = NoSteps;

    fn declarations(_: &NoSettings) -> Declarations {
        let events: [(&str, &[&str]); 5] = [
            ("raft.elected", &["term", "last_index", "last_term"]),
            ("raft.appended", &["index", "term", "prev_term", "command"]),
            ("raft.committed", &["index", "term"]),
            ("raft.applied", &["index", "term", "command"]),
            ("raft.snapshot_installed", &["index", "term"]),
        ];
        let mut declarations = Declarations::default();
        for (name, fields) in events {
            declarations = declarations.with_event(EventSchema::new(name, "", fields));
        }
        declarations
    }

    fn topology(_: &NoSettings) -> Vec<NodeSpec> {
        NodeSpec::numbered("n", 2, "peer")
    }

    fn new(_: &NoSettings, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        for index in 1..=2_i64 {
            let fields =
                [("index", index), ("term", 1), ("prev_term", index - 1), ("command", index)];
            ctx.emit_event("raft.appended", &fields.map(|(name, value)| (name, value.into())));
        }
        if ctx.me() == LEADER {
            self.apply_next(ctx);
            self.apply_next(ctx);
            for message in [Message::Apply(1), Message::Advance, Message::Apply(2)] {
                ctx.send(FOLLOWER, message);
            }
        }
    }

    fn on_message(&mut self, _: NodeId, message: Message, ctx: &mut Ctx<'_, Self>) {
        match message {
            Message::Apply(index) if index == self.applied + 1 => self.apply_next(ctx),
            Message::Advance if self.applied == 0 && !self.is_advancing => self.is_advancing = true,
            Message::Advance if self.applied == 0 => {
                *self = Self { applied: 1, is_advancing: false }
            }
            Message::Apply(_) | Message::Advance => {}
        }
    }
}

const PROPERTY: &str = "undecidable";
const REASON: &str = "the events do not show enough";

/// A checker that has only the methods that `explore` needs, and can never decide.
struct AlwaysUnknown;

/// The same checker, but it claims that later events settle its verdict.
struct TemporarilyUnknown;

impl AlwaysUnknown {
    const ENTRY: CheckEntry = CheckEntry {
        name: "AlwaysUnknown",
        properties: &[PropertyInfo {
            name: PROPERTY,
            demands: "nothing",
            exercised_by: "any event",
            source: "this test",
        }],
        build: |_, _, _| Ok(Box::new(Self)),
    };
}

impl TemporarilyUnknown {
    const ENTRY: CheckEntry = CheckEntry {
        name: "TemporarilyUnknown",
        build: |_, _, _| Ok(Box::new(Self)),
        ..AlwaysUnknown::ENTRY
    };
}

impl Checker for AlwaysUnknown {
    fn reset(&mut self) {}

    fn on_signal(&mut self, _: &Signal) {}

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let verdict = Verdict::Unknown(REASON.to_owned());
        vec![CheckResult::new(PROPERTY, verdict, 1, String::new())]
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[PROPERTY]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(Self))
    }
}

impl Checker for TemporarilyUnknown {
    fn reset(&mut self) {}

    fn on_signal(&mut self, _: &Signal) {}

    fn finish(&mut self, end: &EndOfRun<'_>) -> Vec<CheckResult> {
        AlwaysUnknown.finish(end)
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[PROPERTY]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(Self))
    }

    fn may_be_undecided(&self) -> bool {
        false
    }
}

/// Returns the unreduced and the reduced model of `Skipper` under one check.
fn models(check: &str) -> [WorldModel; 2] {
    let registry = Registry::built_in().with_protocol::<Skipper>();
    let registry = match check {
        "TemporarilyUnknown" => registry.with_check(TemporarilyUnknown::ENTRY),
        _ => registry.with_check(AlwaysUnknown::ENTRY),
    };
    let text = format!(
        r#"Scenario(title: "two entries", protocol: Skipper(), checks: [{check}], run: (for: "1s"))"#
    );
    let loaded = load(&registry, "skipper", &EditedText::new(text));
    let plan = loaded.unwrap_or_else(|error| panic!("{:?}", error.mistakes));
    // Delivered messages stay in this network, so they do not tell two states apart.
    let options = WorldOptions { network: Network::Set, ..WorldOptions::default() };
    [WorldModel::new, WorldModel::reduced].map(|build| build(&plan, options.clone()))
}

fn search(model: &WorldModel) -> SearchReport {
    breadth_first(model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(())).report
}

#[test]
fn a_skipped_raft_entry_is_found_although_the_node_ends_in_the_same_state() {
    for model in models("RaftSafety") {
        let report = search(&model);
        assert_eq!(report.end, SearchEnd::Violated);
        assert_eq!(report.violations[0].violation.property, "raft.state_machine_safety");
    }
}

#[test]
fn an_unknown_verdict_of_an_outside_checker_is_reported_with_its_reason() {
    for model in models("AlwaysUnknown") {
        assert_eq!(search(&model).end, SearchEnd::Exhausted);
        assert_eq!(model.undecided_reason(PROPERTY).as_deref(), Some(REASON));
    }
}

#[test]
fn a_checker_can_declare_that_its_unknown_verdict_is_temporary() {
    for model in models("TemporarilyUnknown") {
        assert_eq!(search(&model).end, SearchEnd::Exhausted);
        assert!(model.is_tested(PROPERTY));
        assert_eq!(model.undecided_reason(PROPERTY), None);
    }
}
