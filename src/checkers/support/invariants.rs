//! The check `Invariants`, which turns a protocol's own invariants into verdicts.
//!
//! ```text
//!   engine: InvariantStatus ──always──────▶ violated at its first failure
//!                           ──eventually──▶ violated if false at the end of a quiet tail
//!                           ──sometimes───▶ holds once true, and is otherwise not exercised
//! ```
//!
//! The engine evaluates the invariants, because only it has the nodes' states. The loader adds this
//! check to each scenario of such a protocol, so it is not in the registry.
//!
//! Limits: signals do not show states, so there is no independent `recheck`. A sweep repeats each
//! failing seed instead.

use super::{
    verdicts::{check_result, liveness_result, pluralize},
    wording::round_times,
};
use crate::{
    base::symbol::intern_list,
    checkers::{Citation, Verdict, prelude::*},
    engine::events::invariants::{
        Change, InvariantFailure, InvariantInfo, InvariantKind, InvariantStatus,
    },
};

pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Invariants",
    properties: &[],
    build: |text, named, catalog| {
        let NoSettings {} = named.decode(text)?;
        Ok(checker(catalog))
    },
};

/// The `exercised_by` of a `sometimes` invariant, which marks it as one.
pub(crate) const REACHED: &str = "a state in which it is true; one seed of a sweep must reach it";

/// An `eventually` invariant that was true within this last part of the fault-free period has had
/// too little time to become true again.
const RECENT_DIVISOR: u64 = 10;

const NO_QUIET_TAIL: &str = "it is false at the end, but the run has had no time without faults and \
    losses; give `run` a `quiet_tail`";

/// Describes an invariant as a property. An assumption is none.
pub(crate) fn property(invariant: &InvariantInfo) -> Option<PropertyInfo> {
    let (demands, exercised_by) = match invariant.kind {
        InvariantKind::Assumption => return None,
        InvariantKind::Always if invariant.reads_history => {
            ("the invariant is true after every change of a node or an operation", "an operation")
        }
        InvariantKind::Always => {
            ("the invariant is true after every change of a node", "a handler or a crash")
        }
        InvariantKind::Eventually => (
            "the invariant is true at the end of the run",
            "a run without faults, or with a fault-free period at its end",
        ),
        InvariantKind::Sometimes => ("the invariant is true at some point of some run", REACHED),
    };
    let demands = invariant.meaning.unwrap_or(demands);
    Some(PropertyInfo {
        name: invariant.name,
        demands,
        exercised_by,
        source: "the protocol's code",
    })
}

pub(crate) fn checker(catalog: &Catalog) -> Box<dyn Checker> {
    let liveness = catalog.invariants.iter().filter(|it| it.kind == InvariantKind::Eventually);
    Box::new(Invariants {
        properties: intern_list(catalog.invariants.iter().filter_map(property).collect()),
        eventual: intern_list(liveness.map(|invariant| invariant.name).collect()),
        faults: FaultStatus::default(),
        statuses: Vec::new(),
    })
}

struct Invariants {
    properties: &'static [PropertyInfo],
    eventual: &'static [&'static str],
    faults: FaultStatus,
    statuses: Vec<InvariantStatus>,
}

impl Checker for Invariants {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        self.statuses.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
    }

    fn on_invariants(&mut self, statuses: &[InvariantStatus]) {
        self.statuses = statuses.to_vec();
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        let mut results = Vec::new();
        for status in &self.statuses {
            let result = match status.info.kind {
                InvariantKind::Always => always(status),
                InvariantKind::Eventually => self.eventually(status, finish),
                InvariantKind::Sometimes => sometimes(status),
                InvariantKind::Assumption => continue,
            };
            if status.info.quotes_error {
                results.push(result);
            } else {
                // One fingerprint per invariant, so that its message can be reworded.
                results.push(result.with_failure_kind("invariant"));
            }
        }
        results
    }

    fn configured_properties(&self) -> Option<&'static [PropertyInfo]> {
        Some(self.properties)
    }

    fn eventual(&self) -> &'static [&'static str] {
        self.eventual
    }
}

impl Invariants {
    fn eventually(&self, status: &InvariantStatus, finish: &EndOfRun<'_>) -> CheckResult {
        let name = status.info.name;
        let end = finish.end.end;
        let healed_at = self.faults.healed().map(|healed| healed.at).filter(|at| *at < end);
        let tail = end.saturating_since(healed_at.unwrap_or(Time::ZERO));
        let is_within = |span, time: Time| end.saturating_since(time) < span;
        let is_recent = |failure: &InvariantFailure| {
            status.has_held && is_within(tail / RECENT_DIVISOR, failure.since)
        };
        let judged = |violation, note: &str| {
            liveness_result(name, (&self.faults, finish), violation, (1, note.to_owned()))
        };
        let unknown = |reason: String| CheckResult {
            verdict: Verdict::Unknown(round_times(reason)),
            ..check_result(name, None, 1, "not settled".to_owned())
        };
        if !self.faults.is_settled() {
            return judged(None, "");
        }

        let is_flapping = status.lapses[0].is_some_and(|time| is_within(tail / 2, time));
        match &status.failure {
            Some(failure) if !is_recent(failure) => match healed_at {
                Some(_) => judged(Some(stuck_witness(status, failure, tail)), "false at the end"),
                None => unknown(NO_QUIET_TAIL.to_owned()),
            },
            _ if is_flapping => unknown(format!(
                "it keeps turning false, at least three times in the last {}, but must stay true",
                tail / 2
            )),
            Some(failure) => {
                let note = format!("true until {}, too close to the end to judge", failure.since);
                check_result(name, None, 0, round_times(note))
            }
            None if status.is_vacuous => {
                check_result(name, None, 0, "true only because no node runs at the end".to_owned())
            }
            None => judged(None, "true at the end"),
        }
    }
}

fn stuck_witness(status: &InvariantStatus, failure: &InvariantFailure, tail: Duration) -> Witness {
    let history = if status.has_held {
        format!("false from {} to the end", failure.since)
    } else {
        "never true".to_owned()
    };
    let mut sentence =
        round_times(format!("{history}, although faults ended {tail} before the end"));
    if !failure.message.is_empty() {
        sentence = format!("{sentence}: {}", failure.message);
    }
    witness(sentence, failure)
}

fn always(status: &InvariantStatus) -> CheckResult {
    let violation = status.failure.as_ref().map(|failure| {
        let message = match failure.message.as_str() {
            "" => "the invariant is false",
            message => message,
        };
        witness(format!("at {}, {message}", failure.since.as_seconds_text(3)), failure)
    });
    let note = pluralize(status.checks, "change", "changes");
    check_result(status.info.name, violation, status.checks, note)
}

fn sometimes(status: &InvariantStatus) -> CheckResult {
    let note = if status.has_held { "reached" } else { "never true in this run" };
    check_result(status.info.name, None, status.has_held.into(), note.to_owned())
}

fn witness(sentence: String, failure: &InvariantFailure) -> Witness {
    Witness { sentence, citations: failure.changes.iter().map(citation).collect() }
}

pub(crate) fn citation(change: &Change) -> Citation {
    let Change { node, event, at, client_step } = *change;
    match client_step {
        Some(step) => Citation { event, at, node: None, says: step.to_string() },
        None => Citation { event, at, node: Some(node), says: "changed its state".to_owned() },
    }
}
