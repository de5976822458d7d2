//! The `script` section of a scenario: fixed outcomes for decisions that would otherwise be random.
//!
//! ```text
//!   script: (
//!       otherwise: Calm,
//!       messages: [(from: "c", to: "p1", label: "Prepare", topic: 3, fate: Lost)],
//!       choices: [(node: "p2", label: "refuse", topic: 3, is: 1)],
//!   )
//! ```
//!
//! A shrunk failure is fully scripted. It does not depend on a seed, so it survives changes to the
//! random streams. This module has the schema and name resolution; `engine::faults::script` defines the
//! semantics.

use super::resolve::Resolver;
use crate::engine::sim::{UNNAMED_STEP, UNNAMED_SYNC};
use crate::{
    base::{
        ids::{ClientId, Topic},
        quantity::{Offset, PartsPerMillion},
        time::serialize_as_text,
    },
    engine::{
        faults::script::{
            ChoiceKey, DelayKey, DelaySource, DeliveryOutcome, MessageKey, Script, ScriptFallback,
            TrafficKind,
        },
        network::Endpoint,
    },
    scenario::prelude::*,
};
use serde::{Deserialize, Serialize, Serializer};
use std::ops::Range;

/// A script as written in a scenario, before names are resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ScriptText {
    /// How to make the random decisions that the script does not list.
    pub otherwise: ScriptFallback,
    /// The delivery outcomes of messages.
    pub messages: Vec<MessageLine>,
    /// The latencies of forced log writes.
    pub forces: Vec<ScriptedDuration>,
    /// The latencies of file syncs, each identified by its protocol step, or as `unnamed sync`.
    pub syncs: Vec<ScriptedDuration>,
    /// The durations of randomized timers.
    pub timers: Vec<ScriptedDuration>,
    /// The protocol's random choices.
    pub choices: Vec<ChoiceLine>,
    /// Clock offsets and drift rates.
    pub clocks: Vec<ClockLine>,
    /// The nodes repaired when the run's final fault-free period begins. Defaults to all with
    /// `otherwise: Calm`.
    pub core: Option<Vec<String>>,
}

/// Identifies one of a script's lists of decisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptSection {
    /// The delivery outcomes of messages.
    Messages,
    /// The latencies of forced log writes.
    Forces,
    /// The latencies of file syncs.
    Syncs,
    /// The durations of timers.
    Timers,
    /// The protocol's random choices.
    Choices,
    /// Clock offsets and drift rates.
    Clocks,
}

impl ScriptSection {
    /// All sections, in file order.
    pub const ALL: [Self; 6] =
        [Self::Messages, Self::Forces, Self::Syncs, Self::Timers, Self::Choices, Self::Clocks];
}

impl ScriptText {
    /// Returns all lists of decisions, for uniform processing.
    pub fn parts(&mut self) -> [(ScriptSection, &mut dyn DecisionList); 6] {
        // A new list must be added here too.
        let Self {
            otherwise: _, messages, forces, syncs, timers, choices, clocks, core: _, ..
        } = self;
        [
            (ScriptSection::Messages, messages),
            (ScriptSection::Forces, forces),
            (ScriptSection::Syncs, syncs),
            (ScriptSection::Timers, timers),
            (ScriptSection::Choices, choices),
            (ScriptSection::Clocks, clocks),
        ]
    }

    /// Returns the decisions of one section.
    pub fn part(&mut self, section: ScriptSection) -> &mut dyn DecisionList {
        let found = self.parts().into_iter().find(|(part, _)| *part == section);
        found.expect("every section has a list").1
    }

    /// Returns the number of decisions in a section.
    pub fn count(&self, part: ScriptSection) -> usize {
        match part {
            ScriptSection::Messages => self.messages.len(),
            ScriptSection::Forces => self.forces.len(),
            ScriptSection::Syncs => self.syncs.len(),
            ScriptSection::Timers => self.timers.len(),
            ScriptSection::Choices => self.choices.len(),
            ScriptSection::Clocks => self.clocks.len(),
        }
    }
}

/// A type-erased list of scripted decisions.
pub trait DecisionList {
    /// Removes the lines in this index range.
    fn remove(&mut self, range: Range<usize>);
    /// Removes the lines that refer to a node or client for which `exists` is false.
    fn retain_named(&mut self, exists: &dyn Fn(&str) -> bool);
}

impl<T: NamesEndpoints> DecisionList for Vec<T> {
    fn remove(&mut self, range: Range<usize>) {
        self.drain(range);
    }

    fn retain_named(&mut self, exists: &dyn Fn(&str) -> bool) {
        self.retain(|line| line.names().into_iter().all(exists));
    }
}

/// A script line that refers to nodes or clients by name.
trait NamesEndpoints {
    fn names(&self) -> Vec<&str>;
}

impl NamesEndpoints for MessageLine {
    fn names(&self) -> Vec<&str> {
        vec![&self.from, &self.to]
    }
}

impl NamesEndpoints for ScriptedDuration {
    fn names(&self) -> Vec<&str> {
        vec![&self.node]
    }
}

impl NamesEndpoints for ChoiceLine {
    fn names(&self) -> Vec<&str> {
        vec![&self.node]
    }
}

impl NamesEndpoints for ClockLine {
    fn names(&self) -> Vec<&str> {
        vec![&self.node]
    }
}

/// The scripted delivery outcome of one message.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct MessageLine {
    /// The sender: a node, or `client1`.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// The message type; `request` and `reply` between clients and nodes.
    pub label: String,
    /// The id that the message concerns, such as a transaction or operation number.
    #[serde(default, skip_serializing_if = "is_none")]
    pub topic: u64,
    /// The occurrence among matching messages, counted from 1.
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub nth: u32,
    /// The delivery outcome.
    pub fate: DeliverySpec,
}

/// The delivery outcome of a message, as written in a script.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "FateText")]
pub enum DeliverySpec {
    /// The message is lost.
    Lost,
    /// The message arrives with this latency.
    Takes(#[serde(serialize_with = "serialize_as_text")] Duration),
    /// The message is duplicated: one copy arrives with each of these latencies.
    Copies(#[serde(serialize_with = "as_texts")] Vec<Duration>),
}

/// The scripted duration of one forced log write, file sync or timer.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "SpanLine")]
pub struct ScriptedDuration {
    /// The node's name.
    pub node: String,
    /// The name of the log record type, the timer type or the protocol step.
    pub label: String,
    /// The occurrence at this node, counted from 1.
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub nth: u32,
    /// The duration of the write, sync or timer.
    #[serde(serialize_with = "serialize_as_text")]
    pub takes: Duration,
}

/// The scripted outcome of one random choice of a protocol.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ChoiceLine {
    /// The node's name.
    pub node: String,
    /// The name that the protocol gives the random choice.
    pub label: String,
    /// The id that the choice concerns, such as a transaction number.
    #[serde(default, skip_serializing_if = "is_none")]
    pub topic: u64,
    /// The occurrence among matching choices, counted from 1.
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub nth: u32,
    /// The chosen value. For a Boolean choice, 1 means true.
    pub is: u64,
}

/// The scripted clock offset and drift of a node or client.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ClockLine {
    /// The name of the node or client.
    pub node: String,
    /// The offset from true time.
    pub offset: Offset,
    /// The drift rate.
    pub drift: PartsPerMillion,
}

fn first() -> u32 {
    1
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_first(nth: &u32) -> bool {
    *nth == 1
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_none(topic: &u64) -> bool {
    *topic == Topic::NONE.0
}

fn as_texts<S: Serializer>(latencies: &[Duration], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(latencies.iter().map(ToString::to_string))
}

/// The message type name of client requests in a script.
pub const REQUEST: &str = "request";
/// The message type name of responses to clients in a script.
pub const REPLY: &str = "reply";

impl Resolver<'_> {
    /// Resolves all names in a script. `root` is its syntax node.
    pub(super) fn script(&mut self, script: &ScriptText, root: &SyntaxNode) -> Script {
        let mut resolved = Script::new(script.otherwise);
        let text = self.text;
        let list = |field: &str| {
            let written = root.field(text, field).map_or(&[][..], SyntaxNode::items);
            written.iter().chain(std::iter::repeat(root)) // A candidate's lines have no spans.
        };
        let messages = list("messages");
        let forces = list("forces");
        let timers = list("timers");
        let choices = list("choices");
        let clocks = list("clocks");
        let syncs = list("syncs");
        for (line, syntax) in script.messages.iter().zip(messages) {
            self.message_line(line, syntax, &mut resolved);
        }
        let catalog = self.catalog;
        for (line, syntax) in script.forces.iter().zip(forces) {
            let label = self.label(&line.label, &catalog.records, "records", syntax);
            self.span_line(line, label.map(DelaySource::Force), syntax, &mut resolved);
        }
        for (line, syntax) in script.syncs.iter().zip(syncs) {
            let step = match line.label.as_str() {
                UNNAMED_SYNC => Some(UNNAMED_STEP),
                name => self.step(name, syntax),
            };
            self.span_line(line, step.map(DelaySource::Sync), syntax, &mut resolved);
        }
        for (line, syntax) in script.timers.iter().zip(timers) {
            let label = self.label(&line.label, &catalog.timers, "timers", syntax);
            self.span_line(line, label.map(DelaySource::Timer), syntax, &mut resolved);
        }
        for (line, syntax) in script.choices.iter().zip(choices) {
            self.check_nth(line.nth, syntax);
            if let Some(node) = self.node(&line.node, syntax) {
                let name = ChoiceKey::new(node, &line.label, Topic(line.topic), line.nth);
                resolved.decide_choice(name, line.is);
            }
        }
        for (line, syntax) in script.clocks.iter().zip(clocks) {
            if let Some(endpoint) = self.endpoint(&line.node, syntax) {
                resolved.decide_clock(endpoint, line.offset, line.drift);
            }
        }
        if let Some(core) = &script.core {
            let syntax = root.field(self.text, "core").unwrap_or(root);
            let nodes: Vec<NodeId> =
                core.iter().filter_map(|name| self.node(name, syntax)).collect();
            resolved.decide_core(nodes.into_iter().collect());
        }
        resolved
    }

    fn message_line(&mut self, line: &MessageLine, syntax: &SyntaxNode, resolved: &mut Script) {
        self.check_nth(line.nth, syntax);
        let catalog = self.catalog;
        let carried = match line.label.as_str() {
            REQUEST => Some(TrafficKind::Request),
            REPLY => Some(TrafficKind::Reply),
            label => {
                self.label(label, &catalog.messages, "messages", syntax).map(TrafficKind::Message)
            }
        };
        let endpoints = (self.endpoint(&line.from, syntax), self.endpoint(&line.to, syntax));
        let delivery = match &line.fate {
            DeliverySpec::Lost => DeliveryOutcome::Lost,
            DeliverySpec::Takes(span) => DeliveryOutcome::Takes(vec![*span]),
            DeliverySpec::Copies(latencies) if latencies.is_empty() => {
                let message = "a message needs at least one copy; use `Lost` for none";
                self.error(Code::BadSetting, syntax.anchor(), message);
                return;
            }
            DeliverySpec::Copies(latencies) => DeliveryOutcome::Takes(latencies.clone()),
        };
        if let (Some(carried), (Some(from), Some(to))) = (carried, endpoints) {
            let name = MessageKey { from, to, carried, topic: Topic(line.topic), nth: line.nth };
            resolved.decide_message(name, delivery);
        }
    }

    fn span_line(
        &mut self,
        line: &ScriptedDuration,
        awaited: Option<DelaySource>,
        syntax: &SyntaxNode,
        resolved: &mut Script,
    ) {
        self.check_nth(line.nth, syntax);
        let node = self.node(&line.node, syntax);
        if let (Some(node), Some(awaited)) = (node, awaited) {
            resolved.decide_span(DelayKey { node, awaited, nth: line.nth }, line.takes);
        }
    }

    /// Resolves a node name or a client name such as `client1`.
    fn endpoint(&mut self, name: &str, syntax: &SyntaxNode) -> Option<Endpoint> {
        let number = name.strip_prefix("client").and_then(|number| number.parse::<u16>().ok());
        match number {
            Some(number) if (1..=self.clients).contains(&number) => {
                Some(self.catalog.client_end(ClientId(number - 1)))
            }
            Some(_) => {
                let message = format!("there is no `{name}`");
                let help = format!("clients are counted from 1 to {}", self.clients);
                let span = self.literal_span(syntax, name);
                let diagnostic = Diagnostic::error(Code::UnknownNode, span, message).help(help);
                self.errors.push(diagnostic.label("not a client"));
                None
            }
            None => self.node(name, syntax).map(Endpoint::from),
        }
    }
}
