//! Kills a traced program whose step takes too long, or is interrupted.
//!
//! ```text
//!   the tracer ──set──▶ a thread checks the limit ──SIGKILL──▶ the tracer's `waitpid` returns
//! ```
//!
//! `waitpid` has no timeout, and polling it would slow down every call.

use crate::{
    base::time,
    cli::support::{
        program::time_limit::TimeLimit,
        threads::{Deadline, is_interrupted},
    },
};
use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};
use std::{
    io,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        mpsc::{RecvTimeoutError, Sender, channel},
    },
    thread,
    time::Duration,
};

const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The time that a step has after Ctrl-C. The runs for the partial report must still complete.
const INTERRUPTED_TIME_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub(super) enum Ringing {
    TimedOut(time::Duration),
    Interrupted,
}

enum State {
    Off,
    Set { limit: TimeLimit, group: i32, since: Deadline },
    Rung(Ringing),
}

pub(super) struct Alarm {
    state: Arc<Mutex<State>>,
    /// The thread ends when this is dropped.
    _alive: Sender<()>,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Alarm {
    pub(super) fn start() -> io::Result<Self> {
        let state = Arc::new(Mutex::new(State::Off));
        let shared = Arc::clone(&state);
        let (alive, ended) = channel();
        thread::Builder::new().spawn(move || {
            while ended.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                lock(&shared).check();
            }
        })?;
        Ok(Self { state, _alive: alive })
    }

    pub(super) fn set(&self, limit: TimeLimit, group: i32) {
        *lock(&self.state) = State::Set { limit, group, since: Deadline::now() };
    }

    /// Returns why the program was killed, if it was.
    pub(super) fn clear(&self) -> Option<Ringing> {
        match std::mem::replace(&mut *lock(&self.state), State::Off) {
            State::Rung(ringing) => Some(ringing),
            State::Off | State::Set { .. } => None,
        }
    }
}

impl State {
    fn check(&mut self) {
        let Self::Set { limit, group, since } = self else { return };
        let ringing = if is_interrupted() && INTERRUPTED_TIME_MAX < since.elapsed() {
            Ringing::Interrupted
        } else if limit.is_exceeded() {
            Ringing::TimedOut(limit.length)
        } else {
            return;
        };
        _ = killpg(Pid::from_raw(*group), Signal::SIGKILL);
        *self = Self::Rung(ringing);
    }
}
