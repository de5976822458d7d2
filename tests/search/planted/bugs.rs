//! The planted bugs, and the scenarios that search for them.
//!
//! ```text
//!   Bug { sound, planted, checks, breaks }   fault_free(protocol)   one request, fixed latencies
//!                                            swarm(protocol)        loss, duplicates, crashes
//! ```
//!
//! A scenario takes the protocol's settings as text, so that the correct variant runs under exactly
//! the same faults and latencies as the buggy one.

use super::{announcer, ledger, majority};
use splitbrain::{
    base::text::source::EditedText,
    scenario::{load::load, plan::Plan, registry::Registry},
};

/// A protocol with a planted bug that a setting enables.
pub(crate) struct Bug {
    /// Its correct settings and its buggy settings.
    pub(crate) sound: &'static str,
    pub(crate) planted: &'static str,
    /// The checks to apply.
    pub(crate) checks: &'static str,
    /// The property that the bug violates.
    pub(crate) breaks: &'static str,
}

/// A decision is sent before it is on disk.
pub(crate) const SEND_FIRST: Bug = Bug {
    sound: "Announcer(variant: Sound)",
    planted: "Announcer(variant: SendFirst)",
    checks: "AtomicCommit",
    breaks: "atomic_commit.agreement",
};

/// A participant in doubt aborts.
pub(crate) const UNILATERAL_ABORT: Bug =
    Bug { planted: "Announcer(variant: Impatient)", ..SEND_FIRST };

/// A duplicate item is counted again.
const NO_DEDUPLICATION: Bug = Bug {
    sound: "Ledger(variant: Sound)",
    planted: "Ledger(variant: Forgetful)",
    checks: "Delivery",
    breaks: "delivery.at_most_once",
};

/// One vote of two is enough.
const HALF_OF_VOTES: Bug = Bug {
    sound: "Majority(needs: All)",
    planted: "Majority(needs: Half)",
    checks: "AtomicCommit",
    breaks: "atomic_commit.validity",
};

/// All planted bugs.
pub(crate) const BUGS: [Bug; 4] = [SEND_FIRST, UNILATERAL_ABORT, NO_DEDUPLICATION, HALF_OF_VOTES];

/// Returns a registry of the built-in protocols and the three test protocols with planted bugs.
pub(crate) fn registry() -> Registry {
    Registry::built_in()
        .with_protocol::<announcer::Announcer>()
        .with_protocol::<ledger::Ledger>()
        .with_protocol::<majority::Majority>()
}

/// Loads a valid scenario text.
pub(crate) fn plan(text: &str) -> Plan {
    load(&registry(), "planted", &EditedText::new(text)).unwrap_or_else(|error| {
        panic!("{:?}\n{text}", error.mistakes);
    })
}

/// Builds a scenario with one request and no faults.
pub(crate) fn fault_free(protocol: &str, checks: &str) -> Plan {
    plan(&format!(
        r#"Scenario(
            title: "calm",
            protocol: {protocol},
            network: (latency: Fixed("1ms")),
            workload: Requests([(at: "0ms", ask: Audit)]),
            checks: [{checks}],
            run: (for: "1s"),
        )"#
    ))
}

/// Builds a scenario with random message loss, duplication, and crashes in the middle of handlers.
pub(crate) fn swarm(protocol: &str, checks: &str) -> Plan {
    plan(&format!(
        r#"Scenario(
            title: "swarm",
            protocol: {protocol},
            network: (latency: LogUniform("500us", "8ms"), loss: "3%", duplication: "3%"),
            disk: (force: Uniform("200us", "2ms")),
            workload: Appends(clients: 2, rate: "15/s", until: "300ms"),
            faults: [
                (id: "cuts", when: EachEffect(chance: "1%"), do: Crash(node: Actor, down: "20ms..150ms")),
            ],
            swarm: PerSeed,
            checks: [{checks}],
            run: (for: "1500ms", quiet_tail: "1s"),
        )"#
    ))
}
