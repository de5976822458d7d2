//! Reads a server's log, which reports the waits for locks and the functions that are not simulated.
//!
//! ```text
//!   LOG:  process 7 still waiting for ShareLock on transaction 731 after 1.1 ms
//!   CONTEXT:  while updating tuple (0,1) in relation "seats"
//!   <tab>PL/pgSQL function sell() line 3 at SQL statement
//! ```

use crate::sql::server::{Backend, Failure, Wait};
use std::{io::Read as _, os::unix::net::UnixStream};

/// The starts of the lines that continue an entry.
const CONTINUATIONS: [&str; 5] = ["\t", "CONTEXT:  ", "DETAIL:  ", "HINT:  ", "QUERY:  "];

pub(super) enum LogEvent {
    Waiting(Backend, Wait),
    Refused(Failure),
}

#[derive(Debug)]
pub(super) struct Log {
    pub(super) stream: UnixStream,
    /// The first line of the last other entry, which explains the end of a server.
    pub(super) last_line: String,
    partial_line: Vec<u8>,
    /// The backend and the further lines of the last entry, if that reports a wait.
    last_wait: Option<(Backend, String)>,
}

impl Log {
    pub(super) fn new(stream: UnixStream) -> Self {
        Self { stream, last_line: String::new(), partial_line: Vec::new(), last_wait: None }
    }

    /// Reads the new lines. Also returns whether any of the server's processes is left. A wait is
    /// reported again with each line of its context.
    pub(super) fn read(&mut self) -> (Vec<LogEvent>, bool) {
        let is_open = self.stream.read_to_end(&mut self.partial_line).is_err();
        let Some(end) = self.partial_line.iter().rposition(|byte| *byte == b'\n') else {
            return (Vec::new(), is_open);
        };
        let lines: Vec<u8> = self.partial_line.drain(..=end).collect();
        let lines = String::from_utf8_lossy(&lines);
        (lines.lines().filter_map(|line| self.read_line(line)).collect(), is_open)
    }

    fn read_line(&mut self, line: &str) -> Option<LogEvent> {
        if let Some(text) = CONTINUATIONS.iter().find_map(|start| line.strip_prefix(start)) {
            let (_, context) = self.last_wait.as_mut()?;
            context.extend([text, "\n"]);
        } else {
            let text = line.strip_prefix("LOG:  ").unwrap_or(line);
            self.last_wait = waiter(text).map(|backend| (backend, String::new()));
            if let Some(failure) = refusal(text) {
                return Some(LogEvent::Refused(failure));
            }
            let is_explained = self.last_line.starts_with("FATAL") && !line.starts_with("FATAL");
            if self.last_wait.is_none() && !is_explained {
                line.clone_into(&mut self.last_line);
            }
        }
        let (backend, context) = self.last_wait.clone()?;
        Some(LogEvent::Waiting(backend, Wait::Lock { context }))
    }
}

fn waiter(text: &str) -> Option<Backend> {
    let (process, _) = text.strip_prefix("process ")?.split_once(" still waiting for ")?;
    process.parse().ok().map(Backend)
}

/// Reads the line of a function that `bootstrap.sql` or `corrections.sql` has replaced.
fn refusal(text: &str) -> Option<Failure> {
    let (action, function) = text.strip_prefix("splitbrain ")?.split_once(": ")?;
    let help = match action {
        "reads the clock" => return Some(Failure::real_clock(function)),
        "sleeps" => "a statement takes no virtual time; wait in the handler, as with `Compute`",
        "signals" => "cancel through the driver, or end connections with a fault such as `Crash`",
        _ => return None,
    };
    Some(Failure::unsupported(function, help))
}
