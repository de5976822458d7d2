//! What programs tell splitbrain besides their answers: events in their output, and assertions.
//!
//! The scripts write the lines of an SDK themselves.

use super::{
    mistakes::{IDLE, REMEMBER, run, with_scripts},
    *,
};
use crate::programs::assert_contains;

#[test]
fn a_line_of_json_from_a_driver_is_an_event_with_the_value_of_its_request() {
    let log = r#"[ $verb != set ] || echo "{\"msg\": \"is stored\", \"value\": \"$value\"}" >&2"#;
    let folder = with_scripts("json_events", IDLE, &format!("{log}; {REMEMBER}"));
    let events = r#"protocol.events={"stored": {"msg": "is stored"}, "other": {"msg": "is"}}"#;
    let never = |event: &str| format!(r#"checks=[Rules({{"r": Never(event: {event})}})]"#);
    run(&folder, 0, &[events, &never(r#""other""#)]);
    let screen = run(&folder, 1, &[events, &never(r#"(name: "stored", where: {"value": Is(7)})"#)]);
    assert_contains(&screen, &["client1 logged the event stored (msg is stored, value 7)"]);
}

#[test]
fn the_seed_decides_the_random_bytes_of_a_driver() {
    let folder = with_scripts("random", IDLE, "od -An -N8 -tx8 /dev/urandom >&2; exit 1");
    let error_of = |seed| traced::call(&folder, 2, &["run", seed, "--program", "sh node.sh"]);
    assert_eq!(error_of("s.ron@1"), error_of("s.ron@1"));
    assert_ne!(error_of("s.ron@1"), error_of("s.ron@2"));
}

/// Returns a command that reports an assertion as an SDK does.
fn report(kind: &str, [hit, must_hit, condition]: [bool; 3], file: &str) -> String {
    let assertion = serde_json::json!({"antithesis_assert": {
        "assert_type": kind, "hit": hit, "must_hit": must_hit, "condition": condition,
        "message": format!("{kind} <b>"), "details": {"sum": 3},
    }});
    format!("echo '{assertion}' >> {file}")
}

#[test]
fn a_false_always_and_a_reached_unreachable_are_violations_in_servers_and_drivers() {
    const FILE: &str = "$ANTITHESIS_SDK_LOCAL_OUTPUT";
    let passing = report("always", [true, true, true], FILE);
    for (kind, flags, code) in [
        ("always", [true, true, false], 1),
        ("always", [false, true, false], 0),
        ("reachability", [true, false, false], 1),
        ("reachability", [true, true, true], 0),
        ("sometimes", [true, true, false], 0),
    ] {
        let server = format!("{passing}; {}; {IDLE}", report(kind, flags, FILE));
        let screen =
            run(&with_scripts("sdk", &server, REMEMBER), code, &["protocol.assertions=true"]);
        assert_eq!(screen.contains(&format!("the assertion `{kind} <b>` failed")), code == 1);
    }

    let failing = report("always", [true, true, false], "$ANTITHESIS_OUTPUT_DIR/sdk.jsonl");
    let banner = r"printf 'Assertion output will be sent to: x\n\n'";
    let folder = with_scripts("sdk_driver", IDLE, &format!("{banner}; {failing}; {REMEMBER}"));
    assert_contains(
        &run(&folder, 1, &["protocol.assertions=true"]),
        &["failed on client1", "\"sum\":3"],
    );
}

#[test]
fn a_sweep_can_require_that_an_assertion_is_reached() {
    for (is_reached, code) in [(true, 0), (false, 3)] {
        let line = report("sometimes", [true, true, is_reached], "$ANTITHESIS_SDK_LOCAL_OUTPUT");
        let folder = with_scripts("sometimes", &format!("{line}; {IDLE}"), REMEMBER);
        let mut command = vec!["sweep", "s.ron", "-n1", "--program", "sh node.sh"];
        command.extend([
            "--set=protocol.assertions=true",
            "--require-exercised=assertion:sometimes <b>=1",
        ]);
        traced::call(&folder, code, &command);
    }
}
