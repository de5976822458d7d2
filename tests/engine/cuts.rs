//! A crash can occur between any two effects: a small run reaches every crash point of every
//! handler.
//!
//! ```text
//!   fault-free run ──▶ each handler's effects in order      required: (handler, k) for every k
//!   crashing seeds ──▶ where each crash fell ──────────────▶ reached
//! ```
//!
//! A handler is identified by its role and its event; the continuation after an fsync counts as a
//! separate handler, started by the disk. Timers and step marks change no durable state, so two
//! crash points that differ only by one of those count as one.

use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::observe::trace::{Recording, TraceEntry, TraceKind},
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
};
use std::collections::{BTreeMap, BTreeSet};

/// The role and the handled event.
type Handler = (String, String);

/// Loads a two-phase commit scenario with one transfer and the given faults.
fn plan(faults: &str) -> Plan {
    let text = format!(
        r#"Scenario(
            title: "one transaction",
            protocol: TwoPhaseCommit(participants: 2, presume: Commit),
            network: (latency: Fixed("10ms")),
            workload: Requests([(at: "0ms", ask: Transfer(from: 0, to: 1, amount: 5))]),
            faults: [{faults}],
            checks: [AtomicCommit, Durability, Conservation],
            run: (for: "3s", quiet_tail: "2s"),
        )"#
    );
    load(&Registry::built_in(), "cuts", &EditedText::new(text)).expect("the scenario is valid")
}

/// Returns whether a trace entry is a side effect of a handler: a send, a disk write or a reply.
fn is_effect(entry: &TraceEntry) -> bool {
    matches!(entry.kind, TraceKind::Send | TraceKind::Force | TraceKind::Write | TraceKind::Reply)
}

/// Identifies the handler that processes `event`, by the node's role and the message or timer name.
fn handler(run: &Run, event: &TraceEntry) -> Handler {
    let catalog = &run.catalog;
    let role = catalog.roles[usize::from(catalog.role_of[usize::from(event.who.0)])];
    let what = match event.kind {
        TraceKind::Deliver if event.label == u16::MAX => "request".to_owned(),
        TraceKind::Deliver => catalog.messages.name(event.label).to_owned(),
        TraceKind::Timer => catalog.timers.name(event.label).to_owned(),
        TraceKind::Durable => {
            let begun = run.entries.iter().find(|entry| entry.event == event.cause);
            format!(
                "{} after its force",
                handler(run, begun.expect("the trace has the event that started the fsync")).1
            )
        }
        other => format!("{other:?}"),
    };
    (role.to_owned(), what)
}

/// Returns the largest number of side effects of each handler in a run, and each crash as a handler
/// and the number of side effects that it had completed.
fn effect_counts_and_crash_points(
    run: &Run,
) -> (BTreeMap<Handler, usize>, BTreeSet<(Handler, usize)>) {
    let mut effects = BTreeMap::new();
    let mut crash_points = BTreeSet::new();
    for event in run.entries.iter().filter(|entry| !is_effect(entry)) {
        let begun = matches!(
            event.kind,
            TraceKind::Deliver | TraceKind::Timer | TraceKind::Durable | TraceKind::Boot
        );
        if !begun {
            continue;
        }
        let caused = run.entries.iter().filter(|entry| entry.cause == event.event);
        let done =
            caused.clone().filter(|entry| is_effect(entry) && entry.who == event.who).count();
        if caused.clone().any(|entry| entry.kind == TraceKind::Crash && entry.who == event.who) {
            crash_points.insert((handler(run, event), done));
        } else {
            let most = effects.entry(handler(run, event)).or_insert(0);
            *most = done.max(*most);
        }
    }
    (effects, crash_points)
}

#[test]
fn random_crashes_reach_every_crash_point_of_two_phase_commit() {
    let calm = plan("").runner().run(Seed(1), Recording::Full);
    let required: BTreeSet<(Handler, usize)> = effect_counts_and_crash_points(&calm)
        .0
        .into_iter()
        .flat_map(|(handler, effects)| (0..effects).map(move |k| (handler.clone(), k)))
        .collect();
    assert!(required.len() >= 8, "a commit must have at least 8 crash points: {required:?}");
    let crashing = plan(
        r#"(id: "cut", when: EachEffect(chance: "10%"), do: Crash(node: Actor, down: "20ms"))"#,
    );
    let mut runner = crashing.runner();
    let mut reached = BTreeSet::new();
    for seed in 1..=400 {
        let run = runner.run(Seed(seed), Recording::Full);
        reached.extend(effect_counts_and_crash_points(&run).1);
    }
    let missed: Vec<_> = required.difference(&reached).collect();
    assert!(missed.is_empty(), "no seed crashed at these points: {missed:?}");
}
