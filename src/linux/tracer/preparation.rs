//! Runs the preparation of a folder, once in a command.
//!
//! ```text
//!   an empty folder ──the program, with SPLITBRAIN_PREPARE=1 and no input──▶ exit code 0 ──▶ its files
//! ```
//!
//! It runs on the simulated kernel, so the folder is the same in every command. No simulated disk takes
//! part: nothing fails, and all that the program has written counts as durable.

use super::{Tracing, run::RunTracer};
use crate::engine::{
    api::{
        prepared_folder::{Preparation, PreparedFolder},
        tracer::{CallOutcome, CallResult, FileCall, Interruption},
    },
    storage::session::{CallError, DISK_BYTES_MAX, FILE_BYTES_MAX, paths::check_path},
};
use std::sync::{Arc, Mutex, PoisonError};

/// An error completes "the program …".
type Prepared = Result<Arc<PreparedFolder>, String>;

#[derive(Debug, Default)]
pub(super) struct Results(Mutex<Vec<(Preparation, Prepared)>>);

impl Tracing {
    pub(crate) fn prepare(self: &Arc<Self>, preparation: &Preparation) -> Prepared {
        // The other threads of a sweep wait here, since they need the same folder.
        let mut results = self.prepared.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, result)) = results.iter().find(|(known, _)| known == preparation) {
            return result.clone();
        }
        let result = self.run_preparation(preparation);
        results.push((preparation.clone(), result.clone()));
        result
    }

    fn run_preparation(self: &Arc<Self>, preparation: &Preparation) -> Prepared {
        let tracer = RunTracer::new(Arc::clone(self), preparation.volatile.clone());
        let mut folder =
            tracer.prepare(preparation, &mut |call| accept(&call)).map_err(describe)?;
        if DISK_BYTES_MAX < folder.files.stored_bytes() {
            return Err(format!("has prepared too large a folder: {}", CallError::TooLarge));
        }
        if let Some(path) = folder.private_files.omitted.first() {
            return Err(format!(
                "has prepared {}, which cannot be read or exceeds the {} MiB that are kept outside its \
                 folder\nlet the preparation remove it, or name its folder with `--share`",
                path.display(),
                DISK_BYTES_MAX >> 20
            ));
        }
        folder.files.share();
        Ok(Arc::new(folder))
    }
}

/// Stands in for the simulated disk, and refuses only what that could not hold.
fn accept(call: &FileCall) -> CallResult {
    let end = match call {
        FileCall::Create(path)
        | FileCall::MakeDirectory(path)
        | FileCall::Rename { to: path, .. }
        | FileCall::Link { to: path, .. } => return check_path(path).map(|()| CallOutcome::Done),
        FileCall::Write { offset, bytes, .. } => offset.saturating_add(bytes.len() as u64),
        FileCall::SetLength { length, .. } => *length,
        _ => 0,
    };
    if FILE_BYTES_MAX < end { Err(CallError::TooLarge) } else { Ok(CallOutcome::Done) }
}

fn describe(interruption: Interruption) -> String {
    match interruption {
        Interruption::Ended(text) | Interruption::Hung(text) => {
            let (summary, details) = text.split_at(text.find('\n').unwrap_or(text.len()));
            format!(
                "{summary} while it prepared its folder\nif `SPLITBRAIN_PREPARE` is 1, create the \
                 files, and exit with code 0{details}"
            )
        }
        Interruption::Misbehaved(text) => text,
        Interruption::Unmodelled(text) => format!("cannot prepare its folder, because {text}"),
    }
}
