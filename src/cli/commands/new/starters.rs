//! Starter scenarios: one per protocol, which passes until a single line is uncommented.
//!
//! ```text
//!   settings, steps ◀── registry      latency, faults, a step to omit ◀── the table below
//!   new ──▶ run: holds ──▶ uncomment `ablate` ──▶ run: VIOLATED ──▶ shrink ──▶ why
//! ```
//!
//! A starter should show both success and failure. Each has the faults that its chosen step
//! protects against, and fails with seed 1 when that step is omitted. A sweep exercises every
//! property that it checks. A test covers the whole sequence. A protocol that is not in the table
//! uses its own example, without faults.

use crate::{
    base::text::wrap::paragraph,
    engine::sim::runner::{ExampleScenario, ProtocolFactory},
    teaching::manual::settings,
};

/// The protocol-specific parts of a starter scenario.
struct Starter {
    protocol: &'static str,
    /// The protocol settings that differ from the defaults.
    settings: &'static str,
    /// The network latency distribution.
    latency: &'static str,
    workload: &'static str,
    faults: &'static str,
    checks: &'static str,
    /// The step that the starter suggests omitting.
    step: &'static str,
    /// The `expect` value when the step is omitted. If empty, the scenario expects a violation of
    /// the property that the step protects.
    violates: &'static str,
}

/// The default values for the fields that a protocol's `Starter` does not set.
const DEFAULTS: Starter = Starter {
    protocol: "",
    settings: "",
    latency: r#"Uniform("1ms", "3ms")"#,
    workload: "",
    faults: r#"(id: "crashes", when: Times(count: (4, 8), within: ("0s", "2s")), do: Crash(node: Any, down: "300ms"))"#,
    checks: "",
    step: "",
    violates: "",
};

const STARTERS: &[Starter] = &[
    Starter {
        protocol: "TwoPhaseCommit",
        workload: r#"Transfers(clients: 1, rate: "20/s", accounts: 10, until: "2s")"#,
        // Some seeds have no crash: nontriviality is exercised by runs without faults.
        faults: r#"(id: "crash", when: Times(count: (0, 3), within: ("0s", "2s")), do: Crash(node: Any, down: "500ms"))"#,
        checks: "AtomicCommit, Conservation",
        step: "StayInDoubt",
        violates: r#"ViolatesAll(["atomic_commit.agreement", ".."])"#,
        ..DEFAULTS
    },
    Starter {
        protocol: "Relay",
        workload: r#"Appends(clients: 1, rate: "20/s", until: "2s")"#,
        checks: "Delivery, Progress",
        step: "Deduplicate",
        ..DEFAULTS
    },
    Starter {
        protocol: "SagaOrchestration",
        workload: r#"Orders(clients: 1, rate: "20/s", until: "2s")"#,
        checks: "Saga, Progress",
        step: "IdempotentStep",
        ..DEFAULTS
    },
    Starter {
        protocol: "SagaChoreography",
        settings: r#"refuse: Chance("10%")"#,
        workload: r#"Orders(clients: 1, rate: "20/s", until: "2s")"#,
        checks: "Saga",
        step: "ForceTurn",
        violates: r#"ViolatesAll(["saga.termination", ".."])"#,
        ..DEFAULTS
    },
    Starter {
        protocol: "Outbox",
        // Slow transactions commit out of id order. Without them, the step makes no difference.
        settings: r#"slow: Chance("30%")"#,
        workload: r#"Appends(clients: 2, rate: "40/s", keys: 3, until: "1s")"#,
        faults: "",
        checks: "Publication, Forgetting, Progress",
        step: "InOrderOfCommits",
        ..DEFAULTS
    },
    Starter {
        protocol: "Cdc",
        workload: r#"Rows(clients: 2, rate: "20/s", keys: 8, until: "2s")"#,
        checks: "Copy",
        step: "RetryPublish",
        violates: r#"ViolatesAll(["copy.complete", "copy.converges"])"#,
        ..DEFAULTS
    },
    Starter {
        protocol: "DataSync",
        workload: r#"Rows(clients: 2, rate: "20/s", keys: 8, renames: "0%", until: "2s")"#,
        checks: "Copy, Progress",
        step: "ForceCommit",
        violates: r#"ViolatesAll(["copy.order", ".."])"#,
        ..DEFAULTS
    },
    Starter {
        protocol: "IdempotencyKey",
        settings: r#"decline: "10%""#,
        workload: r#"Charges(clients: 2, rate: "20/s", again: "20%", other_amount: "10%", until: "2s")"#,
        checks: "Idempotency, Progress",
        step: "ForceCommit",
        ..DEFAULTS
    },
    Starter {
        protocol: "Quorum",
        latency: r#"Uniform("1ms", "30ms")"#,
        workload: r#"Registers(clients: 4, rate: "100/s", keys: 1, until: "2s")"#,
        faults: r#"(id: "crashes", when: Times(count: (3, 5), within: ("0s", "2s")), do: Crash(node: Any, down: "300ms"))"#,
        checks: "Linearizable, Progress",
        step: "WaitForReadQuorum",
        ..DEFAULTS
    },
    Starter {
        protocol: "Raft",
        workload: r#"Registers(clients: 4, rate: "100/s", keys: 1, until: "2s"),
    clients: (server: Leader)"#,
        checks: "RaftSafety, Linearizable, Progress",
        step: "PersistEntries",
        violates: r#"ViolatesAll(["raft.leader_completeness", ".."])"#,
        ..DEFAULTS
    },
    Starter {
        protocol: "PrimaryReplica",
        workload: r#"Registers(clients: 4, rate: "100/s", keys: 1, until: "2s"),
    clients: (server: Leader)"#,
        checks: "Linearizable, Progress",
        step: "ForceLog",
        ..DEFAULTS
    },
    Starter {
        protocol: "MultiMaster",
        workload: r#"Rows(clients: 2, rate: "20/s", keys: 8, renames: "0%", until: "2s")"#,
        faults: r#"(id: "crashes", when: Times(count: (3, 5), within: ("0s", "2s")), do: Crash(node: Any, down: "300ms"))"#,
        checks: "StrongConvergence, ReplicasAgree, StaysDeleted, Progress",
        step: "Compare",
        ..DEFAULTS
    },
    Starter {
        protocol: "SoftDelete",
        workload: r#"Rows(clients: 2, rate: "40/s", keys: 8, renames: "0%", reads: "30%", appends: "20%", restores: "20%", until: "2s")"#,
        faults: "",
        checks: "SoftDeletes, ReplicasAgree, Progress",
        step: "FilterDeleted",
        ..DEFAULTS
    },
    Starter {
        protocol: "Migration",
        workload: r#"Rows(clients: 4, rate: "200/s", keys: 8, reads: "50%", renames: "0%", until: "2s")"#,
        faults: "",
        checks: "Linearizable, StoresAgree, Progress",
        step: "FinishWrites",
        ..DEFAULTS
    },
    Starter {
        protocol: "BackupRestore",
        latency: r#"Uniform("5ms", "15ms")"#,
        workload: r#"Transfers(clients: 2, rate: "100/s", accounts: 2, until: "1s")"#,
        faults: r#"(id: "lost", when: At("600ms"), do: Crash(node: "s1", down: "100ms", disk: Wipe))"#,
        checks: "Ledgers, DataLoss, Progress",
        step: "RestoreChannels",
        violates: r#"ViolatesAll(["ledgers.in_flight", "ledgers.balance"])"#,
        ..DEFAULTS
    },
    Starter {
        protocol: "Locking",
        workload: r#"Transfers(clients: 4, think: "5ms", accounts: 4, until: "2s")"#,
        faults: "",
        checks: "Isolation, Conservation, Progress",
        step: "ValidateReads",
        ..DEFAULTS
    },
    Starter {
        protocol: "EventSourcing",
        settings: "snapshots: 10",
        workload: r#"BankAccounts(clients: 2, rate: "100/s", accounts: 2, withdrawals: "50%", until: "2s")"#,
        faults: "",
        checks: "EventStreams, Publication, Progress",
        step: "JudgeAgain",
        ..DEFAULTS
    },
    Starter {
        protocol: "Services",
        settings: r#"stock: 5, reference: (stock: Copied("1s"))"#,
        workload: r#"Shoppers(clients: 4, rate: "20/s", items: 2, until: "2s")"#,
        faults: "",
        checks: "Ownership, Progress",
        step: "SellFromTable",
        ..DEFAULTS
    },
    Starter {
        protocol: "RetryStorm",
        settings: r#"work: "20ms", deadline: "300ms", front: (timeout: "300ms", retry: Immediate)"#,
        workload: r#"Registers(clients: 4, rate: "10/s", reads: "100%", until: "3s")"#,
        faults: r#"(id: "outage", when: At("200ms"), do: Crash(node: "server", down: "1s"))"#,
        checks: r#"Goodput(within: "800ms")"#,
        step: "DropExpired",
        ..DEFAULTS
    },
    Starter {
        protocol: "Cqrs",
        workload: r#"BankAccounts(clients: 2, rate: "100/s", accounts: 2, reads: "50%", old_balances: "0%", withdrawals: "10%", until: "2s")"#,
        faults: "",
        checks: "ReadModels, Progress",
        step: "HonourToken",
        ..DEFAULTS
    },
    Starter {
        protocol: "Wal",
        workload: r#"Registers(clients: 8, rate: "200/s", keys: 8, until: "2s")"#,
        faults: r#"(id: "crash", when: Before(event: Step("ForceBeforeAcknowledge"), nth: 50), do: Crash(node: Actor, down: "300ms")),
        (id: "twice", when: Inside(event: Boot, nth: 2, effects: 99), do: Crash(node: Actor, down: "5ms"))"#,
        checks: "Recovery",
        step: "ForceBeforeAcknowledge",
        violates: r#"ViolatesAll(["recovery.acknowledged", "recovery.read"])"#,
        ..DEFAULTS
    },
];

/// The starter of `new system`. Its bug is in the architecture instead of an omitted step.
pub(super) const SYSTEM: &str = include_str!("starter/system.ron.txt");

/// The replacements that fix the bug of [`SYSTEM`], and the comments on it.
const SYSTEM_FIX: [(&str, &str); 4] = [
    (r#"Call(to: "psp.charge")"#, r#"Call(to: "psp.charge", idempotency_key: "order_id")"#),
    (" The design has one bug.", ""),
    (
        "Find it with `splitbrain sweep FILE`, then follow the `next` commands.",
        "Remove the `idempotency_key`, and a sweep finds a double charge.",
    ),
    (
        "Hint: events arrive at least once, and calls are retried. A `Call` can have an `idempotency_key`.",
        "Events arrive at least once, and calls are retried.",
    ),
];

/// Renders the starter scenario for `protocol`.
pub(super) fn starter(protocol: &dyn ProtocolFactory) -> String {
    let name = protocol.name();
    if name == "System" {
        return SYSTEM_FIX
            .iter()
            .fold(SYSTEM.to_owned(), |text, (old, new)| text.replace(old, new));
    }
    let ExampleScenario { workload, checks } = protocol.example();
    let steps = protocol.steps();
    let first = steps.first().map_or("Step", |step| step.name);
    let fallback = Starter { workload, checks, step: first, faults: "", ..DEFAULTS };
    let entry = STARTERS.iter().find(|entry| entry.protocol == name).unwrap_or(&fallback);
    let Starter { settings: given, latency, workload, faults, checks, step, violates, .. } = entry;
    let faults = if faults.is_empty() { String::new() } else { format!("        {faults},\n") };
    let omitted = steps.iter().find(|one| one.name == *step).map_or_else(String::new, |one| {
        let doc = paragraph(&format!("{step}: {}", one.doc.trim()), "    // ");
        let guards = one.guards;
        let violates = match *violates {
            "" => format!("Violates(\"{guards}\")"),
            several => several.to_owned(),
        };
        format!(
            "{doc}\n    // Uncomment `ablate` to omit this step: the run then violates \
             `{guards}`.\n    // ablate: [\"{step}\"],\n    // Uncomment `expect` to declare \
             that this violation is expected.\n    // expect: {violates},\n"
        )
    });
    let summary = match protocol.summary() {
        "" => format!("// {name}"),
        summary => paragraph(&format!("{name}: {summary}"), "// "),
    };
    let workload =
        if workload.is_empty() { String::new() } else { format!("    workload: {workload},\n") };
    let trigger = match steps.is_empty() {
        true => r#"At("1s"), do: Crash(node: Any"#.to_owned(),
        false => format!(r#"Before(event: Step("{step}"), nth: 1), do: Crash(node: Actor"#),
    };
    let settings = settings_comment(protocol);
    format!(
        r#"{summary}
Scenario(
    title: "{name}: a first run",
    // Its settings and their defaults; `splitbrain explain {name}` lists the allowed values:
{settings}    protocol: {name}({given}),
    network: (latency: {latency}, loss: "0.1%"),
{workload}    faults: [
{faults}        // (id: "first", when: {trigger}, down: "1s")),
        // (id: "pauses", when: Times(count: (0, 2), within: ("0s", "2s")), do: Pause(node: Any, for: "50ms..500ms")),
    ],
    // chaos: (mode: Aimed), // Each seed adds faults of its own, as with `--chaos=aimed`.
    checks: [{checks}],
{omitted}    run: (for: "5s", quiet_tail: "2s"),
)
"#
    )
}

/// Renders a protocol's default settings as comment lines.
fn settings_comment(protocol: &dyn ProtocolFactory) -> String {
    let default_text = protocol.default_settings();
    let described = protocol.settings().and_then(|form| settings::summary(form, &default_text));
    let lines = described.unwrap_or(default_text);
    lines.lines().flat_map(|line| ["    //   ", line, "\n"]).collect()
}
