//! The fault kinds of chaos, the rules that a seed can draw for them, and how often it does.
//!
//! ```text
//!   seed ──▶ Style │ Focus ──▶ for each Slot { id, kind, timing }: used in this share of the seeds
//! ```
//!
//! Most bugs need several faults of a similar scale: two long outages, or a few quick restarts.
//! Drawing a style first makes such combinations more frequent than independent draws do. The
//! shares were tuned with `cargo bench --bench failures`.
//!
//! Ids key the random draws and appear in shrunk scenarios, so they never change.

/// A kind of fault that chaos can inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultKind {
    Crash,
    ProcessCrash,
    Pause,
    Partition,
    Loss,
    Delay,
    Duplication,
    DiskStall,
    FailedSync,
    FullDisk,
    Rot,
    Misdirection,
    Wipe,
    ClockJump,
}

/// When the faults of a slot occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timing {
    /// At random times.
    Timed,
    /// At random effects, forces or messages, whichever the fault applies to.
    PerEvent,
    /// At the events of one type. A rare type is drawn as often as a frequent one.
    OneType,
    /// At the events of a type that no fault-free run has, such as a step of recovery.
    UnseenType,
}

/// The faults that dominate a seed. The discriminant indexes [`Slot::percent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    /// Overlapping crashes and partitions that outlast timeouts.
    Outages,
    /// Many crashes that end before a peer times out.
    Restarts,
    /// Lost and late messages, with a few crashes.
    Network,
}

impl Style {
    pub(super) const ALL: [Self; 3] = [Self::Outages, Self::Restarts, Self::Network];
}

/// The faults that dominate a seed of aimed chaos. The discriminants of the first five index
/// [`Slot::aimed_percent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Focus {
    /// Late messages and skewed clocks, while every node keeps running.
    Races,
    /// Short crashes, most of them inside a window.
    Restarts,
    /// A pause inside a window, until what the handler holds has expired.
    Stalls,
    /// An outage of one role that outlasts a timeout, or a failover.
    Outages,
    /// Lost and late messages of a few types.
    Messages,
    /// No faults, which exercises properties about fault-free runs.
    Nothing,
    /// The rules of broad chaos, for bugs that need many faults.
    Storm,
    /// Only short crashes of a worker that holds a job, so that all other work goes on.
    Claims,
    /// Only the loss of the first primary, whose replicas may lag.
    Failover,
}

impl Focus {
    /// The share of each focus among the seeds without a storm.
    pub(super) const PERCENTS: [(Self, u64); 6] = [
        (Self::Races, 10),
        (Self::Restarts, 27),
        (Self::Stalls, 25),
        (Self::Outages, 17),
        (Self::Messages, 18),
        (Self::Nothing, 3),
    ];
}

/// One fault rule of a scenario with chaos.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) id: &'static str,
    pub(super) kind: FaultKind,
    pub(super) timing: Timing,
    /// For each style, the share of its seeds that use the rule.
    pub(super) percent: [u64; 3],
    /// The same for each focus of aimed chaos.
    pub(super) aimed_percent: [u64; 5],
}

const fn slot(
    id: &'static str,
    kind: FaultKind,
    timing: Timing,
    percent: [u64; 3],
    aimed_percent: [u64; 5],
) -> Slot {
    Slot { id, kind, timing, percent, aimed_percent }
}

pub(super) const SLOTS: &[Slot] = {
    use {FaultKind::*, Timing::*};
    &[
        slot("chaos_crash", Crash, Timed, [90, 60, 20], [0, 90, 0, 100, 10]),
        slot("chaos_crash_in_handler", Crash, PerEvent, [70, 100, 90], [0, 70, 0, 0, 0]),
        slot("chaos_crash_at_event", Crash, OneType, [60, 90, 20], [0, 100, 15, 20, 20]),
        slot("chaos_crash_in_recovery", Crash, UnseenType, [50, 90, 10], [0, 30, 5, 10, 5]),
        slot("chaos_process_crash", ProcessCrash, PerEvent, [10, 15, 10], [0, 15, 0, 0, 0]),
        slot("chaos_pause", Pause, Timed, [30, 20, 20], [0, 0, 20, 30, 0]),
        slot("chaos_pause_at_event", Pause, OneType, [20, 10, 15], [0, 5, 100, 5, 5]),
        slot("chaos_partition_a", Partition, Timed, [80, 10, 10], [0, 0, 5, 70, 5]),
        slot("chaos_partition_b", Partition, Timed, [40, 0, 0], [0, 0, 0, 10, 0]),
        slot("chaos_partition_at_event", Partition, OneType, [100, 10, 10], [0, 0, 10, 5, 15]),
        slot("chaos_partition_in_recovery", Partition, UnseenType, [30, 0, 50], [0, 0, 0, 10, 5]),
        slot("chaos_loss", Loss, PerEvent, [5, 20, 50], [0, 5, 0, 0, 40]),
        slot("chaos_loss_of_type_a", Loss, OneType, [5, 20, 100], [0, 20, 10, 15, 100]),
        slot("chaos_loss_of_type_b", Loss, OneType, [0, 0, 70], [0, 0, 0, 0, 70]),
        slot("chaos_delay", Delay, PerEvent, [5, 20, 60], [100, 25, 25, 25, 25]),
        slot("chaos_delay_of_type", Delay, OneType, [5, 20, 60], [25, 5, 20, 10, 45]),
        slot("chaos_duplication", Duplication, PerEvent, [10, 20, 40], [30, 20, 10, 10, 40]),
        slot("chaos_disk_stall", DiskStall, Timed, [15, 10, 10], [0, 0, 15, 10, 0]),
        slot("chaos_failed_sync", FailedSync, PerEvent, [15, 25, 10], [0, 15, 0, 5, 0]),
        slot("chaos_full_disk", FullDisk, Timed, [20, 20, 20], [0, 20, 20, 20, 0]),
        slot("chaos_rot", Rot, Timed, [60, 60, 60], [0, 60, 30, 60, 30]),
        slot("chaos_misdirection", Misdirection, Timed, [30, 30, 30], [0, 30, 10, 30, 10]),
        slot("chaos_wipe", Wipe, Timed, [40, 40, 40], [0, 40, 10, 40, 10]),
        slot("chaos_clock_jump", ClockJump, Timed, [30, 30, 30], [60, 30, 30, 30, 30]),
    ]
};
