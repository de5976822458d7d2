//! Adversarial latency models (`Weather`) produce rare event orders and change nothing else.
//!
//! They reorder messages, end with the healing, and leave all other draws unchanged. Two-phase commit
//! survives each of them.

use crate::amount::{amount, seed_range};
use splitbrain::{
    base::{
        ids::Seed,
        text::source::EditedText,
        time::{Duration, Time},
    },
    checkers::Verdict,
    engine::observe::trace::{Recording, TraceEntry, TraceKind},
    scenario::{
        load::{edit, load},
        plan::Plan,
        registry::Registry,
    },
};
use std::collections::BTreeMap;

const SWARM: &str = "two_phase_commit/swarm.ron";
const PARTICIPANT_CRASH: &str = "two_phase_commit/participant_crashes_prepared.ron";
const LATENCY_MODELS: [&str; 6] = ["Measured", "Walk", "Pos", "Pct(3)", "Swizzle", "Mixed"];

/// Loads a file from `scenarios`, overriding each setting in `sets`, given as a path and a value.
fn plan(file: &str, sets: &[(&str, &str)]) -> Plan {
    let path = format!("{}/scenarios/{file}", env!("CARGO_MANIFEST_DIR"));
    let mut text = std::fs::read_to_string(path).expect("the file is readable");
    if sets.iter().any(|(path, _)| *path == "weather") {
        text = text.replace("    checks:", "    weather: Measured,\n    checks:");
    }
    let sets: Vec<(String, String)> =
        sets.iter().map(|&(path, value)| (path.to_owned(), value.to_owned())).collect();
    let edited: EditedText = edit(&text, &sets).expect("the paths exist");
    load(&Registry::built_in(), "weather", &edited).unwrap_or_else(|e| panic!("{:?}", e.mistakes))
}

/// A message's endpoints and content, its send time and its latency.
type Transit = (String, Time, Duration);

/// Runs a seed under the latency model `weather`, with no faults and instant fsyncs. Returns the
/// description, send time and latency of each delivered message, in send order.
fn message_transits(weather: &str, seed: u64) -> Vec<Transit> {
    let at_once = "(force: Fixed(\"0ns\"))";
    let plan =
        plan(PARTICIPANT_CRASH, &[("weather", weather), ("disk", at_once), ("faults", "[]")]);
    let entries = plan.runner().run(Seed(seed), Recording::Full).entries;
    let name = |entry: &TraceEntry| format!("{:?} to {:?}: {}", entry.who, entry.peer, entry.text);
    let sends = entries.iter().filter(|entry| entry.kind == TraceKind::Send);
    let sends: BTreeMap<_, _> = sends.map(|entry| (entry.event, (entry.at, name(entry)))).collect();
    let arrivals = entries.iter().filter(|entry| entry.kind == TraceKind::Deliver);
    let transit = |entry: &TraceEntry| {
        let (sent, message) = sends.get(&entry.cause)?;
        Some((message.clone(), *sent, entry.at - *sent))
    };
    let mut transits: Vec<Transit> = arrivals.filter_map(transit).collect();
    transits.sort_by_key(|transit| transit.1);
    transits
}

/// Returns the latency of the first copy of each distinct message.
fn first_latencies(transits: &[Transit]) -> BTreeMap<&str, Duration> {
    let mut firsts = BTreeMap::new();
    for (message, _, latency) in transits {
        firsts.entry(message.as_str()).or_insert(*latency);
    }
    firsts
}

#[test]
fn the_default_latency_model_is_mixed_for_swarms_and_measured_otherwise() {
    let hash = |plan: &Plan| plan.runner().judge(Seed(5)).0;
    assert_eq!(hash(&plan(SWARM, &[])), hash(&plan(SWARM, &[("weather", "Mixed")])));
    assert_eq!(
        hash(&plan(PARTICIPANT_CRASH, &[])),
        hash(&plan(PARTICIPANT_CRASH, &[("weather", "Measured")]))
    );
}

#[test]
#[ignore = "slow"]
fn the_mixed_latency_model_picks_one_model_per_seed_in_the_expected_ratio() {
    let hashes = |weather: &str| {
        let plan = plan(SWARM, &[("weather", weather)]);
        let mut runner = plan.runner();
        (1..=400).map(|seed| runner.judge(Seed(seed)).0).collect::<Vec<_>>()
    };
    let mixed = hashes("Mixed");
    let alike = |weather| mixed.iter().zip(hashes(weather)).filter(|(a, b)| **a == *b).count();
    let (pos, measured, swizzle) = (alike("Pos"), alike("Measured"), alike("Swizzle"));
    // If no message was delayed and no link clogged in time, Pct and Swizzle equal Measured.
    assert!(
        (130..=190).contains(&pos),
        "130 to 190 of 400 seeds must use `Pos` latencies, got {pos}"
    );
    assert!(
        (60..=150).contains(&measured),
        "60 to 150 of 400 seeds must use `Measured` latencies, got {measured}"
    );
    assert!(
        (60..=150).contains(&swizzle),
        "60 to 150 of 400 seeds must use `Swizzle` latencies, got {swizzle}"
    );
}

#[test]
#[ignore = "slow"]
fn the_pct_latency_model_delays_about_two_messages_per_run_and_no_others() {
    let (mut late, mut same) = (0, 0);
    for seed in 1..=40 {
        let (measured, pct) =
            (message_transits("Measured", seed), message_transits("Pct(3)", seed));
        late += pct.iter().filter(|(_, _, span)| *span > Duration::from_millis(3)).count();
        let measured = first_latencies(&measured);
        for (what, span) in first_latencies(&pct) {
            if let Some(usual) = measured.get(what).filter(|_| span <= Duration::from_millis(3)) {
                assert_eq!(*usual, span, "seed {seed}: {what}");
                same += 1;
            }
        }
    }
    assert!(
        (50..=120).contains(&late),
        "expected about two delayed messages in each of 40 runs, got {late} in total"
    );
    assert!(same > 40 * 100, "only {same} messages are in both runs");
}

#[test]
fn pos_model_latencies_vary_by_orders_of_magnitude_until_faults_end() {
    let actual = message_transits("Pos", 3);
    let healed = Time::from_secs(4);
    let before = || actual.iter().filter(|(_, sent, _)| *sent < healed);
    assert!(before().any(|(_, _, span)| *span < Duration::from_micros(300)));
    assert!(before().any(|(_, _, span)| *span > Duration::from_millis(200)));
    let cap = Duration::from_millis(500);
    assert!(actual.iter().all(|(_, _, span)| *span <= cap), "no latency exceeds the cap");
    let after = actual.iter().filter(|(_, sent, _)| healed <= *sent);
    for (what, _, span) in after {
        assert!((Duration::from_millis(1)..=Duration::from_millis(3)).contains(span), "{what}");
    }
}

#[test]
#[ignore = "slow"]
fn the_swizzle_latency_model_buffers_messages_and_releases_them_together() {
    let held = (1..=40).filter(|&seed| {
        let mut at_once: BTreeMap<Time, u32> = BTreeMap::new();
        for (_, sent, span) in message_transits("Swizzle", seed) {
            if Duration::from_millis(3) < span {
                *at_once.entry(sent + span).or_default() += 1;
            }
        }
        at_once.values().any(|count| *count > 1)
    });
    let held = held.count();
    assert!(held > 15, "links held messages back in only {held} of 40 seeds");
}

#[test]
#[ignore = "slow"]
fn two_phase_commit_passes_its_checks_under_every_latency_model() {
    let seeds = amount(30, 300);
    for weather in LATENCY_MODELS {
        let plan = plan(SWARM, &[("weather", weather)]);
        let mut runner = plan.runner();
        for seed in seed_range(seeds) {
            let (_, results) = runner.judge(Seed(seed));
            let broken = results.iter().find(|j| matches!(j.verdict, Verdict::Violated(_)));
            assert!(broken.is_none(), "{weather}, seed {seed}: {broken:?}");
        }
    }
}

/// No fault, no loss, only latencies of 1 to 3 ms.
const FAULT_FREE: [(&str, &str); 2] =
    [("network", r#"(latency: Uniform("1ms", "3ms"))"#), ("faults", "[]")];

#[test]
#[ignore = "slow"]
fn mixed_latency_models_find_bugs_that_measured_latencies_miss() {
    for step in ["StayInDoubt", "WaitToAnswer", "AwaitEveryAck"] {
        let fails = |weather: &str| {
            let ablate = format!("[\"{step}\"]");
            let plan = plan(
                SWARM,
                &[&[("weather", weather), ("ablate", ablate.as_str())], &FAULT_FREE[..]].concat(),
            );
            let mut runner = plan.runner();
            let mut violated = |seed| {
                let results = runner.judge(Seed(seed)).1;
                results.iter().any(|j| matches!(j.verdict, Verdict::Violated(_)))
            };
            (1..=100).filter(|seed| violated(*seed)).count()
        };
        assert_eq!(fails("Measured"), 0, "{step}");
        let mixed = fails("Mixed");
        assert!(mixed >= 20, "omitting {step} causes a violation in only {mixed} of 100 seeds");
    }
}
