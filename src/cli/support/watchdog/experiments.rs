//! Makes the experiments for a story in a child process, whose end costs only the slice.
//!
//! ```text
//!   command ──fork──▶ child: a watchdog, and a thread with the experiments ──▶ the slice │ a hang
//!                            └─ overflows its stack, or runs out of memory ──▶ no result
//! ```
//!
//! Limits: where no process can be forked, as on Windows, there is only the thread. A hang then leaves it
//! behind with its locks, and an abort ends the command.

use super::{CURRENT, STACK_BYTES, Watchdog};
use crate::{
    base::time::Duration,
    cli::support::{panics::catch_panic, streams::write_stderr},
    engine::sim::progress,
    scenario::slicing::{Job, Sliced, Unsliced, disable_experiments, set_isolator},
};
use serde::{Deserialize, Serialize};
use std::{
    sync::{Arc, mpsc::channel},
    thread,
};

const HELP: &str = "experiments call handlers in states that the run did not have; set \
                    SPLITBRAIN_EXPERIMENTS=0 to do without them";

/// How the experiments for one story have ended.
#[derive(Serialize, Deserialize)]
enum Ending {
    Finished(Result<Sliced, Unsliced>),
    Panicked(String),
    /// The clause names the code that has not returned.
    Hung(String),
    Aborted,
}

/// Isolates the experiments of the whole process, or disables them as `SPLITBRAIN_EXPERIMENTS` asks.
pub(crate) fn prepare_experiments() {
    set_isolator(isolate);
    if std::env::var_os("SPLITBRAIN_EXPERIMENTS").is_some_and(|value| value == "0") {
        disable_experiments();
    }
}

fn isolate(job: &Job) -> Result<Sliced, Unsliced> {
    let outer = CURRENT.with_borrow(Clone::clone);
    if let Some(reason) = outer.as_ref().and_then(|outer| outer.failed_experiment.get()) {
        return Err(*reason);
    }
    let limit = outer.as_ref().and_then(|outer| outer.limit);
    let (reason, clause) = match in_child(job, limit) {
        Ending::Finished(sliced) => return sliced,
        Ending::Panicked(message) => panic!("the experiments for a story failed: {message}"),
        Ending::Hung(clause) => (Unsliced::Hangs, clause),
        Ending::Aborted => {
            let clause = "an experiment for the story has overflowed its stack, run out of memory \
                          or aborted";
            (Unsliced::Aborts, clause.to_owned())
        }
    };
    if let Some(outer) = outer {
        _ = outer.failed_experiment.set(reason);
    }
    write_stderr(&format!("warning: {clause}, so stories may lack a cause\nhelp: {HELP}\n"));
    Err(reason)
}

#[cfg(unix)]
fn in_child(job: &Job, limit: Option<Duration>) -> Ending {
    use super::{SPARE_PULSES, lock};
    use crate::{base::symbol::lock_tables, linux::support::forked};

    let encoded = || {
        let ending = on_thread(job, limit, forked::cancel_alarm);
        serde_json::to_string(&ending).expect("an ending has no maps")
    };
    match forked::call((lock(&SPARE_PULSES), lock_tables()), encoded) {
        Ok(bytes) => serde_json::from_slice(&bytes).unwrap_or(Ending::Aborted),
        Err(_) => on_thread(job, limit, || {}),
    }
}

#[cfg(not(unix))]
fn in_child(job: &Job, limit: Option<Duration>) -> Ending {
    on_thread(job, limit, || {})
}

/// Calls the job on a thread that is abandoned if it hangs, or on this one if no other can be started.
fn on_thread(job: &Job, limit: Option<Duration>, once_watched: fn()) -> Ending {
    let watchdog = Watchdog::new(limit, false);
    let scenario = progress::current_pulse().map(|pulse| pulse.position().scenario.clone());
    let (watching, own_job) = (Arc::clone(&watchdog), Arc::clone(job));
    let (sender, finished) = channel();
    let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn(move || {
        let _attached = watching.attach_with_detail(false);
        once_watched();
        progress::name_scenario(&scenario.unwrap_or_default());
        _ = sender.send(catch_panic(|| own_job()));
    });
    if thread.is_err() {
        return Ending::Finished(job());
    }
    match watchdog.wait(&finished, &mut || false) {
        Ok(Some(Ok(sliced))) => Ending::Finished(sliced),
        Ok(Some(Err(message))) => Ending::Panicked(message),
        Ok(None) => Ending::Aborted,
        Err(hang) => Ending::Hung(format!(
            "{}: {} has not returned after {}",
            hang.address(),
            hang.position,
            hang.waited
        )),
    }
}
