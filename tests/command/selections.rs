//! One rule for several nodes or occurrences: it runs as its expansion, and is reported as written.
//!
//! ```text
//!   Crash(node: ["p1", "p2"]) ──▶ the trace hash of Crash(node: "p1") and Crash(node: "p2")
//! ```

use crate::programs::{Folder, assert_contains};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::observe::trace::{Recording, TraceKind},
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
};

const TWO_PHASE_COMMIT: &str = r#"
    protocol: TwoPhaseCommit(participants: 2, enlist: All, read_only_votes: Off),
    workload: Transfers(rate: "20/s", until: "1s"),
    checks: [AtomicCommit, NoBlocking(limit: "1s")],"#;

const QUORUM: &str = r#"
    protocol: Quorum(mode: Abd, n: 5),
    workload: Registers(clients: 2, rate: "20/s", until: "1s"),
    checks: [Linearizable],"#;

fn scenario(base: &str, fields: &str) -> String {
    format!(
        "Scenario(title: \"Selections\",{base}\n{fields},\nrun: (for: \"5s\", quiet_tail: \"1s\"))"
    )
}

/// Returns the field `faults` with these rules, which lack their ids.
fn faults(rules: &[impl AsRef<str>]) -> String {
    let mut text = String::from("faults: [");
    for (index, rule) in rules.iter().enumerate() {
        text += &format!("(id: \"f{index}\", {}),\n", rule.as_ref());
    }
    text + "]"
}

fn plan(text: &str) -> Plan {
    let loaded = load(&Registry::built_in(), "s", &EditedText::new(text));
    loaded.unwrap_or_else(|error| panic!("{text}\n{:#?}", error.mistakes))
}

fn hashes(fields: &str) -> Vec<u128> {
    let plan = plan(&scenario(TWO_PHASE_COMMIT, fields));
    (1..=3).map(|seed| plan.runner().judge(Seed(seed)).0).collect()
}

/// Returns the time, in nanoseconds, of each crash.
fn crash_times(run: &Run) -> Vec<u64> {
    let crashes = run.entries.iter().filter(|entry| entry.kind == TraceKind::Crash);
    crashes.map(|entry| entry.at.as_nanos()).collect()
}

#[test]
#[ignore = "slow"]
fn a_rule_that_selects_several_gives_the_run_of_one_rule_for_each() {
    let participants = [r#""p1""#, r#""p2""#];
    let selections = [
        (r#"["p1", "p2"]"#, &participants[..]),
        (r#"Role("participant")"#, &participants),
        ("All", &[r#""c""#, r#""p1""#, r#""p2""#]),
    ];
    let of_nodes = [
        r#"when: At("300ms"), do: Crash(node: $, down: "100ms", keeps: 0)"#,
        r#"when: At("300ms"), do: Pause(node: $, for: "200ms")"#,
        r#"when: At("300ms"), do: Slow(node: $, service: "5ms", for: "200ms")"#,
        r#"when: At("300ms"), do: StallDisk(node: $, for: "200ms")"#,
        r#"when: At("300ms"), do: BadDisk(node: $, how: Slow(9), for: "200ms")"#,
        r#"when: At("300ms"), do: FailForce(node: $, down: "100ms", keeps: 0)"#,
        r#"when: After(event: Send("Yes")), do: Crash(node: $, down: "100ms", keeps: 0)"#,
        r#"when: After(event: Send("Yes"), node: $), do: Crash(node: Actor, down: "9ms", keeps: 0)"#,
        r#"when: Before(event: Send("Decide"), peer: $, nth: 2), do: Lose"#,
    ];
    let occurrences = [("First(3)", &["1", "2", "3"][..]), ("[5, 2]", &["2", "5"])];
    let of_occurrences = [
        r#"when: Before(event: Send("Decide"), nth: $), do: Lose"#,
        r#"when: After(event: Send("Yes"), nth: $), do: Pause(node: Actor, for: "20ms")"#,
        r#"when: Inside(event: Deliver("Prepare"), effects: 1, nth: $),
           do: Crash(node: Actor, down: "9ms", keeps: 0)"#,
    ];
    for (rules, selections) in [(&of_nodes[..], &selections[..]), (&of_occurrences, &occurrences)] {
        for rule in rules {
            for (short, each) in selections {
                let long: Vec<String> = each.iter().map(|one| rule.replace('$', one)).collect();
                let expected = hashes(&faults(&long));
                assert_eq!(
                    hashes(&faults(&[rule.replace('$', short)])),
                    expected,
                    "{rule} {short}"
                );
                assert_ne!(hashes(&faults(&long[1..2])), expected, "{rule} {short}");
            }
        }
    }
}

#[test]
fn links_groups_and_message_filters_take_a_name_a_list_a_role_or_all() {
    let fault = |action: &str| faults(&[format!("when: At(\"300ms\"), do: {action}")]);
    let lose =
        |ends: &str| faults(&[format!("when: EachMessage(chance: \"20%\", {ends}), do: Lose")]);
    let links = |links: &str| format!("network: (links: [{links}])");
    let to_p2 =
        links(r#"(from: "c", to: "p2", latency: "9ms"), (from: "p1", to: "p2", latency: "9ms")"#);
    let fault_free = hashes("faults: []");
    for (short, long) in [
        (links(r#"(from: Any, to: "p2", latency: "9ms")"#), to_p2.clone()),
        (links(r#"(to: ["p2"], latency: "9ms")"#), to_p2),
        (
            links(
                r#"(from: "c", to: "p1", loss: "20%"), (to: Role("participant"), latency: "9ms")"#,
            ),
            links(
                r#"(from: "c", to: "p1", loss: "20%", latency: "9ms"), (to: "p2", latency: "9ms")"#,
            ),
        ),
        (
            links(r#"(from: "c", to: Role("participant"), distance: "0ms"), (distance: "9ms")"#),
            links(r#"(from: Role("participant"), distance: "9ms")"#),
        ),
        (
            fault(r#"Pause(node: AnyOf(Role("participant")), for: "200ms")"#),
            fault(r#"Pause(node: AnyOf(["p1", "p2"]), for: "200ms")"#),
        ),
        (lose(r#"to: Role("participant")"#), lose(r#"from: "c""#)),
        (lose(r#"from: ["p1", "p2"], to: All"#), lose(r#"to: "c""#)),
        (
            fault(r#"SlowLink(from: Any, to: "p2", factor: 9, for: "1s")"#),
            fault(r#"SlowLink(from: Rest, to: Nodes(["p2"]), factor: 9, for: "1s")"#),
        ),
        (
            fault(r#"CutOneWay(from: "c", to: All, for: "200ms")"#),
            fault(r#"CutOneWay(from: Nodes(["c"]), to: Nodes(["p1", "p2"]), for: "200ms")"#),
        ),
        (
            fault(r#"Partition(groups: ["c", Rest], for: "200ms")"#),
            fault(r#"Cut(groups: [Nodes(["c"]), Role("participant")], for: "200ms")"#),
        ),
        (
            r#"service: [(nodes: "c", time: "1ms")]"#.to_owned(),
            r#"service: [(nodes: Role("coordinator"), time: "1ms")]"#.to_owned(),
        ),
    ] {
        assert_eq!(hashes(&short), hashes(&long), "{short}");
        assert_ne!(hashes(&short), fault_free, "{short}");
    }
}

#[test]
fn a_random_trigger_strikes_all_listed_nodes_at_one_time_or_none_of_them() {
    for when in [
        r#"Times(count: 3, within: ("0s", "1s"))"#,
        r#"Poisson(mean: "300ms", within: ("0s", "1s"))"#,
        r#"EachMessage(chance: "3%", from: "r5")"#,
        r#"EachForce(chance: "20%", nodes: "r5")"#,
    ] {
        let crashes = |nodes: &str, fields: &str| {
            let rule = format!(r#"when: {when}, do: Crash(node: {nodes}, down: "1ms..3ms")"#);
            let plan = plan(&scenario(QUORUM, &(faults(&[rule]) + fields)));
            (1..=5)
                .flat_map(|seed| crash_times(&plan.runner().run(Seed(seed), Recording::Full)))
                .collect::<Vec<_>>()
        };
        let pairs = crashes(r#"["r1", "r2"]"#, "");
        assert!(!pairs.is_empty(), "{when}");
        assert!(pairs.chunks(2).all(|pair| pair == [pair[0]; 2]), "{when}: {pairs:?}");

        // Five replicas tolerate two crashes.
        let three = r#"["r1", "r2", "r3"]"#;
        assert_eq!(crashes(three, ""), [0; 0], "{when}");
        assert_ne!(crashes(three, ", budget: Unlimited"), [0; 0], "{when}");
    }
}

#[test]
fn an_occurrence_can_be_any_spelling_of_a_number() {
    let lose = |nth| {
        hashes(&faults(&[format!(r#"when: Before(event: Send("Decide"), nth: {nth}), do: Lose"#)]))
    };
    for nth in ["+2", "0x2", "Exactly(2)"] {
        assert_eq!(lose(nth), lose("2"), "{nth}");
    }
}

#[test]
fn any_of_a_list_draws_one_node_for_each_occurrence() {
    let rule = r#"when: Before(event: Request, nth: First(12)),
                  do: Crash(node: AnyOf(["r2", "r4"]), down: "1us")"#;
    let run = plan(&scenario(QUORUM, &faults(&[rule]))).runner().run(Seed(1), Recording::Full);
    let crashes = run.entries.iter().filter(|entry| entry.kind == TraceKind::Crash);
    let mut nodes: Vec<String> = crashes.map(|entry| run.catalog.endpoint(entry.who)).collect();
    assert_eq!(nodes.len(), 12);
    nodes.sort();
    nodes.dedup();
    assert_eq!(nodes, ["r2", "r4"]);
}

#[test]
fn shrink_keeps_the_occurrence_of_each_part_of_a_rule() {
    let folder = Folder::new("shrunk_occurrences");
    let rule = r#"when: Before(event: Deliver("Decide"), node: "p1", nth: First(4)), do: Lose"#;
    let base = r#"protocol: TwoPhaseCommit(participants: 2), checks: [NoBlocking(limit: "100ms")],
        workload: Requests([(at: "1ms", ask: Transfer(from: 1, to: 2, amount: 5))]),"#;
    folder.write("s.ron", &scenario(base, &faults(&[rule])));

    folder.expect(0, &["shrink", "s.ron@1", "-o", "small.ron"]);
    assert_contains(&folder.expect(0, &["run", "small.ron"]), &["VIOLATED no_blocking"]);
}

#[test]
#[ignore = "slow"]
fn every_command_refers_to_the_rule_as_it_is_written() {
    let folder = Folder::new("selections");
    let rules = r#"faults: [
        (id: "drop", when: Before(event: Send("Ack"), nth: First(3)), do: Lose),
        (id: "both", when: After(event: Send("Yes"), nth: 10), do: Crash(node: ["p1", "p2"], down: "2s")),
    ]"#;
    folder.write("s.ron", &scenario(TWO_PHASE_COMMIT, rules));

    let screen = folder.expect(1, &["run", "s.ron", "--verbose"]);
    assert_contains(&screen, &["`drop` (message loss) was injected 3 times"]);
    assert_eq!(screen.matches("`both` (crash) was injected 2 times").count(), 1, "{screen}");
    let json = folder.expect(1, &["run", "s.ron", "--format", "json"]);
    assert_eq!(json.matches(r#""both":{"#).count(), 1, "{json}");
    let sweep =
        folder.expect(0, &["sweep", "s.ron", "-n", "5", "--set", "faults.both.do.down=9ms"]);
    assert_contains(&sweep, &["faults `drop` in 100 % of the seeds · `both` in 100 %"]);

    let why = folder.expect(0, &["why", "s.ron@1"]);
    assert_contains(&why, &["the crash of p1 and p2 (fault `both`)"]);
    folder.expect(0, &["shrink", "s.ron@1", "-o", "small.ron"]);
    assert_contains(&folder.read("small.ron"), &[r#"(id: "both"#]);
    folder.expect(0, &["run", "small.ron"]);
    folder.expect(0, &["run", "s.ron", "--set", "faults.both=None"]);
}

#[test]
fn a_rule_that_fires_at_only_some_of_its_occurrences_or_nodes_proves_nothing() {
    let folder = Folder::new("selections_in_part");
    for (selection, missing) in [
        ("nth: [1, 5000]", "occurrence 5000 of its event"),
        ("node: All", "occurrence 1 of its event at c"),
    ] {
        let rule = format!(r#"when: Before(event: Send("Yes"), {selection}), do: Lose"#);
        folder.write("s.ron", &scenario(TWO_PHASE_COMMIT, &faults(&[rule])));
        let warning = format!("the fault `f0` was injected only in part: there was no {missing}");
        assert_contains(&folder.expect(0, &["run", "s.ron"]), &[&warning]);
        let sweep = folder.expect(3, &["sweep", "s.ron", "-n", "3"]);
        assert_contains(&sweep, &["`f0` fired at all of its occurrences and nodes in none of 3"]);
    }
}

#[test]
fn a_wrong_selection_gets_one_error_at_its_position() {
    let crash = |node| format!(r#"when: At("1s"), do: Crash(node: {node}, down: "1s")"#);
    let lose = |nth| format!(r#"when: Before(event: Send("Yes"), nth: {nth}), do: Lose"#);
    for (rule, place, message) in [
        (crash(r#"["p1", "p9"]"#), r#""p9""#, "no node is called `p9`"),
        (crash(r#"["p1", "p1"]"#), r#""p1""#, "`p1` is listed twice"),
        (crash(r#"["p1", 2]"#), "2", "expects text in quotes"),
        (crash("[]"), "[]", "the list names no node"),
        (crash("AnyOf([])"), "[]", "the list names no node"),
        (crash(r#"Role("voter")"#), r#""voter""#, "no role is called `voter`"),
        (crash("Every"), "Every", "`node` cannot be `Every`"),
        (crash(r#"AnyOf(Pair("p1", "p2"))"#), "Pair", "cannot be `Pair`"),
        (lose("First(0)"), "First(0)", "`nth` has no occurrence"),
        (lose("[0, 1]"), "[0, 1]", "events are counted from 1"),
        (lose("[2, 2]"), "[2, 2]", "occurrence 2 is listed twice"),
        (lose("First(4000000000)"), r#""f0""#, "more than 10000 combinations"),
    ] {
        let text = scenario(TWO_PHASE_COMMIT, &faults(&[&rule]));
        let error = load(&Registry::built_in(), "s", &EditedText::new(&text)).err().expect(&rule);
        let [error] = &error.mistakes[..] else { panic!("{rule}: {:#?}", error.mistakes) };
        assert_eq!(error.span.of(&text), place, "{rule}");
        assert_contains(&error.message, &[message]);
    }
}
