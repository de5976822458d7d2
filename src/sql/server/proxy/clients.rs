//! The connections of an application's drivers, which send the wire protocol themselves.
//!
//! ```text
//!   bytes ──frames──▶ startup │ messages ──rewrite──▶ the proxy ──▶ bytes
//! ```
//!
//! The user and the database that a client asks for are ignored.

use super::{ConnectionId, Proxy};
use crate::sql::server::{
    Answer, Failure, Parameters,
    connection::Connection,
    rewrite::{PREFIX, TIMEOUTS, is_timeout},
    wire::{Message, Startup, request, take_frame},
};

/// The startup parameters that a client cannot choose.
const RESERVED: [&str; 3] = ["user", "database", "replication"];

/// A driver's end of a connection.
#[derive(Default)]
pub(crate) struct Client {
    /// `None` until its startup message has arrived.
    pub(crate) connection: Option<ConnectionId>,
    /// Whether the client must close its socket after the latest answer.
    pub(crate) is_closed: bool,
    /// The parameters that apply unless the client sets them.
    defaults: Parameters,
    /// The bytes that have not been sent on.
    received: Vec<u8>,
}

impl Client {
    /// `isolation` is the default level, as SQL names it.
    pub(crate) fn new(isolation: Option<&str>) -> Self {
        let option = |level: &str| {
            (
                "options".to_owned(),
                format!("-c default_transaction_isolation={}", level.replace(' ', "\\ ")),
            )
        };
        Self { defaults: isolation.map(option).into_iter().collect(), ..Self::default() }
    }

    pub(crate) fn receive(&mut self, bytes: &[u8]) {
        self.received.extend_from_slice(bytes);
    }

    /// Sends the received requests on, or continues them after a wait. Returns the bytes for the
    /// client and their answer, or `None` if the backend waits for a lock.
    pub(crate) fn run(
        &mut self,
        proxy: &mut Proxy,
        now: i64,
        entropy: u64,
    ) -> Result<Option<(Vec<u8>, Answer)>, Failure> {
        let answer = match self.connection {
            None => return self.start(proxy, entropy).map(Some),
            Some(id) if proxy.is_waiting(id) => proxy.resume(id)?,
            Some(id) => proxy.request(id, &self.take_messages()?, now)?,
        };
        Ok(answer.map(|answer| (answer.bytes(), answer)))
    }

    fn take_messages(&mut self) -> Result<Vec<Message>, Failure> {
        let mut rest = &self.received[..];
        let mut messages = Vec::new();
        while let Some(mut message) = Message::take(&mut rest) {
            self.is_closed |= message.kind == request::TERMINATE;
            if let Some((literal, statement)) = Connection::rewrite(&mut message) {
                return Err(Failure::real_clock(&literal).during(&statement));
            }
            messages.push(message);
        }
        self.received = rest.to_vec();
        Ok(messages)
    }

    fn start(&mut self, proxy: &mut Proxy, entropy: u64) -> Result<(Vec<u8>, Answer), Failure> {
        let mut rest = &self.received[..];
        let mut answer = Answer::default();
        let startup = take_frame(&mut rest).map(Startup::read);
        self.received = rest.to_vec();
        match startup {
            None => {}
            Some(Startup::Encryption) => return Ok((b"N".to_vec(), answer)),
            Some(Startup::Cancel) => self.is_closed = true,
            Some(Startup::Connect(asked)) => {
                (self.connection, answer.messages) =
                    proxy.open_with(self.parameters(asked), entropy)?;
                self.is_closed = self.connection.is_none();
            }
        }
        Ok((answer.bytes(), answer))
    }

    fn parameters(&self, asked: Parameters) -> Parameters {
        let mut parameters = self.defaults.clone();
        for (name, value) in asked {
            if name == "options" {
                let rename = |options: String, timeout: &&str| {
                    let options = options.replace(&timeout.replace('_', "-"), timeout);
                    options.replace(timeout, &format!("{PREFIX}{timeout}"))
                };
                let options = TIMEOUTS.iter().fold(value, rename);
                match parameters.iter_mut().find(|(known, _)| *known == name) {
                    Some((_, defaults)) => *defaults += &format!(" {options}"),
                    None => parameters.push((name, options)),
                }
            } else if is_timeout(&name) {
                parameters.push((format!("{PREFIX}{name}"), value));
            } else if !RESERVED.contains(&name.as_str()) {
                parameters.push((name, value));
            }
        }
        parameters
    }
}
