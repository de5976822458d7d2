//! Checks the five safety properties of Raft (Ongaro & Ousterhout 2014, Figure 3).
//!
//! ```text
//!   appended ──▶ one tree of all entries      (1,1) ─ (2,1) ─ (3,2)    n1 committed this in term 2
//!                (index, term)                            └── (3,3)    a leader of term 4 ends here ✗
//! ```
//!
//! The check reads only the named events of `vocabulary::raft`, so it applies to any implementation
//! that emits them. It does not track each node's log, which would need events for truncation,
//! recovery and compaction. Each entry names its predecessor's term instead, so a log is the path
//! from its last entry to the root.
//!
//! Limits: the check trusts the events. Only a leader's commit index defines what is committed; a
//! follower that commits a wrong entry violates state machine safety when it applies it. A leader's
//! deletion shows only at its next append. A restarted node may resume from a snapshot, so the first
//! entry that it applies can have any index.

use crate::{
    base::order::Order as _,
    checkers::{
        Finding, Verdict,
        prelude::*,
        rules::EventIndex,
        support::{
            evidence::no_such_property,
            verdicts::{check_result, pluralize},
        },
    },
};
use entry_tree::EntryTree;
use events::{CommandId, EntryId, EventReader, RaftEvent, Term};
use std::sync::Arc;

mod entry_tree;
mod events;
mod recheck;

/// An index into [`PROPERTIES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Property {
    ElectionSafety,
    LeaderAppendOnly,
    LogMatching,
    LeaderCompleteness,
    StateMachineSafety,
}

pub(crate) const STATE_MACHINE_SAFETY: &str = "raft.state_machine_safety";
const NAMES: [&str; 5] = [
    "raft.election_safety",
    "raft.leader_append_only",
    "raft.log_matching",
    "raft.leader_completeness",
    STATE_MACHINE_SAFETY,
];

const fn info(
    property: Property,
    demands: &'static str,
    exercised_by: &'static str,
) -> PropertyInfo {
    let source = "Ongaro & Ousterhout 2014, In Search of an Understandable Consensus Algorithm";
    PropertyInfo { name: NAMES[property as usize], demands, exercised_by, source }
}

const PROPERTIES: [PropertyInfo; 5] = [
    info(
        Property::ElectionSafety,
        "at most one leader is elected in a term",
        "`raft.elected` events",
    ),
    info(
        Property::LeaderAppendOnly,
        "a leader never overwrites or deletes entries in its log",
        "`raft.appended` events of a leader",
    ),
    info(
        Property::LogMatching,
        "two logs with an entry of the same index and term are identical up to that entry",
        "several `raft.appended` events for one index and term",
    ),
    info(
        Property::LeaderCompleteness,
        "an entry that is committed in a term is in the log of the leader of every later term",
        "`raft.elected` events after a term whose leader emitted `raft.committed`",
    ),
    info(
        Property::StateMachineSafety,
        "no two nodes apply different entries at the same index; a node skips no entry, and \
         applies each command as it was appended",
        "several `raft.applied` events for one index",
    ),
];

/// The singular and plural of the occasions that each property counts.
const COUNTED: [(&str, &str); 5] = [
    ("election", "elections"),
    ("entry appended by a leader", "entries appended by leaders"),
    ("replicated entry compared", "replicated entries compared"),
    ("leader's log compared with earlier commits", "leaders' logs compared with earlier commits"),
    ("applied entry compared", "applied entries compared"),
];

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "RaftSafety",
    properties: &PROPERTIES,
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        let reader = EventReader::new(catalog);
        let catalog = Arc::clone(catalog);
        Ok(Box::new(RaftSafety { catalog, reader, state: State::default() }))
    },
};

/// An entry that a node has reported, and the event in which it did.
#[derive(Clone, Copy, Debug)]
struct Report {
    node: NodeId,
    entry: EntryId,
    event: EventIndex,
}

#[derive(Clone, Default)]
struct State {
    entries: EntryTree,
    /// The first leader of each term, with its last entry when it was elected.
    elections: Table<Term, Report>,
    /// The nodes that lead now, with their term and last entry.
    leaders: Table<NodeId, (Term, Report)>,
    /// The highest entry that the leader of each term committed. Indexes increase with the term: a
    /// commit is dropped if an earlier term's goes as far.
    commits: Table<Term, Report>,
    /// The first entry that was applied at each index.
    applied: Table<u64, (CommandId, Report)>,
    /// The index that each node's state machine has reached, and the event that shows it. Absent
    /// while that is unknown, as after a restart.
    positions: Table<NodeId, (u64, Report)>,
    exercised: [u64; 5],
    violations: [Option<Witness>; 5],
    /// The reason why the events are not enough for a verdict.
    gaps: [Option<String>; 5],
}

#[derive(Clone)]
struct RaftSafety {
    catalog: Arc<Catalog>,
    reader: EventReader,
    state: State,
}

impl RaftSafety {
    fn on_elected(&mut self, term: Term, elected: Report) {
        self.state.leaders.insert(elected.node, (term, elected));
        let first = *self.state.elections.or_insert_with(term, || elected);
        self.check(
            Property::ElectionSafety,
            first.node == elected.node,
            [first, elected],
            |[a, b]| format!("{a} and {b} were both elected in term {term}"),
        );
        if let Some((&commit_term, &commit)) = self.state.commits.range(..term).next_back() {
            self.check_completeness(commit_term, commit, term, elected);
        }
    }

    fn on_appended(&mut self, prev_term: Term, command: CommandId, appended: Report) {
        let entry = appended.entry;
        self.require_step_down(appended);
        if entry.index == 1 {
            // The node has no snapshot, so its state machine starts empty.
            self.state.positions.or_insert_with(appended.node, || (0, appended));
        }
        if let Some((term, last)) = self.state.leaders.get_mut(&appended.node) {
            let term = *term;
            let last = std::mem::replace(last, appended);
            let is_append = entry.index > last.entry.index;
            self.check(Property::LeaderAppendOnly, is_append, [last, appended], |[leader, _]| {
                format!(
                    "{leader} overwrote its log from index {} on as leader of term {term}",
                    entry.index
                )
            });
        }
        // By induction, equal commands and equal previous terms make the whole prefixes equal.
        if let Some(first) = self.state.entries.insert(prev_term, command, appended) {
            let is_equal = (first.command, first.prev_term) == (command, prev_term);
            self.check(Property::LogMatching, is_equal, [first.report, appended], |[a, b]| {
                match first.prev_term {
                    other if other == prev_term => {
                        format!("{entry} has one command on {a}, and later a different one on {b}")
                    }
                    other => {
                        format!(
                            "{entry} follows an entry of term {other} on {a}, but one of term \
                             {prev_term} on {b}"
                        )
                    }
                }
            });
        }
    }

    /// A leader has no entries of later terms, so such a node must have stepped down silently.
    fn require_step_down(&mut self, Report { node, entry, .. }: Report) {
        if let Some(&(term, _)) = self.state.leaders.get(&node)
            && entry.term > term
        {
            self.reader.reject(format!(
                "{} has {entry} while it still leads term {term}: emit `raft.stepped_down` when a \
                 leader becomes a follower",
                self.catalog.node(node)
            ));
        }
    }

    fn on_committed(&mut self, commit: Report) {
        self.require_step_down(commit);
        let Some(&(commit_term, _)) = self.state.leaders.get(&commit.node) else { return };
        let commits = &mut self.state.commits;
        let is_covered = |(_, earlier): (_, &Report)| earlier.entry.index >= commit.entry.index;
        if commits.range(..=commit_term).next_back().is_some_and(is_covered) {
            return;
        }
        commits.insert(commit_term, commit);
        if commits.last().is_some_and(|(term, _)| *term > commit_term) {
            commits.retain(|term, it| *term <= commit_term || it.entry.index > commit.entry.index);
        }
        // Delayed replies let a deposed leader commit after its successor's election.
        let later = self.state.elections.range(commit_term + 1..);
        for (term, elected) in later.map(|(term, it)| (*term, *it)).collect::<Vec<_>>() {
            self.check_completeness(commit_term, commit, term, elected);
        }
    }

    fn check_completeness(
        &mut self,
        commit_term: Term,
        commit: Report,
        term: Term,
        elected: Report,
    ) {
        match self.state.entries.is_in_log(commit.entry, elected.entry) {
            Ok(is_in_log) => {
                self.check(Property::LeaderCompleteness, is_in_log, [commit, elected], |[a, b]| {
                    let entry = commit.entry;
                    format!(
                        "{a} committed {entry} as leader of term {commit_term}, but {b} was \
                         elected in term {term} without it"
                    )
                });
            }
            Err(unknown) => {
                let node = self.catalog.node(elected.node);
                self.state.gaps[Property::LeaderCompleteness as usize].get_or_insert_with(|| {
                    format!(
                        "the log of {node} has {unknown}, which no `raft.appended` event \
                         reported: emit that event before the entry is written"
                    )
                });
            }
        }
    }

    fn on_applied(&mut self, command: CommandId, applied: Report) {
        self.check_same_entry(command, applied);
        self.check_command_unchanged(command, applied);
        self.check_none_skipped(applied);
    }

    fn check_command_unchanged(&mut self, command: CommandId, applied: Report) {
        // Without log matching, an entry may have been appended with several commands.
        if self.state.violations[Property::LogMatching as usize].is_none()
            && let Some(appended) = self.state.entries.get(applied.entry)
            && appended.command != command
        {
            self.violate(Property::StateMachineSafety, [appended.report, applied], |[a, b]| {
                format!("{a} appended {} with one command, but {b} applied another", applied.entry)
            });
        }
    }

    fn check_none_skipped(&mut self, applied: Report) {
        let index = applied.entry.index;
        let previous = self.state.positions.insert(applied.node, (index, applied));
        let Some((reached, previous)) = previous.filter(|(reached, _)| reached + 1 < index) else {
            return;
        };
        let skip =
            |node: &str| format!("{node} applied index {index} but skipped index {}", reached + 1);
        if self.reader.reports_snapshots() {
            self.violate(Property::StateMachineSafety, [previous, applied], |[node, _]| skip(node));
        } else {
            let skip = skip(self.catalog.node(applied.node));
            self.state.gaps[Property::StateMachineSafety as usize].get_or_insert_with(|| {
                format!("{skip}: if a snapshot covered it, emit `raft.snapshot_installed`")
            });
        }
    }

    fn check_same_entry(&mut self, command: CommandId, applied: Report) {
        let EntryId { index, term } = applied.entry;
        let Some(&(first_command, first)) = self.state.applied.get(&index) else {
            self.state.applied.insert(index, (command, applied));
            return;
        };
        let is_equal = (first_command, first.entry) == (command, applied.entry);
        self.check(Property::StateMachineSafety, is_equal, [first, applied], |[a, b]| match first
            .entry
            .term
        {
            other if other == term => {
                format!("at index {index}, {a} applied one command and later {b} another")
            }
            other => format!(
                "at index {index}, {a} applied an entry of term {other} and {b} one of term {term}"
            ),
        });
    }

    /// Counts an occasion, and keeps the first violation. `message` gets the cited nodes' names.
    fn check(
        &mut self,
        property: Property,
        holds: bool,
        cited: [Report; 2],
        message: impl FnOnce([&str; 2]) -> String,
    ) {
        self.state.exercised[property as usize] += 1;
        if !holds {
            self.violate(property, cited, message);
        }
    }

    fn violate(
        &mut self,
        property: Property,
        cited: [Report; 2],
        message: impl FnOnce([&str; 2]) -> String,
    ) {
        self.state.violations[property as usize].get_or_insert_with(|| {
            let sentence = message(cited.map(|report| self.catalog.node(report.node)));
            let mut events = cited.map(|report| report.event);
            events.order();
            let citations = events.map(|event| self.reader.cite(event)).to_vec();
            Witness { sentence, citations }
        });
    }
}

impl Checker for RaftSafety {
    fn reset(&mut self) {
        self.reader.clear();
        self.state = State::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        let Some((node, event, decoded)) = self.reader.feed(signal) else { return };
        let report = |entry| Report { node, entry, event };
        match decoded {
            RaftEvent::Elected { term, last } => self.on_elected(term, report(last)),
            RaftEvent::SteppedDown => _ = self.state.leaders.remove(&node),
            RaftEvent::Crashed => {
                self.state.leaders.remove(&node);
                self.state.positions.remove(&node);
            }
            RaftEvent::SnapshotInstalled { entry } => {
                self.state.positions.insert(node, (entry.index, report(entry)));
            }
            RaftEvent::Appended { entry, prev_term, command } => {
                self.on_appended(prev_term, command, report(entry));
            }
            RaftEvent::Committed { entry } => self.on_committed(report(entry)),
            RaftEvent::Applied { entry, command } => self.on_applied(command, report(entry)),
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let State { exercised, violations, gaps, .. } = &self.state;
        let result = |index: usize| {
            let count = exercised[index];
            let (one, many) = COUNTED[index];
            let note = pluralize(count, one, many);
            let mut result = check_result(NAMES[index], violations[index].clone(), count, note);
            // Malformed events can also fake a violation.
            let gap = gaps[index].as_deref().filter(|_| violations[index].is_none());
            if let Some(reason) = self.reader.malformed().or(gap) {
                result.verdict = Verdict::Unknown(reason.to_owned());
            }
            result
        };
        (0..NAMES.len()).map(result).collect()
    }

    fn finding(&self, _: &str, witness: &Witness) -> Finding {
        let recorder = self.reader.recorder();
        let cited = witness.citations.iter().map(|citation| {
            let event = recorder.find_cited(citation, |event| self.reader.cite(event));
            event.map(|event| recorder.cited_event(event)).unwrap_or_default()
        });
        let cited: Vec<_> = cited.collect();
        let entry = cited.iter().find_map(|event| Some(("entry", event.get("index")?.clone())));
        Finding { subjects: entry.into_iter().collect(), cited, ..Finding::default() }
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if !NAMES.contains(&property) {
            return no_such_property(property);
        }
        recheck::recheck(property, witness, EventReader::new(&self.catalog), signals)
    }

    fn explorable(&self) -> &'static [&'static str] {
        &NAMES
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, hasher: &mut StableHasher) {
        let State { entries, elections, leaders, commits, applied, violations, .. } = &self.state;
        entries.fold(hasher);
        hasher.words(
            [elections.len(), leaders.len(), commits.len(), applied.len()].map(|it| it as u64),
        );
        for (term, Report { node, entry, .. }) in elections {
            hasher.words([*term, node.0.into(), entry.index, entry.term]);
        }
        for (node, (term, last)) in leaders {
            hasher.words([node.0.into(), *term, last.entry.index]);
        }
        for (term, Report { entry, .. }) in commits {
            hasher.words([*term, entry.index, entry.term]);
        }
        for (command, Report { entry, .. }) in applied.values() {
            hasher.words([*command, entry.index, entry.term]);
        }
        hasher.words(violations.each_ref().map(|violation| u64::from(violation.is_some())));
        if self.reader.malformed().is_some() {
            hasher.word(u64::MAX);
        }
    }

    fn fold_per_node(&self, hasher: &mut StableHasher) {
        for (node, (index, _)) in &self.state.positions {
            hasher.words([node.0.into(), *index]);
        }
    }

    fn broken(&mut self) -> Vec<&'static str> {
        if self.reader.malformed().is_some() {
            return Vec::new();
        }
        let violations = NAMES.into_iter().zip(&self.state.violations);
        violations.filter_map(|(name, violation)| violation.as_ref().map(|_| name)).collect()
    }

    fn may_be_undecided(&self) -> bool {
        self.reader.malformed().is_some() || self.state.gaps.iter().any(Option::is_some)
    }
}

#[cfg(test)]
mod tests;
