//! A thread pool that runs blocks of seeds and delivers their results in order.
//!
//! ```text
//!                ┌─ job 4 ─▶ thread ─┐
//!   dispatcher ──┼─ job 5 ─▶ thread ─┼─ (job, block) ─▶ bounded reorder buffer ─▶ fold
//!                └─ job 6 ─▶ thread ─┘
//! ```
//!
//! The dispatcher assigns blocks to idle threads, folds results in order, and polls the deadline
//! and Ctrl-C. With a shared job counter instead, one slow block would let the reorder buffer grow
//! without bound.
//!
//! At the deadline or on Ctrl-C, runs in progress are stopped. The first truncated block is the
//! last one folded, so the completed seeds have no gaps.

use crate::{
    base::{symbol::interned_bytes, table::Table},
    cli::{
        exit::Code,
        support::{panics::catch_panic, watchdog::watched},
    },
    engine::sim::cancel::{has_stopped, set_stop_check},
    linux::support::waiting::{Deadline, INTERRUPTED, is_interrupted},
    protocols::blocks::program::release_child,
    search::{
        block::PanicCatcher,
        sweep::{JobExecutor, JobFn, WorkerStopReason},
    },
};
use signal_hook::{
    consts::{SIGINT, SIGTERM},
    flag,
};
use std::{
    cell::Cell,
    ffi::c_int,
    ops::ControlFlow,
    sync::{
        Arc, Once,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    },
    thread::{self, ScopedJoinHandle},
    time::Duration,
};

/// The maximum number of jobs per thread that are dispatched but whose results are not yet merged.
const JOBS_AHEAD_MAX: u64 = 4;
/// The interval between checks of the deadline and the interrupt flag.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Runs jobs on scoped threads until they finish, the deadline passes or a signal arrives.
#[derive(Clone, Copy)]
pub(crate) struct ThreadPool<'a> {
    pub(crate) count: usize,
    pub(crate) deadline: Option<Deadline>,
    /// The number of jobs that are dispatched even after the deadline.
    pub(crate) jobs_min: u64,
    pub(crate) interrupted: &'a AtomicBool,
}

std::thread_local! {
    /// The deadline for runs on this thread.
    static DEADLINE: Cell<Option<Deadline>> = const { Cell::new(None) };
    /// The memory of interned texts, which are never freed, at which a command stops. Only a test
    /// changes it.
    static TEXT_BYTES_MAX: Cell<usize> = const { Cell::new(1 << 30) };
}

/// For each OS signal, how long after the first interrupt it is ignored as a duplicate, shortest
/// first. `timeout` sends SIGTERM to its child and then to the process group, possibly far apart on
/// a busy machine. SIGINT's window is short so that a second Ctrl-C exits promptly.
const DUPLICATE_WINDOWS: [(c_int, Duration); 2] =
    [(SIGINT, Duration::from_millis(200)), (SIGTERM, Duration::from_secs(2))];

/// Installs the signal handlers. The first SIGINT or SIGTERM stops this thread's runs so that
/// partial results can be reported. Another one exits immediately, unless it is a duplicate.
pub(crate) fn install_signal_handlers() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let exit_flags = DUPLICATE_WINDOWS.map(|(signal, window)| {
            let status = i32::from(Code::Interrupted as u8);
            let exits = Arc::default();
            // If registration fails, a signal simply terminates the process.
            _ = flag::register_conditional_shutdown(signal, status, Arc::clone(&exits));
            _ = flag::register(signal, Arc::clone(&INTERRUPTED));
            (window, exits)
        });
        // This needs its own thread, because a second signal is meant for a command that is stuck.
        _ = thread::Builder::new().spawn(move || arm_after_interrupt(&exit_flags));
    });
    set_stop_check(Some(should_stop));
}

/// Waits for an interrupt, then sets each flag after its delay, so that another OS signal exits.
#[expect(clippy::disallowed_methods, reason = "signals arrive in wall-clock time")]
fn arm_after_interrupt(exit_flags: &[(Duration, Arc<AtomicBool>)]) {
    while !is_interrupted() {
        thread::sleep(POLL_INTERVAL);
    }
    let interrupted_at = Deadline::now();
    for (window, exits) in exit_flags {
        thread::sleep(window.saturating_sub(interrupted_at.elapsed()));
        exits.store(true, Ordering::SeqCst);
    }
}

/// Runs `work`, which cannot be cancelled. On an interrupt, `report` prints the results so far and
/// the process exits.
pub(crate) fn exit_on_interrupt(work: &dyn Fn(), report: &(dyn Fn() -> Code + Sync)) {
    thread::scope(|scope| {
        let (_working, finished) = channel::<()>();
        scope.spawn(move || {
            while finished.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if is_interrupted() {
                    std::process::exit(i32::from(report().most_severe(Code::Interrupted) as u8));
                }
            }
        });
        work();
    });
}

/// Calls `work`, and cancels the run that it is in when the time has passed.
pub(crate) fn with_time_limit<T>(limit: Duration, work: impl FnOnce() -> T) -> T {
    DEADLINE.set(Some(Deadline::now() + limit));
    let result = with_stop_check(work);
    DEADLINE.set(None);
    result
}

/// Returns a catcher of panics that cancels each of its runs after a deadline.
pub(crate) fn catch_until(deadline: Option<Deadline>) -> Box<PanicCatcher> {
    Box::new(move |run| {
        if deadline.is_none() {
            return catch_panic(run);
        }
        let outer = DEADLINE.replace(deadline);
        set_stop_check(Some(should_stop));
        let result = catch_panic(run);
        DEADLINE.set(outer);
        set_stop_check(Some(should_stop));
        result
    })
}

/// Calls `work`, and cancels the run that it is in at an interrupt or at the limit on texts.
pub(crate) fn with_stop_check<T>(work: impl FnOnce() -> T) -> T {
    set_stop_check(Some(should_stop));
    let result = work();
    set_stop_check(None);
    result
}

/// Returns whether the runs of this process have filled the memory for texts.
pub(crate) fn is_past_text_limit() -> bool {
    TEXT_BYTES_MAX.get() < interned_bytes()
}

/// Describes the limit on texts, with what to do about it.
pub(crate) fn text_limit_message(fix: &str) -> String {
    let limit = TEXT_BYTES_MAX.get() >> 20;
    format!("the runs have made more than {limit} MiB of different texts; {fix}")
}

/// Returns the error of a command whose runs have filled the memory for texts.
pub(crate) fn text_limit_error() -> Option<String> {
    is_past_text_limit()
        .then(|| text_limit_message("run fewer seeds at a time, or use integers as ids"))
}

/// Returns the more severe code. A stop at the limit on texts is only inconclusive, so unlike a
/// signal it does not hide a failure.
pub(crate) fn combine_codes(first: Code, second: Code) -> Code {
    combine_codes_at(is_past_text_limit(), first, second)
}

fn combine_codes_at(is_past_text_limit: bool, first: Code, second: Code) -> Code {
    let ranked = |code| match code {
        Code::Interrupted if is_past_text_limit => Code::Inconclusive,
        _ => code,
    };
    ranked(first).most_severe(ranked(second))
}

/// Interrupts the command at the limit on texts. Failing a run instead would make its verdict depend
/// on the runs before it.
fn enforce_text_limit(interrupted: &AtomicBool) {
    if is_past_text_limit() {
        interrupted.store(true, Ordering::Relaxed);
    }
}

/// Returns whether runs on this thread should stop.
fn should_stop() -> bool {
    enforce_text_limit(&INTERRUPTED);
    is_interrupted() || DEADLINE.get().is_some_and(|deadline| deadline <= Deadline::now())
}

/// Returns the requested number of threads, or by default one per core.
pub(crate) fn thread_count(jobs: Option<u16>) -> usize {
    let cores = || std::thread::available_parallelism().map_or(1, usize::from);
    jobs.map_or_else(cores, usize::from)
}

impl ThreadPool<'_> {
    /// Returns a deadline that gives the next of `left` tasks an equal share of the remaining time.
    pub(crate) fn split_deadline(&self, left: usize) -> Option<Deadline> {
        let now = Deadline::now();
        let left = u32::try_from(left.max(1)).unwrap_or(u32::MAX);
        self.deadline.map(|deadline| now + deadline.saturating_duration_since(now) / left)
    }

    /// Returns the reason to stop, or `Done` if there is none.
    pub(crate) fn halt_reason(&self) -> WorkerStopReason {
        enforce_text_limit(self.interrupted);
        if self.interrupted.load(Ordering::Relaxed) {
            return WorkerStopReason::Interrupted;
        }
        let late = self.deadline.is_some_and(|deadline| deadline <= Deadline::now());
        if late { WorkerStopReason::TimeLimit } else { WorkerStopReason::Done }
    }
}

struct JobResult<B> {
    thread: usize,
    job: u64,
    block: B,
    /// Whether the batch of seeds was stopped before it finished.
    is_truncated: bool,
}

impl<B: Send> JobExecutor<B> for ThreadPool<'_> {
    fn run<'w>(
        &self,
        jobs: u64,
        make: &(dyn Fn() -> JobFn<'w, B> + Sync),
        fold: &mut dyn FnMut(u64, B) -> ControlFlow<()>,
    ) -> WorkerStopReason {
        release_child();
        thread::scope(|scope| {
            let (done, results) = channel();
            let mut workers = Vec::new();
            for thread in 0..self.count {
                let (job_sender, job_receiver) = channel();
                let done = done.clone();
                let deadline = self.deadline;
                let worker = scope.spawn(watched(move || {
                    DEADLINE.set(deadline);
                    set_stop_check(Some(should_stop));
                    worker_loop(thread, make, &job_receiver, &done);
                    release_child();
                }));
                workers.push((job_sender, worker));
            }
            Dispatcher { pool: self, jobs, workers, results, next_job: 0, running: 0 }.run(fold)
        })
    }

    fn parallelism(&self) -> usize {
        self.count
    }
}

fn worker_loop<'w, B>(
    thread: usize,
    make: &(dyn Fn() -> JobFn<'w, B> + Sync),
    job_receiver: &Receiver<u64>,
    done: &Sender<JobResult<B>>,
) {
    let mut work = make();
    for job in job_receiver {
        let block = work(job);
        if done.send(JobResult { thread, job, block, is_truncated: has_stopped() }).is_err() {
            break;
        }
    }
}

struct Dispatcher<'a, 's, B> {
    pool: &'a ThreadPool<'a>,
    jobs: u64,
    workers: Vec<(Sender<u64>, ScopedJoinHandle<'s, ()>)>,
    results: Receiver<JobResult<B>>,
    next_job: u64,
    running: usize,
}

impl<B> Dispatcher<'_, '_, B> {
    fn run(mut self, fold: &mut dyn FnMut(u64, B) -> ControlFlow<()>) -> WorkerStopReason {
        let mut idle: Vec<usize> = (0..self.workers.len()).rev().collect();
        let mut reorder_buffer = Table::new();
        let mut folded = 0;
        loop {
            let halt = self.pool.halt_reason();
            while self.may_dispatch(halt) && self.next_job < self.limit(folded) {
                let Some(thread) = idle.pop() else { break };
                self.dispatch(thread);
            }
            if self.running == 0 {
                return if folded == self.jobs { WorkerStopReason::Done } else { halt };
            }
            let Some(JobResult { thread, job, block, is_truncated }) = self.receive() else {
                continue;
            };
            self.running -= 1;
            idle.push(thread);
            reorder_buffer.insert(job, (block, is_truncated));
            while let Some((block, is_truncated)) = reorder_buffer.remove(&folded) {
                let should_continue = fold(folded, block).is_continue();
                if is_truncated {
                    return self.pool.halt_reason();
                }
                if !should_continue {
                    return WorkerStopReason::Done;
                }
                folded += 1;
            }
        }
    }

    fn may_dispatch(&self, halt: WorkerStopReason) -> bool {
        match halt {
            WorkerStopReason::Done => true,
            WorkerStopReason::TimeLimit => self.next_job < self.pool.jobs_min,
            WorkerStopReason::Interrupted => false,
        }
    }

    fn limit(&self, folded: u64) -> u64 {
        self.jobs.min(folded + JOBS_AHEAD_MAX * self.workers.len() as u64)
    }

    fn dispatch(&mut self, thread: usize) {
        let sent = self.workers[thread].0.send(self.next_job);
        sent.expect("workers outlive the dispatcher");
        self.next_job += 1;
        self.running += 1;
    }

    fn receive(&self) -> Option<JobResult<B>> {
        match self.results.recv_timeout(POLL_INTERVAL) {
            Ok(done) => Some(done),
            Err(RecvTimeoutError::Timeout) => {
                let lost = self.workers.iter().any(|(_, worker)| worker.is_finished());
                assert!(!lost, "a sweep worker panicked outside a run: a bug in splitbrain");
                None
            }
            Err(RecvTimeoutError::Disconnected) => panic!("all threads of a sweep stopped"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::symbol::intern;

    #[test]
    fn a_pool_stops_dispatching_at_the_limit_on_texts() {
        let interrupted = AtomicBool::new(false);
        let pool = ThreadPool { count: 1, deadline: None, jobs_min: 0, interrupted: &interrupted };
        let run = |jobs| {
            let make = || -> JobFn<'static, usize> {
                Box::new(|job| intern(&format!("{job:1000} of a pool")).len())
            };
            let mut folded = 0;
            let reason = pool.run(jobs, &make, &mut |_, _| {
                folded += 1;
                ControlFlow::Continue(())
            });
            (reason, folded)
        };
        assert_eq!((run(5), text_limit_error()), ((WorkerStopReason::Done, 5), None));

        // Other tests also intern texts, so the pool may stop sooner.
        let usual = TEXT_BYTES_MAX.replace(interned_bytes() + 10_000);
        let (reason, folded) = run(100);
        let error = text_limit_error();
        TEXT_BYTES_MAX.set(usual);
        assert_eq!(reason, WorkerStopReason::Interrupted);
        assert!(folded < 20, "{folded} jobs ran");
        assert!(error.is_some_and(|error| error.contains("MiB of different texts")));
    }

    #[test]
    fn a_signal_outranks_a_failure_but_the_limit_on_texts_does_not() {
        use Code::{AsExpected, Diverged, Inconclusive, Interrupted, NotAsExpected};
        for (found, kept) in
            [(AsExpected, Inconclusive), (NotAsExpected, NotAsExpected), (Diverged, Diverged)]
        {
            assert_eq!(combine_codes_at(true, found, Interrupted), kept);
            assert_eq!(combine_codes_at(true, Interrupted, found), kept);
            assert_eq!(combine_codes_at(false, found, Interrupted), Interrupted);
        }
    }
}
