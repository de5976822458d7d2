//! The clocks of one boot.
//!
//! ```text
//!   uptime ──+ a fixed origin──▶ the monotonic clock
//!          ──+ the next full hour after the last boot──▶ the time of day
//! ```
//!
//! Computation takes no time. Calls, readings of a clock and waits do.

use std::time::Duration;

/// The time of day before the first boot, since 1970.
pub(crate) const EPOCH: Duration = Duration::from_secs(2_000_000_000);
/// The monotonic clock at a boot. Programs subtract intervals from it, so it is not zero.
pub(crate) const MONOTONIC_ORIGIN: Duration = Duration::from_secs(100_000);
/// The time that a reading takes if it needs no system call.
pub(crate) const READING_TIME: Duration = Duration::from_nanos(100);
const SECONDS_PER_HOUR: u64 = 3600;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockKind {
    TimeOfDay,
    Monotonic,
    /// The processor time of a process or thread. It equals the uptime.
    Processor,
}

pub(crate) struct Clock {
    uptime: Duration,
    /// The time of day at the boot.
    origin: Duration,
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
    /// `previous_time` is the time of day at which the last boot has ended, or `EPOCH`.
    pub(super) fn new(previous_time: Duration) -> Self {
        let hours = previous_time.saturating_sub(EPOCH).as_secs() / SECONDS_PER_HOUR + 1;
        let origin = EPOCH + Duration::from_secs(hours * SECONDS_PER_HOUR);
        Self { uptime: Duration::ZERO, origin, counted: None }
    }

    /// Returns the clock of version 6.
    pub(super) fn counting_readings(previous_time: Duration) -> Self {
        let mut clock = Self::new(previous_time);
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
        self.counted.is_none().then_some(self.origin)
    }

    pub(crate) fn advance(&mut self, time: Duration) {
        self.uptime += time;
    }

    pub(crate) fn advance_to(&mut self, uptime: Duration) {
        self.uptime = self.uptime.max(uptime);
    }

    /// Returns the time of day without counting a reading.
    pub(crate) fn time_of_day(&self) -> Duration {
        self.counted.as_ref().map_or(self.origin + self.uptime, |counted| counted.now)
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
            ClockKind::Monotonic => MONOTONIC_ORIGIN + self.uptime,
            ClockKind::Processor => self.uptime,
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
