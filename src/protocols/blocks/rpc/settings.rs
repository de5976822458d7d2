//! Scenario settings for RPC.
//!
//! ```text
//!   calls: (timeout: "50ms", attempts_max: 5, hedge: After("10ms"), budget: Unlimited,
//!           retry: Exponential(base: "10ms", cap: "2s", jitter: Full),
//!           breaker: On(failures: 5, window: "1s", open_for: "500ms", probes: 1))
//! ```
//!
//! There are no floating-point values: the retry ratio is given per hundred calls.

use crate::{
    base::{
        settings::{Bounds, Described as _, UnusedSetting},
        time::Duration,
    },
    engine::api::{context::Delay, protocol::BadSetting},
};
use serde::{Deserialize, Serialize};

crate::settings! {
    /// Settings of calls.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Settings {
        /// The timeout of one attempt.
        pub timeout: Duration => Bounds::LONGER_THAN_NOTHING,
        /// The maximum number of attempts, including the first and excluding hedges.
        pub attempts_max: u16 => Bounds::from(1),
        /// The backoff policy between attempts.
        pub retry: Retry,
        /// The retry budget shared by a node's calls.
        pub budget: Budget,
        /// Whether to send a second, hedged request when the first is slow.
        pub hedge: Hedge,
        /// The circuit breaker policy, applied to each callee.
        pub breaker: BreakerPolicy,
    }

    /// The backoff policy between attempts.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Retry {
        /// Makes a single attempt.
        Never,
        /// Retries without delay.
        Immediate,
        /// Retries after a fixed delay.
        Fixed(Duration),
        /// Doubles the delay after each attempt.
        Exponential {
            /// The initial delay.
            base: Duration => Bounds::LONGER_THAN_NOTHING,
            /// The maximum delay.
            cap: Duration,
            /// The randomization applied to each delay.
            jitter: Jitter,
        },
    }

    /// The randomization applied to backoff delays.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Jitter {
        /// Uses the exact delay.
        None,
        /// Waits between zero and the full delay.
        Full,
        /// Waits between half the delay and the full delay.
        Equal,
    }
}

/// The action to take after a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backoff {
    /// Stops retrying.
    GiveUp,
    /// Retries immediately.
    Now,
    /// Retries after a delay.
    Later(Delay),
}

impl Retry {
    /// Returns the action to take after `attempts` failures, which must be at least 1.
    pub fn after(self, attempts: u16) -> Backoff {
        match self {
            Self::Never => Backoff::GiveUp,
            Self::Immediate => Backoff::Now,
            Self::Fixed(delay) => Backoff::Later(delay.into()),
            Self::Exponential { base, cap, jitter } => {
                let factor = 1_u64.checked_shl(u32::from(attempts) - 1).unwrap_or(u64::MAX);
                let delay = base.checked_mul(factor).map_or(cap, |delay| delay.min(cap));
                Backoff::Later(match jitter {
                    Jitter::None => delay.into(),
                    Jitter::Full => Delay::Between(Duration::ZERO, delay),
                    Jitter::Equal => Delay::Between(delay / 2, delay),
                })
            }
        }
    }
}

crate::settings! {
    /// A retry budget, shared by all of a node's calls that specify the same budget.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Budget {
        /// Does not limit retries.
        Unlimited,
        /// Limits retries to a fraction of calls, with a token bucket.
        Limited {
            /// The number of retries earned per hundred calls.
            per_hundred_calls: u16,
            /// The capacity of the bucket, in retries. It starts full.
            reserve: u16,
        },
    }

    /// Whether to send a second, hedged request when the first is slow.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Hedge {
        /// Disables hedging.
        Off,
        /// Hedges if there is no response within this delay.
        After(Duration),
    }

    /// The circuit breaker policy, applied to each callee.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum BreakerPolicy {
        /// Disables the circuit breaker.
        Off,
        /// Suspends calls to a node after repeated failures.
        On {
            /// The number of failures within `window` that opens the breaker.
            failures: u16 => Bounds::from(1),
            /// The period over which failures are counted, starting at the first failure.
            window: Duration => Bounds::LONGER_THAN_NOTHING,
            /// How long the breaker stays open before it sends probes.
            open_for: Duration => Bounds::LONGER_THAN_NOTHING,
            /// The number of probes sent while half-open. All must succeed to close the breaker.
            probes: u16 => Bounds::from(1),
        },
    }
}

impl Default for Settings {
    fn default() -> Self {
        let base = Duration::from_millis(10);
        let cap = Duration::from_secs(1);
        Self {
            timeout: Duration::from_millis(50),
            attempts_max: 5,
            retry: Retry::Exponential { base, cap, jitter: Jitter::Full },
            budget: Budget::Unlimited,
            hedge: Hedge::Off,
            breaker: BreakerPolicy::Off,
        }
    }
}

impl Settings {
    /// Returns the settings that have no effect given the other values.
    pub fn idle(&self) -> Vec<UnusedSetting> {
        let never = self.retry == Retry::Never;
        let once = !never && self.attempts_max == 1;
        let no_retry = "calls are not retried with `retry: Never`";
        let one_attempt = "calls are not retried with `attempts_max: 1`";
        UnusedSetting::among(&[
            (never && self.attempts_max > 1, "attempts_max", no_retry),
            (never, "budget", no_retry),
            (once, "retry", one_attempt),
            (once, "budget", one_attempt),
        ])
    }

    /// Validates the settings, reporting errors under the embedding protocol's field name.
    pub fn validate(&self, field: &'static str) -> Vec<BadSetting> {
        let hedge_is_late = matches!(self.hedge, Hedge::After(delay) if delay >= self.timeout);
        let never_doubles =
            matches!(self.retry, Retry::Exponential { base, cap, .. } if cap < base);
        let rules = [
            (hedge_is_late, "`hedge` must be shorter than `timeout`, or no hedge is ever sent"),
            (never_doubles, "the `base` of `retry` must not exceed its `cap`"),
        ];
        let bad = rules.into_iter().filter(|(bad, _)| *bad);
        let refused = self.refused().into_iter().map(|bad| BadSetting { field, ..bad });
        refused
            .chain(bad.map(|(_, reason)| BadSetting { field, reason: reason.to_owned() }))
            .collect()
    }
}
