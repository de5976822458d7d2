//! Session guarantees: a client's calls are consistent with its own earlier reads and writes.
//!
//! ```text
//!   read your writes      write a ··· read→b    a ≤ b      ··· within one session, the first ended
//!   monotonic reads       read→a  ··· read→b    a ≤ b          before the second was invoked
//!   monotonic writes      write a ··· write b   a < b
//!   writes follow reads   read→a  ··· write b   a < b
//!
//!   violated  ⇔  no version order of an object satisfies all these pairs,
//!                and one of the pairs lies on a cycle
//! ```
//!
//! Source: Terry et al. 1994, Session guarantees for weakly consistent replicated data. Clients
//! cannot see the version order, so the checker looks for one. The initial version comes first, and
//! a compare-and-set orders its two versions.
//!
//! For the first two guarantees, the order must also respect the real-time order of writes. For the
//! last two, it must match the order in which each session read the versions, which is the only
//! evidence of the order in which replicas applied them. A read that goes backwards is excluded
//! from that evidence: replica lag explains it, so it violates only monotonic reads. A list reveals
//! its own history, so `sessions/lists.rs` checks the paper's definitions directly.
//!
//! Limits: values must be unique, except for the initial value, which a delete restores
//! (`unique_versions.rs`). An unacknowledged write can only be the second call of a pair. Objects
//! are checked independently, although the paper's sessions span objects. Reading one client's
//! register writes in reverse always counts as going backwards, so only compare-and-sets and lists
//! can reveal a violation of monotonic writes.

mod lists;

use super::{
    HistoryVerdict, ModelConfig, Proof, PropertyResult,
    calls::{Action, Call, History, Observed, Value},
    graph::Graph,
    linearizability::{key_name, models::Model},
    unique_versions::{SYNTHETIC_PROCESS, UniqueVersions},
};
use crate::base::order::order_by_number;
use crate::{base::list::List, checkers::support::verdicts::pluralize};

/// The property names of the four session guarantees.
pub const SESSIONS: [&str; 4] = [
    "sessions.read_your_writes",
    "sessions.monotonic_reads",
    "sessions.monotonic_writes",
    "sessions.writes_follow_reads",
];

/// One of the four session guarantees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guarantee {
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
}

impl Guarantee {
    const ALL: [Self; 4] = [
        Self::ReadYourWrites,
        Self::MonotonicReads,
        Self::MonotonicWrites,
        Self::WritesFollowReads,
    ];

    /// Returns the access kinds of the first and second call of a pair.
    fn access_kinds(self) -> [AccessKind; 2] {
        match self {
            Self::ReadYourWrites => [AccessKind::Writes, AccessKind::Reads],
            Self::MonotonicReads => [AccessKind::Reads, AccessKind::Reads],
            Self::MonotonicWrites => [AccessKind::Writes, AccessKind::Writes],
            Self::WritesFollowReads => [AccessKind::Reads, AccessKind::Writes],
        }
    }

    fn violation_text(self) -> &'static str {
        match self {
            Self::ReadYourWrites => "did not see its own write",
            Self::MonotonicReads => "read an older version than before",
            Self::MonotonicWrites => "made two writes that other clients saw in reverse order",
            Self::WritesFollowReads => {
                "made a write that other clients saw before the value it had read"
            }
        }
    }

    /// Returns whether the guarantee allows two calls of a session to access the same version.
    fn allows_same(self) -> bool {
        matches!(self, Self::ReadYourWrites | Self::MonotonicReads)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AccessKind {
    Reads,
    Writes,
}

impl AccessKind {
    fn matches(self, action: Action) -> bool {
        match action {
            Action::Read(Observed::One(_)) | Action::ReadList(_) => self == Self::Reads,
            Action::Write(_) | Action::Extend(_) => self == Self::Writes,
            Action::Cas { .. } => true,
            _ => false,
        }
    }

    /// Returns whether a call constrains the order. Without a response, a read observed nothing,
    /// but a write may still take effect.
    fn constrains_order(self, call: &Call) -> bool {
        self == Self::Writes || call.ended.is_some()
    }

    /// Returns the version that a register call read or wrote.
    fn version(self, action: Action) -> Option<Value> {
        match (self, action) {
            (
                Self::Reads,
                Action::Read(Observed::One(value)) | Action::Cas { expected: value, .. },
            )
            | (Self::Writes, Action::Write(value) | Action::Cas { new: value, .. }) => Some(value),
            _ => None,
        }
    }
}

/// Two calls of one session, the first of which ended before the second began.
#[derive(Clone, Copy, Debug)]
struct CallPair {
    first: usize,
    second: usize,
}

/// The result of checking one guarantee on one object.
struct GuaranteeResult {
    pairs: u64,
    violation: Option<Proof>,
}

/// Checks the four session guarantees on a history of registers or lists.
pub fn sessions(history: &History, config: &ModelConfig) -> Vec<PropertyResult> {
    if config.model == Model::KvAppend {
        return check_guarantees(history, config);
    }
    let unique = UniqueVersions::new(history, config.initial_value());
    check_guarantees(&unique.history, config)
        .into_iter()
        .map(|result| unique.map_to_original(result))
        .collect()
}

fn check_guarantees(history: &History, config: &ModelConfig) -> Vec<PropertyResult> {
    let mut calls = history.calls.clone();
    calls.retain(|call| call.ended.is_some() || !call.action.only_observes());
    calls.sort_by_key(|call| call.key);
    let objects: Vec<&[Call]> = calls.chunk_by(|one, other| one.key == other.key).collect();
    let check_one = |(&property, guarantee): (&&'static str, Guarantee)| {
        let mut exercised = 0;
        let mut violation = None;
        let mut unknown = None;
        for object in &objects {
            match check_object(history, object, config, guarantee) {
                Ok(outcome) => {
                    exercised += outcome.pairs;
                    violation = violation.or(outcome.violation);
                }
                Err(reason) => unknown = unknown.or(Some(reason)),
            }
        }
        let ruling = match (violation, unknown) {
            (Some(proof), _) => HistoryVerdict::Violated(proof),
            (None, Some(reason)) => HistoryVerdict::Unknown(reason),
            (None, None) if exercised == 0 => HistoryVerdict::NotExercised,
            (None, None) => HistoryVerdict::Holds,
        };
        let note = pluralize(exercised, "pair", "pairs") + " of calls by one client on one key";
        PropertyResult { property, ruling, exercised, note }
    };
    SESSIONS.iter().zip(Guarantee::ALL).map(check_one).collect()
}

fn check_object(
    history: &History,
    calls: &[Call],
    config: &ModelConfig,
    guarantee: Guarantee,
) -> Result<GuaranteeResult, String> {
    if config.model == Model::KvAppend {
        return lists::check_list(history, calls, guarantee);
    }
    let versions = Versions::of(history, calls, config)?;
    Ok(versions.check(history, calls, guarantee))
}

/// Returns all invocations and responses as sorted `(session, rank, is_end, call)` tuples.
fn session_events(calls: &[Call]) -> List<(u32, u32, bool, usize)> {
    let mut events = List::new();
    for (index, call) in
        calls.iter().enumerate().filter(|(_, call)| call.process != SYNTHETIC_PROCESS)
    {
        events.push((call.process, call.invoked.rank, false, index));
        events.extend(call.ended.map(|ended| (call.process, ended.rank, true, index)));
    }
    events.sort_unstable();
    events
}

/// Returns the pairs with these access kinds that do not follow by transitivity: each second call
/// is paired only with its latest predecessors.
fn session_pairs(calls: &[Call], kinds: [AccessKind; 2]) -> List<CallPair> {
    session_pairs_except(calls, kinds, |_, _| false)
}

/// Like [`session_pairs`], but a call does not supersede an earlier one if it read an older
/// version.
fn session_pairs_except(
    calls: &[Call],
    [first, second]: [AccessKind; 2],
    went_back: impl Fn(usize, usize) -> bool,
) -> List<CallPair> {
    let mut pairs = List::new();
    let mut latest: List<usize> = List::new();
    let mut current_session = None;
    for (session, _, is_end, call) in session_events(calls) {
        if current_session != Some(session) {
            current_session = Some(session);
            latest.clear();
        }
        if is_end && first.matches(calls[call].action) {
            let precedes = |before: usize| calls[before].came_before(&calls[call]);
            latest.retain(|&before| !precedes(before) || went_back(before, call));
            latest.push(call);
        } else if !is_end
            && second.matches(calls[call].action)
            && second.constrains_order(&calls[call])
        {
            pairs.extend(latest.iter().map(|&first| CallPair { first, second: call }));
        }
    }
    pairs
}

/// The versions of a register.
struct Versions {
    /// The sorted values. A value's index is its graph node.
    values: List<Value>,
    initial: Value,
}

impl Versions {
    fn of(history: &History, calls: &[Call], config: &ModelConfig) -> Result<Self, String> {
        let initial = config.initial_value();
        let written = calls.iter().filter_map(|call| AccessKind::Writes.version(call.action));
        let mut written: List<Value> = written.chain([initial]).collect();
        written.sort_unstable();
        if let Some(duplicate) = written.windows(2).find(|two| two[0] == two[1]) {
            let value = history.names.text(duplicate[0]);
            let key = calls[0].key;
            let object = key_name(history, key);
            return Err(format!(
                "{value} is written to {object} more than once, so a read of it does not identify \
                 a version"
            ));
        }
        written.extend(calls.iter().filter_map(|call| AccessKind::Reads.version(call.action)));
        written.sort_unstable();
        written.dedup();
        Ok(Self { values: written, initial })
    }

    fn node(&self, value: Value) -> u32 {
        self.values.partition_point(|known| *known < value) as u32
    }

    fn edge(&self, calls: &[Call], kinds: [AccessKind; 2], pair: CallPair) -> (u32, u32) {
        let version = |kind: AccessKind, call: usize| {
            self.node(kind.version(calls[call].action).expect("a paired call accesses a version"))
        };
        (version(kinds[0], pair.first), version(kinds[1], pair.second))
    }

    /// Builds the order implied by the initial version and by compare-and-sets.
    fn known_order(&self, calls: &[Call]) -> Graph {
        let mut graph = Graph::new(self.values.len());
        let initial = self.node(self.initial);
        let others = (0..self.values.len() as u32).filter(|&version| version != initial);
        others.for_each(|version| graph.add_edge(initial, version));
        for call in calls {
            if let Action::Cas { expected, new } = call.action {
                graph.add_edge(self.node(expected), self.node(new));
            }
        }
        graph
    }

    /// Adds the version-order edges that `pairs` imply.
    fn add_pairs(
        &self,
        graph: &mut Graph,
        calls: &[Call],
        kinds: [AccessKind; 2],
        pairs: &[CallPair],
    ) {
        for &pair in pairs {
            let (from, to) = self.edge(calls, kinds, pair);
            if from != to {
                graph.add_edge(from, to);
            }
        }
    }

    /// Returns a predicate for whether the second of a session's two reads went back to an older
    /// version.
    fn regression_test(&self, calls: &[Call]) -> impl Fn(usize, usize) -> bool {
        const READS: [AccessKind; 2] = [AccessKind::Reads; 2];
        let mut graph = self.known_order(calls);
        self.add_real_time(&mut graph, calls);
        self.add_pairs(&mut graph, calls, READS, &session_pairs(calls, READS));
        let components = graph.components();
        move |first, second| {
            let (from, to) = self.edge(calls, READS, CallPair { first, second });
            from != to && components[from as usize] == components[to as usize]
        }
    }

    /// Builds the order that holds apart from the guarantee. `observed` are the pairs of reads in it.
    fn given_order(&self, calls: &[Call], guarantee: Guarantee, observed: &[CallPair]) -> Graph {
        let mut graph = self.known_order(calls);
        if guarantee.allows_same() {
            self.add_real_time(&mut graph, calls);
        }
        self.add_pairs(&mut graph, calls, [AccessKind::Reads; 2], observed);
        graph
    }

    fn check(&self, history: &History, calls: &[Call], guarantee: Guarantee) -> GuaranteeResult {
        let kinds = guarantee.access_kinds();
        let (observed, required) = if guarantee.allows_same() {
            (List::new(), session_pairs(calls, kinds))
        } else {
            let went_back = self.regression_test(calls);
            let is_after_read = kinds[0] == AccessKind::Reads;
            let required = session_pairs_except(calls, kinds, |one, other| {
                is_after_read && went_back(one, other)
            });
            let mut observed = session_pairs_except(calls, [AccessKind::Reads; 2], &went_back);
            observed.retain(|pair| !went_back(pair.first, pair.second));
            (observed, required)
        };
        let mut graph = self.given_order(calls, guarantee, &observed);
        self.add_pairs(&mut graph, calls, kinds, &required);
        let components = graph.components();
        let mut violation = required.iter().filter(|&&pair| {
            let (from, to) = self.edge(calls, guarantee.access_kinds(), pair);
            if from == to {
                !guarantee.allows_same()
            } else {
                components[from as usize] == components[to as usize]
            }
        });
        let first = violation.by_ref().min_by_key(|pair| calls[pair.second].end_rank());
        let proof = first.map(|&first| {
            let back = |graph: &Graph, pair: CallPair| {
                let (from, to) = self.edge(calls, kinds, pair);
                graph.shortest_path(to, from)
            };
            let cycle =
                self.pairs_on(calls, kinds, &back(&graph, first).unwrap_or_default(), &required);
            let cycle = || std::iter::once(first).chain(cycle.iter().copied());
            // The other pairs of a cycle may be legal. Name one that contradicts the given order,
            // or else the one that closed the cycle.
            let given = self.given_order(calls, guarantee, &observed);
            if let Some((pair, path)) = cycle().find_map(|pair| Some((pair, back(&given, pair)?))) {
                return self.cycle_proof(history, calls, (guarantee, pair), &path, &observed, &[]);
            }
            let pair = cycle().max_by_key(|pair| calls[pair.second].end_rank()).unwrap_or(first);
            let path = back(&graph, pair).unwrap_or_default();
            self.cycle_proof(history, calls, (guarantee, pair), &path, &observed, &required)
        });
        GuaranteeResult { pairs: required.len() as u64, violation: proof }
    }

    /// Returns the earliest of `pairs` for each edge of a path that has one.
    fn pairs_on(
        &self,
        calls: &[Call],
        kinds: [AccessKind; 2],
        path: &[u32],
        pairs: &[CallPair],
    ) -> Vec<CallPair> {
        let earliest = |step: &[u32]| {
            let on_edge =
                pairs.iter().filter(|it| self.edge(calls, kinds, **it) == (step[0], step[1]));
            on_edge.min_by_key(|pair| calls[pair.second].end_rank()).copied()
        };
        path.windows(2).filter_map(earliest).collect()
    }

    /// Adds real-time edges between writes through one auxiliary node per response. That node
    /// follows all completed writes and precedes all later invocations.
    fn add_real_time(&self, graph: &mut Graph, calls: &[Call]) {
        let mut events = List::new();
        for call in calls {
            if let Some(version) = AccessKind::Writes.version(call.action) {
                events.push((call.invoked.rank, false, version));
                events.extend(call.ended.map(|ended| (ended.rank, true, version)));
            }
        }
        events.sort_unstable();
        let mut latest = None;
        for (_, is_end, version) in events {
            let version = self.node(version);
            if is_end {
                let end = graph.add_node();
                graph.add_edge(version, end);
                if let Some(before) = latest {
                    graph.add_edge(before, end);
                }
                latest = Some(end);
            } else if let Some(end) = latest {
                graph.add_edge(end, version);
            }
        }
    }

    /// Builds a proof from the pair and the calls that order its second version before its first.
    fn cycle_proof(
        &self,
        history: &History,
        calls: &[Call],
        (guarantee, pair): (Guarantee, CallPair),
        reverse_path: &[u32],
        observed: &[CallPair],
        required: &[CallPair],
    ) -> Proof {
        let mut cited = vec![pair.first, pair.second];
        let is_version = |node: &&u32| (**node as usize) < self.values.len();
        let versions: Vec<u32> = reverse_path.iter().filter(is_version).copied().collect();
        for step in versions.windows(2) {
            let is_edge = |kinds: [AccessKind; 2], pair: &&CallPair| {
                self.edge(calls, kinds, **pair) == (step[0], step[1])
            };
            let by_observed = observed.iter().find(|pair| is_edge([AccessKind::Reads; 2], pair));
            let by_required = required.iter().find(|pair| is_edge(guarantee.access_kinds(), pair));
            if let Some(pair) = by_observed.or(by_required) {
                cited.extend([pair.first, pair.second]);
            }
        }
        let writes = |call: &Call, node: u32| {
            AccessKind::Writes.version(call.action).is_some_and(|value| self.node(value) == node)
        };
        for &version in &versions {
            cited.extend(calls.iter().position(|call| writes(call, version)));
        }
        let legal = if guarantee.allows_same() {
            guarantee.access_kinds()[0].version(calls[pair.first].action)
        } else {
            None
        };
        let legal = legal.map(|value| history.format_action(Action::Read(Observed::One(value))));
        build_proof(history, calls, guarantee, pair, cited, legal)
    }
}

/// Builds a proof from the given calls, with a message that describes the pair.
fn build_proof(
    history: &History,
    calls: &[Call],
    guarantee: Guarantee,
    pair: CallPair,
    mut cited: Vec<usize>,
    legal: Option<String>,
) -> Proof {
    order_by_number(&mut cited, |&call| calls[call].invoked.rank);
    cited.dedup();
    let [first, second] = [pair.first, pair.second].map(|call| calls[call]);
    let sentence = format!(
        "{} {}: `{}`, then `{}` on {}",
        history.whose.name(second.process),
        guarantee.violation_text(),
        history.format_action(first.action),
        history.format_action(second.action),
        key_name(history, second.key),
    );
    let calls = cited.into_iter().map(|call| calls[call]).collect();
    Proof { sentence, calls, context: Vec::new(), legal: legal.into_iter().collect() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{base::time::Time, checkers::history::calls::EventPosition};

    #[test]
    fn a_call_is_paired_only_with_its_latest_predecessor() {
        let mut history = History::default();
        let moment = |at: u64| EventPosition { rank: 0, event: at, at: Time::from_nanos(at) };
        for index in 0..4_u64 {
            let value = Value::number(index as i64).expect("the number fits in a `Value`");
            let action =
                if index < 3 { Action::Write(value) } else { Action::Read(Observed::One(value)) };
            let invoked = moment(10 * index);
            let ended = Some(moment(10 * index + 5));
            history.add(Call { process: 0, key: Value::NOTHING, action, invoked, ended });
        }
        history.rank();
        let pairs = session_pairs(&history.calls, [AccessKind::Writes, AccessKind::Reads]);
        let indexes: Vec<_> = pairs.iter().map(|pair| (pair.first, pair.second)).collect();
        assert_eq!(indexes, [(2, 3)], "earlier writes follow by transitivity");
    }
}
