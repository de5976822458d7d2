//! The socket of one backend, and the limits on what a statement may take and return.
//!
//! An error that the machine causes, such as a full disk, is a failure of the simulation, not an
//! answer that the application could handle.

use super::cluster::{Received, failure};
use crate::{
    linux::support::stopwatch::{Processes, Stopwatch},
    sql::server::{
        Backend, Failure, FailureKind, Wait,
        wire::{Message, response},
    },
};
use std::{
    io::{ErrorKind, Read as _, Write as _},
    os::unix::net::UnixStream,
    time::Duration,
};

/// The SQLSTATEs of a full disk, a lack of memory, too large a temporary file and an I/O error.
const MACHINE_ERRORS: [&str; 5] = ["53000", "53100", "53200", "53400", "58030"];
/// The SQLSTATEs with which a backend ends after a signal, or after the death of another process.
const SHUTDOWNS: [&str; 2] = ["57P01", "57P02"];
const PROTOCOL_VIOLATION: &str = "08P01";

const ANSWER_BYTES_MAX: usize = 64 << 20;

/// The socket of a backend.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) socket: UnixStream,
    pub(super) unsent: Vec<u8>,
    pub(super) received: Vec<u8>,
    /// The number of received bytes that have been returned as messages.
    taken: usize,
    pub(super) state: LinkState,
    /// The time for which the backend has run, and the bytes that it has sent meanwhile.
    pub(super) stopwatch: Stopwatch,
    pub(super) answer_bytes: usize,
}

#[derive(Debug)]
pub(super) enum LinkState {
    Running,
    /// The log says that it waits for a lock.
    Waiting(Wait),
    Stopped(Wait),
}

impl Link {
    pub(super) fn new(socket: UnixStream, unsent: Vec<u8>) -> Self {
        Self {
            socket,
            unsent,
            received: Vec::new(),
            taken: 0,
            state: LinkState::Running,
            stopwatch: Stopwatch::start(),
            answer_bytes: 0,
        }
    }

    pub(super) fn take(&mut self) -> Option<Message> {
        let mut rest = &self.received[self.taken..];
        let message = Message::take(&mut rest)?;
        self.taken = self.received.len() - rest.len();
        Some(message)
    }

    /// Writes and reads what the socket allows. Returns false at its end.
    pub(super) fn transfer(&mut self) -> bool {
        if !self.unsent.is_empty() {
            let written = self.socket.write(&self.unsent).unwrap_or(0);
            self.unsent.drain(..written);
        }
        self.received.drain(..std::mem::take(&mut self.taken));
        let before = self.received.len();
        let read = (&self.socket).take(1 << 20).read_to_end(&mut self.received);
        self.answer_bytes += self.received.len() - before;
        before < self.received.len()
            || read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }
}

/// Fails for an error that the machine or the client's bytes have caused, instead of the statement.
pub(super) fn check_error(message: Message) -> Result<Received, Failure> {
    if message.kind != response::ERROR {
        return Ok(Received::Message(message));
    }
    let field = |code| message.field(code).unwrap_or_default();
    let code = field(b'C');
    let is_raised_by_routine = field(b'R') == "exec_stmt_raise";
    if MACHINE_ERRORS.contains(&code.as_str()) && !is_raised_by_routine {
        return Err(failure(format!("PostgreSQL lacks resources: {} ({code})", field(b'M'))));
    }
    let is_fatal = field(b'V') == "FATAL";
    if SHUTDOWNS.contains(&code.as_str()) && is_fatal {
        let reason = field(b'M');
        return Err(failure(format!("the PostgreSQL server has ended unexpectedly: {reason}")));
    }
    if code == PROTOCOL_VIOLATION && is_fatal {
        let message = format!("a client broke PostgreSQL's protocol: {}", field(b'M'));
        return Err(Failure::new(
            FailureKind::Unsupported,
            message,
            "look for two threads that share a connection",
        ));
    }
    Ok(Received::Message(message))
}

pub(super) fn check_limits(
    link: &mut Link,
    backend: Backend,
    time_limit: Duration,
) -> Result<(), Failure> {
    let (message, help) = if link.stopwatch.exceeds(time_limit, Processes::One(backend.0)) {
        let message = format!("a statement did not finish within {} s", time_limit.as_secs());
        (message, "look for an endless loop or recursion, or use fewer rows")
    } else if ANSWER_BYTES_MAX < link.answer_bytes {
        (
            format!("a statement returned more than {} MB", ANSWER_BYTES_MAX >> 20),
            "select fewer rows",
        )
    } else {
        return Ok(());
    };
    Err(Failure::new(FailureKind::Server, message, help))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(severity: &str, sqlstate: &str) -> Message {
        let body = format!("V{severity}\0C{sqlstate}\0Mthe reason\0\0").into_bytes();
        Message { kind: response::ERROR, body }
    }

    #[test]
    fn a_shutdown_is_a_failure_of_the_server() {
        for sqlstate in ["57P01", "57P02"] {
            let failure = check_error(error("FATAL", sqlstate)).err().expect(sqlstate);
            assert_eq!(failure.kind, FailureKind::Server);
            assert_eq!(failure.message, "the PostgreSQL server has ended unexpectedly: the reason");
        }
    }

    #[test]
    fn a_raised_shutdown_code_and_a_server_that_is_starting_are_answers() {
        assert!(check_error(error("ERROR", "57P01")).is_ok());
        assert!(check_error(error("FATAL", "57P03")).is_ok());
    }
}
