//! `Isolation` for real servers, whose clients run transactions on lists.
//!
//! ```text
//!   requests, responses and the final reads ──▶ a history in the format of `judge` ──▶ its verdict
//! ```
//!
//! The final reads show the order of appends that no client has read. Each is a transaction of its own,
//! since the final check does not read all keys at once.

use super::ISOLATION;
use crate::{
    base::{ids::ClientId, order::Order as _},
    checkers::{
        Verdict,
        history::{
            STATES_MAX,
            isolation::{
                Anomaly, Isolation as Level, IsolationVerdict, ObjectKind, check_level,
                read_transactions,
            },
        },
        logs::history::EventLog,
        prelude::*,
        support::{
            evidence::{ensure, resolve_citations},
            verdicts::{check_result, signal_order},
            wording::witness,
        },
    },
    engine::events::custom::{DecodedValue, ValueRole},
    vocabulary::list_transactions::{FinalLists, ListAccess, ListsRead, Transaction},
};
use serde_json::{Value, json};

#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Settings {
    level: Level,
}

impl Default for Settings {
    fn default() -> Self {
        Self { level: Level::Serializable }
    }
}

pub(super) struct ListIsolation {
    level: Level,
    history: ListHistory,
}

#[derive(Default)]
struct ListHistory {
    decoder: FactDecoder,
    /// One line of JSON for each of `events`.
    text: String,
    /// Each with its request, which a final read lacks.
    events: Vec<(Signal, Option<OpId>)>,
    /// The process of each client. After an unknown outcome a client gets a new one, because its
    /// transaction may still commit.
    processes: Table<ClientId, usize>,
    /// The invocation whose steps follow in the next signals.
    invoked: Option<(ClientId, Signal)>,
    pending: Table<OpId, PendingTransaction>,
    has_final_reads: bool,
}

struct PendingTransaction {
    client: ClientId,
    steps: List<ListAccess>,
    lists: List<List<i64>>,
}

/// Formats steps, and gives the reads these lists in order.
fn steps_json(steps: &[ListAccess], lists: &[List<i64>]) -> Value {
    let mut lists = lists.iter().map(|list| list.as_slice());
    let step = |&ListAccess { key, append }: &ListAccess| match append {
        Some(item) => json!(["append", format!("key{key}"), item]),
        None => json!(["r", format!("key{key}"), lists.next()]),
    };
    steps.iter().map(step).collect()
}

impl ListHistory {
    fn push(
        &mut self,
        (signal, op): (Signal, Option<OpId>),
        process: usize,
        kind: &str,
        steps: &Value,
    ) {
        let index = self.events.len();
        let line =
            json!({"index": index, "process": process, "type": kind, "f": "txn", "value": steps});
        self.text += &format!("{line}\n");
        self.events.push((signal, op));
    }

    fn on_signal(&mut self, signal: &Signal) {
        match signal.what {
            SignalKind::Invoked(_, client, _) => self.invoked = Some((client, *signal)),
            SignalKind::Ended(op, outcome) => self.end(op, outcome, signal),
            _ => {}
        }
        if let Some(decoded) = self.decoder.feed(signal) {
            self.read_value(&decoded);
        }
    }

    fn read_value(&mut self, DecodedValue { signal, role, said, .. }: &DecodedValue) {
        match *role {
            ValueRole::Asks(op) => {
                if let (Some(Transaction { steps }), Some((client, invoked))) =
                    (said.decode(), self.invoked.take())
                {
                    // The index of an event is a number that no other process has.
                    let process = *self.processes.or_insert_with(client, || self.events.len());
                    self.push((invoked, Some(op)), process, "invoke", &steps_json(&steps, &[]));
                    self.pending
                        .insert(op, PendingTransaction { client, steps, lists: List::new() });
                }
            }
            ValueRole::Answers(op) => {
                if let (Some(ListsRead { lists }), Some(pending)) =
                    (said.decode(), self.pending.get_mut(&op))
                {
                    pending.lists = lists;
                }
            }
            ValueRole::States => {
                if let Some(lists) = said.decode() {
                    self.add_final_reads(&lists, signal);
                }
            }
        }
    }

    fn end(&mut self, op: OpId, outcome: OpOutcome, signal: &Signal) {
        let Some(PendingTransaction { client, steps, lists }) = self.pending.remove(&op) else {
            return;
        };
        let kind = match outcome {
            OpOutcome::Ok(_) => "ok",
            OpOutcome::NotDone => "fail",
            OpOutcome::Unknown => "info",
        };
        self.push((*signal, Some(op)), self.processes[&client], kind, &steps_json(&steps, &lists));
        if outcome == OpOutcome::Unknown {
            self.processes.remove(&client);
        }
    }

    /// Takes those of the first server. `Cluster` compares the others with it.
    fn add_final_reads(&mut self, FinalLists { keys, lists }: &FinalLists, signal: &Signal) {
        if std::mem::replace(&mut self.has_final_reads, true) {
            return;
        }
        let process = self.events.len();
        for (&key, list) in keys.iter().zip(lists.iter()) {
            let steps = [ListAccess { key, append: None }];
            self.push((*signal, None), process, "invoke", &steps_json(&steps, &[]));
            self.push(
                (*signal, None),
                process,
                "ok",
                &steps_json(&steps, std::slice::from_ref(list)),
            );
        }
    }

    fn witness(&self, anomaly: &Anomaly) -> Witness {
        let mut cited = Vec::new();
        let mut names = Vec::new();
        for (number, member) in (1..).zip(&anomaly.members) {
            let (invoked, ended) = member.events;
            let own = [invoked].into_iter().chain(ended).map(|it| self.events[it as usize].0);
            cited.extend(own);
            names.push(match self.events[invoked as usize].1 {
                Some(op) => format!("T{number} is {op}"),
                None => format!("T{number} is the final read {}", member.words),
            });
        }
        cited.order_by_key(signal_order);
        cited.dedup();
        let mut message = format!("{}: {}", anomaly.name, anomaly.sentence);
        message.extend(anomaly.dependencies.iter().map(|it| format!("; {}", it.words)));
        witness(format!("{message} ({})", names.join(", ")), &cited)
    }

    fn judge(&self, level: Level) -> CheckResult {
        let unknown =
            |reason| CheckResult::new(ISOLATION, Verdict::Unknown(reason), 0, String::new());
        if self.events.is_empty() {
            return check_result(ISOLATION, None, 0, "0 transactions".to_owned());
        }
        let log = match read_transactions(&EventLog::of(&self.text), ObjectKind::ListAppend, None) {
            Ok(log) => log,
            // Only a written list of requests can append an item twice.
            Err(errors) => return unknown(errors[0].message.clone()),
        };
        let result = check_level(&log, level, STATES_MAX);
        let note = format!("{} (level {})", result.note, level.name());
        match result.ruling {
            IsolationVerdict::Violated(anomaly) => {
                check_result(ISOLATION, Some(self.witness(&anomaly)), result.exercised, note)
                    .with_failure_kind(anomaly.name)
            }
            IsolationVerdict::Unknown(reason) => unknown(reason),
            IsolationVerdict::Holds | IsolationVerdict::NotExercised => {
                check_result(ISOLATION, None, result.exercised, note)
            }
        }
    }
}

impl ListIsolation {
    pub(super) fn new(Settings { level }: Settings) -> Self {
        Self { level, history: ListHistory::default() }
    }
}

impl Checker for ListIsolation {
    fn reset(&mut self) {
        self.history = ListHistory::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.history.on_signal(signal);
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        vec![self.history.judge(self.level)]
    }

    /// The order of versions comes from reads outside the cycle, so this needs the whole history.
    fn recheck(&self, _: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        resolve_citations(witness, signals)?;
        let mut history = ListHistory::default();
        signals.iter().for_each(|signal| history.on_signal(signal));
        let verdict = history.judge(self.level).verdict;
        ensure(verdict == Verdict::Violated(witness.clone()), "the history has no such anomaly")
    }
}
