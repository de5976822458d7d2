//! Resolves the section `network` into links and latency samplers.
//!
//! An entry with a mistake is reported and skipped, so that one load reports all mistakes.

use crate::{
    base::sampler::Sampler,
    engine::network::{Endpoint, Link},
    scenario::{
        model::Scenario,
        prelude::*,
        resolve::{Resolver, compile, fixed},
        selection::{EXPANSION_MAX, link_end},
    },
};
use std::collections::BTreeMap;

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
    distance: Duration,
}

impl LinkOverride {
    pub(super) fn apply(&self, default: &Link) -> Link {
        Link {
            latency: self.latency.clone().unwrap_or_else(|| default.latency.clone()),
            loss: self.loss.unwrap_or(default.loss),
            distance: self.distance,
            ..default.clone()
        }
    }

    /// Takes the settings that this one omits from `other`.
    fn or(self, other: Option<Self>) -> Self {
        let other = other.unwrap_or_default();
        Self {
            latency: self.latency.or(other.latency),
            loss: self.loss.or(other.loss),
            distance: if self.distance.is_zero() { other.distance } else { self.distance },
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
    let mut single = Vec::new();
    let mut selected = BTreeMap::new();
    for (link, node) in scenario.network.links.iter().zip(nodes) {
        let senders = nodes_at(resolver, node, "from", &link.from);
        let receivers = nodes_at(resolver, node, "to", &link.to);
        let change = match link.latency.as_ref().map(compile).transpose() {
            Ok(latency) => LinkOverride { latency, loss: link.loss, distance: link.distance },
            Err(reason) => {
                resolver.error(Code::InconsistentLaw, node.anchor(), reason);
                continue;
            }
        };
        if let ([from], [to]) = (&senders[..], &receivers[..]) {
            single.push(((Endpoint::from(*from), Endpoint::from(*to)), change));
        } else if EXPANSION_MAX < selected.len().max(senders.len() * receivers.len()) {
            let message = format!("`links` selects more than {EXPANSION_MAX} links");
            let error = Diagnostic::error(Code::OutOfRange, node.anchor(), message);
            let help = "select fewer, and give the most common settings in `network` itself";
            resolver.errors.push(error.label("too many").help(help));
        } else {
            for from in senders {
                for to in receivers.iter().filter(|to| **to != from) {
                    let ends = (Endpoint::from(from), Endpoint::from(*to));
                    let earlier = selected.remove(&ends);
                    selected.insert(ends, change.clone().or(earlier));
                }
            }
        }
    }

    let mut links = Vec::new();
    for (ends, change) in single {
        links.push((ends, change.or(selected.remove(&ends))));
    }
    links.extend(selected);
    links
}

/// Resolves one end of a link. `name` is its value if that is a single name.
fn nodes_at(
    resolver: &mut Resolver<'_>,
    link: &SyntaxNode,
    end: &'static str,
    name: &str,
) -> Vec<NodeId> {
    match link_end(resolver.text, link, end) {
        Some(group) => resolver.node_group(&group, link),
        None => Vec::from_iter(resolver.node(name, link)),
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
