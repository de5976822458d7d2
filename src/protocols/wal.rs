//! Write-ahead logging: a change is acknowledged once it is logged, and its page is written later.
//!
//! ```text
//!  client      primary                                        standby
//!    ├─ write ──▶│  append to log.N (cache)                       │
//!    │           ● force the log: one at a time,                  │
//!    │           │  later writes join the next force              │
//!    │           ├── Ship ───────────────────────────────────────▶│
//!    │           │                                                ● force its log
//!    │           │◀────────────────────────────────────── Shipped ┤
//!    │◀── done ──┤  (synchronous: only now)                       │
//!    │           │  fuzzy checkpoint, concurrent with writes:
//!    │           │  dirty pages ──▶ ● sync ──▶ ● checkpoint.tmp ──▶ rename ──▶ ● directory
//!    │           │  then older log segments are removed
//!    │           ╳  crash: checkpoint ──▶ pages ──▶ redo the rest of the log ──▶ serve
//! ```
//!
//! A commit costs one sequential force, however many pages it touches, and concurrent commits share
//! that force. In exchange, the node needs recovery and must follow three ordering rules: a change
//! is durable before it is acknowledged, read or shipped; the log is synced before the page; and
//! the checkpoint is durable before the log is truncated. Each is needed to survive some crash.
//!
//! Recovery truncates a torn log tail and rejects a corrupt log; `journal.rs` distinguishes the
//! two. Pages carry their number, LSN and checksum, and the checkpoint records each page's minimum
//! LSN, so stale and misdirected pages are rejected too.
//!
//! Two nodes cannot distinguish a crash from a partition. With failover enabled, the primary serves
//! only under a lease that the standby renews, and the standby waits until every lease has expired.
//! At most one node serves, and none does while the standby is down. A promoted standby runs alone;
//! the old primary never serves again.
//!
//! Based on ARIES (Mohan et al., 1992), and on Gray & Reuter (1993), chapters 9 and 12, for group
//! commit, log shipping and takeover.
//!
//! Background work is in `wal/checkpoints.rs`, `wal/recovery.rs` and `wal/standby.rs`. Each write
//! is its own transaction, unless the settings enable those of `wal/transactions.rs`, which need undo.
//!
//! The guarantees exclude disks that falsely acknowledge a sync. A standby helps only if the
//! primary never returns: a restarted primary trusts its own files, so the loss goes undetected.
//!
//! Limits: all pages fit in memory, and there are at most 65,536. A standby must start together
//! with its primary. Leases require clocks that never jump back and that drift by less than
//! `silence` minus `lease`.

use crate::{
    base::{
        debug_text::debug_text,
        ids::{Lsn, TxnId},
        model_version::Correction,
        settings::Described as _,
    },
    engine::{
        api::{
            card::{Card, CardContext},
            context,
            files::SyncFailureAction,
            protocol::{FaultTolerance, LivenessQuorum, Protocol},
        },
        events::custom::{CustomType as _, CustomTypeInfo},
        observe::work::Work,
        storage::disk::FileName,
    },
    protocols::{
        blocks::journal::{self, Journal},
        prelude::*,
    },
    vocabulary::{
        declare, declare_in, events,
        patterns::{CommitLogged, RollbackLogged, Serves, UndoLogged, UpdateLogged},
        sentences,
    },
};
use pages::{Change, Page};
use serde::{Deserialize, Serialize};
use settings::{Acknowledge, PRIMARY, STANDBY, SealPolicy, Standby, StandbyReads};
use transactions::TransactionTable;

pub use settings::Config;

pub mod settings;

mod buffer_pool;
mod captions;
mod card;
mod checkpoints;
mod damage;
mod guarantees;
mod pages;
mod records;
mod recovery;
mod standby;
mod transactions;
mod undo;

const PAGE_FILE: FileName = FileName::only("pages");
const CHECKPOINT_FILE: FileName = FileName::only("checkpoint");
const CHECKPOINT_TMP_FILE: FileName = FileName::only("checkpoint.tmp");
/// A marker file that exists once the standby has been promoted.
const PROMOTION_MARKER: FileName = FileName::only("succession");

/// The capacity of the page file.
const PAGES_MAX: u32 = 1 << 16;

/// The maximum number of changes shipped in one message.
const SHIPMENT_MAX: usize = 64;

/// How often a node retries a seal on a full disk.
const SEAL_RETRY_INTERVAL: Duration = Duration::from_millis(1);

/// Disk completions, which a node sends to itself, and log-shipping messages.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A log force has completed.
    Forced(ForcedLsns),
    /// The pages of a checkpoint have been synced.
    PagesSynced,
    /// Ships changes to the standby. Also serves as a heartbeat.
    Ship(LogBatch),
    /// Acknowledges the standby's durable LSN. The time is either the acknowledged batch's send
    /// time, which renews the primary's lease, or zero.
    Shipped(Lsn, Time),
    /// Informs the old primary that the standby has been promoted.
    #[doc(alias = "Promoted")]
    Succeeded,
}

debug_text!(Message {
    Self::Forced(lsns) => "Forced({lsns:?})";
    Self::PagesSynced => "PagesSynced";
    Self::Ship(batch) => "Ship({batch:?})";
    Self::Shipped(lsn, at) => "Shipped(up to {lsn:?}, sent at {at:?})";
    Self::Succeeded => "Succeeded";
});

/// The LSNs covered by a log force.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Force")]
pub struct ForcedLsns {
    /// The last LSN that the force makes durable.
    upto: Lsn,
    /// The highest LSN that was synced before this batch, as recorded in the batch's log frames.
    vouches: Lsn,
}

debug_text!(ForcedLsns {
    Self { upto, vouches } => "(up to {upto:?}, synced before {vouches:?})";
});

/// A batch of log changes sent to the standby.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Shipment")]
pub struct LogBatch {
    /// The LSN before the first change.
    after: Lsn,
    changes: Vec<Change>,
    /// The send time on the primary's clock.
    sent: Time,
}

debug_text!(LogBatch {
    Self { after, changes, sent } => "(after {after:?}, {changes:?}, sent at {sent:?})";
});

/// The timers of the primary and the standby.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// The group-commit window or the periodic sync interval has elapsed, or a seal is retried.
    Force,
    /// The log is idle, so the node appends an empty log record that marks the last batch as
    /// synced.
    Seal,
    /// Starts a checkpoint.
    Checkpoint,
    /// Writes the checkpoint's next page.
    WritePage,
    /// Resends unacknowledged changes, or sends a heartbeat.
    Ship,
    /// The standby's failure-detection timeout.
    TakeOver,
    /// A transfer makes its second update.
    Debit(TxnId),
    /// Recovery undoes the next update of a loser.
    Undo,
}

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// The log is synced before a write is acknowledged.
        ForceBeforeAcknowledge => "recovery.acknowledged",
        /// A read waits until the value that it returns is durable, because the write may not be
        /// synced yet.
        ReadOnlyDurable => "recovery.read",
        /// Recovery rejects log frames with an invalid checksum.
        Checksum => "recovery.prefix",
        /// Recovery rejects a frame that does not link to its predecessor, because it may predate a
        /// truncation.
        ChainChecksums => "recovery.prefix",
        /// Recovery rejects corrupt, stale and misdirected pages.
        CheckPages => "recovery.prefix",
        /// The log is synced up to the latest change of a page before the page is written.
        LogBeforePage => "recovery.refusal",
        /// Pages are synced before the checkpoint that lists them. Otherwise an ordinary crash can
        /// make recovery fail.
        SyncPages => "progress",
        /// A checkpoint is synced before it replaces the previous one. Otherwise an ordinary crash
        /// can make recovery fail.
        SyncCheckpoint => "progress",
        /// The log is truncated only after the checkpoint is durable. Otherwise a crash leaves a
        /// gap between the two.
        KeepLogUntilCheckpoint => "progress",
        /// The directory is synced before a new file is relied on.
        SyncNames => "recovery.acknowledged",
        /// A node stops after a failed sync, because a retry would succeed without writing the lost
        /// data.
        StopAfterFailedSync => "recovery.acknowledged",
        /// The primary syncs a change before shipping it.
        ForceBeforeShipping => "shipping.durable_first",
        /// A synchronous standby has synced a change before it is acknowledged.
        AwaitStandby => "takeover.acknowledged",
        /// The primary serves only while it holds a lease from the standby.
        HoldLease => "linearizable",
        /// The standby makes its promotion durable before serving.
        SyncSuccession => "takeover.acknowledged",
        /// The standby redirects clients that have seen a later LSN than it has synced.
        CheckSession => "sessions.read_your_writes",
        /// Recovery undoes the updates of the transactions that had not ended.
        UndoLosers => "recovery.atomic",
        /// Each undo is logged, so that a later recovery does not undo the update again.
        LogCompensation => "recovery.idempotent",
        /// A checkpoint keeps the log of the open transactions. Otherwise recovery cannot undo them.
        KeepLogOfOpen => "progress",
        /// A page's first change after a checkpoint logs its image. Otherwise recovery cannot
        /// rebuild a torn page.
        LogFullPage => "progress",
    }
}

type Ctx<'a> = context::Ctx<'a, Wal>;

/// One node: primary, or standby.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Wal {
    // Recovered from the files.
    journal: Journal,
    pages: Table<u32, Page>,
    checkpoint_lsn: Lsn,
    role: Role,
    // Lost in a crash.
    /// The highest LSN that a log record on disk marks as synced.
    sealed_lsn: Lsn,
    force_state: ForceState,
    /// Responses that are held back until their LSN is committed.
    pending_responses: List<(Lsn, OpId, Answer)>,
    checkpoint_progress: Option<CheckpointProgress>,
    /// Changes that the standby may not have, oldest first.
    unacked_changes: Table<Lsn, Change>,
    /// The highest LSN known to be durable on the standby.
    standby_lsn: Lsn,
    lease_expiry: Time,
    /// If pages can tear: a page whose LSN is not above this one has no image since the checkpoint.
    #[serde(skip_serializing_if = "Option::is_none")]
    image_horizon: Option<Lsn>,
    #[serde(skip_serializing_if = "Option::is_none")]
    transactions: Option<Box<TransactionTable>>,
}

/// A node's replication role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
enum Role {
    /// Serves clients, subject to the lease if failover is enabled.
    #[default]
    Primary,
    /// A primary that is waiting for its first lease since booting.
    AwaitingLease,
    /// Replicates the primary's log.
    Standby,
    /// A standby that has taken over and serves clients.
    Promoted,
    /// A former primary that the standby has replaced.
    Deposed,
    /// Unavailable because recovery failed with this error.
    RecoveryFailed(String),
    /// Unavailable until recovery has undone the losers.
    Undoing,
}

/// Whether the log is being forced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
enum ForceState {
    #[default]
    Idle,
    /// Waiting for the group-commit window to end.
    Scheduled,
    InProgress,
}

/// A checkpoint in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct CheckpointProgress {
    redo_lsn: Lsn,
    /// The pages still to be written, in reverse order.
    remaining_pages: List<u32>,
}

impl Protocol for Wal {
    const NAME: &'static str = "Wal";
    const SUMMARY: &'static str =
        "a key-value store with a write-ahead log, checkpoints and a standby";
    const UNDERSTANDS: &'static [RequestKind] =
        &[RequestKind::Read, RequestKind::Write, RequestKind::Transfer, RequestKind::Audit];
    const WORDS: &'static [&'static CustomTypeInfo] = &[
        UpdateLogged::INFO,
        UndoLogged::INFO,
        CommitLogged::INFO,
        RollbackLogged::INFO,
        Serves::INFO,
    ];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Registers(clients: 2, rate: "50/s", keys: 8, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Recovery, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    type Config = Config;
    type Message = Message;
    type Record = ();
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match operation {
            _ if self.transactions.is_some() => self.begin_transaction(op, operation, ctx),
            Operation::Read { key } if self.serves_standby_reads(ctx) => {
                self.read_on_standby(op, key, ctx);
            }
            _ if !self.may_serve(ctx) => self.redirect(op, ctx),
            Operation::Write { key, .. } if locate_key(key, ctx).0 >= PAGES_MAX => reject(op, ctx),
            Operation::Write { key, value } => self.write(op, Change { key, value }, ctx),
            Operation::Read { key } => self.read(op, key, ctx),
            _ => reject(op, ctx),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Forced(force) => self.on_forced(force, ctx),
            Message::PagesSynced => self.finish_checkpoint(ctx),
            Message::Ship(batch) => self.on_ship(from, batch, ctx),
            Message::Shipped(last_lsn, sent_at) => self.on_shipped(last_lsn, sent_at, ctx),
            Message::Succeeded => self.step_down(),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Force => self.on_force_timer(ctx),
            Timer::Seal => self.seal(ctx),
            Timer::Checkpoint => self.begin_checkpoint(ctx),
            Timer::WritePage => self.write_page(ctx),
            Timer::Ship => self.on_ship_timer(ctx),
            Timer::TakeOver => self.take_over(ctx),
            Timer::Debit(txn) => self.debit(txn, ctx),
            Timer::Undo => self.on_undo_timer(ctx),
        }
    }

    /// Recovers from the files, then starts the timers.
    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if let Err(error) = self.recover(ctx) {
            ctx.note(|| Work::remark(format!("restarted, and found that {}", error.reason)));
            ctx.emit(Fact::Refuses(u64::from(error.lsn.0)));
            self.role = Role::RecoveryFailed(error.reason);
            return;
        }
        self.set_timers(ctx);
    }

    /// Stops the node, because retrying a failed sync would not restore the lost writes.
    fn on_failed_sync(&mut self, ctx: &mut Ctx<'_>) -> SyncFailureAction {
        if ctx.step(Step::StopAfterFailedSync) {
            SyncFailureAction::Stop
        } else {
            SyncFailureAction::Retry
        }
    }

    fn new(config: &Config, _: NodeId) -> Self {
        Self { transactions: config.transactions.map(|_| Box::default()), ..Self::default() }
    }

    fn declarations(config: &Config) -> Declarations {
        let (of_keys, of_accounts) = Self::UNDERSTANDS.split_at(2);
        let declarations = match config.transactions {
            Some(_) => Declarations {
                requests: Some(of_accounts),
                ..declare_in(sentences::UNDO_LOG, events::WAL_TRANSACTIONS)
            },
            None => Declarations {
                requests: Some(of_keys),
                unused_types: Self::WORDS.to_vec(),
                ..declare(events::WAL)
            },
        };
        Declarations {
            name_write: Some(pages::name_write),
            caption: Some(captions::caption),
            symptoms: guarantees::SYMPTOMS,
            ..declarations
        }
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.topology()
    }

    fn settings() -> Option<SettingsSchema> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.validate()
    }

    fn idle_settings(config: &Config) -> Vec<UnusedSetting> {
        config.ineffective_settings()
    }

    fn unreachable_properties(
        config: &Config,
        inputs: &ScenarioInputs<'_>,
    ) -> Vec<UnreachableProperty> {
        guarantees::unreachable_properties(config, inputs)
    }

    fn sufficient_core(config: &Config) -> LivenessQuorum {
        config.sufficient_core()
    }

    fn tolerance(_: &Config) -> FaultTolerance {
        Config::tolerance()
    }

    /// Does nothing: all durable state is in raw files, so there are no typed log records.
    fn apply(&mut self, record: Logged<()>) {
        record.into_inner();
    }

    fn facts((): &(), _: &mut Facts) {}

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Ship(batch) => Topic(u64::from(batch.after.0) + 1),
            Message::Shipped(last_lsn, _) => Topic(u64::from(last_lsn.0) + 1),
            Message::Forced(_) | Message::PagesSynced | Message::Succeeded => Topic::NONE,
        }
    }

    fn card(&self, context: &CardContext<'_, Self>) -> Option<Card> {
        Some(card::of(self, context))
    }

    fn waiting(&self) -> Option<String> {
        if let Role::RecoveryFailed(reason) = &self.role {
            return Some(format!("an operator to repair its files: {reason}"));
        }
        if let Some((txn, _)) = self.transactions.as_ref().and_then(|table| table.open.first()) {
            return Some(format!("the end of {txn}"));
        }
        let (lsn, op, _) = self.pending_responses.first()?;
        Some(format!("the log to be durable up to {lsn}, to answer {op}"))
    }
}

/// Handlers for client reads and writes.
impl Wal {
    /// Logs a write and applies it in memory. A later checkpoint writes the page.
    fn write(&mut self, op: OpId, change: Change, ctx: &mut Ctx<'_>) {
        if !ctx.has_room() {
            return reject(op, ctx);
        }
        let lsn = self.log(change, ctx);
        self.reply_when_committed(lsn, op, Answer::Done, ctx);
    }

    fn read(&mut self, op: OpId, key: u32, ctx: &mut Ctx<'_>) {
        let (lsn, value) = self.lookup(key, ctx);
        if lsn > self.commit_lsn(ctx) && !ctx.step(Step::ReadOnlyDurable) {
            ctx.overtake();
            return send_response(lsn, op, Answer::Value(value), ctx);
        }
        self.reply_when_committed(lsn, op, Answer::Value(value), ctx);
    }

    /// Returns the LSN of a key's page and the key's value.
    fn lookup(&self, key: u32, ctx: &Ctx<'_>) -> (Lsn, i64) {
        let (page_number, slot) = locate_key(key, ctx);
        let page = self.pages.get(&page_number);
        page.map_or((Lsn(0), 0), |page| (page.lsn, page.values[slot]))
    }

    fn log(&mut self, change: Change, ctx: &mut Ctx<'_>) -> Lsn {
        self.rotate_full_segment(ctx);
        let Change { key, value } = change;
        ctx.emit(Fact::Logged { lsn: u64::from(self.journal.last().next().0), key, value });
        let lsn = self.append(&change.encode(), Some(change), ctx);
        if self.has_standby(ctx) {
            self.unacked_changes.insert(lsn, change);
            if !ctx.step(Step::ForceBeforeShipping) {
                self.ship(lsn, ctx);
            }
        }
        lsn
    }

    fn rotate_full_segment(&mut self, ctx: &mut Ctx<'_>) {
        if self.journal.segment_bytes() >= ctx.config().segment_bytes {
            self.journal.end_segment(JOURNAL_STEPS, ctx);
            self.report_blocking_sync(ctx);
            self.journal.begin_next_segment(JOURNAL_STEPS, ctx);
            ctx.emit(Fact::Synced(u64::from(self.journal.last().0)));
        }
    }

    /// Appends a record, with its page's image if that is due, and applies its change in memory.
    fn append(&mut self, record: &[u8], change: Option<Change>, ctx: &mut Ctx<'_>) -> Lsn {
        let Some(change) = change else { return self.journal.append(record, ctx) };
        let needs_image = self.image_horizon.is_some_and(|it| self.lookup(change.key, ctx).0 <= it);
        let lsn = if needs_image && ctx.step(Step::LogFullPage) {
            let (page_number, slot) = locate_key(change.key, ctx);
            let image = self.page_mut(page_number, ctx).image_with(slot, change.value);
            let payload: List<u8> = record.iter().copied().chain(image).collect();
            self.journal.append(&payload, ctx)
        } else {
            self.journal.append(record, ctx)
        };
        self.redo(lsn, change, ctx);
        lsn
    }

    fn page_mut(&mut self, page_number: u32, ctx: &Ctx<'_>) -> &mut Page {
        let page = self.pages.entry_or_default(page_number);
        page.values.resize(usize::from(ctx.config().keys_per_page), 0);
        page
    }

    /// Reports a sync of the whole log before the handler writes anything that relies on it. If a
    /// crash came between that write and the report, a justified refusal would look like an error.
    fn report_blocking_sync(&self, ctx: &mut Ctx<'_>) {
        if ctx.has(Correction::SyncReportedAtOnce) {
            ctx.emit(Fact::Synced(u64::from(self.journal.last().0)));
        }
    }

    /// Applies a change in memory, both in normal operation and during recovery.
    fn redo(&mut self, lsn: Lsn, change: Change, ctx: &Ctx<'_>) {
        let (page_number, slot) = locate_key(change.key, ctx);
        if page_number >= PAGES_MAX {
            return; // A corrupt frame, accepted because checksums are ablated.
        }
        let page = self.page_mut(page_number, ctx);
        if lsn > page.lsn {
            (page.lsn, page.values[slot]) = (lsn, change.value);
        }
    }
}

/// Holding back responses until they are committed.
impl Wal {
    /// Returns the highest LSN that meets the configured durability requirements.
    fn commit_lsn(&self, ctx: &mut Ctx<'_>) -> Lsn {
        let config = ctx.config();
        let local_lsn = match config.acknowledge {
            Acknowledge::Interval(_) | Acknowledge::Never => self.journal.last(),
            Acknowledge::EachCommit | Acknowledge::Group { .. } => self.durable_lsn(ctx),
        };
        let is_synchronous = self.has_standby(ctx) && config.standby == Standby::Synchronous;
        if is_synchronous && ctx.step(Step::AwaitStandby) {
            local_lsn.min(self.standby_lsn)
        } else {
            local_lsn
        }
    }

    /// Returns the highest LSN that needs no further sync on this node.
    fn durable_lsn(&self, ctx: &Ctx<'_>) -> Lsn {
        match ctx.config().seal {
            SealPolicy::BeforeAcknowledge => self.sealed_lsn,
            SealPolicy::Never | SealPolicy::WhenIdle(_) => self.journal.synced(),
        }
    }

    fn reply_when_committed(&mut self, lsn: Lsn, op: OpId, answer: Answer, ctx: &mut Ctx<'_>) {
        if lsn <= self.commit_lsn(ctx) {
            ctx.overtake();
            return send_response(lsn, op, answer, ctx);
        }
        self.pending_responses.push((lsn, op, answer));
        self.request_force(ctx);
    }

    /// Sends the held responses whose LSN has been committed.
    fn send_committed_responses(&mut self, ctx: &mut Ctx<'_>) {
        if self.pending_responses.is_empty() || !self.may_serve(ctx) {
            return;
        }
        let commit_lsn = self.commit_lsn(ctx);
        self.pending_responses.retain(|&(lsn, op, answer)| {
            if lsn <= commit_lsn {
                send_response(lsn, op, answer, ctx);
            }
            lsn > commit_lsn
        });
    }
}

/// Group commit: one log sync at a time, covering all writes so far.
impl Wal {
    fn request_force(&mut self, ctx: &mut Ctx<'_>) {
        if self.force_state != ForceState::Idle {
            return;
        }
        match ctx.config().acknowledge {
            Acknowledge::Group { window } if !window.is_zero() => {
                self.force_state = ForceState::Scheduled;
                ctx.set_timer(window, Timer::Force);
            }
            Acknowledge::EachCommit | Acknowledge::Group { .. } => self.force(ctx),
            Acknowledge::Interval(_) | Acknowledge::Never => {}
        }
    }

    fn force(&mut self, ctx: &mut Ctx<'_>) {
        let mut sealed_lsn = self.journal.synced();
        let is_fully_synced = self.journal.last() == sealed_lsn;
        let should_seal = is_fully_synced || ctx.config().seal == SealPolicy::BeforeAcknowledge;
        if sealed_lsn > self.sealed_lsn && should_seal {
            if ctx.has_room() {
                self.journal.seal(ctx);
            } else {
                sealed_lsn = self.sealed_lsn;
            }
        }
        let force = ForcedLsns { upto: self.journal.last(), vouches: sealed_lsn };
        if ctx.config().acknowledge == Acknowledge::EachCommit {
            ctx.sync_file(Step::ForceBeforeAcknowledge, self.journal.file());
            return self.complete_force(force, ctx);
        }
        self.force_state = ForceState::InProgress;
        ctx.sync_file_grouped(Step::ForceBeforeAcknowledge, self.journal.file());
        ctx.send(ctx.me(), Message::Forced(force));
    }

    fn on_forced(&mut self, force: ForcedLsns, ctx: &mut Ctx<'_>) {
        self.force_state = ForceState::Idle;
        ctx.overtake();
        self.complete_force(force, ctx);
    }

    fn complete_force(
        &mut self,
        ForcedLsns { upto: last_lsn, vouches: sealed_lsn }: ForcedLsns,
        ctx: &mut Ctx<'_>,
    ) {
        self.journal.note_synced(last_lsn);
        self.sealed_lsn = self.sealed_lsn.max(sealed_lsn);
        ctx.emit(Fact::Synced(u64::from(last_lsn.0)));
        let exposed_lsn = self.exposed_lsn(last_lsn, ctx);
        match self.role {
            Role::Standby => self.acknowledge_durable(exposed_lsn, ctx),
            _ => self.ship(exposed_lsn, ctx),
        }
        self.send_committed_responses(ctx);
        if self.pending_responses.iter().any(|&(lsn, ..)| lsn > self.durable_lsn(ctx)) {
            self.force_again(ctx);
        } else if let SealPolicy::WhenIdle(idle) = ctx.config().seal {
            ctx.set_timer(idle, Timer::Seal);
        }
    }

    /// Follows a force that has left changes unsynced or unsealed.
    fn force_again(&mut self, ctx: &mut Ctx<'_>) {
        // Without space for a seal, forces would repeat forever. With `EachCommit` they would also
        // recurse, so that case is paced in every model version.
        let is_paced = requires_seal(ctx) || ctx.config().acknowledge == Acknowledge::EachCommit;
        if is_paced && !ctx.has_room() {
            ctx.set_timer(SEAL_RETRY_INTERVAL, Timer::Force);
        } else {
            self.request_force(ctx);
        }
    }

    /// Forces the log at the end of the group-commit window or the sync interval.
    fn on_force_timer(&mut self, ctx: &mut Ctx<'_>) {
        if let Acknowledge::Interval(interval) = ctx.config().acknowledge {
            ctx.set_timer(interval, Timer::Force);
        }
        if self.force_state == ForceState::InProgress {
            return;
        }
        self.force_state = ForceState::Idle; // Waiting only for the standby needs no force.
        if self.journal.last() > self.sealed_lsn {
            self.force(ctx);
        }
    }

    /// Appends an empty log record that marks the last batch as synced, so that recovery does not
    /// mistake corruption in that batch for a torn write.
    fn seal(&mut self, ctx: &mut Ctx<'_>) {
        if self.force_state == ForceState::Idle
            && self.journal.synced() > self.sealed_lsn
            && ctx.has_room()
        {
            self.force(ctx);
        }
    }
}

/// Returns whether a change must be sealed before the node exposes it in any way. Until then, bit
/// rot and a restart can remove the change without an error.
fn requires_seal(ctx: &mut Ctx<'_>) -> bool {
    ctx.config().seal == SealPolicy::BeforeAcknowledge && ctx.has(Correction::SealedBeforeExposed)
}

const JOURNAL_STEPS: journal::Steps<Step> =
    journal::Steps { content: Step::ForceBeforeAcknowledge, names: Step::SyncNames };

/// Redirecting clients to the serving node, if it is known.
impl Wal {
    fn redirect(&self, op: OpId, ctx: &mut Ctx<'_>) {
        let server = match self.role {
            Role::Standby => PRIMARY,
            Role::Deposed => STANDBY,
            _ => return reject(op, ctx),
        };
        ctx.overtake();
        ctx.redirect(op, server);
    }
}

/// Replies to a client. With standby reads, includes the LSN as a session token.
fn send_response(lsn: Lsn, op: OpId, answer: Answer, ctx: &mut Ctx<'_>) {
    match ctx.config().standby_reads {
        StandbyReads::Refused => ctx.reply(op, answer),
        StandbyReads::Served => ctx.reply_seen(op, answer, lsn.0.into()),
    }
}

/// Rejects a request, guaranteeing that it has no effect.
fn reject(op: OpId, ctx: &mut Ctx<'_>) {
    ctx.overtake();
    ctx.reply(op, Answer::NotDone);
}

/// Returns a key's page number and slot.
fn locate_key(key: u32, ctx: &Ctx<'_>) -> (u32, usize) {
    let keys = u32::from(ctx.config().keys_per_page);
    (key / keys, (key % keys) as usize)
}

#[cfg(test)]
mod tests;
