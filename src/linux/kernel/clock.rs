//! The clocks of one boot.
//!
//! ```text
//!   uptime ──+ the time since the power came on──▶ the monotonic clock
//!          ──+ the next full hour after the last boot──▶ the time of day
//! ```
//!
//! Computation takes no time. Calls, readings of a clock and waits do.

use std::time::Duration;

/// The time of day before the first boot, since 1970.
pub(crate) const EPOCH: Duration = Duration::from_secs(2_000_000_000);
/// The monotonic clock when the power comes on. Programs subtract intervals from it, so it is not zero.
const MONOTONIC_ORIGIN: Duration = Duration::from_secs(100_000);
/// The time that a reading takes if it needs no system call.
pub(crate) const READING_TIME: Duration = Duration::from_nanos(100);
const SECONDS_PER_HOUR: u64 = 3600;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockKind {
    TimeOfDay,
    Monotonic,
    /// The processor time of a process or thread. It is the uptime without the idle time.
    Processor,
}

/// What a boot inherits from the last one. Both are times of day.
#[derive(Clone, Copy)]
pub(crate) struct History {
    pub(crate) ended_at: Duration,
    /// `None` after a power failure. A kill ends only the processes.
    pub(crate) powered_on_at: Option<Duration>,
}

impl History {
    pub(crate) const NONE: Self = Self { ended_at: EPOCH, powered_on_at: None };
}

/// A step of the time of day, as its readings before and after it.
#[derive(Clone, Copy)]
pub(super) struct Jump {
    before: Duration,
    after: Duration,
}

impl Jump {
    pub(super) fn is_none(self) -> bool {
        self.before == self.after
    }

    /// Returns the uptime at which the time of day now reads what it would have read at `deadline`.
    pub(super) fn shift(self, deadline: Duration) -> Duration {
        deadline.saturating_add(self.before).saturating_sub(self.after)
    }
}

pub(crate) struct Clock {
    uptime: Duration,
    idle: Duration,
    /// The time of day at the boot.
    origin: Duration,
    /// The time of day at the boot, as later jumps of that clock make it appear.
    shown_origin: Duration,
    powered_on_at: Duration,
    counted: Option<CountedTime>,
}

/// The time of day of version 6, which advances with its readings and its expired waits.
struct CountedTime {
    now: Duration,
    /// The uptime from which it follows the uptime, because the program may be waiting for it.
    thaws_at: Duration,
    /// The waits in progress: the uptime at which each expires, and its time of day.
    deadlines: Vec<(Duration, Duration)>,
}

impl CountedTime {
    const TIME_PER_READING: Duration = Duration::from_micros(1);
    const FROZEN_TIME_MAX: Duration = Duration::from_secs(1);

    fn read(&mut self, uptime: Duration) -> Duration {
        self.now += Self::TIME_PER_READING + uptime.saturating_sub(self.thaws_at);
        self.thaws_at = self.thaws_at.max(uptime);
        for (_, time) in self.deadlines.extract_if(.., |(expiry, _)| *expiry <= uptime) {
            self.now = self.now.max(time);
        }
        self.now
    }
}

impl Clock {
    pub(super) fn new(history: History) -> Self {
        let hours = history.ended_at.saturating_sub(EPOCH).as_secs() / SECONDS_PER_HOUR + 1;
        let origin = EPOCH + Duration::from_secs(hours * SECONDS_PER_HOUR);
        Self::starting_at(origin, history.powered_on_at.unwrap_or(origin))
    }

    /// Both are times of day.
    pub(crate) fn starting_at(origin: Duration, powered_on_at: Duration) -> Self {
        Self {
            uptime: Duration::ZERO,
            idle: Duration::ZERO,
            origin,
            shown_origin: origin,
            powered_on_at,
            counted: None,
        }
    }

    /// Sets the time of day so many nanoseconds ahead of the true one.
    pub(super) fn set_offset(&mut self, nanos: i64) -> Jump {
        let before = self.shown_origin;
        let distance = Duration::from_nanos(nanos.unsigned_abs());
        self.shown_origin =
            if nanos < 0 { self.origin.saturating_sub(distance) } else { self.origin + distance };
        Jump { before, after: self.shown_origin }
    }

    /// Returns the clock of version 6.
    pub(super) fn counting_readings(history: History) -> Self {
        let mut clock = Self::new(history);
        let thaws_at = CountedTime::FROZEN_TIME_MAX;
        clock.counted = Some(CountedTime { now: clock.origin, thaws_at, deadlines: Vec::new() });
        clock
    }

    pub(super) fn restart_count(&mut self) {
        if let Some(counted) = &mut self.counted {
            counted.now = self.origin;
        }
    }

    pub(crate) fn begin_step(&mut self) {
        if let Some(counted) = &mut self.counted {
            counted.thaws_at = self.uptime + CountedTime::FROZEN_TIME_MAX;
        }
    }

    pub(crate) fn uptime(&self) -> Duration {
        self.uptime
    }

    /// Returns the time of day at the boot, if every reading is that plus the uptime.
    pub(crate) fn steady_origin(&self) -> Option<Duration> {
        self.counted.is_none().then_some(self.shown_origin)
    }

    /// Returns the monotonic clock at the boot.
    pub(crate) fn monotonic_origin(&self) -> Duration {
        MONOTONIC_ORIGIN + self.origin.saturating_sub(self.powered_on_at)
    }

    pub(crate) fn powered_on_at(&self) -> Duration {
        self.powered_on_at
    }

    /// Returns what the next boot inherits, if the power stays on.
    pub(crate) fn history(&self) -> History {
        History { ended_at: self.time_of_day(), powered_on_at: Some(self.powered_on_at) }
    }

    pub(crate) fn advance(&mut self, time: Duration) {
        self.uptime += time;
    }

    /// Lets time pass in which all threads wait.
    pub(crate) fn idle(&mut self, time: Duration) {
        self.uptime += time;
        self.idle += time;
    }

    pub(crate) fn advance_to(&mut self, uptime: Duration) {
        self.uptime = self.uptime.max(uptime);
    }

    /// Returns the time of day without counting a reading.
    pub(crate) fn time_of_day(&self) -> Duration {
        self.counted.as_ref().map_or(self.shown_origin + self.uptime, |counted| counted.now)
    }

    pub(crate) fn read(&mut self, kind: ClockKind) -> Duration {
        match (kind, &mut self.counted) {
            (ClockKind::TimeOfDay, Some(counted)) => counted.read(self.uptime),
            _ => self.peek(kind),
        }
    }

    fn peek(&self, kind: ClockKind) -> Duration {
        match kind {
            ClockKind::TimeOfDay => self.time_of_day(),
            ClockKind::Monotonic => self.monotonic_origin() + self.uptime,
            ClockKind::Processor => self.uptime.saturating_sub(self.idle),
        }
    }

    /// Returns the length of a wait that begins now, and ends when a clock reads `deadline`.
    pub(crate) fn wait_until(&mut self, kind: ClockKind, deadline: Duration) -> Duration {
        let length = deadline.saturating_sub(self.peek(kind));
        if let (ClockKind::TimeOfDay, Some(counted)) = (kind, &mut self.counted) {
            counted.deadlines.push((self.uptime.saturating_add(length), deadline));
        }
        length
    }
}
