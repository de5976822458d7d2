//! The connections of an application's drivers, which send the wire protocol themselves.
//!
//! ```text
//!   bytes ──frames──▶ startup │ messages ──rewrite──▶ the proxy ──▶ bytes
//! ```
//!
//! The user and the database that a client asks for are ignored, and encryption is declined.
//! Replication, and any message that version 3 of the protocol lacks, stop the command.

use super::{ConnectionId, Proxy, notifications::has_inner_listen};
use crate::{
    base::model_version::{Correction, ModelVersion},
    sql::server::{
        Answer, Failure, Parameters,
        connection::Pace,
        rewrite::{PREFIX, Rewritten, is_timeout},
        timeouts::shown_duration,
        wire::{Message, Startup, request, response, take_frame},
    },
};

/// The startup parameters that a client cannot choose.
const RESERVED: [&str; 3] = ["user", "database", "replication"];

const DRIVERS: &str = "use psycopg, psycopg2 or asyncpg";

/// A driver's end of a connection.
#[derive(Default)]
pub(crate) struct Client {
    /// `None` until its startup message has arrived.
    pub(crate) connection: Option<ConnectionId>,
    /// Whether the client must close its socket after the latest answer.
    pub(crate) is_closed: bool,
    /// Whether the server has ended the connection, which the next answer says.
    pub(crate) has_timed_out: bool,
    /// The parameters that apply unless the client sets them.
    defaults: Parameters,
    /// The bytes that have not been sent on.
    received: Vec<u8>,
    /// The SQL of the latest request that was rewritten, as the client has sent it.
    originals: Vec<(Rewritten, String)>,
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

    /// Ends a connection that has been idle in a transaction for too long.
    pub(crate) fn time_out(&mut self, proxy: &mut Proxy) -> Result<(), Failure> {
        self.has_timed_out = true;
        self.connection.take().map_or(Ok(()), |id| proxy.close(id))
    }

    /// Sends the received requests on, or continues them after a wait. Returns the bytes for the
    /// client and their answer, or `None` if the backend waits or its commit is held.
    pub(crate) fn run(
        &mut self,
        proxy: &mut Proxy,
        now: i64,
        entropy: u64,
    ) -> Result<Option<(Vec<u8>, Answer)>, Failure> {
        if self.has_timed_out {
            self.is_closed = true;
            let error = Message::error(
                "25P03",
                "terminating connection due to idle-in-transaction timeout",
            );
            let error = error.with_field(b'S', "FATAL").with_field(b'V', "FATAL");
            let answer = Answer { messages: vec![error], ..Answer::default() };
            return Ok(Some((answer.bytes(), answer)));
        }
        let answer = match self.connection {
            None => return self.start(proxy, entropy).map(Some),
            Some(id) if proxy.is_waiting(id) || proxy.is_commit_held(id) => {
                proxy.resume(id, now)?
            }
            Some(id) => {
                let messages = self.take_messages(proxy)?;
                proxy.request(id, &messages, now)?
            }
        };
        Ok(answer.map(|mut answer| {
            if proxy.version.has(Correction::ErrorPositions) {
                self.restore_position(&mut answer);
            }
            (answer.bytes(), answer)
        }))
    }

    /// Makes the position of an error refer to the client's own text.
    fn restore_position(&self, answer: &mut Answer) -> Option<()> {
        let (rewritten, text) =
            self.originals.iter().find(|(it, _)| it.text == answer.statement)?;
        let error = answer.messages.iter_mut().find(|message| message.kind == response::ERROR)?;
        let offset = rewritten.original_offset(error.field(b'P')?.parse().ok()?);
        *error = error.with_field(b'P', &(text.get(..offset)?.chars().count() + 1).to_string());
        Some(())
    }

    fn take_messages(&mut self, proxy: &mut Proxy) -> Result<Vec<Message>, Failure> {
        let mut rest = &self.received[..];
        let mut messages = Vec::new();
        self.originals.clear();
        while let Some(mut message) = Message::take(&mut rest) {
            if !request::ALL.contains(&message.kind) {
                let what = format!("a client's message of the type {:?}", char::from(message.kind));
                return Err(Failure::unsupported(&what, DRIVERS));
            }
            self.is_closed |= message.kind == request::TERMINATE;
            self.originals.extend(rewrite(&mut message, proxy)?);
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
            Some(Startup::Unknown(major)) => {
                let what = format!("version {major} of PostgreSQL's protocol");
                return Err(Failure::unsupported(&what, DRIVERS));
            }
            Some(Startup::Cancel { process, key }) => {
                if proxy.version.has(Correction::CancelEndsWait) && key == 0 {
                    proxy.cancel(ConnectionId(process.cast_unsigned()));
                }
                self.is_closed = true;
            }
            Some(Startup::Connect(asked)) => {
                if proxy.version.has(Correction::ReplicationRefused) && asks_for_replication(&asked)
                {
                    let help = "poll a table, or use LISTEN";
                    return Err(Failure::unsupported("a replication connection", help));
                }
                (self.connection, answer.messages) =
                    proxy.open_with(self.parameters(asked, proxy.version), entropy)?;
                self.is_closed = self.connection.is_none();
                if let Some(id) =
                    self.connection.filter(|_| proxy.version.has(Correction::RequestsInSteps))
                {
                    let pace =
                        if proxy.holds_commits { Pace::HoldingCommits } else { Pace::InSteps };
                    proxy.connection(id).pace = pace;
                }
            }
        }
        Ok((answer.bytes(), answer))
    }

    fn parameters(&self, asked: Parameters, version: ModelVersion) -> Parameters {
        let mut parameters = self.defaults.clone();
        for (name, value) in asked {
            if name == "options" {
                let words = value.split(|letter: char| letter.is_ascii_whitespace());
                let options: Vec<String> =
                    words.map(|word| rename_timeout(word, version)).collect();
                let options = options.join(" ");
                match parameters.iter_mut().find(|(known, _)| *known == name) {
                    Some((_, defaults)) => *defaults += &format!(" {options}"),
                    None => parameters.push((name, options)),
                }
            } else if is_timeout(&name) {
                parameters.push((
                    format!("{PREFIX}{name}"),
                    shown_duration(&value, version).unwrap_or(value),
                ));
            } else if !RESERVED.contains(&name.as_str()) {
                parameters.push((name, value));
            }
        }
        parameters
    }
}

/// Rewrites one word of the parameter `options`, such as `--lock-timeout=5s`.
fn rename_timeout(option: &str, version: ModelVersion) -> String {
    let (flag, setting) =
        option.split_at(if option.starts_with("--") || option.starts_with("-c") { 2 } else { 0 });
    let Some((name, value)) = setting.split_once('=') else { return option.to_owned() };
    let name = name.replace('-', "_");
    if !is_timeout(&name) {
        return option.to_owned();
    }
    format!("{flag}{PREFIX}{name}={}", shown_duration(value, version).as_deref().unwrap_or(value))
}

fn asks_for_replication(parameters: &Parameters) -> bool {
    let is_off = |value: &str| ["0", "false", "off", "no"].contains(&value);
    parameters.iter().any(|(name, value)| name == "replication" && !is_off(value))
}

/// Rewrites the SQL in a client's message. Fails if it has a literal that reads the real clock.
/// Returns both texts if they differ.
fn rewrite(
    message: &mut Message,
    proxy: &mut Proxy,
) -> Result<Option<(Rewritten, String)>, Failure> {
    let mut reader = message.reader();
    let name = match message.kind {
        request::QUERY => Vec::new(),
        request::PARSE => [reader.terminated(), &[0]].concat(),
        _ => return Ok(None),
    };

    // In any other client encoding, each byte stands for itself: only ASCII is rewritten.
    let bytes = reader.terminated();
    let utf8 = str::from_utf8(bytes).ok();
    let text: String =
        utf8.map_or_else(|| bytes.iter().copied().map(char::from).collect(), str::to_owned);
    let rewritten = Rewritten::new(&text, Vec::new(), proxy.version);
    if let Some(literal) = rewritten.clock_literal.clone() {
        return Err(Failure::real_clock(&text[literal]).during(&text));
    }
    proxy.may_listen_in_routines |=
        proxy.version.has(Correction::ListenInRoutines) && has_inner_listen(&text);

    let bytes = match utf8 {
        Some(_) => rewritten.text.as_bytes().to_vec(),
        None => rewritten.text.chars().map(|letter| letter as u8).collect(),
    };
    *message = Message::new(message.kind).bytes(&name).bytes(&bytes).bytes(&[0]).bytes(reader.0);
    Ok((rewritten.text != text).then_some((rewritten, text)))
}
