//! Name resolution: converts a file's fault rules into engine rules, and reports errors at their
//! source positions.
//!
//! ```text
//!   model::Fault ──resolve──▶ engine::faults::FaultRule
//!         └─ unknown node, role, step or label · empty window · after the end · cannot fire
//! ```
//!
//! Parsing validates the structure, and this module does the semantic checks. It collects all
//! errors. A name's position is found by searching its rule for the string, which is exact unless
//! the rule uses one name twice with different meanings.

use super::{
    model::{self, DurationSpec, Event, Fault, TriggerSpec},
    selection::{Candidates, EXPANSION_MAX, Group, NodeGroup, TargetNode},
};
use crate::{
    base::{
        labels::Labels,
        sampler::{Distribution, Sampler},
        table::Table,
        text::source::Span as TextSpan,
    },
    engine::faults::{
        EventFilter, FaultAction, FaultCondition as Engine, FaultDuration, FaultRule, FaultTarget,
        SurvivingData, TriggerEvent,
    },
    scenario::prelude::*,
};

/// The engine numbers its rules in 16 bits, and chaos adds some of its own.
const RULES_MAX: usize = 65_000;

/// The number of errors in names that are reported. Each takes a search of its rule.
pub(super) const ERRORS_MAX: usize = 200;

/// Refuses a scenario with more fault rules than the engine can number.
pub(super) fn check_rule_count(text: &str, root: &SyntaxNode) -> Result<(), Vec<Diagnostic>> {
    let rules = root.field(text, "faults").map_or(&[][..], SyntaxNode::items);
    let Some(surplus) = rules.get(RULES_MAX) else { return Ok(()) };
    let message = format!("`faults` has {} rules, but the limit is {RULES_MAX}", rules.len());
    let error = Diagnostic::error(Code::OutOfRange, surplus.anchor(), message);
    let help = "`EachMessage` and `Poisson` repeat a fault with one rule";
    Err(vec![error.label("the first that is too many").help(help)])
}

/// Resolves the names in one scenario and collects errors.
pub(super) struct Resolver<'a> {
    pub(super) text: &'a str,
    pub(super) catalog: &'a Catalog,
    pub(super) clients: u16,
    pub(super) end: Time,
    pub(super) errors: Vec<Diagnostic>,
}

impl Resolver<'_> {
    /// Resolves the names in all fault rules. `nodes` are their syntax nodes.
    pub(super) fn rules(&mut self, faults: &[Fault], nodes: &[SyntaxNode]) -> Vec<FaultRule> {
        let mut rules = Vec::new();
        let mut room = EXPANSION_MAX.min(RULES_MAX.saturating_sub(faults.len()));
        for (fault, node) in faults.iter().zip(nodes) {
            let rule = self.rule(fault, node);
            let parts = self.expand(fault, rule, node, room);
            if 1 < parts.len() {
                room -= parts.len();
            }
            rules.extend(parts);
        }
        let mut known = Table::new();
        for (index, fault) in faults.iter().enumerate() {
            let first = *known.or_insert_with(fault.id.as_str(), || index);
            if first != index {
                let spans = [index, first].map(|rule| self.field_span(&nodes[rule], "id"));
                self.errors.push(
                    Diagnostic::error(
                        Code::DuplicateRule,
                        spans[0],
                        format!("two rules are called `{}`", fault.id),
                    )
                    .label("duplicate id")
                    .secondary(spans[1], "first used here")
                    .help("random draws are keyed by the id: give each rule its own"),
                );
            }
        }
        rules
    }

    fn rule(&mut self, fault: &Fault, node: &SyntaxNode) -> FaultRule {
        let when_node = node.field(self.text, "when").unwrap_or(node);
        let do_node = node.field(self.text, "do").unwrap_or(node);
        let when = self.trigger(&fault.when, when_node);
        let mut action = self.action(&fault.r#do, do_node);
        self.check_compatible(&when, &mut action, do_node);
        FaultRule { id: fault.id.clone(), when, what: action }
    }

    /// Resolves a trigger for its first occurrence. `expand` sets the selected ones.
    fn trigger(&mut self, when: &TriggerSpec, node: &SyntaxNode) -> Engine {
        match when {
            TriggerSpec::At(at) => {
                self.check_before_end(*at, node);
                Engine::At(*at)
            }
            TriggerSpec::Times { count, within } => {
                if count.0 > count.1 {
                    let message = format!("from {} to {} is an empty range", count.0, count.1);
                    let span = self.field_span(node, "count");
                    let swapped = Fix::write(span, format!("({}, {})", count.1, count.0));
                    let diagnostic = Diagnostic::error(Code::EmptyWindow, span, message);
                    let offer = Offer::new("write the smaller value first: ", [swapped]);
                    self.errors.push(diagnostic.label("here").offer(offer));
                }
                self.check_window(*within, node);
                Engine::Times { count: *count, within: *within }
            }
            TriggerSpec::Poisson { mean, within } => {
                if mean.is_zero() {
                    let message = "the mean interval cannot be zero";
                    self.error(Code::ZeroNotAllowed, self.field_span(node, "mean"), message);
                }
                self.check_window(*within, node);
                Engine::Poisson { mean: *mean, within: *within }
            }
            TriggerSpec::EachMessage { chance, label, from, to } => {
                self.check_chance(*chance, node);
                let catalog = self.catalog;
                let event = label.as_ref().map(|label| (label, &catalog.messages, "messages"));
                let label =
                    event.and_then(|(label, known, kind)| self.label(label, known, kind, node));
                let pattern = EventFilter {
                    watch: TriggerEvent::Send,
                    label,
                    nodes: self.watched_nodes(from.as_ref(), node),
                    peers: self.watched_nodes(to.as_ref(), node),
                    topic: None,
                };
                Engine::EachMessage { chance: *chance, pattern }
            }
            TriggerSpec::EachForce { chance, nodes } => {
                self.check_chance(*chance, node);
                let nodes = nodes
                    .as_ref()
                    .map_or_else(Vec::new, |group| self.group(&group.to_group(), node));
                Engine::EachForce { chance: *chance, nodes }
            }
            TriggerSpec::EachEffect { chance, nodes } => {
                self.check_chance(*chance, node);
                let nodes = nodes
                    .as_ref()
                    .map_or_else(Vec::new, |group| self.group(&group.to_group(), node));
                Engine::EachEffect { chance: *chance, nodes }
            }
            TriggerSpec::Before { event, node: at, peer, topic, .. } => {
                let pattern = self.pattern(event, at.as_ref(), peer.as_ref(), *topic, node);
                Engine::Before(pattern, 1)
            }
            TriggerSpec::After { event, node: at, peer, topic, .. } => {
                let pattern = self.pattern(event, at.as_ref(), peer.as_ref(), *topic, node);
                Engine::After(pattern, 1)
            }
            TriggerSpec::Inside { event, effects, node: at, peer, topic, .. } => {
                let pattern = self.pattern(event, at.as_ref(), peer.as_ref(), *topic, node);
                self.check_has_handler(&pattern, node);
                Engine::Inside(pattern, 1, *effects)
            }
        }
    }

    /// Rejects `Inside` for events that have no handler.
    fn check_has_handler(&mut self, pattern: &EventFilter, node: &SyntaxNode) {
        if matches!(pattern.watch, TriggerEvent::Step | TriggerEvent::Send | TriggerEvent::Force) {
            let message = "only a delivery, a request, a timer and a boot have a handler";
            let help = "use `Before` or `After` with a step, a send or a force";
            let span = self.field_span(node, "event");
            let diagnostic = Diagnostic::error(Code::NeverFires, span, message).help(help);
            self.errors.push(diagnostic.label("no handler"));
        }
    }

    pub(super) fn check_nth(&mut self, nth: u32, node: &SyntaxNode) {
        if nth == 0 {
            let message = "events are counted from 1";
            self.error(Code::ZeroNotAllowed, self.field_span(node, "nth"), message);
        }
    }

    fn pattern(
        &mut self,
        event: &Event,
        at: Option<&NodeGroup>,
        peer: Option<&NodeGroup>,
        topic: Option<u32>,
        node: &SyntaxNode,
    ) -> EventFilter {
        let catalog = self.catalog;
        let (watch, label) = match event {
            Event::Step(name) => (TriggerEvent::Step, self.step(name, node)),
            Event::Send(name) => {
                (TriggerEvent::Send, self.label(name, &catalog.messages, "messages", node))
            }
            Event::Deliver(name) => {
                (TriggerEvent::Deliver, self.label(name, &catalog.messages, "messages", node))
            }
            Event::Force(name) => {
                (TriggerEvent::Force, self.label(name, &catalog.records, "records", node))
            }
            Event::Timer(name) => {
                (TriggerEvent::Timer, self.label(name, &catalog.timers, "timers", node))
            }
            Event::Boot => (TriggerEvent::Boot, None),
            Event::Request => (TriggerEvent::Request, None),
        };
        let nodes = self.watched_nodes(at, node);
        let peers = self.watched_nodes(peer, node);
        let topic = topic.map(u64::from);
        EventFilter { watch, label, nodes, peers, topic }
    }

    /// Resolves a step name to its index.
    pub(super) fn step(&mut self, name: &str, node: &SyntaxNode) -> Option<u16> {
        let steps = self.catalog.steps;
        let found = steps.iter().position(|step| step.name == name);
        if found.is_none() {
            let message = format!("no step is called `{name}`");
            let diagnostic =
                Diagnostic::error(Code::UnknownStep, self.literal_span(node, name), message)
                    .label("not a step")
                    .suggest(name, "steps", steps.iter().map(|step| step.name));
            self.errors.push(diagnostic);
        }
        found.map(|step| step as u16)
    }

    /// Resolves the name of a message type to its index.
    pub(super) fn message(&mut self, name: &str, node: &SyntaxNode) -> Option<u16> {
        let catalog = self.catalog;
        self.label(name, &catalog.messages, "messages", node)
    }

    /// Returns the number of message types.
    pub(super) fn message_label_count(&self) -> usize {
        self.catalog.messages.names().len()
    }

    pub(super) fn label(
        &mut self,
        name: &str,
        known: &Labels,
        kind: &str,
        node: &SyntaxNode,
    ) -> Option<u16> {
        let found = known.find(name);
        if found.is_none() {
            let message = format!("`{name}` is not one of the {kind}");
            let names = known.names().iter().map(String::as_str);
            let diagnostic =
                Diagnostic::error(Code::UnknownLabel, self.literal_span(node, name), message)
                    .label("no such label")
                    .suggest(name, kind, names);
            self.errors.push(diagnostic);
        }
        found
    }

    /// Resolves a node name to its id.
    pub(super) fn node(&mut self, name: &str, node: &SyntaxNode) -> Option<NodeId> {
        let found = self.catalog.find_node(name);
        if found.is_none() {
            let message = format!("no node is called `{name}`");
            let names = self.catalog.nodes.iter().map(String::as_str);
            let diagnostic =
                Diagnostic::error(Code::UnknownNode, self.literal_span(node, name), message)
                    .label("not a node")
                    .suggest(name, "nodes", names);
            self.errors.push(match self.catalog.nodes_of(name) {
                Some(nodes) => diagnostic.help(self.role_help(name, &nodes)),
                None if self.is_quoted_selection(name, node) => {
                    let unquoted = Fix::write(diagnostic.span, name);
                    diagnostic.offer(Offer::new("write it without quotes: ", [unquoted]))
                }
                None => diagnostic,
            });
        }
        found
    }

    /// Returns whether a name is a selection such as `All`, and stands where one may.
    fn is_quoted_selection(&self, name: &str, node: &SyntaxNode) -> bool {
        let text = self.text;
        let is_side = node.string(text).is_some() || node.name(text) == Some("CutOneWay");
        let is_target = node.field(text, "node").is_some() && node.field(text, "event").is_none();
        let is_allowed = match name {
            "All" => true,
            "Any" => !is_side,
            "Actor" => is_target,
            "Rest" => !is_target,
            "Clients" => is_side,
            _ => false,
        };
        let fields = ["node", "nodes", "peer", "from", "to"].map(|it| node.field(text, it));
        let mut values = fields.into_iter().flatten().chain([node]);
        is_allowed && values.any(|value| value.string(text) == Some(name))
    }

    /// Returns the help text for a role name used where a node name is required.
    fn role_help(&self, role: &str, nodes: &[NodeId]) -> String {
        let names: Vec<&str> = nodes.iter().map(|&node| self.catalog.node(node)).collect();
        format!(
            "`{role}` is a role; its nodes are {}. Write `Role(\"{role}\")` for all of them. A \
             fault's `node` also takes `AnyOf`, for a random one",
            names.join(", ")
        )
    }

    fn role(&mut self, name: &str, node: &SyntaxNode) -> Vec<NodeId> {
        let found = self.catalog.nodes_of(name);
        if found.is_none() {
            let message = format!("no role is called `{name}`");
            let roles = self.catalog.roles.iter().copied();
            let diagnostic =
                Diagnostic::error(Code::UnknownRole, self.literal_span(node, name), message)
                    .label("not a role")
                    .suggest(name, "roles", roles);
            self.errors.push(diagnostic);
        }
        found.unwrap_or_default()
    }

    /// Returns the nodes that a trigger tells apart; none if it matches whichever node.
    fn watched_nodes(&mut self, group: Option<&NodeGroup>, node: &SyntaxNode) -> Vec<NodeId> {
        match group {
            None | Some(NodeGroup::Any) => Vec::new(),
            Some(group) => self.node_group(group, node),
        }
    }

    /// Resolves a group of nodes for a fault other than a partition; `Rest` then means all nodes.
    pub(super) fn group(&mut self, group: &Group, node: &SyntaxNode) -> Vec<NodeId> {
        match group {
            Group::Nodes(names) => names.iter().filter_map(|name| self.node(name, node)).collect(),
            Group::Role(role) => self.role(role, node),
            Group::Rest => (0..self.catalog.nodes.len() as u16).map(NodeId).collect(),
            // The engine adds the node when the rule fires.
            Group::Last(_) => Vec::new(),
            Group::Clients => {
                let message = "only nodes are allowed here, not clients";
                self.error(Code::UnknownNode, node.anchor(), message);
                Vec::new()
            }
        }
    }

    /// Returns the side of the partition that each node and client is on; `u8::MAX` for none.
    pub(super) fn groups(&mut self, groups: &[Group], node: &SyntaxNode) -> Vec<u8> {
        let nodes = self.catalog.nodes.len();
        let mut group_of = vec![u8::MAX; nodes + usize::from(self.clients)];
        if !(2..=200).contains(&groups.len()) {
            let message = "a partition needs at least two groups";
            let help = match groups {
                [] | [Group::Rest] => "list the nodes on one side, and then `Rest` for the others",
                _ => "add `Rest` to the list, for the nodes that are in no other group",
            };
            let error =
                Diagnostic::error(Code::BadSetting, self.field_span(node, "groups"), message);
            self.errors.push(error.label("here").help(help));
        }
        let group_nodes = node.field(self.text, "groups").map_or(&[][..], SyntaxNode::items);
        for (number, group) in groups.iter().enumerate() {
            let group_node = group_nodes.get(number).unwrap_or(node);
            let members: Vec<usize> = match group {
                Group::Clients => (nodes..group_of.len()).collect(),
                Group::Rest => continue,
                _ => self.group(group, group_node).iter().map(|node| usize::from(node.0)).collect(),
            };
            for member in members {
                if group_of[member] != u8::MAX {
                    let name = self.catalog.nodes.get(member).map_or("clients", String::as_str);
                    let message = format!("`{name}` is in two groups");
                    self.error(Code::BadSetting, self.literal_span(group_node, name), message);
                }
                group_of[member] = number as u8;
            }
        }
        if let Some(rest) = groups.iter().position(|group| matches!(group, Group::Rest)) {
            let free = group_of[..nodes].iter_mut().filter(|group| **group == u8::MAX);
            free.for_each(|group| *group = rest as u8);
        }
        group_of
    }

    /// Resolves a fault's `node` to all nodes that it may affect.
    pub(super) fn target(&mut self, target: &TargetNode, node: &SyntaxNode) -> FaultTarget {
        FaultTarget::OneOf(match target {
            TargetNode::Actor => return FaultTarget::Actor,
            TargetNode::Node(name) => self.node(name, node).into_iter().collect(),
            TargetNode::Nodes(names) | TargetNode::AnyOf(Candidates::Nodes(names)) => {
                self.listed_nodes(names, node)
            }
            TargetNode::Role(role) | TargetNode::AnyOf(Candidates::Role(role)) => {
                self.role(role, node)
            }
            TargetNode::All | TargetNode::Any | TargetNode::Last(_) => {
                self.group(&Group::Rest, node)
            }
        })
    }

    /// Resolves the duration in a field of a fault.
    pub(super) fn duration(
        &mut self,
        span: &DurationSpec,
        node: &SyntaxNode,
        field: &str,
    ) -> FaultDuration {
        let DurationSpec::Between(min, max) = span else { return FaultDuration::Forever };
        if let Ok(sampler) = compile(&Distribution::Uniform(*min, *max)) {
            return FaultDuration::For(sampler);
        }
        let message = format!("from {min} to {max} is an empty range");
        let span = self.field_span(node, field);
        let swapped = Fix::write(span, format!("\"{max}..{min}\""));
        let diagnostic = Diagnostic::error(Code::EmptyWindow, span, message).label("here");
        self.errors
            .push(diagnostic.offer(Offer::new("write the shorter duration first: ", [swapped])));
        FaultDuration::Forever
    }

    /// Resolves which unsynced data survives a crash, converting the sectors to a bit set.
    pub(super) fn surviving_data(
        &mut self,
        records: Option<u32>,
        sectors: Option<&[u8]>,
        names: Option<u32>,
        node: &SyntaxNode,
    ) -> SurvivingData {
        if let Some(out_of_range) =
            sectors.and_then(|sectors| sectors.iter().find(|&&sector| sector >= 64))
        {
            let message = format!(
                "sector {out_of_range} is out of range: unsynced sectors are numbered from 0 \
                     to 63, and `crash_images` can name any part of a write"
            );
            self.error(Code::BadSetting, self.field_span(node, "sectors"), message);
        }
        let bits = |sectors: &[u8]| {
            sectors.iter().filter(|&&sector| sector < 64).fold(0, |all, sector| all | 1 << sector)
        };
        SurvivingData { records, sectors: sectors.map(bits), names }
    }

    /// Checks that a fault rule's action is compatible with its trigger.
    fn check_compatible(&mut self, when: &Engine, action: &mut FaultAction, node: &SyntaxNode) {
        let needs_message = action.is_about_a_message();
        let has_message = match when {
            Engine::EachMessage { .. } => true,
            Engine::Before(pattern, _) => {
                pattern.watch == TriggerEvent::Send
                    || pattern.watch == TriggerEvent::Deliver && matches!(action, FaultAction::Lose)
            }
            _ => false,
        };
        if needs_message && !has_message {
            let message = match when {
                Engine::Before(EventFilter { watch: TriggerEvent::Deliver, .. }, _) => {
                    "a message that has arrived can only be lost"
                }
                _ => "this fault needs a message, but its `when` matches none",
            };
            let help = r#"write `when: EachMessage(chance: "10%")`, or `Before(event: Send(…))`"#;
            let diagnostic = Diagnostic::error(Code::NeverFires, node.anchor(), message).help(help);
            return self.errors.push(diagnostic.label("no message"));
        }
        let actor = matches!(action.drawn_params().target, Some(FaultTarget::Actor));
        let is_timed =
            matches!(when, Engine::At(_) | Engine::Times { .. } | Engine::Poisson { .. });
        if actor && is_timed {
            let message = "a rule with a time trigger has no `Actor`";
            let help = "write a node's `\"name\"`, `AnyOf(\"role\")` or `Any`";
            let span = self.field_span(node, "node");
            let diagnostic = Diagnostic::error(Code::NeverFires, span, message).help(help);
            return self.errors.push(diagnostic.label("no actor"));
        }
        let crash_of_actor = matches!(action, FaultAction::Crash { node: FaultTarget::Actor, .. });
        if matches!(when, Engine::EachEffect { .. } | Engine::Inside(..)) && !crash_of_actor {
            let trigger = if matches!(when, Engine::Inside(..)) { "Inside" } else { "EachEffect" };
            let message = format!("`{trigger}` allows only `Crash(node: Actor)`");
            self.error(Code::NeverFires, node.anchor(), message);
        }
        if matches!(when, Engine::EachForce { .. }) && !action.can_strike_a_sync() {
            let message = "`EachForce` allows only `Crash`, `FailForce`, `StallDisk` or `BadDisk`";
            self.error(Code::NeverFires, node.anchor(), message);
        }
    }

    fn check_window(&mut self, (from, to): (Time, Time), node: &SyntaxNode) {
        let span = self.field_span(node, "within");
        if from > to {
            let message = format!("from {from} to {to} is an empty window");
            let swapped = Fix::write(span, format!("(\"{to}\", \"{from}\")"));
            let diagnostic = Diagnostic::error(Code::EmptyWindow, span, message).label("here");
            self.errors
                .push(diagnostic.offer(Offer::new("write the earlier time first: ", [swapped])));
        } else if from > self.end {
            self.report_after_end(from, span);
        }
    }

    fn check_before_end(&mut self, at: Time, node: &SyntaxNode) {
        if at > self.end {
            let span = node.children().first().map_or(node.anchor(), |child| child.span);
            self.report_after_end(at, span);
        }
    }

    fn report_after_end(&mut self, at: Time, span: TextSpan) {
        if self.errors.len() >= ERRORS_MAX {
            return;
        }
        let message = format!("the fault at {at} can never happen: the run ends at {}", self.end);
        let later_end = at + self.end.saturating_since(Time::ZERO);
        let longer = Fix::set(self.text, "run.for", format!("\"{later_end}\""));
        let offer = Offer::new("schedule it earlier, or write ", [longer]).tail(" in `run`");
        self.errors
            .push(Diagnostic::error(Code::AfterTheEnd, span, message).label("here").offer(offer));
    }

    fn check_chance(&mut self, chance: Probability, node: &SyntaxNode) {
        if chance == Probability::NEVER {
            let message = "a chance of 0% never fires: remove the rule";
            self.error(Code::NeverFires, self.field_span(node, "chance"), message);
        }
    }

    pub(super) fn error(&mut self, code: Code, span: TextSpan, message: impl Into<String>) {
        self.errors.push(Diagnostic::error(code, span, message).label("here"));
    }

    /// Returns the source span of a field's value.
    pub(super) fn field_span(&self, node: &SyntaxNode, name: &str) -> TextSpan {
        node.field(self.text, name).map_or(node.anchor(), |value| value.span)
    }

    /// Returns the source span of a string literal within `node`.
    pub(super) fn literal_span(&self, node: &SyntaxNode, content: &str) -> TextSpan {
        fn search<'n>(text: &str, node: &'n SyntaxNode, content: &str) -> Option<&'n SyntaxNode> {
            if node.string(text) == Some(content) {
                return Some(node);
            }
            node.children().into_iter().find_map(|child| search(text, child, content))
        }
        if self.errors.len() >= ERRORS_MAX {
            return node.anchor(); // Its error is not reported.
        }
        search(self.text, node, content).map_or(node.anchor(), |node| node.span)
    }
}

/// Compiles a distribution into a sampler.
pub(super) fn compile(distribution: &Distribution) -> Result<Sampler, String> {
    distribution.compile()
}

/// Returns a sampler with a constant value.
pub(super) fn fixed(span: Duration) -> Sampler {
    Distribution::Fixed(span).compile().expect("a fixed duration is a valid distribution")
}

impl From<model::Order> for crate::engine::network::LinkOrder {
    fn from(order: model::Order) -> Self {
        match order {
            model::Order::Independent => Self::Independent,
            model::Order::Fifo => Self::Fifo,
        }
    }
}
