//! Safe ranges of a setting: the table of `sweep --vary`, and the search of `sweep --boundary`.
//!
//! ```text
//!   --boundary PATH=LOW..HIGH ──▶ failing │ passing ══ sweep --set PATH=VALUE
//! ```

use crate::why::commands::{json, scratch, shell, stdout};

const SWEEP: &str = "splitbrain sweep a_paused_holder_writes_late -n 20";

#[test]
fn sweep_vary_prints_a_table_of_all_setting_combinations() {
    let screen = stdout(&format!(
        "{SWEEP} --set expect=Holds --vary protocol.lease=100ms,1s --vary protocol.workers=2,3"
    ));
    let rows = screen.lines().skip_while(|row| !row.starts_with("summary")).skip(1);
    let rows: Vec<String> =
        rows.map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    assert_eq!(
        rows,
        [
            "protocol.lease protocol.workers seeds result violated",
            "100ms 2 20 failed conservation in 20, isolation in 20",
            "100ms 3 20 failed conservation in 20, isolation in 20",
            "1s 2 20 as expected none (at most 13.9 %)",
            "1s 3 20 as expected none (at most 13.9 %)",
        ]
    );
}

#[test]
#[ignore = "slow"]
fn a_sweep_fails_on_one_side_of_a_reported_boundary_value_and_passes_on_the_other() {
    for (path, range) in [("protocol.lease", "50ms..2s"), ("faults.pause.do.for", "1ms..600ms")] {
        let search = format!("{SWEEP} --boundary {path}={range}");
        let result = &json(&search)[0];
        assert_eq!(result["monotonic"], true, "{result}");
        let [boundary] = &result["boundaries"].as_array().unwrap()[..] else { panic!("{result}") };
        for (side, code) in [("failing", 1), ("passing", 0)] {
            let value = boundary[side].as_str().unwrap();
            let output = shell(&format!("{SWEEP} --set expect=Holds --set {path}={value}"));
            assert_eq!(output.status.code(), Some(code), "{path}={value}");
        }
        assert!((boundary["failing_share_max"].as_f64().unwrap() - 0.139).abs() < 0.001);
        assert_eq!(shell(&search).status.code(), Some(0));
    }
}

#[test]
#[ignore = "slow"]
fn a_failing_interval_inside_the_range_is_reported_as_not_monotonic() {
    // A pause does harm only while the worker holds the lease.
    let search = format!("{SWEEP} --boundary 'faults.pause.when[0]=1ms..200ms'");
    let result = &json(&search)[0];
    assert_eq!(result["monotonic"], false, "{result}");
    assert_eq!(result["boundaries"].as_array().unwrap().len(), 2);
    let output = shell(&search);
    assert!(String::from_utf8(output.stdout).unwrap().contains("not monotonic"));
    assert_eq!(output.status.code(), Some(3));
}

#[test]
#[ignore = "slow"]
fn a_range_without_a_boundary_is_reported_as_all_failing_or_all_passing() {
    for (range, code, text) in [
        ("protocol.workers=2..4", 1, "every value tried from 2 to 4 fails"),
        (
            "network.duplication=0%..5% --set protocol.lease=1s",
            0,
            "no value tried from 0% to 5% fails",
        ),
    ] {
        let output = shell(&format!("{SWEEP} --boundary {range}"));
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(String::from_utf8(output.stdout).unwrap().contains(text), "{range}");
    }
}

#[test]
fn a_value_at_which_a_handler_never_ends_does_not_count_as_passing() {
    let scenario = r#"Scenario(
        title: "A handler outlasts the run",
        protocol: System(
            databases: {"db": (tables: {"t": (key: "n")})},
            services: {"api": (database: "db", handlers: [
                (on: Request("go"), do: [Insert("t", {"x": 1}), Reply]),
                (on: Request("slow"), do: [Compute(Fixed("1min")), Reply]),
            ])},
        ),
        workload: Calls([
            (to: "api.go", think: "10ms", operations_max: 10, fields: {"n": Unique}),
            (to: "api.slow", think: "4s", operations_max: 1),
        ]),
        checks: [Rules({"r": AtMostOnce(event: "t.inserted", per: "n")})],
        run: (for: "5s", quiet_tail: "1s"),
    )"#;
    let path = scratch("a_handler_outlasts_the_run.ron");
    std::fs::write(&path, scenario).unwrap();

    for flags in ["", "--boundary run.for=4s..5s"] {
        let output = shell(&format!("splitbrain sweep '{}' -n 10 {flags}", path.display()));
        assert_eq!(output.status.code(), Some(3), "{flags}: {output:?}");
    }
}

#[test]
fn invalid_boundary_ranges_are_rejected_with_a_reason() {
    for (flags, reason) in [
        ("protocol.lease", "PATH=LOW..HIGH"),
        ("protocol.scheme=Leases..Optimistic", "use --vary to compare"),
        ("protocol.lease=0..2s", "give both a unit"),
        ("protocol.lease=2s..1s", "smaller value first"),
        ("protocol.lease=0s..1s", "above zero"),
        ("protocol.leas=1s..2s", "lease"),
        ("protocol.lease=1s..2s --set protocol.lease=1s", "both --set and --boundary"),
        ("protocol.lease=1s..2s --vary protocol.workers=2,3", "cannot be used with"),
    ] {
        let output = shell(&format!("{SWEEP} --boundary {flags}"));
        assert_eq!(output.status.code(), Some(2), "{flags}");
        assert!(String::from_utf8(output.stderr).unwrap().contains(reason), "{flags}");
    }
}

#[test]
fn a_misspelt_coverage_requirement_is_rejected() {
    let search = format!("{SWEEP} --require-exercised nope=50% --boundary protocol.lease=50ms..2s");
    assert_eq!(shell(&search).status.code(), Some(2));
}
