//! The transitive closure of the ordering constraints.
//!
//! ```text
//!   edges ──▶ topological order, lowest rank first ──▶ a successor bitset for each point,
//!             none if the edges form a cycle           computed in reverse order
//! ```
//!
//! Transitively implied edges are dropped, so the edge list stays small.

use std::{cmp::Reverse, collections::BinaryHeap};

pub(super) struct TransitiveClosure {
    pub(super) edges: Vec<(u32, u32)>,
    /// The graph's nodes (transaction start and commit points) in topological order.
    pub(super) order: Vec<u32>,
    positions: Vec<u32>,
    /// The reachability bit matrix, indexed by topological position.
    rows: Vec<u64>,
    row_words: usize,
}

impl TransitiveClosure {
    /// Wraps the edges. Call `compute` before querying.
    pub(super) fn new(edges: Vec<(u32, u32)>) -> Self {
        Self { edges, order: Vec::new(), positions: Vec::new(), rows: Vec::new(), row_words: 0 }
    }

    /// Returns the position of a start or commit point in the topological order.
    pub(super) fn position(&self, point: u32) -> u32 {
        self.positions[point as usize]
    }

    /// Returns whether one start or commit point is known to precede another.
    pub(super) fn reaches(&self, from: u32, to: u32) -> bool {
        let from = self.position(from) as usize;
        let to = self.position(to) as usize;
        from < to && self.rows[from * self.row_words + to / 64] >> (to % 64) & 1 == 1
    }

    /// Computes the topological order, preferring low ranks, and the transitive closure. Returns
    /// false if there is a cycle or if `work` runs out.
    pub(super) fn compute(&mut self, ranks: &[u32], work: &mut u64) -> bool {
        self.edges.sort_unstable();
        self.edges.dedup();
        let first_edges: Vec<usize> =
            (0..=ranks.len() as u32).map(|at| self.edges.partition_point(|e| e.0 < at)).collect();
        let edges_from = |point: u32| first_edges[point as usize]..first_edges[point as usize + 1];
        let mut in_degree = vec![0_u32; ranks.len()];
        self.edges.iter().for_each(|(_, to)| in_degree[*to as usize] += 1);
        let entry = |point: u32| Reverse((ranks[point as usize], point));
        let ready = (0..ranks.len() as u32).filter(|point| in_degree[*point as usize] == 0);
        let mut ready: BinaryHeap<_> = ready.map(entry).collect();
        self.order.clear();
        self.positions = vec![0; ranks.len()];
        while let Some(Reverse((_, point))) = ready.pop() {
            self.positions[point as usize] = self.order.len() as u32;
            self.order.push(point);
            for &(_, to) in &self.edges[edges_from(point)] {
                in_degree[to as usize] -= 1;
                if in_degree[to as usize] == 0 {
                    ready.push(entry(to));
                }
            }
        }
        *work = work.saturating_sub((self.edges.len() + ranks.len()) as u64);
        if self.order.len() < ranks.len() || *work == 0 {
            return false;
        }
        self.row_words = ranks.len().div_ceil(64);
        self.rows = vec![0; ranks.len() * self.row_words];
        let mut reduced = Vec::with_capacity(self.edges.len());
        for (position, &point) in self.order.iter().enumerate().rev() {
            let (own, later_rows) =
                self.rows[position * self.row_words..].split_at_mut(self.row_words);
            let mut reached: Vec<u32> = self.edges[edges_from(point)]
                .iter()
                .map(|(_, to)| self.positions[*to as usize])
                .collect();
            reached.sort_unstable();
            for to in reached {
                let word = to as usize / 64;
                let bit = 1_u64 << (to % 64);
                if own[word] & bit != 0 {
                    continue;
                }
                own[word] |= bit;
                let from = (to as usize - position - 1) * self.row_words;
                let row = &later_rows[from + word..from + self.row_words];
                own[word..].iter_mut().zip(row).for_each(|(own, more)| *own |= more);
                *work = work.saturating_sub(row.len() as u64);
                reduced.push((point, self.order[to as usize]));
            }
            if *work == 0 {
                return false;
            }
        }
        self.edges = reduced;
        true
    }
}
