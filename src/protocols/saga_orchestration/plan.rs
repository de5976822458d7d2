//! The plan of a saga: its steps, flattened and numbered, and their validation.
//!
//! ```text
//!   steps ──resolve──▶ Plan: steps numbered from 0, each with its set of predecessors
//! ```
//!
//! A step with its own `steps` is a nested saga and is flattened: its steps inherit its
//! predecessors, and its successors wait for its last steps. It therefore fails and is compensated
//! like any other part of the plan. With its own record, a nested saga that completed and was then
//! compensated would have two outcomes.
//!
//! An alternative is numbered directly after the step that it replaces, wherever it is listed. It has
//! the same predecessors and successors.
//!
//! Limits: at most 32 steps in total. Every other step must precede or follow the pivot.

use super::settings::{Action, Config, Service, StepPlan};
use crate::{
    engine::events::facts::StepKind,
    protocols::{blocks::rpc, prelude::*},
    vocabulary::saga_outline::Alternatives,
};
use smallvec::SmallVec;

/// The flattened and numbered steps that every saga executes.
#[derive(Clone, Debug, Default)]
pub(super) struct Plan {
    pub(super) steps: List<PlannedStep>,
    pub(super) alternatives: Alternatives,
}

/// One step of a plan.
#[derive(Clone, Debug)]
pub(super) struct PlannedStep {
    pub(super) name: String,
    pub(super) service: Service,
    pub(super) action: Action,
    /// A bitset of the direct predecessors.
    pub(super) predecessors: u32,
    pub(super) kind: StepKind,
    pub(super) call: rpc::Settings,
}

impl Plan {
    /// Returns a step's direct successors.
    pub(super) fn successors(&self, step: u16) -> impl Iterator<Item = u16> + '_ {
        self.step_ids().filter(move |&other| self.step(other).predecessors >> step & 1 == 1)
    }

    pub(super) fn step(&self, step: u16) -> &PlannedStep {
        &self.steps[usize::from(step)]
    }

    pub(super) fn step_ids(&self) -> std::ops::Range<u16> {
        0..self.steps.len() as u16
    }

    /// Returns a bitset of a step's transitive predecessors.
    fn ancestors(&self, step: u16) -> u32 {
        let mut all = self.step(step).predecessors;
        for number in self.step_ids().rev() {
            if all >> number & 1 == 1 {
                all |= self.step(number).predecessors;
            }
        }
        all
    }
}

const STEPS_MAX: usize = 32;

impl Config {
    /// Flattens the steps. Unresolved names are skipped here and reported by [`Self::validate`].
    pub(super) fn plan(&self) -> Plan {
        self.resolve().0
    }

    pub(super) fn resolve(&self) -> (Plan, Vec<String>) {
        let mut flattener =
            PlanFlattener { config: self, plan: Plan::default(), errors: Vec::new() };
        flattener.flatten(&self.steps, 0);
        (flattener.plan, flattener.errors)
    }
}

/// Checks that compensable steps precede the pivot and retriable steps follow it.
pub(super) fn validate_kinds(plan: &Plan) -> Vec<String> {
    let of_kind = |kind| move |&step: &u16| plan.step(step).kind == kind;
    let pivots: Vec<u16> = plan.step_ids().filter(of_kind(StepKind::Pivot)).collect();
    let mut errors = Vec::new();
    if pivots.len() > 1 {
        errors.push("`steps` may contain at most one step of kind `Pivot`".to_owned());
    }
    let pivot = pivots.first().copied();
    for step in plan.step_ids() {
        let planned = plan.step(step);
        let name = &planned.name;
        match planned.kind {
            StepKind::Pivot => {}
            StepKind::Retriable => {
                if pivot.is_none_or(|pivot| plan.ancestors(step) >> pivot & 1 == 0) {
                    errors.push(format!("retriable step `{name}` must follow a pivot"));
                }
            }
            StepKind::Compensable | StepKind::Kept => {
                if pivot.is_some_and(|pivot| plan.ancestors(pivot) >> step & 1 == 0) {
                    errors.push(format!("compensable step `{name}` must precede the pivot"));
                }
            }
        }
        let is_unkept_predecessor = |&before: &u16| {
            planned.predecessors >> before & 1 == 1 && plan.step(before).kind != StepKind::Kept
        };
        if planned.kind == StepKind::Kept
            && plan.step_ids().any(|before| is_unkept_predecessor(&before))
        {
            errors.push(format!(
                "step `{name}` has kind `Kept`, so all its predecessors must be `Kept` too"
            ));
        }
    }
    errors
}

/// Flattens nested steps into a plan and collects errors.
struct PlanFlattener<'a> {
    config: &'a Config,
    plan: Plan,
    errors: Vec<String>,
}

impl PlanFlattener<'_> {
    /// Adds a saga's steps with `outer` as their predecessors. Returns a bitset of its last steps.
    fn flatten(&mut self, steps: &[StepPlan], outer: u32) -> u32 {
        let mut known: SmallVec<[(&str, u32); 8]> = SmallVec::new();
        let mut awaited = 0;
        self.check_alternatives(steps);
        for step in steps.iter().filter(|step| step.instead_of.is_none()) {
            let mut predecessors = outer;
            for name in &step.after {
                match known.iter().find(|(known, _)| known == name) {
                    Some((_, bits)) => predecessors |= bits,
                    None if steps.iter().any(|it| it.name == *name && it.instead_of.is_some()) => {
                        self.errors.push(format!(
                            "`{name}` is an alternative, so `after` must name the step that it replaces"
                        ));
                    }
                    None => {
                        self.errors.push(format!("`{name}` must be listed before `{}`", step.name));
                    }
                }
            }
            if known.iter().any(|(known, _)| *known == step.name) {
                self.errors.push(format!("two steps are named `{}`; rename one", step.name));
            }
            awaited |= predecessors;
            let bits = if step.steps.is_empty() {
                self.add_with_alternatives(step, steps, predecessors)
            } else {
                self.flatten(&step.steps, predecessors)
            };
            known.push((&step.name, bits));
        }
        if known.is_empty() {
            self.errors.push("`steps` must contain at least one step".to_owned());
        }
        known.iter().fold(0, |all, (_, bits)| all | bits) & !awaited
    }

    /// Adds a step, its alternative, that one's alternative and so on.
    fn add_with_alternatives(
        &mut self,
        step: &StepPlan,
        steps: &[StepPlan],
        predecessors: u32,
    ) -> u32 {
        let mut bits = self.add(step, predecessors);
        let mut replaced = &step.name;
        for other in steps {
            if other.instead_of.as_ref() == Some(replaced) {
                self.plan.alternatives.insert(self.plan.steps.len() as u16);
                bits |= self.add(other, predecessors);
                replaced = &other.name;
            }
        }
        bits
    }

    fn check_alternatives(&mut self, steps: &[StepPlan]) {
        for (index, step) in steps.iter().enumerate() {
            let StepPlan { name, instead_of: Some(replaced), .. } = step else { continue };
            let earlier = &steps[..index];
            let is_plain =
                |step: &StepPlan| step.kind == StepKind::Compensable && step.steps.is_empty();
            let error = match earlier.iter().find(|other| other.name == *replaced) {
                None => format!("`{replaced}` must be listed before its alternative `{name}`"),
                Some(original) if !is_plain(original) || !is_plain(step) => format!(
                    "`{replaced}` and its alternative `{name}` must be of kind `Compensable`, and \
                     have no inner steps"
                ),
                Some(_) if !step.after.is_empty() => {
                    format!("`{name}` takes the place of `{replaced}`; remove its `after`")
                }
                Some(_) => match earlier.iter().find(|other| other.instead_of == step.instead_of) {
                    Some(StepPlan { name: first, .. }) => format!(
                        "`{replaced}` already has an alternative; give `{name}` `instead_of: \"{first}\"`"
                    ),
                    None if steps.iter().filter(|other| other.name == *name).count() > 1 => {
                        format!("two steps are named `{name}`; rename one")
                    }
                    None => continue,
                },
            };
            self.errors.push(error);
        }
    }

    fn add(&mut self, step: &StepPlan, predecessors: u32) -> u32 {
        let StepPlan { name, service, action, kind, call, .. } = step;
        if self.plan.steps.len() == STEPS_MAX {
            self.errors.push(format!("`steps` may contain at most {STEPS_MAX} steps"));
            return 0;
        }
        let name = name.clone();
        let service = *service;
        let kind = *kind;
        let action = action.unwrap_or(service.default_action());
        let call = call.clone().unwrap_or_else(|| self.config.call.clone());
        self.plan.steps.push(PlannedStep { name, service, action, predecessors, kind, call });
        1 << (self.plan.steps.len() - 1)
    }
}
