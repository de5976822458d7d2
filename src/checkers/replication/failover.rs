//! Checks failover: the new primary has every write that the replication mode guarantees.
//!
//! ```text
//!   p1   logged 1 2 3 4 5 6   acknowledged 1 … 5 ─╳
//!   p2   applied 1 2 3                               recovered 3: 2 acknowledged writes lost, lag 3
//!
//!   synchronous    acknowledged ⇒ p2 has it                 ✗
//!   asynchronous   applied or confirmed by p2 ⇒ p2 has it   ✓
//! ```
//!
//! Source: Gray & Reuter 1993, section 12.6, on *1-safe* and *2-safe* system pairs. Asynchronous
//! replication may lose the replication lag, which is reported, but no more. Writes that the old
//! primary logs and acknowledges after the takeover also count as lost. `recovery.rs` covers a node
//! that recovers its own log.
//!
//! A single property for both modes would not detect a scenario that uses the wrong mode.
//!
//! Limits: see `lineage.rs`. The check does not require that a takeover happens.

use crate::checkers::{
    prelude::*,
    storage::recovery::recheck,
    support::{
        evidence::{self, IndexedSignal, emitted_facts, ensure, resolve_citations},
        lineage::{AuthoritativeLog, LogEvent, LossCause, RecoveryInfo, WriteId},
        verdicts::{check_result, pluralize},
        wording::witness,
    },
};
use std::sync::Arc;

const ACKNOWLEDGED: &str = "takeover.acknowledged";
const BOUNDED: &str = "takeover.bounded_by_lag";
const SOURCE: &str = "Gray & Reuter 1993, Transaction Processing, section 12.6";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Takeover",
    properties: &[
        PropertyInfo {
            name: ACKNOWLEDGED,
            demands: "after a failover, the new primary has every acknowledged write; if the \
                      check is set to `mode: Asynchronous`, only those that it had applied as a replica",
            exercised_by: "failovers after a write was acknowledged",
            source: SOURCE,
        },
        PropertyInfo {
            name: BOUNDED,
            demands: "after a failover, the new primary has every log entry that it had confirmed \
                      as a replica, so only the replication lag is lost",
            exercised_by: "failovers",
            source: SOURCE,
        },
    ],
    build: |text, named, catalog| {
        let Settings { mode } = named.decode(text)?;
        Ok(Box::new(Failover::new(mode, catalog)))
    },
};

crate::settings! {
    #[derive(Debug, Clone, Copy, Default, serde::Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub(crate) struct Settings {
        /// The replication mode, which determines the acknowledged writes that must survive a
        /// failover.
        mode: Mode,
    }

    /// The point in replication at which a write is acknowledged.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
    enum Mode {
        /// A write is acknowledged once the replica has it, so no acknowledged write may be lost.
        #[default]
        Synchronous,
        /// A write is acknowledged once the primary has it, so writes not yet replicated may be
        /// lost.
        Asynchronous,
    }
}

#[derive(Clone)]
struct Failover {
    mode: Mode,
    catalog: Arc<Catalog>,
    log: AuthoritativeLog,
    stats: FailoverStats,
    /// The first violation of each property.
    lost_write: Option<Witness>,
    loss_beyond_lag: Option<Witness>,
}

/// Failover statistics for the check result's summary.
#[derive(Clone, Copy, Default)]
struct FailoverStats {
    takeovers: u64,
    with_writes: u64,
    lost: u64,
    lag: u64,
}

impl Checker for Failover {
    fn reset(&mut self) {
        self.log.reset();
        (self.stats, self.lost_write, self.loss_beyond_lag) =
            (FailoverStats::default(), None, None);
    }

    fn on_signal(&mut self, signal: &Signal) {
        match self.log.on_signal(signal) {
            LogEvent::Recovery(recovered) if recovered.cause == LossCause::Takeover => {
                self.on_takeover(&recovered, signal);
            }
            LogEvent::Acknowledged(name) | LogEvent::LoggedByDeposed(name) => {
                self.on_acknowledged(name);
            }
            _ => {}
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let FailoverStats { takeovers, with_writes, lost, lag } = self.stats;
        let writes = pluralize(lost, "acknowledged write", "acknowledged writes");
        let note = format!(
            "{}, {writes} lost, lag of {}",
            pluralize(takeovers, "failover", "failovers"),
            pluralize(lag, "log entry", "log entries")
        );
        vec![
            check_result(ACKNOWLEDGED, self.lost_write.clone(), with_writes, note.clone()),
            check_result(BOUNDED, self.loss_beyond_lag.clone(), takeovers, note),
        ]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let cited = resolve_citations(witness, signals)?;
        match property {
            ACKNOWLEDGED => verify_lost_write(&cited, signals, self.mode),
            BOUNDED => verify_loss_beyond_lag(&cited, signals),
            _ => evidence::no_such_property(property),
        }
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[ACKNOWLEDGED, BOUNDED]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        fold.words([self.lost_write.is_some(), self.loss_beyond_lag.is_some()].map(u64::from));
        self.log.fold(fold);
    }

    fn broken(&mut self) -> Vec<&'static str> {
        let lost = self.lost_write.iter().map(|_| ACKNOWLEDGED);
        lost.chain(self.loss_beyond_lag.iter().map(|_| BOUNDED)).collect()
    }
}

// Checking.

impl Failover {
    fn new(mode: Mode, catalog: &Arc<Catalog>) -> Self {
        Self {
            mode,
            catalog: Arc::clone(catalog),
            log: AuthoritativeLog::default(),
            stats: FailoverStats::default(),
            lost_write: None,
            loss_beyond_lag: None,
        }
    }

    fn on_takeover(&mut self, recovered: &RecoveryInfo, signal: &Signal) {
        let RecoveryInfo {
            node,
            last_lsn,
            previous_length: length,
            preserved_lsn: kept,
            reached,
            ref lost,
            ..
        } = *recovered;
        let acked = |name: &WriteId| self.log.write(*name).is_some_and(|w| w.acked.is_some());
        let acked: Vec<WriteId> = lost.iter().copied().filter(acked).collect();
        let lag = length.saturating_sub(kept);
        self.stats.takeovers += 1;
        self.stats.with_writes += u64::from(self.log.any_write(|write| write.acked.is_some()));
        self.stats.lost += acked.len() as u64;
        self.stats.lag += lag;
        let name = self.catalog.node(node);
        let at = signal.at;
        let writes = pluralize(acked.len() as u64, "acknowledged write", "acknowledged writes");
        let description = format!("{name} took over at {at} with the log up to record {last_lsn}");
        if last_lsn < reached {
            let message = format!("{description}, although it had confirmed record {reached}");
            self.loss_beyond_lag.get_or_insert_with(|| witness(message, &[*signal]));
        }
        let required = acked.into_iter().filter(|&name| self.must_survive(name, reached));
        let required: Vec<WriteId> = required.collect();
        if let Some(first) = self.log.earliest(&required, |write| write.acked) {
            // "0 entries behind" would seem to contradict the loss.
            let lag = match lag {
                0 => String::new(),
                _ => format!(", {} behind,", pluralize(lag, "entry", "entries")),
            };
            let summary = format!("{description}{lag} and lost {writes}");
            self.record_loss(first, &summary);
        }
    }

    /// Returns whether a write must survive a failover to a node that had reached LSN `reached`.
    fn must_survive(&self, name: WriteId, reached: u64) -> bool {
        let logged = self.log.write(name).and_then(|write| write.logged);
        self.mode == Mode::Synchronous || logged.is_some_and(|(lsn, _)| lsn <= reached)
    }

    /// Handles an acknowledged write that is already lost or was logged by a deposed primary.
    fn on_acknowledged(&mut self, name: WriteId) {
        let Some(write) = self.log.write(name) else { return };
        let (cause, by) = match write.lost {
            Some((LossCause::Takeover, by)) if write.logged.is_some() => (LossCause::Takeover, by),
            Some((LossCause::DeposedPrimary, by)) => (LossCause::DeposedPrimary, by),
            _ => return, // An unlogged write may still be logged.
        };
        self.stats.lost += 1;
        self.stats.with_writes += 1;
        if self.mode == Mode::Asynchronous {
            return;
        }
        let node = evidence::node_of(&by.what).map_or("a client", |node| self.catalog.node(node));
        let description = match cause {
            LossCause::DeposedPrimary => {
                format!("{node} logged it at {}, when it was no longer the primary", by.at)
            }
            _ => format!("{node} took over at {} without it", by.at),
        };
        self.record_loss(name, &description);
    }

    // Witness construction.

    fn record_loss(&mut self, name: WriteId, description: &str) {
        let Some(write) = self.log.write(name) else { return };
        let (Some(acked), Some((_, by))) = (write.acked, write.lost) else { return };
        let (key, value) = name;
        let message = format!(
            "the write of {value} to key {key} was acknowledged at {}; {description}",
            acked.at
        );
        let cited = [acked, by].into_iter().chain(write.invoked);
        let cited: Vec<_> = cited.chain(write.logged.map(|(_, logged)| logged)).collect();
        self.lost_write.get_or_insert_with(|| witness(message, &cited));
    }
}

// Witness recheck.

/// Returns the highest LSN of the authoritative log that the node had reported.
fn reached_lsn(before: &[Signal], node: NodeId) -> u64 {
    if recheck::announced_term(before, node).is_some() {
        let log = recheck::rebuild_log(before).0;
        let own = recheck::own_log(before, node);
        return (common_prefix_len(&log, &own) as u64).min(reported_prefix_len(before, node));
    }
    let mut reached = 0;
    let mut length = 0;
    let mut primary = None;
    for (_, by, fact) in emitted_facts(before) {
        match fact {
            Fact::Logged { lsn, .. } if *primary.get_or_insert(by) == by && lsn == length + 1 => {
                length = lsn;
                reached = if by == node { reached.max(lsn) } else { reached };
            }
            Fact::Recovered(last_lsn) => {
                primary = (length > 0).then_some(by);
                length = length.min(last_lsn);
                reached = if by == node { last_lsn } else { reached.min(last_lsn) };
            }
            Fact::Applied(last_lsn) | Fact::Synced(last_lsn) if by == node => {
                reached = reached.max(last_lsn);
            }
            _ => {}
        }
    }
    reached
}

fn common_prefix_len(one: &[WriteId], other: &[WriteId]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

/// Returns the length of the log prefix that the node has reported, excluding entries that a newer
/// leader has since truncated.
fn reported_prefix_len(before: &[Signal], node: NodeId) -> u64 {
    let mut reported_len = 0;
    let mut newest = None;
    for (at, by, fact) in emitted_facts(before) {
        match fact {
            Fact::Recovered(last_lsn) => {
                let term = recheck::announced_term(&before[..at], by);
                newest = newest.max(term);
                let kept = || {
                    common_prefix_len(
                        &recheck::rebuild_log(&before[..at]).0,
                        &recheck::rebuild_log(&before[..=at]).0,
                    )
                };
                reported_len = match by == node {
                    _ if term.is_none() || term != newest => reported_len,
                    true => last_lsn,
                    false => reported_len.min(kept() as u64),
                };
            }
            Fact::Logged { lsn, .. } | Fact::Applied(lsn)
                if by == node && lsn <= reported_len + 1 =>
            {
                let holds = |next: &Signal| matches!(next.what, SignalKind::Stated(of, Fact::Holds { .. }) if of == node);
                let reports_entry =
                    matches!(fact, Fact::Logged { .. }) || before.get(at + 1).is_some_and(holds);
                reported_len = if reports_entry { lsn } else { reported_len };
            }
            _ => {}
        }
    }
    reported_len
}

fn cited_takeover(
    cited: &[IndexedSignal],
    signals: &[Signal],
) -> Result<(usize, NodeId, u64), String> {
    let [(position, node, last_lsn)] = recheck::recoveries(cited)[..] else {
        return Err("one recovery is needed".to_owned());
    };
    ensure(recheck::takes_over(signals, position, node), "the log was its own")?;
    Ok((position, node, last_lsn))
}

fn verify_loss_beyond_lag(cited: &[IndexedSignal], signals: &[Signal]) -> Result<(), String> {
    let (position, node, last_lsn) = cited_takeover(cited, signals)?;
    ensure(cited.len() == 1, "something else is cited")?;
    ensure(reached_lsn(&signals[..position], node) > last_lsn, "it had said no more")
}

fn verify_lost_write(
    cited: &[IndexedSignal],
    signals: &[Signal],
    mode: Mode,
) -> Result<(), String> {
    let acked = cited.iter().find_map(|&(at, signal)| match signal.what {
        SignalKind::Ended(op, OpOutcome::Ok(_)) => Some((at, recheck::written_by(signals, op)?)),
        _ => None,
    });
    let Some((acked_at, name)) = acked else {
        return Err("no acknowledgement is cited".to_owned());
    };
    let logs = |&(at, signal): &IndexedSignal| match signal.what {
        SignalKind::Stated(node, Fact::Logged { lsn, key, value }) if (key, value) == name => {
            Some((at, node, lsn))
        }
        _ => None,
    };
    let logged = cited.iter().find_map(logs);
    if recheck::recoveries(cited).is_empty() {
        ensure(mode == Mode::Synchronous, "the mode allows it")?;
        let Some((at, node, _)) = logged else { return Err("nobody lost it".to_owned()) };
        let primary = recheck::rebuild_log(&signals[..at]).1;
        ensure(primary.is_some_and(|primary| primary != node), "who logged it served")?;
        let is_in_log = recheck::rebuild_log(&signals[..acked_at.max(at)]).0.contains(&name);
        return ensure(!is_in_log, "it is in the log");
    }
    let (position, node, _) = cited_takeover(cited, signals)?;
    recheck::verify_lost_by_recovery(signals, position, acked_at, name)?;
    let had = |lsn| lsn <= reached_lsn(&signals[..position], node);
    let required = mode == Mode::Synchronous || logged.is_some_and(|(.., lsn)| had(lsn));
    ensure(required, "the mode allows it")
}

#[cfg(test)]
mod tests;
