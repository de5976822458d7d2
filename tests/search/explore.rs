//! Exhaustive exploration: shipped protocols, state counts derived by hand, and the two drivers.
//!
//! ```text
//!   scenario text ──▶ WorldModel ──breadth first──▶ counts · coverage · stories
//! ```

mod command;
mod differential;
mod file_systems;
mod frontier;
mod generated;
mod hidden;
mod known_answers;
mod law;
mod reductions;
mod shipped;
mod toy;

use splitbrain::{
    base::text::source::EditedText,
    scenario::{load::load, plan::Plan, registry::Registry},
    search::explore::{
        breadth_first::{ExploreResult, SearchOptions, breadth_first},
        world::{WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

/// Builds a two-phase commit scenario of transfers out of one account. `settings` configures the
/// protocol, and `fields` is added to the scenario's text.
fn plan(settings: &str, fields: &str) -> Plan {
    let run = if fields.contains("run:") { "" } else { "run: (for: \"2s\")," };
    let text = format!(
        r#"Scenario(
            title: "transfers",
            protocol: TwoPhaseCommit({settings}),
            workload: Requests([
                (at: "0ms", ask: Transfer(from: 0, to: 1, amount: 5)),
                (at: "1s", ask: Transfer(from: 0, to: 2, amount: 7)),
            ]),
            checks: [AtomicCommit, Durability, Conservation],
            {fields}
            {run}
        )"#
    );
    let loaded = load(&Registry::built_in(), "small", &EditedText::new(text));
    loaded.unwrap_or_else(|error| panic!("{:?}", error.mistakes))
}

/// Explores the whole state space, or up to the first violation.
fn explore(plan: &Plan, options: WorldOptions) -> (WorldModel, ExploreResult) {
    let model = WorldModel::new(plan, options);
    let explored =
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    for property in model.judged() {
        assert_eq!(model.undecided_reason(property.name), None);
    }
    (model, explored)
}
