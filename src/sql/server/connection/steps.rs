//! Passes a connection's request on to the server.
//!
//! A driver's request goes in steps, because the answer to one statement decides what happens to the
//! next message: it may start a `COPY`, or leave a write to commit.

use super::{CANCELLED, Connection, Mode};
use crate::{
    base::model_version::Correction,
    sql::server::{
        autocommit::{Wrapper, needs_wrapper},
        rewrite::PREFIX,
        wire::{Message, request},
    },
};

/// How a connection sends a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sql::server) enum Pace {
    AtOnce,
    InSteps,
    /// It also holds the commit of a write outside a transaction.
    HoldingCommits,
}

/// What a connection does once the server has answered all that it can.
pub(in crate::sql::server) enum Step {
    Send(Vec<u8>),
    /// The next step commits.
    Hold,
    Done,
}

impl Connection {
    /// Makes a `COPY` that waits for its rows fail at their end.
    pub(in crate::sql::server) fn cancel_copy(&mut self) {
        if self.mode == Mode::Copying {
            self.timed_out =
                Some(Message::error(CANCELLED, "canceling statement due to user request"));
        }
    }

    /// Accepts a request, which `next_step` passes on.
    pub(in crate::sql::server) fn submit(&mut self, messages: &[Message]) {
        assert!(
            self.is_answered() && self.unsent.is_empty() && !self.is_held,
            "a connection has one request at a time"
        );
        self.unsent.extend(messages.iter().cloned());
    }

    pub(in crate::sql::server) fn next_step(&mut self, may_procedures_commit: bool) -> Step {
        assert!(self.is_answered(), "a step follows the answers to the previous one");
        if !std::mem::take(&mut self.is_held) && self.is_about_to_commit() {
            self.is_held = true;
            return Step::Hold;
        }

        if self.wrapper == Wrapper::Open {
            self.wrapper = Wrapper::Closing;
            let ending = if self.status == b'E' { "ROLLBACK" } else { "COMMIT" };
            return Step::Send(self.own_query(ending));
        }

        let Some(first) = self.unsent.front() else { return Step::Done };
        if self.mode != Mode::Copying {
            self.timeouts.on_step();
        }
        let is_wrapped = self.pace == Pace::HoldingCommits
            && first.kind == request::QUERY
            && self.is_idle()
            && needs_wrapper(&first.reader().text(), may_procedures_commit);
        let mut bytes = Vec::new();
        if is_wrapped {
            self.wrapper = Wrapper::Opening;
            bytes = self.own_query("BEGIN");
        }
        let messages: Vec<Message> = self.unsent.drain(..self.step_length()).collect();
        bytes.extend(self.encode(&messages));
        Step::Send(bytes)
    }

    /// Returns whether the next step would commit a write that no `BEGIN` of the client precedes.
    fn is_about_to_commit(&self) -> bool {
        let is_synchronizing = self.mode == Mode::Normal
            && !self.is_in_block
            && self.unsent.front().is_some_and(|next| next.kind == request::SYNC);
        let is_closing = self.wrapper == Wrapper::Open && self.status != b'E';
        self.pace == Pace::HoldingCommits && self.has_written && (is_synchronizing || is_closing)
    }

    /// Returns the number of the unsent messages that go to the server together.
    fn step_length(&self) -> usize {
        use request::*;
        let ends_step = |message: &Message| match self.mode {
            Mode::Copying => matches!(message.kind, COPY_DONE | COPY_FAIL),
            _ => matches!(message.kind, QUERY | EXECUTE | CALL | SYNC),
        };
        match self.unsent.iter().position(ends_step).filter(|_| self.pace != Pace::AtOnce) {
            None => self.unsent.len(),
            // After an error, the server skips a query too.
            Some(last @ 1..) if matches!(self.unsent[last].kind, QUERY | CALL) => last,
            Some(last) => {
                let is_synchronized = self.unsent[last].kind == EXECUTE
                    && self.unsent.get(last + 1).is_some_and(|next| next.kind == SYNC);
                // Within a transaction, a `Sync` commits nothing.
                last + 1 + usize::from(is_synchronized && self.is_in_block)
            }
        }
    }

    fn own_query(&mut self, sql: &str) -> Vec<u8> {
        self.expected.push_back(request::QUERY);
        let mut bytes = Vec::new();
        Message::query(sql).write(&mut bytes);
        bytes
    }

    /// Notes the answers that messages will get, and returns the bytes for the server.
    fn encode(&mut self, messages: &[Message]) -> Vec<u8> {
        use request::*;
        let mut bytes = Vec::new();
        for message in messages {
            match (self.mode, message.kind) {
                (Mode::Copying, COPY_DONE | COPY_FAIL) => {
                    self.mode = Mode::Normal;
                    bytes.append(&mut self.copied);
                    if self.timed_out.is_some() {
                        Message::new(COPY_FAIL).text("").write(&mut bytes);
                        continue;
                    }
                }
                (Mode::Copying, COPY_DATA) => {
                    message.write(&mut self.copied);
                    continue;
                }
                (Mode::Skipping | Mode::Normal, SYNC) => {
                    self.mode = Mode::Normal;
                    self.expected.push_back(SYNC);
                }
                (Mode::Normal, QUERY | PARSE | BIND | DESCRIBE | EXECUTE | CLOSE | CALL) => {
                    self.note_statement(message);
                    self.expected.push_back(message.kind);
                }
                _ => continue,
            }
            message.write(&mut bytes);
        }
        if !bytes.is_empty() {
            self.sent_at = self.resumed_at;
            self.statement_began_at = self.resumed_at;
            self.began_at.get_or_insert(self.resumed_at);
        }
        if self.expected.back().is_some_and(|last| ![QUERY, SYNC].contains(last)) {
            Message::new(FLUSH).write(&mut bytes);
        }
        bytes
    }

    fn note_statement(&mut self, message: &Message) {
        let mut reader = message.reader();
        let name = match message.kind {
            request::QUERY => None,
            request::PARSE => Some(reader.terminated()),
            request::BIND => {
                reader.terminated();
                return self.timeouts.on_bind(reader.terminated());
            }
            _ => return,
        };
        let text = reader.text();
        self.may_have_timeouts |=
            text.contains(PREFIX) || text.to_ascii_lowercase().contains("set_config");
        if self.may_have_timeouts && self.version.has(Correction::TimeoutsSetWhileRunning) {
            match name {
                Some(name) => self.timeouts.on_parse(name, &text),
                None => self.timeouts.on_query(&text),
            }
        }
        // The end of a transaction of our own says less than its statement.
        if text != "ROLLBACK" {
            self.answer.statement = text;
        }
    }
}
