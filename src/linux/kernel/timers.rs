//! Interval timers: `alarm`, `timer_create` and `timerfd`.
//!
//! ```text
//!   set ──▶ expires ──▶ the tracer sends its signal, or makes its descriptor readable
//! ```

use super::{Id, clock::Jump, sockets::SocketId};
use crate::base::table::Table;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimerId {
    Alarm(Id),
    /// The timer of a process with this number.
    Posix(Id, i32),
    Descriptor(u32),
    /// A socket on loopback repeats its request to connect.
    Connection(SocketId),
}

/// A setting as `itimerspec` has it. A timer with no time left is off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) left: Duration,
    pub(crate) interval: Duration,
}

#[derive(Default)]
struct Timer {
    /// An uptime.
    expires_at: Option<Duration>,
    interval: Duration,
    /// Whether it expires at a time of day, which a jump of the clock moves.
    follows_time_of_day: bool,
    /// Whether such a jump makes its next read fail, and whether one has occurred.
    reports_jumps: bool,
    has_jumped: bool,
    /// The expirations that the program has not read.
    count: u64,
}

#[derive(Default)]
pub(crate) struct Timers(Table<TimerId, Timer>);

impl Timers {
    /// Starts a timer that first expires after `delay`, or stops it.
    pub(crate) fn set(
        &mut self,
        id: TimerId,
        delay: Option<Duration>,
        interval: Duration,
        now: Duration,
    ) {
        let expires_at = delay.map(|delay| now.saturating_add(delay));
        self.0.insert(id, Timer { expires_at, interval, ..Timer::default() });
    }

    /// Call it after `set`.
    pub(crate) fn tie_to_time_of_day(&mut self, id: TimerId) {
        self.0.get_mut(&id).expect("the timer is set").follows_time_of_day = true;
    }

    /// Call it after `tie_to_time_of_day`, for `TFD_TIMER_CANCEL_ON_SET`.
    pub(crate) fn report_jumps(&mut self, id: TimerId) {
        self.0.get_mut(&id).expect("the timer is set").reports_jumps = true;
    }

    /// Returns the timers that report the jump.
    pub(super) fn follow_jump(&mut self, jump: Jump) -> Vec<TimerId> {
        let mut reporting = Vec::new();
        for (id, timer) in self.0.iter_mut().filter(|(_, timer)| timer.follows_time_of_day) {
            timer.expires_at = timer.expires_at.map(|time| jump.shift(time));
            timer.has_jumped = timer.reports_jumps;
            reporting.extend(timer.has_jumped.then_some(*id));
        }
        reporting
    }

    /// Returns whether a timer has a jump to report, since the last call.
    pub(crate) fn take_jump(&mut self, id: TimerId) -> bool {
        self.0.get_mut(&id).is_some_and(|timer| std::mem::take(&mut timer.has_jumped))
    }

    pub(crate) fn setting(&self, id: TimerId, now: Duration) -> Setting {
        let Some(timer) = self.0.get(&id) else { return Setting::default() };
        let left = timer.expires_at.map_or(Duration::ZERO, |time| time.saturating_sub(now));
        Setting { left, interval: timer.interval }
    }

    /// Returns the expirations since the last call, or since the timer was set.
    pub(crate) fn take_count(&mut self, id: TimerId) -> u64 {
        self.0.get_mut(&id).map_or(0, |timer| std::mem::take(&mut timer.count))
    }

    pub(crate) fn remove(&mut self, id: TimerId) {
        self.0.remove(&id);
    }

    pub(super) fn remove_posix_timers(&mut self, process: Id) {
        self.0.retain(|id, _| !matches!(id, TimerId::Posix(owner, _) if *owner == process));
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.0.values().filter_map(|timer| timer.expires_at).min()
    }

    /// Returns a timer that is due, and counts all its expirations up to now.
    pub(crate) fn expire(&mut self, now: Duration) -> Option<TimerId> {
        let is_due = |timer: &Timer| timer.expires_at.is_some_and(|time| time <= now);
        let (id, timer) = self.0.iter_mut().find(|(_, timer)| is_due(timer))?;
        let late = now.saturating_sub(timer.expires_at.take()?).as_nanos();
        timer.count += 1;
        if let Some(missed) = late.checked_div(timer.interval.as_nanos()) {
            timer.count += missed as u64;
            let into_interval = Duration::from_nanos((late % timer.interval.as_nanos()) as u64);
            timer.expires_at = now.saturating_sub(into_interval).checked_add(timer.interval);
        }
        Some(*id)
    }
}
