//! The database of a service: its ledger, both ends of its channels, and its local snapshot for the
//! current backup.
//!
//! ```text
//!   ledger    ─ row ─ row ─ row ─┬─ row ─ row ─▶         part: `ledger_len` rows, and credits
//!                             Recorded                   from channels whose marker is still to come
//! ```
//!
//! One record changes the ledger and a channel together, so a crash neither loses nor repeats a
//! credit.

use super::{BackupId, BackupPart, LedgerRow, Side, Timeline, Transfer};
use crate::{
    base::{debug_text::debug_text, table::Set},
    engine::events::custom::CustomType as _,
    protocols::{
        blocks::channel::{Incoming, Outgoing},
        prelude::*,
    },
    vocabulary::patterns,
};
use serde::{Deserialize, Serialize};

/// The smallest difference between two timestamps.
pub(super) const TICK: Duration = Duration::from_nanos(1);

/// A credit or a snapshot marker in a channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Item")]
pub enum ChannelItem {
    Credit(Transfer, Time),
    Marker(BackupId),
}

/// A log record of a service. Each record is one transaction.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A debit, with the matching credit queued for the `payee` service, or applied locally if
    /// `payee` is `None`.
    Debited { transfer: Transfer, at: Time, payee: Option<NodeId> },
    /// The service received the next credit or snapshot marker from a peer.
    Received { from: NodeId, offset: u32, item: ChannelItem },
    /// A peer acknowledged all items before this offset.
    Acked { by: NodeId, upto: u32 },
    /// The service took its local snapshot for a backup and queued a snapshot marker for `peers`.
    Recorded { round: BackupId, at: Time, peers: NodeSet },
    /// A restore replaced the database.
    Restored {
        timeline: Timeline,
        disk: u16,
        services: u16,
        part: BackupPart,
        offsets: OffsetPolicy,
    },
}

debug_text!(Record {
    Self::Debited { transfer, at, payee } => "Debited({transfer:?}, at {at:?}, payee {payee:?})";
    Self::Received { from, offset, item } => "Received({item:?}, from {from:?}, offset {offset:?})";
    Self::Acked { by, upto } => "Acked(by {by:?}, up to offset {upto:?})";
    Self::Recorded { round, at, peers } => "Recorded({round:?}, at {at:?}, peers {peers:?})";
    Self::Restored { timeline, disk, services, part, offsets } =>
        "Restored({timeline:?}, disk {disk:?}, services {services:?}, offsets {offsets:?}, \
         {part:?})";
});

/// Whether a restore resets the offsets of incoming channels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Offsets")]
pub enum OffsetPolicy {
    RolledBack,
    Kept,
}

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Database {
    pub timeline: Timeline,
    /// The generation of the disk on which this database was created or restored.
    pub disk: u16,
    pub ledger: List<LedgerRow>,
    pub debited: Set<OpId>,
    /// The latest timestamp that this service has assigned.
    pub clock: Time,
    pub outgoing: Table<NodeId, Outgoing<ChannelItem>>,
    pub incoming: Table<NodeId, Incoming>,
    pub snapshot: LocalSnapshot,
}

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct LocalSnapshot {
    pub backup_id: BackupId,
    pub at: Time,
    pub ledger_len: usize,
    /// Peers whose Chandy-Lamport marker has not arrived.
    pub awaiting_marker: NodeSet,
    pub in_flight: List<Transfer>,
}

impl Database {
    /// Returns the first undelivered offset of the channel from `from`.
    pub(super) fn next_offset(&self, from: NodeId) -> u32 {
        self.incoming.get(&from).map_or(0, Incoming::next)
    }

    pub(super) fn balance(&self, account: u32) -> i64 {
        self.ledger.iter().fold(0, |sum, LedgerRow { side, transfer, .. }| match side {
            Side::Debit if transfer.from == account => sum.wrapping_sub(transfer.amount),
            Side::Credit if transfer.to == account => sum.wrapping_add(transfer.amount),
            Side::Debit | Side::Credit => sum,
        })
    }

    pub(super) fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Debited { transfer, at, payee } => {
                self.append(LedgerRow { side: Side::Debit, transfer, at });
                match payee {
                    Some(payee) => {
                        self.outgoing
                            .entry_or_default(payee)
                            .push(ChannelItem::Credit(transfer, at));
                    }
                    None => self.append(LedgerRow { side: Side::Credit, transfer, at }),
                }
            }
            Record::Received { from, offset, item } => self.receive(from, offset, item),
            Record::Acked { by, upto } => self.outgoing.entry_or_default(by).acknowledge(upto),
            Record::Recorded { round, at, peers } => {
                let length = self.ledger.len();
                self.snapshot = LocalSnapshot {
                    backup_id: round,
                    at,
                    ledger_len: length,
                    awaiting_marker: peers,
                    in_flight: List::new(),
                };
                self.clock = at;
                peers.iter().for_each(|to| {
                    self.outgoing.entry_or_default(to).push(ChannelItem::Marker(round));
                });
            }
            Record::Restored { timeline, disk, part, offsets, .. } => {
                let incoming = match offsets {
                    OffsetPolicy::RolledBack => Table::new(),
                    OffsetPolicy::Kept => std::mem::take(&mut self.incoming),
                };
                *self = Self { timeline, disk, incoming, clock: part.at, ..Self::default() };
                part.restored_rows().for_each(|row| self.append(row));
            }
        }
    }

    fn append(&mut self, row: LedgerRow) {
        if row.side == Side::Debit {
            self.debited.insert(row.transfer.op);
        }
        self.clock = self.clock.max(row.at);
        self.ledger.push(row);
    }

    fn receive(&mut self, from: NodeId, offset: u32, item: ChannelItem) {
        self.incoming.entry_or_default(from).deliver(offset);
        match item {
            ChannelItem::Credit(transfer, at) => {
                self.append(LedgerRow { side: Side::Credit, transfer, at });
                if self.snapshot.awaiting_marker.contains(from) {
                    self.snapshot.in_flight.push(transfer);
                }
            }
            ChannelItem::Marker(_) => self.snapshot.awaiting_marker.remove(from),
        }
    }
}

impl BackupPart {
    /// Returns the ledger after a restore: the backed-up rows, then a credit for each in-flight
    /// transfer.
    fn restored_rows(&self) -> impl Iterator<Item = LedgerRow> {
        let credit = |&transfer| LedgerRow { side: Side::Credit, transfer, at: self.at + TICK };
        self.rows.iter().copied().chain(self.in_flight.iter().map(credit))
    }
}

impl Record {
    pub(super) fn facts(&self, facts: &mut Facts) {
        let fact = |side, transfer: &Transfer| match side {
            Side::Debit => patterns::Debited::INFO.encode_single(transfer.op.0),
            Side::Credit => patterns::Credited::INFO.encode_single(transfer.op.0),
        };
        match self {
            Self::Debited { transfer, payee, .. } => {
                facts.emit(fact(Side::Debit, transfer));
                if payee.is_none() {
                    facts.emit(fact(Side::Credit, transfer));
                }
            }
            Self::Received { item: ChannelItem::Credit(transfer, _), .. } => {
                facts.emit(fact(Side::Credit, transfer));
            }
            Self::Restored { timeline, services, part, .. } => {
                facts.emit(patterns::RollsBack::INFO.encode_single(timeline.0));
                part.restored_rows().for_each(|row| facts.emit(fact(row.side, &row.transfer)));
                facts.emit(patterns::Resumes::INFO.encode_single((*services).into()));
            }
            Self::Received { .. } | Self::Acked { .. } | Self::Recorded { .. } => {}
        }
    }
}
