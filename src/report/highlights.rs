//! Summarizes the notable events of a run in a few lines.
//!
//! ```text
//!   spans ──▶ crashes · partitions · pauses · longest in doubt · healing ──▶ up to 8 lines
//! ```
//!
//! Highlights show the faults and their effects ahead of the verdicts. They are derived from spans,
//! so they work for any protocol. A crash names the forced write or step that it interrupted. Nodes
//! that are in doubt about one transaction at the same time share a line. Of many faults, those
//! just before the first listed violation are shown; the timeline lists them all.

use super::{
    event_format::{describe_heal, step_title, symbol},
    text::{format_duration, sanitize},
};
use crate::{
    base::{ids::TxnId, order::Order as _},
    checkers::CheckResult,
    engine::events::{custom::FactDecoder, named::NamedEvent},
    report::{
        causality::spans::{Downtime, InDoubt, TimeSpan, simulated_until},
        prelude::*,
    },
    vocabulary::blueprint::events::EventKind,
};
use std::cell::LazyCell;

/// A notable event or period of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Highlight {
    /// The time of the event, or the start of the period.
    pub at: Time,
    /// The end of the period. `None` for instantaneous events and unfinished periods.
    pub until: Option<Time>,
    /// The timeline symbol for this kind of event.
    pub symbol: char,
    /// A description of the event.
    pub text: String,
}

impl Highlight {
    /// Returns whether a step of a story tells the same fault.
    pub(super) fn is_told_by(&self, run: &Run, step: &Step) -> bool {
        let Some(entry) = step.event.and_then(|event| run.entry(event)) else { return false };
        let is_same_node =
            step.node.is_none_or(|node| self.text.starts_with(&node_name(run, node)));
        step.is_lasting_fault()
            && (self.at, self.symbol) == (entry.at, symbol(entry.kind))
            && is_same_node
    }
}

const LINES_MAX: usize = 8;
const DOUBTS_MAX: usize = 3;
/// In-doubt periods that are this many times shorter than the longest are not notable.
const DOUBT_RATIO_MAX: u64 = 10;
/// The symbol of the line that says that faults are left out.
pub(super) const OMITTED_SYMBOL: char = '⋯';

/// Returns the highlights of a recorded run in chronological order.
pub fn highlights(run: &Run) -> Vec<Highlight> {
    let spans = RunSpans::of(run);
    let mut lines = longest_in_doubt(run, &spans);
    if run.rules.iter().any(|rule| 0 < rule.counts.fired) {
        let heal = run.entries.iter().find(|entry| entry.kind == TraceKind::Heal);
        lines.extend(heal.map(heal_highlight));
    }
    let mut faults = crashes(run, &spans);
    faults.extend(spans.partitions.iter().map(|partition| {
        let text =
            format!("network partitioned by the fault `{}`", sanitize(&partition.subject.rule));
        span_highlight(TraceKind::Cut, partition, text)
    }));
    faults.extend(spans.paused.iter().map(|paused| {
        span_highlight(
            TraceKind::Pause,
            paused,
            format!("{} was paused", node_name(run, paused.subject)),
        )
    }));
    faults.extend(other_faults(run));
    let (elections, data_losses) = system_events(run);
    faults.extend(data_losses);
    // The faults that most closely precede the first violation are its likeliest causes.
    let violated_at = first_violation(run).unwrap_or(Time::ZERO);
    faults.order_by_key(|fault| match fault.at <= violated_at {
        true => (false, violated_at.saturating_since(fault.at)),
        false => (true, fault.at.saturating_since(violated_at)),
    });
    let room = LINES_MAX - 1 - lines.len();
    faults.extend(elections);
    let is_incomplete = room < faults.len();
    faults.truncate(room);
    lines.extend(faults);
    lines.order_by_key(|line| (line.at, line.symbol));
    lines.extend(is_incomplete.then(|| omitted_highlight(run)));
    lines
}

/// Returns the time of the last event that the leading witness cites.
fn first_violation(run: &Run) -> Option<Time> {
    let last_cited = |result: &CheckResult| match &result.verdict {
        Verdict::Violated(witness) => witness.citations.iter().map(|cited| cited.at).max(),
        _ => None,
    };
    run.results_by_prominence().find_map(last_cited)
}

/// Returns the elections of a system's databases and brokers, and its restores and change stream gaps.
fn system_events(run: &Run) -> (Vec<Highlight>, Vec<Highlight>) {
    let mut elections = Vec::new();
    let mut data_losses = Vec::new();
    let signals = if run.catalog.is_system() { &run.signals[..] } else { &[] };
    for value in FactDecoder::all(signals).filter(|value| !value.replayed) {
        let Some(event) = NamedEvent::decode(&value.said) else { continue };
        let (component, kind) = run.catalog.event_kind(event.name);
        let at = value.signal.at;
        let node = node_name(run, value.node);
        let (list, symbol, text) = match kind {
            _ if run.catalog.nodes_of(component).is_none_or(|own| !own.contains(&value.node)) => {
                continue;
            }
            EventKind::Elected => (&mut elections, '★', "became the leader"),
            EventKind::Restored => (&mut data_losses, '↺', "was restored from a backup"),
            EventKind::Gap => (&mut data_losses, '!', "found a gap in its change stream"),
            _ => continue,
        };
        list.push(Highlight { at, until: None, symbol, text: format!("{node} {text}") });
    }
    (elections, data_losses)
}

fn span_highlight<T>(kind: TraceKind, span: &TimeSpan<T>, text: String) -> Highlight {
    Highlight { at: span.since, until: span.until, symbol: symbol(kind), text }
}

fn node_name(run: &Run, node: NodeId) -> String {
    sanitize(run.catalog.node(node))
}

fn heal_highlight(entry: &TraceEntry) -> Highlight {
    Highlight { at: entry.at, until: None, symbol: symbol(entry.kind), text: describe_heal(entry) }
}

fn omitted_highlight(run: &Run) -> Highlight {
    let text = "this list is incomplete; --trace shows every fault".to_owned();
    Highlight { at: simulated_until(run), until: None, symbol: OMITTED_SYMBOL, text }
}

fn crashes(run: &Run, spans: &RunSpans) -> Vec<Highlight> {
    let highlight = |down| span_highlight(TraceKind::Crash, down, describe_crash(run, down));
    spans.down.iter().map(highlight).collect()
}

/// Describes a crash, with the work that it interrupted and the data that it destroyed.
fn describe_crash(run: &Run, down: &TimeSpan<Downtime>) -> String {
    // The components of a system share one step for all forced writes, which locates nothing.
    let is_informative = |step: &u16| {
        !run.catalog.is_system() || usize::from(*step) >= run.catalog.ablatable_steps().len()
    };
    let last_step = down.subject.last_step.filter(is_informative);
    let interrupted = match (down.subject.next_step, &down.subject.forcing, last_step) {
        (Some(step), ..) | (_, None, Some(step)) if run.catalog.is_omitted(step) => {
            format!(" where the disabled step {} would have run", run.catalog.step(step))
        }
        (Some(step), ..) => format!(" just before step {}", step_title(&run.catalog, step)),
        (_, Some(record), _) => format!(" during the sync of {}", sanitize(record)),
        (_, None, Some(step)) => {
            format!(" after step {}", step_title(&run.catalog, step))
        }
        (_, None, None) => String::new(),
    };
    let restart = if down.until.is_some() { "" } else { ", and never restarted" };
    let data_loss = match down.subject.data_loss.as_str() {
        "" => String::new(),
        data_loss => format!(", {}", sanitize(data_loss)),
    };
    let node = node_name(run, down.subject.node);
    match down.subject.is_planned {
        true => format!("{node} was {}", down.subject.data_loss),
        false => format!("{node} crashed{interrupted}{data_loss}{restart}"),
    }
}

fn other_faults(run: &Run) -> Vec<Highlight> {
    let formatter = LazyCell::new(|| EventFormatter::of(run));
    let disturbed = run.entries.iter().filter(|entry| entry.kind == TraceKind::Disturb);
    let describe = |entry: &TraceEntry| Highlight {
        at: entry.at,
        until: None,
        symbol: symbol(TraceKind::Disturb),
        text: formatter.line(entry),
    };
    disturbed.map(describe).collect()
}

/// Nodes that were in doubt about the same transaction at roughly the same time.
struct InDoubtGroup {
    txn: TxnId,
    nodes: Vec<NodeId>,
    since: Time,
    until: Option<Time>,
}

/// Returns the longest in-doubt periods, or just one for a fault-free run.
fn longest_in_doubt(run: &Run, spans: &RunSpans) -> Vec<Highlight> {
    let end = simulated_until(run);
    let mut groups: Vec<InDoubtGroup> = Vec::new();
    for doubt in &spans.in_doubt {
        // Groups are ordered by start time, so only the last few can match.
        let near = groups.iter_mut().rev().take(16).find(|group| belongs(group, doubt, end));
        match near {
            Some(group) => {
                group.nodes.push(doubt.subject.node);
                group.until = group.until.max(doubt.until);
            }
            None => groups.push(InDoubtGroup {
                txn: doubt.subject.txn,
                nodes: vec![doubt.subject.node],
                since: doubt.since,
                until: doubt.until,
            }),
        }
    }
    let length = |group: &InDoubtGroup| group.until.unwrap_or(end).saturating_since(group.since);
    groups.order_by_key(|group| (std::cmp::Reverse(length(group)), group.since));
    let is_fault_free =
        spans.down.is_empty() && spans.partitions.is_empty() && spans.paused.is_empty();
    groups.truncate(if is_fault_free { 1 } else { DOUBTS_MAX });
    let longest = groups.first().map_or(Duration::ZERO, length);
    groups.retain(|group| longest <= length(group) * DOUBT_RATIO_MAX);
    groups.iter().map(|group| group_highlight(run, group, length(group))).collect()
}

/// Returns whether `doubt` has the group's transaction and roughly its start and end times.
fn belongs(group: &InDoubtGroup, doubt: &TimeSpan<InDoubt>, end: Time) -> bool {
    let length = doubt.length(end).max(group.until.unwrap_or(end).saturating_since(group.since));
    let near = |a: Time, b: Time| a.max(b).saturating_since(a.min(b)) <= length / 4;
    group.txn == doubt.subject.txn
        && group.until.is_some() == doubt.until.is_some()
        && near(group.since, doubt.since)
        && near(group.until.unwrap_or(end), doubt.until.unwrap_or(end))
}

fn group_highlight(run: &Run, group: &InDoubtGroup, length: Duration) -> Highlight {
    const NAMES_MAX: usize = 6;
    let mut nodes = group.nodes.clone();
    nodes.order();
    let mut names: Vec<String> = nodes.iter().map(|node| node_name(run, *node)).collect();
    if NAMES_MAX < names.len() {
        let more = names.len() - NAMES_MAX;
        names.truncate(NAMES_MAX);
        names.push(format!("and {more} more"));
    }
    let still = if group.until.is_some() { "" } else { ", until the run ended" };
    let names = names.join(", ");
    let txn = group.txn;
    let length = format_duration(length);
    let text = format!("{names} in doubt about transaction {txn} for {length}{still}");
    Highlight { at: group.since, until: group.until, symbol: '┃', text }
}

#[cfg(test)]
mod tests {
    use super::{
        super::fixture::{TestScenario, run_with_unsafe_strings, unrecorded_run},
        *,
    };

    #[test]
    fn a_blocked_run_has_three_highlights() {
        let summary = highlights(&TestScenario::coordinator_crash().run(42));
        let texts: Vec<&str> = summary.iter().map(|line| line.text.as_str()).collect();
        assert_eq!(
            texts,
            [
                "p1, p2, p3 in doubt about transaction t1 for 5.5s",
                "c crashed during the sync of Decided(t1, Commit)",
                "fault injection ends; all faults are repaired",
            ]
        );
    }

    #[test]
    fn there_are_never_more_than_eight_lines() {
        for run in [TestScenario::busy().run(7), run_with_unsafe_strings(), unrecorded_run()] {
            let summary = highlights(&run);
            assert!(summary.len() <= LINES_MAX);
            assert!(summary.iter().all(|line| !line.text.contains(char::is_control)));
        }
    }
}
