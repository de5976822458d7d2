//! What newcomers write: natural spellings load, and other values get text that can be pasted.
//!
//! A spelling only changes the text: both forms give the same run.

use crate::programs::{Folder, assert_contains};
use splitbrain::{
    base::{
        ids::Seed,
        text::{diagnostic::Diagnostic, source::EditedText},
    },
    scenario::{load::load, plan::Plan, registry::Registry},
};

const NATURAL: &str = r#"Scenario(
    title: "What a newcomer writes",
    protocol: Quorum(n: 5, w: 3, r: 3, read_repair: On, anti_entropy: Every("1s")),
    network: (latency: "5ms", loss: "5%"),
    workload: Registers(clients: 2, rate: "20/s", until: "1s"),
    faults: [
        (id: "split", when: At("500ms"), do: Partition(groups: [["r1", "r2"], ["r3", "r4", "r5"]], for: "100ms")),
        (id: "crash", when: Times(count: 3, within: ("0s", "1s")), do: Crash(node: "r1", down: "50ms")),
    ],
    checks: [Progress],
    expect: Holds,
    run: (for: "3s", quiet_tail: "1s"),
)"#;

fn loaded(text: &str) -> Result<Plan, Vec<Diagnostic>> {
    load(&Registry::built_in(), "s", &EditedText::new(text)).map_err(|error| error.mistakes)
}

fn replaced(old: &str, new: &str) -> String {
    assert_eq!(NATURAL.matches(old).count(), 1, "{old}");
    NATURAL.replace(old, new)
}

#[test]
fn both_spellings_give_the_same_run() {
    let hash = |text: &str| loaded(text).unwrap().runner().judge(Seed(1)).0;
    let natural = hash(NATURAL);
    for (short, long, other) in [
        ("w: 3", "w: Exactly(3)", "w: 4"),
        (r#""5ms""#, r#"Fixed("5ms")"#, r#""6ms""#),
        ("count: 3", "count: (3, 3)", "count: 2"),
        (r#"node: "r1""#, r#"node: Node("r1")"#, r#"node: "r2""#),
        (
            r#"Partition(groups: [["r1", "r2"]"#,
            r#"Cut(groups: [Nodes(["r1", "r2"])"#,
            r#"Cut(groups: [["r1"]"#,
        ),
    ] {
        assert_eq!(hash(&replaced(short, long)), natural, "{long}");
        assert_ne!(hash(&replaced(short, other)), natural, "{other}");
    }
}

#[test]
fn partition_warns_of_the_nodes_that_it_does_not_list_and_cut_does_not() {
    let warnings = |text: &str| -> Vec<String> {
        loaded(text).unwrap().warnings.into_iter().map(|warning| warning.message).collect()
    };
    assert!(warnings(NATURAL).is_empty());
    let partial = replaced(r#"["r3", "r4", "r5"]"#, r#"["r3"]"#);
    assert_eq!(
        warnings(&partial),
        ["the partition `split` leaves r4 and r5 connected to all sides"]
    );
    assert!(warnings(&partial.replace("Partition", "Cut")).is_empty());
    assert!(warnings(&partial.replace(r#"["r3"]"#, r#"["r3"], Rest"#)).is_empty());
}

#[test]
fn a_wrong_value_gets_one_error_whose_help_repairs_it() {
    for (right, wrong, repair) in [
        (r#"until: "1s""#, "until: 1s", r#""1s""#),
        (r#"rate: "20/s""#, "rate: 20", r#""20/s""#),
        (r#"loss: "5%""#, "loss: 0.05", r#""5%""#),
        (r#"down: "50ms""#, "down: 50", r#""50ms""#),
        (r#"down: "50ms""#, "down: Forever", r#""Forever""#),
        (r#"down: "50ms""#, r#"down: Uniform("1ms", "5ms")"#, r#""1ms..5ms""#),
        (r#"latency: "5ms""#, r#"latency: "1ms..5ms""#, r#"Uniform("1ms", "5ms")"#),
        (r#"when: At("500ms")"#, r#"when: "500ms""#, r#"At("500ms")"#),
        (r#"within: ("0s", "1s")"#, r#"within: "0s..1s""#, r#"("0s", "1s")"#),
        (r#"within: ("0s", "1s")"#, r#"within: "1s""#, r#"("0s", "1s")"#),
        ("count: 3", "count: [1, 3]", "(1, 3)"),
        ("n: 5", r#"n: "5""#, "5"),
        ("w: 3", "w: Majority", "Quorum"),
        ("read_repair: On", "read_repair: true", "On"),
        (r#"Every("1s")"#, r#""1s""#, r#"Every("1s")"#),
        (r#"node: "r1""#, "node: r1", r#""r1""#),
        (r#"node: "r1""#, r#"node: "Any""#, "Any"),
        ("expect: Holds", r#"expect: "progress""#, r#"Violates("progress")"#),
    ] {
        let text = replaced(right, wrong);
        let errors = loaded(&text).err().unwrap();
        let [Diagnostic { span, help, .. }] = &errors[..] else { panic!("{wrong}: {errors:?}") };
        assert!(help.iter().any(|line| line.contains(repair)), "{wrong}: {help:?}");
        let pasted = [&text[..span.start], repair, &text[span.end..]].concat();
        assert!(loaded(&pasted).is_ok(), "{pasted}");
    }
}

#[test]
fn an_unknown_name_gets_one_error_whose_help_has_the_text_that_was_meant() {
    for (right, wrong) in [
        ("n: 5", "replicas: 5"),
        (r#"when: At("500ms")"#, r#"at: "500ms""#),
        (r#"down: "50ms""#, r#"for: "50ms""#),
        (r#"latency: "5ms""#, r#"delay: "5ms""#),
        (r#"loss: "5%""#, r#"drop: "5%""#),
        ("w: 3", "write_quorum: 3"),
        ("r: 3", "read_quorum: 3"),
    ] {
        let errors = loaded(&replaced(right, wrong)).err().unwrap();
        let [error] = &errors[..] else { panic!("{wrong}: {errors:?}") };
        assert_contains(&error.help.join("\n"), &[&format!("`{right}`")]);
    }
}

/// Returns the help of all errors of a scenario.
fn help_of(text: &str) -> String {
    let errors = loaded(text).err().expect("the scenario has a mistake");
    errors.into_iter().flat_map(|error| error.help).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_fault_with_another_usual_name_is_offered_under_ours() {
    for (wrong, right) in [
        ("Drop", "that is called `Lose`, which does not fit yet: this fault needs a message"),
        ("FsyncError", "perhaps FailForce("),
        ("TornWrite", "perhaps Crash("),
        ("ClockSkew", "perhaps JumpClock("),
    ] {
        assert_contains(&help_of(&replaced("do: Crash", &format!("do: {wrong}"))), &[right]);
    }
}

#[test]
fn an_unknown_variant_is_offered_as_one_that_can_hold_its_value() {
    assert_contains(&help_of(&replaced("Every(", "Interval(")), &[r#"perhaps Every("1s")"#]);
}

#[test]
fn a_value_is_offered_as_a_list_only_if_it_can_be_an_item() {
    let groups = r#"[["r1", "r2"], ["r3", "r4", "r5"]]"#;
    assert_contains(&help_of(&replaced("[Progress]", "Progress")), &["write `[Progress]`"]);
    // One group is no partition.
    assert_contains(&help_of(&replaced(groups, "Rest")), &[r#"write it like [["r1"], Rest]"#]);
    assert_contains(&help_of(&replaced(groups, "Random")), &["write it like ["]);
}

#[test]
fn a_field_beside_the_value_that_it_belongs_to_is_moved_into_it() {
    let text = replaced(r#", down: "50ms")"#, r#"), down: "50ms""#);
    assert_contains(&help_of(&text), &[r#"move `down: "50ms"` into `Crash(…)`"#]);
}

#[test]
fn a_setting_that_is_a_step_points_to_ablate() {
    let text = r#"Scenario(title: "t", protocol: Wal(checksums: false), run: (for: "1s"))"#;
    assert_contains(&help_of(text), &[r#"`ablate: ["Checksum"]`"#]);
}

#[test]
fn a_wrong_setting_does_not_hide_an_unknown_step() {
    let text = r#"Scenario(title: "t", protocol: Wal(sync: Every("1s")), ablate: ["VerifyChecksum"],
        run: (for: "1s"))"#;
    assert_contains(&help_of(text), &[r#"`acknowledge: Interval("1s")`"#, "perhaps `Checksum`"]);
}

#[test]
fn an_unknown_protocol_and_workload_are_both_repaired_in_one_round() {
    let text = r#"Scenario(title: "t", protocol: WriteAheadLog(), workload: KeyValue(), checks: [],
        run: (for: "1s"))"#;
    let errors = loaded(text).err().unwrap();
    let [protocol, workload] = &errors[..] else { panic!("{errors:?}") };
    assert_eq!(protocol.help.last().unwrap(), "write Wal");
    let workload = workload.help.last().unwrap().split('`').nth(1).unwrap();
    assert!(loaded(&text.replace("WriteAheadLog", "Wal").replace("KeyValue()", workload)).is_ok());
}

#[test]
fn an_abbreviated_protocol_gets_its_full_name() {
    for (short, help) in [
        ("TwoPC", "write TwoPhaseCommit"),
        ("PR", "write PrimaryReplica"),
        ("Saga", "write SagaOrchestration or SagaChoreography"),
    ] {
        let text = format!(r#"Scenario(title: "t", protocol: {short}(), run: (for: "1s"))"#);
        let errors = loaded(&text).err().unwrap();
        assert!(errors.iter().flat_map(|error| &error.help).any(|it| it == help), "{errors:?}");
    }
}

#[test]
fn the_help_for_missing_fields_gives_values_that_load() {
    for mut text in [replaced(r#", for: "100ms""#, ""), "Scenario(protocol: Quorum())".to_owned()] {
        for error in loaded(&text).err().unwrap() {
            let fields = error.help[0].split('`').nth(1).unwrap();
            text.insert_str(error.span.end + "(".len(), &format!("{fields}, "));
        }
        assert!(loaded(&text).is_ok(), "{text}");
    }
}

#[test]
fn a_saga_with_a_service_of_ones_own_points_to_system() {
    let text = r#"Scenario(title: "t", workload: Orders(rate: "1/s"), checks: [Saga], run: (for: "1s"),
        protocol: SagaOrchestration(steps: [(name: "flight", service: Airline)]))"#;
    assert_contains(&loaded(text).err().unwrap()[0].help.join(" "), &["`protocol: System`"]);
}

#[test]
fn explain_knows_the_fault_partition() {
    let page = Folder::new("explain_partition").expect(0, &["explain", "Partition"]);
    assert_contains(&page, &["Cut(…) (a fault)", "`Partition` is another name"]);
}
