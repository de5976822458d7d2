//! The log records of transactions.
//!
//! ```text
//!   kind · transaction · account · LSN undone · delta
//! ```
//!
//! An update stores a delta, not the old and the new balance. Undoing it twice is therefore wrong,
//! which is the reason for compensation records.

use super::{Ctx, pages::ByteReader};
use crate::{
    base::{
        ids::{Lsn, TxnId},
        list::List,
    },
    vocabulary::patterns::{CommitLogged, RollbackLogged, UndoLogged, UpdateLogged},
};

pub(super) const RECORD_BYTES: usize = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TxnRecord {
    Update {
        txn: TxnId,
        account: u32,
        delta: i64,
    },
    /// Reverses the update at `undoes`. It is redone like an update, but never undone.
    Compensation {
        txn: TxnId,
        account: u32,
        delta: i64,
        undoes: Lsn,
    },
    Commit(TxnId),
    /// All updates of the transaction are undone.
    Rollback(TxnId),
}

impl TxnRecord {
    pub(super) const fn txn(self) -> TxnId {
        let (Self::Update { txn, .. }
        | Self::Compensation { txn, .. }
        | Self::Commit(txn)
        | Self::Rollback(txn)) = self;
        txn
    }

    /// Returns the account that the record changes, and by how much.
    pub(super) const fn delta(self) -> Option<(u32, i64)> {
        match self {
            Self::Update { account, delta, .. } | Self::Compensation { account, delta, .. } => {
                Some((account, delta))
            }
            Self::Commit(_) | Self::Rollback(_) => None,
        }
    }

    pub(super) fn encode(self) -> List<u8> {
        let (kind, undoes) = match self {
            Self::Update { .. } => (1, 0),
            Self::Compensation { undoes, .. } => (2, undoes.0),
            Self::Commit(_) => (3, 0),
            Self::Rollback(_) => (4, 0),
        };
        let (account, delta) = self.delta().unwrap_or_default();
        let words = [kind, self.txn().0, account, undoes];
        words.into_iter().flat_map(u32::to_le_bytes).chain(delta.to_le_bytes()).collect()
    }

    /// Decodes a frame's payload. The result is arbitrary if the frame is corrupt and unverified.
    pub(super) fn decode(payload: &[u8]) -> Self {
        let mut reader = ByteReader(payload);
        let [kind, txn, account, undoes] = std::array::from_fn(|_| reader.next_u32());
        let (txn, delta) = (TxnId(txn), reader.next_u64().cast_signed());
        match kind {
            1 => Self::Update { txn, account, delta },
            2 => Self::Compensation { txn, account, delta, undoes: Lsn(undoes) },
            3 => Self::Commit(txn),
            _ => Self::Rollback(txn),
        }
    }

    /// Reports the record to the checkers, just before it is appended.
    pub(super) fn emit(self, lsn: Lsn, ctx: &mut Ctx<'_>) {
        let lsn = u64::from(lsn.0);
        match self {
            Self::Update { txn, account, delta } => {
                ctx.emit_before_write(&UpdateLogged { lsn, txn, account, delta });
            }
            Self::Compensation { txn, undoes, .. } => {
                ctx.emit_before_write(&UndoLogged { lsn, txn, undoes: undoes.0.into() });
            }
            Self::Commit(txn) => ctx.emit_before_write(&CommitLogged { lsn, txn }),
            Self::Rollback(txn) => ctx.emit_before_write(&RollbackLogged { lsn, txn }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_record_is_read_back() {
        let txn = TxnId(7);
        for record in [
            TxnRecord::Update { txn, account: 3, delta: -5 },
            TxnRecord::Compensation { txn, account: 3, delta: 5, undoes: Lsn(9) },
            TxnRecord::Commit(txn),
            TxnRecord::Rollback(txn),
        ] {
            assert_eq!(record.encode().len(), RECORD_BYTES);
            assert_eq!(TxnRecord::decode(&record.encode()), record);
        }
    }
}
