//! Decides which parts of a `System` have to do with a failure.
//!
//! ```text
//!   in the slice of the failure ───┬─▶ distance 0 ──one link of the architecture──▶ distance 1
//!   hit by a fault that it needs ──┘                                 any other: left out
//! ```
//!
//! Settings that describe the environment are never candidates: a product's preset, another party's
//! API, a restore, and whether a deploy happens. Real servers have their cluster in their own configuration,
//! so only their `settings` are candidates. Every setting of another protocol is relevant.

use super::{Caveat, Experiment, Experimenter, FailingRun, Involved, fault_path};
use crate::{
    base::symbol::Symbol,
    scenario::selection::Group,
    search::prelude::*,
    vocabulary::blueprint::{
        Blueprint,
        actions::ActionKind,
        architecture::{Architecture, ComponentKind, LinkKind},
    },
};

/// The durations that bound something, apart from timeouts and retention periods.
const LIMITS: [&str; 10] = [
    "retry",
    "ttl",
    "max_poll_interval",
    "keepalive",
    "lag_max",
    "failover",
    "degrade_after",
    "deduplication",
    "resume_sagas_after",
    "stop_delay",
];

/// The path of the values that a scenario passes to a user's program.
pub(super) const PROGRAM_SETTINGS: &str = "protocol.settings";

/// The components that have to do with a failure.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the protocol")]
pub(super) struct Relevance {
    is_system: bool,
    /// Whether the nodes are a user's programs, and whether those are real servers.
    pub(super) is_program: bool,
    has_hosts: bool,
    /// The name and distance of each.
    components: Vec<(&'static str, u8)>,
    /// The paths of the settings that their service has no use for.
    unused: Vec<String>,
    /// The handlers in the slice.
    pub(super) handlers: Vec<Symbol>,
    /// Whether a database has sessions, whose statements have no timeout by default.
    has_sessions: bool,
}

impl Relevance {
    pub(super) fn of(
        experimenter: &Experimenter<'_>,
        causes: &[Experiment],
        involved: &Involved,
    ) -> Self {
        let failing = &experimenter.failing;
        let catalog = &failing.plan.catalog;
        let Some(system) = catalog.blueprint() else {
            let has_hosts = catalog.has_hosts();
            return Self {
                is_program: catalog.runs_program || has_hosts,
                has_hosts,
                ..Self::default()
            };
        };
        let mut names = involved.roles.iter().map(|role| (*role).to_owned()).collect::<Vec<_>>();
        for (index, fault) in failing.plan.scenario.faults.iter().enumerate() {
            let path = fault_path(index, &fault.id);
            let mut helpful = causes.iter().filter(|cause| experimenter.helps(cause));
            if helpful.any(|cause| cause.change.sets.iter().any(|(set, _)| *set == path)) {
                names.extend(fault_roles(failing, fault));
            }
        }
        let components = distances(&system.architecture, &names);
        let has_sessions = system.tables.iter().any(|database| database.schema.is_some());
        let unused = unused_settings(system);
        let handlers = involved.handlers.clone();
        Self { is_system: true, components, unused, handlers, has_sessions, ..Self::default() }
    }

    /// Returns the distance from the failure of the component that has this setting.
    pub(super) fn distance(&self, path: &str) -> u8 {
        match component_of(path) {
            Some(name) => {
                let own = self.components.iter().filter(|(known, _)| *known == name);
                own.map(|(_, distance)| *distance).min().unwrap_or(u8::MAX)
            }
            // A setting of no component comes after those of the neighbours.
            None => 2,
        }
    }

    /// Whether the setting at `path`, or one within it, may be part of a fix.
    pub(super) fn includes_setting(&self, path: &str) -> bool {
        if self.has_hosts {
            return path == "protocol" || path.starts_with(PROGRAM_SETTINGS);
        }
        let is_environment =
            matches!(path, "protocol.externals" | "protocol.schedule" | "protocol.race")
                || path.split('.').skip(3).any(|part| matches!(part, "preset" | "restore"));
        let is_unused = self.unused.iter().any(|unused| unused == path);
        !self.is_system || !is_environment && !is_unused && self.distance(path) < u8::MAX
    }

    /// Whether a setting has no effect until it is written, although it has a default.
    pub(super) fn is_unset(&self, path: &str) -> bool {
        self.has_sessions && path.ends_with(".storage_timeout")
    }

    /// Says what a longer duration does for a system: it raises a limit, or else only postpones work.
    pub(super) fn caveat_of_longer(&self, path: &str, value: &str) -> Option<Caveat> {
        let parts: Vec<&str> = path.split(['.', '[']).collect();
        let is_limit = |part: &&str| {
            LIMITS.contains(part) || part.ends_with("timeout") || part.ends_with("retention")
        };
        let limited = match parts.iter().copied().find(is_limit) {
            _ if !self.is_system => return None,
            None => return Some(Caveat::Postpones),
            Some("visibility_timeout" | "max_poll_interval" | "drain_timeout") => "the handler",
            Some("ttl") if parts.contains(&"leases") => "the work under the lease",
            Some("timeout" | "storage_timeout") => "the call",
            Some("stop_delay") => "the change of routing",
            Some(_) => "the interruption",
        };
        Some(Caveat::RaisesLimit(format!("holds while {limited} takes less than {value}")))
    }

    /// Whether this value of a setting is a design that one could deploy.
    pub(super) fn allows(&self, path: &str, value: &str) -> bool {
        match path.rsplit('.').next() {
            // A program relies on its roles and settings.
            _ if self.is_program && value == "None" => {
                !matches!(path, "protocol.roles" | PROGRAM_SETTINGS)
            }
            _ if !self.is_system => true,
            Some("deploy") => false,
            // `Serial` is a model without concurrency, which no real database can be set to.
            Some("isolation") => value != "Serial" && value != "None",
            // These avoid a duplicate by losing the event or job instead.
            Some("commit" | "acknowledge" | "on_error" | "on_gap" | "reset") => {
                !matches!(value, "Background" | "Before" | "Skip" | "Latest")
            }
            _ => true,
        }
    }
}

/// Returns the name in a path such as `protocol.services.shop.workers`.
fn component_of(path: &str) -> Option<&str> {
    let mut parts = path.split('.');
    parts.next().filter(|section| *section == "protocol").and(parts.nth(1))
}

fn role_of(failing: &FailingRun<'_>, node: NodeId) -> String {
    let catalog = &failing.plan.catalog;
    catalog.roles[usize::from(catalog.role_of[usize::from(node.0)])].to_owned()
}

/// Returns the roles that a fault names.
fn fault_roles(failing: &FailingRun<'_>, fault: &Fault) -> Vec<String> {
    let mut nodes = Vec::from_iter(fault.target_name());
    let mut roles = Vec::new();
    let mut action = fault.r#do.clone();
    let parts = action.parts();
    roles.extend(parts.target.and_then(|target| target.role().cloned()));
    for group in parts.groups {
        match group {
            Group::Nodes(names) => nodes.extend(names.iter().cloned()),
            Group::Role(role) => roles.push(role.clone()),
            Group::Rest | Group::Clients | Group::Last(_) => {}
        }
    }
    nodes.extend(fault.when.node().cloned());
    let nodes = nodes.iter().filter_map(|name| failing.plan.catalog.find_node(name));
    let rules = WrittenRule::all(&failing.plan.setup.rules).filter(|it| it.first().id == fault.id);
    let nodes = nodes.chain(rules.flat_map(|rule| rule.targets()));
    roles.extend(nodes.map(|node| role_of(failing, node)));
    roles
}

/// Returns the named components and their neighbours, or all components if none is named.
fn distances(architecture: &Architecture, names: &[String]) -> Vec<(&'static str, u8)> {
    let components = &architecture.components;
    let is_named = |index: usize| {
        names.iter().any(|name| name == components[index].name || name == components[index].role)
    };
    let is_any_named = (0..components.len()).any(is_named);
    let mut distances = Vec::new();
    for (index, component) in components.iter().enumerate() {
        // A relay or a connector only forwards, so the components on its two sides are neighbours.
        let is_near = neighbours(architecture, index).any(|it| {
            let forwards =
                matches!(components[it].kind, ComponentKind::Relay | ComponentKind::Connector);
            is_named(it) || forwards && neighbours(architecture, it).any(is_named)
        });
        if is_named(index) {
            distances.push((component.role, 0));
        } else if is_near || !is_any_named {
            distances.push((component.role, 1));
        }
    }
    distances
}

/// Lists the components that have a link to or from this one.
fn neighbours(architecture: &Architecture, index: usize) -> impl Iterator<Item = usize> {
    let ends = architecture.links.iter().flat_map(|it| [(it.from, it.to), (it.to, it.from)]);
    ends.filter(move |(own, _)| *own == index).map(|(_, other)| other)
}

/// Returns the call policy, consumer and saga settings of the services that have no use for them.
fn unused_settings(Blueprint { architecture, code, .. }: &Blueprint) -> Vec<String> {
    let mut unused = Vec::new();
    let components = architecture.components.iter().enumerate();
    for (index, service) in components.filter(|(_, it)| it.kind == ComponentKind::Service) {
        let path = format!("protocol.services.{}", service.name);
        let links = || architecture.links.iter();
        let calls = links().any(|it| it.from == index && it.kind == LinkKind::Call);
        let consumes = links().any(|it| {
            it.to == index && architecture.components[it.from].kind == ComponentKind::Topic
        });
        let handlers =
            code.handlers.iter().filter(|handler| handler.service.as_str() == service.name);
        let mut actions = handlers.flat_map(|handler| &code.actions[handler.actions.clone()]);
        let has_sagas = actions.any(|action| matches!(action.kind, ActionKind::Saga(_)));
        let uses = [("calls", calls), ("consumer", consumes), ("resume_sagas_after", has_sagas)];
        for (name, is_used) in uses {
            if !is_used {
                unused.push(format!("{path}.{name}"));
            }
        }
    }
    unused
}
