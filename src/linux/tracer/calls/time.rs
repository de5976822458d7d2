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
        memory::Time,
        vdso::{MONOTONIC_CLOCKS, TIME_OF_DAY_CLOCKS},
    },
};
use libc::{timespec, timeval};
use std::os::fd::AsFd as _;

/// Linux lets a sleep last this much longer.
const TIMER_SLACK: Duration = Duration::from_micros(50);

/// An `itimerspec` or an `itimerval`: the interval, and then the time left.
type TimerSetting<T> = Pointer<[T; 2]>;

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
    fn read_clock(&mut self, kind: ClockKind) -> Duration {
        let clock = &mut self.machine.kernel.clock;
        // Sleeping would not advance the time of day of version 6.
        self.is_fruitless = kind != ClockKind::TimeOfDay || clock.steady_origin().is_some();
        clock.read(kind)
    }

    pub(super) fn get_time(&mut self, clock: c_int, result: Pointer<timespec>) -> Served {
        let time = self.read_clock(clock_kind(clock)?);
        self.memory.write_result(result, &timespec::bytes(time))?;
        DONE
    }

    /// `zone` is a `timezone`.
    pub(super) fn get_time_of_day(
        &mut self,
        result: Pointer<timeval>,
        zone: Pointer<[c_int; 2]>,
    ) -> Served {
        let time = self.read_clock(ClockKind::TimeOfDay);
        self.memory.write_if_asked(result, &timeval::bytes(time))?;
        self.memory.write_if_asked(zone, &structure!([c_int; 2] {}))?;
        DONE
    }

    pub(super) fn get_seconds(&mut self, result: Pointer<u64>) -> Served {
        let seconds = self.read_clock(ClockKind::TimeOfDay).as_secs();
        self.memory.write_if_asked(result, &seconds.to_ne_bytes())?;
        value(seconds)
    }

    pub(super) fn clock_resolution(&mut self, clock: c_int, result: Pointer<timespec>) -> Served {
        clock_kind(clock)?;
        self.memory.write_if_asked(result, &timespec::bytes(Duration::from_nanos(1)))?;
        DONE
    }

    pub(super) fn sleep(
        &mut self,
        clock: c_int,
        flags: c_int,
        time: Pointer<timespec>,
        rest: Pointer<timespec>,
    ) -> Served {
        let is_absolute = flags & libc::TIMER_ABSTIME != 0;
        let mut timeout = None;
        if !self.pending.has_waited {
            let time = self.memory.read_time(time)?;
            timeout = Some(match is_absolute {
                true => self.machine.kernel.wait_until(self.thread, clock_kind(clock)?, time),
                false => time.saturating_add(TIMER_SLACK).max(self.machine.kernel.sleep_min),
            });
        }
        let result = self.wait(Wait::Wakeup, timeout);
        if matches!(result, Err(Failure::Error(Errno::EINTR))) && !is_absolute {
            let asked = self.memory.read_time(time)?;
            let left = self.time_left().saturating_sub(TIMER_SLACK).min(asked);
            self.memory.write_if_asked(rest, &timespec::bytes(left))?;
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

    fn interval_timer(&mut self, which: c_int) -> Result<TimerId, Failure> {
        if which != libc::ITIMER_REAL {
            self.refuse("timers of processor time", Errno::EINVAL)?;
        }
        Ok(TimerId::Alarm(self.process))
    }

    pub(super) fn get_interval_timer(
        &mut self,
        which: c_int,
        result: TimerSetting<timeval>,
    ) -> Served {
        let timer = self.interval_timer(which)?;
        self.report_setting(self.setting_of(timer), result)
    }

    pub(super) fn set_interval_timer(
        &mut self,
        which: c_int,
        new: TimerSetting<timeval>,
        old: TimerSetting<timeval>,
    ) -> Served {
        let timer = self.interval_timer(which)?;
        self.exchange_setting(timer, None, (new, old))
    }

    fn setting_of(&self, timer: TimerId) -> Setting {
        self.machine.kernel.timers.setting(timer, self.machine.now())
    }

    fn report_setting<T: Time>(&self, setting: Setting, result: TimerSetting<T>) -> Served {
        self.memory
            .write_if_asked(result, &[setting.interval, setting.left].map(T::bytes).concat())?;
        DONE
    }

    /// Reports a timer's setting at `old`, and takes the one at `new`, unless either is null. With a
    /// clock, the new time is a deadline.
    fn exchange_setting<T: Time>(
        &mut self,
        timer: TimerId,
        clock: Option<ClockKind>,
        (new, old): (TimerSetting<T>, TimerSetting<T>),
    ) -> Served {
        let previous = self.setting_of(timer);
        if !new.is_null() {
            let now = self.machine.now();
            let kernel = &mut self.machine.kernel;
            let [interval, time] = new.elements();
            let interval = self.memory.read_time(interval)?;
            let delay = Some(self.memory.read_time(time)?).filter(|time| !time.is_zero());
            let delay =
                delay.map(|time| clock.map_or(time, |it| kernel.clock.wait_until(it, time)));
            kernel.timers.set(timer, delay, interval, now);
            if clock == Some(ClockKind::TimeOfDay) {
                kernel.timers.tie_to_time_of_day(timer);
            }
        }
        self.report_setting(previous, old)
    }

    pub(super) fn open_timer(&mut self, clock: c_int, flags: c_int) -> Served {
        let clock = clock_kind(clock)?;
        self.machine.last_object += 1;
        let number = self.machine.last_object;
        self.machine.timer_files.insert(number, clock);
        value(self.open_event_file(Object::Timer(number), flags)?.0)
    }

    fn timer_file(&mut self, descriptor: Fd) -> Result<u32, Errno> {
        match self.kind(descriptor)? {
            Kind::Channel(Object::Timer(number)) => Ok(number),
            _ => Err(Errno::EINVAL),
        }
    }

    pub(super) fn get_timer_file(
        &mut self,
        descriptor: Fd,
        result: TimerSetting<timespec>,
    ) -> Served {
        let timer = TimerId::Descriptor(self.timer_file(descriptor)?);
        self.report_setting(self.setting_of(timer), result)
    }

    pub(super) fn set_timer_file(
        &mut self,
        descriptor: Fd,
        flags: c_int,
        new: TimerSetting<timespec>,
        old: TimerSetting<timespec>,
    ) -> Served {
        let number = self.timer_file(descriptor)?;
        if !new.is_null() {
            let copy = self.copy_of(descriptor)?;
            self.machine.show_input(Object::Timer(number), false, Some(copy.as_fd()));
        }
        let clock = self.machine.timer_files.get(&number).copied();
        let clock = clock.filter(|_| flags & libc::TFD_TIMER_ABSTIME != 0);
        let timer = TimerId::Descriptor(number);
        let has_jumped = self.machine.kernel.timers.take_jump(timer);
        self.exchange_setting(timer, clock, (new, old))?;
        if clock == Some(ClockKind::TimeOfDay)
            && flags & libc::TFD_TIMER_CANCEL_ON_SET != 0
            && !new.is_null()
        {
            self.machine.kernel.timers.report_jumps(timer);
            // The timer is set all the same.
            if has_jumped {
                return Err(Errno::ECANCELED.into());
            }
        }
        DONE
    }

    pub(super) fn read_timer_file(
        &mut self,
        descriptor: Fd,
        number: u32,
        buffers: &Buffers,
    ) -> Served {
        if buffers.length() < size_of::<u64>() {
            return Err(Errno::EINVAL.into());
        }
        let copy = self.copy_of(descriptor)?;
        let count = self.machine.kernel.timers.take_count(TimerId::Descriptor(number));
        let has_jumped = self.machine.kernel.timers.take_jump(TimerId::Descriptor(number));
        if count == 0 && !has_jumped {
            return self.block_on(&copy, None);
        }
        self.machine.show_input(Object::Timer(number), false, Some(copy.as_fd()));
        if has_jumped {
            return Err(Errno::ECANCELED.into());
        }
        self.memory.scatter(buffers, &count.to_ne_bytes())?;
        value(size_of::<u64>())
    }

    /// `event` has a value, a signal, the way to notify, and a thread.
    pub(super) fn create_timer(
        &mut self,
        clock: c_int,
        event: Pointer<libc::sigevent>,
        result: Pointer<c_int>,
    ) -> Served {
        let clock = clock_kind(clock)?;
        let timers = &mut self.machine.process(self.process).timers;
        let number = timers.last().map_or(0, |(last, _)| last + 1);
        let origin = Origin { code: libc::SI_TIMER, sender: number, value: number as u64 };
        let mut notification = Some(Notification { signal: libc::SIGALRM, thread: None, origin });
        if !event.is_null() {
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

    pub(super) fn get_posix_timer(
        &mut self,
        number: i32,
        result: TimerSetting<timespec>,
    ) -> Served {
        self.posix_timer(number)?;
        self.report_setting(self.setting_of(TimerId::Posix(self.process, number)), result)
    }

    pub(super) fn set_posix_timer(
        &mut self,
        number: i32,
        flags: c_int,
        new: TimerSetting<timespec>,
        old: TimerSetting<timespec>,
    ) -> Served {
        let clock = self.posix_timer(number)?.clock;
        let clock = (flags & libc::TIMER_ABSTIME != 0).then_some(clock);
        self.exchange_setting(TimerId::Posix(self.process, number), clock, (new, old))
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
