//! Proposes the steps of a story for a protocol that reports facts.
//!
//! ```text
//!   cited call + its outcome ──▶ one step, with the node that served it
//!   cited fact ──▶ its transaction, saga, item or key ──▶ the other facts about it, merged across nodes
//!   cited write ──▶ the writes to its key that overlap or follow it
//!   cited event ──▶ the timer or late message that caused it (`triggers`)
//!   elections · omitted steps · the nodes' remarks
//! ```
//!
//! Limits: a custom fact has no known subject, so only cited ones are told.

use super::{
    super::{event_format::OperationFormatter, events::events_of},
    CITED, Candidate, Exposure, Subject, and_list, triggers,
};
use crate::{
    base::{fields::Scalar, ids::TxnId, order::Order as _},
    checkers::{
        Citation, FindingKind, Witness,
        rules::{Events as _, Value},
    },
    engine::{
        events::{
            facts::{Decision, Fact},
            operations::Operation,
            signal::Signal,
        },
        observe::work::Work,
    },
    report::prelude::*,
    vocabulary::sentences::describe_signal,
};

/// The number of cited events that precede all other steps. The last ones are kept.
const CITED_MAX: usize = 5;
/// The number of cited events whose triggers are told.
const TRIGGERS_MAX: usize = 2;
/// The distance of a step that only shares its subject with a cited one.
const RELATED: u32 = 4;
/// The number of elections and of related facts that a story proposes.
const ELECTIONS_MAX: usize = 2;
const RELATED_MAX: usize = 5;
/// The number of different remarks that a story proposes. The last ones are kept.
const REMARKS_MAX: usize = 3;
/// A story proposes all calls of a run that has no more than these.
const CALLS_MAX: usize = 6;
/// Bounds the work on a topic with very many facts. The first and the last are kept.
const GROUPS_MAX: usize = 50;
/// Equal facts within this time share a step.
const TOGETHER: Duration = Duration::from_millis(20);

/// What a fact or a request is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum About {
    Transaction(TxnId),
    Saga(i128),
    Item(i128),
    /// An idempotency key.
    Payment(i128),
    /// A key and a value that was written to it.
    Write(i128, i128),
}

/// Returns a fact's subject, and whether a story about that subject tells the fact.
fn about(fact: Fact) -> Option<(About, bool)> {
    use Fact::*;
    Some(match fact {
        Decided(txn, _) | TimedOut(txn) | Voted(txn, _) | Declined(txn) => {
            (About::Transaction(txn), true)
        }
        Stages { txn, .. } | Forgot(txn) => (About::Transaction(txn), false),
        UndidStep(saga, _) | Tombstoned(saga, _) | SagaEnded(saga, _) | DidStep(saga, _) => {
            (About::Saga(saga.into()), true)
        }
        Planned { saga, .. } | Moves { saga, .. } => (About::Saga(saga.into()), false),
        Accepted(item)
        | TookEffect(item)
        | Commits { event: item, .. }
        | Publishes { event: item, .. } => (About::Item(item.into()), true),
        Charges { key, .. } => (About::Payment(key.into()), false),
        Holds { key, value, .. } | Logged { key, value, .. } => {
            (About::Write(key.into(), value.into()), true)
        }
        _ => return None,
    })
}

/// Returns the steps of the cited events, their topics and the cited calls.
fn cited<'r>(
    run: &'r Run,
    property: &str,
    witness: &Witness,
) -> (Subject, Vec<About>, Vec<&'r HistoryEntry>) {
    let mut subject = Subject::default();
    let mut topics = Vec::new();
    let mut calls: Vec<&HistoryEntry> = Vec::new();
    let signals = |citation: &Citation| -> Vec<&Signal> {
        run.signals.iter().filter(|signal| signal.event == citation.event).collect()
    };
    // A rule cites a fact by the name and fields of an event that is derived from it.
    let is_derived = |citation: &Citation| {
        let name = run.cited_event(citation).map(|it| it.name.as_str());
        property.starts_with("rules.") && run.catalog.derived.iter().any(|it| Some(it.name) == name)
    };
    for citation in witness.citations.iter().rev().take(4 * CITED_MAX) {
        let mut signals = signals(citation);
        let is_cited = |signal: &&Signal| describe_signal(&run.catalog, signal) == citation.says;
        if let Some(cited) = signals.iter().copied().find(is_cited) {
            signals = vec![cited];
        }
        let step = match signals.first().map(|signal| signal.what) {
            Some(SignalKind::Healed) => continue,
            Some(SignalKind::Booted(_)) if citation.at == Time::ZERO => continue,
            Some(SignalKind::Invoked(op, ..) | SignalKind::Ended(op, _))
                if citation.node.is_none() =>
            {
                let call = run.history.iter().find(|entry| entry.op == op);
                let Some(call) = call.filter(|_| calls.iter().all(|it| it.op != op)) else {
                    continue;
                };
                calls.push(call);
                if let Operation::Write { key, value } = call.operation {
                    topics.push(About::Write(key.into(), value.into()));
                }
                call_step(run, call)
            }
            Some(SignalKind::Stated(_, fact)) if signals.len() == 1 => {
                topics.extend(about(fact).map(|(topic, _)| topic));
                let says = match is_derived(citation) {
                    true => describe_signal(&run.catalog, signals[0]),
                    false => citation.says.clone(),
                };
                let step = cited_step(run, &Citation { says, ..citation.clone() });
                if property == "isolation" { at_commit(run, fact, step) } else { step }
            }
            _ if is_derived(citation) && citation.node.is_some() => {
                let says = format!("emitted {}", citation.says);
                cited_step(run, &Citation { says, ..citation.clone() })
            }
            _ => cited_step(run, citation),
        };
        let distance = match signals.first().map(|signal| signal.what) {
            // The fault has a step of its own.
            Some(SignalKind::Crashed(_)) => None,
            Some(SignalKind::Booted(_)) if restarted_at_once(run, citation) => None,
            _ => Some(if subject.candidates.len() < CITED_MAX { CITED } else { 3 }),
        };
        subject.candidates.extend(distance.map(|distance| step.at_distance(distance)));
    }
    (subject, topics, calls)
}

/// Moves a staged write to the commit on its node, because that decides the order of a key's versions.
fn at_commit(run: &Run, fact: Fact, step: Step) -> Step {
    let Fact::Stages { txn, .. } = fact else { return step };
    let is_commit = |signal: &&Signal| matches!(signal.what, SignalKind::Stated(node, Fact::Decided(own, Decision::Commit)) if (Some(node), own) == (step.node, txn));
    match run.signals.iter().find(is_commit).filter(|commit| step.at < commit.at) {
        Some(commit) => {
            let text =
                format!("{}, which it had prepared at {}", step.text, step.at.as_seconds_text(3));
            Step { at: commit.at, text, ..step }
        }
        None => step,
    }
}

pub(super) fn subject(run: &Run, property: &str, witness: &Witness) -> Subject {
    let (mut subject, topics, calls) = cited(run, property, witness);
    let times = || subject.candidates.iter().map(|it| it.step.until.unwrap_or(it.step.at));
    let last = times().max().unwrap_or(Time::MAX);
    let first = subject.candidates.iter().map(|it| it.step.at).min().unwrap_or(Time::ZERO);
    let nodes = subject.candidates.iter().filter_map(|it| it.step.node);
    subject.exposures = nodes.map(|node| Exposure::new(node, first, last)).collect();
    subject.is_complete =
        matches!(
            &witness.citations[..],
            [.., one, other] if one.says == other.says
        ) || calls.iter().any(|call| matches!(call.operation, Operation::Read { .. }));
    subject.is_complete |= property.starts_with("rules.");
    subject.is_complete &= run.finding(property).kind != FindingKind::Unfinished;
    let until = if subject.is_complete { last } else { Time::MAX };
    add_related(run, related(run, &topics, until), &mut subject);
    let more = [
        payments(run, &topics, until),
        few_calls(run, &topics, last),
        rival_writes(run, &calls),
        overtaking_events(run, &topics),
        elections(run, witness, until),
        omitted(run, last),
    ];
    let is_new =
        |it: &Candidate| witness.citations.iter().all(|cited| Some(cited.event) != it.step.event);
    let is_told = |it: &Candidate| calls.iter().any(|call| Some(call.op) == it.step.operation);
    subject.candidates.extend(more.into_iter().flatten().filter(|it| is_new(it) && !is_told(it)));
    subject.candidates.extend(remarks(run, &|at, _, key| at <= until && key.is_none()));
    for citation in
        witness.citations.iter().rev().filter(|citation| citation.node.is_some()).take(TRIGGERS_MAX)
    {
        triggers::add_trigger(run, citation.event, &mut subject);
    }
    let last_fact =
        run.finding(property).cited.last().and_then(|cited| run.signals.get(cited.signal?));
    if let Some(&Signal { at, what: SignalKind::Stated(_, fact), .. }) = last_fact {
        subject.candidates.extend(triggers::of_change(run, fact, at));
    }
    // An arrival precedes the other steps of its event.
    subject.candidates =
        [triggers::repetitions(run, &subject.candidates), subject.candidates].concat();
    subject
}

fn restarted_at_once(run: &Run, boot: &Citation) -> bool {
    let mut down = RunSpans::of(run).down.into_iter();
    down.any(|it| Some(it.subject.node) == boot.node && it.since == boot.at)
}

pub(super) fn cited_step(run: &Run, citation: &Citation) -> Step {
    let actor = citation.node.map_or_else(String::new, |node| run.catalog.name(node) + " ");
    let step = Step::new(StepKind::Evidence, citation.at, citation.node, &(actor + &citation.says));
    Step { event: Some(citation.event), ..step }
}

/// Describes a client's call together with its outcome.
pub(super) fn call_step(run: &Run, call: &HistoryEntry) -> Step {
    let formatter = OperationFormatter::of(run);
    let ended =
        run.signals.iter().find(|it| matches!(it.what, SignalKind::Ended(op, _) if op == call.op));
    let entry = ended.and_then(|signal| {
        let index = run.entries.binary_search_by_key(&signal.event, |entry| entry.event).ok()?;
        Some(&run.entries[index]).filter(|entry| entry.kind == TraceKind::End)
    });
    let is_node = |id: &u16| usize::from(*id) < run.catalog.nodes.len();
    let server = entry.map(|entry| entry.peer.0).filter(is_node).map_or(call.node, NodeId);
    let outcome = call.ending.map_or("got no response".to_owned(), |(at, outcome)| {
        format!("{} at {}", formatter.format_outcome(call, outcome), at.as_seconds_text(3))
    });
    let client = call.client;
    let request = formatter.format_request(call);
    let text = format!("{client} asked {} to {request} → {outcome}", run.catalog.node(server));
    Step {
        until: call.ending.map(|(at, _)| at),
        event: Some(call.invoked),
        operation: Some(call.op),
        ..Step::new(StepKind::Evidence, call.invoked_at, Some(server), &text)
    }
}

/// Equal facts of several nodes at about the same time.
struct Group<'a> {
    signal: &'a Signal,
    text: String,
    nodes: Vec<NodeId>,
    /// The time of the last node's fact.
    until: Time,
    is_repeated: bool,
}

/// Returns the facts about these topics.
fn related<'a>(run: &'a Run, topics: &[About], until: Time) -> Vec<Group<'a>> {
    let mut groups: Vec<Group<'a>> = Vec::new();
    for signal in run.signals.iter().filter(|signal| signal.at <= until) {
        let SignalKind::Stated(node, fact) = signal.what else { continue };
        if !about(fact).is_some_and(|(topic, is_told)| is_told && topics.contains(&topic)) {
            continue;
        }
        let text = describe_signal(&run.catalog, signal);
        let is_repeated = groups.iter().any(|it| it.text == text && it.nodes.contains(&node));
        let is_joined = |it: &&mut Group<'_>| {
            it.text == text && !it.nodes.contains(&node) && signal.at <= it.signal.at + TOGETHER
        };
        match groups.iter_mut().rfind(is_joined) {
            Some(group) => {
                group.nodes.push(node);
                group.until = signal.at;
            }
            None => {
                let nodes = vec![node];
                let until = signal.at;
                groups.push(Group { signal, text, nodes, until, is_repeated });
            }
        }
        if GROUPS_MAX < groups.len() {
            groups.remove(RELATED_MAX);
        }
    }
    groups
}

/// Adds the last related facts to a subject. A cited step gains the other nodes of its group.
fn add_related(run: &Run, groups: Vec<Group<'_>>, subject: &mut Subject) {
    let mut added = Vec::new();
    for Group { signal, text, mut nodes, until, is_repeated } in groups {
        // A read between the first and the last copy of a write can be stale.
        let is_write = matches!(signal.what, SignalKind::Stated(_, Fact::Holds { .. }));
        let last =
            nodes.last().filter(|_| is_write && signal.at + Duration::from_millis(1) <= until);
        let last = last.map(|node| {
            format!("; {} did so last, at {}", run.catalog.node(*node), until.as_seconds_text(3))
        });
        nodes.order();
        let names: Vec<String> = nodes.iter().map(|node| run.catalog.name(*node)).collect();
        let again = if is_repeated { " again" } else { "" };
        let sentence = format!("{} {text}{again}{}", and_list(&names), last.unwrap_or_default());
        let step = Step::new(StepKind::Action, signal.at, Some(nodes[0]), &sentence);
        let is_member = |it: &Candidate| {
            (signal.at..=signal.at + TOGETHER).contains(&it.step.at)
                && names.iter().any(|name| it.step.text == format!("{name} {text}"))
        };
        match subject.candidates.iter().position(is_member) {
            Some(cited) => {
                let first = subject.candidates.remove(cited);
                subject.candidates.retain(|it| !is_member(it));
                subject
                    .candidates
                    .push(Step { text: step.text, ..first.step }.at_distance(first.distance));
            }
            None => {
                let distance = if is_repeated { 2 } else { RELATED };
                added.push(Step { event: Some(signal.event), ..step }.at_distance(distance));
            }
        }
    }
    subject.candidates.extend(added.into_iter().rev().take(RELATED_MAX));
}

/// Returns the last requests with the idempotency key of a cited charge.
fn payments(run: &Run, topics: &[About], until: Time) -> Vec<Candidate> {
    let has_key = |call: &&HistoryEntry| matches!(call.operation, Operation::Charge { key, .. } if topics.contains(&About::Payment(key.into())));
    let calls = run.history.iter().rev().filter(|call| call.invoked_at <= until).filter(has_key);
    calls
        .take(2)
        .map(|call| Step { kind: StepKind::Action, ..call_step(run, call) }.at_distance(RELATED))
        .collect()
}

/// Returns all calls up to a time, if the run has so few that each probably matters.
fn few_calls(run: &Run, topics: &[About], until: Time) -> Vec<Candidate> {
    let has_payments = topics.iter().any(|topic| matches!(topic, About::Payment(_)));
    if CALLS_MAX < run.history.len() || has_payments {
        return Vec::new();
    }
    let step =
        |call| Step { kind: StepKind::Action, ..call_step(run, call) }.at_distance(RELATED + 1);
    run.history.iter().filter(|call| call.invoked_at <= until).map(step).collect()
}

/// Returns the first change of a key through another node that may have replaced the only cited one.
fn rival_writes(run: &Run, calls: &[&HistoryEntry]) -> Vec<Candidate> {
    let changed = |call: &HistoryEntry| match call.operation {
        Operation::Write { key, .. }
        | Operation::Append { key, .. }
        | Operation::Delete { key } => Some(key),
        _ => None,
    };
    let [own] = calls else { return Vec::new() };
    if run.history.len() <= CALLS_MAX {
        return Vec::new();
    }
    let Some((key, (end, _))) = changed(own).zip(own.ending) else { return Vec::new() };
    let is_rival = |call: &&HistoryEntry| {
        call.node != own.node
            && changed(call) == Some(key)
            && call.invoked_at <= end
            && call.ending.is_none_or(|(at, _)| own.invoked_at <= at)
    };
    let step = |call| Step { kind: StepKind::Action, ..call_step(run, call) }.at_distance(RELATED);
    run.history.iter().find(is_rival).map(step).into_iter().collect()
}

/// If a cited event was never published, returns the first later event that was.
fn overtaking_events(run: &Run, topics: &[About]) -> Vec<Candidate> {
    let [About::Item(own)] = *topics else { return Vec::new() };
    let published = |signal: &Signal| match signal.what {
        SignalKind::Stated(node, Fact::Publishes { event, .. }) => Some((node, i128::from(event))),
        _ => None,
    };
    let all = || run.signals.iter().filter_map(|signal| Some((signal, published(signal)?)));
    let is_skipped = all().all(|(_, (_, event))| event != own);
    let step =
        all().find(|(_, (_, event))| is_skipped && own < *event).map(|(signal, (node, _))| {
            let name = run.catalog.node(node);
            let text = describe_signal(&run.catalog, signal);
            let text = format!("{name} {text}, but not event {own}");
            Step {
                event: Some(signal.event),
                ..Step::new(StepKind::Action, signal.at, Some(node), &text)
            }
        });
    step.map(|step| step.at_distance(3)).into_iter().collect()
}

/// Returns all repetitions of the last remarks that are wanted, by their time, node and key.
pub(super) fn remarks(
    run: &Run,
    is_wanted: &dyn Fn(Time, NodeId, Option<Scalar>) -> bool,
) -> Vec<Candidate> {
    let mut told = Set::new();
    let mut steps = Vec::new();
    for note in run.counters.work.iter().rev() {
        let Work::Remark { text, key } = &note.work else { continue };
        let remark = (note.node, text);
        if is_wanted(note.at, note.node, *key)
            && (told.contains(&remark) || told.len() < REMARKS_MAX && told.insert(remark))
        {
            let text = format!("{} {text}", run.catalog.node(note.node));
            let step = Step::new(StepKind::Action, note.at, Some(note.node), &text);
            let distance = if key.is_some() { 1 } else { 3 };
            steps.push(Step { event: Some(note.event), ..step }.at_distance(distance));
        }
    }
    steps
}

/// Returns the last changes of leader up to a time, apart from the cited ones.
fn elections(run: &Run, witness: &Witness, until: Time) -> Vec<Candidate> {
    let is_election = |name: &str| name.ends_with(".elected");
    if !run.catalog.derived.iter().any(|event| is_election(event.name)) {
        return Vec::new();
    }
    let events = events_of(run);
    let all =
        events.indices().filter(|&it| is_election(events.name(it)) && events.time(it) <= until);
    let step = |event| {
        let node = events.node(event)?;
        let fields = events.fields(event);
        let term = fields.iter().find_map(|(name, value)| match value {
            Value::Int(term) if *name == "term" => Some(format!(" of term {term}")),
            _ => None,
        });
        let text =
            format!("{} became the leader{}", run.catalog.node(node), term.unwrap_or_default());
        let step = Step::new(StepKind::Action, events.time(event), Some(node), &text);
        Some(Step { event: Some(events.event_id(event)), ..step }.at_distance(2))
    };
    let is_cited =
        |event: &u32| witness.citations.iter().any(|cited| cited.event == events.event_id(*event));
    let changes: Vec<Candidate> =
        all.skip(1).filter(|event| !is_cited(event)).filter_map(step).collect();
    changes.into_iter().rev().take(ELECTIONS_MAX).collect()
}

/// Returns, for each step that the scenario omits, the last time before `until` that it was skipped.
pub(super) fn omitted(run: &Run, until: Time) -> Vec<Candidate> {
    let steps = (0..).zip(run.catalog.steps).filter(|(index, _)| run.catalog.is_omitted(*index));
    let skipped = steps.filter_map(|(index, info)| {
        let mut all =
            run.entries.iter().filter(|it| it.kind == TraceKind::Step && it.label == index);
        let entry = all.clone().rfind(|it| it.at <= until).or_else(|| all.next())?;
        let node = NodeId(entry.who.0);
        let name = run.catalog.node(node);
        let text = format!("{name} skipped the step {}, which the scenario omits", info.name);
        Some(Step::new(StepKind::Missing, entry.at, Some(node), &text).at_distance(1))
    });
    skipped.collect()
}
