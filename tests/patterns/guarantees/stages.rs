//! The workload and run length with which each protocol's settings are drawn.
//!
//! ```text
//!   Stage { protocol, workload, patience, span, examples } ──▶ one test
//! ```

use super::{check_guarantees, drawing::Examples};

/// The fixed parts of a protocol's random scenarios.
pub(super) struct Stage {
    pub(super) protocol: &'static str,
    /// The workload. `RATE` is replaced by the request rate.
    pub(super) workload: &'static str,
    /// How long clients wait, in seconds.
    pub(super) patience: u64,
    /// The length of a run, in seconds. All but the first second is the quiet tail.
    pub(super) span: u64,
    /// Values for settings whose schema is not enough to draw useful ones.
    pub(super) examples: Examples,
    /// Fault rules that the protocol is built for, and that are therefore drawn more often.
    pub(super) faults: &'static [&'static str],
}

macro_rules! stages {
    ($($test:ident: $stage:expr;)*) => {
        $(#[test]
        fn $test() {
            check_guarantees(&$stage);
        })*

        pub(super) const STAGES: &[Stage] = &[$($stage),*];
    };
}

const KEPT: &str = r#"[
    (name: "wish", service: Order, kind: Kept),
    (name: "goods", service: Inventory, after: ["wish"]),
    (name: "money", service: Payment, after: ["wish"], kind: Kept),
    (name: "parcel", service: Shipping, after: ["goods", "money"], kind: Pivot),
    (name: "letter", service: Notification, after: ["parcel"], kind: Retriable),
]"#;

const NESTED: &str = r#"[
    (name: "order", service: Order),
    (name: "fulfilment", after: ["order"], steps: [
        (name: "left", service: Inventory),
        (name: "right", service: Payment),
        (name: "box", service: Shipping, after: ["left", "right"]),
    ]),
    (name: "letter", service: Notification, after: ["fulfilment"]),
]"#;

const ALTERNATIVES: &str = r#"[
    (name: "order", service: Order),
    (name: "inventory", service: Inventory, after: ["order"]),
    (name: "payment", service: Payment, after: ["order"]),
    (name: "shipping", service: Shipping, after: ["inventory", "payment"], kind: Pivot),
    (name: "voucher", service: Payment, instead_of: "payment"),
    (name: "invoice", service: Notification, instead_of: "voucher"),
    (name: "supplier", service: Order, instead_of: "inventory"),
]"#;

const SHORT_CHOREOGRAPHY: &str = r#"[
    (name: "order"),
    (name: "payment", action: Charge, after: ["order"]),
    (name: "shipping", after: ["payment"], kind: Pivot),
]"#;

const SUBSCRIPTIONS: &str = r#"[
    (event: Did, of: "order", by: ["payment"]),
    (event: Failed, of: "payment", by: ["order"]),
    (event: Undid, of: "payment", by: ["order"]),
    (event: Cancel, of: "shipping", by: ["shipping"]),
]"#;

const REFUSALS: &[&str] = &["", "", "", r#"Chance("10%")"#, r#"Always(["shipping"])"#];

const UNDO_REFUSALS: &[&str] = &["", "", "", r#"Chance("30%")"#, r#"Always(["payment"])"#];

/// Acknowledgement policies of the write-ahead log, weighted towards the durable ones.
const ACKNOWLEDGE: &[&str] = &[
    "",
    "",
    "EachCommit",
    "EachCommit",
    "Group(window: \"1ms\")",
    "Group(window: \"1ms\")",
    "Group(window: \"2ms\")",
    "Group(window: \"20ms\")",
    "Interval(\"20ms\")",
    "Never",
];

const DAMAGE: &[&str] = &["", "", "", "", "Truncate", "Skip"];

const REDO_FROM: &[&str] = &["", "", "", "", "", "CheckpointEnd", "LastSegment"];

const LOG_FAULTS: &[&str] = &[
    r#"when: Times(count: (2, 4), within: ("650ms", "900ms")), do: Crash(node: Any, down: "1ms..40ms")"#,
    r#"when: Times(count: (2, 4), within: ("100ms", "900ms")), do: Crash(node: Any, down: "1ms..20ms")"#,
    r#"when: Times(count: (1, 4), within: ("100ms", "800ms")), do: BadDisk(node: Any, how: Rots())"#,
];

const ORDERS: &str = r#"Orders(clients: 3, rate: "RATE", items: 3, customers: 6, quantity_max: 3, cancel: "10%", until: "700ms")"#;

stages! {
    guarantees_of_two_phase_commit_hold_in_random_configurations: Stage {
        protocol: "TwoPhaseCommit",
        workload: r#"Transfers(clients: 3, rate: "RATE", accounts: 9, audits: "5%", until: "700ms")"#,
        patience: 2, span: 6, examples: &[
            ("begin", &["", "", "ResourceManager(coordinator: Apart)", "ResourceManager(coordinator: CoLocated)"]),
            ("refuse", &["", "", "", r#"Chance("10%")"#, r#"Always(["p1"])"#]),
            ("enlist", &["", "All"]),
            ("termination", &["", "", "", "Cooperative", "Cooperative", "Scan(AtBoot)", r#"Scan(Every("80ms"))"#]),
            ("read_only_votes", &["", "Off"]),
            ("work", &["", "First"]),
            ("work_limit", &["", "", r#""100ms""#, r#""1s""#]),
            ("conflict", &["", "", "", "Wait(Local)", "Wait(WaitDie)", "Wait(WaitDie)", r#"Wait(Global(every: "30ms"))"#]),
            ("outcomes", &["", "", "Forgotten"]),
            ("unknown", &["", "Resend", "Report"]),
            ("in_doubt", &["", "", "", "", r#"Guess(after: "30ms", outcome: Abort)"#, r#"Guess(after: "30ms", outcome: Commit)"#]),
            ("ids", &["", "Counter"]),
        ], faults: &[],
    };
    guarantees_of_relay_hold_in_random_configurations: Stage {
        protocol: "Relay",
        workload: r#"Appends(clients: 3, rate: "RATE", until: "700ms")"#,
        patience: 2, span: 6, examples: &[], faults: &[],
    };
    guarantees_of_orchestrated_sagas_hold_in_random_configurations: Stage {
        protocol: "SagaOrchestration", workload: ORDERS,
        patience: 2, span: 10, examples: &[
            ("refuse", REFUSALS),
            ("refuse_undo", UNDO_REFUSALS),
            ("failed_undo", &["", "Park", "Continue"]),
            ("steps", &["", "", "", KEPT, NESTED, ALTERNATIVES]),
            ("store", &["", "", "", r#"(workers: 4, latency: "1ms")"#, r#"(workers: 3, keep_finished: "40ms")"#]),
            ("unmatched", &["", "Redeliver(2)"]),
        ], faults: &[],
    };
    guarantees_of_choreographed_sagas_hold_in_random_configurations: Stage {
        protocol: "SagaChoreography", workload: ORDERS,
        patience: 2, span: 10, examples: &[
            ("refuse", REFUSALS),
            ("refuse_undo", UNDO_REFUSALS),
            ("failed_undo", &["", "Park", "Continue"]),
            ("steps", &["", "", "", "", SHORT_CHOREOGRAPHY]),
            ("subscriptions", &["", "", "", "", "", "", "", "", "", SUBSCRIPTIONS]),
        ], faults: &[],
    };
    guarantees_of_outbox_hold_in_random_configurations: Stage {
        protocol: "Outbox",
        workload: r#"Appends(clients: 3, rate: "RATE", keys: 3, until: "700ms")"#,
        patience: 2, span: 8, examples: &[("slow", &["", "Chance(\"30%\")", "Keys([0])"]), ("think", &["(\"5ms\", \"60ms\")"])], faults: &[],
    };
    guarantees_of_change_data_capture_hold_in_random_configurations: Stage {
        protocol: "Cdc",
        workload: r#"Rows(clients: 3, rate: "RATE", keys: 12, deletes: "25%", renames: "15%", until: "700ms")"#,
        patience: 2, span: 8,
        examples: &[
            ("retention", &["", "", "", "Last(5)", "Nothing"]),
            ("if_gone", &["", "SkipAhead"]),
            ("alter_at", &["", "", "\"300ms\""]),
        ],
        faults: &[],
    };
    guarantees_of_data_synchronisation_hold_in_random_configurations: Stage {
        protocol: "DataSync",
        workload: r#"Rows(clients: 3, rate: "RATE", keys: 12, deletes: "25%", renames: "0%", until: "700ms")"#,
        patience: 2, span: 8,
        examples: &[("version_2_from", &["", "", "10"]), ("copies_upgrade_after", &["", "\"100ms\""])],
        faults: &[],
    };
    guarantees_of_idempotency_keys_hold_in_random_configurations: Stage {
        protocol: "IdempotencyKey",
        workload: r#"Charges(clients: 3, rate: "RATE", again: "30%", within: "60ms", other_amount: "25%", until: "700ms")"#,
        patience: 8, span: 10, examples: &[], faults: &[],
    };
    guarantees_of_quorums_hold_in_random_configurations: Stage {
        protocol: "Quorum",
        workload: r#"Registers(clients: 3, think: "5ms", keys: 2, reads: "50%", until: "700ms")"#,
        patience: 1, span: 6, examples: &[
            ("mode", &["Abd", "Abd", "Dynamo"]),
            ("quorum", &["", "", "Sloppy"]),
            ("handoff", &["", r#"Every("100ms")"#]),
            ("spares", &["", "1", "2"]),
            ("order", &["", "", "Query", "CoordinatorClock", "ClientClock", "VersionVectors"]),
            ("purge", &[""]),
        ], faults: &[],
    };
    guarantees_of_quorums_hold_with_random_refills_and_moves: Stage {
        protocol: "Quorum",
        workload: r#"Registers(clients: 3, think: "5ms", keys: 3, reads: "60%", until: "700ms")"#,
        patience: 1, span: 8, examples: &[
            ("mode", &["Abd", "Abd", "Abd", "Dynamo"]),
            ("spares", &["", "1", "2", "2"]),
            ("deadline", &[r#""100ms""#, r#""300ms""#]),
            ("refill", &["From(One)", "From(Enough)", "From(Enough)", "From(All)"]),
            ("moves", &[
                "",
                "",
                r#"[(at: "200ms", from: "r1", to: "r4")]"#,
                r#"[(at: "100ms", from: "r2", to: "r4"), (at: "300ms", from: "r1", to: "r2")]"#,
            ]),
            ("purge", &[""]),
        ], faults: &[],
    };
    guarantees_of_quorums_hold_with_random_purges: Stage {
        protocol: "Quorum",
        workload: r#"Rows(clients: 3, think: "15ms", keys: 4, reads: "30%", deletes: "35%", renames: "0%", until: "700ms")"#,
        patience: 1, span: 6, examples: &[
            ("handoff", &["", r#"Every("100ms")"#, r#"Every("400ms")"#]),
            ("spares", &["", "1", "2"]),
            ("order", &["", "ClientClock", "VersionVectors", "VersionVectors"]),
            ("purge", &["AfterRepair"]),
        ], faults: &[],
    };
    guarantees_of_multi_master_hold_in_random_configurations: Stage {
        protocol: "MultiMaster",
        workload: r#"Rows(clients: 3, rate: "20/s", keys: 20, deletes: "25%", renames: "0%", until: "700ms")"#,
        patience: 1, span: 6,
        examples: &[("conflict", &["LastWriteWins", "Siblings(Dotted)", "Siblings(Plain)", "Merge", "Set"])],
        faults: &[],
    };
    guarantees_of_replicated_counters_hold_in_random_configurations: Stage {
        protocol: "MultiMaster",
        workload: r#"Rows(clients: 3, rate: "RATE", keys: 4, deletes: "0%", renames: "0%", appends: "100%", until: "700ms")"#,
        patience: 1, span: 6, examples: &[("conflict", &["Counter"])], faults: &[],
    };
    guarantees_of_soft_deletes_hold_in_random_configurations: Stage {
        protocol: "SoftDelete",
        workload: r#"Rows(clients: 3, rate: "40/s", keys: 6, reads: "25%", deletes: "20%", renames: "0%", appends: "20%", restores: "15%", values: 8, until: "700ms")"#,
        patience: 1, span: 6, examples: &[], faults: &[],
    };
    guarantees_of_migrations_hold_in_random_configurations: Stage {
        protocol: "Migration",
        workload: r#"Rows(clients: 3, rate: "40/s", keys: 6, reads: "50%", deletes: "10%", renames: "0%", until: "700ms")"#,
        patience: 1, span: 12, examples: &[], faults: &[],
    };
    guarantees_of_backups_hold_in_random_configurations: Stage {
        protocol: "BackupRestore",
        workload: r#"Transfers(clients: 3, rate: "RATE", accounts: 6, until: "900ms")"#,
        patience: 1, span: 4,
        examples: &[
            ("method", &["Cut", "Cut", "Archive", "Archive", "Separate"]),
            ("rewind", &["", r#"Once(after: "500ms", by: "0s")"#, r#"Once(after: "700ms", by: "150ms")"#]),
        ],
        faults: &[
            r#"when: Times(count: (1, 3), within: ("200ms", "900ms")), do: Crash(node: AnyOf("service"), down: "20ms..200ms", disk: Wipe)"#,
        ],
    };
    guarantees_of_locking_hold_in_random_configurations: Stage {
        protocol: "Locking",
        workload: r#"Transfers(clients: 3, think: "5ms", accounts: 6, until: "700ms")"#,
        patience: 1, span: 6,
        examples: &[("scheme", &["Optimistic", "Pessimistic", "Leases"])],
        faults: &[],
    };
    guarantees_of_write_ahead_log_hold_in_random_configurations: Stage {
        protocol: "Wal",
        workload: r#"Registers(clients: 4, think: "3ms", keys: 16, reads: "40%", until: "700ms")"#,
        patience: 1, span: 4,
        examples: &[
            ("acknowledge", ACKNOWLEDGE),
            ("seal", &["", "", "BeforeAcknowledge", "Never"]),
            ("standby", &["", "Synchronous", "Synchronous", "Asynchronous"]),
            ("takeover", &["", "", "", "After(silence: \"80ms\", lease: \"50ms\")"]),
            ("transactions", &[""]),
            ("damage", DAMAGE),
            ("redo_from", REDO_FROM),
            ("page_sectors", &["", "", "2", "3"]),
        ],
        faults: LOG_FAULTS,
    };
    guarantees_of_transactions_in_a_log_hold_in_random_configurations: Stage {
        protocol: "Wal",
        workload: r#"Transfers(clients: 4, think: "3ms", accounts: 12, amount_max: 60, audits: "10%", until: "700ms")"#,
        patience: 1, span: 4,
        examples: &[
            ("acknowledge", ACKNOWLEDGE),
            ("seal", &["", "", "BeforeAcknowledge", "Never"]),
            ("standby", &[""]),
            ("takeover", &[""]),
            ("standby_reads", &[""]),
            ("transactions", &[
                "()",
                r#"(buffer_pages: 0, think: "0s")"#,
                r#"(steal: false, buffer_pages: 1, think: "8ms")"#,
                "(steal: false, force: true)",
                r#"(force: true, buffer_pages: 1, think: "20ms")"#,
            ]),
            ("damage", DAMAGE),
            ("redo_from", REDO_FROM),
            ("page_sectors", &["", "2", "3"]),
        ],
        faults: LOG_FAULTS,
    };
    guarantees_of_event_sourcing_hold_in_random_configurations: Stage {
        protocol: "EventSourcing",
        workload: r#"BankAccounts(clients: 3, rate: "RATE", accounts: 4, corrections: "5%", closes: "2%", time_travel: "15%", until: "700ms")"#,
        patience: 2, span: 6,
        examples: &[
            ("snapshots", &["", "3", "5", "10"]),
            ("upgrade", &["", "\"200ms\"", "\"400ms\""]),
            ("increments", &["", "1", "4"]),
            ("timestamps", &["", "Recorded", "Recorded", "Recorded"]),
            ("granularity", &["", "", "2", "5"]),
            ("partitions", &["", "", "2", "4"]),
        ],
        faults: &[],
    };
    guarantees_of_services_hold_in_random_configurations: Stage {
        protocol: "Services",
        workload: r#"Shoppers(clients: 3, rate: "RATE", items: 3, write_offs: "5%", browses: "5%", reports: "2%", until: "700ms")"#,
        patience: 1, span: 6,
        examples: &[
            ("ownership.databases", &["", "", "Shared"]),
            ("composition.pages", &["", "Complete", "Snapshot"]),
            ("reference.prices", &["", "", "", "Cached(\"80ms\")", "Copied(\"100ms\")", "Embedded"]),
        ],
        faults: &[],
    };
    guarantees_of_retry_storms_hold_in_random_configurations: Stage {
        protocol: "RetryStorm",
        workload: r#"Registers(clients: 3, rate: "RATE", reads: "100%", until: "700ms")"#,
        patience: 1, span: 8,
        examples: &[("work", &["", "Fixed(\"1ms\")", "Exponential(floor: \"0s\", mean: \"4ms\")"])],
        faults: &[],
    };
    guarantees_of_cqrs_hold_in_random_configurations: Stage {
        protocol: "Cqrs",
        workload: r#"BankAccounts(clients: 4, rate: "RATE", accounts: 4, reads: "50%", old_balances: "0%", closes: "1%", until: "700ms")"#,
        patience: 2, span: 6,
        examples: &[
            ("views", &["", "", "[KeyValue, KeyValue]", "[Search, Graph]", "[]"]),
            ("place", &["", "", "", "SameDatabase"]),
            ("cache_max", &["", "1", "2"]),
            ("rebuild", &["", "\"200ms\"", "\"400ms\""]),
            ("poison", &["", "", "7", "30"]),
            ("results", &["", "Cached"]),
        ],
        faults: &[],
    };
    guarantees_of_raft_hold_in_random_configurations: Stage {
        protocol: "Raft",
        workload: r#"Registers(clients: 4, think: "10ms", keys: 3, reads: "50%", cas: "25%", until: "700ms")"#,
        patience: 1, span: 6,
        examples: &[
            ("reads", &["", "Log", r#"Lease("30ms")"#]),
            ("batch_max", &["", "1", "3"]),
            ("snapshot_after", &["", "None", "1", "10"]),
        ],
        faults: &[
            r#"when: Times(count: (1, 1), within: ("50ms", "400ms")), do: Crash(node: Node("n0"), down: "300ms..500ms")"#,
            r#"when: Times(count: (1, 1), within: ("50ms", "400ms")), do: Cut(groups: [Nodes(["n0"]), Rest], for: "300ms..500ms")"#,
        ],
    };
    guarantees_of_primary_and_replicas_hold_in_random_configurations: Stage {
        protocol: "PrimaryReplica",
        workload: r#"Registers(clients: 4, think: "3ms", keys: 3, reads: "50%", until: "700ms")"#,
        patience: 1, span: 6,
        examples: &[("failover", &[
            "",
            r#"ByHand(to: 2, after: "300ms")"#,
            r#"Monitors(count: 3, silence: "150ms", lease: "100ms")"#,
            r#"Monitors(count: 5, silence: "250ms", lease: "180ms")"#,
        ])],
        faults: &[
            r#"when: Times(count: (1, 1), within: ("100ms", "400ms")), do: Crash(node: Node("n1"), down: "400ms..600ms")"#,
            r#"when: Times(count: (1, 1), within: ("100ms", "400ms")), do: Cut(groups: [Nodes(["n1"]), Rest], for: "400ms..600ms")"#,
        ],
    };
}
