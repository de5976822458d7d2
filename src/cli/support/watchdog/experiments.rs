//! Makes the experiments for a story on a thread of their own, which is abandoned if it hangs.
//!
//! The command or test then goes on with stories that have no slice.
//!
//! Limits: the thread remains until the process ends, with any lock that the user's code holds.

use super::{CURRENT, STACK_BYTES, Watchdog};
use crate::{
    cli::support::{panics::catch_panic, streams::write_stderr},
    engine::sim::progress,
    linux::support::overflow::EXPERIMENT_HELP,
    scenario::slicing::{Job, disable_experiments},
};
use std::{
    sync::{Arc, mpsc::channel},
    thread,
};

/// Applies `SPLITBRAIN_EXPERIMENTS` to the whole process, including commands that are not watched.
pub(crate) fn disable_experiments_if_requested() {
    if std::env::var_os("SPLITBRAIN_EXPERIMENTS").is_some_and(|value| value == "0") {
        disable_experiments();
    }
}

/// Calls the job on this thread if that is not watched, or if no other can be started.
pub(super) fn isolate(job: &Job) {
    let Some(outer) = CURRENT.with_borrow(Clone::clone) else { return job() };
    if outer.hung_experiment.get().is_some() {
        return;
    }
    let watchdog = Watchdog::new(outer.limit, false);
    let scenario = progress::current_pulse().map(|pulse| pulse.position().scenario.clone());
    let (watching, own_job) = (Arc::clone(&watchdog), Arc::clone(job));
    let (sender, finished) = channel();
    let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn(move || {
        let _attached = watching.attach_with_detail(false);
        progress::name_scenario(&scenario.unwrap_or_default());
        _ = sender.send(catch_panic(|| own_job()));
    });
    if thread.is_err() {
        return job();
    }

    match watchdog.wait(&finished, &mut || false) {
        Ok(Some(Err(message))) => panic!("the experiments for a story failed: {message}"),
        Ok(_) => {}
        Err(hang) => {
            _ = outer.hung_experiment.set(());
            write_stderr(&format!(
                "warning: {}: {} has not returned after {}, so no more are made\n\
                 help: {EXPERIMENT_HELP}\n",
                hang.address(),
                hang.position,
                hang.waited
            ));
        }
    }
}
