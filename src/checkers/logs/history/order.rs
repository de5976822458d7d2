//! Orders the events of a history: by index if it is consistent, else by timestamp, else by line.
//!
//! ```text
//!   process 0   ├── write ──┤╌╌╌╌╌▶           with a clock skew, a completion moves past the
//!   process 1                  ├── read ──┤   invocations of other processes within the skew
//! ```
//!
//! An index is consistent if every event has one of its own. Events with equal times share an
//! instant. Moving a completion later only removes constraints, so a violation that survives it
//! holds under every setting of the clocks within the skew.

use super::{
    EventKind, Timing,
    log::{EventLog, HistoryOptions, StoredEvent},
};
use crate::{
    base::{
        order::order_by_number,
        time::{Duration, Time},
    },
    checkers::logs::{
        LineError,
        records::{Clock, Stamp},
    },
};
use std::ops::RangeInclusive;

/// The source of the order of a history's events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Order {
    Index,
    Time,
    #[default]
    Line,
}

impl Order {
    pub(crate) const ALL: [Self; 3] = [Self::Index, Self::Time, Self::Line];

    /// Returns the value of `--order`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Index => "index",
            Self::Time => "time",
            Self::Line => "line",
        }
    }
}

/// The index and the timestamp of an event.
#[derive(Clone, Copy, Debug)]
pub(super) struct Marks {
    pub(super) index: Option<u64>,
    pub(super) time: Option<Stamp>,
}

/// Sorts the events of `log`, which are in line order like `marks`, and assigns their positions.
pub(super) fn arrange(
    log: &mut EventLog,
    marks: &[Marks],
    clock: &Clock,
    options: &HistoryOptions,
) {
    let has_times = check_times(log, marks);
    log.timing = if has_times { Timing::Times } else { Timing::Events };
    let needs_unit =
        options.needs_time_unit || options.records.clock_skew.is_some_and(|it| it > Duration::ZERO);
    log.problem = log.problem.take().or(clock.check(needs_unit).err().filter(|_| has_times));
    log.warnings.extend(clock.warning());
    let flaw = index_flaw(log, marks);
    let automatic = if has_times { Order::Time } else { Order::Line };
    log.order = match (options.order, &flaw) {
        _ if marks.is_empty() => Order::Line,
        (None | Some(Order::Index), None) => Order::Index,
        (Some(Order::Line), _) => Order::Line,
        _ => automatic,
    };
    match (options.order, &flaw) {
        (Some(Order::Index), Some(flaw)) => log.problem = Some(format!("--order index: {flaw}")),
        (Some(Order::Time), _) if !has_times => {
            log.problem = Some("--order time: name the time with --field time=FIELD".to_owned());
        }
        (None, Some(flaw)) if marks.iter().any(|it| it.index.is_some()) => {
            log.warnings.push(format!("the index does not order the events: {flaw}"));
        }
        _ => {}
    }
    let mut next = 0;
    for (event, marks) in log.events.iter_mut().zip(marks) {
        // The records of an array may share a line.
        let is_second_half = event.is_whole_call && event.kind != EventKind::Invoke;
        let by_line = (next - u64::from(is_second_half)).max(event.line.into());
        next = by_line + 1;
        let number = marks.index.filter(|_| flaw.is_none()).unwrap_or(by_line);
        let time = marks.time.filter(|_| has_times).map(|stamp| clock.resolve(stamp));
        event.position.event = number;
        event.position.at = time.unwrap_or(Time::from_nanos(number));
    }
    check_whole_calls(log);
    match log.order {
        Order::Index if log.events.is_sorted_by_key(|event| event.position.event) => {}
        Order::Index => log.events.sort_by_key(|event| event.position.event),
        Order::Time => sort_by_time(&mut log.events),
        Order::Line => {}
    }
    if options.order.is_none() && log.order == Order::Index && has_times {
        warn_of_contradiction(log, options.records.clock_skew.unwrap_or(Duration::ZERO));
    }
    number_instants(&mut log.events, has_times && log.order != Order::Line);
}

/// Returns whether all events have a time. If only some do, reports an error, or a warning if
/// their field may mean something else.
fn check_times(log: &mut EventLog, marks: &[Marks]) -> bool {
    let has_times = marks.first().is_none_or(|first| first.time.is_some());
    let Some(odd) = marks.iter().position(|it| it.time.is_some() != has_times) else {
        return has_times;
    };
    if !log.requires_times {
        let untimed = if has_times { odd } else { 0 };
        let place = log.locate(log.events[untimed].line as usize);
        log.warnings
            .push(format!("times are ignored, because {place} has none: give every event a time"));
        return false;
    }
    let problem = match has_times {
        true => "`time` is missing, but earlier lines have it",
        false => "earlier lines have no `time`",
    };
    let message = format!("{problem}: give every event a time, or ignore times with --field time=");
    log.errors.push(LineError { line: log.events[odd].line as usize, message });
    false
}

/// Explains why the index cannot order the events.
fn index_flaw(log: &EventLog, marks: &[Marks]) -> Option<String> {
    let locate = |position: usize| log.locate(log.events[position].line as usize);
    if let Some(position) = marks.iter().position(|it| it.index.is_none()) {
        return Some(format!("{} has no index", locate(position)));
    }
    if marks.is_sorted_by(|a, b| a.index < b.index) {
        return None;
    }
    let mut indices: Vec<(u64, usize)> = marks.iter().filter_map(|it| it.index).zip(0..).collect();
    indices.sort_unstable();
    let pair = indices.windows(2).find(|pair| pair[0].0 == pair[1].0)?;
    Some(format!("{} and {} both have index {}", locate(pair[0].1), locate(pair[1].1), pair[0].0))
}

/// Reports the records whose call ends before it starts.
fn check_whole_calls(log: &mut EventLog) {
    for second in 1..log.events.len() {
        let [start, end] = [&log.events[second - 1], &log.events[second]];
        if start.is_whole_call
            && start.kind == EventKind::Invoke
            && end.position.at < start.position.at
        {
            let message = format!(
                "the call ends {} before it starts: record both times with one monotonic clock",
                start.position.at.saturating_since(end.position.at)
            );
            log.errors.push(LineError { line: end.line as usize, message });
            log.events[second].position.at = log.events[second - 1].position.at;
        }
    }
}

/// Sorts by time. At equal times, each process keeps its program order.
fn sort_by_time(events: &mut [StoredEvent]) {
    let at = |event: &StoredEvent| event.position.at;
    if events.is_sorted_by_key(at) {
        return;
    }
    if events.iter().all(|event| event.is_whole_call) {
        events.as_chunks_mut::<2>().0.sort_by_key(|[start, end]| (at(start), at(end)));
    } else if events.is_sorted_by(|a, b| at(a) >= at(b)) {
        // Log viewers list the newest line first.
        events.reverse();
    }
    events.sort_by_key(at);
}

/// Warns if the index puts a completion before an invocation that has an earlier time.
fn warn_of_contradiction(log: &mut EventLog, skew: Duration) {
    let mut latest_end = Time::ZERO;
    let mut worst = (skew, None);
    for event in &log.events {
        let gap = latest_end.saturating_since(event.position.at);
        if event.kind != EventKind::Invoke {
            latest_end = latest_end.max(event.position.at);
        } else if gap > worst.0 {
            worst = (gap, Some(event.line as usize));
        }
    }
    if let (gap, Some(line)) = worst {
        log.warnings.push(format!(
            "the index contradicts the timestamps by up to {gap}, at {}. If it was assigned when \
             the lines were written, add --order time; --order index confirms it",
            log.locate(line)
        ));
    }
}

fn number_instants(events: &mut [StoredEvent], has_ties: bool) {
    let mut instant = 0;
    let mut previous = None;
    let mut latest = Time::ZERO;
    for event in events {
        let at = event.position.at;
        instant += u32::from(!has_ties || previous != Some(at));
        previous = Some(at);
        // Displayed times never go back, so that proofs are readable.
        latest = latest.max(at);
        (event.position.rank, event.position.at) = (instant, latest);
    }
}

/// Returns the common cause of all events without a partner, if there is one.
pub(super) fn explain_unpaired(log: &EventLog) -> Option<LineError> {
    let first = log.events.iter().map(|event| event.line as usize).min()?;
    if log.has_errors() {
        return None;
    }
    if log.events.iter().all(|event| event.kind != EventKind::Invoke) {
        let message = "the log has only completions, so it does not show which calls overlap: log \
                       an `invoke` before each call, or give each record a `start` and an `end` \
                       (--field start=FIELD names another field)";
        return Some(LineError { line: first, message: message.to_owned() });
    }
    if log.order == Order::Line || log.events.iter().any(|event| event.is_whole_call) {
        return None;
    }
    let mut by_line: Vec<(usize, &StoredEvent)> = log.events.iter().enumerate().collect();
    order_by_number(&mut by_line, |(_, event)| event.line);
    // For each process, the position of its last event and whether that is an invocation.
    let mut last = vec![(0, false); log.processes.len()];
    let mut backward = None;
    for (position, event) in by_line {
        let is_invocation = event.kind == EventKind::Invoke;
        let (before, is_open) =
            std::mem::replace(&mut last[event.process as usize], (position, is_invocation));
        (is_open != is_invocation).then_some(())?;
        backward = backward.or((position < before).then_some(event));
    }
    let event = backward?;
    let order = log.order.name();
    let advice = match log.files.len() {
        1 => "add --order line if the lines are in the true order",
        _ => "add --files per-client if each file has its own processes",
    };
    let name = log.processes.name(event.process);
    let message = format!("the {order} of process {name} decreases here: {advice}");
    Some(LineError { line: event.line as usize, message })
}

impl EventLog {
    /// Returns the times of the first and the last event.
    pub(crate) fn period(&self) -> Option<RangeInclusive<Time>> {
        let first = self.events.first()?;
        let last = self.events.last()?;
        (self.timing == Timing::Times).then_some(first.position.at..=last.position.at)
    }

    /// Returns whether timestamps reordered the events of a single file. The lines of whole calls
    /// imply no order.
    pub(crate) fn is_reordered_by_time(&self) -> bool {
        self.order == Order::Time
            && self.files.len() == 1
            && !self.has_whole_calls()
            && !self.events.is_sorted_by_key(|event| event.line)
    }

    /// Returns the lowest and the highest index, if the index orders the events.
    pub(crate) fn indices(&self) -> Option<RangeInclusive<u64>> {
        let first = self.events.first()?;
        let last = self.events.last()?;
        (self.order == Order::Index).then_some(first.position.event..=last.position.event)
    }

    /// Returns whether some process has events in several files.
    pub(crate) fn has_process_in_several_files(&self) -> bool {
        let mut files = vec![None; self.processes.len()];
        self.events.iter().any(|event| {
            let file = self.file_of(event.line as usize);
            *files[event.process as usize].get_or_insert(file) != file
        })
    }

    /// Returns whether checkers must choose an order within an instant: a process completes a call
    /// and invokes another, and a second process has an event too.
    pub(crate) fn has_ambiguous_instant(&self) -> bool {
        self.events.chunk_by(|a, b| a.position.rank == b.position.rank).any(|instant| {
            let mut later = instant.iter().skip_while(|event| event.kind == EventKind::Invoke);
            later.any(|event| event.kind == EventKind::Invoke)
                && instant.iter().any(|event| event.process != instant[0].process)
        })
    }

    /// Gives every event an instant of its own, in the present order.
    pub(crate) fn separate_instants(&mut self) {
        number_instants(&mut self.events, false);
    }

    /// Moves each completion past the invocations of other processes that are at most `skew` later.
    pub(crate) fn widen(&mut self, skew: Duration) {
        // The position and process of the last invocation so far, and of the last by another process.
        let mut last: [Option<(usize, u32)>; 2] = [None; 2];
        let mut ahead = 0;
        for position in 0..self.events.len() {
            let event = self.events[position];
            while let Some(next) = self.events.get(ahead)
                && next.position.at.saturating_since(event.position.at) <= skew
            {
                if next.kind == EventKind::Invoke {
                    let other = last[0].filter(|(_, process)| *process != next.process);
                    last = [Some((ahead, next.process)), other.or(last[1])];
                }
                ahead += 1;
            }
            let other = last.iter().flatten().find(|(_, process)| *process != event.process);
            let other = other.filter(|(at, _)| event.kind != EventKind::Invoke && *at > position);
            self.events[position].position.rank =
                other.map_or(2 * position, |(at, _)| 2 * at + 1) as u32;
        }
    }
}
