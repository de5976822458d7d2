//! Freezing: converts a recorded run into a scenario without randomness.
//!
//! ```text
//!   Run { history, entries, decisions } ──▶ Draft { operations, faults, scripted decisions }
//!      a timed fault        ──▶ At(instant)          a packet's fault   ──▶ a script line
//!      a mid-handler crash  ──▶ Inside(handler, i)   a fault at a force ──▶ Before(force, nth)
//!      a fault at a send    ──▶ Before(send, nth)
//! ```
//!
//! Each injection of a rule becomes one fault with the drawn target and duration, and each message
//! without the default latency becomes a script line. The frozen scenario reproduces the run with
//! any seed. Keeping the distributions and fixing the seed would not allow removing one part
//! without changing the others.
//!
//! Limits: service times stay random, and shuffled ties become insertion order. Either can make the
//! frozen run differ, so callers verify it by running it.

mod sends;

use crate::{
    base::{draws::Draws, ids::Topic},
    engine::{
        faults::{
            EventFilter, FaultCondition as Trigger, FaultRule, SurvivingData, TriggerEvent,
            script::{
                ChoiceKey, DelayKey, DelaySource, DeliveryOutcome, Injection, InjectionPoint,
                MessageKey, ScriptFallback,
            },
        },
        network::LinkOrder,
        sim::{UNNAMED_STEP, runner::Catalog, setup::RunSetup},
        storage::images::KeptWrite,
    },
    scenario::{
        crash_images::KeptLine,
        custom_history::CustomHistory,
        model::{self, Event, Expect},
        script::{ChoiceLine, ClockLine, REPLY, REQUEST, ScriptSection, ScriptedDuration},
        write::ScriptedRequest,
    },
    search::prelude::*,
};

/// Converts a recorded run into a scenario without randomness that expects the run's violations.
pub fn freeze(plan: &Plan, run: &Run) -> Draft {
    let setup = &plan.setup;
    let defaults = DefaultLatencies::of(setup);
    let setup_of_seed = setup.of_seed(run.seed);
    let mut rules = setup_of_seed.rules.clone();
    let written = setup_of_seed.written_rules().len();
    if let Some(chaos) = &setup.chaos {
        chaos.draw_rules(&mut rules, &Draws::new(run.seed));
    }
    let freezer = ScriptedScenarioBuilder { rules, written, run, defaults, catalog: &run.catalog };
    let (faults, kept) = freezer.faults();
    let end = setup.final_check_at.unwrap_or(setup.end);
    let mut draft = Draft {
        story: Vec::new(),
        title: plan.title.clone(),
        protocol: plan.protocol_text(),
        latency: defaults.latency,
        client_latency: defaults.client_latency,
        order: match setup.link.order {
            LinkOrder::Independent => model::Order::Independent,
            LinkOrder::Fifo => model::Order::Fifo,
        },
        force: defaults.force,
        geometry: plan.setup.geometry,
        service: field_source(plan, "service"),
        patience: setup.patience,
        clients: field_source(plan, "clients"),
        operations: freezer.operations(),
        words: CustomHistory::of(run).written(),
        faults,
        script: freezer.script(),
        ablate: step_names(setup.ablated, &run.catalog),
        checks: field_source(plan, "checks").unwrap_or_else(|| "[]".to_owned()),
        expect: expectation_of(run),
        run_for: end.saturating_since(Time::ZERO),
        quiet_tail: setup.heal_at.map(|at| end.saturating_since(at)),
    };
    draft.set_version(plan.version());
    draft.name_orders(plan.catalog.requests);
    draft.set_crash_model(&setup.crash_model);
    draft.keep_writes(&kept);
    if setup.crash_model.states_failed_sync {
        draft.state_failed_sync();
    }
    draft
}

/// Returns the expectation that matches a run's violations.
pub fn expectation_of(run: &Run) -> Expect {
    use crate::checkers::Verdict;
    let violated = run.judgements.iter().filter(|j| matches!(j.verdict, Verdict::Violated(_)));
    let mut properties: Vec<String> = violated.map(|j| j.property.to_owned()).collect();
    match properties.len() {
        0 => Expect::Holds,
        1 => Expect::Violates(properties.remove(0)),
        _ => Expect::ViolatesAll(properties),
    }
}

/// Returns a script line for each choice of a run that differs from the calm one.
pub(super) fn choice_lines(run: &Run) -> Vec<ChoiceLine> {
    let mut lines = Vec::new();
    for decision in &run.decisions {
        if let RandomDecision::Choice(key, label, value @ 1..) = decision {
            lines.push(choice_line(&run.catalog, *key, label, *value));
        }
    }
    lines
}

/// Returns the script line of a random choice.
pub(super) fn choice_line(
    catalog: &Catalog,
    key: ChoiceKey,
    label: &str,
    value: u64,
) -> ChoiceLine {
    let node = catalog.node(key.node).to_owned();
    ChoiceLine { node, label: label.to_owned(), topic: key.topic.0, nth: key.nth, is: value }
}

impl Plan {
    /// Returns the protocol with its settings, as the scenario has them.
    pub(crate) fn protocol_text(&self) -> String {
        field_source(self, "protocol").unwrap_or_else(|| self.protocol.clone())
    }
}

/// Returns the source text of a top-level field of the scenario.
fn field_source(plan: &Plan, path: &str) -> Option<String> {
    let node = plan.tree.root.field(&plan.text, path)?;
    Some(node.text(&plan.text).to_owned())
}

fn step_names(mask: u64, catalog: &Catalog) -> Vec<String> {
    let steps =
        catalog.steps.iter().take(64).enumerate().filter(|(index, _)| mask >> index & 1 == 1);
    steps.map(|(_, step)| step.name.to_owned()).collect()
}

/// The latencies of messages and forced log writes that the script does not list.
#[derive(Clone, Copy, Debug)]
struct DefaultLatencies {
    latency: Duration,
    client_latency: Duration,
    force: Duration,
}

impl DefaultLatencies {
    fn of(setup: &RunSetup) -> Self {
        Self {
            latency: setup.link.latency.typical(),
            client_latency: setup.client_link.latency.typical(),
            force: setup.force.typical(),
        }
    }

    fn of_message(&self, key: MessageKey) -> Duration {
        match key.carried {
            TrafficKind::Message(_) => self.latency,
            TrafficKind::Request | TrafficKind::Reply => self.client_latency,
        }
    }
}

/// Rounds a duration up to one significant digit.
pub(super) fn round_up(duration: Duration) -> Duration {
    duration.round_up_to(1)
}

/// Generates unique fault ids: a fault rule's id for its first injection, with a numeric suffix for
/// later ones.
struct FaultIds<'a> {
    taken: Set<String>,
    counts: Table<&'a str, u32>,
}

impl<'a> FaultIds<'a> {
    fn of(rules: &'a [FaultRule]) -> Self {
        let taken = rules.iter().map(|rule| rule.id.clone()).collect();
        Self { taken, counts: Table::new() }
    }

    fn next(&mut self, rule: &'a str) -> String {
        let count = self.counts.entry_or_default(rule);
        loop {
            *count += 1;
            if *count == 1 {
                return rule.to_owned();
            }
            let name = format!("{rule}_{count}");
            if self.taken.insert(name.clone()) {
                return name;
            }
        }
    }
}

struct ScriptedScenarioBuilder<'a> {
    /// The fault rules of the run's seed.
    rules: Vec<FaultRule>,
    /// The number of those that precede the rules of chaos.
    written: usize,
    run: &'a Run,
    defaults: DefaultLatencies,
    catalog: &'a Catalog,
}

impl ScriptedScenarioBuilder<'_> {
    fn node_name(&self, node: NodeId) -> String {
        self.catalog.node(node).to_owned()
    }

    fn operations(&self) -> Vec<ScriptedRequest> {
        let to_request =
            |entry: &crate::engine::events::operations::HistoryEntry| ScriptedRequest {
                at: entry.invoked_at.saturating_since(Time::ZERO),
                client: entry.client.0 + 1,
                op: Some(entry.op.0),
                node: Some(self.node_name(entry.node)),
                ask: entry.operation,
            };
        self.run.history.iter().map(to_request).collect()
    }

    fn script(&self) -> ScriptText {
        let messages = message_lines(self.run, |key| self.defaults.of_message(key));
        let otherwise = ScriptFallback::Calm;
        let choices = choice_lines(self.run);
        let mut script = ScriptText { otherwise, messages, choices, ..ScriptText::default() };
        for decision in &self.run.decisions {
            match decision {
                RandomDecision::Span(key, duration) => {
                    match span_line(self.catalog, *key, *duration) {
                        (ScriptSection::Timers, line) => script.timers.push(line),
                        _ if *duration == self.defaults.force => {}
                        (ScriptSection::Syncs, line) => script.syncs.push(line),
                        (_, line) => script.forces.push(line),
                    }
                }
                RandomDecision::Clock(endpoint, offset, drift)
                    if offset.as_nanos() != 0 || drift.as_parts() != 0 =>
                {
                    let node = self.catalog.endpoint(*endpoint);
                    let offset = *offset;
                    let drift = *drift;
                    script.clocks.push(ClockLine { node, offset, drift });
                }
                RandomDecision::Core(core) => {
                    script.core = Some(core.iter().map(|node| self.node_name(node)).collect());
                }
                RandomDecision::Message(..)
                | RandomDecision::Choice(..)
                | RandomDecision::Clock(..)
                | RandomDecision::TriggeringSend(_)
                | RandomDecision::Strike(_)
                | RandomDecision::Kept { .. } => {}
            }
        }
        script
    }

    /// Returns one scripted fault for each fault injected in the run, and the images of their crashes.
    fn faults(&self) -> (Vec<Fault>, Vec<KeptLine>) {
        let surviving: Table<(u16, u64), SurvivingData> = self
            .run
            .decisions
            .iter()
            .filter_map(|decision| match decision {
                RandomDecision::Kept { rule, strike: injection, keeps } => {
                    Some(((*rule, *injection), *keeps))
                }
                _ => None,
            })
            .collect();
        let decisions = self.run.decisions.iter().enumerate();
        let injections = decisions.filter_map(|(position, decision)| match decision {
            RandomDecision::Strike(injection) => Some((position, injection)),
            _ => None,
        });
        let mut ids = FaultIds::of(&self.rules);
        let mut kept = Vec::new();
        let faults = injections
            .filter_map(|(position, injection)| {
                let rule = &self.rules[usize::from(injection.rule)];
                let when = match rule.when {
                    Trigger::EachMessage { .. } if injection.place == InjectionPoint::Trigger => {
                        sends::trigger_before_send(self.run, position)
                    }
                    _ => self.injection_trigger(injection)?,
                };
                let id = ids.next(&rule.id);
                kept.extend(KeptLine::of_image(&id, self.image_of(injection)));
                let surviving = surviving.get(&(injection.rule, injection.strike)).copied();
                let mut action = FaultSpec::from_injected(&injection.what, surviving, self.catalog);
                if !matches!(when, TriggerSpec::At(_)) {
                    use_actor_as_target(&mut action, &when);
                }
                Some(Fault { id, when, r#do: action })
            })
            .collect();
        (faults, kept)
    }

    /// Returns the writes that have survived the crash of an injection.
    fn image_of(&self, injection: &Injection) -> &[KeptWrite] {
        let mut crashes = self.run.details.file_crashes.iter();
        let crash = crashes.find(|crash| crash.injection == (injection.rule, injection.strike));
        crash.map_or(&[], |crash| &crash.image)
    }

    fn injection_trigger(&self, injection: &Injection) -> Option<TriggerSpec> {
        match injection.place {
            InjectionPoint::Message => None, // Covered by the message's script line.
            InjectionPoint::Clock => Some(TriggerSpec::At(injection.at)),
            InjectionPoint::Trigger => Some(self.rule_trigger(injection)),
            InjectionPoint::Force { asked: request } => {
                Some(self.force_trigger(self.entry(request)?, injection.at))
            }
            InjectionPoint::Inside { handler, effects } => {
                let entry = self.entry(handler)?;
                Some(trigger_inside(self.run, entry, effects))
            }
        }
    }

    /// Returns the trigger for the forced write or sync requested at an event. One that was queued,
    /// and started when its predecessor finished, has no such event. It is triggered 1 ns after its
    /// start, since other syncs may complete at that instant.
    fn force_trigger(&self, request: &TraceEntry, at: Time) -> TriggerSpec {
        let (event, entry) = match request.kind {
            TraceKind::Force if request.at == at => {
                let label = &self.catalog.records.names()[usize::from(request.label)];
                (Event::Force(label.clone()), request)
            }
            TraceKind::Sync if request.label != UNNAMED_STEP => {
                let step = self.catalog.steps[usize::from(request.label)].name.to_owned();
                let mut steps_reached = self.run.entries.iter().rev().filter(|entry| {
                    entry.event < request.event
                        && (entry.kind, entry.who) == (TraceKind::Step, request.who)
                });
                (Event::Step(step), steps_reached.next().expect("a sync belongs to a step"))
            }
            _ => return TriggerSpec::At(at + Duration::from_nanos(1)),
        };
        let EventSelector { node, nth, .. } = EventSelector::of(self.run, entry);
        TriggerSpec::Before { event, nth, node, peer: None, topic: None }
    }

    fn entry(&self, event: EventId) -> Option<&TraceEntry> {
        let index = self.run.entries.binary_search_by_key(&event, |entry| entry.event);
        index.ok().map(|index| &self.run.entries[index])
    }

    /// Converts a fault rule's trigger back to scenario syntax.
    fn rule_trigger(&self, injection: &Injection) -> TriggerSpec {
        // Only a chaos rule fires at every nth event, and `strike` counts its earlier attempts.
        let repeats = self.written <= usize::from(injection.rule);
        let earlier = if repeats { injection.strike as u32 } else { 0 };
        let at = |nth: &u32| Occurrences::Exactly(nth * (earlier + 1));
        let names =
            |nodes: &[NodeId]| nodes.first().map(|&node| NodeGroup::Node(self.node_name(node)));
        let parts = |pattern: &EventFilter| {
            let topic = pattern.topic.and_then(|topic| u32::try_from(topic).ok());
            (self.trigger_event(pattern), names(&pattern.nodes), names(&pattern.peers), topic)
        };
        match &self.rules[usize::from(injection.rule)].when {
            Trigger::Before(pattern, nth) => {
                let (event, node, peer, topic) = parts(pattern);
                TriggerSpec::Before { event, nth: at(nth), node, peer, topic }
            }
            Trigger::After(pattern, nth) => {
                let (event, node, peer, topic) = parts(pattern);
                TriggerSpec::After { event, nth: at(nth), node, peer, topic }
            }
            Trigger::Inside(pattern, nth, effects) => {
                let (event, node, peer, topic) = parts(pattern);
                TriggerSpec::Inside { event, effects: *effects, nth: at(nth), node, peer, topic }
            }
            _ => unreachable!("the rule has an event trigger"),
        }
    }

    fn trigger_event(&self, pattern: &EventFilter) -> Event {
        let label = usize::from(pattern.label.unwrap_or(0));
        match pattern.watch {
            TriggerEvent::Step => Event::Step(self.catalog.steps[label].name.to_owned()),
            TriggerEvent::Send => Event::Send(self.catalog.messages.names()[label].clone()),
            TriggerEvent::Deliver => Event::Deliver(self.catalog.messages.names()[label].clone()),
            TriggerEvent::Force => Event::Force(self.catalog.records.names()[label].clone()),
            TriggerEvent::Timer => Event::Timer(self.catalog.timers.names()[label].clone()),
            TriggerEvent::Boot => Event::Boot,
            TriggerEvent::Request => Event::Request,
        }
    }
}

/// Replaces a fault's target with `Actor` if it is the node at which the trigger fires.
pub(super) fn use_actor_as_target(action: &mut FaultSpec, when: &TriggerSpec) {
    let (TriggerSpec::Before { node: at, .. }
    | TriggerSpec::After { node: at, .. }
    | TriggerSpec::Inside { node: at, .. }) = when
    else {
        return;
    };
    let Some(target) = action.parts().target else { return };
    let is_actor = match (&*target, at) {
        (TargetNode::Node(name), Some(NodeGroup::Node(at))) => name == at,
        _ => matches!(when, TriggerSpec::Inside { .. }),
    };
    if is_actor {
        *target = TargetNode::Actor;
    }
    if let FaultSpec::Crash { cut, node: TargetNode::Actor, .. } = action {
        *cut = crate::engine::faults::CrashPoint::default(); // The trigger sets the crash point.
    }
}

/// The trigger fields that select one event among those of the same kind.
#[derive(Debug)]
pub(super) struct EventSelector {
    pub(super) node: Option<NodeGroup>,
    /// The sender, if needed to disambiguate.
    pub(super) peer: Option<NodeGroup>,
    /// The transaction, operation or key id that the message concerns, if any.
    pub(super) topic: Option<u32>,
    /// The occurrence among matching events, counted from 1.
    pub(super) nth: Occurrences,
}

impl EventSelector {
    /// Builds the selector for an event. A node's messages to itself have no send event, so their
    /// `topic` is unknown. If the node sends itself messages of this type, only messages from the
    /// same sender are counted.
    pub(super) fn of(run: &Run, entry: &TraceEntry) -> Self {
        let own_topic = topic(run, entry);
        let is_local_call =
            |other: &TraceEntry| is_same_kind(other, entry) && other.peer == other.who;
        let is_message = handler_event(&run.catalog, entry)
            .is_some_and(|event| matches!(event, Event::Deliver(_)));
        let needs_peer = is_message && own_topic.is_some() && run.entries.iter().any(is_local_call);
        let is_match = |other: &&TraceEntry| {
            is_same_kind(other, entry)
                && other.event <= entry.event
                && (!needs_peer || other.peer == entry.peer)
                && (own_topic.is_none() || topic(run, other) == own_topic)
        };
        Self {
            node: Some(NodeGroup::Node(run.catalog.endpoint(entry.who))),
            peer: needs_peer.then(|| NodeGroup::Node(run.catalog.endpoint(entry.peer))),
            topic: own_topic,
            nth: Occurrences::Exactly(run.entries.iter().filter(is_match).count() as u32),
        }
    }
}

fn is_same_kind(one: &TraceEntry, other: &TraceEntry) -> bool {
    (one.kind, one.label, one.who) == (other.kind, other.label, other.who)
}

/// Returns the transaction, operation or key id of a sent or delivered message, if it has one.
fn topic(run: &Run, entry: &TraceEntry) -> Option<u32> {
    let sent = match entry.kind {
        TraceKind::Send => entry.event,
        TraceKind::Deliver => entry.cause,
        _ => return None,
    };
    let topic_of = |decision: &RandomDecision| match decision {
        RandomDecision::Message(event, name, _) if *event == sent => Some(name.topic),
        _ => None,
    };
    let topic = run.decisions.iter().find_map(topic_of).filter(|topic| *topic != Topic::NONE)?;
    u32::try_from(topic.0).ok()
}

/// Returns the trigger event for an entry, or `None` if the entry does not start a handler.
pub(super) fn handler_event(catalog: &Catalog, entry: &TraceEntry) -> Option<Event> {
    match entry.kind {
        TraceKind::Deliver if entry.label == u16::MAX => Some(Event::Request),
        TraceKind::Deliver => {
            Some(Event::Deliver(catalog.messages.names()[usize::from(entry.label)].clone()))
        }
        TraceKind::Timer => {
            Some(Event::Timer(catalog.timers.names()[usize::from(entry.label)].clone()))
        }
        TraceKind::Boot => Some(Event::Boot),
        _ => None,
    }
}

/// Returns the trigger that interrupts a handler after `effects` effects.
pub(super) fn trigger_inside(run: &Run, entry: &TraceEntry, effects: u32) -> TriggerSpec {
    let event = handler_event(&run.catalog, entry).expect("the entry starts a handler");
    let EventSelector { node, peer, topic, nth } = EventSelector::of(run, entry);
    TriggerSpec::Inside { event, effects, nth, node, peer, topic }
}

/// Returns a script line for each message, unless it arrived once with its default latency.
pub(crate) fn message_lines(
    run: &Run,
    default_latency: impl Fn(MessageKey) -> Duration,
) -> Vec<MessageLine> {
    let to_line = |decision: &RandomDecision| {
        let RandomDecision::Message(_, key, delivery) = decision else { return None };
        let outcome = match delivery {
            DeliveryOutcome::Lost => DeliverySpec::Lost,
            DeliveryOutcome::Takes(latencies) => match latencies[..] {
                [latency] if latency == default_latency(*key) => return None,
                [latency] => DeliverySpec::Takes(latency),
                _ => DeliverySpec::Copies(latencies.clone()),
            },
        };
        Some(message_line(&run.catalog, *key, outcome))
    };
    run.decisions.iter().filter_map(to_line).collect()
}

/// Returns the script line that gives a message this outcome.
pub(crate) fn message_line(catalog: &Catalog, key: MessageKey, fate: DeliverySpec) -> MessageLine {
    let label = match key.carried {
        TrafficKind::Message(label) => catalog.messages.names()[usize::from(label)].clone(),
        TrafficKind::Request => REQUEST.to_owned(),
        TrafficKind::Reply => REPLY.to_owned(),
    };
    let from = catalog.endpoint(key.from);
    let to = catalog.endpoint(key.to);
    MessageLine { from, to, label, topic: key.topic.0, nth: key.nth, fate }
}

/// Returns the script section and line that give a forced write, sync or timer this duration.
pub(super) fn span_line(
    catalog: &Catalog,
    key: DelayKey,
    takes: Duration,
) -> (ScriptSection, ScriptedDuration) {
    let (section, label) = match key.awaited {
        DelaySource::Force(label) => {
            (ScriptSection::Forces, catalog.records.names()[usize::from(label)].clone())
        }
        DelaySource::Sync(step) => (ScriptSection::Syncs, catalog.sync_label(step).to_owned()),
        DelaySource::Timer(label) => {
            (ScriptSection::Timers, catalog.timers.names()[usize::from(label)].clone())
        }
    };
    (
        section,
        ScriptedDuration { node: catalog.node(key.node).to_owned(), label, nth: key.nth, takes },
    )
}

/// Returns the script line that drops a message, or `None` for client traffic.
pub(super) fn loss_line(catalog: &Catalog, key: MessageKey) -> Option<MessageLine> {
    let is_between_nodes = matches!(key.carried, TrafficKind::Message(_));
    is_between_nodes.then(|| message_line(catalog, key, DeliverySpec::Lost))
}
