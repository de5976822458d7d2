//! Reduces node counts, the only protocol settings that shrinking changes.
//!
//! ```text
//!   participants: 5 ──▶ 1, 2, …     kept if the topology loses nodes, gains none, and the run fails
//!   batch_max: 8    ──▶ unchanged   the topology is the same, so this is part of the design
//! ```
//!
//! Counts are recognized by their effect on the topology, so protocols need not declare them.
//!
//! Limits: a count that the scenario leaves at its default is not reduced.

use super::{Nodes, Shrinker};
use crate::{
    base::text::source::{SyntaxNode, splice},
    scenario::{selection::Group, write::retain_nodes},
    search::prelude::*,
};

/// The largest integer setting that may be a node count.
const COUNT_MAX: u64 = 64;

impl Shrinker<'_> {
    /// Tries smaller values for each setting that counts nodes.
    pub(super) fn reduce_nodes(&mut self) {
        if self.nodes == Nodes::Kept {
            return;
        }
        for (path, value) in integer_settings(&self.best.protocol) {
            let Some(plan) = self.plan(&self.best) else { return };
            for smaller in 1..value {
                if self.must_stop() {
                    return;
                }
                let edited = splice(&self.best.protocol, &path, &smaller.to_string()).ok();
                let candidate = edited
                    .and_then(|edited| self.with_fewer_nodes(edited.text, &plan.catalog.nodes));
                if candidate.is_some_and(|candidate| self.adopt_if_failing(candidate)) {
                    break;
                }
            }
        }
    }

    /// Returns the best scenario so far with new protocol settings and without references to
    /// removed nodes. Returns `None` unless the new topology is a proper subset of `nodes`.
    fn with_fewer_nodes(&self, protocol: String, nodes: &[String]) -> Option<Draft> {
        let mut draft = Draft { protocol, ..self.best.clone() };
        let mut bare = draft.clone();
        bare.faults.clear();
        bare.script = ScriptText::default();
        bare.set_network_overrides(&[], &[]);
        bare.operations.iter_mut().for_each(|request| request.node = None);
        let catalog = self.plan(&bare)?.catalog;
        let remaining = &catalog.nodes;
        if remaining.len() >= nodes.len() || remaining.iter().any(|node| !nodes.contains(node)) {
            return None;
        }
        let exists = |name: &str| name.starts_with("client") || catalog.find_node(name).is_some();
        retain_nodes(&mut draft.script, exists);
        self.bounds.set_network_overrides(&mut draft, exists);
        draft.faults.retain(|fault| referenced_nodes(fault).iter().all(|name| exists(name)));
        for request in &mut draft.operations {
            if request.node.as_deref().is_some_and(|name| !exists(name)) {
                let index = usize::from(request.client).checked_rem(catalog.serving.len())?;
                request.node = Some(catalog.node(catalog.serving[index]).to_owned());
            }
        }
        Some(draft)
    }
}

/// Returns the path, the old value and the new value of each count that shrinking reduced.
pub(crate) fn reduced_counts(before: &Draft, after: &Draft) -> Vec<(String, u64, u64)> {
    let pairs =
        integer_settings(&before.protocol).into_iter().zip(integer_settings(&after.protocol));
    let counts = pairs.map(|((path, before), (_, after))| (path, before, after));
    counts.filter(|(_, before, after)| before != after).collect()
}

/// Returns the paths and values of the settings that are small integers.
fn integer_settings(protocol: &str) -> Vec<(String, u64)> {
    fn gather(text: &str, node: &SyntaxNode, path: &str, found: &mut Vec<(String, u64)>) {
        for field in node.fields() {
            let name = field.name(text);
            let path = if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
            match field.value.text(text).parse() {
                Ok(value) if value <= COUNT_MAX => found.push((path, value)),
                Ok(_) => {}
                Err(_) => gather(text, &field.value, &path, found),
            }
        }
    }
    let mut found = Vec::new();
    if let Ok(tree) = SyntaxTree::parse(protocol) {
        gather(protocol, &tree.root, "", &mut found);
    }
    found
}

/// Returns the names of the nodes that a fault refers to.
fn referenced_nodes(fault: &Fault) -> Vec<String> {
    let mut names = Vec::new();
    if let TriggerSpec::Before { node, peer, .. }
    | TriggerSpec::After { node, peer, .. }
    | TriggerSpec::Inside { node, peer, .. } = &fault.when
    {
        names.extend(node.iter().chain(peer).filter_map(NodeGroup::single).cloned());
    }
    let mut action = fault.r#do.clone();
    let parts = action.parts();
    for group in parts.groups {
        if let Group::Nodes(nodes) = group {
            names.extend(nodes.iter().cloned());
        }
    }
    if let Some(TargetNode::Node(name)) = parts.target {
        names.push(name.clone());
    }
    names
}
