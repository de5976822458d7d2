//! The kinds of damage that can be done to the signals of a run. None of them knows a protocol.
//!
//! ```text
//!   an effect    drop · erase · repeat · change a field · move to another node · reorder · delay
//!   a response   time out · refuse · return another value · depend on a later write
//!   a node       lose its disk · never return · wait for ever
//! ```
//!
//! An effect is one fact, with the signals that continue a custom value.

use serde_json::Value;
use splitbrain::{
    base::{
        ids::{EventId, NodeId},
        time::Time,
    },
    checkers::node_of,
    engine::{
        events::{
            facts::Fact,
            operations::{OpOutcome, Operation},
            signal::{Signal, SignalKind},
        },
        sim::runner::Catalog,
    },
    scenario::run::Run,
};
use std::ops::Range;

/// The kind of the facts that continue a custom value.
const CONTINUATION: u32 = 1 << 31;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Damage {
    Drop,
    /// Drops every report of a stored value, at all nodes.
    DropEverywhere,
    Repeat,
    /// Changes one field of a fact, or the outcome of an operation.
    Change,
    /// Turns an answered write into a compare-and-set that expects a value written only later.
    Condition,
    /// Repeats the effect with one field changed.
    RepeatChanged,
    /// Repeats the effect at another node.
    RepeatOnOtherNode,
    /// Moves the effect behind the next few with the same label.
    Reorder,
    /// Moves the effect, and all later ones of its node, to the end of the run.
    Delay,
    /// The effect's node restarts without its disk after the last signal.
    Wipe,
    /// The effect's node crashes after the last signal and never returns.
    Kill,
    /// The effect's node still waits at the end of the run.
    Stall,
}

/// An effect or a response that can be damaged.
pub(super) struct Site {
    /// The name of the fact, or `Ended` for a response.
    pub(super) label: String,
    pub(super) range: Range<usize>,
}

/// The input of a checker after some damage.
pub(super) struct Damaged {
    pub(super) signals: Vec<Signal>,
    pub(super) waiting: Vec<(NodeId, String)>,
}

/// Returns the places in a trace that can be corrupted: each node event and client response.
pub(super) fn sites(run: &Run) -> Vec<Site> {
    let mut sites: Vec<Site> = Vec::new();
    for (index, signal) in run.signals.iter().enumerate() {
        let label = match signal.what {
            SignalKind::Stated(_, Fact::Own { kind: CONTINUATION, .. }) => {
                sites
                    .last_mut()
                    .expect("a continuation entry follows the entry that it extends")
                    .range
                    .end = index + 1;
                continue;
            }
            SignalKind::Stated(_, fact) => label(fact, &run.catalog),
            SignalKind::Ended(..) => "Ended".to_owned(),
            _ => continue,
        };
        sites.push(Site { label, range: index..index + 1 });
    }
    sites
}

/// Returns the name of an event's type: its enum variant, or the name of a custom event.
fn label(fact: Fact, catalog: &Catalog) -> String {
    if let Fact::Own { kind, .. } = fact
        && let Some(info) = catalog.words.iter().find(|info| info.kind == kind)
    {
        return info.name.to_owned();
    }
    format!("{fact:?}").chars().take_while(char::is_ascii_alphabetic).collect()
}

impl Damage {
    pub(super) const ALL: [Self; 12] = [
        Self::Condition,
        Self::DropEverywhere,
        Self::Drop,
        Self::Repeat,
        Self::Change,
        Self::RepeatChanged,
        Self::RepeatOnOtherNode,
        Self::Reorder,
        Self::Delay,
        Self::Wipe,
        Self::Kill,
        Self::Stall,
    ];

    /// Returns every corrupted trace that applying this mutation at `site` can produce.
    pub(super) fn apply(self, run: &Run, sites: &[Site], site: &Site) -> Vec<Damaged> {
        let Range { start, end } = site.range;
        let (all, effect) = (&run.signals[..], &run.signals[start..end]);
        let followed_by = |extra: &[Signal]| [&all[..end], extra, &all[end..]].concat();
        let replaced_by = |other: &[Signal]| [&all[..start], other, &all[end..]].concat();
        let mut waiting = run.waiting.clone();
        let traces = match (self, node_of(&effect[0].what)) {
            (Self::Change, None) => {
                other_outcomes(all, start).iter().map(|one| replaced_by(&[*one])).collect()
            }
            (Self::Condition, _) => with_write_as_cas(all, start).into_iter().collect(),
            (_, None) => Vec::new(),
            (Self::Drop, _) => vec![replaced_by(&[])],
            (Self::DropEverywhere, _) => {
                without_stored_value(all, &effect[0]).into_iter().collect()
            }
            (Self::Repeat, _) => vec![followed_by(effect)],
            (Self::Change, _) => {
                mutated_effects(effect).iter().map(|one| replaced_by(one)).collect()
            }
            (Self::RepeatChanged, _) => {
                mutated_effects(effect).iter().map(|one| followed_by(one)).collect()
            }
            (Self::RepeatOnOtherNode, Some(node)) => {
                let other = NodeId((node.0 + 1) % run.catalog.nodes.len() as u16);
                vec![followed_by(&moved_to_node(effect, other))]
            }
            (Self::Reorder, _) => {
                let later = sites
                    .iter()
                    .filter(|other| other.label == site.label && other.range.start >= end);
                later.take(4).map(|next| moved_later(all, &site.range, next.range.end)).collect()
            }
            (Self::Delay, Some(node)) => vec![with_node_delayed(run, node, effect[0].event)],
            (Self::Wipe, Some(node)) => {
                vec![with_final_fault(run, &[SignalKind::Crashed(node), SignalKind::Booted(node)])]
            }
            (Self::Kill, Some(node)) => vec![with_final_fault(run, &[SignalKind::Crashed(node)])],
            (Self::Stall, Some(node)) => {
                waiting.push((node, "a response".to_owned()));
                vec![all.to_vec()]
            }
        };
        traces.into_iter().map(|signals| Damaged { signals, waiting: waiting.clone() }).collect()
    }
}

/// Returns the trace with the write that completes at index `response` turned into a
/// compare-and-set that expects a later value.
fn with_write_as_cas(all: &[Signal], response: usize) -> Option<Vec<Signal>> {
    let SignalKind::Ended(op, _) = all[response].what else { return None };
    let is_request =
        |signal: &Signal| matches!(signal.what, SignalKind::Invoked(of, ..) if of == op);
    let request = all.iter().position(is_request)?;
    let SignalKind::Invoked(_, client, Operation::Write { key, value }) = all[request].what else {
        return None;
    };
    let expected = all[response..].iter().find_map(|signal| match signal.what {
        SignalKind::Invoked(_, _, Operation::Write { key: of, value }) if of == key => Some(value),
        _ => None,
    })?;
    let mut signals = all.to_vec();
    signals[request].what =
        SignalKind::Invoked(op, client, Operation::Cas { key, expected, value });
    Some(signals)
}

/// Returns the trace without any event that reports storing the same key and value as `effect`.
fn without_stored_value(all: &[Signal], effect: &Signal) -> Option<Vec<Signal>> {
    let stored = |signal: &Signal| match signal.what {
        SignalKind::Stated(_, Fact::Holds { key, value, .. })
        | SignalKind::Replayed(_, Fact::Holds { key, value, .. }) => Some((key, value)),
        _ => None,
    };
    let value = stored(effect)?;
    Some(all.iter().filter(|signal| stored(signal) != Some(value)).copied().collect())
}

fn last_event(run: &Run) -> u32 {
    run.signals.iter().map(|signal| signal.event.0).max().unwrap_or(0)
}

/// Returns the trace with `fault` appended, followed by a `Healed` event if the run has none.
fn with_final_fault(run: &Run, fault: &[SignalKind]) -> Vec<Signal> {
    let at = run.signals.last().map_or(Time::ZERO, |signal| signal.at);
    let event = EventId(last_event(run) + 1);
    let last = fault.iter().copied().chain((!run.end.healed).then_some(SignalKind::Healed));
    run.signals.iter().copied().chain(last.map(|what| Signal { at, event, what })).collect()
}

/// Returns the trace with all of `node`'s events from `first` onwards delayed to the end of the
/// run.
fn with_node_delayed(run: &Run, node: NodeId, first: EventId) -> Vec<Signal> {
    let is_late = |signal: &Signal| signal.event >= first && node_of(&signal.what) == Some(node);
    let (late, mut signals): (Vec<_>, Vec<_>) = run.signals.iter().copied().partition(is_late);
    let offset = last_event(run);
    signals.extend(late.into_iter().map(|Signal { event, what, .. }| Signal {
        at: run.end.end,
        event: EventId(event.0 + offset),
        what,
    }));
    signals
}

/// Returns the trace with the entries in the range `effect` moved to just before index `to`. They
/// take the time and event id of the entry that they now follow.
fn moved_later(all: &[Signal], effect: &Range<usize>, to: usize) -> Vec<Signal> {
    let moved =
        all[effect.clone()].iter().map(|signal| Signal { what: signal.what, ..all[to - 1] });
    [&all[..effect.start], &all[effect.end..to], &moved.collect::<Vec<_>>(), &all[to..]].concat()
}

/// Returns a copy of these trace entries, attributed to `node`.
fn moved_to_node(effect: &[Signal], node: NodeId) -> Vec<Signal> {
    let moved = effect.iter().map(|signal| match signal.what {
        SignalKind::Stated(_, fact) => Signal { what: SignalKind::Stated(node, fact), ..*signal },
        _ => *signal,
    });
    moved.collect()
}

/// Returns copies of the client response at `index` with other outcomes, including the values of
/// earlier responses.
fn other_outcomes(all: &[Signal], index: usize) -> Vec<Signal> {
    let SignalKind::Ended(op, outcome) = all[index].what else { return Vec::new() };
    let mut outcomes = vec![OpOutcome::Unknown, OpOutcome::NotDone, OpOutcome::Ok(None)];
    if let OpOutcome::Ok(Some(value)) = outcome {
        let earlier = all[..index].iter().rev().filter_map(|signal| match signal.what {
            SignalKind::Ended(_, OpOutcome::Ok(Some(value))) => Some(value),
            _ => None,
        });
        let values = [0, value + 1].into_iter().chain(earlier.take(12));
        outcomes.extend(values.map(|value| OpOutcome::Ok(Some(value))));
    }
    let others = outcomes.into_iter().filter(|other| *other != outcome);
    others.map(|other| Signal { what: SignalKind::Ended(op, other), ..all[index] }).collect()
}

/// Returns the copies of these trace entries that differ from the original in one field.
fn mutated_effects(effect: &[Signal]) -> Vec<Vec<Signal>> {
    let mut copies = Vec::new();
    for (index, signal) in effect.iter().enumerate() {
        let SignalKind::Stated(node, fact) = signal.what else { continue };
        for other in mutated_facts(fact) {
            let mut copy = effect.to_vec();
            copy[index].what = SignalKind::Stated(node, other);
            copies.push(copy);
        }
    }
    copies
}

/// Returns the copies of an event that differ from it in one field and are still well-formed.
fn mutated_facts(fact: Fact) -> Vec<Fact> {
    let keeps_encoding = |other: &Fact| match (fact, *other) {
        (Fact::Own { kind, key, .. }, Fact::Own { kind: its_kind, key: its_key, .. }) => {
            kind == its_kind && (kind == CONTINUATION || key == its_key)
        }
        _ => true,
    };
    let values = mutated_values(&serde_json::to_value(fact).expect("the event serializes to JSON"));
    let facts = values.into_iter().filter_map(|value| serde_json::from_value(value).ok());
    // A continuation carries a signed number in its unsigned key.
    let negative = match fact {
        Fact::Own { kind: CONTINUATION, value, .. } => {
            Some(Fact::Own { kind: CONTINUATION, key: (-7_i64).cast_unsigned(), value })
        }
        _ => None,
    };
    facts.chain(negative).filter(|other| *other != fact).filter(keeps_encoding).collect()
}

/// Returns the copies of a value that differ from it in one leaf. Some do not fit the value's type.
fn mutated_values(value: &Value) -> Vec<Value> {
    let with_child = |child: &Value, replace: &dyn Fn(&mut Value) -> &mut Value| {
        let copies = mutated_values(child).into_iter().map(|other| {
            let mut copy = value.clone();
            *replace(&mut copy) = other;
            copy
        });
        copies.collect::<Vec<_>>()
    };
    match value {
        Value::Number(number) => {
            let steps = [1, -1, 1_000_000, -1_000_000].into_iter();
            let others = steps.filter_map(|step| number.as_i64()?.checked_add(step));
            others.chain([0]).map(Value::from).collect()
        }
        Value::String(_) => {
            let variants =
                ["Yes", "No", "Commit", "Abort", "Done", "Compensated", "Parked", "Pivot"];
            variants.map(Value::from).to_vec()
        }
        Value::Array(items) => (0..items.len())
            .flat_map(|index| with_child(&items[index], &|copy| &mut copy[index]))
            .collect(),
        Value::Object(fields) => fields
            .iter()
            .flat_map(|(name, child)| with_child(child, &|copy| &mut copy[name.as_str()]))
            .collect(),
        Value::Null | Value::Bool(_) => Vec::new(),
    }
}
