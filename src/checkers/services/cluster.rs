//! Checks a cluster of real servers: none exits, all recover, and their final state has the clients' writes.
//!
//! ```text
//!   ├─add 7─┤ ok      …faults… the repair ──▶ the final check reads each server
//!
//!   lost item      ⇔  it was acknowledged, and a server does not list it
//!   lost write w   ⇔  w was acknowledged, and a server's final value is from a write that ended before w began
//! ```
//!
//! Every scenario of `Servers` has this check, listed or not. `AdditionsKept` does not fit, since it
//! reads the nodes' own facts, and accepts an item that any one replica has.
//!
//! The appends of transactions count as items. With calls, the user's invariants take the place of the
//! properties about writes (`own_properties`).
//!
//! Limits: a write that is lost, and then overwritten, shows only to `Linearizable`.

mod final_state;
mod own_properties;
#[cfg(test)]
mod tests;

use crate::{
    base::symbol::intern_list,
    checkers::{
        Verdict,
        prelude::*,
        support::{
            evidence::{ensure, no_such_property, resolve_citations},
            verdicts::{check_result, pluralize},
            wording::witness,
        },
    },
    engine::events::{
        custom::DecodedValue,
        named::{EventValue, NamedEvent},
    },
    vocabulary::list_transactions::FinalLists,
    vocabulary::servers::{
        ASSERTION, CallsOfRow, EXIT, FOREIGN_VALUE, FinalItems, FinalValues, INVARIANT,
        InvariantsChecked, NO_RECOVERY, NoSuccess, SERVERS_AGREE, Traffic, Uncontacted, Unused,
        text_of, value_of, without_numbers,
    },
};
use final_state::{FinalState, Reading};
use own_properties::OwnProperties;
use std::sync::Arc;

const NO_EXITS: &str = "no_exits";
pub(crate) const RECOVERS: &str = "recovers";
const WRITES_KEPT: &str = "writes_kept";
const NO_PHANTOMS: &str = "no_phantoms";
const SOURCE: &str = "Kingsbury, Jepsen's tests of sets";
const NO_SUCCESSFUL_WRITE: &str = "no write of a client has succeeded, so the run proves nothing";
const NO_SUCCESSFUL_CALL: &str = "no call has succeeded, so the run proves nothing";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Cluster",
    properties: &[
        PropertyInfo {
            name: NO_EXITS,
            demands: "no server's program ends by itself, and none of its children dies of a fault signal or an abort, unless a fault of its disk, `exits` or the operator explains that",
            exercised_by: "boots of servers",
            source: "Candea & Fox 2003, Crash-Only Software",
        },
        PropertyInfo {
            name: RECOVERS,
            demands: "after the last fault, a server accepts a write, and every serving one returns it; with calls, the driver answers `check`. The operator's steps complete",
            exercised_by: "final checks",
            source: "Alpern & Schneider 1985, Defining Liveness",
        },
        PropertyInfo {
            name: WRITES_KEPT,
            demands: "in the final check, every serving server has each acknowledged item, and no value that an acknowledged write has replaced",
            exercised_by: "acknowledged writes",
            source: SOURCE,
        },
        PropertyInfo {
            name: SERVERS_AGREE,
            demands: "in the final check, all serving servers return the same items and values",
            exercised_by: "two or more servers that the driver contacts in the final check",
            source: SOURCE,
        },
        PropertyInfo {
            name: NO_PHANTOMS,
            demands: "every read returns only what a client has written to its key, nothing whose write has failed, and no item twice",
            exercised_by: "reads, and final items and values",
            source: SOURCE,
        },
    ],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        Ok(checker(catalog))
    },
};

pub(crate) fn checker(catalog: &Arc<Catalog>) -> Box<dyn Checker> {
    Box::new(Cluster::new(Arc::clone(catalog)))
}

/// Returns the properties that a cluster's workload and settings give it.
pub(crate) fn properties(catalog: &Catalog) -> &'static [PropertyInfo] {
    let Some(outline) = catalog.cluster_outline() else { return ENTRY.properties };
    let mut all = ENTRY.properties.to_vec();
    if outline.traffic == Traffic::Calls {
        all.retain(|info| [NO_EXITS, RECOVERS].contains(&info.name));
    }
    all.extend(outline.invariants.iter().map(|name| own_properties::invariant(name)));
    all.extend(outline.has_assertions.then_some(own_properties::ASSERTIONS));
    intern_list(all)
}

/// Returns whether a run has neither a successful write nor a violation.
pub(crate) fn proves_nothing(results: &[CheckResult]) -> bool {
    let has_no_write = results.iter().any(|result| match &result.verdict {
        Verdict::Unknown(reason) => [NO_SUCCESSFUL_WRITE, NO_SUCCESSFUL_CALL].contains(&&**reason),
        _ => false,
    });
    has_no_write && !results.iter().any(|result| matches!(result.verdict, Verdict::Violated(_)))
}

struct Cluster {
    catalog: Arc<Catalog>,
    decoder: FactDecoder,
    state: FinalState,
    boots: u64,
    /// The latest crash of each node, or else its first boot.
    last_starts: Table<NodeId, Vec<Signal>>,
    /// With its kind.
    exit: Option<(Witness, String)>,
    foreign_value: Option<Witness>,
    /// With whether a permanent fault explains it.
    no_recovery: Option<(Witness, bool)>,
    /// The number of servers whose readings have come from others.
    uncontacted: u64,
    /// The first of them that no host has sent any bytes.
    unused: Option<NodeId>,
    own: OwnProperties,
    has_checked_invariants: bool,
    has_no_successful_call: bool,
}

fn is_explained(event: &NamedEvent) -> bool {
    value_of(event, "explained") == Some(&EventValue::Bool(true))
}

impl Cluster {
    fn new(catalog: Arc<Catalog>) -> Self {
        Self {
            catalog,
            decoder: FactDecoder::default(),
            state: FinalState::default(),
            boots: 0,
            last_starts: Table::new(),
            exit: None,
            foreign_value: None,
            no_recovery: None,
            uncontacted: 0,
            unused: None,
            own: OwnProperties::default(),
            has_checked_invariants: false,
            has_no_successful_call: false,
        }
    }

    fn read_fact(&mut self, DecodedValue { signal, node, said, .. }: DecodedValue) {
        if let Some(FinalItems { items }) = said.decode() {
            self.state.listings.push(Reading {
                node,
                signal,
                content: items.iter().copied().collect(),
            });
        } else if let Some(FinalValues { keys, values }) = said.decode() {
            let content = keys.iter().copied().zip(values.iter().copied()).collect();
            self.state.registers.push(Reading { node, signal, content });
        } else if let Some(FinalLists { keys, lists }) = said.decode() {
            let content = keys.iter().copied().zip(lists).collect();
            self.state.lists.push(Reading { node, signal, content });
        } else if let Some(Uncontacted {}) = said.decode() {
            self.uncontacted += 1;
        } else if let Some(Unused {}) = said.decode() {
            self.unused.get_or_insert(node);
        } else if let Some(InvariantsChecked {}) = said.decode() {
            self.has_checked_invariants = true;
        } else if let Some(NoSuccess {}) = said.decode() {
            self.has_no_successful_call = true;
        } else if let Some(CallsOfRow { calls }) = said.decode() {
            self.own.calls_of_row = calls;
        } else if let Some(event) = NamedEvent::decode(&said) {
            self.read_event(node, signal, &event);
        }
    }

    fn read_event(&mut self, node: NodeId, signal: Signal, event: &NamedEvent) {
        let name = self.catalog.node(node);
        match event.name.as_str() {
            EXIT if self.exit.is_none() && !is_explained(event) => {
                let mut message = format!("{name} {} at {}", text_of(event, "how"), signal.at);
                let output = text_of(event, "output");
                if !output.is_empty() {
                    message += &format!(", after printing `{output}`");
                }
                let mut cited = self.last_starts.get(&node).cloned().unwrap_or_default();
                cited.push(signal);
                self.exit = Some((witness(message, &cited), without_numbers(&output)));
            }
            FOREIGN_VALUE if self.foreign_value.is_none() => {
                let message = format!(
                    "{name} returned `{}`, which no client has sent",
                    text_of(event, "text")
                );
                self.foreign_value = Some(witness(message, &[signal]));
            }
            INVARIANT => self.own.read_invariant(signal, event),
            ASSERTION => self.own.read_assertion(signal, event),
            NO_RECOVERY => {
                let message = format!(
                    "the cluster had not recovered by {}; at the last attempt, {}",
                    signal.at,
                    text_of(event, "reason")
                );
                self.no_recovery = Some((witness(message, &[signal]), is_explained(event)));
            }
            _ => {}
        }
    }

    fn exit_result(&self) -> CheckResult {
        let (witness, kind) = self.exit.clone().unzip();
        check_result(NO_EXITS, witness, self.boots, pluralize(self.boots, "boot", "boots"))
            .with_failure_kind(&kind.unwrap_or_default())
    }

    fn recovery_result(&self) -> CheckResult {
        let count = u64::from(0 < self.state.server_count() || self.has_checked_invariants);
        let note = pluralize(count, "final check", "final checks") + " completed";
        match self.no_recovery.clone() {
            Some((witness, true)) => {
                let reason = format!(
                    "a server is down for good or has a damaged disk, and {}",
                    witness.sentence
                );
                CheckResult {
                    verdict: Verdict::Unknown(reason),
                    ..check_result(RECOVERS, None, 0, note)
                }
            }
            None if self.has_no_successful_call => {
                CheckResult::new(RECOVERS, Verdict::Unknown(NO_SUCCESSFUL_CALL.to_owned()), 0, note)
            }
            other => check_result(RECOVERS, other.map(|(witness, _)| witness), count, note),
        }
    }

    fn kept_result(&self) -> CheckResult {
        let acknowledged = self.state.acknowledged_count();
        let note = pluralize(acknowledged, "write", "writes") + " acknowledged";
        let has_readings = 0 < self.state.server_count();
        let exercised = if has_readings { acknowledged } else { 0 };
        let result =
            check_result(WRITES_KEPT, self.state.find_loss(&self.catalog), exercised, note);
        if has_readings && acknowledged == 0 {
            let reason = NO_SUCCESSFUL_WRITE.to_owned();
            return CheckResult { verdict: Verdict::Unknown(reason), ..result };
        }
        result
    }

    fn agreement_result(&self) -> CheckResult {
        let servers = self.state.server_count();
        let contacted = servers.saturating_sub(self.uncontacted);
        let note = pluralize(contacted, "server", "servers") + " contacted at the end";
        let disagreement = self.state.find_disagreement(&self.catalog);
        if let Some(node) = self.unused.filter(|_| disagreement.is_none() && 1 < servers) {
            let reason = format!(
                "{} serves clients, but has received nothing from any host: let the driver read from \
                 the server that a line names, or leave its role out of `serving`",
                self.catalog.node(node)
            );
            return CheckResult::new(SERVERS_AGREE, Verdict::Unknown(reason), 0, note);
        }
        check_result(SERVERS_AGREE, disagreement, if contacted < 2 { 0 } else { contacted }, note)
    }

    fn phantom_result(&self) -> CheckResult {
        let state = &self.state;
        let entries = state.entry_count();
        let phantom = self.foreign_value.clone().or_else(|| state.find_phantom(&self.catalog));
        let note = pluralize(entries, "item or value", "items and values") + " read";
        check_result(NO_PHANTOMS, phantom, entries, note)
    }

    fn results(&self) -> Vec<CheckResult> {
        let invariants = self.catalog.cluster_outline().map_or(&[][..], |it| &it.invariants);
        let result = |info: &PropertyInfo| match info.name {
            NO_EXITS => self.exit_result(),
            RECOVERS => self.recovery_result(),
            name if invariants.contains(&name) => {
                self.own.invariant_result(name, self.has_no_successful_call)
            }
            WRITES_KEPT => self.kept_result(),
            SERVERS_AGREE => self.agreement_result(),
            NO_PHANTOMS => self.phantom_result(),
            _ => self.own.assertion_result(),
        };
        properties(&self.catalog).iter().map(result).collect()
    }
}

impl Checker for Cluster {
    fn reset(&mut self) {
        *self = Self::new(Arc::clone(&self.catalog));
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.state.on_signal(signal);
        self.own.on_signal(signal);
        match signal.what {
            SignalKind::Crashed(node) => _ = self.last_starts.insert(node, vec![*signal]),
            SignalKind::Booted(node) => {
                self.boots += u64::from(self.catalog.has_hosts());
                self.last_starts.entry_or_default(node).push(*signal);
            }
            _ => {}
        }
        if let Some(decoded) = self.decoder.feed(signal) {
            self.read_fact(decoded);
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.results()
    }

    fn configured_properties(&self) -> Option<&'static [PropertyInfo]> {
        Some(properties(&self.catalog))
    }

    /// The cited events alone, with the clients' history, must show the violation to a new checker.
    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let cited = resolve_citations(witness, signals)?;
        let mut fresh = Self::new(Arc::clone(&self.catalog));
        signals.iter().for_each(|signal| fresh.state.on_signal(signal));
        for decoded in FactDecoder::all(signals) {
            if cited.iter().any(|(_, signal)| *signal == decoded.signal) {
                fresh.read_fact(decoded);
            }
        }
        match fresh.results().iter().find(|result| result.property == property) {
            Some(result) => ensure(
                matches!(result.verdict, Verdict::Violated(_)),
                "the cited events show no violation",
            ),
            None => no_such_property(property),
        }
    }
}
