//! Transaction ids: that of the client's request, or a number that the coordinator assigns.
//!
//! ```text
//!   ids: Request   t7
//!   ids: Counter   t7 as x2.5      the fifth transaction of the coordinator's second epoch
//! ```
//!
//! A counter is not logged, so a restarted coordinator cannot know which numbers it has used. It
//! therefore syncs a new *epoch*, the prefix of its numbers. Nodes compare only the number. The
//! request's id travels with it for checkers and stories.

use super::{settings::IdScheme, *};
use crate::base::table::DenseKey;
use std::{cmp::Ordering, fmt, num::NonZeroU32};

/// The number of transactions in an epoch.
const EPOCH_LENGTH: u32 = 1 << 16;

/// The id by which the coordinator and the participants know a transaction, as XA calls it.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Xid {
    txn: TxnId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    number: Option<NonZeroU32>,
}

impl Xid {
    pub(super) const fn of_request(txn: TxnId) -> Self {
        Self { txn, number: None }
    }

    /// Returns the id of the client's request, by which checkers know the transaction.
    pub(super) const fn request(self) -> TxnId {
        self.txn
    }

    /// Returns a note for the stories that concern this transaction.
    pub(super) fn remark(self, text: String) -> Work {
        Work::remark_on(self.txn.0, text)
    }

    /// Returns what nodes compare. A younger transaction has a greater key.
    #[inline]
    pub(super) fn key(self) -> TxnId {
        self.number.map_or(self.txn, |number| TxnId(number.get()))
    }
}

impl From<Xid> for OpId {
    fn from(xid: Xid) -> Self {
        xid.txn.into()
    }
}

impl From<Xid> for Topic {
    fn from(xid: Xid) -> Self {
        xid.txn.into()
    }
}

impl PartialEq for Xid {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Xid {}

impl Ord for Xid {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}

impl PartialOrd for Xid {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl DenseKey for Xid {
    #[inline]
    fn number(self) -> u64 {
        self.key().0.into()
    }
}

impl fmt::Display for Xid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.txn)?;
        let Some(number) = self.number else { return Ok(()) };
        write!(f, " as x{}.{}", number.get() / EPOCH_LENGTH, number.get() % EPOCH_LENGTH)
    }
}

impl fmt::Debug for Xid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The numbers that the coordinator has assigned. After a crash it knows only those in its log.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Numbering {
    last: u32,
    by_request: Table<TxnId, Xid>,
}

impl Numbering {
    pub(super) const fn is_unused(&self) -> bool {
        self.last == 0
    }

    #[inline]
    pub(super) fn record(&mut self, xid: Xid) {
        if let Some(number) = xid.number {
            self.last = self.last.max(number.get());
            self.by_request.insert(xid.txn, xid);
        }
    }

    pub(super) fn apply_epoch(&mut self, epoch: u16) {
        self.last = u32::from(epoch) * EPOCH_LENGTH;
    }
}

impl TwoPhaseCommit {
    /// Returns the id of a request's transaction, which a retry shares.
    pub(super) fn transaction_of(&mut self, op: OpId, ctx: &mut Ctx<'_>) -> Xid {
        if ctx.config().ids == IdScheme::Request {
            return Xid::of_request(op.into());
        }
        if let Some(&known) = self.numbering.by_request.get(&op.into()) {
            return known;
        }
        if (self.numbering.last + 1).is_multiple_of(EPOCH_LENGTH) {
            self.start_epoch(ctx);
        }
        let xid = Xid { txn: op.into(), number: NonZeroU32::new(self.numbering.last + 1) };
        self.numbering.record(xid);
        xid
    }

    pub(super) fn start_epoch(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.step(Step::NewEpoch) {
            let next = self.numbering.last / EPOCH_LENGTH + 1;
            let epoch = u16::try_from(next).expect("a run has fewer than 65,536 epochs");
            self.apply(ctx.write_synced(Record::Epoch(epoch)));
        }
    }
}

/// Notes for the story that a participant takes a message for one about an earlier transaction.
#[inline]
pub(super) fn note_confusion(received: Xid, stored: Xid, ctx: &mut Ctx<'_>) {
    if received.txn != stored.txn {
        ctx.note(|| Work::remark(format!("mistook {received} for {stored}")));
    }
}
