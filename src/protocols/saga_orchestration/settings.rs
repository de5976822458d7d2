//! Settings of orchestrated sagas: the plan, the services and the recovery policy.
//!
//! ```text
//!   steps: [(name: "order", …), (name: "payment", after: ["order"], …), (name: "deliver", steps: […])]
//!
//!   default plan          ┌─▶ inventory ─┐
//!                 order ──┤              ├─▶ shipping (pivot) ──▶ notification (retriable)
//!                         └─▶ payment ───┘
//! ```

use super::plan::validate_kinds;
use crate::{
    base::settings::Described as _,
    engine::events::facts::StepKind,
    protocols::{
        blocks::{
            rpc,
            saga_policies::{FailedUndo, RefusalRule},
        },
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};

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
        /// The RPC settings for compensations. If no attempt is answered, the saga is suspended
        /// for an operator. For a refusal, see `failed_undo`.
        pub compensation: rpc::Settings = rpc::Settings { attempts_max: u16::MAX, ..default_call_settings() },
        /// How long to wait before a call that must succeed is retried.
        pub pause: Duration = Duration::from_millis(20) => Bounds::LONGER_THAN_NOTHING,
        /// Injected step failures: random, or always for named steps. Retriable steps never fail.
        pub refuse: RefusalRule = RefusalRule::Never,
        /// Injected refusals of compensations: random, or always for named steps.
        pub refuse_undo: RefusalRule = RefusalRule::Never,
        /// What the orchestrator does when a compensation is refused.
        pub failed_undo: FailedUndo = FailedUndo::Retry,
        /// A saga store with concurrent workers. If omitted, the orchestrator handles one message
        /// at a time, and keeps every saga.
        pub store: Option<Store> = None,
        /// What a worker of the store does with a reply whose saga it does not find.
        pub unmatched: UnmatchedPolicy = UnmatchedPolicy::Drop,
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
        /// The step that this one replaces if that fails. It takes that step's place in the plan.
        #[serde(default)]
        pub instead_of: Option<String>,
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

    pub(super) fn default_action(self) -> Action {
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

    /// A database that holds each saga as a row, and the workers that change those rows.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Store {
        /// How many messages are handled at once.
        pub workers: u16 = 2 => Bounds::from(1).to(64),
        /// How long after loading a saga a worker commits.
        pub latency: Duration = Duration::from_millis(5) => Bounds::LONGER_THAN_NOTHING,
        /// How long a finished saga is kept after its last message. Forever if omitted.
        pub keep_finished: Option<Duration> = None,
    }

    /// What a worker does with a reply whose saga is not in the store, either not yet or no longer.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum UnmatchedPolicy {
        /// Discards it.
        Drop,
        /// Has it delivered again this many times, `pause` apart, and then parks it for an operator.
        Redeliver(u16),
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
    pub(super) fn deletes_sagas(&self) -> bool {
        self.store.is_some_and(|store| store.keep_finished.is_some())
    }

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
    Alternative { settings: &[("unmatched", "Drop")], called: "replies without a saga dropped" },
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
        instead_of: None,
    };
    vec![
        step(Service::Order, &[], StepKind::Compensable),
        step(Service::Inventory, &[Service::Order], StepKind::Compensable),
        step(Service::Payment, &[Service::Order], StepKind::Compensable),
        step(Service::Shipping, &[Service::Inventory, Service::Payment], StepKind::Pivot),
        step(Service::Notification, &[Service::Shipping], StepKind::Retriable),
    ]
}

/// Derived configuration and validation.
impl Config {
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
        let reason = "every reply finds its saga without a `store`";
        let store = UnusedSetting::among(&[(self.store.is_none(), "unmatched", reason)]);
        calls.chain(compensations).chain(self.refuse_undo.idle_policy()).chain(store).collect()
    }

    /// Returns the invalid settings.
    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let (plan, reasons) = self.resolve();
        let mut errors = self.refused();
        errors.extend(self.call.validate("call"));
        errors.extend(self.compensation.validate("compensation"));
        errors.extend(validate_calls(&self.steps));
        errors.extend(self.refuse_undo.validate_undo(|name| {
            let mut named = plan.steps.iter().filter(|step| step.name == name);
            named.any(|step| matches!(step.kind, StepKind::Compensable | StepKind::Kept))
        }));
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
