//! The key of a `WorldState`. Unordered collections are summed, and other fields are hashed in
//! order.
//!
//! ```text
//!   Σ nodes ‖ Σ messages ‖ remaining budgets ‖ operations ‖ checker states ‖ time ‖ invariants
//!     ‖ receivers and attempts ‖ sessions
//! ```
//!
//! The explorer and the comparison with timed runs share these functions, so they agree on state
//! equality.

use super::{
    Budgets, Checks, ModelCache, Network,
    clients::{Attempts, OperationStage, SessionsId},
};
use crate::{
    base::{digest::StableHasher, time::Time},
    checkers::Checker,
    engine::{events::operations::OpOutcome, untimed::cross_check::ObservedState},
    search::explore::{monitors::CheckerKeys, prelude::*},
};

impl WorldModel {
    /// Computes the key for an observed state of a timed run and its checkers. Returns `None` if
    /// the run has exceeded the budgets.
    ///
    /// # Panics
    /// If the network is a multiset, the model is reduced or it checks invariants. Timed runs track
    /// none of these, and the key also lacks the retries and sessions of clients.
    #[allow(dead_code, reason = "for the integration tests")]
    pub fn observed_key(
        &self,
        observed: &ObservedState,
        checkers: &[Box<dyn Checker>],
    ) -> Option<u128> {
        assert_eq!(self.options.network, Network::Set, "timed runs track only a message set");
        let has_invariants = self.cache.borrow().invariants.is_some();
        assert!(
            !self.mode.is_reduced && !has_invariants,
            "use `WorldModel::new` and `Checks::Off`"
        );
        let crashes = u16::try_from(observed.crashes).ok()?;
        let crashes = self.options.budgets.crashes.checked_sub(crashes)?;
        let firings = match self.options.budgets.firings {
            Some(max) => Some(max.checked_sub(observed.firings)?),
            None => None,
        };
        let budgets_left = Budgets { crashes, firings, ..self.options.budgets };
        let mut fold = StableHasher::NEW;
        fold_u128(&mut fold, observed.nodes.iter().copied().fold(0, u128::wrapping_add));
        fold_u128(&mut fold, observed.sent.iter().copied().fold(0, u128::wrapping_add));
        fold_budgets(&mut fold, budgets_left);
        for request in &self.asked {
            let operations = &observed.operations;
            let operation = operations.iter().find(|operation| operation.op == request.entry.op);
            let stage = match operation {
                None => OperationStage::NotInvoked,
                Some(operation) => {
                    operation.ending.map_or(OperationStage::Pending, OperationStage::Completed)
                }
            };
            let request_in_flight = operation.is_some_and(|operation| operation.is_asked);
            let responses = operation.map_or(0, |operation| {
                operation.answers.iter().copied().fold(0, u128::wrapping_add)
            });
            fold_operation(&mut fold, stage, request_in_flight, responses);
        }
        let checker_states = match self.options.checks {
            Checks::Explorable => CheckerKeys::of(checkers).whole,
            Checks::Off => CheckerKeys::of(&[]).whole,
        };
        fold_u128(&mut fold, checker_states);
        fold_time_lower_bound(&mut fold, observed.earliest);
        Some(fold.end())
    }
}

impl WorldState {
    /// Recomputes the key. Call this after all other fields are updated.
    pub(super) fn update_key(&mut self, cache: &ModelCache) {
        let mut fold = StableHasher::NEW;
        fold_u128(&mut fold, self.nodes_sum);
        fold_u128(&mut fold, self.messages_sum);
        fold_budgets(&mut fold, self.budgets_left);
        for (index, operation) in self.operations.iter().enumerate() {
            let numbers = operation.responses_in_flight();
            let keys = numbers.map(|number| cache.clients.response_key(index, number));
            let responses = keys.fold(0, u128::wrapping_add);
            let is_in_flight = self.requests.iter().any(|it| usize::from(it.index) == index);
            fold_operation(&mut fold, operation.stage, is_in_flight, responses);
            // Only a response with a session token outlives its operation.
            if operation.responses != 0 && operation.stage != OperationStage::Pending {
                fold_u128(&mut fold, responses);
            }
        }
        fold_u128(&mut fold, cache.monitors.key(self.monitor));
        fold_time_lower_bound(&mut fold, self.time_lower_bound);
        if let Some((invariants, id)) = cache.invariants.as_ref().zip(self.invariants) {
            fold_u128(&mut fold, invariants.key(id));
        }
        if cache.clients.has_attempts {
            self.fold_attempts(&mut fold);
        }
        if self.sessions != SessionsId::default() {
            fold_u128(&mut fold, cache.clients.sessions_key(self.sessions));
        }
        self.key = fold.end();
    }

    fn fold_attempts(&self, fold: &mut StableHasher) {
        fold.word(self.requests.len() as u64);
        for request in &self.requests {
            let to = request.to.map_or(u16::MAX, |node| node.0);
            fold.word(u64::from(request.index) << 16 | u64::from(to));
        }
        for attempts in self.operations.iter().filter_map(|operation| operation.attempts) {
            let Attempts { count, retries, latest_receiver } = attempts;
            fold.word(
                u64::from(count) << 32 | u64::from(retries) << 16 | u64::from(latest_receiver.0),
            );
        }
    }
}

/// Hashes the lower bound on time, which is part of the state once a node has read a clock.
fn fold_time_lower_bound(fold: &mut StableHasher, earliest: Time) {
    if earliest > Time::ZERO {
        fold.word(earliest.as_nanos());
    }
}

fn fold_budgets(fold: &mut StableHasher, budgets_left: Budgets) {
    let Budgets { crashes, losses, duplicates, firings } = budgets_left;
    fold.word(u64::from(crashes) << 32 | u64::from(losses) << 16 | u64::from(duplicates));
    fold.word(firings.map_or(u64::MAX, u64::from));
}

/// Hashes an operation. `responses` is the sum of the keys of its responses in flight, and is
/// ignored unless the operation is open.
fn fold_operation(
    fold: &mut StableHasher,
    stage: OperationStage,
    request_in_flight: bool,
    responses: u128,
) {
    let (stage, responses) = match stage {
        OperationStage::NotInvoked => ([0, 0], 0),
        OperationStage::Pending => ([1, 0], responses),
        OperationStage::Completed(OpOutcome::Unknown) => ([2, 0], 0),
        OperationStage::Completed(OpOutcome::NotDone) => ([3, 0], 0),
        OperationStage::Completed(OpOutcome::Ok(None)) => ([4, 0], 0),
        OperationStage::Completed(OpOutcome::Ok(Some(value))) => ([5, value as u64], 0),
    };
    fold.word(stage[0] << 1 | u64::from(request_in_flight));
    fold.word(stage[1]);
    fold_u128(fold, responses);
}

fn fold_u128(fold: &mut StableHasher, digest: u128) {
    fold.word(digest as u64);
    fold.word((digest >> 64) as u64);
}
