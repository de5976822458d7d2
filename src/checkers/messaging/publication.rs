//! Checks event publication: consumers receive exactly the committed events, once each and in
//! commit order.
//!
//! ```text
//!   database    commits(e, number) ──▶ ──╳ ──▶ (again)         lost, if e never takes effect
//!   broker                    publishes(e) ── publishes(e)     phantom, if e is not committed
//!   receiver                            took_effect(e)         twice? out of order?
//!
//!   no loss        at rest, known commits(e) ⇒ known took_effect(e)
//!   no phantom     at rest, ever publishes(e) ⇒ known commits(e)
//!   order          the first effects of a key's events have increasing commit numbers
//!   exactly once   Σ over all nodes and times of emitted took_effect(e)  ≤  1
//!                  commits(e, number) while any node knows commits(e, other)  ⇒  number = other
//! ```
//!
//! Sources: Gray & Reuter 1993, section 10.2, for queues inside and alongside a database;
//! Richardson 2018, section 3.3, for the outbox. The reference is *commit* order. Sequence numbers
//! allocated before commit can be ordered differently, and sorting by them would hide exactly that
//! bug.
//!
//! A commit lost in a crash does not count, so its published event is a phantom. Publishing before
//! committing is allowed if the event is eventually committed, because that order is harmful only
//! if a crash intervenes. A node that is down for good has lost its effects. Its commits need not be
//! delivered, and are no phantoms if they were.
//!
//! A client retry may commit the same event twice. This violates exactly-once but not ordering: the
//! event keeps the position of its first commit.
//!
//! *At rest* means that both the event and the end of faults precede the end of the run by at least
//! `within`. Without this bound any sufficiently short run would show a loss, and the shrinker
//! would converge on such a run.
//!
//! Limits: an event that never takes effect is reported as lost, not as out of order. A node that
//! truncates its log must emit the facts that remain valid again.

use crate::{
    base::table::DenseMap,
    checkers::{
        prelude::*,
        support::{
            deadline::{Deadline, applied_event, committed_event, node_fact, with_deadlines},
            evidence::{self, resolve_citations},
            verdicts::{
                ByNode, Violation, check_result, classified, liveness_result, pluralize,
                signal_order,
            },
            wording::witness,
        },
    },
};
use serde::Deserialize;
use std::sync::Arc;

mod recheck;
#[cfg(test)]
mod tests;

const NO_LOSS: &str = "publication.no_loss";
const NO_PHANTOM: &str = "publication.no_phantom";
const ORDER: &str = "publication.order";
const EXACTLY_ONCE: &str = "publication.exactly_once";

const SOURCE: &str = "Gray & Reuter 1993, Transaction Processing, section 10.2; Richardson 2018, \
                      Microservices Patterns, section 3.3";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Publication",
    properties: &[
        PropertyInfo {
            name: NO_LOSS,
            demands: "every committed event is published and takes effect, at most `within` \
                      after its commit and after the end of faults",
            exercised_by: "events committed at least `within` before the end, if faults ended",
            source: SOURCE,
        },
        PropertyInfo {
            name: NO_PHANTOM,
            demands: "every published event is committed, at most `within` after its publication \
                      and after the end of faults",
            exercised_by: "events published at least `within` before the end, if faults ended",
            source: SOURCE,
        },
        PropertyInfo {
            name: ORDER,
            demands: "events with the same key take effect in commit order, ignoring duplicates",
            exercised_by: "events that took effect after another event with the same key",
            source: SOURCE,
        },
        PropertyInfo {
            name: EXACTLY_ONCE,
            demands: "no event is committed twice or takes effect twice",
            exercised_by: "events that took effect",
            source: SOURCE,
        },
    ],
    build: |text, named, catalog| {
        with_deadlines(DEADLINES, text, named, || {
            let Settings { within } = named.decode(text)?;
            Ok(Box::new(Publication::new(catalog, within)))
        })
    },
};

const DEADLINES: &[Deadline] = &[
    Deadline { property: NO_LOSS, starts: committed_event, ends: applied_event },
    Deadline {
        property: NO_PHANTOM,
        starts: |signal| {
            let (_, Fact::Publishes { event, .. }) = node_fact(signal)? else { return None };
            Some((0, event))
        },
        ends: committed_event,
    },
];

crate::settings! {
    /// The check's settings.
    #[derive(Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct Settings {
        /// The time allowed, after faults have ended, for a committed event to be processed by its
        /// consumer and for a published event to be committed. If set, it is a deadline. The
/// default only exempts events near the end of the run.
        within: Duration,
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self { within: Duration::from_millis(500) }
    }
}

#[derive(Clone)]
struct Publication {
    catalog: Arc<Catalog>,
    within: Duration,
    faults: FaultStatus,
    /// Events after this time are still within the grace period. Set when the run ends.
    cutoff: Time,
    nodes: ByNode<NodeEvents>,
    /// For each event ever committed, its first commit that no crash has lost, or its last commit
    /// if all were lost.
    commits: DenseMap<u64, Commit>,
    /// The first append of each event to a broker's log.
    published: DenseMap<u64, Signal>,
    /// The `Signal` at which a consumer first processed each event.
    effects: DenseMap<u64, Signal>,
    /// The events in the order in which consumers first processed them.
    effect_order: Vec<u64>,
    /// The first event that was processed twice, with both `Signal`s.
    duplicate_effect: Option<(u64, Signal, Signal)>,
    /// The first event that was committed again while an earlier commit still existed.
    recommitted: Option<(u64, Commit, Commit)>,
}

/// The events that one node has committed or processed, according to its current log.
#[derive(Clone, Default)]
struct NodeEvents {
    down: bool,
    commits: DenseMap<u64, Commit>,
    effects: DenseMap<u64, ()>,
}

#[derive(Clone, Copy)]
struct Commit {
    number: u64,
    key: u32,
    signal: Signal,
}

/// Two events of one key that were first processed in the opposite of their commit order.
struct Inversion {
    early: (u64, Commit, Signal),
    late: (u64, Commit, Signal),
}

impl Checker for Publication {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        self.cutoff = Time::ZERO;
        self.nodes.iter_mut().for_each(NodeEvents::reset);
        self.commits.clear();
        self.published.clear();
        self.effects.clear();
        self.effect_order.clear();
        (self.duplicate_effect, self.recommitted) = (None, None);
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        match signal.what {
            SignalKind::Stated(node, fact) => {
                self.apply_fact(fact, signal);
                self.nodes.of(node).apply_fact(fact, signal);
            }
            SignalKind::Replayed(node, fact) => self.nodes.of(node).apply_fact(fact, signal),
            SignalKind::Crashed(node) => self.nodes.of(node).down = true,
            SignalKind::Booted(node) => self.nodes.of(node).reset(),
            SignalKind::Invoked(..)
            | SignalKind::Ended(..)
            | SignalKind::Disturbed
            | SignalKind::Healed => {}
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.cutoff = finish.end.end.saturating_sub(self.within);
        vec![self.no_loss(finish), self.no_phantom(finish), self.order(), self.exactly_once()]
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[NO_LOSS, NO_PHANTOM]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let cited = resolve_citations(witness, signals)?;
        match property {
            NO_LOSS => recheck::verify_loss(&cited, signals, self.cutoff),
            NO_PHANTOM => recheck::verify_phantom(&cited, signals, self.cutoff),
            ORDER => recheck::verify_inversion(&cited, signals),
            EXACTLY_ONCE => recheck::verify_duplicate(&cited, signals),
            _ => evidence::no_such_property(property),
        }
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[ORDER, EXACTLY_ONCE]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        let has_duplicate = self.duplicate_effect.is_some() || self.recommitted.is_some();
        fold.words([u64::from(has_duplicate), self.commits.len() as u64]);
        for (&event, commit) in self.commits.iter() {
            let lost = u64::from(!self.is_committed(event));
            fold.words([event, commit.number, lost << 32 | u64::from(commit.key)]);
        }
        self.effect_order.iter().for_each(|event| fold.word(*event));
    }

    fn broken(&mut self) -> Vec<&'static str> {
        let inverted = self.inversion().map(|_| ORDER);
        let has_duplicate = self.duplicate_effect.is_some() || self.recommitted.is_some();
        inverted.into_iter().chain(has_duplicate.then_some(EXACTLY_ONCE)).collect()
    }
}

// State tracking.

impl NodeEvents {
    fn reset(&mut self) {
        self.down = false;
        self.commits.clear();
        self.effects.clear();
    }

    fn apply_fact(&mut self, fact: Fact, signal: &Signal) {
        match fact {
            Fact::Commits { number, key, event } => {
                let commit = Commit { number, key, signal: *signal };
                if self.commits.get(&event).is_none_or(|recorded| recorded.number == number) {
                    self.commits.insert(event, commit);
                }
            }
            Fact::TookEffect(event) => self.effects.insert(event, ()),
            _ => {}
        }
    }
}

impl Publication {
    fn new(catalog: &Arc<Catalog>, within: Duration) -> Self {
        Self {
            catalog: Arc::clone(catalog),
            within,
            faults: FaultStatus::default(),
            cutoff: Time::ZERO,
            nodes: ByNode::default(),
            commits: DenseMap::new(),
            published: DenseMap::new(),
            effects: DenseMap::new(),
            effect_order: Vec::new(),
            duplicate_effect: None,
            recommitted: None,
        }
    }

    fn is_committed(&self, event: u64) -> bool {
        self.nodes.iter().any(|(_, recorded)| recorded.commits.contains_key(&event))
    }

    fn on_commit(&mut self, event: u64, commit: Commit) {
        match self.commits.get(&event) {
            Some(first) if first.number != commit.number && self.is_committed(event) => {
                self.recommitted = self.recommitted.or(Some((event, *first, commit)));
            }
            _ => self.commits.insert(event, commit),
        }
    }

    /// Records a newly emitted fact in the run-wide history, which crashes do not erase.
    fn apply_fact(&mut self, fact: Fact, signal: &Signal) {
        match fact {
            Fact::Commits { number, key, event } => {
                self.on_commit(event, Commit { number, key, signal: *signal });
            }
            Fact::Publishes { event, .. } => {
                self.published.or_insert_with(event, || *signal);
            }
            Fact::TookEffect(event) => self.on_effect(event, signal),
            _ => {}
        }
    }

    fn on_effect(&mut self, event: u64, signal: &Signal) {
        match self.effects.get(&event) {
            None => {
                self.effects.insert(event, *signal);
                self.effect_order.push(event);
            }
            Some(first) if self.duplicate_effect.is_none() => {
                self.duplicate_effect = Some((event, *first, *signal));
            }
            Some(_) => {}
        }
    }
}

// Checking.

impl Publication {
    /// Returns whether the checker event's grace period has expired.
    fn is_due(&self, signal: &Signal) -> bool {
        signal.at <= self.cutoff
            && self.faults.healed().is_none_or(|healed| healed.at <= self.cutoff)
    }

    fn no_loss(&self, finish: &EndOfRun<'_>) -> CheckResult {
        let live = || self.nodes.iter().filter(|(_, recorded)| !recorded.down);
        let all = || live().flat_map(|(_, recorded)| recorded.commits.iter());
        let commits = || all().filter(|(_, commit)| self.is_due(&commit.signal));
        let is_final = self.faults.are_crashes_final();
        let surviving = || self.nodes.iter().filter(|(_, at)| !(at.down && is_final));
        let took_effect = |event: &u64| surviving().any(|(_, at)| at.effects.contains_key(event));
        let lost = commits().filter(|(event, _)| !took_effect(event));
        let first = lost.min_by_key(|(_, commit)| signal_order(&commit.signal));
        let violation = first.map(|(&event, commit)| self.loss_witness(event, commit));
        let exercised = commits().count() as u64;
        let note = pluralize(exercised, "event", "events") + " committed";
        classified(violation, |witness| {
            liveness_result(NO_LOSS, (&self.faults, finish), witness, (exercised, note))
        })
    }

    fn no_phantom(&self, finish: &EndOfRun<'_>) -> CheckResult {
        let is_committed = |event: &u64| {
            self.nodes.iter().any(|(_, recorded)| recorded.commits.contains_key(event))
        };
        let published = || self.published.iter().filter(|(_, signal)| self.is_due(signal));
        let phantoms = published().filter(|(event, _)| !is_committed(event));
        let first = phantoms.min_by_key(|(_, signal)| signal_order(signal));
        let violation = first.map(|(&event, signal)| self.phantom_witness(event, signal));
        let exercised = published().count() as u64;
        let note = pluralize(exercised, "event", "events") + " published";
        classified(violation, |witness| {
            liveness_result(NO_PHANTOM, (&self.faults, finish), witness, (exercised, note))
        })
    }

    fn order(&self) -> CheckResult {
        let violation = self.inversion().map(|inversion| self.inversion_witness(&inversion));
        let mut keys: Table<u32, ()> = Table::new();
        let recorded = self.effect_order.iter().filter_map(|event| self.commits.get(event));
        let successors = recorded.filter(|commit| keys.insert(commit.key, ()).is_some());
        let exercised = successors.count() as u64;
        let note =
            pluralize(exercised, "event", "events") + " applied after another of the same key";
        check_result(ORDER, violation, exercised, note)
    }

    fn exactly_once(&self) -> CheckResult {
        let violation = self.duplicate_effect.map(|(event, one, other)| {
            let first = self.node_name(&one);
            let again = self.node_name(&other);
            let message = format!(
                "event {event} took effect twice: on {first} at {} and on {again} at {}",
                one.at, other.at
            );
            ("applied twice", witness(message, &[one, other]))
        });
        let recommitted = || {
            self.recommitted.map(|(event, first, again)| {
                let message = format!(
                    "{} committed event {event} twice: in commit {} at {} and in commit {} at {}",
                    self.node_name(&first.signal),
                    first.number,
                    first.signal.at,
                    again.number,
                    again.signal.at
                );
                ("committed twice", witness(message, &[first.signal, again.signal]))
            })
        };
        let violation = violation.or_else(recommitted);
        let exercised = self.effects.len() as u64;
        let note = pluralize(exercised, "event", "events") + " applied";
        classified(violation, |witness| check_result(EXACTLY_ONCE, witness, exercised, note))
    }

    /// Finds the first event that was processed after a later-committed event of the same key.
    fn inversion(&self) -> Option<Inversion> {
        let mut latest: Table<u32, (u64, Commit, Signal)> = Table::new();
        for event in &self.effect_order {
            let (Some(&commit), Some(&effect)) = (self.commits.get(event), self.effects.get(event))
            else {
                continue; // Never committed; `no_phantom` reports that.
            };
            let late = (*event, commit, effect);
            match latest.get(&commit.key) {
                Some(&early) if early.1.number > commit.number => {
                    return Some(Inversion { early, late });
                }
                _ => _ = latest.insert(commit.key, late),
            }
        }
        None
    }

    // Witness construction.

    fn loss_witness(&self, event: u64, commit: &Commit) -> Violation {
        let Commit { number, key, signal } = *commit;
        let is_replay = matches!(signal.what, SignalKind::Replayed(..));
        let when = if is_replay { "before its restart at" } else { "at" };
        let committed = format!(
            "{} committed event {event} (key {key}, commit {number}) {when} {}",
            self.node_name(&signal),
            signal.at
        );
        match self.published.get(&event) {
            None => (
                "not published",
                witness(format!("{committed}, but it was never published"), &[signal]),
            ),
            Some(published) => {
                let message = format!(
                    "{committed}; it was published at {} but never took effect",
                    published.at
                );
                ("not applied", witness(message, &[signal, *published]))
            }
        }
    }

    fn phantom_witness(&self, event: u64, published: &Signal) -> Violation {
        let at =
            format!("{} published event {event} at {}", self.node_name(published), published.at);
        match self.commits.get(&event) {
            None => (
                "never committed",
                witness(format!("{at}, but it was never committed"), &[*published]),
            ),
            Some(Commit { signal, .. }) => {
                let message = format!("{at}, but its commit at {} was lost in a crash", signal.at);
                ("commit lost", witness(message, &[*published, *signal]))
            }
        }
    }

    fn inversion_witness(&self, Inversion { early, late }: &Inversion) -> Witness {
        let describe = |(event, commit, effect): &(u64, Commit, Signal)| {
            format!("event {event} (commit {}) at {}", commit.number, effect.at)
        };
        let node = self.node_name(&early.2);
        let key = early.1.key;
        let message = format!(
            "{node} applied the events of key {key} out of commit order: {}, then {}",
            describe(early),
            describe(late)
        );
        witness(message, &[early.1.signal, early.2, late.1.signal, late.2])
    }

    fn node_name(&self, signal: &Signal) -> &str {
        evidence::node_name(&self.catalog, signal)
    }
}
