//! Lets a host make the experiments where their failure cannot harm it.
//!
//! ```text
//!   experiments ──the host's `Isolator`──▶ another process ──▶ the slice │ they hang │ they abort
//! ```
//!
//! A handler need not return from a state that no run has had. That must cost only the slice, and not
//! the verdict of the run.

use super::{Sliced, Unsliced};
use std::sync::{Arc, OnceLock};

pub(crate) type Job = Arc<dyn Fn() -> Result<Sliced, Unsliced> + Send + Sync>;
/// Returns the result of a job, or why it has none.
pub(crate) type Isolator = fn(&Job) -> Result<Sliced, Unsliced>;

static ISOLATOR: OnceLock<Isolator> = OnceLock::new();

/// Sets the isolator of the whole process. Without one, experiments run on the calling thread.
pub(crate) fn set_isolator(isolator: Isolator) {
    _ = ISOLATOR.set(isolator);
}

pub(super) fn isolated(
    experiments: impl Fn() -> Result<Sliced, Unsliced> + Send + Sync + 'static,
) -> Result<Sliced, Unsliced> {
    match ISOLATOR.get() {
        Some(isolator) => isolator(&(Arc::new(experiments) as Job)),
        None => experiments(),
    }
}
