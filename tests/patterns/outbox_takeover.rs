//! The outbox's relay failover: relays that suspect each other still publish every event.
//!
//! The control runs in model version 4, whose timeout does not back off.

use crate::amount::amount;
use crate::pattern::{check_seeds, plan, violates};
use splitbrain::base::ids::Seed;

/// A relay polls every 20 ms, and needs several such intervals to publish a batch.
const SHORT_TIMEOUT: &str = r#"Scenario(
    title: "relays that take over from each other",
    protocol: Outbox(relays: 2, takeover_after: "10ms", broker: (in_flight_max: 1)),
    network: (latency: Uniform("1ms", "15ms")),
    workload: Appends(clients: 3, rate: "20/s", keys: 3, until: "500ms"),
    checks: [Forgetting, Progress, Publication],
    run: (for: "6s", quiet_tail: "5s"),
)"#;

#[test]
fn relays_that_suspect_each_other_publish_every_event() {
    let seeds = amount(1, 100);
    for (relays, timeout) in [("2", r#""10ms""#), ("2", r#""19ms""#), ("3", r#""0s""#)] {
        let sets = [("protocol.relays", relays), ("protocol.takeover_after", timeout)];
        check_seeds(&plan("takeover", SHORT_TIMEOUT, &sets), seeds).assert_exercised(6, seeds / 2);
    }
}

#[test]
#[ignore = "slow"]
fn relays_that_suspect_each_other_livelock_in_version_4() {
    let plan = plan("takeover", SHORT_TIMEOUT, &[("version", "4")]);
    let (_, results) = plan.runner().judge(Seed(1));
    assert!(violates("forgetting", &results), "{results:?}");
}

#[test]
#[ignore = "slow"]
fn a_dead_relay_is_replaced_despite_earlier_false_suspicions() {
    const CRASH: &str = r#"[(id: "gone", when: Times(count: 1, within: ("50ms", "500ms")),
        do: Crash(node: Node("relay"), down: "forever"))]"#;
    let seeds = amount(5, 100);
    let plan = plan("takeover", SHORT_TIMEOUT, &[("faults", CRASH)]);
    check_seeds(&plan, seeds).assert_exercised(6, seeds / 2).assert_effective(1, seeds / 2);
}

#[test]
fn a_timeout_that_can_expire_for_a_healthy_relay_gets_a_warning() {
    const LONG: (&str, &str) = ("protocol.takeover_after", r#""80ms""#);
    let cases: [(&[_], _); 6] = [
        (&[], true),
        (&[("protocol.relays", "1")], false),
        (&[("protocol.share", "Everything")], false),
        (&[LONG], false),
        (&[LONG, ("network.latency", r#"Uniform("1ms", "80ms")"#)], true),
        (&[LONG, ("disk.force", r#"Fixed("45ms")"#)], true),
    ];
    for (sets, is_too_short) in cases {
        let warnings = plan("takeover", SHORT_TIMEOUT, sets).warnings;
        let has_warning = warnings.iter().any(|it| it.message.contains("for a healthy node"));
        assert_eq!(has_warning, is_too_short, "{sets:?}");
    }
}
