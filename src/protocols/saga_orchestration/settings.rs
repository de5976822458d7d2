//! Settings of orchestrated sagas: the plan, the services and the recovery policy.
//!
//! ```text
//!   steps: [(name: "order", …), (name: "payment", after: ["order"], …), (name: "deliver", steps: […])]
//!      └─ resolve ──▶ Plan: steps numbered from 0, each with its set of predecessors
//!
//!   default plan          ┌─▶ inventory ─┐
//!                 order ──┤              ├─▶ shipping (pivot) ──▶ notification (retriable)
//!                         └─▶ payment ───┘
//! ```
//!
//! A step with its own `steps` is a nested saga and is flattened: its steps inherit its
//! predecessors, and its successors wait for its last steps. It therefore fails and is compensated
//! like any other part of the plan. With its own record, a nested saga that completed and was then
//! compensated would have two outcomes.
//!
//! Limits: at most 32 steps in total. Every other step must precede or follow the pivot.

use crate::{
    base::{quantity::Probability, settings::Described as _},
    engine::events::facts::StepKind,
    protocols::{blocks::rpc, prelude::*},
};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// The steps of a saga.
        pub steps: Vec<StepPlan> = order_flow(),
        /// The recovery policy for a failed step.
        pub recovery: Recovery = Recovery::Backward,
        /// How the orchestrator handles unfinished sagas after a crash.
        pub after_crash: AfterCrash = AfterCrash::Resume,
        /// How long a saga may run before it is compensated. A crash restarts the timeout. No limit
        /// if omitted.
        pub saga_timeout: Option<Duration> = None,
        /// The default RPC settings for steps. A step times out when all its attempts have.
        pub call: rpc::Settings = default_call_settings(),
        /// The RPC settings for compensations. If all attempts fail, the saga is suspended for an
        /// operator.
        pub compensation: rpc::Settings = rpc::Settings { attempts_max: u16::MAX, ..default_call_settings() },
        /// How long to wait before a call that must succeed is retried.
        pub pause: Duration = Duration::from_millis(20) => Bounds::LONGER_THAN_NOTHING,
        /// Injected step failures: random, or always for named steps.
        pub refuse: RefusalRule = RefusalRule::Never,
        /// Whether a saga takes semantic locks on values that it may still compensate.
        pub lock: Lock = Lock::None,
        /// How a compensation undoes a change of a balance.
        pub update: Update = Update::Commutative,
        /// The initial stock of each item.
        pub stock: i64 = 100 => Bounds::SUMMABLE.at_least(0),
        /// The initial credit of each customer.
        pub credit: i64 = 1_000 => Bounds::SUMMABLE.at_least(0),
        /// The unit price of every item.
        pub price: i64 = 5 => Bounds::from(0).to(1_000_000_000),
    }

    /// A saga step or a nested saga.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct StepPlan {
        /// The step's name, which other steps use in `after`.
        pub name: String,
        /// The service that executes the step.
        #[serde(default)]
        pub service: Service,
        /// The step's effect. Defaults to `Reserve` for inventory, `Charge` for payment and `Note`
        /// otherwise.
        #[serde(default)]
        pub action: Option<Action>,
        /// The names of the steps that must complete first.
        #[serde(default)]
        pub after: Vec<String>,
        /// Whether the step is compensable, exempt from compensation in partial recovery, the pivot
        /// (the point of no return) or retriable.
        #[serde(default = "compensable")]
        pub kind: StepKind,
        /// RPC settings that override the default for this step.
        #[serde(default)]
        pub call: Option<rpc::Settings>,
        /// The inner steps, if this is a nested saga.
        #[serde(default)]
        pub steps: Vec<StepPlan>,
    }
}

fn compensable() -> StepKind {
    StepKind::Compensable
}

crate::settings! {
    /// The services, each on a node of its own with a database of its own.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Service {
        /// Records orders.
        #[default]
        Order,
        /// Reserves stock.
        Inventory,
        /// Charges customers.
        Payment,
        /// Ships orders, which is irreversible.
        Shipping,
        /// Notifies customers.
        Notification,
    }
}

impl Service {
    const ALL: [Self; 5] =
        [Self::Order, Self::Inventory, Self::Payment, Self::Shipping, Self::Notification];

    fn name(self) -> &'static str {
        match self {
            Self::Order => "order",
            Self::Inventory => "inventory",
            Self::Payment => "payment",
            Self::Shipping => "shipping",
            Self::Notification => "notification",
        }
    }

    /// Returns the service's node. Node 0 is the orchestrator.
    pub(super) fn node(self) -> NodeId {
        NodeId(self as u16 + 1)
    }

    fn default_action(self) -> Action {
        match self {
            Self::Inventory => Action::Reserve,
            Self::Payment => Action::Charge,
            Self::Order | Self::Shipping | Self::Notification => Action::Note,
        }
    }
}

crate::settings! {
    /// The effect of a step at its service.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Action {
        /// Records the step without changing any balance.
        Note,
        /// Moves the ordered quantity from an item's free stock to its reserved stock.
        Reserve,
        /// Moves the order's price from the customer's credit to the shop.
        Charge,
    }

    /// The recovery policy for a failed step. Steps after the pivot are always retried.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Recovery {
        /// Compensates all completed steps.
        Backward,
        /// The step is tried again until it succeeds.
        Forward,
        /// Compensates all completed steps except those of kind `Kept`.
        Partial,
        /// Suspends the saga until an operator decides.
        Manual,
    }

    /// How the orchestrator handles unfinished sagas after a crash.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum AfterCrash {
        /// Resumes each saga from its logged state.
        Resume,
        /// Compensates each saga that has not reached its pivot (Garcia-Molina & Salem, section 4).
        Compensate,
    }

    /// Injected step failures. Retriable steps never fail.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Refuse")]
    pub enum RefusalRule {
        /// Injects no failures.
        Never,
        /// Rejects each step with this probability.
        Chance(Probability),
        /// Always rejects the named steps.
        Always(Vec<String>),
    }

    /// Whether a saga takes semantic locks on values that it may still compensate.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Lock {
        /// No locking. Other sagas can read and change values that are later compensated.
        None,
        /// Locks each changed balance until the saga ends and releases it. Conflicting steps are
        /// rejected.
        Semantic,
        /// Uses semantic locks only for orders that cost at least this much.
        ByValue(i64),
    }
}

impl Config {
    /// Returns whether an order of this quantity takes semantic locks.
    pub(super) fn takes_locks(&self, quantity: i64) -> bool {
        match self.lock {
            Lock::None => false,
            Lock::Semantic => true,
            Lock::ByValue(min_cost) => min_cost <= quantity * self.price,
        }
    }
}

crate::settings! {
    /// How a compensation undoes a change of a balance.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Update {
        /// Applies the inverse change, which preserves concurrent updates.
        Commutative,
        /// Restores the previous value, which overwrites concurrent updates.
        BeforeImage,
        /// Restores the previous value only if the balance has not changed since the step.
        /// Otherwise the service does not respond, and the saga is suspended for an operator when
        /// its attempts run out.
        Reread,
    }
}

/// The alternative settings that the `why` command tries on a failed run.
pub(super) const ALTERNATIVES: &[Alternative] = &[
    Alternative { settings: &[("lock", "Semantic")], called: "a semantic lock" },
    Alternative { settings: &[("update", "Commutative")], called: "commutative updates" },
    Alternative {
        settings: &[("compensation.attempts_max", "65535")],
        called: "no limit on the attempts of a compensation",
    },
    Alternative { settings: &[("recovery", "Forward")], called: "forward recovery" },
    Alternative { settings: &[("recovery", "Backward")], called: "backward recovery" },
];

fn default_call_settings() -> rpc::Settings {
    let timeout = Duration::from_millis(50);
    rpc::Settings { timeout, attempts_max: 5, ..rpc::Settings::default() }
}

/// Returns the textbook order-processing plan.
fn order_flow() -> Vec<StepPlan> {
    let step = |service: Service, after: &[Service], kind| StepPlan {
        name: service.name().to_owned(),
        service,
        action: None,
        after: after.iter().map(|service| service.name().to_owned()).collect(),
        kind,
        call: None,
        steps: Vec::new(),
    };
    vec![
        step(Service::Order, &[], StepKind::Compensable),
        step(Service::Inventory, &[Service::Order], StepKind::Compensable),
        step(Service::Payment, &[Service::Order], StepKind::Compensable),
        step(Service::Shipping, &[Service::Inventory, Service::Payment], StepKind::Pivot),
        step(Service::Notification, &[Service::Shipping], StepKind::Retriable),
    ]
}

/// The flattened and numbered steps that every saga executes.
#[derive(Clone, Debug, Default)]
pub(super) struct Plan {
    pub(super) steps: List<PlannedStep>,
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

/// Derived configuration and validation.
impl Config {
    /// Flattens the steps. Unresolved names are skipped here and reported by [`Self::validate`].
    pub(super) fn plan(&self) -> Plan {
        self.resolve().0
    }

    fn resolve(&self) -> (Plan, Vec<String>) {
        let mut flattener =
            PlanFlattener { config: self, plan: Plan::default(), errors: Vec::new() };
        flattener.flatten(&self.steps, 0);
        (flattener.plan, flattener.errors)
    }

    /// Returns the nodes: the orchestrator, then the services.
    pub(super) fn topology() -> Vec<NodeSpec> {
        let orchestrator = NodeSpec::new("orchestrator", "orchestrator").serving_clients();
        let services = Service::ALL.map(|service| NodeSpec::new(service.name(), "service"));
        std::iter::once(orchestrator).chain(services).collect()
    }

    /// Returns the settings that have no effect given the other values.
    pub(super) fn ineffective_settings(&self) -> Vec<UnusedSetting> {
        let calls = self.call.idle().into_iter().map(|idle| idle.inside("call"));
        let compensations =
            self.compensation.idle().into_iter().map(|idle| idle.inside("compensation"));
        calls.chain(compensations).collect()
    }

    /// Returns the invalid settings.
    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let (plan, reasons) = self.resolve();
        let mut errors = self.refused();
        errors.extend(self.call.validate("call"));
        errors.extend(self.compensation.validate("compensation"));
        errors.extend(validate_calls(&self.steps));
        let mut report = |field, reason| errors.push(BadSetting { field, reason });
        let is_resolved = reasons.is_empty();
        let plan_errors = if is_resolved { validate_kinds(&plan) } else { reasons };
        for reason in plan_errors {
            report("steps", reason);
        }
        if let RefusalRule::Always(names) = &self.refuse {
            let is_unknown = |name: &&String| !plan.steps.iter().any(|step| step.name == **name);
            for name in names.iter().filter(is_unknown) {
                report("refuse", format!("`refuse` names `{name}`, which is not a step"));
            }
        }
        errors
    }
}

/// Checks the `call` settings of steps at every nesting depth.
fn validate_calls(steps: &[StepPlan]) -> Vec<BadSetting> {
    let mut errors = Vec::new();
    for step in steps {
        errors.extend(step.call.iter().flat_map(|call| call.validate("steps")));
        errors.extend(validate_calls(&step.steps));
    }
    errors
}

/// Checks that compensable steps precede the pivot and retriable steps follow it.
fn validate_kinds(plan: &Plan) -> Vec<String> {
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
        for step in steps {
            let mut predecessors = outer;
            for name in &step.after {
                match known.iter().find(|(known, _)| known == name) {
                    Some((_, bits)) => predecessors |= bits,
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
                self.add(step, predecessors)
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
