//! Minimizes a non-linearizable history and finds the responses that would have been legal.
//!
//! ```text
//!   all calls ──▶ shortest illegal prefix ──────────▶ relax calls while it stays illegal
//!                    └─ legal alternatives for          reads: removed
//!                       its last response               others: made indeterminate
//! ```
//!
//! Relaxing a call only removes constraints, so an illegal relaxed history proves that the original
//! is illegal. The remaining calls *cannot be linearized even if all others may take effect at any
//! time after their invocation, or never*. Writes are not removed outright, because a lone read of
//! the missing value would then be a trivial, misleading proof.
//!
//! Limits: the result is locally minimal; a smaller proof from other calls may exist. Searches have
//! a budget, and a call is kept if its relaxation cannot be checked within it.

use super::{
    ObjectVerdict, anomaly::Conflict, check_object, find_linearization, key_name, models::Model,
    relevant_calls,
};
use crate::base::order::Order as _;
use crate::{
    checkers::history::{
        ModelConfig, Proof,
        calls::{Action, Call, History, Observed, ObservedList, Value},
    },
    checkers::support::verdicts::pluralize,
};
use anchor::AnchoredHistory;
use quiescent::QuiescentSuffix;

mod anchor;
mod quiescent;

/// The limit on search states for each minimization attempt. The total budget is that of the main
/// search, clamped to the next two bounds.
const ATTEMPT_STATES_MAX: u64 = 50_000;
const BUDGET_MIN: u64 = 200_000;
const BUDGET_MAX: u64 = 1_000_000;

/// Limits on the search for responses that would have been linearizable: candidates tried, search
/// states per candidate, and responses reported. A legal one usually needs few states.
const CANDIDATES_MAX: usize = 24;
const CANDIDATE_STATES_MAX: u64 = 2_000;
const REPORTED_MAX: usize = 6;

/// For histories of at most this many calls, the proof starts from the initial state.
const SHORT_HISTORY: usize = 16;

/// Builds a proof that one object's calls are not linearizable. For a long history, it starts if
/// possible at a quiescent point or at a call that determines the object's value.
pub(crate) fn local_proof(history: &History, calls: Vec<Call>, config: &ModelConfig) -> Proof {
    let from_start = |calls| full_proof(history, calls, config);
    if calls.len() <= SHORT_HISTORY {
        return from_start(calls);
    }
    let Some(QuiescentSuffix { state, calls: since }) =
        quiescent::find_suffix(history, &calls, config)
    else {
        return anchored_proof(history, &calls, config).unwrap_or_else(|| from_start(calls));
    };
    let before = calls.iter().filter(|call| call.end_rank() < since[0].invoked.rank).count();
    let mut proof =
        full_proof(history, since, &ModelConfig { initial: state.clone(), ..config.clone() });
    if state != config.initial {
        let description = quiescent::describe_state(history, config.model, &state);
        proof.sentence = format!(
            "after {} the object {description}; from there, {}",
            pluralize(before as u64, "call", "calls"),
            proof.sentence
        );
    }
    proof
}

/// Builds a proof that starts at a recent call that determines the value of a register or lock.
fn anchored_proof(history: &History, calls: &[Call], config: &ModelConfig) -> Option<Proof> {
    if !matches!(config.model, Model::Register | Model::CasRegister | Model::Mutex) {
        return None;
    }
    // Any prefix may need as large a search as the full history did.
    let mut minimizer =
        Minimizer { history, config, budget: u64::MAX, attempt_max: config.states_max };
    let calls = minimizer.shortest_illegal_prefix(calls.to_vec());
    let last = last_to_end(&calls)?;
    let is_illegal =
        |after: &AnchoredHistory| Minimizer::new(history, &after.config).is_illegal(&after.calls);
    let after = anchor::candidates_before(&calls, calls[last], config).find(is_illegal)?;
    let (mut proven, context) = Minimizer::new(history, &after.config).needed_calls(&after.calls);
    proven.insert(0, after.anchor);
    let legal = minimizer.legal_responses(&calls, last);
    let sentence = minimizer.message(&calls, &proven, Some(calls[last]), &legal);
    Some(Proof { sentence, calls: proven, context, legal })
}

/// Builds a minimal proof that one object's calls are not linearizable, starting from the initial
/// state.
pub(crate) fn full_proof(history: &History, calls: Vec<Call>, config: &ModelConfig) -> Proof {
    let mut minimizer = Minimizer::new(history, config);
    let calls = minimizer.shortest_illegal_prefix(calls);
    let last = last_to_end(&calls);
    let (proven, context) = minimizer.needed_calls(&calls);
    let legal = last.map_or_else(Vec::new, |last| minimizer.legal_responses(&calls, last));
    let sentence = minimizer.message(&calls, &proven, last.map(|last| calls[last]), &legal);
    Proof { sentence, calls: proven, context, legal }
}

struct Minimizer<'h> {
    history: &'h History,
    config: &'h ModelConfig,
    budget: u64,
    attempt_max: u64,
}

impl<'h> Minimizer<'h> {
    fn new(history: &'h History, config: &'h ModelConfig) -> Self {
        let budget = config.states_max.clamp(BUDGET_MIN, BUDGET_MAX);
        Self { history, config, budget, attempt_max: ATTEMPT_STATES_MAX }
    }

    /// Returns the configuration with a search limit no higher than `states_max`.
    fn limited_to(&self, states_max: u64) -> ModelConfig {
        ModelConfig { states_max: states_max.min(self.config.states_max), ..self.config.clone() }
    }

    /// Returns the completed calls that a proof needs, and the indeterminate calls that form its
    /// context.
    fn needed_calls(&mut self, calls: &[Call]) -> (Vec<Call>, Vec<Call>) {
        let subset = match check_object(self.history, calls, self.config).0 {
            ObjectVerdict::Illegal(subset) => subset,
            ObjectVerdict::Legal | ObjectVerdict::GaveUp(_) => calls.to_vec(),
        };
        let kept = self.relax(&subset);
        self.relaxed(&subset, &kept).into_iter().partition(|call| call.ended.is_some())
    }

    /// Returns whether the calls are proven non-linearizable within the search budget.
    fn is_illegal(&mut self, calls: &[Call]) -> bool {
        let config = self.limited_to(self.budget.min(self.attempt_max));
        let (verdict, visited) = check_object(self.history, calls, &config);
        self.budget = self.budget.saturating_sub(visited + 1 + calls.len() as u64 / 16);
        matches!(verdict, ObjectVerdict::Illegal(_))
    }

    /// Finds the shortest non-linearizable prefix by binary search over the responses.
    fn shortest_illegal_prefix(&mut self, calls: Vec<Call>) -> Vec<Call> {
        let mut ends: Vec<u32> =
            calls.iter().filter_map(|call| call.ended).map(|end| end.rank).collect();
        ends.order();
        let mut legal = 0;
        let mut illegal = ends.len();
        let mut shortest = calls;
        while legal + 1 < illegal {
            let middle = usize::midpoint(legal, illegal);
            let prefix = truncate_at(&shortest, ends[middle - 1]);
            if self.is_illegal(&prefix) {
                (illegal, shortest) = (middle, prefix);
            } else {
                legal = middle;
            }
        }
        shortest
    }

    /// Minimizes a counterexample by dropping reads and making other outcomes unknown, in ever
    /// smaller chunks, earliest first. Returns which calls must stay unchanged.
    fn relax(&mut self, calls: &[Call]) -> Vec<bool> {
        let mut kept: Vec<bool> = calls.iter().map(|call| call.ended.is_some()).collect();
        let mut chunk = calls.len().next_power_of_two();
        loop {
            let mut progress = false;
            let indexes: Vec<usize> = (0..calls.len()).filter(|&index| kept[index]).collect();
            for group in indexes.chunks(chunk) {
                mark(&mut kept, group, false);
                let rest = self.relaxed(calls, &kept);
                if self.budget > 0 && self.is_illegal(&rest) {
                    progress = true;
                } else {
                    mark(&mut kept, group, true);
                }
            }
            if chunk > 1 {
                chunk /= 2;
            } else if !progress {
                return kept;
            }
        }
    }

    /// Returns the history with the calls not marked in `kept` relaxed: reads are dropped, and
    /// other outcomes become unknown.
    fn relaxed(&self, calls: &[Call], kept: &[bool]) -> Vec<Call> {
        let weaker = calls.iter().zip(kept).filter_map(|(call, kept)| match kept {
            true => Some(*call),
            false if call.action.only_observes() => None,
            false => Some(Call { ended: None, action: call.action.unanswered(), ..*call }),
        });
        relevant_calls(self.history, &weaker.collect::<Vec<_>>())
    }

    /// Formats the responses that would have been legal for the last call.
    fn legal_responses(&mut self, calls: &[Call], last: usize) -> Vec<String> {
        let mut legal = Vec::new();
        for action in self.alternatives(calls, last) {
            let mut changed = calls.to_vec();
            changed[last].action = action;
            let config = self.limited_to(CANDIDATE_STATES_MAX);
            if legal.len() < REPORTED_MAX
                && check_object(self.history, &changed, &config).0 == ObjectVerdict::Legal
            {
                legal.push(self.history.format_action(action));
            }
        }
        legal.extend(self.legal_list(calls, last));
        legal
    }

    /// Returns the last call's action with other candidate results, most recently written first.
    fn alternatives(&self, calls: &[Call], last: usize) -> Vec<Action> {
        let with_result: fn(Value, Action) -> Action = match calls[last].action {
            Action::Read(_) => |value, _| Action::Read(Observed::One(value)),
            Action::Dequeue(_) => |value, _| Action::Dequeue(Observed::One(value)),
            Action::Pop(_) => |value, _| Action::Pop(Observed::One(value)),
            Action::Cas { .. } => |expected, action| match action {
                Action::Cas { new, .. } => Action::Cas { expected, new },
                other => other,
            },
            Action::Contains(value, found) => return vec![Action::Contains(value, !found)],
            _ => return Vec::new(),
        };
        let mut values: Vec<Value> = calls.iter().rev().filter_map(inserted_value).collect();
        values.push(match self.config.model {
            Model::Register | Model::CasRegister => self.config.initial_value(),
            _ => Value::NOTHING,
        });
        let mut tried: Vec<Action> = Vec::new();
        for value in values {
            let action = with_result(value, calls[last].action);
            if action != calls[last].action
                && !tried.contains(&action)
                && tried.len() < CANDIDATES_MAX
            {
                tried.push(action);
            }
        }
        tried
    }

    /// Returns a list that the last call could legally have returned.
    fn legal_list(&self, calls: &[Call], last: usize) -> Option<String> {
        let mut changed = calls.to_vec();
        changed[last].action = match calls[last].action {
            Action::ReadList(_) => Action::ReadList(ObservedList::Anything),
            Action::ReadSet(_) => Action::ReadSet(ObservedList::Anything),
            _ => return None,
        };
        let observer = changed[last];
        let changed = relevant_calls(self.history, &changed);
        let index = changed.iter().position(|call| *call == observer);
        let config = self.limited_to(ATTEMPT_STATES_MAX);
        let result = find_linearization(self.history, &changed, &config, index);
        let was_found = matches!(result.outcome, super::search::SearchOutcome::Order(_));
        was_found.then(|| format!("read -> {}", self.history.list_text(&result.observed_state)))
    }

    fn message(
        &self,
        calls: &[Call],
        proof: &[Call],
        last: Option<Call>,
        legal: &[String],
    ) -> String {
        let history = self.history;
        let Some(last) = last else {
            let object = proof.first().map_or(String::new(), |call| key_name(history, call.key));
            return format!("{object}: no order of the calls explains the responses");
        };
        let is_register = matches!(self.config.model, Model::Register | Model::CasRegister);
        let initial = is_register.then(|| self.config.initial_value());
        Conflict { history, calls, initial, proof, last, legal }.describe()
    }
}

/// Returns the value that a call writes or inserts.
fn inserted_value(call: &Call) -> Option<Value> {
    match call.action {
        Action::Write(value)
        | Action::Cas { new: value, .. }
        | Action::Enqueue(value)
        | Action::Push(value) => Some(value),
        _ => None,
    }
}

fn mark(kept: &mut [bool], indexes: &[usize], keep: bool) {
    for &index in indexes {
        kept[index] = keep;
    }
}

fn last_to_end(calls: &[Call]) -> Option<usize> {
    let ended = calls.iter().enumerate().filter(|(_, call)| call.ended.is_some());
    ended.max_by_key(|(_, call)| call.end_rank()).map(|(index, _)| index)
}

/// Truncates the history at position `rank` of the event order. Calls still pending there get an
/// unknown outcome.
fn truncate_at(calls: &[Call], rank: u32) -> Vec<Call> {
    let begun = calls.iter().filter(|call| call.invoked.rank < rank);
    let truncated = begun.map(|call| {
        if call.end_rank() <= rank {
            *call
        } else {
            Call { ended: None, action: call.action.unanswered(), ..*call }
        }
    });
    truncated.collect()
}
