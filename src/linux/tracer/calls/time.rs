//! Decodes the calls on clocks, sleeps and timers.
//!
//! ```text
//!   a clock's id ──▶ the time of day, the monotonic clock or processor time ──▶ the kernel's uptime
//! ```

use super::prelude::*;
use crate::linux::{
    kernel::{
        clock::ClockKind,
        timers::{Setting, TimerId},
    },
    tracer::{
        linux::SIGNAL_MAX,
        machine::signals::{Notification, Origin, PosixTimer},
        vdso::{MONOTONIC_CLOCKS, TIME_OF_DAY_CLOCKS},
    },
};
use std::os::fd::AsFd as _;

/// Linux lets a sleep last this much longer.
const TIMER_SLACK: Duration = Duration::from_micros(50);
/// The offset of the second time in an `itimerspec` or `itimerval`, which is the time left.
const TIME_BYTES: u64 = 16;

fn clock_kind(id: c_int) -> Result<ClockKind, Errno> {
    let is_in = |clocks: u32| (0..32).contains(&id) && clocks >> id & 1 == 1;
    match id {
        _ if is_in(TIME_OF_DAY_CLOCKS) || id == libc::CLOCK_REALTIME_ALARM => {
            Ok(ClockKind::TimeOfDay)
        }
        _ if is_in(MONOTONIC_CLOCKS) || id == libc::CLOCK_BOOTTIME_ALARM => {
            Ok(ClockKind::Monotonic)
        }
        // A negative id names a process or a thread.
        ..0 | libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => {
            Ok(ClockKind::Processor)
        }
        _ => Err(Errno::EINVAL),
    }
}

impl Call<'_, '_> {
    /// Answers `clock_gettime`, `gettimeofday` or `time`.
    pub(super) fn read_clock(&mut self) -> Served {
        let [first, second, ..] = self.arguments;
        let is_general = self.number == libc::SYS_clock_gettime;
        let kind = if is_general { clock_kind(first as c_int)? } else { ClockKind::TimeOfDay };
        let clock = &mut self.machine.kernel.clock;
        let time = clock.read(kind);
        // Sleeping would not advance the time of day of version 6.
        self.is_fruitless = kind != ClockKind::TimeOfDay || clock.steady_origin().is_some();

        if is_general {
            self.memory.write(second, &time_bytes(time, Fraction::Nanos))?;
        } else if self.number == libc::SYS_gettimeofday {
            self.memory.write_if_asked(first, &time_bytes(time, Fraction::Micros))?;
            self.memory.write_if_asked(second, &[0; 8])?;
        } else {
            self.memory.write_if_asked(first, &time.as_secs().to_ne_bytes())?;
            return value(time.as_secs());
        }
        DONE
    }

    pub(super) fn clock_resolution(&mut self, clock: c_int, result: u64) -> Served {
        clock_kind(clock)?;
        self.memory
            .write_if_asked(result, &time_bytes(Duration::from_nanos(1), Fraction::Nanos))?;
        DONE
    }

    pub(super) fn sleep(&mut self, clock: c_int, flags: c_int, time: u64, rest: u64) -> Served {
        let is_absolute = flags & libc::TIMER_ABSTIME != 0;
        let mut timeout = None;
        if !self.pending.has_waited {
            let time = self.memory.read_time(time, Fraction::Nanos)?;
            timeout = Some(match is_absolute {
                true => self.machine.kernel.wait_until(self.thread, clock_kind(clock)?, time),
                false => time.saturating_add(TIMER_SLACK),
            });
        }
        let result = self.wait(Wait::Wakeup, timeout);
        if matches!(result, Err(Failure::Error(Errno::EINTR))) && !is_absolute {
            let left = self.time_left().saturating_sub(TIMER_SLACK);
            self.memory.write_if_asked(rest, &time_bytes(left, Fraction::Nanos))?;
        }
        result.and(DONE)
    }

    /// Returns what remains of the timeout of a call that has waited.
    pub(super) fn time_left(&mut self) -> Duration {
        let now = self.machine.now();
        self.machine.kernel.scheduler.time_left(self.thread, None, now).unwrap_or_default()
    }

    pub(super) fn set_alarm(&mut self, seconds: u32) -> Served {
        let now = self.machine.now();
        let timer = TimerId::Alarm(self.process);
        let timers = &mut self.machine.kernel.timers;
        let left = timers.setting(timer, now).left;
        let delay = (seconds > 0).then(|| Duration::from_secs(seconds.into()));
        timers.set(timer, delay, Duration::ZERO, now);
        // Linux rounds, but never to zero.
        value(
            left.saturating_add(Duration::from_millis(500)).as_secs().max((!left.is_zero()).into()),
        )
    }

    pub(super) fn interval_timer(&mut self, which: c_int, new: u64, old: u64) -> Served {
        if which != libc::ITIMER_REAL {
            return self.refuse("timers of processor time", Errno::EINVAL);
        }
        self.exchange_setting(TimerId::Alarm(self.process), None, (new, old), Fraction::Micros)
    }

    /// Reports a timer's setting at `old`, and takes the one at `new`, unless either is null. With a
    /// clock, the new time is a deadline.
    fn exchange_setting(
        &mut self,
        timer: TimerId,
        clock: Option<ClockKind>,
        (new, old): (u64, u64),
        fraction: Fraction,
    ) -> Served {
        let now = self.machine.now();
        let kernel = &mut self.machine.kernel;
        let Setting { left, interval } = kernel.timers.setting(timer, now);
        if new != 0 {
            let interval = self.memory.read_time(new, fraction)?;
            let time = Some(self.memory.read_time(new + TIME_BYTES, fraction)?);
            let delay = time.filter(|time| !time.is_zero());
            let delay =
                delay.map(|time| clock.map_or(time, |it| kernel.clock.wait_until(it, time)));
            kernel.timers.set(timer, delay, interval, now);
            if clock == Some(ClockKind::TimeOfDay) {
                kernel.timers.tie_to_time_of_day(timer);
            }
        }
        let bytes = [time_bytes(interval, fraction), time_bytes(left, fraction)].concat();
        self.memory.write_if_asked(old, &bytes)?;
        DONE
    }

    pub(super) fn open_timer(&mut self, clock: c_int, flags: c_int) -> Served {
        let clock = clock_kind(clock)?;
        self.machine.last_object += 1;
        let number = self.machine.last_object;
        self.machine.timer_files.insert(number, clock);
        value(self.open_event_file(Object::Timer(number), flags)?)
    }

    pub(super) fn set_timer_file(
        &mut self,
        descriptor: u64,
        flags: c_int,
        new: u64,
        old: u64,
    ) -> Served {
        let Kind::Channel(object @ Object::Timer(number)) = self.kind(descriptor)? else {
            return Err(Errno::EINVAL.into());
        };
        if new != 0 {
            let copy = self.copy_of(descriptor)?;
            self.machine.show_input(object, false, Some(copy.as_fd()));
        }
        let clock = self.machine.timer_files.get(&number).copied();
        let clock = clock.filter(|_| flags & libc::TFD_TIMER_ABSTIME != 0);
        self.exchange_setting(TimerId::Descriptor(number), clock, (new, old), Fraction::Nanos)
    }

    pub(super) fn read_timer_file(
        &mut self,
        descriptor: u64,
        number: u32,
        buffers: &Buffers,
    ) -> Served {
        if buffers.length() < size_of::<u64>() {
            return Err(Errno::EINVAL.into());
        }
        let copy = self.copy_of(descriptor)?;
        let count = self.machine.kernel.timers.take_count(TimerId::Descriptor(number));
        if count == 0 {
            return self.block_on(&copy, None);
        }
        self.machine.show_input(Object::Timer(number), false, Some(copy.as_fd()));
        self.memory.scatter(buffers, &count.to_ne_bytes())?;
        value(size_of::<u64>())
    }

    /// `event` points to a `sigevent`: a value, a signal, the way to notify, and a thread.
    pub(super) fn create_timer(&mut self, clock: c_int, event: u64, result: u64) -> Served {
        let clock = clock_kind(clock)?;
        let timers = &mut self.machine.process(self.process).timers;
        let number = timers.last().map_or(0, |(last, _)| last + 1);
        let origin = Origin { code: libc::SI_TIMER, sender: number, value: number as u64 };
        let mut notification = Some(Notification { signal: libc::SIGALRM, thread: None, origin });
        if event != 0 {
            let bytes = self.memory.read(event, 20)?;
            let [signal, way, thread] =
                [8, 12, 16].map(|offset| u32_at(&bytes, offset).cast_signed());
            let thread = (way == libc::SIGEV_THREAD_ID).then_some(Id(thread));
            let origin = Origin { value: self.memory.read_word(event)?, ..origin };
            notification =
                (way != libc::SIGEV_NONE).then_some(Notification { signal, thread, origin });
            if notification.is_some()
                && (!(1..=SIGNAL_MAX).contains(&signal) || signal == libc::SIGSTOP)
            {
                return Err(Errno::EINVAL.into());
            }
        }
        self.memory.write_u32(result, number.cast_unsigned())?;
        timers.insert(
            number,
            PosixTimer {
                clock,
                notification,
                overruns: 0,
                delivered_overruns: 0,
                is_signal_queued: false,
            },
        );
        DONE
    }

    pub(super) fn set_posix_timer(
        &mut self,
        number: i32,
        flags: c_int,
        new: u64,
        old: u64,
    ) -> Served {
        let clock = self.posix_timer(number)?.clock;
        let clock = (flags & libc::TIMER_ABSTIME != 0).then_some(clock);
        self.exchange_setting(
            TimerId::Posix(self.process, number),
            clock,
            (new, old),
            Fraction::Nanos,
        )
    }

    fn posix_timer(&mut self, number: i32) -> Result<&PosixTimer, Errno> {
        self.machine.process(self.process).timers.get(&number).ok_or(Errno::EINVAL)
    }

    pub(super) fn count_overruns(&mut self, number: i32) -> Served {
        value(self.posix_timer(number)?.delivered_overruns.min(i32::MAX as u64))
    }

    pub(super) fn delete_timer(&mut self, number: i32) -> Served {
        self.machine.process(self.process).timers.remove(&number).ok_or(Errno::EINVAL)?;
        self.machine.kernel.timers.remove(TimerId::Posix(self.process, number));
        DONE
    }
}
