//! A preset behaves as its system's documentation says, or states that it does not.
//!
//! ```text
//!   presets/*.ron, expecting what the real system does ──▶ met │ "not modelled" in `run` and `explain`
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::process::Command;

/// Returns a command's exit code and its output on one line.
fn call(arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

fn run(name: &str, sets: &[&str]) -> (Option<i32>, String) {
    let path = format!("tests/command/presets/{name}.ron");
    let sets = sets.iter().flat_map(|set| ["--set", set]);
    call(&["run", &path].into_iter().chain(sets).collect::<Vec<_>>())
}

#[test]
#[ignore = "slow"]
fn presets_provide_the_documented_guarantees_and_overrides_break_them() {
    let riak = "protocol=Quorum(preset: \"riak\", quorum: Strict, coordinators: 1)";
    let (no_anti_entropy, no_repair) = ("protocol.anti_entropy=Never", "protocol.read_repair=Off");
    for (name, with, without) in [
        ("cassandra_quorum_reads", &[][..], no_repair),
        ("dynamodb_replica_restarts", &[], no_anti_entropy),
        ("kafka_2_without_faults", &[], "network.order=Independent"),
        ("dynamodb_replica_restarts", &[riak, "protocol.handoff=Off", no_anti_entropy], no_repair),
        ("dynamodb_replica_restarts", &[riak, "protocol.handoff=Off", no_repair], no_anti_entropy),
    ] {
        let (code, text) = run(name, with);
        assert_eq!(code, Some(0), "{name} {with:?}: {text}");
        let (code, text) = run(name, &[with, &[without]].concat());
        assert_eq!(code, Some(1), "{name} {without}: {text}");
    }
}

#[test]
#[ignore = "slow"]
fn sqs_deletes_unread_messages_after_four_days() {
    for (down, code) in [("90h", 1), ("120h", 0)] {
        let sets = [
            "protocol=Outbox(preset: \"sqs_fifo\", publish: Polling(cursor: ByCommit, interval: \"10min\"), \
             broker: (poll_interval: \"1h\", session_timeout: \"3h\", checkpoints: Every(10)))",
            &format!("faults.away.do.down={down}"),
        ];
        let (found, text) = run("kafka_3_offsets_expire", &sets);
        assert_eq!(
            found,
            Some(code),
            "messages must be lost only after four days of downtime; down for {down}: {text}"
        );
    }
}

#[test]
fn run_and_explain_list_the_behaviour_that_a_preset_does_not_model() {
    for (name, preset, statement) in [
        ("debezium_connector_crashes", "debezium_outbox", "offset flushes are not modelled"),
        ("kafka_3_offsets_expire", "kafka_3", "Offset expiry is not modelled"),
    ] {
        let (code, text) = run(name, &[]);
        assert_eq!(
            code,
            Some(1),
            "expected exit code 1; if {preset} now models this, remove its disclaimer: {text}"
        );
        assert!(text.contains(statement), "{text}");
        assert!(call(&["explain", preset]).1.contains(statement), "{preset}");
    }
}

#[test]
#[ignore = "slow"]
fn shrinking_keeps_a_message_order_setting_that_overrides_the_preset() {
    let shrunk = format!("{}/presets_shrunk.ron", env!("CARGO_TARGET_TMPDIR"));
    let failing = "tests/command/presets/kafka_2_without_faults.ron@1";
    let (code, text) =
        call(&["shrink", failing, "--set", "network.order=Independent", "-o", &shrunk]);
    assert_eq!(code, Some(0), "{text}");
    assert!(call(&["run", &shrunk]).1.contains("VIOLATED publication.order"));
}
