//! The nodes' cards: their roles against the recorded state, and what they show of known failures.
//!
//! ```text
//!   shipped scenario ──step──▶ card's role ══ role in the state that `replay` prints
//!   scenario, time ──cards──▶ badges and cells
//! ```

use super::{Server, requests::array, string};
use crate::amount::amount;
use serde_json::{Value, json};
use splitbrain::{
    base::{
        ids::{NodeId, Seed},
        text::source::EditedText,
    },
    engine::observe::{inspect::NodeView, trace::Recording},
    scenario::{load::load, plan::Plan, registry::Registry},
};
use std::collections::BTreeSet;

const MILLISECOND: u64 = 1_000_000;

/// Returns the name and the protocol of every shipped scenario.
fn shipped(server: &Server) -> Vec<(String, String)> {
    let list = server.call(json!({ "type": "list" }));
    let entry = |one: &Value| (string(&one["name"]), string(&one["protocol"]));
    array(&list["scenarios"]).iter().map(entry).collect()
}

fn plan(server: &Server, name: &str) -> Plan {
    let plan = load(&Registry::built_in(), "cards", &EditedText::new(server.open(name)));
    plan.unwrap_or_else(|error| panic!("{name}: {:?}", error.mistakes))
}

/// Derives the role of a running node from the text of its state.
fn recorded_role(protocol: &str, node: &str, view: &NodeView) -> Option<&'static str> {
    let field = |name: &str| &view.state.iter().find(|(field, _)| field == name).unwrap().1;
    let variant = || field("role").split('(').next().unwrap();
    Some(match protocol {
        "TwoPhaseCommit" => return (field("in_doubt") != "{}").then_some("in doubt"),
        "RetryStorm" if node != "server" => return None,
        "RetryStorm" if field("").contains("deadline") => "busy",
        "RetryStorm" => "idle",
        "PrimaryReplica" if node.starts_with('m') => "monitor",
        _ => match (protocol, variant()) {
            ("Raft", "Leader") => "leader",
            ("Raft", "Follower") => "follower",
            ("Raft", "PreCandidate") => "pre-candidate",
            (_, "Candidate") => "candidate",
            (_, "Leader" | "Primary") => "primary",
            (_, "Follower") => "replica",
            (_, "AwaitingLease") => "awaiting lease",
            (_, "Standby") => "standby",
            (_, "Promoted") => "promoted",
            (_, "Deposed") => "deposed",
            (_, "Undoing") => "undoing",
            (_, "RecoveryFailed") => "recovery failed",
            unknown => panic!("{unknown:?}"),
        },
    })
}

#[test]
#[ignore = "slow"]
fn the_role_on_each_node_card_matches_the_node_state_after_every_event() {
    let server = Server::start(&[]);
    let protocols = ["Raft", "PrimaryReplica", "Wal", "TwoPhaseCommit", "RetryStorm"];
    let mut seen = BTreeSet::new();
    for (name, protocol) in shipped(&server) {
        if !protocols.contains(&protocol.as_str()) {
            continue;
        }
        let plan = plan(&server, &name);
        let mut simulation = plan.configured.simulation(plan.setup.clone());
        simulation.reset(Seed(1), Recording::Full);
        let mut checked = 0;
        for _ in 0..amount(40, 2_000) {
            let entries = &simulation.entries()[checked..];
            let actors: BTreeSet<u16> = entries.iter().map(|entry| entry.who.0).collect();
            checked += entries.len();
            for (node, id) in plan.catalog.nodes.iter().zip(0..) {
                if !actors.contains(&id) {
                    continue;
                }
                let view = simulation.glance(NodeId(id));
                let card = simulation.card(NodeId(id)).unwrap();
                if view.state.is_empty() {
                    continue; // The node is down.
                }
                let role = recorded_role(&protocol, node, &view);
                let shown = card.role_name().map(|role| role.replace("overloaded", "busy"));
                assert_eq!(shown.as_deref(), role, "{name}: {node} after event {checked}");
                seen.extend(role);
            }
            if !simulation.step() {
                break;
            }
        }
    }
    let roles = ["leader", "candidate", "follower", "primary", "replica", "standby", "in doubt"];
    assert!(roles.iter().chain(&["busy", "idle"]).all(|role| seen.contains(role)), "{seen:?}");
}

#[test]
#[ignore = "slow"]
fn node_cards_contain_no_rust_debug_syntax_for_any_protocol() {
    let server = Server::start(&[]);
    let mut scenarios = shipped(&server);
    let is_one_per_protocol = amount(true, false);
    if is_one_per_protocol {
        let mut protocols = BTreeSet::new();
        scenarios.retain(|(_, protocol)| protocols.insert(protocol.clone()));
    }
    for (name, protocol) in scenarios.iter().filter(|(_, protocol)| protocol != "Process") {
        let request = json!({ "type": "cards", "text": server.open(name), "event": 600 });
        let response = server.call(request);
        let (_clients, nodes) = array(&response["cards"]).split_last().unwrap();
        assert_eq!(nodes.len(), plan(&server, name).catalog.nodes.len(), "{name}");
        for field in nodes.iter().flat_map(|card| array(&card["fields"])) {
            let text = format!("{} {}", string(&field[0]), string(&field[1]));
            let has_syntax = ["{", "[", "Some(", "None"].iter().any(|part| text.contains(part));
            assert!(protocol == "System" || !has_syntax, "{name}: {text}");
        }
    }
}

/// Returns the cards after the last event up to a time.
fn cards_at(server: &Server, text: &str, seed: &str, millisecond: u64) -> Value {
    let run = server.call(json!({ "type": "run", "text": text, "seed": seed }))["run"].take();
    let (mut now, events) = (0, &run["page"]["events"]);
    let happened = array(&events["at"]).iter().take_while(|gap| {
        now += gap.as_u64().unwrap();
        now <= millisecond * MILLISECOND
    });
    let event = events["first"].as_u64().unwrap() + happened.count() as u64 - 1;
    let steps = run["failure"]["steps"].as_array().into_iter().flatten();
    let told: Vec<u64> = steps.filter_map(|step| step["request"].as_u64()).collect();
    let request =
        json!({ "type": "cards", "text": text, "seed": seed, "event": event, "requests": told });
    server.call(request)["cards"].take()
}

#[test]
fn a_run_includes_the_cards_of_a_time_on_request() {
    let server = Server::start(&[]);
    let text = server.open("raft/deposed_leader_reads");
    assert_eq!(server.run(&text)["cards"], Value::Null);
    for millisecond in [0, 230] {
        let request = json!({ "type": "run", "text": text, "cards_at": millisecond * MILLISECOND });
        let response = server.call(request);
        assert_eq!(response["run"]["cards"]["cards"], cards_at(&server, &text, "1", millisecond));
    }
}

fn texts(items: &Value) -> Vec<String> {
    array(items).iter().map(|item| string(&item["text"])).collect()
}

#[test]
fn cards_show_both_the_deposed_and_the_new_raft_leader_as_leaders() {
    let server = Server::start(&[]);
    let cards = cards_at(&server, &server.open("raft/deposed_leader_reads"), "1", 230);
    let summary = |node: usize| {
        format!("{} {}", string(&cards[node]["role"]["text"]), texts(&cards[node]["badges"])[0])
    };
    assert_eq!([0, 1, 2].map(summary), ["leader term 1", "leader term 2", "follower term 2"]);
}

#[test]
fn the_card_of_a_crashed_leader_keeps_its_committed_entries() {
    let server = Server::start(&[]);
    let cards = cards_at(&server, &server.open("raft/leader_crashes"), "1", 100);
    assert_eq!(cards[0]["strips"][0]["cells"][0]["is_tentative"], false, "{}", cards[0]);
}

#[test]
fn cards_of_a_blocked_commit_show_prepared_participants_and_no_decision() {
    let server = Server::start(&[]);
    let text = server.open("two_phase_commit/coordinator_dies_in_the_window");
    let cards = cards_at(&server, &text, "1", 450);
    let state = |node: usize| {
        let mut cells = array(&cards[node]["strips"][0]["cells"]).iter();
        cells.find(|cell| cell["caption"] == "t15").map(|cell| string(&cell["text"]))
    };
    assert_eq!(state(0), None);
    assert!((1..=3).all(|node| state(node).as_deref() == Some("prepared")), "{cards}");
    assert_eq!(texts(&cards[1]["strips"][1]["cells"]), ["by t15", "by t15"]);
}

#[test]
#[ignore = "slow"]
fn the_wal_card_shows_a_torn_write_until_recovery() {
    let server = Server::start(&[]);
    let text = server.open("wal/a_torn_tail_is_cut");
    let crashed = &cards_at(&server, &text, "5", 65)[0];
    assert!(texts(&crashed["badges"])[0].starts_with("torn write"), "{crashed}");
    let cells = texts(&crashed["strips"][0]["cells"]);
    assert!(cells.ends_with(&["lost", "intact"].map(str::to_owned)), "{cells:?}");
    let recovered = &cards_at(&server, &text, "5", 90)[0];
    assert!(!texts(&recovered["strips"][0]["cells"]).contains(&"lost".to_owned()));
}

#[test]
fn quorum_cards_show_a_stale_read_and_the_newer_replica_value() {
    let server = Server::start(&[]);
    let cards = cards_at(&server, &server.open("quorum/wiped_disk_breaks_intersection"), "1", 850);
    let values = [0, 1, 2].map(|node| texts(&cards[node]["strips"][0]["cells"]).concat());
    assert_eq!(values, ["k0=1", "k0=2", "k0=1"]);
    assert_eq!(cards[5]["fields"][2], json!(["read key 0", "returned 1"]));
}

#[test]
#[ignore = "slow"]
fn saga_cards_show_the_failed_step_and_the_compensations() {
    let server = Server::start(&[]);
    let at_end = |name| cards_at(&server, &server.open(name), "1", 3_000);
    let last = |strip: &Value| texts(&strip["cells"]).pop().unwrap();
    let strips = &at_end("saga_orchestration/backward_recovery")[0]["strips"];
    assert_eq!(last(&strips[0]), "compensated");
    assert_eq!(texts(&strips[1]["cells"]), ["undone", "failed", "undone", "not run", "not run"]);
    let cards = at_end("saga_choreography/compensation");
    let steps = [0, 1, 2, 3].map(|node| last(&cards[node]["strips"][0]));
    assert_eq!(steps, ["undone", "failed", "undone", "skipped"]);
    assert_eq!(last(&cards[0]["strips"][1]), "compensated");
}

#[test]
#[ignore = "slow"]
fn the_server_card_in_a_retry_storm_shows_a_long_queue_of_duplicates() {
    let server = Server::start(&[]);
    let text = server.open("retry_storm/the_outage_ends_and_the_storm_stays");
    let (calm, storm) =
        (&cards_at(&server, &text, "1", 900)[2], &cards_at(&server, &text, "1", 6_000)[2]);
    assert!(calm["gauge"]["value"].as_u64().unwrap() < 20, "{calm}");
    assert!(storm["gauge"]["value"].as_u64().unwrap() > 200, "{storm}");
    assert_eq!(storm["role"]["text"], "overloaded");
    assert!(texts(&storm["badges"])[0].ends_with("duplicates"), "{storm}");
}

#[test]
fn inspect_returns_node_state_as_a_tree_of_readable_names_and_values() {
    let server = Server::start(&[]);
    let text = server.open("raft/deposed_leader_reads");
    let response =
        server.call(json!({ "type": "inspect", "text": text, "event": 100, "node": "n0" }));
    let part = |outline: &Value, name: &str| {
        array(&outline["parts"]).iter().find(|part| part["name"] == name).unwrap().clone()
    };
    assert_eq!(part(&response["state"], "voted for")["value"], "n0");
    let role = part(&response["state"], "role");
    assert_eq!(role["value"], "leader");
    assert_eq!(part(&part(&part(&role, "followers"), "n1"), "match index")["value"], "1");
}
