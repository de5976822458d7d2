//! Answers one API call, streams its progress, and stops it when it must end.
//!
//! ```text
//!   {"progress":{"done":40,"total":5000}}      any number of these lines
//!   {"text":"Scenario(…)", …}                  the response, as the last line
//! ```
//!
//! A call is stopped at the time limit, at the limit on texts, on Ctrl-C, and when the page cancels
//! it by closing the connection. The engine's stop check takes no arguments, so the call is kept in
//! a thread-local.

use super::http::{self, Connection, POLL_INTERVAL};
use crate::{
    cli::support::threads::{is_past_text_limit, text_limit_message},
    engine::sim::cancel::set_stop_check,
    linux::support::waiting::{Deadline, is_interrupted},
    teaching::playground::{Backend, error_response},
};
use std::{cell::RefCell, io::Write as _, net::TcpStream, time::Duration};

struct Call {
    stream: TcpStream,
    time_limit: Duration,
    started_at: Deadline,
    /// The time of the last check of the connection.
    polled_at: Deadline,
    /// The time of the last progress line.
    reported_at: Option<Deadline>,
}

std::thread_local! {
    static CURRENT: RefCell<Option<Call>> = const { RefCell::new(None) };
}

pub(super) fn answer(
    backend: &Backend<'_>,
    request: &str,
    connection: &mut Connection,
    time_limit: Duration,
) {
    let Ok(stream) = connection.body_stream() else { return };
    connection.send(http::OK, "application/x-ndjson", "");
    let now = Deadline::now();
    CURRENT.set(Some(Call {
        stream,
        time_limit,
        started_at: now,
        polled_at: now,
        reported_at: None,
    }));
    set_stop_check(Some(should_stop));
    let response = within_text_limit(is_past_text_limit, || backend.respond(request)) + "\n";
    if let Some(mut call) = CURRENT.take() {
        _ = call.stream.write_all(response.as_bytes());
    }
}

/// Returns the response, or an error if the texts, which are never freed, are past their limit.
fn within_text_limit(is_past: impl Fn() -> bool, respond: impl FnOnce() -> String) -> String {
    (!is_past()).then(respond).filter(|_| !is_past()).unwrap_or_else(|| {
        error_response(&text_limit_message("copy your scenario, and restart `splitbrain play`"))
    })
}

fn should_stop() -> bool {
    CURRENT.with_borrow_mut(|call| {
        let Some(call) = call else { return false };
        let is_poll_due = call.polled_at.elapsed() >= POLL_INTERVAL;
        if is_poll_due {
            call.polled_at = Deadline::now();
        }
        is_interrupted()
            || is_past_text_limit()
            || call.started_at.elapsed() >= call.time_limit
            || (is_poll_due && http::is_closed(&call.stream))
    })
}

/// Sends a progress line, unless one was sent within the poll interval.
pub(super) fn report_progress(done: u64, total: u64) {
    CURRENT.with_borrow_mut(|call| {
        let Some(call) = call else { return };
        if call.reported_at.is_none_or(|at| at.elapsed() >= POLL_INTERVAL) {
            call.reported_at = Some(Deadline::now());
            let line = serde_json::json!({ "progress": { "done": done, "total": total } });
            _ = call.stream.write_all(format!("{line}\n").as_bytes());
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[test]
    fn the_call_that_passes_the_limit_on_texts_and_all_later_ones_ask_for_a_restart() {
        let is_past = Cell::new(false);
        assert_eq!(within_text_limit(|| is_past.get(), || "done".to_owned()), "done");
        let filling = || {
            is_past.set(true);
            "cancelled".to_owned()
        };
        let error = within_text_limit(|| is_past.get(), filling);
        assert!(error.contains("restart `splitbrain play`"), "{error}");
        assert_eq!(within_text_limit(|| is_past.get(), || unreachable!("nothing runs")), error);
    }
}
