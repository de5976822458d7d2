//! A circuit breaker, which suspends calls to a node after repeated failures.
//!
//! ```text
//!   Closed ──k failures in a window──▶ Open ──HalfOpen timer──▶ HalfOpen ──all probes answered──▶ Closed
//!                                       ▲                          └──one of them failed──┐
//!                                       └─────────────────────────────────────────────────┘
//! ```
//!
//! This is a pure state machine: it returns its transitions, and the caller sets the timers.

use serde::Serialize;

/// The state of a circuit breaker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub enum State {
    /// Admits all requests.
    #[default]
    Closed,
    /// Rejects all requests.
    Open,
    /// Admits a limited number of probes.
    HalfOpen,
}

/// The circuit breaker for one callee.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Breaker {
    /// The current state.
    pub state: State,
    /// Failures within the window while closed.
    failures: u16,
    /// Probes sent while half-open.
    probes: u16,
    probes_succeeded: u16,
    /// Counts half-open periods, so that late results of earlier probes are ignored.
    generation: u32,
}

/// A breaker's decision on whether an attempt may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) enum BreakerAdmission {
    /// Admitted by a closed breaker.
    Normal,
    /// Admitted as a trial request during the half-open period with this number.
    Probe(u32),
    /// Rejected by the breaker.
    Refused,
}

/// The effect of a failure on a breaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailureEffect {
    /// No timer needs to be set.
    None,
    /// A failure-counting window has started.
    Window,
    /// The breaker has opened.
    Opened,
}

impl Breaker {
    pub(super) fn admit(&mut self, probes_max: u16) -> BreakerAdmission {
        match self.state {
            State::Closed => BreakerAdmission::Normal,
            State::HalfOpen if self.probes < probes_max => {
                self.probes += 1;
                BreakerAdmission::Probe(self.generation)
            }
            State::HalfOpen | State::Open => BreakerAdmission::Refused,
        }
    }

    pub(super) fn on_success(&mut self, admission: BreakerAdmission, probes_max: u16) {
        if self.is_current_probe(admission) {
            self.probes_succeeded += 1;
            if self.probes_succeeded >= probes_max {
                *self = Self { generation: self.generation, ..Self::default() };
            }
        }
    }

    /// Lets a half-open breaker admit another probe when a probe's call is abandoned or is answered
    /// by another node.
    pub(super) fn on_abandoned(&mut self, admission: BreakerAdmission) {
        if self.is_current_probe(admission) {
            self.probes -= 1;
        }
    }

    fn is_current_probe(&self, admission: BreakerAdmission) -> bool {
        self.state == State::HalfOpen && admission == BreakerAdmission::Probe(self.generation)
    }

    pub(super) fn on_failure(
        &mut self,
        admission: BreakerAdmission,
        failures_max: u16,
    ) -> FailureEffect {
        match self.state {
            State::Closed => {
                self.failures += 1;
                match self.failures {
                    failures if failures >= failures_max => self.open(),
                    1 => FailureEffect::Window,
                    _ => FailureEffect::None,
                }
            }
            State::HalfOpen if self.is_current_probe(admission) => self.open(),
            State::HalfOpen | State::Open => FailureEffect::None,
        }
    }

    /// Ends the failure-counting window.
    pub(super) fn reset_failures(&mut self) {
        self.failures = 0;
    }

    /// Starts a new half-open period.
    pub(super) fn half_open(&mut self) {
        *self = Self { state: State::HalfOpen, generation: self.generation + 1, ..Self::default() };
    }

    fn open(&mut self) -> FailureEffect {
        *self = Self { state: State::Open, generation: self.generation, ..Self::default() };
        FailureEffect::Opened
    }
}
