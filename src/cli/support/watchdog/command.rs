//! Runs a command under the watchdog, and ends the process in its place if it hangs.
//!
//! A command that has results to keep leaves a report with [`on_hang`]. That report may run the
//! user's code again, so it is watched too; if it hangs as well, one line remains.

use super::{CURRENT, Hang, STACK_BYTES, USERS_LIMIT, Watchdog, lock};
use crate::{
    base::time::Duration,
    cli::{
        Environment,
        exit::Code,
        support::{panics::catch_panic, program::parse_timeout, threads::is_past_text_limit},
    },
    linux::support::waiting::{Deadline, is_interrupted},
};
use std::{
    sync::{
        Mutex,
        mpsc::{Receiver, Sender, channel},
    },
    thread,
};

/// Passes a hang to the thread that holds the command's report, which replies with the exit code.
pub(super) type ReporterSlot = Mutex<Option<Sender<(Hang, Sender<Code>)>>>;

/// The options of the watchdog.
#[derive(Debug, clap::Args)]
pub(crate) struct WatchdogArguments {
    /// The time that a Rust handler, invariant or checker may take for one event; by default it has
    /// 10s, without the time for which it waits for a processor.
    #[arg(long, global = true, value_name = "DURATION", value_parser = parse_timeout,
          help_heading = "Your own code")]
    pub(crate) handler_timeout: Option<Duration>,
}

/// Calls `work`. If it hangs, reports that, passes the exit code through `finish`, and exits.
/// With `ends_at_signal`, it also exits if `work` outlasts a signal by the watchdog's limit.
pub(crate) fn watch_command(
    environment: &Environment<'_>,
    (watchdog, ends_at_signal): (&std::sync::Arc<Watchdog>, bool),
    finish: &(dyn Fn(Code) -> Code + Sync),
    work: impl FnOnce() -> Code,
) -> Code {
    thread::scope(|scope| {
        let (_working, finished) = channel::<()>();
        // Without the thread, the command still runs.
        _ = thread::Builder::new().spawn_scoped(scope, move || {
            if let Some(code) = supervise(environment, watchdog, ends_at_signal, &finished) {
                std::process::exit(i32::from(finish(code) as u8));
            }
        });
        let _attached = watchdog.attach();
        work()
    })
}

/// Returns `None` once the command has finished, or the exit code if it is stuck.
fn supervise(
    environment: &Environment<'_>,
    watchdog: &Watchdog,
    ends_at_signal: bool,
    finished: &Receiver<()>,
) -> Option<Code> {
    let grace = watchdog.limit.unwrap_or_default().max(USERS_LIMIT);
    let mut signalled_at = None;
    let mut ignores_signal = false;
    let waited = watchdog.wait(finished, &mut || {
        if ends_at_signal && is_interrupted() && !is_past_text_limit() {
            let elapsed = signalled_at.get_or_insert_with(Deadline::now).elapsed();
            ignores_signal = u128::from(grace.as_nanos()) <= elapsed.as_nanos();
        }
        ignores_signal
    });
    match waited {
        Err(hang) => Some(report(environment, watchdog, &hang)),
        Ok(_) if ignores_signal => {
            environment.eprint(&format!("interrupted: the command did not stop within {grace}\n"));
            Some(Code::Interrupted)
        }
        Ok(_) => None,
    }
}

fn report(environment: &Environment<'_>, watchdog: &Watchdog, hang: &Hang) -> Code {
    let (reply, replied) = channel();
    let reporter = lock(&watchdog.reporter).take();
    if let Some(reporter) = reporter {
        _ = reporter.send((hang.clone(), reply));
    } else {
        drop(reply);
    }
    let code = match watchdog.wait(&replied, &mut || false) {
        Ok(Some(code)) => code,
        Ok(None) | Err(_) => {
            let message = format!("{}: {}", hang.address(), hang.message());
            environment.eprint(&format!("error[SB0502]: {message}\n"));
            environment.ci.add_error(None, &message);
            hang.code()
        }
    };
    if !hang.is_cut_short {
        environment.eprint("help: if that code is only slow, raise --handler-timeout\n");
    }
    if is_interrupted() { code.most_severe(Code::Interrupted) } else { code }
}

/// Calls `work`. If it hangs, `report` prints the results so far and returns the exit code, and this
/// function never returns. `report` may return `None`, to leave the report to the watchdog.
pub(crate) fn on_hang<T>(
    report: impl FnOnce(&Hang) -> Option<Code> + Send,
    work: impl FnOnce() -> T,
) -> T {
    /// Releases the reporting thread, also if `work` panics.
    struct Registration<'a>(&'a Watchdog);
    impl Drop for Registration<'_> {
        fn drop(&mut self) {
            lock(&self.0.reporter).take();
        }
    }

    let Some(watchdog) = &CURRENT.with_borrow(Clone::clone) else { return work() };
    thread::scope(|scope| {
        let (sender, hangs) = channel();
        *lock(&watchdog.reporter) = Some(sender);
        let _registration = Registration(watchdog);
        _ = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, move || {
            let Ok((hang, reply)) = hangs.recv() else { return };
            let _attached = watchdog.attach();
            if let Ok(Some(code)) = catch_panic(|| report(&hang)) {
                _ = reply.send(code);
            }
            drop(reply);
            // If `work` returns after all, the command must not go on and report a second time.
            loop {
                thread::park();
            }
        });
        work()
    })
}
