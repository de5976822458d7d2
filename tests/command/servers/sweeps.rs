//! Sweeps of a cluster: their default size, their shards, and what they report and save.
//!
//! A seed of real servers takes seconds, so each is a block that a shard can take.

use super::*;
use crate::programs::assert_contains;

#[test]
fn a_sweep_has_fifty_seeds_and_shards_share_them() {
    let cluster = Cluster::new("default", (1, "none"), ITEMS, "");
    let screen = cluster.call(0, &["sweep", "s.ron", "--dry-run", "--partition", "slice:2/4"]);
    assert_contains(&screen, &["seeds 1 to 50, 13 of 50 blocks"]);
}

/// Returns an entry of a sweep's screen, and checks that the merge of two shards has the same.
fn merged_entry(bug: &str, code: i32, label: &str) -> String {
    let cluster = Cluster::new(&format!("shards_{bug}"), (2, bug), ITEMS, "");
    let program = format!("'{}'", STORE.display());
    let sweep = ["sweep", "s.ron", "--chaos", "-n5", "--program", &program];
    for shard in ["1", "2"] {
        let flags = ["-f", "jsonl", "--partition", &format!("slice:{shard}/2")];
        let output = cluster.0.command(&[&sweep[..], &flags].concat()).output().unwrap();
        assert!([Some(0), Some(code)].contains(&output.status.code()), "{output:?}");
        cluster.0.write(&format!("{shard}.jsonl"), &String::from_utf8(output.stdout).unwrap());
    }
    let entry = |screen: String| {
        let mut lines = screen.lines().skip_while(|it| !it.starts_with(label));
        let first = lines.next().unwrap_or_default().to_owned();
        first + &lines.take_while(|it| it.starts_with(' ')).collect::<String>()
    };
    let whole = entry(cluster.0.expect(code, &sweep));
    assert_eq!(entry(cluster.0.expect(code, &["merge", "1.jsonl", "2.jsonl"])), whole);
    whole
}

#[test]
#[ignore = "slow"]
fn merged_shards_say_what_the_whole_sweep_has_seen() {
    let seen = merged_entry("none", 0, "seen");
    assert_contains(&seen, &["successful requests", "`maintenance` in 0 of 5 seeds"]);
}

#[test]
#[ignore = "slow"]
fn merged_shards_count_the_failures_of_each_kind_of_seed() {
    assert_contains(&merged_entry("no_sync", 1, "kinds"), &["with aimed crashes failed"]);
}

#[test]
#[ignore = "slow"]
fn a_failing_sweep_writes_junit_and_artifacts() {
    let cluster = Cluster::new("artifacts", (1, "no_sync"), ITEMS, "");
    let flags = ["--chaos", "--max-failures=1", "--junit", "junit.xml", "--artifacts", "kept"];
    let screen = cluster.call(1, &[&["sweep", "s.ron"], &flags[..]].concat());
    assert_contains(&cluster.0.read("junit.xml"), &["<failure", "writes_kept"]);
    let folder = screen.split(" kept ").last().unwrap().split(' ').next().unwrap();
    assert_contains(
        &cluster.0.read(&format!("{folder}/run.txt")),
        &["writes_kept", "store1 crashed"],
    );
    assert_contains(&cluster.0.read(&format!("{folder}/report.html")), &["writes_kept"]);
}

#[test]
#[ignore = "slow"]
fn a_seed_without_a_successful_write_is_discarded_and_the_others_decide() {
    let outage =
        r#"(id: "f", when: After(event: Request, nth: 1), do: Crash(node: Any, down: "1ms..2s"))"#;
    let requests = r#"Requests([(at: "200ms", ask: Write(key: 1, value: 2)), (at: "1200ms", ask: Write(key: 0, value: 1))])"#;
    let sweep = Cluster::new("discarded", (1, "none"), requests, outage).sweep(0, &["-n12"]);
    let discarded = sweep["discarded"].as_u64().unwrap();
    assert!((1..12).contains(&discarded), "{sweep}");
    assert_eq!(sweep["counts"]["properties"]["writes_kept"]["exercised"], 12 - discarded);
}
