//! The settings of services: instances, handlers, calls and deploys.
//!
//! ```text
//!   "shop": (instances: 2, database: "orders_db", outbox: Polling("50ms"), handlers: [
//!       (on: Request("checkout"), once_per: "order", do: [ …actions… ]),
//!   ])
//! ```
//!
//! The actions are in `actions.rs`.

use super::{Action, ConsumerSettings};
use crate::{
    base::fields::NameMap,
    protocols::{
        blocks::rpc::{self, BreakerPolicy, Budget, Hedge, Jitter, Retry},
        system::prelude::*,
    },
};
use serde::{Deserialize, Serialize};

pub(super) const ONE_MILLISECOND_OR_MORE: Bounds = Bounds::from(1_000_000);

crate::settings! {
    /// A service. Its instances keep nothing across a restart.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct ServiceSettings {
        /// The number of instances. Each call goes to a random one, and a retry to the next.
        pub(crate) instances: u16 = 1 => Bounds::from(1).to(16),
        /// The number of handlers that an instance runs at once. A handler keeps its worker while it
        /// waits for a call.
        pub(crate) workers: u32 = 64 => Bounds::from(1),
        /// The number of requests that may wait for a worker. Further ones are rejected.
        pub(crate) queue: u32 = 1000,
        /// The database that holds the service's outbox, sagas and `once_per` keys.
        pub(crate) database: Option<Symbol> = None,
        /// Limits the connections of each instance to a database. By default there is no limit.
        pub(crate) pool: Option<Pool> = None,
        /// The way in which the outbox is published.
        pub(crate) outbox: Option<Relay> = None,
        /// The policy of calls to services and external APIs.
        pub(crate) calls: CallPolicy = CallPolicy::default(),
        /// The timeout of one request to a database, broker, cache, lease service or view. A request
        /// that is safe to repeat is attempted eight times. A statement of a session has this
        /// timeout only if it is written. The default also waits for the retransmission of lost
        /// packets.
        pub(crate) storage_timeout: Duration = Duration::from_millis(200) => ONE_MILLISECOND_OR_MORE,
        /// The settings of the service's consumer groups.
        pub(crate) consumer: ConsumerSettings = ConsumerSettings::default(),
        /// A saga whose instance has been silent for this long is resumed by another.
        pub(crate) resume_sagas_after: Duration = Duration::from_secs(3) => Bounds::from(30_000_000),
        /// Restarts the instances into a new version during the run.
        pub(crate) deploy: Option<Deploy> = None,
        /// The handlers.
        pub(crate) handlers: Vec<HandlerSettings> = Vec::new(),
    }

    /// A connection pool. A statement or a transaction holds one connection until it ends.
    #[derive(Clone, Copy, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct Pool {
        /// The number of connections to the primary, and that to the standbys.
        pub(crate) size: u16 = 10 => Bounds::from(1),
        /// A statement that has waited this long for a connection fails as `overloaded`.
        pub(crate) timeout: Duration = Duration::from_secs(30) => ONE_MILLISECOND_OR_MORE,
    }

    /// The publisher of an outbox.
    #[derive(Clone, Copy, Debug, Deserialize)]
    pub(crate) enum Relay {
        /// A node named `SERVICE_relay` polls at this interval, and marks the rows once the broker
        /// has them.
        Polling(Duration => Bounds::LONGER_THAN_NOTHING),
        /// The connector of this name reads the outbox from the database's log.
        Connector(Symbol),
    }

    /// The timeout and retries of calls. A timeout, an overload and a failed handler are retried; a
    /// refusal is not.
    #[derive(Clone, Copy, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct CallPolicy {
        /// The timeout of one attempt.
        pub(crate) timeout: Duration = Duration::from_secs(1) => ONE_MILLISECOND_OR_MORE,
        /// The maximum number of attempts, including the first.
        pub(crate) attempts_max: u16 = 3 => Bounds::from(1),
        /// The backoff between attempts.
        pub(crate) retry: Retry = Retry::Exponential {
            base: Duration::from_millis(20),
            cap: Duration::from_millis(500),
            jitter: Jitter::Equal,
        },
        /// The retry budget of an instance.
        pub(crate) budget: Budget = Budget::Unlimited,
        /// The circuit breaker for each instance that is called.
        pub(crate) breaker: BreakerPolicy = BreakerPolicy::Off,
    }

    /// A rolling deploy. Instances restart one by one, and then run the handlers of `version: New`.
    #[derive(Clone, Copy, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct Deploy {
        /// The time at which the first instance's turn begins.
        pub(crate) at: Duration = Duration::from_secs(1),
        /// The length of each instance's turn, during which it gets no requests.
        pub(crate) every: Duration = Duration::from_secs(1) => ONE_MILLISECOND_OR_MORE,
        /// The time for which callers still send requests to an instance after its turn has begun.
        pub(crate) routing_lag: Duration = Duration::ZERO,
        /// The time from the start of its turn until an instance is told to stop.
        pub(crate) stop_delay: Duration = Duration::from_millis(100),
        /// Whether an instance first finishes its running handlers. Otherwise it is killed.
        pub(crate) graceful: bool = true,
        /// An instance that has not finished this long after it was told to stop is killed.
        pub(crate) drain_timeout: Duration = Duration::from_secs(30),
        /// The time that a new process takes to start.
        pub(crate) downtime: Duration = Duration::from_millis(200) => ONE_MILLISECOND_OR_MORE,
        /// The time from which the deployed instances return to `Old`, one by one.
        pub(crate) rollback_at: Option<Duration> = None,
    }

    /// A version of a service's code.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    pub(crate) enum Version {
        /// Before the deploy, and after its rollback.
        Old,
        /// After the deploy.
        New,
    }

    /// A list of actions and the trigger that runs it.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct HandlerSettings {
        /// The trigger.
        pub(crate) on: Trigger,
        /// The only version that has this handler. In the other one, its input fails, unless that
        /// has a handler of the same name.
        #[serde(default)]
        pub(crate) version: Option<Version>,
        /// Runs once per value of this field. The key commits with the first write or saga, and a
        /// duplicate stops there and gets the stored result.
        #[serde(default)]
        pub(crate) once_per: Option<Symbol>,
        /// The handler of this service that this one reverses. An undo that arrives first has no
        /// effect, and blocks the late action. Both need `once_per`.
        #[serde(default)]
        pub(crate) undoes: Option<Symbol>,
        /// The actions, in order.
        pub(crate) r#do: Vec<Action>,
        /// The actions that run after a refusal or a timeout, with the field `reason`.
        #[serde(default)]
        pub(crate) on_failure: Vec<Action>,
    }

    /// The trigger of a handler.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) enum Trigger {
        /// A call to `"service.name"`.
        Request(Symbol),
        /// An event of this topic with this name.
        Event(Symbol, Symbol),
        /// A job of this queue with this name.
        Job(Symbol, Symbol),
        /// A timer on every instance. The field `tick` numbers its periods.
        Timer {
            /// The handler's name.
            name: Symbol,
            /// The period.
            every: Duration,
            /// The time at which the timer stops.
            #[serde(default)]
            until: Option<Duration>,
            /// The fields that the handler starts with.
            #[serde(default)]
            fields: NameMap<Scalar>,
        },
        /// Each boot of an instance. The handler is one `Program`, which may run for ever.
        Boot(Symbol),
    }
}

impl Trigger {
    /// Returns the topic or queue that the handler consumes, and the name of its event or job.
    pub(crate) fn source(&self) -> Option<(Symbol, Symbol)> {
        match *self {
            Self::Event(source, name) | Self::Job(source, name) => Some((source, name)),
            _ => None,
        }
    }

    /// Returns the handler's name within its service.
    pub(crate) fn name(&self) -> Symbol {
        match *self {
            Self::Boot(name)
            | Self::Request(name)
            | Self::Event(_, name)
            | Self::Job(_, name)
            | Self::Timer { name, .. } => name,
        }
    }
}

impl From<CallPolicy> for rpc::Settings {
    fn from(CallPolicy { timeout, attempts_max, retry, budget, breaker }: CallPolicy) -> Self {
        Self { timeout, attempts_max, retry, budget, hedge: Hedge::Off, breaker }
    }
}
