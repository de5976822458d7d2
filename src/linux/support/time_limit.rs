//! The time that a child has for one reply, and the progress line of a slow start.
//!
//! By default, the time for which the child waits for a processor does not count, so that a busy
//! machine gets the same verdicts. `--program-timeout` counts the wall clock.

use crate::{
    base::time,
    linux::support::stopwatch::{Processes, Stopwatch},
};
use indicatif::{ProgressBar, ProgressStyle};
use std::time::Duration;

const EVENT_TIME_MAX: time::Duration = time::Duration::from_secs(5);
/// It covers compiling or importing a large program, and a migration between two statements.
const PREPARATION_TIME_MAX: time::Duration = time::Duration::from_secs(60);
/// The least time for starting under `--program-timeout`. Without it, a child that only sleeps for
/// this long has probably not flushed its reply.
const START_TIMEOUT_MIN: time::Duration = time::Duration::from_secs(10);
/// A preparation that takes longer shows its progress.
const QUIET_TIME: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Start,
    Setup,
    Run,
}

/// `timeout` is the value of `--program-timeout`.
pub(crate) fn length_of(phase: Phase, timeout: Option<time::Duration>) -> time::Duration {
    match (phase, timeout) {
        (Phase::Run, _) => timeout.unwrap_or(EVENT_TIME_MAX),
        (Phase::Start, Some(timeout)) => timeout.max(START_TIMEOUT_MIN),
        _ => timeout.unwrap_or_default().max(PREPARATION_TIME_MAX),
    }
}

pub(crate) struct TimeLimit {
    /// Once it is exceeded, the limit that was reached.
    pub(crate) length: time::Duration,
    phase: Phase,
    /// The process group whose time counts, or `None` for the wall clock.
    group: Option<i32>,
    stopwatch: Stopwatch,
}

impl TimeLimit {
    /// `timeout` is the value of `--program-timeout`.
    pub(crate) fn start(phase: Phase, timeout: Option<time::Duration>, group: i32) -> Self {
        Self {
            length: length_of(phase, timeout),
            phase,
            group: timeout.is_none().then_some(group),
            stopwatch: Stopwatch::start(),
        }
    }

    fn has_slept_through_start(&self) -> bool {
        self.phase == Phase::Start
            && u128::from(START_TIMEOUT_MIN.as_nanos()) <= self.stopwatch.slept.as_nanos()
    }

    pub(crate) fn is_exceeded(&mut self) -> bool {
        let length = Duration::from_nanos(self.length.as_nanos());
        match self.group {
            Some(_) if self.has_slept_through_start() => {
                self.length = START_TIMEOUT_MIN;
                true
            }
            Some(group) => self.stopwatch.exceeds(length, Processes::Group(group)),
            None => length <= self.stopwatch.wall_time(),
        }
    }
}

/// A line on the terminal, which is removed when this is dropped.
pub(crate) struct Progress {
    message: &'static str,
    stopwatch: Stopwatch,
    line: Option<ProgressBar>,
}

impl Progress {
    pub(crate) fn start(message: &'static str) -> Self {
        Self { message, stopwatch: Stopwatch::start(), line: None }
    }

    pub(crate) fn update(&mut self) {
        let elapsed = self.stopwatch.wall_time();
        if elapsed < QUIET_TIME {
            return;
        }
        let line = self.line.get_or_insert_with(|| {
            let style = ProgressStyle::with_template("{msg}").expect("the template is valid");
            ProgressBar::no_length().with_style(style)
        });
        line.set_message(format!("{} · {} s", self.message, elapsed.as_secs()));
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.line.iter().for_each(ProgressBar::finish_and_clear);
    }
}
