//! Aims a scenario's faults at other nodes, one fault at a time.
//!
//! ```text
//!   r1 r2 r3 | r4 r5 r6   ──▶   r1 | r2 r3 r4 r5 r6      r1 r2 | r3 r4 r5 r6      …
//!   the crash of r1       ──▶   the crash of r2          the crash of r3          …
//! ```
//!
//! `variations` renames the nodes of all faults together, which keeps the size of each side. A quorum
//! that is too small may fail for only one other size.
//!
//! Limits: a node is replaced only by one of its role, and a node alone in its role keeps its side.

use super::{Override, fault_path};
use crate::{
    base::{digest::hash_text, order::Order as _},
    engine::{faults::FaultAction, sim::runner::Catalog},
    scenario::write::line,
    search::prelude::*,
};

/// The most splits of one partition. Six nodes have 62.
const SPLITS_MAX: u64 = 64;
/// The group of an endpoint that is on no side.
const NO_SIDE: u8 = u8::MAX;

/// Returns the overrides of each variation.
pub(super) fn other_targets(plan: &Plan) -> Vec<Vec<Override>> {
    let mut variations = Vec::new();
    // A rule with several parts selects its nodes by a pattern, which stays.
    for rule in WrittenRule::all(plan.setup.written_rules()).filter(|rule| rule.parts.len() == 1) {
        let path = format!("{}.do", fault_path(rule.position, &rule.first().id));
        let action = &rule.first().what;
        variations.extend(other_splits(&plan.catalog, &path, action));
        variations.extend(other_nodes(&plan.catalog, &path, action));
    }
    variations
}

/// Returns the other nodes with the role of `node`.
fn peers(catalog: &Catalog, node: usize) -> impl Iterator<Item = usize> {
    let has_role = move |other: &usize| catalog.role_of[*other] == catalog.role_of[node];
    (0..catalog.nodes.len()).filter(has_role).filter(move |other| *other != node)
}

fn other_nodes(catalog: &Catalog, path: &str, action: &FaultAction) -> Vec<Vec<Override>> {
    let [node] = action.nodes() else { return Vec::new() };
    let targets =
        peers(catalog, usize::from(node.0)).map(|it| TargetNode::Node(catalog.nodes[it].clone()));
    targets.map(|target| vec![(format!("{path}.node"), line(&target))]).collect()
}

fn other_splits(catalog: &Catalog, path: &str, action: &FaultAction) -> Vec<Vec<Override>> {
    let FaultAction::Cut { groups, span, direction, held } = action else { return Vec::new() };
    let is_movable =
        |node: &usize| groups[*node] != NO_SIDE && peers(catalog, *node).next().is_some();
    let movable: Vec<usize> = (0..catalog.nodes.len()).filter(is_movable).collect();
    // A side lists either nodes or all clients, so no node can join the clients.
    let client_side = groups.get(catalog.nodes.len()).filter(|side| **side != NO_SIDE);
    let mut sides = (0..NO_SIDE).filter(|side| groups.contains(side) && Some(side) != client_side);
    let (Some(first), Some(second)) = (sides.next(), sides.next()) else { return Vec::new() };

    let mut variations = Vec::new();
    for members in splits(movable.len()) {
        let mut groups = groups.clone();
        for (node, is_member) in movable.iter().zip(members) {
            groups[*node] = if is_member { first } else { second };
        }
        let cut =
            FaultAction::Cut { groups, span: span.clone(), direction: *direction, held: *held };
        variations.push(match FaultSpec::from_injected(&cut, None, catalog) {
            FaultSpec::Cut { groups, .. } => vec![(format!("{path}.groups"), line(&groups))],
            FaultSpec::CutOneWay { from, to, .. } => {
                vec![(format!("{path}.from"), line(&from)), (format!("{path}.to"), line(&to))]
            }
            _ => unreachable!("a partition stays one"),
        });
    }
    variations
}

/// Returns the ways to put `count` nodes on two sides, or a sample with every size if there are too
/// many. The order is shuffled, because the budget may end before the list does.
fn splits(count: usize) -> Vec<Vec<bool>> {
    if count < 2 {
        return Vec::new();
    }
    if count > SPLITS_MAX.ilog2() as usize {
        let split = |index: u64| {
            let mut nodes: Vec<usize> = (0..count).collect();
            nodes.order_by_key(|node| hash_text(&format!("{index} {node}")));
            nodes.truncate(1 + index as usize % (count - 1));
            (0..count).map(|node| nodes.contains(&node)).collect()
        };
        return (0..SPLITS_MAX).map(split).collect();
    }
    let mut masks: Vec<u64> = (1..(1 << count) - 1).collect();
    masks.order_by_key(|mask| hash_text(&mask.to_string()));
    masks.iter().map(|mask| (0..count).map(|node| mask >> node & 1 == 1).collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_splits_have_every_size_and_no_empty_side() {
        for count in [2, 6, 7, 30] {
            let sizes: Set<usize> =
                splits(count).iter().map(|split| split.iter().filter(|it| **it).count()).collect();
            assert!(sizes.iter().copied().eq(1..count), "{count}");
        }
        assert_eq!((splits(1).len(), splits(6).len()), (0, 62));
    }
}
