//! Lets a host make the experiments on a thread that it can abandon.
//!
//! ```text
//!   experiments ──the host's `Isolator`──▶ another thread ──▶ the slice │ no result: it hangs
//! ```
//!
//! A handler need not return from a state that no run has had. That must cost only the slice, and not
//! the verdict of the run. A stack overflow still aborts the process.

use super::{Sliced, Unsliced};
use std::sync::{Arc, OnceLock};

pub(crate) type Job = Arc<dyn Fn() + Send + Sync>;
/// Calls a job at most once, and returns without it if it hangs.
pub(crate) type Isolator = fn(&Job);

static ISOLATOR: OnceLock<Isolator> = OnceLock::new();

/// Sets the isolator of the whole process. Without one, experiments run on the calling thread.
pub(crate) fn set_isolator(isolator: Isolator) {
    _ = ISOLATOR.set(isolator);
}

pub(super) fn isolated(
    experiments: impl Fn() -> Result<Sliced, Unsliced> + Send + Sync + 'static,
) -> Result<Sliced, Unsliced> {
    let Some(isolator) = ISOLATOR.get() else { return experiments() };
    let result = Arc::new(OnceLock::new());
    let shared = Arc::clone(&result);
    let job: Job = Arc::new(move || _ = shared.set(experiments()));
    isolator(&job);
    result.get().cloned().unwrap_or(Err(Unsliced::Hangs))
}
