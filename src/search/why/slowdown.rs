//! Derives a slower version of a scenario, as overrides.
//!
//! ```text
//!   each `Compute` · the latency of each external operation · the sync of the disks ──▶ × factor
//! ```
//!
//! Timeouts, timers and the network keep their durations, so a change that relies on work ending
//! before some timer fails here. `variations` lengthens the outages.

use super::{Override, workloads::WrittenWorkload};
use crate::{
    base::text::source::{SyntaxKind, SyntaxNode},
    scenario::write::line,
    search::prelude::*,
    vocabulary::blueprint::actions::ActionKind,
};

/// Returns the overrides that make work and disks slower by a factor. The run gets that much more
/// time, so that no rule fails only because the work is unfinished.
pub(super) fn slower(plan: &Plan, factor: u64) -> Vec<Override> {
    let scenario = &plan.scenario;
    let mut durations = vec![("disk.force".to_owned(), line(&scenario.disk.force))];
    durations.extend(computations(plan));
    durations.extend(external_latencies(plan));

    let scaled = durations.into_iter().map(|(path, value)| (path, multiply(&value, factor)));
    let idle_time = Duration::from_nanos(scenario.run.r#for.as_nanos().saturating_mul(factor - 1));
    scaled.chain(WrittenWorkload::of(plan).with_idle_time(idle_time)).collect()
}

/// Returns the path and the text of each `Compute`.
fn computations(plan: &Plan) -> Vec<Override> {
    let Some(system) = plan.catalog.blueprint() else { return Vec::new() };
    let mut found = Vec::new();
    for (index, action) in system.code.actions.iter().enumerate() {
        if matches!(action.kind, ActionKind::Compute) {
            found.push((system.code.path_of(index), action.span.of(&plan.text).to_owned()));
        }
    }
    found
}

/// Returns the path and the text of each latency that an external operation states.
fn external_latencies(Plan { text, tree, .. }: &Plan) -> Vec<Override> {
    let mut found = Vec::new();
    for (external, settings) in entries(text, tree.find(text, "protocol.externals").ok()) {
        for (operation, settings) in entries(text, settings.field(text, "operations")) {
            let Some(latency) = settings.field(text, "latency") else { continue };
            let path = format!("protocol.externals.{external}.operations.{operation}.latency");
            found.push((path, latency.text(text).to_owned()));
        }
    }
    found
}

/// Returns the names and the values of a map.
fn entries<'a>(text: &'a str, map: Option<&'a SyntaxNode>) -> Vec<(&'a str, &'a SyntaxNode)> {
    let Some(SyntaxKind::Map(entries)) = map.map(|node| &node.kind) else { return Vec::new() };
    entries.iter().filter_map(|(name, value)| Some((name.string(text)?, value))).collect()
}

/// Multiplies each quoted duration in a value, such as `Uniform("1ms", "5ms")` or `"1ms..5ms"`.
fn multiply(value: &str, factor: u64) -> String {
    let mut parts = Vec::new();
    for part in value.split('"') {
        let bounds = part.split("..").map(|bound| match bound.parse::<Duration>() {
            Ok(time) => Duration::from_nanos(time.as_nanos().saturating_mul(factor)).to_string(),
            Err(_) => bound.to_owned(),
        });
        parts.push(bounds.collect::<Vec<_>>().join(".."));
    }
    parts.join("\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_grow_and_shares_do_not() {
        let mixture = r#"Compute(Mixture([("25%", Fixed("50ms")), ("75%", "1ms..200ms")]))"#;
        let slower = r#"Compute(Mixture([("25%", Fixed("500ms")), ("75%", "10ms..2s")]))"#;
        assert_eq!(multiply(mixture, 10), slower);
    }
}
