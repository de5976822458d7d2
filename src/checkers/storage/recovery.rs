//! Checks crash recovery: a restarted node serves a log prefix with every write that clients
//! observed.
//!
//! ```text
//!   p1   logged 1 2 3 4 5   synced 3   acknowledged 1 2 3   read 2 ─╳ boot ── recovered u, holds …
//!
//!   prefix         the state equals changes 1..=u, and the log continues at u + 1
//!   acknowledged   u ≥ 3, and served       read   u ≥ 2, and served
//!   idempotent     a second recovery, with nothing logged since, gives the same state
//!   refusal        refuses(lsn) ⇒ lsn was synced, and the node serves nothing until it restarts
//! ```
//!
//! Sources: Mohan and others 1992 (ARIES); Gray & Reuter 1993, chapters 9 to 11. A node that
//! refuses to serve loses nothing silently, so its acknowledged writes are exempt. That restart
//! still exercises the properties, because any other reaction to the damage would violate them. This check
//! covers a node that recovers its own log; `failover.rs` covers takeover. A response that reaches
//! its client after the recovery counts like one before it.
//!
//! A log with transactions has other properties, which `recovery/transactions.rs` checks.
//!
//! Reading values back would miss lost writes to registers that were later overwritten.
//!
//! Limits: the `Holds` facts directly after `Recovered` are taken as the node's entire state,
//! unless it crashes at that instant. An absent register holds 0. See `lineage.rs` for further
//! limits.

use crate::checkers::{
    Verdict,
    prelude::*,
    support::{
        lineage::{AuthoritativeLog, LogEvent, LossCause, RecoveryInfo, WriteId, WriteStatus},
        verdicts::{ByNode, check_result, pluralize, signal_order},
        wording::witness,
    },
};
use crate::vocabulary::sentences::UNDO_LOG;
use std::sync::Arc;

// The other log checkers reuse these scans.
pub(in crate::checkers) mod recheck;
#[cfg(test)]
mod tests;
mod transactions;

const PREFIX: &str = "recovery.prefix";
const ACKNOWLEDGED: &str = "recovery.acknowledged";
const READ: &str = "recovery.read";
const IDEMPOTENT: &str = "recovery.idempotent";
const REFUSAL: &str = "recovery.refusal";
const ATOMIC: &str = "recovery.atomic";
/// The properties of a log without transactions.
const PROPERTIES: [&str; 5] = [PREFIX, ACKNOWLEDGED, READ, IDEMPOTENT, REFUSAL];
const ARIES: &str = "Mohan and others 1992, ARIES";

const MISPLACED_WRITE: &str = "a write was logged at a position that does not continue the log \
    (see recovery.prefix), so it is open whether a recovery has kept it";
const AMBIGUOUS_RESPONSE: &str = "a recovery has lost a write that a former primary had logged \
    too, and it is unknown which of the two nodes answered the client";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Recovery",
    properties: &[
        PropertyInfo {
            name: PREFIX,
            demands: "after a recovery a node serves the state of a prefix of its log, and \
                      continues the log from there",
            exercised_by: "recoveries of a non-empty log",
            source: ARIES,
        },
        PropertyInfo {
            name: ACKNOWLEDGED,
            demands: "a node that recovers its own log has every write that was acknowledged",
            exercised_by: "recoveries after a write was acknowledged",
            source: "Haerder & Reuter 1983, Principles of Transaction-Oriented Database Recovery",
        },
        PropertyInfo {
            name: READ,
            demands: "a node that recovers its own log has every write that a client has read",
            exercised_by: "recoveries after a read saw a write",
            source: "Gray & Reuter 1993, Transaction Processing, chapter 9",
        },
        PropertyInfo {
            name: IDEMPOTENT,
            demands: "a second recovery without new log records results in the same state",
            exercised_by: "second recoveries of a non-empty log",
            source: ARIES,
        },
        PropertyInfo {
            name: REFUSAL,
            demands: "a node refuses to serve only if synced data is corrupt, and then keeps \
                      refusing until it restarts; a torn write at the end of the log is truncated",
            exercised_by: "refusals to serve, and recoveries of a log with unsynced records",
            source: "Prabhakaran and others 2005, IRON File Systems",
        },
        PropertyInfo {
            name: ATOMIC,
            demands: "after a recovery each acknowledged transaction remains, each other one \
                      remains wholly or not at all, and none twice; no audit sees a part of one",
            exercised_by: "recoveries of a log with transactions, for which this property replaces \
                           `prefix`, `acknowledged` and `read`",
            source: ARIES,
        },
    ],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        Ok(match catalog.terms {
            UNDO_LOG => Box::new(transactions::TransactionRecovery::new(catalog)),
            _ => Box::new(Recovery::new(catalog)),
        })
    },
};

#[derive(Clone)]
struct Recovery {
    catalog: Arc<Catalog>,
    log: AuthoritativeLog,
    /// A recovery whose state is still being emitted.
    current: Option<RecoveredState>,
    /// The previous recovery, if nothing has been logged since.
    previous: Option<RecoveredState>,
    refused: ByNode<Option<Signal>>,
    /// The last synced LSN of each node's own log, regardless of failovers.
    synced_lsn: ByNode<u64>,
    /// The first violation of each property.
    violations: [Option<Witness>; 5],
    exercised: [u64; 5],
    /// Why it is unknown whether a recovery has lost a write of each property.
    doubts: [Option<&'static str>; 5],
}

/// The state that a node reported after a recovery.
#[derive(Clone)]
struct RecoveredState {
    node: NodeId,
    cause: LossCause,
    last_lsn: u64,
    signal: Signal,
    values: Table<u32, (i64, Signal)>,
    /// Whether the node emitted its entire state without being interrupted by a crash.
    is_complete: bool,
}

impl Checker for Recovery {
    fn reset(&mut self) {
        self.log.reset();
        (self.current, self.previous) = (None, None);
        self.refused.iter_mut().for_each(|refused| *refused = None);
        self.synced_lsn.iter_mut().for_each(|last_lsn| *last_lsn = 0);
        (self.violations, self.exercised) = (Default::default(), [0; 5]);
        self.doubts = [None; 5];
    }

    fn on_signal(&mut self, signal: &Signal) {
        match (signal.what, &mut self.current) {
            (SignalKind::Disturbed | SignalKind::Healed, _) => return,
            (SignalKind::Stated(node, Fact::Holds { key, value, .. }), Some(current))
                if current.node == node =>
            {
                if let Some((before, _)) = current.values.insert(key, (value, *signal))
                    && before != value
                {
                    let message = format!(
                        "{} recovered two values for key {key}: {before} and {value}",
                        self.catalog.node(node)
                    );
                    let cited = [current.signal, *signal];
                    self.record_violation(PREFIX, || witness(message, &cited));
                }
                return;
            }
            (SignalKind::Crashed(node), Some(current)) if current.node == node => {
                current.is_complete = current.signal.at != signal.at;
            }
            _ => {}
        }
        self.check_current();
        self.on_refusal(signal);
        match self.log.on_signal(signal) {
            LogEvent::Recovery(recovered) => self.on_recovered(&recovered, signal),
            LogEvent::Misplaced => self.on_misplaced_entry(signal),
            LogEvent::Acknowledged(id) => self.on_late_observation(ACKNOWLEDGED, id, signal),
            LogEvent::Read(id) => self.on_late_observation(READ, id, signal),
            LogEvent::LoggedByDeposed(_) | LogEvent::Irrelevant => {}
        }
        if matches!(signal.what, SignalKind::Stated(_, Fact::Logged { .. })) {
            self.previous = None;
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.check_current();
        let nouns = [
            ("recovery of a non-empty log", "recoveries of a non-empty log"),
            (
                "recovery that had to keep acknowledged writes",
                "recoveries that had to keep acknowledged writes",
            ),
            (
                "recovery that had to keep writes already read by clients",
                "recoveries that had to keep writes already read by clients",
            ),
            ("recovery repeated without new records", "recoveries repeated without new records"),
            (
                "restart with a corrupt log or unsynced records",
                "restarts with a corrupt log or unsynced records",
            ),
        ];
        let results = PROPERTIES.iter().zip(nouns).zip(&self.violations).zip(self.exercised);
        let results = results.map(|(((&name, (one, many)), violation), exercised)| {
            check_result(name, violation.clone(), exercised, pluralize(exercised, one, many))
        });
        let mut results: Vec<CheckResult> = results.collect();
        for (result, doubt) in results.iter_mut().zip(self.doubts) {
            if let Some(reason) = doubt
                && !matches!(result.verdict, Verdict::Violated(_))
            {
                result.verdict = Verdict::Unknown(reason.to_owned());
            }
        }
        results
    }

    fn premises(&self, property: &str) -> &'static [Premise] {
        premises(property)
    }

    fn configured_properties(&self) -> Option<&'static [PropertyInfo]> {
        Some(&ENTRY.properties[..PROPERTIES.len()])
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        recheck::recheck(property, witness, signals)
    }

    fn explorable(&self) -> &'static [&'static str] {
        &PROPERTIES
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        self.violations.iter().for_each(|violation| fold.word(u64::from(violation.is_some())));
        self.log.fold(fold);
        for state in [&self.current, &self.previous].into_iter().flatten() {
            fold.words([u64::from(state.node.0), state.last_lsn, u64::from(state.is_complete)]);
            fold.word(state.cause as u64);
            fold.word(state.values.len() as u64);
            for (key, (value, _)) in &state.values {
                fold.words([u64::from(*key), value.cast_unsigned()]);
            }
        }
        fold.words([self.current.is_some(), self.previous.is_some()].map(u64::from));
        for (node, refused) in self.refused.iter() {
            fold.words([u64::from(node.0), u64::from(refused.is_some())]);
        }
        for (node, last_lsn) in self.synced_lsn.iter() {
            fold.words([u64::from(node.0), self.log.synced(node).max(*last_lsn)]);
        }
    }

    fn broken(&mut self) -> Vec<&'static str> {
        let mut at_the_end = self.clone();
        at_the_end.check_current();
        let violation = PROPERTIES
            .iter()
            .zip(&at_the_end.violations)
            .filter(|(_, violation)| violation.is_some());
        violation.map(|(&name, _)| name).collect()
    }

    fn may_be_undecided(&self) -> bool {
        self.doubts.iter().any(Option::is_some)
    }
}

fn premises(property: &str) -> &'static [Premise] {
    match property {
        IDEMPOTENT => &[Premise::Restart, Premise::SecondRestart],
        _ => &[Premise::Restart],
    }
}

// Checking.

fn property_slot(property: &str) -> usize {
    PROPERTIES.iter().position(|name| *name == property).expect("a property of this check")
}

impl Recovery {
    fn new(catalog: &Arc<Catalog>) -> Self {
        Self {
            catalog: Arc::clone(catalog),
            log: AuthoritativeLog::default(),
            current: None,
            previous: None,
            refused: ByNode::default(),
            synced_lsn: ByNode::default(),
            violations: Default::default(),
            exercised: [0; 5],
            doubts: [None; 5],
        }
    }

    fn count_exercise(&mut self, property: &str, is_exercised: bool) {
        self.exercised[property_slot(property)] += u64::from(is_exercised);
    }

    /// Counts a restart at which the writes that clients have observed are at stake.
    fn count_observed_writes(&mut self) {
        let acked = self.log.any_write(|write| write.acked.is_some());
        self.count_exercise(ACKNOWLEDGED, acked);
        let read = self.log.any_write(|write| write.read.is_some());
        self.count_exercise(READ, read);
    }

    fn record_violation(&mut self, property: &str, witness: impl FnOnce() -> Witness) {
        self.violations[property_slot(property)].get_or_insert_with(witness);
    }

    fn on_recovered(&mut self, recovered: &RecoveryInfo, signal: &Signal) {
        let RecoveryInfo { node, last_lsn, cause, previous_length: length, synced, .. } =
            *recovered;
        let at = signal.at;
        let synced_lsn = self.synced_lsn.of(node);
        *synced_lsn = self.log.synced(node).max(*synced_lsn);
        self.count_exercise(PREFIX, length > 0);
        if last_lsn > length {
            let name = self.catalog.node(node);
            let message = format!(
                "{name} recovered up to record {last_lsn} at {at}, but the log ended at record {length}"
            );
            self.record_violation(PREFIX, || witness(message, &[*signal]));
        }
        if cause == LossCause::OwnRecovery {
            self.count_exercise(REFUSAL, length > synced);
            self.count_observed_writes();
            for (property, observed_at) in [(ACKNOWLEDGED, acked_at as ObservedAt), (READ, read_at)]
            {
                if let Some(lost) = self.log.earliest(&recovered.lost, observed_at) {
                    self.record_loss(property, lost);
                }
                if self.log.earliest(&recovered.undecided, observed_at).is_some() {
                    self.doubts[property_slot(property)] = Some(MISPLACED_WRITE);
                }
                if recovered.lost.iter().any(|id| self.is_ambiguous(property, *id)) {
                    self.doubts[property_slot(property)] = Some(AMBIGUOUS_RESPONSE);
                }
            }
        }
        let signal = *signal;
        let values = Table::new();
        self.current =
            Some(RecoveredState { node, cause, last_lsn, signal, values, is_complete: true });
    }

    /// Handles a client observing a write that is already lost. A write that was never logged is
    /// exempt, since it may still be logged.
    fn on_late_observation(&mut self, property: &str, id: WriteId, observed: &Signal) {
        let write = self.log.write(id).filter(|write| write.logged.is_some());
        let Some((LossCause::OwnRecovery, _)) = write.and_then(|write| write.lost) else { return };
        if self.is_ambiguous(property, id) {
            self.doubts[property_slot(property)] = Some(AMBIGUOUS_RESPONSE);
        } else {
            self.record_observed_loss(property, id, *observed);
        }
    }

    /// Returns whether the only observation of the write may stem from a former primary.
    fn is_ambiguous(&self, property: &str, id: WriteId) -> bool {
        self.log.write(id).is_some_and(|write| match property {
            READ => write.read.is_some() && write.read_origin.is_ambiguous,
            _ => write.acked.is_some() && write.ack_origin.is_ambiguous,
        })
    }

    fn record_loss(&mut self, property: &str, id: WriteId) {
        let observed_at = if property == READ { read_at } else { acked_at };
        if let Some(observed) = self.log.write(id).and_then(observed_at) {
            self.record_observed_loss(property, id, observed);
        }
    }

    fn on_misplaced_entry(&mut self, signal: &Signal) {
        let SignalKind::Stated(node, Fact::Logged { lsn, key, value }) = signal.what else {
            return;
        };
        let name = self.catalog.node(node).to_owned();
        let length = self.log.length();
        let at = signal.at;
        let message = match self.log.change(lsn) {
            Some(((old_key, old), _)) => format!(
                "{name} logged {value} for key {key} as record {lsn} at {at}, but that record already \
                 holds {old} for key {old_key}"
            ),
            None => format!(
                "{name} logged record {lsn} at {at}, leaving a gap: its log ended at record {length}"
            ),
        };
        self.record_violation(PREFIX, || witness(message, &[*signal]));
    }

    fn on_refusal(&mut self, signal: &Signal) {
        let (node, action) = match signal.what {
            SignalKind::Booted(node) => {
                *self.refused.of(node) = None;
                return;
            }
            SignalKind::Stated(node, Fact::Synced(last_lsn)) => {
                let synced_lsn = self.synced_lsn.of(node);
                *synced_lsn = last_lsn.max(*synced_lsn);
                return;
            }
            SignalKind::Stated(node, Fact::Refuses(lsn)) => {
                let name = self.catalog.node(node).to_owned();
                let synced = self.log.synced(node).max(*self.synced_lsn.of(node));
                self.count_exercise(REFUSAL, true);
                self.count_exercise(PREFIX, self.log.length() > 0);
                self.count_observed_writes();
                self.refused.of(node).get_or_insert(*signal);
                if lsn > synced {
                    let message = format!(
                        "{name} refused to serve at {} because it lacks record {lsn}, but it had \
                         synced only up to record {synced}, so it should have truncated the torn \
                         write",
                        signal.at
                    );
                    self.record_violation(REFUSAL, || witness(message, &[*signal]));
                }
                return;
            }
            SignalKind::Stated(node, Fact::Recovered(last_lsn)) => {
                let synced_lsn = self.synced_lsn.of(node);
                *synced_lsn = last_lsn.min(*synced_lsn);
                (node, "completed recovery")
            }
            SignalKind::Stated(node, Fact::Logged { .. }) => (node, "logged a write"),
            SignalKind::Stated(node, Fact::Applied(_)) => (node, "applied a change"),
            _ => return,
        };
        if let Some(refused) = *self.refused.of(node) {
            let name = self.catalog.node(node).to_owned();
            let since = refused.at;
            let at = signal.at;
            let message = format!(
                "{name} refused to serve at {since}, but {action} at {at} without a restart"
            );
            self.record_violation(REFUSAL, || witness(message, &[refused, *signal]));
        }
    }

    /// Checks the recovery in progress, once the node has reported all its recovered state.
    fn check_current(&mut self) {
        let Some(current) = self.current.take() else { return };
        let catalog = Arc::clone(&self.catalog);
        let name = catalog.node(current.node);
        let last_lsn = current.last_lsn;
        let at = current.signal.at;
        if let Some((description, mut cited)) = state_mismatch(&self.log, &current) {
            let message =
                format!("{name} recovered up to record {last_lsn} at {at}; {description}");
            cited.push(current.signal);
            self.record_violation(PREFIX, || witness(message, &cited));
            for (property, observed_at) in [(ACKNOWLEDGED, acked_at as ObservedAt), (READ, read_at)]
            {
                let unserved = unserved_write(&self.log, &current, observed_at)
                    .filter(|_| current.cause == LossCause::OwnRecovery);
                if let Some((description, cited)) = unserved {
                    let message = format!(
                        "{description}; {name} recovered up to record {last_lsn} at {at} without it"
                    );
                    self.record_violation(property, || witness(message, &cited));
                }
            }
        }
        if let Some(last) = self.previous.take().filter(|last| last.node == current.node) {
            self.count_exercise(IDEMPOTENT, last_lsn > 0 || last.last_lsn > 0);
            if let Some((description, mut cited)) = recovery_difference(&last, &current) {
                let since = last.signal.at;
                let message = format!(
                    "{name} recovered at {since} and again at {at}, with nothing logged in \
                     between, but {description}"
                );
                cited.extend([last.signal, current.signal]);
                self.record_violation(IDEMPOTENT, || witness(message, &cited));
            }
        }
        self.previous = Some(current);
    }

    // Witness construction.

    fn record_observed_loss(&mut self, property: &str, id: WriteId, observed: Signal) {
        let Some(write) = self.log.write(id).copied() else { return };
        let Some((_, recovered)) = write.lost else { return };
        let SignalKind::Stated(node, Fact::Recovered(last_lsn)) = recovered.what else { return };
        let node = self.catalog.node(node);
        let (key, value) = id;
        let observation = match property {
            READ => format!("a client read {value} from key {key} at {}", observed.at),
            _ => format!("the write of {value} to key {key} was acknowledged at {}", observed.at),
        };
        let log_status = match write.logged {
            Some((lsn, _)) => format!("the write was record {lsn}"),
            None => "the write was never logged".to_owned(),
        };
        let at = recovered.at;
        let message = format!(
            "{observation}; {node} recovered only up to record {last_lsn} at {at}, and {log_status}"
        );
        let cited = [observed, recovered].into_iter().chain(write.invoked);
        let cited: Vec<_> = cited.chain(write.logged.map(|(_, logged)| logged)).collect();
        self.record_violation(property, || witness(message, &cited));
    }
}

type ObservedAt = fn(&WriteStatus) -> Option<Signal>;

fn acked_at(write: &WriteStatus) -> Option<Signal> {
    write.acked.filter(|_| !write.ack_origin.is_ambiguous)
}

fn read_at(write: &WriteStatus) -> Option<Signal> {
    write.read.filter(|_| !write.read_origin.is_ambiguous)
}

/// Describes the first difference between the recovered state and the log's latest values.
fn state_mismatch(log: &AuthoritativeLog, state: &RecoveredState) -> Option<(String, Vec<Signal>)> {
    let expected = log.latest_values();
    for (key, (value, stored)) in &state.values {
        match expected.get(key) {
            Some((expected_value, _)) if expected_value == value => {}
            Some((expected_value, logged)) => {
                let description = format!(
                    "key {key} holds {value}, but its last logged value is {expected_value}"
                );
                return Some((description, vec![*stored, *logged]));
            }
            None => {
                let description =
                    format!("key {key} holds {value}, but the log has no write to it");
                return Some((description, vec![*stored]));
            }
        }
    }
    let mut missing =
        expected.iter().filter(|(key, (value, _))| *value != 0 && !state.values.contains_key(*key));
    let (key, (value, logged)) = missing.next().filter(|_| state.is_complete)?;
    let description = format!("key {key} is empty, but its last logged value is {value}");
    Some((description, vec![*logged]))
}

/// Describes the earliest client-observed write that is its key's latest in the log but is missing
/// from the recovered state.
fn unserved_write(
    log: &AuthoritativeLog,
    state: &RecoveredState,
    observed_at: ObservedAt,
) -> Option<(String, Vec<Signal>)> {
    let last = log.latest_values();
    let observed = last.iter().filter(|(key, (value, _))| match state.values.get(key) {
        Some((stored, _)) => stored != value,
        None => state.is_complete && *value != 0,
    });
    let observed = observed.filter_map(|(&key, &(value, logged))| {
        Some((observed_at(log.write((key, value))?)?, (key, value, logged)))
    });
    let (observed, (key, value, logged)) =
        observed.min_by_key(|(observed, _)| signal_order(observed))?;
    let description =
        format!("a response at {} confirmed the value {value} of key {key}", observed.at);
    Some((description, vec![observed, logged, state.signal]))
}

/// Describes the first difference between two consecutive recoveries.
fn recovery_difference(
    first: &RecoveredState,
    second: &RecoveredState,
) -> Option<(String, Vec<Signal>)> {
    if first.last_lsn != second.last_lsn {
        return Some((
            format!(
                "the log ended first at record {}, then at record {}",
                first.last_lsn, second.last_lsn
            ),
            Vec::new(),
        ));
    }
    for (key, (value, stored)) in &first.values {
        match second.values.get(key) {
            Some((other, now)) if other != value => {
                let description = format!("key {key} held {value}, then {other}");
                return Some((description, vec![*stored, *now]));
            }
            None if second.is_complete => {
                return Some((format!("key {key} held {value}, then no value"), vec![*stored]));
            }
            _ => {}
        }
    }
    let mut new = second.values.iter().filter(|(key, _)| !first.values.contains_key(*key));
    let (key, (value, now)) = new.next().filter(|_| first.is_complete)?;
    Some((format!("key {key} held no value, then {value}"), vec![*now]))
}
