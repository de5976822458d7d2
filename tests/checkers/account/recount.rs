//! The numbers in chart titles, recomputed from the exported history and the trace.
//!
//! ```text
//!   history.jsonl ─▶ calls with their ends ┐
//!   trace         ─▶ facts, one by one     ├─▶ parts that a title has to contain
//!                 ─▶ messages, syncs       ┘
//! ```
//!
//! Every lookup is a plain scan, however slow, and nothing is cached.
//!
//! Limits: clocks, inboxes and breakers come from instruments, and are in neither source.

use serde_json::Value as Json;
use splitbrain::{
    base::{
        ids::{NodeId, TxnId},
        time::Time,
    },
    engine::{
        events::{
            custom::FactDecoder,
            facts::{Fact, SagaOutcome, Vote},
            operations::Operation,
            signal::SignalKind,
        },
        observe::trace::TraceKind,
    },
    scenario::run::Run,
    vocabulary::patterns::WaitsFor,
};
use std::collections::{BTreeMap, BTreeSet};

/// When something happened: the instant, the number of further calls that its process had made in
/// that instant, and whether it is a completion.
type Timestamp = (u64, u32, bool);

/// A call of the exported history.
struct Call {
    reads: bool,
    writes: bool,
    key: Json,
    invoked: Timestamp,
    value: Json,
    /// The time, the outcome and the result of its completion.
    end: Option<(Timestamp, String, Json)>,
}

/// A run as it is exported.
pub(crate) struct ExportedRun<'r> {
    run: &'r Run,
    calls: Vec<Call>,
    facts: Vec<(u64, NodeId, Fact)>,
}

type TitleParts = Vec<String>;

impl<'r> ExportedRun<'r> {
    /// Collects a run's client calls and node events, from which chart statistics are recomputed.
    pub(crate) fn of(run: &'r Run, history: &str) -> Self {
        let facts = run.signals.iter().filter_map(|signal| match signal.what {
            SignalKind::Stated(node, fact) => Some((signal.at.as_nanos(), node, fact)),
            _ => None,
        });
        Self { run, calls: parse_calls(history), facts: facts.collect() }
    }

    /// Recomputes a chart's statistics from the trace, and returns the substrings that its title
    /// should contain, or `None` if the trace does not determine them.
    pub(crate) fn expected_title_parts(&self, chart: &str) -> Option<TitleParts> {
        let all = self.calls.len();
        let (ok, failed) = (self.count_outcomes("ok"), self.count_outcomes("fail"));
        let unknown = all - ok - failed;
        Some(match chart {
            "latency" => {
                vec![format!("{ok} ok, {failed} not done, {unknown} unknown (n = {all})")]
            }
            "answers" if all > 0 => vec![format!("{ok} of {all} operations ok"), sample_size(all)],
            "distribution" => {
                vec![format!("all within {} (n = {ok} of {all})", self.max_ok_latency())]
            }
            "tail" => {
                let never = format!("{unknown} operation{} never answered", plural(unknown));
                std::iter::once(sample_size(all)).chain((unknown > 0).then_some(never)).collect()
            }
            "messages" | "syncs" => self.message_or_sync_counts(chart),
            "staleness" => self.staleness(),
            "in_doubt" | "doubts" => {
                let doubts = self.blocked_durations(|fact| match fact {
                    Fact::Voted(txn, Vote::Yes) => Some((txn, 0)),
                    _ => None,
                });
                let votes = format!("(n = {} yes vote", doubts.len());
                let size = if chart == "in_doubt" { votes } else { sample_size(doubts.len()) };
                vec![format!("for {}", format_longest(&doubts)), size]
            }
            "locks" if !self.lock_waits().is_empty() => {
                let waits = self.lock_waits();
                let count = format!("(n = {} wait{})", waits.len(), plural(waits.len()));
                vec![format!("waited {}", format_longest(&waits)), count]
            }
            "locks" => {
                let locks = self.blocked_durations(|fact| match fact {
                    Fact::Stages { txn, key, .. } => Some((txn, key)),
                    _ => None,
                });
                let held = format!("for {}", format_longest(&locks));
                let held = if held == "for 0ns" { "No commit locks".to_owned() } else { held };
                vec![held, sample_size(locks.len())]
            }
            "unpublished" => self.outbox_backlog(),
            "lag" => self.replication_lag(),
            "at_risk" => {
                vec![sample_size(self.count_facts(|fact| matches!(fact, Fact::Logged { .. })))]
            }
            "sagas" | "saga_strips" => self.saga_counts(chart),
            "divergence" => {
                let held = self.run.signals.iter().filter_map(|signal| match signal.what {
                    SignalKind::Stated(_, Fact::Holds { key, .. })
                    | SignalKind::Replayed(_, Fact::Holds { key, .. }) => Some(key),
                    _ => None,
                });
                vec![sample_size(held.collect::<BTreeSet<_>>().len())]
            }
            _ => return None,
        })
    }

    /// Returns the length of each wait for a lock: until its node names no key for it, or crashes.
    fn lock_waits(&self) -> Vec<u64> {
        let mut decoder = FactDecoder::default();
        let mut open: BTreeMap<(NodeId, TxnId), u64> = BTreeMap::new();
        let mut lengths = Vec::new();
        for signal in &self.run.signals {
            let now = signal.at.as_nanos();
            if let SignalKind::Crashed(node) = signal.what {
                let ended = open.iter().filter(|((own, _), _)| *own == node);
                lengths.extend(ended.map(|(_, since)| now - since));
                open.retain(|(own, _), _| *own != node);
            }
            let Some(decoded) = decoder.feed(signal) else { continue };
            match decoded.said.decode() {
                Some(WaitsFor { txn, key: Some(_), .. }) => {
                    open.entry((decoded.node, txn)).or_insert(now);
                }
                Some(WaitsFor { txn, .. }) => {
                    lengths.extend(open.remove(&(decoded.node, txn)).map(|since| now - since));
                }
                None => {}
            }
        }
        lengths.extend(open.values().map(|since| self.run.end.end.as_nanos() - since));
        lengths
    }

    fn count_outcomes(&self, outcome: &str) -> usize {
        let ended = self.calls.iter().filter_map(|call| call.end.as_ref());
        ended.filter(|(_, kind, _)| kind == outcome).count()
    }

    fn max_ok_latency(&self) -> String {
        let took = self.calls.iter().filter_map(|call| match &call.end {
            Some((end, kind, _)) if kind == "ok" => Some(end.0 - call.invoked.0),
            _ => None,
        });
        format_rounded(took.max().unwrap_or(0))
    }

    fn count_facts(&self, predicate: fn(&Fact) -> bool) -> usize {
        self.facts.iter().filter(|(_, _, fact)| predicate(fact)).count()
    }

    /// Returns the counts that the title of the message chart or the disk sync chart should
    /// contain.
    fn message_or_sync_counts(&self, chart: &str) -> TitleParts {
        let of = |kinds: &[TraceKind]| {
            self.run.entries.iter().filter(|entry| kinds.contains(&entry.kind)).count()
        };
        if chart == "messages" {
            let sent = self.run.entries.iter().filter(|entry| entry.kind == TraceKind::Send);
            return vec![sample_size(sent.count())];
        }
        let requested = of(&[TraceKind::Force, TraceKind::Sync]);
        let done = of(&[TraceKind::Durable, TraceKind::Synced]);
        vec![
            format!("{requested} sync{} asked, {done} done", plural(requested)),
            sample_size(requested),
        ]
    }

    /// Returns the substrings that the staleness chart's title should contain. A read misses a
    /// write that began after the value read was known to exist and completed before the read.
    fn staleness(&self) -> TitleParts {
        let (mut reads, mut stale, mut worst) = (0, 0, 0);
        // A key with any other operation is not a register.
        let is_register = |call: &&Call| {
            !self.run.history.iter().any(|entry| match entry.operation {
                Operation::Append { key, .. } | Operation::Delete { key } => call.key == key,
                Operation::Rename { from, to } => call.key == from || call.key == to,
                _ => false,
            })
        };
        for read in self.calls.iter().filter(|call| call.reads).filter(is_register) {
            let Some((_, kind, seen)) = &read.end else { continue };
            if kind != "ok" {
                continue;
            }
            let of_key = || self.calls.iter().filter(|call| call.key == read.key);
            let ended = |call: &Call| match &call.end {
                Some((end, kind, _)) if kind == "ok" => Some(*end),
                _ => None,
            };
            let has_it = |call: &&Call| match &call.end {
                _ if call.writes => call.value == *seen,
                Some((_, _, answer)) => call.reads && answer == seen,
                None => false,
            };
            let was_written = of_key().any(|call| call.writes && call.value == *seen);
            let there = of_key().filter(has_it).filter_map(ended).min();
            let missed = of_key().filter(|write| write.writes && write.value != *seen);
            let missed = missed.filter(|write| ended(write).is_some_and(|end| end < read.invoked));
            let missed = missed
                .filter(|write| !was_written || there.is_some_and(|there| there < write.invoked));
            let missed = missed.count();
            (reads, worst) = (reads + 1, worst.max(missed));
            stale += usize::from(missed > 0);
        }
        if stale == 0 {
            return vec!["No read missed a write".to_owned(), sample_size(reads)];
        }
        vec![
            format!("{stale} of {reads} reads were stale, at most {worst} version"),
            sample_size(reads),
        ]
    }

    /// Returns how long nodes waited for a transaction's decision, in nanoseconds, after each event
    /// that `commitment_of` selects (such as a yes vote).
    fn blocked_durations(&self, commitment_of: impl Fn(Fact) -> Option<(TxnId, u32)>) -> Vec<u64> {
        let signals = &self.run.signals;
        let mut by_commitment: BTreeMap<(NodeId, TxnId, u32), Vec<usize>> = BTreeMap::new();
        for (index, signal) in signals.iter().enumerate() {
            if let SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact) = signal.what
                && let Some((txn, key)) = commitment_of(fact)
            {
                by_commitment.entry((node, txn, key)).or_default().push(index);
            }
        }
        let mut durations = Vec::new();
        for ((node, txn, _), indices) in by_commitment {
            let mut free_from = 0;
            for &index in &indices {
                if index < free_from || self.is_decided(node, txn, index) {
                    continue;
                }
                let (end, over) = self.unblocked_at(node, txn, &indices, index);
                free_from = end;
                let made = &signals[index];
                // A vote and its release that are replayed in one instant were resolved earlier.
                let is_old = matches!(made.what, SignalKind::Replayed(..)) && over == made.at;
                durations.extend((!is_old).then(|| over.as_nanos() - made.at.as_nanos()));
            }
        }
        durations
    }

    /// Whether `node` learned the outcome of `txn` between its last restart and the event at
    /// `index`.
    fn is_decided(&self, node: NodeId, txn: TxnId, index: usize) -> bool {
        let before = self.run.signals[..index].iter().rev();
        let mut since = before.take_while(|signal| signal.what != SignalKind::Booted(node));
        since.any(|signal| is_decision(signal.what, node, txn))
    }

    /// Returns the event index and time at which `node` stops waiting for `txn`: when it learns the
    /// decision, when it restarts without its vote, or when the run ends.
    fn unblocked_at(
        &self,
        node: NodeId,
        txn: TxnId,
        vote_indices: &[usize],
        from: usize,
    ) -> (usize, Time) {
        let signals = &self.run.signals;
        for (index, signal) in signals.iter().enumerate().skip(from + 1) {
            if is_decision(signal.what, node, txn) {
                return (index, signal.at);
            }
            let is_shown = |again: &&usize| **again > index && signals[**again].at == signal.at;
            if signal.what == SignalKind::Booted(node)
                && !vote_indices.iter().any(|again| is_shown(&again))
            {
                return (index, signal.at);
            }
        }
        (signals.len(), self.run.end.end)
    }

    /// Returns the substrings that the title of the outbox chart should contain. The chart shows
    /// events that are committed but not yet published.
    fn outbox_backlog(&self) -> TitleParts {
        let first = |event_id: u64, event_of: fn(Fact) -> Option<u64>, from: u64| {
            let at = |&&(at, _, fact): &&(u64, NodeId, Fact)| {
                at >= from && event_of(fact) == Some(event_id)
            };
            self.facts.iter().find(at).map(|(at, ..)| *at)
        };
        let commits =
            |fact| if let Fact::Commits { event, .. } = fact { Some(event) } else { None };
        let publishes =
            |fact| if let Fact::Publishes { event, .. } = fact { Some(event) } else { None };
        let events: BTreeSet<u64> =
            self.facts.iter().filter_map(|(.., fact)| commits(*fact)).collect();
        let waits =
            events.iter().filter_map(|event| first(*event, commits, 0).map(|at| (event, at)));
        let reaches = |fact| if let Fact::TookEffect(event) = fact { Some(event) } else { None };
        let has_broker = events.iter().any(|event| first(*event, publishes, 0).is_some());
        let until = |event: u64, at: u64| match has_broker {
            true => first(event, publishes, 0).map(|published| published.max(at)),
            false => first(event, reaches, at),
        };
        let waits: Vec<_> = waits.map(|(event, at)| (at, until(*event, at))).collect();
        self.wait_summary(&waits, "event")
    }

    /// Formats the peak concurrency, longest duration and number of `waits` as in a chart title.
    fn wait_summary(&self, waits: &[(u64, Option<u64>)], noun: &str) -> TitleParts {
        let (most, longest) = (max_concurrent(waits), self.longest_wait(waits));
        let waited =
            format!("At most {most} {noun}{} waited at once, the longest for", plural(most));
        vec![format!("{waited} {longest}"), sample_size(waits.len())]
    }

    fn longest_wait(&self, waits: &[(u64, Option<u64>)]) -> String {
        let end = self.run.end.quiet_at.as_nanos();
        format_rounded(
            waits.iter().map(|(from, until)| until.unwrap_or(end) - from).max().unwrap_or(0),
        )
    }

    /// Returns the substrings that the title of the replication lag chart should contain.
    fn replication_lag(&self) -> TitleParts {
        if self.facts.iter().any(|(.., fact)| matches!(fact, Fact::Logged { .. })) {
            return vec![sample_size(self.count_facts(|fact| matches!(fact, Fact::Applied(_))))];
        }
        let mut waits = Vec::new();
        for (index, &(at, _, fact)) in self.facts.iter().enumerate() {
            let Fact::Commits { number, key, .. } = fact else { continue };
            let shows = |&(later, upto): &(usize, u64)| later > index && upto >= number;
            let deleted = self.facts.iter().enumerate().skip(index).find(|(later, (.., fact))| {
                *fact == Fact::Lacks { key } && self.applied_commit_before(*later).is_none()
            });
            let at_copies = self.replicas_of(key).into_iter().filter_map(|copy| {
                let own = |(index, _): &(usize, u64)| {
                    copy.is_none_or(|replica| replica == self.facts[*index].1)
                };
                let first =
                    self.reported_values(key).find(own).map_or(usize::MAX, |(index, _)| index);
                let shown = self.reported_values(key).filter(own).find(shows);
                let shown = shown.map(|(later, _)| self.facts[later].0);
                deleted.is_none_or(|(deleted, _)| first < deleted).then_some(shown)
            });
            let slowest = at_copies.max_by_key(|shown| shown.unwrap_or(u64::MAX));
            waits.extend(slowest.map(|shown| (at, shown)));
        }
        let (most, longest) = (max_concurrent(&waits), self.longest_wait(&waits));
        vec![
            format!("up to {most} change{} and {longest} behind", plural(most)),
            sample_size(waits.len()),
        ]
    }

    /// Returns the nodes that should store `key`: all full replicas, or else the shard that stored
    /// it. `None` stands for any node.
    fn replicas_of(&self, key: u32) -> Vec<Option<NodeId>> {
        let catalog = &self.run.catalog;
        let roles = (0..).zip(&catalog.role_of);
        let full = roles.filter(|(_, role)| catalog.roles[usize::from(**role)] == "copy");
        let full: Vec<_> = full.map(|(node, _)| Some(NodeId(node))).collect();
        let held = self
            .reported_values(key)
            .find(|(place, _)| self.facts[*place].2 != Fact::Lacks { key });
        if full.is_empty() { vec![held.map(|(place, _)| self.facts[place].1)] } else { full }
    }

    /// Yields the event index and the applied commit number each time a replica reports its value
    /// of `key`.
    fn reported_values(&self, key: u32) -> impl Iterator<Item = (usize, u64)> {
        let of_key = move |fact: Fact| {
            fact == Fact::Lacks { key } || matches!(fact, Fact::Holds { key: of, .. } if of == key)
        };
        let places = (0..self.facts.len()).filter(move |place| of_key(self.facts[*place].2));
        places.filter_map(|place| Some((place, self.applied_commit_before(place)?)))
    }

    /// Returns the commit number of the event just before `index`, if that is a `Fact::Applied`.
    fn applied_commit_before(&self, index: usize) -> Option<u64> {
        match self.facts[index.checked_sub(1)?].2 {
            Fact::Applied(number) => Some(number),
            _ => None,
        }
    }

    /// Returns the saga counts that the title of `chart` should contain.
    fn saga_counts(&self, chart: &str) -> TitleParts {
        let planned = self.facts.iter().filter_map(|(.., fact)| match fact {
            Fact::Planned { saga, .. } => Some(*saga),
            _ => None,
        });
        let sagas: BTreeSet<u64> = planned.collect();
        let ended = |outcome| {
            let ends = sagas.iter().filter_map(|saga| {
                self.facts.iter().find_map(|(.., fact)| match fact {
                    Fact::SagaEnded(of, end) if of == saga => Some(*end),
                    _ => None,
                })
            });
            ends.filter(|end| *end == outcome).count()
        };
        let mut parts = vec![sample_size(sagas.len())];
        if chart == "sagas" {
            let (done, undone) = (ended(SagaOutcome::Done), ended(SagaOutcome::Compensated));
            parts.push(format!("{done} done, {undone} undone"));
        }
        parts
    }
}

fn is_decision(signal: SignalKind, node: NodeId, txn: TxnId) -> bool {
    matches!(signal, SignalKind::Stated(at, Fact::Decided(of, _)) | SignalKind::Replayed(at, Fact::Decided(of, _))
        if at == node && of == txn)
}

/// Parses a JSON Lines history, pairing each invocation with its process's next completion.
fn parse_calls(history: &str) -> Vec<Call> {
    let (mut calls, mut open) = (Vec::<Call>::new(), BTreeMap::new());
    let mut turns: BTreeMap<u64, (u64, u32, bool)> = BTreeMap::new();
    for line in history.lines() {
        let line: Json = serde_json::from_str(line).expect("the text is valid JSON");
        let (at, process) = (line["time"].as_u64(), line["process"].as_u64());
        let (at, process) =
            (at.expect("the line has a time"), process.expect("the line has a process"));
        let kind = line["type"].as_str().expect("the line has a type");
        let is_end = kind != "invoke";
        let last = turns.get(&process).filter(|last| last.0 == at);
        let turn = last.map_or(0, |(_, turn, ended)| turn + u32::from(*ended && !is_end));
        turns.insert(process, (at, turn, is_end));
        let moment = (at, turn, is_end);
        if is_end {
            let call: usize = open.remove(&process).expect("a completion follows an invocation");
            calls[call].end = Some((moment, kind.to_owned(), line["value"].clone()));
        } else {
            open.insert(process, calls.len());
            let is = |name: &str| line["f"] == name;
            let (reads, writes) = (is("read"), is("write") || is("cas"));
            let written = if is("cas") { &line["value"][1] } else { &line["value"] };
            let (key, value) = (line["key"].clone(), written.clone());
            calls.push(Call { reads, writes, key, invoked: moment, value, end: None });
        }
    }
    calls
}

/// Returns the maximum number of `(start, end)` intervals that overlap at any time.
fn max_concurrent(waits: &[(u64, Option<u64>)]) -> usize {
    let open = |at: u64| {
        waits
            .iter()
            .filter(move |(from, until)| *from <= at && until.is_none_or(|until| at < until))
    };
    waits.iter().map(|(from, _)| open(*from).count()).max().unwrap_or(0)
}

fn format_longest(durations: &[u64]) -> String {
    format_rounded(durations.iter().copied().max().unwrap_or(0))
}

fn sample_size(number: usize) -> String {
    format!("(n = {number})")
}

fn plural(number: usize) -> &'static str {
    if number == 1 { "" } else { "s" }
}

/// Formats nanoseconds with a unit, truncated to one decimal below 10 and to an integer above.
fn format_rounded(nanos: u64) -> String {
    let units = [("s", 1_000_000_000), ("ms", 1_000_000), ("us", 1_000)];
    match units.into_iter().find(|(_, size)| nanos >= *size) {
        None => format!("{nanos}ns"),
        Some((unit, size)) if nanos < 10 * size => {
            format!("{}.{}{unit}", nanos / size, nanos % size * 10 / size)
        }
        Some((unit, size)) => format!("{}{unit}", nanos / size),
    }
}
