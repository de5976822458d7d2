//! Measures the scale of a scenario on a fault-free run.
//!
//! ```text
//!   no faults, no loss, no omitted steps, seed 0 ──▶ busy time · event counts ──round──▶ Profile
//! ```
//!
//! Omitting a step or removing a fault therefore never changes the faults that a seed draws.

use super::ChaosSettings;
use crate::{
    engine::{
        faults::{
            Swarm, TriggerEvent,
            chaos::{Profile, TriggerType},
        },
        network::{Link, latency::LatencyModel},
        observe::{counters::Counters, trace::Recording},
    },
    scenario::{plan::Plan, prelude::*},
};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

/// The results of a fault-free run.
pub(super) struct Measurement {
    pub(super) profile: Profile,
    /// The rounded number of messages.
    pub(super) messages: u64,
    pub(super) counters: Counters,
    /// The lifetimes of a program's leases.
    pub(super) expiries: Vec<Duration>,
    pub(super) history: Vec<HistoryEntry>,
}

/// Measures a plan. `setup` has a quiet tail.
pub(super) fn measure(plan: &Plan, setup: &RunSetup, settings: &ChaosSettings) -> Measurement {
    let heal_at = setup.heal_at.expect("chaos adds a quiet tail");
    let of_checks = || plan.checkers().iter().filter_map(|checker| checker.faults_end()).min();
    let until = settings.until.map(|until| Time::ZERO + until).or_else(of_checks);
    let until = until.map_or(heal_at, |until| until.min(heal_at));
    let mut simulation = plan.configured.simulation(Arc::new(fault_free(setup, until)));
    // A panic in the protocol is reported by the real run, not during loading.
    let progress_at = catch_unwind(AssertUnwindSafe(|| {
        simulation.reset(Seed(0), Recording::HashOnly);
        simulation.run(&mut ()).progress_at
    }));
    let last_request = simulation.history().last().map_or(Time::ZERO, |entry| entry.invoked_at);
    let busy_until = progress_at.unwrap_or(until).max(last_request).as_nanos();
    let busy_until = Time::from_nanos(busy_until.max(1).next_power_of_two()).min(until);
    let counters = simulation.counters();
    let catalog = &plan.catalog;
    let longest = settings.outage_max.unwrap_or(until.saturating_since(Time::ZERO) / 2);
    let longest = longest.max(Duration::from_nanos(1));
    let latency = setup.link.latency.sample(u64::MAX / 2).max(Duration::from_micros(1));
    let shortest = Duration::from_nanos(latency.as_nanos().next_power_of_two() / 2).min(longest);
    let triggers = trigger_types(counters, catalog);
    let forces = triggers.iter().filter(|it| it.event == TriggerEvent::Force).map(|it| it.count);
    let nodes_of = |role| catalog.nodes_of(role).unwrap_or_default();
    let profile = Profile {
        busy_until,
        until,
        outages: (shortest, longest),
        // Like adversarial latencies, a late message leaves most of the quiet tail to react to it.
        delay_max: (setup.end.saturating_since(heal_at) / 4).clamp(shortest, longest),
        handlers: rounded(counters.events),
        forces: rounded(forces.sum::<u64>() + counters.disk.syncs),
        succeeded: counters.operations.ok,
        roles: catalog.roles.iter().copied().map(nodes_of).collect(),
        endpoints: catalog.nodes.len() + usize::from(setup.workload.clients()),
        nodes: catalog.nodes.len() as u16,
        triggers,
    };
    let messages = rounded(counters.messages_sent());
    let history = simulation.history().to_vec();
    let expiries = simulation.record().expiries.clone();
    Measurement { profile, messages, counters: counters.clone(), expiries, history }
}

/// Returns the setup of the measured run, which ends at `until`.
fn fault_free(setup: &RunSetup, until: Time) -> RunSetup {
    let never = Probability::NEVER;
    let reliable = |link: &Link| Link {
        loss: never,
        duplication: never,
        corruption: never,
        replay: never,
        ..link.clone()
    };
    RunSetup {
        link: reliable(&setup.link),
        client_link: reliable(&setup.client_link),
        links: setup.links.iter().map(|(ends, link)| (*ends, reliable(link))).collect(),
        rules: Vec::new(),
        swarm: Swarm::Off,
        weather: LatencyModel::Measured,
        ablated: 0,
        heal_at: None,
        end: until,
        ..setup.clone()
    }
}

fn rounded(count: u64) -> u64 {
    if count == 0 { 0 } else { count.next_power_of_two() }
}

/// Lists every step, and the sends and forces of every type.
fn trigger_types(counters: &Counters, catalog: &Catalog) -> Vec<TriggerType> {
    let by_role = |event, label: usize, count_of: &dyn Fn(usize) -> u64| {
        let count = rounded((0..catalog.roles.len()).map(count_of).sum());
        TriggerType { event, label: label as u16, count }
    };
    let sends = (0..catalog.messages.names().len()).map(|label| {
        by_role(TriggerEvent::Send, label, &|role| counters.messages_of(role, label).sent)
    });
    let forces = (0..catalog.records.names().len()).map(|label| {
        by_role(TriggerEvent::Force, label, &|role| counters.records_of(role, label).forced)
    });
    let steps = (0..).zip(&counters.steps).map(|(label, count)| TriggerType {
        event: TriggerEvent::Step,
        label,
        count: rounded(*count),
    });
    let mut types: Vec<TriggerType> = sends.chain(forces).collect();
    let used = types.iter().filter(|it| it.count > 0).map(|it| group_of(it, catalog));
    let used: Vec<usize> = used.chain([0]).collect();
    types.retain(|it| used.contains(&group_of(it, catalog)));
    types.into_iter().chain(steps).collect()
}

/// Returns the index of a send's or a force's type in the protocol's `type_groups`.
fn group_of(trigger: &TriggerType, catalog: &Catalog) -> usize {
    let (labels, column) = match trigger.event {
        TriggerEvent::Send => (catalog.messages.names(), 0),
        _ => (catalog.records.names(), 1),
    };
    let ends_earlier = |group: &&[&str; 2]| {
        let last = labels.iter().rposition(|name| name.split('.').next() == Some(group[column]));
        last.expect("a group ends with a declared type") < usize::from(trigger.label)
    };
    catalog
        .fault_hints()
        .into_iter()
        .flat_map(|hints| hints.type_groups)
        .filter(ends_earlier)
        .count()
}
