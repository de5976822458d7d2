//! One connection of the proxy: which answers it still expects, and what they have told so far.
//!
//! ```text
//!   Parse Bind Execute Sync ──▶ expected: P B E S ──each last answer──▶ one less ──none left──▶ Answer
//! ```
//!
//! Answers are scrubbed of process ids and transaction ids, which differ between runs.

use super::{
    Backend, Parameters,
    rewrite::{PREFIX, Rewritten},
    values,
    wire::{self, Message, request, response},
};
use crate::{
    base::{digest::digest, symbol::intern, time::Duration},
    sql::{DEADLOCK, Error, Outcome, Row, prelude::*},
};
use std::collections::VecDeque;

/// The SQLSTATE of the notice with which the row trigger reports a write.
const WRITE_NOTICE: &str = "SB000";
const CANCELLED: &str = "57014";

/// The server's answers to one request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Answer {
    pub(super) messages: Vec<Message>,
    /// A digest of the messages, and of the rows that the request wrote.
    pub(crate) digest: u64,
    /// The latest SQL that the connection has run.
    pub(crate) statement: String,
}

impl Answer {
    pub(crate) fn bytes(&self) -> Vec<u8> {
        wire::encode(&self.messages)
    }

    pub(super) fn find(&self, kind: u8) -> Option<&Message> {
        self.messages.iter().find(|message| message.kind == kind)
    }

    pub(crate) fn error(&self) -> Option<Error> {
        let message = self.find(response::ERROR)?;
        let field = |code| message.field(code).unwrap_or_default();
        Some(Error::new(intern(&field(b'C')), field(b'M')))
    }

    /// Returns the rows that have no description, or whose values are all needed as text.
    pub(super) fn texts(&self) -> Vec<Vec<Option<String>>> {
        let text =
            |value: Option<&[u8]>| value.map(|bytes| String::from_utf8_lossy(bytes).into_owned());
        let rows = self.messages.iter().filter(|message| message.kind == response::ROW);
        rows.map(|row| row.reader().values().into_iter().map(text).collect()).collect()
    }

    /// Returns the result of the last statement, with at most `rows_max` rows. A result in binary
    /// format has only its count.
    pub(crate) fn outcome(&self, rows_max: usize) -> Result<Outcome, Error> {
        self.error().map_or(Ok(()), Err)?;
        let mut outcome = Outcome::default();
        let mut columns = Vec::new();
        let mut rows = Vec::<Row>::new();
        for message in &self.messages {
            match message.kind {
                response::ROW_DESCRIPTION => columns = message.columns(),
                response::ROW if rows.len() < rows_max => {
                    let value = |(column, value): (&wire::Column, Option<&[u8]>)| {
                        let text = value.filter(|_| !column.is_binary).map(String::from_utf8_lossy);
                        values::decode(column.oid, text.as_deref())
                    };
                    rows.push(columns.iter().zip(message.reader().values()).map(value).collect());
                }
                response::COMPLETE => {
                    let tag = message.reader().text();
                    let count = tag.rsplit(' ').next().and_then(|count| count.parse().ok());
                    let names = columns.drain(..).map(|column| Symbol::new(&column.name)).collect();
                    let count = count.unwrap_or(rows.len() as u64);
                    let rows = std::mem::take(&mut rows);
                    outcome = Outcome { rows, count, columns: Some(names), ..Outcome::default() };
                }
                _ => {}
            }
        }
        Ok(outcome)
    }
}

/// The timeouts that a connection has set.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timeouts {
    pub(super) lock: Option<Duration>,
    pub(super) statement: Option<Duration>,
    pub(super) idle_in_transaction: Option<Duration>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Mode {
    #[default]
    Normal,
    /// An error has occurred, so the client's messages are dropped up to its `Sync`.
    Skipping,
    /// The server waits for the rows of a `COPY`.
    Copying,
}

#[expect(clippy::struct_excessive_bools, reason = "independent facts about the connection")]
pub(super) struct Connection {
    pub(super) backend: Backend,
    pub(super) parameters: Parameters,
    pub(super) greeting: Vec<Message>,
    /// The types of the requests without their last answer. `FLUSH` stands for our own `Sync`.
    expected: VecDeque<u8>,
    mode: Mode,
    /// The rows of a `COPY`. The server gets them at once, so that it never runs beside another backend.
    copied: Vec<u8>,
    answer: Answer,
    /// `I`, `T` or `E`: idle, in a transaction, or in a failed one.
    pub(super) status: u8,
    /// The times of the request and of its transaction, in microseconds since the Unix epoch.
    pub(super) sent_at: i64,
    pub(super) began_at: Option<i64>,
    /// Whether the open transaction has written a row.
    pub(super) has_written: bool,
    /// Whether a transaction that wrote has ended since the proxy last looked.
    pub(super) has_ended_writes: bool,
    pub(super) listens: bool,
    pub(super) notifications: Vec<Message>,
    pub(super) timeouts: Timeouts,
    pub(super) may_have_timeouts: bool,
    /// The error that replaces that of a cancellation.
    pub(super) timed_out: Option<Message>,
    /// Set when the connection is the victim of a deadlock: the backend that it waited for.
    pub(super) deadlocked_with: Option<Backend>,
}

impl Connection {
    pub(super) fn new(backend: Backend, parameters: Parameters, greeting: Vec<Message>) -> Self {
        Self {
            backend,
            // Its parameters and the settings of the database can have some.
            may_have_timeouts: true,
            parameters,
            greeting,
            expected: VecDeque::new(),
            mode: Mode::Normal,
            copied: Vec::new(),
            answer: Answer::default(),
            status: b'I',
            sent_at: 0,
            began_at: None,
            has_written: false,
            has_ended_writes: false,
            listens: false,
            notifications: Vec::new(),
            timeouts: Timeouts::default(),
            timed_out: None,
            deadlocked_with: None,
        }
    }

    pub(super) fn statement(&self) -> &str {
        &self.answer.statement
    }

    /// Returns whether the server has answered all that it can.
    pub(super) fn is_answered(&self) -> bool {
        self.expected.is_empty() || self.mode == Mode::Copying
    }

    /// Returns whether it is outside any transaction and any sequence of messages.
    pub(super) fn is_idle(&self) -> bool {
        self.began_at.is_none() && self.mode == Mode::Normal
    }

    /// Returns whether its latest answer left it ready for a statement of our own.
    pub(super) fn is_ready(&self) -> bool {
        self.status != b'E'
            && self.answer.messages.last().is_some_and(|last| last.kind == response::READY)
    }

    /// Rewrites the SQL in a client's message. Returns a literal that reads the real clock, and its SQL.
    pub(super) fn rewrite(message: &mut Message) -> Option<(String, String)> {
        let mut reader = message.reader();
        let name = match message.kind {
            request::QUERY => Vec::new(),
            request::PARSE => [reader.terminated(), &[0]].concat(),
            _ => return None,
        };
        let text = str::from_utf8(reader.terminated()).ok()?;
        let rewritten = Rewritten::new(text, Vec::new());
        let literal =
            rewritten.clock_literal.map(|range| (text[range].to_owned(), text.to_owned()));
        *message = Message::new(message.kind).bytes(&name).text(&rewritten.text).bytes(reader.0);
        literal
    }

    /// Notes the answers that messages will get, and returns the bytes for the server.
    pub(super) fn submit(&mut self, messages: &[Message], now: i64) -> Vec<u8> {
        use request::*;
        assert!(self.is_answered(), "a connection has one request at a time");
        let mut bytes = Vec::new();
        for message in messages {
            match (self.mode, message.kind) {
                (Mode::Copying, COPY_DONE | COPY_FAIL) => {
                    self.mode = Mode::Normal;
                    bytes.append(&mut self.copied);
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
            self.sent_at = now;
            self.began_at.get_or_insert(now);
        }
        if self.expected.back().is_some_and(|last| ![QUERY, SYNC].contains(last)) {
            Message::new(FLUSH).write(&mut bytes);
        }
        bytes
    }

    fn note_statement(&mut self, message: &Message) {
        let mut reader = message.reader();
        if message.kind == request::PARSE {
            reader.terminated();
        }
        if matches!(message.kind, request::QUERY | request::PARSE) {
            let text = reader.text();
            self.may_have_timeouts |=
                text.contains(PREFIX) || text.to_ascii_lowercase().contains("set_config");
            // The end of a transaction of our own says less than its statement.
            if text != "ROLLBACK" {
                self.answer.statement = text;
            }
        }
    }

    /// Takes a message of the server. Returns whether the server needs a `Sync`: it sends an error
    /// before it frees its locks, and only its next `ReadyForQuery` shows that it has.
    pub(super) fn receive(&mut self, mut message: Message) -> bool {
        let kind = message.kind;
        let mut needs_sync = false;
        let pending =
            *self.expected.front().expect("a response is read only for a pending request");
        match kind {
            response::NOTICE if message.field(b'C').is_some_and(|code| code == WRITE_NOTICE) => {
                self.has_written = true;
                self.record(&message.field(b'M'));
                return false;
            }
            response::NOTIFICATION => scrub_sender(&mut message),
            response::COMPLETE => {
                self.listens |= message.body == b"LISTEN\0";
                self.has_ended_writes |= message.body == b"COMMIT\0" && self.has_written;
            }
            response::COPY_IN => {
                // The server ignores a `Sync` during a `COPY`.
                self.mode = Mode::Copying;
                self.expected.truncate(1);
            }
            response::READY => {
                self.status = message.body.first().copied().unwrap_or(b'I');
                if self.status == b'I' {
                    self.has_ended_writes |= std::mem::take(&mut self.has_written);
                    self.began_at = (self.expected.len() > 1).then_some(self.sent_at);
                }
            }
            response::ERROR => {
                message = self.scrub_error(message);
                let is_skipped =
                    |next: &u8| ![request::QUERY, request::CALL, request::SYNC].contains(next);
                let skipped = self.expected.iter().take_while(|next| is_skipped(next)).count();
                self.expected.drain(..skipped);
                if self.expected.is_empty() {
                    (self.mode, needs_sync) = (Mode::Skipping, true);
                    self.expected.push_back(request::FLUSH);
                }
            }
            _ => {}
        }
        if is_last_answer(pending, kind) {
            self.expected.pop_front();
        }
        if pending != request::FLUSH || kind != response::READY {
            self.record(&message);
            self.answer.messages.push(message);
        }
        needs_sync
    }

    fn record(&mut self, part: &impl serde::Serialize) {
        self.answer.digest = digest(&(self.answer.digest, part)).fold.short();
    }

    fn scrub_error(&mut self, error: Message) -> Message {
        match error.field(b'C').as_deref() {
            Some(CANCELLED) => self.timed_out.take().unwrap_or(error),
            Some(DEADLOCK) => {
                let blocker = error.field(b'D').and_then(|detail| {
                    let (_, rest) = detail.split_once("blocked by process ")?;
                    rest.split('.').next()?.parse().ok()
                });
                self.deadlocked_with = blocker.map(Backend);
                Message::error(DEADLOCK, &error.field(b'M').unwrap_or_default())
            }
            _ => error,
        }
    }

    /// Returns the answers since the last call, after the notifications that arrived meanwhile.
    pub(super) fn take_answer(&mut self) -> Answer {
        let next = Answer { statement: self.answer.statement.clone(), ..Answer::default() };
        let mut answer = std::mem::replace(&mut self.answer, next);
        answer.messages.splice(..0, self.notifications.drain(..));
        answer
    }
}

/// Replaces the process id of a notification's sender.
pub(super) fn scrub_sender(notification: &mut Message) {
    notification.body.iter_mut().take(4).for_each(|byte| *byte = 0);
}

fn is_last_answer(request: u8, answer: u8) -> bool {
    let last: &[u8] = match request {
        request::PARSE => b"1",
        request::BIND => b"2",
        request::CLOSE => b"3",
        request::DESCRIBE => b"Tn",
        request::EXECUTE => b"CIs",
        _ => b"Z",
    };
    last.contains(&answer)
}
