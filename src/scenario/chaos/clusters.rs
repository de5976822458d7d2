//! The chaos of real servers, which has one mode and needs no profiling run.
//!
//! ```text
//!   settings + roles + log events ──▶ fault kinds and a scope ──▶ engine::faults::chaos
//! ```

use super::{ChaosSettings, KINDS, section};
use crate::{
    engine::faults::chaos::{Chaos, ClusterScope, FaultKind, OUTAGE_LENGTHS, Profile},
    scenario::{plan::Plan, prelude::*},
};
use std::sync::Arc;

pub(super) fn check_exempt_roles(
    plan: &Plan,
    root: &SyntaxNode,
    settings: &ChaosSettings,
) -> Result<(), Box<Diagnostic>> {
    if settings.exempt.is_empty() {
        return Ok(());
    }
    let roles = &plan.catalog.roles;
    let unknown = settings.exempt.iter().find(|role| !roles.contains(&role.as_str()));
    let (message, help) = if !plan.catalog.has_hosts() {
        let help = "remove `exempt`, or list the faults in `faults`";
        ("only the chaos of `Servers` can exempt a role".to_owned(), help.to_owned())
    } else if let Some(role) = unknown {
        (format!("there is no role `{role}`"), format!("the roles are `{}`", roles.join("`, `")))
    } else if targets(plan, settings).is_empty() {
        let help = "remove a role from `exempt`";
        ("all roles are exempt, so chaos has no server to hit".to_owned(), help.to_owned())
    } else {
        return Ok(());
    };
    let chaos = section(&plan.text, root).expect("the settings come from that section");
    let span = chaos.field(&plan.text, "exempt").unwrap_or(chaos).span;
    Err(Box::new(Diagnostic::error(Code::BadSetting, span, message).label("here").help(help)))
}

fn targets(plan: &Plan, settings: &ChaosSettings) -> Vec<NodeId> {
    let catalog = &plan.catalog;
    let exempt = settings.exempt.iter().filter_map(|role| catalog.nodes_of(role));
    let exempt: Vec<NodeId> = exempt.flatten().collect();
    (0..catalog.nodes.len() as u16).map(NodeId).filter(|node| !exempt.contains(node)).collect()
}

fn scope(plan: &Plan, settings: &ChaosSettings) -> ClusterScope {
    let steps = (0..).zip(plan.catalog.steps);
    let log_events = steps.filter(|(_, step)| plan.catalog.is_log_event(step));
    ClusterScope {
        targets: targets(plan, settings),
        has_exempt_role: !settings.exempt.is_empty(),
        log_events: log_events.map(|(index, _)| index).collect(),
    }
}

pub(super) fn install(plan: &mut Plan, settings: &ChaosSettings) {
    let nodes = plan.catalog.nodes.len();
    let mut kinds = Vec::new();
    for (kind, ..) in KINDS {
        let by_default = match kind {
            FaultKind::Crash
            | FaultKind::ProcessCrash
            | FaultKind::Pause
            | FaultKind::DiskStall => true,
            FaultKind::Partition => 1 < nodes,
            _ => false,
        };
        if settings.written(kind).unwrap_or(by_default) {
            kinds.push(kind);
        }
    }

    let mut setup = (*plan.setup).clone();
    let heal_at = setup.heal_at.expect("a run of servers ends with a repair");
    let until = settings.until.map_or(heal_at, |until| heal_at.min(Time::ZERO + until));
    let longest = settings.outage_max.unwrap_or(OUTAGE_LENGTHS.1);
    let profile = Profile {
        busy_until: until,
        until,
        outages: (OUTAGE_LENGTHS.0.min(longest), longest),
        delay_max: longest,
        handlers: 0,
        forces: 0,
        succeeded: 0,
        triggers: Vec::new(),
        roles: Vec::new(),
        nodes: nodes as u16,
        endpoints: nodes + usize::from(setup.workload.clients()),
    };
    let chaos = Chaos::for_hosts(&mut setup.rules, &kinds, profile, scope(plan, settings));
    setup.chaos = Some(Arc::new(chaos));
    plan.setup = Arc::new(setup);
}
