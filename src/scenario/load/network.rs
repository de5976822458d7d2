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
    },
};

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

pub(super) type LinkOverride = Box<dyn Fn(&Link) -> Link>;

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
    let mut links: Vec<((Endpoint, Endpoint), LinkOverride)> = Vec::new();
    for (link, node) in scenario.network.links.iter().zip(nodes) {
        let endpoints = (resolver.node(&link.from, node), resolver.node(&link.to, node));
        let latency = link.latency.as_ref().map(compile).transpose();
        let (endpoints, latency) = match (endpoints, latency) {
            ((Some(from), Some(to)), Ok(latency)) => ((from.into(), to.into()), latency),
            (_, Err(reason)) => {
                resolver.error(Code::InconsistentLaw, node.anchor(), reason);
                continue;
            }
            _ => continue,
        };
        let loss = link.loss;
        let distance = link.distance;
        links.push((
            endpoints,
            Box::new(move |default: &Link| Link {
                latency: latency.clone().unwrap_or_else(|| default.latency.clone()),
                loss: loss.unwrap_or(default.loss),
                distance,
                ..default.clone()
            }),
        ));
    }
    links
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
