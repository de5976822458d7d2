//! Strongly connected components and shortest paths in a directed graph.
//!
//! ```text
//!   0 ──▶ 1 ──▶ 2       components: {0}, {1, 2, 3}, an edge lies on a cycle
//!         ▲     │       if and only if both its ends are in one component
//!         └─ 3 ◀┘
//! ```
//!
//! Source: Tarjan 1972, Depth-first search and linear graph algorithms. The implementation is
//! iterative because a long history could overflow the call stack. Paths appear in proofs, so
//! breadth-first search finds the shortest.

use crate::base::list::List;

/// A directed graph stored as linked adjacency lists.
#[derive(Clone, Debug, Default)]
pub(super) struct Graph {
    /// The first and the last edge of each node.
    edge_lists: List<(u32, u32)>,
    /// Each edge's target, and the next edge from the same source.
    edges: List<(u32, u32)>,
}

const NONE: u32 = u32::MAX;

impl Graph {
    /// Creates a graph with `nodes` nodes and no edges.
    pub(super) fn new(nodes: usize) -> Self {
        Self { edge_lists: List::filled((NONE, NONE), nodes), edges: List::new() }
    }

    /// Adds a node and returns its index.
    pub(super) fn add_node(&mut self) -> u32 {
        self.edge_lists.push((NONE, NONE));
        self.edge_lists.len() as u32 - 1
    }

    /// Adds an edge.
    pub(super) fn add_edge(&mut self, from: u32, to: u32) {
        let edge = self.edges.len() as u32;
        let (first, last) = &mut self.edge_lists[from as usize];
        match std::mem::replace(last, edge) {
            NONE => *first = edge,
            previous => self.edges[previous as usize].1 = edge,
        }
        self.edges.push((to, NONE));
    }

    /// Returns the strongly connected component of each node.
    pub(super) fn components(&self) -> List<u32> {
        let nodes = self.edge_lists.len();
        let mut preorder = List::filled(0_u32, nodes);
        let mut low_link = List::filled(0_u32, nodes);
        let mut component = List::filled(u32::MAX, nodes);
        let mut visit_count = 0;
        let mut component_count = 0;
        let mut stack: List<u32> = List::new();
        let mut path: List<(u32, u32)> = List::new();
        for root in 0..nodes as u32 {
            if preorder[root as usize] != 0 {
                continue;
            }
            path.push((root, self.edge_lists[root as usize].0));
            while let Some((node, next)) = path.pop() {
                let index = node as usize;
                if preorder[index] == 0 {
                    visit_count += 1;
                    (preorder[index], low_link[index]) = (visit_count, visit_count);
                    stack.push(node);
                }
                if let Some(&(to, next)) = self.edges.get(next as usize) {
                    path.push((node, next));
                    if preorder[to as usize] == 0 {
                        path.push((to, self.edge_lists[to as usize].0));
                    } else if component[to as usize] == u32::MAX {
                        low_link[index] = low_link[index].min(preorder[to as usize]);
                    }
                    continue;
                }
                if low_link[index] == preorder[index] {
                    while let Some(member) = stack.pop() {
                        component[member as usize] = component_count;
                        if member == node {
                            break;
                        }
                    }
                    component_count += 1;
                }
                if let Some(&(parent, _)) = path.last() {
                    low_link[parent as usize] = low_link[parent as usize].min(low_link[index]);
                }
            }
        }
        component
    }

    /// The nodes of a shortest path, both ends included; `None` if there is none.
    pub(super) fn shortest_path(&self, from: u32, to: u32) -> Option<Vec<u32>> {
        let mut came_from = vec![u32::MAX; self.edge_lists.len()];
        let mut queue = std::collections::VecDeque::from([from]);
        came_from[from as usize] = from;
        while let Some(node) = queue.pop_front() {
            if node == to {
                break;
            }
            let mut edge = self.edge_lists[node as usize].0;
            while let Some(&(next, next_edge)) = self.edges.get(edge as usize) {
                edge = next_edge;
                if came_from[next as usize] == u32::MAX {
                    came_from[next as usize] = node;
                    queue.push_back(next);
                }
            }
        }
        if came_from[to as usize] == u32::MAX {
            return None;
        }
        let mut path = vec![to];
        let mut at = to;
        while at != from {
            at = came_from[at as usize];
            path.push(at);
        }
        path.reverse();
        Some(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn two_nodes_share_a_component_if_and_only_if_each_reaches_the_other(
            edges in prop::collection::vec((0..7_u32, 0..7_u32), 0..14),
        ) {
            let mut graph = Graph::new(7);
            for &(from, to) in &edges {
                graph.add_edge(from, to);
            }
            let mut reaches = [[false; 7]; 7];
            (0..7).for_each(|node| reaches[node][node] = true);
            for _ in 0..7 {
                for &(from, to) in &edges {
                    for begin in &mut reaches {
                        begin[to as usize] |= begin[from as usize];
                    }
                }
            }
            let components = graph.components();
            for from in 0..7 {
                for to in 0..7 {
                    let both = reaches[from][to] && reaches[to][from];
                    prop_assert_eq!(components[from] == components[to], both);
                    let path = graph.shortest_path(from as u32, to as u32);
                    prop_assert_eq!(path.is_some(), reaches[from][to]);
                    for step in path.unwrap_or_default().windows(2) {
                        prop_assert!(edges.contains(&(step[0], step[1])));
                    }
                }
            }
        }
    }
}
