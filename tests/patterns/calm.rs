//! Every protocol holds in fault-free runs.
//!
//! ```text
//!   every protocol with default settings × 1, 10, 100 requests a second × seeds ──▶ no violation
//! ```
//!
//! A new user starts with these settings, so the test checks every guarantee, and that every
//! request gets a response. Only the load varies: races that never occur at ten requests a second
//! may occur at a hundred.

use crate::amount::amount;
use crate::pattern::{assert_reach, check_seeds, plan};
use splitbrain::{engine::sim::runner::ProtocolFactory, scenario::registry::Registry};

fn seed_count() -> u64 {
    amount(1, 3)
}

/// Returns the text of a fault-free scenario that runs the protocol's example workload at `rate`
/// requests per second, and checks all of its guarantees.
fn starter_scenario(protocol: &dyn ProtocolFactory, rate: &str, seconds: u64) -> String {
    let workload = protocol.example().workload;
    let (before, rest) = workload.split_once("rate: \"").expect("the workload has a rate");
    let after = rest.split_once("/s\"").expect("the rate is per second").1;
    let (other_fields, _) = after.split_once("until: ").expect("the workload has an `until`");
    let (name, end) = (protocol.name(), seconds + 3);
    let with = |checks: &str| {
        format!(
            "Scenario(title: \"{name}: calm\", protocol: {name}(), \
             workload: {before}rate: \"{rate}/s\"{other_fields}until: \"{seconds}s\"), \
             checks: [{checks}], run: (for: \"{end}s\", quiet_tail: \"2s\"))"
        )
    };
    let guarantees = plan(name, &with("Progress"), &[]).configured.promised(&|_| false);
    let registry = Registry::built_in();
    let checks = registry.checks().iter().filter(|check| {
        let is_guaranteed =
            check.properties.iter().any(|property| guarantees.contains(&property.name));
        is_guaranteed || ["Answered", "Progress"].contains(&check.name)
    });
    let checks = checks.map(|check| check.name).collect::<Vec<_>>().join(", ");
    with(&checks)
}

#[test]
fn every_protocol_passes_its_checks_without_faults_at_any_request_rate() {
    // The default `System` is empty, and serves no request.
    for protocol in Registry::built_in().protocols().filter(|protocol| protocol.name() != "System")
    {
        for (rate, seconds) in [("1", 10), ("10", 3), ("100", 1)] {
            let text = starter_scenario(protocol, rate, seconds);
            let coverage = check_seeds(
                &plan(&format!("{}_at_{rate}", protocol.name()), &text, &[]),
                seed_count(),
            );
            assert_reach(coverage.exercised["progress"] > 0, format_args!("{text}"));
        }
    }
}
