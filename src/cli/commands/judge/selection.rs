//! The values of `--model` and `--level`, and which levels apply to which models.
//!
//! ```text
//!   --model, or the operations ──▶ HistoryKind ┐
//!   --level, or the default    ──▶ Level       ┴─▶ the level to check, or a usage error
//! ```

use crate::checkers::history::{HistoryKind, Model, isolation::Isolation, workloads::Workload};
use clap::ValueEnum;

pub(super) const MODEL_HELP: &str = "The type of object: register, cas-register, kv-append, set, \
    queue, stack or mutex; for transactions list-append or rw-register; charges, bank, counter or \
    unique-ids. Detected by default";

pub(super) const LEVEL_HELP: &str =
    "The guarantee to check [default: linearizable; serializable for transactions]";

/// Returns whether the verdict depends on the real-time order of different processes.
pub(super) fn uses_real_time(kind: HistoryKind, level: Option<Level>) -> bool {
    match kind {
        HistoryKind::Calls(_) | HistoryKind::Workload(Workload::Counter) => true,
        HistoryKind::Transactions(_) => level == Some(Level::StrictSerializable),
        HistoryKind::Charges | HistoryKind::Workload(_) => false,
    }
}

/// Parses the value of `--model`.
pub(super) fn parse_model(text: &str) -> Result<HistoryKind, String> {
    let names: Vec<&str> = HistoryKind::all().map(HistoryKind::name).collect();
    HistoryKind::all().find(|model| model.name() == text).ok_or_else(|| {
        let near = crate::base::text::diagnostic::suggest(text, names.iter().copied());
        let hint = near.map_or_else(String::new, |near| format!("did you mean `{near}`? "));
        format!("{hint}models: {}", names.join(", "))
    })
}

/// A consistency model or isolation level selected by `--level`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Level {
    /// Each call takes effect atomically between its invocation and its response.
    Linearizable,
    /// The four session guarantees, such as read your writes.
    Sessions,
    /// Reads are stale by at most `--versions` and `--lag`.
    Staleness,
    /// Transactions: their writes are not interleaved.
    ReadUncommitted,
    /// Transactions: no aborted or intermediate reads.
    ReadCommitted,
    /// Transactions: each sees all writes of another transaction, or none.
    ReadAtomic,
    /// Transactions: each sees the earlier ones of its session, and all that they depend on.
    Causal,
    /// Transactions: each reads from one snapshot, and no update is lost.
    SnapshotIsolation,
    /// Transactions: snapshot isolation, and each sees its session's earlier ones.
    StrongSessionSnapshotIsolation,
    /// Transactions: values read stay unchanged until commit.
    RepeatableRead,
    /// Transactions: a serial order exists.
    Serializable,
    /// Transactions: a serial order exists that respects each session's order.
    StrongSessionSerializable,
    /// Transactions: a serial order exists that respects real time.
    StrictSerializable,
}

impl Level {
    /// Returns the corresponding isolation level, or `None` for a non-transactional model.
    pub(super) fn isolation(self) -> Option<Isolation> {
        Some(match self {
            Self::Linearizable | Self::Sessions | Self::Staleness => return None,
            Self::ReadUncommitted => Isolation::ReadUncommitted,
            Self::ReadCommitted => Isolation::ReadCommitted,
            Self::ReadAtomic => Isolation::ReadAtomic,
            Self::Causal => Isolation::Causal,
            Self::SnapshotIsolation => Isolation::SnapshotIsolation,
            Self::StrongSessionSnapshotIsolation => Isolation::StrongSessionSnapshotIsolation,
            Self::RepeatableRead => Isolation::RepeatableRead,
            Self::Serializable => Isolation::Serializable,
            Self::StrongSessionSerializable => Isolation::StrongSessionSerializable,
            Self::StrictSerializable => Isolation::StrictSerializable,
        })
    }

    pub(super) fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

/// Returns the requested or default level, or an error if it does not apply to `subject`.
pub(super) fn resolve_level(
    requested: Option<Level>,
    subject: HistoryKind,
) -> Result<Level, String> {
    let default =
        if subject.is_transactional() { Level::Serializable } else { Level::Linearizable };
    let level = requested.unwrap_or(default);
    let applies = |subject: &HistoryKind| match subject {
        HistoryKind::Transactions(_) => level.isolation().is_some(),
        HistoryKind::Calls(model) => match level {
            Level::Sessions => {
                matches!(model, Model::Register | Model::CasRegister | Model::KvAppend)
            }
            Level::Staleness => matches!(model, Model::Register | Model::CasRegister),
            level => level == Level::Linearizable,
        },
        // Invariants have no levels.
        HistoryKind::Charges | HistoryKind::Workload(_) => requested.is_none(),
    };
    if applies(&subject) {
        return Ok(level);
    }
    let names: Vec<&str> = HistoryKind::all().filter(applies).map(HistoryKind::name).collect();
    Err(format!("--level {} applies only to {}", level.name(), names.join(", ")))
}
