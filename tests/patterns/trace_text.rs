//! Traces of shipped scenarios print messages, records, timers and node states in readable form.
//!
//! ```text
//!   every scenario of a pattern ──first events──▶ no field dump, packed number or node index
//! ```

use crate::repository::{Shipped, shipped_where};
use splitbrain::{
    base::ids::{NodeId, Seed},
    engine::observe::trace::{Recording, TraceKind},
    scenario::plan::Plan,
};
use std::collections::BTreeMap;

/// The folders that belong to no pattern.
const OTHER_FOLDERS: [&str; 2] = ["presets", "rules"];

/// Returns any internal formatting that leaked into a trace message, such as `Debug` syntax or a
/// raw node index.
fn unreadable_part<'t>(text: &'t str, nodes: &[String]) -> Option<&'t str> {
    let is_index = |word: &&str| {
        word.strip_prefix('n').is_some_and(|index| index.parse::<u16>().is_ok())
            && !nodes.iter().any(|node| node == word)
    };
    let syntax = [" { ", "Some(", "Time(", "\u{e000}", "\u{e001}"];
    syntax.into_iter().find(|syntax| text.contains(syntax)).or_else(|| words(text).find(is_index))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|char: char| !char.is_alphanumeric())
}

/// Finds a number so large that it is probably a bit-packed id printed without decoding.
fn packed_number_in<'t>(text: &'t str, plan: &Plan) -> Option<&'t str> {
    // A system's saga ids are 64-bit hashes, and its packed ids are far smaller.
    let end = if plan.text.contains("System(") { 1 << 52 } else { u64::MAX };
    let is_packed = |word: &str| word.parse().is_ok_and(|number| (1 << 30..=end).contains(&number));
    let previous = std::iter::once("").chain(words(text));
    let mut pairs = previous.zip(words(text));
    pairs.find(|(label, word)| *label != "checksum" && is_packed(word)).map(|(_, word)| word)
}

/// Runs seed 1 for up to `events` events, and adds to `found` each trace message or node state that
/// leaks internal formatting. Keeps one example per leading word.
fn collect_unreadable(plan: &Plan, name: &str, events: u64, found: &mut BTreeMap<String, String>) {
    let nodes = &plan.catalog.nodes;
    let mut world = plan.configured.simulation(plan.setup.clone());
    world.reset(Seed(1), Recording::Full);
    while world.counters().events < events && world.step() {}
    let mut add = |text: &str, leak: Option<&str>| {
        if let Some(leak) = leak {
            let key = words(text).next().unwrap_or_default().to_owned();
            found.entry(key).or_insert_with(|| format!("{name}: `{leak}` in {text}"));
        }
    };
    for entry in world.entries() {
        use TraceKind::{Force, Send, Timer, Write};
        if matches!(entry.kind, Send | Write | Force | Timer) {
            let text = &entry.text;
            add(text, unreadable_part(text, nodes).or_else(|| packed_number_in(text, plan)));
        }
    }
    for node in 0..nodes.len() {
        for (field, value) in
            world.look(NodeId(u16::try_from(node).expect("the node id fits in a u16"))).state
        {
            let text = format!("{field}: {value}");
            add(&text, unreadable_part(&text, nodes).or_else(|| packed_number_in(&text, plan)));
        }
    }
}

#[test]
#[ignore = "slow"]
fn traces_of_shipped_scenarios_contain_no_debug_output_or_raw_internal_numbers() {
    let (mut found, mut scenarios) = (BTreeMap::new(), 0);
    for scenario in shipped_where(|it| !OTHER_FOLDERS.contains(&it.folder())) {
        let events = if scenario.name.contains("swarm") { 3000 } else { 600 };
        collect_unreadable(&scenario.plan(), &scenario.name, events, &mut found);
        scenarios += 1;
    }
    assert!(scenarios > 400, "only {scenarios} scenarios were found");
    assert!(found.is_empty(), "{}", found.into_values().collect::<Vec<_>>().join("\n"));
}

/// Runs the first 600 events of a scenario, and returns its trace and its nodes' state as text.
fn trace_and_state_text(name: &str) -> String {
    let plan = Shipped::named(name).plan();
    let mut world = plan.configured.simulation(plan.setup.clone());
    world.reset(Seed(1), Recording::Full);
    while world.counters().events < 600 && world.step() {}
    let mut texts: Vec<String> = world.entries().iter().map(|entry| entry.text.clone()).collect();
    for (node, _) in (0..).zip(&plan.catalog.nodes) {
        texts.extend(world.look(NodeId(node)).state.into_iter().map(|(_, value)| value));
    }
    texts.join("\n")
}

#[test]
fn cdc_sequence_numbers_print_as_commit_and_chunk() {
    let text = trace_and_state_text("cdc/small_table");
    assert!(text.contains("sequence 2.0 after 1.1"), "{text}");
    assert!(["65537", "131072", "196608"].iter().all(|packed| !text.contains(packed)), "{text}");
}

#[test]
fn a_polling_cursor_is_not_split_into_commit_and_chunk() {
    let text = trace_and_state_text("cdc/polling_misses_late_commits");
    assert!(text.contains("sequence 2741291 after 0"), "{text}");
}

#[test]
fn a_printed_saga_plan_lists_the_predecessors_of_each_step() {
    let text = trace_and_state_text("saga_choreography/textbook_subscription_table");
    assert!(text.contains("Pivot after steps [2], Retriable after steps [3]]"), "{text}");
}

#[test]
fn choreography_topics_print_as_the_events_that_they_carry() {
    let text = trace_and_state_text("saga_choreography/textbook_subscription_table");
    assert!(text.contains("topic Did(step 0)") && text.contains("topic Failed(step 2)"), "{text}");
    let mut names = text.split("topic ").skip(1);
    assert_eq!(names.find(|name| name.starts_with(|char: char| char.is_ascii_digit())), None);
}
