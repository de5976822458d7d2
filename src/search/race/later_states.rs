//! Tries the pairs and crashes again from later states, unless these repeat an earlier state.
//!
//! ```text
//!   states ──each actor alone──▶ groups ──each serial order──▶ new paths? ──▶ its schedules
//! ```
//!
//! A state repeats another for a group if the actors take the same paths, and change the same
//! columns, in every serial order. The order must also decide the same values: a state differs if
//! only there a rounded total depends on which actor is first. These states are never skipped:
//!
//! - A state next to a limit: a check before an atomic decrement oversells only at the last item.
//! - Any state, if the group's schedules have read an intermediate value, which a limit may test.
//!   That is a column of a read's first row that has one value in all serial orders, and another in
//!   a race. The rows that a write returns are not compared.
//! - A state in which a column changes from or to NULL or its value at the start, if it does so in
//!   no earlier state. The mask of a generated value can hide any other change.

use super::{
    Case, Participant, Search, Stage,
    case::State,
    groups::{self, Group, Profiles},
    serial_runs::{Purpose, Reference, SerialRun},
};
use crate::{
    checkers::serial::{self, Paths, Variation},
    vocabulary::blueprint::schedule::SerialOrder,
};
use std::collections::{BTreeMap, BTreeSet};

/// The share of the remaining budget that may go into running single actors from later states.
const PROFILING_DIVISOR: u64 = 4;

/// The groups of the later states.
#[derive(Default)]
pub(super) struct LaterGroups {
    /// Those with an actor that, alone, takes another path than it did from the initial state.
    pub(super) changed: Vec<Group>,
    pub(super) unchanged: Vec<Group>,
}

impl LaterGroups {
    pub(super) fn has_holds(&self) -> bool {
        self.changed.iter().chain(&self.unchanged).any(Group::has_holds)
    }
}

/// The groups that have been tried, by their actors.
#[derive(Default)]
pub(super) struct Precedents(BTreeMap<Vec<Participant>, Vec<Precedent>>);

struct Precedent {
    group: Group,
    /// Those of the initial state are found when they are first needed.
    orders: Option<SerialOrders>,
    /// What its schedules have read.
    reads: Variation,
}

/// What a group's actors do one at a time.
struct SerialOrders {
    /// One for each order.
    paths: Vec<Paths>,
    values: Variation,
}

impl Precedents {
    pub(super) fn add_initial(&mut self, groups: &[Group]) {
        for group in groups {
            self.add(group, None);
        }
    }

    fn add(&mut self, group: &Group, orders: Option<SerialOrders>) {
        let precedent = Precedent { group: group.clone(), orders, reads: Variation::default() };
        self.0.entry(group.together.clone()).or_default().push(precedent);
    }

    /// Notes what a schedule has read, if its group is a precedent.
    pub(super) fn add_reads(&mut self, case: &Case, reads: Variation) {
        let mut precedents = self.0.get_mut(&case.together).into_iter().flatten();
        if let Some(own) =
            precedents.find(|it| it.group.state == case.state && it.group.has_holds())
        {
            own.reads.merge(reads);
        }
    }

    /// Lists those that differ from a group only in the requests that have run before.
    fn like<'a>(&'a self, group: &'a Group) -> impl Iterator<Item = &'a Precedent> {
        let precedents = self.0.get(&group.together).into_iter().flatten();
        precedents.filter(|precedent| precedent.group.has_schedules_of(group))
    }

    /// Returns whether the serial orders of a group's precedent cover these paths.
    fn has_paths(&self, group: &Group, paths: &[Paths]) -> bool {
        let mut known = self.like(group).filter_map(|precedent| precedent.orders.as_ref());
        known.any(|orders| orders.paths.iter().zip(paths).all(|(own, other)| own.covers(other)))
    }

    /// Returns whether a race of a group's precedent has changed a read on which its serial orders agree.
    fn has_read_intermediate_value(&self, group: &Group) -> bool {
        self.like(group).any(|Precedent { orders, reads, .. }| {
            orders.as_ref().is_some_and(|orders| reads.has_intermediate_value(&orders.values))
        })
    }
}

impl Search<'_> {
    pub(super) fn later_groups(
        &mut self,
        participants: &[Participant],
        initial: &Profiles,
    ) -> LaterGroups {
        let jobs = groups::later_states(self.bench, participants, initial);
        let affordable = jobs.len().min(self.runs.remaining().div_ceil(PROFILING_DIVISOR) as usize);
        let unexamined: BTreeSet<&State> = jobs[affordable..].iter().map(|(it, _)| it).collect();
        self.result.unexamined_states = unexamined.len();

        let mut later = LaterGroups::default();
        for (state, affected) in self.profile(&jobs[..affordable]) {
            let mut with_new_path = BTreeSet::new();
            for (actor, profile) in &affected {
                if initial.get(actor).is_none_or(|before| before.path != profile.path) {
                    with_new_path.insert(*actor);
                }
            }
            let mut profiles = initial.clone();
            profiles.extend(affected.clone());

            let is_new =
                |actors: &[Participant]| actors.iter().any(|it| with_new_path.contains(it));
            later.changed.extend(groups::holds(self.bench, &state, &profiles, &is_new));
            later.changed.extend(groups::crashes(&state, &profiles, &is_new));
            if state.refusing.is_none() {
                later.unchanged.extend(groups::holds(self.bench, &state, &profiles, &|actors| {
                    !is_new(actors) && actors.iter().any(|it| affected.contains_key(it))
                }));
            }
        }
        later
    }

    pub(super) fn try_later_groups(&mut self, groups: Vec<Group>) {
        let groups = self.admit(groups);
        if !self.options.is_reduced {
            return self.try_groups(Stage::LaterStates, groups);
        }
        let limits = groups::limit_states(self.bench);
        let mut rest = &groups[..];
        while !rest.is_empty() {
            // The serial orders of a batch must leave runs for its schedules.
            let batch;
            (batch, rest) = rest.split_at(self.wave_size().min(rest.len()));
            if 0 < self.runs.remaining() {
                self.run_serial_orders(batch);
            }
            let (similar, new): (Vec<Group>, Vec<Group>) =
                batch.iter().cloned().partition(|group| {
                    self.is_repetition(group) && limits.iter().all(|(it, _)| *it != group.state)
                });
            // A precedent may be among the new groups, and its reads are known only once it has run.
            self.try_groups(Stage::LaterStates, new);
            let (needed, repeated): (Vec<Group>, Vec<Group>) = similar
                .into_iter()
                .partition(|group| self.precedents.has_read_intermediate_value(group));
            for group in repeated {
                self.result.equivalent += group.interferences.len() as u64;
                self.has_repeated_state = true;
            }
            self.try_groups(Stage::LaterStates, needed);
        }
    }

    /// Runs the serial orders of these groups and of their precedents, where they are not known.
    fn run_serial_orders(&mut self, groups: &[Group]) {
        let mut runs = Vec::new();
        for group in groups {
            let unknown = self.precedents.like(group).filter(|it| it.orders.is_none());
            for group in unknown.map(|precedent| &precedent.group).chain([group]) {
                runs.extend(self.serial_orders(group));
            }
        }
        // Runs that differ only in the numbers of their requests take turns.
        while !runs.is_empty() && 0 < self.runs.remaining() {
            runs.retain(|run| self.known_outcome(run).is_none());
            self.run_serially(runs.iter().collect());
        }
    }

    fn known_outcome(&self, run: &SerialRun) -> Option<Reference> {
        if self.bench.may_renumber() {
            self.serial_runs.renumbered_outcome(run)
        } else {
            self.serial_runs.outcome(run)
        }
    }

    fn serial_orders(&self, group: &Group) -> Vec<SerialRun> {
        let (requests, schedule) = self.bench.arrange(&group.undisturbed());
        let count = group.together.len();
        let mut runs = Vec::new();
        for order in serial::orders(count).iter().filter(|order| order.len() == count) {
            let serial = schedule.serial(&SerialOrder::of(order));
            runs.push(SerialRun::new(Purpose::Outcome, &requests, serial));
        }
        runs
    }

    /// Returns `None` unless each serial order has run to its end.
    fn orders_of(&self, group: &Group) -> Option<SerialOrders> {
        let mut orders = Vec::new();
        for run in self.serial_orders(group) {
            orders.push(self.known_outcome(&run)?.ok().filter(|outcome| outcome.is_complete)?);
        }
        let values = Variation::of(orders.iter().map(|outcome| &**outcome));
        let paths = orders.iter().map(|outcome| outcome.paths(&values)).collect();
        Some(SerialOrders { paths, values })
    }

    /// Stores the serial orders of a group's precedents, where they were unknown and have now run.
    fn complete_precedents(&mut self, group: &Group) {
        let mut precedents = self.precedents.0.remove(&group.together).unwrap_or_default();
        for precedent in &mut precedents {
            if precedent.orders.is_none() && precedent.group.has_schedules_of(group) {
                precedent.orders = self.orders_of(&precedent.group);
            }
        }
        self.precedents.0.insert(group.together.clone(), precedents);
    }

    /// Returns whether a group repeats a precedent. If it does not, it becomes one.
    fn is_repetition(&mut self, group: &Group) -> bool {
        if self.runs.remaining() == 0 {
            return false;
        }
        let Some(orders) = self.orders_of(group) else { return false };
        self.complete_precedents(group);
        let is_repetition = self.precedents.has_paths(group, &orders.paths);
        if !is_repetition {
            self.precedents.add(group, Some(orders));
        }
        is_repetition
    }
}
