//! The situations that a system's components were in, in which a model and its product can differ.
//!
//! ```text
//!   a queue redelivers a job ──▶ Tally ──▶ Situations { "jobs": {Redelivered} } ──▶ `left out`
//! ```
//!
//! A difference is printed only if a run reached one of its situations at that component. A sweep's
//! JSON lists all that were reached.

use crate::engine::observe::tally::Tally;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

macro_rules! situations {
    ($($(#[$doc:meta])+ $name:ident,)+) => {
        /// Something that happened at a component.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Situation {
            $($(#[$doc])+ $name,)+
        }

        impl Situation {
            pub(crate) fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)+
                }
            }
        }
    };
}

situations! {
    /// One of its nodes started again after a crash or an exit.
    Restarted,
    /// A database or a broker began a new term.
    Elected,
    /// A request to it timed out.
    TimedOut,
    /// A serial transaction of several steps used a row that had just been written.
    Contended,
    /// A serial transaction deleted a row.
    Deleted,
    /// Two executions ran at once in the services that use the database.
    Overlapped,
    /// A statement waited for a lock.
    Waited,
    /// A transaction was the victim of a deadlock.
    Deadlocked,
    /// A statement returned or wrote a row. Only versions 1 and 2 record it.
    Matched,
    /// A statement returned or wrote several rows.
    SeveralRows,
    /// A queue delivered a job again.
    Redelivered,
    /// A queue took a job with a delay.
    Delayed,
    /// A queue's job failed, and waited for its backoff.
    BackedOff,
    /// A queue took a job with a delay that SQS would reject.
    ExceededDelay,
    /// A job of the queue was not acknowledged in time.
    Expired,
    /// A worker of the queue started again after a crash.
    WorkerCrashed,
    /// A deploy told a worker of the queue to stop while it held jobs.
    WorkerStopped,
    /// A partition of the broker, or of the consuming service, lost its owner.
    Rebalanced,
    /// An external API received an idempotency key that it knew.
    KeyReused,
    /// An external API received an undo with an idempotency key.
    Undone,
    /// A webhook of the external API failed or was refused.
    WebhookFailed,
    /// A key that Stripe's client had generated kept a retry from taking effect.
    GeneratedKeyReused,
    /// A consumer had a backlog, and was too slow for a full batch within `max_poll_interval`.
    SlowBacklog,
    /// A statement on a server updated or deleted several rows, beside another session.
    WroteSeveralRows,
    /// It answered a request whose connection had waited for the network.
    Stalled,
    /// An attempt of a request to it failed or timed out.
    AttemptFailed,
    /// The saga ran all its steps.
    Completed,
    /// The saga was undone.
    Compensated,
    /// Two executions that can cause the events of the rule had the same key.
    SharedKey,
}

/// The names of the situations that each component has reached.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Situations(BTreeMap<String, BTreeSet<String>>);

impl Situations {
    pub(crate) fn of(tally: &Tally) -> Self {
        let mut all = Self::default();
        for &(component, situation) in tally.reached() {
            all.0.entry(component.to_owned()).or_default().insert(situation.to_owned());
        }
        all
    }

    pub(crate) fn contains(&self, component: &str, situation: Situation) -> bool {
        self.0.get(component).is_some_and(|reached| reached.contains(situation.name()))
    }

    /// Returns the components that have reached a situation.
    pub(crate) fn components_in(&self, situation: Situation) -> impl Iterator<Item = &str> {
        self.0
            .keys()
            .map(String::as_str)
            .filter(move |component| self.contains(component, situation))
    }

    pub(super) fn add(&mut self, other: Self) {
        for (component, reached) in other.0 {
            self.0.entry(component).or_default().extend(reached);
        }
    }
}
