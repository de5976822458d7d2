//! Worker threads of an exploration: each submits a result, takes the next batch and expands it.
//!
//! ```text
//!   ┌─▶ lock: merge result · report progress · dequeue ───▶ unlock: expand ─┐
//!   └───────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! Unlike a sweep, there is no dispatcher thread: merging results is a large share of the work, so
//! `--jobs 2` would keep three threads busy.

#![expect(clippy::disallowed_types, reason = "threads share the frontier")]

use crate::{
    cli::support::{panics::catch_panic, watchdog::watched},
    scenario::plan::Plan,
    search::explore::{
        breadth_first::Progress,
        frontier::{Batch, BatchResult, Expander, Frontier},
        world::WorldOptions,
    },
};
use std::{
    ops::ControlFlow,
    sync::{Condvar, Mutex, MutexGuard, PoisonError, TryLockError},
    thread,
};

/// A progress callback that may stop the search. Any worker thread may call it.
pub(super) type ProgressCallback<'a> = dyn FnMut(&Progress) -> ControlFlow<()> + Send + 'a;

/// The number of generated states between progress reports.
pub(super) const PROGRESS_EVERY: u64 = 1 << 16;
/// The number of attempts to take the lock before blocking. A wake-up takes about as long as the
/// critical section.
const LOCK_ATTEMPTS: u32 = 2_000;

struct SharedSearchState<'a, 'w> {
    frontier: &'a mut Frontier,
    on_progress: &'a mut ProgressCallback<'w>,
    reported_at: u64,
    panic: Option<String>,
}

struct WorkerPool<'a, 'w> {
    shared: Mutex<SharedSearchState<'a, 'w>>,
    changed: Condvar,
    threads: usize,
}

/// Runs an exploration to completion on `threads` threads.
///
/// # Errors
/// Returns the panic message if a handler panics.
pub(super) fn run(
    frontier: &mut Frontier,
    plan: &Plan,
    world: &WorldOptions,
    threads: usize,
    on_progress: &mut ProgressCallback<'_>,
) -> Result<(), String> {
    let shared =
        Mutex::new(SharedSearchState { frontier, on_progress, reported_at: 0, panic: None });
    let pool = WorkerPool { shared, changed: Condvar::new(), threads };
    thread::scope(|scope| {
        for _ in 1..threads {
            scope.spawn(watched(|| pool.work(plan, world)));
        }
        pool.work(plan, world);
    });
    pool.lock().panic.take().map_or(Ok(()), Err)
}

impl<'a, 'w> WorkerPool<'a, 'w> {
    fn work(&self, plan: &Plan, world: &WorldOptions) {
        let worked = catch_panic(|| {
            let mut expander = Expander::new(plan, world.clone()).one_of(self.threads);
            let mut result = None;
            while let Some(batch) = self.exchange(result) {
                result = Some(expander.expand(&batch));
            }
        });
        if let Err(panic) = worked {
            let mut shared = self.lock();
            shared.panic.get_or_insert(panic);
            shared.frontier.interrupt();
            self.changed.notify_all();
        }
    }

    /// Submits a result and waits for the next batch. Returns `None` when the search has ended.
    fn exchange(&self, result: Option<BatchResult>) -> Option<Batch> {
        let mut shared = self.lock();
        if let Some(result) = result {
            shared.frontier.take(result);
            shared.report_progress();
            self.changed.notify_all();
        }
        while !shared.frontier.is_over() {
            if let Some(batch) = shared.frontier.deal() {
                return Some(batch);
            }
            shared = self.changed.wait(shared).unwrap_or_else(PoisonError::into_inner);
        }
        None
    }

    fn lock(&self) -> MutexGuard<'_, SharedSearchState<'a, 'w>> {
        for _ in 0..LOCK_ATTEMPTS {
            match self.shared.try_lock() {
                Ok(shared) => return shared,
                Err(TryLockError::WouldBlock) => thread::yield_now(),
                Err(TryLockError::Poisoned(poisoned)) => return poisoned.into_inner(),
            }
        }
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SharedSearchState<'_, '_> {
    fn report_progress(&mut self) {
        let progress = self.frontier.progress();
        if progress.generated >= self.reported_at + PROGRESS_EVERY {
            self.reported_at = progress.generated;
            if (self.on_progress)(&progress).is_break() {
                self.frontier.interrupt();
            }
        }
    }
}
