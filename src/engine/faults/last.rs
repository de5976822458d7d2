//! Aims a fault at the node that has last reached a step, as `Last("leader")` does.
//!
//! ```text
//!   the rule fires ──▶ that node becomes its target, or moves to its side of the partition
//!                  └─▶ no node has reached the step ──▶ nothing is injected
//! ```

use super::{FaultRule, FaultTarget};
use crate::engine::prelude::*;

/// A part of a fault rule that is known only when it fires.
#[derive(Clone, Debug)]
pub struct LastAtStep {
    /// The id of the rule.
    pub(crate) rule: String,
    pub(crate) step: u16,
    /// The index of the partition's side, or `None` for the target.
    pub(crate) side: Option<u8>,
}

impl Core {
    /// Returns a rule with its nodes filled in, unless one of them does not exist yet.
    pub(super) fn aim_at_last(&mut self, definition: &FaultRule) -> Option<FaultRule> {
        let mut aimed = definition.clone();
        let parts = self.setup.last_at_steps.clone();
        for part in parts.iter().filter(|part| part.rule == definition.id) {
            let node = *self.host_state().last_at_step.get(&part.step)?;
            match (part.side, &mut aimed.what) {
                (Some(side), FaultAction::Cut { groups, .. }) => groups[usize::from(node.0)] = side,
                (_, action) => {
                    let target = action.drawn_params().target.expect("a fault with `node` has one");
                    *target = FaultTarget::OneOf(vec![node]);
                }
            }
        }
        Some(aimed)
    }
}
