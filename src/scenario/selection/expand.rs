//! Expands a fault rule into one engine rule for each occurrence and node that it selects.
//!
//! ```text
//!   Before(…, nth: First(2)), Crash(node: ["p1", "p2"]) ──▶ 1st: p1 · 1st: p2 · 2nd: p1 · 2nd: p2
//! ```
//!
//! The parts keep the rule's id and follow each other, with the targets innermost:
//! `engine::faults::parts` relies on both.

use super::{NodeGroup, Occurrences, TargetNode};
use crate::{
    base::{order::Order as _, table::Set},
    engine::faults::{
        CrashPoint, EventFilter, FaultAction, FaultCondition, FaultRule, FaultTarget,
    },
    scenario::{
        model::{Fault, TriggerSpec},
        prelude::*,
        resolve::Resolver,
    },
};

/// The most rules, and the most links, that the selections of one scenario may stand for.
pub(in crate::scenario) const EXPANSION_MAX: usize = 10_000;

impl Resolver<'_> {
    /// Returns the parts of a fault rule. `rule` is its resolved form, and `room` the number of parts
    /// that the scenario may still have.
    pub(in crate::scenario) fn expand(
        &mut self,
        fault: &Fault,
        mut rule: FaultRule,
        node: &SyntaxNode,
        room: usize,
    ) -> Vec<FaultRule> {
        let (occurrences, nodes, peers) = match &fault.when {
            TriggerSpec::Before { nth, node: at, peer, .. }
            | TriggerSpec::After { nth, node: at, peer, .. }
            | TriggerSpec::Inside { nth, node: at, peer, .. } => {
                let when = node.field(self.text, "when").unwrap_or(node);
                let (filter, _) = event_of(&mut rule);
                let nodes = if_several(at.as_ref(), &filter.nodes);
                (self.occurrences(nth, when), nodes, if_several(peer.as_ref(), &filter.peers))
            }
            // `EachMessage` counts nothing, so one rule can match the messages of all its nodes.
            _ => Default::default(),
        };
        let targets = simultaneous_targets(fault, &mut rule);
        if 1 < targets.len() {
            crash_at_once(&mut rule);
        }

        let counts = [occurrences.len(), nodes.len(), peers.len(), targets.len()];
        let count = counts.into_iter().fold(1, |all: usize, one| all.saturating_mul(one.max(1)));
        if 1 < count && room < count {
            self.report_too_many(&rule.id, node);
            return vec![rule];
        }

        let mut parts = vec![rule];
        parts = multiply(parts, &occurrences, |part, nth| *event_of(part).1 = *nth);
        parts = multiply(parts, &nodes, |part, node| event_of(part).0.nodes = vec![*node]);
        parts = multiply(parts, &peers, |part, peer| event_of(part).0.peers = vec![*peer]);
        if !nodes.is_empty() && 1 < peers.len() || 1 < nodes.len() && !peers.is_empty() {
            parts.retain_mut(|part| {
                let (filter, _) = event_of(part);
                filter.nodes != filter.peers
            });
        }
        multiply(parts, &targets, |part, target| {
            let own = part.what.drawn_params().target;
            *own.expect("a fault with `node` has a target") = FaultTarget::OneOf(vec![*target]);
        })
    }

    /// Resolves a selection of nodes. `node` is the value that contains it.
    pub(in crate::scenario) fn node_group(
        &mut self,
        group: &NodeGroup,
        node: &SyntaxNode,
    ) -> Vec<NodeId> {
        match group {
            NodeGroup::Nodes(names) => self.listed_nodes(names, node),
            _ => self.group(&group.to_group(), node),
        }
    }

    pub(in crate::scenario) fn listed_nodes(
        &mut self,
        names: &[String],
        node: &SyntaxNode,
    ) -> Vec<NodeId> {
        if names.is_empty() {
            let span = empty_list(self.text, node).unwrap_or(node.anchor());
            let example = &self.catalog.nodes[0];
            let error = Diagnostic::error(Code::BadSetting, span, "the list names no node");
            let fix = Fix::write(span, format!("[{example:?}]"));
            self.errors.push(error.label("empty").offer(Offer::new("write ", [fix])));
        }
        let mut seen = Set::new();
        let mut nodes = Vec::new();
        for name in names {
            if seen.insert(name.as_str()) {
                nodes.extend(self.node(name, node));
            } else {
                let message = format!("`{name}` is listed twice: remove one");
                self.error(Code::BadSetting, self.literal_span(node, name), message);
            }
        }
        nodes
    }

    /// Returns the occurrences in ascending order.
    fn occurrences(&mut self, occurrences: &Occurrences, when: &SyntaxNode) -> Vec<u32> {
        let mut numbers = match occurrences {
            Occurrences::Exactly(nth) => vec![*nth],
            // One more than the limit is enough to report it.
            Occurrences::First(count) => (1..=*count).take(EXPANSION_MAX + 1).collect(),
            Occurrences::Each(numbers) => numbers.clone(),
        };
        numbers.order();
        let span = self.field_span(when, "nth");
        match numbers.first() {
            Some(first) => self.check_nth(*first, when),
            None => {
                let error = Diagnostic::error(Code::NeverFires, span, "`nth` has no occurrence");
                let fix = Fix::write(span, "First(2)").quoted();
                self.errors.push(error.label("never fires").offer(Offer::new("write ", [fix])));
            }
        }
        if let Some([twice, _]) = numbers.windows(2).find(|pair| pair[0] == pair[1]) {
            let message = format!("occurrence {twice} is listed twice: remove one");
            self.error(Code::BadSetting, span, message);
        }
        numbers
    }

    fn report_too_many(&mut self, id: &str, node: &SyntaxNode) {
        let message = format!(
            "with the rule `{id}`, the faults select more than {EXPANSION_MAX} combinations of a \
             node and an occurrence"
        );
        let help = "select fewer; `EachMessage` and `Poisson` repeat a fault without a count";
        let error = Diagnostic::error(Code::OutOfRange, self.field_span(node, "id"), message);
        self.errors.push(error.label("too many").help(help));
    }
}

/// Returns the resolved nodes of a selection, unless it is a single name.
fn if_several(group: Option<&NodeGroup>, nodes: &[NodeId]) -> Vec<NodeId> {
    if group.and_then(NodeGroup::single).is_some() { Vec::new() } else { nodes.to_vec() }
}

/// Returns the nodes that a fault affects at the same time; none if it picks one node.
fn simultaneous_targets(fault: &Fault, rule: &mut FaultRule) -> Vec<NodeId> {
    let mut action = fault.r#do.clone();
    match (action.parts().target, rule.what.drawn_params().target) {
        (
            Some(TargetNode::Nodes(_) | TargetNode::Role(_) | TargetNode::All),
            Some(FaultTarget::OneOf(nodes)),
        ) => nodes.clone(),
        _ => Vec::new(),
    }
}

/// Keeps a crash of several nodes at its drawn time, instead of moving each into its next handler.
fn crash_at_once(rule: &mut FaultRule) {
    if let FaultCondition::Times { .. } | FaultCondition::Poisson { .. } = rule.when
        && let FaultAction::Crash { cut: cut @ CrashPoint::Anywhere, .. } = &mut rule.what
    {
        *cut = CrashPoint::Boundary;
    }
}

/// Replaces each part by a copy for each value. Without values, the parts stay as they are.
fn multiply<T>(
    parts: Vec<FaultRule>,
    values: &[T],
    set: impl Fn(&mut FaultRule, &T),
) -> Vec<FaultRule> {
    if values.is_empty() {
        return parts;
    }
    let mut copies = Vec::new();
    for part in parts {
        for value in values {
            let mut copy = part.clone();
            set(&mut copy, value);
            copies.push(copy);
        }
    }
    copies
}

/// Returns the filter and the occurrence of a rule that counts events.
fn event_of(rule: &mut FaultRule) -> (&mut EventFilter, &mut u32) {
    match &mut rule.when {
        FaultCondition::Before(filter, nth)
        | FaultCondition::After(filter, nth)
        | FaultCondition::Inside(filter, nth, _) => (filter, nth),
        _ => unreachable!("only these triggers have `nth`, `node` and `peer`"),
    }
}

/// Returns the position of the first empty list within a value.
fn empty_list(text: &str, node: &SyntaxNode) -> Option<Span> {
    if node.text(text).starts_with('[') && node.items().is_empty() {
        return Some(node.span);
    }
    node.children().into_iter().find_map(|child| empty_list(text, child))
}
