//! Rechecks saga witnesses by stateless scans of all signals.
//!
//! ```text
//!   facts up to an index  =  each node's facts since its last restart before that index
//!   a step is active      =  its last do or undo among those facts is a do
//! ```
//!
//! The checker maintains a list of effects, while each query here rescans the run; they share no
//! code. Only the cited violation is verified, so a witness of a different violation of the same
//! property also passes.
//!
//! Limits: a step and its compensation must be on the same node.

use crate::{
    base::order::Order as _,
    checkers::{
        prelude::*,
        support::evidence::{self, IndexedSignal, ensure},
    },
    engine::events::{
        custom::CustomType,
        facts::{SagaOutcome, StepKind},
    },
    vocabulary::patterns::{PlannedAlternative, UndoRefused},
};

type RecheckResult = Result<(), String>;

/// Returns the fact that a cited checker event emits or replays.
fn fact(found: &IndexedSignal) -> Result<Fact, String> {
    match found.1.what {
        SignalKind::Stated(_, fact) | SignalKind::Replayed(_, fact) => Ok(fact),
        _ => Err("a cited event states nothing".to_owned()),
    }
}

fn facts(cited: &[IndexedSignal]) -> Result<Vec<Fact>, String> {
    cited.iter().map(fact).collect()
}

/// Returns every node's facts since its last restart, in `Signal` order.
fn surviving_facts(signals: &[Signal]) -> Vec<Fact> {
    let nodes = evidence::nodes(signals).into_iter();
    let mut surviving: Vec<(usize, Fact)> =
        nodes.flat_map(|node| evidence::facts_since_restart(signals, node)).collect();
    surviving.order_by_key(|(position, _)| *position);
    surviving.into_iter().map(|(_, fact)| fact).collect()
}

fn is_active(surviving: &[Fact], saga: u64, step: u16) -> bool {
    let did = Fact::DidStep(saga, step);
    let undid = Fact::UndidStep(saga, step);
    surviving.iter().rev().find(|&&fact| fact == did || fact == undid) == Some(&did)
}

/// Returns a step's dependency mask and kind from its latest plan, even if a crash lost that plan.
fn plan(signals: &[Signal], saga: u64, step: u16) -> (u32, StepKind) {
    let mut plans = signals.iter().filter_map(|signal| match signal.what {
        SignalKind::Stated(_, Fact::Planned { saga: of, step: planned, after, kind })
        | SignalKind::Replayed(_, Fact::Planned { saga: of, step: planned, after, kind })
            if (of, planned) == (saga, step) =>
        {
            Some((after, kind))
        }
        _ => None,
    });
    plans.next_back().unwrap_or((0, StepKind::Compensable))
}

fn was_stated(signals: &[Signal], fact: &impl CustomType) -> bool {
    let expected = fact.say();
    FactDecoder::all(signals).any(|value| value.said == expected)
}

/// Returns a step together with those that it replaces and that replace it.
fn with_alternatives(signals: &[Signal], saga: u64, step: u16) -> Vec<u16> {
    let is_alternative = |step: u16| was_stated(signals, &PlannedAlternative { saga, step });
    let replaced = (0..step).rev().take_while(|other| is_alternative(other + 1));
    let replacing = (step..u16::MAX).map(|other| other + 1).take_while(|it| is_alternative(*it));
    replaced.chain([step]).chain(replacing).collect()
}

fn depends_on(signals: &[Signal], saga: u64, step: u16, other: u16) -> bool {
    let mut reached = plan(signals, saga, step).0;
    for _ in 0..32 {
        for dependency in
            (0..32_u16).filter(|dependency| reached >> dependency & 1 == 1).collect::<Vec<_>>()
        {
            reached |= plan(signals, saga, dependency).0;
        }
    }
    other < 32 && reached >> other & 1 == 1
}

pub(super) fn at_most_once(cited: &[IndexedSignal], signals: &[Signal]) -> RecheckResult {
    let [first, again] = cited else { return Err("two effects are needed".to_owned()) };
    let one = fact(first)?;
    let other = fact(again)?;
    let is_effect = matches!(one, Fact::DidStep(..) | Fact::UndidStep(..));
    ensure(is_effect && one == other, "they are not the same effect")?;
    ensure(
        surviving_facts(&signals[..again.0]).contains(&one),
        "the first one was lost before the second",
    )
}

pub(super) fn no_orphan(cited: &[IndexedSignal], signals: &[Signal]) -> RecheckResult {
    match facts(cited)?.as_slice() {
        [Fact::UndidStep(saga, step)] => {
            let before = surviving_facts(&signals[..cited[0].0]);
            ensure(!before.contains(&Fact::DidStep(*saga, *step)), "the step was done")
        }
        [tombstone @ Fact::Tombstoned(saga, step), Fact::DidStep(of, done)] => {
            ensure((saga, step) == (of, done), "they are of different steps")?;
            ensure(surviving_facts(&signals[..cited[1].0]).contains(tombstone), "the bar was lost")
        }
        _ => Err("a compensation is needed, or a bar and its step".to_owned()),
    }
}

pub(super) fn reverse_order(cited: &[IndexedSignal], signals: &[Signal]) -> RecheckResult {
    match *facts(cited)?.as_slice() {
        [Fact::DidStep(saga, dependent), Fact::UndidStep(of, dependency)] => {
            ensure(saga == of, "they are of different sagas")?;
            let before = &signals[..cited[1].0];
            ensure(depends_on(before, saga, dependent, dependency), "neither rests on the other")?;
            ensure(plan(before, saga, dependent).1 != StepKind::Kept, "the step is kept")?;
            let refusal = UndoRefused { saga, step: dependent };
            ensure(!was_stated(before, &refusal), "its compensation was refused")?;
            ensure(is_active(&surviving_facts(before), saga, dependent), "it was undone before")
        }
        [Fact::UndidStep(saga, dependency), Fact::UndidStep(of, dependent)] => {
            ensure(saga == of, "they are of different sagas")?;
            let [early, late] = [0, 1].map(|index: usize| &signals[..cited[index].0]);
            ensure(depends_on(late, saga, dependent, dependency), "neither rests on the other")?;
            ensure(is_active(&surviving_facts(early), saga, dependent), "it was not done then")?;
            ensure(
                surviving_facts(late).contains(&Fact::UndidStep(saga, dependency)),
                "the first was lost",
            )
        }
        _ => Err("a compensation, and what is above it, are needed".to_owned()),
    }
}

pub(super) fn no_skipped(cited: &[IndexedSignal], signals: &[Signal]) -> RecheckResult {
    let [Fact::DidStep(saga, step), Fact::SagaEnded(of, end)] = *facts(cited)?.as_slice() else {
        return Err("a step and an end are needed".to_owned());
    };
    ensure(saga == of, "they are of different sagas")?;
    let before = &signals[..cited[1].0];
    let compensated_kinds = match end {
        SagaOutcome::Compensated => &[StepKind::Compensable, StepKind::Kept][..],
        SagaOutcome::Partial => &[StepKind::Compensable],
        SagaOutcome::Done | SagaOutcome::Parked => &[],
    };
    ensure(compensated_kinds.contains(&plan(before, saga, step).1), "it need not be undone")?;
    ensure(is_active(&surviving_facts(before), saga, step), "it is undone")
}

pub(super) fn forward(cited: &[IndexedSignal], signals: &[Signal]) -> RecheckResult {
    match *facts(cited)?.as_slice() {
        [Fact::DidStep(saga, pivot), Fact::UndidStep(of, _)] => {
            ensure(saga == of, "they are of different sagas")?;
            let before = &signals[..cited[1].0];
            ensure(plan(before, saga, pivot).1 == StepKind::Pivot, "it is no pivot")?;
            ensure(is_active(&surviving_facts(before), saga, pivot), "the pivot does not stand")
        }
        [Fact::UndidStep(saga, dependency), Fact::DidStep(of, step)] => {
            ensure(saga == of, "they are of different sagas")?;
            let before = &signals[..cited[1].0];
            let is_new = matches!(cited[1].1.what, SignalKind::Stated(..));
            ensure(is_new, "the step was done before, and is told again")?;
            let then = surviving_facts(before);
            ensure(then.contains(&Fact::UndidStep(saga, dependency)), "the compensation was lost")?;
            let group = with_alternatives(before, saga, dependency);
            let on_undone = depends_on(before, saga, step, dependency)
                && !group.iter().any(|member| is_active(&then, saga, *member));
            // The compensation of a step that is then replaced does not turn the saga back.
            let is_irreversible = group.last() == Some(&dependency)
                && matches!(plan(before, saga, step).1, StepKind::Pivot | StepKind::Retriable);
            ensure(on_undone || is_irreversible, "a late step may take effect")
        }
        [Fact::UndidStep(saga, undone), Fact::DidStep(of, step), Fact::SagaEnded(over, end)]
        | [Fact::UndidStep(saga, undone), Fact::SagaEnded(over, end), Fact::DidStep(of, step)]
        | [Fact::SagaEnded(over, end), Fact::UndidStep(saga, undone), Fact::DidStep(of, step)] => {
            ensure(saga == of && of == over, "they are of different sagas")?;
            let is_replaced = with_alternatives(signals, saga, undone).last() != Some(&undone);
            ensure(!is_replaced, "the compensation makes room for an alternative")?;
            let may_stay =
                end == SagaOutcome::Partial && plan(signals, saga, step).1 == StepKind::Kept;
            ensure(end != SagaOutcome::Parked && !may_stay, "the step may stay")?;
            ensure(evidence::faults_ended(signals), "faults were never over")?;
            ensure(is_active(&surviving_facts(signals), saga, step), "the step does not stand")
        }
        _ => Err("a step and a compensation are needed".to_owned()),
    }
}

pub(super) fn termination(cited: &[IndexedSignal], signals: &[Signal]) -> RecheckResult {
    ensure(evidence::faults_ended(signals), "faults were never over")?;
    let surviving = surviving_facts(signals);
    let acked_saga = |found: &&IndexedSignal| match found.1.what {
        SignalKind::Ended(op, OpOutcome::Ok(_)) => Some(u64::from(op.0)),
        _ => None,
    };
    if let Some(client) = cited.iter().find_map(|found| acked_saga(&found)) {
        let ends = cited.iter().filter(|found| acked_saga(found).is_none());
        let Some(Fact::SagaEnded(saga, SagaOutcome::Compensated)) =
            ends.map(fact).next().transpose()?
        else {
            return Err("an end is needed".to_owned());
        };
        let active = surviving.contains(&Fact::SagaEnded(saga, SagaOutcome::Compensated));
        return ensure(saga == client && active, "its client heard nothing of the kind");
    }
    match *facts(cited)?.as_slice() {
        [Fact::SagaEnded(saga, one), Fact::SagaEnded(of, other)] => {
            ensure(saga == of && one != other && one != SagaOutcome::Parked, "the ends agree")?;
            let both = [one, other].map(|end| surviving.contains(&Fact::SagaEnded(saga, end)));
            ensure(both == [true, true], "one of them was lost")
        }
        [Fact::SagaEnded(saga, end)]
        | [Fact::DidStep(..) | Fact::UndidStep(..), Fact::SagaEnded(saga, end)]
        | [Fact::SagaEnded(saga, end), Fact::DidStep(..) | Fact::UndidStep(..)] => {
            ensure(surviving.contains(&Fact::SagaEnded(saga, end)), "the end was lost")?;
            ensure(!matches_outcome(&surviving, signals, saga, end), "what stands fits the end")
        }
        [
            Fact::Planned { saga, .. }
            | Fact::DidStep(saga, _)
            | Fact::UndidStep(saga, _)
            | Fact::Tombstoned(saga, _),
        ] => {
            let ended = |fact: &Fact| matches!(fact, Fact::SagaEnded(of, _) if *of == saga);
            ensure(!surviving.iter().any(ended), "it ended")?;
            let planned =
                |fact: &Fact| matches!(fact, Fact::Planned { saga: of, .. } if *of == saga);
            let did = |fact: &Fact| match *fact {
                Fact::DidStep(of, step) => of == saga && is_active(&surviving, saga, step),
                _ => false,
            };
            let nodes = evidence::nodes(signals).into_iter();
            let up: Vec<_> = nodes.filter(|node| evidence::is_up(signals, *node)).collect();
            let at_one_up = |predicate: &dyn Fn(&Fact) -> bool| {
                up.iter().any(|&node| {
                    evidence::facts_since_restart(signals, node).any(|(_, fact)| predicate(&fact))
                })
            };
            let by_effect = !surviving.iter().any(planned) && at_one_up(&did);
            ensure(at_one_up(&planned) || by_effect, "nobody who is up knows of it")
        }
        _ => Err("an end is needed, or a beginning".to_owned()),
    }
}

/// Returns whether the state of every step is consistent with the saga's outcome.
fn matches_outcome(surviving: &[Fact], signals: &[Signal], saga: u64, end: SagaOutcome) -> bool {
    let mut steps: Vec<u16> = Vec::new();
    for signal in signals {
        match signal.what {
            SignalKind::Stated(
                _,
                Fact::Planned { saga: of, step, .. }
                | Fact::DidStep(of, step)
                | Fact::UndidStep(of, step),
            )
            | SignalKind::Replayed(
                _,
                Fact::Planned { saga: of, step, .. }
                | Fact::DidStep(of, step)
                | Fact::UndidStep(of, step),
            ) if of == saga => {
                steps.push(step);
            }
            _ => {}
        }
    }
    steps.into_iter().all(|step| {
        let active = is_active(surviving, saga, step);
        let was_undone = surviving.contains(&Fact::UndidStep(saga, step));
        let is_kept = plan(signals, saga, step).1 == StepKind::Kept;
        match end {
            SagaOutcome::Parked => true,
            SagaOutcome::Done => match with_alternatives(signals, saga, step)[..] {
                [_] => active && !was_undone,
                ref group => {
                    group.iter().filter(|it| is_active(surviving, saga, **it)).count() == 1
                }
            },
            SagaOutcome::Partial if is_kept => active || !was_undone,
            SagaOutcome::Compensated | SagaOutcome::Partial => !active,
        }
    })
}

pub(super) fn balance(cited: &[IndexedSignal], signals: &[Signal]) -> RecheckResult {
    ensure(evidence::faults_ended(signals), "faults were never over")?;
    if cited.iter().any(|(_, signal)| matches!(signal.what, SignalKind::Crashed(_))) {
        return lost_balance(cited, signals);
    }
    let facts = facts(cited)?;
    let surviving = surviving_facts(signals);
    let saga = facts.iter().find_map(|fact| match fact {
        Fact::Moves { saga, .. } => Some(*saga),
        _ => None,
    });
    let Some(saga) = saga else { return Err("no move is cited".to_owned()) };
    let end = facts.iter().find_map(|fact| match fact {
        Fact::SagaEnded(of, end) if *of == saga => Some(*end),
        _ => None,
    });
    let moves = surviving.iter().filter_map(|fact| match fact {
        Fact::Moves { saga: of, account, by } if *of == saga => Some((*account, i128::from(*by))),
        _ => None,
    });
    let moves: Vec<(u32, i128)> = moves.collect();
    match end {
        Some(SagaOutcome::Done) => {
            ensure(moves.iter().map(|(_, by)| by).sum::<i128>() != 0, "it adds up")
        }
        Some(SagaOutcome::Partial | SagaOutcome::Parked) => {
            Err("it may leave something".to_owned())
        }
        Some(SagaOutcome::Compensated) | None => {
            let about = |fact: &Fact| {
                matches!(fact, Fact::SagaEnded(of, _) | Fact::Planned { saga: of, .. }
                    if *of == saga)
            };
            ensure(end.is_some() || !surviving.iter().any(about), "somebody knows of it")?;
            let sum = |account: u32| -> i128 {
                moves.iter().filter(|(of, _)| *of == account).map(|(_, by)| by).sum()
            };
            let is_unbalanced = moves.iter().any(|(account, _)| sum(*account) != 0);
            ensure(is_unbalanced, "nothing is left")
        }
    }
}

/// Verifies that a completed saga changed a balance on a node that is down for good.
fn lost_balance(cited: &[IndexedSignal], signals: &[Signal]) -> RecheckResult {
    let change = cited.iter().find_map(|(_, signal)| match signal.what {
        SignalKind::Stated(node, Fact::Moves { saga, .. })
        | SignalKind::Replayed(node, Fact::Moves { saga, .. }) => Some((node, saga)),
        _ => None,
    });
    let Some((node, saga)) = change else { return Err("no move is cited".to_owned()) };
    let (crashes, others): (Vec<IndexedSignal>, Vec<IndexedSignal>) =
        cited.iter().partition(|(_, signal)| signal.what == SignalKind::Crashed(node));
    ensure(
        crashes.len() == 1 && evidence::is_gone(signals, node),
        "the node is not down for good",
    )?;
    let completed = Fact::SagaEnded(saga, SagaOutcome::Done);
    ensure(facts(&others)?.contains(&completed), "the saga's completion is not cited")
}
