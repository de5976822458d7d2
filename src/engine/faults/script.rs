//! Replay scripts: explicit decisions that replace random draws.
//!
//! ```text
//!   keyed draw ──▶ is the key in the script? ──yes──▶ the scripted value
//!                                └──no──▶ Drawn: the random value · Calm: the fault-free default
//!   a recorded run ──▶ decision log ──▶ a script that reproduces it without a seed
//! ```
//!
//! Decisions have the same keys as draws: the second `Prepare` for t3 from c to p2, or p1's coin
//! toss for t7. A script therefore survives unrelated code changes, and any subset of it is a valid
//! script. In a sequential list of draws, removing one would change the meaning of all later ones.
//!
//! Limits: service times and the order of simultaneous events cannot be scripted.

use super::SurvivingData;
use crate::{
    base::{
        draws::name_hash,
        quantity::{Offset, PartsPerMillion},
    },
    engine::prelude::*,
};

/// A replay script: explicit decisions that override random values. Empty by default.
#[derive(Clone, Debug, Default)]
pub struct Script {
    /// The fallback for decisions that are not scripted.
    pub otherwise: ScriptFallback,
    messages: Vec<(MessageKey, DeliveryOutcome)>,
    delays: Vec<(DelayKey, Duration)>,
    choices: Vec<(ChoiceKey, u64)>,
    clocks: Vec<(Endpoint, (Offset, PartsPerMillion))>,
    healed_nodes: Option<NodeSet>,
    pub(crate) mode: ScriptMode,
}

/// Options that change how a replay script is interpreted, while a failing run is minimized and in
/// the minimal run of a guard.
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ScriptMode {
    /// Clamps scripted timer delays to their range, and ignores scripted results for random choices
    /// of probability 0 or 1.
    pub(crate) keeps_bounds: bool,
    /// Sends a retry to another server unless the replay script specifies one.
    pub(crate) switches_servers: bool,
    /// Randomizes timer delays and backoffs that the replay script omits, even under
    /// `ScriptFallback::Calm`.
    pub(crate) draws_delays: bool,
    /// The same for all other random choices.
    pub(crate) draws_choices: bool,
}

impl ScriptMode {
    /// Allows only what a seed could do. A correct design may rely on that, as on the jitter of its timers.
    pub(crate) const FAIR: Self = Self {
        keeps_bounds: true,
        switches_servers: false,
        draws_delays: true,
        draws_choices: true,
    };
}

/// The kind of a random choice, which determines how a [`ScriptMode`] affects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChoiceKind {
    /// Any value is possible.
    Free,
    /// A coin toss with a probability of 0 or 1.
    Certain,
    /// A duration in nanoseconds.
    Delay,
    /// The server of a retry: 0 for the same one, otherwise the position among the others.
    NextServer,
}

/// The fallback for decisions that are not scripted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, serde::Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "Otherwise")]
pub enum ScriptFallback {
    /// Draw them at random.
    #[default]
    Drawn,
    /// Use fault-free defaults: coin tosses are false, choices are 0, timers take their minimum
    /// delay, and a crash loses the whole unsynced log. Links and disks follow their distributions.
    #[doc(alias = "fault_free")]
    Calm,
}

/// The kind of traffic on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TrafficKind {
    /// A message between nodes, with the index of its message type.
    Message(u16),
    /// A client request.
    Request,
    /// A response to a client.
    Reply,
}

/// Identifies a message by link, type, correlation key and occurrence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageKey {
    /// The sender.
    pub from: Endpoint,
    /// The receiver.
    pub to: Endpoint,
    /// The kind of message.
    pub carried: TrafficKind,
    /// The message's correlation key; the operation id for requests and responses.
    pub topic: Topic,
    /// The occurrence number, from 1.
    pub nth: u32,
}

/// The delivery outcome of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryOutcome {
    /// The message is lost.
    Lost,
    /// The message is delivered once after each of these latencies. Never empty.
    Takes(Vec<Duration>),
}

/// Identifies a disk or timer delay on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DelayKey {
    /// The waiting node.
    pub node: NodeId,
    /// The source of the delay.
    pub awaited: DelaySource,
    /// The occurrence number, from 1.
    pub nth: u32,
}

/// The source of a delay on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DelaySource {
    /// The fsync of a log record of this type.
    Force(u16),
    /// A timer of this type with a random delay.
    Timer(u16),
    /// A sync of raw files in this step.
    Sync(u16),
}

/// Identifies a random choice made by a protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChoiceKey {
    /// The choosing node.
    pub node: NodeId,
    /// The hash of the name that the protocol gave the choice.
    pub label: u64,
    /// The choice's correlation key, such as a transaction id.
    pub topic: Topic,
    /// The occurrence number, from 1.
    pub nth: u32,
}

impl ChoiceKey {
    /// Creates the key of a node's `nth` random choice (from 1) with this name and correlation key.
    pub fn new(node: NodeId, label: &str, topic: Topic, nth: u32) -> Self {
        Self { node, label: name_hash(label), topic, nth }
    }
}

impl Script {
    /// Creates an empty script.
    pub fn new(fallback: ScriptFallback) -> Self {
        Self { otherwise: fallback, ..Self::default() }
    }

    /// Sets a message's delivery outcome, replacing any earlier entry.
    pub fn decide_message(&mut self, key: MessageKey, outcome: DeliveryOutcome) {
        put(&mut self.messages, key, outcome);
    }

    /// Sets a disk or timer delay.
    pub fn decide_span(&mut self, key: DelayKey, delay: Duration) {
        put(&mut self.delays, key, delay);
    }

    /// Sets a choice: 0 or 1 for a coin toss, otherwise the chosen number.
    pub fn decide_choice(&mut self, key: ChoiceKey, value: u64) {
        put(&mut self.choices, key, value);
    }

    /// Sets the clock offset and drift of a node or client.
    pub fn decide_clock(&mut self, endpoint: Endpoint, offset: Offset, drift: PartsPerMillion) {
        put(&mut self.clocks, endpoint, (offset, drift));
    }

    /// Sets the nodes that are repaired for the final fault-free period.
    pub fn decide_core(&mut self, healed: NodeSet) {
        self.healed_nodes = Some(healed);
    }

    /// Keeps the messages for which `keep` holds. It may change their outcomes.
    pub(crate) fn retain_messages(
        &mut self,
        mut keep: impl FnMut(MessageKey, &mut DeliveryOutcome) -> bool,
    ) {
        self.messages.retain_mut(|(key, outcome)| keep(*key, outcome));
    }

    /// The same for disk and timer delays.
    pub(crate) fn retain_delays(&mut self, mut keep: impl FnMut(DelayKey, &mut Duration) -> bool) {
        self.delays.retain_mut(|(key, delay)| keep(*key, delay));
    }

    pub(crate) fn listed_choice(&self, key: ChoiceKey) -> Option<u64> {
        get(&self.choices, &key).copied()
    }

    pub(crate) fn retain_choices(&mut self, mut keep: impl FnMut(ChoiceKey) -> bool) {
        self.choices.retain(|(key, _)| keep(*key));
    }

    /// Returns whether any message is scripted.
    #[inline]
    pub(crate) fn has_messages(&self) -> bool {
        !self.messages.is_empty()
    }

    pub(crate) fn message(&self, key: MessageKey) -> Option<&DeliveryOutcome> {
        get(&self.messages, &key)
    }

    /// Returns whether any delay is scripted, or the fallback is `Calm`.
    #[inline]
    pub(crate) fn has_delays(&self) -> bool {
        !self.delays.is_empty() || self.otherwise == ScriptFallback::Calm
    }

    pub(crate) fn delay(&self, key: DelayKey) -> Option<Duration> {
        get(&self.delays, &key).copied()
    }

    /// Returns the node, the type and the delay of each timer that it decides.
    pub(crate) fn timers(&self) -> impl Iterator<Item = (NodeId, u16, Duration)> {
        self.delays.iter().filter_map(|(key, delay)| match key.awaited {
            DelaySource::Timer(label) => Some((key.node, label, *delay)),
            _ => None,
        })
    }

    /// Returns each message that it delivers once, with its latency.
    pub(crate) fn latencies(&self) -> impl Iterator<Item = (MessageKey, Duration)> {
        self.messages.iter().filter_map(|(key, outcome)| match outcome {
            DeliveryOutcome::Takes(latencies) if latencies.len() == 1 => Some((*key, latencies[0])),
            _ => None,
        })
    }

    /// Returns whether timers that the script omits get a random delay instead of their minimum.
    pub(crate) fn draws_delays(&self) -> bool {
        self.otherwise == ScriptFallback::Drawn || self.mode.draws_delays
    }

    /// Returns the replay script's value for a choice, or `None` if it needs a random draw.
    pub(crate) fn choice(&self, key: ChoiceKey, kind: ChoiceKind) -> Option<u64> {
        let fallback = match kind {
            ChoiceKind::Certain if self.mode.keeps_bounds => return None,
            ChoiceKind::Delay if self.mode.draws_delays => None,
            _ if self.mode.draws_choices => None,
            ChoiceKind::NextServer if self.mode.switches_servers => Some(1),
            _ => (self.otherwise == ScriptFallback::Calm).then_some(0),
        };
        get(&self.choices, &key).copied().or(fallback)
    }

    pub(crate) fn clock(&self, endpoint: Endpoint) -> Option<(Offset, PartsPerMillion)> {
        get(&self.clocks, &endpoint).copied()
    }

    pub(crate) fn duplicates_messages(&self) -> bool {
        let mut outcomes = self.messages.iter().map(|(_, outcome)| outcome);
        outcomes.any(|it| matches!(it, DeliveryOutcome::Takes(copies) if copies.len() > 1))
    }

    pub(crate) fn has_clocks(&self) -> bool {
        !self.clocks.is_empty()
    }

    pub(super) fn healed_nodes(&self) -> Option<NodeSet> {
        self.healed_nodes
    }
}

fn put<N: Ord, V>(list: &mut Vec<(N, V)>, key: N, value: V) {
    match list.binary_search_by(|(existing, _)| existing.cmp(&key)) {
        Ok(index) => list[index].1 = value,
        Err(index) => list.insert(index, (key, value)),
    }
}

fn get<'v, N: Ord, V>(list: &'v [(N, V)], key: &N) -> Option<&'v V> {
    let index = list.binary_search_by(|(existing, _)| existing.cmp(key)).ok()?;
    Some(&list[index].1)
}

/// A random decision in the log of a recorded run.
#[derive(Clone, Debug)]
pub enum RandomDecision {
    /// A message's send event and its delivery outcome at send time. Excludes the later effects of
    /// partitions, slow links and FIFO order.
    Message(EventId, MessageKey, DeliveryOutcome),
    /// A disk or timer delay.
    Span(DelayKey, Duration),
    /// A protocol's random choice, with its name and value.
    Choice(ChoiceKey, String, u64),
    /// The initial clock offset and drift of a node or client.
    Clock(Endpoint, Offset, PartsPerMillion),
    /// The send at which the next injection happens.
    TriggeringSend(TriggeringSend),
    /// A fault injection.
    #[doc(alias = "injection")]
    Strike(Injection),
    /// The unsynced data that survived an injected crash.
    Kept {
        /// The index of the fault rule.
        rule: u16,
        /// The key that seeds the injection's random values.
        strike: u64,
        /// The surviving records, and the sectors and directory changes if any were at risk.
        keeps: SurvivingData,
    },
    /// The nodes that were repaired for the final fault-free period.
    Core(NodeSet),
}

/// A send that has triggered a fault.
#[derive(Clone, Copy, Debug)]
pub struct TriggeringSend {
    pub(crate) node: NodeId,
    /// The index of the message type.
    pub(crate) label: u16,
    pub(crate) topic: Topic,
}

/// One firing of a fault rule, with its random parameters resolved.
#[derive(Clone, Debug)]
pub struct Injection {
    /// The index of the fault rule.
    pub rule: u16,
    /// The key that seeds this injection's random values.
    pub strike: u64,
    /// The time of the injection.
    pub at: Time,
    /// The point in the run at which the fault rule fired.
    pub place: InjectionPoint,
    /// The injected fault, with all parameters fixed.
    pub what: FaultAction,
}

/// The point in a run at which a fault rule fired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectionPoint {
    /// At a scheduled time.
    Clock,
    /// At the event that matched the trigger.
    Trigger,
    /// At a message send. The result is logged separately, as that message's delivery outcome.
    Message,
    /// At a force or sync.
    Force {
        /// The event that requested it, or the latest event if a file sync had to wait for another.
        asked: EventId,
    },
    /// Inside a handler.
    Inside {
        /// The event being handled.
        handler: EventId,
        /// The number of effects performed before the crash.
        effects: u32,
    },
}

/// Returns the correlation key of an operation's requests and responses.
pub(crate) fn operation_topic(op: OpId) -> Topic {
    Topic(u64::from(op.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the key that identifies the `nth` message of one type from endpoint 0 to endpoint 1.
    fn key(nth: u32) -> MessageKey {
        let carried = TrafficKind::Message(2);
        MessageKey { from: Endpoint(0), to: Endpoint(1), carried, topic: Topic(3), nth }
    }

    #[test]
    fn the_last_decision_for_a_key_wins_and_other_keys_are_unset() {
        let mut script = Script::default();
        script.decide_message(key(2), DeliveryOutcome::Lost);
        script.decide_message(key(1), DeliveryOutcome::Takes(vec![Duration::from_millis(3)]));
        script.decide_message(key(2), DeliveryOutcome::Takes(vec![Duration::from_millis(5)]));
        let takes = |millis| DeliveryOutcome::Takes(vec![Duration::from_millis(millis)]);
        assert_eq!(script.message(key(1)), Some(&takes(3)));
        assert_eq!(script.message(key(2)), Some(&takes(5)));
        assert_eq!(script.message(key(3)), None);
    }

    #[test]
    fn the_fault_free_fallback_fixes_every_choice() {
        let key = ChoiceKey::new(NodeId(1), "refuse", Topic(7), 1);
        let mut script = Script::default();
        assert_eq!(script.choice(key, ChoiceKind::Free), None);
        script.otherwise = ScriptFallback::Calm;
        assert_eq!(script.choice(key, ChoiceKind::Free), Some(0));
        script.decide_choice(key, 1);
        assert_eq!(script.choice(key, ChoiceKind::Free), Some(1));
    }
}
