//! Lists the serial orders of a schedule's actors, with each place of their delayed jobs.
//!
//! ```text
//!   together: [A, B] ──▶ A B · B A · A · B · none
//!   A sends a delayed job ──▶ A job B · A B job
//! ```

use super::{Outcome, Role};
use crate::{
    base::order::Order as _,
    vocabulary::blueprint::schedule::{Schedule, SerialOrder},
};

/// The number of delayed jobs that are placed one by one. Each place costs a run for each order.
const PLACED_JOBS_MAX: u32 = 3;
/// A limit on delayed jobs that lets all of them start.
const UNLIMITED: u32 = u32::MAX;

/// Lists each order of each subset of `0..count`, the longest first, and the given order before all.
pub(crate) fn orders(count: usize) -> Vec<Vec<usize>> {
    let mut all = vec![Vec::new()];
    let mut next = 0;
    while let Some(order) = all.get(next).cloned() {
        let unused = (0..count).filter(|actor| !order.contains(actor));
        all.extend(unused.map(|actor| [&order[..], &[actor]].concat()));
        next += 1;
    }
    all.order_by_key(|order| count - order.len());
    all
}

/// Lists the orders of these actors in which some delayed job waits for a later actor. `plain` is
/// the outcome of the order in which none does.
pub(crate) fn placements(
    schedule: &Schedule,
    actors: &[usize],
    plain: &Outcome,
) -> Vec<SerialOrder> {
    // The schedule itself may keep its delayed jobs until the end.
    if actors.len() < 2 || !schedule.delayed_jobs.is_empty() {
        return Vec::new();
    }
    let count = jobs_between_actors(plain).min(PLACED_JOBS_MAX);
    let order = |delayed_jobs| SerialOrder { delayed_jobs, ..SerialOrder::of(actors) };
    limits(actors.len() - 1, count).into_iter().map(order).collect()
}

fn jobs_between_actors(outcome: &Outcome) -> u32 {
    let actors =
        outcome.executions.iter().filter(|it| matches!(it.role, Role::Request | Role::Tick));
    let starts: Vec<_> = actors.filter(|it| it.racer.is_some()).map(|it| it.start.at).collect();
    let (Some(first), Some(last)) = (starts.first(), starts.last()) else { return 0 };
    outcome.jumps.iter().filter(|jump| (first..last).contains(&&jump.signal.at)).count() as u32
}

/// Lists the ways in which some of `jobs` jobs can start before each of `actors` actors, except that
/// in which all start as early as they can.
fn limits(actors: usize, jobs: u32) -> Vec<Vec<u32>> {
    let mut lists = vec![Vec::new()];
    for _ in 0..actors {
        let mut longer = Vec::new();
        for list in &lists {
            let least = list.last().copied().unwrap_or(0);
            longer.extend((least..jobs).chain([UNLIMITED]).map(|it| [&list[..], &[it]].concat()));
        }
        lists = longer;
    }
    lists.retain(|list| list.iter().any(|limit| *limit != UNLIMITED));
    lists
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_given_order_comes_first_and_the_empty_one_last() {
        assert_eq!(orders(2), [vec![0, 1], vec![1, 0], vec![0], vec![1], vec![]]);
        assert_eq!(orders(3).len(), 6 + 6 + 3 + 1);
        assert_eq!(orders(3)[0], [0, 1, 2]);
    }
}
