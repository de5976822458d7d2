//! Backup and restore: consistent online backups of services that transfer money to each other.
//!
//! ```text
//!  vault               s1                       s2
//!    │                  │◀┄┄┄┄┄┄┄ Credit o7 ┄┄┄┄┄┤ debits o7
//!    ├─ Take ──────────▶│ records its ledger     │
//!    │                  ├─ Marker ──────────────▶│ records its ledger, with the debit of o7
//!    │                  │ o7 arrives: in flight  │
//!    │                  │◀─────────────── Marker ┤
//!    │◀──────────── Part┤ ledger, [o7]           │ sends its Part, too
//!    │ stores the backup╳ loses its disk         │
//!    │◀──────────── Lost┤                        │
//!    ├─ Restore ───────▶├───────────────────────▶│ all roll back, on a new timeline
//!    │◀───────── Resumed┤ credits o7             │
//! ```
//!
//! A transfer is a debit in the ledger of one service and, a message later, a credit in the ledger
//! of another. A backup is consistent if it has the debit of every credit, and lists the transfers
//! that have only a debit. The diagram shows `method: Cut`; the settings describe the other two
//! methods.
//!
//! Restoring only the service that lost its disk was rejected: others would keep credits without
//! debits.
//!
//! After Chandy & Lamport (1985), Distributed Snapshots: Determining Global States of Distributed
//! Systems.
//!
//! Limits: accounts start at 0 and may be overdrawn. No backup expires. There is one vault, and it
//! stops when it loses its disk.

use crate::{
    base::{debug_text::debug_text, settings::Described as _},
    embed,
    engine::{
        api::{
            context,
            protocol::{FaultTolerance, Protocol},
        },
        events::custom::{CustomType as _, CustomTypeInfo},
    },
    protocols::prelude::*,
    steps,
    vocabulary::{events, patterns},
};
use serde::{Deserialize, Serialize};
use service::Service;
use vault::Vault;

pub use settings::Config;

mod guarantees;
pub mod settings;

mod database;
mod service;
mod vault;

/// An epoch number, like a PostgreSQL timeline id: the number of restores so far. Each restore
/// starts a new history, and messages from other timelines are ignored.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Timeline(u32);

debug_text!(Timeline {
    Self(number) => "timeline {number:?}";
});

/// Identifies a backup by its restore epoch (`Timeline`) and its 1-based number in that epoch.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "Round")]
pub struct BackupId(Timeline, u32);

debug_text!(BackupId {
    Self(timeline, number) => "backup {number:?} of {timeline:?}";
});

/// An offset in a channel. Offsets start at 0 after each restore.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Position")]
pub struct ChannelOffset(Timeline, u32);

debug_text!(ChannelOffset {
    Self(timeline, offset) => "offset {offset:?} of {timeline:?}";
});

/// Money that moves between two accounts.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    op: OpId,
    from: u32,
    to: u32,
    amount: i64,
}

debug_text!(Transfer {
    Self { op, from, to, amount } => "({op:?}, {amount:?} from account {from:?} to {to:?})";
});

/// A row of a ledger. Only `method: Archive` sets its timestamp.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Row")]
struct LedgerRow {
    side: Side,
    transfer: Transfer,
    at: Time,
}

debug_text!(LedgerRow {
    Self { side, transfer, at } => "{side:?} {transfer:?} at {at:?}";
});

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Side {
    Debit,
    Credit,
}

/// One service's local snapshot within a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Part")]
pub struct BackupPart {
    /// The ledger rows: those not yet archived when taking a backup, or all when restoring one.
    rows: List<LedgerRow>,
    /// The transfers that were in flight to this service at the snapshot.
    in_flight: List<Transfer>,
    /// The snapshot's timestamp. Rows appended afterwards have later timestamps.
    at: Time,
}

/// The backup store's request for a service's local snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Take")]
pub struct BackupRequest {
    round: BackupId,
    /// The number of this service's rows that the backup store already has.
    archived: usize,
    /// The latest timestamp in the backup store. The snapshot's timestamp is at least this, so that
    /// a service with a slow clock does not limit point-in-time recovery.
    latest: Time,
}

/// Messages between services and the backup store.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A client's request, forwarded to the service that owns the account.
    Forward(OpId, Operation),
    /// A transfer with its channel offset and the timestamp of its debit.
    Credit(ChannelOffset, Transfer, Time),
    /// Marks the channel offset at which the sender took its snapshot.
    Marker(ChannelOffset, BackupId),
    /// Everything before this offset is durable at the receiver.
    Ack(ChannelOffset),
    /// Requests a service's local snapshot for a backup.
    Take(BackupRequest),
    /// The response to `Take`.
    Part(BackupId, BackupPart),
    /// Reports that a service has booted on an empty disk, with the disk's generation.
    Lost(u16),
    /// Orders a service to replace its database, if its disk generation matches.
    Restore(Timeline, u16, BackupPart),
    /// Acknowledges `Restore`.
    Resumed(Timeline),
}

debug_text!(Message {
    Self::Forward(op, operation) => "Forward({op:?}, {operation})";
    Self::Credit(offset, transfer, at) => "Credit({transfer:?}, {offset:?}, at {at:?})";
    Self::Marker(offset, id) => "Marker({offset:?}, {id:?})";
    Self::Ack(offset) => "Ack({offset:?})";
    Self::Take(request) => "Take({request:?})";
    Self::Part(id, part) => "Part({id:?}, {part:?})";
    Self::Lost(disk) => "Lost(disk {disk:?})";
    Self::Restore(timeline, disk, part) => "Restore({timeline:?}, disk {disk:?}, {part:?})";
    Self::Resumed(timeline) => "Resumed({timeline:?})";
});

/// Log records, by role.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A service's record.
    Service(database::Record),
    /// A record of the vault, the off-site backup store.
    Vault(vault::Record),
}

debug_text!(Record {
    Self::Service(inner) => "{inner:?}";
    Self::Vault(inner) => "{inner:?}";
});

embed!(database::Record as Record::Service);
embed!(vault::Record as Record::Vault);

/// Timers of services and the backup store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Retransmits a service's unacknowledged channel items to this peer.
    Retransmit(NodeId),
    /// Resends an unanswered `Take`, `Restore` or `Lost`.
    Retry,
    /// Starts the backup store's next backup.
    Backup,
    /// Starts an operator-initiated restore at the backup store.
    Rewind,
}

steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// A change of a service's database is durable before the service sends or acknowledges
        /// anything.
        ForceLedger => "ledgers.balance",
        /// Channels are FIFO. Otherwise a credit could overtake a snapshot marker, and the backup
        /// would contain the credit without its debit.
        DeliverInOrder => "ledgers.cut",
        /// The timestamp of a credit is at least that of its debit, even if the receiver's clock is
        /// behind.
        StampAfterDebit => "ledgers.cut",
        /// A backup is durable before the backup store treats it as taken.
        ForceBackup => "data_loss",
        /// A restore is durable at the backup store before any service rolls back, so that all of
        /// them do.
        ForceRestore => "progress",
        /// Archives are replayed only up to the latest instant that all of them cover.
        StopAtHorizon => "ledgers.cut",
        /// A restored service credits the transfers that were in flight to it.
        RestoreChannels => "ledgers.in_flight",
        /// A restore rolls back a service's channel offsets along with its ledger. Otherwise new
        /// credits would be mistaken for duplicates.
        RollBackOffsets => "ledgers.balance",
        /// A service ignores channel messages from another restore epoch: their debits may have
        /// been rolled back.
        FenceTimeline => "ledgers.balance",
    }
}

type Ctx<'a> = context::Ctx<'a, BackupRestore>;

/// The state of a node, by role.
#[derive(Clone, Debug, Serialize)]
pub enum BackupRestore {
    /// A service that owns some of the accounts.
    Service(Service),
    /// The off-site backup store.
    Vault(Vault),
}

impl Protocol for BackupRestore {
    const NAME: &'static str = "BackupRestore";
    const SUMMARY: &'static str = "consistent backups and point-in-time recovery across services";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Transfer, RequestKind::Read];
    const WORDS: &'static [&'static CustomTypeInfo] = &[
        patterns::Debited::INFO,
        patterns::Credited::INFO,
        patterns::LostDisk::INFO,
        patterns::RestoreBegins::INFO,
        patterns::RollsBack::INFO,
        patterns::Resumes::INFO,
        patterns::RestoreEnds::INFO,
    ];
    const EXAMPLE_WORKLOAD: &'static str = r#"Transfers(clients: 2, rate: "20/s", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Ledgers, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    const ALTERNATIVES: &'static [Alternative] = settings::ALTERNATIVES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        self.service().on_request(op, operation, ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        use database::ChannelItem::{Credit, Marker};
        match message {
            Message::Forward(op, operation) => self.service().on_request(op, operation, ctx),
            Message::Credit(offset, transfer, at) => {
                self.service().on_item(from, offset, Credit(transfer, at), ctx);
            }
            Message::Marker(offset, round) => {
                self.service().on_item(from, offset, Marker(round), ctx);
            }
            Message::Ack(acked) => self.service().on_ack(from, acked, ctx),
            Message::Take(take) => self.service().on_take(take, ctx),
            Message::Part(round, part) => self.vault().on_part(from, round, part, ctx),
            Message::Lost(disk) => self.vault().on_lost(from, disk, ctx),
            Message::Restore(timeline, disk, part) => {
                self.service().on_restore(timeline, disk, part, ctx);
            }
            Message::Resumed(timeline) => self.vault().on_resumed(from, timeline, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match (timer, self) {
            (Timer::Retransmit(to), node) => node.service().retransmit(to, ctx),
            (Timer::Retry, Self::Service(service)) => service.report_loss(ctx),
            (Timer::Retry, Self::Vault(vault)) => vault.send_requests(ctx),
            (Timer::Backup, node) => node.vault().begin_backup(ctx),
            (Timer::Rewind, node) => node.vault().rewind(ctx),
        }
    }

    fn apply(&mut self, record: Logged<Record>) {
        const ROLE_INVARIANT: &str = "a node logs the records of its role";
        match self {
            Self::Service(service) => {
                service.database.apply(record.narrow().expect(ROLE_INVARIANT));
            }
            Self::Vault(vault) => vault.apply(record.narrow().expect(ROLE_INVARIANT)),
        }
    }

    fn facts(record: &Record, facts: &mut Facts) {
        if let Record::Service(record) = record {
            record.facts(facts);
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        match self {
            Self::Service(service) => service.on_boot(ctx),
            Self::Vault(vault) => vault.on_boot(ctx),
        }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        if me == config.vault() {
            Self::Vault(Vault::new(config))
        } else {
            Self::Service(Service::default())
        }
    }

    fn declarations(_: &Config) -> Declarations {
        crate::vocabulary::declare(events::BACKUP_RESTORE)
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.topology()
    }

    fn settings() -> Option<SettingsSchema> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.refused()
    }

    fn topic(message: &Message) -> Topic {
        match *message {
            Message::Forward(op, _) | Message::Credit(_, Transfer { op, .. }, _) => op.into(),
            _ => Topic::NONE,
        }
    }

    fn waiting(&self) -> Option<String> {
        match self {
            Self::Service(service) => service.waiting(),
            Self::Vault(vault) => vault.waiting(),
        }
    }

    fn tolerance(_: &Config) -> FaultTolerance {
        FaultTolerance { unavailable_max: u16::MAX, amnesia_max: u16::MAX }
    }
}

impl BackupRestore {
    fn service(&mut self) -> &mut Service {
        let Self::Service(service) = self else { unreachable!("only services get this event") };
        service
    }

    fn vault(&mut self) -> &mut Vault {
        let Self::Vault(vault) = self else { unreachable!("only the vault gets this event") };
        vault
    }
}
