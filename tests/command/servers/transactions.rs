//! Transactions on lists.
//!
//! The driver's answers are given, so each history has a known anomaly.

use super::{
    mistakes::{IDLE, run, with_scripts},
    *,
};
use crate::programs::assert_contains;

const SCENARIO: &str = r#"Scenario(
    title: "t",
    protocol: Servers(),
    workload: Requests([
        (at: "200ms", ask: Transaction(steps: [ListAccess(key: 1, append: None), ListAccess(key: 2, append: 7)])),
        (at: "300ms", ask: Transaction(steps: [ListAccess(key: 2, append: None), ListAccess(key: 1, append: 8)])),
    ]),
    checks: [Isolation()],
    run: (for: "1s"),
)"#;

/// The second transaction reads `seen` from key 2, and the final check reads `kept`.
fn with_reads(name: &str, seen: &str, kept: &str) -> Folder {
    let driver = format!(
        r#"case $key in
        '[["read","key1"],["app'*) echo 'ok [["read","key1",[]],["append","key2","v0000007"]]';;
        '[["read","key2"]'*) echo 'ok [["read","key2",[{seen}]],["append","key1","v0000008"]]';;
        '[["read","key1"]'*) echo 'ok [["read","key1",["v0000008"]],["read","key2",[{kept}]]]';;
        '[["read","final"]]') echo 'ok [["read","final",["final1"]]]';;
        *) echo "ok $key";; esac"#
    );
    let folder = with_scripts(name, IDLE, &driver);
    folder.write("s.ron", SCENARIO);
    folder
}

const ITEM: &str = r#""v0000007""#;

#[test]
fn a_write_skew_violates_serializability_but_not_snapshot_isolation() {
    run(&with_reads("skew", ITEM, ITEM), 0, &[]);
    let folder = with_reads("skew", "", ITEM);
    assert_contains(&run(&folder, 1, &[]), &["G2-item", "read key 1, then append 7 to key 2 (o1)"]);
    run(&folder, 0, &["checks=[Isolation(level: SnapshotIsolation)]"]);
    run(&folder, 1, &["checks=[Isolation(level: StrongSessionSnapshotIsolation)]"]);
}

#[test]
fn a_lost_append_and_a_foreign_item_are_violations_without_any_level() {
    assert_contains(
        &run(&with_reads("lists", "", ""), 1, &["checks=[]"]),
        &["VIOLATED writes_kept"],
    );
    assert_contains(
        &run(&with_reads("lists", r#""x""#, ITEM), 1, &["checks=[]"]),
        &["VIOLATED no_phantoms"],
    );
    let screen = run(&with_reads("lists", "", ITEM), 0, &["checks=[]"]);
    assert_contains(&screen, &["the isolation of transactions was not checked"]);
}

#[test]
fn servers_that_have_an_item_under_different_keys_disagree() {
    let swapped = r#"echo 'ok [["read","key1",["v0000007"]],["read","key2",["v0000008"]]]'"#;
    let folder = with_reads("replicas", ITEM, ITEM);
    let case = format!(
        r#"[ $server$key = 'server2[["read","key1"],["read","key2"]]' ] && {swapped} && continue"#
    );
    folder
        .write("node.sh", &folder.read("node.sh").replace("do case", &format!("do {case}; case")));
    let screen = run(&folder, 1, &[r#"protocol.roles={"server": 2}"#]);
    assert_contains(&screen, &["key 1 is [8] on server1, and [7] on server2"]);
}
