//! Stops a traced thread that runs for long without a system call, and notices a step that takes too long.
//!
//! ```text
//!   the tracer resumes a thread ──▶ a second thread sees no stop ──SIGSTOP──▶ the tracer's wait returns
//! ```
//!
//! A step's limit counts the processor time of the program and its tracer, so neither a busy machine nor
//! a pause of splitbrain uses it up. `waitpid` has no timeout, and polling it would slow down every call.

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
/// Reading the processor time costs more, and most steps end before the first sample.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// A long computation is stopped after 1, 2, 4, … ticks, and then at this interval.
const TICKS_BETWEEN_STOPS_MAX: u32 = 16;
/// The time that a step has after Ctrl-C. The runs for the partial report must still complete.
const INTERRUPTED_TIME_MAX: Duration = Duration::from_secs(1);
/// The time after which a ringing that the tracer has not noticed kills the program.
const UNNOTICED_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ringing {
    TimedOut,
    Interrupted,
}

/// The step that is being watched. All its times count ticks, which do not pass during a pause.
struct Watch {
    group: Pid,
    limit: Duration,
    age: Duration,
    counted: Duration,
    sampled_at: Duration,
    processor_time: Option<Duration>,
    /// The process and the thread that run. The tracer clears this before it reaps them.
    running: Option<(Pid, Pid)>,
    quiet_ticks: u32,
    /// With the age at which it began.
    ringing: Option<(Ringing, Duration)>,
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
            quiet_ticks: 0,
            ringing: None,
        });
    }

    /// Returns why it has rung, if it has.
    pub(super) fn clear(&self) -> Option<Ringing> {
        Some(lock(&self.watch).take()?.ringing?.0)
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
            watch.quiet_ticks = 0;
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
            self.ringing.get_or_insert((Ringing::Interrupted, self.age));
        } else if self.limit <= self.counted {
            self.ringing.get_or_insert((Ringing::TimedOut, self.age));
        }
        if self.ringing.is_some_and(|(_, since)| since + UNNOTICED_TIME_MAX < self.age) {
            _ = killpg(self.group, Signal::SIGKILL);
        }

        let ticks = self.quiet_ticks;
        self.quiet_ticks += 1;
        let is_due = ticks.is_power_of_two()
            || ticks % TICKS_BETWEEN_STOPS_MAX == TICKS_BETWEEN_STOPS_MAX - 1;
        if let Some((process, thread)) = self.running.filter(|_| is_due) {
            linux::stop_thread(process, thread);
        }
    }

    fn sample(&mut self, tracer: Processes) {
        let samples = [Processes::Group(self.group.as_raw()).sample(), tracer.sample()];
        let total: Duration = samples.iter().map(|sample| sample.processor_time).sum();
        let used = total.saturating_sub(self.processor_time.replace(total).unwrap_or(total));
        // A thread that blocks in Linux itself, as on a dead network file system, uses no processor.
        let is_blocked = used.is_zero() && !samples.iter().any(|sample| sample.can_run);
        self.counted += if is_blocked { SAMPLE_INTERVAL } else { used };
        self.sampled_at = self.age;
    }
}
