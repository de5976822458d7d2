//! The watchdog: ends a command whose handler, invariant, checker or destructor does not return.
//!
//! ```text
//!   attached threads ──pulses──▶ watchdog ── no step within the limit ──▶ Hang
//!   Hang ──▶ the command's own report (`on_hang`), or one line ──▶ CI reports ──▶ exit
//! ```
//!
//! A thread cannot be killed, and scoped threads must be joined, so the command never returns.
//! Another thread reports in its place, and ends the process. Time counts as in `stopwatch`: not
//! while the thread waits for a processor. `engine::sim::progress` has the side of the run.
//!
//! Limits: with `--program` or `--postgres`, runs wait for other processes, which have their own
//! time limits, and nothing is watched.

#![expect(clippy::disallowed_types, reason = "threads register with the watchdog")]

mod command;
mod experiments;

pub(crate) use command::{WatchdogArguments, on_hang, watch_command};
pub(crate) use experiments::prepare_experiments;

use super::program::is_debugging;
use crate::{
    base::{ids::Seed, time},
    cli::exit::Code,
    engine::sim::progress::{self, Author, HANG_PREFIX, INTERNAL_HANG_PREFIX, Position, Pulse},
    linux::support::{
        overflow::install_fault_handler,
        stopwatch::{Processes, Stopwatch},
        waiting::{Deadline, is_interrupted},
    },
    scenario::slicing::Unsliced,
};
use std::{
    cell::RefCell,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        mpsc::{Receiver, RecvTimeoutError},
    },
    time::Duration,
};

const USERS_LIMIT: time::Duration = time::Duration::from_secs(10);
/// Limits on work bound a built-in handler, but an unoptimized build needs minutes to reach them.
const BUILT_IN_LIMIT: time::Duration = time::Duration::from_secs(600);
/// The limit after a signal. CI runners send SIGKILL a few seconds after SIGTERM.
const INTERRUPTED_LIMIT: time::Duration = time::Duration::from_secs(2);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// A longer gap between two samples means that the process was suspended, as by a debugger.
const SAMPLE_GAP_MAX: Duration = Duration::from_secs(2);

/// The usual stack of a main thread, for a thread that runs the user's code in its place.
pub(crate) const STACK_BYTES: usize = 8 << 20;

/// Code that has not returned.
#[derive(Clone, Debug)]
pub(crate) struct Hang {
    pub(crate) seed: Option<Seed>,
    pub(crate) position: Position,
    author: Author,
    waited: time::Duration,
    /// Whether a signal ended the wait before the limit, so that the code may only be slow.
    pub(crate) is_cut_short: bool,
}

impl Hang {
    /// Returns the message under which the run fails.
    pub(crate) fn message(&self) -> String {
        let prefix = match self.author {
            _ if self.is_cut_short => "interrupted: ",
            Author::User => HANG_PREFIX,
            Author::Splitbrain => INTERNAL_HANG_PREFIX,
        };
        format!("{prefix}{} has not returned after {}", self.position, self.waited)
    }

    pub(crate) fn code(&self) -> Code {
        match self.author {
            _ if self.is_cut_short => Code::Interrupted,
            Author::User => Code::NotAsExpected,
            Author::Splitbrain => Code::OurBug,
        }
    }

    /// Returns `scenario@seed`, or the scenario if the run has no seed.
    pub(crate) fn address(&self) -> String {
        let scenario = &self.position.scenario;
        self.seed.map_or_else(|| scenario.clone(), |seed| format!("{scenario}@{seed}"))
    }
}

/// Watches the threads of one command or test.
pub(crate) struct Watchdog {
    /// The limit that the user has chosen.
    limit: Option<time::Duration>,
    /// Whether worker threads name each handler, which slows them down.
    has_detailed_workers: bool,
    threads: Mutex<Vec<Watched>>,
    reporter: command::ReporterSlot,
    /// Is set once an experiment has hung or aborted. Each further one could cost as much time again.
    failed_experiment: OnceLock<Unsliced>,
}

struct Watched {
    pulse: &'static Pulse,
    thread: Processes,
    steps: u64,
    /// Runs since the latest step.
    stopwatch: Stopwatch,
}

std::thread_local! {
    static CURRENT: RefCell<Option<Arc<Watchdog>>> = const { RefCell::new(None) };
}

/// The pulses of threads that have ended. A pulse is never freed, so that a run needs no reference
/// count.
static SPARE_PULSES: Mutex<Vec<&'static Pulse>> = Mutex::new(Vec::new());

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Watchdog {
    pub(crate) fn new(limit: Option<time::Duration>, has_detailed_workers: bool) -> Arc<Self> {
        install_fault_handler();
        let threads = Mutex::default();
        let (reporter, failed_experiment) = Default::default();
        Arc::new(Self { limit, has_detailed_workers, threads, reporter, failed_experiment })
    }

    /// Watches the calling thread, in detail, until the result is dropped.
    pub(crate) fn attach(self: &Arc<Self>) -> Attached {
        self.attach_with_detail(true)
    }

    fn attach_with_detail(self: &Arc<Self>, is_detailed: bool) -> Attached {
        let pulse = lock(&SPARE_PULSES).pop().unwrap_or_else(|| Box::leak(Box::default()));
        let thread = Processes::this_thread();
        let watched = Watched { pulse, thread, steps: 0, stopwatch: Stopwatch::start() };
        lock(&self.threads).push(watched);
        Attached {
            watchdog: Arc::clone(self),
            pulse,
            outer_watchdog: CURRENT.replace(Some(Arc::clone(self))),
            outer_pulse: progress::publish_on(Some(pulse), is_detailed),
        }
    }

    /// Waits for a message on `finished`, and returns it. The result is `Ok(None)` if the sender is
    /// dropped, or `should_give_up` returns true.
    ///
    /// # Errors
    /// Fails if an attached thread hangs before that.
    pub(crate) fn wait<T>(
        &self,
        finished: &Receiver<T>,
        should_give_up: &mut dyn FnMut() -> bool,
    ) -> Result<Option<T>, Hang> {
        loop {
            let before = Deadline::now();
            match finished.recv_timeout(SAMPLE_INTERVAL) {
                Ok(message) => return Ok(Some(message)),
                Err(RecvTimeoutError::Disconnected) => return Ok(None),
                Err(RecvTimeoutError::Timeout) if should_give_up() => return Ok(None),
                Err(RecvTimeoutError::Timeout) => {}
            }
            let is_paused = SAMPLE_GAP_MAX < before.elapsed() || is_debugging();
            if let Some(hang) = self.sample(is_paused) {
                return Err(hang);
            }
        }
    }

    /// Samples each thread. Once one hangs, stops watching all of them.
    fn sample(&self, is_paused: bool) -> Option<Hang> {
        let mut threads = lock(&self.threads);
        let mut is_over = false;
        let mut first: Option<Hang> = None;
        for watched in threads.iter_mut() {
            let reading = watched.pulse.read();
            let is_still = |(steps, _): &(u64, Author)| *steps == watched.steps && !is_paused;
            let Some((_, author)) = reading.filter(is_still) else {
                watched.steps = reading.map_or(0, |(steps, _)| steps);
                watched.stopwatch = Stopwatch::start();
                continue;
            };
            watched.pulse.ask();
            let limit = self.limit_for(author);
            let waited = if is_interrupted() { limit.min(INTERRUPTED_LIMIT) } else { limit };
            let length = Duration::from_nanos(waited.as_nanos());
            let has_expired = watched.stopwatch.exceeds(length, watched.thread);
            is_over |= has_expired;
            // Workers hang at about the same time. Name the smallest seed, whichever expires first.
            let seed = watched.pulse.seed();
            let is_suspect = has_expired || length / 2 <= watched.stopwatch.counted;
            if is_suspect && first.as_ref().is_none_or(|first| seed < first.seed) {
                let position = watched.pulse.position().clone();
                first = Some(Hang { seed, position, author, waited, is_cut_short: waited < limit });
            }
        }
        if !is_over {
            return None;
        }
        threads.clear();
        first
    }

    fn limit_for(&self, author: Author) -> time::Duration {
        self.limit.unwrap_or(match author {
            Author::User => USERS_LIMIT,
            Author::Splitbrain => BUILT_IN_LIMIT,
        })
    }
}

/// Keeps a thread watched.
pub(crate) struct Attached {
    watchdog: Arc<Watchdog>,
    pulse: &'static Pulse,
    outer_watchdog: Option<Arc<Watchdog>>,
    outer_pulse: (Option<&'static Pulse>, bool),
}

impl Drop for Attached {
    fn drop(&mut self) {
        progress::name_scenario("");
        progress::publish_on(self.outer_pulse.0, self.outer_pulse.1);
        CURRENT.set(self.outer_watchdog.take());
        lock(&self.watchdog.threads).retain(|watched| !std::ptr::eq(watched.pulse, self.pulse));
        lock(&SPARE_PULSES).push(self.pulse);
    }
}

/// Wraps the function of a new worker thread, so that the caller's watchdog watches it too.
pub(crate) fn watched<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let watchdog = CURRENT.with_borrow(Clone::clone);
    let scenario = progress::current_pulse().map(|pulse| pulse.position().scenario.clone());
    move || {
        let _attached = watchdog.map(|it| it.attach_with_detail(it.has_detailed_workers));
        progress::name_scenario(&scenario.unwrap_or_default());
        work()
    }
}
