//! What a run of a system did, as far as its users can tell.
//!
//! ```text
//!   signals ──▶ executions, with their answers and accesses · the written rows · effects
//! ```

mod accesses;
mod equivalence;
mod reader;
mod variation;

pub(super) use accesses::Access;
pub(crate) use equivalence::Paths;
pub(crate) use variation::Variation;

use crate::{
    checkers::prelude::*,
    vocabulary::blueprint::{Blueprint, events::EventKind},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// Values by their field or column. A JSON value has an entry for each leaf, and NULL has none.
pub(crate) type Values = BTreeMap<String, String>;

/// The result of one run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outcome {
    /// In the order of their start.
    pub(crate) executions: Vec<Execution>,
    /// The index of each client request's first execution.
    requests: BTreeMap<u32, usize>,
    /// The rows that were written, by their table and their hidden id or key.
    pub(super) rows: BTreeMap<(&'static str, String), WrittenRow>,
    /// The calls of providers that have not been undone, the messages that no handler receives, and
    /// the events of `Emit`.
    pub(super) effects: Vec<Effect>,
    /// The latest write of each entry of a program's cache or of Redis, unless that has removed it.
    pub(super) entries: BTreeMap<&'static str, Option<Entry>>,
    /// Each client request, with each effect that it has had, even if that was undone.
    effect_senders: BTreeSet<(u32, &'static str)>,
    /// The calls of a program's mocks that are not compared, but may be effects.
    pub(super) counted_calls: Vec<Effect>,
    pub(super) stale_reads: Vec<StaleRead>,
    /// Those of the racing executions, in the order of their start.
    pub(super) accesses: Vec<Access>,
    /// One for each delayed job that the director has started.
    pub(super) jumps: Vec<Jump>,
    /// Whether its schedule has ended with a quiet system.
    pub(crate) is_complete: bool,
    /// See [`ScheduleEnded`](crate::vocabulary::system::ScheduleEnded).
    pub(super) cut_holds: u16,
    pub(super) idle_ticks: u16,
}

#[derive(Clone, Debug)]
pub(crate) struct Execution {
    pub(crate) handler: &'static str,
    pub(crate) role: Role,
    /// The number of the client request that caused it.
    pub(crate) request: Option<u32>,
    pub(crate) input: Values,
    pub(super) node: NodeId,
    /// `None` unless it has started during `together`.
    pub(super) racer: Option<Racer>,
    pub(crate) start: Signal,
    pub(crate) end: Option<End>,
    /// Whether its process crashed before its end.
    pub(super) is_lost: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Racer {
    task: u64,
    /// Its number among the racing executions of its handler.
    pub(super) number: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It answers a client.
    Request,
    /// It answers another handler, which decides what a failure means.
    Callee,
    /// It handles a job, an event or a webhook.
    Job,
    Tick,
    Boot,
    /// It is the `check` of `race`.
    Check,
}

#[derive(Clone, Debug)]
pub(crate) struct End {
    pub(crate) answer: Answer,
    /// The message and the place of a program's exception.
    pub(crate) exception: Option<String>,
    pub(super) fields: Values,
    /// A program's text answer: a line with its words, and a line with the digest of any markup.
    pub(super) text: Option<String>,
    /// The cookies that it sets, each as `name=value` with its tokens masked.
    pub(super) cookies: Vec<String>,
    pub(super) signal: Signal,
}

/// How an execution ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Answer {
    pub(crate) kind: EventKind,
    pub(super) reason: Option<String>,
    /// Set if an error of SQL has ended it, which it did not turn into a reason of its own.
    pub(super) sqlstate: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) struct WrittenRow {
    /// `None` if the run has inserted it.
    pub(super) first: Option<Values>,
    /// Never empty.
    pub(super) writes: Vec<RowWrite>,
}

/// A committed version of a row.
#[derive(Clone, Debug)]
pub(super) struct RowWrite {
    /// `None` for a deletion.
    pub(super) values: Option<Values>,
    pub(super) request: Option<u32>,
    pub(super) signal: Signal,
}

#[derive(Clone, Debug)]
pub(super) struct Effect {
    pub(super) name: &'static str,
    pub(super) request: Option<u32>,
    pub(super) values: Values,
    pub(super) signal: Signal,
}

/// A key of Redis or of a cache. The module `blueprint::schedule` defines its flags.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the key")]
pub(super) struct Entry {
    pub(super) write: Effect,
    pub(super) is_original: bool,
    pub(super) is_filled: bool,
    pub(super) is_removed: bool,
    pub(super) is_unchanged: bool,
}

/// A program has read a value that an object has held since before the run.
#[derive(Clone, Debug)]
pub(super) struct StaleRead {
    /// Such as `account.credits`.
    pub(super) column: String,
    /// The values of the row's primary key, joined by commas.
    pub(super) key: String,
}

/// The wall clocks have skipped the rest of a job's delay, which may be no time at all.
#[derive(Clone, Debug)]
pub(super) struct Jump {
    pub(super) skipped: Duration,
    pub(super) node: NodeId,
    pub(super) signal: Signal,
}

impl WrittenRow {
    /// `None` if the run has deleted it.
    pub(super) fn last(&self) -> Option<&Values> {
        self.writes.last()?.values.as_ref()
    }

    /// Returns the values that the write with this index has replaced.
    pub(super) fn before(&self, write: usize) -> Option<&Values> {
        match write.checked_sub(1) {
            Some(previous) => self.writes[previous].values.as_ref(),
            None => self.first.as_ref(),
        }
    }

    /// Lists the writes that have given a column another value.
    pub(super) fn changes_of(&self, column: &str) -> impl Iterator<Item = &RowWrite> {
        self.writes.iter().enumerate().filter_map(move |(index, write)| {
            let before = self.before(index).and_then(|values| values.get(column));
            let after = write.values.as_ref().and_then(|values| values.get(column));
            (before != after).then_some(write)
        })
    }

    /// A request that has undone its own write has changed nothing.
    fn is_changed_by(&self, request: u32) -> bool {
        let is_own = |write: &RowWrite| write.request == Some(request);
        let Some(first) = self.writes.iter().position(is_own) else { return false };
        let last = self.writes.iter().rposition(is_own).unwrap_or(first);
        self.before(first) != self.writes[last].values.as_ref()
    }
}

impl Answer {
    /// Returns whether it is a failure, as opposed to a success or a deliberate refusal. A lease
    /// that is held says "busy", as a refusal would.
    pub(crate) fn is_error(&self) -> bool {
        match self.kind {
            EventKind::Succeeded => false,
            EventKind::Refused => self.sqlstate.is_some(),
            _ => self.reason.as_deref() != Some("lease_held"),
        }
    }

    /// Returns whether `allow` has its SQLSTATE or its reason.
    pub(crate) fn is_allowed(&self, system: &Blueprint) -> bool {
        let mut allowed = system.race.settings.allow.iter();
        allowed.any(|it| it == self.cause() || Some(it) == self.reason.as_ref())
    }

    /// Returns its SQLSTATE, or else its reason.
    pub(crate) fn cause(&self) -> &str {
        self.sqlstate.as_deref().or(self.reason.as_deref()).unwrap_or("overloaded")
    }
}

/// Formats it as a predicate, such as `is refused (sold_out)`.
impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause: Vec<&str> =
            self.reason.iter().chain(&self.sqlstate).map(String::as_str).collect();
        match self.kind {
            EventKind::Succeeded => f.write_str("succeeds"),
            EventKind::Refused => write!(f, "is refused ({})", cause.join(", ")),
            EventKind::Rejected => f.write_str("is rejected"),
            _ => write!(f, "fails ({})", cause.join(", ")),
        }
    }
}

impl Execution {
    pub(crate) fn answer(&self) -> Option<&Answer> {
        self.end.as_ref().map(|end| &end.answer)
    }

    pub(crate) fn exception(&self) -> Option<&str> {
        self.end.as_ref()?.exception.as_deref()
    }

    /// Returns its end, or else its start.
    pub(super) fn last_signal(&self) -> Signal {
        self.end.as_ref().map_or(self.start, |end| end.signal)
    }

    /// Names it as stories do: `withdraw #2`.
    pub(crate) fn name(&self) -> String {
        let handler = self.handler.split_once('.').map_or(self.handler, |(_, name)| name);
        self.request.map_or_else(|| handler.to_owned(), |number| format!("{handler} #{number}"))
    }
}

impl Outcome {
    /// Returns the execution that answers a client's request.
    pub(crate) fn request(&self, number: u32) -> Option<&Execution> {
        self.requests.get(&number).map(|index| &self.executions[*index])
    }

    pub(super) fn request_index(&self, number: u32) -> Option<usize> {
        self.requests.get(&number).copied()
    }

    /// Returns the tables that it has written since this time.
    pub(crate) fn tables_written(&self, since: Time) -> impl Iterator<Item = &'static str> {
        let is_written =
            move |row: &WrittenRow| row.writes.iter().any(|write| since <= write.signal.at);
        self.rows.iter().filter(move |(_, row)| is_written(row)).map(|((table, _), _)| *table)
    }

    /// Counts the executions that started before an earlier one had ended.
    pub(crate) fn overlap_count(&self) -> u64 {
        let executions: Vec<&Execution> =
            self.executions.iter().filter(|it| it.role != Role::Boot).collect();
        let overlaps = |(index, later): &(usize, &&Execution)| {
            let is_open =
                |it: &&Execution| it.end.as_ref().is_none_or(|end| later.start.at < end.signal.at);
            later.role != Role::Callee && executions[..*index].iter().any(is_open)
        };
        executions.iter().enumerate().filter(overlaps).count() as u64
    }

    /// Lists the tables that a request has changed, and its effects.
    pub(super) fn changes_of(&self, request: u32) -> impl Iterator<Item = &'static str> {
        let rows = self.rows.iter().filter(move |(_, row)| row.is_changed_by(request));
        let effects = self.effect_senders.iter().filter(move |(sender, _)| *sender == request);
        rows.map(|((table, _), _)| *table).chain(effects.map(|(_, name)| *name))
    }

    pub(super) fn entry(&self, name: &str) -> Option<&Entry> {
        self.entries.get(name)?.as_ref()
    }

    /// Returns whether an entry is a copy of other data, which may be missing at any time.
    pub(super) fn is_copy(&self, entry: &Entry) -> bool {
        !entry.is_original || entry.is_filled && self.follows_database_read(entry.write.signal.at)
    }

    /// Returns the time that its work has taken, without the jumps of the clocks.
    pub(super) fn running_time(&self) -> Duration {
        let executions = self.executions.iter().filter(|it| it.role != Role::Boot);
        let start = executions.clone().map(|it| it.start.at).min().unwrap_or(Time::ZERO);
        let end = executions.map(|it| it.last_signal().at).max().unwrap_or(Time::ZERO);
        end.saturating_since(start)
    }

    /// Returns the time that the wall clocks have skipped up to a moment.
    pub(super) fn skipped_until(&self, at: Time) -> Duration {
        let earlier = self.jumps.iter().filter(|jump| jump.signal.at <= at);
        earlier.fold(Duration::ZERO, |sum, jump| sum + jump.skipped)
    }

    /// Returns whether the director has started a delayed job.
    pub(crate) fn has_delayed_jobs(&self) -> bool {
        !self.jumps.is_empty()
    }

    pub(crate) fn lost_count(&self) -> u64 {
        self.executions.iter().filter(|it| it.is_lost && it.role != Role::Boot).count() as u64
    }

    fn lose_executions(&mut self, node: NodeId) {
        let open = self.executions.iter_mut().filter(|it| it.node == node && it.end.is_none());
        open.for_each(|execution| execution.is_lost = true);
    }
}
