//! Decides whether the faults of a system's own rules met any work.
//!
//! ```text
//!   a service ────────────▶ its executions and sagas, and the inputs that are sent to it
//!   any other component ──▶ the work of the nearest services on all its links
//! ```
//!
//! A partition needs work on both sides. A fault of the node that triggers it always meets work.

use super::risks::Survey;
use crate::{
    base::ids::NodeSet,
    engine::faults::{FaultAction, FaultTarget, WrittenRule},
    scenario::prelude::*,
    vocabulary::blueprint::{
        actions::TriggerKind,
        architecture::{Architecture, ComponentKind},
        coverage::risks::{RiskKind, Sign},
    },
};

/// Returns the groups of nodes that must each have work for a fault to interrupt any.
fn sides(action: &FaultAction, node_count: usize) -> Vec<Vec<NodeId>> {
    let mut sides = match action {
        FaultAction::Cut { groups, .. } => {
            let has_two = groups.iter().all(|group| matches!(*group, 0 | 1 | u8::MAX));
            let members = |wanted: u8| {
                let nodes = (0..).map(NodeId).zip(groups).take(node_count);
                nodes
                    .filter(|(_, group)| **group == wanted || !has_two && **group != u8::MAX)
                    .map(|(node, _)| node)
                    .collect()
            };
            vec![members(0), members(1)]
        }
        FaultAction::SlowLink { from, to, .. } => vec![from.clone(), to.clone()],
        FaultAction::Crash { node, .. }
        | FaultAction::Pause { node, .. }
        | FaultAction::Slow { node, .. }
        | FaultAction::StallDisk { node, .. }
        | FaultAction::BadDisk { node, .. }
        | FaultAction::FailForce { node, .. }
        | FaultAction::JumpClock { node, .. } => match node {
            FaultTarget::OneOf(nodes) => vec![nodes.clone()],
            FaultTarget::Actor => Vec::new(),
        },
        FaultAction::Lose | FaultAction::Delay(_) | FaultAction::Duplicate(_) => Vec::new(),
    };
    sides.retain(|nodes| !nodes.is_empty());
    sides
}

impl Architecture {
    /// Returns the roles whose work involves one of these roles.
    fn users_of(&self, roles: &[&str]) -> Vec<&'static str> {
        let all = 0..self.components.len();
        let mut found: Vec<usize> =
            all.clone().filter(|index| roles.contains(&self.components[*index].role)).collect();
        let mut next = 0;
        while let Some(&own) = found.get(next) {
            next += 1;
            let ends =
                self.links.iter().flat_map(|link| [(link.from, link.to), (link.to, link.from)]);
            let mut neighbours: Vec<usize> =
                ends.filter(|(near, _)| *near == own).map(|(_, far)| far).collect();
            match self.components[own].kind {
                ComponentKind::Service => continue,
                // The monitor has no links, and neither has a store that only programs use.
                _ if neighbours.is_empty() => neighbours.extend(all.clone()),
                _ => {}
            }
            neighbours.retain(|index| !found.contains(index));
            found.extend(neighbours);
        }
        found.into_iter().map(|index| self.components[index].role).collect()
    }
}

impl Survey<'_> {
    pub(super) fn add_interruptions(&mut self, has_effect: &dyn Fn(&str) -> bool) {
        let Self { plan, system, tally, .. } = *self;
        let catalog = &plan.catalog;
        let triggers = |role: &'static str| {
            system
                .code
                .handlers
                .iter()
                .filter(move |it| it.service.as_str() == role)
                .map(|it| it.trigger)
        };
        // A consumer remembers its offsets.
        let keeps_state = |role: &&'static str| {
            triggers(role).next().is_none() || triggers(role).any(|it| it == TriggerKind::Event)
        };

        let positions = WrittenRule::all(&plan.setup.rules)
            .flat_map(|rule| std::iter::repeat_n(rule.position, rule.parts.len()));
        for ((index, rule), position) in (0..).zip(&plan.setup.rules).zip(positions) {
            let Some(outage) = tally.activity.outage(index) else { continue };
            let written = plan.tree.find(&plan.text, &format!("faults[{position}]")).ok();
            let offset = written.map_or(0, |node| node.span.start);
            for side in sides(&rule.what, catalog.nodes.len()) {
                let role_of = |node: &NodeId| {
                    catalog.roles[usize::from(catalog.role_of[usize::from(node.0)])]
                };
                let mut roles: Vec<&'static str> = side.iter().map(role_of).collect();
                roles.dedup();
                let users = system.architecture.users_of(&roles);
                let has_work =
                    |nodes: NodeSet| nodes.iter().any(|node| users.contains(&role_of(&node)));
                // The work of a `Boot` handler cannot be told from its polling.
                let may_work =
                    users.iter().any(|role| triggers(role).any(|it| it == TriggerKind::Boot));

                let risk = self.add(
                    RiskKind::Interruption,
                    &rule.id,
                    offset,
                    has_effect(&rule.id),
                    may_work || has_work(outage.during),
                );
                risk.mark(
                    Sign::WorkBefore,
                    roles.iter().any(keeps_state) && has_work(outage.before),
                );
                risk.mark(Sign::WorkAfter, has_work(outage.after));
                risk.detail = roles.join(" and ");
            }
        }
    }
}
