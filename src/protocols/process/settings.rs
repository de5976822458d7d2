//! The settings of `Process`, and their binding to the user's program.
//!
//! ```text
//!   nodes: 3                                    ──▶ n1 n2 n3
//!   roles: {"coordinator": 1, "participant": 2} ──▶ coordinator1 participant1 participant2
//! ```
//!
//! No setting names the program: that comes only from the command line.

use super::{
    Process,
    manifest::{Manifest, validate_name},
    scalar_json,
};
use crate::{
    base::{
        fields::NameMap,
        settings::Described as _,
        text::diagnostic::{Code, Diagnostic},
    },
    engine::api::{declarations::LoadContext, protocol::Protocol as _},
    protocols::{
        blocks::program::{Program, json::unknown},
        prelude::*,
    },
};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use std::{fmt, sync::Arc};

const NODES_MAX: u16 = 64;
const NODES_DEFAULT: u16 = 3;
/// The role of all nodes of a scenario without `roles`.
const DEFAULT_ROLE: &str = "node";

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(super) struct Settings {
        /// The number of nodes if all have one role, `node`. They are called `n1`, `n2` and so on.
        /// Without `nodes` and `roles`, there are three.
        nodes: Option<u16> => Bounds::from(1).to(NODES_MAX as i128),
        /// The number of nodes of each role, instead of `nodes`. `{"replica": 2}` gives `replica1`
        /// and `replica2`.
        roles: Option<NameMap<u16>>,
        /// The roles that clients send requests to. Defaults to the first role.
        serving: Option<Vec<Symbol>>,
        /// Values that every node receives when it boots.
        settings: Option<NameMap<Scalar>>,
    }
}

impl Settings {
    /// Returns each role with its number of nodes.
    fn roles(&self) -> Vec<(&'static str, u16)> {
        match &self.roles {
            Some(roles) => roles.iter().map(|(role, count)| (role.as_str(), *count)).collect(),
            None => vec![(DEFAULT_ROLE, self.nodes.unwrap_or(NODES_DEFAULT))],
        }
    }

    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let mut nodes = Vec::new();
        for (index, (role, count)) in self.roles().into_iter().enumerate() {
            let prefix = if self.roles.is_some() { role } else { "n" };
            let serving = self.serving.as_ref();
            let serves_clients = serving.map_or(index == 0, |roles| roles.contains(&role.into()));
            let node = |nth| NodeSpec { name: format!("{prefix}{nth}"), role, serves_clients };
            nodes.extend((1..=count).map(node));
        }
        nodes
    }

    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut errors = self.refused();
        let roles = self.roles();
        let mut refuse = |field, reason| errors.push(BadSetting { field, reason });
        if self.roles.is_some() {
            let total: usize = roles.iter().map(|(_, count)| usize::from(*count)).sum();
            if self.nodes.is_some() {
                refuse("nodes", "`roles` already counts the nodes: remove `nodes`".to_owned());
            }
            if !(1..=NODES_MAX.into()).contains(&total) {
                refuse("roles", format!("`roles` has {total} nodes, and needs 1 to {NODES_MAX}"));
            }
            let problems = roles.iter().filter_map(|(role, count)| role_problem(role, *count));
            problems.for_each(|reason| refuse("roles", reason));
        }
        if self.serving.as_ref().is_some_and(Vec::is_empty) {
            refuse("serving", "`serving` needs at least one role".to_owned());
        }
        let names = || roles.iter().map(|(role, _)| *role);
        for role in self.serving.iter().flatten().map(|role| role.as_str()) {
            if !names().any(|known| known == role) {
                refuse("serving", unknown("role", role, names()));
            }
        }
        errors
    }
}

fn role_problem(role: &str, count: u16) -> Option<String> {
    if count == 0 {
        Some(format!("the role `{role}` has no node: remove it"))
    } else if role.starts_with("client") {
        Some(format!("the role `{role}` starts with `client`, like the clients' names: rename it"))
    } else if role.ends_with(|last: char| last.is_ascii_digit()) {
        Some(format!("the role `{role}` ends with a digit, like a node's name: rename it"))
    } else {
        validate_name(role).err()
    }
}

/// The settings and, once the scenario is loaded, the program that runs them.
#[derive(Clone, Default)]
pub(crate) struct Config {
    pub(super) settings: Settings,
    pub(super) bound: Option<Arc<Bound>>,
}

/// The program, and the values that every event needs.
pub(super) struct Bound {
    pub(super) program: Program,
    pub(super) manifest: Manifest,
    pub(super) nodes: Vec<NodeSpec>,
    /// The members `nodes` and `settings` of a boot line.
    pub(super) cluster_members: String,
}

impl Config {
    pub(super) fn bound(&self) -> &Bound {
        self.bound.as_ref().expect("the loader rejects a scenario without its program")
    }

    pub(super) fn bind(&self, context: &mut LoadContext<'_>) -> Option<Self> {
        let span = context.node.name.unwrap_or(context.node.span);
        let (program, manifest) = Program::greet(
            context,
            (Process::NAME, &[super::files::FEATURE]),
            span,
            Manifest::parse,
        )?;
        let roles_span = context.node.field(context.text, "roles").map_or(span, |node| node.span);
        let roles = self.settings.roles().into_iter().map(|(role, _)| ("role", role, roles_span));
        let calls = context.calls.iter().map(|call| ("request", call.to.as_str(), call.span));
        for (kind, name, span) in roles.chain(calls) {
            let declared = if kind == "role" { &manifest.roles } else { &manifest.requests };
            let Some(declared) = declared else { continue };
            if !declared.iter().any(|known| known == name) {
                let message = format!("the program has no {kind} `{name}`");
                let error = Diagnostic::error(Code::BadSetting, span, message).label("here");
                let known = declared.iter().map(String::as_str);
                context.errors.push(error.suggest(name, &format!("{kind}s"), known));
            }
        }
        let nodes = self.settings.topology();
        let listed = nodes.iter().map(|node| json!({"name": node.name, "role": node.role}));
        let values = self.settings.settings.iter().flat_map(NameMap::iter);
        let values = values.map(|(name, value)| (name.as_str(), scalar_json(*value)));
        let cluster_members = format!(
            r#""nodes":{},"settings":{}"#,
            listed.collect::<Value>(),
            values.collect::<Value>()
        );
        let bound = Bound { program, manifest, nodes, cluster_members };
        Some(Self { settings: self.settings.clone(), bound: Some(Arc::new(bound)) })
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings.fmt(f)
    }
}

impl<'de> Deserialize<'de> for Config {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self { settings: Settings::deserialize(deserializer)?, bound: None })
    }
}
