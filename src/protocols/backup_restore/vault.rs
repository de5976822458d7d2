//! The backup store (`vault`): it collects backups, and rolls all services back to one of them.
//!
//! ```text
//!   archive of s1   ─ row ─ row ─┬─ row ───────┬─▶      a backup is a length of each archive,
//!   archive of s2   ─ row ───────┴─ row ─ row ─┴─▶      and the transfers in flight there
//! ```
//!
//! Backups are incremental: a service sends each row once. A restore discards all that follows its
//! backup.

use super::{
    BackupId, BackupPart, BackupRequest, Config, Ctx, LedgerRow, Message, Side, Step, Timeline,
    Timer, Transfer,
    database::TICK,
    settings::{Method, Rewind},
};
use crate::{
    base::{debug_text::debug_text, table::Set},
    engine::events::custom::CustomType as _,
    protocols::prelude::*,
    vocabulary::patterns,
};
use serde::{Deserialize, Serialize};

/// The log records of the backup store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    Stored { at: Time, parts: List<(NodeId, BackupPart)> },
    Restoring { cause: RestoreCause, to: Backup },
}

/// Why services are restored.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Cause")]
pub enum RestoreCause {
    Operator,
    Lost(NodeId, u16),
}

debug_text!(RestoreCause {
    Self::Operator => "Operator";
    Self::Lost(node, disk) => "Lost({node:?}, disk {disk:?})";
});

/// A restorable state of all services.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// The completion time. With `Archive` it is a watermark: every archive is complete up to this
    /// timestamp.
    at: Time,
    lengths: List<usize>,
    in_flight: List<Transfer>,
}

/// The state of the vault, which stores the backups.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Vault {
    // Durable.
    timeline: Timeline,
    /// The number of backups since the last restore.
    backup_count: u32,
    archives: List<List<LedgerRow>>,
    /// Backups, oldest first, starting with the empty state.
    backups: List<Backup>,
    disks: List<u16>,
    has_rewound: bool,

    // Lost in a crash.
    /// Services that have not yet sent their local snapshot for the current backup.
    collecting: NodeSet,
    parts: List<(NodeId, BackupPart)>,
    /// Services that have not yet acknowledged the current restore.
    restoring: NodeSet,
}

/// The backup store's handlers for collecting backups.
impl Vault {
    fn schedule_backup(&self, ctx: &mut Ctx<'_>) {
        let Config { method, every, services, backups_max, .. } = *ctx.config();
        let backups_per_interval = if method == Method::Separate { services } else { 1 };
        if backups_max.is_none_or(|max| self.backups.len() <= max as usize) {
            ctx.set_timer(every / u64::from(backups_per_interval), Timer::Backup);
        }
    }

    pub(super) fn begin_backup(&mut self, ctx: &mut Ctx<'_>) {
        self.collecting = match ctx.config().method {
            Method::Separate => NodeSet::of(ctx.config().owner(self.backup_count)),
            Method::Cut | Method::Archive => ctx.config().all_services(),
        };
        self.send_requests(ctx);
    }

    /// Sends `Take` or `Restore` to each service that has not responded.
    pub(super) fn send_requests(&self, ctx: &mut Ctx<'_>) {
        for service in self.collecting.iter() {
            let archived = self.archives[usize::from(service.0)].len();
            let round = BackupId(self.timeline, self.backup_count + 1);
            ctx.send(
                service,
                Message::Take(BackupRequest { round, archived, latest: self.latest_timestamp() }),
            );
        }
        for service in self.restoring.iter() {
            let Backup { at, in_flight, .. } = self.newest_backup();
            let mut in_flight = in_flight.clone();
            in_flight.retain(|transfer| ctx.config().owner(transfer.to) == service);
            let index = usize::from(service.0);
            let part = BackupPart { rows: self.archives[index].clone(), in_flight, at: *at };
            ctx.send(service, Message::Restore(self.timeline, self.disks[index], part));
        }
        ctx.set_timer(ctx.config().timeout, Timer::Retry);
    }

    pub(super) fn on_part(
        &mut self,
        from: NodeId,
        backup_id: BackupId,
        part: BackupPart,
        ctx: &mut Ctx<'_>,
    ) {
        if backup_id != BackupId(self.timeline, self.backup_count + 1)
            || !self.collecting.contains(from)
        {
            return;
        }
        self.collecting.remove(from);
        self.parts.push((from, part));
        if self.collecting.is_empty() {
            let parts = std::mem::take(&mut self.parts);
            let at = match ctx.config().method {
                Method::Archive => parts.iter().fold(Time::MAX, |at, (_, part)| at.min(part.at)),
                Method::Separate | Method::Cut => ctx.now().max(self.newest_backup().at + TICK),
            };
            ctx.cancel_timer(Timer::Retry);
            self.apply(ctx.force(Step::ForceBackup, Record::Stored { at, parts }));
            self.schedule_backup(ctx);
        }
    }

    fn newest_backup(&self) -> &Backup {
        self.backups.last().expect("the initial empty backup is never removed")
    }

    /// Returns the latest timestamp of any archived row.
    fn latest_timestamp(&self) -> Time {
        self.archives.iter().filter_map(|rows| Some(rows.last()?.at)).fold(Time::ZERO, Time::max)
    }
}

/// The backup store's handlers for restoring a backup.
impl Vault {
    pub(super) fn on_lost(&mut self, service: NodeId, disk: u16, ctx: &mut Ctx<'_>) {
        if self.disks[usize::from(service.0)] < disk && ctx.disk_number() == 0 {
            self.restore(RestoreCause::Lost(service, disk), Time::MAX, ctx);
        }
    }

    pub(super) fn rewind(&mut self, ctx: &mut Ctx<'_>) {
        let Rewind::Once { by, .. } = ctx.config().rewind else { return };
        let target = match by {
            Duration::ZERO => Time::MAX,
            by => Time::ZERO + ctx.now().saturating_since(Time::ZERO + by),
        };
        self.restore(RestoreCause::Operator, target, ctx);
    }

    fn restore(&mut self, cause: RestoreCause, target: Time, ctx: &mut Ctx<'_>) {
        let to = if ctx.config().method == Method::Archive {
            let end = if ctx.step(Step::StopAtHorizon) {
                self.newest_backup().at
            } else {
                self.latest_timestamp()
            };
            self.replay_until(target.min(end))
        } else {
            let before = self.backups.iter().rfind(|backup| backup.at <= target);
            before.expect("the initial empty backup precedes every target").clone()
        };
        ctx.emit(patterns::RestoreBegins::INFO.encode_single(self.timeline.0 + 1));
        ctx.cancel_timer(Timer::Backup);
        self.apply(ctx.force(Step::ForceRestore, Record::Restoring { cause, to }));
        self.read_backup(ctx);
    }

    /// Rebuilds the state at time `at` from the archived rows. A transfer that was debited but not
    /// yet credited by then is treated as in flight.
    fn replay_until(&self, at: Time) -> Backup {
        let prefixes =
            self.archives.iter().map(|rows| &rows[..rows.partition_point(|row| row.at <= at)]);
        let transfers_on = |side| {
            prefixes.clone().flatten().filter(move |row| row.side == side).map(|row| row.transfer)
        };
        let credited: Set<OpId> = transfers_on(Side::Credit).map(|transfer| transfer.op).collect();
        let in_flight =
            transfers_on(Side::Debit).filter(|transfer| !credited.contains(&transfer.op));
        Backup {
            at,
            in_flight: in_flight.collect(),
            lengths: prefixes.map(<[LedgerRow]>::len).collect(),
        }
    }

    fn read_backup(&mut self, ctx: &mut Ctx<'_>) {
        (self.collecting, self.restoring) = (NodeSet::EMPTY, ctx.config().all_services());
        self.parts.clear();
        let rows = self.archives.iter().map(|rows| rows.len() as u64).sum();
        match ctx.config().read_per_row.checked_mul(rows) {
            Some(Duration::ZERO) => self.send_requests(ctx),
            Some(read_time) => ctx.set_timer(read_time, Timer::Retry),
            None => ctx.cancel_timer(Timer::Retry), // Longer than any run.
        }
    }

    pub(super) fn on_resumed(&mut self, from: NodeId, timeline: Timeline, ctx: &mut Ctx<'_>) {
        if timeline == self.timeline && self.restoring.contains(from) {
            self.restoring.remove(from);
            if self.restoring.is_empty() {
                ctx.emit(patterns::RestoreEnds::INFO.encode_single(timeline.0));
                ctx.cancel_timer(Timer::Retry);
                self.schedule_backup(ctx);
            }
        }
    }

    pub(super) fn waiting(&self) -> Option<String> {
        (!self.restoring.is_empty()).then(|| "the services to finish restoring".to_owned())
    }
}

/// Log replay and crash recovery of the backup store.
impl Vault {
    pub(super) fn new(config: &Config) -> Self {
        let services = usize::from(config.services);
        let empty = Backup { lengths: List::filled(0, services), ..Backup::default() };
        let archives = List::filled(List::new(), services);
        let disks = List::filled(0, services);
        Self { archives, disks, backups: List::from([empty]), ..Self::default() }
    }

    pub(super) fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Stored { at, parts } => {
                let mut in_flight = List::new();
                for (service, part) in parts {
                    self.archives[usize::from(service.0)].extend(part.rows);
                    in_flight.extend(part.in_flight);
                }
                let lengths = self.archives.iter().map(|list| list.len()).collect();
                self.backups.push(Backup { at, lengths, in_flight });
                self.backup_count += 1;
            }
            Record::Restoring { cause, to } => {
                match cause {
                    RestoreCause::Operator => self.has_rewound = true,
                    RestoreCause::Lost(service, disk) => self.disks[usize::from(service.0)] = disk,
                }
                self.archives.iter_mut().zip(&to.lengths).for_each(|(rows, to)| rows.truncate(*to));
                self.backups.retain(|backup| backup.at < to.at);
                self.backups.push(to);
                (self.timeline, self.backup_count) = (Timeline(self.timeline.0 + 1), 0);
            }
        }
    }

    pub(super) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.disk_number() > 0 {
            return; // A restore from an empty vault would erase the services that survived.
        }
        if let (Rewind::Once { after, .. }, false) = (ctx.config().rewind, self.has_rewound) {
            ctx.set_timer(after, Timer::Rewind);
        }
        // Only a backup on this timeline proves that all services have reached it.
        if self.timeline.0 > 0 && self.backup_count == 0 {
            self.read_backup(ctx);
        } else {
            self.schedule_backup(ctx);
        }
    }
}
