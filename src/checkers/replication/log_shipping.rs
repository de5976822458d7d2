//! Checks log shipping: a follower applies changes in order, and only once the primary has synced
//! them.
//!
//! ```text
//!   p1   logged 1 2 3 ── synced 2 ──────── synced 3
//!   p2                     applied 1 2 ✓      applied 3 ✓      applied 3 before that: ✗
//!
//!   durable_first   applied(n, lsn) ⇒ the node that logged lsn had synced(≥ lsn) before
//!   order           applied(n, lsn) ⇒ n had last applied lsn - 1, and lsn had been logged
//! ```
//!
//! Source: Gray & Reuter 1993, section 12.6, on system pairs. A follower that exposes unsynced
//! changes may expose writes that the primary then loses. After a restart, a follower may resume
//! from any position it had applied and continue in order. After a takeover, a sync by the new
//! primary also suffices.
//!
//! Messages are not checked, because shipping a change early is harmless until it is applied.
//!
//! Limits: a change is identified by its LSN. Installing a snapshot without its changes counts as a
//! gap.

use crate::checkers::{
    prelude::*,
    storage::recovery::recheck,
    support::{
        evidence::{self, IndexedSignal, emitted_facts, ensure, node_of},
        lineage::{AuthoritativeLog, write_id},
        verdicts::{Violation, check_result, classified, pluralize},
        wording::witness,
    },
};
use std::sync::Arc;

const DURABLE_FIRST: &str = "shipping.durable_first";
const ORDER: &str = "shipping.order";
const SOURCE: &str = "Gray & Reuter 1993, Transaction Processing, section 12.6";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Shipping",
    properties: &[
        PropertyInfo {
            name: DURABLE_FIRST,
            demands: "a replica applies a log entry only after the primary has synced it to disk",
            exercised_by: "log entries that replicas applied",
            source: SOURCE,
        },
        PropertyInfo {
            name: ORDER,
            demands: "a replica applies log entries in order, without gaps",
            exercised_by: "log entries that replicas applied",
            source: SOURCE,
        },
    ],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        let catalog = Arc::clone(catalog);
        let authoritative = AuthoritativeLog::default();
        Ok(Box::new(LogShipping {
            catalog,
            log: authoritative,
            applied: 0,
            unsynced_apply: None,
            out_of_order_apply: None,
        }))
    },
};

#[derive(Clone)]
struct LogShipping {
    catalog: Arc<Catalog>,
    log: AuthoritativeLog,
    applied: u64,
    /// The first violation of each property.
    unsynced_apply: Option<Witness>,
    out_of_order_apply: Option<Violation>,
}

impl Checker for LogShipping {
    fn reset(&mut self) {
        self.log.reset();
        (self.applied, self.unsynced_apply, self.out_of_order_apply) = (0, None, None);
    }

    fn on_signal(&mut self, signal: &Signal) {
        if let SignalKind::Stated(node, Fact::Applied(lsn)) = signal.what {
            self.on_applied(node, lsn, signal);
        }
        self.log.on_signal(signal);
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let note = pluralize(self.applied, "log entry", "log entries") + " applied by replicas";
        vec![
            check_result(DURABLE_FIRST, self.unsynced_apply.clone(), self.applied, note.clone()),
            classified(self.out_of_order_apply.clone(), |witness| {
                check_result(ORDER, witness, self.applied, note)
            }),
        ]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        evidence::verify_any_match(witness, signals, |cited| match property {
            DURABLE_FIRST => verify_unsynced_apply(cited, signals),
            ORDER => verify_out_of_order_apply(cited, signals),
            _ => evidence::no_such_property(property),
        })
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[DURABLE_FIRST, ORDER]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        fold.words(
            [self.unsynced_apply.is_some(), self.out_of_order_apply.is_some()].map(u64::from),
        );
        self.log.fold(fold);
    }

    fn broken(&mut self) -> Vec<&'static str> {
        let unsynced_apply = self.unsynced_apply.iter().map(|_| DURABLE_FIRST);
        unsynced_apply.chain(self.out_of_order_apply.iter().map(|_| ORDER)).collect()
    }
}

// Checking.

impl LogShipping {
    fn on_applied(&mut self, node: NodeId, lsn: u64, signal: &Signal) {
        let logged = self.log.change(lsn).map(|(_, logged)| *logged);
        let origin = logged.and_then(|logged| node_of(&logged.what));
        if origin == Some(node) {
            return;
        }
        self.applied += 1;
        let name = self.catalog.node(node);
        let at = signal.at;
        let Some((logged, origin)) = logged.zip(origin) else {
            let message =
                format!("{name} applied record {lsn} at {at}, but the primary's log lacks it");
            self.out_of_order_apply
                .get_or_insert_with(|| ("never logged", witness(message, &[*signal])));
            return;
        };
        if !self.log.is_next(node, lsn) {
            let last = self.log.position(node);
            let message = if lsn == last {
                format!("{name} applied record {lsn} a second time at {at}")
            } else {
                format!(
                    "{name} applied record {lsn} out of order at {at}, directly after record {last}"
                )
            };
            self.out_of_order_apply
                .get_or_insert_with(|| ("out of order", witness(message, &[*signal])));
        }
        let sources = [Some(origin), self.log.primary()].into_iter().flatten();
        let mut sources = sources.filter(|&source| source != node);
        if !sources.any(|source| self.log.synced(source) >= lsn) {
            let message = format!(
                "{name} applied record {lsn} at {at}, but {}, which logged it at {}, had synced only \
                 up to record {}",
                self.catalog.node(origin),
                logged.at,
                self.log.synced(origin)
            );
            self.unsynced_apply.get_or_insert_with(|| witness(message, &[logged, *signal]));
        }
    }
}

// Witness recheck.

fn cited_apply(cited: &[IndexedSignal]) -> Result<(usize, NodeId, u64), String> {
    let applied = cited.iter().find_map(|&(at, signal)| match signal.what {
        SignalKind::Stated(node, Fact::Applied(lsn)) => Some((at, node, lsn)),
        _ => None,
    });
    applied.ok_or_else(|| "no applied change is cited".to_owned())
}

fn verify_unsynced_apply(cited: &[IndexedSignal], signals: &[Signal]) -> Result<(), String> {
    let (at, node, lsn) = cited_apply(cited)?;
    let LogHistory { entries, primary, signals: before } = log_history(&signals[..at]);
    let logged = entry_at(&entries, lsn).filter(|entry| cited.iter().any(|(_, it)| it == *entry));
    let Some(origin) = logged.and_then(|logged| node_of(&logged.what)) else {
        return Err("its entry in the log is not cited".to_owned());
    };
    ensure(cited.len() == 2 && origin != node, "a node may apply what it logged")?;
    let mut sources =
        [Some(origin), primary.filter(|&primary| primary != node)].into_iter().flatten();
    ensure(!sources.any(|source| recheck::had_synced(&before, source, lsn)), "it was synced")
}

/// The primary's log, reconstructed across failovers from a prefix of the run.
struct LogHistory {
    /// The `Logged` event of each change.
    entries: Vec<Signal>,
    primary: Option<NodeId>,
    /// The checker events, without recoveries of stale leaders. Each recovery carries the length of
    /// the log prefix that it preserved, and an entry that never entered the log has LSN 0.
    signals: Vec<Signal>,
}

fn log_history(all: &[Signal]) -> LogHistory {
    let mut entries = Vec::new();
    let mut primary = None;
    let mut signals = Vec::new();
    for (at, &signal) in all.iter().enumerate() {
        match signal.what {
            SignalKind::Stated(node, Fact::Logged { lsn, key, value }) => {
                let joins = *primary.get_or_insert(node) == node && lsn == entries.len() as u64 + 1;
                entries.extend(joins.then_some(signal));
                let fact = Fact::Logged { lsn: if joins { lsn } else { 0 }, key, value };
                signals.push(Signal { what: SignalKind::Stated(node, fact), ..signal });
            }
            SignalKind::Stated(node, Fact::Recovered(_)) if recheck::is_outdated(all, at, node) => {
            }
            SignalKind::Stated(node, Fact::Recovered(last_lsn)) => {
                let (log, new_primary) = recheck::rebuild_log(&all[..=at]);
                let both = entries.iter().zip(&log);
                let kept = both.take_while(|(entry, id)| write_id(entry) == Some(**id)).count();
                entries.truncate(kept);
                let latest = |id| all[..at].iter().rfind(|it| write_id(it) == Some(id)).copied();
                entries.extend(log[kept..].iter().copied().filter_map(latest));
                primary = new_primary;
                let has_term = recheck::announced_term(&all[..at], node).is_some();
                let fact = Fact::Recovered(if has_term { kept as u64 } else { last_lsn });
                signals.push(Signal { what: SignalKind::Stated(node, fact), ..signal });
            }
            _ => signals.push(signal),
        }
    }
    LogHistory { entries, primary, signals }
}

fn entry_at(entries: &[Signal], lsn: u64) -> Option<&Signal> {
    entries.get((lsn as usize).checked_sub(1)?)
}

fn verify_out_of_order_apply(cited: &[IndexedSignal], signals: &[Signal]) -> Result<(), String> {
    let (at, node, lsn) = cited_apply(cited)?;
    ensure(cited.len() == 1, "something else is cited")?;
    let LogHistory { entries, signals: before, .. } = log_history(&signals[..at]);
    let Some(logged) = entry_at(&entries, lsn) else { return Ok(()) };
    ensure(node_of(&logged.what) != Some(node), "a node may apply what it logged")?;
    let mut last = 0;
    let mut furthest = 0;
    for (_, by, fact) in emitted_facts(&before) {
        match fact {
            Fact::Logged { lsn: lsn @ 1.., .. } if by == node => {
                furthest = furthest.max(lsn);
                last = furthest;
            }
            Fact::Recovered(last_lsn) => {
                furthest = if by == node { last_lsn } else { furthest.min(last_lsn) };
                last = if by == node { last_lsn } else { last.min(last_lsn) };
            }
            Fact::Applied(lsn) if by == node => (last, furthest) = (lsn, furthest.max(lsn)),
            _ => {}
        }
    }
    let is_next = lsn == last + 1 || recheck::is_from_disk(&before, node) && lsn <= furthest + 1;
    ensure(!is_next, "it is the next one")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::{log::*, *};

    #[test]
    fn a_change_is_applied_on_a_replica_only_after_it_is_synced() {
        let trace =
            |last_lsn| [logged(P1, 1, 7), logged(P1, 2, 8), synced(P1, last_lsn), applied(P2, 1)];
        legal(DURABLE_FIRST, &trace(1));
        legal(DURABLE_FIRST, &trace(2));
        let message = illegal(DURABLE_FIRST, &trace(0));
        let expected = "p2 applied record 1 at 3ms, but p1, which logged it at 0s, had synced only up to record 0";
        assert_eq!(message, expected);
        untested(DURABLE_FIRST, &trace(1)[..3]);
        untested(DURABLE_FIRST, &[logged(P1, 1, 7), applied(P1, 1)]);
    }

    #[test]
    fn truncated_entries_must_be_synced_again() {
        let trace = |last| {
            let before = [logged(P1, 1, 7), synced(P1, 1), crash(P1), boot(P1), recovered(P1, 0)];
            [&before[..], &[logged(P1, 1, 8), last, applied(P2, 1)]].concat()
        };
        legal(DURABLE_FIRST, &trace(synced(P1, 1)));
        illegal(DURABLE_FIRST, &trace(DISTURBED));
    }

    #[test]
    fn entries_recovered_from_disk_are_synced() {
        let trace = |turn| [logged(P1, 1, 7), turn, boot(P1), recovered(P1, 1), applied(P2, 1)];
        legal(DURABLE_FIRST, &trace(crash(P1)));
        illegal(DURABLE_FIRST, &[logged(P1, 1, 7), recovered(P1, 1), applied(P2, 1)]);
    }

    #[test]
    fn sync_by_the_new_primary_suffices() {
        let trace = |by| {
            [logged(P1, 1, 7), synced(by, 1), crash(P1), recovered(P2, 1), boot(P1), applied(C, 1)]
        };
        legal(DURABLE_FIRST, &trace(P2));
        legal(DURABLE_FIRST, &trace(P1));
        illegal(DURABLE_FIRST, &trace(C));
    }

    #[test]
    fn changes_are_applied_in_order_and_without_gaps() {
        let log = [logged(P1, 1, 7), logged(P1, 2, 8), logged(P1, 3, 9), synced(P1, 3)];
        let trace = |then: &[SignalKind]| [&log[..], then].concat();
        legal(ORDER, &trace(&[applied(P2, 1), applied(P2, 2), applied(C, 1), applied(P2, 3)]));
        let message = illegal(ORDER, &trace(&[applied(P2, 1), applied(P2, 3)]));
        assert_eq!(message, "p2 applied record 3 out of order at 5ms, directly after record 1");
        let message = illegal(ORDER, &trace(&[applied(P2, 1), applied(P2, 1)]));
        assert_eq!(message, "p2 applied record 1 a second time at 5ms");
        let message = illegal(ORDER, &trace(&[applied(P2, 2)]));
        assert!(message.ends_with("directly after record 0"), "{message}");
        let message = illegal(ORDER, &[logged(P1, 1, 7), synced(P1, 1), applied(P2, 2)]);
        assert!(message.ends_with("the primary's log lacks it"), "{message}");
        untested(ORDER, &log);
    }

    #[test]
    fn after_a_boot_changes_may_be_reapplied_from_any_position() {
        let log = [logged(P1, 1, 7), logged(P1, 2, 8), logged(P1, 3, 9), synced(P1, 3)];
        let seen = [applied(P2, 1), applied(P2, 2), crash(P2), boot(P2)];
        let trace = |then: &[SignalKind]| [&log[..], &seen, then].concat();
        legal(ORDER, &trace(&[applied(P2, 1), DISTURBED, HEALED]));
        legal(ORDER, &trace(&[applied(P2, 2), applied(P2, 3)]));
        legal(ORDER, &trace(&[applied(P2, 3)]));
        legal(ORDER, &trace(&[applied(P2, 1), applied(P2, 2), applied(P2, 3)]));
        illegal(ORDER, &trace(&[applied(P2, 1), applied(P2, 3)]));
        let again = [applied(P2, 1), crash(P2), boot(P2), applied(P2, 3)];
        legal(ORDER, &trace(&again));
        illegal(
            ORDER,
            &[&log[..], &[applied(P2, 1), crash(P2), boot(P2), applied(P2, 3)]].concat(),
        );
    }

    #[test]
    fn a_witness_that_cites_the_logging_of_another_change_is_rejected() {
        let signals = to_signals(&[logged(P1, 1, 7), logged(P1, 2, 8), applied(P2, 1)]);
        let case = CheckCase::of("Shipping");
        case.expect_verdict(DURABLE_FIRST, &signals, "violated");
        case.assert_rejects(DURABLE_FIRST, &signals, &[1, 2]);
    }

    #[test]
    fn deposed_primary_resumes_at_the_end_of_its_log() {
        let trace = |length: u64| {
            let succeeded = [logged(P1, 1, 7), synced(P1, 1), recovered(P2, 1)];
            let more: Vec<SignalKind> =
                (2..=length).map(|lsn| logged(P2, lsn, 6 + lsn as i64)).collect();
            [&succeeded[..], &more, &[synced(P2, length), applied(P1, length)]].concat()
        };
        legal(ORDER, &trace(2));
        illegal(ORDER, &trace(3));
    }

    #[test]
    fn other_nodes_do_not_advance_a_follower() {
        let log = [logged(P1, 1, 7), logged(P1, 2, 8), synced(P1, 2)];
        let booted = [crash(P2), boot(P2)];
        let behind = [applied(P2, 1), applied(P2, 2), booted[0], booted[1], applied(P2, 1)];
        let more = [logged(P1, 3, 9), synced(P1, 3), applied(P2, 3)];
        illegal(ORDER, &[&log[..], &behind, &more].concat());
        let trace = |has| {
            let log = [&log[..], &[logged(P1, 3, 9), synced(P1, 3)]].concat();
            let copied: Vec<SignalKind> = (1..=has).map(|lsn| applied(P2, lsn)).collect();
            [&log[..], &copied, &[recovered(C, 3)], &booted, &[applied(P2, 3)]].concat()
        };
        legal(ORDER, &trace(2));
        illegal(ORDER, &trace(1));
    }
}
