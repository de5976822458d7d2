//! Keeps a tracer and its program on one processor core.
//!
//! ```text
//!   a stop on one core ──▶ a context switch        across cores ──▶ two wake-ups, several times the cost
//! ```

use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use std::{
    cell::RefCell,
    rc::{Rc, Weak},
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The cores that the tracers of this process use, once for each tracer.
static CLAIMED: Mutex<Vec<usize>> = Mutex::new(Vec::new());

std::thread_local! {
    static CURRENT: RefCell<Weak<Core>> = const { RefCell::new(Weak::new()) };
}

fn claimed() -> MutexGuard<'static, Vec<usize>> {
    CLAIMED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Binds the calling thread and its new children to a core. Dropping it frees the thread.
pub(super) struct Core {
    number: usize,
    allowed: CpuSet,
}

impl Core {
    /// Returns the core of the calling thread. All hosts of a cluster share it.
    pub(super) fn of_thread() -> Option<Rc<Self>> {
        let core = CURRENT.with_borrow(Weak::upgrade).or_else(|| Self::claim().map(Rc::new))?;
        CURRENT.set(Rc::downgrade(&core));
        Some(core)
    }

    /// Takes the least used core, and among those the one that Linux has chosen for the thread.
    fn claim() -> Option<Self> {
        let allowed = sched_getaffinity(None).ok()?;
        let current = sched_getcpu();
        let mut claimed = claimed();
        let users = |core: usize| claimed.iter().filter(|other| **other == core).count();
        let cores = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core));
        let number = cores.min_by_key(|core| (users(*core), *core != current))?;

        let mut one = CpuSet::new();
        one.set(number);
        sched_setaffinity(None, &one).ok()?;
        claimed.push(number);
        Some(Self { number, allowed })
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        _ = sched_setaffinity(None, &self.allowed);
        let mut claimed = claimed();
        let index = claimed.iter().position(|core| *core == self.number);
        claimed.swap_remove(index.expect("the core was claimed"));
    }
}
