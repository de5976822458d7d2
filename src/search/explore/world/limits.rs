//! The crashes that a model allows, and the parts of its scenario that it leaves out.
//!
//! `scope.rs` says what the scenario asks for. This file compares that with the model's mode.

use super::{ModelMode, WorldModel, WorldState};
use crate::{
    base::ids::NodeId,
    engine::{
        faults::CrashMode,
        untimed::{NodeStepper, TransitionId},
    },
    search::explore::scope::{NodeCrashes, Omission, ScenarioScope},
};

/// Returns how each node can crash. Unless the model keeps to the scenario's crashes, every node can
/// also lose power and restart.
pub(super) fn allowed_crashes(scope: &ScenarioScope, mode: ModelMode) -> Vec<NodeCrashes> {
    let mut nodes = scope.nodes.clone();
    for node in &mut nodes {
        let loses_power = !mode.has_scenario_crashes || node.modes.contains(&CrashMode::Keep);
        let mut others = std::mem::take(&mut node.modes);
        others.retain(|mode| *mode != CrashMode::Keep);
        let replaces_others = mode.omitted.contains(Omission::CrashModes) && !others.is_empty();
        // A power failure comes first, so that a counterexample has another crash only if it needs one.
        if loses_power || replaces_others {
            node.modes.push(CrashMode::Keep);
        }
        if !replaces_others {
            node.modes.extend(others);
        }
        node.restarts |= !mode.has_scenario_crashes;
    }
    nodes
}

impl WorldModel {
    pub(super) fn may_crash(&self, state: &WorldState, node: NodeId) -> bool {
        state.budgets_left.crashes > 0 && !self.crashes[usize::from(node.0)].modes.is_empty()
    }

    pub(super) fn restarts(&self, node: NodeId) -> bool {
        self.crashes[usize::from(node.0)].restarts
    }

    /// Returns how each node can crash.
    pub(crate) fn crashes(&self) -> &[NodeCrashes] {
        &self.crashes
    }

    pub(crate) fn scope(&self) -> &ScenarioScope {
        &self.scope
    }

    /// Returns the parts of the scenario that could matter, and that the search so far has left out.
    pub(crate) fn left_out(&self) -> Vec<Omission> {
        let coverage = self.exploration_coverage();
        let scope = &self.scope;
        let is_left_out = |part: &Omission| match part {
            Omission::Receivers | Omission::Retries | Omission::Sessions => {
                self.client_rules.left_out.contains(part)
            }
            Omission::CrashModes => {
                let mut modes = scope.nodes.iter().flat_map(|node| &node.modes);
                self.mode.omitted.contains(*part)
                    && self.options.budgets.crashes > 0
                    && modes.any(|mode| *mode != CrashMode::Keep)
            }
            Omission::DiskFaults => {
                scope.has_bad_disks || scope.has_failed_syncs && coverage.has_files
            }
            Omission::ClockFaults => {
                scope.has_client_clock_skew
                    || scope.has_unmodelled_node_clocks && coverage.coverage.reads_clocks
            }
        };
        Omission::ALL.into_iter().filter(is_left_out).collect()
    }

    /// Returns whether an exhausted search without violations is a proof for its budgets. It is not
    /// if a property is unknown on some path, or the model lacks a part of the scenario, such as a
    /// disk that lies.
    pub fn is_conclusive(&self) -> bool {
        let coverage = self.exploration_coverage();
        !coverage.has_omitted_images
            && coverage.undecided.is_empty()
            && self.left_out().is_empty()
            && self.skipped_fault().is_none()
    }
}

impl WorldState {
    /// Returns whether a transition wipes a disk, although the scenario allows no further wipe.
    pub(super) fn forbids(&self, untimed: &NodeStepper, transition: TransitionId) -> bool {
        self.wipes_left == 0 && untimed.outcome(transition).crash.mode == CrashMode::Wipe
    }
}
