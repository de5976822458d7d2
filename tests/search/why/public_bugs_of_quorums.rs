//! Public bugs of quorum stores, as shipped scenarios.
//!
//! ```text
//!   scenario ──sweep──▶ found      ──run──▶ the decisive steps, in order      ──why──▶ the repair
//! ```
//!
//! The decisive steps are model-labelled, from the report that each case links to.

use super::public_bugs::Case;

/// <https://blog.scottlogic.com/2017/10/06/cassandra-eventual-consistency.html>
#[test]
#[ignore = "slow"]
fn consistency_levels_are_too_low_for_the_quorums_to_overlap() {
    Case {
        scenario: "quorum/partial_quorums_are_stale",
        overrides: "",
        property: "linearizable",
        steps: &["to write", "succeeded", "to read", "sent State"],
        repair: "protocol.r=All",
    }
    .check();
}

/// <https://github.com/basho/riak_kv/pull/1094>
#[test]
#[ignore = "slow"]
fn an_old_tombstone_outranks_a_key_whose_counter_has_restarted() {
    Case {
        scenario: "quorum/an_old_tombstone_hides_a_new_key",
        overrides: "",
        property: "replicas_keep",
        steps: &[
            "to delete key 0",
            "to write 2",
            "had purged a tombstone",
            "took a tombstone of key 0 that r4 had kept",
        ],
        repair: "ablate=[",
    }
    .check();
}

/// <https://github.com/scylladb/scylladb/pull/26319>
#[test]
fn repair_allows_a_purge_while_an_older_write_is_deferred() {
    Case {
        scenario: "quorum/a_hint_outlives_a_purge",
        overrides: "",
        property: "stays_deleted",
        steps: &[
            "a partition",
            "deleted key 0",
            "purged the tombstone of key 0",
            "took a value of key 0 that r4 had kept",
        ],
        repair: "ablate=[]",
    }
    .check();
}

#[test]
#[ignore = "slow"]
fn the_acknowledgement_of_one_replica_is_counted_twice() {
    Case {
        scenario: "quorum/a_reply_is_counted_twice",
        overrides: "",
        property: "linearizable",
        steps: &["r1 stored 1", "counted the reply of r1 to o1 twice", "to read"],
        repair: "ablate=[]",
    }
    .check();
}

#[test]
#[ignore = "slow"]
fn a_replaced_replica_is_refilled_from_the_one_stale_peer() {
    Case {
        scenario: "quorum/a_refill_copies_from_a_stale_replica",
        overrides: "",
        property: "linearizable",
        steps: &["a partition", "losing its disk", "refilled from r3 alone", "to read"],
        repair: "From(Enough)",
    }
    .check();
}
