//! Enumerates the schedules that can matter, from the profiles of the actors.
//!
//! ```text
//!   A alone     held at each site, so that its own jobs overtake it
//!   A, B        A held before each access that conflicts with B, which then runs to its end
//!               both held before statements that commit by themselves, which then run at once
//!   A, B, C     the same with two others
//!               or A held for B, and again for C before an access that only B has led to
//! ```
//!
//! The first actor runs up to its hold as it did alone, so its sites are exact.

use super::{
    Bench, Case, Participant,
    case::{Interference, State},
    profile::{Footprint, Profile, Site},
};
use crate::{
    checkers::serial::Detour,
    vocabulary::blueprint::{architecture::ComponentKind, schedule::Point},
};
use std::collections::{BTreeMap, BTreeSet};

/// The number of the workload's first requests that later states begin with, at most.
const OPENING_MAX: usize = 6;
/// The number of the requests after an opening that act in its state, besides the chosen actors.
const FOLLOWERS_MAX: usize = 2;

pub(super) type Profiles = BTreeMap<Participant, Profile>;
/// Tells whether a list of actors is to be tried.
type Filter<'a> = dyn Fn(&[Participant]) -> bool + 'a;

/// The schedules that have the same actors, and so the same serial runs.
#[derive(Clone)]
pub(super) struct Group {
    pub(super) state: State,
    pub(super) together: Vec<Participant>,
    /// The likeliest to show a race first.
    pub(super) interferences: Vec<Interference>,
}

impl Group {
    fn new(
        state: &State,
        together: &[Participant],
        interferences: Vec<Interference>,
    ) -> Option<Self> {
        (!interferences.is_empty()).then(|| Self {
            state: state.clone(),
            together: together.to_vec(),
            interferences,
        })
    }

    pub(super) fn has_holds(&self) -> bool {
        self.interferences.iter().any(|interference| !interference.holds.is_empty())
    }

    pub(super) fn is_possible(&self, bench: &Bench<'_>) -> bool {
        !bench.repeats_single_actor(&self.state, &self.together)
    }

    /// Returns whether it differs from another group at most in the actors that run beforehand.
    pub(super) fn has_schedules_of(&self, other: &Self) -> bool {
        self.together == other.together
            && self.interferences == other.interferences
            && self.state.refusing == other.state.refusing
            && self.state.is_pending == other.state.is_pending
    }

    /// Returns the serial run of its actors, in their order.
    pub(super) fn undisturbed(&self) -> Case {
        Case { state: self.state.clone(), together: self.together.clone(), ..Case::default() }
    }

    /// Removes and returns its first cases.
    pub(super) fn take(&mut self, count: usize) -> Vec<Case> {
        let serial = self.undisturbed();
        let taken = self.interferences.drain(..count.min(self.interferences.len()));
        taken.map(|interference| Case { interference, ..serial.clone() }).collect()
    }

    /// Removes the schedules that have only a hold at one of these points, and returns their number.
    pub(super) fn remove_holds(&mut self, points: &[Point]) -> u64 {
        let count = self.interferences.len();
        self.interferences.retain(|it| points.iter().all(|point| *it != hold(&[*point])));
        (count - self.interferences.len()) as u64
    }
}

fn hold(points: &[Point]) -> Interference {
    Interference { holds: points.to_vec(), ..Interference::default() }
}

/// Returns the sites at which a hold lets others change what the next access finds, the likeliest to
/// show a race first. A hold before a client's request has done anything would give a serial order.
fn conflicting_sites<'p>(profile: &'p Profile, others: &Footprint) -> Vec<&'p Site> {
    let mut sites = profile.sites_by_promise(others);
    let first = profile.sites.first().map(|site| site.point);
    sites.retain(|site| {
        let Some(next) = site.next.as_ref().filter(|_| Some(site.point) != first) else {
            return false;
        };
        next.footprint.is_empty() || next.footprint.conflicts_with(others)
    });
    sites
}

/// Returns the groups of lone actors, of actors with their copies, and of the other pairs.
pub(super) fn holds(
    bench: &Bench<'_>,
    state: &State,
    profiles: &Profiles,
    is_wanted: &Filter<'_>,
) -> Vec<Group> {
    let mut groups = Vec::new();
    for (actor, profile) in
        profiles.iter().filter(|(it, profile)| profile.has_jobs() && is_wanted(&[**it]))
    {
        let sites = profile.sites.iter().skip(1).filter(|site| site.next.is_some());
        groups.extend(Group::new(
            state,
            &[*actor],
            sites.map(|site| hold(&[site.point])).collect(),
        ));
    }

    let copies = profiles.keys().filter(|it| bench.can_overlap_itself(**it)).map(|it| [*it, *it]);
    let pairs = profiles.keys().flat_map(|one| profiles.keys().map(move |other| [*one, *other]));
    for pair @ [first, second] in copies.chain(pairs.filter(|[one, other]| one != other)) {
        let [held, other] = pair.map(|actor| &profiles[&actor]);
        if !held.footprint.conflicts_with(&other.footprint) || !is_wanted(&pair) {
            continue;
        }
        // A reader is bound to see the state between a request and its jobs.
        let only_reads =
            !other.footprint.has_writes() && !bench.has_component(ComponentKind::Cache);
        let sites = conflicting_sites(held, &other.footprint)
            .into_iter()
            .filter(|site| !(site.is_of_job && only_reads));
        let mut interferences: Vec<Interference> = sites.map(|site| hold(&[site.point])).collect();
        if first <= second {
            interferences.extend(simultaneous(held, other));
        }
        groups.extend(Group::new(state, &pair, interferences));
    }
    groups.retain(|group| group.is_possible(bench));
    groups
}

/// A statement that commits by itself has no site between its read and its commit, so two of them
/// must start at the same moment to miss each other.
fn simultaneous(first: &Profile, second: &Profile) -> Vec<Interference> {
    let mut interferences = Vec::new();
    for (one, footprint) in autocommits(first) {
        for (other, others_footprint) in autocommits(second) {
            if others_footprint.conflicts_with(footprint) {
                let execution = other.execution + first.executions_of(other.handler);
                interferences.push(hold(&[one, Point { execution, ..other }]));
            }
        }
    }
    interferences
}

/// Lists the points before the statements that commit by themselves, with their footprints.
fn autocommits(profile: &Profile) -> impl Iterator<Item = (Point, &Footprint)> {
    profile.sites.iter().filter_map(|site| {
        let next = site.next.as_ref()?;
        next.is_autocommit.then_some((site.point, &next.footprint))
    })
}

/// Returns a crash after each commit and each external effect of each actor.
pub(super) fn crashes(state: &State, profiles: &Profiles, is_wanted: &Filter<'_>) -> Vec<Group> {
    let mut groups = Vec::new();
    for (actor, profile) in profiles {
        let sites = profile.sites.iter().filter(|site| site.follows_effect && is_wanted(&[*actor]));
        let crashes =
            sites.map(|site| Interference { crash: Some(site.point), ..Interference::default() });
        groups.extend(Group::new(state, &[*actor], crashes.collect()));
    }
    groups
}

/// Lists the triples in which each of the two others conflicts with some actor.
pub(super) fn triples(profiles: &Profiles) -> impl Iterator<Item = Group> {
    let pairs = profiles.keys().flat_map(|one| profiles.keys().map(move |other| [*one, *other]));
    let conflicting = pairs.filter(|[one, other]| conflict(&profiles[one], &profiles[other]));
    conflicting.flat_map(move |[first, second]| {
        profiles.keys().filter_map(move |third| triple(profiles, [first, second, *third]))
    })
}

fn conflict(one: &Profile, other: &Profile) -> bool {
    one.footprint.conflicts_with(&other.footprint)
}

/// Returns the schedules in which the first actor is held for the two others.
fn triple(profiles: &Profiles, together: [Participant; 3]) -> Option<Group> {
    let [held, second, third] = together.map(|actor| &profiles[&actor]);
    if !conflict(third, held) && !conflict(third, second) {
        return None;
    }
    // Two ticks need two instances, which pairs have tried.
    if 1 < together.iter().filter(|actor| matches!(actor, Participant::Tick(_))).count() {
        return None;
    }

    let mut others = second.footprint.clone();
    others.add(&third.footprint);
    let both_write = second.footprint.has_writes() && third.footprint.has_writes();
    let sites =
        conflicting_sites(held, &others).into_iter().filter(|site| !site.is_of_job || both_write);
    Group::new(&State::default(), &together, sites.map(|site| hold(&[site.point])).collect())
}

/// Returns the triples in which a third actor writes a store just before a detour uses it. Each
/// detour is tried from the first case that has it.
pub(super) fn retries(detours: &[(Case, Detour)], profiles: &Profiles) -> Vec<Group> {
    let mut seen = BTreeSet::new();
    let mut groups: Vec<Group> = Vec::new();
    for (case, detour) in detours {
        for (third, profile) in profiles {
            let is_rival = detour.stores.iter().any(|store| profile.footprint.writes_to(*store));
            let is_second_tick =
                matches!(third, Participant::Tick(_)) && case.together.contains(third);
            let key = (detour.point.handler, detour.shape, detour.repetitions, *third);
            if !is_rival || is_second_tick || !seen.insert(key) {
                continue;
            }

            let together = [&case.together[..], &[*third]].concat();
            let interference =
                Interference { late_hold: Some(detour.point), ..case.interference.clone() };
            match groups.iter_mut().find(|it| it.state == case.state && it.together == together) {
                Some(group) => group.interferences.push(interference),
                None => groups.extend(Group::new(&case.state, &together, vec![interference])),
            }
        }
    }
    groups
}

/// Lists the later states, each with the actors that may act differently in it: after each actor,
/// before its delayed jobs, after what a failing request probably needs, after the workload's first requests, with each
/// refusal of a provider, and one step from each limit that the workload reaches.
pub(super) fn later_states(
    bench: &Bench<'_>,
    participants: &[Participant],
    initial: &Profiles,
) -> Vec<(State, Participant)> {
    // A small budget examines only the first.
    let mut jobs = limit_states(bench);
    for (actor, profile) in
        initial.iter().filter(|(_, profile)| profile.has_worked && profile.footprint.has_writes())
    {
        let state = State::after(vec![*actor]);
        for (other, _) in
            initial.iter().filter(|(_, it)| it.footprint.conflicts_with(&profile.footprint))
        {
            jobs.push((state.clone(), *other));
            if profile.has_delayed_jobs {
                jobs.push((State { is_pending: true, ..state.clone() }, *other));
            }
        }
    }

    let mut add_all = |state: State, further: &[Participant]| {
        jobs.extend(participants.iter().chain(further).map(|actor| (state.clone(), *actor)));
    };
    for (actor, _) in initial.iter().filter(|(_, profile)| !profile.has_worked) {
        if let Participant::Request(index) = *actor {
            add_all(State::after(bench.sample.preparation(index)), &[]);
        }
    }
    // The states after a single request come from the profiles, above.
    for length in 2..=OPENING_MAX.min(bench.sample.len()) {
        let request = |index| Participant::Request(bench.sample.first_like(index));
        let next: Vec<Participant> =
            (length..bench.sample.len()).take(FOLLOWERS_MAX).map(request).collect();
        add_all(State::after((0..length).map(request).collect()), &next);
    }

    for operation in bench.system().race.operations.iter().filter(|operation| operation.may_refuse)
    {
        let callers =
            initial.iter().filter(|(_, profile)| profile.footprint.writes_to(operation.name));
        let state = State { refusing: Some(operation.name), ..State::default() };
        jobs.extend(callers.map(|(actor, _)| (state.clone(), *actor)));
    }

    let mut seen = BTreeSet::new();
    jobs.retain(|job @ (state, actor)| {
        *state != State::default()
            && !bench.repeats_single_actor(state, &[*actor])
            && seen.insert(job.clone())
    });
    jobs
}

/// Lists the states that are one step from a limit, each with the request that takes that step.
pub(super) fn limit_states(bench: &Bench<'_>) -> Vec<(State, Participant)> {
    let request = |index| Participant::Request(bench.sample.first_like(index));
    let lasts = bench.sample.last_before_limits().into_iter();
    lasts.map(|last| (State::after((0..last).map(request).collect()), request(last))).collect()
}
