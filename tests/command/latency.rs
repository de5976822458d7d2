//! `new latency` converts samples and histograms, and refuses ambiguous input.
//!
//! ```text
//!   CSV · Prometheus text ──▶ Quantiles(…) ──▶ a scenario loads it
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::system::{assert_contains, call, folder};
use std::{fs, path::Path};

const HISTOGRAM: &str = r#"# TYPE rpc_seconds histogram
rpc_seconds_bucket{route="/pay",le="0.01"} 0
rpc_seconds_bucket{route="/pay",le="0.05"} 60
rpc_seconds_bucket{route="/pay",le="0.1"} 60
rpc_seconds_bucket{route="/pay",le="0.5"} 80
rpc_seconds_bucket{route="/pay",le="+Inf"} 80
rpc_seconds_count{route="/pay"} 80
rpc_seconds_bucket{le="0.01",route="/a\",}"} 10 1700000000
rpc_seconds_bucket{le="0.05",route="/a\",}"} 10
rpc_seconds_bucket{le="0.1",route="/a\",}"} 10
rpc_seconds_bucket{le="0.5",route="/a\",}"} 10
rpc_seconds_bucket{le="+Inf",route="/a\",}"} 20
"#;

/// Runs `new latency` on a file that contains `text`, checks its exit code and returns its output.
fn convert(home: &Path, code: i32, text: &str, options: &str) -> String {
    fs::write(home.join("data"), text).unwrap();
    call(home, code, format!("new latency data {options}").trim_end())
}

/// Returns the printed distribution without spaces, after checking that a scenario accepts it.
fn quantiles(home: &Path, text: &str, options: &str) -> String {
    let output = convert(home, 0, text, options);
    let quantiles: String = output.split_once("read ").unwrap().0.split_whitespace().collect();
    call(home, 0, &format!("check failover.ron --set network.latency={quantiles}"));
    quantiles
}

#[test]
fn latency_samples_are_converted_to_nearest_rank_quantiles() {
    let text: String = (1..=1_000).rev().map(|sample| format!("{sample}\n")).collect();
    let found = quantiles(&folder("ranks"), &text, "--unit ms");
    let points = [r#"[("0%","1ms")"#, r#"("50%","500ms")"#, r#"("99.9%","999ms"),("100%","1s"),]"#];
    assert_contains(&found, &points);
}

#[test]
#[ignore = "slow"]
fn the_same_samples_in_different_csv_dialects_give_the_same_distribution() {
    let home = folder("forms");
    let forms = [
        ("1.5\n20\n", "--unit ms"),
        ("\u{feff}latency\r\n1500us\r\n0.02 s\r\n", ""),
        (
            "Export 1\n\nroute,Took MS\n\"a,\n\"\"b\"\"\",1.5\nc,\nd,2e1\n",
            "--column took_ms --unit ms",
        ),
        ("sep=;\nroute;took\na;1,5\nb;20\n", "--column 2 --unit ms --decimal-comma"),
        ("took\n1,5\n20\n", "--unit ms --decimal-comma"),
        ("a\t1500\nb\t20000\n", "--column 2 --unit us"),
    ];
    for (text, options) in forms {
        let expected = r#"Quantiles([("0%","1.5ms"),("50%","1.5ms"),("100%","20ms"),])"#;
        assert_eq!(quantiles(&home, text, options), expected, "{text}");
    }
}

#[test]
fn histogram_import_keeps_bucket_bounds_and_skips_empty_buckets() {
    let home = folder("histogram");
    assert_eq!(
        quantiles(&home, HISTOGRAM, r#"--unit s --series rpc_seconds{route="/pay"}"#),
        r#"Quantiles([("0%","10ms"),("75%","50ms"),("75.0001%","100ms"),("100%","500ms"),])"#
    );
    let summed = quantiles(&home, HISTOGRAM, "--unit s --sum --max 2s");
    assert_contains(
        &summed,
        &[r#"("0%","0s"),("10%","10ms")"#, r#"("90%","500ms"),("100%","2s")"#],
    );
}

#[test]
#[ignore = "slow"]
fn histogram_import_handles_quoted_names_and_ignores_other_metrics() {
    let home = folder("exposition");
    let buckets = |line: &str| {
        let line = |(bound, count)| line.replace("LE", bound).replace("COUNT", count) + "\n";
        [("0.01", "50.0"), ("0.1", "100.0"), ("+Inf", "100.0")].map(line).concat()
    };
    let plain = buckets(r#"rpc_bucket{le="LE"} COUNT"#);
    let quoted = buckets(r#"{"rpc.time_bucket","a.b"="}",le="LE"} COUNT # {id="a} b"} 0.005"#);
    for (text, options) in [
        (format!("{plain}# TYPE token_bucket gauge\ntoken_bucket{{client=\"a\"}} NaN\n"), ""),
        (format!("{plain}{{\"jobs.open\",queue=\"s3_bucket\",le=\"1\"}} 7\n"), ""),
        (quoted.clone(), ""),
        (format!("{plain}{quoted}"), "--series rpc.time"),
        (format!("{plain}{quoted}"), r#"--series {"rpc.time","a.b"="}"}"#),
        (buckets(r#"rpc_bucket{"a=b"="c","le"="LE"} COUNT"#), ""),
        (buckets(r#"{le="LE",__name__="rpc_bucket"} COUNT"#), ""),
    ] {
        let expected = r#"Quantiles([("0%","0s"),("50%","10ms"),("100%","100ms"),])"#;
        assert_eq!(quantiles(&home, &text, &format!("--unit s {options}")), expected, "{text}");
    }
    for damaged in [plain.replacen("le=", "el=", 1), quoted.replacen("le=\"", "le=", 1)] {
        assert_contains(&convert(&home, 2, &damaged, "--unit s"), &["line 1: expected"]);
    }
}

#[test]
fn a_unit_flag_that_contradicts_the_column_or_metric_name_gives_a_warning() {
    let home = folder("units");
    let histogram =
        |name: &str| format!("{name}_bucket{{le=\"1\"}} 5\n{name}_bucket{{le=\"+Inf\"}} 5\n");
    for (text, stated) in [
        ("duration_ms\n12\n".to_owned(), "ms"),
        ("Latency (µs)\n12\n".to_owned(), "us"),
        ("elapsedNanos\n12\n".to_owned(), "ns"),
        (histogram("rpc_milliseconds"), "ms"),
        (format!("# UNIT rpc microseconds\n{}", histogram("rpc")), "us"),
    ] {
        let option = format!("--unit {stated}");
        assert_contains(&convert(&home, 0, &text, "--unit s"), &["warning: ", &option]);
        assert!(!convert(&home, 0, &text, &option).contains("warning"), "{text}");
        assert_contains(&convert(&home, 2, &text, ""), &[&format!("add {option}\n")]);
    }
    for text in ["items\n12\n", "user's wait\n12\n", "took_s\n12ms\n"] {
        assert!(!convert(&home, 0, text, "--unit ms").contains("warning"), "{text}");
    }
}

#[test]
fn ambiguous_or_invalid_latency_data_is_rejected_with_a_suggested_fix() {
    let home = folder("refused");
    let cases = [
        ("", "--unit ms", "there are no samples"),
        ("12\n", "", "line 1: `12` has no unit; add --unit"),
        ("a,b\n1,2\n", "--unit ms", "choose one with --column"),
        ("a,b\n1,2\n", "--unit ms --column c", "no column of numbers is called `c`"),
        ("took\n1,5\n", "--unit ms", "line 2: 2 cells"),
        ("1\n2,5\n", "--unit ms", "line 2: 2 cells"),
        ("a;took\nx;1,500\n", "--unit ms --column took", "line 2: `1,500` is ambiguous"),
        ("took\nN/A\n1\n", "--unit ms --column took", "line 2: `N/A` is not a latency"),
        ("took\nN/A\n1\n", "--unit ms", "line 2: `N/A` is not a latency"),
        ("1\n-2\n", "--unit ms", "line 2: `-2` is negative"),
        ("a,took\nx,1\nTotal,1\n", "--unit ms --column took", "line 3: `Total` is a summary"),
        (HISTOGRAM, "--unit s", "choose one with --series, or add --sum"),
        (HISTOGRAM, "--sum", "add --unit s"),
        (HISTOGRAM, "--unit s --sum", "10 observations exceeded 500ms"),
        (HISTOGRAM, "--unit s --series other", "no series matches `other`"),
        (
            "a_bucket{le=\"1\"} 5\na_bucket{le=\"+Inf\"} 2\n",
            "--unit s",
            "line 2: counts must be cumulative",
        ),
        ("a_bucket{le=\"1\"} 5\n", "--unit s", "lacks the bucket"),
    ];
    for (text, options, message) in cases {
        assert_contains(&convert(&home, 2, text, options), &[message]);
    }
}
