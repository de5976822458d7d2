//! Transactions on the command line: SVG output for a whole log, and isolation checks of simulated
//! runs.
//!
//! ```text
//!   judge FILE --svg FILE --whole       three transactions, two of them in the anomaly
//!   run, with Isolation in its checks   every step in place: holds · locks let go: G0
//! ```

use super::files::{file, judge};
use std::{fs, process::Command};

const SKEW: &str = "{:process 0 :type :invoke :value [[:append z 1]]}
{:process 0 :type :ok :value [[:append z 1]]}
{:process 1 :type :invoke :value [[:append x 1] [:r y nil]]}
{:process 2 :type :invoke :value [[:append y 2] [:r x nil]]}
{:process 1 :type :ok :value [[:append x 1] [:r y []]]}
{:process 2 :type :ok :value [[:append y 2] [:r x []]]}";

#[test]
fn the_svg_shows_the_dependency_cycle_and_optionally_the_whole_log() {
    let log = file("skew.edn", SKEW);
    let svg = log.with_extension("svg");
    let svg = svg.to_str().expect("the path is UTF-8");
    for (whole, others) in [(&[][..], 0), (&["--whole"][..], 1)] {
        let output = judge(&log, &[&["--svg", svg][..], whole].concat());
        assert_eq!(output.code, Some(1), "{}{}", output.stdout, output.stderr);
        let picture = fs::read_to_string(svg).expect("the SVG file is readable");
        let picture = roxmltree::Document::parse(&picture).expect("the SVG is well-formed");
        let of_class = |class| {
            picture.descendants().filter(|node| node.attribute("class") == Some(class)).count()
        };
        assert_eq!((of_class("box"), of_class("other")), (2, others), "{whole:?}");
    }
}

const STALE: &str = "{:process 0 :type :invoke :f :write :value 1}
{:process 0 :type :ok :f :write :value 1}
{:process 0 :type :invoke :f :write :value 2}
{:process 0 :type :ok :f :write :value 2}
{:process 1 :type :invoke :f :read}
{:process 1 :type :ok :f :read :value 1}
{:process 1 :type :invoke :f :read}
{:process 1 :type :ok :f :read :value 2}";

#[test]
fn the_svg_of_a_whole_history_starts_with_the_violation_and_fits_the_page_width() {
    let long = (3..200).map(|value| {
        let [invoke, ok] = ["invoke", "ok"]
            .map(|kind| format!("{{:process 2 :type :{kind} :f :write :value {value}}}\n"));
        invoke + &ok
    });
    let log = file("stale.edn", &format!("{STALE}\n{}", long.collect::<String>()));
    let svg = log.with_extension("svg");
    let svg = svg.to_str().expect("the path is UTF-8");
    let output = judge(&log, &["--svg", svg, "--whole"]);
    assert_eq!(output.code, Some(1), "{}{}", output.stdout, output.stderr);
    let picture = fs::read_to_string(svg).expect("the file is readable");
    let picture = roxmltree::Document::parse(&picture).expect("the SVG is well-formed");
    let of_class =
        |class| picture.descendants().filter(|node| node.attribute("class") == Some(class)).count();
    // The transactions of the anomaly appear twice: alone, and in the whole history.
    let [shown, others] = ["call", "context"].map(of_class);
    assert!(shown >= 2 && others > 190, "{shown} calls are highlighted among {others} others");
    let root = picture.root_element();
    let width: f64 =
        root.attribute("width").and_then(|width| width.parse().ok()).expect("the SVG has a width");
    assert!(width < 2_000.0, "{width}");
    let first = picture.descendants().find(|node| node.attribute("class") == Some("call"));
    let height: f64 = first
        .and_then(|call| call.attribute("y1")?.parse().ok())
        .expect("the first call has a y coordinate");
    assert!(height < 200.0, "{height}");
}

#[test]
#[ignore = "slow"]
fn the_isolation_check_applies_the_same_levels_to_simulated_runs() {
    let scenario = |ablated: &str| {
        format!(
            "Scenario(
                title: \"transfers\",
                protocol: TwoPhaseCommit(participants: 2),
                network: (latency: Uniform(\"1ms\", \"6ms\")),
                workload: Transfers(clients: 4, rate: \"50/s\", accounts: 4, until: \"1s\"),
                checks: [Isolation(level: StrictSerializable)],
                ablate: [{ablated}],
                run: (for: \"2s\"),
            )"
        )
    };
    for (ablated, code, parts) in
        [("", 0, ["PASS", "1 property holds"]), ("\"HoldLocks\"", 1, ["VIOLATED", "G0: t"])]
    {
        let path = file("transfers.ron", &scenario(ablated));
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        let output = command.arg("run").arg(path).output().expect("the program starts");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{printed}");
        assert!(parts.iter().all(|part| printed.contains(part)), "{printed}");
    }
}
