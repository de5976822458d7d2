//! One connection of the proxy: which answers it still expects, and what they have told so far.
//!
//! ```text
//!   Parse Bind Execute Sync ──▶ expected: P B E S ──each last answer──▶ one less ──none left──▶ Answer
//! ```
//!
//! Answers are scrubbed of process ids and transaction ids, which differ between runs.

mod steps;

pub(super) use steps::{Pace, Step};

use super::{
    Answer, Backend, Parameters, SchemaChange,
    autocommit::Wrapper,
    rewrite::PREFIX,
    timeouts::TimeoutTracker,
    wire::{Message, request, response},
};
use crate::{
    base::{
        digest::digest,
        model_version::{Correction, ModelVersion},
    },
    sql::DEADLOCK,
};
use std::collections::VecDeque;

/// The SQLSTATEs of the notices that report a changed row, a command of DDL and a new timeout.
const WRITE_NOTICE: &str = "SB000";
const SCHEMA_NOTICE: &str = "SB001";
const TIMEOUT_NOTICE: &str = "SB002";
const CANCELLED: &str = "57014";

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
    version: ModelVersion,
    pub(super) pace: Pace,
    /// The rest of the client's request.
    unsent: VecDeque<Message>,
    /// The time at which the backend last began to run.
    pub(super) resumed_at: i64,
    /// The time from which `statement_timeout` counts.
    pub(super) statement_began_at: i64,
    /// The types of the requests without their last answer. `FLUSH` stands for our own `Sync`.
    expected: VecDeque<u8>,
    mode: Mode,
    wrapper: Wrapper,
    /// Whether its latest step was to hold a commit.
    pub(super) is_held: bool,
    /// The rows of a `COPY`. The server gets them at once, so that it never runs beside another backend.
    copied: Vec<u8>,
    answer: Answer,
    /// `I`, `T` or `E`: idle, in a transaction, or in a failed one.
    status: u8,
    /// Whether a `BEGIN` is in effect. Within a pipeline, `status` does not show that yet.
    is_in_block: bool,
    /// The times of the request and of its transaction, in microseconds since the Unix epoch.
    pub(super) sent_at: i64,
    pub(super) began_at: Option<i64>,
    /// Whether the open transaction has written a row.
    pub(super) has_written: bool,
    /// Whether a transaction that wrote has ended since the proxy last looked.
    pub(super) has_ended_writes: bool,
    /// Whether a `COMMIT` has completed since the proxy last looked.
    pub(super) has_committed: bool,
    pub(super) schema_change: SchemaChange,
    pub(super) listens: bool,
    pub(super) notifications: Vec<Message>,
    pub(super) timeouts: TimeoutTracker,
    pub(super) may_have_timeouts: bool,
    /// The error that replaces that of a cancellation.
    pub(super) timed_out: Option<Message>,
    /// Set when the connection is the victim of a deadlock: the backend that it waited for.
    pub(super) deadlocked_with: Option<Backend>,
}

impl Connection {
    pub(super) fn new(
        backend: Backend,
        parameters: Parameters,
        greeting: Vec<Message>,
        version: ModelVersion,
    ) -> Self {
        Self {
            backend,
            // Its parameters and the settings of the database can have some.
            may_have_timeouts: true,
            parameters,
            greeting,
            version,
            pace: Pace::AtOnce,
            unsent: VecDeque::new(),
            resumed_at: 0,
            statement_began_at: 0,
            expected: VecDeque::new(),
            mode: Mode::Normal,
            wrapper: Wrapper::None,
            is_held: false,
            copied: Vec::new(),
            answer: Answer::default(),
            status: b'I',
            is_in_block: false,
            sent_at: 0,
            began_at: None,
            has_written: false,
            has_ended_writes: false,
            has_committed: false,
            schema_change: SchemaChange::None,
            listens: false,
            notifications: Vec::new(),
            timeouts: TimeoutTracker::default(),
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

    /// Returns whether the client has opened a transaction.
    pub(super) fn is_in_transaction(&self) -> bool {
        self.status != b'I' && self.wrapper == Wrapper::None
    }

    /// Returns whether its latest answer left it ready for a statement of our own.
    pub(super) fn is_ready(&self) -> bool {
        self.status != b'E'
            && self.answer.messages.last().is_some_and(|last| last.kind == response::READY)
    }

    /// Takes a message of the server. Returns whether the server needs a `Sync`: it sends an error
    /// before it frees its locks, and only its next `ReadyForQuery` shows that it has.
    pub(super) fn receive(&mut self, mut message: Message) -> bool {
        let kind = message.kind;
        let mut needs_sync = false;
        let pending =
            *self.expected.front().expect("a response is read only for a pending request");
        match kind {
            response::NOTICE if self.take_own_notice(&message) => return false,
            response::NOTICE => message = self.scrub_temporary_schema(message),
            response::COMPLETE => self.on_complete(&message.reader().text()),
            response::ROW_DESCRIPTION
                if self.version.has(Correction::TimeoutSettingsAsOnServer) =>
            {
                restore_setting_name(&mut message);
            }
            response::COPY_IN => {
                // The server ignores a `Sync` during a `COPY`.
                self.mode = Mode::Copying;
                self.expected.truncate(1);
            }
            response::READY => self.on_ready(message.body.first().copied().unwrap_or(b'I')),
            response::ERROR => {
                message = self.scrub_error(message);
                needs_sync = self.on_error();
            }
            _ => {}
        }
        if is_last_answer(pending, kind) {
            self.expected.pop_front();
        }
        let is_own = pending == request::FLUSH && kind == response::READY;
        if !self.follow_wrapper(kind) && !is_own {
            self.record_answer(&message);
            self.answer.messages.push(message);
        }
        needs_sync
    }

    /// Returns false if the notice is for the client.
    fn take_own_notice(&mut self, notice: &Message) -> bool {
        let text = notice.field(b'M');
        match notice.field(b'C').as_deref() {
            Some(WRITE_NOTICE) => {
                self.has_written = true;
                // The notice ends its statement, whose completion the server still buffers.
                if self.timeouts.has_later_statements() {
                    self.statement_began_at = self.resumed_at;
                }
                self.record(&text);
            }
            Some(SCHEMA_NOTICE) => {
                let is_altered = text.is_some_and(|text| text == "altered");
                let change = if is_altered { SchemaChange::Altered } else { SchemaChange::Added };
                self.schema_change = self.schema_change.max(change);
            }
            Some(TIMEOUT_NOTICE) => {
                self.may_have_timeouts = true;
                self.timeouts.on_notice(notice);
            }
            _ => return false,
        }
        true
    }

    fn on_complete(&mut self, tag: &str) {
        self.listens |= tag == "LISTEN";
        self.has_committed |= tag == "COMMIT" && self.wrapper == Wrapper::None;
        self.has_ended_writes |= tag == "COMMIT" && self.has_written;
        match tag {
            "BEGIN" | "START TRANSACTION" => self.is_in_block = true,
            "COMMIT" | "ROLLBACK" => self.is_in_block = false,
            _ => {}
        }
        if self.version.has(Correction::TimeoutsSetWhileRunning) {
            self.statement_began_at = self.resumed_at;
            if self.wrapper != Wrapper::Opening {
                self.timeouts.on_complete();
            }
        }
        if self.version.has(Correction::WritesToNewTables) {
            // A table that the run has created has no trigger to report this.
            let is_write =
                ["INSERT", "UPDATE", "DELETE", "MERGE"].iter().any(|it| tag.starts_with(it));
            self.has_written |= is_write && !tag.ends_with(" 0");
        }
    }

    fn on_ready(&mut self, status: u8) {
        self.status = status;
        self.timed_out = None;
        self.is_in_block = status != b'I';
        if status == b'I' {
            self.has_ended_writes |= std::mem::take(&mut self.has_written);
            self.began_at = (self.expected.len() > 1).then_some(self.sent_at);
        }
    }

    /// Drops the requests that the server skips. Returns whether it needs a `Sync`.
    fn on_error(&mut self) -> bool {
        let is_skipped = |next: &u8| ![request::QUERY, request::CALL, request::SYNC].contains(next);
        let skipped = self.expected.iter().take_while(|next| is_skipped(next)).count();
        self.expected.drain(..skipped);
        if !self.expected.is_empty() {
            return false;
        }
        self.mode = Mode::Skipping;
        self.expected.push_back(request::FLUSH);
        true
    }

    /// Follows the transaction around a query. Returns whether the client must not see this answer.
    fn follow_wrapper(&mut self, kind: u8) -> bool {
        match (self.wrapper, kind) {
            (Wrapper::Opening | Wrapper::Closing, response::COMPLETE) => return true,
            (Wrapper::Opening, response::READY) => self.wrapper = Wrapper::Running,
            (Wrapper::Running, response::READY) => self.wrapper = Wrapper::Open,
            (Wrapper::Closing, response::READY) => {
                self.wrapper = Wrapper::None;
                return false;
            }
            (Wrapper::Closing, response::ERROR) => {
                // The server commits before it completes the last statement of a query.
                let messages = &mut self.answer.messages;
                if let Some(last) = messages.iter().rposition(|it| it.kind == response::COMPLETE) {
                    messages.remove(last);
                }
                return false;
            }
            _ => return false,
        }
        true
    }

    /// Adds a message to the answer's digest, without the parts that may differ in a replay.
    fn record_answer(&mut self, message: &Message) {
        match message.kind {
            // The id of a table that the run creates depends on the runs before it.
            response::ROW_DESCRIPTION if self.version.has(Correction::SharedBackends) => {
                self.record(&message.columns());
            }
            response::ERROR | response::NOTICE
                if self.version.has(Correction::SourceLocationsUnhashed) =>
            {
                self.record(&message.without_source_location());
            }
            _ => self.record(message),
        }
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
            _ => self.scrub_temporary_schema(error),
        }
    }

    /// The name of a temporary schema ends with the backend's slot, which depends on earlier runs.
    fn scrub_temporary_schema(&self, mut message: Message) -> Message {
        const NAME: &[u8] = b"pg_temp_";
        let body = &mut message.body;
        let mut end = body.len();
        while self.version.has(Correction::SharedBackends)
            && let Some(start) = body[..end].windows(NAME.len()).rposition(|part| part == NAME)
        {
            let slot = start + NAME.len();
            let digits = body[slot..].iter().take_while(|byte| byte.is_ascii_digit()).count();
            body.splice(slot..slot + digits, (0 < digits).then_some(b'1'));
            end = start;
        }
        message
    }

    /// Returns the answers since the last call, after the notifications that arrived meanwhile.
    pub(super) fn take_answer(&mut self) -> Answer {
        let next = Answer { statement: self.answer.statement.clone(), ..Answer::default() };
        let mut answer = std::mem::replace(&mut self.answer, next);
        answer.messages.splice(..0, self.notifications.drain(..));
        answer
    }
}

/// Gives the column of a `SHOW` the name that the client has asked for.
fn restore_setting_name(description: &mut Message) {
    const NAME_START: usize = 2;
    if description.body.get(NAME_START..).is_some_and(|name| name.starts_with(PREFIX.as_bytes())) {
        description.body.drain(NAME_START..NAME_START + PREFIX.len());
    }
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
