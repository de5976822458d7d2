//! Stops a traced thread that runs for long without a system call, and notices a step that takes too long.
//!
//! ```text
//!   the tracer resumes a thread ──▶ a second thread sees no stop ──SIGSTOP──▶ the tracer's wait returns
//! ```
//!
//! Both count processor time, so neither a busy machine nor a pause of splitbrain stops a thread or uses
//! up a limit. `waitpid` has no timeout, and polling it would slow down every call.

use super::linux;
use crate::linux::support::{stopwatch::Processes, waiting::is_interrupted};
use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};
use std::{
    io,
    sync::{
        Arc, LazyLock, Mutex, MutexGuard, PoisonError,
        mpsc::{RecvTimeoutError, Sender, channel},
    },
    thread,
    time::Duration,
};

/// The period of the checks. Tests shorten it, to show that the alarm changes no run.
static TICK: LazyLock<Duration> = LazyLock::new(|| {
    let micros = std::env::var_os("SPLITBRAIN_ALARM_MICROS");
    Duration::from_micros(micros.and_then(|it| it.to_str()?.parse().ok()).unwrap_or(10_000))
});
/// A tick counts towards a stop once the thread has computed for all of it but this. Linux updates the
/// time of a running thread only every few milliseconds.
const TICK_TOLERANCE: Duration = Duration::from_millis(5);
/// Reading the processor time costs more, and most steps end before the first sample.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// A long computation is stopped after 1, 2, 4, … ticks, and then at this interval.
const TICKS_BETWEEN_STOPS_MAX: u32 = 16;
/// The time that a step has after Ctrl-C. The runs for the partial report must still complete.
const INTERRUPTED_TIME_MAX: Duration = Duration::from_secs(1);
/// The counted time after which a ringing that the tracer has not noticed kills the program.
const UNNOTICED_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ringing {
    TimedOut,
    Interrupted,
}

/// The step that is being watched. Its age counts ticks, which do not pass during a pause.
struct Watch {
    group: Pid,
    limit: Duration,
    age: Duration,
    counted: Duration,
    sampled_at: Duration,
    processor_time: Option<Duration>,
    /// The process and the thread that run. The tracer clears this before it reaps them.
    running: Option<(Pid, Pid)>,
    computation: Computation,
    /// Whether a thread has stopped by itself since the last sample.
    has_progressed: bool,
    /// Whether the tracer should ask if its run is cancelled.
    is_poll_due: bool,
    /// With the counted time at which it began.
    ringing: Option<(Ringing, Duration)>,
}

/// What the running thread has done since it has last stopped by itself.
#[derive(Default)]
struct Computation {
    /// Its processor time at the last tick that has counted.
    counted_at: Option<Duration>,
    ticks: u32,
}

impl Computation {
    /// Takes the thread's processor time at a tick.
    fn is_stop_due(&mut self, used: Duration, tick: Duration) -> bool {
        let Some(before) = self.counted_at else {
            self.counted_at = Some(used);
            return false;
        };
        if used.saturating_sub(before) + TICK_TOLERANCE < tick {
            return false;
        }
        self.counted_at = Some(used);
        self.ticks += 1;
        self.ticks.is_power_of_two() || self.ticks.is_multiple_of(TICKS_BETWEEN_STOPS_MAX)
    }
}

/// Dropping it clears the alarm, which must not outlive the processes that it watches.
pub(super) struct Clearing<'a>(&'a Alarm);

impl Drop for Clearing<'_> {
    fn drop(&mut self) {
        self.0.clear();
    }
}

pub(super) struct Alarm {
    watch: Arc<Mutex<Option<Watch>>>,
    /// The thread ends when this is dropped.
    _alive: Sender<()>,
}

fn lock(watch: &Mutex<Option<Watch>>) -> MutexGuard<'_, Option<Watch>> {
    watch.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Alarm {
    /// Call it on the tracer's thread.
    pub(super) fn start() -> io::Result<Self> {
        let watch = Arc::new(Mutex::new(None::<Watch>));
        let shared = Arc::clone(&watch);
        let tracer = Processes::this_thread();
        let (alive, ended) = channel();
        thread::Builder::new().spawn(move || {
            while ended.recv_timeout(*TICK) == Err(RecvTimeoutError::Timeout) {
                if let Some(watch) = lock(&shared).as_mut() {
                    watch.tick(tracer);
                }
            }
        })?;
        Ok(Self { watch, _alive: alive })
    }

    pub(super) fn set(&self, group: Pid, limit: Duration) {
        *lock(&self.watch) = Some(Watch {
            group,
            limit,
            age: Duration::ZERO,
            counted: Duration::ZERO,
            sampled_at: Duration::ZERO,
            processor_time: None,
            running: None,
            computation: Computation::default(),
            has_progressed: false,
            is_poll_due: false,
            ringing: None,
        });
    }

    /// Returns why it has rung, if it has.
    pub(super) fn clear(&self) -> Option<Ringing> {
        Some(lock(&self.watch).take()?.ringing?.0)
    }

    pub(super) fn clear_on_unwind(&self) -> Clearing<'_> {
        Clearing(self)
    }

    /// Returns `true` after each sample. Asking for the time at each call would be slow.
    pub(super) fn take_poll(&self) -> bool {
        lock(&self.watch).as_mut().is_some_and(|watch| std::mem::take(&mut watch.is_poll_due))
    }

    pub(super) fn ringing(&self) -> Option<Ringing> {
        Some(lock(&self.watch).as_ref()?.ringing?.0)
    }

    /// Names the process and the thread that the alarm may stop, if one runs.
    pub(super) fn watch(&self, running: Option<(Pid, Pid)>) {
        if let Some(watch) = lock(&self.watch).as_mut() {
            watch.running = running;
        }
    }

    /// Notes that the running thread has stopped by itself.
    pub(super) fn note_progress(&self) {
        if let Some(watch) = lock(&self.watch).as_mut() {
            watch.computation = Computation::default();
            watch.has_progressed = true;
        }
    }
}

impl Watch {
    fn tick(&mut self, tracer: Processes) {
        self.age += *TICK;
        if SAMPLE_INTERVAL <= self.age.saturating_sub(self.sampled_at) {
            self.sample(tracer);
        }
        if is_interrupted() && INTERRUPTED_TIME_MAX < self.age {
            self.ringing.get_or_insert((Ringing::Interrupted, self.counted));
        } else if self.limit <= self.counted {
            self.ringing.get_or_insert((Ringing::TimedOut, self.counted));
        }
        if self.ringing.is_some_and(|(_, since)| since + UNNOTICED_TIME_MAX < self.counted) {
            _ = killpg(self.group, Signal::SIGKILL);
        }

        let Some((process, thread)) = self.running else { return };
        let used = linux::processor_time(process).unwrap_or(self.age);
        // After a ringing, the thread may also be blocked in Linux.
        if self.computation.is_stop_due(used, *TICK) || self.ringing.is_some() {
            linux::stop_thread(process, thread);
        }
    }

    fn sample(&mut self, tracer: Processes) {
        let samples = [Processes::Group(self.group.as_raw()).sample(), tracer.sample()];
        let total: Duration = samples.iter().map(|sample| sample.processor_time).sum();
        let used = total.saturating_sub(self.processor_time.replace(total).unwrap_or(total));
        // A thread that blocks in Linux itself, as on a dead network file system, uses no processor.
        let has_progressed = std::mem::take(&mut self.has_progressed);
        let is_blocked =
            used.is_zero() && !has_progressed && !samples.iter().any(|sample| sample.can_run);
        self.counted += if is_blocked { SAMPLE_INTERVAL } else { used };
        self.sampled_at = self.age;
        self.is_poll_due = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lists the milliseconds of processor time at the stops of a thread that gets a share of a core.
    fn stops(percent: u32, ticks: u32) -> Vec<u128> {
        let tick = Duration::from_millis(10);
        let mut computation = Computation::default();
        let times = (0..ticks).map(|count| tick * count * percent / 100);
        times.filter(|used| computation.is_stop_due(*used, tick)).map(|it| it.as_millis()).collect()
    }

    #[test]
    fn a_thread_is_stopped_for_its_processor_time_and_not_for_the_time_that_it_waits() {
        assert_eq!(stops(100, 50), [10, 20, 40, 80, 160, 320, 480]);
        assert_eq!(stops(1, 450), [5, 10, 20, 40]);
        assert_eq!(stops(0, 1000), [0; 0]);
    }
}
