//! Settings of choreographed sagas: the plan, the subscriptions and injected failures.
//!
//! ```text
//!   steps: [(name: "order"), (name: "payment", after: ["order"], …), …]     one service each
//!      └─ resolve ──▶ Plan: steps numbered from 0, with their predecessors and successors
//!
//!   default plan          ┌─▶ inventory ─┐
//!                 order ──┤              ├─▶ shipping (pivot) ──▶ notification (retriable)
//!                         └─▶ payment ───┘
//!
//!   broker topic = event kind · 32 + step       each service is one consumer group
//! ```
//!
//! By default, each service subscribes to its neighbours in the plan. A scenario can instead list
//! the subscriptions, as textbooks do. Such a table may be incomplete, and keeping it in the
//! scenario lets readers see the omission.
//!
//! Limits: at most 32 steps. A plan has one first step, which accepts orders and is never rejected,
//! and one pivot. Compensable steps precede the pivot and retriable steps follow it.

use super::{EventKind, StepEvent};
use crate::{
    base::settings::Described as _,
    engine::events::facts::StepKind,
    protocols::{
        blocks::{
            broker::{self, GroupId, ProducerConfig, ProducerId, TopicId},
            saga_policies::{FailedUndo, RefusalRule},
        },
        prelude::*,
    },
    vocabulary::{
        orders::PLACE_ORDER_REQUEST,
        saga_outline::{SagaOutline, StepOutline},
    },
};
use serde::{Deserialize, Serialize};

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// The steps of a saga; each has its own service.
        pub steps: Vec<StepPlan> = order_flow(),
        /// The table of which services receive which events. If omitted, each service subscribes to
        /// its neighbours in the plan.
        pub subscriptions: Option<Vec<Subscription>> = None,
        /// How long the order service waits before asking the pivot to cancel a saga. A crash
        /// restarts the timeout. No limit if omitted.
        pub saga_timeout: Option<Duration> = None,
        /// The broker between the services.
        pub broker: broker::Settings = broker::Settings::default(),
        /// Injected step failures: random, or always for named steps. The first step and retriable
        /// steps never fail.
        pub refuse: RefusalRule = RefusalRule::Never,
        /// Injected refusals of compensations: random, or always for named steps.
        pub refuse_undo: RefusalRule = RefusalRule::Never,
        /// What a service does when its compensation is refused. A retry is a redelivery, so it
        /// ends when the broker dead-letters the event.
        pub failed_undo: FailedUndo = FailedUndo::Retry,
        /// An event that its consumer cannot process.
        pub poison: Option<PoisonMessage> = None,
        /// The initial stock of each item.
        pub stock: i64 = 100 => Bounds::SUMMABLE.at_least(0),
        /// The initial credit of each customer.
        pub credit: i64 = 1_000 => Bounds::SUMMABLE.at_least(0),
        /// The unit price of every item.
        pub price: i64 = 5 => Bounds::from(0).to(1_000_000_000),
    }

    /// A saga step, executed by the service of the same name.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct StepPlan {
        /// The name of the step and of its service.
        pub name: String,
        /// The step's effect.
        #[serde(default)]
        pub action: Action,
        /// The names of the steps that must complete first.
        #[serde(default)]
        pub after: Vec<String>,
        /// Whether the step is compensable, the pivot or retriable.
        #[serde(default = "compensable")]
        pub kind: StepKind,
    }
}

fn compensable() -> StepKind {
    StepKind::Compensable
}

crate::settings! {
    /// The effect of a step at its service.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Action {
        /// Records the step without changing any balance.
        #[default]
        Note,
        /// Moves the ordered quantity from an item's free stock to its reserved stock.
        Reserve,
        /// Moves the order's price from the customer's credit to the shop.
        Charge,
    }

    /// A row of the subscription table.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct Subscription {
        /// The kind of event.
        pub event: EventKind,
        /// The name of the step that the event concerns.
        pub of: String,
        /// The names of the subscribing services.
        pub by: Vec<String>,
    }

    /// Selects the poison events that a service fails to process.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Poison")]
    pub struct PoisonMessage {
        /// The kind of the poison events.
        pub event: EventKind,
        /// The customer whose orders are affected.
        pub customer: u32,
        /// The name of the service that fails.
        pub at: String,
    }
}

/// The alternative settings that the `why` command tries on a failed run.
pub(super) const ALTERNATIVES: &[Alternative] = &[
    Alternative {
        settings: &[("subscriptions", "None")],
        called: "the default subscriptions, derived from the steps",
    },
    Alternative { settings: &[("poison", "None")], called: "no poison messages" },
    Alternative { settings: &[("refuse", "Never")], called: "no injected step failures" },
];

/// Returns the textbook order-processing plan.
fn order_flow() -> Vec<StepPlan> {
    let step = |name: &str, action, after: &[&str], kind| StepPlan {
        name: name.to_owned(),
        action,
        after: after.iter().map(|&name| name.to_owned()).collect(),
        kind,
    };
    let both: &[&str] = &["inventory", "payment"];
    vec![
        step("order", Action::Note, &[], StepKind::Compensable),
        step("inventory", Action::Reserve, &["order"], StepKind::Compensable),
        step("payment", Action::Charge, &["order"], StepKind::Compensable),
        step("shipping", Action::Note, both, StepKind::Pivot),
        step("notification", Action::Note, &["shipping"], StepKind::Retriable),
    ]
}

/// The steps of every saga, numbered.
#[derive(Clone, Debug, Default)]
pub(super) struct Plan {
    pub(super) steps: List<PlannedStep>,
    /// The pivot step: the saga's point of no return, which resolves races with cancellation.
    pub(super) pivot: u16,
}

/// One step of a plan.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct PlannedStep {
    pub(super) action: Action,
    pub(super) kind: StepKind,
    /// A bitset of the direct predecessors.
    pub(super) predecessors: u32,
    /// A bitset of the direct successors.
    pub(super) successors: u32,
    /// The successors that can fail. The step is compensated once all of them have aborted.
    pub(super) fallible_successors: u32,
}

impl PlannedStep {
    /// Returns whether the step is compensated when the saga fails.
    pub(super) fn is_compensable(self) -> bool {
        self.kind == StepKind::Compensable
    }
}

/// The part of the plan that one service needs.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct StepConfig {
    /// The service's own step.
    pub(super) step: u16,
    pub(super) planned: PlannedStep,
    /// The pivot step: the saga's point of no return, which resolves races with cancellation.
    pub(super) pivot: u16,
    /// A bitset of the steps without successors. The saga completes when they all have.
    pub(super) final_steps: u32,
    /// The number of partitions per topic.
    pub(super) partitions: u16,
}

impl Plan {
    pub(super) fn step(&self, step: u16) -> &PlannedStep {
        &self.steps[usize::from(step)]
    }

    fn step_ids(&self) -> std::ops::Range<u16> {
        0..self.steps.len() as u16
    }

    fn final_steps(&self) -> u32 {
        self.step_ids()
            .filter(|&step| self.step(step).successors == 0)
            .fold(0, |all, s| all | bit(s))
    }

    /// Returns a bitset of an event's default subscribers.
    pub(super) fn subscribers(&self, step_event: StepEvent) -> u32 {
        let (StepEvent::Did(step)
        | StepEvent::Failed(step)
        | StepEvent::Undid(step)
        | StepEvent::UndoFailed(step)
        | StepEvent::Cancel(step)) = step_event;
        let PlannedStep { predecessors, successors, fallible_successors, .. } = *self.step(step);
        match step_event {
            StepEvent::Did(_) if successors == 0 => bit(ROOT),
            StepEvent::Did(_) => successors,
            StepEvent::Failed(_) | StepEvent::Undid(_) | StepEvent::UndoFailed(_) => {
                predecessors | fallible_successors
            }
            StepEvent::Cancel(_) if step == self.pivot => bit(step),
            StepEvent::Cancel(_) => 0,
        }
    }
}

/// Returns the bitset that contains only `step`.
pub(super) fn bit(step: u16) -> u32 {
    1 << step
}

/// The step that begins a saga, and its node.
pub(super) const ROOT: u16 = 0;

const STEPS_MAX: usize = 32;

/// Derived configuration.
impl Config {
    /// Returns what a scenario with these settings lets its sagas do.
    pub(super) fn outline(&self, inputs: &ScenarioInputs<'_>) -> SagaOutline {
        let ample = Self::default();
        let is_scarce =
            self.stock < ample.stock || self.credit < ample.credit || ample.price < self.price;
        let is_set_to_fail = is_scarce || !matches!(self.refuse, RefusalRule::Never);
        let outline = |step: &PlannedStep| StepOutline {
            kind: step.kind,
            predecessors: step.predecessors,
            can_be_undone: step.is_compensable(),
            is_set_to_fail,
            changes_balance: step.action != Action::Note,
        };
        SagaOutline {
            steps: self.plan().steps.iter().map(outline).collect(),
            retries_failures: false,
            has_faults: inputs.has_faults,
            can_be_aborted: self.saga_timeout.is_some() || inputs.requests != [PLACE_ORDER_REQUEST],
        }
    }

    /// Numbers the steps. Unresolved names are skipped here and reported by [`Self::validate`].
    pub(super) fn plan(&self) -> Plan {
        let mut plan = Plan::default();
        for step in self.steps.iter().take(STEPS_MAX) {
            let number = plan.steps.len() as u16;
            let before = self.step_ids(&step.after).filter(|&before| before < number);
            let predecessors = before.fold(0, |all, before| all | bit(before));
            for (_, planned) in
                (0..).zip(&mut plan.steps).filter(|(s, _)| predecessors >> s & 1 == 1)
            {
                planned.successors |= bit(number);
                planned.fallible_successors |=
                    if step.kind == StepKind::Retriable { 0 } else { bit(number) };
            }
            if step.kind == StepKind::Pivot {
                plan.pivot = number;
            }
            let StepPlan { action, kind, .. } = *step;
            plan.steps.push(PlannedStep {
                action,
                kind,
                predecessors,
                successors: 0,
                fallible_successors: 0,
            });
        }
        plan
    }

    /// Maps step names to numbers, skipping unknown names.
    fn step_ids<'a>(&'a self, names: &'a [String]) -> impl Iterator<Item = u16> + 'a {
        names.iter().filter_map(|name| self.step_id(name))
    }

    fn step_id(&self, name: &str) -> Option<u16> {
        self.steps.iter().position(|step| step.name == name).map(|index| index as u16)
    }

    pub(super) fn step_name(&self, step: u16) -> &str {
        &self.steps[usize::from(step)].name
    }

    pub(super) fn step_config(&self, plan: &Plan, step: u16) -> StepConfig {
        let partitions = self.broker.partitions;
        StepConfig {
            step,
            planned: *plan.step(step),
            pivot: plan.pivot,
            final_steps: plan.final_steps(),
            partitions,
        }
    }

    /// Returns the nodes: the services in step order, then the broker.
    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let service = |(nth, step): (usize, &StepPlan)| {
            let placement = NodeSpec::new(&step.name, "service");
            if nth == 0 { placement.serving_clients() } else { placement }
        };
        let services = self.steps.iter().enumerate().map(service);
        services.chain([NodeSpec::new("broker", "broker")]).collect()
    }

    pub(super) fn broker(&self) -> NodeId {
        NodeId(self.steps.len() as u16)
    }

    pub(super) fn producer_config(&self, me: NodeId) -> ProducerConfig<'_> {
        let producer = ProducerId(me.0.into());
        ProducerConfig { broker: self.broker(), producer, settings: &self.broker }
    }

    /// Returns a service's single-member consumer group.
    pub(super) fn group(me: NodeId) -> GroupId {
        GroupId(me.0)
    }

    /// Returns the topics that a service subscribes to.
    pub(super) fn topics(&self, plan: &Plan, step: u16) -> Vec<TopicId> {
        let is_subscribed = |step_event: &StepEvent| match &self.subscriptions {
            None => plan.subscribers(*step_event) >> step & 1 == 1,
            Some(table) => table.iter().any(|subscription| {
                subscription.matches_event(*step_event, self)
                    && subscription.by.iter().any(|name| name == self.step_name(step))
            }),
        };
        let of_steps =
            plan.step_ids().flat_map(StepEvent::all).filter(is_subscribed).map(StepEvent::topic);
        // The order service also consumes dead letters.
        let dead_letters = (step == ROOT).then_some(TopicId::DEAD_LETTERS);
        of_steps.chain(dead_letters).collect()
    }
}

impl Subscription {
    fn matches_event(&self, step_event: StepEvent, config: &Config) -> bool {
        let (StepEvent::Did(step)
        | StepEvent::Failed(step)
        | StepEvent::Undid(step)
        | StepEvent::UndoFailed(step)
        | StepEvent::Cancel(step)) = step_event;
        self.event == step_event.kind() && self.of == config.step_name(step)
    }
}

/// Validation of the settings.
impl Config {
    /// Returns the settings that have no effect given the other values.
    pub(super) fn ineffective_settings(&self) -> Vec<UnusedSetting> {
        let broker = self.broker.idle().into_iter().map(|idle| idle.inside("broker"));
        broker.chain(self.refuse_undo.idle_policy()).collect()
    }

    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut errors = self.refused();
        errors.extend(self.broker.validate("broker"));
        errors.extend(self.refuse_undo.validate_undo(|name| {
            self.steps.iter().any(|step| step.name == name && step.kind == StepKind::Compensable)
        }));
        let mut report = |field, reason: String| errors.push(BadSetting { field, reason });
        self.validate_names(&mut report);
        if !self.steps.is_empty() && self.steps.len() <= STEPS_MAX {
            self.validate_kinds(&mut report);
        }
        let (refused, poisoned) = match (&self.refuse, &self.poison) {
            (RefusalRule::Always(names), poison) => (names.as_slice(), poison),
            (RefusalRule::Never | RefusalRule::Chance(_), poison) => (&[][..], poison),
        };
        for name in refused.iter().filter(|name| self.step_id(name).is_none()) {
            report("refuse", format!("no step is named `{name}`"));
        }
        if refused.iter().any(|name| self.step_id(name) == Some(ROOT)) {
            report(
                "refuse",
                "`refuse` cannot name the first step, which accepts every order".to_owned(),
            );
        }
        for name in poisoned.iter().map(|poison| &poison.at) {
            if self.step_id(name).is_none() {
                report("poison", format!("no step is named `{name}`"));
            }
        }
        errors
    }

    fn validate_names(&self, report: &mut impl FnMut(&'static str, String)) {
        if self.steps.is_empty() || self.steps.len() > STEPS_MAX {
            report("steps", format!("`steps` must contain 1 to {STEPS_MAX} steps"));
        }
        for (nth, step) in self.steps.iter().enumerate() {
            if step.name == "broker" || self.steps[..nth].iter().any(|s| s.name == step.name) {
                report("steps", format!("another node is named `{}`", step.name));
            }
            for name in &step.after {
                if !self.steps[..nth].iter().any(|before| before.name == *name) {
                    report("steps", format!("`{name}` must be listed before `{}`", step.name));
                }
            }
        }
        let subscriptions = self.subscriptions.iter().flatten();
        for name in
            subscriptions.flat_map(|subscription| subscription.by.iter().chain([&subscription.of]))
        {
            if self.step_id(name).is_none() {
                report("subscriptions", format!("no step is named `{name}`"));
            }
        }
    }

    /// Checks that compensable steps precede the pivot and retriable steps follow it.
    fn validate_kinds(&self, report: &mut impl FnMut(&'static str, String)) {
        let plan = self.plan();
        let pivots =
            plan.step_ids().filter(|&step| plan.step(step).kind == StepKind::Pivot).count();
        if pivots != 1 {
            return report(
                "steps",
                "`steps` must contain exactly one `Pivot`, which decides cancellations".to_owned(),
            );
        }
        let first = plan.step(ROOT);
        if first.action != Action::Note || first.kind != StepKind::Compensable {
            report(
                "steps",
                "the first step accepts orders, so it needs `action: Note` and `kind: Compensable`"
                    .to_owned(),
            );
        }
        for step in plan.step_ids() {
            let name = self.step_name(step);
            let PlannedStep { kind, predecessors, .. } = *plan.step(step);
            if step != ROOT && predecessors == 0 {
                report("steps", format!("`{name}` needs a predecessor in `after`"));
            }
            match kind {
                StepKind::Pivot => {}
                StepKind::Compensable if reaches(&plan, step, plan.pivot) => {}
                StepKind::Retriable if reaches(&plan, plan.pivot, step) => {}
                StepKind::Compensable => {
                    report("steps", format!("compensable step `{name}` must precede the pivot"));
                }
                StepKind::Retriable => {
                    report("steps", format!("retriable step `{name}` must follow the pivot"));
                }
                StepKind::Kept => {
                    report("steps", format!("`{name}` is `Kept`, which needs an orchestrator"));
                }
            }
        }
    }
}

/// Returns whether step `to` transitively depends on step `from`.
fn reaches(plan: &Plan, from: u16, to: u16) -> bool {
    let mut reached = bit(from);
    for step in plan.step_ids().filter(|&step| step > from) {
        if plan.step(step).predecessors & reached != 0 {
            reached |= bit(step);
        }
    }
    reached >> to & 1 == 1
}
