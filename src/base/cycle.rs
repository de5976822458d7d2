//! Finds a cycle through one vertex of a small directed graph, such as a wait-for graph.
//!
//! ```text
//!   t1 ──▶ t2 ──▶ t3 ──▶ t1      cycle_through(t1) = [t1, t2, t3]
//! ```
//!
//! The graph is a function, so callers keep their own representation.

/// Returns the first cycle that a depth-first search finds. It begins with `start`.
pub(crate) fn cycle_through<V: Copy + PartialEq, I: Iterator<Item = V>>(
    start: V,
    successors: &impl Fn(V) -> I,
) -> Option<Vec<V>> {
    let mut seen = Vec::new();
    let mut path = vec![(start, successors(start))];
    while let Some((_, remaining)) = path.last_mut() {
        match remaining.next() {
            Some(next) if next == start => {
                return Some(path.into_iter().map(|(vertex, _)| vertex).collect());
            }
            Some(next) if seen.contains(&next) => {}
            Some(next) => {
                seen.push(next);
                path.push((next, successors(next)));
            }
            None => _ = path.pop(),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cycle_through_the_start_is_found() {
        let edges = [(1, 2), (2, 3), (3, 2), (2, 4), (4, 1), (5, 1)];
        let successors = |from| edges.iter().filter(move |edge| edge.0 == from).map(|edge| edge.1);
        assert_eq!(cycle_through(1, &successors), Some(vec![1, 2, 4]));
        assert_eq!(cycle_through(5, &successors), None);
    }
}
