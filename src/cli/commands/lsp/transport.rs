//! Reads the messages of an editor from standard input.
//!
//! ```text
//!   Content-Length: N ⏎⏎ body ──half a surrogate pair becomes U+FFFD──▶ message │ a JSON-RPC error
//! ```
//!
//! The reader of `lsp-server` ends at the first body that it cannot parse. Here only a broken header
//! does, because the next message cannot be found after it.

use lsp_server::{ErrorCode, Message};
use serde_json::Value;
use std::{
    io::{self, BufRead, Read as _},
    sync::mpsc::{Receiver, sync_channel},
    thread::{self, JoinHandle},
};

/// A message, or the error with which to answer an unreadable one.
pub(super) type Incoming = Result<Message, (ErrorCode, String)>;

/// Starts a thread that reads until `exit` or the end of the input.
#[expect(clippy::disallowed_methods, reason = "the server loads files while it waits for input")]
pub(super) fn listen() -> (Receiver<Incoming>, JoinHandle<io::Result<()>>) {
    let (sender, receiver) = sync_channel(0);
    let reader = thread::spawn(move || {
        while let Some(body) = read_body(&mut io::stdin().lock())? {
            let message = parse(&String::from_utf8_lossy(&body));
            let is_exit =
                matches!(&message, Ok(Message::Notification(sent)) if sent.method == "exit");
            if sender.send(message).is_err() || is_exit {
                break;
            }
        }
        Ok(())
    });
    (receiver, reader)
}

pub(super) fn write(message: &Value) -> io::Result<()> {
    use io::Write as _;
    let body = message.to_string();
    let mut output = io::stdout().lock();
    write!(output, "Content-Length: {}\r\n\r\n{body}", body.len())?;
    output.flush()
}

fn read_body(input: &mut dyn BufRead) -> io::Result<Option<Vec<u8>>> {
    let mut length = None;
    loop {
        let mut line = String::new();
        if input.read_line(&mut line)? == 0 {
            return Ok(None);
        }
        match line.trim_end().split_once(':') {
            Some((name, value)) if name.eq_ignore_ascii_case("Content-Length") => {
                length = value.trim().parse::<u64>().ok();
            }
            Some(_) if line.ends_with("\r\n") => {}
            None if line.trim_end().is_empty() => break,
            _ => return Err(io::Error::other(format!("malformed header: {line:?}"))),
        }
    }
    let length = length.ok_or_else(|| io::Error::other("no valid Content-Length"))?;
    let mut body = Vec::new();
    match input.take(length).read_to_end(&mut body)? as u64 == length {
        true => Ok(Some(body)),
        false => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

fn parse(body: &str) -> Incoming {
    let value: Value = serde_json::from_str(&without_lone_surrogates(body))
        .map_err(|error| (ErrorCode::ParseError, error.to_string()))?;
    let invalid = "this is not a request, a response or a notification";
    serde_json::from_value(value).map_err(|_| (ErrorCode::InvalidRequest, invalid.to_owned()))
}

/// Replaces each unpaired `\uD800` to `\uDFFF`. The replacement is one UTF-16 unit too, so columns stay.
fn without_lone_surrogates(json: &str) -> String {
    let unit = |text: &str| u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok();
    let mut repaired = String::with_capacity(json.len());
    let mut rest = json;
    while let Some(start) = rest.find('\\') {
        repaired += &rest[..start];
        rest = &rest[start..];
        let (length, replacement) = match (unit(rest), rest.get(6..).and_then(unit)) {
            (Some(0xD800..=0xDBFF), Some(0xDC00..=0xDFFF)) => (12, None),
            (Some(0xD800..=0xDFFF), _) => (6, Some("\u{fffd}")),
            _ => (if rest.starts_with("\\\\") { 2 } else { 1 }, None),
        };
        repaired += replacement.unwrap_or(&rest[..length]);
        rest = &rest[length..];
    }
    repaired + rest
}
