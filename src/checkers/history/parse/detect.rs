//! Detects the kind of a history from its operation names.
//!
//! ```text
//!   read · write · cas                ──▶ cas-register
//!   [["append", "x", 1]]              ──▶ list-append
//!   charge                            ──▶ charges
//!   delete, rename, own               ──▶ an error that suggests checking node logs instead
//! ```

use super::facts::CHARGE;
use crate::{
    base::text::diagnostic::suggest,
    checkers::{
        history::{isolation::ObjectKind, linearizability::models::Model, workloads::Workload},
        logs::{
            history::{Event, EventLog, canonical_function},
            records::RawValue,
        },
    },
};

/// The kind of operations that a history contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HistoryKind {
    /// Single-object calls.
    Calls(Model),
    /// Transactions over lists or registers.
    Transactions(ObjectKind),
    /// Payment requests with idempotency keys.
    Charges,
    /// A model that is checked by invariants.
    Workload(Workload),
}

impl HistoryKind {
    /// Iterates over all kinds.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let calls = Model::ALL.into_iter().map(Self::Calls);
        let transactions = ObjectKind::ALL.map(Self::Transactions);
        calls.chain(transactions).chain([Self::Charges]).chain(Workload::ALL.map(Self::Workload))
    }

    /// Infers the kind from the operations of a history, or explains why none fits.
    pub(crate) fn detect(log: &EventLog) -> Result<Self, String> {
        match Workload::detect(log) {
            Some(workload) => Ok(Self::Workload(workload)),
            None => kind_of(log),
        }
    }

    pub(crate) fn is_transactional(self) -> bool {
        matches!(self, Self::Transactions(_))
    }

    /// Returns the kind's command-line name.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Calls(model) => model.name(),
            Self::Transactions(kind) => kind.name(),
            Self::Charges => "charges",
            Self::Workload(workload) => workload.name(),
        }
    }

    /// Lists the kind's operations, for display.
    pub(crate) fn calls(self) -> String {
        match self {
            Self::Calls(model) => model.functions().join(", "),
            Self::Transactions(_) => "transactions".to_owned(),
            Self::Charges => CHARGE.to_owned(),
            Self::Workload(workload) => workload.functions().join(", "),
        }
    }
}

/// Infers the kind of a history from its invocations, without considering the workloads.
///
/// # Errors
/// Returns a message that explains why the history is unsupported and suggests an alternative.
pub(crate) fn kind_of(log: &EventLog) -> Result<HistoryKind, String> {
    if let Some(kind) = transaction_kind(log) {
        return Ok(HistoryKind::Transactions(kind));
    }
    let functions = log.functions();
    if functions == [CHARGE] {
        return Ok(HistoryKind::Charges);
    }
    if functions == ["txn"] {
        let message = "a `txn` needs a list of steps in JSON or EDN as its `value`, such as \
                       [[\"w\",\"x\",1],[\"r\",\"y\",null]]; --field value=FIELD names another field";
        return Err(message.to_owned());
    }
    let supports_all =
        |model: &Model| functions.iter().all(|name| model.functions().contains(name));
    // Deletes without reads indicate a replicated table, which needs the `Copy` check.
    let is_checkable = !functions.contains(&"delete") || functions.contains(&"read");
    let model = Model::ALL.into_iter().find(supports_all).filter(|_| is_checkable);
    model.map(HistoryKind::Calls).ok_or_else(|| unsupported_message(&functions))
}

/// Explains why these operations cannot be checked and suggests an alternative.
fn unsupported_message(functions: &[&str]) -> String {
    let any = |names: &[&str]| functions.iter().any(|name| names.contains(name));
    let (reason, check) = if any(&["transfer", "audit"]) {
        let reason = "a bank is judged with --model bank: it has the calls transfer, read and audit, \
                      and no others; a read has no key and returns all balances";
        (reason.to_owned(), "Isolation")
    } else if any(&["delete", "rename"]) {
        let reason = "rows that are deleted and renamed are not judged: what clients ask of a table does \
                   not say what its copies show";
        (reason.to_owned(), "Copy")
    } else if any(&["own"]) {
        let reason = "requests in a protocol's own words are not judged: a client hears whether its \
                   request was done, and not what was done for it";
        (reason.to_owned(), "Saga")
    } else {
        let model = |kind: HistoryKind| format!("{} ({})", kind.name(), kind.calls());
        let models: Vec<String> = HistoryKind::all().map(model).collect();
        let known = || Model::ALL.iter().flat_map(|model| model.functions()).chain([&CHARGE]);
        let unknown = functions.iter().filter(|name| !known().any(|known| known == *name));
        let mut suggestion = unknown.filter_map(|name| suggest(name, known().copied()));
        let hint = suggestion
            .next()
            .map_or_else(String::new, |suggestion| format!(", did you mean `{suggestion}`?"));
        let calls = functions.join(", ");
        let models = models.join(" · ");
        (format!("no model has the calls {calls}{hint}; models: {models}"), "AtomicCommit")
    };
    format!("{reason}. {}", node_log_hint(check))
}

/// Returns a hint to run `check` on node logs, for properties that clients cannot observe.
pub fn node_log_hint(check: &str) -> String {
    format!(
        "To check a log of node events, name a check, such as --check {check}: `judge --help` \
         describes the format, and `run --export facts` writes it"
    )
}

/// Returns the kind of objects of a history of transactions: that of its first write or, without
/// writes, the kind that its reads returned.
fn transaction_kind(log: &EventLog) -> Option<ObjectKind> {
    let may_be_transaction = |event: &Event<'_>| {
        let is_call = |model: &Model| model.functions().contains(&event.function);
        event.value.is_compound() && (event.key.is_null() || !Model::ALL.iter().any(is_call))
    };
    let mut kind = None;
    for event in log.events().filter(may_be_transaction) {
        let Ok(RawValue::List(steps)) = event.value.parse() else { continue };
        for step in &steps {
            let Some([RawValue::Text(verb), _, value]) = step.as_list() else { break };
            match (canonical_function(verb), value) {
                ("append", _) => return Some(ObjectKind::ListAppend),
                ("write", _) => return Some(ObjectKind::RwRegister),
                (
                    "read",
                    RawValue::Number(_) | RawValue::Text(_) | RawValue::Bool(_) | RawValue::Map(_),
                ) => {
                    kind = Some(ObjectKind::RwRegister);
                }
                _ if matches!(event.function, "" | "txn") || canonical_function(verb) == "read" => {
                    kind = kind.or(Some(ObjectKind::ListAppend));
                }
                _ => {}
            }
        }
    }
    kind
}
