//! Resolves the section `network` into links and latency samplers.
//!
//! An entry with a mistake is reported and skipped, so that one load reports all mistakes.

use crate::{
    base::{order::Order as _, sampler::Sampler},
    engine::network::{Endpoint, Link},
    scenario::{
        model::Scenario,
        prelude::*,
        resolve::{Resolver, compile, fixed},
        selection::{EXPANSION_MAX, NodeGroup},
    },
};
use std::{cmp::Reverse, collections::BTreeMap};

/// Builds the client link: a fault-free copy of `link`, with its own latency and loss if given.
pub(super) fn client_link(
    link: &Link,
    overrides: Option<(Option<Sampler>, Probability)>,
) -> Option<Link> {
    let clean = Link {
        loss: Probability::NEVER,
        duplication: Probability::NEVER,
        corruption: Probability::NEVER,
        replay: Probability::NEVER,
        replay_after: fixed(Duration::ZERO),
        ..link.clone()
    };
    match overrides {
        None => Some(clean),
        Some((latency, loss)) => Some(Link { latency: latency?, loss, ..clean }),
    }
}

/// The settings in which a link differs from the default one.
#[derive(Clone, Default)]
pub(super) struct LinkOverride {
    latency: Option<Sampler>,
    loss: Option<Probability>,
    distance: Option<Duration>,
}

impl LinkOverride {
    pub(super) fn apply(&self, default: &Link) -> Link {
        Link {
            latency: self.latency.clone().unwrap_or_else(|| default.latency.clone()),
            loss: self.loss.unwrap_or(default.loss),
            distance: self.distance.unwrap_or_default(),
            ..default.clone()
        }
    }

    /// Takes the settings that this one omits from `other`.
    fn or(self, other: Option<Self>) -> Self {
        let other = other.unwrap_or_default();
        Self {
            latency: self.latency.or(other.latency),
            loss: self.loss.or(other.loss),
            distance: self.distance.or(other.distance),
        }
    }
}

/// Resolves `network.links` into endpoint pairs and their changes to the default link.
pub(super) fn link_overrides(
    resolver: &mut Resolver<'_>,
    scenario: &Scenario,
    root: &SyntaxNode,
) -> Vec<((Endpoint, Endpoint), LinkOverride)> {
    let text = resolver.text;
    let network = root.field(text, "network");
    let list = network.and_then(|network| network.field(text, "links"));
    let nodes = list.map_or(&[][..], |list| list.items());
    let mut entries = Vec::new();
    for (link, node) in scenario.network.links.iter().zip(nodes) {
        let from = LinkEnd::resolve(resolver, node, &link.from);
        let to = LinkEnd::resolve(resolver, node, &link.to);
        let distance = node.field(text, "distance").map(|_| link.distance);
        match link.latency.as_ref().map(compile).transpose() {
            Ok(latency) => {
                entries.push((from, to, LinkOverride { latency, loss: link.loss, distance }, node));
            }
            Err(reason) => resolver.error(Code::InconsistentLaw, node.anchor(), reason),
        }
    }
    // The sort is stable, so of equally wide entries the later one is applied later.
    entries.order_by_key(|(from, to, ..)| Reverse(from.width + to.width));

    let mut selected = BTreeMap::new();
    let mut links = Vec::new();
    for (from, to, change, node) in entries {
        if let (0, 0, [from], [to]) = (from.width, to.width, &from.nodes[..], &to.nodes[..]) {
            let ends = (Endpoint::from(*from), Endpoint::from(*to));
            links.push((ends, change.or(selected.remove(&ends))));
        } else if EXPANSION_MAX < selected.len().max(from.nodes.len() * to.nodes.len()) {
            let message = format!("`links` selects more than {EXPANSION_MAX} links");
            let error = Diagnostic::error(Code::OutOfRange, node.anchor(), message);
            let help = "select fewer, and give the most common settings in `network` itself";
            resolver.errors.push(error.label("too many").help(help));
        } else {
            for sender in from.nodes {
                for receiver in to.nodes.iter().filter(|receiver| **receiver != sender) {
                    let ends = (Endpoint::from(sender), Endpoint::from(*receiver));
                    let wider = selected.remove(&ends);
                    selected.insert(ends, change.clone().or(wider));
                }
            }
        }
    }
    links.extend(selected);
    links
}

/// The senders or the receivers of an entry of `network.links`.
struct LinkEnd {
    nodes: Vec<NodeId>,
    /// 0 for a name, 1 for a list or a role, and 2 for all nodes.
    width: u8,
}

impl LinkEnd {
    fn resolve(resolver: &mut Resolver<'_>, link: &SyntaxNode, group: &NodeGroup) -> Self {
        let width = match group {
            NodeGroup::Node(_) => 0,
            NodeGroup::Nodes(_) | NodeGroup::Role(_) => 1,
            NodeGroup::All | NodeGroup::Any | NodeGroup::Rest => 2,
        };
        Self { nodes: resolver.node_group(group, link), width }
    }
}

/// Resolves `network.labels` into latency samplers, indexed by message type.
pub(super) fn label_latencies(
    resolver: &mut Resolver<'_>,
    scenario: &Scenario,
    root: &SyntaxNode,
) -> Vec<Option<Sampler>> {
    let text = resolver.text;
    let list = root.field(text, "network").and_then(|network| network.field(text, "labels"));
    let nodes = list.map_or(&[][..], |list| list.items());
    let mut samplers =
        vec![None; if nodes.is_empty() { 0 } else { resolver.message_label_count() }];
    for (one, node) in scenario.network.labels.iter().zip(nodes) {
        let label = resolver.message(&one.label, node);
        match (label, compile(&one.latency)) {
            (Some(label), Ok(sampler)) if samplers[usize::from(label)].is_none() => {
                samplers[usize::from(label)] = Some(sampler);
            }
            (Some(_), Ok(_)) => {
                let message = format!("`{}` has two latency distributions", one.label);
                resolver.error(Code::DuplicateField, node.anchor(), message);
            }
            (_, Err(reason)) => {
                let span =
                    node.field(text, "latency").map_or(node.anchor(), |sampler| sampler.span);
                resolver.error(Code::InconsistentLaw, span, reason);
            }
            (None, Ok(_)) => {}
        }
    }
    samplers
}
