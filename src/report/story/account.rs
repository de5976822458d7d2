//! The steps of a violation whose checker tells its own story, as `Serial` does for a race.
//!
//! ```text
//!   Finding.account ──▶ one step for each of its steps, in place of the causal slice
//! ```

use super::step::{Shape, Step, StepKind};
use crate::engine::{
    events::signal::SignalKind,
    observe::trace::finding::{Account, AccountStep},
};

pub(super) fn steps(account: &Account) -> Vec<Step> {
    account.steps.iter().map(step).collect()
}

fn step(told: &AccountStep) -> Step {
    let AccountStep { signal, node, request, actor, predicate } = told;
    let (kind, shape) = match signal.what {
        SignalKind::Crashed(_) => (StepKind::Fault, Shape::Outage((*node).into())),
        _ => (StepKind::Action, Shape::Note((*node).into())),
    };
    let mark = shape.mark(signal.at, predicate);
    let step = Step::new(Some(*node), &format!("{actor} {predicate}"), mark);
    Step { operation: *request, ..step.in_event(signal.event).of_kind(kind) }
}
